//! Notices the crash of a primary before the node timeout. The kernel closes the links of a process that has ended, and refuses new ones.
//!
//! ```text
//!     the others   both links are closed --> a new one is refused --> PFAIL at once --a majority--> rule 6: FAIL, election
//!     the primary  its links to a majority are closed --> writes wait --a majority answers again--> writes go on
//! ```
//!
//! 1. Only a primary with a replica that may take over is suspected so. Silence keeps the timeout.
//! 2. A proxy can do the same to a primary that lives, so that one holds its writes. With sync commit it need not.
//! 3. Each heartbeat tells whether its sender keeps these rules. They count only between such nodes.
//! 4. A primary that is back before it was replaced stays failed for a moment only, also after a silence if it keeps answering. It takes
//!    writes again, which a late election would erase.
//! 5. One of the two links must have ended in order. A firewall can reset both without the primary learning of it. The kernel
//!    resets only a link with unread bytes, and the one that carries our pongs hardly ever has any. A node that lives
//!    resets the links that it gives up.
//! 6. Before the node timeout, only a member of the in-sync set declares FAIL, or a replica that has all that the primary has stored
//!    (`failover/evidence.rs`). So without sync commit, a primary with an AOF gets that time to come back, and the other shards go
//!    on serving.

use crate::ClusterState;
use crate::membership::nodes::{Health, NodeKey};
use crate::view::View;
use canary::{Bug, is_planted};
use std::collections::BTreeSet;

/// For how many ticks writes still wait when a majority answers again. The news of an election comes meanwhile.
const SETTLE_TICKS: u64 = 3;
/// Rule 4: how long an election may take until the primary counts as up again, milliseconds.
pub(crate) const UNDO_DELAY_MS: u64 = 2_000;

#[derive(Debug, Default)]
pub(crate) struct Crashes {
    /// The nodes whose end of our link was closed, and that have not answered since.
    closed: BTreeSet<NodeKey>,
    /// The nodes that have refused a new link after closing one, or that a FAIL message has named as crashed.
    refusing: BTreeSet<NodeKey>,
    /// Rule 5: the nodes that have closed a link in order, and have neither answered nor made a new one since.
    left_in_order: BTreeSet<NodeKey>,
    /// The tick until which writes wait.
    held_until: Option<u64>,
}

impl Crashes {
    /// Notes that our link to a node was closed from outside. Returns whether to connect again at once.
    pub fn note_closed(&mut self, cx: &View<'_>, key: NodeKey) -> bool {
        let is_watched =
            cx.settings.notices_crashes && cx.nodes.get(key).is_some_and(|node| node.notices_crashes);
        is_watched && self.closed.insert(key)
    }

    /// Notes that a node has closed its link or ours in order.
    pub fn note_end_in_order(&mut self, key: NodeKey) {
        self.left_in_order.insert(key);
    }

    /// Notes that a node has made a new link to us.
    pub fn note_inbound(&mut self, key: NodeKey) {
        self.left_in_order.remove(&key);
    }

    pub fn note_refused(&mut self, key: NodeKey) {
        self.refusing.extend(self.closed.get(&key));
    }

    pub fn note_told(&mut self, key: NodeKey) {
        self.refusing.insert(key);
    }

    /// Notes that a node has answered a ping. A failed one keeps its mark until it counts as up again.
    pub fn note_answer(&mut self, cx: &View<'_>, key: NodeKey) {
        self.closed.remove(&key);
        self.left_in_order.remove(&key);
        self.refusing.retain(|&other| other != key || cx.nodes[key].has_failed());
    }

    /// Returns whether a node has been seen to crash.
    pub fn has_crashed(&self, key: NodeKey) -> bool {
        self.refusing.contains(&key)
    }

    /// Rule 6: returns whether a node has crashed, and the node timeout is not over.
    pub fn is_early(&self, cx: &View<'_>, key: NodeKey, now_ms: u64) -> bool {
        self.has_crashed(key) && !cx.nodes[key].is_silent_for(now_ms, cx.settings.node_timeout_ms)
    }

    /// Rule 1: returns whether a node is to be suspected now.
    pub fn suspects(&self, cx: &View<'_>, key: NodeKey) -> bool {
        self.is_gone(cx, key) && can_be_replaced(cx, key)
    }

    /// Returns whether this node has seen for itself that the process of another one has ended, and no new one is up.
    pub fn is_gone(&self, cx: &View<'_>, key: NodeKey) -> bool {
        let has_left = self.left_in_order.contains(&key) || is_planted(Bug::ResetIsCrash);
        let is_unlinked = cx.nodes.get(key).is_some_and(|node| node.inbound.is_none());
        let is_gone =
            (has_left && is_unlinked && self.has_crashed(key)) || is_planted(Bug::ClosedLinkIsCrash);
        is_gone && self.closed.contains(&key) && cx.settings.notices_crashes
    }

    pub fn holds_writes(&self) -> bool {
        self.held_until.is_some()
    }

    /// Rule 2. Returns whether [`Crashes::holds_writes`] has changed.
    pub fn review(&mut self, cx: &View<'_>) -> bool {
        self.left_in_order.retain(|&key| cx.nodes.get(key).is_some());
        self.refusing.retain(|&key| cx.nodes.get(key).is_some());
        if self.closed.is_empty() && self.held_until.is_none() {
            return false;
        }
        self.closed.retain(|&key| cx.nodes.get(key).is_some());
        let serves = cx.me().owns_slots() && cx.state == ClusterState::Ok && !cx.facts.has_record;
        let may_hold = serves && cx.settings.notices_crashes && !is_planted(Bug::WritesWithBrokenLinks);
        let is_cut_off = can_be_replaced(cx, cx.myself) && cx.has_quorum(|key, _| self.closed.contains(&key));
        let held = self.holds_writes();
        self.held_until = match may_hold && is_cut_off {
            true => Some(cx.ticks + SETTLE_TICKS),
            false => {
                self.held_until.filter(|&until| may_hold && (cx.ticks < until || cx.has_candidate(cx.myself)))
            }
        };
        held != self.holds_writes()
    }
}

/// Returns whether a node has slots, and a replica that may take over.
fn can_be_replaced(cx: &View<'_>, primary: NodeKey) -> bool {
    let mut replicas = cx.nodes.replicas_of(primary);
    cx.nodes.get(primary).is_some_and(|node| node.owns_slots())
        && replicas.any(|(_, node)| node.health == Health::Online && !node.no_failover)
}
