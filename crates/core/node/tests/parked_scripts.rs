//! Scripts on a node with parked cores: a long one runs once where it is, and keeps active cores from parking.

use crate::harness::{Node, key_of};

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
fn an_endless_script_keeps_the_other_cores_active_and_can_be_killed() {
    for (cores, active, slice, other) in [(2, 1, 0, 1), (2, 1, 1, 0), (4, 2, 3, 1)] {
        let is_in = |key: &String, slice| slot::home_of(slot::slot_of(key.as_bytes()), cores) == slice;
        let [key, other] =
            [slice, other].map(|slice| (0..).map(|n| format!("k{n}")).find(|key| is_in(key, slice)).unwrap());
        let mut node = Node::new(cores);
        assert_eq!(send(&mut node, 0, &["EVAL", "while true do end", "1", &key], 20), "");
        node.turn(0, |core| core.set_wanted_cores(active));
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
fn a_long_script_runs_once_and_wakes_no_core() {
    let (mut node, key) = (parked(), key_of(1, "key"));
    node.ask(2, &["SUBSCRIBE", "news"]);
    assert_eq!(run(&mut node, &["EVAL", WRITES_FIRST, "1", &key, LONG]), (":1".into(), 1));
    assert_eq!(node.text(2).matches("message").count(), 1);
    assert_eq!(node.cores.iter().map(|core| core.facts().totals.commands).sum::<u64>(), 4);
}

#[test]
fn cores_wake_between_two_long_scripts() {
    let (mut node, key) = (parked(), key_of(1, "key"));
    for client in [0, 2] {
        assert_eq!(send(&mut node, client, &["EVAL", WRITES_FIRST, "1", &key, LONG], 2), "");
    }
    node.turn(0, |core| core.set_wanted_cores(2));
    assert!(node.cores[0].load_of_scripts().1, "the second call waits");
    while node.cores[0].active_cores() == 1 {
        // The script takes longer than the cores may prepare.
        node.pass_ms(20);
        assert!(node.step(), "the node is at rest with one core");
    }
    assert_eq!([node.text(0), node.text(2)], [":1\r\n", ""]);
    node.settle();
    assert_eq!(node.text(2), ":2\r\n");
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
