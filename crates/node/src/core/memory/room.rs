//! Slows clients down to the room that `maxmemory` leaves for their input and their replies (`commands::passing`).
//!
//! ```text
//!     a read's reply does not fit, or many replies are unsent --> the commands rest at the connection --.
//!     a long value or transaction has no room --> it stays in its socket ------------------------------+--> the core's queue
//!     there is room, or the first of the queue gets the pass --> the bytes are claimed, and the client goes on <--'
//! ```
//!
//! 1. Whatever waits for room waits at its connection, and holds no lock. The replies before it are sent meanwhile.
//! 2. Short commands with short replies never wait.
//! 3. Clients that hold memory and do nothing are closed when others need it (`hoarders.rs`), so each wait ends.

use crate::connection::{spare_bytes, Connection, Whereabouts, REPLIES_KEPT};
use crate::core::Core;
use crate::holdings::{Holdings, Rest};
use crate::message::{Batch, ConnId};
use crate::output::Output;
use crate::wait::Event;
use commands::passing::{Claim, Overdrawn, Passing, Use, SMALL};
use resp::{Mark, OwnedBatch};
use std::collections::VecDeque;
use std::sync::Arc;

/// How often a core with waiting clients looks whether other cores have made room, milliseconds.
const LOOK_MS: u64 = 2;
/// How many waiting clients a turn looks at.
const SERVED_A_TURN: usize = 16;
/// How many bytes of values the commands of one client may show at once without a way to wait for room.
const UNCHECKED_BYTES: usize = 4 << 20;
/// For so many ticks after input was last short of room, the shell receives sparingly.
const SPARING_TICKS: u8 = 10;

/// The clients of a core that wait for room.
#[derive(Debug, Default)]
pub(crate) struct RoomQueue {
    clients: VecDeque<ConnId>,
    /// Whether the node knows that some wait here.
    is_known: bool,
    /// Whether the clients of the queue are being looked at.
    is_serving: bool,
    /// Counts the looks at the clients behind the first ones.
    later_looks: usize,
    turn: PassTurn,
    /// The bytes of the node's largest collection at the last tick.
    largest_value: usize,
    /// Whether less than half of the room is left, so that clients get less of it.
    is_tight: bool,
    /// Whether the gate `overdrawn` has opened, and its commands are yet to be woken.
    has_opened: bool,
    /// For how many more ticks the shell receives sparingly.
    sparing_ticks: u8,
    /// The replies that the shell was sending to clients that are gone. It frees them before the next tick.
    of_closed: Claim,
    /// [`RoomQueue::replies_kept`] while the room is tight.
    small: usize,
}

/// Whether a core's queue may take the pass. The core that frees it sees that first, and would otherwise keep it from the others.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum PassTurn {
    #[default]
    Due,
    /// The queue has had the pass last.
    Had,
    /// The pass is left to other cores until this time, unix milliseconds.
    LeftUntil(u64),
}

impl PassTurn {
    fn is_due(self) -> bool {
        self == PassTurn::Due
    }

    fn review(&mut self, is_free: bool, are_others_waiting: bool, now_ms: u64) {
        *self = match *self {
            _ if !are_others_waiting => PassTurn::Due,
            PassTurn::Had if is_free => PassTurn::LeftUntil(now_ms + 2 * LOOK_MS),
            PassTurn::LeftUntil(at_ms)
                if !is_free || now_ms.abs_diff(at_ms) > 2 * LOOK_MS || now_ms >= at_ms =>
            {
                PassTurn::Due
            }
            turn => turn,
        };
    }
}

impl RoomQueue {
    /// Returns whether less than half of the room is left.
    #[inline]
    pub fn is_tight(&self) -> bool {
        self.is_tight
    }

    /// Returns how many commands that may have long replies a client can run without a way to wait for room.
    #[inline]
    pub fn unchecked_commands(&self, holdings: &Holdings) -> usize {
        match self.is_tight || !holdings.expects_short_replies() {
            true => 0,
            false => UNCHECKED_BYTES / self.largest_value.max(1),
        }
    }

    /// Returns whether the next tick ends something.
    pub fn needs_ticks(&self) -> bool {
        self.sparing_ticks > 0 || self.of_closed.bytes() > 0
    }

    /// Returns how many bytes of replies a client may leave unread before its commands wait.
    #[inline]
    pub fn replies_kept(&self) -> usize {
        match self.is_tight {
            true => self.small,
            false => REPLIES_KEPT,
        }
    }

    /// Returns whether a client gets so many more `bytes` for its input or its replies, or the pass instead.
    fn admits(&self, connection: &mut Connection, passing: &Arc<Passing>, of: Use, bytes: usize) -> bool {
        let (room, all) = match of {
            Use::Input if connection.session.queue_capacity() > SMALL => {
                (passing.room_for_queues(), connection.input_memory())
            }
            Use::Input => (passing.room_for_input(), connection.input_memory()),
            _ => (passing.room(), bytes),
        };
        let is_first = self.clients.is_empty()
            && if self.is_serving { self.turn.is_due() } else { !passing.is_awaited() };
        let may_take_pass = is_first && connection.runs_here();
        connection.holdings.has_pass()
            || bytes as i64 <= room
            || passing.has_reserve_for(of, all, bytes)
            || may_take_pass && connection.holdings.take_pass(passing)
    }

