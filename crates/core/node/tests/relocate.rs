//! Clients follow the active cores, and notice nothing.

use crate::harness::{Node, key_of};
use node::{ConnId, FromControl};
use std::sync::Arc;

fn activate(node: &mut Node, cores: u8) {
    node.turn(0, |core| core.set_wanted_cores(cores));
    node.settle();
    assert_eq!(node.cores[0].active_cores(), cores);
}

fn clients(node: &Node) -> Vec<usize> {
    node.cores.iter().map(node::Core::connections).collect()
}

/// Calls `test` at each moment of the parking of the second core, which has the clients 1 and 3. Client 1 has sent `first`.
fn while_parking(first: &str, test: impl Fn(&mut Node)) {
    for steps in 0..20 {
        let mut node = Node::new(2);
        node.send_bytes(1, first.as_bytes());
        node.settle();
        node.replies(1);
        node.turn(0, |core| core.set_wanted_cores(1));
        (0..steps).for_each(|_| _ = node.step());
        test(&mut node);
        node.settle();
        assert_eq!(clients(&node)[1], 0);
    }
}

#[test]
fn all_clients_leave_parked_cores_and_only_busy_ones_come_back() {
    let mut node = Node::new(4);
    activate(&mut node, 1);
    assert_eq!(clients(&node), [8, 0, 0, 0]);
    activate(&mut node, 4);
    assert_eq!(clients(&node), [8, 0, 0, 0]);
    for _ in 0..3 {
        [0, 2, 4, 6].into_iter().for_each(|client| assert_eq!(node.say(client, &[b"PING"]), "+PONG"));
        assert_eq!(clients(&node), [5, 1, 1, 1]);
    }
}

#[test]
fn a_client_moves_with_its_session_and_half_a_command() {
    while_parking("CLIENT SETNAME worker\r\nMULTI\r\nINCR a\r\n*2\r\n$4\r\nIN", |node| {
        node.send_bytes(1, b"CR\r\n$1\r\na\r\nEXEC\r\nCLIENT GETNAME\r\nCLIENT ID\r\n");
        node.settle();
        assert_eq!(node.text(1), "+QUEUED\r\n*2\r\n:1\r\n:2\r\n$6\r\nworker\r\n:2\r\n");
    });
}

#[test]
fn a_client_that_moves_is_listed_once_and_can_be_killed() {
    while_parking("", |node| {
        let list = String::from_utf8(node.run(0, &[b"CLIENT", b"LIST"])).unwrap();
        let ids: Vec<&str> = list.split_whitespace().filter(|word| word.starts_with("id=")).collect();
        assert_eq!(ids, ["id=1", "id=2", "id=3", "id=4"]);
    });
    while_parking("SUBSCRIBE a\r\n", |node| {
        assert_eq!(node.say(0, &[b"CLIENT", b"KILL", b"ID", b"2"]), ":1");
        assert_eq!(clients(node), [3, 0]);
    });
}

#[test]
fn a_client_that_moves_counts_once() {
    while_parking("", |node| {
        assert_eq!(node.cores.iter().map(node::Core::net_connections).sum::<i64>(), 4);
        let info = String::from_utf8(node.run(0, &[b"INFO", b"clients"])).unwrap();
        assert!(info.contains("connected_clients:4\r"), "{info}");
    });
}

#[test]
fn a_blocked_client_delays_no_message_and_moves_when_it_is_served() {
    let mut node = Node::new(2);
    node.run(1, &[b"BLPOP", b"q", b"0"]);
    activate(&mut node, 1);
    node.unread = 0b10;
    assert_eq!((node.core_of(1), node.exchange(0, "PUBLISH a x\r\n").as_str()), (1, ":0\r\n"));
    node.run(0, &[b"RPUSH", b"q", b"x"]);
    assert_eq!((node.core_of(1), node.text(1).as_str()), (0, "*2\r\n$1\r\nq\r\n$1\r\nx\r\n"));
}

