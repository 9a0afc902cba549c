//! A group of consumers, and the entries that they have yet to acknowledge.
//!
//! ```text
//!     pending    id -> delivery time | deliveries | consumer      of the whole group
//!     consumers  number -> name | seen | active | its pending ids
//!     names      name -> number                                   in the order that clients see
//! ```
//!
//! 1. A pending id is in the group's list and in the list of the consumer that is named there, and in no
//!    other.
//! 2. No two consumers have the same number. 0 stands for no consumer: only while a payload is being restored, or while XCLAIM FORCE
//!    makes an entry pending.
//! 3. "Seen" is the time at which a consumer last asked for entries, and "active" the time at which it
//!    last got some, if it ever did.
//! 4. Deleting a consumer is the only operation that may look at all pending entries, which takes some 7
//!    ns for each. Only the first read with CLAIM takes longer: it sorts them (`idle.rs`).
//! 5. Entries that XNACK has released belong to a consumer with a reserved name, [`RELEASED`], which clients do not see. So
//!    every file format and every replica can hold them.
//!
//! Not here: whether the entries still exist (`delivery.rs`).

use super::id::StreamId;
use super::id_map::{IdMap, Pairs};
use super::idle::{Idle, Place};
use crate::footprint::{of_shared, of_tree};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The name of the consumer that has the released entries. It stands in files, and must never change.
pub const RELEASED: &[u8] = b"ringslot:released";
/// The highest number of deliveries. XNACK with FATAL sets it, and further deliveries leave it.
pub const MOST_DELIVERIES: u64 = i64::MAX as u64;

/// A consumer of one group.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct ConsumerId(u32);

const NOBODY: ConsumerId = ConsumerId(0);

/// What a group knows of a pending entry.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pending {
    pub(super) delivery_time: i64,
    pub(super) delivery_count: u64,
    pub(super) consumer: ConsumerId,
    /// The number of the delivery in its group, which wraps around. It orders the deliveries of one millisecond.
    turn: u32,
}

impl Pending {
    pub(super) fn new(consumer: ConsumerId, delivery_time: i64, delivery_count: u64) -> Pending {
        Pending { delivery_time, delivery_count, consumer, turn: 0 }
    }

    /// Returns the number of deliveries after one more.
    pub(super) fn next_count(delivery_count: u64) -> u64 {
        delivery_count.wrapping_add(u64::from(delivery_count != MOST_DELIVERIES))
    }

    fn place(&self, id: StreamId, released: Option<ConsumerId>) -> Place {
        let is_owned = Some(self.consumer) != released;
        Place { is_owned, delivery_time: self.delivery_time, turn: self.turn, id }
    }
}

/// A group.
#[derive(Clone, Debug)]
pub struct Group {
    last_id: StreamId,
    entries_read: Option<u64>,
    pending: IdMap<Pending>,
    consumers: BTreeMap<ConsumerId, Consumer>,
    names: BTreeMap<Arc<[u8]>, ConsumerId>,
    last_consumer: u32,
    last_turn: u32,
    /// The consumer with the name [`RELEASED`].
    released: Option<ConsumerId>,
    idle: Option<Idle>,
    /// The bytes of heap of the consumers.
    consumers_heap: usize,
}

/// A consumer of a group.
#[derive(Clone, Debug)]
pub struct Consumer {
    name: Arc<[u8]>,
    seen_time: i64,
    active_time: Option<i64>,
    pending: IdMap<()>,
}

impl Consumer {
    /// Returns the name.
    pub fn name(&self) -> &[u8] {
        &self.name
    }

    /// Returns the time at which the consumer last asked for entries.
    pub fn seen_time(&self) -> i64 {
        self.seen_time
    }

    /// Returns the time at which the consumer last got an entry, if it ever did.
    pub fn active_time(&self) -> Option<i64> {
        self.active_time
    }

    /// Returns how many entries the consumer has yet to acknowledge.
    pub fn pending_len(&self) -> usize {
        self.pending.len()
    }

    /// Returns the ids of the pending entries, in order.
    pub fn pending_ids(&self) -> impl Iterator<Item = StreamId> + '_ {
        self.pending.range(StreamId::MIN).map(|(id, ())| id)
    }

    fn heap(&self) -> usize {
        of_shared(self.name.len()) + self.pending.memory()
    }
}

