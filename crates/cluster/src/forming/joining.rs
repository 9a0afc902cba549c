//! A later node finds its place in a cluster, and the cluster forgets the node that it replaces.
//!
//! 1. A node joins when all slots are served, and what it sees of the cluster has not changed for a second. Of several, the one with
//!    the smallest name is first, so that they do not all choose the same shard.
//! 2. While there are fewer shards than `cluster-shards` and none lacks a replica, that node founds a shard (`growth.rs`).
//! 3. Each node forgets a dead one by itself, and tells no other. A node that was forgotten by mistake sends MEET again.

use super::status::Stage;
use super::SECOND;
use crate::codec::Body;
use crate::machine::Cluster;
use crate::nodes::{Node, NodeKey};
use crate::{ClusterState, LogLevel, NodeId};
use slot::SLOT_COUNT;

/// How many forgotten nodes are remembered.
const MAX_FORGOTTEN: usize = 256;
/// After how many node timeouts a node counts as dead that only this node suspects. The others may have forgotten it.
const DEAD_TIMEOUTS: u64 = 3;
/// How long a node that answers may take to link back before it gets a MEET, milliseconds.
const LINK_BACK_MS: u64 = 2_000;

/// For how many ticks a node that could found a shard waits for a replica that is down, before it takes that one's place.
const RETURN_TICKS: u64 = 30 * SECOND;

/// For each node that answers: its name, its primary, and whether it waits.
pub(super) type Picture = Vec<(NodeId, Option<NodeKey>, bool)>;

impl Cluster {
    /// Becomes a replica of the shard with the fewest, or founds a shard, if it is time to (rule 1). Returns what this node waits for.
    pub(super) fn join(&mut self) -> Option<String> {
        if self.seeks_cluster() {
            return Some("an answer from its cluster".to_owned());
        }
        let served = self.served_slots();
        if served < SLOT_COUNT && self.state() != ClusterState::Ok {
            return Some(format!("all slots to be served, and {} are not", SLOT_COUNT - served));
        }
        let shards = self.others().filter(|&(key, node)| node.owns_slots() && self.answers(key));
        let Some((primary, _)) = shards.min_by_key(|&(key, node)| (self.rank_of_shard(key), node.id)) else {
            return Some("an answer from a primary".to_owned());
        };
        let (size, wanted) = (self.size(), usize::from(self.settings.shards));
        let replicas = usize::from(self.settings.replicas);
        let (answering_replicas, known_replicas, ..) = self.rank_of_shard(primary);
        let founds = size < wanted && answering_replicas >= replicas;
        if founds && !self.may_found_shard() {
            return Some(format!("slots, as the cluster has {size} of {wanted} shards"));
        }
        self.forming.stage = Stage::Joining;
        let answering = || self.others().filter(|&(key, _)| self.answers(key));
        let is_ahead = |&(key, node): &(NodeKey, &Node)| {
            self.status_if_waiting(key).is_some_and(|status| {
                status.promised.is_some() || (status.stage == Stage::Joining && node.id < self.my_id())
            })
        };
        let ahead = answering().find(is_ahead).map(|(_, node)| node.id);
        let picture: Picture = answering()
            .map(|(key, node)| (node.id, node.replica_of(), self.status_if_waiting(key).is_some()))
            .collect();
        if self.forming.picture.0 != picture {
            self.forming.picture = (picture, self.ticks);
        }
        if let Some(id) = ahead {
            return Some(format!("node {id} to join first"));
        }
        if self.ticks <= self.forming.picture.1 + SECOND {
            return Some("answers from all nodes".to_owned());
        }
        if founds {
            return self.ask_for_slots();
        }
        if size < wanted && known_replicas >= replicas && self.ticks <= self.forming.picture.1 + RETURN_TICKS
        {
            return Some(format!("a replica of node {} to come back", self.nodes[primary].id));
        }
        let text = format!("This node joins the cluster as a replica of {}", self.nodes[primary].id);
        self.log(LogLevel::Notice, text);
        self.become_replica_of(primary);
        self.todo.announce = true;
        None
    }

