//! A successor, and the subscribers of plain ports that are on their way to it.

use crate::harness::Node;
use crate::open_slots::map;
use cluster::{PlainPrimary, PlainRoute};
use node::FromControl;
use state::plain::hand_over;
use state::replication::ReplicationFacts;
use std::sync::Arc;

fn keys_after_ticks(node: &mut Node) -> usize {
    for _ in 0..5 {
        node.pass_ms(100);
        (0..2).for_each(|core| node.tick(core));
        node.settle();
    }
    node.cores.iter().map(node::Core::keys).sum()
}

#[test]
fn no_key_expires_from_the_promotion_until_the_last_subscriber_is_accounted_for() {
    let mut node = Node::in_cluster(2, map(|map| map.plain = Some(PlainRoute::Nowhere)));
    let role = |version, is_replica| {
        FromControl::Role(version, Arc::new(ReplicationFacts { is_replica, ..Default::default() }))
    };
    let facts = Arc::clone(&node.cores[0].facts().node);
    node.say(0, &[b"SET", b"a", b"1", b"PX", b"10"]);
    node.tell(|| role(1, true));
    hand_over::take_note(&facts, b"ringslot-1 listeners 0 1 1 0", node.now_us / 1_000);
    node.tell(|| role(2, false));
    assert_eq!(keys_after_ticks(&mut node), 1);
    let here = PlainRoute::Here(PlainPrimary { epoch: 1, relays: Default::default() });
    node.tell(|| FromControl::Routing(map(|map| (map.version, map.plain) = (2, Some(here.clone())))));
    assert_eq!(keys_after_ticks(&mut node), 1);
    facts.hand_over.note_absent(1, node.now_us / 1_000);
    assert_eq!(keys_after_ticks(&mut node), 0);
}
