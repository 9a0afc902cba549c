//! MIGRATE on the side of the sender: keys are held, dumped, shipped by the control plane, and then deleted.
//!
//! ```text
//!     enter:   home of the last key                  wait until there is room for the payloads
//!     collect: home of a key, home of the next, ..   hold it: reads pass, writes wait; dump it, a huge one in steps
//!     ship:    the connection's core                 the batch waits there, the control plane sends and hears
//!     finish:  the homes again                       delete what has arrived, release all; who waited goes on
//! ```
//!
//! 1. Keys are held in one order by everybody (home, slot, name), so that no two MIGRATEs wait for each other. Who
//!    holds locks waits for no held key (`lease.rs`).
//! 2. Nothing is deleted that the target has not confirmed. If this process ends in between, a key is at both.
//! 3. The deletion is a write of this moment: it waits while writes are held back, and a node that has become a
//!    replica meanwhile leaves it to its primary. Then the key is at both, and the client is told. It also waits for
//!    the queries that are under way (`crate::searches`).
//! 4. Payloads are kept until the target has confirmed them. Who would make them more than [`MOST_KEPT`] on a core waits
//!    before it holds any key. Each ends at the core where it has entered: the home of its last key.
//! 5. Keys of one core go at once. In a cluster those are all; elsewhere some may be gone a moment before others.
//! 6. The target of an atomic slot migration has to get the deletion. So before the writes to its slots are held, the control
//!    plane stops MIGRATE there, and waits for the keys that are on their way. A MIGRATE that meets such a slot, or one that has
//!    left the node, lets go of its keys and begins again.

use super::Core;
use crate::control::{ToAdmin, ToReplication};
use crate::message::{Batch, ConnId, Message, Work};
use crate::wait::{Event, Queue, Wait};
use commands::later::{Dumping, STEPS_FROM};
use commands::migrate::{Migration, Parcel};
use commands::{CommandError, Session};
use engine::Hold;
use engine::How;
use keyspace::{Key, Pin};
use resp::{OwnedBatch, Reply};
use slot::{Slot, SlotSet};
use std::sync::Arc;

/// Bytes of values that are on their way at once, unless a single MIGRATE has more.
const MOST_KEPT: usize = 64 << 20;

/// Keys for the control plane to send to another server.
#[derive(Debug)]
pub struct Shipment {
    /// The core that asks.
    pub core: u8,
    /// For whom.
    pub conn: ConnId,
    /// Where to, and how.
    pub migration: Migration,
    /// What.
    pub parcels: Vec<Parcel>,
}

/// The result of a [`Shipment`].
#[derive(Debug)]
pub struct Shipped {
    /// For each parcel, in order, whether the target has confirmed it.
    pub arrived: Vec<bool>,
    /// The error for the client, if not all went well.
    pub error: Option<CommandError>,
}

/// How far a MIGRATE is.
pub struct Moving {
    /// Unique in the node.
    name: u64,
    migration: Migration,
    /// The keys in the order of holding: home, slot, and which arguments they are.
    keys: Vec<(u8, Slot, usize)>,
    /// Holds on the first of `keys`.
    held: Vec<Held>,
    /// The value of the last of them, while it is read in steps.
    reading: Option<(Pin, Dumping)>,
    /// Keys that were there and were sent.
    sent: usize,
    /// The bytes that the migration takes of [`Room`].
    bytes: usize,
    stage: MigrationStage,
}

enum MigrationStage {
    Enter,
    Collect,
    Ship,
    Finish(Option<CommandError>),
    /// Nothing was sent, because a key of this slot may not leave (rule 6).
    Retreat(Slot),
}

/// The room for migrations on a core.
#[derive(Default)]
pub(super) struct Room {
    bytes: usize,
    /// The slots of which no key is taken (rule 6).
    stopped: Arc<SlotSet>,
    /// The number of that demand, until it is answered.
    demand: Option<u64>,
}

impl Room {
    /// Lets the MIGRATE of a batch begin if there is room for it. Returns whether there is.
    pub(super) fn lets_in(&mut self, batch: &mut Batch) -> bool {
        let Some(Work::Migrate(moving)) = batch.work.as_deref_mut() else { unreachable!("it migrates") };
        let has_room = self.bytes == 0 || self.bytes + moving.bytes <= MOST_KEPT;
        if has_room {
            self.bytes += moving.bytes;
            moving.stage = MigrationStage::Collect;
        }
        has_room
    }

