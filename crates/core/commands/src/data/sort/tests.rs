//! Unless a test says otherwise, the expected replies are those of Redis 7.0.15.

use crate::testing::TestNode;

fn with_list(values: &str) -> TestNode {
    let mut node = TestNode::new();
    let push = format!("RPUSH l {values}");
    node.check_log(&push, &push);
    node
}

#[test]
fn elements_come_in_order() {
    let mut node = with_list("10 9 -3 1.5 9 0");
    for (line, reply) in [
        ("SORT l", "*6 $2 -3 $1 0 $3 1.5 $1 9 $1 9 $2 10"),
        ("SORT l DESC LIMIT 1 2", "*2 $1 9 $1 9"),
        ("SORT l ALPHA", "*6 $2 -3 $1 0 $3 1.5 $2 10 $1 9 $1 9"),
        ("SORT l BY nosort", "*6 $2 10 $1 9 $2 -3 $3 1.5 $1 9 $1 0"),
        ("SORT l BY nosort DESC LIMIT 1 2", "*2 $1 9 $3 1.5"),
        ("SORT l LIMIT -5 2", "*2 $2 -3 $1 0"),
        ("SORT l LIMIT 10 2", "*0"),
        ("SORT l LIMIT 4 -1", "*2 $1 9 $2 10"),
        ("SORT l LIMIT 0 9223372036854775807 DESC ASC", "*6 $2 -3 $1 0 $3 1.5 $1 9 $1 9 $2 10"),
        ("SORT l LIMIT 1 x", "-ERR value is not an integer or out of range"),
        ("SORT l LIMIT 1", "-ERR syntax error"),
        ("SORT_RO l STORE d", "-ERR syntax error"),
        ("SORT none", "*0"),
        ("RPUSH l x", ":7"),
        ("SORT l", "-ERR One or more scores can't be converted into double"),
        ("SORT l STORE d", "-ERR One or more scores can't be converted into double"),
        ("SET s v", "+OK"),
        ("SORT s", "-WRONGTYPE Operation against a key holding the wrong kind of value"),
        ("SORT s NOSUCH", "-ERR syntax error"),
        ("COMMAND GETKEYS SORT a STORE x LIMIT 1 2 STORE b GET STORE", "*2 $1 a $1 b"),
        ("COMMAND GETKEYS SORT_RO a STORE b", "*1 $1 a"),
    ] {
        node.check(line, reply);
    }
}

#[test]
fn patterns_name_keys_and_fields() {
    let mut node = with_list("1 2 3");
    for (line, reply) in [
        ("MSET w1 30 w2 20 w3 10 n1 one n3 three", "+OK"),
        ("SORT l BY w*", "*3 $1 3 $1 2 $1 1"),
        (
            "SORT l BY w* GET n* GET # GET w* GET fixed",
            "*12 $5 three $1 3 $2 10 $-1 $-1 $1 2 $2 20 $-1 $3 one $1 1 $2 30 $-1",
        ),
        ("SORT l BY n* ALPHA", "*3 $1 2 $1 1 $1 3"),
        ("SORT l BY n*", "-ERR One or more scores can't be converted into double"),
        ("SORT l BY none*", "*3 $1 1 $1 2 $1 3"),
        ("SORT l BY w* STORE d GET n*", ":3"),
        ("LRANGE d 0 -1", "*3 $5 three $0  $3 one"),
        ("HSET h1 f 5 ->g 1", ":2"),
        ("HSET h2 f 4", ":1"),
        ("SORT l BY h*->f GET # GET h*->f GET h*->", "*9 $1 3 $-1 $-1 $1 2 $1 4 $-1 $1 1 $1 5 $-1"),
    ] {
        node.check(line, reply);
    }
}

#[test]
fn a_stored_result_replaces_any_value() {
    let mut node = with_list("3 1 2");
    node.check("SET d v", "+OK");
    node.check_log("SORT l STORE d", "SORT l STORE d");
    node.check("LRANGE d 0 -1", "*3 $1 1 $1 2 $1 3");
    assert_eq!(node.dirty("SORT l STORE d LIMIT 0 2"), 2);
    node.check_log("SORT none STORE d", "SORT none STORE d");
    node.check_log("SORT none STORE d", "");
    node.check("SADD s b a c", ":3");
    node.check("SORT s BY nosort STORE l DESC", ":3");
    node.check("LRANGE l 0 -1", "*3 $1 c $1 b $1 a");
}

