//! Clients that wait for keys: parked, claimed, served in order (rule R7).
//!
//! ```text
//!     handler finds nothing -------> tickets at the homes of the keys, the batch at the client's own core
//!     a waited key is touched at its home (or comes back from a runner that touched it)
//!       --> tickets in order: claim the batch from its core, try the command, next ticket ..
//!
//!     home                              the client's core
//!     lock slot ------Claim-----------> Blocked: here is the batch
//!     <---------------Claimed---------- else: Later (it is being tried) or Gone
//!     run; served: batch goes on        not served: batch comes home, Blocked again, with its old place
//!     next ticket, or release the slot
//! ```
//!
//! 1. A slot is locked while one of its tickets is claimed from another core: nobody overtakes a waiter.
//! 2. Only the client's own core gives the batch away, and only while it is there: the first claim wins, and
//!    timeouts, CLIENT UNBLOCK and disconnects are decided there too.
//! 3. A claim that comes while the batch is away (Later) is not lost: when the batch comes home unserved, the
//!    claimer is asked to look again. So no claim waits for another, and there is no cycle.
//! 4. A command with keys on several cores gives its claim up and borrows all slots. Its key's other tickets wait until it
//!    has been tried, so that the order stays.
//! 5. Tickets go when the wait ends, wherever it ends: [`Tickets::leave_queues`].
//! 6. A command may ask to be tried again at some time. Its keys are then looked at as if they had been touched. A read takes
//!    nothing from other clients, so it is tried alone.
//!
//! Not here: running the command of a client that is served (`core/blocking.rs`).

use crate::blocking::blocked::Blocked;
use crate::connection::{Connection, Connections, Missed, Whereabouts};
use crate::control::ToReplication;
use crate::ids::{ConnId, Names};
use crate::message::batch::{Batch, KeyWait};
use crate::message::waiters::{Ticket, WaitId, WaitedKey, Waiters};
use crate::message::{Claim, ClaimOutcome, Claimed, Message};
use crate::outbox::Outbox;
use crate::pushes::Pushes;
use engine::Engine;
use resp::OwnedBatch;
use slot::{Homes, Slot};
use state::error::CommandError;
use std::collections::HashSet;

/// The parts of a core with which clients join the queues of keys, and leave them.
pub(crate) struct Tickets<'a> {
    pub waiters: &'a mut Waiters,
    pub blocked: &'a mut Blocked,
    pub connections: &'a mut Connections,
    pub pushes: &'a mut Pushes,
    pub names: &'a mut Names,
    pub homes: &'a Homes,
    pub engine: &'a mut Engine,
    pub outbox: &'a mut Outbox,
}

