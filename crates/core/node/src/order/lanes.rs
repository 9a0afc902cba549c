//! A window of the primary's stream that has commands for several slices is one entry of the node's order (rule R10).
//!
//! ```text
//!     hub --errand with lanes--> owner --entry--> each core runs the lanes of its slices --LaneRan--> owner --Ran--> hub
//! ```
//!
//! So a reader of the replica stands before the window on all cores, or behind it on all.
//!
//! 1. A command is late if one of its slots is taken, its key is busy, or an earlier command of one of its slots is late. The lane
//!    locks the slots of its late commands at the place of the entry, so readers of these slots wait.
//! 2. Unlike any other command, a late one keeps its locks while a key is busy. DUMP and snapshots need no lock to end their reading.
//!    MIGRATE does, so the lane lets go for it. That takes a replica to which clients write, and whose states are its own anyway.
//! 3. Blocked clients are served when the core has run its lanes.

use crate::control::ToReplication;
use crate::core::Core;
use crate::core::plan::{Detour, Plan};
use crate::large_values::prepare::Locked;
use crate::loans::Taker;
use crate::message::Message;
use crate::message::batch::Batch;
use crate::message::errand::{Ran, note_failure, stream_session};
use crate::message::lane::Pick;
use crate::order::prefetch;
use crate::order::share::{LanesOfCore, Task};
use crate::waits::locks::{Delayed, Waiter};
use crate::waits::{Queue, Wait};
use engine::{Found, How};
use resp::{Args, OwnedBatch, Reply};
use slot::{Slot, SlotSet};
use smallvec::SmallVec;
use state::clients::Session;
use std::collections::{HashMap, VecDeque};
use std::iter::repeat_n;
use std::sync::Arc;

/// A lane that a core has begun.
struct Running {
    owner: u8,
    ticket: u64,
    commands: Arc<OwnedBatch>,
    session: Session,
    /// The replies, which nobody gets.
    reply: Reply,
    /// The late commands that have not run.
    late: VecDeque<Pick>,
    /// Their slots. `None` if no command is late.
    slots: Option<Box<SlotSet>>,
    /// Whether these slots are locked, or will be when the lane goes on.
    has_locks: bool,
}

impl Running {
    fn has_stopped(&self) -> bool {
        self.session.stream.as_ref().is_some_and(|errors| errors.stops && errors.count > 0)
    }

    /// Returns whether a command has a slot of a late one.
    fn is_behind_late(&self, pick: Pick) -> bool {
        let Some(slots) = &self.slots else { return false };
        let mut is_behind = false;
        for_each_slot(self.commands.args(pick.command as usize), |slot| is_behind |= slots.contains(slot));
        is_behind
    }

    fn add_late(&mut self, pick: Pick) {
        self.late.push_back(pick);
        let slots = self.slots.get_or_insert_default();
        for_each_slot(self.commands.args(pick.command as usize), |slot| _ = slots.insert(slot));
    }
}

/// Calls `each` with the slot of each key of a command.
fn for_each_slot(args: Args<'_>, each: impl FnMut(Slot)) {
    if let Some((_, row)) = crate::table().find(args) {
        row.for_each_slot(args, each);
    }
}

/// The windows of which a core is the owner, and its lanes that are late.
#[derive(Default)]
pub(crate) struct Windows {
    /// The result of each window so far, and how many of its lanes are out.
    out: Vec<(Ran, usize)>,
    /// By their numbers among the shares that the core keeps.
    late: HashMap<u64, Running>,
}

impl Windows {
    /// Whether no lane of this core's windows is out.
    pub fn are_over(&self) -> bool {
        self.out.is_empty()
    }

    /// Whether a lane has late commands.
    pub fn has_late(&self) -> bool {
        !self.late.is_empty()
    }

    /// Whether the share that is kept under this number is a lane.
    pub fn keeps(&self, number: u64) -> bool {
        self.late.contains_key(&number)
    }

