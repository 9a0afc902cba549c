//! Transactions whose commands run in several places, one after the other: on every core, or on the control plane.
//!
//! ```text
//!     EXEC  --> entry: all cores close --keys of each core--> this core has all keys --> command, command, ..
//!                                                             '--keys--> their homes, which open
//! ```
//!
//! The queued commands take EXEC's place in the batch, which runs them as any others. If they need keys, this core has
//! all keys of the node from the first command to the last, so nobody sees a part of what they do. Visits of other cores
//! find no keys there.
//!
//! A script that needs keys of other cores has them in the same way, for its one command. To bring all keys here takes longer
//! than most scripts, so they stay for the next ones of this core that need them, for a moment.
//!
//! 1. While the control plane answers, it may want all cores to change their role or their routing, which they do only
//!    when nothing is locked. Then the cores open, and are closed again for the commands that are left.
//! 2. No core lends its keys while one of them is busy: the transaction is tried again at the next tick.
//! 3. Nobody waits at a gate with all keys. Only the commands of an import meet gates then, and no client sees their slots.

use crate::connection::Whereabouts;
use crate::core::Core;
use crate::core::plan::{Detour, Plan};
use crate::large_values::prepare::Locked;
use crate::message::Message;
use crate::message::batch::{Batch, Running};
use crate::message::tour::{CalledOff, Purpose, Reopened, Tour};
use crate::table;
use crate::waits::locks::Holder;
use crate::waits::{Event, Queue, Wait};
use commands::{Command, Run};
use resp::OwnedBatch;
use state::clients::{ReplyMode, Session};

impl Batch {
    /// Whether all keys of the node are on the batch's core.
    pub fn has_all_keys(&self) -> bool {
        self.transaction.as_ref().is_some_and(|running| running.has_all_keys)
    }

    /// Notes that the batch has to ask for all keys again before its next command.
    fn lose_all_keys(&mut self) {
        self.transaction.as_mut().expect("it has all keys").has_all_keys = false;
    }

    /// Whether no command is left to run before the batch goes home. A transaction runs to its end although its client is to be closed.
    pub fn is_over(&self) -> bool {
        self.next >= self.commands.len()
            || (self.session.close || self.flow.defers.is_some()) && self.transaction.is_none()
    }
}

impl Core {
    /// Begins the transaction whose EXEC is the batch's next command.
    pub(crate) fn begin_transaction(&mut self, batch: Box<Batch>) {
        let Session { transaction, watched, .. } = &batch.session;
        let queued = transaction.as_ref().expect("EXEC without MULTI is refused");
        match queued.needs_all_keys(watched.as_deref()) {
            true => self.ask_for_all_keys(batch),
            false => self.unroll(batch, false),
        }
    }

    fn ask_for_all_keys(&mut self, batch: Box<Batch>) {
        if self.tours.wants_all_keys() {
            return self.park(batch, Wait::In(Queue::AllKeys));
        }
        if self.entries.must_wait() {
            return self.park(batch, Wait::In(Queue::Room));
        }
        self.tours.ask_for_all_keys();
        let tour = Tour::new(
            self.names.draw(),
            Purpose::Transaction,
            self.homes.holders() | 1 << self.id,
            true,
            batch,
        );
        self.close_cores(tour, false);
    }

    /// Some core did not lend its keys to this one.
    pub(crate) fn has_no_keys(&mut self, tour: Box<Tour>) {
        self.return_keys();
        self.reopen_after(tour.name);
        self.tours.give_up_all_keys();
        let Tour { batch, called_off, .. } = *tour;
        let why = called_off.expect("it has no keys");
        let companions = self.parked.take(Queue::AllKeys);
        [batch].into_iter().chain(companions).for_each(|batch| self.try_again_for_keys(batch, why));
    }

    /// A batch did not get all keys: it is tried again, or refused.
    fn try_again_for_keys(&mut self, mut batch: Box<Batch>, why: CalledOff) {
        let has_begun = batch.transaction.as_ref().is_some_and(|running| running.has_begun());
        match why {
            CalledOff::BusyScript(_) if !has_begun => {
                if batch.transaction.take().is_some() {
                    batch.session.in_exec = false;
                }
                self.try_tour_again(batch, why)
            }
            CalledOff::ForAMoment if batch.transaction.is_none() => self.try_tour_again(batch, why),
            _ => self.park(batch, Wait::In(Queue::Tick)),
        }
    }

    /// All keys of the node have come, for a batch of this core.
    pub(crate) fn keys_are_here(&mut self, batch: Box<Batch>) {
        self.engine.begin_measuring();
        self.tours.handle_all_keys(self.engine.stopwatch.begun());
        self.has_all_keys(batch);
    }