impl Tickets<'_> {
    /// The batch's next command waits: takes a place in the queue of each of its keys. A command that was tried
    /// again keeps the places that it has.
    pub fn take_tickets(&mut self, batch: &mut Batch, wait: commands::Wait) {
        if let Some(old) = &mut batch.wait {
            (old.is_parked, old.retry_ms) = (true, wait.retry_ms);
            let id = WaitId { conn: batch.conn, number: old.number };
            for (slot, key) in &old.keys {
                match self.homes.of(*slot) {
                    home if home == self.outbox.core() => self.blocked.end_trial(key, id),
                    home => self.outbox.send(home, Message::Tried(Box::new((key.clone(), id)))),
                }
            }
            return;
        }
        if self.engine.effects().is_monitored() {
            self.engine.show(batch.session.db, &batch.session, batch.commands.args(batch.next));
            self.pushes.pass_on(batch.session.id, self.engine);
        }
        if !wait.replaced.is_empty() {
            replace_arguments(batch, &wait.replaced);
        }
        let number = self.names.draw();
        let id = WaitId { conn: batch.conn, number };
        let commands::Wait { keys: mut names, wants, on_deletion, group, .. } = wait;
        let ticket = Ticket { wait: id, origin: batch.origin, wants, on_deletion, group };
        if names.len() > 1 {
            let mut seen = HashSet::new();
            names.retain(|name| seen.insert(name.clone()));
        }
        let place = |key: Vec<u8>| (slot::slot_of(&key), WaitedKey { db: batch.session.db, key });
        let keys: Vec<(Slot, WaitedKey)> = names.into_iter().map(place).collect();
        for (slot, key) in &keys {
            // A borrowed slot may serve other clients here before its home has the ticket.
            self.engine.keyspace.watch_slot(*slot, true);
            match self.homes.of(*slot) {
                home if home == self.outbox.core() => self.register(*slot, key.clone(), ticket.clone()),
                home => {
                    self.outbox.send(home, Message::Register(Box::new((*slot, key.clone(), ticket.clone()))))
                }
            }
        }
        batch.wait = Some(Box::new(KeyWait {
            number,
            keys,
            until_ms: wait.until_ms,
            timeout: wait.timeout,
            retry_ms: wait.retry_ms,
            is_parked: true,
            memory: None,
        }));
    }

    /// A ticket for a key of this core.
    pub fn register(&mut self, slot: Slot, key: WaitedKey, ticket: Ticket) {
        self.waiters.register(slot, key, ticket);
        self.engine.keyspace.watch_slot(slot, true);
    }

    /// Gives back all places of a wait that is over.
    pub fn leave_queues(&mut self, conn: ConnId, wait: &KeyWait) {
        let id = WaitId { conn, number: wait.number };
        for (slot, key) in &wait.keys {
            match self.homes.of(*slot) {
                home if home == self.outbox.core() => self.forget_ticket(*slot, key, id),
                home => self.outbox.send(home, Message::Forget(Box::new((*slot, key.clone(), id)))),
            }
        }
    }

    /// A client waits for a key of this core no more.
    pub fn forget_ticket(&mut self, slot: Slot, key: &WaitedKey, wait: WaitId) {
        if self.waiters.unregister(slot, key, wait) {
            self.engine.keyspace.watch_slot(slot, false);
        }
        self.blocked.end_trial(key, wait);
    }

    /// Has the home of a key try the clients that wait for it.
    pub fn have_look(&mut self, slot: Slot, key: WaitedKey) {
        let home = self.homes.of(slot);
        match home == self.outbox.core() {
            true => self.waiters.touch(slot, key),
            false => self.outbox.send(home, Message::Look(Box::new((slot, key)))),
        }
    }

    /// Takes a blocked client's batch, whatever it waits for.
    pub fn take_blocked(&mut self, conn: ConnId) -> Option<Box<Batch>> {
        let connection = self.connections.get_mut(&conn)?;
        match std::mem::replace(&mut connection.whereabouts, Whereabouts::Away) {
            Whereabouts::Blocked(batch) => {
                if let Some(wait) = &batch.wait {
                    self.blocked.remove_times(conn, wait);
                }
                Some(batch)
            }
            other => {
                connection.whereabouts = other;
                None
            }
        }
    }

    /// A connection that is gone waits no more.
    pub fn end_wait_of_gone(&mut self, connection: &mut Connection) {
        match std::mem::take(&mut connection.whereabouts) {
            Whereabouts::Blocked(mut batch) => {
                if let Some(wait) = batch.wait.take() {
                    self.blocked.remove_times(connection.id, &wait);
                    self.leave_queues(connection.id, &wait);
                }
                connection.input.take();
            }
            Whereabouts::Stopped(_) => drop(connection.input.take()),
            // Somebody expects it.
            Whereabouts::HandedOver => {
                connection.input.take();
                self.outbox.tell(ToReplication::EndWait { conn: connection.id, with_error: false });
            }
            other => connection.whereabouts = other,
        }
    }

    /// Another core has a key ready for one of this core's clients.
    pub fn claimed_by(&mut self, home: u8, claim: Claim) {
        let Claim { slot, key, wait } = claim;
        let outcome = self.answer_claim(slot, &key, wait);
        self.outbox.send(home, Message::Claimed(Box::new(Claimed { slot, key, wait, outcome })));
    }

    /// Gives the batch of a client to the core that has its key, if the client still waits here (rules 2 and 3).
    pub fn answer_claim(&mut self, slot: Slot, key: &WaitedKey, wait: WaitId) -> ClaimOutcome {
        let Some(connection) = self.connections.get_mut(&wait.conn).filter(|c| !c.stage.is_gone()) else {
            return ClaimOutcome::Gone;
        };
        match &connection.whereabouts {
            Whereabouts::Blocked(batch) if batch.wait.as_ref().is_some_and(|w| w.number == wait.number) => {
                ClaimOutcome::Batch(self.take_blocked(wait.conn).expect("just seen"))
            }
            Whereabouts::Away => {
                connection.missed.push(Missed { slot, key: key.clone(), number: wait.number });
                ClaimOutcome::Later
            }
            _ => ClaimOutcome::Gone,
        }
    }
}

/// Returns a key's entry on this core. A key whose time has come wakes nobody and stays: the next
/// command that names it removes it and tells replicas, as in Redis.
pub(crate) fn entry_of<'a>(key: &WaitedKey, engine: &'a Engine) -> Option<keyspace::Entry<'a>> {
    let place = engine.keyspace.locate(&key.key);
    let entry = engine.keyspace.find(key.db, place, &key.key)?;
    let is_live = entry.expiry().is_none_or(|expiry| expiry >= engine.now().unix_ms());
    is_live.then_some(entry)
}

/// Returns the error for a client that must not go on waiting for its keys on this node.
pub(crate) fn why_not_wait(batch: &Batch, engine: &Engine) -> Option<CommandError> {
    // In a cluster all its keys are in one slot.
    let &(slot, _) = batch.wait.as_ref()?.keys.first()?;
    let (_, row) = engine.find(batch.commands.args(batch.next)).row?;
    engine.may_wait(&batch.session, row, slot).err()
}

/// Puts other words in the place of some of the next command's.
pub(crate) fn replace_arguments(batch: &mut Batch, replaced: &[(usize, Vec<u8>)]) {
    let mut words: Vec<Vec<u8>> = batch.commands.args(batch.next).iter().map(<[u8]>::to_vec).collect();
    for (at, word) in replaced {
        words[*at].clone_from(word);
    }
    let mut commands = OwnedBatch::of(&words);
    for i in batch.next + 1..batch.commands.len() {
        commands.push(batch.commands.args(i));
    }
    batch.commands = commands;
    batch.next = 0;
}
