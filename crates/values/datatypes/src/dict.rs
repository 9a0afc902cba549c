//! Dict: a hash table of byte strings to byte strings, for millions of entries and without an allocation for each.
//!
//! Large sets and large hashes are made of dicts.
//!
//! ```text
//!     hash      | tag 8 bits | ........................ address bits, from the lowest |
//!     dict      pages of 256 buckets;  n buckets, half <= n < 2 half, half a power of two
//!     address   the lowest log2(half) + 1 bits of the hash; if that is not below n, the lowest log2(half) bits
//!     bucket    tags, offsets and entries in one block of memory (`bucket.rs`)
//!     long      entries of more than 254 bytes, each in its own block (`long.rs`)
//! ```
//!
//! This is linear hashing. When the buckets are full on average, the next bucket in turn is split by one more bit of
//! the hash, whichever bucket the new entry went to. When they are too empty, the last bucket is joined to the one that
//! it was split from. A bucket that is full before its turn simply gets a larger block. So there is no directory that
//! doubles, every step of growth and shrinkage touches two buckets of about a kilobyte, and blocks fit their contents:
//! an entry costs some nine bytes beyond its own (a tag, an offset, two lengths, rounding).
//!
//! A look-up reads a bucket's pointer, the bucket's tags, and the entry whose tag agrees: about three cache misses.
//!
//! Cursors. The lowest 32 bits of a hash, read in reverse, are its prefix. In the order of prefixes each bucket covers
//! one range; splitting a bucket halves its range, and joining doubles it. A cursor is a prefix: [`Dict::scan`] visits
//! all entries of the bucket that covers it and returns the first prefix behind the bucket's range. So an entry that is
//! there from the first to the last call is visited at least once, whatever happens to the table in between.
//!
//! 1. Every entry is in the bucket that its hash names. The buckets are numbered from 0 to `buckets` - 1.
//! 2. No bucket has more than `fullest` entries. So drawing a bucket and an index below `fullest` until an entry is
//!    there draws all entries with the same probability.
//! 3. All dicts of a node share one secret seed. So a scan goes on where a key is replaced meanwhile, as by RENAME or
//!    SDIFFSTORE: entries that the old and the new value have are shown. But a dict that is filled in the order of another
//!    one's cursor puts its first entries into the same bucket. A bucket that is far too large is split before its turn.
//! 4. Clients often remove the entries that a scan shows, which empties the buckets in the order of prefixes. A bucket
//!    that would become too large is not joined, and the empty ones (24 bytes each) stay until later.
//!
//! Not here: what keys and values mean, and when a collection becomes large (`set.rs`, `hash.rs`).

mod bucket;
mod keyed_hash;
mod long;
#[cfg(test)]
mod tests;

use crate::footprint::of_vector;
use crate::repack::Repacking;
use bucket::{Bucket, Entry, MOST_INLINE};
#[cfg(test)]
pub(crate) use keyed_hash::colliding;
pub use keyed_hash::keyed_hash;
pub(crate) use long::Longs;
use std::{mem, ptr};

/// How many keys are prefetched at once: as many as a core runs commands together.
pub(crate) const AHEAD: usize = 32;
/// Buckets of a page: 6 KB of pointers. The list of pages, which doubles when it grows, has some 50 KB at ten million
/// entries.
const PAGE: usize = 256;
/// A bucket is split when the buckets have more entries than this on average.
const ENTRIES_SPLIT: usize = 20;
/// A bucket is also split when the buckets have more bytes than this on average.
const BYTES_SPLIT: usize = 1100;
/// Buckets are joined when both averages are below so many eighths of these limits.
const JOIN_EIGHTHS: usize = 5;
/// Two buckets with more entries than this are not joined. When the entries that a scan shows are removed, the buckets
/// with low prefixes are empty and the others are still full, so joining by the average would make huge buckets there.
const ENTRIES_MOST: usize = 4 * ENTRIES_SPLIT;
/// Two buckets with more bytes than this are not joined.
const BYTES_MOST: usize = 4 * BYTES_SPLIT;
/// One removal joins so many buckets at most: enough to make up for joins that were put off.
const JOINS_MOST: usize = 8;
/// A bucket of so many bytes is no accident: the entries come in the order of another dict's cursor (invariant 3).
const HUGE: usize = 10 * BYTES_SPLIT;
/// How many splits follow an insertion into such a bucket.
const SPLITS_MOST: usize = 4;
/// A bucket with more entries than this has room for only 4,000 more, because its offsets have 16 bits.
const ENTRIES_URGENT: usize = 2048;
/// How many splits follow an insertion into such a bucket: enough to divide 2^32 entries into buckets below that size in time.
const SPLITS_URGENT: usize = 1024;
/// After so many draws without an entry, a random entry is found by counting. Three draws are usual.
const DRAWS_MOST: usize = 100;
/// Bits of the hash that a cursor has.
const PREFIX_BITS: u32 = 32;

