//! Lets a core's writes pass at the rate that the hub allows for a slow replica (`replication::Throttle`).
//!
//! ```text
//!     open --the rate is used up--> waits --that time has come--> lets a portion pass --> rests --.
//!       ^                             ^-------------------- the rate is used up ------------------|
//!       '------------------------------------------------- it is not, and no write waits ---------'
//! ```
//!
//! 1. A core waits for the time that it saw first, whatever other cores use up meanwhile. So all cores get their turns.
//! 2. The gate stays shut while a write waits at it, so that new writes do not overtake.
//! 3. A batch that has passed meets the gate of no core again. Otherwise a pipeline would wait at each change of cores.
//! 4. Large values can use up the rate for long. Meanwhile portions of small writes pass.

use crate::message::batch::Batch;
use crate::waits::{Parked, Queue};
use replication::Allowance;
use state::statistics::WaitReason;
use std::collections::VecDeque;

/// A portion has the commands that use up so many milliseconds of the rate.
const PORTION_MS: u64 = 4;
/// A core that waits lets small writes pass after so many milliseconds (rule 4).
const SMALL_EVERY_MS: u64 = 100;

/// How much of the waiting commands may pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Portion {
    pub bytes: usize,
    /// Whether the last batch may go beyond that.
    may_exceed: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum State {
    #[default]
    Open,
    /// Until this time, and small writes until the other one. Both are unix milliseconds.
    Waits { until_ms: u64, small_ms: u64 },
    /// Until this time, so that the hub can count the last portion.
    Rests(u64),
}

/// A core's gate for the writes that a replica slows down.
#[derive(Debug, Default)]
pub(crate) struct ThrottleGate {
    /// What the hub allows. The shell tells that.
    pub allowance: Allowance,
    state: State,
}

impl ThrottleGate {
    /// Returns whether there is anything to decide.
    #[inline]
    pub fn is_in_use(&self) -> bool {
        self.allowance.rate != 0 || self.state != State::Open
    }

    /// Returns until when the gate is shut at least, in unix milliseconds, if it is shut.
    pub fn shut_until_ms(&self) -> Option<u64> {
        match self.state {
            State::Open => None,
            State::Waits { until_ms, small_ms } => Some(until_ms.min(small_ms)),
            State::Rests(until_ms) => Some(until_ms),
        }
    }

    /// At the beginning of a turn: opens or shuts the gate. Returns what may pass, if it is the turn of writes that wait.
    pub fn poll_portion(&mut self, now_ms: u64, has_waiting: impl Fn() -> bool) -> Option<Portion> {
        let Allowance { rate, used_until_ms } = self.allowance;
        let bytes = (rate * PORTION_MS / 1000) as usize;
        // A time that is further away is from before the clock was set back.
        let is_near = |at_ms: u64| at_ms > now_ms && at_ms - now_ms <= SMALL_EVERY_MS;
        let waits = |until_ms| State::Waits { until_ms, small_ms: now_ms + SMALL_EVERY_MS };
        let rests = (State::Rests(now_ms + 1), Some(Portion { bytes, may_exceed: true }));
        let (state, portion) = match self.state {
            _ if rate == 0 => (State::Open, None),
            State::Rests(until_ms) if is_near(until_ms) => return None,
            State::Waits { until_ms, small_ms } if until_ms.min(used_until_ms) > now_ms => {
                if is_near(small_ms) {
                    return None;
                }
                (waits(until_ms), Some(Portion { bytes: bytes / 2, may_exceed: false }))
            }
            State::Waits { .. } if has_waiting() => rests,
            _ if used_until_ms > now_ms => (waits(used_until_ms), None),
            State::Rests(_) if has_waiting() => rests,
            _ => (State::Open, None),
        };
        self.state = state;
        portion
    }
}

impl Portion {
    /// Takes the first batches that wait at the gate, and lets them pass (rule 3).
    pub fn take(mut self, parked: &mut Parked) -> VecDeque<Box<Batch>> {
        let mut batches = parked.take_if(Queue::Gate, |batch| {
            if self.bytes == 0 || batch.waiting.reason() != Some(WaitReason::SlowReplica) {
                return false;
            }
            let own = (batch.next..batch.commands.len()).map(|at| batch.commands.args(at).sent_len()).sum();
            let fits = own <= self.bytes;
            self.bytes = self.bytes.saturating_sub(own);
            fits || self.may_exceed
        });
        batches.iter_mut().for_each(|batch| batch.session.has_passed_throttle = true);
        // This gate is not stuck, although it stays shut.
        parked.gate_ticks = 0;
        batches
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WHOLE: Option<Portion> = Some(Portion { bytes: 4_000, may_exceed: true });
    const SMALL: Option<Portion> = Some(Portion { bytes: 2_000, may_exceed: false });

    fn used_until(gate: &mut ThrottleGate, used_until_ms: u64) {
        gate.allowance = Allowance { rate: 1_000_000, used_until_ms };
    }

    #[test]
    fn a_core_gets_its_turn_although_others_use_up_the_rate() {
        let mut gate = ThrottleGate::default();
        used_until(&mut gate, 110);
        assert_eq!((gate.poll_portion(100, || false), gate.shut_until_ms()), (None, Some(110)));
        used_until(&mut gate, 130);
        let portions = [109, 110, 110, 111].map(|now_ms| gate.poll_portion(now_ms, || true));
        assert_eq!((portions, gate.shut_until_ms()), ([None, WHOLE, None, None], Some(130)));
    }

    #[test]
    fn the_gate_opens_when_no_write_waits_or_the_rate_has_no_limit() {
        let mut gate = ThrottleGate::default();
        used_until(&mut gate, 110);
        assert_eq!([100, 110, 111].map(|now_ms| gate.poll_portion(now_ms, || true)), [None, WHOLE, WHOLE]);
        assert_eq!((gate.poll_portion(112, || false), gate.shut_until_ms()), (None, None));
        used_until(&mut gate, 500);
        gate.poll_portion(113, || false);
        gate.allowance = Allowance::default();
        assert!(gate.is_in_use() && gate.poll_portion(114, || true).is_none() && !gate.is_in_use());
    }

    #[test]
    fn small_writes_pass_during_a_long_pause() {
        let mut gate = ThrottleGate::default();
        used_until(&mut gate, 1_250);
        let portions = [1_000, 1_099, 1_100, 1_101, 1_200, 1_250].map(|ms| gate.poll_portion(ms, || true));
        assert_eq!(portions, [None, None, SMALL, None, SMALL, WHOLE]);
    }

    #[test]
    fn a_wait_ends_early_if_the_hub_says_so_after_the_clock_is_set_back() {
        let mut gate = ThrottleGate::default();
        used_until(&mut gate, 60_050);
        assert_eq!([60_000, 5].map(|now_ms| gate.poll_portion(now_ms, || true)), [None, SMALL]);
        used_until(&mut gate, 55);
        assert_eq!([54, 55].map(|now_ms| gate.poll_portion(now_ms, || true)), [None, WHOLE]);
    }
}
