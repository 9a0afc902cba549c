//! Slots that another node has taken over: their keys vanish at once, and replicas and the AOF hear of it in steps.
//!
//! ```text
//!     DropSlots --> no slot is lent --> the keys are gone --> UNLINK key key .., some in each turn --> Dropped
//! ```
//!
//! 1. An UNLINK must not stand behind a later write of its key. So the rest is logged at once if such a slot comes back. An
//!    atomic import waits for [`ToReplication::Dropped`] before its first key.
//! 2. The log does not grow while writes are held. So the rest is logged at once when a hold begins.

use crate::control::ToReplication;
use crate::core::Core;
use cluster::RoutingMap;
use slot::{Slot, SlotSet};

/// Keys in one UNLINK.
const KEYS: usize = 128;
/// Commands in a turn: some hundred microseconds.
const COMMANDS: usize = 16;

impl Core {
    /// Tells client-side caches of this core's slots whose writes the node will not see under a new routing map. The new owner
    /// may take writes long before the keys here are removed.
    pub(crate) fn invalidate_lost_slots(&mut self, new: &RoutingMap) {
        let facts = self.engine.facts();
        let caches = &facts.node.audience.caches;
        let Some(old) = facts.routing.as_deref().filter(|_| caches.clients() > 0) else { return };
        let follows = |map: &RoutingMap, slot: Slot| map.mine.contains(slot) || map.replicates(slot);
        let is_lost =
            |slot: &Slot| self.homes.of(*slot) == self.id && follows(old, *slot) && !follows(new, *slot);
        let lost: SlotSet = Slot::all().filter(is_lost).collect();
        if !lost.is_empty() {
            self.engine.invalidate_slots(&lost);
            self.engine.invalidate_prefixes(&lost);
        }
    }

    /// Removes all keys of these slots. None of them may be lent.
    pub(crate) fn drop_slots(&mut self, slots: &SlotSet) {
        if self.id == 0 {
            self.engine.invalidate_slots(slots);
        }
        self.engine.drop_slots(slots);
    }

    /// Logs all removals that are left, if rule 1 or 2 asks for it.
    pub(crate) fn log_urgent_drops(&mut self) {
        let routing = self.engine.facts().routing.as_deref();
        let is_back = |slot: Slot| {
            routing.is_some_and(|map| map.mine.contains(slot) || map.importing.contains_key(&slot))
        };
        if self.roles.holds.are_in_force() || self.engine.keyspace.has_unnamed_in(is_back) {
            while self.engine.keyspace.has_unnamed() {
                self.log_removals();
            }
        }
    }

    /// Logs some removals. Returns whether there are more to log now.
    pub(crate) fn log_some_drops(&mut self) -> bool {
        // The removals are no part of a transaction, and wait for a reader of the log that is behind.
        let may_log = !self.locks.exclusive()
            && !self.engine.has_script()
            && self.engine.gates().held_writes.reason().is_none();
        if may_log {
            (0..COMMANDS).for_each(|_| self.log_removals());
        }
        may_log && self.engine.keyspace.has_unnamed()
    }

    fn log_removals(&mut self) {
        self.engine.log_dropped_keys(self.engine.facts().node.scale.of(KEYS));
    }

    /// At the seal: answers those who wait until all removals are logged.
    pub(crate) fn answer_drops(&mut self) {
        let roles = &mut self.roles;
        if !roles.awaited_drops.is_empty()
            && roles.pending.drops.is_empty()
            && !self.engine.keyspace.has_unnamed()
        {
            let answer = |version| ToReplication::Dropped { version, highest: self.highest }.into();
            self.control.extend(roles.awaited_drops.drain(..).map(answer));
        }
    }
}
