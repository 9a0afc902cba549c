//! The table of one slot: finds a record by the hash of its key, and keeps the order of the hash.
//!
//! ```text
//!     slot      root ---> segment                          (a small slot)
//!               root ---> node of 2^bits references ---> nodes ---> segments    (extendible hashing)
//!     node      | the heap's 8 | reference | reference | ...
//!     reference to a node      pointer 48 bits | 0               | bits of the hash that the node consumes
//!               to a segment   pointer 48 bits | granules 10 bits | local depth 6 bits
//! ```
//!
//! The entries of a segment stand in the order of the hash (`table/segment.rs`), and so do the references of a node. So
//! an iteration in the order of the hash survives growth, shrinkage and splits.
//!
//! 1. A segment that has outgrown [`MOST_GRANULES`] is split by the next bit of the hash. A node has at most
//!    2^[`MOST_BITS`] references; for more bits there are nodes below it. So no insertion moves more than one segment
//!    and copies more than 4 KB of references, however large the table is and however unevenly its hashes are spread.
//! 2. A table without keys has no memory.
//!
//! Not here: what a record is (`record.rs`), and where memory comes from (`memory.rs`).

#![allow(unsafe_code)]

mod invariants;
mod segment;

use crate::keyspace::Moves;
use crate::memory::{GRANULE, Memory};
use crate::place::are_equal;
use crate::record::{Record, Unlinked};
use crate::volatile::PartlyVolatile;
use segment::{MOST_GRANULES, Segment, granules_for, limit_of, tag_of};
use std::ptr::NonNull;

/// Bits of the hash that a node consumes at most. Such a node has 4 KB, and with one level of nodes below it a table
/// holds some 170 million keys.
const MOST_BITS: u32 = 9;
/// The largest local depth. Deeper segments would share a hash prefix, and a cursor could not tell them apart.
const MOST_DEPTH: u32 = PREFIX_BITS;
/// Bits of the hash that the cursor of an iteration keeps.
const PREFIX_BITS: u32 = crate::cursor::PREFIX_BITS;

/// A walk fetches records into the cache so many entries ahead.
const PREFETCHED: usize = 12;

/// Returns the hash prefix behind the segment of this depth that has a hash.
fn next_prefix(hash: u64, depth: u32) -> u64 {
    match depth {
        0 => 1 << PREFIX_BITS,
        depth => ((hash >> (64 - depth)) + 1) << PREFIX_BITS.saturating_sub(depth),
    }
}

/// Prefetches the cache line at an address. Any address is allowed.
#[inline]
pub fn prefetch(at: *const u8) {
    #[cfg(all(target_arch = "x86_64", not(miri)))]
    // SAFETY: a prefetch of any address is harmless.
    unsafe {
        std::arch::x86_64::_mm_prefetch::<{ std::arch::x86_64::_MM_HINT_T0 }>(at.cast());
    }
    #[cfg(not(all(target_arch = "x86_64", not(miri))))]
    let _ = at;
}

/// Prefetches the cache line at an address in order to write it: other processors give up their copies. Any address is allowed.
#[inline]
pub fn prefetch_for_write(at: *const u8) {
    #[cfg(all(target_arch = "x86_64", not(miri)))]
    // SAFETY: a prefetch of any address is harmless. Processors without this instruction skip it.
    unsafe {
        std::arch::asm!("prefetchw [{}]", in(reg) at, options(nostack, readonly, preserves_flags));
    }
    #[cfg(not(all(target_arch = "x86_64", not(miri))))]
    let _ = at;
}

/// Moves a block of the heap if its chunk is being evacuated or belongs to another core. Returns the new block if it
/// was moved.
fn relocate_block(memory: &mut Memory, block: NonNull<u8>, granules: usize) -> Option<NonNull<u8>> {
    // SAFETY: the block is live.
    if !unsafe { memory.should_move_block(block) } {
        return None;
    }
    let to = memory.alloc_block(granules);
    // SAFETY: both blocks have so many granules; each keeps its own first eight bytes. The old one is not
    // referred to any more once the caller has put the new one in its place.
    unsafe {
        std::ptr::copy_nonoverlapping(block.as_ptr().add(8), to.as_ptr().add(8), granules * GRANULE - 8);
        memory.free_block(block);
    }
    Some(to)
}

