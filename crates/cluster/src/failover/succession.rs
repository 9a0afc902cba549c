//! A primary that wants a replica to take its place: it is about to stop, or it has come back without its latest data.
//!
//! ```text
//!     about to stop    CLUSTER FAILOVER --------> replica: manual failover, no write is lost
//!     came back        CLUSTER FAILOVER FORCE --> replica: is elected, and keeps the data that only it has
//! ```
//!
//! The bus has no message by which a primary could ask to be replaced, and replicas that run Redis would not know a new
//! one. So we ask as an operator would: with CLUSTER FAILOVER, on the replica's client port. If that is refused, a node that came back
//! sends MFSTART, which only Ringslot understands from a primary.
//!
//! 1. A primary that came back serves no client and lets no replica synchronise while a replica may have more data: a
//!    full synchronisation would delete the last copy of it. This ends when another node has taken its place, when every
//!    live replica has told that it has no more data, or by CLUSTER FAILOVER TAKEOVER on this node. It asks no replica while
//!    one with a better copy may yet answer. Silent replicas get a node timeout for that, unless the AOF has every write.
//!    They get longer while other nodes reach them, or while they load their data.
//! 2. A replica with `cluster-replica-no-failover` is not asked. A primary with it asks no replica before it stops.
//! 3. Time is counted in ticks: clocks are often set when machines start, and a jump of the clock must not cost data.
//! 4. The replicas that we had when we stopped need not be the ones with the data now. The primary that we replaced may
//!    have learnt of that only a moment ago, and come with its old copy. So other nodes get time to tell us that they
//!    are our replicas.
//! 5. A primary that is about to stop waits only while a hand-over can succeed: it has links to a replica that has data and
//!    has not refused, and to a majority of the voters. Its last snapshot comes afterwards, and whoever stops it may lose
//!    patience. So no attempt begins in the second half of `shutdown-timeout`, which the shell enforces.
//! 6. What the bus has last told of a replica may be seconds old. So replicas that seem to have no data are asked again first,
//!    and so are nodes without slots, which may have become our replicas.
//! 7. A replica that is about to stop takes no part in a failover, and its flags say so. Its last snapshot may have begun, and
//!    would lack the last writes of its primary.
//! 8. A replica that has stopped before its primary may also start before it. So it gives the primary, which has the newer
//!    data, ten node timeouts to come back. It does not wait for ever, because the primary's disk may be lost, unless
//!    `cluster-stale-failover` is off.
//! 9. With sync commit, rule 1 holds for the members of the in-sync set: a copy cannot always tell that its files are old or cut.
//!    A primary that is no member leaves the shard to the record.
//! 10. Without fast failover, a primary that is back within the node timeout would still lead. So if it has been replaced, it
//!     counts as a replica that has lost its link at the crash, and may stand, unless it has heard its successor serve.
//!
//! `election.rs` has what a replica does when a primary without data lets it synchronise.

use super::manual_failover::ManualFailover;
use super::{best_copy, stale};
use crate::machine::{Cluster, TICK_MS};
use crate::membership::health::WRITABLE_DELAY_MS;
use crate::membership::nodes::{Node, NodeKey};
use crate::wire::codec::Body;
use crate::{LogLevel, Output};
use canary::{is_planted, Bug};
use std::collections::BTreeSet;

/// Ticks between two requests: as many as a manual failover may take.
const ASK_EVERY: u64 = 50;
/// Ticks between two lines in the log while a node that came back has no replica to ask.
const REMIND_EVERY: u64 = 200;
/// For how many ticks other nodes may tell us that they are our replicas. This costs nothing, because no primary serves
/// earlier.
const INTRODUCTIONS: u64 = WRITABLE_DELAY_MS / TICK_MS;
/// How many ticks a link to a replica may take to come back.
const RECONNECTION: u64 = 3;
/// For how many ticks a replica may tell that it has data after all (rule 6).
const FRESH_NEWS: u64 = 10;
/// How many ticks a voter has to answer a ping, and a promotion of this node to end.
const PATIENCE: u64 = 20;
/// For how many node timeouts a replica that has stopped first leaves the shard to its primary (rule 8).
const PRIMARY_MAY_START: u64 = 10;
/// For how many node timeouts a primary that came back waits for a replica that loads, or that only other nodes reach (rule 1).
const LINK_MAY_HEAL: u64 = 4;
/// The same if it has no data of its shard. There is a limit because a proxy before a dead node looks like a node that loads.
const ONLY_COPY_MAY_LOAD: u64 = 40;

