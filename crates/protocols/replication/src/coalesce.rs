//! Decides when the merge pauses, so that it takes many batches with one wake-up, and replicas get them with one write.
//!
//! ```text
//!     light load   | merge        | merge           | merge          each batch leaves at once
//!     heavy load   |m|m|m|m| pause |m| pause |m| pause |m|
//! ```
//!
//! 1. The merge pauses while many batches have come in this period of time, or in the one before.
//! 2. When somebody waits for the stream, the batches are counted anew.

/// How long a pause takes, in microseconds. Replicas get a change that much later at most.
pub const COALESCE_US: u64 = 1_000;
/// The length of a period, and how many batches in it are many.
const PERIOD_US: u64 = 10 * COALESCE_US;
const MANY: usize = 40;

/// Counts the batches that the merge takes.
#[derive(Debug, Default)]
pub struct Coalesce {
    /// The number of the period of the last merge.
    period: u64,
    batches: usize,
    batches_before: usize,
}

impl Coalesce {
    /// Notes that somebody waits for the stream.
    pub fn handle_waiter(&mut self) {
        (self.batches, self.batches_before) = (0, 0);
    }

    /// Notes a merge of this many batches, at a time of the monotonic clock. Returns whether a pause follows.
    pub fn handle_merge(&mut self, batches: usize, now_us: u64) -> bool {
        let period = now_us / PERIOD_US;
        if period != self.period {
            self.batches_before = if period == self.period + 1 { self.batches } else { 0 };
            (self.period, self.batches) = (period, 0);
        }
        self.batches += batches;
        self.batches.max(self.batches_before) >= MANY
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batches_that_come_seldom_are_never_coalesced() {
        let mut coalesce = Coalesce::default();
        assert!((1..100).all(|at| !coalesce.handle_merge(2, at * COALESCE_US)));
    }

    #[test]
    fn pauses_go_on_as_long_as_many_batches_come() {
        let mut coalesce = Coalesce::default();
        assert!(!coalesce.handle_merge(MANY - 1, 0));
        assert!((1..100).all(|at| coalesce.handle_merge(5, at * COALESCE_US)));
        assert!(!coalesce.handle_merge(5, 100 * COALESCE_US + PERIOD_US));
    }

    #[test]
    fn a_client_that_waits_after_each_write_prevents_pauses() {
        let mut coalesce = Coalesce::default();
        assert!(coalesce.handle_merge(MANY, 0));
        for at in 1..1_000 {
            coalesce.handle_waiter();
            assert!(!coalesce.handle_merge(8, at * 20));
        }
    }
}
