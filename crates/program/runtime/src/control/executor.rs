//! The executor behind `Ctx`. There are three kinds: glommio, which only this file names; a portable one without io_uring
//! (`executor/portable.rs`); and that of simulated hosts.

mod alarm;
mod portable;
mod timers;

use crate::control::outlet::{Handle as OutletHandle, Outlet};
use crate::control::{ExecutorError, Interval, ListenOptions, TaskPanic};
use crate::data::panic_message;
use crate::simulated::{self, Here};
use crate::{Backend, clock, sockets};
use alarm::Alarm;
use async_executor::LocalExecutor;
use futures_lite::io::{AsyncRead, AsyncWrite};
use futures_lite::{FutureExt, future};
use socket2::SockRef;
use std::any::Any;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, FromRawFd, IntoRawFd, OwnedFd};
use std::panic::AssertUnwindSafe;
use std::pin::{Pin, pin};
use std::rc::{Rc, Weak};
use std::sync::mpsc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use timers::Timers;

/// Memory that glommio may lock for its own buffers. We give it no disk work that needs more.
const IO_MEMORY: usize = 64 << 10;

/// How long an executor that ends waits for the blocking calls of its cancelled tasks.
const LAST_CALLS: Duration = Duration::from_secs(5);

/// A running executor.
pub struct Executor {
    name: String,
    /// None on a simulated host.
    thread: Option<std::thread::JoinHandle<Result<(), TaskPanic>>>,
}

/// Starts an executor on a thread of its own, which runs `main` to its end. A simulated host has no backend, and ignores it.
pub fn spawn_executor<F, Fut>(name: &str, backend: Backend, main: F) -> Result<Executor, ExecutorError>
where
    F: FnOnce(Ctx) -> Fut + Send + 'static,
    Fut: Future<Output = ()> + 'static,
{
    if let Some(here) = simulated::here() {
        start_simulated(here, main);
        return Ok(Executor { name: name.to_string(), thread: None });
    }
    let failed = |error| ExecutorError { name: name.to_string(), error };
    let own_name = name.to_string();
    let (report, reported) = mpsc::channel();
    let run = move || {
        let executor = match Runner::new(&own_name, backend) {
            Ok(executor) => executor,
            Err(error) => {
                let _ = report.send(Err(error));
                return Ok(());
            }
        };
        let _ = report.send(Ok(()));
        let run = |kind| async move {
            let ctx = Ctx::new(kind);
            // The box keeps the state of `main` off the stack, where a build without optimisation copies it many times.
            let result = Box::pin(run_main(ctx.clone(), main)).await;
            // The thread of glommio for blocking calls panics if a call ends after the executor. This one is its last.
            ctx.timeout(LAST_CALLS, ctx.spawn_blocking(|| ())).await;
            result
        };
        match executor {
            Runner::Glommio(executor, alarm) => executor.run(alarm.guard(async {
                let timers = Rc::new(Timers::default());
                let kind = Kind::Glommio(Rc::clone(&timers));
                let drive = async move { timers.drive(glommio::timer::Timer::new).await };
                let driver = Ctx::new(kind.clone()).spawn(drive);
                let result = run(kind).await;
                driver.cancel().await;
                result
            })),
            Runner::Portable(runtime) => runtime.run(run(Kind::Portable)),
        }
    };
    let thread = std::thread::Builder::new().name(name.to_string()).spawn(run).map_err(failed)?;
    reported.recv().expect("the thread reports before anything else").map_err(failed)?;
    Ok(Executor { name: name.to_string(), thread: Some(thread) })
}

async fn run_main<F, Fut>(ctx: Ctx, main: F) -> Result<(), TaskPanic>
where
    F: FnOnce(Ctx) -> Fut,
    Fut: Future<Output = ()>,
{
    let main = std::panic::catch_unwind(AssertUnwindSafe(|| main(ctx.clone())));
    let result = match main {
        Ok(main) => caught(main).await,
        Err(panic) => Err(TaskPanic(panic_message(&*panic))),
    };
    ctx.cancel_kept().await;
    result
}

fn start_simulated<F, Fut>(here: Here, main: F)
where
    F: FnOnce(Ctx) -> Fut + 'static,
    Fut: Future<Output = ()> + 'static,
{
    let executor = here.new_executor();
    let ctx = Ctx::new(Kind::Simulated(Simulated { here, executor: Weak::clone(&executor) }));
    let started = executor.upgrade().expect("the host has just made it");
    started.spawn(async move { drop(run_main(ctx, main).await) }).detach();
}

