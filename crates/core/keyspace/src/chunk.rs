//! Memory from the system, 2 MB at a time.
//!
//! A chunk has the size and the alignment of a huge page. Touching a huge page for the first time takes the kernel some
//! 270 microseconds of zeroing, and sometimes many milliseconds of compaction, for which a data core must never wait.
//! So a control thread gets the huge pages and touches them ahead ([`Chunk::populate`]). A chunk that a core has to get
//! by itself consists of small pages, and so does every chunk on a system whose huge pages are larger.
//!
//! The address space of chunks comes in larger pieces (`region.rs`). Under Miri, which has no mmap, chunks come from
//! the allocator.

#![allow(unsafe_code)]

#[cfg(not(miri))]
use crate::region::{self, Pages};
use std::ops::Range;
use std::ptr::NonNull;

/// The size of a chunk in bytes, and its alignment.
pub(crate) const CHUNK: usize = 2 << 20;

/// 2 MB of aligned memory, in a huge page if the system has one to give.
pub struct Chunk {
    base: NonNull<u8>,
}

// SAFETY: a chunk is ordinary memory that nobody else refers to.
unsafe impl Send for Chunk {}

impl Chunk {
    /// Returns a chunk in a huge page whose memory is resident, or `None` if the system gives no memory. This takes a
    /// fraction of a millisecond or more, so it is done on a control thread.
    pub fn populate() -> Option<Chunk> {
        // A huge page is what one page of addresses maps. With pages of 16 or 64 KiB that is 32 or 512 MB, all of which
        // would become resident for one chunk.
        let huge_page = system_page() / size_of::<u64>() * system_page();
        let chunk = Chunk::map(if huge_page == CHUNK { Pages::Huge } else { Pages::Small })?;
        chunk.touch();
        Some(chunk)
    }

    /// Returns a chunk in small pages, not touched yet. Without memory the process ends, as with any allocation.
    pub(crate) fn ordinary() -> Chunk {
        Chunk::map(Pages::Small)
            .unwrap_or_else(|| std::alloc::handle_alloc_error(std::alloc::Layout::new::<[u8; CHUNK]>()))
    }

    /// Gives the memory to the caller, who must hand it to [`Chunk::from_base`] in the end.
    pub(crate) fn into_base(self) -> NonNull<u8> {
        let base = self.base;
        std::mem::forget(self);
        base
    }

    /// # Safety
    /// `base` came from [`Chunk::into_base`], and nothing refers to the memory any more.
    pub(crate) unsafe fn from_base(base: NonNull<u8>) -> Chunk {
        Chunk { base }
    }
}

#[cfg(not(miri))]
impl Chunk {
    fn map(pages: Pages) -> Option<Chunk> {
        region::take(pages).map(|base| Chunk { base })
    }

    fn touch(&self) {
        // An old kernel refuses the call. Then a write to every page touches the memory.
        unsafe {
            let start = self.base.as_ptr();
            if libc::madvise(start.cast(), CHUNK, libc::MADV_POPULATE_WRITE) != 0 {
                for page in (0..CHUNK).step_by(system_page()) {
                    start.add(page).write_volatile(0);
                }
            }
        }
    }
}

/// Returns whether the system would give so many more bytes at this moment. The answer takes system calls, so this is
/// not for every command.
pub fn has_room(bytes: usize) -> bool {
    #[cfg(not(miri))]
    return region::has_room(bytes);
    #[cfg(miri)]
    return bytes < usize::MAX;
}

/// Keeps the system from making a chunk one huge page again, which would bring back the pages that were given back.
/// `base` is that of a chunk.
pub(crate) fn keep_small(base: NonNull<u8>) {
    #[cfg(not(miri))]
    region::keep_small(base);
    #[cfg(miri)]
    let _ = base;
}

/// Returns the bytes of a page of the system: 4 KiB on x86-64, and 4, 16 or 64 KiB on arm64.
pub(crate) fn system_page() -> usize {
    // SAFETY: the call only reads a number of the process.
    usize::try_from(unsafe { libc::sysconf(libc::_SC_PAGESIZE) }).expect("Linux has a page size")
}

