//! What a core does in the background: expiry, eviction, defragmentation and timeouts.

pub(crate) mod background;
pub(crate) mod evict;
pub(crate) mod indexes;
mod limit;
pub(crate) mod missed;
pub(crate) mod waste;
