//! Hashes: fields with values, some of which expire at a given time.
//!
//! ```text
//!     listpack     field, value, field, value, ...
//!     listpackex   field, value, expiry, ...     as Redis 7.4 writes it: the expiry in Unix ms, 0 for none
//!     hashtable    a dict of fields to values, and for fields that expire an index by time (`expiry.rs`);
//!                  or, while it is small, the bytes of a listpack or listpackex (`flat.rs`)
//!
//!     listpack --a field gets an expiry--> listpackex
//!        |                                     |
//!        +--more than hash-max-listpack-entries, or a string above hash-max-listpack-value--> hashtable
//! ```
//!
//! 1. A hash changes its encoding exactly where Redis does (7.2; 7.4 for listpackex), and never back.
//! 2. In a listpackex, fields that expire stand first, in the order of their expiries. So the next expiry is that of
//!    the first field.
//! 3. A field has expired when its expiry lies before now. Reads do not show it, and writes treat it as absent. But
//!    it is still there and counts in [`HashRef::len`] until [`Hash::expire_fields`] or a write removes it.
//! 4. Setting the value of a field ends its expiry, unless [`SetExpiry::Keep`] is given.
//!
//! Writing is in `change.rs`, random fields are in `random.rs`, and the pairs and triples of a listpack are in `packed.rs`. Not here: keys, replies,
//! the clock, and what happens to a hash without fields.

mod change;
mod expiry;
mod packed;
mod random;
#[cfg(test)]
mod tests;

use crate::dict::{self, Dict};
use crate::flat;
use crate::footprint::allocated;
use crate::listpack::{self, Item, Listpack};
use crate::repack::Repacking;
pub use change::{ExpirySet, IncrementError, LATEST_EXPIRY, Persisted, SetExpiry};
use expiry::Expiries;
use packed::Packed;
pub use random::Draws;
use std::mem;

/// The limits up to which a hash has a compact encoding.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The greatest number of fields in a listpack: hash-max-listpack-entries.
    pub listpack_entries: usize,
    /// The greatest length of a field or value in a listpack, in bytes: hash-max-listpack-value.
    pub listpack_value: usize,
    /// The secret of the node, which seeds the dicts of large hashes.
    pub hash_seed: u64,
}

impl Limits {
    /// Returns the limits of a configuration that does not mention them.
    pub fn with_seed(hash_seed: u64) -> Limits {
        Limits { listpack_entries: 512, listpack_value: 64, hash_seed }
    }
}

/// A large hash.
#[derive(Clone, Debug)]
pub struct LargeHash {
    fields: Dict,
    /// The expiries of the fields that have one; `None` if no field has one.
    expiries: Option<Box<Expiries>>,
    may_be_flat: bool,
}

impl LargeHash {
    fn new(limits: &Limits) -> LargeHash {
        let may_be_flat = flat::is_allowed(limits.listpack_entries);
        LargeHash { fields: Dict::new(limits.hash_seed), expiries: None, may_be_flat }
    }

    /// Returns the fields with their values.
    pub fn dict(&self) -> &Dict {
        &self.fields
    }

    /// Returns the bytes of heap that the hash takes, itself included.
    pub fn memory(&self) -> usize {
        let expiries = self.expiries.as_ref().map_or(0, |expiries| expiries.memory());
        allocated(mem::size_of::<LargeHash>()) + self.fields.memory() + expiries
    }

    /// Moves the blocks that lie in sparse pages.
    pub fn repack(&mut self, repacking: &mut Repacking) {
        repacking.parts(2, |part, repacking| match part {
            0 => self.fields.repack(repacking),
            _ => self.expiries.iter_mut().for_each(|expiries| expiries.repack(repacking)),
        });
    }

    /// Frees about `steps` pieces of the hash. Returns whether nothing is left.
    pub fn dismantle(&mut self, steps: usize) -> bool {
        match &mut self.expiries {
            Some(expiries) => {
                if expiries.dismantle(steps) {
                    self.expiries = None;
                }
                false
            }
            None => self.fields.dismantle(steps),
        }
    }

    /// Panics unless the dict and the expiries are intact, and each expiry belongs to a field.
    pub fn check_invariants(&self) {
        self.fields.check_invariants();
        self.expiries.iter().for_each(|expiries| expiries.check_invariants(&self.fields));
    }

