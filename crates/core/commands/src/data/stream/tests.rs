//! Stream commands: their replies, what they log, and what they wait for.

mod newer;

use crate::framework::Wait;
use crate::framework::blocking::Timeout;
use crate::testing::{NOW_MS, TestNode};
use keyspace::ValueType;

#[test]
fn entries_are_added_and_logged_with_their_ids() {
    let mut node = TestNode::new();
    node.check_log("XADD s 5-* a 1 b 2", "XADD s 5-0 a 1 b 2");
    node.check_log("XADD s 5-* a 1", "XADD s 5-1 a 1");
    node.check_log("XADD s 6-0 a 1", "XADD s 6-0 a 1");
    node.check_log("XADD s MAXLEN 2 7-0 a 1", "XADD s MAXLEN 2 7-0 a 1");
    node.check_log("XADD s nomkstream MAXLEN = 2 8-* a 1", "XADD s NOMKSTREAM MAXLEN = 2 8-0 a 1");
    node.check_log("XADD s MAXLEN ~ 1 LIMIT 5 9-0 a 1", "XADD s MAXLEN = 3 9-0 a 1");
    node.check_log("XADD s MINID ~ 9 10-0 a 1", "XADD s MINID = 5-0 10-0 a 1");
    node.check_log("XADD s 10-0 a 1", "");
    node.check_log("XADD t NOMKSTREAM * a 1", "");
    node.check("EXISTS t", ":0");
    node.check("XLEN s", ":4");
}

#[test]
fn an_automatic_id_is_the_time() {
    let mut node = TestNode::new();
    node.check_log("XADD s * a 1", &format!("XADD s {NOW_MS}-0 a 1"));
    node.check_log("XADD s * a 1", &format!("XADD s {NOW_MS}-1 a 1"));
}

#[test]
fn an_approximate_trim_is_logged_as_an_exact_one() {
    let mut node = TestNode::new();
    node.configure("stream-node-max-entries", "2");
    for id in 1..=9 {
        node.run(&format!("XADD s {id} a 1"));
    }
    node.check_log("XTRIM s MAXLEN ~ 20", "");
    node.check_log("XTRIM s MAXLEN ~ 6", "XTRIM s MAXLEN = 7");
    node.check_log("XTRIM s MINID ~ 6", "XTRIM s MINID = 5-0");
    node.check_log("XTRIM s MINID 6", "XTRIM s MINID 6");
    node.check_log("XTRIM s MAXLEN 1", "XTRIM s MAXLEN 1");
    assert_eq!(node.dirty("XTRIM s MAXLEN 0"), 1);
    node.check_log("XTRIM s MAXLEN 0", "");
    node.check("TYPE s", "+stream");
}

#[test]
fn a_long_stream_is_trimmed_and_keeps_its_expiry() {
    let mut node = TestNode::new();
    for id in 1..=20_000 {
        node.run(&format!("XADD s {id} a 1"));
    }
    node.run("EXPIRE s 1000");
    node.check("XTRIM s MAXLEN 1", ":19999");
    node.check("TTL s", ":1000");
    node.check("XRANGE s - +", "*1 *2 $7 20000-0 *2 $1 a $1 1");
}

/// Makes a stream with three entries and a group.
fn grouped() -> TestNode {
    let mut node = TestNode::new();
    for line in ["XADD s 1 a 1", "XADD s 2 b 2", "XADD s 3 c 3", "XGROUP CREATE s g 0"] {
        node.run(line);
    }
    node
}

/// Returns what is logged for one delivery at `now`.
fn claim(consumer: &str, id: u64, count: u64, last: u64) -> String {
    format!("XCLAIM s g {consumer} 0 {id}-0 TIME {NOW_MS} RETRYCOUNT {count} FORCE JUSTID LASTID {last}-0")
}

