//! The errors of SORT, with Redis's texts.

use super::{CommandError, fixed};

impl CommandError {
    /// An element, or the value that the BY pattern gives it, is not a number.
    pub fn not_sortable() -> CommandError {
        fixed("ERR One or more scores can't be converted into double")
    }

    /// SORT has a BY pattern that may leave the slot in a cluster.
    pub fn sort_by_in_cluster() -> CommandError {
        fixed(
            "ERR BY option of SORT denied in Cluster mode when keys formed by the pattern may be in different slots.",
        )
    }

    /// SORT has a GET pattern that may leave the slot in a cluster.
    pub fn sort_get_in_cluster() -> CommandError {
        fixed(
            "ERR GET option of SORT denied in Cluster mode when keys formed by the pattern may be in different slots.",
        )
    }

    /// In a script or transaction, SORT has a pattern whose keys may have moved to another node.
    pub fn sort_in_moving_slot() -> CommandError {
        fixed(
            "ERR BY and GET patterns of SORT denied in scripts and transactions while the slot is migrating",
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_are_those_of_redis() {
        for (error, line) in [
            (CommandError::not_sortable(), "ERR One or more scores can't be converted into double"),
            (
                CommandError::sort_by_in_cluster(),
                "ERR BY option of SORT denied in Cluster mode when keys formed by the pattern may be in different slots.",
            ),
            (
                CommandError::sort_get_in_cluster(),
                "ERR GET option of SORT denied in Cluster mode when keys formed by the pattern may be in different slots.",
            ),
        ] {
            assert_eq!(error.to_string(), line);
        }
    }
}
