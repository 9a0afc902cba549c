//! Decides which connections move to another core, so that they follow the active cores.
//!
//! ```text
//!     the old core                                         the new core
//!     commands wait until the replies are out
//!     Output::Detach: the shell gives up the socket
//!     Newcomer: connection, socket, unread input --------> Output::Adopt: the shell receives on the socket
//!                                                          a subscriber gets its missed pushes (`missed_pushes.rs`)
//!     the move has ended <------------------- Arrived ---- the unread input has run
//! ```
//!
//! 1. After cores have woken, each connection is assigned a core when it is next used, round-robin. So busy connections spread first
//!    and evenly, and idle ones cost nothing. A client of a core's own port belongs to the holder of that slice.
//! 2. A parked core sends away its idle connections, too, a few at a time. A blocked client leaves when its command has ended.
//! 3. No command or reply is lost or overtaken. A connection leaves when none of its commands is under way and all replies are in
//!    the socket. A client that does not read them in time stays.
//! 4. A connection on its way is in no core's list of clients. A tour that may have missed it is repeated (`MoveCheck`).
//! 5. A SUBSCRIBE may be in the unread input. So PUBLISH waits for the moves that have begun before it (`pushes/hearing.rs`).
//!
//! Not here: the table of connections, and messages (`relocate.rs`, `core/relocation.rs`).

pub(crate) mod relocate;

pub mod missed_pushes;
pub mod slot_notices;

use crate::connection::pace::INPUT_KEPT;
use crate::connection::placement::Placement;
use crate::connection::{Connection, Whereabouts};
use crate::ids::ConnId;
use slot::Homes;
use state::facts::{ClientCores, ClientFlags};
use state::pushes::subscribers::Seat;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

/// The most moves that an active core has under way. Each costs both cores some microseconds.
const MOVES_OF_ACTIVE: usize = 64;
/// The same for a parked core. All parked cores may send to the same core.
const MOVES_OF_PARKED: usize = 8;
/// How long the commands of a connection wait for its replies to leave, milliseconds.
const DRAIN_MS: u64 = 100;
/// How often a core looks at moves that wait for something that does not wake it, milliseconds.
const LOOK_MS: u64 = 5;
/// A client of the unix socket is assigned a core after so many receives and sends. A short connection is not worth a move.
const UNIX_EVENTS: u8 = 16;
/// A client with more subscriptions stays, because all of them are changed in one step.
const MOST_SUBSCRIPTIONS: usize = 1_000;

#[derive(Debug)]
struct Move {
    number: u64,
    stage: Stage,
}

#[derive(Debug)]
enum Stage {
    /// The replies are being sent, until this time at most, unix milliseconds.
    Draining(u64),
    /// The shell is giving up the socket.
    Detaching(Box<Connection>),
    Sent,
}

/// The moves of one core.
#[derive(Debug)]
pub struct Relocation {
    core: u8,
    shared: Arc<ClientCores>,
    shown: ClientFlags,
    /// The table of the last change that has ended.
    homes: Homes,
    /// Counts the changes of `homes`, from 1.
    version: u32,
    /// The last version with which a core has woken.
    woken_version: u32,
    moves: BTreeMap<ConnId, Move>,
    begun: u64,
    moved_away: i64,
    /// Connections that are looked at when there is room for a move, even if they stay idle.
    queue: VecDeque<ConnId>,
    /// The same for those that were about to move. They go first.
    postponed: BTreeSet<ConnId>,
    /// The blocked clients of a parked core.
    blocked: BTreeSet<ConnId>,
    /// Connections that have arrived and whose input has not run yet, with their old seats.
    arrivals: BTreeMap<ConnId, Seat>,
    is_held: bool,
    is_handing_over: bool,
}

