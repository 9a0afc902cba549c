//! Whether a core has time left. One that has none leaves the work on the log to other threads.

/// A core is busy if it was awake for more than so many percent of the last tick.
const BUSY_PERCENT: u64 = 70;

/// All times are microseconds.
#[derive(Debug, Default)]
pub struct Load {
    /// The time of the last look, and how long the thread had been awake until then.
    last: (u64, u64),
    is_busy: bool,
}

impl Load {
    /// Takes the time of the monotonic clock, and how long the core's thread has been awake so far.
    pub fn note_awake(&mut self, now_us: u64, awake_us: u64) {
        let (at_us, before_us) = std::mem::replace(&mut self.last, (now_us, awake_us));
        self.is_busy = awake_us.saturating_sub(before_us) * 100 > (now_us - at_us) * BUSY_PERCENT;
    }

    /// Returns whether the core was busy at the last look.
    pub fn is_busy(&self) -> bool {
        self.is_busy
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_last_tick_counts() {
        let mut load = Load::default();
        let looks = [(100, 70), (200, 141), (300, 150)].map(|(now_us, awake_us)| {
            load.note_awake(now_us, awake_us);
            load.is_busy()
        });
        assert_eq!(looks, [false, true, false]);
    }
}
