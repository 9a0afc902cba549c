//! Clients that send and close without waiting: what they asked is done, but new ones wait meanwhile.
//! If too many of them stand at a gate that stays shut, their commands are dropped.

use crate::harness::{Node, key_of};
use node::{BusLoad, ConnId, Core, Output};

const CLIENTS: usize = 300;

/// Returns whether the cores have asked to resume accepting, or to pause, since the last look.
fn accepting(node: &mut Node) -> Vec<bool> {
    let asked = node.outputs.drain(..).filter_map(|output| match output {
        Output::PauseAccept => Some(false),
        Output::ResumeAccept => Some(true),
        _ => None,
    });
    asked.collect()
}

#[test]
fn work_that_gone_clients_left_behind_holds_new_ones_back() {
    let mut node = Node::new(2);
    let (key, others) = (key_of(1, "key:"), node.cores[0].connections());
    let append = format!("*3\r\n$6\r\nAPPEND\r\n${}\r\n{key}\r\n$1\r\nx\r\n", key.len());
    node.turn(0, |core| {
        for conn in (1_000..).map(ConnId).take(CLIENTS) {
            core.handle_accepted(conn, "test:1".into(), "test:1".into(), true, None);
            core.handle_received(conn, append.as_bytes());
            core.handle_closed(conn);
        }
    });
    assert_eq!(accepting(&mut node), [false], "asked once");
    assert_eq!(node.cores[0].connections(), others + CLIENTS);

    while node.deliver(1) {}
    let (mut answers, mut resumed_at) = (0, None);
    while node.deliver(0) {
        answers += 1;
        if accepting(&mut node) == [true] {
            assert_eq!(resumed_at.replace(answers), None, "asked once");
        }
    }
    assert!(resumed_at.is_some_and(|at| at < CLIENTS), "resumed before the last: {resumed_at:?}");
    assert_eq!((node.cores[0].connections(), node.cores[0].is_settled()), (others, true));
    assert_eq!(node.cores[1].keys(), 1);
}

#[test]
fn queries_of_closed_clients_are_cancelled_before_they_hold_new_ones_back() {
    for (closed, are_cancelled) in [(10, false), (CLIENTS, true)] {
        let mut node = Node::new(2);
        assert_eq!(node.say(0, &[b"FT.CREATE", b"i", b"SCHEMA", b"t", b"TAG"]), "+OK");
        let query = b"FT.SEARCH i * TIMEOUT 0\r\n";
        node.turn(0, |core| {
            core.handle_received(ConnId(0), query);
            for conn in (1_000..).map(ConnId).take(closed) {
                core.handle_accepted(conn, "test:1".into(), "test:1".into(), true, None);
                core.handle_received(conn, query);
                core.handle_half_closed(conn);
            }
        });
        node.settle();
        assert_eq!(node.text(0), "*1\r\n:0\r\n", "a client that is still there gets its answer");
        let failed = node.sends.iter().filter(|send| send.bytes.starts_with(b"-Timeout limit")).count();
        assert_eq!((node.sends.len(), failed > closed / 2), (closed, are_cancelled));
        assert_ne!(accepting(&mut node).last(), Some(&false));
    }
}

/// Lets so many clients of core 0 send these commands and close, every other one only its sending side.
fn send_and_close(node: &mut Node, clients: usize, commands: &str) {
    for conn in (1_000..).map(ConnId).take(clients) {
        node.play(0, |core| {
            core.handle_accepted(conn, "test:1".into(), "test:1".into(), true, None);
            core.handle_received(conn, commands.as_bytes());
        });
        node.play(0, |core| match conn.0 % 2 {
            0 => core.handle_closed(conn),
            _ => core.handle_half_closed(conn),
        });
    }
}

/// Shuts or opens the gate for publishers and scripts on one core.
fn shut_gate(node: &mut Node, core: u8, is_shut: bool) {
    node.play(core, |core| core.set_bus_load(if is_shut { BusLoad::FarBehind } else { BusLoad::KeepsUp }));
}

fn incr_script(home: u8) -> String {
    format!("EVAL \"return redis.call('INCR', KEYS[1])\" 1 {}\r\n", key_of(home, "n"))
}

#[test]
fn closed_clients_at_a_gate_that_stays_shut_make_way_for_new_ones() {
    for (home, maxclients, closed) in [(0, "10000", CLIENTS), (1, "10000", CLIENTS), (1, "100", 50)] {
        let mut node = Node::started_with(2, None, &["--maxclients", maxclients]);
        let others = node.cores[0].connections();
        shut_gate(&mut node, home, true);
        assert_eq!(node.exchange(0, &incr_script(home)), "");
        send_and_close(&mut node, closed, &incr_script(home).repeat(2));
        node.play_ticks(12);
        assert_eq!(node.cores[0].connections(), others);
        let is_told =
            |output: &Output| matches!(output, Output::Log(_, text) if text.starts_with("Dropping"));
        assert!(node.outputs.iter().any(is_told));
        assert_ne!(accepting(&mut node).last(), Some(&false));
        shut_gate(&mut node, home, false);
        assert_eq!(node.text(0), ":1\r\n", "the client that has stayed is served");
        assert_eq!(node.ask(0, &["INCR", &key_of(home, "n")]), ":2\r\n");
        assert!(node.cores.iter().all(Core::is_settled));
    }
}

#[test]
fn closed_clients_at_a_gate_are_served_if_they_are_few_or_it_opens_soon() {
    for (closed, ticks) in [(10, 100), (CLIENTS, 8)] {
        let mut node = Node::new(2);
        for round in 1..=2 {
            shut_gate(&mut node, 1, true);
            send_and_close(&mut node, closed, &incr_script(1));
            node.play_ticks(ticks);
            shut_gate(&mut node, 1, false);
            assert_eq!(node.ask(0, &["INCRBY", &key_of(1, "n"), "0"]), format!(":{}\r\n", round * closed));
        }
    }
}

#[test]
fn woken_clients_that_close_in_a_pause_leave_their_elements_to_others() {
    for home in [0, 1] {
        let (mut node, queue) = (Node::started_with(2, None, &["--maxclients", "4"]), key_of(home, "queue"));
        let pop = ["BLPOP", &queue, "0"];
        for client in [0, 2, 3] {
            assert_eq!(node.ask(client, &pop), "");
        }
        for command in
            [&["MULTI"][..], &["RPUSH", &queue, "a", "b"], &["CLIENT", "PAUSE", "9999", "WRITE"], &["EXEC"]]
        {
            node.ask(1, command);
        }
        node.play(0, |core| [0, 2].into_iter().for_each(|conn| core.handle_closed(ConnId(conn))));
        node.play_ticks(30);
        assert_eq!(node.cores[0].connections(), 0);
        assert_eq!(node.ask(1, &["CLIENT", "UNPAUSE"]), "+OK\r\n");
        assert!(node.text(3).ends_with("$1\r\na\r\n"));
        assert_eq!(node.ask(1, &["LLEN", &queue]), ":1\r\n");
        assert!(node.cores.iter().all(Core::is_settled));
    }
}
