//! The data plane: one thread a core, each with its own listening sockets and connections. There are two loops behind
//! `Io`: one on a ring of io_uring (`io.rs`), and one on epoll (`epoll.rs`).
//!
//! The application (`server` over the pure `node`) is a set of callbacks; it never waits and never sees a
//! socket. A turn of the ring's loop:
//!
//! ```text
//!     completions --> on_accept, on_data, on_direct, on_closed, on_wake
//!                 --> on_sent for what this turn's look at the ring shows as gone
//!                 --> on_timer where the deadline has passed
//!                 --> end_of_turn: seal, then send (R1), push messages, wake peers
//!                 --> may_sleep (R6), then one io_uring_enter: submits everything, waits for the next
//! ```
//!
//! 1. With a ring, a turn is one system call, and accepting costs a few more. With epoll, each receive and each send is one, too.
//! 2. A connection has at most one send under way. Short sends are continued here.
//! 3. `on_closed` comes only while the application has not closed: once, or a second time where the peer had closed its
//!    sending side and a send fails later. After `close` the application hears nothing more of the connection, and its
//!    `ConnId` means nothing.
//! 4. A slot is given to a new connection only when every operation of the old one has ended: stale
//!    completions cannot be; stale `ConnId`s (a reply from another core) are known by their generation.
//! 5. Bytes given to `on_data` are in a buffer of the core and are valid for the call only.
//!
//! Not here: what bytes mean, who owns which slot, output limits (`node`); queues between cores (`mesh`).

mod alarm;
mod bell;
mod buffers;
mod contention;
mod deadlines;
mod epoll;
mod io;
mod listen;
mod outgoing;
mod peers;
mod plane;
mod processor;
mod quiet;
mod relief;
mod ring;
mod short_receives;
mod target;

use crate::clock::Now;
use crate::control::Socket;
use std::net::{SocketAddr, TcpStream};
use std::ops::Range;
use std::os::fd::OwnedFd;
use std::sync::Arc;

pub use bell::Bell;
pub use listen::{Listener, ListenerChange, TcpOptions, check_free, overlap};
pub(crate) use plane::panic_message;
pub use plane::{CoreFailure, CoreSpec, DataPlane, LoopConfig, RingSizes};
pub use relief::{Call, Relief};

/// One connection of one core. Small enough to travel with a batch and come back after the connection has
/// ended: then every verb ignores it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct ConnId {
    slot: u32,
    generation: u32,
}

impl ConnId {
    /// The place of the connection in its core's table: dense and reused.
    pub fn slot(self) -> usize {
        self.slot as usize
    }

    /// All of it in one number, for whom stores it.
    pub fn to_u64(self) -> u64 {
        u64::from(self.slot) << 32 | u64::from(self.generation)
    }

    /// The inverse of `to_u64`.
    pub fn from_u64(number: u64) -> ConnId {
        ConnId { slot: (number >> 32) as u32, generation: number as u32 }
    }
}

/// The addresses of a new connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Peer {
    /// The client's address; none for a unix socket.
    pub remote: Option<SocketAddr>,
    /// Our address as the client sees it; none for a unix socket.
    pub local: Option<SocketAddr>,
    /// Whether it came by a unix socket.
    pub unix: bool,
    /// The number of the listener by which the connection came. The listeners with which the core started have the
    /// first numbers.
    pub listener: usize,
}

impl Peer {
    /// Asks a socket that was just accepted for its addresses. Returns `None` if the client is gone already.
    fn of(fd: OwnedFd, unix: bool, listener: usize) -> Option<(OwnedFd, Peer)> {
        if unix {
            return Some((fd, Peer { remote: None, local: None, unix, listener }));
        }
        let stream = TcpStream::from(fd);
        let (remote, local) = (Some(stream.peer_addr().ok()?), stream.local_addr().ok());
        Some((stream.into(), Peer { remote, local, unix, listener }))
    }
}

/// A piece of a vectored send.
#[derive(Debug)]
pub enum Segment {
    /// Bytes of this send alone.
    Bytes(Vec<u8>),
    /// A part of bytes that others use too: a big value, a message to many subscribers.
    Shared(Arc<Vec<u8>>, Range<usize>),
}

impl Segment {
    /// The bytes that are to be sent.
    pub fn bytes(&self) -> &[u8] {
        match self {
            Segment::Bytes(bytes) => bytes,
            Segment::Shared(bytes, range) => &bytes[range.clone()],
        }
    }
}

/// Buffers that have been sent, given back for reuse.
#[derive(Debug)]
pub enum Sent {
    /// The buffer of a `send`.
    Bytes(Vec<u8>),
    /// The segments of a `send_vectored`.
    Segments(Vec<Segment>),
}

/// Bytes that have passed on a connection.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Moved {
    /// From the client.
    pub received: u64,
    /// To the client, which has taken them.
    pub sent: u64,
}

impl Moved {
    /// Returns the kernel's count if the connection has a TCP socket, and otherwise this one, which is the core's own.
    fn or_of_tcp(self, socket: Option<&OwnedFd>) -> Moved {
        socket.and_then(|socket| crate::sys::tcp_bytes(socket).ok()).unwrap_or(self)
    }
}

