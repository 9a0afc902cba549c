//! Which primary this node follows, and how a replica takes its place.

pub mod behind;
pub mod best_copy;
pub mod came_back;
pub mod candidates;
pub mod copy_messages;
pub mod election;
pub mod evidence;
pub mod histories;
pub mod last_copy;
pub mod late_failover;
pub mod manual_failover;
pub mod replica_migration;
pub mod replication;
mod rotation;
pub mod sick_primary;
pub mod stale;
pub mod stopped;
pub mod succession;
pub mod voting;