/// A pending entry, as clients see it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Delivery<'a> {
    /// The id of the entry.
    pub id: StreamId,
    /// The name of the consumer. It is empty while a payload has not given it.
    pub consumer: &'a [u8],
    /// The time of the last delivery.
    pub delivery_time: i64,
    /// The number of deliveries.
    pub delivery_count: u64,
}

impl Delivery<'_> {
    /// Returns whether the entry waits for any consumer, because XNACK has released it.
    pub fn is_released(&self) -> bool {
        self.consumer == RELEASED
    }
}

impl Group {
    pub(super) fn new(last_id: StreamId, entries_read: Option<u64>) -> Group {
        Group {
            last_id,
            entries_read,
            pending: IdMap::default(),
            consumers: BTreeMap::new(),
            names: BTreeMap::new(),
            last_consumer: 0,
            last_turn: 0,
            released: None,
            idle: None,
            consumers_heap: 0,
        }
    }

    /// Returns the last id that was delivered to any consumer.
    pub fn last_id(&self) -> StreamId {
        self.last_id
    }

    /// Returns the position of that id among all entries ever added, if it is known.
    pub fn entries_read(&self) -> Option<u64> {
        self.entries_read
    }

    /// Sets the last id and the read counter (XGROUP SETID).
    pub fn set_id(&mut self, last_id: StreamId, entries_read: Option<u64>) {
        self.last_id = last_id;
        self.entries_read = entries_read;
    }

    /// Raises the last id to this one, but never lowers it (LASTID of XCLAIM). Returns whether it was
    /// raised.
    pub fn advance_to(&mut self, last_id: StreamId) -> bool {
        let up = last_id > self.last_id;
        self.last_id = self.last_id.max(last_id);
        up
    }

    /// Returns how many entries are pending.
    pub fn pending_len(&self) -> usize {
        self.pending.len()
    }

    /// Returns the lowest and the highest pending id.
    pub fn pending_span(&self) -> Option<(StreamId, StreamId)> {
        Some((self.pending.first()?, self.pending.last()?))
    }

