//! Stream commands. `datatypes::stream` keeps the entries and the groups; this file reads the arguments, calls it,
//! records what changed, and writes the reply.
//!
//! ```text
//!     stream.rs    XLEN XRANGE XREVRANGE XDEL XSETID, and the table of all stream commands
//!     add.rs       XADD XTRIM                               read.rs     XREAD XREADGROUP, which may wait
//!     group.rs     XGROUP                                   pending.rs  XACK XPENDING XCLAIM XAUTOCLAIM
//!     info.rs      XINFO                                    effects.rs  what is logged for commands on groups
//!     delete.rs    XDELEX XACKDEL                           release.rs  XNACK
//!     trim.rs      trimming, and what is logged for it      producers.rs  XADD with IDMP, XCFGSET XIDMPRECORD
//! ```
//!
//! 1. A stream without entries keeps its key: it has a last id, and maybe groups.
//! 2. As in Redis, only commands that change entries, or make or destroy a group, touch a stream. Each touch lets
//!    waiting clients try again, and makes transactions fail that watch the stream.
//! 3. Ids are checked in Redis's order, which differs between commands: some look up the key first.
//! 4. When a command removes many nodes or a group, their memory is freed later, step by step ([`free_later`]).

mod add;
mod delete;
mod effects;
mod group;
mod info;
mod pending;
mod producers;
mod read;
mod release;
#[cfg(test)]
mod tests;
mod trim;

use crate::framework::table::{Begin, Categories, Command, Find, Flags, KeyFlags, KeySpec, Run, at};
use crate::framework::{Event, Exec};
use datatypes::collection::Large;
use datatypes::listpack::Item;
use datatypes::stream::{BoundError, Delivery, Entries, Entry, SetIdError, Stream, StreamId, StreamRef};
use resp::{Args, Reply, parse_integer};
use state::error::CommandError;
use state::flags::key_flags::{ACCESS, DELETE, INSERT, RO, RW, UPDATE};

type Outcome = Result<(), CommandError>;

const STREAM: Categories = Categories::STREAM;
const READONLY: Flags = Flags::READONLY;
const WRITE: Flags = Flags::WRITE;
const DENYOOM: Flags = Flags::DENYOOM;
const FAST: Flags = Flags::FAST;
const BLOCKING: Flags = Flags::BLOCKING;

const READ: &[KeySpec] = &[at(1, &[RO, ACCESS])];
const UPDATED: &[KeySpec] = &[at(1, &[RW, UPDATE])];
const SHORTENED: &[KeySpec] = &[at(1, &[RW, DELETE])];
/// The stream of a subcommand.
const ASKED: &[KeySpec] = &[at(2, &[RO, ACCESS])];

const ANY_OUTPUT: &[&str] = &["nondeterministic_output"];

/// Specifies the keys in the first half of the arguments after STREAMS. The search for STREAMS begins at argument
/// `from`.
const fn after_streams(from: i8) -> KeySpec {
    KeySpec {
        flags: KeyFlags::of(&[RO, ACCESS]),
        begin: Begin::Keyword("STREAMS", from),
        find: Find::Range { last: -1, step: 1, limit: 2 },
        notes: None,
    }
}

