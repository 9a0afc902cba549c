//! The errors of the sorted set commands, with Redis's texts.

use super::{CommandError, fixed};
use std::borrow::Cow;

impl CommandError {
    /// ZADD has NX and XX.
    pub fn nx_and_xx() -> CommandError {
        fixed("ERR XX and NX options at the same time are not compatible")
    }

    /// ZADD has two of GT, LT and NX.
    pub fn gt_lt_and_nx() -> CommandError {
        fixed("ERR GT, LT, and/or NX options at the same time are not compatible")
    }

    /// ZADD INCR has more than one member.
    pub fn incr_of_several() -> CommandError {
        fixed("ERR INCR option supports a single increment-element pair")
    }

    /// The sum of two scores is not a number: positive and negative infinity.
    pub fn not_a_number() -> CommandError {
        fixed("ERR resulting score is not a number (NaN)")
    }

    /// An end of a range of scores is not a number.
    pub fn end_not_float() -> CommandError {
        fixed("ERR min or max is not a float")
    }

    /// An end of a range of members is invalid.
    pub fn end_not_lex() -> CommandError {
        fixed("ERR min or max not valid string range item")
    }

    /// ZRANGE by rank has LIMIT.
    pub fn limit_by_rank() -> CommandError {
        fixed("ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX")
    }

    /// ZRANGE BYLEX has WITHSCORES.
    pub fn scores_by_lex() -> CommandError {
        fixed("ERR syntax error, WITHSCORES not supported in combination with BYLEX")
    }

    /// ZUNION or a similar command has no keys.
    pub fn no_input_key(command: &str) -> CommandError {
        CommandError::Text(Cow::Owned(format!("ERR at least 1 input key is needed for '{command}' command")))
    }

    /// A weight of ZUNION or a similar command is not a number.
    pub fn weight_not_float() -> CommandError {
        fixed("ERR weight value is not a float")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_are_those_of_redis() {
        for (error, line) in [
            (CommandError::nx_and_xx(), "ERR XX and NX options at the same time are not compatible"),
            (
                CommandError::gt_lt_and_nx(),
                "ERR GT, LT, and/or NX options at the same time are not compatible",
            ),
            (CommandError::incr_of_several(), "ERR INCR option supports a single increment-element pair"),
            (CommandError::not_a_number(), "ERR resulting score is not a number (NaN)"),
            (CommandError::end_not_float(), "ERR min or max is not a float"),
            (CommandError::end_not_lex(), "ERR min or max not valid string range item"),
            (
                CommandError::limit_by_rank(),
                "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX",
            ),
            (
                CommandError::scores_by_lex(),
                "ERR syntax error, WITHSCORES not supported in combination with BYLEX",
            ),
            (CommandError::no_input_key("zunion"), "ERR at least 1 input key is needed for 'zunion' command"),
            (CommandError::weight_not_float(), "ERR weight value is not a float"),
        ] {
            assert_eq!(error.to_string(), line);
        }
    }
}
