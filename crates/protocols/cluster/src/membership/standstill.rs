//! A primary that may have been replaced, and has not heard of that: its writes wait until it knows.
//!
//! ```text
//!     the bus has stood still for longer than its lease --.
//!     the node is back from a restart or a minority ------+--> the cores hold writes --> pings --a majority answers--> writes go on
//!     a replica asks for votes, or tells that it has won -'
//! ```
//!
//! 1. This applies only to a primary that an election can replace. Any node without slots counts: one whose disk is full may
//!    follow this node and not have said so. So does a connected replica that gossip has not named yet. Sync commit has its own rules.
//! 2. Only the answer to a ping from after the beginning counts. A voter that knows of a successor names it, and the writes that
//!    have waited are redirected.
//! 3. Writes wait for the answers for two node timeouts at most. By then, a node without a majority refuses them (`health.rs`).
//! 4. Writes also wait while a replica may be winning an election, for as long as that takes on slow disks. Then the pings begin anew.
//! 5. A replica may have fallen silent before its claim, or its request for votes, has left. That would later erase what this node serves.
//!    So with a silent replica, this node goes on under an epoch above that of any election, if all other voters have answered.
//!
//! Not here: the clock of the lease. The shell has one that steps of the wall clock do not move.

use crate::LogLevel;
use crate::machine::Cluster;
use crate::membership::answers::Answers;
use crate::membership::nodes::{Node, NodeKey};
use crate::view::View;
use canary::{Bug, is_planted};

/// The shortest lease. It outlasts some ticks, whatever the node timeout is.
const MIN_LEASE_MS: u64 = 500;
/// For how many ticks writes still wait when a majority has answered. The news of an election comes meanwhile.
const SETTLE_TICKS: u64 = 2;
/// How many ticks the best replica may take from the failure of its primary to its election. A node has as long to answer for rule 5.
const ELECTION_TICKS: u64 = 15;

/// Rule 1: returns for how long after a tick this node may take writes, or `None` if there is no limit.
fn lease_ms(cx: &View<'_>) -> Option<u64> {
    let can_be_replaced = cx.me().owns_slots()
        && !cx.facts.has_record
        && (cx.facts.has_replicas || cx.others().any(|(_, node)| !node.owns_slots()))
        && cx.has_quorum(|key, _| key != cx.myself);
    can_be_replaced.then(|| cx.settings.node_timeout_ms.max(MIN_LEASE_MS))
}

/// Returns whether there has been an epoch after this node's own, in which a replica may have won.
fn has_later_epoch(cx: &View<'_>) -> bool {
    cx.current_epoch > cx.me().config_epoch
}

/// The time in which writes wait.
#[derive(Debug)]
pub(crate) struct Standstill {
    /// The answers of rule 2.
    pub answers: Answers,
    /// The ticks at which the wait has begun, and at which it ends at the earliest.
    began: u64,
    earliest: u64,
    /// Whether rule 4 has applied at the last tick.
    awaits_election: bool,
    /// Whether this node has drawn the epoch of rule 5.
    has_outbid: bool,
}

/// What a primary does after a tick of the wait.
enum Next {
    Wait,
    Outbid,
    Serve,
}

impl Standstill {
    fn new(cx: &View<'_>) -> Standstill {
        let answers = Answers::default();
        Standstill { answers, began: cx.ticks, earliest: 0, awaits_election: false, has_outbid: false }
    }

    /// Notes that the others have declared this node failed.
    pub fn note_failed(&mut self, ticks: u64) {
        self.earliest = ticks + ELECTION_TICKS;
    }