/// What runs the tasks on the thread of an executor.
enum Runner {
    Glommio(Box<glommio::LocalExecutor>, Alarm),
    Portable(portable::Runtime),
}

impl Runner {
    fn new(name: &str, backend: Backend) -> io::Result<Runner> {
        let glommio = || glommio::LocalExecutorBuilder::new(glommio::Placement::Unbound);
        Ok(match backend {
            Backend::Uring => {
                let executor = glommio().io_memory(IO_MEMORY).ring_depth(128).make()?;
                Runner::Glommio(Box::new(executor), Alarm::new()?)
            }
            Backend::Epoll => Runner::Portable(portable::Runtime::new(name)?),
        })
    }
}

impl Executor {
    /// The executor's name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Whether `main` has ended.
    pub fn is_finished(&self) -> bool {
        self.thread.as_ref().is_none_or(|thread| thread.is_finished())
    }

    /// Waits for the end of `main`.
    pub fn join(self) -> Result<(), TaskPanic> {
        let Some(thread) = self.thread else { return Ok(()) };
        thread.join().unwrap_or_else(|panic| Err(TaskPanic(panic_message(&*panic))))
    }
}

/// The services of an executor for its tasks. A context is cheap to clone and stays on its thread.
#[derive(Clone)]
pub struct Ctx {
    /// Tasks that nobody holds a handle of: cancelled when `main` ends, because the executor would forget them.
    kept: Rc<RefCell<BTreeMap<u64, Option<Task<()>>>>>,
    next_kept: Rc<Cell<u64>>,
    kind: Kind,
    around: Option<Rc<dyn Around>>,
}

/// What is done whenever one of a group of tasks runs ([`Ctx::around`]).
pub trait Around {
    /// A task is about to run.
    fn before(&self);
    /// The task waits again, or has ended.
    fn after(&self);
}

#[derive(Clone)]
enum Kind {
    Glommio(Rc<Timers>),
    Portable,
    Simulated(Simulated),
}

/// Where an executor runs that has no thread.
#[derive(Clone)]
struct Simulated {
    here: Here,
    /// Of the host, which ends it.
    executor: Weak<LocalExecutor<'static>>,
}

impl Ctx {
    fn new(kind: Kind) -> Ctx {
        Ctx { kept: Rc::default(), next_kept: Rc::default(), kind, around: None }
    }

    /// Returns a context whose tasks run between the two calls of `around`. Not for glommio, where a new task runs inside the
    /// one that starts it.
    pub fn around(&self, around: Rc<dyn Around>) -> Ctx {
        assert!(!matches!(self.kind, Kind::Glommio(_)), "the calls would nest");
        Ctx { around: Some(around), ..self.clone() }
    }