pub const TABLE: &[Command] = &[
    Command::new("xack", pending::xack).arity(-4).keys(UPDATED).flags(&[WRITE, FAST]).acl(STREAM),
    Command::new("xackdel", delete::xackdel)
        .arity(-6)
        .keys(&[at(1, &[RW, UPDATE, DELETE])])
        .flags(&[WRITE, FAST])
        .acl(STREAM),
    Command::new("xadd", add::xadd)
        .arity(-5)
        .changing(add::ADDS)
        .keys(UPDATED)
        .flags(&[WRITE, DENYOOM, FAST])
        .acl(STREAM)
        .tips(ANY_OUTPUT),
    Command::new("xautoclaim", pending::xautoclaim)
        .arity(-6)
        .keys(SHORTENED)
        .flags(&[WRITE, FAST])
        .acl(STREAM)
        .tips(ANY_OUTPUT),
    Command::new("xcfgset", producers::xcfgset).arity(-2).keys(UPDATED).flags(&[WRITE, FAST]).acl(STREAM),
    Command::new("xclaim", pending::xclaim)
        .arity(-6)
        .keys(UPDATED)
        .flags(&[WRITE, FAST])
        .acl(STREAM)
        .tips(ANY_OUTPUT),
    Command::new("xdel", xdel).arity(-3).keys(SHORTENED).flags(&[WRITE, FAST]).acl(STREAM),
    Command::new("xdelex", delete::xdelex).arity(-5).keys(SHORTENED).flags(&[WRITE, FAST]).acl(STREAM),
    Command::container("xgroup", XGROUP),
    Command::new("xidmprecord", producers::xidmprecord)
        .arity(5)
        .keys(UPDATED)
        .flags(&[WRITE, DENYOOM, FAST])
        .acl(STREAM),
    Command::container("xinfo", XINFO),
    Command::new("xlen", xlen).arity(2).keys(&[at(1, &[RO])]).flags(&[READONLY, FAST]).acl(STREAM),
    Command::new("xnack", release::xnack).arity(-7).keys(UPDATED).flags(&[WRITE, FAST]).acl(STREAM),
    Command::new("xpending", pending::xpending)
        .arity(-3)
        .keys(READ)
        .flags(&[READONLY])
        .acl(STREAM)
        .tips(ANY_OUTPUT),
    Command::new("xrange", xrange).arity(-4).keys(READ).flags(&[READONLY]).acl(STREAM),
    Command::new("xread", read::xread)
        .arity(-4)
        .keys(&[after_streams(1)])
        .keys_found_by(read::keys)
        .flags(&[BLOCKING, READONLY])
        .acl(STREAM),
    Command::new("xreadgroup", read::xreadgroup)
        .arity(-7)
        .keys(&[after_streams(4)])
        .keys_found_by(read::keys)
        .flags(&[BLOCKING, WRITE])
        .acl(STREAM),
    Command::new("xrevrange", xrevrange).arity(-4).keys(READ).flags(&[READONLY]).acl(STREAM),
    Command::new("xsetid", xsetid).arity(-3).keys(UPDATED).flags(&[WRITE, DENYOOM, FAST]).acl(STREAM),
    Command::new("xtrim", add::xtrim)
        .arity(-4)
        .changing(add::TRIMS)
        .keys(SHORTENED)
        .flags(&[WRITE])
        .acl(STREAM)
        .tips(ANY_OUTPUT),
];

const XGROUP: &[Command] = &[
    Command::new("xgroup|create", group::create)
        .arity(-5)
        .keys(&[at(2, &[RW, INSERT])])
        .flags(&[WRITE, DENYOOM])
        .acl(STREAM),
    Command::new("xgroup|createconsumer", group::create_consumer)
        .arity(5)
        .keys(&[at(2, &[RW, INSERT])])
        .flags(&[WRITE, DENYOOM])
        .acl(STREAM),
    Command::new("xgroup|delconsumer", group::delete_consumer)
        .arity(5)
        .keys(&[at(2, &[RW, DELETE])])
        .flags(&[WRITE])
        .acl(STREAM),
    Command::new("xgroup|destroy", group::destroy)
        .arity(4)
        .keys(&[at(2, &[RW, DELETE])])
        .flags(&[WRITE])
        .acl(STREAM),
    help("xgroup|help", group::help),
    Command::new("xgroup|setid", group::set_id)
        .arity(-5)
        .keys(&[at(2, &[RW, UPDATE])])
        .flags(&[WRITE])
        .acl(STREAM),
];

