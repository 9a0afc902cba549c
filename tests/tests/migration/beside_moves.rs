//! Tests what else happens while slots move atomically: saves, backups, failovers, MIGRATE, caches of clients, and the functions of a new shard.

use ringslot_tests::client::Client;
use ringslot_tests::nodes::{self, AGREE, add_replica, agree, await_synchronization, join_halves, my_id};
use ringslot_tests::program::Program;
use ringslot_tests::replicas::{count, stored_keys};
use ringslot_tests::reply::Value;
use ringslot_tests::server::{Server, Setup, TempDir};
use ringslot_tests::values::args;
use ringslot_tests::{process, tools, wait, with_peers};
use std::io::{Read, Write};
use std::net::TcpListener;
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(120);
/// The slot of the hash tag `{b}`, which the first of two nodes has.
const SLOT: u16 = 3300;

fn node(program: &Program) -> Setup {
    Setup::of(program).cores(2).cluster().with("repl-diskless-sync-delay", "0")
}

fn source_and_target() -> [Server; 2] {
    let servers = [(); 2].map(|()| node(&Program::subject()).start());
    join_halves(&servers[0], &servers[1]);
    call(&servers[0], "SET {b}key 1").ok();
    servers
}

fn call(server: &Server, command: &str) -> Value {
    server.client().call(&args(command))
}

/// Waits until the newest job of a node has this state.
#[track_caller]
fn await_state(server: &Server, state: &str) {
    wait::until_ok(state, PATIENCE, || {
        let jobs = call(server, "CLUSTER GETSLOTMIGRATIONS");
        let has_it = jobs.items().first().is_some_and(|job| job.items().contains(&Value::Bulk(state.into())));
        has_it.then_some(()).ok_or(format!("{jobs:?}"))
    });
}

fn begin(source: &Server, target: &Server, slot: u16) {
    let id = my_id(&mut target.client());
    call(source, &format!("CLUSTER MIGRATESLOTS SLOTSRANGE {slot} {slot} NODE {id}")).ok();
}

/// Plays a source that has sent `{b}early`, and then nothing. The import lasts as long as the returned link.
fn open_import(source: &Server, target: &Server) -> Client {
    let (id, mut link) = (my_id(&mut source.client()), target.client());
    link.call(&args(&format!("CLUSTER SYNCSLOTS ESTABLISH SOURCE {id} NAME {id} SLOTSRANGE {SLOT} {SLOT}")))
        .ok();
    for command in ["CLUSTER SYNCSLOTS ACK", "SET {b}early 1"] {
        link.send(&args(command)).expect("it is sent");
    }
    let has_key = || (stored_keys(&mut target.client()) == 1).then_some(());
    wait::until(PATIENCE, has_key).expect("the key comes");
    link
}

#[test]
fn a_save_that_waits_for_an_export_is_in_progress() {
    let [source, target] = source_and_target();
    call(&source, "CONFIG SET rdb-key-save-delay 1000000000").ok();
    begin(&source, &target, SLOT);
    await_state(&source, "snapshotting");
    assert_eq!(call(&source, "BGSAVE").text(), "Background saving scheduled");
    let shown = |field| count(&mut source.client(), "persistence", field);
    assert_eq!(shown("rdb_bgsave_in_progress"), 1);
    call(&source, "CONFIG SET rdb-key-save-delay 0").ok();
    wait::until(PATIENCE, || (shown("rdb_bgsave_in_progress") == 0).then_some(())).expect("it ends");
    assert_eq!(shown("rdb_saves"), 1);
}

/// Backs a cluster up, and returns a node to which that is restored.
fn restored(member: &Server) -> Server {
    let (directory, empty) = (TempDir::new("backup"), Setup::subject(1).start());
    let backup = directory.path().join("backup").display().to_string();
    let [from, to] = [member, &empty].map(|server| format!("127.0.0.1:{}", server.port()));
    tools::run_ok(&["backup", "--from", &from, "--to", &backup]);
    tools::run_ok(&["check", &backup]);
    tools::run_ok(&["restore", "--from", &backup, "--to", &to]);
    empty
}

#[test]
fn a_backup_during_an_import_restores_the_keys_of_the_owner() {
    let [source, target] = source_and_target();
    let _link = open_import(&source, &target);
    assert_eq!(call(&restored(&source), "KEYS *").items(), [Value::Bulk("{b}key".into())]);
}

