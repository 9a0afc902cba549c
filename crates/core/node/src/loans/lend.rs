//! Slots of several cores for one runner (rule R5).
//!
//! ```text
//!     runner ---entry: Lend--> home 0   locks, detaches --Lent--> runner: attach, run, detach --Return--> home 0
//!                         '--> home 1   locks, detaches --Lent--^                             '--Return--> home 1
//! ```
//!
//! The runner has the batch, and executes everything in one call: no lent slot is seen half done. Each home locks all
//! of its slots at the entry's place, so that no two runners wait for each other.
//!
//! 1. A slot is detached only once all wanted slots of its core are locked.
//! 2. What the runner changed is sealed before the slots leave it, as all messages are (rule R1), and the homes' next
//!    numbers are higher.
//! 3. A command may read keys that only the content of others tells (SORT's patterns). Their slots are found where
//!    that content is, and asked for. Should the runner see that the content has changed meanwhile and some slot is
//!    missing, all slots of the node are asked for, and the next try is the last.
//! 4. All batches that need slots of others in a turn borrow them together. While slots are on their way to this core, batches
//!    that need the same ones wait, and share the next loan.
//! 5. A home that lends nothing now, or has a busy key for which the loan has to wait, refuses. The runner gives back
//!    what it has got, and the batch waits at that home, where it holds nothing.
//! 6. Borrowed slots are as they were at the entry's place, and later writes may wait for them. So only batches that were
//!    there before the entry use a loan, and they read no other slot: they could see one half of such a write.
//! 7. Slots are borrowed for a moment only. A script that does not end in that moment is undone (`scripts.rs`).

use crate::core::Core;
use crate::core::plan::Detour;
use crate::core::step::{Holding, Step};
use crate::large_values::needs::{self, Need};
use crate::large_values::prepare::Locked;
use crate::loans::{Borrowed, Taker, Wanted};
use crate::message::batch::Batch;
use crate::message::{Lent, Message, Returned};
use crate::order::share::{ChangedKey, Loan, Task};
use crate::replication::log_backlog;
use crate::table;
use crate::waits::{Event, Queue, Wait};
use commands::Queued;
use commands::table::Trait;
use commands::{Command, Run};
use engine::Found;
use engine::How;
use keyspace::LentSlot;
use resp::Args;
use slot::{Slot, SlotSet};
use state::clients::Session;
use state::flow::budget::Overdrawn;
use std::sync::Arc;

/// Commands that one loan covers.
const COVERED: usize = 64;

impl Core {
    /// Borrows all slots that the next commands of the batch need, and runs them here.
    pub(crate) fn ask_locks(&mut self, batch: Box<Batch>) {
        let wanted = self.wanted_slots(&batch);
        self.ask_for(batch, wanted);
    }

    /// Borrows the slots of a batch's mixed commands (`mixed.rs`). There is one try: the commands that are left after it travel.
    pub(crate) fn borrow_for_mixed(&mut self, mut batch: Box<Batch>) {
        let until = std::mem::take(&mut batch.mixed).until;
        let (mut slots, mut changed) = (Vec::new(), Vec::new());
        for args in (batch.next..until).map(|i| batch.commands.args(i)) {
            if let Some((_, row)) = table().find(args).filter(|(_, row)| !row.has(Trait::Publishes)) {
                want_keys(None, row, args, &mut |slot| slots.push((self.homes.of(slot), slot)), &mut changed);
            }
        }
        let wanted = Wanted::new(&batch, until, slots, changed);
        self.ask_for(batch, wanted);
    }

    fn ask_for(&mut self, batch: Box<Batch>, wanted: Wanted) {
        let are_all_here = wanted.slots.iter().all(|(home, _)| *home == self.id);
        let wait = match self.busy_key_of(&wanted.slots, &wanted.changed) {
            Some((db, key)) => Wait::BusyKey(db, key),
            None if self.locks.is_closed() || self.locks.is_shut() => Wait::Core,
            None if !are_all_here && self.entries.must_wait() => Wait::In(Queue::Room),
            None if are_all_here || batch.atomic || batch.reach.is_some() => {
                return self.borrow_for(vec![(batch, wanted)]);
            }
            None => Wait::Loan(Box::new(wanted)),
        };
        self.park(batch, wait);
    }