/// A hash table of byte strings.
#[derive(Debug)]
pub struct Dict {
    seed: u64,
    pages: Vec<Vec<Bucket>>,
    buckets: usize,
    len: usize,
    /// Bytes that are used in the blocks of buckets.
    used: usize,
    /// Bytes of the blocks of buckets.
    taken: usize,
    longs: Longs,
    fullest: usize,
    /// The value of `fullest` once every bucket has been split since it was last set.
    fullest_next: usize,
    /// Whether every bucket will have been split since `fullest_next` was last set to 0, when `buckets` next doubles.
    rising: bool,
}

/// The place of a key, or the place where it would be put. It is found once, to read and then to change, and is valid
/// until the dict changes.
#[derive(Clone, Copy, Debug)]
pub struct Place {
    hash: u64,
    address: usize,
    index: Option<usize>,
}

impl Place {
    /// Returns whether the key is there.
    #[inline]
    pub fn is_taken(&self) -> bool {
        self.index.is_some()
    }

    /// Returns the hash of the key.
    pub(crate) fn hash(&self) -> u64 {
        self.hash
    }
}

impl Dict {
    /// Makes an empty dict. Invariant 3 says which seed to take.
    pub fn new(seed: u64) -> Dict {
        Dict {
            seed,
            pages: vec![vec![Bucket::default()]],
            buckets: 1,
            len: 0,
            used: 0,
            taken: 0,
            longs: Longs::new(),
            fullest: 0,
            fullest_next: 0,
            rising: true,
        }
    }

    /// Returns the seed of the dict.
    pub fn seed(&self) -> u64 {
        self.seed
    }

    /// Returns the number of entries.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Returns whether there are no entries.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Returns the bytes of heap that the dict takes, without the struct itself.
    pub fn memory(&self) -> usize {
        let full = self.pages.len().saturating_sub(1) * PAGE * mem::size_of::<Bucket>();
        self.taken
            + self.longs.memory()
            + full
            + self.pages.last().map_or(0, of_vector)
            + of_vector(&self.pages)
    }

    /// Returns about how many bytes the keys and values have.
    pub(crate) fn bytes(&self) -> usize {
        self.used + self.longs.bytes()
    }

    /// Returns the place of a key, or the place where it would be put.
    #[inline]
    pub fn find(&self, key: &[u8]) -> Place {
        let hash = keyed_hash(self.seed, key);
        let address = self.address(hash);
        Place { hash, address, index: self.bucket(address).find(tag_of(hash), key, &self.longs) }
    }

