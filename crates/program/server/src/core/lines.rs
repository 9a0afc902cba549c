//! Counters and flags that each core shows to all other threads without a message. Each core has a line of its own, and
//! no other core writes there (rule R11).

use super::memory_sums::MemorySums;
use node::BusLoad;
use replication::sync::Confirmed;
use replication::{Allowance, Commit};
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU8, AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::task::{Poll, Waker};

/// The counters and flags of one core, on a cache line of their own.
#[derive(Default)]
#[repr(align(128))]
struct Line {
    connections: AtomicU64,
    /// Connections whose TLS handshake is under way. The node does not know them yet.
    handshakes: AtomicU64,
    beats: AtomicU64,
    /// Whether the core leaves out ticks, because it has nothing to do.
    dozes: AtomicBool,
    changes: AtomicU64,
    /// How many clients have commands under way; `i64::MAX` while the core has other work.
    unfinished: AtomicI64,
    /// The lowest log number for which a reply of the core waits, if one does.
    awaited_commit: AtomicU64,
    /// When its replies have last waited for the replicas.
    unconfirmed_us: AtomicU64,
}

/// What the hub shows of sync commit: the fields of [`Confirmed`], each of which is true by itself. They change often, so they have
/// a cache line of their own.
#[derive(Default)]
#[repr(align(128))]
struct SyncLine {
    number: AtomicU64,
    round: AtomicU64,
    lease_until_us: AtomicU64,
    /// The last round trip that was asked for, and whether a message is on its way that makes the hub look at that.
    asked: AtomicU64,
    is_told: AtomicBool,
}

/// The fields of [`Allowance`]. They change often while a replica is behind, so they have a cache line of their own.
#[derive(Default)]
#[repr(align(128))]
struct AllowanceLine {
    rate: AtomicU64,
    used_until_ms: AtomicU64,
}

/// The cores whose replies wait, one bit each. So the thread that ends their wait reads no line of another core.
#[derive(Default)]
#[repr(align(128))]
struct WaitingCores(AtomicU64);

impl WaitingCores {
    fn add(&self, core: usize) {
        // A thread that removes the core after this load wakes it.
        if self.0.load(Ordering::SeqCst) & 1 << core == 0 {
            self.0.fetch_or(1 << core, Ordering::SeqCst);
        }
    }

    /// Removes the cores whose wait `is_over`, as they are returned. The caller has to wake them.
    fn take<'a>(&'a self, is_over: impl Fn(usize) -> bool + 'a) -> impl Iterator<Item = usize> + 'a {
        let remove = move |core: usize| self.0.fetch_and(!(1 << core), Ordering::SeqCst) & 1 << core != 0;
        slot::ones(self.0.load(Ordering::SeqCst))
            .map(usize::from)
            .filter(move |&core| is_over(core) && remove(core))
    }
}

/// The connections and handshakes of all cores, so that a core that accepts a client reads one cache line.
#[derive(Default)]
#[repr(align(128))]
struct Sums {
    connections: AtomicU64,
    handshakes: AtomicU64,
}

/// The lines of all cores, and what the hub shows them.
pub struct Lines {
    lines: Box<[Line]>,
    memory: MemorySums,
    sums: Sums,
    is_log_behind: AtomicBool,
    allowance: AllowanceLine,
    bus_load: AtomicU8,
    is_snapshot_urgent: AtomicBool,
    /// The commit point (rule R9): the fields of [`Commit`].
    committed: AtomicU64,
    replies_wait: AtomicBool,
    is_given_up: AtomicBool,
    sync: SyncLine,
    /// The cores whose replies wait for the commit point, and for sync commit.
    await_commit: WaitingCores,
    await_confirmed: WaitingCores,
    /// How many replies of all cores have had to wait for the disk.
    held_replies: cross_core::sleep::Line<AtomicU64>,
    /// The count of held replies for which the writer of the AOF waits, or 0, and the writer's task.
    awaited_replies: AtomicU64,
    writer: Mutex<Option<Waker>>,
    unix_path: String,
}

