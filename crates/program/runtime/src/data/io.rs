//! The connections of one core with io_uring, and what the application may do with them. The loop beside this file
//! (`io/event_loop.rs`) hears from the kernel and calls the application.
//!
//! A connection receives by a multishot receive that stays armed. A pause, a direct receive and the end of the connection
//! cancel this receive, wait for its last completion, and go on from there:
//!
//! ```text
//!     Idle --arm--> Armed --cancel--> Cancelling --last completion--> Idle     (`update_operations` decides)
//!
//!     Open --close--> Closing: cancel each operation, count down to 0 --> Leaving: close the file --> free
//!          --hand over--^                                                                '--> on_handed_over
//! ```
//!
//! 1. `inflight` counts the operations of a connection whose completion (or, for quiet sends, whose silence)
//!    is still to come. The file is closed and the slot freed only at 0.
//! 2. The first slots are places of the ring's file table, by which operations name the socket (see `target.rs`). Its
//!    descriptor is kept beside it, for the case that the connection is handed over: taking one out of the table needs
//!    Linux 6.8.
//! 3. `quiet` sends of a turn are over when the enter that took them has returned and every completion has
//!    been looked at: those that went wrong have spoken up by then (see `quiet.rs`).
//! 4. Entries that do not fit into the submission queue wait in `backlog`, in order.

mod event_loop;
mod stand_in;

use crate::clock::Now;
use crate::control::Socket;
use crate::data::alarm::Alarm;
use crate::data::bell::Bell;
use crate::data::buffers::{self, Buffers};
use crate::data::deadlines::Deadlines;
use crate::data::outgoing::{Incoming, Outgoing};
use crate::data::peers::Peers;
use crate::data::processor::Processor;
use crate::data::ring::{Entered, Ring};
use crate::data::short_receives::{SHORT_RECEIVE, SPARING_RECEIVE, ShortReceives};
use crate::data::target::{MOST_REGISTERED, Target};
use crate::data::{
    Call, CloseReason, ConnId, CoreApp, Io, Listener, ListenerChange, LoopConfig, Moved, Peer, Segment,
    StartError, Turn, listen, quiet,
};
use crate::thread::Awake;
use crate::{sockets, sys};
pub(super) use event_loop::Prepared;
use io_uring::{opcode, squeue, types};
use stand_in::Orders;
use std::collections::VecDeque;
use std::mem::MaybeUninit;
use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::sync::Arc;

/// What a completion is about: the top byte of its user data. Below it stand the slot (24 bits) and the
/// generation (32).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
enum Kind {
    Accept = 1,
    AcceptCancel,
    Receive,
    QuietSend,
    Send,
    Direct,
    /// Of the multishot receive.
    Cancel,
    /// Of any operation, for closing.
    CancelForClose,
    Shutdown,
    Close,
    Bell,
    /// Another core's message: this core is to look at its rings.
    Wake,
    /// Our message to another core failed: it is gone.
    WakeFailed,
    Alarm,
}

/// The most connections that user data can name.
pub(super) const MOST_CONNECTIONS: u32 = 1 << 24;

fn user_data(kind: Kind, conn: ConnId) -> u64 {
    (kind as u64) << 56 | u64::from(conn.slot) << 32 | u64::from(conn.generation)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ConnStage {
    Free,
    Open,
    /// The application has closed; operations are still to end.
    Closing,
    /// The close itself is under way.
    Leaving,
}

/// The receive into the ring's buffers: a multishot receive, or a short one (`short_receives.rs`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Receive {
    Idle,
    Armed,
    Cancelling,
    /// A short receive has ended in this turn. The next receive begins when the turn ends.
    Resting,
}

struct Conn {
    generation: u32,
    stage: ConnStage,
    receive: Receive,
    /// The receive that was armed last is no multishot receive.
    is_single: bool,
    short_receives: ShortReceives,
    paused: bool,
    /// The peer has closed or the socket failed: nothing more is received.
    ended: bool,
    /// The reason with which `on_closed` was called last.
    told: Option<CloseReason>,
    /// The send under way is quiet.
    quiet: bool,
    /// The stream ends with the next send, or the one under way.
    ends_with_send: bool,
    /// A cancel for closing is under way.
    cancels_for_close: bool,
    /// Operations under way.
    inflight: u8,
    /// The client came by a unix socket.
    unix: bool,
    /// How operations name its socket.
    target: Target,
    /// Bytes that operations which have ended received and sent.
    moved: Moved,
    outgoing: Option<Outgoing>,
    incoming: Option<Box<Incoming>>,
    socket: Option<OwnedFd>,
    /// Bytes that come while the connection is handed over, if it is.
    handed_over: Option<Box<HandedOver>>,
}

