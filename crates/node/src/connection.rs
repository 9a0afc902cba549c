//! One client's connection, as its own core keeps it.
//!
//!     Ready --commands for other cores--> Away --batch comes home--> Ready
//!     Ready --CLUSTER, CONFIG SET-------> Waiting (the batch is kept here) --answer--> Ready
//!     Away  --batch comes home parked---> Blocked --claimed, or its time is over--> Away
//!     any   --no room for more replies--> Resting (the commands are kept here) --room--> Ready
//!     any   --peer sends nothing more---> half-closed: what was read is executed and answered, then it is closed
//!     any   --peer gone-----------------> gone: what was read is still executed, replies are dropped
//!
//! 1. `input` begins at a command's first byte; it is empty while nothing is left over, so that an idle
//!    connection owns no buffer.
//! 2. At most one send is in flight (`in_flight > 0`); replies gather in `out` meanwhile.
//! 3. While a batch is out, nothing of the connection is executed here: order (rule R8).
//! 4. If the client leaves while its batch waits, `presence.rs` decides whether the rest is executed.

use crate::holdings::{Holdings, Rest};
use crate::message::{Batch, ConnId};
use crate::presence::{Delay, Presence};
use crate::pushes::Unsent;
use crate::relocation::Placement;
use crate::stall::Stall;
use crate::waiters::WaitedKey;
use commands::passing::SMALL;
use commands::Session;
use replication::sync::Shown;
use resp::{OwnedBatch, Partial, Reply};
use slot::Slot;
use std::ops::Range;

/// Input kept for a connection whose commands may not run now, bytes.
pub const INPUT_KEPT: usize = 64 * 1024;
/// Unsent replies above which a connection's commands wait, bytes.
pub const REPLIES_KEPT: usize = 1024 * 1024;
/// Buffers with more spare bytes have pages of their own, which take no memory until they are used.
const MOST_SPARE: usize = 16 << 20;
/// Input that is moved to the front of its buffer at once, bytes.
const MOVED_AT_ONCE: usize = 1024 * 1024;

/// Where the connection's commands are executed now.
#[derive(Debug, Default)]
pub enum Whereabouts {
    /// Here.
    #[default]
    Ready,
    /// A batch travels, tours, waits for a lock or for the end of a pause.
    Away,
    /// The control plane answers the next command of this batch.
    Waiting(Box<Batch>),
    /// The next command of this batch waits for a key (rule R7).
    Blocked(Box<Batch>),
    /// The next command of this batch does not run on this node: the client of a plain port takes it along.
    Stopped(Box<Batch>),
    /// These commands wait for the client to read, or for room for a reply (`core/memory/room.rs`).
    Resting(Box<Rest>),
}

/// A claim that came while the batch was away.
#[derive(Debug)]
pub struct Missed {
    /// The slot of the key.
    pub slot: Slot,
    /// The key.
    pub key: WaitedKey,
    /// Of which wait.
    pub number: u64,
}

/// A big value that is being received straight into its place.
#[derive(Debug)]
pub struct BigValue {
    /// The bytes that have come so far, until the shell is asked for the rest.
    pub buffer: Vec<u8>,
    /// Bytes that make it whole, CRLF included.
    pub whole: usize,
    /// The buffer is with the shell.
    pub asked: bool,
}

/// Bytes that have passed on a connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Moved {
    /// From the client.
    pub received: u64,
    /// To the client, which has taken them.
    pub taken: u64,
}

/// The part of a turn that a connection has left.
#[derive(Clone, Copy, Debug, Default)]
pub struct Share {
    /// The number of the turn, as the core counts them.
    pub round: u64,
    /// So many commands ..
    pub commands: usize,
    /// .. of so many words.
    pub args: usize,
}

/// Bytes received and not executed, from a command's start on. Taking some from the front costs no more than they are,
/// and little at a time, however many are left.
#[derive(Debug, Default)]
pub struct Input {
    bytes: Vec<u8>,
    start: usize,
}

