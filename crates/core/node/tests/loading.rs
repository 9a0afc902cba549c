//! Clients of a replica that loads its primary's data: they wait for a short load, and are refused in a long one.

use crate::harness::{Node, key_of};
use node::FromControl;
use state::replication::ReplicationFacts;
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

/// Core 0 knows that a long load is over, and core 1 does not. Then both do, and core 0 opens first.
#[test]
fn no_client_is_refused_after_another_has_seen_the_end_of_a_load() {
    let mut node = Node::new(2);
    let tell = |node: &mut Node, core: u8, loading: bool, load_is_ending: bool| {
        node.pass_ms(300);
        let facts = ReplicationFacts { loading, load_is_ending, ..Default::default() };
        node.control(core, FromControl::Role(node.now_us, Arc::new(facts)));
    };
    [0, 0, 1, 1].into_iter().for_each(|core| tell(&mut node, core, true, false));
    tell(&mut node, 0, false, true);
    let (here, there) = (key_of(0, "k"), key_of(1, "k"));
    assert_eq!(node.exchange(0, &format!("MGET {here} {there}\r\n")), "");
    assert_eq!(node.exchange(2, "CONFIG GET port\r\n"), "", "even what may run during a load waits");
    assert!(node.exchange(1, "PING\r\n").starts_with("-LOADING"));
    tell(&mut node, 1, false, true);
    tell(&mut node, 0, false, false);
    assert_eq!(node.exchange(1, "PING\r\n"), "");
    tell(&mut node, 1, false, false);
    node.settle();
    assert_eq!(node.text(0), "*2\r\n$-1\r\n$-1\r\n");
    assert!(node.text(2).contains("6379"));
    assert_eq!(node.text(1), "+PONG\r\n");
}
