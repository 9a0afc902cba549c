//! Sets: distinct byte strings.
//!
//! ```text
//!     intset     integers, ascending                  up to set-max-intset-entries
//!     listpack   strings and integers, unordered      up to set-max-listpack-entries of set-max-listpack-value bytes
//!     hashtable  a dict of members without values, or the bytes of a listpack while it is small (`flat.rs`)
//!
//!     (first member) --integer--> intset --no integer--> listpack --too many, too long--> hashtable
//!                    --other----------------------------> listpack
//! ```
//!
//! 1. A set changes its encoding exactly where Redis 7.2 does, because OBJECT ENCODING and DUMP show it: when a
//!    member is added ([`Set::add`]), when a command is about to add many ([`Set::for_members`],
//!    [`Set::prepare_for`]), and when nearly all members are popped ([`Set::pop_many`]).
//! 2. Otherwise a set that shrinks keeps its encoding.
//! 3. A member that is an integer in canonical form may be stored as an integer. [`Item`]s of both kinds are equal if
//!    they stand for the same text.
//!
//! Intersections, unions and differences are in `algebra.rs`. Not here: keys, replies, and what happens to a set
//! without members.

mod algebra;
#[cfg(test)]
mod tests;

use crate::dict::{self, Dict, Selection, below};
use crate::flat;
use crate::footprint::allocated;
use crate::integer::parse_i64;
use crate::intset::{self, Intset};
use crate::listpack::{self, Item, Listpack};
use crate::repack::Repacking;
pub use algebra::{difference, intersect, intersection, union};
use std::mem;

/// The limits up to which a set has a compact encoding.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The greatest number of members in an intset: set-max-intset-entries.
    pub intset_entries: usize,
    /// The greatest number of members in a listpack: set-max-listpack-entries.
    pub listpack_entries: usize,
    /// The greatest length of a member in a listpack, in bytes: set-max-listpack-value.
    pub listpack_value: usize,
    /// The secret of the node, which seeds the dicts of large sets.
    pub hash_seed: u64,
}

impl Limits {
    /// Returns the limits of a configuration that does not mention them.
    pub fn with_seed(hash_seed: u64) -> Limits {
        Limits { intset_entries: 512, listpack_entries: 128, listpack_value: 64, hash_seed }
    }

    /// Returns the greatest number of members in an intset. It is never above 2^30, whatever the configuration says.
    fn most_integers(&self) -> usize {
        self.intset_entries.min(1 << 30)
    }
}

/// A function that brings the memory at an address into the cache. The caller provides it, because this crate has no
/// unsafe code.
pub type Fetch = fn(*const u8);

/// A large set of this many bytes is assumed not to be in the cache.
const BEYOND_CACHE: usize = 1 << 20;

/// A large set.
#[derive(Clone, Debug)]
pub struct LargeSet {
    members: Dict,
    may_be_flat: bool,
}

impl LargeSet {
    fn new(limits: &Limits) -> LargeSet {
        LargeSet {
            members: Dict::new(limits.hash_seed),
            may_be_flat: flat::is_allowed(limits.listpack_entries),
        }
    }

    /// Returns the members.
    pub fn dict(&self) -> &Dict {
        &self.members
    }

    /// Returns the bytes of heap that the set takes, itself included.
    pub fn memory(&self) -> usize {
        allocated(mem::size_of::<LargeSet>()) + self.members.memory()
    }

    /// Moves the blocks that lie in sparse pages.
    pub fn repack(&mut self, repacking: &mut Repacking) {
        self.members.repack(repacking)
    }

    /// Frees about `steps` pieces of the set. Returns whether nothing is left.
    pub fn dismantle(&mut self, steps: usize) -> bool {
        self.members.dismantle(steps)
    }

    /// Panics unless the dict is intact and has no values.
    pub fn check_invariants(&self) {
        self.members.check_invariants();
        assert!(self.members.iter().all(|(_, value)| value.is_empty()));
    }
}

