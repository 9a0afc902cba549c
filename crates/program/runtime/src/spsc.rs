//! A bounded ring with a single producer and a single consumer. Pushed messages become visible at `publish`, once a batch.
//!
//! Not here: which cores have rings to each other (`mesh`).

use cross_core::sleep::Line;
use std::cell::UnsafeCell;
use std::mem::MaybeUninit;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

struct Shared<T> {
    /// Next place to read; written by the consumer only.
    head: Line<AtomicUsize>,
    /// Next place to write; written by the producer only.
    tail: Line<AtomicUsize>,
    /// Whether the producer is gone.
    is_closed: AtomicBool,
    mask: usize,
    places: Box<[UnsafeCell<MaybeUninit<T>>]>,
}

/// The sending end of a ring.
pub struct Producer<T> {
    shared: Arc<Shared<T>>,
    /// Where the next message goes; ahead of the shared tail by what is not yet published.
    tail: usize,
    published: usize,
    /// The consumer's head as last seen, so that the shared line is read only when we seem full.
    head_seen: usize,
}

/// The receiving end of a ring.
pub struct Consumer<T> {
    shared: Arc<Shared<T>>,
    head: usize,
    tail_seen: usize,
}

/// A ring of `capacity` messages, rounded up to a power of two.
pub fn ring<T>(capacity: usize) -> (Producer<T>, Consumer<T>) {
    let capacity = capacity.max(2).next_power_of_two();
    let places = (0..capacity).map(|_| UnsafeCell::new(MaybeUninit::uninit())).collect();
    let shared = Arc::new(Shared {
        head: Line(AtomicUsize::new(0)),
        tail: Line(AtomicUsize::new(0)),
        is_closed: AtomicBool::new(false),
        mask: capacity - 1,
        places,
    });
    (
        Producer { shared: shared.clone(), tail: 0, published: 0, head_seen: 0 },
        Consumer { shared, head: 0, tail_seen: 0 },
    )
}

/// The cells: the only place where a message crosses threads without a lock.
#[allow(unsafe_code)]
mod cells {
    use super::*;

    // SAFETY: a `Shared` hands each message from the one producer to the one consumer (neither end can be
    // cloned), so sharing it between two threads needs no more than that messages may change threads.
    unsafe impl<T: Send> Sync for Shared<T> {}
    // SAFETY: as above; dropping the last handle drops the messages on that thread, which `T: Send` allows.
    unsafe impl<T: Send> Send for Shared<T> {}

    impl<T> Shared<T> {
        /// Writes a message. Callers are `Producer` methods that have checked `index - head < capacity`.
        pub(super) fn write(&self, index: usize, message: T) {
            // SAFETY: the place is free: it is not below the published tail, so the consumer does not
            // look at it, and the head that we saw (Acquire) is past its last use. We are the only producer.
            unsafe { (*self.places[index & self.mask].get()).write(message) };
        }

        /// Takes a message out. Callers are `Consumer::pop` and `drop`, which hold head <= index < tail.
        pub(super) fn read(&self, index: usize) -> T {
            // SAFETY: index is below the tail that was published (Release) after the write and that we loaded
            // (Acquire), and not below head, so the place is initialised and is read once: the caller
            // moves its head past it at once.
            unsafe { (*self.places[index & self.mask].get()).assume_init_read() }
        }
    }
}

impl<T> Drop for Shared<T> {
    fn drop(&mut self) {
        let (head, tail) = (*self.head.0.get_mut(), *self.tail.0.get_mut());
        let mut index = head;
        while index != tail {
            drop(self.read(index));
            index = index.wrapping_add(1);
        }
    }
}

impl<T> Producer<T> {
    /// How many messages the ring holds.
    pub fn capacity(&self) -> usize {
        self.shared.mask + 1
    }

    /// Puts a message into the ring, to be seen by the consumer after [`publish`](Self::publish).
    /// Gives it back where the ring is full.
    pub fn push(&mut self, message: T) -> Result<(), T> {
        if self.tail.wrapping_sub(self.head_seen) == self.capacity() {
            self.head_seen = self.shared.head.0.load(Ordering::Acquire);
            if self.tail.wrapping_sub(self.head_seen) == self.capacity() {
                return Err(message);
            }
        }
        self.shared.write(self.tail, message);
        self.tail = self.tail.wrapping_add(1);
        Ok(())
    }

    /// How many more messages fit at least. Looks at the shared line only where these seem to be few.
    pub fn room(&mut self) -> usize {
        if self.tail.wrapping_sub(self.head_seen) > self.capacity() / 2 {
            self.head_seen = self.shared.head.0.load(Ordering::Acquire);
        }
        self.capacity() - self.tail.wrapping_sub(self.head_seen)
    }

    /// Puts as many messages of the iterator as fit; the rest stays in it. Returns how many went.
    pub fn push_batch(&mut self, messages: &mut impl Iterator<Item = T>) -> usize {
        self.head_seen = self.shared.head.0.load(Ordering::Acquire);
        let room = self.capacity() - self.tail.wrapping_sub(self.head_seen);
        let mut count = 0;
        for message in messages.take(room) {
            self.shared.write(self.tail, message);
            self.tail = self.tail.wrapping_add(1);
            count += 1;
        }
        count
    }

    /// Shows the consumer what was pushed. Says whether there was anything new.
    pub fn publish(&mut self) -> bool {
        let new = self.published != self.tail;
        if new {
            self.shared.tail.0.store(self.tail, Ordering::Release);
            self.published = self.tail;
        }
        new
    }
}

impl<T> Drop for Producer<T> {
    fn drop(&mut self) {
        // A pushed message must at least be dropped, by the consumer or by `Shared`.
        self.publish();
        self.shared.is_closed.store(true, Ordering::Release);
    }
}

impl<T> Consumer<T> {
    /// Takes the oldest message.
    pub fn pop(&mut self) -> Option<T> {
        let message = self.take()?;
        self.release();
        Some(message)
    }

    /// Hands every published message to `each`, up to `limit`; frees their places once at the end.
    pub fn pop_batch(&mut self, limit: usize, mut each: impl FnMut(T)) -> usize {
        let mut count = 0;
        while count < limit {
            let Some(message) = self.take() else { break };
            each(message);
            count += 1;
        }
        if count > 0 {
            self.release();
        }
        count
    }

    /// Whether a published message waits. Reads the shared tail afresh.
    pub fn has_messages(&self) -> bool {
        self.shared.tail.0.load(Ordering::Acquire) != self.head
    }

    /// Whether the producer is gone, and all its messages are taken.
    pub fn has_ended(&self) -> bool {
        self.shared.is_closed.load(Ordering::Acquire) && !self.has_messages()
    }

    fn take(&mut self) -> Option<T> {
        if self.head == self.tail_seen {
            self.tail_seen = self.shared.tail.0.load(Ordering::Acquire);
            if self.head == self.tail_seen {
                return None;
            }
        }
        let message = self.shared.read(self.head);
        self.head = self.head.wrapping_add(1);
        Some(message)
    }

    fn release(&mut self) {
        self.shared.head.0.store(self.head, Ordering::Release);
    }
}

impl<T> Drop for Consumer<T> {
    fn drop(&mut self) {
        // A panic inside `pop_batch` leaves the shared head behind ours; `Shared` must not drop twice.
        self.release();
    }
}

#[cfg(test)]
mod tests;
