//! Values as bytes: the formats in which Redis stores and sends them.
//!
//! ```text
//!     file               whole keyspaces: files, and what a full synchronisation sends
//!     payload            DUMP and RESTORE: kind, value, footer
//!     encode   decode    a value, in steps
//!     walk               the order of a large value's elements, which native snapshots share
//!     module             the values of further types, such as JSON
//!     array              one of these types, for which Redis has a format of its own
//!     write    read      lengths, strings, doubles and times, the parts of values
//!     dump     crc64     the footer of payloads, and its checksum
//!     lzf                the compression of strings
//!     ziplist  zipmap    encodings of old versions, which are only read
//!     narrow             listpacks of two newer versions, likewise
//!     lack               what other servers have and this one does not
//! ```
//!
//! All functions take and return bytes; other crates read files and sockets. The bytes to read may be anything. They
//! are read or refused ([`Corrupt`]), and never cause a panic.

mod array;
mod blob;
pub mod crc64;
mod decode;
mod decode_hash;
mod decode_stream;
mod decode_string;
mod decode_template;
pub mod dump;
mod encode;
mod encode_hash;
mod encode_stream;
mod error;
mod family;
pub mod file;
mod lack;
mod limits;
pub mod lzf;
pub mod module;
mod narrow;
mod payload;
pub mod read;
mod value;
pub mod walk;
pub mod write;
pub mod ziplist;
pub mod zipmap;

pub use decode::Decoder;
pub use encode::Encoder;
pub use error::Corrupt;
pub use family::{FIRST_VALKEY_VERSION, Family};
pub use lack::Lack;
pub use limits::{Limits, MAX_STRING};
pub use module::ModuleId;
pub use payload::{Dump, Restore, dump, restore};
pub use value::{Newer, Value, ValueRef, kind};