    /// A batch is done with all keys. The next one that needs them has them, unless others have waited for long, or a client
    /// waits for a key that was touched.
    fn hand_on_keys(&mut self, mut batch: Box<Batch>) {
        self.end_log_transaction(batch.session.id);
        let is_heard = !self.engine.keyspace.has_touched() && !self.waiters.has_ready();
        if !is_heard || !self.tours.may_hand_on_keys(&self.engine.stopwatch) {
            self.give_all_keys_back();
            // Clients that have waited are served first.
            return self.departures.push_back(batch);
        }
        if self.next_needs_all_keys(&batch) {
            self.need_all_keys(&mut batch);
            return self.has_all_keys(batch);
        }
        match self.parked.pop(Queue::AllKeys) {
            Some(next) => self.has_all_keys(next),
            None => self.give_all_keys_back(),
        }
        self.departures.push_back(batch);
    }

    /// Whether a batch's next command is a script that uses keys of several cores.
    fn next_needs_all_keys(&self, batch: &Batch) -> bool {
        if batch.is_over() {
            return false;
        }
        let args = batch.commands.args(batch.next);
        let Some((_, row @ &Command { run: Run::Script(call), .. })) = table().find(args) else {
            return false;
        };
        let mut cores = 0_u64;
        row.for_each_slot(args, |slot| cores |= 1 << self.homes.of(slot));
        cores.count_ones() > 1 || self.engine.reaches_further(call, args)
    }

    /// All keys of the node are here, and a batch of this core may use them.
    fn has_all_keys(&mut self, mut batch: Box<Batch>) {
        if batch.is_unwanted(self.engine.now()) {
            self.give_all_keys_back();
            return self.drop_commands(batch);
        }
        if batch.transaction.as_ref().is_some_and(|running| running.is_script) {
            // Since the script was planned, writes may have been held, or the node may have lost its role.
            batch.session.in_exec = false;
            let args = batch.commands.args(batch.next);
            match self.plan_with_all_keys(&batch.session, args, &self.engine.find(args)) {
                Plan::Run if self.has_prepared_all_keys(&batch) => batch.session.in_exec = true,
                plan => return self.may_not_begin(batch, plan),
            }
        }
        if let Some(running) = &mut batch.transaction {
            // It goes on where it was interrupted.
            (running.has_all_keys, running.now) = (true, None);
            self.tours.stop.handle_batch(&batch, &mut self.engine);
            self.engine.log.begin_transaction();
            return self.departures.push_back(batch);
        }
        let args = batch.commands.args(batch.next);
        match self.plan_with_all_keys(&batch.session, args, &self.engine.find(args)) {
            Plan::Detour(Detour::Home) if self.has_prepared_all_keys(&batch) => {
                self.tours.stop.handle_batch(&batch, &mut self.engine);
                self.engine.log.begin_transaction();
                self.unroll(batch, true)
            }
            plan => self.may_not_begin(batch, plan),
        }
    }

    /// Whether the next command of a batch that has got all keys may begin. Otherwise the batch has to give them back.
    fn has_prepared_all_keys(&mut self, batch: &Batch) -> bool {
        let args = batch.commands.args(batch.next);
        let Some((_, row)) = table().find(args).filter(|_| self.engine.snapshot_work().has_any()) else {
            return true;
        };
        // A script may have been rolled back at a value whose key it does not name.
        !(self.engine.snapshot_work().has_wanted_huge()
            | self.preparation().prepare_request(&batch.session, row, args, Locked::AllKeys))
    }

    /// A script or a transaction has got all keys and may not run. It is refused, or planned again.
    fn may_not_begin(&mut self, mut batch: Box<Batch>, plan: Plan) {
        batch.transaction = None;
        // Without all keys, the next plan would not see that one of them has moved to another node.
        if let Plan::Refuse(error) = plan {
            self.refuse_next(&mut batch, error);
        }
        self.give_all_keys_back();
        self.departures.push_back(batch);
    }

    /// Puts the commands of a transaction in the place of EXEC, and answers it with the length of its reply.
    fn unroll(&mut self, mut batch: Box<Batch>, has_all_keys: bool) {
        let now_ms = self.engine.now().unix_ms();
        self.engine.note_shown_by_exec(&mut batch.session);
        let (queued, watched) = batch.session.end_transaction();
        let queued = queued.expect("EXEC without MULTI is refused");
        let have_changed = watched.is_some_and(|watched| watched.have_changed(&self.engine.keyspace, now_ms));
        let count = if have_changed { 0 } else { queued.len() };
        let is_silent = batch.session.reply_mode == ReplyMode::SkipNext;
        // ASKING and CLIENT CACHING hold beyond the reply of EXEC, for all commands.
        batch.session.in_exec = true;
        self.answer(&mut batch, |_, reply| {
            match have_changed {
                true => reply.null_array(),
                false => reply.array(count),
            }
            true
        });
        let mut commands = if have_changed { OwnedBatch::new() } else { queued.into_commands() };
        (batch.next..batch.commands.len()).for_each(|at| commands.push(batch.commands.args(at)));
        (batch.commands, batch.next) = (commands, 0);
        if is_silent {
            batch.session.reply_mode = ReplyMode::Off;
        }
        let running = Running {
            until: count,
            needs_all_keys: has_all_keys,
            has_all_keys,
            is_script: false,
            is_silent,
            now: None,
        };
        batch.transaction = Some(Box::new(running));
        self.departures.push_back(batch);
    }

