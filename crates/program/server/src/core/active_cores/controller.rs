//! Decides how many cores are active. The controller is pure: it gets the time, the readings of the cores, and the free processors.
//!
//! ```text
//!                .-- a core is saturated --> BeforeWaking ---.
//!     Watching --+                                           +--> Moving --> Settling --> Measuring --> the step stays,
//!        |       '-- a period has ended ---> BeforeParking --'                                          or is taken back
//!        '-- a period had low load: cores park without a trial
//! ```
//!
//! 1. Busy time does not tell whether more cores would help: the limit may be the clients, a hot key, or the messages between
//!    cores. So each step under load is a [`Trial`].
//! 2. A step wakes four times the cores, as far as processors are free, because two cores can be slower than one where eight are
//!    faster. If that brings nothing and saturates them, the trial goes one step further. Every other attempt only doubles.
//! 3. More cores look busy with a load that fewer could carry, because their batches are smaller. So half of them are tried, too.
//! 4. After each trial, the way to the number that has lost is closed for a growing time ([`BackOff`]). So wrong results cannot
//!    make the number oscillate.
//! 5. If a burst ends during its trial, only the windows before that count. Otherwise its end would look like a failure of the step.
//! 6. Bursts with pauses allow no trial of fewer cores. So cores park at growing intervals, and the next burst has to win them back.

#[cfg(test)]
mod tests;

use super::back_off::BackOff;
use super::load::Load;
use super::meter::Reading;
use super::trial::{EASY, Trial, window_us};

/// The factor of a step that wakes cores.
const STEP: u8 = 4;
/// The time after which the controller asks whether fewer cores would do.
const PERIOD_US: u64 = 2_000_000;
/// A period has bursts if a core was saturated for one of so many parts of it.
const BURSTS_PART: u64 = 10;
/// The windows that are measured where there is no hurry.
const CALM_WINDOWS: u64 = 5;
/// A trial is given up if its cores are not active after this time.
const MOVING_US: u64 = 2_000_000;
/// This part of a processor has to be free for a further core.
const FREE_PART: f64 = 0.5;
/// The kernel counts idle time in steps of 10 ms. So the first window, of 20 ms, may show so much more of a processor than is free.
const FIRST_ERROR: f64 = 0.5;
/// The longest pauses between trials that wake cores, and between those that park them, which slow a node that needs its cores.
const WAKING_PAUSE_US: u64 = 32_000_000;
const PARKING_PAUSE_US: u64 = 600_000_000;
/// Throughput that has grown with the cores counts as so many failures to park them.
const SCALED_FAILURES: u32 = 4;

/// What the controller sees of its node.
#[derive(Clone, Copy, Debug)]
pub struct Sample<'a> {
    /// The time of the monotonic clock.
    pub now_us: u64,
    /// The last reading of each core.
    pub readings: &'a [Reading],
    /// How many cores are active. A job may keep more of them active than the controller wants.
    pub active: u8,
    /// How many cores never park, from 1 to all.
    pub least: u8,
}

/// A decision, for the log.
#[derive(Clone, Copy, Debug)]
pub struct Decision {
    pub reason: &'static str,
    pub load: Load,
}

#[derive(Clone, Copy, Debug)]
enum Phase {
    Watching,
    /// The load and the free processors are being measured. `is_first` is false if no processor was free before.
    BeforeWaking {
        is_first: bool,
    },
    /// The load is being measured, to be compared with this throughput of the last period.
    BeforeParking {
        throughput: f64,
    },
    Moving(Trial),
    Settling(Trial),
    /// The number is that of the window under way, and the load is that of the windows before it.
    Measuring(Trial, u32, Option<Load>),
}

/// The readings at the beginning of a measurement.
#[derive(Clone, Debug)]
struct Start {
    at_us: u64,
    readings: Vec<Reading>,
}

