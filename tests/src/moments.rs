//! Crosses every event of a whole node with every job that runs in the background: see docs/internals/moments.md.
//!
//! ```text
//!     a cell:  nodes --> the job is ordered, and held at its cut --> it goes on to the cell's point, and is held there
//!                    --> writes, the event, writes --> the job goes on to its end --> its result is checked
//! ```
//!
//! 1. A job that no log follows has the data of its cut. Only after an event that [disrupts](Event::disrupts) it, or that
//!    [saves](Event::saves), may it have the data of a later moment. A backup that sees a slot arrive takes a second snapshot of
//!    the node, and so may have each key from another moment.
//! 2. A job fails only where [`Cell::may_fail`] says so. It reports the failure, and the last good file stays as it is.
//! 3. Afterwards the primaries have all acknowledged writes, and their replicas and the AOF have the same.
//! 4. An event that does not disrupt a job does not make it begin anew each time.

mod data;
mod events;
mod jobs;
mod pace;
mod stage;

use std::fmt;
use std::sync::Mutex;
use std::time::Duration;

pub use events::{EVENTS, Event};
pub use jobs::{JOBS, Job};

use crate::wait;
use events::Layout;
use jobs::{Part, State};
use stage::Stage;

/// How long anything in a cell may take. The machine may be busy.
const PATIENCE: Duration = Duration::from_secs(60);
/// How often a cell is tried whose job runs past its point before it can be held. Each attempt is slower.
const ATTEMPTS: u32 = 6;

/// When the event comes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum When {
    /// After the cut, before the first key.
    Beginning,
    /// When some databases are done, and others not begun.
    Middle,
    /// In the last database.
    End,
    /// At five points, and then without a pause until the job ends.
    Repeatedly,
}

impl When {
    const ALL: [When; 4] = [When::Beginning, When::Middle, When::End, When::Repeatedly];

    /// Returns the parts of the job that are done at each event.
    fn points(self) -> &'static [f64] {
        match self {
            When::Beginning => &[0.0],
            When::Middle => &[0.4],
            When::End => &[0.72],
            When::Repeatedly => &[0.0, 0.18, 0.36, 0.54, 0.72],
        }
    }
}

/// One event during one job.
#[derive(Clone, Copy, Debug)]
pub struct Cell {
    /// The event.
    pub event: &'static Event,
    /// The job.
    pub job: &'static Job,
    /// When the event comes.
    pub when: When,
    /// The cores of the node.
    pub cores: usize,
}

impl fmt::Display for Cell {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} | {} | {:?} | {}", self.event.name, self.job.name, self.when, self.cores)
    }
}

/// Returns all cells, also those that cannot exist.
pub fn table() -> Vec<Cell> {
    let pairs = EVENTS.iter().flat_map(|event| JOBS.iter().map(move |job| (event, job)));
    let timed = pairs.flat_map(|(event, job)| When::ALL.map(|when| (event, job, when)));
    timed.flat_map(|(event, job, when)| [1, 4].map(|cores| Cell { event, job, when, cores })).collect()
}

/// Runs cells side by side. Returns a line for each that fails.
pub fn run(cells: &[Cell]) -> Vec<String> {
    // Cells mostly wait.
    let workers = 6 * std::thread::available_parallelism().map_or(1, usize::from);
    let (left, failures) = (Mutex::new(cells.iter()), Mutex::new(Vec::new()));
    let next = || left.lock().expect("nothing panics while it is locked").next().copied();
    let work = || {
        while let Some(cell) = next() {
            let thread = std::thread::Builder::new().name(cell.to_string()).spawn(move || cell.run());
            if let Err(panic) = thread.expect("a thread").join() {
                let why =
                    panic.downcast_ref::<String>().map(String::as_str).or(panic.downcast_ref().copied());
                let line = format!("{cell}: {}", why.unwrap_or_default());
                failures.lock().expect("nothing panics while it is locked").push(line);
            }
        }
    };
    std::thread::scope(|threads| (0..workers).for_each(|_| drop(threads.spawn(work))));
    failures.into_inner().expect("nothing panics while it is locked")
}

