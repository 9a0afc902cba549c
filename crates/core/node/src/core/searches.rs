//! A core gives its searches (`crate::searches`) a step at the end of each turn, and does what they ask for.

use super::Core;
use crate::control::ToCluster;
use crate::searches::{Action, Searches};
use crate::waits::Event;
use commands::Gathered;
use engine::Engine;
use slot::Homes;

impl Core {
    /// Indexes what has changed, does a step for queries, and passes their answers on. Returns whether there is more to do at once.
    pub(crate) fn search_some(&mut self) -> bool {
        if self.lingering.keeps_out() {
            self.searches.cancel(|conn| self.connections.get(&conn).is_some_and(|it| it.lingers));
        }
        let was_closed = self.locks.is_closed();
        let mut has_woken = self.memory.look_at_indexes(&mut self.engine);
        let has_more = self.step_in_indexes();
        has_woken |= self.memory.look_at_indexes(&mut self.engine);
        if !self.act_for_searches() && !has_woken && (!was_closed || self.locks.is_closed()) {
            return has_more;
        }
        self.run_ready();
        // These commands may have changed keys, or begun queries.
        has_more || self.searches.has_work() || self.engine.keyspace.has_changes()
    }

    /// Does the step alone, and leaves the answers to the end of the turn.
    pub(crate) fn step_in_indexes(&mut self) -> bool {
        let has_more = self.searches.step(&mut self.engine, &mut self.locks, &self.homes);
        if !self.locks.exclusive() {
            // FT.DROPINDEX DD may have deleted keys.
            self.pass_on(0);
        }
        has_more
    }

    /// Gives the searches an input by one of their methods, and does what follows from it.
    pub(crate) fn tell_searches<T>(&mut self, handle: fn(&mut Searches, T, &Engine, &Homes), input: T) {
        handle(&mut self.searches, input, &self.engine, &self.homes);
        self.act_for_searches();
    }

    /// Returns whether there was any action. The caller runs the batches that are ready afterwards.
    fn act_for_searches(&mut self) -> bool {
        let mut has_acted = false;
        while let Some(action) = self.searches.poll_action() {
            has_acted = true;
            match action {
                Action::Send(core, message) => self.outbox.send(core, message),
                Action::AskNode(request) => self.outbox.tell(ToCluster::AskForPart(request)),
                Action::Reply(batch, query) => {
                    self.word_reply(batch, Gathered { query: Some(Ok(*query)), ..Gathered::default() }, false)
                }
                Action::Resume(batch) => self.departures.push_back(batch),
                Action::ReleaseKeys => self.wake(Event::AskGatesAgain),
            }
        }
        has_acted
    }
}
