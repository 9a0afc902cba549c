//! When a core takes the turns of sleeping cores, and when it wakes them.
//!
//! Helping saves two sleeps and two wakes, but all work is then done by one thread. So a core helps only while it has little
//! to do itself.

/// A turn is light with so many receives and messages at most, and so many bytes.
const LIGHT_EVENTS: u32 = 4;
const LIGHT_BYTES: usize = 4 << 10;
/// For how long a core helps after one turn of its own, microseconds.
const HELP_US: u64 = 100;
/// If helping has taken longer, for example because the thread lost its processor, the core wakes others for so many times as
/// long, up to a limit.
const REST_TIMES: u64 = 20;
const MOST_REST_US: u64 = 1_000_000;

/// All times are those of the monotonic clock, in microseconds.
#[derive(Debug, Default)]
pub struct HelpPace {
    events: u32,
    bytes: usize,
    rests_until_us: u64,
}

impl HelpPace {
    /// Counts receives or messages of this turn.
    pub fn note(&mut self, events: usize, bytes: usize) {
        self.events = self.events.saturating_add(events as u32);
        self.bytes += bytes;
    }

    /// Ends a turn that began at this time. Returns whether the core helps after it.
    pub fn end_turn(&mut self, began_us: u64) -> bool {
        let (events, bytes) = (std::mem::take(&mut self.events), std::mem::take(&mut self.bytes));
        events <= LIGHT_EVENTS && bytes <= LIGHT_BYTES && began_us >= self.rests_until_us
    }

    /// Returns whether a core that has helped since `since_us` may go on.
    pub fn has_time(since_us: u64, now_us: u64) -> bool {
        now_us - since_us < HELP_US
    }

    /// Notes that the core has helped from `since_us` to `now_us`.
    pub fn note_helped(&mut self, since_us: u64, now_us: u64) {
        if !HelpPace::has_time(since_us, now_us) {
            self.rests_until_us = now_us + ((now_us - since_us) * REST_TIMES).min(MOST_REST_US);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_light_turn_is_followed_by_help() {
        let mut pace = HelpPace::default();
        for (events, bytes, helps) in [(1, 600, true), (5, 0, false), (1, 5_000, false), (4, 4_000, true)] {
            pace.note(events, bytes);
            assert_eq!(pace.end_turn(0), helps, "{events} events, {bytes} bytes");
        }
    }

    #[test]
    fn long_help_is_followed_by_a_rest_that_has_a_limit() {
        let mut pace = HelpPace::default();
        pace.note_helped(0, 99);
        assert!(pace.end_turn(100));
        pace.note_helped(100, 600);
        assert!(!pace.end_turn(10_599) && pace.end_turn(10_600));
        pace.note_helped(20_000, 60_000_000);
        assert!(!pace.end_turn(60_999_999) && pace.end_turn(61_000_000));
    }
}
