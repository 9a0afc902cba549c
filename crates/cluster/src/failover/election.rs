//! Elections: a replica replaces its failed primary (sections 8.1 to 8.5; `voting.rs` has the voters' side).
//!
//! ```text
//!     primary FAIL --scheduled--> waits 0.5 to 1 s, and 1 s per rank --next epoch, saved--> AUTH_REQUEST to all
//!                       |                  ^                                                  |
//!                       '--PING siblings---'  none has more data: at once     AUTH_ACKs of a majority: lead
//!                                                                             not in time: the next epoch
//! ```
//!
//! 1. The epoch is on disk before any node hears of it (but see rule 7). A vote counts only for the epoch in its header.
//!    Voters vote once an epoch, and candidates vote for themselves. So an epoch has one winner.
//! 2. The delays only make it likely that the best replica wins; safety does not depend on them. They end early when
//!    every sibling has told its offset and none goes before us (`best_copy.rs`). A sibling that goes before us, answers and
//!    can win gets up to a node timeout. So does a silent one that may have a better copy, unless ours is current.
//! 3. A voter refuses as long as it has not heard that the primary failed. So we repeat our request in the same epoch,
//!    at growing intervals. A node that has voted does not vote again.
//! 4. If another election has used our epoch or a later one, the missing votes will not come. We begin again, and
//!    wait longer for the votes each time. The candidates of several shards take turns (`candidates.rs`).
//! 5. A primary that has come back without its data counts as failed for a replica that has the data. Like a manual
//!    failover, this election asks for votes although the primary is up. Until it ends, we do not synchronise from that
//!    primary.
//! 6. A replica without a whole data set does not stand, not even when an operator says so: it would win the slots
//!    without their data, and the others would delete their copies. If the replica is loading its primary's data, this
//!    ends by itself.
//! 7. In a manual failover clients wait, so the request leaves while the epoch is being saved, and the voters save at the
//!    same time. If a power cut makes us ask in the same epoch again, those who have voted do not vote again. We lead when the
//!    epoch is on disk, and only if the primary will hold its writes for as long again as that took: the role has to be saved, too.
//! 8. Elections of several shards may begin at the same moment, and so in the same epoch. When a rival has won that
//!    epoch, we take the next one. If the votes are split, rule 4 applies.
//! 9. In a small cluster, candidates are voters (`voters.rs`). One that votes for a sibling gives up its own attempt, or both could win,
//!    one epoch after the other. One that learns of another list of voters begins anew, in a later epoch.
//! 10. A primary that seems to have crashed and still feeds us is behind a firewall, and may acknowledge writes until its node
//!     timeout. We stand when its stream has ended, or when that time is over.
//! 11. A primary that moves slots draws epochs without asking, of which nobody may have heard. With a higher one than ours, it would
//!     win its slots back, without the writes since. So after recent moves, we leave out as many epochs as it can have drawn,
//!     unless it hands over to us.
//! 12. A copy has to be recent enough: current before the node timeout (`evidence.rs`), and not too old after it. A copy that is at
//!     least as good as a sibling's recent one is recent, too. Otherwise the worse one would win.

use crate::failover::best_copy;
use crate::failover::replication::{Promotion, Replication};
use crate::machine::Cluster;
use crate::membership::answers::Answers;
use crate::membership::nodes::{Health, Node, NodeKey};
use crate::moves::imports::UNHEARD_EPOCHS;
use crate::ownership::slots::SEIZING_EPOCHS;
use crate::wire::codec::{kind, Body};
use crate::LogLevel;
use canary::{is_planted, Bug};
use std::collections::BTreeSet;

/// Time for FAIL to spread, and for siblings to tell their offsets.
const FIXED_DELAY_MS: u64 = 500;
const RANDOM_DELAY_MS: usize = 500;
const RANK_DELAY_MS: u64 = 1000;
const MIN_TIMEOUT_MS: u64 = 2000;
/// The time between the first request and its repetition. It doubles each time, up to the longest.
const FIRST_REPEAT_MS: u64 = 100;
const LONGEST_REPEAT_MS: u64 = 2000;
/// Votes arrive within a round trip and a save. After this time we give up an epoch that others have used. It doubles with each try.
const VOTES_ARRIVE_MS: u64 = 200;
/// How long the candidate of another shard may take for its turn. It grows with each of our first tries, because disks may be slow.
const TURN_MS: u64 = 150;
const LONGEST_TURN_MS: u64 = 600;
/// For how long one reason may prevent a failover before we log it, and the time between later log lines.
const LOG_OBSTACLE_EVERY_MS: u64 = 10_000;

