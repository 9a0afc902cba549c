//! Flow control: slows clients down to what they read, and to the node's buffer budget (`state::flow::budget`).
//!
//! ```text
//!     connection/pace.rs   one connection: whether its commands run, and whether it is read
//!     mod.rs               the connections of a core: their part of the budget, and the reads that wait for memory
//!     limit.rs             `maxmemory-clients`
//! ```
//!
//! 1. A read whose reply does not fit waits at its connection, where it holds no lock. The replies before it are sent meanwhile.
//! 2. At the hard limit of the budget, the largest holders are closed at once.
//! 3. Below it, a client is closed only if it makes no progress for long, while others wait for its memory.
//! 4. The kernel is asked about a client's progress only while that matters.

pub mod limit;

use crate::connection::flow::{Deferred, Flow, spare_bytes};
use crate::connection::pace::{Cause, Moved, Obstacle, REPLIES_KEPT, Stopped, Verdict};
use crate::connection::{Connection, Connections, Whereabouts};
use crate::ids::ConnId;
use crate::message::batch::Batch;
use crate::message::presence::Delay;
use crate::output::Output;
use engine::Engine;
use resp::{Mark, OwnedBatch, Reply};
use state::flow::budget::{Buffers, Holding, LITTLE, Overdrawn, SMALL};
use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};

/// How often a core with waiting clients looks whether other cores have given memory back, milliseconds.
const BUDGET_LOOK_MS: u64 = 2;
/// How often the progress of clients under back-pressure is looked at, milliseconds.
const PROGRESS_LOOK_MS: u64 = 10;
/// Replies that are kept for a client that does not read, bytes, unless `client-output-buffer-limit` allows more.
const REPLIES_MOST: usize = 1 << 30;
/// Rule 3: the ticks without progress after which the holders of the largest replies are closed, and those for all others.
const PATIENCE: u32 = 100;
const LONG_PATIENCE: u32 = 600;
/// When the wait for memory has stood still for so many ticks, a cache evicts more keys for replies. That is longer than the usual pause
/// of a client, and shorter than [`PATIENCE`].
const OVERDUE_TICKS: u32 = 70;
/// For so many ticks the budget still counts as tight when it is not any more.
const TIGHT_TICKS: u8 = 10;
/// How many bytes of values the commands of one client may show at once without a way to wait for memory.
const UNCHECKED_BYTES: usize = 4 << 20;
/// After so many commands without a reply of so many bytes, a client is expected to get none.
const SHORT_RUN: usize = 256;
const LONG_REPLY: usize = 256 << 10;

impl Batch {
    /// Whether the batch may take its next command back to its connection, to wait there for memory.
    pub fn may_defer(&self) -> bool {
        let is_of_client = self.conn.errand().is_none() && self.conn.inquiry().is_none();
        let has_begun = self.session.in_exec || self.wait.is_some() || self.work.is_some();
        is_of_client && !has_begun && !self.atomic && self.transaction.is_none()
    }

    /// Takes the commands that have not run, if they are to wait at the connection.
    #[inline]
    pub fn take_deferred(&mut self) -> Option<Deferred> {
        let needs = self.flow.defers.filter(|_| self.next < self.commands.len())?;
        let mut commands = OwnedBatch::new();
        (self.next..self.commands.len()).for_each(|at| commands.push(self.commands.args(at)));
        Some(Deferred { commands, needs })
    }
}

/// The flow control of a core.
#[derive(Debug, Default)]
pub struct FlowControl {
    /// The clients that are under back-pressure, or have got more than usual, and when they are looked at next.
    watched: Vec<ConnId>,
    look_at_ms: Option<u64>,
    /// The clients that wait for memory, by their tickets, each with the bytes that it needs. Some may have gone.
    line: BTreeMap<u64, (ConnId, usize)>,
    /// The first ticket of the node at the last tick, and for how many ticks it has been that.
    first: (u64, u32),
    /// For how many more ticks the budget counts as tight, and whether the shell knows that it is.
    tight_ticks: u8,
    has_told_tight: bool,
    /// The bytes up to which a reply is short.
    short: usize,
    /// The bytes of the node's largest collection at the last tick.
    largest_value: usize,
    /// The cores that have to be woken, because they have clients to close, one bit each.
    pub cores_with_victims: u64,
}

impl FlowControl {
    /// Returns whether the budget is tight. Clients get smaller buffers then.
    #[inline]
    pub fn is_tight(&self) -> bool {
        self.tight_ticks > 0
    }

    /// Returns how many bytes of replies a client may leave unread before its commands wait.
    #[inline]
    pub fn replies_kept(&self) -> usize {
        match self.is_tight() {
            true => self.short,
            false => REPLIES_KEPT,
        }
    }

