//! What the commands of each slot have used on a core, for CLUSTER SLOT-STATS.

use cluster::RoutingMap;
use slot::{SLOT_COUNT, Slot};

/// What the commands of one slot have used.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SlotUse {
    /// The time that they took, in nanoseconds.
    pub ns: u64,
    /// Bytes of the commands.
    pub input: u64,
    /// Bytes of the replies, and of what replicas got.
    pub output: u64,
}

/// The counters of all slots. They take memory once a command is counted.
#[derive(Clone, Debug, Default)]
pub struct SlotUses(Vec<SlotUse>);

impl SlotUses {
    /// Returns the counters of a slot.
    pub fn of(&self, slot: Slot) -> SlotUse {
        self.0.get(slot.index()).copied().unwrap_or_default()
    }

    /// Returns the counters of a slot, to be changed.
    pub fn of_mut(&mut self, slot: Slot) -> &mut SlotUse {
        if self.0.is_empty() {
            self.0 = vec![SlotUse::default(); SLOT_COUNT];
        }
        &mut self.0[slot.index()]
    }

    /// Sets all counters to zero (CONFIG RESETSTAT).
    pub fn reset(&mut self) {
        self.0.clear();
    }

    /// Sets the counters of slots to zero that come to this node's shard or leave it.
    pub fn follow(&mut self, old: &RoutingMap, new: &RoutingMap) {
        for (uses, slot) in self.0.iter_mut().zip(Slot::all()) {
            if !(is_ours(old, slot) && is_ours(new, slot)) {
                *uses = SlotUse::default();
            }
        }
    }
}

/// Whether this node or its primary owns a slot.
pub fn is_ours(map: &RoutingMap, slot: Slot) -> bool {
    map.mine.contains(slot) || map.replicates(slot)
}