    /// Prefetches the memory that a look-up of these keys will read, so that the look-ups do not wait for it one after
    /// the other. `fetch` brings the memory at an address into the cache. This goes in steps, because each address is
    /// read from memory that the step before has fetched.
    pub fn prefetch<'k>(&self, keys: impl Iterator<Item = &'k [u8]>, fetch: impl Fn(*const u8)) {
        let mut places = [(0, 0); AHEAD];
        let mut count = 0;
        for (place, key) in places.iter_mut().zip(keys) {
            let hash = keyed_hash(self.seed, key);
            *place = (self.address(hash), tag_of(hash));
            fetch(ptr::from_ref(self.bucket(place.0)).cast());
            count += 1;
        }
        let places = &places[..count];
        places.iter().for_each(|&(address, _)| self.bucket(address).prefetch(&fetch));
        places.iter().for_each(|&(address, tag)| self.bucket(address).prefetch_entry(tag, &fetch));
    }

    /// Returns the entries whose keys have this hash.
    pub(crate) fn with_hash(&self, hash: u64) -> impl Iterator<Item = (&[u8], &[u8])> {
        let bucket = self.bucket(self.address(hash));
        let has_it =
            move |index: &usize| bucket.tag(*index) == tag_of(hash) && self.hash_at(bucket, *index) == hash;
        (0..bucket.count()).filter(has_it).map(|index| bucket.get(index, &self.longs))
    }

    /// Returns the value at a place.
    #[inline]
    pub fn value_at(&self, place: Place) -> Option<&[u8]> {
        Some(self.bucket(place.address).get(place.index?, &self.longs).1)
    }

    /// Stores a key with a value at the key's place.
    #[inline]
    pub fn insert_at(&mut self, place: Place, key: &[u8], value: &[u8]) {
        let Place { hash, address, index } = place;
        let inline = key.len() + value.len() <= MOST_INLINE && !self.bucket(address).is_crowded();
        let Some(index) = index else {
            let entry = match inline {
                true => Entry::Inline(key, value),
                false => Entry::Long(self.longs.insert(hash, key, value)),
            };
            self.edit(address, |bucket| bucket.push(tag_of(hash), entry));
            self.len += 1;
            return self.grow(address);
        };
        let entry = match (self.bucket(address).stored(index), inline) {
            (Entry::Long(number), false) => return self.longs.replace(number, hash, key, value),
            (Entry::Long(number), true) => {
                self.longs.remove(number);
                Entry::Inline(key, value)
            }
            (Entry::Inline(_, old), _) if old.len() == value.len() => Entry::Inline(key, value),
            (Entry::Inline(..), true) => Entry::Inline(key, value),
            (Entry::Inline(..), false) => Entry::Long(self.longs.insert(hash, key, value)),
        };
        self.edit(address, |bucket| bucket.replace(index, entry));
        self.grow(address);
    }

    /// Removes the key at a place, if there is one.
    pub fn remove_at(&mut self, place: Place) {
        if let Some(index) = place.index {
            self.remove_entry(place.address, index);
        }
    }

    /// Returns whether a key is there.
    #[inline]
    pub fn contains(&self, key: &[u8]) -> bool {
        self.find(key).is_taken()
    }

    /// Returns the value of a key.
    #[inline]
    pub fn get(&self, key: &[u8]) -> Option<&[u8]> {
        self.value_at(self.find(key))
    }

    /// Adds a key with a value, unless the key is there already. Returns whether it was added.
    #[inline]
    pub fn add(&mut self, key: &[u8], value: &[u8]) -> bool {
        let place = self.find(key);
        if !place.is_taken() {
            self.insert_at(place, key, value);
        }
        !place.is_taken()
    }

    /// Stores a key with a value. Returns whether the key is new.
    #[inline]
    pub fn insert(&mut self, key: &[u8], value: &[u8]) -> bool {
        let place = self.find(key);
        self.insert_at(place, key, value);
        !place.is_taken()
    }

    /// Removes a key. Returns whether it was there.
    pub fn remove(&mut self, key: &[u8]) -> bool {
        let place = self.find(key);
        self.remove_at(place);
        place.is_taken()
    }

    /// Returns all entries. Their order has no meaning.
    pub fn iter(&self) -> Iter<'_> {
        Iter { dict: self, address: 0, index: 0, left: self.len }
    }

    /// Returns a random entry, each with the same probability.
    pub fn random(&self, draw: &mut dyn FnMut() -> u64) -> Option<(&[u8], &[u8])> {
        let (address, index) = self.draw(draw)?;
        Some(self.bucket(address).get(index, &self.longs))
    }

    /// Passes `count` different random entries to `f`, or all entries if there are no more. Each choice of entries has
    /// the same probability, and their order has no meaning.
    pub fn sample(&self, count: usize, draw: &mut dyn FnMut() -> u64, f: &mut dyn FnMut(&[u8], &[u8])) {
        // If few entries are left out, passing over all of them is cheaper than drawing the last ones again and again.
        if count > self.len / 3 {
            let mut chosen = Selection::new(count, self.len);
            self.iter().filter(|_| chosen.next(draw)).for_each(|(key, value)| f(key, value));
            return;
        }
        self.draw_different(count, draw, &mut |key, value| {
            f(key, value);
            true
        });
    }

    /// Passes different random entries to `takes` until it has taken `count` of them. It has to take far more of all entries.
    pub(crate) fn draw_different(
        &self,
        mut count: usize,
        draw: &mut dyn FnMut() -> u64,
        takes: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) {
        let mut taken = Dict::new(keyed_hash(self.seed, b"sample"));
        while count > 0 {
            let Some((address, index)) = self.draw(draw) else { return };
            // A bucket has less than 2^16 entries.
            let name = ((address << 16 | index) as u64).to_le_bytes();
            let (place, (key, value)) = (taken.find(&name), self.bucket(address).get(index, &self.longs));
            if !place.is_taken() && takes(key, value) {
                taken.insert_at(place, &name, &[]);
                count -= 1;
            }
        }
    }

    /// Removes a random entry, each with the same probability, and passes it to `f`. Returns whether there was one.
    pub fn pop_random(&mut self, draw: &mut dyn FnMut() -> u64, f: &mut dyn FnMut(&[u8], &[u8])) -> bool {
        let Some((address, index)) = self.draw(draw) else { return false };
        let (key, value) = self.bucket(address).get(index, &self.longs);
        f(key, value);
        self.remove_entry(address, index);
        true
    }

    /// Passes about `count` entries from a cursor on to `f`, and returns the cursor at which to go on. The cursor is
    /// zero at the start and at the end. An entry that is there from the first call to the last is shown at least once.
    /// Buckets are shown whole, so that more than `count` entries may come.
    pub fn scan(&self, cursor: u64, count: usize, f: &mut dyn FnMut(&[u8], &[u8])) -> u64 {
        let mut place = cursor;
        let (mut told, mut visited) = (0, 0);
        while place < 1 << PREFIX_BITS {
            let address = self.address(u64::from((place as u32).reverse_bits()));
            let bucket = self.bucket(address);
            for index in 0..bucket.count() {
                let (key, value) = bucket.get(index, &self.longs);
                f(key, value);
            }
            let width = 1 << (PREFIX_BITS - self.depth(address));
            place = (place & !(width - 1)) + width;
            told += bucket.count();
            visited += 1;
            // Empty buckets take time, too.
            let is_enough = told >= count || visited >= count.max(1).saturating_mul(10);
            if is_enough && place.trailing_zeros() >= crate::SCAN_GRAIN_BITS {
                break;
            }
        }
        if place >> PREFIX_BITS == 0 { place } else { 0 }
    }

    /// Frees about `steps` blocks of memory and the entries in them. Returns whether nothing is left. After the first
    /// call the dict can be used for nothing else.
    pub fn dismantle(&mut self, steps: usize) -> bool {
        let mut steps = self.longs.dismantle(steps);
        while steps > 0 {
            let Some(page) = self.pages.last_mut() else { break };
            steps -= 1;
            match page.pop() {
                Some(bucket) => self.taken -= bucket.capacity(),
                None => drop(self.pages.pop()),
            }
        }
        self.len = 0;
        self.pages.is_empty() && self.longs.is_dismantled()
    }

    /// Moves the blocks that lie in sparse pages.
    pub fn repack(&mut self, repacking: &mut Repacking) {
        repacking.parts(1 + self.pages.len(), |part, repacking| match part.checked_sub(1) {
            None => self.longs.repack(repacking),
            Some(page) => {
                repacking.block(&mut self.pages[page]);
                repacking.each(&mut self.pages[page], Bucket::repack);
            }
        });
    }

    /// Panics unless invariants 1 and 2, those of the buckets and long entries, and all sums hold.
    pub fn check_invariants(&self) {
        let (last, full) = self.pages.split_last().expect("there is a page");
        assert!(full.iter().all(|page| page.len() == PAGE) && (1..=PAGE).contains(&last.len()));
        assert!(self.pages.iter().all(|page| page.capacity() <= PAGE));
        let buckets = || self.pages.iter().flatten();
        let sum = |of: fn(&Bucket) -> usize| buckets().map(of).sum::<usize>();
        let sums = (sum(|_| 1), sum(Bucket::count), sum(Bucket::used), sum(Bucket::capacity));
        assert_eq!((self.buckets, self.len, self.used, self.taken), sums);
        let mut numbers = Vec::new();
        for (address, bucket) in buckets().enumerate() {
            bucket.check_invariants();
            assert!(bucket.count() <= self.fullest, "bucket {address} is fuller than known");
            let is_seen = self.rising && self.depth(address) > self.half().ilog2();
            assert!(!is_seen || bucket.count() <= self.fullest_next, "bucket {address} will be too full");
            for index in 0..bucket.count() {
                let (key, hash) = (bucket.get(index, &self.longs).0, self.hash_at(bucket, index));
                let place = self.find(key);
                assert_eq!((place.hash, place.address, place.index), (hash, address, Some(index)));
                assert_eq!(bucket.tag(index), tag_of(hash));
                if let Entry::Long(number) = bucket.stored(index) {
                    numbers.push(number);
                }
            }
        }
        self.longs.check_invariants(numbers);
    }

    #[inline]
    fn bucket(&self, address: usize) -> &Bucket {
        &self.pages[address / PAGE][address % PAGE]
    }

    /// Returns the number of the bucket for a hash.
    #[inline]
    fn address(&self, hash: u64) -> usize {
        let mask = self.buckets.next_power_of_two() - 1;
        let address = hash as usize & mask;
        if address < self.buckets { address } else { address & (mask >> 1) }
    }

    /// Returns the greatest power of two that is not above `buckets`.
    fn half(&self) -> usize {
        1 << self.buckets.ilog2()
    }

    /// Returns how many bits of the hash lead to a bucket.
    fn depth(&self, address: usize) -> u32 {
        let half = self.half();
        let split = address >= half || address < self.buckets - half;
        half.ilog2() + u32::from(split)
    }

    /// Changes a bucket, and updates the sums and `fullest`.
    #[inline]
    fn edit(&mut self, address: usize, change: impl FnOnce(&mut Bucket)) {
        let bucket = &mut self.pages[address / PAGE][address % PAGE];
        let (used, taken) = (bucket.used(), bucket.capacity());
        change(bucket);
        self.used = self.used - used + bucket.used();
        self.taken = self.taken - taken + bucket.capacity();
        let count = bucket.count();
        self.fullest = self.fullest.max(count);
        self.fullest_next = self.fullest_next.max(count);
    }

    fn remove_entry(&mut self, address: usize, index: usize) {
        if let Entry::Long(number) = self.bucket(address).stored(index) {
            self.longs.remove(number);
        }
        self.edit(address, |bucket| bucket.remove(index));
        self.len -= 1;
        self.shrink();
    }

    /// Splits a bucket if it is time to, after the bucket at `address` has got larger. One split is enough, for no
    /// entry is larger than a bucket. More follow if that bucket is huge, so that its turn comes sooner.
    #[inline]
    fn grow(&mut self, address: usize) {
        if self.len > self.buckets * ENTRIES_SPLIT || self.used > self.buckets * BYTES_SPLIT {
            self.split();
        } else if self.bucket(address).used() > HUGE {
            let (splits, most_buckets) = match self.bucket(address).count() > ENTRIES_URGENT {
                true => (SPLITS_URGENT, (1 << PREFIX_BITS) / ENTRIES_URGENT),
                false => (SPLITS_MOST, self.len * 8),
            };
            if self.buckets < most_buckets {
                (0..splits).for_each(|_| self.split());
            }
        }
    }

    /// Joins buckets if it is time to, after an entry was removed: more than one, if joins were put off.
    #[inline]
    fn shrink(&mut self) {
        for _ in 0..JOINS_MOST {
            if !self.is_sparse() || !self.join() {
                return;
            }
        }
    }

    #[inline]
    fn is_sparse(&self) -> bool {
        self.buckets > 1
            && self.len * 8 < self.buckets * ENTRIES_SPLIT * JOIN_EIGHTHS
            && self.used * 8 < self.buckets * BYTES_SPLIT * JOIN_EIGHTHS
    }

    /// Splits the bucket whose turn it is.
    fn split(&mut self) {
        let half = self.half();
        let from = self.buckets - half;
        assert!(self.buckets < 1 << (PREFIX_BITS - 1), "a dict has less than 2^31 buckets");
        let bucket = self.bucket(from);
        let leaves: Vec<bool> =
            (0..bucket.count()).map(|index| self.hash_at(bucket, index) as usize & half != 0).collect();
        let new = bucket.select(|index| leaves[index]);
        let rest = bucket.select(|index| !leaves[index]);
        self.append_bucket();
        let to = self.buckets - 1;
        self.edit(to, |bucket| *bucket = new);
        self.edit(from, |bucket| *bucket = rest);
        if self.buckets.is_power_of_two() {
            if self.rising {
                self.fullest = self.fullest_next;
            }
            self.fullest_next = 0;
            self.rising = true;
        }
    }

    fn append_bucket(&mut self) {
        if self.pages.last().is_none_or(|page| page.len() == PAGE) {
            self.pages.push(Vec::new());
        }
        let page = self.pages.last_mut().expect("there is a page");
        if page.len() == page.capacity() {
            page.reserve_exact(page.len().max(2).min(PAGE - page.len()));
        }
        page.push(Bucket::default());
        self.buckets += 1;
    }

    /// Joins the last bucket to the one that it was split from, unless the result would be too large. Returns whether
    /// it did.
    fn join(&mut self) -> bool {
        let from = self.buckets - 1;
        let to = from - (1 << from.ilog2());
        let (count, used) = [from, to]
            .map(|at| self.bucket(at))
            .iter()
            .fold((0, 0), |(count, used), bucket| (count + bucket.count(), used + bucket.used()));
        if count > ENTRIES_MOST || used > BYTES_MOST {
            return false;
        }
        if self.buckets.is_power_of_two() {
            self.rising = false;
        }
        let mut last = Bucket::default();
        self.edit(from, |bucket| mem::swap(bucket, &mut last));
        let page = self.pages.last_mut().expect("there is a page");
        page.pop();
        if page.is_empty() {
            self.pages.pop();
        } else if self.buckets <= PAGE && page.len() <= page.capacity() / 4 {
            page.shrink_to(2 * page.len());
        }
        self.buckets -= 1;
        self.edit(to, |bucket| bucket.append(&last));
        true
    }

    /// Returns the hash of an entry's key.
    fn hash_at(&self, bucket: &Bucket, index: usize) -> u64 {
        match bucket.stored(index) {
            Entry::Inline(key, _) => keyed_hash(self.seed, key),
            Entry::Long(number) => self.longs.hash(number, self.seed),
        }
    }

    /// Returns the bucket and the index of a random entry.
    fn draw(&self, draw: &mut dyn FnMut() -> u64) -> Option<(usize, usize)> {
        if self.len == 0 {
            return None;
        }
        for _ in 0..DRAWS_MOST {
            let bits = draw();
            let address = (((bits >> 32) * self.buckets as u64) >> 32) as usize;
            let index = (((bits & 0xffff_ffff) * self.fullest as u64) >> 32) as usize;
            if index < self.bucket(address).count() {
                return Some((address, index));
            }
        }
        // After removals in the order of a scan, many buckets may be empty.
        let mut index = below(self.len, draw);
        for (address, bucket) in self.pages.iter().flatten().enumerate() {
            match index.checked_sub(bucket.count()) {
                Some(left) => index = left,
                None => return Some((address, index)),
            }
        }
        unreachable!("the buckets hold as many entries as are counted")
    }
}

