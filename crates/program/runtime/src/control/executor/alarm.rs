//! Wakes an executor of glommio that has fallen asleep although tasks are ready.
//!
//! glommio takes "preempted before the first task" for "nothing to run", as when its thread loses the processor for
//! 100 ms at that point. If no task waits for a socket or a timer then, it sleeps for ever. A signal ends that sleep. A waker
//! would not do: there is none before the main task has run.

use crate::{clock, sys};
use futures_lite::future;
use std::future::Future;
use std::io;
use std::pin::pin;
use std::time::Duration;

/// How long the main task may rest. That of the bus runs every 100 ms, so it usually gets no signal.
const PERIOD: Duration = Duration::from_millis(150);
/// The least time between two restarts of the timer, which are system calls.
const RESTART_US: u64 = 20_000;

/// Interrupts the thread that has made it, once in each [`PERIOD`].
pub(super) struct Alarm(sys::SignalTimer);

impl Alarm {
    pub(super) fn new() -> io::Result<Alarm> {
        // Without a handler this signal is ignored, so it means nothing new when somebody else sends it.
        sys::interrupt_by(libc::SIGURG)?;
        let timer = sys::SignalTimer::new(libc::SIGURG)?;
        timer.restart(PERIOD);
        Ok(Alarm(timer))
    }

    /// Runs the main task, and puts the alarm off whenever that has had its turn.
    pub(super) async fn guard<T>(&self, main: impl Future<Output = T>) -> T {
        let (mut main, mut due_us) = (pin!(main), 0);
        future::poll_fn(|cx| {
            let now_us = clock::mono_us();
            if now_us >= due_us {
                due_us = now_us + RESTART_US;
                self.0.restart(PERIOD);
            }
            main.as_mut().poll(cx)
        })
        .await
    }
}

#[cfg(test)]
#[allow(unsafe_code)]
mod tests {
    use super::*;
    use crate::control::{Ctx, spawn_executor};
    use glommio::{Latency, Shares};
    use std::sync::mpsc::{TrySendError, sync_channel};

    /// The executor's time of preemption, in place of 100 ms.
    const PREEMPTION: Duration = Duration::from_millis(1);

    extern "C" fn lose_the_processor(_: libc::c_int) {
        std::thread::sleep(2 * PREEMPTION);
    }

    #[test]
    fn tasks_go_on_wherever_their_thread_loses_the_processor_on_io_uring_only() {
        // SAFETY: the handler only sleeps.
        unsafe { libc::signal(libc::SIGUSR1, lose_the_processor as extern "C" fn(_) as libc::sighandler_t) };
        let (sign_of_life, signs) = sync_channel(0);
        let task = move |cx: Ctx| async move {
            // SAFETY: no pointers.
            let thread = unsafe { libc::pthread_self() };
            while sign_of_life.try_send(thread) != Err(TrySendError::Disconnected(thread)) {
                cx.sleep(Duration::from_micros(2)).await;
            }
        };
        let main = |cx| async {
            let latency = Latency::Matters(PREEMPTION);
            let queue = glommio::executor().create_task_queue(Shares::default(), latency, "test");
            glommio::spawn_local_into(task(cx), queue).expect("the queue is there").await;
        };
        let executor = spawn_executor("test", crate::Backend::Uring, main).expect("an executor");
        for _ in 0..50 {
            let thread = signs.recv_timeout(Duration::from_secs(30)).expect("it does not sleep for ever");
            std::thread::sleep(PREEMPTION);
            // SAFETY: the thread has not been joined.
            unsafe { libc::pthread_kill(thread, libc::SIGUSR1) };
            std::thread::sleep(PREEMPTION);
        }
        drop(signs);
        assert_eq!(executor.join(), Ok(()));
    }
}
