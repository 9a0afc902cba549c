//! Takes the steps of a MIGRATE, and does what they ask for. `crate::large_values::migrate` has the rules.

use super::Core;
use crate::control::ToAdmin;
use crate::ids::ConnId;
use crate::large_values::migrate::{Action, Context, Ending};
use crate::message::Message;
use crate::message::batch::{Batch, Work};
use crate::message::migrate::{Moving, Shipped};
use crate::waits::{Event, Queue, Wait};
use commands::migrate::Migration;
use engine::How;
use resp::{Args, Reply};
use state::clients::Session;
use state::statistics::WaitReason;

impl Core {
    /// Begins the MIGRATE that is a batch's next command.
    pub(crate) fn begin_migration(&mut self, batch: Box<Batch>, migration: Migration) {
        let moving = Moving::new(self.names.draw(), migration, batch.commands.args(batch.next), self.cores);
        self.migrate_some(batch, Box::new(moving));
    }

    /// Takes the next step of a MIGRATE.
    pub(crate) fn migrate_some(&mut self, mut batch: Box<Batch>, mut moving: Box<Moving>) {
        let is_paused = self.engine.gates().pause.until_ms != 0;
        let writes_wait = is_paused.then_some(WaitReason::ClientPause).or(self
            .roles
            .holds
            .are_answered()
            .then_some(WaitReason::Failover));
        let Core { id, homes, locks, engine, busy, searches, migrations, .. } = self;
        let mut cx = Context { core: *id, homes, locks, engine, busy, searches, migrations, writes_wait };
        let action = moving.step(&mut cx, &batch);
        let with = |mut batch: Box<Batch>, moving| {
            batch.work = Some(Box::new(Work::Migrate(moving)));
            batch
        };
        match action {
            Action::Travel(core) => self.outbox.send(core, Message::Batch(with(batch, moving))),
            Action::GoHome => self.go_home(with(batch, moving)),
            Action::Wait(wait) => self.park(with(batch, moving), wait),
            Action::AwaitRoom => {
                self.park(with(batch, moving), Wait::In(Queue::Migration));
                self.wake(Event::RoomForMigration);
            }
            Action::Yield => self.continue_later(batch, Work::Migrate(moving)),
            Action::Ship(shipment) => {
                self.outbox.tell(ToAdmin::Ship(shipment));
                self.park(with(batch, moving), Wait::ControlPlane);
            }
            Action::Release(holds, deletion) => {
                holds.into_iter().for_each(|hold| self.wake(Event::KeyReleased(hold)));
                if let Some((db, command)) = deletion {
                    self.delete_migrated(db, command.args(0));
                }
                self.migrate_some(batch, moving);
            }
            Action::End(ending) => {
                self.wake(Event::RoomForMigration);
                match ending {
                    Ending::Stopped => return self.park(batch, Wait::Gate(WaitReason::Migration)),
                    Ending::PlanAgain => {}
                    Ending::Reply(result) => self.answer(&mut batch, |core, reply| {
                        match &result {
                            Ok(status) => reply.simple(status),
                            Err(error) => core.engine.write_error(reply, error),
                        }
                        result.is_ok()
                    }),
                }
                self.departures.push_back(batch);
            }
        }
    }

    /// The control plane has sent the keys of a connection's MIGRATE, or has failed to.
    pub(crate) fn shipped(&mut self, conn: ConnId, shipped: Shipped) {
        let mut batch = self.take_answered(conn).expect("its batch waits for this");
        let Some(Work::Migrate(moving)) = batch.work.as_deref_mut() else { unreachable!("it migrates") };
        moving.handle_shipped(shipped);
        self.departures.push_back(batch);
    }

    /// Runs and logs a DEL that no client has sent.
    fn delete_migrated(&mut self, db: u16, args: Args<'_>) {
        let found = self.engine.find(args);
        let mut session = Session { db, ..Session::nobody() };
        let how = How { is_counted: true, ..How::default() };
        self.execute(&mut session, &mut Reply::default(), args, &found, how);
    }
}
