//! A segment: the entries of a table whose hashes begin with the same bits.
//!
//! ```text
//!     reference pointer 48 bits | granules 10 bits | local depth 6 bits
//!     segment   | the heap's 8 | count 4 | - 4 | entry | entry | ... | 0 |
//!     entry     tag 16 bits | pointer to the record 48 bits;  0: empty
//! ```
//!
//! The local depth is the number of bits in which the hashes agree. An entry's tag is the next 16 bits of its hash, and
//! its home is the tag scaled to the capacity. Entries stand in the order of their tags, each at its home or behind it
//! without a gap (linear probing that keeps the order). So a look-up ends at the first empty entry or larger tag, and
//! growth reads no record.
//!
//! 1. The last entry of a segment is always empty, so every probe ends.
//! 2. Eight tags are compared at a time. Only a segment of one granule, which has fewer than eight entries, is searched
//!    one by one.

#![allow(unsafe_code)]

use super::relocate_block;
use crate::memory::{GRANULE, Memory};
use crate::record::Record;
use std::ptr::NonNull;

/// A segment of 6 KiB holds some 660 keys. Splitting one is the longest that an insertion can take, and ten million
/// keys in all slots still need no node.
pub(super) const MOST_GRANULES: usize = 96;
/// Bytes of a segment before its entries.
const FRONT: usize = 16;

/// A reference to a segment. It contains what a look-up needs to know of the segment.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Segment(pub(super) u64);

fn entries_of(granules: usize) -> usize {
    (granules * GRANULE - FRONT) / 8
}

/// Returns how many homes a segment with so many entries has. The other entries are for those that do not fit at the
/// last homes.
fn homes_of(total: usize) -> usize {
    total - 3 - total / 32
}

/// Returns how many keys a segment of so many granules may hold.
pub(super) fn limit_of(granules: usize) -> usize {
    let total = entries_of(granules);
    if granules <= 2 { total - 2 } else { homes_of(total) * 9 / 10 }
}

/// Returns the size of the smallest segment that has room for so many keys and a tenth more.
pub(super) fn granules_for(keys: usize) -> usize {
    let wanted = keys + keys / 10 + 1;
    let mut granules = (wanted * 8 * 10 / 9 / GRANULE).max(1);
    while limit_of(granules) < wanted {
        granules += 1;
    }
    granules.min(MOST_GRANULES)
}

fn pointer_of(entry: u64) -> u64 {
    entry & ((1 << 48) - 1)
}

pub(super) fn tag_of(entry: u64) -> u16 {
    (entry >> 48) as u16
}

impl Segment {
    pub(super) fn create(memory: &mut Memory, granules: usize, depth: u32) -> Segment {
        let block = memory.alloc_block(granules);
        // SAFETY: the block is new; the heap's own eight bytes are left alone.
        unsafe { std::ptr::write_bytes(block.as_ptr().add(8), 0, granules * GRANULE - 8) };
        Segment::at(block, granules, depth)
    }

    fn at(block: NonNull<u8>, granules: usize, depth: u32) -> Segment {
        let pointer = block.as_ptr().expose_provenance() as u64;
        Segment(pointer << 16 | (granules as u64) << 6 | u64::from(depth))
    }

    #[inline]
    fn block(self) -> NonNull<u8> {
        let pointer = std::ptr::with_exposed_provenance_mut((self.0 >> 16) as usize);
        NonNull::new(pointer).expect("a segment is somewhere")
    }

    #[inline]
    pub(super) fn granules(self) -> usize {
        (self.0 >> 6 & 0x3ff) as usize
    }

    #[inline]
    pub(super) fn depth(self) -> u32 {
        (self.0 & 0x3f) as u32
    }

    #[inline]
    pub(super) fn total(self) -> usize {
        entries_of(self.granules())
    }

    #[inline]
    pub(super) fn tag(self, hash: u64) -> u16 {
        (hash << self.depth() >> 48) as u16
    }

    #[inline]
    pub(super) fn home(self, tag: u16) -> usize {
        (usize::from(tag) * homes_of(self.total())) >> 16
    }

    #[inline]
    pub(super) fn entry(self, at: usize) -> *mut u64 {
        debug_assert!(at < self.total());
        // SAFETY: the place is inside of the block.
        unsafe { self.block().as_ptr().add(FRONT).cast::<u64>().add(at) }
    }

    #[inline]
    pub(super) fn get(self, at: usize) -> u64 {
        // SAFETY: entries are initialised when the segment is made.
        unsafe { self.entry(at).read() }
    }

    /// Returns the record of an entry, unless the entry is empty.
    #[inline]
    pub(super) fn record(self, at: usize) -> Option<Record> {
        let entry = self.get(at);
        // SAFETY: an entry that is not empty has the bits of a live record.
        (entry != 0).then(|| unsafe { Record::from_bits(pointer_of(entry)) })
    }

