//! How much of a core's time the walk over its values gets.
//!
//! 1. It gets a part of what the clients leave, and a fortieth at least. It takes that in short slices, one in each turn.
//! 2. Where memory is tight, the writes pay for it as well, so that it frees memory faster than they take it.
//! 3. While the node would have to evict keys or to refuse writes, it takes long slices.

/// The time of a usual slice, of a hurried one, and of the longest, in nanoseconds.
const SLICE_NS: u64 = 40_000;
const HURRIED_NS: u64 = 1_000_000;
const LONGEST_NS: u64 = 10_000_000;
/// Time that was not used is kept for so long.
const KEPT_MS: u64 = 200;
/// What a byte of growth pays for.
const NS_FOR_A_BYTE: u64 = 12;

/// The time that a core may spend.
#[derive(Debug, Default)]
pub struct Pace {
    credit_ns: u64,
    owed_ns: u64,
    tick_ms: u64,
}

impl Pace {
    /// Takes a tick. The core was busy for this part of the last second.
    pub fn handle_tick(&mut self, now_ms: u64, load: f64) {
        let passed_ms = now_ms.abs_diff(std::mem::replace(&mut self.tick_ms, now_ms));
        let ns_in_a_ms = (((0.8 - load) / 2.0).max(0.025) * 1e6) as u64;
        self.credit_ns = (self.credit_ns + passed_ms.min(KEPT_MS) * ns_in_a_ms).min(KEPT_MS * ns_in_a_ms);
    }

    /// Rule 2: notes that the keys have grown by so many bytes.
    pub fn handle_growth(&mut self, bytes: u64) {
        self.owed_ns = self.owed_ns.saturating_add(bytes.saturating_mul(NS_FOR_A_BYTE));
    }

    /// Returns the nanoseconds for this turn.
    pub fn budget_ns(&self, is_hurried: bool) -> u64 {
        let own = if is_hurried { HURRIED_NS } else { self.credit_ns.min(SLICE_NS) };
        own.max(self.owed_ns.min(LONGEST_NS))
    }

    /// Notes that so much time was spent.
    pub fn handle_spent(&mut self, ns: u64) {
        self.credit_ns = self.credit_ns.saturating_sub(ns);
        self.owed_ns = self.owed_ns.saturating_sub(ns);
    }

    /// Notes that there is nothing to do.
    pub fn handle_idle(&mut self) {
        self.owed_ns = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the milliseconds that the walk gets in a second.
    fn share(load: f64, growth: u64) -> u64 {
        let (mut pace, mut spent) = (Pace::default(), 0);
        for tick in 1..=10 {
            pace.handle_tick(tick * 100, load);
            pace.handle_growth(growth / 10);
            while let budget @ 1.. = pace.budget_ns(false) {
                pace.handle_spent(budget);
                spent += budget;
            }
        }
        (spent + 500_000) / 1_000_000
    }

    #[test]
    fn a_busy_core_gives_little_time_unless_its_writes_need_the_memory() {
        assert_eq!([share(0.0, 0), share(1.0, 0), share(1.0, 50_000_000)], [400, 25, 600]);
    }
}
