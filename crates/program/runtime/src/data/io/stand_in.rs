//! Serves the connections of a ring with ordinary system calls, while the ring's thread is held up in a call (`relief.rs`).
//!
//! Only its own thread may enter a ring, and the kernel completes nothing until it does. So an armed receive takes no bytes
//! meanwhile, and the stand-in can read the socket itself.
//!
//! 1. All completions are handled before a socket is read, because they may have earlier bytes.
//! 2. No entry is made for a connection. What the application asks for is noted in [`Orders`], and the ring catches up at the end.
//! 3. These wait for the ring: hand-overs of connections that it knows, and direct receives and sends that it had begun.

use super::event_loop::{Loop, complete_direct};
use super::*;
use crate::clock;
use crate::data::epoll::poller::{Interest, Poller, Token};
use crate::data::epoll::{errno, is_not_ready};
use crate::data::relief::StandIn;
use std::io;
use std::os::fd::IntoRawFd;
use std::sync::atomic::{AtomicBool, Ordering};

/// The most bytes of one read, and of one into a huge value.
const MOST_READ: usize = 16 << 10;
const MOST_DIRECT: usize = 256 << 10;
/// A send for which the socket had no room is tried again after so many microseconds.
const RETRY_US: u64 = 1_000;

/// What the application has asked for since the stand-in looked last.
#[derive(Default)]
pub(super) struct Orders {
    /// Connections with a send that the ring does not know.
    pub(super) sends: Vec<ConnId>,
    /// Connections that may have to receive, to pause or to close.
    pub(super) changed: Vec<ConnId>,
}

/// The epoll instance of the stand-in, and what it watches.
struct Watch {
    poller: Poller,
    conns: Vec<Interest>,
    listeners: Vec<Interest>,
}

impl Watch {
    /// If the kernel refuses, the socket waits for the ring.
    fn set(&mut self, socket: &OwnedFd, token: Token, readable: bool) {
        let (all, at) = match token {
            Token::Conn(conn) => (&mut self.conns, conn.slot()),
            Token::Listener(number) => (&mut self.listeners, number),
            Token::Bell | Token::Timer => return,
        };
        all.resize(all.len().max(at + 1), Interest::default());
        let _ = self.poller.watch(socket, token, &mut all[at], Interest { readable, writable: false });
    }
}

impl Conn {
    fn may_be_read(&self) -> bool {
        let is_wanted = self.incoming.as_ref().map_or(!self.paused, |it| !it.is_armed() && !it.is_done());
        self.stage == ConnStage::Open && !self.ended && is_wanted
    }
}

impl RingIo {
    fn orders(&mut self) -> &mut Orders {
        self.orders.as_mut().expect("a stand-in has made them")
    }

    fn all_conns(&self) -> Vec<ConnId> {
        (0..).zip(&self.conns).map(|(slot, conn)| ConnId { slot, generation: conn.generation }).collect()
    }

    fn takes_from(&self, listener: &Accepting) -> bool {
        let has_room = self.open < self.max_connections as usize;
        has_room && !self.accept_paused && !listener.closing && listener.retry_at.is_none()
    }
}

impl<A: CoreApp + Send + 'static> StandIn for Loop<A> {
    fn stand_in(&mut self, is_recalled: &AtomicBool) -> io::Result<()> {
        if self.io.ring.has_overflowed() {
            return Err(io::Error::other("completions wait in the kernel"));
        }
        let mut watch = Watch { poller: Poller::new(&self.bell)?, conns: Vec::new(), listeners: Vec::new() };
        self.io.orders = Some(Box::new(Orders { sends: Vec::new(), changed: self.io.all_conns() }));
        self.io.peers.set_stand_in(self.io.core, Some(watch.poller.fd()));
        let result = self.serve(&mut watch, is_recalled);
        self.io.peers.set_stand_in(self.io.core, None);
        // A send that has not ended goes to the ring.
        let orders = self.io.orders.take().expect("nobody else takes them");
        orders.sends.into_iter().for_each(|conn| self.send_ended(conn, 0));
        self.io.all_conns().into_iter().for_each(|conn| self.io.update_operations(conn));
        result
    }
}

