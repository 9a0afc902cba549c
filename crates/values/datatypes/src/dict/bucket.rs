//! A bucket: some two dozen entries in one block of memory.
//!
//! ```text
//!     block   | count 2 | room 2 | tag 1 x room | offset 2 x room | entry | entry | ...
//!     entry   | length of the key 1 | length of the value 1 | key | value |
//!             | 255 | number of a long entry 4 |
//! ```
//!
//! A tag is eight bits of the hash. A look-up compares eight tags at a time and reads a key only if its tag
//! agrees. Offsets count from the first entry, so that more room for tags changes no offset.
//!
//! 1. Entries lie without gaps in the order of their offsets; the last one ends the block.
//! 2. `room` is a multiple of eight. The tags and offsets behind `count` have no meaning.
//! 3. A bucket without entries has no block.
//! 4. A block has a size that the allocator has, so growth by a quarter costs a copy but wastes no memory.

use super::long::Longs;
use crate::footprint::allocated;
use crate::repack::Repacking;

const FRONT: usize = 4;
const ROOM_STEP: usize = 8;
/// This number in place of a key's length marks a long entry.
const LONG: u8 = 255;
const LONG_SIZE: usize = 5;
/// A key and a value that have more bytes than this together lie outside the block.
pub(super) const MOST_INLINE: usize = 254;
/// A block of more bytes than this only takes long entries: it is far beyond its usual size, and offsets have 16
/// bits.
const CROWDED: usize = 32 << 10;

/// An entry as the bucket stores it.
#[derive(Clone, Copy)]
pub(super) enum Entry<'a> {
    Inline(&'a [u8], &'a [u8]),
    Long(u32),
}

