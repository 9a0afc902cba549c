//! Address space for chunks, in large pieces.
//!
//! ```text
//!     region    64 MB at first, then 1 GB: one mapping
//!               | chunk | chunk | free | chunk | free ..       huge pages wanted in all of it, or in none
//! ```
//!
//! A process may have some 65,000 mappings. If each chunk of 2 MB had its own, 128 GB would use them up. All chunks of
//! a mapping must want the same pages of the system, so some regions have chunks in huge pages and others have chunks
//! in small ones. A chunk that gives back a part of its huge page is split off: the system then treats it as up to two
//! more mappings. [`MOST_SPLITS`] bounds how many chunks are split off.
//!
//! 1. A free chunk is not resident: its pages are given back when it is freed.
//! 2. A region is unmapped when none of its chunks is in use.
//! 3. The lock is held while bitmaps are read and memory is mapped, never while pages are touched.

#![allow(unsafe_code)]

use crate::chunk::CHUNK;
use std::collections::BTreeMap;
use std::ptr::NonNull;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// How many chunks the first region of a kind has, and how many those that follow have.
const FIRST: usize = 32;
const MOST: usize = 512;
/// How many chunks may want other pages than their region.
const MOST_SPLITS: usize = 16_000;

/// The pages that a chunk is to have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pages {
    Huge,
    Small,
}

/// One mapping.
struct Region {
    base: NonNull<u8>,
    chunks: usize,
    in_use: Bits,
    /// The chunks of a region of huge pages that are split off.
    split: Bits,
}

// SAFETY: a region is an address. The memory behind it belongs to the owners of its chunks.
unsafe impl Send for Region {}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct Bits([u64; MOST / 64]);

impl Bits {
    fn has(&self, at: usize) -> bool {
        self.0[at / 64] >> (at % 64) & 1 == 1
    }

    fn set(&mut self, at: usize, on: bool) {
        self.0[at / 64] = self.0[at / 64] & !(1 << (at % 64)) | u64::from(on) << (at % 64);
    }

    /// Returns the first bit that is not set.
    fn first_free(&self) -> usize {
        let word = self.0.iter().position(|word| *word != u64::MAX);
        word.map_or(MOST, |word| word * 64 + self.0[word].trailing_ones() as usize)
    }
}

/// All regions of the process, by address.
struct Regions {
    huge: BTreeMap<usize, Region>,
    small: BTreeMap<usize, Region>,
    splits: usize,
}

static REGIONS: Mutex<Regions> =
    Mutex::new(Regions { huge: BTreeMap::new(), small: BTreeMap::new(), splits: 0 });

/// Locks the regions. No code below panics while it changes them, so they are whole even after a panic elsewhere.
fn regions() -> MutexGuard<'static, Regions> {
    REGIONS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns memory for a chunk, zeroed and not resident, or `None` if the system gives no address space.
pub(crate) fn take(pages: Pages) -> Option<NonNull<u8>> {
    let mut regions = regions();
    let kind = match pages {
        Pages::Huge => &mut regions.huge,
        Pages::Small => &mut regions.small,
    };
    let free = |region: &Region| region.in_use.first_free() < region.chunks;
    let found = kind.iter().find(|(_, region)| free(region)).map(|(address, _)| *address);
    let address = match found {
        Some(address) => address,
        None => {
            let mut chunks = if kind.is_empty() { FIRST } else { MOST };
            // Where address space is short, the system may still give a smaller piece.
            let region = loop {
                match Region::map(chunks, pages) {
                    Some(region) => break region,
                    None if chunks == 1 => return None,
                    None => chunks /= 2,
                }
            };
            let address = region.base.as_ptr().addr();
            kind.insert(address, region);
            address
        }
    };
    let region = kind.get_mut(&address).expect("just found or made");
    let at = region.in_use.first_free();
    region.in_use.set(at, true);
    // SAFETY: the chunk is inside of the region's mapping.
    Some(unsafe { region.base.add(at * CHUNK) })
}

/// Takes the memory of a chunk back and gives its pages to the system.
///
/// # Safety
/// `base` came from [`take`], and nothing refers to the memory any more.
pub(crate) unsafe fn give_back(base: NonNull<u8>) {
    // The pages go before the chunk can be taken again.
    unsafe { libc::madvise(base.as_ptr().cast(), CHUNK, libc::MADV_DONTNEED) };
    let mut regions = regions();
    let Regions { huge, small, splits } = &mut *regions;
    let kind = if region_of(huge, base).is_some() { huge } else { small };
    let (region, at) = region_of(kind, base).expect("a chunk lies in a region");
    region.in_use.set(at, false);
    if region.split.has(at) {
        region.split.set(at, false);
        *splits -= 1;
        // SAFETY: the chunk is in no use, and the advice changes no contents.
        unsafe { libc::madvise(base.as_ptr().cast(), CHUNK, libc::MADV_HUGEPAGE) };
    }
    if region.in_use == Bits::default() {
        let address = region.base.as_ptr().addr();
        drop(kind.remove(&address));
    }
}

/// Keeps the system from making a chunk one huge page again, unless too many chunks are split off already.
pub(crate) fn keep_small(base: NonNull<u8>) {
    let mut regions = regions();
    let Regions { huge, splits, .. } = &mut *regions;
    let Some((region, at)) = region_of(huge, base) else { return };
    if !region.split.has(at) && *splits < MOST_SPLITS {
        region.split.set(at, true);
        *splits += 1;
        // SAFETY: the range is a chunk of the region; the advice does not change what is in it.
        unsafe { libc::madvise(base.as_ptr().cast(), CHUNK, libc::MADV_NOHUGEPAGE) };
    }
}

