//! Cores that park and wake at random moments, beside everything else that a run does.

use super::World;
use node::Core;

/// Cores park and wake in the seeds that have this bit. In all others they stay active.
pub const PARKING: u64 = 1 << 32;

/// The most changes that a run asks for, so that it comes to rest.
const CHANGES: u32 = 40;

impl World {
    /// Lets the cores park and wake if the seed says so.
    pub(crate) fn park_by(&mut self, seed: u64) {
        self.changes_left = if seed & PARKING == 0 { 0 } else { CHANGES };
    }

    /// Sometimes asks for another number of active cores, and rarely lets so much time pass that a change is called off.
    pub(super) fn advance_parking(&mut self) {
        if self.cores.iter().any(Core::is_changing_cores) && self.random.below(400) == 0 {
            self.skipped_us += 100_000;
        }
        if self.changes_left == 0 || self.random.below(12) != 0 {
            return;
        }
        self.changes_left -= 1;
        let count = self.cores.len();
        let wanted = 1 + self.random.below(count as u64) as u8;
        self.turn(0, |core| core.set_wanted_cores(wanted));
        // A change takes many messages. Without this, most runs would end before their first one.
        for _ in 0..self.random.below(5) {
            for core in 1..count {
                self.deliver(0, core);
                self.deliver(core, 0);
            }
        }
    }
}
