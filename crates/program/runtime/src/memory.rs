//! Pages for those who manage memory themselves: the chunk supplier in `keyspace` asks for these away
//! from the data cores, so that no core waits for the kernel to clear a page.

use crate::sys::{Advice, advise};
use std::io;
use std::ptr::NonNull;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, OnceLock, PoisonError};
use std::thread::Thread;
use std::time::Duration;

/// Makes the pages of a mapping present and writable now, without changing what they hold.
///
/// `start` and `length` are those of a mapping of the caller, whole pages. Linux 5.14.
pub fn populate(start: *mut u8, length: usize) -> io::Result<()> {
    advise(start, length, Advice::Populate)
}

/// Whether the memory of the allocators is kept out of transparent huge pages.
static HAS_SMALL_PAGES: AtomicBool = AtomicBool::new(false);

/// From now on, the memory of the allocators stays in small pages. Where transparent huge pages are `always`, the kernel would
/// otherwise fill each 2 MB with one page in use, and so bring back what was given back.
///
/// `PR_SET_THP_DISABLE` would also take the huge pages that the keyspace asks for, on kernels below 6.18.
pub fn keep_pages_small() {
    HAS_SMALL_PAGES.store(true, Ordering::Relaxed);
    mark_arenas();
}

/// Follows [`keep_pages_small`] in the mappings of mimalloc, which adds one for each gigabyte or more.
fn mark_arenas() {
    purging::arenas().for_each(|(start, length)| mark_small(start, length));
}

/// Follows [`keep_pages_small`] in the pages that have these bytes.
fn mark_small(start: *mut u8, length: usize) {
    if HAS_SMALL_PAGES.load(Ordering::Relaxed) {
        let before = start.addr() % rustix::param::page_size();
        // A kernel without huge pages refuses the advice.
        let _ = advise(start.wrapping_sub(before), before + length, Advice::SmallPages);
    }
}

/// The process's allocator: mimalloc, but the kernel's own pages for what is large.
///
/// mimalloc touches some 0.7 % of a large block at once: 3.5 MB for a value of 512 MB of which one byte has
/// come. The system's allocator maps large blocks, which cost nothing until they are filled, and moves them
/// by remapping when they grow.
///
/// mimalloc leaves a block as it is when it shrinks by up to half, and nobody would count the rest. Here it moves to a smaller one.
///
/// Left alone, mimalloc also gives free pages back to the kernel, and does it while it serves whoever asks for memory
/// next: all that was freed at once, which holds a data core up for 60 ms after a sorted set of 5 million members, and
/// never where nobody asks. With [`give_back_aside`] a thread of its own does it.
pub struct Allocator;

/// Bytes from which a block is large.
const LARGE: usize = 1 << 20;
/// How often free pages are given back. What is freed is often soon used again, and a page that was given back costs a
/// fault then.
const GIVE_BACK: Duration = Duration::from_secs(1);
/// How often they are given back at most, when somebody asks for it.
const GIVE_BACK_ASKED: Duration = Duration::from_millis(50);

/// Whether the system's allocator shall give its free pages back, too. This belongs to the process, as the allocators do.
static IS_ASKED: AtomicBool = AtomicBool::new(false);

/// Whether the cores shall release their pages for that.
static ARE_CORES_ASKED: AtomicBool = AtomicBool::new(false);

/// The thread that gives pages back.
static GIVER: OnceLock<Thread> = OnceLock::new();

/// Asks for all free pages to be given back within [`GIVE_BACK_ASKED`], also those between large blocks in use. Returns at once.
pub fn give_back_all() {
    IS_ASKED.store(true, Ordering::Relaxed);
    ARE_CORES_ASKED.store(true, Ordering::Relaxed);
    GIVER.get().into_iter().for_each(Thread::unpark);
}

/// Returns whether [`give_back_all`] was called since the last call. Each core should then call [`release_own_pages`]: its pages
/// may have held keys that another core has deleted.
pub fn take_request_for_own_pages() -> bool {
    ARE_CORES_ASKED.swap(false, Ordering::Relaxed)
}

