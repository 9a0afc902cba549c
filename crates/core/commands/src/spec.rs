//! The terms in which a command is described: flags, ACL categories, key specifications, and the texts for people.
//!
//! All of it is plain data, which knows no handler and no session.

pub(crate) mod docs;
pub(crate) mod flags;
pub(crate) mod help;
pub(crate) mod keys;

pub(crate) use flags::key_flags;