/// The state of a connection that is handed over.
#[derive(Default)]
struct HandedOver {
    received: Vec<u8>,
}

/// A place for a listener.
struct Accepting {
    /// None where the place is free.
    fd: Option<OwnedFd>,
    unix: bool,
    armed: bool,
    /// The socket listens no more, and is dropped when its accept has ended.
    closing: bool,
    /// Not before this time, after a failure.
    retry_at: Option<u64>,
}

/// An accepted connection that has no slot yet.
struct Accepted {
    listener: usize,
    unix: bool,
    fd: OwnedFd,
}

/// One core's sockets, as the application sees them.
pub struct RingIo {
    ring: Ring,
    /// Entries for which the submission queue had no room.
    backlog: VecDeque<squeue::Entry>,
    conns: Vec<Conn>,
    free: Vec<u32>,
    /// Connections that are not free.
    open: usize,
    max_connections: u32,
    /// Slots below this are places of the ring's file table.
    registered: u32,
    listeners: Vec<Accepting>,
    /// Accepted while the table was full: they get the next free slots.
    waiting: VecDeque<Accepted>,
    quiet_works: bool,
    /// Quiet sends queued since the last enter, and those that it took.
    quiet_new: Vec<ConnId>,
    quiet_taken: Vec<ConnId>,
    /// Direct receives of nothing: told at the next look.
    complete_already: Vec<ConnId>,
    /// Connections whose receive is [`Receive::Resting`].
    resting: Vec<ConnId>,
    /// Something is to be told that no completion will wake us for.
    must_not_sleep: bool,
    deadlines: Deadlines,
    alarm: Alarm,
    now: Now,
    core: usize,
    peers: Arc<Peers>,
    /// MSG_RING reaches a ring with DEFER_TASKRUN since 6.3; before, the bell does it.
    msg_ring_works: bool,
    /// The application takes no new connections for now.
    accept_paused: bool,
    /// The application wants few bytes of each connection in a turn.
    is_sparing: bool,
    /// For how many events the sleep behind this turn waits, and for how many microseconds at most.
    coalesces: Option<(u32, u64)>,
    processor: Processor,
    stopping: bool,
    call: Option<Call>,
    /// While another thread stands in, what it does in place of the ring.
    orders: Option<Box<Orders>>,
}

