//! Gives a snapshot its steps, and the keys of commands their preparation (`crate::large_values`).

use super::Core;
use crate::large_values::prepare::Preparation;

impl Core {
    /// Returns the parts of this core on which keys are prepared.
    pub(crate) fn preparation(&mut self) -> Preparation<'_> {
        Preparation { engine: &mut self.engine, busy: &mut self.busy, locks: &self.locks }
    }

    /// Lets values go that the snapshot does not read any more.
    pub(crate) fn end_unread(&mut self) {
        let readings = self.engine.snapshots.take_ended_readings(&self.engine.keyspace);
        readings.into_iter().for_each(|reading| self.end_reading(reading));
        self.run_ready();
    }

    /// Whether this core has a snapshot that it has not finished, here or lent with its keys.
    pub fn has_snapshot(&self) -> bool {
        self.engine.snapshots.is_open() || self.engine.snapshots.is_lent()
    }

    /// Whether a snapshot is being made whose receiver takes more, or for which commands wait.
    pub fn may_write_snapshot(&self) -> bool {
        self.engine.snapshots.may_write(self.config(), self.facts().node.scale, self.now())
            || self.is_snapshot_awaited()
    }

    /// Whether commands wait for a huge value that the snapshot has yet to read, or for the memory of flushed keys. Without memory
    /// for the copy, they go on waiting.
    pub fn is_snapshot_awaited(&self) -> bool {
        let snapshots = &self.engine.snapshots;
        let needs_memory = snapshots.may_free_removed() && self.memory.is_near_limit(&self.engine);
        (needs_memory || snapshots.may_hurry(|hold| self.busy.is_awaited(hold)))
            && !self.memory.system_is_short()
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
        self.preparation().write_some()
    }
}
