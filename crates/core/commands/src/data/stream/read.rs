//! XREAD and XREADGROUP: new entries of some streams. Both can wait until there are any.
//!
//! ```text
//!     XREAD                           [COUNT n] [BLOCK ms]         STREAMS key [key ...] id [id ...]
//!     XREADGROUP GROUP group consumer [COUNT n] [BLOCK ms] [NOACK] STREAMS key [key ...] id [id ...]
//!                                     [CLAIM min-idle-time]
//!
//!     id, $    entries above this id; `$` is the stream's last id now    XREAD
//!     +        the last entry, or else the next one                      XREAD
//!     >        entries that no consumer of the group got yet             XREADGROUP
//!              with CLAIM, pending entries that are idle come before
//!     id       this consumer's pending entries above this id             XREADGROUP, never waits
//! ```
//!
//! 1. All keys, groups and ids are checked before anything is read.
//! 2. Replicas learn of each new consumer, also while its command waits, and of each delivery, also of a pending entry. As in
//!    Redis, these two count as no change.
//! 3. As in Redis, reading for a group does not touch the stream, so neither watching nor waiting clients notice it.
//!    A command that waits runs again when its stream is touched, and notes each time that its consumer was seen.
//! 4. With CLAIM, it also runs again when the most idle pending entry is due. If there is none, the next delivery wakes it.

use super::effects::Named;
use super::{
    Outcome, amount, id_of, id_text, release, write_entries, write_entry, write_id, write_id_and_fields,
};
use crate::framework::blocking::{Timeout, until_of_milliseconds};
use crate::framework::{Event, Exec, Wait};
use datatypes::stream::{Delivered, Delivery, Entry, Stream, StreamId, StreamRef};
use keyspace::{Key, ValueType};
use resp::{Args, Deferred, Reply, parse_integer};
use state::error::CommandError;

/// The arguments of XREAD or XREADGROUP.
struct Request<'a> {
    count: usize,
    /// Whether the command may wait, and if so, until when; see [`Wait::until_ms`].
    block: Option<Option<u64>>,
    /// The place of the argument of BLOCK.
    block_at: usize,
    no_ack: bool,
    /// The value of CLAIM, in milliseconds.
    min_idle: Option<i64>,
    /// The names of the group and the consumer.
    group: Option<(&'a [u8], &'a [u8])>,
    /// The index of the first key, and the number of keys.
    first: usize,
    streams: usize,
}

impl<'a> Request<'a> {
    fn read(args: Args<'a>, of_group: bool, now_ms: u64) -> Result<Request<'a>, CommandError> {
        let mut request = Request {
            count: 0,
            block: None,
            block_at: 0,
            no_ack: false,
            min_idle: None,
            group: None,
            first: 0,
            streams: 0,
        };
        let mut i = 1;
        while let Some(option) = args.try_get(i) {
            let is = |name: &str| option.eq_ignore_ascii_case(name.as_bytes());
            let more = args.len() - 1 - i;
            if is("block") && more > 0 {
                i += 1;
                (request.block, request.block_at) = (Some(until_of_milliseconds(args.get(i), now_ms)?), i);
            } else if is("count") && more > 0 {
                i += 1;
                request.count = amount(args.get(i))?;
            } else if is("streams") && more > 0 {
                if !more.is_multiple_of(2) {
                    return Err(CommandError::unbalanced_streams(of_group));
                }
                (request.first, request.streams) = (i + 1, more / 2);
                break;
            } else if is("group") && more > 1 {
                if !of_group {
                    return Err(CommandError::only_xreadgroup("GROUP"));
                }
                request.group = Some((args.get(i + 1), release::own_name(args.get(i + 2))?));
                i += 2;
            } else if is("claim") && more > 0 {
                if !of_group {
                    return Err(CommandError::only_xreadgroup("CLAIM"));
                }
                i += 1;
                let min_idle = parse_integer(args.get(i)).ok_or_else(CommandError::min_idle_not_integer)?;
                if min_idle < 0 {
                    return Err(CommandError::min_idle_negative());
                }
                request.min_idle = Some(min_idle);
            } else if is("noack") {
                if !of_group {
                    return Err(CommandError::only_xreadgroup("NOACK"));
                }
                request.no_ack = true;
            } else {
                return Err(CommandError::Syntax);
            }
            i += 1;
        }
        if request.streams == 0 {
            return Err(CommandError::Syntax);
        }
        if of_group && request.group.is_none() {
            return Err(CommandError::missing_group());
        }
        Ok(request)
    }

    /// Returns the wait until one of the streams is touched.
    fn wait(&self, args: Args, until_ms: Option<u64>) -> Wait {
        Wait {
            keys: (self.first..self.first + self.streams).map(|at| args.get(at).to_vec()).collect(),
            wants: ValueType::Stream,
            on_deletion: self.group.is_some(),
            group: self.group.filter(|_| self.min_idle.is_none()).map(|(group, _)| group.into()),
            until_ms,
            timeout: Timeout::Milliseconds(self.block_at),
            retry_ms: None,
            replaced: Vec::new(),
        }
    }
}

/// A reply that is being written: streams with their entries, a map in RESP3. Without streams the reply is null.
#[derive(Default)]
struct Answer {
    begun: Option<Deferred>,
    streams: usize,
}

impl Answer {
    /// Begins the next stream. The caller then writes its entries.
    fn stream(&mut self, reply: &mut Reply, key: &[u8]) {
        let is_map = reply.is_resp3();
        if self.begun.is_none() {
            self.begun = Some(if is_map { reply.begin_map() } else { reply.begin_array() });
        }
        self.streams += 1;
        if !is_map {
            reply.array(2);
        }
        reply.bulk(key);
    }