/// How many threads are short of memory.
static SHORT: Mutex<usize> = Mutex::new(0);
/// Up to this size, the system's allocator keeps freed blocks again when no thread is short of memory any more.
const KEPT_AFTER_SHORTAGE: usize = 8 << 20;

/// Notes that the calling thread has become short of memory, or is not any more. While one is, large blocks go back to the kernel as
/// soon as they are freed. Otherwise the system's allocator keeps up to 64 MB of them for each thread, to save their page faults.
pub fn note_short(is_short: bool) {
    let mut threads = SHORT.lock().unwrap_or_else(PoisonError::into_inner);
    *threads = if is_short { *threads + 1 } else { threads.saturating_sub(1) };
    purging::map_from(if *threads > 0 { LARGE } else { KEPT_AFTER_SHORTAGE });
    if is_short {
        give_back_all();
    }
}

/// Keeps the system's allocator from reserving 64 MB for each thread if the address space is limited. To be called before threads start.
pub fn spare_address_space() {
    if rustix::process::getrlimit(rustix::process::Resource::As).current.is_some() {
        purging::share_one_arena();
    }
}

/// Releases the empty pages that mimalloc keeps for the calling thread, so that they can be given back. Only that thread notices
/// what others have freed in its pages, and only while it allocates.
pub fn release_own_pages() {
    purging::release_own()
}

/// Returns what mimalloc tells of itself, as text.
pub fn statistics() -> String {
    purging::statistics()
}

/// Returns whether a block of the process's allocator lies in a page of which much is free, so that it is worth to move it to
/// another one. The caller must own the block. It is a guess if another thread uses the page.
pub fn is_sparse(block: NonNull<u8>) -> bool {
    purging::is_sparse(block)
}

/// From now on no thread gives free pages back to the kernel while it allocates or frees. One that does nothing else
/// does it.
pub fn give_back_aside() -> io::Result<()> {
    let run = || loop {
        std::thread::sleep(GIVE_BACK_ASKED);
        std::thread::park_timeout(GIVE_BACK - GIVE_BACK_ASKED);
        mark_arenas();
        purging::collect();
        if IS_ASKED.swap(false, Ordering::Relaxed) {
            purging::trim();
        }
    };
    let giver = std::thread::Builder::new().name("memory".into()).spawn(run)?;
    GIVER.get_or_init(|| giver.thread().clone());
    // Longer than that thread ever takes from one time to the next.
    purging::delay(u32::MAX);
    Ok(())
}

/// The little of mimalloc's interface that its crate leaves out.
#[allow(unsafe_code)]
mod purging {
    use std::ffi::{CStr, c_char, c_int, c_long, c_void};
    use std::ptr::{NonNull, null_mut};
    use std::sync::atomic::{AtomicU16, AtomicUsize, Ordering::Relaxed};

    /// A page is sparse if less than so many percent of it are used.
    const SPARSE: usize = 80;
    /// The option that says for how many milliseconds free pages wait until any thread gives them back.
    const PURGE_DELAY: c_int = 15;

    /// The bits of [`Page::thread`] that are flags.
    const FLAGS: usize = 3;

    /// The first fields of mimalloc's `mi_page_t`. A test notices if a release changes them.
    #[repr(C)]
    struct Page {
        thread: AtomicUsize,
        _free: AtomicUsize,
        used: AtomicU16,
        capacity: AtomicU16,
    }

    // The exact version of this crate is pinned, because these and `Page` may change with it.
    use libmimalloc_sys as _;
    unsafe extern "C" {
        fn mi_option_set(option: c_int, value: c_long);
        #[cfg(test)]
        fn mi_option_get(option: c_int) -> c_long;
        fn mi_collect(force: bool);
        fn _mi_subproc_main() -> *mut c_void;
        fn mi_arenas_get_count(process: *mut c_void) -> usize;
        fn mi_arena_from_index(process: *mut c_void, index: usize) -> *mut c_void;
        fn mi_arena_area(arena: *mut c_void, size: *mut usize) -> *mut c_void;
        fn _mi_thread_id() -> usize;
        fn _mi_safe_ptr_page(block: *const c_void) -> *const Page;
        fn mi_unsafe_heap_page_is_under_utilized(
            heap: *mut c_void,
            block: *mut c_void,
            percent: usize,
        ) -> bool;
        fn mi_stats_print_out(
            write: unsafe extern "C" fn(text: *const c_char, to: *mut c_void),
            to: *mut c_void,
        );
    }