/// Why a connection ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CloseReason {
    /// The peer sends nothing more. It may still read.
    PeerClosed,
    /// The socket failed, with this errno.
    Error(i32),
}

impl CloseReason {
    /// Returns whether `on_closed` is called with this reason, if it was last called with `told`. Sends may go on behind the
    /// end of what the peer sends, and fail.
    fn is_news_after(self, told: Option<CloseReason>) -> bool {
        told.is_none_or(|told| told == CloseReason::PeerClosed && self != CloseReason::PeerClosed)
    }
}

/// Tells the loop how to go on after a turn.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Turn {
    /// Sleep until something happens, at most until this time on the monotonic clock (microseconds).
    Idle {
        /// When `on_timer` is wanted at the latest; `set_deadline` may ask for an earlier time.
        deadline: Option<u64>,
    },
    /// Do not sleep: look for events and call again.
    MoreWork,
    /// Close everything and end the thread.
    Stop,
}

/// One core's connections, as its application sees them: those of a ring, of epoll, or simulated ones.
pub trait Io {
    /// The time, as read at the start of this turn.
    fn now(&self) -> Now;

    /// Returns the number of this core.
    fn core(&self) -> usize;

    /// How many connections are open, those that are just closing included.
    fn connections(&self) -> usize;

    /// Whether the connection still exists, as far as the application may use it.
    fn is_open(&self, conn: ConnId) -> bool;

    /// Whether a send is under way, so that none may be started.
    fn is_sending(&self, conn: ConnId) -> bool;

    /// How many bytes have passed on the connection so far. What a direct receive has got and
    /// what the client has taken of a send counts while these are under way, so a client that is slow but alive is told
    /// from one that is stuck: for that one the numbers stand still. 0 where the connection is gone. Asks the kernel,
    /// so this is nothing for every turn.
    fn bytes_moved(&self, conn: ConnId) -> Moved;

    /// Sends bytes; `on_sent` gives them back as soon as all are in the socket. For sends that something
    /// waits for: the next piece, the end of the connection, reading again.
    ///
    /// # Panics
    /// Where a send of this connection is under way.
    fn send(&mut self, conn: ConnId, bytes: Vec<u8>);

    /// Does the same as `send` with several segments, in order.
    ///
    /// # Panics
    /// Where a send of this connection is under way.
    fn send_vectored(&mut self, conn: ConnId, segments: Vec<Segment>);

    /// Sends bytes for whose end nothing waits: a reply. It leaves as fast as by `send` and costs less: where
    /// all goes into the socket at once, the core is not woken for it, and `on_sent` comes in the next turn,
    /// whatever that is for. At `end_of_turn` only a send for which the socket had no room is still under
    /// way, and of that `on_sent` tells at once.
    ///
    /// # Panics
    /// Where a send of this connection is under way.
    fn reply(&mut self, conn: ConnId, bytes: Vec<u8>);

    /// Does the same as `reply` with several segments, in order.
    ///
    /// # Panics
    /// Where a send of this connection is under way.
    fn reply_vectored(&mut self, conn: ConnId, segments: Vec<Segment>);

    /// Stops receiving (back-pressure). What the kernel has already handed over is still delivered.
    fn pause_receive(&mut self, conn: ConnId);

    /// Receives again.
    fn resume_receive(&mut self, conn: ConnId);

    /// Receives the next `length` bytes to the end of `buf[..from]`, where a huge value is to be, without
    /// passing through the shared buffers. What those still bring is put in place here: `on_data` is not
    /// called before `on_direct` has given the filled buffer, and goes on with what follows it.
    ///
    /// # Panics
    /// Where `buf` is shorter than `from`, or a direct receive is under way.
    fn receive_direct(&mut self, conn: ConnId, buf: Vec<u8>, from: usize, length: usize);

    /// Sets whether a turn receives at most some 32 KB of each connection. Otherwise one connection may fill all receive buffers
    /// before the application can pause it.
    fn receive_sparingly(&mut self, is_sparing: bool);

    /// Takes no new connections until `resume_accept` (back-pressure): they wait in the kernel's backlog. Those
    /// that the kernel has accepted already still come.
    fn pause_accept(&mut self);

    /// Takes new connections again.
    fn resume_accept(&mut self);

    /// Changes where clients connect. On the addresses that are closed nobody is listened to when this returns;
    /// connections that came by them stay.
    fn change_listeners(&mut self, change: ListenerChange);

    /// Has the kernel ask after so many seconds of silence whether the peer lives, in place of the listener's setting.
    fn set_keepalive(&self, conn: ConnId, seconds: u32);

    /// Has the kernel give new connections to the first `cores` cores, at all addresses that this core shares with them. If the
    /// kernel refuses, all cores go on getting connections.
    fn steer_connections(&mut self, cores: u32);

    /// Tells the peer that nothing more will be sent.
    fn shutdown_write(&mut self, conn: ConnId);

