//! The pending entries of a group in the order in which they were delivered, for XREADGROUP with CLAIM.
//!
//! 1. A group has this index from its first such read on, so other groups pay nothing for it. Files do not have it.
//! 2. Released entries come first. Entries of the same millisecond stand in the order of their deliveries.
//! 3. A pending entry that is no longer in the stream leaves the index when a read meets it, so no read meets it again.

use super::id::StreamId;
use crate::footprint::of_tree;
use std::collections::BTreeSet;

/// How many entries are freed in one step.
const STEP: usize = 64;

/// The place of a pending entry in the index.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Place {
    pub(super) is_owned: bool,
    pub(super) delivery_time: i64,
    pub(super) turn: u32,
    pub(super) id: StreamId,
}

/// The index.
#[derive(Clone, Debug)]
pub(super) struct Idle(pub(super) BTreeSet<Place>);

impl Idle {
    /// Returns the bytes of heap that the index takes.
    pub(super) fn memory(&self) -> usize {
        of_tree::<Place, ()>(self.0.len().max(1))
    }

    /// Frees entries, some for each step. Returns whether nothing is left.
    pub(super) fn dismantle(&mut self, steps: &mut usize) -> bool {
        while *steps > 0 && !self.0.is_empty() {
            (0..STEP).for_each(|_| _ = self.0.pop_first());
            *steps -= 1;
        }
        self.0.is_empty()
    }
}
