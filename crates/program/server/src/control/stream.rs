//! A connection of the control plane: bare TCP, or layers of encryption over it.
//!
//! ```text
//!     Stream = TCP | a session over a Stream          TCP, TLS over TCP, Noise over TCP, Noise over TLS over TCP
//! ```
//!
//! 1. A layer exists only after its handshake, so whoever has a [`Stream`] has an authenticated one.
//! 2. A write is done when the socket has all of its bytes, so there is nothing to flush. A write that is pending has to
//!    be repeated with the same bytes, as `write_all` does, or the stream has to be dropped.
//! 3. A read never writes to the socket. So two tasks can use the two halves without waking each other.
//! 4. Reads and writes fail once the CA of the other side is revoked, also those that are pending.
//!
//! Not here: the protocols (`sessions.rs` joins the crates `tls` and `noise`).

mod cipher;
mod sessions;

pub use cipher::Outlet;
pub use sessions::{tls_for_admin_port, tls_for_bus, tls_to};

use cipher::{Cipher, SharedCipher};
use futures_lite::io::{AsyncRead, AsyncWrite};
use futures_lite::{AsyncReadExt, AsyncWriteExt, ready};
use runtime::control::TcpStream;
use sessions::Session;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};
use tls::Half;

/// Bytes read at once during a handshake.
const HANDSHAKE_READ: usize = 2048;

/// The reading half of a stream.
pub type ReadHalf = futures_lite::io::ReadHalf<Stream>;
/// The writing half of a stream.
pub type WriteHalf = futures_lite::io::WriteHalf<Stream>;

/// A connection.
pub enum Stream {
    Cleartext(Box<TcpStream>),
    Encrypted(Box<Layer>),
}

/// An established session, and the stream that carries it.
pub struct Layer {
    below: Stream,
    cipher: SharedCipher,
    /// Cleartext that has arrived, and how much of it has been read.
    received: (Vec<u8>, usize),
}

impl From<TcpStream> for Stream {
    fn from(stream: TcpStream) -> Stream {
        Stream::Cleartext(Box::new(stream))
    }
}

impl Stream {
    /// Does the handshake of TLS, and returns the encrypted stream. Fails if a side refuses the other.
    pub async fn with_tls(self, session: tls::Session) -> io::Result<Stream> {
        self.with_tls_then(session, |_| ()).await
    }

    /// Does the same as [`Stream::with_tls`], and lets `look` see the established session.
    pub async fn with_tls_then(
        mut self,
        mut session: tls::Session,
        look: impl FnOnce(&tls::Session),
    ) -> io::Result<Stream> {
        let received = self.shake_hands(&mut session).await?;
        look(&session);
        Ok(self.under(Box::new(session), received))
    }

    /// Does the handshake of `cluster-secret`, and returns the encrypted stream with the key that both sides have. Fails
    /// if a side refuses the other.
    pub async fn with_secret(mut self, mut session: noise::Session) -> io::Result<(Stream, noise::Key)> {
        let received = self.shake_hands(&mut session).await?;
        let key = session.proven_key().cloned().ok_or(io::ErrorKind::NotConnected)?;
        Ok((self.under(Box::new(session), received), key))
    }

    /// Goes on with a TLS session that a core has had so far.
    pub fn resume_tls(self, session: tls::Session) -> Stream {
        self.under(Box::new(session), Vec::new())
    }

    /// Undoes [`Stream::resume_tls`], for a core. Fails if bytes have not been read, or if the stream has another layer.
    pub fn into_parts(self) -> io::Result<(TcpStream, Option<tls::Session>)> {
        let layer = match self {
            Stream::Cleartext(socket) => return Ok((*socket, None)),
            Stream::Encrypted(layer) => *layer,
        };
        match (layer.below, layer.cipher.into_tls(), layer.received) {
            (Stream::Cleartext(socket), Some(session), (cleartext, read)) if read == cleartext.len() => {
                Ok((*socket, Some(session)))
            }
            _ => Err(io::Error::other("it has sent something that nobody has asked for")),
        }
    }

    /// Returns whether the stream is encrypted.
    pub fn is_encrypted(&self) -> bool {
        matches!(self, Stream::Encrypted(_))
    }

    /// Fails if the CA of the other side has been revoked.
    pub fn check_trust(&mut self) -> io::Result<()> {
        match self {
            Stream::Cleartext(_) => Ok(()),
            Stream::Encrypted(layer) => {
                layer.cipher.lock().session.check_trust().and_then(|()| layer.below.check_trust())
            }
        }
    }

    /// Returns our address.
    pub fn local_addr(&self) -> SocketAddr {
        self.socket().local_addr()
    }

    /// Returns the address of the other side.
    pub fn peer_addr(&self) -> SocketAddr {
        self.socket().peer_addr()
    }

    /// Lets writes wait while the kernel has so many bytes that it has not sent.
    pub fn limit_unsent(&self, bytes: u32) -> io::Result<()> {
        self.socket().limit_unsent(bytes)
    }

