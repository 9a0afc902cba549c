//! Keys that have left the keyspace, and that a snapshot may still have to write.
//!
//! ```text
//!     keep_removed .. flush, drop a slot, evict .. take_removed --> read in steps --> free_table, free_value
//! ```
//!
//! 1. A table is handed over whole, so a flush takes no longer than without a snapshot.
//! 2. A pinned value leaves its record when its table is removed. It is handed over apart, and its record must not be read.
//! 3. A table may wait to be named, too (`dropped.rs`). Whoever is done with it last puts it into the garbage.

use crate::Keyspace;
use crate::cursor::{Cursor, PREFIX_BITS};
use crate::entry::Entry;
use crate::memory::MemoryId;
use crate::place::{Key, Place, hash};
use crate::record::{Boxed, Record};
use crate::table::Table;
use crate::value::{AccessClock, OwnedValue};
use slot::Slot;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// What was removed since [`Keyspace::keep_removed`]. All of it has to be freed by a keyspace.
#[derive(Default)]
#[must_use]
pub struct Removed {
    /// Evicted keys, and the pinned ones of the tables.
    pub keys: Vec<RemovedKey>,
    /// The tables of emptied databases and of dropped slots.
    pub tables: Vec<RemovedTable>,
}

/// A key that was removed.
pub struct RemovedKey {
    /// Its database.
    pub db: u16,
    /// Its place.
    pub place: Place,
    /// The key itself.
    pub key: Vec<u8>,
    /// Its value, which pins may share.
    pub value: Arc<OwnedValue>,
    /// When it would have expired, in unix ms.
    pub expiry: Option<u64>,
    /// Its access clock.
    pub clock: AccessClock,
    /// The bytes that it took, or would have taken without compression.
    pub memory: usize,
}

/// The keys that a slot had in one database, and how far one reader is with them.
pub struct RemovedTable {
    /// The database.
    pub db: u16,
    /// The slot.
    pub slot: Slot,
    node: MemoryId,
    table: Arc<Mutex<Table>>,
    /// The hash prefix from which on no key was read.
    from: u64,
}

impl RemovedTable {
    pub(crate) fn new(node: MemoryId, db: u16, slot: Slot, table: Table) -> RemovedTable {
        RemovedTable { db, slot, node, table: Arc::new(Mutex::new(table)), from: 0 }
    }

    /// Returns the same table for a second reader (rule 3).
    pub(crate) fn share(&self) -> RemovedTable {
        RemovedTable { table: Arc::clone(&self.table), ..*self }
    }

    pub(crate) fn table(&self) -> MutexGuard<'_, Table> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Passes over the keys before a cursor in this slot.
    pub fn skip_to(&mut self, cursor: Cursor) {
        self.from = cursor.prefix();
    }

    /// Returns whether all keys were read.
    pub fn is_read(&self) -> bool {
        self.from >> PREFIX_BITS != 0
    }

    /// Shows the next records, about `budget` of them, each with its hash.
    pub(crate) fn read(&mut self, seed: u64, budget: usize, f: impl FnMut(u64, Record)) {
        let next = self.table().walk(&|key| hash(seed, key), self.from, budget, f);
        self.from = next;
    }
}

impl Keyspace {
    /// Has flushes, drops of slots and eviction keep what they remove, until [`Keyspace::take_removed`].
    pub fn keep_removed(&mut self) {
        self.garbage.kept.get_or_insert_default();
    }

    /// Returns what was kept, and keeps no more.
    pub fn take_removed(&mut self) -> Removed {
        self.garbage.kept.take().unwrap_or_default()
    }

