//! A port for each data core (`cluster-core-ports`): how a node shows itself to cluster clients as several nodes.
//!
//! Cluster clients send a command to the address that CLUSTER SLOTS names for its slot, and take each address for a
//! node. So for each slot the answer names the port of the core that holds the slot, and a command arrives at the core
//! that has its keys:
//!
//! ```text
//!     a node, two cores           0-127 at home on core 0, 128-255 on core 1, and so on
//!     its slots                   0-199
//!     CLUSTER SLOTS               0-127 127.0.0.1:17379    128-199 127.0.0.1:17380
//! ```
//!
//! 1. Nodes tell each other their ports on the bus, so all of them give the same answer.
//! 2. A replica is named with its own ports for the slots of its primary, where clients send reads to it.
//! 3. Clients add up what all addresses answer, and subscribe at all of them. So the port of a core shows only that core's
//!    keys, keyspace events, clients and log entries. A change that clients send to all addresses succeeds at each
//!    ([`Repeats`](super::repeats::Repeats)).
//! 4. The ports of a node are either all with TLS or all without. Clients of the other kind are told the ordinary port.
//! 5. A redirection names the port of a core only to a client that has come by such a port, or has read CLUSTER SLOTS or
//!    SHARDS on its connection. That client would take the ordinary port for one more node. Others may read CLUSTER NODES, and
//!    know no ports of cores.
//! 6. Some clients look up the addresses of CLUSTER NODES among those of CLUSTER SLOTS, and get a line for each core. Others
//!    keep nodes by id, and are never shown a core. The name of the client's library tells them apart.

use super::Session;
pub use cluster::CorePorts;
use cluster::{ClientKind, Lines, NodeView, ShardView, SlotMove, SlotRangeView};
use slot::{Slot, SlotRange, SlotSet};
use std::collections::BTreeMap;

/// Parts of the names of libraries that keep nodes by their ids, and would lose all but one core of each.
const KEEP_NODES_BY_ID: [&str; 4] = ["Lettuce", "spring-data-redis", "SE.Redis", "NRedisStack"];
/// Parts of the names of libraries whose users join CLUSTER NODES and CLUSTER SLOTS by address. So does redis-rb, which gives no
/// name.
const JOIN_BY_ADDRESS: [&str; 2] = ["jedis", "valkey-java"];

impl Session {
    /// Returns the core at whose port this client is listed. A client of such a port stays listed there while that core is parked.
    pub fn listed_at(&self) -> u8 {
        self.core_of_port.unwrap_or(self.seat.core)
    }

    /// Returns whether the name of the client's library has one of these parts.
    fn has_library(&self, parts: &[&str]) -> bool {
        let name = self.lib_name.as_deref().unwrap_or_default();
        parts
            .iter()
            .any(|part| name.windows(part.len()).any(|window| window.eq_ignore_ascii_case(part.as_bytes())))
    }

    /// Returns whether the client may be shown the cores of a node as nodes.
    pub fn may_see_cores(&self) -> bool {
        !self.has_library(&KEEP_NODES_BY_ID)
    }

    /// Returns whether the client has the ports of cores among its addresses (rule 5).
    pub fn knows_cores(&self) -> bool {
        (self.has_read_slots || self.core_of_port.is_some()) && self.may_see_cores()
    }

    /// Returns whether CLUSTER NODES has a line for each core for this client (rule 6).
    pub fn sees_cores_in_nodes(&self) -> bool {
        self.knows_cores() && (self.lib_name.is_none() || self.has_library(&JOIN_BY_ADDRESS))
    }

    /// Returns how CLUSTER NODES and CLUSTER REPLICAS list a node for this client.
    pub fn node_lines(&self) -> Lines {
        match self.sees_cores_in_nodes() {
            true => Lines::ByCore { asked: self.core_of_port },
            false => Lines::ByNode,
        }
    }

    /// Returns the core that the client takes for the whole node, if it is connected to the port of one core (rule 3).
    pub fn only_core(&self) -> Option<u8> {
        self.core_of_port.filter(|_| self.may_see_cores())
    }

    /// Returns whether the client is shown what belongs to this core.
    #[inline]
    pub fn asks_for_core(&self, core: u8) -> bool {
        self.core_of_port.is_none_or(|own| own == core || !self.may_see_cores())
    }
}

