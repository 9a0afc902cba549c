//! Starting and ending the data cores.
//!
//! 1. Every core builds its ring or its epoll instance on its own thread and reports.
//! 2. Only when all have, does any of them run: so each knows how to wake all others, and a node that cannot
//!    start all of its cores starts none.

use crate::data::bell::Bell;
use crate::data::peers::Peers;
use crate::data::processor::Cpus;
use crate::data::{CoreApp, Listener, StartError, epoll, io as uring, target};
use crate::{Backend, thread as threads};
use std::any::Any;
use std::io;
use std::os::fd::RawFd;
use std::sync::{Arc, mpsc};
use std::thread::JoinHandle;

/// The sizes of a core's ring and receive buffers. With epoll, a turn reads as much at most as these buffers would hold.
#[derive(Debug, Clone, Copy)]
pub struct RingSizes {
    /// Submission queue entries.
    pub submissions: u32,
    /// Completion queue entries.
    pub completions: u32,
    /// Receive buffers: a power of two, at most 32768.
    pub receive_buffers: u16,
    /// Bytes of each.
    pub receive_buffer_bytes: usize,
    /// Fill buffers step by step where the kernel can. Their memory is then divided into fewer and larger ones.
    pub incremental_buffers: bool,
    /// The bytes of such buffers that are used until the traffic needs more. If that is all, they are made resident at the start.
    pub first_receive_bytes: usize,
}

impl RingSizes {
    /// Returns the sizes for one core of a node. Core 0 may serve all clients, and has the same in every node. The others only
    /// serve a part, and have less in a large node: 64 cores fit into the usual 8 MiB of locked memory.
    pub fn of_core(core: usize, cores: usize) -> RingSizes {
        // A turn empties the buffers, and many small requests share one. More would only be more memory to touch.
        let full = RingSizes { receive_buffers: 128, ..RingSizes::default() };
        if core == 0 {
            return full;
        }
        let part = (cores.next_power_of_two() as u32 / 16).max(1);
        RingSizes {
            submissions: full.submissions / part,
            completions: full.completions / part,
            first_receive_bytes: (2 << 20) / cores.next_power_of_two().min(32),
            ..full
        }
    }
}

impl Default for RingSizes {
    fn default() -> RingSizes {
        RingSizes {
            submissions: 1024,
            completions: 4096,
            receive_buffers: 512,
            receive_buffer_bytes: 16 << 10,
            incremental_buffers: true,
            first_receive_bytes: usize::MAX,
        }
    }
}

/// The settings of one core.
pub struct LoopConfig {
    /// The core's number. The numbers of a plane are 0, 1, 2 and so on.
    pub core: usize,
    /// The processor to which its thread is pinned.
    pub cpu: Option<usize>,
    /// The name of its thread, of which the kernel shows 15 bytes.
    pub thread_name: String,
    /// Bytes of stack: scripts and deep recursion run on it.
    pub stack_bytes: usize,
    /// Sizes of its ring.
    pub ring: RingSizes,
    /// The most connections of this core; beyond, clients wait in the listeners' backlog. Those that there are cost
    /// memory, not those that there may be.
    pub max_connections: u32,
    /// Keep sockets in the ring's own table, which costs less. Only where the kernel closes them then.
    pub registered_files: bool,
    /// The core's own listening sockets.
    pub listeners: Vec<Listener>,
    /// Let replies that go out whole make no completion, where the kernel allows it.
    pub quiet_sends: bool,
    bell: Bell,
}

impl LoopConfig {
    /// A core with no listeners and default sizes.
    pub fn new(core: usize) -> io::Result<LoopConfig> {
        Ok(LoopConfig {
            core,
            cpu: None,
            thread_name: format!("core-{core}"),
            stack_bytes: super::relief::STACK_BYTES,
            ring: RingSizes::default(),
            max_connections: u32::MAX,
            registered_files: target::registered_files_close(threads::kernel_version()),
            listeners: Vec::new(),
            quiet_sends: true,
            bell: Bell::new()?,
        })
    }

    /// Wakes this core from threads that have no ring, for mailboxes.
    pub fn bell(&self) -> Bell {
        self.bell.clone()
    }

    /// Returns `max_connections`, as far as a core can name so many.
    pub(super) fn most_connections(&self) -> u32 {
        self.max_connections.clamp(1, uring::MOST_CONNECTIONS)
    }
}

/// The loop of one core, on one of the backends.
pub(super) trait EventLoop: Sized {
    /// Sets everything up but the application, on the core's own thread.
    fn prepare(config: &mut LoopConfig, peers: Arc<Peers>) -> Result<Self, StartError>;

    /// Returns the descriptor that is readable while events wait for the core.
    fn events(&self) -> RawFd;

