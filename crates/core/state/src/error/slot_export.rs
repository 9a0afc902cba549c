//! The errors of CLUSTER MIGRATESLOTS and its relatives, with Valkey's texts.

use super::server::{made, quoting};
use super::{CommandError, fixed};
use migration::{Operation, RangesError};
use slot::Slot;

impl CommandError {
    /// Arguments are no ranges of slots.
    pub fn bad_slot_ranges(error: &RangesError) -> CommandError {
        made(format!("ERR {error}"))
    }

    /// A replica is asked to move slots.
    pub fn export_on_replica() -> CommandError {
        fixed("ERR Slot migration can only be used on primary nodes.")
    }

    /// A slot is moving key by key, to this node or away from it.
    pub fn slots_move_by_hand(operation: Operation) -> CommandError {
        fixed(match operation {
            Operation::Import => "ERR Slots are being manually imported",
            Operation::Export => "ERR Slots are being manually migrated",
        })
    }

    /// CLUSTER SETSLOT comes while slots move atomically.
    pub fn slots_move_atomically(operation: Operation) -> CommandError {
        fixed(match operation {
            Operation::Import => "ERR Slot import in progress.",
            Operation::Export => "ERR Slot export in progress.",
        })
    }

    /// A slot that is to move has no owner.
    pub fn export_of_unserved_slot(slot: Slot) -> CommandError {
        made(format!("ERR Slot {slot} has no node served."))
    }

    /// The slots of one job have several owners.
    pub fn export_of_several_shards() -> CommandError {
        fixed("ERR Requested slots span multiple shards")
    }

    /// The slots of a job are another node's.
    pub fn export_of_foreign_slots() -> CommandError {
        fixed("ERR Slots are not served by this node.")
    }

    /// An earlier job has this slot.
    pub fn exported_already(slot: Slot) -> CommandError {
        made(format!("ERR I am already migrating slot {slot}."))
    }

    /// Two jobs of one command have the same slot.
    pub fn exports_overlap() -> CommandError {
        fixed("ERR Slot ranges in migrations overlap")
    }

    /// The name of a target has the wrong length.
    pub fn bad_target_name(name: &[u8]) -> CommandError {
        quoting("ERR Invalid node name: ", name, "")
    }

    /// No node has the name of a target.
    pub fn unknown_target(name: &[u8]) -> CommandError {
        quoting("ERR Unknown node name: ", name, "")
    }

    /// The target is the source.
    pub fn export_to_myself() -> CommandError {
        fixed("ERR Target node can not be this node.")
    }

    /// There is no export to cancel.
    pub fn no_exports() -> CommandError {
        fixed("ERR No migrations ongoing")
    }
}