impl Cell {
    /// Returns why this cell cannot exist, if that is so.
    pub fn impossible(&self) -> Option<&'static str> {
        let (event, part) = (self.event, self.job.part);
        Some(match event.layout {
            _ if event.is_final && self.when == When::Repeatedly => {
                "the node has lost or changed its role after the first time"
            }
            Layout::Standalone if part.moves_slots() => "a cluster refuses SWAPDB and REPLICAOF",
            Layout::Replica if self.job.has_all_shards => "a backup of a replica is refused",
            Layout::Replica if part.moves_slots() => "a replica moves no slots",
            Layout::Cluster | Layout::ClusterWithReplica if part == Part::Receives => {
                "a replica without its primary's data has no slots, and is not promoted"
            }
            Layout::Cluster | Layout::ClusterWithReplica if part == Part::Loads => {
                "a node that loads takes no commands for its slots, and hands none over"
            }
            _ if event.is_by_hand && part.moves_slots() => {
                "CLUSTER SETSLOT is refused during an atomic migration"
            }
            Layout::Any | Layout::Standalone if event.deletes && part == Part::Receives => {
                "a replica refuses writes and evicts nothing: see the events from a primary"
            }
            _ => return None,
        })
    }

    /// Returns whether the job may fail. A flush ends a migration by its protocol, and `maxmemory` refuses an import.
    fn may_fail(&self) -> bool {
        self.event.disrupts || self.event.deletes && self.job.part.moves_slots()
    }

    fn run(self) {
        let has_run = (0..ATTEMPTS).any(|attempt| self.try_run(attempt));
        assert!(has_run, "the job could not be held at its point");
    }

    /// Runs the cell. Returns `false` if the job has run past its point before the event.
    fn try_run(&self, attempt: u32) -> bool {
        let (job, stage) = (self.job, &mut Stage::new(self, attempt));
        (self.event.prepare)(stage);
        (job.order)(stage);
        let cut = stage.moments.len() - 1;
        wait::until_ok("the job begins", PATIENCE, || match (job.look)(stage) {
            State::Running(_) => Ok(()),
            State::Waiting => Err(String::new()),
            ended => panic!("the job is not held at its beginning: {ended:?}"),
        });
        let Some(ending) = self.cross(stage) else { return false };
        if let State::Failed(why) = &ending {
            assert!(self.may_fail(), "the job has failed: {why}");
            stage.assert_last_good_stays();
        }
        stage.settle();
        if let Some(result) = job.result.filter(|_| ending == State::Done) {
            let last = if self.event.disrupts || self.event.saves { stage.moments.len() - 1 } else { cut };
            let found = result(stage);
            if jobs::has_second_snapshot(stage) {
                stage.assert_each_key_is_of_a_moment(&found, cut);
            } else {
                stage.assert_moment("the job's result", &found, cut..=last, job.has_all_shards);
            }
        }
        true
    }

    /// Lets the event happen at the cell's points, and returns how the job has ended. Returns `None` if it has ended too early.
    fn cross(&self, stage: &mut Stage) -> Option<State> {
        let (event, look) = (self.event, self.job.look);
        let happen = |stage: &mut Stage| {
            stage.write_some();
            (event.happen)(stage);
            stage.round += 1;
            stage.write_some();
        };
        for &point in self.when.points() {
            if !pace::advance(stage, look, point) {
                if stage.round == 0 {
                    return None;
                }
                break;
            }
            happen(stage);
        }
        assert!(event.disrupts || stage.pace.setbacks < 2, "the job begins anew with each event");
        pace::release(stage);
        // An event beside the hand-over of slots could be meant for either owner.
        let goes_on = self.when == When::Repeatedly && !event.disrupts && !self.job.part.moves_slots();
        Some(wait::until_ok("the job ends", PATIENCE, || match look(stage) {
            state @ (State::Waiting | State::Running(_)) => {
                if goes_on {
                    happen(stage);
                }
                Err(format!("{state:?}"))
            }
            ended => Ok(ended),
        }))
    }
}
