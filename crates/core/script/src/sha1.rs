//! SHA-1, the name of a script and the answer of `redis.sha1hex`. It protects nothing here.

use sha1::{Digest, Sha1};
use std::fmt;
use std::hash::{Hash, Hasher};

/// The name of a script: the SHA-1 of its text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Sha([u8; 20]);

impl Hash for Sha {
    #[inline]
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        hasher.write_u64(u64::from_ne_bytes(self.0[..8].try_into().expect("eight bytes")));
    }
}

/// Hashes names of scripts, which are hashes already.
#[derive(Default)]
pub struct ShaHasher(u64);

impl Hasher for ShaHasher {
    fn write(&mut self, bytes: &[u8]) {
        bytes.iter().for_each(|&byte| self.0 = self.0.rotate_left(8) ^ u64::from(byte));
    }

    #[inline]
    fn write_u64(&mut self, number: u64) {
        self.0 = number;
    }

    #[inline]
    fn finish(&self) -> u64 {
        self.0
    }
}

impl Sha {
    /// Returns the name of a script with this text.
    pub fn of(body: &[u8]) -> Sha {
        Sha(digest(body))
    }

    /// Reads a name as clients send it: 40 hexadecimal digits.
    pub fn parse(text: &[u8]) -> Option<Sha> {
        let digits: &[u8; 40] = text.try_into().ok()?;
        let mut sha = [0; 20];
        for (byte, pair) in sha.iter_mut().zip(digits.as_chunks::<2>().0) {
            let digit = |digit: u8| char::from(digit).to_digit(16);
            *byte = (digit(pair[0])? * 16 + digit(pair[1])?) as u8;
        }
        Some(Sha(sha))
    }

    /// Returns the name as 40 hexadecimal digits.
    pub fn to_hex(&self) -> [u8; 40] {
        to_hex(&self.0)
    }
}

impl fmt::Display for Sha {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

/// Returns the SHA-1 of some bytes.
pub fn digest(bytes: &[u8]) -> [u8; 20] {
    Sha1::digest(bytes).into()
}

/// Returns bytes as lower-case hexadecimal digits.
pub fn to_hex(digest: &[u8; 20]) -> [u8; 40] {
    const DIGITS: &[u8; 16] = b"0123456789abcdef";
    let mut text = [0; 40];
    for (pair, byte) in text.as_chunks_mut::<2>().0.iter_mut().zip(digest) {
        pair.copy_from_slice(&[DIGITS[usize::from(byte >> 4)], DIGITS[usize::from(byte & 15)]]);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_read_in_any_case() {
        let sha = Sha::of(b"return 1");
        let hex = sha.to_hex();
        assert_eq!(sha.to_string().as_bytes(), hex);
        assert_eq!(Sha::parse(&hex), Some(sha));
        assert_eq!(Sha::parse(&hex.to_ascii_uppercase()), Some(sha));
        assert_eq!(Sha::parse(&hex[1..]), None);
        assert_eq!(Sha::parse(&[b'g'; 40]), None);
    }

    #[test]
    fn digests_are_those_of_the_standard() {
        let hex = |bytes: &[u8]| String::from_utf8(to_hex(&digest(bytes)).to_vec()).unwrap();
        assert_eq!(hex(b""), "da39a3ee5e6b4b0d3255bfef95601890afd80709");
        assert_eq!(hex(b"abc"), "a9993e364706816aba3e25717850c26c9cd0d89d");
        let long = b"abcdbcdecdefdefgefghfghighijhijkijkljklmklmnlmnomnopnopq";
        assert_eq!(hex(long), "84983e441c3bd26ebaae4aa1f95129e5e54670f1");
        assert_eq!(hex(&[b'a'; 1_000_000]), "34aa973cd4c4daa4f61eeb2bdbad27316534016f");
    }
}
