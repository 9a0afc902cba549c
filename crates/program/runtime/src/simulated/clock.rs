//! The monotonic clock of a simulated host. All times are microseconds.

/// A clock that has run at one rate since some moment.
#[derive(Clone, Copy)]
pub(super) struct Clock {
    /// The true time of that moment.
    since_us: u64,
    /// What the clock showed then.
    shown_us: u64,
    percent: u64,
}

impl Clock {
    /// A clock that shows the true time.
    pub const TRUE: Clock = Clock { since_us: 0, shown_us: 0, percent: 100 };

    /// Returns what the clock shows at a true time.
    pub fn read(self, now_us: u64) -> u64 {
        self.shown_us + (now_us - self.since_us) * self.percent / 100
    }

    /// Returns the first true time at which the clock shows `at_us`, if its rate stays.
    pub fn when_shows(self, at_us: u64) -> u64 {
        match (at_us.saturating_sub(self.shown_us), self.percent) {
            (0, _) => self.since_us,
            (_, 0) => u64::MAX,
            (left_us, percent) => self.since_us.saturating_add(left_us.saturating_mul(100).div_ceil(percent)),
        }
    }

    pub fn set_rate(&mut self, now_us: u64, percent: u64) {
        *self = Clock { since_us: now_us, shown_us: self.read(now_us), percent };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_alarm_rings_when_the_clock_first_shows_its_time() {
        let mut clock = Clock::TRUE;
        clock.set_rate(1_000, 0);
        assert_eq!((clock.read(5_000), clock.when_shows(1_001)), (1_000, u64::MAX));
        for (now_us, percent) in [(5_000, 7), (6_000, 96), (7_000, 300)] {
            clock.set_rate(now_us, percent);
            let at_us = clock.read(now_us) + 100;
            let rings_us = clock.when_shows(at_us);
            assert!(clock.read(rings_us - 1) < at_us && at_us <= clock.read(rings_us));
        }
    }
}
