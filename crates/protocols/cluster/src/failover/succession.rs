//! A node that is about to stop. A primary first asks a replica to take its place by a manual failover, which loses no write.
//!
//! The bus has no message by which a primary could ask to be replaced, and replicas that run Redis would not know a new
//! one. So we ask as an operator would: with CLUSTER FAILOVER, on the replica's client port.
//!
//! 1. A replica with `cluster-replica-no-failover` is not asked. A primary with it asks no replica before it stops.
//! 2. A primary that is about to stop waits only while a hand-over can succeed: it has links to a replica that has data and
//!    has not refused, and to a majority of the voters. Its last snapshot comes afterwards, and whoever stops it may lose
//!    patience. So no attempt begins in the second half of `shutdown-timeout`, which the shell enforces.
//! 3. What the bus has last told of a replica may be seconds old. So replicas that seem to have no data are asked again first,
//!    and so are nodes without slots, which may have become our replicas.
//! 4. A replica that is about to stop takes no part in a failover, and its flags say so. Its last snapshot may have begun, and
//!    would lack the last writes of its primary.
//! 5. A replica that has stopped before its primary may also start before it, and then waits for it (`behind.rs`).
//!
//! A primary also asks for a successor after a restart (`came_back.rs`), and when its disk is sick (`sick_primary.rs`).

use super::best_copy;
use super::manual_failover::ManualFailover;
use crate::machine::{Cluster, TICK_MS};
use crate::membership::nodes::{Health, Node, NodeKey};
use crate::sync::SyncCommit;
use crate::wire::codec::Body;
use crate::{LogLevel, Output};
use std::collections::BTreeSet;

/// Ticks between two requests: as many as a manual failover may take.
pub(super) const ASK_EVERY: u64 = 50;
/// How many ticks a link to a replica may take to come back.
const RECONNECTION: u64 = 3;
/// For how many ticks a replica may tell that it has data after all (rule 3).
const FRESH_NEWS: u64 = 10;
/// How many ticks a voter has to answer a ping, and a promotion of this node to end.
const PATIENCE: u64 = 20;

/// The search of a node that is about to stop.
#[derive(Debug)]
pub(crate) struct Succession {
    /// The tick at which the search began.
    began_at: u64,
    /// When the voters were pinged.
    pinged_ms: u64,
    ask_at: u64,
    /// The replica that was asked last.
    asked: Option<NodeKey>,
    refused: BTreeSet<NodeKey>,
    /// The last tick in which a hand-over could succeed.
    possible_at: u64,
}

impl Cluster {
    /// Notes that this node will stop soon, and so must not be promoted (rule 4). Call it before the last snapshot begins.
    pub fn handle_stopping(&mut self, now_ms: u64) {
        // A primary that hands over will be such a replica, too.
        if self.me().replica_of().is_none_or(|primary| self.view().is_linked(primary)) {
            self.behind.note_stop();
        }
        if !std::mem::replace(&mut self.is_stopping, true) && self.is_replica() && !self.is_being_promoted() {
            self.end_manual_failover();
            self.tell_flags(now_ms);
            self.todo.save();
        }
        self.tell_report();
        self.finish_turn(now_ms);
    }

    /// Notes that this node is to stop when it does not have the last current copy of its shard (`last_copy.rs`), or that this has ended.
    pub fn keep_last_copy(&mut self, now_ms: u64, keeps: bool) {
        if keeps {
            for key in self.step(|parts, cx| parts.last_copy.begin(cx)) {
                self.ping(now_ms, key);
            }
        } else {
            self.last_copy.end();
        }
        self.tell_report();
        self.finish_turn(now_ms);
    }