/// A reference to a node, which refers to segments or nodes by the next bits of the hash. Several references to the
/// same segment stand side by side. Only a node of [`MOST_BITS`] has nodes below it.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Node(u64);

impl Node {
    fn granules_of(bits: u32) -> usize {
        (8 + (8usize << bits)).div_ceil(GRANULE)
    }

    /// Makes a node. `f` returns the reference for each number.
    fn create(memory: &mut Memory, bits: u32, f: impl Fn(usize) -> u64) -> Node {
        let block = memory.alloc_block(Node::granules_of(bits));
        let node = Node::at(block, bits);
        (0..1 << bits).for_each(|i| node.set(i, f(i)));
        node
    }

    fn at(block: NonNull<u8>, bits: u32) -> Node {
        Node((block.as_ptr().expose_provenance() as u64) << 16 | u64::from(bits))
    }

    #[inline]
    fn block(self) -> NonNull<u8> {
        let pointer = std::ptr::with_exposed_provenance_mut((self.0 >> 16) as usize);
        NonNull::new(pointer).expect("a node is somewhere")
    }

    #[inline]
    fn bits(self) -> u32 {
        (self.0 & 0x3f) as u32
    }

    #[inline]
    fn place(self, i: usize) -> *mut u64 {
        debug_assert!(i >> self.bits() == 0);
        // SAFETY: the place is inside of the block.
        unsafe { self.block().as_ptr().add(8).cast::<u64>().add(i) }
    }

    #[inline]
    fn get(self, i: usize) -> u64 {
        // SAFETY: references are initialised when the node is made.
        unsafe { self.place(i).read() }
    }

    fn set(self, i: usize, reference: u64) {
        // SAFETY: inside of the block; the core that holds the slot is the only one to write.
        unsafe { self.place(i).write(reference) };
    }

    /// Returns the number of the reference for a hash, of which the bits that the nodes above consume are shifted out.
    #[inline]
    fn index(self, rest: u64) -> usize {
        (rest >> (64 - self.bits())) as usize
    }

    fn free(self, memory: &mut Memory) {
        // SAFETY: the block is a node's, and nothing refers to it any more.
        unsafe { memory.free_block(self.block()) };
    }

    fn relocate(self, memory: &mut Memory) -> Option<Node> {
        let to = relocate_block(memory, self.block(), Node::granules_of(self.bits()))?;
        Some(Node::at(to, self.bits()))
    }
}

/// The target of a reference.
enum Target {
    Nothing,
    Segment(Segment),
    Node(Node),
}

#[inline]
fn target(reference: u64) -> Target {
    match reference {
        0 => Target::Nothing,
        segment if segment >> 6 & 0x3ff != 0 => Target::Segment(Segment(segment)),
        node => Target::Node(Node(node)),
    }
}

/// The table of one slot of one database.
#[derive(Clone, Copy)]
pub(crate) struct Table {
    root: u64,
    /// How many keys there are.
    pub keys: u32,
    /// How many keys have an expiry, or fields with an expiry.
    pub volatile: u32,
    /// The counts of keys whose parts have an expiry.
    pub partly: PartlyVolatile,
    /// No key or field expires before this time, in unix ms. It has no meaning while none has an expiry.
    pub next_expiry: u64,
}

// SAFETY: the memory to which a table refers belongs to the core that holds the table (rule R5).
unsafe impl Send for Table {}

/// How many bytes are moved in the time of one step of [`Table::relocate`].
pub(crate) const MOVED_IN_A_STEP: usize = 32;

/// Computes the hash of a record's key, for splits and cursors.
pub(crate) type Rehash<'a> = &'a dyn Fn(&[u8]) -> u64;

impl Table {
    pub const EMPTY: Table =
        Table { root: 0, keys: 0, volatile: 0, partly: PartlyVolatile::NONE, next_expiry: 0 };

    #[inline]
    fn segment(&self, hash: u64) -> Option<Segment> {
        let (mut at, mut rest) = (self.root, hash);
        loop {
            match target(at) {
                Target::Nothing => return None,
                Target::Segment(segment) => return Some(segment),
                Target::Node(node) => {
                    at = node.get(node.index(rest));
                    rest <<= node.bits();
                }
            }
        }
    }

