//! What INFO tells of scripts, transactions and commands that stop all cores.

use crate::harness::{Node, key_among};
use node::{Cut, FromControl};

/// Reads the keys that are its arguments, without declaring them.
const UNDECLARED: &str = "for _, key in ipairs(ARGV) do redis.call('GET', key) end return 1";
const LIBRARY: &str = "#!lua name=jobs\nredis.register_function('Take_Job', function(_, args) \
    for _, key in ipairs(args) do redis.call('GET', key) end return 1 end)";

/// Returns a node with three cores, a key of each, and the SHA-1 of [`UNDECLARED`].
fn new_node() -> (Node, [String; 3], String) {
    let mut node = Node::new(3);
    let sha = node.ask(0, &["SCRIPT", "LOAD", UNDECLARED]).lines().nth(1).expect("a name").to_owned();
    (node, [0, 1, 2].map(|core| key_among(3, core, "key")), sha)
}

/// Returns `kind name stops` for each cause, sorted. Checks that they add up.
fn causes(node: &mut Node) -> Vec<String> {
    let info = node.ask(0, &["INFO", "stops"]);
    let rows = info.lines().filter(|line| line.starts_with("stop_cause"));
    let rows: Vec<Vec<&str>> =
        rows.map(|row| row.split([',', '=']).skip(1).step_by(2).take(3).collect()).collect();
    let sum: u64 = rows.iter().map(|row| row[2].parse::<u64>().expect("a count")).sum();
    assert!(info.contains(&format!("all_core_stops:{sum}\r\n")), "{info}");
    let mut rows: Vec<String> = rows.iter().map(|row| row.join(" ")).collect();
    rows.sort();
    rows
}

fn transaction(node: &mut Node, commands: &[&[&str]]) {
    node.ask(1, &["MULTI"]);
    commands.iter().for_each(|words| assert_eq!(node.ask(1, words), "+QUEUED\r\n"));
    assert!(node.ask(1, &["EXEC"]).starts_with('*'));
}

#[test]
fn each_kind_of_stop_is_counted_under_its_name_until_resetstat() {
    let (mut node, [a, b, c], sha) = new_node();
    assert!(node.ask(0, &["FUNCTION", "LOAD", LIBRARY]).contains("jobs"));
    node.ask(0, &["CONFIG", "RESETSTAT"]);
    assert_eq!(node.ask(0, &["EVAL", UNDECLARED, "0", &a, &b]), ":1\r\n");
    assert_eq!(node.ask(1, &["EVALSHA_RO", &sha.to_uppercase(), "1", &c, &a]), ":1\r\n");
    assert_eq!(node.ask(2, &["FCALL", "take_job", "0", &a, &b]), ":1\r\n");
    transaction(&mut node, &[&["GET", &a], &["DBSIZE"]]);
    transaction(&mut node, &[&["EVAL", "return 1", "1", &a], &["EVALSHA", &sha, "1", &b, &c]]);
    for words in [&["KEYS", "*"][..], &["FLUSHALL"], &["KEYS", "secret*"]] {
        node.ask(2, words);
    }
    node.control(0, FromControl::Cut(Cut { id: 9, keep_log: true, snapshot: None, exported: None }));
    let expected = [
        "command flushall 1",
        "command keys 2",
        "function Take_Job 1",
        "internal replication 1",
        &format!("script {sha} 2"),
        &format!("transaction {sha} 1"),
        "transaction dbsize 1",
    ];
    let mut expected = expected.map(String::from);
    expected.sort();
    assert_eq!(causes(&mut node), expected);
    node.ask(1, &["CONFIG", "RESETSTAT"]);
    assert_eq!(causes(&mut node), [""; 0]);
}

