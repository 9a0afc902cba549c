//! A round of a query at work on some slices of one core, in steps.
//!
//! A job takes one slice after the other, from the lowest on. The slices behind the current one can be split off at any time.

use super::held::Held;
use super::indexes::{Indexes, Keys};
use super::query::{Ask, Task, Told};
use super::scope::{Gaps, Sight};
use super::series::Walk;
use crate::error::CommandError;
use crate::flow::budget::Budget;
use cluster::RoutingMap;
use keyspace::Keyspace;
use search::{Corpus, Run, Statistics};
use slot::{SlotSet, ones};
use std::sync::Arc;

/// What the deletion of a key costs, in units of [`search::STEP`].
const DELETION: usize = 40;

/// What a step works with. All slots of the job's slices have to be here.
pub struct Step<'a> {
    /// The indexes that the core has.
    pub indexes: &'a mut Indexes,
    /// Its keys.
    pub keyspace: &'a mut Keyspace,
    /// The routing map of a cluster.
    pub routing: Option<&'a RoutingMap>,
    /// The owner of the memory that queries hold.
    pub budget: &'a Arc<Budget>,
    /// The time, in unix milliseconds.
    pub now_ms: u64,
    /// Gets the keys that are deleted.
    pub deleted: &'a mut dyn FnMut(&[u8]),
}

/// The answer of a job.
#[derive(Debug)]
pub struct Answer {
    /// The slices that it covers, one bit each.
    pub slices: u64,
    /// What they have told.
    pub told: Vec<Told>,
    /// What they leave to other nodes.
    pub gaps: Gaps,
    /// The time that the steps have taken.
    pub spent_ns: u64,
}

/// An ask at work on some slices. Sets of slices have one bit for each.
pub struct Job {
    ask: Ask,
    /// The slices that the answer covers, and those of them that are not finished.
    slices: u64,
    left: u64,
    sight: Option<Box<Sight>>,
    current: Option<Current>,
    work: Work,
    held: Held,
    spent_ns: u64,
}

/// The slice at which a step has ended, as its index was at the first such step.
struct Current {
    slice: u8,
    generation: u64,
    /// The slots with documents.
    filled: Box<SlotSet>,
}

/// What a job has done so far.
enum Work {
    Told(Vec<Told>),
    Counted(Statistics),
    Run(Box<Run>),
    /// Where the deletion goes on in the current slice.
    Deleted(u32),
    Series(Box<Walk>),
}

impl Job {
    /// Returns the job before its first step.
    pub fn new(ask: Ask, slices: u64) -> Job {
        let work = match &ask.task {
            Task::Figures => Work::Told(Vec::new()),
            Task::Statistics(_) => Work::Counted(Statistics::default()),
            Task::Run(request, statistics, round) => {
                Work::Run(Box::new(Run::new(Arc::clone(request), statistics.as_deref(), Arc::clone(round))))
            }
            Task::Delete => Work::Deleted(0),
            Task::Series(selection, round) => {
                Work::Series(Box::new(Walk::new(Arc::clone(selection), Arc::clone(round))))
            }
        };
        Job {
            ask,
            slices,
            left: slices,
            sight: None,
            current: None,
            work,
            held: Held::default(),
            spent_ns: 0,
        }
    }

    /// Returns what the job is to do.
    pub fn ask(&self) -> &Ask {
        &self.ask
    }

    /// Returns the slices that are not finished. Without any, the job has its answer.
    pub fn left(&self) -> u64 {
        self.left
    }

    /// Returns whether it has begun in a cluster, so that no key may leave for another node.
    pub fn keeps_keys(&self) -> bool {
        self.sight.is_some()
    }

    /// Returns a job for some of the slices that are left, and keeps the others. What is done goes with the current slice.
    pub fn split_off(&mut self, slices: u64) -> Job {
        let takes_current = slices.trailing_zeros() == self.left.trailing_zeros();
        let fresh = Job::new(self.ask.clone(), if takes_current { self.left & !slices } else { slices });
        self.slices &= !fresh.slices;
        self.left &= !fresh.slices;
        match takes_current {
            true => std::mem::replace(self, fresh),
            false => fresh,
        }
    }

    /// Ends a deletion on a node that may not write now. In a cluster, all its slots are missed.
    pub fn leave_undone(&mut self) {
        self.sight = self.ask.scope.clone().map(|scope| Box::new(Sight::new(scope, None)));
        self.left = 0;
    }

    /// Adds the time of a step.
    pub fn spend(&mut self, ns: u64) {
        self.spent_ns += ns;
    }

    /// Ends the job with an error. Its rows go to the query, which frees them in steps.
    pub fn fail(&mut self, error: CommandError) {
        if matches!(self.work, Work::Run(_) | Work::Series(_)) {
            // The other jobs would go on taking memory for nothing.
            self.ask.cancel.set();
        }
        self.end_with(Told::Failed(error));
    }

    /// Does a step of about this budget.
    pub fn step(&mut self, step: &mut Step<'_>, budget: usize) {
        if matches!(self.work, Work::Series(_)) {
            return self.find_series(step, budget).unwrap_or_else(|error| self.fail(error));
        }
        step.indexes.catch_up(step.keyspace);
        match step.indexes.prepare(self.left, &self.ask, step.keyspace, budget) {
            Ok(true) => {}
            Ok(false) => return,
            Err(error) => return self.fail(error),
        }
        // All slices of a core have the same definitions.
        let Some(local) = step.indexes.get(self.left.trailing_zeros() as u8, self.ask.index) else {
            return self.end_with(Told::Gone);
        };
        self.follow_changes(local.generation, step.routing, step.keyspace.setup().cores);
        let worked = self.work_some(step, budget);
        if let Err(error) = self.sight.as_deref().map_or(Ok(()), Sight::check).and(worked) {
            return self.fail(error);
        }
        self.current = ones(self.left).next().and_then(|slice| {
            self.current.take().filter(|current| current.slice == slice).or_else(|| {
                let local = step.indexes.get(slice, self.ask.index)?;
                Some(Current {
                    slice,
                    generation: local.generation,
                    filled: Box::new(local.index.slots().clone()),
                })
            })
        });
    }

