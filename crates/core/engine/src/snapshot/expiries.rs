//! When fields of hashes expire, for replicas whose snapshot has no room for that.
//!
//! Only Redis 7.4 and Valkey 9 and later read such times in a file, and Redis 7.4 cannot be told from older versions. So
//! a replica that is not known to read them gets the hash without times, and the times as
//! HPEXPIREAT in the stream. One that does not know the command gets no such snapshot.
//!
//! 1. The commands are logged in the turn that writes the hash, before any that changes it. So the replica has the same
//!    fields when they come.
//! 2. They wait with the stream while the snapshot is sent. [`MOST`] bounds them, because all replicas and the AOF get
//!    them. Beyond that the full sync is given up, or the replica would keep fields for ever.

use super::writer::SnapshotFormat;
use commands::dump::portable::expiry_commands;
use commands::write_command;
use keyspace::ValueRef;

/// Bytes of commands for one snapshot and slice. The slices of a core share what they have left.
const MOST: usize = 16 << 20;

/// Commands that are still to be logged.
#[derive(Default)]
pub(super) struct Expiries {
    /// With their databases.
    commands: Vec<(u16, Vec<u8>)>,
    /// How many more bytes there may be.
    left: usize,
    is_exhausted: bool,
}

impl Expiries {
    /// Returns the bytes that a slice may log for a snapshot of this format, whose replicas read the log as well or do not.
    pub fn allowance(format: SnapshotFormat, is_log_read: bool) -> usize {
        let has_no_room = matches!(format, SnapshotFormat::Rdb(version) if version < rdb::file::FIELD_EXPIRY);
        if is_log_read && has_no_room { MOST } else { 0 }
    }

    /// Adds the allowance of a slice that has come.
    pub fn add_allowance(&mut self, bytes: usize) {
        self.left += bytes;
    }

    /// Takes out the allowance of a slice that leaves, while so many unfinished ones stay.
    pub fn split_allowance(&mut self, staying: usize) -> usize {
        let bytes = self.left / (staying + 1);
        // No allowance at all would mean that the slice needs none.
        let least = self.left.min(1);
        self.left -= bytes;
        bytes.max(least)
    }

    /// Notes all fields of a value that expire.
    pub fn note(&mut self, db: u16, key: &[u8], value: ValueRef<'_>) {
        let mut cursor = 0;
        while let Some(next) = self.note_some(db, key, value, cursor) {
            cursor = next;
        }
    }

    /// Notes some fields of a value that expire. From where to go on; nothing at the end, or where none expires.
    pub fn note_some(&mut self, db: u16, key: &[u8], value: ValueRef<'_>, cursor: u64) -> Option<u64> {
        let ValueRef::Hash(hash) = value else { return None };
        if self.left == 0 || hash.next_expiry().is_none() {
            return None;
        }
        expiry_commands(key, hash, cursor, &mut |words| {
            let mut command = Vec::new();
            write_command(&mut command, words);
            self.left = self.left.saturating_sub(command.len());
            self.is_exhausted |= self.left == 0;
            self.commands.push((db, command));
        })
    }

    /// Returns whether the allowance is used up, so that times may be missing.
    pub fn is_exhausted(&self) -> bool {
        self.is_exhausted
    }

    /// Takes the commands that were noted since the last call.
    pub fn take(&mut self) -> Vec<(u16, Vec<u8>)> {
        std::mem::take(&mut self.commands)
    }
}