    /// Whether nobody is on the way.
    pub(super) fn is_empty(&self) -> bool {
        self.bytes == 0
    }
}

/// A key that was named. It is held whether it is there or not.
struct Held {
    home: u8,
    slot: Slot,
    /// The key's place among the arguments.
    at: usize,
    /// None for a key that was named before, or that was not reached.
    hold: Option<Hold>,
    /// The payload, until it is sent.
    parcel: Option<Parcel>,
    was_sent: bool,
    has_arrived: bool,
}

impl Core {
    /// Begins the migration of a batch's next command.
    pub(super) fn begin_migration(&mut self, batch: Box<Batch>, migration: Migration) {
        let args = batch.commands.args(batch.next);
        let (_, row) = self.engine.find(args).row.expect("it was planned");
        let mut keys = Vec::new();
        let _ = row.for_each_key(args, |at| {
            let slot = slot::slot_of(args.get(at));
            keys.push((self.homes.of(slot), slot, at));
        });
        keys.sort_by_key(|&(home, slot, at)| (home, slot, args.get(at)));
        let moving = Moving {
            name: self.next_name(),
            migration,
            keys,
            held: Vec::new(),
            reading: None,
            sent: 0,
            bytes: 0,
            stage: MigrationStage::Enter,
        };
        self.migrate_some(batch, Box::new(moving));
    }

    /// Goes on with it.
    pub(super) fn migrate_some(&mut self, batch: Box<Batch>, moving: Box<Moving>) {
        match moving.stage {
            MigrationStage::Enter => self.enter_migration(batch, moving),
            MigrationStage::Collect => self.collect(batch, moving),
            MigrationStage::Ship => self.ship(batch, moving),
            MigrationStage::Finish(_) | MigrationStage::Retreat(_) => self.finish_migration(batch, moving),
        }
    }

    /// Takes the batch to this core, or lets it wait for its slot. It comes back if it may go on here.
    fn reach(
        &mut self,
        mut batch: Box<Batch>,
        moving: Box<Moving>,
        home: u8,
        slot: Slot,
    ) -> Option<(Box<Batch>, Box<Moving>)> {
        if home == self.id && !self.locks.blocks(slot) {
            return Some((batch, moving));
        }
        batch.work = Some(Box::new(Work::Migrate(moving)));
        match home == self.id {
            true => self.park(batch, Wait::Slot(slot)),
            false => self.send(home, Message::Batch(batch)),
        }
        None
    }

    /// Begins if there is room for what this core has of its values.
    fn enter_migration(&mut self, batch: Box<Batch>, moving: Box<Moving>) {
        let &(home, slot, _) = moving.keys.last().expect("MIGRATE has found a key");
        let Some((mut batch, mut moving)) = self.reach(batch, moving, home, slot) else { return };
        let (db, args) = (batch.session.db, batch.commands.args(batch.next));
        let here = moving.keys.iter().filter(|&&(home, ..)| home == self.id);
        let sizes = here.filter_map(|&(_, _, at)| {
            let key = args.get(at);
            Some(self.engine.keyspace.find(db, self.engine.keyspace.locate(key), key)?.memory())
        });
        moving.bytes = sizes.sum();
        batch.work = Some(Box::new(Work::Migrate(moving)));
        self.park(batch, Wait::In(Queue::Migration));
        self.wake(Event::RoomForMigration);
    }

