//! Writes that wait for a slow replica.

use crate::harness::{Node, key_of};
use replication::Allowance;

/// For so long the rate is used up in each round.
const ROUND_MS: u64 = 50;

/// Tells the cores that the rate is used up. A portion has 4,000 bytes.
fn use_up(node: &mut Node) {
    let allowance = Allowance { rate: 1_000_000, used_until_ms: node.now_us / 1000 + ROUND_MS };
    node.cores.iter_mut().for_each(|core| core.set_allowance(allowance));
    (0..node.cores.len() as u8).for_each(|core| node.play(core, |_| {}));
}

/// Gives each core one portion.
fn play_round(node: &mut Node) {
    node.pass_ms(ROUND_MS);
    use_up(node);
    node.pass_ms(1);
    use_up(node);
}

#[test]
fn each_kind_of_write_waits_once_and_reads_go_on() {
    let (here, there) = (key_of(0, "key"), key_of(1, "key"));
    for (request, reply) in [
        (format!("INCR {here}\r\nINCR {there}\r\nINCR {here}\r\nINCR {there}"), ":1\r\n:1\r\n:2\r\n:2\r\n"),
        (format!("MSET {here} 1 {there} 1"), "+OK\r\n"),
        (format!("MSETNX {here} 1 {there} 1"), ":1\r\n"),
        (format!("SINTER {here} {there}\r\nMSETNX {here} 1 {there} 1"), ":1\r\n"),
        (format!("MULTI\r\nINCR {here}\r\nINCR {there}\r\nEXEC"), "*2\r\n:1\r\n:1\r\n"),
        (format!("EVAL \"return redis.call('incr', '{there}')\" 1 {here}"), ":1\r\n"),
        ("PUBLISH news today".to_owned(), ":0\r\n"),
        ("FLUSHALL".to_owned(), "+OK\r\n"),
    ] {
        let mut node = Node::new(2);
        use_up(&mut node);
        for _ in 0..2 {
            node.receive(0, format!("{request}\r\n").as_bytes());
            node.settle();
            assert!(!node.text(0).ends_with(reply), "{request}");
            assert_eq!(node.ask(2, &["MGET", &here, &there]), "*2\r\n$-1\r\n$-1\r\n");
            assert!(node.cores[0].next_wait_ms().is_some(), "{request}");
            play_round(&mut node);
            assert!(node.text(0).ends_with(reply), "{request}");
            node.receive(2, b"FLUSHALL\r\n");
            play_round(&mut node);
            assert_eq!(node.text(2), "+OK\r\n");
        }
        assert!(!node.ask(2, &["INFO", "waits"]).contains("wait_slow_replica:usec=0"));
    }
}

#[test]
fn large_writes_pass_one_by_one_and_short_ones_go_first() {
    let mut node = Node::new(1);
    let clients = [(); 4].map(|()| node.connect(0));
    use_up(&mut node);
    for (client, bytes) in clients.into_iter().zip([5_000, 5_000, 5_000, 1]) {
        node.receive(client, format!("SET k {}\r\n", "x".repeat(bytes)).as_bytes());
    }
    for expected in [[true, false, false, true], [false, true, false, false], [false, false, true, false]] {
        play_round(&mut node);
        assert_eq!(clients.map(|client| node.text(client) == "+OK\r\n"), expected);
    }
}

#[test]
fn only_small_writes_pass_while_large_ones_have_used_up_the_rate_for_long() {
    let mut node = Node::new(1);
    node.cores[0].set_allowance(Allowance { rate: 1_000_000, used_until_ms: node.now_us / 1000 + 2_000 });
    node.receive(0, format!("SET k {}\r\n", "x".repeat(5_000)).as_bytes());
    node.receive(1, b"SET k x\r\n");
    for (ms, replies) in [(100, ["", "+OK\r\n"]), (1_000, ["", ""]), (900, ["+OK\r\n", ""])] {
        node.pass_ms(ms);
        node.play(0, |_| {});
        assert_eq!([node.text(0), node.text(1)], replies);
    }
}

#[test]
fn a_blocked_client_gets_its_element_with_the_write_that_brings_it() {
    let mut node = Node::new(1);
    node.receive(0, b"BLPOP queue 0\r\n");
    use_up(&mut node);
    node.receive(1, b"RPUSH queue job\r\nLPOP queue\r\n");
    play_round(&mut node);
    assert_eq!([node.text(0), node.text(1)], ["*2\r\n$5\r\nqueue\r\n$3\r\njob\r\n", ":1\r\n$-1\r\n"]);
}

#[test]
fn a_write_that_has_passed_still_waits_for_a_failover() {
    let mut node = Node::new(2);
    use_up(&mut node);
    node.receive(0, b"SET k v\r\n");
    node.tell(|| node::FromControl::HoldWrites(node::HeldBy::Replication, 1));
    play_round(&mut node);
    assert_eq!(node.text(0), "");
    node.tell(|| node::FromControl::ReleaseWrites(node::HeldBy::Replication));
    node.settle();
    assert_eq!(node.text(0), "+OK\r\n");
}

#[test]
fn keys_expire_while_writes_wait() {
    let mut node = Node::new(1);
    node.ask(0, &["SET", "brief", "x", "PX", "1"]);
    node.pass_ms(2);
    use_up(&mut node);
    assert_eq!((node.ask(0, &["GET", "brief"]).as_str(), node.cores[0].keys()), ("$-1\r\n", 0));
}
