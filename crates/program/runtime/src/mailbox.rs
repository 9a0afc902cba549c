//! Bounded queues between the cores and the control plane, off the hot path: a lock and a queue.
//!
//! ```text
//!     control task --push--> [ core's mailbox ] --bell--> on_wake: drain
//!     core --push--> [ task's mailbox ] --waker--> recv().await
//! ```
//!
//! Any number of senders, one receiver. Either side may be a core, which never waits (`try_push`,
//! `try_pop`, `drain`, woken by its bell), or a task, which awaits (`push`, `recv`, woken by its waker).
//!
//! 1. A full mailbox refuses: the sender stops reading what feeds it. Nothing is dropped.
//! 2. Whoever waits registers under the lock that the other side takes, so no wake-up is lost.
//! 3. The receiver is woken only where the queue was empty, or behind a message that was pushed quietly. A refused sender
//!    is woken only once there is room.

use crate::data::Bell;
use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

/// How the receiving side hears of messages.
#[derive(Debug, Clone)]
pub enum Notify {
    /// The receiver is a core: its bell is rung.
    Core(Bell),
    /// The receiver is a task that awaits `recv`, or code that looks from time to time.
    Task,
}

struct State<T> {
    queue: VecDeque<T>,
    capacity: usize,
    receiver: Option<Waker>,
    /// Whether the last message came without waking the receiver.
    is_quiet: bool,
    /// Tasks whose push found no room.
    senders: Vec<Waker>,
    /// Cores whose push found no room.
    refused: Vec<Bell>,
    sender_count: usize,
    receiver_gone: bool,
}

struct Shared<T> {
    state: Mutex<State<T>>,
    notify: Notify,
}

impl<T> Shared<T> {
    fn lock(&self) -> MutexGuard<'_, State<T>> {
        // Nothing under this lock can panic half-way: a poisoned queue is a whole one.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn wake_receiver(&self, mut state: MutexGuard<'_, State<T>>) {
        let waker = state.receiver.take();
        drop(state);
        if let Some(waker) = waker {
            waker.wake();
        }
        if let Notify::Core(bell) = &self.notify {
            bell.ring();
        }
    }
}

/// The sending side; cloned for each sender.
pub struct Sender<T>(Arc<Shared<T>>);

/// The receiving side.
pub struct Receiver<T>(Arc<Shared<T>>);

/// Why a push was refused. The message comes back.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Refused<T> {
    /// The mailbox is full.
    Full(T),
    /// There is no receiver any more.
    Closed(T),
}

/// A mailbox for at most `capacity` messages.
pub fn mailbox<T>(capacity: usize, notify: Notify) -> (Sender<T>, Receiver<T>) {
    let state = State {
        queue: VecDeque::new(),
        capacity: capacity.max(1),
        receiver: None,
        is_quiet: false,
        senders: Vec::new(),
        refused: Vec::new(),
        sender_count: 1,
        receiver_gone: false,
    };
    let shared = Arc::new(Shared { state: Mutex::new(state), notify });
    (Sender(shared.clone()), Receiver(shared))
}

impl<T> Sender<T> {
    /// Puts a message in, if there is room now.
    pub fn try_push(&self, message: T) -> Result<(), Refused<T>> {
        let state = self.0.lock();
        self.push_locked(state, message)
    }

    /// Does the same as `try_push`, and leaves the message to the receiver's next look. Later messages wake it as usual. The message
    /// replaces those that are outdated, so that the mailbox of a receiver that sleeps for long does not fill.
    pub fn replace_quietly(&self, message: T, is_outdated: impl Fn(&T) -> bool) -> Result<(), Refused<T>> {
        let mut state = self.0.lock();
        state.queue.retain(|message| !is_outdated(message));
        if state.receiver_gone || state.queue.len() >= state.capacity {
            return self.push_locked(state, message);
        }
        state.queue.push_back(message);
        state.is_quiet = true;
        Ok(())
    }

    /// Does the same as `try_push`, for a core. If there is no room, the core's bell rings when there is some.
    pub fn push_from_core(&self, message: T, bell: &Bell) -> Result<(), Refused<T>> {
        let mut state = self.0.lock();
        if !state.receiver_gone && state.queue.len() >= state.capacity {
            state.refused.push(bell.clone());
            return Err(Refused::Full(message));
        }
        self.push_locked(state, message)
    }

