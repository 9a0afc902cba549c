//! Decoding the entries of a part, in steps.
//!
//! The reader takes ownership of the bytes. It frees them as it decodes their entries, even if a value is not complete
//! yet.

use super::Unreadable;
use super::entry_writer::Usage;
use super::item::{self, Item, Property};
use crate::read::{Reader, StringForm};
use crate::value::{Value, kind};
use crate::{Corrupt, Decoder, Family, Limits};
use std::ops::Range;

/// How many bytes of the budget an entry costs in addition to its value, for storing the key.
const ENTRY_COST: usize = 64;

/// A key with its value.
pub struct Entry<'a> {
    /// The database of the key.
    pub database: u64,
    /// The name of the key.
    pub key: &'a [u8],
    /// When the key expires, in unix milliseconds.
    pub expiry: Option<u64>,
    /// How the key was used.
    pub usage: Usage,
    /// The value of the key.
    pub value: Value,
}

/// A value, which is borrowed if it is a string that the input has unchanged.
pub enum Content<'a> {
    /// A string.
    String(&'a [u8]),
    /// Any other value, or a string that was compressed or cut.
    Value(Value),
}

/// A key with its value, which may be borrowed.
pub struct EntryRef<'a> {
    /// The database of the key.
    pub database: u64,
    /// The name of the key.
    pub key: &'a [u8],
    /// When the key expires, in unix milliseconds.
    pub expiry: Option<u64>,
    /// How the key was used.
    pub usage: Usage,
    /// The value of the key.
    pub value: Content<'a>,
}

/// A value that was found.
enum Found {
    /// A string, which lies here in the bytes.
    Text(Range<usize>),
    Value(Value),
}

/// The part of an entry before its value.
struct Head {
    family: Family,
    database: u64,
    key: Vec<u8>,
    expiry: Option<u64>,
    usage: Usage,
}

/// Reads the entries of parts.
pub struct EntryReader {
    bytes: Vec<u8>,
    /// How many of the `bytes` are read.
    at: usize,
    /// How many more bytes are needed at least before it makes sense to continue.
    missing: usize,
    head: Head,
    /// The decoder of the value that belongs to `head`.
    decoder: Option<Decoder>,
}

impl EntryReader {
    /// Returns a reader at the beginning of a part.
    pub fn new() -> EntryReader {
        EntryReader {
            bytes: Vec::new(),
            at: 0,
            missing: 0,
            head: Head {
                family: Family::Redis,
                database: 0,
                key: Vec::new(),
                expiry: None,
                usage: Usage::Unknown,
            },
            decoder: None,
        }
    }

    /// Adds bytes: another part, or the rest of an entry.
    pub fn feed(&mut self, bytes: Vec<u8>) {
        self.missing = self.missing.saturating_sub(bytes.len());
        if self.at == self.bytes.len() {
            self.bytes = bytes;
        } else {
            self.bytes.drain(..self.at);
            self.bytes.extend_from_slice(&bytes);
        }
        self.at = 0;
    }

    /// Returns whether all bytes have been read and the last entry is complete.
    pub fn is_between_entries(&self) -> bool {
        self.decoder.is_none() && self.at == self.bytes.len()
    }

