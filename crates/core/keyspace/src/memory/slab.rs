//! The slab: blocks for records of up to [`MAX_SLAB`] bytes.
//!
//! One allocation per record from a general allocator costs 48 bytes where 35 are needed. The slab has a size
//! class for every 8 bytes, and each of its pages holds blocks of one class:
//!
//! ```text
//!     chunk   | page heads (in 8 KB) + blocks | page 1: blocks | ..        | page 31 |       2 MB
//!     page    64 KB of blocks of one class (8, 16, .. 512 bytes); the free blocks form a list
//! ```
//!
//! 1. A page's head names the slice that owns the page. Other cores read nothing else of the head. The name never
//!    changes while a block of the page is in use.
//! 2. Pages with a free block are on the list of their class, from which the slab allocates.
//! 3. A page that is being evacuated is on no list, so no new block is allocated in it. When its last block is
//!    freed, the page is free for any class.
//!
//! Page heads lie at offsets that differ from chunk to chunk. At the same offset in every chunk they would all fall
//! into two sets of the processor's cache, and every free would miss the cache.

#![allow(unsafe_code)]

mod invariants;

use super::take_chunk;
use crate::chunk::{CHUNK, Chunk, give_pages_back, keep_small, system_page};
use std::ptr::{NonNull, null_mut};

/// The largest record that lives in the slab, in bytes.
pub(crate) const MAX_SLAB: usize = 512;

const CLASSES: usize = MAX_SLAB / 8 + 1;
/// Bytes of a page.
pub(super) const PAGE: usize = 64 * 1024;
/// Pages of a chunk.
pub(super) const PAGES: usize = CHUNK / PAGE;
/// Bytes at the start of a chunk in which the page heads lie, at one of `COLOURS` offsets.
const HEADS: usize = 8 * 1024;
const COLOURS: usize = HEADS / (PAGES * size_of::<Page>());
/// Free pages of a large slab that stay resident for the next use.
const KEPT_PAGES: usize = 8;

/// The head of a page.
#[repr(C)]
pub(crate) struct Page {
    owner: u8,
    class: u8,
    state: u8,
    /// Whether the memory from `fresh` on is not resident.
    has_untouched_end: bool,
    /// Blocks in use.
    live: u16,
    capacity: u16,
    /// Offset / 8 of the first free block in the page, 0 for none.
    free: u16,
    /// Offset / 8 of the memory that was never used so far.
    fresh: u16,
    chunk: u32,
    prev: *mut Page,
    next: *mut Page,
}

/// The state of a page that is on the list of its class.
const LISTED: u8 = 1;
/// The state of a page whose blocks are being moved to other pages.
const EVACUATING: u8 = 2;

struct SlabChunk {
    base: NonNull<u8>,
    /// A bit for each free page.
    free: u32,
    /// A bit for each page that may be resident.
    touched: u32,
}

/// The slab of one slice.
pub(crate) struct Slab {
    owner: u8,
    /// The first page on the list of each class.
    classes: [*mut Page; CLASSES],
    chunks: Vec<Option<SlabChunk>>,
    /// No chunk before this one has a free page.
    first_free: usize,
    pub(super) free_pages: usize,
    /// Chunks that are mapped.
    chunk_count: usize,
    /// Pages that may be resident.
    touched_pages: usize,
    /// Bytes at the ends of these pages that are not resident.
    untouched: usize,
    /// The slab is small while it uses fewer bytes (`arena.rs`).
    small: i64,
    /// Bytes of the blocks in use.
    pub(crate) used: i64,
}

// SAFETY: the pointers lead into chunks that this value owns. Other threads touch nothing in them but what rule 1
// allows, and blocks that they were lent.
unsafe impl Send for Slab {}

/// Returns the head of the page in which a block lies.
fn page_of(block: *const u8) -> *mut Page {
    let address = block.addr();
    let chunk = address & !(CHUNK - 1);
    let colour = chunk / CHUNK % COLOURS;
    let head = chunk + (colour * PAGES + (address - chunk) / PAGE) * size_of::<Page>();
    block.with_addr(head).cast_mut().cast()
}

