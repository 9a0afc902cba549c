//! Time series: samples in the order of their times, with labels, a retention and rules of compaction.
//!
//! ```text
//!     Series --add, delete--> chunks of bits          Range --run--> samples, or a row for each bucket
//!            '--> Compacted: what the destinations of its rules have to do
//! ```
//!
//! Not here: keys and commands. A series names the destinations of its rules, and the caller changes them.

mod aggregate;
mod chunk;
mod fields;
mod filter;
mod load;
mod notes;
mod range;
mod reduce;
mod rule;
mod series;
#[cfg(test)]
mod tests;

pub use aggregate::{Aggregator, Buckets, Summary};
pub use fields::KIND;
pub use filter::{BadFilter, ByName, Filter};
pub use range::{Aggregation, MOST_EMPTY, Range, Stamp, TooManyEmpty};
pub use reduce::{Reducer, Tally};
pub use rule::{Change, Compacted, Rule};
pub use series::{Added, ChunkFigures, IfLost, Options, Policy, Refused, Series};

/// The latest time of a sample, in milliseconds.
pub const LATEST_TIME: u64 = i64::MAX as u64;

/// A value at a time. The value may be NaN.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Sample {
    /// The time, in milliseconds.
    pub time: u64,
    /// The value.
    pub value: f64,
}