    fn add(&mut self, connection: &mut Connection) {
        if !std::mem::replace(&mut connection.holdings.is_queued, true) {
            self.clients.push_back(connection.id);
        }
    }
}

impl Core {
    /// Returns in how many milliseconds the core wants to look for room again.
    pub(crate) fn next_look_for_room_ms(&self) -> Option<u64> {
        let waits = !self.room.clients.is_empty()
            || self.room.is_known
            || self.engine.gates().overdrawn != Overdrawn::No;
        (waits || self.room.has_opened).then_some(LOOK_MS)
    }

    /// At the beginning of a turn: lets the clients go on for which there is room.
    #[inline]
    pub(crate) fn look_at_room(&mut self) {
        self.review_room();
        if !self.room.clients.is_empty() || self.room.is_known {
            self.serve_room_queue();
        }
        if std::mem::take(&mut self.room.has_opened) {
            self.wake(Event::GateOpened);
            self.run_ready();
        }
    }

    /// Takes into account what has been claimed or given back.
    #[inline]
    pub(crate) fn review_room(&mut self) {
        let was_overdrawn = self.engine.gates().overdrawn;
        self.engine.review_reply_room(self.active_cores());
        self.room.has_opened |= self.engine.gates().overdrawn < was_overdrawn;
        self.room.is_tight = false;
        if self.has_memory_limit() {
            let node = &self.engine.facts().node;
            let (room, most) = (node.passing.room(), node.passing.most());
            (self.room.is_tight, self.room.small) = (room < most / 2, node.scale.of(SMALL));
            if node.passing.room_for_input() < most / 4
                && std::mem::replace(&mut self.room.sparing_ticks, SPARING_TICKS) == 0
            {
                self.outputs.push_back(Output::ShortOfMemory(true));
            }
        }
    }

    /// At a tick: ends what holds only for a while, and compares the sizes of values with the other cores.
    pub(crate) fn age_room(&mut self) {
        if self.cores > 1 && self.engine.reply_room().is_bounded() && !self.locks.exclusive() {
            let passing = &self.engine.facts().node.passing;
            self.room.largest_value =
                passing.exchange_largest(self.id, self.engine.keyspace.largest_collection());
        }
        if self.has_memory_limit() && !self.room.is_tight {
            self.engine.facts().node.passing.long_kinds().clear();
        }
        self.room.of_closed = Claim::default();
        if self.room.sparing_ticks == 1 {
            self.outputs.push_back(Output::ShortOfMemory(false));
        }
        self.room.sparing_ticks = self.room.sparing_ticks.saturating_sub(1);
    }

    /// Goes on claiming the replies that the shell has of a connection that ends.
    pub(crate) fn claim_closed(&mut self, connection: &Connection) {
        if connection.in_flight > 0 && connection.holdings.bytes() > 0 {
            // The others keep their room meanwhile, if this client has had the pass.
            let most = self.facts().node.passing.most() as usize / 2;
            let bytes = self.room.of_closed.bytes() + connection.in_flight_capacity.min(most);
            self.room.of_closed.hold(&self.engine.facts().node.passing, Use::Replies, bytes);
        }
    }

    #[cold]
    fn serve_room_queue(&mut self) {
        // Clients that still find no room are queued again, in the same order.
        let passing = Arc::clone(&self.facts().node.passing);
        let (was_free, are_others_waiting) =
            (passing.is_pass_free(), passing.waiting_cores() > self.room.is_known.into());
        self.room.turn.review(was_free, are_others_waiting, self.engine.now().unix_ms());
        self.room.is_serving = true;
        let mut later = std::mem::take(&mut self.room.clients);
        for conn in later.drain(..later.len().min(SERVED_A_TURN)) {
            let Some(mut connection) = self.connections.remove(&conn) else { continue };
            connection.holdings.is_queued = false;
            self.put_back(connection);
        }
        self.room.clients.drain(..).rev().for_each(|conn| later.push_front(conn));
        (self.room.clients, self.room.is_serving) = (later, false);
        if was_free && !passing.is_pass_free() && self.room.turn.is_due() {
            self.room.turn = PassTurn::Had;
        }
        // The others keep their places, and are looked at in turn: there may be room for their smaller needs.
        let behind = self.room.clients.len().saturating_sub(SERVED_A_TURN);
        for _ in 0..behind.min(SERVED_A_TURN) {
            self.room.later_looks += 1;
            let conn = self.room.clients[SERVED_A_TURN + self.room.later_looks % behind];
            self.connections.remove(&conn).into_iter().for_each(|connection| self.put_back(connection));
        }
        let has_some = !self.room.clients.is_empty();
        if std::mem::replace(&mut self.room.is_known, has_some) != has_some {
            passing.note_waiting(has_some);
        }
    }

