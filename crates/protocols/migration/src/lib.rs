//! Atomic slot migration by the protocol of Valkey 9, as pure types: what both ends of a link say, and the jobs that
//! operators see.
//!
//! ```text
//!     source   ESTABLISH     ACK  snapshot  SNAPSHOT-EOF  writes        PAUSED            FAILOVER-GRANTED
//!     target             +OK                              REQUEST-PAUSE        REQUEST-FAILOVER           takes the slots
//! ```
//!
//! Not here: sockets, keys, and who owns a slot (`cluster`).

pub mod export;
pub mod import;
mod jobs;
mod ranges;
mod step;

pub use jobs::{Job, Jobs, Operation, Progress, State};
pub use ranges::{RangesError, SlotRanges};
pub use step::{CANCELLED, FAREWELL, NAME_LEN, Step, StepError};
