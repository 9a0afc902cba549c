//! An array of rows of equal width, kept in chunks.
//!
//! 1. Rows have the positions from 0 to `len`, without holes. A removal moves the last row into the hole.
//! 2. A chunk has a power of two of rows. Only the last chunk is not full: it doubles and halves, and no other chunk is copied.

use datatypes::repack::Repacking;

/// The most bytes of a chunk, unless a single row has more.
const CHUNK_BYTES: usize = 64 << 10;

pub(crate) struct Rows<T> {
    chunks: Vec<Vec<T>>,
    width: usize,
    /// A full chunk has `1 << shift` rows.
    shift: u32,
    len: usize,
}

impl<T> Rows<T> {
    /// Makes an array whose rows have `width` items, which is at least one.
    pub fn new(width: usize) -> Rows<T> {
        let shift = (CHUNK_BYTES / (width * size_of::<T>())).max(1).ilog2();
        Rows { chunks: Vec::new(), width, shift, len: 0 }
    }

    pub fn len(&self) -> usize {
        self.len
    }

    /// Returns the bytes of the chunks, without what their items point to.
    pub fn memory(&self) -> usize {
        let items = match self.chunks.split_last() {
            Some((last, full)) => full.len() * (self.width << self.shift) + last.capacity(),
            None => 0,
        };
        items * size_of::<T>() + self.chunks.capacity() * size_of::<Vec<T>>()
    }

    #[inline(always)]
    fn locate(&self, at: u32) -> (usize, usize) {
        (at as usize >> self.shift, (at as usize & ((1 << self.shift) - 1)) * self.width)
    }

    #[inline(always)]
    pub fn row(&self, at: u32) -> &[T] {
        let (chunk, start) = self.locate(at);
        &self.chunks[chunk][start..start + self.width]
    }

    /// Returns the last chunk, with room for one more row, and counts that row.
    fn room(&mut self) -> &mut Vec<T> {
        let (chunk, start) = self.locate(self.len as u32);
        if chunk == self.chunks.len() {
            self.chunks.reserve_exact(if chunk == self.chunks.capacity() { chunk.max(1) } else { 0 });
            self.chunks.push(Vec::new());
        }
        let last = &mut self.chunks[chunk];
        if start == last.capacity() {
            last.reserve_exact(start.max(self.width));
        }
        self.len += 1;
        last
    }

    /// Drops the last row, which is there.
    fn drop_last(&mut self) {
        let last = self.chunks.last_mut().expect("there is a row");
        last.truncate(last.len() - self.width);
        self.len -= 1;
        self.shrink();
    }

    fn shrink(&mut self) {
        match self.chunks.last_mut() {
            Some(last) if last.is_empty() => drop(self.chunks.pop()),
            Some(last) if last.len() * 4 <= last.capacity() => last.shrink_to(last.capacity() / 2),
            _ => {}
        }
        if self.chunks.len() * 4 <= self.chunks.capacity() {
            self.chunks.shrink_to(self.chunks.len() * 2);
        }
    }

    /// Frees about `steps` pieces of 4 KB, and at least one chunk. Returns whether nothing is left.
    pub fn dismantle(&mut self, steps: usize) -> bool {
        let chunks = (steps * 4096 / ((self.width * size_of::<T>()) << self.shift)).max(1);
        self.chunks.truncate(self.chunks.len().saturating_sub(chunks));
        self.len = self.len.min(self.chunks.len() << self.shift);
        self.chunks.is_empty()
    }

    /// Moves the chunks that lie in sparse pages.
    pub fn repack(&mut self, repacking: &mut Repacking) {
        repacking.each(&mut self.chunks, |chunk, repacking| repacking.block(chunk));
    }

    /// Undoes [`Rows::swap_remove`].
    pub fn swap_insert(&mut self, at: u32, item: T) {
        let last = if at as usize == self.len { item } else { std::mem::replace(&mut self[at], item) };
        self.push(last);
    }

    /// Adds a row of one item.
    pub fn push(&mut self, item: T) {
        self.room().push(item);
    }

    /// Takes the last row of one item.
    pub fn pop(&mut self) -> Option<T> {
        let item = self.chunks.last_mut()?.pop();
        self.len -= 1;
        self.shrink();
        item
    }

    /// Takes a row of one item, and moves the last row there.
    pub fn swap_remove(&mut self, at: u32) -> T {
        let last = self.pop().expect("there is a row");
        if at as usize == self.len {
            return last;
        }
        std::mem::replace(&mut self[at], last)
    }
}

impl Rows<u8> {
    pub fn push_row(&mut self, row: &[u8]) {
        assert_eq!(row.len(), self.width);
        self.room().extend_from_slice(row);
    }

    /// Undoes [`Rows::swap_remove_row`].
    pub fn swap_insert_row(&mut self, at: u32, row: &[u8]) {
        let last = if at as usize == self.len { row } else { self.row(at) }.to_vec();
        self.push_row(&last);
        let (chunk, start) = self.locate(at);
        self.chunks[chunk][start..start + self.width].copy_from_slice(row);
    }

    /// Drops a row, and moves the last row there.
    pub fn swap_remove_row(&mut self, at: u32) {
        let ((to_chunk, to), (from_chunk, from)) = (self.locate(at), self.locate(self.len as u32 - 1));
        let (before, last) = self.chunks.split_at_mut(from_chunk);
        match before.get_mut(to_chunk) {
            Some(chunk) => chunk[to..to + self.width].copy_from_slice(&last[0][from..]),
            None => last[0].copy_within(from.., to),
        }
        self.drop_last();
    }
}

/// Returns a copy that takes as much memory.
pub(crate) fn copy_with_capacity<T: Clone>(items: &Vec<T>) -> Vec<T> {
    let mut copy = Vec::with_capacity(items.capacity());
    copy.extend_from_slice(items);
    copy
}

impl<T: Clone> Clone for Rows<T> {
    /// Keeps the capacities, on which the growth of the last chunk relies.
    fn clone(&self) -> Rows<T> {
        Rows { chunks: self.chunks.iter().map(copy_with_capacity).collect(), ..*self }
    }
}

impl<T> std::ops::Index<u32> for Rows<T> {
    type Output = T;

    #[inline(always)]
    fn index(&self, at: u32) -> &T {
        let (chunk, start) = self.locate(at);
        &self.chunks[chunk][start]
    }
}

impl<T> std::ops::IndexMut<u32> for Rows<T> {
    #[inline(always)]
    fn index_mut(&mut self, at: u32) -> &mut T {
        let (chunk, start) = self.locate(at);
        &mut self.chunks[chunk][start]
    }
}