const XINFO: &[Command] = &[
    Command::new("xinfo|consumers", info::consumers)
        .arity(4)
        .keys(ASKED)
        .flags(&[READONLY])
        .acl(STREAM)
        .tips(ANY_OUTPUT),
    Command::new("xinfo|groups", info::groups).arity(3).keys(ASKED).flags(&[READONLY]).acl(STREAM),
    help("xinfo|help", info::help),
    Command::new("xinfo|stream", info::stream).arity(-3).keys(ASKED).flags(&[READONLY]).acl(STREAM),
];

const fn help(name: &'static str, handler: crate::framework::table::Handler) -> Command {
    Command::running(name, Run::Here(handler)).arity(2).flags(&[Flags::LOADING, Flags::STALE]).acl(STREAM)
}

/// XLEN key
fn xlen(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let key = cx.key(args, 1);
    reply.integer(cx.keys.read::<StreamRef>(&key)?.map_or(0, |stream| stream.len()) as i64);
    Ok(())
}

/// XRANGE key start end [COUNT count]
fn xrange(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    range(cx, args, reply, false)
}

/// XREVRANGE key end start [COUNT count]
fn xrevrange(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    range(cx, args, reply, true)
}

fn range(cx: &mut Exec, args: Args, reply: &mut Reply, reversed: bool) -> Outcome {
    let (start, end) = if reversed { (3, 2) } else { (2, 3) };
    let (start, end) = (start_of(args.get(start))?, end_of(args.get(end))?);
    let mut count = None;
    for at in (4..args.len()).step_by(2) {
        match args.try_get(at + 1) {
            Some(given) if args.get(at).eq_ignore_ascii_case(b"count") => count = Some(amount(given)?),
            _ => return Err(CommandError::Syntax),
        }
    }
    let key = cx.key(args, 1);
    let Some(stream) = cx.keys.read::<StreamRef>(&key)? else {
        reply.array(0);
        return Ok(());
    };
    match count {
        Some(0) => reply.null_array(),
        most => {
            let all = match reversed {
                false => stream.get().range(start, end),
                true => stream.get().range_reversed(start, end),
            };
            write_entries(reply, all, most.unwrap_or(0));
        }
    }
    Ok(())
}

/// XDEL key id [id ...]. The reply is the number of deleted entries.
fn xdel(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let key = cx.key(args, 1);
    let mut stream = cx.keys.edit::<Stream>(&key)?;
    let mut deleted = 0;
    if stream.was_there() {
        let ids = ids_of(args.from(2).iter())?;
        if let Some(first) = ids.iter().position(|&id| stream.as_ref().get().get(id).is_some()) {
            deleted = stream.delete(ids[first..].iter().copied());
        }
    }
    drop(stream);
    cx.changed(key, Event::XDEL, deleted as u64);
    reply.integer(deleted as i64);
    Ok(())
}

/// XSETID key last-id [ENTRIESADDED entries-added] [MAXDELETEDID max-deleted-id]
fn xsetid(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let id = id_of(args.get(2))?;
    let (mut entries_added, mut max_deleted_id) = (None, StreamId::MIN);
    for at in (3..args.len()).step_by(2) {
        let Some(value) = args.try_get(at + 1) else { return Err(CommandError::Syntax) };
        match args.get(at) {
            option if option.eq_ignore_ascii_case(b"entriesadded") => {
                let added = parse_integer(value).ok_or(CommandError::NotInteger)?;
                let added = u64::try_from(added).map_err(|_| CommandError::entries_added_negative())?;
                entries_added = Some(added);
            }
            option if option.eq_ignore_ascii_case(b"maxdeletedid") => {
                max_deleted_id = id_of(value)?;
                if id < max_deleted_id {
                    return Err(CommandError::setid_below_given_deleted());
                }
            }
            _ => return Err(CommandError::Syntax),
        }
    }
    let key = cx.key(args, 1);
    let mut stream = cx.keys.edit::<Stream>(&key)?;
    if !stream.was_there() {
        return Err(CommandError::NoSuchKey);
    }
    // A primary with Redis 7.0 accepts such an id, so its replicas must accept it from the stream.
    if id < stream.as_ref().get().counters().max_deleted_id && cx.session.stream.is_none() {
        return Err(CommandError::setid_below_deleted());
    }
    stream.quietly().set_id(id, entries_added, max_deleted_id).map_err(|refusal| match refusal {
        SetIdError::BelowTop => CommandError::setid_below_top(),
        SetIdError::AddedBelowLength => CommandError::setid_added_below_length(),
    })?;
    drop(stream);
    cx.changed(key, Event::XSETID, 1);
    reply.ok();
    Ok(())
}

