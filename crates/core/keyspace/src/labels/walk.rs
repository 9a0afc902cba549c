//! A walk over the keys that have a term of each of some lists, in steps.
//!
//! Within a slot, the keys of a term are in the order of their hashes. Each list in turn skips to the hash that the others have reached:
//!
//! ```text
//!     metric=cpu    3  5  8  9  12  17  20        3 -> 17 -> 17: a match
//!     id=7                          17
//! ```
//!
//! 1. The rarest list decides the work, wherever it stands.
//! 2. With lists, no key comes twice, even if its labels change between two steps.

use super::{Labelled, SlotLabels, Term, labels_of};
use crate::database::GROUP;
use crate::entry::Entry;
use crate::keyspace::Keyspace;
use crate::place::{Place, hash};
use slot::Slot;
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::collections::binary_heap::{BinaryHeap, PeekMut};
use std::ops::Bound;

/// A list with more terms is not compared with the summaries of slots, because a look at their entries costs less.
const SHORT: usize = 32;
/// What a search in the index of a slot takes from a budget.
const SEEK_COST: usize = 2;

/// Terms of which a key has to have one.
struct List {
    /// In ascending order.
    terms: Vec<Term>,
    /// For each term that the current slot has, the hash of its next key.
    heads: BinaryHeap<Reverse<(u64, Term)>>,
}

impl List {
    /// Begins a slot. Returns whether it has one of the terms.
    fn enter(&mut self, entries: &BTreeSet<Labelled>, seeks: &mut usize) -> bool {
        self.heads.clear();
        let mut left = &self.terms[..];
        while let Some(&first) = left.first() {
            *seeks += 1;
            let Some(&(term, of_key)) = entries.range((first, 0)..).next() else { break };
            let passed = left.partition_point(|&listed| listed <= term);
            if left[passed - 1] == term {
                self.heads.push(Reverse((of_key, term)));
            }
            left = &left[passed..];
        }
        !self.heads.is_empty()
    }

    /// Returns the lowest hash of a key with one of the terms, from a hash on.
    fn seek(&mut self, entries: &BTreeSet<Labelled>, from: u64, seeks: &mut usize) -> Option<u64> {
        loop {
            let mut head = self.heads.peek_mut()?;
            let Reverse((of_key, term)) = *head;
            if of_key >= from {
                return Some(of_key);
            }
            *seeks += 1;
            match entries.range((term, from)..=(term, u64::MAX)).next() {
                Some(&(_, next)) => *head = Reverse((next, term)),
                None => _ = PeekMut::pop(head),
            }
        }
    }
}

/// Where a walk goes on in a slot.
#[derive(Clone, Copy)]
enum Within {
    /// At this hash of a key.
    From(u64),
    /// At this entry, if the walk has no lists.
    At(Bound<Labelled>),
}

/// What a walk has come to.
pub enum Walked<'a> {
    /// A key of this slot, which may have expired.
    Key(Slot, Entry<'a>),
    /// The end of its budget.
    Pause,
    /// The end of the slice.
    End,
}

/// How far a walk over one slice of a database is.
pub struct LabelWalk {
    lists: Vec<List>,
    /// The number of the first slot that is not begun.
    coming: u16,
    current: Option<(Slot, Within)>,
}

impl LabelWalk {
    /// Returns a walk over the keys that have a term of each list. Without any list, it comes to all keys with labels.
    pub fn new(lists: impl Iterator<Item = Vec<Term>>) -> LabelWalk {
        let sorted = |mut terms: Vec<Term>| {
            terms.sort_unstable();
            List { terms, heads: BinaryHeap::new() }
        };
        let mut lists: Vec<List> = lists.map(sorted).collect();
        lists.sort_by_key(|list| list.terms.len());
        LabelWalk { lists, coming: 0, current: None }
    }

    /// Begins again, in the same slice or in another one.
    pub fn restart(&mut self) {
        (self.coming, self.current) = (0, None);
    }

