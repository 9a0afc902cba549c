//! Tests what streams have beyond Redis 7.2 where one command is not enough: producers and released entries in files and on
//! replicas, and clients that wait to claim an entry.

use std::fs;

use ringslot_tests::client::Client;
use ringslot_tests::program::Program;
use ringslot_tests::replicas::{count, follow, info, server, wait_in_sync};
use ringslot_tests::reply::Value;
use ringslot_tests::server::{Server, TempDir};
use ringslot_tests::tools::run_ok;
use ringslot_tests::{wait, with_peers};

const PATIENCE: std::time::Duration = std::time::Duration::from_secs(60);

fn ours(directives: &[(&str, &str)]) -> Server {
    server(Program::subject(), 2, directives)
}

#[track_caller]
fn call(client: &mut Client, line: &str) -> Value {
    let reply = client.call(&Vec::from_iter(line.split(' ')));
    assert!(!reply.is_error(), "{line}: {reply:?}");
    reply
}

/// Sends the same three messages to a stream, and returns the ids of their entries.
fn send(client: &mut Client, key: &str) -> Vec<String> {
    let messages = ["IDMP p 1 * f v", "IDMPAUTO p * a 1 b 2", "IDMP q 1 * f v"];
    messages.iter().map(|message| call(client, &format!("XADD {key} {message}")).text()).collect()
}

/// Makes a stream with a window of its own and three messages. Returns the ids of their entries.
fn fill(server: &Server, key: &str) -> Vec<String> {
    let mut client = server.client();
    call(&mut client, &format!("XGROUP CREATE {key} g 0 MKSTREAM"));
    call(&mut client, &format!("XCFGSET {key} IDMP-DURATION 9000 IDMP-MAXSIZE 2"));
    let ids = send(&mut client, key);
    assert_eq!(send(&mut client, key), ids);
    call(&mut client, &format!("XNACK {key} g FATAL IDS 1 {} FORCE", ids[1]));
    ids
}

/// Checks that a primary knows the messages of [`fill`], its window, and the entry that it has released.
#[track_caller]
fn assert_remembers(server: &Server, key: &str, ids: &[String]) {
    let mut client = server.client();
    assert_eq!(send(&mut client, key), ids);
    let facts = call(&mut client, &format!("XINFO STREAM {key}"));
    assert_eq!([15, 17, 19, 21].map(|at| facts.items()[at].integer()), [9000, 2, 2, 3]);
    let claimed = call(&mut client, &format!("XAUTOCLAIM {key} g c 3600000 0 JUSTID"));
    assert_eq!(Vec::from_iter(claimed.items()[1].items().iter().map(Value::text)), ids[1..2]);
    call(&mut client, &format!("XNACK {key} g FAIL IDS 1 {}", ids[1]));
}

/// Returns a server that has started from the snapshot of another one.
fn loaded(reader: &Program, snapshot: &[u8]) -> Server {
    let stopped = server(reader.clone(), 1, &[("save", "")]).stop();
    fs::write(stopped.dir().join("dump.rdb"), snapshot).expect("our own directory");
    stopped.start_again()
}

fn saved(server: &Server) -> Vec<u8> {
    call(&mut server.client(), "SAVE");
    fs::read(server.dir().join("dump.rdb")).expect("a snapshot")
}

#[test]
fn a_native_snapshot_has_the_newer_version_only_with_producers() {
    let server = ours(&[("snapshot-format", "native")]);
    let ids = fill(&server, "s");
    let snapshot = saved(&server);
    assert!(snapshot.starts_with(b"RINGSLOT\x02"));
    assert_remembers(&loaded(&Program::subject(), &snapshot), "s", &ids);
    call(&mut server.client(), "DEL s");
    assert!(saved(&server).starts_with(b"RINGSLOT\x01"));
}

#[test]
fn the_aof_has_producers_before_and_after_a_rewrite() {
    let server = ours(&[("appendonly", "yes")]);
    let (before, mut client) = (fill(&server, "before"), server.client());
    call(&mut client, "BGREWRITEAOF");
    let is_over = || (info(&mut client, "persistence", "aof_rewrite_in_progress") == "0").then_some(());
    wait::until(PATIENCE, is_over).expect("the rewrite ends");
    let after = fill(&server, "after");
    let payload = call(&mut client, "DUMP after");
    client.call(&[b"RESTORE", &b"restored"[..], b"0", payload.bytes()]).ok();
    let server = server.stop().start_again();
    for (key, ids) in [("before", &before), ("after", &after), ("restored", &after)] {
        assert_remembers(&server, key, ids);
    }
}

#[test]
fn producers_reach_another_ringslot() {
    producers_travel(&Program::subject(), &Program::subject());
}

with_peers!(producers_reach_redis_and_come_back: redis_8);
fn producers_reach_redis_and_come_back(peer: &Program) {
    producers_travel(&Program::subject(), peer);
    producers_travel(peer, &Program::subject());
}

