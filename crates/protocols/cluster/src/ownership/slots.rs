//! The owners of slots, and how a node's claim changes them (sections 7.2 and 7.4).
//!
//! ```text
//!     unassigned --claim--> owned by S --S claims no more--> owned, but free to be taken
//!                              |  ^                               |
//!                              |  +------S claims again-----------+
//!                              +--claim of T with a higher epoch--> owned by T
//! ```
//!
//! 1. A slot is in `owner` and in the slot set of that owner, or in neither.
//! 2. The claim with the higher epoch wins; with equal epochs the owner stays. Only a message of the claiming node
//!    itself, or an UPDATE about it, makes a claim.
//! 3. When the owner stops claiming a slot, it stays the owner until another node claims the slot. So clients are
//!    redirected and not refused. But we no longer tell others that this owner claims the slot.
//! 4. When a slot that we are importing gets a new owner, the import goes on from that owner if it is the old one's
//!    successor. Otherwise it ends, unless keys have come (`stray_keys.rs`). (Redis 7.2 ignores such claims: after a
//!    failover of the source it knows no owner of the slot, and the cluster is down until an operator helps.)
//! 5. When a replica takes over from the node that we are moving a slot to, the replica is the new target: it has the
//!    keys that have moved, and clients are sent there (-ASK).
//! 6. A primary that loses its last slot to a claim has been replaced. It becomes a replica of the node that has the
//!    slot, and so do its replicas.
//! 7. A primary saves and deletes the keys of a slot that it loses, unless it was migrating that slot (`stray_keys.rs`), or has
//!    granted it (`moves/exports.rs`). With sync commit, no claim deletes keys (`sync/transfers.rs`).

use crate::machine::Cluster;
use crate::membership::nodes::{Node, NodeKey};
use crate::wire::codec::{Body, Header};
use crate::{LogLevel, Output};
use slot::{SLOT_COUNT, Slot, SlotSet};
use std::collections::BTreeMap;

/// By how many epochs a node goes on when it takes slots without asking.
pub(crate) const SEIZING_EPOCHS: u64 = 2;

#[derive(Debug)]
pub(crate) struct SlotTable {
    owner: Box<[Option<NodeKey>; SLOT_COUNT]>,
    /// Slots that their owner has stopped claiming.
    not_claimed: SlotSet,
    /// Slots that are being moved (`resharding.rs`): ours to other nodes, and theirs to us.
    pub migrating_to: BTreeMap<Slot, NodeKey>,
    pub importing_from: BTreeMap<Slot, NodeKey>,
}

impl SlotTable {
    pub fn new() -> SlotTable {
        SlotTable {
            owner: Box::new([None; SLOT_COUNT]),
            not_claimed: SlotSet::new(),
            migrating_to: BTreeMap::new(),
            importing_from: BTreeMap::new(),
        }
    }

    pub fn owner(&self, slot: Slot) -> Option<NodeKey> {
        self.owner[slot.index()]
    }

    /// Returns whether any node may take the slot, whatever its epoch.
    pub fn is_unclaimed(&self, slot: Slot) -> bool {
        self.owner(slot).is_none() || self.not_claimed.contains(slot)
    }

    pub fn not_claimed(&self) -> &SlotSet {
        &self.not_claimed
    }

    /// Notes that the owner does not claim the slot. Returns whether that is news.
    pub fn mark_not_claimed(&mut self, slot: Slot) -> bool {
        self.owner(slot).is_some() && self.not_claimed.insert(slot)
    }

    /// Notes that the owner claims the slot again.
    pub fn mark_claimed(&mut self, slot: Slot) {
        self.not_claimed.remove(slot);
    }

    pub fn close_open_slots(&mut self) {
        self.migrating_to.clear();
        self.importing_from.clear();
    }

    pub fn forget_open_slots_of(&mut self, key: NodeKey) {
        self.migrating_to.retain(|_, &mut node| node != key);
        self.importing_from.retain(|_, &mut node| node != key);
    }
}

impl Cluster {
    /// Gives a slot without an owner to a node.
    pub(crate) fn bind_slot(&mut self, slot: Slot, key: NodeKey) {
        let owner = &mut self.slots.owner[slot.index()];
        assert!(owner.is_none(), "a slot is released before it is bound again");
        *owner = Some(key);
        let somebody_has_replicas =
            || self.nodes.iter().any(|(_, node)| node.is_replica() && node.replica_of().is_some());
        let first = self.nodes[key].slots.is_empty();
        let becomes_target = first && somebody_has_replicas();
        let node = self.nodes.get_mut(key).expect("the owner of a slot is in the table");
        node.slots.insert(slot);
        node.migrate_to |= becomes_target;
        self.todo.routing = true;
    }