    /// Returns how many commands that may have long replies a client can run without a way to wait for memory.
    #[inline]
    pub fn unchecked_commands(&self, flow: &Flow) -> usize {
        match self.is_tight() || flow.short_run < SHORT_RUN {
            true => 0,
            false => UNCHECKED_BYTES / self.largest_value.max(1),
        }
    }

    /// Returns how many clients wait for memory at their connections.
    pub fn waiting(&self) -> usize {
        self.line.len()
    }

    /// Returns when flow control wants a turn at the latest, unix milliseconds.
    pub fn next_look_ms(&self, engine: &Engine) -> Option<u64> {
        let waits = !self.line.is_empty() || engine.gates().overdrawn != Overdrawn::No;
        waits.then(|| engine.now().unix_ms() + BUDGET_LOOK_MS).into_iter().chain(self.look_at_ms).min()
    }

    /// Takes into account what any core has claimed or given back.
    #[inline]
    pub fn review(&mut self, engine: &mut Engine) {
        if engine.review_reply_room().is_some_and(|balance| balance.is_tight()) {
            (self.tight_ticks, self.short) = (TIGHT_TICKS, engine.reply_room().short());
        }
    }

    /// Returns the news for the shell, if the budget has become tight or has ceased to be.
    #[inline]
    pub fn poll_output(&mut self) -> Option<Output> {
        let is_tight = self.is_tight();
        (std::mem::replace(&mut self.has_told_tight, is_tight) != is_tight)
            .then_some(Output::ShortOfMemory(is_tight))
    }

    /// Brings a connection's part of the budget up to date. Returns [`Verdict::Run`] if its deferred commands may go on.
    #[inline]
    pub fn settle(&mut self, connection: &mut Connection, engine: &mut Engine) -> Verdict {
        connection.flow.pace.set_usual(self.replies_kept());
        if connection.is_ready() {
            (connection.flow.departed, connection.session.reply_room, connection.flow.ticket) = (0, 0, None);
            if connection.output_bytes() == 0 {
                (connection.session.has_popped, connection.session.freed) = (false, 0);
            }
        }
        if engine.reply_room().is_bounded() || connection.flow.holding.buffers().is_some() {
            self.count(connection, engine);
        }
        match connection.whereabouts {
            Whereabouts::Deferred(_) => self.review_deferred(connection, engine),
            _ => Verdict::Wait,
        }
    }

    /// Claims what a connection holds.
    #[inline]
    pub fn count(&mut self, connection: &mut Connection, engine: &mut Engine) {
        let buffers = connection.buffers();
        if buffers.bytes() > SMALL || connection.flow.holding.buffers().is_some() {
            connection.flow.holding.hold(&engine.facts().node.budget, buffers);
            if buffers.replies + buffers.shared > LONG_REPLY {
                connection.flow.short_run = 0;
            }
            self.review(engine);
        }
    }

    /// Rule 1: reserves the memory for the next reply, or keeps the client in the line.
    #[cold]
    fn review_deferred(&mut self, connection: &mut Connection, engine: &mut Engine) -> Verdict {
        if !connection.has_read_enough() {
            connection
                .flow
                .ticket
                .take()
                .into_iter()
                .for_each(|ticket| _ = self.line.remove(&ticket.number()));
            return Verdict::Wait;
        }
        let Whereabouts::Deferred(deferred) = &mut connection.whereabouts else { return Verdict::Wait };
        if deferred.needs > 0 {
            let budget = &engine.facts().node.budget;
            let number = connection.flow.ticket.get_or_insert_with(|| budget.line.join()).number();
            let is_let_in = number == budget.line.first() && budget.balance().lets_first_go(deferred.needs);
            if !is_let_in && deferred.needs > engine.reply_room().first_try() {
                self.line.insert(number, (connection.id, deferred.needs));
                return Verdict::Wait;
            }
            // The value may grow meanwhile, and its reply was only estimated.
            let needs = std::mem::take(&mut deferred.needs);
            connection.session.reply_room = needs + needs / 8 + SMALL;
            self.count(connection, engine);
            self.line.remove(&number);
            connection.flow.ticket = None;
            connection.inherit(Delay::Memory(Reverse(connection.flow.deferred_ms)), engine.now());
        }
        Verdict::Run
    }

    /// Takes the next client out of the line for which there is memory, if its ticket is `from` or a later one.
    pub fn next_served(&mut self, from: &mut u64, engine: &Engine) -> Option<ConnId> {
        let budget = &engine.facts().node.budget;
        let (first, of_others) = (budget.line.first(), engine.reply_room().first_try());
        let (&number, &(conn, _)) = self.line.range(*from..).find(|&(&number, &(_, needs))| {
            number < first || needs <= of_others || number == first && budget.balance().lets_first_go(needs)
        })?;
        self.line.remove(&number);
        *from = number + 1;
        Some(conn)
    }

