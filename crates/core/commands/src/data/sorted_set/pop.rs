//! Commands that take elements off either end of a sorted set, and those that wait for an element.
//!
//! ```text
//!     ZPOPMIN  ZPOPMAX     take                BZPOPMIN  BZPOPMAX    take_from_first, one element
//!     ZMPOP                take_from_first     BZMPOP                take_from_first
//! ```
//!
//! When a key of a waiting command changes, the command runs again from the beginning, so it keeps no state. A
//! command that took from the first of several keys is logged as ZPOPMIN or ZPOPMAX of that key.
//!
//! The replies differ: ZPOPMIN gives a flat array, or pairs in RESP3 if it has a count. ZMPOP always gives pairs.
//! BZPOPMIN gives key, member and score.

use super::{Outcome, write_double, write_member};
use crate::framework::blocking::{Timeout, until_of_seconds};
use crate::framework::patch::Changes;
use crate::framework::{Event, Exec, Wait};
use datatypes::listpack::Item;
use datatypes::sorted_set::{SortedSet, SortedSetRef};
use keyspace::{Key, ValueType};
use resp::{Args, Reply, format_integer, parse_integer};
use state::clients::pops::Source;
use state::error::CommandError;
use std::ops::Range;

/// The end from which elements are taken.
#[derive(Clone, Copy, PartialEq, Eq)]
enum End {
    Min,
    Max,
}

impl End {
    /// Returns the event of elements that were taken from this end.
    fn event(self) -> Event {
        match self {
            End::Min => Event::ZPOPMIN,
            End::Max => Event::ZPOPMAX,
        }
    }

    /// Returns the command that takes from this end.
    fn command(self) -> &'static [u8] {
        match self {
            End::Min => b"ZPOPMIN",
            End::Max => b"ZPOPMAX",
        }
    }
}

/// What ZPOPMIN may change.
pub(super) const LOWEST: Changes = Changes::Ranks(|set, args| Some(0..popped(set, args)?));
/// What ZPOPMAX may change.
pub(super) const HIGHEST: Changes =
    Changes::Ranks(|set, args| Some(set.len() - popped(set, args)?..set.len()));

fn popped(set: SortedSetRef<'_>, args: Args<'_>) -> Option<usize> {
    args.try_get(2).map_or(Some(1), |count| not_below(0, count)).map(|count| count.min(set.len()))
}

/// `ZPOPMIN key [count]`
pub(super) fn zpopmin(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    pop(cx, args, reply, End::Min)
}

/// `ZPOPMAX key [count]`
pub(super) fn zpopmax(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    pop(cx, args, reply, End::Max)
}

fn pop(cx: &mut Exec, args: Args, reply: &mut Reply, end: End) -> Outcome {
    if args.len() > 3 {
        return Err(CommandError::Syntax);
    }
    let count = match args.try_get(2) {
        Some(text) => Some(not_below(0, text).ok_or_else(CommandError::not_positive)?),
        None => None,
    };
    let in_pairs = count.is_some() && reply.is_resp3();
    let begin =
        |reply: &mut Reply, elements: usize| reply.array(if in_pairs { elements } else { 2 * elements });
    let key = cx.key(args, 1);
    if take(cx, &key, end, count.unwrap_or(1), in_pairs, reply, begin)?.is_none() {
        reply.array(0);
    }
    Ok(())
}

/// ZMPOP numkeys key [key ...] MIN | MAX [COUNT count]
pub(super) fn zmpop(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let MultiPop { keys, end, count } = MultiPop::of(args, 1)?;
    if !take_from_first(cx, args, keys, end, Some(count), reply)? {
        reply.null_array();
    }
    Ok(())
}

/// BZPOPMIN key [key ...] timeout
pub(super) fn bzpopmin(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    pop_or_wait(cx, args, reply, End::Min)
}

/// BZPOPMAX key [key ...] timeout
pub(super) fn bzpopmax(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    pop_or_wait(cx, args, reply, End::Max)
}

fn pop_or_wait(cx: &mut Exec, args: Args, reply: &mut Reply, end: End) -> Outcome {
    let last = args.len() - 1;
    let until_ms = until_of_seconds(args.get(last), cx.now.unix_ms())?;
    if !take_from_first(cx, args, 1..last, end, None, reply)? {
        wait(cx, args, 1..last, until_ms);
    }
    Ok(())
}

/// BZMPOP timeout numkeys key [key ...] MIN | MAX [COUNT count]
pub(super) fn bzmpop(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let MultiPop { keys, end, count } = MultiPop::of(args, 2)?;
    let until_ms = until_of_seconds(args.get(1), cx.now.unix_ms())?;
    if !take_from_first(cx, args, keys.clone(), end, Some(count), reply)? {
        wait(cx, args, keys, until_ms);
    }
    Ok(())
}

