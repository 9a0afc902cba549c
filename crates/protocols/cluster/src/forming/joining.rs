//! A later node finds its place in a cluster, and the cluster forgets the node that it replaces.
//!
//! 1. A node joins when all slots are served, and what it sees of the cluster has not changed for a second. Of several, the one with
//!    the smallest name is first, so that they do not all choose the same shard.
//! 2. While there are fewer shards than `cluster-shards` and none lacks a replica, that node founds a shard (`growth.rs`). It waits for as many
//!    other new nodes as `min-sync-replicas` asks for: without them, the slots that it takes would refuse their clients.
//! 3. Each node forgets a dead one by itself, and tells no other. A node that was forgotten by mistake sends MEET again. A voter
//!    is not forgotten: its absence from the table means that an operator has given it up.

use super::status::Stage;
use super::{Forming, SECOND};
use crate::membership::nodes::{Node, NodeKey};
use crate::step::{Action, Step, View};
use crate::{ClusterState, LinkId, LogLevel, NodeId};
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

impl Forming {
    /// Becomes a replica of the shard with the fewest, or founds a shard, if it is time to (rule 1). Returns what this node waits for.
    pub(super) fn join(&mut self, cx: &mut Step<'_>) -> Option<String> {
        if self.seeks_cluster(cx) {
            return Some("an answer from its cluster".to_owned());
        }
        let served = cx.served_slots();
        if served < SLOT_COUNT && cx.state != ClusterState::Ok {
            return Some(format!("all slots to be served, and {} are not", SLOT_COUNT - served));
        }
        let shards = cx.others().filter(|&(key, node)| node.owns_slots() && cx.answers(key));
        let Some((primary, _)) = shards.min_by_key(|&(key, node)| (self.rank_of_shard(cx, key), node.id))
        else {
            return Some("an answer from a primary".to_owned());
        };
        let (size, wanted) = (cx.size(), usize::from(cx.settings.shards));
        let replicas = usize::from(cx.settings.replicas);
        let (answering_replicas, known_replicas, ..) = self.rank_of_shard(cx, primary);
        let founds = size < wanted && answering_replicas >= replicas;
        if founds && !self.may_found_shard() {
            return Some(format!("slots, as the cluster has {size} of {wanted} shards"));
        }
        self.stage = Stage::Joining;
        let answering = || cx.others().filter(|&(key, _)| cx.answers(key));
        let is_ahead = |&(key, node): &(NodeKey, &Node)| {
            self.status_if_waiting(cx, key).is_some_and(|status| {
                status.promised.is_some() || (status.stage == Stage::Joining && node.id < cx.my_id())
            })
        };
        let ahead = answering().find(is_ahead).map(|(_, node)| node.id);
        let picture: Picture = answering()
            .map(|(key, node)| (node.id, node.replica_of(), self.status_if_waiting(cx, key).is_some()))
            .collect();
        if self.picture.0 != picture {
            self.picture = (picture, cx.ticks);
        }
        if let Some(id) = ahead {
            return Some(format!("node {id} to join first"));
        }
        if cx.ticks <= self.picture.1 + SECOND {
            return Some("answers from all nodes".to_owned());
        }
        if founds {
            let joins = |key| self.status_if_waiting(cx, key).is_some_and(|it| it.stage == Stage::Joining);
            let needed = if cx.settings.sync_commit { cx.settings.min_sync_replicas } else { 0 };
            if cx.others().filter(|&(key, _)| cx.answers(key) && joins(key)).count() < needed {
                return Some("more new nodes, because a new shard needs min-sync-replicas".to_owned());
            }
            return self.ask_for_slots(cx);
        }
        if size < wanted && known_replicas >= replicas && cx.ticks <= self.picture.1 + RETURN_TICKS {
            return Some(format!("a replica of node {} to come back", cx.nodes[primary].id));
        }
        let text = format!("This node joins the cluster as a replica of {}", cx.nodes[primary].id);
        cx.log(LogLevel::Notice, text);
        cx.act(Action::Replicate(primary));
        cx.todo.announce = true;
        None
    }

