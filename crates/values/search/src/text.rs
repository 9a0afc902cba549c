//! How text becomes words and tags. Documents and queries go through the same functions.
//!
//! White space and punctuation separate words, except for `_` and a character behind a backslash. Chinese has no spaces, so there
//! each ideograph is a word, and a query for several is a phrase. An index may choose other [`Punctuation`].

mod language;
mod pattern;
mod punctuation;

pub use language::Language;
pub use pattern::Pattern;
pub use punctuation::Punctuation;

use std::ops::Range;
use unicode_properties::{GeneralCategoryGroup, UnicodeGeneralCategory};

/// The stop words of an index that names none, in order.
pub const STOP_WORDS: [&str; 33] = [
    "a", "an", "and", "are", "as", "at", "be", "but", "by", "for", "if", "in", "into", "is", "it", "no",
    "not", "of", "on", "or", "such", "that", "the", "their", "then", "there", "these", "they", "this", "to",
    "was", "will", "with",
];

/// Returns the first character of a text, or `None` if the text does not begin with UTF-8.
fn first_character(text: &[u8]) -> Option<char> {
    text[..text.len().min(4)].utf8_chunks().next()?.valid().chars().next()
}

/// Returns the length of the first character of a text that is not empty, and whether that character belongs to words.
#[inline]
pub fn classify(text: &[u8]) -> (usize, bool) {
    if text[0].is_ascii() {
        return (1, text[0].is_ascii_alphanumeric() || text[0] == b'_');
    }
    first_character(text).map_or((1, true), |character| {
        use GeneralCategoryGroup::{Punctuation, Separator};
        (character.len_utf8(), !matches!(character.general_category_group(), Punctuation | Separator))
    })
}

/// Returns whether a backslash before this byte makes it a part of a word.
pub fn can_be_escaped(byte: u8) -> bool {
    !byte.is_ascii_alphanumeric()
}

/// Returns a name with the backslashes that make it one word in a query.
pub fn escape(mut name: &[u8]) -> Vec<u8> {
    let mut word = Vec::new();
    while !name.is_empty() {
        let (length, is_in_words) = classify(name);
        word.extend((!is_in_words).then_some(b'\\'));
        word.extend_from_slice(&name[..length]);
        name = &name[length..];
    }
    word
}

/// Appends the word at the beginning of a text, without the backslashes. Returns how many bytes of the text it took.
pub fn take_word(text: &[u8], punctuation: Punctuation, word: &mut Vec<u8>) -> usize {
    let (mut at, mut copied) = (0, 0);
    while at < text.len() {
        match punctuation.classify(&text[at..]) {
            (length, true) => at += length,
            _ if text[at] == b'\\' && text.get(at + 1).is_some_and(|&next| can_be_escaped(next)) => {
                word.extend_from_slice(&text[copied..at]);
                copied = at + 1;
                at += 1 + classify(&text[at + 1..]).0;
            }
            _ => break,
        }
    }
    word.extend_from_slice(&text[copied..at]);
    at
}

/// The rules by which a text is split into words.
#[derive(Clone, Copy)]
pub struct Splitter {
    pub language: Language,
    pub punctuation: Punctuation,
}

impl Splitter {
    /// Passes the words of a text to `f`, in lower case.
    pub fn for_each_word(self, text: &[u8], mut f: impl FnMut(&[u8])) {
        self.for_each_run(text, |_, word| split_ideographs(word, self.language, &mut f));
    }

    /// Does the same, and also tells which bytes of the text each word has.
    pub fn for_each_span(self, text: &[u8], mut f: impl FnMut(Range<usize>, &[u8])) {
        self.for_each_run(text, |span, word| {
            if self.language != Language::CHINESE {
                return f(span, word);
            }
            let (mut at, mut piece) = (span.start, Vec::new());
            split_ideographs(&text[span], self.language, &mut |raw| {
                piece.clear();
                take_word(raw, self.punctuation, &mut piece);
                lower(&mut piece);
                f(at..at + raw.len(), &piece);
                at += raw.len();
            });
        });
    }

    /// Passes what stands between separators to `f`: its place, and its text in lower case.
    fn for_each_run(self, text: &[u8], mut f: impl FnMut(Range<usize>, &[u8])) {
        let (mut word, mut at) = (Vec::new(), 0);
        while at < text.len() {
            word.clear();
            match take_word(&text[at..], self.punctuation, &mut word) {
                0 => at += classify(&text[at..]).0,
                length => {
                    lower(&mut word);
                    f(at..at + length, &word);
                    at += length;
                }
            }
        }
    }
}

/// Passes a word to `f`: in pieces if it is Chinese.
pub fn split_ideographs(word: &[u8], language: Language, f: &mut impl FnMut(&[u8])) {
    let (mut start, mut at) = (0, 0);
    while language == Language::CHINESE && at < word.len() {
        let character = first_character(&word[at..]);
        let end = at + character.map_or(1, char::len_utf8);
        if matches!(
            character,
            Some('\u{3400}'..='\u{9fff}' | '\u{f900}'..='\u{faff}' | '\u{20000}'..='\u{3ffff}')
        ) {
            if start < at {
                f(&word[start..at]);
            }
            f(&word[at..end]);
            start = end;
        }
        at = end;
    }
    if start < word.len() {
        f(&word[start..]);
    }
}

/// Turns a text into lower case. Each character is taken alone, so that a prefix of a word stays one.
pub fn lower(text: &mut Vec<u8>) {
    if text.is_ascii() {
        return text.make_ascii_lowercase();
    }
    let mut lowered = Vec::with_capacity(text.len());
    for chunk in text.utf8_chunks() {
        for character in chunk.valid().chars().flat_map(char::to_lowercase) {
            let character = if character == 'ς' { 'σ' } else { character };
            lowered.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
        }
        lowered.extend_from_slice(chunk.invalid());
    }
    *text = lowered;
}

/// Returns the tags of a value, without the white space around each.
pub fn tags(value: &[u8], separator: Option<u8>) -> impl Iterator<Item = &[u8]> {
    value.split(move |&byte| Some(byte) == separator).map(<[u8]>::trim_ascii)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(text: &str, language: Language) -> String {
        let mut words = Vec::new();
        Splitter { language, punctuation: Punctuation::default() }
            .for_each_word(text.as_bytes(), |word| words.push(String::from_utf8_lossy(word).into_owned()));
        words.join("|")
    }

    #[test]
    fn punctuation_separates_unless_it_is_escaped() {
        assert_eq!(
            words("Foo-bar a\\-b_c,\n“ÄRGER”\u{a0}x\\y\\", Language::ENGLISH),
            "foo|bar|a-b_c|ärger|x|y"
        );
    }

    #[test]
    fn only_chinese_is_split_into_ideographs() {
        assert_eq!(words("我用redis编程。", Language::CHINESE), "我|用|redis|编|程");
        assert_eq!(words("我用redis编程。", Language::ENGLISH), "我用redis编程");
    }
}
