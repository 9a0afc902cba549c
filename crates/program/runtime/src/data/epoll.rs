//! The connections of one core without io_uring, and what the application may do with them. The loop beside this file
//! (`epoll/event_loop.rs`) waits with epoll, reads, and calls the application.
//!
//! A method of `Io` only notes what is wanted. `flush` makes the system calls, at the end of the turn or in `submit`. So
//! things leave the core at the same points as with a ring, and the application hears of their ends in a later turn.
//!
//! ```text
//!     send --> Queued --flush--> Ended --next turn--> on_sent
//!                 '--> Blocked --the socket has room: send more--^
//!
//!     Open --close, hand over--> Closing --flush--> Leaving --next turn--> free, on_handed_over
//! ```
//!
//! 1. Sockets are watched level-triggered, and each is read once a turn. So a request costs one `recv` and one `send`, and no
//!    call that finds nothing.
//! 2. A pause costs no system call. A socket is taken out of the watch only if it becomes readable during the pause.
//! 3. A socket of which nothing is wanted is not watched at all, because epoll always reports errors and hang-ups.
//! 4. Sockets stay in the mode in which they came. Each call says MSG_DONTWAIT.
//! 5. A connection is in `changed` and in `ended` once at most.

mod event_loop;
mod listeners;
pub(super) mod poller;

use crate::clock::Now;
use crate::control::Socket;
use crate::data::deadlines::Deadlines;
use crate::data::outgoing::{Incoming, Outgoing};
use crate::data::peers::Peers;
use crate::data::processor::Processor;
use crate::data::{Call, CloseReason, ConnId, Io, ListenerChange, Moved, Segment, listen};
use crate::sockets;
use crate::thread::Awake;
pub(super) use event_loop::Prepared;
use listeners::Listeners;
use poller::{Interest, Poller, Token};
use std::io;
use std::os::fd::OwnedFd;
use std::sync::Arc;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum ConnStage {
    #[default]
    Free,
    Open,
    /// The application has closed the connection or handed it over. A queued send still gets its one try.
    Closing,
    /// The socket is watched no more. The next turn frees the slot.
    Leaving,
}

/// The send under way.
struct Sending {
    outgoing: Outgoing,
    stage: SendStage,
    /// The core does not sleep before it has told of the end.
    is_awaited: bool,
    /// The stream ends with this send.
    is_last: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SendStage {
    Queued,
    /// The socket had no room for all of it.
    Blocked,
    /// All is in the socket, or the send has failed with this errno.
    Ended(Result<(), i32>),
}

#[derive(Default)]
struct Conn {
    generation: u32,
    stage: ConnStage,
    socket: Option<OwnedFd>,
    /// The client came by a unix socket.
    unix: bool,
    paused: bool,
    /// The reason with which `on_closed` was called last. Nothing is received after that.
    told: Option<CloseReason>,
    /// The socket became readable while nothing was to be read (invariant 2).
    is_muted: bool,
    /// What epoll watches the socket for.
    watched: Interest,
    /// The errno with which epoll has refused the socket, until the application is told.
    refused: Option<i32>,
    ends_with_send: bool,
    /// The stream ends as soon as no bytes wait to be sent.
    shuts_down: bool,
    is_handed_over: bool,
    is_in_changed: bool,
    is_in_ended: bool,
    moved: Moved,
    sending: Option<Sending>,
    incoming: Option<Box<Incoming>>,
}

/// One core's sockets, as the application sees them.
pub struct EpollIo {
    poller: Poller,
    listeners: Listeners,
    conns: Vec<Conn>,
    free: Vec<u32>,
    /// Connections that are not free.
    open: usize,
    /// Connections for which `flush` has something to do.
    changed: Vec<ConnId>,
    /// Connections of which the next turn has something to tell: a send, a direct receive or the connection has ended.
    ended: Vec<ConnId>,
    /// The application waits for something in `ended`.
    must_not_sleep: bool,
    /// The application wants few bytes of each connection in a turn.
    is_sparing: bool,
    /// The cores that `flush` wakes, one bit each.
    to_wake: u64,
    call: Option<Call>,
    deadlines: Deadlines,
    now: Now,
    core: usize,
    peers: Arc<Peers>,
    processor: Processor,
}

// The verbs of the application.
impl Io for EpollIo {
    fn now(&self) -> Now {
        self.now
    }

    fn core(&self) -> usize {
        self.core
    }

    fn connections(&self) -> usize {
        self.open
    }

    fn is_open(&self, conn: ConnId) -> bool {
        self.conns
            .get(conn.slot())
            .is_some_and(|state| state.generation == conn.generation && state.stage == ConnStage::Open)
    }

    fn is_sending(&self, conn: ConnId) -> bool {
        self.is_open(conn) && self.conns[conn.slot()].sending.is_some()
    }