impl Lines {
    /// Makes the lines of this number of cores. `unix_path` is the address that clients of the unix socket are shown
    /// with.
    pub fn new(cores: usize, unix_path: String) -> Lines {
        Lines {
            lines: (0..cores).map(|_| Line { unfinished: i64::MAX.into(), ..Line::default() }).collect(),
            memory: MemorySums::default(),
            sums: Sums::default(),
            is_log_behind: false.into(),
            allowance: AllowanceLine::default(),
            bus_load: (BusLoad::KeepsUp as u8).into(),
            is_snapshot_urgent: false.into(),
            committed: 0.into(),
            replies_wait: false.into(),
            is_given_up: false.into(),
            sync: SyncLine::default(),
            await_commit: WaitingCores::default(),
            await_confirmed: WaitingCores::default(),
            held_replies: Default::default(),
            awaited_replies: 0.into(),
            writer: Mutex::default(),
            unix_path,
        }
    }

    /// Returns the path of the unix socket; it is empty if there is none.
    pub fn unix_path(&self) -> &str {
        &self.unix_path
    }

    /// Returns whether replies wait until what they depend on is committed.
    pub fn replies_wait(&self) -> bool {
        // Acquire keeps a later load of the commit point behind this one: see `set_commit`.
        self.replies_wait.load(Ordering::Acquire)
    }

    /// Returns whether the replies that wait are given up, because the disk has failed.
    pub fn is_given_up(&self) -> bool {
        self.is_given_up.load(Ordering::SeqCst)
    }

