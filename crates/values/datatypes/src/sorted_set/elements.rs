//! The elements of a large sorted set: the leaves that have them, and the index that finds them by member.
//!
//! ```text
//!     member --hash--> index --address--> record in a leaf: score, member
//! ```
//!
//! 1. The index has one cell for each element, with the address of its record. Only this module changes either of them. When
//!    records move, their cells are changed.
//! 2. A leaf that is removed leaves a free number until [`Elements::fill_free`] moves the last leaf there. The tree calls it
//!    before it returns.
//!
//! Not here: which leaf an element belongs to (`tree.rs`).

use super::index::{Address, Hash, Index, Move};
use super::leaf::{Leaf, MOST_INLINE, Name, ROOM, compare};
use super::leaves::{LeafId, Leaves};
use crate::dict::{AHEAD, Longs, keyed_hash};
use crate::repack::Repacking;
use std::ops::Range;

/// Into how many parts a search in a leaf divides the elements at each step.
const WAYS: usize = 8;

#[derive(Clone)]
pub(super) struct Elements {
    seed: u64,
    leaves: Leaves,
    index: Index,
    longs: Longs,
    free: Option<LeafId>,
}

/// An element to be added.
#[derive(Clone, Copy)]
pub(super) struct New<'a> {
    pub hash: Hash,
    pub score: f64,
    pub member: &'a [u8],
}

impl New<'_> {
    /// Returns the bytes that the element takes in a leaf.
    pub fn size(&self) -> usize {
        match self.member.len() {
            0..=MOST_INLINE => Name::Inline(self.member).size(),
            _ => Name::Long(0).size(),
        }
    }
}

impl Elements {
    pub fn new(seed: u64) -> Elements {
        Elements { seed, leaves: Leaves::default(), index: Index::new(), longs: Longs::new(), free: None }
    }

    /// Returns the bytes of heap in use.
    pub fn memory(&self) -> usize {
        self.leaves.memory() + self.index.memory() + self.longs.memory()
    }

    /// Returns the hash of a member, by which it is found.
    #[inline]
    pub fn hash(&self, member: &[u8]) -> Hash {
        Hash::new(keyed_hash(self.seed, member))
    }

    fn hash_of(&self, name: Name) -> Hash {
        match name {
            Name::Inline(member) => self.hash(member),
            Name::Long(number) => Hash::new(self.longs.hash(number, self.seed)),
        }
    }

    #[inline]
    fn member<'a>(&'a self, name: Name<'a>) -> &'a [u8] {
        match name {
            Name::Inline(member) => member,
            Name::Long(number) => self.longs.get(number).0,
        }
    }

    /// Returns the address of a member's record, if the member is there.
    #[inline]
    pub fn find(&self, hash: Hash, member: &[u8]) -> Option<Address> {
        self.index.addresses(hash).find(|&address| self.at(address).1 == member)
    }

    /// Returns the score and the member at an address.
    #[inline]
    pub fn at(&self, address: Address) -> (f64, &[u8]) {
        let (score, name) = self.leaf(address.leaf()).record(address.place());
        (score, self.member(name))
    }

    /// Returns a leaf, which must be there.
    #[inline]
    pub fn leaf(&self, id: LeafId) -> &Leaf {
        self.leaves.get(id)
    }

