//! Things by number, in small pages. A new thing gets the lowest free number, so numbers stay dense and never run out.

use datatypes::footprint::allocated;
use std::collections::BTreeSet;

/// The numbers of a page.
pub const PAGE: usize = u128::BITS as usize;

#[derive(Default)]
struct Page<T> {
    used: u128,
    items: Vec<T>,
}

#[derive(Default)]
pub struct Slab<T> {
    pages: Vec<Page<T>>,
    /// The pages that have a free number.
    open: BTreeSet<u32>,
    len: usize,
    page_bytes: usize,
}

impl<T: Default> Slab<T> {
    pub fn len(&self) -> usize {
        self.len
    }

    /// Returns a number that is above all that are in use.
    pub fn end(&self) -> u32 {
        (self.pages.len() * PAGE) as u32
    }

    pub fn memory(&self) -> usize {
        self.page_bytes + self.pages.capacity() * size_of::<Page<T>>() + self.open.len() * 10
    }

    #[inline]
    pub fn get(&self, number: u32) -> Option<&T> {
        let (page, at) = (self.pages.get(number as usize / PAGE)?, number as usize % PAGE);
        page.items.get(at).filter(|_| page.used >> at & 1 == 1)
    }

    pub fn insert(&mut self, item: T) -> u32 {
        if self.open.is_empty() {
            self.open.insert(self.pages.len() as u32);
            self.pages.push(Page::default());
        }
        let first = *self.open.first().expect("a page is open") as usize;
        let page = &mut self.pages[first];
        let at = page.used.trailing_ones() as usize;
        if at == page.items.len() {
            self.page_bytes -= allocated(page.items.capacity() * size_of::<T>());
            // Only the first page grows by doubling, so that a small index is small.
            page.items.reserve(if first == 0 { 1 } else { PAGE - at });
            page.items.push(item);
            self.page_bytes += allocated(page.items.capacity() * size_of::<T>());
        } else {
            page.items[at] = item;
        }
        page.used |= 1 << at;
        if page.used == u128::MAX {
            self.open.pop_first();
        }
        self.len += 1;
        (first * PAGE + at) as u32
    }

    /// Takes a thing that is there.
    pub fn remove(&mut self, number: u32) -> T {
        let (page, at) = (&mut self.pages[number as usize / PAGE], number as usize % PAGE);
        if page.used == u128::MAX {
            self.open.insert(number / PAGE as u32);
        }
        page.used &= !(1 << at);
        let item = std::mem::take(&mut page.items[at]);
        if page.used == 0 {
            self.page_bytes -= allocated(std::mem::take(&mut page.items).capacity() * size_of::<T>());
        }
        self.len -= 1;
        item
    }

    /// Frees pages, and takes one from `steps` for each thing. Returns whether nothing is left.
    pub fn dismantle(&mut self, steps: &mut usize) -> bool {
        while *steps > 0 {
            let Some(page) = self.pages.pop() else { break };
            *steps = steps.saturating_sub(page.items.len().max(1));
        }
        self.pages.is_empty()
    }
}

impl<T> std::ops::Index<u32> for Slab<T> {
    type Output = T;

    #[inline]
    fn index(&self, number: u32) -> &T {
        &self.pages[number as usize / PAGE].items[number as usize % PAGE]
    }
}

impl<T> std::ops::IndexMut<u32> for Slab<T> {
    #[inline]
    fn index_mut(&mut self, number: u32) -> &mut T {
        &mut self.pages[number as usize / PAGE].items[number as usize % PAGE]
    }
}
