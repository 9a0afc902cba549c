//! What all commands are made of: the rows of the command table, the contexts of handlers, and their effects.
//!
//! A handler's context is in `exec.rs`, or in `visit.rs` for commands that visit every core, or in `control.rs` for commands on
//! the control plane.
//!
//! Not here: any single command, and the table that lists them all (`catalog.rs`).

pub mod blocking;
mod burst;
pub(crate) mod control;
pub mod dump;
pub mod event;
pub mod exec;
pub(crate) mod extension;
pub mod further;
pub mod joined;
pub mod later;
pub(crate) mod limits;
pub(crate) mod lookup;
mod many_keys;
pub(crate) mod notify;
mod overwrite;
pub mod patch;
pub(crate) mod removal;
pub mod rights;
pub mod table;
pub(crate) mod visit;
pub(crate) mod words;

pub use blocking::Wait;
pub use control::{
    ClusterExec, ControlAction, ControlExec, ExportOrder, ImportOrder, ReplicationAction, ReplicationExec,
    ToCount,
};
pub use event::{Event, Happened};
pub use exec::{Effects, Exec, Now, Told};
pub use later::{Later, Steps};
pub use limits::TypeLimits;
pub use lookup::{Row, Table};
pub use removal::Removal;
pub use table::{Command, Run};
pub use visit::{
    ClientRow, ClientTraffic, Clients, Gathered, NoClients, Onward, RankedKey, SlotFigures, Visit,
};
