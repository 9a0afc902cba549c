//! The errors in bytes that should be a value or a file.
//!
//! Clients get one of two texts, whatever the reason ([`Corrupt::in_footer`] tells which). The reason itself is for
//! logs, for tests and for authors of programs that write such bytes.

use crate::{Lack, ModuleId};

/// Why a payload or a file was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Corrupt {
    /// The footer has a version that we do not know, or there is no footer.
    #[error("version {0} is not known")]
    Version(u16),
    /// A file does not begin with "REDIS" and a version.
    #[error("this is no RDB file")]
    Magic,
    /// A file of Valkey 9.2 is compressed as a whole, with the header.
    #[error("the whole file is compressed")]
    Compressed,
    /// The checksum is wrong, or there is no room for one.
    #[error("the checksum is wrong")]
    Checksum,
    /// The bytes end inside a value.
    #[error("the bytes end inside the value")]
    Truncated,
    /// A file has the expiry or the usage of a key and then no key, or something else that does not belong between the
    /// entries of a part.
    #[error("something stands where a key should")]
    Stray,
    /// A value has a type that is not known.
    #[error("values of type {0} cannot be read")]
    Type(u8),
    /// A value has a type that this server does not have.
    #[error("the key {0}")]
    Lacking(Lack),
    /// A length begins with a byte that has no meaning there.
    #[error("byte {0:#04x} begins no length")]
    Length(u8),
    /// A string is longer than the limit.
    #[error("a string of {0} bytes is too long")]
    TooLong(u64),
    /// A compressed string does not give its announced length.
    #[error("a compressed string is broken")]
    Lzf,
    /// A score is not a number.
    #[error("a score is not a number")]
    Score,
    /// A collection has no elements. The reader of a file skips the key.
    #[error("the collection is empty")]
    Empty,
    /// A field or member occurs twice.
    #[error("an element occurs twice")]
    Duplicate,
    /// A list of pairs has an odd number of elements.
    #[error("pairs come in odd numbers")]
    Odd,
    /// Elements are not in the order that their encoding needs.
    #[error("elements are out of order")]
    Order,
    /// The sizes, links or entries of a ziplist contradict each other.
    #[error("a ziplist is broken")]
    Ziplist,
    /// The sizes or entries of a zipmap contradict each other.
    #[error("a zipmap is broken")]
    Zipmap,
    /// The sizes, links or entries of a listpack contradict each other.
    #[error("a listpack is broken")]
    Listpack,
    /// The width, count or order of an intset is wrong.
    #[error("an intset is broken")]
    Intset,
    /// A node of a list has an unknown kind.
    #[error("a list node of kind {0} is not known")]
    Container(u64),
    /// The expiry time of a field is impossible.
    #[error("a field's expiry is impossible")]
    Expiry,
    /// The field names that hashes share are not valid; the text says why.
    #[error("template of hashes: {0}")]
    Template(&'static str),
    /// A stream is not valid; the text says why.
    #[error("stream: {0}")]
    Stream(&'static str),
    /// The fields of a further type make no value; the text says why.
    #[error("a value of the type '{0}': {1}")]
    Module(ModuleId, &'static str),
}

impl Corrupt {
    /// Returns whether RESTORE answers "DUMP payload version or checksum are wrong". Otherwise it answers "Bad data
    /// format".
    pub fn in_footer(self) -> bool {
        matches!(self, Corrupt::Version(_) | Corrupt::Checksum)
    }
}
