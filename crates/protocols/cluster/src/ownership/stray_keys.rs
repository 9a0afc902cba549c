//! Keys that a primary has in slots which it does not own. Stale copies are saved to a file and deleted.
//!
//! ```text
//!     the data is loaded, and a slot    is being imported, or was being migrated --> kept; the slot is open (importing)
//!     that is not ours has keys         is claimed by no node -------------------> kept; open as soon as a node claims it
//!                                       is claimed by another node --------------> in doubt: that node is asked (`inheritance.rs`)
//!
//!     an open slot gets a new owner --FindKeys--> no keys here: closed             keys here: importing from that owner
//!     a stable slot is lost to another shard --FindKeys--> keys here --.
//!     keys in doubt are stale -----------------------------------------+--> open --SaveKeys, done--> closed, DropKeys
//! ```
//!
//! 1. The bus does not run before the data is loaded: a claim would delete keys that the load then brings back.
//! 2. Each key of an open slot is on one node only. So a claim deletes no keys of an open slot, and this node does not
//!    become the replica of another shard while it has such keys. `redis-cli --cluster check` shows the slot, and `fix`
//!    moves the keys to the owner.
//! 3. A slot that we were migrating stays marked so until its keys are counted. A restart in between deletes nothing.
//! 4. No node can know that the new owner of a slot has its keys. So they are deleted only when they are in a file, and their
//!    slot is open until then. An operator who touches the slot meanwhile keeps them.
//!
//! Not here: keys in doubt, and those of a replica that takes over (`inheritance.rs`); a shard with sync commit (`sync/transfers.rs`).

use crate::machine::Cluster;
use crate::membership::nodes::NodeKey;
use crate::{LogLevel, Output};
use slot::{Slot, SlotSet};

/// After so many ticks a file that could not be written is tried again.
const RETRY_TICKS: u64 = 100;

#[derive(Debug, Default)]
pub(crate) struct StrayKeys {
    /// Open slots of which the shell is asked whether they have keys.
    pub in_question: SlotSet,
    /// Slots that have keys here, and that no node claims.
    pub unclaimed: SlotSet,
    /// The node that has taken our last slot. We follow it if no slot in question has keys.
    successor: Option<NodeKey>,
    /// Slots in question that another shard has won while they were stable.
    lost: SlotSet,
    /// Open slots whose keys are deleted when they are in a file (rule 4).
    unsaved: SlotSet,
    /// The tick at which these are saved again, after a failure.
    retry_at: Option<u64>,
}

impl StrayKeys {
    /// Notes that an operator has decided about a slot.
    pub fn forget(&mut self, slot: Slot) {
        [&mut self.in_question, &mut self.lost, &mut self.unsaved]
            .into_iter()
            .for_each(|all| _ = all.remove(slot));
    }
}

impl Cluster {
    /// Notes that stored data is being loaded. This node only tells the others so until [`Cluster::handle_keys_loaded`]. Call it before
    /// the first routing version is applied.
    pub fn await_keys(&mut self) {
        self.routing.is_loading = !canary::is_planted(canary::Bug::BusRunsDuringLoad);
    }

    /// Notes that stored data has been loaded, at the start or later, and which slots have keys.
    pub fn handle_keys_loaded(&mut self, now_ms: u64, with_keys: &SlotSet) {
        self.routing.is_loading = false;
        self.end_telling_load();
        self.todo.state = true;
        if self.me().is_primary()
            && !self.sync.is_on()
            && !self.is_being_promoted()
            && !canary::is_planted(canary::Bug::BusRunsDuringLoad)
        {
            self.sort_out_keys(with_keys);
        }
        self.finish_turn(now_ms);
    }

