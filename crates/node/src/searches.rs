//! The queries that a core has begun, and the jobs that it does for the queries of all cores.
//!
//! ```text
//!     the client's core --Message::Ask--> every core: a job, in steps at the ends of turns --Message::Told--> the client's core
//! ```
//!
//! 1. The cores work side by side, and no core is closed. So a query shows no single moment: it has every document that matches
//!    from its beginning to its end.
//! 2. A step needs all slots of its core. A core that has lent some lends no more until they are back and the step is done.
//! 3. A connection has one query at most, so asks go by the ring that always has room.
//!
//! Not here: what a job does (`commands::indexing`); the core's part (`core/jobs.rs`).

use crate::message::Batch;
use commands::indexing::{Ask, Job, Query, Task, Told};
use commands::CommandError;
use engine::Engine;
use std::collections::{HashMap, VecDeque};

/// The budget of a step, for about a millisecond.
const STEP: usize = 20_000;
/// So many jobs end in a turn at most.
const JOBS: usize = 16;

/// The answer of a core to a query.
pub struct Answered {
    /// The name of the query.
    pub query: u64,
    /// The answer.
    pub told: Told,
    /// No change that it shows has a higher log number.
    pub highest: u64,
}

/// The queries and jobs of a core.
#[derive(Default)]
pub(crate) struct Searches {
    queries: HashMap<u64, (Box<Batch>, Query)>,
    /// Each with the core and the name of its query.
    jobs: VecDeque<(u8, u64, Job)>,
    ended: VecDeque<(u8, Answered)>,
    /// Whether the core lends no slots for the sake of a step (rule 2).
    pub has_closed: bool,
}

impl Searches {
    /// Whether nothing is under way.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.jobs.is_empty() && self.ended.is_empty() && self.queries.is_empty() && !self.has_closed
    }

    /// Whether jobs wait for their next steps.
    pub fn has_jobs(&self) -> bool {
        !self.jobs.is_empty()
    }

    /// Keeps a query until all cores have answered its round.
    pub fn begin_round(&mut self, name: u64, batch: Box<Batch>, query: Query) {
        self.queries.insert(name, (batch, query));
    }

    pub fn handle_ask(&mut self, from: u8, name: u64, ask: Ask, here: u8) {
        self.jobs.push_back((from, name, Job::new(ask, here)));
    }

    /// Returns the query if this was the last answer to its round.
    pub fn handle_answer(&mut self, answered: Answered, cores: u8) -> Option<(Box<Batch>, Query)> {
        let (batch, query) = self.queries.get_mut(&answered.query).expect("it waits for all cores");
        batch.highest = batch.highest.max(answered.highest);
        query.told.push(answered.told);
        (query.told.len() == usize::from(cores)).then(|| self.queries.remove(&answered.query))?
    }

    /// Ends the jobs whose time is over, and all of them if a script has the core for long.
    pub fn give_up(&mut self, engine: &Engine) {
        let (now_ms, ended) = (engine.now.unix_ms(), &mut self.ended);
        self.jobs.retain(|&(from, query, ref job)| {
            let error = match engine.gates.busy_script {
                Some(is_function) => CommandError::busy_script(is_function),
                None if job.ask.until_ms < now_ms => CommandError::query_timeout(),
                None => return true,
            };
            ended.push_back((from, Answered { query, told: Told::Failed(error), highest: 0 }));
            false
        });
    }

    /// Does the short jobs and a step of a long one, or else a step of a scan. All slots of the core have to be here.
    pub fn step(&mut self, engine: &mut Engine) {
        let budget = engine.facts.node.scale.of(STEP);
        if self.jobs.is_empty() {
            return engine.facts.indexes.scan_some(&engine.keyspace, budget);
        }
        for _ in 0..JOBS {
            let Some((from, query, mut job)) = self.jobs.pop_front() else { break };
            match step_of(&mut job, engine, budget) {
                Some(told) => self.ended.push_back((from, Answered { query, told, highest: 0 })),
                None => return self.jobs.push_back((from, query, job)),
            }
        }
    }

    /// Frees, compacts and links a little in the indexes of a core. Returns whether there is more of that.
    pub fn tidy(engine: &mut Engine) -> bool {
        let Engine { facts, keyspace, .. } = engine;
        facts.indexes.catch_up(keyspace);
        if facts.indexes.has_work() {
            facts.indexes.tidy(keyspace, facts.node.scale.of(STEP / 4));
        }
        facts.indexes.has_work()
    }

    /// Returns the next answer, with the core that waits for it.
    pub fn poll_answer(&mut self) -> Option<(u8, Answered)> {
        self.ended.pop_front()
    }
}

fn step_of(job: &mut Job, engine: &mut Engine, budget: usize) -> Option<Told> {
    let deletes = matches!(job.ask.task, Task::Delete);
    if deletes && !engine.may_expire() {
        // The tour behind this job waits or is refused, as a write has to.
        return Some(Told::Deleted);
    }
    if deletes {
        engine.look_at_audience();
        engine.before_removals();
    }
    let Engine { facts, keyspace, log, now, .. } = engine;
    let told = job.step(&mut facts.indexes, keyspace, now.unix_ms(), budget, &mut |key| {
        facts.totals.dirty += 1;
        log.append_in(log.keeps_slot_numbers().then(|| slot::slot_of(key)), 0, |bytes| {
            commands::write_command(bytes, [b"UNLINK", key]);
            1
        });
    });
    if deletes {
        engine.after_removals();
    }
    told
}
