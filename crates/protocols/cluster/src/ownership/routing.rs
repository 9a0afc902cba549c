//! The routing map: what the data cores know of the cluster. Each version is an immutable map from slots to owners.
//!
//! Only the control plane makes versions. It hands each one to all cores, and hears when all have applied it:
//!
//! ```text
//!     our slots, in the table v3 {0-99}          v4 {0-199}          v5 {50-199}
//!     applied by the cores    v3                 v3                  v3              v5
//!     claimed on the bus      {0-99}             {0-99}              {50-99}         {50-199}
//! ```
//!
//! Rule R3: we claim a new slot only when all cores can serve it. We stop claiming a lost slot at once, even if we get
//! it back before the cores have applied the loss. So we claim the slots of the applied version that no later version
//! lacks.

use crate::machine::Cluster;
use crate::membership::nodes::NodeKey;
use crate::{ClientKind, CorePorts, Family, NodeId};
use slot::{SLOT_COUNT, Slot, SlotSet};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

/// Whether the cluster serves clients (section 6).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ClusterState {
    /// The cluster is up.
    Ok,
    /// The cluster is down.
    #[default]
    Fail,
}

/// The entry in [`RoutingMap::owners`] of a slot without an owner.
pub const UNASSIGNED: u16 = u16::MAX;

/// One version of the map.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoutingMap {
    /// The number of this version. Each version has a greater one than the version before.
    pub version: u64,
    /// Whether the cluster is up.
    pub state: ClusterState,
    /// `cluster-require-full-coverage`.
    pub require_full_coverage: bool,
    /// `cluster-allow-reads-when-down`.
    pub allow_reads_when_down: bool,
    /// `cluster-allow-pubsubshard-when-down`.
    pub allow_pubsubshard_when_down: bool,
    /// The slots of this node.
    pub mine: SlotSet,
    /// The owner of each slot, as an index into `nodes`, or [`UNASSIGNED`].
    pub owners: Box<[u16; SLOT_COUNT]>,
    /// Slots of ours that are being moved to another node, which is given as an index into `nodes`.
    pub migrating: BTreeMap<Slot, u16>,
    /// Slots that are being moved here from their owner, which is given as an index into `nodes`.
    pub importing: BTreeMap<Slot, u16>,
    /// Slots of ours that the target of an atomic migration may have taken. They are not served until that is known.
    pub in_doubt: SlotSet,
    /// Slots of other shards whose keys on this node are coming by atomic migration, or have left by it.
    pub hidden: SlotSet,
    /// Whether this node is a replica.
    pub is_replica: bool,
    /// The primary that this node replicates, as an index into `nodes`; `None` on a primary, and while a replica's
    /// primary is not known.
    pub primary: Option<u16>,
    /// This node first, then every owner of a slot and every other node that the fields above refer to.
    pub nodes: Vec<RoutingNode>,
    /// The state of sync commit in this node's shard.
    pub sync: crate::SyncStatus,
    /// Where the clients of the plain port are served, if this node has one.
    pub plain: Option<crate::PlainRoute>,
    /// Whether writes wait, because the others may take this node for crashed (`crashes.rs`), or have replaced it (`standstill.rs`),
    /// or cannot know yet of its promotion (`disk.rs`).
    pub holds_writes: bool,
    /// Whether this primary has restarted, and does not know yet whether it has the best copy. No key expires meanwhile.
    pub came_back: bool,
}

/// What a redirection (`-MOVED`) needs to know of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoutingNode {
    /// The node's name.
    pub id: NodeId,
    /// The address for clients that come by IPv4, of the preferred endpoint type. It may be empty, or `?`.
    pub endpoint: String,
    /// The address for clients that come by IPv6.
    pub endpoint_ipv6: String,
    /// The port for ordinary clients.
    pub port: u16,
    /// The port for TLS clients, or 0.
    pub tls_port: u16,
    /// The ports of its cores.
    pub core_ports: CorePorts,
    /// Whether the node is this one.
    pub is_myself: bool,
}

impl RoutingNode {
    /// Returns the port for this kind of client.
    pub fn port_for(&self, client: ClientKind) -> u16 {
        client.port(self.port, self.tls_port)
    }

    /// Returns the address for a client that comes by this kind of address.
    pub fn endpoint_for(&self, family: Family) -> &str {
        match family {
            Family::Ipv4 => &self.endpoint,
            Family::Ipv6 => &self.endpoint_ipv6,
        }
    }
}

impl RoutingMap {
    /// Returns the node that serves a slot, or `None`.
    pub fn owner(&self, slot: Slot) -> Option<&RoutingNode> {
        self.nodes.get(usize::from(self.owners[slot.index()]))
    }

