//! Lets open sessions follow a change of the trusted CAs.
//!
//!     Term --next--> Term --next--> Term in force
//!      ^              ^
//!      a session that has not looked since
//!
//! 1. A term is the time in which one set of contexts is in force. It ends once, and then names the next one.
//! 2. A session looks whether its term has ended before it gives out cleartext. That costs one load.
//! 3. The end of a term wakes the tasks that wait for its sessions, so that silent connections look, too.

use crate::trust::Trust;
use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::task::Waker;

/// The CAs of one set of contexts, and who has to hear when they are replaced.
pub(crate) struct Term {
    pub trust: Arc<Trust>,
    /// The next term, and whether it lacks a CA of this one.
    next: OnceLock<(Arc<Term>, bool)>,
    waiting: Mutex<Waiting>,
}

#[derive(Default)]
struct Waiting {
    by_ticket: HashMap<u64, Waker>,
    last_ticket: u64,
}

/// What a task waits for. The two halves of a connection may belong to two tasks.
#[derive(Clone, Copy, Debug)]
pub enum Half {
    /// The task waits for bytes.
    Reading,
    /// The task waits for room in the socket.
    Writing,
}

impl Term {
    pub fn new(trust: Arc<Trust>) -> Arc<Term> {
        Arc::new(Term { trust, next: OnceLock::new(), waiting: Mutex::default() })
    }

    pub fn end(&self, next: &Arc<Term>) {
        self.next.get_or_init(|| (Arc::clone(next), !next.trust.keeps_all_of(&self.trust)));
        let waiting = std::mem::take(&mut self.waiting().by_ticket);
        waiting.into_values().for_each(Waker::wake);
    }

    /// No waker may be dropped under this lock: that may drop a session.
    fn waiting(&self) -> MutexGuard<'_, Waiting> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The term in which a session's peer was trusted last.
pub(crate) struct Standing {
    term: Arc<Term>,
    /// The tickets of the session's wakers in that term, by [`Half`].
    tickets: [Option<u64>; 2],
}

impl Standing {
    pub fn new(term: &Arc<Term>) -> Standing {
        Standing { term: Arc::clone(term), tickets: [None; 2] }
    }

    pub fn trust(&self) -> &Trust {
        &self.term.trust
    }

    #[inline]
    pub fn is_outdated(&self) -> bool {
        self.term.next.get().is_some()
    }

    /// Goes on to the term in force. Returns whether a CA has gone on the way.
    pub fn catch_up(&mut self) -> bool {
        let mut has_lost = false;
        while let Some((next, loses)) = self.term.next.get().cloned() {
            // The old wakers stay where they are: the task of the other half may not have been woken yet.
            (self.term, self.tickets, has_lost) = (next, [None; 2], has_lost || loses);
        }
        has_lost
    }

    /// Has the task woken at the end of the term, or at once if that is over.
    pub fn wake_at_end(&mut self, half: Half, task: &Waker) {
        let mut waiting = self.term.waiting();
        if self.term.next.get().is_some() {
            drop(waiting);
            return task.wake_by_ref();
        }
        let ticket = *self.tickets[half as usize].get_or_insert_with(|| {
            waiting.last_ticket += 1;
            waiting.last_ticket
        });
        let is_known = waiting.by_ticket.get(&ticket).is_some_and(|known| known.will_wake(task));
        let _former = (!is_known).then(|| waiting.by_ticket.insert(ticket, task.clone()));
        drop(waiting);
    }
}

impl Drop for Standing {
    fn drop(&mut self) {
        for ticket in self.tickets.iter().flatten() {
            let _waker = self.term.waiting().by_ticket.remove(ticket);
        }
    }
}
