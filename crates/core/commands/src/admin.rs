//! The commands of operators: configuration, persistence, replication, the cluster, and diagnosis.

pub(crate) mod big_keys;
pub(crate) mod cluster;
pub(crate) mod command_log;
pub(crate) mod config_cmd;
pub mod debug;
pub(crate) mod hot_keys;
pub(crate) mod lolwut;
pub(crate) mod memory;
pub(crate) mod module;
pub mod monitor;
pub(crate) mod persistence;
pub(crate) mod replication;
pub(crate) mod server;
pub(crate) mod slot_export;
mod slot_import;
pub(crate) mod slot_removal;
pub(crate) mod slot_stats;
pub(crate) mod stats_history;
pub(crate) mod totals;
