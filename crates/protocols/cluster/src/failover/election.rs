//! Elections: a replica replaces its failed primary (sections 8.1 to 8.5; `voting.rs` has the voters' side).
//!
//! ```text
//!     primary FAIL --scheduled--> waits 0.5 to 1 s, and 1 s per rank --next epoch, saved--> AUTH_REQUEST to all
//!                       |                  ^                                                  |
//!                       '--PING siblings---'  none has more data: at once     AUTH_ACKs of a majority: lead
//!                                                                             not in time: the next epoch
//! ```
//!
//! 1. A primary that has come back without its data counts as failed for a replica that has the data. Like a manual
//!    failover, this election asks for votes although the primary is up. Until it ends, we do not synchronise from that
//!    primary.
//! 2. In a small cluster, candidates are voters (`voters.rs`). One that votes for a sibling gives up its own attempt, or both could win,
//!    one epoch after the other. One that learns of another list of voters begins anew, in a later epoch.
//!
//! This file has the order of the steps. `eligibility.rs` says whether a replica may stand, `ranking.rs` when its turn among its
//! siblings has come, and `request.rs` asks for the votes.

mod eligibility;
mod ranking;
mod request;

use crate::LogLevel;
use crate::machine::Cluster;
use crate::membership::answers::Answers;
use crate::membership::nodes::NodeKey;
use canary::{Bug, is_planted};
use request::Request;
use std::collections::BTreeSet;

/// Time for FAIL to spread, and for siblings to tell their offsets.
const FIXED_DELAY_MS: u64 = 500;
const RANDOM_DELAY_MS: usize = 500;
const RANK_DELAY_MS: u64 = 1000;
const MIN_TIMEOUT_MS: u64 = 2000;
/// For how long one reason may prevent a failover before we log it, and the time between later log lines.
const LOG_OBSTACLE_EVERY_MS: u64 = 10_000;

#[derive(Debug, Default)]
pub(crate) struct Election {
    /// When we ask for votes, without the delay for the rank; 0 if no election is scheduled.
    start_ms: u64,
    rank: u64,
    /// Whether the election may begin before the delay is over (`ranking.rs`).
    may_begin_early: bool,
    /// The siblings that have not told their offset since the election was scheduled.
    silent_siblings: BTreeSet<NodeKey>,
    request: Option<Request>,
    tries: u32,
    /// The save for which our last vote for a sibling waits.
    vote_save: u64,
    /// Since when only the turns of other shards keep us from asking.
    ready_ms: Option<u64>,
    /// What prevents the failover, and since when, or when it was last logged.
    obstacle: Option<(&'static str, u64)>,
    /// Whether the primary has come back without its data (rule 1).
    pub primary_is_empty: bool,
    /// What the targets of the primary's atomic migrations have answered since the votes came (`atomic_slots.rs`).
    pub targets: Answers,
    /// The voters that have answered a ping since the election was scheduled.
    pub voters: Answers,
}

impl Election {
    /// Returns whether this node is not asking for votes.
    pub fn is_idle(&self) -> bool {
        self.request.is_none()
    }

    /// Ends an election that has lost its reason. Its votes must not count for the next failure.
    fn call_off(&mut self, now_ms: u64) {
        if now_ms >= self.start_ms || self.may_begin_early {
            *self = Election { primary_is_empty: self.primary_is_empty, ..Election::default() };
        }
    }

    /// Rule 2: drops the votes so far, because other voters count now.
    pub fn ask_anew(&mut self) {
        self.tries -= u32::from(self.request.take().is_some());
    }

    /// Rule 2: leaves a sibling the time to win. It gets this node's vote when this save is done.
    pub fn give_way(&mut self, now_ms: u64, save: u64) {
        (self.request, self.may_begin_early, self.tries, self.vote_save) = (None, false, 0, save);
        self.start_ms = now_ms + FIXED_DELAY_MS + RANK_DELAY_MS;
    }
}

impl Cluster {
    /// Notes that the primary offered a full synchronisation without keys, and that the shell did not accept it. If
    /// this node has no keys of its shard either, the shell is told to accept.
    pub fn handle_primary_is_empty(&mut self, now_ms: u64, has_keys: bool) {
        // With sync commit, a leader has all that was acknowledged.
        if !has_keys || self.moves.atomic.has_only_copies(&self.view(), &self.moves.open) || self.sync.is_on()
        {
            self.accept_empty_primary();
            return self.finish_turn(now_ms);
        }
        if !self.me().is_replica() || self.accepts_empty() || self.election.primary_is_empty {
            return;
        }
        self.election.primary_is_empty = true;
        let text = "Our master came back without data. Not synchronizing: a replica that has it should take over. \
                    CLUSTER REPLICATE makes this node as empty as the master.";
        self.log(LogLevel::Warning, text.to_owned());
        self.stand_for_election(now_ms);
        self.finish_turn(now_ms);
    }

