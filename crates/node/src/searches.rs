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
//! 4. In a cluster, MIGRATE deletes no key while a job that has begun may still come to it. No further job begins meanwhile.
//! 5. Queries of clients that have closed are cancelled before they keep new clients out (`half_closed.rs`). Deletions are not.
//!
//! Not here: what a job does (`commands::indexing`); the core's part (`core/jobs.rs`).

use crate::control::PartReply;
use crate::message::{Batch, ConnId};
use commands::indexing::{Ask, Gaps, Job, Owners, Query, Step, Task, Told};
use commands::CommandError;
use engine::Engine;
use std::collections::{HashMap, VecDeque};

/// The budget of a step, for about a millisecond.
const STEP: usize = 20_000;
/// So many jobs end in a turn at most.
const JOBS: usize = 16;
/// For how long a query rests before it asks again by the same routing map.
const REST_MS: u64 = 20;

/// The answer of a core to a query.
pub struct Answered {
    /// The name of the query.
    pub query: u64,
    /// The answer.
    pub told: Told,
    /// What it leaves to other nodes.
    pub gaps: Gaps,
    /// No change that it shows has a higher log number.
    pub highest: u64,
}

/// The queries and jobs of a core.
#[derive(Default)]
pub(crate) struct Searches {
    /// Each with the number of answers that its wave lacks.
    queries: HashMap<u64, (Box<Batch>, Query, usize)>,
    /// Each with the end of its rest, and the version of the routing map at the beginning.
    resting: VecDeque<(Box<Batch>, Query, u64, Option<u64>)>,
    owners: Owners,
    /// Whether a MIGRATE waits for jobs (rule 4).
    keys_wait: bool,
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
        self.jobs.is_empty()
            && self.ended.is_empty()
            && self.queries.is_empty()
            && self.resting.is_empty()
            && !self.has_closed
            && !self.keys_wait
    }

    /// Whether jobs wait for their next steps.
    pub fn has_jobs(&self) -> bool {
        !self.jobs.is_empty()
    }

    /// Returns the slots of each node, in a cluster.
    pub fn owners(&mut self, engine: &Engine) -> &Owners {
        engine.facts.routing.iter().for_each(|routing| self.owners.follow(routing));
        &self.owners
    }

    /// Keeps a query until its wave has so many answers. Returns it if that is none.
    pub fn begin_wave(
        &mut self,
        name: u64,
        batch: Box<Batch>,
        query: Query,
        awaited: usize,
    ) -> Option<(Box<Batch>, Query)> {
        if awaited == 0 {
            return Some((batch, query));
        }
        self.queries.insert(name, (batch, query, awaited));
        None
    }

    pub fn handle_ask(&mut self, from: u8, name: u64, ask: Ask, here: u8) {
        self.jobs.push_back((from, name, Job::new(ask, here)));
    }

    /// Returns the query if this was the last answer to its wave.
    pub fn handle_answer(&mut self, answered: Answered) -> Option<(Box<Batch>, Query)> {
        self.count_answer(answered.query, |batch, query| {
            batch.highest = batch.highest.max(answered.highest);
            query.handle_answer(answered.told, answered.gaps);
        })
    }

    /// Does the same for the answer of another node.
    pub fn handle_part(&mut self, part: PartReply) -> Option<(Box<Batch>, Query)> {
        self.count_answer(part.query, |_, query| query.handle_reply(part.node, part.reply))
    }

    fn count_answer(
        &mut self,
        name: u64,
        take: impl FnOnce(&mut Batch, &mut Query),
    ) -> Option<(Box<Batch>, Query)> {
        let (batch, query, awaited) = self.queries.get_mut(&name).expect("it waits for all answers");
        take(batch, query);
        *awaited -= 1;
        (*awaited == 0).then(|| self.queries.remove(&name))?.map(|(batch, query, _)| (batch, query))
    }

    /// Keeps a query between two waves.
    pub fn rest(&mut self, batch: Box<Batch>, query: Query, engine: &Engine) {
        self.resting.push_back((batch, query, engine.now.unix_ms() + REST_MS, routing_version(engine)));
    }

    /// Returns a query whose rest has ended. A clock that has jumped back ends it, too.
    pub fn poll_rested(&mut self, engine: &Engine) -> Option<(Box<Batch>, Query)> {
        let rested = self.resting.pop_front_if(|(.., until_ms, version)| {
            !(1..=REST_MS).contains(&until_ms.saturating_sub(engine.now.unix_ms()))
                || *version != routing_version(engine)
        });
        rested.map(|(batch, query, ..)| (batch, query))
    }

    /// Returns whether MIGRATE may delete keys. If not, it has to wait for [`Searches::end_wait_of_keys`] (rule 4).
    pub fn lets_keys_leave(&mut self) -> bool {
        let is_free = !self.keeps_keys();
        self.keys_wait |= !is_free;
        is_free
    }

    /// Returns whether a MIGRATE has waited, and may go on now.
    pub fn end_wait_of_keys(&mut self) -> bool {
        self.keys_wait && !self.keeps_keys() && std::mem::take(&mut self.keys_wait)
    }

    fn keeps_keys(&self) -> bool {
        self.jobs.iter().any(|(.., job)| job.keeps_keys())
    }

    /// Cancels the queries of clients that have closed (rule 5). They fail as at their timeout.
    pub fn cancel(&self, has_closed: impl Fn(ConnId) -> bool) {
        for (batch, query, _) in self.queries.values() {
            if has_closed(batch.conn) && !matches!(query.ask.task, Task::Delete) {
                query.ask.cancel.set();
            }
        }
    }

    /// Ends the jobs whose time is over, and all of them if a script has the core for long.
    pub fn give_up(&mut self, engine: &Engine) {
        let (now_ms, ended) = (engine.now.unix_ms(), &mut self.ended);
        self.jobs.retain(|&(from, query, ref job)| {
            let error = match engine.gates.busy_script {
                Some(is_function) => CommandError::busy_script(is_function),
                None if job.ask.is_over(now_ms) => CommandError::query_timeout(),
                None => return true,
            };
            ended.push_back((
                from,
                Answered { query, told: Told::Failed(error), gaps: Gaps::default(), highest: 0 },
            ));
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
            let next = self.jobs.iter().position(|(.., job)| !self.keys_wait || job.keeps_keys());
            let Some((from, query, mut job)) = next.and_then(|at| self.jobs.remove(at)) else { break };
            match step_of(&mut job, engine, budget) {
                Some(told) => {
                    let gaps = job.into_gaps(engine.keyspace.setup().cores);
                    self.ended.push_back((from, Answered { query, told, gaps, highest: 0 }));
                }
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

fn routing_version(engine: &Engine) -> Option<u64> {
    engine.facts.routing.as_ref().map(|routing| routing.version)
}

fn step_of(job: &mut Job, engine: &mut Engine, budget: usize) -> Option<Told> {
    let deletes = matches!(job.ask.task, Task::Delete);
    if deletes && (!engine.may_expire() || engine.gates.slots_held) {
        // The tour behind this job waits or is refused, as a write has to.
        return Some(job.leave_undone());
    }
    if deletes {
        engine.look_at_audience();
        engine.before_removals();
    }
    let Engine { facts, keyspace, log, now, .. } = engine;
    let deleted = &mut |key: &[u8]| {
        facts.totals.dirty += 1;
        log.append_in(log.change_of(key), 0, |bytes| {
            commands::write_command(bytes, [b"UNLINK", key]);
            1
        });
    };
    let (indexes, routing) = (&mut facts.indexes, facts.routing.as_deref());
    let told = job.step(&mut Step { indexes, keyspace, routing, now_ms: now.unix_ms(), deleted }, budget);
    if deletes {
        engine.after_removals();
    }
    told
}
