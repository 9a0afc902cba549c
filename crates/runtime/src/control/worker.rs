//! A thread for the blocking calls of one job.
//!
//! All calls of `Ctx::spawn_blocking` share one thread, so each waits for the earlier ones: for an fsync of a snapshot, or
//! for a name server. A job that clients wait for has a worker of its own.

use super::{Ctx, TaskPanic};
use crate::data::panic_message;
use crate::mailbox::{mailbox, Notify};
use crate::simulated;
use std::cell::{Cell, OnceCell};
use std::panic::{catch_unwind, AssertUnwindSafe};
use std::sync::mpsc;

type Call = Box<dyn FnOnce() + Send>;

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
        if let Some(here) = simulated::here() {
            self.last_call_us.set(here.a_while_after(self.last_call_us.get()));
            here.sleep_until(self.last_call_us.get()).await;
            return Ok(work());
        }
        let Some(calls) = self.calls.get_or_init(|| self.start()) else {
            return cx.spawn_blocking(work).await;
        };
        let (sender, mut result) = mailbox(1, Notify::Task);
        let call = move || drop(sender.try_push(catch_unwind(AssertUnwindSafe(work))));
        calls.send(Box::new(call)).expect("the thread lives as long as the worker");
        let result = result.recv().await.expect("each call sends its result");
        result.map_err(|panic| TaskPanic(panic_message(&*panic)))
    }

    fn start(&self) -> Option<mpsc::Sender<Call>> {
        let (sender, calls) = mpsc::channel::<Call>();
        // The thread inherits the processors of its executor (rule R12).
        let thread = std::thread::Builder::new().name(self.name.into());
        thread.spawn(move || calls.into_iter().for_each(|call| call())).ok().map(|_| sender)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::control::spawn_executor;
    use crate::Engine;
    use futures_lite::future::zip;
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
        for engine in [Engine::Uring, Engine::Epoll] {
            assert_eq!(spawn_executor("test", engine, &[], main).expect("an executor").join(), Ok(()));
        }
    }
}