// The verbs of the application.
impl Io for RingIo {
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
            .is_some_and(|c| c.generation == conn.generation && c.stage == ConnStage::Open)
    }

    fn is_sending(&self, conn: ConnId) -> bool {
        self.is_open(conn) && self.conns[conn.slot()].outgoing.is_some()
    }

    fn bytes_moved(&self, conn: ConnId) -> Moved {
        if !self.is_open(conn) {
            return Moved::default();
        }
        let state = &self.conns[conn.slot()];
        state.moved.or_of_tcp(state.socket.as_ref().filter(|_| !state.unix))
    }

    fn send(&mut self, conn: ConnId, bytes: Vec<u8>) {
        self.start_send(conn, false, || Outgoing::bytes(bytes));
    }

    fn send_vectored(&mut self, conn: ConnId, segments: Vec<Segment>) {
        self.start_send(conn, false, || Outgoing::segments(segments));
    }

    fn reply(&mut self, conn: ConnId, bytes: Vec<u8>) {
        self.start_send(conn, true, || Outgoing::bytes(bytes));
    }

    fn reply_vectored(&mut self, conn: ConnId, segments: Vec<Segment>) {
        self.start_send(conn, true, || Outgoing::segments(segments));
    }

    fn pause_receive(&mut self, conn: ConnId) {
        if self.is_open(conn) {
            self.conns[conn.slot()].paused = true;
            self.update_operations(conn);
        }
    }

    fn resume_receive(&mut self, conn: ConnId) {
        if self.is_open(conn) {
            self.conns[conn.slot()].paused = false;
            self.update_operations(conn);
        }
    }

    fn receive_direct(&mut self, conn: ConnId, buf: Vec<u8>, from: usize, length: usize) {
        if self.is_open(conn) {
            self.conns[conn.slot()].short_receives.handle_direct(from + length);
            let place = &mut self.conns[conn.slot()].incoming;
            assert!(place.is_none(), "one direct receive at a time");
            *place = Some(Box::new(Incoming::new(buf, from, length)));
            match length {
                0 => {
                    self.complete_already.push(conn);
                    self.must_not_sleep = true;
                }
                _ => self.update_operations(conn),
            }
        }
    }

    fn receive_sparingly(&mut self, is_sparing: bool) {
        self.is_sparing = is_sparing;
        for slot in 0..if is_sparing { self.conns.len() } else { 0 } {
            if self.conns[slot].stage == ConnStage::Open && self.conns[slot].receive == Receive::Armed {
                self.update_operations(ConnId { slot: slot as u32, generation: self.conns[slot].generation });
            }
        }
    }

    fn pause_accept(&mut self) {
        self.accept_paused = true;
        self.stop_accepting();
    }

    fn resume_accept(&mut self) {
        self.accept_paused = false;
        self.accept_everywhere();
    }

    fn change_listeners(&mut self, change: ListenerChange) {
        for place in 0..self.listeners.len() {
            let Some(fd) = self.listeners[place].fd.as_ref().filter(|_| !self.listeners[place].unix) else {
                continue;
            };
            if !change.keeps(fd) {
                self.close_listener(place);
            }
        }
        for listener in change.opened {
            let is_free = |place: &Accepting| place.fd.is_none();
            match self.listeners.iter().position(is_free) {
                Some(place) => self.listeners[place] = Accepting::new(listener),
                None => self.listeners.push(Accepting::new(listener)),
            }
        }
        self.accept_everywhere();
    }

    fn set_keepalive(&self, conn: ConnId, seconds: u32) {
        if self.is_open(conn) {
            // This fails only for a unix socket, which needs no keepalive.
            let _ = self.conns[conn.slot()].socket.as_ref().map(|socket| sockets::keepalive(socket, seconds));
        }
    }

    fn steer_connections(&mut self, cores: u32) {
        self.listeners.iter().filter_map(|it| it.fd.as_ref()).for_each(|fd| listen::steer(fd, cores));
    }

    fn shutdown_write(&mut self, conn: ConnId) {
        if self.is_open(conn) {
            let state = &mut self.conns[conn.slot()];
            if self.orders.is_some() {
                // This fails only if the peer is gone.
                return drop(state.socket.as_ref().map(sockets::stop_sending));
            }
            state.inflight += 1;
            let target = state.target;
            let entry = opcode::Shutdown::new(target.fd(), libc::SHUT_WR).build().flags(target.flags());
            self.push(entry.user_data(user_data(Kind::Shutdown, conn)));
        }
    }

    fn end_with_next_send(&mut self, conn: ConnId) {
        if self.is_open(conn) {
            self.conns[conn.slot()].ends_with_send = true;
        }
    }

    fn close(&mut self, conn: ConnId) {
        if self.is_open(conn) {
            self.conns[conn.slot()].stage = ConnStage::Closing;
            self.update_operations(conn);
        }
    }

    fn hand_over(&mut self, conn: ConnId) {
        if self.is_open(conn) {
            let state = &mut self.conns[conn.slot()];
            assert!(
                state.outgoing.is_none() && state.incoming.is_none(),
                "nothing but receiving is under way"
            );
            state.handed_over = Some(Box::default());
            state.stage = ConnStage::Closing;
            self.update_operations(conn);
        }
    }

    fn adopt(&mut self, socket: Socket) -> ConnId {
        let Socket::Real(fd) = socket else { panic!("{socket:?} on a real core") };
        // There may be one connection more than `max_connections` then: the other core has one less.
        let unix = listen::local_addr(&fd).is_err();
        let conn = self.give_place(fd, unix);
        self.update_operations(conn);
        conn
    }

    fn set_deadline(&mut self, deadline_us: Option<u64>) {
        self.deadlines.standing = deadline_us;
    }

    fn peer_wake(&mut self, core: usize) {
        let ring = self.peers.ring_of(core);
        if !self.msg_ring_works || ring < 0 || self.orders.is_some() {
            return self.peers.ring_bell(core);
        }
        let wake = user_data(Kind::Wake, ConnId { slot: 0, generation: 0 });
        let failed = user_data(Kind::WakeFailed, ConnId { slot: core as u32, generation: 0 });
        let entry = opcode::MsgRingData::new(types::Fd(ring), 0, wake, None).build();
        self.push(entry.flags(squeue::Flags::SKIP_SUCCESS).user_data(failed));
    }

    fn submit(&mut self) {
        if self.has_unsubmitted() && self.orders.is_none() {
            // A ring that does not work any more says so again when the turn ends.
            let _ = self.enter(0, None);
        }
    }

    fn call(&mut self, call: Call) {
        self.call = Some(call);
    }

    fn coalesce(&mut self, events: u32, most_us: u64) {
        self.coalesces = Some((events, most_us));
    }

    fn note_awake(&mut self, awake: Awake, are_all_active: bool) {
        self.processor.note_awake(self.now.mono_us, awake, are_all_active, &self.peers.cpus);
    }

    fn with_news(&self, cores: u64, with_clients: u64) -> u64 {
        let with_events = self.peers.with_events(cores);
        // Bytes that the kernel is just receiving for a ring are not seen on its descriptor.
        with_events | self.peers.running(cores & with_clients & !with_events & !(1 << self.core))
    }
}

