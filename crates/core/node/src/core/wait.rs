//! Parks batches and wakes them. `crate::waits` has the table of all waits.

use super::Core;
use crate::clients::half_closed;
use crate::connection::Whereabouts;
use crate::ids::ConnId;
use crate::message::Message;
use crate::message::batch::Batch;
use crate::message::presence::Delay;
use crate::plain;
use crate::pushes::hearing;
use crate::waits::locks::Waiter;
use crate::waits::{Event, Queue, Wait};
use commands::Now;
use state::statistics::WaitReason;
use std::cmp::Reverse;
use std::collections::VecDeque;

impl Core {
    /// Parks a batch until its next command has what it waits for.
    pub(crate) fn park(&mut self, mut batch: Box<Batch>, wait: Wait) {
        self.note_wait(&mut batch, wait.reason());
        let is_paused = self.engine.gates().pause.until_ms != 0 || self.roles.holds.are_long();
        let since = Reverse(self.engine.now().unix_ms());
        batch.delay = batch.delay.max(match wait {
            Wait::Gate(_) if is_paused => Delay::Pause,
            Wait::Gate(WaitReason::Buffers) => Delay::Memory(since),
            Wait::Gate(_) | Wait::In(Queue::Tick) | Wait::BusyKey(..) | Wait::Data => Delay::Held(since),
            _ => Delay::Turn,
        });
        match wait {
            Wait::Data | Wait::Gate(_) if plain::must_leave(&self.engine, &batch.session) => {
                self.stop_batch(batch)
            }
            Wait::Slot(slot) => self.locks.wait(slot, batch),
            Wait::Core => self.locks.wait_for_core(Waiter::Batch(batch)),
            Wait::BusyKey(db, key) => self.busy.wait(db, &key, Waiter::Batch(batch)),
            Wait::Loan(wanted) => self.loans.wait(batch, *wanted),
            Wait::Subscribers => self.hearing.wait(hearing::Waiter::Batch(batch)),
            Wait::Eviction => self.hearing.wait_for_all(batch),
            Wait::ControlPlane if batch.conn.inquiry().is_some() => {
                drop(self.inquiries.insert(batch.conn, batch))
            }
            Wait::ControlPlane => self.keep_at_connection(batch, Whereabouts::Waiting),
            Wait::Data => self.keep_at_connection(batch, Whereabouts::Blocked),
            Wait::Gate(_) => {
                self.parked.note_gates(self.engine.gates());
                self.parked.push(Queue::Gate, batch);
            }
            Wait::In(queue) => self.parked.push(queue, batch),
        }
    }

    /// Counts the time for which a batch has waited. From here on it waits for this reason, or for none.
    #[inline]
    pub(crate) fn note_wait(&mut self, batch: &mut Batch, reason: Option<WaitReason>) {
        let now_us = self.engine.now().unix_us;
        batch.waiting.change(reason, now_us, &mut self.engine.totals_mut().waits);
    }

    /// Tells how many replies have waited for the AOF, and for sync commit, since the last turn. To be called before a turn begins.
    #[inline]
    pub fn count_held_replies(&mut self, now: Now, for_aof: usize, for_sync: usize) {
        let us = now.unix_us.saturating_sub(self.engine.now().unix_us);
        let clients = [
            (WaitReason::Aof, for_aof),
            (WaitReason::SyncCommit, for_sync),
            (WaitReason::Buffers, self.flow.waiting()),
            (WaitReason::Ledger, self.unshared.waiting()),
        ];
        for (reason, count) in clients.into_iter().filter(|(_, count)| *count > 0) {
            self.engine.totals_mut().waits.count(reason, us.saturating_mul(count as u64));
        }
    }

    /// Wakes the batches at the gates, in their order, if one of these has opened. Nothing else has to tell of a change of the gates.
    #[inline]
    pub(crate) fn review_gates(&mut self) {
        if self.parked.has_gate_opened(self.engine.gates()) {
            self.wake(Event::AskGatesAgain);
        } else if self.parked.has(Queue::Gate) {
            self.parked.note_gates(self.engine.gates());
        }
    }

    /// Gives back a batch whose last reply is a report, or parks it until the report holds on all cores.
    pub(crate) fn pass_report(&mut self, batch: Box<Batch>, shows_role: bool) -> Option<Box<Batch>> {
        // No core applies a change while a transaction has all keys.
        if batch.has_all_keys() || !self.reports_wait(shows_role) {
            return Some(batch);
        }
        self.park(batch, Wait::In(Queue::Report));
        None
    }

    pub(crate) fn reports_wait(&mut self, shows_role: bool) -> bool {
        let (applied, now_ms) = (&self.engine.facts().node.applied, self.engine.now().unix_ms());
        self.reports.must_wait(applied, now_ms, shows_role, self.parked.has(Queue::Report))
    }

