//! The connections of a core: their state, their users, and how they end.

pub(crate) mod access;
pub(crate) mod agenda;
pub(crate) mod cluster_cache;
pub mod connection;
pub(crate) mod ending;
pub(crate) mod half_closed;
pub(crate) mod idle;
pub(crate) mod inquiry;
pub(crate) mod listing;
pub(crate) mod presence;
pub(crate) mod scratch;
pub(crate) mod spare;
pub(crate) mod stage;
pub(crate) mod unsent_pops;
pub(crate) mod unshared;