    /// Makes all references to the segment of this hash refer to `segment`.
    fn set_segment(&mut self, hash: u64, segment: Segment) {
        let (mut at, mut consumed) = (self.root, 0);
        let Target::Node(_) = target(at) else {
            self.root = segment.0;
            return;
        };
        while let Target::Node(node) = target(at) {
            let i = node.index(hash << consumed);
            at = node.get(i);
            consumed += node.bits();
            if !matches!(target(at), Target::Node(_)) {
                let spread = consumed - segment.depth();
                let first = i >> spread << spread;
                (first..first + (1 << spread)).for_each(|i| node.set(i, segment.0));
                return;
            }
        }
    }

    /// Prefetches the entries among which a key with this hash would be.
    #[inline]
    pub fn prefetch(&self, hash: u64) {
        if let Some(segment) = self.segment(hash) {
            let home = segment.entry(segment.home(segment.tag(hash))).cast::<u8>();
            prefetch(home);
            prefetch(home.wrapping_add(56));
        }
    }

    /// Prefetches what an insertion with this hash reads: the entries, and the head of their segment.
    #[inline]
    pub fn prefetch_insertion(&self, hash: u64) {
        if let Some(segment) = self.segment(hash) {
            prefetch(segment.entry(0).cast::<u8>());
            prefetch(segment.entry(segment.home(segment.tag(hash))).cast::<u8>());
        }
    }

    /// Prefetches the first record whose entry has the tag of this hash.
    #[inline]
    pub fn prefetch_record(&self, hash: u64) {
        if let Some(segment) = self.segment(hash) {
            segment.find(segment.tag(hash), |record| {
                record.prefetch();
                true
            });
        }
    }

    /// Returns the record of a key.
    #[inline]
    pub fn find(&self, hash: u64, key: &[u8]) -> Option<Record> {
        self.find_if(hash, |record| are_equal(record.key(), key))
    }

    /// Returns the record that `is_meant` accepts, among those that may have this hash.
    #[inline(always)]
    pub fn find_if(&self, hash: u64, is_meant: impl Fn(Record) -> bool) -> Option<Record> {
        let segment = self.segment(hash)?;
        let mut found = None;
        segment.find(segment.tag(hash), |record| {
            let is_it = is_meant(record);
            if is_it {
                found = Some(record);
            }
            is_it
        });
        found
    }

    /// Inserts a record whose key is not in the table.
    pub fn insert(&mut self, memory: &mut Memory, rehash: Rehash<'_>, hash: u64, new: Unlinked) {
        self.keys = self.keys.checked_add(1).expect("so many keys of one slot fit into no memory");
        loop {
            let segment = match self.segment(hash) {
                Some(segment) => segment,
                None => {
                    let first = Segment::create(memory, 1, 0);
                    self.root = first.0;
                    first
                }
            };
            if segment.insert(segment.tag(hash), new.record()) {
                return;
            }
            self.enlarge(memory, rehash, hash, segment);
        }
    }

    /// Lets a full segment grow by a fourth of its keys, where [`Table::insert`] would let it grow by a tenth. So entries
    /// are copied half as often while many keys come.
    #[inline]
    pub fn make_room(&mut self, memory: &mut Memory, hash: u64) {
        let Some(segment) = self.segment(hash) else { return };
        let (count, granules) = (segment.count(), segment.granules());
        if count >= limit_of(granules) && granules < MOST_GRANULES {
            let wanted = granules_for(count + count / 8).max(granules + 1);
            self.set_segment(hash, segment.rebuild(memory, wanted));
        }
    }

    /// Makes room in a full segment: by a larger one, or by a split.
    fn enlarge(&mut self, memory: &mut Memory, rehash: Rehash<'_>, hash: u64, segment: Segment) {
        let wanted = granules_for(segment.count()).max(segment.granules() + 1);
        if wanted <= MOST_GRANULES {
            return self.set_segment(hash, segment.rebuild(memory, wanted));
        }
        self.split(memory, rehash, hash, segment);
    }

