//! A data core on a simulated host: the application of a real one, with connections that are [`End`]s.
//!
//! A turn is the ring's: what happened is told, then `end_of_turn`, then what is to be sent leaves. Then the core sleeps
//! until what would wake a real one: its bell, another core, a connection or its deadline. Whoever drives the world gives
//! turns to the cores that are awake, and moves the time when none is.

use super::{End, HostId, Listener, Parked, Read, World};
use crate::clock::Now;
use crate::control::Socket;
use crate::data::{
    Bell, Call, CloseReason, ConnId, CoreApp, Io, ListenerChange, Moved, Peer, Segment, Sent, Turn,
};
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;

/// Bytes read from a connection at once.
const READ: usize = 16 << 10;
/// One call in so many blocks, for this many microseconds at most. The core has its turns meanwhile, as by a stand-in.
const BLOCKS: (u64, u64) = (16, 3_000);

/// A send that is under way.
struct Sending {
    bytes: Vec<u8>,
    at: usize,
    what: Sent,
    /// Whether all bytes of a reply went out at once. That does not end the core's sleep.
    is_quiet: bool,
}

/// A value that is received apart.
struct Direct {
    buffer: Vec<u8>,
    whole: usize,
}

struct Conn {
    end: End,
    is_paused: bool,
    /// The application has been told of the connection's end.
    is_over: bool,
    /// Bytes received and sent.
    moved: Moved,
    sending: Option<Sending>,
    direct: Option<Direct>,
}

/// The simulated core, as its application sees it.
pub struct SimulatedIo {
    world: World,
    host: HostId,
    core: usize,
    /// The listeners of the host. A connection goes to the core that has the next turn.
    listeners: Vec<Rc<Listener>>,
    accept_paused: bool,
    /// How often connections were steered.
    steered: u32,
    conns: BTreeMap<u64, Conn>,
    next: u32,
    deadline_us: Option<u64>,
    /// The time that the next turn has read already ([`SimulatedCore::interrupt`]).
    early_now: Option<Now>,
    closed: Vec<ConnId>,
    handed_over: VecDeque<(ConnId, Socket)>,
    woken: Vec<usize>,
    /// The calls that have not returned, and when each does, in true time.
    calls: Vec<(u64, Call)>,
}

impl SimulatedIo {
    fn conn(&mut self, conn: ConnId) -> Option<&mut Conn> {
        self.conns.get_mut(&conn.to_u64())
    }

    /// Makes a connection of its end.
    fn give_place(&mut self, end: End) -> ConnId {
        self.next += 1;
        let conn = ConnId::from_u64(u64::from(self.next));
        let (moved, sending, direct) = (Moved::default(), None, None);
        let state = Conn { end, is_paused: false, is_over: false, moved, sending, direct };
        self.conns.insert(conn.to_u64(), state);
        conn
    }

    fn start_send(&mut self, conn: ConnId, what: Sent, is_quiet: bool) {
        let bytes = match &what {
            Sent::Bytes(bytes) => bytes.clone(),
            Sent::Segments(segments) => segments.iter().flat_map(Segment::bytes).copied().collect(),
        };
        if let Some(conn) = self.conn(conn) {
            assert!(conn.sending.is_none(), "one send at a time");
            conn.sending = Some(Sending { bytes, at: 0, what, is_quiet });
        }
    }
}

impl Io for SimulatedIo {
    fn now(&self) -> Now {
        self.early_now.unwrap_or_else(|| Now {
            mono_us: self.world.clock(self.host).read(self.world.now_us()),
            unix_ms: self.world.unix_us(self.host) / 1_000,
        })
    }

    fn core(&self) -> usize {
        self.core
    }

    fn connections(&self) -> usize {
        self.conns.len()
    }

    fn is_open(&self, conn: ConnId) -> bool {
        self.conns.contains_key(&conn.to_u64()) && !self.closed.contains(&conn)
    }

    fn is_sending(&self, conn: ConnId) -> bool {
        self.conns.get(&conn.to_u64()).is_some_and(|conn| conn.sending.is_some())
    }

    fn bytes_moved(&self, conn: ConnId) -> Moved {
        self.conns
            .get(&conn.to_u64())
            .filter(|_| self.is_open(conn))
            .map_or(Moved::default(), |conn| conn.moved)
    }

    fn send(&mut self, conn: ConnId, bytes: Vec<u8>) {
        self.start_send(conn, Sent::Bytes(bytes), false);
    }

    fn send_vectored(&mut self, conn: ConnId, segments: Vec<Segment>) {
        self.start_send(conn, Sent::Segments(segments), false);
    }

    fn reply(&mut self, conn: ConnId, bytes: Vec<u8>) {
        self.start_send(conn, Sent::Bytes(bytes), true);
    }

    fn reply_vectored(&mut self, conn: ConnId, segments: Vec<Segment>) {
        self.start_send(conn, Sent::Segments(segments), true);
    }