impl Input {
    /// The bytes.
    pub fn as_slice(&self) -> &[u8] {
        &self.bytes[self.start..]
    }

    /// How many they are.
    pub fn len(&self) -> usize {
        self.bytes.len() - self.start
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Puts more behind them.
    pub fn push(&mut self, bytes: &[u8]) {
        if self.start > self.len() && self.bytes.len() + bytes.len() > self.bytes.capacity() {
            self.bytes.drain(..self.start);
            self.start = 0;
        }
        self.bytes.extend_from_slice(bytes);
    }

    /// Drops all but a part of them, and gives back the buffer if it is in no use or far too large. What is empty owns
    /// no memory.
    pub fn keep(&mut self, part: Range<usize>) -> Vec<u8> {
        if part.is_empty() {
            return self.take();
        }
        self.bytes.truncate(self.start + part.end);
        self.start += part.start;
        if self.start <= self.len() || self.len() > MOVED_AT_ONCE {
            return Vec::new();
        }
        if self.bytes.capacity() > 2 * MOVED_AT_ONCE {
            let rest = self.as_slice().to_vec();
            return std::mem::replace(self, Input { bytes: rest, start: 0 }).bytes;
        }
        self.bytes.drain(..self.start);
        self.start = 0;
        Vec::new()
    }

    /// Drops them, and gives back the buffer.
    pub fn take(&mut self) -> Vec<u8> {
        std::mem::take(self).bytes
    }

    /// They alone.
    pub fn into_vec(mut self) -> Vec<u8> {
        self.bytes.drain(..self.start);
        self.bytes
    }

    /// Drops them.
    pub fn clear(&mut self) {
        *self = Input::default();
    }
}

/// Returns the unused bytes in the buffer of long replies. The allocator may have given it pages that are resident already.
#[inline]
pub fn spare_bytes(reply: &Reply) -> usize {
    match reply.copied() {
        ..=SMALL => 0,
        used => (reply.capacity() - used).min(MOST_SPARE),
    }
}

/// The connections of a core.
pub(crate) type Connections = std::collections::HashMap<ConnId, Box<Connection>, relay::BuildIdHasher>;

/// One connection.
#[derive(Debug)]
pub struct Connection {
    /// The connection's name.
    pub id: ConnId,
    /// The client's state. While a batch is out: as it was at the departure.
    pub session: Session,
    /// Received and not executed.
    pub input: Input,
    /// The part of this turn that the connection has left.
    pub share: Share,
    /// The parser's place inside an unfinished command.
    pub partial: Partial,
    /// A value that is received apart.
    pub big: Option<BigValue>,
    /// Replies that the shell has not taken.
    pub out: Reply,
    /// Pushes that come behind the replies.
    pub unsent: Unsent,
    /// Bytes of replies that the shell is sending.
    pub in_flight: usize,
    /// Memory that these take.
    pub in_flight_memory: usize,
    /// The same with the spare bytes of their buffer.
    pub in_flight_capacity: usize,
    /// How long the replies were that were sent last.
    pub last_sent: usize,
    /// Where its commands run.
    pub whereabouts: Whereabouts,
    /// Claims that came while the batch was away.
    pub missed: Vec<Missed>,
    /// The connection's commands wait while so many bytes of replies are unsent.
    pub replies_room: usize,
    /// Receiving stops while more bytes than these wait to be executed.
    pub input_room: usize,
    /// Whether these two are larger than usual, because the client writes before it reads.
    pub has_more_room: bool,
    /// Its passing memory.
    pub holdings: Holdings,
    /// The client is in the core's list of clients that are held back or have more room than usual.
    pub is_looked_at: bool,
    /// The shell's last answer about how many bytes have passed.
    pub moved: Option<Moved>,
    /// When it was first said that the client has taken so much, unix microseconds.
    pub taken_us: u64,
    /// The shell was told to stop receiving.
    pub receive_paused: bool,
    /// The peer is gone, or was told to go: nothing is sent any more.
    pub gone: bool,
    /// The peer is gone by itself, and nobody has stopped what it had sent from running.
    pub runs_on: bool,
    /// The peer sends nothing more, and may still read.
    pub half_closed: bool,
    /// The connection counts among those with commands left to run whose client is gone, or may be.
    pub lingers: bool,
    /// Tells its batch that the client has left.
    pub presence: Presence,
    /// For what the rest of a closed client's commands have waited. With a delay, they run only in batches.
    pub delay: Delay,
    /// Close when all replies are out.
    pub close_after_replies: bool,
    /// When all replies are out the connection is given to the task that feeds replicas.
    pub leaves: bool,
    /// Another client's pushes are sent here: the connection does not move.
    pub is_pinned: bool,
    /// Whether the connection is on the right core.
    pub placement: Placement,
    /// No write that it did on other cores has a higher log number.
    pub highest: u64,
    /// The connection is in the core's list of connections with work left.
    pub runnable: bool,
    /// The connection is in the core's list of connections with replies.
    pub has_replies: bool,
    /// Replies have come while others were being sent.
    pub has_later_replies: bool,
    /// The connection is in the core's list of connections with pushes.
    pub is_pushed: bool,
    /// When it connected, unix microseconds.
    pub since_us: u64,
    /// When it last sent something or took some of its replies, as far as that is known, unix microseconds.
    pub last_us: u64,
    /// Since when it is known not to have logged in although it has to, unix milliseconds.
    pub stranger_since_ms: Option<u64>,
    /// Since when its replies are above the soft limit, unix milliseconds.
    pub above_soft_since_ms: Option<u64>,
    /// Bytes that it has in the core's sum of what clients take.
    pub counted: i64,
    /// How many bytes of what is unsent tell of evicted keys, about.
    pub of_eviction: usize,
    /// When its replies have last waited for the node.
    pub stall: Stall,
}

impl Connection {
    /// A new connection of a client in this state.
    pub fn new(id: ConnId, session: Session, now_us: u64) -> Connection {
        let out = Reply::new(session.protocol);
        Connection {
            id,
            session,
            input: Input::default(),
            share: Share::default(),
            partial: Partial::default(),
            big: None,
            out,
            unsent: Unsent::default(),
            in_flight: 0,
            in_flight_memory: 0,
            in_flight_capacity: 0,
            last_sent: 0,
            whereabouts: Whereabouts::Ready,
            missed: Vec::new(),
            replies_room: REPLIES_KEPT,
            input_room: INPUT_KEPT,
            has_more_room: false,
            holdings: Holdings::default(),
            is_looked_at: false,
            moved: None,
            taken_us: 0,
            receive_paused: false,
            gone: false,
            runs_on: false,
            half_closed: false,
            lingers: false,
            presence: Presence::default(),
            delay: Delay::None,
            close_after_replies: false,
            leaves: false,
            is_pinned: false,
            placement: Placement::default(),
            highest: 0,
            runnable: false,
            has_replies: false,
            has_later_replies: false,
            is_pushed: false,
            since_us: now_us,
            last_us: now_us,
            stranger_since_ms: None,
            above_soft_since_ms: None,
            counted: 0,
            of_eviction: 0,
            stall: Stall::default(),
        }
    }

