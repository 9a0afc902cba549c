//! What another thread may run for a core that sleeps (rule R15).

use crate::harness::{key_of, Node};
use node::{ConnId, Core, Message};

const CLIENT: ConnId = ConnId(1_000);

/// Lets a new client of core 0 send inline commands. Returns whether core 1 may be helped with what it gets of them.
fn may_be_helped(node: &mut Node, commands: &str) -> bool {
    let [sender, sleeper]: &mut [Core; 2] = (&mut node.cores[..]).try_into().expect("two cores");
    sender.handle_accepted(CLIENT, "test".into(), "test".into(), true, None);
    sender.handle_received(CLIENT, commands.replace(';', "\r\n").as_bytes());
    let (mut sent, order) = (0, cross_core::order::Order::new(1 << 20));
    while let Some((_, share)) = sender.poll_share() {
        sleeper.handle_share(share);
        sent += 1;
    }
    sender.enter(&order);
    let messages: Vec<(u8, Message)> =
        std::iter::from_fn(|| sender.poll_message()).map(|(_, message)| (0, message)).collect();
    assert!(sent + messages.len() > 0, "{commands} needs the other core");
    sleeper.may_be_helped(sleeper.now(), &messages)
}

#[test]
fn only_commands_of_bounded_cost_are_helped() {
    let [small, medium, large, awaited] = ["small", "medium", "large", "awaited"].map(|name| key_of(1, name));
    let own = key_of(0, "own");
    for (commands, is_helped) in [
        (format!("GET {large};SET {large} x;"), true),
        (format!("MGET {own} {small};"), true),
        (format!("BITCOUNT {small};"), true),
        (format!("MULTI;INCR {small};EXEC;"), true),
        (format!("GET {medium};"), true),
        (format!("MGET{};", format!(" {medium}").repeat(10)), false),
        (format!("PFADD {medium} a b c d e f;"), false),
        (format!("PFADD {large} a;"), false),
        (format!("BITCOUNT {large};"), false),
        (format!("GET {own};APPEND {large} x;"), false),
        (format!("SETRANGE {small} 500000000 x;"), false),
        (format!("MULTI;BITOP NOT {small} {large};EXEC;"), false),
        (format!("GET {small};KEYS *;"), false),
        (format!("EVAL return 1 {small};"), false),
        (format!("SUNIONSTORE {own} {small};"), false),
        (format!("RPUSH {awaited} x;"), false),
        (format!("MGET{};", format!(" {small}").repeat(300)), false),
    ] {
        let mut node = Node::new(2);
        node.run(0, &[b"SET", small.as_bytes(), b"1"]);
        node.run(0, &[b"SETRANGE", medium.as_bytes(), b"10000", b"x"]);
        node.run(0, &[b"SETRANGE", large.as_bytes(), b"100000", b"x"]);
        assert_eq!(node.say(1, &[b"BLPOP", awaited.as_bytes(), b"0"]), "");
        assert_eq!(may_be_helped(&mut node, &commands), is_helped, "{commands}");
    }
}

#[test]
fn only_a_cores_own_thread_can_read_its_sockets() {
    let core = &Node::new(2).cores[1];
    assert!(core.may_be_helped(core.now(), &[]));
    assert!(!core.may_be_helped(core.now(), &[(0, Message::Read(1))]));
}
