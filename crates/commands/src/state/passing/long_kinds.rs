//! The kinds of commands whose replies have been long lately, and could not wait for room. A kind is a command's name, or one script.
//!
//! Nobody knows the reply of a script or a write before it has run. When replies have overdrawn their room, only the kinds that are
//! known here wait, so that slow readers of one script do not hold up all others.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicI64, AtomicU64};

/// Each kind has one of 2,048 bits. Kinds that share a bit wait together.
const WORDS: usize = 32;

/// The kinds of a node, by their hashes.
#[derive(Debug, Default)]
pub struct LongKinds {
    bits: [AtomicU64; WORDS],
    /// The bytes of the long replies that unknown kinds have made since the room is overdrawn.
    unexpected: AtomicI64,
    /// The bytes of the strings that were replaced lately while replies had them.
    orphaned: AtomicI64,
}

impl LongKinds {
    /// Returns whether a kind has made a long reply.
    pub fn has(&self, kind: u64) -> bool {
        let (word, bit) = self.place(kind);
        word.load(Relaxed) & bit != 0
    }

    /// Returns how many bytes unknown kinds have added to a room that was overdrawn already.
    pub(super) fn unexpected(&self) -> i64 {
        self.unexpected.load(Relaxed)
    }

    /// Adds a kind, whose first long reply has so many `unexpected` bytes.
    pub(super) fn add(&self, kind: u64, unexpected: usize) {
        let (word, bit) = self.place(kind);
        word.fetch_or(bit, Relaxed);
        self.unexpected.fetch_add(unexpected as i64, Relaxed);
    }

    /// Notes that the room is not overdrawn.
    #[inline]
    pub(super) fn handle_repaid(&self) {
        if self.unexpected() != 0 {
            self.unexpected.store(0, Relaxed);
        }
    }

    /// Returns how many bytes of replaced strings replies may keep alive.
    pub(super) fn orphaned(&self) -> i64 {
        self.orphaned.load(Relaxed)
    }

    /// Notes that strings of so many bytes were replaced while replies had them.
    #[inline]
    pub fn handle_orphaned(&self, bytes: usize) {
        if bytes > 0 {
            self.orphaned.fetch_add(bytes as i64, Relaxed);
        }
    }

    /// Forgets all kinds and strings.
    pub fn clear(&self) {
        self.orphaned.store(0, Relaxed);
        self.bits.iter().filter(|word| word.load(Relaxed) != 0).for_each(|word| word.store(0, Relaxed));
    }

    fn place(&self, kind: u64) -> (&AtomicU64, u64) {
        (&self.bits[(kind / 64) as usize % WORDS], 1 << (kind % 64))
    }
}
