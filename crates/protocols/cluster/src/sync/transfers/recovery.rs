//! How a hand-over ends when no member of one shard is up. The leader of the other shard asks the voters (`inquiry.rs`).
//!
//! ```text
//!     this shard has         the fenced record has    what follows
//!     a gift                 no receipt               the slots were never served there, and come back
//!     a gift                 the receipt              nothing, until an operator accepts the loss
//!     an import that asked   the gift                 the slots are taken without the grant
//!     a receipt              the gift                 the fence closes the gift, and the receipt ends
//! ```
//!
//! 1. After ACCEPT-LOSS, the slots stay with the target if its copy has passed the end of the import (`marks.rs`). Otherwise
//!    its record *returns* them: they become a gift to the source, with the reverse of the job's number.
//! 2. The source takes such a gift only while its record has its own one, and so the keys. Otherwise it refuses, as for any gift.
//! 3. A returned gift waits for a source that is down, because that has the better copy. A further ACCEPT-LOSS ends the wait.

use super::REPEAT;
use super::inquiry::Inquiry;
use crate::membership::nodes::{Health, NodeKey};
use crate::step::{Step, View};
use crate::sync::SyncCommit;
use crate::sync::holdings::{Deal, Holdings, Party, Wish};
use crate::sync::message::{Message, Standing};
use crate::sync::record::{Record, Stage};
use crate::{LogLevel, NodeId};
use std::sync::Arc;

/// For how many ticks ACCEPT-LOSS tries to change the other record, before it ends the hand-overs without that.
const FENCE_TICKS: u64 = 30;

impl SyncCommit {
    /// Asks about the shards whose hand-overs wait, and fences those without a member. Called at each tick.
    pub(super) fn tick_inquiries(&mut self, cx: &mut Step<'_>) {
        let (ticks, awaited) = (cx.ticks, self.awaited_shards(cx));
        self.transfers.inquiries.retain(|name, _| awaited.iter().any(|party| party.record == *name));
        for party in awaited {
            self.transfers.inquiries.entry(party.record).or_insert_with(|| Inquiry::new(party, ticks));
        }
        for name in self.transfers.inquiries.keys().copied().collect::<Vec<_>>() {
            let Some(inquiry) = self.transfers.inquiries.get_mut(&name) else { continue };
            inquiry.handle_tick(ticks);
            if inquiry.accepted_at.take_if(|tick| ticks >= *tick + FENCE_TICKS).is_some() {
                let party = inquiry.party;
                self.end_deals_alone(cx, party);
            } else if (ticks - inquiry.since).is_multiple_of(REPEAT) {
                self.query_other_shard(cx, name);
                self.fence(cx, name);
            }
        }
    }

    /// Takes a message of sync commit, if it is about the record of a shard that this node asks about.
    pub(in crate::sync) fn note_for_inquiry(
        &mut self,
        cx: &mut Step<'_>,
        sender: NodeKey,
        message: &Message,
    ) {
        let name = match message {
            Message::Tell(record, _) => record.name,
            Message::Promise { name, .. }
            | Message::Stored { name, .. }
            | Message::Refused { name, .. }
            | Message::Intact { name, .. } => *name,
            _ => return,
        };
        let (from, ticks) = (cx.nodes[sender].id, cx.ticks);
        let Some(inquiry) = self.transfers.inquiries.get_mut(&name) else { return };
        match (message, &mut inquiry.proposer) {
            (Message::Tell(record, standing), _) => {
                inquiry.handle_tell(from, record.clone(), *standing, ticks);
                if matches!(standing, Standing::Leader(_)) || record.stage == Stage::Ended {
                    self.reclaim_returned(record);
                    self.review_asked_imports(cx, record, Some(sender));
                }
            }
            (Message::Intact { job, .. }, _) => inquiry.handle_intact(from, *job, ticks),
            (Message::Promise { ballot, record, .. }, Some(proposer)) => {
                record.iter().for_each(|record| _ = proposer.learn(record.clone()));
                if proposer.handle_promise(from, *ballot) {
                    self.propose_fence(cx, name);
                }
            }
            (Message::Stored { ballot, .. }, Some(proposer)) => {
                proposer.handle_stored(from, *ballot).iter().for_each(|record| self.conclude(cx, record))
            }
            (Message::Refused { promised, .. }, Some(proposer)) => _ = proposer.handle_refused(*promised),
            _ => {}
        }
    }

