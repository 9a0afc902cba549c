//! The heaps: one has the segments and nodes of tables, and the other the records that are too large for the slab.
//!
//! Tables that all grow at the same time would leave half-empty pages of every size class behind, and so would records of
//! many sizes. So their blocks are cut from chunks at any size, and a freed block joins its free neighbours:
//!
//! ```text
//!     chunk   | head | block | block | free       | block | ..                               2 MB
//!     block   granules of 64 or 32 bytes: size, size of the block before, used or free; then contents
//! ```
//!
//! 1. A chunk's head names the slice that owns the chunk, and which of its heaps. Other cores read nothing else of the head.
//! 2. The first eight bytes of a block stay the heap's own, even while the slot whose table it holds is lent.
//! 3. The free blocks of a chunk that is being evacuated are in no bin, so no new block is allocated in it.

#![allow(unsafe_code)]

mod invariants;

use super::take_chunk;
use crate::chunk::{CHUNK, Chunk, give_pages_back, keep_small, system_page};
use std::ptr::{NonNull, null_mut};

/// Bytes of a granule of the tables' heap. A granule is the unit of block sizes.
pub(crate) const GRANULE: usize = 64;
/// The same for the heap of records.
pub(crate) const RECORD_GRANULE: usize = 32;
/// The bytes at the front of a block that are the heap's.
pub(super) const FRONT: usize = 8;
/// The largest record that lives in a heap, in bytes.
pub(crate) const MAX_HEAP: usize = EXACT * RECORD_GRANULE - FRONT;

/// A bin is a list of free blocks. Blocks up to this many granules have a bin for each size; larger ones have a
/// bin for each power of two.
const EXACT: usize = 544;
const BINS: usize = EXACT + 9;

/// What a heap holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Holds {
    Tables,
    Records,
}

impl Holds {
    pub const ALL: [Holds; 2] = [Holds::Tables, Holds::Records];

    #[inline]
    fn granule(self) -> usize {
        match self {
            Holds::Tables => GRANULE,
            Holds::Records => RECORD_GRANULE,
        }
    }
}

/// The head of a chunk, in its first granule.
#[repr(C)]
struct ChunkHead {
    owner: u8,
    holds: Holds,
    evacuating: bool,
    /// Granules in use.
    live: u32,
    /// The bytes from the start of the chunk that may be resident.
    reached: usize,
}

/// The front of a block: eight bytes that are the heap's, then contents, or the links of a free block.
#[repr(C)]
struct Block {
    /// Granules of this block, and of the block before it: 0 for the first one.
    size: u16,
    prev_size: u16,
    used: bool,
    /// Neighbours in the bin. While the block is used, its contents lie here.
    next: *mut Block,
    prev: *mut Block,
}

/// A heap of one slice.
pub(crate) struct Heap {
    owner: u8,
    holds: Holds,
    chunks: Vec<Option<NonNull<u8>>>,
    bins: [*mut Block; BINS],
    /// A bit for each bin that is not empty.
    bin_map: [u64; BINS.div_ceil(64)],
    /// The bytes of all chunks that may be resident.
    resident: usize,
    /// The heap is small while it uses fewer bytes (`arena.rs`).
    small: i64,
    /// Bytes of the blocks in use.
    pub(crate) used: i64,
}

// SAFETY: the pointers lead into chunks that this value owns. Other threads touch nothing in them but what rule 1
// allows, and the contents of blocks that they were lent.
unsafe impl Send for Heap {}

fn bin_of(granules: usize) -> usize {
    if granules <= EXACT { granules } else { EXACT + granules.ilog2() as usize - EXACT.ilog2() as usize + 1 }
}

#[inline]
fn head_of(block: *mut u8) -> *mut ChunkHead {
    block.map_addr(|address| address & !(CHUNK - 1)).cast()
}

/// Returns the block that follows in the same chunk.
///
/// # Safety
/// `block` is a block of a heap.
unsafe fn next_block(block: *mut Block, granule: usize) -> Option<*mut Block> {
    // SAFETY: a block is followed by another one unless it ends with the chunk.
    unsafe {
        let next = block.cast::<u8>().add(usize::from((*block).size) * granule);
        (next.addr() % CHUNK != 0).then_some(next.cast())
    }
}

/// Returns the slice that owns a block, and which of its heaps has it.
///
/// # Safety
/// `block` is a block of a heap, of any core, and its owner has not got it back yet.
#[inline]
pub(super) unsafe fn owner_of(block: NonNull<u8>) -> (u8, Holds) {
    // SAFETY: the chunk of such a block has a head, and its owner does not change.
    unsafe {
        let head = head_of(block.as_ptr());
        ((*head).owner, (*head).holds)
    }
}

