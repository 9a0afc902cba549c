//! Voting: a replica of a failed primary asks for the right to replace it (section 8.4).
//!
//! ```text
//!     AUTH_REQUEST --all the rules hold--> last_vote_epoch, time of the vote --> Save, fsync --> AUTH_ACK
//!                  '--otherwise--> no answer
//! ```
//!
//! A node votes once in an epoch, and never again, because the vote is on disk before it is sent (`disk.rs`). Also, it
//! votes for no second replica of a primary while the first may still win, so that nobody overtakes a slow winner and erases its
//! writes. The first replica may need a second epoch. A vote is lost if our link to the candidate is not up, so a candidate that
//! repeats its request gets it again. Not here: standing for election ourselves (`election.rs`).

use crate::machine::Cluster;
use crate::membership::nodes::{Health, NodeKey};
use crate::wire::codec::{Body, Header};
use crate::{LogLevel, MessageFlags};
use canary::{Bug, is_planted};

/// A candidate that is still a replica this long after our vote, and has stopped asking, has not won.
const OUTCOME_MS: u64 = 5_000;

/// A vote of this node.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Vote {
    candidate: NodeKey,
    epoch: u64,
    at_ms: u64,
}

impl Cluster {
    /// Handles an AUTH_REQUEST of a known node: sends a vote, or nothing.
    pub(crate) fn consider_vote(&mut self, now_ms: u64, candidate: NodeKey, request: &Header) {
        let label = self.nodes[candidate].label();
        let has_our_vote = |&primary: &NodeKey| {
            self.nodes[primary]
                .vote
                .is_some_and(|vote| (vote.candidate, vote.epoch) == (candidate, self.current_epoch))
        };
        let voted_about = self.nodes[candidate].replica_of().filter(has_our_vote);
        if let Some(primary) = voted_about.filter(|_| request.current_epoch == self.current_epoch) {
            self.step(|parts, cx| parts.sync.brief_candidate(cx, candidate, primary));
            return self.send_vote(candidate, primary, request);
        }
        let primary = match self.may_vote(now_ms, candidate, request) {
            Ok(primary) => primary,
            Err(None) => return,
            Err(Some(reason)) => {
                return self.log(LogLevel::Warning, format!("Failover auth denied to {label}: {reason}"));
            }
        };
        if !self.step(|parts, cx| parts.sync.brief_candidate(cx, candidate, primary)) {
            let text =
                format!("Failover auth withheld from {label} until it shows that it knows sync commit");
            return self.log(LogLevel::Verbose, text);
        }
        if !is_planted(Bug::SecondVote) {
            self.last_vote_epoch = self.current_epoch;
        }
        if let Some(primary) = self.nodes.get_mut(primary) {
            primary.vote = Some(Vote { candidate, epoch: self.current_epoch, at_ms: now_ms });
        }
        if self.me().replica_of() == Some(primary) && !is_planted(Bug::VoterGoesOnStanding) {
            self.election.give_way(now_ms, self.saves.asked + 1);
        }
        self.todo.save_first();
        self.send_vote(candidate, primary, request);
        let epoch = self.current_epoch;
        self.log(LogLevel::Notice, format!("Failover auth granted to {label} for epoch {epoch}"));
    }

    fn send_vote(&mut self, candidate: NodeKey, primary: NodeKey, request: &Header) {
        self.step(|parts, cx| parts.voters.brief_candidate(cx, candidate));
        self.tell_missed_slots(candidate, primary, request);
        self.send_to(candidate, Body::AuthAck);
    }

    /// Returns whether the candidate that has got our vote may yet claim the slots of this primary.
    fn is_undecided(&self, primary: NodeKey, vote: &Vote) -> bool {
        let Some(node) = self.nodes.get(vote.candidate) else { return false };
        // With a later epoch, the primary has got its role back, or has called the failover off.
        let is_over = self.nodes[primary].config_epoch > vote.epoch;
        let is_gone = node.health != Health::Online || self.crashes.has_crashed(vote.candidate);
        let has_given_up = node.is_replica()
            && node.data_received_ms > vote.at_ms + OUTCOME_MS
            && !self.candidates.may_win(vote.candidate, self.ticks);
        !is_over && !is_gone && !has_given_up
    }

