//! The queries that a core has begun (`queries.rs`), and the jobs that it does for the queries of all cores (`jobs.rs`).
//!
//! ```text
//!     the client's core --Message::Ask--> each core with slices: a job, in steps --Message::Told--> the client's core
//! ```
//!
//! 1. The cores work side by side, and no core is closed. So a query shows no single moment: it has every document that matches
//!    from its beginning to its end.
//! 2. A step needs all slots of its core. A core that has lent some lends no more until they are back and the step is done.
//! 3. A connection has one query at most, so asks go by the ring that always has room.
//! 4. In a cluster, MIGRATE deletes no key while a job that has begun may still come to it. No further job begins meanwhile.
//! 5. Queries of clients that have closed are cancelled before they keep new clients out (`half_closed.rs`). Deletions are not.
//! 6. Asks and answers name their slices. An ask follows a slice that has left, and a job is split when some of its slices move.
//! 7. The client's core merges and writes in steps, too. The time of all steps, on all cores, is the time of the command.
//!
//! Not here: what a job does (`state::searches`); what the core does with an [`Action`] (`core/searches.rs`).

mod jobs;
mod queries;

use crate::control::{PartReply, PartRequest};
use crate::ids::ConnId;
use crate::message::Message;
use crate::message::batch::{Batch, Work};
use crate::message::searches::{Answered, Asked, SliceJobs, WaveId};
use crate::waits::locks::Locks;
use engine::Engine;
use jobs::{Jobs, STEP};
use queries::{Queries, Running};
use slot::Homes;
use state::searches::{Job, Next, Query, Wave};
use std::collections::VecDeque;

/// What the core has to do for its searches.
pub(crate) enum Action {
    /// To send a message to another core.
    Send(u8, Message),
    /// To have another node asked.
    AskNode(Box<PartRequest>),
    /// To answer the next command of a batch.
    Reply(Box<Batch>, Box<Query>),
    /// To plan the next command of a batch again.
    Resume(Box<Batch>),
    /// To let MIGRATE delete its keys (rule 4).
    ReleaseKeys,
}

/// The queries and jobs of a core.
#[derive(Default)]
pub(crate) struct Searches {
    queries: Queries,
    jobs: Jobs,
    actions: VecDeque<Action>,
}