// The operations behind the methods of `Io`.
impl RingIo {
    fn push(&mut self, entry: squeue::Entry) {
        if !self.backlog.is_empty() || !push_entry(&mut self.ring, &entry) {
            self.backlog.push_back(entry);
        }
    }

    fn start_send(&mut self, conn: ConnId, lazy: bool, outgoing: impl FnOnce() -> Outgoing) {
        if !self.is_open(conn) {
            return;
        }
        let quiet = lazy && self.quiet_works;
        let state = &mut self.conns[conn.slot()];
        assert!(state.outgoing.is_none(), "one send at a time");
        let outgoing = state.outgoing.insert(outgoing());
        state.inflight += 1;
        if let Some(orders) = &mut self.orders {
            orders.sends.push(conn);
        } else if outgoing.is_done() {
            // Nothing to send: it is over at the next look, as if it had been.
            state.quiet = true;
            self.quiet_new.push(conn);
            self.must_not_sleep = true;
        } else if quiet && outgoing.fits_one_call() {
            state.quiet = true;
            let entry = outgoing.entry(state.target, quiet::FLAGS);
            self.quiet_new.push(conn);
            let entry = entry.flags(squeue::Flags::SKIP_SUCCESS).user_data(user_data(Kind::QuietSend, conn));
            self.push(entry);
        } else {
            self.push_told_send(conn);
        }
    }

    /// A send that waits for room in the socket and tells when it is done.
    fn push_told_send(&mut self, conn: ConnId) {
        if let Some(orders) = &mut self.orders {
            return orders.sends.push(conn);
        }
        let state = &mut self.conns[conn.slot()];
        // The kernel keeps the last packet back until the end of the stream can go with it.
        let more = if state.ends_with_send { libc::MSG_MORE } else { 0 };
        let (target, flags) = (state.target, state.patience() | libc::MSG_NOSIGNAL | more);
        let outgoing = state.outgoing.as_mut().expect("a send is under way");
        let entry = outgoing.entry(target, flags);
        self.push(entry.user_data(user_data(Kind::Send, conn)));
    }

    /// Makes a connection of a socket.
    fn give_place(&mut self, fd: OwnedFd, unix: bool) -> ConnId {
        let slot = self.free.pop().unwrap_or(self.conns.len() as u32);
        let is_registered = slot < self.registered
            && self.orders.is_none()
            && self.ring.submitter().register_files_update(slot, &[fd.as_raw_fd()]).is_ok();
        let target = match is_registered {
            true => Target::registered(slot),
            false => Target::descriptor(fd.as_raw_fd()),
        };
        if slot as usize == self.conns.len() {
            self.conns.push(Conn::new());
        }
        let state = &mut self.conns[slot as usize];
        let generation = state.generation;
        *state = Conn { generation, stage: ConnStage::Open, unix, target, socket: Some(fd), ..Conn::new() };
        self.open += 1;
        ConnId { slot, generation }
    }

