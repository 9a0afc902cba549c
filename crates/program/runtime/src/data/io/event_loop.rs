//! The loop of one core with io_uring: it takes what the kernel has completed, calls the application, and sleeps.
//!
//! ```text
//!     take_turn: completions --> on_data, on_sent, ..   end_of_turn: the application's requests   sleep: one enter submits and waits
//! ```

use super::*;
use crate::clock;
use crate::data::listen::ACCEPT_PAUSE_US;
use crate::data::plane::EventLoop;
use io_uring::cqueue;

const KINDS: [Kind; 14] = [
    Kind::Accept,
    Kind::AcceptCancel,
    Kind::Receive,
    Kind::QuietSend,
    Kind::Send,
    Kind::Direct,
    Kind::Cancel,
    Kind::CancelForClose,
    Kind::Shutdown,
    Kind::Close,
    Kind::Bell,
    Kind::Wake,
    Kind::WakeFailed,
    Kind::Alarm,
];

/// How long stopping waits for the last operations.
const STOP_US: u64 = 2_000_000;

/// A core that lacks only its application.
pub(in crate::data) struct Prepared {
    io: RingIo,
    buffers: Buffers,
    bell: Bell,
}

impl EventLoop for Prepared {
    fn prepare(config: &mut LoopConfig, peers: Arc<Peers>) -> Result<Prepared, StartError> {
        let mut ring = Ring::new(config.ring.submissions, config.ring.completions)?;
        let max_connections = config.most_connections();
        let registered = match config.registered_files {
            true => register_files(&ring, max_connections.min(MOST_REGISTERED)),
            false => 0,
        };
        let buffers = Buffers::new(&ring.submitter(), &config.ring).map_err(StartError::Buffers)?;
        let quiet_works = config.quiet_sends && quiet::works(&mut ring);
        let io = RingIo {
            ring,
            backlog: VecDeque::new(),
            conns: Vec::new(),
            free: Vec::new(),
            open: 0,
            max_connections,
            registered,
            listeners: config.listeners.drain(..).map(Accepting::new).collect(),
            waiting: VecDeque::new(),
            quiet_works,
            quiet_new: Vec::new(),
            quiet_taken: Vec::new(),
            complete_already: Vec::new(),
            resting: Vec::new(),
            is_sparing: false,
            must_not_sleep: false,
            deadlines: Deadlines::default(),
            alarm: Alarm::default(),
            now: clock::now(),
            core: config.core,
            peers,
            msg_ring_works: crate::thread::kernel_version() >= (6, 3),
            accept_paused: false,
            coalesces: None,
            processor: Processor::new(config.cpu),
            stopping: false,
            call: None,
            orders: None,
        };
        Ok(Prepared { io, buffers, bell: config.bell() })
    }

    fn events(&self) -> RawFd {
        self.io.ring.fd()
    }

    fn run(self, app: impl CoreApp + Send + 'static) -> std::io::Result<()> {
        let Prepared { io, buffers, bell } = self;
        Loop { io, buffers, bell, app }.run()
    }
}

/// The loop of one core.
pub(super) struct Loop<A> {
    pub(super) io: RingIo,
    buffers: Buffers,
    pub(super) bell: Bell,
    pub(super) app: A,
}

