//! Whether the cluster is up, as this node sees it (section 6).
//!
//! ```text
//!     start: fail --2 s after the first check, all slots covered, majority reachable--> ok
//!     ok --a slot not covered, or majority not reachable--> fail
//!     fail --majority reachable again for a while--> ok
//! ```
//!
//! Only primaries have the two delays. After a start, and after a time with a minority, the others may have elected a
//! successor of this node. They get time to tell us before we take writes again. If they could have, a majority has to answer first,
//! and `standstill.rs` looks for an election that is not over.

use crate::machine::Cluster;
use crate::{ClusterState, LogLevel};
use canary::{Bug, is_planted};
use slot::SLOT_COUNT;

pub(crate) const WRITABLE_DELAY_MS: u64 = 2000;
const MIN_REJOIN_DELAY_MS: u64 = 500;
const MAX_REJOIN_DELAY_MS: u64 = 5000;

#[derive(Debug, Default)]
pub(crate) struct Evaluation {
    state: ClusterState,
    first_ms: Option<u64>,
    /// When we last saw that this node was with a minority.
    minority_ms: u64,
    /// Whether this node has started with slots, or has seen the cluster up.
    has_taken_part: bool,
    /// Whether this node has started with slots or was with a minority, and has not seen the cluster up since.
    was_away: bool,
}

impl Evaluation {
    pub fn state(&self) -> ClusterState {
        self.state
    }

    pub fn is_fail(&self) -> bool {
        self.state == ClusterState::Fail
    }

    /// Returns whether other nodes may have taken slots of this one, and have not had the time to tell it.
    pub fn may_be_outdated(&self) -> bool {
        (self.has_taken_part || self.first_ms.is_none()) && self.is_fail()
    }

    /// Ends the delay after a time with a minority. Before a cluster is founded, nobody can have been elected.
    pub fn forget_minority(&mut self) {
        self.minority_ms = 0;
    }
}

impl Cluster {
    /// Returns whether the cluster is up.
    pub fn state(&self) -> ClusterState {
        self.evaluation.state
    }

    pub(crate) fn evaluate_state(&mut self, now_ms: u64) {
        let starts_with_slots = self.evaluation.first_ms.is_none() && !self.me().slots.is_empty();
        self.evaluation.has_taken_part |= starts_with_slots || !self.evaluation.is_fail();
        self.evaluation.was_away |= starts_with_slots;
        let first_ms = *self.evaluation.first_ms.get_or_insert(now_ms);
        let is_primary = self.me().is_primary();
        if is_primary && self.evaluation.is_fail() && now_ms.saturating_sub(first_ms) < WRITABLE_DELAY_MS {
            return;
        }
        if self.came_back() {
            // The replica that has our data will serve our slots.
            return;
        }
        let ignores_list = is_planted(Bug::MinorityServes) && self.me().is_listed;
        let is_minority = self.is_silent || !self.view().is_with_majority() && !ignores_list;
        if is_minority {
            (self.evaluation.minority_ms, self.evaluation.was_away) = (now_ms, true);
        }
        let is_covered = !self.settings.require_full_coverage || self.view().served_slots() == SLOT_COUNT;
        let serves = is_covered && !is_minority && !self.sync.holds_clients();
        let state = if serves { ClusterState::Ok } else { ClusterState::Fail };
        if state == self.evaluation.state {
            return;
        }
        let rejoin_delay = self.settings.node_timeout_ms.clamp(MIN_REJOIN_DELAY_MS, MAX_REJOIN_DELAY_MS);
        if is_primary
            && state == ClusterState::Ok
            && now_ms.saturating_sub(self.evaluation.minority_ms) < rejoin_delay
        {
            return;
        }
        if state == ClusterState::Ok && self.evaluation.was_away && self.lease_ms().is_some() {
            let view = self.view();
            if !view.has_quorum(|key, _| key == self.myself || view.answers(key)) {
                return;
            }
            self.hold_writes_after_return();
        }
        self.evaluation.was_away &= state != ClusterState::Ok;
        self.evaluation.state = state;
        self.todo.routing = true;
        match state {
            ClusterState::Ok => self.log(LogLevel::Notice, "Cluster state changed: ok".to_owned()),
            ClusterState::Fail => self.log(LogLevel::Warning, "Cluster state changed: fail".to_owned()),
        }
    }
}