    /// Whether CLIENT LIST shows it. Whoever sees a client leave the list can rely on its commands having run.
    pub fn is_listed(&self) -> bool {
        !self.gone || self.runs_on
    }

    /// Whether its commands may be executed here now.
    pub fn is_ready(&self) -> bool {
        matches!(self.whereabouts, Whereabouts::Ready)
    }

    /// Whether nothing of it is under way: what waits for a key may wait for ever.
    pub fn is_idle(&self) -> bool {
        matches!(self.whereabouts, Whereabouts::Ready | Whereabouts::Blocked(_) | Whereabouts::Stopped(_))
    }

    /// Whether its commands wait for it to read replies, or receiving has stopped, and nothing that the core does by
    /// itself will change that.
    pub fn is_held_back(&self) -> bool {
        let waits_for_reader = match self.half_closed {
            true => self.output_bytes() > 0,
            false => self.waits_for_reader(),
        };
        !self.gone && !self.close_after_replies && !self.runnable && (waits_for_reader || self.receive_paused)
    }

    /// Takes back the room that the client has got beyond the usual, which is so many bytes of `replies`.
    pub fn take_usual_room(&mut self, replies: usize) {
        (self.replies_room, self.input_room, self.has_more_room) = (replies, INPUT_KEPT, false);
    }

