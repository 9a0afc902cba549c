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
//! 5. Tickets go when the wait ends, wherever it ends: [`Core::leave_queues`].
//! 6. A command may ask to be tried again at some time. Its keys are then looked at as if they had been touched.

use crate::blocking::waiters::{Ticket, WaitId, WaitedKey};
use crate::clients::connection::{Connection, Missed, Whereabouts};
use crate::control::ToReplication;
use crate::core::plan::Plan;
use crate::core::step::{Holding, Step};
use crate::core::Core;
use crate::message::{Batch, Claim, ClaimOutcome, Claimed, ConnId, KeyWait, Message};
use crate::waits::Wait;
use commands::blocking::has_read_all;
use commands::CommandError;
use resp::OwnedBatch;
use slot::Slot;
use std::collections::HashSet;

/// How a wait ends without a key.
pub(crate) enum Ending {
    /// The time of the wait is over.
    Timeout,
    /// CLIENT UNBLOCK with ERROR.
    Error(CommandError),
}

impl Core {
    /// The batch's next command waits: takes a place in the queue of each of its keys. A command that was tried
    /// again keeps the places that it has.
    pub(crate) fn take_tickets(&mut self, batch: &mut Batch, wait: commands::Wait) {
        if let Some(old) = &mut batch.wait {
            (old.is_parked, old.retry_ms) = (true, wait.retry_ms);
            let id = WaitId { conn: batch.conn, number: old.number };
            for (slot, key) in &old.keys {
                match self.homes.of(*slot) {
                    home if home == self.id => self.blocked.end_trial(key, id),
                    home => self.send(home, Message::Tried(Box::new((key.clone(), id)))),
                }
            }
            return;
        }
        if self.engine.effects().is_monitored() {
            self.engine.show(batch.session.db, &batch.session, batch.commands.args(batch.next));
            self.pass_on(batch.session.id);
        }
        if !wait.replaced.is_empty() {
            replace_arguments(batch, &wait.replaced);
        }
        let number = self.next_name();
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
                home if home == self.id => self.register(*slot, key.clone(), ticket.clone()),
                home => self.send(home, Message::Register(Box::new((*slot, key.clone(), ticket.clone())))),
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
    pub(crate) fn register(&mut self, slot: Slot, key: WaitedKey, ticket: Ticket) {
        self.waiters.register(slot, key, ticket);
        self.engine.keyspace.watch_slot(slot, true);
    }

    /// Gives back all places of a wait that is over.
    pub(crate) fn leave_queues(&mut self, conn: ConnId, wait: &KeyWait) {
        let id = WaitId { conn, number: wait.number };
        for (slot, key) in &wait.keys {
            match self.homes.of(*slot) {
                home if home == self.id => self.forget_ticket(*slot, key, id),
                home => self.send(home, Message::Forget(Box::new((*slot, key.clone(), id)))),
            }
        }
    }

    /// A client waits for a key of this core no more.
    pub(crate) fn forget_ticket(&mut self, slot: Slot, key: &WaitedKey, wait: WaitId) {
        if self.waiters.unregister(slot, key, wait) {
            self.engine.keyspace.watch_slot(slot, false);
        }
        self.blocked.end_trial(key, wait);
    }

    /// A parked batch is at its connection's core.
    pub(crate) fn parked_is_home(&mut self, mut batch: Box<Batch>) {
        let Some(wait) = &mut batch.wait else { unreachable!("a parked batch waits") };
        let has_room = wait.claim_memory(&self.engine.facts().node.budget).is_ok();
        let KeyWait { number, until_ms, retry_ms, .. } = **wait;
        let Some(mut connection) = self.connections.remove(&batch.conn) else {
            return self.leave_queues(batch.conn, &batch.wait.take().expect("just seen"));
        };
        connection.take_replies(&mut batch);
        if self.has_lost_rights(&mut batch.session) && !connection.stage.is_gone() {
            self.end_connection(&mut connection);
        }
        connection.take_session(batch.session.clone());
        self.note_replies(&mut connection);
        let missed = std::mem::take(&mut connection.missed);
        self.put_back(connection);
        // The slot may have left this node meanwhile, and no write will ever wake it.
        let args = batch.commands.args(batch.next);
        let refused = match self.look_closely(&batch.session, args, &self.engine.find(args)) {
            Plan::Refuse(error) => Some(error),
            _ if !has_room => Some(CommandError::OutOfMemory),
            _ => self.why_not_wait(&batch),
        };
        if let Some(error) = refused {
            return self.end_wait(batch, Ending::Error(error));
        }
        self.blocked.add_deadline(batch.conn, until_ms);
        self.blocked.add_retry(batch.conn, retry_ms);
        self.park(batch, Wait::Data);
        for Missed { slot, key, .. } in missed.into_iter().filter(|missed| missed.number == number) {
            self.have_look(slot, key);
        }
        self.end_waits();
    }

    /// Has the home of a key try the clients that wait for it.
    fn have_look(&mut self, slot: Slot, key: WaitedKey) {
        let home = self.homes.of(slot);
        match home == self.id {
            true => self.waiters.touch(slot, key),
            false => self.send(home, Message::Look(Box::new((slot, key)))),
        }
    }

    /// Ends the waits whose time is over, and has those tried again that are due.
    pub(crate) fn end_waits(&mut self) {
        while let Some(conn) = self.blocked.poll_timed_out(self.engine.now().unix_ms()) {
            if self.puts_off_timeout(conn) {
                continue;
            }
            if let Some(batch) = self.take_blocked(conn) {
                self.end_wait(batch, Ending::Timeout);
            }
        }
        while let Some(conn) = self.blocked.poll_retry(self.engine.now().unix_ms()) {
            let Some(Whereabouts::Blocked(batch)) = self.connections.get(&conn).map(|one| &one.whereabouts)
            else {
                continue;
            };
            for (slot, key) in batch.wait.as_ref().map(|wait| wait.keys.clone()).unwrap_or_default() {
                self.have_look(slot, key);
            }
        }
    }

    /// CLIENT UNBLOCK for clients that were found to be blocked.
    pub(crate) fn unblock(&mut self, unblocked: Vec<(ConnId, bool)>) {
        for (conn, with_error) in unblocked {
            if let Some(batch) = self.take_blocked(conn) {
                let error = || Ending::Error(CommandError::unblocked());
                self.end_wait(batch, if with_error { error() } else { Ending::Timeout });
            } else if let Some(connection) = self.connections.get(&conn) {
                self.control.extend(crate::replication::hand_over::end_of_wait(connection, with_error));
            }
        }
    }

    /// Ends the wait of a blocked client with an error, and its connection after that.
    pub(crate) fn end_wait_of(&mut self, conn: ConnId, error: CommandError) {
        if let Some(mut batch) = self.take_blocked(conn) {
            batch.session.close = true;
            self.end_wait(batch, Ending::Error(error));
        }
    }

    /// Takes a blocked client's batch, whatever it waits for.
    pub(crate) fn take_blocked(&mut self, conn: ConnId) -> Option<Box<Batch>> {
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

    /// Answers a command that waited in vain, and lets the rest of the batch go on.
    fn end_wait(&mut self, mut batch: Box<Batch>, ending: Ending) {
        if let Some(wait) = batch.wait.take() {
            self.leave_queues(batch.conn, &wait);
        }
        self.answer(&mut batch, |core, reply| {
            match &ending {
                Ending::Timeout => reply.null_array(),
                Ending::Error(error) => core.engine.write_error(reply, error),
            }
            matches!(ending, Ending::Timeout)
        });
        self.departures.push_back(batch);
    }

    /// A connection that is gone waits no more.
    pub(crate) fn end_wait_of_gone(&mut self, connection: &mut Connection) {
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
                self.tell(ToReplication::EndWait { conn: connection.id, with_error: false });
            }
            other => connection.whereabouts = other,
        }
    }

