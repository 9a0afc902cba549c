//! Some neighbouring elements of an array, in one block.
//!
//! ```text
//!     entry:   head | gap | length | bytes
//!
//!     head     bit 7: a gap follows. The other bits: a string of 0 to 117 bytes, an integer of 0 to 8 bytes, or "a length follows"
//!     gap      how many empty indexes lie before the element; the first entry has none. Gaps and lengths have 7 bits a byte
//! ```
//!
//! 1. A chunk has at most [`MOST_ENTRIES`] entries, so that a search in it is short.
//! 2. A chunk has about [`MOST_BYTES`] at most, or else one entry. So no change moves a long value.

use datatypes::footprint::{allocated, of_vector};
use datatypes::listpack::Item;
use datatypes::repack::Repacking;

/// Rule 1.
pub(crate) const MOST_ENTRIES: usize = 64;
/// Rule 2. Heads that grow may add a few bytes.
pub(crate) const MOST_BYTES: usize = 4096;

const HAS_GAP: u8 = 0x80;
/// The code of an integer without bytes, which is 0. Lower codes are the lengths of strings.
const INTEGER: u8 = 118;
const LONG: u8 = 127;
/// The most bytes of a head with its gap.
const HEAD_MAX: usize = 11;

#[derive(Clone, Default)]
pub(crate) struct Chunk {
    /// The indexes of the first and of the last element.
    pub first: u64,
    pub last: u64,
    pub count: usize,
    bytes: Vec<u8>,
}

/// An element in its chunk.
#[derive(Clone, Copy)]
pub(crate) struct Entry<'a> {
    pub gap: u64,
    code: u8,
    value: &'a [u8],
    /// The offsets behind the gap, and behind the entry.
    body: usize,
    pub end: usize,
}

impl<'a> Entry<'a> {
    pub fn item(&self) -> Item<'a> {
        if !(INTEGER..LONG).contains(&self.code) {
            return Item::Str(self.value);
        }
        let folded = self.value.iter().rev().fold(0, |folded, &byte| folded << 8 | u64::from(byte));
        Item::Int((folded >> 1) as i64 ^ -((folded & 1) as i64))
    }
}

/// The bytes of an entry that stand before a string.
#[derive(Default)]
struct Head {
    bytes: [u8; 2 * HEAD_MAX],
    len: usize,
}

impl Head {
    fn new(code: u8, gap: u64) -> Head {
        let mut head = Head::default();
        head.push(if gap == 0 { code } else { code | HAS_GAP });
        if gap != 0 {
            head.push_number(gap);
        }
        head
    }

    /// Returns the head of an element, and the bytes that follow it.
    fn of(item: Item<'_>, gap: u64) -> (Head, &[u8]) {
        match item {
            Item::Int(number) => {
                let folded = (number << 1 ^ number >> 63) as u64;
                let len = 8 - folded.leading_zeros() as usize / 8;
                let mut head = Head::new(INTEGER + len as u8, gap);
                folded.to_le_bytes()[..len].iter().for_each(|&byte| head.push(byte));
                (head, &[])
            }
            Item::Str(text) if text.len() < INTEGER.into() => (Head::new(text.len() as u8, gap), text),
            Item::Str(text) => {
                let mut head = Head::new(LONG, gap);
                head.push_number(text.len() as u64);
                (head, text)
            }
        }
    }

    fn push(&mut self, byte: u8) {
        self.bytes[self.len] = byte;
        self.len += 1;
    }

    fn push_number(&mut self, mut number: u64) {
        while number >= 0x80 {
            self.push(number as u8 | 0x80);
            number >>= 7;
        }
        self.push(number as u8);
    }

    fn as_bytes(&self) -> &[u8] {
        &self.bytes[..self.len]
    }
}

/// Returns about how many bytes an element takes in a chunk.
fn size_of_item(item: Item<'_>) -> usize {
    match item {
        Item::Int(_) => 8,
        Item::Str(text) => text.len(),
    }
}

impl Chunk {
    /// Returns the bytes of the entries.
    pub fn len(&self) -> usize {
        self.bytes.len()
    }

    /// Returns the bytes that the block takes.
    pub fn memory(&self) -> usize {
        of_vector(&self.bytes)
    }

