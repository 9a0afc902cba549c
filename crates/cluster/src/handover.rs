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
//!    when the target's lease is over (`takeover.rs`). A failed target may have taken an epoch that nobody has heard of: then we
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

use crate::machine::Cluster;
use crate::manual_failover::ManualFailover;
use crate::nodes::{Node, NodeKey};
use crate::{ClusterState, LinkId, LogLevel, NodeId, Output};
use slot::{Slot, SlotSet};
use std::collections::BTreeMap;

/// Ticks from the grant to the first question: the target's lease, and a margin.
const PATIENCE: u64 = crate::takeover::LEASE_MS / 100 + 10;
/// Ticks after the grant for which clients wait. Then they get TRYAGAIN.
pub(crate) const CLIENTS_WAIT: u64 = 10;
/// For how long a voter's last message shows that we are with the majority, milliseconds.
const FRESH_MS: u64 = 1000;
/// For how many ticks after a promotion in the target's shard it is open which of its two primaries keeps the slots.
const CONTEST: u64 = 100;
/// How many epochs a failed target may have drawn unheard: one for each of its imports.
const UNHEARD_EPOCHS: u64 = 64;

/// What has become of slots that [`Cluster::grant_slots`] was called for.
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
pub(crate) struct Offer {
    slots: SlotSet,
    target: NodeId,
    stage: Stage,
    /// The save that has the offer. `None` if an earlier process has made it, so that no job waits for its end.
    save: Option<u64>,
    /// The tick at which the offer has begun.
    since: u64,
    answers: Answers,
}

/// Pings that were sent since a question arose, and whether the nodes have some of the slots in the headers of their answers.
#[derive(Debug, Default)]
pub(crate) struct Answers {
    /// The link to each node, and which ping of that link was the first.
    asked: BTreeMap<NodeKey, (LinkId, u64)>,
    has_slots: BTreeMap<NodeKey, bool>,
}

impl Answers {
    /// Notes a PONG, the `count`th on its link.
    pub fn note(&mut self, key: NodeKey, link: LinkId, count: u64, has_slots: bool) {
        if self.asked.get(&key).is_some_and(|&(asked_on, first)| asked_on == link && count >= first) {
            self.has_slots.insert(key, has_slots);
        }
    }

    pub fn of(&self, key: NodeKey) -> Option<bool> {
        self.has_slots.get(&key).copied()
    }
}

impl Cluster {
    /// Notes that the job with this name begins to copy the keys of these slots to the target. Returns `false` if a slot is not
    /// ours, or is still in an earlier offer.
    pub fn offer_slots(&mut self, now_ms: u64, name: &str, slots: &SlotSet, target: NodeId) -> bool {
        if !self.owns_all(slots)
            || self.offered_slots().intersects(slots)
            || self.unheld_slots().intersects(slots)
        {
            return false;
        }
        let save = Some(self.saves.asked + 1);
        let (since, answers) = (self.ticks, Answers::default());
        self.offers.push(Offer { slots: slots.clone(), target, stage: Stage::Copying, save, since, answers });
        self.note_atomic_move(slots);
        self.note_export(name, slots, target);
        self.maintenance.note_begun(target, slots);
        self.finish_turn(now_ms);
        true
    }

    /// Returns whether the node with this id owns a slot.
    pub fn has_slots(&self, id: NodeId) -> bool {
        self.nodes.find(&id).is_some_and(|key| !self.nodes[key].slots.is_empty())
    }

    /// Ends the offer of these slots, unless they have been granted.
    pub fn withdraw_slots(&mut self, now_ms: u64, slots: &SlotSet) {
        self.offers.retain(|offer| offer.slots != *slots || offer.is_granted());
        self.forget_export(slots);
        self.todo.membership();
        self.finish_turn(now_ms);
    }

    /// Asks to let the target take these slots. No write to them may run until [`Output::Handover`] allows it.
    pub fn grant_slots(&mut self, now_ms: u64, slots: &SlotSet) {
        match self.offers.iter().position(|offer| offer.slots == *slots && offer.stage == Stage::Copying) {
            Some(at) if self.must_give(slots) => {
                self.offers.remove(at);
                self.give_slots(slots);
            }
            Some(at) => self.offers[at].stage = Stage::Wanted,
            None => self.stage(Output::Handover(Box::new(slots.clone()), Handover::Refused)),
        }
        self.finish_turn(now_ms);
    }

