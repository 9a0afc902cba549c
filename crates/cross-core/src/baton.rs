//! How cores sleep, and how a sender deals with a core that sleeps (rules R6 and R15).
//!
//! Each core has a *flag*, which is up while the core sleeps, and a *baton*, in which the core leaves its state meanwhile. A
//! sender that finds the flag up wakes the core, or takes the baton and runs a *helped turn* in the core's place.
//!
//! ```text
//!     owner:   flag up, look at the rings --> state into the baton --> sleep --> state out of the baton --> flag down
//!     sender:  publish, flag down --> try the baton --> helped turn --> flag up, look at the rings --> let the baton go
//! ```
//!
//! 1. There is a SeqCst fence between raising a flag and looking at the rings, and between publishing and looking at a flag.
//!    So the sleeper finds the message, or the sender finds the flag.
//! 2. The sender that takes a flag down raises it again or wakes the core. Other senders do nothing meanwhile.
//! 3. A sender only tries a baton, and holds one at a time. So there is no deadlock. An owner waits for one helped turn at most.
//! 4. The owner takes its flag down when it has its state again, so no helper can leave the flag up behind it.
//!
//! `tests/baton.rs` checks this with a model checker. Not here: the rings, how a core is woken, and what a turn does.

#[cfg(loom)]
use loom::sync::{
    atomic::{fence, AtomicBool, Ordering},
    Mutex,
};
use std::sync::Arc;
#[cfg(not(loom))]
use std::sync::{
    atomic::{fence, AtomicBool, Ordering},
    Mutex,
};

/// A value alone on its 128 bytes: two cache lines, because processors fetch lines in pairs.
#[repr(align(128))]
#[derive(Debug, Default)]
pub struct Line<T>(pub T);

/// Returns the cores of a set that has one bit for each.
pub fn cores_in(mut cores: u64) -> impl Iterator<Item = usize> {
    std::iter::from_fn(move || {
        let core = (cores != 0).then(|| cores.trailing_zeros() as usize)?;
        cores &= cores - 1;
        Some(core)
    })
}

/// The cores for which something has been published, one bit each.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Published {
    /// These have got work, which a helped turn may do.
    pub asked: u64,
    /// These have got answers. Answers go on to connections, and so need the core's own thread.
    pub answered: u64,
}

impl Published {
    /// Returns the cores that have got anything.
    pub fn all(self) -> u64 {
        self.asked | self.answered
    }
}

/// The flags of all cores. Every change of one is an exchange: the model checker does not order a plain store with those.
pub struct Flags(Box<[Line<AtomicBool>]>);

impl Flags {
    /// Makes the flags of so many cores that are awake.
    pub fn new(cores: usize) -> Flags {
        Flags((0..cores).map(|_| Line(AtomicBool::new(false))).collect())
    }

    /// Raises the flag of a core, and returns whether it may sleep. If `has_messages`, the flag is down again.
    pub fn raise(&self, core: usize, has_messages: impl FnOnce() -> bool) -> bool {
        self.0[core].0.swap(true, Ordering::SeqCst);
        fence(Ordering::SeqCst);
        if has_messages() {
            self.lower(core);
            return false;
        }
        true
    }

    /// Takes the flag of a core down that is awake.
    pub fn lower(&self, core: usize) {
        self.0[core].0.swap(false, Ordering::Relaxed);
    }

    /// Takes the flags of these cores down, for which something has been published. Returns those that the caller has to wake.
    pub fn take(&self, cores: u64) -> u64 {
        if cores != 0 {
            fence(Ordering::SeqCst);
        }
        cores_in(cores).filter(|&core| self.take_one(core)).fold(0, |taken, core| taken | 1 << core)
    }

    /// The plain load keeps the cache line shared while the core is awake. The swap picks one of several senders.
    fn take_one(&self, core: usize) -> bool {
        let Line(flag) = &self.0[core];
        flag.load(Ordering::Relaxed) && flag.swap(false, Ordering::SeqCst)
    }

