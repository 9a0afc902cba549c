//! The errors of the commands on JSON documents.

use super::{CommandError, first_bytes, fixed};
use std::borrow::Cow;

/// The most bytes of a path that an error quotes.
const QUOTED: usize = 128;

impl From<::json::Error> for CommandError {
    fn from(error: ::json::Error) -> CommandError {
        CommandError::Text(Cow::Owned(format!("ERR {error}")))
    }
}

impl CommandError {
    /// The command needs a document, and there is no key.
    pub fn no_document() -> CommandError {
        fixed("ERR could not perform this operation on a key that doesn't exist")
    }

    /// A value is to be set below the root of a document that is not there.
    pub fn not_at_root() -> CommandError {
        fixed("ERR new objects must be created at the root")
    }

    /// A value is to be set at an index that has no element.
    pub fn beyond_json_array() -> CommandError {
        fixed("ERR array index out of range")
    }

    /// A value is to be set by a path that has no match, and does not name one place.
    pub fn no_static_path() -> CommandError {
        fixed("ERR wrong static path")
    }

    /// A path that has to match does not.
    pub fn no_such_path(path: &[u8]) -> CommandError {
        let path = String::from_utf8_lossy(first_bytes(path, QUOTED));
        CommandError::Text(Cow::Owned(format!("ERR Path '{path}' does not exist")))
    }

    /// An old path of JSON.TOGGLE selects no boolean. Clients look for the last three words.
    pub fn not_a_bool(path: &[u8]) -> CommandError {
        let path = String::from_utf8_lossy(first_bytes(path, QUOTED));
        CommandError::Text(Cow::Owned(format!("ERR Path '{path}' is not a bool")))
    }

    /// A value of a document, or an argument, has another type than the command needs.
    pub fn wrong_json_type(expected: &str, found: ::json::Type) -> CommandError {
        let found = found.name();
        CommandError::Text(Cow::Owned(format!(
            "WRONGTYPE wrong type of path value - expected {expected} but found {found}"
        )))
    }

    /// A JSON command has an option of Redis that is not supported.
    pub fn unsupported_json_option(option: &str) -> CommandError {
        CommandError::Text(Cow::Owned(format!("ERR the option {option} of JSON commands is not supported")))
    }
}
