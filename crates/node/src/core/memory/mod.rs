//! What a core does in the background: expiry, eviction, defragmentation and timeouts.

pub(crate) mod background;
pub(crate) mod client_memory;
pub(crate) mod evict;
mod hoarders;
pub(crate) mod indexes;
mod limit;
pub(crate) mod missed;
pub(crate) mod room;
pub(crate) mod waste;
