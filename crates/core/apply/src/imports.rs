//! The atomic slot migrations to this shard that its stream has begun and not ended.
//!
//! ```text
//!     CLUSTER SYNCSLOTS ESTABLISH .. NAME n ..      the keys of the slots      CLUSTER SYNCSLOTS FINISH .. NAME n
//! ```
//!
//! The cores need none of these commands: the bus alone tells who owns a slot. But a Valkey replica hides the slots until it
//! gets FINISH, and deletes their keys if it is promoted before. So a full synchronisation names the open imports, and a node
//! that becomes a primary ends each of them.

use migration::{SlotRanges, Step};
use rdb::file::SlotImport;
use slot::Slot;
use std::collections::BTreeMap;

/// The imports that have begun and not ended.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OpenImports {
    by_name: BTreeMap<String, SlotRanges>,
    /// Whether the primary has taken part in any atomic migration.
    pub are_used: bool,
}

impl OpenImports {
    /// Returns the name and the slots of each import.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &SlotRanges)> {
        self.by_name.iter().map(|(name, ranges)| (name.as_str(), ranges))
    }

    /// Returns the imports as an RDB file has them.
    pub fn for_file(&self) -> Vec<SlotImport> {
        let import = |(name, ranges): (&str, &SlotRanges)| SlotImport {
            name: name.to_owned(),
            ranges: ranges.iter().map(|range| range.first.get()..=range.last.get()).collect(),
        };
        self.iter().map(import).collect()
    }

    /// Notes a CLUSTER SYNCSLOTS of the stream. Those of Redis are no step.
    pub fn note(&mut self, step: Option<&Step>) {
        self.are_used = true;
        match step {
            Some(Step::Establish { name, ranges, .. }) => self.begin(name.clone(), ranges.clone()),
            Some(Step::Finish { name, .. }) => drop(self.by_name.remove(name)),
            _ => {}
        }
    }

    /// Notes an import of an RDB file.
    pub(crate) fn note_stored(&mut self, import: SlotImport) {
        self.are_used = true;
        let slots = import.ranges.into_iter().flatten().filter_map(Slot::new).collect();
        self.begin(import.name, SlotRanges::from_set(&slots));
    }

    /// Ends all imports. Returns the steps that tell replicas of it.
    pub fn give_up(&mut self, message: &str) -> Vec<Step> {
        let finish = |name| Step::Finish { name, has_succeeded: false, message: message.to_owned() };
        std::mem::take(self).by_name.into_keys().map(finish).collect()
    }

    /// At most one import is open for each slot.
    fn begin(&mut self, name: String, ranges: SlotRanges) {
        if name.len() == migration::NAME_LEN && self.by_name.len() < slot::SLOT_COUNT {
            self.by_name.insert(name, ranges);
        }
    }
}
