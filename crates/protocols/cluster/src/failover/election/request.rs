//! A candidate's request for votes: its epoch, its repetitions, and the count of the votes.
//!
//! 1. The epoch is on disk before any node hears of it (but see rule 4). A vote counts only for the epoch in its header.
//!    Voters vote once an epoch, and candidates vote for themselves. So an epoch has one winner.
//! 2. A voter refuses as long as it has not heard that the primary failed, and a vote can be lost. So we repeat our request in the
//!    same epoch, at growing intervals.
//! 3. If another election has used our epoch or a later one, the missing votes may not come. Then, or after two node timeouts, we begin
//!    again. We wait longer each time, because disks may be slow. The candidates of several shards take turns (`candidates.rs`).
//! 4. In a manual failover clients wait, so the request leaves while the epoch is being saved, and the voters save at the
//!    same time. If a power cut makes us ask in the same epoch again, nobody else has got those votes. We lead when the
//!    epoch is on disk, and only if the primary will hold its writes for as long again as that took: the role has to be saved, too.
//! 5. Elections of several shards may begin at the same moment, and so in the same epoch. When a rival has won that
//!    epoch, we take the next one. If the votes are split, rule 3 applies.
//! 6. A primary that moves slots draws epochs without asking, of which nobody may have heard. With a higher one than ours, it would
//!    win its slots back, without the writes since. So after recent moves, we leave out as many epochs as it can have drawn,
//!    unless it hands over to us.

use super::RANDOM_DELAY_MS;
use crate::LogLevel;
use crate::failover::replication::Promotion;
use crate::machine::Cluster;
use crate::membership::answers::Answers;
use crate::membership::nodes::{Health, NodeKey};
use crate::moves::imports::UNHEARD_EPOCHS;
use crate::ownership::slots::SEIZING_EPOCHS;
use crate::wire::codec::{Body, kind};
use canary::{Bug, is_planted};
use std::collections::BTreeSet;

/// The time between the first request and its repetition. It doubles each time, up to the longest.
const FIRST_REPEAT_MS: u64 = 100;
const LONGEST_REPEAT_MS: u64 = 2000;
/// Votes arrive within a round trip and a save. After this time we give up an epoch that others have used. It doubles with each try.
const VOTES_ARRIVE_MS: u64 = 200;
/// The first split vote counts with a save of this length at most. A longer one may be an outage of the disk that is over.
const FIRST_SAVE_MS: u64 = 500;
/// How often the whole time for the votes doubles.
const MOST_DOUBLINGS: u32 = 3;
/// How long the candidate of another shard may take for its turn. It grows with each of our first tries, because disks may be slow.
const TURN_MS: u64 = 150;
const LONGEST_TURN_MS: u64 = 600;

#[derive(Debug)]
pub(super) struct Request {
    epoch: u64,
    sent_ms: u64,
    /// The save that has the epoch, and when it has ended.
    save: u64,
    saved_ms: Option<u64>,
    repeat_ms: u64,
    interval_ms: u64,
    pub votes: BTreeSet<NodeKey>,
    /// Whether another node asks for votes in the same epoch (rule 5).
    has_rival: bool,
}

impl Cluster {
    /// Rule 3: returns whether the other failed shards have had their turns, or their time for that.
    pub(super) fn has_turn(&mut self, now_ms: u64, primary: NodeKey) -> bool {
        let (before, last_turn_ms) = self.candidates.turns_before(&self.view(), primary);
        let since_ms = last_turn_ms.max(*self.election.ready_ms.get_or_insert(now_ms));
        now_ms.abs_diff(since_ms)
            >= before * (TURN_MS * (1 + u64::from(self.election.tries))).min(LONGEST_TURN_MS)
    }

    /// Rule 6: returns how many epochs our primary may have drawn unheard. It draws most to take slots back.
    pub(crate) fn unheard_epochs(&self) -> u64 {
        let may_draw =
            !self.moves.atomic.slots().is_empty() && !self.sync.is_on() && !self.manual.is_coordinated();
        if may_draw { UNHEARD_EPOCHS + SEIZING_EPOCHS } else { 0 }
    }

    pub(super) fn request_votes(&mut self, now_ms: u64) {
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

    /// Goes on with an election that may have waited for the disk (rules 1 and 4).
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

    /// Asks for votes again if this node has won the epoch in which we have asked (rule 5).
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

    pub(super) fn await_votes(&mut self, now_ms: u64, timeout: u64) {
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
        let save_ms = saved_ms.saturating_sub(request.sent_ms).min(timeout);
        let doublings = self.election.tries.saturating_sub(1).min(MOST_DOUBLINGS);
        let timeout = match is_planted(Bug::CandidateIsHasty) {
            true => timeout,
            false => timeout.saturating_mul(1 << doublings).saturating_add(2 * save_ms),
        };
        let save_ms = if self.election.tries > 1 { save_ms } else { save_ms.min(FIRST_SAVE_MS) };
        let arrive_ms = (VOTES_ARRIVE_MS << self.election.tries.saturating_sub(1).min(16)) + 2 * save_ms;
        let is_overtaken = current_epoch > request.epoch;
        let is_contested = is_overtaken || request.has_rival;
        if now_ms.abs_diff(saved_ms) >= if is_contested { arrive_ms.min(timeout) } else { timeout } {
            // Rule 3. Other candidates that asked at the same time draw another moment, too. The moments have to be further apart
            // than a save takes, because nobody hears of a request earlier.
            self.election.request = None;
            self.election.may_begin_early = false;
            self.election.start_ms = now_ms
                + self.rng.below(RANDOM_DELAY_MS + 2 * save_ms as usize) as u64
                + self.election.rank * 3 * save_ms;
            return;
        }
        if now_ms >= request.repeat_ms && !is_overtaken {
            request.interval_ms = (2 * request.interval_ms).min(LONGEST_REPEAT_MS);
            request.repeat_ms = now_ms + request.interval_ms;
            self.broadcast(kind::AUTH_REQUEST, self.encode_request());
        }
        self.log_obstacle(now_ms, "Waiting for votes, but majority still not reached.");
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
