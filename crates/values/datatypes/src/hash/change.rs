//! Writing to a hash.
//!
//! Methods take the time, because an expired field counts as absent, and the limits if they may add something. The
//! order of triples in a listpackex is that of Redis 7.4: a field whose expiry changes is moved, and one whose value
//! changes stays in its place.

use super::expiry::Expiries;
use super::packed::{self, Packed};
use super::{Hash, HashRef, LargeHash, Limits, is_expired};
use crate::flat;
use crate::integer::Decimal;
use crate::listpack::{self, Pos};
use crate::long_double;

/// The latest possible expiry of a field, in unix milliseconds. Redis keeps the time in 48 bits.
pub const LATEST_EXPIRY: u64 = (1 << 48) - 2;

/// What happens to the expiry of a field whose value is set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SetExpiry {
    /// The field no longer expires.
    End,
    /// The expiry stays as it is.
    Keep,
    /// The field expires at this time, in Unix ms.
    At(u64),
}

/// The result of setting an expiry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExpirySet {
    /// There is no such field.
    NoField,
    /// The expiry is set.
    Set,
    /// The time has passed already, so the field was removed.
    Deleted,
}

/// The result of ending an expiry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Persisted {
    /// There is no such field.
    NoField,
    /// The field has no expiry.
    NoExpiry,
    /// The field no longer expires.
    Done,
}

/// Why a number was not increased.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IncrementError {
    /// The value is no integer.
    NotAnInteger,
    /// The sum does not fit into 64 bits.
    Overflow,
}

impl Default for Hash {
    fn default() -> Hash {
        Hash::new()
    }
}

impl Hash {
    /// Makes a hash without fields.
    pub fn new() -> Hash {
        Hash::Listpack(listpack::create())
    }

