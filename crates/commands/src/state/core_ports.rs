//! A port for each data core (`cluster-core-ports`): how a node shows itself to cluster clients as several nodes.
//!
//! Cluster clients send a command to the address that CLUSTER SLOTS names for its slot, and take each address for a
//! node. So for each slot of this node the answer names the port of the core that holds the slot, and a command
//! arrives at the core that has its keys:
//!
//! ```text
//!     this node, two cores        0-127 at home on core 0, 128-255 on core 1, and so on
//!     its slots                   0-199
//!     CLUSTER SLOTS               0-127 127.0.0.1:17379    128-199 127.0.0.1:17380
//! ```
//!
//! 1. Other nodes are named by the one port that they announce: a node knows only its own cores.
//! 2. A replica names its own ports for the slots of its primary, where clients send reads to it.
//! 3. Clients add up what DBSIZE, KEYS and SCAN answer at all addresses, so at the port of a core these commands
//!    count only the keys of that core. All other commands mean the same at each port of the node.
//! 4. The ports are either all with TLS or all without. Clients of the other kind are told the ordinary port.

use crate::state::Session;
use cluster::{NodeId, ShardView, SlotRangeView};
use slot::{Slot, SlotRange};

/// The ports of single cores: consecutive numbers, in the order of the cores. The default has no ports.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CorePorts {
    first: u16,
    cores: u8,
    have_tls: bool,
    /// All slots in order, as ranges that are at home on one core each.
    runs: Vec<(SlotRange, u8)>,
}

impl CorePorts {
    /// Makes the ports of `cores` cores. The first core has the port `first`.
    pub fn new(first: u16, cores: u8) -> CorePorts {
        let mut runs: Vec<(SlotRange, u8)> = Vec::new();
        for slot in Slot::all() {
            let home = slot::home_of(slot, cores);
            match runs.last_mut() {
                Some((range, core)) if *core == home => range.last = slot,
                _ => runs.push((SlotRange::one(slot), home)),
            }
        }
        CorePorts { first, cores, have_tls: false, runs }
    }

    /// Returns the same ports, with or without TLS.
    pub fn with_tls(self, have_tls: bool) -> CorePorts {
        CorePorts { have_tls, ..self }
    }

    /// Whether clients of these ports come by TLS.
    pub fn have_tls(&self) -> bool {
        self.have_tls
    }

    /// Returns the port of a core, or `None` if cores have no ports of their own.
    pub fn of(&self, core: u8) -> Option<u16> {
        (core < self.cores).then(|| self.first + u16::from(core))
    }

    /// Returns the core through whose port this client is connected, or `None` if it uses the port of the node.
    pub fn core_of(&self, client: &Session) -> Option<u8> {
        let port: u16 = client.local.rsplit(':').next()?.parse().ok()?;
        u8::try_from(port.checked_sub(self.first)?).ok().filter(|&core| core < self.cores)
    }

    /// Returns the ports that clients use: they begin with `first`, or are unchanged if that is 0.
    pub fn announced_from(&self, first: u16) -> CorePorts {
        CorePorts { first: if first == 0 { self.first } else { first }, ..self.clone() }
    }

    /// Divides the ranges of CLUSTER SLOTS that the node `me` serves, so that each names the port of one core.
    pub(crate) fn divide_slots(&self, me: NodeId, ranges: Vec<SlotRangeView>) -> Vec<SlotRangeView> {
        let divide = |view: SlotRangeView| match view.nodes.iter().position(|node| node.id == me) {
            Some(at) if self.cores > 0 => {
                let part = |&(run, core): &(SlotRange, u8)| {
                    let range = common(view.range, run)?;
                    let mut nodes = view.nodes.clone();
                    let node = &mut nodes[at];
                    *(if self.have_tls { &mut node.tls_port } else { &mut node.port }) = self.of(core)?;
                    Some(SlotRangeView { range, nodes })
                };
                self.runs.iter().filter_map(part).collect()
            }
            _ => vec![view],
        };
        ranges.into_iter().flat_map(divide).collect()
    }

    /// Divides the shard of the node `me` in CLUSTER SHARDS into one shard for each core that has any of its slots.
    pub(crate) fn divide_shards(&self, me: NodeId, shards: Vec<ShardView>) -> Vec<ShardView> {
        let divide = |shard: ShardView| match shard.nodes.iter().position(|node| node.id == me) {
            Some(at) if self.cores > 0 && !shard.slots.is_empty() => {
                let part = |core: u8| {
                    let runs = self.runs.iter().filter(|(_, home)| *home == core);
                    let slots =
                        runs.flat_map(|(run, _)| shard.slots.iter().filter_map(|&range| common(range, *run)));
                    let slots: Vec<SlotRange> = slots.collect();
                    let mut nodes = shard.nodes.clone();
                    let node = &mut nodes[at];
                    *(if self.have_tls { &mut node.tls_port } else { &mut node.port }) = self.of(core)?;
                    (!slots.is_empty()).then_some(ShardView { id: shard.id, slots, nodes })
                };
                (0..self.cores).filter_map(part).collect()
            }
            _ => vec![shard],
        };
        shards.into_iter().flat_map(divide).collect()
    }
}

