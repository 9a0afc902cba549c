//! Machines that are not there: executors, time, network, files and randomness of many hosts, on one thread, from a
//! seed.
//!
//! ```text
//!     World --on(host, ..)--> code that starts executors, listens, connects, sleeps, writes files, as ever
//!       |                                   '--- asks `here()`: a simulated host, or none: the real machine
//!       '--run_tasks--> what is ready, in an order that the seed chooses; --advance--> the next timer
//! ```
//!
//! The control plane (cluster bus, replication) is code that waits, so it runs here as it is: `control`, `clock` and
//! `random_u64` find out by a variable of the thread whether they are on a simulated host. A data
//! core gets its turns from whoever drives the world ([`SimulatedCore`]).
//!
//! 1. Time stands still while anything is ready. It moves only by [`World::advance`].
//! 2. A connection keeps its bytes in order; different connections overtake each other. A cut between hosts holds
//!    bytes back, as TCP would, until it is mended or somebody gives up.
//! 3. A host that loses its power is silent; one whose process is killed closes its connections. [`disk`] tells what
//!    is left of its files, and how its calls fail.
//! 4. Each host has a monotonic clock of its own, which may run at a wrong rate or stand still. Times of the [`World`] are true
//!    times, and code on a host sees only that host's clocks.

mod clock;
mod data;
mod dice;
pub(crate) mod disk;
mod net;

use async_executor::LocalExecutor;
use clock::Clock;
use dice::Dice;
use disk::Disk;
use net::Net;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::net::{IpAddr, Ipv4Addr};
use std::pin::Pin;
use std::rc::{Rc, Weak};
use std::task::{Context, Poll, Waker};

pub use data::{SimulatedCore, SimulatedIo};
pub use disk::{DiskError, DiskFault};
pub(crate) use net::Parked;
pub use net::{End, Heard, Listener, Read};

/// When a world begins: its monotonic clocks, microseconds.
const START_US: u64 = 1_000_000_000;
/// The time on all wall clocks at the start, in milliseconds since 1970.
const START_UNIX_MS: u64 = 1_700_000_000_000;
/// How long a call of a thread or of a sound disk takes at most, microseconds.
const CALL_US: u64 = 3_000;

thread_local! {
    static HERE: RefCell<Option<Here>> = const { RefCell::new(None) };
}

/// The host name that has the addresses of all hosts.
pub const ALL_HOSTS: &str = "hosts";

/// One of the world's hosts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct HostId(pub usize);

impl HostId {
    /// The host's address.
    pub fn ip(self) -> IpAddr {
        IpAddr::V4(Ipv4Addr::new(127, 1, (self.0 >> 8) as u8, self.0 as u8 + 1))
    }
}

/// How a host's process ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Crash {
    /// The process is killed: its connections are closed, its files are as it left them.
    Killed,
    /// The power goes: nobody is told, and what was not brought to the disk may be lost.
    PowerLoss,
}

/// How a host's process has ended by itself. Its tasks stand still until [`World::crash`] removes them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ending {
    /// The process has given up.
    Exit,
    /// The process has died in a call of the disk ([`DiskError::Crash`]).
    InDiskCall,
    /// A task has panicked with this message.
    Panic(String),
}

/// Where the running code is.
#[derive(Clone)]
pub(crate) struct Here {
    world: World,
    host: HostId,
}

/// The simulated host on which this code runs, if it does.
pub(crate) fn here() -> Option<Here> {
    HERE.with_borrow(Clone::clone)
}

/// The simulated host on which this code runs, and the true time, microseconds.
pub fn running_host() -> Option<(HostId, u64)> {
    here().map(|here| (here.host, here.world.now_us()))
}

