//! A filter in chunks, as SCANDUMP gives them and LOADCHUNK takes them.
//!
//! ```text
//!     every chunk     a mark of 8 bytes that names the type, the version (1), the chunk's iterator as u64
//!     iterator 1      the index of the format as u8; then each field as a tag and a u64, a string only by its length
//!     iterator n > 1  the bytes that end at offset n - 1, if all arrays are laid end to end
//! ```
//!
//! Numbers are little-endian. Every chunk has the mark, so that no chunk of another server is ever written into a filter.

use crate::{Refused, Room, array};
use datatypes::extension::{Extension, Field, Fields, Kind, Loaded, ReadField, Value};

/// The iterator that comes with the first chunk.
pub const FIRST: u64 = 1;
/// The most bytes of an array in one chunk.
const MOST_BYTES: usize = 1 << 20;
/// More fields than any filter has.
const MOST_FIELDS: usize = 4096;
const VERSION: u8 = 1;

const INTEGER: u8 = b'i';
const DOUBLE: u8 = b'd';
const ARRAY: u8 = b'a';

/// A value whose strings are arrays that may have any content.
pub trait Chunked: Value {
    /// The type.
    const KIND: &'static Kind;
    /// What its chunks begin with.
    const MARK: &'static [u8; 8];

    /// Returns the arrays, in the order of the fields.
    fn arrays_mut(&mut self) -> impl Iterator<Item = &mut [u8]>;
}

/// Why a chunk is not loaded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BadChunk {
    /// Another server or a later version wrote it, or it is of another type.
    Foreign,
    /// It is damaged, or does not fit its iterator or the filter.
    Broken,
    /// Its filter cannot be made.
    Refused(Refused),
}

/// Returns the chunk that follows an iterator, and the chunk's own iterator. The iterator 0 stands before the first chunk.
pub fn next<T: Chunked>(value: &T, iterator: u64) -> Option<(u64, Vec<u8>)> {
    let fields = (0..).map_while(|index| value.field(index));
    let chunk = |iterator: u64, body: &[u8]| {
        (iterator, [&T::MARK[..], &[VERSION], &iterator.to_le_bytes(), body].concat())
    };
    let Some(mut offset) = iterator.checked_sub(FIRST) else {
        let format = T::KIND.formats.iter().position(|&format| format == value.format());
        let mut body = vec![format.expect("a kind lists its formats") as u8];
        for field in fields {
            let (tag, number) = match field {
                Field::Integer(number) => (INTEGER, number),
                Field::Double(number) => (DOUBLE, number.to_bits()),
                Field::Bytes(bytes) => (ARRAY, bytes.len() as u64),
                Field::Printed(_) => unreachable!("a filter prints no field"),
            };
            body.push(tag);
            body.extend(number.to_le_bytes());
        }
        return Some(chunk(FIRST, &body));
    };
    for field in fields {
        let Field::Bytes(bytes) = field else { continue };
        if offset < bytes.len() as u64 {
            let rest = &bytes[offset as usize..];
            let body = &rest[..rest.len().min(MOST_BYTES)];
            return Some(chunk(iterator + body.len() as u64, body));
        }
        offset -= bytes.len() as u64;
    }
    None
}

/// Checks the beginning of a chunk, and returns the rest.
pub fn body<T: Chunked>(iterator: u64, chunk: &[u8]) -> Result<&[u8], BadChunk> {
    let rest = chunk.strip_prefix(T::MARK).and_then(|rest| rest.strip_prefix(&[VERSION]));
    rest.ok_or(BadChunk::Foreign)?.strip_prefix(&iterator.to_le_bytes()).ok_or(BadChunk::Broken)
}

/// Makes a filter from the [`body`] of its first chunk. Its arrays have only zeros.
pub fn begin<T: Chunked>(body: &[u8], room: Room<'_>) -> Result<Extension, BadChunk> {
    let (&format, fields) = body.split_first().ok_or(BadChunk::Broken)?;
    let format = *T::KIND.formats.get(usize::from(format)).ok_or(BadChunk::Broken)?;
    let (fields @ [_, ..], []) = fields.as_chunks::<9>() else { return Err(BadChunk::Broken) };
    if fields.len() > MOST_FIELDS {
        return Err(BadChunk::Broken);
    }
    let fields = fields.iter().map(|&[tag, number @ ..]| (tag, u64::from_le_bytes(number)));
    let lengths = fields.clone().filter(|&(tag, _)| tag == ARRAY).map(|(_, len)| array::length(&[len]));
    if !room(lengths.sum::<Result<usize, _>>().map_err(BadChunk::Refused)?) {
        return Err(BadChunk::Refused(Refused::NoMemory));
    }
    let read = |(tag, number)| match tag {
        INTEGER => Ok(ReadField::Integer(number)),
        DOUBLE => Ok(ReadField::Double(f64::from_bits(number))),
        ARRAY => {
            array::zeroed(number as usize, &mut |_| true).map(ReadField::Bytes).map_err(BadChunk::Refused)
        }
        _ => Err(BadChunk::Broken),
    };
    let mut fields = Fields::from(fields.map(read).collect::<Result<Vec<_>, _>>()?);
    match (T::KIND.load)(format, &mut fields) {
        Ok(Loaded::Value(value)) if fields.left() == 0 => Ok(value),
        _ => Err(BadChunk::Broken),
    }
}

/// Writes the [`body`] of a later chunk into a filter.
pub fn fill<T: Chunked>(value: &mut T, iterator: u64, body: &[u8]) -> Result<(), BadChunk> {
    let mut offset = iterator.checked_sub(FIRST + body.len() as u64).ok_or(BadChunk::Broken)?;
    for array in value.arrays_mut() {
        if offset < array.len() as u64 {
            array[offset as usize..].get_mut(..body.len()).ok_or(BadChunk::Broken)?.copy_from_slice(body);
            return Ok(());
        }
        offset -= array.len() as u64;
    }
    Err(BadChunk::Broken)
}
