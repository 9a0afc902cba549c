//! The errors of the commands on time series. A text is that of Redis where its documentation or the tests of clients show it.

use super::{CommandError, fixed};
use timeseries::{BadFilter, MOST_EMPTY, Refused, TooManyEmpty};

impl From<Refused> for CommandError {
    fn from(refused: Refused) -> CommandError {
        CommandError::of_series(match refused {
            Refused::TooOld => "Timestamp is older than retention",
            Refused::Duplicate => {
                "Error at upsert, update is not supported when DUPLICATE_POLICY is set to BLOCK mode"
            }
            Refused::Nan => "Error at upsert, the policies MIN, MAX and SUM cannot join a number with NaN",
            Refused::BucketTooOld => {
                "When a series has compactions, deleting samples or compaction buckets beyond the series retention period is not possible"
            }
            Refused::BucketLost => {
                "a compaction rule cannot compute this bucket, because samples that it needs have expired"
            }
        })
    }
}

impl From<BadFilter> for CommandError {
    fn from(bad: BadFilter) -> CommandError {
        CommandError::of_series(match bad {
            BadFilter::Syntax => "failed parsing labels",
            BadFilter::NoValue => "please provide at least one matcher",
        })
    }
}

impl From<TooManyEmpty> for CommandError {
    fn from(_: TooManyEmpty) -> CommandError {
        CommandError::of_series(&format!("EMPTY would report more than {MOST_EMPTY} empty buckets"))
    }
}

impl CommandError {
    /// Returns an error with the beginning that those of time series have.
    pub fn of_series(text: &str) -> CommandError {
        CommandError::Bytes(format!("ERR TSDB: {text}").into_bytes())
    }

    /// There is no time series under the key.
    pub fn no_series() -> CommandError {
        fixed("ERR TSDB: the key does not exist")
    }

    /// A filter matches a series that the user may not read.
    pub fn series_not_permitted() -> CommandError {
        fixed(
            "NOPERM TSDB: current user doesn't have read permission to one or more keys that match the specified filter",
        )
    }

    /// The result of a read of series is beyond its limit, or an allocation for it has failed.
    pub fn series_result_too_large() -> CommandError {
        fixed(
            "ERR TSDB: the result would take more than 512 MB, or more memory than the system has. Ask for fewer series, a shorter range or longer buckets",
        )
    }

    /// A read of series needs more memory than is free.
    pub fn series_need_memory() -> CommandError {
        fixed(
            "OOM The query needs more memory than 'maxmemory' leaves for it. Ask for fewer series, a shorter range or longer buckets",
        )
    }

    /// The other end of a rule may have moved to another node, key by key.
    pub fn linked_series_moves() -> CommandError {
        fixed("TRYAGAIN TSDB: the slot of a compaction rule is being migrated")
    }
}
