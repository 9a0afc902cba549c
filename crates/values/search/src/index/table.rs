//! The documents of an index: number, key, slot, record, and when each has changed and is due.
//!
//! 1. A key keeps its number as long as it is in the index. So a walk by numbers meets it once.
//! 2. Every change takes the next version. By it a query that has paused finds the documents that have changed since.
//! 3. A document is hidden if its slot was removed after its last change, or if it is discarded.

use super::ordered::{Entry, Ordered, Place, abbreviation};
use super::postings::Postings;
use super::record::Record;
use super::slab::{PAGE, Slab};
use datatypes::footprint::allocated;
use slot::{Slot, SlotSet};
use std::collections::BTreeSet;
use std::ops::Range;

const NEVER: u64 = u64::MAX;
/// The version of a discarded document.
const DISCARDED: u64 = 0;

#[derive(Default)]
pub struct Document {
    record: Box<[u8]>,
    pub version: u64,
}

impl Document {
    #[inline]
    pub fn record(&self) -> Record<'_> {
        Record(&self.record)
    }
}

/// What is known of the numbers of one page of the slab, so that most pages need no look.
struct Page {
    /// The greatest version.
    latest: u64,
    /// The least of `dues`.
    earliest_ms: u64,
    /// When each document is due, if any is.
    dues: Option<Box<[u64; PAGE]>>,
}

/// The documents of a slot that are not hidden.
struct SlotCount {
    slot: Slot,
    documents: u32,
    words: u64,
    /// The version at which the slot was last removed.
    removed_at: u64,
}

#[derive(Default)]
pub struct Table {
    documents: Slab<Document>,
    slots: Vec<u16>,
    pages: Vec<Page>,
    /// The pages that have documents with an expiry, by the earliest.
    due_pages: BTreeSet<(u64, u32)>,
    by_key: Ordered,
    /// The length of the prefix that all keys have. Abbreviations begin behind it.
    shared: usize,
    all: Postings,
    /// The slots that have ever had a document, in order.
    counts: Vec<SlotCount>,
    /// The slots that have documents which are not hidden.
    filled: Box<SlotSet>,
    hidden: usize,
    words: u64,
    version: u64,
    record_bytes: usize,
}

impl Table {
    pub fn new(shared: usize) -> Table {
        Table { shared, ..Table::default() }
    }

    /// Returns the number of documents that are not hidden.
    pub fn shown(&self) -> usize {
        self.documents.len() - self.hidden
    }

    pub fn hidden(&self) -> usize {
        self.hidden
    }

    /// Returns the number of words in the documents that are not hidden.
    pub fn words(&self) -> u64 {
        self.words
    }

    pub fn filled(&self) -> &SlotSet {
        &self.filled
    }

    pub fn version(&self) -> u64 {
        self.version
    }

    /// Returns a number that is above all that are in use.
    pub fn end(&self) -> u32 {
        self.documents.end()
    }

    pub fn all(&self) -> &Postings {
        &self.all
    }

    pub fn memory(&self) -> usize {
        let pages = self.pages.capacity() * size_of::<Page>() + self.due_pages.len() * (PAGE * 8 + 32);
        let slots = self.slots.capacity() * 2
            + self.counts.capacity() * size_of::<SlotCount>()
            + size_of::<SlotSet>();
        self.documents.memory() + self.record_bytes + self.by_key.memory() + self.all.memory() + pages + slots
    }

    #[inline]
    pub fn get(&self, number: u32) -> Option<&Document> {
        self.documents.get(number)
    }

    #[inline]
    pub fn slot(&self, number: u32) -> Slot {
        Slot::new(self.slots[number as usize]).expect("only slots are stored")
    }

    /// Returns whether a document, which is there, is hidden.
    #[inline]
    pub fn is_hidden(&self, number: u32) -> bool {
        self.hidden > 0 && {
            let version = self.documents[number].version;
            version == DISCARDED
                || self.count_of(self.slot(number)).is_ok_and(|at| version < self.counts[at].removed_at)
        }
    }

    #[inline]
    pub fn is_due(&self, number: u32, now_ms: u64) -> bool {
        let page = &self.pages[number as usize / PAGE];
        page.earliest_ms <= now_ms
            && page.dues.as_ref().is_some_and(|dues| dues[number as usize % PAGE] <= now_ms)
    }

