//! Connections that move to the core of their keys.
//!
//! A client whose commands all go to one other core pays a hop for each batch. After many such batches in a row its core asks
//! with the next one whether the client may come.
//!
//! ```text
//!     the client's core                             the core of its keys
//!     batch, "may the client come?" --------------> runs it; has time to spare, and room
//!     <--------------------------- replies, "yes" --
//!     commands wait until the replies are out
//!     Output::Detach: the ring gives the socket
//!     Newcomer: connection, socket, unread input --> Output::Adopt: the socket gets a place in the ring; commands run
//! ```
//!
//! 1. No command or reply is lost or overtaken. A connection leaves when none of its commands is under way and all replies
//!    are in the socket. What the client has sent since then travels with the connection, and the new core puts what it
//!    receives behind that.
//! 2. A connection on its way is in no core's list of clients, for some tens of microseconds. A tour that looks at all
//!    clients (CLIENT LIST, CLIENT KILL) and may have met one twice or not at all begins anew: `Core::repeat_tour`. So each
//!    client is listed once, and one that is to be closed is closed as soon as it has arrived.
//! 3. Nothing moves back and forth. A client's first move is quick, its second takes eight seconds of the same core, and each later
//!    one four times as long.
//! 4. The load stays spread. A core takes clients only while it runs for less than half of the time. Those by which it has more
//!    than the core from which they come are its guests, and go back when it gets busy. Otherwise all clients of one busy key would
//!    end up on one core in a quiet hour, and share it in a busy one.
//!
//! It does not matter by which address a client came. A core's own port (`cluster-core-ports`) is where a connection begins:
//! what CLUSTER SLOTS or DBSIZE answer there depends on the address, which stays. Clients of the unix socket, which one core
//! accepts alone, gain most.

use crate::connection::{Connection, Whereabouts, INPUT_KEPT};
use crate::core::Core;
use crate::message::{Batch, ConnId, Message, Tour};
use crate::output::Output;
use commands::subscribers::Seat;
use commands::Gathered;
use std::any::Any;
use std::collections::{HashMap, VecDeque};

/// Batches in a row that ran on the same other core before a client may move there.
const STEADY_BATCHES: u32 = 32;
/// A guest needs so many times as many.
const GUEST_TIMES: u32 = 8;
/// The most guests of a core, and how many go back in a tick.
const GUESTS: usize = 256;
const GUESTS_A_TICK: usize = 32;
/// How long the batches have to go on before a client's first move, microseconds.
const FIRST_US: u64 = 2_000;
/// The same before later moves, if it is multiplied by four for each move so far.
const STEADY_US: u64 = 2_000_000;
/// A core takes clients while its thread ran for less than this part of the last second ..
const RAN: f64 = 0.5;
/// .. and did not sleep for less than this one. A core that exchanges batches with another one waits for a processor for much
/// of its time where others want it, too; that time would be saved by the move.
const AWAKE: f64 = 0.8;
/// So many clients more than the core that they come from a core may have.
const MORE_CLIENTS: usize = 4;

/// Where a batch has been, and whether its client may follow it.
#[derive(Clone, Copy, Debug, Default)]
pub struct Trip {
    /// How often the batch was sent to the core of its next command.
    hops: u8,
    /// The last such core.
    core: u8,
    request: MoveRequest,
}

/// Whether a client may move to the core where its batch runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum MoveRequest {
    #[default]
    None,
    /// The client's core asks. It has so many clients.
    Asked {
        clients: u32,
        may_be_guest: bool,
    },
    Granted {
        as_guest: bool,
    },
}

/// How steadily a connection's commands go to one other core.
#[derive(Clone, Copy, Debug, Default)]
pub struct Pull {
    /// Pieces of input that were begun since the last batch came home. One of them became the next batch, and if there are
    /// more, commands have run elsewhere, too.
    pub pieces: u64,
    /// The other core.
    core: u8,
    /// Batches in a row that ran there and nowhere else.
    batches: u32,
    /// When the first of them came home, unix microseconds.
    since_us: u64,
    /// How often the connection has moved.
    moves: u8,
    /// The core to which a guest goes back.
    guest_from: Option<u8>,
}

/// Connections that leave this core, or have moved.
#[derive(Debug)]
pub(crate) struct Relocation {
    /// After so many batches, and microseconds, a client may move.
    steady: (u32, u64),
    /// Connections whose socket the shell is taking out of the ring, and where they go.
    leaving: HashMap<ConnId, (u8, Box<Connection>)>,
    /// All clients that have left and arrived, in one number. Over all cores these numbers cancel out where no client is on its
    /// way.
    pub crossing: u64,
    /// The clients that have come as guests. Some may have left since.
    guests: VecDeque<ConnId>,
    /// The part of the last tick in which the core did not sleep.
    pub awake: f64,
    /// Whether the shell cannot give sockets away for now.
    is_held: bool,
}

impl Default for Relocation {
    fn default() -> Relocation {
        Relocation {
            steady: (STEADY_BATCHES, STEADY_US),
            leaving: HashMap::new(),
            crossing: 0,
            guests: VecDeque::new(),
            awake: 0.0,
            is_held: false,
        }
    }
}

