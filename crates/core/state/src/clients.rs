//! The state of each client, and what the cores share about their clients.

pub mod acl_log;
pub mod change_gate;
pub mod core_ports;
pub mod key_reading;
pub mod pops;
pub mod repeats;
pub mod secrets;
pub mod session;
pub mod transaction;
pub mod watching;

pub use session::{ReplyMode, Session, StreamErrors};
pub use transaction::{RunsAt, ShownKeys, Transaction, Watched, WatchedKey};