impl Start {
    fn set(&mut self, sample: Sample<'_>) {
        self.at_us = sample.now_us;
        self.readings.copy_from_slice(sample.readings);
    }
}

/// The state machine of the module's picture.
#[derive(Debug)]
pub struct Controller {
    cores: u8,
    /// How many cores can run at the same time.
    most: u8,
    wanted: u8,
    phase: Phase,
    /// When the phase has its next result.
    due_us: u64,
    window: Start,
    /// During a trial, `window` begins with its first window, and this with the one under way.
    latest: Start,
    period: Start,
    /// For how long a core was saturated in this period.
    saturated_us: u64,
    /// For each number of active cores, the back-off of parking and that of waking.
    back_offs: Vec<[BackOff; 2]>,
}

impl Controller {
    /// Makes a controller that wants as few cores as allowed. The node may use so many `processors` at a time.
    pub fn new(sample: Sample<'_>, processors: usize) -> Controller {
        let cores = sample.readings.len();
        let start = Start { at_us: sample.now_us, readings: sample.readings.to_vec() };
        Controller {
            cores: cores as u8,
            most: cores.min(processors) as u8,
            wanted: sample.least,
            phase: Phase::Watching,
            due_us: 0,
            window: start.clone(),
            latest: start.clone(),
            period: start,
            saturated_us: 0,
            back_offs: vec![Default::default(); cores + 1],
        }
    }

    /// Returns how many cores should be active.
    pub fn wanted(&self) -> u8 {
        self.wanted
    }

    /// Takes a sample. `free` returns how many processors were free since its last call, and is called only under saturation.
    pub fn handle_sample(&mut self, sample: Sample<'_>, free: impl FnOnce() -> f64) -> Option<Decision> {
        let load = Load::between(&self.window.readings, sample.readings);
        let is_in_force = sample.active == self.wanted;
        match self.phase {
            _ if self.wanted < sample.least => self.rest_at(sample.least, sample),
            Phase::Moving(trial) if is_in_force => {
                self.enter(Phase::Settling(trial), sample, trial.settling_us())
            }
            Phase::Moving(_) if sample.now_us < self.due_us => {}
            Phase::Moving(trial) | Phase::Settling(trial) | Phase::Measuring(trial, ..) if !is_in_force => {
                self.take_back(trial, sample);
                return Some(Decision {
                    reason: "the number of active cores has not changed as planned",
                    load,
                });
            }
            _ if !is_in_force => self.rest_at(self.wanted, sample),
            Phase::Watching => return self.watch(load, sample, free),
            Phase::Moving(_) => {}
            _ if sample.now_us < self.due_us => {}
            Phase::BeforeWaking { is_first } => return self.try_waking(load, is_first, sample, free()),
            Phase::BeforeParking { throughput } => return self.try_parking(load, throughput, sample),
            Phase::Settling(trial) => {
                self.window.set(sample);
                self.enter(Phase::Measuring(trial, 1, None), sample, window_us(&trial.before));
            }
            Phase::Measuring(trial, _, Some(earlier))
                if trial.has_lost_its_load(&Load::between(&self.latest.readings, sample.readings)) =>
            {
                return self.judge(trial, earlier, u32::MAX, sample, free);
            }
            Phase::Measuring(trial, windows, _) => return self.judge(trial, load, windows, sample, free),
        }
        None
    }

    fn watch(&mut self, load: Load, sample: Sample<'_>, free: impl FnOnce() -> f64) -> Option<Decision> {
        if sample.now_us >= self.period.at_us + PERIOD_US && self.wanted > sample.least {
            return self.end_period(sample);
        }
        if self.may_wake(&load, sample) {
            // This call begins the measurement of the free processors. That of the load goes on.
            let free = free();
            if load.is_heavy() && load.is_telling() {
                return self.try_waking(load, true, sample, free);
            }
            self.enter(Phase::BeforeWaking { is_first: true }, sample, window_us(&load));
        } else {
            self.end_window(&load, sample);
        }
        None
    }

