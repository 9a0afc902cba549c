//! An array as a row of fields.
//!
//! ```text
//!     count | cursor | gap, element | gap, element | ..          an element is an integer or a string
//! ```
//!
//! 1. A gap is the number of empty indexes before the element, modulo 2^64. So the fields do not show where chunks end.
//! 2. The number of a field holds the place of its chunk and the offset of its entry, so it is found without a search.

use crate::directory::{GROUP_MAX, Place};
use crate::{Array, Item, LAST_INDEX};
use datatypes::extension::{Extension, Field, Format, Invalid, Kind, Loaded, ReadField, Unfinished, Value};
use datatypes::footprint::allocated;
use datatypes::repack::Repacking;

/// The type. RDB of Redis has a format of its own for it, so this name stands only in other files.
pub static KIND: Kind = Kind {
    name: "array",
    read_by: "arscan",
    formats: &[Format { name: "RSlot-arr", version: 1 }],
    load: |_, _| Ok(Loaded::Unfinished(Box::<Loading>::default())),
    compact: None,
};

/// The fields before the elements.
const HEAD: usize = 2;
/// No entry begins at this offset of a chunk, or behind it.
const OFFSETS: usize = 2 * crate::chunk::MOST_BYTES;

/// Rule 2: returns the number of an entry's gap. That of its element is the next one.
fn number_of(place: Place, offset: usize) -> usize {
    HEAD + 2 * ((place.group * GROUP_MAX + place.chunk) * OFFSETS + offset)
}

fn entry_of(number: usize) -> (Place, usize) {
    let (chunk, offset) = ((number - HEAD) / 2 / OFFSETS, (number - HEAD) / 2 % OFFSETS);
    (Place { group: chunk / GROUP_MAX, chunk: chunk % GROUP_MAX }, offset)
}

impl Value for Array {
    fn kind(&self) -> &'static Kind {
        &KIND
    }

    fn memory(&self) -> usize {
        allocated(size_of::<Array>()) + self.directory.memory()
    }

    fn copy(&self) -> Box<dyn Value> {
        Box::new(self.clone())
    }

    fn field(&self, number: usize) -> Option<Field<'_>> {
        if number < HEAD {
            return Some(Field::Integer([self.count(), self.cursor()][number]));
        }
        let (place, offset) = entry_of(number);
        let chunk = self.directory.get(place)?;
        let entry = chunk.entry_at(offset);
        Some(match (number % 2, offset) {
            (0, 0) => {
                let expected = self.directory.previous(place).map_or(0, |(_, previous)| previous.last + 1);
                Field::Integer(chunk.first - expected)
            }
            (0, _) => Field::Integer(entry.gap),
            _ => match entry.item() {
                Item::Int(integer) => Field::Integer(integer as u64),
                Item::Str(text) => Field::Bytes(text),
            },
        })
    }

    fn next_field(&self, number: usize) -> usize {
        if number < HEAD || number.is_multiple_of(2) {
            return number + 1;
        }
        let (place, offset) = entry_of(number);
        let chunk = self.directory.get(place).expect("the field is there");
        match (chunk.entry_at(offset).end, Place { group: place.group + 1, chunk: 0 }) {
            (end, _) if end < chunk.len() => number_of(place, end),
            (_, next_group) => number_of(self.directory.next(place).map_or(next_group, |next| next.0), 0),
        }
    }

    fn size(&self) -> u64 {
        self.count()
    }

    fn preview(&self, most: usize) -> Vec<u8> {
        let mut text = Vec::new();
        self.scan(0, LAST_INDEX, |index, item| {
            text.extend_from_slice(format!("{index}: ").as_bytes());
            item.with_bytes(|bytes| text.extend_from_slice(&bytes[..bytes.len().min(most)]));
            text.push(b'\n');
            text.len() < most
        });
        text
    }

    fn repack(&mut self, repacking: &mut Repacking) {
        self.directory.repack(repacking);
    }

    fn dismantle(&mut self, steps: usize) -> bool {
        self.directory.dismantle(steps)
    }
}

/// An array whose fields are coming.
#[derive(Default)]
struct Loading {
    array: Array,
    /// The elements that are still to come.
    left: u64,
    /// The index of the next element, without its gap until that has come.
    index: u64,
    taken: u64,
}

impl Unfinished for Loading {
    fn take(&mut self, field: ReadField) -> Result<(), Invalid> {
        match (self.taken, field) {
            (0, ReadField::Integer(count @ 1..)) => self.left = count,
            (1, ReadField::Integer(cursor)) => self.array.seek(cursor),
            (..2, _) => return Err(Invalid::Broken("it has no count of elements or no cursor")),
            _ if self.left == 0 => return Err(Invalid::Broken("it has too many fields")),
            (taken, ReadField::Integer(gap)) if taken.is_multiple_of(2) => {
                self.index = self.index.wrapping_add(gap);
                if self.index > LAST_INDEX {
                    return Err(Invalid::Broken("an index is too high"));
                }
            }
            (taken, _) if taken.is_multiple_of(2) => return Err(Invalid::Broken("an index is missing")),
            (_, element) => {
                // As in Redis, the last of two elements with one index stays.
                match element {
                    ReadField::Integer(bits) => self.array.set_item(self.index, Item::Int(bits as i64)),
                    ReadField::Bytes(text) => self.array.set(self.index, &text),
                    ReadField::Double(_) => return Err(Invalid::Broken("an element is no string")),
                };
                (self.index, self.left) = (self.index + 1, self.left - 1);
            }
        }
        self.taken += 1;
        Ok(())
    }

    fn step(&mut self, _budget: usize) -> Result<Option<Extension>, Invalid> {
        match self.left > 0 || self.array.count() == 0 {
            true => Err(Invalid::Broken("an element is missing")),
            false => Ok(Some(Extension::of(std::mem::take(&mut self.array)))),
        }
    }
}
