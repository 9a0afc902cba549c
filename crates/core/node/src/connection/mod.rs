//! One client's connection, as its own core keeps it.
//!
//!     Ready --commands for other cores--> Away --batch comes home--> Ready
//!     Ready --CLUSTER, CONFIG SET-------> Waiting (the batch is kept here) --answer--> Ready
//!     Away  --batch comes home parked---> Blocked --claimed, or its time is over--> Away
//!     any   --no memory for a reply-----> Deferred (the commands are kept here) --memory--> Ready
//!
//! How a connection ends is its [`Stage`].
//!
//! 1. `input` begins at a command's first byte; it is empty while nothing is left over, so that an idle
//!    connection owns no buffer.
//! 2. At most one send is in flight (`in_flight > 0`); replies gather in `out` meanwhile.
//! 3. While a batch is out, nothing of the connection is executed here: order (rule R8).
//! 4. If the client leaves while its batch waits, `message/presence.rs` decides whether the rest is executed.

pub(crate) mod flow;
pub(crate) mod held_pops;
pub(crate) mod pace;
pub(crate) mod placement;
pub(crate) mod stage;
pub(crate) mod unsent;

use crate::connection::flow::{Deferred, Flow, ReplyMemory};
use crate::connection::held_pops::HeldPops;
use crate::connection::placement::Placement;
use crate::connection::stage::Stage;
use crate::connection::unsent::Unsent;
use crate::ids::ConnId;
use crate::message::batch::Batch;
use crate::message::presence::{Delay, Presence};
use crate::message::waiters::WaitedKey;
use commands::Now;
use commands::exec::ClientTraffic;
use replication::sync::Shown;
use resp::{OwnedBatch, Partial, Reply};
use slot::Slot;
use state::clients::Session;
use state::flow::budget::Buffers;
use std::ops::Range;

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
    /// These commands wait for the client to read, or for memory for a reply (`crate::flow`).
    Deferred(Box<Deferred>),
    /// No command runs any more: when all replies are out, the connection is given to the task that feeds replicas.
    HandedOver,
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
    /// Up to how many bytes the shell fills the buffer, while it has that.
    pub asked: Option<usize>,
    /// How many bytes the buffer had when the shell last got it.
    pub filled: usize,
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

/// The connections of a core.
pub(crate) type Connections = rustc_hash::FxHashMap<ConnId, Box<Connection>>;

