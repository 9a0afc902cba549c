//! The slots that were on their way to the Valkey node that has written a file.
//!
//! ```text
//!     243 | name: string | number of ranges: length | first slot, last slot of each: lengths
//! ```
//!
//! Their keys are in the file, and may be incomplete. Readers get such an item as a fact about the file. In the
//! versions of Redis, which have no such item, Ringslot writes that fact.

use super::opcode;
use crate::Corrupt;
use crate::read::Reader;
use crate::write::{Writer, length};
use std::ops::RangeInclusive;

/// The name of the fact. Its value is the name of the import and the ranges: `<name> 10-11 3300-3301`.
pub(super) const FACT: &[u8] = b"slot-import";
/// How many slots there are.
const SLOTS: u64 = 16384;

/// An atomic migration of slots that was under way.
#[derive(Debug, PartialEq, Eq)]
pub struct SlotImport {
    /// The name by which the replication stream knows it.
    pub name: String,
    /// The slots.
    pub ranges: Vec<RangeInclusive<u16>>,
}

impl SlotImport {
    /// Appends the item.
    pub(super) fn write(&self, into: &mut Vec<u8>) {
        into.push(opcode::SLOT_IMPORT);
        Writer::new().string(self.name.as_bytes(), into);
        length(self.ranges.len() as u64, into);
        let bounds = self.ranges.iter().flat_map(|range| [*range.start(), *range.end()]);
        bounds.for_each(|slot| length(slot.into(), into));
    }

    /// Appends the fact that readers make of the item.
    pub(super) fn write_as_fact(&self, into: &mut Vec<u8>) {
        let ranges = self.ranges.iter().map(|range| format!(" {}-{}", range.start(), range.end()));
        let value: String = [self.name.clone()].into_iter().chain(ranges).collect();
        into.push(opcode::AUX);
        [FACT, value.as_bytes()].into_iter().for_each(|text| Writer::new().string(text, into));
    }

    /// Returns the import that a fact of a file tells of, if it does.
    pub fn of_fact(name: &[u8], value: &[u8]) -> Option<SlotImport> {
        let mut words = std::str::from_utf8(value).ok().filter(|_| name == FACT)?.split(' ');
        let range = |word: &str| {
            let (first, last) = word.split_once('-')?;
            Some(first.parse().ok()?..=last.parse().ok()?)
        };
        Some(SlotImport { name: words.next()?.to_owned(), ranges: words.map(range).collect::<Option<_>>()? })
    }
}

/// Reads the item behind its code, and returns the value of the fact.
pub(super) fn read(input: &mut Reader<'_>) -> Result<Vec<u8>, Corrupt> {
    let mut value = input.string()?.into_owned();
    let ranges = input.length()?;
    if ranges > SLOTS || !value.iter().all(u8::is_ascii_graphic) {
        return Err(Corrupt::Stray);
    }
    for _ in 0..ranges {
        let (first, last) = (input.length()?, input.length()?);
        if first > last || last >= SLOTS {
            return Err(Corrupt::Stray);
        }
        value.extend_from_slice(format!(" {first}-{last}").as_bytes());
    }
    Ok(value)
}
