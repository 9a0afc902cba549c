//! What all threads of a node know of its indexes. The core that has the indexes of a slice keeps the slice's part up to date.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64};

/// A count of bytes is told again when it has changed by so many, or is zero.
const GRAIN: u64 = 16 << 10;

/// The state of the indexes of one slice.
#[derive(Clone, Copy, Default)]
pub(super) struct Report {
    pub is_restoring: bool,
    pub is_unfinished: bool,
    pub has_first_build: bool,
    pub has_first_scan: bool,
    pub is_behind: bool,
    pub memory: usize,
    pub repeated: usize,
    pub to_be_freed: usize,
}

/// The slices of which something is true, one bit each.
#[derive(Debug, Default)]
struct Slices(AtomicU64);

impl Slices {
    fn set(&self, slice: u8, is_in: bool) {
        if (self.0.load(Relaxed) >> slice & 1 == 1) != is_in {
            self.0.fetch_xor(1 << slice, Relaxed);
        }
    }

    #[inline]
    fn has_any(&self) -> bool {
        self.0.load(Relaxed) != 0
    }
}

#[derive(Debug)]
struct Bytes {
    of_slice: [AtomicI64; u64::BITS as usize],
    sum: AtomicI64,
}

impl Default for Bytes {
    fn default() -> Bytes {
        Bytes { of_slice: std::array::from_fn(|_| 0.into()), sum: 0.into() }
    }
}

impl Bytes {
    fn set(&self, slice: u8, bytes: usize) {
        let told = &self.of_slice[usize::from(slice)];
        let more = bytes as i64 - told.load(Relaxed);
        if more.unsigned_abs() >= GRAIN || more != 0 && bytes == 0 {
            told.store(bytes as i64, Relaxed);
            self.sum.fetch_add(more, Relaxed);
        }
    }
}

/// The state of the indexes of a node.
#[derive(Debug, Default)]
pub struct IndexStatus {
    restoring: Slices,
    unfinished: Slices,
    first_builds: Slices,
    first_scans: Slices,
    lacks_victims: AtomicBool,
    behind: Slices,
    memory: Bytes,
    repeated: Bytes,
    to_be_freed: Bytes,
}

impl IndexStatus {
    /// Returns whether queries wait because the node has loaded its keys, and has not indexed all of them yet.
    pub fn is_restoring(&self) -> bool {
        self.restoring.has_any()
    }

    /// Returns whether an index lacks keys, or much of its graph, for whatever reason.
    pub fn is_unfinished(&self) -> bool {
        self.unfinished.has_any()
    }

    /// Returns whether a build is under way that is not known to fit.
    #[inline]
    pub fn has_first_build(&self) -> bool {
        self.first_builds.has_any()
    }

    /// Returns whether such a build has keys left to scan.
    pub fn has_first_scan(&self) -> bool {
        self.first_scans.has_any()
    }

    /// Returns whether eviction has found no key that could make room for such a build.
    #[inline]
    pub fn lacks_victims(&self) -> bool {
        self.lacks_victims.load(Relaxed)
    }

    /// Sets [`IndexStatus::lacks_victims`].
    #[inline]
    pub fn set_lacks_victims(&self, lacks: bool) {
        if self.lacks_victims() != lacks {
            self.lacks_victims.store(lacks, Relaxed);
        }
    }

    /// Returns whether vectors have come faster than a graph takes them.
    #[inline]
    pub fn is_behind(&self) -> bool {
        self.behind.has_any()
    }

    /// Returns about how many bytes of the indexes count for `maxmemory`.
    #[inline]
    pub fn memory(&self) -> i64 {
        self.memory.sum.load(Relaxed)
    }

    /// Returns about how many do not count, because steps are about to free them.
    #[inline]
    pub fn to_be_freed(&self) -> i64 {
        self.to_be_freed.sum.load(Relaxed)
    }

    /// Returns about how many bytes the indexes take beyond what they would take on one core.
    #[inline]
    pub fn repeated(&self) -> i64 {
        self.repeated.sum.load(Relaxed)
    }

    pub(super) fn set(&self, slice: u8, report: Report) {
        self.restoring.set(slice, report.is_restoring);
        self.unfinished.set(slice, report.is_unfinished);
        self.first_builds.set(slice, report.has_first_build);
        self.first_scans.set(slice, report.has_first_scan);
        self.repeated.set(slice, report.repeated);
        self.behind.set(slice, report.is_behind);
        self.memory.set(slice, report.memory);
        self.to_be_freed.set(slice, report.to_be_freed);
    }
}