    /// Tells which slots have keys. This answers `FindKeys(asked)`.
    pub fn handle_keys_found(&mut self, now_ms: u64, asked: &SlotSet, with_keys: &SlotSet) {
        if self.step(|parts, cx| parts.forming.take_count(cx, asked, with_keys)) {
            return;
        }
        self.step(|parts, cx| parts.sync.note_strays_found(cx, asked, with_keys));
        let mut slots = asked.clone();
        slots.intersect_with(&self.stray_keys.in_question);
        self.stray_keys.in_question.difference_with(&slots);
        let mut lost = slots.clone();
        lost.intersect_with(&self.stray_keys.lost);
        self.stray_keys.lost.difference_with(&lost);
        slots.difference_with(&lost);
        self.settle_open_slots(slots, with_keys);
        let is_foreign = |slot: &Slot| {
            self.me().is_primary() && !self.me().slots.contains(*slot) && !self.moves.imports.has_slot(*slot)
        };
        let (full, empty): (SlotSet, SlotSet) =
            lost.iter().filter(is_foreign).partition(|&slot| with_keys.contains(slot));
        self.save_stale_keys(full);
        self.watch_stale_keys();
        if self.me().is_primary() && !empty.is_empty() {
            // Clients may have cached that keys of these slots do not exist.
            self.stage(Output::DropKeys(Box::new(empty)));
        }
        self.finish_turn(now_ms);
    }

    /// Tells whether the keys of these slots are in a file. This answers `SaveKeys(asked)`.
    pub fn handle_keys_saved(&mut self, now_ms: u64, asked: &SlotSet, are_saved: bool) {
        self.step(|parts, cx| parts.sync.note_strays_saved(cx, asked, are_saved));
        let is_open = |slot: &Slot| self.me().is_primary() && self.slots.importing_from.contains_key(slot);
        self.stray_keys.unsaved = self.stray_keys.unsaved.iter().filter(is_open).collect();
        let mut slots = asked.clone();
        slots.intersect_with(&self.stray_keys.unsaved);
        let first = slots.iter().next();
        if !are_saved {
            self.stray_keys.retry_at = Some(self.ticks + RETRY_TICKS);
        } else if let Some(first) = first {
            let text = format!(
                "Deleting the keys of {} slot(s) that other nodes own, from slot {first} on",
                slots.len()
            );
            self.log(LogLevel::Warning, text);
            slots.iter().for_each(|slot| _ = self.slots.importing_from.remove(&slot));
            self.stray_keys.unsaved.difference_with(&slots);
            self.todo.membership();
            self.stage(Output::DropKeys(Box::new(slots)));
        }
        self.finish_turn(now_ms);
    }

    /// Saves keys again if that is due, and follows the successor when no keys are left to look after. Called at each tick.
    pub(crate) fn watch_stale_keys(&mut self) {
        let ticks = self.ticks;
        if self.stray_keys.retry_at.take_if(|at| *at <= ticks).is_some()
            && !self.stray_keys.unsaved.is_empty()
        {
            self.stage(Output::SaveKeys(Box::new(self.stray_keys.unsaved.clone())));
        }
        let StrayKeys { in_question, unsaved, successor, .. } = &mut self.stray_keys;
        let Some(successor) = successor.take_if(|_| in_question.is_empty() && unsaved.is_empty()) else {
            return;
        };
        let has_nothing = self.me().slots.is_empty() && self.open_and_unclaimed_slots().is_empty();
        if has_nothing && self.nodes.get(successor).is_some_and(|node| node.is_primary()) {
            self.follow_successor(successor);
        }
    }

    /// Has the copies of atomic migrations among these keys saved and deleted, but those of open offers, and returns the slots with other keys.
    pub(crate) fn drop_copies(&mut self, with_keys: &SlotSet) -> SlotSet {
        let (mut copies, mut others) = (self.moves.atomic.slots_with_copies(&self.view()), with_keys.clone());
        others.difference_with(&copies);
        copies.intersect_with(with_keys);
        copies.difference_with(&self.moves.exports.offered_slots());
        self.save_stale_keys(copies);
        others
    }

    fn sort_out_keys(&mut self, with_keys: &SlotSet) {
        self.settle_open_slots(self.slots.migrating_to.keys().copied().collect(), with_keys);
        let with_keys = self.drop_copies(with_keys);
        let is_stray =
            |slot: &Slot| !self.me().slots.contains(*slot) && !self.slots.importing_from.contains_key(slot);
        let (unclaimed, foreign): (SlotSet, SlotSet) =
            with_keys.iter().filter(is_stray).partition(|&slot| self.slots.is_unclaimed(slot));
        if !unclaimed.is_empty() {
            let text = format!(
                "This node has keys in {} slot(s) that no node claims. They are kept: CLUSTER ADDSLOTS makes it serve them.",
                unclaimed.len()
            );
            self.log(LogLevel::Warning, text);
        }
        self.stray_keys.unclaimed = unclaimed;
        self.doubt_keys(&foreign);
    }

