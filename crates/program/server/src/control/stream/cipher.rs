//! The writing side of a stream, which a task and other threads can use in turn.

use super::sessions::Session;
use futures_lite::ready;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Poll;

/// The most cleartext that one write encrypts.
const MOST_WRITTEN: usize = 256 << 10;

/// A session, and the write that is pending.
pub(super) struct Cipher {
    pub session: Box<dyn Session>,
    /// The encrypted bytes of the pending write, and how many of them have been written.
    unsent: (Vec<u8>, usize),
    /// How much cleartext the pending write has; 0 if there is none.
    pending: usize,
}

#[derive(Clone)]
pub(super) struct SharedCipher(Arc<Mutex<Cipher>>);

impl SharedCipher {
    /// Returns the session, if it is one of TLS and nobody else has it.
    pub fn into_tls(self) -> Option<tls::Session> {
        let session: Box<dyn std::any::Any> = Arc::into_inner(self.0)?.into_inner().ok()?.session;
        session.downcast().ok().map(|session| *session)
    }

    pub fn lock(&self) -> MutexGuard<'_, Cipher> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Cipher {
    pub fn shared(session: Box<dyn Session>) -> SharedCipher {
        SharedCipher(Arc::new(Mutex::new(Cipher { session, unsent: (Vec::new(), 0), pending: 0 })))
    }

    /// Encrypts cleartext, and has `write` send it. After a write that is pending, the text has to begin with the same bytes.
    pub fn poll_write(
        &mut self,
        cleartext: &[u8],
        mut write: impl FnMut(&[u8]) -> Poll<io::Result<usize>>,
    ) -> Poll<io::Result<usize>> {
        if self.pending == 0 {
            let cleartext = &cleartext[..cleartext.len().min(MOST_WRITTEN)];
            (self.unsent, self.pending) = ((self.session.encrypt(cleartext)?, 0), cleartext.len());
        }
        let (bytes, written) = &mut self.unsent;
        while *written < bytes.len() {
            match ready!(write(&bytes[*written..]))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                length => *written += length,
            }
        }
        self.unsent = (Vec::new(), 0);
        Poll::Ready(Ok(std::mem::take(&mut self.pending)))
    }
}

/// Writes to a stream from any thread, while the stream's task has no write pending.
pub struct Outlet {
    socket: runtime::control::Outlet,
    cipher: Option<SharedCipher>,
}

impl Outlet {
    pub(super) fn new(socket: runtime::control::Outlet, cipher: Option<SharedCipher>) -> Outlet {
        Outlet { socket, cipher }
    }

    /// Writes without waiting, and returns how many bytes are done. If none are, the write is pending: the stream's task has to
    /// repeat it, and so learns of an error.
    pub fn write(&self, bytes: &[u8]) -> Option<usize> {
        let Some(cipher) = &self.cipher else { return self.socket.send(bytes).ok() };
        let mut cipher = cipher.lock();
        cipher.session.check_trust().ok()?;
        match cipher.poll_write(bytes, |bytes| Poll::Ready(self.socket.send(bytes))) {
            Poll::Ready(written) => written.ok(),
            Poll::Pending => None,
        }
    }
}
