//! The memory of one core: where its records and tables lie.
//!
//! ```text
//!     Slab      blocks for records of up to 512 bytes              (memory/slab.rs)
//!     Heap      one for records of up to 17 KB, one for tables     (memory/heap.rs)
//!     Larger records and large values come from the general allocator.
//! ```
//!
//! Slab and heaps take memory from the system in chunks of 2 MB (`chunk.rs`).
//!
//! Rule R11 of the architecture holds here.
//!
//! 1. Each slice has an [`Arena`], which moves with it. Only the core that holds the slice touches the arena's lists and counts.
//! 2. A block is allocated in the arena of its slot. For a borrowed slot, a core uses the arena of its first slice. A core without
//!    a slice uses the node's common arena, which has a lock, so that nothing ever has to come back to a parked core.
//! 3. A block whose slice is elsewhere goes back on a [`FreeChain`], which links the freed blocks through their own bytes. A record
//!    counts as freed at once, by the core that frees it: otherwise eviction would go on until the chain has arrived.
//! 4. Bytes outside of the slices' arenas are counted by rows of slots. What a borrower has counted goes home with the loan.
//! 5. Pages outlive their core (`memory/node.rs`).
//!
//! Not here: what is in a block (`record.rs`, `table.rs`) and which pages to evacuate (`defragment.rs`).

#![allow(unsafe_code)]

mod arena;
mod heap;
mod node;
mod slab;

pub(crate) use arena::Arena;
pub(crate) use heap::{GRANULE, Heap, Holds, MAX_HEAP};
pub(crate) use node::MemoryId;
pub use node::NodeMemory;
pub(crate) use slab::{MAX_SLAB, Slab};

use crate::chunk::Chunk;
use crate::compress::{Compressed, Decompressed};
use crate::keyspace::MemoryUse;
use compression::Savings;
use datatypes::footprint::allocated;
use datatypes::repack::IsSparse;
use slot::{SLOT_COUNT, SLOTS_IN_A_ROW, Slot};
use std::alloc::{Layout, alloc, dealloc, handle_alloc_error};
use std::ptr::{NonNull, null_mut};

/// Blocks that a core takes back at once when a chain of them arrives: each may miss the cache.
const TAKEN_BACK_AT_ONCE: usize = 256;

const ROWS: usize = SLOT_COUNT / SLOTS_IN_A_ROW;
/// The owner of the pages of the common arena. No slice has this number.
const COMMON: u8 = u64::BITS as u8;

/// Freed blocks on their way back to the slice that owns them. A chain that is dropped leaks its blocks.
#[must_use]
pub struct FreeChain {
    node: MemoryId,
    owner: u8,
    /// The first block of a slab. Each block begins with the address of the next.
    records: *mut u8,
    /// The first block of a heap. Each block has the address of the next behind its first eight bytes, which its owner
    /// may be writing at that moment.
    segments: *mut u8,
    /// The bytes of these blocks that their sender has taken off its count.
    counted: i64,
}

// SAFETY: the chain refers to blocks that nobody uses any more; only the holder of its slice follows it.
unsafe impl Send for FreeChain {}

impl FreeChain {
    /// Returns the slice whose holder must get the chain.
    pub fn owner(&self) -> u8 {
        self.owner
    }
}

/// The memory of a slice that is between two cores.
pub(crate) struct SliceMemory {
    node: NodeMemory,
    slice: u8,
    /// The arena, until a core has taken it.
    arena: Option<Box<Arena>>,
    returned: Vec<FreeChain>,
}

impl Drop for SliceMemory {
    fn drop(&mut self) {
        self.arena.take().into_iter().for_each(|arena| self.node.keep(*arena));
    }
}