/// Returns the slots that are in both ranges.
fn common(a: SlotRange, b: SlotRange) -> Option<SlotRange> {
    SlotRange::new(a.first.max(b.first), a.last.min(b.last))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::MiniNode;
    use crate::state::facts::NodeFacts;
    use std::sync::Arc;

    /// Makes a node with two cores at ports 17379 and 17380. Its client is connected to the port of one core or of
    /// the node.
    fn node(client_port: u16) -> MiniNode {
        let mut node = MiniNode::new(&[("cluster-enabled", "yes")]);
        let facts = NodeFacts { core_ports: CorePorts::new(17379, 2), ..NodeFacts::default() };
        let facts = Arc::new(facts);
        (0..2).for_each(|core| node.facts(core).node = Arc::clone(&facts));
        node.session.local = format!("127.0.0.1:{client_port}").into();
        node
    }

    /// Returns the slots and the port of each range in CLUSTER SLOTS.
    fn ranges(node: &mut MiniNode) -> String {
        let id = node.run("CLUSTER MYID");
        node.run("CLUSTER SLOTS").replace(&format!(" {id} []"), "")
    }

    #[test]
    fn ranges_are_divided_where_cores_change() {
        let mut node = node(6379);
        assert_eq!(ranges(&mut node), "[]");
        assert_eq!(node.run("CLUSTER ADDSLOTSRANGE 0 199 16000 16000"), "+OK");
        assert_eq!(
            ranges(&mut node),
            r#"[[:0 :127 ["" :17379]] [:128 :199 ["" :17380]] [:16000 :16000 ["" :17380]]]"#
        );
        assert_eq!(node.run("CONFIG SET cluster-announce-core-base-port 7100"), "+OK");
        assert!(ranges(&mut node).starts_with(r#"[[:0 :127 ["" :7100]] [:128 :199 ["" :7101]]"#));
        assert!(node
            .run("CLUSTER NODES")
            .contains(" :6379@16379 myself,master - 0 0 0 connected 0-199 16000"));
    }

    #[test]
    fn a_shard_is_divided_by_cores() {
        let mut node = node(6379);
        let ports = |node: &mut MiniNode| -> Vec<String> {
            let text = node.run("CLUSTER SHARDS");
            let shards = text.split(r#""slots" "#).skip(1);
            let brief = |shard: &str| {
                let (slots, rest) = shard.split_once(']').expect("a list of slots");
                let port = rest.split(r#""port" :"#).nth(1).and_then(|rest| rest.split(' ').next());
                format!("{slots}] {}", port.expect("a port"))
            };
            shards.map(brief).collect()
        };
        assert_eq!(ports(&mut node), ["[] 6379"]);
        node.run("CLUSTER ADDSLOTSRANGE 200 201");
        assert_eq!(ports(&mut node), ["[:200 :201] 17380"]);
        node.run("CLUSTER ADDSLOTSRANGE 0 199 256 257");
        assert_eq!(ports(&mut node), ["[:0 :127 :256 :257] 17379", "[:128 :201] 17380"]);
    }

    #[test]
    fn the_port_of_a_core_counts_only_its_keys() {
        // The slots of these keys are 15495, 3300 and 11298.
        let keys = ["a", "b", "d"];
        for (port, count, found) in [(6379, ":3", "d b a"), (17379, ":1", "d"), (17380, ":2", "b a")] {
            let mut node = node(port);
            keys.iter().for_each(|key| assert_eq!(node.run(&format!("SET {key} v")), "+OK"));
            assert_eq!(node.run("DBSIZE"), count, "port {port}");
            let shown: Vec<String> = found.split(' ').map(|key| format!("{key:?}")).collect();
            assert_eq!(node.run("KEYS *"), format!("[{}]", shown.join(" ")), "port {port}");
            assert_eq!(node.run("SCAN 0"), format!("[\"0\" [{}]]", shown.join(" ")), "port {port}");
            // SCAN must find the same keys, one at a step.
            let (mut cursor, mut all) = ("0".to_owned(), Vec::new());
            loop {
                let reply = node.run(&format!("SCAN {cursor} COUNT 1"));
                let parts: Vec<&str> =
                    reply.split(['"', '[', ']', ' ']).filter(|part| !part.is_empty()).collect();
                all.extend(parts[1..].iter().map(|&part| part.to_owned()));
                cursor = parts[0].to_owned();
                if cursor == "0" {
                    break;
                }
            }
            assert_eq!(all.join(" "), found, "port {port}");
        }
    }
}
