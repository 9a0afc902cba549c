//! The errors of the list commands, with Redis's texts.

use super::{CommandError, fixed};

impl CommandError {
    /// The index of LSET is beyond the ends of the list.
    pub fn no_such_index() -> CommandError {
        fixed("ERR index out of range")
    }

    /// The RANK of LPOS is 0.
    pub fn rank_is_zero() -> CommandError {
        fixed(
            "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use \
             negative to start from the end of the list",
        )
    }

    /// The COUNT of LPOS is not an integer, or negative.
    pub fn bad_lpos_count() -> CommandError {
        fixed("ERR COUNT can't be negative")
    }

    /// The MAXLEN of LPOS is not an integer, or negative.
    pub fn bad_lpos_maxlen() -> CommandError {
        fixed("ERR MAXLEN can't be negative")
    }

    /// The COUNT of LMPOP is not an integer, or not positive.
    pub fn bad_lmpop_count() -> CommandError {
        fixed("ERR count should be greater than 0")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_are_those_of_redis() {
        let rank = "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use \
                    negative to start from the end of the list";
        for (error, line) in [
            (CommandError::no_such_index(), "ERR index out of range"),
            (CommandError::rank_is_zero(), rank),
            (CommandError::bad_lpos_count(), "ERR COUNT can't be negative"),
            (CommandError::bad_lpos_maxlen(), "ERR MAXLEN can't be negative"),
            (CommandError::bad_lmpop_count(), "ERR count should be greater than 0"),
        ] {
            assert_eq!(error.to_string(), line);
        }
    }
}
