//! What a stream remembers of its producers, so that a message which is sent twice is added once (XADD with IDMP).
//!
//! ```text
//!     producers   name -> messages, oldest first: message id -> id of its entry
//!     by age      time of a producer's oldest entry, name          the order in which messages are forgotten
//! ```
//!
//! 1. A producer has at least one message, and at most [`Window::size`]. One more displaces the oldest.
//! 2. The time of a message is the time in the id of its entry. So all nodes and files agree on it.
//! 3. A message whose time is over is never found, whether it has been removed or not.
//! 4. A message outlives its entry: XDEL and trimming do not change what is here.

use super::id::StreamId;
use crate::footprint::{allocated, of_shared, of_tree};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::{Bound, RangeInclusive};
use std::sync::Arc;

/// Messages are remembered for so much longer than the window says. Redis forgets them up to a second late, and as a
/// replica it drops an entry whose message it still knows.
const GRACE_MS: u64 = 1_200;

/// How long messages are remembered, and how many of each producer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Window {
    /// The time in seconds.
    pub duration_s: u64,
    /// The number of messages.
    pub size: u64,
}

impl Window {
    /// The window of a server whose configuration names none.
    pub const DEFAULT: Window = Window { duration_s: 100, size: 100 };
    /// The possible durations.
    pub const DURATIONS: RangeInclusive<u64> = 1..=86_400;
    /// The possible sizes.
    pub const SIZES: RangeInclusive<u64> = 1..=10_000;

    /// Returns whether the duration and the size are possible.
    pub fn is_valid(self) -> bool {
        Window::DURATIONS.contains(&self.duration_s) && Window::SIZES.contains(&self.size)
    }

    /// Returns the last time at which a message is remembered whose entry has this time.
    fn end(self, entry_ms: u64) -> u64 {
        entry_ms.saturating_add(self.duration_s * 1000 + GRACE_MS)
    }
}

/// The messages of one producer.
#[derive(Debug, Default)]
pub struct Producer {
    order: VecDeque<(Arc<[u8]>, StreamId)>,
    entries: BTreeMap<Arc<[u8]>, StreamId>,
}

impl Clone for Producer {
    /// Returns a copy with the same capacity, so that the sum in a copy of [`Producers`] stays true.
    fn clone(&self) -> Producer {
        let mut order = VecDeque::with_capacity(self.order.capacity());
        order.extend(self.order.iter().cloned());
        Producer { order, entries: self.entries.clone() }
    }
}

impl Producer {
    /// Returns the id of each message with the id of its entry, the oldest first.
    pub fn messages(&self) -> impl ExactSizeIterator<Item = (&[u8], StreamId)> {
        self.order.iter().map(|(message, entry)| (&**message, *entry))
    }

    /// Returns the bytes of heap that the producer takes, without the ids of its messages.
    fn heap(&self) -> usize {
        allocated(self.order.capacity() * size_of::<(Arc<[u8]>, StreamId)>())
            + of_tree::<Arc<[u8]>, StreamId>(self.entries.len())
    }

    fn oldest_ms(&self) -> Option<u64> {
        self.order.front().map(|(_, entry)| entry.ms)
    }
}

/// The producers of a stream.
#[derive(Clone, Debug)]
pub struct Producers {
    window: Window,
    /// How many messages were ever remembered.
    pub added: u64,
    /// How many messages were recognised, and not added again.
    pub duplicates: u64,
    producers: BTreeMap<Arc<[u8]>, Producer>,
    by_age: BTreeSet<(u64, Arc<[u8]>)>,
    messages: usize,
    /// The bytes of heap of producers and messages.
    heap: usize,
}

impl Producers {
    /// Returns the state of a stream that remembers nothing yet. The window must be [valid](Window::is_valid).
    pub fn new(window: Window) -> Producers {
        let (producers, by_age) = Default::default();
        Producers { window, added: 0, duplicates: 0, producers, by_age, messages: 0, heap: 0 }
    }

    /// Returns how long messages are remembered, and how many.
    pub fn window(&self) -> Window {
        self.window
    }