    fn may_wake(&mut self, load: &Load, sample: Sample<'_>) -> bool {
        load.is_saturated()
            && self.wanted < self.most
            && self.back_off(self.wanted, true).allows(sample.now_us, load)
    }

    fn try_waking(&mut self, load: Load, is_first: bool, sample: Sample<'_>, free: f64) -> Option<Decision> {
        self.end_window(&load, sample);
        if !self.may_wake(&load, sample) {
            return None;
        }
        let failures = self.back_off(self.wanted, true).failures(sample.now_us, &load);
        let free = if is_first { free - FIRST_ERROR } else { free };
        let to = self.more_cores(if failures % 2 == 1 { 2 } else { STEP }, &load, free);
        if to > self.wanted {
            self.begin(Trial { from: self.wanted, to, before: load, failures }, sample);
            return Some(Decision { reason: "trying more, because a core is saturated", load });
        }
        if self.wanted == sample.least || sample.now_us < self.period.at_us + PERIOD_US {
            self.enter(Phase::BeforeWaking { is_first: false }, sample, CALM_WINDOWS * window_us(&load));
        }
        is_first.then_some(Decision { reason: "a core is saturated, but no processor is free", load })
    }

    /// Returns up to `factor` times the active cores, as far as there are processors for them.
    fn more_cores(&self, factor: u8, load: &Load, free: f64) -> u8 {
        // The idle time of the active cores' own processors is free, too, and has no room for a further core.
        let room = match self.wanted.max((load.cpu + free + 1.0 - FREE_PART) as u8) {
            // More threads get more of a machine that other programs fill, and with such commands that is worth a trial.
            _ if load.is_heavy() => self.most,
            // The last few cores take the extra slices of others, which is worth sharing their processors.
            room if room >= self.most - self.most / 8 => self.most,
            room => room,
        };
        self.evenly(self.wanted.saturating_mul(factor).min(room))
    }

    /// Returns slightly fewer cores than `active`, if none of them would have more slices for that.
    fn evenly(&self, active: u8) -> u8 {
        let fewest = self.cores.div_ceil(self.cores.div_ceil(active));
        if fewest >= active - active / 8 { fewest } else { active }
    }

    fn end_period(&mut self, sample: Sample<'_>) -> Option<Decision> {
        let load = Load::between(&self.period.readings, sample.readings);
        let had_bursts = self.saturated_us * BURSTS_PART >= sample.now_us - self.period.at_us;
        let needed = self.evenly(((load.cpu / EASY).ceil() as u8).max(1));
        let may_try = self.back_off(self.wanted, false).allows(sample.now_us, &load);
        if (!had_bursts || may_try && !load.is_saturated()) && needed <= self.wanted.div_ceil(2) {
            if had_bursts {
                self.close_way(false, &load, 1, sample);
            }
            self.rest_at(needed.max(sample.least), sample);
            return Some(Decision { reason: "the load is low", load });
        }
        self.rest_at(self.wanted, sample);
        if may_try {
            self.enter(
                Phase::BeforeParking { throughput: load.throughput },
                sample,
                CALM_WINDOWS * window_us(&load),
            );
        }
        None
    }

    fn try_parking(&mut self, load: Load, of_period: f64, sample: Sample<'_>) -> Option<Decision> {
        self.end_window(&load, sample);
        let (from, back_off) = (self.wanted, *self.back_off(self.wanted, false));
        let is_steady = (of_period / 1.5..=of_period * 1.5).contains(&load.throughput);
        if !is_steady || from == sample.least || !back_off.allows(sample.now_us, &load) {
            return None;
        }
        let failures = back_off.failures(sample.now_us, &load);
        // One core sends no messages, so it may do where two do not.
        let to = if from <= STEP && failures % 2 == 1 { 1 } else { self.evenly(from.div_ceil(2)) };
        self.begin(Trial { from, to: to.max(sample.least), before: load, failures }, sample);
        Some(Decision { reason: "trying whether fewer are enough", load })
    }