    /// Takes an offer from nodes.conf (rule 1).
    pub(crate) fn restore_offer(&mut self, slots: SlotSet, target: NodeId, epoch: u64) {
        let stage = Stage::Granted { epoch, tick: 0 };
        self.offers.push(Offer { slots, target, stage, save: None, since: 0, answers: Answers::default() });
    }

    /// Returns what [`Cluster::restore_offer`] needs of each offer.
    pub(crate) fn stored_offers(&self) -> impl Iterator<Item = (&SlotSet, NodeId, u64)> {
        self.offers.iter().map(|offer| match offer.stage {
            Stage::Granted { epoch, .. } => (&offer.slots, offer.target, epoch),
            _ => (&offer.slots, offer.target, self.my_config_epoch()),
        })
    }

    /// Returns the slots of all offers.
    pub(crate) fn offered_slots(&self) -> SlotSet {
        self.slots_of_offers(|_| true)
    }

    /// Returns the slots whose keys stay although another node may own them (rule 4).
    pub(crate) fn granted_slots(&self) -> SlotSet {
        self.slots_of_offers(Offer::is_granted)
    }

    /// Returns the granted slots that we claim under a lower epoch than this one (rule 3).
    pub(crate) fn granted_below(&self, limit: u64) -> SlotSet {
        self.slots_of_offers(|offer| matches!(offer.stage, Stage::Granted { epoch, .. } if epoch < limit))
    }

    /// Returns the slots of ours for which clients are refused (rule 1).
    pub(crate) fn slots_in_doubt(&self) -> SlotSet {
        let mut slots = self.slots_of_offers(|offer| match offer.stage {
            Stage::Granted { tick, .. } => offer.save.is_none() || self.ticks >= tick + CLIENTS_WAIT,
            _ => false,
        });
        slots.intersect_with(&self.me().slots);
        slots.union_with(&self.unheld_slots());
        slots
    }

    /// Returns the node to which a slot is offered.
    pub(crate) fn target_of(&self, slot: Slot) -> Option<NodeId> {
        self.offers.iter().find(|offer| offer.slots.contains(slot)).map(|offer| offer.target)
    }

    /// Notes a PONG on a link of ours, with the slots in its header.
    pub(crate) fn note_answer(&mut self, sender: NodeKey, link: LinkId, slots: &SlotSet) {
        let Some(count) = self.links.get(link).map(|link| link.pongs) else { return };
        for offer in &mut self.offers {
            offer.answers.note(sender, link, count, slots.intersects(&offer.slots));
        }
        self.election.targets.note(sender, link, count, false);
        self.late_failover.note_answer(sender, link, count);
    }

    /// Pings a node for its answer to a question.
    pub(crate) fn ask(&mut self, now_ms: u64, key: NodeKey, answers: &mut Answers) {
        let Some(link) = self.nodes[key].outbound.filter(|&link| self.links.is_up(link)) else { return };
        self.ping(now_ms, key);
        if answers.asked.get(&key).is_none_or(|&(asked_on, _)| asked_on != link) {
            answers.asked.insert(key, (link, self.links.get(link).map_or(0, |link| link.pings)));
        }
    }

    /// Moves the offers on as far as the table of slots and the answers allow. Called at the end of each turn.
    pub(crate) fn review_offers(&mut self) {
        self.with_each_offer(Cluster::review);
    }

    /// Asks the nodes whose answers the offers need, and takes back what no target has. Called at each tick.
    pub(crate) fn tick_offers(&mut self, now_ms: u64) {
        self.with_each_offer(|cluster, offer| {
            match offer.stage {
                Stage::Granted { tick, .. } if cluster.ticks >= tick + PATIENCE => {}
                Stage::Granted { tick, .. } => {
                    cluster.todo.routing |= cluster.ticks == tick + CLIENTS_WAIT;
                    return true;
                }
                Stage::Given => {}
                Stage::Copying | Stage::Wanted => return true,
            }
            !cluster.take_back(now_ms, offer)
        });
        self.ask_about_offers(now_ms);
    }

    /// Ends all offers, because this node becomes a replica or is reset.
    pub(crate) fn forget_offers(&mut self) {
        for offer in std::mem::take(&mut self.offers) {
            match offer.stage {
                Stage::Wanted => self.tell_job(&offer, Handover::Refused),
                Stage::Granted { .. } => self.tell_job(&offer, Handover::Moved),
                Stage::Copying | Stage::Given => {}
            }
        }
    }

    pub(crate) fn owns_all(&self, slots: &SlotSet) -> bool {
        slots.is_subset(&self.me().slots)
    }