    /// Takes a slot from its owner, if it has one.
    pub(crate) fn release_slot(&mut self, slot: Slot) {
        if let Some(key) = self.slots.owner[slot.index()].take() {
            if let Some(node) = self.nodes.get_mut(key) {
                node.slots.remove(slot);
            }
            if key == self.myself {
                self.routing.lose(slot);
            }
            self.slots.not_claimed.remove(slot);
            self.todo.routing = true;
        }
    }

    /// Takes slots from their owners, and gives them to this node or to none.
    pub(crate) fn assign_slots(&mut self, slots: &SlotSet, owner: Option<NodeKey>) {
        for slot in slots.iter() {
            self.release_slot(slot);
            owner.into_iter().for_each(|owner| self.bind_slot(slot, owner));
        }
    }

    pub(crate) fn release_slots_of(&mut self, key: NodeKey) {
        let Some(node) = self.nodes.get(key) else { return };
        for slot in node.slots.clone().iter() {
            self.release_slot(slot);
        }
    }

    /// Applies the claim of `claimant`, which owns exactly the slots in `claim`, with the version `epoch` (section
    /// 7.2).
    pub(crate) fn apply_claim(&mut self, claimant: NodeKey, epoch: u64, claim: &SlotSet) {
        if claimant == self.myself {
            self.log(LogLevel::Notice, "Discarding UPDATE message about myself.".to_owned());
            return;
        }
        self.redirect_migrations(claimant, epoch);
        // The primary whose slots this node serves or copies.
        let current = self.primary_or_myself();
        // Slots of ours that the claimant wins, and open slots that may have keys here which it lacks.
        let (mut lost, mut open) = (SlotSet::new(), SlotSet::new());
        let is_other_shard = self.nodes[claimant].shard != self.me().shard;
        let (mut taken, mut rebound) = (0, false);
        let granted = self.moves.exports.granted_below(epoch);
        for slot in Slot::all() {
            let owner = self.slots.owner(slot);
            if !claim.contains(slot) {
                if owner == Some(claimant) && self.slots.mark_not_claimed(slot) {
                    self.todo.save_first();
                }
                continue;
            }
            if owner == Some(claimant) {
                self.todo.routing |= self.slots.is_unclaimed(slot);
                self.slots.mark_claimed(slot);
                continue;
            }
            let is_older = owner.is_some_and(|owner| {
                self.nodes[owner].config_epoch < epoch || owner == self.myself && granted.contains(slot)
            });
            if !(is_older || self.slots.is_unclaimed(slot)) {
                continue;
            }
            taken += usize::from(owner == Some(current));
            let was_migrating = is_other_shard && self.slots.migrating_to.contains_key(&slot);
            if self.redirect_import(slot, claimant) || was_migrating {
                open.insert(slot);
            } else if owner == Some(self.myself) {
                lost.insert(slot);
                self.slots.migrating_to.remove(&slot);
            }
            self.release_slot(slot);
            self.bind_slot(slot, claimant);
            rebound = true;
        }
        if rebound {
            // A new epoch is on disk before anything depends on it (7.1). Under an epoch that is on disk already, an
            // operator moves slots one by one with SETSLOT: should we forget them, their owner tells us again.
            self.todo.membership();
        }
        lost.difference_with(&self.moves.exports.granted_slots());
        let saves_keys = is_other_shard && !self.sync.has_record();
        if saves_keys {
            self.question_lost_slots(lost.clone());
        }
        let may_leave = self.settings.allow_replica_migration || claim.len() == taken;
        let next = if taken > 0 { self.primary_to_follow(current, claimant, may_leave) } else { None };
        if next.is_some_and(|next| self.follow_unless_keys_are_left(next)) {
            return self.follow_top_primary();
        }
        if next.is_none() {
            self.question_slots(open);
        }
        if !lost.is_empty() {
            let (count, winner) = (lost.len(), self.nodes[claimant].label());
            let text = format!("Lost {count} slot(s) to {winner}, which claims them with a newer epoch");
            self.log(LogLevel::Notice, text);
            if !saves_keys && !self.sync.has_record() || canary::is_planted(canary::Bug::ClaimTakesSlots) {
                self.stage(Output::DropKeys(Box::new(lost)));
            }
        }
        self.inherit_claim(claimant);
        self.follow_top_primary();
    }

    /// Takes slots from their owner under a new epoch, without asking.
    pub(crate) fn seize_slots(&mut self, slots: &SlotSet) {
        self.assign_slots(slots, Some(self.myself));
        // The owner may only have been killed, and come back with the slots under the next epoch, which it drew for them
        // and told nobody. That claim must not win, or writes from now on would be lost. So we skip that epoch.
        self.current_epoch = self.current_epoch.saturating_add(SEIZING_EPOCHS - 1);
        self.draw_epoch();
        self.todo.membership();
        self.todo.save_first();
        self.todo.announce = true;
    }