impl Heap {
    pub(super) fn new(owner: u8, holds: Holds, small: i64) -> Heap {
        Heap {
            owner,
            holds,
            chunks: Vec::new(),
            bins: [null_mut(); BINS],
            bin_map: [0; BINS.div_ceil(64)],
            resident: 0,
            small,
            used: 0,
        }
    }

    /// Returns a block of `granules`, not initialised. Its first eight bytes are the heap's. A new chunk is `spare`,
    /// if there is one.
    pub(super) fn alloc(&mut self, granules: usize, spare: &mut Option<Chunk>) -> NonNull<u8> {
        let granule = self.holds.granule();
        debug_assert!((1..CHUNK / granule).contains(&granules));
        self.used += (granules * granule) as i64;
        let block = match self.find_free(granules) {
            Some(block) => block,
            None => self.new_chunk(spare),
        };
        // SAFETY: the block is free, in a chunk of this core, and at least as large; the rest that is cut off lies
        // inside of it.
        unsafe {
            self.unbin(block);
            let whole = usize::from((*block).size);
            (*block).used = true;
            if whole > granules {
                (*block).size = granules as u16;
                let rest = block.cast::<u8>().add(granules * granule).cast::<Block>();
                (*rest).size = (whole - granules) as u16;
                (*rest).prev_size = granules as u16;
                (*rest).used = false;
                if let Some(after) = next_block(rest, granule) {
                    (*after).prev_size = (*rest).size;
                }
                self.bin(rest);
            }
            let (head, end) = (head_of(block.cast()), block.addr() % CHUNK + granules * granule);
            (*head).live += granules as u32;
            if end > (*head).reached {
                self.resident += end - (*head).reached;
                (*head).reached = end;
            }
            NonNull::new_unchecked(block.cast())
        }
    }

    /// Returns a free block from the first bin whose blocks have at least `granules`.
    fn find_free(&self, granules: usize) -> Option<*mut Block> {
        // The bin of a larger size also has blocks that are too small.
        let first = bin_of(granules) + usize::from(granules > EXACT);
        let (mut word, mut bins) = (first / 64, self.bin_map[first / 64] & (u64::MAX << (first % 64)));
        while bins == 0 {
            word += 1;
            bins = *self.bin_map.get(word)?;
        }
        Some(self.bins[word * 64 + bins.trailing_zeros() as usize])
    }

    /// Adds a chunk, and returns the one free block that fills it.
    #[cold]
    fn new_chunk(&mut self, spare: &mut Option<Chunk>) -> *mut Block {
        let granule = self.holds.granule();
        let (chunk, is_resident) = take_chunk(spare, self.used < self.small);
        let reached = if is_resident { CHUNK } else { 0 };
        let base = chunk.into_base();
        let index = match self.chunks.iter().position(Option::is_none) {
            Some(hole) => hole,
            None => {
                self.chunks.push(None);
                self.chunks.len() - 1
            }
        };
        self.chunks[index] = Some(base);
        self.resident += reached;
        // SAFETY: the chunk is ours and empty.
        unsafe {
            base.cast::<ChunkHead>().write(ChunkHead {
                owner: self.owner,
                holds: self.holds,
                evacuating: false,
                live: 0,
                reached,
            });
            let block = base.as_ptr().add(granule).cast::<Block>();
            (*block).size = (CHUNK / granule - 1) as u16;
            (*block).prev_size = 0;
            (*block).used = false;
            self.bin(block);
            block
        }
    }

    /// Puts a free block into its bin.
    ///
    /// # Safety
    /// `block` is free, of this core, and in no bin; its chunk is not being evacuated.
    unsafe fn bin(&mut self, block: *mut Block) {
        // SAFETY: the caller's promise; the bins hold free blocks of this core.
        unsafe {
            let bin = bin_of((*block).size.into());
            let head = self.bins[bin];
            (*block).prev = null_mut();
            (*block).next = head;
            if !head.is_null() {
                (*head).prev = block;
            }
            self.bins[bin] = block;
            self.bin_map[bin / 64] |= 1 << (bin % 64);
        }
    }

    /// Takes a free block out of its bin.
    ///
    /// # Safety
    /// `block` is in its bin.
    unsafe fn unbin(&mut self, block: *mut Block) {
        // SAFETY: the caller's promise; the bins hold free blocks of this core.
        unsafe {
            let (prev, next) = ((*block).prev, (*block).next);
            if prev.is_null() {
                let bin = bin_of((*block).size.into());
                self.bins[bin] = next;
                if next.is_null() {
                    self.bin_map[bin / 64] &= !(1 << (bin % 64));
                }
            } else {
                (*prev).next = next;
            }
            if !next.is_null() {
                (*next).prev = prev;
            }
        }
    }

