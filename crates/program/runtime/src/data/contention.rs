//! Whether a core has to share its processor: with clients, with other cores, or with any other program.
//!
//! A core with a processor of its own does best if it stays there. A core that waits for its processor does best on whichever
//! one is free.

use crate::thread::Awake;

/// A core shares its processor if it has waited for it for more than one of so many parts of the time.
const WAITING_PART: u64 = 10;
/// For so long after that it counts as sharing. Its waits become shorter because of what it does about them.
const REMEMBERED_US: u64 = 5_000_000;

/// All times are those of the monotonic clock, in microseconds.
#[derive(Debug, Default)]
pub(super) struct Contention {
    /// The time of the last look, and how long the thread had waited until then.
    last: Option<(u64, u64)>,
    until_us: u64,
}

impl Contention {
    /// Takes the times of the core's thread.
    pub fn look(&mut self, now_us: u64, awake: Awake) {
        if let Some((at_us, waited_us)) = self.last.replace((now_us, awake.waited_us))
            && awake.waited_us.saturating_sub(waited_us) * WAITING_PART > now_us - at_us
        {
            self.until_us = now_us + REMEMBERED_US;
        }
    }

    /// Returns whether the core shared its processor at the last look.
    pub fn is_contended(&self) -> bool {
        self.last.is_some_and(|(at_us, _)| at_us < self.until_us)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_waits_count_for_a_while_and_short_ones_do_not() {
        let mut contention = Contention::default();
        let mut look = |now_us, waited_us| {
            contention.look(now_us, Awake { waited_us, ..Awake::default() });
            contention.is_contended()
        };
        assert!(!look(100_000, 50_000), "the first look has nothing to compare with");
        assert!(!look(200_000, 55_000));
        assert!(look(300_000, 85_000));
        assert!(look(400_000, 85_000));
        assert!(!look(300_000 + REMEMBERED_US, 0), "a count that cannot be read is 0");
    }
}
