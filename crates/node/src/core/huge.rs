//! Huge values in a snapshot: they are read in steps, and writes of their keys wait meanwhile.
//!
//! ```text
//!     the walk, or a command that would change it, meets a huge value --> its key is busy --> a step a turn --> free
//! ```
//!
//! A value is read at the pace of the snapshot's receiver until a command waits for it. From then on it is read as fast as the
//! core can, and its copy waits for the receiver. The engine does the rest of a snapshot.
//!
//! A transaction or a script waits before it begins, for all keys that it names. One that has borrowed slots, or all keys, gives them
//! back first.

use super::{table, Core};
use crate::message::Batch;
use crate::share::{ChangedKey, Loan};
use commands::table::Trait;
use commands::{Command, Session};
use keyspace::Key;
use resp::Args;
use slot::Slot;

impl Core {
    /// A command, or the transaction that EXEC runs, is about to begin: does what [`Core::read_before`] does.
    #[cold]
    pub(super) fn read_before_all(&mut self, session: &Session, row: &Command, args: Args<'_>) -> bool {
        let mut reads = false;
        for_each_command(session, row, args, |db, row, args| reads |= self.read_before(db, row, args));
        reads
    }

    /// A command is about to run: begins to read the huge values that it might change, if a snapshot lacks them. Whether
    /// there are any: then the command has to wait.
    #[cold]
    pub(super) fn read_before(&mut self, db: u16, row: &Command, args: Args<'_>) -> bool {
        let mut reads = false;
        if row.may_write() {
            // Keys that cannot be found are for the handler to refuse.
            let _ = row.for_each_key(args, |at| {
                let key = self.key_of(args.get(at));
                let is_free = self.engine.is_home(key.place.slot) && !self.locks.is_held(key.place.slot);
                reads |= is_free
                    && self.engine.lacks_huge(db, &key)
                    && self.engine.may_write(row, args)
                    && self.read_huge(db, key.bytes);
            });
        }
        reads
    }

    /// Does the same for those of the keys that are this core's, in slots that `is_here` accepts.
    #[cold]
    pub(super) fn read_before_changes(
        &mut self,
        changed: &[ChangedKey],
        is_here: impl Fn(&Core, Slot) -> bool,
    ) {
        for (slot, db, key) in changed {
            if self.engine.is_home(*slot) && is_here(self, *slot) {
                let databases = db.map_or(0..self.engine.keyspace.setup().databases, |db| db..db + 1);
                databases.for_each(|db| self.read_if_lacking(db, key));
            }
        }
    }

    /// The slots of a loan are locked. The snapshot gets those that another core will change, and begins to read the huge values
    /// that the loan has to wait for.
    #[cold]
    pub(super) fn read_before_loan(&mut self, loan: &Loan) {
        if loan.runner == self.id {
            return self.read_before_changes(&loan.changed, |_, _| true);
        }
        for (slot, ..) in &loan.changed {
            if self.engine.is_home(*slot) {
                let huge = self.engine.write_slot(*slot);
                self.write_huge_of_slot(huge);
            }
        }
    }

    /// Has the huge values of a slot written whose other keys are written.
    pub(super) fn write_huge_of_slot(&mut self, huge: Vec<(u16, Vec<u8>)>) {
        huge.into_iter().for_each(|(db, key)| self.write_met(db, &key, true));
        self.engine.send_written();
    }

    /// Whether a batch that has got all keys has to give them back, because its next command or its transaction would change a huge
    /// value that a snapshot lacks. The value's core begins to read it then.
    pub(super) fn waits_for_huge(&mut self, batch: &Batch) -> bool {
        let args = batch.commands.args(batch.next);
        let Some((_, row)) = table().find(args).filter(|_| self.engine.has_any_snapshot()) else {
            return false;
        };
        // A script may have been rolled back at a value whose key it does not name.
        let mut waits = self.engine.has_wanted_huge();
        for_each_command(&batch.session, row, args, |db, row, args| {
            if self.engine.may_write(row, args) {
                let _ = row
                    .for_each_key(args, |at| waits |= self.engine.want_huge(db, &self.key_of(args.get(at))));
            }
        });
        waits
    }

    /// This core has only its own keys again: begins to read the values of [`Core::waits_for_huge`].
    pub(super) fn read_wanted(&mut self) {
        self.engine.take_wanted_huge().into_iter().for_each(|(db, key)| self.read_if_lacking(db, &key));
    }

    fn key_of<'k>(&self, bytes: &'k [u8]) -> Key<'k> {
        Key { bytes, place: self.engine.keyspace.locate(bytes) }
    }

    fn read_if_lacking(&mut self, db: u16, key: &[u8]) {
        if !self.engine.keyspace.is_empty(db) && self.engine.lacks_huge(db, &self.key_of(key)) {
            self.read_huge(db, key);
        }
    }

    /// Begins to read a value in steps, unless it is to be read at once.
    fn read_huge(&mut self, db: u16, key: &[u8]) -> bool {
        let reading = self.begin_reading(db, &self.key_of(key));
        reading.map(|reading| self.engine.add_huge(db, key.to_vec(), reading)).is_some()
    }

    /// Has a huge value written that a walk has passed: in steps if it `may_wait`, and else at once.
    fn write_met(&mut self, db: u16, key: &[u8], may_wait: bool) {
        // A command that needs all keys waits until no core has a busy key. If many huge values were written in steps,
        // one key would always be busy.
        let hurries =
            self.busy.is_in_demand(self.engine.now().unix_ms()) && self.engine.is_soon_written(db, key);
        if hurries || !may_wait || !self.read_huge(db, key) {
            self.engine.write_whole(db, key);
        }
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
        huge.iter().for_each(|key| self.write_met(db, key, !self.locks.is_held(slot::slot_of(key))));
        self.engine.send_written();
        self.engine.writes_snapshot()
    }
}

/// Passes a command to `each` with its database, or all commands of the transaction that it ends.
fn for_each_command(
    session: &Session,
    row: &Command,
    args: Args<'_>,
    mut each: impl FnMut(u16, &Command, Args<'_>),
) {
    match session.transaction.as_ref().filter(|_| row.has(Trait::EndsTransaction)) {
        Some(transaction) => transaction.for_each(session.db, &mut each),
        None => each(session.db, row, args),
    }
}
