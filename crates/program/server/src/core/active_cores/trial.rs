//! Compares the throughput with another number of cores to that before.

use super::load::Load;

/// By this part, twice the cores or more have to raise the throughput.
const GAIN: f64 = 0.15;
/// By this part, the throughput of a single window may be wrong.
const NOISE: f64 = 0.3;
/// A close result is measured for so many windows.
const MOST_WINDOWS: u32 = 5;
/// The same two numbers for cores that [cost little](cost_little). Less gain is worth them, and takes longer to measure.
const CHEAP: (f64, u32) = (0.05, 20);
/// The shortest and the longest window.
const WINDOW_US: (u64, u64) = (20_000, 1_000_000);
/// Cores that use less than this part of their processors carry their load easily.
pub const EASY: f64 = 0.5;

/// Returns the length of a *window*: the time in which the throughput of such a load can be measured.
pub fn window_us(load: &Load) -> u64 {
    (load.reading_us * 3 / 2).clamp(WINDOW_US.0, WINDOW_US.1)
}

/// Returns whether more cores share heavy commands among them, at about the same CPU time for each.
fn cost_little(fewer: &Load, more: &Load) -> bool {
    fewer.is_heavy() && more.cost_us() < (1.0 + NOISE) * fewer.cost_us() && more.is_spread()
}

/// A step from one number of active cores to another, which may be taken back.
#[derive(Clone, Copy, Debug)]
pub struct Trial {
    pub from: u8,
    pub to: u8,
    /// The load before the step.
    pub before: Load,
    /// How often a step in this direction has failed with such a load.
    pub failures: u32,
}

impl Trial {
    /// Returns whether the step wakes cores.
    pub fn wakes(&self) -> bool {
        self.to > self.from
    }

    /// Returns the time for connections to move and for caches to fill. An earlier step may have failed for lack of it.
    pub fn settling_us(&self) -> u64 {
        window_us(&self.before) << if self.wakes() { self.failures.min(2) } else { 0 }
    }

    /// Returns whether the step stays, from the load of so many windows after it. Returns `None` if that is too close to tell.
    pub fn stays(&self, after: &Load, windows: u32) -> Option<bool> {
        if !self.wakes() && !after.is_saturated() && after.cpu < EASY * f64::from(self.to) {
            return Some(true);
        }
        let (fewer, more) = if self.wakes() { (&self.before, after) } else { (after, &self.before) };
        let (gain, most_windows) = if cost_little(fewer, more) { CHEAP } else { (GAIN, MOST_WINDOWS) };
        let gain = gain.min((self.factor() - 1.0) / 3.0);
        let needed = match self.wakes() {
            // Requests that come at a fixed rate just above the limit gain in latency, and hardly in throughput.
            _ if fewer.is_overloaded && more.is_relaxed() => 1.0,
            true => 1.0 + gain,
            // Between the two bounds, either number stays.
            false => 1.0 + gain / 2.0,
        };
        let lead = more.throughput / fewer.throughput.max(1.0) - needed;
        // The margin for noise shrinks to nothing at the last window.
        let is_certain =
            lead.abs() >= NOISE * f64::from(most_windows.saturating_sub(windows)) / f64::from(most_windows);
        is_certain.then_some((lead > 0.0) == self.wakes())
    }

    /// Returns whether a window shows that the burst has ended for which cores were woken.
    pub fn has_lost_its_load(&self, window: &Load) -> bool {
        self.wakes() && !window.is_saturated() && window.cpu < EASY * self.before.cpu
    }

    /// Returns whether the throughput has grown nearly as the cores have. If it has grown far more, the load has changed.
    pub fn has_scaled(&self, after: &Load) -> bool {
        let expected = (0.75 * self.factor()).max(1.0 + NOISE)..=(1.0 + NOISE) * self.factor();
        self.wakes() && expected.contains(&(after.throughput / self.before.throughput))
    }

    fn factor(&self) -> f64 {
        f64::from(self.from.max(self.to)) / f64::from(self.from.min(self.to))
    }
}
