//! Slots that were dropped at once, and whose keys have still to be named: replicas and the AOF get a command for each key.
//!
//! ```text
//!     drop_slot_for_naming --> its tables wait here --name_dropped, in steps--> garbage
//! ```

use crate::Keyspace;
use crate::removed::RemovedTable;
use slot::Slot;

impl Keyspace {
    /// Does the same as [`Keyspace::drop_slot`], but keeps the keys for [`Keyspace::name_dropped`].
    pub fn drop_slot_for_naming(&mut self, slot: Slot) {
        for (db, table) in self.take_slot(slot) {
            let dropped = RemovedTable::new(self.memory.id(), db, slot, table);
            self.garbage.kept.iter_mut().for_each(|kept| kept.tables.push(dropped.share()));
            self.garbage.dropped.push(dropped);
        }
    }

    /// Returns whether keys of dropped slots have not been named.
    #[inline]
    pub fn has_unnamed(&self) -> bool {
        !self.garbage.dropped.is_empty()
    }

    /// Returns whether `is_meant` accepts a dropped slot whose keys have not all been named.
    pub fn has_unnamed_in(&self, is_meant: impl Fn(Slot) -> bool) -> bool {
        self.garbage.dropped.iter().any(|dropped| is_meant(dropped.slot))
    }

    /// Calls `f` with about `most` keys of one dropped slot, and with their database. No key is named twice.
    pub fn name_dropped(&mut self, most: usize, f: impl FnOnce(u16, &[&[u8]])) {
        let seed = self.setup().hash_seed;
        let Some(dropped) = self.garbage.dropped.last_mut() else { return };
        let mut records = Vec::with_capacity(most);
        dropped.read(seed, most, |_, record| records.push(record));
        if !records.is_empty() {
            f(dropped.db, &records.iter().map(|record| record.key()).collect::<Vec<_>>());
        }
        if let Some(named) = self.garbage.dropped.pop_if(|dropped| dropped.is_read()) {
            self.free_table(named);
        }
    }
}
