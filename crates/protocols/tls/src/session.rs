//! One end of an encrypted connection. The caller moves the bytes.
//!
//! ```text
//!     socket --cipher--> receive --cleartext--> application --cleartext--> send --cipher--> socket
//!                           '-- answers of the handshake, alerts --> flush --cipher--> socket
//! ```
//!
//! 1. Each call takes all its input, and appends all its output. So the caller bounds the buffers by the size of its steps.
//! 2. Output has to reach the socket in the order in which it was made.
//! 3. After an error, [`Session::flush`] gives the alert that tells the peer why. Then the connection has to be closed.

use crate::Error;
use crate::certificate::{self, NameField};
use crate::standing::{Half, Standing, Term};
use crate::trust::Side;
use rustls::pki_types::UnixTime;
use rustls::{CertificateError, Connection, HandshakeKind};
use std::io::{BufRead, Write};
use std::sync::Arc;
use std::task::Waker;

/// The most bytes that a peer may send until the handshake is done. A usual one has 2 to 6 KiB.
const MOST_HANDSHAKE_BYTES: usize = 64 << 10;
/// The first byte of a record with an alert, and of one with a message of the handshake.
const FIRST_BYTES: [u8; 2] = [21, 22];

/// The state of TLS on one connection. It can move to another thread.
pub struct Session {
    connection: Box<Connection>,
    /// Bytes that have come during the handshake.
    handshake_bytes: usize,
    is_peer_closed: bool,
    standing: Standing,
    is_revoked: bool,
}

impl Session {
    pub(crate) fn new(mut connection: Connection, term: &Arc<Term>) -> Session {
        connection.set_buffer_limit(None);
        Session {
            connection: Box::new(connection),
            handshake_bytes: 0,
            is_peer_closed: false,
            standing: Standing::new(term),
            is_revoked: false,
        }
    }

    /// Whether the handshake is still under way. With TLS 1.3, a client is done before the server has looked at its
    /// certificate: it hears of a refusal by the next [`Session::receive`].
    pub fn is_handshaking(&self) -> bool {
        self.connection.is_handshaking()
    }

    /// Whether the peer has said that it sends nothing more (close_notify).
    pub fn is_peer_closed(&self) -> bool {
        self.is_peer_closed
    }

    /// Whether [`Session::flush`] has something to give.
    pub fn has_output(&self) -> bool {
        self.connection.wants_write()
    }

    /// Whether the peer has shown a certificate, which is verified.
    pub fn has_peer_certificate(&self) -> bool {
        self.peer_certificate().is_some()
    }

    /// Returns the names in this field of the peer's verified certificate. There are none if it has shown no certificate.
    pub fn peer_names(&self, field: NameField) -> Vec<String> {
        let parsed = self.peer_certificate().and_then(certificate::parse);
        parsed.map(|parsed| certificate::names(&parsed, field)).unwrap_or_default()
    }

    /// Whether [`Session::check_trust`] has something to do, or will fail.
    #[inline]
    pub fn is_in_doubt(&self) -> bool {
        self.is_revoked || self.standing.is_outdated()
    }

    /// Fails if the CAs have changed, and the new ones do not trust the peer. A certificate that has only expired since the
    /// handshake ends no session.
    #[inline]
    pub fn check_trust(&mut self) -> Result<(), Error> {
        // A handshake goes on with the CAs with which it has begun.
        if self.standing.is_outdated() && !self.is_handshaking() && self.standing.catch_up() {
            // Dates also choose among CAs of one name.
            self.is_revoked |=
                self.verify_peer(Some(UnixTime::now())).is_err() && self.verify_peer(None).is_err();
        }
        match self.is_revoked {
            true => Err(Error::Revoked),
            false => Ok(()),
        }
    }

    /// Has a task woken when the CAs change, so that it can call [`Session::check_trust`]. The handshake must be done.
    pub fn wake_at_new_trust(&mut self, half: Half, task: &Waker) {
        self.standing.wake_at_end(half, task);
    }

    /// Takes bytes from the socket, and appends the cleartext of all records that are whole by now. Fails if the peer is not
    /// trusted or breaks the protocol.
    pub fn receive(&mut self, mut cipher: &[u8], cleartext: &mut Vec<u8>) -> Result<(), Error> {
        if self.handshake_bytes == 0 && cipher.first().is_some_and(|first| !FIRST_BYTES.contains(first)) {
            return Err(Error::CleartextText);
        }
        while !cipher.is_empty() && !self.is_peer_closed {
            let was_handshaking = self.is_handshaking();
            let read = self.connection.read_tls(&mut cipher);
            let read = read.map_err(|error| Error::Protocol(error.to_string()))?;
            self.is_peer_closed = self.connection.process_new_packets()?.peer_has_closed() || read == 0;
            if was_handshaking {
                self.handshake_bytes += read;
                self.check_handshake()?;
            }
            self.check_trust()?;
            let mut reader = self.connection.reader();
            while let Ok(chunk @ [_, ..]) = reader.fill_buf() {
                let length = chunk.len();
                cleartext.extend_from_slice(chunk);
                reader.consume(length);
            }
        }
        Ok(())
    }

    /// Encrypts cleartext, and appends it behind all other output. Text that is given during the handshake is kept until
    /// that is done.
    pub fn send(&mut self, cleartext: &[u8], cipher: &mut Vec<u8>) {
        self.connection.writer().write_all(cleartext).expect("the buffer has no limit");
        self.flush(cipher);
    }

    /// Appends what the session has to say by itself: messages of the handshake, and alerts.
    pub fn flush(&mut self, cipher: &mut Vec<u8>) {
        while self.connection.wants_write() {
            self.connection.write_tls(cipher).expect("a vector takes all bytes");
        }
    }

    /// Appends the record that tells the peer that nothing more will come (close_notify).
    pub fn close(&mut self, cipher: &mut Vec<u8>) {
        self.connection.send_close_notify();
        self.flush(cipher);
    }

    fn peer_certificate(&self) -> Option<&[u8]> {
        Some(self.connection.peer_certificates().filter(|_| !self.is_handshaking())?.first()?)
    }

    fn check_handshake(&self) -> Result<(), Error> {
        if self.is_handshaking() && self.handshake_bytes > MOST_HANDSHAKE_BYTES {
            return Err(Error::HandshakeTooLong);
        }
        // Each resumption gives a new ticket. Without this check, a client could go on for ever with an expired chain.
        if !self.is_handshaking() && self.connection.handshake_kind() == Some(HandshakeKind::Resumed) {
            self.verify_peer(Some(UnixTime::now())).map_err(rustls::Error::from)?;
        }
        Ok(())
    }

    /// Verifies the peer's certificates once more, if it has shown any.
    #[cold]
    fn verify_peer(&self, now: Option<UnixTime>) -> Result<(), CertificateError> {
        let Some([own, intermediates @ ..]) = self.connection.peer_certificates() else { return Ok(()) };
        let side = match *self.connection {
            Connection::Client(_) => Side::Server,
            Connection::Server(_) => Side::Client,
        };
        self.standing.trust().verify(own, intermediates, now, side)
    }
}
