//! What a node learns of the other shard of a hand-over that waits, and the change that it makes to that shard's record.
//!
//! ```text
//!     Query to its nodes and voters --a member answers--> that shard ends the hand-over
//!                                   '--none is up--> Ask, Store: its record, under our ballot --> the record is certain
//! ```
//!
//! Such a change is a *fence*. No older proposal can succeed after it, and a leader that finds it ends its term, with all imports.
//! It keeps the members, so the other shard goes on when one of them is back. Not here: what follows from it (`recovery.rs`).

use crate::NodeId;
use crate::membership::nodes::{Health, Nodes};
use crate::sync::holdings::{Deal, Party};
use crate::sync::message::Standing;
use crate::sync::proposer::Proposer;
use crate::sync::record::{Record, Stage};
use std::collections::{BTreeMap, BTreeSet};

/// For how many ticks an answer counts. Questions are repeated three times as often.
const FRESH: u64 = 15;
/// For how many ticks the voters' answers are awaited before ACCEPT-LOSS goes on without them.
const SEARCH: u64 = 10;

#[derive(Debug)]
pub(super) struct Inquiry {
    pub party: Party,
    /// The tick at which the inquiry has begun.
    pub since: u64,
    /// `None` until a node has told the record.
    pub proposer: Option<Proposer>,
    /// The hand-overs that this shard's record had when the fence began. It says nothing of later ones.
    pub fenced: Vec<Deal>,
    /// The tick before which no fence begins.
    pub next_try: u64,
    /// The tick at which an operator has accepted the loss of that shard.
    pub accepted_at: Option<u64>,
    /// For a node that is no member and a job, the tick at which the node has said that it has the job's keys.
    intact: BTreeMap<(NodeId, u64), u64>,
    member_heard_at: u64,
    /// The tick at which each node has said that it is no member.
    outsiders: BTreeMap<NodeId, u64>,
    voters_heard: BTreeSet<NodeId>,
}

impl Inquiry {
    pub fn new(party: Party, ticks: u64) -> Inquiry {
        Inquiry {
            party,
            since: ticks,
            proposer: None,
            fenced: Vec::new(),
            next_try: 0,
            accepted_at: None,
            intact: BTreeMap::new(),
            member_heard_at: ticks,
            outsiders: BTreeMap::new(),
            voters_heard: BTreeSet::new(),
        }
    }

    /// Returns the newest record that was told. A majority need not have stored it.
    pub fn known(&self) -> Option<&Record> {
        self.proposer.as_ref().map(|proposer| &proposer.known)
    }

    /// Returns whether the voters have told the record, or have had their time.
    pub fn is_informed(&self, ticks: u64) -> bool {
        self.known().is_some_and(|record| record.has_majorities(&self.voters_heard))
            || ticks >= self.since + SEARCH
    }

    /// Returns whether no member of that shard is up, as far as this node can tell.
    pub fn is_orphaned(&self, nodes: &Nodes, ticks: u64) -> bool {
        let has_no_members = self.known().is_none_or(|record| record.stage != Stage::On);
        let may_be_member = |id: NodeId| {
            let is_named = |record: &Record| record.members.iter().any(|member| member.node == id);
            (has_no_members || self.known().is_some_and(is_named))
                && self.outsiders.get(&id).is_none_or(|tick| ticks >= tick + FRESH)
        };
        let mut live =
            nodes.iter().filter(|(_, node)| node.shard == self.party.shard && node.health == Health::Online);
        ticks >= self.member_heard_at + FRESH && !live.any(|(_, node)| may_be_member(node.id))
    }

    /// Returns the nodes that are no members, and have the keys of this job.
    pub fn intact_copies(&self, job: u64) -> impl Iterator<Item = NodeId> + '_ {
        self.intact.keys().filter(move |(_, of)| *of == job).map(|(node, _)| *node)
    }

    pub fn handle_tell(&mut self, from: NodeId, record: Record, standing: Standing, ticks: u64) {
        match standing {
            Standing::Voter => _ = self.voters_heard.insert(from),
            Standing::Outsider => _ = self.outsiders.insert(from, ticks),
            Standing::Member | Standing::Leader(_) => {
                (self.member_heard_at, self.accepted_at) = (ticks, None)
            }
        }
        match &mut self.proposer {
            Some(proposer) => _ = proposer.learn(record),
            None => self.proposer = Some(Proposer::new(record, 0)),
        }
    }

    pub fn handle_intact(&mut self, from: NodeId, job: u64, ticks: u64) {
        self.intact.insert((from, job), ticks);
    }

    pub fn handle_tick(&mut self, ticks: u64) {
        self.intact.retain(|_, tick| ticks < *tick + FRESH);
    }
}