    /// Splits a segment by the next bit of the hash.
    fn split(&mut self, memory: &mut Memory, rehash: Rehash<'_>, hash: u64, segment: Segment) {
        let old: Vec<Record> = segment.records(0).collect();
        let mut entries = Vec::with_capacity(old.len());
        for (i, record) in old.iter().enumerate() {
            if let Some(&ahead) = old.get(i + 12) {
                ahead.prefetch();
            }
            // The hashes come nearly sorted: only entries that share a tag may be out of order.
            let hash = rehash(record.key());
            let at = entries.iter().rposition(|&(before, _)| before <= hash).map_or(0, |at| at + 1);
            entries.insert(at, (hash, record.to_bits()));
        }
        let depth = segment.depth();
        self.put_halves(memory, &entries, hash >> (63 - depth) >> 1 << 1 << (63 - depth), depth);
        segment.free(memory);
    }

    /// Puts entries into two segments in place of one, or into more where a half does not fit. The entries are in the
    /// order of their hashes, which begin with the first `depth` bits of `prefix`.
    fn put_halves(&mut self, memory: &mut Memory, entries: &[(u64, u64)], prefix: u64, depth: u32) {
        let depth = depth + 1;
        assert!(depth <= MOST_DEPTH, "hashes that agree in so many bits were not drawn at random");
        let upper = prefix | 1 << (64 - depth);
        let (low, high) = entries.split_at(entries.partition_point(|&(hash, _)| hash < upper));
        for (half, prefix) in [(low, prefix), (high, upper)] {
            match Segment::of(memory, half, depth) {
                Some(new) => {
                    self.deepen(memory, prefix, depth);
                    self.set_segment(prefix, new);
                }
                None => self.put_halves(memory, half, prefix, depth),
            }
        }
    }

    /// Makes room among the references for a segment of this depth at this hash.
    fn deepen(&mut self, memory: &mut Memory, hash: u64, depth: u32) {
        let (mut place, mut consumed): (*mut u64, u32) = (&mut self.root, 0);
        // SAFETY: `place` is the root or a reference in a node of ours; a node is freed after its place got
        // another, and `place` never leads into it.
        unsafe {
            while consumed < depth {
                let Target::Node(node) = target(*place) else {
                    let segment = *place;
                    *place = Node::create(memory, 1, |_| segment).0;
                    continue;
                };
                if consumed + node.bits() < depth && node.bits() < MOST_BITS {
                    *place = Node::create(memory, node.bits() + 1, |i| node.get(i / 2)).0;
                    node.free(memory);
                    continue;
                }
                place = node.place(node.index(hash << consumed));
                consumed += node.bits();
            }
        }
    }

    /// Removes a record from the table. The caller frees its memory. With the last key, a table of one segment frees
    /// its own memory; a larger one is then hollow ([`Table::is_hollow`]), and its owner must drop it in steps.
    pub fn remove(&mut self, memory: &mut Memory, hash: u64, record: Record) -> Unlinked {
        let segment = self.segment(hash).expect("the record is there");
        let at = segment.find(segment.tag(hash), |found| found == record).expect("the record is there");
        segment.remove(at);
        // SAFETY: its entry was found and removed.
        let unlinked = unsafe { Unlinked::of(record) };
        self.keys -= 1;
        if self.keys == 0 {
            if let Target::Segment(last) = target(self.root) {
                last.free(memory);
                self.root = 0;
            }
            return unlinked;
        }
        let count = segment.count();
        if count * 10 < limit_of(segment.granules()) * 6 {
            let wanted = granules_for(count + count / 8);
            if wanted < segment.granules() {
                self.set_segment(hash, segment.rebuild(memory, wanted));
            }
        }
        unlinked
    }

    /// Makes the entry of a record that has moved point to its new place.
    pub fn repoint(&mut self, hash: u64, from: Record, to: Record) {
        let segment = self.segment(hash).expect("the record is there");
        let tag = segment.tag(hash);
        let at = segment.find(tag, |found| found == from).expect("the record is there");
        segment.set(at, u64::from(tag) << 48 | to.to_bits());
    }

    /// Returns whether the table has no key but still has memory.
    pub fn is_hollow(&self) -> bool {
        self.keys == 0 && self.root != 0
    }