/// Returns the names of the connections that are chosen.
pub(crate) fn select(connections: &Connections, is_chosen: impl Fn(&Connection) -> bool) -> Vec<ConnId> {
    connections.values().filter(|it| is_chosen(it)).map(|it| it.id).collect()
}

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
    pub in_flight_memory: ReplyMemory,
    /// The pops among these replies, until the shell sends them.
    pub(crate) held_pops: HeldPops,
    /// How long the replies were that were sent last.
    pub last_sent: usize,
    /// What CLIENT LIST shows of its use.
    pub traffic: ClientTraffic,
    /// Where its commands run.
    pub whereabouts: Whereabouts,
    /// Claims that came while the batch was away.
    pub missed: Vec<Missed>,
    /// Its flow control.
    pub flow: Flow,
    /// How far it is from its end.
    pub stage: Stage,
    /// The connection counts among those with commands left to run whose client is gone, or may be.
    pub lingers: bool,
    /// Tells its batch that the client has left.
    pub presence: Presence,
    /// For what the rest of a closed client's commands have waited. With a delay, they run only in batches.
    pub delay: Delay,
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
    /// When it last sent something, unix microseconds.
    pub received_us: u64,
    /// Since when it is known not to have logged in although it has to, unix milliseconds.
    pub stranger_since_ms: Option<u64>,
    /// Bytes that it has in the core's sum of what clients take.
    pub counted: i64,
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
            in_flight_memory: ReplyMemory::default(),
            held_pops: HeldPops::default(),
            last_sent: 0,
            traffic: ClientTraffic::default(),
            whereabouts: Whereabouts::Ready,
            missed: Vec::new(),
            flow: Flow::default(),
            stage: Stage::Open,
            lingers: false,
            presence: Presence::default(),
            delay: Delay::None,
            is_pinned: false,
            placement: Placement::default(),
            highest: 0,
            runnable: false,
            has_replies: false,
            has_later_replies: false,
            is_pushed: false,
            since_us: now_us,
            last_us: now_us,
            received_us: now_us,
            stranger_since_ms: None,
            counted: 0,
        }
    }

    /// Whether CLIENT LIST shows it. Whoever sees a client leave the list can rely on its commands having run.
    pub fn is_listed(&self) -> bool {
        self.stage != Stage::Ended
    }

    /// Whether its commands may be executed here now.
    pub fn is_ready(&self) -> bool {
        matches!(self.whereabouts, Whereabouts::Ready)
    }

    /// Whether nothing of it is under way: what waits for a key may wait for ever.
    pub fn is_idle(&self) -> bool {
        matches!(self.whereabouts, Whereabouts::Ready | Whereabouts::Blocked(_) | Whereabouts::Stopped(_))
    }

    /// Whether its commands may run at this moment.
    #[inline]
    pub fn may_run(&self) -> bool {
        self.is_ready() && self.stage.runs_commands() && self.has_read_enough()
    }

    /// Whether its commands wait for it to read replies, or reading has stopped, and nothing that the core does by
    /// itself will change that.
    pub fn is_held_back(&self) -> bool {
        let waits_for_reader = match self.stage.is_half_closed() {
            true => self.output_bytes() > 0,
            false => self.waits_for_reader(),
        };
        self.stage.is_served() && !self.runnable && (waits_for_reader || self.flow.pace.is_paused())
    }

    /// Whether it has commands that wait until it has read some of its replies.
    pub fn waits_for_reader(&self) -> bool {
        let has_commands = if self.is_ready() { !self.input.is_empty() } else { self.runs_here() };
        has_commands && !self.has_read_enough()
    }

    /// Whether so few replies are unsent that its commands may run.
    #[inline]
    pub fn has_read_enough(&self) -> bool {
        self.flow.pace.may_run(self.output_bytes()) || self.stage.is_gone()
    }

    /// Whether its next command is at the connection.
    pub fn runs_here(&self) -> bool {
        matches!(self.whereabouts, Whereabouts::Ready | Whereabouts::Deferred(_))
    }

    /// Whether it is given to the task that feeds replicas.
    pub fn is_handed_over(&self) -> bool {
        matches!(self.whereabouts, Whereabouts::HandedOver)
    }

    /// Whether the node may close it for the memory that it takes.
    pub fn may_be_evicted(&self) -> bool {
        !self.session.no_evict && !self.stage.is_gone() && !self.is_handed_over()
    }

    /// Notes that the commands of a closed client have waited as long as one before them.
    #[inline]
    pub fn inherit(&mut self, delay: Delay, now: Now) {
        if self.stage.has_left() && delay.is_too_long(now) {
            self.delay = self.delay.max(delay);
        }
    }

    /// Takes the deferred commands, if they may go on.
    pub fn take_deferred(&mut self) -> Option<OwnedBatch> {
        let may_go_on = self.has_read_enough();
        match std::mem::take(&mut self.whereabouts) {
            Whereabouts::Deferred(deferred) if deferred.needs == 0 && may_go_on => {
                return Some(deferred.commands);
            }
            other => self.whereabouts = other,
        }
        None
    }

    /// Returns what it holds of the buffer budget. A big value counts as far as the shell was asked for it.
    #[inline]
    pub fn buffers(&self) -> Buffers {
        let Connection { session, flow, .. } = self;
        let arriving = self.big.as_ref().map_or(0, |big| big.asked.unwrap_or(big.buffer.len()));
        let unparsed = self.input.len() + self.partial.received_big_bytes() + arriving;
        let (made, sending) = (ReplyMemory::of(&self.out), self.sending());
        // A command that waits for another client or another node may do so for ever.
        let is_at_work = self.runs_here() || matches!(self.whereabouts, Whereabouts::Away);
        let reserved = if is_at_work { session.reply_room } else { 0 };
        let pops = session.pops.memory() + self.held_pops.memory();
        Buffers {
            input: unparsed + flow.departed + session.queued_memory() + session.watched_memory(),
            replies: made.own + made.spare + sending.own + sending.spare + reserved + pops,
            shared: made.shared + sending.shared,
            messages: self.unsent.bytes(),
            is_input_backlog: flow.pace.has_input_backlog(),
            is_reply_backlog: flow.pace.has_reply_backlog(),
            has_popped: session.has_popped,
            freed: session.freed,
            seat: self.may_be_evicted().then_some(session.seat),
        }
    }

    #[inline]
    fn sending(&self) -> ReplyMemory {
        match self.in_flight {
            0 => ReplyMemory::default(),
            _ => self.in_flight_memory,
        }
    }

    /// Bytes of the replies that are made and not sent.
    pub fn made_memory(&self) -> usize {
        self.out.memory() + self.sending().own + self.sending().shared
    }

    /// Whether the shell is receiving a big value.
    pub fn receives_apart(&self) -> bool {
        self.big.as_ref().is_some_and(|big| big.asked.is_some())
    }

    /// Bytes received and not executed. A big value counts whole, as in Redis: its buffer is that long from the start.
    pub fn query_bytes(&self) -> usize {
        self.input.len() + self.partial.received_big_bytes() + self.big.as_ref().map_or(0, |big| big.whole)
    }

    /// Bytes that the client takes, about, as `maxmemory-clients` and CLIENT LIST count them.
    pub fn memory(&self) -> usize {
        size_of::<Connection>()
            + self.query_bytes()
            + self.made_memory()
            + self.unsent.bytes()
            + self.session.memory()
    }

    /// Takes the replies that a batch has so far.
    pub fn take_replies(&mut self, batch: &mut Batch) {
        self.out.append(batch.reply.take_segments());
        batch.flow.holding = Default::default();
        self.session.shown.add(std::mem::take(&mut batch.session.shown));
        self.session.pops.append(&mut batch.session.pops);
    }

    /// Takes the client's state from its batch. What the replies show and have popped stays with the replies.
    pub fn take_session(&mut self, session: &mut Session) {
        (session.shown, session.has_passed_throttle) = (self.session.shown, false);
        std::mem::swap(&mut session.pops, &mut self.session.pops);
        std::mem::swap(session, &mut self.session);
    }

    /// Returns what the replies show that are about to be sent. Pushes that stay behind may show the same.
    #[inline]
    pub fn take_shown(&mut self) -> Shown {
        match self.unsent.is_empty() {
            true => std::mem::take(&mut self.session.shown),
            false => self.session.shown,
        }
    }

    /// Bytes of replies and pushes not yet sent.
    pub fn output_bytes(&self) -> usize {
        self.out.len() + self.in_flight + self.unsent.bytes()
    }
}
