//! DEBUG on a node with two cores. The tests package compares digests of all types with those of a
//! reference server.

use crate::scenario::MiniNode;

#[test]
fn sleep_and_settings_reach_every_core() {
    let mut node = MiniNode::new(&[("enable-debug-command", "yes")]);
    for (line, us) in [("1.5", 1_500_000), ("0.25x", 250_000), ("x", 0), ("-1", 0), ("inf", 0)] {
        assert_eq!(node.run(&format!("DEBUG SLEEP {line}")), "+OK");
        assert_eq!((node.facts(0).sleep_us, node.facts(1).sleep_us), (us, us), "{line}");
    }
    assert_eq!(node.run("DEBUG SLEEP-CORE 0.5 1"), "+OK");
    assert_eq!((node.facts(0).sleep_us, node.facts(1).sleep_us), (0, 500_000));
    assert!(node.facts(1).active_expire);
    node.run("DEBUG SET-ACTIVE-EXPIRE 0");
    assert!(!node.facts(0).active_expire && !node.facts(1).active_expire);
}

#[test]
fn local_clients_may_use_debug_where_others_may_not() {
    let mut node = MiniNode::new(&[("enable-debug-command", "local")]);
    assert_eq!(node.run("DEBUG JMAP"), "+OK");
    node.session.is_local = false;
    assert!(node.run("DEBUG JMAP").starts_with("-ERR DEBUG command not allowed."));
}
fn node() -> MiniNode {
    MiniNode::new(&[("enable-debug-command", "yes")])
}

#[test]
fn digests_are_those_of_redis() {
    let mut node = node();
    // The replies are those of Redis 7.0.15.
    let nothing = "0".repeat(40);
    assert_eq!(node.run("DEBUG DIGEST"), format!("+{nothing}"));
    assert_eq!(node.run("DEBUG DIGEST-VALUE none"), format!("[+{nothing}]"));
    assert_eq!(node.run("DEBUG DIGEST-VALUE"), "[]");
    MAKE.iter().for_each(|line| drop(node.run(line)));
    assert_eq!(node.run("DEBUG DIGEST-VALUE s l i h e none"), VALUES);
    assert_eq!(node.run("DEBUG DIGEST"), ALL);
    assert_eq!(node.run("DEBUG RELOAD"), "+OK");
    assert_eq!(node.run("DEBUG DIGEST"), ALL);
}

const MAKE: &[&str] = &[
    "SET s hello",
    "RPUSH l a 1 b",
    "SADD i 1 2 3",
    "HSET h a 1 b 2",
    "SET e 5 EX 1000",
    "SELECT 3",
    "SET s other",
    "SELECT 0",
];
const VALUES: &str = "[+36b23a1456b2dce2c3ed252c456761301dba8060 +d5f44352f6226abea9252dad248ef5de0d964396 \
                      +2a462a3f51a1db89738ebbeef0c47ce1bbc85246 +6c8f22b3bf510fdcfd6122dd0f908a80e88243bf \
                      +1e47b7737b7537b3113b09ca0319a5fd0e2bf48d +0000000000000000000000000000000000000000]";
const ALL: &str = "+49a239987adca7bcbee6b3ecde837b3f38cbd6e0";

#[test]
fn encodings_and_elements_are_shown() {
    let mut node = node();
    node.run("SET s hello");
    node.run("RPUSH l a 1");
    for (line, reply) in [
        (
            "DEBUG OBJECT s",
            "+Value at:0x* refcount:1 encoding:embstr serializedlength:6 lru:* lru_seconds_idle:0",
        ),
        ("DEBUG OBJECT l", "+Value at:0x* encoding:listpack serializedlength:15 *"),
        ("DEBUG OBJECT none", "-ERR no such key"),
        ("DEBUG LISTPACK l", "\"bytes: 12, elements: 2*0: string of 1 bytes *1: integer 1*\""),
        ("DEBUG LISTPACK s", "-ERR Not a listpack encoded object."),
        ("DEBUG LISTPACK none", "-ERR no such key"),
        (
            "DEBUG HTSTATS-KEY l",
            "-ERR The value stored at the specified key is not represented using an hash table",
        ),
        ("DEBUG RELOAD NOW", "-ERR DEBUG RELOAD only supports the MERGE, NOFLUSH and NOSAVE options."),
        ("DEBUG RELOAD noflush merge", "+OK"),
        (
            "DEBUG QUICKLIST-PACKED-THRESHOLD 5gb",
            "-ERR argument must be a memory value bigger than 1 and smaller than 4gb",
        ),
        ("DEBUG QUICKLIST-PACKED-THRESHOLD 10b", "+OK"),
    ] {
        let answer = node.run(line);
        assert!(config::glob::matches(reply.as_bytes(), answer.as_bytes()), "{line}: {answer}");
    }
}