impl<A: CoreApp + Send + 'static> Loop<A> {
    /// Runs until the application says stop.
    fn run(mut self) -> std::io::Result<()> {
        self.listen_to_bell();
        self.io.accept_everywhere();
        loop {
            self.take_turn();
            let turn = self.end_turn();
            if let Some(call) = self.io.call.take() {
                self.enter_without_waiting()?;
                call.make(&mut self);
                continue;
            }
            match turn {
                Turn::Idle { deadline } => {
                    self.io.deadlines.of_turn = deadline;
                    self.sleep()?;
                }
                Turn::MoreWork => self.enter_without_waiting()?,
                Turn::Stop => return self.stop(),
            }
        }
    }

    pub(super) fn end_turn(&mut self) -> Turn {
        self.io.coalesces = None;
        let turn = self.app.end_of_turn(&mut self.io);
        self.io.end_rests();
        self.buffers.publish();
        self.io.deadlines.of_turn = None;
        turn
    }

    /// Everything that happened since the last look.
    pub(super) fn take_turn(&mut self) {
        self.io.now = clock::now();
        self.reap();
        self.end_quiet_sends();
        while let Some(conn) = self.io.complete_already.pop() {
            complete_direct(&mut self.app, &mut self.io, conn);
        }
        let now_us = self.io.now.mono_us;
        let mut retry = false;
        for place in &mut self.io.listeners {
            retry |= place.retry_at.take_if(|at| *at <= now_us).is_some();
        }
        if retry {
            self.io.accept_everywhere();
        }
        let now = self.io.now;
        if self.io.deadlines.take_passed(now.mono_us) {
            self.app.on_timer(&mut self.io, now);
        }
    }

    /// Submits what there is, and waits for the first event, or for as many as the application has allowed.
    fn sleep(&mut self) -> std::io::Result<()> {
        if std::mem::take(&mut self.io.must_not_sleep) || !self.app.may_sleep() {
            return self.enter_without_waiting();
        }
        let result = match (self.time_limit(), self.io.coalesces) {
            (Some(0), _) => self.io.enter(0, None),
            (limit_us, Some((events, most_us))) => {
                self.io.enter(events, Some(limit_us.unwrap_or(most_us).min(most_us)))
            }
            (limit_us, None) => self.io.enter(1, limit_us),
        };
        self.app.woke();
        result
    }

    /// Returns for how many microseconds the core may sleep, unless the alarm will end the sleep in time.
    fn time_limit(&mut self) -> Option<u64> {
        let io = &mut self.io;
        let retry = io.listeners.iter().filter_map(|l| l.retry_at).min();
        let deadline = io.deadlines.earliest(retry).filter(|&at| !io.alarm.rings_by(at))?;
        // The turn may have been long: its own reading of the clock would let us sleep as much too long.
        let now_us = clock::mono_us();
        if let Some(entry) = io.deadlines.standing.and_then(|at| io.alarm.set(at, now_us)) {
            io.push(entry.user_data(user_data(Kind::Alarm, ConnId { slot: 0, generation: 0 })));
        }
        Some(deadline.saturating_sub(now_us))
    }

    /// Submits what there is and takes what is ready, without sleeping; no system call if there is neither.
    fn enter_without_waiting(&mut self) -> std::io::Result<()> {
        let io = &mut self.io;
        if io.has_unsubmitted() || io.ring.has_hidden_work() {
            return io.enter(0, None);
        }
        io.quiet_taken.append(&mut io.quiet_new);
        Ok(())
    }

    fn reap(&mut self) {
        const AT_ONCE: usize = 64;
        let mut entries = [const { MaybeUninit::<cqueue::Entry>::uninit() }; AT_ONCE];
        loop {
            let entries = self.io.ring.fill(&mut entries);
            for entry in entries {
                self.complete(entry);
            }
            if entries.len() < AT_ONCE {
                return;
            }
        }
    }

    fn complete(&mut self, entry: &cqueue::Entry) {
        let (data, result, flags) = (entry.user_data(), entry.result(), entry.flags());
        let Some(&kind) = KINDS.get(((data >> 56) as usize).wrapping_sub(1)) else { return };
        let conn = ConnId { slot: (data >> 32) as u32 & (MOST_CONNECTIONS - 1), generation: data as u32 };
        match kind {
            Kind::Receive => self.received(conn, result, flags),
            Kind::QuietSend => self.quiet_send_spoke(conn, result),
            Kind::Send => self.send_ended(conn, result),
            Kind::Direct => self.direct_ended(conn, result),
            Kind::Cancel | Kind::CancelForClose => self.cancel_ended(conn, kind, result),
            Kind::Shutdown => self.operation_ended(conn),
            Kind::Close => self.closed(conn),
            Kind::Accept => self.accepted(conn.slot(), result, cqueue::more(flags)),
            Kind::AcceptCancel | Kind::WakeFailed => {}
            Kind::Alarm => self.io.alarm.has_rung(),
            Kind::Bell => {
                if !cqueue::more(flags) {
                    self.listen_to_bell();
                }
                self.bell.heard();
                self.wake_app();
            }
            Kind::Wake => self.wake_app(),
        }
    }

    fn wake_app(&mut self) {
        if !self.io.stopping {
            self.app.on_wake(&mut self.io);
        }
    }

    fn listen_to_bell(&mut self) {
        let poll = opcode::PollAdd::new(types::Fd(self.bell.fd().as_raw_fd()), libc::POLLIN as u32)
            .multi(true)
            .build();
        self.io.push(poll.user_data(user_data(Kind::Bell, ConnId { slot: 0, generation: 0 })));
    }

    /// A completion of the multishot receive.
    fn received(&mut self, conn: ConnId, result: i32, flags: u32) {
        self.io.conns[conn.slot()].moved.received += result.max(0) as u64;
        let received = cqueue::buffer_select(flags)
            .map(|id| self.buffers.received(id, result.max(0) as usize, cqueue::buffer_more(flags)));
        if !cqueue::more(flags) {
            let state = &mut self.io.conns[conn.slot()];
            state.receive = Receive::Idle;
            state.inflight -= 1;
            if result > 0 && (state.is_single || state.short_receives.are_wanted()) {
                state.short_receives.handle_received(result as u32);
                state.receive = Receive::Resting;
                self.io.resting.push(conn);
            }
        }
        if let Some(received) = received {
            if result > 0 {
                self.deliver(conn, &received);
            }
            self.buffers.finished(received, self.io.now.mono_us);
        }
        match -result {
            // 0 bytes: the peer has closed. But a cancelled receive may end with nothing, too.
            0 if !cqueue::more(flags) => self.end_receiving(conn, CloseReason::PeerClosed),
            // The buffers ran dry; they are back before the new receive looks. Or we cancelled it.
            libc::ENOBUFS | libc::ECANCELED | libc::EINTR | libc::EAGAIN => {}
            errno if errno > 0 => self.end_receiving(conn, CloseReason::Error(errno)),
            _ => {}
        }
        if !cqueue::more(flags) {
            self.io.update_operations(conn);
        }
    }

    fn deliver(&mut self, conn: ConnId, received: &buffers::Received) {
        if !self.io.is_open(conn) {
            // The operations of the connection have not ended, so the slot is still its own.
            if let Some(handed_over) = &mut self.io.conns[conn.slot()].handed_over {
                handed_over.received.extend_from_slice(self.buffers.bytes(received));
            }
            return;
        }
        let mut bytes = self.buffers.bytes(received);
        // While a direct receive waits for its turn, the bytes that come belong to it first.
        while let Some(incoming) = self.io.conns[conn.slot()].incoming.as_deref_mut() {
            bytes = incoming.append(bytes);
            if !complete_direct(&mut self.app, &mut self.io, conn) || !self.io.is_open(conn) {
                return;
            }
        }
        if !bytes.is_empty() {
            self.app.on_data(&mut self.io, conn, bytes);
        }
    }

    pub(super) fn end_receiving(&mut self, conn: ConnId, reason: CloseReason) {
        let state = &mut self.io.conns[conn.slot()];
        state.ended = true;
        if state.stage == ConnStage::Open && reason.is_news_after(state.told) {
            state.told = Some(reason);
            self.app.on_closed(&mut self.io, conn, reason);
        }
    }

    /// An operation without a result of interest has ended.
    fn operation_ended(&mut self, conn: ConnId) {
        self.io.conns[conn.slot()].inflight -= 1;
        self.io.update_operations(conn);
    }

    /// A direct receive came to an end: all of it, or as much as there was.
    fn direct_ended(&mut self, conn: ConnId, result: i32) {
        let state = &mut self.io.conns[conn.slot()];
        state.inflight -= 1;
        let incoming = state.incoming.as_deref_mut().expect("it is kept until its receive ends");
        incoming.completed(result.max(0) as usize);
        state.moved.received += result.max(0) as u64;
        if state.stage != ConnStage::Open {
            state.incoming = None;
        } else if !complete_direct(&mut self.app, &mut self.io, conn) {
            match -result {
                0 => self.end_receiving(conn, CloseReason::PeerClosed),
                libc::EINTR | libc::EAGAIN => {}
                errno if errno > 0 => self.end_receiving(conn, CloseReason::Error(errno)),
                _ => {}
            }
        }
        self.io.update_operations(conn);
    }

    /// A quiet send did not go out whole: the rest is sent aloud.
    fn quiet_send_spoke(&mut self, conn: ConnId, result: i32) {
        self.io.conns[conn.slot()].quiet = false;
        self.send_ended(conn, if result == -libc::EAGAIN { 0 } else { result });
    }

    pub(super) fn send_ended(&mut self, conn: ConnId, result: i32) {
        let state = &mut self.io.conns[conn.slot()];
        let outgoing = state.outgoing.as_mut().expect("it is kept until its send ends");
        outgoing.completed(result.max(0) as usize);
        state.moved.sent += result.max(0) as u64;
        let again = result >= 0 || matches!(-result, libc::EINTR | libc::EAGAIN);
        if state.stage == ConnStage::Open && again && !outgoing.is_done() {
            return self.io.push_told_send(conn);
        }
        state.inflight -= 1;
        let outgoing = state.outgoing.take().expect("it was there");
        if state.stage != ConnStage::Open {
            return self.io.update_operations(conn);
        }
        if outgoing.is_done() {
            if let Some(socket) = state.socket.as_ref().filter(|_| state.ends_with_send) {
                // The ring would hand this to another thread. It fails only if the peer is gone.
                let _ = sockets::stop_sending(socket);
            }
            return self.app.on_sent(&mut self.io, conn, Ok(outgoing.into_sent()));
        }
        self.app.on_sent(&mut self.io, conn, Err(-result));
        if self.io.is_open(conn) {
            self.end_receiving(conn, CloseReason::Error(-result));
            self.io.update_operations(conn);
        }
    }

    /// The quiet sends that said nothing are done (invariant 3).
    fn end_quiet_sends(&mut self) {
        if self.io.quiet_taken.is_empty() {
            return;
        }
        while self.io.ring.has_overflowed() {
            // A failure may be among the completions for which the queue had no room.
            if self.io.enter_for_overflow().is_err() {
                break;
            }
            self.reap();
        }
        let mut taken = std::mem::take(&mut self.io.quiet_taken);
        for conn in taken.drain(..) {
            let Some(state) = self.io.conns.get_mut(conn.slot()) else { continue };
            if state.generation != conn.generation || !state.quiet {
                continue;
            }
            state.quiet = false;
            state.inflight -= 1;
            let mut outgoing = state.outgoing.take().expect("it is kept until its send ends");
            state.moved.sent += outgoing.completed_whole() as u64;
            if state.stage == ConnStage::Open {
                self.app.on_sent(&mut self.io, conn, Ok(outgoing.into_sent()));
            } else {
                self.io.update_operations(conn);
            }
        }
        // A send that a callback started is in `quiet_new`; keep this one's memory.
        self.io.quiet_taken = taken;
    }

    fn cancel_ended(&mut self, conn: ConnId, kind: Kind, result: i32) {
        let state = &mut self.io.conns[conn.slot()];
        state.inflight -= 1;
        state.cancels_for_close &= kind != Kind::CancelForClose;
        // Not found: its last completion may be on its way, then this asks once too often and no harm done.
        if result < 0 && state.receive == Receive::Cancelling {
            state.receive = Receive::Armed;
        }
        self.io.update_operations(conn);
    }

    pub(super) fn closed(&mut self, conn: ConnId) {
        let state = &mut self.io.conns[conn.slot()];
        debug_assert!(state.stage == ConnStage::Leaving && state.inflight == 0);
        state.stage = ConnStage::Free;
        state.generation = state.generation.wrapping_add(1);
        state.incoming = None;
        let (socket, handed_over) = (state.socket.take(), state.handed_over.take());
        self.io.open -= 1;
        self.io.free.push(conn.slot);
        if let (Some(socket), Some(handed_over)) = (socket, handed_over) {
            self.app.on_handed_over(&mut self.io, conn, socket.into(), handed_over.received);
        }
        if let Some(accepted) = self.io.waiting.pop_front() {
            self.welcome(accepted);
        }
        if self.io.waiting.is_empty() {
            self.io.accept_everywhere();
        }
    }

    pub(super) fn accepted(&mut self, listener: usize, result: i32, more: bool) {
        let place = &mut self.io.listeners[listener];
        place.armed = more;
        if !more && std::mem::take(&mut place.closing) {
            place.fd = None;
        }
        let unix = place.unix;
        match -result {
            fd if fd <= 0 => {
                let accepted = Accepted { listener, unix, fd: sys::own_fd(-fd as RawFd) };
                if self.io.stopping {
                    drop(accepted);
                } else if self.io.open < self.io.max_connections as usize {
                    self.welcome(accepted);
                } else {
                    self.io.waiting.push_back(accepted);
                }
            }
            libc::EMFILE | libc::ENFILE | libc::ENOBUFS | libc::ENOMEM => {
                self.io.listeners[listener].retry_at = Some(self.io.now.mono_us + ACCEPT_PAUSE_US);
            }
            // One connection failed before we took it, or we cancelled.
            _ => {}
        }
        if self.io.open >= self.io.max_connections as usize {
            self.io.stop_accepting();
        } else if !more {
            self.io.accept_everywhere();
        }
    }

    /// Gives an accepted connection a slot. The address is asked for here, a system call that a multishot
    /// accept cannot save.
    fn welcome(&mut self, Accepted { listener, unix, fd }: Accepted) {
        let io = &mut self.io;
        let Some((fd, peer)) = Peer::of(fd, unix, listener) else { return };
        let conn = io.give_place(fd, unix);
        self.app.on_accept(io, conn, peer);
        self.io.update_operations(conn);
    }

    /// Closes everything and waits for it, so that no memory is freed under the kernel.
    fn stop(mut self) -> std::io::Result<()> {
        self.io.stopping = true;
        self.io.stop_accepting();
        self.io.waiting.clear();
        for slot in 0..self.io.conns.len() as u32 {
            let generation = self.io.conns[slot as usize].generation;
            self.io.close(ConnId { slot, generation });
        }
        let until = clock::mono_us() + STOP_US;
        // A receive or an accept that is under way would keep its socket, and the port, beyond the end of the process.
        let is_busy = |io: &RingIo| io.open > 0 || io.listeners.iter().any(|listener| listener.armed);
        while is_busy(&self.io) && clock::mono_us() < until {
            self.io.enter(1, Some(50_000))?;
            self.reap();
            self.end_quiet_sends();
            self.buffers.publish();
        }
        let Loop { io, buffers, app, .. } = self;
        drop(app);
        let quiesced = io.open == 0;
        drop(io);
        if quiesced {
            release(buffers);
        }
        Ok(())
    }
}

/// Makes a table of so many files, or of as many as the process may open. How many places it has: none where the kernel
/// refuses, and then every socket is named by its descriptor.
fn register_files(ring: &Ring, wanted: u32) -> u32 {
    let files = crate::thread::limit(rustix::process::Resource::Nofile).0.min(wanted.into()) as u32;
    ring.submitter().register_files_sparse(files).map_or(0, |()| files)
}

#[allow(unsafe_code)]
fn release(buffers: Buffers) {
    // SAFETY: the caller has dropped the ring, with no connection and so no receive left.
    unsafe { buffers.release() }
}

/// Hands a direct receive over if it is complete; says whether it was.
pub(super) fn complete_direct(app: &mut impl CoreApp, io: &mut RingIo, conn: ConnId) -> bool {
    if !io.is_open(conn) {
        return false;
    }
    let place = &mut io.conns[conn.slot()].incoming;
    let Some(incoming) = place.take_if(|incoming| !incoming.is_armed() && incoming.is_done()) else {
        return false;
    };
    app.on_direct(io, conn, incoming.into_bytes());
    io.update_operations(conn);
    true
}
