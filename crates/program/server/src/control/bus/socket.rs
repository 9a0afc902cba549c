//! The socket of a link, which its two tasks and the driver share. It tells how the link has ended.
//!
//! A FIN says that a process has ended (`crashes.rs` in `cluster`). So a node that lives resets the links that it gives up.

use crate::control::stream::Stream;
use cluster::LinkEnd;
use futures_lite::io::{AsyncRead, AsyncWrite};
use std::cell::RefCell;
use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll};

/// Unsent bytes in the kernel. Without a limit it takes megabytes, and wakes the writer only when a third of them has left. A slow
/// link would then look stalled (`pacing.rs`), and pings would wait behind all of them.
const MOST_UNSENT: u32 = 64 << 10;

/// A handle of the socket, which is closed when the last one is dropped.
#[derive(Clone)]
pub(super) struct Socket(Rc<RefCell<(Stream, LinkEnd)>>);

impl Socket {
    pub fn new(stream: Stream) -> Socket {
        if let Err(error) = stream.limit_unsent(MOST_UNSENT) {
            tracing::debug!("the unsent bytes of a cluster link cannot be limited: {error}");
        }
        Socket(Rc::new(RefCell::new((stream, LinkEnd::InOrder))))
    }

    /// Returns how the link has ended, once a read or a write has found that it has.
    pub fn end(&self) -> LinkEnd {
        self.0.borrow().1
    }

    /// Has the other node get a reset when the socket is closed.
    pub fn give_up(&self) {
        if let Err(error) = self.0.borrow().0.reset_at_close() {
            tracing::warn!("a cluster link cannot be reset: {error}");
        }
    }

    /// Polls the stream, and remembers its errors. The kernel tells a reset only to the first call that meets it: to the other
    /// task, it looks like an end in order. A reset that follows a FIN is told as a broken pipe.
    fn poll<T>(&self, call: impl FnOnce(Pin<&mut Stream>) -> Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        let (stream, end) = &mut *self.0.borrow_mut();
        let polled = call(Pin::new(stream));
        if matches!(&polled, Poll::Ready(Err(error)) if error.kind() != io::ErrorKind::BrokenPipe) {
            *end = LinkEnd::Broken;
        }
        polled
    }
}

impl AsyncRead for Socket {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        self.poll(|stream| stream.poll_read(cx, buffer))
    }
}

impl AsyncWrite for Socket {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll(|stream| stream.poll_write(cx, bytes))
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll(|stream| stream.poll_flush(cx))
    }

    fn poll_close(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll(|stream| stream.poll_close(cx))
    }
}
