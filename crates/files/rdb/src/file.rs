//! RDB: whole keyspaces as one stream of bytes, for full synchronisations and dump.rdb.
//!
//! ```text
//!     "REDIS0010"  aux fields  [functions]        FileWriter, FileReader: the code at the socket or file
//!       { SELECTDB n  { entry }* }*               EntryWriter, EntryReader: the cores
//!     EOF  CRC-64 of everything before 8
//!
//!     entry:  [expiry time]  [idle time | frequency]  kind  key  value
//! ```
//!
//! There are two levels, so that the cores can write and read values in parallel. Between the levels, entries are sent
//! in *parts*, which begin with a SELECTDB of their own. The parts that the cores write may follow each other in any
//! order. When reading, the file level finds the key and the end of each entry without decoding its value, and sends
//! the entry to the home core of the key.
//!
//! 1. The version depends on the reader. Redis refuses a version above its own, and each type that it does not know.
//!    Version 10 is Redis 7.0, 11 is Redis 7.2 and Valkey up to 8, 12 is Redis 7.4, and 80 is Valkey 9, which
//!    refuses 12. Below 12 the expiry times of hash fields are left out.
//! 2. Input may come in pieces of any size, and is kept only until it can be used: a value that is not complete is
//!    decoded, or passed on, as its bytes come.
//! 3. Empty collections are skipped, as in Redis.
//! 4. A value that this server [has no type for](crate::Lack) is refused by the name of its type, or [left out](LeftOut) if
//!    the caller wants that.
//! 5. Hashes of Redis 8.10 may refer to templates with the names of their fields (`templates.rs`). The file level puts the
//!    names in place, so that each entry is complete.
//!
//! Versions 1 to 17 can be read, and "VALKEY080" and "VALKEY081" of Valkey 9, which has [other numbers](crate::Family) for
//! later types.

mod entry_reader;
mod entry_writer;
mod inspector;
mod item;
mod left_out;
mod reader;
mod skip;
mod slot_import;
mod templates;
mod writer;

pub use entry_reader::{Content, Entry, EntryReader, EntryRef};
pub use entry_writer::{
    ARRAYS, EntryWriter, FIELD_EXPIRY, PRODUCERS, Usage, holds_producers, write_database, write_family,
};
pub use inspector::{END_MARK, Inspector, Unreadable, may_be_end_mark};
pub use item::read_functions;
pub use left_out::{LeftOut, LeftOutKey};
pub use reader::{FileReader, Piece};
pub use slot_import::SlotImport;
pub use writer::{FileWriter, INDEX_FACT, Origin, header, write_function};

/// The codes between entries, and before their kinds.
mod opcode {
    /// Only in parts, never in files: the types of the entries are those of Valkey.
    pub const OF_VALKEY: u8 = 240;
    /// A length of Redis Enterprise: how the key was used.
    pub const USE_IN_ENTERPRISE: u8 = 107;
    /// A length of Redis Enterprise: a slot.
    pub const SLOT_IN_ENTERPRISE: u8 = 121;
    /// The next key is never evicted (Redis 8.12).
    pub const KEPT: u8 = 241;
    /// The names of the fields of hashes (Redis 8.10): a number, how many they are, and the names.
    pub const TEMPLATE: u8 = 242;
    /// What modules know about the next key (Redis 8.6).
    pub const METADATA: u8 = 243;
    /// Slots that are on their way to a node of Valkey 9.
    pub const SLOT_IMPORT: u8 = 243;
    /// Three lengths of Redis 7.4 and Valkey 9: a slot, the number of its keys, and how many of them expire.
    pub const SLOT: u8 = 244;
    /// The source of a library of functions.
    pub const FUNCTION: u8 = 245;
    /// Data of a module that belongs to no key.
    pub const MODULE: u8 = 247;
    /// How many seconds ago the key was used.
    pub const IDLE: u8 = 248;
    /// How often the key is used: a logarithmic counter of one byte.
    pub const FREQUENCY: u8 = 249;
    /// Two strings: a name and a value.
    pub const AUX: u8 = 250;
    /// Two lengths: the number of keys in the database, and how many of them expire.
    pub const SIZES: u8 = 251;
    /// When the key expires: unix milliseconds in 8 bytes.
    pub const EXPIRY_MS: u8 = 252;
    /// When the key expires: unix seconds in 4 bytes.
    pub const EXPIRY: u8 = 253;
    /// The database of the entries that follow.
    pub const DATABASE: u8 = 254;
    /// The end of the entries.
    pub const END: u8 = 255;
}
