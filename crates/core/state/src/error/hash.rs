//! The errors of the hash commands, with Redis's texts. Commands that Redis 7.2 does not have use Valkey's
//! texts.

use super::{CommandError, fixed};

impl CommandError {
    /// The value for HINCRBY is not an integer.
    pub fn hash_value_not_integer() -> CommandError {
        fixed("ERR hash value is not an integer")
    }

    /// The value for HINCRBYFLOAT is not a float.
    pub fn hash_value_not_float() -> CommandError {
        fixed("ERR hash value is not a float")
    }

    /// The increment of HINCRBYFLOAT is infinite.
    pub fn infinite_increment() -> CommandError {
        fixed("ERR value is NaN or Infinity")
    }

    /// The count of HRANDFIELD WITHVALUES or ZRANDMEMBER WITHSCORES is so large that twice its value overflows.
    pub fn count_out_of_range() -> CommandError {
        fixed("ERR value is out of range")
    }

    /// FIELDS does not follow the key. The text is that of Redis 8, because Valkey does not look at this argument.
    pub fn no_fields_argument() -> CommandError {
        fixed("ERR Mandatory argument FIELDS is missing or not at the right position")
    }

    /// The number after FIELDS is not the number of fields that follow.
    pub fn numfields() -> CommandError {
        fixed("ERR numfields should be greater than 0 and match the provided number of fields")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_are_those_of_redis_and_valkey() {
        for (error, line) in [
            (CommandError::hash_value_not_integer(), "ERR hash value is not an integer"),
            (CommandError::hash_value_not_float(), "ERR hash value is not a float"),
            (CommandError::infinite_increment(), "ERR value is NaN or Infinity"),
            (CommandError::count_out_of_range(), "ERR value is out of range"),
            (
                CommandError::numfields(),
                "ERR numfields should be greater than 0 and match the provided number of fields",
            ),
        ] {
            assert_eq!(error.to_string(), line);
        }
    }
}
