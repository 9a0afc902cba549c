//! What the sub-machines read of the cluster, and the questions that the tables answer.

use crate::failover::candidates::Candidates;
use crate::machine::TICK_MS;
use crate::membership::links::Links;
use crate::membership::nodes::{Node, NodeKey, Nodes};
use crate::ownership::routing::RoutingState;
use crate::ownership::slots::SlotTable;
use crate::storage::disk::Saves;
use crate::{ClusterError, ClusterState, EndpointType, Family, NodeId, RoutingNode, Settings};
use slot::SlotSet;

/// The cluster at one moment.
pub(crate) struct View<'a> {
    pub settings: &'a Settings,
    pub myself: NodeKey,
    pub nodes: &'a Nodes,
    pub slots: &'a SlotTable,
    pub links: &'a Links,
    pub routing: &'a RoutingState,
    pub saves: &'a Saves,
    pub candidates: &'a Candidates,
    /// Open slots of which the shell is asked whether they have keys.
    pub slots_in_question: &'a SlotSet,
    pub state: ClusterState,
    pub ticks: u64,
    pub current_epoch: u64,
    pub facts: Facts,
}

/// What the parts of the machine tell each other of their state.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Facts {
    /// How far replication is.
    pub offset: u64,
    /// Whether this replica has a whole data set, and whether it follows its primary's stream.
    pub has_data: bool,
    pub follows: bool,
    /// Whether a replica is connected to this node.
    pub has_replicas: bool,
    /// Whether this node has been told to stop.
    pub is_leaving: bool,
    /// Whether this primary has started again, and a replica may have more data.
    pub came_back: bool,
    /// Whether this primary has stood still, and does not know yet whether it has a successor.
    pub may_be_replaced: bool,
    /// Whether this replica takes part in an election.
    pub is_standing: bool,
    /// Whether a manual failover is under way, or its outcome is open.
    pub is_in_manual_failover: bool,
    /// Whether the shell has been told to lead, and has not answered.
    pub is_told_to_lead: bool,
    /// The same, or this replica changes its record in order to lead.
    pub is_being_promoted: bool,
    /// Whether the role has changed in this turn.
    pub has_new_role: bool,
    /// Whether the data cores know the role of the last turn.
    pub is_role_applied: bool,
    /// Whether the other nodes are still to be told of a change to our slots.
    pub is_announcing: bool,
    pub writes_paused: bool,
    /// Whether an atomic migration offers slots of this node.
    pub is_exporting: bool,
    /// Whether an atomic migration brings slots to this node.
    pub is_importing: bool,
    /// Whether this node's shard is getting its part of the slots.
    pub is_growing: bool,
    /// Whether this node's shard has a record of sync commit.
    pub has_record: bool,
}