/// Returns whether the system maps so many bytes. It is asked as an allocator asks it, and gets them back untouched.
pub(crate) fn has_room(bytes: usize) -> bool {
    // SAFETY: an anonymous mapping at an address of the kernel's choice touches nothing of ours, and nobody but us has
    // seen it when it goes.
    unsafe {
        let protection = libc::PROT_READ | libc::PROT_WRITE;
        let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS;
        let start = libc::mmap(std::ptr::null_mut(), bytes.max(1), protection, flags, -1, 0);
        start != libc::MAP_FAILED && libc::munmap(start, bytes.max(1)) == 0
    }
}

/// Returns the region in which a chunk lies, and the chunk's number there.
fn region_of(kind: &mut BTreeMap<usize, Region>, base: NonNull<u8>) -> Option<(&mut Region, usize)> {
    let address = base.as_ptr().addr();
    let (start, region) = kind.range_mut(..=address).next_back()?;
    let at = (address - start) / CHUNK;
    (at < region.chunks).then_some((region, at))
}

impl Region {
    fn map(chunks: usize, pages: Pages) -> Option<Region> {
        let size = chunks * CHUNK;
        // A mapping with one chunk more contains enough aligned ones; the rest before and after them goes back.
        unsafe {
            let protection = libc::PROT_READ | libc::PROT_WRITE;
            let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_NORESERVE;
            let raw = libc::mmap(std::ptr::null_mut(), size + CHUNK, protection, flags, -1, 0);
            if raw == libc::MAP_FAILED {
                return None;
            }
            let raw = raw.cast::<u8>();
            let before = raw.align_offset(CHUNK);
            if before > 0 {
                libc::munmap(raw.cast(), before);
            }
            let base = raw.add(before);
            libc::munmap(base.add(size).cast(), CHUNK - before);
            // The system refuses the advice if it knows no huge pages. Then all pages are small.
            let advice = match pages {
                Pages::Huge => libc::MADV_HUGEPAGE,
                Pages::Small => libc::MADV_NOHUGEPAGE,
            };
            libc::madvise(base.cast(), size, advice);
            Some(Region {
                base: NonNull::new(base)?,
                chunks,
                in_use: Bits::default(),
                split: Bits::default(),
            })
        }
    }
}

impl Drop for Region {
    fn drop(&mut self) {
        // SAFETY: none of its chunks is in use.
        unsafe { libc::munmap(self.base.as_ptr().cast(), self.chunks * CHUNK) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mappings() -> usize {
        let maps = std::fs::read_to_string("/proc/self/maps").expect("Linux tells a process its mappings");
        maps.lines().count()
    }

    #[test]
    fn thousands_of_chunks_are_few_mappings() {
        const CHUNKS: usize = 4_000;
        // Other tests of this process make mappings, too.
        const OTHERS: usize = 200;
        let before = mappings();
        let mut chunks: Vec<NonNull<u8>> = Vec::new();
        for _ in 0..CHUNKS {
            chunks.extend([take(Pages::Small), take(Pages::Huge)].map(|chunk| chunk.expect("there is room")));
        }
        let bases: std::collections::BTreeSet<_> = chunks.iter().map(|base| base.as_ptr().addr()).collect();
        assert_eq!(bases.len(), 2 * CHUNKS);
        assert!(bases.iter().all(|base| base % CHUNK == 0));
        let taken = mappings();
        assert!(taken < before + OTHERS, "{before} mappings, then {taken}");

        // Every other chunk is given back. The holes are no mappings of their own, and are used again.
        let kept: Vec<NonNull<u8>> = chunks.chunks(4).flat_map(|four| four[..2].to_vec()).collect();
        for gone in chunks.chunks(4).flat_map(|four| &four[2..]) {
            // SAFETY: it was taken above, and nobody refers to it.
            unsafe {
                gone.as_ptr().write(7);
                give_back(*gone);
            }
        }
        let holed = mappings();
        assert!(holed < before + OTHERS, "{before} mappings, then {holed}");
        let again = take(Pages::Small).expect("there is a hole");
        // SAFETY: the chunk is ours.
        assert_eq!(unsafe { again.as_ptr().read() }, 0, "what was in it is gone");
        for base in kept.into_iter().chain([again]) {
            // SAFETY: as above.
            unsafe { give_back(base) };
        }
    }

    #[test]
    fn a_chunk_that_left_the_order_comes_back_to_it() {
        let splits = || regions().splits;
        let chunks: Vec<_> = (0..10).map(|_| take(Pages::Huge).expect("there is room")).collect();
        let split = |base: NonNull<u8>| {
            let mut regions = regions();
            let (region, at) = region_of(&mut regions.huge, base).expect("it is in use");
            region.split.has(at)
        };
        chunks.iter().for_each(|base| keep_small(*base));
        assert!(chunks.iter().all(|base| split(*base)) && splits() >= chunks.len());
        for base in chunks {
            // SAFETY: it was taken above, and nobody refers to it.
            unsafe { give_back(base) };
        }
        let again = take(Pages::Huge).expect("there is room");
        assert!(!split(again));
        // SAFETY: as above.
        unsafe { give_back(again) };
    }
}