    /// Returns the node that a slot of ours is being moved to, if it is. Keys that are not here any more are there
    /// (`-ASK`).
    pub fn migrating_to(&self, slot: Slot) -> Option<&RoutingNode> {
        self.nodes.get(usize::from(*self.migrating.get(&slot)?))
    }

    /// Returns the node from which a slot is being moved here, if it is. This node serves such a slot after ASKING.
    pub fn importing_from(&self, slot: Slot) -> Option<&RoutingNode> {
        self.nodes.get(usize::from(*self.importing.get(&slot)?))
    }

    /// Returns whether a slot moves to or from this node key by key, so that another node may have some of its keys.
    pub fn is_moving(&self, slot: Slot) -> bool {
        self.migrating.contains_key(&slot) || self.importing.contains_key(&slot)
    }

    /// Returns the slots that this node serves to every client without a closer look: its own, but for those on their way to
    /// another node. There are none while the cluster does not serve.
    pub fn served(&self) -> SlotSet {
        let mut served = SlotSet::new();
        if self.state == ClusterState::Ok {
            served.union_with(&self.mine);
            served.difference_with(&self.in_doubt);
            for &slot in self.migrating.keys() {
                served.remove(slot);
            }
        }
        served
    }

    /// Returns whether this node replicates the owner of a slot, and so can serve reads of it (READONLY).
    pub fn replicates(&self, slot: Slot) -> bool {
        self.primary.is_some_and(|primary| self.owners[slot.index()] == primary)
    }

    /// Returns the port of a core of `node` to which a client is sent for a slot, or `None` if there is none for such clients. That
    /// is the slot's own core, unless the slot is on its way there and CLUSTER SLOTS names only other cores of that node.
    pub fn core_port(&self, node: &RoutingNode, slot: Slot, client: ClientKind) -> Option<u16> {
        let port = node.core_ports.of_slot(slot, client)?;
        let index = self.nodes.iter().position(|other| other.id == node.id)?;
        let is_owned = |slot: &Slot| usize::from(self.owners[slot.index()]) == index;
        if is_owned(&slot) {
            return Some(port);
        }
        let listed = Slot::all().filter(is_owned).filter_map(|slot| node.core_ports.of_slot(slot, client));
        let mut listed = listed.peekable();
        let first = listed.peek().copied();
        listed.find(|&other| other == port).or(first).or(Some(port))
    }

    /// Returns whether keys of this slot are still coming, or about to be deleted. On a replica, that holds for all slots of
    /// other shards.
    pub fn hides(&self, slot: Slot) -> bool {
        self.hidden.contains(slot)
            || self.primary.is_some_and(|primary| ![primary, UNASSIGNED].contains(&self.owners[slot.index()]))
    }
}

/// How many versions that are not applied yet are tracked one by one. If there are more, the oldest is awaited together
/// with the next.
const MAX_PENDING: usize = 64;

#[derive(Debug)]
pub(crate) struct RoutingState {
    last: Option<Arc<RoutingMap>>,
    applied_version: u64,
    /// The slots that the applied version has and that no later version has taken away.
    claimable: SlotSet,
    /// The versions that are not applied yet, each with our slots in it.
    pending: VecDeque<(u64, SlotSet)>,
    /// Whether the node is still loading the data with which it starts.
    pub is_loading: bool,
}

impl RoutingState {
    pub fn new() -> RoutingState {
        RoutingState {
            last: None,
            applied_version: 0,
            claimable: SlotSet::new(),
            pending: VecDeque::new(),
            is_loading: false,
        }
    }

    /// Returns whether any version has been applied, and the data is loaded. Until then this node has no links.
    pub fn started(&self) -> bool {
        self.applied_version > 0 && !self.is_loading
    }

    pub fn applied_version(&self) -> u64 {
        self.applied_version
    }

    pub fn last_version(&self) -> u64 {
        self.last.as_ref().map_or(0, |map| map.version)
    }

    pub fn claimable(&self) -> &SlotSet {
        &self.claimable
    }

    /// Stops claiming a slot that this node has lost, whatever the cores still have.
    pub fn lose(&mut self, slot: Slot) {
        self.claimable.remove(slot);
        // A version from before the loss, applied later, must not bring the claim back either.
        for (_, mine) in &mut self.pending {
            mine.remove(slot);
        }
    }

    pub fn publish(&mut self, map: Arc<RoutingMap>) {
        if self.pending.len() == MAX_PENDING {
            // A core that has applied a version has applied all earlier ones, too.
            self.pending.pop_front();
        }
        self.pending.push_back((map.version, map.mine.clone()));
        self.last = Some(map);
    }