    /// Tells a node that asks for our record which imports this copy has, if it is no member.
    pub(in crate::sync) fn tell_intact_imports(&mut self, cx: &mut Step<'_>, asker: NodeKey, name: u64) {
        if self.is_outsider(cx) && self.own_copy(cx).is_some() && cx.nodes[asker].shard != cx.me().shard {
            for job in self.marks.passed_by(cx.facts.offset).collect::<Vec<_>>() {
                self.send_sync(cx, cx.nodes[asker].id, &Message::Intact { name, job });
            }
        }
    }

    /// Returns whether no member of the other shard of a hand-over is up.
    pub(super) fn is_orphaned(&self, cx: &View<'_>, deal: Deal) -> bool {
        let inquiry = self.transfers.inquiries.get(&deal.other.record);
        inquiry.is_some_and(|inquiry| inquiry.is_orphaned(cx.nodes, cx.ticks))
    }

    /// CLUSTER SYNC ACCEPT-LOSS on a leader: ends the hand-overs with shards that have no member up. Returns whether there are any.
    pub(in crate::sync) fn give_up_deals(&mut self, cx: &mut Step<'_>) -> bool {
        let Some(lead) = &self.transfers.lead else { return false };
        let deals: Vec<Deal> = lead.holdings.deals().filter(|&deal| self.is_orphaned(cx, deal)).collect();
        let mut heirs: Vec<(u64, NodeId)> = Vec::new();
        for deal in &deals {
            let copies = self.transfers.inquiries[&deal.other.record].intact_copies(deal.job);
            let best = copies.filter_map(|id| cx.nodes.find(&id)).max_by_key(|&key| cx.nodes[key].offset);
            heirs.extend(best.map(|key| (deal.other.record, cx.nodes[key].id)));
        }
        for &Deal { other: Party { record: name, shard }, .. } in &deals {
            let how = match heirs.iter().find(|(record, _)| *record == name) {
                Some(&(_, heir)) => {
                    self.send_sync(cx, heir, &Message::AcceptLoss { name });
                    format!("node {heir} has the newest copy, and is asked to lead")
                }
                None => {
                    let inquiry = self.transfers.inquiries.get_mut(&name).expect("it has no member up");
                    inquiry.accepted_at.get_or_insert(cx.ticks);
                    inquiry.next_try = 0;
                    self.fence(cx, name);
                    "this shard's copy is kept".to_owned()
                }
            };
            let text =
                format!("Sync commit: ending a slot migration with shard {shard} (user request): {how}.");
            cx.log(LogLevel::Warning, text);
        }
        !deals.is_empty()
    }

    /// Rule 1: returns the wishes with which this copy, which may lack anything, becomes the only member. Returns `None` while
    /// the records of the sources are not known.
    pub(in crate::sync) fn returns_of_lost_imports(&self, cx: &View<'_>) -> Option<Vec<Wish>> {
        let has_keys = |job| self.marks.passed_by(cx.facts.offset).any(|passed| passed == job);
        let mut wishes = Vec::new();
        for &deal in self.known()?.holdings.receipts.iter().filter(|deal| !has_keys(deal.job)) {
            let inquiry = self.transfers.inquiries.get(&deal.other.record);
            let theirs = inquiry.filter(|inquiry| inquiry.is_informed(cx.ticks))?.known();
            let gift = theirs.and_then(|theirs| theirs.holdings.gift(theirs.holdings.deal_of(deal.job)?));
            wishes.extend(gift.map(|slots| Wish::Return(deal, Box::new(slots.clone()))));
        }
        Some(wishes)
    }

