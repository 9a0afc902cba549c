//! How much of a core's time compression gets.
//!
//! ```text
//!     credit   | in debt: short |  for reads only  |  spare: also for compressing  |
//! ```
//!
//! 1. All its work gets a tenth of the time. Compressing takes only what reads leave. When reads alone take more, the core is *short*.
//! 2. In turns that no commands have come before, the walk over the values gets three eighths more. It takes short slices, one in each
//!    turn. So it gives way at once when commands come. A core with over 100,000 of them in a second is *busy*, and has no such share.
//! 3. Work that a node cannot do without does not count. Writes pay for that, so that the walk frees memory faster than they take it. While
//!    the node would have to refuse writes, the walk takes long slices.

/// The time of a usual slice, of a hurried one, and of the longest, in nanoseconds.
const SLICE_NS: u64 = 40_000;
const HURRIED_NS: u64 = 1_000_000;
const LONGEST_NS: u64 = 10_000_000;
/// Time that was not used is kept for so long.
const KEPT_MS: u64 = 200;
/// The nanoseconds of a millisecond that all work gets, and those that the walk gets if the core has nothing else to do.
const SHARE_NS: u64 = 100_000;
const IDLE_NS: u64 = 375_000;
/// The highest credit, and the highest debt.
const MOST_NS: i64 = (KEPT_MS * SHARE_NS) as i64;
/// A core has nothing else to do after so many turns without a command.
const IDLE_TURNS: u8 = 3;
/// A core is busy when it has run more than so many commands in each millisecond, and so many beyond that.
const CALM_COMMANDS: u64 = 100;
const BURST: u64 = 2_000;
/// What a byte of growth pays for.
const NS_FOR_A_BYTE: u64 = 40;

/// The time that a core may spend.
#[derive(Debug, Default)]
pub struct Budget {
    credit_ns: i64,
    idle_credit_ns: u64,
    /// How many turns have to pass until the core counts as idle.
    busy_turns: u8,
    /// The commands that exceed [`CALM_COMMANDS`].
    excess_commands: u64,
    owed_ns: u64,
    now_ms: u64,
}

impl Budget {
    /// Takes the time.
    #[inline]
    pub fn handle_time(&mut self, now_ms: u64) {
        let passed_ms = now_ms.abs_diff(std::mem::replace(&mut self.now_ms, now_ms)).min(KEPT_MS);
        self.credit_ns = (self.credit_ns + (passed_ms * SHARE_NS) as i64).min(MOST_NS);
        self.idle_credit_ns = (self.idle_credit_ns + passed_ms * IDLE_NS).min(KEPT_MS * IDLE_NS);
        self.excess_commands =
            self.excess_commands.min(KEPT_MS * CALM_COMMANDS).saturating_sub(passed_ms * CALM_COMMANDS);
    }

    /// Notes that a command has run.
    #[inline]
    pub fn handle_command(&mut self) {
        self.busy_turns = IDLE_TURNS;
        self.excess_commands += 1;
    }

    /// Notes that a turn has ended.
    pub fn handle_turn(&mut self) {
        self.busy_turns = self.busy_turns.saturating_sub(1);
    }

    /// Returns whether reads take more than the budget.
    #[inline]
    pub fn is_short(&self) -> bool {
        self.credit_ns < 0
    }

    /// Rule 2: returns whether the core has many commands.
    #[inline]
    pub fn is_busy(&self) -> bool {
        self.excess_commands > BURST
    }

    /// Returns whether there is time to compress a value.
    #[inline]
    pub fn has_spare(&self) -> bool {
        self.credit_ns > MOST_NS / 2
    }

    /// Notes that commands have caused so much work.
    #[inline]
    pub fn spend(&mut self, ns: u64) {
        self.credit_ns = self.credit_ns.saturating_sub_unsigned(ns).max(-MOST_NS);
    }

    /// Rule 3: notes that the keys have grown by so many bytes.
    pub fn handle_growth(&mut self, bytes: u64) {
        self.owed_ns = self.owed_ns.saturating_add(bytes.saturating_mul(NS_FOR_A_BYTE));
    }

    fn has_idle_time(&self) -> bool {
        self.idle_credit_ns > 0 && !self.is_short() && !self.is_busy()
    }

    /// Returns whether one of the next turns will get time for the walk, unless commands come.
    pub fn has_time_left(&self, is_hurried: bool) -> bool {
        self.has_idle_time() || self.slice_ns(is_hurried) > 0
    }

    /// Returns the nanoseconds that the walk gets in this turn.
    pub fn slice_ns(&self, is_hurried: bool) -> u64 {
        let own = match () {
            () if is_hurried => HURRIED_NS,
            () if self.has_spare() || self.busy_turns == 0 && self.has_idle_time() => SLICE_NS,
            () => 0,
        };
        own.max(self.owed_ns.min(LONGEST_NS))
    }

    /// Notes that a step of the walk has taken so much time.
    pub fn handle_step(&mut self, ns: u64, is_hurried: bool) {
        match () {
            () if is_hurried || self.owed_ns > 0 => self.owed_ns = self.owed_ns.saturating_sub(ns),
            () if self.busy_turns == 0 && self.has_idle_time() => {
                self.idle_credit_ns = self.idle_credit_ns.saturating_sub(ns)
            }
            () => self.spend(ns),
        }
    }

    /// Forgets what writes have paid for, because the walk need not free memory.
    pub fn drop_owed(&mut self) {
        self.owed_ns = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the percent of the time that the walk gets beside reads that take so many, and whether the core is short then.
    fn share(has_commands: bool, reads_percent: u64, growth: u64) -> (u64, bool) {
        let (mut budget, mut spent) = (Budget::default(), 0);
        for now_ms in 1_000..11_000 {
            budget.handle_time(now_ms);
            budget.spend(reads_percent * 10_000);
            budget.handle_growth(growth / 1000);
            for _ in 0..20 {
                if has_commands {
                    budget.handle_command();
                }
                budget.handle_turn();
                let slice = budget.slice_ns(false);
                budget.handle_step(slice, false);
                spent += if now_ms >= 6_000 { slice } else { 0 };
            }
        }
        ((spent + 25_000_000) / 50_000_000, budget.is_short())
    }

    #[test]
    fn compressing_gets_what_reads_leave_of_a_tenth() {
        assert_eq!([0, 6, 12].map(|reads| share(true, reads, 0)), [(10, false), (4, false), (0, true)]);
    }

    #[test]
    fn an_idle_core_gives_more_unless_it_is_short() {
        assert!(matches!([0, 12].map(|reads| share(false, reads, 0).0), [47..=50, 0]));
    }

    #[test]
    fn pauses_between_many_commands_are_no_idle_time() {
        for (commands, has_time) in [(90, true), (200, false)] {
            let mut budget = Budget::default();
            for now_ms in 1_000..2_000 {
                budget.handle_time(now_ms);
                (0..commands).for_each(|_| budget.handle_command());
            }
            assert_eq!(budget.has_idle_time(), has_time, "{commands} commands in a millisecond");
            budget.handle_time(2_200);
            assert!(budget.has_idle_time());
        }
    }

    #[test]
    fn writes_pay_for_the_memory_that_they_need() {
        assert_eq!(share(true, 12, 15_000_000).0, 60);
    }
}
