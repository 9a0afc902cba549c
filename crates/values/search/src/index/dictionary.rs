//! Terms, each with its documents: the words of all TEXT fields, or the tags of one TAG field.
//!
//! 1. A term keeps its number as long as a document has it, and is removed with its last document.
//! 2. A word is a term of its own in each language, since it has another stem there.

use super::ordered::{Entry, Ordered, Place, abbreviation};
use super::postings::Postings;
use super::slab::Slab;
use crate::text::Language;
use datatypes::footprint::allocated;

#[derive(Default)]
pub struct Term {
    pub text: Box<[u8]>,
    pub documents: Postings,
    /// The hash of the stem of a word.
    pub stem: u64,
    /// The TEXT fields in which the word has ever stood ([`field_bit`]).
    pub fields: u32,
    /// `None` for a tag.
    pub language: Option<Language>,
}

/// Returns the bit of the `nth` TEXT field in [`Term::fields`]. The last bit stands for all further fields.
pub fn field_bit(nth: usize) -> u32 {
    1 << nth.min(31)
}

#[derive(Default)]
pub struct Dictionary {
    terms: Slab<Term>,
    by_text: Ordered,
    by_stem: Ordered,
    term_bytes: usize,
    /// The pairs of a term and a document.
    postings: usize,
    /// How many terms have one document, and how many have two.
    rare: [usize; 2],
}

impl Dictionary {
    pub fn len(&self) -> usize {
        self.terms.len()
    }

    pub fn postings(&self) -> usize {
        self.postings
    }

    pub fn memory(&self) -> usize {
        self.terms.memory() + self.by_text.memory() + self.by_stem.memory() + self.term_bytes
    }

    /// Returns about how many of these bytes would be saved if so many `slices` with similar documents had one dictionary.
    ///
    /// The rare terms tell how many further ones the other slices have. Each slice brings at most as many as stand in one document
    /// here (Good and Turing), and all together about `once² / (2 twice)` (Chao).
    pub fn repeated_memory(&self, slices: u8) -> usize {
        let ([once, twice], slices) = (self.rare.map(|count| count as f64), f64::from(slices));
        let further = (slices - 1.0) * once * once / (once + 2.0 * (slices - 1.0) * twice).max(1.0);
        let needed = (1.0 + further / self.len().max(1) as f64) / slices;
        (self.memory() as f64 * (1.0 - needed)) as usize
    }

    #[inline]
    pub fn term(&self, number: u32) -> &Term {
        &self.terms[number]
    }

    fn seek(&self, text: &[u8], language: Option<Language>) -> Place {
        self.by_text.seek(abbreviation(text), |number| {
            let term = &self.terms[number];
            (&*term.text, term.language) < (text, language)
        })
    }

    /// Returns the terms in order, from the first that is not less than this one.
    pub fn from(
        &self,
        text: &[u8],
        language: Option<Language>,
    ) -> impl Iterator<Item = (u32, &Term)> + use<'_> {
        self.by_text.from(self.seek(text, language)).map(|entry| (entry.number, &self.terms[entry.number]))
    }

    /// Returns the terms with this text.
    pub fn exactly<'a>(&'a self, text: &'a [u8]) -> impl Iterator<Item = (u32, &'a Term)> {
        self.from(text, None).take_while(move |(_, term)| *term.text == *text)
    }

    /// Returns the terms that have this stem, and another text than `word`.
    pub fn variants<'a>(&'a self, word: &'a [u8], stem: u64) -> impl Iterator<Item = (u32, &'a Term)> {
        let entries = self.by_stem.from(self.by_stem.seek(stem, |_| false));
        entries
            .take_while(move |entry| entry.rank == stem)
            .map(|entry| (entry.number, &self.terms[entry.number]))
            .filter(move |(_, term)| *term.text != *word)
    }

    /// Returns about how many terms begin with a prefix.
    pub fn estimate(&self, prefix: &[u8]) -> usize {
        let low = abbreviation(prefix);
        self.by_text.estimate(low, low | u64::MAX.checked_shr(8 * prefix.len().min(8) as u32).unwrap_or(0))
    }

    /// Returns the number of a term, which is added if it is new. The caller has to give it a document.
    pub fn intern(
        &mut self,
        text: &[u8],
        language: Option<Language>,
        min_stem_size: usize,
        field_bit: u32,
    ) -> u32 {
        let (place, rank) = (self.seek(text, language), abbreviation(text));
        if let Some(entry) = self.by_text.get(place).filter(|entry| entry.rank == rank) {
            let term = &mut self.terms[entry.number];
            if *term.text == *text && term.language == language {
                term.fields |= field_bit;
                return entry.number;
            }
        }
        let stem = language.map_or(0, |language| language.indexed_stem(text, min_stem_size));
        let term = Term { text: text.into(), documents: Postings::Empty, stem, fields: field_bit, language };
        let number = self.terms.insert(term);
        self.term_bytes += allocated(text.len());
        self.by_text.insert(place, Entry { rank, number });
        if language.is_some() {
            let entry = Entry { rank: stem, number };
            self.by_stem.insert(self.by_stem.place_of(entry), entry);
        }
        number
    }

    /// Gives a document to a term, or takes it away.
    pub fn set(&mut self, number: u32, document: u32, is_member: bool) {
        let documents = &mut self.terms[number].documents;
        self.term_bytes -= documents.memory();
        self.postings -= documents.len();
        if let count @ 1..=2 = documents.len() {
            self.rare[count - 1] -= 1;
        }
        documents.set(document, is_member);
        if let count @ 1..=2 = documents.len() {
            self.rare[count - 1] += 1;
        }
        self.term_bytes += documents.memory();
        self.postings += documents.len();
        if documents.len() == 0 {
            self.remove(number);
        }
    }

    fn remove(&mut self, number: u32) {
        let term = &self.terms[number];
        self.by_text.remove(self.seek(&term.text, term.language));
        let term = self.terms.remove(number);
        self.term_bytes -= allocated(term.text.len());
        if term.language.is_some() {
            self.by_stem.remove(self.by_stem.place_of(Entry { rank: term.stem, number }));
        }
    }

    pub fn dismantle(&mut self, steps: &mut usize) -> bool {
        self.terms.dismantle(steps) && self.by_text.dismantle(steps) && self.by_stem.dismantle(steps)
    }
}