    /// Runs a task beside this one. Dropping the handle cancels it.
    pub fn spawn<T: 'static>(&self, task: impl Future<Output = T> + 'static) -> Task<T> {
        self.spawn_boxed(Box::pin(caught(task)))
    }

    /// With the box, each kind of executor is compiled once for each type of result, and not for each task.
    fn spawn_boxed<T: 'static>(&self, task: Pin<Box<dyn Future<Output = Result<T, TaskPanic>>>>) -> Task<T> {
        let task = match self.around.clone() {
            Some(around) => Box::pin(surrounded(task, around)),
            None => task,
        };
        match &self.kind {
            Kind::Glommio(_) => {
                let waker = Rc::new(Cell::new(None));
                let last_wake = LastWake(Rc::clone(&waker));
                let task = glommio::spawn_local(async move {
                    waker.set(Some(future::poll_fn(|cx| Poll::Ready(cx.waker().clone())).await));
                    task.await
                });
                Task(Handle::Glommio(last_wake, task))
            }
            Kind::Portable => Task(Handle::Portable(portable::Task::spawn(task))),
            Kind::Simulated(simulated) => {
                let executor = simulated.executor.upgrade().expect("a task of it runs");
                Task(Handle::Simulated(executor.spawn(task)))
            }
        }
    }

    /// Runs a task until it or the executor's `main` ends; nobody waits for it.
    pub fn spawn_kept(&self, task: impl Future<Output = ()> + 'static) {
        self.keep(Box::pin(task));
    }

    fn keep(&self, task: Pin<Box<dyn Future<Output = ()>>>) {
        let id = self.next_kept.replace(self.next_kept.get() + 1);
        let kept = Rc::downgrade(&self.kept);
        // glommio runs a new task at once, so it may end before there is a handle.
        self.kept.borrow_mut().insert(id, None);
        let task = self.spawn(async move {
            let result = caught(task).await;
            // This is the task's own handle, which is dropped when this poll is over: a task cannot cancel its own end.
            let own = kept.upgrade().and_then(|kept| kept.borrow_mut().remove(&id));
            if let Some(own) = own.flatten() {
                own.detach();
            }
            if let Err(panic) = result {
                // The panic hook has told of it already; the awaiter of a kept task is nobody.
                drop(panic);
            }
        });
        if let Some(place) = self.kept.borrow_mut().get_mut(&id) {
            *place = Some(task);
        }
    }

    async fn cancel_kept(&self) {
        loop {
            // A statement of its own: a task that ends may look at the list, so it is not borrowed meanwhile.
            let first = self.kept.borrow_mut().pop_first();
            let Some((_, Some(task))) = first else { return };
            task.cancel().await;
        }
    }

    /// Waits until a time on the monotonic clock, in microseconds.
    pub async fn sleep_until(&self, mono_us: u64) {
        let wait = mono_us.saturating_sub(clock::mono_us());
        if wait > 0 {
            self.sleep(Duration::from_micros(wait)).await;
        }
    }

    /// Does the same as [`Ctx::sleep_until`] with one wake-up. The timers of tokio take two for a tenth of a second.
    pub(super) async fn sleep_exactly_until(&self, mono_us: u64) {
        if !matches!(self.kind, Kind::Portable) || portable::sleep_until(mono_us).await.is_err() {
            self.sleep_until(mono_us).await;
        }
    }

    /// Waits for a while.
    pub async fn sleep(&self, duration: Duration) {
        match &self.kind {
            Kind::Glommio(timers) => timers.sleep(duration).await,
            Kind::Portable => portable::sleep(duration).await,
            Kind::Simulated(Simulated { here, .. }) => {
                here.sleep_until(here.mono_us() + duration.as_micros() as u64).await
            }
        }
    }

    /// Ticks every `period`, the first time one period from now.
    pub fn interval(&self, period: Duration) -> Interval {
        Interval::new(period)
    }

    /// Awaits a future for so long; none where that was not enough.
    pub async fn timeout<T>(&self, duration: Duration, what: impl Future<Output = T>) -> Option<T> {
        let late = async {
            self.sleep(duration).await;
            None
        };
        async { Some(what.await) }.or(late).await
    }

    /// Lets the other tasks run.
    pub async fn yield_now(&self) {
        match self.kind {
            Kind::Portable => portable::yield_now().await,
            Kind::Glommio(_) | Kind::Simulated(_) => future::yield_now().await,
        }
    }

    /// Runs what computes or blocks on another thread.
    pub async fn spawn_blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, TaskPanic> {
        let result = self.run_blocking(Box::new(|| Box::new(work()))).await?;
        Ok(*result.downcast().expect("this is the result of `work`"))
    }

    /// With the boxes, each kind of executor is compiled once, and not for each call.
    async fn run_blocking(
        &self,
        work: Box<dyn FnOnce() -> Box<dyn Any + Send> + Send>,
    ) -> Result<Box<dyn Any + Send>, TaskPanic> {
        // Each kind of executor has its own way with a panic, so none of them gets one.
        let work = move || std::panic::catch_unwind(AssertUnwindSafe(work));
        let result = match &self.kind {
            Kind::Glommio(_) => glommio::executor().spawn_blocking(work).await,
            Kind::Portable => portable::spawn_blocking(work).await,
            Kind::Simulated(Simulated { here, .. }) => {
                here.sleep_until(here.a_while_after(0)).await;
                let (result, ends_us) = here.call(work);
                here.sleep_until(ends_us).await;
                result
            }
        };
        result.map_err(|panic| task_panic(&*panic))
    }

    /// Runs a blocking call of the system, such as one on a file, on another thread. A panic there is returned as an error.
    pub async fn spawn_io<T: Send + 'static>(
        &self,
        call: impl FnOnce() -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        self.spawn_blocking(call).await.map_err(io::Error::other)?
    }

    /// Connects, giving up after `timeout`.
    pub async fn connect(&self, addr: SocketAddr, timeout: Duration) -> io::Result<TcpStream> {
        match &self.kind {
            Kind::Glommio(_) => {
                TcpStream::glommio(glommio::net::TcpStream::connect_timeout(addr, timeout).await?)
            }
            Kind::Portable => TcpStream::portable(portable::Stream::connect(addr, timeout).await?),
            Kind::Simulated(Simulated { here, .. }) => {
                Ok(TcpStream::simulated(here.connect(addr, timeout).await?))
            }
        }
    }

    /// Does the same as [`Ctx::connect`]. `source` is the local address of an earlier such connection that both sides have closed. The
    /// portable executor uses it again if the kernel allows that, also in TIME_WAIT.
    pub async fn connect_reusing(
        &self,
        source: Option<SocketAddr>,
        addr: SocketAddr,
        timeout: Duration,
    ) -> io::Result<TcpStream> {
        let Kind::Portable = self.kind else { return self.connect(addr, timeout).await };
        let connected =
            self.timeout(timeout, Box::pin(portable::Stream::connect_reusing(source, addr))).await;
        TcpStream::portable(connected.ok_or(io::ErrorKind::TimedOut)??)
    }

    /// Goes on with a TCP connection that another part of the process had so far.
    pub fn adopt(&self, socket: impl Into<Socket>) -> io::Result<TcpStream> {
        match (socket.into(), &self.kind) {
            (Socket::Real(socket), Kind::Glommio(_)) => TcpStream::glommio(adopt_stream(socket)),
            (Socket::Real(socket), Kind::Portable) => TcpStream::portable(portable::Stream::adopt(socket)?),
            (Socket::Simulated(parked), Kind::Simulated(Simulated { here, .. })) => {
                let end = here.unpark(simulated::Parked(parked)).ok_or(io::ErrorKind::NotConnected)?;
                Ok(TcpStream::simulated(end))
            }
            _ => Err(io::ErrorKind::Unsupported.into()),
        }
    }

    /// Listens.
    pub fn listen(&self, addr: SocketAddr, options: ListenOptions) -> io::Result<TcpListener> {
        if let Kind::Simulated(Simulated { here, .. }) = &self.kind {
            let listener = here.listen(addr)?;
            return Ok(TcpListener {
                local: listener.local_addr(),
                listener: Listening::Simulated(listener),
            });
        }
        let fd = OwnedFd::from(sockets::bind_tcp(addr, |_| Ok(()))?);
        sockets::listen(&fd, options.backlog)?;
        let local = std::net::TcpListener::from(fd.try_clone()?).local_addr()?;
        let listener = match self.kind {
            Kind::Portable => Listening::Portable(portable::Listener::adopt(fd)?),
            _ => Listening::Glommio(adopt_listener(fd)),
        };
        Ok(TcpListener { listener, local })
    }
}