impl Relocation {
    /// Makes the state of a core while all cores are active.
    pub fn new(core: u8, cores: u8, shared: Arc<ClientCores>) -> Relocation {
        Relocation {
            core,
            shared,
            shown: ClientFlags::default(),
            homes: Homes::new(cores),
            version: 1,
            woken_version: 1,
            moves: BTreeMap::new(),
            begun: 0,
            moved_away: 0,
            queue: VecDeque::new(),
            postponed: BTreeSet::new(),
            blocked: BTreeSet::new(),
            arrivals: BTreeMap::new(),
            is_held: false,
            is_handing_over: false,
        }
    }

    /// Returns whether a connection is leaving or arriving.
    #[inline]
    pub(crate) fn has_moves(&self) -> bool {
        !self.moves.is_empty() || !self.arrivals.is_empty()
    }

    /// Returns whether connections wait for their moves to begin.
    #[inline]
    pub(crate) fn has_candidates(&self) -> bool {
        !self.queue.is_empty() || !self.postponed.is_empty()
    }

    /// Returns for how many sockets the shell has been asked. They count as this core's clients.
    #[inline]
    pub fn detaching(&self) -> usize {
        match self.moves.is_empty() {
            true => 0,
            false => self.moves.values().filter(|it| matches!(it.stage, Stage::Detaching(_))).count(),
        }
    }

    /// Returns the active cores, one bit each.
    #[inline]
    pub fn active(&self) -> u64 {
        self.homes.holders()
    }

    /// Returns how many moves have begun here.
    pub fn begun(&self) -> u64 {
        self.begun
    }

    /// Returns whether the first `count` moves have ended.
    pub fn have_ended(&self, count: u64) -> bool {
        self.moves.values().all(|it| it.number > count)
    }

    /// Returns whether a connection is known to be on the right core.
    #[inline]
    pub fn is_placed(&self, placement: Placement) -> bool {
        placement.version == self.version
    }

    /// Returns the core for a client of the relays that was placed for `version`, if the client has to move. Updates `version`.
    pub fn place_relayed(&self, version: &mut u32) -> Option<u8> {
        if self.is_held() {
            return None;
        }
        let placed = std::mem::replace(version, self.version);
        let is_due = self.is_parked() || (1..self.woken_version).contains(&placed);
        is_due.then(|| self.shared.assign(self.active())).filter(|&core| core != self.core)
    }

    /// Returns after how many milliseconds the core wants a turn, if anything is under way.
    pub(crate) fn next_look_ms(&self) -> u64 {
        match !self.arrivals.is_empty() || self.has_candidates() && self.has_room() {
            true => 0,
            false => LOOK_MS,
        }
    }

    /// Says whether no connection may leave at present.
    #[inline]
    pub(crate) fn set_held(&mut self, is_held: bool) {
        self.is_held = is_held;
    }

    /// Says whether the node is about to hand the clients of its plain port to another primary. Each core counts its subscribers for
    /// that, so no connection leaves meanwhile.
    pub(crate) fn set_handing_over(&mut self, is_handing_over: bool) {
        self.is_handing_over = is_handing_over;
    }

    /// Returns whether that count has to wait, because a connection is on its way.
    pub(crate) fn delays_hand_over(&self) -> bool {
        self.is_handing_over && !self.moves.is_empty()
    }

    /// Takes a new table of homes. `connections` are those of this core.
    pub(crate) fn handle_homes(&mut self, homes: &Homes, connections: impl Iterator<Item = ConnId>) {
        if *homes == self.homes {
            return;
        }
        self.version += 1;
        if homes.holders() & !self.active() != 0 {
            self.woken_version = self.version;
        }
        let was_parked = self.is_parked();
        self.homes.clone_from(homes);
        match self.is_parked() {
            true if was_parked => {}
            true => self.queue.extend(connections),
            false => (self.queue, self.blocked) = Default::default(),
        }
    }

    /// Returns the placement of a connection that the kernel or another core has assigned to this core.
    pub(crate) fn handle_new(&mut self, connection: &Connection) -> Placement {
        let holder = connection.session.core_of_port.map(|slice| self.homes.of_slice(slice));
        if self.is_parked() || holder.is_some_and(|core| core != self.core) {
            self.postponed.insert(connection.id);
            return Placement::default();
        }
        Placement { version: self.version, ..Placement::default() }
    }

