//! The errors of persistence, with Redis's texts.

use super::{CommandError, fixed, reason};
use std::io;

/// Why clients may not write: what they write could not be kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskFault {
    /// The last snapshot failed, and `stop-writes-on-bgsave-error` is set.
    Snapshot,
    /// The journal cannot be written. The number is the error of the operating system.
    Journal(i32),
}

impl CommandError {
    /// SAVE and BGSAVE: a snapshot is being written.
    pub fn save_in_progress() -> CommandError {
        fixed("ERR Background save already in progress")
    }

    /// BGSAVE: the journal is being rewritten.
    pub fn save_behind_rewrite() -> CommandError {
        fixed(
            "ERR Another child process is active (AOF?): can't BGSAVE right now. Use BGSAVE SCHEDULE in order to \
             schedule a BGSAVE whenever possible.",
        )
    }

    /// SAVE: the file could not be written. The log says why.
    pub fn save_failed() -> CommandError {
        fixed("ERR")
    }

    /// BGSAVE CANCEL: there is nothing to cancel.
    pub fn no_save() -> CommandError {
        fixed("ERR Background saving is currently not in progress or scheduled")
    }

    /// BGREWRITEAOF: the journal is being rewritten.
    pub fn rewrite_in_progress() -> CommandError {
        fixed("ERR Background append only file rewriting already in progress")
    }

    /// SHUTDOWN: the last snapshot could not be written, so the node goes on.
    pub fn shutdown_failed() -> CommandError {
        fixed("ERR Errors trying to SHUTDOWN. Check logs.")
    }

    /// DEBUG RELOAD and DEBUG LOADAOF: the file could not be written or loaded. The log says why.
    pub fn reload_failed() -> CommandError {
        fixed("ERR Error trying to load the RDB dump, check server logs.")
    }

    /// DEBUG RELOAD and DEBUG LOADAOF could take committed writes back.
    pub fn reload_in_sync_commit() -> CommandError {
        fixed("ERR Data cannot be loaded again while sync commit is on")
    }

    /// The reply to PING while writes wait for a disk that hangs.
    pub fn disk_stalls() -> CommandError {
        fixed("MISCONF Errors writing to the AOF file: the disk does not answer")
    }

    /// The change of a CLUSTER command is in force, and a restart would lose it.
    pub fn nodes_conf_not_saved(error: &io::Error) -> CommandError {
        CommandError::Text(format!("ERR error saving the cluster node config: {}", reason(error)).into())
    }

    /// Clients may not write, because nothing of it would be kept.
    pub fn disk_fault(fault: DiskFault) -> CommandError {
        let DiskFault::Journal(number) = fault else {
            return fixed(
                "MISCONF Redis is configured to save RDB snapshots, but it's currently unable to persist to disk. \
                 Commands that may modify the data set are disabled, because this instance is configured to report \
                 errors during writes if RDB snapshotting fails (stop-writes-on-bgsave-error option). Please check the \
                 Redis logs for details about the RDB error.",
            );
        };
        CommandError::Text(
            format!(
                "MISCONF Errors writing to the AOF file: {}",
                reason(&io::Error::from_raw_os_error(number))
            )
            .into(),
        )
    }
}
