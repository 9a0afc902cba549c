//! When a core writes a snapshot, and when it rests.
//!
//! ```text
//!     clients are served ... | a burst | rest: clients are served ... | a burst | ...
//! ```
//!
//! A thread that always wants to run often has to wait for a processor, and its clients wait with it. So a core that has
//! clients rests between the bursts, and one without clients does not. Where threads wait for processors already, the bursts
//! are shorter.

/// How long a burst takes, in microseconds: clients who send something meanwhile wait for its end.
const BURST_US: u64 = 150;
/// On a shared processor, a burst is so many times shorter than the time since the last one. So a core with long turns does not
/// fall further behind.
const CONTENDED_PART: u64 = 7;
/// The steps of a burst at most, so that it also ends where time stands still (in the simulator).
pub const STEPS: usize = 32;
/// How long a core rests after a burst.
const REST_US: u64 = 350;
/// For how long after something was received a core counts as one that has clients.
const CLIENTS_US: u64 = 10_000;

/// All times are those of the monotonic clock, in microseconds.
#[derive(Debug, Default)]
pub struct SnapshotPace {
    received_at_us: u64,
    rests_until_us: u64,
}

impl SnapshotPace {
    /// A client has sent something.
    pub fn note_received(&mut self, now_us: u64) {
        self.received_at_us = now_us;
    }

    /// Returns the end of the rest, if the core rests.
    pub fn rests_until(&self, now_us: u64) -> Option<u64> {
        Some(self.rests_until_us).filter(|&until_us| until_us > now_us)
    }

    /// Returns when a burst ends that begins now. `is_contended` tells whether the core shares its processor.
    pub fn burst_ends(&self, now_us: u64, is_contended: bool) -> u64 {
        let rested_us = REST_US + now_us.saturating_sub(self.rests_until_us);
        match is_contended && self.has_clients(now_us) {
            true => now_us + BURST_US.min(rested_us / CONTENDED_PART),
            false => now_us + BURST_US,
        }
    }

    /// Begins a rest after a burst, if the core has clients. Returns whether it has.
    pub fn rest(&mut self, now_us: u64) -> bool {
        let has_clients = self.has_clients(now_us);
        if has_clients {
            self.rests_until_us = now_us + REST_US;
        }
        has_clients
    }

    fn has_clients(&self, now_us: u64) -> bool {
        now_us < self.received_at_us + CLIENTS_US
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bursts_are_short_where_clients_wait_for_the_processor() {
        let mut pace = SnapshotPace::default();
        pace.note_received(50_000);
        pace.rest(50_000);
        let burst_us = |after_us: u64, is_contended| {
            pace.burst_ends(50_000 + after_us, is_contended) - 50_000 - after_us
        };
        assert_eq!(burst_us(REST_US, false), BURST_US);
        assert_eq!(burst_us(REST_US, true), 50);
        assert_eq!(burst_us(2 * REST_US, true), 100, "a long turn has come between");
        assert_eq!(burst_us(CLIENTS_US - 1, true), BURST_US);
        pace.rest(50_000 + CLIENTS_US - REST_US);
        assert_eq!(
            pace.burst_ends(50_000 + CLIENTS_US, true),
            50_000 + CLIENTS_US + BURST_US,
            "the clients have gone"
        );
    }

    #[test]
    fn only_a_core_with_clients_rests() {
        let mut pace = SnapshotPace::default();
        pace.note_received(50_000);
        assert_eq!(pace.rests_until(50_100), None, "no burst has ended");
        assert!(pace.rest(50_100));
        assert_eq!(pace.rests_until(50_100), Some(50_100 + REST_US));
        assert_eq!(pace.rests_until(50_100 + REST_US), None);
        assert!(!pace.rest(50_000 + CLIENTS_US), "clients have sent nothing for long");
    }
}
