//! The source of an atomic slot migration: from the offer of the slots until its copy of their keys is deleted.
//!
//! ```text
//!     offer_slots --> Copying --grant_slots, offer on disk--> Granted --the target claims--> Given --> DropKeys
//!                        |                                       |                             |
//!                  withdraw_slots           nobody in the target's shard has the slots: they are ours again
//! ```
//!
//! 1. From the grant on, the target may take the slots without our hearing of it. So we serve no write to them until we know.
//!    A node that starts with an offer in nodes.conf may have granted it.
//! 2. We know when every node of the target's shard has failed, or has answered a ping without the slots in its header. We ask
//!    when the target's lease is over (`moves/imports.rs`). A failed target may have taken an epoch that nobody has heard of: then we
//!    need answers of a majority, and take a higher one.
//! 3. The grant tells our epoch, and the target takes a higher one. If we draw another epoch meanwhile, we do not claim the
//!    granted slots with it.
//! 4. The keys stay until every live replica of the new owner knows of the slots, and every live replica of ours that they have
//!    gone. So whoever is elected next either has the slots with their keys, or leaves them to a node that has.
//! 5. A target may take the slots without knowing that its replica has replaced it. It would stay a primary beside its successor,
//!    so we take them back. The epochs of the two tell nothing then: the target has drawn its own without asking.
//!
//! All of it rests on pings and their answers, so the target may be Valkey. `docs/internals/design/0021` has the reasons.
//! With sync commit, an offer ends at the grant, and `sync/transfers.rs` goes on.

use crate::membership::answers::Answers;
use crate::membership::nodes::{Node, NodeKey};
use crate::step::{Action, Step, View};
use crate::{LinkId, LogLevel, NodeId, Output};
use slot::{Slot, SlotSet};

/// Ticks from the grant to the first question: the target's lease, and a margin.
const PATIENCE: u64 = crate::moves::imports::LEASE_MS / 100 + 10;
/// Ticks after the grant for which clients wait. Then they get TRYAGAIN.
pub(crate) const CLIENTS_WAIT: u64 = 10;
/// For how long a voter's last message shows that we are with the majority, milliseconds.
const FRESH_MS: u64 = 1000;
/// For how many ticks after a promotion in the target's shard it is open which of its two primaries keeps the slots.
const CONTEST: u64 = 100;

/// What has become of slots that [`Cluster::grant_slots`](crate::Cluster::grant_slots) was called for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Handover {
    /// The target may be told to take the slots.
    Granted {
        /// The target has to take a higher epoch than this one.
        epoch: u64,
    },
    /// The slots cannot be granted now. Writes may go on.
    Refused,
    /// Before the call: the target has failed, and the offer has ended.
    TargetFailed,
    /// After `Granted`: another node owns the slots. A `Routing` without them came before.
    Moved,
    /// After `Granted`: the target has not taken the slots, and never will. Writes may go on.
    Kept,
    /// At any time: this shard has sync commit, and the target has not told of a record.
    OtherMode,
    /// At any time: this node no longer leads its shard with sync commit. The next leader decides.
    Undecided,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Copying,
    /// The grant waits until the offer is on disk.
    Wanted,
    /// `epoch` is the highest with which we claim the slots (rule 3).
    Granted {
        epoch: u64,
        tick: u64,
    },
    Given,
}

#[derive(Debug)]
struct Offer {
    slots: SlotSet,
    target: NodeId,
    stage: Stage,
    /// The save that has the offer. `None` if an earlier process has made it, so that no job waits for its end.
    save: Option<u64>,
    /// The tick at which the offer has begun.
    since: u64,
    answers: Answers,
}

/// The offers of this node.
#[derive(Debug, Default)]
pub(crate) struct Exports {
    offers: Vec<Offer>,
}

impl Exports {
    pub fn is_empty(&self) -> bool {
        self.offers.is_empty()
    }

    /// Begins an offer. Returns `false` if a slot is not ours, or is still in an earlier offer.
    pub fn offer(&mut self, cx: &View<'_>, slots: &SlotSet, target: NodeId) -> bool {
        let is_free = cx.owns_all(slots) && !self.offered_slots().intersects(slots);
        if is_free {
            let (save, since, answers) = (Some(cx.saves.asked + 1), cx.ticks, Answers::default());
            self.offers.push(Offer {
                slots: slots.clone(),
                target,
                stage: Stage::Copying,
                save,
                since,
                answers,
            });
        }
        is_free
    }

