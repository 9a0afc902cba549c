//! The kinds of commands whose replies have been long lately, and could not wait for memory. A kind is a command's name, or one script.
//!
//! Nobody knows the reply of a script or a write before it has run. When replies have overdrawn the budget, only the kinds that are
//! known here wait, so that slow readers of one script do not hold up all others.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

/// Each kind has one of 2,048 bits. Kinds that share a bit wait together.
const WORDS: usize = 32;

/// The kinds of a node, by their hashes.
#[derive(Debug, Default)]
pub struct LongKinds([AtomicU64; WORDS]);

impl LongKinds {
    /// Returns whether a kind has made a long reply.
    pub fn has(&self, kind: u64) -> bool {
        let (word, bit) = self.place(kind);
        word.load(Relaxed) & bit != 0
    }

    /// Adds a kind.
    pub fn add(&self, kind: u64) {
        if !self.has(kind) {
            let (word, bit) = self.place(kind);
            word.fetch_or(bit, Relaxed);
        }
    }

    /// Forgets all kinds.
    pub fn clear(&self) {
        self.0.iter().filter(|word| word.load(Relaxed) != 0).for_each(|word| word.store(0, Relaxed));
    }

    fn place(&self, kind: u64) -> (&AtomicU64, u64) {
        (&self.0[(kind / 64) as usize % WORDS], 1 << (kind % 64))
    }
}
