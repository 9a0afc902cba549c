//! A leaf of the tree: a run of elements in two kilobytes.
//!
//! ```text
//!     bytes     place of the first element's record 16 bits | of the second | ...  free  ... | record | record
//!     record    score 64 bits | length 8 bits | member | a byte, if that makes the length even
//!               score 64 bits | 255 | number of a long member 32 bits | a byte
//!     hole      where the next hole is 16 bits | its own size 16 bits | ...
//! ```
//!
//! Only the places stand in the order of the set. A record stays where it is while others come and go, so that the index can
//! point at it.
//!
//! 1. A record begins at an even place. A removed record leaves a hole, and a new one goes into the first hole that has its
//!    size or at least [`HOLE`] bytes more. Only [`Leaf::compact`] closes holes.
//! 2. Members of more than [`MOST_INLINE`] bytes lie elsewhere, so a leaf has room for a handful of elements at least.

use std::cmp::Ordering;
use std::ops::Range;

/// The size of a leaf. Larger ones make it slower to search and to change a leaf, and smaller ones make what the tree needs
/// for each of them count more.
const SIZE: usize = 2048;
/// The bytes of a leaf for elements.
pub(super) const ROOM: usize = SIZE - 8;
/// A longer member is not stored in the leaf.
pub(super) const MOST_INLINE: usize = 254;
const LONG: u8 = 255;
const SCORE: usize = 8;
/// The bytes before a member.
const FRONT: usize = SCORE + 1;
/// The bytes of an element's place.
const PLACE: usize = 2;
const LINE: usize = 64;
/// The least bytes of a hole.
const HOLE: usize = 4;
/// Marks the end of the list of holes.
const NONE: u16 = u16::MAX;

/// Compares two elements in the order of a sorted set: by score, and for equal scores by the member's bytes. Scores are
/// never NaN.
#[inline]
pub(super) fn compare(left: (f64, &[u8]), right: (f64, &[u8])) -> Ordering {
    match left.0.partial_cmp(&right.0) {
        Some(Ordering::Equal) | None => left.1.cmp(right.1),
        Some(order) => order,
    }
}

/// A member as a leaf stores it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Name<'a> {
    Inline(&'a [u8]),
    /// The number of a member that lies elsewhere.
    Long(u32),
}

impl Name<'_> {
    /// Returns the bytes that an element with this member takes in a leaf.
    #[inline]
    pub fn size(self) -> usize {
        PLACE + self.record()
    }

    #[inline]
    fn record(self) -> usize {
        match self {
            Name::Inline(member) => (FRONT + member.len()).next_multiple_of(2),
            Name::Long(_) => FRONT + 5,
        }
    }
}

/// Some elements in the order of their scores and members.
#[derive(Clone)]
#[repr(align(64))]
pub(super) struct Leaf {
    count: u16,
    /// Where the records begin.
    records: u16,
    /// The bytes of all records that are there.
    used: u16,
    /// The first hole.
    hole: u16,
    bytes: [u8; ROOM],
}

impl Leaf {
    pub const EMPTY: Leaf = Leaf { count: 0, records: ROOM as u16, used: 0, hole: NONE, bytes: [0; ROOM] };

    #[inline]
    pub fn len(&self) -> usize {
        usize::from(self.count)
    }

    /// Returns the bytes that the elements take.
    #[inline]
    pub fn bytes(&self) -> usize {
        usize::from(self.used) + PLACE * self.len()
    }

    fn short(&self, at: u16) -> u16 {
        let at = usize::from(at);
        u16::from_le_bytes([self.bytes[at], self.bytes[at + 1]])
    }

    fn set_short(&mut self, at: u16, value: u16) {
        let at = usize::from(at);
        self.bytes[at..at + 2].copy_from_slice(&value.to_le_bytes());
    }

    /// Returns the first hole for a record of so many bytes, and the hole before it in the list.
    fn find_hole(&self, size: usize) -> Option<(u16, u16)> {
        let (mut before, mut hole) = (NONE, self.hole);
        while hole != NONE {
            let found = usize::from(self.short(hole + 2));
            if found == size || found >= size + HOLE {
                return Some((before, hole));
            }
            (before, hole) = (hole, self.short(hole));
        }
        None
    }

    /// Returns whether an element can be added without [`Leaf::compact`].
    pub fn takes(&self, name: Name) -> bool {
        let gap = usize::from(self.records) - PLACE * self.len();
        gap >= name.size() || gap >= PLACE && self.find_hole(name.record()).is_some()
    }

    /// Returns the place for a record.
    fn allocate(&mut self, size: usize) -> u16 {
        let Some((before, hole)) = self.find_hole(size) else {
            self.records -= size as u16;
            return self.records;
        };
        let (next, rest) = (self.short(hole), self.short(hole + 2) - size as u16);
        let next = if rest == 0 {
            next
        } else {
            let rest_at = hole + size as u16;
            self.set_short(rest_at, next);
            self.set_short(rest_at + 2, rest);
            rest_at
        };
        match before {
            NONE => self.hole = next,
            _ => self.set_short(before, next),
        }
        hole
    }

    #[inline]
    fn places(&self) -> &[[u8; PLACE]] {
        self.bytes[..PLACE * self.len()].as_chunks().0
    }

