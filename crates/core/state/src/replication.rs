//! What the cores know of replication. The hub writes it.

mod facts;
mod role;

pub use facts::{
    FailoverState, LinkClient, LinkState, LoadFacts, PrimaryFacts, ReplicaRow, ReplicationFacts, SyncFacts,
    Traffic,
};
pub use role::Role;