    fn awaited_shards(&self, cx: &View<'_>) -> Vec<Party> {
        let deals: Vec<Deal> = match (&self.transfers.lead, self.known()) {
            (Some(lead), _) => {
                let is_old = |deal: &Deal| lead.ages.get(&deal.job).is_some_and(|&age| age >= REPEAT);
                lead.holdings.deals().filter(is_old).chain(self.unanswered_imports(cx)).collect()
            }
            (None, Some(record)) if self.is_outsider(cx) => record.holdings.receipts.clone(),
            (None, _) => Vec::new(),
        };
        deals.iter().map(|deal| deal.other).collect()
    }

    fn query_other_shard(&mut self, cx: &mut Step<'_>, name: u64) {
        let Some(inquiry) = self.transfers.inquiries.get(&name) else { return };
        let voters: Vec<NodeId> = inquiry.known().into_iter().flat_map(Record::all_voters).collect();
        let asked = cx.nodes.iter().filter(|(_, node)| {
            node.shard == inquiry.party.shard
                || voters.contains(&node.id)
                || voters.is_empty() && node.is_primary()
        });
        for id in asked.map(|(_, node)| node.id).collect::<Vec<_>>() {
            self.send_sync(cx, id, &Message::Query { name });
        }
    }

    /// Begins or repeats the change of a record that has no member up, if a hand-over can end by that.
    fn fence(&mut self, cx: &mut Step<'_>, name: u64) {
        let (Some(lead), Some(inquiry)) = (&self.transfers.lead, self.transfers.inquiries.get(&name)) else {
            return;
        };
        let Some(theirs) = inquiry.known().filter(|record| record.stage == Stage::On) else { return };
        let (ours, theirs) = (&lead.holdings, &theirs.holdings);
        let has_gift = |job| theirs.deal_of(job).is_some_and(|deal| theirs.gift(deal).is_some());
        let can_end = |deal: &Deal| match ours.gift(*deal) {
            _ if inquiry.accepted_at.is_some() => true,
            Some(_) if ours.is_returned(*deal) => !has_gift(deal.reverse().job),
            Some(_) => theirs.deal_of(deal.job).is_none() || has_gift(deal.reverse().job),
            None => ours.gift(deal.reverse()).is_none(),
        };
        let deals = ours.deals().chain(self.unanswered_imports(cx)).filter(|deal| deal.other.record == name);
        let deals: Vec<Deal> = deals.collect();
        let is_due = deals.iter().any(can_end) && inquiry.is_orphaned(cx.nodes, cx.ticks);
        let (id, ticks) = (cx.my_id(), cx.ticks);
        let (Some(inquiry), Some(shard)) = (self.transfers.inquiries.get_mut(&name), &mut self.shard) else {
            return;
        };
        let Some(proposer) = &mut inquiry.proposer else { return };
        if !is_due {
            return proposer.give_up();
        }
        if !proposer.is_changing() && ticks >= inquiry.next_try {
            // nodes.conf has the last number of our own record. So no ballot is drawn twice, whatever ends this inquiry.
            proposer.last_number = proposer.last_number.max(shard.proposer.last_number);
            proposer.begin(id);
            shard.proposer.last_number = proposer.last_number;
            (inquiry.fenced, inquiry.next_try) = (deals, ticks + 2 * REPEAT);
            cx.todo.save_first();
        }
        self.ask_other_voters(cx, name);
    }

    fn ask_other_voters(&mut self, cx: &mut Step<'_>, name: u64) {
        let proposer = self.transfers.inquiries.get(&name).and_then(|inquiry| inquiry.proposer.as_ref());
        if let Some((message, voters)) = proposer.and_then(|proposer| proposer.question()) {
            voters.into_iter().for_each(|voter| self.send_sync(cx, voter, &message));
        }
    }