/// Returns the first byte of a page.
///
/// # Safety
/// `page` is the head of a page.
#[inline]
unsafe fn page_base(page: *mut Page) -> *mut u8 {
    let address = page.addr();
    let chunk = address & !(CHUNK - 1);
    let number = (address - chunk) / size_of::<Page>() % PAGES;
    page.cast::<u8>().with_addr(chunk + number * PAGE)
}

/// Returns the slice that owns a block.
///
/// # Safety
/// `block` is a block of a slab, of any core, and its owner has not got it back yet.
#[inline]
pub(super) unsafe fn owner_of(block: NonNull<u8>) -> u8 {
    // SAFETY: the page of such a block has a head, and its owner does not change.
    unsafe { (*page_of(block.as_ptr())).owner }
}

impl Slab {
    pub(super) fn new(owner: u8, small: i64) -> Slab {
        Slab {
            owner,
            classes: [null_mut(); CLASSES],
            chunks: Vec::new(),
            first_free: 0,
            free_pages: 0,
            chunk_count: 0,
            touched_pages: 0,
            untouched: 0,
            small,
            used: 0,
        }
    }

    /// Returns a block of at least `size` bytes, which are not initialised. A new chunk is `spare`, if there is one.
    #[inline]
    pub(super) fn alloc(&mut self, size: usize, spare: &mut Option<Chunk>) -> NonNull<u8> {
        let class = size.div_ceil(8);
        self.used += class as i64 * 8;
        let mut page = self.classes[class];
        if page.is_null() {
            page = self.new_page(class, spare);
        }
        // SAFETY: listed pages are this core's and have a free block: on the free list, where its
        // first two bytes are the link, or beyond `fresh`.
        unsafe {
            let base = page_base(page);
            let offset = (*page).free;
            let offset = if offset != 0 {
                (*page).free = base.add(usize::from(offset) * 8).cast::<u16>().read();
                offset
            } else {
                let offset = (*page).fresh;
                (*page).fresh = offset + class as u16;
                if (*page).has_untouched_end {
                    self.untouched -= class * 8;
                }
                offset
            };
            (*page).live += 1;
            if (*page).live == (*page).capacity {
                self.unlist(page);
            }
            NonNull::new_unchecked(base.add(usize::from(offset) * 8))
        }
    }

    /// Frees a block, and returns its bytes.
    ///
    /// # Safety
    /// `block` is a block of this slab, in use until now, and nobody uses it any more.
    #[inline]
    pub(super) unsafe fn free(&mut self, block: NonNull<u8>) -> i64 {
        // SAFETY: the caller's promise. A block has room for the link of two bytes.
        unsafe {
            let (page, block) = (page_of(block.as_ptr()), block.as_ptr());
            let size = usize::from((*page).class) * 8;
            self.used -= size as i64;
            if cfg!(test) {
                // Tests that still read the block find other bytes in it.
                block.write_bytes(0xdd, size);
            }
            // Offset 0 means "none", and no block has it: the first page begins with the heads, and the other
            // pages leave their first eight bytes out.
            block.cast::<u16>().write((*page).free);
            (*page).free = ((block.addr() % PAGE) / 8) as u16;
            (*page).live -= 1;
            if (*page).live == 0 {
                self.page_emptied(page);
            } else if (*page).state == 0 {
                self.list(page);
            }
            size as i64
        }
    }

    /// Puts a page on the list of its class.
    ///
    /// # Safety
    /// `page` is this core's, not listed and not being evacuated.
    unsafe fn list(&mut self, page: *mut Page) {
        // SAFETY: the caller's promise; the pages on the list are this core's too.
        unsafe {
            let head = &mut self.classes[usize::from((*page).class)];
            (*page).state = LISTED;
            (*page).prev = null_mut();
            (*page).next = *head;
            if !head.is_null() {
                (**head).prev = page;
            }
            *head = page;
        }
    }