/// The memory of one core.
pub(crate) struct Memory {
    node: NodeMemory,
    /// The arenas that are here, by the number of their slice, and a bit for each of them.
    arenas: [Option<Box<Arena>>; COMMON as usize],
    slices: u64,
    /// For each row of slots: its slice, and the owner of the arena in which this core allocates for it (rule 2).
    slice_of_row: [u8; ROWS],
    owner_of_row: [u8; ROWS],
    /// The slot for which blocks are allocated and bytes are counted.
    slot: Slot,
    /// Bytes in use: those in `arenas`, and `large`.
    used: i64,
    /// For each row: bytes in the general allocator and in the common arena.
    large: [i64; ROWS],
    /// How many of these bytes went to the counts of other cores, less those that came. Records on a [`FreeChain`] count as having come.
    pub(crate) moved: i64,
    /// The most of these bytes that one value or record has taken since [`Keyspace`](crate::Keyspace) has looked.
    pub(crate) grown: i64,
    /// See [`Keyspace::take_orphaned`](crate::Keyspace::take_orphaned).
    pub(crate) orphaned: usize,
    /// See [`Keyspace::take_vacated`](crate::Keyspace::take_vacated).
    pub(crate) vacated: i64,
    /// A populated chunk for the next need.
    spare: Option<Chunk>,
    /// A chunk has been asked for, and has not come yet.
    is_chunk_asked: bool,
    /// Blocks of absent slices that were freed here, a chain for each owner.
    foreign: Vec<FreeChain>,
    /// Blocks of this core's slices that others freed and that are not taken back yet.
    returned: Vec<FreeChain>,
    /// While large records are moved out of sparse pages: which pages are sparse.
    pub(crate) sparse: Option<IsSparse>,
    /// What this core has compressed, less what it has freed of that.
    pub(crate) compressed: Compressed,
    /// The uncompressed bytes of the compressed values that are being read.
    pub(crate) decompressed: Decompressed,
}

#[inline(always)]
fn row_of(slot: Slot) -> usize {
    slot.index() / SLOTS_IN_A_ROW % ROWS
}

/// Returns the bytes that a record of this size takes.
#[inline]
pub(crate) fn block_of(size: usize) -> usize {
    match size {
        _ if size <= MAX_SLAB => size.next_multiple_of(8),
        _ if size <= MAX_HEAP => (heap::FRONT + size).next_multiple_of(heap::RECORD_GRANULE),
        _ => allocated(size),
    }
}

/// Returns whether a block that was allocated for a record of one size can be freed as that of the other.
#[inline]
pub(crate) fn same_block(a: usize, b: usize) -> bool {
    a == b || a.max(b) <= MAX_HEAP && block_of(a) == block_of(b)
}

fn large_layout(size: usize) -> Layout {
    Layout::from_size_align(size, 8).expect("a record is far below the limit")
}

/// Returns the spare chunk or else a new one in small pages, and whether the chunk is resident. A small slab or heap leaves the spare.
fn take_chunk(spare: &mut Option<Chunk>, is_small: bool) -> (Chunk, bool) {
    match spare.take_if(|_| !is_small) {
        Some(chunk) => (chunk, true),
        None => (Chunk::ordinary(), false),
    }
}

impl Memory {
    /// Makes the memory of a core, which holds the slice with its own number.
    pub(crate) fn new(node: &NodeMemory, core: u8, cores: u8) -> Memory {
        let mut slice_of_row = [0; ROWS];
        for slice in 0..cores {
            slot::rows_of(slice, cores).for_each(|first| slice_of_row[row_of(first)] = slice);
        }
        Memory {
            node: node.join(core),
            arenas: std::array::from_fn(|slice| {
                (slice == usize::from(core)).then(|| Box::new(Arena::new(core, cores)))
            }),
            slices: 1 << core,
            slice_of_row,
            owner_of_row: [core; ROWS],
            slot: Slot::MIN,
            used: 0,
            large: [0; ROWS],
            moved: 0,
            grown: 0,
            orphaned: 0,
            vacated: 0,
            spare: None,
            is_chunk_asked: false,
            foreign: Vec::new(),
            returned: Vec::new(),
            sparse: None,
            compressed: Compressed::default(),
            decompressed: Decompressed::new(node),
        }
    }

    /// Returns the memory, set to allocate and to count for this slot. Every change of a record or a table begins with this call.
    #[inline(always)]
    pub(crate) fn of(&mut self, slot: Slot) -> &mut Memory {
        self.slot = slot;
        self
    }

    #[inline]
    pub(crate) fn slices(&self) -> u64 {
        self.slices
    }

