//! JSON documents and the paths into them.
//!
//! ```text
//!     text --parse--> a document: normalized text in the record (compact), or a tree of texts (tree)
//!                          |
//!                        Json, a view of either --Path::select--> values --> a reply
//!                          |
//!                        Write::plan --> Edits --apply--> the changed document
//! ```
//!
//! 1. Normalized text has no white space, no name twice in an object, and one spelling of each string. Two strings are equal if
//!    their texts are. That is not so for numbers: those of a file stay as they were written.
//! 2. A write is planned on the unchanged document, and only planning can fail. So a write is all or nothing.
//! 3. What a write does never depends on the form of the document. Its work does, so a replica has no limit on work.
//!
//! Not here: arguments, replies and keys, which `commands` has.

mod compact;
mod compare;
mod document;
mod edit;
mod error;
mod floats;
mod format;
pub mod limits;
mod number;
mod parse;
mod path;
mod text;
mod tree;
mod view;
mod write;

#[cfg(test)]
mod tests;

pub use compare::position;
pub use document::{KIND, check_invariants, parse_document, view, view_large};
pub use edit::{Edits, Reversal};
pub use error::Error;
pub use floats::FloatType;
pub use format::Layout;
pub use limits::Budget;
pub use number::{Arithmetic, Number};
pub use parse::Fragment;
pub use path::{Item, Path};
pub use text::{quote, unescape};
pub use view::{Child, Json, Type};
pub use write::{Condition, Outcome, Plan, Step, Write};

/// Where a write comes from. A write of another server fails if it may have had another effect there.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Origin {
    /// A client, or Ringslot.
    #[default]
    Ringslot,
    /// A client of a node that announces Valkey. Its write has the effect that it has in valkey-json.
    ValkeyClient,
    /// RedisJSON 2, in Redis before version 8.
    RedisStack,
    /// Redis 8.
    Redis,
    /// Valkey.
    Valkey,
}
