//! Sorted sets: members with scores, in the order of score and member.
//!
//! ```text
//!     listpack   | member | score | member | score | ...             (small.rs) Redis's own bytes
//!     skiplist   tree of counts (tree.rs) --> leaves in order (leaf.rs) <-- index by member (index.rs)
//!                or the bytes of a listpack while it is small (flat.rs)
//! ```
//!
//! All reads by position use ranks. A range of scores, of members or of indexes is first turned into a
//! range of ranks. [`SortedSetRef::range`] returns an iterator over it from either end,
//! [`SortedSet::remove_ranks`] removes its elements, and its length is the answer of ZCOUNT. A LIMIT is
//! arithmetic on the ranks.
//!
//! 1. A set becomes large when a new member would be one too many or too long for a listpack, as in Redis.
//!    It never becomes a listpack again.
//! 2. Scores are never NaN: neither an argument nor an increment may lead to one.
//! 3. Scores that compare equal are equal: 0 and -0 are one score, and the first one given stays. In a
//!    listpack it is written as 0.
//!
//! Not here: unions and intersections (commands compute them from iterators), and geohashes (`geo.rs`).

mod elements;
mod index;
mod iter;
mod large;
mod leaf;
mod leaves;
mod range;
mod score;
mod small;
mod tree;

#[cfg(test)]
mod tests;

pub use iter::Iter;
pub use large::LargeSortedSet;
pub use range::{LexBound, LexRange, ScoreRange, ranks_between};
pub use score::{format as format_score, lay_out as format_score_digits, parse as parse_score};

use crate::flat;
use crate::listpack::{self, Item};
use std::collections::HashSet;
use std::ops::Range;

/// The limits up to which a sorted set is a listpack.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// `zset-max-listpack-entries`.
    pub listpack_entries: usize,
    /// `zset-max-listpack-value`, in bytes.
    pub listpack_value: usize,
    /// The secret of the node, which seeds the dicts of large sets.
    pub hash_seed: u64,
}

impl Limits {
    /// Returns the default limits of Redis.
    pub fn with_seed(hash_seed: u64) -> Limits {
        Limits { listpack_entries: 128, listpack_value: 64, hash_seed }
    }
}

/// A sorted set to be changed.
#[derive(Clone)]
pub enum SortedSet {
    /// A small set: the bytes of its listpack.
    Listpack(Vec<u8>),
    /// A skiplist in the bytes of a listpack.
    Flat(Vec<u8>),
    /// A large set.
    Large(Box<LargeSortedSet>),
}

/// A sorted set to be read.
#[derive(Clone, Copy)]
pub enum SortedSetRef<'a> {
    /// A small set: the bytes of its listpack.
    Listpack(&'a [u8]),
    /// A skiplist in the bytes of a listpack.
    Flat(&'a [u8]),
    /// A large set.
    Large(&'a LargeSortedSet),
}

/// The conditions under which ZADD changes a member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Conditions {
    /// NX: only new members are added.
    pub only_new: bool,
    /// XX: only members that are there are changed.
    pub only_existing: bool,
    /// GT: a member that is there only gets a greater score.
    pub only_greater: bool,
    /// LT: a member that is there only gets a lesser score.
    pub only_less: bool,
}

/// The result of adding a member.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Added {
    /// The member is new, and has this score.
    New(f64),
    /// The member was there with another score, and has this one now.
    Updated(f64),
    /// The member was there with this score.
    Same(f64),
    /// A condition was not met.
    Refused,
}

impl Added {
    /// Returns the score of the member, or `None` if a condition was not met.
    pub fn score(self) -> Option<f64> {
        match self {
            Added::New(score) | Added::Updated(score) | Added::Same(score) => Some(score),
            Added::Refused => None,
        }
    }
}

/// The score is not a number, or the sum would not be one (`inf` and `-inf` added).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NotANumber;

impl Conditions {
    /// Decides what a new score or increment does to a member whose score is `old`, if it is there.
    fn decide(self, old: Option<f64>, score: f64, increment: bool) -> Result<Added, NotANumber> {
        if score.is_nan() {
            return Err(NotANumber);
        }
        let Some(old) = old else {
            return Ok(if self.only_existing { Added::Refused } else { Added::New(score) });
        };
        if self.only_new {
            return Ok(Added::Refused);
        }
        let score = if increment { old + score } else { score };
        if score.is_nan() {
            return Err(NotANumber);
        }
        if self.only_greater && score <= old || self.only_less && score >= old {
            return Ok(Added::Refused);
        }
        Ok(if score == old { Added::Same(score) } else { Added::Updated(score) })
    }
}

