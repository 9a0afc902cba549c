//! The tag of a record whose value compression looks after, and the header of a compressed value.
//!
//! ```text
//!     value        | tag 2 | uncompressed bytes |     a boxed value has only the tag here
//!                  | tag 2 | length | [elements] | [next expiry 8] | frame |
//!     tag          type 3 bits | state 3 bits | thorough | used       heat 4 bits | dictionary 4 bits
//! ```
//!
//! The head of such a record has [`TAGGED`] in place of its type. Without compression no record has a tag.

use super::{Record, TAGGED, TYPE};
use crate::memory::Memory;
use crate::value::ValueType;
use compression::{DictionaryId, Effort, Heat, Savings, Shelf, State};

/// The bytes of a tag.
pub(super) const TAG: usize = 2;

/// What compression knows of a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Tag {
    pub state: State,
    pub heat: Heat,
    /// How hard the value is compressed, whenever it is.
    pub effort: Effort,
    /// The dictionary with which the value is compressed, or was tried.
    pub dictionary: DictionaryId,
}

impl Tag {
    /// Returns the tag of a value of which nothing else is known.
    pub fn new(state: State) -> Tag {
        Tag { state, heat: Heat::default(), effort: Effort::Quick, dictionary: DictionaryId::NONE }
    }

    #[inline]
    pub(super) fn to_bytes(self, value_type: ValueType) -> [u8; TAG] {
        let flags = u8::from(self.effort == Effort::Thorough) << 6 | u8::from(self.heat.is_used) << 7;
        [value_type as u8 | (self.state as u8) << 3 | flags, self.heat.level | self.dictionary.bits() << 4]
    }

    #[inline]
    fn from_bytes([first, second]: [u8; TAG]) -> Tag {
        Tag {
            state: State::ALL[usize::from(first >> 3 & 7)],
            heat: Heat { level: second & 15, is_used: first >> 7 == 1 },
            effort: if first >> 6 & 1 == 1 { Effort::Thorough } else { Effort::Quick },
            dictionary: DictionaryId::from_bits(second >> 4),
        }
    }
}

/// What is known of a compressed value without its bytes.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Header {
    /// The length of the uncompressed bytes.
    pub len: usize,
    /// The elements of a collection.
    pub elements: usize,
    /// When the first field of a hash expires.
    pub due: Option<u64>,
}

impl Header {
    pub fn write(self, value_type: ValueType, into: &mut Vec<u8>) {
        let mut write = |mut number: usize| {
            while number >= 0x80 {
                into.push(number as u8 | 0x80);
                number >>= 7;
            }
            into.push(number as u8);
        };
        write(self.len);
        if has_elements(value_type) {
            write(self.elements << 1 | usize::from(self.due.is_some()));
        }
        into.extend(self.due.iter().flat_map(|due| due.to_le_bytes()));
    }
}

fn has_elements(value_type: ValueType) -> bool {
    !matches!(value_type, ValueType::String | ValueType::Extension)
}

impl Record {
    #[inline]
    pub(crate) fn is_tagged(self) -> bool {
        self.head() & TYPE == TAGGED
    }

    #[inline]
    fn tag_bytes(self) -> [u8; TAG] {
        *self.entry().stored().first_chunk().expect("the value begins with the tag")
    }

    #[inline]
    pub(super) fn tagged_type(self) -> ValueType {
        ValueType::ALL[usize::from(self.tag_bytes()[0] & TYPE)]
    }

    #[inline]
    pub(crate) fn tag(self) -> Option<Tag> {
        self.is_tagged().then(|| Tag::from_bytes(self.tag_bytes()))
    }

    /// Changes the tag. Whether and with which dictionary the value is compressed has to stay as it is.
    #[inline]
    pub(crate) fn set_tag(self, tag: Tag) {
        assert!(self.is_tagged());
        debug_assert_eq!(self.is_compressed(), tag.state == State::Compressed);
        self.write_stored(0, &tag.to_bytes(self.tagged_type()));
    }

    #[inline]
    pub(crate) fn is_compressed(self) -> bool {
        self.tag().is_some_and(|tag| tag.state == State::Compressed)
    }

    /// Returns the header of a compressed value, and where its frame begins in the stored bytes.
    fn read_header(self) -> (Header, usize) {
        let parts = self.parts();
        let start = parts.key + parts.key_len;
        let mut at = start + TAG;
        let len = self.read_varint(&mut at);
        let elements = if has_elements(self.tagged_type()) { self.read_varint(&mut at) } else { 0 };
        let entry = self.entry();
        let due = entry.stored()[at - start..].first_chunk().filter(|_| elements & 1 == 1).copied();
        let header = Header { len, elements: elements >> 1, due: due.map(u64::from_le_bytes) };
        (header, at - start + due.map_or(0, |due| due.len()))
    }

    /// Returns the header of the value, if that is compressed.
    #[inline]
    pub(crate) fn header(self) -> Option<Header> {
        self.is_compressed().then(|| self.read_header().0)
    }

    /// Returns the sizes of the value if it is compressed as a whole.
    pub(crate) fn savings(self) -> Savings {
        self.header().map_or(Savings::default(), |header| Savings::of(header.len, self.parts().value_len))
    }

    /// Replaces the contents of a vector by the uncompressed bytes of a value that lies in the record.
    #[inline]
    pub(crate) fn read_uncompressed(self, shelf: &Shelf, into: &mut Vec<u8>) {
        match self.tag() {
            Some(Tag { state: State::Compressed, dictionary, .. }) => {
                let ((header, frame), entry) = (self.read_header(), self.entry());
                shelf.with(dictionary, |it| {
                    compression::decompress(&entry.stored()[frame..], it, header.len, into)
                });
            }
            _ => {
                into.clear();
                into.extend_from_slice(self.entry().untagged());
            }
        }
    }

    /// Takes a value that is about to go out of the counts, and ends its use of a dictionary.
    #[inline]
    pub(super) fn release_compressed(self, memory: &mut Memory) {
        if let Some(Tag { state: State::Compressed, dictionary, .. }) = self.tag() {
            memory.count_compressed(self.savings(), -1);
            memory.node().learner().shelf.remove_user(dictionary);
            memory.decompressed.clear();
        }
    }
}