    /// Returns where the record of an element is.
    #[inline]
    pub fn place(&self, index: usize) -> u16 {
        u16::from_le_bytes(self.places()[index])
    }

    /// Returns the index of the element whose record is at this place.
    #[inline]
    pub fn index_of(&self, place: u16) -> usize {
        let wanted = place.to_le_bytes();
        // Whole groups are compared without a branch for each place.
        let places = self.places();
        let group = places
            .chunks(16)
            .position(|group| group.iter().fold(false, |found, &place| found | (place == wanted)))
            .expect("a place in this leaf");
        let within = places[16 * group..].iter().position(|&place| place == wanted);
        16 * group + within.expect("the group has it")
    }

    /// Returns the score and the member at a place.
    #[inline(always)]
    pub fn record(&self, place: u16) -> (f64, Name<'_>) {
        let (score, rest) =
            self.bytes[usize::from(place)..].split_first_chunk().expect("a record begins with its score");
        let name = match rest[0] {
            LONG => Name::Long(u32::from_le_bytes([rest[1], rest[2], rest[3], rest[4]])),
            length => Name::Inline(&rest[1..1 + usize::from(length)]),
        };
        (f64::from_le_bytes(*score), name)
    }

    #[inline]
    pub fn get(&self, index: usize) -> (f64, Name<'_>) {
        self.record(self.place(index))
    }

    /// Reads a byte of each cache line, so that the processor fetches all of them at once. Records are in no order, so it would
    /// wait for many of them one after the other.
    pub fn touch(&self) {
        let lines = self.bytes.iter().step_by(LINE);
        std::hint::black_box(lines.fold(0, |sum, &byte| sum ^ byte));
    }

    /// Returns the address of a place in memory.
    #[inline]
    pub fn address(&self, place: u16) -> *const u8 {
        self.bytes[usize::from(place)..].as_ptr()
    }

    /// Adds an element, which the leaf must take. Returns the place of its record.
    pub fn insert(&mut self, index: usize, score: f64, name: Name) -> u16 {
        let size = name.record();
        let place = self.allocate(size);
        let at = usize::from(place);
        self.bytes[at..at + SCORE].copy_from_slice(&score.to_le_bytes());
        match name {
            Name::Inline(member) => {
                self.bytes[at + SCORE] = member.len() as u8;
                self.bytes[at + FRONT..at + FRONT + member.len()].copy_from_slice(member);
            }
            Name::Long(number) => {
                self.bytes[at + SCORE] = LONG;
                self.bytes[at + FRONT..at + FRONT + 4].copy_from_slice(&number.to_le_bytes());
            }
        }
        let (own, end) = (PLACE * index, PLACE * self.len());
        self.bytes.copy_within(own..end, own + PLACE);
        self.bytes[own..own + PLACE].copy_from_slice(&place.to_le_bytes());
        self.used += size as u16;
        self.count += 1;
        place
    }

    /// Removes some elements.
    pub fn remove(&mut self, elements: Range<usize>) {
        for index in elements.clone() {
            let place = self.place(index);
            let size = self.record(place).1.record() as u16;
            self.used -= size;
            self.set_short(place, self.hole);
            self.set_short(place + 2, size);
            self.hole = place;
        }
        let end = PLACE * self.len();
        self.bytes.copy_within(PLACE * elements.end..end, PLACE * elements.start);
        self.count -= elements.len() as u16;
        if self.count == 0 {
            (self.records, self.hole) = (ROOM as u16, NONE);
        }
    }

    /// Gives the element at a place another score and another index.
    pub fn change_score(&mut self, from: usize, to: usize, score: f64) {
        let at = usize::from(self.place(from));
        self.bytes[at..at + SCORE].copy_from_slice(&score.to_le_bytes());
        let places = self.bytes[..PLACE * usize::from(self.count)].as_chunks_mut::<PLACE>().0;
        if from < to {
            places[from..=to].rotate_left(1);
        } else {
            places[to..=from].rotate_right(1);
        }
    }

    /// Closes the holes between records, which are then in the order of the set. Returns the leaf as it was.
    pub fn compact(&mut self) -> Leaf {
        let old = std::mem::replace(self, Leaf::EMPTY);
        for index in 0..old.len() {
            let (score, name) = old.get(index);
            self.insert(index, score, name);
        }
        old
    }

    /// Checks that records and holes fill the end of the leaf without a gap or an overlap.
    pub fn check(&self) {
        let records = (0..self.len()).map(|index| (self.place(index), self.get(index).1.record() as u16));
        let mut pieces: Vec<(u16, u16)> = records.collect();
        assert_eq!(pieces.iter().map(|&(_, size)| size).sum::<u16>(), self.used);
        let first = Some(self.hole).filter(|&hole| hole != NONE);
        let holes = std::iter::successors(first, |&hole| Some(self.short(hole)).filter(|&next| next != NONE));
        pieces.extend(holes.take(ROOM).map(|hole| (hole, self.short(hole + 2))));
        pieces.sort_unstable();
        assert!(PLACE * self.len() <= usize::from(self.records));
        let end = pieces.iter().fold(self.records, |at, &(place, size)| {
            assert!(place == at && place % 2 == 0 && usize::from(size) >= HOLE, "rule 1");
            at + size
        });
        assert_eq!(usize::from(end), ROOM);
    }
}
