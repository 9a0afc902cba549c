//! Decides when replicas get a ping, and when the log ends for lack of replicas. Times are unix milliseconds.

use state::replication::Traffic;

/// The timers of replication.
#[derive(Default)]
pub struct Timers {
    /// When the last replica went away.
    pub alone_since_ms: u64,
    /// When the replicas got their last ping, or the first of them came.
    pub pinged_ms: u64,
    second_ms: u64,
    throttle_notice_ms: u64,
    /// What the links to the primary and to replicas carry in a second, and what they had carried in all a second ago.
    pub traffic: Traffic,
    carried: Traffic,
}

impl Timers {
    /// Returns whether there has been no replica for longer than `repl-backlog-ttl`, if there is none.
    pub fn is_backlog_expired(&self, ttl_ms: u64, now_ms: u64) -> bool {
        ttl_ms > 0 && now_ms.saturating_sub(self.alone_since_ms) > ttl_ms
    }

    /// Returns whether another second has passed, and counts its traffic then. `carried` is all traffic so far.
    pub fn poll_second(&mut self, carried: Traffic, now_ms: u64) -> bool {
        let has_passed = poll_period(&mut self.second_ms, 1000, now_ms);
        if has_passed {
            let then = std::mem::replace(&mut self.carried, carried);
            // CONFIG RESETSTAT may have set the counters to zero.
            self.traffic.received = carried.received.saturating_sub(then.received);
            self.traffic.sent = carried.sent.saturating_sub(then.sent);
        }
        has_passed
    }

    /// Returns whether the replicas have to get a ping.
    pub fn poll_ping(&mut self, period_ms: u64, now_ms: u64) -> bool {
        poll_period(&mut self.pinged_ms, period_ms, now_ms)
    }

    /// Returns whether the log may tell that writes are slowed down. That can begin several times a second.
    pub fn poll_throttle_notice(&mut self, now_ms: u64) -> bool {
        poll_period(&mut self.throttle_notice_ms, 60_000, now_ms)
    }
}

fn poll_period(last_ms: &mut u64, period_ms: u64, now_ms: u64) -> bool {
    // A clock that is set back must not stop pings and acknowledgements.
    let is_over = now_ms.abs_diff(*last_ms) >= period_ms;
    *last_ms = if is_over { now_ms } else { *last_ms };
    is_over
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_backlog_expires_after_its_time_unless_that_is_zero() {
        let timers = Timers { alone_since_ms: 1_000, ..Timers::default() };
        assert!(!timers.is_backlog_expired(5_000, 6_000) && timers.is_backlog_expired(5_000, 6_001));
        assert!(!timers.is_backlog_expired(0, u64::MAX) && !timers.is_backlog_expired(5_000, 0));
    }

    #[test]
    fn a_ping_is_due_a_period_after_the_last_one() {
        let mut timers = Timers { pinged_ms: 500, ..Timers::default() };
        let due = [10_499, 10_550, 10_650, 20_549, 20_550].map(|now_ms| timers.poll_ping(10_000, now_ms));
        assert_eq!(due, [false, true, false, false, true]);
    }

    #[test]
    fn pings_go_on_when_the_clock_is_set_back() {
        let mut timers = Timers { pinged_ms: 3_600_000, ..Timers::default() };
        assert_eq!([0, 9_999, 10_000].map(|now_ms| timers.poll_ping(10_000, now_ms)), [true, false, true]);
    }

    #[test]
    fn traffic_is_that_of_the_last_second_and_survives_a_reset() {
        let mut timers = Timers::default();
        let sent = [(100, 1_000), (130, 1_900), (150, 2_000), (7, 3_000)].map(|(sent, now_ms)| {
            timers.poll_second(Traffic { received: 0, sent }, now_ms);
            timers.traffic.sent
        });
        assert_eq!(sent, [100, 100, 50, 0]);
    }
}