fn wait(cx: &mut Exec, args: Args, keys: Range<usize>, until_ms: Option<u64>) {
    cx.wait(Wait {
        timeout: Timeout::beside_keys(keys.start, args.len()),
        keys: keys.map(|at| args.get(at).to_vec()).collect(),
        wants: ValueType::SortedSet,
        on_deletion: false,
        group: None,
        until_ms,
        retry_ms: None,
        replaced: Vec::new(),
    });
}

/// The arguments of ZMPOP and BZMPOP.
struct MultiPop {
    /// The indices of the arguments that are keys.
    keys: Range<usize>,
    end: End,
    count: usize,
}

impl MultiPop {
    /// Reads the arguments; `at` is the index of the number of keys.
    fn of(args: Args, at: usize) -> Result<MultiPop, CommandError> {
        let numkeys = not_below(1, args.get(at)).ok_or_else(CommandError::numkeys_not_positive)?;
        let last = numkeys.saturating_add(at + 1);
        let end = match args.try_get(last).ok_or(CommandError::Syntax)? {
            option if option.eq_ignore_ascii_case(b"min") => End::Min,
            option if option.eq_ignore_ascii_case(b"max") => End::Max,
            _ => return Err(CommandError::Syntax),
        };
        let mut count = None;
        let mut i = last + 1;
        while let Some(option) = args.try_get(i) {
            if count.is_some() || i + 1 == args.len() || !option.eq_ignore_ascii_case(b"count") {
                return Err(CommandError::Syntax);
            }
            count = Some(not_below(1, args.get(i + 1)).ok_or_else(CommandError::bad_lmpop_count)?);
            i += 2;
        }
        Ok(MultiPop { keys: at + 1..last, end, count: count.unwrap_or(1) })
    }
}

/// Reads an integer that is at least `low`.
fn not_below(low: i64, text: &[u8]) -> Option<usize> {
    parse_integer(text).filter(|number| *number >= low).map(|number| number as usize)
}

/// Takes elements out of the first sorted set among these keys, and replies with the key and the elements: in
/// pairs if there is a count, else only the one element. Returns false, without a reply, if none of the sets
/// exists.
fn take_from_first(
    cx: &mut Exec,
    args: Args,
    keys: Range<usize>,
    end: End,
    count: Option<usize>,
    reply: &mut Reply,
) -> Result<bool, CommandError> {
    for at in keys {
        let key = cx.key(args, at);
        let begin = |reply: &mut Reply, elements: usize| match count {
            Some(_) => {
                reply.array(2);
                reply.bulk(key.bytes);
                reply.array(elements);
            }
            None => {
                reply.array(3);
                reply.bulk(key.bytes);
            }
        };
        let Some(taken) = take(cx, &key, end, count.unwrap_or(1), count.is_some(), reply, begin)? else {
            continue;
        };
        match count {
            Some(_) => cx.log(&[end.command(), key.bytes, &format_integer(taken as i64)]),
            None => cx.log(&[end.command(), key.bytes]),
        }
        return Ok(true);
    }
    Ok(false)
}

/// Takes up to `count` elements out of the sorted set at a key. Calls `begin` with their number, which begins the
/// reply, and then writes them. Returns how many it took, or `None`, without a reply, if there is no set.
fn take(
    cx: &mut Exec,
    key: &Key,
    end: End,
    count: usize,
    in_pairs: bool,
    reply: &mut Reply,
    begin: impl FnOnce(&mut Reply, usize),
) -> Result<Option<usize>, CommandError> {
    let is_kept = count > 0 && cx.keeps_pop(key, Source::SortedSet);
    let mut set = cx.keys.edit::<SortedSet>(key)?;
    if !set.was_there() {
        return Ok(None);
    }
    let len = set.len();
    let taken = count.min(len);
    begin(reply, taken);
    let mut write = |member: Item, score: f64| {
        if in_pairs {
            reply.array(2);
        }
        cx.session.pops.add_scored(is_kept, member, score);
        write_member(reply, member);
        write_double(reply, score);
    };
    if taken == len {
        match end {
            End::Min => set.as_ref().iter().for_each(|(member, score)| write(member, score)),
            End::Max => set.as_ref().iter().rev().for_each(|(member, score)| write(member, score)),
        }
        drop(set);
        cx.keys.remove(key);
    } else if taken > 0 {
        match end {
            End::Min => _ = set.remove_ranks(0..taken, write),
            // Members are removed one by one, because the reply begins with the highest.
            End::Max => {
                (len - taken..len).rev().for_each(|last| _ = set.remove_ranks(last..last + 1, &mut write))
            }
        }
        set.store();
    } else {
        drop(set);
    }
    cx.shrunk(*key, end.event(), taken as u64, taken == len);
    Ok(Some(taken))
}
