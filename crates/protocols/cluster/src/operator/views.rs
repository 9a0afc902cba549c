//! The replies to the CLUSTER subcommands that only read: NODES, INFO, SLOTS, SHARDS, LINKS, REPLICAS (sections 11 and
//! 13).
//!
//! Texts are byte for byte those of Redis. Tables are returned as values, because RESP2 and RESP3 write them
//! differently. Tools compare the answers of several nodes, so the order is the same on all of them: ranges in the
//! order of slots, split only where the owner changes; the replicas of a primary by name; shards by their first slot.
//! Only CLUSTER NODES lists nodes in the order in which this node came to know them.

use crate::failover::stale;
use crate::machine::Cluster;
use crate::membership::nodes::{Node, NodeKey};
use crate::wire::codec::kind;
use crate::{
    ClientKind, ClusterError, ClusterState, CorePorts, EndpointType, Family, NodeFlags, NodeId, ShardId,
};
use slot::{SLOTS, Slot, SlotRange, SlotSet};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

/// One range in the reply to CLUSTER SLOTS.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SlotRangeView {
    /// The slots.
    pub range: SlotRange,
    /// The owner of the slots, then those of its replicas that can serve.
    pub nodes: Vec<NodeView>,
}

/// A node in the reply to CLUSTER SLOTS.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeView {
    /// The preferred endpoint. `None` is written as a null.
    pub endpoint: Option<String>,
    /// The ordinary client port.
    pub port: u16,
    /// The TLS client port, which clients that came by TLS get instead.
    pub tls_port: u16,
    /// The ports of its cores.
    pub core_ports: CorePorts,
    /// The node's name.
    pub id: NodeId,
    /// The `ip` and the `hostname`, if they are known and are not the endpoint, and the `availability-zone`, if it has one.
    pub metadata: Vec<(&'static str, String)>,
}

/// A shard in the reply to CLUSTER SHARDS.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShardView {
    /// The shard's name, which the reply does not show.
    pub id: ShardId,
    /// The slots of its primary.
    pub slots: Vec<SlotRange>,
    /// The primary and its replicas.
    pub nodes: Vec<ShardNodeView>,
}

/// A node in the reply to CLUSTER SHARDS.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShardNodeView {
    /// The node's name.
    pub id: NodeId,
    /// The ordinary client port. The reply leaves it out if it is 0.
    pub port: u16,
    /// The TLS client port. The reply leaves it out if it is 0.
    pub tls_port: u16,
    /// The ports of its cores.
    pub core_ports: CorePorts,
    /// The node's address.
    pub ip: String,
    /// The preferred endpoint.
    pub endpoint: String,
    /// The node's host name. The reply leaves it out if it is empty.
    pub hostname: String,
    /// Whether the node is a replica.
    pub is_replica: bool,
    /// The node's replication offset.
    pub offset: u64,
    /// Whether the node works.
    pub health: NodeHealth,
    /// The node's availability zone. The reply leaves it out if it is empty.
    pub zone: String,
}

/// The field `health` in the reply to CLUSTER SHARDS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeHealth {
    /// The node serves clients.
    Online,
    /// The node has failed.
    Fail,
    /// The node is a replica that has no data yet.
    Loading,
}

impl NodeHealth {
    /// Returns the text in the reply.
    pub fn as_str(self) -> &'static str {
        match self {
            NodeHealth::Online => "online",
            NodeHealth::Fail => "fail",
            NodeHealth::Loading => "loading",
        }
    }
}

/// A link in the reply to CLUSTER LINKS.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LinkView {
    /// Which of the two nodes made the link.
    pub direction: Direction,
    /// The node at the other end.
    pub node: NodeId,
    /// When the link was made, in unix milliseconds.
    pub created_ms: u64,
    /// `r` if the link is read from, followed by `w` if bytes wait to be written.
    pub events: &'static str,
    /// How many bytes wait to be written.
    pub send_buffer_bytes: u64,
}

/// The field `direction` in the reply to CLUSTER LINKS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// This node made the link.
    To,
    /// The other node made the link.
    From,
}

impl Direction {
    /// Returns the text in the reply.
    pub fn as_str(self) -> &'static str {
        match self {
            Direction::To => "to",
            Direction::From => "from",
        }
    }
}

/// The reader for whom a node is described.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reader {
    /// nodes.conf.
    File,
    /// A client of this kind.
    Client(ClientKind),
    /// A client that takes the core at this port for a node. Only one line of CLUSTER NODES `may_be_myself`.
    OfCore { client: ClientKind, port: u16, may_be_myself: bool },
}