    /// Whether it has commands that wait until it has read some of its replies.
    pub fn waits_for_reader(&self) -> bool {
        let has_commands = if self.is_ready() { !self.input.is_empty() } else { self.runs_here() };
        has_commands && !self.has_read_enough()
    }

    /// Whether the client has more to send, and reads nothing meanwhile.
    pub fn writes_before_reading(&self) -> bool {
        self.receive_paused && !self.holdings.is_starved && self.waits_for_reader()
    }

    /// Whether so few replies are unsent that its commands may run.
    #[inline]
    pub fn has_read_enough(&self) -> bool {
        self.gone || self.output_bytes() < self.replies_room
    }

    /// Whether its next command is at the connection.
    pub fn runs_here(&self) -> bool {
        matches!(self.whereabouts, Whereabouts::Ready | Whereabouts::Resting(_))
    }

    /// Whether it waits for something that another client or another node has to do.
    pub fn waits_for_others(&self) -> bool {
        matches!(
            self.whereabouts,
            Whereabouts::Blocked(_) | Whereabouts::Waiting(_) | Whereabouts::Stopped(_)
        )
    }

    /// Whether the node may close it for the memory that it takes.
    pub fn may_be_evicted(&self) -> bool {
        !self.session.no_evict && !self.gone && !self.leaves
    }

    /// Notes that so many bytes are reserved for the first of the commands that rest.
    pub fn reserve_for_rest(&mut self, bytes: usize) {
        if let Whereabouts::Resting(rest) = &mut self.whereabouts {
            (rest.needs, self.session.reply_room) = (0, bytes);
        }
    }

    /// Takes the commands that rest, if they may go on.
    pub fn take_rest(&mut self) -> Option<OwnedBatch> {
        let may_go_on = self.has_read_enough();
        match std::mem::take(&mut self.whereabouts) {
            Whereabouts::Resting(rest) if rest.needs == 0 && may_go_on => return Some(rest.commands),
            other => self.whereabouts = other,
        }
        None
    }

    /// Whether what it sends next makes a long command or a long transaction longer.
    pub fn grows_input(&self) -> bool {
        let is_receiving = match &self.big {
            Some(big) => !big.asked,
            None => self.is_ready() && !self.runnable && self.has_read_enough(),
        };
        is_receiving && !self.gone && !self.close_after_replies && self.input_memory() > INPUT_KEPT
    }

    /// Bytes of a big value that have not come, and that the shell was not asked for.
    pub fn unasked_bytes(&self) -> usize {
        self.big.as_ref().filter(|big| !big.asked).map_or(0, |big| big.whole - big.buffer.len())
    }

    /// Bytes of its commands that are not answered, with all of a big value that has begun, and of the keys that it watches.
    #[inline]
    pub fn input_memory(&self) -> usize {
        let of_transaction = self.session.queue_capacity() + self.session.watched_memory();
        self.query_bytes() + self.unasked_bytes() + of_transaction + self.holdings.departed
    }

