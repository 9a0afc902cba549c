//! A signal between tasks of one executor.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::task::{Poll, Waker};

/// Wakes the tasks that wait for a condition. Each of them then checks whether its condition is true.
#[derive(Default)]
pub struct Signal {
    /// How many times the signal was given.
    given: Cell<u64>,
    waiting: RefCell<Vec<Waker>>,
}

impl Signal {
    /// Gives the signal: wakes all tasks that wait.
    pub fn notify(&self) {
        self.given.set(self.given.get() + 1);
        let mut waiting = self.waiting.take();
        waiting.drain(..).for_each(Waker::wake);
        // The list keeps its room, unless a task has begun to wait meanwhile.
        if self.waiting.borrow().is_empty() {
            self.waiting.replace(waiting);
        }
    }

    /// Returns whether a task has begun to wait since the last signal.
    pub fn is_awaited(&self) -> bool {
        !self.waiting.borrow().is_empty()
    }

    /// Waits for the next signal. A task must not wait for anything else between checking its condition and calling
    /// this: it would miss a signal that is given meanwhile.
    pub async fn changed(&self) {
        let seen = self.given.get();
        poll_fn(|cx| {
            if self.given.get() != seen {
                return Poll::Ready(());
            }
            // A task whose waits time out comes again and again. `will_wake` may not know a clone of its waker.
            let mut waiting = self.waiting.borrow_mut();
            if !waiting.iter().any(|waker| waker.data() == cx.waker().data()) {
                waiting.push(cx.waker().clone());
            }
            Poll::Pending
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use runtime::control::{Ctx, spawn_executor};
    use std::time::Duration;

    #[test]
    fn waits_that_time_out_do_not_heap_up() {
        let main = |cx: Ctx| async move {
            let signal = Signal::default();
            for _ in 0..10 {
                assert_eq!(cx.timeout(Duration::from_millis(1), signal.changed()).await, None);
            }
            assert_eq!(signal.waiting.borrow().len(), 1);
        };
        assert_eq!(
            spawn_executor("test", runtime::Backend::Epoll, main).expect("an executor").join(),
            Ok(())
        );
    }
}
