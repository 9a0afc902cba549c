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

#[test]
fn writes_that_have_piled_up_reach_the_log_in_parts() {
    for (clients, each, size) in [(1, 40, 1 << 20), (3, 100, 128 << 10), (3, 1, 9 << 20)] {
        let mut node = Node::new(2);
        node.cores.iter_mut().for_each(|core| core.want_log(true));
        node.ask(3, &["CLIENT", "PAUSE", "99999", "WRITE"]);
        let writes = command(&["SET".into(), "key".into(), "x".repeat(size)]).repeat(each);
        (0..clients).for_each(|client| node.send_bytes(client, &writes));
        node.ask(3, &["CLIENT", "UNPAUSE"]);
        while node.step()
            || node.cores.iter().any(|core| core.next_wait_ms().is_some_and(|ms| ms <= node.now_us / 1000))
        {
        }
        (0..clients).for_each(|client| assert_eq!(node.text(client), "+OK\r\n".repeat(each)));
        let lengths: Vec<usize> = node.log.iter().map(|sealed| sealed.bytes.len()).collect();
        assert_eq!(lengths.iter().sum::<usize>(), usize::from(clients) * writes.len());
        assert!(lengths.iter().all(|&length| length < 10 << 20), "{lengths:?}");
    }
}