    /// Holds and dumps keys, as much as a step may take.
    fn collect(&mut self, mut batch: Box<Batch>, mut moving: Box<Moving>) {
        let mut budget = STEPS_FROM;
        loop {
            if budget == 0 {
                return self.continue_later(batch, Work::Migrate(moving));
            }
            if let Some((pin, dumping)) = moving.reading.take() {
                self.read_on(&mut moving, pin, dumping);
                budget = 0;
                continue;
            }
            let Some(&(home, slot, at)) = moving.keys.get(moving.held.len()) else { break };
            match self.reach(batch, moving, home, slot) {
                Some(parts) => (batch, moving) = parts,
                None => return,
            }
            if self.migrations.stopped.contains(slot) || !self.engine.may_send_keys(slot) {
                return self.retreat(batch, moving, slot);
            }
            let (db, args) = (batch.session.db, batch.commands.args(batch.next));
            let key = Key { bytes: args.get(at), place: self.engine.keyspace.locate(args.get(at)) };
            let before = moving.held.last().filter(|held| args.get(held.at) == key.bytes);
            let (hold, parcel) = match before {
                // Named twice, it is sent twice.
                Some(same) => (None, same.parcel.clone()),
                None if self.busy.is_held(db, key.bytes) => {
                    let name = key.bytes.to_vec();
                    batch.work = Some(Box::new(Work::Migrate(moving)));
                    return self.park(batch, Wait::BusyKey(db, name));
                }
                None => {
                    (Some(self.busy.hold_for(Some(moving.name), db, key.bytes)), self.parcel_of(db, &key))
                }
            };
            if let Some(parcel) = &parcel {
                let bytes: usize = parcel.payload.iter().map(|piece| piece.len()).sum();
                budget = budget.saturating_sub(bytes);
                if bytes == 0 {
                    let pin = self.engine.keyspace.pin(db, &key).expect("it can be pinned");
                    moving.reading = Some((pin, Dumping::new()));
                }
            }
            moving.held.push(Held { home, slot, at, hold, parcel, was_sent: false, has_arrived: false });
        }
        moving.stage = MigrationStage::Ship;
        self.ship(batch, moving);
    }

    /// Ends a MIGRATE that has sent nothing. It visits the homes of its further keys, too: the last one has given it room.
    fn retreat(&mut self, batch: Box<Batch>, mut moving: Box<Moving>, stopped: Slot) {
        let further = moving.keys[moving.held.len()..].iter();
        let unheld = |&(home, slot, at): &(u8, Slot, usize)| Held {
            home,
            slot,
            at,
            hold: None,
            parcel: None,
            was_sent: false,
            has_arrived: false,
        };
        moving.held.extend(further.map(unheld));
        moving.stage = MigrationStage::Retreat(stopped);
        self.finish_migration(batch, moving);
    }

    /// Lets MIGRATE take no keys of these slots, and those of all others.
    pub(super) fn stop_migrate(&mut self, version: u64, slots: Arc<SlotSet>) {
        (self.migrations.stopped, self.migrations.demand) = (slots, Some(version));
        self.wake(Event::GateOpened);
    }

    /// At the seal: answers when no key of the stopped slots is on its way.
    pub(super) fn answer_migrate_stop(&mut self) {
        let Room { stopped, demand, .. } = &mut self.migrations;
        if let Some(version) = demand.take_if(|_| !self.busy.migrates_any(stopped)) {
            self.tell(ToReplication::MigrateStopped(version));
        }
    }

    /// Goes on with the value of the last held key.
    fn read_on(&mut self, moving: &mut Moving, pin: Pin, mut dumping: Dumping) {
        let done = self.dump_pinned(&pin, &mut dumping);
        if done == Some(false) {
            moving.reading = Some((pin, dumping));
            return;
        }
        self.engine.keyspace.unpin(pin);
        let parcel = &mut moving.held.last_mut().expect("it is being read").parcel;
        match (parcel.as_mut(), done) {
            (Some(parcel), Some(_)) => parcel.payload = dumping.into_pieces(),
            _ => *parcel = None,
        }
    }

    /// A key as it is to be sent, if it is there; the payload of a huge one is yet to be written.
    fn parcel_of(&self, db: u16, key: &Key<'_>) -> Option<Parcel> {
        let now_ms = self.engine.now.unix_ms();
        let entry = self.engine.keyspace.find(db, key.place, key.bytes)?;
        if entry.expiry().is_some_and(|at| at < now_ms) {
            return None;
        }
        let payload = match entry.memory() > STEPS_FROM && entry.can_be_pinned() {
            true => Vec::new(),
            false => {
                let mut dumping = Dumping::new();
                assert!(dumping.step(entry.value(), usize::MAX), "no value is larger than memory");
                dumping.into_pieces()
            }
        };
        Some(Parcel { key: key.bytes.to_vec(), expiry: entry.expiry(), payload })
    }

    /// At the connection's core: hands the parcels to the control plane.
    fn ship(&mut self, mut batch: Box<Batch>, mut moving: Box<Moving>) {
        if batch.origin != self.id {
            batch.work = Some(Box::new(Work::Migrate(moving)));
            return self.go_home(batch);
        }
        // In the order in which the client named them.
        moving.held.sort_by_key(|held| held.at);
        let mut parcels = Vec::new();
        for held in &mut moving.held {
            held.was_sent = held.parcel.is_some();
            parcels.extend(held.parcel.take());
        }
        moving.sent = parcels.len();
        if parcels.is_empty() {
            // They went while the batch was on its way.
            return self.arrive(batch, moving, None);
        }
        let migration = moving.migration.clone();
        let shipment = Shipment { core: self.id, conn: batch.conn, migration, parcels };
        batch.work = Some(Box::new(Work::Migrate(moving)));
        self.tell(ToAdmin::Ship(Box::new(shipment)));
        self.park(batch, Wait::ControlPlane);
    }