#[test]
fn deliveries_are_logged_one_by_one() {
    let mut node = grouped();
    let moved = "XGROUP SETID s g 2-0 ENTRIESREAD 2".to_string();
    let two = [claim("c", 1, 1, 1), claim("c", 2, 1, 2), moved].join(" ; ");
    node.check_log("XREADGROUP GROUP g c COUNT 2 STREAMS s >", &two);
    assert_eq!(node.dirty("XREADGROUP GROUP g c STREAMS s >"), 1);
    // There is no new entry. A pending one is logged with its new count.
    node.check_log("XREADGROUP GROUP g c STREAMS s >", "");
    node.check_log("XREADGROUP GROUP g c COUNT 1 STREAMS s 0", &claim("c", 1, 2, 3));
    node.check_log("XREADGROUP GROUP g d STREAMS s >", "XGROUP CREATECONSUMER s g d");
    node.check_log("XREADGROUP GROUP g e STREAMS s 0", "XGROUP CREATECONSUMER s g e");
}

#[test]
fn deliveries_without_acknowledgement_move_the_group() {
    let mut node = grouped();
    node.check_log(
        "XREADGROUP GROUP g c COUNT 2 NOACK STREAMS s >",
        "XGROUP SETID s g 2-0 ENTRIESREAD 2 ; XGROUP CREATECONSUMER s g c",
    );
    node.check_log("XREADGROUP GROUP g c NOACK STREAMS s >", "XGROUP SETID s g 3-0 ENTRIESREAD 3");
    node.check("XPENDING s g", "*4 :0 $-1 $-1 *-1");
}

#[test]
fn claims_are_logged_with_their_new_state() {
    let mut node = grouped();
    node.run("XREADGROUP GROUP g c STREAMS s >");
    node.check_log("XCLAIM s g d 0 2", &claim("d", 2, 2, 3));
    node.check_log("XCLAIM s g d 0 2 JUSTID", &claim("d", 2, 2, 3));
    node.check_log("XCLAIM s g d 1 2", "");
    node.check_log("XCLAIM s g e 1 2", "XGROUP CREATECONSUMER s g e");
    node.check_log("XCLAIM s g d 0 9 LASTID 7", "XGROUP SETID s g 7-0 ENTRIESREAD 3");
    node.run("XDEL s 3");
    // The entry was pending for the other consumer, and is dropped.
    node.check_log("XCLAIM s g d 0 3", &claim("c", 3, 1, 7));
    node.check("XCLAIM s g d 0 3", "*0");
    node.check_log("XAUTOCLAIM s g d 0 0 COUNT 1", &claim("d", 1, 2, 7));
    node.check_log("XAUTOCLAIM s g f 1 0", "XGROUP CREATECONSUMER s g f");
}

#[test]
fn claims_can_set_the_time_and_the_number_of_deliveries() {
    let mut node = grouped();
    node.run("XREADGROUP GROUP g c STREAMS s >");
    node.check("XCLAIM s g d 0 1 IDLE 5000 RETRYCOUNT 7 JUSTID", "*1 $3 1-0");
    node.check("XPENDING s g IDLE 5000 - + 10", "*1 *4 $3 1-0 $1 d :5000 :7");
    node.check("XPENDING s g IDLE 5001 - + 10", "*0");
    // A time in the future counts as now.
    node.run(&format!("XCLAIM s g d 0 1 TIME {}", NOW_MS + 1));
    node.check("XPENDING s g - + 1 d", "*1 *4 $3 1-0 $1 d :0 :8");
    node.sleep(30);
    node.check("XPENDING s g - (2-0 10", "*1 *4 $3 1-0 $1 d :30 :8");
}

