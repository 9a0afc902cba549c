//! Calls that may block on a core's own thread, and the thread that stands in for the core if one does.
//!
//! ```text
//!     the core's thread   turn | leaves its seat, calls ............................ | takes it back | turn
//!     any thread                          call_stand_in
//!     the stand-in                              '--> turn, turn, sleep, turn, .. recalled
//! ```
//!
//! A write to a file takes some microseconds, less than waking a thread for it. But a disk can hold it up for any time, and no
//! flag of `write` prevents that on all file systems.
//!
//! 1. One thread at a time has the loop. The core's thread does not touch it between leaving its seat and taking it back.
//! 2. The loop cannot end while its seat is free: it is borrowed for the whole call.
#![allow(unsafe_code)]

use crate::data::Bell;
use std::io;
use std::ptr::NonNull;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};

/// The stack of a core's thread, unless its configuration names another size.
pub(super) const STACK_BYTES: usize = 8 << 20;

/// A call that a core makes after its turn ([`Io::call`](super::Io::call)).
pub struct Call {
    pub(crate) work: Box<dyn FnOnce() + Send>,
    relief: Relief,
}

/// The seat of one core. Cheap to clone.
#[derive(Clone)]
pub struct Relief(Arc<Shared>);

struct Shared {
    seat: Mutex<Seat>,
    /// Tells that the stand-in has left.
    left: Condvar,
    has_stand_in: AtomicBool,
    is_recalled: AtomicBool,
    bell: Bell,
}

enum Seat {
    Owner,
    Free(Borrowed),
    StandIn,
}

/// A loop that another thread can run for a while.
pub(super) trait StandIn: Send {
    /// Takes turns until the core is recalled, or the application says stop. The bell rings at the recall.
    fn stand_in(&mut self, is_recalled: &AtomicBool) -> io::Result<()>;
}

#[derive(Clone, Copy)]
struct Borrowed(NonNull<dyn StandIn>);

// SAFETY: it stands for a `&mut dyn StandIn`, which is `Send`.
unsafe impl Send for Borrowed {}

impl Relief {
    /// Makes the seat of the core with this bell.
    pub fn new(bell: Bell) -> Relief {
        let (seat, left) = (Mutex::new(Seat::Owner), Condvar::new());
        Relief(Arc::new(Shared { seat, left, has_stand_in: false.into(), is_recalled: false.into(), bell }))
    }

    /// Returns a call during which the core's seat is free.
    pub fn call(&self, work: impl FnOnce() + Send + 'static) -> Call {
        Call { work: Box::new(work), relief: self.clone() }
    }

    /// Returns whether another thread has the core's turns.
    pub fn has_stand_in(&self) -> bool {
        self.0.has_stand_in.load(Ordering::Relaxed)
    }

    /// Starts a thread that takes the core's turns until its call returns. Returns `false` if the core is in no call, or has a
    /// stand-in already. Fails if the system refuses a thread.
    pub fn call_stand_in(&self) -> io::Result<bool> {
        let mut seat = self.0.seat();
        let Seat::Free(borrowed) = *seat else { return Ok(false) };
        let shared = Arc::clone(&self.0);
        let thread = std::thread::Builder::new().name("stand-in".into()).stack_size(STACK_BYTES);
        thread.spawn(move || shared.stand_in(borrowed))?;
        *seat = Seat::StandIn;
        Ok(true)
    }
}

impl Shared {
    fn seat(&self) -> MutexGuard<'_, Seat> {
        self.seat.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn stand_in(&self, Borrowed(mut core): Borrowed) {
        // The caller has given this thread the seat when the lock is free.
        drop(self.seat());
        let _leaves = Leaves(self);
        self.has_stand_in.store(true, Ordering::Relaxed);
        // SAFETY: the seat is this thread's until `_leaves` is dropped, and the owner waits for that (rules 1 and 2).
        let core = unsafe { core.as_mut() };
        // Without descriptors for a stand-in, the core waits for its call.
        let _ = core.stand_in(&self.is_recalled);
    }
}

/// Gives the seat back to the owner, also after a panic.
struct Leaves<'a>(&'a Shared);

impl Drop for Leaves<'_> {
    fn drop(&mut self) {
        self.0.has_stand_in.store(false, Ordering::Relaxed);
        *self.0.seat() = Seat::Owner;
        self.0.left.notify_one();
    }
}

/// Takes the seat back, also after a panic.
struct Returns<'a>(&'a Shared);

impl Drop for Returns<'_> {
    fn drop(&mut self) {
        let mut seat = self.0.seat();
        if matches!(*seat, Seat::StandIn) {
            self.0.is_recalled.store(true, Ordering::SeqCst);
            self.0.bell.ring();
            let has_left = self.0.left.wait_while(seat, |seat| matches!(seat, Seat::StandIn));
            seat = has_left.unwrap_or_else(PoisonError::into_inner);
            self.0.is_recalled.store(false, Ordering::SeqCst);
        }
        *seat = Seat::Owner;
    }
}

impl Call {
    /// Makes the call. Another thread may run the loop meanwhile, unless this one is a stand-in itself.
    pub(super) fn make(self, core: &mut (dyn StandIn + 'static)) {
        let Call { work, relief: Relief(shared) } = self;
        let mut seat = shared.seat();
        let is_owner = matches!(*seat, Seat::Owner);
        if is_owner {
            *seat = Seat::Free(Borrowed(NonNull::from(core)));
        }
        drop(seat);
        let _returns = is_owner.then(|| Returns(&shared));
        work();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A loop that notes who has had it.
    struct Log(Vec<&'static str>);

    impl StandIn for Log {
        fn stand_in(&mut self, is_recalled: &AtomicBool) -> io::Result<()> {
            self.0.push("stand-in");
            while !is_recalled.load(Ordering::SeqCst) {
                std::thread::yield_now();
            }
            self.0.push("recalled");
            Ok(())
        }
    }

    #[test]
    fn one_stand_in_has_the_loop_until_the_call_returns_or_panics() {
        let relief = Relief::new(Bell::new().unwrap());
        for panics in [false, true] {
            let (mut log, own) = (Log(vec!["owner"]), relief.clone());
            let call = relief.call(move || {
                assert_eq!([own.call_stand_in().unwrap(), own.call_stand_in().unwrap()], [true, false]);
                assert!(!panics, "planned");
            });
            let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| call.make(&mut log)));
            assert_eq!(result.is_err(), panics);
            assert_eq!(log.0, ["owner", "stand-in", "recalled"]);
            assert!(!relief.has_stand_in() && !relief.call_stand_in().unwrap());
        }
        // Miri fails if a thread outlives the tests.
        while Arc::strong_count(&relief.0) > 1 {
            std::thread::yield_now();
        }
    }
}
