//! How a primary turns the mode on for its shard (rule 8).
//!
//! ```text
//!     Hello --all know sync commit--> draft, Offer --all have saved it--> a change makes the primary the only member
//! ```
//!
//! 1. All primaries with slots and all replicas of the shard must agree. A replica that has agreed takes over only by a change
//!    of the record, which ends a draft. A primary that has agreed tells the record to each replica that asks for its vote.
//! 2. A shard that has served without the mode goes on serving meanwhile. Any other serves nothing until the mode is on.
//! 3. The first record has the primary's slots. So no draft is made while slots move, and none move by the rules without the mode
//!    once there is one.

use super::leader::choose_voters;
use super::message::Message;
use super::record::{Ballot, Record, Stage};
use super::Shard;
use crate::machine::Cluster;
use crate::nodes::{Node, NodeKey};
use crate::{ClusterState, NodeId};

impl Cluster {
    /// Returns whether this node wants the mode to be on in its shard.
    pub(super) fn wants_record(&self) -> bool {
        self.settings.sync_commit && (self.me().owns_slots() || self.is_offered_slots())
    }

    /// Returns whether this node has made a draft, and still wants it.
    pub(super) fn is_founder(&self) -> bool {
        let is_own_draft =
            |record: &Record| record.stage == Stage::Draft && record.ballot.node == self.my_id();
        self.wants_record() && self.sync.known().is_some_and(is_own_draft)
    }

    /// Returns the nodes that the first record waits for.
    pub(super) fn objectors(&self) -> impl Iterator<Item = &Node> {
        let has_agreed = |key, node: &Node| match &self.sync.shard {
            Some(shard) => shard.consents.contains(&node.id),
            None => self.can_vote(key, node),
        };
        let matters = |node: &Node| node.is_voter() || node.replica_of() == Some(self.myself);
        self.others()
            .filter(move |&(key, node)| matters(node) && !has_agreed(key, node))
            .map(|(_, node)| node)
    }

    /// Rule 2: notes whether the shard serves clients without the mode.
    pub(super) fn note_service(&mut self) {
        if self.sync.status.is_on {
            self.sync.has_served = false;
        } else if self.state() == ClusterState::Ok {
            match self.me().replica_of() {
                // A primary that wants the mode has greeted its replicas.
                Some(primary) => {
                    self.sync.has_served = !self.settings.sync_commit || !self.nodes[primary].knows_sync
                }
                None => self.sync.has_served |= !self.settings.sync_commit,
            }
        }
    }

    /// Makes a draft if one is wanted, and all nodes that must agree can.
    pub(super) fn draft_record(&mut self) {
        let is_due = self.sync.shard.is_none() && self.wants_record() && self.routing.started();
        // A replica of a primary that came back may have more data.
        if !is_due || self.came_back() || self.has_open_moves() || self.objectors().next().is_some() {
            return;
        }
        let name = self.rng.next();
        self.adopt_record(Record {
            name,
            shard: self.me().shard,
            ballot: Ballot { number: 0, node: self.my_id() },
            stage: Stage::Draft,
            members: Default::default(),
            voters: choose_voters(name, &Default::default(), &self.primaries()),
            next_voters: Default::default(),
            holdings: Default::default(),
        });
        self.ask_for_consent();
    }

    /// Rule 3: returns whether slots move to or from this node without a record.
    pub(super) fn has_open_moves(&self) -> bool {
        let is_open = !self.slots.migrating_to.is_empty() || !self.slots.importing_from.is_empty();
        is_open
            || !self.offers.is_empty()
            || !self.given_slots.slots().is_empty()
            || self.has_ordinary_import()
    }

    /// Makes this the record of our shard.
    pub(super) fn adopt_record(&mut self, record: Record) {
        self.forget_record();
        self.sync.shard = Some(Shard::new(record));
        self.todo.save_first();
    }

    pub(super) fn ask_for_consent(&mut self) {
        let Some(draft) = self.sync.known().filter(|_| self.is_founder()).cloned() else { return };
        let asked: Vec<(NodeId, bool)> = self.objectors().map(|node| (node.id, node.is_replica())).collect();
        for (id, to_replica) in asked {
            self.send_sync(id, &Message::Offer { draft: draft.clone(), to_replica });
        }
    }

    /// Saves the draft of a primary and agrees to it, unless that primary may have been replaced.
    pub(super) fn consider_offer(&mut self, sender: NodeKey, draft: Record, to_replica: bool) {
        let (name, founder) = (draft.name, &self.nodes[sender]);
        if draft.stage != Stage::Draft || !founder.is_primary() || founder.has_failed() {
            return;
        }
        let agrees = match to_replica {
            true => self.me().replica_of() == Some(sender) && !self.is_being_promoted() && !self.sync.is_on(),
            false => self.sync.votes.keep(draft.clone()),
        };
        if !agrees {
            return;
        }
        if to_replica && self.sync.known().is_none_or(|known| known.name != name) {
            self.adopt_record(draft);
        }
        self.save_votes();
        self.send_sync(self.nodes[sender].id, &Message::Consent { name });
    }
}
