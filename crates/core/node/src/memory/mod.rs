//! Keeps a core within `maxmemory`: eviction, compression, defragmentation, and the memory of indexes.

mod compress;
pub(crate) mod evict;
mod indexes;
mod limit;
mod reach;
mod waste;

pub(crate) use compress::compress_some;
pub(crate) use limit::{Memory, defragment};
