//! Which keys of one slice a snapshot still lacks. This state moves with the slice. Databases have the numbers of the cut.

use super::HugeKeys;
use super::changed::{Changed, Keys};
use super::output::Output;
use keyspace::{Cursor, Key, Keyspace, Place, RemovedTable};
use slot::{SLOTS, Slot, SlotSet};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;

/// Keys looked at between two looks at how much that was.
const KEYS: usize = 2;
/// What the walk counts for a key that it passes over, in bytes.
const PASSED: usize = 32;

/// The walk through the keys of one slice.
pub(super) struct Walk {
    /// Where the walk goes on, unless it has been everywhere.
    at: Option<(u16, Cursor)>,
    /// Keys that the walk has not passed, and that were changed or made since the cut.
    changed: Changed,
    /// The slots of the slice that are wanted, in ascending order.
    wanted: Vec<Range<u16>>,
    /// The same, without those that were written because they were lent.
    unwritten: SlotSet,
    /// Slots that are lent to be read, and not written yet.
    away: BTreeSet<Slot>,
    /// The removed tables that are still to be written, each with those of its keys that are written already, or are new.
    removed: VecDeque<(RemovedTable, Keys)>,
    /// The slots of each database whose table of the cut was removed.
    replaced: BTreeMap<u16, SlotSet>,
    /// How often the slice has moved since the cut.
    pub moves: u64,
}

impl Walk {
    /// Begins the walk through those of the `slots` that belong to a slice.
    pub fn new(slice: u8, cores: u8, slots: &SlotSet) -> Walk {
        let mut unwritten = SlotSet::of_home(slice, cores);
        unwritten.intersect_with(slots);
        Walk {
            at: (!unwritten.is_empty()).then_some((0, Cursor::START)),
            changed: Changed::new(slice, cores),
            wanted: unwritten.ranges().map(|(first, last)| first.get()..last.get() + 1).collect(),
            unwritten,
            away: BTreeSet::new(),
            removed: VecDeque::new(),
            replaced: BTreeMap::new(),
            moves: 0,
        }
    }

    /// Returns whether the output has got all keys.
    pub fn is_finished(&self) -> bool {
        self.at.is_none() && !self.has_removed()
    }

    /// Returns whether removed tables wait to be written.
    pub fn has_removed(&self) -> bool {
        !self.removed.is_empty()
    }

    /// Returns whether the walk is at a slot that is lent.
    pub fn waits(&self) -> bool {
        self.at.and_then(|(_, cursor)| cursor.slot()).is_some_and(|slot| self.away.contains(&slot))
    }

    /// Returns whether a key is still to be written as it was at the cut.
    pub fn lacks(&self, db: u16, key: &Key<'_>) -> bool {
        !self.is_behind(db, key.place) && !self.changed.contains(db, key)
    }

    /// Does the same as [`Walk::lacks`], and notes that the caller writes the key, if it exists.
    pub fn claim(&mut self, db: u16, key: &Key<'_>) -> bool {
        !self.is_behind(db, key.place) && self.changed.insert(db, key)
    }

    /// A slot is about to be lent. It is written already if it may be changed.
    pub fn before_lending(&mut self, slot: Slot) {
        if self.at.is_some() && self.unwritten.contains(slot) {
            self.away.insert(slot);
        }
    }

    /// A slot is back. Returns the keys of huge values that the caller has to write, as [`Walk::finish_slot`] does.
    pub fn after_lending(&mut self, keyspace: &Keyspace, output: &mut Output, slot: Slot) -> HugeKeys {
        let waited = self.waits();
        match self.away.remove(&slot) && waited && !self.waits() {
            true => self.finish_slot(keyspace, output, slot),
            false => Vec::new(),
        }
    }

    /// Writes what is missing of a slot in all databases, but for huge values. Returns their keys: the caller has to write them.
    pub fn finish_slot(&mut self, keyspace: &Keyspace, output: &mut Output, slot: Slot) -> HugeKeys {
        let (mut all, mut huge) = (Vec::new(), Vec::new());
        let Some((first, cursor)) = self.at.filter(|_| self.unwritten.contains(slot)) else { return all };
        let start = Cursor::at_slot(slot.get());
        for db in first..keyspace.setup().databases {
            let from = if db == first { start.max(cursor) } else { start };
            if from.slot() == Some(slot) {
                self.scan(keyspace, output, (db, from), slot.get()..slot.get() + 1, false, &mut huge);
                all.extend(huge.drain(..).map(|key| (output.databases.now(db), key)));
            }
            self.changed.take(db, slot);
        }
        self.unwritten.remove(slot);
        all
    }

