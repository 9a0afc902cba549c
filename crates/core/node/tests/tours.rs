//! Commands that visit every core.

use crate::harness::{Node, key_of};
use node::{Cut, FromControl};
use replication::Merge;

#[test]
fn each_core_logs_the_keys_that_a_visit_finds_expired() {
    let nothing_left = "*2\r\n$1\r\n0\r\n*0\r\n";
    for (words, answer) in [(&["SCAN", "0", "COUNT", "1000"][..], nothing_left), (&["RANDOMKEY"], "$-1\r\n")]
    {
        let mut node = Node::new(2);
        let keys: Vec<String> = (0..500).map(|i| format!("key:{i}")).collect();
        for key in &keys {
            assert_eq!(node.ask(0, &["SET", key, "v", "PX", "1000"]), "+OK\r\n");
        }
        node.control(0, FromControl::Cut(Cut { id: 9, keep_log: true, snapshot: None, exported: None }));
        node.pass_ms(1001);
        assert_eq!(node.ask(0, words), answer);
        let (mut merge, mut log) = (Merge::starting_at(9), Vec::new());
        std::mem::take(&mut node.log).into_iter().for_each(|sealed| merge.push(sealed));
        while merge.poll(|bytes| log.extend_from_slice(bytes)).is_some() {}
        let log = String::from_utf8(log).expect("text");
        for key in &keys {
            assert_eq!(
                log.matches(&format!("DEL\r\n${}\r\n{key}\r\n", key.len())).count(),
                1,
                "{words:?}, {key}"
            );
        }
    }
}

#[test]
fn a_cursor_of_scan_means_the_same_in_a_script_and_in_a_transaction() {
    let mut node = Node::new(3);
    (0..300).for_each(|number| drop(node.ask(0, &["SET", &format!("key:{number}"), "v"])));
    for cursor in ["0".to_owned(), (5000 << 17 | 1).to_string(), (16_300 << 17 | 1).to_string()] {
        let words = ["SCAN", &cursor, "COUNT", "150"];
        let ordinary = node.ask(1, &words);
        assert_eq!(
            node.ask(1, &[&["EVAL", "return redis.call(unpack(ARGV))", "0"], &words[..]].concat()),
            ordinary
        );
        node.ask(1, &["MULTI"]);
        node.ask(1, &words);
        assert_eq!(node.ask(1, &["EXEC"]), format!("*1\r\n{ordinary}"));
    }
}

/// Core 1 has lent its slot to core 0, which is busy, when its client asks for figures.
#[test]
fn figures_have_the_keys_of_a_slot_that_is_lent() {
    let (here, there) = (key_of(0, "a"), key_of(1, "b"));
    for (line, figure) in [
        ("INFO keyspace", "db0:keys=2,expires=1,"),
        ("MEMORY STATS", "keys.count\r\n:2\r\n"),
        ("INFO keysizes", "lists_items:2=2"),
        ("BIGKEYS GET", &*there),
    ] {
        let mut node = Node::new(2);
        for key in [&here, &there] {
            node.ask(0, &["RPUSH", key, &"x".repeat(2_000), "y", "z"]);
        }
        node.ask(0, &["EXPIRE", &there, "100"]);
        node.receive(1, format!("{line}\r\n").as_bytes());
        assert!(node.deliver(0), "the tour visits core 0");
        node.receive(0, format!("RENAMENX {here} {there}\r\n").as_bytes());
        assert!(node.deliver(1), "core 1 lends its slot, and is visited then");
        let early = node.text(1);
        assert_eq!(early.is_empty(), line.contains("keysizes") || line.contains("BIG"), "{line}");
        node.settle();
        let reply = early + &node.text(1);
        assert!(reply.contains(figure), "{line}: {reply}");
        assert_eq!(node.ask(2, &["RENAMENX", &here, &there]), ":0\r\n", "the core lends again");
    }
}

#[test]
fn a_key_that_is_renamed_between_two_visits_counts_once() {
    for (from, to) in [(key_of(0, "a"), key_of(1, "b")), (key_of(1, "a"), key_of(0, "b"))] {
        let mut node = Node::new(2);
        node.ask(0, &["SET", &from, "v"]);
        node.receive(0, b"INFO keyspace\r\n");
        let visit = node.take_message();
        assert_eq!(node.ask(2, &["RENAME", &from, &to]), "+OK\r\n");
        node.play(1, |core| core.handle_message(0, visit));
        assert!(node.text(0).contains("db0:keys=1,"), "from {from}");
    }
}
