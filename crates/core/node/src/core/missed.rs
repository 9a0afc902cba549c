//! Background work that a core has missed while a tour or a script had it.
//!
//! Scripts and transactions that need all keys can follow each other so closely that no tick, and no end of a turn, finds the
//! core open. So the core makes up for that at the moment at which it opens, before the next one has it.

/// Steps of a snapshot for each turn that could not take any, and at most: some 150 microseconds, and 5 milliseconds.
const SNAPSHOT_STEPS: usize = 16;
const MOST_SNAPSHOT_STEPS: usize = 512;

/// What a closed core has not done.
#[derive(Debug, Default)]
pub(crate) struct Missed {
    pub has_tick: bool,
    pub snapshot_steps: usize,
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
