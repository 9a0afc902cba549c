//! Epochs: the cluster's logical clock and the versions of claims (sections 7.1, 7.3 and 7.5).
//!
//! `current_epoch` is the highest number that any node has told us; elections and new claims take the next one. The
//! `config_epoch` of a primary is the version of its claim to slots, and the higher one wins a slot. Two primaries with
//! equal config epochs could not decide who owns a slot. So the one with the smaller name takes a new epoch, or gives
//! way if the other was elected to replace it.
//!
//! 1. Neither number ever goes back, except by RESET HARD.
//! 2. An epoch that we have drawn is on disk before any message carries it (`Todo::save_first`).
//! 3. A new epoch wins all slots that we claim. So a collision waits while a replica is about to replace us, and while the cluster is
//!    down in our view, as after a start: others may have taken our slots, and have writes that we lack.

use crate::LogLevel;
use crate::machine::Cluster;
use crate::membership::nodes::NodeKey;
use crate::wire::codec::{ClaimedRole, Header};
use slot::SlotSet;

impl Cluster {
    /// Returns the highest epoch that we know of.
    pub fn current_epoch(&self) -> u64 {
        self.current_epoch
    }

    /// Returns the version of our claim to slots.
    pub fn my_config_epoch(&self) -> u64 {
        self.me().config_epoch
    }

    /// Takes over newer epochs from a header (section 3.4, step 2).
    pub(crate) fn learn_epochs(&mut self, sender: NodeKey, header: &Header) {
        if header.current_epoch > self.current_epoch {
            self.current_epoch = header.current_epoch;
            // Redis does not wait for the disk here. But after a power cut we could then draw an epoch that another
            // node has.
            self.todo.save_first();
        }
        let Some(node) = self.nodes.get_mut(sender) else { return };
        node.offset = header.offset;
        // A replica's header has the epoch of its primary. Only the primary itself may tell it.
        if header.role == ClaimedRole::Primary && header.config_epoch > node.config_epoch {
            node.config_epoch = header.config_epoch;
            // Only heartbeats are read as claims. But we must not tell others that the node claims more under this epoch.
            let given_up = node.slots.iter().filter(|&slot| !header.slots.contains(slot));
            given_up.for_each(|slot| _ = self.slots.mark_not_claimed(slot));
            self.todo.save_first();
        }
    }

    pub(crate) fn greatest_epoch(&self) -> u64 {
        self.nodes.iter().map(|(_, node)| node.config_epoch).fold(self.current_epoch, u64::max)
    }

    /// Resolves two primaries having the same config epoch (section 7.3).
    pub(crate) fn resolve_collision(&mut self, sender: NodeKey, header: &Header) {
        let (node, myself) = (&self.nodes[sender], self.me());
        if !node.is_primary()
            || !myself.is_primary()
            || header.config_epoch != myself.config_epoch
            || node.config_epoch != myself.config_epoch
            || node.id <= myself.id
        {
            return;
        }
        let label = node.label();
        // A target that has been replaced may still have the slots of an import. A new epoch would win them back from their source.
        let is_successor = node.shard == myself.shard
            && node.promoted_at.is_some()
            && self.elected_epoch != myself.config_epoch
            && myself.slots.intersects(self.moves.atomic.slots());
        if self.yield_to_elected(sender, header.config_epoch, &header.slots) || is_successor {
            return;
        }
        // Rule 3. Later messages show the collision again.
        let may_be_outdated =
            self.evaluation.may_be_outdated() && !self.me().slots.is_empty() && !self.sync.is_on();
        if may_be_outdated || self.view().is_being_replaced() {
            return;
        }
        let Some(epoch) = self.draw_epoch() else { return };
        self.log(
            LogLevel::Verbose,
            format!("WARNING: configEpoch collision with node {label}. configEpoch set to {epoch}"),
        );
    }

    /// Gives our slots to `other` if it was elected to them under the epoch that we have, and returns whether it was.
    /// This happens when we drew an epoch without asking and were then cut off: the voters had not heard of that epoch,
    /// and gave it to a replica of ours. A newer epoch of ours would win the slots back, but without the writes since.
    pub(crate) fn yield_to_elected(&mut self, other: NodeKey, epoch: u64, slots: &SlotSet) -> bool {
        let is_replaced = epoch == self.my_config_epoch()
            && epoch != self.elected_epoch
            && slots.iter().any(|slot| self.slots.owner(slot) == Some(self.myself));
        if is_replaced {
            let label = self.nodes[other].label();
            let text = format!("{label} was elected to our slots under the epoch that we have");
            self.log(LogLevel::Notice, text);
            self.apply_claim(other, epoch + 1, slots);
        }
        is_replaced
    }

    /// Makes our claim the newest without asking the other nodes (section 7.5). Returns the new epoch, or `None` if our
    /// claim was the newest already or no epoch is left.
    pub(crate) fn bump_without_consensus(&mut self) -> Option<u64> {
        let mine = self.me().config_epoch;
        if mine != 0 && mine == self.greatest_epoch() {
            return None;
        }
        let epoch = self.draw_epoch()?;
        self.log(LogLevel::Notice, format!("New configEpoch set to {epoch}"));
        Some(epoch)
    }

    /// Takes the next epoch for this node. Returns `None` if a broken node has told us the greatest possible number.
    pub(crate) fn draw_epoch(&mut self) -> Option<u64> {
        let Some(epoch) = self.current_epoch.checked_add(1) else {
            self.log(LogLevel::Warning, "The cluster has run out of epochs".to_owned());
            return None;
        };
        self.current_epoch = epoch;
        self.me_mut().config_epoch = epoch;
        self.todo.save_first();
        Some(epoch)
    }
}
