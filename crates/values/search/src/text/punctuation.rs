//! PUNCTUATION: which signs of ASCII separate words.

/// The default of valkey-search. It stands for the default here, in which the backtick separates words, too.
const VALKEY_SIGNS: &[u8] = br#",.<>{}[]"':;!@#$%^&*()-+=~/\|?"#;

/// The signs that separate words. White space and the punctuation of other writing systems always do.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Punctuation {
    /// A bit for each byte that is treated otherwise than by default.
    flipped: u128,
}

impl Punctuation {
    /// Reads the signs. Returns `None` if one is a letter, a digit or not ASCII.
    pub fn parse(signs: &[u8]) -> Option<Punctuation> {
        if signs.iter().any(|sign| !sign.is_ascii() || sign.is_ascii_alphanumeric()) {
            return None;
        }
        let flipped = |signs: &[u8]| {
            let differs = |byte: &u8| signs.contains(byte) == super::classify(&[*byte]).1;
            // A backslash always escapes or separates.
            all_signs().filter(|&byte| byte != b'\\').filter(differs).fold(0, |bits, byte| bits | 1 << byte)
        };
        let bits: u128 = flipped(signs);
        Some(Punctuation { flipped: if bits == flipped(VALKEY_SIGNS) { 0 } else { bits } })
    }

    /// Returns signs that parse to this.
    pub fn signs(self) -> Vec<u8> {
        match self.flipped {
            0 => VALKEY_SIGNS.to_vec(),
            _ => all_signs().filter(|&byte| !self.classify(&[byte]).1).collect(),
        }
    }

    /// Returns the punctuation in which these `signs` separate words if they do so by default.
    pub fn with_default_for(self, signs: &[u8]) -> Punctuation {
        Punctuation { flipped: signs.iter().fold(self.flipped, |bits, &sign| bits & !(1 << sign)) }
    }

    /// Returns the length of the first character of a text that is not empty, and whether that character belongs to words.
    #[inline]
    pub fn classify(self, text: &[u8]) -> (usize, bool) {
        let (length, is_in_words) = super::classify(text);
        (length, is_in_words != (self.flipped != 0 && text[0].is_ascii() && self.flipped >> text[0] & 1 == 1))
    }
}

fn all_signs() -> impl Iterator<Item = u8> {
    (0..128).filter(u8::is_ascii_punctuation)
}
