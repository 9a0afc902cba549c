//! A command that asks an index in every slice, from its first round to its reply.
//!
//! ```text
//!     FT.INFO             Figures
//!     FT.SEARCH           [Statistics, where scores count] --> Run --> steps of the answer --> [Run --> steps ...]
//!     FT.HYBRID           the same for its text, then for its vector --> steps that fuse the rows
//!     FT.CURSOR READ      steps of the answer --> [Run --> steps ...]
//!     FT._PART            the round that is asked for --> steps that encode the parts
//!     FT.DROPINDEX DD     Delete
//!     TS.MRANGE           Series --> steps of the answer (`series.rs`)
//!     TS._PART            Series --> steps that join the groups of the cores
//! ```
//!
//! The statistics of all slices are added before any scores a document, so that scores do not depend on the number of cores.
//! A round is one wave of asks. In a cluster it may take more (`waves.rs`).

use super::held::Held;
use super::job::{Job, Step};
use super::scope::{Gaps, Scope};
use super::waves::{After, Owners, Waves};
use super::{Defined, Definitions, part, series};
use crate::error::CommandError;
use crate::flow::budget::Budget;
use cluster::{NodeId, RoutingMap};
use resp::{Args, Response};
use search::{Answer, Figures, Need, Part, Request, Round, Statistics};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// In the place of an index's id, for the queries on time series.
const NO_INDEX: u64 = u64::MAX;

/// What each core is to do with its indexes.
#[derive(Clone, Debug)]
pub enum Task {
    /// To tell the figures of FT.INFO.
    Figures,
    /// To count the terms of a request.
    Statistics(Arc<Request>),
    /// To do a round of a request.
    Run(Arc<Request>, Option<Arc<Statistics>>, Arc<Round>),
    /// To delete the keys of all documents.
    Delete,
    /// To do a round of a query on time series, which needs no index.
    Series(Arc<series::Selection>, Arc<series::Round>),
}

/// A round of a query, for one core.
#[derive(Clone, Debug)]
pub struct Ask {
    /// The id of the index, or [`NO_INDEX`].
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
    /// Its parts of the answer, with their memory.
    Parts(Vec<Part>, Held),
    /// The time series that it has found.
    Series(Box<series::Finds>),
    /// The deletion has ended.
    Deleted,
    /// The index was dropped or altered meanwhile.
    Gone,
    /// The command fails.
    Failed(CommandError),
}

/// The answer to a client's FT.SEARCH, FT.AGGREGATE or FT.HYBRID, with what its further rounds need. A cursor keeps this between its reads.
#[derive(Debug)]
pub struct Reading {
    /// The rows so far.
    pub answer: Answer,
    statistics: Option<Arc<Statistics>>,
    /// The command that other nodes get with each round, unless that is the client's present one.
    command: Vec<Vec<u8>>,
    /// Its part of the buffer budget.
    pub held: Held,
}

impl Reading {
    /// `command` is empty if other nodes get the client's command as it is.
    pub fn new(answer: Answer, command: Vec<Vec<u8>>) -> Reading {
        Reading { answer, statistics: None, command, held: Held::default() }
    }

    /// Returns how many bytes it takes, about.
    pub fn memory(&self) -> usize {
        // The parsed request has the words of the command once more.
        let command: usize = self.command.iter().map(|word| 2 * (size_of_val(word) + word.len())).sum();
        size_of::<Reading>() + size_of::<Request>() + command + self.answer.memory()
    }

    /// Returns the command that other nodes get in place of the client's.
    fn command(&self) -> Option<&[Vec<u8>]> {
        self.answer.command().or_else(|| (!self.command.is_empty()).then_some(&self.command[..]))
    }

    /// Returns the task for the round that the answer needs.
    pub fn task(&self) -> Task {
        Task::Run(Arc::clone(self.answer.request()), self.statistics.clone(), Arc::clone(self.answer.round()))
    }
}

/// The parts for another node, while they are encoded.
#[derive(Debug, Default)]
pub struct Encoding {
    parts: Vec<Part>,
    /// The bytes of the last of `parts` so far.
    begun: Vec<u8>,
    pub done: Vec<Vec<u8>>,
    held: Held,
}