    /// Returns the primary of the candidate if we may vote. Otherwise returns the reason for the log, or no reason if
    /// the refusal need not be logged.
    fn may_vote(&self, now_ms: u64, candidate: NodeKey, request: &Header) -> Result<NodeKey, Option<String>> {
        // 1. Only voters are counted.
        if !self.me().is_voter() {
            return Err(None);
        }
        // 2. The header has already raised our epoch. So a request with a lower epoch is an old one.
        if request.current_epoch < self.current_epoch {
            let (asked, ours) = (request.current_epoch, self.current_epoch);
            return Err(Some(format!("reqEpoch ({asked}) < curEpoch({ours})")));
        }
        // 3. One vote per epoch.
        let node = &self.nodes[candidate];
        let vote = node.replica_of().and_then(|primary| self.nodes[primary].vote);
        let has_our_vote = vote.is_some_and(|vote| vote.candidate == candidate);
        if self.last_vote_epoch == self.current_epoch {
            return Err(Some(format!("already voted for epoch {}", self.current_epoch)));
        }
        // 4. The candidate is a replica. Its primary has failed, or the request says that it need not have (FORCEACK).
        if !node.is_replica() {
            return Err(Some("it is a master node".to_owned()));
        }
        let Some(primary_key) = node.replica_of() else {
            return Err(Some("I don't know its master".to_owned()));
        };
        let primary = &self.nodes[primary_key];
        if !primary.has_failed() && !request.message_flags.has(MessageFlags::FORCEACK) {
            return Err(Some("its master is up".to_owned()));
        }
        // 5. No other replica of this primary may still win with our vote. If the shard has a record, that one may be no member.
        let wait = self.settings.node_timeout_ms.saturating_mul(2);
        let open = vote.filter(|vote| self.is_undecided(primary_key, vote));
        let since = open.map_or(u64::MAX, |vote| now_ms.saturating_sub(vote.at_ms));
        if since < wait && !has_our_vote && !self.sync.has_record_of(&self.view(), primary_key) {
            let left = wait - since;
            return Err(Some(format!("can't vote about this master before {left} milliseconds")));
        }
        // 6. The candidate must not win slots that another node owns under a newer claim.
        for slot in request.slots.iter() {
            let Some(owner) = self.slots.owner(slot) else { continue };
            let epoch = self.nodes[owner].config_epoch;
            if !self.slots.is_unclaimed(slot) && epoch > request.config_epoch {
                return Err(Some(format!(
                    "slot {slot} epoch ({epoch}) > reqEpoch ({})",
                    request.config_epoch
                )));
            }
        }
        // 7. A sibling gets no vote from a replica that has won, or has more data. So a write that a majority has is not lost.
        if self.me().replica_of() == Some(primary_key) && self.is_being_promoted() {
            return Err(Some("this node is taking over".to_owned()));
        }
        let is_ordered =
            request.message_flags.has(MessageFlags::FORCEACK) || is_planted(Bug::VotesForLessData);
        if !is_ordered && self.goes_before(now_ms, primary_key, candidate) {
            return Err(Some("this replica has more data".to_owned()));
        }
        // 8. A vote for a replica of another server would only hold up the others.
        if !request.message_flags.has(MessageFlags::FORCEACK) && self.voters.cannot_win(node) {
            return Err(Some("it does not know the list of voters".to_owned()));
        }
        // 9. The primary may come back with writes that the candidate has missed (`stale.rs`).
        let is_free = request.message_flags.has(MessageFlags::FORCEACK)
            || self.sync.has_record_of(&self.view(), primary_key)
            || is_planted(Bug::StaleReplicaLeads);
        if !is_free && request.offset < self.stale.needed_by(&self.view(), candidate) {
            return Err(Some("it has missed writes of its primary (cluster-stale-failover)".to_owned()));
        }
        // 10. The primary has sent the candidate nothing since a write that it does not know (`stopped.rs`). FORCEACK is no
        // exception: Redis and Valkey also set it after an ordinary CLUSTER FAILOVER that has been denied.
        if request.offset < self.stopped.needed_by(node) {
            return Err(Some("its primary has stopped it at a write that it does not know".to_owned()));
        }
        Ok(primary_key)
    }
}