    fn judge(
        &mut self,
        trial: Trial,
        load: Load,
        windows: u32,
        sample: Sample<'_>,
        free: impl FnOnce() -> f64,
    ) -> Option<Decision> {
        let Some(stays) = trial.stays(&load, windows) else {
            self.latest.set(sample);
            self.enter(Phase::Measuring(trial, windows + 1, Some(load)), sample, window_us(&trial.before));
            return None;
        };
        if stays {
            self.keep(trial, &load, sample);
            return Some(Decision { reason: "the step stays", load });
        }
        let is_first_step = trial.wakes() && trial.to <= trial.from.saturating_mul(STEP);
        if is_first_step && trial.to < self.most && load.saturated > trial.to / 2 {
            let to = self.more_cores(STEP, &load, free());
            if to > trial.to {
                self.begin(Trial { to, ..trial }, sample);
                return Some(Decision { reason: "trying still more, because most are saturated", load });
            }
        }
        self.take_back(trial, sample);
        // Heavy commands that spread over more processors should have gained. The machine may have been slow for a moment.
        let is_surprise = trial.before.is_heavy() && load.is_spread() && load.cpu > trial.before.cpu;
        if trial.wakes() && trial.failures == 0 && is_surprise {
            self.back_off(trial.from, true).end_pause(sample.now_us);
        }
        Some(Decision { reason: "the step is taken back", load })
    }

    fn begin(&mut self, trial: Trial, sample: Sample<'_>) {
        self.wanted = trial.to;
        self.enter(Phase::Moving(trial), sample, MOVING_US);
    }

    fn keep(&mut self, trial: Trial, load: &Load, sample: Sample<'_>) {
        let has_scaled = trial.has_scaled(load);
        if has_scaled {
            *self.back_off(trial.from, true) = BackOff::default();
        }
        self.rest_at(trial.to, sample);
        // Fewer cores may have won only because the load has ended, and the next burst must not wait for that.
        if trial.wakes() || load.is_saturated() {
            self.close_way(!trial.wakes(), load, if has_scaled { SCALED_FAILURES } else { 1 }, sample);
        }
    }

    fn take_back(&mut self, trial: Trial, sample: Sample<'_>) {
        self.rest_at(trial.from.max(sample.least), sample);
        self.close_way(trial.wakes(), &trial.before, 1, sample);
    }

    /// Counts failures of the step that wakes or parks cores from the wanted number.
    fn close_way(&mut self, wakes: bool, load: &Load, failures: u32, sample: Sample<'_>) {
        let longest_us = if wakes { WAKING_PAUSE_US } else { PARKING_PAUSE_US };
        self.back_off(self.wanted, wakes).note_failures(sample.now_us, load, failures, longest_us);
    }

    fn back_off(&mut self, from: u8, wakes: bool) -> &mut BackOff {
        &mut self.back_offs[usize::from(from)][usize::from(wakes)]
    }

    fn enter(&mut self, phase: Phase, sample: Sample<'_>, length_us: u64) {
        (self.phase, self.due_us) = (phase, sample.now_us + length_us);
    }

    fn end_window(&mut self, load: &Load, sample: Sample<'_>) {
        if load.is_saturated() {
            // A core with long turns has no reading in most windows.
            self.saturated_us += (sample.now_us - self.window.at_us).max(load.reading_us);
        }
        self.window.set(sample);
        self.phase = Phase::Watching;
    }

    /// Begins a period with this number of cores.
    fn rest_at(&mut self, wanted: u8, sample: Sample<'_>) {
        (self.wanted, self.phase, self.saturated_us) = (wanted, Phase::Watching, 0);
        self.window.set(sample);
        self.period.set(sample);
    }
}