impl Encoding {
    /// Returns whether all parts are encoded.
    fn step(&mut self, buffers: &Arc<Budget>, budget: usize) -> Result<bool, CommandError> {
        let share = budget.div_ceil(self.parts.len().max(1));
        while self.parts.last_mut().is_some_and(|part| part.encode_some(&mut self.begun, share)) {
            self.parts.pop();
            self.done.push(std::mem::take(&mut self.begun));
        }
        let encoded = self.begun.len() + self.done.iter().map(Vec::len).sum::<usize>();
        if encoded > part::MOST_BYTES {
            return Err(CommandError::part_too_large());
        }
        self.held.fit(buffers, encoded + self.parts.iter().map(Part::memory).sum::<usize>())?;
        Ok(self.parts.is_empty())
    }
}

/// A command whose rounds are under way.
#[derive(Debug)]
pub struct Query {
    /// The current round.
    pub ask: Ask,
    /// The index, unless the query is on time series.
    pub index: Option<Defined>,
    /// The answer for a client that asks for time series.
    pub series: Option<Box<series::Answer>>,
    /// What has been told in this round.
    pub told: Vec<Told>,
    /// What this node leaves of the scope that another node has asked for.
    pub gaps: Gaps,
    /// In a cluster, on the node of the client: the id of that node, and how far the round is.
    waves: Option<(NodeId, Box<Waves>)>,
    /// The nodes that have refused the task `reduce` of TS._PART.
    old_nodes: Vec<NodeId>,
    /// The answer for a client.
    pub reading: Option<Box<Reading>>,
    /// The number of the cursor that the answer is read from.
    pub cursor: Option<u64>,
    /// The answer for another node.
    pub encoding: Encoding,
    /// What a query has held that has failed. It is freed in steps before the reply.
    litter: Vec<(Vec<Part>, Held)>,
}

/// The asks of one wave of a query.
#[derive(Debug, Default)]
pub struct Wave {
    /// The ask for the cores of this node.
    pub here: Option<Ask>,
    /// Other nodes, each with its command.
    pub others: Vec<(NodeId, Vec<Vec<u8>>)>,
}

/// What follows a wave or a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// Another wave.
    Wave,
    /// Another wave, when the routing map has changed or a moment has passed.
    Rest,
    /// A step of the query itself: [`Query::step`].
    Step,
    /// The command is answered.
    Reply,
    /// The command begins anew.
    Again,
    /// The command goes on as a tour.
    Tour,
}

impl Query {
    /// Returns a query that this node answers alone.
    pub fn new(index: &Defined, task: Task, until_ms: u64) -> Query {
        let mut query = Query::of_series(task, None, until_ms);
        (query.ask.index, query.index) = (index.id, Some(index.clone()));
        query
    }

    /// Does the same for a query without an index. A client's query has an answer.
    pub fn of_series(task: Task, answer: Option<series::Answer>, until_ms: u64) -> Query {
        let ask = Ask { index: NO_INDEX, task, until_ms, scope: None, cancel: Cancel::default() };
        let (told, gaps, old_nodes, encoding, litter) = Default::default();
        Query {
            ask,
            index: None,
            series: answer.map(Box::new),
            told,
            gaps,
            waves: None,
            old_nodes,
            reading: None,
            cursor: None,
            encoding,
            litter,
        }
    }

    /// Returns what the query begins with. A cursor may have the rows that are asked for.
    pub fn first(&self) -> Next {
        if self.cursor.is_some() { Next::Step } else { Next::Wave }
    }

    /// Has all shards answer it, if the node is in a cluster.
    pub fn of_all_shards(self, routing: Option<&RoutingMap>) -> Query {
        Query { waves: routing.map(|routing| (routing.nodes[0].id, Box::new(Waves::new()))), ..self }
    }

