//! Clients that wait for keys of one core's slots (rule R7).
//!
//! ```text
//!     slot -> (database, key) -> tickets, oldest first          the client's batch stays at its own core
//!     touched key with tickets -> ready, in the order of touching
//! ```
//!
//! 1. A ticket keeps its place until its client is served or gives up: a try that finds nothing is no
//!    reason to lose it.
//! 2. A ticket may be stale for a moment, when its client was served for another key or its time is over:
//!    a core that claims it learns so at the client's own core.
//! 3. Tickets of a client are found by its connection and the number of its wait, never by place.
//!
//! Not here: claims (`blocking/tickets.rs`), and serving (`core/blocking.rs`). Pure: no time, no messages.

mod queue;

use crate::ids::ConnId;
use keyspace::ValueType;
use queue::Queue;
use slot::Slot;
use std::collections::{HashMap, HashSet, VecDeque};
use std::sync::Arc;

/// One client's wait, unique in the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct WaitId {
    /// The connection.
    pub conn: ConnId,
    /// The number of the wait: a client has one after the other.
    pub number: u64,
}

/// A client's place in the queue of a key.
#[derive(Clone, Debug)]
pub struct Ticket {
    /// Whose.
    pub wait: WaitId,
    /// The core that owns the connection.
    pub origin: u8,
    /// The type of value that the client waits for.
    pub wants: ValueType,
    /// The client also wants to know when the key is deleted.
    pub on_deletion: bool,
    /// See [`commands::Wait::group`].
    pub group: Option<Arc<[u8]>>,
}

/// A key of a database.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct WaitedKey {
    /// The database.
    pub db: u16,
    /// The name.
    pub key: Vec<u8>,
}

impl WaitedKey {
    /// Returns about how many bytes the wait of one client for this key takes, here and in its batch.
    pub fn memory(&self) -> usize {
        2 * (size_of::<(WaitedKey, Queue)>() + self.key.len()) + 2 * size_of::<(Slot, WaitedKey)>()
    }
}

/// The waiters of one core's slots.
#[derive(Debug, Default)]
pub struct Waiters {
    slots: HashMap<Slot, HashMap<WaitedKey, Queue>>,
    ready: VecDeque<(Slot, WaitedKey)>,
    /// The keys of `ready`.
    are_ready: HashSet<WaitedKey>,
    next_place: u64,
    /// The keyspace's count of replacements, when all keys were last touched.
    replacements: u64,
}

impl Waiters {
    /// Whether anybody waits for a key of this slot.
    pub fn has_slot(&self, slot: Slot) -> bool {
        self.slots.contains_key(&slot)
    }

    /// Puts a ticket at the end of a key's queue. One that has a place there keeps it.
    pub fn register(&mut self, slot: Slot, key: WaitedKey, ticket: Ticket) {
        let queue = self.slots.entry(slot).or_default().entry(key).or_default();
        self.next_place += u64::from(queue.add(self.next_place, ticket));
    }

    /// Takes a client out of a key's queue. Whether the slot has no waiters any more.
    pub fn unregister(&mut self, slot: Slot, key: &WaitedKey, wait: WaitId) -> bool {
        let Some(keys) = self.slots.get_mut(&slot) else { return true };
        if let Some(queue) = keys.get_mut(key) {
            queue.remove(wait);
            if queue.first_from(0).is_none() {
                keys.remove(key);
            }
        }
        let empty = keys.is_empty();
        if empty {
            self.slots.remove(&slot);
        }
        empty
    }

    /// Notes that a key was touched, if somebody waits for it.
    pub fn touch(&mut self, slot: Slot, key: WaitedKey) {
        let waited = self.slots.get(&slot).is_some_and(|keys| keys.contains_key(&key));
        if waited && self.are_ready.insert(key.clone()) {
            self.ready.push_back((slot, key));
        }
    }

    /// The key that was touched first and is not served yet, of those that `passes` allows.
    pub fn next_ready(&mut self, passes: impl Fn(Slot, &WaitedKey) -> bool) -> Option<(Slot, WaitedKey)> {
        let at = self.ready.iter().position(|(slot, key)| passes(*slot, key))?;
        let (slot, key) = self.ready.remove(at)?;
        self.are_ready.remove(&key);
        Some((slot, key))
    }

    /// Whether a key with waiters was touched.
    pub fn has_ready(&self) -> bool {
        !self.ready.is_empty()
    }