    /// Returns the producers in the order of their names.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&[u8], &Producer)> {
        self.producers.iter().map(|(name, producer)| (&**name, producer))
    }

    /// Returns the first producer whose name is above this one, or the first of all. Writing a payload in steps goes on there.
    pub fn next_after(&self, name: Option<&[u8]>) -> Option<(&Arc<[u8]>, &Producer)> {
        self.producers
            .range::<[u8], _>((name.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded))
            .next()
    }

    /// Returns the number of messages of all producers.
    pub fn messages(&self) -> usize {
        self.messages
    }

    /// Returns the entry that was added for a message, if it is still remembered.
    pub fn find(&self, producer: &[u8], message: &[u8], now_ms: u64) -> Option<StreamId> {
        let entry = *self.producers.get(producer)?.entries.get(message)?;
        (now_ms <= self.window.end(entry.ms)).then_some(entry)
    }

    /// Returns the time after which the next message is to be removed, in unix milliseconds.
    pub fn next_expiry(&self) -> Option<u64> {
        self.by_age.first().map(|(oldest_ms, _)| self.window.end(*oldest_ms))
    }

    /// Returns the bytes of heap that all this takes, itself included.
    pub fn memory(&self) -> usize {
        let count = self.producers.len().max(1);
        let trees = of_tree::<Arc<[u8]>, Producer>(count) + of_tree::<(u64, Arc<[u8]>), ()>(count);
        allocated(size_of::<Producers>()) + trees + self.heap
    }

    /// Remembers the entry of a message, in place of the one that the message had before.
    pub fn record(&mut self, name: &[u8], message: &[u8], entry: StreamId) {
        if let Some(producer) = self.producers.get(name) {
            if producer.entries.contains_key(message) {
                let at = producer.order.iter().position(|(known, _)| **known == *message);
                self.forget(name, at.expect("both have every message"));
            } else if producer.order.len() as u64 >= self.window.size {
                self.forget(name, 0);
            }
        }
        if !self.producers.contains_key(name) {
            let name: Arc<[u8]> = name.into();
            self.heap += of_shared(name.len());
            self.by_age.insert((entry.ms, Arc::clone(&name)));
            self.producers.insert(name, Producer::default());
        }
        let producer = self.producers.get_mut(name).expect("just made");
        let message: Arc<[u8]> = message.into();
        let before = producer.heap();
        self.heap += of_shared(message.len());
        producer.entries.insert(Arc::clone(&message), entry);
        producer.order.push_back((message, entry));
        self.heap += producer.heap() - before;
        self.messages += 1;
        self.added = self.added.wrapping_add(1);
    }

    /// Removes up to `most` messages whose time is over. Returns how many it has removed.
    pub fn expire(&mut self, now_ms: u64, most: usize) -> usize {
        let mut removed = 0;
        while removed < most && self.next_expiry().is_some_and(|end| end < now_ms) && self.forget_oldest() {
            removed += 1;
        }
        removed
    }

    /// Panics unless rule 1 and the sums hold, and both indexes agree with the order of each producer.
    pub(super) fn check_invariants(&self) {
        let (mut messages, mut heap) = (0, 0);
        for (name, producer) in &self.producers {
            let Producer { order, entries } = producer;
            assert!((1..=self.window.size).contains(&(order.len() as u64)));
            assert!(entries.len() == order.len() && *entries == order.iter().cloned().collect());
            assert!(self.by_age.contains(&(order[0].1.ms, Arc::clone(name))));
            messages += order.len();
            heap += of_shared(name.len()) + producer.heap();
            heap += entries.keys().map(|message| of_shared(message.len())).sum::<usize>();
        }
        assert_eq!((self.by_age.len(), self.messages, self.heap), (self.producers.len(), messages, heap));
    }

    /// Removes the oldest message. Returns false if there is none.
    pub(super) fn forget_oldest(&mut self) -> bool {
        let oldest = self.by_age.first().map(|(_, name)| Arc::clone(name));
        oldest.inspect(|name| self.forget(name, 0)).is_some()
    }

    /// Removes the message at this place in a producer's order, and the producer with its last message.
    fn forget(&mut self, name: &[u8], at: usize) {
        let name = Arc::clone(self.producers.get_key_value(name).expect("the caller has found it").0);
        let producer = self.producers.get_mut(&name).expect("just seen");
        self.by_age.remove(&(producer.oldest_ms().expect("rule 1"), Arc::clone(&name)));
        self.heap -= producer.heap();
        let (message, _) = producer.order.remove(at).expect("the caller has found it");
        producer.entries.remove(&message);
        if producer.order.len() < producer.order.capacity() / 4 {
            producer.order.shrink_to_fit();
        }
        self.heap -= of_shared(message.len());
        self.messages -= 1;
        match producer.oldest_ms() {
            Some(oldest_ms) => {
                self.heap += producer.heap();
                self.by_age.insert((oldest_ms, name));
            }
            None => {
                self.heap -= of_shared(name.len());
                self.producers.remove(&name);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WINDOW: Window = Window { duration_s: 1, size: 3 };

    #[test]
    fn messages_expire_in_steps_and_give_their_memory_back() {
        let mut producers = Producers::new(WINDOW);
        let empty = producers.memory();
        for number in 0..10u8 {
            producers.record(&[number % 5], &[number], StreamId::new(100 + u64::from(number), 0));
        }
        let end = WINDOW.end(100);
        assert_eq!(producers.next_expiry(), Some(end));
        assert_eq!(
            [end, end + 1].map(|now| producers.find(&[0], &[0], now)),
            [Some(StreamId::new(100, 0)), None]
        );
        assert_eq!([(); 3].map(|()| producers.expire(end + 7, 4)), [4, 3, 0]);
        assert_eq!((producers.iter().len(), producers.messages(), producers.added), (3, 3, 10));
        assert_eq!(producers.expire(u64::MAX, 100), 3);
        assert_eq!((producers.memory(), producers.next_expiry()), (empty, None));
    }
}
