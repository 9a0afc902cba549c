//! The node table: what this node knows of each member, itself included.
//!
//! The table finds a node by its name. Other tables refer to a node by a `NodeKey`, which is never used twice: a key
//! kept as a slot's owner or in a failure report can become stale, but never means another node. Iteration is in the
//! order of creation, and so is the same in every run of a seed.
//!
//! Role and health are types here. [`Node::flags`] makes the protocol's 16 flag bits of them.

use crate::failover::best_copy::DataCopy;
use crate::failover::voting::Vote;
use crate::membership::electorate::Electorate;
use crate::membership::links::LinkId;
use crate::membership::loads::LoadSigns;
use crate::rng::Rng;
use crate::{ClientAddresses, CorePorts, NodeFlags, NodeId, ShardId};
use slot::SlotSet;
use std::collections::BTreeMap;

/// The most nodes that MEET and gossip can make us store. No larger cluster works: Redis advises a thousand nodes at
/// most.
pub(crate) const MAX_NODES: usize = 8192;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct NodeKey(u32);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// The node has not told its role: it is in handshake, or we know it only as another node's primary.
    Unknown,
    Primary,
    /// `of` is `None` while the primary is not in the table.
    Replica {
        of: Option<NodeKey>,
    },
}

/// What we think of a node (section 5). PFAIL (`Suspected`) is our own suspicion, FAIL (`Failed`) is what a majority
/// has agreed on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Health {
    Online,
    Suspected,
    Failed { since_ms: u64 },
}

#[derive(Debug)]
pub(crate) struct Node {
    pub id: NodeId,
    pub shard: ShardId,
    pub role: Role,
    pub health: Health,
    /// Whether a FAIL is from nodes.conf, or from before the node's promotion. No election is under way because of it.
    pub is_failure_outdated: bool,
    /// Since when the node has answered each ping promptly, unix milliseconds.
    pub steady_since_ms: u64,
    /// Whether the node has not answered yet. Its name is then one that we made up.
    pub in_handshake: bool,
    pub no_address: bool,
    /// Whether to send MEET instead of PING, until the node answers.
    pub needs_meet: bool,
    pub migrate_to: bool,
    pub no_failover: bool,
    /// Whether the node reads publications with light headers.
    pub reads_light: bool,
    /// Whether this process has had a message of sync commit from the node.
    pub knows_sync: bool,
    /// Whether this process has had a heartbeat of the node, which tells its shard.
    pub has_told_shard: bool,
    /// Whether a list of voters has the node. The table keeps this up to date.
    pub is_listed: bool,
    /// Whether the node has told this process that it has `cluster-witness yes`.
    pub is_witness: bool,
    /// Whether the node's last heartbeat has told that it keeps the rules of `crashes.rs`.
    pub notices_crashes: bool,
    pub ip: String,
    pub port: u16,
    pub tls_port: u16,
    pub bus_port: u16,
    pub core_ports: CorePorts,
    pub client_addresses: ClientAddresses,
    pub hostname: String,
    pub human_nodename: String,
    /// The node's availability zone; empty if it has told none. nodes.conf does not keep it.
    pub zone: String,
    pub created_ms: u64,
    /// When the ping that is still unanswered was sent; 0 if there is none.
    pub ping_sent_ms: u64,
    pub pong_received_ms: u64,
    pub data_received_ms: u64,
    /// Our last vote for a replica of this primary.
    pub vote: Option<Vote>,
    /// The tick at which we learnt that this node, a replica, has become a primary.
    pub promoted_at: Option<u64>,
    /// The last tick at which gossip has told that this node answers the pings of another, or at which it has accepted a link and
    /// closed it, as a node does that loads its data.
    pub seen_alive_at: Option<u64>,
    pub load: LoadSigns,
    pub config_epoch: u64,
    /// The offset in the node's headers, and what else it has told of its data. Only `best_copy.rs` compares these.
    pub offset: u64,
    pub copy: DataCopy,
    pub slots: SlotSet,
    /// Since when this primary has had no working replica although it should have one (section 10).
    pub orphaned_since_ms: Option<u64>,
    pub outbound: Option<LinkId>,
    pub inbound: Option<LinkId>,
    /// The primaries that report this node as failing, and when each last did.
    pub failure_reports: BTreeMap<NodeKey, u64>,
}

