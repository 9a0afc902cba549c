//! The kinds of commands whose replies have been long lately, and could not wait for memory. A kind is a command's name, or one script.
//!
//! Nobody knows the reply of a script or a write before it has run. When replies have overdrawn the budget, only the kinds that are
//! known here wait, so that slow readers of one script do not hold up all others.

use std::sync::atomic::AtomicU8;
use std::sync::atomic::Ordering::Relaxed;

/// The longest reply of each kind, as the number of bits of its size. Kinds whose hashes share one of the places wait together.
#[derive(Debug, Default)]
pub struct LongKinds([[AtomicU8; 32]; 32]);

impl LongKinds {
    /// Returns the bytes of a kind's longest reply, rounded up to a power of two, or 0 if it has made no long one.
    pub fn longest(&self, kind: u64) -> usize {
        (1 << self.place(kind).load(Relaxed)) - 1
    }

    /// Notes a long reply of so many bytes.
    pub fn add(&self, kind: u64, bytes: usize) {
        if bytes > self.longest(kind) {
            self.place(kind).fetch_max(bytes.ilog2() as u8 + 1, Relaxed);
        }
    }

    /// Forgets all kinds.
    pub fn clear(&self) {
        self.0.as_flattened().iter().filter(|it| it.load(Relaxed) != 0).for_each(|it| it.store(0, Relaxed));
    }

    fn place(&self, kind: u64) -> &AtomicU8 {
        let places = self.0.as_flattened();
        &places[kind as usize % places.len()]
    }
}