#[test]
fn the_remedies_stop_no_core() {
    let (mut node, [a, b, c], sha) = new_node();
    let declared = "for _, key in ipairs(KEYS) do redis.call('INCR', key) end return 1";
    assert_eq!(node.ask(0, &["EVAL", declared, "3", &a, &b, &c]), ":1\r\n");
    transaction(&mut node, &[&["GET", &a], &["GET", &b]]);
    node.ask(0, &["SCAN", "0"]);
    node.ask(0, &["INFO", "keyspace"]);
    assert_eq!(causes(&mut node), [""; 0]);

    let tagged = ["EVAL", UNDECLARED, "1", &a, &format!("{{{a}}}other")];
    node.ask(0, &["EVAL", UNDECLARED, "1", &a, &b]);
    node.ask(0, &tagged);
    assert_eq!(causes(&mut node), [format!("script {sha} 2")], "the core remembers the script");
    node.ask(0, &["SCRIPT", "FLUSH"]);
    node.ask(0, &["CONFIG", "RESETSTAT"]);
    assert_eq!(node.ask(0, &tagged), ":1\r\n");
    assert_eq!(causes(&mut node), [""; 0]);
}

#[test]
fn one_active_core_stops_no_other() {
    let (mut parked, [a, b, _], _) = new_node();
    parked.pass_ms(2_000);
    parked.turn(0, |core| core.set_wanted_cores(1));
    parked.settle();
    assert_eq!(parked.cores[0].active_cores(), 1);
    for mut node in [parked, Node::new(1)] {
        for client in [0, 1] {
            assert_eq!(node.ask(client, &["EVAL", UNDECLARED, "0", &a, &b]), ":1\r\n");
            node.ask(client, &["KEYS", "*"]);
        }
        transaction(&mut node, &[&["GET", &a], &["DBSIZE"]]);
        assert_eq!(causes(&mut node), [""; 0]);
    }
}

#[test]
fn scripts_that_hand_the_keys_on_each_count_and_a_call_that_finds_no_script_is_not_named() {
    let (mut node, [a, b, _], sha) = new_node();
    let reaches = format!("EVALSHA {sha} 0 {a} {b}\r\n");
    node.send_bytes(0, format!("{reaches}{reaches}{reaches}FCALL a_secret 2 {a} {b}\r\n").as_bytes());
    node.settle();
    assert_eq!(node.text(0), ":1\r\n:1\r\n:1\r\n-ERR Function not found\r\n");
    transaction(&mut node, &[&["FCALL", "a_secret", "0"]]);
    assert_eq!(causes(&mut node), [format!("script {sha} 3"), "transaction exec 1".into()]);
}

#[test]
fn stops_of_several_cores_take_no_more_time_than_has_passed() {
    const STEP_US: u64 = 1_000;
    let (mut node, [a, b, _], sha) = new_node();
    let (clock, hand) = engine::Clock::mock();
    node.cores.iter_mut().for_each(|core| core.set_clock(clock.clone()));
    hand.increment(1_000_000_000_u64);
    for client in 0..6 {
        node.receive(client, format!("KEYS *\r\nEVALSHA {sha} 0 {a} {b}\r\nDBSIZE\r\n").as_bytes());
    }
    let mut passed_us = 0;
    while node.step() {
        hand.increment(STEP_US * 1000);
        passed_us += STEP_US;
    }
    hand.increment(1_000_000_000_u64);
    node.sends.clear();
    assert_eq!(causes(&mut node), ["command dbsize 6", "command keys 6", &format!("script {sha} 6")]);
    let table = node.cores[0].facts().node.stops.table();
    let stopped_us = table.all.total.ns / 1000;
    assert!((passed_us / 2..=passed_us).contains(&stopped_us), "{stopped_us} of {passed_us}");
    assert_eq!(table.causes.iter().map(|(_, tally)| tally.total.ns).sum::<u64>(), table.all.total.ns);
    assert!(!node.ask(0, &["INFO", "stops"]).contains("all_core_stops_steady_perc:0.00"));
    node.pass_ms(11_000);
    let info = node.ask(0, &["INFO", "stops"]);
    assert!(
        info.contains(&format!("all_core_stops_usec:{stopped_us}\r\nall_core_stops_recent_perc:0.00")),
        "{info}"
    );
}
