//! MIGRATE on the side of the sender: keys are held, dumped, sent by the control plane, and then deleted.
//!
//! ```text
//!     enter:   home of the last key                  wait until there is room for the payloads
//!     collect: home of a key, home of the next, ..   make the key busy, and dump it, a huge one in steps
//!     ship:    the connection's core                 wait while the control plane talks to the target
//!     release: the homes again                       delete the keys that have arrived, and release all
//!     end:     the core on which it has entered      give the room back, and answer
//! ```
//!
//! 1. Every MIGRATE holds its keys in one order (slice, slot, name), so no two wait for each other. A command that holds locks
//!    waits for no busy key (`loans/lend.rs`).
//! 2. Nothing is deleted that the target has not confirmed. If this process ends in between, both nodes have the key.
//! 3. The deletion is a write: it waits while writes are held back, and for the queries that are under way (`searches.rs`). A node
//!    that has become a replica meanwhile deletes nothing. Both nodes then have the key, and the client gets an error.
//! 4. Payloads are kept until the target has confirmed them. A MIGRATE that would raise them above [`MOST_KEPT`] on a core waits
//!    before it holds any key.
//! 5. The keys of one core are deleted together. In a cluster those are all; elsewhere some may be gone a moment before others.
//! 6. The target of an atomic slot migration has to get the deletion. So before the writes to its slots are held, the control
//!    plane stops MIGRATE there, and waits for the keys that are on their way. A MIGRATE that meets such a slot, or one that has
//!    left the node, releases its keys and begins again.
//! 7. Slices may move between two steps, so each step looks the home of a key up again. The slice of a held key does not move.
//!
//! Not here: moving and parking the batch (`core/migrate.rs`).

use crate::large_values::busy::Busy;
use crate::message::batch::{Batch, Work};
use crate::message::migrate::{Held, Moving, Shipment, Shipped, Stage};
use crate::searches::Searches;
use crate::waits::Wait;
use crate::waits::locks::Locks;
use commands::Table;
use commands::later::{Dumping, STEPS_FROM};
use commands::migrate::{Migration, Parcel};
use engine::{Engine, Hold};
use keyspace::{Key, Pin, Pinned};
use resp::{Args, OwnedBatch};
use slot::{Homes, Slot, SlotSet};
use state::error::CommandError;
use state::statistics::WaitReason;
use std::sync::Arc;

/// Bytes of values that are on their way at once, unless a single MIGRATE has more.
const MOST_KEPT: usize = 64 << 20;
/// Bytes of a huge value that one step dumps, about.
const STEP: usize = 64 << 10;

/// What one core knows of all MIGRATE commands.
#[derive(Default)]
pub struct Migrations {
    /// The size of the values of the commands that have entered on this core (rule 4).
    bytes: usize,
    /// The slots of which no key is taken (rule 6).
    stopped: Arc<SlotSet>,
    /// The version of those slots, until the core has confirmed it.
    unconfirmed: Option<u64>,
}

impl Migrations {
    /// Whether no MIGRATE takes room on this core.
    pub fn is_empty(&self) -> bool {
        self.bytes == 0
    }

    /// Lets the MIGRATE of a batch begin if there is room for it. Returns whether there is.
    pub fn lets_in(&mut self, batch: &mut Batch) -> bool {
        let Some(Work::Migrate(moving)) = batch.work.as_deref_mut() else { unreachable!("it migrates") };
        let has_room = self.bytes == 0 || self.bytes + moving.bytes <= MOST_KEPT;
        if has_room {
            self.bytes += moving.bytes;
            moving.stage = Stage::Collect;
        }
        has_room
    }

    /// Stops MIGRATE for these slots, and allows it for all others.
    pub fn stop(&mut self, version: u64, slots: Arc<SlotSet>) {
        (self.stopped, self.unconfirmed) = (slots, Some(version));
    }

    /// Returns the version of [`Migrations::stop`] once, when no key of its slots is on its way.
    #[inline]
    pub fn poll_stopped(&mut self, busy: &Busy) -> Option<u64> {
        self.unconfirmed.take_if(|_| !busy.migrates_any(&self.stopped))
    }
}

/// The parts of a core that a step of MIGRATE uses.
pub(crate) struct Context<'a> {
    pub core: u8,
    pub homes: &'a Homes,
    pub locks: &'a Locks,
    pub engine: &'a mut Engine,
    pub busy: &'a mut Busy,
    pub searches: &'a mut Searches,
    pub migrations: &'a mut Migrations,
    /// Whether writes are held back or paused.
    pub writes_wait: Option<WaitReason>,
}

impl Context<'_> {
    fn is_home(&self, slot: Slot) -> bool {
        self.homes.of(slot) == self.core
    }

    /// Returns what has to happen before a slot can be used, unless it is here and free.
    fn way_to(&self, slot: Slot) -> Option<Action> {
        match self.is_home(slot) {
            true => self.locks.blocks(slot).then_some(Action::Wait(Wait::Slot(slot))),
            false => Some(Action::Travel(self.homes.of(slot))),
        }
    }
}

