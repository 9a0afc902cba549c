//! The controller in a model of a machine with 64 processors.
//!
//! The costs were measured on two processors, with all cores active, where threads share caches. A large machine may do better, so
//! the tests also run with cheaper messages.

use super::super::meter::READING_US;
use super::*;

/// The CPU microseconds of a command with 1, 2, 8, 16 and 64 active cores.
type Costs = [f64; 5];
const MEASURED_AT: [f64; 5] = [1.0, 2.0, 8.0, 16.0, 64.0];
const GET: Costs = [10.1, 13.7, 17.1, 27.3, 58.8];
const GET_P16: Costs = [0.92, 1.34, 2.49, 3.2, 15.0];
const SET_P16: Costs = [0.94, 1.27, 2.32, 5.4, 16.7];
/// Commands whose cost hardly depends on the cores.
const HEAVY: Costs = [300.0, 305.0, 310.0, 320.0, 350.0];
/// Two and four cores are slower than one, and eight are faster.
const DIP: Costs = [1.0, 3.5, 5.0, 6.0, 30.0];
/// More cores are always slower.
const SERIAL: Costs = [1.0, 3.0, 12.0, 30.0, 150.0];

struct Model {
    costs: Costs,
    /// The commands in a second that the clients can send.
    offered: f64,
    /// Whether the last active core runs all commands.
    has_hot_key: bool,
    /// Whether a snapshot takes the time that is left.
    saves: bool,
    /// The processors that other programs leave.
    processors: f64,
    /// By up to this part, the speed of the machine differs from one reading to the next.
    noise: f64,
    random: u64,
    least: u8,
    /// Whether a job keeps all cores active.
    has_job: bool,
    active: u8,
    changes: usize,
    now_us: u64,
    readings: Vec<Reading>,
    controller: Controller,
}

impl Model {
    fn new(cores: usize, costs: Costs) -> Model {
        let readings = vec![Reading::default(); cores];
        let controller = Controller::new(Sample { now_us: 0, readings: &readings, active: 1, least: 1 }, 64);
        Model {
            costs,
            offered: f64::MAX,
            has_hot_key: false,
            saves: false,
            processors: 64.0,
            noise: 0.0,
            random: 1,
            least: 1,
            has_job: false,
            active: 1,
            changes: 0,
            now_us: 0,
            readings,
            controller,
        }
    }

    fn cost_us(&self, active: u8) -> f64 {
        let at = MEASURED_AT[1..].iter().position(|&cores| cores >= f64::from(active)).unwrap();
        let part = (f64::from(active) - MEASURED_AT[at]) / (MEASURED_AT[at + 1] - MEASURED_AT[at]);
        self.costs[at] + part * (self.costs[at + 1] - self.costs[at])
    }

    /// Returns a core's part of the work, half of which goes with the connections, and half with the slices.
    fn share(&self, core: u8, active: u8) -> f64 {
        if self.has_hot_key {
            return f64::from(core + 1 == active);
        }
        let cores = self.readings.len() as u8;
        (1.0 / f64::from(active) + f64::from((cores - core).div_ceil(active)) / f64::from(cores)) / 2.0
    }

    fn capacity(&self, active: u8) -> f64 {
        let busiest = self.share(0, active).max(self.share(active - 1, active));
        (1.0 / busiest).min(self.processors) * 1e6 / self.cost_us(active)
    }

    fn best(&self) -> f64 {
        (1..=self.readings.len() as u8).map(|active| self.capacity(active)).fold(0.0, f64::max)
    }