impl Default for SortedSet {
    fn default() -> SortedSet {
        SortedSet::new()
    }
}

impl SortedSet {
    /// Makes an empty set, which is small.
    pub fn new() -> SortedSet {
        SortedSet::Listpack(listpack::create())
    }

    /// Makes an empty set for `count` elements that begin with this member. As in Redis, it is large from
    /// the beginning if that is too much for a listpack.
    pub fn for_members(first: &[u8], count: usize, limits: &Limits) -> SortedSet {
        if count <= limits.listpack_entries && first.len() <= limits.listpack_value {
            SortedSet::new()
        } else if flat::fits(count, &[], first.len(), flat::MOST_SORTED_BYTES, limits.listpack_entries) {
            SortedSet::Flat(listpack::create())
        } else {
            SortedSet::Large(large_for(limits))
        }
    }

    /// Makes a set from a listpack from outside. It is large if it has too many elements. Returns `None` if
    /// the bytes are not a sorted set.
    pub fn from_listpack(bytes: Vec<u8>, limits: &Limits) -> Option<SortedSet> {
        if !small::is_valid(&bytes) {
            return None;
        }
        let mut set = SortedSet::Listpack(bytes);
        if set.len() > limits.listpack_entries {
            set.make_large(limits);
        }
        Some(set)
    }

    /// Returns the set to be read.
    #[inline]
    pub fn as_ref(&self) -> SortedSetRef<'_> {
        match self {
            SortedSet::Listpack(pack) => SortedSetRef::Listpack(pack),
            SortedSet::Flat(pack) => SortedSetRef::Flat(pack),
            SortedSet::Large(large) => SortedSetRef::Large(large),
        }
    }

    /// Returns the number of elements.
    pub fn len(&self) -> usize {
        self.as_ref().len()
    }

    /// Returns whether there are no elements.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Prepares the set for a command that adds so many elements. As in Redis, it becomes large at once if
    /// these alone are too many for a listpack.
    pub fn prepare_for(&mut self, elements: usize, limits: &Limits) {
        if elements > limits.listpack_entries {
            self.make_large(limits);
        }
    }

    /// Adds a member with a score, or changes its score, if the conditions allow it.
    pub fn add(
        &mut self,
        member: &[u8],
        score: f64,
        conditions: Conditions,
        limits: &Limits,
    ) -> Result<Added, NotANumber> {
        self.put(member, score, false, conditions, limits)
    }

    /// Adds `by` to the score of a member, if the conditions allow it. A member that is not there has the
    /// score 0.
    pub fn increment(
        &mut self,
        member: &[u8],
        by: f64,
        conditions: Conditions,
        limits: &Limits,
    ) -> Result<Added, NotANumber> {
        self.put(member, by, true, conditions, limits)
    }

    /// Adds a member that a snapshot or a payload lists. Releases up to 0.9 could write a member twice: it gets the higher score.
    pub fn add_stored(&mut self, member: &[u8], score: f64, limits: &Limits) -> Result<(), NotANumber> {
        self.add(member, score, Conditions { only_greater: true, ..Conditions::default() }, limits).map(drop)
    }

    fn put(
        &mut self,
        member: &[u8],
        score: f64,
        increment: bool,
        conditions: Conditions,
        limits: &Limits,
    ) -> Result<Added, NotANumber> {
        let is_flat = matches!(self, SortedSet::Flat(_));
        match self {
            SortedSet::Large(large) => {
                let found = large.find(member);
                let added = conditions.decide(large.score_of(found), score, increment)?;
                if let Added::New(score) | Added::Updated(score) = added {
                    large.set(found, member, score);
                }
                Ok(added)
            }
            SortedSet::Listpack(pack) | SortedSet::Flat(pack) => {
                let found = small::find(pack, member);
                let added = conditions.decide(found.map(|(_, score)| score), score, increment)?;
                match (added, found) {
                    (Added::New(score), _) => self.insert_new(member, score, limits),
                    (Added::Updated(score), Some((at, _))) => {
                        small::remove(pack, at);
                        small::insert(
                            pack,
                            member,
                            if is_flat { score } else { without_sign_of_zero(score) },
                        );
                    }
                    _ => (),
                }
                Ok(added)
            }
        }
    }

    /// Adds a member to the listpack, or makes the set large if it does not fit.
    fn insert_new(&mut self, member: &[u8], score: f64, limits: &Limits) {
        if let SortedSet::Listpack(pack) = self {
            let fits = small::len(pack) < limits.listpack_entries
                && member.len() <= limits.listpack_value
                && listpack::safe_to_add(pack, member.len());
            if fits {
                return small::insert(pack, member, without_sign_of_zero(score));
            }
        }
        match self {
            SortedSet::Listpack(pack) | SortedSet::Flat(pack)
                if flat::fits(
                    small::len(pack) + 1,
                    pack,
                    member.len(),
                    flat::MOST_SORTED_BYTES,
                    limits.listpack_entries,
                ) =>
            {
                small::insert(pack, member, score);
                *self = SortedSet::Flat(std::mem::take(pack));
            }
            _ => self.make_large(limits).insert(member, score),
        }
    }

    /// Removes a member. Returns its score, if it was there.
    pub fn remove(&mut self, member: &[u8]) -> Option<f64> {
        match self {
            SortedSet::Large(large) => large.remove(member),
            SortedSet::Listpack(pack) | SortedSet::Flat(pack) => {
                let (at, score) = small::find(pack, member)?;
                small::remove(pack, at);
                Some(score)
            }
        }
    }

    /// Removes the elements of these ranks and passes them to `each` in order. Returns how many there were.
    pub fn remove_ranks(&mut self, ranks: Range<usize>, mut each: impl FnMut(Item<'_>, f64)) -> usize {
        let end = ranks.end.min(self.len());
        let ranks = ranks.start.min(end)..end;
        match self {
            SortedSet::Large(large) => {
                large.remove_ranks(ranks.clone(), |member, score| each(Item::Str(member), score));
            }
            SortedSet::Listpack(pack) | SortedSet::Flat(pack) => {
                for (member, score) in Iter::new(SortedSetRef::Listpack(pack), ranks.clone()) {
                    each(member, score);
                }
                listpack::remove_range(pack, 2 * ranks.start as isize, 2 * ranks.len());
            }
        }
        ranks.len()
    }

    /// Makes the set large, if it is not.
    pub fn make_large(&mut self, limits: &Limits) -> &mut LargeSortedSet {
        if let SortedSet::Listpack(pack) | SortedSet::Flat(pack) = self {
            let mut large = large_for(limits);
            for (member, score) in small::pairs(pack) {
                member.with_bytes(|member| large.insert(member, score));
            }
            *self = SortedSet::Large(large);
        }
        match self {
            SortedSet::Large(large) => large,
            _ => unreachable!("just made large"),
        }
    }

    /// Makes a large set flat if it has shrunk enough.
    #[inline]
    pub(crate) fn flatten_if_shrunk(&mut self) {
        let SortedSet::Large(large) = &*self else { return };
        let bytes = || self.as_ref().iter().map(|(member, _)| member.len()).sum();
        if large.may_be_flat && flat::has_shrunk(large.len(), bytes) {
            let mut pack = listpack::create();
            for (member, score) in self.as_ref().iter() {
                member.with_bytes(|member| small::push(&mut pack, member, score));
            }
            *self = SortedSet::Flat(pack);
        }
    }
}

