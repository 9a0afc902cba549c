//! The errors of the commands on arrays. The texts are those of Redis 8.8, except for those about a complex expression and a long reply.

use super::{CommandError, fixed};
use arrays::grep::{BadExpression, EXPRESSION_MAX, PREDICATES_MAX};
use std::borrow::Cow;

/// Why a command on an array is refused.
#[derive(Debug)]
pub enum ArrayError {
    /// An index is no number, or out of range.
    Index,
    /// The values of ARSET would go beyond the last index.
    IndexOverflow,
    /// The values of ARINSERT would go beyond the last index.
    InsertOverflow,
    /// The size of a ring is no integer.
    Size,
    /// The size of a ring is below 1.
    SizeNotPositive,
    /// The count of ARLASTITEMS is no integer.
    Count,
    /// LIMIT is below 1.
    Limit,
    /// ARGETRANGE asks for more indexes than this.
    LongRange(u64),
    /// The elements of a reply are beyond its limit.
    LongReply,
    /// AROP does not know the operation.
    Operation,
    /// AROP MATCH has no value, or several.
    MatchWithoutValue,
    /// ARGREP has too many predicates.
    ManyPredicates,
    /// A regular expression has too many bytes.
    LongExpression,
    /// A regular expression cannot be used.
    Expression(BadExpression),
}

impl From<ArrayError> for CommandError {
    fn from(error: ArrayError) -> CommandError {
        use ArrayError::*;
        let made = |text: String| CommandError::Text(Cow::Owned(text));
        match error {
            Index => fixed("ERR invalid array index"),
            IndexOverflow => fixed("ERR array index overflow"),
            InsertOverflow => fixed("ERR insert index overflow"),
            Size => fixed("ERR invalid size"),
            SizeNotPositive => fixed("ERR size must be positive"),
            Count => fixed("ERR invalid COUNT"),
            Limit => fixed("ERR LIMIT must be positive"),
            LongRange(most) => made(format!("ERR range exceeds maximum of {most} items")),
            LongReply => fixed(
                "ERR the reply would take more than 512 MB, or more memory than the system has. Ask for fewer elements",
            ),
            Operation => fixed("ERR unknown operation"),
            MatchWithoutValue => fixed("ERR MATCH requires a value argument"),
            ManyPredicates => made(format!("ERR too many predicates, maximum is {PREDICATES_MAX}")),
            LongExpression => {
                made(format!("ERR regular expression is too long, maximum is {EXPRESSION_MAX} bytes"))
            }
            Expression(BadExpression::Empty) => fixed("ERR regular expression is empty"),
            Expression(BadExpression::BackReference) => {
                fixed("ERR regular expression backreferences are not supported")
            }
            Expression(BadExpression::Invalid(why)) => made(format!("ERR invalid regular expression: {why}")),
            Expression(BadExpression::TooComplex) => fixed("ERR regular expression is too complex"),
        }
    }
}
