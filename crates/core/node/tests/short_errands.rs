//! What the hub of a replica may run for a core that sleeps.

use crate::harness::{Node, key_of};
use node::Errand;
use resp::OwnedBatch;

fn errand(command: &str) -> Box<Errand> {
    let commands = OwnedBatch::of(&command.split(' ').collect::<Vec<_>>());
    Box::new(Errand { commands, ..Errand::default() })
}

#[test]
fn only_cheap_commands_on_the_cores_own_keys_are_short() {
    let [small, large, awaited] = ["small", "large", "awaited"].map(|name| key_of(1, name));
    let mut node = Node::new(2);
    node.run(0, &[b"SETRANGE", large.as_bytes(), b"100000", b"x"]);
    assert_eq!(node.say(1, &[b"BLPOP", awaited.as_bytes(), b"0"]), "");
    for (command, is_short) in [
        (format!("SET {small} x"), true),
        (format!("PERSIST {large}"), true),
        (format!("BITOP NOT {small} {large}"), false),
        (format!("SET {} x", key_of(0, "elsewhere")), false),
        (format!("EVAL return 1 {small}"), false),
        (format!("RPUSH {awaited} x"), false),
        (format!("SADD {small}{}", " x".repeat(300)), false),
        ("FLUSHALL".to_owned(), false),
    ] {
        let core = &node.cores[1];
        assert_eq!(core.is_short_errand(&errand(&command), core.now()), is_short, "{command}");
    }
}

#[test]
fn a_push_needs_the_cores_own_thread() {
    let mut node = Node::new(1);
    for command in [&["HELLO", "3"][..], &["CLIENT", "TRACKING", "ON"], &["GET", "cached"]] {
        node.ask(0, command);
    }
    for (command, wakes) in [("SET other 1", false), ("SET cached 1", true)] {
        let core = &mut node.cores[0];
        core.begin_turn(core.now());
        assert!(!core.run_short_errand(errand(command)));
        core.seal(|| 1 << 20);
        assert_eq!(core.needs_own_turn(), wakes, "{command}");
    }
}
