//! What one connection may do in a turn, however much of it the turn has received.

use crate::harness::Node;
use node::{ConnId, Output};

const GREEDY: ConnId = ConnId(0);
const OTHER: ConnId = ConnId(1);

/// A turn that has received this of the two clients. Whether there is more to do.
fn turn(node: &mut Node, greedy: &[u8], other: &[u8]) -> bool {
    node.turn(0, |core| {
        greedy.chunks(16 << 10).for_each(|bytes| core.handle_received(GREEDY, bytes));
        core.handle_received(OTHER, other);
    })
}

/// How many replies each of the two has got.
fn answered(node: &Node) -> [usize; 2] {
    let sent_to = |conn| node.sends.iter().filter(move |send| send.conn == conn).flat_map(|send| &send.bytes);
    [GREEDY, OTHER].map(|conn| sent_to(conn).filter(|byte| **byte == b'\n').count())
}

/// Whether the core receives nothing of the greedy client. It must have asked the shell for nothing else.
fn is_paused(node: &Node) -> bool {
    node.outputs.iter().fold(false, |_, output| match output {
        Output::PauseReceive(GREEDY) => true,
        Output::ResumeReceive(GREEDY) => false,
        other => panic!("{other:?}"),
    })
}

fn command(words: &[String]) -> Vec<u8> {
    let words = words.iter().map(|word| format!("${}\r\n{word}\r\n", word.len()));
    format!("*{}\r\n{}", words.len(), words.collect::<String>()).into_bytes()
}

#[test]
fn a_flood_of_commands_is_served_in_shares() {
    const COMMANDS: usize = 500;
    let flood: Vec<u8> = (0..COMMANDS)
        .flat_map(|n| {
            let members = (0..100).map(|i| format!("member:{}", n * 100 + i));
            command(&["SADD".into(), "s".into()].into_iter().chain(members).collect::<Vec<_>>())
        })
        .collect();
    let mut node = Node::new(1);
    let mut more = turn(&mut node, &flood, b"PING\r\n");
    // Five hundred words, and the command that went beyond.
    assert_eq!(answered(&node), [6, 1]);
    assert!(more && is_paused(&node), "what it sends next waits in the kernel");
    let mut turns = 1;
    while more {
        more = turn(&mut node, b"", b"PING\r\n");
        turns += 1;
        assert!(answered(&node)[0] <= 6 * turns && answered(&node)[1] == turns);
    }
    assert_eq!((answered(&node)[0], is_paused(&node)), (COMMANDS, false));
}

#[test]
fn short_commands_are_counted_themselves() {
    let mut node = Node::new(1);
    let mut more = turn(&mut node, &b"PING\r\n".repeat(10_000), b"");
    assert_eq!(answered(&node)[0], 256);
    while more {
        more = turn(&mut node, b"", b"");
    }
    assert_eq!((answered(&node)[0], is_paused(&node)), (10_000, false));
}