    fn pause_receive(&mut self, conn: ConnId) {
        self.conn(conn).into_iter().for_each(|conn| conn.is_paused = true);
    }

    fn resume_receive(&mut self, conn: ConnId) {
        self.conn(conn).into_iter().for_each(|conn| conn.is_paused = false);
    }

    fn receive_direct(&mut self, conn: ConnId, mut buffer: Vec<u8>, from: usize, length: usize) {
        buffer.truncate(from);
        if let Some(conn) = self.conn(conn) {
            conn.direct = Some(Direct { buffer, whole: from + length });
        }
    }

    /// A simulated host always receives little at a time.
    fn receive_sparingly(&mut self, _is_sparing: bool) {}

    fn pause_accept(&mut self) {
        self.accept_paused = true;
    }

    fn resume_accept(&mut self) {
        self.accept_paused = false;
    }

    /// A simulated host gets no new listeners.
    fn change_listeners(&mut self, change: ListenerChange) {
        self.listeners.retain(|listener| !change.closed.contains(&listener.local_addr()));
    }

    /// A simulated connection has no socket options.
    fn set_keepalive(&self, _: ConnId, _: u32) {}

    /// One call in three acts like a kernel that refuses.
    fn steer_connections(&mut self, cores: u32) {
        self.steered += 1;
        let cores = if self.steered.is_multiple_of(3) { u32::MAX } else { cores };
        self.listeners.iter().for_each(|listener| listener.steer(cores));
    }

    fn shutdown_write(&mut self, conn: ConnId) {
        self.conn(conn).into_iter().for_each(|conn| conn.end.end_sending());
    }

    /// No time passes between the end of a send and the close that follows it.
    fn end_with_next_send(&mut self, _: ConnId) {}

    fn close(&mut self, conn: ConnId) {
        self.closed.push(conn);
    }

    fn hand_over(&mut self, conn: ConnId) {
        if let Some(state) = self.conns.remove(&conn.to_u64()) {
            self.handed_over.push_back((conn, Socket::Simulated(state.end.park())));
        }
    }

    fn adopt(&mut self, socket: Socket) -> ConnId {
        let Socket::Simulated(number) = socket else { panic!("{socket:?} on a simulated core") };
        let end = self.world.unpark(Parked(number)).expect("it was parked by another core");
        self.give_place(end)
    }

    fn set_deadline(&mut self, deadline_us: Option<u64>) {
        self.deadline_us = deadline_us;
    }

    fn peer_wake(&mut self, core: usize) {
        self.woken.push(core);
    }

    fn submit(&mut self) {}

    fn call(&mut self, call: Call) {
        let blocks = self.world.random_below(BLOCKS.0) == 0;
        let takes_us = if blocks { self.world.random_below(BLOCKS.1) } else { 0 };
        self.calls.push((self.world.now_us() + self.world.disk_stall_us(self.host) + takes_us, call));
    }

    fn note_awake(&mut self, _: crate::thread::Awake, _: bool) {}

    /// The seed chooses them. An application cannot tell that from bytes that it will find nothing in.
    fn with_news(&self, cores: u64, _: u64) -> u64 {
        cores & self.world.random_below(u64::MAX)
    }
}

/// A core with its application.
pub struct SimulatedCore<A> {
    io: SimulatedIo,
    app: A,
    bell: Bell,
    /// Whether the core has something to do without a further event.
    is_awake: bool,
    turn_deadline_us: Option<u64>,
}

impl<A: CoreApp> SimulatedCore<A> {
    /// Makes the core with the number `core` on a host. The cores of a host share its listeners.
    pub fn new(
        world: &World,
        host: HostId,
        core: usize,
        listeners: Vec<Rc<Listener>>,
        bell: Bell,
        app: A,
    ) -> SimulatedCore<A> {
        let io = SimulatedIo {
            world: world.clone(),
            host,
            core,
            listeners,
            accept_paused: false,
            steered: 0,
            conns: BTreeMap::new(),
            next: 0,
            deadline_us: None,
            early_now: None,
            closed: Vec::new(),
            handed_over: VecDeque::new(),
            woken: Vec::new(),
            calls: Vec::new(),
        };
        SimulatedCore { io, app, bell, is_awake: true, turn_deadline_us: None }
    }

    /// Returns the application, to look at.
    pub fn app(&self) -> &A {
        &self.app
    }

    /// Ends it; its application is the caller's.
    pub fn into_app(self) -> A {
        self.app
    }

    /// When it wants a turn although nothing happens, in true time.
    pub fn deadline_us(&self) -> Option<u64> {
        let at_us = self.io.deadline_us.into_iter().chain(self.turn_deadline_us).min();
        let at_us = at_us.map(|at_us| self.io.world.clock(self.io.host).when_shows(at_us));
        self.io.calls.iter().map(|(at_us, _)| *at_us).chain(at_us).min()
    }

