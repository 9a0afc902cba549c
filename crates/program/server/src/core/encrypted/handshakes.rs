//! The TLS handshakes of one core. Strangers can begin them, so they are bounded in number, bytes, time and CPU time.
//!
//!     bytes come --> the handshake waits in the queue --> step --> the answer is sent --> more bytes, or done
//!
//! 1. A step can take a millisecond, for a signature. So steps are not done when their bytes come, but a few in each turn, and
//!    the clients of the core are served in between.
//! 2. Where there is no room, the oldest handshake ends. A client that goes on at once is done long before it is the oldest, so
//!    connections that only stay open do not keep it out.

use crate::encryption::Tls;
use runtime::data::{ConnId, Io, Peer};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fmt::Display;
use std::net::SocketAddr;
use std::sync::Arc;
use tls::Session;

/// The most handshakes of a core. All clients of a node may connect at the same time, after a failover.
const MOST_HANDSHAKES: usize = 4096;
/// The most bytes that all of them together may have received.
const MOST_BYTES: usize = 32 << 20;
/// A connection is not read while it has more bytes than these that wait for a step.
const WAITING_BYTES: usize = 16 << 10;
/// How long a handshake may take.
const PATIENCE_S: u64 = 10;

const FAILED: &str = "TLS handshake with a client failed";
const TOO_MANY: &str = "too many handshakes are under way, and this was the oldest";

/// The handshakes that are under way.
pub struct Handshakes {
    tls: Arc<Tls>,
    /// By their numbers, which follow the order in which they began.
    all: BTreeMap<u64, Box<Handshake>>,
    numbers: HashMap<ConnId, u64>,
    last_number: u64,
    /// Those that can do a step. The oldest goes first, so that in a crowd some are done before others begin.
    queue: BTreeSet<u64>,
    /// The bytes that all have received.
    bytes: usize,
}

struct Handshake {
    conn: ConnId,
    peer: Peer,
    remote: SocketAddr,
    since_us: u64,
    /// There is none before the first step.
    session: Option<Session>,
    /// Bytes that wait for the next step.
    cipher: Vec<u8>,
    /// Commands that came with the last message of the handshake.
    cleartext: Vec<u8>,
    bytes: usize,
    is_closed: bool,
}

/// A handshake that has succeeded.
pub struct Done {
    pub conn: ConnId,
    pub peer: Peer,
    pub remote: SocketAddr,
    pub session: Session,
    /// What the client has sent since, and the session has decrypted.
    pub cleartext: Vec<u8>,
    /// What the client has sent behind that.
    pub cipher: Vec<u8>,
    /// Whether the client has closed its sending side behind that.
    pub is_closed: bool,
}

impl Handshakes {
    pub fn new(tls: Arc<Tls>) -> Handshakes {
        let (all, numbers, queue) = Default::default();
        Handshakes { tls, all, numbers, last_number: 0, queue, bytes: 0 }
    }

    pub fn count(&self) -> usize {
        self.all.len()
    }

    #[inline]
    pub fn has(&self, conn: ConnId) -> bool {
        !self.numbers.is_empty() && self.numbers.contains_key(&conn)
    }

    /// Whether [`Handshakes::step`] has something to do.
    #[inline]
    pub fn has_steps(&self) -> bool {
        !self.queue.is_empty()
    }

    /// A client has connected to a TLS port.
    pub fn handle_accepted(&mut self, io: &mut dyn Io, conn: ConnId, peer: Peer, remote: SocketAddr) {
        if self.all.len() >= MOST_HANDSHAKES {
            self.end_oldest(io);
        }
        let (since_us, cipher, cleartext) = (io.now().mono_us, Vec::new(), Vec::new());
        let handshake = Handshake {
            conn,
            peer,
            remote,
            since_us,
            session: None,
            cipher,
            cleartext,
            bytes: 0,
            is_closed: false,
        };
        self.last_number += 1;
        self.all.insert(self.last_number, Box::new(handshake));
        self.numbers.insert(conn, self.last_number);
    }

    pub fn handle_received(&mut self, io: &mut dyn Io, conn: ConnId, cipher: &[u8]) {
        let Some((number, handshake)) = self.find(conn) else { return };
        handshake.cipher.extend_from_slice(cipher);
        handshake.bytes += cipher.len();
        if handshake.cipher.len() > WAITING_BYTES {
            io.pause_receive(conn);
        }
        self.bytes += cipher.len();
        if !io.is_sending(conn) {
            self.queue.insert(number);
        }
        while self.bytes > MOST_BYTES {
            self.end_oldest(io);
        }
    }

