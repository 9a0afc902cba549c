//! Arrays in the format of Redis 8.8. It has the same parts as the fields of an array, so this file only translates.
//!
//! ```text
//!     count | 0, or 1 and the index of the last insert | index, tag, element | ..
//! ```
//!
//! In the files of Valkey the number of this type may mean something else. There an array is a value of a module.

use crate::decode_string::LongString;
use crate::module::{Assembly, ModulePart};
use crate::read::Reader;
use crate::write::{self, Writer};
use crate::{Corrupt, ModuleId};
use arrays::KIND;
use arrays::number::{as_double, write_double};
use datatypes::Decimal;
use datatypes::extension::{Extension, ReadField};

const STRING: u64 = 0;
/// An integer of 62 bits, in 8 bytes.
const INTEGER: u64 = 1;
const DOUBLE: u64 = 2;
/// A string of at most [`SHORT_MAX`] bytes.
const SHORT: u64 = 3;
const SHORT_MAX: usize = 7;

/// The state of writing an array.
#[derive(Default)]
pub(crate) struct ArrayEncoder {
    fields: u64,
    /// The index behind the last element.
    next: u64,
    printed: Vec<u8>,
}

impl ArrayEncoder {
    /// Appends the next part of the array's fields.
    pub(crate) fn part(&mut self, part: ModulePart<'_>, writer: &mut Writer, into: &mut Vec<u8>) {
        match (self.fields, part) {
            (_, ModulePart::Piece(bytes)) => return into.extend_from_slice(bytes),
            (0, ModulePart::Integer(count)) => write::length(count, into),
            (1, ModulePart::Integer(0)) => write::length(0, into),
            (1, ModulePart::Integer(cursor)) => {
                [1, cursor - 1].into_iter().for_each(|n| write::length(n, into))
            }
            (fields, ModulePart::Integer(gap)) if fields.is_multiple_of(2) => {
                write::length(self.next + gap, into);
                self.next += gap + 1;
            }
            (_, ModulePart::Integer(bits)) if matches!(bits as i64 >> 61, -1 | 0) => {
                write::length(INTEGER, into);
                into.extend_from_slice(&bits.to_le_bytes());
            }
            (_, ModulePart::Integer(bits)) => self.string(Decimal::new(bits as i64).as_bytes(), writer, into),
            (_, ModulePart::String(text)) => self.string(text, writer, into),
            (_, ModulePart::LongString(length)) => {
                [STRING, length as u64].into_iter().for_each(|n| write::length(n, into))
            }
            (_, ModulePart::Double(_)) => unreachable!("an array has no such field"),
            (_, ModulePart::End) => {}
        }
        self.fields += 1;
    }

    fn string(&mut self, text: &[u8], writer: &mut Writer, into: &mut Vec<u8>) {
        if let Some(number) = as_double(text, &mut self.printed) {
            write::length(DOUBLE, into);
            return write::binary_double(number, into);
        }
        write::length(if text.len() <= SHORT_MAX { SHORT } else { STRING }, into);
        writer.string(text, into);
    }
}

/// The state of reading an array.
pub(crate) struct ArrayDecoder {
    assembly: Assembly,
    left: u64,
    /// The index behind the last element.
    next: u64,
    long: Option<LongString>,
}

fn broken(why: &'static str) -> Corrupt {
    Corrupt::Module(ModuleId::of(KIND.formats[0]), why)
}

impl ArrayDecoder {
    pub(crate) fn start(input: &mut Reader<'_>) -> Result<ArrayDecoder, Corrupt> {
        let left = input.length()?;
        let cursor = match input.length()? {
            0 => 0,
            1 => input.length()?.checked_add(1).ok_or(broken("its cursor is too high"))?,
            other => return Err(Corrupt::Container(other)),
        };
        if left == 0 {
            return Err(Corrupt::Empty);
        }
        let mut assembly = Assembly::new(ModuleId::of(KIND.formats[0]))?;
        [left, cursor].into_iter().try_for_each(|number| assembly.push(ReadField::Integer(number)))?;
        Ok(ArrayDecoder { assembly, left, next: 0, long: None })
    }

    /// Reads an element, or a piece of one. Returns the value if it is complete.
    pub(crate) fn advance(&mut self, input: &mut Reader<'_>) -> Result<Option<Extension>, Corrupt> {
        let element = match &mut self.long {
            Some(long) => long.advance(input)?.map(ReadField::Bytes),
            None => {
                // Nothing changes before all that is needed has been read.
                let (index, element) = (input.length()?, self.element(input)?);
                self.assembly.push(ReadField::Integer(index.wrapping_sub(self.next)))?;
                self.next = index + 1;
                element
            }
        };
        let Some(element) = element else { return Ok(None) };
        self.assembly.push(element)?;
        (self.long, self.left) = (None, self.left - 1);
        if self.left > 0 {
            return Ok(None);
        }
        self.assembly.build()
    }

    /// Reads an element from its tag on. Returns `None` if it is a long string, which is begun.
    fn element(&mut self, input: &mut Reader<'_>) -> Result<Option<ReadField>, Corrupt> {
        Ok(Some(match input.length()? {
            INTEGER => ReadField::Integer(u64::from_le_bytes(input.array()?)),
            DOUBLE => {
                let mut text = Vec::new();
                // Redis has no room for the last two bits.
                write_double(f64::from_bits(input.binary_double()?.to_bits() & !3), &mut text);
                ReadField::Bytes(text)
            }
            SHORT => match input.string()? {
                text if text.len() > SHORT_MAX => return Err(broken("a short string is too long")),
                text => ReadField::Bytes(text.into_owned()),
            },
            STRING => {
                self.long = LongString::start(input)?;
                if self.long.is_some() {
                    return Ok(None);
                }
                ReadField::Bytes(input.string()?.into_owned())
            }
            other => return Err(Corrupt::Container(other)),
        }))
    }
}