    /// Returns the hash to be read.
    pub fn as_ref(&self) -> HashRef<'_> {
        match self {
            Hash::Listpack(bytes) => HashRef::Listpack(bytes),
            Hash::ListpackEx(bytes) => HashRef::ListpackEx(bytes),
            Hash::Flat(bytes) => HashRef::Flat(bytes),
            Hash::FlatEx(bytes) => HashRef::FlatEx(bytes),
            Hash::Large(large) => HashRef::Large(large),
        }
    }

    /// Returns the number of fields, including those that have expired and are still there.
    pub fn len(&self) -> usize {
        self.as_ref().len()
    }

    /// Returns whether there are no fields.
    pub fn is_empty(&self) -> bool {
        self.as_ref().is_empty()
    }

    /// Makes the hash large if it could not hold these fields and values, given in turn, in a listpack. A command
    /// that sets several fields calls this once for all of them.
    pub fn prepare_for<'b>(&mut self, arguments: impl Iterator<Item = &'b [u8]>, limits: &Limits) {
        let (Hash::Listpack(bytes) | Hash::ListpackEx(bytes)) = &*self else { return };
        let (mut count, mut total, mut longest) = (0, 0, 0);
        for argument in arguments {
            count += 1;
            total += argument.len();
            longest = longest.max(argument.len());
        }
        let fits = count / 2 <= limits.listpack_entries
            && longest <= limits.listpack_value
            && listpack::safe_to_add(bytes, total);
        if !fits {
            self.become_hashtable(count / 2, longest, limits);
        }
    }

    /// Sets the value of a field. Returns whether the field is new.
    pub fn set(
        &mut self,
        field: &[u8],
        value: &[u8],
        expiry: SetExpiry,
        now_ms: u64,
        limits: &Limits,
    ) -> bool {
        let longest = field.len().max(value.len());
        if longest > limits.listpack_value {
            self.become_hashtable(1, longest, limits);
        }
        if let SetExpiry::At(_) = expiry {
            self.allow_expiries();
        }
        let new = match self {
            Hash::Large(large) => large.set(field, value, expiry, now_ms),
            Hash::Listpack(bytes) | Hash::Flat(bytes) => match Packed::pairs(bytes).find(field) {
                Some(pos) => {
                    let at = Packed::pairs(bytes).value_pos(pos);
                    listpack::replace(bytes, at, value);
                    false
                }
                None => {
                    listpack::push_back(bytes, field);
                    listpack::push_back(bytes, value);
                    true
                }
            },
            Hash::ListpackEx(bytes) | Hash::FlatEx(bytes) => {
                set_in_triples(bytes, field, value, expiry, now_ms)
            }
        };
        let is_too_large = match (self.flat_bytes(), &*self) {
            (Some(bytes), _) => !flat::fits(self.len(), bytes, 0, flat::MOST_BYTES, limits.listpack_entries),
            (None, Hash::Large(_)) => false,
            (None, _) => self.len() > limits.listpack_entries,
        };
        if is_too_large {
            self.enlarge(limits);
        }
        new
    }

    /// Removes a field. Returns whether it was there.
    pub fn remove(&mut self, field: &[u8], now_ms: u64) -> bool {
        if let Hash::Large(large) = self {
            return large.remove(field, now_ms);
        }
        let Some(pos) = self.find(field) else { return false };
        let was = self.as_ref().contains(field, now_ms);
        self.remove_at(pos);
        was
    }

    /// Adds `by` to the integer that a field holds, or to zero, and returns the sum. The field keeps its expiry.
    pub fn increment(
        &mut self,
        field: &[u8],
        by: i64,
        now_ms: u64,
        limits: &Limits,
    ) -> Result<i64, IncrementError> {
        let old = match self.as_ref().get(field, now_ms) {
            Some(value) => value.as_i64().ok_or(IncrementError::NotAnInteger)?,
            None => 0,
        };
        let sum = old.checked_add(by).ok_or(IncrementError::Overflow)?;
        self.set(field, Decimal::new(sum).as_bytes(), SetExpiry::Keep, now_ms, limits);
        Ok(sum)
    }

    /// Adds `by` to the float that a field holds, or to zero, and returns the sum as text. The field keeps its
    /// expiry.
    pub fn increment_float(
        &mut self,
        field: &[u8],
        by: &[u8],
        now_ms: u64,
        limits: &Limits,
    ) -> Result<Vec<u8>, long_double::IncrementError> {
        let sum = match self.as_ref().get(field, now_ms) {
            Some(value) => value.with_bytes(|value| long_double::increment_float(value, by))?,
            None => long_double::increment_float(b"0", by)?,
        };
        self.set(field, &sum, SetExpiry::Keep, now_ms, limits);
        Ok(sum)
    }

    /// Sets the expiry of a field.
    pub fn set_expiry(&mut self, field: &[u8], at_ms: u64, now_ms: u64) -> ExpirySet {
        if !self.as_ref().contains(field, now_ms) {
            return ExpirySet::NoField;
        }
        if at_ms <= now_ms {
            self.remove(field, now_ms);
            return ExpirySet::Deleted;
        }
        self.allow_expiries();
        self.move_expiry(field, Some(at_ms));
        ExpirySet::Set
    }

    /// Ends the expiry of a field.
    pub fn persist(&mut self, field: &[u8], now_ms: u64) -> Persisted {
        match self.as_ref().expiry(field, now_ms) {
            None => Persisted::NoField,
            Some(None) => Persisted::NoExpiry,
            Some(Some(_)) => {
                self.move_expiry(field, None);
                Persisted::Done
            }
        }
    }

    /// Removes up to `limit` expired fields, and passes their names to `f`. Returns how many they were.
    pub fn expire_fields(&mut self, now_ms: u64, limit: usize, f: &mut dyn FnMut(&[u8])) -> usize {
        for removed in 0..limit {
            if self.as_ref().next_expiry().is_none_or(|at| !is_expired(at, now_ms)) {
                return removed;
            }
            match self {
                Hash::Listpack(_) | Hash::Flat(_) => unreachable!("fields of a listpack do not expire"),
                Hash::ListpackEx(bytes) | Hash::FlatEx(bytes) => {
                    let packed = Packed::triples(bytes);
                    let first = packed.first().expect("a field expires");
                    packed.entry(first).field.with_bytes(&mut *f);
                    self.remove_at(first);
                }
                Hash::Large(large) => {
                    let expiries = large.expiries.as_ref().expect("a field expires");
                    let field = expiries.first_field().expect("a field expires").to_vec();
                    f(&field);
                    large.remove(&field, now_ms);
                }
            }
        }
        limit
    }

    /// Returns the place of a field in a small hash.
    fn find(&self, field: &[u8]) -> Option<Pos> {
        self.as_ref().packed().ok()?.find(field)
    }

    /// Removes a field from a small hash.
    fn remove_at(&mut self, pos: Pos) {
        match self {
            Hash::Listpack(bytes) | Hash::Flat(bytes) => packed::remove(bytes, pos, 2),
            Hash::ListpackEx(bytes) | Hash::FlatEx(bytes) => packed::remove(bytes, pos, 3),
            Hash::Large(_) => unreachable!("a large hash has no places"),
        }
    }

    /// Converts a listpack to a listpackex, in which fields can expire.
    fn allow_expiries(&mut self) {
        match self {
            Hash::Listpack(bytes) => *self = Hash::ListpackEx(packed::with_expiries(bytes)),
            Hash::Flat(bytes) => *self = Hash::FlatEx(packed::with_expiries(bytes)),
            _ => {}
        }
    }

    /// Changes the expiry of a field that is there.
    fn move_expiry(&mut self, field: &[u8], expiry: Option<u64>) {
        match self {
            Hash::Listpack(_) | Hash::Flat(_) => unreachable!("fields of a listpack do not expire"),
            Hash::ListpackEx(bytes) | Hash::FlatEx(bytes) => {
                let packed = Packed::triples(bytes);
                let pos = packed.find(field).expect("the field is there");
                let value = packed.entry(pos).value.to_bytes().into_owned();
                packed::remove(bytes, pos, 3);
                packed::insert_triple(bytes, field, &value, expiry);
            }
            Hash::Large(large) => large.set_expiry(field, expiry),
        }
    }

    /// Returns the bytes of a flat hash.
    #[inline]
    fn flat_bytes(&self) -> Option<&[u8]> {
        match self {
            Hash::Flat(bytes) | Hash::FlatEx(bytes) => Some(bytes),
            _ => None,
        }
    }

    /// Gives the hash the encoding "hashtable", before so many `fields` are set, whose strings have up to `longest` bytes.
    fn become_hashtable(&mut self, fields: usize, longest: usize, limits: &Limits) {
        if matches!(self, Hash::Large(_))
            || !flat::fits(fields.max(self.len()), &[], longest, flat::MOST_BYTES, limits.listpack_entries)
        {
            return self.enlarge(limits);
        }
        match self {
            Hash::Listpack(bytes) => *self = Hash::Flat(std::mem::take(bytes)),
            Hash::ListpackEx(bytes) => *self = Hash::FlatEx(std::mem::take(bytes)),
            _ => {}
        }
    }

    /// Makes a large hash flat if it has shrunk enough.
    #[inline]
    pub(crate) fn flatten_if_shrunk(&mut self) {
        match self {
            Hash::Large(large)
                if large.may_be_flat && flat::has_shrunk(large.fields.len(), || large.fields.bytes()) =>
            {
                *self = large.flattened()
            }
            _ => {}
        }
    }

    /// Makes the hash large.
    fn enlarge(&mut self, limits: &Limits) {
        if let Hash::Large(_) = self {
            return;
        }
        let mut large = Box::new(LargeHash::new(limits));
        for entry in self.as_ref().entries() {
            entry.field.with_bytes(|field| {
                entry.value.with_bytes(|value| large.fields.insert(field, value));
                large.set_expiry(field, entry.expiry);
            });
        }
        *self = Hash::Large(large);
    }
}

