//! Words and parameters in TEXT fields, also with stars or as fuzzy terms.
//!
//! A parameter has what a user has typed. Its text is split as that of a document is, and none of its signs is an operator.
//! The whole text also counts as one term, as in Redis, which finds the documents that have escaped their punctuation.

use super::scanner::Parser;
use super::{Expansion, Fields, Id, Node};
use crate::error::Result;
use crate::text::{self, Language, Pattern};
use std::collections::BTreeSet;

/// A word of the query or the value of a parameter, in lower case.
pub struct Term {
    text: Vec<u8>,
    is_parameter: bool,
}

/// What stands around a term.
#[derive(Clone, Copy, PartialEq)]
pub enum Form {
    Stars {
        before: bool,
        behind: bool,
    },
    /// The greatest Levenshtein distance.
    Fuzzy(usize),
}

const SIMPLE: Form = Form::Stars { before: false, behind: false };

impl Parser<'_> {
    /// Takes a word or a parameter.
    pub(super) fn term(&mut self) -> Result<Term> {
        let is_parameter = self.take_here("$");
        let mut text = if is_parameter { self.parameter()?.to_vec() } else { self.searched_word()? };
        text::lower(&mut text);
        Ok(Term { text, is_parameter })
    }

    /// Adds the clause for a term.
    pub(super) fn add_term(&mut self, term: Term, form: Form, fields: Fields) -> Result<Option<Id>> {
        let mut words = Vec::new();
        if term.is_parameter {
            // The ideographs of a simple word stay together here, since `add_word` makes a phrase of them.
            let language = if form == SIMPLE { Language::ENGLISH } else { self.settings.language };
            self.definition.splitter(language).for_each_word(&term.text, |word| words.push(word.to_vec()));
        }
        let is_one_word = words.first() == Some(&term.text);
        let whole = self.add_word(term.text, form, fields)?;
        if is_one_word {
            return Ok(whole);
        }
        let all_words = self.add_all_words(words, form, fields)?;
        let either = self.join(whole.into_iter().chain(all_words).collect(), Node::Or)?;
        self.split_parameters.extend(either.zip(all_words));
        Ok(either)
    }

    /// Adds a clause that needs all words of a parameter. Stars belong to the first word and to the last one.
    fn add_all_words(&mut self, words: Vec<Vec<u8>>, form: Form, fields: Fields) -> Result<Option<Id>> {
        let (count, mut parts) = (words.len(), Vec::new());
        let has_indexed_word = words.iter().any(|word| !self.definition.is_stop_word(word));
        for (at, word) in words.into_iter().enumerate() {
            let form = match form {
                // No document has a stop word, so a pattern would miss the very text that was typed.
                _ if has_indexed_word && self.definition.is_stop_word(&word) => SIMPLE,
                Form::Stars { before, behind } => {
                    Form::Stars { before: before && at == 0, behind: behind && at + 1 == count }
                }
                Form::Fuzzy(_) => form,
            };
            parts.extend(self.add_word(word, form, fields)?);
        }
        self.join_all(parts)
    }

    /// Adds a clause for each synonym of a word. One of several words is a phrase.
    fn add_synonyms(&mut self, word: &[u8], fields: Fields, clauses: &mut Vec<Id>) -> Result<()> {
        let (definition, mut seen) = (self.definition, BTreeSet::from([word]));
        for synonym in definition.synonyms.of(word) {
            // Repeated terms count, too, which bounds the work for a word that is in many groups.
            self.count_bytes(1 + synonym.len())?;
            if !seen.insert(synonym) {
                continue;
            }
            let mut words = Vec::new();
            definition
                .splitter(self.settings.language)
                .for_each_word(synonym, |word| words.push(word.to_vec()));
            clauses.extend(self.words(words, fields, false)?);
        }
        Ok(())
    }

    fn add_word(&mut self, word: Vec<u8>, form: Form, fields: Fields) -> Result<Option<Id>> {
        let pattern = match form {
            SIMPLE if word.is_empty() => return self.empty_text(fields).map(Some),
            SIMPLE => {
                let mut pieces = Vec::new();
                text::split_ideographs(&word, self.settings.language, &mut |piece| {
                    pieces.push(piece.to_vec())
                });
                let stems = pieces.len() == 1 && self.settings.expansion == Expansion::All;
                let mut either = Vec::from_iter(self.words(pieces, fields, stems)?);
                if self.settings.expansion != Expansion::Nothing && !self.definition.synonyms.is_empty() {
                    self.add_synonyms(&word, fields, &mut either)?;
                }
                return self.join(either, Node::Or);
            }
            Form::Stars { before, behind } => Pattern::affix(before, word, behind),
            Form::Fuzzy(distance) => {
                Pattern::Fuzzy(String::from_utf8(word).map_err(|_| self.error())?, distance)
            }
        };
        self.add(Node::Words { pattern, fields }).map(Some)
    }
}
