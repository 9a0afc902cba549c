//! A round of a query at work on the index of one core, in steps.

use super::indexes::{Indexes, Keys};
use super::query::{Ask, Task, Told};
use super::scope::{Gaps, Sight};
use cluster::RoutingMap;
use keyspace::Keyspace;
use search::Run;
use std::sync::Arc;

/// What the deletion of a key costs, in units of [`search::STEP`].
const DELETION: usize = 40;

/// What a step works with. All slots of the job's home have to be here.
pub struct Step<'a> {
    /// The indexes that the core has.
    pub indexes: &'a mut Indexes,
    /// Its keys.
    pub keyspace: &'a mut Keyspace,
    /// The routing map of a cluster.
    pub routing: Option<&'a RoutingMap>,
    /// The time, in unix milliseconds.
    pub now_ms: u64,
    /// Gets the keys that are deleted.
    pub deleted: &'a mut dyn FnMut(&[u8]),
}

/// An ask at work on the index of one core.
pub struct Job {
    /// What it is to do.
    pub ask: Ask,
    home: u8,
    /// The generation of the index with which the work has begun.
    generation: u64,
    sight: Option<Box<Sight>>,
    run: Option<Run>,
    /// Where the deletion goes on.
    cursor: u32,
}

impl Job {
    /// Returns the job before its first step.
    pub fn new(ask: Ask, home: u8) -> Job {
        Job { ask, home, generation: 0, sight: None, run: None, cursor: 0 }
    }

    /// Returns whether it has begun in a cluster, so that no key may leave for another node.
    pub fn keeps_keys(&self) -> bool {
        self.sight.is_some()
    }

    /// Ends a deletion on a node that may not write now. In a cluster, all its slots are missed.
    pub fn leave_undone(&mut self) -> Told {
        self.sight =
            self.ask.scope.clone().map(|scope| Box::new(Sight::new(scope, None, &Default::default())));
        Told::Deleted
    }

    /// Returns what the answer leaves to other nodes.
    pub fn into_gaps(self, cores: u8) -> Gaps {
        self.sight.map_or_else(Gaps::default, |sight| sight.into_gaps(self.home, cores))
    }

    /// Does a step of about this budget. Returns the answer if it was the last.
    pub fn step(&mut self, step: &mut Step<'_>, budget: usize) -> Option<Told> {
        let Step { indexes, keyspace, routing, now_ms, deleted } = step;
        indexes.catch_up(keyspace);
        indexes.scan_one(self.home, self.ask.index, keyspace, budget);
        let Some(local) = indexes.get(self.home, self.ask.index) else { return Some(Told::Gone) };
        let has_lost_slots = self.sight.as_ref().zip(*routing).is_some_and(|(sight, map)| !sight.holds(map));
        if std::mem::replace(&mut self.generation, local.generation) != local.generation || has_lost_slots {
            (self.sight, self.run, self.cursor) = (None, None, 0);
        }
        if local.scan.is_some() && !matches!(self.ask.task, Task::Figures) {
            return None;
        }
        if let (Some(scope), None) = (&self.ask.scope, &self.sight) {
            self.sight = Some(Box::new(Sight::new(Arc::clone(scope), *routing, local.index.slots())));
        }
        let sight = self.sight.as_deref();
        let told = match &self.ask.task {
            Task::Figures => Some(Told::Figures(Box::new(local.index.figures()), local.progress())),
            Task::Statistics(request) => Some(Told::Statistics(local.index.statistics(request))),
            Task::Run(request, statistics) => {
                let run = self.run.get_or_insert_with(|| Run::new(Arc::clone(request), statistics.clone()));
                match run.step(&local.index, &Keys { keyspace, now_ms: *now_ms, sight }, *now_ms, budget) {
                    Ok(part) => part.map(|part| Told::Part(Box::new(part))),
                    Err(error) => Some(Told::Failed(error.into())),
                }
            }
            Task::Delete => {
                let next = local.index.keys(self.cursor, budget.div_ceil(DELETION), &mut |key| {
                    let is_shown = sight.is_none_or(|sight| sight.has(slot::slot_of(key)));
                    if is_shown && keyspace.remove_unnamed(0, key) {
                        deleted(key);
                    }
                });
                self.cursor = next.unwrap_or(0);
                next.is_none().then_some(Told::Deleted)
            }
        };
        sight.and_then(|sight| sight.check().err()).map(Told::Failed).or(told)
    }
}
