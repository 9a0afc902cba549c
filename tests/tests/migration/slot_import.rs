//! Tests Ringslot as the target of atomic slot migrations. Most tests play the source, so that they can stop at any step.

use ringslot_tests::client::Client;
use ringslot_tests::nodes::{add_replica, await_synchronization, join_halves, moved_to, my_id};
use ringslot_tests::program::Program;
use ringslot_tests::replicas::stored_keys;
use ringslot_tests::reply::Value;
use ringslot_tests::server::{Server, Setup};
use ringslot_tests::values::args;
use ringslot_tests::{wait, with_peers};
use std::fs;
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(60);
/// The slot of the hash tag `{b}`, which the first node has.
const SLOT: u16 = 3300;

fn node(program: &Program) -> Setup {
    Setup::of(program).cores(2).cluster().with("repl-diskless-sync-delay", "0")
}

fn source_and_target() -> (Server, Server) {
    let [source, target] = [(); 2].map(|()| node(&Program::subject()).start());
    join_halves(&source, &target);
    (source, target)
}

fn call(server: &Server, command: &str) -> Value {
    server.client().call(&args(command))
}

fn text(value: &Value) -> String {
    match value {
        Value::Array(items) => items.iter().map(text).collect::<Vec<_>>().join(" "),
        other => other.text(),
    }
}

/// Waits until the reply to a command has a text.
#[track_caller]
fn await_text(server: &Server, command: &str, part: &str) {
    wait::until_ok(part, PATIENCE, || {
        Some(text(&call(server, command))).filter(|all| !all.contains(part)).map_or(Ok(()), Err)
    });
}

/// Opens the link of a job whose name is made of this digit, and sends two keys. The time of one has passed.
fn begin(source: &Server, target: &Server, digit: usize) -> Client {
    let (id, name, mut link) = (my_id(&mut source.client()), digit.to_string().repeat(40), target.client());
    let reply = link.call(&args(&format!(
        "CLUSTER SYNCSLOTS ESTABLISH SOURCE {id} NAME {name} SLOTSRANGE {SLOT} {SLOT}"
    )));
    assert_eq!(text(&reply), "OK");
    send(&mut link, "CLUSTER SYNCSLOTS ACK, SET {b}old 1, PEXPIREAT {b}old 5, INCR {b}old, RPUSH {b}list 1");
    await_text(target, "INFO memory", "hidden_keys:2\r");
    link
}

fn send(link: &mut Client, commands: &str) {
    commands.split(", ").for_each(|command| link.send(&args(command)).unwrap());
}

#[test]
fn the_keys_of_an_import_are_hidden_and_go_when_it_fails() {
    let (source, target) = source_and_target();
    let not_applied = "Failed to process command";
    let endings = [
        ("SET {c}other 1", "", not_applied),
        ("FLUSHALL", "", not_applied),
        ("INCR {b}list", "", not_applied),
        ("SELECT 1, SET {b}key 1", "", not_applied),
        ("CLUSTER SYNCSLOTS FAILOVER-GRANTED", "", "Unexpected state machine transition"),
        ("PING", "FLUSHALL", "Data was flushed"),
        ("PING", "CLUSTER MIGRATION CANCEL ALL", "state cancelled"),
        ("SET {b}key 1", "CONFIG SET maxmemory 1", "Ran out of memory"),
    ];
    for (digit, (commands, of_operator, message)) in endings.into_iter().enumerate() {
        let mut link = begin(&source, &target, digit);
        assert_eq!(
            ["KEYS *", "DBSIZE", "SCAN 0 COUNT 20000"].map(|command| text(&call(&target, command))),
            ["", "0", "0 "]
        );
        assert_eq!(moved_to(&call(&target, "GET {b}old")), Some(source.port()));
        if !of_operator.is_empty() {
            assert!(!call(&target, of_operator).is_error());
        }
        // The target may have closed the link already.
        commands.split(", ").for_each(|command| drop(link.send(&args(command))));
        wait::until_ok(message, PATIENCE, || {
            let jobs = text(&call(&target, "CLUSTER GETSLOTMIGRATIONS"));
            let newest = jobs.split("cow_size").next().unwrap_or_default();
            newest.contains(message).then_some(()).ok_or(jobs.clone())
        });
        assert_eq!(stored_keys(&mut target.client()), 0, "{commands}");
    }
}

