//! The loop of one core with epoll: it tells what has ended, serves the sockets that are ready, and sleeps.
//!
//!     take_turn: on_sent, .. of the last flush; recv --> on_data, ..   end_of_turn   flush: send, close   sleep: epoll_wait
//!
//! A turn reads as many bytes at most as the receive buffers of a ring hold. Each ready socket gets an equal share of them,
//! so a client that never pauses holds up no other.

use super::*;
use crate::clock;
use crate::data::plane::EventLoop;
use crate::data::relief::StandIn;
use crate::data::short_receives::SPARING_RECEIVE;
use crate::data::{CoreApp, LoopConfig, Peer, StartError, Turn};
use std::os::fd::RawFd;
use std::sync::atomic::{AtomicBool, Ordering};

/// The most bytes of one read.
const MOST_READ: usize = 256 << 10;
/// The most connections that a turn takes from one listener.
const MOST_ACCEPTED: usize = 256;

/// A core that lacks only its application.
pub(in crate::data) struct Prepared {
    io: EpollIo,
    turn_bytes: usize,
}

impl EventLoop for Prepared {
    fn prepare(config: &mut LoopConfig, peers: Arc<Peers>) -> Result<Prepared, StartError> {
        let io = EpollIo {
            poller: Poller::new(&config.bell()).map_err(StartError::Epoll)?,
            listeners: Listeners::new(
                std::mem::take(&mut config.listeners),
                config.most_connections() as usize,
            ),
            conns: Vec::new(),
            free: Vec::new(),
            open: 0,
            changed: Vec::new(),
            ended: Vec::new(),
            is_sparing: false,
            must_not_sleep: false,
            to_wake: 0,
            call: None,
            deadlines: Deadlines::default(),
            now: clock::now(),
            core: config.core,
            peers,
            processor: Processor::new(config.cpu),
        };
        Ok(Prepared {
            io,
            turn_bytes: usize::from(config.ring.receive_buffers) * config.ring.receive_buffer_bytes,
        })
    }

    fn events(&self) -> RawFd {
        self.io.poller.fd()
    }

    fn run(self, app: impl CoreApp + Send + 'static) -> io::Result<()> {
        let Prepared { io, turn_bytes } = self;
        let buffer = vec![0; turn_bytes.clamp(1, MOST_READ)];
        Loop { io, app, buffer, turn_bytes, telling: Vec::new(), follows_call: false }.run(&false.into())
    }
}

/// The loop of one core. When it is dropped, its sockets are closed before the application ends.
struct Loop<A> {
    io: EpollIo,
    app: A,
    /// All connections are read into this buffer, one after the other.
    buffer: Vec<u8>,
    /// The most bytes that a turn reads.
    turn_bytes: usize,
    /// Changes places with `EpollIo::ended`, so that callbacks can add to that.
    telling: Vec<ConnId>,
    /// The loop has not looked for events since its last call.
    follows_call: bool,
}

impl<A: CoreApp + Send + 'static> StandIn for Loop<A> {
    fn stand_in(&mut self, is_recalled: &AtomicBool) -> io::Result<()> {
        self.run(is_recalled)
    }
}

