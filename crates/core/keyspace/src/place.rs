//! The place of a key: its slot and its hash, computed once for each key of a command.
//!
//! The hash is keyed with a seed that the node draws at its start, so that no client can choose keys that collide. All
//! cores of a node share the seed, because slots move between them. The top bits of the hash order the entries of a
//! slot, and SCAN cursors contain them. The hash is never stored outside the process.

pub use datatypes::dict::keyed_hash as hash;
use slot::Slot;

/// The place of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Place {
    /// The slot, as the cluster specification computes it.
    pub slot: Slot,
    /// The keyed hash.
    pub hash: u64,
}

/// A key and its place.
#[derive(Clone, Copy, Debug)]
pub struct Key<'a> {
    /// The key itself.
    pub bytes: &'a [u8],
    /// The place of the key.
    pub place: Place,
}

/// Returns the place of a key in a node whose hash has this seed.
#[inline]
pub fn locate_in(hash_seed: u64, key: &[u8]) -> Place {
    Place { slot: slot::slot_of(key), hash: hash(hash_seed, key) }
}

/// Returns whether two keys are equal. Most keys are short. They are compared here in two pieces that may overlap,
/// because calling the library's comparison takes longer.
#[inline]
pub fn are_equal(a: &[u8], b: &[u8]) -> bool {
    if a.len() != b.len() {
        return false;
    }
    match a.len() {
        4..8 => a.first_chunk::<4>() == b.first_chunk() && a.last_chunk::<4>() == b.last_chunk(),
        8..=16 => a.first_chunk::<8>() == b.first_chunk() && a.last_chunk::<8>() == b.last_chunk(),
        _ => a == b,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::HashSet;

    #[test]
    fn names_are_equal_when_all_their_bytes_are() {
        let name = b"twenty bytes of name";
        for length in 0..=name.len() {
            let a = &name[..length];
            assert!(are_equal(a, a));
            assert!(!are_equal(a, &name[..length.saturating_sub(1)]) || length == 0);
            for i in 0..length {
                let mut b = a.to_vec();
                b[i] ^= 1;
                assert!(!are_equal(a, &b), "{length} bytes, byte {i} differs");
            }
        }
    }

    #[test]
    #[cfg_attr(miri, ignore = "it takes its many keys, and nothing unsafe")]
    fn hashes_of_short_and_long_keys_differ_in_their_top_bits() {
        // The order within a slot has 38 bits: among 40,000 keys some 0.003 pairs should agree in them.
        let mut seen = HashSet::new();
        for i in 0..20_000u32 {
            assert!(seen.insert(hash(7, i.to_string().as_bytes()) >> 26));
            assert!(seen.insert(hash(7, format!("user:{{tag}}:{i:030}").as_bytes()) >> 26));
        }
    }

    #[test]
    #[cfg_attr(miri, ignore = "it takes its many keys, and nothing unsafe")]
    fn each_tag_gets_its_share() {
        let mut counts = [0u32; 64];
        for i in 0..64_000u32 {
            counts[(hash(99, &i.to_le_bytes()) >> 58) as usize] += 1;
        }
        assert!(counts.iter().all(|&n| (800..1200).contains(&n)), "{counts:?}");
    }
}
