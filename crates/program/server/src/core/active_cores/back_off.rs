//! Keeps the controller from repeating a step that has brought nothing, for as long as the load stays the same.

use super::load::Load;

/// The pause after the first failure. Each further one doubles it.
const FIRST_PAUSE_US: u64 = 2_000_000;
/// Failures are forgotten so long after the end of their pause.
const REMEMBERED_US: u64 = 30_000_000;

/// Returns one bit for the CPU time of a load's commands. From one bit to the next, that time grows by a factor of 1.4.
fn cost_class(load: &Load) -> u64 {
    1 << ((2.0 * (load.cost_us() * 1e3).log2()) as u32).min(63)
}

/// The failures of the steps in one direction from one number of cores.
#[derive(Clone, Copy, Debug, Default)]
pub struct BackOff {
    failures: u32,
    until_us: u64,
    /// The [`cost_class`] of each of these failures, and its neighbours. Loads that alternate thus count as one.
    cost_classes: u64,
    was_overloaded: bool,
}

impl BackOff {
    /// Returns how often the step has failed with such a load.
    pub fn failures(&self, now_us: u64, load: &Load) -> u32 {
        let is_same =
            self.cost_classes & cost_class(load) != 0 && (self.was_overloaded || !load.is_overloaded);
        if is_same && self.remembers(now_us) { self.failures } else { 0 }
    }

    /// Returns whether the step may be tried.
    pub fn allows(&self, now_us: u64, load: &Load) -> bool {
        now_us >= self.until_us || self.failures(now_us, load) == 0
    }

    /// Counts so many failures with this load, and begins a pause of at most `longest_us`.
    pub fn note_failures(&mut self, now_us: u64, load: &Load, count: u32, longest_us: u64) {
        let (failures, class) = (self.failures(now_us, load).saturating_add(count), cost_class(load));
        if !self.remembers(now_us) {
            *self = BackOff::default();
        }
        self.cost_classes |= (class << 1) | class | (class >> 1);
        self.was_overloaded |= load.is_overloaded;
        self.failures = failures;
        // With heavy commands, a trial costs little and may gain much.
        let pause_us = (FIRST_PAUSE_US << (failures - 1).min(16)).min(longest_us);
        self.until_us = now_us + if load.is_heavy() { pause_us / 2 } else { pause_us };
    }

    /// Allows the next trial at once. The failures still count.
    pub fn end_pause(&mut self, now_us: u64) {
        self.until_us = now_us;
    }

    fn remembers(&self, now_us: u64) -> bool {
        self.failures > 0 && now_us < self.until_us + REMEMBERED_US
    }
}
