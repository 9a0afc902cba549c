//! Reading the parts of RDB values (lengths, strings, doubles, times) from bytes that may be anything.
//!
//! ```text
//!     00nnnnnn                     a length or count of 6 bits
//!     01nnnnnn nnnnnnnn            of 14 bits, big-endian like the next two
//!     10000000 + 4 bytes           of 32 bits
//!     10000001 + 8 bytes           of 64 bits
//!     11000000 + 1 byte            a string that is the text of this integer
//!     11000001 + 2, 11000010 + 4   the same, little-endian
//!     11000011 length length ...   a string compressed by LZF: compressed length, length, bytes
//! ```
//!
//! 1. Every method fails rather than read beyond the end. After a failure the position has no meaning: the caller drops
//!    the reader, or calls [`Reader::set_position`].
//! 2. A length may be false. No memory is reserved for it before it is compared with the bytes that are left.
//! 3. If more bytes are still to come, [`missing`](Reader::missing) tells after [`Corrupt::Truncated`] how many are
//!    needed at least. Before they are there, it is of no use to try again.

use crate::Corrupt;
use crate::lzf;
use crate::narrow;
use std::borrow::Cow;

/// Bytes, and how many of them have been read.
pub struct Reader<'a> {
    bytes: &'a [u8],
    at: usize,
    max_string: usize,
    missing: usize,
    expanded: usize,
}

/// The form of a string, which its prefix tells.
pub(crate) enum StringForm {
    /// This many bytes, unchanged.
    Uncompressed(usize),
    /// The text of an integer, which has this many bytes.
    Integer(usize),
    /// This many compressed bytes, and how many they give.
    Compressed(usize, usize),
}

/// The meaning of the first byte: a length, or a special form of a string.
enum Prefix {
    Length(u64),
    Special(u8),
}

impl<'a> Reader<'a> {
    /// Returns a reader at the front of `bytes`. A string longer than `max_string` is an error.
    pub fn new(bytes: &'a [u8], max_string: usize) -> Reader<'a> {
        Reader { bytes, at: 0, max_string, missing: 0, expanded: 0 }
    }

    /// Returns how many more bytes are needed at least. Call this after [`Corrupt::Truncated`].
    pub fn missing(&self) -> usize {
        self.missing
    }

    /// Returns the error for input that needs this many more bytes.
    pub(crate) fn truncated(&mut self, missing: usize) -> Corrupt {
        self.missing = missing;
        Corrupt::Truncated
    }

    /// Returns how many bytes compressed strings have given so far.
    pub(crate) fn expanded(&self) -> usize {
        self.expanded
    }

    /// Counts bytes that a compressed string has given outside of this reader.
    pub(crate) fn note_expanded(&mut self, bytes: usize) {
        self.expanded += bytes;
    }

    /// Returns how many bytes have been read.
    pub fn position(&self) -> usize {
        self.at
    }

    /// Goes back to a position that [`position`](Self::position) has returned.
    pub fn set_position(&mut self, at: usize) {
        self.at = at.min(self.bytes.len());
    }

    /// Returns all bytes that have been read.
    pub(crate) fn taken(&self) -> &'a [u8] {
        &self.bytes[..self.at]
    }

    /// Returns how many bytes are left.
    pub fn remaining(&self) -> usize {
        self.bytes.len() - self.at
    }

