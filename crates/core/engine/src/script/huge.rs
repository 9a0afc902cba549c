//! Scripts that change a huge value which a snapshot lacks, and whose key they have not named.
//!
//! ```text
//!     the script comes to the value --> it is rolled back --> the snapshot reads the value in steps --> the script begins again
//! ```
//!
//! 1. The script asks for all keys, and so waits until no key is busy. That takes a tick, so smaller values are written at once.
//! 2. During a snapshot, a script on a core with all slices keeps an undo record for this, as long as that is cheap.
//! 3. A script without a record has the value written at once. So has one that has borrowed all keys, and a function whose library
//!    may keep state.

use super::call::needs_only_its_keys;
use super::{Mode, Running};
use crate::{Engine, How, Snapshots};
use commands::Command;
use keyspace::Key;
use resp::Args;
use state::clients::Session;

/// The record of rule 2 ends with so many keys.
const MOST_KEYS: usize = 32;

impl Engine {
    /// Returns whether a script that begins keeps a record by rule 2.
    pub(super) fn records_for_snapshot(&self, mode: Mode, client: &Session, how: How) -> bool {
        self.snapshots.is_open()
            && mode == Mode::AllKeys
            && !how.at_once
            && !client.in_exec
            && client.stream.is_none()
    }

    /// Returns whether a script has to begin again before this command, and then tells the snapshot which values to read.
    #[cold]
    pub(super) fn must_wait_for_huge(
        &mut self,
        running: &mut Running,
        row: &Command,
        args: Args<'_>,
    ) -> bool {
        let Some(undo) = &mut running.undo else { return false };
        if running.records_for_snapshot {
            undo.end_allowance();
            if undo.keys() >= MOST_KEYS || !needs_only_its_keys(row, args) {
                self.end_record_for_snapshot(running);
            }
        }
        let (db, mut waits) = (running.session.db, false);
        let may_wait = running.records_for_snapshot || running.mode != Mode::AllKeys;
        if may_wait && row.is_write() && running.session.stream.is_none() {
            let _ = row.for_each_key(args, |at| {
                let key = Key { bytes: args.get(at), place: self.keyspace.locate(args.get(at)) };
                waits |= !Snapshots::is_soon_written(&self.keyspace, self.facts.node.scale, db, key.bytes)
                    && self.snapshot_work().want_huge(db, &key);
            });
        }
        waits
    }

    /// Ends the record of rule 2. The script's changes last.
    pub(super) fn end_record_for_snapshot(&mut self, running: &mut Running) {
        running.records_for_snapshot = false;
        self.commit_script(running);
    }
}