    fn slots_of_offers(&self, counts: impl Fn(&Offer) -> bool) -> SlotSet {
        let mut slots = SlotSet::new();
        self.offers.iter().filter(|offer| counts(offer)).for_each(|offer| slots.union_with(&offer.slots));
        slots
    }

    /// Calls `goes_on` for each offer, and ends those for which it returns `false`. It must not send, because messages read the offers.
    fn with_each_offer(&mut self, mut goes_on: impl FnMut(&mut Cluster, &mut Offer) -> bool) {
        if self.offers.is_empty() {
            return;
        }
        let mut offers = std::mem::take(&mut self.offers);
        let ended: Vec<Offer> = offers.extract_if(.., |offer| !goes_on(self, offer)).collect();
        self.offers = offers;
        for mut offer in ended {
            self.todo.membership();
            offer.slots.difference_with(&self.me().slots);
            let heir = offer.slots.iter().find_map(|slot| self.slots.owner(slot));
            let Some(heir) = heir.filter(|_| offer.is_granted() && !self.is_replica()) else { continue };
            let next = self.primary_to_follow(self.myself, heir, self.settings.allow_replica_migration);
            if !next.is_some_and(|next| self.follow_unless_keys_are_left(next)) {
                self.stage(Output::DropKeys(Box::new(offer.slots)));
            }
        }
    }

    /// Returns whether the offer goes on.
    fn review(&mut self, offer: &mut Offer) -> bool {
        match offer.stage {
            // A target that loses power closes no link, and writes may be waiting for it.
            Stage::Copying
                if self.nodes.find(&offer.target).is_none_or(|key| self.nodes[key].has_failed()) =>
            {
                self.tell_job(offer, Handover::TargetFailed);
                false
            }
            Stage::Copying => self.owns_all(&offer.slots),
            Stage::Wanted if !self.owns_all(&offer.slots) || !self.is_settled() => {
                self.tell_job(offer, Handover::Refused);
                false
            }
            Stage::Wanted => {
                if offer.save.is_some_and(|save| self.saved_version() >= save) {
                    offer.stage = Stage::Granted { epoch: self.my_config_epoch(), tick: self.ticks };
                    self.tell_job(offer, Handover::Granted { epoch: self.current_epoch });
                }
                true
            }
            Stage::Granted { .. } => {
                if !offer.slots.intersects(&self.me().slots) {
                    self.tell_job(offer, Handover::Moved);
                    (offer.stage, offer.answers) = (Stage::Given, Answers::default());
                }
                true
            }
            Stage::Given => !self.is_safe_with_owner(offer),
        }
    }

    /// Returns whether the cluster is up, and no replica is about to take this node's place.
    pub(crate) fn is_settled(&self) -> bool {
        self.state() == ClusterState::Ok
            && matches!(self.manual, ManualFailover::None)
            && !self.awaits_outcome()
            && !self.has_candidate(self.myself)
    }

    /// Rule 4: returns whether the keys may be deleted.
    fn is_safe_with_owner(&self, offer: &Offer) -> bool {
        if canary::is_planted(canary::Bug::SourceDeletesEarly) || self.owns_all(&offer.slots) {
            return true;
        }
        let Some(owner) = self.owner_of(offer) else { return false };
        let all_answer = |primary, has_slots| {
            let mut live = self.nodes.replicas_of(primary).filter(|(_, node)| !node.has_failed());
            live.all(|(key, _)| offer.answers.of(key) == Some(has_slots))
        };
        let is_rival = |node: &Node| {
            !node.has_failed() && node.promoted_at.is_some_and(|tick| self.ticks < tick + CONTEST)
        };
        offer.answers.of(owner) == Some(true)
            && !self.is_replaced(owner, offer)
            && !self.promoted_beside(owner, offer).any(is_rival)
            && all_answer(owner, true)
            && all_answer(self.myself, false)
    }

    fn owner_of(&self, offer: &Offer) -> Option<NodeKey> {
        offer.slots.iter().find_map(|slot| self.slots.owner(slot).filter(|&owner| owner != self.myself))
    }

    /// Returns whether a replica of this node has taken its place, without the slots that it has got since.
    fn is_replaced(&self, key: NodeKey, offer: &Offer) -> bool {
        let node = &self.nodes[key];
        let succeeds = |other: &Node| other.shard == node.shard && other.config_epoch >= node.config_epoch;
        self.others().any(|(other_key, other)| other_key != key && other.owns_slots() && succeeds(other))
            || self.promoted_beside(key, offer).any(Node::owns_slots)
    }

