//! Serves the clients that wait for keys, and ends their waits. `crate::blocking::tickets` has the rules.

use super::Core;
use super::plan::Plan;
use super::step::{Holding, Step};
use crate::blocking::tickets::{Tickets, entry_of, why_not_wait};
use crate::clients::access;
use crate::connection::{Missed, Whereabouts};
use crate::ids::ConnId;
use crate::message::batch::{Batch, KeyWait};
use crate::message::waiters::{WaitId, WaitedKey};
use crate::message::{Claim, ClaimOutcome, Claimed, Message};
use crate::replication::hand_over::end_of_wait;
use crate::waits::Wait;
use commands::blocking::has_read_all;
use commands::table::Flags;
use slot::Slot;
use state::error::CommandError;

/// How a wait ends without a key.
enum Ending {
    /// The time of the wait is over.
    Timeout,
    /// CLIENT UNBLOCK with ERROR.
    Error(CommandError),
}

impl Core {
    /// Returns the parts of this core with which clients join the queues of keys, and leave them.
    pub(crate) fn tickets(&mut self) -> Tickets<'_> {
        let Core { waiters, blocked, connections, pushes, names, homes, engine, outbox, .. } = self;
        Tickets { waiters, blocked, connections, pushes, names, homes, engine, outbox }
    }

    /// A parked batch is at its connection's core.
    pub(crate) fn parked_is_home(&mut self, mut batch: Box<Batch>) {
        let Some(wait) = &mut batch.wait else { unreachable!("a parked batch waits") };
        let has_room = wait.claim_memory(&self.engine.facts().node.budget).is_ok();
        let KeyWait { number, until_ms, retry_ms, .. } = **wait;
        let Some(mut connection) = self.connections.remove(&batch.conn) else {
            return self.tickets().leave_queues(batch.conn, &batch.wait.take().expect("just seen"));
        };
        connection.take_replies(&mut batch);
        if access::has_lost_rights(&mut batch.session, self.engine.config()) && !connection.stage.is_gone() {
            self.end_connection(&mut connection);
        }
        connection.take_session(&mut batch.session.clone());
        self.note_replies(&mut connection);
        let missed = std::mem::take(&mut connection.missed);
        self.put_back(connection);
        // The slot may have left this node meanwhile, and no write will ever wake it.
        let args = batch.commands.args(batch.next);
        let refused = match self.look_closely(&batch.session, args, &self.engine.find(args)) {
            Plan::Refuse(error) => Some(error),
            _ if !has_room => Some(CommandError::OutOfMemory),
            _ => why_not_wait(&batch, &self.engine),
        };
        if let Some(error) = refused {
            return self.end_wait(batch, Ending::Error(error));
        }
        self.blocked.add_deadline(batch.conn, until_ms);
        self.blocked.add_retry(batch.conn, retry_ms);
        self.park(batch, Wait::Data);
        for Missed { slot, key, .. } in missed.into_iter().filter(|missed| missed.number == number) {
            self.tickets().have_look(slot, key);
        }
        self.end_waits();
    }

    /// Ends the waits whose time is over, and has those tried again that are due.
    pub(crate) fn end_waits(&mut self) {
        while let Some(conn) = self.blocked.poll_timed_out(self.engine.now().unix_ms()) {
            if self.puts_off_timeout(conn) {
                continue;
            }
            if let Some(batch) = self.tickets().take_blocked(conn) {
                self.end_wait(batch, Ending::Timeout);
            }
        }
        while let Some(conn) = self.blocked.poll_retry(self.engine.now().unix_ms()) {
            let Some(Whereabouts::Blocked(batch)) = self.connections.get(&conn).map(|one| &one.whereabouts)
            else {
                continue;
            };
            let row = self.engine.find(batch.commands.args(batch.next)).row;
            if row.is_some_and(|(_, row)| row.flags.has(Flags::WRITE)) {
                for (slot, key) in batch.wait.as_ref().map(|wait| wait.keys.clone()).unwrap_or_default() {
                    self.tickets().have_look(slot, key);
                }
            } else if let Some(mut batch) = self.tickets().take_blocked(conn) {
                batch.wait.iter_mut().for_each(|wait| wait.is_parked = false);
                self.departures.push_back(batch);
            }
        }
    }

    /// CLIENT UNBLOCK for clients that were found to be blocked.
    pub(crate) fn unblock(&mut self, unblocked: Vec<(ConnId, bool)>) {
        for (conn, with_error) in unblocked {
            if let Some(batch) = self.tickets().take_blocked(conn) {
                let error = || Ending::Error(CommandError::unblocked());
                self.end_wait(batch, if with_error { error() } else { Ending::Timeout });
            } else if let Some(connection) = self.connections.get(&conn) {
                self.outbox.control.extend(end_of_wait(connection, with_error));
            }
        }
    }

    /// Ends the wait of a blocked client with an error, and its connection after that.
    pub(crate) fn end_wait_of(&mut self, conn: ConnId, error: CommandError) {
        if let Some(mut batch) = self.tickets().take_blocked(conn) {
            batch.session.close = true;
            self.end_wait(batch, Ending::Error(error));
        }
    }

    /// Answers a command that waited in vain, and lets the rest of the batch go on.
    fn end_wait(&mut self, mut batch: Box<Batch>, ending: Ending) {
        if let Some(wait) = batch.wait.take() {
            self.tickets().leave_queues(batch.conn, &wait);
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

    /// Serves clients that wait for keys that were touched, in order. To be called when a command has ended and
    /// before any other of this core is looked at.
    #[inline]
    pub(crate) fn wake_waiters(&mut self) {
        if self.engine.keyspace.has_touched() || self.waiters.has_ready() || self.blocked.has_trials() {
            self.serve_waiters();
        }
    }

    fn serve_waiters(&mut self) {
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
        // The blocked clients go before the commands that wait for the slot.
        self.blocked.set_served_slot(Some(slot));
        while let Some((at, ticket)) = self.waiters.after(slot, key, place) {
            place = Some(at);
            let entry = entry_of(key, &self.engine);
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
                return self.outbox.send(ticket.origin, Message::Claim(Box::new(claim)));
            }
            let outcome = self.tickets().answer_claim(slot, key, ticket.wait);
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
                self.tickets().forget_ticket(slot, key, wait);
                false
            }
        }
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
        // The write that it has waited for has passed. At the gate, it could lose its element to a later pop.
        batch.session.has_passed_throttle = true;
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
            Whereabouts::Blocked(batch) => Some((connection.id, why_not_wait(batch, &self.engine)?)),
            _ => None,
        });
        for (conn, error) in lost.collect::<Vec<_>>() {
            if let Some(batch) = self.tickets().take_blocked(conn) {
                self.end_wait(batch, Ending::Error(error));
            }
        }
    }
}
