//! An array: its elements, and the cursor at which ARINSERT and ARRING write.
//!
//! 1. An element that is the shortest text of an integer is kept as that integer. So equal texts are equal [`Item`]s.
//! 2. No chunk is empty, and two neighbours that have shrunk are joined.

use crate::chunk::{Chunk, MOST_ENTRIES};
use crate::directory::{Directory, Place};
use crate::slices::Slices;
use datatypes::listpack::Item;
use datatypes::parse_i64;
use std::ops::RangeInclusive;

/// The highest index. The length of an array with this index still has 64 bits.
pub const LAST_INDEX: u64 = u64::MAX - 1;

/// Strings under indexes from 0 to [`LAST_INDEX`].
#[derive(Clone, Default)]
pub struct Array {
    pub(crate) directory: Directory,
    count: u64,
    cursor: u64,
    /// The slices of the default size, which are counted at each change.
    pub(crate) slices: Slices,
}

impl Array {
    /// Returns the number of elements.
    pub fn count(&self) -> u64 {
        self.count
    }

    /// Returns the highest index of an element plus one, or 0.
    pub fn length(&self) -> u64 {
        self.directory.last().map_or(0, |chunk| chunk.last + 1)
    }

    /// Returns the index behind the last insert, which is 0 at first and above [`LAST_INDEX`] if no index is left.
    pub fn cursor(&self) -> u64 {
        self.cursor
    }

    /// Sets the [cursor](Array::cursor).
    pub fn seek(&mut self, cursor: u64) {
        self.cursor = cursor;
    }