    /// Returns the pending entries from `start` to `end`, of one consumer or of all.
    pub fn pending(&self, start: StreamId, end: StreamId, of: Option<ConsumerId>) -> Deliveries<'_> {
        let pairs = match of {
            None => Whose::All(self.pending.range(start)),
            Some(consumer) => match self.consumers.get(&consumer) {
                Some(consumer) => Whose::One(consumer.pending.range(start)),
                None => Whose::Nobody,
            },
        };
        Deliveries { group: self, pairs, end }
    }

    /// Returns the pending entry with this id.
    pub fn pending_one(&self, id: StreamId) -> Option<Delivery<'_>> {
        self.pending.get(id).map(|pending| self.delivery(id, pending))
    }

    /// Returns whether the entry with this id is pending.
    pub fn is_pending(&self, id: StreamId) -> bool {
        self.pending.get(id).is_some()
    }

    /// Returns how many pending entries are released, or `None` if none ever was.
    pub fn released_len(&self) -> Option<usize> {
        self.released.map(|released| self.consumers[&released].pending_len())
    }

    /// Returns whether the group is read with CLAIM, and how many entries such a read may get some time.
    pub fn claimable_len(&self) -> Option<usize> {
        self.idle.as_ref().map(|idle| idle.0.len())
    }

    /// Returns the number of consumers that clients see.
    pub fn visible_len(&self) -> usize {
        self.names.len() - usize::from(self.released.is_some())
    }

    /// Returns the consumers that clients see, in the order of their names.
    pub fn visible(&self) -> impl Iterator<Item = (ConsumerId, &Consumer)> {
        self.consumers().filter(|(id, _)| Some(*id) != self.released)
    }

    /// Returns all consumers in the order of their names.
    pub fn consumers(&self) -> impl ExactSizeIterator<Item = (ConsumerId, &Consumer)> {
        self.names.values().map(|id| (*id, &self.consumers[id]))
    }

    /// Returns the consumer with this name.
    pub fn consumer(&self, name: &[u8]) -> Option<ConsumerId> {
        self.names.get(name).copied()
    }

    /// Returns the state of a consumer.
    pub fn consumer_state(&self, id: ConsumerId) -> Option<&Consumer> {
        self.consumers.get(&id)
    }

    /// Creates a consumer, unless there is one with this name (XGROUP CREATECONSUMER).
    pub fn create_consumer(&mut self, name: &[u8], now: i64) -> Option<ConsumerId> {
        if self.names.contains_key(name) {
            return None;
        }
        let id = loop {
            self.last_consumer = self.last_consumer.wrapping_add(1);
            let id = ConsumerId(self.last_consumer);
            if id != NOBODY && !self.consumers.contains_key(&id) {
                break id;
            }
        };
        if name == RELEASED {
            self.released = Some(id);
        }
        let name: Arc<[u8]> = name.into();
        let consumer =
            Consumer { name: name.clone(), seen_time: now, active_time: None, pending: IdMap::default() };
        self.consumers_heap += consumer.heap();
        self.consumers.insert(id, consumer);
        self.names.insert(name, id);
        Some(id)
    }

    /// Notes that a consumer asks for entries now, and creates it if there is none with this name.
    /// Returns it, and whether it is new.
    pub fn see_consumer(&mut self, name: &[u8], now: i64) -> (ConsumerId, bool) {
        match self.consumer(name) {
            Some(id) => {
                self.consumers.get_mut(&id).expect("a name has a consumer").seen_time = now;
                (id, false)
            }
            None => (self.create_consumer(name, now).expect("the name is free"), true),
        }
    }

    /// Removes a consumer and its pending entries (XGROUP DELCONSUMER). Returns how many of these there
    /// were.
    pub fn delete_consumer(&mut self, name: &[u8]) -> Option<usize> {
        let id = self.names.remove(name)?;
        let consumer = self.consumers.remove(&id).expect("a name has a consumer");
        self.consumers_heap -= consumer.heap();
        let gone = consumer.pending.len();
        if let Some(Idle(places)) = &mut self.idle {
            for id in consumer.pending_ids() {
                let pending = self.pending.get(id).expect("what a consumer has is pending");
                places.remove(&pending.place(id, self.released));
            }
        }
        self.released.take_if(|released| *released == id);
        // One look-up costs about as much as passing over thirty entries.
        if gone > self.pending.len() / 32 {
            self.pending.retain(|_, pending| pending.consumer != id);
        } else {
            for id in consumer.pending_ids() {
                self.pending.remove(id);
            }
        }
        Some(gone)
    }

    /// Removes a pending entry (XACK). Returns whether there was one with this id.
    pub fn acknowledge(&mut self, id: StreamId) -> bool {
        let Some(pending) = self.pending.remove(id) else { return false };
        if let Some(Idle(places)) = &mut self.idle {
            places.remove(&pending.place(id, self.released));
        }
        self.change_ids(pending.consumer, |ids| {
            ids.remove(id);
        });
        true
    }

    /// Makes an entry pending for any consumer, behind those that were released before (XNACK).
    pub fn release(&mut self, id: StreamId, delivery_count: u64) {
        let released = self.released.or_else(|| self.create_consumer(RELEASED, 0)).expect("the name is free");
        self.assign(id, Pending::new(released, 0, delivery_count));
    }

    /// Returns the bytes of heap that the group takes.
    pub fn memory(&self) -> usize {
        of_tree::<ConsumerId, Consumer>(self.consumers.len())
            + of_tree::<Arc<[u8]>, ConsumerId>(self.names.len())
            + self.pending.memory()
            + self.consumers_heap
            + self.idle.as_ref().map_or(0, Idle::memory)
    }

    /// Panics unless invariants 1, 2 and 5, those of the lists of ids, and the sums hold. The index of idle entries has only
    /// pending ones, each at its place.
    pub(super) fn check_invariants(&self) {
        self.pending.check_invariants();
        assert!(self.is_owned() && self.names.len() == self.consumers.len());
        for (&number, consumer) in &self.consumers {
            consumer.pending.check_invariants();
            assert!(number != NOBODY && self.consumer(&consumer.name) == Some(number));
            let is_its = |id| self.pending.get(id).is_some_and(|pending| pending.consumer == number);
            assert!(consumer.pending_ids().all(is_its), "{number:?} has an entry that is not its own");
        }
        assert_eq!(self.released, self.consumer(RELEASED));
        assert_eq!(self.consumers_heap, self.consumers.values().map(Consumer::heap).sum());
        for place in self.idle.iter().flat_map(|Idle(places)| places) {
            assert_eq!(
                self.pending.get(place.id).map(|pending| pending.place(place.id, self.released)),
                Some(*place)
            );
        }
    }

    /// Frees pieces, one for each step. Returns whether nothing is left.
    pub(super) fn dismantle(&mut self, steps: &mut usize) -> bool {
        if self.idle.as_mut().is_some_and(|idle| !idle.dismantle(steps)) {
            return false;
        }
        let before = self.pending.chunks();
        let done = self.pending.dismantle(*steps);
        *steps -= before - self.pending.chunks();
        if !done {
            return false;
        }
        while let Some(mut consumer) = self.consumers.first_entry() {
            if *steps == 0 {
                return false;
            }
            let (heap, chunks) = (consumer.get().heap(), consumer.get().pending.chunks());
            let done = consumer.get_mut().pending.dismantle(*steps);
            *steps -= chunks - consumer.get().pending.chunks();
            self.consumers_heap = self.consumers_heap + consumer.get().heap() - heap;
            if !done {
                return false;
            }
            let consumer = consumer.remove();
            self.consumers_heap -= consumer.heap();
            self.names.remove(&consumer.name);
            *steps = steps.saturating_sub(1);
        }
        true
    }

    /// Returns the pending entry that has been idle for the longest time, of those that `exists` accepts.
    pub(super) fn most_idle(&mut self, exists: impl Fn(StreamId) -> bool) -> Option<(StreamId, Pending)> {
        let Group { idle, pending, released, .. } = self;
        let all = || pending.range(StreamId::MIN).map(|(id, pending)| pending.place(id, *released));
        let Idle(places) = idle.get_or_insert_with(|| Idle(all().collect()));
        while !exists(places.first()?.id) {
            places.pop_first();
        }
        let id = places.first()?.id;
        Some((id, *pending.get(id).expect("the index has only pending entries")))
    }

    /// Returns how many deliveries the group has made after this one, if that was not long ago.
    pub(super) fn deliveries_since(&self, pending: &Pending) -> usize {
        self.last_turn.wrapping_sub(pending.turn) as usize
    }

    pub(super) fn pending_copy(&self, id: StreamId) -> Option<Pending> {
        self.pending.get(id).copied()
    }

    pub(super) fn first_pending_from(&self, id: StreamId) -> Option<(StreamId, Pending)> {
        self.pending.first_from(id).map(|(id, pending)| (id, *pending))
    }

    /// Returns the first pending id of a consumer at or above this one.
    pub(super) fn first_of_from(&self, consumer: ConsumerId, id: StreamId) -> Option<StreamId> {
        self.consumers.get(&consumer)?.pending.first_from(id).map(|(id, ())| id)
    }

    /// Makes an entry pending with a consumer, and removes it from the one that had it before.
    pub(super) fn assign(&mut self, id: StreamId, new: Pending) {
        self.last_turn = self.last_turn.wrapping_add(1);
        let new = Pending { turn: self.last_turn, ..new };
        let old = self.pending.insert(id, new);
        if let Some(Idle(places)) = &mut self.idle {
            if let Some(old) = old {
                places.remove(&old.place(id, self.released));
            }
            places.insert(new.place(id, self.released));
        }
        let old = old.map_or(NOBODY, |old| old.consumer);
        if old == new.consumer {
            return;
        }
        self.change_ids(old, |ids| {
            ids.remove(id);
        });
        self.change_ids(new.consumer, |ids| {
            ids.insert(id, ());
        });
    }

    pub(super) fn set_active(&mut self, consumer: ConsumerId, now: i64) {
        if let Some(consumer) = self.consumers.get_mut(&consumer) {
            consumer.active_time = Some(now);
        }
    }

    pub(super) fn delivery(&self, id: StreamId, pending: &Pending) -> Delivery<'_> {
        let consumer = self.consumers.get(&pending.consumer).map_or(&[][..], |consumer| consumer.name());
        Delivery {
            id,
            consumer,
            delivery_time: pending.delivery_time,
            delivery_count: pending.delivery_count,
        }
    }

    fn change_ids(&mut self, consumer: ConsumerId, change: impl FnOnce(&mut IdMap<()>)) {
        if let Some(consumer) = self.consumers.get_mut(&consumer) {
            let before = consumer.pending.memory();
            change(&mut consumer.pending);
            self.consumers_heap = self.consumers_heap + consumer.pending.memory() - before;
        }
    }
}

