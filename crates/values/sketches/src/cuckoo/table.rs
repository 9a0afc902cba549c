//! One sub-filter of a Cuckoo filter: buckets of cells, each of which has a fingerprint or 0.

use std::ops::Range;

/// All that a filter knows of an item.
#[derive(Clone, Copy, Debug)]
pub(super) struct Item {
    /// The lowest bits of this are one of the item's two buckets.
    pub bucket: usize,
    pub fingerprint: u8,
}

impl Item {
    /// Returns the item with its other bucket. Stored filters depend on this function.
    #[inline]
    fn other(self) -> Item {
        let distance = u64::from(self.fingerprint).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32 | 1;
        Item { bucket: self.bucket ^ distance as usize, ..self }
    }
}

#[derive(Clone, Debug)]
pub(super) struct Table {
    pub cells: Vec<u8>,
    pub bucket_size: u8,
    /// The number of buckets, less one.
    mask: u32,
}

impl Table {
    /// Makes a table from the cells of 2, 4, 8 or more buckets.
    pub fn new(cells: Vec<u8>, bucket_size: u8) -> Table {
        Table { mask: (cells.len() / usize::from(bucket_size) - 1) as u32, cells, bucket_size }
    }

    /// Returns the cells of the bucket that the item names.
    #[inline]
    fn bucket(&self, item: Item) -> Range<usize> {
        let first = (item.bucket & self.mask as usize) * usize::from(self.bucket_size);
        first..first + usize::from(self.bucket_size)
    }

    /// Returns the cells of both buckets of an item.
    #[inline]
    fn buckets(&self, item: Item) -> impl Iterator<Item = usize> + use<> {
        self.bucket(item).chain(self.bucket(item.other()))
    }

    fn item_in(&self, cell: usize) -> Item {
        Item { bucket: cell / usize::from(self.bucket_size), fingerprint: self.cells[cell] }
    }

    /// Returns the first cell with this content in the buckets of an item.
    #[inline]
    pub fn find(&self, item: Item, content: u8) -> Option<usize> {
        self.buckets(item).find(|&cell| self.cells[cell] == content)
    }

    /// Returns how often the buckets of an item have its fingerprint.
    pub fn count(&self, item: Item) -> usize {
        self.buckets(item).filter(|&cell| self.cells[cell] == item.fingerprint).count()
    }

    /// Returns the first cell from this one on that is not free, and its item.
    pub fn next_item(&self, from: usize) -> Option<(usize, Item)> {
        let cell = from + self.cells[from..].iter().position(|&content| content != 0)?;
        Some((cell, self.item_in(cell)))
    }

    /// Tries up to `most` moves to free a cell for an item whose buckets are full. Returns a chain of cells: a free one, the one
    /// whose fingerprint can move there, and so on to a cell of the item. The chain is a shortest one, so it has no cell twice.
    pub fn moves(&self, item: Item, most: usize) -> Option<Vec<usize>> {
        // Cells to be freed, each with the index of the entry that would take its place.
        let mut tried: Vec<(usize, Option<usize>)> = Vec::with_capacity(most.min(64));
        tried.extend(self.buckets(item).take(most).map(|cell| (cell, None)));
        for index in 0..most {
            let other = self.bucket(self.item_in(tried.get(index)?.0).other());
            if let Some(free) = other.clone().find(|&cell| self.cells[cell] == 0) {
                let chain = std::iter::successors(Some(index), |&index| tried[index].1);
                return Some(std::iter::once(free).chain(chain.map(|index| tried[index].0)).collect());
            }
            tried.extend(other.take(most - tried.len()).map(|cell| (cell, Some(index))));
        }
        None
    }
}
