//! Prepares keys before a command runs. So far that concerns a snapshot: it has to read a huge value before the value changes.
//!
//! ```text
//!     the snapshot, or a command that would change it, meets a huge value --> its key is busy --> a step a turn --> free
//! ```
//!
//! 1. Every way across cores calls [`Preparation::prepare`] with what it needs, and waits if a key is busy afterwards.
//! 2. A transaction or a script waits before it begins, for all keys that it names. One that has borrowed slots, or all keys, gives them
//!    back first. For a key that a script does not name, see `engine::script::huge`.
//! 3. A value is read at the pace of the snapshot's receiver until a command waits for it. From then on it is read as fast as the
//!    core can, and its copy waits for the receiver.

use super::needs::{self, Need};
use crate::large_values::busy::Busy;
use crate::waits::locks::Locks;
use commands::Command;
use engine::{Engine, Reading, Snapshots};
use keyspace::Key;
use resp::Args;
use state::clients::Session;

/// What is locked for the commands whose keys are prepared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Locked {
    /// Nothing. Keys in slots that others hold are prepared when the command gets these.
    Nothing,
    /// Their slots, which stay on this core.
    Slots,
    /// Their slots, which are about to be lent to another core.
    LentSlots,
    /// All keys of the node, which are here. The work begins at each key's own core, when that has it back.
    AllKeys,
}

/// The parts of a core on which keys are prepared.
pub struct Preparation<'a> {
    pub engine: &'a mut Engine,
    pub busy: &'a mut Busy,
    pub locks: &'a Locks,
}

impl Preparation<'_> {
    /// Begins the work that has to be done for a key of this core before a command runs. Returns whether the command has to wait.
    #[cold]
    pub fn prepare(&mut self, need: Need<&[u8]>, locked: Locked) -> bool {
        let is_here = locked == Locked::AllKeys || self.engine.is_home(need.slot);
        if !need.changes || !is_here || locked == Locked::Nothing && self.locks.is_held(need.slot) {
            return false;
        }
        if locked == Locked::LentSlots {
            // The borrower has no snapshot of this slot, so all of it is written.
            let huge = self.engine.snapshot_work().write_slot(need.slot);
            return self.write_huge(huge);
        }
        let key = Key { bytes: need.key, place: self.engine.keyspace.locate(need.key) };
        let databases = need.db.map_or(0..self.engine.keyspace.setup().databases, |db| db..db + 1);
        let mut waits = false;
        for db in databases {
            let Engine { snapshots, keyspace, .. } = &*self.engine;
            waits |= match locked {
                Locked::AllKeys => self.engine.snapshot_work().want_huge(db, &key),
                _ => {
                    !keyspace.is_empty(db)
                        && snapshots.lacks_huge(keyspace, db, &key)
                        && self.read_in_steps(db, &key)
                }
            };
        }
        waits
    }

    /// Prepares the keys of a client's next command, or of the transaction that this ends. Returns whether it has to wait.
    #[cold]
    pub fn prepare_request(
        &mut self,
        session: &Session,
        row: &Command,
        args: Args<'_>,
        locked: Locked,
    ) -> bool {
        let mut waits = false;
        needs::for_each_command(session, row, args, |db, row, args| {
            // A script may declare that it only reads.
            if self.engine.may_write(row, args) {
                needs::of_command(Some(db), row, args, |need| waits |= self.prepare(need, locked));
                for key in &self.engine.further_keys(db, row, args) {
                    waits |= self
                        .prepare(Need { slot: slot::slot_of(key), db: Some(db), key, changes: true }, locked);
                }
            }
        });
        waits
    }

    /// Prepares several keys. Returns whether their commands have to wait.
    pub fn prepare_all(&mut self, needs: &[Need<Vec<u8>>], locked: Locked) -> bool {
        needs.iter().fold(false, |waits, need| waits | self.prepare(need.as_ref(), locked))
    }

    /// This core has only its own keys again: begins the work that was put off under [`Locked::AllKeys`].
    pub fn prepare_wanted(&mut self) {
        for (db, key) in self.engine.snapshots.take_wanted_huge() {
            self.prepare(
                Need { slot: slot::slot_of(&key), db: Some(db), key: &key, changes: true },
                Locked::Slots,
            );
        }
    }

    /// Has the huge values written that the snapshot has passed, each with its database. Returns whether a key has become busy.
    pub fn write_huge(&mut self, huge: impl IntoIterator<Item = (u16, Vec<u8>)>) -> bool {
        let waits =
            huge.into_iter().fold(false, |waits, (db, key)| waits | self.write_passed(db, &key, true));
        self.engine.snapshot_work().send_written();
        waits
    }

    /// Takes the snapshot a short step further. Returns whether there is more to do now.
    pub fn write_some(&mut self) -> bool {
        if self.engine.snapshots.has_huge() {
            // The turn is sealed, so the writes that have waited for the value run in the next one.
            return self.engine.snapshot_work().write_huge(|hold| self.busy.is_awaited(hold));
        }
        let Some((db, huge)) = self.engine.snapshot_work().walk_on() else { return false };
        huge.iter().for_each(|key| _ = self.write_passed(db, key, !self.locks.is_held(slot::slot_of(key))));
        self.engine.snapshot_work().send_written();
        self.engine.snapshots.is_open()
    }

    /// Has one such value written: in steps if it `may_wait`, and else at once. Returns whether its key has become busy.
    fn write_passed(&mut self, db: u16, key: &[u8], may_wait: bool) -> bool {
        // A command that needs all keys waits until no core has a busy key. If many huge values were written in steps,
        // one key would always be busy.
        let hurries = self.busy.is_in_demand(self.engine.now().unix_ms())
            && Snapshots::is_soon_written(&self.engine.keyspace, self.engine.facts().node.scale, db, key);
        let place = self.engine.keyspace.locate(key);
        let is_busy = may_wait && !hurries && self.read_in_steps(db, &Key { bytes: key, place });
        if !is_busy {
            self.engine.snapshot_work().write_whole(db, key);
        }
        is_busy
    }

    /// Lets the snapshot read a value in steps. Returns false if the value can only be read at once.
    fn read_in_steps(&mut self, db: u16, key: &Key<'_>) -> bool {
        let reading = self.begin_reading(db, key);
        reading.map(|reading| self.engine.snapshot_work().add_huge(db, key.bytes.to_vec(), reading)).is_some()
    }

    /// Begins to read a value in steps: until the end of that, writes of its key wait. Returns `None` if there is no such key, or if
    /// its value is small and to be read at once. The key's slot must be this core's, and not lent.
    pub fn begin_reading(&mut self, db: u16, key: &Key<'_>) -> Option<Reading> {
        debug_assert!(self.engine.is_home(key.place.slot));
        let pin = self.engine.keyspace.pin(db, key)?;
        Some(Reading { pin, hold: self.busy.hold(db, key.bytes) })
    }
}