    /// Brings what the kernel does for this connection in line with what is wanted.
    fn update_operations(&mut self, conn: ConnId) {
        if let Some(orders) = &mut self.orders {
            return orders.changed.push(conn);
        }
        let state = &mut self.conns[conn.slot()];
        match state.stage {
            ConnStage::Open => {}
            ConnStage::Closing => return self.go_on_closing(conn),
            ConnStage::Free | ConnStage::Leaving => return,
        }
        let (target, patience) = (state.target, state.patience());
        let direct = state.incoming.as_deref_mut();
        let multishot = !state.paused && !state.ended && direct.is_none();
        match (state.receive, direct) {
            (Receive::Armed, _) if !multishot || self.is_sparing && !state.is_single => {
                state.receive = Receive::Cancelling;
                state.inflight += 1;
                let entry = opcode::AsyncCancel::new(user_data(Kind::Receive, conn)).build();
                self.push(entry.user_data(user_data(Kind::Cancel, conn)));
            }
            (Receive::Idle, Some(incoming))
                if !state.ended && !incoming.is_armed() && !incoming.is_done() =>
            {
                state.inflight += 1;
                let entry = incoming.entry(target, patience);
                self.push(entry.user_data(user_data(Kind::Direct, conn)));
            }
            (Receive::Idle, None) if multishot => {
                state.receive = Receive::Armed;
                state.inflight += 1;
                let most = if state.short_receives.are_wanted() { SHORT_RECEIVE } else { SPARING_RECEIVE };
                state.is_single = state.short_receives.are_wanted() || self.is_sparing;
                let entry = match state.is_single {
                    true => opcode::Recv::new(target.fd(), std::ptr::null_mut(), most)
                        .buf_group(buffers::GROUP)
                        .build()
                        .flags(squeue::Flags::BUFFER_SELECT),
                    false => opcode::RecvMulti::new(target.fd(), buffers::GROUP).build(),
                };
                self.push(entry.flags(target.flags()).user_data(user_data(Kind::Receive, conn)));
            }
            _ => {}
        }
    }

    /// Lets the connections receive again whose short receive has ended in this turn.
    fn end_rests(&mut self) {
        while let Some(conn) = self.resting.pop() {
            if self.is_open(conn) {
                self.conns[conn.slot()].receive = Receive::Idle;
                self.update_operations(conn);
            }
        }
    }

    fn go_on_closing(&mut self, conn: ConnId) {
        let state = &mut self.conns[conn.slot()];
        if state.inflight == 0 {
            state.stage = ConnStage::Leaving;
            // The descriptor is closed when this is over, by `closed`.
            let entry = match state.target.place() {
                Some(place) => opcode::Close::new(types::Fixed(place)).build(),
                None => opcode::Nop::new().build(),
            };
            self.push(entry.user_data(user_data(Kind::Close, conn)));
        } else if let Some(kind) = state.waiting_operation().filter(|_| !state.cancels_for_close) {
            // Close(Fixed) alone would leave an armed receive, and with it the socket, alive. To cancel by the socket, the kernel
            // would look at the operations of all connections.
            state.cancels_for_close = true;
            state.inflight += 1;
            let entry = opcode::AsyncCancel::new(user_data(kind, conn)).build();
            self.push(entry.user_data(user_data(Kind::CancelForClose, conn)));
        }
    }

    /// Arms the listeners that are not, as long as there is room.
    fn accept_everywhere(&mut self) {
        if self.stopping || self.accept_paused || self.open >= self.max_connections as usize {
            return;
        }
        for listener in 0..self.listeners.len() {
            let accepting = &mut self.listeners[listener];
            let Some(fd) = accepting.fd.as_ref().filter(|_| !accepting.closing && !accepting.armed) else {
                continue;
            };
            if accepting.retry_at.is_some() {
                continue;
            }
            accepting.armed = true;
            let entry = opcode::AcceptMulti::new(types::Fd(fd.as_raw_fd())).flags(libc::SOCK_CLOEXEC).build();
            self.push(entry.user_data(user_data(Kind::Accept, accept_id(listener))));
        }
    }