    /// The control plane has done what it could.
    pub(super) fn shipped(&mut self, conn: ConnId, shipped: Shipped) {
        let mut batch = self.take_answered(conn).expect("its batch waits for this");
        let Some(Work::Migrate(mut moving)) = batch.work.take().map(|work| *work) else {
            unreachable!("it migrates")
        };
        let sent = moving.held.iter_mut().filter(|held| held.was_sent);
        sent.zip(shipped.arrived).for_each(|(held, arrived)| held.has_arrived = arrived);
        self.arrive(batch, moving, shipped.error);
    }

    fn arrive(&mut self, mut batch: Box<Batch>, mut moving: Box<Moving>, error: Option<CommandError>) {
        moving.held.sort_by_key(|held| (held.home, held.slot));
        moving.stage = MigrationStage::Finish(error);
        batch.work = Some(Box::new(Work::Migrate(moving)));
        self.departures.push_back(batch);
    }

    /// Core after core: deletes what has arrived, and lets go of the rest.
    fn finish_migration(&mut self, mut batch: Box<Batch>, mut moving: Box<Moving>) {
        let deletes = !moving.migration.copy && moving.held.iter().any(|held| held.has_arrived);
        if deletes && (self.roles.holds.are_answered() || self.engine.gates.pause.until_ms != 0) {
            batch.work = Some(Box::new(Work::Migrate(moving)));
            return self.park(batch, Wait::In(Queue::Gate));
        }
        while let Some(home) = moving.held.first().map(|held| held.home) {
            let here = moving.held.iter().take_while(|held| held.home == home).count();
            let taken = moving.held[..here].iter().find(|held| self.locks.blocks(held.slot));
            let slot = taken.unwrap_or(&moving.held[0]).slot;
            match self.reach(batch, moving, home, slot) {
                Some(parts) => (batch, moving) = parts,
                None => return,
            }
            if deletes && !self.searches.lets_keys_leave() {
                batch.work = Some(Box::new(Work::Migrate(moving)));
                return self.park(batch, Wait::In(Queue::Gate));
            }
            let may_write = !self.engine.facts.replication.is_replica;
            if deletes && !may_write {
                moving.stage = MigrationStage::Finish(Some(CommandError::ReadOnly));
            }
            let (mut gone, mut db) = (vec![b"DEL".to_vec()], batch.session.db);
            for held in moving.held.drain(..here) {
                let Some(hold) = held.hold else { continue };
                if held.has_arrived && deletes && may_write {
                    let key = self.busy.key(&hold);
                    db = key.0;
                    gone.push(key.1.to_vec());
                }
                self.wake(Event::KeyReleased(hold));
            }
            if gone.len() > 1 {
                self.delete_migrated(db, &gone);
            }
        }
        self.migrations.bytes -= moving.bytes;
        self.wake(Event::RoomForMigration);
        let error = match &moving.stage {
            MigrationStage::Finish(error) => error,
            MigrationStage::Retreat(slot) if self.migrations.stopped.contains(*slot) => {
                return self.park(batch, Wait::In(Queue::Gate))
            }
            // Admission lets the command wait, or redirects it.
            MigrationStage::Retreat(_) => return self.departures.push_back(batch),
            _ => unreachable!("it is finished"),
        };
        self.answer(&mut batch, |core, reply| {
            match error {
                None if moving.sent == 0 => reply.simple("NOKEY"),
                None => reply.ok(),
                Some(error) => core.engine.write_error(reply, error),
            }
            error.is_none()
        });
        self.departures.push_back(batch);
    }

    /// Runs and logs a DEL that no client has sent.
    fn delete_migrated(&mut self, db: u16, words: &[Vec<u8>]) {
        let command = OwnedBatch::of(words);
        let args = command.args(0);
        let found = self.engine.find(args);
        let mut session = Session { db, ..Session::nobody() };
        let how = How { is_counted: true, ..How::default() };
        self.execute(&mut session, &mut Reply::default(), args, &found, how);
    }
}
