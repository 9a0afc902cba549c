//! The leaves of a large sorted set by number.
//!
//! ```text
//!     page    32 leaves, which are 64 KB
//! ```
//!
//! The numbers have no gaps: when a leaf is removed, the last one gets its number. So the memory of removed leaves is free at
//! once, however many elements are left.

use super::leaf::Leaf;
use crate::footprint::of_vector;
use crate::repack::Repacking;

const PAGE: usize = 32;

/// The number of a leaf.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LeafId(pub u32);

#[derive(Clone, Default)]
pub(super) struct Leaves {
    pages: Vec<Vec<Leaf>>,
}

impl Leaves {
    #[inline]
    pub fn get(&self, LeafId(number): LeafId) -> &Leaf {
        &self.pages[number as usize / PAGE][number as usize % PAGE]
    }

    #[inline]
    pub fn get_mut(&mut self, LeafId(number): LeafId) -> &mut Leaf {
        &mut self.pages[number as usize / PAGE][number as usize % PAGE]
    }

    /// Returns the number of the last leaf.
    pub fn last(&self) -> Option<LeafId> {
        let last = self.pages.last()?;
        // `add` bounds the numbers.
        Some(LeafId(((self.pages.len() - 1) * PAGE + last.len() - 1) as u32))
    }

    /// Adds an empty leaf, and returns its number.
    pub fn add(&mut self) -> LeafId {
        if self.pages.last().is_none_or(|page| page.len() == PAGE) {
            // The addresses in the index have 27 bits for a leaf, which is 256 GB.
            assert!(self.pages.len() * PAGE < 1 << 27, "a sorted set has less than 2^27 leaves");
            self.pages.push(Vec::new());
        }
        let leaves = self.last_page_start();
        let page = self.pages.last_mut().expect("there is a page");
        if page.len() == page.capacity() {
            // A set grows by a quarter at most, so that little of its memory is unused.
            page.reserve_exact(((leaves + page.len()) / 4).clamp(1, PAGE - page.len()));
        }
        page.push(Leaf::EMPTY);
        self.last().expect("just added")
    }

    /// Removes the last leaf.
    pub fn pop(&mut self) -> Option<Leaf> {
        let is_first = self.pages.len() == 1;
        let page = self.pages.last_mut()?;
        let leaf = page.pop();
        if page.is_empty() {
            self.pages.pop();
            if self.pages.is_empty() {
                self.pages = Vec::new();
            }
        } else if is_first && page.len() < page.capacity() / 2 {
            page.shrink_to(page.len() + 1);
        }
        leaf
    }

    /// Moves the blocks that lie in sparse pages.
    pub fn repack(&mut self, repacking: &mut Repacking) {
        repacking.each(&mut self.pages, |page, repacking| repacking.block(page));
    }

    /// Returns the bytes of heap in use.
    pub fn memory(&self) -> usize {
        self.last_page_start() * size_of::<Leaf>()
            + self.pages.last().map_or(0, of_vector)
            + of_vector(&self.pages)
    }

    /// Returns how many leaves the pages before the last one have.
    fn last_page_start(&self) -> usize {
        self.pages.len().saturating_sub(1) * PAGE
    }
}
