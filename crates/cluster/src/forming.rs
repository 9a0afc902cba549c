//! A cluster that forms itself: what a node without a part does when it has `cluster-join` or `cluster-shards`.
//!
//! ```text
//!     a primary without slots --no node has slots--> founding.rs --> a primary with slots, or a replica
//!                             --some node has------> joining.rs  --> a replica, or growth.rs --> the primary of a new shard
//! ```
//!
//! 1. Such a node *waits*. It tells all others its [`Status`] several times a second, and they answer with theirs.
//! 2. A node that has keys, or imports slots, is left to the operator.
//! 3. A status tells only what nodes.conf has on disk.
//!
//! Not here: how nodes find each other (`discovery.rs`).

mod founding;
mod growth;
mod joining;
mod layout;
mod status;

pub(crate) use growth::{Message as GrowthMessage, Phase};
pub(crate) use status::{Promise, Status};

use crate::machine::Cluster;
use crate::nodes::NodeKey;
use crate::protocols::ModuleMessage;
use crate::{LogLevel, NodeId, Output};
use founding::Offer;
use growth::Growth;
use joining::Picture;
use slot::{Slot, SlotSet, SLOT_COUNT};
use status::{Place, Stage};
use std::collections::{BTreeMap, VecDeque};

/// The ticks of a second.
const SECOND: u64 = 10;

#[derive(Debug, Default)]
pub(crate) struct Forming {
    /// The part that this node has promised to take. It is stored in nodes.conf.
    pub promise: Option<Promise>,
    /// The ballot by which this node has founded its cluster with the others; 0 if it has not. It is stored in nodes.conf.
    pub founded: u64,
    pub growth: Growth,
    offer: Option<Offer>,
    stage: Stage,
    /// The last status of each node.
    heard: BTreeMap<NodeId, Status>,
    /// Whether this node had keys when they were last counted. It cannot get any while it waits.
    has_keys: Option<bool>,
    is_counting: bool,
    /// What this node sees of the cluster that it joins, and since which tick.
    picture: (Picture, u64),
    /// What this node waits for, and since which tick.
    waits_for: Option<(String, u64)>,
    /// The last nodes that we have forgotten because they were replaced.
    forgotten: VecDeque<NodeId>,
}

impl Forming {
    /// Forgets all, for CLUSTER RESET.
    pub fn reset(&mut self) {
        *self = Forming { is_counting: self.is_counting, ..Forming::default() };
    }
}

impl Cluster {
    /// Returns what this node waits for before it has a part in a cluster, or all slots of that part, in words.
    pub fn waits_for(&self) -> Option<&str> {
        let waits = self.is_waiting() || self.forming.growth.phase == Phase::Growing;
        self.forming.waits_for.as_ref().filter(|_| waits).map(|(what, _)| what.as_str())
    }

    /// Takes the next step. Called at each tick.
    pub(crate) fn form(&mut self, now_ms: u64) {
        self.forming.heard.retain(|id, _| self.nodes.find(id).is_some());
        if self.settings.forms() && self.ticks.is_multiple_of(SECOND) {
            self.forget_replaced(now_ms);
            self.meet_again(now_ms);
        }
        let waits_for = match self.is_waiting() {
            true => self.seek_part(),
            false => self.grow(),
        };
        if !self.is_waiting() {
            (self.forming.stage, self.forming.offer, self.forming.has_keys) = (Stage::Settled, None, None);
            if self.is_placed(self.myself) && self.forming.promise.take().is_some() {
                // An operator has given this node another part.
                self.todo.save_first();
            }
        } else if self.ticks.is_multiple_of(2.max(self.nodes.len() as u64 / 8)) {
            for key in self.others().map(|(key, _)| key).collect::<Vec<_>>() {
                self.ping(now_ms, key);
                self.tell_status(key);
            }
        }
        self.note_waiting(waits_for);
    }

    /// Returns whether this node looks for a part, and has not found a cluster that answers.
    pub(crate) fn seeks_cluster(&self) -> bool {
        self.is_waiting() && !self.others().any(|(key, _)| self.is_placed(key) && self.answers(key))
    }

    /// Returns whether this node or that one waits for a part, a shard grows, or that node takes part in sync commit. Messages
    /// then come so often that they say nothing about our link to it.
    pub(crate) fn is_chatty(&self, key: NodeKey) -> bool {
        self.is_waiting()
            || self.status_if_waiting(key).is_some()
            || self.hears_of_growth()
            || self.nodes[key].knows_sync
    }

    pub(crate) fn is_known_to_be_empty(&self) -> bool {
        self.forming.has_keys == Some(false)
    }

