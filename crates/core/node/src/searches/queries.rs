//! The queries of a core's clients, while they wait for answers, for their next step, or rest between two waves.

use crate::ids::ConnId;
use crate::message::batch::Batch;
use engine::Engine;
use state::searches::{Owners, Query, Task};
use std::collections::{HashMap, VecDeque};

/// For how long a query rests before it asks again by the same routing map.
const REST_MS: u64 = 20;

/// A query, with the batch whose next command it is.
pub(super) struct Running {
    pub batch: Box<Batch>,
    pub query: Box<Query>,
}

/// The queries that a core has begun.
#[derive(Default)]
pub(super) struct Queries {
    /// By the number of the wave, each with the number of slices and other nodes that have not answered.
    asking: HashMap<u64, (Running, usize)>,
    last_wave: u64,
    /// Each with the end of its rest, and the version of the routing map at the beginning.
    resting: VecDeque<(Running, u64, Option<u64>)>,
    /// Queries that merge, write or encode the results of their last wave. They take turns.
    working: VecDeque<Running>,
    owners: Owners,
}

impl Queries {
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.asking.is_empty() && self.resting.is_empty() && self.working.is_empty()
    }

    /// Returns whether a query waits for a step.
    pub fn has_work(&self) -> bool {
        !self.working.is_empty()
    }

    /// Keeps a query until its next step.
    pub fn put_off(&mut self, running: Running) {
        self.working.push_back(running);
    }

    /// Returns the query that has waited longest for a step.
    pub fn poll_working(&mut self) -> Option<Running> {
        self.working.pop_front()
    }

    /// Returns the slots of each node, in a cluster.
    pub fn owners(&mut self, engine: &Engine) -> &mut Owners {
        engine.facts().routing.iter().for_each(|routing| self.owners.follow(routing));
        &mut self.owners
    }

    /// Keeps a query until its wave has so many answers. Returns the number of the wave.
    pub fn await_answers(&mut self, running: Running, awaited: usize) -> u64 {
        self.last_wave += 1;
        self.asking.insert(self.last_wave, (running, awaited));
        self.last_wave
    }

    /// Has a query `take` so many answers. Returns the query if they were the last of its wave.
    pub fn count_answers(
        &mut self,
        wave: u64,
        count: usize,
        take: impl FnOnce(&mut Running),
    ) -> Option<Running> {
        let (running, awaited) = self.asking.get_mut(&wave).expect("a wave waits for all answers");
        take(running);
        *awaited -= count;
        (*awaited == 0).then(|| self.asking.remove(&wave))?.map(|(running, _)| running)
    }

    /// Keeps a query between two waves.
    pub fn rest(&mut self, running: Running, engine: &Engine) {
        self.resting.push_back((running, engine.now().unix_ms() + REST_MS, routing_version(engine)));
    }

    /// Returns a query whose rest has ended. A clock that has jumped back ends it, too.
    pub fn poll_rested(&mut self, engine: &Engine) -> Option<Running> {
        let rested = self.resting.pop_front_if(|(_, until_ms, version)| {
            !(1..=REST_MS).contains(&until_ms.saturating_sub(engine.now().unix_ms()))
                || *version != routing_version(engine)
        });
        rested.map(|(running, ..)| running)
    }

    /// Cancels the queries of clients that have closed, but for deletions.
    pub fn cancel(&self, has_closed: impl Fn(ConnId) -> bool) {
        for Running { batch, query } in self.asking.values().map(|(running, _)| running).chain(&self.working)
        {
            if has_closed(batch.conn) && !matches!(query.ask.task, Task::Delete) {
                query.ask.cancel.set();
            }
        }
    }
}

fn routing_version(engine: &Engine) -> Option<u64> {
    engine.facts().routing.as_ref().map(|routing| routing.version)
}