    /// The client sends nothing more. What it has sent may still be a whole handshake, with commands behind it.
    pub fn handle_half_closed(&mut self, io: &mut dyn Io, conn: ConnId) {
        let Some((number, handshake)) = self.find(conn) else { return };
        handshake.is_closed = true;
        if !io.is_sending(conn) && !self.queue.contains(&number) {
            self.fail_closed(io, number);
        }
    }

    /// The socket has failed.
    pub fn handle_closed(&mut self, io: &mut dyn Io, conn: ConnId) {
        if let Some((number, _)) = self.find(conn) {
            self.fail_closed(io, number);
        }
    }

    /// The answer of a step has been sent. Returns the handshake if that was its last.
    pub fn handle_sent(&mut self, io: &mut dyn Io, conn: ConnId) -> Option<Done> {
        let (number, handshake) = self.find(conn)?;
        if handshake.session.as_ref().is_some_and(|session| !session.is_handshaking()) {
            let Handshake { peer, remote, session, cleartext, cipher, is_closed, .. } =
                *self.remove(number)?;
            io.resume_receive(conn);
            return Some(Done { conn, peer, remote, session: session?, cleartext, cipher, is_closed });
        }
        if !handshake.cipher.is_empty() {
            self.queue.insert(number);
        } else if handshake.is_closed {
            self.fail_closed(io, number);
        }
        None
    }

    /// Ends the handshakes that have taken too long.
    pub fn handle_timer(&mut self, io: &mut dyn Io) {
        let now_us = io.now().mono_us;
        while let Some((&number, oldest)) = self.all.first_key_value() {
            if now_us < oldest.since_us + PATIENCE_S * 1_000_000 {
                break;
            }
            self.fail(io, number, format_args!("it was not done within {PATIENCE_S} seconds"));
        }
    }

    /// Does the next step of one handshake. Returns the handshake if it is done.
    pub fn step(&mut self, io: &mut dyn Io) -> Option<Done> {
        let number = self.queue.pop_first()?;
        let handshake = self.all.get_mut(&number)?;
        let (conn, mut answer) = (handshake.conn, Vec::new());
        if let Err(why) = handshake.step(&self.tls, &mut answer) {
            // The ring tries this send before it closes the socket.
            io.reply(conn, answer);
            self.fail(io, number, why);
            return None;
        }
        io.resume_receive(conn);
        if answer.is_empty() {
            return self.handle_sent(io, conn);
        }
        io.send(conn, answer);
        None
    }

    /// Makes room for another connection.
    pub fn end_oldest(&mut self, io: &mut dyn Io) {
        if let Some((&number, _)) = self.all.first_key_value() {
            self.fail(io, number, TOO_MANY);
        }
    }

    fn find(&mut self, conn: ConnId) -> Option<(u64, &mut Handshake)> {
        let number = *self.numbers.get(&conn)?;
        Some((number, self.all.get_mut(&number)?))
    }

    fn remove(&mut self, number: u64) -> Option<Box<Handshake>> {
        let handshake = self.all.remove(&number)?;
        self.numbers.remove(&handshake.conn);
        self.queue.remove(&number);
        self.bytes -= handshake.bytes;
        Some(handshake)
    }

    fn fail_closed(&mut self, io: &mut dyn Io, number: u64) {
        let why = match self.all.get(&number).map(|handshake| handshake.bytes) {
            Some(0) => "the peer closed the connection without sending anything",
            _ => "the peer closed the connection during the handshake",
        };
        self.fail(io, number, why);
    }

    fn fail(&mut self, io: &mut dyn Io, number: u64, why: impl Display) {
        if let Some(handshake) = self.remove(number) {
            self.tls.log_failure(FAILED, handshake.remote, why);
            io.close(handshake.conn);
        }
    }
}

impl Handshake {
    /// Gives the session the bytes that wait. If that fails, `answer` has the alert for the client.
    fn step(&mut self, tls: &Tls, answer: &mut Vec<u8>) -> Result<(), tls::Error> {
        let session = match &mut self.session {
            Some(session) => session,
            none => {
                let contexts = tls.contexts().expect("contexts are loaded before a TLS port opens, and stay");
                none.insert(contexts.clients.accept()?)
            }
        };
        let received = session.receive(&std::mem::take(&mut self.cipher), &mut self.cleartext);
        session.flush(answer);
        received
    }
}