    fn bytes_moved(&self, conn: ConnId) -> Moved {
        let Some(state) = self.conns.get(conn.slot()).filter(|_| self.is_open(conn)) else {
            return Moved::default();
        };
        state.moved.or_of_tcp(state.socket.as_ref().filter(|_| !state.unix))
    }

    fn send(&mut self, conn: ConnId, bytes: Vec<u8>) {
        self.start_send(conn, true, Outgoing::bytes(bytes));
    }

    fn send_vectored(&mut self, conn: ConnId, segments: Vec<Segment>) {
        self.start_send(conn, true, Outgoing::segments(segments));
    }

    fn reply(&mut self, conn: ConnId, bytes: Vec<u8>) {
        self.start_send(conn, false, Outgoing::bytes(bytes));
    }

    fn reply_vectored(&mut self, conn: ConnId, segments: Vec<Segment>) {
        self.start_send(conn, false, Outgoing::segments(segments));
    }

    fn pause_receive(&mut self, conn: ConnId) {
        if self.is_open(conn) {
            self.conns[conn.slot()].paused = true;
        }
    }

    fn resume_receive(&mut self, conn: ConnId) {
        if let Some(state) = self.change(conn) {
            (state.paused, state.is_muted) = (false, false);
        }
    }

    fn receive_direct(&mut self, conn: ConnId, buf: Vec<u8>, from: usize, length: usize) {
        let Some(state) = self.change(conn) else { return };
        assert!(state.incoming.is_none(), "one direct receive at a time");
        state.incoming = Some(Box::new(Incoming::new(buf, from, length)));
        state.is_muted = false;
        if length == 0 {
            self.note_end(conn, true);
        }
    }

    fn receive_sparingly(&mut self, is_sparing: bool) {
        self.is_sparing = is_sparing;
    }

    fn pause_accept(&mut self) {
        self.listeners.set_paused(true);
    }

    fn resume_accept(&mut self) {
        self.listeners.set_paused(false);
    }

    fn change_listeners(&mut self, change: ListenerChange) {
        self.listeners.change(change, &self.poller);
    }

    fn set_keepalive(&self, conn: ConnId, seconds: u32) {
        if self.is_open(conn) {
            // This fails only for a unix socket, which needs no keepalive.
            let _ = self.conns[conn.slot()].socket.as_ref().map(|socket| sockets::keepalive(socket, seconds));
        }
    }

    fn steer_connections(&mut self, cores: u32) {
        self.listeners.steer(cores);
    }

    fn shutdown_write(&mut self, conn: ConnId) {
        if let Some(state) = self.change(conn) {
            state.shuts_down = true;
        }
    }

    fn end_with_next_send(&mut self, conn: ConnId) {
        if self.is_open(conn) {
            self.conns[conn.slot()].ends_with_send = true;
        }
    }

    fn close(&mut self, conn: ConnId) {
        if let Some(state) = self.change(conn) {
            state.stage = ConnStage::Closing;
        }
    }

    fn hand_over(&mut self, conn: ConnId) {
        if let Some(state) = self.change(conn) {
            assert!(
                state.sending.is_none() && state.incoming.is_none(),
                "nothing but receiving is under way"
            );
            (state.stage, state.is_handed_over) = (ConnStage::Closing, true);
        }
    }

    fn adopt(&mut self, socket: Socket) -> ConnId {
        let Socket::Real(fd) = socket else { panic!("{socket:?} on a real core") };
        // There may be one connection more than `max_connections` then: the other core has one less.
        let unix = listen::local_addr(&fd).is_err();
        self.give_place(fd, unix)
    }

    fn set_deadline(&mut self, deadline_us: Option<u64>) {
        self.deadlines.standing = deadline_us;
    }

    fn peer_wake(&mut self, core: usize) {
        self.to_wake |= 1 << core;
    }

    fn submit(&mut self) {
        self.flush();
    }

    fn call(&mut self, call: Call) {
        self.call = Some(call);
    }

    fn note_awake(&mut self, awake: Awake, are_all_active: bool) {
        self.processor.note_awake(self.now.mono_us, awake, are_all_active, &self.peers.cpus);
    }

    /// A socket stays readable until its core has woken and read it.
    fn with_news(&self, cores: u64, _: u64) -> u64 {
        self.peers.with_events(cores)
    }
}

// The system calls behind the methods of `Io`.
impl EpollIo {
    /// Returns the state of a connection that is open, and has `flush` look at it.
    fn change(&mut self, conn: ConnId) -> Option<&mut Conn> {
        if !self.is_open(conn) {
            return None;
        }
        let state = &mut self.conns[conn.slot()];
        if !std::mem::replace(&mut state.is_in_changed, true) {
            self.changed.push(conn);
        }
        Some(state)
    }

    /// Has the next turn tell what has ended on a connection. If that `is_awaited`, the turn comes without a sleep.
    fn note_end(&mut self, conn: ConnId, is_awaited: bool) {
        self.must_not_sleep |= is_awaited;
        if !std::mem::replace(&mut self.conns[conn.slot()].is_in_ended, true) {
            self.ended.push(conn);
        }
    }

