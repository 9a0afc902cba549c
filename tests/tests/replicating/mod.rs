//! Replication and sync commit.

mod acknowledgements;
mod aside;
mod foreign;
mod loading_nodes;
mod long_life;
mod mirror;
mod mixed_writes;
mod prefixes;
mod propagation;
mod redis_stack;
mod replay;
mod replicas;
mod replication;
mod resync;
mod roles;
mod sentinel;
mod standalone_redirects;
pub mod sync_commit;
mod sync_failovers;
mod sync_old_files;
mod sync_operations;
mod sync_pops;
mod sync_stray_keys;
mod throttling;