/// Returns an empty large set.
fn large_for(limits: &Limits) -> Box<LargeSortedSet> {
    let may_be_flat = flat::is_allowed(limits.listpack_entries);
    Box::new(LargeSortedSet { may_be_flat, ..LargeSortedSet::new(limits.hash_seed) })
}

/// Rule 3: returns the score that a listpack keeps.
fn without_sign_of_zero(score: f64) -> f64 {
    if score == 0.0 { 0.0 } else { score }
}

impl<'a> SortedSetRef<'a> {
    /// Returns the name that OBJECT ENCODING answers.
    pub fn encoding(self) -> &'static str {
        match self {
            SortedSetRef::Listpack(_) => "listpack",
            SortedSetRef::Flat(_) | SortedSetRef::Large(_) => "skiplist",
        }
    }

    /// Returns the number of elements.
    pub fn len(self) -> usize {
        match self {
            SortedSetRef::Listpack(pack) | SortedSetRef::Flat(pack) => small::len(pack),
            SortedSetRef::Large(large) => large.len(),
        }
    }

    /// Returns whether there are no elements.
    pub fn is_empty(self) -> bool {
        self.len() == 0
    }

    /// Panics unless all rules of the set and of its parts hold. This reads all elements.
    pub fn check_invariants(self) {
        match self {
            SortedSetRef::Listpack(pack) => assert!(small::is_valid(pack)),
            SortedSetRef::Flat(pack) => assert!(small::is_valid(pack) && self.len() <= flat::MOST_ELEMENTS),
            SortedSetRef::Large(large) => large.tree.check(),
        }
    }

    /// Returns the score of a member.
    pub fn score(self, member: &[u8]) -> Option<f64> {
        match self {
            SortedSetRef::Listpack(pack) | SortedSetRef::Flat(pack) => {
                small::find(pack, member).map(|(_, score)| score)
            }
            SortedSetRef::Large(large) => large.score(member),
        }
    }

    /// Returns the rank of a member, from 0 at the lowest score, and its score.
    pub fn rank(self, member: &[u8]) -> Option<(usize, f64)> {
        match self {
            SortedSetRef::Listpack(pack) | SortedSetRef::Flat(pack) => small::rank(pack, member),
            SortedSetRef::Large(large) => large.rank(member),
        }
    }

    /// Returns the element at a rank.
    pub fn at(self, rank: usize) -> Option<(Item<'a>, f64)> {
        self.range(rank..rank.saturating_add(1)).next()
    }

    /// Returns a random element, each with the same probability.
    pub fn random(self, draw: &mut dyn FnMut() -> u64) -> Option<(Item<'a>, f64)> {
        self.at(below(self.len(), draw))
    }

    /// Passes `count` different random elements to `f`, or all elements if there are no more. Each choice
    /// of elements has the same probability, and their order has no meaning.
    pub fn sample(self, count: usize, draw: &mut dyn FnMut() -> u64, f: &mut dyn FnMut(Item<'_>, f64)) {
        let len = self.len();
        if count >= len {
            self.iter().for_each(|(member, score)| f(member, score));
            return;
        }
        // This is Floyd's algorithm: if a rank has been drawn already, the newest rank is taken instead.
        let mut drawn = HashSet::with_capacity(count);
        for newest in len - count..len {
            let rank = below(newest + 1, draw);
            let rank = if drawn.insert(rank) { rank } else { newest };
            drawn.insert(rank);
            if let Some((member, score)) = self.at(rank) {
                f(member, score);
            }
        }
    }

    /// Passes about `count` elements from a cursor on to `f`, and returns the cursor at which to go on. The
    /// cursor is zero at the start and at the end. An element that is there from the first call to the last
    /// is shown at least once.
    pub fn scan(self, cursor: u64, count: usize, f: &mut dyn FnMut(Item<'_>, f64)) -> u64 {
        match self {
            SortedSetRef::Listpack(pack) | SortedSetRef::Flat(pack) => {
                small::pairs(pack).for_each(|(member, score)| f(member, score));
                0
            }
            SortedSetRef::Large(large) => {
                large.scan(cursor, count, &mut |member, score| f(Item::Str(member), score))
            }
        }
    }

    /// Returns all elements in order.
    pub fn iter(self) -> Iter<'a> {
        self.range(0..self.len())
    }

    /// Returns the elements of these ranks in order.
    pub fn range(self, ranks: Range<usize>) -> Iter<'a> {
        Iter::new(self, ranks)
    }

    /// Returns the ranks of the elements with these scores.
    pub fn ranks_by_score(self, range: &ScoreRange) -> Range<usize> {
        match self {
            SortedSetRef::Listpack(pack) | SortedSetRef::Flat(pack) => small::ranks_by_score(pack, range),
            SortedSetRef::Large(_) if range.is_empty() => 0..0,
            SortedSetRef::Large(large) => {
                let start = large.tree.rank(|score, _| !range.starts_by(score));
                start..large.tree.rank(|score, _| range.ends_after(score))
            }
        }
    }

    /// Returns the ranks of the elements with these members, in a set of one score. For a listpack with
    /// several scores, the result is that of Redis; `reverse` is that of a command that goes from the
    /// highest member down.
    pub fn ranks_by_lex(self, range: &LexRange, reverse: bool) -> Range<usize> {
        match self {
            SortedSetRef::Listpack(pack) | SortedSetRef::Flat(pack) => {
                small::ranks_by_lex(pack, range, reverse)
            }
            SortedSetRef::Large(_) if range.is_empty() => 0..0,
            SortedSetRef::Large(large) => {
                let start = large.tree.rank(|_, member| !range.starts_by(member));
                start..large.tree.rank(|_, member| range.ends_after(member)).max(start)
            }
        }
    }
}

/// Returns a random number below `bound`. All are equally likely (but for one part in 2^64 / bound).
fn below(bound: usize, draw: &mut dyn FnMut() -> u64) -> usize {
    ((u128::from(draw()) * bound as u128) >> 64) as usize
}