#[test]
fn xautoclaim_lists_deleted_entries() {
    let mut node = grouped();
    node.run("XREADGROUP GROUP g c STREAMS s >");
    node.run("XDEL s 2");
    node.check(
        "XREADGROUP GROUP g c COUNT 2 STREAMS s 1",
        "*1 *2 $1 s *2 *2 $3 2-0 *-1 *2 $3 3-0 *2 $1 c $1 3",
    );
    node.check("XAUTOCLAIM s g d 0 - COUNT 2 JUSTID", "*3 $3 3-0 *1 $3 1-0 *1 $3 2-0");
    node.check("XAUTOCLAIM s g d 0 3", "*3 $3 0-0 *1 *2 $3 3-0 *2 $1 c $1 3 *0");
    node.check("XPENDING s g", "*4 :2 $3 1-0 $3 3-0 *1 *2 $1 d $1 2");
}

#[test]
fn maps_are_maps_in_resp3() {
    let mut node = TestNode::resp3();
    node.run("XADD s 1 a 1");
    node.check("XREAD STREAMS s 0", "%1 $1 s *1 *2 $3 1-0 *2 $1 a $1 1");
    node.check("XREAD STREAMS s 1", "_");
    node.run("XGROUP CREATE s g $");
    node.check(
        "XINFO GROUPS s",
        "*1 %6 $4 name $1 g $9 consumers :0 $7 pending :0 $17 last-delivered-id $3 1-0 $12 entries-read _ \
         $3 lag :0",
    );
    node.check("XPENDING s g", "*4 :0 _ _ _");
    node.run("XADD s 2 a 1");
    node.check("XREADGROUP GROUP g c STREAMS s >", "%1 $1 s *1 *2 $3 2-0 *2 $1 a $1 1");
}

fn wait(keys: &[&str], on_deletion: bool, until_ms: Option<u64>) -> Wait {
    let keys = keys.iter().map(|key| key.as_bytes().to_vec()).collect();
    Wait {
        keys,
        wants: ValueType::Stream,
        on_deletion,
        group: None,
        until_ms,
        retry_ms: None,
        timeout: Timeout::Milliseconds(if on_deletion { 5 } else { 2 }),
        replaced: Vec::new(),
    }
}

#[test]
fn xread_waits_for_entries_above_its_ids() {
    let mut node = TestNode::new();
    node.run("XADD s 5 a 1");
    assert_eq!(node.run("XREAD BLOCK 100 STREAMS t s $ 5"), "");
    let replaced = vec![(6, b"0-0".to_vec())];
    let until_ms = Some(NOW_MS + 101);
    assert_eq!(node.take_wait(), Some(Wait { replaced, ..wait(&["t", "s"], false, until_ms) }));
    assert_eq!(node.run("XREAD BLOCK 0 STREAMS s $"), "");
    let replaced = vec![(5, b"5-0".to_vec())];
    assert_eq!(node.take_wait(), Some(Wait { replaced, ..wait(&["s"], false, None) }));
    // The command does not wait if there are entries.
    node.check("XREAD BLOCK 0 STREAMS s t 4 0", "*1 *2 $1 s *1 *2 $3 5-0 *2 $1 a $1 1");
    assert_eq!(node.take_wait(), None);
}

#[test]
fn xreadgroup_logs_only_its_new_consumer_while_it_waits() {
    let mut node = grouped();
    node.run("XGROUP SETID s g $");
    node.check_log("XREADGROUP GROUP g c BLOCK 0 STREAMS s >", "XGROUP CREATECONSUMER s g c");
    assert_eq!(node.take_wait(), Some(Wait { group: Some(b"g"[..].into()), ..wait(&["s"], true, None) }));
    // The consumer exists already.
    node.check("XGROUP CREATECONSUMER s g c", ":0");
    // Reading pending entries never waits.
    node.check("XREADGROUP GROUP g c BLOCK 0 STREAMS s 0", "*1 *2 $1 s *0");
    assert_eq!(node.take_wait(), None);
    node.run("XADD s 4 a 1");
    let served = format!("{} ; XGROUP SETID s g 4-0 ENTRIESREAD 4", claim("c", 4, 1, 4));
    node.check_log("XREADGROUP GROUP g c BLOCK 0 STREAMS s >", &served);
}