impl Clone for Dict {
    fn clone(&self) -> Dict {
        let mut copy = Dict {
            pages: self.pages.clone(),
            longs: self.longs.clone(),
            // The blocks of the copy have no spare room, so their bytes are summed up anew.
            taken: 0,
            ..*self
        };
        copy.taken = copy.pages.iter().flatten().map(Bucket::capacity).sum();
        copy
    }
}

#[inline]
fn tag_of(hash: u64) -> u8 {
    (hash >> 56) as u8
}

/// Chooses `count` of `len` things that are looked at one after the other. Each choice has the same probability.
#[derive(Clone, Debug)]
pub(crate) struct Selection {
    wanted: usize,
    left: usize,
}

impl Selection {
    pub(crate) fn new(count: usize, len: usize) -> Selection {
        Selection { wanted: count.min(len), left: len }
    }

    /// Returns whether the next thing is chosen.
    pub(crate) fn next(&mut self, draw: &mut dyn FnMut() -> u64) -> bool {
        let chosen = self.wanted > 0 && below(self.left, draw) < self.wanted;
        self.left -= 1;
        self.wanted -= usize::from(chosen);
        chosen
    }
}

/// Returns a random number below `limit`, each with the same probability.
pub(crate) fn below(limit: usize, draw: &mut dyn FnMut() -> u64) -> usize {
    ((u128::from(draw()) * limit as u128) >> 64) as usize
}

/// All entries of a [`Dict`].
#[derive(Clone, Debug)]
pub struct Iter<'a> {
    dict: &'a Dict,
    address: usize,
    index: usize,
    left: usize,
}

impl<'a> Iterator for Iter<'a> {
    type Item = (&'a [u8], &'a [u8]);

    fn next(&mut self) -> Option<Self::Item> {
        if self.left == 0 {
            return None;
        }
        self.left -= 1;
        loop {
            let bucket = self.dict.bucket(self.address);
            if self.index < bucket.count() {
                self.index += 1;
                return Some(bucket.get(self.index - 1, &self.dict.longs));
            }
            self.address += 1;
            self.index = 0;
        }
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.left, Some(self.left))
    }
}

impl ExactSizeIterator for Iter<'_> {}