    /// Begins or continues an election if there is a reason for one. Called at each tick, and when an event that the
    /// election waits for has happened.
    pub(crate) fn stand_for_election(&mut self, now_ms: u64) {
        let Some(primary) = self.me().replica_of() else { return };
        if self.is_being_promoted() || self.is_silent || self.is_stopping {
            return;
        }
        let is_manual = self.manual.is_ready();
        let is_due = is_manual || self.nodes[primary].has_failed() || self.must_replace_live_primary();
        // A shard with a record may be about to get slots.
        let matters = !self.nodes[primary].slots.is_empty() || self.sync.is_on();
        if !is_due || (self.settings.no_failover && !is_manual) || !matters {
            return self.election.call_off(now_ms);
        }
        if let Some(reason) = self.lacks_data() {
            // Votes that are on their way must not count, because the data that they were asked for is gone.
            self.election.request = None;
            return self.log_obstacle(now_ms, reason);
        }
        if let Some(reason) = self.lacks_recent_copy(now_ms, primary).filter(|_| !is_manual) {
            self.election.request = None;
            return self.log_obstacle(now_ms, reason);
        }
        let has_missed = self.replication.offset < self.stale.needed_by(&self.view(), self.myself);
        if has_missed && !is_manual && !self.sync.has_record() && !is_planted(Bug::StaleReplicaLeads) {
            let reason =
                "This replica has missed writes of its master. CLUSTER FAILOVER FORCE gives them up.";
            return self.log_obstacle(now_ms, reason);
        }
        if !is_manual && self.may_primary_still_write(now_ms, primary) {
            return self.log_obstacle(now_ms, "The master still sends its replication stream.");
        }
        if !is_manual && self.is_cut_off(now_ms) {
            self.election.request = None;
            return self.log_obstacle(now_ms, "This replica does not reach a majority of the voters.");
        }
        if !is_manual && self.sync.awaits_successor(&self.view()) {
            self.election.request = None;
            return self
                .log_obstacle(now_ms, "Another replica has won, and waits for the lease of the master.");
        }
        if !is_manual && self.saved_version() < self.election.vote_save {
            return self.election.give_way(now_ms, self.election.vote_save);
        }
        let timeout = self.election_timeout_ms();
        if self.election.start_ms == 0 {
            self.schedule_election(now_ms, is_manual);
        }
        if self.election.request.is_some() {
            return self.await_votes(now_ms, timeout);
        }
        self.update_rank(is_manual);
        if !is_manual && !self.have_voters_answered(now_ms) {
            return self.log_obstacle(now_ms, "Too few voters have answered this replica.");
        }
        if now_ms < self.election.start_ms + self.election.rank * RANK_DELAY_MS && !self.is_best_informed() {
            return self.log_obstacle(now_ms, "Waiting the delay before I can start a new failover.");
        }
        if !is_manual && self.awaits_sibling(now_ms, primary) {
            return self.log_obstacle(now_ms, "A replica with a better copy is about to take over.");
        }
        if !is_manual && self.awaits_candidate(now_ms, primary) {
            return self.log_obstacle(now_ms, "Another replica is taking over.");
        }
        if is_manual || self.has_turn(now_ms, primary) {
            self.request_votes(now_ms);
        }
    }

    /// Returns whether our primary is up, and cannot serve because it lacks data (rule 1).
    pub(crate) fn must_replace_live_primary(&self) -> bool {
        self.election.primary_is_empty || self.sync.has_primary_resigned()
    }

    fn election_timeout_ms(&self) -> u64 {
        self.settings.node_timeout_ms.saturating_mul(2).max(MIN_TIMEOUT_MS)
    }

    /// Logs what prevents the failover, once it has done so for a while.
    fn log_obstacle(&mut self, now_ms: u64, reason: &'static str) {
        match self.election.obstacle {
            Some((told, at)) if told == reason && now_ms < at + LOG_OBSTACLE_EVERY_MS => return,
            Some((told, _)) if told == reason => self.election.obstacle = Some((reason, now_ms)),
            _ => {
                self.election.obstacle = Some((reason, now_ms));
                return;
            }
        }
        self.log(LogLevel::Notice, format!("Currently unable to failover: {reason}"));
        if let Some(request) = &self.election.request {
            let (quorum, votes) =
                (self.view().quorum(), request.votes.len() + usize::from(self.me().is_listed));
            self.log(
                LogLevel::Notice,
                format!("Needed quorum: {quorum}. Number of votes received so far: {votes}"),
            );
        }
    }
}
