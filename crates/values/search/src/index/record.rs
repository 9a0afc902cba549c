//! What an index keeps of one document. The document is removed by it, and phrases and scores are read from it.
//!
//! ```text
//!     length of the key | key | section | section | ..        section: field (10 bits), length (22 bits) | cells of 4 bytes
//! ```
//!
//! Sections are in the order of their fields. A field that the document lacks has none.
//!
//! | field | cells |
//! |---|---|
//! | TEXT | a hash of the value (2 cells), then the term of each word, with [`GAP`] between the strings of an array |
//! | TAG | the terms, sorted |
//! | NUMERIC, GEO | the rank of each value (2 cells) |
//! | VECTOR | a hash of the value (2 cells) |
//! | [`SCORE`] | the bits of the number in SCORE_FIELD (2 cells) |

pub type Cell = [u8; 4];

pub const GAP: u32 = u32::MAX;
/// The number of the section that has the score of the document.
pub const SCORE: usize = 1023;
const LENGTH_BITS: u32 = 22;

#[derive(Clone, Copy)]
pub struct Record<'a>(pub &'a [u8]);

#[derive(Clone, Copy, Default, PartialEq)]
pub struct Section<'a>(pub &'a [Cell]);

impl<'a> Record<'a> {
    #[inline]
    fn split(self) -> (&'a [u8], &'a [u8]) {
        let (length, rest) = self.0.split_first_chunk().expect("a record has a key");
        rest.split_at(u32::from_le_bytes(*length) as usize)
    }

    #[inline]
    pub fn key(self) -> &'a [u8] {
        self.split().0
    }

    #[inline]
    pub fn sections(self) -> impl Iterator<Item = (usize, Section<'a>)> {
        let mut cells: &[Cell] = self.split().1.as_chunks().0;
        std::iter::from_fn(move || {
            let (header, rest) = cells.split_first()?;
            let header = u32::from_le_bytes(*header);
            let (section, rest) = rest.split_at((header % (1 << LENGTH_BITS)) as usize);
            cells = rest;
            Some(((header >> LENGTH_BITS) as usize, Section(section)))
        })
    }

    pub fn section(self, field: usize) -> Option<Section<'a>> {
        self.sections().find(|(number, _)| *number == field).map(|(_, section)| section)
    }
}

impl<'a> Section<'a> {
    #[inline]
    pub fn terms(self) -> impl Iterator<Item = u32> + 'a {
        self.0.iter().map(|cell| u32::from_le_bytes(*cell))
    }

    pub fn ranks(self) -> impl Iterator<Item = u64> + 'a {
        self.0.as_flattened().as_chunks().0.iter().map(|bytes| u64::from_le_bytes(*bytes))
    }

    /// Returns the cells of a TEXT field behind the hash.
    #[inline]
    pub fn words(self) -> Section<'a> {
        Section(self.0.get(2..).unwrap_or_default())
    }
}

/// A record that is being written.
pub struct Draft {
    bytes: Vec<u8>,
    header: usize,
}

impl Draft {
    pub fn new(key: &[u8]) -> Draft {
        let mut bytes = Vec::with_capacity(key.len() + 252);
        bytes.extend_from_slice(&(key.len() as u32).to_le_bytes());
        bytes.extend_from_slice(key);
        Draft { bytes, header: 0 }
    }

    pub fn record(&self) -> Record<'_> {
        Record(&self.bytes)
    }

    pub fn begin(&mut self) {
        self.header = self.bytes.len();
        self.term(0);
    }

    pub fn term(&mut self, term: u32) {
        self.bytes.extend_from_slice(&term.to_le_bytes());
    }

    pub fn rank(&mut self, rank: u64) {
        self.bytes.extend_from_slice(&rank.to_le_bytes());
    }

    pub fn copy(&mut self, section: Section<'_>) {
        self.bytes.extend_from_slice(section.0.as_flattened());
    }

    pub fn end(&mut self, field: usize) {
        let length = (self.bytes.len() - self.header) / 4 - 1;
        assert!(length < 1 << LENGTH_BITS, "the values of a document are limited");
        let header = (field as u32) << LENGTH_BITS | length as u32;
        self.bytes[self.header..][..4].copy_from_slice(&header.to_le_bytes());
    }
}