#[test]
fn a_consumer_made_while_waiting_is_logged_once() {
    let mut node = grouped();
    node.run("XGROUP SETID s g $");
    node.check_log("XREADGROUP GROUP g c BLOCK 0 NOACK STREAMS s >", "XGROUP CREATECONSUMER s g c");
    node.run("XADD s 4 a 1");
    node.check_log("XREADGROUP GROUP g c BLOCK 0 NOACK STREAMS s >", "XGROUP SETID s g 4-0 ENTRIESREAD 4");
}

#[test]
fn each_try_updates_the_seen_time_of_a_waiting_consumer() {
    let mut node = grouped();
    node.run("XGROUP SETID s g $");
    let idle = |node: &mut TestNode| {
        let told = node.run("XINFO CONSUMERS s g");
        told.split(':').nth(2).expect("three numbers").split(' ').next().map(str::to_string)
    };
    node.run("XREADGROUP GROUP g c BLOCK 0 STREAMS s >");
    node.sleep(999);
    assert_eq!(idle(&mut node).as_deref(), Some("999"));
    node.run("XREADGROUP GROUP g c BLOCK 0 STREAMS s >");
    assert_eq!(idle(&mut node).as_deref(), Some("0"));
}

#[test]
fn groups_are_made_and_destroyed() {
    let mut node = TestNode::new();
    node.check_log("XGROUP CREATE s g $", "");
    node.check("EXISTS s", ":0");
    node.check_log("XGROUP CREATE s g $ MKSTREAM", "XGROUP CREATE s g $ MKSTREAM");
    node.check("XGROUP CREATE s g $", "-BUSYGROUP Consumer Group name already exists");
    node.check_log("XGROUP CREATECONSUMER s g c", "XGROUP CREATECONSUMER s g c");
    node.check_log("XGROUP CREATECONSUMER s g c", "");
    node.check_log("XGROUP DELCONSUMER s g c", "XGROUP DELCONSUMER s g c");
    node.check_log("XGROUP DELCONSUMER s g c", "");
    node.check_log("XGROUP DESTROY s g", "XGROUP DESTROY s g");
    node.check_log("XGROUP DESTROY s g", "");
    node.check("TYPE s", "+stream");
}

#[test]
fn a_large_group_is_destroyed_and_its_stream_stays() {
    let mut node = TestNode::new();
    for id in 1..=5_000 {
        node.run(&format!("XADD s {id} a 1"));
    }
    node.run("XGROUP CREATE s g 0");
    node.run("XREADGROUP GROUP g c STREAMS s >");
    node.check("XGROUP DESTROY s g", ":1");
    node.check("XLEN s", ":5000");
    node.check("XINFO GROUPS s", "*0");
}

#[test]
fn texts_that_7_0_does_not_have() {
    let mut node = TestNode::new();
    node.check(
        "XREAD STREAMS s t 0",
        "-ERR Unbalanced 'xread' list of streams: for each stream key an ID or '$' must be specified.",
    );
    node.check(
        "XREADGROUP GROUP g c STREAMS s t >",
        "-ERR Unbalanced 'xreadgroup' list of streams: for each stream key an ID or '>' must be specified.",
    );
}

#[test]
fn unbalanced_lists_of_streams_have_no_keys() {
    let read = |args: &[&str]| {
        let command = crate::framework::Table::standard().find_name(args[0].as_bytes()).expect("a command").1;
        let mut keys = Vec::new();
        command
            .for_each_key(resp::OwnedBatch::of(args).args(0), |at| keys.push(at))
            .expect("no error is told");
        keys
    };
    assert_eq!(read(&["XREAD", "COUNT", "1", "STREAMS", "a", "b", "0", "0"]), [4, 5]);
    assert!(read(&["XREAD", "STREAMS", "a", "b", "0"]).is_empty());
    assert_eq!(read(&["XREADGROUP", "GROUP", "streams", "c", "NOACK", "STREAMS", "a", ">"]), [6]);
    assert!(read(&["XREADGROUP", "GROUP", "g", "c", "x", "STREAMS", "a", ">"]).is_empty());
}

