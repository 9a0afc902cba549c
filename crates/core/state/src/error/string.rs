//! The errors of DELEX, MSETEX, INCREX and the comparisons of SET, with the texts of Redis 8.

use super::{CommandError, fixed};
use std::borrow::Cow;

impl CommandError {
    /// The digest of IFDEQ or IFDNE has the wrong length.
    pub fn digest_length() -> CommandError {
        fixed("ERR must be exactly 16 hexadecimal characters")
    }

    /// DELEX has a condition, and the key holds no string.
    pub fn condition_needs_string() -> CommandError {
        fixed("ERR Key should be of string type if conditions are specified")
    }

    /// The condition of DELEX is unknown.
    pub fn no_such_condition() -> CommandError {
        fixed("ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE")
    }

    /// The number of keys of MSETEX is not a positive integer of 32 bits.
    pub fn invalid_numkeys() -> CommandError {
        fixed("ERR invalid numkeys value")
    }

    /// MSETEX has fewer keys and values than its number says.
    pub fn too_few_pairs() -> CommandError {
        fixed("ERR wrong number of key-value pairs")
    }

    /// The increment or a bound of INCREX is not an integer.
    pub fn option_not_integer(name: &str) -> CommandError {
        CommandError::Text(Cow::Owned(format!("ERR {name} is not an integer or out of range")))
    }

    /// The increment or a bound of INCREX is not a float.
    pub fn option_not_float(name: &str) -> CommandError {
        CommandError::Text(Cow::Owned(format!("ERR {name} is not a valid float")))
    }

    /// The increment or the value of INCREX is infinite.
    pub fn infinite(name: &str) -> CommandError {
        CommandError::Text(Cow::Owned(format!("ERR {name} cannot be Infinity")))
    }

    /// The lower bound of INCREX is above the upper one.
    pub fn bounds_exchanged() -> CommandError {
        fixed("ERR LBOUND can't be greater than UBOUND")
    }

    /// INCREX has ENX and no time.
    pub fn enx_without_expiry() -> CommandError {
        fixed("ERR ENX flag requires an expiration")
    }

    /// The distance from an integer to the bound at which INCREX saturates does not fit in 64 bits.
    pub fn change_overflows() -> CommandError {
        fixed("ERR applied increment would overflow")
    }

    /// The distance from a float to the bound at which INCREX saturates is infinite.
    pub fn change_is_infinite() -> CommandError {
        fixed("ERR applied increment would be Infinity")
    }
}
