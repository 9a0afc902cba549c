//! Keys of the cut that leave without a command that names them: by a flush, with their slot, or by eviction.
//!
//! ```text
//!     a table that the walk has not passed --> waits here --written in steps, before the walk goes on--> freed
//!     an evicted key that is not written   --> written at once; a huge one in steps
//! ```
//!
//! The table that takes the place of a removed one has only keys that were made after the cut.

use super::changed::Keys;
use super::{Huge, Snapshot, Source, HUGE, KEYS, MOST_AHEAD, PART, PASSED};
use crate::Engine;
use canary::{is_planted, Bug};
use commands::dump::value::usage;
use keyspace::{Cursor, Key, Keyspace, RemovedKey, RemovedTable};
use slot::{Slot, SlotSet};
use std::collections::{BTreeMap, VecDeque};

/// The removed tables of a snapshot. Databases have the numbers of the cut.
#[derive(Default)]
pub(super) struct Removals {
    /// The tables that are still to be written, each with those of its keys that are written already, or are new.
    waiting: VecDeque<(RemovedTable, Keys)>,
    /// The slots of each database whose table of the cut was removed.
    replaced: BTreeMap<u16, SlotSet>,
}

impl Removals {
    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    pub fn is_replaced(&self, db: u16, slot: Slot) -> bool {
        self.replaced.get(&db).is_some_and(|slots| slots.contains(slot))
    }

    pub fn free(self, keyspace: &mut Keyspace) {
        self.waiting.into_iter().for_each(|(table, _)| keyspace.free_table(table));
    }
}

impl Snapshot {
    /// Takes a table if it has keys that are still to be written. Otherwise gives it back.
    fn take_table(&mut self, mut table: RemovedTable) -> Option<RemovedTable> {
        let (db, slot) = (self.databases.at_cut(table.db), table.slot);
        match self.at.filter(|_| !self.skips(db, slot)) {
            Some((at, cursor)) if at == db && cursor.slot() == Some(slot) => table.skip_to(cursor),
            Some(at) if at < (db, Cursor::at_slot(slot.get())) => {}
            _ => return Some(table),
        }
        table.db = db;
        self.removals.replaced.entry(db).or_default().insert(slot);
        self.removals.waiting.push_back((table, self.changed.take(db, slot)));
        None
    }

    /// Writes a key if it is missing. Gives it back unless it is to be written in steps.
    fn take_key(&mut self, removed: RemovedKey) -> Option<RemovedKey> {
        let (db, key) =
            (self.databases.at_cut(removed.db), Key { bytes: &removed.key, place: removed.place });
        if self.is_behind(db, key.place) || !self.changed.insert(db, &key) {
            return Some(removed);
        }
        if removed.memory > self.scale.of(HUGE) {
            self.add_removed_huge(RemovedKey { db, ..removed });
            return None;
        }
        self.writer.set_compresses(false);
        self.writer.set_huge(false);
        self.write_value(db, &removed.key, removed.expiry, removed.clock, (*removed.value).as_ref());
        Some(removed)
    }

    fn add_removed_huge(&mut self, RemovedKey { db, key, value, expiry, clock, .. }: RemovedKey) {
        let (source, usage) = (Source::Removed(value), usage(&self.config, self.now_ms, clock));
        self.huge.push_back(Huge { source, db, key, expiry, usage, begun: false, noting: None });
    }

    /// Writes some keys of the first table that waits, and frees it after the last one.
    pub(super) fn write_removed(&mut self, keyspace: &mut Keyspace) {
        let Some((mut table, written)) = self.removals.waiting.pop_front() else { return };
        let db = table.db;
        self.walked += PASSED;
        let huge = keyspace.read_removed(
            &mut table,
            KEYS,
            |key| written.contains(key),
            |entry| {
                let is_huge = entry.memory() > self.scale.of(HUGE);
                if !is_huge {
                    self.walked += entry.memory();
                    self.write_entry(db, entry, true);
                }
                is_huge
            },
        );
        huge.into_iter().for_each(|key| self.add_removed_huge(key));
        match table.is_read() {
            true => keyspace.free_table(table),
            false => self.removals.waiting.push_front((table, written)),
        }
    }
}

impl Engine {
    /// Keys are about to be flushed, dropped with their slots, or evicted. [`Engine::after_removals`] has to follow.
    pub fn before_removals(&mut self) {
        if self.has_snapshot() && !is_planted(Bug::SnapshotLosesRemovedKeys) {
            self.keyspace.keep_removed();
        }
    }

    /// Gives the snapshots what they lack of the removed keys.
    pub fn after_removals(&mut self) {
        let removed = self.keyspace.take_removed();
        let has_keys = !removed.keys.is_empty();
        // The keys come first: a table has the empty records of those that were pinned.
        for key in removed.keys {
            let left = match self.snapshot_of(key.place.slot) {
                (Some(snapshot), _) => snapshot.take_key(key),
                (None, _) => Some(key),
            };
            left.into_iter().for_each(|key| self.keyspace.free_value(key.value));
        }
        for table in removed.tables {
            let left = match self.snapshot_of(table.slot) {
                (Some(snapshot), _) => snapshot.take_table(table),
                (None, _) => Some(table),
            };
            left.into_iter().for_each(|table| self.keyspace.free_table(table));
        }
        if has_keys {
            self.send_part(PART);
        }
    }

    /// Whether removed keys take memory until the snapshot has written them, and whether there is room for their copy.
    pub fn may_free_removed(&self) -> bool {
        self.snapshot.as_ref().is_some_and(|it| !it.removals.is_empty() && it.outstanding < MOST_AHEAD)
    }
}