impl Node {
    pub fn new(id: NodeId, shard: ShardId, now_ms: u64) -> Node {
        Node {
            id,
            shard,
            role: Role::Unknown,
            health: Health::Online,
            is_failure_outdated: false,
            steady_since_ms: 0,
            in_handshake: false,
            no_address: false,
            needs_meet: false,
            migrate_to: false,
            no_failover: false,
            reads_light: false,
            knows_sync: false,
            has_told_shard: false,
            is_listed: false,
            is_witness: false,
            notices_crashes: false,
            ip: String::new(),
            port: 0,
            tls_port: 0,
            bus_port: 0,
            core_ports: CorePorts::default(),
            client_addresses: ClientAddresses::default(),
            hostname: String::new(),
            human_nodename: String::new(),
            zone: String::new(),
            created_ms: now_ms,
            ping_sent_ms: 0,
            pong_received_ms: 0,
            data_received_ms: 0,
            vote: None,
            promoted_at: None,
            seen_alive_at: None,
            load: LoadSigns::default(),
            config_epoch: 0,
            offset: 0,
            copy: DataCopy::default(),
            slots: SlotSet::new(),
            orphaned_since_ms: None,
            outbound: None,
            inbound: None,
            failure_reports: BTreeMap::new(),
        }
    }

    pub fn is_primary(&self) -> bool {
        self.role == Role::Primary
    }

    pub fn is_replica(&self) -> bool {
        matches!(self.role, Role::Replica { .. })
    }

    /// Returns the primary of this node, if the node is a replica and we know its primary.
    pub fn replica_of(&self) -> Option<NodeKey> {
        match self.role {
            Role::Replica { of } => of,
            _ => None,
        }
    }

    pub fn is_suspected(&self) -> bool {
        self.health == Health::Suspected
    }

    /// Returns whether this replica has told that it is about to stop. Its flag means the same as with `cluster-replica-no-failover`.
    pub fn is_stopping(&self) -> bool {
        self.no_failover && !self.copy.never_stands && self.copy.history.is_some()
    }

    pub fn has_failed(&self) -> bool {
        matches!(self.health, Health::Failed { .. })
    }

    /// Whether the node has left a ping unanswered for longer than this, and has sent nothing else either.
    pub fn is_silent_for(&self, now_ms: u64, timeout_ms: u64) -> bool {
        self.ping_sent_ms != 0
            && now_ms.saturating_sub(self.ping_sent_ms.max(self.data_received_ms)) > timeout_ms
    }

    /// Whether this node is a primary with slots.
    pub fn owns_slots(&self) -> bool {
        self.is_primary() && !self.slots.is_empty()
    }

    /// Whether this node counts in majorities: for failures, elections and the records of sync commit.
    pub fn is_voter(&self) -> bool {
        self.owns_slots() || self.is_listed
    }

    /// Returns the flags as the protocol has them, except for MYSELF, which the caller adds.
    pub fn flags(&self) -> NodeFlags {
        NodeFlags::default()
            .with_if(self.is_primary(), NodeFlags::MASTER)
            .with_if(self.is_replica(), NodeFlags::SLAVE)
            .with_if(self.is_suspected(), NodeFlags::PFAIL)
            .with_if(self.has_failed(), NodeFlags::FAIL)
            .with_if(self.in_handshake, NodeFlags::HANDSHAKE)
            .with_if(self.no_address, NodeFlags::NOADDR)
            .with_if(self.needs_meet && self.in_handshake, NodeFlags::MEET)
            .with_if(self.migrate_to, NodeFlags::MIGRATE_TO)
            .with_if(self.no_failover, NodeFlags::NOFAILOVER)
    }

