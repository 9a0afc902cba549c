//! What a core owes its clients beside replies: pushes without delay, whole timeouts, and a place in CLIENT LIST.

use crate::harness::Node;
use node::{BusLoad, ConnId};

const CLIENT: u8 = 0;
const OTHER: u8 = 1;

/// Otherwise the core sleeps until its next tick before it sends more.
#[test]
fn the_end_of_a_send_is_awaited_while_pushes_wait_behind_it() {
    let mut node = Node::new(1);
    node.exchange(CLIENT, "SUBSCRIBE news\r\n");
    let publish = format!("PUBLISH news {}\r\n", "x".repeat(20_000));
    node.turn(0, |core| {
        for _ in 0..10 {
            core.handle_received(ConnId(OTHER.into()), publish.as_bytes());
            core.seal(|| 1);
        }
    });
    (0..10).for_each(|_| _ = node.step());
    node.replies(OTHER);
    let sends = node.sends;
    let messages = sends.iter().map(|send| String::from_utf8_lossy(&send.bytes).matches("message").count());
    assert_eq!(messages.sum::<usize>(), 10);
    let (_, before_the_last) = sends.split_last().expect("there are some");
    assert!(!before_the_last.is_empty() && before_the_last.iter().all(|send| send.is_awaited));
}

#[test]
fn no_wait_ends_before_its_time() {
    for commands in ["BLPOP q 0.01\r\n", "XREAD BLOCK 10 STREAMS s $\r\n", "CLIENT PAUSE 10\r\nGET k\r\n"] {
        let mut node = Node::new(1);
        node.now_us += 900;
        node.exchange(CLIENT, commands);
        // The next turn is 9,999 microseconds later.
        node.now_us += 9_998;
        node.step();
        assert!(node.sends.is_empty(), "{commands}");
        node.now_us += 999;
        node.step();
        assert_eq!(node.sends.len(), 1, "{commands}");
    }
}

#[test]
fn a_closed_client_is_listed_until_its_commands_have_run_or_it_is_killed() {
    const COMMANDS: usize = 5_000;
    for is_killed in [false, true] {
        let mut node = Node::new(1);
        node.exchange(CLIENT, &"INCR n\r\n".repeat(COMMANDS));
        node.turn(0, |core| core.handle_closed(ConnId(CLIENT.into())));
        let is_listed = |node: &mut Node| node.exchange(OTHER, "CLIENT LIST\r\n").contains("id=1 ");
        assert!(is_listed(&mut node));
        if is_killed {
            assert_eq!(node.exchange(OTHER, "CLIENT KILL ID 1\r\n"), ":1\r\n");
        }
        assert!((0..COMMANDS).any(|_| !is_listed(&mut node)));
        assert_eq!(node.exchange(OTHER, "INCRBY n 0\r\n") == format!(":{COMMANDS}\r\n"), !is_killed);
    }
}

/// The first key is located with its pipeline, and the others some at a time by the handler.
#[test]
fn commands_with_any_number_of_keys_find_each_key_in_a_pipeline() {
    let mut node = Node::new(1);
    for count in [1, 2, 3, 16, 17, 32, 33, 64, 65] {
        let list = |each: fn(usize) -> String| (0..count).map(each).collect::<String>();
        let (keys, pairs) = (list(|i| format!(" k{i}")), list(|i| format!(" k{i} {i:02}")));
        let values = list(|i| format!("$2\r\n{i:02}\r\n"));
        let pipeline = format!(
            "MSET{pairs}\r\nMSET a b c\r\nMGET{keys}\r\nGET k0\r\nEXISTS none{keys} k0\r\nDEL{keys} k0\r\nTOUCH{keys}\r\n"
        );
        let refused = "-ERR wrong number of arguments for 'mset' command";
        let expected = format!(
            "+OK\r\n{refused}\r\n*{count}\r\n{values}$2\r\n00\r\n:{}\r\n:{count}\r\n:0\r\n",
            count + 1
        );
        assert_eq!(node.exchange(CLIENT, &pipeline), expected, "{count} keys");
    }
}

#[test]
fn only_those_who_may_publish_wait_for_a_bus_that_is_behind() {
    let script = "EVAL \"return redis.call('PUBLISH', 'news', 1)\" 0\r\n";
    let transaction = "MULTI\r\nSET k v\r\nPUBLISH news 1\r\nEXEC\r\n";
    for cores in [1, 2] {
        let mut node = Node::new(cores);
        let set_load = |node: &mut Node, load| {
            (0..cores).for_each(|core| _ = node.turn(core, |core| core.set_bus_load(load)));
            node.settle();
        };
        for (load, commands, replies, waits) in [
            (BusLoad::Behind, "PUBLISH news 1\r\nPING\r\n", ":0\r\n+PONG\r\n", true),
            (BusLoad::Behind, "SPUBLISH news 1\r\n", ":0\r\n", true),
            (BusLoad::Behind, transaction, "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n:0\r\n", true),
            (BusLoad::Behind, script, ":0\r\n", false),
            (BusLoad::FarBehind, script, ":0\r\n", true),
            (BusLoad::FarBehind, "EVAL_RO \"return 0\" 0\r\n", ":0\r\n", false),
        ] {
            set_load(&mut node, load);
            let early = node.exchange(CLIENT, commands);
            assert_eq!(early != replies, waits, "{commands}");
            assert_eq!(node.exchange(OTHER, "SET k v\r\n"), "+OK\r\n");
            set_load(&mut node, BusLoad::KeepsUp);
            assert_eq!(early + &node.text(CLIENT), replies);
        }
    }
}
