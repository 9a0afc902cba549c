//! The check of a slab's invariants.

use super::{CLASSES, EVACUATING, HEADS, LISTED, PAGE, PAGES, Page, Slab, page_base, page_of};
use std::collections::BTreeSet;
use std::ptr::null_mut;

impl Slab {
    /// Panics unless the rules of the slab hold, and its counts are the sums over its pages. Returns whether a page is being evacuated.
    pub(in crate::memory) fn check_invariants(&self, owner: u8) -> bool {
        let (mut used, mut untouched, mut listed, mut has_evacuation) = (0, 0, BTreeSet::new(), false);
        let (mut chunks, mut free_pages, mut touched_pages) = (0, 0, 0);
        assert!(self.owner == owner && self.first_free <= self.chunks.len());
        for (index, chunk) in self.chunks.iter().enumerate() {
            let Some(chunk) = chunk else { continue };
            assert!(index >= self.first_free || chunk.free == 0);
            assert_eq!(chunk.free | chunk.touched, u32::MAX, "a page in use is resident");
            chunks += 1;
            free_pages += chunk.free.count_ones() as usize;
            touched_pages += chunk.touched.count_ones() as usize;
            for number in (0..PAGES).filter(|number| chunk.free >> number & 1 == 0) {
                // SAFETY: a page that is not free has a head, which is this core's.
                unsafe {
                    let page = page_of(chunk.base.as_ptr().add(number * PAGE));
                    assert_eq!(((*page).owner, (*page).chunk as usize), (owner, index));
                    check_page(page, if number == 0 { HEADS } else { 8 });
                    used += i64::from((*page).live) * i64::from((*page).class) * 8;
                    untouched +=
                        usize::from((*page).has_untouched_end) * (PAGE - usize::from((*page).fresh) * 8);
                    has_evacuation |= (*page).state == EVACUATING;
                    listed.extend(((*page).state == LISTED).then_some(page));
                }
            }
        }
        assert_eq!((self.used, self.untouched), (used, untouched));
        assert_eq!(
            (self.chunk_count, self.free_pages, self.touched_pages),
            (chunks, free_pages, touched_pages)
        );
        for (class, &first) in self.classes.iter().enumerate() {
            let (mut prev, mut page) = (null_mut(), first);
            while !page.is_null() {
                assert!(listed.remove(&page), "a list has only listed pages, each once");
                // SAFETY: the page is in use, by the assertion.
                unsafe {
                    assert_eq!((usize::from((*page).class), (*page).prev), (class, prev));
                    (prev, page) = (page, (*page).next);
                }
            }
        }
        assert!(listed.is_empty(), "a listed page is on the list of its class");
        has_evacuation
    }
}

/// Checks the state and the free list of a page whose blocks begin at the offset `first`.
///
/// # Safety
/// `page` is the head of a page of this core that is not free.
unsafe fn check_page(page: *mut Page, first: usize) {
    // SAFETY: the caller's promise. A link is read only at an offset that is checked to be that of a block.
    unsafe {
        let Page { class, state, live, capacity, mut free, fresh, .. } = *page;
        assert!((1..CLASSES).contains(&class.into()));
        let (size, reached) = (usize::from(class) * 8, usize::from(fresh) * 8);
        assert_eq!(usize::from(capacity), (PAGE - first) / size);
        assert!(reached <= PAGE && (reached - first).is_multiple_of(size));
        match state {
            LISTED => assert!(live < capacity),
            EVACUATING => assert!(live > 0),
            _ => assert_eq!((state, live), (0, capacity)),
        }
        for _ in usize::from(live)..(reached - first) / size {
            let offset = usize::from(free) * 8;
            assert!((first..reached).contains(&offset) && (offset - first).is_multiple_of(size));
            free = page_base(page).add(offset).cast::<u16>().read();
        }
        assert!(free == 0 && first + usize::from(live) * size <= reached, "each block is in use or free");
    }
}
