//! What cores tell each other while slices move (rule R15). `parking` has the protocol and its rules.

use crate::message::searches::SliceJobs;
use crate::message::waiters::Waiters;
use slot::{Homes, Slot};

/// A message from the coordinator to a core.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Instruction {
    /// The core is to finish its work for several cores, and to begin none.
    Prepare,
    /// The core is to give away the slices that others hold when this many cores are active.
    Give(u8),
    /// The change is over, or called off.
    Resume {
        /// Where the slices are.
        homes: Box<Homes>,
        /// How many cores are active.
        active: u8,
    },
}

/// A message from a core to the coordinator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// The core has long work for which all cores are to be active, or has none any more.
    WantsAll(bool),
    /// The answer to [`Instruction::Prepare`], with the digest of rule 2.
    Prepared(u64),
    /// A message of the control plane waits at the core for the end of the change.
    DelaysControl,
    /// The core holds these slices, which were to move.
    Holds(u64),
}

/// Slices on their way to another core, with all that belongs to their keys.
pub struct MovingSlices {
    /// Which slices they are, one bit each.
    pub(crate) numbers: u64,
    pub(crate) slices: Vec<engine::Slice>,
    /// The bytes that the sender goes on counting for `maxmemory`.
    pub(crate) bytes: i64,
    pub(crate) waiters: Waiters,
    pub(crate) jobs: SliceJobs,
    /// No change of these keys has a higher log number.
    pub(crate) highest: u64,
    /// The log number of each slot's last change, while replies wait for the AOF or for sync commit.
    pub(crate) last_changes: Option<Vec<(Slot, u64)>>,
}