    /// Returns how many replicas of a primary answer, how many have an address, and whether the primary is in our zone and on our
    /// machine. Less is better.
    fn rank_of_shard(&self, cx: &View<'_>, primary: NodeKey) -> (usize, usize, bool, bool) {
        let replicas = cx.nodes.replicas_of(primary).filter(|&(key, _)| cx.answers(key)).count();
        let (mine, theirs) = (self.my_place(cx), self.status_of(cx, primary).map(|status| &status.place));
        // A primary that was replaced is in the shard, and becomes a replica when it is back.
        let is_member =
            |node: &Node| node.replica_of() == Some(primary) || node.shard == cx.nodes[primary].shard;
        (
            replicas,
            cx.others().filter(|&(key, node)| key != primary && is_member(node) && !node.no_address).count(),
            theirs.is_some_and(|place| place.zone == mine.zone),
            theirs.is_some_and(|place| place.machine == mine.machine),
        )
    }

    /// Returns whether it is time for [`Self::forget_replaced`] and [`Self::links_to_meet_again`].
    pub fn is_upkeep_due(&self, cx: &View<'_>) -> bool {
        cx.settings.forms() && cx.ticks.is_multiple_of(SECOND)
    }

    /// Forgets dead nodes without slots if the cluster has enough others, or if another node has their address. `partner` is the other
    /// one of two voters of sync commit.
    pub fn forget_replaced(&mut self, cx: &mut Step<'_>, now_ms: u64, partner: Option<NodeId>) {
        if cx.state != ClusterState::Ok {
            return;
        }
        let is_alive = |key| key == cx.myself || cx.answers(key);
        let placed = cx.nodes.iter().filter(|&(key, _)| cx.is_placed(key) && is_alive(key)).count();
        let is_complete = placed >= cx.size() * (1 + usize::from(cx.settings.replicas));
        let silence_ms = cx.settings.node_timeout_ms.saturating_mul(DEAD_TIMEOUTS);
        let is_replaced = |&(key, node): &(NodeKey, &Node)| {
            let is_dead = node.has_failed()
                || (node.is_suspected() && now_ms.saturating_sub(node.ping_sent_ms) > silence_ms);
            // A node that has come back speaks before it is cleared.
            let is_silent = now_ms.saturating_sub(node.data_received_ms) > cx.settings.node_timeout_ms;
            let is_needed = !node.slots.is_empty()
                || node.is_listed
                || Some(node.id) == partner
                || cx.nodes.replicas_of(key).any(|(replica, _)| is_alive(replica))
                || cx
                    .slots
                    .migrating_to
                    .values()
                    .chain(cx.slots.importing_from.values())
                    .any(|&other| other == key);
            is_dead && is_silent && !is_needed && !cx.loads(node) && (is_complete || node.no_address)
        };
        let replaced: Vec<(NodeKey, NodeId)> =
            cx.others().filter(is_replaced).map(|(key, node)| (key, node.id)).collect();
        for (key, id) in replaced {
            cx.log(
                LogLevel::Notice,
                format!("Node {id} is forgotten: it is dead, has no slots, and is replaced"),
            );
            if self.forgotten.len() == MAX_FORGOTTEN {
                self.forgotten.pop_front();
            }
            self.forgotten.push_back(id);
            cx.act(Action::Forget(key));
            cx.todo.membership();
        }
    }

    /// Returns whether we have forgotten this node as replaced. Gossip brings it back only if it is alive.
    pub fn was_replaced(&self, id: &NodeId) -> bool {
        self.forgotten.contains(id)
    }

    /// Returns the links for a MEET: to nodes that answer our pings and send none, because they do not know us (rule 3).
    ///
    /// Such a node may as well have been reset, and be in another cluster. So a node that has a part sends MEET only if it is a
    /// replica or a witness that no node knows. Otherwise gossip tells the rest of it.
    pub fn links_to_meet_again(&self, cx: &View<'_>, now_ms: u64) -> Vec<LinkId> {
        let is_known = cx.others().any(|(key, node)| node.inbound.is_some() && cx.answers(key));
        if !self.is_waiting(cx) && (is_known || !cx.me().is_replica() && !cx.settings.is_witness) {
            return Vec::new();
        }
        let is_old = |link: &_| {
            cx.links.get(*link).is_some_and(|link| now_ms.abs_diff(link.created_ms) > LINK_BACK_MS)
        };
        let one_way = cx.others().filter(|&(key, node)| node.inbound.is_none() && cx.answers(key));
        one_way.filter_map(|(_, node)| node.outbound).filter(is_old).collect()
    }
}