    /// Returns the answer of a job that has no slice left, on a node with so many cores.
    pub fn into_answer(self, cores: u8) -> Answer {
        let told = match self.work {
            Work::Told(told) => told,
            Work::Counted(statistics) => vec![Told::Statistics(statistics)],
            Work::Run(run) => vec![Told::Parts(run.into_parts().collect(), self.held)],
            Work::Deleted(_) => vec![Told::Deleted],
            Work::Series(walk) => vec![Told::Series(Box::new(walk.into_finds()))],
        };
        let gaps = self.sight.map_or_else(Gaps::default, |sight| sight.into_gaps(self.slices, cores));
        Answer { slices: self.slices, told, gaps, spent_ns: self.spent_ns }
    }

    fn end_with(&mut self, told: Told) {
        let mut all = vec![told];
        if let Work::Run(run) = std::mem::replace(&mut self.work, Work::Deleted(0)) {
            all.push(Told::Parts(run.abandon(), std::mem::take(&mut self.held)));
        }
        (self.work, self.left, self.sight) = (Work::Told(all), 0, None);
    }

    /// Begins the current slice again if its index has another `generation`, or if the node has lost some of its documents. The
    /// slices that have not begun show the slots that the node has at present.
    fn follow_changes(&mut self, generation: u64, routing: Option<&RoutingMap>, cores: u8) {
        let is_outdated = |current: &mut Current| {
            current.generation != generation
                || self
                    .sight
                    .as_ref()
                    .zip(routing)
                    .is_some_and(|(sight, map)| !sight.holds(map, &current.filled))
        };
        if let Some(outdated) = self.current.take_if(is_outdated) {
            self.sight.iter_mut().for_each(|sight| sight.forget_seen(outdated.slice, cores));
            match &mut self.work {
                Work::Run(run) => run.restart_index(),
                Work::Deleted(cursor) => *cursor = 0,
                Work::Series(walk) => walk.restart_slice(),
                Work::Told(_) | Work::Counted(_) => {}
            }
        }
        let not_begun = self.left & !self.current.as_ref().map_or(0, |current| 1 << current.slice);
        match &mut self.sight {
            Some(sight) => sight.renew(routing, not_begun, cores),
            None => self.sight = self.ask.scope.clone().map(|scope| Box::new(Sight::new(scope, routing))),
        }
    }

    /// Does a step of a job that needs no index.
    fn find_series(&mut self, step: &Step<'_>, mut budget: usize) -> Result<(), CommandError> {
        let cores = step.keyspace.setup().cores;
        self.follow_changes(0, step.routing, cores);
        let Work::Series(walk) = &mut self.work else { unreachable!("the work is that of the task") };
        self.current = None;
        while let Some(slice) = ones(self.left).next().filter(|_| budget > 0) {
            match walk.step(slice, step, self.sight.as_deref(), &mut budget)? {
                true => self.left &= !(1 << slice),
                false => {
                    self.current = Some(Current {
                        slice,
                        generation: 0,
                        filled: Box::new(SlotSet::of_home(slice, cores)),
                    })
                }
            }
        }
        self.sight.as_deref().map_or(Ok(()), Sight::check)
    }

    fn work_some(&mut self, step: &mut Step<'_>, mut budget: usize) -> Result<(), CommandError> {
        let (indexes, sight, now_ms) = (&*step.indexes, self.sight.as_deref(), step.now_ms);
        let local = |slice| indexes.get(slice, self.ask.index).expect("a job moves with its slices");
        if let Work::Run(run) = &mut self.work {
            let documents = &Keys { keyspace: step.keyspace, now_ms, sight };
            let has_room = &|bytes| Held::default().fit(step.budget, bytes).is_ok();
            let slices = step.keyspace.setup().cores;
            let corpus =
                Corpus { index_of: &|slice| &local(slice).index, slices, documents, now_ms, has_room };
            run.step(&corpus, &mut self.left, budget)?;
            return self.held.fit(step.budget, run.memory());
        }
        while let Some(slice) = ones(self.left).next().filter(|_| budget > 0) {
            let index = &local(slice).index;
            match (&mut self.work, &self.ask.task) {
                (Work::Told(told), _) => {
                    told.push(Told::Figures(Box::new(local(slice).figures()), local(slice).progress()))
                }
                (Work::Counted(sum), Task::Statistics(request)) => {
                    budget = budget.saturating_sub(sum.count(request, index))
                }
                (Work::Deleted(cursor), _) => {
                    let next = index.keys(*cursor, budget.div_ceil(DELETION), &mut |key| {
                        budget = budget.saturating_sub(DELETION);
                        let is_shown = sight.is_none_or(|sight| sight.has(slot::slot_of(key)));
                        if is_shown && step.keyspace.remove_unnamed(0, key) {
                            (step.deleted)(key);
                        }
                    });
                    *cursor = next.unwrap_or(0);
                    if next.is_some() {
                        break;
                    }
                }
                (Work::Counted(_) | Work::Run(_) | Work::Series(_), _) => {
                    unreachable!("the work is that of the task")
                }
            }
            self.left &= !(1 << slice);
        }
        Ok(())
    }
}
