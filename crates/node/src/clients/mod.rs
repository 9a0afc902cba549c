//! The connections of a core: their state, the way from bytes to commands, and how they end.

pub(crate) mod access;
pub(crate) mod cluster_cache;
pub mod connection;
pub(crate) mod half_closed;
pub(crate) mod input;
pub(crate) mod inquiry;
pub(crate) mod listing;
pub(crate) mod presence;
pub(crate) mod spare;
pub(crate) mod stage;
pub(crate) mod unshared;
