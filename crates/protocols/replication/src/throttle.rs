//! Decides how fast clients may write while a replica is behind (`repl-throttling-enabled`).
//!
//! ```text
//!     bytes that wait for the replica   0     1/8     1/4     1/2     3/4     7/8    its output limit
//!                                              '- ends  '- begins
//!     allowed, as a part of its speed          7/4     3/2      1      1/2     1/4    1/4
//!
//!     each replica's Intake --the lowest rate--> Throttle <--the offset of the stream
//!                                                   '--Allowance--> cores
//! ```
//!
//! 1. The rate follows from the speed of the replica and from what waits for it. So that settles at half of the limit. A speed that is
//!    measured too low does little harm: the replica then catches up, which ends the throttling.
//! 2. The rate is never below [`LEAST_RATE`]. A replica that takes less than that does not count, and runs into its limit.
//! 3. Writes are paid for afterwards: when the stream has grown by more than the rate allows, the next writes wait for the difference.
//!    What would take longer than [`LONGEST_PAUSE_MS`] is forgiven.
//!
//! Not here: which commands wait, and in what order (`node`).

/// Writes are never slowed below so many bytes a second.
const LEAST_RATE: u64 = 1 << 20;
/// For so many milliseconds a replica may take less than [`LEAST_RATE`], and still counts.
const PATIENCE_MS: u64 = 2_000;
/// A replica's speed is an average over about so many milliseconds, because sockets take bytes in bursts.
const AVERAGE_MS: u64 = 1_000;
/// The shortest time over which a speed is measured.
const SAMPLE_MS: u64 = 50;
/// The writes so far never use up the rate for longer than this. It takes a large value on each of many cores to get there.
const LONGEST_PAUSE_MS: u64 = 3_000;
/// For so many milliseconds an unused rate is saved up, because cores wake late.
const CREDIT_MS: u64 = 10;

/// How far a replica is that gets the stream.
#[derive(Clone, Copy, Debug)]
pub struct Lag {
    /// The offset up to which it has been sent the stream.
    pub sent: u64,
    /// How many bytes wait for it.
    pub pending: u64,
}

/// How much a replica had been sent at some time.
#[derive(Clone, Copy, Debug)]
struct Mark {
    sent: u64,
    at_ms: u64,
}

/// How fast one replica takes the stream.
#[derive(Debug, Default)]
pub struct Intake {
    /// Bytes a second.
    speed: u64,
    measured: Option<Mark>,
    /// While the replica is behind: where the time began in which it has to take enough (rule 2).
    trial: Option<Mark>,
    has_failed_trial: bool,
}

impl Intake {
    /// Takes the state of the replica and its output limit. Returns to how many bytes a second it slows the stream, if it does.
    pub fn handle_lag(&mut self, lag: Lag, limit: u64, now_ms: u64) -> Option<u64> {
        let now = Mark { sent: lag.sent, at_ms: now_ms };
        self.measure(now);
        if lag.pending < limit / if self.trial.is_some() { 8 } else { 4 } {
            (self.trial, self.has_failed_trial) = (None, false);
            return None;
        }
        let trial = self.trial.get_or_insert(now);
        let has_enough = now.sent - trial.sent >= LEAST_RATE * PATIENCE_MS / 1000;
        if has_enough || now_ms.abs_diff(trial.at_ms) > PATIENCE_MS {
            (*trial, self.has_failed_trial) = (now, !has_enough);
        }
        let part = (2.0 - 2.0 * lag.pending as f64 / limit as f64).max(0.25);
        (!self.has_failed_trial).then_some(((self.speed as f64 * part) as u64).max(LEAST_RATE))
    }

    fn measure(&mut self, now: Mark) {
        let last = self.measured.get_or_insert(now);
        let ms = now.at_ms.abs_diff(last.at_ms);
        if ms >= SAMPLE_MS {
            let (speed, weight) = ((now.sent - last.sent) * 1000 / ms, ms.min(AVERAGE_MS));
            self.speed = (self.speed * (AVERAGE_MS - weight) + speed * weight) / AVERAGE_MS;
            *last = now;
        }
    }
}

/// What the clients of all cores may write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Allowance {
    /// Bytes of the stream in a second; 0 means no limit.
    pub rate: u64,
    /// The writes so far have used that rate up until this time, in unix milliseconds.
    pub used_until_ms: u64,
}

/// Keeps the account of the stream's growth (rule 3).
#[derive(Debug, Default)]
pub struct Throttle {
    rate: u64,
    offset: u64,
    at_ms: u64,
    /// By how many bytes the stream was ahead of the rate then. It is no time, so that a better rate shortens a pause.
    excess: i64,
}

impl Throttle {
    /// Returns what clients may write.
    pub fn allowance(&self) -> Allowance {
        let pause_ms = (self.excess.max(0) as u64 * 1000).checked_div(self.rate).unwrap_or(0);
        Allowance { rate: self.rate, used_until_ms: if pause_ms > 0 { self.at_ms + pause_ms } else { 0 } }
    }

