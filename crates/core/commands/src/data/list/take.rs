//! List commands that take elements out, or move them from one list to another.
//!
//! ```text
//!     LPOP RPOP            pop_from          BLPOP BRPOP: pop_from_first, one element
//!     LMPOP                pop_from_first    BLMPOP: pop_from_first with a count
//!     LMOVE RPOPLPUSH      move_element      BLMOVE BRPOPLPUSH: move_element
//! ```
//!
//! Each of the three functions either serves its command, or returns that there is no element and has written
//! no reply. A client that waits is served by the same function later.
//!
//! 1. A command that popped from the first of several keys is logged as LPOP or RPOP of that key.
//! 2. An element can be moved within one list. It is taken out and put back before the encoding is checked, as in
//!    Redis.

use super::{Outcome, not_below, write_element};
use crate::framework::{Event, Exec};
use datatypes::list::{End, List, ListRef};
use keyspace::{Key, Readable, Stored};
use resp::{Args, Reply, format_integer};
use state::clients::pops::Source;
use state::error::CommandError;
use std::ops::Range;

/// `LPOP key [count]`
pub(super) fn lpop(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    pop(cx, args, reply, End::Front)
}

/// `RPOP key [count]`
pub(super) fn rpop(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    pop(cx, args, reply, End::Back)
}

fn pop(cx: &mut Exec, args: Args, reply: &mut Reply, from: End) -> Outcome {
    if args.len() > 3 {
        return Err(CommandError::WrongArity(if from == End::Front { "lpop" } else { "rpop" }));
    }
    let count = match args.try_get(2) {
        Some(count) => Some(not_below(0, count).ok_or_else(CommandError::not_positive)?),
        None => None,
    };
    let key = cx.key(args, 1);
    if pop_from(cx, &key, from, count, reply)?.is_none() {
        match count {
            Some(_) => reply.null_array(),
            None => reply.null(),
        }
    }
    Ok(())
}

/// LMPOP numkeys key [key ...] LEFT | RIGHT [COUNT count]
pub(super) fn lmpop(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let MultiPop { keys, from, count } = MultiPop::of(args, 1)?;
    if !pop_from_first(cx, args, keys, from, Some(count), reply)? {
        reply.null_array();
    }
    Ok(())
}

/// The arguments of LMPOP and BLMPOP.
pub(crate) struct MultiPop {
    /// The indices of the arguments that are keys.
    pub keys: Range<usize>,
    pub from: End,
    pub count: usize,
}

impl MultiPop {
    /// Reads the arguments; `at` is the index of the number of keys.
    pub fn of(args: Args, at: usize) -> Result<MultiPop, CommandError> {
        let numkeys = not_below(1, args.get(at)).ok_or_else(CommandError::numkeys_not_positive)?;
        let end = numkeys.saturating_add(at + 1);
        let from = end_named(args.try_get(end).ok_or(CommandError::Syntax)?)?;
        let count = match args.len() - end - 1 {
            0 => 1,
            2.. if args.get(end + 1).eq_ignore_ascii_case(b"count") => {
                let count = not_below(1, args.get(end + 2)).ok_or_else(CommandError::bad_lmpop_count)?;
                if args.len() > end + 3 {
                    return Err(CommandError::Syntax);
                }
                count
            }
            _ => return Err(CommandError::Syntax),
        };
        Ok(MultiPop { keys: at + 1..end, from, count })
    }
}

/// LMOVE source destination LEFT | RIGHT LEFT | RIGHT. The reply is the element.
pub(super) fn lmove(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let (from, to) = (end_named(args.get(3))?, end_named(args.get(4))?);
    move_or_null(cx, args, reply, from, to)
}

/// RPOPLPUSH source destination. The reply is the element.
pub(super) fn rpoplpush(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    move_or_null(cx, args, reply, End::Back, End::Front)
}

fn move_or_null(cx: &mut Exec, args: Args, reply: &mut Reply, from: End, to: End) -> Outcome {
    let (source, destination) = (cx.key(args, 1), cx.key(args, 2));
    if !move_element(cx, &source, &destination, from, to, reply)? {
        reply.null();
    }
    Ok(())
}

