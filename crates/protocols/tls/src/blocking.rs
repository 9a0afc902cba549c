//! A session on a blocking stream, for command-line tools.

use crate::Session;
use std::io::{self, Read, Write};

/// The bytes that one step reads or encrypts.
const STEP: usize = 64 << 10;

/// Reads and writes cleartext through a stream that carries TLS.
pub struct Stream<S> {
    stream: S,
    session: Session,
    buffer: Box<[u8]>,
    cleartext: Vec<u8>,
    /// How much of `cleartext` has been read.
    taken: usize,
}

impl<S: Read + Write> Stream<S> {
    /// Does the handshake. Fails if the stream fails or ends, or with an [`Error`](crate::Error) inside.
    pub fn handshake(stream: S, session: Session) -> io::Result<Stream<S>> {
        let mut this =
            Stream { stream, session, buffer: vec![0; STEP].into(), cleartext: Vec::new(), taken: 0 };
        this.send(&[])?;
        while this.session.is_handshaking() {
            if !this.receive()? {
                let why = "the connection was closed during the TLS handshake";
                return Err(io::Error::new(io::ErrorKind::UnexpectedEof, why));
            }
        }
        Ok(this)
    }

    /// Returns the stream beneath, for its timeouts and addresses.
    pub fn get_ref(&self) -> &S {
        &self.stream
    }

    /// Reads once. Returns false at the end of the stream.
    fn receive(&mut self) -> io::Result<bool> {
        if self.session.is_peer_closed() {
            return Ok(false);
        }
        let read = self.stream.read(&mut self.buffer)?;
        let received = self.session.receive(&self.buffer[..read], &mut self.cleartext);
        let answered = self.send(&[]);
        received?;
        answered.map(|()| read > 0)
    }

    fn send(&mut self, cleartext: &[u8]) -> io::Result<()> {
        let mut cipher = Vec::new();
        self.session.send(cleartext, &mut cipher);
        self.stream.write_all(&cipher)
    }
}

impl<S: Read + Write> Read for Stream<S> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        while self.taken == self.cleartext.len() {
            self.cleartext.clear();
            self.taken = 0;
            if !self.receive()? {
                return Ok(0);
            }
        }
        let read = (&self.cleartext[self.taken..]).read(into)?;
        self.taken += read;
        Ok(read)
    }
}

impl<S: Read + Write> Write for Stream<S> {
    fn write(&mut self, cleartext: &[u8]) -> io::Result<usize> {
        let step = &cleartext[..cleartext.len().min(STEP)];
        self.send(step).map(|()| step.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.stream.flush()
    }
}
