//! The pages of one slice: a slab for its records and a heap for its tables.

use super::slab::{PAGE, PAGES};
use super::{Heap, Slab};
use crate::chunk::CHUNK;

/// The pages of one slice.
pub(crate) struct Arena {
    pub slab: Slab,
    pub heap: Heap,
    /// The chunk that [`Arena::trim_step`] looks at next: those of the slab first, then those of the heap.
    trim_at: usize,
}

impl Arena {
    pub(super) fn new(owner: u8) -> Arena {
        Arena { slab: Slab::new(owner), heap: Heap::new(owner), trim_at: 0 }
    }

    /// Returns the bytes of the blocks in use.
    pub(super) fn used(&self) -> i64 {
        self.slab.used + self.heap.used
    }

    /// Returns the bytes that may be resident.
    pub(super) fn mapped(&self) -> usize {
        self.slab.touched_pages * PAGE + self.heap.chunk_count * CHUNK
    }

    /// Returns whether a populated chunk will be needed soon. A small arena gets no huge pages, so that it stays small.
    pub(super) fn wants_chunk(&self) -> bool {
        self.slab.free_pages < PAGES / 8 && self.slab.chunks() + self.heap.chunks() >= 3
    }

    /// Looks at one chunk and gives its unused memory back to the system, beyond a small reserve. Returns how many
    /// pages that were, or `None` after the last chunk; then the next call begins with the first one again.
    pub fn trim_step(&mut self) -> Option<usize> {
        let before = self.mapped();
        if self.trim_at < self.slab.chunks() {
            self.slab.trim(self.trim_at);
        } else if self.trim_at - self.slab.chunks() < self.heap.chunks() {
            self.heap.trim(self.trim_at - self.slab.chunks());
        } else {
            self.trim_at = 0;
            return None;
        }
        self.trim_at += 1;
        Some((before - self.mapped()) / PAGE)
    }

    /// Returns the bytes of the slab's pages that are not free and of the heap's chunks, and how many of these bytes
    /// are unused.
    pub fn fragmentation(&self) -> (usize, usize) {
        let mapped = (self.slab.chunk_count + self.heap.chunk_count) * CHUNK;
        let resident = mapped - self.slab.free_pages * PAGE;
        (resident, resident.saturating_sub(self.used() as usize))
    }
}