    /// Frees a block, and returns its bytes.
    ///
    /// # Safety
    /// `block` is a block of this heap, in use until now, and nobody uses it any more.
    pub(super) unsafe fn free(&mut self, block: NonNull<u8>) -> i64 {
        let granule = self.holds.granule();
        // SAFETY: the caller's promise; neighbours are inside of the same chunk, which is this core's.
        unsafe {
            let mut block: *mut Block = block.as_ptr().cast();
            let head = head_of(block.cast());
            let evacuating = (*head).evacuating;
            let size = usize::from((*block).size);
            self.used -= (size * granule) as i64;
            if cfg!(test) {
                // Tests that still read the block find other bytes in it.
                block.cast::<u8>().add(8).write_bytes(0xdd, size * granule - 8);
            }
            (*head).live -= size as u32;
            (*block).used = false;
            if let Some(after) = next_block(block, granule)
                && !(*after).used
            {
                if !evacuating {
                    self.unbin(after);
                }
                (*block).size += (*after).size;
            }
            if (*block).prev_size != 0 {
                let before =
                    block.cast::<u8>().sub(usize::from((*block).prev_size) * granule).cast::<Block>();
                if !(*before).used {
                    if !evacuating {
                        self.unbin(before);
                    }
                    (*before).size += (*block).size;
                    block = before;
                }
            }
            if let Some(after) = next_block(block, granule) {
                (*after).prev_size = (*block).size;
            }
            if !evacuating {
                self.bin(block);
            }
            (size * granule) as i64
        }
    }

    /// Gives a chunk without used blocks back to the system, and the free end of another one if it `is_thorough`.
    pub(super) fn trim(&mut self, index: usize, is_thorough: bool) {
        let granule = self.holds.granule();
        let Some(&Some(base)) = self.chunks.get(index) else { return };
        // SAFETY: the chunk is ours; its head is in its first granule and its blocks follow. Of a free block only the front is read.
        unsafe {
            let (head, first) = (head_of(base.as_ptr()), base.as_ptr().add(granule).cast::<Block>());
            if (*head).live == 0 && !(*head).evacuating {
                self.resident -= (*head).reached;
                self.unbin(first);
                self.chunks[index] = None;
                return drop(Chunk::from_base(base));
            }
            // Only a chunk that has a sixteenth free is worth the walk over its blocks.
            if !is_thorough || (*head).live as usize * granule + CHUNK / 16 > (*head).reached {
                return;
            }
            let last = std::iter::successors(Some(first), |&block| next_block(block, granule)).last();
            let Some(last) = last.filter(|&last| !(*last).used) else { return };
            let end = last.addr() % CHUNK + granule;
            if end + system_page() <= (*head).reached {
                keep_small(base);
                give_pages_back(base.add(end), CHUNK - end);
                self.resident -= std::mem::replace(&mut (*head).reached, end) - end;
            }
        }
    }

    /// Returns the bytes that may be resident.
    pub(super) fn resident(&self) -> usize {
        self.resident
    }

    /// Returns the number of places for chunks, some of which may be empty.
    pub(crate) fn chunks(&self) -> usize {
        self.chunks.len()
    }

    /// Returns the sparsest chunks: as many as the other chunks have room for, and a new one if the round `is_thorough`. A small heap
    /// that is half empty moves to new chunks.
    pub(crate) fn sparse_chunks(&self, is_thorough: bool) -> Vec<usize> {
        let granule = self.holds.granule();
        if self.used < self.small && self.resident > 2 * self.used as usize {
            return (0..self.chunks.len()).collect();
        }
        let mut chunks: Vec<(usize, usize)> = Vec::new();
        for (index, base) in self.chunks.iter().enumerate() {
            let Some(base) = base else { continue };
            // SAFETY: the chunk is ours.
            chunks.push((unsafe { (*head_of(base.as_ptr())).live as usize }, index));
        }
        chunks.sort_unstable();
        // Not every free piece is large enough to be of use: count on nine tenths of them.
        let room = |live: usize| (CHUNK / granule - live) * 9 / 10;
        let (of_new, fullest) = if is_thorough { (room(0), 7) } else { (0, 6) };
        let mut free = of_new + chunks.iter().map(|(live, _)| room(*live)).sum::<usize>();
        let mut moved = 0;
        let fits = |&(live, _): &(usize, usize)| {
            free -= room(live);
            moved += live;
            moved <= free && live <= CHUNK / granule * fullest / 8
        };
        chunks.into_iter().take_while(fits).map(|(_, index)| index).collect()
    }

