//! Commands that take many turns: DUMP and RESTORE of huge values, and MIGRATE, which has a file
//! of its own (`migrate.rs`; rule R13).
//!
//! ```text
//!     handler: Later::Steps --> Work::Begin --travels to the key's home--> job, a step a turn --> answered
//! ```
//!
//! The batch of such a command is the job, so its connection's order is kept, and a client that has no part in it is
//! served between two steps.
//!
//! 1. A step costs about as much as a batch of commands: some 200 microseconds. It is measured in bytes.
//! 2. While a value is read its key is busy: reads pass, writes wait (`busy.rs`). What befalls the whole
//!    value, such as its expiry or FLUSHALL, does not disturb the reading (`keyspace::Pin`).
//! 3. A value that is made from a payload is made apart, and stored at once when it is whole: its key is not busy.

use crate::core::Core;
use crate::message::{Batch, Message, Work};
use crate::waits::{Event, Queue, Wait};
use commands::dump::value::limits_for;
use commands::later::{Dumping, Restoring};
use commands::Steps;
use engine::Reading;
use keyspace::{Key, Pin, Pinned};

/// Bytes of payload that one step writes or reads, about.
const STEP: usize = 64 * 1024;

impl Work {
    /// Whether steps are left; if not, the command runs as any other.
    pub(crate) fn is_under_way(&self) -> bool {
        !matches!(self, Work::Restored(_) | Work::AtOnce)
    }
}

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
        match *work {
            Work::Begin(Steps::Dump) => self.begin_dump(batch),
            Work::Begin(Steps::Restore) => self.restore_some(batch, Restoring::default()),
            Work::Begin(Steps::Migrate(migration)) => self.begin_migration(batch, *migration),
            Work::Migrate(moving) => self.migrate_some(batch, moving),
            Work::Dump(reading, dumping) => self.dump_some(batch, reading, dumping),
            Work::Restore(restoring) => self.restore_some(batch, restoring),
            Work::Script => self.keep_script(batch),
            Work::Restored(_) | Work::AtOnce => unreachable!("it runs as any other"),
            Work::Gathered(_) => unreachable!("it is at its connection"),
        }
    }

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

    fn begin_dump(&mut self, mut batch: Box<Batch>) {
        let args = batch.commands.args(batch.next);
        let (at, place) = self.engine.find(args).first.expect("it has a key");
        let home = self.homes.of(place.slot);
        if home != self.id || self.locks.blocks(place.slot) {
            batch.work = Some(Box::new(Work::Begin(Steps::Dump)));
            return match home == self.id {
                true => self.park(batch, Wait::Slot(place.slot)),
                false => self.send(home, Message::Batch(batch)),
            };
        }
        match self.preparation().begin_reading(batch.session.db, &Key { bytes: args.get(at), place }) {
            Some(reading) => self.dump_some(batch, reading, Dumping::new()),
            None => self.run_again(batch, Work::AtOnce),
        }
    }

    fn dump_some(&mut self, mut batch: Box<Batch>, reading: Reading, mut dumping: Dumping) {
        match self.dump_pinned(&reading.pin, &mut dumping) {
            Some(false) => self.continue_later(batch, Work::Dump(reading, dumping)),
            Some(true) => {
                self.end_reading(reading);
                batch.session.spent_ns += self.engine.stopwatch.lap();
                self.answer(&mut batch, |_, reply| {
                    reply.bulk_pieces(dumping.into_pieces());
                    true
                });
                self.departures.push_back(batch);
            }
            None => {
                self.end_reading(reading);
                self.run_again(batch, Work::AtOnce);
            }
        }
    }

    /// Writes some of a pinned value: whether that was all of it. None if somebody has taken it elsewhere.
    pub(crate) fn dump_pinned(&self, pin: &Pin, dumping: &mut Dumping) -> Option<bool> {
        match self.engine.keyspace.pinned(pin) {
            Pinned::Here(value) => Some(dumping.step(value, STEP)),
            Pinned::Away => Some(false),
            Pinned::Taken => None,
        }
    }

    fn restore_some(&mut self, batch: Box<Batch>, mut restoring: Restoring) {
        let (args, engine) = (batch.commands.args(batch.next), &self.engine);
        let limits = limits_for(&batch.session, &engine.settings().types, engine.config());
        match restoring.step(args, engine.effects().wanted, &limits, STEP) {
            None => self.continue_later(batch, Work::Restore(restoring)),
            Some(restored) => self.run_again(batch, Work::Restored(restored)),
        }
    }
}