    /// Makes the next `send` the last: over TCP, its last bytes and the end of the stream arrive together. So a peer that
    /// has read them does not take the connection for open.
    fn end_with_next_send(&mut self, conn: ConnId);

    /// Ends the connection. A send under way is cut off; wait for `on_sent` first where it matters.
    fn close(&mut self, conn: ConnId);

    /// Gives the socket away: receiving ends, and `on_handed_over` gets it with what has come meanwhile. Until then
    /// and afterwards the connection is as one that is closed.
    ///
    /// # Panics
    /// Where a send or a direct receive is under way: a part of it would be missing.
    fn hand_over(&mut self, conn: ConnId);

    /// Takes a socket that another core's `on_handed_over` got. Receiving starts by itself; `on_accept` is not called.
    fn adopt(&mut self, socket: Socket) -> ConnId;

    /// Sets when `on_timer` is called, on the monotonic clock in microseconds; none for never. It is
    /// forgotten when it has been called.
    fn set_deadline(&mut self, deadline_us: Option<u64>);

    /// Makes another core's `on_wake` run. It goes out with this turn's sends.
    fn peer_wake(&mut self, core: usize);

    /// Lets everything begun so far leave now, and not only when the turn ends: for an application that has work to do
    /// for which no reply should wait.
    fn submit(&mut self);

    /// Has this thread make a call that may block, when the turn has ended and all that it has begun has left. Another turn
    /// follows the call. A turn asks for one call at most.
    fn call(&mut self, call: Call);

    /// Allows the sleep behind this turn to go on until so many events are there, for `most_us` at most. Only a ring can do that.
    fn coalesce(&mut self, _events: u32, _most_us: u64) {}

    /// Tells how long this core's thread has run and waited so far. To be called some times a second: the thread is pinned
    /// only while all cores of the node are active, and it need not share its processor.
    fn note_awake(&mut self, awake: crate::thread::Awake, are_all_active: bool);

    /// Returns those of the given cores, one bit each, to whom something has come that their next turn will tell. It looks
    /// from outside, so the answer is true of cores that sleep. Only the cores in `with_clients` can be receiving bytes.
    fn with_news(&self, cores: u64, with_clients: u64) -> u64;
}

/// The application of a core. All calls come from the core's thread, or from its stand-in ([`Relief`]).
pub trait CoreApp {
    /// A client connected. Receiving starts by itself.
    fn on_accept(&mut self, io: &mut dyn Io, conn: ConnId, peer: Peer);

    /// Bytes came, in order. They are valid for the call only.
    fn on_data(&mut self, io: &mut dyn Io, conn: ConnId, bytes: &[u8]);

    /// A direct receive is complete: `buf` holds all that was asked for.
    fn on_direct(&mut self, io: &mut dyn Io, conn: ConnId, buf: Vec<u8>);

    /// The send under way has ended; another may start. Gives the buffers back, or the errno; a failed send
    /// is followed by `on_closed`.
    fn on_sent(&mut self, io: &mut dyn Io, conn: ConnId, result: Result<Sent, i32>);

    /// The peer has closed its sending side, or the socket failed. Nothing more will be received; `close` is still to be
    /// called. A peer that has closed may still read: where a send to it fails, this comes again.
    fn on_closed(&mut self, io: &mut dyn Io, conn: ConnId, reason: CloseReason);

    /// The socket of a connection that `Io::hand_over` gave away, and what was received and not told. It is in
    /// non-blocking mode or not, as the system made it.
    fn on_handed_over(&mut self, io: &mut dyn Io, conn: ConnId, socket: Socket, received: Vec<u8>) {
        let _ = (io, conn, socket, received);
    }

    /// Somebody woke this core: a peer's ring or a mailbox may hold messages.
    fn on_wake(&mut self, io: &mut dyn Io);

    /// The deadline has passed.
    fn on_timer(&mut self, io: &mut dyn Io, now: Now);

    /// Everything that happened has been told. The application seals its effects, sends, pushes messages to
    /// other cores, wakes those that sleep, and says how to go on.
    fn end_of_turn(&mut self, io: &mut dyn Io) -> Turn;

    /// Asked before sleeping (R6): raise the sleep flag and look at the inbound rings once more; false where
    /// something waits. `mesh::Endpoints::may_sleep` does both.
    fn may_sleep(&mut self) -> bool {
        true
    }

    /// The sleep that `may_sleep` allowed is over: take the flag down. No other call comes between the two.
    fn woke(&mut self) {}
}

/// Why a core could not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The kernel gave no ring.
    #[error("cannot set up io_uring: {0}")]
    Ring(std::io::Error),
    /// The receive buffers could not be registered.
    #[error("cannot register receive buffers: {0}")]
    Buffers(std::io::Error),
    /// The kernel gave no epoll instance, or no timer for it.
    #[error("cannot set up epoll: {0}")]
    Epoll(std::io::Error),
    /// The thread could not be started or pinned.
    #[error("cannot start the thread of core {core}: {error}")]
    Thread {
        /// The number of the core.
        core: usize,
        /// The error of the system.
        error: std::io::Error,
    },
}