#[derive(Debug, Default)]
pub(crate) struct Election {
    /// When we ask for votes, without the delay for the rank; 0 if no election is scheduled.
    start_ms: u64,
    rank: u64,
    /// Whether the election may begin before the delay is over (rule 2).
    may_begin_early: bool,
    /// The siblings that have not told their offset since the election was scheduled.
    silent_siblings: BTreeSet<NodeKey>,
    request: Option<Request>,
    tries: u32,
    /// Since when only the turns of other shards keep us from asking.
    ready_ms: Option<u64>,
    /// What prevents the failover, and since when, or when it was last logged.
    obstacle: Option<(&'static str, u64)>,
    /// Whether the primary has come back without its data (rule 5).
    pub primary_is_empty: bool,
    /// What the targets of the primary's atomic migrations have answered since the votes came (`atomic_slots.rs`).
    pub targets: Answers,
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

    /// Rule 9: drops the votes so far, because other voters count now.
    pub fn ask_anew(&mut self) {
        self.tries -= u32::from(self.request.take().is_some());
    }

    /// Rule 9: leaves a sibling, which has got this node's vote, the time to win.
    pub fn give_way(&mut self, now_ms: u64) {
        (self.request, self.may_begin_early, self.tries) = (None, false, 0);
        self.start_ms = now_ms + FIXED_DELAY_MS + RANK_DELAY_MS;
    }
}

#[derive(Debug)]
struct Request {
    epoch: u64,
    sent_ms: u64,
    /// The save that has the epoch, and when it has ended.
    save: u64,
    saved_ms: Option<u64>,
    repeat_ms: u64,
    interval_ms: u64,
    votes: BTreeSet<NodeKey>,
    /// Whether another node asks for votes in the same epoch (rule 8).
    has_rival: bool,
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
        let text =
            "Our master came back without data. Not synchronizing: a replica that has it should take over. \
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
        // The votes of a minority would only be kept from a sibling.
        let is_reached = |_, node: &Node| !node.is_silent_for(now_ms, self.settings.node_timeout_ms);
        if !is_manual && !self.view().has_quorum(is_reached) {
            self.election.request = None;
            return self.log_obstacle(now_ms, "This replica does not reach a majority of the voters.");
        }
        let timeout = self.election_timeout_ms();
        if self.election.start_ms == 0 {
            self.schedule_election(now_ms, is_manual);
        }
        if self.election.request.is_some() {
            return self.await_votes(now_ms, timeout);
        }
        self.update_rank(is_manual);
        if now_ms < self.election.start_ms + self.election.rank * RANK_DELAY_MS && !self.is_best_informed() {
            return self.log_obstacle(now_ms, "Waiting the delay before I can start a new failover.");
        }
        if !is_manual && self.awaits_sibling(now_ms, primary) {
            return self.log_obstacle(now_ms, "A replica with a better copy is about to take over.");
        }
        if is_manual || self.has_turn(now_ms, primary) {
            self.request_votes(now_ms);
        }
    }