    /// Shows the cores the commit point. Returns the cores that can send replies because of it.
    pub fn set_commit(&self, commit: Commit) -> impl Iterator<Item = usize> + '_ {
        // The number has to come first: a core that finds that replies wait must not find an old one.
        self.committed.store(commit.number, Ordering::SeqCst);
        // A core that finds that replies do not wait any more has to find out why.
        self.is_given_up.store(commit.is_given_up, Ordering::SeqCst);
        self.replies_wait.store(commit.replies_wait, Ordering::SeqCst);
        let is_for_all = !commit.replies_wait || commit.is_given_up;
        self.await_commit.take(move |core| {
            is_for_all || self.lines[core].awaited_commit.load(Ordering::SeqCst) <= commit.number
        })
    }

    /// Shows the cores what sync commit has confirmed. Returns the cores whose replies wait for it.
    pub fn set_confirmed(&self, confirmed: Confirmed) -> impl Iterator<Item = usize> + '_ {
        // The number has to come first: the first lease of a term says that all earlier changes are committed.
        self.sync.number.store(confirmed.number, Ordering::SeqCst);
        self.sync.round.store(confirmed.round, Ordering::SeqCst);
        self.sync.lease_until_us.store(confirmed.lease_until_us, Ordering::SeqCst);
        self.await_confirmed.take(|_| true)
    }

    /// Returns what sync commit has confirmed.
    pub fn confirmed(&self) -> Confirmed {
        Confirmed {
            lease_until_us: self.sync.lease_until_us.load(Ordering::SeqCst),
            round: self.sync.round.load(Ordering::SeqCst),
            number: self.sync.number.load(Ordering::SeqCst),
        }
    }

    /// Does the same as [`Lines::confirmed`]. The core will be woken when that has changed.
    pub fn await_confirmed(&self, core: usize) -> Confirmed {
        self.await_confirmed.add(core);
        self.confirmed()
    }

    /// Notes that replies of a core wait for the replicas at this time of the boot clock.
    pub fn set_unconfirmed(&self, core: usize, now_us: u64) {
        self.lines[core].unconfirmed_us.store(now_us, Ordering::Relaxed);
    }

    /// Returns when a reply of any core has last waited for the replicas.
    pub fn unconfirmed_us(&self) -> u64 {
        self.lines.iter().map(|line| line.unconfirmed_us.load(Ordering::Relaxed)).max().unwrap_or(0)
    }

    /// Asks for a round trip to the replicas, and returns its number.
    pub fn ask_round(&self) -> u64 {
        self.sync.asked.fetch_add(1, Ordering::SeqCst) + 1
    }

    /// Returns the number of the last round trip that was asked for.
    pub fn last_round(&self) -> u64 {
        self.sync.asked.load(Ordering::SeqCst)
    }

    /// Returns whether a core that has asked for a round trip has to tell the hub. One message serves for all cores.
    pub fn must_tell_of_round(&self) -> bool {
        !self.sync.is_told.swap(true, Ordering::SeqCst)
    }

    /// Notes that the hub is about to look at [`Lines::last_round`].
    pub fn note_told_of_round(&self) {
        self.sync.is_told.store(false, Ordering::SeqCst);
    }

    /// Returns the last log number that is committed.
    pub fn committed(&self) -> u64 {
        self.committed.load(Ordering::SeqCst)
    }

    /// Does the same as [`Lines::committed`]. If `awaited` is a higher number, the core will be woken when that is committed.
    pub fn await_commit(&self, core: usize, awaited: u64) -> u64 {
        let committed = self.committed.load(Ordering::SeqCst);
        if committed >= awaited {
            return committed;
        }
        self.lines[core].awaited_commit.store(awaited, Ordering::SeqCst);
        self.await_commit.add(core);
        // The number may have changed before the other thread could see that this core waits.
        self.committed.load(Ordering::SeqCst)
    }

    /// Counts replies of a core that have to wait for the disk, or for sync commit.
    pub fn add_held_replies(&self, replies: usize) {
        self.held_replies.0.fetch_add(replies as u64, Ordering::SeqCst);
    }

    /// Returns how many replies of all cores have had to wait for the disk.
    pub fn held_replies(&self) -> u64 {
        self.held_replies.0.load(Ordering::SeqCst)
    }

    /// Is ready when [`Lines::held_replies`] has reached `count`. Only one task may wait so.
    pub fn poll_held_replies(&self, count: u64, task: &Waker) -> Poll<()> {
        *self.writer.lock().unwrap_or_else(PoisonError::into_inner) = Some(task.clone());
        self.awaited_replies.store(count, Ordering::SeqCst);
        if self.held_replies() < count {
            return Poll::Pending;
        }
        self.awaited_replies.store(0, Ordering::SeqCst);
        Poll::Ready(())
    }

    /// Wakes the task that waits in [`Lines::poll_held_replies`], if its count is reached.
    pub fn tell_of_held_replies(&self) {
        let count = self.awaited_replies.load(Ordering::SeqCst);
        if count != 0 && self.held_replies() >= count && self.awaited_replies.swap(0, Ordering::SeqCst) != 0 {
            let task = self.writer.lock().unwrap_or_else(PoisonError::into_inner).take();
            task.into_iter().for_each(Waker::wake);
        }
    }

    /// Sets a core's part of the connections. It is negative if more of them have ended there than have begun.
    pub fn set_connections(&self, core: usize, connections: i64) {
        set_part(&self.lines[core].connections, &self.sums.connections, connections as u64);
    }

    /// Sets how many TLS handshakes a core has under way.
    pub fn set_handshakes(&self, core: usize, handshakes: u64) {
        set_part(&self.lines[core].handshakes, &self.sums.handshakes, handshakes);
    }

    /// Returns the connections of all cores, together with their TLS handshakes that are under way.
    pub fn sockets(&self) -> u64 {
        self.connections() + self.sums.handshakes.load(Ordering::Relaxed)
    }

    /// Sets how many clients of a core have commands under way, less the commands that are held back there; `None` while the
    /// core has other work. Cores that are about to stop use this.
    pub fn set_unfinished(&self, core: usize, clients: Option<i64>) {
        self.lines[core].unfinished.store(clients.unwrap_or(i64::MAX), Ordering::Release);
    }

    /// Sets whether too much of the log waits for a busy core.
    pub fn set_log_behind(&self, is_behind: bool) {
        if self.is_log_behind.load(Ordering::Relaxed) != is_behind {
            self.is_log_behind.store(is_behind, Ordering::Relaxed);
        }
    }

    /// Returns whether too much of the log waits for a busy core. Then writes have to wait.
    pub fn is_log_behind(&self) -> bool {
        self.is_log_behind.load(Ordering::Relaxed)
    }

    /// Sets how fast clients may write. Only the hub calls this.
    pub fn set_allowance(&self, allowance: Allowance) {
        if self.allowance() != allowance {
            self.allowance.rate.store(allowance.rate, Ordering::Relaxed);
            self.allowance.used_until_ms.store(allowance.used_until_ms, Ordering::Relaxed);
        }
    }

    /// Returns how fast clients may write. One field may be a moment older than the other.
    #[inline]
    pub fn allowance(&self) -> Allowance {
        let AllowanceLine { rate, used_until_ms } = &self.allowance;
        Allowance { rate: rate.load(Ordering::Relaxed), used_until_ms: used_until_ms.load(Ordering::Relaxed) }
    }

    /// Sets the load of the bus, and returns the one before. Only the bus calls this.
    pub fn set_bus_load(&self, load: BusLoad) -> BusLoad {
        let before = self.bus_load();
        if before != load {
            self.bus_load.store(load as u8, Ordering::Relaxed);
        }
        before
    }

    /// Returns the load of the bus.
    pub fn bus_load(&self) -> BusLoad {
        match self.bus_load.load(Ordering::Relaxed) {
            0 => BusLoad::KeepsUp,
            1 => BusLoad::Behind,
            _ => BusLoad::FarBehind,
        }
    }

    /// Sets whether a replica may be dropped unless its snapshot ends soon. Returns whether that was so before.
    pub fn set_snapshot_urgent(&self, is_urgent: bool) -> bool {
        self.is_snapshot_urgent.swap(is_urgent, Ordering::Relaxed)
    }

    /// Returns whether a replica may be dropped unless its snapshot ends soon. Then cores write it without rests.
    pub fn is_snapshot_urgent(&self) -> bool {
        self.is_snapshot_urgent.load(Ordering::Relaxed)
    }

    /// Sets how many changes of keys a core has counted.
    pub fn set_changes(&self, core: usize, changes: u64) {
        self.lines[core].changes.store(changes, Ordering::Relaxed);
    }

    /// Returns how many changes of keys all cores have counted.
    pub fn changes(&self) -> u64 {
        self.lines.iter().map(|line| line.changes.load(Ordering::Relaxed)).sum()
    }

    /// Returns what the cores tell each other of their memory.
    pub fn memory(&self) -> &MemorySums {
        &self.memory
    }

    /// Counts a tick of a core.
    pub fn beat(&self, core: usize) {
        self.lines[core].beats.fetch_add(1, Ordering::Relaxed);
    }

    /// Sets whether a core leaves out ticks.
    pub fn set_dozing(&self, core: usize, dozes: bool) {
        self.lines[core].dozes.store(dozes, Ordering::Relaxed);
    }

    /// Returns whether a core leaves out ticks. It reads its mail in its next turn, without the bell.
    pub fn dozes(&self, core: usize) -> bool {
        self.lines[core].dozes.load(Ordering::Relaxed)
    }

    /// Returns how many ticks all cores have had.
    pub fn beats(&self) -> u64 {
        self.lines.iter().map(|line| line.beats.load(Ordering::Relaxed)).sum()
    }

    /// Returns how many connections all cores have.
    pub fn connections(&self) -> u64 {
        self.sums.connections.load(Ordering::Relaxed)
    }

    /// Returns whether no core has a command or a reply under way, but for commands that are held back. A client may be at
    /// one core, and its command at another.
    pub fn all_quiet(&self) -> bool {
        let unfinished = self.lines.iter().map(|line| line.unfinished.load(Ordering::Acquire));
        unfinished.fold(0, i64::saturating_add) <= 0
    }
}

/// Sets a core's part of a sum.
fn set_part(part: &AtomicU64, sum: &AtomicU64, count: u64) {
    let before = part.load(Ordering::Relaxed);
    if count != before {
        part.store(count, Ordering::Relaxed);
        sum.fetch_add(count.wrapping_sub(before), Ordering::Relaxed);
    }
}
