//! A primary that has restarted, and may lack data that a replica has.
//!
//! ```text
//!     start --> serves nobody --no replica has a better copy--> serves
//!                     '--CLUSTER FAILOVER FORCE--> the replica is elected, and this node follows it
//! ```
//!
//! If the replica refuses the command, it gets MFSTART, which only Ringslot understands from a primary.
//!
//! 1. The primary serves no client and lets no replica synchronise while a replica may have more data: a full sync would delete the
//!    last copy of that. CLUSTER FAILOVER TAKEOVER on this node ends the wait.
//! 2. No replica is asked while one with a better copy may yet answer. Silent replicas get a node timeout for that, unless the AOF
//!    has every write. They get longer while other nodes reach them, or while they load their data.
//! 3. A replica with `cluster-replica-no-failover` is not asked. A primary that has data of its shard serves in spite of it, as in
//!    Redis, and the replica puts its files aside. An empty primary waits for the operator, and so does one with
//!    `cluster-stale-failover no`.
//! 4. Time is counted in ticks: clocks are often set when machines start, and a jump of the clock must not cost data.
//! 5. nodes.conf need not list all replicas. The primary that this node has replaced may have learnt of that only a moment ago, and
//!    come with its old copy. So other nodes get time to tell that they are our replicas.
//! 6. With sync commit, rule 1 holds for the members of the in-sync set: a copy cannot always tell that its files are old or cut.
//!    That is only a safeguard, so the wait has an end. A primary that is no member leaves the shard to the record.
//! 7. The wait lasts while a replica is winning an election, and no key expires during it. So if this node has been replaced, its
//!    history is still a part of its successor's.
//!
//! `election.rs` has what a replica does when a primary without data lets it synchronise, and `behind.rs` what a former primary does
//! when its successor fails.

use super::best_copy;
use super::histories::Histories;
use super::rotation::Rotation;
use super::succession::{ASK_EVERY, may_be_asked};
use crate::machine::{Cluster, TICK_MS};
use crate::membership::health::WRITABLE_DELAY_MS;
use crate::membership::nodes::{Node, NodeKey};
use crate::step::{Step, View};
use crate::sync::SyncCommit;
use crate::{LogLevel, Output};
use canary::{Bug, is_planted};

/// Ticks between two lines in the log while a node that came back has no replica to ask.
const REMIND_EVERY: u64 = 200;
/// For how many ticks other nodes may tell us that they are our replicas. This costs nothing, because no primary serves
/// earlier.
const INTRODUCTIONS: u64 = WRITABLE_DELAY_MS / TICK_MS;
/// For how many node timeouts a primary that came back waits for a replica that loads, or that only other nodes reach (rule 2).
const LINK_MAY_HEAL: u64 = 4;
/// The same if it has no data of its shard. There is a limit because a proxy before a dead node looks like a node that loads.
const ONLY_COPY_MAY_LOAD: u64 = 40;

/// The wait of rule 1.
#[derive(Debug)]
pub(crate) struct CameBack {
    loaded: Option<u64>,
    /// The ticks in which this node had links to a majority of the voters.
    waited: u64,
    rotation: Rotation,
}

impl CameBack {
    /// Returns the offset of the data that this node has loaded, or `None` if there was no data.
    pub fn loaded(&self) -> Option<u64> {
        self.loaded
    }

