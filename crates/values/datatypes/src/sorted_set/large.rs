//! A large sorted set, which is one tree with an index by member.

use super::elements::New;
use super::index::{Address, Hash};
use super::tree::Tree;
use crate::footprint::allocated;
use crate::repack::Repacking;
use std::ops::Range;

/// A large sorted set. OBJECT ENCODING calls it "skiplist".
#[derive(Clone)]
pub struct LargeSortedSet {
    pub(super) tree: Tree,
    pub(super) may_be_flat: bool,
}

/// What is known of a member after a look-up. It is valid until the set changes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Found {
    hash: Hash,
    address: Option<Address>,
}

impl LargeSortedSet {
    pub(super) fn new(seed: u64) -> LargeSortedSet {
        LargeSortedSet { tree: Tree::new(seed), may_be_flat: false }
    }

    /// Prefetches the memory that look-ups of these members will read. `fetch` brings the memory at an address into the
    /// cache.
    pub fn prefetch<'m>(&self, members: impl Iterator<Item = &'m [u8]>, fetch: impl Fn(*const u8)) {
        self.tree.elements().prefetch(members, fetch);
    }

    /// Returns the number of elements.
    pub fn len(&self) -> usize {
        self.tree.len()
    }

    /// Returns whether there are no elements.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the bytes of heap that the set takes, itself included.
    pub fn memory(&self) -> usize {
        allocated(size_of::<LargeSortedSet>()) + self.tree.memory()
    }

    /// Moves the blocks that lie in sparse pages.
    pub fn repack(&mut self, repacking: &mut Repacking) {
        self.tree.repack(repacking)
    }

    /// Frees about `steps` pieces of memory. Returns whether nothing is left. The set can be used for nothing else
    /// afterwards.
    pub fn dismantle(&mut self, steps: usize) -> bool {
        self.tree.dismantle(steps)
    }

    pub(super) fn scan(&self, cursor: u64, count: usize, f: &mut dyn FnMut(&[u8], f64)) -> u64 {
        self.tree.elements().scan(cursor, count, f)
    }

    /// Looks a member up. [`LargeSortedSet::score_of`] tells whether it is there.
    #[inline]
    pub(super) fn find(&self, member: &[u8]) -> Found {
        let hash = self.tree.elements().hash(member);
        Found { hash, address: self.tree.elements().find(hash, member) }
    }

    /// Returns the score of a member that was found.
    #[inline]
    pub(super) fn score_of(&self, found: Found) -> Option<f64> {
        found.address.map(|address| self.tree.elements().at(address).0)
    }

    pub(super) fn score(&self, member: &[u8]) -> Option<f64> {
        self.score_of(self.find(member))
    }

    pub(super) fn rank(&self, member: &[u8]) -> Option<(usize, f64)> {
        let found = self.find(member);
        Some((self.tree.rank_of(found.address?), self.score_of(found)?))
    }

    /// Gives a member a score. `found` is what [`LargeSortedSet::find`] returned for it.
    pub(super) fn set(&mut self, found: Found, member: &[u8], score: f64) {
        let new = New { hash: found.hash, score, member };
        match found.address {
            Some(address) => self.tree.change_score(address, new),
            None => self.tree.insert(new),
        }
    }

    /// Adds a member that is not there.
    pub(super) fn insert(&mut self, member: &[u8], score: f64) {
        let hash = self.tree.elements().hash(member);
        self.tree.insert(New { hash, score, member });
    }

    pub(super) fn remove(&mut self, member: &[u8]) -> Option<f64> {
        let found = self.find(member);
        let score = self.score_of(found);
        self.tree.remove(found.address?, member);
        score
    }

    pub(super) fn remove_ranks(&mut self, ranks: Range<usize>, mut each: impl FnMut(&[u8], f64)) {
        self.tree.remove_ranks(ranks, |score, member| each(member, score));
    }
}
