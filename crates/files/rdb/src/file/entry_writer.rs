//! Writing entries, in parts.

use super::opcode;
use crate::dump::COMMON_VERSION;
use crate::encode::Encoder;
use crate::value::ValueRef;
use crate::write::{self, Writer};
use crate::{FIRST_VALKEY_VERSION, Family};

/// The first version that has expiry times for the fields of hashes.
pub const FIELD_EXPIRY: u16 = 12;
/// The first version that has the producers of streams: that of Redis 8.6.
pub const PRODUCERS: u16 = 13;
/// The first version that has arrays: that of Redis 8.8. That server also reads them in a file of an older version.
pub const ARRAYS: u16 = 14;

/// Returns whether entries for readers of this version have the producers of streams.
pub fn holds_producers(version: u16) -> bool {
    (PRODUCERS..FIRST_VALKEY_VERSION).contains(&version)
}

/// How a key was used, for eviction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Usage {
    /// The usage is not known.
    Unknown,
    /// The key was used this many seconds ago.
    Idle(u64),
    /// The key is used this often, by the logarithmic counter.
    Frequency(u8),
}

/// Writes whose types the entries of a part have. This comes first in the part.
pub fn write_family(family: Family, into: &mut Vec<u8>) {
    if family == Family::Valkey {
        into.push(opcode::OF_VALKEY);
    }
}

/// Writes the database of the entries that follow.
pub fn write_database(database: u64, into: &mut Vec<u8>) {
    into.push(opcode::DATABASE);
    write::length(database, into);
}

/// Writes entries, each of them in steps.
pub struct EntryWriter {
    encoder: Encoder,
    names: Writer,
    database: Option<u16>,
}

impl EntryWriter {
    /// Returns a writer for readers of this version, which is at least 10.
    pub fn new(version: u16) -> EntryWriter {
        let encoder = Encoder::new(version.max(COMMON_VERSION));
        let encoder = if version < FIELD_EXPIRY { encoder.without_field_expiry() } else { encoder };
        let encoder = if holds_producers(version) { encoder } else { encoder.without_producers() };
        EntryWriter { encoder, names: Writer::new(), database: None }
    }

    /// Sets whether strings in values are compressed from now on. It takes time, so it should be off when a client
    /// waits for the entry.
    pub fn set_compresses(&mut self, compresses: bool) {
        self.encoder.set_compresses(compresses);
    }

    /// Begins a part. Its first entry will tell the database.
    pub fn begin_part(&mut self) {
        self.database = None;
    }

    /// Begins an entry: writes everything except the value. `expiry` is in unix milliseconds.
    pub fn begin(
        &mut self,
        database: u16,
        key: &[u8],
        expiry: Option<u64>,
        usage: Usage,
        value: ValueRef<'_>,
        into: &mut Vec<u8>,
    ) {
        if self.database != Some(database) {
            self.database = Some(database);
            write_database(database.into(), into);
        }
        if let Some(at) = expiry {
            into.push(opcode::EXPIRY_MS);
            write::milliseconds(i64::try_from(at).unwrap_or(i64::MAX), into);
        }
        match usage {
            Usage::Unknown => (),
            Usage::Idle(seconds) => {
                into.push(opcode::IDLE);
                write::length(seconds, into);
            }
            Usage::Frequency(counter) => into.extend_from_slice(&[opcode::FREQUENCY, counter]),
        }
        self.encoder.reset();
        into.push(self.encoder.number(value));
        self.names.string(key, into);
    }

    /// Appends about `budget` bytes of the value. Returns whether the value is complete. The value must be the same at
    /// each step.
    pub fn step(&mut self, value: ValueRef<'_>, budget: usize, into: &mut Vec<u8>) -> bool {
        self.encoder.step(value, budget, into)
    }
}
