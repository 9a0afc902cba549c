//! Decides when the AOF is rewritten: on demand, when it has grown enough, and again after a failure.

/// The longest pause after rewrites that failed, seconds.
const LONGEST_PAUSE_S: u64 = 3600;
/// The same while clients may not write until a rewrite succeeds.
const LONGEST_REFUSING_PAUSE_S: u64 = 5;

/// The rewrites of one AOF. Times are unix milliseconds.
#[derive(Debug, Default)]
pub struct Rewrites {
    /// Whether a rewrite has to begin as soon as nothing is in its way.
    pub is_wanted: bool,
    /// When the rewrite began that is under way.
    pub started_ms: Option<u64>,
    /// How long the last rewrite took.
    pub last_s: Option<u64>,
    /// How many rewrites in a row have failed.
    pub failures: u64,
    /// How many bytes the files have.
    pub size: u64,
    /// How many they had after the last rewrite.
    pub base_size: u64,
    /// When the next rewrite may begin by itself.
    next_ms: u64,
}

impl Rewrites {
    /// Returns whether a rewrite has to begin. The last one is not over before the manifest names its base.
    pub fn is_due(&self, now_ms: u64) -> bool {
        self.is_wanted && self.started_ms.is_none() && now_ms >= self.next_ms
    }

    /// Wants a rewrite if the files have more than `least` bytes and have grown by `percentage`. Returns the growth then.
    pub fn handle_tick(&mut self, percentage: u64, least: u64, now_ms: u64) -> Option<u64> {
        let may_begin = self.started_ms.is_none() && !self.is_wanted && now_ms >= self.next_ms;
        let growth = self.size.saturating_sub(self.base_size) * 100 / self.base_size.max(1);
        let has_grown = may_begin && percentage > 0 && self.size > least && growth >= percentage;
        self.is_wanted |= has_grown;
        has_grown.then_some(growth)
    }

    pub(crate) fn handle_complete(&mut self, now_ms: u64) {
        self.last_s = self.started_ms.take().map(|started_ms| now_ms.saturating_sub(started_ms) / 1000);
        (self.failures, self.base_size) = (0, self.size);
    }

    pub(crate) fn handle_failure(&mut self, refuses_writes: bool, now_ms: u64) {
        (self.started_ms, self.failures) = (None, self.failures + 1);
        let longest_s = if refuses_writes { LONGEST_REFUSING_PAUSE_S } else { LONGEST_PAUSE_S };
        let pause_s = 1u64.checked_shl(self.failures as u32).unwrap_or(u64::MAX).min(longest_s);
        self.next_ms = now_ms + 1000 * pause_s;
    }

    /// Wants a rewrite without the pause after a failure.
    pub fn want(&mut self) {
        (self.is_wanted, self.next_ms) = (true, 0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sized(base_size: u64, size: u64) -> Rewrites {
        Rewrites { base_size, size, ..Rewrites::default() }
    }

    #[test]
    fn a_rewrite_is_due_when_the_files_are_large_enough_and_have_grown_enough() {
        assert_eq!(sized(100, 199).handle_tick(100, 0, 0), None);
        assert_eq!(sized(100, 200).handle_tick(100, 200, 0), None);
        assert_eq!(sized(100, 900).handle_tick(0, 0, 0), None);
        let mut rewrites = sized(100, 250);
        assert_eq!(rewrites.handle_tick(100, 200, 0), Some(150));
        assert_eq!(rewrites.handle_tick(100, 200, 0), None);
        assert!(rewrites.is_due(0));
    }

    #[test]
    fn growth_counts_from_the_end_of_the_last_rewrite() {
        let mut rewrites = Rewrites { started_ms: Some(1_000), ..sized(100, 250) };
        assert_eq!(rewrites.handle_tick(100, 0, 2_000), None);
        rewrites.handle_complete(4_000);
        assert_eq!((rewrites.handle_tick(100, 0, 4_000), rewrites.last_s), (None, Some(3)));
    }

    #[test]
    fn the_pause_after_failures_doubles_and_is_short_while_writes_are_refused() {
        let pauses_s = |refuses_writes| {
            let mut rewrites = Rewrites { is_wanted: true, ..Rewrites::default() };
            let fail = |_| {
                rewrites.handle_failure(refuses_writes, 0);
                (0..).find(|second| rewrites.is_due(second * 1000)).expect("the pause ends")
            };
            (0..70).map(fail).collect::<Vec<u64>>()
        };
        assert_eq!((&pauses_s(false)[..4], pauses_s(false)[69]), (&[2, 4, 8, 16][..], 3600));
        assert_eq!(pauses_s(true)[..4], [2, 4, 5, 5]);
    }

    #[test]
    fn an_operator_need_not_wait_for_the_end_of_a_pause() {
        let mut rewrites = sized(100, 250);
        rewrites.handle_failure(false, 0);
        assert_eq!(rewrites.handle_tick(100, 0, 1_999), None);
        rewrites.want();
        assert!(rewrites.is_due(1));
    }
}
