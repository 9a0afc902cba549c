//! Replication, as pure functions of bytes and time.
//!
//! ```text
//!     cores --Sealed--> Merge --bytes--> History (backlog) --> Feeder, one per replica --> sockets
//!     a primary's socket --> Link --> snapshot, then the stream --> cores, and our own History
//!     Stream (Merge and History) --> the AOF --> CommitPoint --> HeldReplies, on each core
//!     Stream, acknowledgements --> `sync`: replies wait for replicas, too
//! ```
//!
//! Not here: sockets and files (`server`), running the commands of the stream (`node`), snapshots
//! (`rdb`).

mod backlog;
mod coalesce;
mod commit;
mod core_log;
mod feeder;
mod history;
mod link;
pub mod log;
mod merge;
mod offered;
mod stream;
pub mod sync;
mod throttle;
mod waits;

pub use backlog::Backlog;
pub use coalesce::{COALESCE_US, Coalesce};
pub use commit::{AofProgress, Commit, CommitPoint, Durability, HeldReplies, Origin};
pub use core_log::CoreLog;
pub use feeder::{Feeder, GET_ACK, Misuse, OutputLimit, PING, ReplicaFacts, ReplicaStage, Without};
pub use history::{FullSyncNeeded, History, ReplicationId};
pub use link::{Event, Greeting, Link, LinkError, Product, acknowledgement};
pub use merge::{Awaited, Merge, Passed};
pub use offered::Offered;
pub use stream::{Appended, Hold, Position, Stream};
pub use throttle::{Allowance, Intake, Lag, Throttle};
pub use waits::{Acknowledged, Offsets, Wait, Waits};
