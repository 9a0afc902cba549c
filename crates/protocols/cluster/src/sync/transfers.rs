//! Which slots a shard with sync commit has, and how they move to another one (rules 11 and 13).
//!
//! ```text
//!     source   offer   keys, pause   record: gift   grant                               record: no gift   deletes
//!     target   import  keys are committed                  record: slots, receipt   serves                   record: no receipt
//!     bus         Expected, Offered                                 Given?       Taken or Refused       Closed
//! ```
//!
//! The record says which slots the shard has (`holdings.rs`), so each leader knows them from its first change on.
//!
//! 1. A node serves only the slots of its last change that has succeeded, and only while it leads.
//! 2. A wish stays until a change with it has succeeded, or the term ends. A change that seemed to fail may have fulfilled it.
//! 3. A leader says that its record lacks a gift or a receipt only after a change that it has proposed since it was asked. A
//!    deposed leader has an old record, and its changes fail.
//! 4. A claim on the bus changes only the table of slots. It deletes no keys, and makes no node leave its shard. A leader whose
//!    table lacks a slot of its record makes a change, and then claims the slot under a new epoch.
//! 5. When a term begins, the keys of other shards' slots are deleted, unless the record has these slots as a gift. Those of recent
//!    moves are saved to a file first (`strays.rs`).
//!
//! `source.rs` and `target.rs` have the two ends, `recovery.rs` what happens when one has no member up, and `model.rs` checks the rules.

mod inquiry;
mod marks;
mod message;
#[cfg(test)]
mod model;
mod recovery;
mod source;
mod strays;
mod target;

pub(crate) use marks::Marks;
pub(crate) use message::Message;
pub(crate) use target::Admission;

use super::SyncCommit;
use super::holdings::{Deal, Holdings, MOST_DEALS, Party, Wish};
use super::record::Record;
use super::{Part, Shard};
use crate::membership::nodes::NodeKey;
use crate::step::{Action, Step, View};
use crate::wire::protocols::ModuleMessage;
use crate::{NodeId, Output};
use canary::{Bug, is_planted};
use inquiry::Inquiry;
use message::{Kind, NO_RECORD};
use slot::{Slot, SlotSet};
use source::Export;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use strays::Strays;
use target::Import;

/// Ticks until a message that has no answer is repeated.
const REPEAT: u64 = 5;
/// For how many ticks the two shards may look for each other when a job begins.
const INTRODUCTIONS: u64 = 100;
/// After so many ticks, operators are told that a hand-over waits.
const LONG: u64 = 20;
/// How many closed gifts a node remembers.
const REMEMBERED: usize = 16;

#[derive(Debug, Default)]
pub(super) struct Transfers {
    /// What this node knows while it leads.
    lead: Option<Lead>,
    /// Slots that an operator has added, and that the record may lack.
    added: SlotSet,
    exports: Vec<Export>,
    /// The last gifts that this node has closed. It may tell of that in any role.
    closed: VecDeque<Deal>,
    /// By the number that the shell has given them.
    imports: BTreeMap<u64, Import>,
    /// By the name of the other shard's record.
    inquiries: BTreeMap<u64, Inquiry>,
}

#[derive(Debug)]
struct Lead {
    party: Party,
    /// What the last change that has succeeded says.
    holdings: Arc<Holdings>,
    wishes: Vec<Wish>,
    /// How many of the wishes are in the last proposal.
    proposed: usize,
    /// For the job of each gift and receipt, for how many ticks this leader has had it.
    ages: BTreeMap<u64, u64>,
    /// The node that has taken the last gift.
    heir: Option<NodeId>,
    strays: Strays,
}

/// Returns the number by which both shards know the job with this name.
fn number_of(name: &str) -> u64 {
    name.get(..16).and_then(|digits| u64::from_str_radix(digits, 16).ok()).unwrap_or_default()
}

impl Transfers {
    /// Returns whether the leader wants a change of the record.
    pub fn wants_change(&self) -> bool {
        self.lead.as_ref().is_some_and(|lead| !lead.wishes.is_empty())
    }