    /// Returns how many replicas of a primary answer, how many have an address, and whether the primary is in our zone and on our
    /// machine. Less is better.
    fn rank_of_shard(&self, primary: NodeKey) -> (usize, usize, bool, bool) {
        let replicas = self.nodes.replicas_of(primary).filter(|&(key, _)| self.answers(key)).count();
        let (mine, theirs) = (self.my_place(), self.status_of(primary).map(|status| &status.place));
        // A primary that was replaced is in the shard, and becomes a replica when it is back.
        let is_member =
            |node: &Node| node.replica_of() == Some(primary) || node.shard == self.nodes[primary].shard;
        (
            replicas,
            self.others()
                .filter(|&(key, node)| key != primary && is_member(node) && !node.no_address)
                .count(),
            theirs.is_some_and(|place| place.zone == mine.zone),
            theirs.is_some_and(|place| place.machine == mine.machine),
        )
    }

    /// Forgets dead nodes without slots if the cluster has enough others, or if another node has their address.
    pub(super) fn forget_replaced(&mut self, now_ms: u64) {
        if self.state() != ClusterState::Ok {
            return;
        }
        let is_alive = |key| key == self.myself || self.answers(key);
        let placed = self.nodes.iter().filter(|&(key, _)| self.is_placed(key) && is_alive(key)).count();
        let is_complete = placed >= self.size() * (1 + usize::from(self.settings.replicas));
        let silence_ms = self.settings.node_timeout_ms.saturating_mul(DEAD_TIMEOUTS);
        let is_replaced = |&(key, node): &(NodeKey, &Node)| {
            let is_dead = node.has_failed()
                || (node.is_suspected() && now_ms.saturating_sub(node.ping_sent_ms) > silence_ms);
            // A node that has come back speaks before it is cleared.
            let is_silent = now_ms.saturating_sub(node.data_received_ms) > self.settings.node_timeout_ms;
            let is_needed = !node.slots.is_empty()
                || self.nodes.replicas_of(key).any(|(replica, _)| is_alive(replica))
                || self
                    .slots
                    .migrating_to
                    .values()
                    .chain(self.slots.importing_from.values())
                    .any(|&other| other == key);
            is_dead && is_silent && !is_needed && (is_complete || node.no_address)
        };
        let replaced: Vec<(NodeKey, NodeId)> =
            self.others().filter(is_replaced).map(|(key, node)| (key, node.id)).collect();
        for (key, id) in replaced {
            self.log(
                LogLevel::Notice,
                format!("Node {id} is forgotten: it is dead, has no slots, and is replaced"),
            );
            if self.forming.forgotten.len() == MAX_FORGOTTEN {
                self.forming.forgotten.pop_front();
            }
            self.forming.forgotten.push_back(id);
            self.delete_node(key);
            self.todo.membership();
        }
    }

    /// Returns whether we have forgotten this node as replaced. Gossip brings it back only if it is alive.
    pub(crate) fn was_replaced(&self, id: &NodeId) -> bool {
        self.forming.forgotten.contains(id)
    }

    /// Sends MEET to the nodes that answer our pings and send none, because they do not know us (rule 3).
    ///
    /// Such a node may as well have been reset, and be in another cluster. So a node that has a part sends MEET only if it is a
    /// replica that no node knows. Otherwise gossip tells the rest of it.
    pub(super) fn meet_again(&mut self, now_ms: u64) {
        let is_known = self.others().any(|(key, node)| node.inbound.is_some() && self.answers(key));
        if !self.is_waiting() && (is_known || !self.me().is_replica()) {
            return;
        }
        let is_old = |link: &_| {
            self.links.get(*link).is_some_and(|link| now_ms.abs_diff(link.created_ms) > LINK_BACK_MS)
        };
        let one_way = self.others().filter(|&(key, node)| node.inbound.is_none() && self.answers(key));
        for link in one_way.filter_map(|(_, node)| node.outbound).filter(is_old).collect::<Vec<_>>() {
            self.heartbeat(now_ms, link, Body::Meet);
        }
    }
}
