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
//! 4. A witness takes no part. It waits until it knows a node that has one.
//!
//! Not here: how nodes find each other (`discovery.rs`), and how roles are spread afterwards (`spread.rs`).

pub mod balance;
pub mod discovery;
mod founding;
mod growth;
mod joining;
mod layout;
mod lost_shards;
pub mod spread;
mod status;
#[cfg(test)]
mod tests;

pub(crate) use growth::{Message as GrowthMessage, Phase};
pub(crate) use status::{Place, Promise, Status};

use crate::membership::nodes::NodeKey;
use crate::step::{Step, View};
use crate::wire::protocols::ModuleMessage;
use crate::{LogLevel, NodeId, Output};
use discovery::Discovery;
use founding::Offer;
use growth::Growth;
use joining::Picture;
use slot::{SLOT_COUNT, Slot, SlotSet};
use status::Stage;
use std::collections::{BTreeMap, VecDeque};

/// The ticks of a second.
const SECOND: u64 = 10;

/// What nodes.conf has of the fields of [`Forming`].
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Stored {
    pub promise: Option<Promise>,
    pub founded: u64,
    pub phase: Phase,
}

/// This node's way to a part in its cluster.
#[derive(Debug, Default)]
pub(crate) struct Forming {
    /// The part that this node has promised to take.
    promise: Option<Promise>,
    /// The ballot by which this node has founded its cluster with the others; 0 if it has not.
    founded: u64,
    growth: Growth,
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
    /// The slots whose data seems lost, and since which tick.
    lost: Option<(Box<SlotSet>, u64)>,
}

impl Forming {
    pub fn from_stored(Stored { promise, founded, phase }: Stored) -> Forming {
        Forming { promise, founded, growth: Growth::new(phase), ..Forming::default() }
    }

    pub fn stored(&self) -> Stored {
        Stored { promise: self.promise, founded: self.founded, phase: self.growth.phase }
    }

    /// Forgets all, for CLUSTER RESET.
    pub fn reset(&mut self) {
        *self = Forming { is_counting: self.is_counting, ..Forming::default() };
    }

    /// Returns what this node waits for before it has a part in a cluster, or all slots of that part, in words.
    pub fn waits_for(&self, cx: &View<'_>) -> Option<&str> {
        let waits = self.is_waiting(cx) || self.is_growing();
        self.waits_for.as_ref().filter(|_| waits).map(|(what, _)| what.as_str())
    }

    /// Takes the next step. `is_bound` says whether a record of sync commit keeps this node in its shard. Returns what this node
    /// waits for.
    pub fn tick(&mut self, cx: &mut Step<'_>, discovery: &Discovery, is_bound: bool) -> Option<String> {
        self.heard.retain(|id, _| cx.nodes.find(id).is_some());
        match self.is_waiting(cx) {
            true => self.seek_part(cx, discovery, is_bound),
            false => self.grow(cx),
        }
    }

    /// Ends a tick, when its actions are carried out. Returns the nodes that are to get a ping and [our status](Self::tell_status).
    pub fn end_tick(&mut self, cx: &mut Step<'_>) -> Vec<NodeKey> {
        if !self.is_waiting(cx) {
            (self.stage, self.offer, self.has_keys) = (Stage::Settled, None, None);
            if cx.is_placed(cx.myself) && self.promise.take().is_some() {
                // An operator has given this node another part.
                cx.todo.save_first();
            }
        } else if cx.ticks.is_multiple_of(2.max(cx.nodes.len() as u64 / 8)) {
            return cx.others().map(|(key, _)| key).collect();
        }
        Vec::new()
    }

    /// Returns whether this node looks for a part, and has not found a cluster that answers.
    pub fn seeks_cluster(&self, cx: &View<'_>) -> bool {
        self.is_waiting(cx) && !cx.others().any(|(key, _)| cx.is_placed(key) && cx.answers(key))
    }

    /// Returns whether this node has to know who answers at the addresses of `cluster-join`.
    pub fn explores(&self, cx: &View<'_>) -> bool {
        self.seeks_cluster(cx) || self.is_waiting(cx) && cx.replaces_lost_shards()
    }

    /// Returns whether this node or that one waits for a part, a shard grows, or that node takes part in sync commit. Messages
    /// then come so often that they say nothing about our link to it.
    pub fn is_chatty(&self, cx: &View<'_>, key: NodeKey) -> bool {
        self.is_waiting(cx)
            || self.status_if_waiting(cx, key).is_some()
            || self.hears_of_growth(cx)
            || cx.nodes[key].knows_sync
    }

    /// Returns whether this node is empty, and looks for a cluster.
    pub fn may_join(&self, cx: &View<'_>) -> bool {
        self.seeks_cluster(cx) && self.is_known_to_be_empty()
    }

    fn is_known_to_be_empty(&self) -> bool {
        self.has_keys == Some(false)
    }