    /// Takes a page off the list of its class.
    ///
    /// # Safety
    /// `page` is this core's and listed.
    unsafe fn unlist(&mut self, page: *mut Page) {
        // SAFETY: the caller's promise; the pages on the list are this core's too.
        unsafe {
            let (prev, next) = ((*page).prev, (*page).next);
            if prev.is_null() {
                self.classes[usize::from((*page).class)] = next;
            } else {
                (*prev).next = next;
            }
            if !next.is_null() {
                (*next).prev = prev;
            }
            (*page).state = 0;
        }
    }

    /// Makes a free page one of this class, and lists it.
    #[cold]
    fn new_page(&mut self, class: usize, spare: &mut Option<Chunk>) -> *mut Page {
        while self.chunks.get(self.first_free).is_some_and(|c| c.as_ref().is_none_or(|c| c.free == 0)) {
            self.first_free += 1;
        }
        if self.first_free == self.chunks.len() {
            let (chunk, resident) = take_chunk(spare, self.is_small());
            let touched = if resident { u32::MAX } else { 0 };
            let new = SlabChunk { base: chunk.into_base(), free: u32::MAX, touched };
            self.free_pages += PAGES;
            // The place of a chunk that was unmapped is used again.
            self.first_free = match self.chunks.iter().position(Option::is_none) {
                Some(hole) => hole,
                None => {
                    self.chunks.push(None);
                    self.chunks.len() - 1
                }
            };
            self.touched_pages += new.touched.count_ones() as usize;
            self.chunk_count += 1;
            self.chunks[self.first_free] = Some(new);
        }
        let index = self.first_free;
        let chunk = self.chunks[index].as_mut().expect("it was just found or made");
        let number = chunk.free.trailing_zeros() as usize;
        chunk.free &= !(1 << number);
        let has_untouched_end = chunk.touched >> number & 1 == 0;
        // The first page holds the heads, so the use of any page touches the first one too.
        let touched = chunk.touched | 1 << number | 1;
        self.touched_pages += (touched.count_ones() - chunk.touched.count_ones()) as usize;
        chunk.touched = touched;
        self.free_pages -= 1;
        let first = if number == 0 { HEADS } else { 8 };
        self.untouched += if has_untouched_end { PAGE - first } else { 0 };
        // SAFETY: the page lies in a chunk of ours and is free, so its head can be written.
        unsafe {
            let base = chunk.base.as_ptr().add(number * PAGE);
            let page = page_of(base);
            page.write(Page {
                owner: self.owner,
                class: class as u8,
                state: 0,
                has_untouched_end,
                live: 0,
                capacity: ((PAGE - first) / (class * 8)) as u16,
                free: 0,
                fresh: (first / 8) as u16,
                chunk: index as u32,
                prev: null_mut(),
                next: null_mut(),
            });
            self.list(page);
            page
        }
    }

    /// Makes a page free for any class, unless it is the last listed page of its own.
    ///
    /// # Safety
    /// `page` is this core's and has no block in use.
    #[cold]
    unsafe fn page_emptied(&mut self, page: *mut Page) {
        // SAFETY: the caller's promise.
        unsafe {
            if (*page).state == LISTED {
                // The last page of a class stays: a block of the class was in use until this moment.
                if (*page).prev.is_null() && (*page).next.is_null() {
                    return;
                }
                self.unlist(page);
            }
            self.release(page);
        }
    }

    /// Makes a page free for any class.
    ///
    /// # Safety
    /// `page` is this core's, is not listed and has no block in use.
    unsafe fn release(&mut self, page: *mut Page) {
        // SAFETY: the caller's promise.
        unsafe {
            if (*page).has_untouched_end {
                self.untouched -= PAGE - usize::from((*page).fresh) * 8;
            }
            let index = (*page).chunk as usize;
            let chunk = self.chunks[index].as_mut().expect("a page's chunk lives");
            let number = (page_base(page).addr() % CHUNK) / PAGE;
            chunk.free |= 1 << number;
            self.free_pages += 1;
            self.first_free = self.first_free.min(index);
        }
    }

