//! With `appendfsync always`, decides whether the next fsync waits for the clients that the last one has released.
//!
//! ```text
//!     without a wait   | fsync: clients 1-25 | fsync: clients 26-50 | fsync: clients 1-25 |     a write takes two fsyncs
//!     with a wait      | fsync: clients 1-50 |..| fsync: clients 1-50 |..|                      a write takes one
//! ```
//!
//! Clients that write again as soon as they have their replies come a moment too late for an fsync that begins at once.
//!
//! 1. The wait ends when as many replies have been held back anew as were released, so a lone client never waits.
//! 2. The wait takes half of the last fsync's time at most.
//! 3. If the clients do not come back, fewer and fewer fsyncs wait for them.
//! 4. With sync commit, the replicas release the replies. The wait begins when they have answered, or after twice the fsync's time.

/// The longest wait, in microseconds.
const LONGEST_US: u64 = 5_000;
/// So many fsyncs at most begin at once after a wait in vain.
const MOST_SKIPPED: u32 = 32;

/// A wait before the next fsync.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Wait {
    /// The wait ends when the count of held replies has reached this number.
    pub held: u64,
    /// The wait ends after this time at the latest.
    pub longest_us: u64,
}

impl Wait {
    /// Returns how long the replicas of sync commit may take, in microseconds (rule 4).
    pub fn for_replicas_us(self) -> u64 {
        4 * self.longest_us
    }
}

/// In all methods, `held` is the number of replies that the cores have held back since the start.
#[derive(Debug, Default)]
pub struct GroupCommit {
    held_at_last_sync: u64,
    /// About how many replies the last fsync releases.
    released: u64,
    skips_left: u32,
    /// How many fsyncs begin at once if the next wait is in vain. The number doubles with each such wait in a row.
    next_skips: u32,
}

impl GroupCommit {
    /// An fsync begins.
    pub fn begin_sync(&mut self, held: u64) {
        self.released = held - std::mem::replace(&mut self.held_at_last_sync, held);
    }

    /// The fsync has ended, and its replies have not been released yet. Returns what the next one waits for.
    pub fn end_sync(&mut self, held: u64, took_us: u64) -> Option<Wait> {
        if self.skips_left > 0 {
            self.skips_left -= 1;
            return None;
        }
        let clients = self.released + held - self.held_at_last_sync;
        (clients > 1).then_some(Wait { held: held + self.released, longest_us: LONGEST_US.min(took_us / 2) })
    }

    /// The replies have been released only now. Replies that were held back meanwhile are not those of their clients.
    pub fn postpone(&self, wait: Wait, held: u64) -> Wait {
        Wait { held: held + self.released, ..wait }
    }

    /// The wait is over.
    pub fn end_wait(&mut self, wait: Wait, held: u64) {
        // Requests that come at a steady rate, whatever the replies, fill half of the places at most.
        if wait.held.saturating_sub(held) > self.released / 3 {
            self.skips_left = self.next_skips;
            self.next_skips = (2 * self.next_skips).clamp(1, MOST_SKIPPED);
        } else {
            self.next_skips = 0;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lone_client_never_waits() {
        let mut group = GroupCommit::default();
        for held in 1..10 {
            group.begin_sync(held);
            assert_eq!(group.end_sync(held, 4_000), None);
        }
    }

    #[test]
    fn two_groups_of_clients_become_one() {
        let mut group = GroupCommit::default();
        group.begin_sync(20);
        let wait = group.end_sync(50, 4_000).expect("there are several clients");
        assert_eq!(wait, Wait { held: 70, longest_us: 2_000 });
        group.end_wait(wait, 70);
        group.begin_sync(70);
        assert_eq!(group.end_sync(70, 1_000_000), Some(Wait { held: 120, longest_us: LONGEST_US }));
    }

    #[test]
    fn requests_at_a_steady_rate_are_seldom_waited_for() {
        for replicas_us in [0, 1_000, 8_000] {
            let (mut group, mut held, mut waits) = (GroupCommit::default(), 40, 0);
            for _ in 0..1_000 {
                group.begin_sync(held);
                held += 40;
                if let Some(wait) = group.end_sync(held, 4_000) {
                    held += replicas_us / 100;
                    let wait = group.postpone(wait, held);
                    (held, waits) = (held + wait.longest_us / 100, waits + 1);
                    group.end_wait(wait, held);
                }
            }
            assert!((1..50).contains(&waits), "{waits}");
        }
    }
}