    /// Takes the answer to `FindKeys` if this file has asked. Returns whether it has.
    pub(crate) fn take_count(&mut self, asked: &SlotSet, with_keys: &SlotSet) -> bool {
        let is_ours = asked.len() == SLOT_COUNT && std::mem::take(&mut self.forming.is_counting);
        if is_ours && self.is_waiting() {
            self.forming.has_keys = Some(!with_keys.is_empty());
        }
        is_ours
    }

    /// Handles the status of another node.
    pub(crate) fn receive_status(&mut self, sender: NodeKey, status: Status) {
        self.take_decision(sender, &status);
        let is_asking = status.stage != Stage::Settled;
        self.forming.heard.insert(self.nodes[sender].id, status);
        if is_asking && !self.is_waiting() {
            self.tell_status(sender);
        }
    }

    fn is_waiting(&self) -> bool {
        (self.settings.forms() || self.forming.promise.is_some())
            && !self.is_placed(self.myself)
            && !self.is_being_promoted()
            && self.slots.importing_from.is_empty()
            && self.stray_keys.in_question.is_empty()
    }

    /// Returns whether a node has slots, or is a replica.
    fn is_placed(&self, key: NodeKey) -> bool {
        self.nodes[key].is_replica() || !self.nodes[key].slots.is_empty()
    }

    /// Takes a step towards a part. Returns what this node still waits for.
    fn seek_part(&mut self) -> Option<String> {
        self.forming.stage = Stage::Waiting;
        if self.forming.founded == 0 && !self.others().any(|(key, _)| self.is_placed(key)) {
            self.note_newcomer();
        }
        if !self.imports.is_empty() || self.is_bound_by_record() {
            self.forming.stage = Stage::Joining;
            return Some("slots that are on their way".to_owned());
        }
        let is_due = self.forming.has_keys.is_none()
            || (!self.is_known_to_be_empty() && self.ticks.is_multiple_of(SECOND));
        if is_due && !self.forming.is_counting && self.applied_routing_version() == self.routing_version() {
            self.forming.is_counting = true;
            self.stage(Output::FindKeys(Box::new(Slot::all().collect())));
        }
        match self.forming.has_keys {
            None => return Some("the count of its keys".to_owned()),
            Some(true) => return Some("an operator, because this node has keys and no slots".to_owned()),
            Some(false) => {}
        }
        let has_cluster = self.discovery.has_seen_cluster
            || self.forming.founded != 0
            || self.others().any(|(key, _)| self.is_placed(key));
        let unexplored = self.unexplored();
        if !has_cluster && unexplored.is_none() {
            self.forming.stage = Stage::Founding;
        }
        if let Some(waits_for) = self.await_decision() {
            return Some(waits_for);
        }
        if self.forming.stage == Stage::Founding {
            return self.found();
        }
        self.forming.offer = None;
        match has_cluster {
            true => self.join(),
            false => unexplored.map(|name| format!("an answer from {name}")),
        }
    }

    /// Keeps what this node waits for, and logs it when it has lasted a second.
    fn note_waiting(&mut self, waits_for: Option<String>) {
        if self.forming.waits_for.as_ref().map(|(what, _)| what) != waits_for.as_ref() {
            self.forming.waits_for = waits_for.map(|what| (what, self.ticks));
        }
        if let Some((what, _)) =
            self.forming.waits_for.as_ref().filter(|(_, since)| self.ticks == since + SECOND)
        {
            self.log(LogLevel::Notice, format!("This node waits for {what}"));
        }
    }

    fn my_place(&self) -> Place {
        Place::new(&self.settings.zone, &self.settings.machine)
    }

    fn status_of(&self, key: NodeKey) -> Option<&Status> {
        self.forming.heard.get(&self.nodes[key].id)
    }

    /// Returns the status of another node if that node waits for a part.
    fn status_if_waiting(&self, key: NodeKey) -> Option<&Status> {
        self.status_of(key).filter(|status| status.stage != Stage::Settled && !self.is_placed(key))
    }

    fn tell_status(&mut self, key: NodeKey) {
        // Rule 3. The status is told again.
        if self.saves.is_due() || self.todo.fsync {
            return;
        }
        let status = Status {
            stage: if self.is_waiting() { self.forming.stage.max(Stage::Waiting) } else { Stage::Settled },
            shards: self.settings.shards,
            replicas: self.settings.replicas,
            promised: self.forming.promise.map(|promise| (promise.founder, promise.ballot)),
            founded: self.forming.founded,
            void: self.void_ballot_of(key),
            offer: self.offer_for(key),
            place: self.my_place(),
        };
        self.send_waiting(key, ModuleMessage::Status(status), false);
    }
}