struct Host {
    executors: Vec<Rc<LocalExecutor<'static>>>,
    disk: Disk,
    /// How long a call of the disk takes at most, microseconds.
    disk_latency_us: u64,
    /// How much longer each fsync takes, microseconds.
    fsync_us: u64,
    /// The true time before which the disk begins no call.
    disk_stalled_until_us: u64,
    /// How far its wall clock is from the truth, milliseconds.
    skew_ms: i64,
    clock: Clock,
    /// How often it has lost its power.
    boots: u64,
    /// The machine on which it is a container, if it is one.
    machine: Option<u64>,
    /// Whether [`ALL_HOSTS`] has its address.
    is_listed: bool,
    /// Whether its tasks stand still, as after SIGSTOP.
    is_paused: bool,
    ending: Option<Ending>,
}

struct Inner {
    now_us: Cell<u64>,
    dice: Dice,
    /// Alarms in the order of their times.
    timers: RefCell<BTreeMap<(u64, u64), Due>>,
    next_timer: Cell<u64>,
    hosts: RefCell<Vec<Host>>,
    /// Hosts for whose data cores the network may have something.
    stirred: RefCell<BTreeSet<HostId>>,
    /// Hosts whose tasks or data cores an alarm or the network may have woken.
    woken: RefCell<BTreeSet<HostId>>,
    net: RefCell<Net>,
}

/// The receiver of an alarm.
enum Due {
    Task(HostId, Waker),
    /// A data core: bytes are there for it.
    Core(HostId),
}

/// All hosts, and what is between them. Cheap to clone.
#[derive(Clone)]
pub struct World(Rc<Inner>);

impl World {
    /// An empty world.
    pub fn new(seed: u64) -> World {
        World(Rc::new(Inner {
            now_us: Cell::new(START_US),
            dice: Dice::new(seed),
            timers: RefCell::default(),
            next_timer: Cell::new(0),
            hosts: RefCell::default(),
            stirred: RefCell::default(),
            woken: RefCell::default(),
            net: RefCell::default(),
        }))
    }

    /// One host more.
    pub fn add_host(&self) -> HostId {
        self.add_host_with(Disk::new(self.random()))
    }

    /// One host more, with a copy of the disk of a host in another world: of what is synced there, and of what is not.
    pub fn add_copy_of(&self, other: &World, host: HostId) -> HostId {
        let disk = other.0.hosts.borrow()[host.0].disk.copy(self.random());
        self.add_host_with(disk)
    }

    fn add_host_with(&self, disk: Disk) -> HostId {
        let mut hosts = self.0.hosts.borrow_mut();
        hosts.push(Host {
            executors: Vec::new(),
            disk,
            disk_latency_us: CALL_US,
            fsync_us: 0,
            disk_stalled_until_us: 0,
            skew_ms: 0,
            clock: Clock::TRUE,
            boots: 0,
            machine: None,
            is_listed: true,
            is_paused: false,
            ending: None,
        });
        HostId(hosts.len() - 1)
    }

    /// Runs something as if it were on a host.
    pub fn on<R>(&self, host: HostId, what: impl FnOnce() -> R) -> R {
        let before = HERE.replace(Some(Here { world: self.clone(), host }));
        let result = what();
        HERE.set(before);
        result
    }

    /// The true time, microseconds.
    pub fn now_us(&self) -> u64 {
        self.0.now_us.get()
    }

    /// Returns the time on a host's wall clock, in microseconds since 1970.
    pub fn unix_us(&self, host: HostId) -> u64 {
        let passed_us = self.now_us() - START_US;
        let skew_us = self.0.hosts.borrow()[host.0].skew_ms * 1_000;
        (START_UNIX_MS * 1_000 + passed_us).saturating_add_signed(skew_us)
    }

    /// Sets a host's wall clock so far from the truth, milliseconds.
    pub fn set_skew(&self, host: HostId, skew_ms: i64) {
        self.0.hosts.borrow_mut()[host.0].skew_ms = skew_ms;
    }

