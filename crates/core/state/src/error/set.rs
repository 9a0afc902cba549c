//! The errors of the set commands, with Redis's texts.

use super::{CommandError, fixed};

impl CommandError {
    /// A number is not an integer, or negative (the count of SPOP and LPOP, for example).
    pub fn not_positive() -> CommandError {
        fixed("ERR value is out of range, must be positive")
    }

    /// The number of keys of SINTERCARD, LMPOP or ZMPOP is not an integer, or not positive.
    pub fn numkeys_not_positive() -> CommandError {
        fixed("ERR numkeys should be greater than 0")
    }

    /// The number of keys of SINTERCARD is greater than the number of arguments that follow.
    pub fn more_keys_than_arguments() -> CommandError {
        fixed("ERR Number of keys can't be greater than number of args")
    }

    /// The LIMIT of SINTERCARD is not an integer, or negative.
    pub fn negative_limit() -> CommandError {
        fixed("ERR LIMIT can't be negative")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_are_those_of_redis() {
        for (error, line) in [
            (CommandError::not_positive(), "ERR value is out of range, must be positive"),
            (CommandError::numkeys_not_positive(), "ERR numkeys should be greater than 0"),
            (
                CommandError::more_keys_than_arguments(),
                "ERR Number of keys can't be greater than number of args",
            ),
            (CommandError::negative_limit(), "ERR LIMIT can't be negative"),
        ] {
            assert_eq!(error.to_string(), line);
        }
    }
}
