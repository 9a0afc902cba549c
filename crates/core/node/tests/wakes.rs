//! What wakes those who wait for a key, and what does not.

use crate::harness::{Node, brief};

#[test]
fn a_key_whose_time_has_come_wakes_nobody() {
    for cores in [1, 2] {
        let mut node = Node::new(cores);
        let (waiter, writer) = (0, 1);
        assert_eq!(node.say(waiter, &[b"BLPOP", b"k", b"0"]), "");
        for words in [&[&b"SELECT"[..], b"1"][..], &[b"RPUSH", b"k", b"old"], &[b"PEXPIRE", b"k", b"5"]] {
            node.run(writer, words);
        }
        node.pass_ms(6);
        assert_eq!(node.say(writer, &[b"SWAPDB", b"0", b"1"]), "+OK");
        assert_eq!(node.say(writer, &[b"SELECT", b"0"]), "+OK");
        assert_eq!(node.say(writer, &[b"DBSIZE"]), ":1", "nobody has looked for it");
        assert_eq!(node.say(writer, &[b"RPUSH", b"k", b"new"]), ":1");
        assert_eq!(node.say(waiter, &[]), "*2 $1 k $3 new");
    }
}

#[test]
fn a_chain_of_waits_ends_before_the_next_command() {
    let clients = 0..4;
    for first in clients.clone() {
        for second in clients.clone().filter(|&second| second != first) {
            let writer =
                clients.clone().find(|writer| ![first, second].contains(writer)).expect("there are four");
            let mut node = Node::new(2);
            assert_eq!(node.say(first, &[b"BRPOPLPUSH", b"{t}1", b"{t}2", b"0"]), "");
            assert_eq!(node.say(second, &[b"BRPOPLPUSH", b"{t}2", b"{t}1", b"0"]), "");
            node.send(writer, &[&[b"RPUSH", b"{t}1", b"x"], &[b"LRANGE", b"{t}1", b"0", b"-1"]]);
            node.settle();
            assert_eq!(brief(&node.replies(writer)), ":1 *1 $1 x", "clients {first} and {second} wait");
        }
    }
}