    #[inline]
    pub(crate) fn holds(&self, slot: Slot) -> bool {
        self.slices >> self.slice_of_row[row_of(slot)] & 1 == 1
    }

    /// Returns the owner of the arena in which this core allocates for a slot.
    #[inline(always)]
    pub(crate) fn owner_for(&self, slot: Slot) -> u8 {
        self.owner_of_row[row_of(slot)]
    }

    /// Returns the arena of a slice. Panics unless the slice is here.
    pub(crate) fn arena(&mut self, slice: u8) -> &mut Arena {
        self.arenas[usize::from(slice)].as_mut().expect("the slice is here")
    }

    #[inline]
    fn current_arena(&self) -> Option<&Arena> {
        self.arenas.get(usize::from(self.owner_for(self.slot)))?.as_deref()
    }

    pub(crate) fn give_slice(&mut self, slice: u8) -> SliceMemory {
        self.used -= self.arena(slice).used();
        self.set_slices(self.slices & !(1 << slice));
        SliceMemory {
            node: self.node.clone(),
            slice,
            arena: self.arenas[usize::from(slice)].take(),
            returned: self.returned.extract_if(.., |chain| chain.owner == slice).collect(),
        }
    }

    pub(crate) fn take_slice(&mut self, mut memory: SliceMemory) {
        self.accept(memory.node.id);
        let slice = memory.slice;
        self.arenas[usize::from(slice)] = memory.arena.take();
        self.used += self.arena(slice).used();
        self.set_slices(self.slices | 1 << slice);
        self.returned.append(&mut memory.returned);
        self.returned.extend(self.foreign.extract_if(.., |chain| chain.owner == slice));
    }

    fn set_slices(&mut self, slices: u64) {
        let first = slot::ones(slices).next().unwrap_or(COMMON);
        self.owner_of_row =
            self.slice_of_row.map(|slice| if slices >> slice & 1 == 1 { slice } else { first });
        self.slices = slices;
        self.spare.take_if(|_| slices == 0);
    }

    #[inline]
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

    /// Returns whether a record of this size lies in memory that is being evacuated, or that belongs to another slice.
    ///
    /// # Safety
    /// `block` is a live record's.
    #[inline]
    pub(crate) unsafe fn should_move(&self, block: NonNull<u8>, size: usize) -> bool {
        // SAFETY: the size tells where a record lies.
        match size {
            _ if size <= MAX_SLAB => {
                self.current_arena().is_some_and(|arena| unsafe { arena.slab.should_move(block) })
            }
            _ if size <= MAX_HEAP => unsafe { self.should_move_block(block) },
            _ => self.sparse.is_some_and(|is_sparse| is_sparse(block)),
        }
    }

    /// Does the same for a block of a heap.
    ///
    /// # Safety
    /// `block` is in use.
    pub(crate) unsafe fn should_move_block(&self, block: NonNull<u8>) -> bool {
        // SAFETY: the caller's promise.
        self.current_arena()
            .is_some_and(|arena| unsafe { arena.heaps[heap::owner_of(block).1 as usize].should_move(block) })
    }

    #[inline]
    pub(crate) fn used(&self) -> i64 {
        self.used
    }

    pub(crate) fn usage(&self) -> MemoryUse {
        let sum = |of: fn(&Arena) -> i64| self.arenas.iter().flatten().map(|arena| of(arena)).sum::<i64>();
        let records = sum(|arena| arena.slab.used + arena.heaps[Holds::Records as usize].used);
        let tables = sum(|arena| arena.heaps[Holds::Tables as usize].used);
        let (large, mapped) = (self.used - records - tables, sum(|arena| arena.mapped() as i64));
        MemoryUse { used: self.used, records, tables, large, mapped, unused: mapped - records - tables }
    }

    #[cfg(test)]
    pub(crate) fn mapped_in_common(&self) -> usize {
        self.node.common().mapped()
    }

