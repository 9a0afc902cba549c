//! Sketches: Bloom and Cuckoo filters, Count-Min, Top-K and t-digest.
//!
//! ```text
//!     bloom  cuckoo  count_min  top_k  t_digest     the five types, each a `datatypes::extension::Value`
//!     chunks                                        filters in pieces, for SCANDUMP and LOADCHUNK
//!     array  murmur  math                           their memory, their hashes, and logarithms
//! ```
//!
//! 1. What a sketch does next depends only on its stored fields, and on no random numbers or mathematical library of the machine.
//! 2. A value has Redis's type name only in a layout that Redis was seen to write. Other layouts of Redis are refused.
//! 3. Every array is paid for first: a function that needs one asks its [`Room`].
//! 4. The limits of each type hold for loaded values too, and keep the work for one item below about a millisecond.

mod array;
pub mod bloom;
pub mod chunks;
pub mod count_min;
pub mod cuckoo;
mod math;
mod murmur;
pub mod t_digest;
pub mod top_k;

pub use array::MAX_ARRAY;
pub use bloom::Bloom;
pub use count_min::CountMin;
pub use cuckoo::Cuckoo;
pub use t_digest::TDigest;
pub use top_k::TopK;

use datatypes::extension::Invalid;

/// Tells whether so many more bytes may be taken.
pub type Room<'a> = &'a mut dyn FnMut(usize) -> bool;

/// Why a sketch was not made or not changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refused {
    /// An array would be larger than [`MAX_ARRAY`].
    TooLarge,
    /// The [`Room`] or the system has no memory for an array.
    NoMemory,
    /// The filter is full and may not grow.
    Full,
    /// A count would leave its range.
    Overflow,
}

/// Fails unless a condition on loaded fields holds.
fn require(holds: bool, otherwise: &'static str) -> Result<(), Invalid> {
    holds.then_some(()).ok_or(Invalid::Broken(otherwise))
}

/// The highest value of a total, so that a reply can have it as an integer.
const MAX_TOTAL: u64 = i64::MAX as u64;

/// Adds to a total, which stops at [`MAX_TOTAL`].
fn raise(total: &mut u64, by: u64) {
    *total = total.saturating_add(by).min(MAX_TOTAL);
}