/// Returns the addresses of the pages of this size that lie wholly in a range.
fn whole_pages(range: Range<usize>, page: usize) -> Range<usize> {
    let first = range.start.next_multiple_of(page);
    first..(range.end / page * page).max(first)
}

/// Gives the whole pages within a range back to the system, which then read as zeros. The bytes beside them stay: the
/// system would round a length up, and clear what follows the range. Returns the address behind these pages.
///
/// # Safety
/// The range is private anonymous memory, and nobody relies on its contents.
pub(crate) unsafe fn give_pages_back(start: NonNull<u8>, len: usize) -> usize {
    let address = start.as_ptr().addr();
    let pages = whole_pages(address..address + len, system_page());
    #[cfg(not(miri))]
    if !pages.is_empty() {
        // SAFETY: the pages lie in the range of the contract above.
        unsafe {
            libc::madvise(start.as_ptr().with_addr(pages.start).cast(), pages.len(), libc::MADV_DONTNEED)
        };
    }
    pages.end
}

/// Gives memory that a large empty buffer reserves back to the system, `len` bytes from offset `from` on, so that
/// freeing the buffer in the end is quick. Returns the offset at which the next call goes on.
pub(crate) fn give_back_within(buffer: &mut Vec<u8>, from: usize, len: usize) -> usize {
    assert!(buffer.is_empty());
    let room = buffer.spare_capacity_mut();
    let (address, capacity) = (room.as_ptr().addr(), room.len());
    let end = from.saturating_add(len).min(capacity);
    let piece = &mut room[from.min(end)..end];
    let length = piece.len();
    // SAFETY: the piece lies in a buffer that is ours and has no contents. Allocators take memory of this size from
    // anonymous private mappings.
    let behind = unsafe { give_pages_back(NonNull::from(piece).cast(), length) };
    // A page that lies partly in this piece goes with the next one.
    if end == capacity { end } else { behind - address }
}

#[cfg(not(miri))]
impl Drop for Chunk {
    fn drop(&mut self) {
        // SAFETY: the chunk is ours alone, and it ends here.
        unsafe { region::give_back(self.base) };
    }
}

#[cfg(miri)]
use by_allocator::Pages;

#[cfg(miri)]
mod by_allocator {
    use super::*;
    use std::alloc::{Layout, alloc_zeroed, dealloc};

    fn layout() -> Layout {
        Layout::from_size_align(CHUNK, CHUNK).expect("powers of two")
    }

    /// The twin of `Pages` in `region.rs`.
    pub(super) enum Pages {
        Huge,
        Small,
    }

    impl Chunk {
        pub(super) fn map(_: Pages) -> Option<Chunk> {
            // SAFETY: the layout is not empty.
            NonNull::new(unsafe { alloc_zeroed(layout()) }).map(|base| Chunk { base })
        }

        pub(super) fn touch(&self) {}
    }

    impl Drop for Chunk {
        fn drop(&mut self) {
            // SAFETY: allocated in `map` with the same layout.
            unsafe { dealloc(self.base.as_ptr(), layout()) };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_pages_that_lie_wholly_in_a_range_count() {
        const K: usize = 1024;
        assert_eq!(whole_pages(64 * K..139 * K, 4 * K), 64 * K..136 * K);
        assert_eq!(whole_pages(64 * K..139 * K, 16 * K), 64 * K..128 * K);
        assert_eq!(whole_pages(63 * K..192 * K, 64 * K), 64 * K..192 * K);
        assert!(whole_pages(65 * K..140 * K, 64 * K).is_empty());
        assert!(whole_pages(65 * K..66 * K, 64 * K).is_empty());
    }

    #[test]
    fn chunks_are_aligned_and_writable() {
        for chunk in [Chunk::ordinary(), Chunk::populate().unwrap()] {
            let base = chunk.base;
            assert_eq!(base.as_ptr() as usize % CHUNK, 0);
            // SAFETY: inside of a chunk that lives until the end of the loop.
            unsafe {
                base.write(1);
                base.add(CHUNK - 1).write(2);
                assert_eq!((base.read(), base.add(CHUNK - 1).read()), (1, 2));
            }
        }
    }
}