    /// Returns the expiry of a field.
    fn expiry(&self, field: &[u8]) -> Option<u64> {
        self.expiries.as_ref().and_then(|expiries| expiries.get(field))
    }

    /// Returns the expiries if a field has expired and is still there. Only then must each field be looked up in
    /// them.
    fn overdue(&self, now_ms: u64) -> Option<&Expiries> {
        let expiries = self.expiries.as_deref()?;
        expiries.first().is_some_and(|first| is_expired(first, now_ms)).then_some(expiries)
    }
}

/// Returns whether a field that expires at `at_ms` has expired.
fn is_expired(at_ms: u64, now_ms: u64) -> bool {
    at_ms < now_ms
}

/// A hash to be changed.
#[derive(Clone, Debug)]
pub enum Hash {
    /// A few fields.
    Listpack(Vec<u8>),
    /// A few fields, some of which may expire.
    ListpackEx(Vec<u8>),
    /// A hashtable in the bytes of a listpack.
    Flat(Vec<u8>),
    /// A hashtable in the bytes of a listpackex.
    FlatEx(Vec<u8>),
    /// Any fields.
    Large(Box<LargeHash>),
}

/// A hash to be read.
#[derive(Clone, Copy, Debug)]
pub enum HashRef<'a> {
    /// A few fields.
    Listpack(&'a [u8]),
    /// A few fields, some of which may expire.
    ListpackEx(&'a [u8]),
    /// A hashtable in the bytes of a listpack.
    Flat(&'a [u8]),
    /// A hashtable in the bytes of a listpackex.
    FlatEx(&'a [u8]),
    /// Any fields.
    Large(&'a LargeHash),
}

/// A field as it is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry<'a> {
    /// The name of the field.
    pub field: Item<'a>,
    /// The value of the field.
    pub value: Item<'a>,
    /// The time at which the field expires, in Unix ms.
    pub expiry: Option<u64>,
}

impl Entry<'_> {
    fn is_live(&self, now_ms: u64) -> bool {
        self.expiry.is_none_or(|at| !is_expired(at, now_ms))
    }
}

impl<'a> HashRef<'a> {
    /// Returns the name that OBJECT ENCODING answers.
    pub fn encoding(self) -> &'static str {
        match self {
            HashRef::Listpack(_) => "listpack",
            HashRef::ListpackEx(_) => "listpackex",
            HashRef::Flat(_) | HashRef::FlatEx(_) | HashRef::Large(_) => "hashtable",
        }
    }

    /// Returns the number of fields, including those that have expired and are still there.
    pub fn len(self) -> usize {
        match self.packed() {
            Ok(packed) => packed.len(),
            Err(large) => large.fields.len(),
        }
    }

    /// Returns the number of fields that have not expired, or `most` if there are more. It looks at no further ones.
    pub fn live_len(self, most: usize, now_ms: u64) -> usize {
        match self.next_expiry().is_some_and(|at| is_expired(at, now_ms)) {
            true => self.iter(now_ms).take(most).count(),
            false => self.len().min(most),
        }
    }

    /// Returns whether there are no fields.
    pub fn is_empty(self) -> bool {
        self.len() == 0
    }

    /// Returns the value of a field.
    pub fn get(self, field: &[u8], now_ms: u64) -> Option<Item<'a>> {
        match self.packed() {
            Ok(packed) => {
                let entry = packed.entry(packed.find(field)?);
                entry.is_live(now_ms).then_some(entry.value)
            }
            Err(large) => {
                let value = large.fields.get(field)?;
                if let Some(expiries) = large.overdue(now_ms)
                    && expiries.get(field).is_some_and(|at| is_expired(at, now_ms))
                {
                    return None;
                }
                Some(Item::Str(value))
            }
        }
    }

    /// Returns whether a field is there.
    pub fn contains(self, field: &[u8], now_ms: u64) -> bool {
        self.get(field, now_ms).is_some()
    }

    /// Returns the expiry of a field: `None` if there is no such field, and `Some(None)` if it does not expire.
    pub fn expiry(self, field: &[u8], now_ms: u64) -> Option<Option<u64>> {
        self.get(field, now_ms)?;
        match self.packed() {
            Ok(packed) => Some(packed.entry(packed.find(field)?).expiry),
            Err(large) => Some(large.expiry(field)),
        }
    }

    /// Returns the earliest expiry of all fields, which may lie in the past.
    pub fn next_expiry(self) -> Option<u64> {
        match self {
            HashRef::Listpack(_) | HashRef::Flat(_) => None,
            HashRef::ListpackEx(bytes) | HashRef::FlatEx(bytes) => {
                let packed = Packed::triples(bytes);
                packed.entry(packed.first()?).expiry
            }
            HashRef::Large(large) => large.expiries.as_ref()?.first(),
        }
    }

    /// Returns all fields as they are stored, including expired ones, in the order of the encoding.
    pub fn entries(self) -> Entries<'a> {
        Entries(match self {
            HashRef::Listpack(bytes) | HashRef::Flat(bytes) => Source::Pairs(Listpack::new(bytes).iter()),
            HashRef::ListpackEx(bytes) | HashRef::FlatEx(bytes) => {
                Source::Triples(Listpack::new(bytes).iter())
            }
            HashRef::Large(large) => Source::Large(large.fields.iter(), large.expiries.as_deref()),
        })
    }

    /// Returns all fields with their values, in the order of the encoding.
    pub fn iter(self, now_ms: u64) -> impl Iterator<Item = (Item<'a>, Item<'a>)> {
        let entries = match self {
            // If no field has expired, the expiries need not be looked at.
            HashRef::Large(large) => Entries(Source::Large(large.fields.iter(), large.overdue(now_ms))),
            _ => self.entries(),
        };
        entries.filter(move |entry| entry.is_live(now_ms)).map(|entry| (entry.field, entry.value))
    }

    /// Passes about `count` fields with their values from a cursor on to `f`, and returns the next cursor, which is
    /// zero at the end. A small hash is shown whole. A field that is there from the first call to the last is shown
    /// at least once.
    pub fn scan(self, cursor: u64, count: usize, now_ms: u64, f: &mut dyn FnMut(Item<'_>, Item<'_>)) -> u64 {
        let HashRef::Large(large) = self else {
            self.iter(now_ms).for_each(|(field, value)| f(field, value));
            return 0;
        };
        let expiries = large.overdue(now_ms);
        large.fields.scan(cursor, count, &mut |field, value| {
            let expiry = expiries.and_then(|expiries| expiries.get(field));
            if expiry.is_none_or(|at| !is_expired(at, now_ms)) {
                f(Item::Str(field), Item::Str(value));
            }
        })
    }

    /// Panics unless the encoding is intact, has each field once, and has the expiries in order.
    pub fn check_invariants(self) {
        match self.packed() {
            Ok(packed) => packed.check_invariants(),
            Err(large) => large.check_invariants(),
        }
        if let HashRef::Flat(bytes) | HashRef::FlatEx(bytes) = self {
            assert!(flat::fits(self.len(), bytes, 0, flat::MOST_BYTES, usize::MAX), "too large to be flat");
        }
    }

    fn packed(self) -> Result<Packed<'a>, &'a LargeHash> {
        match self {
            HashRef::Listpack(bytes) | HashRef::Flat(bytes) => Ok(Packed::pairs(bytes)),
            HashRef::ListpackEx(bytes) | HashRef::FlatEx(bytes) => Ok(Packed::triples(bytes)),
            HashRef::Large(large) => Err(large),
        }
    }
}

/// The fields of a hash as they are stored.
#[derive(Clone, Debug)]
pub struct Entries<'a>(Source<'a>);

#[derive(Clone, Debug)]
enum Source<'a> {
    Pairs(listpack::Iter<'a>),
    Triples(listpack::Iter<'a>),
    /// The entries of the dict, and the expiries if they must be looked at.
    Large(dict::Iter<'a>, Option<&'a Expiries>),
}

impl<'a> Iterator for Entries<'a> {
    type Item = Entry<'a>;

    fn next(&mut self) -> Option<Entry<'a>> {
        match &mut self.0 {
            Source::Pairs(items) => Some(Entry { field: items.next()?, value: items.next()?, expiry: None }),
            Source::Triples(items) => {
                let (field, value) = (items.next()?, items.next()?);
                Some(Entry { field, value, expiry: packed::expiry_of(items.next()?) })
            }
            Source::Large(entries, expiries) => {
                let (field, value) = entries.next()?;
                let expiry = expiries.and_then(|expiries| expiries.get(field));
                Some(Entry { field: Item::Str(field), value: Item::Str(value), expiry })
            }
        }
    }
}