    /// Goes on to the next key, and takes that work from the budget.
    pub fn next<'a>(&mut self, keyspace: &'a Keyspace, db: u16, slice: u8, budget: &mut usize) -> Walked<'a> {
        while *budget > 0 {
            let (mut seeks, mut found) = (1, None);
            match self.current.take() {
                Some((slot, within)) => found = self.go_on(keyspace, (db, slot), within, &mut seeks),
                None => match self.next_slot(keyspace, db, slice) {
                    Some((slot, labels)) => self.enter(slot, labels, &mut seeks),
                    None => return Walked::End,
                },
            }
            *budget = budget.saturating_sub(SEEK_COST * seeks);
            if let Some((slot, entry)) = found {
                return Walked::Key(slot, entry);
            }
        }
        Walked::Pause
    }

    /// Returns the next slot whose summary allows a match.
    fn next_slot<'a>(&self, keyspace: &'a Keyspace, db: u16, slice: u8) -> Option<(Slot, &'a SlotLabels)> {
        let groups = &keyspace.databases.get(usize::from(db))?.as_ref()?.labels.0;
        let may_match = |labels: &SlotLabels| {
            let mut short = self.lists.iter().take_while(|list| list.terms.len() <= SHORT);
            !labels.entries.is_empty()
                && short.all(|list| list.terms.iter().any(|&term| labels.may_have(term)))
        };
        slot::rows_of(slice, keyspace.setup().cores).find_map(|first| {
            let (row, from) =
                (groups[first.index() / GROUP].as_ref()?, self.coming.saturating_sub(first.get()));
            let at = (usize::from(from)..GROUP).find(|&at| may_match(&row[at]))?;
            Some((Slot::new(first.get() + at as u16)?, &row[at]))
        })
    }

    fn enter(&mut self, slot: Slot, labels: &SlotLabels, seeks: &mut usize) {
        let within = if self.lists.is_empty() { Within::At(Bound::Unbounded) } else { Within::From(0) };
        let has_all = self.lists.iter_mut().all(|list| list.enter(&labels.entries, seeks));
        (self.coming, self.current) = (slot.get() + 1, has_all.then_some((slot, within)));
    }

    /// Passes an entry, or lets each list skip once. Returns the key if that has found one.
    fn go_on<'a>(
        &mut self,
        keyspace: &'a Keyspace,
        (db, slot): (u16, Slot),
        within: Within,
        seeks: &mut usize,
    ) -> Option<(Slot, Entry<'a>)> {
        let entries = keyspace.labelled(db, slot)?;
        let entry = match within {
            Within::At(bound) => {
                let next @ (term, of_key) = *entries.range((bound, Bound::Unbounded)).next()?;
                self.current = Some((slot, Within::At(Bound::Excluded(next))));
                // The walk comes to each label of a key.
                let entry = entry_of(keyspace, db, Place { slot, hash: of_key })?;
                let (name, value) = labels_of(entry).first()?;
                (keyspace.term(name, value) == term).then_some(entry)?
            }
            Within::From(from) => {
                let first = self.lists[0].seek(entries, from, seeks)?;
                let last =
                    self.lists[1..].iter_mut().try_fold(first, |at, list| list.seek(entries, at, seeks))?;
                let next = last.checked_add(u64::from(first == last));
                self.current = next.map(|next| (slot, Within::From(next)));
                (first == last).then(|| entry_of(keyspace, db, Place { slot, hash: last }))??
            }
        };
        Some((slot, entry))
    }
}

/// Returns the key that has this slot and this hash.
fn entry_of(keyspace: &Keyspace, db: u16, place: Place) -> Option<Entry<'_>> {
    let (seed, mut found) = (keyspace.setup().hash_seed, None);
    keyspace.databases.get(usize::from(db))?.as_ref()?.slots[place.slot.index()].walk(
        &|key| hash(seed, key),
        crate::Cursor::of(place).prefix(),
        1,
        |hash, record| found = found.or((hash == place.hash).then_some(record)),
    );
    found.map(|record| keyspace.entry(record))
}
