//! What the threads of one setting share: the first failure, the tallies of the loads, and the times of upsets.
//!
//! 1. Nothing has a deadline for its end. It fails when it has shown no progress for the run's patience.
//! 2. The first failure ends the run, and is the one that is told.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use crate::fleet::Fleet;
use crate::options::{Options, Setting};

/// A result whose error tells in plain words what has gone wrong.
pub type Outcome<T = ()> = Result<T, String>;

/// The pause between two looks at something that is under way.
const PAUSE: Duration = Duration::from_millis(200);
/// A job that begins anew for ever shows progress, too. So it fails after so many times the patience.
const LONGEST: u32 = 8;

/// Locks a value even after a panic, which has failed the run already.
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// What one look at a job has shown.
pub enum Look<T> {
    Done(T),
    /// The job's state in words. It has made progress when these change.
    At(String),
}

/// What an event may do to clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Harm {
    /// Connections break, and commands are refused for a while.
    Outage,
    /// Beyond that, writes that are acknowledged meanwhile may be lost.
    Loss,
}

/// A time in which an event may do harm.
struct Upset {
    harm: Harm,
    from: Instant,
    until: Option<Instant>,
}

/// What a load tells of itself.
#[derive(Clone, Debug, Default)]
pub struct Tally {
    /// All that the load has begun before this time is accounted for.
    pub balanced: Option<Instant>,
    /// What the load waits for.
    pub awaits: String,
    /// How many jobs or requests it has completed.
    pub done: u64,
    /// How many it has lost where that is allowed.
    pub lost: u64,
}

pub struct Soak<'a> {
    pub options: &'a Options,
    pub setting: Setting,
    pub dir: PathBuf,
    pub fleet: Fleet,
    /// How often the digests have been compared.
    pub comparisons: AtomicU32,
    /// Held by whoever flushes a database, and by a move: a flush makes it fail, as in Valkey.
    pub flushes: Mutex<()>,
    start: Instant,
    is_closed: AtomicBool,
    failure: Mutex<Option<String>>,
    upsets: Mutex<Vec<Upset>>,
    tallies: Mutex<BTreeMap<&'static str, Arc<Mutex<Tally>>>>,
    events: Mutex<BTreeMap<&'static str, u32>>,
}

