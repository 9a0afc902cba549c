//! The pages of one slice: a slab for its small records, a heap for the larger ones, and a heap for its tables.
//!
//! A node may have 64 arenas, each with a partly used page for every class and with partly used chunks. So a *small* arena gets no
//! huge pages, and only the parts of its pages that blocks have reached are resident.

use super::slab::{PAGE, PAGES};
use super::{Heap, Holds, Slab};
use crate::chunk::CHUNK;

/// So many unused bytes are worth a round of defragmentation: in a node, and at least in a small arena and in a large one, whose
/// newest huge page may be unused. Under Miri a few keys have to be enough for a round.
const LEAST_UNUSED: [usize; 3] = if cfg!(miri) { [32 << 10; 3] } else { [4 << 20, 256 << 10, CHUNK] };

/// The pages of one slice.
pub(crate) struct Arena {
    pub slab: Slab,
    /// In the order of [`Holds`].
    pub heaps: [Heap; 2],
    /// How many slices the node has.
    slices: usize,
    /// The chunk that [`Arena::trim_step`] looks at next: those of the slab first, then those of the heaps.
    trim_at: usize,
}

impl Arena {
    pub(super) fn new(owner: u8, slices: u8) -> Arena {
        let slices = usize::from(slices);
        // All slices begin a huge page at about the same time. The more they are, the smaller a part of each that has to be.
        let small = ((slices / 4).clamp(1, 8) * CHUNK) as i64;
        let heaps = Holds::ALL.map(|holds| Heap::new(owner, holds, small / 2));
        Arena { slab: Slab::new(owner, small), heaps, slices, trim_at: 0 }
    }

    #[inline]
    pub fn heap(&mut self, holds: Holds) -> &mut Heap {
        &mut self.heaps[holds as usize]
    }

    /// Returns the chunks of the heaps. The two heaps take turns, so that a number stays valid when one of them grows.
    pub fn heap_chunks(&self) -> usize {
        2 * self.heaps.iter().map(Heap::chunks).max().unwrap_or(0)
    }

    /// Returns the heap that has the chunk with such a number, and the chunk's number there.
    pub fn heap_chunk(&mut self, number: usize) -> (&mut Heap, usize) {
        (&mut self.heaps[number % 2], number / 2)
    }

    /// Returns the numbers of the heaps' chunks that are worth evacuating.
    pub fn sparse_heap_chunks(&self, is_thorough: bool) -> Vec<usize> {
        let of = |at: usize| {
            self.heaps[at].sparse_chunks(is_thorough).into_iter().map(move |index| 2 * index + at)
        };
        of(0).chain(of(1)).collect()
    }

    /// Returns the bytes of the blocks in use.
    pub(super) fn used(&self) -> i64 {
        self.slab.used + self.heaps[0].used + self.heaps[1].used
    }

    /// Returns the bytes that may be resident.
    pub(super) fn mapped(&self) -> usize {
        self.slab.resident() + self.heaps[0].resident() + self.heaps[1].resident()
    }

    /// Panics unless the rules of the slab and the heaps hold. Returns whether something of them is being evacuated.
    pub(super) fn check_invariants(&self, owner: u8) -> bool {
        self.slab.check_invariants(owner)
            | self.heaps[0].check_invariants(owner)
            | self.heaps[1].check_invariants(owner)
    }

    /// Returns whether a populated chunk will be needed soon.
    pub(super) fn wants_chunk(&self) -> bool {
        self.slab.free_pages < PAGES / 8 && !self.slab.is_small()
    }

    /// Returns how many unused bytes are worth a round of defragmentation.
    pub fn least_unused(&self) -> usize {
        let [of_node, if_small, if_large] = LEAST_UNUSED;
        (of_node / self.slices).max(if self.slab.is_small() { if_small } else { if_large })
    }

    /// Looks at one chunk and gives its unused memory back to the system, beyond a small reserve unless it `is_thorough`. Returns how many
    /// pages that were, or `None` after the last chunk; then the next call begins with the first one again.
    pub fn trim_step(&mut self, is_thorough: bool) -> Option<usize> {
        let before = self.mapped();
        if self.trim_at < self.slab.chunks() {
            self.slab.trim(self.trim_at, is_thorough);
        } else if self.trim_at - self.slab.chunks() < self.heap_chunks() {
            let (heap, index) = self.heap_chunk(self.trim_at - self.slab.chunks());
            heap.trim(index, is_thorough);
        } else {
            self.trim_at = 0;
            return None;
        }
        self.trim_at += 1;
        Some(before.saturating_sub(self.mapped()) / PAGE)
    }

    /// Takes a step of trimming if much is free. This is for the common arena, which has no rounds of defragmentation.
    pub(super) fn trim_if_idle(&mut self) {
        let in_heaps: usize = self.heaps.iter().map(|heap| heap.resident() - heap.used as usize).sum();
        if self.slab.idle() + in_heaps > self.least_unused() {
            self.trim_step(false);
        }
    }

    /// Returns the resident bytes without the slab's free pages, and how many of these bytes are unused.
    pub fn fragmentation(&self) -> (usize, usize) {
        let resident = self.mapped() - self.slab.idle();
        (resident, resident.saturating_sub(self.used() as usize))
    }
}