    /// Returns which node to follow if this primary's last slot has gone to `taker`. Usually that is `taker`, if we may
    /// leave our shard. But that slot may have moved to another shard, and the primary hears of it only after a node of
    /// its own shard has been elected and has taken the other slots. Then that node needs us.
    pub(crate) fn primary_to_follow(
        &self,
        primary: NodeKey,
        taker: NodeKey,
        may_leave: bool,
    ) -> Option<NodeKey> {
        if !self.nodes[primary].slots.is_empty() {
            return None;
        }
        let shard = self.nodes[primary].shard;
        let is_successor = |node: &Node| node.owns_slots() && node.shard == shard;
        let successor =
            self.nodes.iter().find(|(key, node)| *key != primary && is_successor(node)).map(|(key, _)| key);
        match is_successor(&self.nodes[taker]) {
            true => Some(taker),
            false => successor.or(may_leave.then_some(taker)),
        }
    }

    /// Notes that a slot, which we may be importing, goes to a new owner. Returns whether that interrupts an import.
    fn redirect_import(&mut self, slot: Slot, owner: NodeKey) -> bool {
        let Some(source) = self.slots.importing_from.get_mut(&slot) else { return false };
        self.nodes[std::mem::replace(source, owner)].shard != self.nodes[owner].shard
    }

    /// Moves our slots to `claimant` from now on if it has taken over from the node that we were moving them to.
    fn redirect_migrations(&mut self, claimant: NodeKey, epoch: u64) {
        let Cluster { nodes, slots, .. } = self;
        let has_taken_over = |target: NodeKey| {
            let node = &nodes[target];
            target != claimant
                && node.shard == nodes[claimant].shard
                && (node.is_replica() || node.config_epoch < epoch)
        };
        let moving = slots.migrating_to.iter_mut().filter(|(_, target)| has_taken_over(**target));
        let redirected = moving.map(|(_, target)| *target = claimant).count();
        if redirected > 0 {
            let label = self.nodes[claimant].label();
            let text =
                format!("Failover in migration target: {redirected} slot(s) are moved to {label} instead");
            self.log(LogLevel::Notice, text);
            self.todo.membership();
        }
    }

    /// Follows the node that has taken the last slot of our primary, or our own last one.
    pub(crate) fn follow_successor(&mut self, successor: NodeKey) {
        let label = self.nodes[successor].label();
        self.log(
            LogLevel::Notice,
            format!("Configuration change detected. Reconfiguring myself as a replica of {label}"),
        );
        self.become_replica_of(successor);
    }

    /// Sends an UPDATE to a replica that has missed slots of its primary, unless its header has a later epoch than we know.
    pub(crate) fn tell_missed_slots(&mut self, replica: NodeKey, primary: NodeKey, header: &Header) {
        let node = &self.nodes[primary];
        let mut slots = node.slots.clone();
        slots.difference_with(self.slots.not_claimed());
        if node.config_epoch >= header.config_epoch && !slots.is_subset(&header.slots) {
            let (config_epoch, node) = (node.config_epoch, Some(node.id));
            self.send_to(replica, Body::Update { config_epoch, node, slots: Box::new(slots) });
        }
    }

    /// Handles an UPDATE about our primary under the epoch that we know. Its sender may be behind us, so we only take slots
    /// that no other node claims.
    pub(crate) fn learn_missed_slots(&mut self, primary: NodeKey, slots: &SlotSet) {
        let is_missed =
            |slot: &Slot| self.slots.is_unclaimed(*slot) && self.slots.owner(*slot) != Some(primary);
        let missed: SlotSet = slots.iter().filter(is_missed).collect();
        if !missed.is_empty() {
            self.assign_slots(&missed, Some(primary));
            self.todo.membership();
        }
    }

    /// Sends an UPDATE to a sender whose claim, for itself or for its primary, contains a slot that another node owns
    /// under a higher epoch (section 7.4). One UPDATE is sent per message. Equal epochs are corrected, too: the owner
    /// may have been elected and then gone down, and cannot say so itself (`yield_to_elected`).
    pub(crate) fn correct_claim(&mut self, sender: NodeKey, claimant: NodeKey, header: &Header) {
        let stale = header.slots.iter().find_map(|slot| {
            let owner = self.slots.owner(slot).filter(|&owner| owner != sender)?;
            let epoch = self.nodes[owner].config_epoch;
            let is_stale = epoch > header.config_epoch || (epoch == header.config_epoch && owner != claimant);
            (is_stale && !self.slots.is_unclaimed(slot)).then_some(owner)
        });
        let Some(owner) = stale else { return };
        let owner_node = &self.nodes[owner];
        let mut slots = owner_node.slots.clone();
        slots.difference_with(self.slots.not_claimed());
        if owner == self.myself {
            slots = self.claimed_slots();
        }
        let body = Body::Update {
            config_epoch: owner_node.config_epoch,
            node: Some(owner_node.id),
            slots: Box::new(slots),
        };
        let text = format!(
            "Node {} has old slots configuration, sending an UPDATE message about {}",
            self.nodes[sender].id, owner_node.id
        );
        self.log(LogLevel::Verbose, text);
        self.send_to(sender, body);
    }
}
