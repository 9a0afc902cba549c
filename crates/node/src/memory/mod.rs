//! Keeps a core within `maxmemory`: eviction, defragmentation, and the memory of indexes.

pub(crate) mod evict;
mod indexes;
mod limit;
mod waste;

pub(crate) use limit::{defragment, Memory};