    /// Rule 5: returns the primaries of this node's shard that were promoted after it, and during an offer.
    fn promoted_beside(&self, key: NodeKey, offer: &Offer) -> impl Iterator<Item = &Node> {
        let (node, since) = (&self.nodes[key], Some(offer.since));
        self.others().map(|(_, other)| other).filter(move |other| {
            other.shard == node.shard
                && other.is_primary()
                && other.promoted_at >= since
                && other.promoted_at > node.promoted_at
        })
    }

    /// Returns the nodes of the shard that has the slots of an offer, or may have them.
    fn receivers(&self, offer: &Offer) -> Vec<NodeKey> {
        let owner = self.owner_of(offer).filter(|_| offer.stage == Stage::Given);
        let Some(receiver) = owner.or_else(|| self.nodes.find(&offer.target)) else { return Vec::new() };
        let shard = self.nodes[receiver].shard;
        self.others().filter(|(_, node)| node.shard == shard).map(|(key, _)| key).collect()
    }

    /// Rule 2: takes the slots back if no node of the target's shard has them. Returns whether it did.
    fn take_back(&mut self, now_ms: u64, offer: &Offer) -> bool {
        let receivers = self.receivers(offer);
        let is_gone = |key: NodeKey| self.nodes[key].has_failed() || self.is_replaced(key, offer);
        let lacks_slots = |&key: &NodeKey| is_gone(key) || offer.answers.of(key) == Some(false);
        if !receivers.iter().all(lacks_slots) {
            return false;
        }
        let may_be_claimed = |&key: &NodeKey| is_gone(key) && !self.nodes[key].is_replica();
        let is_granted = offer.stage != Stage::Given;
        if !is_granted || receivers.is_empty() || receivers.iter().any(may_be_claimed) {
            // Slots that have gone on to a third shard stay there.
            let is_lost = |slot: &Slot| match self.slots.owner(*slot) {
                Some(owner) => owner == self.myself || is_gone(owner) && receivers.contains(&owner),
                None => true,
            };
            let lost: SlotSet = offer.slots.iter().filter(is_lost).collect();
            if !lost.is_empty() {
                if self.came_back() || !self.hears_majority(now_ms, offer) {
                    return false;
                }
                self.current_epoch = self.current_epoch.saturating_add(UNHEARD_EPOCHS);
                self.seize_slots(&lost);
            }
        }
        if is_granted {
            self.tell_job(offer, Handover::Kept);
        }
        self.todo.announce = true;
        let text = format!(
            "{} slot(s) were granted to {}, whose shard does not claim them",
            offer.slots.len(),
            offer.target
        );
        self.log(LogLevel::Warning, text);
        true
    }

    /// Returns whether a majority of the voters has answered, and would have told us of a newer claim or of a successor. A node
    /// that has given away its last slots counts itself.
    fn hears_majority(&self, now_ms: u64, offer: &Offer) -> bool {
        let is_heard = |(key, node): &(NodeKey, &Node)| {
            let is_fresh = now_ms.saturating_sub(node.data_received_ms) < FRESH_MS;
            node.is_voter() && offer.answers.of(*key).is_some() && is_fresh
        };
        1 + self.others().filter(is_heard).count() >= self.quorum() && !self.has_candidate(self.myself)
    }

    /// Pings the nodes whose answers the offers need.
    fn ask_about_offers(&mut self, now_ms: u64) {
        for at in 0..self.offers.len() {
            let offer = &self.offers[at];
            let is_due = match offer.stage {
                Stage::Granted { tick, .. } => self.ticks >= tick + PATIENCE,
                stage => stage == Stage::Given,
            };
            if !is_due {
                continue;
            }
            let mut keys = self.receivers(offer);
            let needs_majority = keys.is_empty()
                || keys.iter().any(|&key| self.nodes[key].has_failed() || self.is_replaced(key, offer));
            let is_needed =
                |node: &Node| node.replica_of() == Some(self.myself) || needs_majority && node.is_voter();
            keys.extend(self.others().filter(|(_, node)| is_needed(node)).map(|(key, _)| key));
            let mut answers = std::mem::take(&mut self.offers[at].answers);
            keys.into_iter().for_each(|key| self.ask(now_ms, key, &mut answers));
            self.offers[at].answers = answers;
        }
    }

    fn tell_job(&mut self, offer: &Offer, news: Handover) {
        if offer.save.is_some() {
            self.stage(Output::Handover(Box::new(offer.slots.clone()), news));
        }
    }
}

impl Offer {
    fn is_granted(&self) -> bool {
        matches!(self.stage, Stage::Granted { .. } | Stage::Given)
    }
}
