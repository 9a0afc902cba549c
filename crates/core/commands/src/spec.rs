//! The terms in which a command is described: key specifications, and the texts for people. `state::flags` has its flags.
//!
//! All of it is only data, which knows no handler and no session.

pub(crate) mod docs;
pub(crate) mod help;
pub(crate) mod keys;
