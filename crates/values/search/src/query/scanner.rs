//! The state of the parser, and the smallest parts of a query: signs, words, quoted texts and parameters.

use super::{Id, Node, Query, Settings};
use crate::definition::Definition;
use crate::error::{Error, Result, shown};
use crate::limits::{CLAUSES, PATTERN_BYTES, PATTERNS, QUERY_BYTES};
use crate::text::{self, Pattern, Punctuation};
use std::collections::BTreeMap;

/// The punctuation that has a meaning. All other separates words, as in a document.
const SIGNS: &[u8] = b"()[]{}|@:;$%*-~\"'";
/// The signs that keep their meaning also where the index takes them for a part of words. `=` begins `=>`.
const OPERATORS: &[u8] = b"()[]{}|%*\"=";

pub struct Parser<'a> {
    pub definition: &'a Definition,
    pub settings: &'a Settings<'a>,
    pub text: &'a [u8],
    pub at: usize,
    pub depth: usize,
    pub query: Query,
    /// For the clause of each parameter that was split, the clause of its words. `$slop` and `$inorder` apply to that one.
    pub split_parameters: BTreeMap<Id, Id>,
    /// What ends a word of the query.
    punctuation: Punctuation,
    patterns: usize,
    /// The bytes of the query and of the parameters that it has used.
    bytes: usize,
}

impl<'a> Parser<'a> {
    pub fn new(definition: &'a Definition, settings: &'a Settings<'a>, text: &'a [u8]) -> Result<Parser<'a>> {
        QUERY_BYTES.check(text.len())?;
        Ok(Parser {
            definition,
            settings,
            text,
            at: 0,
            depth: 0,
            query: Query::default(),
            split_parameters: BTreeMap::new(),
            punctuation: definition.punctuation.with_default_for(OPERATORS),
            patterns: 0,
            bytes: text.len(),
        })
    }

    pub fn rest(&self) -> &'a [u8] {
        &self.text[self.at..]
    }

    pub fn error(&self) -> Error {
        let near = self.rest().split(u8::is_ascii_whitespace).next().unwrap_or_default();
        Error::new(format_args!("Syntax error at offset {} near {}", self.at, shown(near)))
    }

    pub fn add(&mut self, node: Node) -> Result<Id> {
        if let Node::Words { pattern, .. } | Node::TagPattern { pattern, .. } = &node {
            self.patterns += 1;
            PATTERNS.check(self.patterns)?;
            match pattern {
                Pattern::Wildcard(text) => PATTERN_BYTES.check(text.len())?,
                Pattern::Fuzzy(text, _) => PATTERN_BYTES.check(text.len())?,
                _ => {}
            }
        }
        CLAUSES.check(self.query.nodes.len() + 1)?;
        Ok(self.query.add(node))
    }

    pub fn skip_spaces(&mut self) {
        self.at = self.text.len() - self.rest().trim_ascii_start().len();
    }

    /// Skips all that only separates, and returns the next byte.
    pub fn peek(&mut self) -> Option<u8> {
        loop {
            let next = *self.rest().first()?;
            let is_apostrophe =
                next == b'\'' && (self.settings.dialect == 1 || self.closing_quote().is_none());
            if (SIGNS.contains(&next) && !is_apostrophe)
                || self.is_at_word()
                || self.rest().starts_with(b"=>")
            {
                return Some(next);
            }
            self.at += text::classify(self.rest()).0;
        }
    }

    pub fn is_at_word(&self) -> bool {
        match self.rest() {
            [] => false,
            [b'\\', next, ..] => text::can_be_escaped(*next),
            [first, ..] if SIGNS.contains(first) => false,
            rest => self.punctuation.classify(rest).1,
        }
    }

    /// Takes a sign if it follows at once.
    pub fn take_here(&mut self, sign: &str) -> bool {
        let is_there =
            self.rest().get(..sign.len()).is_some_and(|next| next.eq_ignore_ascii_case(sign.as_bytes()));
        self.at += if is_there { sign.len() } else { 0 };
        is_there
    }

    /// Takes a sign if it follows after white space.
    pub fn take(&mut self, sign: &str) -> bool {
        self.skip_spaces();
        self.take_here(sign)
    }

    pub fn expect(&mut self, sign: &str) -> Result<()> {
        if self.take(sign) { Ok(()) } else { Err(self.error()) }
    }

    /// Takes a name or a keyword, which has to follow at once.
    pub fn word(&mut self) -> Result<Vec<u8>> {
        self.word_up_to(Punctuation::default())
    }

    /// Takes a word that is searched for, which has to follow at once.
    pub fn searched_word(&mut self) -> Result<Vec<u8>> {
        self.word_up_to(self.punctuation)
    }

    fn word_up_to(&mut self, punctuation: Punctuation) -> Result<Vec<u8>> {
        let mut word = Vec::new();
        self.at += text::take_word(self.rest(), punctuation, &mut word);
        if word.is_empty() { Err(self.error()) } else { Ok(word) }
    }

    /// Takes the name behind a `$`, and returns the value of that parameter.
    pub fn parameter(&mut self) -> Result<&'a [u8]> {
        if self.settings.dialect == 1 {
            return Err(self.error());
        }
        let name = self.word()?;
        let value = self.settings.parameter(&name)?;
        self.count_bytes(value.len()).map(|()| value)
    }

    /// Counts bytes by which the query grows. Fails if it gets too large.
    pub fn count_bytes(&mut self, more: usize) -> Result<()> {
        self.bytes += more;
        QUERY_BYTES.check(self.bytes)
    }

    /// Takes a parameter, or a text up to the next space or sign: a number, a unit or the value of an attribute.
    pub fn value(&mut self) -> Result<&'a [u8]> {
        if self.take("$") {
            return self.parameter();
        }
        let rest = self.rest();
        let length = rest
            .iter()
            .take_while(|byte| !byte.is_ascii_whitespace() && !b"()[]{}|,;@".contains(byte))
            .count();
        self.at += length;
        if length == 0 { Err(self.error()) } else { Ok(&rest[..length]) }
    }

    /// Takes a value, and converts it.
    pub fn parsed<T>(&mut self, parse: impl FnOnce(&[u8]) -> Option<T>) -> Result<T> {
        self.skip_spaces();
        let start = self.at;
        parse(self.value()?).ok_or_else(|| {
            self.at = start;
            self.error()
        })
    }

    /// Returns where the quote that comes next is closed.
    fn closing_quote(&self) -> Option<usize> {
        let (rest, mut at) = (self.rest(), 1);
        while *rest.get(at)? != rest[0] {
            at += if rest[at] == b'\\' { 2 } else { 1 };
        }
        Some(at)
    }

    /// Takes a text in quotes, and returns it with its backslashes.
    pub fn quoted(&mut self) -> Result<&'a [u8]> {
        let end = self.closing_quote().ok_or_else(|| self.error())?;
        let inside = &self.rest()[1..end];
        self.at += end + 1;
        Ok(inside)
    }

    /// Takes `w'pattern'`, if that follows.
    pub fn wildcard(&mut self) -> Result<Option<Vec<u8>>> {
        if self.settings.dialect == 1 || !matches!(self.rest(), [b'w', b'\'' | b'"', ..]) {
            return Ok(None);
        }
        self.at += 1;
        let start = self.at;
        let pattern = self.quoted()?;
        if !pattern.starts_with(b"$") {
            return Ok(Some(pattern.to_vec()));
        }
        let end = std::mem::replace(&mut self.at, start + 2);
        let value = self.parameter()?;
        self.at = end;
        Ok(Some(value.to_vec()))
    }
}
