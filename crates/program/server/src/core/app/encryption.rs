//! What a core does for connections with TLS: it tells the node of clients whose handshake is done, and gives it their
//! cleartext. The functions are never inlined, so that they stay out of the way of other connections.

use super::{App, node_conn};
use crate::core::encrypted::{Done, End, Link};
use crate::encryption::names_of_user;
use runtime::data::{CloseReason, ConnId, Io, Sent};
use tls::Session;

/// By so many, clients and handshakes together may be more than `maxclients`: a client hears that the node is full only after
/// its handshake. The limit on open files has room for them.
const BEYOND_MAXCLIENTS: u64 = 32;
/// A larger buffer for cleartext is not kept.
const CLEARTEXT_KEPT: usize = 512 << 10;

const FAILED: &str = "TLS connection of a client failed";

impl App {
    /// Ends a handshake if a new connection would take a file that the node needs for its own work.
    #[inline(never)]
    pub(super) fn make_room_for_connection(&mut self, io: &mut dyn Io) {
        self.lines.set_handshakes(io.core(), self.handshakes.count() as u64);
        let most = u64::from(self.core.config().maxclients()) + BEYOND_MAXCLIENTS;
        if self.lines.sockets() >= most {
            self.handshakes.end_oldest(io);
        }
    }

    /// Does the steps of handshakes that this turn has time for.
    #[inline(never)]
    pub(super) fn shake_hands(&mut self, io: &mut dyn Io) {
        for _ in 0..self.core.config().max_new_tls_connections_per_cycle() {
            if let Some(done) = self.handshakes.step(io) {
                self.welcome_encrypted(io, done);
            }
        }
    }

    #[inline(never)]
    pub(super) fn on_handshake_sent(&mut self, io: &mut dyn Io, conn: ConnId) {
        if let Some(done) = self.handshakes.handle_sent(io, conn) {
            self.welcome_encrypted(io, done);
        }
    }

    #[inline(never)]
    pub(super) fn on_handshake_closed(&mut self, io: &mut dyn Io, conn: ConnId, reason: CloseReason) {
        match reason {
            CloseReason::PeerClosed => self.handshakes.handle_half_closed(io, conn),
            CloseReason::Error(_) => self.handshakes.handle_closed(io, conn),
        }
    }

    fn welcome_encrypted(&mut self, io: &mut dyn Io, done: Done) {
        let Done { conn, peer, remote, session, cleartext, cipher, is_closed } = done;
        let is_served = self.welcome(io, conn, peer);
        self.lines.set_handshakes(io.core(), self.handshakes.count() as u64);
        self.core.handle_encrypted(node_conn(conn));
        if is_served {
            self.certify(conn, &session);
        }
        self.state.links.insert(conn, Box::new(Link::new(session, remote)));
        if !cleartext.is_empty() {
            self.on_cleartext(io, conn, &cleartext);
        }
        self.on_cipher(io, conn, &cipher);
        if is_closed {
            self.core.handle_half_closed(node_conn(conn));
        }
    }

    /// Begins the review of the links if the CAs have changed, and closes revoked clients that are still there.
    #[inline(never)]
    pub(super) fn follow_certificates(&mut self, io: &dyn Io, now_us: u64) {
        self.state.links.handle_loads(self.tls.loads());
        while let Some(conn) = self.state.links.poll_overdue(now_us) {
            self.tell_end(io, conn, Some(End::Broken));
        }
    }

    /// Does a step of that review.
    #[inline(never)]
    pub(super) fn review_links(&mut self, io: &dyn Io) {
        for (conn, remote) in self.state.links.review_some(io.now().mono_us) {
            self.tls.log_failure(FAILED, remote, tls::Error::Revoked);
            self.tell_end(io, conn, Some(End::Closed));
        }
    }

    /// Follows `tls-auth-clients-user`. Of several names, the first counts that is the name of a user who is on.
    fn certify(&mut self, conn: ConnId, session: &Session) {
        let config = self.core.config();
        let names = names_of_user(session, config);
        let is_user =
            |name: &&String| config.users().find(name.as_bytes()).is_some_and(|(_, user)| user.is_on());
        if let Some(name) = names.iter().find(is_user).or(names.first()) {
            self.core.handle_certified(node_conn(conn), name.as_bytes());
        }
    }

    /// Bytes have come on a connection that has a link.
    #[inline(never)]
    pub(super) fn on_cipher(&mut self, io: &mut dyn Io, conn: ConnId, cipher: &[u8]) {
        let Some(link) = self.state.links.get(conn).filter(|link| link.end.is_none()) else { return };
        let mut cleartext = std::mem::take(&mut self.state.cleartext);
        cleartext.clear();
        if let Err(why) = link.receive(cipher, &mut cleartext) {
            self.tls.log_failure(FAILED, link.remote, why);
        }
        let (end, mut commands) = (link.end, &cleartext[..]);
        if let Some(value) = link.fill_huge(io, conn, &mut commands) {
            self.on_huge(conn, value);
        }
        if !commands.is_empty() {
            self.on_cleartext(io, conn, commands);
        }
        self.tell_end(io, conn, end);
        if cleartext.capacity() <= CLEARTEXT_KEPT {
            self.state.cleartext = cleartext;
        }
    }

    /// A send has ended on a connection that has a link.
    #[inline(never)]
    pub(super) fn on_cipher_sent(&mut self, io: &mut dyn Io, conn: ConnId, sent: Sent) {
        let Sent::Bytes(cipher) = sent else { unreachable!("a link sends no segments") };
        if let Some(replies) = self.state.links.handle_sent(io, conn, cipher) {
            self.tell_sent(io, conn, replies);
        }
    }

    /// Takes the link of a connection that has left the ring, if it has one, and turns what came last into cleartext.
    pub(super) fn take_link(&mut self, conn: ConnId, received: &mut Vec<u8>) -> Option<Box<Link>> {
        let mut link = self.state.links.remove(conn)?;
        // The session stays failed, and its next owner ends the connection.
        let _ = link.receive(&std::mem::take(received), received);
        Some(link)
    }

    /// Gives a connection that has come from another core its link again.
    pub(super) fn adopt_link(&mut self, io: &mut dyn Io, conn: ConnId, mut link: Box<Link>) {
        link.pause(io, conn, false);
        let end = link.end;
        self.state.links.insert(conn, link);
        self.tell_end(io, conn, end);
    }
}
