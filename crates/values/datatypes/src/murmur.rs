//! MurmurHash64A, Austin Appleby's MurmurHash2 for 64-bit machines: the hash of HyperLogLogs and of filters.
//!
//! Words are read in little-endian order on every machine, so that values can be moved between
//! machines.

/// The multiplier.
pub const M: u64 = 0xc6a4_a793_5bd1_e995;
const R: u32 = 47;

/// Returns the hash of some bytes under a seed.
#[inline]
pub fn hash(bytes: &[u8], seed: u64) -> u64 {
    let mut hash = seed ^ (bytes.len() as u64).wrapping_mul(M);
    let (words, tail) = bytes.as_chunks::<8>();
    for word in words {
        let mut word = u64::from_le_bytes(*word).wrapping_mul(M);
        word ^= word >> R;
        hash = (hash ^ word.wrapping_mul(M)).wrapping_mul(M);
    }
    if !tail.is_empty() {
        let mut word = [0; 8];
        word[..tail.len()].copy_from_slice(tail);
        hash = (hash ^ u64::from_le_bytes(word)).wrapping_mul(M);
    }
    hash = (hash ^ hash >> R).wrapping_mul(M);
    hash ^ hash >> R
}