impl<A: CoreApp + Send + 'static> Loop<A> {
    /// Runs until the application says stop, or this thread is recalled.
    fn run(&mut self, is_recalled: &AtomicBool) -> io::Result<()> {
        loop {
            self.take_turn();
            let turn = self.app.end_of_turn(&mut self.io);
            self.io.flush();
            self.io.poller.forget();
            self.io.deadlines.of_turn = None;
            let followed_call = std::mem::take(&mut self.follows_call);
            match (self.io.call.take(), turn) {
                (Some(call), _) => {
                    call.make(self);
                    self.follows_call = !followed_call;
                    if followed_call {
                        self.io.poller.look()?;
                    }
                }
                (None, Turn::Stop) => return Ok(()),
                (None, _) if is_recalled.load(Ordering::SeqCst) => return Ok(()),
                (None, Turn::Idle { deadline }) => {
                    self.io.deadlines.of_turn = deadline;
                    self.sleep()?;
                }
                (None, Turn::MoreWork) => drop(self.io.poller.look()?),
            }
        }
    }

    /// Tells everything that happened since the last turn.
    fn take_turn(&mut self) {
        let now = clock::now();
        self.io.now = now;
        self.tell_ends();
        let found = self.io.poller.found();
        let most = if self.io.is_sparing { SPARING_RECEIVE as usize } else { usize::MAX };
        let share = (self.turn_bytes / found.max(1)).min(most).clamp(1, self.buffer.len());
        for index in 0..found {
            match self.io.poller.event(index) {
                (Token::Conn(conn), ready) => self.serve(conn, ready, share),
                (Token::Listener(number), _) => self.accept(number),
                (Token::Bell | Token::Timer, _) => {}
            }
        }
        if self.io.poller.take_rung() {
            self.io.peers.hear_bell(self.io.core);
            self.app.on_wake(&mut self.io);
        }
        if self.io.deadlines.take_passed(now.mono_us) {
            self.app.on_timer(&mut self.io, now);
        }
    }

    /// Waits for the first event.
    fn sleep(&mut self) -> io::Result<()> {
        if self.io.must_not_sleep || !self.app.may_sleep() {
            return self.io.poller.look().map(drop);
        }
        let result = match self.io.deadlines.earliest(self.io.listeners.retry_at_us()) {
            // The turn may have been long, so its own reading of the clock is too old.
            Some(at_us) if at_us <= clock::mono_us() => self.io.poller.look(),
            deadline => self.io.poller.sleep(deadline),
        };
        self.app.woke();
        result.map(drop)
    }

    /// Tells of what has ended since the last turn began.
    fn tell_ends(&mut self) {
        self.io.must_not_sleep = false;
        let mut ended = std::mem::replace(&mut self.io.ended, std::mem::take(&mut self.telling));
        for conn in ended.drain(..) {
            let state = &mut self.io.conns[conn.slot()];
            state.is_in_ended = false;
            if state.stage == ConnStage::Leaving {
                if let Some(socket) = self.io.free_place(conn) {
                    // What has not been read is still in the socket.
                    self.app.on_handed_over(&mut self.io, conn, socket.into(), Vec::new());
                }
            } else if let Some(errno) = state.refused.take() {
                self.fail(conn, errno);
            } else {
                self.tell_sent(conn);
                self.tell_direct(conn);
            }
        }
        self.telling = ended;
    }

    /// Sends and receives on a socket that is ready. It reads `share` bytes at most.
    fn serve(&mut self, conn: ConnId, ready: Interest, share: usize) {
        if ready.writable && self.io.is_open(conn) {
            let state = &mut self.io.conns[conn.slot()];
            if state.send_stage() == Some(SendStage::Blocked) && state.send_some().is_some() {
                self.io.change(conn);
                self.tell_sent(conn);
            }
        }
        if ready.readable && self.io.is_open(conn) {
            self.receive(conn, share);
        }
    }

    fn receive(&mut self, conn: ConnId, share: usize) {
        let state = &mut self.io.conns[conn.slot()];
        let Some(socket) = state.socket.as_ref().filter(|_| state.receives()) else {
            state.is_muted = true;
            self.io.change(conn);
            return;
        };
        let result = match &mut state.incoming {
            Some(incoming) => incoming.receive_now(socket, share),
            None => sockets::receive(socket, &mut self.buffer[..share]),
        };
        match result {
            Ok(0) => self.end_receiving(conn, CloseReason::PeerClosed),
            Ok(count) => {
                state.moved.received += count as u64;
                if state.incoming.is_some() {
                    return self.tell_direct(conn);
                }
                self.app.on_data(&mut self.io, conn, &self.buffer[..count]);
            }
            Err(error) if is_not_ready(&error) => {}
            Err(error) => self.end_receiving(conn, CloseReason::Error(errno(&error))),
        }
    }

    /// Tells of the send of a connection, if it has ended.
    fn tell_sent(&mut self, conn: ConnId) {
        let state = &mut self.io.conns[conn.slot()];
        let (ConnStage::Open, Some(SendStage::Ended(result))) = (state.stage, state.send_stage()) else {
            return;
        };
        match result {
            Ok(()) => {
                let sending = state.sending.take().expect("it has a stage");
                self.app.on_sent(&mut self.io, conn, Ok(sending.outgoing.into_sent()));
            }
            Err(errno) => self.fail(conn, errno),
        }
    }

    /// Tells of the direct receive of a connection, if it is complete.
    fn tell_direct(&mut self, conn: ConnId) {
        let state = &mut self.io.conns[conn.slot()];
        let is_open = state.stage == ConnStage::Open;
        if let Some(incoming) = state.incoming.take_if(|incoming| is_open && incoming.is_done()) {
            state.is_muted = false;
            self.io.change(conn);
            self.app.on_direct(&mut self.io, conn, incoming.into_bytes());
        }
    }

    /// Tells that a socket has failed, and so has its send.
    fn fail(&mut self, conn: ConnId, errno: i32) {
        if self.io.change(conn).and_then(|state| state.sending.take()).is_some() {
            self.app.on_sent(&mut self.io, conn, Err(errno));
        }
        self.end_receiving(conn, CloseReason::Error(errno));
    }

    fn end_receiving(&mut self, conn: ConnId, reason: CloseReason) {
        if let Some(state) = self.io.change(conn).filter(|state| reason.is_news_after(state.told)) {
            state.told = Some(reason);
            self.app.on_closed(&mut self.io, conn, reason);
        }
    }

    fn accept(&mut self, listener: usize) {
        let io = &mut self.io;
        for _ in 0..MOST_ACCEPTED {
            let Some((fd, unix)) = io.listeners.accept(listener, io.open, io.now.mono_us) else { return };
            if let Some((fd, peer)) = Peer::of(fd, unix, listener) {
                let conn = io.give_place(fd, unix);
                self.app.on_accept(io, conn, peer);
            }
        }
    }
}