    /// Has the other side get a reset when the stream is dropped.
    pub fn reset_at_close(&self) -> io::Result<()> {
        self.socket().reset_at_close()
    }

    /// Returns a handle by which other threads can write. There is none under two layers, or without a free descriptor.
    pub fn outlet(&self) -> Option<Outlet> {
        let cipher = match self {
            Stream::Cleartext(_) => None,
            Stream::Encrypted(layer) if layer.below.is_encrypted() => return None,
            Stream::Encrypted(layer) => Some(layer.cipher.clone()),
        };
        Some(Outlet::new(self.socket().outlet().ok()?, cipher))
    }

    /// Returns halves for two tasks of the same executor.
    pub fn split(self) -> (ReadHalf, WriteHalf) {
        futures_lite::io::split(self)
    }

    fn socket(&self) -> &TcpStream {
        match self {
            Stream::Cleartext(socket) => socket,
            Stream::Encrypted(layer) => layer.below.socket(),
        }
    }

    fn under(self, session: Box<dyn Session>, received: Vec<u8>) -> Stream {
        Stream::Encrypted(Box::new(Layer {
            below: self,
            cipher: Cipher::shared(session),
            received: (received, 0),
        }))
    }

    /// Exchanges bytes until the session is established. Returns the cleartext that has come with the last of them.
    /// The session bounds the bytes that it takes.
    async fn shake_hands(&mut self, session: &mut dyn Session) -> io::Result<Vec<u8>> {
        let (mut buffer, mut cleartext) = (vec![0; HANDSHAKE_READ], Vec::new());
        loop {
            self.write_all(&session.encrypt(&[])?).await?;
            if session.is_established() {
                return Ok(cleartext);
            }
            if session.is_closed() {
                return Err(session.error_at_end());
            }
            let length = match self.read(&mut buffer).await {
                Ok(0) => return Err(session.error_at_end()),
                Err(error) if error.kind() == io::ErrorKind::ConnectionReset => {
                    return Err(session.error_at_end());
                }
                other => other?,
            };
            if let Err(error) = session.handle_bytes(&buffer[..length], &mut cleartext) {
                // The output tells the other side why.
                let _ = self.write_all(&session.encrypt(&[])?).await;
                return Err(error);
            }
        }
    }
}

impl Layer {
    /// Polls one half, as long as the other side is trusted (rule 4).
    fn poll_trusted(
        &mut self,
        half: Half,
        cx: &mut Context<'_>,
        poll: impl FnOnce(&mut Layer, &mut Context<'_>) -> Poll<io::Result<usize>>,
    ) -> Poll<io::Result<usize>> {
        self.cipher.lock().session.check_trust()?;
        let polled = poll(self, cx);
        if polled.is_pending() {
            self.cipher.lock().session.wake_at_new_trust(half, cx.waker());
        }
        polled
    }

    fn poll_read(&mut self, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        let (cleartext, read) = &mut self.received;
        while *read == cleartext.len() {
            cleartext.clear();
            *read = 0;
            if self.cipher.lock().session.is_closed() {
                return Poll::Ready(Ok(0));
            }
            // The caller's buffer holds the encrypted bytes for a moment.
            match ready!(Pin::new(&mut self.below).poll_read(cx, buffer))? {
                0 => return Poll::Ready(Ok(0)),
                length => self.cipher.lock().session.handle_bytes(&buffer[..length], cleartext)?,
            }
        }
        let length = buffer.len().min(cleartext.len() - *read);
        buffer[..length].copy_from_slice(&cleartext[*read..*read + length]);
        *read += length;
        Poll::Ready(Ok(length))
    }

    fn poll_write(&mut self, cx: &mut Context<'_>, cleartext: &[u8]) -> Poll<io::Result<usize>> {
        self.cipher.lock().poll_write(cleartext, |bytes| Pin::new(&mut self.below).poll_write(cx, bytes))
    }
}

impl AsyncRead for Stream {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Stream::Cleartext(socket) => Pin::new(socket).poll_read(cx, buffer),
            Stream::Encrypted(layer) => {
                layer.poll_trusted(Half::Reading, cx, |layer, cx| layer.poll_read(cx, buffer))
            }
        }
    }
}

impl AsyncWrite for Stream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Stream::Cleartext(socket) => Pin::new(socket).poll_write(cx, bytes),
            Stream::Encrypted(_) if bytes.is_empty() => Poll::Ready(Ok(0)),
            Stream::Encrypted(layer) => {
                layer.poll_trusted(Half::Writing, cx, |layer, cx| layer.poll_write(cx, bytes))
            }
        }
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_close(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Stream::Cleartext(socket) => Pin::new(socket).poll_close(cx),
            Stream::Encrypted(layer) => Pin::new(&mut layer.below).poll_close(cx),
        }
    }
}
