//! The connections of a core: from bytes to commands, and all that a client gets or loses beside its replies.

pub(crate) mod access;
pub(crate) mod blocked;
pub(crate) mod half_closed;
pub(crate) mod hearing;
pub(crate) mod input;
pub(crate) mod inquiry;
pub(crate) mod listing;
pub(crate) mod plain;
pub(crate) mod pushes;
pub(crate) mod relocate;