    /// Frees the empty pages of a chunk that their classes have kept, and gives the unused ends of the other pages back to the system.
    fn trim_pages_in_use(&mut self, index: usize) {
        let Some(SlabChunk { base, free, .. }) = self.chunks[index] else { return };
        for number in (0..PAGES).filter(|number| free >> number & 1 == 0) {
            // SAFETY: a page that is not free has a head, which is this core's. No block lies beyond `fresh`.
            unsafe {
                let start = base.add(number * PAGE);
                let page = page_of(start.as_ptr());
                let reached = usize::from((*page).fresh) * 8;
                if (*page).live == 0 && (*page).state == LISTED {
                    self.unlist(page);
                    self.release(page);
                } else if !(*page).has_untouched_end && PAGE - reached >= system_page() {
                    keep_small(base);
                    give_pages_back(start.add(reached), PAGE - reached);
                    (*page).has_untouched_end = true;
                    self.untouched += PAGE - reached;
                }
            }
        }
    }

    /// Gives the free pages of a chunk back to the system, or the whole chunk if all its pages are free, beyond a
    /// small reserve. A small slab has none, nor one that `is_thorough`.
    pub(super) fn trim(&mut self, index: usize, is_thorough: bool) {
        let is_thorough = is_thorough || self.is_small();
        if is_thorough {
            self.trim_pages_in_use(index);
        }
        let kept = if is_thorough { 0 } else { KEPT_PAGES };
        let Some(chunk) = &mut self.chunks[index] else { return };
        if chunk.free == u32::MAX && self.free_pages >= PAGES + kept {
            self.free_pages -= PAGES;
            self.chunk_count -= 1;
            self.touched_pages -= chunk.touched.count_ones() as usize;
            let base = chunk.base;
            self.chunks[index] = None;
            // SAFETY: all pages of the chunk are free.
            drop(unsafe { Chunk::from_base(base) });
            return;
        }
        // The first page holds the heads of the others.
        let idle = chunk.free & chunk.touched & !1;
        if self.free_pages < kept {
            return;
        }
        if idle != 0 {
            keep_small(chunk.base);
        }
        for number in (0..PAGES).filter(|number| idle >> number & 1 == 1) {
            // SAFETY: the page lies in our chunk, and it is free.
            unsafe { give_pages_back(chunk.base.add(number * PAGE), PAGE) };
        }
        chunk.touched &= !idle;
        self.touched_pages -= idle.count_ones() as usize;
    }

    /// Returns the number of places for chunks, some of which may be empty.
    pub(crate) fn chunks(&self) -> usize {
        self.chunks.len()
    }

    /// Shows `f` each page of a chunk that is not free: the page, its class, its blocks in use, and its capacity.
    pub(crate) fn survey(&self, index: usize, mut f: impl FnMut(PageRef, usize, u16, u16)) {
        let Some(Some(chunk)) = self.chunks.get(index) else { return };
        for number in (0..PAGES).filter(|number| chunk.free >> number & 1 == 0) {
            // SAFETY: a page that is not free has a head, which is this core's.
            unsafe {
                let page = page_of(chunk.base.as_ptr().add(number * PAGE));
                f(PageRef(page), (*page).class.into(), (*page).live, (*page).capacity);
            }
        }
    }

    /// Starts to evacuate a page that [`Slab::survey`] showed, unless the page has become free or belongs to
    /// another class meanwhile. The survey may be a few calls old: chunks are unmapped by
    /// [`Arena::trim_step`](super::Arena::trim_step) alone, which is not called in between.
    pub(crate) fn evacuate(&mut self, page: PageRef, class: usize) {
        // SAFETY: chunks that were surveyed are still mapped, so the head can be read.
        unsafe {
            let page = page.0;
            let index = (*page).chunk as usize;
            let number = (page_base(page).addr() % CHUNK) / PAGE;
            let gone = self.chunks[index].as_ref().is_none_or(|chunk| chunk.free >> number & 1 == 1);
            if gone || usize::from((*page).class) != class || (*page).live == 0 {
                return;
            }
            if (*page).state == LISTED {
                self.unlist(page);
            }
            (*page).state = EVACUATING;
        }
    }