    /// Returns the records from a place on.
    pub(super) fn records(self, from: usize) -> impl Iterator<Item = Record> {
        (from..self.total()).filter_map(move |at| self.record(at))
    }

    /// Prefetches the record of an entry, unless the entry is empty or behind the end.
    #[inline]
    pub(super) fn prefetch_record(self, at: usize) {
        if at < self.total() {
            self.record(at).into_iter().for_each(Record::prefetch);
        }
    }

    #[inline]
    pub(super) fn set(self, at: usize, entry: u64) {
        // SAFETY: as in `get`; the core that holds the slot is the only one to write.
        unsafe { self.entry(at).write(entry) };
    }

    #[inline]
    pub(super) fn count(self) -> usize {
        // SAFETY: the field is initialised when the segment is made.
        unsafe { self.block().as_ptr().add(8).cast::<u32>().read() as usize }
    }

    fn set_count(self, count: usize) {
        // SAFETY: as in `count`.
        unsafe { self.block().as_ptr().add(8).cast::<u32>().write(count as u32) };
    }

    /// Returns the tags of the eight entries from `at` on.
    #[cfg(target_arch = "x86_64")]
    #[inline]
    fn eight_tags(self, at: usize) -> std::arch::x86_64::__m128i {
        use std::arch::x86_64::*;
        debug_assert!(at + 8 <= self.total());
        // SAFETY: the eight entries are inside of the block; SSE2 is part of x86-64.
        unsafe {
            let from = self.entry(at).cast::<__m128i>();
            let load = |i: usize| _mm_castsi128_ps(_mm_loadu_si128(from.add(i)));
            // These are the upper halves of four entries: the tag is in the upper 16 bits, and is shifted down with its
            // sign.
            let upper = |i: usize| {
                let four = _mm_shuffle_ps::<0b11_01_11_01>(load(i), load(i + 1));
                _mm_srai_epi32::<16>(_mm_castps_si128(four))
            };
            _mm_packs_epi32(upper(0), upper(2))
        }
    }

    /// Returns which of the eight entries from `at` on have this tag, one bit for each.
    #[cfg(target_arch = "x86_64")]
    #[inline]
    fn match_eight(self, at: usize, tag: u16) -> u32 {
        use std::arch::x86_64::*;
        // SAFETY: SSE2 is part of x86-64.
        unsafe {
            let equal = _mm_cmpeq_epi16(self.eight_tags(at), _mm_set1_epi16(tag as i16));
            _mm_movemask_epi8(_mm_packs_epi16(equal, _mm_setzero_si128())) as u32
        }
    }

    /// Returns which of the eight entries from `at` on have a larger tag.
    #[cfg(target_arch = "x86_64")]
    #[inline]
    fn larger_of_eight(self, at: usize, tag: u16) -> u32 {
        use std::arch::x86_64::*;
        // SAFETY: SSE2 is part of x86-64.
        unsafe {
            // The comparison takes the numbers as signed, so both sides are moved by half of the range.
            let half = _mm_set1_epi16(i16::MIN);
            let than = _mm_set1_epi16((tag ^ 0x8000) as i16);
            let larger = _mm_cmpgt_epi16(_mm_xor_si128(self.eight_tags(at), half), than);
            _mm_movemask_epi8(_mm_packs_epi16(larger, _mm_setzero_si128())) as u32
        }
    }

    /// Returns which of the eight entries from `at` on are at their homes.
    #[cfg(target_arch = "x86_64")]
    #[inline]
    fn at_home_of_eight(self, at: usize) -> u32 {
        use std::arch::x86_64::*;
        // SAFETY: SSE2 is part of x86-64.
        unsafe {
            // This computes `home` of all eight at once. A segment has far fewer than 2^16 homes.
            let homes = _mm_mulhi_epu16(self.eight_tags(at), _mm_set1_epi16(homes_of(self.total()) as i16));
            let places = _mm_add_epi16(_mm_set1_epi16(at as i16), _mm_setr_epi16(0, 1, 2, 3, 4, 5, 6, 7));
            let at_home = _mm_cmpeq_epi16(homes, places);
            _mm_movemask_epi8(_mm_packs_epi16(at_home, _mm_setzero_si128())) as u32
        }
    }

