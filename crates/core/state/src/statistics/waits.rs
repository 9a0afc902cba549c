//! The reasons for which the node lets a client wait, and for how long it has.
//!
//! A wait that a client has asked for, as by BLPOP or WAIT, has no reason here. Neither has the time that a command takes to run.
//! `engine::admission::waits` says which commands wait for the reasons that are gates, and `node::waits` has the others.

use std::sync::{Mutex, MutexGuard, PoisonError};

/// Why a client waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WaitReason {
    /// CLIENT PAUSE is in force.
    ClientPause,
    /// The node changes its role, hands its clients over, or stops.
    Failover,
    /// A primary does not know whether it has been replaced.
    Lease,
    /// The AOF, a replica's link or another core has not taken the changes so far.
    LogBacklog,
    /// With `repl-throttling-enabled`, a replica is behind.
    SlowReplica,
    /// With `appendfsync always`, a new AOF lacks some changes.
    AofStart,
    /// The core has changed enough for one turn.
    FullTurn,
    /// Slots or keys move to another node.
    Migration,
    /// The cluster bus has not sent what clients have published.
    ClusterBus,
    /// Search indexes are behind, or a query needs the keys.
    Indexes,
    /// Unsent replies fill the buffer budget.
    Buffers,
    /// The node is above `maxmemory`, and the keys that may go are on other cores or in locked slots.
    Eviction,
    /// The node loads its data.
    Loading,
    /// With sync commit, the node is about to lead, or does not know who has some slots.
    SyncLeader,
    /// A large value is being read in steps, as for a snapshot.
    BusyKey,
    /// Another command has the slots or the core, as a long script does.
    Locks,
    /// Other cores have to lend slots, to wake, or to apply a change.
    OtherCores,
    /// The reply waits until the AOF has its changes.
    Aof,
    /// The reply waits until the replicas have confirmed its changes.
    SyncCommit,
    /// The reply waits until a change of functions or indexes is shared with the cluster.
    Ledger,
}

impl WaitReason {
    /// All reasons, with their names in INFO.
    pub const ALL: [(WaitReason, &'static str); 20] = [
        (WaitReason::ClientPause, "client_pause"),
        (WaitReason::Failover, "failover"),
        (WaitReason::Lease, "lease"),
        (WaitReason::LogBacklog, "log_backlog"),
        (WaitReason::SlowReplica, "slow_replica"),
        (WaitReason::AofStart, "aof_start"),
        (WaitReason::FullTurn, "full_turn"),
        (WaitReason::Migration, "migration"),
        (WaitReason::ClusterBus, "cluster_bus"),
        (WaitReason::Indexes, "indexes"),
        (WaitReason::Buffers, "buffers"),
        (WaitReason::Eviction, "eviction"),
        (WaitReason::Loading, "loading"),
        (WaitReason::SyncLeader, "sync_leader"),
        (WaitReason::BusyKey, "busy_key"),
        (WaitReason::Locks, "locks"),
        (WaitReason::OtherCores, "other_cores"),
        (WaitReason::Aof, "aof"),
        (WaitReason::SyncCommit, "sync_commit"),
        (WaitReason::Ledger, "ledger"),
    ];

    /// So many milliseconds without progress are more than back-pressure.
    pub const STUCK_MS: u64 = 2_000;

    /// Returns the name in INFO.
    pub fn name(self) -> &'static str {
        WaitReason::ALL[self as usize].1
    }
}

/// For how many microseconds clients have waited for each reason. Clients that wait together each count.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WaitTimes([u64; WaitReason::ALL.len()]);

impl WaitTimes {
    /// Returns the time of one reason.
    pub fn of(&self, reason: WaitReason) -> u64 {
        self.0[reason as usize]
    }

    /// Adds so many microseconds.
    #[inline]
    pub fn count(&mut self, reason: WaitReason, us: u64) {
        self.0[reason as usize] = self.of(reason).saturating_add(us);
    }

    /// Adds the times of another core.
    pub fn add(&mut self, other: &WaitTimes) {
        WaitReason::ALL.into_iter().for_each(|(reason, _)| self.count(reason, other.of(reason)));
    }
}

/// For so many seconds a wait is recent.
const RECENT_S: u64 = 60;

/// The waits of all cores in the last minute: a ring of unix seconds, each with the times that cores have told in it. A core tells
/// its times once a second, and only if it has any.
#[derive(Debug, Default)]
pub struct RecentWaits(Mutex<Vec<(u64, WaitTimes)>>);

impl RecentWaits {
    /// Adds the times by which the sums of a core have grown.
    pub fn add(&self, now_ms: u64, before: &WaitTimes, after: &WaitTimes) {
        let (mut seconds, now_s) = (self.seconds(), now_ms / 1000);
        seconds.resize(RECENT_S as usize, Default::default());
        let (second, times) = &mut seconds[(now_s % RECENT_S) as usize];
        if *second != now_s {
            (*second, *times) = (now_s, WaitTimes::default());
        }
        for (reason, _) in WaitReason::ALL {
            times.count(reason, after.of(reason).saturating_sub(before.of(reason)));
        }
    }

    /// Returns the times of the last minute.
    pub fn last_minute(&self, now_ms: u64) -> WaitTimes {
        let mut sum = WaitTimes::default();
        // The clock of another core may be a moment ahead.
        let is_recent = |second: u64| (now_ms / 1000).abs_diff(second) < RECENT_S;
        self.seconds().iter().filter(|(second, _)| is_recent(*second)).for_each(|(_, times)| sum.add(times));
        sum
    }

    /// CONFIG RESETSTAT: forgets all times.
    pub fn reset(&self) {
        self.seconds().clear();
    }

    /// Nobody panics while holding this lock, so what it guards is whole.
    fn seconds(&self) -> MutexGuard<'_, Vec<(u64, WaitTimes)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wait_is_recent_for_a_minute() {
        let (recent, mut sums) = (RecentWaits::default(), WaitTimes::default());
        let mut wait = |at_s: u64, us| {
            let before = sums;
            sums.count(WaitReason::Aof, us);
            recent.add(at_s * 1000, &before, &sums);
        };
        let at = |at_s: u64| recent.last_minute(at_s * 1000).of(WaitReason::Aof);
        wait(1000, 5);
        wait(1000, 2);
        wait(1030, 100);
        assert_eq!([1030, 1059, 1060, 1090].map(at), [107, 107, 100, 0]);
        wait(1060, 1);
        assert_eq!([at(1060), at(500)], [101, 0], "a place of the ring is used again");
        recent.reset();
        assert_eq!(at(1060), 0);
    }
}