    /// Asks a replica to take over if it is time to. Returns whether the wait goes on.
    fn tick(&mut self, cx: &mut Step<'_>, sync: &SyncCommit, histories: &Histories) -> bool {
        self.waited += u64::from(cx.has_quorum(|key, _| key == cx.myself || cx.is_linked(key)));
        let rivals = self.rivals_of(cx, sync, histories, cx.me());
        if !cx.me().owns_slots() {
            return false;
        }
        if cx.ticks >= INTRODUCTIONS && rivals.is_empty() {
            if !sync.is_on() && cx.may_have_successor() && self.waited <= cx.slow_election_ticks() {
                return true;
            }
            warn_of_newer_copies(cx);
            return false;
        }
        let able = cx
            .replicas()
            .filter(|(key, node)| rivals.contains(key) && node.offset > 0 && may_be_asked(node, sync));
        let Some((best, holder)) = able.max_by(|(_, one), (_, other)| best_copy::precedence(one, other))
        else {
            if cx.ticks.is_multiple_of(REMIND_EVERY) {
                let text = "This node serves nobody, because a replica may have newer data and does not take over. Send that replica \
                            CLUSTER FAILOVER FORCE, or give its data up by CLUSTER FAILOVER TAKEOVER on this node.";
                cx.log(LogLevel::Warning, text.to_owned());
            }
            return true;
        };
        // A replica that had failed before the restart is worth the wait only if no other has more data than this node.
        let is_passed_over = |key: NodeKey| {
            let node = &cx.nodes[key];
            node.has_failed() && !node.has_told_shard || node.no_failover
        };
        let is_best =
            sync.is_on() || self.rivals_of(cx, sync, histories, holder).into_iter().all(is_passed_over);
        if is_best && self.rotation.is_due(cx.ticks) {
            let replica = self.next_turn(cx, sync, best);
            self.ask(cx, replica);
        }
        true
    }

    /// Returns the replica to ask. The `best` one may not reach the voters, so equal copies take turns with it. In the end worse
    /// ones do, too.
    fn next_turn(&mut self, cx: &View<'_>, sync: &SyncCommit, best: NodeKey) -> NodeKey {
        let takes_less = self.waited > cx.timeout_ticks() * LINK_MAY_HEAL && !sync.is_on();
        let will_do = |&(key, node): &(NodeKey, &Node)| {
            let is_good = takes_less || !best_copy::is_better(&cx.nodes[best], node);
            is_good && best_copy::is_better(node, cx.me()) && cx.is_linked(key) && may_be_asked(node, sync)
        };
        let mut turns = [best].into_iter().chain(cx.replicas().filter(will_do).map(|(key, _)| key));
        turns.find(|key| !self.rotation.asked().contains(key)).unwrap_or_else(|| {
            self.rotation.end_round(cx.ticks);
            best
        })
    }

    fn ask(&mut self, cx: &mut Step<'_>, replica: NodeKey) {
        let label = cx.nodes[replica].label();
        let text = match self.loaded {
            None => format!(
                "This node came back without data, and its replica {label} has some: asking it to take over. CLUSTER \
                 FAILOVER TAKEOVER on this node makes it serve without."
            ),
            Some(_) => format!(
                "This node came back with older data than its replica {label}: asking it to take over. CLUSTER FAILOVER \
                 TAKEOVER on this node makes it serve what it has."
            ),
        };
        self.rotation.ask(cx, replica, true, ASK_EVERY, text);
    }

