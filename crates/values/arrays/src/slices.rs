//! The figures of ARINFO. Redis keeps an array in *slices* of `array-slice-size` indexes, and tells how many it has. Here a slice is
//! only such a range of indexes with an element in it.

use crate::Array;
use std::ops::RangeInclusive;

/// The bits of an index within a slice of the default size.
const DEFAULT_BITS: u32 = 12;
/// Redis has a second level in its directory for each 2048 slices.
const BLOCK_BITS: u32 = 11;

/// How many slices, and how many blocks of 2048 slices, have elements.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Slices {
    /// The slices.
    pub used: u64,
    blocks: u64,
}

impl Slices {
    pub(crate) fn add(&mut self, other: Slices) {
        (self.used, self.blocks) = (self.used + other.used, self.blocks + other.blocks);
    }

    pub(crate) fn subtract(&mut self, other: Slices) {
        (self.used, self.blocks) = (self.used - other.used, self.blocks - other.blocks);
    }

    /// Returns the size of the directory that Redis would have, and the entries of its second level.
    pub fn directory(self, length: u64, bits: u32) -> (u64, u64) {
        match length.saturating_sub(1) >> bits {
            highest if highest >> BLOCK_BITS == 0 => ((highest + 1).next_power_of_two(), 0),
            _ => (self.blocks.next_power_of_two().max(4), self.blocks),
        }
    }
}

/// Some slices of one kind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Fill {
    /// How many they are.
    pub slices: u64,
    /// The places that Redis would reserve for them.
    pub places: u64,
    /// Their elements.
    pub elements: u64,
}

impl Array {
    /// Returns the slices of 2^`bits` indexes. Only other sizes than the default are counted now.
    pub fn slices(&self, bits: u32) -> Slices {
        match bits {
            DEFAULT_BITS => self.slices,
            _ => self.count_slices(&(0..=u64::MAX), bits),
        }
    }

    /// Returns the dense slices, and the sparse ones: those with at most `sparse_max` elements.
    pub fn fills(&self, bits: u32, sparse_max: u64) -> [Fill; 2] {
        let (mut fills, mut next) = ([Fill::default(); 2], self.first_from(0));
        while let Some(first) = next {
            let (end, mut last, mut count) = (first | ((1 << bits) - 1), first, 0u64);
            self.scan(first, end, |index, _| {
                (last, count) = (index, count + 1);
                true
            });
            let (fill, places) = match count > sparse_max {
                true => (&mut fills[0], (last - first + 1).max(8)),
                false => (&mut fills[1], count.max(4)),
            };
            fill.slices += 1;
            fill.places += places.next_power_of_two();
            fill.elements += count;
            next = end.checked_add(1).and_then(|from| self.first_from(from));
        }
        fills
    }

    /// Returns the slices that an element with this index would add.
    pub(crate) fn slices_opened_by(&self, index: u64) -> Slices {
        let is_empty = |bits: u32| self.count_windows(&(index..=index), bits) == 0;
        let is_at_end = self.directory.last().is_some_and(|last| (last.last ^ index) >> DEFAULT_BITS == 0);
        match !is_at_end && is_empty(DEFAULT_BITS) {
            true => Slices { used: 1, blocks: is_empty(DEFAULT_BITS + BLOCK_BITS).into() },
            false => Slices::default(),
        }
    }

    /// Returns the slices of the default size that a range touches.
    pub(crate) fn slices_around(&self, range: &RangeInclusive<u64>) -> Slices {
        self.count_slices(range, DEFAULT_BITS)
    }

    fn count_slices(&self, range: &RangeInclusive<u64>, bits: u32) -> Slices {
        Slices { used: self.count_windows(range, bits), blocks: self.count_windows(range, bits + BLOCK_BITS) }
    }

    /// Returns how many aligned windows of 2^`bits` indexes touch the range and have an element.
    fn count_windows(&self, range: &RangeInclusive<u64>, bits: u32) -> u64 {
        let mask = (1 << bits) - 1;
        let (mut from, end, mut count) = (range.start() & !mask, range.end() | mask, 0);
        while let Some(index) = self.first_from(from).filter(|&index| index <= end) {
            count += 1;
            if index | mask == end {
                break;
            }
            from = (index | mask) + 1;
        }
        count
    }
}
