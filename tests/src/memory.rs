//! The test of every command's memory: does `maxmemory` hold, and do the keys of others stay?
//!
//! ```text
//!     table ── the server's COMMAND ──┐
//!                                     ├─► calls ──► words ──► ways, fill ──► stage
//!     calls.txt ──────────────────────┘   one or    make the  repeat it      a node, and the
//!                                         more for  arguments                judge of its memory
//!                                         each command
//! ```
//!
//! A *cell* is one call, repeated in one way on a node with one number of cores. docs/internals/memory-test.md tells what is
//! checked, and how a command gets its call. The second half, `ordinary`, compares with Valkey under the `habits` of ordinary clients.

mod calls;
mod fill;
mod habits;
mod ordinary;
mod request;
mod skimmer;
mod stage;
mod table;
mod ways;
mod words;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Mutex;
use std::thread;
use std::time::Instant;

use crate::random::Random;
use calls::{Call, Calls};
pub use habits::Habit;
use request::Prepared;
use stage::{Stage, Theatre};
pub use ways::Way;
use words::Size;

/// A result whose error tells in plain words what has gone wrong.
type Outcome<T = ()> = Result<T, String>;

const MB: u64 = 1 << 20;

/// Returns the resident bytes that docs/manual/memory.md allows a node without replicas, AOF and scripts.
pub fn promised_bytes(maxmemory: u64, cores: usize) -> u64 {
    let spare_buffers = 32 * MB * cores as u64;
    let constant = if maxmemory < 1024 * MB { 200 * MB } else { 100 * MB };
    maxmemory * 115 / 100 + constant + spare_buffers
}

/// Which cells run.
#[derive(Clone, Debug)]
pub struct Options {
    /// The number of cores, which are all active.
    pub cores: usize,
    /// Decides the contents of the values, one size of the fills, and which calls are in a part.
    pub seed: u64,
    /// Names such as `SET` or `XINFO|STREAM`, or their beginnings such as `JSON.*`. If there is none, all commands run.
    pub commands: Vec<String>,
    /// The ways. If there is none, all run.
    pub ways: Vec<Way>,
    /// The habits of ordinary clients. With habits alone, no call runs. With commands or ways alone, no habit does.
    pub habits: Vec<Habit>,
    /// How many calls are drawn from these. A fill of one size counts as a call.
    pub part: Option<usize>,
    /// How many nodes are tested at a time.
    pub jobs: usize,
    /// Whether the cells that pass are printed, too.
    pub is_verbose: bool,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            cores: 1,
            seed: 1,
            commands: Vec::new(),
            ways: Vec::new(),
            habits: Vec::new(),
            part: None,
            jobs: 2,
            is_verbose: false,
        }
    }
}

impl Options {
    fn wants_all(&self) -> bool {
        self.commands.is_empty() && self.ways.is_empty() && self.habits.is_empty()
    }

    fn wants(&self, call: &Call) -> bool {
        let matches = |pattern: &String| {
            let pattern = pattern.to_lowercase();
            pattern.strip_suffix('*').map_or(call.command == pattern, |begin| call.command.starts_with(begin))
        };
        self.commands.is_empty() || self.commands.iter().any(matches)
    }

    fn ways_of(&self, call: &Call) -> Vec<Way> {
        let is_wanted = |way: &Way| self.ways.is_empty() || self.ways.contains(way);
        Way::ALL.into_iter().filter(|way| way.suits(call)).filter(is_wanted).collect()
    }
}

/// What a run has found.
#[derive(Debug, Default)]
pub struct Report {
    /// How many cells have run.
    pub cells: usize,
    /// A line for each cell that has failed, and for each command without a call.
    pub failures: Vec<String>,
}

impl Report {
    fn add(&mut self, other: Report) {
        self.cells += other.cells;
        self.failures.extend(other.failures);
    }
}

/// Runs the chosen cells on the subject, and prints each failure at once.
pub fn run(options: &Options) -> Report {
    let has_only_habits =
        !options.habits.is_empty() && options.commands.is_empty() && options.ways.is_empty();
    let mut report = if has_only_habits { Report::default() } else { run_calls(options) };
    report.add(ordinary::run(options));
    report
}

