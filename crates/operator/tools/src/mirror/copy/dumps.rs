//! Reads keys of either side with DUMP.

use crate::error_codes::{LOST, NO_DATABASE, code};
use crate::key_reader::reading_limits;
use crate::mirror::fault::{Fault, Step};
use crate::mirror::key::Key;
use crate::mirror::nodes::{Info, Side};
use crate::mirror::tracker::Between;
use crate::pipeline::Pipeline;
use crate::restore::payloads::now_ms;
use rdb::{Limits, Value};
use resp::{Response, write_command};
use std::collections::BTreeMap;

/// About how many bytes of values are asked for at once.
const PORTION: u64 = 2 << 20;
/// What a value counts where MEMORY USAGE is not allowed.
const UNKNOWN_SIZE: u64 = 32 << 10;

/// A value of this size should not be dumped again and again.
const LARGE: u64 = 128 << 10;
/// How often a watched read is tried, and how many keys of different slots it takes.
const WATCHED_ATTEMPTS: usize = 50;
const WATCHED_KEYS: usize = 8;

/// Keys of one database that are read together, the largest last.
#[derive(Default)]
pub struct Portion {
    pub keys: Vec<Key>,
    pub has_large: bool,
}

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
            pipeline.push(side.home(key.slot()), side.database(key.database), index),
            [command, &[&key.name]].concat(),
        );
    }
    pipeline.run(side, each);
}

/// Returns the keys of which a side does not say that it has them.
pub fn perhaps_missing(side: &mut Side, keys: &[Key]) -> Vec<Key> {
    let mut missing = Vec::new();
    ask_each(side, keys, &[b"EXISTS"], |index, reply| {
        missing.extend((reply != Response::Integer(1)).then(|| keys[index].clone()))
    });
    missing
}

/// Divides keys into portions whose values fit into memory, here and in the output buffers of the nodes.
pub fn portions(keys: Vec<Key>, sides: &mut [&mut Side]) -> Vec<Portion> {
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
    // A large key comes last, so that it shares its offsets with the small keys that the same commands change.
    let mut sized: Vec<(Key, u64)> = keys.into_iter().zip(sizes).collect();
    sized.sort_by_key(|(key, size)| (key.database, *size));
    let (mut portions, mut open, mut filled) = (Vec::new(), Portion::default(), 0);
    for (key, size) in sized {
        if open.keys.last().is_some_and(|last| filled >= PORTION || last.database != key.database) {
            portions.push(std::mem::take(&mut open));
            filled = 0;
        }
        open.keys.push(key);
        (open.has_large, filled) = (size >= LARGE, filled + size);
    }
    portions.push(open);
    portions
}

/// Returns the keys of a portion with their dumps. A large key and its neighbours get an exact offset, if that is possible.
///
/// Ringslot serves other clients between DUMP and INFO, so a busy key would always have a write between its two offsets. WATCH shows
/// that a key has not changed since before the first one, and an attempt that fails costs no DUMP.
pub fn read_exactly(side: &mut Side, Portion { keys, has_large }: Portion) -> Vec<(Step<Dump>, Key)> {
    let slot =
        keys.last().map(Key::slot).filter(|&slot| has_large && side.nodes()[side.home(slot)].is_ringslot);
    let takes_all = !side.is_cluster() && keys.len() <= WATCHED_KEYS;
    let (near, far): (Vec<Key>, Vec<Key>) =
        keys.into_iter().partition(|key| slot.is_some_and(|slot| takes_all || key.slot() == slot));
    let mut attempts = (0..WATCHED_ATTEMPTS).map(|_| read_with(side, &near, true));
    let watched = attempts.find(|dumps| !matches!(dumps.first(), Some(Err(Fault::Passing(_)))));
    let mut dumps =
        watched.filter(|dumps| dumps.iter().all(Result::is_ok)).unwrap_or_else(|| read(side, &near));
    dumps.extend(read(side, &far));
    dumps.into_iter().zip(near.into_iter().chain(far)).collect()
}

/// Returns the dump of each key. INFO before and after them tells the offsets, and that the node is still the primary.
pub fn read(side: &mut Side, keys: &[Key]) -> Vec<Step<Dump>> {
    read_with(side, keys, false)
}

/// What a reply is to.
enum Tag {
    Watch,
    Info(usize),
    Key,
}

/// With `watches`, the keys have to fit into one transaction.
fn read_with(side: &mut Side, keys: &[Key], watches: bool) -> Vec<Step<Dump>> {
    let homes: Vec<usize> = keys.iter().map(|key| side.home(key.slot())).collect();
    let mut infos: BTreeMap<usize, Vec<Response>> = homes.iter().map(|&node| (node, Vec::new())).collect();
    let ask_offsets = |pipeline: &mut Pipeline<_>| {
        infos
            .keys()
            .for_each(|&node| write_command(pipeline.push(node, 0, Tag::Info(node)), ["INFO", "replication"]))
    };
    let (mut pipeline, mut replies) = (Pipeline::default(), Vec::new());
    let watched = if watches { keys } else { &[] };
    for key in watched {
        write_command(
            pipeline.push(homes[0], side.database(key.database), Tag::Watch),
            [&b"WATCH"[..], &key.name],
        );
    }
    ask_offsets(&mut pipeline);
    if let Some(key) = watched.first() {
        pipeline.begin(homes[0], side.database(key.database));
    }
    for (key, &node) in keys.iter().zip(&homes) {
        for command in [if side.nodes()[node].tells_expiry { "PEXPIRETIME" } else { "PTTL" }, "DUMP"] {
            write_command(
                pipeline.push(node, side.database(key.database), Tag::Key),
                [command.as_bytes(), &key.name],
            );
        }
    }
    pipeline.end();
    ask_offsets(&mut pipeline);
    let (asked_ms, mut is_exact) = (now_ms(), watches);
    pipeline.run(side, |tag, reply| match tag {
        Tag::Watch => is_exact &= !matches!(reply, Response::Error(_)),
        Tag::Info(node) => infos.entry(node).or_default().push(reply),
        Tag::Key => replies.push(reply),
    });
    let narrowed = |wide: Between| if is_exact { Between { after: wide.before, ..wide } } else { wide };
    let offsets: BTreeMap<_, _> =
        infos.iter().map(|(&node, infos)| (node, between(side, node, infos).map(narrowed))).collect();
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
