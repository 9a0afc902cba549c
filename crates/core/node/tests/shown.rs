//! Which changes the AOF must have before a reply leaves.

use crate::harness::{Node, key_of};

fn node(cores: u8) -> Node {
    Node::started_with(cores, None, &["--cluster-enabled", "no", "--appendonly", "yes"])
}

/// Returns the reply that client 0 gets for a command, and the log number for which it waits.
fn ask(node: &mut Node, command: &str) -> (String, u64) {
    node.receive(0, format!("{command}\r\n").as_bytes());
    // A node with a script that does not end never settles.
    for _ in 0..3 {
        (0..12).for_each(|_| _ = node.step());
        (0..node.cores.len() as u8).for_each(|core| node.tick(core));
    }
    let shown = node.sends.iter().filter(|send| send.conn.0 == 0).map(|send| send.shown).max();
    (node.text(0), shown.expect(command))
}

#[test]
fn the_error_of_a_script_waits_for_its_writes_whatever_it_says() {
    for code in ["BUSY", "UNKILLABLE", "UNBLOCKED"] {
        let script = format!("redis.call('SET', KEYS[1], 1) return redis.error_reply('{code} x')");
        assert_eq!(
            ask(&mut node(2), &format!("EVAL \"{script}\" 1 a")),
            (format!("-{code} x\r\n"), u64::MAX)
        );
    }
}

#[test]
fn a_refusal_because_of_a_long_script_waits_for_nothing() {
    let mut node = node(2);
    assert_eq!(ask(&mut node, "FT.CREATE index SCHEMA field TAG").0, "+OK\r\n");
    assert_eq!(ask(&mut node, "DBSIZE").1, u64::MAX);
    node.send(1, &[&[b"EVAL", b"redis.call('SET', KEYS[1], 1) while true do end", b"1", b"a"]]);
    (0..12).for_each(|_| _ = node.step());
    node.pass_ms(6000);
    (0..3).for_each(|_| _ = node.step());
    for command in [
        "GET a",
        "DBSIZE",
        "KEYS *",
        "FLUSHALL",
        "RENAME a b",
        "EVAL return 1 a",
        "EVAL return 2 a b",
        "EVAL \"return redis.call('GET', 'a')\" 0",
        "FT.SEARCH index *",
        "FUNCTION KILL",
        "SCRIPT KILL",
    ] {
        let (reply, shown) = ask(&mut node, command);
        assert!(reply.starts_with("-BUSY") || reply.starts_with("-UNKILLABLE"), "{command}: {reply}");
        assert_eq!(shown, 0, "{command}");
    }
}

#[test]
fn a_read_does_not_wait_for_a_message() {
    for (cores, home) in [(1, 0), (2, 0), (2, 1)] {
        let (mut node, key) = (node(cores), key_of(home, "k"));
        ask(&mut node, &format!("SET {key} 1"));
        let before = ask(&mut node, &format!("GET {key}"));
        assert!((1..u64::MAX).contains(&before.1));
        for command in ["PUBLISH news text", "SPUBLISH news text", "MULTI\r\nPUBLISH news text\r\nEXEC"] {
            assert_eq!(ask(&mut node, command).1, u64::MAX);
            assert_eq!(ask(&mut node, &format!("GET {key}")), before, "{command} with {cores} cores");
        }
    }
}
