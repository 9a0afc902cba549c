//! Copies whole keys: from a snapshot, one by one with DUMP, or all that differ in some slots.

mod census;
mod copier;
mod crowding;
mod dumps;
mod equality;
mod expiry_scan;
mod load;
mod sweep;

pub use copier::Copier;
pub use dumps::ask_each;
pub use equality::{Difference, MISSING};
pub use expiry_scan::ExpiryScan;
pub use load::Load;
pub use sweep::{Compared, Sweep};
