//! One node put together, without a socket: cores, their locks and messages, and the control state.
//!
//!     bytes -> clients::input -> plan, with admission -> core::step -> engine -> seal -> bytes
//!                                                       |-- another core: travel (R8)
//!                                                       |-- several cores: a loan (R5)
//!                                                       |-- every core: a tour (R4)
//!                                                       '-- not now: the batch is parked (`waits`)
//!
//! Each subject has one folder. `message.rs`, `control.rs` and `output.rs` lie below them, and `core` above.
//!
//! | folder | subject |
//! |---|---|
//! | `core` | the turn, one command from its plan to the engine, batches that travel (R8), and what dispatches to the subjects |
//! | `clients`, `flow` | connections, from bytes to commands; back-pressure and the buffer budget |
//! | `waits` | why a batch waits, and the locks of slots |
//! | `order`, `loans`, `tours` | the ways across cores: divided pipelines; lent slots (R5); every core, or all keys (R4) |
//! | `blocking`, `pushes` | clients that wait for keys (R7); Pub/Sub and tracking (R14) |
//! | `parking`, `relocation`, `plain` | slices that move (R15); connections that follow them; clients that follow the primary |
//! | `large_values`, `searches` | work that takes many turns (R13) |
//! | `memory`, `replication` | `maxmemory`; roles, holds, loads and the primary's stream |
//!
//! `server` drives it with real rings and clocks, `sim` with simulated ones; neither decides anything.
//! The rules R1..R15 named in comments are those of docs/internals/architecture.md.

pub mod blocking;
pub mod clients;
pub mod control;
pub mod core;
mod flow;
mod large_values;
mod loans;
mod memory;
pub mod message;
pub mod order;
mod output;
mod parking;
pub mod plain;
mod pushes;
mod relocation;
mod replication;
mod searches;
mod tours;
pub mod waits;

pub use crate::control::{
    ControlRequest, FromControl, HeldBy, PartReply, PartRequest, ToAdmin, ToCluster, ToControl,
    ToReplication, WritesHeld,
};
pub use crate::core::{
    Answer, ClientMemory, Core, Elsewhere, Errand, Inquiry, KeysHere, LoadError, LoadFormat, LoadPart,
    LoadState, Loaded, Ran, Setup, MAX_STRING,
};
pub use crate::large_values::migrate::{Shipment, Shipped};
pub use crate::output::{Output, Replies};
pub use crate::relocation::{Newcomer, Relocation};
pub use ::replication::log::Sealed;
pub use commands::Now;
pub use engine::{BusLoad, Random, SnapshotFormat, SnapshotPart, SnapshotState, SnapshotTally};
pub use message::{ConnId, Cut, Message};
pub use order::share::Share;