    /// Another core has a key ready for one of this core's clients.
    pub(crate) fn claimed_by(&mut self, home: u8, claim: Claim) {
        let Claim { slot, key, wait } = claim;
        let outcome = self.answer_claim(slot, &key, wait);
        self.send(home, Message::Claimed(Box::new(Claimed { slot, key, wait, outcome })));
    }

    fn answer_claim(&mut self, slot: Slot, key: &WaitedKey, wait: WaitId) -> ClaimOutcome {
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

    /// Serves clients that wait for keys that were touched, in order. To be called when a command has ended and
    /// before any other of this core is looked at.
    pub(crate) fn wake_waiters(&mut self) {
        if !self.blocked.begin_serving() {
            return;
        }
        self.calm = false;
        loop {
            let (id, homes) = (self.id, &self.homes);
            for touched in self.engine.keyspace.take_touched(|slot| homes.of(slot) == id) {
                self.waiters.touch(touched.slot, WaitedKey { db: touched.db, key: touched.key });
            }
            let locks = &self.locks;
            let free = |slot: Slot| !locks.exclusive() && !locks.is_held(slot);
            if let Some((slot, key, place)) = self.blocked.poll_tried(free) {
                self.serve(slot, &key, Some(place), false);
                continue;
            }
            let passes = |slot: Slot, key: &WaitedKey| free(slot) && !self.blocked.is_on_trial(key);
            let Some((slot, key)) = self.waiters.next_ready(passes) else {
                break;
            };
            self.serve(slot, &key, None, false);
        }
        self.blocked.end_serving();
    }

    /// Tries the tickets of a key behind a place. `held`: the slot is locked for it already.
    fn serve(&mut self, slot: Slot, key: &WaitedKey, mut place: Option<u64>, held: bool) {
        // Those who have waited for the slot since come later.
        self.blocked.set_served_slot(Some(slot));
        while let Some((at, ticket)) = self.waiters.after(slot, key, place) {
            place = Some(at);
            let entry = self.entry_of(key);
            let there = entry.map(|entry| entry.value_type());
            if there.is_none() && !self.waiters.wants_deletion(slot, key) {
                break;
            }
            if there != Some(ticket.wants) && !ticket.on_deletion {
                continue;
            }
            if entry.zip(ticket.group.as_deref()).is_some_and(|(entry, group)| has_read_all(entry, group)) {
                continue;
            }
            if ticket.origin != self.id {
                if !held {
                    self.locks.claim(slot);
                }
                self.blocked.set_served_slot(None);
                self.blocked.begin_claim(slot, at);
                let claim = Claim { slot, key: key.clone(), wait: ticket.wait };
                return self.send(ticket.origin, Message::Claim(Box::new(claim)));
            }
            let outcome = self.answer_claim(slot, key, ticket.wait);
            if self.take_outcome(slot, key, ticket.wait, at, outcome) {
                break;
            }
        }
        self.blocked.set_served_slot(None);
        if held {
            self.locks.release(std::iter::once(slot));
        }
    }

    /// Tries the batch that a claim gave, if any. Whether it was sent away for that: then the tickets behind it
    /// wait.
    fn take_outcome(
        &mut self,
        slot: Slot,
        key: &WaitedKey,
        wait: WaitId,
        place: u64,
        outcome: ClaimOutcome,
    ) -> bool {
        match outcome {
            ClaimOutcome::Batch(batch) => {
                let sent_away = !self.try_here(batch);
                if sent_away {
                    self.blocked.begin_trial(slot, key.clone(), wait, place);
                }
                sent_away
            }
            ClaimOutcome::Later => false,
            ClaimOutcome::Gone => {
                self.forget_ticket(slot, key, wait);
                false
            }
        }
    }

    /// Returns a key's entry on this core. A key whose time has come wakes nobody and stays: the next
    /// command that names it removes it and tells replicas, as in Redis.
    fn entry_of(&self, key: &WaitedKey) -> Option<keyspace::Entry<'_>> {
        let place = self.engine.keyspace.locate(&key.key);
        let entry = self.engine.keyspace.find(key.db, place, &key.key)?;
        let is_live = entry.expiry().is_none_or(|expiry| expiry >= self.engine.now().unix_ms());
        is_live.then_some(entry)
    }

