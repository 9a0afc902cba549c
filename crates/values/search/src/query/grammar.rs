//! The operators of the query language, and phrases.
//!
//! ```text
//!     dialect 2     query = all ('|' all)*          all = clause+          `-`, `~` and `@field:` take one clause
//!     dialect 1     query = any+                    any = clause ('|' clause)*
//!                   words that follow each other are one clause, and `@field:` also takes the alternatives behind it
//! ```
//!
//! A stop word parses to `None`, and so does a clause that has nothing else.

use super::scanner::Parser;
use super::terms::Form;
use super::{Fields, Id, Node, Proximity, Query};
use crate::definition::{Definition, Kind};
use crate::error::{Error, Result, shown};
use crate::limits::NESTING;
use crate::text::{self, Language, Pattern};
use std::collections::BTreeMap;

const PHRASE: Proximity = Proximity { slop: Some(0), in_order: true };

/// What a word finds besides itself.
#[derive(Clone, Copy, PartialEq)]
pub enum Expansion {
    /// VERBATIM.
    Nothing,
    /// EXPANDER SYNONYM.
    Synonyms,
    /// Synonyms, and the words with its stem.
    All,
}

/// The options of a command that decide how its query is read.
pub struct Settings<'a> {
    pub dialect: usize,
    pub parameters: BTreeMap<&'a [u8], &'a [u8]>,
    pub language: Language,
    pub expansion: Expansion,
    pub keeps_stop_words: bool,
    /// INFIELDS.
    pub fields: Fields,
    pub proximity: Proximity,
}

impl<'a> Settings<'a> {
    pub fn parameter(&self, name: &[u8]) -> Result<&'a [u8]> {
        let value = self.parameters.get(name).copied();
        value.ok_or_else(|| Error::new(format_args!("No such parameter `{}`", shown(name))))
    }
}

pub fn parse(definition: &Definition, settings: &Settings<'_>, text: &[u8]) -> Result<Query> {
    let mut parser = Parser::new(definition, settings, text)?;
    let root = match parser.peek() {
        Some(_) => parser.query(settings.fields)?,
        None => None,
    };
    if parser.peek().is_some() && parser.take("=>") {
        parser.nearest()?;
    }
    if parser.peek().is_some() {
        return Err(parser.error());
    }
    parser.query.root = root.map_or_else(|| parser.add(Node::Nothing), Ok)?;
    Ok(parser.query)
}