    /// Returns how the log names this node.
    pub fn label(&self) -> String {
        format!("{} ({})", self.id, self.human_nodename)
    }
}

#[derive(Debug, Default)]
pub(crate) struct Nodes {
    table: BTreeMap<NodeKey, Node>,
    by_id: BTreeMap<NodeId, NodeKey>,
    /// All keys once more, so that a random one can be drawn.
    keys: Vec<NodeKey>,
    created: u32,
    electorate: Electorate,
}

impl Nodes {
    /// Adds a node whose name is not in the table.
    pub fn insert(&mut self, mut node: Node) -> NodeKey {
        node.is_listed = self.electorate.lists(&node.id);
        self.created += 1;
        let key = NodeKey(self.created);
        let before = self.by_id.insert(node.id, key);
        assert!(before.is_none(), "a name stands for one node");
        self.table.insert(key, node);
        self.keys.push(key);
        key
    }

    pub fn remove(&mut self, key: NodeKey) -> Option<Node> {
        let node = self.table.remove(&key)?;
        self.by_id.remove(&node.id);
        self.keys.retain(|&other| other != key);
        Some(node)
    }

    /// Gives a node another name. The new name must not be in the table.
    pub fn rename(&mut self, key: NodeKey, id: NodeId) {
        let node = self.table.get_mut(&key).expect("a node that is renamed is in the table");
        self.by_id.remove(&node.id);
        (node.id, node.is_listed) = (id, self.electorate.lists(&id));
        let before = self.by_id.insert(id, key);
        assert!(before.is_none(), "a name stands for one node");
    }

    pub fn electorate(&self) -> &Electorate {
        &self.electorate
    }

    pub fn set_electorate(&mut self, electorate: Electorate) {
        self.table.values_mut().for_each(|node| node.is_listed = electorate.lists(&node.id));
        self.electorate = electorate;
    }

    pub fn find(&self, id: &NodeId) -> Option<NodeKey> {
        self.by_id.get(id).copied()
    }

    pub fn get(&self, key: NodeKey) -> Option<&Node> {
        self.table.get(&key)
    }

    pub fn get_mut(&mut self, key: NodeKey) -> Option<&mut Node> {
        self.table.get_mut(&key)
    }

    pub fn len(&self) -> usize {
        self.keys.len()
    }

    pub fn is_full(&self) -> bool {
        self.len() >= MAX_NODES
    }

    pub fn iter(&self) -> impl Iterator<Item = (NodeKey, &Node)> {
        self.table.iter().map(|(&key, node)| (key, node))
    }

    pub fn iter_mut(&mut self) -> impl Iterator<Item = (NodeKey, &mut Node)> {
        self.table.iter_mut().map(|(&key, node)| (key, node))
    }

    /// Returns a copy of the keys, for loops that change the table.
    pub fn keys(&self) -> Vec<NodeKey> {
        self.table.keys().copied().collect()
    }

    /// Draws a random node. All nodes are equally likely.
    pub fn random(&self, rng: &mut Rng) -> NodeKey {
        self.keys[rng.below(self.keys.len())]
    }

    /// Returns the nodes whose names we know, but for one.
    pub fn others(&self, myself: NodeKey) -> impl Iterator<Item = (NodeKey, &Node)> {
        self.iter().filter(move |&(key, node)| key != myself && !node.in_handshake)
    }

    pub fn replicas_of(&self, primary: NodeKey) -> impl Iterator<Item = (NodeKey, &Node)> {
        self.iter().filter(move |(_, node)| node.replica_of() == Some(primary))
    }
}

impl std::ops::Index<NodeKey> for Nodes {
    type Output = Node;

    /// For keys that are known to be in the table: `myself`, and the owners of slots.
    fn index(&self, key: NodeKey) -> &Node {
        &self.table[&key]
    }
}