impl<A: CoreApp + Send + 'static> Loop<A> {
    fn serve(&mut self, watch: &mut Watch, is_recalled: &AtomicBool) -> io::Result<()> {
        let mut buffer = vec![0; MOST_READ];
        loop {
            self.take_turn();
            for index in 0..watch.poller.found() {
                match watch.poller.event(index).0 {
                    Token::Conn(conn) => self.read(conn, &mut buffer),
                    Token::Listener(number) => self.accept_one(number),
                    Token::Bell | Token::Timer => {}
                }
            }
            if watch.poller.take_rung() {
                self.bell.heard();
                self.app.on_wake(&mut self.io);
            }
            let turn = self.end_turn();
            let has_sent = self.send_all();
            self.follow_changes(watch);
            let has_called = self.io.call.take().map(|call| call.make(self)).is_some();
            let has_more = has_sent || has_called || std::mem::take(&mut self.io.must_not_sleep);
            match turn {
                _ if turn == Turn::Stop || is_recalled.load(Ordering::SeqCst) => return Ok(()),
                Turn::Idle { deadline } if !has_more => self.sleep_beside(watch, deadline)?,
                _ => drop(watch.poller.look()?),
            }
        }
    }

    fn sleep_beside(&mut self, watch: &mut Watch, deadline: Option<u64>) -> io::Result<()> {
        let retry = (!self.io.orders().sends.is_empty()).then(|| clock::mono_us() + RETRY_US);
        let retry = self.io.listeners.iter().filter_map(|listener| listener.retry_at).chain(retry).min();
        self.io.deadlines.of_turn = deadline;
        if !self.app.may_sleep() {
            return watch.poller.look().map(drop);
        }
        let result = watch.poller.sleep(self.io.deadlines.earliest(retry));
        self.app.woke();
        result.map(drop)
    }

    fn read(&mut self, conn: ConnId, buffer: &mut [u8]) {
        let state = &mut self.io.conns[conn.slot()];
        let is_read = state.generation == conn.generation && state.may_be_read();
        let Some(socket) = state.socket.as_ref().filter(|_| is_read) else { return };
        let result = match &mut state.incoming {
            Some(incoming) => incoming.receive_now(socket, MOST_DIRECT),
            None => sockets::receive(socket, buffer),
        };
        let reason = match result {
            Ok(0) => CloseReason::PeerClosed,
            Ok(count) => {
                state.moved.received += count as u64;
                match state.incoming.is_some() {
                    true => _ = complete_direct(&mut self.app, &mut self.io, conn),
                    false => self.app.on_data(&mut self.io, conn, &buffer[..count]),
                }
                return;
            }
            Err(error) if is_not_ready(&error) => return,
            Err(error) => CloseReason::Error(errno(&error)),
        };
        self.end_receiving(conn, reason);
        self.io.update_operations(conn);
    }

    /// Takes a connection from a listener that is readable. No other thread takes from it, so this does not block.
    fn accept_one(&mut self, number: usize) {
        let listener = &self.io.listeners[number];
        let Some(fd) = listener.fd.as_ref().filter(|_| self.io.takes_from(listener)) else { return };
        let result = sockets::accept(fd).map_or_else(|error| -errno(&error), IntoRawFd::into_raw_fd);
        self.accepted(number, result, listener.armed);
    }

    /// Tries each send once. Returns whether one has ended.
    fn send_all(&mut self) -> bool {
        let mut has_ended = false;
        for conn in std::mem::take(&mut self.io.orders().sends) {
            let state = &mut self.io.conns[conn.slot()];
            let (outgoing, socket) =
                state.outgoing.as_mut().zip(state.socket.as_ref()).expect("it is being sent");
            let result = outgoing.send_now(socket, 0).map(|count| state.moved.sent += count as u64);
            has_ended |= outgoing.is_done() || result.as_ref().is_err_and(|error| !is_not_ready(error));
            self.send_ended(conn, result.map_or_else(|error| -errno(&error), |()| 0));
        }
        has_ended
    }

    fn follow_changes(&mut self, watch: &mut Watch) {
        while let Some(conn) = self.io.orders().changed.pop() {
            let state = &mut self.io.conns[conn.slot()];
            let Some(socket) = state.socket.as_ref().filter(|_| state.generation == conn.generation) else {
                continue;
            };
            watch.set(socket, Token::Conn(conn), state.may_be_read());
            if state.stage != ConnStage::Closing {
                continue;
            }
            if state.inflight == 0 && state.target.place().is_none() {
                state.stage = ConnStage::Leaving;
                self.closed(conn);
            } else if state.handed_over.is_none() {
                // The ring keeps the socket open. This fails only if the peer is gone.
                let _ = sockets::stop_sending(socket);
            }
        }
        for (number, listener) in self.io.listeners.iter().enumerate() {
            if let Some(fd) = &listener.fd {
                watch.set(fd, Token::Listener(number), self.io.takes_from(listener));
            }
        }
    }
}
