//! Reports of the cluster and of the role: when they reach their clients, and which of them a core answers by itself.

use crate::harness::{Node, key_of};
use crate::open_slots::map;
use node::{FromControl, ToCluster, ToControl};
use resp::Reply;
use state::replication::{LinkState, PrimaryFacts, ReplicationFacts};
use std::sync::Arc;

fn routing(version: u64) -> FromControl {
    FromControl::Routing(map(|map| map.version = version))
}

/// Answers all requests to the bus with this status. Returns how many there were.
fn answer(node: &mut Node, status: &str) -> usize {
    let mut count = 0;
    for (core, told) in std::mem::take(&mut node.told) {
        let ToControl::Cluster(ToCluster::Request(request)) = told else { continue };
        let mut reply = Reply::new(request.session.protocol);
        reply.simple(status);
        node.control(core, FromControl::Reply(request.conn, reply));
        count += 1;
    }
    count
}

#[test]
fn a_report_waits_for_the_other_cores_but_only_once_for_a_stuck_one() {
    let mut node = Node::in_cluster(2, map(|_| ()));
    node.control(0, routing(2));
    node.ask(0, &["CLUSTER", "INFO"]);
    answer(&mut node, "up");
    assert_eq!(node.ask(2, &["CLUSTER", "INFO"]) + &node.text(0), "");
    node.control(1, routing(2));
    node.settle();
    assert_eq!([node.text(0), node.text(2)], ["+up\r\n"; 2]);

    node.control(0, routing(3));
    assert_eq!(node.ask(0, &["CLUSTER", "INFO"]), "");
    node.pass_ms(500);
    node.settle();
    assert_eq!(node.text(0), "+up\r\n");
    node.control(0, routing(4));
    assert_eq!(node.ask(0, &["CLUSTER", "INFO"]), "+up\r\n");
}

#[test]
fn the_bus_is_asked_once_for_all_clients_of_a_kind_until_the_reply_is_outdated() {
    let mut node = Node::in_cluster(1, map(|_| ()));
    let bus = Arc::clone(&node.cores[0].facts().node.bus);
    for name in ["SLOTS", "SHARDS", "NODES", "INFO", "MYID"] {
        assert_eq!(node.ask(0, &["CLUSTER", name]) + &node.ask(1, &["CLUSTER", name]), "");
        assert_eq!(answer(&mut node, name), 1);
        assert_eq!(
            node.text(0) + &node.text(1) + &node.ask(0, &["CLUSTER", name]),
            format!("+{name}\r\n").repeat(3)
        );
    }
    bus.note_change();
    assert_eq!(node.ask(0, &["CLUSTER", "SLOTS"]), "+SLOTS\r\n");
    assert_eq!(node.ask(0, &["CLUSTER", "INFO"]), "");
    bus.note_change();
    assert_eq!(node.ask(1, &["CLUSTER", "INFO"]), "");
    assert_eq!(answer(&mut node, "new"), 2, "the first reply may be from before the change");

    bus.note_map_change();
    node.ask(1, &["HELLO", "3"]);
    node.ask(0, &["CLUSTER", "SLOTS"]);
    node.ask(1, &["CLUSTER", "SLOTS"]);
    assert_eq!(answer(&mut node, "new"), 2, "each protocol has its own reply");
}

#[test]
fn a_long_transaction_is_not_one_request_to_the_bus() {
    let mut node = Node::in_cluster(1, map(|_| ()));
    node.exchange(0, &format!("MULTI\r\n{}EXEC\r\n", "CLUSTER SLOTS\r\n".repeat(40)));
    node.settle();
    assert_eq!(answer(&mut node, "map"), 1);
    assert!(node.text(0).ends_with(&format!("*40\r\n{}", "+map\r\n".repeat(40))));
}

#[test]
fn a_node_is_a_replica_of_the_primary_in_its_map_before_replication_follows() {
    let mut node = Node::in_cluster(2, map(|_| ()));
    let demoted = map(|map| (map.version, map.is_replica, map.primary) = (2, true, Some(1)));
    node.control(1, FromControl::Routing(Arc::clone(&demoted)));
    assert!(node.ask(0, &["HELLO"]).contains("replica"));
    assert!(node.ask(1, &["FLUSHALL"]).starts_with("-READONLY"));

    let shown = |followed: Option<usize>| {
        let primary = followed.map(|index| &demoted.nodes[index]);
        let primary = primary.map(|it| PrimaryFacts {
            id: Some(it.id),
            port: it.port,
            link: LinkState::Connected,
            ..Default::default()
        });
        let facts = ReplicationFacts { is_replica: primary.is_some(), primary, ..Default::default() };
        facts
            .shown_primary(node.cores[0].config(), Some(&demoted))
            .map(|primary| (primary.port, primary.link))
    };
    assert_eq!([shown(None), shown(Some(2))], [Some((7001, LinkState::Connect)); 2]);
    assert_eq!(shown(Some(1)), Some((7001, LinkState::Connected)));
}

#[test]
fn without_a_lease_writes_wait_for_the_routing_of_the_bus_that_goes_on() {
    let (mut node, key) = (Node::in_cluster(2, map(|_| ())), key_of(0, "k"));
    node.cores[0].set_routing_for_writes(u64::MAX);
    assert_eq!(node.ask(0, &["SET", &key, "v"]), "");
    node.cores[0].set_routing_for_writes(2);
    assert_eq!(node.ask(2, &["GET", &key]), "$-1\r\n");
    node.control(0, routing(2));
    assert_eq!(node.text(0), "+OK\r\n");
}
