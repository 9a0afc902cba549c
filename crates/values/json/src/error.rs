//! Why a text, a path or a write is refused.

use crate::limits;

/// Why a text, a path or a write is refused. Nothing has changed then.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The text is no JSON. The string says why and where.
    #[error("{0}")]
    Syntax(Box<str>),
    /// The path is wrong at this byte, counted from 1.
    #[error("invalid JSONPath at position {0}")]
    Path(usize),
    /// The path computes a value, where places in the document are needed.
    #[error("this command does not accept a path that computes a value")]
    Projection,
    /// See [`limits::DEPTH`].
    #[error("recursion limit exceeded: a document has at most {} levels", limits::DEPTH)]
    TooDeep,
    /// See [`limits::DOCUMENT_BYTES`].
    #[error("the document would be larger than {} MB", limits::DOCUMENT_BYTES >> 20)]
    TooLarge,
    /// See [`limits::PATH_BYTES`].
    #[error("the path is longer than {} KB", limits::PATH_BYTES >> 10)]
    PathTooLong,
    /// See [`limits::PATH_NESTING`].
    #[error("the path has more than {} levels of nested expressions", limits::PATH_NESTING)]
    PathTooDeep,
    /// See [`limits::MATCHES`].
    #[error("the path has more than {} matches", limits::MATCHES)]
    TooManyMatches,
    /// See [`limits::WORK`].
    #[error("the path needs too much work for a document of this size")]
    TooMuchWork,
    /// See [`limits::REPLY_BYTES`].
    #[error("the reply would be larger than {} MB", limits::REPLY_BYTES >> 20)]
    ReplyTooLarge,
    /// See [`limits::PATTERN_BYTES`] and [`limits::COMPILED_PATTERN_BYTES`].
    #[error("the regular expression is too large")]
    PatternTooLarge,
    /// An index lies outside of its array.
    #[error("index out of bounds")]
    OutOfBounds,
    /// The result of integers has more than 64 bits.
    #[error("numeric overflow")]
    Overflow,
    /// A number does not fit into the type that FPHA names.
    #[error("value out of range")]
    OutOfRange,
    /// The result is infinite or undefined.
    #[error("result is not a number")]
    NotFinite,
    /// A Valkey primary has sent a write that may have had another effect there.
    #[error("this JSON write may have had another effect on the Valkey primary, so it is not applied")]
    UnlikeValkey,
    /// Redis has sent a write that may have had another effect there.
    #[error("this JSON write may have had another effect in RedisJSON, so it is not applied")]
    UnlikeRedis,
}
