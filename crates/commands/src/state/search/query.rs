//! A command that asks an index in every slice, from its first round to the parts of its answer.
//!
//! ```text
//!     FT.INFO             Figures
//!     FT.SEARCH           [Statistics, where scores count] --> Run
//!     FT.DROPINDEX DD     Delete
//! ```
//!
//! The statistics of all slices are added before any scores a document, so that scores do not depend on the number of cores.
//! A round is one wave of asks. In a cluster it may take more (`waves.rs`).

use super::job::{Job, Step};
use super::scope::{Gaps, Scope};
use super::waves::{After, Owners, Waves};
use super::{part, Defined, Definitions};
use crate::error::CommandError;
use cluster::{NodeId, RoutingMap};
use resp::{Args, Response};
use search::{Figures, Part, Request, Statistics};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::Arc;

/// What each core is to do with its indexes.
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
    /// In a cluster, the slots for which the core is asked.
    pub scope: Option<Arc<Scope>>,
    /// Ends the command before its time.
    pub cancel: Cancel,
}

impl Ask {
    /// Returns whether the command has to fail, because its time is over or it is cancelled.
    pub fn is_over(&self, now_ms: u64) -> bool {
        self.until_ms < now_ms || self.cancel.is_set()
    }
}

/// Tells all that work for a query that it is cancelled. Clones share the flag.
#[derive(Clone, Debug, Default)]
pub struct Cancel(Arc<AtomicBool>);