    /// Returns the next entry. Returns `None` if the budget is used up (it is then 0), or if more bytes are needed. A
    /// step reads about `budget` bytes. Empty collections are skipped. After an error the reader must not be used
    /// again.
    pub fn next_entry(&mut self, limits: &Limits, budget: &mut usize) -> Result<Option<Entry<'_>>, Corrupt> {
        let entry = self.next_borrowed(limits, budget)?;
        Ok(entry.map(|EntryRef { database, key, expiry, usage, value }| {
            let value = match value {
                Content::String(text) => Value::String(text.to_vec()),
                Content::Value(value) => value,
            };
            Entry { database, key, expiry, usage, value }
        }))
    }

    /// Does the same as [`next_entry`](Self::next_entry) without memory of its own for each string.
    #[inline]
    pub fn next_borrowed(
        &mut self,
        limits: &Limits,
        budget: &mut usize,
    ) -> Result<Option<EntryRef<'_>>, Corrupt> {
        let Some(found) = self.find(limits, budget)? else { return Ok(None) };
        let value = match found {
            Found::Text(range) => Content::String(&self.bytes[range]),
            Found::Value(value) => Content::Value(value),
        };
        let Head { database, key, expiry, usage, .. } = &self.head;
        Ok(Some(EntryRef { database: *database, key, expiry: *expiry, usage: *usage, value }))
    }

    /// Returns the last error with its key, if it was found in a value.
    pub fn explain(&self, reason: Corrupt) -> Option<Unreadable> {
        let what = match reason {
            Corrupt::Lacking(lack) => lack.to_string(),
            _ => format!("is damaged: {reason}"),
        };
        let key = String::from_utf8_lossy(&self.head.key).into_owned();
        self.decoder.is_some().then_some(Unreadable::Key { database: self.head.database, key, what })
    }

    /// Reads until an entry is complete, whose key is then in `head`.
    fn find(&mut self, limits: &Limits, budget: &mut usize) -> Result<Option<Found>, Corrupt> {
        while *budget > 0 && self.missing == 0 {
            let mut input = Reader::new(&self.bytes[self.at..], limits.string_bytes);
            let result = match &mut self.decoder {
                Some(decoder) => {
                    decoder.step(&mut input, limits, budget).map(|value| value.map(Found::Value))
                }
                None => match self.head.read(&mut input) {
                    Ok(kind) => {
                        let text = if kind == kind::STRING { whole_text(&mut input) } else { None };
                        *budget = budget.saturating_sub(input.position() + ENTRY_COST);
                        match text {
                            Some(text) => Ok(Some(Found::Text(self.at + text.start..self.at + text.end))),
                            None => {
                                self.decoder = Some(Decoder::new(kind));
                                Ok(None)
                            }
                        }
                    }
                    Err(reason) => {
                        input.set_position(0);
                        Err(reason)
                    }
                },
            };
            self.at += input.position();
            match result {
                Ok(None) => (),
                Ok(found) => {
                    self.decoder = None;
                    return Ok(found);
                }
                Err(Corrupt::Empty) => self.decoder = None,
                Err(Corrupt::Truncated) => self.missing = input.missing(),
                Err(reason) => return Err(reason),
            }
        }
        Ok(None)
    }
}

/// Reads a string that the input has whole and unchanged. Otherwise returns `None` and reads nothing.
#[inline]
fn whole_text(input: &mut Reader<'_>) -> Option<Range<usize>> {
    let start = input.position();
    if let Ok(StringForm::Uncompressed(length)) = input.string_form() {
        let text = input.position();
        if input.take(length).is_ok() {
            return Some(text..text + length);
        }
    }
    input.set_position(start);
    None
}

impl Default for EntryReader {
    fn default() -> EntryReader {
        EntryReader::new()
    }
}

impl Head {
    /// Reads everything before the value. Returns the kind of the value.
    fn read(&mut self, input: &mut Reader<'_>) -> Result<u8, Corrupt> {
        (self.expiry, self.usage) = (None, Usage::Unknown);
        loop {
            match item::read(input, self.family)? {
                Item::OfValkey => self.family = Family::Valkey,
                // The reader of the file has decided that the key is read without it.
                Item::Metadata | Item::Hint => (),
                Item::Database(database) => self.database = database,
                // As in Redis, this number means "no expiry". Other negative numbers are times long ago.
                Item::Property(Property::Expiry(-1)) => self.expiry = None,
                Item::Property(Property::Expiry(at)) => self.expiry = Some(u64::try_from(at).unwrap_or(0)),
                Item::Property(Property::Idle(seconds)) => self.usage = Usage::Idle(seconds),
                Item::Property(Property::Frequency(counter)) => self.usage = Usage::Frequency(counter),
                Item::Key { kind, key } => {
                    self.key.clear();
                    self.key.extend_from_slice(&key);
                    return Ok(kind);
                }
                _ => return Err(Corrupt::Stray),
            }
        }
    }
}