    /// Asks for the slots that batches of this turn need.
    pub(crate) fn borrow_collected(&mut self) {
        while self.loans.has_collected() {
            let wanting = self.loans.take_collected();
            match self.entries.must_wait() {
                true => wanting.into_iter().for_each(|(batch, _)| self.park(batch, Wait::In(Queue::Room))),
                false => self.borrow_for(wanting),
            }
        }
    }

    fn borrow_for(&mut self, wanting: Vec<(Box<Batch>, Wanted)>) {
        let name = self.names.draw();
        let loan = self.loans.begin(name, self.id, wanting);
        if loan.homes().all(|home| home == self.id) {
            return self.lend(loan);
        }
        let shares = loan.homes().map(|home| (home, Task::Lend(Arc::clone(&loan))));
        self.make_entry(shares.chain([(self.id, Task::Seal)]));
    }

    /// What the next commands want: all of an atomic batch; else the next one, and those behind it that have several
    /// keys or are in transactions, too.
    fn wanted_slots(&self, batch: &Batch) -> Wanted {
        let (mut slots, mut changed) = (Vec::new(), Vec::new());
        let last = match batch.atomic {
            true => batch.commands.len(),
            false => batch.commands.len().min(batch.next + COVERED),
        };
        let (mut until, mut is_queued) = (batch.next, false);
        for i in batch.next..last {
            let args = batch.commands.args(i);
            let found = self.engine.find(args);
            let mut want = |slot: Slot| slots.push((self.homes.of(slot), slot));
            match found.row.map(|(_, row)| (row, row.run)) {
                Some((row, Run::Here(_))) if i > batch.next && row.has(Trait::BeginsTransaction) => {
                    is_queued = true
                }
                None | Some((_, Run::Here(_) | Run::Container)) => {}
                Some((row, Run::Keys(_))) if is_queued && row.reach.is_some() => break,
                Some((row, Run::Keys(_))) => {
                    if !batch.atomic && !is_queued && i > batch.next && row.is_single_key(args) {
                        break;
                    }
                    if batch.atomic && row.reach.is_some() {
                        // The keys that the command reads may depend on commands in front of it.
                        SlotSet::full().iter().for_each(&mut want);
                    }
                    // A SELECT may precede later commands: for them, the name is enough.
                    let db = (i == batch.next && !row.has(Trait::ReachesOtherDatabases))
                        .then_some(batch.session.db);
                    want_keys(db, row, args, &mut want, &mut changed);
                }
                Some((row, Run::Script(call))) if !batch.atomic && found.first.is_some() => {
                    let is_covered = match is_queued {
                        _ if i == batch.next => true,
                        true => self.engine.calls_confined(row, args),
                        false => !row.is_single_key(args) && !self.engine.reaches_further(call, args),
                    };
                    if !is_covered {
                        break;
                    }
                    // A script may select another database.
                    want_keys(None, row, args, &mut want, &mut changed);
                }
                Some((_, Run::Slot(slot_of, _))) => slot_of(args).into_iter().for_each(want),
                Some((_, Run::Transaction(_))) if i == batch.next => {
                    want_for_transaction(&batch.session, &mut want, &mut changed)
                }
                Some((_, Run::Transaction(_))) if is_queued => is_queued = false,
                Some(_) => break,
            }
            if !is_queued {
                until = i + 1;
            }
        }
        if let Some(reach) = &batch.reach {
            slots.extend(reach.iter().map(|slot| (self.homes.of(slot), slot)));
        }
        Wanted::new(batch, until, slots, changed)
    }