    /// Rule 12: returns why this replica's copy is not recent enough to replace its primary, or `None` if it is.
    fn outdated_by(&self, now_ms: u64, primary: NodeKey) -> Option<&'static str> {
        match () {
            // Old data is better than none. A member lacks nothing.
            () if self.election.primary_is_empty || self.sync.is_member(&self.view()) => None,
            () if self.stopped_first => {
                Some("This replica was shut down before its master, which may come back with newer data.")
            }
            () if self.is_data_too_old(now_ms) => Some(
                "Disconnected from master for longer than allowed. Please check the \
                 'cluster-replica-validity-factor' configuration option.",
            ),
            () if self.crashes.is_early(&self.view(), primary, now_ms) && !self.is_current() => {
                Some("This replica may lack writes, so its master has the node timeout to come back.")
            }
            () => None,
        }
    }

    /// Rule 12: like [`Cluster::outdated_by`], but a sibling can vouch for this replica.
    fn lacks_recent_copy(&self, now_ms: u64, primary: NodeKey) -> Option<&'static str> {
        let vouches = |&key: &NodeKey| {
            let node = &self.nodes[key];
            node.copy.is_recent && self.view().answers(key) && !best_copy::is_better(node, self.me())
        };
        self.outdated_by(now_ms, primary)
            .filter(|_| self.me().copy.history.is_none() || !self.siblings().iter().any(vouches))
    }

    /// Returns whether this replica's primary has failed, and its copy is recent enough without a sibling's word.
    pub(crate) fn has_recent_copy(&self, now_ms: u64) -> bool {
        self.me().replica_of().is_some_and(|primary| {
            self.nodes[primary].has_failed()
                && self.lacks_data().is_none()
                && self.outdated_by(now_ms, primary).is_none()
        })
    }

    fn is_current(&self) -> bool {
        self.evidence.is_current(&self.view(), self.replication.last_heard_ms)
            || is_planted(Bug::FastWithoutEvidence)
    }

    /// Returns whether this node may declare a crashed primary failed before the node timeout, because it can take its place.
    pub(crate) fn may_declare_crash(&self, now_ms: u64, primary: NodeKey) -> bool {
        let is_willing = !self.settings.no_failover && !self.is_stopping && !self.replication.is_sick;
        let has_evidence =
            self.is_current() && (self.evidence.is_fresh(now_ms) || is_planted(Bug::FastWithoutEvidence));
        self.me().replica_of() == Some(primary)
            && is_willing
            && (has_evidence || self.sync.is_member(&self.view()))
    }

    /// Rule 2: returns whether to leave the election to a sibling.
    fn awaits_sibling(&self, now_ms: u64, primary: NodeKey) -> bool {
        let Health::Failed { since_ms } = self.nodes[primary].health else { return false };
        let goes_first = |&key: &NodeKey| {
            let node = &self.nodes[key];
            // A sibling that names no history may never stand, and does not take our word for its copy.
            let is_able = node.copy.history.is_some() && !node.copy.is_sick && !self.sync.is_on();
            let is_better = best_copy::is_better(node, self.me());
            if self.view().answers(key) && !self.election.silent_siblings.contains(&key) {
                let is_standing = self.candidates.may_win(key, self.ticks);
                return is_able && is_better || is_standing && best_copy::precedence(node, self.me()).is_gt();
            }
            // One that has fallen silent together with the primary has had its node timeout.
            let may_be_better = !node.copy.is_unlinked
                && now_ms < node.data_received_ms.saturating_add(self.settings.node_timeout_ms);
            is_able && (is_better || may_be_better) && !self.is_current()
        };
        now_ms < since_ms.saturating_add(self.settings.node_timeout_ms)
            && self.competitors().iter().any(goes_first)
    }

    /// Rule 4: returns whether the other failed shards have had their turns, or their time for that.
    fn has_turn(&mut self, now_ms: u64, primary: NodeKey) -> bool {
        let (before, last_turn_ms) = self.candidates.turns_before(&self.view(), primary);
        let since_ms = last_turn_ms.max(*self.election.ready_ms.get_or_insert(now_ms));
        now_ms.abs_diff(since_ms)
            >= before * (TURN_MS * (1 + u64::from(self.election.tries))).min(LONGEST_TURN_MS)
    }

    /// Returns whether our primary is up, and cannot serve because it lacks data (rule 5).
    pub(crate) fn must_replace_live_primary(&self) -> bool {
        self.election.primary_is_empty || self.sync.has_primary_resigned(&self.view())
    }

    /// Counts a vote for this node.
    pub(crate) fn receive_vote(&mut self, now_ms: u64, voter: NodeKey, epoch: u64) {
        let is_voter = self.nodes[voter].is_voter();
        if let Some(request) =
            self.election.request.as_mut().filter(|request| request.epoch == epoch && is_voter)
        {
            request.votes.insert(voter);
            self.stand_for_election(now_ms);
        }
    }

    /// Goes on with an election that may have waited for the disk (rules 1 and 7).
    pub(crate) fn note_epoch_saved(&mut self, now_ms: u64) {
        if self.election.request.is_some() {
            self.stand_for_election(now_ms);
        }
    }

    /// Notes that another node asks for votes in this epoch. The next turn may be ours.
    pub(crate) fn note_request(&mut self, now_ms: u64, candidate: NodeKey, epoch: u64) {
        if let Some(request) = self.election.request.as_mut().filter(|request| request.epoch == epoch) {
            request.has_rival = true;
        }
        let is_new = self.candidates.note_request(candidate, epoch, self.ticks);
        if let Some(primary) = self.nodes[candidate].replica_of().filter(|_| is_new) {
            self.candidates.note_turn(self.nodes[primary].id, now_ms);
            self.stand_for_election(now_ms);
        }
    }

    /// Asks for votes again if this node has won the epoch in which we have asked (rule 8).
    pub(crate) fn note_winner(&mut self, now_ms: u64, key: NodeKey) {
        if self.nodes[key].is_primary() {
            self.candidates.forget(key);
        }
        let node = &self.nodes[key];
        let is_lost = |request: &mut Request| {
            request.has_rival && node.is_primary() && node.config_epoch == request.epoch
        };
        if self.election.request.take_if(is_lost).is_some() {
            // Each such round has a winner, so there cannot be many.
            self.election.tries -= 1;
            self.stand_for_election(now_ms);
        }
    }

    /// Notes that a sibling has told its offset, as every message does. The election goes on at the next tick only: the
    /// candidates of several failed primaries hear the same news at the same moment, and their ticks differ.
    pub(crate) fn note_offset_told(&mut self, sender: NodeKey) {
        self.election.silent_siblings.remove(&sender);
    }

    /// Returns whether this replica has a better copy than a sibling, and is going to stand itself. A sibling whose
    /// primary has been down for an election's time is not held up any longer.
    pub(crate) fn goes_before(&self, now_ms: u64, primary: NodeKey, sibling: NodeKey) -> bool {
        let Health::Failed { since_ms } = self.nodes[primary].health else { return false };
        let is_willing = !self.settings.no_failover && !self.is_stopping;
        self.me().replica_of() == Some(primary)
            && best_copy::is_better(self.me(), &self.nodes[sibling])
            && is_willing
            && self.lacks_data().is_none()
            && self.lacks_recent_copy(now_ms, primary).is_none()
            && now_ms.saturating_sub(since_ms) < self.election_timeout_ms()
    }

    /// Rule 10. With sync commit, the primary acknowledges nothing that its successor lacks.
    fn may_primary_still_write(&self, now_ms: u64, primary: NodeKey) -> bool {
        let Health::Failed { since_ms } = self.nodes[primary].health else { return false };
        // The primary's own timeout begins with its next ping, which may be half a timeout away.
        let until_ms = since_ms.saturating_add(self.settings.node_timeout_ms.saturating_mul(3) / 2);
        self.crashes.has_crashed(primary)
            && self.replication.is_linked
            && !self.sync.is_on()
            && now_ms < until_ms
    }

    fn election_timeout_ms(&self) -> u64 {
        self.settings.node_timeout_ms.saturating_mul(2).max(MIN_TIMEOUT_MS)
    }

    /// Returns why this replica must not lead with the data that it has (rule 6), or `None` if it may.
    fn lacks_data(&self) -> Option<&'static str> {
        let Replication { last_heard_ms, .. } = self.replication;
        match () {
            () if self.sync.is_outsider(&self.view()) => {
                Some("This replica is not in the in-sync set of sync commit.")
            }
            () if !self.replication.has_data() && !self.sync.is_member(&self.view()) => Some(
                "This replica has no whole data set: its synchronization with the master is not finished.",
            ),
            // In a manual failover the primary holds its writes for a replica that has all its data. This one has not.
            () if self.manual.is_coordinated() && last_heard_ms == 0 => {
                Some("This replica has not synchronized with its master yet.")
            }
            () => None,
        }
    }

    /// Returns whether our data is too old to stand for election (section 8.2). The time that it took to find the
    /// primary failed does not count.
    fn is_data_too_old(&self, now_ms: u64) -> bool {
        let timeout = self.settings.node_timeout_ms;
        let factor = u64::from(self.settings.replica_validity_factor);
        let age =
            now_ms.saturating_sub(self.replication.last_heard_ms.max(self.replication_orders.led_until_ms));
        let age = if age > timeout { age - timeout } else { age };
        factor != 0
            && age > self.settings.ping_replica_period_ms.saturating_add(timeout.saturating_mul(factor))
    }

    fn schedule_election(&mut self, now_ms: u64, is_manual: bool) {
        let random_ms = self.rng.below(RANDOM_DELAY_MS) as u64;
        let competitors = self.competitors();
        let delay = if is_manual { 0 } else { FIXED_DELAY_MS + random_ms };
        self.election.start_ms = now_ms + delay;
        self.election.may_begin_early = true;
        self.election.request = None;
        self.election.tries = 0;
        self.election.silent_siblings = competitors.iter().copied().collect();
        self.update_rank(is_manual);
        let (rank, offset) = (self.election.rank, self.replication.offset);
        let delay = delay + rank * RANK_DELAY_MS;
        self.log(
            LogLevel::Notice,
            format!("Start of election delayed for {delay} milliseconds (rank #{rank}, offset {offset})."),
        );
        // The ping tells them our offset, and their answer tells us theirs.
        for sibling in competitors {
            self.ping(now_ms, sibling);
        }
    }

    /// Returns the siblings that may stand for election and are alive, as far as we know.
    fn competitors(&self) -> Vec<NodeKey> {
        let competes =
            |node: &Node| !node.no_failover && !node.has_failed() && !node.is_suspected() && !node.no_address;
        self.siblings().into_iter().filter(|&key| competes(&self.nodes[key])).collect()
    }

    /// Sets our rank: the number of siblings that go before us. One that is down counts only with a better copy.
    fn update_rank(&mut self, is_manual: bool) {
        let is_better = |&key: &NodeKey| {
            let node = &self.nodes[key];
            let order = if self.view().answers(key) { best_copy::precedence } else { best_copy::compare };
            !node.no_failover && order(node, self.me()).is_gt()
        };
        let rank = if is_manual { 0 } else { self.siblings().iter().filter(|key| is_better(key)).count() };
        self.election.rank = rank as u64;
    }

    /// Returns whether the election may begin at once (rule 2).
    fn is_best_informed(&self) -> bool {
        let has_crashed = self.me().replica_of().is_some_and(|primary| self.crashes.has_crashed(primary));
        let has_told = |key: &NodeKey| {
            // After a crash, a sibling that still has its link is applying the rest of the stream.
            let copy = self.nodes[*key].copy;
            let may_get_more =
                has_crashed && copy.history.is_some() && !copy.is_unlinked && !self.sync.is_on();
            !self.election.silent_siblings.contains(key) && !may_get_more || self.crashes.has_crashed(*key)
        };
        self.election.may_begin_early && self.election.rank == 0 && self.competitors().iter().all(has_told)
    }

    /// Rule 11: returns how many epochs our primary may have drawn unheard. It draws most to take slots back.
    pub(crate) fn unheard_epochs(&self) -> u64 {
        let may_draw =
            !self.moves.atomic.slots().is_empty() && !self.sync.is_on() && !self.manual.is_coordinated();
        if may_draw {
            UNHEARD_EPOCHS + SEIZING_EPOCHS
        } else {
            0
        }
    }

    fn request_votes(&mut self, now_ms: u64) {
        let Some(epoch) = self.current_epoch.checked_add(1 + self.unheard_epochs()) else { return };
        // If we then failed to save the epoch, a sick primary could not save the higher one with which it ends its pause.
        let asks_at_once = self.manual.is_ready()
            && self.is_all_saved()
            && !self.nodes[self.primary_or_myself()].copy.is_sick;
        self.current_epoch = epoch;
        // This is our vote for ourselves. If we win we are a voter at once, and another candidate may still ask for
        // votes in this epoch.
        self.last_vote_epoch = epoch;
        self.election.tries = self.election.tries.saturating_add(1);
        self.election.ready_ms = None;
        self.candidates.note_turn(self.nodes[self.primary_or_myself()].id, now_ms);
        self.election.targets = Answers::default();
        self.election.request = Some(Request {
            epoch,
            sent_ms: now_ms,
            save: self.saves.asked + 1,
            saved_ms: None,
            repeat_ms: now_ms + FIRST_REPEAT_MS,
            interval_ms: FIRST_REPEAT_MS,
            votes: BTreeSet::new(),
            has_rival: false,
        });
        self.log(LogLevel::Notice, format!("Starting a failover election for epoch {epoch}."));
        self.todo.save_first();
        self.todo.state = true;
        match asks_at_once {
            true => self.broadcast_at_once(kind::AUTH_REQUEST, self.encode_request()),
            false => self.broadcast(kind::AUTH_REQUEST, self.encode_request()),
        }
    }

    fn encode_request(&self) -> Vec<u8> {
        self.message(Body::AuthRequest).encode()
    }

    fn await_votes(&mut self, now_ms: u64, timeout: u64) {
        let is_won = |request: &Request| {
            self.view().has_quorum(|key, _| key == self.myself || request.votes.contains(&key))
        };
        let (is_won, current_epoch) =
            (self.election.request.as_ref().is_some_and(is_won), self.current_epoch);
        let Some(request) = &mut self.election.request else { return };
        if is_won {
            let (epoch, took_ms) = (request.epoch, now_ms.saturating_sub(request.sent_ms));
            if self.manual.is_ready() && (!self.is_all_saved() || self.manual.is_too_late(now_ms + took_ms)) {
                return;
            }
            if !self.manual.is_coordinated() && !self.have_targets_answered(now_ms) {
                return;
            }
            self.log(LogLevel::Notice, "Failover election won: I'm the new master.".to_owned());
            self.note_elected();
            return self.promote(Promotion::Elected(epoch));
        }
        // A further epoch would only wait behind this one.
        if self.saves.done < request.save {
            return self.log_obstacle(now_ms, "The epoch of the election is not on the disk yet.");
        }
        // The voters' disks may be as slow as ours.
        let saved_ms = *request.saved_ms.get_or_insert(now_ms);
        let arrive_ms = (VOTES_ARRIVE_MS << self.election.tries.saturating_sub(1).min(16))
            + 2 * saved_ms.saturating_sub(request.sent_ms);
        let is_overtaken = current_epoch > request.epoch;
        let is_contested = is_overtaken || request.has_rival;
        if now_ms.abs_diff(saved_ms) >= if is_contested { arrive_ms.min(timeout) } else { timeout } {
            // Rule 4. Other candidates that asked at the same time draw another moment, too.
            self.election.request = None;
            self.election.may_begin_early = false;
            self.election.start_ms = now_ms + self.rng.below(RANDOM_DELAY_MS) as u64;
            return;
        }
        if now_ms >= request.repeat_ms && !is_overtaken {
            request.interval_ms = (2 * request.interval_ms).min(LONGEST_REPEAT_MS);
            request.repeat_ms = now_ms + request.interval_ms;
            self.broadcast(kind::AUTH_REQUEST, self.encode_request());
        }
        self.log_obstacle(now_ms, "Waiting for votes, but majority still not reached.");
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

    /// Returns whether an elected replica may lead, and asks the targets of its primary's offers that have not answered.
    fn have_targets_answered(&mut self, now_ms: u64) -> bool {
        let targets = self.moves.atomic.targets().iter().filter_map(|id| self.nodes.find(id));
        let is_awaited = |&key: &NodeKey| {
            key != self.myself
                && self.nodes[key].health == Health::Online
                && self.election.targets.of(key).is_none()
        };
        let awaited: Vec<NodeKey> = targets.filter(is_awaited).collect();
        let mut answers = std::mem::take(&mut self.election.targets);
        awaited.iter().for_each(|&key| self.ask(now_ms, key, &mut answers));
        self.election.targets = answers;
        awaited.is_empty()
    }
}