impl Searches {
    /// Returns whether nothing is under way.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.jobs.is_idle() && self.queries.is_empty() && self.actions.is_empty()
    }

    /// Returns whether jobs, steps of queries or actions wait.
    pub fn has_work(&self) -> bool {
        self.jobs.has_any() || self.queries.has_work() || !self.actions.is_empty()
    }

    /// Returns whether MIGRATE may delete keys. If not, it has to wait for [`Action::ReleaseKeys`] (rule 4).
    pub fn lets_keys_leave(&mut self) -> bool {
        self.jobs.lets_keys_leave()
    }

    /// Begins the query of a batch's next command.
    pub fn begin(&mut self, (batch, query): (Box<Batch>, Query), engine: &Engine, homes: &Homes) {
        self.go_on(query.first(), Running { batch, query: Box::new(query) }, engine, homes);
    }

    /// Begins a job for the slices that this core holds, and asks the holders of the others.
    pub fn handle_ask(&mut self, Asked { wave, slices, ask }: Asked, engine: &Engine, homes: &Homes) {
        let (here, mut of_core) = (slices & engine.keyspace.slices(), [0_u64; u64::BITS as usize]);
        for slice in slot::ones(slices & !here) {
            of_core[usize::from(homes.of_slice(slice))] |= 1 << slice;
        }
        for core in slot::ones(homes.holders()).filter(|&core| of_core[usize::from(core)] != 0) {
            let asked = Asked { wave, slices: of_core[usize::from(core)], ask: ask.clone() };
            self.actions.push_back(Action::Send(core, Message::Ask(Box::new(asked))));
        }
        if here != 0 {
            self.jobs.add(wave, Job::new(ask, here));
        }
    }

    /// Some slices have answered a query of this core.
    pub fn handle_answer(
        &mut self,
        Answered { wave, answer, highest }: Answered,
        engine: &Engine,
        homes: &Homes,
    ) {
        let ended = self.queries.count_answers(wave, answer.slices.count_ones() as usize, |running| {
            running.batch.highest = running.batch.highest.max(highest);
            running.batch.session.spent_ns += answer.spent_ns;
            running.query.handle_answer(answer.told, answer.gaps);
        });
        ended.into_iter().for_each(|running| self.end_wave(running, engine, homes));
    }

    /// Another node has answered a query of this core, or will not.
    pub fn handle_part(&mut self, part: PartReply, engine: &Engine, homes: &Homes) {
        let ended = self.queries.count_answers(part.query, 1, |running| {
            running.query.handle_reply(part.node, part.reply, &engine.facts().node.budget)
        });
        ended.into_iter().for_each(|running| self.end_wave(running, engine, homes));
    }

    /// Cancels the queries of clients that have closed (rule 5). They fail as at their timeout.
    pub fn cancel(&self, has_closed: impl Fn(ConnId) -> bool) {
        self.queries.cancel(has_closed);
    }

    /// Takes out the work on slices that move to another core.
    pub fn give_jobs(&mut self, slices: u64) -> SliceJobs {
        self.jobs.give(slices)
    }

    /// Takes over the work on slices that have come from another core.
    pub fn take_jobs(&mut self, jobs: SliceJobs) {
        self.jobs.take(jobs);
    }

    /// Returns whether a query or the building of indexes takes so long that it is worth all cores.
    #[inline]
    pub fn has_long_work(&self, engine: &Engine) -> bool {
        self.jobs.has_long_work(engine)
    }

    /// Indexes what has changed, and does a step for queries. Returns whether there is more to do at once.
    pub fn step(&mut self, engine: &mut Engine, locks: &mut Locks, homes: &Homes) -> bool {
        self.jobs.give_up(engine);
        while let Some(running) = self.queries.poll_rested(engine) {
            self.begin_wave(running, engine, homes);
        }
        if let Some(running) = self.queries.poll_working() {
            self.go_on(Next::Step, running, engine, homes);
        }
        let mut has_more = self.jobs.step(engine, locks);
        self.actions.extend(self.jobs.end_wait_of_keys().then_some(Action::ReleaseKeys));
        while let Some((wave, answer)) = self.jobs.poll_answer() {
            let answered = Answered { wave: wave.number, answer, highest: 0 };
            match wave.core == engine.keyspace.setup().core {
                true => {
                    self.handle_answer(answered, engine, homes);
                    // The next wave may have begun.
                    has_more |= self.jobs.has_any();
                }
                false => self.actions.push_back(Action::Send(wave.core, Message::Told(Box::new(answered)))),
            }
        }
        has_more || self.queries.has_work()
    }

    /// Returns the next thing for the core to do.
    pub fn poll_action(&mut self) -> Option<Action> {
        self.actions.pop_front()
    }

    /// Asks the cores and the nodes of the next wave of a query.
    fn begin_wave(&mut self, mut running: Running, engine: &Engine, homes: &Homes) {
        let (keyspace::Setup { core, cores, .. }, now_ms) = (engine.keyspace.setup(), engine.now().unix_ms());
        let Running { batch, query } = &mut running;
        let Wave { here, others } =
            query.begin_wave(self.queries.owners(engine), batch.commands.args(batch.next), now_ms);
        let awaited = others.len() + here.as_ref().map_or(0, |_| usize::from(cores));
        if awaited == 0 {
            return self.end_wave(running, engine, homes);
        }
        let (index, timeout_ms, cancel) =
            (query.ask.index, query.ask.until_ms.saturating_sub(now_ms), query.ask.cancel.clone());
        let number = self.queries.await_answers(running, awaited);
        for (node, command) in others {
            let request =
                PartRequest { query: number, index, node, command, timeout_ms, cancel: cancel.clone() };
            self.actions.push_back(Action::AskNode(Box::new(request)));
        }
        if let Some(ask) = here {
            let slices = u64::MAX >> (u64::BITS - u32::from(cores));
            self.handle_ask(Asked { wave: WaveId { core, number }, slices, ask }, engine, homes);
        }
    }

    /// Goes on with a query whose wave has all answers.
    fn end_wave(&mut self, mut running: Running, engine: &Engine, homes: &Homes) {
        let next = running.query.end_wave(&engine.facts().node.definitions, engine.now().unix_ms());
        self.go_on(next, running, engine, homes);
    }

    /// Does what is next for a query. Of its steps, one is done at once.
    fn go_on(&mut self, mut next: Next, mut running: Running, engine: &Engine, homes: &Homes) {
        if next == Next::Step {
            let (node, begun) = (&engine.facts().node, engine.stopwatch.now());
            next = running.query.step(&node.budget, engine.now().unix_ms(), node.scale.of(STEP));
            running.batch.session.spent_ns += engine.stopwatch.since(begun);
        }
        match next {
            Next::Step => self.queries.put_off(running),
            Next::Wave => self.begin_wave(running, engine, homes),
            Next::Rest => self.queries.rest(running, engine),
            Next::Reply => self.actions.push_back(Action::Reply(running.batch, running.query)),
            Next::Again => self.actions.push_back(Action::Resume(running.batch)),
            Next::Tour => {
                running.batch.work = Some(Box::new(Work::AtOnce));
                self.actions.push_back(Action::Resume(running.batch));
            }
        }
    }
}