    /// Lets a host's monotonic clock run at so many percent of the true rate from now on. With 0 it stands still.
    pub fn set_clock_rate(&self, host: HostId, percent: u64) {
        self.0.hosts.borrow_mut()[host.0].clock.set_rate(self.now_us(), percent);
        // The alarms were set for the old rate. A task that is woken too early sets its alarm again.
        let alarms: Vec<_> =
            self.0.timers.borrow_mut().extract_if(.., |_, due| matches!(due, Due::Task(..))).collect();
        alarms.into_iter().for_each(|(_, due)| self.ring(due));
    }

    fn clock(&self, host: HostId) -> Clock {
        self.0.hosts.borrow()[host.0].clock
    }

    /// Stops the tasks of a host, or lets them go on. Its connections stay open. A crash ends the pause.
    pub fn set_paused(&self, host: HostId, is_paused: bool) {
        self.0.hosts.borrow_mut()[host.0].is_paused = is_paused;
    }

    /// Returns whether the tasks of a host are stopped.
    pub fn is_paused(&self, host: HostId) -> bool {
        self.0.hosts.borrow()[host.0].is_paused
    }

    /// A number of the seed's sequence.
    pub fn random(&self) -> u64 {
        self.0.dice.number()
    }

    /// One below `bound`.
    pub fn random_below(&self, bound: u64) -> u64 {
        self.0.dice.below(bound)
    }

    /// Runs a task that is ready, of any host. Whether there was one.
    pub fn run_task(&self) -> bool {
        let hosts = self.0.hosts.borrow().len();
        let first = self.random_below(hosts as u64) as usize;
        (first..hosts).chain(0..first).any(|host| self.run_task_of(HostId(host)))
    }

    /// Runs a task of this host that is ready. Returns whether there was one.
    pub fn run_task_of(&self, host: HostId) -> bool {
        if self.ending(host).is_some() || self.is_paused(host) {
            return false;
        }
        let executor = |index: usize| self.0.hosts.borrow()[host.0].executors.get(index).cloned();
        self.on(host, || (0..).map_while(executor).any(|executor| executor.try_tick()))
    }

    /// Returns how the process of a host has ended by itself, if it has.
    pub fn ending(&self, host: HostId) -> Option<Ending> {
        self.0.hosts.borrow()[host.0].ending.clone()
    }

    /// Whether the network may have brought something for a host's data cores since this was asked last.
    pub fn take_stirred(&self, host: HostId) -> bool {
        self.0.stirred.borrow_mut().remove(&host)
    }

    /// Returns a host that an alarm or the network may have woken since it was returned last. With this, the driver of a large
    /// world need not look at all hosts after each event.
    pub fn take_woken(&self) -> Option<HostId> {
        self.0.woken.borrow_mut().pop_first()
    }

    fn stir(&self, host: HostId) {
        self.0.woken.borrow_mut().insert(host);
        self.0.stirred.borrow_mut().insert(host);
    }

    fn stir_all(&self) {
        (0..self.0.hosts.borrow().len()).for_each(|host| self.stir(HostId(host)));
    }

    /// When something will happen by itself, microseconds.
    pub fn next_event_us(&self) -> Option<u64> {
        self.0.timers.borrow().first_key_value().map(|((at, _), _)| *at)
    }

    /// Moves the time to `to_us` at most, and no further than to the next timer. Whether that is where it is.
    pub fn advance(&self, to_us: u64) -> bool {
        let next = self.next_event_us().filter(|&at| at <= to_us);
        self.0.now_us.set(self.now_us().max(next.unwrap_or(to_us)));
        while self.next_event_us().is_some_and(|at| at <= self.now_us()) {
            let timer = self.0.timers.borrow_mut().pop_first();
            self.ring(timer.expect("just seen").1);
        }
        next.is_some()
    }

    fn ring(&self, alarm: Due) {
        match alarm {
            Due::Task(host, waker) => {
                self.0.woken.borrow_mut().insert(host);
                waker.wake();
            }
            Due::Core(host) => self.stir(host),
        }
    }