impl<'a> View<'a> {
    pub fn me(&self) -> &'a Node {
        &self.nodes[self.myself]
    }

    pub fn my_id(&self) -> NodeId {
        self.me().id
    }

    /// Returns the node timeout in ticks.
    pub fn timeout_ticks(&self) -> u64 {
        (self.settings.node_timeout_ms / TICK_MS).clamp(1, u32::MAX.into())
    }

    /// Returns whether `cluster-replace-lost-shards` holds. With sync commit, only an operator gives data up.
    pub fn replaces_lost_shards(&self) -> bool {
        self.settings.replaces_lost_shards && !self.settings.join.is_empty() && !self.settings.sync_commit
    }

    pub fn is_replica(&self) -> bool {
        self.me().is_replica()
    }

    /// Returns the node whose slots and epoch our headers carry: our primary, or this node.
    pub fn primary_or_myself(&self) -> NodeKey {
        self.me().replica_of().unwrap_or(self.myself)
    }

    /// Returns the other nodes whose names we know.
    pub fn others(&self) -> impl Iterator<Item = (NodeKey, &'a Node)> + use<'a> {
        self.nodes.others(self.myself)
    }

    /// Returns the replicas of this node.
    pub fn replicas(&self) -> impl Iterator<Item = (NodeKey, &'a Node)> + use<'a> {
        self.nodes.replicas_of(self.myself)
    }

    /// Returns whether the cluster is up, and no replica is about to take this node's place.
    pub fn is_settled(&self) -> bool {
        self.state == ClusterState::Ok && !self.is_being_replaced()
    }

    /// Returns whether a replica is about to take this node's place, by a manual failover or an election.
    pub fn is_being_replaced(&self) -> bool {
        self.facts.is_in_manual_failover || self.has_candidate(self.myself)
    }

    /// Returns whether a replica of this primary may be about to win an election.
    pub fn has_candidate(&self, primary: NodeKey) -> bool {
        self.nodes.replicas_of(primary).any(|(key, _)| self.candidates.may_win(key, self.ticks))
    }

    /// Returns whether a replica of this node may be about to win an election, or has won and is still saving its role.
    pub fn may_have_successor(&self) -> bool {
        self.has_candidate(self.myself)
            || self.replicas().any(|(key, _)| self.answers(key) && self.has_won(key))
    }

    /// Returns whether a node of this shard has told that it leads in a later epoch than this node has.
    pub fn has_won(&self, key: NodeKey) -> bool {
        let epoch_of = |node: &Node| node.copy.history.map_or(0, |history| history.epoch);
        epoch_of(&self.nodes[key]) > epoch_of(self.me()).max(self.me().config_epoch)
    }

    /// Returns how many ticks an election may take on slow disks.
    pub fn slow_election_ticks(&self) -> u64 {
        self.timeout_ticks().saturating_mul(16)
    }

    /// Returns whether CLUSTER SETSLOT has opened a slot on this node.
    pub fn has_open_slots(&self) -> bool {
        !self.slots.migrating_to.is_empty() || !self.slots.importing_from.is_empty()
    }

    /// Whether a message can be sent to this node now.
    pub fn is_linked(&self, key: NodeKey) -> bool {
        self.nodes.get(key).and_then(|node| node.outbound).is_some_and(|link| self.links.is_up(link))
    }

    /// Returns whether a node has answered on the link that we have to it, and is not suspected.
    pub fn answers(&self, key: NodeKey) -> bool {
        let node = &self.nodes[key];
        let link = node.outbound.and_then(|link| self.links.get(link));
        !node.is_suspected() && !node.has_failed() && link.is_some_and(|link| link.pongs > 0)
    }

    /// Returns how many primaries have slots.
    pub fn size(&self) -> usize {
        self.nodes.iter().filter(|(_, node)| node.owns_slots()).count()
    }

    /// Returns whether the nodes that agree are a majority of the voters.
    pub fn has_quorum(&self, agrees: impl Fn(NodeKey, &Node) -> bool) -> bool {
        self.nodes.electorate().is_met(self.nodes, None, agrees)
    }

    /// Returns whether this node and a majority of the voters are on one side, as far as it knows.
    pub fn is_with_majority(&self) -> bool {
        self.has_quorum(|_, node| !node.has_failed() && !node.is_suspected())
    }

    /// Returns how many votes an election needs at least.
    pub fn quorum(&self) -> usize {
        self.nodes.electorate().lists.first().map_or(self.size(), |list| list.len()) / 2 + 1
    }

    /// Returns how many slots have an owner that has not failed. Each slot is in the set of one node at most.
    pub fn served_slots(&self) -> usize {
        let serving = self.nodes.iter().filter(|(_, node)| !node.has_failed());
        serving.map(|(_, node)| node.slots.len()).sum()
    }

    /// Finds the node with this id.
    pub fn node_of(&self, id: &[u8]) -> Option<NodeKey> {
        self.nodes.find(&NodeId::parse(id)?)
    }

    /// Finds the node that CLUSTER REPLICATE names, and refuses it if no node could replicate it.
    pub fn may_replicate(&self, id: &[u8]) -> Result<NodeKey, ClusterError> {
        let primary = self.node_of(id).ok_or_else(|| ClusterError::unknown_node(id))?;
        match () {
            () if primary == self.myself => Err(ClusterError::ReplicateMyself),
            () if self.nodes[primary].is_replica() => Err(ClusterError::ReplicateReplica),
            () => Ok(primary),
        }
    }

    /// Refuses a witness.
    pub fn may_hold_data(&self, key: NodeKey) -> Result<(), ClusterError> {
        match &self.nodes[key] {
            node if node.is_witness => Err(ClusterError::Witness(node.id)),
            _ => Ok(()),
        }
    }

    /// Returns what clients are told of a node.
    pub fn routing_node(&self, key: NodeKey, node: &Node) -> RoutingNode {
        RoutingNode {
            id: node.id,
            endpoint: self.endpoint(node, Family::Ipv4).unwrap_or_default(),
            endpoint_ipv6: self.endpoint(node, Family::Ipv6).unwrap_or_default(),
            port: node.port,
            tls_port: node.tls_port,
            core_ports: node.core_ports,
            is_myself: key == self.myself,
        }
    }

    /// Returns the address that such a client gets for the node. `None` is the unknown endpoint.
    pub fn endpoint(&self, node: &Node, family: Family) -> Option<String> {
        match self.settings.preferred_endpoint_type {
            EndpointType::Ip => Some(node.client_addresses.address(family, &node.ip).to_owned()),
            EndpointType::Hostname if node.hostname.is_empty() => Some("?".to_owned()),
            EndpointType::Hostname => Some(node.hostname.clone()),
            EndpointType::UnknownEndpoint => None,
        }
    }

    pub fn owns_all(&self, slots: &SlotSet) -> bool {
        slots.is_subset(&self.me().slots)
    }

    /// Returns whether a node has slots, or is a replica.
    pub fn is_placed(&self, key: NodeKey) -> bool {
        self.nodes[key].is_replica() || !self.nodes[key].slots.is_empty()
    }
}
