//! When a core writes a snapshot, and when it rests.
//!
//! ```text
//!     its processor is free      | step | step | request | step | step | request | step | ...
//!     its processor is shared    | a burst | rest: clients are served ... | a burst | ...
//!     clients keep it busy       | a long burst | a turn with many requests | a long burst | ...
//! ```
//!
//! 1. A core with clients owes its snapshot a burst after each rest. A core without clients does not rest, and no core does
//!    while commands wait for a huge value, or while a replica may be dropped unless its snapshot ends soon.
//! 2. A core fills its rests with single steps, between which it serves whatever has come. These steps put the next burst
//!    off, so at light load a request waits for one step only.
//! 3. A thread that always wants to run often has to wait for a processor, and its clients wait with it. So a core that
//!    has had to wait leaves its rests empty for a while.
//! 4. A turn with many requests takes longer than a rest. The burst behind it is longer, too, or the snapshot would get
//!    hardly any time.

/// How long a burst takes, in microseconds: clients who send something meanwhile wait for its end.
const BURST_US: u64 = 150;
/// How long it takes at most behind many requests, and for each of them.
const LONGEST_BURST_US: u64 = 1_000;
const FOR_A_REQUEST_US: u64 = 20;
/// How long a core rests after a burst.
const REST_US: u64 = 350;
/// For how long after something was received a core counts as one that has clients.
const CLIENTS_US: u64 = 10_000;
/// How often a core looks how long it has waited for a processor.
const LOOK_US: u64 = 10_000;
/// For how long its rests stay empty when that was a quarter of the time.
const SHARED_US: u64 = 500_000;
/// A step takes this long at least, as far as the number of steps in a burst is concerned.
const STEP_US: u64 = 4;

/// A piece of work on the snapshot: one step, and further ones while there is time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Burst {
    since_us: u64,
    /// 0 for a single step in a rest.
    length_us: u64,
}

impl Burst {
    /// Returns whether the burst ends after this many steps. It also ends where time stands still (in the simulator).
    pub fn is_over(self, steps: u64, now_us: u64) -> bool {
        now_us >= self.since_us + self.length_us || steps * STEP_US >= self.length_us
    }
}

/// All times are those of the monotonic clock, in microseconds.
#[derive(Debug, Default)]
pub struct SnapshotPace {
    received_at_us: u64,
    /// How many times something was received in the last turn, unless the core has worked on a snapshot since.
    requests: u64,
    /// When that work ended.
    worked_at_us: u64,
    rests_until_us: u64,
    /// When the core has looked last, and how long it had waited for a processor by then.
    looked: (u64, u64),
    shares_until_us: u64,
}

impl SnapshotPace {
    /// A client has sent something. `now_us` is the time of the turn.
    pub fn note_received(&mut self, now_us: u64) {
        self.requests = if now_us == self.received_at_us { self.requests + 1 } else { 1 };
        self.received_at_us = now_us;
    }

    /// Returns the end of the rest, if the core rests.
    pub fn rests_until(&self, now_us: u64) -> Option<u64> {
        Some(self.rests_until_us).filter(|&until_us| until_us > now_us)
    }

    /// Calls `waited_us` from time to time, which tells how long the core has waited for a processor since its start.
    pub fn look(&mut self, now_us: u64, waited_us: impl FnOnce() -> u64) {
        let (then_us, before_us) = self.looked;
        if now_us >= then_us + LOOK_US {
            self.looked = (now_us, waited_us());
            if 4 * self.looked.1.saturating_sub(before_us) > now_us - then_us {
                self.shares_until_us = now_us + SHARED_US;
            }
        }
    }

    /// Returns the work that is due now, if any is.
    pub fn begin(&self, now_us: u64) -> Option<Burst> {
        if self.rests_until(now_us).is_some() {
            return self.fills_rests(now_us).then_some(Burst { since_us: now_us, length_us: 0 });
        }
        let served_us = now_us.saturating_sub(self.worked_at_us);
        let length_us =
            (served_us / 2).min(self.requests * FOR_A_REQUEST_US).clamp(BURST_US, LONGEST_BURST_US);
        Some(Burst { since_us: now_us, length_us })
    }

