//! What the cores tell each other for `maxmemory` and `maxmemory-clients`.
//!
//! Each limit needs a sum of bytes, and the best candidate for eviction on the other cores. A core adds its changes to the sum, and
//! compares the candidates only when one of them has changed. So most turns read two shared words, however many cores there are.

use node::{ClientMemory, Elsewhere};
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

/// Smaller changes of a core's memory are not told to the others, bytes.
const STEP: u64 = 4 << 10;
/// The same without a limit. The figures are kept this near the truth, because a new limit is obeyed at once.
const COARSE_STEP: u64 = 128 << 10;

/// The shared figures for one limit.
#[repr(C, align(128))]
struct Totals {
    bytes: AtomicI64,
    /// Counts the changes of the candidates.
    version: AtomicU64,
    /// The cores that have a candidate, one bit each, and the rank of each candidate. The highest is evicted first.
    with_candidate: AtomicU64,
    ranks: [AtomicU64; u64::BITS as usize],
}

impl Default for Totals {
    fn default() -> Totals {
        let ranks = std::array::from_fn(|_| 0.into());
        Totals { bytes: 0.into(), version: 0.into(), with_candidate: 0.into(), ranks }
    }
}

/// What one core has written to [`Totals`], and has read there.
#[derive(Default)]
struct Part {
    bytes: i64,
    rank: Option<u64>,
    version: u64,
    /// The highest rank on the other cores, and whether a lower core has it.
    best: Option<(u64, bool)>,
}

impl Part {
    fn write(&mut self, totals: &Totals, core: u8, bytes: i64, rank: Option<u64>) {
        let change = bytes - self.bytes;
        if change.unsigned_abs() >= STEP || bytes == 0 && change != 0 {
            totals.bytes.fetch_add(change, Ordering::Relaxed);
            self.bytes = bytes;
        }
        if rank != self.rank {
            totals.ranks[usize::from(core)].store(rank.unwrap_or(0), Ordering::Release);
            if rank.is_some() != self.rank.is_some() {
                totals.with_candidate.fetch_xor(1 << core, Ordering::Release);
            }
            totals.version.fetch_add(1, Ordering::Release);
            self.rank = rank;
        }
    }

    /// Brings `best` up to date, and returns the bytes of the other cores.
    fn read(&mut self, totals: &Totals, core: u8) -> i64 {
        let version = totals.version.load(Ordering::Acquire);
        if std::mem::replace(&mut self.version, version) != version {
            let others = slot::ones(totals.with_candidate.load(Ordering::Acquire) & !(1 << core));
            let rank_of = |other: u8| totals.ranks[usize::from(other)].load(Ordering::Acquire);
            self.best = others.map(|other| (rank_of(other), other < core)).max();
        }
        // The sum is read last. Otherwise a client that has just been closed would be in the sum, and be no candidate.
        totals.bytes.load(Ordering::Relaxed) - self.bytes
    }
}

/// The figures that all cores share.
#[derive(Default)]
pub struct MemorySums {
    keys: Totals,
    clients: Totals,
}

impl MemorySums {
    /// Returns how many bytes of all cores count for `maxmemory`.
    pub fn used(&self) -> u64 {
        self.keys.bytes.load(Ordering::Relaxed).max(0) as u64
    }
}

/// One core's side of the [`MemorySums`].
#[derive(Default)]
pub struct MemoryAccount {
    keys: Part,
    /// The bytes of the other cores at the last exchange.
    elsewhere: i64,
    clients: Part,
}

impl MemoryAccount {
    /// Returns whether the other cores take this one for a core with victims.
    pub fn shows_victims(&self) -> bool {
        self.keys.rank.is_some()
    }

    /// Returns whether the bytes of a core or those of the others have changed much since its last exchange.
    pub fn is_outdated(&self, sums: &MemorySums, used: i64) -> bool {
        let elsewhere = sums.keys.bytes.load(Ordering::Relaxed) - self.keys.bytes;
        used.abs_diff(self.keys.bytes).max(elsewhere.abs_diff(self.elsewhere)) >= COARSE_STEP
    }

    /// Tells how many bytes of a core count for `maxmemory`, and the merit of its victims. Returns the same of all other cores.
    pub fn exchange(&mut self, sums: &MemorySums, core: u8, used: i64, merit: Option<u64>) -> Elsewhere {
        self.keys.write(&sums.keys, core, used, merit);
        let (used, best) = (self.keys.read(&sums.keys, core), self.keys.best);
        self.elsewhere = used;
        Elsewhere { used, has_victims: best.is_some(), merit: best.map_or(0, |(merit, _)| merit) }
    }

    /// Tells what the clients of a core take, and returns the same of all other cores. Without a limit, `here` is `None`: the core
    /// takes its figures back, so that a later limit does not begin with old ones.
    pub fn exchange_clients(
        &mut self,
        sums: &MemorySums,
        core: u8,
        here: Option<ClientMemory>,
    ) -> ClientMemory {
        let ClientMemory { total, greediest } = here.unwrap_or_default();
        self.clients.write(&sums.clients, core, total, (greediest > 0).then_some(greediest as u64));
        if here.is_none() {
            return ClientMemory::default();
        }
        let total = self.clients.read(&sums.clients, core);
        // Of equal clients, those of the lower core go first. Otherwise each core would close enough for the whole node.
        let greediest = self.clients.best.map_or(0, |(bytes, is_lower)| bytes as i64 + i64::from(is_lower));
        ClientMemory { total, greediest }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_core_sees_the_sum_and_the_best_victims_of_the_others() {
        let (sums, [mut a, mut b, mut c]): (MemorySums, [MemoryAccount; 3]) = Default::default();
        b.exchange(&sums, 1, -10_000, Some(5));
        c.exchange(&sums, 63, 30_000, Some(7));
        let mut seen = || a.exchange(&sums, 0, 50_000, Some(9));
        assert_eq!(seen(), Elsewhere { used: 20_000, has_victims: true, merit: 7 });
        c.exchange(&sums, 63, 30_001, None);
        assert_eq!(seen(), Elsewhere { used: 20_000, has_victims: true, merit: 5 });
        b.exchange(&sums, 1, 0, None);
        assert_eq!((seen(), sums.used()), (Elsewhere { used: 30_000, has_victims: false, merit: 0 }, 80_000));
    }

    #[test]
    fn a_large_change_here_or_elsewhere_calls_for_an_exchange() {
        let (sums, [mut a, mut b]): (MemorySums, [MemoryAccount; 2]) = Default::default();
        assert!(!a.is_outdated(&sums, 10_000) && a.is_outdated(&sums, 1 << 20));
        for used in [1 << 20, 0] {
            a.exchange(&sums, 0, used, None);
            assert!(!a.is_outdated(&sums, used) && b.is_outdated(&sums, 0));
            b.exchange(&sums, 1, 0, None);
            assert!(!b.is_outdated(&sums, 0));
        }
    }

    #[test]
    fn of_equal_clients_that_of_the_lower_core_is_the_greedier() {
        let (sums, [mut a, mut b]): (MemorySums, [MemoryAccount; 2]) = Default::default();
        let here = ClientMemory { total: 9_000, greediest: 5_000 };
        a.exchange_clients(&sums, 0, Some(here));
        assert_eq!(b.exchange_clients(&sums, 1, Some(here)).greediest, 5_001);
        assert_eq!(a.exchange_clients(&sums, 0, Some(here)), here);
        b.exchange_clients(&sums, 1, None);
        assert_eq!(a.exchange_clients(&sums, 0, Some(here)), ClientMemory::default());
    }
}