    /// Stops accepting. New connections wait in the kernel's backlog.
    fn stop_accepting(&mut self) {
        (0..self.listeners.len()).for_each(|listener| self.cancel_accept(listener));
    }

    fn cancel_accept(&mut self, listener: usize) {
        if self.listeners[listener].armed {
            let accept = user_data(Kind::Accept, accept_id(listener));
            let entry = opcode::AsyncCancel::new(accept).build();
            self.push(entry.user_data(user_data(Kind::AcceptCancel, accept_id(listener))));
        }
    }

    /// Ends listening at once. The socket stays until its accept has ended, which names it by its descriptor.
    fn close_listener(&mut self, listener: usize) {
        let accepting = &mut self.listeners[listener];
        if let Some(fd) = &accepting.fd {
            // Fails only for a socket that does not listen.
            let _ = sockets::stop_listening(fd);
        }
        match accepting.armed {
            true => accepting.closing = true,
            false => accepting.fd = None,
        }
        self.cancel_accept(listener);
    }

    /// Makes room in the completion queue known to the kernel, which moves in what overflowed.
    fn enter_for_overflow(&mut self) -> std::io::Result<()> {
        self.ring.enter(0, None).map(drop)
    }

    fn has_unsubmitted(&mut self) -> bool {
        self.ring.unsubmitted() > 0 || !self.backlog.is_empty()
    }

    /// Submits everything; waits for so many completions.
    fn enter(&mut self, wait: u32, timeout_us: Option<u64>) -> std::io::Result<()> {
        loop {
            while let Some(entry) = self.backlog.front() {
                if !push_entry(&mut self.ring, entry) {
                    break;
                }
                self.backlog.pop_front();
            }
            let last = self.backlog.is_empty();
            let entered = self.ring.enter(if last { wait } else { 0 }, timeout_us)?;
            let all_taken = last && self.ring.unsubmitted() == 0;
            if all_taken {
                self.quiet_taken.append(&mut self.quiet_new);
            }
            // Where the kernel took less than everything, it wants its completions looked at first.
            if last || entered == Entered::TimedOut || self.ring.unsubmitted() > 0 {
                return Ok(());
            }
        }
    }
}

#[allow(unsafe_code)]
fn push_entry(ring: &mut Ring, entry: &squeue::Entry) -> bool {
    // SAFETY: the entries of this module carry addresses only of `Outgoing` and `Incoming`, which keep their
    // heap memory in place until `completed` and leak it if dropped before, and of `Alarm`, which the
    // kernel reads only while it takes the entry.
    unsafe { ring.push(entry) }
}

fn accept_id(listener: usize) -> ConnId {
    ConnId { slot: listener as u32, generation: 0 }
}

impl Accepting {
    fn new(Listener { fd, unix }: Listener) -> Accepting {
        Accepting { fd: Some(fd), unix, armed: false, closing: false, retry_at: None }
    }
}

impl Conn {
    /// Returns an operation under way that may wait for the peer.
    fn waiting_operation(&self) -> Option<Kind> {
        match () {
            () if matches!(self.receive, Receive::Armed | Receive::Cancelling) => Some(Kind::Receive),
            () if self.outgoing.is_some() && !self.quiet => Some(Kind::Send),
            () => self.incoming.as_ref().filter(|incoming| incoming.is_armed()).map(|_| Kind::Direct),
        }
    }

    /// The message flags of operations that the kernel finishes by itself, however long that takes. Of a unix socket
    /// only such an operation's end tells how far it has come, so there each ends with what there is.
    fn patience(&self) -> i32 {
        if self.unix { 0 } else { libc::MSG_WAITALL }
    }

    fn new() -> Conn {
        Conn {
            generation: 0,
            stage: ConnStage::Free,
            receive: Receive::Idle,
            is_single: false,
            short_receives: ShortReceives::default(),
            paused: false,
            ended: false,
            told: None,
            quiet: false,
            ends_with_send: false,
            cancels_for_close: false,
            inflight: 0,
            unix: false,
            target: Target::descriptor(-1),
            moved: Moved::default(),
            outgoing: None,
            incoming: None,
            socket: None,
            handed_over: None,
        }
    }
}