#[test]
fn a_result_that_depends_on_other_keys_is_logged_as_its_elements() {
    let mut node = with_list("1 2");
    node.check("MSET w1 9 w2 5", "+OK");
    for (line, log) in [
        ("SORT l BY w* STORE d", "UNLINK d ; RPUSH d 2 1"),
        ("SORT l GET w* GET # STORE d", "UNLINK d ; RPUSH d 9 1 5 2"),
        ("SORT l BY nosort GET # STORE d", "UNLINK d ; RPUSH d 1 2"),
        ("SORT l BY nosort STORE d", "SORT l BY nosort STORE d"),
        ("SORT none BY w* STORE d", "UNLINK d"),
        ("SORT none BY w* STORE d", ""),
    ] {
        node.check_log(line, log);
    }
}

#[test]
fn texts_are_read_as_numbers_like_strtod_does() {
    let mut node = with_list("\" 2\" \"\" 0x10 inf -inf 1e3");
    node.check("SORT l", "*6 $4 -inf $0  $2  2 $4 0x10 $3 1e3 $3 inf");
    for bad in ["\"2 \"", "nan", "1e400", "\" \"", "x"] {
        let mut node = with_list(bad);
        node.check("SORT l", "-ERR One or more scores can't be converted into double");
    }
}

#[test]
fn texts_end_at_a_zero_byte_unless_they_are_stored() {
    let mut node = TestNode::new();
    node.run_args(&[&b"RPUSH"[..], b"l", b"a\0z", b"a", b"a\0b"]);
    assert_eq!(node.run_args(&["SORT", "l", "ALPHA"]), b"*3\r\n$3\r\na\0z\r\n$1\r\na\r\n$3\r\na\0b\r\n");
    node.check("SORT l ALPHA STORE d", ":3");
    let stored = node.run_args(&["LRANGE", "d", "0", "-1"]);
    assert_eq!(stored, b"*3\r\n$1\r\na\r\n$3\r\na\0b\r\n$3\r\na\0z\r\n");
}

#[test]
fn the_slots_of_all_patterns_are_found_before_anything_is_sorted() {
    let mut node = with_list("3 1 2");
    let slots = |keys: &[&str]| {
        let mut slots: Vec<_> = keys.iter().map(|key| slot::slot_of(key.as_bytes())).collect();
        slots.sort_unstable();
        slots
    };
    for (line, keys) in [
        ("SORT l", &[][..]),
        ("SORT l GET # GET fixed", &[]),
        ("SORT l BY w* LIMIT 0 1 GET h*->f GET #", &["w1", "w2", "w3", "h1", "h2", "h3"]),
        ("SORT_RO l BY nosort LIMIT 1 1 GET n*", &["n1"]),
        ("SORT l BY w* BY nosort", &[]),
        ("SORT l BY w* STORE d", &["w1", "w2", "w3"]),
        ("SORT none BY w*", &[]),
        ("SORT l BY w* LIMIT 1 x", &[]),
    ] {
        assert_eq!(node.reach(line), slots(keys), "{line}");
    }
}

#[test]
fn patterns_stay_in_their_slot_in_a_cluster() {
    let mut node = TestNode::in_cluster();
    node.run("RPUSH l 1");
    node.run("SET {l}w1 one");
    assert!(node.run("SORT l BY w*").starts_with("-ERR BY option of SORT denied"));
    node.check("SORT l GET # GET {l}w*", "*2 $1 1 $3 one");
    node.check("SORT l BY nosort", "*1 $1 1");
    assert!(node.reach("SORT l BY w*").is_empty());
}

#[test]
fn a_primary_may_use_patterns_in_a_cluster_and_an_import_those_of_its_slot() {
    let mut node = TestNode::in_cluster();
    node.run("RPUSH {t}l 1 2");
    node.run("MSET {t}w1 9 {t}w2 5 w1 9 w2 5");
    node.follow_a_primary();
    node.check("SORT {t}l BY w* GET {t}w*", "*2 $1 5 $1 9");
    node.follow_a_source();
    node.check("SORT {t}l BY {t}w* GET # GET fixed", "*4 $1 2 $-1 $1 1 $-1");
    for pattern in ["w*", "{u}w*", "*{t}", "{t*}", "t*"] {
        assert!(
            node.run(&format!("SORT {{t}}l GET {pattern}")).starts_with("-ERR GET option of SORT denied")
        );
    }
}
