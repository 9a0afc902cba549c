//! Languages and their stems.

use frostem::{Algorithm, Stemmer};
use xxhash_rust::xxh3::xxh3_64;

/// The languages of Redis. Words in Latin letters within Chinese text count as English.
const LANGUAGES: [(&str, Algorithm); 29] = [
    ("english", Algorithm::English),
    ("chinese", Algorithm::English),
    ("arabic", Algorithm::Arabic),
    ("armenian", Algorithm::Armenian),
    ("basque", Algorithm::Basque),
    ("catalan", Algorithm::Catalan),
    ("danish", Algorithm::Danish),
    ("dutch", Algorithm::Dutch),
    ("finnish", Algorithm::Finnish),
    ("french", Algorithm::French),
    ("german", Algorithm::German),
    ("greek", Algorithm::Greek),
    ("hindi", Algorithm::Hindi),
    ("hungarian", Algorithm::Hungarian),
    ("indonesian", Algorithm::Indonesian),
    ("irish", Algorithm::Irish),
    ("italian", Algorithm::Italian),
    ("lithuanian", Algorithm::Lithuanian),
    ("nepali", Algorithm::Nepali),
    ("norwegian", Algorithm::Norwegian),
    ("portuguese", Algorithm::Portuguese),
    ("romanian", Algorithm::Romanian),
    ("russian", Algorithm::Russian),
    ("serbian", Algorithm::Serbian),
    ("spanish", Algorithm::Spanish),
    ("swedish", Algorithm::Swedish),
    ("tamil", Algorithm::Tamil),
    ("turkish", Algorithm::Turkish),
    ("yiddish", Algorithm::Yiddish),
];

/// No word of a language is longer. Stemming a longer one would only cost time.
const LONGEST_WORD: usize = 128;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Language(u8);

impl Language {
    pub const ENGLISH: Language = Language(0);
    pub const CHINESE: Language = Language(1);

    pub fn parse(name: &[u8]) -> Option<Language> {
        let at = LANGUAGES.iter().position(|(known, _)| name.eq_ignore_ascii_case(known.as_bytes()))?;
        Some(Language(at as u8))
    }

    pub fn name(self) -> &'static str {
        LANGUAGES[usize::from(self.0)].0
    }

    /// Returns a hash of the stem of a word in a query.
    pub fn stem(self, word: &[u8]) -> u64 {
        match std::str::from_utf8(word) {
            Ok(word) if word.len() <= LONGEST_WORD => {
                xxh3_64(Stemmer::new(LANGUAGES[usize::from(self.0)].1).stem(word).as_bytes())
            }
            _ => xxh3_64(word),
        }
    }

    /// Returns a hash of the stem of a word in a document. A word of fewer bytes than `min_size` is its own stem.
    pub fn indexed_stem(self, word: &[u8], min_size: usize) -> u64 {
        if word.len() < min_size { xxh3_64(word) } else { self.stem(word) }
    }
}
