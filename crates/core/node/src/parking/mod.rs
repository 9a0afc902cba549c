//! How cores park and wake: their slices move to other cores, and come back (rule R15).
//!
//! ```text
//!     core 0                      every core
//!     Prepare ------------------> begins no entry, loan, tour or script, and finishes those that it has begun
//!     <------------------ Prepared
//!     Give ---------------------> sends slices straight to their new cores
//!     <------------------ Holds   from the core that has got a slice, or from the one that cannot give it
//!     Resume -------------------> takes the new table of homes
//! ```
//!
//! 1. Work for several cores is planned by the table of homes, so none is under way while slices move. Commands for one core
//!    go on all the time: a core always knows which slices it holds, and passes on what comes for another one (rule R3).
//! 2. The control plane tells every core to count or drop its keys, for example. A slice must meet such a message exactly once.
//!    So slices move only if all cores have handled the same ones, and a prepared core keeps further ones until it resumes.
//! 3. A slice with a locked slot or a busy key stays where it is, and a later change moves it.
//! 4. A change is called off if a core takes too long to prepare. Nothing has moved then.
//! 5. All cores are active during long work, and as long again afterwards (`long_work.rs`).
//!
//! Not here: how many cores are wanted (`server`); what moves with a slice (`parking/move_slices.rs`). Pure: no clock, no I/O.

mod move_slices;

mod coordinator;
mod long_work;
mod participant;

pub use coordinator::Coordinator;
pub(crate) use move_slices::Slices;
pub use participant::Participant;

use crate::blocking::waiters::Waiters;
use crate::searches::SliceJobs;
use slot::{Homes, Slot};

/// The core that leads all changes. It never parks.
pub const COORDINATOR: u8 = 0;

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

/// A period on the wall clock. A clock that is set back ends it, too.
#[derive(Clone, Copy, Debug, Default)]
struct Period {
    since_ms: u64,
    length_ms: u64,
}

impl Period {
    fn is_over(self, now_ms: u64) -> bool {
        now_ms.abs_diff(self.since_ms) >= self.length_ms
    }
}