impl Relocation {
    /// Whether no connection is leaving.
    pub fn is_empty(&self) -> bool {
        self.leaving.is_empty()
    }

    /// How many are leaving. They count as this core's clients.
    pub fn len(&self) -> usize {
        self.leaving.len()
    }
}

/// A connection on its way to another core.
#[derive(Debug)]
pub struct Newcomer {
    /// The connection, with what the client has sent and is not executed.
    pub connection: Box<Connection>,
    /// The connection's socket, as the shell gave it to [`Core::handle_detached`]. The node does not look at it.
    pub socket: Box<dyn Any + Send>,
}

impl Core {
    /// Sets after how many batches in a row, and after how many microseconds, a client may move to the core of its keys. For
    /// tests and the simulator, where little time passes.
    pub fn set_steady(&mut self, batches: u32, us: u64) {
        self.relocation.steady = (batches, us);
    }

    /// Says whether the shell is unable to do [`Output::Detach`] in this turn. Then clients stay where they are.
    #[inline]
    pub fn hold_moves(&mut self, is_held: bool) {
        self.relocation.is_held = is_held;
    }

    /// Returns whether the shell has yet to answer an [`Output::Detach`].
    pub fn awaits_sockets(&self) -> bool {
        !self.relocation.is_empty()
    }

    /// Returns the trip of a new batch of a connection, with the question whether the client may move if it is time to
    /// ask.
    pub(crate) fn trip_of(&self, connection: &Connection) -> Trip {
        let (batches, us) = self.relocation.steady;
        let Pull { batches: done, since_us, moves, .. } = connection.pull;
        let lasted_us = self.engine.now.unix_us.saturating_sub(since_us);
        let is_quick = moves == 0 && done >= STEADY_BATCHES && lasted_us >= FIRST_US;
        let (clients, may_be_guest) = (self.connections.len() as u32, done >= batches * GUEST_TIMES);
        let request = match is_quick || done >= batches && lasted_us >= us << (2 * moves.min(16)) {
            true => MoveRequest::Asked { clients, may_be_guest },
            false => MoveRequest::None,
        };
        Trip { request, ..Trip::default() }
    }

    /// Sends a batch to the core of its next command.
    pub(crate) fn send_on(&mut self, core: u8, mut batch: Box<Batch>) {
        batch.trip.core = core;
        batch.session.may_publish = false;
        batch.trip.hops = batch.trip.hops.saturating_add(1);
        self.send(core, Message::Batch(batch));
    }

    /// A batch goes home from here: says whether its client may come, if it asks.
    pub(crate) fn answer_move_request(&self, trip: &mut Trip) {
        if let MoveRequest::Asked { clients, may_be_guest } = trip.request {
            let (Relocation { guests, awake, .. }, facts) = (&self.relocation, &self.engine.facts);
            let as_guest = self.connections.len() >= clients as usize + MORE_CLIENTS;
            let has_room = !as_guest || may_be_guest && guests.len() < GUESTS && *awake < RAN;
            let has_time = facts.on_cpu < RAN && facts.busy.max(*awake) < AWAKE;
            trip.request =
                if has_room && has_time { MoveRequest::Granted { as_guest } } else { MoveRequest::None };
        }
    }

    /// A batch of this connection is home and has ended: keeps account of where it ran, and lets the connection leave if it
    /// may go there.
    pub(crate) fn note_trip(&mut self, connection: &mut Connection, trip: Trip) {
        let pull = &mut connection.pull;
        let ran_there = trip.hops == 1 && pull.pieces <= 1;
        pull.pieces = 0;
        if !ran_there || pull.batches == 0 || trip.core != pull.core {
            (pull.core, pull.since_us) = (trip.core, self.engine.now.unix_us);
            pull.batches = u32::from(ran_there);
            return;
        }
        pull.batches = pull.batches.saturating_add(1);
        if let (MoveRequest::Granted { as_guest }, true) = (trip.request, may_leave(connection)) {
            leave(connection, trip.core, as_guest.then_some(self.id));
        }
    }

    /// Forgets the guests that are gone. If this core is busy, some of the others go back.
    pub(crate) fn send_guests_back(&mut self) {
        let Core { relocation: Relocation { guests, awake, .. }, connections, .. } = self;
        guests.retain(|conn| connections.contains_key(conn));
        for _ in 0..if *awake < AWAKE { 0 } else { guests.len().min(GUESTS_A_TICK) } {
            let Some(conn) = self.relocation.guests.pop_front() else { break };
            let Some(mut connection) = self.connections.remove(&conn) else { continue };
            let is_free = connection.is_ready() && !connection.runnable && may_leave(&connection);
            if let Some(core) = connection.pull.guest_from.filter(|_| is_free) {
                leave(&mut connection, core, None);
            } else {
                self.relocation.guests.push_back(conn);
            }
            self.put_back(connection);
        }
    }