    /// Starts to evacuate a chunk, or ends it.
    pub(crate) fn set_evacuation(&mut self, index: usize, on: bool) {
        let granule = self.holds.granule();
        let Some(Some(base)) = self.chunks.get(index) else { return };
        // SAFETY: the chunk is ours, its blocks follow one another, and the free ones are in their bins unless the
        // chunk is being evacuated.
        unsafe {
            let head = head_of(base.as_ptr());
            if (*head).evacuating == on {
                return;
            }
            (*head).evacuating = on;
            let mut block = Some(base.as_ptr().add(granule).cast::<Block>());
            while let Some(this) = block {
                if !(*this).used {
                    match on {
                        true => self.unbin(this),
                        false => self.bin(this),
                    }
                }
                block = next_block(this, granule);
            }
        }
    }

    /// Returns whether a block should be moved: its chunk is being evacuated, or belongs to another slice.
    ///
    /// # Safety
    /// `block` is a block of a heap, of any core, and in use.
    #[inline]
    pub(crate) unsafe fn should_move(&self, block: NonNull<u8>) -> bool {
        // SAFETY: the chunk of a block in use has a head.
        unsafe {
            let head = head_of(block.as_ptr());
            (*head).owner != self.owner || (*head).evacuating
        }
    }
}

impl Drop for Heap {
    fn drop(&mut self) {
        for base in self.chunks.drain(..).flatten() {
            // SAFETY: the tables that referred to this memory are out of reach: all keyspaces of the node have ended.
            drop(unsafe { Chunk::from_base(base) });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::Memory;
    use crate::memory::tests::xorshift;

    #[test]
    fn heap_blocks_do_not_overlap_and_join_when_freed() {
        let mut memory = Memory::new(&Default::default(), 0, 1);
        let mut state = 1234567;
        let mut live: Vec<(NonNull<u8>, usize, u8)> = Vec::new();
        let rounds = if cfg!(miri) { 200 } else { 20_000 };
        for round in 0..rounds {
            let random = xorshift(&mut state);
            if random % 5 < 3 || live.is_empty() {
                let granules = 1 + (random >> 8) as usize % if random & 64 == 0 { 200 } else { 9 };
                let block = memory.alloc_block(granules);
                // SAFETY: past the first eight bytes the block is ours.
                unsafe { block.as_ptr().add(8).write_bytes(round as u8, granules * GRANULE - 8) };
                live.push((block, granules, round as u8));
            } else {
                let (block, granules, fill) = live.swap_remove((random >> 8) as usize % live.len());
                // SAFETY: the block was allocated with that size, filled, and is freed once.
                unsafe {
                    let bytes = std::slice::from_raw_parts(block.as_ptr().add(8), granules * GRANULE - 8);
                    assert!(bytes == vec![fill; bytes.len()]);
                    memory.free_block(block);
                }
            }
        }
        assert_eq!(
            memory.arena(0).heaps[0].used as usize,
            live.iter().map(|(_, n, _)| n * GRANULE).sum::<usize>()
        );
        for (block, _, _) in live {
            // SAFETY: as above.
            unsafe { memory.free_block(block) };
        }
        for base in memory.arena(0).heaps[0].chunks.iter().flatten() {
            // SAFETY: the first block of our chunk.
            unsafe {
                assert_eq!((*head_of(base.as_ptr())).live, 0);
                let first = base.as_ptr().add(GRANULE).cast::<Block>();
                assert_eq!(usize::from((*first).size), CHUNK / GRANULE - 1);
            }
        }
        while memory.arena(0).trim_step(false).is_some() {}
    }

    #[test]
    #[cfg_attr(miri, ignore = "it fills a megabyte")]
    fn a_thorough_trim_gives_the_free_end_of_a_chunk_back() {
        let mut heap = Heap::new(0, Holds::Records, 0);
        let blocks: Vec<NonNull<u8>> = (0..1000).map(|_| heap.alloc(32, &mut None)).collect();
        // SAFETY: the blocks have 1,024 bytes, and each is freed once.
        unsafe {
            blocks[99].add(FRONT).write_bytes(7, 1024 - FRONT);
            blocks[100..].iter().for_each(|&block| _ = heap.free(block));
            heap.trim(0, false);
            assert!(heap.resident() > 1000 * 1024);
            heap.trim(0, true);
            assert!(heap.resident() < 101 * 1024);
            assert_eq!(blocks[99].add(1023).read(), 7);
        }
        assert!(blocks[100..].iter().all(|&block| heap.alloc(32, &mut None) == block));
    }
}