    /// Takes the lowest rate that a replica asks for, and the offset of the stream. Returns whether throttling begins.
    pub fn handle_stream(&mut self, rate: Option<u64>, offset: u64, now_ms: u64) -> bool {
        let last = std::mem::take(self);
        let Some(rate) = rate else { return false };
        *self = Throttle { rate, offset, at_ms: now_ms, excess: 0 };
        if last.rate == 0 {
            return true;
        }
        let bytes_in = |ms: u64| (rate * ms.min(LONGEST_PAUSE_MS) / 1000) as i64;
        let left = (last.excess - bytes_in(now_ms.saturating_sub(last.at_ms))).max(-bytes_in(CREDIT_MS));
        self.excess = (left + offset.saturating_sub(last.offset) as i64).min(bytes_in(LONGEST_PAUSE_MS));
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MB: u64 = 1 << 20;
    const LIMIT: u64 = 64 * MB;

    /// A primary with one replica, which is looked at each millisecond.
    #[derive(Default)]
    struct Link {
        intake: Intake,
        throttle: Throttle,
        now_ms: u64,
        offset: u64,
        sent: u64,
        most_pending: u64,
        longest_pause_ms: u64,
        beginnings: u64,
    }

    impl Link {
        /// Lets clients write up to `demand` bytes a second, of which the replica takes `speed`, in one piece every `burst_ms`.
        /// Returns how much they have written in a second.
        fn run(&mut self, seconds: u64, demand: u64, speed: u64, burst_ms: u64) -> u64 {
            let (before, mut written_ms) = (self.offset, self.now_ms);
            for _ in 0..seconds * 1000 {
                self.now_ms += 1;
                if self.throttle.allowance().used_until_ms <= self.now_ms {
                    self.offset += demand / 1000;
                    written_ms = self.now_ms;
                }
                if self.now_ms.is_multiple_of(burst_ms) {
                    self.sent = self.offset.min(self.sent + speed * burst_ms / 1000);
                }
                let lag = Lag { sent: self.sent, pending: self.offset - self.sent };
                let rate = self.intake.handle_lag(lag, LIMIT, self.now_ms);
                let begins = self.throttle.handle_stream(rate, self.offset, self.now_ms);
                self.beginnings += u64::from(begins);
                self.most_pending = self.most_pending.max(lag.pending);
                self.longest_pause_ms = self.longest_pause_ms.max(self.now_ms - written_ms);
            }
            (self.offset - before) / seconds
        }

        fn is_throttled(&self) -> bool {
            self.throttle.allowance() != Allowance::default()
        }
    }

    #[test]
    fn a_replica_that_keeps_up_slows_nobody() {
        let mut link = Link::default();
        link.run(10, 100 * MB, 101 * MB, 100);
        assert_eq!(link.beginnings, 0);
    }

    #[test]
    fn writes_settle_at_the_speed_of_the_replica_and_below_its_limit() {
        for (demand, speed, burst_ms) in [(2000, 500, 1), (100, 90, 1), (100, 20, 200), (20, 2, 700)] {
            let mut link = Link::default();
            link.run(70, demand * MB, speed * MB, burst_ms);
            let rate = link.run(70, demand * MB, speed * MB, burst_ms);
            assert!(rate.abs_diff(speed * MB) < speed * MB / 50, "{rate} for {speed} MB");
            assert!(link.most_pending < LIMIT * 2 / 3, "{} for {speed} MB", link.most_pending);
            assert!(link.longest_pause_ms < 100, "{} ms for {speed} MB", link.longest_pause_ms);
        }
    }

    #[test]
    fn the_rate_follows_a_replica_that_becomes_slower_and_ends_when_it_has_caught_up() {
        let mut link = Link::default();
        link.run(10, 200 * MB, 100 * MB, 1);
        link.run(30, 200 * MB, 10 * MB, 1);
        assert!(link.is_throttled() && link.most_pending < LIMIT * 5 / 4, "{}", link.most_pending);
        assert!(link.offset - link.sent < LIMIT * 2 / 3);
        link.run(5, 200 * MB, 400 * MB, 1);
        assert!(!link.is_throttled());
    }

    #[test]
    fn a_replica_that_is_frozen_or_trickles_counts_for_two_seconds() {
        for speed in [0, MB / 10, MB * 9 / 10] {
            let mut link = Link::default();
            link.run(10, 100 * MB, 10 * MB, 1);
            assert!(link.run(1, 100 * MB, speed, 1) >= LEAST_RATE && link.is_throttled());
            link.run(3, 100 * MB, speed, 1);
            assert!(!link.is_throttled());
            assert_eq!(link.run(20, 100 * MB, speed, 1), 100 * MB / 1000 * 1000);
        }
    }

    #[test]
    fn a_replica_counts_again_when_it_goes_on() {
        let mut link = Link::default();
        link.run(4, 20 * MB, 0, 1);
        assert!(!link.is_throttled());
        link.run(20, 20 * MB, 10 * MB, 1);
        assert!(link.is_throttled() && link.offset - link.sent < LIMIT * 2 / 3);
    }

    #[test]
    fn a_pause_follows_the_rate_and_has_a_limit() {
        let mut throttle = Throttle::default();
        let mut until_ms = |rate: u64, offset: u64, now_ms: u64| {
            throttle.handle_stream(Some(rate * MB), offset * MB, now_ms);
            throttle.allowance().used_until_ms
        };
        assert_eq!(until_ms(1, 900, 60_000), 0, "earlier writes are not paid for");
        assert_eq!([until_ms(1, 902, 60_000), until_ms(10, 902, 60_000)], [62_000, 60_200]);
        assert_eq!(until_ms(1, 1400, 60_000), 60_000 + LONGEST_PAUSE_MS);
        assert_eq!(until_ms(1, 1400, 1_000), 1_000 + LONGEST_PAUSE_MS, "the clock is set back");
    }
}