/// How CLUSTER NODES and CLUSTER REPLICAS list a node whose cores have ports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lines {
    /// In one line, with its ordinary port.
    ByNode,
    /// In a line for each port that CLUSTER SLOTS names.
    ByCore {
        /// The core of this node at whose port the client asks.
        asked: Option<u8>,
    },
}

impl Cluster {
    /// CLUSTER NODES, for a client that came by IPv4 and without TLS.
    pub fn nodes_text(&self) -> String {
        self.nodes_text_for(ClientKind::default())
    }

    /// CLUSTER NODES.
    pub fn nodes_text_for(&self, client: ClientKind) -> String {
        self.nodes_text_in(client, Lines::ByNode)
    }

    /// CLUSTER NODES, in such lines.
    pub fn nodes_text_in(&self, client: ClientKind, lines: Lines) -> String {
        let all = self.nodes.iter().flat_map(|(key, node)| self.lines_of(key, node, client, lines));
        all.map(|line| line + "\n").collect()
    }

    /// CLUSTER REPLICAS. Returns lines like those of CLUSTER NODES.
    pub fn replicas(&self, id: &[u8], client: ClientKind) -> Result<Vec<String>, ClusterError> {
        self.replicas_in(id, client, Lines::ByNode)
    }

    /// CLUSTER REPLICAS, in such lines.
    pub fn replicas_in(
        &self,
        id: &[u8],
        client: ClientKind,
        lines: Lines,
    ) -> Result<Vec<String>, ClusterError> {
        let key = self.view().node_of(id).ok_or_else(|| ClusterError::unknown_node(id))?;
        if self.nodes[key].is_replica() {
            return Err(ClusterError::NotAPrimary);
        }
        let replicas = self.replicas_by_name(key).into_iter();
        Ok(replicas.flat_map(|(key, node)| self.lines_of(key, node, client, lines)).collect())
    }

    /// Returns the lines of one node for a client.
    fn lines_of(&self, key: NodeKey, node: &Node, client: ClientKind, lines: Lines) -> Vec<String> {
        let line = |reader: Reader| {
            let mut line = String::new();
            self.describe(&mut line, key, node, reader);
            line
        };
        let Lines::ByCore { asked } = lines else { return vec![line(Reader::Client(client))] };
        let served = self.shown_slots(node.replica_of().unwrap_or(key));
        let ports: BTreeSet<u16> =
            served.iter().map_while(|slot| node.core_ports.of_slot(slot, client)).collect();
        let Some(&first) = ports.first() else { return vec![line(Reader::Client(client))] };
        // Tools ask each address for its own line, and add up the slots of these lines.
        let own = asked
            .and_then(|core| node.core_ports.of(core))
            .filter(|port| ports.contains(port))
            .unwrap_or(first);
        ports.iter().map(|&port| line(Reader::OfCore { client, port, may_be_myself: port == own })).collect()
    }

    /// CLUSTER COUNT-FAILURE-REPORTS.
    pub fn count_failure_reports(&self, now_ms: u64, id: &[u8]) -> Result<usize, ClusterError> {
        let key = self.view().node_of(id).ok_or_else(|| ClusterError::unknown_node(id))?;
        Ok(self.count_reports(now_ms, key))
    }