    /// Takes the result of a lane. Returns that of its window, if it is the last one.
    fn handle_ran(&mut self, of_lane: Ran) -> Option<Ran> {
        let at =
            self.out.iter().position(|(ran, _)| ran.ticket == of_lane.ticket).expect("its window is out");
        let (ran, missing) = &mut self.out[at];
        ran.add(of_lane);
        *missing -= 1;
        (*missing == 0).then(|| self.out.swap_remove(at).0)
    }
}

impl Core {
    /// Makes an entry of the lanes of an errand, or lets the errand wait for room in the order.
    pub(crate) fn enter_lanes(&mut self, mut batch: Box<Batch>) {
        if self.entries.must_wait() {
            return self.park(batch, Wait::In(Queue::Room));
        }
        let (owner, ticket) = (self.id, batch.conn.errand().expect("only an errand has lanes"));
        let mut lanes = batch.take_lanes();
        self.order.windows.out.push((Ran { ticket, ..Ran::default() }, lanes.len()));
        let errors = *batch.session.stream.expect("it is the session of a stream");
        let homes = self.homes.clone();
        let cores = lanes.iter().fold(0_u64, |cores, lane| cores | 1 << homes.of_slice(lane.slice));
        let commands = repeat_n(Arc::new(batch.commands), cores.count_ones() as usize);
        let shares = slot::ones(cores).zip(commands).map(|(core, commands)| {
            let lanes = lanes.extract_if(.., |lane| homes.of_slice(lane.slice) == core).collect();
            (
                core,
                Task::Lanes(Box::new(LanesOfCore { owner, ticket, commands, errors: errors.clone(), lanes })),
            )
        });
        self.make_entry(shares.chain([(owner, Task::Seal)]));
    }

    /// Runs this core's lanes at the place of their entry.
    pub(crate) fn run_lanes(&mut self, LanesOfCore { owner, ticket, commands, errors, lanes }: LanesOfCore) {
        for (commands, lane) in repeat_n(commands, lanes.len()).zip(lanes) {
            let session = stream_session(0, errors.clone());
            let (reply, late) = (Reply::new(session.protocol), VecDeque::new());
            let mut running =
                Running { owner, ticket, commands, session, reply, late, slots: None, has_locks: false };
            self.run_in_place(&mut running, &lane.picks);
            self.lock_for_late(running);
        }
    }

    /// Runs all commands of a lane that are not late.
    fn run_in_place(&mut self, running: &mut Running, picks: &[Pick]) {
        let is_calm = self.is_calm();
        self.engine.totals_mut().commands_from_cores +=
            if running.owner == self.id { 0 } else { picks.len() as u64 };
        self.engine.begin_measuring();
        for picks in picks.chunks(prefetch::TOGETHER) {
            let find = |pick: &Pick| self.engine.find(running.commands.args(pick.command as usize));
            let all: SmallVec<Found, { prefetch::TOGETHER }> = picks.iter().map(find).collect();
            prefetch::first_keys(&self.engine.keyspace, picks[0].db, &all);
            for (at, (found, &pick)) in all.iter().zip(picks).enumerate() {
                if running.has_stopped() {
                    break;
                }
                running.session.db = pick.db;
                let args = running.commands.args(pick.command as usize);
                let goes_with_next = self.engine.goes_with(found, all.get(at + 1));
                let plan = match running.is_behind_late(pick) {
                    true => Plan::Detour(Detour::Lock),
                    false => self.plan(&running.session, args, found, is_calm),
                };
                if self.run_of_lane(running, pick, found, plan, goes_with_next).is_err() {
                    running.add_late(pick);
                }
            }
        }
        self.engine.measure_unread();
    }