    /// Returns whether a hand-over is under way, or has not ended in the record.
    pub fn is_busy(&self) -> bool {
        let has_deals = |lead: &Lead| lead.holdings.deals().next().is_some() || !lead.wishes.is_empty();
        !self.exports.is_empty() || !self.imports.is_empty() || self.lead.as_ref().is_some_and(has_deals)
    }

    /// Notes that the shard has no record any more.
    pub(super) fn forget_added(&mut self) {
        self.added.clear();
    }

    fn wish(&mut self, wish: Wish) {
        if let Some(lead) = self.lead.as_mut().filter(|lead| !lead.wishes.contains(&wish)) {
            lead.wishes.push(wish);
        }
    }

    /// Returns the slots of the record that this node has not begun to give away (rule 1).
    fn own_slots(&self) -> SlotSet {
        let Some(lead) = &self.lead else { return SlotSet::new() };
        let mut slots = lead.holdings.slots.clone();
        for wish in &lead.wishes {
            if let Wish::Give(_, given) = wish {
                slots.difference_with(given);
            }
        }
        slots
    }
}

impl SyncCommit {
    /// Returns the holdings for the record that this node proposes, with these further wishes.
    pub(super) fn propose_holdings(&mut self, cx: &View<'_>, wishes: &[Wish]) -> Arc<Holdings> {
        let mut next = match self.known().filter(|_| self.is_on()) {
            Some(newest) => (*newest.holdings).clone(),
            None => Holdings { slots: cx.me().slots.clone(), ..Holdings::default() },
        };
        wishes.iter().for_each(|wish| next.apply(wish));
        let mut added = self.transfers.added.clone();
        added.difference_with(&next.kept());
        next.slots.union_with(&added);
        if let Some(lead) = &mut self.transfers.lead {
            lead.wishes.iter().for_each(|wish| next.apply(wish));
            lead.proposed = lead.wishes.len();
        }
        Arc::new(next)
    }

    /// Notes that this primary begins to lead, with the record of its first change.
    pub(super) fn begin_transfers(&mut self, cx: &mut Step<'_>, record: &Record) {
        let (holdings, wishes, ages) = (Arc::clone(&record.holdings), Vec::new(), BTreeMap::new());
        let party = Party { record: record.name, shard: record.shard };
        let strays = Strays::new(SlotSet::new(), self.next_version());
        self.transfers.lead = Some(Lead { party, holdings, wishes, proposed: 0, ages, heir: None, strays });
        self.match_table(cx);
        cx.act(Action::SortOutKeys);
    }

    /// Rule 5, once the table agrees with the record. `moved` are the slots of recent atomic migrations.
    pub fn sort_out_keys(&mut self, cx: &mut Step<'_>, moved: &SlotSet) {
        let Some(lead) = &mut self.transfers.lead else { return };
        let (mut kept, mut moved) = (lead.holdings.kept(), moved.clone());
        kept.union_with(&cx.me().slots);
        moved.difference_with(&kept);
        let has_left = |slot: Slot| cx.slots.owner(slot).is_some() && !moved.contains(slot);
        let copies: SlotSet = Slot::all().filter(|&slot| !kept.contains(slot) && has_left(slot)).collect();
        lead.strays.slots = moved;
        cx.stage(Output::DropKeys(Box::new(copies)));
    }

    /// Notes that a later change of this leader has succeeded.
    pub(super) fn settle_transfers(&mut self, cx: &mut Step<'_>, holdings: Arc<Holdings>) {
        let Some(lead) = &mut self.transfers.lead else { return };
        let before = std::mem::replace(&mut lead.holdings, Arc::clone(&holdings));
        let fulfilled: Vec<Wish> = lead.wishes.drain(..std::mem::take(&mut lead.proposed)).collect();
        for wish in fulfilled {
            match wish {
                Wish::Give(deal, _) => self.note_given(cx, deal),
                Wish::Take(deal, _) => self.note_taken(cx, deal),
                Wish::Refuse(deal) if !holdings.receipts.contains(&deal) => {
                    self.tell_other_shard(cx, Kind::Refused, deal)
                }
                Wish::Close(deal) => self.note_closed(cx, deal),
                _ => {}
            }
        }
        for (deal, slots) in before.gifts.iter().filter(|(deal, _)| holdings.gift(*deal).is_none()) {
            self.note_gift_ended(cx, *deal, slots, &holdings);
        }
        self.match_table(cx);
    }

