//! What outlives a command, apart from the keys: the sessions of clients, and what the cores of a node share.
//!
//! Not here: the commands that read and change this state, and the contexts through which they reach it (`framework.rs`).

pub mod acl_log;
pub mod budget;
pub mod change_gate;
pub mod command_log;
pub mod core_ports;
pub(crate) mod event_topics;
pub mod facts;
pub mod functions;
pub mod hand_over;
pub mod health;
mod key_filter;
pub(crate) mod key_reading;
pub(crate) mod leftovers;
pub mod pops;
pub mod repeats;
pub(crate) mod scripts;
pub mod search;
pub(crate) mod secrets;
pub(crate) mod session;
pub mod subscribers;
pub(crate) mod switches;
pub mod tracking;
pub(crate) mod transaction;

pub use leftovers::Leftovers;
pub use scripts::{ScriptName, Scripts, script_name};
pub use session::{ReplyMode, Session, StreamErrors};
pub use switches::{CoreChoice, Switches};
