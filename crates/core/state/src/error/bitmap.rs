//! The errors of the bitmap and HyperLogLog commands, with Redis's texts.

use super::{CommandError, fixed};
use datatypes::hyperloglog::{Corrupted, Fault};
use std::borrow::Cow;

impl CommandError {
    /// The offset is not an integer, negative, or too large for `proto-max-bulk-len`.
    pub fn bad_bit_offset() -> CommandError {
        fixed("ERR bit offset is not an integer or out of range")
    }

    /// The bit that SETBIT shall write is neither 0 nor 1.
    pub fn bad_bit() -> CommandError {
        fixed("ERR bit is not an integer or out of range")
    }

    /// The bit that BITPOS shall find is an integer, but neither 0 nor 1.
    pub fn no_such_bit() -> CommandError {
        fixed("ERR The bit argument must be 1 or 0.")
    }

    /// BITOP NOT has several source keys.
    pub fn not_of_several() -> CommandError {
        fixed("ERR BITOP NOT must be called with a single source key.")
    }

    /// BITOP DIFF, DIFF1 or ANDOR has only one source key.
    pub fn needs_two_sources(operation: &[u8]) -> CommandError {
        let name = operation.to_ascii_uppercase();
        CommandError::Bytes(
            [b"ERR BITOP ", &name[..], b" must be called with at least two source keys."].concat(),
        )
    }

    /// BITFIELD has an unknown type.
    pub fn bad_bitfield_type() -> CommandError {
        fixed(
            "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.",
        )
    }

    /// BITFIELD has an unknown kind of OVERFLOW.
    pub fn bad_overflow() -> CommandError {
        fixed("ERR Invalid OVERFLOW type specified")
    }

    /// BITFIELD_RO has an operation that writes.
    pub fn bitfield_only_reads() -> CommandError {
        fixed("ERR BITFIELD_RO only supports the GET subcommand")
    }

    /// The string does not begin as a HyperLogLog does.
    pub fn not_a_hyperloglog() -> CommandError {
        fixed("WRONGTYPE Key is not a valid HyperLogLog string value.")
    }

    /// The key of PFDEBUG does not exist.
    pub fn no_key_to_debug() -> CommandError {
        fixed("ERR The specified key does not exist")
    }

    /// PFDEBUG DECODE has a value with the dense encoding.
    pub fn not_sparse() -> CommandError {
        fixed("ERR HLL encoding is not sparse")
    }

    /// PFDEBUG has an unknown subcommand.
    pub fn unknown_pfdebug(sub: &[u8]) -> CommandError {
        let sub = super::first_bytes(sub, usize::MAX);
        CommandError::Bytes([b"ERR Unknown PFDEBUG subcommand '", sub, b"'"].concat())
    }

    /// PFSELFTEST has found a fault.
    pub fn self_test_failed(fault: &Fault) -> CommandError {
        CommandError::Text(Cow::Owned(format!("ERR TESTFAILED {fault}")))
    }
}

impl From<Corrupted> for CommandError {
    fn from(_: Corrupted) -> CommandError {
        fixed("INVALIDOBJ Corrupted HLL object detected")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_are_those_of_redis() {
        let bitfield = "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported \
                        but i64 is.";
        let fault = Fault::Register { register: 1, given: 2, has: 3 };
        for (error, line) in [
            (CommandError::bad_bit_offset(), "ERR bit offset is not an integer or out of range"),
            (CommandError::bad_bit(), "ERR bit is not an integer or out of range"),
            (CommandError::no_such_bit(), "ERR The bit argument must be 1 or 0."),
            (CommandError::not_of_several(), "ERR BITOP NOT must be called with a single source key."),
            (CommandError::bad_bitfield_type(), bitfield),
            (CommandError::bad_overflow(), "ERR Invalid OVERFLOW type specified"),
            (CommandError::bitfield_only_reads(), "ERR BITFIELD_RO only supports the GET subcommand"),
            (CommandError::not_a_hyperloglog(), "WRONGTYPE Key is not a valid HyperLogLog string value."),
            (CommandError::no_key_to_debug(), "ERR The specified key does not exist"),
            (CommandError::not_sparse(), "ERR HLL encoding is not sparse"),
            (CommandError::unknown_pfdebug(b"x\0y"), "ERR Unknown PFDEBUG subcommand 'x'"),
            (CommandError::self_test_failed(&fault), "ERR TESTFAILED Register 1 should be 2 but is 3"),
            (Corrupted.into(), "INVALIDOBJ Corrupted HLL object detected"),
        ] {
            assert_eq!(error.to_string(), line);
        }
    }
}
