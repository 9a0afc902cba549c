//! A transaction with scripts runs on the core of its slot, and begins again with all keys if a script needs more.

use crate::harness::{Node, key_of};

const COUNT: &str = "for i = 1, tonumber(ARGV[1]) do redis.call('incr', KEYS[1] .. 'n') end \
    if ARGV[2] then redis.call('incr', ARGV[2]) end return redis.call('get', KEYS[1])";

fn transaction(key: &str, arguments: &[&str]) -> Vec<u8> {
    let (mut bytes, script) = (Vec::new(), [&["EVAL", COUNT, "1", key], arguments].concat());
    let confined = ["EVAL", "return redis.call('incr', KEYS[1])", "1", key];
    for command in [&["MULTI"][..], &["INCR", key], &confined, &script, &["APPEND", key, "0"], &["EXEC"]] {
        commands::write_command(&mut bytes, command.iter().copied());
    }
    bytes
}

#[test]
fn scripts_with_one_hash_tag_stop_no_other_core() {
    let (mut node, key) = (Node::new(2), format!("{{{}}}", key_of(1, "tag")));
    node.receive(1, &transaction(&key, &["3"]));
    assert!(node.text(1).ends_with("*4\r\n:1\r\n:2\r\n$1\r\n2\r\n:2\r\n"), "no other core has had a turn");
    assert_eq!(node.ask(0, &["GET", &format!("{key}n")]), "$1\r\n3\r\n");
}

#[test]
fn a_transaction_that_begins_again_does_everything_once() {
    let (key, elsewhere) = (format!("{{{}}}", key_of(1, "tag")), key_of(0, "other"));
    for (client, arguments) in
        [(0, &["3", &elsewhere][..]), (1, &["3", &elsewhere]), (0, &["9000"]), (1, &["9000"])]
    {
        let [once, twice] = [1, 2].map(|cores| {
            let mut node = Node::started_with(cores, None, &["--notify-keyspace-events", "Kg$x"]);
            node.ask(1 - client, &["PSUBSCRIBE", &format!("__keyspace@0__:{key}")]);
            node.ask(client, &["SET", &key, "7", "PX", "5"]);
            node.pass_ms(6);
            node.ask(client, &["WATCH", &format!("{key}n")]);
            for _ in 0..2 {
                node.send_bytes(client, &transaction(&key, arguments));
                node.settle();
            }
            (
                node.text(client),
                node.text(1 - client),
                node.ask(client, &["MGET", &key, &format!("{key}n"), &elsewhere]),
            )
        });
        assert!(once.0.ends_with("*4\r\n:21\r\n:22\r\n$2\r\n22\r\n:3\r\n"), "{once:?}");
        assert_eq!(once, twice);
    }
}
