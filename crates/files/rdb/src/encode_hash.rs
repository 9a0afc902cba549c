//! Writing a hash; the layouts are in `decode_hash.rs`.
//!
//! A hash without expiry times is written in a form that Redis 7.0 reads. For a hash with expiry times, Redis 7.4 and
//! Valkey 9 each have a form that the other refuses, and older servers have none.

use crate::value::kind;
use crate::write::{self, Writer};
use datatypes::hash::HashRef;

/// How the expiry times of a hash's fields are written.
#[derive(Clone, Copy)]
pub(crate) enum Times {
    /// The hash has none, or they are left out.
    Absent,
    /// As Redis does: counted from this time, which is the earliest.
    Since(u64),
    /// As Valkey does: behind each value.
    Behind,
}

pub(crate) fn kind_of(hash: HashRef<'_>, times: Times) -> u8 {
    match (hash, times) {
        (HashRef::Listpack(_), _) => kind::HASH_LISTPACK,
        (HashRef::ListpackEx(_), Times::Since(_)) => kind::HASH_EXPIRING_LISTPACK,
        (_, Times::Since(_)) => kind::HASH_EXPIRING,
        (_, Times::Behind) => kind::HASH_OF_VALKEY,
        (_, Times::Absent) => kind::HASH,
    }
}

/// Writes the time from which the expiry times of fields are counted, if the value has one. It comes first.
pub(crate) fn start(times: Times, into: &mut Vec<u8>) {
    if let Times::Since(earliest) = times {
        write::milliseconds(earliest as i64, into);
    }
}

/// Writes a field with its value. `expiry` looks up when it expires.
pub(crate) fn field(
    times: Times,
    field: &[u8],
    value: &[u8],
    expiry: impl Fn() -> Option<u64>,
    writer: &mut Writer,
    into: &mut Vec<u8>,
) {
    if let Times::Since(earliest) = times {
        write::length(expiry().map_or(0, |expiry| expiry - earliest + 1), into);
    }
    writer.string(field, into);
    writer.string(value, into);
    if let Times::Behind = times {
        write::milliseconds(expiry().map_or(-1, |expiry| expiry as i64), into);
    }
}