    /// Takes a table that was removed from a database, if it has keys that are still to be written. Otherwise gives it back.
    pub fn take_table(&mut self, db: u16, mut table: RemovedTable) -> Option<RemovedTable> {
        let slot = table.slot;
        match self.at.filter(|_| !self.skips(db, slot)) {
            Some((at, cursor)) if at == db && cursor.slot() == Some(slot) => table.skip_to(cursor),
            Some(at) if at < (db, Cursor::at_slot(slot.get())) => {}
            _ => return Some(table),
        }
        table.db = db;
        self.replaced.entry(db).or_default().insert(slot);
        self.removed.push_back((table, self.changed.take(db, slot)));
        None
    }

    /// Writes some keys of the first removed table, and frees it after the last one. Returns the bytes that were walked over.
    pub fn write_removed(&mut self, keyspace: &mut Keyspace, output: &mut Output) -> usize {
        let Some((mut table, written)) = self.removed.pop_front() else { return 0 };
        let (db, mut walked) = (table.db, PASSED);
        let huge = keyspace.read_removed(
            &mut table,
            KEYS,
            |key| written.contains(key),
            |entry| {
                let is_huge = output.is_huge(entry.uncompressed_memory());
                if !is_huge {
                    walked += entry.uncompressed_memory();
                    output.write_entry(db, entry, true);
                }
                is_huge
            },
        );
        huge.into_iter()
            .filter_map(|key| output.write_removed(key))
            .for_each(|value| keyspace.free_value(value));
        match table.is_read() {
            true => keyspace.free_table(table),
            false => self.removed.push_front((table, written)),
        }
        walked
    }

    /// Goes on until it has walked over `budget` bytes, which it takes from there. Stops at huge values, and returns their
    /// database and keys.
    pub fn advance(
        &mut self,
        keyspace: &Keyspace,
        output: &mut Output,
        budget: &mut usize,
    ) -> Option<(u16, Vec<Vec<u8>>)> {
        let mut huge = Vec::new();
        while let Some((db, cursor)) = self.at.filter(|_| *budget > 0 && !self.waits()) {
            let here = cursor.slot().map_or(SLOTS, Slot::get);
            let end = cursor
                .slot()
                .and_then(|slot| self.away.range(slot..).next())
                .map_or(SLOTS, |slot| slot.get());
            let wanted = self.wanted.get(self.wanted.partition_point(|range| range.end <= here));
            let wanted = wanted.filter(|_| !keyspace.is_empty(output.databases.now(db)));
            let slots = wanted.map_or(end..end, |range| range.start..range.end.min(end));
            let (next, walked) = self.scan(keyspace, output, (db, cursor), slots, true, &mut huge);
            // There may be thousands of empty databases.
            *budget = budget.saturating_sub(walked.max(1));
            self.at = match next == Cursor::START {
                false => Some((db, next)),
                true => (db + 1 < keyspace.setup().databases).then_some((db + 1, Cursor::START)),
            };
            let passed_to = next.slot().filter(|_| next != Cursor::START).map_or(SLOTS, Slot::get);
            self.changed.forget(db, here.into()..passed_to.into());
            if !huge.is_empty() {
                return Some((db, huge));
            }
        }
        None
    }

    /// Frees the removed tables of a snapshot that is given up.
    pub fn free(self, keyspace: &mut Keyspace) {
        self.removed.into_iter().for_each(|(table, _)| keyspace.free_table(table));
    }

    /// Returns whether the walk has passed this place, or has nothing to write there.
    fn is_behind(&self, db: u16, place: Place) -> bool {
        self.at.is_none_or(|walk| (db, Cursor::of(place)) < walk) || self.skips(db, place.slot)
    }

    fn skips(&self, db: u16, slot: Slot) -> bool {
        !self.unwritten.contains(slot) || self.replaced.get(&db).is_some_and(|slots| slots.contains(slot))
    }

    /// Writes the missing keys of `slots` from a cursor on. Returns the next cursor, and the bytes that were walked over.
    ///
    /// The keys of `huge` values are only listed. A step of the walk takes few keys. Otherwise a command waits, so all keys are
    /// written, and nothing is compressed.
    fn scan(
        &self,
        keyspace: &Keyspace,
        output: &mut Output,
        (db, from): (u16, Cursor),
        slots: Range<u16>,
        is_step: bool,
        huge: &mut Vec<Vec<u8>>,
    ) -> (Cursor, usize) {
        let (keys, mut walked) = (if is_step { KEYS } else { usize::MAX }, 0);
        let next = keyspace.scan(output.databases.now(db), from, slots, keys, |entry| {
            let slot = slot::slot_of(entry.key());
            walked += PASSED;
            let key = || Key { bytes: entry.key(), place: keyspace.locate(entry.key()) };
            let is_changed = self.changed.has_any(db, slot) && self.changed.contains(db, &key());
            match () {
                () if is_changed || self.skips(db, slot) => {}
                () if output.is_huge(entry.uncompressed_memory()) => huge.push(entry.key().to_vec()),
                () => {
                    walked += entry.uncompressed_memory();
                    output.write(db, entry, is_step);
                }
            }
        });
        (next, walked)
    }
}
