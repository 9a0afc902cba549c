//! What a core does with writes while the keys that may go are out of its reach: on other cores, on their way to one, or in locked slots.
//!
//! 1. Writes run, until the node has outgrown the leeway of eviction.
//! 2. Then they wait for eviction.
//! 3. They are refused only if no key is evicted for a while, as when a long script keeps the core of the victims.

use crate::waits::locks::Locks;
use engine::Engine;
use keyspace::Victims;
use slot::{Slot, SlotSet};

/// Rule 3: for so long writes wait without any progress, milliseconds.
const PATIENCE_MS: u64 = 2_000;

/// What happens to commands that need memory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Writes {
    #[default]
    Run,
    Wait,
    AreRefused,
}

/// What a core knows of the victims that it cannot evict at present.
#[derive(Debug, Default)]
pub(crate) struct OutOfReach {
    /// The slots that had victims when this core lent them.
    lent: Box<SlotSet>,
    /// Since when the node has outgrown the leeway, in unix ms.
    overrun_ms: Option<u64>,
}

impl OutOfReach {
    /// Notes that a slot is about to leave for another core.
    #[inline]
    pub fn handle_lending(&mut self, slot: Slot, engine: &Engine) {
        if engine.settings().victims.is_some_and(|victims| engine.may_have_victims(slot, victims)) {
            self.lent.insert(slot);
        }
    }

    /// Notes that a lent slot is back.
    #[inline]
    pub fn handle_return(&mut self, slot: Slot) {
        self.lent.remove(slot);
    }

    /// Returns whether some locked slot of this core may have victims.
    pub fn are_locked(&self, victims: Victims, engine: &Engine, locks: &Locks) -> bool {
        locks.held_slots().any(|slot| self.lent.contains(slot) || engine.may_have_victims(slot, victims))
    }

    /// Rules 2 and 3: returns what happens to writes while the node has outgrown the leeway. Some core has evicted keys at `evicted_ms`.
    pub fn handle_overrun(&mut self, evicted_ms: u64, now_ms: u64) -> Writes {
        let since_ms = evicted_ms.max(*self.overrun_ms.get_or_insert(now_ms));
        if now_ms.abs_diff(since_ms) < PATIENCE_MS { Writes::Wait } else { Writes::AreRefused }
    }

    /// Notes that the node is within the leeway.
    pub fn handle_relief(&mut self) {
        self.overrun_ms = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_wait_as_long_as_keys_are_evicted() {
        let mut reach = OutOfReach::default();
        let waits = [(0, 5_000), (0, 6_900), (6_950, 8_900), (6_950, 9_000), (9_500, 9_500)]
            .map(|(evicted_ms, now_ms)| reach.handle_overrun(evicted_ms, now_ms) == Writes::Wait);
        assert_eq!(waits, [true, true, true, false, true]);
        reach.handle_relief();
        assert_eq!(reach.handle_overrun(9_500, 20_000), Writes::Wait);
    }
}
