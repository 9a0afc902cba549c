//! Blocked clients as one core sees them: when the waits of its own clients end, and how far it is with serving the clients
//! that wait for its keys (rule R7).
//!
//! ```text
//!     ticket --its client is on another core--> claim: the slot is locked until the batch comes
//!            --its command needs other cores--> trial: the tickets behind it wait until it has been tried
//! ```
//!
//! Not here: the queues of tickets (`waiters.rs`); running the commands (`core/blocking.rs`). Pure: no messages.

use crate::ids::ConnId;
use crate::message::batch::KeyWait;
use crate::message::waiters::{WaitId, WaitedKey};
use slot::Slot;
use std::collections::{BTreeSet, HashMap};

/// A ticket whose command was sent to other cores to be tried; those behind it wait for that.
#[derive(Debug)]
struct Trial {
    slot: Slot,
    key: WaitedKey,
    wait: WaitId,
    place: u64,
    is_over: bool,
}

/// The blocked clients of one core, and those that it serves.
#[derive(Debug, Default)]
pub struct Blocked {
    /// When the waits of this core's clients are over: unix milliseconds.
    deadlines: BTreeSet<(u64, ConnId)>,
    /// When commands of this core's clients are tried again: unix milliseconds.
    retries: BTreeSet<(u64, ConnId)>,
    /// Slots that are locked for a claim, and the place of its ticket.
    claims: HashMap<Slot, u64>,
    trials: Vec<Trial>,
    /// The slot that the command of a client who is being served may use, although it is locked or others wait for it.
    served_slot: Option<Slot>,
    /// Clients that wait are being served. Keys that this touches are looked at afterwards.
    is_serving: bool,
}

impl Blocked {
    /// Whether no claim and no trial is under way.
    pub fn is_settled(&self) -> bool {
        self.claims.is_empty() && self.trials.is_empty()
    }

    /// Returns how many clients wait with a timeout.
    pub fn count_timed(&self) -> usize {
        self.deadlines.len()
    }

    /// Returns when the first wait is over or is to be tried again, unix milliseconds.
    #[inline]
    pub fn first_deadline(&self) -> Option<u64> {
        self.deadlines.first().into_iter().chain(self.retries.first()).map(|(at, _)| *at).min()
    }

    /// A client begins to wait, until this time if there is one.
    pub fn add_deadline(&mut self, conn: ConnId, until_ms: Option<u64>) {
        self.deadlines.extend(until_ms.map(|at| (at, conn)));
    }

    /// The opposite of [`Blocked::add_deadline`].
    fn remove_deadline(&mut self, conn: ConnId, until_ms: Option<u64>) {
        if let Some(at) = until_ms {
            self.deadlines.remove(&(at, conn));
        }
    }

    /// The command of a client that begins to wait is tried again at this time, if there is one.
    pub fn add_retry(&mut self, conn: ConnId, retry_ms: Option<u64>) {
        self.retries.extend(retry_ms.map(|at| (at, conn)));
    }

    /// A client does not wait here any more: its deadline and its retry are forgotten.
    pub fn remove_times(&mut self, conn: ConnId, wait: &KeyWait) {
        self.remove_deadline(conn, wait.until_ms);
        if let Some(at) = wait.retry_ms {
            self.retries.remove(&(at, conn));
        }
    }

    /// Takes out the next client whose time is over.
    pub fn poll_timed_out(&mut self, now_ms: u64) -> Option<ConnId> {
        poll_due(&mut self.deadlines, now_ms)
    }

    /// Takes out the next client whose command is to be tried again.
    pub fn poll_retry(&mut self, now_ms: u64) -> Option<ConnId> {
        poll_due(&mut self.retries, now_ms)
    }

    /// Begins to serve clients. Returns false if that has begun before, and its caller goes on with it.
    pub fn begin_serving(&mut self) -> bool {
        !std::mem::replace(&mut self.is_serving, true)
    }

    /// The opposite of [`Blocked::begin_serving`].
    pub fn end_serving(&mut self) {
        self.is_serving = false;
    }