/// Divides the slots of a move by the ports that CLUSTER SLOTS names for them: at the source, and at the destination.
pub(crate) fn divide_move(one: &SlotMove, client: ClientKind) -> BTreeMap<[u16; 2], SlotSet> {
    let mut by_ports: BTreeMap<[u16; 2], SlotSet> = BTreeMap::new();
    for slot in one.slots.iter() {
        let port = |node: &cluster::RoutingNode| {
            node.core_ports.of_slot(slot, client).unwrap_or(node.port_for(client))
        };
        by_ports.entry([port(&one.source), port(&one.destination)]).or_default().insert(slot);
    }
    by_ports
}

/// Divides the ranges of CLUSTER SLOTS wherever one of their nodes changes the core, and names the ports of these cores.
pub fn divide_slots(ranges: Vec<SlotRangeView>, client: ClientKind) -> Vec<SlotRangeView> {
    let mut divided = Vec::with_capacity(ranges.len());
    for view in ranges {
        let ports: Vec<CorePorts> = view.nodes.iter().map(|node| node.core_ports).collect();
        for range in parts(view.range, &ports, client) {
            let mut nodes = view.nodes.clone();
            for NodeView { port, tls_port, core_ports, .. } in &mut nodes {
                name_port(core_ports.of_slot(range.first, client), client, port, tls_port);
            }
            divided.push(SlotRangeView { range, nodes });
        }
    }
    divided
}

/// Divides each shard of CLUSTER SHARDS into one for each core of its primary that has any of its slots. Clients may keep
/// shards by the address of the primary, so the cores of replicas divide nothing. A replica is named with the port of a core
/// if that core has all slots of the part.
pub fn divide_shards(shards: Vec<ShardView>, client: ClientKind) -> Vec<ShardView> {
    let mut divided = Vec::with_capacity(shards.len());
    for shard in shards {
        let Some(primary) =
            shard.nodes.first().filter(|_| !shard.slots.is_empty()).map(|node| node.core_ports)
        else {
            divided.push(shard);
            continue;
        };
        let mut by_port: BTreeMap<Option<u16>, Vec<SlotRange>> = BTreeMap::new();
        for range in shard.slots.iter().flat_map(|&range| parts(range, &[primary], client)) {
            by_port.entry(primary.of_slot(range.first, client)).or_default().push(range);
        }
        for slots in by_port.into_values() {
            let mut nodes = shard.nodes.clone();
            for node in &mut nodes {
                let of_core = only_port(&slots, node.core_ports, client);
                name_port(of_core, client, &mut node.port, &mut node.tls_port);
            }
            divided.push(ShardView { id: shard.id, slots, nodes });
        }
    }
    divided
}

/// Cuts a range into the longest parts in which each of the nodes has one port.
fn parts(range: SlotRange, nodes: &[CorePorts], client: ClientKind) -> Vec<SlotRange> {
    if nodes.iter().all(|ports| ports.of_slot(range.first, client).is_none()) {
        return vec![range];
    }
    let is_same =
        |a: Slot, b: Slot| nodes.iter().all(|ports| ports.of_slot(a, client) == ports.of_slot(b, client));
    let mut parts: Vec<SlotRange> = Vec::new();
    for slot in range.slots() {
        match parts.last_mut() {
            Some(part) if is_same(part.first, slot) => part.last = slot,
            _ => parts.push(SlotRange::one(slot)),
        }
    }
    parts
}

/// Returns the port of the core that has all these slots, if one has.
fn only_port(slots: &[SlotRange], ports: CorePorts, client: ClientKind) -> Option<u16> {
    let mut all = slots.iter().flat_map(|range| range.slots()).map(|slot| ports.of_slot(slot, client));
    let first = all.next()??;
    all.all(|port| port == Some(first)).then_some(first)
}

/// Puts the port of a core, if there is one, in the place of the node's port for this kind of client.
fn name_port(of_core: Option<u16>, client: ClientKind, port: &mut u16, tls_port: &mut u16) {
    let named = if client.is_tls { tls_port } else { port };
    *named = of_core.unwrap_or(*named);
}