impl<'a> Soak<'a> {
    pub fn new(options: &'a Options, setting: Setting, dir: &Path) -> Soak<'a> {
        Soak {
            options,
            setting,
            dir: dir.into(),
            fleet: Fleet::new(options, setting, dir),
            comparisons: AtomicU32::new(0),
            flushes: Mutex::default(),
            start: Instant::now(),
            is_closed: AtomicBool::new(false),
            failure: Mutex::default(),
            upsets: Mutex::default(),
            tallies: Mutex::default(),
            events: Mutex::default(),
        }
    }

    /// Returns the size of the data in bytes.
    pub fn bytes(&self) -> usize {
        self.options.megabytes << 20
    }

    pub fn goes_on(&self) -> bool {
        !self.is_closed.load(Relaxed) && lock(&self.failure).is_none()
    }

    pub fn failure(&self) -> Option<String> {
        lock(&self.failure).clone()
    }

    pub fn say(&self, text: &str) {
        let seconds = self.start.elapsed().as_secs();
        println!("{:10} {:2}:{:02}  {text}", self.setting, seconds / 60, seconds % 60);
    }

    /// Does a part of the run. If it fails or panics, the run has failed.
    pub fn attempt(&self, what: &str, part: impl FnOnce() -> Outcome) {
        let outcome = catch_unwind(AssertUnwindSafe(part)).unwrap_or_else(|panic| {
            Err(panic.downcast_ref::<String>().cloned().unwrap_or("a panic, which is printed above".into()))
        });
        if let Some(why) = outcome.err().filter(|_| !self.is_closed.load(Relaxed)) {
            lock(&self.failure).get_or_insert(format!("{what}: {why}"));
        }
    }

    /// Ends the loads and the nodes. After a failure, it first writes down the state of the nodes.
    pub fn close(&self) {
        self.is_closed.store(true, Relaxed);
        if self.failure().is_some() {
            self.fleet.nodes.iter().for_each(|node| node.write_report());
        }
        self.fleet.nodes.iter().for_each(|node| node.kill());
    }

    /// Looks at a job again and again until it is done. Fails if the job stands still, or if a node ends.
    pub fn await_job<T>(&self, what: &str, mut look: impl FnMut() -> Outcome<Look<T>>) -> Outcome<T> {
        let (start, patience) = (Instant::now(), self.options.patience);
        let (mut state, mut since) = (String::new(), start);
        while self.goes_on() {
            self.fleet.nodes.iter().try_for_each(|node| node.check_alive())?;
            match look()? {
                Look::Done(result) => return Ok(result),
                Look::At(now) if now != state => (state, since) = (now, Instant::now()),
                Look::At(_) if since.elapsed() > patience => {
                    return Err(format!("{what} has made no progress for {patience:?}: {state}"));
                }
                Look::At(_) => {}
            }
            if start.elapsed() > LONGEST * patience {
                return Err(format!("{what} has not ended after {:?}: {state}", LONGEST * patience));
            }
            std::thread::sleep(PAUSE);
        }
        Err("the run has ended".into())
    }

    /// Waits until a condition holds. Its error tells what is missing.
    pub fn await_that<T>(&self, what: &str, mut holds: impl FnMut() -> Outcome<T>) -> Outcome<T> {
        self.await_job(what, || Ok(holds().map_or_else(Look::At, Look::Done)))
    }

    /// Returns the tally of a load.
    pub fn tally(&self, load: &'static str) -> Arc<Mutex<Tally>> {
        lock(&self.tallies).entry(load).or_default().clone()
    }

    /// Waits until each load has accounted for all that it has begun so far.
    pub fn await_accounts(&self) -> Outcome {
        let (now, tallies) = (Instant::now(), lock(&self.tallies).clone());
        tallies.iter().try_for_each(|(name, tally)| {
            self.await_that(name, || match &*lock(tally) {
                tally if tally.balanced >= Some(now) => Ok(()),
                tally => Err(format!("it waits for {}", tally.awaits)),
            })
        })
    }

    /// Does something that may harm clients, and waits until the nodes are healthy again.
    pub fn upset(&self, harm: Harm, act: impl FnOnce() -> Outcome) -> Outcome {
        let index = {
            let mut upsets = lock(&self.upsets);
            upsets.push(Upset { harm, from: Instant::now(), until: None });
            upsets.len() - 1
        };
        act()?;
        self.fleet.await_health(self)?;
        lock(&self.upsets)[index].until = Some(Instant::now());
        Ok(())
    }

    /// Returns whether a write that was acknowledged within this time may be lost.
    pub fn may_be_lost(&self, time: RangeInclusive<Instant>) -> bool {
        let meets =
            |upset: &Upset| upset.from <= *time.end() && upset.until.is_none_or(|end| end >= *time.start());
        lock(&self.upsets).iter().any(|upset| upset.harm == Harm::Loss && meets(upset))
    }

    /// Returns when the last upset has ended, which is now if one is under way.
    pub fn last_upset(&self) -> Option<Instant> {
        lock(&self.upsets).iter().map(|upset| upset.until.unwrap_or_else(Instant::now)).max()
    }

    pub fn count_event(&self, name: &'static str) {
        *lock(&self.events).entry(name).or_default() += 1;
    }

    /// Tells what the run has done.
    pub fn summary(&self) -> String {
        let events: Vec<_> = lock(&self.events).iter().map(|(name, n)| format!("{name} {n}")).collect();
        let load = |(name, tally): (&&str, &Arc<Mutex<Tally>>)| match &*lock(tally) {
            Tally { done, lost: 0, .. } => format!("{name} {done}"),
            Tally { done, lost, .. } => format!("{name} {done} (and {lost} lost where that is allowed)"),
        };
        let loads: Vec<_> = lock(&self.tallies).iter().map(load).collect();
        format!("Events: {}. Done: {}.", events.join(", "), loads.join(", "))
    }
}
