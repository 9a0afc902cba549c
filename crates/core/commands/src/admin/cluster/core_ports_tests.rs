//! What the commands of the cluster show to a client at the port of a core.

use crate::scenario::MiniNode;
use cluster::{ClientKind, NodeView, ShardView, SlotRangeView};
use state::clients::core_ports::*;
use state::facts::NodeFacts;
use std::sync::Arc;

/// Makes a node with two cores at ports 17379 and 17380. Its client is connected to the port of one core or of
/// the node.
fn node(client_port: u16) -> MiniNode {
    let mut node = MiniNode::new(&[("cluster-enabled", "yes")]);
    let core_ports = CorePorts::new(17379, 2);
    let cluster = node.cluster.as_mut().expect("it is enabled");
    cluster.set_settings(cluster::Settings { core_ports, ..Default::default() }, 1_700_000_000_000);
    let facts = NodeFacts { core_ports, ..NodeFacts::default() };
    let facts = Arc::new(facts);
    (0..2).for_each(|core| node.facts(core).node = Arc::clone(&facts));
    node.session.core_of_port = core_ports.core_at(&format!("127.0.0.1:{client_port}"));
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
    assert!(node.run("CLUSTER NODES").contains(" :6379@16379 myself,master - 0 0 0 connected 0-199 16000"));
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
fn a_replica_with_other_cores_divides_ranges_and_not_shards() {
    let mut node = node(6379);
    node.run("CLUSTER ADDSLOTSRANGE 0 511");
    let cluster = node.cluster.as_ref().expect("it is enabled");
    let client = ClientKind::default();
    // The cores of the replica, then the last slot and the ports of each range, and the ports of each shard.
    for (cores, ranges, shards) in [
        (0, "127 17379 6379, 255 17380 6379, 383 17379 6379, 511 17380 6379", "17379 6379, 17380 6379"),
        (1, "127 17379 100, 255 17380 100, 383 17379 100, 511 17380 100", "17379 100, 17380 100"),
        (2, "127 17379 100, 255 17380 101, 383 17379 100, 511 17380 101", "17379 100, 17380 101"),
        (3, "127 17379 100, 255 17380 101, 383 17379 102, 511 17380 100", "17379 6379, 17380 6379"),
    ] {
        let core_ports = CorePorts::new(100, cores);
        let mut views = cluster.slots(client.family);
        let replica = NodeView { core_ports, ..views[0].nodes[0].clone() };
        views[0].nodes.push(replica);
        let brief = |view: &SlotRangeView| {
            format!("{} {} {}", view.range.last, view.nodes[0].port, view.nodes[1].port)
        };
        assert_eq!(divide_slots(views, client).iter().map(brief).collect::<Vec<_>>().join(", "), ranges);

        let mut views = cluster.shards(client.family);
        let replica = cluster::ShardNodeView { core_ports, ..views[0].nodes[0].clone() };
        views[0].nodes.push(replica);
        let brief = |view: &ShardView| format!("{} {}", view.nodes[0].port, view.nodes[1].port);
        assert_eq!(divide_shards(views, client).iter().map(brief).collect::<Vec<_>>().join(", "), shards);
    }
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