    /// Returns which of the eight entries from `at` on are empty.
    #[cfg(target_arch = "x86_64")]
    #[inline]
    fn empty_of_eight(self, at: usize) -> u32 {
        use std::arch::x86_64::*;
        debug_assert!(at + 8 <= self.total());
        // SAFETY: as in `eight_tags`.
        unsafe {
            let from = self.entry(at).cast::<__m128i>();
            let zero = _mm_setzero_si128();
            let halves = |i: usize| _mm_castsi128_ps(_mm_cmpeq_epi32(_mm_loadu_si128(from.add(i)), zero));
            let both = |i: usize| {
                let low = _mm_shuffle_ps::<0b10_00_10_00>(halves(i), halves(i + 1));
                let high = _mm_shuffle_ps::<0b11_01_11_01>(halves(i), halves(i + 1));
                _mm_castps_si128(_mm_and_ps(low, high))
            };
            let empty = _mm_packs_epi32(both(0), both(2));
            _mm_movemask_epi8(_mm_packs_epi16(empty, zero)) as u32
        }
    }

    #[cfg(not(target_arch = "x86_64"))]
    fn of_eight(self, at: usize, is: impl Fn(usize, u64) -> bool) -> u32 {
        (0..8).filter(|&i| is(at + i, self.get(at + i))).fold(0, |bits, i| bits | 1 << i)
    }

    #[cfg(not(target_arch = "x86_64"))]
    fn match_eight(self, at: usize, tag: u16) -> u32 {
        self.of_eight(at, |_, entry| tag_of(entry) == tag)
    }

    #[cfg(not(target_arch = "x86_64"))]
    fn larger_of_eight(self, at: usize, tag: u16) -> u32 {
        self.of_eight(at, |_, entry| tag_of(entry) > tag)
    }

    #[cfg(not(target_arch = "x86_64"))]
    fn at_home_of_eight(self, at: usize) -> u32 {
        self.of_eight(at, |place, entry| self.home(tag_of(entry)) == place)
    }

    #[cfg(not(target_arch = "x86_64"))]
    fn empty_of_eight(self, at: usize) -> u32 {
        self.of_eight(at, |_, entry| entry == 0)
    }

    /// Returns the first place from `start` on that has a bit in the result of `is`, which looks at eight entries. In a
    /// segment of fewer entries `is_one` looks at one. Panics if there is none; callers also ask for empty entries, and
    /// the last one is empty.
    #[inline]
    fn first(self, start: usize, is: impl Fn(usize) -> u32, is_one: impl Fn(usize, u64) -> bool) -> usize {
        let total = self.total();
        if total < 8 {
            return (start..total).find(|&at| is_one(at, self.get(at))).expect("the last entry is empty");
        }
        let mut from = start;
        loop {
            let at = from.min(total - 8);
            let bits = is(at) >> (from - at);
            if bits != 0 {
                return from + bits.trailing_zeros() as usize;
            }
            assert!(at + 8 < total, "the last entry is empty");
            from = at + 8;
        }
    }

    /// Returns the place of the first entry with this tag whose record `is_it` accepts.
    #[inline]
    pub(super) fn find(self, tag: u16, mut is_it: impl FnMut(Record) -> bool) -> Option<usize> {
        let (total, mut at) = (self.total(), self.home(tag));
        if total < 8 {
            return self.find_in_few(tag, is_it);
        }
        loop {
            at = at.min(total - 8);
            let mut equal = self.match_eight(at, tag);
            while equal != 0 {
                let place = at + equal.trailing_zeros() as usize;
                if self.record(place).is_some_and(&mut is_it) {
                    return Some(place);
                }
                equal &= equal - 1;
            }
            let last = self.get(at + 7);
            if last == 0 || tag_of(last) > tag {
                return None;
            }
            at += 8;
        }
    }

    /// Does what [`Segment::find`] does in a segment of less than eight entries.
    #[inline]
    fn find_in_few(self, tag: u16, mut is_it: impl FnMut(Record) -> bool) -> Option<usize> {
        for at in self.home(tag)..self.total() {
            let entry = self.get(at);
            if entry == 0 || tag_of(entry) > tag {
                break;
            }
            if tag_of(entry) == tag && self.record(at).is_some_and(&mut is_it) {
                return Some(at);
            }
        }
        None
    }

    /// Inserts an entry at its place. Returns false if the segment is full.
    pub(super) fn insert(self, tag: u16, record: Record) -> bool {
        let count = self.count();
        if count >= limit_of(self.granules()) {
            return false;
        }
        let at = self.first(
            self.home(tag),
            |at| self.larger_of_eight(at, tag) | self.empty_of_eight(at),
            |_, entry| entry == 0 || tag_of(entry) > tag,
        );
        let free = self.first_empty(at);
        if free + 1 >= self.total() {
            return false;
        }
        // SAFETY: both ranges are inside of the block: `free` is before its last entry.
        unsafe { std::ptr::copy(self.entry(at), self.entry(at + 1), free - at) };
        self.set(at, u64::from(tag) << 48 | record.to_bits());
        self.set_count(count + 1);
        true
    }