    /// Shows the next keys of a table, about `budget` of them, but for those that `skips`. If `f` returns true for one, its value
    /// is taken out, and the key is returned.
    pub fn read_removed(
        &mut self,
        table: &mut RemovedTable,
        budget: usize,
        skips: impl Fn(&Key<'_>) -> bool,
        mut f: impl FnMut(Entry<'_>) -> bool,
    ) -> Vec<RemovedKey> {
        self.memory.accept(table.node);
        let (db, slot, mut taken) = (table.db, table.slot, Vec::new());
        let seed = self.setup().hash_seed;
        table.read(seed, budget, |_, record| {
            // The walk knows only the top bits of the hash.
            let place = Place { slot, hash: hash(seed, record.key()) };
            if !skips(&Key { bytes: record.key(), place }) && f(self.entry(record)) {
                taken.push(self.take_key(db, place, record));
            }
            self.memory.decompressed.clear();
        });
        taken
    }

    /// Has [`Keyspace::background`] free a table, unless it has another reader.
    pub fn free_table(&mut self, removed: RemovedTable) {
        self.memory.accept(removed.node);
        let table = Arc::into_inner(removed.table);
        self.garbage
            .tables
            .extend(table.map(|it| (removed.slot, it.into_inner().unwrap_or_else(PoisonError::into_inner))));
    }

    /// Frees a value, unless it has another reader: at once if that is quick, else by [`Keyspace::background`].
    pub fn free_value(&mut self, value: Arc<OwnedValue>) {
        match Arc::into_inner(value) {
            Some(OwnedValue::Large(large)) => self.garbage.discard(Some(Boxed::Large(large))),
            Some(OwnedValue::Shared(buffer, _)) => self.garbage.discard(Some(Boxed::Buffer(buffer))),
            _ => {}
        }
    }

    /// Takes the value out of a record, which then has to be freed or overwritten without a look at its value. The labels
    /// stay in the index: if the record's table was removed, they are those of a newer key.
    pub(crate) fn take_key(&mut self, db: u16, place: Place, record: Record) -> RemovedKey {
        let (expiry, clock, memory) = (record.expiry(), record.clock(), record.entry().uncompressed_memory());
        let (key, value) = (record.key().to_vec(), Arc::new(record.take_value(self.memory.of(place.slot))));
        RemovedKey { db, place, key, value, expiry, clock, memory }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::Cores;
    use crate::{Demand, OwnedRecord, Victims, Worth};
    use datatypes::extension::{Extension, Field, Kind, Label, Value};
    use datatypes::repack::Repacking;

    #[derive(Clone)]
    struct Labelled([Label; 1]);

    impl Value for Labelled {
        fn labels(&self) -> &[Label] {
            &self.0
        }

        fn kind(&self) -> &'static Kind {
            unreachable!("the keyspace does not ask")
        }

        fn memory(&self) -> usize {
            100
        }

        fn copy(&self) -> Box<dyn Value> {
            Box::new(self.clone())
        }

        fn field(&self, _: usize) -> Option<Field<'_>> {
            None
        }

        fn size(&self) -> u64 {
            0
        }

        fn preview(&self, _: usize) -> Vec<u8> {
            Vec::new()
        }

        fn repack(&mut self, _: &mut Repacking) {}

        fn dismantle(&mut self, _: usize) -> bool {
            true
        }
    }

    #[test]
    fn labels_leave_the_index_with_their_own_key_only() {
        let mut keys = Cores::new(1).0.remove(0);
        let at = keys.locate(b"series");
        let store = |keys: &mut Keyspace| {
            let value = OwnedValue::of(Extension::of(Labelled([(b"room"[..].into(), b"7"[..].into())])));
            keys.put(0, at, b"series", OwnedRecord { value, expiry: None, clock: AccessClock::new(0) });
        };
        store(&mut keys);
        keys.keep_removed();
        keys.flush_all();
        let mut table = keys.take_removed().tables.remove(0);

        // The key is made again before the snapshot takes its old value.
        store(&mut keys);
        assert_eq!(keys.read_removed(&mut table, 10, |_| false, |_| true).len(), 1);
        keys.free_table(table);
        assert!(keys.labelled(0, at.slot).is_some());

        keys.keep_removed();
        let victims = Victims { worth: Worth::Chance, only_volatile: false };
        keys.evict(victims, 0, Demand { bytes: 1, steps: 1000, bar: 0 }, |_| true, |_, _| ());
        assert_eq!((keys.take_removed().keys.len(), keys.labelled(0, at.slot)), (1, None));
    }
}
