//! When the application of a core wants `on_timer`. All times are microseconds of the monotonic clock.

/// The two deadlines of an application.
#[derive(Debug, Default)]
pub(super) struct Deadlines {
    /// Set by `Io::set_deadline`. It holds until it has passed.
    pub(super) standing: Option<u64>,
    /// Given with the last turn. It holds for one sleep.
    pub(super) of_turn: Option<u64>,
}

impl Deadlines {
    /// Returns whether a deadline has passed, and forgets the standing one if that has.
    pub(super) fn take_passed(&mut self, now_us: u64) -> bool {
        self.standing.take_if(|at| *at <= now_us).or(self.of_turn).is_some_and(|at| at <= now_us)
    }

    /// Returns the earliest of the deadlines and of one that the loop has itself.
    pub(super) fn earliest(&self, own: Option<u64>) -> Option<u64> {
        [self.of_turn, self.standing, own].into_iter().flatten().min()
    }
}