    /// Returns what this node waits for, if [`Cluster::keep_last_copy`] keeps it from stopping.
    pub fn stop_waits_for(&self) -> Option<&'static str> {
        let view = self.view();
        self.last_copy.waits_for(&view, &self.reports, self.stale.is_stale(&view, &self.reports))
    }

    /// After [`Cluster::keep_last_copy`]: returns whether to call [`Cluster::hand_over`] now. If the stop still waits for something at
    /// the end of that, call [`Cluster::stay`], and go on asking here.
    pub fn poll_stop(&mut self) -> bool {
        self.last_copy.is_leaving()
            && self.step(|parts, cx| {
                parts.last_copy.poll_attempt(cx, parts.reports, parts.stale.is_stale(cx, parts.reports))
            })
    }

    /// Asks a replica to take over, because this node will stop soon. Returns whether there is a replica that might.
    /// The handover is done when [`Cluster::leads`] returns `false`.
    pub fn hand_over(&mut self, now_ms: u64) -> bool {
        // In this order, a leader in sync commit knows why the member wants to leave.
        self.handle_stopping(now_ms);
        self.step(|parts, cx| parts.sync.note_stop(cx, true));
        let has_replica = self.successor().is_some() || self.possible_replicas(now_ms).next().is_some();
        // A node that came back asks by itself, and must not begin to serve.
        let searches = (self.leads() && has_replica || self.is_being_promoted())
            && !self.settings.no_failover
            && !self.came_back();
        if searches {
            self.succession = Some(Succession {
                began_at: self.ticks,
                pinged_ms: now_ms,
                ask_at: self.ticks,
                asked: None,
                refused: BTreeSet::new(),
                possible_at: self.ticks,
            });
            let voters = self.others().filter(|(_, node)| node.is_voter());
            for voter in voters.map(|(key, _)| key).collect::<Vec<_>>() {
                self.ping(now_ms, voter);
            }
            self.seek_successor(now_ms);
        }
        self.finish_turn(now_ms);
        searches
    }

    /// Ends what [`Cluster::hand_over`] or [`Cluster::handle_stopping`] began, because this node does not stop. A replica that was
    /// asked may still take over.
    pub fn stay(&mut self, now_ms: u64) {
        self.step(|parts, cx| parts.sync.note_stop(cx, false));
        self.step(|parts, cx| parts.last_copy.note_failure(cx));
        self.succession = None;
        if std::mem::take(&mut self.is_stopping) {
            self.tell_flags(now_ms);
        }
        self.finish_turn(now_ms);
    }

    /// Returns whether this node, which is about to stop, still waits for a successor. If it no longer waits and still
    /// leads, there is none.
    pub fn awaits_successor(&self) -> bool {
        self.succession.is_some()
    }

    /// Tells whether the disk has blocked this node for a node timeout (`sick_primary.rs`). Call this before each tick.
    pub fn set_disk_blocked(&mut self, is_blocked: bool) {
        self.sick_primary.set_wanted(is_blocked && self.leads());
    }

    /// Notes that the replica at this address did not accept the command of an `AskFailover`.
    pub fn handle_failover_refused(&mut self, now_ms: u64, ip: &str, port: u16) {
        let is_there = |node: &Node| node.ip == ip && self.settings.asking_port(node) == port;
        let key = self.nodes.replicas_of(self.myself).find(|(_, node)| is_there(node)).map(|(key, _)| key);
        if let Some(key) = key.filter(|&key| self.sick_primary.has_asked(key) || self.came_back()) {
            self.send_past_disk(key, Body::ManualFailoverStart);
        }
        if let (Some(key), Some(search)) = (key, &mut self.succession) {
            search.refused.insert(key);
            self.seek_successor(now_ms);
        }
        self.finish_turn(now_ms);
    }

    /// Returns whether this node is a primary with slots.
    pub fn leads(&self) -> bool {
        self.me().owns_slots()
    }

    /// Asks a replica to take over if it is time to, and ends the search when it is over. Called at each tick.
    pub(crate) fn seek_successor(&mut self, now_ms: u64) {
        if self.came_back() {
            self.tick_comeback();
        } else if self.awaits_successor() {
            self.seek_before_stop(now_ms);
        } else if !self.is_stopping && !matches!(self.manual, ManualFailover::Granted { .. }) {
            self.step(|parts, cx| parts.sick_primary.tick(cx, parts.sync));
        }
    }

    /// Takes the next step of the search before a stop (rules 2 and 3).
    fn seek_before_stop(&mut self, now_ms: u64) {
        let Some(search) = &self.succession else { return };
        let (ticks, age) = (self.ticks, self.ticks - search.began_at);
        let is_promoted = self.is_being_promoted() && age < PATIENCE;
        if !self.leads() && !is_promoted {
            self.succession = None;
            return;
        }
        let successor = self.successor().filter(|&key| self.view().is_linked(key));
        let unsure: Vec<NodeKey> = self
            .possible_replicas(search.pinged_ms)
            .filter(|_| successor.is_none() && age < FRESH_NEWS)
            .collect();
        let has_votes = self.reaches_majority(search);
        let is_possible = is_promoted || has_votes && (successor.is_some() || !unsure.is_empty());
        let is_gone = search.asked.is_some_and(|asked| self.listening_replicas().all(|key| key != asked));
        let next = successor.filter(|_| has_votes && (is_gone || ticks >= search.ask_at));
        let is_late = search.asked.is_some() && age * TICK_MS * 2 >= self.settings.shutdown_timeout_ms;
        let obstacle = match () {
            () if next.is_some() && is_late => Some("No replica has taken over in time"),
            () if is_possible || ticks <= search.possible_at + RECONNECTION => None,
            () if has_votes => Some("No replica is left that could take over"),
            () => Some("Too few primaries are left to elect a replica"),
        };
        if let Some(obstacle) = obstacle {
            let outcome = self.stop_waits_for().map_or("stops without a successor", |_| "goes on");
            self.log(LogLevel::Warning, format!("{obstacle}: this node {outcome}."));
            self.succession = None;
            return;
        }
        let Some(search) = &mut self.succession else { return };
        if is_possible {
            search.possible_at = ticks;
        }
        if let Some(next) = next {
            (search.asked, search.ask_at) = (Some(next), ticks + ASK_EVERY);
            let node = &self.nodes[next];
            let (label, ip, port) = (node.label(), node.ip.clone(), self.settings.asking_port(node));
            self.log(
                LogLevel::Warning,
                format!("Asking replica {label} to take over before this node stops"),
            );
            self.stage(Output::AskFailover { ip, port, force: false });
        }
        for key in unsure {
            if !self.nodes[key].in_handshake {
                self.ping(now_ms, key);
            }
        }
    }

    /// Returns whether a replica can count on enough voters: this node, and those with a link that answer.
    fn reaches_majority(&self, search: &Succession) -> bool {
        let answers = |node: &Node| {
            self.ticks < search.began_at + PATIENCE || node.data_received_ms >= search.pinged_ms
        };
        let view = self.view();
        view.has_quorum(|key, node| key == self.myself || view.is_linked(key) && answers(node))
    }

    /// Returns the replicas with a link that are willing to take over, whatever data they have.
    fn listening_replicas(&self) -> impl Iterator<Item = NodeKey> + use<'_> {
        let willing = self.nodes.replicas_of(self.myself).filter(|(_, node)| !node.no_failover);
        willing.map(|(key, _)| key).filter(|&key| self.view().is_linked(key) && !self.has_refused(key))
    }

    /// Returns the nodes that may turn out to be replicas with data (rule 3): our replicas, and nodes without a part that have
    /// said nothing since this time.
    fn possible_replicas(&self, since_ms: u64) -> impl Iterator<Item = NodeKey> + use<'_> {
        let is_unsure = move |&(key, node): &(NodeKey, &Node)| {
            let is_there = node.in_handshake || self.view().is_linked(key);
            is_there
                && !node.owns_slots()
                && !node.is_witness
                && node.replica_of().is_none()
                && node.data_received_ms <= since_ms
        };
        self.listening_replicas().chain(self.nodes.iter().filter(is_unsure).map(|(key, _)| key))
    }

    fn has_refused(&self, replica: NodeKey) -> bool {
        matches!(&self.succession, Some(search) if search.refused.contains(&replica))
            || self.stopped.has(&self.nodes[replica])
    }

    /// Tells our flags to our primary and its other replicas, if this node is a replica.
    pub(crate) fn tell_flags(&mut self, now_ms: u64) {
        if let Some(primary) = self.me().replica_of() {
            self.broadcast_pong(now_ms, |key, node| key == primary || node.replica_of() == Some(primary));
        }
    }

    /// Returns the replica with the best copy. Replicas to which we have a link come first.
    fn successor(&self) -> Option<NodeKey> {
        let is_able = |&(key, node): &(NodeKey, &Node)| {
            may_be_asked(node, &self.sync) && (node.offset > 0 || self.sync.is_on()) && !self.has_refused(key)
        };
        let able = || self.nodes.replicas_of(self.myself).filter(is_able);
        best_copy::best_for_hand_over(able().filter(|&(key, _)| self.view().is_linked(key)))
            .or_else(|| best_copy::best_for_hand_over(able()))
    }
}

/// Returns whether a replica is up, has spoken to this process, and is allowed to take over.
pub(super) fn may_be_asked(replica: &Node, sync: &SyncCommit) -> bool {
    replica.health == Health::Online
        && replica.has_told_shard
        && !replica.no_failover
        && sync.may_succeed(replica.id)
}
