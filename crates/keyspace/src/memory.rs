//! The memory of one core: where its records and tables lie.
//!
//! ```text
//!     Slab      blocks for records of up to 512 bytes              (memory/slab.rs)
//!     Heap      blocks for the segments and nodes of tables        (memory/heap.rs)
//!     Larger records and large values come from the general allocator.
//! ```
//!
//! Slab and heap take memory from the system in chunks of 2 MB (`chunk.rs`).
//!
//! Rule R11 of the architecture holds here. Every page of a slab and every chunk of a heap belongs to one core, and
//! only that core touches its lists and counts. A block that another core frees goes back to its owner on a
//! [`FreeChain`], which links the freed blocks through their own bytes. Pages outlive their core (`memory/node.rs`).
//!
//! Not here: what is in a block (`record.rs`, `table.rs`) and which pages to evacuate (`defragment.rs`).

#![allow(unsafe_code)]

mod heap;
mod node;
mod slab;

pub(crate) use heap::{Heap, GRANULE};
pub(crate) use node::MemoryId;
pub use node::NodeMemory;
pub(crate) use slab::{Slab, MAX_SLAB};

use crate::chunk::{Chunk, CHUNK};
use crate::keyspace::MemoryUse;
use datatypes::gather::IsSparse;
use slab::{PAGE, PAGES};
use std::alloc::{alloc, dealloc, handle_alloc_error, Layout};
use std::ptr::{null_mut, NonNull};

/// Blocks that a core takes back at once when a chain of them arrives: each may miss the cache.
const TAKEN_BACK_AT_ONCE: usize = 256;

/// Freed blocks on their way back to the core that owns them. A chain that is dropped leaks its blocks.
#[must_use]
pub struct FreeChain {
    node: MemoryId,
    owner: u8,
    /// The first block of a slab. Each block begins with the address of the next.
    records: *mut u8,
    /// The first block of a heap. Each block has the address of the next behind its first eight bytes, which its owner
    /// may be writing at that moment.
    segments: *mut u8,
}

// SAFETY: the chain refers to blocks that nobody uses any more; its owner core alone follows it.
unsafe impl Send for FreeChain {}

impl FreeChain {
    /// Returns the core that must get the chain.
    pub fn owner(&self) -> u8 {
        self.owner
    }
}

/// The memory of one core.
pub(crate) struct Memory {
    node: NodeMemory,
    core: u8,
    pub(crate) slab: Slab,
    pub(crate) heap: Heap,
    /// Bytes of records and values that the general allocator holds.
    pub(crate) large: i64,
    /// The most of these bytes that one value or record has taken since [`Keyspace`](crate::Keyspace) has looked.
    pub(crate) grown: i64,
    /// A populated chunk for the next need.
    spare: Option<Chunk>,
    /// A chunk has been asked for, and has not come yet.
    is_chunk_asked: bool,
    /// Blocks of other cores that were freed here, a chain for each owner.
    foreign: Vec<FreeChain>,
    /// Blocks of this core that others freed and that are not taken back yet.
    returned: Vec<FreeChain>,
    /// The chunk that [`Memory::trim_step`] looks at next: those of the slab first, then those of the heap.
    trim_at: usize,
    /// While large records are moved out of sparse pages: which pages are sparse.
    pub(crate) sparse: Option<IsSparse>,
}

fn large_layout(size: usize) -> Layout {
    Layout::from_size_align(size, 8).expect("a record is far below the limit")
}

/// Returns the spare chunk or else a new one in small pages, and whether the chunk is resident.
fn take_chunk(spare: &mut Option<Chunk>) -> (Chunk, bool) {
    match spare.take() {
        Some(chunk) => (chunk, true),
        None => (Chunk::plain(), false),
    }
}

impl Memory {
    pub(crate) fn new(node: &NodeMemory, core: u8) -> Memory {
        Memory {
            node: node.join(core),
            core,
            slab: Slab::new(core),
            heap: Heap::new(core),
            large: 0,
            grown: 0,
            spare: None,
            is_chunk_asked: false,
            foreign: Vec::new(),
            returned: Vec::new(),
            trim_at: 0,
            sparse: None,
        }
    }

    pub(crate) fn node(&self) -> &NodeMemory {
        &self.node
    }

    /// Returns the mark for pointers that leave the keyspace.
    pub(crate) fn id(&self) -> MemoryId {
        self.node.id
    }

    /// Panics unless pointers with this mark lead into the memory of this node.
    pub(crate) fn accept(&self, id: MemoryId) {
        assert!(id == self.node.id, "these keys belong to another node");
    }

