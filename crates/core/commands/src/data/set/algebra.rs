//! SINTER, SUNION, SDIFF and their variants: commands that combine several sets.
//!
//! ```text
//!     sources(keys) --all are sets or missing--> borrowed at once --> members to the client
//!                                                                 --> a Set to store, or a key to remove
//! ```
//!
//! 1. Every key is looked up, even if an earlier one already decides the result, because another type is an error.
//! 2. Members come in Redis's order, as far as the encoding defines one: members of an intersection in the order
//!    of the smallest set, all others in the order of the set that was made for the result.
//! 3. A ..STORE command with an empty result removes its destination. If the destination did not exist, nothing
//!    has changed.

use super::{Outcome, write_member};
use crate::framework::{Event, Exec, Removal};
use datatypes::set::{self, Set, SetRef};
use keyspace::{Entry, ExpiryChange, Key, OwnedValue, Readable, View};
use resp::{Args, Reply, parse_integer};
use state::error::CommandError;

/// SINTER key [key ...]
pub(super) fn sinter(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let sources = Sources::find(cx, args, 1, args.len())?;
    let Some(sets) = sources.all(&cx.keys) else {
        reply.set(0);
        return Ok(());
    };
    let (begun, mut count) = (reply.begin_set(), 0);
    set::intersect(&sets, keyspace::prefetch, &mut |item| {
        write_member(reply, item);
        count += 1;
        true
    });
    reply.end_set(begun, count);
    Ok(())
}

/// SINTERCARD numkeys key [key ...] [LIMIT limit]. The reply is the number of members that all sets have in
/// common, at most the limit.
pub(super) fn sintercard(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let numkeys = parse_integer(args.get(1)).filter(|count| *count > 0);
    let numkeys = numkeys.ok_or_else(CommandError::numkeys_not_positive)? as usize;
    if numkeys > args.len() - 2 {
        return Err(CommandError::more_keys_than_arguments());
    }
    let mut limit = 0;
    let mut i = 2 + numkeys;
    while let Some(option) = args.try_get(i) {
        let Some(value) = args.try_get(i + 1).filter(|_| option.eq_ignore_ascii_case(b"limit")) else {
            return Err(CommandError::Syntax);
        };
        let number = parse_integer(value).and_then(|limit| usize::try_from(limit).ok());
        limit = number.ok_or_else(CommandError::negative_limit)?;
        i += 2;
    }
    let sources = Sources::find(cx, args, 2, 2 + numkeys)?;
    let mut count = 0;
    if let Some(sets) = sources.all(&cx.keys) {
        set::intersect(&sets, keyspace::prefetch, &mut |_| {
            count += 1;
            count != limit
        });
    }
    reply.integer(count as i64);
    Ok(())
}

/// SINTERSTORE destination key [key ...]
pub(super) fn sinterstore(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let sources = Sources::find(cx, args, 2, args.len())?;
    let result = match sources.all(&cx.keys) {
        Some(sets) => set::intersection(&sets, &cx.limits.set, keyspace::prefetch),
        None => Set::new(),
    };
    store_result(cx, args, Event::SINTERSTORE, result, reply)
}

/// SUNION key [key ...]
pub(super) fn sunion(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let union = Sources::find(cx, args, 1, args.len())?.union(cx);
    write_all(reply, &union);
    Ok(())
}

/// SUNIONSTORE destination key [key ...]
pub(super) fn sunionstore(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let union = Sources::find(cx, args, 2, args.len())?.union(cx);
    store_result(cx, args, Event::SUNIONSTORE, union, reply)
}

/// SDIFF key [key ...]. The reply has the members that are only in the first set.
pub(super) fn sdiff(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let difference = Sources::find(cx, args, 1, args.len())?.difference(cx);
    write_all(reply, &difference);
    Ok(())
}

/// SDIFFSTORE destination key [key ...]
pub(super) fn sdiffstore(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let difference = Sources::find(cx, args, 2, args.len())?.difference(cx);
    store_result(cx, args, Event::SDIFFSTORE, difference, reply)
}

/// The keys of a command. Each was found to hold a set or to be missing.
struct Sources<'k> {
    keys: Vec<Key<'k>>,
}

impl<'k> Sources<'k> {
    /// Looks up the keys among these arguments, in order. Fails if one holds another type.
    fn find(cx: &mut Exec, args: Args<'k>, first: usize, end: usize) -> Result<Sources<'k>, CommandError> {
        let mut keys = Vec::with_capacity(end - first);
        for i in first..end {
            let key = cx.key(args, i);
            cx.keys.read::<SetRef>(&key)?;
            keys.push(key);
        }
        Ok(Sources { keys })
    }

    /// Returns the sets, with `None` for a missing key.
    fn each<'a>(&'a self, keys: &'a View<'a>) -> impl Iterator<Item = Option<SetRef<'a>>> + 'a {
        self.keys.iter().map(|key| keys.peek(key).map(Entry::value).and_then(SetRef::of))
    }

    /// Returns all sets, or `None` if one of the keys is missing.
    fn all<'a>(&'a self, keys: &'a View<'a>) -> Option<Vec<SetRef<'a>>> {
        self.each(keys).collect()
    }

    fn union(&self, cx: &Exec) -> Set {
        let sets: Vec<SetRef> = self.each(&cx.keys).flatten().collect();
        set::union(&sets, &cx.limits.set, keyspace::prefetch)
    }

    fn difference(&self, cx: &Exec) -> Set {
        let mut sets = self.each(&cx.keys);
        let Some(first) = sets.next().flatten() else { return Set::new() };
        // A set without its own members is empty.
        if self.keys[1..].iter().any(|key| key.bytes == self.keys[0].bytes) {
            return Set::new();
        }
        let others: Vec<SetRef> = sets.flatten().collect();
        set::difference(first, &others, &cx.limits.set, keyspace::prefetch)
    }
}

fn write_all(reply: &mut Reply, set: &Set) {
    reply.set(set.len());
    set.as_ref().iter().for_each(|item| write_member(reply, item));
}

/// Stores the result under the first key, in place of whatever it held, and replies with the number of members.
fn store_result(cx: &mut Exec, args: Args, event: Event, result: Set, reply: &mut Reply) -> Outcome {
    let key = cx.key(args, 1);
    let len = result.len();
    if len > 0 {
        cx.overwrite(key, OwnedValue::of(result).into_new(&mut Vec::new()), ExpiryChange::Clear, event, 1);
    } else {
        cx.remove(key, Removal::Deleted);
    }
    reply.integer(len as i64);
    Ok(())
}
