//! A command that asks an index on every core, from its first round to the parts of its answer.
//!
//! ```text
//!     FT.INFO             Figures
//!     FT.SEARCH           [Statistics, where scores count] --> Run
//!     FT.DROPINDEX DD     Delete
//! ```
//!
//! The statistics of all cores are added before any scores a document, so that scores do not depend on the number of cores.

use super::indexes::{Indexes, Keys};
use crate::error::CommandError;
use keyspace::Keyspace;
use search::{Figures, Part, Request, Run, Statistics};
use std::sync::Arc;

/// What the deletion of a key costs, in units of [`search::STEP`].
const DELETION: usize = 40;

/// What each core is to do with its index.
#[derive(Clone, Debug)]
pub enum Task {
    /// To tell the figures of FT.INFO.
    Figures,
    /// To count the terms of a request.
    Statistics(Arc<Request>),
    /// To answer a request.
    Run(Arc<Request>, Option<Arc<Statistics>>),
    /// To delete the keys of all documents.
    Delete,
}

/// A round of a query, for one core.
#[derive(Clone, Debug)]
pub struct Ask {
    /// The id of the index.
    pub index: u64,
    /// What to do.
    pub task: Task,
    /// When the command fails if it has not ended, in unix milliseconds.
    pub until_ms: u64,
}

/// The answer of a core.
#[derive(Debug)]
pub enum Told {
    /// The figures, and the progress of the scan if there is one.
    Figures(Box<Figures>, Option<f64>),
    /// The statistics.
    Statistics(Statistics),
    /// Its part of the answer.
    Part(Box<Part>),
    /// It has deleted what it may.
    Deleted,
    /// The index was dropped or altered meanwhile.
    Gone,
    /// The command fails.
    Failed(CommandError),
}

/// A command whose rounds are under way.
#[derive(Debug)]
pub struct Query {
    /// The current round.
    pub ask: Ask,
    /// The definition of the index.
    pub(crate) definition: Arc<search::Definition>,
    /// What the cores have told in this round.
    pub told: Vec<Told>,
}

/// What follows a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// All cores are asked again.
    Round,
    /// The command is answered.
    Reply,
    /// The command begins anew.
    Again,
    /// The command goes on as a tour.
    Tour,
}

impl Query {
    /// Ends a round, to which all cores have answered.
    pub fn end_round(&mut self) -> Next {
        match &self.ask.task {
            _ if self.told.iter().any(|told| matches!(told, Told::Failed(_))) => Next::Reply,
            _ if self.told.iter().any(|told| matches!(told, Told::Gone)) => Next::Again,
            Task::Statistics(request) => {
                let mut sum = Statistics::default();
                for told in self.told.drain(..) {
                    let Told::Statistics(statistics) = told else { unreachable!("it was asked for") };
                    sum.add(&statistics);
                }
                self.ask.task = Task::Run(Arc::clone(request), Some(Arc::new(sum)));
                Next::Round
            }
            Task::Delete => Next::Tour,
            Task::Figures | Task::Run(..) => Next::Reply,
        }
    }

    /// Does all rounds at once, with the indexes that are here. `deleted` gets the keys that are deleted.
    pub(crate) fn run_at_once(
        &mut self,
        indexes: &mut Indexes,
        keyspace: &mut Keyspace,
        now_ms: u64,
        deleted: &mut dyn FnMut(&[u8]),
    ) {
        loop {
            for home in indexes.homes() {
                let mut job = Job::new(self.ask.clone(), home);
                let mut steps =
                    std::iter::repeat_with(|| job.step(indexes, keyspace, now_ms, search::STEP, deleted));
                self.told.extend(steps.find_map(|told| told));
            }
            if self.end_round() != Next::Round {
                return;
            }
        }
    }
}

/// An ask at work on the index of one core.
pub struct Job {
    /// What it is to do.
    pub ask: Ask,
    home: u8,
    /// The generation of the index with which the work has begun.
    generation: u64,
    run: Option<Run>,
    /// Where the deletion goes on.
    cursor: u32,
}

impl Job {
    /// Returns the job before its first step.
    pub fn new(ask: Ask, home: u8) -> Job {
        Job { ask, home, generation: 0, run: None, cursor: 0 }
    }

    /// Does a step. Returns the answer if it was the last. All slots of the home have to be here. `deleted` gets the keys that are
    /// deleted.
    pub fn step(
        &mut self,
        indexes: &mut Indexes,
        keyspace: &mut Keyspace,
        now_ms: u64,
        budget: usize,
        deleted: &mut dyn FnMut(&[u8]),
    ) -> Option<Told> {
        indexes.catch_up(keyspace);
        indexes.scan_one(self.home, self.ask.index, keyspace, budget);
        let Some(local) = indexes.get(self.home, self.ask.index) else { return Some(Told::Gone) };
        if std::mem::replace(&mut self.generation, local.generation) != local.generation {
            (self.run, self.cursor) = (None, 0);
        }
        match &self.ask.task {
            Task::Figures => Some(Told::Figures(Box::new(local.index.figures()), local.progress())),
            _ if local.scan.is_some() => None,
            Task::Statistics(request) => Some(Told::Statistics(local.index.statistics(request))),
            Task::Run(request, statistics) => {
                let run = self.run.get_or_insert_with(|| Run::new(Arc::clone(request), statistics.clone()));
                match run.step(&local.index, &Keys { keyspace, now_ms }, now_ms, budget) {
                    Ok(part) => part.map(|part| Told::Part(Box::new(part))),
                    Err(error) => Some(Told::Failed(error.into())),
                }
            }
            Task::Delete => {
                let next = local.index.keys(self.cursor, budget.div_ceil(DELETION), &mut |key| {
                    if keyspace.remove_unnamed(0, key) {
                        deleted(key);
                    }
                });
                self.cursor = next.unwrap_or(0);
                next.is_none().then_some(Told::Deleted)
            }
        }
    }
}