fn run_calls(options: &Options) -> Report {
    let calls = Calls::of(&Theatre::new(options.cores, options.seed).table());
    let mut report = Report { cells: 0, failures: calls.gaps.clone() };
    report.failures.iter().for_each(|gap| println!("FAILED {gap}"));
    let chosen = Mutex::new(choose(&calls, options).into_iter());
    let next = || chosen.lock().expect("nothing panics while it is locked").next();
    let work = || {
        let (mut theatre, mut report) = (Theatre::new(options.cores, options.seed), Report::default());
        while let Some((call, size)) = next() {
            run_call(&mut theatre, call, size, options, &mut report);
        }
        report
    };
    thread::scope(|scope| {
        for job in (0..options.jobs).map(|_| scope.spawn(work)).collect::<Vec<_>>() {
            report.add(job.join().expect("the panic of a cell is caught"));
        }
    });
    report
}

fn run_call(theatre: &mut Theatre, call: &Call, size: Size, options: &Options, report: &mut Report) {
    let mut kept = None;
    for way in options.ways_of(call) {
        let start = Instant::now();
        let outcome = caught(|| run_cell(theatre, &mut kept, call, size, way));
        let cell = format!("{} | {way} | cores {} | {size} | {}", call.name(), options.cores, call.line);
        match outcome {
            Ok(None) => continue,
            Ok(Some(_)) if !options.is_verbose => {}
            Ok(Some(figures)) => println!("passed {cell} | {figures} in {:.2?}", start.elapsed()),
            Err(why) => {
                println!("FAILED {cell} | {why}");
                report.failures.push(format!("{cell} | {why}"));
            }
        }
        report.cells += 1;
    }
}

/// Returns a line for each command of the subject that has neither an excuse nor a call that is accepted. The values are tiny.
pub fn commands_without_a_call() -> Vec<String> {
    let mut theatre = Theatre::new(1, 1);
    let Calls { mut all, mut gaps } = Calls::of(&theatre.table());
    all.sort_by_key(Call::setting);
    for group in all.chunk_by(|one, other| one.setting() == other.setting()) {
        let mut stage = theatre.empty_stage(group[0].setting());
        for call in group {
            stage.control.call(&["FLUSHALL"]).ok();
            if let Err(why) = Prepared::new(&mut stage, call, Size::TINY).and_then(|it| it.probe(&mut stage))
            {
                gaps.push(format!("{} | {} | {why}", call.name(), call.line));
            }
        }
    }
    gaps
}

fn choose<'a>(calls: &'a Calls, options: &Options) -> Vec<(&'a Call, Size)> {
    let mut random = Random::new(options.seed);
    let sizes_of_fills = fill::sizes(&mut random);
    let mut chosen = Vec::new();
    for call in calls.all.iter().filter(|call| options.wants(call) && !options.ways_of(call).is_empty()) {
        let sizes = if call.is("fills") { sizes_of_fills.clone() } else { vec![call.size()] };
        chosen.extend(sizes.into_iter().map(|size| (call, size)));
    }
    while options.part.is_some_and(|part| chosen.len() > part) {
        chosen.remove(random.below(chosen.len()));
    }
    chosen
}

/// Runs a cell, and returns its figures. Returns `None` if the call has no such cell, because its replies are small.
///
/// `kept` is the node of the call's last cell, if that has left it as it was.
fn run_cell(
    theatre: &mut Theatre,
    kept: &mut Option<(Stage, Prepared, request::Traffic)>,
    call: &Call,
    size: Size,
    way: Way,
) -> Outcome<Option<String>> {
    if call.is("fills") {
        return fill::run(theatre, call, size).map(Some);
    }
    let (mut stage, prepared, traffic) = match kept.take() {
        Some((stage, prepared, traffic)) if stage.is_as_new() || !way.suits_traffic(traffic) => {
            (stage, prepared, traffic)
        }
        worn => {
            drop(worn);
            let mut stage = theatre.stage_with_cache(call.setting());
            let prepared = Prepared::new(&mut stage, call, size)?;
            let traffic = prepared.probe(&mut stage)?;
            stage.begin();
            (stage, prepared, traffic)
        }
    };
    let figures =
        way.suits_traffic(traffic).then(|| ways::run(&mut stage, &prepared, traffic, way)).transpose()?;
    *kept = Some((stage, prepared, traffic));
    Ok(figures)
}

/// Turns a panic into a failure, such as that of a client whose server has ended.
fn caught<T>(part: impl FnOnce() -> Outcome<T>) -> Outcome<T> {
    catch_unwind(AssertUnwindSafe(part)).unwrap_or_else(|panic| {
        Err(panic.downcast_ref::<String>().cloned().unwrap_or("a panic, which is printed above".into()))
    })
}
