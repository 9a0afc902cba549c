//! The source of a hand-over with sync commit. Until the grant, its job has an ordinary offer (`moves/exports.rs`).
//!
//! 1. The target hears of the grant when a change with the gift has succeeded. The cores hold reads and writes from before.
//! 2. The keys stay until a change without the gift has succeeded.
//! 3. The slots come back only if the target has refused them, or by the rules of `recovery.rs`.

use super::message::{Kind, Message, NO_RECORD};
use super::{INTRODUCTIONS, REMEMBERED, number_of};
use crate::membership::nodes::NodeKey;
use crate::moves::exports::CLIENTS_WAIT;
use crate::step::{Action, Step, View};
use crate::sync::SyncCommit;
use crate::sync::holdings::{Deal, Holdings, MOST_DEALS, Party, Wish};
use crate::{Handover, LogLevel, NodeId, Output};
use slot::SlotSet;

/// A job of this process that waits for a decision of the cluster, or will.
#[derive(Debug)]
pub(super) struct Export {
    job: u64,
    slots: SlotSet,
    target: NodeId,
    /// The target's shard, once its leader has told of the import.
    other: Option<Party>,
    /// Whether the cores hold the slots, and the gift is wished for.
    is_paused: bool,
    /// The tick at which the job has begun, or its pause.
    since: u64,
}

impl SyncCommit {
    /// Notes the offer of a job, if it falls under these rules.
    pub fn note_export(&mut self, cx: &View<'_>, name: &str, slots: &SlotSet, target: NodeId) {
        if self.has_record() {
            let (job, slots, since) = (number_of(name), slots.clone(), cx.ticks);
            self.transfers.exports.push(Export { job, slots, target, other: None, is_paused: false, since });
        }
    }

    /// Notes that the job with these slots has ended.
    pub fn forget_export(&mut self, slots: &SlotSet) {
        self.transfers.exports.retain(|export| export.slots != *slots);
    }

    /// Returns whether the job with these slots has to make them a gift.
    pub fn must_give(&self, slots: &SlotSet) -> bool {
        self.has_record() || self.transfers.exports.iter().any(|export| export.slots == *slots)
    }

    /// Wishes to make the slots of a job a gift. The cores hold them.
    pub fn give_slots(&mut self, cx: &mut Step<'_>, slots: &SlotSet) {
        let has_room = self
            .transfers
            .lead
            .as_ref()
            .is_some_and(|lead| lead.holdings.gifts.len() + lead.wishes.len() < MOST_DEALS);
        let may_give = has_room
            && slots.is_subset(&self.transfers.own_slots())
            && cx.owns_all(slots)
            && cx.is_settled()
            && !self.requests.wants_end();
        let export = self.transfers.exports.iter_mut().find(|export| export.slots == *slots);
        let refusal = match export.map(|export| (export.other, export)) {
            Some((Some(other), export)) if may_give => {
                (export.is_paused, export.since) = (true, cx.ticks);
                let deal = Deal { job: export.job, other };
                return self.transfers.wish(Wish::Give(deal, Box::new(slots.clone())));
            }
            Some((None, _)) => Handover::OtherMode,
            _ => Handover::Refused,
        };
        cx.stage(Output::Handover(Box::new(slots.clone()), refusal));
    }

    /// Ends the jobs whose slots the table has for another node. Called at the end of each turn.
    pub fn review_exports(&mut self, cx: &mut Step<'_>) {
        if !self.transfers.exports.is_empty() {
            let mine = cx.me().slots.clone();
            self.end_exports_if(cx, Handover::Moved, |export| {
                export.is_paused && !export.slots.intersects(&mine)
            });
        }
    }

    /// Returns the slots whose commands wait on the cores, and have not done so for long.
    pub(super) fn paused_slots(&self, cx: &View<'_>) -> SlotSet {
        let is_brief = |export: &&Export| export.is_paused && cx.ticks < export.since + CLIENTS_WAIT;
        self.transfers.exports.iter().filter(is_brief).flat_map(|export| export.slots.iter()).collect()
    }

    pub(super) fn tick_exports(&mut self, cx: &mut Step<'_>) {
        let ticks = cx.ticks;
        cx.todo.routing |= self.transfers.exports.iter().any(|export| ticks == export.since + CLIENTS_WAIT);
        self.end_exports_if(cx, Handover::OtherMode, |export| {
            export.other.is_none() && ticks > export.since + INTRODUCTIONS
        });
    }

