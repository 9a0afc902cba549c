//! The errors of commands that wait, with Redis's texts.

use super::{CommandError, fixed};

impl CommandError {
    /// The timeout in seconds is not a number.
    pub fn timeout_not_float() -> CommandError {
        fixed("ERR timeout is not a float or out of range")
    }

    /// The node has become a replica while the client waited.
    pub fn no_longer_primary() -> CommandError {
        CommandError::NoLongerPrimary
    }

    /// CLIENT UNBLOCK with ERROR has ended the wait.
    pub fn unblocked() -> CommandError {
        CommandError::Unblocked
    }
}