    /// Notes that this node does not lead, if it did. Its successor ends the hand-overs.
    pub(super) fn end_transfers(&mut self, cx: &mut Step<'_>) {
        if self.transfers.lead.take().is_some() {
            self.transfers.inquiries.clear();
            self.end_exports(cx);
            self.end_imports(cx);
            cx.todo.routing = true;
        }
    }

    /// Notes that an operator has given this node slots that had no owner.
    pub fn note_added_slots(&mut self, slots: &SlotSet) {
        if self.has_record() {
            self.transfers.added.union_with(slots);
            self.transfers.wish(Wish::Confirm);
        }
    }

    /// Returns the slots of this leader's table that it must not serve (rule 1), except for those whose commands wait.
    pub fn unheld_slots(&self, cx: &View<'_>) -> SlotSet {
        let mut slots =
            if self.transfers.lead.is_some() { cx.me().slots.clone() } else { return SlotSet::new() };
        slots.difference_with(&self.transfers.own_slots());
        slots.difference_with(&self.paused_slots(cx));
        slots
    }

    /// Returns what a hand-over has been waiting for, if that has taken long.
    pub(super) fn why_transfer_waits(&self, cx: &View<'_>) -> Option<String> {
        let lead = self.transfers.lead.as_ref()?;
        let is_old = |deal: &Deal| lead.ages.get(&deal.job).is_some_and(|&age| age >= LONG);
        let deal = lead.holdings.deals().find(is_old)?;
        let advice = match self.is_orphaned(cx, deal) {
            true => {
                " No copy of its in-sync set is up. If all are lost, CLUSTER SYNC ACCEPT-LOSS keeps the best copy that is left."
            }
            false => "",
        };
        Some(match lead.holdings.gift(deal) {
            Some(slots) => format!(
                "{} slot(s) are not served until shard {} tells whether it has taken them.{advice}",
                slots.len(),
                deal.other.shard
            ),
            None => {
                format!(
                    "Shard {} has not confirmed the end of a migration to this one.{advice}",
                    deal.other.shard
                )
            }
        })
    }

    /// Returns whether the record of this primary has slots or hand-overs, or may have. Then the node stays in its shard,
    /// whatever its table says.
    pub fn is_bound_by_record(&self) -> bool {
        let is_bound = |shard: &Shard| {
            matches!(shard.part, Part::Candidate(_) | Part::Successor(_))
                || *shard.known().holdings != Holdings::default()
        };
        self.transfers.is_busy() || self.shard.as_ref().is_some_and(is_bound)
    }

    /// Repeats what has no answer, and ends what has taken too long. Called at each tick.
    pub fn tick_transfers(&mut self, cx: &mut Step<'_>) {
        self.tick_exports(cx);
        self.tick_imports(cx);
        self.tick_inquiries(cx);
        self.tick_strays(cx);
        let (ticks, Some(lead)) = (cx.ticks, &mut self.transfers.lead) else { return };
        let holdings = Arc::clone(&lead.holdings);
        let aged = |deal: Deal| (deal.job, lead.ages.get(&deal.job).map_or(0, |age| age + 1));
        lead.ages = holdings.deals().map(aged).collect();
        let is_due = |deal: &Deal| lead.ages[&deal.job].is_multiple_of(REPEAT);
        for deal in holdings.deals().filter(is_due).collect::<Vec<_>>() {
            match holdings.gift(deal) {
                Some(_) if is_planted(Bug::TakesBackUnasked) => self.transfers.wish(Wish::TakeBack(deal)),
                Some(_) => self.tell_other_shard(cx, Kind::Given, deal),
                // The source would delete the keys that it is to serve again.
                None if holdings.is_returned(deal.reverse()) => {}
                None => self.tell_other_shard(cx, Kind::Taken, deal),
            }
        }
        // Rule 4.
        if ticks.is_multiple_of(REPEAT) && !cx.owns_all(&self.transfers.own_slots()) {
            self.transfers.wish(Wish::Confirm);
        }
        self.follow_heir(cx);
    }

