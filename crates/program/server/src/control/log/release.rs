//! Shows the cores the commit point, from the hub, from the thread that writes the AOF, or from the desk.
//!
//! ```text
//!     hub --a batch and a Promise--> the AOF's thread: write, fsync, keep --> cores: replies leave
//!      ^-------------- the result, when the hub needs it ----------'
//! ```
//!
//! 1. The hub decides. A [`Promise`] is the commit point that it would show if the batch succeeded.
//! 2. Each commit point that the hub shows takes the open promise back, because its reasons may have changed.

use crate::core::lines::Lines;
use crate::messages::Inbound;
use replication::Commit;
use replication::sync::Confirmed;
use runtime::mailbox::Sender;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    /// The cores have the hub's commit point, and there is no promise.
    Shown,
    /// The promise with this number is open.
    Open(u64),
    /// The cores have a later commit point than the hub.
    Kept,
}

/// The way of the commit point to the cores.
pub struct Release {
    lines: Arc<Lines>,
    cores: Vec<Sender<Inbound>>,
    state: Mutex<State>,
}

/// The right to show a commit point once.
pub struct Promise {
    release: Arc<Release>,
    id: u64,
    commit: Commit,
}

impl Release {
    pub fn new(lines: Arc<Lines>, cores: Vec<Sender<Inbound>>) -> Release {
        Release { lines, cores, state: Mutex::new(State::Shown) }
    }

    /// Returns whether a promise has been kept since the hub last showed its commit point.
    pub fn is_ahead(&self) -> bool {
        *self.lock() == State::Kept
    }

    /// Shows the hub's commit point. Returns whether a promise had been kept since the last one.
    pub fn show(&self, commit: Commit) -> bool {
        let mut state = self.lock();
        let was_ahead = std::mem::replace(&mut *state, State::Shown) == State::Kept;
        self.wake_cores(state, commit);
        was_ahead
    }

    /// Shows how far the AOF is written, for whoever has the loan of the desk. Returns the cores that are to be woken.
    pub fn show_written(&self, number: u64) -> impl Iterator<Item = usize> + '_ {
        self.lines.set_commit(Commit { number, replies_wait: true, is_given_up: false })
    }

    /// Shows what sync commit has confirmed.
    pub fn show_confirmed(&self, confirmed: Confirmed) {
        self.wake(self.lines.set_confirmed(confirmed));
    }

    /// Returns a promise in place of any earlier one. No other promise may have this `id`.
    pub fn promise(self: &Arc<Self>, id: u64, commit: Commit) -> Promise {
        *self.lock() = State::Open(id);
        Promise { release: Arc::clone(self), id, commit }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sets the commit point under the lock, and then wakes the cores whose replies wait.
    fn wake_cores(&self, state: MutexGuard<'_, State>, commit: Commit) {
        let waiting = self.lines.set_commit(commit);
        drop(state);
        self.wake(waiting);
    }

    /// Wakes cores whose replies wait.
    pub fn wake(&self, waiting: impl Iterator<Item = usize>) {
        // A core whose mailbox is full wakes anyway.
        waiting.for_each(|core| drop(self.cores[core].try_push(Inbound::Wake)));
    }
}

impl Promise {
    /// Lets the replies leave, unless the hub has taken the promise back. Returns whether they do.
    pub fn keep(self) -> bool {
        let mut state = self.release.lock();
        let is_open = *state == State::Open(self.id);
        if is_open {
            *state = State::Kept;
            self.release.wake_cores(state, self.commit);
        }
        is_open
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use runtime::mailbox::{Notify, mailbox};

    fn at(number: u64) -> Commit {
        Commit { number, replies_wait: true, is_given_up: false }
    }

    #[test]
    fn a_promise_wakes_the_core_that_waits_unless_it_is_taken_back() {
        let (lines, (core, mut inbox)) = (Arc::new(Lines::new(1, String::new())), mailbox(4, Notify::Task));
        let release = Arc::new(Release::new(Arc::clone(&lines), vec![core]));
        let taken_back = release.promise(1, at(5));
        assert!(!release.show(at(3)));
        let open = release.promise(2, at(5));
        assert!(!taken_back.keep() && !release.is_ahead());
        assert_eq!(lines.await_commit(0, 5), 3);
        assert_eq!(release.show_written(4).count(), 0, "the core waits for more");
        assert!(open.keep() && release.is_ahead());
        assert!(matches!(inbox.try_pop(), Some(Inbound::Wake)));
        assert_eq!(lines.committed(), 5);
        assert!(release.show(at(5)) && !release.is_ahead());
    }
}
