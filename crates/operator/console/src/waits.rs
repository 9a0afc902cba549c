//! Reads for how long the clients of a node have waited, and why.

use crate::info::Info;
use crate::text::printable;
use serde::Serialize;
use std::cmp::Reverse;

/// The most reasons to wait that are kept.
const MOST_WAITS: usize = 32;

/// For how long the clients of a node have waited for one reason, in sum.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Wait {
    pub reason: String,
    /// Since the start.
    pub ms: u64,
    /// `None` if the node does not tell it, as with Ringslot 0.9.
    pub last_minute_ms: Option<u64>,
}

impl Wait {
    /// Returns the reasons for which clients have waited, beginning with the longest of the last minute.
    pub fn read_all(info: &Info<'_>) -> Vec<Wait> {
        let wait = |(name, line): (&str, Info<'_>)| Wait {
            reason: printable(name.as_bytes()),
            ms: line.number::<u64>("usec") / 1000,
            last_minute_ms: line.text("last_minute_usec").parse().ok().map(|us: u64| us / 1000),
        };
        let mut waits: Vec<Wait> = info.named("wait_").map(wait).filter(|wait| wait.ms > 0).collect();
        waits.sort_by_cached_key(|wait| (Reverse((wait.last_minute_ms, wait.ms)), wait.reason.clone()));
        waits.truncate(MOST_WAITS);
        waits
    }

    /// Returns the reason with its time in the last minute, if that is a second or more.
    pub fn describe(&self) -> Option<String> {
        self.last_minute_ms.filter(|&ms| ms >= 1000).map(|ms| format!("{} {} s", self.reason, ms / 1000))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_waits_of_the_last_minute_are_described() {
        let info = b"wait_loading:usec=900000000,last_minute_usec=0\nwait_aof:usec=5000000,last_minute_usec=2000000\n\
                     wait_locks:usec=4000000,last_minute_usec=3000000\nwait_lease:usec=7000000";
        let waits = Wait::read_all(&Info::parse(info));
        assert_eq!(Vec::from_iter(waits.iter().filter_map(Wait::describe)), ["locks 3 s", "aof 2 s"]);
        assert_eq!((waits[2].ms, waits[3].last_minute_ms), (900_000, None));
    }
}
