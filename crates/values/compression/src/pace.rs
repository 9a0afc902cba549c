//! How much of a core's time the walk over its values gets.
//!
//! 1. It gets a fortieth, and up to two fifths in turns that no commands have come before. It takes that in short slices, one in
//!    each turn. So it gives way at once when clients become busy.
//! 2. Where memory is tight, the writes pay for it as well, so that it frees memory faster than they take it.
//! 3. While the node would have to evict keys or to refuse writes, it takes long slices.

/// The time of a usual slice, of a hurried one, and of the longest, in nanoseconds.
const SLICE_NS: u64 = 40_000;
const HURRIED_NS: u64 = 1_000_000;
const LONGEST_NS: u64 = 10_000_000;
/// Time that was not used is kept for so long.
const KEPT_MS: u64 = 200;
/// The nanoseconds that the walk gets of a millisecond: in any case, and if the core has nothing else to do.
const LEAST_NS: u64 = 25_000;
const IDLE_NS: u64 = 375_000;
/// A core has nothing else to do after so many turns without a command.
const IDLE_TURNS: u8 = 3;
/// What a byte of growth pays for.
const NS_FOR_A_BYTE: u64 = 12;

/// The time that a core may spend.
#[derive(Debug, Default)]
pub struct Pace {
    credit_ns: u64,
    idle_credit_ns: u64,
    /// How many turns have to pass until the core counts as idle.
    busy_turns: u8,
    owed_ns: u64,
    tick_ms: u64,
}

impl Pace {
    /// Takes a tick.
    pub fn handle_tick(&mut self, now_ms: u64) {
        let passed_ms = now_ms.abs_diff(std::mem::replace(&mut self.tick_ms, now_ms)).min(KEPT_MS);
        self.credit_ns = (self.credit_ns + passed_ms * LEAST_NS).min(KEPT_MS * LEAST_NS);
        self.idle_credit_ns = (self.idle_credit_ns + passed_ms * IDLE_NS).min(KEPT_MS * IDLE_NS);
    }

    /// Notes that a command has run.
    #[inline]
    pub fn handle_command(&mut self) {
        self.busy_turns = IDLE_TURNS;
    }

    /// Notes that a turn has ended.
    pub fn handle_turn(&mut self) {
        self.busy_turns = self.busy_turns.saturating_sub(1);
    }

    /// Returns whether one of the next turns will get time, unless commands come.
    pub fn has_time_left(&self, is_hurried: bool) -> bool {
        self.idle_credit_ns > 0 || self.budget_ns(is_hurried) > 0
    }

    /// Rule 2: notes that the keys have grown by so many bytes.
    pub fn handle_growth(&mut self, bytes: u64) {
        self.owed_ns = self.owed_ns.saturating_add(bytes.saturating_mul(NS_FOR_A_BYTE));
    }

    /// Returns the nanoseconds for this turn.
    pub fn budget_ns(&self, is_hurried: bool) -> u64 {
        let credit_ns = self.credit_ns + if self.busy_turns == 0 { self.idle_credit_ns } else { 0 };
        let own = if is_hurried { HURRIED_NS } else { credit_ns.min(SLICE_NS) };
        own.max(self.owed_ns.min(LONGEST_NS))
    }

    /// Notes that so much time was spent.
    pub fn handle_spent(&mut self, ns: u64) {
        self.idle_credit_ns = self.idle_credit_ns.saturating_sub(ns.saturating_sub(self.credit_ns));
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
    fn share(is_busy: bool, growth: u64) -> u64 {
        let (mut pace, mut spent) = (Pace::default(), 0);
        for tick in 1..=10 {
            pace.handle_tick(tick * 100);
            pace.handle_growth(growth / 10);
            for _ in 0..2000 {
                if is_busy {
                    pace.handle_command();
                }
                pace.handle_turn();
                let budget = pace.budget_ns(false);
                pace.handle_spent(budget);
                spent += budget;
            }
        }
        (spent + 500_000) / 1_000_000
    }

    #[test]
    fn a_busy_core_gives_little_time_unless_its_writes_need_the_memory() {
        assert_eq!([share(false, 0), share(true, 0), share(true, 50_000_000)], [400, 25, 600]);
    }
}