    /// Free pages wait for so long, unless `collect` comes.
    pub(super) fn delay(ms: u32) {
        // SAFETY: it writes one word, which other threads only read.
        unsafe { mi_option_set(PURGE_DELAY, ms.into()) }
    }

    /// Returns the start and the length of each mapping from which mimalloc takes its pages.
    pub(super) fn arenas() -> impl Iterator<Item = (*mut u8, usize)> {
        // SAFETY: the functions only read. mimalloc removes no arena while the process runs, and the area of one that is not
        // complete yet is null.
        let area = |index| unsafe {
            let mut length = 0;
            let start = mi_arena_area(mi_arena_from_index(_mi_subproc_main(), index), &raw mut length);
            (!start.is_null()).then_some((start.cast(), length))
        };
        // SAFETY: as above.
        (0..unsafe { mi_arenas_get_count(_mi_subproc_main()) }).filter_map(area)
    }

    /// Gives all free pages back.
    pub(super) fn collect() {
        // SAFETY: it may be called at any time from any thread.
        unsafe { mi_collect(true) }
    }

    /// Frees the empty pages of this thread, and leaves the system calls to `collect`.
    pub(super) fn release_own() {
        // SAFETY: it may be called at any time from any thread.
        unsafe { mi_collect(false) }
    }

    /// Returns whether the block's page is sparse. It is not if it is this thread's next page for such blocks, or none of mimalloc's.
    pub(super) fn is_sparse(block: NonNull<u8>) -> bool {
        // SAFETY: the page stays as long as the block, which is the caller's.
        let Some(page) = (unsafe { _mi_safe_ptr_page(block.as_ptr().cast()).as_ref() }) else { return false };
        // SAFETY: the function only reads the address of the thread's own storage.
        if page.thread.load(Relaxed) & !FLAGS != unsafe { _mi_thread_id() } {
            // After keys have moved to another core, their pages belong to no thread, or may be the next ones of a parked core.
            // mimalloc calls neither sparse.
            return usize::from(page.used.load(Relaxed)) * 100
                <= usize::from(page.capacity.load(Relaxed)) * SPARSE;
        }
        // SAFETY: the function only reads a few numbers of this thread's page.
        unsafe { mi_unsafe_heap_page_is_under_utilized(null_mut(), block.as_ptr().cast(), SPARSE) }
    }

    /// Has the system's allocator give blocks from this size on their own mappings.
    pub(super) fn map_from(bytes: usize) {
        for (option, bytes) in [(libc::M_MMAP_THRESHOLD, bytes), (libc::M_TRIM_THRESHOLD, 2 * bytes)] {
            // SAFETY: it takes two numbers, and any thread may call it. Blocks that exist are freed as they were made.
            unsafe { libc::mallopt(option, bytes as c_int) };
        }
    }

    /// Has all threads use one arena of the system's allocator.
    pub(super) fn share_one_arena() {
        // SAFETY: it takes two numbers, and any thread may call it.
        unsafe { libc::mallopt(libc::M_ARENA_MAX, 1) };
    }

    /// Gives the free pages of the system's allocator back, which it keeps between blocks in use.
    pub(super) fn trim() {
        // SAFETY: it may be called at any time from any thread.
        unsafe { libc::malloc_trim(0) };
    }

    /// Returns the text of mimalloc's statistics.
    pub(super) fn statistics() -> String {
        /// Appends a piece of text to the `String` behind `to`.
        unsafe extern "C" fn write(text: *const c_char, to: *mut c_void) {
            // SAFETY: mimalloc hands on the pointer that it was given below, and a text that ends with a zero.
            unsafe { (*to.cast::<String>()).push_str(&CStr::from_ptr(text).to_string_lossy()) };
        }
        let mut all = String::new();
        // SAFETY: `write` is called before the function returns, and nobody else uses `all` meanwhile.
        unsafe { mi_stats_print_out(write, (&raw mut all).cast()) };
        all
    }

