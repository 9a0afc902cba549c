//! Clients of a replica that loads its primary's data: they wait for a short load, and are refused in a long one.

use crate::harness::Node;
use commands::facts::ReplicationFacts;
use node::FromControl;
use std::sync::Arc;

/// The control plane tells how replication stands, so many milliseconds later. Returns what the client gets.
fn tell(replica: &mut Node, later_ms: u64, loading: bool) -> String {
    replica.pass_ms(later_ms);
    let facts = ReplicationFacts { is_replica: true, link_up: !loading, loading, ..Default::default() };
    let role = FromControl::Role(replica.now_us, Arc::new(facts));
    replica.turn(0, |core| core.handle_control(role));
    replica.text(0)
}

#[test]
fn commands_wait_for_a_short_load() {
    let mut replica = Node::new(1);
    tell(&mut replica, 0, false);
    assert_eq!(replica.exchange(0, "GET k\r\n"), "$-1\r\n");
    assert_eq!(tell(&mut replica, 1, true), "");
    assert_eq!(replica.exchange(0, "GET k\r\nDBSIZE\r\n"), "");
    assert_eq!(tell(&mut replica, 100, true), "", "there is more to load");
    assert_eq!(tell(&mut replica, 50, false), "$-1\r\n:0\r\n");
}

#[test]
fn commands_are_refused_when_a_load_takes_long() {
    let mut replica = Node::new(1);
    tell(&mut replica, 0, true);
    assert_eq!(replica.exchange(0, "GET k\r\n"), "");
    let refused = "-LOADING Redis is loading the dataset in memory\r\n";
    assert_eq!(tell(&mut replica, 300, true), refused);
    assert_eq!(replica.exchange(0, "GET k\r\n"), refused);
    assert_eq!(tell(&mut replica, 1, false), "");
    assert_eq!(replica.exchange(0, "GET k\r\n"), "$-1\r\n");
}

#[test]
fn commands_that_may_run_during_a_load_do_not_wait() {
    let mut replica = Node::new(1);
    tell(&mut replica, 0, true);
    assert_eq!(replica.exchange(0, "CONFIG GET port\r\n"), "*2\r\n$4\r\nport\r\n$4\r\n6379\r\n");
}
