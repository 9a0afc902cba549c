//! The native snapshot format of Ringslot, for fast restarts. RDB (`rdb`) is for exchange with Redis.
//!
//! ```text
//!     file      "RINGSLOT"  version 4  { frame }*        the first frame has facts, the last one counts
//!     frame     head  slots 2*n  checksum 4  contents    the first checksum covers head and slots
//!
//!                 cores               control thread                   cores
//!     write:      EntryWriter  --->   FileWriter --> file
//!     read:                           file --> FileReader   --->       EntryReader
//!                                     reads the heads alone            read the contents
//! ```
//!
//! The head of a frame says which hash slots its keys lie in. So one thread can send whole frames to the cores that
//! hold these slots, and needs no look at the keys. A frame that has slots of several cores is sent to each of them.
//! A core passes over keys of other cores in runs.
//!
//! 1. The contents are [`v1`] types, archived by `rkyv`. The version of the file tells which module has its types.
//!    These types never change: a new layout is a new module and a new version, and the old module stays for reading.
//!    Versions 2 and 3 only add kinds of values, and indexes. A file says the lowest version that has all its kinds, so older nodes read it if they can.
//! 2. A frame can be read alone, except that a large value may go on in later frames of the same writer. Frames of
//!    other writers may come in between.
//! 3. Checksums find accidents. The bytes may still be anything: they are read or refused ([`Corrupt`]), and never
//!    cause a panic or an allocation that is not justified by their length.
//! 4. The last frame tells how many frames and keys there are, so that a missing part is noticed.
//! 5. A file that is damaged is refused. [`Salvager`] finds what is good in it, for an operator.
//!
//! All functions take and return bytes. Not here: files, threads, and which part of a file is written when.

mod columns;
mod decode;
mod decode_extension;
mod decode_stream;
mod encode;
mod encode_stream;
mod entry_reader;
mod entry_writer;
mod error;
mod facts;
mod file_reader;
mod file_writer;
mod frame;
mod frame_writer;
mod salvage;
pub mod v1;

pub use entry_reader::{EntryReader, EntryRef};
pub use entry_writer::EntryWriter;
pub use error::Corrupt;
pub use facts::{Facts, Replication};
pub use file_reader::{FileReader, Piece};
pub use file_writer::FileWriter;
pub use frame::Frame;
pub use salvage::{Salvaged, Salvager};

/// The first bytes of a file.
pub const MAGIC: &[u8; 8] = b"RINGSLOT";
/// The version with which a file is begun. It follows the magic.
const VERSION: u32 = 1;
/// The version of a file that has a stream with producers.
const WITH_PRODUCERS: u32 = 2;
/// The version of a file that has a value of a further type or an index, and the newest one.
const WITH_EXTENSIONS: u32 = 3;
/// The length of the magic and the version.
const START: usize = MAGIC.len() + size_of::<u32>();