/// A set to be changed.
#[derive(Clone, Debug)]
pub enum Set {
    /// Integers.
    Intset(Vec<u8>),
    /// A few short members.
    Listpack(Vec<u8>),
    /// A hashtable in the bytes of a listpack.
    Flat(Vec<u8>),
    /// Any members.
    Large(Box<LargeSet>),
}

/// A set to be read.
#[derive(Clone, Copy, Debug)]
pub enum SetRef<'a> {
    /// Integers.
    Intset(&'a [u8]),
    /// A few short members.
    Listpack(&'a [u8]),
    /// A hashtable in the bytes of a listpack.
    Flat(&'a [u8]),
    /// Any members.
    Large(&'a LargeSet),
}

impl Default for Set {
    fn default() -> Set {
        Set::new()
    }
}

impl Set {
    /// Makes a set without members. It is an intset until a member needs another encoding.
    pub fn new() -> Set {
        Set::Intset(intset::create())
    }

    /// Makes a set without members that is about to get `count` of them, of which `first` is one.
    pub fn for_members(first: &[u8], count: usize, limits: &Limits) -> Set {
        if count <= limits.intset_entries && parse_i64(first).is_some() {
            Set::new()
        } else if count <= limits.listpack_entries {
            Set::Listpack(listpack::create())
        } else {
            Set::Large(Box::new(LargeSet::new(limits)))
        }
    }

    /// Returns the set to be read.
    pub fn as_ref(&self) -> SetRef<'_> {
        match self {
            Set::Intset(bytes) => SetRef::Intset(bytes),
            Set::Listpack(bytes) => SetRef::Listpack(bytes),
            Set::Flat(bytes) => SetRef::Flat(bytes),
            Set::Large(large) => SetRef::Large(large),
        }
    }

    /// Returns the number of members.
    pub fn len(&self) -> usize {
        self.as_ref().len()
    }

    /// Returns whether there are no members.
    pub fn is_empty(&self) -> bool {
        self.as_ref().is_empty()
    }

    /// Prepares the set for a command that adds `count` members: makes it large if these alone are too many for its
    /// encoding.
    pub fn prepare_for(&mut self, count: usize, limits: &Limits) {
        let most = match self {
            Set::Intset(_) => limits.intset_entries,
            Set::Listpack(_) => limits.listpack_entries,
            Set::Flat(_) | Set::Large(_) => return,
        };
        if count > most {
            self.enlarge(limits);
        }
    }

    /// Adds a member. Returns false if it is there already.
    pub fn add(&mut self, member: &[u8], limits: &Limits) -> bool {
        match self {
            Set::Large(large) => return large.members.add(member, &[]),
            Set::Intset(bytes) => {
                if let Some(number) = parse_i64(member) {
                    let new = intset::add(bytes, number);
                    if new && Intset::new(bytes).len() > limits.most_integers() {
                        self.enlarge(limits);
                    }
                    return new;
                }
                if !self.unpack(member.len(), limits) {
                    self.become_hashtable_for(member, limits);
                }
            }
            Set::Listpack(bytes) => {
                let pack = Listpack::new(bytes);
                if pack.first().is_some_and(|first| pack.find(member, first, 1).is_some()) {
                    return false;
                }
                let fits = pack.len() < limits.listpack_entries
                    && member.len() <= limits.listpack_value
                    && listpack::safe_to_add(bytes, member.len());
                if !fits {
                    self.become_hashtable_for(member, limits);
                }
            }
            Set::Flat(bytes) => {
                if SetRef::Flat(bytes).contains(member) {
                    return false;
                }
                self.become_hashtable_for(member, limits);
            }
        }
        // Here the member is new, and the encoding can take it.
        match self {
            Set::Listpack(bytes) | Set::Flat(bytes) => listpack::push_back(bytes, member),
            Set::Large(large) => {
                large.members.add(member, &[]);
            }
            Set::Intset(_) => unreachable!("an intset was converted for a member that is no integer"),
        }
        true
    }

    /// Adds an item as a member. Returns false if it is there already.
    pub fn add_item(&mut self, item: Item<'_>, limits: &Limits) -> bool {
        item.with_bytes(|member| self.add(member, limits))
    }

    /// Removes a member. Returns false if it is not there.
    pub fn remove(&mut self, member: &[u8]) -> bool {
        match self {
            Set::Intset(bytes) => parse_i64(member).is_some_and(|number| intset::remove(bytes, number)),
            Set::Listpack(bytes) | Set::Flat(bytes) => {
                let pack = Listpack::new(bytes);
                let Some(pos) = pack.first().and_then(|first| pack.find(member, first, 1)) else {
                    return false;
                };
                listpack::remove(bytes, pos);
                true
            }
            Set::Large(large) => large.members.remove(member),
        }
    }

    /// Removes a random member and passes it to `f`. Returns whether there was one.
    pub fn pop(&mut self, draw: &mut dyn FnMut() -> u64, f: &mut dyn FnMut(Item<'_>)) -> bool {
        if self.is_empty() {
            return false;
        }
        match self {
            Set::Intset(bytes) => {
                let set = Intset::new(bytes);
                let number = set.get(below(set.len(), draw)).expect("the index is below the length");
                f(Item::Int(number));
                intset::remove(bytes, number)
            }
            Set::Listpack(bytes) | Set::Flat(bytes) => {
                let pack = Listpack::new(bytes);
                let pos = pack.at(below(pack.len(), draw) as isize).expect("the index is below the length");
                f(pack.get(pos));
                listpack::remove(bytes, pos);
                true
            }
            Set::Large(large) => large.members.pop_random(draw, &mut |member, _| f(Item::Str(member))),
        }
    }

    /// Removes `count` random members and passes them to `f`, or all members if there are no more.
    ///
    /// If few members are to stay, these are chosen instead and make a new set, which may have a smaller encoding. If
    /// the old set was large, it is returned: its members have been passed to `f`, and the caller must dismantle its
    /// memory.
    pub fn pop_many(
        &mut self,
        count: usize,
        limits: &Limits,
        draw: &mut dyn FnMut() -> u64,
        f: &mut dyn FnMut(Item<'_>),
    ) -> Option<Box<LargeSet>> {
        let stay = self.len().saturating_sub(count);
        if stay == 0 {
            self.as_ref().iter().for_each(f);
            let Set::Large(large) = mem::take(self) else { return None };
            return Some(large);
        }
        if stay.saturating_mul(5) > count {
            match self {
                Set::Listpack(bytes) | Set::Flat(bytes) => pop_from_listpack(bytes, count, draw, f),
                _ => {
                    for _ in 0..count {
                        self.pop(draw, f);
                    }
                }
            }
            return None;
        }
        let mut rest = match self {
            Set::Intset(_) => Set::new(),
            _ => Set::Listpack(listpack::create()),
        };
        if let Set::Large(_) = self {
            for _ in 0..stay {
                self.pop(draw, &mut |item| {
                    rest.add_item(item, limits);
                });
            }
            self.as_ref().iter().for_each(f);
        } else {
            let mut stays = Selection::new(stay, self.len());
            for item in self.as_ref().iter() {
                if stays.next(draw) {
                    rest.add_item(item, limits);
                } else {
                    f(item);
                }
            }
        }
        match mem::replace(self, rest) {
            Set::Large(large) => Some(large),
            _ => None,
        }
    }

    /// Converts an intset to a listpack, if that may take another member of `more` bytes. Returns whether it did.
    fn unpack(&mut self, more: usize, limits: &Limits) -> bool {
        let Set::Intset(bytes) = self else { return false };
        let set = Intset::new(bytes);
        let ends = [set.get(0), set.len().checked_sub(1).and_then(|last| set.get(last))];
        // No integer between these two has more digits, or takes more bytes, than both of them.
        let digits = ends.iter().flatten().map(|&number| Item::Int(number).len()).max().unwrap_or(0);
        let each = ends.iter().flatten().map(|&number| Item::Int(number).with_bytes(listpack::entry_size));
        let total = each.max().unwrap_or(0) * set.len() + listpack::EMPTY_BYTES + more;
        let fits = set.len() < limits.listpack_entries
            && more.max(digits) <= limits.listpack_value
            && total <= listpack::MOST_BYTES;
        if fits {
            let mut pack = listpack::create();
            set.iter().for_each(|number| listpack::push_back_int(&mut pack, number));
            *self = Set::Listpack(pack);
        }
        fits
    }

    /// Gives the set the encoding "hashtable", in a form that can take one more member.
    fn become_hashtable_for(&mut self, member: &[u8], limits: &Limits) {
        let (len, more) = (self.len() + 1, member.len());
        match self {
            Set::Intset(_) if flat::fits(len, &[], more, flat::MOST_BYTES, limits.listpack_entries) => {
                *self = flat_of(self.as_ref());
                self.become_hashtable_for(member, limits);
            }
            Set::Listpack(bytes) | Set::Flat(bytes)
                if flat::fits(len, bytes, more, flat::MOST_BYTES, limits.listpack_entries) =>
            {
                *self = Set::Flat(mem::take(bytes))
            }
            _ => self.enlarge(limits),
        }
    }

    /// Makes a large set flat if it has shrunk enough.
    #[inline]
    pub(crate) fn flatten_if_shrunk(&mut self) {
        let Set::Large(large) = self else { return };
        if large.may_be_flat && flat::has_shrunk(large.members.len(), || large.members.bytes()) {
            *self = flat_of(self.as_ref());
        }
    }

    /// Makes the set large.
    fn enlarge(&mut self, limits: &Limits) {
        if let Set::Large(_) = self {
            return;
        }
        let mut large = Box::new(LargeSet::new(limits));
        for item in self.as_ref().iter() {
            item.with_bytes(|member| large.members.add(member, &[]));
        }
        *self = Set::Large(large);
    }
}

/// Returns a flat set with the same members.
#[cold]
fn flat_of(set: SetRef<'_>) -> Set {
    let mut bytes = listpack::create();
    set.iter().for_each(|item| item.with_bytes(|member| listpack::push_back(&mut bytes, member)));
    Set::Flat(bytes)
}

/// Removes `count` random elements from a listpack and passes them to `f`.
fn pop_from_listpack(
    bytes: &mut Vec<u8>,
    count: usize,
    draw: &mut dyn FnMut() -> u64,
    f: &mut dyn FnMut(Item<'_>),
) {
    let pack = Listpack::new(bytes);
    let mut chosen = Selection::new(count, pack.len());
    let mut popped = Vec::with_capacity(count);
    let mut next = pack.first();
    while let Some(pos) = next {
        if chosen.next(draw) {
            f(pack.get(pos));
            popped.push(pos);
        }
        next = pack.next(pos);
    }
    // The last one is removed first, so that the places before it stay valid.
    for pos in popped.into_iter().rev() {
        listpack::remove(bytes, pos);
    }
}

impl<'a> SetRef<'a> {
    /// Returns the name that OBJECT ENCODING answers.
    pub fn encoding(self) -> &'static str {
        match self {
            SetRef::Intset(_) => "intset",
            SetRef::Listpack(_) => "listpack",
            SetRef::Flat(_) | SetRef::Large(_) => "hashtable",
        }
    }

    /// Returns the number of members.
    pub fn len(self) -> usize {
        match self {
            SetRef::Intset(bytes) => Intset::new(bytes).len(),
            SetRef::Listpack(bytes) | SetRef::Flat(bytes) => Listpack::new(bytes).len(),
            SetRef::Large(large) => large.members.len(),
        }
    }

    /// Returns whether there are no members.
    pub fn is_empty(self) -> bool {
        self.len() == 0
    }

    /// Returns whether this string is a member.
    pub fn contains(self, member: &[u8]) -> bool {
        match self {
            SetRef::Intset(bytes) => {
                parse_i64(member).is_some_and(|number| Intset::new(bytes).contains(number))
            }
            SetRef::Listpack(bytes) | SetRef::Flat(bytes) => {
                let pack = Listpack::new(bytes);
                pack.first().is_some_and(|first| pack.find(member, first, 1).is_some())
            }
            SetRef::Large(large) => large.members.contains(member),
        }
    }

    /// Returns whether this item is a member.
    pub fn contains_item(self, item: Item<'_>) -> bool {
        match (self, item) {
            (SetRef::Intset(bytes), Item::Int(number)) => Intset::new(bytes).contains(number),
            _ => item.with_bytes(|member| self.contains(member)),
        }
    }

    /// Panics unless the encoding is intact and has each member once.
    pub fn check_invariants(self) {
        match self {
            SetRef::Intset(bytes) => Intset::new(bytes).check_invariants(),
            SetRef::Listpack(bytes) => Listpack::new(bytes).check_groups(1),
            SetRef::Flat(bytes) => {
                Listpack::new(bytes).check_groups(1);
                assert!(
                    flat::fits(self.len(), bytes, 0, flat::MOST_BYTES, usize::MAX),
                    "too large to be flat"
                );
            }
            SetRef::Large(large) => large.check_invariants(),
        }
    }

    /// Prefetches what a look-up of these items will read, if the set is large enough for that to help.
    fn prefetch(self, items: &[Item<'_>], fetch: Fetch) {
        let SetRef::Large(large) = self else { return };
        if large.members.memory() > BEYOND_CACHE {
            let members = items.iter().filter_map(|item| match item {
                Item::Str(member) => Some(*member),
                Item::Int(_) => None,
            });
            large.members.prefetch(members, fetch);
        }
    }

    /// Returns all members, in the order of the encoding.
    pub fn iter(self) -> Iter<'a> {
        match self {
            SetRef::Intset(bytes) => Iter::Intset(Intset::new(bytes).iter()),
            SetRef::Listpack(bytes) | SetRef::Flat(bytes) => Iter::Listpack(Listpack::new(bytes).iter()),
            SetRef::Large(large) => Iter::Large(large.members.iter()),
        }
    }

    /// Returns a random member, each with the same probability.
    pub fn random(self, draw: &mut dyn FnMut() -> u64) -> Option<Item<'a>> {
        if self.is_empty() {
            return None;
        }
        match self {
            SetRef::Intset(bytes) => {
                let set = Intset::new(bytes);
                set.get(below(set.len(), draw)).map(Item::Int)
            }
            SetRef::Listpack(bytes) | SetRef::Flat(bytes) => {
                let pack = Listpack::new(bytes);
                pack.at(below(pack.len(), draw) as isize).map(|pos| pack.get(pos))
            }
            SetRef::Large(large) => large.members.random(draw).map(|(member, _)| Item::Str(member)),
        }
    }

    /// Passes `count` different random members to `f`, or all members if there are no more. Each choice has the same
    /// probability, and the order has no meaning.
    pub fn sample(self, count: usize, draw: &mut dyn FnMut() -> u64, f: &mut dyn FnMut(Item<'_>)) {
        if let SetRef::Large(large) = self {
            return large.members.sample(count, draw, &mut |member, _| f(Item::Str(member)));
        }
        let mut chosen = Selection::new(count, self.len());
        self.iter().filter(|_| chosen.next(draw)).for_each(f);
    }

    /// Passes about `count` members from a cursor on to `f`, and returns the next cursor, which is zero at the end. A
    /// small set is shown whole. A member that is there from the first call to the last is shown at least once.
    pub fn scan(self, cursor: u64, count: usize, f: &mut dyn FnMut(Item<'_>)) -> u64 {
        if let SetRef::Large(large) = self {
            return large.members.scan(cursor, count, &mut |member, _| f(Item::Str(member)));
        }
        self.iter().for_each(f);
        0
    }
}

/// The members of a set.
#[derive(Clone, Debug)]
pub enum Iter<'a> {
    /// The members of an intset.
    Intset(intset::Iter<'a>),
    /// The members of a listpack.
    Listpack(listpack::Iter<'a>),
    /// The members of a large set.
    Large(dict::Iter<'a>),
}

impl<'a> Iterator for Iter<'a> {
    type Item = Item<'a>;

    fn next(&mut self) -> Option<Item<'a>> {
        match self {
            Iter::Intset(numbers) => numbers.next().map(Item::Int),
            Iter::Listpack(items) => items.next(),
            Iter::Large(entries) => entries.next().map(|(member, _)| Item::Str(member)),
        }
    }
}
