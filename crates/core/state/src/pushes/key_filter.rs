//! A counting filter of the keys that caches have: it tells without a lock that a key is not among them.
//!
//! Whoever adds a key or asks for it has the key's slot, and slots pass between cores by messages. So relaxed counters suffice.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU32, Ordering};

/// The filter has two to the power of this many counters, 256 KB. They are made with the first key.
const BITS: u32 = 16;

/// How many keys have each hash.
#[derive(Debug, Default)]
pub(crate) struct KeyFilter(OnceLock<Box<[AtomicU32]>>);

impl KeyFilter {
    /// Counts a key.
    pub fn add(&self, key: &[u8]) {
        let counters = self.0.get_or_init(|| (0..1 << BITS).map(|_| AtomicU32::new(0)).collect());
        counters[index_of(key)].fetch_add(1, Ordering::Relaxed);
    }

    /// Takes back one [`KeyFilter::add`].
    pub fn remove(&self, key: &[u8]) {
        self.0.get().expect("the key was added")[index_of(key)].fetch_sub(1, Ordering::Relaxed);
    }

    /// Returns whether a key was ever counted.
    pub fn was_used(&self) -> bool {
        self.0.get().is_some()
    }

    /// Returns false if the key is not counted. May return true for any key.
    #[inline]
    pub fn may_have(&self, key: &[u8]) -> bool {
        self.0.get().is_some_and(|counters| counters[index_of(key)].load(Ordering::Relaxed) > 0)
    }
}

/// Hashes without a secret: keys that collide only cost a look at the table.
fn index_of(key: &[u8]) -> usize {
    let mix = |hash: u64, word: u64| (hash.rotate_left(29) ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let (words, rest) = key.as_chunks::<8>();
    let last = rest.iter().fold(0, |word, byte| word << 8 | u64::from(*byte));
    let hash = words.iter().map(|word| u64::from_le_bytes(*word)).chain([last]).fold(0, mix);
    (hash >> (64 - BITS)) as usize
}
