//! Cores park and wake while clients and the control plane use their keys.

use crate::harness::{Node, key_of};
use node::{Core, FromControl, ToControl, ToReplication};

/// Lets core 0 begin a change.
fn want(node: &mut Node, cores: u8) {
    node.turn(0, |core| core.set_wanted_cores(cores));
}

fn change(node: &mut Node, cores: u8) {
    want(node, cores);
    node.settle();
    assert!(node.cores.iter().all(|core| core.active_cores() == cores));
}

fn keys(node: &Node) -> Vec<usize> {
    node.cores.iter().map(Core::keys).collect()
}

fn with_keys(cores: u8) -> Node {
    let mut node = Node::new(cores);
    assert_eq!(node.say(0, &[b"EVAL", b"for i = 1, 200 do redis.call('SET', i, i) end", b"0"]), "$-1");
    node.pass_ms(2_000);
    node
}

#[test]
fn keys_leave_with_their_slices_and_come_back() {
    let mut node = with_keys(5);
    let (contents, spread) = (node.contents(), keys(&node));
    for active in [2, 1, 3, 5] {
        change(&mut node, active);
        assert_eq!(node.contents(), contents);
        assert_eq!(keys(&node).iter().filter(|&&keys| keys > 0).count(), usize::from(active));
        assert_eq!(node.say(4, &[b"MGET", b"1", b"2", b"3"]), "*3 $1 1 $1 2 $1 3");
        assert_eq!(node.say(3, &[b"DBSIZE"]), ":200");
        assert!(node.say(2, &[b"SCAN", b"0", b"COUNT", b"1000"]).starts_with("*2 $1 0 *200"));
    }
    assert_eq!(keys(&node), spread);
}

#[test]
fn the_only_active_core_needs_no_other() {
    let mut node = with_keys(4);
    change(&mut node, 1);
    let pipeline = "MSET a 1 b 2 c 3\r\nRENAME a d\r\nMULTI\r\nINCR b\r\nINCR d\r\nEXEC\r\n\
                    EVAL \"return redis.call('INCR', 'c')\" 0\r\n";
    let replies = node.exchange(0, pipeline).replace("\r\n", " ");
    assert_eq!(replies, "+OK +OK +OK +QUEUED +QUEUED *2 :3 :2 :4 ");
    node.receive(0, b"DBSIZE\r\n");
    while node.turn(0, |_| ()) {}
    assert_eq!(node.text(0), ":203\r\n");
    assert!((1..4).all(|core| !node.deliver(core)));
}

#[test]
fn blocked_clients_keep_their_order() {
    let (mut node, queue) = (Node::new(2), key_of(1, "queue"));
    for (client, active) in [(1, 1), (0, 2), (3, 1)] {
        assert_eq!(node.say(client, &[b"BLPOP", queue.as_bytes(), b"0"]), "");
        change(&mut node, active);
    }
    assert_eq!(node.say(2, &[b"RPUSH", queue.as_bytes(), b"x", b"y", b"z"]), ":3");
    assert_eq!(
        [1, 0, 3].map(|client| node.text(client).trim_end().chars().last()),
        ['x', 'y', 'z'].map(Some)
    );
}

#[test]
fn a_watched_key_stays_watched() {
    let (mut node, key) = (Node::new(2), key_of(1, "key"));
    for (active, changes, reply) in [(1, true, "*-1"), (2, false, "*0"), (1, false, "*0"), (2, true, "*-1")] {
        node.run(0, &[b"WATCH", key.as_bytes()]);
        change(&mut node, active);
        node.run(1, &[if changes { b"INCR" } else { b"TYPE" }, key.as_bytes()]);
        node.run(0, &[b"MULTI"]);
        assert_eq!(node.say(0, &[b"EXEC"]), reply);
    }
}

#[test]
fn the_control_plane_counts_each_key_once_whenever_its_question_comes() {
    for (first, second) in (0..8).flat_map(|first| (0..8).map(move |second| (first, second))) {
        let mut node = with_keys(2);
        want(&mut node, 1);
        for step in 0..8 {
            for (core, _) in [(0, first), (1, second)].into_iter().filter(|&(_, at)| at == step) {
                node.turn(core, |core| core.handle_control(FromControl::TellKeys(1)));
            }
            node.step();
        }
        node.pass_ms(100);
        node.settle();
        let counts = node.told.iter().filter_map(|(_, told)| match told {
            ToControl::Replication(ToReplication::Keys { count, .. }) => Some(count),
            _ => None,
        });
        assert_eq!((counts.sum::<u64>(), keys(&node)), (200, vec![200, 0]), "steps {first} and {second}");
    }
}

#[test]
fn a_stuck_core_delays_the_others_once() {
    let mut node = Node::new(2);
    let script = format!("EVAL \"return 1\" 1 {}\r\n", key_of(0, "key"));
    want(&mut node, 1);
    assert_eq!(node.exchange(0, &script), "");
    node.pass_ms(200);
    node.tick(0);
    assert_eq!(node.text(0), ":1\r\n");
    node.pass_ms(60_000);
    node.tick(0);
    assert_eq!(node.exchange(0, &script), ":1\r\n");
    node.settle();
    assert!(node.cores[1].is_parked());
}

#[test]
fn a_slice_with_a_busy_key_moves_later() {
    let (mut node, key) = (Node::new(2), key_of(1, "key"));
    node.run(0, &[b"SET", key.as_bytes(), b"v"]);
    node.run(0, &[b"MIGRATE", b"127.0.0.1", b"1", key.as_bytes(), b"0", b"1000"]);
    let shipment = node.take_shipment();
    change(&mut node, 1);
    assert!(!node.cores[1].is_parked());
    node.arrive(shipment);
    node.pass_ms(100);
    node.settle();
    assert!(node.cores[1].is_parked());
    assert_eq!((node.text(0).as_str(), keys(&node)), ("+OK\r\n", vec![0, 0]));
}

#[test]
fn info_counts_parked_cores_without_waking_them() {
    let mut node = Node::new(2);
    node.run(1, &[b"GET", key_of(1, "key").as_bytes()]);
    [1, 3].into_iter().for_each(|client| node.play(1, |core| core.handle_closed(node::ConnId(client))));
    change(&mut node, 1);
    while node.cores[1].needs_ticks() {
        node.pass_ms(1_000);
        node.play_ticks(1);
    }
    assert!(node.ask(0, &["INFO", "commandstats"]).contains("cmdstat_get:calls=1,"));
    assert!(node.exchange(0, "INFO commandstats\r\n").contains("cmdstat_get:calls=1,"));
    assert_eq!(node.ask(0, &["CONFIG", "RESETSTAT"]), "+OK\r\n");
    assert!(!node.ask(0, &["INFO", "commandstats"]).contains("cmdstat_get"));
}