/// A connection on its way from one part of the process to another.
#[derive(Debug)]
pub enum Socket {
    /// A TCP socket, or that of a client of a unix socket on its way between cores.
    Real(OwnedFd),
    /// [`simulated::End::park`].
    Simulated(u64),
}

impl From<OwnedFd> for Socket {
    fn from(socket: OwnedFd) -> Socket {
        Socket::Real(socket)
    }
}

#[allow(unsafe_code)]
fn adopt_listener(fd: OwnedFd) -> glommio::net::TcpListener {
    // SAFETY: the descriptor is a listening socket that we own and give away here.
    unsafe { glommio::net::TcpListener::from_raw_fd(fd.into_raw_fd()) }
}

#[allow(unsafe_code)]
fn adopt_stream(fd: OwnedFd) -> glommio::net::TcpStream {
    // SAFETY: the descriptor is a socket that we own and give away here.
    unsafe { glommio::net::TcpStream::from_raw_fd(fd.into_raw_fd()) }
}

#[allow(unsafe_code)]
fn fd_of(stream: &glommio::net::TcpStream) -> BorrowedFd<'_> {
    // SAFETY: the stream owns its descriptor, and closes it only when it is dropped.
    unsafe { BorrowedFd::borrow_raw(stream.as_raw_fd()) }
}

async fn surrounded<T>(task: impl Future<Output = T>, around: Rc<dyn Around>) -> T {
    let mut task = pin!(task);
    future::poll_fn(|cx| {
        around.before();
        let polled = task.as_mut().poll(cx);
        around.after();
        polled
    })
    .await
}