    pub fn applied(&mut self, version: u64) {
        while self.pending.front().is_some_and(|&(waiting, _)| waiting <= version) {
            let (waiting, mine) = self.pending.pop_front().expect("it has a front");
            self.applied_version = waiting;
            self.claimable = mine;
        }
    }
}

impl Cluster {
    /// Returns the version that the data cores should have now. The reply to an operator waits until it is applied.
    pub fn routing_version(&self) -> u64 {
        self.routing.last_version()
    }

    /// Returns the latest version that all data cores have applied.
    pub fn applied_routing_version(&self) -> u64 {
        self.routing.applied_version()
    }

    /// Returns the map that the data cores should have now.
    pub fn routing_map(&self) -> Arc<RoutingMap> {
        self.routing.last.clone().expect("the first version is made before the machine is handed out")
    }

    /// Returns the slots that we claim on the bus (rule R3).
    pub(crate) fn claimed_slots(&self) -> SlotSet {
        if self.late_failover.withholds_claim() {
            return SlotSet::new();
        }
        let mut claimed = self.me().slots.clone();
        claimed.intersect_with(self.routing.claimable());
        claimed.difference_with(&self.moves.exports.granted_below(self.my_config_epoch()));
        claimed
    }

    /// Returns the next version, or `None` if only its number would differ from the last.
    pub(crate) fn next_routing_map(&mut self) -> Option<Arc<RoutingMap>> {
        let mut map = self.build_routing_map();
        if let Some(last) = self.routing.last.clone() {
            self.moves.notices.note_moves(&last, &map);
        }
        if let Some(last) = &self.routing.last {
            map.version = last.version;
            if map == **last {
                return None;
            }
        }
        map.version = self.routing.last_version() + 1;
        let map = Arc::new(map);
        self.routing.publish(map.clone());
        Some(map)
    }

    fn build_routing_map(&self) -> RoutingMap {
        let (view, primary) = (self.view(), self.me().replica_of());
        let mut in_doubt = self.moves.exports.slots_in_doubt(&view);
        in_doubt.union_with(&self.sync.unheld_slots(&view));
        let open = || self.slots.migrating_to.iter().chain(&self.slots.importing_from);
        let named: BTreeSet<NodeKey> = open()
            .map(|(_, &key)| key)
            .chain(primary)
            .chain(self.moves.imports.unsaved_imports(&view).map(|(_, source)| source))
            .collect();
        let others = self
            .nodes
            .iter()
            .filter(|&(key, node)| key != self.myself && (!node.slots.is_empty() || named.contains(&key)));
        let mut nodes = Vec::new();
        let mut indices = BTreeMap::new();
        let mut owners = Box::new([UNASSIGNED; SLOT_COUNT]);
        for (key, node) in std::iter::once((self.myself, self.me())).chain(others) {
            let index = nodes.len() as u16;
            indices.insert(key, index);
            nodes.push(view.routing_node(key, node));
            for (first, last) in node.slots.ranges() {
                owners[first.index()..=last.index()].fill(index);
            }
        }
        let (mut mine, mut hidden) = (self.me().slots.clone(), self.moves.atomic.slots_with_copies(&view));
        // Their new owner may have changed the keys that are still here.
        let mut given = self.sync.gifts();
        given.difference_with(&self.nodes[self.primary_or_myself()].slots);
        hidden.union_with(&given);
        for (slots, source) in self.moves.imports.unsaved_imports(&view) {
            for slot in slots.iter().filter(|&slot| mine.remove(slot)) {
                owners[slot.index()] = indices[&source];
                hidden.insert(slot);
            }
        }
        let indexed = |slots: &BTreeMap<Slot, NodeKey>| {
            slots.iter().map(|(&slot, key)| (slot, indices[key])).collect::<BTreeMap<_, _>>()
        };
        let mut migrating = indexed(&self.slots.migrating_to);
        migrating.retain(|&slot, _| self.me().slots.contains(slot));
        RoutingMap {
            version: 0,
            state: self.evaluation.state(),
            require_full_coverage: self.settings.require_full_coverage,
            allow_reads_when_down: self.settings.allow_reads_when_down,
            allow_pubsubshard_when_down: self.settings.allow_pubsubshard_when_down,
            mine,
            owners,
            migrating,
            importing: indexed(&self.slots.importing_from),
            in_doubt,
            hidden,
            is_replica: self.me().is_replica(),
            primary: primary.map(|key| indices[&key]),
            nodes,
            sync: self.sync.status().clone(),
            plain: view.plain_route(&self.crashes),
            holds_writes: self.crashes.holds_writes()
                || self.standstill.is_some() && self.leads()
                || self.has_unsaved_promotion(),
            came_back: self.came_back(),
        }
    }
}