/// Checks what XINFO GROUPS shows about the progress of the only group.
fn check_progress(node: &mut TestNode, entries_read: &str, lag: &str) {
    let info = node.run("XINFO GROUPS s");
    let at = info.find("$12 entries-read").unwrap_or_else(|| panic!("{info}"));
    assert_eq!(info[at..], format!("$12 entries-read {entries_read} $3 lag {lag}"));
}

fn stream_of(node: &mut TestNode, ids: std::ops::RangeInclusive<u32>) {
    ids.for_each(|id| drop(node.run(&format!("XADD s {id} a 1"))));
}

#[test]
fn a_group_has_read_no_more_than_was_added() {
    let mut node = TestNode::new();
    stream_of(&mut node, 1..=1);
    node.run("XGROUP CREATE s g 0 ENTRIESREAD 7");
    check_progress(&mut node, ":1", ":1");
    node.run("XGROUP SETID s g $ ENTRIESREAD 7");
    check_progress(&mut node, ":1", ":0");
    stream_of(&mut node, 2..=2);
    check_progress(&mut node, ":1", ":1");
    // The lag does not become negative if the stream is said to have had fewer entries.
    node.run("XGROUP SETID s g 2 ENTRIESREAD 2");
    node.run("XTRIM s MAXLEN 1");
    node.run("XSETID s 2 ENTRIESADDED 1");
    check_progress(&mut node, ":2", ":0");
}

#[test]
fn trimmed_entries_do_not_count_as_lag() {
    let mut node = TestNode::new();
    node.run("XGROUP CREATE s g $ MKSTREAM");
    stream_of(&mut node, 1..=5);
    node.run("XREADGROUP GROUP g c COUNT 1 STREAMS s >");
    check_progress(&mut node, ":1", ":4");
    node.run("XTRIM s MAXLEN 2");
    check_progress(&mut node, ":1", ":2");
    // Trimmed entries count as read once the group has moved beyond them.
    node.run("XREADGROUP GROUP g c COUNT 1 STREAMS s >");
    check_progress(&mut node, ":4", ":1");
    node.run("XTRIM s MAXLEN 0");
    check_progress(&mut node, ":4", ":0");
}

#[test]
fn deleted_entries_do_not_count_as_lag() {
    let mut node = TestNode::new();
    node.run("XGROUP CREATE s g $ MKSTREAM");
    stream_of(&mut node, 1..=2);
    node.run("XREADGROUP GROUP g c STREAMS s >");
    stream_of(&mut node, 3..=5);
    node.run("XDEL s 1 2");
    check_progress(&mut node, ":2", ":3");
    node.run("XDEL s 3");
    check_progress(&mut node, ":2", ":2");
    // A missing entry in between makes the number of read entries unknown, until the group has read
    // all entries.
    stream_of(&mut node, 6..=7);
    node.run("XDEL s 6");
    check_progress(&mut node, ":2", "$-1");
    node.run("XREADGROUP GROUP g c COUNT 2 STREAMS s >");
    check_progress(&mut node, "$-1", "$-1");
    node.run("XREADGROUP GROUP g c STREAMS s >");
    check_progress(&mut node, ":7", ":0");
}

#[test]
fn a_replica_knows_the_lag() {
    let (mut primary, mut replica) = (grouped(), grouped());
    let read = "XREADGROUP GROUP g c COUNT 2 STREAMS s >";
    primary.run(read);
    let log = primary.take_log(read);
    log.split(" ; ").for_each(|command| drop(replica.run(command)));
    check_progress(&mut primary, ":2", ":1");
    check_progress(&mut replica, ":2", ":1");
}
