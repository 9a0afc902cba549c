//! The buffers of huge strings that were overwritten or removed, kept for the next huge values that clients send.
//!
//! A new buffer of this size comes from the system, and its page faults cost three times as much as receiving the value.
//!
//! 1. No more bytes are kept than clients have asked for lately, and never more than [`MOST_KEPT`]. So a core that receives no huge
//!    values keeps nothing.
//! 2. A buffer that is handed out is empty and has exactly the capacity that was asked for, so its value counts for `used_memory`
//!    as a new one would. A kept buffer does not count, like the free pages of the allocator.
//! 3. Buffers that are not wanted any more are freed in steps, by `garbage.rs`.

use crate::garbage::{FREE_STEP, HUGE};

/// The bytes that one core keeps at most.
const MOST_KEPT: usize = 32 << 20;
/// After so many ticks without a huge value, all buffers are freed.
const IDLE_TICKS: u8 = 5;

/// The kept buffers of one core.
#[derive(Default)]
pub(crate) struct Reusable {
    /// The oldest is first.
    kept: Vec<Vec<u8>>,
    unwanted: Vec<Vec<u8>>,
    /// How many more bytes may be kept.
    wanted: usize,
    idle_ticks: u8,
}

impl Reusable {
    /// Returns an empty buffer of this capacity, if one of about this size is kept.
    pub fn take(&mut self, capacity: usize) -> Option<Vec<u8>> {
        if capacity <= HUGE || capacity > MOST_KEPT {
            return None;
        }
        self.idle_ticks = 0;
        // The rest of a longer buffer is given back at once, so it must be short.
        let fits = |buffer: &Vec<u8>| (capacity..=capacity + FREE_STEP).contains(&buffer.capacity());
        let mut buffer = self.kept.iter().rposition(fits).map(|at| self.kept.remove(at));
        match &mut buffer {
            Some(buffer) => buffer.shrink_to(capacity),
            // The oldest buffer makes room for one that fits.
            None if !self.kept.is_empty() => self.unwanted.push(self.kept.remove(0)),
            None => {}
        }
        let kept: usize = self.kept.iter().map(Vec::capacity).sum();
        self.wanted = (self.wanted + capacity).min(MOST_KEPT - kept);
        buffer
    }

    /// Returns whether a buffer of this capacity is to be kept.
    pub fn wants(&self, capacity: usize) -> bool {
        capacity <= self.wanted
    }

    /// Keeps a buffer that is wanted.
    pub fn keep(&mut self, mut buffer: Vec<u8>) {
        self.wanted -= buffer.capacity();
        buffer.clear();
        self.kept.push(buffer);
    }

    /// A tick has passed.
    pub fn handle_tick(&mut self) {
        self.idle_ticks = self.idle_ticks.saturating_add(1);
        if self.idle_ticks >= IDLE_TICKS {
            self.wanted = 0;
            self.unwanted.append(&mut self.kept);
        }
    }

    /// Returns an empty buffer that is to be freed.
    pub fn poll_unwanted(&mut self) -> Option<Vec<u8>> {
        self.unwanted.pop()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::garbage::Garbage;
    use crate::record::Boxed;
    use std::sync::Arc;

    const SIZE: usize = 2 << 20;

    fn discard(garbage: &mut Garbage, capacity: usize) {
        let mut buffer = Vec::with_capacity(capacity);
        buffer.push(7);
        garbage.discard(Some(Boxed::Buffer(Arc::new(buffer))));
    }

    #[test]
    fn a_buffer_comes_back_empty_with_the_capacity_that_is_asked_for() {
        let mut garbage = Garbage::default();
        discard(&mut garbage, SIZE);
        assert_eq!(garbage.reusable.take(SIZE), None, "no client had sent a huge value");
        discard(&mut garbage, SIZE);
        let buffer = garbage.reusable.take(SIZE - 5000).expect("it was kept");
        assert_eq!((buffer.len(), buffer.capacity()), (0, SIZE - 5000));

        discard(&mut garbage, SIZE - 5000);
        assert_eq!(garbage.reusable.take(SIZE), None);
        assert!(garbage.reusable.kept.is_empty(), "what does not fit makes room");
    }

    #[test]
    fn a_buffer_that_is_still_read_is_not_kept() {
        let mut garbage = Garbage::default();
        garbage.reusable.take(SIZE);
        let sent = Arc::new(Vec::with_capacity(SIZE));
        garbage.discard(Some(Boxed::Buffer(Arc::clone(&sent))));
        assert_eq!((garbage.reusable.take(SIZE), garbage.waiting()), (None, 1));
    }

    #[test]
    fn little_is_kept_and_not_for_long() {
        let mut garbage = Garbage::default();
        (0..40).for_each(|_| drop(garbage.reusable.take(SIZE)));
        (0..40).for_each(|_| discard(&mut garbage, SIZE));
        while garbage.step() {}
        assert_eq!(garbage.reusable.kept.len(), MOST_KEPT / SIZE);

        (0..IDLE_TICKS).for_each(|_| garbage.reusable.handle_tick());
        while garbage.step() {}
        assert!(garbage.reusable.kept.is_empty() && garbage.reusable.unwanted.is_empty());
        assert_eq!((garbage.freed, garbage.waiting()), (40, 0), "each value counts once");
    }
}