    /// Ends the offer of these slots, unless they have been granted.
    pub fn withdraw(&mut self, slots: &SlotSet) {
        self.offers.retain(|offer| offer.slots != *slots || offer.is_granted());
    }

    /// Asks for the grant of these slots. If they are to be a gift of sync commit, the offer ends, and this returns `true`.
    pub fn grant(&mut self, cx: &mut Step<'_>, slots: &SlotSet, is_gift: bool) -> bool {
        let at = self.offers.iter().position(|offer| offer.slots == *slots && offer.stage == Stage::Copying);
        match at {
            Some(at) if is_gift => _ = self.offers.remove(at),
            Some(at) => self.offers[at].stage = Stage::Wanted,
            None => cx.stage(Output::Handover(Box::new(slots.clone()), Handover::Refused)),
        }
        at.is_some() && is_gift
    }

    /// Notes a PONG, the `count`th on its link, with the slots in its header.
    pub fn note_answer(&mut self, sender: NodeKey, link: LinkId, count: u64, slots: &SlotSet) {
        for offer in &mut self.offers {
            offer.answers.note(sender, link, count, slots.intersects(&offer.slots));
        }
    }

    /// Moves the offers on as far as the table of slots and the answers allow. Called at the end of each turn.
    pub fn review(&mut self, cx: &mut Step<'_>) {
        self.end_offers_unless(cx, Offer::review);
    }

    /// Takes back what no target has. Called at each tick.
    pub fn tick(&mut self, cx: &mut Step<'_>, now_ms: u64) {
        self.end_offers_unless(cx, |offer, cx| {
            cx.todo.routing |=
                matches!(offer.stage, Stage::Granted { tick, .. } if cx.ticks == tick + CLIENTS_WAIT);
            !(offer.needs_answers(cx) && offer.take_back(cx, now_ms))
        });
    }

    /// Returns the index of each offer that needs answers, and the nodes that are to be asked.
    pub fn questions(&self, cx: &View<'_>) -> Vec<(usize, Vec<NodeKey>)> {
        let open = self.offers.iter().enumerate().filter(|(_, offer)| offer.needs_answers(cx));
        open.map(|(at, offer)| (at, offer.nodes_to_ask(cx))).collect()
    }

    /// Returns the answers of the offer with this index.
    pub fn answers_mut(&mut self, at: usize) -> &mut Answers {
        &mut self.offers[at].answers
    }