    fn first_empty(self, from: usize) -> usize {
        self.first(from, |at| self.empty_of_eight(at), |_, entry| entry == 0)
    }

    /// Removes an entry. The entries behind it that are not at home move up.
    pub(super) fn remove(self, at: usize) {
        let end = self.first(
            at + 1,
            |at| self.at_home_of_eight(at) | self.empty_of_eight(at),
            |at, entry| entry == 0 || self.home(tag_of(entry)) == at,
        );
        // SAFETY: both ranges are inside of the block, as `at` is not its last entry.
        unsafe { std::ptr::copy(self.entry(at + 1), self.entry(at), end - at - 1) };
        self.set(end - 1, 0);
        self.set_count(self.count() - 1);
    }

    /// Puts entries, which are in the order of their tags, into an empty segment. Returns false if they do not fit.
    fn fill(self, entries: impl Iterator<Item = u64>) -> bool {
        let (mut next, mut count) = (0, 0);
        for entry in entries {
            let at = self.home(tag_of(entry)).max(next);
            if at + 1 >= self.total() {
                return false;
            }
            self.set(at, entry);
            next = at + 1;
            count += 1;
        }
        self.set_count(count);
        true
    }

    /// Makes a segment that holds these entries, or returns `None` if they do not fit into the largest one.
    pub(super) fn of(memory: &mut Memory, entries: &[(u64, u64)], depth: u32) -> Option<Segment> {
        for granules in granules_for(entries.len())..=MOST_GRANULES {
            let new = Segment::create(memory, granules, depth);
            if new.fill(entries.iter().map(|&(hash, pointer)| u64::from(new.tag(hash)) << 48 | pointer)) {
                return Some(new);
            }
            new.free(memory);
        }
        None
    }

    pub(super) fn all(self) -> impl Iterator<Item = u64> {
        (0..self.total()).map(move |at| self.get(at)).filter(|&entry| entry != 0)
    }

    /// Moves the entries to a new segment of `granules`, or of the next larger size into which they fit.
    pub(super) fn rebuild(self, memory: &mut Memory, granules: usize) -> Segment {
        for granules in granules..=MOST_GRANULES {
            let new = Segment::create(memory, granules, self.depth());
            if new.fill(self.all()) {
                self.free(memory);
                return new;
            }
            new.free(memory);
        }
        unreachable!(
            "they fit into any segment as large as theirs: no home grows by more than the segment does"
        )
    }

    pub(super) fn free(self, memory: &mut Memory) {
        // SAFETY: the block is a segment's, and nothing refers to it any more.
        unsafe { memory.free_block(self.block()) };
    }

    /// Moves the segment if its chunk is being evacuated or belongs to another core. Returns the new one if it was
    /// moved.
    pub(super) fn relocate(self, memory: &mut Memory) -> Option<Segment> {
        let to = relocate_block(memory, self.block(), self.granules())?;
        Some(Segment::at(to, self.granules(), self.depth()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Looking at eight entries at a time must give the same result as looking at one at a time.
    #[test]
    fn eight_at_a_time_agree_with_one_at_a_time() {
        let mut memory = Memory::new(&Default::default(), 0, 1);
        let mut state = 7u64;
        for &granules in if cfg!(miri) { &[2, 3][..] } else { &[2, 3, 9, 40][..] } {
            let segment = Segment::create(&mut memory, granules, 0);
            let mut record = 0x1_0000_0000u64;
            loop {
                state ^= state << 13;
                state ^= state >> 7;
                state ^= state << 17;
                // The pointers have few bits set, and the tags lie on both sides of the sign.
                record += 8;
                // SAFETY: no record is read.
                if !segment.insert(state as u16, unsafe { Record::from_bits(record) }) {
                    break;
                }
                for at in 0..=segment.total() - 8 {
                    let bits = |is: &dyn Fn(usize, u64) -> bool| {
                        (0..8).filter(|i| is(at + i, segment.get(at + i))).fold(0, |bits, i| bits | 1u32 << i)
                    };
                    let tag = (state >> 20) as u16;
                    assert_eq!(segment.empty_of_eight(at), bits(&|_, entry| entry == 0));
                    assert_eq!(segment.larger_of_eight(at, tag), bits(&|_, entry| tag_of(entry) > tag));
                    let at_home = bits(&|at, entry| segment.home(tag_of(entry)) == at);
                    assert_eq!(segment.at_home_of_eight(at), at_home);
                }
            }
            let tags: Vec<u16> = segment.all().map(tag_of).collect();
            assert!(tags.is_sorted() && tags.len() == segment.count());
            assert_eq!(segment.get(segment.total() - 1), 0);
            segment.free(&mut memory);
        }
    }
}
