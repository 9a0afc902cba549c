//! A thread for the blocking calls of one job.
//!
//! All calls of `Ctx::spawn_blocking` share one thread, so each waits for the earlier ones: for an fsync of a snapshot, or
//! for a name server. A job that clients wait for has a worker of its own.

use super::{Ctx, TaskPanic};
use crate::data::panic_message;
use crate::simulated;
use futures_lite::future::zip;
use std::cell::{Cell, OnceCell};
use std::future::{Future, poll_fn};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc};
use std::task::{Poll, Waker};

type Call = Box<dyn FnOnce() + Send>;

/// The result of a call, on its way to the task.
struct Slot<T> {
    result: Option<Result<T, TaskPanic>>,
    /// Whether the task gets the result as soon as it is there.
    is_wanted: bool,
    task: Option<Waker>,
}

fn lock<T>(slot: &Mutex<Slot<T>>) -> MutexGuard<'_, Slot<T>> {
    slot.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Runs calls one after the other. The thread starts with the first call, and ends when the worker is dropped.
pub struct Worker {
    name: &'static str,
    /// `None` if the system has refused a thread. The shared thread runs the calls then.
    calls: OnceCell<Option<mpsc::Sender<Call>>>,
    /// On a simulated host, when the last call runs; microseconds.
    last_call_us: Cell<u64>,
}

impl Worker {
    /// Makes a worker whose thread will have this name.
    pub fn new(name: &'static str) -> Worker {
        Worker { name, calls: OnceCell::new(), last_call_us: Cell::new(0) }
    }

    /// Runs a call behind the earlier ones of this worker, and returns its result. Fails if the call panics.
    pub async fn run<T: Send + 'static>(
        &self,
        cx: &Ctx,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, TaskPanic> {
        self.run_quietly(cx, work, |_| false, async {}).await
    }

    /// Does the same as [`Worker::run`], but a result that `can_wait` does not wake the executor: it is returned when `wanted`
    /// has ended, too.
    pub async fn run_quietly<T: Send + 'static>(
        &self,
        cx: &Ctx,
        work: impl FnOnce() -> T + Send + 'static,
        can_wait: fn(&T) -> bool,
        wanted: impl Future<Output = ()>,
    ) -> Result<T, TaskPanic> {
        let slot = Arc::new(Mutex::new(Slot { result: None, is_wanted: false, task: None }));
        let filled = Arc::clone(&slot);
        let fill = move |result: Result<T, TaskPanic>| {
            let mut slot = lock(&filled);
            slot.is_wanted |= !result.as_ref().is_ok_and(can_wait);
            slot.result = Some(result);
            let task = if slot.is_wanted { slot.task.take() } else { None };
            drop(slot);
            task.into_iter().for_each(Waker::wake);
        };
        let mut wanted = pin!(Some(wanted));
        let result = poll_fn(|cx| {
            let has_ended = wanted.as_mut().as_pin_mut().is_some_and(|wanted| wanted.poll(cx).is_ready());
            if has_ended {
                wanted.set(None);
            }
            let mut slot = lock(&slot);
            slot.is_wanted |= has_ended;
            slot.task = Some(cx.waker().clone());
            let result = if slot.is_wanted { slot.result.take() } else { None };
            result.map_or(Poll::Pending, Poll::Ready)
        });
        zip(self.send(cx, work, fill), result).await.1
    }

    /// Has the thread run `work`, and then `fill` with its result.
    async fn send<T: Send + 'static>(
        &self,
        cx: &Ctx,
        work: impl FnOnce() -> T + Send + 'static,
        fill: impl FnOnce(Result<T, TaskPanic>) + Send + 'static,
    ) {
        if let Some(here) = simulated::here() {
            self.last_call_us.set(here.a_while_after(self.last_call_us.get()));
            here.sleep_until(self.last_call_us.get()).await;
            let (result, ends_us) = here.call(work);
            self.last_call_us.update(|last_us| last_us.max(ends_us));
            here.sleep_until(ends_us).await;
            return fill(Ok(result));
        }
        let Some(calls) = self.calls.get_or_init(|| self.start()) else {
            return fill(cx.spawn_blocking(work).await);
        };
        let call = move || {
            fill(catch_unwind(AssertUnwindSafe(work)).map_err(|panic| TaskPanic(panic_message(&*panic))))
        };
        calls.send(Box::new(call)).expect("the thread lives as long as the worker");
    }

    fn start(&self) -> Option<mpsc::Sender<Call>> {
        let (sender, calls) = mpsc::channel::<Call>();
        let thread = std::thread::Builder::new().name(self.name.into());
        thread.spawn(move || calls.into_iter().for_each(|call| call())).ok().map(|_| sender)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Backend;
    use crate::control::spawn_executor;
    use futures_lite::future::{pending, poll_once};
    use std::time::Duration;

    #[test]
    fn a_worker_goes_on_while_the_shared_thread_is_blocked_and_after_a_panic() {
        let main = |cx: Ctx| async move {
            let (worker, (release, released)) = (Worker::new("test"), mpsc::channel());
            assert_eq!(
                worker.run(&cx, || panic!("planned")).await,
                Err::<(), _>(TaskPanic("planned".into()))
            );
            let blocked = cx.spawn_blocking(move || released.recv_timeout(Duration::from_secs(60)));
            assert_eq!(zip(blocked, worker.run(&cx, move || release.send(7))).await, (Ok(Ok(7)), Ok(Ok(()))));
        };
        let uring = (!ringslot_tests::containers::suites_use_epoll()).then_some(Backend::Uring);
        for backend in uring.into_iter().chain([Backend::Epoll]) {
            assert_eq!(spawn_executor("test", backend, main).expect("an executor").join(), Ok(()));
        }
    }

    #[test]
    fn a_result_that_can_wait_is_returned_when_it_is_wanted_and_any_other_at_once() {
        let main = |cx: Ctx| async move {
            let (worker, is_wanted) = (Worker::new("test"), Cell::new(false));
            assert_eq!(worker.run_quietly(&cx, || 1, |_| false, pending()).await, Ok(1));
            let wanted = poll_fn(|_| if is_wanted.get() { Poll::Ready(()) } else { Poll::Pending });
            let mut quiet = pin!(worker.run_quietly(&cx, || 2, |_| true, wanted));
            assert_eq!(poll_once(&mut quiet).await, None);
            assert_eq!(worker.run(&cx, || 3).await, Ok(3), "this call runs behind the quiet one");
            assert_eq!(poll_once(&mut quiet).await, None);
            is_wanted.set(true);
            assert_eq!(poll_once(&mut quiet).await, Some(Ok(2)));
        };
        assert_eq!(spawn_executor("test", Backend::Epoll, main).expect("an executor").join(), Ok(()));
    }
}
