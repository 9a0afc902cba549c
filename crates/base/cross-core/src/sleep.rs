//! How a core finds its messages without looking at every ring, and never sleeps on one (rule R6).
//!
//! Each core has a word that names the [`Senders`] of new messages, and a *flag*, which is up while the core sleeps.
//!
//! ```text
//!     receiver:  take the senders --> read their rings --> flag up --> any senders? --> sleep --> flag down
//!     sender:    publish the ring --> add itself to the senders --> take the flag down --> wake the receiver if it was up
//! ```
//!
//! 1. A receiver that has taken a sender's bit sees all that the sender had published before it set the bit.
//! 2. There is a SeqCst fence between raising a flag and looking at the senders, and between joining them and looking at a flag.
//!    So the sleeper finds the sender, or the sender finds the flag.
//! 3. Only the sender that takes a flag down wakes the core.
//!
//! `tests/sleep.rs` checks this with a model checker. Not here: the rings, and how a core is woken.

#[cfg(loom)]
use loom::sync::atomic::{AtomicBool, AtomicU64, Ordering, fence};
#[cfg(not(loom))]
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering, fence};

/// A value alone on its 128 bytes: two cache lines, because processors fetch lines in pairs.
#[repr(align(128))]
#[derive(Debug, Default)]
pub struct Line<T>(pub T);

/// Returns the cores of a set that has one bit for each.
#[inline]
pub fn cores_in(mut cores: u64) -> impl Iterator<Item = usize> {
    std::iter::from_fn(move || {
        let core = (cores != 0).then(|| cores.trailing_zeros() as usize)?;
        cores &= cores - 1;
        Some(core)
    })
}

/// The cores that have published something for one receiver since its last look.
#[derive(Debug, Default)]
pub struct Senders(Line<AtomicU64>);

impl Senders {
    /// Adds a core that has just published.
    #[inline]
    pub fn add(&self, core: usize) {
        self.0.0.fetch_or(1 << core, Ordering::AcqRel);
    }

    /// Returns whether no core has been added since the last [`Senders::take`].
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.0.0.load(Ordering::Acquire) == 0
    }

    /// Empties the set, and returns the cores whose rings the receiver has to read, one bit each.
    #[inline]
    pub fn take(&self) -> u64 {
        match self.is_empty() {
            true => 0,
            false => self.0.0.swap(0, Ordering::AcqRel),
        }
    }
}

/// The flags of all cores. Every change of one is an exchange: the model checker does not order an ordinary store with those.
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

    /// The ordinary load keeps the cache line shared while the core is awake. The swap picks one of several senders.
    fn take_one(&self, core: usize) -> bool {
        let Line(flag) = &self.0[core];
        flag.load(Ordering::Relaxed) && flag.swap(false, Ordering::SeqCst)
    }

    /// Returns those of the given cores whose flags are up, one bit each.
    pub fn asleep(&self, cores: u64) -> u64 {
        let is_up = |core: &usize| self.0[*core].0.load(Ordering::Acquire);
        cores_in(cores).filter(is_up).fold(0, |asleep, core| asleep | 1 << core)
    }
}