    fn start_send(&mut self, conn: ConnId, is_awaited: bool, outgoing: Outgoing) {
        let Some(state) = self.change(conn) else { return };
        assert!(state.sending.is_none(), "one send at a time");
        let is_last = is_awaited && state.ends_with_send;
        let is_awaited = is_awaited || outgoing.is_done();
        state.sending = Some(Sending { outgoing, stage: SendStage::Queued, is_awaited, is_last });
    }

    /// Makes a connection of a socket.
    fn give_place(&mut self, fd: OwnedFd, unix: bool) -> ConnId {
        let slot = self.free.pop().unwrap_or(self.conns.len() as u32);
        if slot as usize == self.conns.len() {
            self.conns.push(Conn::default());
        }
        let state = &mut self.conns[slot as usize];
        (state.stage, state.socket, state.unix) = (ConnStage::Open, Some(fd), unix);
        let conn = ConnId { slot, generation: state.generation };
        self.open += 1;
        self.change(conn);
        conn
    }

    /// Frees the slot of a connection that is leaving. Returns the socket if it is handed over.
    fn free_place(&mut self, conn: ConnId) -> Option<OwnedFd> {
        let next = Conn { generation: conn.generation.wrapping_add(1), ..Conn::default() };
        self.open -= 1;
        self.free.push(conn.slot);
        std::mem::replace(&mut self.conns[conn.slot()], next).socket
    }

    /// Does all that the application has asked for. Other cores come first, so that they work while this one sends.
    fn flush(&mut self) {
        while self.to_wake != 0 {
            self.peers.ring_bell(self.to_wake.trailing_zeros() as usize);
            self.to_wake &= self.to_wake - 1;
        }
        // Listeners change before a reply tells a client that they have.
        self.listeners.watch(&self.poller, self.open, self.now.mono_us);
        for index in 0..self.changed.len() {
            self.flush_conn(self.changed[index]);
        }
        self.changed.clear();
    }

    fn flush_conn(&mut self, conn: ConnId) {
        let state = &mut self.conns[conn.slot()];
        state.is_in_changed = false;
        if state.send_stage() == Some(SendStage::Queued)
            && let Some(is_awaited) = state.send_some()
        {
            self.note_end(conn, is_awaited);
        }
        let state = &mut self.conns[conn.slot()];
        let wanted = state.interest();
        let Some(socket) = &state.socket else { return };
        if !wanted.writable && std::mem::take(&mut state.shuts_down) {
            // This fails only if the peer is gone.
            let _ = sockets::stop_sending(socket);
        }
        if let Err(error) = self.poller.watch(socket, Token::Conn(conn), &mut state.watched, wanted) {
            state.refused = Some(errno(&error));
            self.note_end(conn, true);
        }
        let state = &mut self.conns[conn.slot()];
        if state.stage == ConnStage::Closing {
            state.stage = ConnStage::Leaving;
            state.socket.take_if(|_| !state.is_handed_over);
            self.note_end(conn, true);
        }
    }
}

impl Conn {
    fn send_stage(&self) -> Option<SendStage> {
        self.sending.as_ref().map(|sending| sending.stage)
    }

    /// Returns whether bytes that come are wanted now. A direct receive goes on during a pause.
    fn receives(&self) -> bool {
        self.told.is_none() && self.incoming.as_ref().map_or(!self.paused, |incoming| !incoming.is_done())
    }

    /// Returns what epoll has to watch the socket for.
    fn interest(&self) -> Interest {
        let is_open = self.stage == ConnStage::Open;
        Interest {
            readable: is_open && self.told.is_none() && !self.is_muted,
            writable: is_open && self.send_stage() == Some(SendStage::Blocked),
        }
    }

    /// Gives the socket as much of the send as one call takes. If the send has ended, returns whether that is awaited.
    fn send_some(&mut self) -> Option<bool> {
        let (socket, sending) = (self.socket.as_ref()?, self.sending.as_mut()?);
        // The kernel keeps the last packet back until the end of the stream can go with it.
        let more = if sending.is_last { libc::MSG_MORE } else { 0 };
        match sending.outgoing.send_now(socket, more) {
            Ok(count) => self.moved.sent += count as u64,
            Err(error) if is_not_ready(&error) => {}
            Err(error) => {
                sending.stage = SendStage::Ended(Err(errno(&error)));
                return Some(true);
            }
        }
        if !sending.outgoing.is_done() {
            sending.stage = SendStage::Blocked;
            return None;
        }
        sending.stage = SendStage::Ended(Ok(()));
        self.shuts_down |= sending.is_last;
        Some(sending.is_awaited)
    }
}

/// Returns whether a call has failed only because it would have had to wait.
pub(super) fn is_not_ready(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted)
}

pub(super) fn errno(error: &io::Error) -> i32 {
    error.raw_os_error().unwrap_or(libc::EIO)
}