    #[inline(always)]
    fn run_of_lane(
        &mut self,
        Running { commands, session, reply, .. }: &mut Running,
        pick: Pick,
        found: &Found,
        plan: Plan,
        goes_with_next: bool,
    ) -> Result<(), Detour> {
        let args = commands.args(pick.command as usize);
        let how = How { at_once: true, is_counted: pick.is_further_part, goes_with_next, ..How::default() };
        let outcome = self.carry_out(plan, (session, reply), args, found, how)?;
        assert!(outcome.is_answered(), "a command of the stream neither blocks nor takes steps here");
        note_failure(session, pick.command as usize, || args);
        Ok(())
    }

    /// Asks for the slots of a lane's late commands. Without such commands, the lane ends.
    fn lock_for_late(&mut self, mut running: Running) {
        let Some(slots) = &running.slots else { return self.end_lane(running) };
        let (number, taker) = (self.order.next_kept(), self.names.draw());
        // A script that takes long may be using any slot. The lane is the first to go on after it.
        running.has_locks = !self.locks.is_shut();
        if !running.has_locks {
            self.locks.wait_for_core(as_waiter(number));
        } else if self.locks.take(taker, slots.iter()) {
            return self.run_late(number, running);
        } else {
            self.loans.add_taker(taker, Taker::Lane(number));
        }
        self.order.windows.late.insert(number, running);
    }

    /// Goes on with the late lane of this number, whose wait has ended.
    pub(crate) fn resume_lane(&mut self, number: u64) {
        let running = self.order.windows.late.remove(&number).expect("it is kept for this");
        match running.has_locks {
            true => self.run_late(number, running),
            false => self.lock_for_late(running),
        }
    }

    /// Runs the late commands of a lane that has their slots, up to a busy key.
    fn run_late(&mut self, number: u64, mut running: Running) {
        self.engine.begin_measuring();
        while let Some(&pick) = running.late.front().filter(|_| !running.has_stopped()) {
            running.session.db = pick.db;
            let args = running.commands.args(pick.command as usize);
            let found = self.engine.find(args);
            let row = found.row.expect("a late command has keys");
            if self.engine.snapshots.is_open() {
                self.preparation().prepare_request(&running.session, row.1, args, Locked::Slots);
            }
            let plan = self.planner(true).plan(row, &running.session, args, found.slot());
            match self.run_of_lane(&mut running, pick, &found, plan, false) {
                Ok(()) => drop(running.late.pop_front()),
                Err(Detour::Wait(Wait::BusyKey(db, key))) => {
                    return self.await_key(number, running, db, &key);
                }
                Err(detour) => unreachable!("a command of a lane has its slots, and wants {detour:?}"),
            }
        }
        self.locks.release(running.slots.take().expect("they are locked").iter());
        self.end_lane(running);
    }

    /// Lets a lane wait for a busy key (rule 2).
    fn await_key(&mut self, number: u64, mut running: Running, db: u16, key: &[u8]) {
        if let Some(slots) = running.slots.as_ref().filter(|slots| self.busy.migrates_any(slots)) {
            self.locks.release(slots.iter());
            running.has_locks = false;
        }
        self.busy.wait(db, key, as_waiter(number));
        self.order.windows.late.insert(number, running);
    }

    fn end_lane(&mut self, Running { owner, ticket, commands, session, .. }: Running) {
        let errors = *session.stream.expect("it is the session of a stream");
        let mut commands = Arc::into_inner(commands).unwrap_or_default();
        commands.take_bigs().into_iter().for_each(|big| self.engine.keyspace.discard_buffer(big));
        let ran = Ran { ticket, errors, commands };
        match owner == self.id {
            true => self.lane_has_run(ran),
            false => self.outbox.send(owner, Message::LaneRan(Box::new(ran))),
        }
    }

    /// A lane of this core's window has ended.
    pub(crate) fn lane_has_run(&mut self, of_lane: Ran) {
        if let Some(ran) = self.order.windows.handle_ran(of_lane) {
            self.outbox.tell(ToReplication::Ran(ran));
        }
    }
}

/// Returns a late lane as it stands in the queues of locks and busy keys.
fn as_waiter(number: u64) -> Waiter {
    Waiter::Command(Delayed { share: number, command: 0 })
}