    /// Brings the claims of a connection up to date, and decides whether it goes on.
    #[inline]
    pub(crate) fn settle_holdings(&mut self, connection: &mut Connection) {
        let is_plain =
            connection.holdings.is_empty() && !matches!(connection.whereabouts, Whereabouts::Resting(_));
        if is_plain && !self.engine.reply_room().is_bounded() && connection.replies_room >= REPLIES_KEPT {
            return;
        }
        if !connection.has_more_room {
            connection.replies_room = self.room.replies_kept();
        }
        if connection.is_ready() {
            (connection.holdings.departed, connection.session.reply_room) = (0, 0);
        }
        if !is_plain || connection.input_memory() > SMALL || connection.reply_memory() > SMALL {
            self.settle_long_holdings(connection);
        }
    }

    #[inline(never)]
    fn settle_long_holdings(&mut self, connection: &mut Connection) {
        let passing = &self.engine.facts().node.passing;
        let (input, replies) = (connection.input_memory(), connection.reply_memory());
        connection.holdings.review_pass(input, replies);
        if connection.waits_for_others() {
            connection.holdings.give_pass_back();
        } else if replies as i64 > passing.most() / 2 && !passing.is_awaited() {
            // A reply that could not wait must not take the room of all others.
            connection.holdings.take_pass(passing);
        }
        let coming = connection.unasked_bytes();
        connection.holdings.hold(passing, input - coming, replies);
        if connection.holdings.is_starved {
            // The client has waited for the node, and was neither idle nor slow.
            connection.last_us = self.engine.now().unix_us;
        }
        connection.holdings.is_starved =
            connection.grows_input() && !self.room.admits(connection, passing, Use::Input, coming);
        if connection.holdings.is_starved && connection.runs_here() {
            self.room.add(connection);
        } else if !connection.holdings.is_starved && coming > 0 {
            self.receiving_big.push(connection.id);
        }
        let needs_more = matches!(&connection.whereabouts, Whereabouts::Resting(rest) if rest.needs > 0);
        // The pass is for one reply. Its holder reads that, and then waits behind the others.
        let may_go_on = connection.has_read_enough()
            && !(needs_more && connection.holdings.has_pass() && connection.made_memory() > SMALL);
        if may_go_on && needs_more && passing.is_awaited() {
            connection.holdings.give_pass_back();
        }
        if let (true, Whereabouts::Resting(rest)) = (may_go_on, &connection.whereabouts) {
            // The value may grow meanwhile, and its reply was only estimated.
            let bytes = rest.needs + rest.needs / 8 + SMALL;
            if rest.needs == 0 {
                self.make_runnable(connection);
            } else if self.room.admits(connection, passing, Use::Replies, bytes) {
                connection.reserve_for_rest(bytes);
                self.make_runnable(connection);
            } else {
                self.room.add(connection);
            }
        }
        let input = if connection.holdings.is_starved { input - coming } else { input };
        connection.holdings.hold(&self.engine.facts().node.passing, input, connection.reply_memory());
        self.review_room();
    }

    /// Keeps commands at their connection, until it may go on and `needs` bytes are reserved for the first reply.
    #[cold]
    pub(crate) fn let_rest(&mut self, connection: &mut Connection, commands: OwnedBatch, needs: usize) {
        if connection.session.gets_pushes() {
            // A cache must not get a value without the news that it has changed.
            self.push_unsent(connection);
        }
        connection.holdings.departed = commands.memory();
        connection.whereabouts = Whereabouts::Resting(Box::new(Rest { commands, needs }));
    }

    /// Runs the commands that rest at a connection, if they may go on.
    #[cold]
    pub(crate) fn end_rest(&mut self, connection: &mut Connection) {
        let Some(commands) = connection.take_rest() else { return };
        if connection.session.gets_pushes() {
            self.push_behind_reply(connection);
            self.push_unsent(connection);
        }
        if !connection.close_after_replies {
            self.execute_owned(connection, commands);
        }
        self.note_replies(connection);
        if !connection.input.is_empty() {
            self.make_runnable(connection);
        }
    }

    /// Claims the replies that a batch has made, and has it take them home if they are many.
    #[inline]
    pub(crate) fn count_replies(&mut self, batch: &mut Batch) {
        if !self.engine.reply_room().is_bounded() {
            return;
        }
        let before = std::mem::replace(&mut batch.room.counted, batch.reply.held());
        if batch.transaction.is_some() && batch.next > 0 && batch.reply.held() > SMALL {
            let (args, queued) = (batch.commands.args(batch.next - 1), batch.commands.memory());
            if self.engine.has_overrun(&mut batch.session, (&batch.reply, before), args, queued) {
                batch.reply.truncate(Mark::default());
            }
        }
        if batch.reply.held() > SMALL {
            let bytes = (batch.reply.held() + spare_bytes(&batch.reply)).saturating_sub(batch.room.reserved);
            batch.room.claim.hold(&self.engine.facts().node.passing, Use::Travelling, bytes);
            self.review_room();
        }
        if batch.reply.held() >= self.room.replies_kept() && batch.may_rest() {
            batch.room.rests.get_or_insert(0);
        }
    }
}