/// What the core has to do after a step of MIGRATE.
pub(crate) enum Action {
    /// Send the batch to this core.
    Travel(u8),
    /// Send the batch to the core of its connection.
    GoHome,
    /// Park the batch.
    Wait(Wait),
    /// Park the batch until [`Migrations::lets_in`] admits it.
    AwaitRoom,
    /// Take the next step in a later turn.
    Yield,
    /// Give this to the control plane, and pass its answer to [`Moving::handle_shipped`].
    Ship(Box<Shipment>),
    /// Release these keys, run this DEL in this database, and take the next step.
    Release(Vec<Hold>, Option<(u16, OwnedBatch)>),
    /// End the command. Its room is free.
    End(Ending),
}

/// How a MIGRATE ends.
pub(crate) enum Ending {
    /// The client gets this status or error.
    Reply(Result<&'static str, CommandError>),
    /// The command is planned again when a gate opens, because one of its slots is stopped.
    Stopped,
    /// The command is planned again at once. Admission lets it wait, or redirects it.
    PlanAgain,
}

impl Moving {
    /// Begins the command `args` on a node with so many slices.
    pub(crate) fn new(name: u64, migration: Migration, args: Args<'_>, slices: u8) -> Moving {
        let (_, row) = Table::standard().find(args).expect("a planned command has a row");
        let mut keys = Vec::new();
        let _ = row.for_each_key(args, |at| keys.push((slot::slot_of(args.get(at)), at)));
        keys.sort_by_key(|&(slot, at)| (slot::home_of(slot, slices), slot, args.get(at)));
        Moving {
            name,
            migration,
            keys,
            held: Vec::new(),
            reading: None,
            entered_on: 0,
            bytes: 0,
            stage: Stage::Enter,
        }
    }

    /// Does what can be done on this core for the batch's next command.
    pub(crate) fn step(&mut self, cx: &mut Context<'_>, batch: &Batch) -> Action {
        match self.stage {
            Stage::Enter => self.enter(cx, batch),
            Stage::Collect => self.collect(cx, batch),
            Stage::Ship => self.ship(cx, batch),
            Stage::Release(_) | Stage::Retreat(_) => self.release(cx),
        }
    }

    /// Takes the control plane's answer to [`Action::Ship`].
    pub(crate) fn handle_shipped(&mut self, shipped: Shipped) {
        let sent = self.held.iter_mut().filter(|held| held.was_sent);
        sent.zip(shipped.arrived).for_each(|(held, arrived)| held.has_arrived = arrived);
        self.stage = Stage::Release(shipped.error.map_or(Ok("OK"), Err));
    }

    /// Asks the home of the last key for room for the values that this home has.
    fn enter(&mut self, cx: &Context<'_>, batch: &Batch) -> Action {
        let &(last, _) = self.keys.last().expect("MIGRATE has found a key");
        if let Some(action) = cx.way_to(last) {
            return action;
        }
        let (keyspace, args) = (&cx.engine.keyspace, batch.commands.args(batch.next));
        let here = self.keys.iter().filter(|&&(slot, _)| cx.is_home(slot)).map(|&(_, at)| args.get(at));
        let entries = here.filter_map(|key| keyspace.find(batch.session.db, keyspace.locate(key), key));
        (self.entered_on, self.bytes) = (cx.core, entries.map(|entry| entry.uncompressed_memory()).sum());
        Action::AwaitRoom
    }

    /// Holds and dumps as many keys as one step may.
    fn collect(&mut self, cx: &mut Context<'_>, batch: &Batch) -> Action {
        let (db, args) = (batch.session.db, batch.commands.args(batch.next));
        let mut budget = STEPS_FROM;
        while budget > 0 {
            if let Some((pin, dumping)) = self.reading.take() {
                self.dump_some(cx.engine, pin, dumping);
                break;
            }
            let Some(&(slot, at)) = self.keys.get(self.held.len()) else {
                self.stage = Stage::Ship;
                return self.ship(cx, batch);
            };
            if let Some(action) = cx.way_to(slot) {
                return action;
            }
            if cx.migrations.stopped.contains(slot) || !cx.engine.may_send_keys(slot) {
                self.stage = Stage::Retreat(slot);
                return self.release(cx);
            }
            let key = Key { bytes: args.get(at), place: cx.engine.keyspace.locate(args.get(at)) };
            let (hold, parcel) = match self.held.last().filter(|held| args.get(held.at) == key.bytes) {
                // A key that is named twice is sent twice.
                Some(same) => (None, same.parcel.clone()),
                None if cx.busy.is_held(db, key.bytes) => {
                    return Action::Wait(Wait::BusyKey(db, key.bytes.to_vec()));
                }
                None => {
                    (Some(cx.busy.hold_for(Some(self.name), db, key.bytes)), parcel_of(cx.engine, db, &key))
                }
            };
            if let Some(parcel) = &parcel {
                let bytes: usize = parcel.payload.iter().map(|piece| piece.len()).sum();
                budget = budget.saturating_sub(bytes);
                if bytes == 0 {
                    let pin = cx.engine.keyspace.pin(db, &key).expect("it can be pinned");
                    self.reading = Some((pin, Dumping::new()));
                }
            }
            self.held.push(Held { slot, at, hold, parcel, was_sent: false, has_arrived: false });
        }
        Action::Yield
    }