impl Entry<'_> {
    #[inline]
    fn size(&self) -> usize {
        match self {
            Entry::Inline(key, value) => 2 + key.len() + value.len(),
            Entry::Long(_) => LONG_SIZE,
        }
    }

    fn write(&self, to: &mut [u8]) {
        match *self {
            Entry::Inline(key, value) => {
                to[0] = key.len() as u8;
                to[1] = value.len() as u8;
                let (key_at, value_at) = to[2..].split_at_mut(key.len());
                key_at.copy_from_slice(key);
                value_at.copy_from_slice(value);
            }
            Entry::Long(number) => {
                to[0] = LONG;
                to[1..].copy_from_slice(&number.to_le_bytes());
            }
        }
    }

    #[inline]
    fn append_to(&self, block: &mut Vec<u8>) {
        match *self {
            Entry::Inline(key, value) => {
                block.extend_from_slice(&[key.len() as u8, value.len() as u8]);
                block.extend_from_slice(key);
                block.extend_from_slice(value);
            }
            Entry::Long(number) => {
                block.push(LONG);
                block.extend_from_slice(&number.to_le_bytes());
            }
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Bucket {
    block: Vec<u8>,
}

/// Returns the top bit of each byte of `word` that is zero. A byte of one above a zero byte may be marked too.
#[inline]
fn zero_bytes(word: u64) -> u64 {
    word.wrapping_sub(0x0101_0101_0101_0101) & !word & 0x8080_8080_8080_8080
}

impl Clone for Bucket {
    /// Returns a copy whose capacity is the size of its block.
    fn clone(&self) -> Bucket {
        let mut block = Vec::with_capacity(allocated(self.block.len()));
        block.extend_from_slice(&self.block);
        Bucket { block }
    }
}

impl Bucket {
    #[inline]
    fn short(&self, at: usize) -> usize {
        usize::from(u16::from_le_bytes([self.block[at], self.block[at + 1]]))
    }

    fn set_short(&mut self, at: usize, value: usize) {
        let value = u16::try_from(value).expect("hashes under a secret seed do not fill a bucket to 64 KB");
        self.block[at..at + 2].copy_from_slice(&value.to_le_bytes());
    }

    /// Returns the number of entries.
    #[inline]
    pub(super) fn count(&self) -> usize {
        if self.block.is_empty() { 0 } else { self.short(0) }
    }

    #[inline]
    fn room(&self) -> usize {
        self.short(2)
    }

    /// Returns the bytes in use.
    pub(super) fn used(&self) -> usize {
        self.block.len()
    }

    /// Returns the bytes of the block.
    pub(super) fn capacity(&self) -> usize {
        self.block.capacity()
    }

    /// Moves the block if it lies in a sparse page.
    pub(super) fn repack(&mut self, repacking: &mut Repacking) {
        repacking.block(&mut self.block)
    }

    /// Returns whether a new entry should be a long one.
    pub(super) fn is_crowded(&self) -> bool {
        self.block.len() > CROWDED
    }

    #[inline]
    fn base(room: usize) -> usize {
        FRONT + 3 * room
    }

    /// Returns the offset in the block at which entry `index` begins.
    #[inline]
    fn at(&self, index: usize) -> usize {
        let room = self.room();
        Bucket::base(room) + self.short(FRONT + room + 2 * index)
    }

    #[inline]
    fn end(&self, index: usize) -> usize {
        if index + 1 == self.count() { self.block.len() } else { self.at(index + 1) }
    }

    /// Returns the bytes of entry `index`.
    #[inline]
    fn bytes(&self, index: usize) -> &[u8] {
        &self.block[self.at(index)..self.end(index)]
    }

    /// Returns the tag of entry `index`.
    pub(super) fn tag(&self, index: usize) -> u8 {
        self.block[FRONT + index]
    }

    /// Returns entry `index` as it is stored.
    #[inline]
    pub(super) fn stored(&self, index: usize) -> Entry<'_> {
        let rest = &self.block[self.at(index)..];
        let key = rest[0];
        if key == LONG {
            Entry::Long(u32::from_le_bytes([rest[1], rest[2], rest[3], rest[4]]))
        } else {
            let (key, value) =
                rest[2..2 + usize::from(key) + usize::from(rest[1])].split_at(usize::from(key));
            Entry::Inline(key, value)
        }
    }

    /// Returns the key and the value of entry `index`.
    #[inline]
    pub(super) fn get<'a>(&'a self, index: usize, longs: &'a Longs) -> (&'a [u8], &'a [u8]) {
        match self.stored(index) {
            Entry::Inline(key, value) => (key, value),
            Entry::Long(number) => longs.get(number),
        }
    }

    /// Returns the index of the entry with this key, if there is one.
    #[inline]
    pub(super) fn find(&self, tag: u8, key: &[u8], longs: &Longs) -> Option<usize> {
        let count = self.count();
        if count == 0 {
            return None;
        }
        let wanted = u64::from(tag) * 0x0101_0101_0101_0101;
        let tags = &self.block[FRONT..FRONT + self.room()];
        for (group, tags) in tags.as_chunks::<8>().0.iter().enumerate() {
            let tags = u64::from_le_bytes(*tags);
            let mut hits = zero_bytes(tags ^ wanted);
            while hits != 0 {
                let index = group * 8 + hits.trailing_zeros() as usize / 8;
                if index >= count {
                    return None;
                }
                if self.get(index, longs).0 == key {
                    return Some(index);
                }
                hits &= hits - 1;
            }
        }
        None
    }

    /// Returns the address of the block.
    #[inline]
    pub(super) fn front(&self) -> *const u8 {
        self.block.as_ptr()
    }

    /// Prefetches the front of the block, where a look-up begins, and its end, where a new entry goes.
    #[inline]
    pub(super) fn prefetch(&self, fetch: impl Fn(*const u8)) {
        let front = self.front();
        fetch(front);
        fetch(front.wrapping_add(64));
        fetch(front.wrapping_add(self.block.len()));
    }

    /// Prefetches the first entry with this tag, which is most likely the only one.
    #[inline]
    pub(super) fn prefetch_entry(&self, tag: u8, fetch: impl Fn(*const u8)) {
        let count = self.count();
        if count == 0 {
            return;
        }
        let wanted = u64::from(tag) * 0x0101_0101_0101_0101;
        for (group, tags) in self.block[FRONT..FRONT + self.room()].as_chunks::<8>().0.iter().enumerate() {
            let tags = u64::from_le_bytes(*tags);
            let hits = zero_bytes(tags ^ wanted);
            if hits != 0 {
                let index = group * 8 + hits.trailing_zeros() as usize / 8;
                if index < count {
                    fetch(self.block[self.at(index)..].as_ptr());
                }
                return;
            }
        }
    }

    /// Makes the block large enough for so many more bytes.
    fn reserve(&mut self, bytes: usize) {
        if bytes > self.block.capacity() {
            let more = allocated(bytes) - self.block.len();
            self.block.reserve_exact(more);
        }
    }

    /// Appends an entry.
    #[inline]
    pub(super) fn push(&mut self, tag: u8, entry: Entry<'_>) {
        self.push_tag(tag, entry.size());
        entry.append_to(&mut self.block);
    }

    /// Appends the tag and the offset of an entry of `size` bytes, and makes room for the entry. Its bytes must
    /// be appended next.
    fn push_tag(&mut self, tag: u8, size: usize) {
        if self.block.is_empty() {
            self.prepare(1, size);
        } else if self.count() == self.room() {
            self.reserve(self.block.len() + 3 * ROOM_STEP + size);
            self.widen();
        } else {
            self.reserve(self.block.len() + size);
        }
        let (count, room, at) = (self.count(), self.room(), self.block.len());
        self.set_short(FRONT + room + 2 * count, at - Bucket::base(room));
        self.block[FRONT + count] = tag;
        self.set_short(0, count + 1);
    }

    /// Makes the block large enough for so many entries, which have `bytes` together.
    fn prepare(&mut self, entries: usize, bytes: usize) {
        let room = entries.next_multiple_of(ROOM_STEP);
        self.reserve(Bucket::base(room) + bytes);
        self.block.resize(Bucket::base(room), 0);
        self.set_short(2, room);
    }

    /// Makes room for more tags and offsets.
    fn widen(&mut self) {
        let (room, len) = (self.room(), self.block.len());
        self.block.resize(len + 3 * ROOM_STEP, 0);
        self.block.copy_within(Bucket::base(room)..len, Bucket::base(room + ROOM_STEP));
        self.block.copy_within(FRONT + room..Bucket::base(room), FRONT + room + ROOM_STEP);
        self.set_short(2, room + ROOM_STEP);
    }

    /// Replaces entry `index`.
    pub(super) fn replace(&mut self, index: usize, entry: Entry<'_>) {
        let (at, end, len) = (self.at(index), self.end(index), self.block.len());
        let size = entry.size();
        let (old, new) = (end - at, size);
        if new > old {
            self.reserve(len + new - old);
            self.block.resize(len + new - old, 0);
        }
        if new != old {
            self.block.copy_within(end..len, at + new);
            self.block.truncate(len + new - old);
            self.move_offsets(index + 1, new as isize - old as isize);
        }
        entry.write(&mut self.block[at..at + size]);
        if new < old {
            self.shrink();
        }
    }

    /// Adds `by` to the offsets from entry `from` on. None of them comes near 64 KB: see `CROWDED`.
    fn move_offsets(&mut self, from: usize, by: isize) {
        let (count, offsets) = (self.count(), FRONT + self.room());
        for offset in self.block[offsets + 2 * from..offsets + 2 * count].as_chunks_mut::<2>().0 {
            let moved = u16::from_le_bytes([offset[0], offset[1]]).wrapping_add(by as u16);
            offset.copy_from_slice(&moved.to_le_bytes());
        }
    }

    /// Removes entry `index`. If it is a long one, the caller must remove that, too.
    pub(super) fn remove(&mut self, index: usize) {
        let (count, room, len) = (self.count(), self.room(), self.block.len());
        if count == 1 {
            self.block = Vec::new();
            return;
        }
        let (at, end) = (self.at(index), self.end(index));
        self.block.copy_within(end..len, at);
        self.block.truncate(len - (end - at));
        self.move_offsets(index + 1, -((end - at) as isize));
        self.block.copy_within(FRONT + index + 1..FRONT + count, FRONT + index);
        let offsets = FRONT + room;
        self.block.copy_within(offsets + 2 * (index + 1)..offsets + 2 * count, offsets + 2 * index);
        self.set_short(0, count - 1);
        self.shrink();
    }

    /// Makes the block smaller when a third of it is empty.
    fn shrink(&mut self) {
        if self.block.len() >= self.block.capacity() / 3 * 2 {
            return;
        }
        let (count, room) = (self.count(), self.room());
        let entries = &self.block[Bucket::base(room)..];
        let mut fitting = Bucket::default();
        fitting.prepare(count, entries.len());
        fitting.block.extend_from_slice(entries);
        fitting.set_short(0, count);
        fitting.block[FRONT..FRONT + count].copy_from_slice(&self.block[FRONT..FRONT + count]);
        let (from, to) = (FRONT + room, FRONT + fitting.room());
        fitting.block[to..to + 2 * count].copy_from_slice(&self.block[from..from + 2 * count]);
        *self = fitting;
    }

    /// Returns a bucket of the entries that `chosen` accepts, in a block that fits.
    pub(super) fn select(&self, chosen: impl Fn(usize) -> bool) -> Bucket {
        let kept = || (0..self.count()).filter(|&index| chosen(index));
        let (entries, bytes) =
            kept().fold((0, 0), |(entries, bytes), index| (entries + 1, bytes + self.bytes(index).len()));
        let mut bucket = Bucket::default();
        if entries > 0 {
            bucket.prepare(entries, bytes);
            kept().for_each(|index| bucket.copy(self, index));
        }
        bucket
    }

    /// Appends all entries of another bucket.
    pub(super) fn append(&mut self, other: &Bucket) {
        if !self.block.is_empty() {
            let wanted = (self.count() + other.count()).next_multiple_of(ROOM_STEP);
            let room = wanted.saturating_sub(self.room());
            self.reserve(self.used() + other.used() + 3 * room);
        }
        (0..other.count()).for_each(|index| self.copy(other, index));
    }

    /// Panics unless invariants 1 to 4 hold.
    pub(super) fn check_invariants(&self) {
        assert_eq!(self.capacity(), allocated(self.capacity()));
        if self.count() == 0 {
            return assert_eq!(self.capacity(), 0, "a bucket without entries has a block");
        }
        assert!(self.room().is_multiple_of(ROOM_STEP) && self.count() <= self.room());
        let mut end = Bucket::base(self.room());
        for index in 0..self.count() {
            assert_eq!(self.at(index), end, "a gap before entry {index}");
            let size = self.stored(index).size();
            assert!(size <= 2 + MOST_INLINE);
            end += size;
        }
        assert_eq!(end, self.block.len());
    }

    /// Appends an entry of another bucket.
    fn copy(&mut self, other: &Bucket, index: usize) {
        let entry = other.bytes(index);
        self.push_tag(other.tag(index), entry.len());
        self.block.extend_from_slice(entry);
    }
}
