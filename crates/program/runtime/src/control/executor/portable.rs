//! The backend of an executor with epoll. The only file that names tokio.
//!
//! Each executor has a runtime of its own, with one epoll instance and one thread for blocking calls. There are no other threads.

use crate::{clock, timerfd};
use futures_lite::{future, ready};
use std::cell::RefCell;
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::unix::AsyncFd;
use tokio::io::{AsyncRead, AsyncWrite, Interest, ReadBuf};
use tokio::net::TcpSocket;
use tokio::task::{JoinHandle, LocalSet};

/// The timers of tokio are up to two milliseconds late. A sleep that is shorter than this has a timer of the kernel.
const SHORT_SLEEP: Duration = Duration::from_millis(5);

/// How many timers of the kernel an executor keeps for later sleeps. To make and close one costs more than the sleep.
const KEPT_TIMERS: usize = 2;

thread_local! {
    /// The timers of this thread's executor on which no task sleeps. None of them is set.
    static TIMERS: RefCell<Vec<AsyncFd<OwnedFd>>> = const { RefCell::new(Vec::new()) };
}

pub(super) struct Runtime(tokio::runtime::Runtime);

impl Runtime {
    /// Makes the runtime of the calling thread. Fails if there are no descriptors for it.
    pub(super) fn new(name: &str) -> io::Result<Runtime> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_io()
            .enable_time()
            // Blocking calls run in the order in which they were made, on a thread that stays.
            .max_blocking_threads(1)
            .thread_keep_alive(Duration::from_secs(u32::MAX.into()))
            .thread_name(name)
            .build()?;
        // The thread starts now, because the system may refuse one later.
        drop(runtime.spawn_blocking(|| ()));
        Ok(Runtime(runtime))
    }

    /// Runs `main` and the tasks that it starts, until `main` ends.
    pub(super) fn run<T>(self, main: impl Future<Output = T>) -> T {
        let result = LocalSet::new().block_on(&self.0, main);
        drop(TIMERS.take());
        self.0.shutdown_background();
        result
    }
}

/// A task's handle. Dropped, it cancels the task.
pub(super) struct Task<T> {
    handle: JoinHandle<T>,
    is_detached: bool,
}

impl<T> Task<T> {
    /// Starts a task, which must not panic.
    pub(super) fn spawn(task: impl Future<Output = T> + 'static) -> Task<T>
    where
        T: 'static,
    {
        Task { handle: tokio::task::spawn_local(task), is_detached: false }
    }

    pub(super) async fn cancel(mut self) -> Option<T> {
        self.handle.abort();
        (&mut self.handle).await.ok()
    }

    pub(super) fn detach(mut self) {
        self.is_detached = true;
    }

    pub(super) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<T> {
        Pin::new(&mut self.handle).poll(cx).map(|result| result.expect("only its handle cancels a task"))
    }
}

impl<T> Drop for Task<T> {
    fn drop(&mut self) {
        if !self.is_detached {
            self.handle.abort();
        }
    }
}

/// Runs a call, which must not panic, on the thread for blocking calls.
pub(super) async fn spawn_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    tokio::task::spawn_blocking(work).await.expect("the runtime outlives its tasks")
}

/// Lets the other tasks run, also those that wait for a socket or a timer.
pub(super) async fn yield_now() {
    tokio::task::yield_now().await;
}

pub(super) async fn sleep(duration: Duration) {
    // The clock's reading is rounded down, and a timer is never early.
    if duration >= SHORT_SLEEP
        || sleep_until(clock::mono_us() + duration.as_micros() as u64 + 1).await.is_err()
    {
        // The box keeps the state of all tasks small that may sleep, on any backend.
        Box::pin(tokio::time::sleep(duration)).await;
    }
}

/// Sleeps with a timer of the kernel. Fails if there is no descriptor for that.
pub(super) async fn sleep_until(until_us: u64) -> io::Result<()> {
    let timer = TIMERS.with_borrow_mut(Vec::pop).map_or_else(new_timer, Ok)?;
    timerfd::set(timer.get_ref(), until_us)?;
    // A sleep that is cancelled here closes its timer.
    future::poll_fn(|cx| timer.poll_read_ready(cx).map_ok(|mut ready| ready.clear_ready())).await?;
    TIMERS.with_borrow_mut(|timers| timers.extend((timers.len() < KEPT_TIMERS).then_some(timer)));
    Ok(())
}

#[allow(unsafe_code)]
fn new_timer() -> io::Result<AsyncFd<OwnedFd>> {
    let timer = timerfd::new()?;
    // SAFETY: an `OwnedFd` stays open and the same until it is dropped, and the `AsyncFd` owns it.
    Ok(unsafe { AsyncFd::register_with_interest(timer, Interest::READABLE) }?)
}

pub(super) struct Listener(tokio::net::TcpListener);

impl Listener {
    pub(super) fn adopt(fd: OwnedFd) -> io::Result<Listener> {
        rustix::io::ioctl_fionbio(&fd, true)?;
        tokio::net::TcpListener::from_std(fd.into()).map(Listener)
    }

    pub(super) async fn accept(&self) -> io::Result<Stream> {
        future::poll_fn(|cx| self.0.poll_accept(cx)).await.map(|(stream, _)| Stream(stream))
    }
}

pub(super) struct Stream(tokio::net::TcpStream);

impl Stream {
    pub(super) async fn connect(addr: SocketAddr, timeout: Duration) -> io::Result<Stream> {
        let connected = Box::pin(tokio::time::timeout(timeout, tokio::net::TcpStream::connect(addr))).await;
        connected.map_err(|_| io::Error::from_raw_os_error(libc::ETIMEDOUT))?.map(Stream)
    }

    /// Linux lets a socket that is bound to its port take the place of a connection in TIME_WAIT, if that had TCP timestamps. Both
    /// need SO_REUSEADDR.
    pub(super) async fn connect_reusing(source: Option<SocketAddr>, addr: SocketAddr) -> io::Result<Stream> {
        let connect = |source: Option<SocketAddr>| async move {
            let socket = if addr.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
            socket.set_reuseaddr(true)?;
            source.map_or(Ok(()), |source| socket.bind(source))?;
            socket.connect(addr).await.map(Stream)
        };
        match connect(source).await {
            Err(_) if source.is_some() => connect(None).await,
            connected => connected,
        }
    }

    pub(super) fn adopt(fd: OwnedFd) -> io::Result<Stream> {
        rustix::io::ioctl_fionbio(&fd, true)?;
        tokio::net::TcpStream::from_std(fd.into()).map(Stream)
    }

    pub(super) fn into_fd(self) -> io::Result<OwnedFd> {
        self.0.into_std().map(OwnedFd::from)
    }

    /// Turns off Nagle's algorithm, and returns our address and that of the other side.
    pub(super) fn prepare(&self) -> io::Result<(SocketAddr, SocketAddr)> {
        self.0.set_nodelay(true)?;
        Ok((self.0.local_addr()?, self.0.peer_addr()?))
    }

    pub(super) fn poll_read(&mut self, cx: &mut Context<'_>, buf: &mut [u8]) -> Poll<io::Result<usize>> {
        let mut buf = ReadBuf::new(buf);
        ready!(Pin::new(&mut self.0).poll_read(cx, &mut buf))?;
        Poll::Ready(Ok(buf.filled().len()))
    }

    pub(super) fn poll_write(&mut self, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(cx, buf)
    }

    pub(super) fn poll_close(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}

impl AsFd for Stream {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}