/// Takes one element out of the list at a key and replies with it. With a `count`, takes up to that many and
/// replies with an array. Returns how many it took, or `None`, without a reply, if there is no list.
pub(crate) fn pop_from(
    cx: &mut Exec,
    key: &Key,
    from: End,
    count: Option<usize>,
    reply: &mut Reply,
) -> Result<Option<usize>, CommandError> {
    let is_kept = count != Some(0) && cx.keeps_pop(key, Source::List(from));
    let (limits, pops) = (&cx.limits.list, &mut cx.session.pops);
    let mut list = cx.keys.edit::<List>(key)?;
    if !list.was_there() {
        return Ok(None);
    }
    let Some(count) = count else {
        let popped = list.pop(from, limits, |element| {
            pops.add(is_kept, element);
            write_element(element, reply)
        });
        popped.expect("no list is empty");
        let is_gone = list.store() == Stored::Removed;
        cx.shrunk(*key, popped_from(from), 1, is_gone);
        return Ok(Some(1));
    };
    let length = list.as_ref().len();
    let count = count.min(length);
    let (outermost, first) = match from {
        End::Front => (0, 0),
        End::Back => (length - 1, length - count),
    };
    reply.array(count);
    let elements = list.as_ref().iter_from(outermost, from.opposite()).take(count);
    for element in elements {
        pops.add(is_kept, element.item());
        write_element(element.item(), reply);
    }
    if count == length {
        drop(list);
        cx.keys.remove(key);
    } else {
        if count > 0 {
            list.remove_range(first, count, limits);
        }
        list.store();
    }
    cx.shrunk(*key, popped_from(from), count as u64, count == length);
    Ok(Some(count))
}

/// Takes elements out of the first list among these keys, as [`pop_from`] does. The reply is an array of the
/// key and what [`pop_from`] writes. Returns false, without a reply, if none of the lists exists.
pub(crate) fn pop_from_first(
    cx: &mut Exec,
    args: Args,
    keys: Range<usize>,
    from: End,
    count: Option<usize>,
    reply: &mut Reply,
) -> Result<bool, CommandError> {
    let before = reply.mark();
    for at in keys {
        let key = cx.key(args, at);
        reply.array(2);
        reply.bulk(key.bytes);
        let Some(popped) = pop_from(cx, &key, from, count, reply)? else {
            reply.truncate(before);
            continue;
        };
        let name: &[u8] = if from == End::Front { b"LPOP" } else { b"RPOP" };
        match count {
            Some(_) => cx.log(&[name, key.bytes, &format_integer(popped as i64)]),
            None => cx.log(&[name, key.bytes]),
        }
        return Ok(true);
    }
    Ok(false)
}

/// Takes an element out of one list, puts it into another, and replies with it. Both may be the same list, and
/// the other need not exist. Returns false, without a reply, if there is no source.
pub(crate) fn move_element(
    cx: &mut Exec,
    source: &Key,
    destination: &Key,
    from: End,
    to: End,
    reply: &mut Reply,
) -> Result<bool, CommandError> {
    if !is_list(cx, source)? {
        return Ok(false);
    }
    let limits = &cx.limits.list;
    let mut element = Vec::new();
    let mut is_gone = false;
    if source.bytes == destination.bytes {
        let mut list = cx.keys.edit::<List>(source)?;
        let popped = match &mut *list {
            // `List::pop` would check the encoding too early (rule 2).
            List::Large(large) => large.pop(from, |item| item.write_to(&mut element)),
            small => small.pop(from, limits, |item| item.write_to(&mut element)),
        };
        popped.expect("no list is empty");
        list.push(std::iter::once(&element[..]), to, limits);
        // This removes nothing, but checks the encoding.
        list.remove_range(0, 0, limits);
    } else {
        is_list(cx, destination)?;
        let mut list = cx.keys.edit::<List>(source)?;
        list.pop(from, limits, |item| item.write_to(&mut element)).expect("no list is empty");
        is_gone = list.store() == Stored::Removed;
        cx.keys.edit::<List>(destination)?.push(std::iter::once(&element[..]), to, limits);
    }
    reply.bulk(&element);
    // Redis pushes the element before it notifies of anything.
    cx.happened(*destination, if to == End::Front { Event::LPUSH } else { Event::RPUSH });
    cx.shrunk(*source, popped_from(from), 1, is_gone);
    Ok(true)
}

/// Returns the event of an element that was taken from this end.
fn popped_from(end: End) -> Event {
    match end {
        End::Front => Event::LPOP,
        End::Back => Event::RPOP,
    }
}

/// Whether there is a list. Fails if the key holds another type.
fn is_list(cx: &mut Exec, key: &Key) -> Result<bool, CommandError> {
    match cx.keys.find_for_write(key) {
        Some(entry) => ListRef::of(entry.value()).map(|_| true).ok_or(CommandError::WrongType),
        None => Ok(false),
    }
}

/// Returns the end of a list that LEFT or RIGHT names.
pub(crate) fn end_named(name: &[u8]) -> Result<End, CommandError> {
    match name {
        name if name.eq_ignore_ascii_case(b"left") => Ok(End::Front),
        name if name.eq_ignore_ascii_case(b"right") => Ok(End::Back),
        _ => Err(CommandError::Syntax),
    }
}