    /// Ends the reply. Returns false, without a reply, if there was no stream.
    fn end(self, reply: &mut Reply) -> bool {
        let Some(begun) = self.begun else { return false };
        if reply.is_resp3() {
            reply.end_map(begun, self.streams);
        } else {
            reply.end_array(begun, self.streams);
        }
        true
    }
}

/// Calls `each` with the index of each key: the first half of the arguments after STREAMS. A call with wrong
/// arguments has no keys, so that it is refused before any slot is checked.
pub(super) fn keys(args: Args, each: &mut dyn FnMut(usize)) {
    let mut at = 1;
    while let Some(option) = args.try_get(at) {
        let is = |name: &[u8]| option.eq_ignore_ascii_case(name);
        at += match () {
            () if is(b"block") || is(b"count") || is(b"claim") => 2,
            () if is(b"group") => 3,
            () if is(b"noack") => 1,
            () if is(b"streams") && (args.len() - at - 1).is_multiple_of(2) => {
                return (at + 1..at + 1 + (args.len() - at - 1) / 2).for_each(each);
            }
            () => return,
        };
    }
}

/// XREAD
pub(super) fn xread(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let request = Request::read(args, false, cx.now.unix_ms())?;
    let mut above = Vec::with_capacity(request.streams);
    // When the command runs again, `$` must still mean the id that is the last one now.
    let mut replaced = Vec::new();
    for at in request.first..request.first + request.streams {
        let key = cx.key(args, at);
        let stream = cx.keys.read::<StreamRef>(&key)?;
        let id = at + request.streams;
        above.push(match args.get(id) {
            latest @ (b"$" | b"+") => {
                let entry = stream.filter(|_| latest == b"+").and_then(|stream| stream.last_entry_id());
                let last_id = stream.map_or(StreamId::MIN, |stream| stream.counters().last_id);
                let last = entry.and_then(StreamId::previous).unwrap_or(last_id);
                replaced.push((id, id_text(last)));
                last
            }
            b">" => return Err(CommandError::new_ids_without_group()),
            argument => id_of(argument)?,
        });
    }
    let mut answer = Answer::default();
    for (i, above) in above.into_iter().enumerate() {
        let key = cx.key(args, request.first + i);
        let Some(stream) = cx.keys.read::<StreamRef>(&key)?.filter(|stream| stream.has_after(above)) else {
            continue;
        };
        let start = above.next().expect("there is an entry above");
        answer.stream(reply, key.bytes);
        write_entries(reply, stream.get().range(start, StreamId::MAX), request.count);
    }
    if !answer.end(reply) {
        match request.block {
            Some(until_ms) => cx.wait(Wait { replaced, ..request.wait(args, until_ms) }),
            None => reply.null_array(),
        }
    }
    Ok(())
}

/// The entries that XREADGROUP reads from one stream.
#[derive(Clone, Copy, PartialEq, Eq)]
enum From {
    /// Entries that are new for the group.
    New,
    /// The consumer's pending entries above this id.
    History(StreamId),
}

impl From {
    fn of(argument: &[u8]) -> Result<From, CommandError> {
        match argument {
            b"$" => Err(CommandError::last_id_in_group()),
            b">" => Ok(From::New),
            // Redis treats the highest id like `>`.
            argument => Ok(match id_of(argument)? {
                StreamId::MAX => From::New,
                id => From::History(id),
            }),
        }
    }
}

/// XREADGROUP
pub(super) fn xreadgroup(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let request = Request::read(args, true, cx.now.unix_ms())?;
    let (group, consumer) = request.group.expect("it is refused without");
    let mut from = Vec::with_capacity(request.streams);
    for at in request.first..request.first + request.streams {
        let key = cx.key(args, at);
        let stream = cx.keys.read::<StreamRef>(&key)?;
        if stream.is_none_or(|stream| stream.get().group(group).is_none()) {
            return Err(CommandError::no_group_to_read(key.bytes, group));
        }
        from.push(From::of(args.get(at + request.streams))?);
    }
    let (mut answer, mut made) = (Answer::default(), Vec::new());
    let mut retry_ms = None;
    for (i, from) in from.into_iter().enumerate() {
        let key = cx.key(args, request.first + i);
        let consumer = read_one(cx, &request, &key, from, &mut answer, reply)?;
        retry_ms = retry_ms.into_iter().chain(consumer.due_ms).min();
        if consumer.is_new {
            cx.happened(key, Event::XGROUP_CREATECONSUMER);
        }
        if consumer.is_unlogged {
            made.push(key);
        }
    }
    made.iter().for_each(|key| Named { key: key.bytes, group }.log_consumer(cx.effects, consumer));
    match (answer.end(reply), request.block) {
        (false, Some(until_ms)) => {
            cx.wait(Wait { retry_ms, ..request.wait(args, until_ms) });
            return Ok(());
        }
        (false, None) => reply.null_array(),
        (true, _) => {}
    }
    made.into_iter().for_each(|key| cx.changed(key, Event::GROUP, 1));
    Ok(())
}

/// What XREADGROUP has to tell of its consumer in one group.
#[derive(Default)]
struct Seen {
    /// The command has made the consumer.
    is_new: bool,
    /// The consumer still has to be logged.
    is_unlogged: bool,
    /// When the consumer, which has got nothing, can claim an entry, in unix milliseconds.
    due_ms: Option<u64>,
}

/// Reads one stream if it has entries for the request.
fn read_one(
    cx: &mut Exec,
    request: &Request,
    key: &Key,
    from: From,
    answer: &mut Answer,
    reply: &mut Reply,
) -> Result<Seen, CommandError> {
    let (group_name, name) = request.group.expect("XREADGROUP is refused without");
    let now = cx.now.unix_ms() as i64;
    let mut edit = cx.keys.edit::<Stream>(key)?;
    let Some(group) = edit.group(group_name) else {
        return Ok(Seen::default());
    };
    let is_served = matches!(from, From::History(_)) || edit.has_after(group.last_id());
    let stream = edit.quietly();
    let (consumer, is_new) = stream.group_mut(group_name).expect("just seen").see_consumer(name, now);
    let min_idle = request.min_idle.filter(|_| from == From::New);
    let due =
        min_idle.and_then(|min_idle| Some(stream.oldest_delivery(group_name)?.saturating_add(min_idle)));
    if !is_served && due.is_none_or(|due| due > now) {
        return Ok(Seen { is_new, is_unlogged: is_new, due_ms: due.map(|due| due as u64) });
    }
    answer.stream(reply, key.bytes);
    let begun = reply.begin_array();
    let (effects, named) = (&mut *cx.effects, Named { key: key.bytes, group: group_name });
    if let From::History(above) = from {
        let mut delivered = Vec::new();
        let read =
            stream.read_history(group_name, consumer, above, request.count, now, |id, entry| match entry {
                Some(entry) => {
                    write_entry(reply, &entry);
                    delivered.extend(effects.wanted.then_some(id));
                }
                None => {
                    reply.array(2);
                    write_id(reply, id);
                    reply.null_array();
                }
            });
        reply.end_array(begun, read);
        let group = stream.group(group_name).expect("just read");
        for delivery in delivered.into_iter().filter_map(|id| group.pending_one(id)) {
            named.log_claim(effects, &delivery, group.last_id());
        }
        return Ok(Seen { is_new, is_unlogged: is_new, due_ms: None });
    }
    let group = stream.group(group_name).expect("just seen");
    let (last_id, had_none_to_claim) = (group.last_id(), group.claimable_len() == Some(0));
    let claimed = min_idle.map_or(0, |min_idle| {
        stream.read_idle(group_name, consumer, min_idle, request.count, now, |claimed| {
            write_with_history(reply, &claimed.entry, claimed.idle, claimed.earlier);
            named.log_claim(effects, &claimed.delivery, last_id);
        })
    });
    let most = if request.count == 0 { usize::MAX } else { request.count - claimed };
    let deliver = |entry: Entry| {
        match min_idle {
            Some(_) => write_with_history(reply, &entry, 0, 0),
            None => write_entry(reply, &entry),
        }
        if !request.no_ack {
            let id = entry.id();
            let delivery = Delivery { id, consumer: name, delivery_time: now, delivery_count: 1 };
            named.log_claim(effects, &delivery, id);
        }
    };
    let read = match most {
        0 => Delivered::default(),
        _ => stream.read_new(group_name, consumer, most, request.no_ack, now, deliver),
    };
    reply.end_array(begun, claimed + read.entries);
    if read.moved {
        // XCLAIM logs the last id, but not how many entries were read. Without that number a replica would show a
        // wrong lag.
        named.log_progress(effects, stream.group(group_name).expect("just read"));
    }
    if had_none_to_claim && !request.no_ack {
        edit.wake_waiters();
    }
    drop(edit);
    cx.changed(*key, Event::GROUP, 1);
    // A logged XCLAIM makes the consumer on replicas.
    let has_claims = claimed > 0 || read.entries > 0 && !request.no_ack;
    Ok(Seen { is_new, is_unlogged: is_new && !has_claims, due_ms: None })
}

/// Writes an entry as CLAIM does: with the milliseconds since its last delivery, and the number of earlier deliveries.
fn write_with_history(reply: &mut Reply, entry: &Entry, idle: i64, deliveries: u64) {
    reply.array(4);
    write_id_and_fields(reply, entry);
    reply.integer(idle);
    reply.integer(deliveries as i64);
}