    /// Frees the last segment and hands its records to `f`. Returns whether there was one. The table can be used for
    /// nothing else afterwards.
    pub fn drop_segment(&mut self, memory: &mut Memory, mut f: impl FnMut(&mut Memory, Unlinked)) -> bool {
        let mut place: *mut u64 = &mut self.root;
        // SAFETY: `place` is the root or a reference in a node of ours, and a node is freed only once it
        // has none left; its own place is the root or in a node that stays. A segment leaves the table before its
        // records are handed out.
        unsafe {
            loop {
                match target(*place) {
                    Target::Nothing => return false,
                    Target::Segment(segment) => {
                        *place = 0;
                        segment.records(0).for_each(|record| f(memory, Unlinked::of(record)));
                        segment.free(memory);
                        return true;
                    }
                    Target::Node(node) => {
                        let Some(mut last) = (0..1 << node.bits()).rev().find(|&i| node.get(i) != 0) else {
                            *place = 0;
                            node.free(memory);
                            place = &mut self.root;
                            continue;
                        };
                        while last > 0 && node.get(last - 1) == node.get(last) {
                            node.set(last, 0);
                            last -= 1;
                        }
                        place = node.place(last);
                    }
                }
            }
        }
    }

    /// Shows the records whose hash prefix is at least `from`, in the order of the prefix and all of one prefix
    /// together, until `budget` or more were seen. Returns the prefix at which to go on: at the end, one past the last
    /// prefix.
    pub fn walk(&self, rehash: Rehash<'_>, from: u64, budget: usize, mut f: impl FnMut(u64, Record)) -> u64 {
        let (mut at, mut seen) = (from, 0);
        while at >> PREFIX_BITS == 0 && seen < budget {
            let hash = at << (64 - PREFIX_BITS);
            let Some(segment) = self.segment(hash) else { break };
            at = self.walk_segment(segment, rehash, (from, at), budget - seen, |hash, record| {
                seen += 1;
                f(hash, record);
            });
        }
        if at >> PREFIX_BITS != 0 || seen < budget { 1 << PREFIX_BITS } else { at }
    }

    fn walk_segment(
        &self,
        segment: Segment,
        rehash: Rehash<'_>,
        (from, at): (u64, u64),
        budget: usize,
        mut f: impl FnMut(u64, Record),
    ) -> u64 {
        let hash = at << (64 - PREFIX_BITS);
        let depth = segment.depth();
        let start = segment.tag(hash);
        let end = if depth == 0 {
            1 << PREFIX_BITS
        } else {
            ((hash >> (64 - depth)) + 1) << (PREFIX_BITS.saturating_sub(depth))
        };
        let (mut seen, mut last) = (0, None);
        // A walk that goes on within a segment has fetched its next records already.
        if start == 0 {
            (0..PREFETCHED).for_each(|place| segment.prefetch_record(place));
        }
        for place in segment.home(start)..segment.total() {
            segment.prefetch_record(place + PREFETCHED);
            let tag = tag_of(segment.get(place));
            let Some(record) = segment.record(place).filter(|_| tag >= start) else { continue };
            // Up to this depth, the end of a tag is also the end of a prefix.
            if seen >= budget && last != Some(tag) && depth + 16 <= PREFIX_BITS {
                let above = if depth == 0 { 0 } else { hash >> (64 - depth) << 16 };
                return (above | u64::from(tag)) << (PREFIX_BITS - depth - 16);
            }
            let hash = rehash(record.key());
            if hash >> (64 - PREFIX_BITS) >= from {
                f(hash, record);
                seen += 1;
            }
            last = Some(tag);
        }
        end
    }

    /// Shows `count` records that follow each other, or all if there are fewer. `random` chooses the first. Behind the last
    /// record of the table follows its first.
    pub fn visit_some(&self, random: u64, count: usize, mut f: impl FnMut(Record)) {
        let mut left = count.min(self.keys as usize);
        let (mut hash, mut first) = (random, Some(random as u32 as usize));
        while left > 0 {
            let Some(segment) = self.segment(hash) else { return };
            let from = first.take().map_or(0, |first| first % segment.total());
            for record in segment.records(from).take(left) {
                f(record);
                left -= 1;
            }
            // The bit of the prefix behind the last one is shifted out.
            hash = next_prefix(hash, segment.depth()) << (64 - PREFIX_BITS);
        }
    }