    /// CLUSTER INFO.
    pub fn info_text(&self) -> String {
        let (mut assigned, mut ok, mut suspected, mut failed) = (0, 0, 0, 0);
        for (_, node) in self.nodes.iter() {
            let count = node.slots.len();
            assigned += count;
            *(if node.has_failed() {
                &mut failed
            } else if node.is_suspected() {
                &mut suspected
            } else {
                &mut ok
            }) += count;
        }
        let mut out = String::new();
        let mut line = |name: &str, value: &dyn std::fmt::Display| {
            write!(out, "{name}:{value}\r\n").expect("a String takes whatever is written to it");
        };
        let state = match self.state() {
            ClusterState::Ok => "ok",
            ClusterState::Fail => "fail",
        };
        line("cluster_state", &state);
        line("cluster_slots_assigned", &assigned);
        line("cluster_slots_ok", &ok);
        line("cluster_slots_pfail", &suspected);
        line("cluster_slots_fail", &failed);
        line("cluster_known_nodes", &self.nodes.len());
        line("cluster_size", &self.view().size());
        line("cluster_current_epoch", &self.current_epoch);
        line("cluster_my_epoch", &self.nodes[self.primary_or_myself()].config_epoch);
        for (direction, counts) in [("sent", &self.stats.sent), ("received", &self.stats.received)] {
            for (name, &count) in kind::NAMES.iter().zip(counts).filter(|&(_, &count)| count > 0) {
                line(&format!("cluster_stats_messages_{name}_{direction}"), &count);
            }
            line(&format!("cluster_stats_messages_{direction}"), &counts.iter().sum::<u64>());
        }
        line("total_cluster_links_buffer_limit_exceeded", &self.stats.links_over_limit);
        for (name, value) in crate::voters::info_fields(&self.view()) {
            line(&name, &value);
        }
        let view = self.view();
        for (number, (_, node)) in self.others().filter(|(_, node)| view.loads(node)).enumerate() {
            line(&format!("cluster_loading_node{number}"), &format_args!("id={}", node.id));
        }
        if let Some((has, part)) = self.forming.growth_progress(&self.view()) {
            line("cluster_growing_slots", &has);
            line("cluster_growing_slots_wanted", &part);
        }
        let may_lack_writes =
            self.behind.is_known() && !self.is_stopping && stale::awaits_primary(&self.view(), self.myself);
        if may_lack_writes && !self.view().facts.has_record
            || self.stale.is_stale(&self.view(), &self.reports)
        {
            line("cluster_stale_replica", &1);
        }
        let (risk, hindrance) = self.spread.risk().filter(|_| self.settings.forms()).unzip();
        for (name, words) in [
            ("cluster_spread_risk", risk),
            ("cluster_spread_waits_for", hindrance),
            ("cluster_stop_waits_for", self.stop_waits_for()),
            ("cluster_waits_for", self.waits_for()),
        ] {
            // redis-py fails at a line with a second colon, as in an IPv6 address.
            words.into_iter().for_each(|words| line(name, &words.replace(':', "-")));
        }
        out
    }

    /// CLUSTER SLOTS.
    pub fn slots(&self, family: Family) -> Vec<SlotRangeView> {
        let mut ranges: Vec<(NodeKey, SlotRange)> = Vec::new();
        for (key, _) in self.nodes.iter() {
            ranges.extend(self.shown_slots(key).ranges().map(|ends| (key, range(ends))));
        }
        ranges.sort_unstable_by_key(|(_, range)| range.first);
        let mut nodes: BTreeMap<NodeKey, Vec<NodeView>> = BTreeMap::new();
        ranges
            .into_iter()
            .map(|(owner, range)| {
                let nodes = nodes.entry(owner).or_insert_with(|| {
                    let serving =
                        |&(key, node): &(NodeKey, &Node)| !node.has_failed() && self.offset_of(key) != 0;
                    let replicas = self.replicas_by_name(owner).into_iter().filter(serving);
                    let views = std::iter::once((owner, &self.nodes[owner])).chain(replicas);
                    views.map(|(_, node)| self.node_view(node, family)).collect()
                });
                SlotRangeView { range, nodes: nodes.clone() }
            })
            .collect()
    }

    /// CLUSTER SHARDS. The slots of a shard are those of its first node that has any: a failed primary stays in
    /// its shard without slots, beside its successor.
    pub fn shards(&self, family: Family) -> Vec<ShardView> {
        let mut members: BTreeMap<ShardId, Vec<(NodeKey, &Node)>> = BTreeMap::new();
        for (key, node) in self.nodes.iter().filter(|(_, node)| !node.in_handshake) {
            members.entry(node.shard).or_default().push((key, node));
        }
        let mut shards: Vec<ShardView> = members
            .into_iter()
            .map(|(id, mut nodes)| {
                nodes.sort_by_key(|(_, node)| (node.slots.is_empty(), node.is_replica(), node.id));
                ShardView {
                    id,
                    slots: self.shown_slots(nodes[0].0).ranges().map(range).collect(),
                    nodes: nodes.into_iter().map(|(key, node)| self.shard_node(key, node, family)).collect(),
                }
            })
            .collect();
        shards.sort_by_key(|shard| (shard.slots.first().map_or(SLOTS, |range| range.first.get()), shard.id));
        shards
    }

