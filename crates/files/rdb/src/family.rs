//! The two families of servers that write RDB.
//!
//! Up to type 21 and version 11 (Redis 7.2, Valkey 8) their formats are the same. Later types have numbers with two meanings, so
//! a reader has to know who has written the value: from the header of a file, or the footer of a payload.

use crate::dump::NEWEST_VERSION;
use crate::value::kind;

/// The first version of Valkey that is not one of Redis, too. It is that of Valkey 9.0 and 9.1, and the one that we write
/// for Valkey.
pub const FIRST_VALKEY_VERSION: u16 = 80;
/// The highest version of Valkey that we read. It is that of Valkey 9.2.
pub(crate) const NEWEST_VALKEY_VERSION: u16 = 81;

/// A family of servers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Family {
    /// Redis, and Valkey up to 8.
    #[default]
    Redis,
    /// Valkey since 9.
    Valkey,
}

impl Family {
    /// Returns whose version this is in the header of a file or the footer of a payload, if it can be read.
    pub(crate) fn of_version(version: u16) -> Option<Family> {
        match version {
            ..=NEWEST_VERSION => Some(Family::Redis),
            FIRST_VALKEY_VERSION..=NEWEST_VALKEY_VERSION => Some(Family::Valkey),
            _ => None,
        }
    }

    /// Returns the [`kind`] of a type that has this number in the family. The kind may be unknown: decoders refuse it.
    pub(crate) fn kind(self, number: u8) -> u8 {
        match self {
            Family::Valkey if number > kind::STREAM_3 => kind::OF_VALKEY | number,
            _ => number,
        }
    }
}