    /// Has the keys of slots that other nodes serve saved to a file, and then deleted (rule 4).
    pub(crate) fn save_stale_keys(&mut self, mut slots: SlotSet) {
        slots.iter().for_each(|slot| self.keep_keys(slot));
        // Those of a slot that no node claims are kept.
        slots.difference_with(&self.stray_keys.unclaimed);
        if !slots.is_empty() {
            self.stray_keys.unsaved.union_with(&slots);
            self.stage(Output::SaveKeys(Box::new(slots)));
        }
    }

    /// Looks for keys in these stable slots, which another shard has won.
    pub(crate) fn question_lost_slots(&mut self, slots: SlotSet) {
        self.stray_keys.lost.union_with(&slots);
        self.question_slots(slots);
    }

    /// Closes those of these slots that are not ours and have no keys here. Those with keys are open for import.
    fn settle_open_slots(&mut self, mut slots: SlotSet, with_keys: &SlotSet) {
        slots.difference_with(&self.me().slots);
        for slot in slots.iter() {
            self.slots.migrating_to.remove(&slot);
            self.slots.importing_from.remove(&slot);
            self.stray_keys.unclaimed.remove(slot);
            self.todo.membership();
        }
        slots.intersect_with(with_keys);
        if !slots.is_empty() {
            slots.iter().for_each(|slot| self.keep_keys(slot));
            let text = format!(
                "This node still has keys in {} slot(s) that it does not own. They may be the only copy, and are kept: \
                 'redis-cli --cluster fix' moves them to the owner. With several databases, use valkey-cli 9.",
                slots.len()
            );
            self.log(LogLevel::Warning, text);
        }
    }

    /// Makes sure that the keys of a slot which is not ours survive the next start.
    pub(crate) fn keep_keys(&mut self, slot: Slot) {
        match self.slots.owner(slot) {
            Some(owner) => _ = self.slots.importing_from.insert(slot, owner),
            None => _ = self.stray_keys.unclaimed.insert(slot),
        }
        self.todo.membership();
        self.todo.save_first();
    }

    /// Asks the shell whether these open slots have keys.
    pub(crate) fn question_slots(&mut self, slots: SlotSet) {
        if !slots.is_empty() {
            self.stray_keys.in_question.union_with(&slots);
            self.stage(Output::FindKeys(Box::new(slots)));
        }
    }

    /// Opens the slots with keys that no node had claimed, and that one claims now.
    pub(crate) fn watch_unclaimed_keys(&mut self) {
        let is_claimed = |slot: &Slot| !self.slots.is_unclaimed(*slot);
        let mut claimed: SlotSet = self.stray_keys.unclaimed.iter().filter(is_claimed).collect();
        self.stray_keys.unclaimed.difference_with(&claimed);
        claimed.difference_with(&self.me().slots);
        claimed.iter().for_each(|slot| self.keep_keys(slot));
        // An operator may have deleted the keys since.
        self.question_slots(claimed);
    }

    /// Follows the node that has taken the last slot of this node or of its primary, unless rule 2 forbids it. Returns
    /// whether this node follows it at once.
    pub(crate) fn follow_unless_keys_are_left(&mut self, successor: NodeKey) -> bool {
        let open = self.open_and_unclaimed_slots();
        let is_own_shard = self.nodes[successor].shard == self.me().shard;
        if !is_own_shard && (!self.moves.exports.granted_slots().is_empty() || self.sync.has_record()) {
            // The end of the last offer brings us here again. With sync commit, the record says when a shard has nothing left.
            return false;
        }
        if self.sync.must_answer_claim_of(&self.view(), successor) {
            return false;
        }
        let follows = open.is_empty() || is_own_shard;
        if follows {
            self.follow_successor(successor);
        } else {
            self.stray_keys.successor = Some(successor);
            self.question_slots(open);
        }
        follows
    }

    fn open_and_unclaimed_slots(&self) -> SlotSet {
        let open = self.slots.migrating_to.keys().chain(self.slots.importing_from.keys());
        open.copied().chain(&self.stray_keys.unclaimed).chain(&self.stray_keys.lost).collect()
    }
}