#[derive(Debug, Default)]
pub(crate) enum Succession {
    #[default]
    Unwanted,
    /// This node has slots, and a replica may have more data. `offset` is what this node has loaded, if there was anything.
    /// `waited` counts the ticks with links to a majority of the voters, and `attempts` the requests to replicas.
    CameBack { ask_at: u64, offset: Option<u64>, waited: u64, attempts: usize },
    /// This node is about to stop.
    Leaving(Search),
}

/// The search of a node that is about to stop.
#[derive(Debug)]
pub(crate) struct Search {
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
    /// Tells up to which replication offset this node has stored data, or that it has none. Call it once, before the first
    /// routing version is applied.
    pub fn handle_loaded(&mut self, now_ms: u64, offset: Option<u64>) {
        let is_unchecked = self.sync.is_on() && is_planted(Bug::LeadsWithLess);
        if self.me().owns_slots() && !is_unchecked && self.nodes.iter().any(|(key, _)| key != self.myself) {
            self.succession = Succession::CameBack { ask_at: self.ticks, offset, waited: 0, attempts: 0 };
            self.stage(Output::RefuseReplicas(true));
        }
        if offset.is_none() {
            self.accept_empty_primary();
        }
        self.finish_turn(now_ms);
    }

    /// Tells when the data was last written that this node loads at its start (rule 10).
    pub fn handle_stored_at(&mut self, now_ms: u64, written_ms: u64) {
        // An idle primary writes only with its pings.
        let away_ms = now_ms.abs_diff(written_ms).saturating_sub(self.settings.ping_replica_period_ms);
        if self.leads() && self.settings.notices_crashes && away_ms <= self.settings.node_timeout_ms {
            self.replication_orders.led_until_ms = written_ms;
        }
    }

