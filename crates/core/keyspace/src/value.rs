//! The values of keys, as callers store and read them.
//!
//! A small value lies in the record beside its key. A string above [`INLINE_MAX`] is an `Arc<Vec<u8>>` to
//! which the record points, so that a reply can send it without a copy and SET can keep the very buffer
//! that the network filled. A collection lies in the record while it has a compact encoding. After that
//! the record points to its large form.

use datatypes::collection::{Collection, Large, Parts};
use datatypes::extension::ExtensionRef;
use datatypes::hash::HashRef;
use datatypes::list::ListRef;
use datatypes::set::SetRef;
use datatypes::sorted_set::SortedSetRef;
use datatypes::stream::StreamRef;
use std::sync::Arc;

pub use datatypes::collection::ValueType;

/// The largest value that lies in its record, in bytes. Up to this size a copy is cheaper than a reply by
/// reference.
pub const INLINE_MAX: usize = 16 * 1024;

/// What OBJECT ENCODING must know of a string beside its bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum Form {
    /// "int" if it is a canonical 64-bit integer, else "embstr" up to 44 bytes, else "raw".
    #[default]
    Auto,
    /// "raw", whatever the bytes: APPEND and SETRANGE leave such strings.
    Raw,
    /// "embstr", even if the bytes are an integer: a float result such as `3`.
    Embstr,
}