    /// Handles the message of another node.
    pub fn receive_transfer(&mut self, cx: &mut Step<'_>, sender: NodeKey, message: Message) {
        let deal = Deal { job: message.job, other: message.from };
        // What a leader with many wishes ignores is repeated.
        let listens = |lead: &&Lead| lead.party.record == message.to.record && lead.wishes.len() < MOST_DEALS;
        let holdings = self.transfers.lead.as_ref().filter(listens).map(|lead| Arc::clone(&lead.holdings));
        match (message.kind, holdings) {
            (Kind::Expected, _) => self.receive_expected(cx, sender, message),
            (Kind::Offered, _) => self.receive_offered(cx, message),
            // The inquiry about our own gift tells which slots are returned.
            (Kind::Given, Some(holdings)) if holdings.gift(deal.reverse()).is_some() => {}
            (Kind::Given, Some(holdings)) if !holdings.receipts.contains(&deal) => {
                self.receive_given(cx, deal)
            }
            (Kind::Taken, _) if self.transfers.closed.contains(&deal) => {
                self.tell_node(cx, sender, message.answer(Kind::Closed))
            }
            (Kind::Taken, Some(holdings)) => self.receive_taken(cx, sender, deal, holdings.gift(deal)),
            (Kind::Refused, Some(holdings)) if holdings.gift(deal).is_some() => {
                self.transfers.wish(Wish::TakeBack(deal))
            }
            (Kind::Closed, Some(holdings)) if holdings.receipts.contains(&deal) => {
                self.transfers.wish(Wish::Forget(deal))
            }
            _ => {}
        }
    }

    /// Makes the table of slots agree with the record of a change that has just succeeded (rule 4).
    fn match_table(&mut self, cx: &mut Step<'_>) {
        let Some(lead) = &self.transfers.lead else { return };
        let (mut surplus, mut missing) = (cx.me().slots.clone(), self.transfers.own_slots());
        let kept = lead.holdings.kept();
        self.transfers.added.difference_with(&kept);
        surplus.difference_with(&kept);
        surplus.difference_with(&self.transfers.added);
        missing.difference_with(&cx.me().slots);
        if !surplus.is_empty() {
            cx.act(Action::Assign(Box::new(surplus), None));
            cx.todo.membership();
            cx.todo.announce = true;
        }
        if !missing.is_empty() {
            cx.act(Action::Claim(Box::new(missing)));
        }
        if !self.transfers.added.is_empty() {
            self.transfers.wish(Wish::Confirm);
        }
        cx.todo.routing = true;
    }

    /// Returns this node's shard. Only a leader names its record.
    fn party(&self, cx: &View<'_>) -> Party {
        self.transfers
            .lead
            .as_ref()
            .map_or(Party { record: NO_RECORD, shard: cx.me().shard }, |lead| lead.party)
    }

    /// Sends a message to all nodes of the other shard, of which the leader answers. A shard that has given away its last
    /// slots may have dissolved, so a message for an unknown one goes to all nodes.
    fn tell_other_shard(&mut self, cx: &mut Step<'_>, kind: Kind, deal: Deal) {
        let message = Message { kind, job: deal.job, from: self.party(cx), to: deal.other };
        let is_known = cx.others().any(|(_, node)| node.shard == deal.other.shard);
        let nodes = cx.others().filter(|(_, node)| node.shard == deal.other.shard || !is_known);
        for key in nodes.map(|(key, _)| key).collect::<Vec<_>>() {
            self.tell_node(cx, key, message);
        }
    }

    fn tell_node(&mut self, cx: &mut Step<'_>, key: NodeKey, message: Message) {
        cx.send(key, ModuleMessage::Transfer(message), false);
    }
}