    /// Keeps a connection here that was about to leave, since its client is gone or does not take its replies. Whether it was.
    pub(crate) fn stay(&mut self, connection: &mut Connection) -> bool {
        if connection.moves_to.take().is_none() {
            return false;
        }
        connection.leaves = false;
        connection.pull.batches = 0;
        connection.whereabouts = Whereabouts::Ready;
        if !connection.input.is_empty() {
            self.make_runnable(connection);
        }
        true
    }

    /// Keeps a connection here that was about to leave, if moves are held. Returns whether it did.
    pub(crate) fn stay_if_held(&mut self, connection: &mut Connection) -> bool {
        self.relocation.is_held && self.stay(connection)
    }

    /// All replies of a connection are out that goes to another core.
    pub(crate) fn detach(&mut self, to: u8, connection: Box<Connection>) {
        self.relocation.crossing ^= mark(&connection);
        self.outputs.push_back(Output::Detach(connection.id));
        self.relocation.leaving.insert(connection.id, (to, connection));
    }

    /// Bytes came for a connection in the very turn in which it began to leave.
    #[cold]
    pub(crate) fn receive_for_leaving(&mut self, conn: ConnId, bytes: &[u8]) {
        if let Some((_, connection)) = self.relocation.leaving.get_mut(&conn) {
            connection.input.push(bytes);
        }
    }

    /// The shell has done [`Output::Detach`]: here is the socket, and what came meanwhile.
    pub fn handle_detached(&mut self, conn: ConnId, socket: Box<dyn Any + Send>, received: &[u8]) {
        let Some((to, mut connection)) = self.relocation.leaving.remove(&conn) else { return };
        self.engine.facts.totals.net_input += received.len() as u64;
        connection.input.push(received);
        // The seal raises `highest`: numbers of what the client wrote here are known to this core alone.
        self.send(to, Message::Newcomer(Box::new(Newcomer { connection, socket })));
    }

    /// The shell has done [`Output::Adopt`]: the connection is this core's under a new name.
    pub fn handle_adopted(&mut self, conn: ConnId, mut connection: Box<Connection>) {
        self.engine.facts.totals.clients_from_cores += 1;
        self.relocation.crossing ^= mark(&connection);
        let (moves, guest_from) = (connection.pull.moves.saturating_add(1), connection.pull.guest_from);
        self.relocation.guests.extend(guest_from.map(|_| conn));
        connection.session.seat = Seat { core: self.id, conn: conn.0 };
        let Connection { session, input, partial, highest, since_us, last_us, .. } = *connection;
        connection = Box::new(Connection {
            input,
            partial,
            highest,
            last_us,
            pull: Pull { moves, guest_from, ..Pull::default() },
            ..Connection::new(conn, session, since_us)
        });
        self.client_ids.add(&connection, &self.connections);
        if self.must_leave(&connection.session) {
            self.plain.note_leaving(conn, self.engine.now);
        }
        connection.close_after_replies =
            self.roles.promotion.strands(&connection) || self.has_lost_relay(&connection.session);
        if !connection.input.is_empty() {
            self.make_runnable(&mut connection);
        }
        self.put_back(connection);
    }

    /// A client was on its way while a tour looked at all clients: the tour begins anew.
    pub(crate) fn repeat_tour(&mut self, mut tour: Box<Tour>) {
        let caller = tour.batch.session.id;
        let mut numbered = std::mem::take(&mut tour.gathered.numbered);
        // Clients that CLIENT KILL has closed are not met again, and count. They have no line.
        numbered.retain(|(id, line)| *id != caller && line.is_empty());
        let killed_links = std::mem::take(&mut tour.gathered.killed_links);
        tour.gathered = Gathered { numbered, killed_links, ..Gathered::default() };
        tour.crossing = 0;
        self.send_tour(0, tour);
    }
}

/// Lets a connection go to another core as soon as its replies are out.
fn leave(connection: &mut Connection, to: u8, guest_from: Option<u8>) {
    (connection.moves_to, connection.pull.guest_from) = (Some(to), guest_from);
    connection.leaves = true;
    connection.whereabouts = Whereabouts::Away;
}

/// Whether a connection is in a state that another core can take over.
fn may_leave(connection: &Connection) -> bool {
    let Connection { session, .. } = connection;
    let is_plain = session.transaction.is_none() && session.stream.is_none() && session.replica.is_none();
    // Pushes are sent to where the client was when it subscribed.
    let is_plain =
        is_plain && !session.gets_pushes() && !connection.is_pinned && connection.unsent.is_empty();
    let is_open = !connection.gone && !connection.half_closed && !connection.close_after_replies;
    // A client that is behind with reading would have to wait for itself.
    let is_quick = !connection.receive_paused && connection.output_bytes() <= INPUT_KEPT;
    is_plain && is_open && is_quick && connection.big.is_none()
}

/// Returns the number that a client adds to [`Relocation::crossing`], which is never 0.
fn mark(connection: &Connection) -> u64 {
    connection.session.id.wrapping_mul(0x9e37_79b9_7f4a_7c15)
}