    /// Ends all that runs on a host.
    pub fn crash(&self, host: HostId, how: Crash) {
        // First the network: what ends without power closes nothing.
        self.crash_net(host, how);
        let executors = std::mem::take(&mut self.0.hosts.borrow_mut()[host.0].executors);
        self.on(host, || drop(executors));
        self.stir_all();
        let host = &mut self.0.hosts.borrow_mut()[host.0];
        (host.ending, host.is_paused) = (None, false);
        host.disk.end_process();
        if how == Crash::PowerLoss {
            host.disk.lose_power();
            host.boots += 1;
        }
    }

    /// Takes the address of a host out of [`ALL_HOSTS`].
    pub fn unlist(&self, host: HostId) {
        self.0.hosts.borrow_mut()[host.0].is_listed = false;
    }

    /// Makes a host a container on the machine with this number.
    pub fn put_on_machine(&self, host: HostId, machine: u64) {
        self.0.hosts.borrow_mut()[host.0].machine = Some(machine);
    }

    /// Gives a host that does not run another disk, without files.
    pub fn replace_disk(&self, host: HostId) {
        self.0.hosts.borrow_mut()[host.0].disk = Disk::new(self.random());
    }

    /// Lets calls of a host's disk fail, or with `None` work again. A fault outlasts a crash.
    pub fn set_disk_fault(&self, host: HostId, fault: Option<DiskFault>) {
        self.0.hosts.borrow_mut()[host.0].disk.set_fault(fault);
    }

    /// Fills a host's disk, or makes room on it. On a full disk, whatever needs a new block fails with ENOSPC.
    pub fn set_disk_full(&self, host: HostId, is_full: bool) {
        self.0.hosts.borrow_mut()[host.0].disk.set_full(is_full);
    }

    /// Sets how long a blocking call of a host takes at most, microseconds. With `None`, its disk is as fast as usual.
    pub fn set_disk_latency(&self, host: HostId, most_us: Option<u64>) {
        self.0.hosts.borrow_mut()[host.0].disk_latency_us = most_us.unwrap_or(CALL_US);
    }

    /// Adds so many microseconds to each fsync of a host's workers and of its shared thread.
    pub fn set_fsync_time(&self, host: HostId, us: u64) {
        self.0.hosts.borrow_mut()[host.0].fsync_us = us;
    }

    /// Lets a host's disk stand still for so many microseconds. All blocking calls that begin meanwhile wait for that time: those
    /// of workers, of the shared thread and of the cores. A stall outlasts a crash, and cannot be ended early.
    pub fn stall_disk(&self, host: HostId, us: u64) {
        let until_us = self.now_us() + us.max(self.disk_stall_us(host));
        self.0.hosts.borrow_mut()[host.0].disk_stalled_until_us = until_us;
    }

    /// Returns for how many more microseconds a host's disk stands still.
    pub fn disk_stall_us(&self, host: HostId) -> u64 {
        self.0.hosts.borrow()[host.0].disk_stalled_until_us.saturating_sub(self.now_us())
    }

    /// Returns how many fsyncs a host's disk has been asked for.
    pub fn fsyncs(&self, host: HostId) -> u64 {
        self.0.hosts.borrow()[host.0].disk.fsyncs()
    }

    /// Returns how many calls of a host's disk have failed because of faults.
    pub fn failed_disk_calls(&self, host: HostId) -> u64 {
        self.0.hosts.borrow()[host.0].disk.failed_calls()
    }

    fn wake_at(&self, at_us: u64, host: HostId, waker: Waker) {
        self.tell_at(at_us, Due::Task(host, waker));
    }

    fn tell_at(&self, at_us: u64, who: Due) {
        let number = self.0.next_timer.replace(self.0.next_timer.get() + 1);
        self.0.timers.borrow_mut().insert((at_us, number), who);
    }
}

