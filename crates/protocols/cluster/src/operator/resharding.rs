//! Moving a slot by hand, key by key, while it is served (sections 7.6 and 13: CLUSTER SETSLOT).
//!
//! ```text
//!     target   IMPORTING source --------------------------------- NODE target: new epoch, claimed
//!     source        MIGRATING target -- keys go, one by one --------- NODE target: not claimed any more
//!     clients  source: served; key has moved: -ASK --> target: served after ASKING
//! ```
//!
//! 1. A slot is open (migrating or importing) on this node alone, and only its replicas are told (`open_slots.rs`). It
//!    is closed by an operator, or by the claim of a new owner.
//! 2. A slot leaves this node only when it has no keys here, because no client could reach keys that are left behind.
//! 3. A node that ends an import takes a new epoch without asking: the last owner may have claimed the slot under a
//!    greater epoch than ours.
//! 4. A slot that comes here is on disk before we claim it, and the operator waits until our replicas have heard the claim
//!    (`gained_slots.rs`). Until the claim, the source is ready to take the slot back (`given_slots.rs`).
//! 5. An import is on disk before its first key comes. Otherwise a start after a power cut would delete its keys.

use crate::machine::Cluster;
use crate::membership::nodes::NodeKey;
use crate::{ClusterError, LogLevel};
use slot::Slot;

impl Cluster {
    /// CLUSTER SETSLOT slot MIGRATING node-id.
    pub fn set_slot_migrating(&mut self, now_ms: u64, slot: Slot, id: &[u8]) -> Result<u64, ClusterError> {
        if self.slots.owner(slot) != Some(self.myself) {
            return Err(ClusterError::NotTheOwner(slot.get()));
        }
        let target = self.other_end(id)?;
        self.view().may_hold_data(target).and(self.view().may_give_slots())?;
        self.slots.migrating_to.insert(slot, target);
        self.moves.atomic.forget(slot);
        Ok(self.slot_changed(now_ms))
    }

    /// CLUSTER SETSLOT slot IMPORTING node-id.
    pub fn set_slot_importing(&mut self, now_ms: u64, slot: Slot, id: &[u8]) -> Result<u64, ClusterError> {
        if self.slots.owner(slot) == Some(self.myself) {
            return Err(ClusterError::OwnerAlready(slot.get()));
        }
        let source = self.other_end(id)?;
        self.view().may_hold_data(self.myself)?;
        self.slots.importing_from.insert(slot, source);
        self.leave_to_operator(slot);
        self.todo.save_first();
        Ok(self.slot_changed(now_ms))
    }

    /// CLUSTER SETSLOT slot STABLE.
    pub fn set_slot_stable(&mut self, now_ms: u64, slot: Slot) -> u64 {
        self.slots.importing_from.remove(&slot);
        self.slots.migrating_to.remove(&slot);
        self.leave_to_operator(slot);
        self.slot_changed(now_ms)
    }

    /// Returns whether a slot is open here and not ours. Once it is closed, its keys here count as stale copies.
    pub fn is_open_and_foreign(&self, slot: Slot) -> bool {
        let is_open =
            self.slots.importing_from.contains_key(&slot) || self.slots.migrating_to.contains_key(&slot);
        is_open && self.slots.owner(slot) != Some(self.myself)
    }

    /// Returns whether [`Cluster::set_slot_owner`] needs the number of keys: when the slot leaves this node, or is
    /// marked as migrating. Otherwise the slot has another owner already, as on every node except the source, and on
    /// the source once the target has claimed the slot.
    pub fn must_count_keys(&self, slot: Slot, id: &[u8]) -> bool {
        let leaves =
            self.slots.owner(slot) == Some(self.myself) && self.view().node_of(id) != Some(self.myself);
        leaves || self.slots.migrating_to.contains_key(&slot)
    }

