//! The tools of operators: `ringslot check`, `export`, `backup`, `restore`, `rebalance`, `drain` and `kubernetes-zone`.
//!
//! ```text
//!     init      hosts and a shape --> configuration files, secrets and certificates
//!     status    nodes --> the judgement of `console` --> text or JSON
//!     check     files --> key_reader, aof --> what they have, what is damaged --> repaired files
//!     export    node  --> snapshot --> an RDB file --> rdb_writer, if it has to be of another version
//!     backup    nodes --> snapshot --> an RDB file for each primary, and a manifest
//!     restore   a backup or a snapshot --> key_reader, native_reader --> RESTORE --> nodes
//!               AOFs with times --> a replay up to a moment ------------'
//!     mirror    nodes --> a snapshot and the stream behind it, or SCAN and DUMP --> other nodes
//!     promote   a standby --> its checkpoint --> CONFIG SET standby no
//!     rebalance, drain: nodes --> a plan --> CLUSTER MIGRATESLOTS --> nodes
//! ```
//!
//! The tools are clients, also of Redis and Valkey nodes. They use blocking sockets and threads, because they have no core to
//! keep free. Formats belong to `rdb`, `native-snapshot` and `aof`, and the protocol of snapshots to `replication`.
//!
//! Files get their names when they are whole: whatever ends a tool leaves nothing that looks complete and is not.

// All output passes `terminal`.
#![warn(clippy::print_stdout, clippy::print_stderr)]

pub mod backup;
pub mod check;
mod client;
mod error_codes;
pub mod export;
mod filter;
pub mod init;
mod input;
mod key_reader;
pub mod kubernetes_zone;
mod members;
pub mod mirror;
mod names;
mod native_reader;
mod offline;
mod output;
mod pipeline;
mod preview;
mod progress;
mod rdb_writer;
pub mod rebalance;
pub mod restore;
mod snapshot;
pub mod status;
mod tags;
pub mod terminal;
pub mod transport;
