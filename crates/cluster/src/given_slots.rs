//! Slots that an operator has moved to another node, until that node claims them.
//!
//! ```text
//!     SETSLOT NODE other --> clients are redirected to the other --a node claims the slot--> forgotten
//!                                    '--no claim for a node timeout and two seconds--> ours again, and migrating
//! ```
//!
//! The other node may never get its SETSLOT NODE, or forget it in a power cut, as Redis can. The slot would have no owner,
//! and only the node that gave it can notice. That node then takes the slot back under a new epoch.
//!
//! 1. The keys are still with the other node or with its successor. So the slot comes back as it was before it left,
//!    migrating, and clients are sent there for keys that are not here.
//! 2. A successor gets as much time for its claim as the node that it has replaced (`inheritance.rs`).

use crate::machine::{Cluster, TICK_MS};
use crate::nodes::{Node, NodeKey};
use crate::LogLevel;
use slot::{Slot, SlotSet};

/// How many ticks the new owner has besides a node timeout. A live node is heard from within a node timeout.
const PATIENCE: u64 = 20;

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
        self.given_slots.until = self.ticks + self.patience();
    }

    /// Returns how many ticks a node has to claim a slot.
    fn patience(&self) -> u64 {
        self.settings.node_timeout_ms / TICK_MS + PATIENCE
    }

    /// Notes that a node claims slots. Those that we gave to it have arrived.
    pub(crate) fn note_arrivals(&mut self, claimant: NodeKey, claim: &SlotSet) {
        if self.given_slots.slots.is_empty() {
            return;
        }
        let has_arrived = |slot: &Slot| claim.contains(*slot) && self.slots.owner(*slot) == Some(claimant);
        let arrived: Vec<Slot> = self.given_slots.slots.iter().filter(has_arrived).collect();
        self.todo.routing |= !arrived.is_empty();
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
        let (lost, others): (SlotSet, SlotSet) =
            slots.iter().partition(|&slot| self.is_claimed_by_nobody(slot));
        // A new owner that we have not heard from since may still claim its slot.
        let unheard = others.iter().filter(|&slot| self.slots.owner(slot) != Some(self.myself));
        unheard.for_each(|slot| _ = self.given_slots.slots.insert(slot));
        if lost.is_empty() {
            return;
        }
        for slot in lost.iter() {
            let target = self.slots.owner(slot).map(|owner| self.successor_of(owner).unwrap_or(owner));
            self.slots.migrating_to.extend(target.filter(|&key| key != self.myself).map(|key| (slot, key)));
        }
        self.seize_slots(&lost);
        let text = format!(
            "{} slot(s) were moved to another node, which does not claim them: they are ours again, and open. \
             'redis-cli --cluster fix' ends their move.",
            lost.len()
        );
        self.log(LogLevel::Warning, text);
    }

    /// Returns whether a live replica follows a node whose claim we do not know. That node may have replaced the new owner of
    /// a slot, and would delete the keys if we took the slot back.
    fn has_unheard_primary(&self) -> bool {
        let is_silent = |node: &Node| node.is_suspected() || node.has_failed();
        let live = self.nodes.iter().filter(|(_, node)| !is_silent(node));
        let mut followed = live.filter_map(|(_, node)| self.nodes.get(node.replica_of()?));
        followed.any(|primary| primary.is_replica() || is_silent(primary) && !primary.owns_slots())
    }

    /// Returns whether the node that got the slot does not claim it, or has been replaced by one that does not.
    fn is_claimed_by_nobody(&self, slot: Slot) -> bool {
        let Some(owner) = self.slots.owner(slot) else { return true };
        let has_had_time = |key: NodeKey| {
            self.nodes[key].promoted_at.is_none_or(|tick| self.ticks >= tick + self.patience())
        };
        owner != self.myself && self.successor_of(owner).map_or(self.slots.is_unclaimed(slot), has_had_time)
    }

    /// Returns the node that has replaced this one, if this one has failed.
    fn successor_of(&self, key: NodeKey) -> Option<NodeKey> {
        let node = Some(&self.nodes[key]).filter(|node| node.has_failed())?;
        let leads = |other: &Node| other.shard == node.shard && other.id != node.id && other.owns_slots();
        self.nodes.iter().find(|(_, other)| leads(other)).map(|(key, _)| key)
    }
}