    /// Returns the nodes that have a better copy than the `holder`, or have not told yet and may still be alive. A primary
    /// without slots counts, too: it may be a replica that does not know it yet (rule 5).
    fn rivals_of(
        &self,
        cx: &View<'_>,
        sync: &SyncCommit,
        histories: &Histories,
        holder: &Node,
    ) -> Vec<NodeKey> {
        let is_intact = !sync.is_on() && histories.is_intact(cx.settings.aof_outlasts.as_deref());
        let timeout = cx.settings.node_timeout_ms / TICK_MS;
        let awaits = self.waited <= timeout && !is_intact;
        let timeouts = if histories.is_foreign() { ONLY_COPY_MAY_LOAD } else { LINK_MAY_HEAL };
        let awaits_link = self.waited <= timeout.saturating_mul(timeouts) && !is_intact;
        // Each node sends its gossip at least once in half a node timeout.
        let is_recent = |tick: u64| cx.ticks - tick <= timeout - timeout / 4;
        let may_serve_older = !histories.is_foreign() && cx.settings.allows_stale_failover;
        let is_rival = |node: &Node| {
            let is_of_shard = node.shard == cx.me().shard && !node.owns_slots();
            let is_awaited = awaits || awaits_link && node.seen_alive_at.is_some_and(is_recent);
            // A node that is back keeps its FAIL from nodes.conf for a moment after its first heartbeat.
            let is_better = best_copy::is_better(node, holder) && (!node.has_failed() || is_awaited);
            match (node.has_told_shard, node.replica_of()) {
                _ if sync.is_on() && !sync.may_succeed(node.id) => false,
                // A member that has just started may not know its offset yet.
                (has_told, _) if sync.is_on() && (!has_told || node.offset == 0) => awaits,
                // This node is a member, so what another one has beyond its copy was never acknowledged (rule 6).
                (true, _) if sync.is_on() => {
                    let is_able = !node.copy.is_sick && !node.copy.never_stands;
                    let is_under_way = node.copy.is_taking_over && !node.is_suspected() && !node.has_failed();
                    is_of_shard && is_better && (awaits || awaits_link && is_able || is_under_way)
                }
                (true, _) if node.copy.never_stands && may_serve_older => false,
                // A sick replica may never manage to take over, so its time is limited, too. A sound sibling waits less for it.
                (true, Some(primary)) if primary == cx.myself => {
                    is_better && (!node.copy.is_sick || awaits || awaits_link && holder.id == cx.my_id())
                }
                (true, _) => is_of_shard && is_better && is_awaited,
                // nodes.conf tells the health that this replica had at another time, so it does not count.
                (false, _) if is_of_shard => is_awaited,
                (false, primary) => primary.is_none() && !node.owns_slots() && awaits,
            }
        };
        cx.nodes
            .iter()
            .filter(|&(key, node)| key != cx.myself && is_rival(node))
            .map(|(key, _)| key)
            .collect()
    }
}

/// Logs the replicas whose newer data this node gives up by serving.
fn warn_of_newer_copies(cx: &mut Step<'_>) {
    let myself = cx.me();
    for (_, replica) in cx.replicas().filter(|(_, node)| best_copy::is_better(node, myself)) {
        let label = replica.label();
        let text =
            format!("This node serves older data than its replica {label} has, which cannot take over.");
        cx.log(LogLevel::Warning, text);
    }
}

impl Cluster {
    /// Tells up to which replication offset this node has stored data, or that it has none. Call it once, before the first
    /// routing version is applied.
    pub fn handle_loaded(&mut self, now_ms: u64, offset: Option<u64>) {
        self.own_load.has_files = offset.is_some();
        let is_unchecked = self.sync.is_on() && is_planted(Bug::LeadsWithLess);
        if self.me().owns_slots() && !is_unchecked && self.nodes.iter().any(|(key, _)| key != self.myself) {
            self.comeback = Some(CameBack { loaded: offset, waited: 0, rotation: Rotation::default() });
            self.stage(Output::RefuseReplicas(true));
            self.todo.routing = true;
            self.locate_copy();
        }
        if offset.is_none() {
            self.accept_empty_primary();
        }
        self.finish_turn(now_ms);
    }

    /// Tells when the data was last written that this node loads at its start.
    pub fn handle_stored_at(&mut self, written_ms: u64) {
        if self.leads() {
            self.behind.note_stored(written_ms);
        }
    }

    /// Returns whether this node came back, perhaps without the latest data, and therefore serves no client (rule 1).
    pub(crate) fn came_back(&self) -> bool {
        self.comeback.is_some()
    }

    pub(super) fn tick_comeback(&mut self) {
        if !self
            .step(|parts, cx| parts.comeback.is_some_and(|wait| wait.tick(cx, parts.sync, parts.histories)))
        {
            self.end_comeback();
        }
    }

    /// Ends the wait of rule 1.
    pub(crate) fn end_comeback(&mut self) {
        self.comeback = None;
        self.stage(Output::RefuseReplicas(false));
        self.todo.state = true;
        self.todo.routing = true;
    }
}