fn set_in_triples(bytes: &mut Vec<u8>, field: &[u8], value: &[u8], expiry: SetExpiry, now_ms: u64) -> bool {
    let packed = Packed::triples(bytes);
    let found = packed.find(field).map(|pos| (pos, packed.entry(pos)));
    let old = found.and_then(|(_, entry)| entry.expiry);
    let live = found.is_some_and(|(_, entry)| entry.is_live(now_ms));
    let new = match expiry {
        SetExpiry::End => None,
        SetExpiry::Keep => old.filter(|_| live),
        SetExpiry::At(at) => Some(at),
    };
    match found {
        Some((pos, _)) if old == new => {
            let at = packed.value_pos(pos);
            listpack::replace(bytes, at, value);
        }
        found => {
            if let Some((pos, _)) = found {
                packed::remove(bytes, pos, 3);
            }
            packed::insert_triple(bytes, field, value, new);
        }
    }
    !live
}

impl LargeHash {
    #[cold]
    fn flattened(&self) -> Hash {
        let mut bytes = listpack::create();
        if self.expiries.is_none() {
            self.fields
                .iter()
                .flat_map(<[_; 2]>::from)
                .for_each(|text| listpack::push_back(&mut bytes, text));
            return Hash::Flat(bytes);
        }
        for (field, value) in self.fields.iter() {
            packed::insert_triple(&mut bytes, field, value, self.expiry(field));
        }
        Hash::FlatEx(bytes)
    }

    /// Returns whether a field has expired. The field need not be there.
    fn is_overdue(&self, field: &[u8], now_ms: u64) -> bool {
        let expiries = self.overdue(now_ms);
        expiries.and_then(|expiries| expiries.get(field)).is_some_and(|at| is_expired(at, now_ms))
    }

    fn set(&mut self, field: &[u8], value: &[u8], expiry: SetExpiry, now_ms: u64) -> bool {
        let overdue = self.is_overdue(field, now_ms);
        let new = self.fields.insert(field, value) || overdue;
        match expiry {
            SetExpiry::At(at) => self.set_expiry(field, Some(at)),
            SetExpiry::Keep if !overdue => {}
            SetExpiry::Keep | SetExpiry::End => self.set_expiry(field, None),
        }
        new
    }

    pub(super) fn set_expiry(&mut self, field: &[u8], expiry: Option<u64>) {
        match (expiry, &mut self.expiries) {
            (Some(at), expiries) => {
                let seed = self.fields.seed();
                expiries.get_or_insert_with(|| Box::new(Expiries::new(seed))).set(field, at);
            }
            (None, Some(expiries)) => {
                expiries.remove(field);
                if expiries.is_empty() {
                    self.expiries = None;
                }
            }
            (None, None) => {}
        }
    }

    fn remove(&mut self, field: &[u8], now_ms: u64) -> bool {
        let overdue = self.is_overdue(field, now_ms);
        let was = self.fields.remove(field);
        self.set_expiry(field, None);
        was && !overdue
    }
}
