//! Writes that the control plane holds back wait, in order, and are planned anew when they are let go.

use crate::harness::{Node, key_of};
use cluster::Cluster;
use node::{Errand, FromControl, HeldBy, ToCluster, ToControl, WritesHeld};
use resp::OwnedBatch;

/// A cluster of one node, which has all slots.
fn cluster() -> Cluster {
    let settings = cluster::Settings { require_full_coverage: false, ..Default::default() };
    let mut cluster = Cluster::new(settings, 1, 1);
    cluster.handle_routing_applied(1, 1);
    cluster.add_slots_ranges(1, &[(slot::Slot::MIN, slot::Slot::MAX)]).expect("they are free");
    cluster.handle_tick(3_000);
    cluster.handle_tick(9_000);
    cluster
}

/// A turn with a message of the control plane. Returns what the core answers, and what the client gets.
fn order(node: &mut Node, order: FromControl) -> (Vec<ToControl>, String) {
    node.told.clear();
    node.turn(0, |core| core.handle_control(order));
    (node.told.drain(..).map(|(_, told)| told).collect(), node.text(0))
}

#[test]
fn held_writes_meet_the_routing_that_they_were_held_for() {
    let mut cluster = cluster();
    let mut node = Node::in_cluster(1, cluster.routing_map());
    assert_eq!(node.exchange(0, "SET a 1\r\nSET b 1\r\n"), "+OK\r\n+OK\r\n");
    let (answers, _) = order(&mut node, FromControl::HoldWrites(HeldBy::Cluster, 5));
    assert!(
        matches!(
            answers[..],
            [ToControl::Cluster(ToCluster::WritesHeld(WritesHeld { version: 5, highest: 1 }))]
        ),
        "{answers:?}"
    );

    assert_eq!(node.exchange(0, "GET a\r\nSET a 2\r\nGET a\r\n"), "$1\r\n1\r\n", "reads pass up to a write");
    let (answers, _) = order(&mut node, FromControl::CountKeys(6, None));
    assert!(
        matches!(answers[..], [ToControl::Cluster(ToCluster::KeysCounted { version: 6, keys: 2, .. })]),
        "{answers:?}"
    );
    let (answers, _) = order(&mut node, FromControl::CountKeys(7, Some(slot::slot_of(b"a"))));
    assert!(
        matches!(answers[..], [ToControl::Cluster(ToCluster::KeysCounted { version: 7, keys: 1, .. })]),
        "{answers:?}"
    );

    cluster.del_slots(9_000, &[slot::slot_of(b"a")]).expect("it is ours");
    let (_, replies) = order(&mut node, FromControl::Routing(cluster.routing_map()));
    let refused = "-CLUSTERDOWN Hash slot not served\r\n";
    assert_eq!(replies, format!("{refused}{refused}"));
    assert_eq!(node.exchange(0, "SET b 2\r\n"), "");
    let (_, replies) = order(&mut node, FromControl::Routing(cluster.routing_map()));
    assert_eq!(replies, "", "a write that is still this node's goes on waiting");
    assert_eq!(order(&mut node, FromControl::ReleaseWrites(HeldBy::Cluster)).1, "+OK\r\n");
}

#[test]
fn client_pause_and_a_hold_do_not_end_each_other() {
    let mut node = Node::in_cluster(1, cluster().routing_map());
    assert_eq!(node.exchange(0, "CLIENT PAUSE 1000 WRITE\r\n"), "+OK\r\n");
    order(&mut node, FromControl::HoldWrites(HeldBy::Cluster, 1));
    assert_eq!(node.exchange(0, "CLIENT UNPAUSE\r\n"), "+OK\r\n");
    assert_eq!(node.exchange(0, "SET a 1\r\n"), "", "the hold goes on");
    let (_, replies) = order(&mut node, FromControl::ReleaseWrites(HeldBy::Cluster));
    assert_eq!(replies, "+OK\r\n");

    assert_eq!(node.exchange(0, "CLIENT PAUSE 1000 WRITE\r\n"), "+OK\r\n");
    order(&mut node, FromControl::HoldWrites(HeldBy::Cluster, 2));
    assert_eq!(node.exchange(0, "SET a 1\r\n"), "");
    let (_, replies) = order(&mut node, FromControl::ReleaseWrites(HeldBy::Cluster));
    assert_eq!(replies, "", "the pause goes on");
    node.pass_ms(1_001);
    node.step();
    assert_eq!(node.text(0), "+OK\r\n");
}

#[test]
fn the_cluster_and_replication_do_not_end_the_hold_of_the_other() {
    for (first, last) in [(HeldBy::Cluster, HeldBy::Replication), (HeldBy::Replication, HeldBy::Cluster)] {
        let mut node = Node::in_cluster(1, cluster().routing_map());
        order(&mut node, FromControl::HoldWrites(first, 1));
        order(&mut node, FromControl::HoldWrites(last, 1));
        assert_eq!(node.exchange(0, "SET a 1\r\n"), "");
        assert_eq!(order(&mut node, FromControl::ReleaseWrites(first)).1, "");
        assert_eq!(order(&mut node, FromControl::ReleaseWrites(last)).1, "+OK\r\n");
    }
}

#[test]
fn a_transaction_of_an_import_waits_for_a_hold_without_its_locks() {
    let ways = [(0, false), (1, false), (1, true)];
    for ((second, alone), is_held_by_pause) in ways.into_iter().flat_map(|way| [(way, true), (way, false)]) {
        let mut node = Node::new(2);
        let [busy, a, b] = [key_of(0, "busy"), key_of(0, "a"), key_of(second, "b")];
        if !alone {
            // A busy key makes a transaction take locks, also for slots of its own core.
            node.ask(0, &["SET", &busy, "1"]);
            node.ask(0, &["MIGRATE", "host", "1", &busy, "0", "1000"]);
            node.take_shipment();
        }
        match is_held_by_pause {
            true => drop(node.ask(1, &["CLIENT", "PAUSE", "99999", "WRITE"])),
            false => node.tell(|| FromControl::HoldWrites(HeldBy::Cluster, 5)),
        }
        let mut commands = OwnedBatch::of(&["INCR", &a]);
        commands.push(OwnedBatch::of(&["INCR", &b]).args(0));
        let errand = Errand { commands, atomic: !alone, alone, is_import: true, ..Errand::default() };
        node.control(0, FromControl::Run(Box::new(errand)));
        assert_eq!(node.ask(3, &["EXISTS", &a, &b]), ":0\r\n");
        match is_held_by_pause {
            true => drop(node.ask(1, &["CLIENT", "UNPAUSE"])),
            false => node.tell(|| FromControl::ReleaseWrites(HeldBy::Cluster)),
        }
        assert_eq!(node.ask(3, &["MGET", &a, &b]), "*2\r\n$1\r\n1\r\n$1\r\n1\r\n");
    }
}