impl Cancel {
    /// Returns whether the query is cancelled.
    pub fn is_set(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    /// Cancels the query.
    pub fn set(&self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// The answer of a core.
#[derive(Debug)]
pub enum Told {
    /// The figures of one slice, and the progress of the scan if there is one.
    Figures(Box<Figures>, Option<f64>),
    /// The statistics.
    Statistics(Statistics),
    /// Its part of the answer.
    Part(Box<Part>),
    /// The deletion has ended.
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
    /// The index.
    pub(crate) index: Defined,
    /// What has been told in this round.
    pub(crate) told: Vec<Told>,
    /// What this node leaves of the scope that another node has asked for.
    pub(crate) gaps: Gaps,
    /// In a cluster, on the node of the client: the id of that node, and how far the round is.
    waves: Option<(NodeId, Box<Waves>)>,
}

/// The asks of one wave of a query.
#[derive(Debug, Default)]
pub struct Wave {
    /// The ask for the cores of this node.
    pub here: Option<Ask>,
    /// Other nodes, each with its command.
    pub others: Vec<(NodeId, Vec<Vec<u8>>)>,
}

/// What follows a wave.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// Another wave.
    Wave,
    /// Another wave, when the routing map has changed or a moment has passed.
    Rest,
    /// The command is answered.
    Reply,
    /// The command begins anew.
    Again,
    /// The command goes on as a tour.
    Tour,
}

impl Query {
    /// Returns a query that this node answers alone.
    pub(crate) fn new(index: &Defined, task: Task, until_ms: u64) -> Query {
        let ask = Ask { index: index.id, task, until_ms, scope: None, cancel: Cancel::default() };
        Query { ask, index: index.clone(), told: Vec::new(), gaps: Gaps::default(), waves: None }
    }

    /// Has all shards answer it, if the node is in a cluster.
    pub(crate) fn of_all_shards(self, routing: Option<&RoutingMap>) -> Query {
        Query { waves: routing.map(|routing| (routing.nodes[0].id, Box::new(Waves::new()))), ..self }
    }

    /// Begins a wave of the client's command.
    pub fn begin_wave(&mut self, owners: &Owners, args: Args<'_>, now_ms: u64) -> Wave {
        let Some((myself, waves)) = &mut self.waves else {
            return Wave { here: Some(self.ask.clone()), others: Vec::new() };
        };
        let mut scopes = waves.begin(owners);
        let here =
            scopes.remove(myself).map(|scope| Ask { scope: Some(Arc::new(scope)), ..self.ask.clone() });
        // An alias may stand for another index there.
        let command: Vec<&[u8]> =
            [args.get(0), self.index.definition.name()].into_iter().chain(args.iter().skip(2)).collect();
        let request = |scope| part::request(&self.ask, self.index.fingerprint, &scope, &command, now_ms);
        Wave { here, others: scopes.into_iter().map(|(node, scope)| (node, request(scope))).collect() }
    }

    /// Takes the answer of a core of this node.
    pub fn handle_answer(&mut self, told: Vec<Told>, gaps: Gaps) {
        match &mut self.waves {
            Some((myself, waves)) => waves.handle_answer(*myself, told, gaps),
            None => {
                self.told.extend(told);
                self.gaps.add(gaps);
            }
        }
    }

    /// Takes the reply of another node, or the reason why there is none.
    pub fn handle_reply(&mut self, node: NodeId, reply: Result<Response, String>) {
        let (_, waves) = self.waves.as_mut().expect("it has asked that node");
        let lasts =
            |error: &str| ["ERR ", "NOPERM ", "NOAUTH ", "WRONGPASS "].iter().any(|it| error.starts_with(it));
        let refusal =
            |why: &str| (vec![Told::Failed(CommandError::shard_refuses(node, why))], Gaps::default());
        let (told, gaps) = match reply {
            Ok(Response::Error(error)) if lasts(&error) => refusal(&error),
            Ok(Response::Error(why)) | Err(why) => return waves.handle_silence(node, &why),
            Ok(reply) => {
                part::read_reply(&reply, &self.ask.task).unwrap_or_else(|| refusal("its reply is damaged"))
            }
        };
        waves.handle_answer(node, told, gaps);
    }

    /// Ends a wave, to which all have answered.
    pub fn end_wave(&mut self, definitions: &Definitions, now_ms: u64) -> Next {
        let Some((_, waves)) = &mut self.waves else { return self.end_round() };
        let is_current = || {
            definitions.catalog().named(self.index.definition.name()).is_some_and(|it| it.id == self.index.id)
        };
        self.told = match waves.end(matches!(self.ask.task, Task::Figures | Task::Statistics(_)), now_ms) {
            After::End(told) => told,
            _ if self.ask.is_over(now_ms) => vec![Told::Failed(CommandError::query_timeout())],
            _ if !is_current() => return Next::Again,
            After::Wave => return Next::Wave,
            After::Rest => return Next::Rest,
        };
        **waves = Waves::new();
        self.end_round()
    }

    fn end_round(&mut self) -> Next {
        let has_failed = self.told.iter().any(|told| matches!(told, Told::Failed(_)));
        if has_failed {
            self.told.retain(|told| matches!(told, Told::Failed(_)));
        }
        match &self.ask.task {
            _ if has_failed => Next::Reply,
            _ if self.told.iter().any(|told| matches!(told, Told::Gone)) => Next::Again,
            // The node that has asked leads the rounds.
            _ if self.ask.scope.is_some() => Next::Reply,
            Task::Statistics(request) => {
                let mut sum = Statistics::default();
                for told in self.told.drain(..) {
                    let Told::Statistics(statistics) = told else { unreachable!("it was asked for") };
                    sum.add(&statistics);
                }
                self.ask.task = Task::Run(Arc::clone(request), Some(Arc::new(sum)));
                Next::Wave
            }
            Task::Delete => Next::Tour,
            Task::Figures | Task::Run(..) => Next::Reply,
        }
    }

    /// Does all rounds at once, with the indexes that are here.
    pub(crate) fn run_at_once(&mut self, mut step: Step<'_>) {
        loop {
            let mut job = Job::new(self.ask.clone(), step.indexes.slices());
            while job.left() != 0 {
                job.step(&mut step, search::STEP);
            }
            self.told.extend(job.into_answer(step.keyspace.setup().cores).told);
            if self.end_round() != Next::Wave {
                return;
            }
        }
    }
}
