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
//! 3. The new epoch wins all our slots. So the time begins anew while we may have been replaced, or are about to be.

use crate::machine::TICK_MS;
use crate::membership::nodes::{Node, NodeKey};
use crate::step::{Step, View};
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

    /// Notes that an operator has moved a slot of ours to another node.
    pub fn note_moved_away(&mut self, cx: &View<'_>, slot: Slot) {
        self.slots.insert(slot);
        self.until = cx.ticks + self.patience(cx);
    }

    /// Returns how many ticks a node has to claim a slot.
    fn patience(&self, cx: &View<'_>) -> u64 {
        cx.settings.node_timeout_ms / TICK_MS + PATIENCE
    }

    /// Notes that a node claims slots. Those that we gave to it have arrived.
    pub fn note_arrivals(&mut self, cx: &mut Step<'_>, claimant: NodeKey, claim: &SlotSet) {
        if self.slots.is_empty() {
            return;
        }
        let has_arrived = |slot: &Slot| claim.contains(*slot) && cx.slots.owner(*slot) == Some(claimant);
        let arrived: Vec<Slot> = self.slots.iter().filter(has_arrived).collect();
        cx.todo.routing |= !arrived.is_empty();
        arrived.into_iter().for_each(|slot| _ = self.slots.remove(slot));
    }

    /// Returns the slots that no node has claimed in time, each with the node that may have its keys. Called at each tick.
    pub fn take_unclaimed(&mut self, cx: &View<'_>) -> Vec<(Slot, Option<NodeKey>)> {
        if self.slots.is_empty() {
            return Vec::new();
        }
        if !cx.is_with_majority() || cx.facts.came_back || cx.has_candidate(cx.myself) {
            self.until = cx.ticks + self.patience(cx);
        }
        if cx.ticks < self.until {
            return Vec::new();
        }
        if self.has_unheard_primary(cx) && !cx.me().is_replica() {
            return Vec::new();
        }
        let slots = std::mem::take(&mut self.slots);
        if cx.me().is_replica() {
            return Vec::new();
        }
        let (lost, others): (SlotSet, SlotSet) =
            slots.iter().partition(|&slot| self.is_claimed_by_nobody(cx, slot));
        // A new owner that we have not heard from since may still claim its slot.
        let unheard = others.iter().filter(|&slot| cx.slots.owner(slot) != Some(cx.myself));
        unheard.for_each(|slot| _ = self.slots.insert(slot));
        let target_of =
            |slot| cx.slots.owner(slot).map(|owner| self.successor_of(cx, owner).unwrap_or(owner));
        lost.iter().map(|slot| (slot, target_of(slot).filter(|&key| key != cx.myself))).collect()
    }

    /// Returns whether a live replica follows a node whose claim we do not know. That node may have replaced the new owner of
    /// a slot, and would delete the keys if we took the slot back.
    fn has_unheard_primary(&self, cx: &View<'_>) -> bool {
        let is_silent = |node: &Node| node.is_suspected() || node.has_failed();
        let live = cx.nodes.iter().filter(|(_, node)| !is_silent(node));
        let mut followed = live.filter_map(|(_, node)| cx.nodes.get(node.replica_of()?));
        followed.any(|primary| primary.is_replica() || is_silent(primary) && !primary.owns_slots())
    }

    /// Returns whether the node that got the slot does not claim it, or has been replaced by one that does not.
    fn is_claimed_by_nobody(&self, cx: &View<'_>, slot: Slot) -> bool {
        let Some(owner) = cx.slots.owner(slot) else { return true };
        let has_had_time =
            |key: NodeKey| cx.nodes[key].promoted_at.is_none_or(|tick| cx.ticks >= tick + self.patience(cx));
        owner != cx.myself && self.successor_of(cx, owner).map_or(cx.slots.is_unclaimed(slot), has_had_time)
    }

    /// Returns the node that has replaced this one, if this one has failed.
    fn successor_of(&self, cx: &View<'_>, key: NodeKey) -> Option<NodeKey> {
        let node = Some(&cx.nodes[key]).filter(|node| node.has_failed())?;
        let leads = |other: &Node| other.shard == node.shard && other.id != node.id && other.owns_slots();
        cx.nodes.iter().find(|(_, other)| leads(other)).map(|(key, _)| key)
    }
}
