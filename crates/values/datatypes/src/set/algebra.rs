//! Intersections, unions and differences of sets.
//!
//! A result has the encoding that Redis 7.2 gives the key of a ..STORE command. It depends on how the result is
//! computed:
//!
//! 1. An intersection looks at each member of the smallest set, and begins in that set's encoding (as a listpack if the
//!    set is large). If only integers remain, it becomes an intset.
//! 2. A union and a difference begin as an intset, and change as members are added.
//! 3. A difference either looks up each member of the first set in the others, or removes the members of the others
//!    from a copy of the first, whichever promises less work. The copy keeps its encoding.
//!
//! A key that does not exist is a set without members. Callers leave it out where that changes nothing.

use super::{Fetch, Item, Limits, Set, SetRef};
use crate::dict::AHEAD;
use crate::{intset, listpack};

/// Passes the members that all sets share to `f`, as long as it returns true. Without any sets there are none.
pub fn intersect(sets: &[SetRef<'_>], fetch: Fetch, f: &mut dyn FnMut(Item<'_>) -> bool) {
    in_all(sets, fetch, &mut |items| items.iter().all(|&item| f(item)));
}

/// Returns the members that all sets share, to be stored.
pub fn intersection(sets: &[SetRef<'_>], limits: &Limits, fetch: Fetch) -> Set {
    let mut result = match sets.iter().min_by_key(|set| set.len()) {
        Some(SetRef::Listpack(_) | SetRef::Flat(_) | SetRef::Large(_)) => Set::Listpack(listpack::create()),
        Some(SetRef::Intset(_)) | None => Set::new(),
    };
    let mut only_integers = true;
    in_all(sets, fetch, &mut |items| {
        only_integers = only_integers && items.iter().all(|item| item.as_i64().is_some());
        add_all(&mut result, items, limits, fetch);
        true
    });
    let becomes_intset = only_integers && !result.is_empty() && result.len() <= limits.most_integers();
    if becomes_intset && !matches!(result, Set::Intset(_)) {
        let mut numbers = intset::create();
        for item in result.as_ref().iter() {
            intset::add(&mut numbers, item.as_i64().expect("all members are integers"));
        }
        result = Set::Intset(numbers);
    }
    result
}

/// Returns the members of all sets together.
pub fn union(sets: &[SetRef<'_>], limits: &Limits, fetch: Fetch) -> Set {
    let mut rest = sets.to_vec();
    let largest = (0..sets.len()).max_by_key(|&at| sets[at].len());
    let copy = largest.and_then(|at| Some((at, copy_of_large(sets[at], limits)?)));
    let mut result = match copy {
        Some((at, copy)) => {
            rest.remove(at);
            copy
        }
        None => Set::new(),
    };
    for set in rest {
        in_chunks(set, &mut |items| {
            add_all(&mut result, items, limits, fetch);
            true
        });
    }
    result
}

/// Returns the members of the first set that are in none of the others.
pub fn difference(first: SetRef<'_>, others: &[SetRef<'_>], limits: &Limits, fetch: Fetch) -> Set {
    let asking = first.len() * (others.len() + 1) / 2;
    let taking_out = first.len() + others.iter().map(|set| set.len()).sum::<usize>();
    let mut result = Set::new();
    if asking <= taking_out {
        let mut others = others.to_vec();
        // The largest set is the most likely to have a member.
        others.sort_by_key(|set| std::cmp::Reverse(set.len()));
        in_chunks(first, &mut |items| {
            let left = keep(items, &others, fetch, |item| !others.iter().any(|set| set.contains_item(item)));
            add_all(&mut result, left, limits, fetch);
            true
        });
        return result;
    }
    match copy_of_large(first, limits) {
        Some(copy) => result = copy,
        None => in_chunks(first, &mut |items| {
            add_all(&mut result, items, limits, fetch);
            true
        }),
    }
    for item in others.iter().flat_map(|set| set.iter()) {
        if result.is_empty() {
            break;
        }
        item.with_bytes(|member| result.remove(member));
    }
    result
}

/// Returns a copy of a set that has so many members that any set with all of them is large, else `None`. To copy is
/// some twenty times as fast as to add the members.
fn copy_of_large(set: SetRef<'_>, limits: &Limits) -> Option<Set> {
    match set {
        SetRef::Large(large) if set.len() > limits.listpack_entries.max(limits.intset_entries) => {
            Some(Set::Large(Box::new(large.clone())))
        }
        _ => None,
    }
}

/// Passes chunks of the members that all sets share to `f`, as long as it returns true.
fn in_all(sets: &[SetRef<'_>], fetch: Fetch, f: &mut dyn FnMut(&[Item<'_>]) -> bool) {
    let mut sorted = sets.to_vec();
    sorted.sort_by_key(|set| set.len());
    let Some((smallest, others)) = sorted.split_first() else { return };
    in_chunks(*smallest, &mut |items| {
        f(keep(items, others, fetch, |item| others.iter().all(|set| set.contains_item(item))))
    });
}

/// Passes all members to `f` in chunks, as long as it returns true. For the members of a chunk, the memory that their
/// look-ups read can be prefetched together.
fn in_chunks(set: SetRef<'_>, f: &mut dyn FnMut(&mut [Item<'_>]) -> bool) {
    let (mut items, mut chunk) = (set.iter(), [Item::Int(0); AHEAD]);
    loop {
        let count = chunk.iter_mut().zip(&mut items).map(|(place, item)| *place = item).count();
        if count == 0 || !f(&mut chunk[..count]) {
            return;
        }
    }
}

/// Removes the items that `is_wanted` refuses, and returns the others. `asked` are the sets in which it looks them up,
/// the first one first, so the memory of that one is prefetched.
fn keep<'c, 'a>(
    items: &'c mut [Item<'a>],
    asked: &[SetRef<'_>],
    fetch: Fetch,
    is_wanted: impl Fn(Item<'a>) -> bool,
) -> &'c [Item<'a>] {
    if let Some(set) = asked.first() {
        set.prefetch(items, fetch);
    }
    let mut kept = 0;
    for at in 0..items.len() {
        if is_wanted(items[at]) {
            items[kept] = items[at];
            kept += 1;
        }
    }
    &items[..kept]
}

fn add_all(set: &mut Set, items: &[Item<'_>], limits: &Limits, fetch: Fetch) {
    set.as_ref().prefetch(items, fetch);
    for &item in items {
        set.add_item(item, limits);
    }
}