    /// Looks after a transaction before the batch's next command. The batch comes back if it may go on.
    pub(crate) fn go_on_in_transaction(&mut self, mut batch: Box<Batch>) -> Option<Box<Batch>> {
        if self.engine.facts().sleep_us > 0 {
            // What comes behind DEBUG SLEEP finds a later time.
            batch.transaction.as_mut().expect("it runs one").now = None;
            self.park(batch, Wait::In(Queue::Tick));
            return None;
        }
        let running = batch.transaction.as_mut().expect("it runs one");
        let is_over = batch.next >= running.until;
        match (is_over, running.needs_all_keys && !running.has_all_keys) {
            (false, false) => Some(batch),
            (false, true) => {
                self.ask_for_all_keys(batch);
                None
            }
            (true, _) => {
                let Running { has_all_keys, is_silent, .. } = **running;
                (batch.transaction, batch.session.shown_keys) = (None, None);
                (batch.session.in_exec, batch.session.asking, batch.session.caching) = (false, false, false);
                if is_silent && batch.session.reply_mode == ReplyMode::Off {
                    batch.session.reply_mode = ReplyMode::On;
                }
                if has_all_keys {
                    self.hand_on_keys(batch);
                    return None;
                }
                Some(batch)
            }
        }
    }

    /// A batch with all keys has met a shut gate (invariant 3). It asks for them again when that opens.
    pub(crate) fn wait_without_keys(&mut self, mut batch: Box<Batch>, gate: Wait) {
        debug_assert!(batch.session.is_import());
        batch.lose_all_keys();
        self.interrupt_transaction(batch.session.id);
        self.park(batch, gate);
    }

    /// Opens the cores in the middle of a transaction. `by` is the id of its client.
    fn interrupt_transaction(&mut self, by: u64) {
        self.end_log_transaction(by);
        self.give_all_keys_back();
    }

    /// Ends the log's transaction, and passes on the pushes that have waited for that. `by` is the id of its client.
    fn end_log_transaction(&mut self, by: u64) {
        self.engine.log.end_transaction();
        self.pass_on(by);
    }

    /// Gives all other cores their keys back, and opens this one. The log has no transaction.
    fn give_all_keys_back(&mut self) {
        self.return_keys();
        self.reopen_here();
        self.tours.give_up_all_keys();
        // A batch that has to wait before it asks may need no keys afterwards, so the others must not rely on it.
        while let Some(next) = self.parked.pop_if(Queue::AllKeys, |_| !self.tours.wants_all_keys()) {
            self.ask_for_all_keys(next);
        }
    }

    fn return_keys(&mut self) {
        self.tours.stop.end(&mut self.engine);
        for keys in self.engine.return_all() {
            self.outbox.send(keys.home(), Message::Reopen(Box::new(Reopened { keys, highest: 0 })));
        }
        self.preparation().prepare_wanted();
        self.wake(Event::KeysAtHome);
    }

    /// This core's keys are back.
    pub(crate) fn reopen(&mut self, reopened: Reopened) {
        self.engine.log.raise(reopened.highest);
        self.engine.take_back_all(reopened.keys);
        self.tours.set_lent_keys(false);
        self.preparation().prepare_wanted();
        self.engine.end_busy_replies();
        self.reopen_here();
        self.wake(Event::KeysAtHome);
    }

    /// A tour is done with this core, if it had it.
    pub(crate) fn reopen_after(&mut self, tour: u64) {
        if self.locks.has_core(Holder::Tour(tour)) {
            self.reopen_here();
        }
    }

    pub(crate) fn reopen_here(&mut self) {
        match self.cores {
            1 => self.open_core(),
            _ => self.order.is_visited = true,
        }
    }

    /// The control plane wants this core to change its role or routing. If that is what a transaction waits for, the
    /// cores open meanwhile.
    pub(crate) fn open_for_control(&mut self) {
        let is_it = |whereabouts: &Whereabouts| matches!(whereabouts, Whereabouts::Waiting(batch) if batch.has_all_keys());
        let Some(connection) =
            self.connections.values_mut().find(|connection| is_it(&connection.whereabouts))
        else {
            return;
        };
        let Whereabouts::Waiting(batch) = &mut connection.whereabouts else { unreachable!("just seen") };
        batch.lose_all_keys();
        let by = batch.session.id;
        self.interrupt_transaction(by);
    }
}