    /// Panics unless the rules of the memory and its arenas hold. Returns the slices in which something is being evacuated.
    pub(crate) fn check_invariants(&self) -> u64 {
        let (mut slices, mut with_evacuation, mut used) = (0, 0, self.large.iter().sum::<i64>());
        for (slice, arena) in
            (0..).zip(&self.arenas).filter_map(|(slice, arena)| Some((slice, arena.as_ref()?)))
        {
            slices |= 1 << slice;
            with_evacuation |= u64::from(arena.check_invariants(slice)) << slice;
            used += arena.used();
        }
        assert_eq!((self.slices, self.used), (slices, used));
        assert!(!self.node.common().check_invariants(COMMON), "the common arena has no rounds");
        let is_here = |slice: u8| slices >> slice & 1 == 1;
        let first = slot::ones(slices).next().unwrap_or(COMMON);
        assert_eq!(
            self.owner_of_row,
            self.slice_of_row.map(|slice| if is_here(slice) { slice } else { first })
        );
        assert!(self.returned.iter().all(|chain| is_here(chain.owner)));
        assert!(self.foreign.iter().all(|chain| !is_here(chain.owner)));
        with_evacuation
    }

    /// Returns whether to ask for a populated chunk: the arena that was used last will need one soon, and none is on its way.
    pub(crate) fn poll_chunk_request(&mut self) -> bool {
        let is_needed = self.spare.is_none() && self.current_arena().is_some_and(Arena::wants_chunk);
        is_needed && !std::mem::replace(&mut self.is_chunk_asked, true)
    }

    /// Gives the spare chunk back to the system.
    pub(crate) fn drop_spare(&mut self) {
        self.spare = None;
    }

    /// Keeps the populated chunk that was asked for, until the next need.
    pub(crate) fn supply(&mut self, chunk: Chunk) {
        (self.spare, self.is_chunk_asked) = ((self.slices != 0).then_some(chunk), false);
    }

    /// Counts bytes outside the arenas that a value or a record takes.
    #[inline(always)]
    pub(crate) fn add_large(&mut self, bytes: i64) {
        self.count_large(bytes);
        self.grown = self.grown.max(bytes);
    }

    /// Changes the count of bytes outside of the slices' arenas.
    #[inline(always)]
    pub(crate) fn count_large(&mut self, bytes: i64) {
        self.large[row_of(self.slot)] += bytes;
        self.used += bytes;
    }

    /// Adds a value with these compressed bytes to the counts, or takes it out if `sign` is negative.
    pub(crate) fn count_compressed(&mut self, savings: Savings, sign: i64) {
        let Compressed { values, uncompressed, stored } = &mut self.compressed;
        *values += sign * i64::from(savings.stored > 0);
        (*uncompressed, *stored) =
            (*uncompressed + sign * savings.uncompressed, *stored + sign * savings.stored);
    }

    /// Notes that a record gives up the buffer of its string.
    pub(crate) fn note_given_up(&mut self, buffer: &std::sync::Arc<Vec<u8>>) {
        if std::sync::Arc::strong_count(buffer) > 1 {
            self.orphaned = self.orphaned.saturating_add(buffer.len());
        }
    }

    /// Takes out that count for the row of a slot, so that another core can go on with it (rule 4).
    pub(crate) fn take_large(&mut self, slot: Slot) -> i64 {
        let bytes = std::mem::take(&mut self.large[row_of(slot)]);
        self.used -= bytes;
        self.moved += bytes;
        bytes
    }

    /// Takes over what [`Memory::take_large`] has returned.
    pub(crate) fn join_large(&mut self, slot: Slot, bytes: i64) {
        self.of(slot).count_large(bytes);
        self.moved -= bytes;
    }

    /// Allocates or frees in the common arena.
    #[cold]
    #[inline(never)]
    fn in_common<T>(&mut self, f: impl FnOnce(&mut Arena) -> T) -> T {
        let mut arena = self.node.common();
        let before = arena.used();
        let result = f(&mut arena);
        let bytes = arena.used() - before;
        if bytes < 0 {
            arena.trim_if_idle();
        }
        drop(arena);
        self.count_large(bytes);
        result
    }

