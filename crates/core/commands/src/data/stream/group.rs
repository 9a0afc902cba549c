//! XGROUP: makes, moves and removes groups and their consumers.
//!
//! Errors are checked in Redis's order: options, the type of the key, the key, the group, and then the id.
//!
//! 1. Only XGROUP CREATE with MKSTREAM makes a stream.
//! 2. Destroying a group touches its stream, so that clients which wait for the group in XREADGROUP get an error.
//! 3. For WATCH, groups are no part of the key, as in Redis.

use super::{Outcome, free_later, id_of};
use crate::framework::{Event, Exec};
use datatypes::stream::{Stream, StreamId, StreamLarge};
use keyspace::Edit;
use resp::{Args, Reply, parse_integer};
use state::error::CommandError;

const HELP: &[&str] = &[
    "CREATE <key> <groupname> <id|$> [option]",
    "    Create a new consumer group. Options are:",
    "    * MKSTREAM",
    "      Create the empty stream if it does not exist.",
    "    * ENTRIESREAD entries_read",
    "      Set the group's entries_read counter (internal use).",
    "CREATECONSUMER <key> <groupname> <consumer>",
    "    Create a new consumer in the specified group.",
    "DELCONSUMER <key> <groupname> <consumer>",
    "    Remove the specified consumer.",
    "DESTROY <key> <groupname>",
    "    Remove the specified group.",
    "SETID <key> <groupname> <id|$> [ENTRIESREAD entries_read]",
    "    Set the current group ID and entries_read counter.",
];

/// XGROUP HELP
pub(super) fn help(_: &mut Exec, _: Args, reply: &mut Reply) -> Outcome {
    crate::spec::help::write(reply, "XGROUP", HELP);
    Ok(())
}

fn unknown(args: Args) -> CommandError {
    CommandError::unknown_or_arity("XGROUP", args.get(1))
}

/// The options after the id.
#[derive(Default)]
struct Options {
    mkstream: bool,
    /// The value of ENTRIESREAD; `None` for -1, which means unknown.
    entries_read: Option<u64>,
}

impl Options {
    fn read(args: Args, may_make: bool) -> Result<Options, CommandError> {
        let mut options = Options::default();
        let mut i = 5;
        while let Some(option) = args.try_get(i) {
            match args.try_get(i + 1) {
                _ if may_make && option.eq_ignore_ascii_case(b"mkstream") => {
                    options.mkstream = true;
                    i += 1;
                }
                Some(read) if option.eq_ignore_ascii_case(b"entriesread") => {
                    options.entries_read = match parse_integer(read).ok_or(CommandError::NotInteger)? {
                        -1 => None,
                        read => Some(u64::try_from(read).map_err(|_| CommandError::entries_read_negative())?),
                    };
                    i += 2;
                }
                _ => return Err(unknown(args)),
            }
        }
        Ok(options)
    }
}

/// Returns the stream for a change. Fails if it does not exist.
fn edit<'a>(cx: &'a mut Exec, args: Args<'a>) -> Result<Edit<'a, Stream>, CommandError> {
    let key = cx.key(args, 2);
    let stream = cx.keys.edit::<Stream>(&key)?;
    stream.was_there().then_some(stream).ok_or_else(CommandError::xgroup_needs_key)
}

/// Returns the stream for a change. Fails if the stream or the group does not exist.
fn edit_group<'a>(cx: &'a mut Exec, args: Args<'a>) -> Result<Edit<'a, Stream>, CommandError> {
    let stream = edit(cx, args)?;
    match stream.group(args.get(3)) {
        Some(_) => Ok(stream),
        None => Err(CommandError::no_group(args.get(3), args.get(2))),
    }
}

fn last_id(stream: &StreamLarge) -> StreamId {
    stream.counters().last_id
}

/// Limits the number of read entries to the number of entries ever added.
fn possible(entries_read: Option<u64>, stream: &StreamLarge) -> Option<u64> {
    entries_read.map(|read| read.min(stream.counters().entries_added))
}