    /// Takes the answer to `FindKeys` if this file has asked. Returns whether it has.
    pub fn take_count(&mut self, cx: &View<'_>, asked: &SlotSet, with_keys: &SlotSet) -> bool {
        let is_ours = asked.len() == SLOT_COUNT && std::mem::take(&mut self.is_counting);
        if is_ours && self.is_waiting(cx) {
            self.has_keys = Some(!with_keys.is_empty());
        }
        is_ours
    }

    /// Handles the status of another node.
    pub fn receive_status(&mut self, cx: &mut Step<'_>, sender: NodeKey, status: Status) {
        self.take_decision(cx, sender, &status);
        let is_asking = status.stage != Stage::Settled;
        self.heard.insert(cx.nodes[sender].id, status);
        if is_asking && !self.is_waiting(cx) {
            self.tell_status(cx, sender);
        }
    }

    fn is_waiting(&self, cx: &View<'_>) -> bool {
        (cx.settings.forms() || self.promise.is_some())
            && !cx.is_placed(cx.myself)
            && !(cx.settings.is_witness && cx.others().any(|(key, _)| cx.is_placed(key)))
            && !cx.facts.is_being_promoted
            && cx.slots.importing_from.is_empty()
            && cx.slots_in_question.is_empty()
    }

    /// Takes a step towards a part. Returns what this node still waits for.
    fn seek_part(&mut self, cx: &mut Step<'_>, discovery: &Discovery, is_bound: bool) -> Option<String> {
        self.stage = Stage::Waiting;
        if self.founded == 0 && !cx.others().any(|(key, _)| cx.is_placed(key)) {
            self.note_newcomer(cx);
        }
        if cx.facts.is_importing || is_bound {
            self.stage = Stage::Joining;
            return Some("slots that are on their way".to_owned());
        }
        let is_due =
            self.has_keys.is_none() || (!self.is_known_to_be_empty() && cx.ticks.is_multiple_of(SECOND));
        if is_due && !self.is_counting && cx.routing.applied_version() == cx.routing.last_version() {
            self.is_counting = true;
            cx.stage(Output::FindKeys(Box::new(Slot::all().collect())));
        }
        match self.has_keys {
            None => return Some("the count of its keys".to_owned()),
            Some(true) => return Some("an operator, because this node has keys and no slots".to_owned()),
            Some(false) => {}
        }
        if cx.settings.is_witness {
            return Some("a cluster at the addresses of cluster-join".to_owned());
        }
        let has_cluster = discovery.has_seen_cluster()
            || self.founded != 0
            || cx.others().any(|(key, _)| cx.is_placed(key));
        let unexplored = discovery.unexplored(cx);
        if !has_cluster && unexplored.is_none() {
            self.stage = Stage::Founding;
        }
        if let Some(waits_for) = self.await_decision(cx) {
            return Some(waits_for);
        }
        if self.stage == Stage::Founding {
            return self.found(cx);
        }
        self.offer = None;
        match has_cluster {
            true if cx.replaces_lost_shards() => {
                self.replace_lost_shard(cx, discovery).or_else(|| self.join(cx))
            }
            true => self.join(cx),
            false => unexplored.map(|name| format!("an answer from {name}")),
        }
    }

    /// Keeps what this node waits for, and logs it when it has lasted a second.
    pub fn note_waiting(&mut self, cx: &mut Step<'_>, waits_for: Option<String>) {
        if self.waits_for.as_ref().map(|(what, _)| what) != waits_for.as_ref() {
            self.waits_for = waits_for.map(|what| (what, cx.ticks));
        }
        if let Some((what, _)) = self.waits_for.as_ref().filter(|(_, since)| cx.ticks == since + SECOND) {
            cx.log(LogLevel::Notice, format!("This node waits for {what}"));
        }
    }

    fn my_place(&self, cx: &View<'_>) -> Place {
        Place::new(&cx.settings.zone, &cx.settings.machine)
    }

    fn status_of(&self, cx: &View<'_>, key: NodeKey) -> Option<&Status> {
        self.heard.get(&cx.nodes[key].id)
    }

    /// Returns the status of another node if that node waits for a part.
    fn status_if_waiting(&self, cx: &View<'_>, key: NodeKey) -> Option<&Status> {
        self.status_of(cx, key).filter(|status| status.stage != Stage::Settled && !cx.is_placed(key))
    }

    pub fn tell_status(&mut self, cx: &mut Step<'_>, key: NodeKey) {
        // Rule 3. The status is told again.
        if cx.saves.is_due() || cx.todo.fsync {
            return;
        }
        let status = Status {
            stage: if self.is_waiting(cx) { self.stage.max(Stage::Waiting) } else { Stage::Settled },
            shards: cx.settings.shards,
            replicas: cx.settings.replicas,
            promised: self.promise.map(|promise| (promise.founder, promise.ballot)),
            founded: self.founded,
            void: self.void_ballot_of(cx, key),
            offer: self.offer_for(cx, key),
            place: self.my_place(cx),
        };
        cx.send(key, ModuleMessage::Status(status), false);
    }
}
