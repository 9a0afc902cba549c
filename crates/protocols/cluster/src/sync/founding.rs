//! How a primary turns the mode on for its shard (rule 8).
//!
//! ```text
//!     Hello --all know sync commit--> draft, Offer --all have saved it--> a change makes the primary the only member
//! ```
//!
//! 1. All voters and all replicas of the shard must agree. A replica that has agreed takes over only by a change
//!    of the record, which ends a draft. A primary that has agreed tells the record to each replica that asks for its vote.
//! 2. A shard that has served without the mode goes on serving meanwhile. Any other serves nothing until the mode is on.
//! 3. The first record has the primary's slots. So no draft is made while slots move, and none move by the rules without the mode
//!    once there is one.

use super::Shard;
use super::SyncCommit;
use super::leader::choose_voters;
use super::message::Message;
use super::record::{Ballot, Record, Stage};
use crate::membership::nodes::{Node, NodeKey};
use crate::step::{Step, View};
use crate::{ClusterState, NodeId};

impl SyncCommit {
    /// Returns whether this node wants the mode to be on in its shard.
    pub(super) fn wants_record(&self, cx: &View<'_>) -> bool {
        cx.settings.sync_commit && (cx.me().owns_slots() || self.is_offered_slots())
    }

    /// Returns whether this node has made a draft, and still wants it.
    pub(super) fn is_founder(&self, cx: &View<'_>) -> bool {
        let is_own_draft = |record: &Record| record.stage == Stage::Draft && record.ballot.node == cx.my_id();
        self.wants_record(cx) && self.known().is_some_and(is_own_draft)
    }

    /// Returns the nodes that the first record waits for.
    pub(super) fn objectors<'a>(&'a self, cx: &'a View<'_>) -> impl Iterator<Item = &'a Node> {
        let has_agreed = |key, node: &Node| match &self.shard {
            Some(shard) => shard.consents.contains(&node.id),
            None => self.can_vote(cx, key, node),
        };
        let matters = |node: &Node| node.is_voter() || node.replica_of() == Some(cx.myself);
        cx.others().filter(move |&(key, node)| matters(node) && !has_agreed(key, node)).map(|(_, node)| node)
    }

    /// Rule 2: notes whether the shard serves clients without the mode.
    pub(super) fn note_service(&mut self, cx: &View<'_>) {
        if self.status.is_on {
            self.has_served = false;
        } else if cx.state == ClusterState::Ok {
            match cx.me().replica_of() {
                // A primary that wants the mode has greeted its replicas.
                Some(primary) => self.has_served = !cx.settings.sync_commit || !cx.nodes[primary].knows_sync,
                None => self.has_served |= !cx.settings.sync_commit,
            }
        }
    }

    /// Makes a draft if one is wanted, and all nodes that must agree can. `has_open_moves` says whether slots move to or from
    /// this node without a record (rule 3).
    pub fn draft_record(&mut self, cx: &mut Step<'_>, has_open_moves: bool) {
        let is_due = self.shard.is_none() && self.wants_record(cx) && cx.routing.started();
        // A replica of a primary that came back may have more data.
        if !is_due || cx.facts.came_back || has_open_moves || self.objectors(cx).next().is_some() {
            return;
        }
        let name = cx.rng.next();
        self.adopt_record(
            cx,
            Record {
                name,
                shard: cx.me().shard,
                ballot: Ballot { number: 0, node: cx.my_id() },
                stage: Stage::Draft,
                members: Default::default(),
                voters: choose_voters(name, &Default::default(), &self.primaries(cx)),
                next_voters: Default::default(),
                holdings: Default::default(),
            },
        );
        self.ask_for_consent(cx);
    }

    /// Makes this the record of our shard.
    pub(super) fn adopt_record(&mut self, cx: &mut Step<'_>, record: Record) {
        self.forget_record(cx);
        self.shard = Some(Shard::new(record));
        cx.todo.save_first();
    }

    pub(super) fn ask_for_consent(&mut self, cx: &mut Step<'_>) {
        let Some(draft) = self.known().filter(|_| self.is_founder(cx)).cloned() else { return };
        let asked: Vec<(NodeId, bool)> =
            self.objectors(cx).map(|node| (node.id, node.replica_of() == Some(cx.myself))).collect();
        for (id, to_replica) in asked {
            self.send_sync(cx, id, &Message::Offer { draft: draft.clone(), to_replica });
        }
    }

    /// Saves the draft of a primary and agrees to it, unless that primary may have been replaced.
    pub(super) fn consider_offer(
        &mut self,
        cx: &mut Step<'_>,
        sender: NodeKey,
        draft: Record,
        to_replica: bool,
    ) {
        let (name, founder) = (draft.name, &cx.nodes[sender]);
        if draft.stage != Stage::Draft || !founder.is_primary() || founder.has_failed() {
            return;
        }
        let agrees = match to_replica {
            true => cx.me().replica_of() == Some(sender) && !self.is_promoted(cx) && !self.is_on(),
            false => self.votes.keep(draft.clone()),
        };
        if !agrees {
            return;
        }
        if to_replica && cx.me().is_voter() {
            self.votes.keep(draft.clone());
        }
        if to_replica && self.known().is_none_or(|known| known.name != name) {
            self.adopt_record(cx, draft);
        }
        self.save_votes(cx);
        self.send_sync(cx, cx.nodes[sender].id, &Message::Consent { name });
    }
}