/// Reads an id that must be complete, not `-` or `+`.
fn id_of(argument: &[u8]) -> Result<StreamId, CommandError> {
    StreamId::parse_strict(argument, 0).ok_or_else(CommandError::invalid_stream_id)
}

/// Reads arguments that must all be ids. Fails if one is not, so that the command then does nothing.
fn ids_of<'a>(arguments: impl IntoIterator<Item = &'a [u8]>) -> Result<Vec<StreamId>, CommandError> {
    arguments.into_iter().map(id_of).collect()
}

fn start_of(argument: &[u8]) -> Result<StreamId, CommandError> {
    StreamId::parse_start(argument).map_err(|refusal| match refusal {
        BoundError::Invalid => CommandError::invalid_stream_id(),
        BoundError::Empty => CommandError::invalid_start(),
    })
}

fn end_of(argument: &[u8]) -> Result<StreamId, CommandError> {
    StreamId::parse_end(argument).map_err(|refusal| match refusal {
        BoundError::Invalid => CommandError::invalid_stream_id(),
        BoundError::Empty => CommandError::invalid_end(),
    })
}

/// Reads the value of COUNT. A negative count is read as 0.
fn amount(argument: &[u8]) -> Result<usize, CommandError> {
    let count = parse_integer(argument).ok_or(CommandError::NotInteger)?;
    Ok(usize::try_from(count).unwrap_or(0))
}

/// Writes at most `most` entries as an array; 0 means all.
fn write_entries(reply: &mut Reply, entries: Entries, most: usize) {
    let begun = reply.begin_array();
    let mut count = 0;
    for entry in entries.take(if most == 0 { usize::MAX } else { most }) {
        write_entry(reply, &entry);
        count += 1;
    }
    reply.end_array(begun, count);
}

/// Writes an entry: its id, then its fields and values in one array.
fn write_entry(reply: &mut Reply, entry: &Entry) {
    reply.array(2);
    write_id_and_fields(reply, entry);
}

fn write_id_and_fields(reply: &mut Reply, entry: &Entry) {
    write_id(reply, entry.id());
    reply.array(entry.pairs() * 2);
    for (field, value) in entry.fields() {
        write_item(reply, field);
        write_item(reply, value);
    }
}

fn write_item(reply: &mut Reply, item: Item) {
    match item {
        Item::Int(number) => reply.bulk_integer(number),
        Item::Str(text) => reply.bulk(text),
    }
}

fn write_id(reply: &mut Reply, id: StreamId) {
    reply.bulk(&id_text(id));
}

/// Writes the consumer of a pending entry. A released entry has the empty name.
fn write_owner(reply: &mut Reply, delivery: &Delivery) {
    reply.bulk(if delivery.is_released() { b"" } else { delivery.consumer });
}

fn id_text(id: StreamId) -> Vec<u8> {
    let mut text = Vec::with_capacity(41);
    id.write_to(&mut text);
    text
}

/// Frees step by step what was taken out of a stream.
fn free_later(cx: &mut Exec, rest: Option<Stream>) {
    if let Some(Stream::Large(rest)) = rest {
        cx.keys.keyspace().discard(Large::Stream(rest));
    }
}