    fn end_offers_unless(
        &mut self,
        cx: &mut Step<'_>,
        mut goes_on: impl FnMut(&mut Offer, &mut Step<'_>) -> bool,
    ) {
        for offer in self.offers.extract_if(.., |offer| !goes_on(offer, cx)).collect::<Vec<_>>() {
            cx.act(Action::EndOffer { was_granted: offer.is_granted(), slots: Box::new(offer.slots) });
        }
    }

    /// Takes an offer from nodes.conf (rule 1).
    pub fn restore_offer(&mut self, slots: SlotSet, target: NodeId, epoch: u64) {
        let stage = Stage::Granted { epoch, tick: 0 };
        self.offers.push(Offer { slots, target, stage, save: None, since: 0, answers: Answers::default() });
    }

    /// Returns what [`Self::restore_offer`] needs of each offer.
    pub fn stored_offers(&self, cx: &View<'_>) -> impl Iterator<Item = (&SlotSet, NodeId, u64)> {
        let own_epoch = cx.me().config_epoch;
        self.offers.iter().map(move |offer| match offer.stage {
            Stage::Granted { epoch, .. } => (&offer.slots, offer.target, epoch),
            _ => (&offer.slots, offer.target, own_epoch),
        })
    }

    /// Returns the slots of all offers.
    pub fn offered_slots(&self) -> SlotSet {
        self.slots_of_offers(|_| true)
    }

    /// Returns the slots whose keys stay although another node may own them (rule 4).
    pub fn granted_slots(&self) -> SlotSet {
        self.slots_of_offers(Offer::is_granted)
    }

    /// Returns the granted slots that we claim under a lower epoch than this one (rule 3).
    pub fn granted_below(&self, limit: u64) -> SlotSet {
        self.slots_of_offers(|offer| matches!(offer.stage, Stage::Granted { epoch, .. } if epoch < limit))
    }

    /// Returns the slots of ours for which clients are refused (rule 1).
    pub fn slots_in_doubt(&self, cx: &View<'_>) -> SlotSet {
        let mut slots = self.slots_of_offers(|offer| match offer.stage {
            Stage::Granted { tick, .. } => offer.save.is_none() || cx.ticks >= tick + CLIENTS_WAIT,
            _ => false,
        });
        slots.intersect_with(&cx.me().slots);
        slots
    }

    /// Returns the node to which a slot is offered.
    pub fn target_of(&self, slot: Slot) -> Option<NodeId> {
        self.offers.iter().find(|offer| offer.slots.contains(slot)).map(|offer| offer.target)
    }

    /// Ends all offers, because this node becomes a replica or is reset.
    pub fn forget_offers(&mut self, cx: &mut Step<'_>) {
        for offer in std::mem::take(&mut self.offers) {
            match offer.stage {
                Stage::Wanted => offer.tell_job(cx, Handover::Refused),
                Stage::Granted { .. } => offer.tell_job(cx, Handover::Moved),
                Stage::Copying | Stage::Given => {}
            }
        }
    }

    fn slots_of_offers(&self, counts: impl Fn(&Offer) -> bool) -> SlotSet {
        let mut slots = SlotSet::new();
        self.offers.iter().filter(|offer| counts(offer)).for_each(|offer| slots.union_with(&offer.slots));
        slots
    }
}

impl Offer {
    /// Returns whether the offer goes on.
    fn review(&mut self, cx: &mut Step<'_>) -> bool {
        match self.stage {
            // A target that loses power closes no link, and writes may be waiting for it.
            Stage::Copying if cx.nodes.find(&self.target).is_none_or(|key| cx.nodes[key].has_failed()) => {
                self.tell_job(cx, Handover::TargetFailed);
                false
            }
            Stage::Copying => cx.owns_all(&self.slots),
            Stage::Wanted if !cx.owns_all(&self.slots) || !cx.is_settled() => {
                self.tell_job(cx, Handover::Refused);
                false
            }
            Stage::Wanted => {
                if self.save.is_some_and(|save| cx.saves.done >= save) {
                    self.stage = Stage::Granted { epoch: cx.me().config_epoch, tick: cx.ticks };
                    self.tell_job(cx, Handover::Granted { epoch: cx.current_epoch });
                }
                true
            }
            Stage::Granted { .. } => {
                if !self.slots.intersects(&cx.me().slots) {
                    self.tell_job(cx, Handover::Moved);
                    (self.stage, self.answers) = (Stage::Given, Answers::default());
                }
                true
            }
            Stage::Given => !self.is_safe_with_owner(cx),
        }
    }

    /// Rule 4: returns whether the keys may be deleted.
    fn is_safe_with_owner(&self, cx: &View<'_>) -> bool {
        if canary::is_planted(canary::Bug::SourceDeletesEarly) || cx.owns_all(&self.slots) {
            return true;
        }
        let Some(owner) = self.owner_of(cx) else { return false };
        let all_answer = |primary, has_slots| {
            let mut live = cx.nodes.replicas_of(primary).filter(|(_, node)| !node.has_failed());
            live.all(|(key, _)| self.answers.of(key) == Some(has_slots))
        };
        let is_rival = |node: &Node| {
            !node.has_failed() && node.promoted_at.is_some_and(|tick| cx.ticks < tick + CONTEST)
        };
        self.answers.of(owner) == Some(true)
            && !self.is_replaced(cx, owner)
            && !self.promoted_beside(cx, owner).any(is_rival)
            && all_answer(owner, true)
            && all_answer(cx.myself, false)
    }

    fn owner_of(&self, cx: &View<'_>) -> Option<NodeKey> {
        self.slots.iter().find_map(|slot| cx.slots.owner(slot).filter(|&owner| owner != cx.myself))
    }

    /// Returns whether a replica of this node has taken its place, without the slots that it has got since.
    fn is_replaced(&self, cx: &View<'_>, key: NodeKey) -> bool {
        let node = &cx.nodes[key];
        let succeeds = |other: &Node| other.shard == node.shard && other.config_epoch >= node.config_epoch;
        cx.others().any(|(other_key, other)| other_key != key && other.owns_slots() && succeeds(other))
            || self.promoted_beside(cx, key).any(Node::owns_slots)
    }