    /// Calls `f` with the records of the segment at `from`, a hash prefix. Returns the prefix of the next segment, if there
    /// is one.
    pub fn visit_segment(&self, from: u64, f: impl FnMut(Record)) -> Option<u64> {
        let hash = from << (64 - PREFIX_BITS);
        let segment = self.segment(hash)?;
        segment.records(0).for_each(f);
        Some(next_prefix(hash, segment.depth())).filter(|&next| next < 1 << PREFIX_BITS)
    }

    /// Moves the segment at `from`, a hash prefix, and its records, as far as they lie in memory that is being
    /// evacuated or belongs to another core. Adds them to `moves`. Returns the prefix at which to go on, and the cost: a step
    /// for each entry that was looked at, and more for those that were moved. `boxed` sees the records that have a boxed value.
    pub fn relocate(
        &mut self,
        memory: &mut Memory,
        from: u64,
        moves: &mut Moves,
        mut boxed: impl FnMut(Record),
    ) -> (u64, usize) {
        let hash = from << (64 - PREFIX_BITS);
        let (mut place, mut rest): (*mut u64, u64) = (&mut self.root, hash);
        // SAFETY: as in `deepen`.
        unsafe {
            while let Target::Node(mut node) = target(*place) {
                let moved = node.relocate(memory);
                moves.count(moved.is_some());
                if let Some(new) = moved {
                    *place = new.0;
                    node = new;
                }
                place = node.place(node.index(rest));
                rest <<= node.bits();
            }
        }
        let Some(mut segment) = self.segment(hash) else { return (1 << PREFIX_BITS, 1) };
        let moved = segment.relocate(memory);
        moves.count(moved.is_some());
        if let Some(new) = moved {
            self.set_segment(hash, new);
            segment = new;
        }
        let mut steps = segment.total();
        for at in 0..segment.total() {
            segment.prefetch_record(at + PREFETCHED);
            let Some(record) = segment.record(at) else { continue };
            if record.is_boxed() {
                boxed(record);
            }
            // SAFETY: the entry gets the new record below.
            let moved = unsafe { record.relocate(memory) };
            moves.count_key(moved.is_some());
            if let Some(new) = moved {
                steps += 1 + new.size() / MOVED_IN_A_STEP;
                segment.set(at, u64::from(tag_of(segment.get(at))) << 48 | new.to_bits());
            }
        }
        (next_prefix(hash, segment.depth()), steps)
    }