    /// Lets the next turn read its time now, as if its thread lost the processor right after that. The turn then finds bytes
    /// that are younger than its time.
    pub fn interrupt(&mut self) {
        self.app.woke();
        (self.io.early_now, self.is_awake) = (Some(self.io.now()), true);
    }

    /// Ends the sleep of the core, because another core has asked for that.
    pub fn wake(&mut self) {
        self.is_awake = true;
    }

    /// Ends the sleep of the core if the network has something for it.
    pub fn look_at_network(&mut self) {
        let io = &self.io;
        let is_ready = |conn: &Conn| {
            conn.sending.as_ref().is_some_and(|sending| !sending.is_quiet)
                || !conn.is_paused && !conn.is_over && conn.end.is_readable()
        };
        self.is_awake = self.is_awake
            || io.conns.values().any(is_ready)
            || !io.accept_paused && io.listeners.iter().any(|it| it.is_for(io.core) && it.has_arrivals());
    }

    /// Returns whether the core wants a turn now.
    pub fn is_due(&self) -> bool {
        self.is_awake
            || self.bell.is_rung()
            || self.deadline_us().is_some_and(|at| at <= self.io.world.now_us())
    }

    /// Runs one turn. Returns the other cores that are to be woken, or `None` if the core has stopped.
    pub fn turn(&mut self) -> Option<Vec<usize>> {
        let SimulatedCore { io, app, bell, .. } = self;
        app.woke();
        let now_us = io.world.now_us();
        io.calls.extract_if(.., |(at_us, _)| *at_us <= now_us).for_each(|(_, call)| (call.work)());
        accept(io, app);
        for conn in io.conns.keys().copied().collect::<Vec<u64>>() {
            serve(io, app, ConnId::from_u64(conn));
        }
        while let Some((conn, socket)) = io.handed_over.pop_front() {
            app.on_handed_over(io, conn, socket, Vec::new());
        }
        if bell.is_rung() {
            bell.heard();
            app.on_wake(io);
        }
        let now = io.now();
        if io.deadline_us.take_if(|at| *at <= now.mono_us).is_some() {
            app.on_timer(io, now);
        }
        let turn = app.end_of_turn(io);
        io.early_now = None;
        for conn in std::mem::take(&mut io.closed) {
            io.conns.remove(&conn.to_u64());
        }
        let mut has_events = !io.handed_over.is_empty();
        // Everything that the application has sent leaves with the turn.
        for Conn { end, sending, moved, is_paused, is_over, .. } in io.conns.values_mut() {
            if let Some(sending) = sending {
                let rest = &sending.bytes[sending.at..];
                let taken = end.write(rest).unwrap_or(rest.len());
                sending.at += taken;
                moved.sent += taken as u64;
                let has_ended = sending.at == sending.bytes.len();
                sending.is_quiet &= has_ended;
                has_events |= has_ended && !sending.is_quiet;
            }
            has_events |= !*is_paused && !*is_over && end.is_readable();
        }
        self.turn_deadline_us = match turn {
            Turn::Idle { deadline } => deadline,
            Turn::MoreWork | Turn::Stop => None,
        };
        self.is_awake = has_events || turn == Turn::MoreWork || !app.may_sleep();
        (turn != Turn::Stop).then(|| std::mem::take(&mut io.woken))
    }
}

fn accept<A: CoreApp>(io: &mut SimulatedIo, app: &mut A) {
    while let Some(end) = io
        .listeners
        .iter()
        .filter(|it| !io.accept_paused && it.is_for(io.core))
        .find_map(|listener| listener.accept())
    {
        let peer =
            Peer { remote: Some(end.peer_addr()), local: Some(end.local_addr()), unix: false, listener: 0 };
        let conn = io.give_place(end);
        app.on_accept(io, conn, peer);
    }
}

/// Tells of a send that has ended, and of what has come.
fn serve<A: CoreApp>(io: &mut SimulatedIo, app: &mut A, conn: ConnId) {
    let Some(state) = io.conn(conn) else { return };
    if let Some(sent) = state.sending.take_if(|sending| sending.at == sending.bytes.len()) {
        app.on_sent(io, conn, Ok(sent.what));
    }
    let Some(state) = io.conn(conn).filter(|state| !state.is_paused && !state.is_over) else { return };
    let most = state.direct.as_ref().map_or(READ, |direct| direct.whole - direct.buffer.len());
    let read = state.end.read(most);
    if let Read::Bytes(bytes) = &read {
        state.moved.received += bytes.len() as u64;
    }
    match (read, &mut state.direct) {
        (Read::Nothing, _) => {}
        (Read::End, _) => {
            state.is_over = true;
            app.on_closed(io, conn, CloseReason::PeerClosed);
        }
        (Read::Bytes(bytes), None) => app.on_data(io, conn, &bytes),
        (Read::Bytes(bytes), Some(direct)) => {
            direct.buffer.extend_from_slice(&bytes);
            if direct.buffer.len() == direct.whole {
                let direct = state.direct.take().expect("just seen");
                app.on_direct(io, conn, direct.buffer);
            }
        }
    }
}
