//! The arrays of Redis 8.8: strings under indexes of 64 bits, of which any may be empty.
//!
//! ```text
//!     array        the type: elements, the insert cursor, rings
//!     directory    the chunks of an array, in order
//!     chunk        up to 64 elements in one block
//!     fields       how an array is stored and loaded
//!     undo         what a script keeps before a write
//!     slices       the figures of ARINFO
//!     number       elements as numbers, and the sums of AROP
//!     grisu        the digits of a double of Redis
//!     grep, ere    the predicates of ARGREP, and its regular expressions
//! ```
//!
//! An operation costs the elements that it touches, and never the distance between their indexes.
//!
//! Not here: arguments and replies (`commands`), and the bytes of RDB (`rdb`).

mod array;
mod chunk;
mod directory;
mod ere;
mod fields;
pub mod grep;
mod grisu;
pub mod number;
mod slices;
#[cfg(test)]
mod tests;
mod undo;

pub use array::{Array, LAST_INDEX};
pub use datatypes::listpack::Item;
pub use fields::KIND;
pub use slices::{Fill, Slices};
pub use undo::Before;
