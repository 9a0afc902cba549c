//! Finds the values that have a label, such as time series, without a look at other keys.
//!
//! Each slot of a database has its own index, which travels with its table. The index has only hashes, so the reader checks the labels
//! of what it finds. A value counts the memory of its entries as its own.
//!
//! The index also lists the values that link to a key of another slot, as a compaction rule may. These stand in the way of sharding.

mod walk;

pub use walk::{LabelWalk, Walked};

use crate::database::{GROUP, GROUPS};
use crate::entry::Entry;
use crate::keyspace::Keyspace;
use crate::place::{Place, hash};
use crate::record::Record;
use crate::value::{ValueRef, ValueType};
use datatypes::extension::{ExtensionRef, Label};
use slot::Slot;
use std::collections::BTreeSet;

/// The summary of a slot with at most so many entries is made anew when it loses one.
const FEW: usize = 128;

/// The hash of a label's name and value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Term(u64);

impl Term {
    fn of(seed: u64, name: &[u8], value: &[u8]) -> Term {
        Term(hash(hash(seed, name), value))
    }

    /// Returns the word and the two bits that stand for the term in a summary.
    fn bits(self) -> (usize, u64) {
        (self.0 as usize % 4, 1 << (self.0 >> 8 & 63) | 1 << (self.0 >> 16 & 63))
    }
}

/// A label of a key: its term, and the hash of the key.
pub(crate) type Labelled = (Term, u64);

/// The index of one slot.
#[derive(Default)]
pub(crate) struct SlotLabels {
    /// Has the bits of all terms, so that a query passes most slots without a look at their entries.
    summary: [u64; 4],
    entries: BTreeSet<Labelled>,
    /// The hashes of the keys that link to another slot.
    crossing: BTreeSet<u64>,
}

impl SlotLabels {
    pub fn len(&self) -> usize {
        self.entries.len() + self.crossing.len()
    }

    fn summarize(&mut self, term: Term) {
        let (word, bits) = term.bits();
        self.summary[word] |= bits;
    }

    fn may_have(&self, term: Term) -> bool {
        let (word, bits) = term.bits();
        self.summary[word] & bits == bits
    }
}

/// The indexes of a database, by groups of slots.
pub(crate) struct Labels([Option<Box<[SlotLabels; GROUP]>>; GROUPS]);

impl Labels {
    pub const NONE: Labels = Labels([const { None }; GROUPS]);

    /// Takes out the index of a slot, if it has entries.
    pub fn take(&mut self, slot: Slot) -> Option<SlotLabels> {
        let labels = &mut self.0[slot.index() / GROUP].as_mut()?[slot.index() % GROUP];
        (labels.len() > 0).then(|| std::mem::take(labels))
    }

    pub fn of_mut(&mut self, slot: Slot) -> &mut SlotLabels {
        let new = || Box::new(std::array::from_fn(|_| SlotLabels::default()));
        &mut self.0[slot.index() / GROUP].get_or_insert_with(new)[slot.index() % GROUP]
    }

    pub fn exchange_group(&mut self, other: &mut Labels, group: usize) {
        std::mem::swap(&mut self.0[group], &mut other.0[group]);
    }

    fn of(&self, slot: Slot) -> Option<&SlotLabels> {
        Some(&self.0[slot.index() / GROUP].as_ref()?[slot.index() % GROUP])
    }
}

fn labels_of(entry: Entry<'_>) -> &[Label] {
    match entry.value() {
        ValueRef::Extension(ExtensionRef::Large(boxed)) => boxed.labels(),
        _ => &[],
    }
}

fn links_to_other_slot(entry: Entry<'_>, slot: Slot) -> bool {
    match entry.value() {
        ValueRef::Extension(ExtensionRef::Large(boxed)) => boxed.links_to(&|key| slot::slot_of(key) != slot),
        _ => false,
    }
}

impl Keyspace {
    /// Returns how many values of this core, in all databases, link to a key of another slot. Slots that are lent do not count.
    pub fn count_cross_slot_links(&self) -> u64 {
        let groups = self.databases.iter().flatten().flat_map(|database| database.labels.0.iter().flatten());
        groups.flat_map(|group| group.iter()).map(|labels| labels.crossing.len() as u64).sum()
    }

    /// Notes that the links of a stored value have changed.
    pub fn index_links(&mut self, db: u16, at: Place, key: &[u8]) {
        let crosses = self.find(db, at, key).is_some_and(|entry| links_to_other_slot(entry, at.slot));
        self.set_crossing(db, at, crosses);
    }

    fn set_crossing(&mut self, db: u16, at: Place, crosses: bool) {
        let labels = &mut self.database(db).labels;
        if crosses {
            labels.of_mut(at.slot).crossing.insert(at.hash);
        } else if labels.of(at.slot).is_some_and(|index| index.crossing.contains(&at.hash)) {
            let crossing = &mut labels.of_mut(at.slot).crossing;
            crossing.remove(&at.hash);
            if crossing.is_empty() {
                // An empty tree keeps its root.
                *crossing = BTreeSet::new();
            }
        }
    }

    /// Returns the term of a label.
    pub fn term(&self, name: &[u8], value: &[u8]) -> Term {
        Term::of(self.setup().hash_seed, name, value)
    }

    /// Returns the index of a slot in a database, unless it is empty.
    pub(crate) fn labelled(&self, db: u16, slot: Slot) -> Option<&BTreeSet<Labelled>> {
        let entries = &self.databases.get(usize::from(db))?.as_ref()?.labels.of(slot)?.entries;
        (!entries.is_empty()).then_some(entries)
    }

    /// Adds the labels of a value that is stored, or removes those of one that is about to leave.
    #[inline]
    pub(crate) fn index_labels(&mut self, db: u16, at: Place, record: Record, is_stored: bool) {
        if record.is_boxed() && record.value_type() == ValueType::Extension && !record.is_lent() {
            self.index_labels_of_extension(db, at, record, is_stored);
        }
    }

    #[inline(never)]
    fn index_labels_of_extension(&mut self, db: u16, at: Place, record: Record, is_stored: bool) {
        self.set_crossing(db, at, is_stored && links_to_other_slot(record.entry(), at.slot));
        let (seed, labels) = (self.setup().hash_seed, labels_of(record.entry()));
        if labels.is_empty() {
            return;
        }
        let index = self.database(db).labels.of_mut(at.slot);
        for term in labels.iter().map(|(name, value)| Term::of(seed, name, value)) {
            if is_stored {
                index.entries.insert((term, at.hash));
                index.summarize(term);
            } else {
                index.entries.remove(&(term, at.hash));
            }
        }
        if !is_stored && index.entries.len() <= FEW {
            let entries = std::mem::take(&mut index.entries);
            index.summary = [0; 4];
            entries.iter().for_each(|&(term, _)| index.summarize(term));
            // An empty tree keeps its root.
            index.entries = if entries.is_empty() { BTreeSet::new() } else { entries };
        }
    }
}