    /// Notes that a new connection has come by the unix socket, at which core 0 alone accepts.
    pub(crate) fn handle_unix(&self, placement: &mut Placement) {
        if !self.homes.are_all_at(self.core) {
            *placement = Placement { events_to_wait: UNIX_EVENTS, ..Placement::default() };
        }
    }

    /// Looks at a connection that is not [placed](Relocation::is_placed), after something has happened on it. Begins its move if it
    /// belongs elsewhere and can leave.
    pub(crate) fn handle_event(&mut self, connection: &mut Connection, now_ms: u64) {
        let (conn, is_parked) = (connection.id, self.is_parked());
        match is_parked
            && !connection.stage.is_gone()
            && matches!(connection.whereabouts, Whereabouts::Blocked(_))
        {
            true => self.blocked.insert(conn),
            false => self.blocked.remove(&conn),
        };
        let holder = connection.session.core_of_port.map(|slice| self.homes.of_slice(slice));
        let can_leave = can_leave(connection);
        let is_fixed = !is_parked && !is_movable(connection);
        let placement = &mut connection.placement;
        let is_assigned = !is_parked && placement.version >= self.woken_version;
        match () {
            () if placement.is_leaving() => {}
            () if is_fixed || holder.map_or(is_assigned, |core| core == self.core) => {
                placement.version = self.version
            }
            () if placement.events_to_wait > 0 => placement.events_to_wait -= 1,
            () if !can_leave || self.arrivals.contains_key(&conn) => {}
            () if !self.has_room() || self.moves.contains_key(&conn) => drop(self.postponed.insert(conn)),
            () => match holder.unwrap_or_else(|| self.shared.assign(self.active())) {
                core if core == self.core => placement.version = self.version,
                core => {
                    (placement.version, placement.moves_to) = (0, Some(core));
                    connection.whereabouts = Whereabouts::Away;
                    self.begun += 1;
                    self.moves
                        .insert(conn, Move { number: self.begun, stage: Stage::Draining(now_ms + DRAIN_MS) });
                }
            },
        }
    }

    /// Calls off the move of a connection that is leaving, if it cannot go on. Returns whether it did.
    pub(crate) fn cancel_if_stuck(&mut self, connection: &mut Connection, now_ms: u64) -> bool {
        let is_late = self.moves.get(&connection.id).is_some_and(|it| it.is_late(now_ms));
        let is_slow = is_late && !is_drained(connection);
        if !self.is_held() && !is_slow && is_movable(connection) {
            return false;
        }
        self.moves.remove(&connection.id);
        self.postponed.insert(connection.id);
        connection.placement = Placement { is_slow, ..Placement::default() };
        connection.whereabouts = Whereabouts::Ready;
        true
    }

    /// Keeps a connection whose replies are out, while the shell gives up its socket.
    pub(crate) fn handle_drained(&mut self, connection: Box<Connection>) {
        self.shared.count_departure();
        self.moved_away += 1;
        let begun = self.moves.get_mut(&connection.id).expect("its move has begun");
        begun.stage = Stage::Detaching(connection);
    }

    /// Takes bytes that have come for such a connection.
    #[cold]
    pub(crate) fn handle_received(&mut self, conn: ConnId, bytes: &[u8]) {
        if let Some(Move { stage: Stage::Detaching(connection), .. }) = self.moves.get_mut(&conn) {
            connection.input.push(bytes);
        }
    }

    /// Returns such a connection and its new core, when the shell has given up the socket.
    pub(crate) fn handle_detached(&mut self, conn: ConnId) -> Option<(u8, Box<Connection>)> {
        match std::mem::replace(&mut self.moves.get_mut(&conn)?.stage, Stage::Sent) {
            Stage::Detaching(connection) => Some((connection.placement.moves_to?, connection)),
            stage => unreachable!("nobody has asked for the socket: {stage:?}"),
        }
    }