    /// Lets the batches go on that have waited for an event. They run when the caller is done ([`Core::run_ready`]).
    pub(crate) fn wake(&mut self, event: Event) {
        match event {
            Event::AskGatesAgain => {
                self.parked.gate_ticks = 0;
                self.departures.append(&mut self.parked.take(Queue::Gate));
            }
            Event::RoomInOrder => self.departures.append(&mut self.parked.take(Queue::Room)),
            Event::ReportsHold => self.departures.append(&mut self.parked.take(Queue::Report)),
            Event::Tick => {
                self.parked.count_waits(self.engine.now().unix_us, &mut self.engine.totals_mut().waits);
                self.parked.gate_ticks =
                    self.parked.gate_ticks.saturating_add(self.parked.has(Queue::Gate).into());
                if self.roles.holds.count_tick() {
                    // The batches are parked again, as in a pause.
                    self.wake(Event::AskGatesAgain);
                }
                for batch in self.parked.take_if(Queue::Gate, |batch| batch.is_unwanted(self.engine.now())) {
                    self.drop_commands(batch);
                }
                // At random moments, so that two cores do not close each other for ever.
                for batch in self.parked.take(Queue::Tick) {
                    match self.engine.random_bits() % 2 {
                        0 => self.departures.push_back(batch),
                        _ => self.park(batch, Wait::In(Queue::Tick)),
                    }
                }
            }
            Event::RoomForMigration => {
                while let Some(batch) =
                    self.parked.pop_if(Queue::Migration, |next| self.migrations.lets_in(next))
                {
                    self.departures.push_back(batch);
                }
            }
            Event::KeyReleased(hold) => {
                let waiting = self.busy.release(hold);
                self.let_go_on(waiting);
            }
            Event::KeysChangeHands => {
                let waiting = self.busy.take_waiting();
                self.let_go_on(waiting);
            }
            Event::KeysAtHome => self.tours.take_held_up().into_iter().for_each(|tour| self.visit(tour)),
            Event::ScriptIsStuck => {
                self.departures.extend(self.locks.take_waiting());
                self.wake(Event::AskGatesAgain);
                self.wake(Event::KeysAtHome);
            }
            Event::Heard(mut batch) => {
                batch.session.has_awaited_eviction = true;
                self.departures.push_back(batch);
            }
        }
    }

    /// Ends a batch before its next command, and its connection behind the replies so far.
    #[cold]
    pub(crate) fn drop_commands(&mut self, mut batch: Box<Batch>) {
        if let Some(wait) = batch.wait.take() {
            self.tickets().leave_queues(batch.conn, &wait);
        }
        (batch.work, batch.transaction) = (None, None);
        (batch.session.in_exec, batch.session.close) = (false, true);
        self.departures.push_back(batch);
    }

    /// Has all cores give up on the commands of this one's closed clients, if these keep new clients out.
    pub(crate) fn look_for_abandoned(&mut self) {
        let share = self.engine.config().maxclients() as usize / self.homes.holders().count_ones() as usize;
        let Some(closed) = self.lingering.abandoned(&self.connections, share) else { return };
        let now_ms = self.engine.now().unix_ms();
        let stuck = half_closed::abandoned_reads(&closed, &self.connections, now_ms, &mut self.outbox);
        self.end_clients(stuck);
        for core in 0..self.cores {
            match core == self.id {
                true => self.end_abandoned(core, &closed),
                false => self.outbox.send(core, Message::Abandoned(closed[..].into())),
            }
        }
    }

    /// Drops the commands of these closed clients of the core `origin`, if they wait at a gate that does not open.
    pub(crate) fn end_abandoned(&mut self, origin: u8, closed: &[ConnId]) {
        for batch in half_closed::take_abandoned(&mut self.parked, origin, closed, &mut self.outbox) {
            self.drop_commands(batch);
        }
    }

    /// Lets those go on who waited for a busy key, the commands of shares first: others may wait for them.
    fn let_go_on(&mut self, waiting: VecDeque<Waiter>) {
        for waiter in waiting {
            match waiter {
                Waiter::Batch(batch) => self.departures.push_back(batch),
                Waiter::Command(delayed) => self.locks.free(delayed),
                Waiter::Taker(_) => unreachable!("a taker waits for slots only"),
            }
        }
    }

    /// Keeps a batch at its connection, which ends the wait if its client is gone.
    fn keep_at_connection(&mut self, batch: Box<Batch>, whereabouts: fn(Box<Batch>) -> Whereabouts) {
        let mut connection =
            self.connections.remove(&batch.conn).expect("it stays until its last command has run");
        connection.whereabouts = whereabouts(batch);
        self.put_back(connection);
    }

    /// Takes the batch of a connection or an inquiry that has waited for the control plane, if it has.
    pub(crate) fn take_answered(&mut self, conn: ConnId) -> Option<Box<Batch>> {
        let Some(connection) = self.connections.get_mut(&conn) else { return self.inquiries.remove(&conn) };
        match std::mem::replace(&mut connection.whereabouts, Whereabouts::Away) {
            Whereabouts::Waiting(batch) => Some(batch),
            other => {
                connection.whereabouts = other;
                None
            }
        }
    }
}
