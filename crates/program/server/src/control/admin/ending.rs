//! Decides when the process of a node that stops may end.
//!
//! ```text
//!     slots handed over --+--> AOF fsynced, last snapshot --> replicas have everything --+--> the end
//!                         '--> clients get MOVED, for `shutdown-redirect-time` ----------'
//! ```
//!
//! A client that finds only a closed port keeps its map of slots for many seconds. One that gets MOVED reads a new one at once.

use super::drain::Drain;

/// How far a stop is. Times are microseconds on the monotonic clock.
#[derive(Debug, Default)]
pub struct Ending {
    /// Until when clients are redirected.
    pub redirects_until_us: u64,
    /// Whether the data is on the disk, so that nothing is lost if the process ends at once.
    pub is_stored: bool,
    /// Whether nothing is left to do but to redirect clients.
    pub is_prepared: bool,
    /// The wait for the bus, which comes last.
    pub drain: Option<Drain>,
}

impl Ending {
    /// Returns whether the process may end while so many clients are connected.
    pub fn is_over(&self, now_us: u64, clients: u64) -> bool {
        self.is_prepared && (clients == 0 || now_us >= self.redirects_until_us)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prepared_stop_ends_with_its_time_or_its_last_client() {
        let mut ending = Ending { redirects_until_us: 100, ..Ending::default() };
        assert!(!ending.is_over(200, 0));
        ending.is_prepared = true;
        assert_eq!([(99, 1), (99, 0), (100, 1)].map(|(us, n)| ending.is_over(us, n)), [false, true, true]);
    }
}
