//! What each core knows of the other cores: how to wake them, and how to see from outside that something has come for them.

use crate::data::bell::Bell;
use crate::data::processor::Cpus;
use crate::processors::MOST_CORES;
use crate::sys;
use std::os::fd::RawFd;
use std::path::PathBuf;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicI32, AtomicU64, Ordering};

/// All cores of a data plane.
pub(super) struct Peers {
    cores: Vec<Core>,
    pub(super) cpus: Cpus,
}

struct Core {
    /// The descriptor of its ring or its epoll instance, which is readable while events wait. Negative while it has none.
    events: AtomicI32,
    /// The epoll instance of the thread that stands in for a ring, or a negative number.
    stand_in: AtomicI32,
    bell: Bell,
    /// The clock of the processor time of its thread.
    clock: OnceLock<sys::ThreadClock>,
    /// The file that tells the state of that thread.
    stat: OnceLock<PathBuf>,
    /// What the clock showed when the thread was last seen asleep.
    ran_ns: AtomicU64,
}

impl Peers {
    /// There is one core for each bell.
    pub(super) fn new(bells: impl Iterator<Item = Bell>, cpus: Cpus) -> Peers {
        let core = |bell| Core {
            events: AtomicI32::new(-1),
            stand_in: AtomicI32::new(-1),
            bell,
            clock: OnceLock::new(),
            stat: OnceLock::new(),
            ran_ns: 0.into(),
        };
        Peers { cores: bells.map(core).collect(), cpus }
    }

    /// Makes a core known to the others. It is called on the core's own thread.
    pub(super) fn join(&self, core: usize, events: RawFd) {
        self.cores[core].events.store(events, Ordering::Release);
        let _ = sys::ThreadClock::own().map(|clock| self.cores[core].clock.set(clock));
        let _ = crate::thread::own_stat().map(|stat| self.cores[core].stat.set(stat));
    }

    /// Notes that the loop of a core has ended.
    pub(super) fn leave(&self, core: usize) {
        self.cores[core].events.store(-1, Ordering::Release);
    }

    /// Notes the epoll instance of the thread that stands in for a core's ring, or that there is none any more.
    pub(super) fn set_stand_in(&self, core: usize, events: Option<RawFd>) {
        self.cores[core].stand_in.store(events.unwrap_or(-1), Ordering::SeqCst);
    }

    /// Returns the descriptor of a core's ring, or a negative number if nobody waits there.
    pub(super) fn ring_of(&self, core: usize) -> RawFd {
        let Core { events, stand_in, .. } = &self.cores[core];
        match stand_in.load(Ordering::SeqCst) {
            0.. => -1,
            _ => events.load(Ordering::Acquire),
        }
    }

    /// Returns the descriptor on which a core waits, or a negative number if the core does not run.
    fn events_of(&self, core: usize) -> RawFd {
        match self.cores[core].stand_in.load(Ordering::SeqCst) {
            events @ 0.. => events,
            _ => self.cores[core].events.load(Ordering::Acquire),
        }
    }

    /// Wakes a core by its bell, for another core.
    pub(super) fn ring_bell(&self, core: usize) {
        self.cores[core].bell.ring();
    }

    /// Takes the ring of a core's bell, so that it can ring again.
    pub(super) fn hear_bell(&self, core: usize) {
        self.cores[core].bell.heard();
    }

    /// Returns those of the given cores, one bit each, on whose descriptor events wait. This is one system call.
    pub(super) fn with_events(&self, cores: u64) -> u64 {
        let mut files = [libc::pollfd { fd: -1, events: libc::POLLIN, revents: 0 }; MOST_CORES];
        let files = &mut files[..(u64::BITS - cores.leading_zeros()) as usize];
        members(cores).for_each(|core| files[core].fd = self.events_of(core));
        sys::poll_at_once(files);
        members(cores).filter(|&core| files[core].revents != 0).fold(0, |cores, core| cores | 1 << core)
    }

    /// Returns those of the given cores whose threads have woken: they are on a processor, or have lost it before they could sleep again.
    pub(super) fn running(&self, cores: u64) -> u64 {
        let runs = |&core: &usize| {
            let Core { clock, stat, ran_ns, .. } = &self.cores[core];
            let Some(clock) = clock.get() else { return false };
            let now_ns = clock.read_ns();
            if ran_ns.load(Ordering::Relaxed) == now_ns {
                return false;
            }
            let runs =
                clock.read_ns() != now_ns || stat.get().is_some_and(|stat| crate::thread::is_runnable(stat));
            if !runs {
                ran_ns.store(now_ns, Ordering::Relaxed);
            }
            runs
        };
        members(cores).filter(runs).fold(0, |cores, core| cores | 1 << core)
    }
}

fn members(cores: u64) -> impl Iterator<Item = usize> {
    (0..(u64::BITS - cores.leading_zeros()) as usize).filter(move |core| cores & 1 << core != 0)
}