    fn shard_node(&self, key: NodeKey, node: &Node, family: Family) -> ShardNodeView {
        let offset = self.offset_of(key);
        ShardNodeView {
            id: node.id,
            port: node.port,
            tls_port: node.tls_port,
            core_ports: node.core_ports,
            ip: node.client_addresses.address(family, &node.ip).to_owned(),
            endpoint: self.view().endpoint(node, family).unwrap_or_default(),
            hostname: node.hostname.clone(),
            is_replica: node.is_replica(),
            offset,
            health: if node.has_failed() {
                NodeHealth::Fail
            } else if node.is_replica() && offset == 0 {
                NodeHealth::Loading
            } else {
                NodeHealth::Online
            },
            zone: node.zone.clone(),
        }
    }

    /// CLUSTER LINKS. Links of unknown nodes are left out.
    pub fn links(&self) -> Vec<LinkView> {
        let mut views = Vec::new();
        for (_, node) in self.nodes.iter() {
            for id in node.outbound.into_iter().chain(node.inbound) {
                let Some(link) = self.links.get(id) else { continue };
                views.push(LinkView {
                    direction: if id.is_outbound() { Direction::To } else { Direction::From },
                    node: node.id,
                    created_ms: link.created_ms,
                    events: match (link.up, link.unsent > 0) {
                        (true, false) => "r",
                        (true, true) => "rw",
                        (false, _) => "",
                    },
                    send_buffer_bytes: link.unsent,
                });
            }
        }
        views
    }

    /// Returns the slots for which clients are sent to a node. Imported slots count for their source until nodes.conf has them.
    fn shown_slots(&self, key: NodeKey) -> Cow<'_, SlotSet> {
        let mut shown = Cow::Borrowed(&self.nodes[key].slots);
        for (imported, source) in self.moves.imports.unsaved_imports(&self.view()) {
            if key == self.myself {
                shown.to_mut().difference_with(imported);
            } else if key == source {
                let mut taken = imported.clone();
                taken.intersect_with(&self.me().slots);
                shown.to_mut().union_with(&taken);
            }
        }
        shown
    }

    fn replicas_by_name(&self, primary: NodeKey) -> Vec<(NodeKey, &Node)> {
        let mut replicas: Vec<(NodeKey, &Node)> = self.nodes.replicas_of(primary).collect();
        replicas.sort_by_key(|(_, node)| node.id);
        replicas
    }

    fn offset_of(&self, key: NodeKey) -> u64 {
        match key == self.myself {
            true => self.replication.offset,
            false => self.nodes[key].offset,
        }
    }

    fn node_view(&self, node: &Node, family: Family) -> NodeView {
        let preferred = self.settings.preferred_endpoint_type;
        let mut metadata = Vec::new();
        if preferred != EndpointType::Ip {
            metadata.push(("ip", node.client_addresses.address(family, &node.ip).to_owned()));
        }
        if preferred != EndpointType::Hostname && !node.hostname.is_empty() {
            metadata.push(("hostname", node.hostname.clone()));
        }
        if !node.zone.is_empty() {
            metadata.push(("availability-zone", node.zone.clone()));
        }
        NodeView {
            endpoint: self.view().endpoint(node, family),
            port: node.port,
            tls_port: node.tls_port,
            core_ports: node.core_ports,
            id: node.id,
            metadata,
        }
    }

    /// Writes the line of one node in CLUSTER NODES. For nodes.conf the line has more fields.
    pub(crate) fn describe(&self, out: &mut String, key: NodeKey, node: &Node, reader: Reader) {
        let is_myself = key == self.myself && !matches!(reader, Reader::OfCore { may_be_myself: false, .. });
        let mut put = |text: std::fmt::Arguments| {
            out.write_fmt(text).expect("a String takes whatever is written to it");
        };
        let (ip, port) = match reader {
            Reader::File => (&*node.ip, node.port),
            Reader::Client(client) => (
                node.client_addresses.address(client.family, &node.ip),
                client.port(node.port, node.tls_port),
            ),
            Reader::OfCore { client, port, .. } => {
                (node.client_addresses.address(client.family, &node.ip), port)
            }
        };
        put(format_args!("{} {ip}:{}@{}", node.id, port, node.bus_port));
        if reader == Reader::File {
            put(format_args!(",{},tls-port={}", node.hostname, node.tls_port));
            // Version 0.9 reads no other name, and each heartbeat tells it again.
            if !node.human_nodename.is_empty() && node.human_nodename.is_ascii() {
                put(format_args!(",nodename={}", node.human_nodename));
            }
            put(format_args!(",shard-id={}", node.shard));
            let addresses = &node.client_addresses;
            for (name, address) in [("client-ipv4", &addresses.ipv4), ("client-ipv6", &addresses.ipv6)] {
                if !address.is_empty() {
                    put(format_args!(",{name}={address}"));
                }
            }
        } else if !node.hostname.is_empty() {
            put(format_args!(",{}", node.hostname));
        }
        let primary = node.replica_of().map(|primary| &self.nodes[primary]);
        let flags = node.flags().with_if(is_myself, NodeFlags::MYSELF).names();
        let primary_id = primary.map_or("-", |primary| primary.id.as_str());
        let epoch = primary.unwrap_or(node).config_epoch;
        let is_connected = key == self.myself || self.view().is_linked(key);
        let link = if is_connected { "connected" } else { "disconnected" };
        put(format_args!(
            " {flags} {primary_id} {} {} {epoch} {link}",
            node.ping_sent_ms, node.pong_received_ms
        ));
        let slots = if reader == Reader::File { Cow::Borrowed(&node.slots) } else { self.shown_slots(key) };
        let of_core: Option<SlotSet> = match reader {
            Reader::OfCore { client, .. } => Some(
                slots.iter().filter(|&slot| node.core_ports.of_slot(slot, client) == Some(port)).collect(),
            ),
            _ => None,
        };
        for ends in of_core.as_ref().unwrap_or(&slots).ranges() {
            put(format_args!(" {}", range(ends)));
        }
        if is_myself {
            for (slot, &target) in &self.slots.migrating_to {
                put(format_args!(" [{slot}->-{}]", self.nodes[target].id));
            }
            for (slot, &source) in &self.slots.importing_from {
                put(format_args!(" [{slot}-<-{}]", self.nodes[source].id));
            }
        }
    }
}

