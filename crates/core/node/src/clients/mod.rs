//! The connections of a core: their users, and how they end. `connection` has their state.

pub(crate) mod access;
pub(crate) mod agenda;
pub(crate) mod cluster_cache;
pub(crate) mod ending;
pub(crate) mod half_closed;
pub(crate) mod idle;
pub(crate) mod inquiry;
pub(crate) mod listing;
pub(crate) mod scratch;
pub(crate) mod spare;
pub(crate) mod unsent_pops;
pub(crate) mod unshared;