#[test]
fn a_subscriber_gets_each_message_of_clients_and_of_the_bus_in_order() {
    while_parking("SUBSCRIBE a\r\n", |node| {
        let (audience, mut pushes) = (node.cores[0].facts().node.audience.clone(), Vec::new());
        for text in ["x1", "x2"] {
            audience.publish(false, b"a", text.as_bytes(), &mut pushes);
            audience.pushes_of_bus()[pushes.last().unwrap().to.cores().trailing_zeros() as usize] += 1;
            node.send_bytes(0, format!("PUBLISH a y{text}\r\n").as_bytes());
            node.settle();
        }
        // The mail for the new core comes first.
        pushes.sort_by_key(|push| push.to.cores());
        for push in pushes {
            node.control(push.to.cores().trailing_zeros() as u8, FromControl::Push(vec![push]));
            node.settle();
        }
        let heard = node.text(1);
        let lines = |first| heard.lines().filter(|line| line.starts_with(first)).collect::<Vec<_>>();
        assert_eq!([lines('x'), lines('y')], [["x1", "x2"], ["yx1", "yx2"]]);
    });
}

#[test]
fn a_subscriber_moves_while_a_script_keeps_a_message_for_it() {
    for core in [0, 1] {
        let mut node = Node::new(2);
        let send = |node: &mut Node, client, line: &str| {
            node.send_bytes(client, line.as_bytes());
            (0..40).for_each(|_| _ = node.step());
            node.text(client)
        };
        activate(&mut node, 1);
        [1, 2].into_iter().for_each(|client| _ = node.run(client, &[b"SUBSCRIBE", b"c"]));
        activate(&mut node, 2);
        let (script, key) = ("redis.call('PUBLISH', 'c', 'x') while true do end", key_of(core, "key"));
        send(&mut node, 0, &format!("EVAL \"{script}\" 1 {key}\r\n"));
        for client in [1, 2, 1, 2] {
            assert_ne!(send(&mut node, client, "PING\r\n"), "");
        }
        assert_ne!(node.core_of(1), node.core_of(2));
        node.pass_ms(6_000);
        assert_eq!(send(&mut node, 3, "SCRIPT KILL\r\n"), "+OK\r\n");
        assert_eq!([1, 2].map(|client| node.text(client).matches("message").count()), [1, 1]);
    }
}

#[test]
fn a_client_hears_once_of_a_migration_whichever_core_learns_of_it_first() {
    let notice = Arc::new(cluster::SlotNotice { number: 7, is_over: false, moves: Vec::new() });
    for cores in [[0, 1], [1, 0]] {
        while_parking("HELLO 3\r\nCLIENT MAINT_NOTIFICATIONS ON\r\n", |node| {
            for core in cores {
                node.control(core, FromControl::SlotsMove(Arc::clone(&notice)));
                node.settle();
            }
            assert_eq!(node.text(1).matches("SMIGRATING").count(), 1);
        });
    }
}

#[test]
fn a_cache_hears_once_of_a_change() {
    while_parking("HELLO 3\r\nCLIENT TRACKING ON\r\nGET a\r\n", |node| {
        node.run(0, &[b"SET", b"a", b"1"]);
        assert_eq!(node.say(1, &[b"GET", b"a"]), ">2 $10 invalidate *1 $1 a $1 1");
    });
}

/// Returns a node whose client 1 is about to move, but has not read its last reply.
fn with_unread_reply() -> Node {
    let mut node = Node::new(2);
    node.run(1, &[b"BLPOP", b"q", b"0"]);
    activate(&mut node, 1);
    node.reads = false;
    node.run(2, &[b"RPUSH", b"q", b"x"]);
    node.reads = true;
    node
}

#[test]
fn a_message_waits_for_a_subscription_that_moves_with_its_client() {
    let mut node = with_unread_reply();
    node.run(1, &[b"SUBSCRIBE", b"a"]);
    assert_eq!(node.say(0, &[b"PUBLISH", b"a", b"x"]), "");
    node.turn(1, |core| core.handle_sent(ConnId(1), None));
    node.settle();
    assert_eq!((node.core_of(1), node.text(0).as_str()), (0, ":1\r\n"));
}

#[test]
fn a_client_that_does_not_read_stays_and_its_commands_run() {
    let mut node = with_unread_reply();
    node.run(1, &[b"SET", b"a", b"1"]);
    node.pass_ms(100);
    node.settle();
    assert_eq!((node.core_of(1), node.say(0, &[b"GET", b"a"]).as_str()), (1, "$1 1"));
}
