//! The load of a node between two readings of its cores. Times are given as parts of the time that has passed.

use super::meter::Reading;
use std::fmt;

/// A core can be saturated only if it is awake for this part of the time.
const BUSY: f64 = 0.75;
/// A core that serves clients for this part of the time finds the next request waiting, even if each turn has only one.
const NEVER_IDLE: f64 = 0.96;
/// A snapshot takes all time that is left. So a core is saturated only if clients take this part.
const BESIDE_SNAPSHOT: f64 = 0.35;
/// A core that waits for a processor for this part of the time shares it.
const SHARING: f64 = 0.05;
/// From this CPU time of a command on, its way to another core hardly counts.
const HEAVY_US: f64 = 50.0;
/// One reading of this length with so many commands is enough to act on.
const TELLING: (u64, f64) = (20_000, 8.0);

/// What the cores of a node have done in some time.
#[derive(Clone, Copy, Debug, Default)]
pub struct Load {
    /// The commands in a second.
    pub throughput: f64,
    /// How many processors the cores have used, without their work on snapshots.
    pub cpu: f64,
    /// The same of the busiest core.
    pub busiest_cpu: f64,
    /// How many cores have waited for a processor, on average.
    pub waiting: f64,
    /// How many cores were busy while requests waited for each other.
    pub saturated: u8,
    /// Whether a core had no time left at all.
    pub is_overloaded: bool,
    /// The longest time between two readings of a saturated core. Long turns make it long.
    pub reading_us: u64,
}

impl Load {
    /// Returns the load between two readings of each core. Each core counts by the times of its own readings.
    pub fn between(before: &[Reading], after: &[Reading]) -> Load {
        let mut load = Load::default();
        // A core takes no reading while it sleeps, so a short spell of work must not stand for the whole time.
        let least_us = (after[0].at_us - before[0].at_us) / 2;
        for (before, after) in before.iter().zip(after).filter(|(before, after)| after.at_us > before.at_us) {
            let passed_us = (after.at_us - before.at_us).max(least_us);
            let part = |of: fn(&Reading) -> u64| (of(after) - of(before)) as f64 / passed_us as f64;
            let (ran, waited) = (part(|it| it.ran_us), part(|it| it.waited_us));
            let awake = ran + waited;
            let serving = (awake - part(|it| it.snapshot_us)).max(0.0);
            let cpu = if serving > 0.0 { ran * serving / awake } else { 0.0 };
            load.throughput += part(|it| it.commands) * 1e6;
            load.cpu += cpu;
            load.busiest_cpu = load.busiest_cpu.max(cpu);
            load.waiting += waited;
            let has_queue = part(|it| it.queued_us) >= 0.5 || cpu >= NEVER_IDLE;
            if awake >= BUSY && serving >= BESIDE_SNAPSHOT && has_queue {
                load.saturated += 1;
                load.is_overloaded |= cpu >= NEVER_IDLE;
                load.reading_us = load.reading_us.max(passed_us / (after.number - before.number));
            }
        }
        load
    }

    /// Returns whether commands wait for a core.
    pub fn is_saturated(&self) -> bool {
        self.saturated > 0 && self.throughput > 0.0
    }

    /// Returns whether a single reading shows a lasting load, and not one slow command.
    pub fn is_telling(&self) -> bool {
        self.reading_us >= TELLING.0 && self.throughput * self.reading_us as f64 / 1e6 >= TELLING.1
    }

    /// Returns whether all cores have time left, and processors of their own.
    pub fn is_relaxed(&self) -> bool {
        self.saturated == 0 && self.waiting < SHARING * self.cpu
    }

    /// Returns whether several cores share the work.
    pub fn is_spread(&self) -> bool {
        self.busiest_cpu < 0.8 * self.cpu
    }

    /// Returns the CPU time of a command.
    pub fn cost_us(&self) -> f64 {
        self.cpu * 1e6 / self.throughput.max(1.0)
    }

    /// Returns whether the commands are so heavy that more cores add little to their cost.
    pub fn is_heavy(&self) -> bool {
        self.cost_us() >= HEAVY_US
    }
}

impl fmt::Display for Load {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Load { throughput, cpu, waiting, saturated, .. } = self;
        write!(
            f,
            "{throughput:.0} commands/s on {cpu:.2} CPUs, run queue {waiting:.2}, {saturated} saturated"
        )
    }
}
