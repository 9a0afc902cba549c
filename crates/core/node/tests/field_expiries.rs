//! Replicas whose snapshot has no room for the expiry of hash fields get it by the log.

use crate::harness::Node;
use node::{Cut, FromControl, SnapshotFormat, SnapshotState, ToControl, ToReplication};

const LATER: &str = "1900000000000";

/// A node with a hash `h` of which one field expires.
fn node() -> Node {
    let mut node = Node::new(1);
    node.ask(0, &["HSET", "h", "stays", "1", "goes", "2"]);
    node.ask(0, &["HPEXPIREAT", "h", LATER, "FIELDS", "1", "goes"]);
    node.tick_until_settled();
    node.told.clear();
    node.log.clear();
    node
}

/// Takes a snapshot of this version, with the log.
fn cut(node: &mut Node, version: u16) {
    node.control(
        0,
        FromControl::Cut(Cut {
            id: 9,
            keep_log: true,
            snapshot: Some(SnapshotFormat::Rdb(version)),
            exported: None,
        }),
    );
}

/// The log once the snapshot is complete, on one line.
fn log(node: &mut Node) -> String {
    let is_complete = |(_, told): &(u8, ToControl)| matches!(told, ToControl::Replication(ToReplication::Snapshot(part)) if part.state == SnapshotState::Complete);
    for _ in 0..10_000 {
        if node.told.iter().any(is_complete) {
            break;
        }
        node.play(0, |core| core.handle_timer());
    }
    assert!(node.told.iter().any(is_complete));
    node.play(0, |core| core.handle_timer());
    let bytes: Vec<u8> = node.log.iter().flat_map(|sealed| sealed.bytes.clone()).collect();
    let text = String::from_utf8(bytes).expect("text");
    let words = text.lines().filter(|line| !line.starts_with(['*', '$']));
    words.collect::<Vec<_>>().join(" ")
}

#[test]
fn the_log_says_what_an_older_snapshot_cannot() {
    let mut node = node();
    cut(&mut node, 10);
    assert_eq!(log(&mut node), format!("HPEXPIREAT h {LATER} FIELDS 1 goes"));
}

#[test]
fn nothing_is_said_twice() {
    let mut node = node();
    cut(&mut node, 12);
    assert_eq!(log(&mut node), "");
}

#[test]
fn a_huge_hash_is_told_in_steps() {
    let mut node = node();
    let value = "x".repeat(1000);
    for field in 0..1000 {
        node.ask(0, &["HSET", "huge", &field.to_string(), &value]);
    }
    for field in ["1", "500", "999"] {
        node.ask(0, &["HPEXPIREAT", "huge", LATER, "FIELDS", "1", field]);
    }
    node.log.clear();
    cut(&mut node, 10);
    let log = log(&mut node);
    let told = log.split("HPEXPIREAT huge").skip(1).flat_map(|command| command.split(' ').skip(4));
    let mut fields: Vec<&str> =
        told.take_while(|word| *word != "HPEXPIREAT").filter(|word| !word.is_empty()).collect();
    fields.sort_unstable();
    assert_eq!(fields, ["1", "500", "999"], "{log}");
}

/// The script runs on the home of the hash or on another core, and may begin there and be undone.
#[test]
fn the_times_stand_in_front_of_a_script_that_changes_the_hash() {
    let script = "redis.call('SELECT', 1) redis.call('HPERSIST', 'h', 'FIELDS', 1, 'goes') \
                  for i = 1, 8 do redis.call('GET', i) end";
    for core in 0..2 {
        let mut node = Node::new(2);
        // The walk does not get past these before the script has run.
        for key in 0..2_000 {
            node.ask(0, &["SET", &format!("key:{key}"), &"x".repeat(1_000)]);
        }
        node.ask(0, &["SELECT", "1"]);
        node.ask(0, &["HSET", "h", "stays", "1", "goes", "2"]);
        node.ask(0, &["HPEXPIREAT", "h", LATER, "FIELDS", "1", "goes"]);
        cut(&mut node, 10);
        assert_eq!(node.ask(core, &["EVAL", script, "0"]), "$-1\r\n");
        while node.cores.iter().any(node::Core::has_snapshot) {
            (0..2).for_each(|core| node.play(core, |_| ()));
        }
        node.log.sort_by_key(|sealed| sealed.number);
        let bytes: Vec<u8> = node.log.iter().flat_map(|sealed| sealed.bytes.clone()).collect();
        let log = String::from_utf8(bytes).expect("text");
        let commands: Vec<&str> = log.lines().filter(|line| line.starts_with("HP")).collect();
        assert_eq!(commands, ["HPEXPIREAT", "HPERSIST"], "core {core}");
    }
}

/// Redis 7.2 discards a whole transaction if it does not know one of its commands.
#[test]
fn the_times_stay_out_of_a_script_that_exchanges_databases() {
    let script = "redis.call('SWAPDB', 1, 2) redis.call('SWAPDB', 2, 3) redis.call('SELECT', 3) \
                  return redis.call('HSET', 'h', 'new', 3)";
    let mut node = Node::new(1);
    // The walk does not get past these before the script has run.
    for key in 0..2_000 {
        node.ask(0, &["SET", &format!("key:{key}"), &"x".repeat(1_000)]);
    }
    node.ask(0, &["SELECT", "1"]);
    node.ask(0, &["HSET", "h", "stays", "1", "goes", "2"]);
    node.ask(0, &["HPEXPIREAT", "h", LATER, "FIELDS", "1", "goes"]);
    node.log.clear();
    cut(&mut node, 10);
    assert_eq!(node.ask(0, &["EVAL", script, "0"]), ":1\r\n");
    while node.cores.iter().any(node::Core::has_snapshot) {
        node.play(0, |_| ());
    }
    let units = node.log.iter().flat_map(|sealed| sealed.units_with_bytes());
    let times = units.filter(|(_, bytes)| String::from_utf8_lossy(bytes).contains("HPEXPIREAT"));
    assert_eq!(times.map(|(unit, _)| (unit.db, unit.commands)).collect::<Vec<_>>(), [(1, 1)]);
}