    /// Begins the second round of a fence, with what the other shard's leader would wish.
    fn propose_fence(&mut self, cx: &mut Step<'_>, name: u64) {
        let Some(inquiry) = self.transfers.inquiries.get_mut(&name) else { return };
        let Some(proposer) = &mut inquiry.proposer else { return };
        let Some(lead) = self.transfers.lead.as_ref().filter(|_| proposer.known.stage == Stage::On) else {
            return proposer.give_up();
        };
        let (ours, is_accepted) = (&lead.holdings, inquiry.accepted_at.is_some());
        let mut theirs = Holdings::clone(&proposer.known.holdings);
        for &deal in &inquiry.fenced {
            let Some(mirror) = theirs.deal_of(deal.job) else { continue };
            let is_closed = is_accepted || ours.gift(deal.reverse()).is_none();
            match ours.gift(deal) {
                Some(slots) if is_accepted && !ours.is_returned(deal) => {
                    theirs.apply(&Wish::Return(mirror, Box::new(slots.clone())))
                }
                None if ours.receipts.contains(&deal) && is_closed => theirs.apply(&Wish::Close(mirror)),
                _ => {}
            }
        }
        proposer.propose(Record { holdings: Arc::new(theirs), ..proposer.known.clone() });
        self.ask_other_voters(cx, name);
    }

    /// Ends the hand-overs that the record of a fence decides.
    fn conclude(&mut self, cx: &View<'_>, record: &Record) {
        self.reclaim_returned(record);
        self.review_asked_imports(cx, record, None);
        let (Some(lead), Some(inquiry)) = (&self.transfers.lead, self.transfers.inquiries.get(&record.name))
        else {
            return;
        };
        let (ours, theirs) = (&lead.holdings, &record.holdings);
        let has_gift = |job| theirs.deal_of(job).is_some_and(|deal| theirs.gift(deal).is_some());
        let end = |&deal: &Deal| match (ours.gift(deal), theirs.deal_of(deal.job)) {
            (Some(_), _) if has_gift(deal.reverse().job) => None,
            (Some(_), None) => Some(Wish::TakeBack(deal)),
            // The slots have gone back to the source, or on to a third shard.
            (Some(slots), Some(_)) if ours.is_returned(deal) || !slots.intersects(&theirs.slots) => {
                Some(Wish::Close(deal))
            }
            (None, None) if ours.receipts.contains(&deal) => Some(Wish::Forget(deal)),
            (_, Some(_)) | (None, None) => None,
        };
        let wishes: Vec<Wish> = inquiry.fenced.iter().filter_map(end).collect();
        wishes.into_iter().for_each(|wish| self.transfers.wish(wish));
    }

    /// Rule 2. A majority has stored this record of the target.
    fn reclaim_returned(&mut self, record: &Record) {
        let Some(lead) = &self.transfers.lead else { return };
        let (ours, theirs) = (Arc::clone(&lead.holdings), &record.holdings);
        let is_meant = |deal: &Deal| deal.other.record == record.name && !ours.is_returned(*deal);
        for deal in ours.gifts.iter().map(|(deal, _)| *deal).filter(is_meant) {
            if let Some(slots) = theirs.deal_of(deal.reverse().job).and_then(|back| theirs.gift(back)) {
                self.transfers.wish(Wish::Reclaim(deal, Box::new(slots.clone())));
            }
        }
    }

    /// Ends the hand-overs with a shard whose record cannot be changed, unless one of its nodes is up.
    fn end_deals_alone(&mut self, cx: &mut Step<'_>, party: Party) {
        let is_up = cx.others().any(|(_, node)| node.shard == party.shard && node.health == Health::Online);
        let Some(lead) = self.transfers.lead.as_ref().filter(|_| !is_up) else { return };
        let is_free = |slot| {
            cx.slots.owner(slot).is_none_or(|key| key == cx.myself || cx.nodes[key].shard == party.shard)
        };
        let end = |deal: Deal| match lead.holdings.gift(deal) {
            Some(slots) if slots.iter().all(is_free) => Wish::TakeBack(deal),
            Some(_) => Wish::Close(deal),
            None => Wish::Forget(deal),
        };
        let wishes: Vec<Wish> = lead.holdings.deals().filter(|deal| deal.other == party).map(end).collect();
        wishes.into_iter().for_each(|wish| self.transfers.wish(wish));
        let text = format!(
            "Sync commit: the record of shard {} cannot be changed. Its nodes must not come back.",
            party.shard
        );
        cx.log(LogLevel::Warning, text);
    }
}
