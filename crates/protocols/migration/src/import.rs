//! The target's end of a link, as a state machine.
//!
//! ```text
//!     waiting-for-ack --ACK--> receiving-snapshot --SNAPSHOT-EOF, caught up, secured--> REQUEST-PAUSE: waiting-for-paused
//!         --PAUSED, secured--> REQUEST-FAILOVER: failover-requested --FAILOVER-GRANTED--> failover-granted
//! ```
//!
//! 1. The caller hands in a step when all commands before it are applied.
//! 2. Keys are *secured* when the replicas and the AOF have them. The snapshot is secured before the source is asked to pause,
//!    so that its clients wait only for the last writes.
//! 3. Nothing is sent before the first ACK: Valkey would take it for a part of the reply to ESTABLISH.
//! 4. The writes that came during the snapshot follow it. The source cannot see how many of them lie in the sockets, so the
//!    target catches up with them before the pause. That may take as long as the snapshot did, or a second.
//!
//! Times are those of a monotonic clock, in milliseconds. Not here: whether the slots may be taken (`cluster`).

use crate::{State, Step};
use std::collections::VecDeque;

/// The time between two ACKs.
const ACK_EVERY_MS: u64 = 1000;
/// After this time without a byte, the source may be lost. It sends an ACK once a second.
const SUSPECTED_MS: u64 = 3000;
/// How long the source's clients wait for the replicas of the target.
const PAUSED_WAIT_MS: u64 = 2000;
/// The target has caught up when no more bytes wait to be applied. They take a millisecond or two.
const CAUGHT_UP_BYTES: u64 = 64 << 10;
/// The time for catching up after a short snapshot.
const LEAST_CATCH_UP_MS: u64 = 1000;

const OUT_OF_ORDER: &str = "Unexpected state machine transition";
const SILENT: &str = "Timed out after too long with no interaction";
const NOT_SECURED: &str = "Timed out while waiting for the replicas or the AOF of the target";

/// Something for the caller to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// Send this to the source.
    Send(Step),
    /// Call [`Import::handle_secured`] when the replicas and the AOF have everything that is applied now.
    Secure {
        /// Whether no client waits, so that there is time for an fsync.
        has_time: bool,
    },
    /// Take the slots. Nothing follows.
    Take {
        /// The epoch that the source has told, or 0.
        epoch: u64,
        /// When the source was asked for the slots.
        asked_ms: u64,
    },
    /// The import has failed for this reason. Nothing follows.
    Fail(String),
}

/// One import, from the reply to ESTABLISH on.
#[derive(Debug)]
pub struct Import {
    state: State,
    /// `repl-timeout`.
    timeout_ms: u64,
    began_ms: u64,
    heard_ms: u64,
    acked_ms: u64,
    /// While the target catches up, the time at which it goes on in any case.
    caught_up_by_ms: Option<u64>,
    /// While keys are being secured, the time at which that is given up.
    secured_by_ms: Option<u64>,
    asked_ms: u64,
    epoch: u64,
    outputs: VecDeque<Output>,
}

impl Import {
    /// Returns an import that fails when the source is silent for `timeout_ms`.
    pub fn new(now_ms: u64, timeout_ms: u64) -> Import {
        Import {
            state: State::WaitingForAck,
            timeout_ms,
            began_ms: now_ms,
            heard_ms: now_ms,
            acked_ms: now_ms,
            caught_up_by_ms: None,
            secured_by_ms: None,
            asked_ms: 0,
            epoch: 0,
            outputs: VecDeque::new(),
        }
    }

    /// Returns the state, as operators see it.
    pub fn state(&self) -> State {
        self.state
    }

    /// Returns whether the source may send keys and writes now.
    pub fn takes_writes(&self) -> bool {
        match self.state {
            State::WaitingForAck | State::ReceivingSnapshot => true,
            State::WaitingForPaused => self.secured_by_ms.is_none(),
            _ => false,
        }
    }

    /// Returns whether the source has been silent for so long that it may be lost.
    pub fn is_source_silent(&self, now_ms: u64) -> bool {
        now_ms > self.heard_ms + SUSPECTED_MS.min(self.timeout_ms)
    }