    /// Dumps a further part of the last held key's value.
    fn dump_some(&mut self, engine: &mut Engine, pin: Pin, mut dumping: Dumping) {
        let parcel = &mut self.held.last_mut().expect("its value is being dumped").parcel;
        let is_over = match engine.keyspace.pinned(&pin) {
            Pinned::Here(value) => dumping.step(value, STEP),
            Pinned::Away => false,
            Pinned::Taken => {
                *parcel = None;
                true
            }
        };
        if !is_over {
            self.reading = Some((pin, dumping));
            return;
        }
        engine.keyspace.unpin(pin);
        if let Some(parcel) = parcel {
            parcel.payload = dumping.into_pieces();
        }
    }

    /// Hands the parcels to the control plane, in the order in which the client has named their keys.
    fn ship(&mut self, cx: &mut Context<'_>, batch: &Batch) -> Action {
        if batch.origin != cx.core {
            return Action::GoHome;
        }
        self.held.sort_by_key(|held| held.at);
        let mut parcels = Vec::new();
        for held in &mut self.held {
            held.was_sent = held.parcel.is_some();
            parcels.extend(held.parcel.take());
        }
        if parcels.is_empty() {
            // The keys were removed while the batch was on its way.
            self.stage = Stage::Release(Ok("NOKEY"));
            return self.release(cx);
        }
        let migration = self.migration.clone();
        Action::Ship(Box::new(Shipment { core: cx.core, conn: batch.conn, migration, parcels }))
    }

    /// Releases the held keys of this core and deletes those that have arrived, or goes to the next core that has any.
    fn release(&mut self, cx: &mut Context<'_>) -> Action {
        let Some(first) = self.held.first() else { return self.end(cx) };
        let mut here = self.held.iter().map(|held| held.slot).filter(|&slot| cx.is_home(slot)).peekable();
        if here.peek().is_none() {
            return Action::Travel(cx.homes.of(first.slot));
        }
        if let Some(action) = here.find_map(|slot| cx.way_to(slot)) {
            return action;
        }
        let mut deletes = !self.migration.copy && self.held.iter().any(|held| held.has_arrived);
        if deletes && (cx.writes_wait.is_some() || !cx.searches.lets_keys_leave()) {
            return Action::Wait(Wait::Gate(cx.writes_wait.unwrap_or(WaitReason::Indexes)));
        }
        if deletes && cx.engine.facts().replication.is_replica {
            (self.stage, deletes) = (Stage::Release(Err(CommandError::ReadOnly)), false);
        }
        let (mut holds, mut command, mut db) = (Vec::new(), vec![&b"DEL"[..]], None);
        for held in self.held.extract_if(.., |held| cx.is_home(held.slot)) {
            let Some(hold) = held.hold else { continue };
            if deletes && held.has_arrived {
                // SWAPDB may have given the key another database.
                let (its_db, key) = cx.busy.key(&hold);
                db = Some(its_db);
                command.push(key);
            }
            holds.push(hold);
        }
        Action::Release(holds, db.map(|db| (db, OwnedBatch::of(&command))))
    }

    /// Gives the room back.
    fn end(&self, cx: &mut Context<'_>) -> Action {
        if cx.core != self.entered_on {
            return Action::Travel(self.entered_on);
        }
        cx.migrations.bytes -= self.bytes;
        Action::End(match &self.stage {
            Stage::Release(reply) => Ending::Reply(reply.clone()),
            Stage::Retreat(slot) if cx.migrations.stopped.contains(*slot) => Ending::Stopped,
            _ => Ending::PlanAgain,
        })
    }
}

/// Returns a key as it is to be sent, if it exists. The payload of a huge value is left empty.
fn parcel_of(engine: &Engine, db: u16, key: &Key<'_>) -> Option<Parcel> {
    let now_ms = engine.now().unix_ms();
    let entry = engine.keyspace.find(db, key.place, key.bytes)?;
    if entry.expiry().is_some_and(|at| at < now_ms) {
        return None;
    }
    let payload = match entry.uncompressed_memory() > STEPS_FROM && entry.can_be_pinned() {
        true => Vec::new(),
        false => {
            let mut dumping = Dumping::new();
            assert!(dumping.step(entry.value(), usize::MAX), "no value is larger than memory");
            dumping.into_pieces()
        }
    };
    Some(Parcel { key: key.bytes.to_vec(), expiry: entry.expiry(), payload })
}
