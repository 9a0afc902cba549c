//! Tests which commands of other clients abort a transaction that watches a key.

use ringslot_tests::client::Client;
use ringslot_tests::program::Program;
use ringslot_tests::reply::Value;
use ringslot_tests::server::Setup;
use ringslot_tests::{wait, with_reference_and_peers};
use std::time::Duration;

/// Returns whether a command between WATCH k and MULTI aborts the transaction.
fn aborts(client: &mut Client, command: &[&str]) -> bool {
    client.call(&["WATCH", "k"]).ok();
    let reply = client.call(command);
    assert!(!reply.is_error(), "{command:?}: {reply:?}");
    client.call(&["MULTI"]).ok();
    client.call(&["EXEC"]) == Value::Null
}

with_reference_and_peers!(only_a_change_of_the_value_aborts);
fn only_a_change_of_the_value_aborts(peer: &Program) {
    let stream = "XADD k 1-1 a 1; XGROUP CREATE k g 0";
    let cases = [
        (stream, "XGROUP CREATE k h 0", false),
        (stream, "XGROUP CREATE k h 0 MKSTREAM", false),
        (stream, "XGROUP DESTROY k g", false),
        ("PING", "XGROUP CREATE k g 0 MKSTREAM", true),
        ("SET k abc", "SETBIT k 1 1", false),
        ("SET k 5", "SETBIT k 0 0", false),
        ("SET k abc", "SETBIT k 1 0", true),
        ("SET k abc", "BITFIELD k SET u8 0 97", false),
        ("SET k abc", "BITFIELD k OVERFLOW FAIL INCRBY u8 0 999", false),
        ("SET k abc", "BITFIELD k SET u8 0 98", true),
        ("SET k abc", "SWAPDB 0 0", false),
        ("SET k abc", "SWAPDB 0 1", true),
    ];
    for server in [Setup::of(peer).start(), Setup::subject(2).start()] {
        let mut client = server.client();
        for (before, command, expected) in cases {
            client.call(&["FLUSHALL"]).ok();
            for command in before.split("; ") {
                assert!(!client.call(&command.split(' ').collect::<Vec<_>>()).is_error());
            }
            let command: Vec<&str> = command.split(' ').collect();
            assert_eq!(aborts(&mut client, &command), expected, "{:?}: {command:?}", server.program());
        }
    }
}

/// A script that meets a key of another core is undone, and begins again with all keys.
#[test]
fn what_a_script_has_undone_aborts_nothing() {
    let server = Setup::subject(2).start();
    let mut client = server.client();
    let elsewhere = "redis.call('get', '{f}') redis.call('get', '{a}')";
    for (write, then, expected) in [
        ("redis.call('set', 'k', 2, 'nx')", elsewhere, false),
        ("redis.call('set', 'k', 2, 'nx')", "", false),
        ("redis.call('set', 'k', 2)", elsewhere, true),
        ("redis.call('set', 'k', 2)", "", true),
        ("redis.call('del', 'k')", "redis.pcall('nothing')", true),
    ] {
        client.call(&["SET", "k", "1"]).ok();
        let script = format!("{write} {then}");
        assert_eq!(aborts(&mut client, &["EVAL", &script, "1", "k"]), expected, "{script}");
    }
}

#[test]
fn a_reader_hears_that_its_group_is_destroyed() {
    let server = Setup::subject(2).start();
    let (mut reader, mut other) = (server.client(), server.client());
    other.call(&["XGROUP", "CREATE", "k", "g", "0", "MKSTREAM"]).ok();
    reader
        .send(&["XREADGROUP", "GROUP", "g", "c", "BLOCK", "0", "STREAMS", "k", ">"])
        .expect("it is connected");
    let waits = || other.call(&["CLIENT", "LIST"]).text().contains("flags=b").then_some(());
    wait::until(Duration::from_secs(60), waits).expect("the reader waits");
    assert!(!aborts(&mut other, &["XGROUP", "DESTROY", "k", "g"]));
    assert!(reader.try_read().expect("a reply").text().starts_with("NOGROUP"));
}