    /// Begins a wave of the client's command.
    pub fn begin_wave(&mut self, owners: &mut Owners, args: Args<'_>, now_ms: u64) -> Wave {
        let Some((myself, waves)) = &mut self.waves else {
            return Wave { here: Some(self.ask.clone()), others: Vec::new() };
        };
        let mut scopes = waves.begin(owners);
        let here =
            scopes.remove(myself).map(|scope| Ask { scope: Some(Arc::new(scope)), ..self.ask.clone() });
        // An alias may stand for another index there.
        let mut command: Vec<&[u8]> = match self.reading.as_deref().and_then(Reading::command) {
            Some(command) => command.iter().map(Vec::as_slice).collect(),
            None => args.iter().collect(),
        };
        self.index.iter().for_each(|index| command[1] = index.definition.name());
        let subject = match &self.ask.task {
            Task::Series(selection, _) => {
                selection.skipped.into_iter().for_each(|at| _ = command.remove(at));
                selection.db.into()
            }
            _ => self.index.as_ref().map_or(0, Defined::fingerprint),
        };
        self.old_nodes.iter().for_each(|node| owners.note_old(*node, now_ms));
        let request = |node, scope| {
            let is_old = owners.is_old(node, now_ms);
            part::request(&self.ask, subject, &scope, &command, is_old, now_ms)
        };
        Wave { here, others: scopes.into_iter().map(|(node, scope)| (node, request(node, scope))).collect() }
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
    pub fn handle_reply(&mut self, node: NodeId, reply: Result<Response, String>, buffers: &Arc<Budget>) {
        let (_, waves) = self.waves.as_mut().expect("it has asked that node");
        let lasts =
            |error: &str| ["ERR ", "NOPERM ", "NOAUTH ", "WRONGPASS "].iter().any(|it| error.starts_with(it));
        let refusal =
            |why: &str| (vec![Told::Failed(CommandError::shard_refuses(node, why))], Gaps::default());
        let (mut told, gaps) = match reply {
            Ok(Response::Error(error))
                if *error.as_bytes() == *CommandError::unknown_order().text()
                    && matches!(self.ask.task, Task::Series(..))
                    && !self.old_nodes.contains(&node) =>
            {
                self.old_nodes.push(node);
                return waves.handle_old(node);
            }
            Ok(Response::Error(error)) if lasts(&error) => refusal(&error),
            Ok(Response::Error(why)) | Err(why) => return waves.handle_silence(node, &why),
            Ok(reply) => {
                part::read_reply(&reply, &self.ask.task).unwrap_or_else(|| refusal("its reply is damaged"))
            }
        };
        for one in &mut told {
            let claimed = match one {
                Told::Parts(parts, held) => held.fit(buffers, parts.iter().map(Part::memory).sum()),
                Told::Series(finds) => finds.claim(buffers),
                _ => Ok(()),
            };
            if let Err(error) = claimed {
                *one = Told::Failed(error);
            }
        }
        waves.handle_answer(node, told, gaps);
    }

    /// Ends a wave, to which all have answered.
    pub fn end_wave(&mut self, definitions: &Definitions, now_ms: u64) -> Next {
        let Some((_, waves)) = &mut self.waves else { return self.end_round() };
        let is_current = || {
            let is_kept = |index: &Defined| {
                definitions.catalog().named(index.definition.name()).is_some_and(|it| it.is_same(index))
            };
            self.index.as_ref().is_none_or(is_kept)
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

    /// Does a step of about this budget with the parts that the last round has given.
    pub fn step(&mut self, buffers: &Arc<Budget>, now_ms: u64, budget: usize) -> Next {
        if matches!(self.told[..], [Told::Failed(_)]) {
            return self.free_some(budget);
        }
        let next = match self.ask.is_over(now_ms) {
            true => Err(CommandError::query_timeout()),
            false => self.work_some(buffers, budget),
        };
        next.unwrap_or_else(|error| self.fail(error))
    }

    fn fail(&mut self, error: CommandError) -> Next {
        let (told, encoding) = (
            std::mem::replace(&mut self.told, vec![Told::Failed(error)]),
            std::mem::take(&mut self.encoding),
        );
        let of_told = |told| if let Told::Parts(parts, held) = told { Some((parts, held)) } else { None };
        let of_reading = self.reading.take().map(|reading| (reading.answer.abandon(), reading.held));
        self.litter = told.into_iter().filter_map(of_told).chain(of_reading).collect();
        self.litter.push((encoding.parts, encoding.held));
        Next::Step
    }

    fn free_some(&mut self, budget: usize) -> Next {
        let mut work = 0;
        while let Some((parts, _)) = self.litter.last_mut() {
            match parts.last_mut().map(|part| part.free_some(&mut work, budget)) {
                Some(false) => return Next::Step,
                Some(true) => drop(parts.pop()),
                None => drop(self.litter.pop()),
            }
        }
        Next::Reply
    }

    fn work_some(&mut self, buffers: &Arc<Budget>, budget: usize) -> Result<Next, CommandError> {
        if let Some(answer) = &mut self.series {
            let of_told = |told| if let Told::Series(finds) = told { Some(*finds) } else { None };
            if self.told.is_empty() || !answer.handle_round(self.told.drain(..).filter_map(of_told).collect())
            {
                return answer.step(buffers, budget);
            }
            self.ask.task = answer.task();
            return Ok(Next::Wave);
        }
        if let Task::Series(selection, _) = &self.ask.task {
            let finds = self.told.iter_mut().filter_map(|told| match told {
                Told::Series(finds) => Some(&mut **finds),
                _ => None,
            });
            return series::Finds::join_groups(finds, selection, buffers, budget);
        }
        // The claims of the parts end here. The query's own takes their place behind the step.
        let has_parts = !self.told.is_empty();
        let of_told = |told| if let Told::Parts(parts, _) = told { parts } else { Vec::new() };
        let parts: Vec<Part> = self.told.drain(..).flat_map(of_told).collect();
        let Some(reading) = &mut self.reading else {
            self.encoding.parts.extend(parts);
            return Ok(if self.encoding.step(buffers, budget)? { Next::Reply } else { Next::Step });
        };
        if has_parts {
            reading.answer.handle_parts(parts);
        }
        let (need, bytes) = (reading.answer.step(budget)?, reading.memory());
        reading.held.fit(buffers, bytes)?;
        Ok(match need {
            Need::Step => Next::Step,
            Need::Nothing => Next::Reply,
            Need::Parts => {
                self.ask.task = reading.task();
                self.waves
                    .iter_mut()
                    .for_each(|(_, waves)| **waves = Waves::of(reading.answer.round().slots()));
                Next::Wave
            }
        })
    }

    fn end_round(&mut self) -> Next {
        // A job that fails cancels the others, which then fail as at their timeout.
        let is_cause = |told: &Told| matches!(told, Told::Failed(it) if it.text() != CommandError::query_timeout().text());
        let is_failure = |told: &Told| matches!(told, Told::Failed(_));
        if let Some(at) =
            self.told.iter().position(is_cause).or_else(|| self.told.iter().position(is_failure))
        {
            let Told::Failed(error) = self.told.swap_remove(at) else { unreachable!("it was found") };
            return self.fail(error);
        }
        match &self.ask.task {
            _ if self.told.iter().any(|told| matches!(told, Told::Gone)) => Next::Again,
            Task::Run(..) | Task::Series(..) => Next::Step,
            // The node that has asked leads the rounds.
            _ if self.ask.scope.is_some() => Next::Reply,
            Task::Statistics(_) => {
                let mut sum = Statistics::default();
                for told in self.told.drain(..) {
                    let Told::Statistics(statistics) = told else { unreachable!("it was asked for") };
                    sum.add(&statistics);
                }
                let reading = self.reading.as_mut().expect("a client has asked");
                reading.statistics = Some(Arc::new(sum));
                self.ask.task = reading.task();
                Next::Wave
            }
            Task::Delete => Next::Tour,
            Task::Figures => Next::Reply,
        }
    }

    /// Does all rounds at once, with the indexes that are here. Keys expire by the time of `step` all along, and the query fails
    /// by that and the time that has passed since.
    pub fn run_at_once(&mut self, mut step: Step<'_>, passed_ms: &dyn Fn() -> u64) {
        let (mut next, began_ms) = (self.first(), step.now_ms);
        let now_ms = || began_ms + passed_ms();
        step.indexes.expect_no_eviction();
        loop {
            next = match next {
                Next::Step => self.step(step.budget, now_ms(), search::STEP),
                Next::Wave => {
                    let all = u64::MAX >> (u64::BITS - u32::from(step.keyspace.setup().cores));
                    let slices = if self.index.is_some() { step.indexes.slices() } else { all };
                    let mut job = Job::new(self.ask.clone(), slices);
                    while job.left() != 0 {
                        job.step(&mut step, search::STEP);
                        if job.left() != 0 && self.ask.is_over(now_ms()) {
                            job.fail(CommandError::query_timeout());
                        }
                    }
                    self.told.extend(job.into_answer(step.keyspace.setup().cores).told);
                    self.end_round()
                }
                Next::Rest | Next::Reply | Next::Again | Next::Tour => return,
            };
        }
    }
}