/// Runs a future; a panic becomes its result.
async fn caught<T>(what: impl Future<Output = T>) -> Result<T, TaskPanic> {
    let result = AssertUnwindSafe(what).catch_unwind().await;
    result.map_err(|panic| task_panic(&*panic))
}

/// Makes an error of a panic. A simulated host keeps its message, because a task that nobody awaits ends in silence.
fn task_panic(panic: &(dyn Any + Send)) -> TaskPanic {
    let message = panic_message(panic);
    if let Some(here) = simulated::here() {
        here.end_process(simulated::Ending::Panic(message.clone()));
    }
    TaskPanic(message)
}

/// A task's handle: awaits its result. Dropped, it cancels the task.
#[must_use = "a task is cancelled when its handle is dropped"]
pub struct Task<T>(Handle<Result<T, TaskPanic>>);

enum Handle<T> {
    /// The fields are dropped in this order.
    Glommio(LastWake, glommio::Task<T>),
    Portable(portable::Task<T>),
    Simulated(async_executor::Task<T>),
}

/// Wakes a task when it is dropped. glommio never frees a task that is cancelled while it waits.
struct LastWake(Rc<Cell<Option<Waker>>>);

impl Drop for LastWake {
    fn drop(&mut self) {
        self.0.take().into_iter().for_each(Waker::wake);
    }
}

impl<T> Task<T> {
    /// Cancels the task and waits until it is gone; its result, if it was quicker.
    pub async fn cancel(self) -> Option<Result<T, TaskPanic>> {
        match self.0 {
            Handle::Glommio(last_wake, task) => {
                // Ours stays until the end: glommio is not safe if another thread drops the last waker just as the handle goes.
                let waker = last_wake.0.take();
                waker.iter().for_each(Waker::wake_by_ref);
                task.cancel().await
            }
            Handle::Portable(task) => task.cancel().await,
            Handle::Simulated(task) => task.cancel().await,
        }
    }

    /// Lets it run to its end.
    fn detach(self) {
        match self.0 {
            Handle::Glommio(_, task) => drop(task.detach()),
            Handle::Portable(task) => task.detach(),
            Handle::Simulated(task) => task.detach(),
        }
    }
}

impl<T> Future for Task<T> {
    type Output = Result<T, TaskPanic>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        match &mut self.0 {
            Handle::Glommio(_, task) => Pin::new(task).poll(cx),
            Handle::Portable(task) => task.poll(cx),
            Handle::Simulated(task) => Pin::new(task).poll(cx),
        }
    }
}

/// A listening socket.
pub struct TcpListener {
    listener: Listening,
    local: SocketAddr,
}

enum Listening {
    Glommio(glommio::net::TcpListener),
    Portable(portable::Listener),
    Simulated(simulated::Listener),
}

impl TcpListener {
    /// Waits for a connection.
    pub async fn accept(&self) -> io::Result<TcpStream> {
        match &self.listener {
            Listening::Glommio(listener) => TcpStream::glommio(listener.accept().await?),
            Listening::Portable(listener) => TcpStream::portable(listener.accept().await?),
            Listening::Simulated(listener) => Ok(TcpStream::simulated(listener.accepting().await)),
        }
    }

    /// Where it listens, with the port that the kernel chose if 0 was asked for.
    pub fn local_addr(&self) -> SocketAddr {
        self.local
    }
}

/// A connection. Reads and writes by futures' traits; `split` for two tasks.
pub struct TcpStream {
    stream: Stream,
    local: SocketAddr,
    peer: SocketAddr,
}

enum Stream {
    Glommio(glommio::net::TcpStream),
    Portable(portable::Stream),
    Simulated(simulated::End),
}

/// The reading half of a connection.
pub type ReadHalf = futures_lite::io::ReadHalf<TcpStream>;
/// The writing half of a connection.
pub type WriteHalf = futures_lite::io::WriteHalf<TcpStream>;

impl TcpStream {
    fn glommio(stream: glommio::net::TcpStream) -> io::Result<TcpStream> {
        stream.set_nodelay(true)?;
        let (local, peer) = (stream.local_addr()?, stream.peer_addr()?);
        Ok(TcpStream { stream: Stream::Glommio(stream), local, peer })
    }