    /// The first ticket of a key's queue behind a place, with its own place.
    pub fn after(&self, slot: Slot, key: &WaitedKey, place: Option<u64>) -> Option<(u64, Ticket)> {
        let queue = self.slots.get(&slot)?.get(key)?;
        let from = place.map_or(0, |place| place + 1);
        queue.first_from(from).map(|(place, ticket)| (place, ticket.clone()))
    }

    /// Whether somebody wants to know when this key is gone.
    pub fn wants_deletion(&self, slot: Slot, key: &WaitedKey) -> bool {
        self.slots.get(&slot).and_then(|keys| keys.get(key)).is_some_and(Queue::wants_deletion)
    }

    /// Takes out the waiters of the slots that leave for another core.
    pub fn split_off(&mut self, leaves: impl Fn(Slot) -> bool) -> Waiters {
        let (ready, staying): (VecDeque<_>, _) = self.ready.drain(..).partition(|(slot, _)| leaves(*slot));
        self.ready = staying;
        Waiters {
            slots: self.slots.extract_if(|slot, _| leaves(*slot)).collect(),
            are_ready: ready.iter().filter_map(|(_, key)| self.are_ready.take(key)).collect(),
            ready,
            ..*self
        }
    }

    /// Adds the waiters of slots that have come from another core. Later tickets stand behind theirs.
    pub fn merge(&mut self, other: Waiters) {
        self.slots.extend(other.slots);
        self.ready.extend(other.ready);
        self.are_ready.extend(other.are_ready);
        self.next_place = self.next_place.max(other.next_place);
    }

    /// Keys with waiters, and those among them of which somebody wants to know when they go.
    pub fn count_keys(&self) -> (u64, u64) {
        let queues = self.slots.values().flat_map(HashMap::values);
        queues.fold((0, 0), |(all, some), queue| (all + 1, some + u64::from(queue.wants_deletion())))
    }

    /// Touches all keys, those of the oldest waiters first, if FLUSHALL, SWAPDB or the like have raised the keyspace's count.
    pub fn follow_replacements(&mut self, replacements: u64) {
        if std::mem::replace(&mut self.replacements, replacements) == replacements {
            return;
        }
        let mut all: Vec<(u64, Slot, WaitedKey)> = Vec::new();
        for (slot, keys) in &self.slots {
            let oldest = |queue: &Queue| queue.first_from(0).map_or(0, |(place, _)| place);
            all.extend(keys.iter().map(|(key, queue)| (oldest(queue), *slot, key.clone())));
        }
        all.sort_unstable();
        all.into_iter().for_each(|(_, slot, key)| self.touch(slot, key));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ticket(conn: u64) -> Ticket {
        let wait = WaitId { conn: ConnId(conn), number: 1 };
        Ticket { wait, origin: 0, wants: ValueType::List, on_deletion: false, group: None }
    }

    fn key(name: &str) -> WaitedKey {
        WaitedKey { db: 0, key: name.as_bytes().to_vec() }
    }

    #[test]
    fn the_oldest_comes_first_and_a_place_is_kept() {
        let slot = slot::slot_of(b"a");
        let mut waiters = Waiters::default();
        for conn in [3, 1, 2] {
            waiters.register(slot, key("a"), ticket(conn));
        }
        waiters.register(slot, key("a"), ticket(3)); // tried, found nothing
        let mut order = Vec::new();
        let mut place = None;
        while let Some((at, ticket)) = waiters.after(slot, &key("a"), place) {
            order.push(ticket.wait.conn.0);
            place = Some(at);
        }
        assert_eq!(order, [3, 1, 2]);
        assert!(!waiters.unregister(slot, &key("a"), ticket(3).wait));
        assert_eq!(waiters.after(slot, &key("a"), None).unwrap().1.wait.conn, ConnId(1));
        assert!(!waiters.unregister(slot, &key("a"), ticket(1).wait));
        assert!(waiters.unregister(slot, &key("a"), ticket(2).wait));
        assert!(waiters.slots.is_empty());
    }

    #[test]
    fn only_waited_keys_become_ready_and_each_once() {
        let (a, b) = (slot::slot_of(b"a"), slot::slot_of(b"b"));
        let mut waiters = Waiters::default();
        waiters.register(a, key("a"), ticket(1));
        waiters.register(b, key("b"), ticket(2));
        for (slot, name) in [(b, "b"), (a, "a"), (b, "b"), (a, "x")] {
            waiters.touch(slot, key(name));
        }
        assert_eq!(waiters.next_ready(|slot, _| slot != b), Some((a, key("a"))));
        assert_eq!(waiters.next_ready(|_, _| true), Some((b, key("b"))));
        assert_eq!(waiters.next_ready(|_, _| true), None);
    }
}
