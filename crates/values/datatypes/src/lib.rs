//! The data types, without keys, clients or time: functions from values to values.
//!
//! ```text
//!     collection      what all collections have in common, for code that stores them
//!     list  set  sorted_set  hash  stream     the types: compact for small values, scalable for large ones
//!     extension                               what further types, such as JSON, have in common
//!     listpack  intset                        Redis's compact encodings, byte for byte
//!     flat                                    small collections that stay compact although Redis would make them large
//!     dict                                    a hash table of byte strings, for millions of entries
//!     string  integer  long_double            strings, and numbers as Redis reads and writes them
//!     stored                                  the nodes of lists and streams, uncompressed or compressed
//!     footprint                               what blocks really take of the allocator
//!     repack                                  moving the blocks of collections out of sparse pages
//!     bits  bitfield  hyperloglog  geo        operations on strings and sorted sets: bits, counts, places on the map
//!     vector                                  the vector instructions of the processor, for bits and HyperLogLogs
//! ```

pub mod bitfield;
pub mod bits;
pub mod collection;
pub mod dict;
pub mod extension;
mod flat;
pub mod footprint;
pub mod geo;
pub mod hash;
pub mod hyperloglog;
pub mod integer;
pub mod intset;
pub mod list;
pub mod listpack;
pub mod long_double;
pub mod murmur;
pub mod repack;
pub mod set;
pub mod sorted_set;
pub mod stored;
pub mod stream;
pub mod string;
mod vector;

pub use integer::{Decimal, parse_i64};
pub use long_double::{IncrementError, LongDouble, increment_float};

/// The cursor of a collection has 32 bits, of which so many low ones are 0. So clients can get a shorter number for it.
pub const SCAN_GRAIN_BITS: u32 = 12;
