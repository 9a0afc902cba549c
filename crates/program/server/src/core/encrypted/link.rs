//! One client's connection after its TLS handshake. A link does for cleartext what the ring does for other connections: it
//! sends replies of any size, and fills the buffer of a huge value.
//!
//! 1. Replies are encrypted a step at a time, when the socket has taken the step before. So a huge value neither holds up the
//!    core nor is in memory twice.
//! 2. The client is told of the end of the connection (close_notify), unless a send is cut off.

use resp::{Segments, Splice};
use runtime::data::{ConnId, Io};
use std::collections::VecDeque;
use std::net::SocketAddr;
use tls::Session;

/// The cleartext that is encrypted at a time. That takes about a tenth of a millisecond.
const STEP: usize = 256 << 10;

/// Why nothing more comes from the client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// The client has closed its sending side, or its CA is revoked. It may still read.
    Closed,
    /// The session has failed.
    Broken,
}

/// A TLS connection of a client.
pub struct Link {
    pub session: Session,
    pub remote: SocketAddr,
    /// How the client's side has ended, if it has.
    pub end: Option<End>,
    sending: Option<Sending>,
    /// Whether the next replies are the last.
    ends_with_send: bool,
    /// The part of a huge value that has come, and the length of all of it.
    huge: Option<(Vec<u8>, usize)>,
    /// Whether the node wants no more commands for now.
    is_paused: bool,
}

/// Replies that are being sent: `bytes` from `at` on, with the shared values in between.
struct Sending {
    bytes: Vec<u8>,
    at: usize,
    splices: VecDeque<Splice>,
    awaited: bool,
}

impl Link {
    pub fn new(session: Session, remote: SocketAddr) -> Link {
        Link {
            session,
            remote,
            end: None,
            sending: None,
            ends_with_send: false,
            huge: None,
            is_paused: false,
        }
    }

    /// Appends the cleartext of what has come, and notes the end if that is in it. Behind the end, bytes are dropped.
    pub fn receive(&mut self, cipher: &[u8], cleartext: &mut Vec<u8>) -> Result<(), tls::Error> {
        if self.end.is_some() {
            return Ok(());
        }
        let received = self.session.receive(cipher, cleartext);
        self.end = match received {
            Ok(()) => self.session.is_peer_closed().then_some(End::Closed),
            Err(tls::Error::Revoked) => Some(End::Closed),
            Err(_) => Some(End::Broken),
        };
        received
    }

    /// Lets the next cleartext go into `buffer`, until that has `whole` bytes.
    pub fn receive_huge(&mut self, io: &mut dyn Io, conn: ConnId, buffer: Vec<u8>, whole: usize) {
        self.huge = Some((buffer, whole));
        self.pause(io, conn, self.is_paused);
    }

    /// Takes from `cleartext` what belongs to a huge value. Returns the value when it is whole.
    pub fn fill_huge(&mut self, io: &mut dyn Io, conn: ConnId, cleartext: &mut &[u8]) -> Option<Vec<u8>> {
        let (buffer, whole) = self.huge.as_mut()?;
        let (part, rest) = cleartext.split_at(cleartext.len().min(*whole - buffer.len()));
        buffer.extend_from_slice(part);
        *cleartext = rest;
        let (buffer, _) = self.huge.take_if(|(buffer, whole)| buffer.len() == *whole)?;
        self.pause(io, conn, self.is_paused);
        Some(buffer)
    }

    /// Stops or resumes receiving. As on other connections, a huge value is received to its end in any case.
    pub fn pause(&mut self, io: &mut dyn Io, conn: ConnId, is_paused: bool) {
        self.is_paused = is_paused;
        match is_paused && self.huge.is_none() {
            true => io.pause_receive(conn),
            false => io.resume_receive(conn),
        }
    }

    /// Makes the next replies the last.
    pub fn end_with_next_send(&mut self) {
        self.ends_with_send = true;
    }

    /// Sends the last record, if nothing else is being sent. The ring tries that once, also if the connection is closed at once.
    pub fn say_goodbye(&mut self, io: &mut dyn Io, conn: ConnId) {
        let mut last = Vec::new();
        self.session.close(&mut last);
        if !last.is_empty() && !io.is_sending(conn) {
            io.reply(conn, last);
        }
    }

    pub(super) fn send(
        &mut self,
        io: &mut dyn Io,
        conn: ConnId,
        replies: Segments,
        awaited: bool,
        buffer: Vec<u8>,
    ) {
        let (bytes, splices) = replies.into_parts();
        self.sending = Some(Sending { bytes, at: 0, splices: splices.into(), awaited });
        self.send_step(io, conn, buffer);
    }

    /// Encrypts the next step of the replies into `cipher`, and sends it.
    pub(super) fn send_step(&mut self, io: &mut dyn Io, conn: ConnId, mut cipher: Vec<u8>) {
        let Some(sending) = &mut self.sending else { return };
        cipher.clear();
        sending.take(STEP, |cleartext| self.session.send(cleartext, &mut cipher));
        if sending.is_done() && self.ends_with_send {
            self.session.close(&mut cipher);
            io.end_with_next_send(conn);
        }
        match sending.awaited || !sending.is_done() {
            true => io.send(conn, cipher),
            false => io.reply(conn, cipher),
        }
    }

    /// Returns the buffer of the replies, if the step that has just been sent was their last.
    pub(super) fn take_sent(&mut self) -> Option<Vec<u8>> {
        self.sending.take_if(|sending| sending.is_done()).map(|sending| sending.bytes)
    }
}

impl Sending {
    fn is_done(&self) -> bool {
        self.at == self.bytes.len() && self.splices.is_empty()
    }

    /// Gives the next `room` bytes to `each`, piece by piece.
    fn take(&mut self, mut room: usize, mut each: impl FnMut(&[u8])) {
        while room > 0 && !self.is_done() {
            let length = match self.splices.front_mut() {
                Some(splice) if splice.at == self.at => {
                    let length = splice.range.len().min(room);
                    each(&splice.value[splice.range.start..][..length]);
                    splice.range.start += length;
                    if splice.range.is_empty() {
                        self.splices.pop_front();
                    }
                    length
                }
                next => {
                    let length = (next.map_or(self.bytes.len(), |splice| splice.at) - self.at).min(room);
                    each(&self.bytes[self.at..][..length]);
                    self.at += length;
                    length
                }
            };
            room -= length;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;

    #[test]
    fn steps_of_any_size_give_the_replies_in_order() {
        let value = Arc::new(b"0123456789".to_vec());
        for step in 1..30 {
            let splice = |at, range| Splice { at, value: Arc::clone(&value), range };
            let splices = [splice(0, 0..2), splice(2, 3..10), splice(2, 1..1), splice(5, 0..3)].into();
            let mut sending = Sending { bytes: b"abcde".to_vec(), at: 0, splices, awaited: false };
            let mut all = Vec::new();
            while !sending.is_done() {
                let before = all.len();
                sending.take(step, |piece| all.extend_from_slice(piece));
                assert!(all.len() - before <= step);
            }
            assert_eq!(all, b"01ab3456789cde012", "steps of {step}");
        }
    }
}
