//! The control plane: everything that runs beside the data cores, on two executors of its own.
//!
//! ```text
//!     bus          runs the cluster and its bus, on a thread that does nothing else (rule R12)
//!     admin        changes the configuration, writes files, gets memory for the cores, stops the node
//!     certificates reads the files of TLS again, on the thread of `admin`
//!     hub          starts the next four on the thread of `admin`, and has what they share
//!     log          merges the changes of the cores into one stream, and has the commit point
//!     replication  has the links to replicas and to a primary, and changes the role
//!     storage      writes and loads RDB files and the AOF
//!     snapshot     makes snapshots for replication and storage
//!     export       sends slots to the targets of atomic migrations
//!     migrate      sends keys to the targets of MIGRATE, on the thread of `admin`
//!     relay_link   makes the links of the cores to the primary, on the thread of `admin`
//!     dial         connects to the client port of another node, for any of these and for the console
//!     stream       is a connection of any of these: encrypted or not
//! ```
//!
//! `bus`, `admin` and `hub` have one mailbox each for messages from the cores and from each other (`messages.rs`).

pub mod admin;
pub mod bus;
mod certificates;
pub mod dial;
mod export;
pub mod hub;
pub mod import;
pub mod log;
mod migrate;
mod relay_link;
mod replication;
mod snapshot;
pub mod storage;
pub mod stream;
