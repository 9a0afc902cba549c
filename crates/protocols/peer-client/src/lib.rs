//! This node as a client of other nodes, at their client ports.
//!
//! A [`Purpose`] says why a node connects, and so whether it uses TLS and which rights it needs. A [`Client`] has the login, the
//! pipelined requests, the replies and the deadlines of one exchange.
//!
//! Not here: sockets and names (`control/dial.rs` in `server`). The links of a replica and of an export go on with protocols of
//! their own, so `replication` and `migration` send the [`resp::Login`] and read its reply themselves.

mod client;
mod purpose;

pub use client::{Client, Failure, Patience, Polled};
pub use purpose::{Needs, Purpose, TlsRule, login_of_node};
