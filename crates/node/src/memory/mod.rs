//! Keeps a core within `maxmemory`: eviction, defragmentation, and the memory of indexes.

pub(crate) mod evict;
pub(crate) mod indexes;
pub(crate) mod limit;
pub(crate) mod waste;