/// A value to be stored.
#[derive(Clone, Debug)]
pub enum NewValue<'a> {
    /// A string, copied.
    Copy(&'a [u8], Form),
    /// A string in a buffer of its own. A buffer above [`INLINE_MAX`] is kept as it is.
    Shared(Arc<Vec<u8>>, Form),
    /// A small collection: its type, the number of its compact encoding, and its bytes.
    Compact(ValueType, u8, &'a [u8]),
    /// A large collection.
    Large(Large),
}

/// A value as it is read.
#[derive(Clone, Copy)]
pub enum ValueRef<'a> {
    /// A string.
    Str(StrRef<'a>),
    /// A list.
    List(ListRef<'a>),
    /// A set.
    Set(SetRef<'a>),
    /// A sorted set.
    SortedSet(SortedSetRef<'a>),
    /// A hash.
    Hash(HashRef<'a>),
    /// A stream.
    Stream(StreamRef<'a>),
    /// A value of a further type.
    Extension(ExtensionRef<'a>),
}

impl ValueRef<'_> {
    /// Returns a small collection: of this type, with the number of its compact encoding, and its bytes.
    #[inline(always)]
    pub(crate) fn of_compact(value_type: ValueType, form: u8, bytes: &[u8]) -> ValueRef<'_> {
        match value_type {
            ValueType::List => ValueRef::List(ListRef::from_compact(form, bytes)),
            ValueType::Set => ValueRef::Set(SetRef::from_compact(form, bytes)),
            ValueType::SortedSet => ValueRef::SortedSet(SortedSetRef::from_compact(form, bytes)),
            ValueType::Hash => ValueRef::Hash(HashRef::from_compact(form, bytes)),
            ValueType::Extension => ValueRef::Extension(ExtensionRef::Compact(form, bytes)),
            ValueType::String | ValueType::Stream => unreachable!("it has no compact form"),
        }
    }

    /// Returns the bytes of a string, or the elements of a list, set, sorted set or hash.
    pub(crate) fn length(self) -> Option<usize> {
        match self {
            ValueRef::Str(string) => Some(string.bytes.len()),
            ValueRef::List(list) => Some(list.len()),
            ValueRef::Set(set) => Some(set.len()),
            ValueRef::SortedSet(set) => Some(set.len()),
            ValueRef::Hash(hash) => Some(hash.len()),
            ValueRef::Stream(_) | ValueRef::Extension(_) => None,
        }
    }
}

/// A value of one type as it is read.
pub trait Readable<'a>: Sized {
    /// Returns the value if it has this type.
    fn of(value: ValueRef<'a>) -> Option<Self>;
}

macro_rules! readable {
    ($($name:ident($type:ty),)*) => {$(
        impl<'a> Readable<'a> for $type {
            #[inline]
            fn of(value: ValueRef<'a>) -> Option<$type> {
                match value {
                    ValueRef::$name(value) => Some(value),
                    _ => None,
                }
            }
        }
    )*};
}

readable! {
    Str(StrRef<'a>),
    List(ListRef<'a>),
    Set(SetRef<'a>),
    SortedSet(SortedSetRef<'a>),
    Hash(HashRef<'a>),
    Stream(StreamRef<'a>),
    Extension(ExtensionRef<'a>),
}

/// A string as it is read.
#[derive(Clone, Copy, Debug)]
pub struct StrRef<'a> {
    pub(crate) bytes: &'a [u8],
    pub(crate) shared: Option<&'a Arc<Vec<u8>>>,
    pub(crate) form: Form,
}

impl<'a> StrRef<'a> {
    /// Returns the bytes of the string.
    #[inline]
    pub fn bytes(self) -> &'a [u8] {
        self.bytes
    }

    /// Returns the buffer of a large string, for sending it without a copy.
    #[inline]
    pub fn shared(self) -> Option<&'a Arc<Vec<u8>>> {
        self.shared
    }

    /// Returns what OBJECT ENCODING must know.
    #[inline]
    pub fn form(self) -> Form {
        self.form
    }
}

/// The LFU counter of a new key.
pub(crate) const LFU_CREDIT: u32 = 5;

/// The 24 bits by which eviction chooses keys, as Redis keeps them: the second of the last access (LRU),
/// or its minute << 8 and a logarithmic counter (LFU).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct AccessClock(u32);

impl AccessClock {
    /// Makes a clock from a number, of which 24 bits are kept.
    #[inline]
    pub const fn new(bits: u32) -> AccessClock {
        AccessClock(bits & 0xFF_FFFF)
    }

    /// Returns the LRU clock at a time.
    #[inline]
    pub const fn lru(unix_ms: u64) -> AccessClock {
        AccessClock((unix_ms / 1000) as u32 & 0xFF_FFFF)
    }

    /// Returns the LFU clock of a new key. Its counter begins above zero, so that the key is not evicted
    /// before its second use.
    #[inline]
    pub const fn lfu(unix_ms: u64) -> AccessClock {
        AccessClock(AccessClock::minutes(unix_ms) << 8 | LFU_CREDIT)
    }

    const fn minutes(unix_ms: u64) -> u32 {
        (unix_ms / 60_000) as u32 & 0xFFFF
    }

    /// Returns the LFU counter at a time: it loses one for every `decay_minutes` since the last access,
    /// and nothing if these are 0.
    pub const fn frequency(self, unix_ms: u64, decay_minutes: u32) -> u32 {
        let (now, then) = (AccessClock::minutes(unix_ms), self.0 >> 8);
        // The minutes have 16 bits and start again at 0. Redis counts 65535 of them for a whole round.
        let passed = if now >= then { now - then } else { 0xFFFF - then + now };
        let counter = self.0 & 0xFF;
        match passed.checked_div(decay_minutes) {
            Some(lost) => counter.saturating_sub(lost),
            None => counter,
        }
    }

    /// Returns for how many seconds the key has not been used, if this is an LRU clock. The clock starts again after half a
    /// year.
    pub const fn idle_seconds(self, unix_ms: u64) -> u32 {
        AccessClock::lru(unix_ms).0.wrapping_sub(self.0) & 0xFF_FFFF
    }

    /// Returns for how many minutes the key has not been used, if this is an LFU clock.
    pub const fn idle_minutes(self, unix_ms: u64) -> u32 {
        AccessClock::minutes(unix_ms).wrapping_sub(self.0 >> 8) & 0xFFFF
    }

    /// Returns the LFU clock after one more access. The higher the counter is, the less likely it grows.
    /// `random` is any number, all equally likely.
    pub fn lfu_accessed(self, unix_ms: u64, log_factor: u32, decay_minutes: u32, random: u64) -> AccessClock {
        let counter = self.frequency(unix_ms, decay_minutes);
        let above = f64::from(counter.saturating_sub(LFU_CREDIT));
        let chance = 1.0 / (above * f64::from(log_factor) + 1.0);
        // The top 53 bits make a number below one.
        let grows = counter < 255 && (random >> 11) as f64 / (1u64 << 53) as f64 <= chance;
        AccessClock(AccessClock::minutes(unix_ms) << 8 | (counter + u32::from(grows)))
    }

    /// Returns the 24 bits.
    #[inline]
    pub const fn get(self) -> u32 {
        self.0
    }
}

/// A value that was taken out of the keyspace, with its expiry and clock.
#[derive(Clone, Debug)]
pub struct OwnedRecord {
    /// The value.
    pub value: OwnedValue,
    /// The time at which the key expires, in unix ms.
    pub expiry: Option<u64>,
    /// The access clock.
    pub clock: AccessClock,
}

/// A value that lies under no key.
#[derive(Clone, Debug)]
pub enum OwnedValue {
    /// A small string.
    Inline(Vec<u8>, Form),
    /// A large string.
    Shared(Arc<Vec<u8>>, Form),
    /// A small collection: its type, the number of its compact encoding, and its bytes.
    Compact(ValueType, u8, Vec<u8>),
    /// A large collection.
    Large(Large),
}

impl OwnedValue {
    /// Returns the value in the form in which it can be stored. The bytes of a small value go to `bytes`,
    /// from which the result borrows.
    pub fn into_new(self, bytes: &mut Vec<u8>) -> NewValue<'_> {
        match self {
            OwnedValue::Inline(own, form) => {
                *bytes = own;
                NewValue::Copy(bytes, form)
            }
            OwnedValue::Shared(buffer, form) => NewValue::Shared(buffer, form),
            OwnedValue::Compact(value_type, form, own) => {
                *bytes = own;
                NewValue::Compact(value_type, form, bytes)
            }
            OwnedValue::Large(large) => NewValue::Large(large),
        }
    }

    /// Returns the value in the form in which it can be read.
    pub fn as_ref(&self) -> ValueRef<'_> {
        match self {
            OwnedValue::Inline(bytes, form) => ValueRef::Str(StrRef { bytes, shared: None, form: *form }),
            OwnedValue::Shared(buffer, form) => {
                ValueRef::Str(StrRef { bytes: buffer, shared: Some(buffer), form: *form })
            }
            OwnedValue::Compact(value_type, form, bytes) => ValueRef::of_compact(*value_type, *form, bytes),
            OwnedValue::Large(large) => match large {
                Large::List(list) => ValueRef::List(ListRef::Large(list)),
                Large::Set(set) => ValueRef::Set(SetRef::Large(set)),
                Large::SortedSet(set) => ValueRef::SortedSet(SortedSetRef::Large(set)),
                Large::Hash(hash) => ValueRef::Hash(HashRef::Large(hash)),
                Large::Stream(stream) => ValueRef::Stream(StreamRef::Large(stream)),
                Large::Extension(boxed) => ValueRef::Extension(ExtensionRef::Large(boxed)),
            },
        }
    }

    /// Makes a value from a collection of any type.
    pub fn of(collection: impl Collection) -> OwnedValue {
        fn stored<T: Collection>(collection: T) -> OwnedValue {
            match collection.into_parts() {
                Parts::Compact(form, bytes) => OwnedValue::Compact(T::TYPE, form, bytes),
                Parts::Large(large) => OwnedValue::Large(large),
            }
        }
        stored(collection)
    }
}

/// Whether an insertion found a value under its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Replaced {
    /// The key was not there.
    New,
    /// The key was there, and its value is gone.
    Old,
}

/// How far a bounded piece of work came.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct Progress {
    /// Steps that were used.
    pub steps: usize,
    /// How many of these steps of active expiry tell nothing of how many keys are due: they have met a key of which nothing expires, or
    /// have recoded a value.
    pub neutral: usize,
    /// Keys removed or records moved.
    pub changed: usize,
    /// Whether there is nothing more to do for the moment. Otherwise the caller should call again.
    pub done: bool,
}
