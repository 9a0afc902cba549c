//! Keys as commands that make them again on another server: the snapshot of an atomic slot migration.
//!
//! | value | commands |
//! |---|---|
//! | strings of one slot without expiry | MSET, for many of them |
//! | a string that expires | SET with PXAT |
//! | a collection | RESTORE with ABSTTL and REPLACE, then HPEXPIREAT for fields that expire |
//! | a huge value | UNLINK, its [pieces](super::pieces), HPEXPIREAT, PEXPIREAT |
//!
//! Redis and Valkey refuse each other's payloads of hashes whose fields expire. Both know HPEXPIREAT.

use super::pieces::{Each, Pieces};
use super::portable::expiry_commands;
use rdb::{Dump, ValueRef};
use resp::{format_integer, write_bulk, write_command};
use slot::Slot;

/// The version of payloads: the highest that Redis and Valkey share.
const VERSION: u16 = 11;
/// The most strings of an MSET, and about its most bytes.
const STRINGS: usize = 128;
const STRING_BYTES: usize = 16 << 10;

/// Calls `each` with the commands that give a key this value, whatever it had. A payload has at most this version.
pub(super) fn whole(key: &[u8], expiry: Option<u64>, value: ValueRef<'_>, version: u16, each: Each<'_>) {
    // A time of 0 would mean none.
    let at = format_integer(expiry.map_or(0, |at| at.max(1) as i64));
    match value {
        ValueRef::String(text) if expiry.is_none() => each(&[b"SET", key, text]),
        ValueRef::String(text) => each(&[b"SET", key, text, b"PXAT", &at]),
        _ => {
            let (mut dump, mut payload) = (Dump::new(version).without_field_expiry(), Vec::new());
            while !dump.step(value, usize::MAX, &mut payload) {}
            each(&[b"RESTORE", key, &at, &payload, b"ABSTTL", b"REPLACE"]);
            let mut cursor = Some(0);
            while let Some(from) = cursor {
                cursor = field_times(key, value, from, each);
            }
        }
    }
}

/// Calls `each` with the commands that let some fields expire. Returns the cursor at which to go on, if there is one.
fn field_times(key: &[u8], value: ValueRef<'_>, cursor: u64, each: Each<'_>) -> Option<u64> {
    match value {
        ValueRef::Hash(hash) if hash.next_expiry().is_some() => expiry_commands(key, hash, cursor, each),
        _ => None,
    }
}

/// Writes keys as commands.
#[derive(Default)]
pub struct CommandWriter {
    /// The database that the receiver has selected.
    db: Option<u16>,
    /// Whether the next value is written in pieces.
    is_huge: bool,
    strings: Strings,
    huge: Option<Huge>,
}

/// The arguments of an MSET that is not written yet.
#[derive(Default)]
struct Strings {
    place: Option<(u16, Slot)>,
    count: usize,
    bytes: Vec<u8>,
}

/// A value that is being written in pieces.
struct Huge {
    key: Vec<u8>,
    expiry: Option<u64>,
    pieces: Pieces,
    /// When all pieces are written, the cursor of the fields whose times come next.
    times: Option<u64>,
}

impl CommandWriter {
    /// Sets whether the next value is too large for one command.
    pub fn set_huge(&mut self, is_huge: bool) {
        self.is_huge = is_huge;
    }

    /// Begins a key: writes everything except a value that takes several steps.
    pub fn begin(
        &mut self,
        db: u16,
        key: &[u8],
        expiry: Option<u64>,
        value: ValueRef<'_>,
        into: &mut Vec<u8>,
    ) {
        match value {
            _ if self.is_huge => {
                self.select(db, into);
                write_command(into, [b"UNLINK", key]);
                self.huge = Some(Huge { key: key.to_vec(), expiry, pieces: Pieces::default(), times: None });
            }
            ValueRef::String(text) if expiry.is_none() => {
                let (place, strings) = (Some((db, slot::slot_of(key))), &self.strings);
                if strings.place != place || strings.count >= STRINGS || strings.bytes.len() >= STRING_BYTES {
                    self.finish(into);
                }
                (self.strings.place, self.strings.count) = (place, self.strings.count + 1);
                write_bulk(&mut self.strings.bytes, key);
                write_bulk(&mut self.strings.bytes, text);
            }
            _ => {
                self.select(db, into);
                whole(key, expiry, value, VERSION, &mut |command| write_command(into, command));
            }
        }
    }

    /// Writes the next piece of the value. Returns whether the key is complete.
    pub fn step(&mut self, value: ValueRef<'_>, into: &mut Vec<u8>) -> bool {
        let Some(Huge { key, expiry, pieces, times }) = &mut self.huge else { return true };
        let each: Each<'_> = &mut |command| write_command(into, command);
        let Some(cursor) = *times else {
            *times = pieces.step(key, value, each).then_some(0);
            return false;
        };
        *times = field_times(key, value, cursor, each);
        if times.is_some() {
            return false;
        }
        if let Some(at) = *expiry {
            each(&[b"PEXPIREAT", key, &format_integer(at as i64)]);
        }
        self.huge = None;
        true
    }

    /// Begins a part: commands of other writers may stand before it.
    pub fn begin_part(&mut self) {
        self.db = None;
    }

    /// Appends the strings that were kept back.
    pub fn finish(&mut self, into: &mut Vec<u8>) {
        let Some((db, _)) = self.strings.place.take() else { return };
        self.select(db, into);
        let arguments = 1 + 2 * std::mem::take(&mut self.strings.count);
        into.extend_from_slice(format!("*{arguments}\r\n$4\r\nMSET\r\n").as_bytes());
        into.append(&mut self.strings.bytes);
    }

    fn select(&mut self, db: u16, into: &mut Vec<u8>) {
        if self.db.replace(db) != Some(db) {
            write_command(into, [&b"SELECT"[..], &format_integer(db.into())]);
        }
    }
}
