//! What outlives a command, apart from the keys: the sessions of clients, and what the threads of a node share.
//!
//! A subject has the name of its folder in `node`, which has the part of it that belongs to one core.
//!
//! | module | state |
//! |---|---|
//! | [`clients`] | sessions with their transactions and pops, the ACL log, and the ports of cores |
//! | [`flow`] | the buffer budget |
//! | [`pushes`] | who subscribes, monitors and tracks keys |
//! | [`searches`] | the definitions of indexes, the indexes of a slice, and queries |
//! | [`plain`] | what a successor needs for the clients of plain ports |
//! | [`replication`](mod@crate::replication) | the node's role, its primary and its replicas |
//! | [`scripting`] | scripts and libraries of functions |
//! | [`facts`] | [`NodeFacts`](facts::NodeFacts) and [`CoreFacts`](facts::CoreFacts), which hold all of the above |
//! | [`health`], [`statistics`] | the verdict of the probes; counters and command logs |
//! | [`error`], [`flags`] | the texts of errors; the flags of commands |
//!
//! Not here: the commands that read and change this state (`commands`).

pub mod clients;
pub mod error;
pub mod facts;
pub mod flags;
pub mod flow;
pub mod health;
pub mod plain;
pub mod pushes;
pub mod replication;
pub mod scripting;
pub mod searches;
pub mod statistics;