    /// Returns whether a record of this size lies in memory that is being evacuated, or that belongs to another core.
    ///
    /// # Safety
    /// `block` is a live record's.
    #[inline]
    pub(crate) unsafe fn should_move(&self, block: NonNull<u8>, size: usize) -> bool {
        match size > MAX_SLAB {
            true => self.sparse.is_some_and(|is_sparse| is_sparse(block)),
            // SAFETY: records of this size are in a slab.
            false => unsafe { self.slab.should_move(block) },
        }
    }

    pub(crate) fn usage(&self) -> MemoryUse {
        let (records, tables) = (self.slab.used, self.heap.used);
        let mapped = (self.slab.touched_pages * PAGE + self.heap.chunk_count * CHUNK) as i64;
        MemoryUse {
            used: records + tables + self.large,
            records,
            tables,
            large: self.large,
            mapped,
            unused: mapped - records - tables,
        }
    }

    /// Returns whether to ask for a populated chunk: one will be needed soon, and none is on its way. A small keyspace gets no
    /// huge pages, so that it stays small.
    pub(crate) fn poll_chunk_request(&mut self) -> bool {
        let chunks = self.slab.chunks() + self.heap.chunks();
        let is_needed = self.spare.is_none() && self.slab.free_pages < PAGES / 8 && chunks >= 3;
        is_needed && !std::mem::replace(&mut self.is_chunk_asked, true)
    }

    /// Keeps the populated chunk that was asked for, until the next need.
    pub(crate) fn supply(&mut self, chunk: Chunk) {
        (self.spare, self.is_chunk_asked) = (Some(chunk), false);
    }

    /// Counts bytes outside the slab that a value or a record takes.
    #[inline(always)]
    pub(crate) fn add_large(&mut self, bytes: i64) {
        self.large += bytes;
        self.grown = self.grown.max(bytes);
    }

    /// Returns a block for a record of `size` bytes, which are not initialised.
    #[inline]
    pub(crate) fn alloc_record(&mut self, size: usize) -> NonNull<u8> {
        if size > MAX_SLAB {
            return self.alloc_large(size);
        }
        self.slab.alloc(size, &mut self.spare)
    }

    #[cold]
    fn alloc_large(&mut self, size: usize) -> NonNull<u8> {
        self.add_large(size as i64);
        let layout = large_layout(size);
        // SAFETY: the layout is not empty.
        NonNull::new(unsafe { alloc(layout) }).unwrap_or_else(|| handle_alloc_error(layout))
    }

    /// Frees a record's block.
    ///
    /// # Safety
    /// `block` came from [`Memory::alloc_record`] of this size's class, of this or another core, is
    /// freed once and not used afterwards.
    #[inline]
    pub(crate) unsafe fn free_record(&mut self, block: NonNull<u8>, size: usize) {
        // SAFETY: the caller's promise.
        unsafe {
            if size > MAX_SLAB {
                self.large -= size as i64;
                dealloc(block.as_ptr(), large_layout(size));
                return;
            }
            let owner = slab::owner_of(block);
            if owner == self.core {
                self.slab.free(block);
            } else {
                let chain = self.foreign_chain(owner);
                block.cast::<*mut u8>().write(chain.records);
                chain.records = block.as_ptr();
            }
        }
    }

    /// Returns a block of the heap, of `granules` and not initialised. Its first eight bytes are the heap's.
    pub(crate) fn alloc_block(&mut self, granules: usize) -> NonNull<u8> {
        self.heap.alloc(granules, &mut self.spare)
    }

    /// Frees a block of the heap.
    ///
    /// # Safety
    /// `block` came from [`Memory::alloc_block`], of this or another core, is freed once and not used
    /// afterwards.
    pub(crate) unsafe fn free_block(&mut self, block: NonNull<u8>) {
        // SAFETY: the caller's promise. The link lies behind the first eight bytes, which are the owner's.
        unsafe {
            let owner = heap::owner_of(block);
            if owner == self.core {
                self.heap.free(block);
            } else {
                let chain = self.foreign_chain(owner);
                block.add(8).cast::<*mut u8>().write(chain.segments);
                chain.segments = block.as_ptr();
            }
        }
    }

    fn foreign_chain(&mut self, owner: u8) -> &mut FreeChain {
        let at = match self.foreign.iter().position(|chain| chain.owner == owner) {
            Some(at) => at,
            None => {
                self.foreign.push(FreeChain {
                    node: self.node.id,
                    owner,
                    records: null_mut(),
                    segments: null_mut(),
                });
                self.foreign.len() - 1
            }
        };
        &mut self.foreign[at]
    }

