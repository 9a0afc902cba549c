//! The replicas that ask for votes, and whose turn it is when several primaries have failed.
//!
//! A voter has one vote in an epoch, whatever the shard. So candidates of different shards that ask at the same moment split the
//! votes. They take turns instead, in the order of their primaries' ids, which is a ring:
//!
//! ```text
//!     shard a   asks in epoch 8 . . . . wins
//!     shard b      hears that, asks in epoch 9 . . . . wins
//!     shard d         hears that, and leaves shard c a moment, which does not ask . . asks in epoch 10
//! ```
//!
//! Nobody waits for the outcome of another election, so a turn takes one save of nodes.conf. Safety does not depend on the turns.

use crate::NodeId;
use crate::membership::nodes::{Health, Node, NodeKey};
use crate::view::View;
use std::collections::BTreeMap;

/// For how many ticks after its last request for votes a replica may still win.
const CANDIDACY: u64 = 50;

#[derive(Debug, Default)]
pub(crate) struct Candidates {
    /// The tick and the epoch of each replica's last request.
    requests: BTreeMap<NodeKey, (u64, u64)>,
    /// The primary whose replica has had the last turn, and the time of that.
    last_turn: Option<(NodeId, u64)>,
}

impl Candidates {
    pub fn may_win(&self, key: NodeKey, ticks: u64) -> bool {
        self.requests.get(&key).is_some_and(|(tick, _)| ticks < tick + CANDIDACY)
    }

    /// Notes that a node has become a primary, so that its election is over.
    pub fn forget(&mut self, key: NodeKey) {
        self.requests.remove(&key);
    }

    /// Notes a request for votes. Returns whether it is the first one of that candidate in that epoch.
    pub fn note_request(&mut self, key: NodeKey, epoch: u64, ticks: u64) -> bool {
        self.requests.retain(|_, (tick, _)| ticks < *tick + CANDIDACY);
        self.requests.insert(key, (ticks, epoch)).is_none_or(|(_, before)| before != epoch)
    }

    /// Notes that a replica of this primary has asked in a new epoch.
    pub fn note_turn(&mut self, primary: NodeId, now_ms: u64) {
        self.last_turn = Some((primary, now_ms));
    }

    /// Returns how many other shards have their turn before that of this primary, and when the last turn was.
    pub fn turns_before(&self, cx: &View<'_>, primary: NodeKey) -> (u64, u64) {
        let place = |node: &Node| (self.last_turn.is_some_and(|(last, _)| node.id <= last), node.id);
        let may_ask =
            |(_, replica): (NodeKey, &Node)| replica.health == Health::Online && !replica.no_failover;
        let is_before = |&(key, node): &(NodeKey, &Node)| {
            node.has_failed()
                && node.owns_slots()
                && place(node) < place(&cx.nodes[primary])
                && cx.nodes.replicas_of(key).any(may_ask)
        };
        (cx.nodes.iter().filter(is_before).count() as u64, self.last_turn.map_or(0, |(_, at_ms)| at_ms))
    }
}