impl Here {
    /// The monotonic clock, microseconds.
    pub fn mono_us(&self) -> u64 {
        self.world.clock(self.host).read(self.world.now_us())
    }

    /// A text that differs from host to host, and after each loss of power. Containers on one machine have the same.
    pub fn boot_id(&self) -> String {
        let host = &self.world.0.hosts.borrow()[self.host.0];
        host.machine.map_or_else(|| format!("{}-{}", self.host.0, host.boots), |it| format!("machine-{it}"))
    }

    /// The wall clock, microseconds.
    pub fn unix_us(&self) -> u64 {
        self.world.unix_us(self.host)
    }

    pub fn random(&self) -> u64 {
        self.world.random()
    }

    /// The addresses of a host name. Only [`ALL_HOSTS`] has any.
    pub fn resolve(&self, name: &str) -> Vec<IpAddr> {
        let hosts = self.world.0.hosts.borrow();
        (0..hosts.len())
            .filter(|&host| name == ALL_HOSTS && hosts[host].is_listed)
            .map(|host| HostId(host).ip())
            .collect()
    }

    /// An executor of this host. It ends with the host.
    pub fn new_executor(&self) -> Weak<LocalExecutor<'static>> {
        let executor = Rc::new(LocalExecutor::new());
        let weak = Rc::downgrade(&executor);
        self.world.0.hosts.borrow_mut()[self.host.0].executors.push(executor);
        weak
    }

    /// Waits until a time on the monotonic clock.
    pub fn sleep_until(&self, at_us: u64) -> Sleep {
        Sleep { here: self.clone(), at_us }
    }

    /// The network or a name server takes its time.
    pub fn some_while(&self) -> Sleep {
        self.sleep_until(self.mono_us() + 20 + self.world.random_below(CALL_US))
    }

    /// Returns when a disk or a thread ends a call that it can begin at `free_us`, or now if that is later.
    pub fn a_while_after(&self, free_us: u64) -> u64 {
        let most_us = self.world.0.hosts.borrow()[self.host.0].disk_latency_us;
        let begins_us = free_us.max(self.mono_us() + self.world.disk_stall_us(self.host));
        begins_us + 20 + self.world.random_below(most_us)
    }

    /// Makes a blocking call. Returns its result, and the time at which its fsyncs are over.
    pub fn call<R>(&self, work: impl FnOnce() -> R) -> (R, u64) {
        let before = self.disk(|disk| disk.fsyncs());
        let result = work();
        let fsyncs = self.disk(|disk| disk.fsyncs()) - before;
        let each_us = self.world.0.hosts.borrow()[self.host.0].fsync_us;
        (result, self.mono_us() + fsyncs * each_us)
    }

    pub fn disk<R>(&self, what: impl FnOnce(&mut Disk) -> R) -> R {
        let now_ms = self.unix_us() / 1_000;
        let host = &mut self.world.0.hosts.borrow_mut()[self.host.0];
        host.disk.set_time(now_ms);
        let result = what(&mut host.disk);
        if host.disk.is_abandoned() {
            host.ending.get_or_insert(Ending::InDiskCall);
        }
        result
    }

    /// Notes that the process has ended, unless it has before.
    pub fn end_process(&self, how: Ending) {
        self.world.0.hosts.borrow_mut()[self.host.0].ending.get_or_insert(how);
    }
}

/// Waits for a time on a host's monotonic clock.
pub(crate) struct Sleep {
    here: Here,
    at_us: u64,
}

impl Future for Sleep {
    type Output = ();

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        if self.here.mono_us() >= self.at_us {
            return Poll::Ready(());
        }
        let Here { world, host } = &self.here;
        world.wake_at(world.clock(*host).when_shows(self.at_us), *host, cx.waker().clone());
        Poll::Pending
    }
}

#[cfg(test)]
mod tests;