    /// Lets the time of one reading pass, and returns its throughput. A change of the cores costs half of that.
    fn step(&mut self) -> f64 {
        let active = if self.has_job { self.readings.len() as u8 } else { self.controller.wanted() };
        let has_changed = std::mem::replace(&mut self.active, active) != active;
        self.changes += usize::from(has_changed);
        self.now_us += READING_US;
        self.random = self.random.wrapping_mul(6364136223846793005).wrapping_add(1442695040888963407);
        let speed = 1.0 + self.noise * (2.0 * self.random as f64 / u64::MAX as f64 - 1.0);
        let rate = self.capacity(active).min(self.offered);
        let throughput = rate * if has_changed { speed / 2.0 } else { speed };
        let cpu = rate * self.cost_us(active) / 1e6;
        let us = |part: f64| (part * READING_US as f64) as u64;
        for core in 0..active {
            let share = self.share(core, active);
            let (reading, ran) = (&mut self.readings[usize::from(core)], cpu * share);
            let snapshot = if self.saves { 1.0 - ran } else { 0.0 };
            reading.at_us = self.now_us;
            reading.number += 1;
            reading.ran_us += us(ran + snapshot);
            reading.snapshot_us += us(snapshot);
            reading.waited_us += if cpu > 0.99 * self.processors { us(1.0 - ran) } else { 0 };
            reading.queued_us += us(ran);
            reading.commands += us(throughput * share / 1e6);
        }
        let sample = Sample { now_us: self.now_us, readings: &self.readings, active, least: self.least };
        self.controller.handle_sample(sample, || self.processors - cpu);
        throughput
    }

    /// Returns the mean throughput of so many milliseconds.
    fn run(&mut self, ms: u64) -> f64 {
        let steps = ms * 1_000 / READING_US;
        (0..steps).map(|_| self.step()).sum::<f64>() / steps as f64
    }
}

#[test]
fn saturating_loads_get_most_of_the_best_fixed_number() {
    let cheaper = |costs: Costs| costs.map(|cost| costs[0] + (cost - costs[0]) / 4.0);
    for costs in [GET, GET_P16, SET_P16, cheaper(GET), cheaper(SET_P16), HEAVY, DIP, SERIAL] {
        for (cores, processors) in [(64, 64.0), (63, 64.0), (64, 24.0), (15, 16.0), (7, 8.0)] {
            for (random, noise) in [(1, 0.0), (2, 0.1), (3, 0.25)] {
                let mut model = Model { processors, noise, random, ..Model::new(cores, costs) };
                let part = model.run(20_000) / model.best();
                assert!(
                    part >= 0.8,
                    "{part:.2} with {costs:?}, {cores} cores, {processors} processors, noise {noise}"
                );
            }
        }
    }
}

#[test]
fn a_burst_is_met_at_once_and_cores_park_seconds_after_it() {
    for saves in [false, true] {
        let mut model = Model { offered: 500.0, saves, ..Model::new(64, HEAVY) };
        for _ in 0..3 {
            model.run(4_000);
            assert_eq!(model.active, 1);
            model.offered = f64::MAX;
            model.run(40);
            assert_eq!(model.active, 4);
            model.run(200);
            assert_eq!(model.active, 64);
            model.offered = 500.0;
            model.run(1_500);
            assert_eq!(model.active, 64);
        }
    }
}

#[test]
fn one_long_turn_wakes_cores_unless_it_has_a_single_command() {
    for (commands, wanted) in [(50, 4), (1, 1)] {
        let Model { mut controller, mut readings, .. } = Model::new(8, HEAVY);
        readings[0] = Reading { at_us: 90_000, number: 1, ran_us: 90_000, commands, ..Reading::default() };
        controller.handle_sample(Sample { now_us: 90_000, readings: &readings, active: 1, least: 1 }, || 7.0);
        assert_eq!(controller.wanted(), wanted);
    }
}

#[test]
fn a_snapshot_wakes_no_core() {
    let mut model = Model { offered: 20_000.0, saves: true, ..Model::new(64, GET) };
    model.run(10_000);
    assert_eq!(model.changes, 0);
}

#[test]
fn a_hot_key_stays_on_one_core_with_ever_fewer_trials() {
    let mut model = Model { has_hot_key: true, ..Model::new(64, SET_P16) };
    assert!(model.run(40_000) > 0.98 * model.best());
    assert_eq!((model.active, std::mem::take(&mut model.changes)), (1, 10));
    model.run(40_000);
    assert_eq!((model.active, model.changes), (1, 2));
}

