//! Slots that move between nodes. Each part has its own state, and a file.

pub mod atomic_slots;
pub mod exports;
pub mod gained_slots;
pub mod given_slots;
pub mod imports;
pub mod notices;
pub mod open_slots;
#[cfg(test)]
mod tests;

use atomic_slots::AtomicSlots;
use exports::Exports;
use gained_slots::GainedSlots;
use given_slots::GivenSlots;
use imports::Imports;
use notices::Notices;
use open_slots::OpenSlots;

/// This node's part in moves of slots.
#[derive(Debug, Default)]
pub(crate) struct SlotMoves {
    /// Atomic migration, as the source.
    pub exports: Exports,
    /// Atomic migration, as the target.
    pub imports: Imports,
    /// The slots of recent atomic migrations.
    pub atomic: AtomicSlots,
    /// Slots that an operator has moved away.
    pub given: GivenSlots,
    /// Slots that an operator has moved here.
    pub gained: GainedSlots,
    /// What a primary tells its replicas of its open slots.
    pub open: OpenSlots,
    /// What clients are told.
    pub notices: Notices,
}

impl SlotMoves {
    /// Returns whether a move has not ended. Of the open imports, only those with such a number count.
    pub fn is_busy(&self, counts: impl Fn(u64) -> bool) -> bool {
        let imports = self.imports.has_unclaimed() || self.imports.numbers().any(counts);
        imports || !self.exports.is_empty() || !self.given.slots().is_empty()
    }
}