fn range((first, last): (Slot, Slot)) -> SlotRange {
    SlotRange { first, last }
}

/// The lines of CLUSTER HELP between the title and the HELP entry, which every command with subcommands has.
pub const HELP: &[&str] = &[
    "ADDSLOTS <slot> [<slot> ...]",
    "    Assign slots to current node.",
    "ADDSLOTSRANGE <start slot> <end slot> [<start slot> <end slot> ...]",
    "    Assign slots which are between <start-slot> and <end-slot> to current node.",
    "BUMPEPOCH",
    "    Advance the cluster config epoch.",
    "COUNT-FAILURE-REPORTS <node-id>",
    "    Return number of failure reports for <node-id>.",
    "COUNTKEYSINSLOT <slot>",
    "    Return the number of keys in <slot>.",
    "DELSLOTS <slot> [<slot> ...]",
    "    Delete slots information from current node.",
    "DELSLOTSRANGE <start slot> <end slot> [<start slot> <end slot> ...]",
    "    Delete slots information which are between <start-slot> and <end-slot> from current node.",
    "FAILOVER [FORCE|TAKEOVER]",
    "    Promote current replica node to being a master.",
    "FORGET <node-id>",
    "    Remove a node from the cluster.",
    "GETKEYSINSLOT <slot> <count>",
    "    Return key names stored by current node in a slot.",
    "FLUSHSLOTS",
    "    Delete current node own slots information.",
    "INFO",
    "    Return information about the cluster.",
    "KEYSLOT <key>",
    "    Return the hash slot for <key>.",
    "MEET <ip> <port> [<bus-port>]",
    "    Connect nodes into a working cluster.",
    "MYID",
    "    Return the node id.",
    "MYSHARDID",
    "    Return the node's shard id.",
    "NODES",
    "    Return cluster configuration seen by node. Output format:",
    "    <id> <ip:port@bus-port[,hostname]> <flags> <master> <pings> <pongs> <epoch> <link> <slot> ...",
    "REPLICATE <node-id>",
    "    Configure current node as replica to <node-id>.",
    "RESET [HARD|SOFT]",
    "    Reset current node (default: soft).",
    "SET-CONFIG-EPOCH <epoch>",
    "    Set config epoch of current node.",
    "SETSLOT <slot> (IMPORTING <node-id>|MIGRATING <node-id>|STABLE|NODE <node-id>)",
    "    Set slot state.",
    "REPLICAS <node-id>",
    "    Return <node-id> replicas.",
    "SAVECONFIG",
    "    Force saving cluster configuration on disk.",
    "SLOTS",
    "    Return information about slots range mappings. Each range is made of:",
    "    start, end, master and replicas IP addresses, ports and ids",
    "SHARDS",
    "    Return information about slot range mappings and the nodes associated with them.",
    "LINKS",
    "    Return information about all network links between this node and its peers.",
    "    Output format is an array where each array element is a map containing attributes of a link",
];