impl Parser<'_> {
    fn query(&mut self, fields: Fields) -> Result<Option<Id>> {
        match self.settings.dialect {
            1 => self.all(|parser| parser.any(|parser| parser.clause(fields))),
            _ => self.any(|parser| parser.all(|parser| parser.clause(fields))),
        }
    }

    /// Parses parts with `|` between them.
    fn any(&mut self, part: impl Fn(&mut Self) -> Result<Option<Id>>) -> Result<Option<Id>> {
        let mut parts = Vec::from_iter(part(self)?);
        while self.peek() == Some(b'|') {
            self.at += 1;
            parts.extend(part(self)?);
        }
        self.join(parts, Node::Or)
    }

    /// Parses parts that follow each other.
    fn all(&mut self, part: impl Fn(&mut Self) -> Result<Option<Id>>) -> Result<Option<Id>> {
        let mut parts = Vec::from_iter(part(self)?);
        while !matches!(self.peek(), None | Some(b'|' | b')' | b'=')) {
            parts.extend(part(self)?);
        }
        self.join_all(parts)
    }

    pub(super) fn join_all(&mut self, parts: Vec<Id>) -> Result<Option<Id>> {
        let proximity = self.settings.proximity;
        self.join(parts, |parts| Node::And(parts, proximity))
    }

    pub(super) fn join(&mut self, parts: Vec<Id>, node: impl FnOnce(Vec<Id>) -> Node) -> Result<Option<Id>> {
        match parts[..] {
            [] => Ok(None),
            [only] => Ok(Some(only)),
            _ => self.add(node(parts)).map(Some),
        }
    }

    /// Parses a clause with its attributes.
    fn clause(&mut self, fields: Fields) -> Result<Option<Id>> {
        self.depth += 1;
        NESTING.check(self.depth)?;
        let mut clause = self.bare_clause(fields)?;
        let end = self.at;
        if self.take("=>") && self.take("{") {
            clause = self.attributes(clause)?;
        } else {
            self.at = end;
        }
        self.depth -= 1;
        Ok(clause)
    }

    fn bare_clause(&mut self, fields: Fields) -> Result<Option<Id>> {
        let next = self.peek().ok_or_else(|| self.error())?;
        match next {
            b'-' | b'~' => {
                self.at += 1;
                let wrap = if next == b'-' { Node::Not } else { Node::Optional };
                self.clause(fields)?.map(|inner| self.add(wrap(inner))).transpose()
            }
            b'(' => {
                self.at += 1;
                let inner = self.query(fields)?;
                self.expect(")")?;
                Ok(inner)
            }
            b'@' => self.field_clause(fields),
            b'"' | b'\'' => self.phrase(fields),
            b'%' => self.fuzzy(fields),
            _ if self.take_here("ismissing(") => self.missing().map(Some),
            _ if self.settings.dialect == 1 && self.is_at_word() => {
                let mut words = Vec::from_iter(self.word_clause(fields)?);
                while self.peek().is_some() && self.is_at_word() {
                    words.extend(self.word_clause(fields)?);
                }
                self.join_all(words)
            }
            _ => self.word_clause(fields),
        }
    }

    /// Parses what follows the names of TEXT fields.
    pub(super) fn text_clause(&mut self, fields: Fields) -> Result<Option<Id>> {
        let mut parts = Vec::from_iter(self.clause(fields)?);
        while self.settings.dialect == 1 && self.peek() == Some(b'|') {
            let bar = self.at;
            self.at += 1;
            if matches!(self.peek(), Some(b'@' | b'(' | b'-')) {
                self.at = bar;
                break;
            }
            parts.extend(self.clause(fields)?);
        }
        self.join(parts, Node::Or)
    }

    /// Parses a word, a word with stars, a wildcard, or `*` alone.
    fn word_clause(&mut self, fields: Fields) -> Result<Option<Id>> {
        if let Some(mut pattern) = self.wildcard()? {
            text::lower(&mut pattern);
            return self.add(Node::Words { pattern: Pattern::Wildcard(pattern), fields }).map(Some);
        }
        let star_before = self.take_here("*");
        if star_before && !self.is_at_word() && !self.rest().starts_with(b"$") {
            return self.add(Node::All).map(Some);
        }
        let term = self.term()?;
        let form = Form::Stars { before: star_before, behind: self.take_here("*") };
        self.add_term(term, form, fields)
    }

    fn phrase(&mut self, fields: Fields) -> Result<Option<Id>> {
        // Redis refuses a phrase in single quotes that touches the word before it.
        if self.rest()[0] == b'\'' && self.at > 0 && self.text[self.at - 1].is_ascii_alphanumeric() {
            return Err(self.error());
        }
        let inside = self.quoted()?;
        if inside.is_empty() {
            return self.empty_text(fields).map(Some);
        }
        let mut words = Vec::new();
        self.definition
            .splitter(self.settings.language)
            .for_each_word(inside, |word| words.push(word.to_vec()));
        self.words(words, fields, false)
    }

    /// Adds words that have to follow each other.
    pub(super) fn words(&mut self, words: Vec<Vec<u8>>, fields: Fields, stems: bool) -> Result<Option<Id>> {
        let mut parts = Vec::new();
        for text in words {
            if self.settings.keeps_stop_words || !self.definition.is_stop_word(&text) {
                let stemmed = if stems { fields & self.text_fields(|no_stem, _| !no_stem) } else { 0 };
                let stem = if stemmed == 0 { 0 } else { self.settings.language.stem(&text) };
                parts.push(self.add(Node::Word { text, fields, stem, stemmed })?);
            }
        }
        self.join(parts, |parts| Node::And(parts, PHRASE))
    }

    pub(super) fn empty_text(&mut self, fields: Fields) -> Result<Id> {
        if fields & self.text_fields(|_, index_empty| index_empty) == 0 {
            return Err(super::clauses::needs_index_empty());
        }
        self.add(Node::Word { text: Vec::new(), fields, stem: 0, stemmed: 0 })
    }

    /// Returns the TEXT fields whose NOSTEM and INDEXEMPTY pass a test.
    fn text_fields(&self, test: fn(bool, bool) -> bool) -> Fields {
        self.definition.fields.iter().fold(0, |fields, field| match field.kind {
            Kind::Text { nth, no_stem, .. } if test(no_stem, field.index_empty) => fields | 1 << nth,
            _ => fields,
        })
    }

    fn fuzzy(&mut self, fields: Fields) -> Result<Option<Id>> {
        let distance = (0..3).take_while(|_| self.take("%")).count();
        self.skip_spaces();
        let term = self.term()?;
        (0..distance).try_for_each(|_| self.expect("%"))?;
        self.add_term(term, Form::Fuzzy(distance), fields)
    }
}
