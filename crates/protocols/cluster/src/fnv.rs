//! The hash function FNV-1a. Its results are stored and sent to other nodes, so it must not change.

/// Returns the hash of these numbers. Each number takes one round, as a byte does in the standard.
pub(crate) fn hash(numbers: impl Iterator<Item = u64>) -> u64 {
    numbers.fold(0xcbf2_9ce4_8422_2325, |hash, number| (hash ^ number).wrapping_mul(0x0100_0000_01b3))
}
