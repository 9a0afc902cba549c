//! One node put together, without a socket: cores, their locks and messages, and the control state.
//!
//! ```text
//!     bytes ----> core::input -> plan, with admission -> core::step -> engine -> seal -> bytes
//!                                                       |-- another core: travel (R8)
//!                                                       |-- several cores: a loan (R5)
//!                                                       |-- every core: a tour (R4)
//!                                                       '-- not now: the batch is parked (`waits`)
//! ```
//!
//! Each subject has one folder. Below the subjects lie the ids, the state of a `connection`, each `message`, `control`, `output` and the
//! outbox: these import no subject. `core` lies above: it gives each subject the parts of the core that this needs, and runs the
//! commands that it lets go on. Only `order`, `loans` and `tours` take the whole `Core`, because they run commands in the middle of
//! their own steps, and a command may begin any of the three. `tests/tests/docs/layers.rs` checks this.
//!
//! | folder | subject |
//! |---|---|
//! | `core` | the turn, a command from its bytes to the engine, batches that travel (R8), and what dispatches to the subjects |
//! | `clients`, `flow` | connections, their users and their end; back-pressure and the buffer budget |
//! | `waits` | why a batch waits, and the locks of slots |
//! | `order`, `loans`, `tours` | the ways across cores: divided pipelines; lent slots (R5); every core, or all keys (R4) |
//! | `blocking`, `pushes` | clients that wait for keys (R7); Pub/Sub and tracking (R14) |
//! | `parking`, `relocation`, `plain` | slices that move (R15); connections that follow them; clients that follow the primary |
//! | `large_values`, `searches` | work that takes many turns (R13) |
//! | `memory`, `replication` | `maxmemory`; roles, holds, loads and the primary's stream |
//!
//! `server` drives it with real rings and clocks, `sim` with simulated ones; neither decides anything.
//! The rules R1..R15 named in comments are those of docs/internals/architecture.md.

mod blocking;
mod clients;
mod connection;
pub mod control;
mod core;
mod flow;
mod ids;
mod large_values;
mod loans;
mod memory;
pub mod message;
pub mod order;
mod outbox;
mod output;
mod parking;
pub mod plain;
mod pushes;
mod relocation;
mod replication;
mod searches;
mod tours;
pub mod waits;

pub use crate::clients::inquiry::Inquiry;
pub use crate::control::{
    ControlRequest, FromControl, HeldBy, PartReply, PartRequest, ToAdmin, ToCluster, ToControl,
    ToReplication, WritesHeld,
};
pub use crate::core::{Core, Setup};
pub use crate::flow::limit::ClientMemory;
pub use crate::memory::evict::Elsewhere;
pub use crate::message::errand::{Errand, Ran};
pub use crate::message::lane::{Lane, Pick};
pub use crate::message::load::{KeysHere, LoadError, LoadFormat, LoadPart, LoadState, Loaded};
pub use crate::message::migrate::{Shipment, Shipped};
pub use crate::message::relocation::Newcomer;
pub use crate::output::{Answer, Output, Replies};
pub use crate::pushes::Post;
pub use crate::relocation::Relocation;
pub use crate::replication::loading::MAX_STRING;
pub use ::replication::log::Sealed;
pub use commands::Now;
pub use engine::{BusLoad, SNAPSHOT_AHEAD, SnapshotFormat, SnapshotPart, SnapshotState, SnapshotTally};
pub use ids::ConnId;
pub use message::Message;
pub use message::tour::Cut;
pub use order::share::Share;

/// Milliseconds between two calls of [`Core::handle_timer`].
pub const TICK_MS: u64 = 100;

/// Returns the table of commands.
fn table() -> &'static commands::Table {
    commands::Table::standard()
}