// These functions restore a group from a payload. Each returns whether its arguments can be true.
impl Group {
    /// Adds a pending entry, which has no consumer yet.
    pub fn restore_pending(&mut self, id: StreamId, delivery_time: i64, delivery_count: u64) -> bool {
        self.pending.insert(id, Pending::new(NOBODY, delivery_time, delivery_count)).is_none()
    }

    /// Adds a consumer.
    pub fn restore_consumer(
        &mut self,
        name: &[u8],
        seen_time: i64,
        active_time: Option<i64>,
    ) -> Option<ConsumerId> {
        let id = self.create_consumer(name, seen_time)?;
        self.consumers.get_mut(&id).expect("just created").active_time = active_time;
        Some(id)
    }

    /// Gives a pending entry its consumer. Each entry may get one once.
    pub fn restore_owner(&mut self, consumer: ConsumerId, id: StreamId) -> bool {
        match self.pending_copy(id) {
            Some(pending) if pending.consumer == NOBODY => {
                self.assign(id, Pending { consumer, ..pending });
                true
            }
            _ => false,
        }
    }

    /// Returns whether every pending entry has its consumer. It must be so once all owners were restored.
    pub fn is_owned(&self) -> bool {
        self.consumers.values().map(Consumer::pending_len).sum::<usize>() == self.pending.len()
    }
}

