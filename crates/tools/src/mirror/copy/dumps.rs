//! Reads keys of either side with DUMP.

use crate::key_reader::reading_limits;
use crate::mirror::fault::{code, Fault, Step, LOST, NO_DATABASE};
use crate::mirror::key::Key;
use crate::mirror::nodes::{Info, Pipeline, Side};
use crate::mirror::tracker::Between;
use crate::restore::payloads::now_ms;
use rdb::{Limits, Value};
use resp::{write_command, Response};
use std::collections::BTreeMap;

/// About how many bytes of values are asked for at once.
const PORTION: u64 = 2 << 20;
/// What a value counts where MEMORY USAGE is not allowed.
const UNKNOWN_SIZE: u64 = 32 << 10;

/// What a side has for a key.
#[derive(Default)]
pub struct Dump {
    /// `None` if the key does not exist.
    pub value: Option<Value>,
    /// In unix milliseconds.
    pub expiry: Option<u64>,
    pub bytes: usize,
    pub between: Between,
}

/// Sends a command for each key, and calls `each` with the key's index and the reply.
pub fn ask_each(side: &mut Side, keys: &[Key], command: &[&[u8]], each: impl FnMut(usize, Response)) {
    let mut pipeline = Pipeline::default();
    for (index, key) in keys.iter().enumerate() {
        write_command(
            pipeline.push(side.home(key.slot()), key.database, index),
            [command, &[&key.name]].concat(),
        );
    }
    pipeline.run(side, each);
}

/// Divides keys into portions whose values fit into memory, here and in the output buffers of the nodes. A portion has one database.
pub fn portions(mut keys: Vec<Key>, sides: &mut [&mut Side]) -> Vec<Vec<Key>> {
    keys.sort_by_key(|key| key.database);
    let mut sizes = vec![0; keys.len()];
    for side in sides {
        ask_each(side, &keys, &[b"MEMORY", b"USAGE"], |index, reply| {
            sizes[index] += match reply {
                Response::Integer(bytes) => bytes.unsigned_abs().min(PORTION),
                Response::Null => 0,
                _ => UNKNOWN_SIZE,
            }
        });
    }
    let (mut portions, mut filled) = (Vec::<Vec<Key>>::new(), 0);
    for (key, size) in keys.into_iter().zip(sizes) {
        match portions.last_mut() {
            Some(last) if filled < PORTION && last[0].database == key.database => last.push(key),
            _ => {
                portions.push(vec![key]);
                filled = 0;
            }
        }
        filled += size;
    }
    portions
}

/// Returns the dump of each key. INFO before and after them tells the offsets, and that the node is still the primary.
pub fn read(side: &mut Side, keys: &[Key]) -> Vec<Step<Dump>> {
    let homes: Vec<usize> = keys.iter().map(|key| side.home(key.slot())).collect();
    let mut infos: BTreeMap<usize, Vec<Response>> = homes.iter().map(|&node| (node, Vec::new())).collect();
    let ask_offsets = |pipeline: &mut Pipeline<_>| {
        infos
            .keys()
            .for_each(|&node| write_command(pipeline.push(node, 0, Some(node)), ["INFO", "replication"]))
    };
    let (mut pipeline, mut replies) = (Pipeline::default(), Vec::new());
    ask_offsets(&mut pipeline);
    for (key, &node) in keys.iter().zip(&homes) {
        for command in [if side.nodes()[node].tells_expiry { "PEXPIRETIME" } else { "PTTL" }, "DUMP"] {
            write_command(pipeline.push(node, key.database, None), [command.as_bytes(), &key.name]);
        }
    }
    ask_offsets(&mut pipeline);
    let asked_ms = now_ms();
    pipeline.run(side, |node, reply| {
        node.map_or(&mut replies, |node| infos.entry(node).or_default()).push(reply)
    });
    let offsets: BTreeMap<_, _> =
        infos.iter().map(|(&node, infos)| (node, between(side, node, infos))).collect();
    let (mut replies, limits) =
        (replies.into_iter(), Limits { checksum_is_optional: true, ..reading_limits() });
    let dumps = keys.iter().zip(homes).map(|(key, node)| {
        let refuse = |error: &str| Fault::of_reply(format!("Cannot read {key} of the {}", side.name), error);
        match (replies.next(), replies.next(), offsets[&node]) {
            (Some(Response::Error(error)), ..) if code(&error) == NO_DATABASE => Ok(Dump::default()),
            (Some(Response::Error(error)), ..) | (_, Some(Response::Error(error)), _) => Err(refuse(&error)),
            (.., None) => Err(refuse(&format!("{LOST} its node has changed its role"))),
            (_, Some(Response::Null), Some(between)) => Ok(Dump { between, ..Dump::default() }),
            (Some(Response::Integer(time @ -1..)), Some(Response::Text(payload)), Some(between)) => {
                let value = rdb::restore(&payload, &limits).map_err(|why| refuse(&why.to_string()))?;
                let from_ms = if side.nodes()[node].tells_expiry { 0 } else { asked_ms };
                let expiry = u64::try_from(time).ok().map(|time| from_ms + time);
                Ok(Dump { value: Some(value), expiry, bytes: payload.len(), between })
            }
            _ => Err(refuse("TRYAGAIN the key has changed meanwhile")),
        }
    });
    dumps.collect()
}

/// Returns the offsets of two replies to INFO, if both are of the stream that the survey has seen.
fn between(side: &Side, node: usize, infos: &[Response]) -> Option<Between> {
    let [Response::Text(before), Response::Text(after)] = infos else { return None };
    let offset = |info: Info| {
        (!info.is_replica() && info.replication_id() == side.nodes()[node].info.replication_id())
            .then(|| info.offset())
    };
    Some(Between { before: offset(Info::of(before))?, after: offset(Info::of(after))? })
}