    #[test]
    fn statistics_are_text() {
        assert!(statistics().lines().count() > 1);
    }

    #[test]
    fn pages_that_another_thread_has_filled_become_sparse() {
        use std::alloc::{GlobalAlloc, Layout};
        let layout = Layout::new::<[u8; 2000]>();
        // SAFETY: the layout is not empty.
        let blocks: Vec<usize> =
            (0..4000).map(|_| unsafe { super::Allocator.alloc(layout) } as usize).collect();
        // SAFETY: each block is freed once, and not looked at afterwards.
        let free = |block: &usize| unsafe { super::Allocator.dealloc(*block as *mut u8, layout) };
        let kept = || blocks.iter().step_by(2);
        let sparse =
            || kept().filter(|block| NonNull::new(**block as *mut u8).is_some_and(is_sparse)).count();
        assert!(sparse() < 100, "{}", sparse());
        std::thread::scope(|scope| _ = scope.spawn(|| blocks.iter().skip(1).step_by(2).for_each(free)));
        assert!(sparse() > 1800, "{}", sparse());
        kept().for_each(free);
    }

    /// Options have numbers, which another release may deal anew.
    #[test]
    fn the_option_is_the_one_that_is_meant() {
        // SAFETY: it only reads.
        assert_eq!(unsafe { mi_option_get(PURGE_DELAY) }, 1000, "its default");
    }
}

#[allow(unsafe_code)]
mod allocator {
    use super::{Allocator, LARGE, mark_small};
    use mimalloc::MiMalloc;
    use std::alloc::{GlobalAlloc, Layout, System};

    unsafe extern "C" {
        fn mi_good_size(size: usize) -> usize;
    }

    /// Returns whether mimalloc has smaller blocks for `size` bytes than for `before`.
    fn is_smaller_class(size: usize, before: usize) -> bool {
        // SAFETY: the function only computes.
        size < before && unsafe { mi_good_size(size) < mi_good_size(before) }
    }

    /// Returns the block after [`mark_small`]. All of it is marked, because a mapping with two kinds of pages cannot be remapped.
    ///
    /// # Safety
    /// The block is null, or the caller has it from the system's allocator.
    unsafe fn marked(block: *mut u8) -> *mut u8 {
        if !block.is_null() {
            // SAFETY: the caller's promise.
            mark_small(block, unsafe { libc::malloc_usable_size(block.cast()) });
        }
        block
    }

    // SAFETY: both allocators keep the contract; which of them has a block is told by its size alone, and
    // where a new size changes the side, `realloc` moves the bytes.
    unsafe impl GlobalAlloc for Allocator {
        unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
            // SAFETY: the caller's promise is handed on.
            unsafe {
                match layout.size() >= LARGE {
                    true => marked(System.alloc(layout)),
                    false => MiMalloc.alloc(layout),
                }
            }
        }

        unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
            // SAFETY: as in `alloc`.
            unsafe {
                match layout.size() >= LARGE {
                    true => marked(System.alloc_zeroed(layout)),
                    false => MiMalloc.alloc_zeroed(layout),
                }
            }
        }

        unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
            // SAFETY: the size is the one with which the block was made.
            unsafe {
                match layout.size() >= LARGE {
                    true => System.dealloc(block, layout),
                    false => MiMalloc.dealloc(block, layout),
                }
            }
        }

        unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
            // SAFETY: the caller's promise is handed on; the two sizes are both valid for the copy.
            unsafe {
                match (layout.size() >= LARGE, size >= LARGE) {
                    (true, true) => marked(System.realloc(block, layout, size)),
                    (false, false) if !is_smaller_class(size, layout.size()) => {
                        MiMalloc.realloc(block, layout, size)
                    }
                    _ => {
                        let new = self.alloc(Layout::from_size_align_unchecked(size, layout.align()));
                        if !new.is_null() {
                            std::ptr::copy_nonoverlapping(block, new, layout.size().min(size));
                            self.dealloc(block, layout);
                        }
                        new
                    }
                }
            }
        }
    }
}
