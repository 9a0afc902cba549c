//! Tells all cores the slots in which a write may have to wait for a snapshot, so that they divide no such write.
//!
//! A divided write that waits is late, and the log of the whole node waits for it. Any other write waits alone. The marks are a hint:
//! they come from the list of big keys, and stay until this core's part of the snapshot has ended. If huge values fill that list, all slots
//! are marked.

use commands::Command;
use engine::{Engine, Snapshots};
use resp::Args;
use state::facts::{MarkedSlots, Marks};

/// The marks of one core.
#[derive(Default)]
pub(crate) struct HugeSlots {
    /// The slices that the core held when it made the marks.
    marks: Option<(u64, Option<Marks>)>,
}

impl HugeSlots {
    /// Follows the snapshot of a core that holds these slices.
    #[inline]
    pub fn review(&mut self, engine: &Engine, slices: impl FnOnce() -> u64) {
        if engine.snapshots.is_open() {
            self.mark(engine, slices());
        } else if self.marks.is_some() && !engine.snapshots.is_lent() {
            self.marks = None;
        }
    }

    fn mark(&mut self, engine: &Engine, slices: u64) {
        if self.marks.as_ref().is_some_and(|(marked, _)| *marked == slices) {
            return;
        }
        let (keyspace, node, mut marks) = (&engine.keyspace, &engine.facts().node, None);
        let is_huge = |memory| Snapshots::is_huge(node.scale, memory);
        let listed = keyspace.biggest().filter(|big| is_huge(big.entry.uncompressed_memory()));
        let all = is_huge(keyspace.most_unlisted()).then_some(None);
        for slot in listed.map(|big| Some(slot::slot_of(big.key))).chain(all) {
            marks.get_or_insert_with(|| Marks::new(&node.huge_slots)).add(slot);
        }
        self.marks = Some((slices, marks));
    }
}

/// Returns whether a command may change a key in one of these slots.
pub(crate) fn may_change(slots: &MarkedSlots, row: &Command, args: Args<'_>) -> bool {
    let mut is_marked = false;
    if row.may_write() {
        row.for_each_slot(args, |slot| is_marked |= slots.has(Some(slot)));
    }
    is_marked
}
