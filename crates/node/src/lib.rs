//! One node put together, without a socket: cores, their locks and messages, and the control state.
//!
//!     bytes -> core::input -> plan, with admission -> core::step -> engine -> seal -> bytes
//!                                                       |-- another core: travel (R8)
//!                                                       |-- several cores: a loan (R5)
//!                                                       |-- every core: a tour (R4)
//!                                                       '-- not now: the batch is parked (`wait.rs`)
//!
//! `server` drives it with real rings and clocks, `sim` with simulated ones; neither decides anything.
//! The rules R1..R15 named in comments are those of docs/internals/architecture.md.

mod blocked;
mod busy;
mod cluster_cache;
pub mod connection;
pub mod control;
pub mod core;
mod flow;
mod large_values;
mod loans;
pub mod locks;
pub mod message;
mod migrate;
mod output;
mod parking;
pub mod plain;
mod plan;
mod prefetch;
mod presence;
mod pushes;
mod relocation;
mod reports;
mod searches;
pub mod share;
mod spare;
mod stage;
mod tours;
mod unshared;
mod wait;
pub mod waiters;

pub use crate::control::{
    ControlRequest, FromControl, HeldBy, PartReply, PartRequest, ToAdmin, ToCluster, ToControl,
    ToReplication, WritesHeld,
};
pub use crate::core::{
    Answer, ClientMemory, Core, Elsewhere, Errand, Inquiry, KeysHere, LoadError, LoadFormat, LoadPart,
    LoadState, Loaded, Ran, Setup, MAX_STRING,
};
pub use crate::migrate::{Shipment, Shipped};
pub use crate::output::{Output, Replies};
pub use crate::relocation::{Newcomer, Relocation};
pub use commands::Now;
pub use engine::{BusLoad, Random, SnapshotFormat, SnapshotPart, SnapshotState, SnapshotTally};
pub use message::{ConnId, Cut, Message};
pub use replication::log::Sealed;
pub use share::Share;
