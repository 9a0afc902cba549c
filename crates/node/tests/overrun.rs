//! Clients that send and close without waiting: what they asked is done, but new ones wait meanwhile.

use crate::harness::{key_of, Node};
use node::{ConnId, Output};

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