    /// Whether an atomic batch needs locks: its slots are on several cores, or one that is here is taken.
    pub(crate) fn must_lock(&mut self, batch: &Batch) -> bool {
        if self.engine.snapshots.is_open() && !self.locks.exclusive() {
            // Otherwise a command in its middle would find that it has to wait.
            let changed = self.wanted_slots(batch).changed;
            self.preparation().prepare_all(&changed, Locked::Nothing);
        }
        if self.homes.are_all_at(self.id) && self.locks.are_free() && self.busy.is_empty() {
            return false;
        }
        let Wanted { slots, .. } = self.wanted_slots(batch);
        let Some(&(first, _)) = slots.first() else { return false };
        if !self.busy.is_empty() {
            // With locks it waits for busy keys before its first command, not in its middle.
            return true;
        }
        slots.iter().any(|&(home, slot)| home != first || (home == self.id && self.locks.blocks(slot)))
    }

    /// Whether all slots are here that a command reads beyond those of its keys; if not, `reach` is what to ask for.
    /// `held` are locked for it.
    pub(crate) fn reaches_all(
        &mut self,
        session: &mut Session,
        args: Args<'_>,
        found: &Found,
        held: &[(u8, Slot)],
        reach: &mut Option<Box<SlotSet>>,
    ) -> bool {
        let Some(look) = found.row.and_then(|(_, row)| row.reach) else { return true };
        let mut slots = Box::new(SlotSet::new());
        self.engine.with_exec(session, found, How::default(), |cx| look(cx, args, &mut slots));
        let is_here = |slot: Slot| {
            let home = self.homes.of(slot);
            match held {
                [] => home == self.id && !self.locks.is_taken(slot),
                _ => held.binary_search(&(home, slot)).is_ok(),
            }
        };
        // A loan waits for such a key.
        let is_outdated = || self.busy.outdated().any(|(_, key)| slots.contains(slot::slot_of(key)));
        let has_all = slots.iter().all(is_here) && !(held.is_empty() && is_outdated());
        if !has_all {
            *reach = Some(if reach.is_some() { Box::new(SlotSet::full()) } else { slots });
        }
        has_all
    }

    /// At the place of a loan: locks this core's slots for it.
    pub(crate) fn lend(&mut self, loan: Arc<Loan>) {
        if self.tours.awaits_slots() {
            // Loans that overlap would keep the tour waiting for ever.
            self.locks.close();
        }
        if self.locks.is_closed() || self.engine.gates().busy_script.is_some() {
            return self.answer_loan(&loan, Vec::new(), true);
        }
        match self.locks.take(loan.id, loan.slots_of(self.id)) {
            true => self.lend_now(loan),
            false => self.loans.add_taker(loan.id, Taker::Loan(loan)),
        }
    }

    /// A taker has all slots of this core that it wants.
    pub(crate) fn has_taken(&mut self, taker: u64) {
        match self.loans.remove_taker(taker) {
            Taker::Loan(loan) => self.lend_now(loan),
            Taker::Lane(number) => self.resume_lane(number),
            Taker::Command(delayed, slots) => {
                self.run_delayed(delayed, true);
                self.locks.release(slots.into_iter());
            }
        }
    }

    /// Returns a busy key of this core for which a loan has to wait, with its database: one that the loan may change, or one in
    /// its slots that an earlier command of the order has yet to change.
    fn busy_key_of(&self, slots: &[(u8, Slot)], changed: &[ChangedKey]) -> Option<(u16, Vec<u8>)> {
        if self.busy.is_empty() {
            return None;
        }
        let is_lent = |key: &[u8]| slots.binary_search(&(self.id, slot::slot_of(key))).is_ok();
        let outdated = || self.busy.outdated().filter(|(_, key)| is_lent(key)).min();
        let found =
            changed.iter().find_map(|Need { db, key, .. }| Some((self.busy.held(*db, key)?, &key[..])));
        found.or_else(outdated).map(|(db, key)| (db, key.to_vec()))
    }

    fn lend_now(&mut self, loan: Arc<Loan>) {
        if self.engine.snapshots.is_open() {
            let locked = if loan.runner == self.id { Locked::Slots } else { Locked::LentSlots };
            self.preparation().prepare_all(&loan.changed, locked);
        }
        if self.busy_key_of(&loan.slots, &loan.changed).is_some() {
            self.locks.release(loan.slots_of(self.id));
            return self.answer_loan(&loan, Vec::new(), true);
        }
        let mut lent = Vec::new();
        if loan.runner != self.id {
            for slot in loan.slots_of(self.id) {
                self.engine.snapshot_work().note_lending(slot);
                self.memory.eviction.out_of_reach.handle_lending(slot, &self.engine);
                lent.push((slot, self.engine.keyspace.detach(slot)));
            }
        }
        self.tours.handle_lent_slots(lent.len());
        self.answer_loan(&loan, lent, false);
    }

