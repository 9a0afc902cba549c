//! Gives the commands that take many turns their steps, and does what these ask for. `crate::large_values::jobs` has the rules.

use super::Core;
use crate::large_values::jobs::{self, Action};
use crate::large_values::prepare::Preparation;
use crate::message::Message;
use crate::message::batch::{Batch, Work};
use crate::waits::{Event, Queue, Wait};
use commands::Steps;
use commands::later::Restoring;
use engine::Reading;

impl Core {
    /// Does one step of one job. Whether there is more to do.
    pub(crate) fn do_some_job(&mut self) -> bool {
        if let Some(batch) = self.parked.pop(Queue::Step) {
            self.go_on(batch);
            self.run_ready();
        }
        self.parked.has(Queue::Step)
    }

    /// Ends the reading of a value. The value must be here, not away with its slot.
    pub(crate) fn end_reading(&mut self, reading: Reading) {
        self.engine.keyspace.unpin(reading.pin);
        self.wake(Event::KeyReleased(reading.hold));
    }

    /// Does the next step of a batch's work.
    pub(crate) fn go_on(&mut self, mut batch: Box<Batch>) {
        let work = batch.work.take().expect("its command takes steps");
        self.engine.stopwatch.begin();
        let action = match *work {
            Work::Begin(Steps::Dump) => {
                let preparation =
                    Preparation { engine: &mut self.engine, busy: &mut self.busy, locks: &self.locks };
                jobs::begin_dump(&batch, self.id, &self.homes, preparation)
            }
            Work::Dump(reading, dumping) => jobs::dump_some(reading, dumping, &self.engine),
            Work::Begin(Steps::Restore) => jobs::restore_some(&batch, Restoring::default(), &self.engine),
            Work::Restore(restoring) => jobs::restore_some(&batch, restoring, &self.engine),
            Work::Begin(Steps::Migrate(migration)) => return self.begin_migration(batch, *migration),
            Work::Migrate(moving) => return self.migrate_some(batch, moving),
            Work::Script => return self.keep_script(batch),
            Work::Restored(_) | Work::AtOnce => unreachable!("it runs as any other"),
            Work::Lanes(_) => unreachable!("it becomes an entry"),
            Work::Gathered(_) => unreachable!("it is at its connection"),
        };
        let unbegun = |mut batch: Box<Batch>| {
            batch.work = Some(Box::new(Work::Begin(Steps::Dump)));
            batch
        };
        match action {
            Action::Travel(core) => self.outbox.send(core, Message::Batch(unbegun(batch))),
            Action::AwaitSlot(slot) => self.park(unbegun(batch), Wait::Slot(slot)),
            Action::Yield(work) => self.continue_later(batch, work),
            Action::Run(work) => self.run_again(batch, work),
            Action::Release(reading, payload) => {
                self.end_reading(reading);
                let Some(payload) = payload else { return self.run_again(batch, Work::AtOnce) };
                batch.session.spent_ns += self.engine.stopwatch.lap();
                self.answer(&mut batch, |_, reply| {
                    reply.bulk_pieces(payload.into_pieces());
                    true
                });
                self.departures.push_back(batch);
            }
        }
    }

    /// Has the next step done at the end of a turn.
    pub(crate) fn continue_later(&mut self, mut batch: Box<Batch>, work: Work) {
        batch.session.spent_ns += self.engine.stopwatch.lap();
        batch.work = Some(Box::new(work));
        self.park(batch, Wait::In(Queue::Step));
    }

    fn run_again(&mut self, mut batch: Box<Batch>, work: Work) {
        batch.session.spent_ns += self.engine.stopwatch.lap();
        batch.work = Some(Box::new(work));
        self.departures.push_back(batch);
    }
}