    /// Returns the element with this index.
    pub fn get(&self, index: u64) -> Option<Item<'_>> {
        self.directory.find(index)?.1.get(index)
    }

    /// Returns the lowest index from `from` on that has an element.
    pub fn first_from(&self, from: u64) -> Option<u64> {
        match self.directory.find(from)? {
            (_, chunk) if from <= chunk.first => Some(chunk.first),
            (_, chunk) if from <= chunk.last => Some(chunk.first_from(from)?.0),
            (place, _) => Some(self.directory.next(place)?.1.first),
        }
    }

    /// Returns whether all elements have their indexes in a range.
    pub fn lies_in(&self, range: &RangeInclusive<u64>) -> bool {
        self.first_from(0).is_none_or(|first| range.contains(&first) && range.contains(&(self.length() - 1)))
    }

    /// Shows the elements from the index `from` to the index `to` to `each`, as long as that returns true. It goes backwards if
    /// `from` is the higher one.
    pub fn scan<'a>(&'a self, from: u64, to: u64, mut each: impl FnMut(u64, Item<'a>) -> bool) {
        let mut next = self.directory.find(from);
        if from <= to {
            while let Some((place, chunk)) = next {
                for (index, entry) in chunk.entries() {
                    if index > to || index >= from && !each(index, entry.item()) {
                        return;
                    }
                }
                next = self.directory.next(place);
            }
            return;
        }
        // Entries can only be read forwards.
        let mut entries = [(0, 0); MOST_ENTRIES];
        while let Some((place, chunk)) = next {
            let mut offset = 0;
            for (kept, (index, entry)) in entries.iter_mut().zip(chunk.entries()) {
                *kept = (index, std::mem::replace(&mut offset, entry.end));
            }
            for &(index, offset) in entries[..chunk.count].iter().rev() {
                if index < to || index <= from && !each(index, chunk.entry_at(offset).item()) {
                    return;
                }
            }
            next = self.directory.previous(place);
        }
    }

    /// Returns the indexes that the last `count` inserts have used if the array is a ring: ranges, the older one first.
    pub fn last_places(&self, count: u64) -> impl DoubleEndedIterator<Item = RangeInclusive<u64>> + use<> {
        let (count, length) = (count.min(self.count), self.length());
        let end = if self.cursor == 0 { length } else { self.cursor };
        let wrapped = count.saturating_sub(end);
        let ranges = [(length, wrapped), (end, count - wrapped)];
        ranges.into_iter().filter(|&(_, count)| count > 0).map(|(end, count)| end - count..=end - 1)
    }

    /// Sets an element. Returns whether its index was empty. The index must not be above [`LAST_INDEX`].
    pub fn set(&mut self, index: u64, value: &[u8]) -> bool {
        self.set_item(index, parse_i64(value).map_or(Item::Str(value), Item::Int))
    }

    pub(crate) fn set_item(&mut self, index: u64, item: Item<'_>) -> bool {
        assert!(index <= LAST_INDEX, "the caller has checked the index");
        self.slices.add(self.slices_opened_by(index));
        let is_new = match self.room_for(index, item) {
            Ok(place) => {
                let (is_new, has_shrunk) = self.directory.change(place, |chunk| {
                    let len = chunk.len();
                    (chunk.splice(index, index, Some(item)) == 0, chunk.len() < len)
                });
                if has_shrunk {
                    self.join_around(index);
                }
                is_new
            }
            Err(place) => {
                let mut chunk = Chunk::default();
                chunk.splice(index, index, Some(item));
                self.directory.insert(place, chunk);
                true
            }
        };
        self.count += u64::from(is_new);
        is_new
    }

    /// Returns the chunk that takes an element, or else the place for a new chunk. It splits chunks as needed.
    fn room_for(&mut self, index: u64, item: Item<'_>) -> Result<Place, Place> {
        loop {
            let (place, chunk) = self.directory.find(index).ok_or(Place::default())?;
            let behind = Place { chunk: place.chunk + 1, ..place };
            if chunk.has_room(index, item) {
                return Ok(place);
            }
            if index < chunk.first {
                return Err(place);
            }
            if index > chunk.last {
                let next = self.directory.next(place).filter(|(_, next)| next.has_room(index, item));
                return next.map(|(place, _)| place).ok_or(behind);
            }
            let second = self.directory.change(place, Chunk::split);
            self.directory.insert(behind, second);
        }
    }

    /// Removes the elements in a range, and returns how many they were.
    pub fn remove(&mut self, range: RangeInclusive<u64>) -> u64 {
        let (from, to) = (*range.start(), *range.end());
        if self.first_from(from).is_none_or(|first| first > to) {
            return 0;
        }
        let (slices, mut removed) = (self.slices_around(&range), 0);
        // Going backwards keeps the next place valid, and moves few chunks.
        let mut next = self.directory.find(to).map(|(place, _)| place);
        while let Some(place) = next {
            let Some(chunk) = self.directory.get(place).filter(|chunk| chunk.last >= from) else { break };
            let is_covered = from <= chunk.first && chunk.last <= to;
            next = self.directory.previous(place).map(|(place, _)| place);
            removed += match is_covered {
                true => self.directory.remove(place).count,
                false => self.directory.change(place, |chunk| chunk.splice(from, to, None)),
            } as u64;
        }
        self.count -= removed;
        self.slices.add(self.slices_around(&range));
        self.slices.subtract(slices);
        self.join_around(from);
        if let Some(behind) = self.first_from(to) {
            self.join_around(behind);
        }
        removed
    }

    /// Rule 2, for the chunk at an index.
    fn join_around(&mut self, index: u64) {
        let Some((place, _)) = self.directory.find(index) else { return };
        let previous = self.directory.previous(place).map(|(place, _)| place);
        for first in [place].into_iter().chain(previous) {
            let pair = self.directory.get(first).zip(self.directory.next(first));
            if let Some((_, (second, _))) = pair.filter(|(first, (_, second))| first.can_join(second)) {
                let second = self.directory.remove(second);
                self.directory.change(first, |chunk| chunk.join(&second));
            }
        }
    }

    /// Panics unless all invariants of the array hold. This looks at every element, and is for tests and fuzzers.
    pub fn check_invariants(&self) {
        assert_eq!(self.directory.check_invariants(), self.count);
        assert_eq!(self.slices, self.slices_around(&(0..=LAST_INDEX)));
        self.scan(0, LAST_INDEX, |_, item| {
            assert!(!matches!(item, Item::Str(text) if parse_i64(text).is_some()), "rule 1");
            true
        });
    }

    /// Returns whether the array has to be [made a ring](Array::as_ring) of this size before ARRING writes to it: it is longer,
    /// or it is shorter and has wrapped around.
    pub fn needs_resize(&self, size: u64) -> bool {
        let length = self.length();
        length > size || length < size && (1..length).contains(&self.cursor)
    }

    /// Returns an array with up to `size` of the last inserts, from index 0 on and the oldest first. They end at an empty index.
    pub fn as_ring(&self, size: u64) -> Array {
        let length = self.length();
        let Some(last) = length.checked_sub(1) else { return Array::default() };
        let newest = self.cursor.checked_sub(1).map_or(last, |index| index % length);
        let run_from = |from: u64, most: u64| {
            let mut run = 0;
            self.scan(from, 0, |index, _| {
                let goes_on = run < most && index + run == from;
                run += u64::from(goes_on);
                goes_on
            });
            run
        };
        let newer = run_from(newest, size);
        let older = if newer == newest + 1 { run_from(last, size.min(length) - newer) } else { 0 };
        let mut ring = Array::default();
        for (end, count) in [(last, older), (newest, newer)].into_iter().filter(|&(_, count)| count > 0) {
            self.scan(end + 1 - count, end, |_, item| ring.set_item(ring.count, item));
        }
        ring.cursor = ring.count;
        ring
    }
}