    fn answer_loan(&mut self, loan: &Loan, slots: Vec<(Slot, LentSlot)>, refused: bool) {
        let lent = Lent { loan: loan.id, slots, refused, highest: 0 };
        match loan.runner {
            runner if runner == self.id => self.borrow(self.id, lent),
            runner => self.outbox.send(runner, Message::Lent(Box::new(lent))),
        }
    }

    /// A core has lent its slots for one of this core's batches, or refuses.
    pub(crate) fn borrow(&mut self, home: u8, lent: Lent) {
        // Otherwise changes of the slots could go with this core's part of an older entry.
        self.engine.log.raise(lent.highest);
        self.loans.handle_lent(home, lent);
        self.end_next_loan();
    }

    /// Runs the loans and the writes that have found the last turn full, until this one is full, too. Either kind could fill
    /// every turn, so they take turns in going first.
    pub(crate) fn run_what_has_waited(&mut self) {
        if !self.loans.poll_precedence() {
            self.run_ready();
        }
        while self.end_next_loan() {
            self.wake_waiters();
        }
        self.run_ready();
    }

    /// Runs the oldest loan that all its homes have answered, or gives it up. Returns false if there is none, or the turn is full.
    fn end_next_loan(&mut self) -> bool {
        if self.is_turn_full() {
            return false;
        }
        let Some(borrowed) = self.loans.pop_complete() else { return false };
        // In the middle of a script, changes would be logged as the script's, and be dropped if that is undone.
        match borrowed.refused.or(self.engine.has_script().then_some(self.id)) {
            None => self.run_borrowed(borrowed),
            Some(home) => {
                let Borrowed { loan, batches, lent, has_own, .. } = borrowed;
                self.give_back(&loan, lent, has_own);
                for (batch, _) in batches {
                    match home == self.id {
                        true => self.departures.push_back(batch),
                        false => self.outbox.send(home, Message::Batch(batch)),
                    }
                }
            }
        }
        true
    }

    fn is_turn_full(&mut self) -> bool {
        log_backlog::limit_turn(&mut self.engine);
        self.engine.gates().turn_is_full
    }

    /// All slots are here: runs the covered commands, and gives the slots back.
    fn run_borrowed(&mut self, borrowed: Borrowed) {
        let Borrowed { loan, batches, lent, has_own, .. } = borrowed;
        self.engine.follow_catalog();
        let lent: Vec<Slot> = lent
            .into_iter()
            .map(|(slot, content)| {
                self.engine.keyspace.attach(content);
                slot
            })
            .collect();
        let mut ended = Vec::with_capacity(batches.len());
        for (mut batch, until) in batches {
            self.note_wait(&mut batch, None);
            // A client that waits for one of these keys is served before the next command.
            let may_run = batch.atomic || !self.engine.keyspace.has_touched();
            match may_run.then(|| self.run_covered(&mut batch, until, &loan)) {
                Some(Step::Detour(Detour::Wait(wait @ Wait::Gate(_)))) => {
                    ended.push((batch, Some((wait, *self.engine.gates()))))
                }
                _ => ended.push((batch, None)),
            }
        }
        let lent = lent.into_iter().map(|slot| (slot, self.engine.keyspace.detach(slot))).collect();
        self.give_back(&loan, lent, has_own);
        for (batch, gate) in ended {
            match gate.filter(|(_, gates)| batch.atomic || gates.overdrawn != Overdrawn::No) {
                _ if batch.wait.as_ref().is_some_and(|wait| wait.is_parked) => self.go_home(batch),
                // Without the keys, the next plan would not see that this gate is shut for the command. An atomic batch would ask
                // for its locks again before any plan.
                Some((wait, gates)) => {
                    self.park(batch, wait);
                    // The gate may have opened while the other batches ran.
                    self.parked.note_gates(&gates);
                }
                None => self.departures.push_back(batch),
            }
        }
    }