    /// Notes that bytes have come, or that they are not read because the node is behind.
    pub fn handle_heard(&mut self, now_ms: u64) {
        self.heard_ms = now_ms;
    }

    /// Takes a step of the source (rule 1).
    pub fn handle_step(&mut self, now_ms: u64, step: &Step) {
        match (step, self.state, self.secured_by_ms) {
            (_, State::FailoverGranted | State::CleaningUp, _) => {}
            (Step::Ack, State::WaitingForAck, _) => self.state = State::ReceivingSnapshot,
            (Step::Ack, ..) => {}
            (Step::Capa(abilities), ..) => {
                let told = abilities.iter().find_map(|word| word.strip_prefix("epoch=")?.parse().ok());
                self.epoch = told.unwrap_or(self.epoch);
                if let Some(why) = step.told_failure() {
                    self.fail(&format!("The source has ended the job: {why}"));
                }
            }
            (Step::SnapshotEof, State::ReceivingSnapshot, None) if self.caught_up_by_ms.is_none() => {
                self.caught_up_by_ms = Some(now_ms + LEAST_CATCH_UP_MS.max(now_ms - self.began_ms))
            }
            (Step::Paused, State::WaitingForPaused, None) => self.secure(now_ms + PAUSED_WAIT_MS, false),
            (Step::FailoverGranted, State::FailoverRequested, _) => {
                self.state = State::FailoverGranted;
                self.outputs.push_back(Output::Take { epoch: self.epoch, asked_ms: self.asked_ms });
            }
            _ => self.fail(OUT_OF_ORDER),
        }
    }

    /// Takes the number of bytes that have come and are not applied. To be called whenever that changes, and with
    /// [`Import::handle_time`].
    pub fn handle_unapplied(&mut self, now_ms: u64, bytes: u64) {
        if self.caught_up_by_ms.take_if(|by_ms| bytes <= CAUGHT_UP_BYTES || now_ms >= *by_ms).is_some() {
            self.secure(now_ms + self.timeout_ms, true);
        }
    }

    /// Notes that what [`Output::Secure`] has asked for is done.
    pub fn handle_secured(&mut self, now_ms: u64) {
        let (state, request) = match (self.secured_by_ms.take(), self.state) {
            (Some(_), State::ReceivingSnapshot) => (State::WaitingForPaused, Step::RequestPause),
            (Some(_), State::WaitingForPaused) => (State::FailoverRequested, Step::RequestFailover),
            _ => return,
        };
        (self.state, self.asked_ms) = (state, now_ms);
        self.outputs.push_back(Output::Send(request));
    }

    /// Sends ACKs, and ends waits that take too long. To be called at least ten times a second.
    pub fn handle_time(&mut self, now_ms: u64) {
        match self.state {
            State::FailoverGranted | State::CleaningUp => {}
            _ if self.secured_by_ms.is_some_and(|by_ms| now_ms > by_ms) => self.fail(NOT_SECURED),
            _ if now_ms > self.heard_ms + self.timeout_ms => self.fail(SILENT),
            State::WaitingForAck => {}
            _ if now_ms >= self.acked_ms + ACK_EVERY_MS => {
                self.acked_ms = now_ms;
                self.outputs.push_back(Output::Send(Step::Ack));
            }
            _ => {}
        }
    }

    /// Notes that the source has sent a write. After PAUSED that ends the import, because no replica would be asked for it.
    pub fn handle_write(&mut self) {
        if !self.takes_writes() && self.state != State::CleaningUp {
            self.fail(OUT_OF_ORDER);
        }
    }

    /// Returns the next thing to do.
    pub fn poll_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    fn secure(&mut self, by_ms: u64, has_time: bool) {
        self.secured_by_ms = Some(by_ms);
        self.outputs.push_back(Output::Secure { has_time });
    }

