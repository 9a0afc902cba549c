//! The timers of an executor of glommio, which all share one timer of glommio itself.
//!
//! glommio-ng 0.11 must not get many timers. With more than 256 it changes to a wheel, and then steps through each millisecond
//! since the executor's start: on a node that has run for weeks, the bus would stand still for longer than the node timeout.
//! One timer can reach that number, because glommio registers it again each time that it is polled.

use futures_lite::{FutureExt, future};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::Future;
use std::task::{Poll, Waker};
use std::time::{Duration, Instant};

/// The end of a sleep, and a number that tells apart sleeps with the same end.
type Key = (Instant, u64);

#[derive(Default)]
pub(super) struct Timers {
    sleeping: RefCell<BTreeMap<Key, Waker>>,
    next_number: Cell<u64>,
    /// The task in [`Timers::drive`], unless it has been woken.
    driver: Cell<Option<Waker>>,
    /// When the driver wakes by itself.
    driver_due: Cell<Option<Instant>>,
}

impl Timers {
    pub(super) async fn sleep(&self, duration: Duration) {
        let Some(end) = Instant::now().checked_add(duration) else { return future::pending().await };
        let sleep = Sleep { timers: self, key: (end, self.next_number.replace(self.next_number.get() + 1)) };
        future::poll_fn(|cx| {
            if Instant::now() >= end {
                return Poll::Ready(());
            }
            self.sleeping.borrow_mut().insert(sleep.key, cx.waker().clone());
            if self.driver_due.get().is_none_or(|due| end < due) {
                self.driver.take().into_iter().for_each(Waker::wake);
            }
            Poll::Pending
        })
        .await
    }

    /// Ends the sleeps that are due, and never returns. This has one timer of `new_timer` at a time, and polls it once.
    pub(super) async fn drive<T: Future + Unpin>(&self, new_timer: impl Fn(Duration) -> T) {
        let mut timer = None;
        future::poll_fn(|cx| {
            loop {
                let now = Instant::now();
                let due = self.wake_until(now);
                self.driver_due.set(due);
                timer = due.map(|due| new_timer(due - now));
                if timer.as_mut().is_none_or(|timer| timer.poll(cx).is_pending()) {
                    self.driver.set(Some(cx.waker().clone()));
                    return Poll::Pending;
                }
            }
        })
        .await
    }

    /// Wakes the tasks whose sleep has ended, and returns the end of the next sleep.
    fn wake_until(&self, now: Instant) -> Option<Instant> {
        let mut sleeping = self.sleeping.borrow_mut();
        loop {
            let first = sleeping.first_entry()?;
            match *first.key() {
                (end, _) if end > now => return Some(end),
                _ => first.remove().wake(),
            }
        }
    }
}

/// Removes a sleep from the timers when it ends or is cancelled.
struct Sleep<'a> {
    timers: &'a Timers,
    key: Key,
}

impl Drop for Sleep<'_> {
    fn drop(&mut self) {
        self.timers.sleeping.borrow_mut().remove(&self.key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use async_executor::LocalExecutor;

    #[test]
    fn only_an_earlier_end_takes_a_new_timer_and_a_cancelled_sleep_leaves_nothing() {
        let (timers, polls) = (Timers::default(), Cell::new(0));
        let counted = |_| {
            future::poll_fn(|_| {
                polls.set(polls.get() + 1);
                Poll::<()>::Pending
            })
        };
        let executor = LocalExecutor::new();
        let _driver = executor.spawn(timers.drive(counted));
        let sleep = |hours| {
            let task = executor.spawn(timers.sleep(Duration::from_hours(hours)));
            while executor.try_tick() {}
            task
        };
        let later: Vec<_> = (2..1_002).map(sleep).collect();
        assert_eq!((polls.get(), timers.sleeping.borrow().len()), (1, 1_000));
        drop(later);
        let _earlier = sleep(1);
        assert_eq!((polls.get(), timers.sleeping.borrow().len()), (2, 1));
    }
}