    /// Returns the cores whose flags are up, one bit each.
    pub fn asleep(&self) -> u64 {
        let flags = self.0.iter().enumerate();
        flags.fold(0, |cores, (core, flag)| cores | u64::from(flag.0.load(Ordering::Acquire)) << core)
    }
}

/// The result of a helped turn.
#[derive(Clone, Copy, Debug)]
pub struct HelpedTurn {
    /// What the turn has sent to other cores.
    pub published: Published,
    /// Whether something is left that only the core's own thread may do.
    pub needs_owner: bool,
}

/// The state of a core.
pub trait Sleeper {
    /// Does what has come for the core, as far as another thread may.
    fn take_helped_turn(&mut self) -> HelpedTurn;

    /// Returns whether something in the rings waits for the core.
    fn has_messages(&self) -> bool;
}

/// The batons of all cores.
pub struct Batons<T> {
    flags: Arc<Flags>,
    batons: Box<[Line<Baton<T>>]>,
}

type Baton<T> = Mutex<Option<Box<T>>>;

const NOT_POISONED: &str = "a panic in a helped turn ends the process";

impl<T: Sleeper> Batons<T> {
    /// Makes an empty baton for each flag.
    pub fn new(flags: Arc<Flags>) -> Batons<T> {
        Batons { batons: flags.0.iter().map(|_| Line(Mutex::new(None))).collect(), flags }
    }

    /// Returns the flags of the cores.
    pub fn flags(&self) -> &Flags {
        &self.flags
    }

    /// Leaves the state of a core that is about to sleep. Gives it back if messages wait: then the core must not sleep.
    pub fn put_down(&self, core: usize, state: Box<T>) -> Result<(), Box<T>> {
        if !self.flags.raise(core, || state.has_messages()) {
            return Err(state);
        }
        *self.batons[core].0.lock().expect(NOT_POISONED) = Some(state);
        Ok(())
    }

    /// Takes the state of a core back after its sleep, when no helper has it.
    pub fn pick_up(&self, core: usize) -> Box<T> {
        let state = self.batons[core].0.lock().expect(NOT_POISONED).take();
        self.flags.lower(core);
        state.expect("the core has put it down")
    }

    /// Shows the state of a core that sleeps.
    pub fn look_at<R>(&self, core: usize, look: impl FnOnce(&T) -> R) -> Option<R> {
        self.batons[core].0.lock().expect(NOT_POISONED).as_deref().map(look)
    }

    /// Changes the state of a core that sleeps, unless another thread has it. Work that is left there counts as published, so the
    /// caller has to attend to the core.
    pub fn try_change<R>(&self, core: usize, change: impl FnOnce(&mut T) -> R) -> Option<R> {
        self.batons[core].0.try_lock().ok()?.as_deref_mut().map(change)
    }

    /// Sees to all sleepers for which something has been published, and to those to which these send something. `may_help`
    /// is asked before each helped turn. Returns the cores that the caller has to wake.
    pub fn attend(&self, mut left: Published, mut may_help: impl FnMut() -> bool) -> u64 {
        let mut to_wake = 0;
        while left.asked != 0 {
            let core = left.asked.trailing_zeros() as usize;
            left.asked &= left.asked - 1;
            // A flag is taken just before its core's turn, so that other senders can wake the cores that are not due yet.
            if left.answered & 1 << core != 0 || self.flags.take(1 << core) == 0 {
                continue;
            }
            let mut baton = may_help().then(|| self.batons[core].0.try_lock().ok()).flatten();
            let Some(sleeper) = baton.as_mut().and_then(|baton| baton.as_deref_mut()) else {
                to_wake |= 1 << core;
                continue;
            };
            let HelpedTurn { published, needs_owner } = sleeper.take_helped_turn();
            left.asked |= published.asked;
            left.answered |= published.answered;
            if needs_owner || !self.flags.raise(core, || sleeper.has_messages()) {
                to_wake |= 1 << core;
            }
        }
        to_wake | self.flags.take(left.answered)
    }
}
