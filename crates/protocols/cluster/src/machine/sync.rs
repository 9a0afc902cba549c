//! The events and the operators' commands of sync commit, and the order of its steps.

use super::Cluster;
use crate::failover::manual_failover::ManualFailover;
use crate::failover::replication::Promotion;
use crate::membership::nodes::NodeKey;
use crate::sync::{Admission, Message};
use crate::{ClusterError, LogLevel, SyncReport};
use slot::SlotSet;

impl Cluster {
    /// Returns whether a request waits for the record, or has an answer that was not taken.
    pub fn has_sync_request(&self) -> bool {
        self.sync.has_request()
    }

    /// Returns whether this replica, which is about to stop, waits to be dropped from its set and from lists of voters.
    pub fn awaits_drop(&self) -> bool {
        self.sync.awaits_drop(&self.view())
    }

    /// Tells what the shell knows of sync commit.
    pub fn set_sync_report(&mut self, now_ms: u64, report: SyncReport) {
        let is_offered = self.sync.handle_report(report);
        if let Some(primary) = self.me().replica_of().filter(|_| is_offered) {
            // The primary may not know yet that we are its replica.
            self.ping(now_ms, primary);
            self.step(|parts, cx| parts.sync.query_primary(cx));
        }
        self.finish_turn(now_ms);
    }

    /// Notes that an import asks for its slots. The in-sync set has their keys, and the stream has them at this offset. From now
    /// on the shell keeps the keys until [`Output::Takeover`](crate::Output::Takeover) tells of the end.
    pub fn await_grant(&mut self, now_ms: u64, number: u64, offset: u64) {
        self.step(|parts, cx| parts.sync.await_grant(cx, number, offset));
        self.finish_turn(now_ms);
    }

    /// Notes that the link of an import that has asked for its slots is lost.
    pub fn handle_grant_lost(&mut self, now_ms: u64, number: u64) {
        if !self.sync.handle_grant_lost(number) {
            self.withdraw_import(now_ms, number);
        }
    }

    /// CLUSTER SYNC ACCEPT-LOSS.
    pub fn accept_loss(&mut self, now_ms: u64) -> Result<(), ClusterError> {
        self.step(|parts, cx| parts.sync.accept_loss(cx))?;
        self.finish_turn(now_ms);
        Ok(())
    }

    /// CLUSTER SYNC OFF. With `force`, the voters are not asked, and this node need not lead.
    pub fn end_sync(&mut self, now_ms: u64, force: bool) -> Result<(), ClusterError> {
        self.step(|parts, cx| parts.sync.end_sync(cx, force))?;
        self.finish_turn(now_ms);
        Ok(())
    }

    /// Returns the answer to the request that has waited for the record, once it is there.
    pub fn take_sync_answer(&mut self) -> Option<Result<(), ClusterError>> {
        self.sync.take_answer()
    }

    /// Makes this replica a primary: at once, or after a change of the record if its shard has one.
    pub(crate) fn promote(&mut self, promotion: Promotion) {
        let paused_at = match self.manual {
            ManualFailover::Wanted { target, .. } => target,
            _ => None,
        };
        self.step(|parts, cx| parts.sync.promote(cx, promotion, paused_at));
    }

    pub(crate) fn receive_sync(&mut self, sender: NodeKey, message: Message) {
        if let Some(node) = self.nodes.get_mut(sender).filter(|node| !node.in_handshake) {
            node.knows_sync = true;
            self.step(|parts, cx| parts.sync.handle_sync(cx, sender, message));
        }
    }

    /// Takes the steps that have become possible. Called at the end of each turn.
    pub(super) fn review_sync(&mut self) {
        if !self.step(|parts, cx| parts.sync.begin_review(cx)) {
            return;
        }
        while self.step(|parts, cx| parts.sync.take_own_mail(cx)) {}
        let has_open_moves = self.has_open_moves();
        self.step(|parts, cx| parts.sync.draft_record(cx, has_open_moves));
        if self.came_back() && self.sync.must_make_way(&self.view()) {
            self.end_comeback();
        }
        self.step(|parts, cx| parts.sync.review_stops(cx, parts.crashes));
        self.step(|parts, cx| parts.sync.review_part(cx));
        self.step(|parts, cx| parts.sync.review_request(cx));
        let has_open_moves = self.has_open_moves();
        self.step(|parts, cx| parts.sync.end_review(cx, has_open_moves));
    }

    pub(super) fn claim_for_record(&mut self, slots: &SlotSet) {
        self.seize_slots(slots);
        let (count, epoch) = (slots.len(), self.my_config_epoch());
        self.log(
            LogLevel::Notice,
            format!("Claiming {count} slot(s) of this shard's record. configEpoch set to {epoch}"),
        );
    }

    /// Returns whether slots move to or from this node without a record.
    fn has_open_moves(&self) -> bool {
        let is_ordinary = |number| self.sync.admission_of(number) == Admission::Ordinary;
        self.view().has_open_slots() || self.moves.is_busy(is_ordinary)
    }
}