    fn fail(&mut self, why: &str) {
        (self.state, self.caught_up_by_ms) = (State::CleaningUp, None);
        self.outputs = [Output::Fail(why.to_owned())].into();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outputs(import: &mut Import) -> Vec<Output> {
        std::iter::from_fn(|| import.poll_output()).collect()
    }

    /// Returns an import that has got PAUSED at 10 ms.
    fn paused() -> Import {
        let mut import = Import::new(0, 60_000);
        import.handle_step(0, &Step::Ack);
        import.handle_step(0, &Step::SnapshotEof);
        import.handle_unapplied(0, 0);
        assert_eq!(outputs(&mut import), [Output::Secure { has_time: true }]);
        import.handle_write();
        import.handle_secured(5);
        assert_eq!(outputs(&mut import), [Output::Send(Step::RequestPause)]);
        import.handle_step(10, &Step::Paused);
        assert_eq!(outputs(&mut import), [Output::Secure { has_time: false }]);
        import
    }

    #[test]
    fn the_target_catches_up_before_the_pause_for_as_long_as_the_snapshot_took() {
        for (now_ms, bytes) in [(3_001, CAUGHT_UP_BYTES), (6_000, u64::MAX)] {
            let mut import = Import::new(0, 60_000);
            import.handle_step(0, &Step::Ack);
            import.handle_unapplied(1, 0);
            import.handle_step(3_000, &Step::SnapshotEof);
            import.handle_unapplied(now_ms - 1, CAUGHT_UP_BYTES + 1);
            import.handle_write();
            assert_eq!(outputs(&mut import), []);
            (0..2).for_each(|_| import.handle_unapplied(now_ms, bytes));
            assert_eq!(outputs(&mut import), [Output::Secure { has_time: true }]);
        }
    }

    #[test]
    fn a_source_counts_as_silent_after_a_few_acks_or_the_timeout() {
        let mut import = Import::new(0, 60_000);
        import.handle_heard(5);
        assert!(!import.is_source_silent(5 + SUSPECTED_MS) && import.is_source_silent(6 + SUSPECTED_MS));
        assert!(Import::new(0, 1000).is_source_silent(1001));
    }

    #[test]
    fn the_slots_are_asked_for_when_the_keys_are_secured() {
        let mut import = paused();
        import.handle_secured(20);
        import.handle_step(21, &Step::Capa(vec!["other".into(), "epoch=7".into()]));
        import.handle_step(21, &Step::FailoverGranted);
        let take = Output::Take { epoch: 7, asked_ms: 20 };
        assert_eq!(outputs(&mut import), [Output::Send(Step::RequestFailover), take]);
    }

    #[test]
    fn a_pause_ends_with_a_slow_replica_an_early_grant_or_a_write() {
        type Event = fn(&mut Import);
        let events: [(Event, &str); 3] = [
            (|import| import.handle_time(11 + PAUSED_WAIT_MS), NOT_SECURED),
            (|import| import.handle_step(11, &Step::FailoverGranted), OUT_OF_ORDER),
            (Import::handle_write, OUT_OF_ORDER),
        ];
        for (event, why) in events {
            let mut import = paused();
            event(&mut import);
            import.handle_secured(5_000);
            assert_eq!(outputs(&mut import), [Output::Fail(why.into())]);
        }
    }

    #[test]
    fn the_reason_of_the_source_is_kept_in_one_line() {
        let mut import = paused();
        import.handle_step(11, &Step::failure("no\r\nroom"));
        assert_eq!(outputs(&mut import), [Output::Fail("The source has ended the job: no??room".into())]);
    }

    #[test]
    fn acks_begin_after_the_first_of_the_source_and_silence_ends_the_import() {
        let mut import = Import::new(0, 5_000);
        import.handle_time(2_000);
        assert_eq!(outputs(&mut import), []);
        import.handle_heard(2_000);
        import.handle_step(2_000, &Step::Ack);
        import.handle_time(7_000);
        assert_eq!(outputs(&mut import), [Output::Send(Step::Ack)]);
        import.handle_time(7_001);
        assert_eq!(outputs(&mut import), [Output::Fail(SILENT.into())]);
    }
}