    fn portable(stream: portable::Stream) -> io::Result<TcpStream> {
        let (local, peer) = stream.prepare()?;
        Ok(TcpStream { stream: Stream::Portable(stream), local, peer })
    }

    fn simulated(end: simulated::End) -> TcpStream {
        let (local, peer) = (end.local_addr(), end.peer_addr());
        TcpStream { stream: Stream::Simulated(end), local, peer }
    }

    /// Our address.
    pub fn local_addr(&self) -> SocketAddr {
        self.local
    }

    /// The other side's address.
    pub fn peer_addr(&self) -> SocketAddr {
        self.peer
    }

    /// Lets the kernel ask after so many seconds of silence whether the peer lives.
    pub fn set_keepalive(&self, seconds: u32) -> io::Result<()> {
        self.set_option(|socket| sockets::keepalive(socket, seconds))
    }

    /// Lets writes wait while the kernel has so many bytes that it has not sent.
    pub fn limit_unsent(&self, bytes: u32) -> io::Result<()> {
        self.set_option(|socket| socket.set_tcp_notsent_lowat(bytes))
    }

    /// Has the other side get a reset when this is dropped. What the kernel has not sent by then is lost.
    pub fn reset_at_close(&self) -> io::Result<()> {
        if let Stream::Simulated(end) = &self.stream {
            end.reset_at_close();
        }
        self.set_option(|socket| socket.set_linger(Some(Duration::ZERO)))
    }

    /// Calls `set` with the socket. A simulated connection has none.
    fn set_option(&self, set: impl FnOnce(&socket2::Socket) -> io::Result<()>) -> io::Result<()> {
        match &self.stream {
            Stream::Glommio(stream) => set(&SockRef::from(&fd_of(stream))),
            Stream::Portable(stream) => set(&SockRef::from(stream)),
            Stream::Simulated(_) => Ok(()),
        }
    }

    /// Returns a handle by which other threads can send. Fails if there is no descriptor for it.
    pub fn outlet(&self) -> io::Result<Outlet> {
        Ok(Outlet(match &self.stream {
            Stream::Glommio(stream) => OutletHandle::Real(fd_of(stream).try_clone_to_owned()?),
            Stream::Portable(stream) => OutletHandle::Real(stream.as_fd().try_clone_to_owned()?),
            Stream::Simulated(end) => OutletHandle::Simulated(simulated::Parked(end.twin().park())),
        }))
    }

    /// Gives the connection up, for a data core. Fails if there is no descriptor for it.
    pub fn into_socket(self) -> io::Result<Socket> {
        let socket = match self.stream {
            Stream::Glommio(stream) => fd_of(&stream).try_clone_to_owned()?,
            Stream::Portable(stream) => stream.into_fd()?,
            Stream::Simulated(end) => return Ok(Socket::Simulated(end.park())),
        };
        // Older kernels do not let io_uring wait on a socket that says it does not block.
        let socket = std::net::TcpStream::from(socket);
        socket.set_nonblocking(false)?;
        Ok(Socket::Real(socket.into()))
    }

    /// Halves for two tasks of the same executor.
    pub fn split(self) -> (ReadHalf, WriteHalf) {
        futures_lite::io::split(self)
    }
}

impl AsyncRead for TcpStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut [u8]) -> Poll<io::Result<usize>> {
        match &mut self.stream {
            Stream::Glommio(stream) => Pin::new(stream).poll_read(cx, buf),
            Stream::Portable(stream) => stream.poll_read(cx, buf),
            Stream::Simulated(end) => end.poll_read(cx, buf),
        }
    }
}

impl AsyncWrite for TcpStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        match &mut self.stream {
            Stream::Glommio(stream) => Pin::new(stream).poll_write(cx, buf),
            Stream::Portable(stream) => stream.poll_write(cx, buf),
            Stream::Simulated(end) => end.poll_write(cx, buf),
        }
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.stream {
            Stream::Glommio(stream) => Pin::new(stream).poll_flush(cx),
            Stream::Portable(_) | Stream::Simulated(_) => Poll::Ready(Ok(())),
        }
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.stream {
            Stream::Glommio(stream) => Pin::new(stream).poll_close(cx),
            Stream::Portable(stream) => stream.poll_close(cx),
            Stream::Simulated(end) => {
                end.close();
                Poll::Ready(Ok(()))
            }
        }
    }
}
