//! Which of the replicas of a failed primary asks for votes first.
//!
//! 1. The delays only make it likely that the best replica wins; safety does not depend on them. They end early when
//!    every sibling has told its offset and none goes before us (`best_copy.rs`).
//! 2. A sibling that goes before us, answers and can win gets up to a node timeout. So does a silent one that may have a better copy.
//! 3. A voter that has voted refuses the candidate's siblings for a while. So a replica with siblings asks for votes only when a
//!    majority has answered its ping. One that has reached no majority for a node timeout tells its siblings not to wait for it.
//! 4. A request for votes leaves only when its epoch is saved. So a candidate tells its siblings at once that it is taking over, and they do
//!    not stand meanwhile. It takes that back if its first election fails, or a save takes a node timeout.
//! 5. With sync commit, all members have the acknowledged writes. So a sound one goes before a sick one, whatever their offsets are.

use super::{FIXED_DELAY_MS, RANDOM_DELAY_MS, RANK_DELAY_MS};
use crate::LogLevel;
use crate::failover::best_copy;
use crate::machine::Cluster;
use crate::membership::nodes::{Health, Node, NodeKey};

impl Cluster {
    pub(super) fn schedule_election(&mut self, now_ms: u64, is_manual: bool) {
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

    /// Notes that a sibling has told its offset, as every message does. The election goes on at the next tick only: the
    /// candidates of several failed primaries hear the same news at the same moment, and their ticks differ.
    pub(crate) fn note_offset_told(&mut self, sender: NodeKey) {
        self.election.silent_siblings.remove(&sender);
    }

    /// Sets our rank: the number of siblings that go before us. One that is down counts only with a better copy.
    pub(super) fn update_rank(&mut self, is_manual: bool) {
        let is_better = |&key: &NodeKey| {
            let node = &self.nodes[key];
            let order = if self.view().answers(key) { best_copy::precedence } else { best_copy::compare };
            let health = self.is_sick_member(self.me()).cmp(&self.is_sick_member(node));
            !node.no_failover && health.then(order(node, self.me())).is_gt()
        };
        let rank = if is_manual { 0 } else { self.siblings().iter().filter(|key| is_better(key)).count() };
        self.election.rank = rank as u64;
    }

    /// Rule 5.
    fn is_sick_member(&self, node: &Node) -> bool {
        self.sync.is_on() && node.copy.is_sick
    }

    /// Rule 4: returns whether the siblings should leave the shard to this node.
    pub(crate) fn is_taking_over(&self, now_ms: u64) -> bool {
        let is_first_try = self.election.request.is_some() && self.election.tries <= 1;
        (is_first_try || self.is_being_promoted() || self.has_unsaved_promotion())
            && self.saves.waited_ticks() < self.view().timeout_ticks()
            && !self.is_cut_off(now_ms)
    }

    /// Rule 4: returns whether a sibling is taking over that this replica would vote for.
    pub(super) fn awaits_candidate(&self, now_ms: u64, primary: NodeKey) -> bool {
        self.siblings().into_iter().any(|key| {
            self.nodes[key].copy.is_taking_over
                && self.view().answers(key)
                && !self.goes_before(now_ms, primary, key)
        })
    }

    /// Returns whether the election may begin at once (rule 1).
    pub(super) fn is_best_informed(&self) -> bool {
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

    /// Rule 3: returns whether enough voters have answered, and pings the others if not.
    pub(super) fn have_voters_answered(&mut self, now_ms: u64) -> bool {
        if self.siblings().is_empty() || self.election.voters.have_quorum(&self.view()) {
            return true;
        }
        let mut answers = std::mem::take(&mut self.election.voters);
        self.ask_missing(now_ms, &mut answers, Node::is_voter);
        self.election.voters = answers;
        false
    }

    /// Rule 3: returns whether so many voters have been silent for the node timeout that the others are no majority.
    pub(crate) fn is_cut_off(&self, now_ms: u64) -> bool {
        !self.view().has_quorum(|_, node| !node.is_silent_for(now_ms, self.settings.node_timeout_ms))
    }

    /// Rule 2: returns whether to leave the election to a sibling.
    pub(super) fn awaits_sibling(&self, now_ms: u64, primary: NodeKey) -> bool {
        let Health::Failed { since_ms } = self.nodes[primary].health else { return false };
        let goes_first = |&key: &NodeKey| {
            let node = &self.nodes[key];
            // A sibling that names no history may never stand, and does not take our word for its copy.
            let is_able = node.copy.history.is_some()
                && !node.copy.is_sick
                && !node.copy.is_cut_off
                && !self.sync.is_on();
            let is_better = best_copy::is_better(node, self.me());
            if self.view().answers(key) && !self.election.silent_siblings.contains(&key) {
                let is_standing = self.candidates.may_win(key, self.ticks);
                return is_able && is_better || is_standing && best_copy::precedence(node, self.me()).is_gt();
            }
            // One that has fallen silent together with the primary has had its node timeout.
            let may_be_better = !node.copy.is_unlinked
                && now_ms < node.data_received_ms.saturating_add(self.settings.node_timeout_ms);
            is_able && (is_better || may_be_better)
        };
        now_ms < since_ms.saturating_add(self.settings.node_timeout_ms)
            && self.competitors().iter().any(goes_first)
    }

    /// Returns whether this replica has a better copy than a sibling, and is going to stand itself. A sibling whose
    /// primary has been down for an election's time is not held up any longer.
    pub(crate) fn goes_before(&self, now_ms: u64, primary: NodeKey, sibling: NodeKey) -> bool {
        let Health::Failed { since_ms } = self.nodes[primary].health else { return false };
        let is_willing = !self.settings.no_failover && !self.is_stopping && !self.is_sick_member(self.me());
        self.me().replica_of() == Some(primary)
            && best_copy::is_better(self.me(), &self.nodes[sibling])
            && is_willing
            && self.lacks_data().is_none()
            && self.lacks_recent_copy(now_ms, primary).is_none()
            && now_ms.saturating_sub(since_ms) < self.election_timeout_ms()
    }

    /// Returns the siblings that may stand for election and are alive, as far as we know.
    pub(super) fn competitors(&self) -> Vec<NodeKey> {
        let competes =
            |node: &Node| !node.no_failover && !node.has_failed() && !node.is_suspected() && !node.no_address;
        self.siblings().into_iter().filter(|&key| competes(&self.nodes[key])).collect()
    }
}
