//! Where the vector of each document number lies: a table in pages, which exist only while they are used.

const PAGE: usize = 256;
const NONE: u32 = u32::MAX;
const LINKED: u32 = 1 << 31;

/// A position in the list of a store, or in its graph.
#[derive(Clone, Copy)]
pub(super) enum Place {
    Listed(u32),
    Linked(u32),
}

struct Page {
    places: [u32; PAGE],
    used: usize,
}

#[derive(Default)]
pub(super) struct Places {
    pages: Vec<Option<Box<Page>>>,
    pages_used: usize,
}

impl Places {
    pub fn memory(&self) -> usize {
        self.pages.capacity() * size_of::<usize>() + self.pages_used * size_of::<Page>()
    }

    #[inline]
    pub fn get(&self, number: u32) -> Option<Place> {
        match self.pages.get(number as usize / PAGE)?.as_ref()?.places[number as usize % PAGE] {
            NONE => None,
            at if at & LINKED == 0 => Some(Place::Listed(at)),
            at => Some(Place::Linked(at & !LINKED)),
        }
    }

    /// Returns the next number after this one that may have a place.
    pub fn after(&self, number: u32) -> Option<u32> {
        let page = self.pages.get(number as usize / PAGE)?;
        if page.is_some() { number } else { number | (PAGE as u32 - 1) }.checked_add(1)
    }

    pub fn set(&mut self, number: u32, place: Place) {
        let index = number as usize / PAGE;
        if index >= self.pages.len() {
            self.pages.resize_with(index + 1, || None);
        }
        let page = self.pages[index].get_or_insert_with(|| {
            self.pages_used += 1;
            Box::new(Page { places: [NONE; PAGE], used: 0 })
        });
        let entry = &mut page.places[number as usize % PAGE];
        page.used += usize::from(*entry == NONE);
        *entry = match place {
            Place::Listed(at) => at,
            Place::Linked(at) => at | LINKED,
        };
    }

    pub fn take(&mut self, number: u32) -> Option<Place> {
        let place = self.get(number)?;
        let index = number as usize / PAGE;
        let page = self.pages[index].as_mut()?;
        page.places[number as usize % PAGE] = NONE;
        page.used -= 1;
        if page.used == 0 {
            self.pages[index] = None;
            self.pages_used -= 1;
            while self.pages.pop_if(|page| page.is_none()).is_some() {}
            if self.pages.len() * 4 <= self.pages.capacity() {
                self.pages.shrink_to(self.pages.len() * 2);
            }
        }
        Some(place)
    }

    /// Frees up to `steps` pages. Returns whether nothing is left.
    pub fn dismantle(&mut self, steps: usize) -> bool {
        let keep = self.pages.len().saturating_sub(steps.max(1));
        self.pages_used -= self.pages.drain(keep..).flatten().count();
        self.pages.is_empty()
    }
}
