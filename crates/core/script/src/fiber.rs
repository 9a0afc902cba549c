//! A function that runs on a stack of its own, so that it can stop at any depth and go on later.
//!
//! ```text
//!     start(f)    resume() ──► f runs ──► Switch::leave ──┐
//!                   ▲                                     │ resume returns `false`
//!                   └─────────────────────────────────────┘
//!                 resume() ──► leave returns, f goes on, f ends: resume returns `true`
//! ```
//!
//! 1. `Switch::leave` works only while the fiber's function runs, which `Switch::inside` tells. Otherwise it panics.
//! 2. Memory for the stack is reserved when the first function starts, and the system provides only the pages that are
//!    used.
//! 3. A fiber that is dropped before its function has ended is leaked with its stack. To unwind it would be wrong, since
//!    there may be frames of C on it. So the owner lets the function end first.

#![allow(unsafe_code)]

use corosensei::stack::DefaultStack;
use corosensei::{Coroutine, CoroutineResult, Yielder};
use std::cell::Cell;
use std::mem::ManuallyDrop;
use std::ptr::NonNull;
use std::rc::Rc;

/// A stack on which one function after another can run.
pub struct Fiber {
    size: usize,
    /// The stack, while no function uses it.
    stack: Option<DefaultStack>,
    function: ManuallyDrop<Option<Coroutine<(), (), ()>>>,
    switch: Rc<Switch>,
}

/// The way out of a fiber, for the functions that run in it.
#[derive(Default)]
pub struct Switch {
    yielder: Cell<Option<NonNull<Yielder<(), ()>>>>,
    inside: Cell<bool>,
}

impl Fiber {
    /// Returns a fiber whose stack may grow to `size` bytes.
    pub fn new(size: usize) -> Fiber {
        Fiber { size, stack: None, function: ManuallyDrop::new(None), switch: Rc::default() }
    }

    /// Returns the way out.
    pub fn switch(&self) -> Rc<Switch> {
        Rc::clone(&self.switch)
    }

    /// Returns whether a function was started and has not ended.
    pub fn is_busy(&self) -> bool {
        self.function.is_some()
    }

    /// Prepares a function, which begins with the next `resume`. Panics if there is one already.
    pub fn start(&mut self, function: impl FnOnce() + 'static) {
        assert!(!self.is_busy(), "a fiber runs one function at a time");
        let stack = self.stack.take();
        let stack = stack.unwrap_or_else(|| DefaultStack::new(self.size).expect("there is room for a stack"));
        let switch = self.switch();
        *self.function = Some(Coroutine::with_stack(stack, move |yielder: &Yielder<(), ()>, ()| {
            switch.yielder.set(Some(NonNull::from(yielder)));
            function();
        }));
    }

    /// Lets the function run until it leaves or ends. Returns whether it has ended.
    #[inline(always)]
    pub fn resume(&mut self) -> bool {
        let function = self.function.as_mut().expect("a function was started");
        self.switch.inside.set(true);
        let result = function.resume(());
        self.switch.inside.set(false);
        if let CoroutineResult::Yield(()) = result {
            return false;
        }
        self.switch.yielder.set(None);
        self.stack = self.function.take().map(Coroutine::into_stack);
        true
    }
}

impl Switch {
    /// Returns whether the caller runs in the fiber.
    pub fn inside(&self) -> bool {
        self.inside.get()
    }

    /// Lets `Fiber::resume` return, and returns itself when that is called again.
    #[inline(always)]
    pub fn leave(&self) {
        assert!(self.inside(), "only a fiber's function can leave it");
        let yielder = self.yielder.get().expect("the function has begun");
        // SAFETY: the yielder lies on the fiber's stack from the begin of the function to its end. `inside` is set only
        // while `Fiber::resume` runs this function, so the yielder is there, and we are on its stack.
        unsafe { yielder.as_ref() }.suspend(());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn functions_stop_and_go_on() {
        let mut fiber = Fiber::new(1 << 20);
        let seen = Rc::new(Cell::new(0));
        for round in 0..3 {
            let (switch, counter) = (fiber.switch(), Rc::clone(&seen));
            fiber.start(move || {
                for _ in 0..2 {
                    counter.set(counter.get() + 1);
                    switch.leave();
                }
            });
            assert!(fiber.is_busy() && !fiber.switch().inside());
            assert_eq!([fiber.resume(), fiber.resume(), fiber.resume()], [false, false, true]);
            assert_eq!(seen.get(), 2 * (round + 1));
        }
    }

    #[test]
    fn a_fiber_can_be_dropped_at_any_time() {
        let mut fiber = Fiber::new(1 << 20);
        let switch = fiber.switch();
        fiber.start(move || switch.leave());
        assert!(!fiber.resume());
    }

    #[test]
    #[should_panic(expected = "only a fiber's function can leave it")]
    fn nobody_leaves_from_outside() {
        Fiber::new(1 << 20).switch().leave();
    }
}
