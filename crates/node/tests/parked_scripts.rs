//! Scripts on a node with parked cores: a long one wakes them, and a short one does not.

use crate::harness::{key_of, Node};

/// Increments its key, publishes, and then counts to `ARGV[1]`.
const WRITES_FIRST: &str = "local n = redis.call('INCR', KEYS[1]) redis.call('PUBLISH', 'news', n) \
    for _ = 1, tonumber(ARGV[1]) do end return n";
/// A count that takes some dozens of steps.
const LONG: &str = "1e7";

/// Returns a node of which core 0 holds all slices. Clients 0 and 2 are on that core.
fn parked() -> Node {
    let mut node = Node::new(2);
    park(&mut node, 1);
    node
}

fn park(node: &mut Node, active: u8) {
    node.pass_ms(2_000);
    node.turn(0, |core| core.set_wanted_cores(active));
    node.settle();
    assert_eq!(node.cores[0].active_cores(), active);
}

/// Sends a command, and returns what its client has got after so many steps.
fn send(node: &mut Node, client: u8, words: &[&str], steps: usize) -> String {
    node.send(client, &[&words.iter().map(|word| word.as_bytes()).collect::<Vec<_>>()]);
    for _ in 0..steps {
        node.step();
    }
    node.text(client)
}

/// Runs a command to its end. Returns its reply, and how many cores are active then.
fn run(node: &mut Node, words: &[&str]) -> (String, u8) {
    let reply = node.say(0, &words.iter().map(|word| word.as_bytes()).collect::<Vec<_>>());
    (reply, node.cores[0].active_cores())
}

#[test]
fn an_endless_script_leaves_the_other_slices_to_their_cores_and_can_be_killed() {
    for (cores, active, slice, other) in [(2, 1, 0, 1), (2, 1, 1, 0), (4, 2, 3, 1)] {
        let is_in = |key: &String, slice| slot::home_of(slot::slot_of(key.as_bytes()), cores) == slice;
        let [key, other] =
            [slice, other].map(|slice| (0..).map(|n| format!("k{n}")).find(|key| is_in(key, slice)).unwrap());
        let mut node = Node::new(cores);
        park(&mut node, active);
        assert_eq!(send(&mut node, 0, &["EVAL", "while true do end", "1", &key], 20), "");
        assert_eq!(send(&mut node, cores, &["INCR", &other], 8), ":1\r\n");
        for _ in 0..12 {
            node.pass_ms(500);
            node.step();
            assert!(node.cores[0].active_cores() == cores && !node.cores[0].is_changing_cores());
            node.step();
        }
        assert!(send(&mut node, cores, &["GET", &key], 8).starts_with("-BUSY"));
        assert_eq!(send(&mut node, cores, &["SCRIPT", "KILL"], 16), "+OK\r\n");
        assert!(node.text(0).starts_with("-ERR"));
        park(&mut node, active);
    }
}

#[test]
fn a_script_that_begins_again_writes_and_publishes_once() {
    let (mut node, key) = (parked(), key_of(1, "key"));
    node.ask(2, &["SUBSCRIBE", "news"]);
    node.ask(0, &["SET", &key, "7", "PX", "5"]);
    node.pass_ms(6);
    assert_eq!(run(&mut node, &["EVAL", WRITES_FIRST, "1", &key, LONG]), (":1".into(), 2));
    assert_eq!(node.text(2).matches("message").count(), 1);
}

#[test]
fn the_cores_park_again_soon_after_a_long_script() {
    let (mut node, key) = (parked(), key_of(1, "key"));
    for call in 1..=3 {
        assert_eq!(run(&mut node, &["EVAL", WRITES_FIRST, "1", &key, LONG]), (format!(":{call}"), 2));
        node.pass_ms(50);
        node.settle();
        assert_eq!(node.cores[0].active_cores(), 1);
    }
}

#[test]
fn a_script_that_was_always_short_records_its_changes_again_after_a_long_call() {
    let (mut node, key) = (parked(), key_of(1, "key"));
    for call in 1..=200 {
        assert_eq!(run(&mut node, &["EVAL", WRITES_FIRST, "1", &key, "1"]), (format!(":{call}"), 1));
    }
    assert_eq!(run(&mut node, &["EVAL", WRITES_FIRST, "1", &key, LONG]), (":201".into(), 1));
    assert_eq!(run(&mut node, &["EVAL", WRITES_FIRST, "1", &key, LONG]), (":202".into(), 2));
}

#[test]
fn a_script_that_was_always_short_wakes_the_cores_if_it_has_not_written() {
    let (mut node, key) = (parked(), key_of(1, "key"));
    let script = "for _ = 1, tonumber(ARGV[1]) do end return redis.call('INCR', KEYS[1])";
    for _ in 0..200 {
        run(&mut node, &["EVAL", script, "1", &key, "1"]);
    }
    assert_eq!(run(&mut node, &["EVAL", script, "1", &key, LONG]), (":201".into(), 2));
}

#[test]
fn a_long_script_that_would_need_all_keys_wakes_no_core() {
    let (key, other) = (key_of(1, "key"), key_of(0, "other"));
    for call in ["'INCR', ARGV[1]", "'DBSIZE'", "'FLUSHALL'", "'MOVE', KEYS[1], 1"] {
        let script = format!(
            "local n = redis.call('INCR', KEYS[1]) redis.call({call}) for _ = 1, {LONG} do end return n"
        );
        assert_eq!(run(&mut parked(), &["EVAL", &script, "1", &key, &other]), (":1".into(), 1), "{call}");
    }
}

#[test]
fn a_stuck_script_with_all_keys_is_killed_from_a_parked_core() {
    for active in [1, 2] {
        let mut node = Node::new(4);
        park(&mut node, active);
        assert_eq!(send(&mut node, 0, &["EVAL", "redis.call('DBSIZE') while true do end", "0"], 8), "");
        node.pass_ms(6_000);
        node.step();
        for (client, command) in [(1, &["GET", "a"][..]), (2, &["GET", "b"]), (6, &["PING"])] {
            assert!(send(&mut node, client, command, 8).starts_with("-BUSY"), "{command:?}");
        }
        assert_eq!(send(&mut node, 3, &["SCRIPT", "KILL"], 16), "+OK\r\n");
        assert_eq!(node.say(1, &[b"MSET", b"a", b"1", b"b", b"2"]), "+OK");
    }
}

#[test]
fn a_parked_core_makes_no_lua_state() {
    let have_lua = |clients: u8| {
        let mut node = Node::new(4);
        park(&mut node, 1);
        (0..clients).for_each(|client| assert_eq!(node.say(client, &[b"EVAL", b"return 1", b"0"]), ":1"));
        node.run(0, &[b"MEMORY", b"STATS"]);
        node.cores.iter().map(|core| core.facts().totals.script_memory > 0).collect::<Vec<_>>()
    };
    assert_eq!(have_lua(0), [false; 4]);
    assert_eq!(have_lua(4), [true, false, false, false]);
}
