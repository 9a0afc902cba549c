//! What a write may change of an array, kept so that a script can be undone without a copy of the array.

use crate::{Array, Item};
use datatypes::extension::{Undo, Value};
use std::ops::RangeInclusive;

/// About what a kept range or element takes beside its bytes.
const OVERHEAD: usize = 48;

/// Some ranges of an array and its cursor, as they were before a command.
#[derive(Debug)]
pub struct Before {
    cursor: u64,
    ranges: Vec<RangeInclusive<u64>>,
    elements: Vec<(u64, Vec<u8>)>,
    memory: usize,
}

impl Before {
    /// Keeps these ranges. Returns `None` if they may hold all elements, so that the key may go, or if a copy of the array is
    /// hardly dearer.
    pub fn keep(array: &Array, ranges: impl Iterator<Item = RangeInclusive<u64>>) -> Option<Box<dyn Undo>> {
        let most = array.memory() / 4;
        let mut before =
            Before { cursor: array.cursor(), ranges: Vec::new(), elements: Vec::new(), memory: 0 };
        for range in ranges {
            before.memory += OVERHEAD;
            array.scan(*range.start(), *range.end(), |index, item: Item<'_>| {
                item.with_bytes(|bytes| {
                    before.memory += OVERHEAD + bytes.len();
                    if before.memory <= most {
                        before.elements.push((index, bytes.to_vec()));
                    }
                });
                before.memory <= most
            });
            if before.memory > most || before.elements.len() as u64 >= array.count() {
                return None;
            }
            before.ranges.push(range);
        }
        Some(Box::new(before))
    }
}

impl Undo for Before {
    fn memory(&self) -> usize {
        self.memory
    }

    fn apply(self: Box<Self>, value: &mut dyn Value) {
        let array = value.downcast_mut::<Array>().expect("no command changes the type of an array");
        for range in self.ranges {
            array.remove(range);
        }
        for (index, element) in &self.elements {
            array.set(*index, element);
        }
        array.seek(self.cursor);
    }
}