    /// Returns whether the commands of blocked clients are being tried for keys of this core.
    #[inline]
    pub fn has_trials(&self) -> bool {
        !self.trials.is_empty()
    }

    /// Returns the slot whose clients are being served. Their commands pass its lock.
    pub fn served_slot(&self) -> Option<Slot> {
        self.served_slot
    }

    /// Sets what [`Blocked::served_slot`] returns.
    pub fn set_served_slot(&mut self, slot: Option<Slot>) {
        self.served_slot = slot;
    }

    /// The ticket at this place of a queue is claimed from another core.
    pub fn begin_claim(&mut self, slot: Slot, place: u64) {
        self.claims.insert(slot, place);
    }

    /// The claim for a slot is answered. Returns the place of its ticket.
    pub fn end_claim(&mut self, slot: Slot) -> u64 {
        self.claims.remove(&slot).expect("it was claimed")
    }

    /// The command of the ticket at this place of a key's queue is sent away to be tried.
    pub fn begin_trial(&mut self, slot: Slot, key: WaitedKey, wait: WaitId, place: u64) {
        self.trials.push(Trial { slot, key, wait, place, is_over: false });
    }

    /// The command of a wait has been tried, or its client is gone.
    pub fn end_trial(&mut self, key: &WaitedKey, wait: WaitId) {
        if let Some(trial) = self.trials.iter_mut().find(|trial| trial.wait == wait && trial.key == *key) {
            trial.is_over = true;
        }
    }

    /// Whether the tickets of a key wait for a trial.
    pub fn is_on_trial(&self, key: &WaitedKey) -> bool {
        self.trials.iter().any(|trial| trial.key == *key)
    }

    /// Returns the slots with keys whose tickets wait for a trial.
    pub fn slots_on_trial(&self) -> impl Iterator<Item = Slot> + '_ {
        self.trials.iter().map(|trial| trial.slot)
    }

    /// Takes out a trial that is over, of a slot that `is_free`. Returns its key, and the place behind which serving goes on.
    pub fn poll_tried(&mut self, is_free: impl Fn(Slot) -> bool) -> Option<(Slot, WaitedKey, u64)> {
        let at = self.trials.iter().position(|trial| trial.is_over && is_free(trial.slot))?;
        let Trial { slot, key, place, .. } = self.trials.remove(at);
        Some((slot, key, place))
    }
}

fn poll_due(times: &mut BTreeSet<(u64, ConnId)>, now_ms: u64) -> Option<ConnId> {
    times.first().filter(|(at, _)| *at <= now_ms)?;
    times.pop_first().map(|(_, conn)| conn)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waits_end_in_the_order_of_their_deadlines() {
        let mut blocked = Blocked::default();
        for (conn, until_ms) in [(1, Some(30)), (2, Some(10)), (3, None), (4, Some(20))] {
            blocked.add_deadline(ConnId(conn), until_ms);
        }
        blocked.remove_deadline(ConnId(4), Some(20));
        assert_eq!((blocked.poll_timed_out(9), blocked.count_timed()), (None, 2));
        assert_eq!([(); 3].map(|()| blocked.poll_timed_out(30)), [Some(ConnId(2)), Some(ConnId(1)), None]);
    }

    #[test]
    fn a_key_is_on_trial_until_the_trial_is_over_and_its_slot_is_free() {
        let (slot, key) = (slot::slot_of(b"q"), WaitedKey { db: 0, key: b"q".to_vec() });
        let wait = |number| WaitId { conn: ConnId(1), number };
        let mut blocked = Blocked::default();
        blocked.begin_trial(slot, key.clone(), wait(1), 7);
        blocked.end_trial(&key, wait(2));
        assert_eq!(blocked.poll_tried(|_| true), None, "that was another wait of the client");
        blocked.end_trial(&key, wait(1));
        assert!(blocked.poll_tried(|_| false).is_none() && blocked.is_on_trial(&key));
        assert_eq!(blocked.poll_tried(|_| true), Some((slot, key, 7)));
        assert!(blocked.is_settled());
    }
}
