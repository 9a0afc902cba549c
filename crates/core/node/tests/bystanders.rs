//! Keys and clients that a piece of work does not concern are passed over, and nothing else is.

use crate::harness::{Node, key_of};

#[test]
fn a_new_entry_fetches_one_waiting_consumer_of_each_group() {
    for cores in [2, 4] {
        let mut node = Node::new(cores);
        node.ask(0, &["XGROUP", "CREATE", "s", "a", "$", "MKSTREAM"]);
        node.ask(0, &["XGROUP", "CREATE", "s", "b", "$"]);
        for (client, group, name) in [(1, "a", "first"), (2, "a", "second"), (3, "b", "third")] {
            assert_eq!(
                node.ask(client, &["XREADGROUP", "GROUP", group, name, "BLOCK", "0", "STREAMS", "s", ">"]),
                ""
            );
        }
        node.pass_ms(777);
        node.ask(0, &["XADD", "s", "1-1", "f", "v"]);
        assert_eq!([1, 2, 3].map(|client| node.text(client).contains("1-1")), [true, false, true]);
        assert!(
            node.ask(0, &["XINFO", "CONSUMERS", "s", "a"]).contains("idle\r\n:777\r\n"),
            "it was not tried"
        );

        node.ask(0, &["XADD", "s", "2-1", "f", "v"]);
        assert!(node.text(2).contains("2-1"));
    }
}

#[test]
fn keys_without_an_expiry_do_not_slow_active_expiry_down() {
    let mut node = Node::new(1);
    for number in 0..20_000 {
        let key = format!("{{t}}{number}");
        node.ask(0, &["SET", &key, "v", "PX", "10"][..if number % 100 == 0 { 5 } else { 3 }]);
    }
    node.pass_ms(11);
    node.tick(0);
    assert_eq!(node.ask(0, &["DBSIZE"]), ":19800\r\n");
}

#[test]
fn scan_finds_the_keys_of_a_hash_tag_on_any_core_in_one_step() {
    let mut node = Node::new(2);
    for number in 0..200 {
        node.ask(0, &["SET", &format!("key:{number}"), "v"]);
    }
    for tag in [0, 1].map(|core| format!("{{{}}}", key_of(core, "t"))) {
        node.ask(0, &["SET", &tag, "v"]);
        let keys = format!("*1\r\n${}\r\n{tag}\r\n", tag.len());
        assert_eq!(node.ask(1, &["KEYS", &format!("{tag}*")]), keys);
        assert_eq!(
            node.ask(1, &["SCAN", "0", "MATCH", &format!("{tag}*")]),
            format!("*2\r\n$1\r\n0\r\n{keys}")
        );
    }
}
