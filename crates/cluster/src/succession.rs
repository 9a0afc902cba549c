//! A primary that wants a replica to take its place: it is about to stop, or it has come back without its latest data.
//!
//! ```text
//!     about to stop    CLUSTER FAILOVER --------> replica: manual failover, no write is lost
//!     came back        CLUSTER FAILOVER FORCE --> replica: is elected, and keeps the data that only it has
//! ```
//!
//! The bus has no message by which a primary could ask to be replaced, and replicas that run Redis would not know a new
//! one. So we ask as an operator would: with CLUSTER FAILOVER, on the replica's client port.
//!
//! 1. A primary that came back serves no client and lets no replica synchronise while a replica may have more data: a
//!    full synchronisation would delete the last copy of it. This ends when another node has taken its place, when every
//!    live replica has told that it has no more data, or by CLUSTER FAILOVER TAKEOVER on this node.
//! 2. A replica with `cluster-replica-no-failover` is not asked. A primary with it asks no replica before it stops.
//! 3. Time is counted in ticks: clocks are often set when machines start, and a jump of the clock must not cost data.
//! 4. The replicas that we had when we stopped need not be the ones with the data now. The primary that we replaced may
//!    have learnt of that only a moment ago, and come with its old copy. So other nodes get time to tell us that they
//!    are our replicas.
//! 5. A primary that is about to stop waits only for replicas that it can reach. A replica that stops as well closes
//!    its links, and one that refuses is not asked again. When none is left the wait ends. The shell limits it, too.
//!
//! `election.rs` has what a replica does when a primary without data lets it synchronise.

use crate::health::WRITABLE_DELAY_MS;
use crate::machine::Cluster;
use crate::nodes::{Node, NodeKey};
use crate::{LogLevel, Output};
use std::collections::BTreeSet;

/// Ticks between two requests: as many as a manual failover may take.
const ASK_EVERY: u64 = 50;
/// The length of a tick in milliseconds.
const TICK_MS: u64 = 100;
/// For how many ticks other nodes may tell us that they are our replicas. This costs nothing, because no primary serves
/// earlier.
const INTRODUCTIONS: u64 = WRITABLE_DELAY_MS / TICK_MS;
/// How many ticks a link to a replica may take to come back.
const RECONNECTION: u64 = 3;

#[derive(Debug, Default)]
pub(crate) enum Succession {
    #[default]
    Unwanted,
    /// This node has slots, and a replica may have more data. `offset` is what this node has loaded, if there was anything.
    CameBack { ask_at: u64, offset: Option<u64> },
    /// This node is about to stop.
    Leaving {
        ask_at: u64,
        /// The replica that was asked last.
        asked: Option<NodeKey>,
        refused: BTreeSet<NodeKey>,
        /// The last tick in which there was a link to a replica that could take over.
        linked_at: u64,
    },
}

impl Cluster {
    /// Tells up to which replication offset this node has stored data, or that it has none. Call it once, before the first
    /// routing version is applied.
    pub fn handle_loaded(&mut self, now_ms: u64, offset: Option<u64>) {
        if self.me().is_voter() && !self.sync.is_on() && self.nodes.iter().any(|(key, _)| key != self.myself)
        {
            self.succession = Succession::CameBack { ask_at: self.ticks, offset };
            self.stage(Output::RefuseReplicas(true));
        }
        if offset.is_none() {
            self.accept_empty_primary();
        }
        self.finish_turn(now_ms);
    }

    /// Asks a replica to take over, because this node will stop soon. Returns whether there is a replica that could.
    /// The handover is done when [`Cluster::leads`] returns `false`.
    pub fn hand_over(&mut self, now_ms: u64) -> bool {
        self.note_stop(true);
        let has_successor = self.leads() && !self.settings.no_failover && self.successor().is_some();
        if has_successor {
            self.succession = Succession::Leaving {
                ask_at: self.ticks,
                asked: None,
                refused: BTreeSet::new(),
                linked_at: self.ticks,
            };
            self.seek_successor();
        }
        self.finish_turn(now_ms);
        has_successor
    }

    /// Ends what [`Cluster::hand_over`] began, because this node does not stop. A replica that was asked may still take over.
    pub fn stay(&mut self) {
        self.note_stop(false);
        if self.awaits_successor() {
            self.end_succession();
        }
    }

    /// Returns whether this node, which is about to stop, still waits for a successor. If it no longer waits and still
    /// leads, there is none.
    pub fn awaits_successor(&self) -> bool {
        matches!(self.succession, Succession::Leaving { .. })
    }

    /// Notes that the replica at this address did not accept the command of an `AskFailover`.
    pub fn handle_failover_refused(&mut self, now_ms: u64, ip: &str, port: u16) {
        let is_there = |node: &Node| node.ip == ip && self.settings.asking_port(node) == port;
        let key = self.nodes.replicas_of(self.myself).find(|(_, node)| is_there(node)).map(|(key, _)| key);
        if let (Some(key), Succession::Leaving { refused, ask_at, .. }) = (key, &mut self.succession) {
            refused.insert(key);
            *ask_at = self.ticks;
            self.seek_successor();
        }
        self.finish_turn(now_ms);
    }