#[test]
fn only_one_core_changes_the_replication_id() {
    let mut node = node();
    assert_eq!(node.run("DEBUG CHANGE-REPL-ID"), "+OK");
    assert!(node.facts(0).changes_replication_id && !node.facts(1).changes_replication_id);
}

#[test]
fn populate_makes_keys_on_every_core_and_leaves_those_that_are_there() {
    let mut node = node();
    node.run("SET key:3 mine");
    assert_eq!(node.run("DEBUG POPULATE 100"), "+OK");
    assert_eq!(node.run("DBSIZE"), ":100");
    assert_eq!((node.run("GET key:3"), node.run("GET key:99")), ("\"mine\"".into(), "\"value:99\"".into()));
    assert_eq!(node.run("DEBUG POPULATE 2 user 20000"), "+OK");
    assert_eq!(node.run("STRLEN user:1"), ":20000");
    assert_eq!(node.run("GETRANGE user:1 0 7"), "\"value:1\\x00\"");
    assert_eq!(node.run("DEBUG POPULATE 1 short 3"), "+OK");
    assert_eq!(node.run("GET short:0"), "\"val\"");
}

#[test]
fn populate_refuses_what_no_machine_has_room_for() {
    let mut node = node();
    node.facts(0).process.system_memory = 1 << 30;
    for (line, error) in [
        ("DEBUG POPULATE -1", "-ERR value is out of range, must be positive"),
        ("DEBUG POPULATE x", "-ERR value is out of range, must be positive"),
        ("DEBUG POPULATE 1 k -1", "-ERR value is out of range, must be positive"),
        ("DEBUG POPULATE 9223372036854775807", "-OOM insufficient memory"),
        ("DEBUG POPULATE 100 k 100000000", "-OOM insufficient memory"),
        (
            "DEBUG POPULATE 1 k 9223372036854775807",
            "-ERR string exceeds maximum allowed size (proto-max-bulk-len)",
        ),
    ] {
        assert_eq!(node.run(line), error, "{line}");
    }
    assert_eq!(node.run("DBSIZE"), ":0");
}

#[test]
fn settings_for_tests_are_checked_and_kept() {
    let mut node = node();
    for (line, reply) in [
        ("DEBUG ERROR \"MY text\\r\\nand more\"", "-MY text  and more"),
        ("DEBUG LOG text", "+OK"),
        ("DEBUG REPLYBUFFER RESIZING 0", "+OK"),
        ("DEBUG REPLYBUFFER peak-reset-time never", "+OK"),
        ("DEBUG REPLYBUFFER PEAK-RESET-TIME 100", "+OK"),
        ("DEBUG REPLYBUFFER PEAK-RESET-TIME x", "-ERR value is not an integer or out of range"),
        ("DEBUG DROP-CLUSTER-PACKET-FILTER x", "-ERR value is not an integer or out of range"),
        ("DEBUG DROP-CLUSTER-PACKET-FILTER 0", "+OK"),
    ] {
        assert_eq!(node.run(line), reply, "{line}");
    }
    assert!(node.run("DEBUG REPLYBUFFER SIZE 1").contains("arguments for 'REPLYBUFFER'"));
    assert_eq!(node.facts(0).node.debug.dropped_messages(), Some(0));
}
