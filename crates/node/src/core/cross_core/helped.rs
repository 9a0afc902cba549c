//! A turn that another core's thread takes while this core sleeps (rule R15).
//!
//! ```text
//!     messages and shares are taken --> may_be_helped --> begin_help --> run_helped --> seal_helped --> needs_own_turn
//!                                            | no                                            | no            | yes
//!                                            '-------> the core's own thread is woken: end_helped_turn <-----'
//! ```
//!
//! 1. The helper's own clients wait meanwhile. So everything that the turn runs has a bound that is known before: commands whose
//!    rows have a [`Cost`], on a core where nothing else waits that they could set going.
//! 2. The turn has no sockets and sets no timer. If it leaves anything for these, the core is woken.
//! 3. Otherwise it is a turn as any other: it follows the order first, and is sealed before anything leaves (rule R1).

use crate::control::FromControl;
use crate::core::replication::errand::Errand;
use crate::core::{table, Core};
use crate::locks::Admits;
use crate::message::{Batch, Message};
use crate::share::{Commands, Task};
use canary::{is_planted, Bug};
use commands::table::Cost;
use commands::{Now, Row};
use cross_core::order::Order;
use resp::Args;

/// What one helped turn may cost, as bytes of arguments and values. That is some tens of microseconds.
const BUDGET: usize = 48 << 10;
/// What an argument costs beside its bytes. So a turn has 128 GETs at most.
const ARGUMENT: usize = 192;
/// How many records eviction looks at in a helped turn. If that is not enough, the core's own thread goes on.
const EVICTION_STEPS: usize = 500;

/// The helped turn that is under way, or what is left of the last one.
#[derive(Default)]
pub(crate) struct Helped {
    /// Whether another thread runs the core.
    is_under_way: bool,
    /// The number that the turn has drawn, while it is not sealed.
    unsealed: Option<u64>,
    /// Whether work in the background is left.
    has_more: bool,
    /// Whether connections have got pushes. Those with a send under way wait for its end, of which only the core's own thread
    /// can learn.
    pub has_delivered: bool,
}

impl Helped {
    /// Returns whether another thread runs the core.
    pub fn is_under_way(&self) -> bool {
        self.is_under_way
    }

    /// Returns for how many steps eviction may go on in this turn, if a turn of the core's own thread has so many.
    pub fn eviction_steps(&self, steps: usize) -> usize {
        if self.is_under_way {
            steps.min(EVICTION_STEPS)
        } else {
            steps
        }
    }
}

/// Counts down what a helped turn would cost. Each method returns `None` if that has no bound, or is too much.
struct Budget<'a> {
    core: &'a Core,
    left: usize,
}

impl Budget<'_> {
    fn spend(&mut self, cost: usize) -> Option<()> {
        self.left = self.left.checked_sub(cost)?;
        Some(())
    }

    fn command(&mut self, db: u16, (_, row): Row, args: Args<'_>) -> Option<()> {
        let cost = row.cost(args)?;
        self.spend(args.len() * ARGUMENT)?;
        self.spend(args.iter().map(<[u8]>::len).sum())?;
        let Core { engine, waiters, .. } = self.core;
        let (mut bytes, mut is_awaited) = (0, false);
        // The handler refuses arguments in which no keys can be found.
        let _ = row.for_each_key(args, |at| {
            let (key, place) = (args.get(at), engine.keyspace.locate(args.get(at)));
            // A client that is served goes on with the rest of its pipeline.
            is_awaited |= waiters.has_slot(place.slot);
            let entry = engine.keyspace.find(db, place, key);
            let counted = entry.filter(|entry| cost == Cost::Values || !entry.can_be_pinned());
            bytes += counted.map_or(0, |entry| entry.memory());
        });
        // Each argument behind the key may be a member that is searched for.
        let times = if row.has_always_one_key() { args.len().saturating_sub(2).max(1) } else { 1 };
        self.spend(bytes * times).filter(|()| !is_awaited)
    }

    fn share(&mut self, commands: &Commands) -> Option<()> {
        commands.pieces.iter().enumerate().try_for_each(|(at, piece)| {
            self.command(commands.section_of(at).db(), piece.found().row?, commands.batch.args(at))
        })
    }

    fn shares(&mut self) -> Option<()> {
        self.core.order.tasks().try_for_each(|task| match task {
            Task::Commands(commands) => self.share(commands),
            Task::Seal(_) => Some(()),
            _ => None,
        })
    }

    /// An errand that needs keys of other cores would have to make an entry.
    fn errand(&mut self, errand: &Errand) -> Option<()> {
        let Core { homes, id, .. } = self.core;
        (0..errand.commands.len()).map(|at| errand.commands.args(at)).try_for_each(|args| {
            let (row, mut is_here) = (table().find(args)?, !errand.alone && !errand.is_import);
            self.command(errand.db, row, args)?;
            let _ = row.1.for_each_key(args, |at| is_here &= homes.of(slot::slot_of(args.get(at))) == *id);
            is_here.then_some(())
        })
    }

    fn batch(&mut self, batch: &Batch) -> Option<()> {
        let is_plain = batch.wait.is_none() && batch.work.is_none() && batch.transaction.is_none();
        if !is_plain || batch.atomic || batch.origin == self.core.id {
            return None;
        }
        self.spend(batch.session.watched.as_ref().map_or(0, |watched| watched.keys.len()) * ARGUMENT)?;
        let queued = batch.session.transaction.as_deref().into_iter();
        let queued = queued.flat_map(|queued| (0..queued.len()).map(|at| queued.args(at)));
        let mut commands = queued.chain((batch.next..batch.commands.len()).map(|at| batch.commands.args(at)));
        commands.try_for_each(|args| self.command(batch.session.db, table().find(args)?, args))
    }
}