/// Pending entries in the order of their ids.
#[derive(Clone, Debug)]
pub struct Deliveries<'a> {
    group: &'a Group,
    pairs: Whose<'a>,
    end: StreamId,
}

#[derive(Clone, Debug)]
enum Whose<'a> {
    All(Pairs<'a, Pending>),
    One(Pairs<'a, ()>),
    Nobody,
}

impl<'a> Iterator for Deliveries<'a> {
    type Item = Delivery<'a>;

    fn next(&mut self) -> Option<Delivery<'a>> {
        let (id, pending) = match &mut self.pairs {
            Whose::All(pairs) => pairs.next()?,
            Whose::One(pairs) => {
                let (id, ()) = pairs.next()?;
                (id, self.group.pending.get(id).expect("what a consumer has is pending"))
            }
            Whose::Nobody => return None,
        };
        (id <= self.end).then(|| self.group.delivery(id, pending))
    }
}

#[cfg(test)]
mod tests {
    use crate::stream::{Limits, NewId, Stream, StreamId};

    #[test]
    fn a_read_claims_each_entry_once_when_the_numbers_of_deliveries_wrap_around() {
        let mut stream = Stream::new();
        for _ in 0..3 {
            let limits = Limits { node_bytes: 0, node_entries: 4 };
            stream.add(NewId::Auto, [(&b"f"[..], &b"v"[..])].into_iter(), limits, 1).unwrap();
        }
        stream.create_group(b"g", StreamId::MIN, None);
        let (consumer, _) = stream.group_mut(b"g").unwrap().see_consumer(b"c", 1);
        stream.read_new(b"g", consumer, 0, false, 1, drop);
        stream.group_mut(b"g").unwrap().last_turn = u32::MAX - 1;
        assert_eq!(stream.read_idle(b"g", consumer, 0, 100, 2, |_| {}), 3);
    }

    #[test]
    fn consumers_get_free_numbers_when_these_wrap_around() {
        let mut group = super::Group::new(StreamId::MIN, None);
        let first = group.create_consumer(b"first", 0);
        group.last_consumer = u32::MAX;
        assert_ne!(group.create_consumer(b"second", 0), first);
        group.check_invariants();
    }
}
