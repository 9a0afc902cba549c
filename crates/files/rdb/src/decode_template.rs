//! Reading a hash of Redis 8.10 that has its field names apart from its values, as other hashes have the same names.
//!
//! ```text
//!     names     0  listpack             or  1  n  { name }*
//!     values    listpack of any number, value, value, ...  or  { value }*
//! ```
//!
//! In files the names stand in templates, which hashes refer to. The reader of a file puts them in place
//! ([`rdb`](crate::file)), so that only this form gets here.

use crate::decode_hash::{choose_encoding, set};
use crate::read::Reader;
use crate::value::kind;
use crate::{Corrupt, Limits};
use datatypes::hash::Hash;
use datatypes::listpack::Listpack;

/// The names are in a listpack.
pub(crate) const NAMES_IN_LISTPACK: u64 = 0;
/// The names follow one by one.
pub(crate) const NAMES_ONE_BY_ONE: u64 = 1;

/// The state of reading a hash of this form.
pub(crate) struct TemplateDecoder {
    kind: u8,
    names: Names,
    hash: Hash,
    next: Next,
}

/// Names that wait for their values. Each stands behind its length in 4 bytes, so that many short ones take little memory.
#[derive(Default)]
struct Names {
    bytes: Vec<u8>,
    /// Where the next name is that has no value yet.
    at: usize,
    count: usize,
}

/// The piece that is read next.
enum Next {
    Form,
    /// The next of so many names.
    Name(u64),
    Values,
    /// The next of so many values.
    Value(usize),
}

impl Names {
    fn push(&mut self, name: &[u8]) -> Result<(), Corrupt> {
        let length = u32::try_from(name.len()).map_err(|_| Corrupt::TooLong(name.len() as u64))?;
        self.bytes.extend_from_slice(&length.to_le_bytes());
        self.bytes.extend_from_slice(name);
        self.count += 1;
        Ok(())
    }

    /// Returns the next name. There must be one.
    fn next(&mut self) -> &[u8] {
        let (length, rest) = self.bytes[self.at..].split_first_chunk().expect("there is a name");
        let length = u32::from_le_bytes(*length) as usize;
        self.at += size_of::<u32>() + length;
        &rest[..length]
    }
}

impl TemplateDecoder {
    pub(crate) fn new(kind: u8) -> TemplateDecoder {
        TemplateDecoder { kind, names: Names::default(), hash: Hash::new(), next: Next::Form }
    }

    /// Reads one piece. Returns the hash if that was the last.
    pub(crate) fn advance(
        &mut self,
        input: &mut Reader<'_>,
        limits: &Limits,
    ) -> Result<Option<Hash>, Corrupt> {
        self.next = match self.next {
            Next::Form => match input.length()? {
                NAMES_IN_LISTPACK => {
                    let pack = input.listpack()?;
                    let pack = Listpack::validate(&pack).ok_or(Corrupt::Listpack)?;
                    pack.iter().try_for_each(|name| name.with_bytes(|name| self.names.push(name)))?;
                    Next::Values
                }
                NAMES_ONE_BY_ONE => Next::Name(input.length()?),
                _ => return Err(Corrupt::Template("the form of its names is not known")),
            },
            Next::Name(0) => Next::Values,
            Next::Name(left) => {
                self.names.push(&input.string()?)?;
                Next::Name(left - 1)
            }
            Next::Values if self.names.count == 0 => return Err(Corrupt::Template("it has no names")),
            Next::Values if self.kind == kind::HASH_TEMPLATE_LISTPACK => {
                let pack = input.listpack()?;
                let pack = Listpack::validate(&pack).ok_or(Corrupt::Listpack)?;
                if pack.iter().count() != self.names.count + 1 {
                    return Err(Corrupt::Template("it has another number of values than names"));
                }
                pack.iter()
                    .skip(1)
                    .try_for_each(|value| value.with_bytes(|value| self.add(value, limits)))?;
                return Ok(Some(std::mem::take(&mut self.hash)));
            }
            Next::Values => Next::Value(self.names.count),
            Next::Value(0) => return Ok(Some(std::mem::take(&mut self.hash))),
            Next::Value(left) => {
                let value = input.string()?;
                self.add(&value, limits)?;
                Next::Value(left - 1)
            }
        };
        Ok(None)
    }

    /// Gives the next field its value.
    fn add(&mut self, value: &[u8], limits: &Limits) -> Result<(), Corrupt> {
        let count = self.names.count;
        let name = self.names.next();
        if self.hash.is_empty() {
            choose_encoding(&mut self.hash, name, count, limits);
        }
        set(&mut self.hash, name, value, None, limits)
    }
}