impl Core {
    /// Returns whether another thread may take a turn at this time, with these messages and the shares that have come.
    pub fn may_be_helped(&self, now: Now, messages: &[(u8, Message)]) -> bool {
        let mut budget = Budget { core: self, left: BUDGET };
        self.is_at_rest(now)
            && budget.spend(self.excess_memory()).is_some()
            && budget.shares().is_some()
            && messages
                .iter()
                .all(|(_, message)| matches!(message, Message::Batch(batch) if budget.batch(batch).is_some()))
    }

    /// Returns whether a turn that [`Core::may_be_helped`] allows may run this errand, too.
    pub fn may_help_with(&self, errand: &Errand) -> bool {
        Budget { core: self, left: BUDGET }.errand(errand).is_some()
    }

    /// Says that the turn which begins next is a helped one.
    pub fn begin_help(&mut self) {
        self.helped = Helped { is_under_way: true, ..Helped::default() };
    }

    /// Returns whether a turn would run nothing but what has just come.
    pub(crate) fn is_at_rest(&self, now: Now) -> bool {
        self.is_calm()
            && self.locks.idle()
            && self.parked.is_empty()
            && self.departures.is_empty()
            && self.loans.are_over()
            && self.tours.are_over()
            && self.searches.is_empty()
            && self.blocked.is_settled()
            && !self.waiters.has_ready()
            && !self.order.has_late_commands()
            && !self.order.is_visited
            && self.order.admits == Admits::All
            && self.roles.pending.is_empty()
            && self.loading.is_none()
            && self.helped.unsealed.is_none()
            && self.next_wait_ms().is_none_or(|at| at > now.unix_ms())
    }

    /// Runs what [`Core::may_be_helped`] has allowed. `last` is the last number from before the shares were taken.
    pub fn run_helped(&mut self, last: u64, messages: &mut Vec<(u8, Message)>, errand: Option<Box<Errand>>) {
        self.engine.facts.totals.helped_turns += 1;
        if !is_planted(Bug::HelperListensFirst) {
            self.catch_up(last);
        }
        messages.drain(..).for_each(|(from, message)| self.handle_message(from, message));
        errand.into_iter().for_each(|errand| self.handle_control(FromControl::Run(errand)));
        self.helped.has_more = self.engine.keyspace.waiting_to_be_freed() > 0 || self.work_some();
        self.helped.is_under_way = false;
    }

    /// Seals a helped turn, and returns true. Shares that have come meanwhile stand before its number, and `take_shares` hands
    /// them over. If one of them has no bound, the seal is left to [`Core::end_helped_turn`], and nothing may leave.
    pub fn seal_helped(&mut self, order: &Order, take_shares: impl FnOnce(&mut Core)) -> bool {
        if !self.needs_number() {
            self.seal_as(None);
            return true;
        }
        self.helped.unsealed = Some(order.draw());
        take_shares(self);
        let is_bounded = Budget { core: self, left: BUDGET }.shares().is_some();
        if is_bounded {
            self.end_helped_turn();
        }
        is_bounded
    }

    /// Seals a helped turn, if one is not sealed. The core's own thread calls this before anything else.
    pub fn end_helped_turn(&mut self) {
        if let Some(number) = self.helped.unsealed.take() {
            self.catch_up(number);
            self.seal_as(Some(number));
        }
    }

    /// Returns whether a helped turn that is sealed has left something for the core's own thread.
    pub fn needs_own_turn(&self) -> bool {
        let sends = !self.replying.is_empty() || !self.outputs.is_empty() || self.has_pushes();
        let has_more = self.helped.has_more || self.hearing.has_more();
        let goes_on = self.is_due_in_order() || !self.runnable.is_empty() || has_more || self.has_leavers();
        !is_planted(Bug::SleepsOnWork) && (sends || goes_on || self.fullness.needs_others)
            || !is_planted(Bug::SleepsOnSend) && self.helped.has_delivered
    }
}