    /// Notes that a connection has come from another core. This core has so many connections with it.
    pub(crate) fn handle_adopted(&mut self, connections: usize) {
        self.show(connections);
        self.shared.count_arrival();
        self.moved_away -= 1;
    }

    /// Returns how many more connections have left this core than have come to it.
    pub(crate) fn moved_away(&self) -> i64 {
        self.moved_away
    }

    /// Notes that the commands of a connection may run that has come from this seat.
    pub(crate) fn handle_resumed(&mut self, conn: ConnId, from: Seat) {
        self.arrivals.insert(conn, from);
    }

    /// Takes `MoveMessage::Arrived`.
    pub(crate) fn handle_arrived(&mut self, conn: ConnId) {
        self.moves.remove(&conn);
    }

    /// Shows the other cores whether this one, which has so many connections, has clients and moves.
    #[inline]
    pub(crate) fn show(&mut self, connections: usize) {
        let has_moves = !self.moves.is_empty();
        let reads = !self.is_parked() || connections > self.blocked.len() || has_moves;
        let flags = ClientFlags { has_clients: connections > 0, reads, has_moves };
        if flags != self.shown {
            self.shared.show(self.core, std::mem::replace(&mut self.shown, flags), flags);
        }
    }

    /// Takes the connections that have resumed, with their old seats. To be called when their input has run.
    pub(crate) fn poll_arrivals(&mut self) -> BTreeMap<ConnId, Seat> {
        std::mem::take(&mut self.arrivals)
    }

    /// Returns the connections that have to be looked at although nothing has happened on them.
    pub(crate) fn poll_due(&mut self, now_ms: u64) -> Vec<ConnId> {
        let late = self.moves.iter().filter(|(_, it)| it.is_late(now_ms)).map(|(&conn, _)| conn);
        let room = if self.has_room() { self.most_moves() - self.moves.len() } else { 0 };
        let next = || self.postponed.pop_first().or_else(|| self.queue.pop_front());
        late.chain(std::iter::from_fn(next).take(room)).collect()
    }

    #[inline]
    fn is_parked(&self) -> bool {
        self.active() & 1 << self.core == 0
    }

    fn is_held(&self) -> bool {
        self.is_held || self.is_handing_over
    }

    fn most_moves(&self) -> usize {
        match self.is_parked() {
            true => MOVES_OF_PARKED,
            false => MOVES_OF_ACTIVE,
        }
    }

    fn has_room(&self) -> bool {
        self.moves.len() < self.most_moves() && !self.is_held() && !self.shared.are_moves_held()
    }
}

impl Move {
    /// The wall clock may have been set back.
    fn is_late(&self, now_ms: u64) -> bool {
        matches!(self.stage, Stage::Draining(until_ms) if now_ms >= until_ms || now_ms + DRAIN_MS < until_ms)
    }
}

/// Returns whether all replies of a connection are in its socket. Pushes that it has not got move with it.
pub fn is_drained(connection: &Connection) -> bool {
    connection.in_flight == 0 && connection.out.is_empty()
}

/// Returns whether a move can begin. The shell would not tell in time of the end of a send that is under way.
fn can_leave(connection: &Connection) -> bool {
    let is_between_commands = connection.is_ready() && connection.big.is_none() && connection.in_flight == 0;
    let keeps_up = match connection.placement.is_slow {
        true => connection.out.is_empty(),
        false => connection.unsent.bytes() <= INPUT_KEPT,
    };
    is_between_commands && keeps_up && is_movable(connection)
}

/// Returns whether another core could serve a connection.
fn is_movable(connection: &Connection) -> bool {
    let session = &connection.session;
    let is_open = connection.stage == crate::connection::stage::Stage::Open;
    let has_many_subscriptions = session
        .subscriptions
        .as_ref()
        .is_some_and(|it| it.counts().iter().sum::<usize>() > MOST_SUBSCRIPTIONS);
    let is_replication = session.stream.is_some() || session.replica.is_some();
    is_open && !is_replication && !connection.is_pinned && !has_many_subscriptions
}