/// `XGROUP CREATE key group id | $ [MKSTREAM] [ENTRIESREAD entries-read]`
pub(super) fn create(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let Options { mkstream, entries_read } = Options::read(args, true)?;
    let key = cx.key(args, 2);
    let mut stream = cx.keys.edit::<Stream>(&key)?;
    if !stream.was_there() && !mkstream {
        return Err(CommandError::xgroup_needs_key());
    }
    if args.len() > 8 {
        return Err(unknown(args));
    }
    let id = match args.get(4) {
        b"$" => last_id(&stream),
        id => id_of(id)?,
    };
    if stream.group(args.get(3)).is_some() {
        return Err(CommandError::busy_group());
    }
    let entries_read = possible(entries_read, &stream);
    let is_new = !stream.was_there();
    match is_new {
        true => stream.create_group(args.get(3), id, entries_read),
        false => stream.quietly().create_group(args.get(3), id, entries_read),
    };
    drop(stream);
    cx.changed(key, Event::XGROUP_CREATE, 1);
    if is_new {
        cx.happened(key, Event::UNNAMED);
    }
    reply.ok();
    Ok(())
}

/// XGROUP SETID key group id | $ [ENTRIESREAD entries-read]
pub(super) fn set_id(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let options = Options::read(args, false)?;
    let mut stream = edit_group(cx, args)?;
    if args.len() != 5 && args.len() != 7 {
        return Err(unknown(args));
    }
    let id = match args.get(4) {
        b"$" => last_id(&stream),
        // Here, unlike elsewhere, `-` and `+` are accepted as ids.
        id => StreamId::parse(id, 0).ok_or_else(CommandError::invalid_stream_id)?,
    };
    let entries_read = possible(options.entries_read, &stream);
    let mut group = stream.quietly().group_mut(args.get(3)).expect("just seen");
    group.set_id(id, entries_read);
    drop(group);
    drop(stream);
    cx.changed(cx.key(args, 2), Event::XGROUP_SETID, 1);
    reply.ok();
    Ok(())
}

/// XGROUP DESTROY key group. The reply says whether the group existed.
pub(super) fn destroy(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let mut stream = edit(cx, args)?;
    if stream.group(args.get(3)).is_none() {
        reply.integer(0);
        return Ok(());
    }
    let rest = stream.quietly().destroy_group(args.get(3));
    stream.wake_waiters();
    drop(stream);
    free_later(cx, rest);
    cx.changed(cx.key(args, 2), Event::XGROUP_DESTROY, 1);
    reply.integer(1);
    Ok(())
}

/// XGROUP CREATECONSUMER key group consumer. The reply says whether the consumer is new.
pub(super) fn create_consumer(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let now = cx.now.unix_ms() as i64;
    let mut stream = edit_group(cx, args)?;
    let is_new = stream.group(args.get(3)).is_some_and(|group| group.consumer(args.get(4)).is_none());
    if is_new {
        stream.quietly().group_mut(args.get(3)).expect("just seen").create_consumer(args.get(4), now);
    }
    drop(stream);
    cx.changed(cx.key(args, 2), Event::XGROUP_CREATECONSUMER, is_new.into());
    reply.integer(is_new.into());
    Ok(())
}

/// XGROUP DELCONSUMER key group consumer. The reply is the number of entries that the consumer had pending.
pub(super) fn delete_consumer(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let mut stream = edit_group(cx, args)?;
    let is_there = stream.group(args.get(3)).is_some_and(|group| group.consumer(args.get(4)).is_some());
    let mut pending = 0;
    if is_there {
        let mut group = stream.quietly().group_mut(args.get(3)).expect("just seen");
        pending = group.delete_consumer(args.get(4)).expect("just seen");
    }
    drop(stream);
    cx.changed(cx.key(args, 2), Event::XGROUP_DELCONSUMER, is_there.into());
    reply.integer(pending as i64);
    Ok(())
}