    /// Runs until the application says stop.
    fn run(self, app: impl CoreApp + Send + 'static) -> io::Result<()>;
}

/// A core and what makes its application, on the core's own thread.
pub struct CoreSpec<F> {
    /// The core.
    pub config: LoopConfig,
    /// Makes the application.
    pub app: F,
}

/// How a core ended that did not stop when it was told to.
#[derive(Debug, thiserror::Error)]
pub enum CoreFailure {
    /// The kernel refused to go on with the ring or the epoll instance.
    #[error("core {core} cannot wait for events: {error}")]
    Events {
        /// The number of the core.
        core: usize,
        /// The error of the kernel.
        error: io::Error,
    },
    /// The application panicked.
    #[error("core {core} panicked: {message}")]
    Panicked {
        /// The number of the core.
        core: usize,
        /// The message of the panic.
        message: String,
    },
}

/// The running data cores.
pub struct DataPlane {
    threads: Vec<JoinHandle<io::Result<()>>>,
    ended: mpsc::Receiver<usize>,
}

impl DataPlane {
    /// Starts all cores, or none.
    pub fn start<A, F>(backend: Backend, cores: Vec<CoreSpec<F>>) -> Result<DataPlane, StartError>
    where
        A: CoreApp + Send + 'static,
        F: FnOnce() -> A + Send + 'static,
    {
        let of_cores = cores.iter().filter_map(|core| core.config.cpu).collect();
        let cpus = Cpus { of_cores, allowed: threads::allowed_cpus().unwrap_or_default() };
        let peers = Arc::new(Peers::new(cores.iter().map(|core| core.config.bell()), cpus));
        let run_core = match backend {
            Backend::Uring => run_core::<uring::Prepared, A, F>,
            Backend::Epoll => run_core::<epoll::Prepared, A, F>,
        };
        let (report, reports) = mpsc::channel();
        let (end, ended) = mpsc::channel();
        let (mut threads, mut starts) = (Vec::new(), Vec::new());
        for spec in cores {
            let core = spec.config.core;
            let (start, started) = mpsc::channel::<()>();
            let (report, end, peers) = (report.clone(), end.clone(), peers.clone());
            let name = spec.config.thread_name.clone();
            let thread = std::thread::Builder::new()
                .name(name)
                .stack_size(spec.config.stack_bytes)
                .spawn(move || run_core(spec, peers, report, started, Ended { core, end }))
                .map_err(|error| StartError::Thread { core, error })?;
            threads.push(thread);
            starts.push(start);
        }
        // 1. All are ready, or the first failure ends the others: their `starts` are dropped.
        for _ in &threads {
            reports.recv().expect("every core reports once")?;
        }
        // 2. All run. One that has ended meanwhile is found by `wait`.
        for start in starts {
            let _ = start.send(());
        }
        Ok(DataPlane { threads, ended })
    }

    /// Waits until any core has ended, for whatever reason; says which. None where all have and were waited for.
    pub fn wait_any(&self) -> Option<usize> {
        self.ended.recv().ok()
    }

    /// Waits until all cores have ended.
    pub fn join(self) -> Vec<Result<(), CoreFailure>> {
        self.threads.into_iter().enumerate().map(|(core, thread)| join(core, thread)).collect()
    }

    /// Waits until all cores have ended, or one has failed. Then the others go on until the process ends.
    pub fn join_unless_one_fails(self) -> Result<(), CoreFailure> {
        let mut threads: Vec<_> = self.threads.into_iter().map(Some).collect();
        self.ended
            .iter()
            .try_for_each(|core| threads[core].take().map_or(Ok(()), |thread| join(core, thread)))
    }
}

fn join(core: usize, thread: JoinHandle<io::Result<()>>) -> Result<(), CoreFailure> {
    match thread.join() {
        Ok(Ok(())) => Ok(()),
        Ok(Err(error)) => Err(CoreFailure::Events { core, error }),
        Err(panic) => Err(CoreFailure::Panicked { core, message: panic_message(&*panic) }),
    }
}

/// Returns the message of a panic, if it is a text.
pub(crate) fn panic_message(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(|text| text.to_string());
    text.or_else(|| panic.downcast_ref::<String>().cloned()).unwrap_or_else(|| "without a message".into())
}

/// Tells of a core's end, also by a panic.
struct Ended {
    core: usize,
    end: mpsc::Sender<usize>,
}

impl Drop for Ended {
    fn drop(&mut self) {
        // Nobody may be waiting.
        let _ = self.end.send(self.core);
    }
}

fn run_core<L: EventLoop, A: CoreApp + Send + 'static, F: FnOnce() -> A>(
    mut spec: CoreSpec<F>,
    peers: Arc<Peers>,
    report: mpsc::Sender<Result<(), StartError>>,
    started: mpsc::Receiver<()>,
    _ended: Ended,
) -> io::Result<()> {
    let core = spec.config.core;
    let pinned = spec.config.cpu.map_or(Ok(()), |cpu| threads::pin_to(&[cpu]));
    let ready = pinned
        .map_err(|error| StartError::Thread { core, error })
        .and_then(|()| L::prepare(&mut spec.config, peers.clone()));
    let prepared = match ready {
        Ok(ready) => ready,
        Err(error) => {
            let _ = report.send(Err(error));
            return Ok(());
        }
    };
    peers.join(core, prepared.events());
    let _ = report.send(Ok(()));
    drop(report);
    if started.recv().is_err() {
        return Ok(());
    }
    let result = prepared.run((spec.app)());
    peers.leave(core);
    result
}
