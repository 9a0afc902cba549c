//! Lets a node use as many cores as its load needs.
//!
//! ```text
//!     each core: turns --> Meter --a reading every 10 ms--> Readings --> core 0: Controller --> Core::set_wanted_cores
//! ```
//!
//! This file is the shell, and the others are pure. All of it runs at the end of turns that take place anyway. Only a saturated core
//! wakes core 0, if that has not collected its last reading.
//!
//! Not here: how slices and connections move (`node`).

mod back_off;
mod controller;
mod load;
mod meter;
mod trial;

use controller::{Controller, Decision, Sample};
use load::Load;
use meter::{Counts, Meter, Reading};
use node::Core;
use runtime::data::Io;
use runtime::free_processors::FreeProcessors;
use state::facts::CoreChoice;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

/// The longest time for which a random number of cores stays.
const RANDOM_US: u64 = 200_000;

/// The last reading of each core. No thread waits for these locks: the next reading includes one that was missed.
struct Readings {
    of_cores: Box<[Mutex<Reading>]>,
    /// The cores whose reading core 0 has not collected, one bit each.
    fresh: AtomicU64,
}

impl Readings {
    /// Shows a core's reading. Returns whether that core is saturated, and core 0 has not collected its reading before.
    fn publish(&self, core: usize, reading: Reading) -> bool {
        let Ok(before) =
            self.of_cores[core].try_lock().map(|mut last| std::mem::replace(&mut *last, reading))
        else {
            return false;
        };
        let was_fresh = self.fresh.fetch_or(1 << core, Ordering::AcqRel) & 1 << core != 0;
        was_fresh && Load::between(&[before], &[reading]).is_saturated()
    }

    fn collect(&self, copies: &mut [Reading]) {
        for core in slot::ones(self.fresh.swap(0, Ordering::AcqRel)).map(usize::from) {
            if let Ok(reading) = self.of_cores[core].try_lock() {
                copies[core] = *reading;
            }
        }
    }
}

/// One core's part in choosing the number of active cores.
pub struct LoadWatch {
    meter: Meter,
    readings: Arc<Readings>,
    /// Only core 0 has one.
    chooser: Option<Box<Chooser>>,
}

impl LoadWatch {
    /// Makes the watches of all cores, or none for a node with one core. The calling thread must not be pinned.
    pub fn of_cores(cores: usize) -> Vec<LoadWatch> {
        if cores == 1 {
            return Vec::new();
        }
        let readings =
            Arc::new(Readings { of_cores: (0..cores).map(|_| Mutex::default()).collect(), fresh: 0.into() });
        let watch = |core| LoadWatch {
            meter: Meter::default(),
            readings: Arc::clone(&readings),
            chooser: (core == 0).then(|| Box::new(Chooser::new(cores))),
        };
        (0..cores).map(watch).collect()
    }

    /// Counts input that is relayed to or from another node.
    pub fn note_relayed(&mut self) {
        self.meter.note_relayed();
    }

    /// Takes the times of the core's thread that a tick has read.
    pub fn note_tick(&mut self, awake: runtime::thread::Awake) {
        self.meter.note_tick(awake);
    }

    /// Counts work on a snapshot, which is no reason to wake cores.
    pub fn note_snapshot(&mut self, length_us: u64) {
        self.meter.note_snapshot(length_us);
    }

    /// Counts a turn whose commands have run. `has_backlog` says that some are left for the next one. `has_stand_in` tells whether
    /// another thread than the core's own takes the turn. Returns whether the core needs a further turn, to park or wake cores.
    #[inline]
    pub fn note_turn(
        &mut self,
        core: &mut Core,
        io: &mut dyn Io,
        has_backlog: bool,
        has_stand_in: impl FnOnce() -> bool,
    ) -> bool {
        let (now_us, totals) = (runtime::clock::mono_us(), &core.facts().totals);
        let (script_steps, waits_for_script) = core.load_of_scripts();
        let counts = Counts {
            requests: totals.reads + totals.commands_from_cores,
            commands: totals.commands + script_steps,
            bytes: totals.net_input + totals.net_output,
        };
        self.meter.note_turn(
            now_us.saturating_sub(io.now().mono_us),
            counts,
            has_backlog || waits_for_script,
        );
        self.meter.is_due(now_us) && self.take_reading(core, io, now_us, has_stand_in())
    }

