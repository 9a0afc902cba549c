//! Keys of the cut that leave without a command that names them: by a flush, with their slot, or by eviction.
//!
//! ```text
//!     a table that the walk has not passed --> waits in the walk --written in steps, before the walk goes on--> freed
//!     an evicted key that is not written   --> written at once; a huge one in steps
//! ```
//!
//! The table that takes the place of a removed one has only keys that were made after the cut.

use super::{MOST_AHEAD, Snapshot, SnapshotWork, Snapshots};
use canary::{Bug, is_planted};
use keyspace::{Key, RemovedKey};

impl SnapshotWork<'_> {
    /// Keys are about to be flushed, dropped with their slots, or evicted. [`SnapshotWork::after_removals`] has to follow.
    pub fn before_removals(&mut self) {
        if (self.snapshots.is_open() || !self.guests.is_empty()) && !is_planted(Bug::SnapshotLosesRemovedKeys)
        {
            self.keyspace.keep_removed();
        }
    }

    /// Gives the snapshots what they lack of the removed keys.
    pub fn after_removals(&mut self) {
        let removed = self.keyspace.take_removed();
        let has_keys = !removed.keys.is_empty();
        // The keys come first: a table has the empty records of those that were pinned.
        for key in removed.keys {
            let left = match self.walk_of(key.place.slot) {
                Some((walk, output, _)) => {
                    let db = output.databases.at_cut(key.db);
                    match walk.claim(db, &Key { bytes: &key.key, place: key.place }) {
                        true => output.write_removed(RemovedKey { db, ..key }),
                        false => Some(key.value),
                    }
                }
                None => Some(key.value),
            };
            left.into_iter().for_each(|value| self.keyspace.free_value(value));
        }
        for table in removed.tables {
            let left = match self.snapshot_of(table.slot) {
                Some((Snapshot { walks, output }, _)) => {
                    walks.take_table(output.databases.at_cut(table.db), table)
                }
                None => Some(table),
            };
            left.into_iter().for_each(|table| self.keyspace.free_table(table));
        }
        if has_keys {
            self.send_written();
        }
    }
}

impl Snapshots {
    /// Whether removed keys take memory until the snapshot has written them, and whether there is room for their copy.
    pub fn may_free_removed(&self) -> bool {
        self.open.as_ref().is_some_and(|it| it.walks.has_removed()) && self.outstanding < MOST_AHEAD
    }
}
