//! The data side of sync commit: no reply shows what a successor could lack. The cluster decides who leads and who is awaited.
//!
//! ```text
//!     a command --Shown--> its reply --> Unconfirmed, on each core --> the client
//!                                            ^ Confirmed
//!     the stream, acknowledgements --> InSync, on the leader
//!     a replica's AOF, CopyName --what it holds--> acknowledgements --> Grant: the lease that it has given
//! ```

mod copy_name;
mod handshake;
mod in_sync;
mod replies;
mod slot_numbers;
mod watermark;

pub use copy_name::{CopyName, Lasts};
pub use handshake::{CopyFacts, Grant, Term};
pub use in_sync::{Delay, InSync, Progress, Timing};
pub use replies::{Confirmed, Need, Periods, Shown, Stage, Unconfirmed, Verdict};
pub use slot_numbers::Changed;
pub(crate) use slot_numbers::SlotNumbers;
pub use watermark::Watermark;
