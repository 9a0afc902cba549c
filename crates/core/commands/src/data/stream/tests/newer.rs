//! What Redis 8 has added: the replies, and that replicas get commands of Redis 7.2.

use super::{claim, grouped};
use crate::testing::{NOW_MS, TestNode};

/// Makes a stream with three entries, which are pending in the groups `g` and `h`.
fn delivered() -> TestNode {
    let mut node = grouped();
    for line in
        ["XGROUP CREATE s h 0", "XREADGROUP GROUP g c STREAMS s >", "XREADGROUP GROUP h c STREAMS s >"]
    {
        node.run(line);
    }
    node
}

fn released(id: u64, count: u64) -> String {
    format!("XCLAIM s g ringslot:released 0 {id}-0 TIME 0 RETRYCOUNT {count} FORCE JUSTID LASTID 3-0")
}

#[test]
fn deletions_are_logged_as_xack_and_xdel() {
    let mut node = delivered();
    node.check_log("XDELEX s ACKED IDS 1 1", "");
    node.check_log("XACKDEL s g ACKED IDS 1 1", "XACK s g 1-0");
    node.check_log("XACKDEL s h ACKED IDS 2 1 7", "XACK s h 1-0 ; XDEL s 1-0");
    node.check_log("XACKDEL s g DELREF IDS 1 2", "XACK s g 2-0 ; XACK s h 2-0 ; XDEL s 2-0");
    node.check_log("XDELEX s IDS 1 3", "XDEL s 3-0");
    node.check("XDELEX s ACKED IDS 2 3 2", "*2 :2 :-1");
    node.check_log("XDELEX s DELREF IDS 1 3", "XACK s g 3-0 ; XACK s h 3-0");
}

#[test]
fn trims_with_references_are_logged_as_their_result() {
    let mut node = delivered();
    node.check_log("XTRIM s MAXLEN 0 ACKED", "");
    node.run("XACK s g 2");
    node.run("XACK s h 2");
    node.check_log("XTRIM s MAXLEN 0 ACKED", "XDEL s 2-0 ; XSETID s 3-0 MAXDELETEDID 0-1");
    assert!(node.run("XINFO GROUPS s").ends_with("lag :0"));
    node.check_log(
        "XADD s DELREF MAXLEN ~ 2 4 d 4",
        "XADD s 4-0 d 4 ; XACK s g 1-0 ; XACK s h 1-0 ; XTRIM s MAXLEN = 2",
    );
    node.check_log("XADD s KEEPREF MINID 4 5 e 5", "XADD s MINID = 4-0 5-0 e 5");
    node.check_log("XTRIM s KEEPREF MAXLEN 1", "XTRIM s MAXLEN = 1");
}

#[test]
fn a_released_entry_has_no_consumer_until_it_is_claimed() {
    let mut node = delivered();
    assert!(!node.run("XINFO STREAM s FULL").contains("nacked-count"));
    node.check_log("XNACK s g SILENT IDS 2 3 9", &released(3, 0));
    node.check_log("XNACK s g FAIL IDS 1 1 RETRYCOUNT 5", &released(1, 5));
    node.check("XPENDING s g", "*4 :3 $3 1-0 $3 3-0 *1 *2 $1 c $1 1");
    assert!(node.run("XPENDING s g 1 1 1").ends_with(":-1 :5"));
    assert!(node.run("XINFO STREAM s FULL").contains("nacked-count :2"));
    let first = format!("*1 *2 $1 s *1 *4 $3 3-0 *2 $1 c $1 3 :{NOW_MS} :0");
    node.check("XREADGROUP GROUP g d CLAIM 1000 COUNT 1 STREAMS s >", &first);
    node.check_log("XREADGROUP GROUP g d CLAIM 1000 STREAMS s >", &claim("d", 1, 6, 3));
}

#[test]
fn no_client_gets_entries_under_the_name_of_the_released_ones() {
    let mut node = delivered();
    for line in [
        "XREADGROUP GROUP g ringslot:released STREAMS s >",
        "XCLAIM s g ringslot:released 0 1",
        "XAUTOCLAIM s g ringslot:released 0 0",
    ] {
        assert!(node.run(line).starts_with("-ERR The consumer name"), "{line}");
    }
}

#[test]
fn a_replica_releases_and_drops_a_deleted_entry_as_its_primary_does() {
    let (mut primary, mut replica) = (delivered(), delivered());
    replica.follow_a_primary();
    for (line, logged, pending) in [
        ("XDEL s 2", "XDEL s 2", ":3"),
        (
            "XNACK s g FAIL IDS 1 2 RETRYCOUNT 4",
            "XCLAIM s g ringslot:released 0 2-0 RETRYCOUNT 4 JUSTID",
            ":3",
        ),
        ("XCLAIM s g c 0 2", &released(2, 4), ":2"),
    ] {
        primary.check_log(line, logged);
        replica.check_log(logged, logged);
        assert!(replica.run("XPENDING s g").starts_with(&format!("*4 {pending} ")), "{line}");
        assert_eq!(replica.run("XPENDING s g - + 9"), primary.run("XPENDING s g - + 9"), "{line}");
    }
}

#[test]
fn a_claim_that_waits_runs_again_when_an_existing_entry_is_due() {
    let mut node = delivered();
    node.sleep(30);
    node.run("XCLAIM s g c 0 2 3");
    let retry = |node: &mut TestNode| {
        assert_eq!(node.run("XREADGROUP GROUP g d BLOCK 0 CLAIM 100 STREAMS s >"), "");
        node.take_wait().expect("it waits").retry_ms
    };
    assert_eq!(retry(&mut node), Some(NOW_MS + 100));
    node.run("XDEL s 1");
    assert_eq!(retry(&mut node), Some(NOW_MS + 130));
    node.run("XGROUP DELCONSUMER s g c");
    assert_eq!(retry(&mut node), None);
}

#[test]
fn a_message_is_added_once_within_its_window() {
    let mut node = TestNode::new();
    node.configure("stream-idmp-duration", "5");
    node.check_log("XADD s IDMP p i * f v", &format!("XADD s IDMP p i {NOW_MS}-0 f v"));
    node.check_log("XADD s IDMPAUTO p * f v", &format!("XADD s IDMPAUTO p {NOW_MS}-1 f v"));
    node.configure("stream-idmp-duration", "1");
    node.sleep(5_000);
    node.check_log("XADD s IDMP p i MAXLEN 0 * f w", "");
    assert!(node.run("XADD s IDMPAUTO p * f v").ends_with(&format!(" {NOW_MS}-1")));
    node.sleep(2_000);
    node.check_log("XADD s IDMP p i * f v", &format!("XADD s IDMP p i {}-0 f v", NOW_MS + 7_000));
    assert!(node.run("XINFO STREAM s").contains("iids-tracked :1 $10 iids-added :3 $15 iids-duplicates :2"));
}

#[test]
fn the_primary_decides_what_is_a_duplicate() {
    let mut node = TestNode::new();
    node.follow_a_primary();
    // The first message is long over by this node's clock, and the second one is not.
    for line in ["XADD s IDMP p old 1-0 f v", "XADD s IDMP p old * f v", "XADD none IDMP p old * f v"] {
        node.run(line);
    }
    node.check("XLEN s", ":1");
    node.check("EXISTS none", ":0");
    node.run(&format!("XADD s IDMP p new {NOW_MS}-0 f v"));
    node.run(&format!("XADD s IDMP p new {NOW_MS}-1 f v"));
    assert!(node.run("XADD s IDMP p new * f v").ends_with(&format!(" {NOW_MS}-1")));
    node.check("XLEN s", ":3");
}