    /// Takes the chains of blocks that were freed here and belong to other cores.
    pub(crate) fn take_foreign(&mut self) -> std::vec::Drain<'_, FreeChain> {
        self.foreign.drain(..)
    }

    /// Takes back blocks that another core freed: at once if they are few, else the rest by [`Memory::take_back`].
    pub(crate) fn give_back(&mut self, chain: FreeChain) {
        self.accept(chain.node);
        assert_eq!(chain.owner, self.core, "a chain of freed blocks came to the wrong core");
        self.returned.push(chain);
        self.take_back(TAKEN_BACK_AT_ONCE);
    }

    /// Takes back up to `budget` blocks that other cores freed, and returns how many there were.
    pub(crate) fn take_back(&mut self, budget: usize) -> usize {
        let mut taken = 0;
        while let Some(mut chain) = self.returned.pop() {
            // SAFETY: the blocks on the chain were freed once, by `free_record` or `free_block` of the core
            // that made the chain, and are linked as these functions link them. None of them is null.
            unsafe {
                while !chain.records.is_null() && taken < budget {
                    let block = NonNull::new_unchecked(chain.records);
                    chain.records = block.cast::<*mut u8>().read();
                    self.slab.free(block);
                    taken += 1;
                }
                while !chain.segments.is_null() && taken < budget {
                    let block = NonNull::new_unchecked(chain.segments);
                    chain.segments = block.add(8).cast::<*mut u8>().read();
                    self.heap.free(block);
                    taken += 1;
                }
            }
            if !chain.records.is_null() || !chain.segments.is_null() {
                self.returned.push(chain);
                break;
            }
        }
        taken
    }

    /// Looks at one chunk and gives its unused memory back to the system, beyond a small reserve. Returns how many
    /// pages that were, or `None` after the last chunk; then the next call begins with the first one again.
    pub(crate) fn trim_step(&mut self) -> Option<usize> {
        let resident = |memory: &Memory| memory.slab.touched_pages + memory.heap.chunk_count * PAGES;
        let before = resident(self);
        if self.trim_at < self.slab.chunks() {
            self.slab.trim(self.trim_at);
        } else if self.trim_at - self.slab.chunks() < self.heap.chunks() {
            self.heap.trim(self.trim_at - self.slab.chunks());
        } else {
            self.trim_at = 0;
            return None;
        }
        self.trim_at += 1;
        Some(before - resident(self))
    }

    /// Returns the bytes of the slab's pages that are not free and of the heap's chunks, and how many of these bytes
    /// are unused.
    pub(crate) fn fragmentation(&self) -> (usize, usize) {
        let used = usize::try_from(self.slab.used + self.heap.used).unwrap_or(0);
        let mapped = (self.slab.chunk_count + self.heap.chunk_count) * CHUNK;
        let resident = mapped - self.slab.free_pages * PAGE;
        (resident, resident.saturating_sub(used))
    }
}

impl Drop for Memory {
    fn drop(&mut self) {
        let slab = std::mem::replace(&mut self.slab, Slab::new(self.core));
        self.node.keep(slab, std::mem::replace(&mut self.heap, Heap::new(self.core)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    pub(super) fn xorshift(state: &mut u64) -> u64 {
        *state ^= *state << 13;
        *state ^= *state >> 7;
        *state ^= *state << 17;
        *state
    }

    #[test]
    #[cfg_attr(miri, ignore = "it fills megabytes")]
    fn each_chunk_is_asked_for_once() {
        let mut memory = Memory::new(&Default::default(), 0);
        let requests_until = |memory: &mut Memory, chunks: usize| {
            let mut requests = 0;
            while memory.slab.chunks() < chunks {
                memory.alloc_record(MAX_SLAB);
                requests += usize::from(memory.poll_chunk_request());
            }
            requests
        };
        assert_eq!(requests_until(&mut memory, 3), 0, "a small keyspace stays in small pages");
        assert_eq!(requests_until(&mut memory, 6), 1, "the chunk is late");
        memory.supply(Chunk::plain());
        assert_eq!(requests_until(&mut memory, 7), 0, "the spare chunk is taken");
        assert_eq!(requests_until(&mut memory, 8), 1);
    }

    #[test]
    fn foreign_blocks_go_home_by_a_chain() {
        let node = NodeMemory::default();
        let (mut ours, mut theirs) = (Memory::new(&node, 0), Memory::new(&node, 1));
        // SAFETY: each block is freed once.
        unsafe {
            for _ in 0..10 {
                let (record, block) = (theirs.alloc_record(40), theirs.alloc_block(2));
                ours.free_record(record, 40);
                ours.free_block(block);
            }
        }
        assert_eq!((ours.slab.used, ours.heap.used), (0, 0));
        assert_eq!((theirs.slab.used, theirs.heap.used), (400, 1280));
        let chains: Vec<FreeChain> = ours.take_foreign().collect();
        assert_eq!(chains.len(), 1);
        for chain in chains {
            assert_eq!(chain.owner(), 1);
            theirs.give_back(chain);
        }
        assert_eq!((theirs.slab.used, theirs.heap.used), (0, 0));
    }
}