    pub(super) fn end_exports(&mut self, cx: &mut Step<'_>) {
        self.end_exports_if(cx, Handover::Undecided, |_| true);
    }

    pub(super) fn receive_expected(&mut self, cx: &mut Step<'_>, sender: NodeKey, message: Message) {
        let (id, from) = (cx.nodes[sender].id, self.party(cx));
        let is_meant =
            |export: &&mut Export| export.job == message.job && export.target == id && !export.is_paused;
        let Some(export) = self.transfers.exports.iter_mut().find(is_meant) else { return };
        if from.record != NO_RECORD {
            export.other = Some(message.from).filter(|other| other.record != NO_RECORD).or(export.other);
            self.tell_node(cx, sender, Message { from, ..message.answer(Kind::Offered) });
        }
    }

    pub(super) fn receive_taken(
        &mut self,
        cx: &mut Step<'_>,
        sender: NodeKey,
        deal: Deal,
        gift: Option<&SlotSet>,
    ) {
        self.transfers.wish(Wish::Close(deal));
        let (Some(gift), Some(lead)) = (gift, &mut self.transfers.lead) else { return };
        if !lead.holdings.is_returned(deal) {
            lead.heir = Some(cx.nodes[sender].id);
        }
        // The target's claim may not have come, or may have a lower epoch than ours.
        let mut unclaimed = cx.me().slots.clone();
        unclaimed.intersect_with(gift);
        if cx.nodes[sender].is_primary() && !unclaimed.is_empty() {
            cx.act(Action::Assign(Box::new(unclaimed), Some(sender)));
            cx.todo.membership();
            cx.todo.announce = true;
        }
    }

    /// Rule 1.
    pub(super) fn note_given(&mut self, cx: &mut Step<'_>, deal: Deal) {
        if let Some(export) = self.transfers.exports.iter().find(|export| export.job == deal.job) {
            let granted = Handover::Granted { epoch: cx.current_epoch };
            cx.stage(Output::Handover(Box::new(export.slots.clone()), granted));
        }
    }

    pub(super) fn note_closed(&mut self, cx: &mut Step<'_>, deal: Deal) {
        self.tell_other_shard(cx, Kind::Closed, deal);
        self.transfers.closed.push_front(deal);
        self.transfers.closed.truncate(REMEMBERED);
    }

    /// Rule 2. Only the new record tells which slots have gone: one change may have several wishes for a gift.
    pub(super) fn note_gift_ended(
        &mut self,
        cx: &mut Step<'_>,
        deal: Deal,
        gift: &SlotSet,
        holdings: &Holdings,
    ) {
        let mut gone = gift.clone();
        gone.difference_with(&holdings.kept());
        let count = gift.len() - gone.len();
        if !gone.is_empty() {
            cx.act(Action::NoteAtomicMove(Box::new(gone.clone())));
            cx.stage(Output::DropKeys(Box::new(gone)));
        }
        if count > 0 {
            let shard = deal.other.shard;
            let text = format!("{count} slot(s) were granted to the shard {shard}, which does not have them");
            cx.log(LogLevel::Warning, text);
            self.end_exports_if(cx, Handover::Kept, |export| export.job == deal.job);
        }
    }

    /// Follows the node that has taken the last slot, when the record has nothing left.
    pub(super) fn follow_heir(&mut self, cx: &mut Step<'_>) {
        let Some(lead) = self.transfers.lead.as_ref().filter(|_| cx.settings.allow_replica_migration) else {
            return;
        };
        let is_empty = lead.holdings.slots.is_empty() && cx.me().slots.is_empty();
        let heir = lead.heir.and_then(|id| cx.nodes.find(&id)).filter(|&key| cx.nodes[key].is_primary());
        if let Some(heir) = heir.filter(|_| is_empty && !self.transfers.is_busy()) {
            cx.act(Action::FollowSuccessor(heir));
        }
    }

    fn end_exports_if(&mut self, cx: &mut Step<'_>, news: Handover, ends: impl Fn(&Export) -> bool) {
        for export in self.transfers.exports.extract_if(.., |export| ends(export)).collect::<Vec<_>>() {
            cx.todo.routing = true;
            cx.stage(Output::Handover(Box::new(export.slots), news));
        }
    }
}