    /// Returns whether this node is a primary with slots.
    pub fn leads(&self) -> bool {
        self.me().is_voter()
    }

    /// Returns whether this node came back, perhaps without the latest data, and therefore serves no client (rule 1).
    pub(crate) fn came_back(&self) -> bool {
        matches!(self.succession, Succession::CameBack { .. })
    }

    /// Asks a replica to take over if it is time to, and ends the search when it is over. Called at each tick.
    pub(crate) fn seek_successor(&mut self) {
        let ticks = self.ticks;
        let (is_over, is_due) = match &self.succession {
            Succession::Unwanted => return,
            Succession::CameBack { ask_at, offset } => {
                (!self.may_a_replica_have_more(offset.unwrap_or(0)), ticks >= *ask_at)
            }
            Succession::Leaving { ask_at, asked, linked_at, .. } => {
                let is_gone = asked.is_some_and(|asked| !self.is_linked(asked));
                (ticks > linked_at + RECONNECTION, is_gone || ticks >= *ask_at)
            }
        };
        if !self.leads() || is_over {
            if self.leads() && self.awaits_successor() {
                let text = "No replica is left that could take over: this node stops without a successor.";
                self.log(LogLevel::Warning, text.to_owned());
            }
            return self.end_succession();
        }
        let mut successor = self.successor();
        let is_linked = successor.is_some_and(|key| self.is_linked(key));
        if let Succession::Leaving { linked_at, .. } = &mut self.succession {
            match is_linked {
                true => *linked_at = ticks,
                false => successor = None,
            }
        }
        let Some(successor) = successor.filter(|_| is_due) else { return };
        let came_back = self.came_back();
        if let Succession::CameBack { ask_at, .. } | Succession::Leaving { ask_at, .. } = &mut self.succession
        {
            *ask_at = ticks + ASK_EVERY;
        }
        if let Succession::Leaving { asked, .. } = &mut self.succession {
            *asked = Some(successor);
        }
        let node = &self.nodes[successor];
        let (label, ip, port) = (node.label(), node.ip.clone(), self.settings.asking_port(node));
        let text = match &self.succession {
            Succession::CameBack { offset: None, .. } => format!(
                "This node came back without data, and its replica {label} has some: asking it to take over. CLUSTER \
                 FAILOVER TAKEOVER on this node makes it serve without."
            ),
            Succession::CameBack { .. } => format!(
                "This node came back with older data than its replica {label}: asking it to take over. CLUSTER FAILOVER \
                 TAKEOVER on this node makes it serve what it has."
            ),
            _ => format!("Asking replica {label} to take over before this node stops"),
        };
        self.log(LogLevel::Warning, text);
        self.stage(Output::AskFailover { ip, port, force: came_back });
    }

    pub(crate) fn end_succession(&mut self) {
        if self.came_back() {
            self.stage(Output::RefuseReplicas(false));
            self.todo.state = true;
        }
        self.succession = Succession::Unwanted;
    }

    /// Returns the replica with the most data among those that this process has heard from. If this node is about to
    /// stop, replicas to which we have a link come first. If it came back, only replicas with more data count.
    fn successor(&self) -> Option<NodeKey> {
        let least = match self.succession {
            Succession::CameBack { offset, .. } => offset.unwrap_or(0),
            _ => 0,
        };
        let is_able = |node: &Node| {
            !node.no_failover
                && !node.has_failed()
                && !node.is_suspected()
                && node.data_received_ms > 0
                && (node.offset > least || self.sync.is_on())
                && self.sync.may_succeed(node.id)
        };
        let has_refused = |key: &NodeKey| match &self.succession {
            Succession::Leaving { refused, .. } => refused.contains(key),
            _ => false,
        };
        let replicas = self.nodes.replicas_of(self.myself);
        let able = replicas.filter(|(key, node)| is_able(node) && !has_refused(key));
        let worth = |&(key, node): &(NodeKey, &Node)| {
            let is_there = !self.awaits_successor() || self.is_linked(key);
            (is_there, node.offset, std::cmp::Reverse(node.id))
        };
        able.max_by_key(worth).map(|(key, _)| key)
    }

    /// Returns whether some replica has data beyond this offset, or has not told yet and may still be alive. A primary
    /// without slots counts, too: it may be a replica that does not know it yet (rule 4).
    fn may_a_replica_have_more(&self, offset: u64) -> bool {
        let awaits = self.ticks * TICK_MS <= self.settings.node_timeout_ms;
        let mut others = self.nodes.iter().filter(|(key, _)| *key != self.myself);
        self.ticks < INTRODUCTIONS
            || others.any(|(_, node)| match (node.data_received_ms > 0, node.replica_of()) {
                (true, Some(primary)) => primary == self.myself && node.offset > offset && !node.has_failed(),
                (true, None) => false,
                // nodes.conf tells the health that this replica had at another time, so it does not count.
                (false, Some(primary)) => primary == self.myself && awaits,
                (false, None) => !node.is_voter() && awaits,
            })
    }
}
