//! Patterns, which stand for many terms.

use super::classify;

#[derive(Clone, Debug, PartialEq)]
pub enum Pattern {
    Prefix(Vec<u8>),
    Suffix(Vec<u8>),
    Infix(Vec<u8>),
    /// `*` is any text and `?` any character, unless a backslash stands before them.
    Wildcard(Vec<u8>),
    /// A word, and the greatest Levenshtein distance from it.
    Fuzzy(String, usize),
}

impl Pattern {
    /// Returns the pattern for a text with a star before it, behind it, or both.
    pub fn affix(star_before: bool, text: Vec<u8>, star_behind: bool) -> Pattern {
        match (star_before, star_behind) {
            (true, true) => Pattern::Infix(text),
            (true, false) => Pattern::Suffix(text),
            (false, _) => Pattern::Prefix(text),
        }
    }

    /// Returns what all matching terms begin with.
    pub fn prefix(&self) -> &[u8] {
        match self {
            Pattern::Prefix(prefix) => prefix,
            Pattern::Wildcard(pattern) => {
                pattern.split(|byte| b"*?\\".contains(byte)).next().unwrap_or_default()
            }
            _ => &[],
        }
    }

    /// Returns the work of one comparison.
    pub fn cost(&self, term: &[u8]) -> usize {
        1 + match self {
            Pattern::Prefix(_) | Pattern::Suffix(_) => 0,
            Pattern::Infix(_) => term.len() / 64,
            Pattern::Wildcard(pattern) => term.len() * pattern.len() / 128,
            Pattern::Fuzzy(word, _) => 3 + word.len() * word.len() / 32,
        }
    }

    pub fn matches(&self, term: &[u8]) -> bool {
        match self {
            Pattern::Prefix(prefix) => term.starts_with(prefix),
            Pattern::Suffix(suffix) => term.ends_with(suffix),
            Pattern::Infix(infix) => memchr::memmem::find(term, infix).is_some(),
            Pattern::Wildcard(pattern) => matches_wildcard(pattern, term),
            Pattern::Fuzzy(word, most) => {
                term.len().abs_diff(word.len()) <= 4 * most
                    && std::str::from_utf8(term).is_ok_and(|term| {
                        term.chars().count().abs_diff(word.chars().count()) <= *most
                            && strsim::levenshtein(word, term) <= *most
                    })
            }
        }
    }
}

fn matches_wildcard(mut pattern: &[u8], mut term: &[u8]) -> bool {
    // What follows the last star, and the text on which that was tried.
    let mut retry = None;
    while let Some(&next) = term.first() {
        match pattern {
            [b'*', rest @ ..] => (pattern, retry) = (rest, Some((rest, term))),
            [b'?', rest @ ..] => (pattern, term) = (rest, &term[classify(term).0..]),
            [b'\\', byte, rest @ ..] if *byte == next => (pattern, term) = (rest, &term[1..]),
            [byte, rest @ ..] if *byte == next && next != b'\\' => (pattern, term) = (rest, &term[1..]),
            _ => {
                let Some((rest, tried)) = retry else { return false };
                (pattern, term) = (rest, &tried[classify(tried).0..]);
                retry = Some((pattern, term));
            }
        }
    }
    pattern.iter().all(|&byte| byte == b'*')
}