    fn tick(&mut self, cx: &View<'_>) -> Next {
        if std::mem::replace(&mut self.awaits_election, cx.may_have_successor()) && !self.awaits_election {
            *self = Standstill { has_outbid: self.has_outbid && cx.saves.is_due(), ..Standstill::new(cx) };
        }
        let age = cx.ticks - self.began;
        let is_silent = |key: NodeKey| self.answers.of(key).is_none();
        let is_ours = |node: &Node| node.replica_of() == Some(cx.myself);
        let may_outbid = !cx.facts.came_back && !cx.me().copy.is_sick && !is_planted(Bug::SilentWinnerStays);
        let is_in_doubt = may_outbid && cx.replicas().any(|(key, _)| is_silent(key));
        let silent =
            || cx.others().filter(|&(key, node)| (node.is_voter() || is_ours(node)) && is_silent(key));
        let may_answer = is_in_doubt && age < ELECTION_TICKS && silent().any(|(key, _)| cx.is_linked(key));
        // A voter that knew of the claim would have told it with its answer.
        let outbids = is_in_doubt && !self.has_outbid && silent().all(|(_, node)| is_ours(node));
        if may_answer || !self.answers.have_quorum(cx) {
            self.earliest = self.earliest.max(cx.ticks + 1 + SETTLE_TICKS);
        }
        let awaits_answers = cx.ticks < self.earliest && age < ELECTION_TICKS.max(2 * cx.timeout_ticks());
        let awaits_disks = self.awaits_election || self.has_outbid && cx.saves.is_due();
        match () {
            () if !cx.me().owns_slots() => Next::Serve,
            () if awaits_answers || awaits_disks && age < cx.slow_election_ticks() => Next::Wait,
            () if outbids && self.answers.have_quorum(cx) => Next::Outbid,
            () => Next::Serve,
        }
    }
}

impl Cluster {
    /// Returns for how long after a tick the cores may take writes, or `None` if no election can replace this node.
    pub fn lease_ms(&self) -> Option<u64> {
        lease_ms(&self.view()).filter(|_| !is_planted(Bug::WritesWithStalledBus))
    }

    /// Notes that the last tick is longer ago than [`Cluster::lease_ms`] allowed.
    pub fn handle_standstill(&mut self, now_ms: u64) {
        let text = "The cluster bus has stood still for the node timeout: writes wait until this node knows whether it was replaced.";
        self.log(LogLevel::Warning, text.to_owned());
        self.begin_standstill();
        self.finish_turn(now_ms);
    }

    /// Begins the wait for a node that is back from a restart or a minority, if there may have been an election meanwhile.
    pub(crate) fn hold_writes_after_return(&mut self) {
        if has_later_epoch(&self.view()) {
            self.begin_standstill();
        }
    }

    /// Begins the wait if this candidate or winner is a replica of this node. A manual failover has a pause of its own.
    pub(crate) fn hold_writes_for_candidate(&mut self, candidate: NodeKey) {
        let is_ours = self.nodes[candidate].replica_of() == Some(self.myself);
        let is_held = self.standstill.is_some() || self.view().facts.is_in_manual_failover;
        if is_ours && !is_held && self.lease_ms().is_some() {
            let text = "A replica is being elected to replace this node: writes wait for the outcome.";
            self.log(LogLevel::Warning, text.to_owned());
            self.begin_standstill();
        }
    }

    fn begin_standstill(&mut self) {
        self.standstill = Some(Standstill::new(&self.view()));
        self.todo.routing = true;
    }

    pub(crate) fn tick_standstill(&mut self, now_ms: u64) {
        let Some(mut standstill) = self.standstill.take() else { return };
        match standstill.tick(&self.view()) {
            Next::Wait => {}
            Next::Outbid => {
                standstill.has_outbid = true;
                self.outbid_election();
            }
            Next::Serve => {
                self.todo.routing = true;
                return;
            }
        }
        let myself = Some(self.myself);
        self.ask_missing(now_ms, &mut standstill.answers, |node| {
            node.is_voter() || node.replica_of() == myself
        });
        self.standstill = Some(standstill);
    }

    /// Takes an epoch above that of any election so far (rule 5).
    fn outbid_election(&mut self) {
        if let Some(epoch) = self.draw_epoch() {
            self.todo.announce = true;
            let text = format!(
                "A replica that does not answer may have won an election. configEpoch set to {epoch}"
            );
            self.log(LogLevel::Notice, text);
        }
    }
}