#[test]
fn a_backup_before_the_source_has_deleted_restores_the_values_of_the_owner() {
    let ([source, target], replica) = (source_and_target(), node(&Program::subject()).start());
    add_replica(&replica, &source);
    wait::until_ok("all agree", AGREE, || agree(&[&source, &target, &replica]));
    // The source keeps its keys until its replica answers or fails, and its snapshot is the later one.
    for server in [&source, &target] {
        call(server, "CONFIG SET cluster-node-timeout 600000").ok();
    }
    await_synchronization(&replica);
    call(&source, "CONFIG SET repl-diskless-sync-delay 2").ok();
    process::freeze(replica.pid());
    begin(&source, &target, SLOT);
    await_state(&source, "success");
    call(&target, "SET {b}key 2").ok();
    assert_eq!(call(&restored(&source), "GET {b}key").text(), "2");
    assert_eq!(stored_keys(&mut source.client()), 1);
    process::thaw(replica.pid());
}

#[test]
fn a_target_that_steps_down_during_an_import_needs_no_full_synchronisation() {
    let ([source, target], replica) = (source_and_target(), node(&Program::subject()).start());
    add_replica(&replica, &target);
    await_synchronization(&replica);
    wait::until_ok("all agree", AGREE, || agree(&[&source, &target, &replica]));
    let mut link = open_import(&source, &target);
    call(&replica, "CLUSTER FAILOVER").ok();
    // Some of these come while the failover holds writes. The target closes the link then.
    wait::until(PATIENCE, || link.send(&args("INCR {b}early")).err()).expect("the import ends");
    await_synchronization(&target);
    assert_eq!(count(&mut replica.client(), "stats", "sync_full"), 0);
    let is_empty = |server: &Server| stored_keys(&mut server.client()) == 0;
    wait::until(PATIENCE, || (is_empty(&target) && is_empty(&replica)).then_some(())).expect("the key goes");
}

#[test]
fn the_pause_waits_for_a_migrate_and_writes_do_not() {
    let ([source, target], outside) = (source_and_target(), Setup::subject(1).start());
    call(&source, "SET {b}second 1").ok();
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let migrate = |port: u16, key: &str| {
        let mut client = source.client();
        client.send(&args(&format!("MIGRATE 127.0.0.1 {port} {key} 0 600000"))).expect("it is sent");
        client
    };
    let mut first = migrate(listener.local_addr().expect("it is bound").port(), "{b}key");
    let (mut receiver, _) = listener.accept().expect("the key is on its way");
    begin(&source, &target, SLOT);
    await_state(&source, "waiting-to-pause");
    // The second write comes when all cores have heard of the request for the pause.
    for count in 1..=2 {
        assert_eq!(call(&source, "INCR {b}counter"), Value::Integer(count));
        await_state(&source, "waiting-to-pause");
    }
    let mut second = migrate(outside.port(), "{b}second");
    // SELECT and RESTORE-ASKING are answered as they come.
    let mut request = [0; 1024];
    std::thread::spawn(move || {
        while let Ok(length @ 1..) = receiver.read(&mut request) {
            let commands = request[..length].windows(4).filter(|part| matches!(*part, b"SELE" | b"REST"));
            drop(receiver.write_all(&b"+OK\r\n".repeat(commands.count())));
        }
    });
    first.try_read().expect("it ends").ok();
    await_state(&source, "success");
    assert_eq!(nodes::moved_to(&second.try_read().expect("it ends")), Some(target.port()));
    let values = call(&target, "MGET {b}key {b}second {b}counter");
    assert_eq!(values.items().iter().map(Value::text).collect::<Vec<_>>(), ["", "1", "2"]);
    assert_eq!(call(&outside, "DBSIZE"), Value::Integer(0));
}

#[test]
fn caches_hear_at_once_that_a_slot_has_left_the_shard() {
    let ([source, target], replica) = (source_and_target(), node(&Program::subject()).start());
    add_replica(&replica, &source);
    wait::until_ok("all agree", AGREE, || agree(&[&source, &target, &replica]));
    await_synchronization(&replica);
    let cache = |server: &Server, options: &str| {
        let mut client = server.client();
        for command in ["HELLO 3", "READONLY", &format!("CLIENT TRACKING ON{options}"), "GET {f}missing"] {
            assert!(!client.call(&args(command)).is_error());
        }
        client
    };
    let one_key = Value::Array(vec![Value::Bulk("{f}missing".into())]);
    let mut unconcerned = cache(&source, " BCAST PREFIX {b}");
    let caches = [&source, &replica].map(|server| {
        [("", one_key.clone()), (" BCAST", Value::Null), (" BCAST PREFIX {f}", Value::Null)]
            .map(|(options, keys)| (cache(server, options), keys))
    });
    // The slot has no key whose removal could tell them.
    begin(&source, &target, 3168);
    for (mut client, keys) in caches.into_iter().flatten() {
        assert_eq!(client.try_read().expect("it is told").items(), [Value::Bulk("invalidate".into()), keys]);
    }
    assert_eq!(unconcerned.call(&["PING"]).text(), "PONG");
}