    /// Returns an element of a leaf.
    #[inline]
    pub fn get<'a>(&'a self, leaf: &'a Leaf, index: usize) -> (f64, &'a [u8]) {
        let (score, name) = leaf.get(index);
        (score, self.member(name))
    }

    /// Returns how many elements of a leaf satisfy `before`. All elements up to some point do, and none behind it.
    #[inline]
    pub fn partition_point(&self, id: LeafId, before: impl Fn(f64, &[u8]) -> bool) -> usize {
        let leaf = self.leaf(id);
        let (mut low, mut high) = (0, leaf.len());
        while low < high {
            // The processor fetches the records of one step together, and waits twice instead of six times.
            let step = (high - low).div_ceil(WAYS);
            let steps = (low + step - 1..high).step_by(step);
            let passed =
                steps.map(|index| self.get(leaf, index)).filter(|&(score, member)| before(score, member));
            low += passed.count() * step;
            high = high.min(low + step - 1);
        }
        low
    }

    /// Returns how many elements of a leaf are before this one, which need not be there.
    pub fn index_in(&self, id: LeafId, score: f64, member: &[u8]) -> usize {
        self.partition_point(id, |other, bytes| compare((other, bytes), (score, member)).is_lt())
    }

    /// Adds an empty leaf.
    pub fn add_leaf(&mut self) -> LeafId {
        self.leaves.add()
    }

    /// Returns whether a leaf has room for so many bytes.
    pub fn has_room(&self, id: LeafId, size: usize) -> bool {
        self.leaf(id).bytes() + size <= ROOM
    }

    /// Adds an element to a leaf, which must have room for it.
    pub fn insert(&mut self, id: LeafId, new: New) {
        let New { hash, score, member } = new;
        let index = self.index_in(id, score, member);
        let name = match member.len() {
            0..=MOST_INLINE => Name::Inline(member),
            _ => Name::Long(self.longs.insert(keyed_hash(self.seed, member), member, &[])),
        };
        if !self.leaf(id).takes(name) {
            self.compact(id);
        }
        let place = self.leaves.get_mut(id).insert(index, score, name);
        self.index.insert(hash, Address::new(id, place));
    }

    /// Closes the holes of a leaf.
    fn compact(&mut self, id: LeafId) {
        let old = self.leaves.get_mut(id).compact();
        let leaf = self.leaf(id);
        let moves = (0..old.len()).filter(|&index| old.place(index) != leaf.place(index));
        let moves = moves.map(|index| Move {
            hash: self.hash_of(old.get(index).1),
            from: Address::new(id, old.place(index)),
            to: Address::new(id, leaf.place(index)),
        });
        let moves: Vec<Move> = moves.collect();
        self.index.redirect(&moves);
    }

    /// Gives the element at an address another score, if it stays between the first and the last one of its leaf. Returns
    /// whether it does.
    pub fn change_score(&mut self, address: Address, score: f64, member: &[u8]) -> bool {
        let leaf = self.leaf(address.leaf());
        let wanted = (score, member);
        let own = leaf.index_of(address.place());
        let is_before = |index: usize| compare(self.get(leaf, index), wanted).is_lt();
        let stays = (own == 0 || is_before(own - 1)) && (own + 1 == leaf.len() || !is_before(own + 1));
        // At the ends of a leaf a score may pass the separator, so it may only come nearer to the middle.
        let inside = compare(self.get(leaf, 0), wanted).is_le()
            && compare(self.get(leaf, leaf.len() - 1), wanted).is_ge();
        if !inside {
            return false;
        }
        let index = if stays { own } else { self.index_in(address.leaf(), score, member) };
        // The element itself is counted if it moves towards the end.
        let index = if index > own { index - 1 } else { index };
        self.leaves.get_mut(address.leaf()).change_score(own, index, score);
        true
    }

    /// Removes some elements of a leaf.
    pub fn remove(&mut self, id: LeafId, elements: Range<usize>) {
        let leaf = self.leaves.get(id);
        for index in elements.clone() {
            let place = leaf.place(index);
            let name = leaf.record(place).1;
            let hash = self.hash_of(name);
            self.index.remove(hash, Address::new(id, place));
            if let Name::Long(number) = name {
                self.longs.remove(number);
            }
        }
        self.leaves.get_mut(id).remove(elements);
    }

    /// Moves elements between two neighbours so that the left one has about so many bytes. If that is all that both have, the
    /// right one is empty afterwards.
    pub fn balance(&mut self, left: LeafId, right: LeafId, bytes: usize) {
        let (one, other) = (self.leaf(left), self.leaf(right));
        if one.bytes() > bytes {
            let count = fitting(one, (0..one.len()).rev(), one.bytes() - bytes);
            self.transfer(left, one.len() - count..one.len(), right, 0);
        } else {
            let count = fitting(other, 0..other.len(), bytes - one.bytes());
            self.transfer(right, 0..count, left, one.len());
        }
    }

    /// Moves elements to another leaf, which must have room for them.
    fn transfer(&mut self, from: LeafId, elements: Range<usize>, to: LeafId, index: usize) {
        let source = self.leaf(from).clone();
        let mut moves = Vec::with_capacity(elements.len());
        for (nth, at) in elements.clone().enumerate() {
            let (score, name) = source.get(at);
            if !self.leaf(to).takes(name) {
                // The index must know where the records are before they move again.
                self.index.redirect(&moves);
                moves.clear();
                self.compact(to);
            }
            let place = self.leaves.get_mut(to).insert(index + nth, score, name);
            moves.push(Move {
                hash: self.hash_of(name),
                from: Address::new(from, source.place(at)),
                to: Address::new(to, place),
            });
        }
        self.index.redirect(&moves);
        self.leaves.get_mut(from).remove(elements);
    }

    /// Removes a leaf without elements. [`Elements::fill_free`] must be called next.
    pub fn free_leaf(&mut self, id: LeafId) {
        debug_assert!(self.leaf(id).len() == 0 && self.free.is_none());
        self.free = Some(id);
    }

    /// Moves the last leaf to the number that is free, if there is one. `renumber` gets the first element of the leaf and its
    /// new number.
    pub fn fill_free(&mut self, renumber: impl FnOnce((f64, &[u8]), LeafId)) {
        let Some(id) = self.free.take() else { return };
        let last = self.leaves.last().expect("the free leaf is there");
        if id != last {
            let leaf = self.leaf(last);
            renumber(self.get(leaf, 0), id);
            let moves = (0..leaf.len()).map(|index| Move {
                hash: self.hash_of(leaf.get(index).1),
                from: Address::new(last, leaf.place(index)),
                to: Address::new(id, leaf.place(index)),
            });
            let moves: Vec<Move> = moves.collect();
            let leaf = leaf.clone();
            self.index.redirect(&moves);
            *self.leaves.get_mut(id) = leaf;
        }
        self.leaves.pop();
    }

    /// Passes about `count` elements from a cursor on to `f`, and returns the cursor at which to go on. The cursor is zero at
    /// the start and at the end. An element that is there from the first call to the last is shown at least once.
    pub fn scan(&self, cursor: u64, count: usize, f: &mut dyn FnMut(&[u8], f64)) -> u64 {
        let (mut cursor, mut shown) = (cursor, 0);
        let mut found = Vec::new();
        loop {
            found.clear();
            cursor = self.index.scan(cursor, (count - shown.min(count)).min(AHEAD), &mut found);
            // The records are far apart. The first pass only reads, so that the processor fetches many of them at once.
            let read = found
                .iter()
                .fold(0, |sum, &address| sum ^ self.leaf(address.leaf()).record(address.place()).0.to_bits());
            std::hint::black_box(read);
            for &address in &found {
                let (score, member) = self.at(address);
                f(member, score);
            }
            shown += found.len();
            // The index ends early where it is nearly empty.
            if cursor == 0 || shown >= count || found.is_empty() {
                return cursor;
            }
        }
    }

    /// Prefetches the memory that look-ups of these members will read, so that they do not wait for it one after the other.
    /// `fetch` brings the memory at an address into the cache. This goes in steps, because each address is read from memory
    /// that the step before has fetched.
    pub fn prefetch<'m>(&self, members: impl Iterator<Item = &'m [u8]>, fetch: impl Fn(*const u8)) {
        let mut hashes = [Hash::default(); AHEAD];
        let count = hashes.iter_mut().zip(members).map(|(hash, member)| *hash = self.hash(member)).count();
        let hashes = &hashes[..count];
        self.index.prefetch(hashes, &fetch);
        for &hash in hashes {
            if let Some(address) = self.index.addresses(hash).next() {
                fetch(self.leaf(address.leaf()).address(address.place()));
            }
        }
    }

    /// Moves the blocks that lie in sparse pages.
    pub fn repack(&mut self, repacking: &mut Repacking) {
        repacking.parts(3, |part, repacking| match part {
            0 => self.leaves.repack(repacking),
            1 => self.longs.repack(repacking),
            _ => self.index.repack(repacking),
        });
    }

    /// Frees about `steps` blocks of memory. Returns whether nothing is left. After the first call the elements can be used
    /// for nothing else.
    pub fn dismantle(&mut self, steps: usize) -> bool {
        for _ in 0..steps {
            if self.leaves.pop().is_none() {
                break;
            }
        }
        let steps = self.longs.dismantle(steps);
        self.leaves.last().is_none() && self.longs.is_dismantled() && self.index.dismantle(steps)
    }

    /// Checks that every element is found.
    pub fn check(&self, len: usize) {
        assert_eq!(self.index.len(), len, "rule 1");
        self.index.check();
        assert!(self.free.is_none(), "rule 2");
        let (mut found, mut longs) = (0, std::collections::BTreeSet::new());
        for id in (0..self.leaves.last().map_or(0, |last| last.0 + 1)).map(LeafId) {
            let leaf = self.leaf(id);
            assert!(leaf.len() > 0, "no leaf is empty");
            leaf.check();
            for index in 0..leaf.len() {
                let (score, name) = leaf.get(index);
                let member = self.member(name);
                assert!(!score.is_nan() && self.hash_of(name) == self.hash(member));
                if let Name::Long(number) = name {
                    assert!(member.len() > MOST_INLINE && longs.insert(number));
                }
                let address = self.find(self.hash(member), member).expect("rule 1");
                assert_eq!(address, Address::new(id, leaf.place(index)), "rule 1");
            }
            found += leaf.len();
        }
        assert_eq!(found, len, "the tree has all leaves");
    }
}

/// Returns how many elements of a leaf, in this order, have so many bytes together at most.
fn fitting(leaf: &Leaf, order: impl Iterator<Item = usize>, bytes: usize) -> usize {
    let sizes = order.map(|index| leaf.get(index).1.size());
    let sums = sizes.scan(0, |sum, size| {
        *sum += size;
        Some(*sum)
    });
    sums.take_while(|&sum| sum <= bytes).count()
}
