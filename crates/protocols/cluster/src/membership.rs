//! Which nodes there are, the links to them, and which of them are alive.

pub mod answers;
pub mod blacklist;
pub mod crashes;
pub mod electorate;
pub mod failure_detection;
pub mod gossip;
pub mod handshake;
pub mod health;
pub mod links;
pub mod loads;
pub mod nodes;
pub mod ping;
pub mod receive;
pub mod reports;
pub mod standstill;
pub mod stuck_cores;
