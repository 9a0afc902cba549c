//! Smaller windows, budgets and thresholds for the simulator, whose data would never reach the real ones.

/// No limit becomes smaller than this.
const LEAST: usize = 16;

/// By how much the limits of background work are shrunk. The default, which a server has, leaves them as they are.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Scale {
    /// How often each limit is halved.
    pub halvings: u8,
}

impl Scale {
    /// Returns the limit that is in force in place of this one.
    #[inline]
    pub fn of(self, limit: usize) -> usize {
        (limit >> self.halvings).max(limit.min(LEAST))
    }
}
