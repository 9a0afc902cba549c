//! Decides whether the disk is quick enough that a core may write to the AOF by itself.
//!
//! The clients of that core wait meanwhile. After a slow write, another thread writes for twenty times as long, so that they
//! wait for a twentieth of the time at most. A core fsyncs only on a quick disk. On a slower one,
//! [group commit](crate::group_commit) gains more than the wake-ups of other threads cost.

/// A write that takes longer is slow, and so are fsyncs that take longer on average; microseconds.
const QUICK_US: u64 = 1_000;
const REST_TIMES: u64 = 20;
const MOST_REST_US: u64 = 60_000_000;

/// All times are those of the monotonic clock, in microseconds.
#[derive(Debug, Default)]
pub struct WritePace {
    rests_until_us: u64,
    /// A moving average of about eight fsyncs.
    fsync_us: u64,
}

impl WritePace {
    /// Notes a write of any thread that has ended at `now_us`.
    pub fn handle_write(&mut self, took_us: u64, now_us: u64) {
        if took_us > QUICK_US {
            let until_us = now_us + took_us.saturating_mul(REST_TIMES).min(MOST_REST_US);
            self.rests_until_us = self.rests_until_us.max(until_us);
        }
    }

    /// Notes an fsync of any thread for which replies have waited.
    pub fn handle_fsync(&mut self, took_us: u64) {
        self.fsync_us = self.fsync_us - self.fsync_us / 8 + took_us / 8;
    }

    /// Returns whether cores may fsync, if they may write.
    pub fn has_quick_fsyncs(&self) -> bool {
        self.fsync_us <= QUICK_US
    }

    /// Returns whether cores may write.
    pub fn is_quick(&self, now_us: u64) -> bool {
        now_us >= self.rests_until_us
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_few_fsyncs_decide() {
        let mut pace = WritePace::default();
        let phases = [(20, 400), (1, 2_000), (20, 2_000), (20, 400)].map(|(count, took_us)| {
            (0..count).for_each(|_| pace.handle_fsync(took_us));
            pace.has_quick_fsyncs()
        });
        assert_eq!(phases, [true, true, false, true]);
    }

    #[test]
    fn a_slow_write_is_followed_by_a_rest_that_later_writes_do_not_shorten() {
        let mut pace = WritePace::default();
        pace.handle_write(QUICK_US, 5_000);
        assert!(pace.is_quick(5_000));
        pace.handle_write(10_000, 20_000);
        pace.handle_write(2_000, 30_000);
        assert_eq!([pace.is_quick(219_999), pace.is_quick(220_000)], [false, true]);
        pace.handle_write(u64::MAX, 300_000);
        assert!(pace.is_quick(300_000 + MOST_REST_US));
    }
}