    /// Returns ranges of numbers that have all documents that are due.
    pub fn due_ranges(&self, now_ms: u64) -> impl Iterator<Item = Range<u32>> + '_ {
        self.due_pages.range(..=(now_ms, u32::MAX)).map(|&(_, page)| numbers_of(page as usize))
    }

    /// Returns the documents from `first` on that have changed after a version, in order.
    pub fn changed_since(&self, version: u64, first: u32) -> impl Iterator<Item = u32> + '_ {
        let pages = self.pages.iter().enumerate().skip(first as usize / PAGE);
        pages.filter(move |(_, page)| page.latest > version).flat_map(|(at, _)| numbers_of(at)).filter(
            move |&number| number >= first && self.get(number).is_some_and(|found| found.version > version),
        )
    }

    fn abbreviation(&self, key: &[u8]) -> u64 {
        abbreviation(key.get(self.shared..).unwrap_or_default())
    }

    /// Returns the number of a key, or else the place for it.
    pub fn find(&self, key: &[u8]) -> Result<u32, Place> {
        let place = self.place_of(key);
        let found = self.by_key.get(place).filter(|entry| {
            entry.rank == self.abbreviation(key) && self.documents[entry.number].record().key() == key
        });
        found.map(|entry| entry.number).ok_or(place)
    }

    /// Returns the documents in the order of their keys, from this key on.
    pub fn by_key_from(&self, key: Option<&[u8]>) -> impl Iterator<Item = Entry> + use<'_> {
        self.by_key.from(key.map_or_else(|| self.by_key.seek(0, |_| false), |key| self.place_of(key)))
    }

    fn place_of(&self, key: &[u8]) -> Place {
        self.by_key.seek(self.abbreviation(key), |number| self.documents[number].record().key() < key)
    }

    fn count_of(&self, slot: Slot) -> Result<usize, usize> {
        self.counts.binary_search_by_key(&slot.get(), |count| count.slot.get())
    }

    /// Adds a document that has no record yet. [`Table::replace`] has to follow.
    pub fn add(&mut self, place: Place, key: &[u8], slot: Slot) -> u32 {
        let number = self.documents.insert(Document::default());
        self.by_key.insert(place, Entry { rank: self.abbreviation(key), number });
        self.all.set(number, true);
        if number as usize == self.slots.len() {
            self.slots.push(0);
        }
        self.slots[number as usize] = slot.get();
        if number as usize / PAGE == self.pages.len() {
            self.pages.push(Page { latest: 0, earliest_ms: NEVER, dues: None });
        }
        let at = self.count_of(slot).unwrap_or_else(|at| {
            self.counts.insert(at, SlotCount { slot, documents: 0, words: 0, removed_at: 0 });
            at
        });
        self.counts[at].documents += 1;
        self.filled.insert(slot);
        number
    }

    /// Gives a document that is not hidden another record, which has so many more words.
    pub fn replace(&mut self, number: u32, record: Record<'_>, more_words: i64) {
        let old = std::mem::replace(&mut self.documents[number].record, record.0.into());
        self.record_bytes = self.record_bytes + allocated(record.0.len()) - allocated(old.len());
        if more_words != 0 {
            self.count(number, 0, more_words);
        }
        self.touch(number);
    }

    fn count(&mut self, number: u32, more_documents: i32, more_words: i64) {
        let at = self.count_of(self.slot(number)).expect("the slot of a document is counted");
        let count = &mut self.counts[at];
        count.documents = count.documents.wrapping_add_signed(more_documents);
        count.words = count.words.wrapping_add_signed(more_words);
        if count.documents == 0 {
            self.filled.remove(count.slot);
        }
        self.words = self.words.wrapping_add_signed(more_words);
    }

    pub fn touch(&mut self, number: u32) {
        self.version += 1;
        self.documents[number].version = self.version;
        self.pages[number as usize / PAGE].latest = self.version;
    }

    /// Notes when a document is due. Returns whether that is a change.
    pub fn set_due(&mut self, number: u32, due_ms: Option<u64>) -> bool {
        let (index, at, due_ms) = (number / PAGE as u32, number as usize % PAGE, due_ms.unwrap_or(NEVER));
        let page = &mut self.pages[index as usize];
        let old_ms = page.dues.as_ref().map_or(NEVER, |dues| dues[at]);
        if old_ms == due_ms {
            return false;
        }
        let dues = page.dues.get_or_insert_with(|| Box::new([NEVER; PAGE]));
        dues[at] = due_ms;
        if old_ms == page.earliest_ms || due_ms < page.earliest_ms {
            self.due_pages.remove(&(page.earliest_ms, index));
            page.earliest_ms = dues.iter().copied().fold(NEVER, u64::min);
            if page.earliest_ms == NEVER {
                page.dues = None;
            } else {
                self.due_pages.insert((page.earliest_ms, index));
            }
        }
        true
    }

    /// Removes a document that has so many words.
    pub fn remove(&mut self, number: u32, words: usize) {
        if self.is_hidden(number) {
            self.hidden -= 1;
        } else {
            self.count(number, -1, -(words as i64));
        }
        self.set_due(number, None);
        self.all.set(number, false);
        self.by_key.remove(self.place_of(self.documents[number].record().key()));
        self.record_bytes -= allocated(self.documents.remove(number).record.len());
        self.version += 1;
    }

    /// Hides a document that is shown, and has so many words.
    pub fn discard(&mut self, number: u32, words: usize) {
        self.count(number, -1, -(words as i64));
        self.documents[number].version = DISCARDED;
        self.hidden += 1;
        self.version += 1;
    }

    pub fn hide(&mut self, slot: Slot) {
        let Ok(at) = self.count_of(slot) else { return };
        self.version += 1;
        let empty = SlotCount { slot, documents: 0, words: 0, removed_at: self.version };
        let count = std::mem::replace(&mut self.counts[at], empty);
        self.hidden += count.documents as usize;
        self.filled.remove(slot);
        self.words -= count.words;
    }

    pub fn dismantle(&mut self, steps: &mut usize) -> bool {
        while *steps > 0 && self.pages.pop().is_some() {
            self.due_pages.pop_last();
            *steps -= 1;
        }
        self.documents.dismantle(steps) && self.by_key.dismantle(steps)
    }
}

fn numbers_of(page: usize) -> Range<u32> {
    (page * PAGE) as u32..((page + 1) * PAGE) as u32
}