    /// CLUSTER SETSLOT slot NODE node-id. `keys` is 0 if this node has no keys in the slot, or if they need not be
    /// counted. No client may add keys until the routing version that this returns is applied.
    pub fn set_slot_owner(
        &mut self,
        now_ms: u64,
        slot: Slot,
        id: &[u8],
        keys: u64,
    ) -> Result<u64, ClusterError> {
        let key = self.view().node_of(id).ok_or_else(|| ClusterError::unknown_node(id))?;
        if self.nodes[key].is_replica() {
            return Err(ClusterError::TargetNotAPrimary);
        }
        self.view().may_hold_data(key)?;
        let was_mine = self.slots.owner(slot) == Some(self.myself);
        if was_mine && key != self.myself {
            self.view().may_give_slots()?;
        }
        if was_mine && key != self.myself && keys > 0 {
            return Err(ClusterError::SlotHasKeys(slot.get()));
        }
        if let Some(owner) = self.slots.owner(slot).filter(|&owner| owner != key && !was_mine) {
            self.view().may_take_slots(owner)?;
        }
        let is_open =
            self.slots.migrating_to.contains_key(&slot) || self.slots.importing_from.contains_key(&slot);
        if self.slots.owner(slot) == Some(key) && !is_open && !self.slots.not_claimed().contains(slot) {
            // The new owner's claim has come before the operator, as it mostly does. No further save is needed.
            return Ok(self.routing_version());
        }
        if keys == 0 {
            self.slots.migrating_to.remove(&slot);
        }
        if key == self.myself && !was_mine {
            self.leave_to_operator(slot);
            self.todo.gain();
        }
        if self.slots.owner(slot) == Some(key) {
            self.slots.mark_claimed(slot);
        } else {
            self.release_slot(slot);
            self.bind_slot(slot, key);
            if was_mine {
                self.step(|parts, cx| parts.moves.given.note_moved_away(cx, slot));
            }
            if was_mine && self.me().slots.is_empty() && self.settings.allow_replica_migration {
                self.follow_unless_keys_are_left(key);
            }
        }
        if key == self.myself && self.slots.importing_from.remove(&slot).is_some() {
            if self.bump_without_consensus().is_some() {
                self.log(LogLevel::Notice, format!("configEpoch updated after importing slot {slot}"));
            }
            self.todo.announce = true;
        }
        if canary::is_planted(canary::Bug::SuccessorLacksSlot) {
            (self.todo.announce, self.todo.gain) = (false, false);
        }
        Ok(self.slot_changed(now_ms))
    }

    /// Checks that this node may run CLUSTER SETSLOT. A replica may not, as it has no slots of its own, and no node with sync commit.
    pub fn may_set_slots(&self) -> Result<(), ClusterError> {
        match () {
            () if self.me().is_replica() => Err(ClusterError::SetslotOnReplica),
            () if self.sync.has_record() => Err(ClusterError::MovesOnlyAtomically),
            () => Ok(()),
        }
    }

    /// Finds the node that a slot goes to or comes from.
    fn other_end(&self, id: &[u8]) -> Result<NodeKey, ClusterError> {
        // A new node has no record yet. The source would refuse, and leave the slot open here.
        if self.settings.sync_commit {
            return Err(ClusterError::MovesOnlyAtomically);
        }
        let key = self
            .view()
            .node_of(id)
            .ok_or_else(|| ClusterError::UnknownOtherEnd(String::from_utf8_lossy(id).into_owned()))?;
        match self.nodes[key].is_replica() {
            true => Err(ClusterError::TargetNotAPrimary),
            false => Ok(key),
        }
    }

    /// Notes that an operator has decided about a slot. Answers to our earlier questions about it count no more.
    fn leave_to_operator(&mut self, slot: Slot) {
        self.stray_keys.forget(slot);
        self.inheritance.imports.remove(slot);
        self.moves.atomic.forget(slot);
    }

    fn slot_changed(&mut self, now_ms: u64) -> u64 {
        self.todo.membership();
        self.finish_turn(now_ms);
        self.routing_version()
    }
}
