//! The expected replies are those of Redis 7.0.15.

use crate::testing::TestNode;
use slot::Slot;
use std::collections::BTreeMap;

#[test]
fn arguments_are_refused_in_order() {
    let mut node = TestNode::new();
    node.check("SET k v", "+OK");
    for (line, reply) in [
        ("SCAN", "-ERR wrong number of arguments for 'scan' command"),
        ("SCAN x", "-ERR invalid cursor"),
        ("SCAN 1x", "-ERR invalid cursor"),
        ("SCAN \" 0\"", "-ERR invalid cursor"),
        ("SCAN -", "-ERR invalid cursor"),
        ("SCAN 18446744073709551616", "-ERR invalid cursor"),
        ("SCAN x COUNT x", "-ERR invalid cursor"),
        ("SCAN 0 COUNT x", "-ERR value is not an integer or out of range"),
        ("SCAN 0 COUNT 0", "-ERR syntax error"),
        ("SCAN 0 COUNT -1", "-ERR syntax error"),
        ("SCAN 0 COUNT", "-ERR syntax error"),
        ("SCAN 0 MATCH", "-ERR syntax error"),
        ("SCAN 0 FOO 1", "-ERR syntax error"),
        ("SCAN 0 COUNT 1 FOO", "-ERR syntax error"),
        ("SCAN 0", "*2 $1 0 *1 $1 k"),
        ("SCAN +0", "*2 $1 0 *1 $1 k"),
        ("SCAN -0", "*2 $1 0 *1 $1 k"),
        ("SCAN \"\"", "*2 $1 0 *1 $1 k"),
        ("SCAN 0 count 9223372036854775807", "*2 $1 0 *1 $1 k"),
        ("SCAN 0 MATCH * TYPE string COUNT 100", "*2 $1 0 *1 $1 k"),
        ("SCAN 0 MATCH x*", "*2 $1 0 *0"),
        ("SCAN 0 TYPE list", "*2 $1 0 *0"),
        ("SCAN 0 TYPE STRING", "*2 $1 0 *1 $1 k"),
        ("SCAN 0 TYPE nosuch", "*2 $1 0 *0"),
        ("KEYS", "-ERR wrong number of arguments for 'keys' command"),
        ("KEYS *", "*1 $1 k"),
        ("KEYS x*", "*0"),
        ("KEYS [j-l]", "*1 $1 k"),
    ] {
        node.check(line, reply);
    }
    // A client may send a cursor beyond all slots.
    node.check("SCAN 18446744073709551615", "*2 $1 0 *0");
    node.check("SCAN -1", "*2 $1 0 *0");
}

/// Returns all keys of an iteration, and how often each was returned.
fn iterate(node: &mut TestNode, options: &str) -> BTreeMap<String, usize> {
    let (mut cursor, mut seen) = ("0".to_string(), BTreeMap::new());
    for step in 0.. {
        assert!(step < 100_000, "an iteration ends");
        let reply = node.run(&format!("SCAN {cursor} {options}"));
        let parts: Vec<&str> = reply.split(' ').collect();
        cursor = parts[2].to_string();
        for key in parts[4..].chunks(2) {
            *seen.entry(key[1].to_string()).or_default() += 1;
        }
        if cursor == "0" {
            break;
        }
        assert!(cursor.parse::<i32>().is_ok(), "{cursor}");
    }
    seen
}

#[test]
fn every_key_is_returned_once() {
    let mut node = TestNode::new();
    for i in 0..500 {
        node.run(&format!("SET key:{i} v"));
        node.run(&format!("SET {{one}}:{i} v"));
    }
    for options in ["", "COUNT 1", "COUNT 7", "COUNT 1000000"] {
        let seen = iterate(&mut node, options);
        assert_eq!(seen.len(), 1000, "{options}");
        assert!(seen.values().all(|times| *times == 1), "{options}");
    }
    let some = iterate(&mut node, "MATCH key:4?9 COUNT 3");
    assert_eq!(some.len(), 10);
    assert_eq!(node.run("KEYS key:4?9").split(' ').filter(|part| part.starts_with("key")).count(), 10);
}

