//! The time of the state machine: the wall clock, except that it never goes back.
//!
//! The machine measures its timeouts by this time, and other nodes read it in gossip as unix time. With the wall clock itself, no
//! node would be pinged, suspected or elected until a clock that was set back had made up for that. From such a step on, this
//! time stays ahead of the wall clock. Other nodes ignore times in the future, which costs only some more pings.

/// Unix milliseconds that never go back.
#[derive(Default)]
pub(super) struct Clock {
    last_ms: u64,
    /// How far the wall clock has been set back, in all.
    ahead_ms: u64,
}

impl Clock {
    /// Returns the time.
    pub fn now_ms(&mut self) -> u64 {
        self.advance(runtime::clock::unix_ms())
    }

    /// Translates a time of the wall clock. 0 stands for no time, and stays.
    pub fn of_wall(&self, wall_ms: u64) -> u64 {
        if wall_ms == 0 { 0 } else { wall_ms + self.ahead_ms }
    }

    fn advance(&mut self, wall_ms: u64) -> u64 {
        self.ahead_ms = self.ahead_ms.max(self.last_ms.saturating_sub(wall_ms));
        self.last_ms = wall_ms + self.ahead_ms;
        self.last_ms
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_goes_on_when_the_wall_clock_is_set_back() {
        let mut clock = Clock::default();
        let times = [5_000, 5_100, 2_000, 2_100, 1_000, 1_050].map(|wall_ms| clock.advance(wall_ms));
        assert_eq!(times, [5_000, 5_100, 5_100, 5_200, 5_200, 5_250]);
        assert_eq!([0, 1_020].map(|wall_ms| clock.of_wall(wall_ms)), [0, 5_220]);
    }
}
