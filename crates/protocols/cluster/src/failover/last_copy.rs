//! `shutdown-keeps-last-copy`: a node that is told to stop goes on while it has the last current copy of its shard.
//!
//! ```text
//!     told to stop --> Stay --a replica follows, or this copy is not needed--> Try: the hand-over of `succession.rs` --> the end
//!                       ^--------------------------------the copy is still the last one--'
//! ```
//!
//! 1. A primary stops only as a replica. So if both nodes of a shard are told to stop, the one that leads at the end stays.
//! 2. A replica stays while its primary does not serve, unless a sibling that stays has a copy that is as good.
//! 3. A shard that is not meant to have a replica cannot wait for one.
//! 4. If all nodes that answer are told to stop, the whole cluster stops. To be alone is not enough: another node must have been told
//!    at about the same time, or be a primary that stays for the same reason. A rollout stops one node at a time. A node that is
//!    cut off must not take that for a stop: the others must have said that they stop, or have failed, and one must have begun lately.
//! 5. A listed voter without slots stays while the majority needs it. A node without a disk comes back as another one, and without a
//!    majority the list could never take that in. Of two that are told to stop, the one with the higher id stays.
//! 6. A node counts as there when it has answered a PING since this one was told to stop. A dead host is suspected only later.

use super::best_copy;
use crate::machine::TICK_MS;
use crate::membership::nodes::{Node, NodeKey};
use crate::membership::reports::Reports;
use crate::step::{Step, View};
use crate::{LogLevel, NodeId};
use canary::{Bug, is_planted};
use std::collections::BTreeSet;

/// Nodes that are told to stop within so many ticks stop together (rule 4).
const TOGETHER: u64 = 5_000 / TICK_MS;
/// The ticks between a hand-over that has failed and the next one. Each may hold writes for some seconds.
const RETRY: u64 = 10_000 / TICK_MS;
/// The ticks between two lines in the log.
const REMINDER: u64 = 60_000 / TICK_MS;

/// This node's way to its stop.
#[derive(Debug, Default)]
pub(crate) struct LastCopy {
    leave: Option<Leave>,
    /// The last tick at which another node was known to be leaving.
    other_left_at: Option<u64>,
    /// The nodes that were last heard of as leaving, or were silent when this one was told to stop.
    left: BTreeSet<NodeId>,
    /// The last tick at which a node was told to stop, this one or another.
    began_at: u64,
}

#[derive(Debug, Default)]
struct Leave {
    since: u64,
    /// The tick before which no hand-over begins.
    try_at: u64,
    has_company: bool,
    is_whole_stop: bool,
    /// Whether a hand-over is under way.
    is_trying: bool,
    /// The nodes that owe an answer (rule 6).
    unheard: BTreeSet<NodeId>,
}

impl Leave {
    fn is_there(&self, cx: &View<'_>, key: NodeKey) -> bool {
        key != cx.myself && cx.answers(key) && !self.unheard.contains(&cx.nodes[key].id)
    }

    /// Rule 2.
    fn is_copy_needed(&self, cx: &View<'_>, reports: &Reports) -> bool {
        let Some(primary) = cx.me().replica_of() else { return false };
        let serves =
            self.is_there(cx, primary) && reports.of(cx, primary).is_none_or(|report| !report.came_back);
        let is_as_good = |(key, node): (NodeKey, &Node)| {
            self.is_there(cx, key) && !reports.is_leaving(cx, key) && !best_copy::is_better(cx.me(), node)
        };
        !serves && cx.nodes[primary].owns_slots() && !cx.nodes.replicas_of(primary).any(is_as_good)
    }

    /// Rule 5.
    fn is_vote_needed(&self, cx: &View<'_>, reports: &Reports) -> bool {
        let stays = |key, node: &Node| {
            self.is_there(cx, key) && (!reports.is_leaving(cx, key) || node.id > cx.my_id())
        };
        !cx.has_quorum(stays)
            && cx.has_quorum(|key, _| key == cx.myself || cx.answers(key))
            && cx.me().is_listed
    }
}

impl LastCopy {
    pub fn is_leaving(&self) -> bool {
        self.leave.is_some()
    }