    /// Ends the evacuation of the pages of a chunk: pages that still have blocks in use are allocated from again.
    pub(crate) fn end_evacuation(&mut self, index: usize) {
        let Some(Some(chunk)) = self.chunks.get(index) else { return };
        let (base, used) = (chunk.base, !chunk.free);
        for number in (0..PAGES).filter(|number| used >> number & 1 == 1) {
            // SAFETY: a page that is not free has a head, which is this core's.
            unsafe {
                let page = page_of(base.as_ptr().add(number * PAGE));
                if (*page).state == EVACUATING {
                    (*page).state = 0;
                    if (*page).live < (*page).capacity {
                        self.list(page);
                    }
                }
            }
        }
    }

    /// Returns whether a block should be moved: its page is being evacuated, or belongs to another slice.
    ///
    /// # Safety
    /// `block` is a block of a slab, of any core, and in use.
    #[inline]
    pub(crate) unsafe fn should_move(&self, block: NonNull<u8>) -> bool {
        // SAFETY: the page of a block in use has a head. The state of another core's page is not read.
        unsafe {
            let page = page_of(block.as_ptr());
            (*page).owner != self.owner || (*page).state == EVACUATING
        }
    }

    pub(crate) fn is_small(&self) -> bool {
        self.used < self.small
    }

    /// Returns the bytes that may be resident.
    pub(super) fn resident(&self) -> usize {
        self.touched_pages * PAGE - self.untouched
    }

    /// Returns the bytes of free pages that are resident.
    pub(crate) fn idle(&self) -> usize {
        (self.touched_pages + self.free_pages - self.chunk_count * PAGES) * PAGE
    }
}

/// A page as [`Slab::survey`] shows it.
#[derive(Clone, Copy)]
pub(crate) struct PageRef(*mut Page);

// SAFETY: a `PageRef` is only used with the `Slab` that it came from.
unsafe impl Send for PageRef {}

impl Drop for Slab {
    fn drop(&mut self) {
        for chunk in self.chunks.drain(..).flatten() {
            // SAFETY: the tables that referred to this memory are out of reach: all keyspaces of the node have ended.
            drop(unsafe { Chunk::from_base(chunk.base) });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::Memory;
    use crate::memory::tests::xorshift;

    #[test]
    fn records_do_not_overlap_and_pages_are_used_again() {
        let mut memory = Memory::new(&Default::default(), 0, 1);
        let mut state = 88172645463325252;
        let mut live: Vec<(NonNull<u8>, usize, u8)> = Vec::new();
        let rounds = if cfg!(miri) { 300 } else { 60_000 };
        for round in 0..rounds {
            let random = xorshift(&mut state);
            if random % 5 < 3 || live.is_empty() {
                let size = 4 + (random >> 8) as usize % 600;
                let block = memory.alloc_record(size);
                let fill = round as u8;
                // SAFETY: the block has `size` bytes.
                unsafe { block.as_ptr().write_bytes(fill, size) };
                live.push((block, size, fill));
            } else {
                let (block, size, fill) = live.swap_remove((random >> 8) as usize % live.len());
                // SAFETY: the block was allocated with that size, filled, and is freed once.
                unsafe {
                    let bytes = std::slice::from_raw_parts(block.as_ptr(), size);
                    assert!(bytes == vec![fill; bytes.len()]);
                    memory.free_record(block, size);
                }
            }
        }
        let sum: usize = live.iter().map(|(_, size, _)| crate::memory::block_of(*size)).sum();
        assert_eq!(memory.usage().used as usize, sum);
        for (block, size, _) in live {
            // SAFETY: as above.
            unsafe { memory.free_record(block, size) };
        }
        assert_eq!(memory.usage().used, 0);
        assert!(
            memory
                .arena(0)
                .slab
                .chunks
                .iter()
                .flatten()
                .all(|chunk| chunk.free.count_ones() as usize + CLASSES >= PAGES)
        );
    }
}
