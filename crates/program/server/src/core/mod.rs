//! The shell of a data core: everything that runs on a core's thread around the pure `node::Core`.

pub(crate) mod active_cores;
mod app;
mod coalesce;
pub(crate) mod encrypted;
pub(crate) mod lines;
mod load;
mod memory_sums;
pub(crate) mod memory_watch;
mod owner;
mod page_release;
mod snapshot_pace;

pub use app::{App, State, commands_now};
pub use owner::{Owner, Sleepers};