    /// Returns what this node waits for before it stops, if it has to stay.
    pub fn waits_for(&self, cx: &View<'_>, reports: &Reports, is_stale: bool) -> Option<&'static str> {
        // A node that loads its files has nothing that they lack.
        let leave = self.leave.as_ref().filter(|leave| !leave.is_whole_stop && cx.routing.started())?;
        if cx.settings.no_failover || is_planted(Bug::LastCopyStops) {
            return None;
        }
        if cx.me().owns_slots() || cx.facts.is_being_promoted {
            let wants_replica = cx.settings.replicas > 0 || cx.replicas().next().is_some();
            return wants_replica.then_some("a replica to take over");
        }
        if cx.facts.has_data && !is_stale && leave.is_copy_needed(cx, reports) {
            return Some("its primary, or a successor of that");
        }
        leave.is_vote_needed(cx, reports).then_some("another voter")
    }

    /// Notes that this node is told to stop. Returns the nodes that have to get a PING now.
    pub fn begin(&mut self, cx: &View<'_>) -> Vec<NodeKey> {
        if self.leave.is_some() {
            return Vec::new();
        }
        let asked = || cx.others().filter(|(_, node)| node.is_listed || node.shard == cx.me().shard);
        let unheard = asked().map(|(_, node)| node.id).collect();
        let silent = cx.others().filter(|&(key, _)| !cx.answers(key));
        self.left.extend(silent.map(|(_, node)| node.id));
        self.began_at = cx.ticks;
        self.leave = Some(Leave { since: cx.ticks, unheard, ..Leave::default() });
        asked().map(|(key, _)| key).collect()
    }

    /// Notes that this node does not stop after all, or stops whatever it has.
    pub fn end(&mut self) {
        self.leave = None;
    }

    /// Notes a report of a node that is told to stop. That node may be gone before the next tick.
    pub fn note_other_leaving(&mut self, cx: &View<'_>, key: NodeKey) {
        self.other_left_at = Some(cx.ticks);
        if let Some(leave) = &mut self.leave {
            leave.has_company |= cx.nodes[key].owns_slots();
        }
        if self.left.insert(cx.nodes[key].id) {
            self.began_at = cx.ticks;
        }
    }

    /// Notes that a hand-over has ended, and this node has to stay.
    pub fn note_failure(&mut self, cx: &View<'_>) {
        self.leave.iter_mut().for_each(|leave| (leave.try_at, leave.is_trying) = (cx.ticks + RETRY, false));
    }

    /// Returns whether the shell has to begin a hand-over now. It does so once, until that has failed.
    pub fn poll_attempt(&mut self, cx: &View<'_>, reports: &Reports, is_stale: bool) -> bool {
        let must_stay = self.waits_for(cx, reports, is_stale).is_some();
        let Some(leave) = self.leave.as_mut().filter(|leave| !leave.is_trying) else { return false };
        let is_able = |(key, node): (NodeKey, &Node)| {
            reports.follows(cx, key) && !node.no_failover && !reports.is_leaving(cx, key)
        };
        let may_succeed = cx.ticks >= leave.try_at && cx.is_with_majority() && cx.replicas().any(is_able);
        leave.is_trying = !must_stay || may_succeed;
        leave.is_trying
    }

    /// Finds out whether the whole cluster stops (rule 4), and tells the log what this node waits for.
    pub fn tick(&mut self, cx: &mut Step<'_>, reports: &Reports, is_stale: bool) {
        let leaving = || cx.others().filter(|&(key, _)| cx.answers(key) && reports.is_leaving(cx, key));
        let is_back = |key| cx.answers(key) && reports.of(cx, key).is_some_and(|report| !report.is_leaving);
        self.left.retain(|id| cx.nodes.find(id).is_some_and(|key| !is_back(key)));
        if leaving().next().is_some() {
            self.other_left_at = Some(cx.ticks);
        }
        let Some(leave) = &mut self.leave else { return };
        leave.unheard.retain(|id| cx.nodes.find(id).is_some_and(|key| cx.nodes[key].ping_sent_ms != 0));
        leave.has_company |= leaving().any(|(_, node)| node.owns_slots())
            || self.other_left_at.is_some_and(|tick| tick.abs_diff(leave.since) <= TOGETHER);
        let goes_on = |(key, node): (NodeKey, &Node)| match cx.answers(key) {
            true => !reports.is_leaving(cx, key),
            false => !node.has_failed() && !self.left.contains(&node.id),
        };
        let (age, has_others) = (cx.ticks - leave.since, cx.others().any(goes_on));
        // A host that has just died needs some node timeouts to count as failed.
        let is_recent = self.other_left_at.is_some_and(|tick| cx.ticks <= tick + TOGETHER)
            && cx.ticks <= self.began_at + TOGETHER + 3 * cx.timeout_ticks();
        if leave.has_company && is_recent && !has_others && !std::mem::replace(&mut leave.is_whole_stop, true)
        {
            cx.log(LogLevel::Notice, "All nodes that answer are stopping, so this one stops, too".to_owned());
        }
        if let Some(what) = self.waits_for(cx, reports, is_stale).filter(|_| age % REMINDER == TOGETHER) {
            let text = format!(
                "The cluster needs this node, so it goes on and waits for {what}. SHUTDOWN NOW ends it."
            );
            cx.log(LogLevel::Warning, text);
        }
    }
}