    /// Returns a block for a record of `size` bytes, which are not initialised.
    #[inline]
    pub(crate) fn alloc_record(&mut self, size: usize) -> NonNull<u8> {
        if size > MAX_SLAB {
            return self.alloc_large(size);
        }
        let owner = self.owner_for(self.slot);
        let Some(Some(arena)) = self.arenas.get_mut(usize::from(owner)) else {
            return self.in_common(move |arena| arena.slab.alloc(size, &mut None));
        };
        self.used += (size.div_ceil(8) * 8) as i64;
        arena.slab.alloc(size, &mut self.spare)
    }

    #[inline(never)]
    fn alloc_large(&mut self, size: usize) -> NonNull<u8> {
        if size <= MAX_HEAP {
            let bytes = block_of(size);
            self.grown = self.grown.max(bytes as i64);
            // SAFETY: the block has the heap's front, and `size` bytes behind it.
            return unsafe { self.alloc_in(Holds::Records, bytes / heap::RECORD_GRANULE).add(heap::FRONT) };
        }
        self.add_large(allocated(size) as i64);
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
            if size > MAX_HEAP {
                self.count_large(-(allocated(size) as i64));
                return dealloc(block.as_ptr(), large_layout(size));
            }
            if size > MAX_SLAB {
                return self.free_in_heap(block.sub(heap::FRONT), block_of(size));
            }
            let owner = slab::owner_of(block);
            if let Some(Some(arena)) = self.arenas.get_mut(usize::from(owner)) {
                self.used -= arena.slab.free(block);
            } else if owner == COMMON {
                self.in_common(move |arena| arena.slab.free(block));
            } else {
                let chain = self.foreign_chain(owner, block_of(size));
                block.cast::<*mut u8>().write(chain.records);
                chain.records = block.as_ptr();
            }
        }
    }

    /// Returns a block for a table, of `granules` and not initialised. Its first eight bytes are the heap's.
    pub(crate) fn alloc_block(&mut self, granules: usize) -> NonNull<u8> {
        self.alloc_in(Holds::Tables, granules)
    }

    fn alloc_in(&mut self, holds: Holds, granules: usize) -> NonNull<u8> {
        let owner = self.owner_for(self.slot);
        let Some(Some(arena)) = self.arenas.get_mut(usize::from(owner)) else {
            return self.in_common(move |arena| arena.heap(holds).alloc(granules, &mut None));
        };
        let heap = arena.heap(holds);
        let before = heap.used;
        let block = heap.alloc(granules, &mut self.spare);
        self.used += heap.used - before;
        block
    }

    /// Frees a block of a heap.
    ///
    /// # Safety
    /// `block` came from [`Memory::alloc_in`], of this or another core, is freed once and not used
    /// afterwards.
    pub(crate) unsafe fn free_block(&mut self, block: NonNull<u8>) {
        // SAFETY: the caller's promise.
        unsafe { self.free_in_heap(block, 0) }
    }

    /// Does the same for a block that is known to have at least so many bytes.
    ///
    /// # Safety
    /// As for [`Memory::free_block`].
    unsafe fn free_in_heap(&mut self, block: NonNull<u8>, bytes: usize) {
        // SAFETY: the caller's promise. The link lies behind the first eight bytes, which are the owner's.
        unsafe {
            let (owner, holds) = heap::owner_of(block);
            if let Some(Some(arena)) = self.arenas.get_mut(usize::from(owner)) {
                self.used -= arena.heap(holds).free(block);
            } else if owner == COMMON {
                self.in_common(move |arena| arena.heap(holds).free(block));
            } else {
                let chain = self.foreign_chain(owner, bytes);
                block.add(8).cast::<*mut u8>().write(chain.segments);
                chain.segments = block.as_ptr();
            }
        }
    }

    /// Returns the chain for a block of an absent slice, and counts so many bytes as freed.
    fn foreign_chain(&mut self, owner: u8, bytes: usize) -> &mut FreeChain {
        let at = match self.foreign.iter().position(|chain| chain.owner == owner) {
            Some(at) => at,
            None => {
                self.foreign.push(FreeChain {
                    node: self.node.id,
                    owner,
                    records: null_mut(),
                    segments: null_mut(),
                    counted: 0,
                });
                self.foreign.len() - 1
            }
        };
        self.moved -= bytes as i64;
        self.foreign[at].counted += bytes as i64;
        &mut self.foreign[at]
    }

    /// Takes the chains of blocks that were freed here and belong to other cores.
    pub(crate) fn take_foreign(&mut self) -> std::vec::Drain<'_, FreeChain> {
        self.foreign.drain(..)
    }

    /// Takes back blocks that another core freed: at once if they are few, else the rest by [`Memory::take_back`].
    pub(crate) fn give_back(&mut self, chain: FreeChain) {
        self.accept(chain.node);
        if self.slices >> chain.owner & 1 == 0 {
            // The slice has left, so the chain is passed on.
            return self.foreign.push(chain);
        }
        self.returned.push(chain);
        self.take_back(TAKEN_BACK_AT_ONCE);
    }

    /// Takes back up to `budget` blocks that other cores freed, and returns how many there were.
    pub(crate) fn take_back(&mut self, budget: usize) -> usize {
        let mut taken = 0;
        while let Some(mut chain) = self.returned.pop() {
            let before = self.used;
            // SAFETY: the blocks on the chain were freed once, by `free_record` or `free_block` of the core
            // that made the chain, and are linked as these functions link them. None of them is null.
            unsafe {
                while !chain.records.is_null() && taken < budget {
                    let block = NonNull::new_unchecked(chain.records);
                    chain.records = block.cast::<*mut u8>().read();
                    self.used -= self.arena(chain.owner).slab.free(block);
                    taken += 1;
                }
                while !chain.segments.is_null() && taken < budget {
                    let block = NonNull::new_unchecked(chain.segments);
                    chain.segments = block.add(8).cast::<*mut u8>().read();
                    self.used -= self.arena(chain.owner).heap(heap::owner_of(block).1).free(block);
                    taken += 1;
                }
            }
            let has_more = !chain.records.is_null() || !chain.segments.is_null();
            let counted = if has_more { chain.counted.min(before - self.used) } else { chain.counted };
            (self.moved, chain.counted) = (self.moved + counted, chain.counted - counted);
            if has_more {
                self.returned.push(chain);
                break;
            }
        }
        taken
    }
}