    /// Runs the commands of a batch that a loan covers. Returns what has become of the last one. In a full turn, only the
    /// first one runs.
    fn run_covered(&mut self, batch: &mut Batch, until: usize, loan: &Loan) -> Step {
        while batch.next < until
            && !batch.session.close
            && batch.flow.defers.is_none()
            && !batch.is_unwanted(self.engine.now())
        {
            let step = self.step(batch, Holding::Slots(&loan.slots));
            if batch.transaction.is_some() && self.is_script_of_one_slot(batch) {
                // The script is undone. At the home of its keys it may take long without stopping the other cores.
                (batch.transaction, batch.session.in_exec) = (None, false);
            }
            let is_interrupted = !batch.atomic && (self.engine.keyspace.has_touched() || self.is_turn_full());
            if !matches!(step, Step::Answered) || is_interrupted {
                return step;
            }
        }
        Step::Answered
    }

    /// Whether a batch's next command is a script that has not begun, and whose keys are all in one slot.
    fn is_script_of_one_slot(&self, batch: &Batch) -> bool {
        if batch.has_begun() {
            return false;
        }
        let args = batch.commands.args(batch.next);
        let found = self.engine.find(args);
        let Some((_, row @ Command { run: Run::Script(_), .. })) = found.row else { return false };
        let mut is_one_slot = true;
        row.for_each_slot(args, |slot| is_one_slot &= Some(slot) == found.slot());
        is_one_slot
    }

    fn give_back(&mut self, loan: &Loan, lent: Vec<(Slot, LentSlot)>, has_own: bool) {
        let mut returns: Vec<(u8, Vec<(Slot, LentSlot)>)> = Vec::new();
        for (slot, content) in lent {
            let home = self.homes.of(slot);
            match returns.last_mut() {
                Some((to, group)) if *to == home => group.push((slot, content)),
                _ => returns.push((home, vec![(slot, content)])),
            }
        }
        for (home, slots) in returns {
            self.outbox.send(home, Message::Return(Box::new(Returned { slots, highest: 0 })));
        }
        if has_own {
            self.locks.release(loan.slots_of(self.id));
        }
    }

    /// Slots of this core come back from a runner.
    pub(crate) fn take_back(&mut self, returned: Returned) {
        self.engine.log.raise(returned.highest);
        let slots: Vec<Slot> = returned.slots.iter().map(|&(slot, _)| slot).collect();
        for (slot, content) in returned.slots {
            self.engine.keyspace.attach(content);
            self.memory.eviction.out_of_reach.handle_return(slot);
            self.engine.keyspace.watch_slot(slot, self.waiters.has_slot(slot));
            if self.engine.snapshots.is_open() {
                let huge = self.engine.snapshot_work().write_after_lending(slot);
                self.preparation().write_huge(huge);
            }
        }
        self.locks.release(slots.iter().copied());
        if self.tours.handle_returned_slots(slots.len()) {
            self.locks.open();
            self.wake(Event::KeysAtHome);
        }
    }
}

/// The slots that a command needs, and the keys that it may change in the database `db`, or in any.
fn want_keys(
    db: Option<u16>,
    row: &Command,
    args: Args<'_>,
    want: &mut impl FnMut(Slot),
    changed: &mut Vec<ChangedKey>,
) {
    needs::of_command(db, row, args, |need| {
        want(need.slot);
        changed.extend(need.changes.then(|| need.to_owned()));
    });
}

/// The slots that a transaction needs, those of watched keys included, and the keys that it may change.
fn want_for_transaction(session: &Session, want: &mut impl FnMut(Slot), changed: &mut Vec<ChangedKey>) {
    if let Some(transaction) = &session.transaction {
        transaction.for_each(session.db, |db, row, args| {
            let db = (!row.has(Trait::ReachesOtherDatabases)).then_some(db);
            want_keys(db, row, args, want, changed);
        });
    }
    session.watched.iter().flat_map(|watched| &watched.keys).for_each(|watched| want(watched.place.slot));
}