    /// Rule 5: returns the primaries of this node's shard that were promoted after it, and during the offer.
    fn promoted_beside<'a>(&self, cx: &View<'a>, key: NodeKey) -> impl Iterator<Item = &'a Node> {
        let (node, since) = (&cx.nodes[key], Some(self.since));
        cx.others().map(|(_, other)| other).filter(move |other| {
            other.shard == node.shard
                && other.is_primary()
                && other.promoted_at >= since
                && other.promoted_at > node.promoted_at
        })
    }

    /// Returns the nodes of the shard that has the slots of an offer, or may have them.
    fn receivers(&self, cx: &View<'_>) -> Vec<NodeKey> {
        let owner = self.owner_of(cx).filter(|_| self.stage == Stage::Given);
        let Some(receiver) = owner.or_else(|| cx.nodes.find(&self.target)) else { return Vec::new() };
        let shard = cx.nodes[receiver].shard;
        cx.others().filter(|(_, node)| node.shard == shard).map(|(key, _)| key).collect()
    }

    /// Rule 2: takes the slots back if no node of the target's shard has them. Returns whether it did.
    fn take_back(&self, cx: &mut Step<'_>, now_ms: u64) -> bool {
        let receivers = self.receivers(cx);
        let is_gone = |key: NodeKey| cx.nodes[key].has_failed() || self.is_replaced(cx, key);
        let lacks_slots = |&key: &NodeKey| is_gone(key) || self.answers.of(key) == Some(false);
        if !receivers.iter().all(lacks_slots) {
            return false;
        }
        let may_be_claimed = |&key: &NodeKey| is_gone(key) && !cx.nodes[key].is_replica();
        let is_granted = self.stage != Stage::Given;
        if !is_granted || receivers.is_empty() || receivers.iter().any(may_be_claimed) {
            // Slots that have gone on to a third shard stay there.
            let is_lost = |slot: &Slot| match cx.slots.owner(*slot) {
                Some(owner) => owner == cx.myself || is_gone(owner) && receivers.contains(&owner),
                None => true,
            };
            let lost: SlotSet = self.slots.iter().filter(is_lost).collect();
            if !lost.is_empty() {
                if cx.facts.came_back || !self.hears_majority(cx, now_ms) {
                    return false;
                }
                cx.act(Action::TakeBack(Box::new(lost)));
            }
        }
        if is_granted {
            self.tell_job(cx, Handover::Kept);
        }
        cx.todo.announce = true;
        let text = format!(
            "{} slot(s) were granted to {}, whose shard does not claim them",
            self.slots.len(),
            self.target
        );
        cx.log(LogLevel::Warning, text);
        true
    }

    /// Returns whether a majority of the voters has answered, and would have told us of a newer claim or of a successor. A node
    /// that has given away its last slots counts itself.
    fn hears_majority(&self, cx: &View<'_>, now_ms: u64) -> bool {
        let is_heard = |key, node: &Node| {
            let is_fresh = now_ms.saturating_sub(node.data_received_ms) < FRESH_MS;
            key == cx.myself || self.answers.of(key).is_some() && is_fresh
        };
        cx.nodes.electorate().is_met(cx.nodes, Some(cx.myself), is_heard) && !cx.has_candidate(cx.myself)
    }

    fn tell_job(&self, cx: &mut Step<'_>, news: Handover) {
        if self.save.is_some() {
            cx.stage(Output::Handover(Box::new(self.slots.clone()), news));
        }
    }

    /// Returns whether the target's lease is over, or it has claimed the slots.
    fn needs_answers(&self, cx: &View<'_>) -> bool {
        match self.stage {
            Stage::Granted { tick, .. } => cx.ticks >= tick + PATIENCE,
            stage => stage == Stage::Given,
        }
    }

    fn nodes_to_ask(&self, cx: &View<'_>) -> Vec<NodeKey> {
        let mut keys = self.receivers(cx);
        let needs_majority = keys.is_empty()
            || keys.iter().any(|&key| cx.nodes[key].has_failed() || self.is_replaced(cx, key));
        let is_needed =
            |node: &Node| node.replica_of() == Some(cx.myself) || needs_majority && node.is_voter();
        keys.extend(cx.others().filter(|(_, node)| is_needed(node)).map(|(key, _)| key));
        keys
    }

    fn is_granted(&self) -> bool {
        matches!(self.stage, Stage::Granted { .. } | Stage::Given)
    }
}