#[test]
fn another_load_ends_the_back_off_but_alternating_loads_do_not() {
    let mut model = Model { has_hot_key: true, ..Model::new(64, GET) };
    let changes = [(); 2].map(|()| {
        for costs in [GET, SET_P16].repeat(100) {
            model.costs = costs;
            model.run(200);
        }
        std::mem::take(&mut model.changes)
    });
    // At first, each mixture of the two loads in a window is a new load.
    assert!(changes[0] <= 40 && changes[1] <= 8, "{changes:?}");
    (model.costs, model.has_hot_key) = (HEAVY, false);
    model.run(300);
    assert_eq!(model.active, 64);
}

#[test]
fn without_a_free_processor_one_core_stays() {
    let mut model = Model { processors: 1.2, ..Model::new(64, GET) };
    model.run(5_000);
    assert_eq!(model.changes, 0);
    model.processors = 4.0;
    model.run(300);
    assert_eq!(model.active, 4);

    let mut model = Model { processors: 1.0, ..Model::new(64, HEAVY) };
    model.run(5_000);
    assert!(model.active == 1 && model.changes > 0);
}

#[test]
fn a_core_with_some_time_left_does_not_count_that_as_a_further_processor() {
    let mut model = Model { processors: 1.3, offered: 0.8e6 / GET[0], ..Model::new(2, GET) };
    model.run(5_000);
    assert_eq!(model.changes, 0);
}

#[test]
fn a_small_gain_is_enough_where_cores_cost_little() {
    let mut model = Model { processors: 1.13, ..Model::new(2, HEAVY) };
    model.run(1_500);
    assert_eq!((model.active, model.changes), (2, 1));
}

#[test]
fn the_end_of_a_burst_does_not_count_against_its_cores() {
    let mut model = Model { processors: 1.2, ..Model::new(2, HEAVY) };
    for offered in [f64::MAX, 100.0].repeat(5) {
        model.offered = offered;
        model.run(160);
    }
    assert_eq!((model.active, model.changes), (2, 1));
}

#[test]
fn bursts_keep_their_cores_only_while_these_pay() {
    let mut model = Model::new(2, HEAVY);
    let mut bursts = |costs, count| {
        (model.costs, model.changes) = (costs, 0);
        for (offered, ms) in [(100.0, 800), (f64::MAX, 200)].repeat(count) {
            model.offered = offered;
            model.run(ms);
        }
        (model.active, model.changes)
    };
    let (active, changes) = bursts(HEAVY, 120);
    assert!(active == 2 && changes <= 5, "{active} cores after {changes} changes");
    assert_eq!(bursts(SERIAL, 6).0, 1);
}

#[test]
fn heavy_commands_that_spread_without_gain_get_one_more_trial_at_once() {
    let mut model = Model::new(2, SERIAL.map(|cost| 100.0 * cost));
    model.run(900);
    assert_eq!((model.active, model.changes), (1, 4));
}

#[test]
fn cores_that_stop_paying_park_although_they_are_busy() {
    let mut model = Model::new(64, HEAVY);
    model.run(1_000);
    model.costs = SERIAL;
    model.run(25_000);
    assert!(model.run(10_000) > 0.95 * model.best());
}

#[test]
fn no_fixed_rate_makes_the_number_oscillate() {
    for offered in [45e3, 80e3, 98e3, 105e3, 140e3, 250e3, 500e3] {
        let mut model = Model { offered, noise: 0.1, ..Model::new(64, GET) };
        model.run(60_000);
        model.changes = 0;
        let part = model.run(60_000) / offered;
        assert!(part > 0.95 && model.changes <= 12, "{part:.2} of {offered} with {} changes", model.changes);
    }
}

#[test]
fn the_least_number_holds_and_a_job_leaves_no_core_active() {
    let mut model = Model { offered: 100.0, least: 6, ..Model::new(64, GET) };
    model.run(5_000);
    assert_eq!((model.active, model.changes), (6, 1));
    model.least = 1;
    model.run(3_000);
    assert_eq!(model.active, 1);
    (model.has_job, model.offered) = (true, f64::MAX);
    model.run(1_000);
    assert_eq!(model.controller.wanted(), 1);
}
