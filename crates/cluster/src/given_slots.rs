//! Slots that an operator has moved to another node, until that node claims them.
//!
//! ```text
//!     SETSLOT NODE other --> clients are redirected to the other --a node claims the slot--> forgotten
//!                                    '--no claim for a node timeout and two seconds--> ours again
//! ```
//!
//! The new owner answers the operator before the slot is on its disk. If it then loses power, it comes back without the
//! slot, and the slot would have no owner. Only the node that gave the slot can notice. (What was written to the slot
//! meanwhile was in the other's memory, and is lost.) This node then takes the slot back under a new epoch, so that it
//! wins if the other remembers the slot after all.

use crate::machine::Cluster;
use crate::nodes::{Node, NodeKey};
use crate::LogLevel;
use slot::{Slot, SlotSet};

/// How many ticks the new owner has besides a node timeout. A live node is heard from within a node timeout.
const PATIENCE: u64 = 20;
const TICK_MS: u64 = 100;

#[derive(Debug, Default)]
pub(crate) struct GivenSlots {
    slots: SlotSet,
    /// No slot is taken back before this tick.
    until: u64,
}

impl GivenSlots {
    /// Returns the slots, for nodes.conf.
    pub fn slots(&self) -> &SlotSet {
        &self.slots
    }
}

impl Cluster {
    /// Notes that an operator has moved a slot of ours to another node.
    pub(crate) fn note_moved_away(&mut self, slot: Slot) {
        self.given_slots.slots.insert(slot);
        self.given_slots.until = self.ticks + self.settings.node_timeout_ms / TICK_MS + PATIENCE;
    }

    /// Notes that a node claims slots. Those that we gave to it have arrived.
    pub(crate) fn note_arrivals(&mut self, claimant: NodeKey, claim: &SlotSet) {
        if self.given_slots.slots.is_empty() {
            return;
        }
        let has_arrived = |slot: &Slot| claim.contains(*slot) && self.slots.owner(*slot) == Some(claimant);
        let arrived: Vec<Slot> = self.given_slots.slots.iter().filter(has_arrived).collect();
        arrived.into_iter().for_each(|slot| _ = self.given_slots.slots.remove(slot));
    }

    /// Takes back the slots that no node has claimed in time. Called at each tick.
    pub(crate) fn reclaim_slots(&mut self) {
        if self.given_slots.slots.is_empty() || self.ticks < self.given_slots.until {
            return;
        }
        if self.has_unheard_primary() && !self.me().is_replica() {
            return;
        }
        let slots = std::mem::take(&mut self.given_slots.slots);
        if self.me().is_replica() {
            return;
        }
        let (lost, others): (Vec<Slot>, Vec<Slot>) =
            slots.iter().partition(|&slot| self.is_claimed_by_nobody(slot));
        // A new owner that we have not heard from since may still claim its slot.
        let unheard = others.into_iter().filter(|&slot| self.slots.owner(slot) != Some(self.myself));
        unheard.for_each(|slot| _ = self.given_slots.slots.insert(slot));
        if lost.is_empty() {
            return;
        }
        for &slot in &lost {
            self.release_slot(slot);
            self.bind_slot(slot, self.myself);
        }
        // The new owner may only have been killed, and come back with the slots under the next epoch, which it drew for
        // them and told nobody. That claim must not win, or writes from now on would be lost. So we skip that epoch.
        self.current_epoch = self.current_epoch.saturating_add(1);
        self.draw_epoch();
        let text = format!(
            "{} slot(s) were moved to another node, which does not claim them: serving them again",
            lost.len()
        );
        self.log(LogLevel::Warning, text);
        self.todo.membership();
        self.todo.save_first();
        self.todo.announce = true;
    }

    /// Returns whether a live replica follows a node whose claim we do not know. That node may have replaced the new owner of
    /// a slot, and would delete the keys if we took the slot back.
    fn has_unheard_primary(&self) -> bool {
        let is_silent = |node: &Node| node.is_suspected() || node.has_failed();
        let live = self.nodes.iter().filter(|(_, node)| !is_silent(node));
        let mut followed = live.filter_map(|(_, node)| self.nodes.get(node.replica_of()?));
        followed.any(|primary| primary.is_replica() || is_silent(primary) && !primary.is_voter())
    }

    /// Returns whether the node that got the slot does not claim it, or has been replaced by one that does not.
    fn is_claimed_by_nobody(&self, slot: Slot) -> bool {
        let Some(owner) = self.slots.owner(slot) else { return true };
        let node = &self.nodes[owner];
        let is_replaced = || {
            let leads = |other: &Node| other.shard == node.shard && other.id != node.id && other.is_voter();
            node.has_failed() && self.nodes.iter().any(|(_, other)| leads(other))
        };
        owner != self.myself && (self.slots.is_unclaimed(slot) || is_replaced())
    }
}