    /// Bytes of its replies, with those that are reserved for the next one. Pushes that are kept by reference are not among them.
    #[inline]
    pub fn reply_memory(&self) -> usize {
        let reserved = if self.waits_for_others() { 0 } else { self.session.reply_room };
        let in_flight = if self.in_flight > 0 { self.in_flight_capacity } else { 0 };
        in_flight + self.out.memory() + spare_bytes(&self.out) + reserved
    }

    /// Bytes of the replies that are made and not sent.
    #[inline]
    pub fn made_memory(&self) -> usize {
        self.out.memory() + if self.in_flight > 0 { self.in_flight_memory } else { 0 }
    }

    /// Whether the shell is receiving a big value.
    pub fn receives_apart(&self) -> bool {
        self.big.as_ref().is_some_and(|big| big.asked)
    }

    /// Bytes received and not executed. A value that the shell receives counts whole: its buffer is that long from the start.
    pub fn query_bytes(&self) -> usize {
        let arriving =
            self.big.as_ref().map_or(0, |big| if big.asked { big.whole } else { big.buffer.len() });
        self.input.len() + self.partial.received_big_bytes() + arriving
    }

    /// Bytes that the client takes, about, as `maxmemory-clients` and CLIENT LIST count them.
    pub fn memory(&self) -> usize {
        size_of::<Connection>() + self.query_bytes() + self.output_memory() + self.session.memory()
    }

    fn output_memory(&self) -> usize {
        self.made_memory() + self.unsent.bytes()
    }

    /// Returns the part of [`Connection::memory`] that grows while replies wait.
    pub fn buffers(&self) -> usize {
        self.input.len() + self.output_memory()
    }

    /// Returns the part of [`Connection::memory`] that does not count for `maxmemory`.
    pub fn excused_memory(&self, may_be_held: bool) -> usize {
        let unjudged = if may_be_held { self.stall.unjudged(self.buffers()) } else { 0 };
        self.memory_of_eviction().max(self.stall.excused(self.buffers())).max(unjudged)
    }

    /// Notes that a tick has told whether the replies that the shell has are held.
    pub fn judge_buffers(&mut self) {
        let are_new = self.in_flight == 0 && !self.out.is_empty();
        self.stall.handle_judged(if are_new { self.input.len() } else { self.buffers() });
    }

    /// Returns the part of [`Connection::memory`] that news of evicted keys take, with the spare room of their buffers.
    fn memory_of_eviction(&self) -> usize {
        match self.of_eviction {
            0 => 0,
            bytes => self.output_memory().saturating_sub(self.output_bytes().saturating_sub(bytes)),
        }
    }

    /// Takes the replies that a batch has so far.
    pub fn take_replies(&mut self, batch: &mut Batch) {
        self.out.append(batch.reply.take_segments());
        batch.room.claim = Default::default();
        self.session.shown.add(std::mem::take(&mut batch.session.shown));
    }

    /// Takes the client's state from its batch. What the replies show stays with the replies.
    pub fn take_session(&mut self, session: Session) {
        self.session = Session { shown: self.session.shown, ..session };
    }

    /// Returns what the replies show that are about to be sent. Pushes that stay behind may show the same.
    #[inline]
    pub fn take_shown(&mut self) -> Shown {
        match self.unsent.is_empty() {
            true => std::mem::take(&mut self.session.shown),
            false => self.session.shown,
        }
    }

    /// Notes that the send in flight has ended.
    pub fn end_send(&mut self) {
        if self.of_eviction > 0 {
            // Nobody knows which bytes were news of evicted keys, so these keep their part.
            let before = self.output_bytes().max(1) as u128;
            let left = (self.output_bytes() - self.in_flight) as u128;
            self.of_eviction = (self.of_eviction as u128 * left / before) as usize;
        }
        self.last_sent = std::mem::take(&mut self.in_flight);
    }

    /// Bytes of replies and pushes not yet sent.
    pub fn output_bytes(&self) -> usize {
        self.out.len() + self.in_flight + self.unsent.bytes()
    }
}