#[test]
fn the_keys_of_an_import_are_saved_if_the_source_may_be_lost() {
    let (source, target) = source_and_target();
    let files_after = |message: &str| {
        await_text(&target, "CLUSTER GETSLOTMIGRATIONS", message);
        assert_eq!(stored_keys(&mut target.client()), 0, "{message}");
        let paths =
            fs::read_dir(target.dir()).expect("it is there").map(|entry| entry.expect("an entry").path());
        let files = paths.filter(|path| path.to_string_lossy().contains("stray-keys-"));
        files
            .filter(|file| String::from_utf8_lossy(&fs::read(file).expect("a file")).contains("{b}list"))
            .count()
    };
    drop(begin(&source, &target, 1));
    assert_eq!(files_after("Connection lost to source"), 1);

    let mut link = begin(&source, &target, 2);
    send(&mut link, "CLUSTER SYNCSLOTS CAPA failed=reason");
    assert_eq!(files_after("The source has ended the job"), 1, "this source has the keys");

    call(&target, "CONFIG SET repl-timeout 5").ok();
    let _silent = begin(&source, &target, 3);
    assert_eq!(files_after("no interaction"), 2);

    for job in 4..7 {
        drop(begin(&source, &target, job));
        wait::until_ok("the import has ended", PATIENCE, || {
            let jobs = text(&call(&target, "CLUSTER GETSLOTMIGRATIONS"));
            (jobs.matches("Connection lost to source").count() == job - 2).then_some(()).ok_or(jobs)
        });
    }
    assert_eq!(files_after("Connection lost to source"), 3, "a link that breaks each time fills no disk");
}

#[test]
fn migration_import_begins_a_job_that_both_nodes_show() {
    let (source, target) = source_and_target();
    call(&source, "SET {b}key value");
    for (arguments, error) in [
        ("IMPORT 1 2 3", "wrong number of arguments for 'cluster|migration' command"),
        ("IMPORT 5 2", "start slot number 5 is greater than end slot number 2"),
        ("IMPORT 1 5 3 9", "Slot 3 specified multiple times"),
        ("IMPORT 0 16383", "slots belong to different source nodes"),
        ("IMPORT 16383 16383", "this node is already the owner of the slot range"),
        ("STATUS SOME", "unknown argument"),
    ] {
        assert_eq!(text(&call(&target, &format!("CLUSTER MIGRATION {arguments}"))), format!("ERR {error}"));
    }
    let name = text(&call(&target, &format!("CLUSTER MIGRATION IMPORT {SLOT} {SLOT}")));
    for (server, operation) in [(&target, "import"), (&source, "migrate")] {
        await_text(
            server,
            &format!("CLUSTER MIGRATION STATUS ID {name}"),
            &format!("{operation} state completed"),
        );
    }
    assert_eq!(text(&call(&target, "GET {b}key")), "value");
}

#[test]
fn a_replica_that_comes_during_an_import_hears_of_it() {
    replica_comes_during_an_import(&Program::subject());
}

with_peers!(replica_comes_during_an_import: valkey);
fn replica_comes_during_an_import(theirs: &Program) {
    let ((source, target), replica) = (source_and_target(), node(theirs).start());
    let link = begin(&source, &target, 1);
    add_replica(&replica, &target);
    await_synchronization(&replica);
    await_text(&replica, "CLUSTER GETSLOTMIGRATIONS", "occurring-on-primary");
    // A node that has just joined learns by the bus whose slot it is.
    await_text(&replica, "DBSIZE", "0");
    drop(link);
    await_text(&replica, "CLUSTER GETSLOTMIGRATIONS", "Connection lost to source");
    assert_eq!(stored_keys(&mut replica.client()), 0);
}
