//! A scan that goes on between other operations, and must show every element that stays.

use crate::draw::Draw;
use std::collections::BTreeSet;

#[derive(Default)]
pub struct Scan {
    cursor: u64,
    /// The elements that have been there since the scan began, and that it has not shown.
    owed: BTreeSet<Vec<u8>>,
}

impl Scan {
    /// Notes that an element is gone.
    pub fn forget(&mut self, element: &[u8]) {
        self.owed.remove(element);
    }

    /// Makes some calls, or begins a scan of `all` elements. `call` gets the cursor, the count, and a function that takes the
    /// elements which it shows.
    pub fn go_on<'a>(
        &mut self,
        draw: &mut Draw,
        all: impl Iterator<Item = &'a Vec<u8>>,
        mut call: impl FnMut(u64, usize, &mut dyn FnMut(&[u8])) -> u64,
    ) {
        if self.cursor == 0 {
            self.owed = all.cloned().collect();
        }
        let (count, calls) = if draw.flag() { (1, 1) } else { (draw.size(1000), 1 + draw.size(200)) };
        for _ in 0..calls {
            let before = self.cursor;
            self.cursor = call(before, count, &mut |element| self.forget(element));
            if self.cursor == 0 {
                return assert!(self.owed.is_empty(), "the scan has missed {} elements", self.owed.len());
            }
            assert!(self.cursor > before && self.cursor.trailing_zeros() >= datatypes::SCAN_GRAIN_BITS);
        }
    }
}