impl Drop for Memory {
    fn drop(&mut self) {
        self.arenas.iter_mut().filter_map(Option::take).for_each(|arena| self.node.keep(*arena));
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
        let mut memory = Memory::new(&Default::default(), 0, 1);
        let requests_until = |memory: &mut Memory, chunks: usize| {
            let mut requests = 0;
            while memory.arena(0).slab.chunks() < chunks {
                memory.alloc_record(MAX_SLAB);
                requests += usize::from(memory.poll_chunk_request());
            }
            requests
        };
        assert_eq!(requests_until(&mut memory, 2), 0, "a small keyspace stays in small pages");
        assert_eq!(requests_until(&mut memory, 6), 1, "the chunk is late");
        memory.supply(Chunk::ordinary());
        assert_eq!(requests_until(&mut memory, 7), 0, "the spare chunk is taken");
        assert_eq!(requests_until(&mut memory, 8), 1);
    }

    #[test]
    fn foreign_blocks_go_home_by_a_chain() {
        let node = NodeMemory::default();
        let (mut ours, mut theirs) = (Memory::new(&node, 0, 2), Memory::new(&node, 1, 2));
        // SAFETY: each block is freed once.
        unsafe {
            for _ in 0..10 {
                let (record, block, larger) =
                    (theirs.alloc_record(40), theirs.alloc_block(2), theirs.alloc_record(600));
                ours.free_record(larger, 600);
                ours.free_record(record, 40);
                ours.free_block(block);
            }
        }
        assert_eq!((ours.usage().records, ours.usage().tables), (0, 0));
        assert_eq!((theirs.usage().records, theirs.usage().tables), (400 + 6080, 1280));
        let chains: Vec<FreeChain> = ours.take_foreign().collect();
        assert_eq!((chains.len(), ours.moved), (1, -400 - 6080));
        for chain in chains {
            assert_eq!(chain.owner(), 1);
            theirs.give_back(chain);
        }
        assert_eq!((theirs.usage().records, theirs.usage().tables, theirs.moved), (0, 0, -ours.moved));
    }
}
