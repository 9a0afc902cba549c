//! The batches of the log on their way from the cores to the merge.
//!
//! 1. A core puts in all batches of a turn at once, and the merge takes out all that are there.
//! 2. The merge is woken when it can go on: when its next number has come. A full inbox wakes it, too.
//! 3. A core keeps the batches for which there is no room, and its bell rings when there is some.

use replication::Awaited;
use replication::log::Sealed;
use runtime::data::Bell;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

/// The inbox is full with so many batches, or so many bytes. To merge them takes a few milliseconds.
const MOST_BATCHES: usize = 4096;
const MOST_BYTES: usize = 8 << 20;

/// The queue that the cores and the merge share.
#[derive(Default)]
pub struct LogInbox(Mutex<State>);

#[derive(Default)]
struct State {
    batches: Vec<Sealed>,
    bytes: usize,
    /// What the merge needs beyond these batches.
    awaited: Awaited,
    merge: Option<Waker>,
    /// The cores that have found no room, one bit each, and their bells.
    refused: u64,
    bells: Vec<Bell>,
}

impl State {
    fn is_full(&self) -> bool {
        self.batches.len() >= MOST_BATCHES || self.bytes >= MOST_BYTES
    }

    fn is_due(&self) -> bool {
        self.awaited == Awaited::Nothing || self.is_full()
    }
}

impl LogInbox {
    /// Takes a core's batches as long as there is room. Gives back the first one for which there is none.
    pub fn push(&self, batches: impl Iterator<Item = Sealed>, core: u8, bell: &Bell) -> Option<Sealed> {
        let (mut state, mut left) = (self.lock(), None);
        for sealed in batches {
            if state.is_full() {
                left = Some(sealed);
                break;
            }
            state.awaited.handle_batch(&sealed);
            state.bytes += sealed.bytes.len();
            state.batches.push(sealed);
        }
        if left.is_some() && state.refused & 1 << core == 0 {
            state.refused |= 1 << core;
            state.bells.push(bell.clone());
        }
        unlock(state);
        left
    }

    /// Exchanges the batches for an empty list. Returns whether the inbox was full.
    pub fn take(&self, empty: &mut Vec<Sealed>) -> bool {
        let mut state = self.lock();
        let was_full = state.is_full();
        std::mem::swap(&mut state.batches, empty);
        (state.bytes, state.refused) = (0, 0);
        let bells = std::mem::take(&mut state.bells);
        drop(state);
        bells.iter().for_each(Bell::ring);
        was_full
    }

    /// Sets what the merge needs beyond the batches that it has taken. Has to be called whenever it has taken some.
    pub fn set_awaited(&self, mut awaited: Awaited) {
        let mut state = self.lock();
        state.batches.iter().for_each(|sealed| awaited.handle_batch(sealed));
        state.awaited = awaited;
        unlock(state);
    }

    /// Is ready when the merge has to take the batches.
    pub fn poll_due(&self, cx: &mut Context<'_>) -> Poll<()> {
        let mut state = self.lock();
        if state.is_due() {
            return Poll::Ready(());
        }
        state.merge = Some(cx.waker().clone());
        Poll::Pending
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Unlocks the inbox, and then wakes the merge if it is due.
fn unlock(mut state: MutexGuard<'_, State>) {
    let merge = if state.is_due() { state.merge.take() } else { None };
    drop(state);
    merge.into_iter().for_each(Waker::wake);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batch(number: u64) -> Sealed {
        Sealed { number, ..Sealed::default() }
    }

    fn is_due(inbox: &LogInbox) -> bool {
        inbox.poll_due(&mut Context::from_waker(Waker::noop())).is_ready()
    }

    #[test]
    fn batches_that_have_come_during_a_merge_count() {
        let (inbox, bell) = (LogInbox::default(), Bell::new().expect("an eventfd"));
        inbox.push([6, 7].map(batch).into_iter(), 0, &bell);
        inbox.set_awaited(Awaited::Number(5));
        assert!(!is_due(&inbox));
        inbox.set_awaited(Awaited::Number(6));
        assert!(is_due(&inbox));
    }

    #[test]
    fn a_full_inbox_is_due_and_keeps_the_bell_of_a_refused_core() {
        let (inbox, bell) = (LogInbox::default(), Bell::new().expect("an eventfd"));
        inbox.set_awaited(Awaited::Number(0));
        assert_eq!(inbox.push((1..).map(batch), 0, &bell), Some(batch(MOST_BATCHES as u64 + 1)));
        assert!(is_due(&inbox) && inbox.lock().bells.len() == 1);
        assert!(inbox.take(&mut Vec::new()) && inbox.lock().bells.is_empty());
    }
}
