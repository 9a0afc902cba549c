//! Carries out what the cluster asks of replication: the hub follows and leads, and the cores hold writes.

use super::Driver;
use super::holds::Question;
use crate::messages::{ForCluster, ToAdmin, ToHub};
use node::ToCluster;

/// A node that keeps a last copy gives each hand-over so many seconds at least, because it could never stop without one.
const LEAST_TIMEOUT_S: u32 = 5;

/// How long a hand-over or a stop waits for the messages of clients, milliseconds. The replica gives up after five seconds.
pub const MESSAGES_MS: u64 = 1_000;

/// Writes are held for a replica that is about to take over.
pub(super) struct Pause {
    question: Question,
    /// All cores have answered, and the hub has not been told.
    is_due: bool,
    /// From this moment on, the hand-over does not wait for messages.
    goes_on_ms: u64,
}

impl Pause {
    /// Handles a core's answer, if it is to the question of this pause.
    pub fn handle_answer(&mut self, message: &ToCluster) {
        self.is_due |= self.question.handle_answer(message);
    }

    /// Returns the last log number, once, when all cores hold writes and the messages of clients are on the links. Subscribers
    /// of the plain port go to the successor, and hear there again what reaches it later. That is better than no successor.
    fn poll_end(&mut self, now_ms: u64, has_unsent: bool) -> Option<u64> {
        let waits = has_unsent && now_ms < self.goes_on_ms;
        (!waits && std::mem::take(&mut self.is_due)).then(|| self.question.highest())
    }
}

impl Driver {
    /// Has all cores hold writes, because a replica is about to take this node's place. They are held until the replica
    /// has done that or has given up.
    pub(super) async fn pause_writes(&mut self) {
        let goes_on_ms = self.clock.now_ms() + MESSAGES_MS;
        let question = self.hold_writes().await;
        if self.pause.replace(Pause { question, is_due: false, goes_on_ms }).is_some() {
            self.release_writes().await;
        }
    }

    /// Ends what [`Driver::pause_writes`] began, if that was called.
    pub(super) async fn resume_writes(&mut self) {
        if self.pause.take().is_some() {
            self.release_writes().await;
            self.tell_hub(ForCluster::Resume).await;
        }
    }

    /// Lets the hub end the stream, if a pause has come that far.
    pub(super) async fn end_stream(&mut self) {
        let end = |pause: &mut Pause| pause.poll_end(self.clock.now_ms(), self.unsent.bytes() > 0);
        if let Some(number) = self.pause.as_mut().and_then(end) {
            self.tell_hub(ForCluster::FinalOffset(number)).await;
        }
    }

    /// Prepares the end of the process: asks a replica to take over. The replica has so many seconds for that.
    pub(super) async fn hand_over(&mut self, now_ms: u64, timeout_s: u32) {
        let timeout_ms = u64::from(timeout_s) * 1000;
        if timeout_ms == 0 {
            self.cluster.handle_stopping(now_ms);
        } else if self.cluster.hand_over(now_ms) {
            self.tell_hub(ForCluster::BeginStream).await;
        }
        self.ends_by_ms = Some(now_ms + timeout_ms);
    }

    /// With `shutdown-keeps-last-copy`: begins a hand-over when that may let the node stop.
    pub(super) async fn try_to_stop(&mut self) {
        if self.cluster.poll_stop() {
            let now_ms = self.clock.now_ms();
            self.hand_over(now_ms, self.config.shutdown_timeout().max(LEAST_TIMEOUT_S)).await;
        }
    }

    /// Lets the node stop when another node has this node's slots and every core redirects clients to it, or when no
    /// replica is left that could take over. All saves of nodes.conf have to be done, too, and a member of an in-sync set
    /// has itself dropped. After `shutdown-timeout`, the process ends in any case, unless it keeps a last copy.
    pub(super) async fn end_hand_over(&mut self) {
        if self.cluster.leads() {
            self.led_us = Some(runtime::clock::mono_us());
        }
        let Some(by_ms) = self.ends_by_ms else { return };
        let is_promoted = self.cluster.awaits_successor() && self.cluster.is_being_promoted();
        let is_replaced = !self.cluster.leads()
            && !is_promoted
            && self.pause.is_none()
            && self.cluster.applied_routing_version() >= self.cluster.routing_version();
        let is_alone = self.cluster.leads() && !self.cluster.awaits_successor();
        let is_over = (is_replaced || is_alone) && !self.cluster.awaits_drop() && self.saves.are_done();
        if is_over || self.clock.now_ms() >= by_ms {
            self.ends_by_ms = None;
            if self.cluster.stop_waits_for().is_some() {
                return self.cluster.stay(self.clock.now_ms());
            }
            let _ = self
                .admin
                .push(ToAdmin::HandedOver { leads: self.cluster.leads(), led_us: self.led_us })
                .await;
        }
    }

    pub(super) async fn tell_hub(&self, request: ForCluster) {
        let _ = self.hub.push(ToHub::Cluster(request)).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hand_over_waits_for_unsent_messages_but_not_for_long() {
        let pause = |is_due| Pause { question: Question::default(), is_due, goes_on_ms: MESSAGES_MS };
        assert_eq!(pause(false).poll_end(MESSAGES_MS, false), None, "a core may still write");
        for (now_ms, has_unsent) in [(MESSAGES_MS - 1, false), (MESSAGES_MS, true)] {
            let mut pause = pause(true);
            assert_eq!(pause.poll_end(MESSAGES_MS - 1, true), None);
            assert_eq!(pause.poll_end(now_ms, has_unsent), Some(0));
            assert_eq!(pause.poll_end(now_ms, has_unsent), None);
        }
    }
}