    /// Returns a random record. All are about equally likely, except in a table that deletions left nearly empty.
    pub fn random(&self, random: &mut dyn FnMut() -> u64) -> Option<Record> {
        // A place of a random segment that holds a key is a fair choice. It may take some tries.
        for _ in 0..64 {
            let segment = self.segment(random())?;
            if let Some(record) = segment.record((random() % segment.total() as u64) as usize) {
                return Some(record);
            }
        }
        // In a nearly empty table it is the first record from a random prefix on.
        let mut first = None;
        for from in [random() >> (64 - PREFIX_BITS), 0] {
            self.walk(&|_| u64::MAX, from, 1, |_, record| first = first.or(Some(record)));
            if first.is_some() {
                break;
            }
        }
        first
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::Draft;
    use crate::value::{AccessClock, Form, NewValue};

    /// The hash of a key in these tests is the number that the key consists of.
    fn rehash(key: &[u8]) -> u64 {
        u64::from_le_bytes(key.try_into().expect("keys of eight bytes"))
    }

    fn add(memory: &mut Memory, table: &mut Table, hash: u64) {
        let key = hash.to_le_bytes();
        let value = NewValue::Copy(b"", Form::Auto);
        let draft = Draft::new(&key, value, None, AccessClock::new(0));
        let record = Unlinked::create(memory, draft);
        table.insert(memory, &rehash, hash, record);
    }

    /// Hashes that agree in many bits make a deep table, not a wide one, and all operations work in it.
    #[test]
    #[cfg_attr(miri, ignore = "it takes its many keys")]
    fn uneven_hashes_cost_no_more_memory() {
        for shared in [0, 7, 8, 9, 10, 18, 20, 24] {
            let (mut memory, mut table) = (Memory::new(&Default::default(), 0, 1), Table::EMPTY);
            let count = 20_000u64;
            let mut state = 42u64;
            let mut hashes = Vec::new();
            for n in 0..count {
                state = state.wrapping_mul(6364136223846793005).wrapping_add(1442695040888963407);
                let low = (state ^ state >> 29).wrapping_mul(0x9e37_79b9_7f4a_7c15);
                // Most share their first bits, some do not.
                hashes.push(if n % 50 == 0 {
                    low
                } else {
                    0xabcd_ef01_2345_6789 >> (64 - shared.max(1)) << (64 - shared.max(1)) | low >> shared
                });
            }
            for &hash in &hashes {
                add(&mut memory, &mut table, hash);
            }
            assert!(
                memory.arena(0).heaps[0].used < 40 * count as i64 + 20_000,
                "{} bytes, {shared} bits",
                memory.arena(0).heaps[0].used
            );
            table.check_invariants(&rehash, &mut |_, _| ());
            let mut walked = Vec::new();
            let mut at = 0;
            while at >> PREFIX_BITS == 0 {
                at = table.walk(&rehash, at, 3, |hash, _| walked.push(hash));
            }
            walked.sort_unstable();
            let mut sorted = hashes.clone();
            sorted.sort_unstable();
            assert!(walked == sorted, "{shared} bits");
            for (n, &hash) in hashes.iter().enumerate() {
                let record = table.find(hash, &hash.to_le_bytes()).expect("it was put in");
                if n % 3 != 0 {
                    drop(table.remove(&mut memory, hash, record).free(&mut memory));
                    assert!(table.find(hash, &hash.to_le_bytes()).is_none());
                }
            }
            assert!(hashes.iter().step_by(3).all(|&hash| table.find(hash, &hash.to_le_bytes()).is_some()));
            let mut left = 0;
            while table.drop_segment(&mut memory, |memory, record| {
                left += 1;
                drop(record.free(memory));
            }) {}
            assert_eq!(left, hashes.len().div_ceil(3));
            assert_eq!((memory.arena(0).heaps[0].used, memory.arena(0).slab.used), (0, 0));
        }
    }

    /// When a chunk of the heap is evacuated, its segments and nodes move to another one, and the chunk is unmapped.
    #[test]
    fn a_chunk_of_the_heap_is_emptied() {
        let (mut memory, mut table) = (Memory::new(&Default::default(), 0, 1), Table::EMPTY);
        // The filler leaves the table just enough room in the first chunk.
        let filler = memory.alloc_block(30_000);
        let hashes: Vec<u64> = (0..1500).map(|n: u64| n.wrapping_mul(0x9e37_79b9_7f4a_7c15)).collect();
        hashes.iter().for_each(|&hash| add(&mut memory, &mut table, hash));
        assert_eq!(memory.arena(0).heaps[0].chunks(), 1);
        let another = memory.alloc_block(30_000);
        assert_eq!(memory.arena(0).heaps[0].chunks(), 2);
        memory.arena(0).heaps[0].set_evacuation(0, true);
        let (mut at, mut moves) = (0, Moves::default());
        while at >> PREFIX_BITS == 0 {
            at = table.relocate(&mut memory, at, &mut moves, |_| ()).0;
        }
        assert!(moves.moved > 2, "{moves:?}");
        assert_eq!((moves.moved_keys, moves.kept_keys), (0, hashes.len() as u64), "records lie in the slab");
        // SAFETY: it came from there, and nothing was in it.
        unsafe { memory.free_block(filler) };
        let mut before = memory.usage().mapped;
        memory.arena(0).heaps[0].set_evacuation(0, false);
        while memory.arena(0).trim_step(false).is_some() {}
        before -= memory.usage().mapped;
        assert!(before > 30_000 * GRANULE as i64, "the first chunk is unmapped");
        assert!(hashes.iter().all(|&hash| table.find(hash, &hash.to_le_bytes()).is_some()));
        while table.drop_segment(&mut memory, |memory, record| drop(record.free(memory))) {}
        // SAFETY: as above.
        unsafe { memory.free_block(another) };
        assert_eq!((memory.arena(0).heaps[0].used, memory.arena(0).slab.used), (0, 0));
    }
}
