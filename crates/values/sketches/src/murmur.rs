//! Austin Appleby's MurmurHash2, in the two widths that Redis's sketches use. Words are little-endian on every machine.

pub(crate) use datatypes::murmur::{M as M64, hash as hash64};

const M32: u32 = 0x5bd1_e995;

/// Returns up to eight bytes as a little-endian number.
#[inline]
fn short_word(bytes: &[u8]) -> u64 {
    bytes.iter().rev().fold(0, |word, &byte| word << 8 | u64::from(byte))
}

/// Returns the MurmurHash2 of 32 bits.
#[inline]
pub(crate) fn hash32(bytes: &[u8], seed: u32) -> u32 {
    let (words, tail) = bytes.as_chunks();
    let mut hash = words.iter().fold(seed ^ bytes.len() as u32, |hash, word| {
        let word = u32::from_le_bytes(*word).wrapping_mul(M32);
        hash.wrapping_mul(M32) ^ (word ^ word >> 24).wrapping_mul(M32)
    });
    if !tail.is_empty() {
        hash = (hash ^ short_word(tail) as u32).wrapping_mul(M32);
    }
    hash = (hash ^ hash >> 13).wrapping_mul(M32);
    hash ^ hash >> 15
}

/// Returns the index of an item's cell in each row of a table, counted from the beginning of the table.
#[inline]
pub(crate) fn cells(item: &[u8], width: u32, depth: u32) -> impl Iterator<Item = usize> + '_ {
    (0..depth).map(move |row| row as usize * width as usize + (hash32(item, row) % width) as usize)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the number by which the test suite SMHasher knows a hash function.
    fn verification(hash: impl Fn(&[u8], u32) -> Vec<u8>) -> u64 {
        let key: Vec<u8> = (0..=255).collect();
        let all: Vec<u8> = (0..256).flat_map(|len| hash(&key[..len], 256 - len as u32)).collect();
        short_word(&hash(&all, 0)[..4])
    }

    #[test]
    fn both_hashes_are_the_published_ones() {
        assert_eq!(verification(|key, seed| hash32(key, seed).to_le_bytes().into()), 0x2786_4c1e);
        assert_eq!(verification(|key, seed| hash64(key, seed.into()).to_le_bytes().into()), 0x1f0d_3804);
    }
}