    /// Notes the end of a burst. Returns whether the core goes on without a sleep.
    pub fn end(&mut self, burst: Burst, is_urgent: bool, now_us: u64) -> bool {
        (self.requests, self.worked_at_us) = (0, now_us);
        if is_urgent || now_us >= self.received_at_us + CLIENTS_US {
            self.rests_until_us = 0;
            return true;
        }
        let earned_us = match burst.length_us {
            0 => now_us.saturating_sub(burst.since_us) * (BURST_US + REST_US) / BURST_US,
            _ => u64::MAX,
        };
        self.rests_until_us = self.rests_until_us.saturating_add(earned_us).min(now_us + REST_US);
        // Where time stands still, a rest that is filled would never end.
        self.rests_until_us <= now_us || self.fills_rests(now_us) && now_us > burst.since_us
    }

    fn fills_rests(&self, now_us: u64) -> bool {
        now_us >= self.shares_until_us
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START_US: u64 = 1_000_000;

    /// Runs a core for 100 ms whose steps take 10 µs. Every `period_us` come `requests`, each of which takes `cost_us`. Returns
    /// the percentage of the time that the snapshot has got, and its longest burst after the first.
    fn run(mut pace: SnapshotPace, period_us: u64, requests: u64, cost_us: u64) -> (u64, u64) {
        let (mut now_us, mut next_us, mut bursts) = (START_US, START_US, Vec::new());
        while now_us < START_US + 100_000 {
            if now_us >= next_us {
                next_us = now_us + period_us;
                (0..requests).for_each(|_| pace.note_received(now_us));
                now_us += requests * cost_us;
            }
            let goes_on = pace.begin(now_us).is_some_and(|burst| {
                let steps =
                    (1..1_000).find(|steps| burst.is_over(*steps, now_us + 10 * steps)).expect("an end");
                now_us += 10 * steps;
                bursts.push(10 * steps);
                pace.end(burst, false, now_us)
            });
            if !goes_on {
                now_us = now_us.max(next_us.min(pace.rests_until(now_us).expect("a rest")));
            }
        }
        (
            bursts.iter().sum::<u64>() * 100 / (now_us - START_US),
            bursts[1..].iter().copied().max().unwrap_or(0),
        )
    }

    fn sharing() -> SnapshotPace {
        let mut pace = SnapshotPace::default();
        pace.look(START_US - LOOK_US, || 0);
        pace.look(START_US, || LOOK_US / 2);
        pace
    }

    #[test]
    fn at_light_load_the_snapshot_gets_the_free_time_in_single_steps() {
        assert!(matches!(run(SnapshotPace::default(), 100, 1, 20), (79..=81, 10)));
    }

    #[test]
    fn a_core_that_shares_its_processor_rests_if_it_has_clients() {
        assert!(matches!(run(sharing(), 1_000, 1, 20), (28..=31, BURST_US)));
        assert_eq!(run(sharing(), 1_000, 0, 0), (100, BURST_US));
    }

    #[test]
    fn a_busy_core_gives_the_snapshot_its_part_of_the_time() {
        for pace in [SnapshotPace::default, sharing] {
            for (requests, cost_us) in [(1, 30), (10, 20), (50, 20), (50, 40)] {
                let (percent, longest_us) = run(pace(), 0, requests, cost_us);
                assert!((22..=40).contains(&percent), "{percent} % behind {requests} requests");
                assert!(longest_us <= LONGEST_BURST_US);
            }
        }
    }

    #[test]
    fn an_urgent_snapshot_has_no_rests() {
        let mut pace = sharing();
        pace.note_received(START_US);
        let burst = pace.begin(START_US).expect("the first burst");
        assert!(pace.end(burst, true, START_US + BURST_US));
        assert_eq!(pace.rests_until(START_US + BURST_US), None);
    }
}
