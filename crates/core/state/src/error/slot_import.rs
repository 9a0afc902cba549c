//! The errors of CLUSTER SYNCSLOTS, with Valkey's texts, and of CLUSTER MIGRATION, with those of Redis.

use super::server::{made, quoting};
use super::{CommandError, fixed};
use slot::Slot;
use std::fmt::Display;

impl CommandError {
    /// An import cannot begin, for this reason.
    pub fn import(why: impl Display) -> CommandError {
        made(format!("ERR {why}"))
    }

    /// A client sends a step that belongs on the link of a job.
    pub fn step_without_job(word: &str) -> CommandError {
        made(format!("ERR CLUSTER SYNCSLOTS {word} should only be used by slot migration clients"))
    }

    /// CLUSTER MIGRATION has a word that it does not know.
    pub fn unknown_migration_argument() -> CommandError {
        fixed("ERR unknown argument")
    }

    /// A replica is asked to import slots.
    pub fn import_on_replica() -> CommandError {
        fixed("ERR slot migration not allowed on replica.")
    }

    /// A slot that is to be imported has no owner.
    pub fn import_of_unserved_slot(slot: Slot) -> CommandError {
        made(format!("ERR slot has no owner: {slot}"))
    }

    /// The slots of one import have several owners.
    pub fn import_of_several_shards() -> CommandError {
        fixed("ERR slots belong to different source nodes")
    }

    /// The slots that are to be imported are this node's.
    pub fn import_of_own_slots() -> CommandError {
        fixed("ERR this node is already the owner of the slot range")
    }

    /// An earlier import has one of the slots.
    pub fn imported_already() -> CommandError {
        fixed("ERR another ASM task is already in progress")
    }

    /// The owner of the slots has not begun to send them, for this reason.
    pub fn source_refuses(why: &str) -> CommandError {
        quoting("ERR the source does not migrate the slots: ", why.trim_start_matches('-').as_bytes(), "")
    }
}