    /// Reads this many bytes.
    pub fn take(&mut self, count: usize) -> Result<&'a [u8], Corrupt> {
        let Some(taken) = self.bytes[self.at..].get(..count) else {
            return Err(self.truncated(count - self.remaining()));
        };
        self.at += count;
        Ok(taken)
    }

    /// Reads `N` bytes as an array.
    pub fn array<const N: usize>(&mut self) -> Result<[u8; N], Corrupt> {
        self.take(N).map(|bytes| bytes.try_into().expect("so many were taken"))
    }

    /// Reads one byte.
    pub fn byte(&mut self) -> Result<u8, Corrupt> {
        self.array().map(|[byte]| byte)
    }

    /// Reads a length or count.
    pub fn length(&mut self) -> Result<u64, Corrupt> {
        match self.prefix()? {
            Prefix::Length(length) => Ok(length),
            Prefix::Special(kind) => Err(Corrupt::Length(0xc0 | kind)),
        }
    }

    /// Reads a string. It is borrowed if the input has it unchanged.
    pub fn string(&mut self) -> Result<Cow<'a, [u8]>, Corrupt> {
        let number = match self.string_form()? {
            StringForm::Uncompressed(length) => return self.take(length).map(Cow::Borrowed),
            StringForm::Integer(1) => i64::from(i8::from_le_bytes(self.array()?)),
            StringForm::Integer(2) => i64::from(i16::from_le_bytes(self.array()?)),
            StringForm::Integer(_) => i64::from(i32::from_le_bytes(self.array()?)),
            StringForm::Compressed(compressed, length) => {
                let input = self.take(compressed)?;
                let mut output = Vec::new();
                if !lzf::decompress(input, length, &mut output) {
                    return Err(Corrupt::Lzf);
                }
                self.expanded += length;
                return Ok(Cow::Owned(output));
            }
        };
        Ok(Cow::Owned(number.to_string().into_bytes()))
    }

    /// Reads a string that should be a listpack. Its contents are not checked.
    pub(crate) fn listpack(&mut self) -> Result<Cow<'a, [u8]>, Corrupt> {
        self.string().map(narrow::widen)
    }

    /// Reads the prefix of a string.
    pub(crate) fn string_form(&mut self) -> Result<StringForm, Corrupt> {
        Ok(match self.prefix()? {
            Prefix::Length(length) => StringForm::Uncompressed(self.string_length(length)?),
            Prefix::Special(kind @ 0..=2) => StringForm::Integer(1 << kind),
            Prefix::Special(3) => {
                let (compressed, length) = (self.length()?, self.length()?);
                StringForm::Compressed(self.string_length(compressed)?, self.string_length(length)?)
            }
            Prefix::Special(other) => return Err(Corrupt::Length(0xc0 | other)),
        })
    }

    /// Reads a double in its binary form.
    pub fn binary_double(&mut self) -> Result<f64, Corrupt> {
        self.array().map(f64::from_le_bytes)
    }

    /// Reads a double that is written as text, as old versions do.
    pub fn text_double(&mut self) -> Result<f64, Corrupt> {
        match self.byte()? {
            253 => Ok(f64::NAN),
            254 => Ok(f64::INFINITY),
            255 => Ok(f64::NEG_INFINITY),
            length => {
                let text = self.take(usize::from(length))?;
                let text = std::str::from_utf8(text).map_err(|_| Corrupt::Score)?;
                text.trim().parse().map_err(|_| Corrupt::Score)
            }
        }
    }

    /// Reads a time in milliseconds.
    pub fn milliseconds(&mut self) -> Result<i64, Corrupt> {
        self.array().map(i64::from_le_bytes)
    }

    fn prefix(&mut self) -> Result<Prefix, Corrupt> {
        let first = self.byte()?;
        let low = first & 0x3f;
        Ok(match first >> 6 {
            0 => Prefix::Length(u64::from(low)),
            1 => Prefix::Length(u64::from(low) << 8 | u64::from(self.byte()?)),
            2 if first == 0x80 => Prefix::Length(u64::from(u32::from_be_bytes(self.array()?))),
            2 if first == 0x81 => Prefix::Length(u64::from_be_bytes(self.array()?)),
            2 => return Err(Corrupt::Length(first)),
            _ => Prefix::Special(low),
        })
    }

    fn string_length(&self, length: u64) -> Result<usize, Corrupt> {
        usize::try_from(length)
            .ok()
            .filter(|&length| length <= self.max_string)
            .ok_or(Corrupt::TooLong(length))
    }
}
