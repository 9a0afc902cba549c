//! Decides for how long all cores stay active for long scripts, queries and index builds.
//!
//! ```text
//!     a rare script      | work | as long again |   parked ..
//!     frequent ones      | work |..| work |..| work | as long as the work, less the breaks |
//! ```
//!
//! Other commands cost more while all cores are active. So that time is in proportion to the long work.

use super::Period;

/// The shortest time for which the cores stay active afterwards. In it, the next one of frequent scripts becomes long.
const LEAST_AFTER_MS: u64 = 20;
const MOST_AFTER_MS: u64 = 1_000;

/// The long work of all cores.
#[derive(Debug, Default)]
pub(super) struct LongWork {
    /// The cores that have such work, one bit each.
    cores: u64,
    /// When the present work began, less the time for which the cores were still wanted then.
    since_ms: u64,
    after: Period,
}

impl LongWork {
    /// Returns whether all cores are to be active.
    #[inline]
    pub fn wants_all(&self, now_ms: u64) -> bool {
        self.cores != 0 || !self.after.is_over(now_ms)
    }

    /// Notes whether a core has long work.
    pub fn set(&mut self, core: u8, has_work: bool, now_ms: u64) {
        if self.cores == 0 {
            self.since_ms = now_ms.saturating_sub(self.after.left_ms(now_ms));
        }
        self.cores = self.cores & !(1 << core) | u64::from(has_work) << core;
        let length_ms = now_ms.abs_diff(self.since_ms).clamp(LEAST_AFTER_MS, MOST_AFTER_MS);
        self.after = Period { since_ms: now_ms, length_ms };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_cores_are_wanted_during_the_work_and_as_long_again() {
        let mut work = LongWork::default();
        for (from_ms, length_ms, after_ms) in [(10_000, 1, 20), (20_000, 300, 300), (30_000, 5_000, 1_000)] {
            let end_ms = from_ms + length_ms;
            [0, 63].into_iter().for_each(|core| work.set(core, true, from_ms));
            work.set(0, false, from_ms);
            assert!(work.wants_all(end_ms));
            work.set(63, false, end_ms);
            assert!(work.wants_all(end_ms + after_ms - 1) && !work.wants_all(end_ms + after_ms));
        }
    }

    #[test]
    fn breaks_use_up_the_time_that_work_has_earned() {
        let mut work = LongWork::default();
        for (from_ms, length_ms) in [(1_000, 100), (1_110, 100), (1_360, 30)] {
            work.set(1, true, from_ms);
            work.set(1, false, from_ms + length_ms);
        }
        assert!(work.wants_all(1_459) && !work.wants_all(1_460));
    }
}