#[test]
fn a_large_stream_moves_whose_counter_was_lowered() {
    let [source, target] = source_and_target();
    let add = |number| args(&format!("XADD {{b}}s {number}-1 field {}", "v".repeat(1000)));
    source.client().pipeline(&(1..=400).map(add).collect::<Vec<_>>());
    let changes = "XGROUP CREATE {b}s g 0, XREADGROUP GROUP g c COUNT 5 STREAMS {b}s >, XDEL {b}s 3-1, \
                   XSETID {b}s 500-0 ENTRIESADDED 399";
    changes.split(", ").for_each(|change| assert!(!call(&source, change).is_error()));
    let state = |server| ["XINFO STREAM {b}s", "XPENDING {b}s g"].map(|question| call(server, question));
    let before = state(&source);
    begin(&source, &target, SLOT);
    await_state(&source, "success");
    assert_eq!(state(&target), before);
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn a_new_shard_of_ours_gets_the_functions() {
    a_new_shard_gets_the_functions(&Program::subject());
}

with_peers!(a_new_shard_gets_the_functions: valkey);
fn a_new_shard_gets_the_functions(theirs: &Program) {
    let [source, target] = [&Program::subject(), theirs].map(|program| node(program).start());
    nodes::own_all_slots(&source);
    let added = [&target, &source].map(|server| format!("127.0.0.1:{}", server.port()));
    nodes::redis_cli_ok(&["--cluster", "add-node", &added[0], &added[1]]);
    wait::until_ok("all agree", AGREE, || agree(&[&source, &target]));
    // The second version stays on the source, because the target has a slot by then.
    for (version, slot) in [(1, SLOT), (2, 0)] {
        let code =
            format!("#!lua name=lib\nredis.register_function('version', function() return {version} end)");
        assert_eq!(source.client().call(&["FUNCTION", "LOAD", "REPLACE", &code]).text(), "lib");
        let is_up = || call(&target, "CLUSTER INFO").text().contains("cluster_state:ok").then_some(());
        wait::until(PATIENCE, is_up).expect("the target knows all slots");
        begin(&source, &target, slot);
        await_state(&source, "success");
        assert_eq!(call(&target, "FCALL version 1 {b}key"), Value::Integer(1));
    }
}

#[test]
fn a_new_shard_gets_the_libraries_that_change_during_its_first_move() {
    let [source, target] = [(); 2].map(|()| node(&Program::subject()).start());
    nodes::own_all_slots(&source);
    call(&target, &format!("CLUSTER MEET 127.0.0.1 {}", source.port())).ok();
    wait::until_ok("both agree", AGREE, || agree(&[&source, &target]));
    let load = |name: &str, version: i64| {
        let code =
            format!("#!lua name={name}\nredis.register_function('{name}', function() return {version} end)");
        assert_eq!(source.client().call(&["FUNCTION", "LOAD", "REPLACE", &code]).text(), name);
    };
    ["replaced", "deleted", "kept"].into_iter().for_each(|name| load(name, 1));
    ["{b}one", "{b}two"].into_iter().for_each(|key| call(&source, &format!("SET {key} 1")).ok());
    call(&source, "CONFIG SET rdb-key-save-delay 1000000000").ok();
    begin(&source, &target, SLOT);
    await_state(&source, "snapshotting");
    ["replaced", "added"].into_iter().for_each(|name| load(name, 2));
    call(&source, "FUNCTION DELETE deleted").ok();
    call(&source, "CONFIG SET rdb-key-save-delay 0").ok();
    await_state(&source, "success");
    assert_eq!(call(&target, "FUNCTION LIST WITHCODE"), call(&source, "FUNCTION LIST WITHCODE"));
    assert_eq!(call(&target, "FCALL replaced 1 {b}one"), Value::Integer(2));
}