    /// Claims the replies that a batch has made, and has it take them home if they are many.
    #[inline]
    pub fn count_batch(&mut self, batch: &mut Batch, engine: &mut Engine) {
        if !engine.reply_room().is_bounded() {
            return;
        }
        let before = std::mem::replace(&mut batch.flow.counted, batch.reply.held());
        if batch.transaction.is_some() && batch.next > 0 && batch.reply.held() > SMALL {
            let args = batch.commands.args(batch.next - 1);
            if engine.has_overrun(&mut batch.session, (&batch.reply, before), args) {
                batch.reply.truncate(Mark::default());
            }
        }
        self.count_travelling(&mut batch.flow.holding, (&batch.reply, batch.flow.reserved), engine);
        if batch.reply.held() >= self.replies_kept() && batch.may_defer() {
            batch.flow.defers.get_or_insert(0);
        }
    }

    /// Claims replies that have not reached their connection, but for the bytes that this has `reserved`.
    #[inline]
    pub fn count_travelling(
        &mut self,
        holding: &mut Holding,
        (reply, reserved): (&Reply, usize),
        engine: &mut Engine,
    ) {
        if reply.held() > SMALL {
            let replies = (reply.copied() + spare_bytes(reply)).saturating_sub(reserved);
            let buffers = Buffers { replies, shared: reply.held() - reply.copied(), ..Buffers::default() };
            holding.hold(&engine.facts().node.budget, buffers);
            self.review(engine);
        }
    }

    /// Stops or resumes reading from a connection, and has it closed if it has outgrown its own limits.
    #[inline]
    pub fn balance(
        &mut self,
        connection: &mut Connection,
        engine: &Engine,
        outputs: &mut VecDeque<Output>,
    ) -> Verdict {
        if connection.stage.is_gone() {
            return Verdict::Wait;
        }
        let (conn, read_ahead, settings) = (connection.id, connection.input.len(), engine.settings());
        let waiting =
            if read_ahead > 0 && (!connection.may_run() || connection.runnable) { read_ahead } else { 0 };
        if let Some(pauses) = connection.flow.pace.review_reading(waiting) {
            outputs.push_back(if pauses { Output::PauseReceive(conn) } else { Output::ResumeReceive(conn) });
        }
        if (read_ahead > 0 || !connection.is_ready()) && connection.is_held_back() {
            self.watch(connection, engine);
            let has_heaped_up = !connection.is_ready() || connection.flow.pace.has_input_backlog();
            if has_heaped_up && read_ahead > settings.limits.max_query {
                return Verdict::Close(Cause::QueryLimit);
            }
        }
        let (limit, unsent) = (settings.output_limit_of(&connection.session), connection.output_bytes());
        match connection.flow.pace.exceeds(limit, unsent, engine.now().unix_ms())
            || connection.session.has_overrun
        {
            true => Verdict::Close(Cause::OutputLimit),
            false => Verdict::Wait,
        }
    }

    /// Has a client's progress looked at until it is not under back-pressure any more.
    pub fn watch(&mut self, connection: &mut Connection, engine: &Engine) {
        if !std::mem::replace(&mut connection.flow.is_watched, true) {
            self.watched.push(connection.id);
            self.look_at_ms.get_or_insert(engine.now().unix_ms() + PROGRESS_LOOK_MS);
        }
    }

    /// Asks the shell about the progress of the clients under back-pressure, if it is time.
    #[inline]
    pub fn ask_for_progress(
        &mut self,
        connections: &mut Connections,
        now_ms: u64,
        outputs: &mut VecDeque<Output>,
    ) {
        if self.look_at_ms.is_none_or(|at_ms| at_ms > now_ms) {
            return;
        }
        let usual = self.replies_kept();
        self.watched.retain(|conn| {
            let Some(connection) = connections.get_mut(conn) else { return false };
            if connection.is_held_back() {
                outputs.push_back(Output::AskMoved(*conn));
            } else if connection.is_ready() && connection.output_bytes() < usual {
                connection.flow.pace.reset(usual);
                connection.flow.is_watched = false;
            }
            connection.flow.is_watched
        });
        self.look_at_ms = (!self.watched.is_empty()).then_some(now_ms + PROGRESS_LOOK_MS);
    }