    /// Notes that this node will stop soon, and so must not be promoted (rule 7). Call it before the last snapshot begins.
    pub fn handle_stopping(&mut self, now_ms: u64) {
        // A primary that hands over will be such a replica, too.
        self.stopped_first |= self.me().replica_of().is_none_or(|primary| self.view().is_linked(primary));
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
        self.step(|parts, cx| parts.sync.note_stop(cx, true));
        self.handle_stopping(now_ms);
        let has_replica = self.successor().is_some() || self.possible_replicas(now_ms).next().is_some();
        // A node that came back asks by itself, and must not begin to serve.
        let searches = (self.leads() && has_replica || self.is_being_promoted())
            && !self.settings.no_failover
            && !self.came_back();
        if searches {
            self.succession = Succession::Leaving(Search {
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
        if self.awaits_successor() {
            self.end_succession();
        }
        if std::mem::take(&mut self.is_stopping) {
            self.tell_flags(now_ms);
        }
        self.finish_turn(now_ms);
    }

    /// Returns whether this node, which is about to stop, still waits for a successor. If it no longer waits and still
    /// leads, there is none.
    pub fn awaits_successor(&self) -> bool {
        matches!(self.succession, Succession::Leaving(_))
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
        if let (Some(key), Succession::Leaving(search)) = (key, &mut self.succession) {
            search.refused.insert(key);
            self.seek_successor(now_ms);
        }
        self.finish_turn(now_ms);
    }

    /// Returns whether this node is a primary with slots.
    pub fn leads(&self) -> bool {
        self.me().owns_slots()
    }

    /// Returns whether this node came back, perhaps without the latest data, and therefore serves no client (rule 1).
    pub(crate) fn came_back(&self) -> bool {
        matches!(self.succession, Succession::CameBack { .. })
    }

    /// Ends the wait of rule 8 when this node follows its primary again, or has waited long enough. Called at each tick.
    pub(crate) fn review_stopped_first(&mut self) {
        let has_waited =
            self.ticks * TICK_MS > self.settings.node_timeout_ms.saturating_mul(PRIMARY_MAY_START);
        let has_waited = has_waited && !stale::awaits_primary(&self.view(), self.myself);
        let is_over = has_waited || self.replication.is_linked || !self.is_replica();
        if self.stopped_first && !self.is_stopping && is_over {
            self.stopped_first = false;
            self.todo.save();
        }
    }

    /// Asks a replica to take over if it is time to, and ends the search when it is over. Called at each tick.
    pub(crate) fn seek_successor(&mut self, now_ms: u64) {
        let (ask_at, offset, waited, attempts) = match self.succession {
            Succession::Unwanted
                if self.is_stopping || matches!(self.manual, ManualFailover::Granted { .. }) =>
            {
                return
            }
            Succession::Unwanted => return self.step(|parts, cx| parts.sick_primary.tick(cx, parts.sync)),
            Succession::Leaving(_) => return self.seek_before_stop(now_ms),
            Succession::CameBack { ask_at, offset, waited, attempts } => (ask_at, offset, waited, attempts),
        };
        let view = self.view();
        let waited = waited + u64::from(view.has_quorum(|key, _| key == self.myself || view.is_linked(key)));
        self.succession = Succession::CameBack { ask_at, offset, waited, attempts };
        let may_be_outdone = self.ticks < INTRODUCTIONS || self.rivals_of(self.me(), waited).next().is_some();
        if !self.leads() || !may_be_outdone {
            return self.end_succession();
        }
        if self.ticks.is_multiple_of(REMIND_EVERY) && self.successor().is_none() {
            let text = "This node serves nobody, because a replica may have newer data and does not take over. Send that replica CLUSTER \
                        FAILOVER FORCE, or give its data up by CLUSTER FAILOVER TAKEOVER on this node.";
            self.log(LogLevel::Warning, text.to_owned());
        }
        // A replica that had failed before the restart is worth the wait only if no other has more data than this node.
        let is_best = |&key: &NodeKey| {
            self.sync.is_on()
                || self
                    .rivals_of(&self.nodes[key], waited)
                    .all(|node| node.has_failed() && !node.has_told_shard || node.no_failover)
        };
        let Some(successor) = self.successor().filter(|key| self.ticks >= ask_at && is_best(key)) else {
            return;
        };
        self.succession =
            Succession::CameBack { ask_at: self.ticks + ASK_EVERY, offset, waited, attempts: attempts + 1 };
        let successor = self.in_place_of(successor, waited, attempts);
        let label = self.nodes[successor].label();
        let text = match offset {
            None => format!(
                "This node came back without data, and its replica {label} has some: asking it to take over. CLUSTER \
                 FAILOVER TAKEOVER on this node makes it serve without."
            ),
            Some(_) => format!(
                "This node came back with older data than its replica {label}: asking it to take over. CLUSTER FAILOVER \
                 TAKEOVER on this node makes it serve what it has."
            ),
        };
        self.ask_to_take_over(successor, text);
    }

    /// Returns the replica that a node which came back asks after so many attempts have failed. The `best` one may not reach the
    /// voters, so equal copies take turns with it. In the end worse ones do, too.
    fn in_place_of(&self, best: NodeKey, waited: u64, attempts: usize) -> NodeKey {
        let takes_less = waited > self.view().timeout_ticks() * LINK_MAY_HEAL && !self.sync.is_on();
        let will_do = |&key: &NodeKey| {
            let node = &self.nodes[key];
            let is_good = takes_less || !best_copy::is_better(&self.nodes[best], node);
            key != best && is_good && best_copy::is_better(node, self.me()) && self.sync.may_succeed(node.id)
        };
        let turns: Vec<NodeKey> =
            [best].into_iter().chain(self.listening_replicas().filter(will_do)).collect();
        turns[attempts % turns.len()]
    }

    /// Takes the next step of the search before a stop (rules 5 and 6).
    fn seek_before_stop(&mut self, now_ms: u64) {
        let Succession::Leaving(search) = &self.succession else { return };
        let (ticks, age) = (self.ticks, self.ticks - search.began_at);
        let is_promoted = self.is_being_promoted() && age < PATIENCE;
        if !self.leads() && !is_promoted {
            return self.end_succession();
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
            return self.end_succession();
        }
        let Succession::Leaving(search) = &mut self.succession else { return };
        if is_possible {
            search.possible_at = ticks;
        }
        if let Some(next) = next {
            (search.asked, search.ask_at) = (Some(next), ticks + ASK_EVERY);
            let label = self.nodes[next].label();
            self.ask_to_take_over(
                next,
                format!("Asking replica {label} to take over before this node stops"),
            );
        }
        for key in unsure {
            if !self.nodes[key].in_handshake {
                self.ping(now_ms, key);
            }
        }
    }

    fn ask_to_take_over(&mut self, replica: NodeKey, text: String) {
        let node = &self.nodes[replica];
        let (ip, port) = (node.ip.clone(), self.settings.asking_port(node));
        self.log(LogLevel::Warning, text);
        self.stage(Output::AskFailover { ip, port, force: self.came_back() });
    }

    /// Returns whether a replica can count on enough voters: this node, and those with a link that answer.
    fn reaches_majority(&self, search: &Search) -> bool {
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

    /// Returns the nodes that may turn out to be replicas with data (rule 6): our replicas, and nodes without a part that have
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
        matches!(&self.succession, Succession::Leaving(search) if search.refused.contains(&replica))
    }

    /// Tells our flags to our primary and its other replicas, if this node is a replica.
    fn tell_flags(&mut self, now_ms: u64) {
        if let Some(primary) = self.me().replica_of() {
            self.broadcast_pong(now_ms, |key, node| key == primary || node.replica_of() == Some(primary));
        }
    }

    pub(crate) fn end_succession(&mut self) {
        if self.came_back() {
            self.stage(Output::RefuseReplicas(false));
            self.todo.state = true;
        }
        self.succession = Succession::Unwanted;
    }

    /// Returns the replica with the best copy among those that this process has heard from. If this node came back, only copies
    /// that are better than its own count. Otherwise replicas to which we have a link come first.
    fn successor(&self) -> Option<NodeKey> {
        let is_able = |&(key, node): &(NodeKey, &Node)| {
            !node.no_failover
                && !node.has_failed()
                && !node.is_suspected()
                && node.has_told_shard
                && (node.offset > 0 || self.sync.is_on() && !self.came_back())
                && self.sync.may_succeed(node.id)
                && !self.has_refused(key)
        };
        let able = || self.nodes.replicas_of(self.myself).filter(is_able);
        if let Succession::CameBack { waited, .. } = self.succession {
            let better =
                able().filter(|(_, node)| self.rivals_of(self.me(), waited).any(|rival| rival.id == node.id));
            return better
                .max_by(|(_, one), (_, other)| best_copy::precedence(one, other))
                .map(|(key, _)| key);
        }
        best_copy::best_for_hand_over(able().filter(|&(key, _)| self.view().is_linked(key)))
            .or_else(|| best_copy::best_for_hand_over(able()))
    }

    /// Returns the nodes that have a better copy than this one, or have not told yet and may still be alive. A primary
    /// without slots counts, too: it may be a replica that does not know it yet (rule 4).
    fn rivals_of<'a>(&'a self, holder: &'a Node, waited: u64) -> impl Iterator<Item = &'a Node> + use<'a> {
        let is_intact = !self.sync.is_on() && self.histories.is_intact(self.settings.aof_outlasts.as_deref());
        let awaits = waited * TICK_MS <= self.settings.node_timeout_ms && !is_intact;
        let timeout = self.settings.node_timeout_ms / TICK_MS;
        let timeouts = if self.histories.is_foreign() { ONLY_COPY_MAY_LOAD } else { LINK_MAY_HEAL };
        let awaits_link = waited <= timeout.saturating_mul(timeouts) && !is_intact;
        // Each node sends its gossip at least once in half a node timeout.
        let is_recent = move |tick: u64| self.ticks - tick <= timeout - timeout / 4;
        let others = self.nodes.iter().filter(|(key, _)| *key != self.myself).map(|(_, node)| node);
        others.filter(move |node| {
            let is_of_shard = node.shard == self.me().shard && !node.owns_slots();
            let is_awaited = awaits || awaits_link && node.seen_alive_at.is_some_and(is_recent);
            // A node that is back keeps its FAIL from nodes.conf for a moment after its first heartbeat.
            let is_better = best_copy::is_better(node, holder) && (!node.has_failed() || is_awaited);
            match (node.has_told_shard, node.replica_of()) {
                _ if self.sync.is_on() && !self.sync.may_succeed(node.id) => false,
                // A member that has just started may not know its offset yet.
                (has_told, _) if self.sync.is_on() && (!has_told || node.offset == 0) => awaits,
                // A sick replica may never manage to take over, so it gets as long as a silent one.
                (true, Some(primary)) if primary == self.myself => {
                    is_better && (!node.copy.is_sick || awaits || self.sync.is_on())
                }
                (true, _) => is_of_shard && is_better && is_awaited,
                // nodes.conf tells the health that this replica had at another time, so it does not count.
                (false, _) if is_of_shard => is_awaited,
                (false, primary) => primary.is_none() && !node.owns_slots() && awaits,
            }
        })
    }
}
