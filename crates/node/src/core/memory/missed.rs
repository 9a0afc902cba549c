//! Background work that a core has missed while a tour or a script had it.
//!
//! Scripts and transactions that need all keys can follow each other so closely that no tick, and no end of a turn, finds the
//! core open. So the core makes up for that at the moment at which it opens, before the next one has it.

use crate::core::Core;

/// Steps of a snapshot for each turn that could not take any, and at most: some 150 microseconds, and 5 milliseconds.
const SNAPSHOT_STEPS: usize = 16;
const MOST_SNAPSHOT_STEPS: usize = 512;

/// What a closed core has not done.
#[derive(Debug, Default)]
pub(crate) struct Missed {
    has_tick: bool,
    snapshot_steps: usize,
}

impl Missed {
    /// Notes that a tick could not touch the keys.
    pub fn note_tick(&mut self) {
        self.has_tick = true;
    }

    /// Notes that a turn could not go on with the snapshot.
    pub fn note_snapshot(&mut self) {
        self.snapshot_steps = MOST_SNAPSHOT_STEPS.min(self.snapshot_steps + SNAPSHOT_STEPS);
    }
}

impl Core {
    /// Does what was missed. The core has just opened.
    pub(crate) fn make_up_for_closure(&mut self) {
        let Missed { has_tick, snapshot_steps } = std::mem::take(&mut self.upkeep.missed);
        if has_tick {
            self.look_at_victims();
            self.look_after_keys();
        }
        if self.cores == 1 {
            // Where there are several cores, the turn that opens one does this.
            self.look_at_memory();
        }
        self.pay_for_eviction();
        if self.engine.keyspace.has_unnamed() {
            self.log_some_drops();
        }
        (0..snapshot_steps).take_while(|_| self.write_snapshot()).for_each(drop);
    }
}
