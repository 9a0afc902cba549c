//! Huge values in a snapshot: they are read in steps, and writes of their keys wait meanwhile.
//!
//! ```text
//!     the walk, or a command that would change it, meets a huge value --> its key is busy --> a step a turn --> free
//! ```
//!
//! A value is read at the pace of the snapshot's receiver until a command waits for it. From then on it is read as fast as the
//! core can, and its copy waits for the receiver. The engine does the rest of a snapshot.

use super::Core;
use commands::table::Trait;
use commands::{Command, Session};
use keyspace::Key;
use resp::Args;
use std::collections::BTreeSet;

impl Core {
    /// Does the same as [`Core::read_before`] for a command, or for all commands of the transaction that EXEC runs.
    #[cold]
    pub(super) fn read_before_all(&mut self, session: &Session, row: &Command, args: Args<'_>) -> bool {
        let transaction = session.transaction.as_ref().filter(|_| row.has(Trait::EndsTransaction));
        let Some(transaction) = transaction else { return self.read_before(session.db, row, args) };
        let mut reads = false;
        transaction.for_each(session.db, |db, row, args| reads |= self.read_before(db, row, args));
        reads
    }

    /// A command is about to run: begins to read the huge values that it might change, if a snapshot lacks them. Whether
    /// there are any: then the command has to wait.
    #[cold]
    pub(super) fn read_before(&mut self, db: u16, row: &Command, args: Args<'_>) -> bool {
        if !row.is_write() {
            return false;
        }
        // The command may name a key twice.
        let mut found = BTreeSet::new();
        // Keys that cannot be found are for the handler to refuse.
        let _ = row.for_each_key(args, |at| {
            let key = Key { bytes: args.get(at), place: self.engine.keyspace.locate(args.get(at)) };
            let slot = key.place.slot;
            if self.engine.is_home(slot) && !self.locks.is_held(slot) && self.engine.lacks_huge(db, &key) {
                found.insert(key.bytes.to_vec());
            }
        });
        let mut reads = false;
        for key in found {
            reads |= self.read_huge(db, key);
        }
        reads
    }

    /// Begins to read a value in steps, unless it is to be read at once.
    fn read_huge(&mut self, db: u16, key: Vec<u8>) -> bool {
        let place = self.engine.keyspace.locate(&key);
        let reading = self.begin_reading(db, &Key { bytes: &key, place });
        reading.map(|reading| self.engine.add_huge(db, key, reading)).is_some()
    }

    /// Lets values go that nobody reads any more.
    pub(super) fn end_unread(&mut self) {
        self.engine.take_ended_readings().into_iter().for_each(|reading| self.end_reading(reading));
        self.run_ready();
    }

    /// Whether this core has a snapshot that it has not finished, here or lent with its keys.
    pub fn has_snapshot(&self) -> bool {
        self.engine.writes_snapshot() || self.engine.has_lent_snapshot()
    }

    /// Whether a snapshot is being made whose receiver takes more, or for which commands wait.
    pub fn may_write_snapshot(&self) -> bool {
        self.engine.may_write_snapshot() || self.is_snapshot_awaited()
    }

    /// Whether commands wait for a huge value that the snapshot has yet to read, or for the memory of flushed keys. Without memory
    /// for the copy, they go on waiting.
    pub fn is_snapshot_awaited(&self) -> bool {
        let needs_memory = self.engine.may_free_removed() && self.is_near_limit();
        (needs_memory || self.engine.may_hurry(|hold| self.busy.is_awaited(hold))) && !self.system_is_short
    }

    /// Goes on with the snapshot: a short step, so that the shell can look at the time after each. Whether there is more to
    /// do now.
    pub fn write_snapshot(&mut self) -> bool {
        if !self.may_write_snapshot() {
            return false;
        }
        // A tour that holds the core may be in the middle of its work on others.
        if self.locks.exclusive() {
            self.upkeep.missed.note_snapshot();
            return false;
        }
        if self.engine.has_huge() {
            // The turn is sealed, so the writes that have waited for the value run in the next one.
            return self.engine.write_huge(|hold| self.busy.is_awaited(hold));
        }
        let Some((db, huge)) = self.engine.walk_on() else { return false };
        // Whoever needs all keys waits until no core has a busy key. Among many huge values, that moment would never come.
        let is_in_demand = self.busy.is_in_demand(self.engine.now().unix_ms());
        for key in huge {
            let slot = slot::slot_of(&key);
            let hurries = is_in_demand && self.engine.is_soon_written(db, &key);
            if hurries || self.locks.is_held(slot) || !self.read_huge(db, key.clone()) {
                self.engine.write_whole(db, &key);
            }
        }
        self.engine.send_written();
        self.engine.writes_snapshot()
    }
}