    /// The answer to a claim of this core.
    pub(crate) fn claim_answered(&mut self, claimed: Claimed) {
        let Claimed { slot, key, wait, outcome } = claimed;
        let place = self.blocked.end_claim(slot);
        self.blocked.begin_serving();
        self.blocked.set_served_slot(Some(slot));
        match self.take_outcome(slot, &key, wait, place, outcome) {
            true => {
                self.blocked.set_served_slot(None);
                self.locks.release(std::iter::once(slot));
            }
            false => self.serve(slot, &key, Some(place), true),
        }
        self.blocked.end_serving();
        self.wake_waiters();
    }

    /// Runs the command of a batch that was claimed, if all its slots are here and free; otherwise the batch asks
    /// for them as any other, and this is false.
    fn try_here(&mut self, mut batch: Box<Batch>) -> bool {
        if let Some(wait) = &mut batch.wait {
            wait.is_parked = false;
        }
        let step = self.step(&mut batch, Holding::Nothing);
        match step {
            Step::Unanswered => self.go_home(batch),
            Step::Answered | Step::Detour(_) => self.departures.push_back(batch),
        }
        !matches!(step, Step::Detour(_))
    }

    /// After a new routing map or role: ends the waits of this core's clients that no write on this node will end.
    pub(crate) fn redirect_waiters(&mut self) {
        let lost = self.connections.values().filter_map(|connection| match &connection.whereabouts {
            Whereabouts::Blocked(batch) => Some((connection.id, self.why_not_wait(batch)?)),
            _ => None,
        });
        for (conn, error) in lost.collect::<Vec<_>>() {
            if let Some(batch) = self.take_blocked(conn) {
                self.end_wait(batch, Ending::Error(error));
            }
        }
    }

    /// Why a client must not go on waiting for keys, if it must not.
    fn why_not_wait(&self, batch: &Batch) -> Option<CommandError> {
        // In a cluster all its keys are in one slot.
        let &(slot, _) = batch.wait.as_ref()?.keys.first()?;
        let (_, row) = self.engine.find(batch.commands.args(batch.next)).row?;
        self.engine.may_wait(&batch.session, row, slot).err()
    }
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