/// Takes streams from one kind of server to another: by a full sync, the replication stream, an RDB file, MIGRATE and a backup.
fn producers_travel(from: &Program, to: &Program) {
    let (primary, replica) = (server(from.clone(), 2, &[]), server(to.clone(), 2, &[]));
    let synced = fill(&primary, "synced");
    follow(&mut replica.client(), primary.port());
    wait_in_sync(&mut primary.client(), &mut replica.client());
    let streamed = fill(&primary, "streamed");
    wait_in_sync(&mut primary.client(), &mut replica.client());
    assert_eq!(count(&mut primary.client(), "stats", "sync_full"), 1);
    call(&mut replica.client(), "REPLICAOF NO ONE");
    assert_remembers(&replica, "synced", &synced);
    assert_remembers(&replica, "streamed", &streamed);
    assert_eq!(call(&mut replica.client(), "XLEN streamed").integer(), 3);

    assert_remembers(&loaded(to, &saved(&primary)), "synced", &synced);

    let moved = fill(&primary, "moved");
    call(&mut primary.client(), &format!("MIGRATE 127.0.0.1 {} moved 0 60000", replica.port()));
    assert_remembers(&replica, "moved", &moved);

    call(&mut replica.client(), "FLUSHALL");
    restore(&primary, &replica);
    assert_remembers(&replica, "synced", &synced);
}

fn restore(from: &Server, to: &Server) {
    let directory = TempDir::new("streams");
    let backup = directory.path().join("backup").display().to_string();
    run_ok(&["backup", "--from", &format!("127.0.0.1:{}", from.port()), "--to", &backup]);
    run_ok(&["restore", "--from", &backup, "--to", &format!("127.0.0.1:{}", to.port())]);
}

#[test]
fn a_stream_that_is_restored_in_pieces_keeps_its_producers() {
    let (from, to) = (ours(&[]), ours(&[("proto-max-bulk-len", "1mb")]));
    let (ids, mut client) = (fill(&from, "s"), from.client());
    call(&mut client, &format!("XDEL s {}", ids[0]));
    (0..3).for_each(|_| drop(call(&mut client, &format!("XADD s * f {}", "v".repeat(500_000)))));
    restore(&from, &to);
    assert_remembers(&to, "s", &ids);
    assert_eq!(call(&mut to.client(), "XLEN s").integer(), 5);
}

#[test]
fn an_export_says_if_its_version_has_no_producers() {
    let (server, directory) = (ours(&[]), TempDir::new("streams"));
    let (ids, from) = (fill(&server, "s"), format!("127.0.0.1:{}", server.port()));
    for version in ["11", "12", "13", "80"] {
        let file = directory.path().join(version).display().to_string();
        let said =
            run_ok(&["export", "--from", &from, "--to", &file, "--rdb-version", version, "--allow-loss"]);
        assert_eq!(said.contains("1 streams remember their producers"), version != "13", "{said}");
    }
    let file = fs::read(directory.path().join("13")).expect("it was written");
    assert_remembers(&loaded(&Program::subject(), &file), "s", &ids);
}

with_peers!(a_replica_without_producers_gets_the_entries_and_the_log_warns: valkey, redis_7);
fn a_replica_without_producers_gets_the_entries_and_the_log_warns(peer: &Program) {
    let (primary, replica) = (ours(&[]), server(peer.clone(), 1, &[]));
    fill(&primary, "s");
    follow(&mut replica.client(), primary.port());
    wait_in_sync(&mut primary.client(), &mut replica.client());
    assert_eq!(call(&mut replica.client(), "XRANGE s - +"), call(&mut primary.client(), "XRANGE s - +"));
    primary.await_log("lacks the idempotent producers of 1 streams");
}

#[test]
fn a_client_that_waits_to_claim_gets_an_entry_when_it_is_due() {
    let server = server(Program::subject(), 4, &[]);
    let (mut waiter, mut other) = (server.client(), server.client());
    // The keys lie on different cores. Each entry becomes due in another way, after the client has begun to wait.
    for (key, min_idle, cause) in [
        ("a", 3_600_000, "XNACK a g FAIL IDS 1 1 FORCE"),
        ("b", 3_600_000, "XCLAIM b g c 0 1 FORCE TIME 1"),
        ("c", 20, "XCLAIM c g c 0 1 FORCE"),
        ("d", 20, "XGROUP SETID d g 0|XREADGROUP GROUP g c STREAMS d >"),
    ] {
        call(&mut other, &format!("XADD {key} 1 f v"));
        call(&mut other, &format!("XGROUP CREATE {key} g $"));
        let read = format!("XREADGROUP GROUP g w BLOCK 0 CLAIM {min_idle} STREAMS {key} >");
        std::thread::scope(|scope| {
            let reply = scope.spawn(|| call(&mut waiter, &read));
            let waits = || (count(&mut other, "clients", "blocked_clients") == 1).then_some(());
            wait::until(PATIENCE, waits).expect("the client waits");
            cause.split('|').for_each(|line| drop(call(&mut other, line)));
            let reply = reply.join().expect("it is answered");
            let entry = reply.items()[0].items()[1].items()[0].items();
            assert!(entry[0].text() == "1-0" && entry[2].integer() >= min_idle, "{reply:?}");
        });
    }
}