    /// Puts a message in, waiting for room. Gives it back where there is no receiver any more.
    pub async fn push(&self, message: T) -> Result<(), T> {
        let mut message = Some(message);
        poll_fn(|cx| self.poll_push(cx, &mut message)).await
    }

    fn poll_push(&self, cx: &mut Context<'_>, message: &mut Option<T>) -> Poll<Result<(), T>> {
        let mut state = self.0.lock();
        if !state.receiver_gone && state.queue.len() >= state.capacity {
            state.senders.push(cx.waker().clone());
            return Poll::Pending;
        }
        let message = message.take().expect("polled again after it was ready");
        Poll::Ready(self.push_locked(state, message).map_err(|refused| match refused {
            Refused::Full(message) | Refused::Closed(message) => message,
        }))
    }

    fn push_locked(&self, mut state: MutexGuard<'_, State<T>>, message: T) -> Result<(), Refused<T>> {
        if state.receiver_gone {
            return Err(Refused::Closed(message));
        }
        if state.queue.len() >= state.capacity {
            return Err(Refused::Full(message));
        }
        state.queue.push_back(message);
        if std::mem::take(&mut state.is_quiet) || state.queue.len() == 1 {
            self.0.wake_receiver(state);
        }
        Ok(())
    }
}

impl<T> Clone for Sender<T> {
    fn clone(&self) -> Sender<T> {
        self.0.lock().sender_count += 1;
        Sender(self.0.clone())
    }
}

impl<T> Drop for Sender<T> {
    fn drop(&mut self) {
        let mut state = self.0.lock();
        state.sender_count -= 1;
        if state.sender_count == 0 {
            self.0.wake_receiver(state);
        }
    }
}

impl<T> Receiver<T> {
    /// Takes the oldest message, if there is one.
    pub fn try_pop(&mut self) -> Option<T> {
        let mut state = self.0.lock();
        let message = state.queue.pop_front()?;
        Self::tell_of_room(state);
        Some(message)
    }

    /// Returns whether no message waits.
    pub fn is_empty(&self) -> bool {
        self.0.lock().queue.is_empty()
    }

    /// Moves everything that is there to the end of `into`; says how many.
    pub fn drain(&mut self, into: &mut Vec<T>) -> usize {
        let mut state = self.0.lock();
        let count = state.queue.len();
        if count > 0 {
            into.extend(state.queue.drain(..));
            Self::tell_of_room(state);
        }
        count
    }

    /// Waits for a message; none once all senders are gone and the mailbox is empty.
    pub async fn recv(&mut self) -> Option<T> {
        poll_fn(|cx| self.poll_recv(cx)).await
    }

    /// Does the same as `recv`, for code that polls.
    pub fn poll_recv(&mut self, cx: &mut Context<'_>) -> Poll<Option<T>> {
        let mut state = self.0.lock();
        if let Some(message) = state.queue.pop_front() {
            Self::tell_of_room(state);
            return Poll::Ready(Some(message));
        }
        if state.sender_count == 0 {
            return Poll::Ready(None);
        }
        state.receiver = Some(cx.waker().clone());
        Poll::Pending
    }

    /// All refused senders try again: room for one may be room for many.
    fn tell_of_room(mut state: MutexGuard<'_, State<T>>) {
        let (tasks, cores) = (std::mem::take(&mut state.senders), std::mem::take(&mut state.refused));
        drop(state);
        tasks.into_iter().for_each(Waker::wake);
        cores.iter().for_each(Bell::ring);
    }
}

impl<T> Drop for Receiver<T> {
    fn drop(&mut self) {
        let mut state = self.0.lock();
        state.receiver_gone = true;
        let queue = std::mem::take(&mut state.queue);
        Self::tell_of_room(state);
        // Outside the lock: a message may own a sender of this mailbox.
        drop(queue);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_message_behind_a_quiet_one_wakes_the_receiver() {
        let bell = Bell::new().expect("an eventfd");
        let (sender, _receiver) = mailbox(4, Notify::Core(bell.clone()));
        let wakes = || {
            bell.heard();
            assert_eq!(sender.try_push(()), Ok(()));
            bell.is_rung()
        };
        (0..10).for_each(|_| assert_eq!(sender.replace_quietly((), |()| true), Ok(())));
        assert!(!bell.is_rung());
        assert_eq!([wakes(), wakes()], [true, false]);
    }
}