    #[cold]
    fn take_reading(&mut self, core: &mut Core, io: &mut dyn Io, now_us: u64, has_stand_in: bool) -> bool {
        let choice = choice(core);
        let asks = choice == CoreChoice::Auto && !has_stand_in;
        let reading = self.meter.read(now_us, || asks.then(runtime::thread::awake));
        let is_overlooked = self.readings.publish(io.core(), reading);
        let Some(chooser) = &mut self.chooser else {
            if is_overlooked {
                io.peer_wake(0);
            }
            return false;
        };
        self.readings.collect(&mut chooser.readings);
        chooser.choose(core, choice, now_us)
    }
}

/// Returns how DEBUG and the configuration want the number to be chosen.
fn choice(core: &Core) -> CoreChoice {
    let (node, config) = (&core.facts().node, core.config());
    match node.debug.core_choice() {
        CoreChoice::Auto if config.random_active_cores() => CoreChoice::Random,
        CoreChoice::Auto if config.min_active_cores() >= node.cores => CoreChoice::Fixed(node.cores),
        choice => choice,
    }
}

/// Tells core 0 how many cores are wanted.
struct Chooser {
    readings: Vec<Reading>,
    processors: FreeProcessors,
    /// There is a controller while the load decides.
    controller: Option<Controller>,
    wanted: Option<u8>,
    random_until_us: u64,
}

impl Chooser {
    fn new(cores: usize) -> Chooser {
        Chooser {
            readings: vec![Reading::default(); cores],
            processors: FreeProcessors::find(),
            controller: None,
            wanted: None,
            random_until_us: 0,
        }
    }

    /// Returns whether the wanted number has changed.
    fn choose(&mut self, core: &mut Core, choice: CoreChoice, now_us: u64) -> bool {
        if choice != CoreChoice::Auto {
            self.controller = None;
        }
        let wanted = match choice {
            CoreChoice::Auto => self.by_load(core, now_us),
            CoreChoice::Fixed(cores) => cores,
            CoreChoice::Random => self.at_random(now_us),
        };
        let has_changed = self.wanted.replace(wanted) != Some(wanted);
        if has_changed {
            core.set_wanted_cores(wanted);
        }
        has_changed
    }

    fn by_load(&mut self, core: &Core, now_us: u64) -> u8 {
        let (active, least) = (core.active_cores(), core.config().min_active_cores());
        let sample = Sample { now_us, readings: &self.readings, active, least };
        let controller =
            self.controller.get_or_insert_with(|| Controller::new(sample, self.processors.at_a_time()));
        let mut free = None;
        let decision =
            controller.handle_sample(sample, || *free.insert(self.processors.since_last_call(now_us)));
        if let Some(Decision { reason, load }) = decision {
            let free = free.map(|free| format!(", {free:.2} CPUs free")).unwrap_or_default();
            tracing::debug!("Active cores {active} -> {}: {reason} ({load}{free})", controller.wanted());
        }
        controller.wanted()
    }

    /// The numbers follow from the time, so that a simulated run can be replayed.
    fn at_random(&mut self, now_us: u64) -> u8 {
        if let Some(wanted) = self.wanted.filter(|_| now_us < self.random_until_us) {
            return wanted;
        }
        let (bits, cores) =
            (BuildHasherDefault::<DefaultHasher>::default().hash_one(now_us), self.readings.len() as u8);
        self.random_until_us = now_us + (bits >> 16) % RANDOM_US;
        // One core and all cores take paths of their own, so they come more often.
        match bits % 4 {
            0 => 1,
            1 => cores,
            _ => 1 + (bits >> 8) as u8 % cores,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_saturated_core_that_is_overlooked_wakes_core_0() {
        let readings = Readings { of_cores: Box::new([Mutex::default(), Mutex::default()]), fresh: 0.into() };
        let publish = |number, ran_us| {
            readings.publish(
                1,
                Reading { at_us: 100 * number, number, ran_us, commands: number, ..Reading::default() },
            )
        };
        assert_eq!([publish(1, 100), publish(2, 110), publish(3, 210)], [false, false, true]);
        let mut copies = [Reading::default(); 2];
        readings.collect(&mut copies);
        assert_eq!(copies[1].ran_us, 210);
        assert!(!publish(4, 310));
    }
}
