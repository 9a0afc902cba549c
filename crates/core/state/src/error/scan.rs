//! The errors of CLUSTERSCAN, with Valkey's texts.

use super::{CommandError, QUOTED, first_bytes, fixed};

impl CommandError {
    /// The cursor is not one that a node makes.
    pub fn bad_cluster_cursor() -> CommandError {
        fixed("ERR Invalid cursor")
    }

    /// The cursor is in another slot than SLOT names.
    pub fn cursor_of_other_slot() -> CommandError {
        fixed("ERR Cursor slot mismatch with SLOT argument")
    }

    /// SLOT is given twice.
    pub fn slot_option_repeated() -> CommandError {
        fixed("ERR SLOT option can only be specified once")
    }

    /// TYPE names no type.
    pub fn unknown_type_name(name: &[u8]) -> CommandError {
        CommandError::Bytes([b"ERR unknown type name '", first_bytes(name, QUOTED), b"'"].concat())
    }

    /// The option is one of this other command.
    pub fn option_of_other_scan(option: &str, command: &str) -> CommandError {
        CommandError::Text(format!("ERR {option} option can only be used in {command}").into())
    }
}