/// In a large slot or collection, several elements share the bits that a cursor has.
#[test]
fn short_cursors_neither_miss_nor_repeat() {
    let mut node = TestNode::without_compression();
    for i in 0..20_000 {
        node.run(&format!("SET {{one}}:{i} v"));
    }
    for is_plain in [false, true] {
        node.session.is_plain = is_plain;
        let seen = iterate(&mut node, "COUNT 1");
        assert!(seen.len() == 20_000 && seen.values().all(|times| *times == 1));
    }
    for (add, scan) in [("HSET h m# v", "HSCAN h"), ("SADD s m#", "SSCAN s"), ("ZADD z 1 m#", "ZSCAN z")] {
        (0..20_000).for_each(|i| node.check(&add.replace('#', &i.to_string()), ":1"));
        let (mut cursor, mut members) = (0, Vec::new());
        while cursor != 0 || members.is_empty() {
            let reply = node.run(&format!("{scan} {cursor} COUNT 1"));
            cursor = reply.split(' ').nth(2).and_then(|it| it.parse::<i32>().ok()).expect("a small cursor");
            members.extend(reply.split(' ').filter(|word| word.starts_with('m')).map(String::from));
        }
        assert_eq!(members.len(), 20_000, "{scan}");
        assert_eq!(std::collections::BTreeSet::from_iter(members).len(), 20_000, "{scan}");
    }
}

#[test]
fn expired_keys_are_not_returned_and_are_removed_by_scan() {
    let mut node = TestNode::new();
    node.run("SET gone v PX 10");
    node.run("SET stays v");
    node.sleep(11);
    node.check("KEYS *", "*1 $5 stays");
    node.check("SCAN 0 MATCH s*", "*2 $1 0 *1 $5 stays");
    node.check("DBSIZE", ":2");
    node.check("SCAN 0 TYPE hash", "*2 $1 0 *0");
    node.check("DBSIZE", ":1");
}

#[test]
fn a_step_ends_with_the_slots_of_the_core() {
    let mut node = TestNode::new();
    for i in 0..100 {
        node.run(&format!("SET key:{i} v"));
    }
    node.may_use_slot = |slot| slot.get() < 8192;
    let reply = node.run("SCAN 0 COUNT 1000");
    assert!(reply.starts_with(&format!("*2 $10 {} *", 8192 << 17 | 1)), "{reply}");
    // The slot of the cursor is on another core or lent at the moment, so the same cursor comes
    // back.
    node.check(&format!("SCAN {}", 8192 << 17 | 1), &format!("*2 $10 {} *0", 8192 << 17 | 1));
}

#[test]
fn a_pattern_with_a_hash_tag_looks_at_one_slot() {
    let mut node = TestNode::new();
    for i in 0..1000 {
        node.run(&format!("SET key:{i} v"));
    }
    // The first tag is that of slot 0.
    for key in ["{06S}k", "{tag}k", "{*ag}k"] {
        node.run(&format!("SET {key} v"));
    }
    node.check("SCAN 0 MATCH {06S}*", "*2 $1 0 *1 $6 {06S}k");
    node.check("SCAN 0 MATCH {tag}*", "*2 $1 0 *1 $6 {tag}k");
    node.check("SCAN 0 MATCH key:7", "*2 $1 0 *1 $5 key:7");
    node.check("KEYS {tag}*", "*1 $6 {tag}k");
    assert!(node.run("KEYS {*ag}*").starts_with("*2 "));
    assert!(node.run("SCAN 0 MATCH {?ag}* COUNT 2000").starts_with("*2 $1 0 *2 "));
    node.may_use_slot = |slot| slot != Slot::MIN;
    node.check("SCAN 0 MATCH {06S}*", "*2 $1 1 *0");
}

/// Slot 0 begins at cursor 0, which must not be returned before the end.
#[test]
fn an_iteration_that_cannot_start_does_not_end() {
    let mut node = TestNode::new();
    node.run("SET k v");
    node.may_use_slot = |slot| slot != Slot::MIN;
    node.check("SCAN 0", "*2 $1 1 *0");
    node.may_use_slot = |_| true;
    node.check("SCAN 1", "*2 $1 0 *1 $1 k");
}