    /// Returns the entry that begins at this offset.
    #[inline]
    pub fn entry_at(&self, offset: usize) -> Entry<'_> {
        let (head, mut at) = (self.bytes[offset], offset + 1);
        let gap = if head & HAS_GAP == 0 { 0 } else { self.number_at(&mut at) };
        let (code, body) = (head & !HAS_GAP, at);
        let len = match code {
            ..INTEGER => code.into(),
            INTEGER..LONG => (code - INTEGER).into(),
            _ => self.number_at(&mut at) as usize,
        };
        Entry { gap, code, value: &self.bytes[at..at + len], body, end: at + len }
    }

    fn number_at(&self, at: &mut usize) -> u64 {
        let (mut number, mut shift) = (0, 0);
        loop {
            let byte = self.bytes[*at];
            *at += 1;
            number |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return number;
            }
            shift += 7;
        }
    }

    /// Returns the entries with their indexes.
    pub fn entries(&self) -> impl Iterator<Item = (u64, Entry<'_>)> {
        let (mut offset, mut next) = (0, self.first);
        std::iter::from_fn(move || {
            let entry = (offset < self.bytes.len()).then(|| self.entry_at(offset))?;
            let index = next + entry.gap;
            (offset, next) = (entry.end, index + 1);
            Some((index, entry))
        })
    }

    /// Returns the first element from this index on.
    pub fn first_from(&self, from: u64) -> Option<(u64, Item<'_>)> {
        self.entries().find(|(index, _)| *index >= from).map(|(index, entry)| (index, entry.item()))
    }

    pub fn get(&self, index: u64) -> Option<Item<'_>> {
        if index > self.last {
            return None;
        }
        self.first_from(index).filter(|found| found.0 == index).map(|found| found.1)
    }

    /// Returns whether the rules allow to put this element into the chunk.
    pub fn has_room(&self, index: u64, item: Item<'_>) -> bool {
        let len = self.bytes.len() + size_of_item(item);
        if self.count < MOST_ENTRIES && len + 3 <= MOST_BYTES {
            return true;
        }
        self.get(index).is_some_and(|old| self.count == 1 || len <= MOST_BYTES + size_of_item(old))
    }

    /// Removes the elements with the indexes `from..=to`, and puts `new` at the index `from`. Returns how many it has removed.
    pub fn splice(&mut self, from: u64, to: u64, new: Option<Item<'_>>) -> usize {
        // The last element that stays before the range, and the first one behind it.
        let (mut before, mut start, mut removed, mut behind) = (None, 0, 0, None);
        if self.count > 0 && from > self.last {
            (before, start) = (Some(self.last), self.bytes.len());
        } else {
            for (index, entry) in self.entries() {
                if index > to {
                    behind = Some((index, entry.code, entry.body));
                    break;
                }
                match index < from {
                    true => (before, start) = (Some(index), entry.end),
                    false => removed += 1,
                }
            }
        }
        let mut gap_before = |index: u64| match before.replace(index) {
            Some(before) => index - before - 1,
            None => {
                self.first = index;
                0
            }
        };
        let (head, text) = new.map(|item| Head::of(item, gap_before(from))).unwrap_or_default();
        match behind {
            Some((index, code, body)) => {
                let next = Head::new(code, gap_before(index));
                self.replace(start, body, [head.as_bytes(), text, next.as_bytes()]);
            }
            None => {
                self.last = before.unwrap_or(0);
                self.replace(start, self.bytes.len(), [head.as_bytes(), text, &[]]);
            }
        }
        self.count = self.count + usize::from(new.is_some()) - removed;
        removed
    }

    /// Replaces the bytes `start..end`. The block keeps little spare room.
    fn replace(&mut self, start: usize, end: usize, parts: [&[u8]; 3]) {
        let (old_len, new_end) =
            (self.bytes.len(), start + parts.iter().map(|part| part.len()).sum::<usize>());
        let len = new_end + old_len - end;
        if len > self.bytes.capacity() || allocated(len + len / 8) < self.bytes.capacity() {
            let mut bytes = Vec::with_capacity(allocated(len));
            bytes.extend_from_slice(&self.bytes[..start]);
            parts.iter().for_each(|part| bytes.extend_from_slice(part));
            bytes.extend_from_slice(&self.bytes[end..]);
            self.bytes = bytes;
            return;
        }
        self.bytes.resize(len.max(old_len), 0);
        if end != new_end {
            self.bytes.copy_within(end..old_len, new_end);
        }
        self.bytes.truncate(len);
        let mut at = start;
        for part in parts {
            self.bytes[at..at + part.len()].copy_from_slice(part);
            at += part.len();
        }
    }

    /// Takes the second half of the elements out of a chunk that has several.
    pub fn split(&mut self) -> Chunk {
        let (first, entry) = self.entries().nth(self.count / 2).expect("the chunk has elements");
        let (head, rest) = (Head::new(entry.code, 0), &self.bytes[entry.body..]);
        let mut second =
            Chunk { first, last: self.last, count: self.count - self.count / 2, bytes: Vec::new() };
        second.replace(0, 0, [head.as_bytes(), rest, &[]]);
        self.splice(first, self.last, None);
        second
    }

    /// Returns whether two chunks together leave room for more, so that the next write does not split them again.
    pub fn can_join(&self, other: &Chunk) -> bool {
        self.count + other.count <= MOST_ENTRIES * 3 / 4 && self.len() + other.len() <= MOST_BYTES * 3 / 4
    }

    /// Appends the elements of a chunk whose indexes are higher.
    pub fn join(&mut self, next: &Chunk) {
        let entry = next.entry_at(0);
        let head = Head::new(entry.code, next.first - self.last - 1);
        self.replace(self.len(), self.len(), [head.as_bytes(), &next.bytes[entry.body..], &[]]);
        (self.last, self.count) = (next.last, self.count + next.count);
    }

    /// Panics unless the rules hold, and the chunk knows its indexes and its count.
    pub fn check_invariants(&self) {
        assert!((1..=MOST_ENTRIES).contains(&self.count));
        assert!(self.count == 1 || self.len() <= MOST_BYTES + 3 * HEAD_MAX);
        assert_eq!((self.entry_at(0).gap, self.entries().count()), (0, self.count));
        assert_eq!(self.entries().last().map(|(index, _)| index), Some(self.last));
    }

    pub fn repack(&mut self, repacking: &mut Repacking) {
        repacking.block(&mut self.bytes);
    }
}