    /// Takes the shell's answer about a client's progress.
    pub fn handle_moved(&mut self, connection: &mut Connection, moved: Moved, engine: &Engine) -> Verdict {
        let (now_us, is_subscriber) = (engine.now().unix_us, !connection.unsent.is_empty());
        if connection.flow.pace.handle_moved(moved, is_subscriber, self.replies_kept(), now_us) {
            connection.last_us = now_us;
        }
        if self.is_tight()
            && patience(connection, engine).is_some_and(|it| connection.flow.pace.still_ticks() >= it)
        {
            return Verdict::Close(Cause::Budget);
        }
        if !connection.is_held_back() {
            return Verdict::Wait;
        }
        let obstacle = match connection.whereabouts {
            _ if connection.placement.is_leaving() => Obstacle::Node,
            _ if connection.waits_for_reader() => Obstacle::Reader,
            Whereabouts::Away if engine.gates().wait_for_node() => Obstacle::Node,
            Whereabouts::Blocked(_) => Obstacle::Key,
            _ => Obstacle::Other,
        };
        // A client that has not logged in gets errors, which are short, and must not cost any keys.
        let is_admitted = connection.session.is_admitted(engine.config().users());
        let most_unsent = REPLIES_MOST.max(engine.settings().output_limits.normal.hard_bytes as usize);
        let client = Stopped {
            obstacle,
            unsent: connection.output_bytes(),
            most_unsent: if is_admitted { most_unsent } else { REPLIES_KEPT },
            read_ahead: connection.input.len(),
            is_half_closed: connection.stage.is_half_closed(),
            is_tight: self.is_tight() && is_admitted,
        };
        connection.flow.pace.unblock(client, now_us)
    }

    /// Rule 2: returns the clients of this core that have to be closed.
    pub fn poll_victims(&mut self, engine: &Engine) -> Vec<ConnId> {
        let (budget, here) = (&engine.facts().node.budget, engine.keyspace.setup().core);
        let victims = if budget.balance().excess() > 0 { budget.victims() } else { Vec::new() };
        self.cores_with_victims |=
            victims.iter().fold(0, |cores, seat| cores | 1 << seat.core) & !(1 << here);
        victims.iter().filter(|seat| seat.core == here).map(|seat| ConnId(seat.conn)).collect()
    }

    /// Tells the other cores the size of this one's largest collection, and learns that of theirs.
    pub fn exchange_largest_value(&mut self, engine: &Engine) {
        let (core, bytes) = (engine.keyspace.setup().core, engine.keyspace.largest_collection());
        self.largest_value = engine.facts().node.budget.exchange_largest_value(core, bytes);
    }

    /// A tick. If a pop or a script of this core waits for memory, `gate_ticks` says for how long that gate has been shut.
    pub fn handle_tick(
        &mut self,
        connections: &mut Connections,
        engine: &mut Engine,
        gate_ticks: Option<u32>,
        outputs: &mut VecDeque<Output>,
    ) {
        self.tight_ticks = self.tight_ticks.saturating_sub(1);
        self.review(engine);
        let budget = &engine.facts().node.budget;
        budget.handle_tick();
        let first = budget.line.first();
        self.first = (first, if first == self.first.0 { self.first.1.saturating_add(1) } else { 0 });
        let still_ticks = gate_ticks.max((!self.line.is_empty()).then_some(self.first.1));
        budget.line.handle_tick(
            engine.keyspace.setup().core,
            still_ticks.is_some(),
            still_ticks >= Some(OVERDUE_TICKS),
        );
        if !self.is_tight() {
            return budget.long_kinds.clear();
        }
        for connection in connections.values_mut() {
            // Smaller holders are ranked only while the budget is tight.
            let buffers = connection.buffers();
            connection.flow.holding.hold(budget, buffers);
            let is_up_to_client = connection.in_flight > 0 || connection.is_ready() && !connection.runnable;
            let is_holder = is_up_to_client && buffers.bytes() > LITTLE && buffers.seat.is_some();
            connection.flow.pace.handle_tick(is_holder);
            outputs.extend(is_holder.then_some(Output::AskMoved(connection.id)));
        }
    }
}

/// Rule 3: returns after how many ticks without progress a client is closed, if its memory is needed.
fn patience(connection: &Connection, engine: &Engine) -> Option<u32> {
    let (budget, buffers) = (&engine.facts().node.budget, connection.flow.holding.buffers()?);
    let shared = if budget.has_many_replaced() { buffers.shared } else { 0 };
    let (balance, replies) = (budget.balance(), buffers.replies + buffers.messages + shared);
    let is_awaited = replies > LITTLE && budget.line.is_awaited();
    match is_awaited && !buffers.has_popped && replies as i64 >= balance.largest_holder / 8 {
        true => Some(PATIENCE),
        false => {
            (is_awaited || balance.is_exceeded() && buffers.input + replies > LITTLE).then_some(LONG_PATIENCE)
        }
    }
}
