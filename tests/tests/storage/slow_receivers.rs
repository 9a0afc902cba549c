//! Tests that writes to a large key go on while the receiver of a snapshot takes nothing.

use ringslot_tests::client::Client;
use ringslot_tests::nodes::{join_halves, my_id};
use ringslot_tests::random::Random;
use ringslot_tests::replicas::{count, follow, wait_in_sync};
use ringslot_tests::reply::Value;
use ringslot_tests::server::{Server, Setup};
use ringslot_tests::values::args;
use ringslot_tests::{process, wait};
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(60);
/// Megabytes of the list: more than the cores send ahead, and than the sockets take.
const MEGABYTES: usize = 32;
const ELEMENTS: usize = MEGABYTES * 100;

fn node() -> Setup {
    Setup::subject(2)
        .with("repl-diskless-sync-delay", "0")
        .with("repl-timeout", "3600")
        .with("rdbcompression", "no")
}

fn call(server: &Server, command: &str) -> Value {
    server.client().call(&args(command))
}

/// Gives a node a large list. Its next snapshot gets no further than its beginning.
fn prepare(server: &Server) -> Client {
    let (mut client, mut random) = (server.client().with_deadline(PATIENCE), Random::new(1));
    let element: Vec<u8> = (0..10_000).map(|_| random.next_u64() as u8).collect();
    let push = [&[&b"RPUSH"[..], b"{b}list"], &[&element[..]; 100][..]].concat();
    (0..MEGABYTES).for_each(|_| drop(client.call(&push)));
    call(server, "CONFIG SET rdb-key-save-delay 1000000000").ok();
    client
}

/// Stops the receiver, lets the snapshot go on, and writes to the list.
fn write_beside_frozen(receiver: &Server, server: &Server, client: &mut Client) {
    process::freeze(receiver.pid());
    call(server, "CONFIG SET rdb-key-save-delay 0").ok();
    assert_eq!(client.call(&args("RPUSH {b}list job")).integer() as usize, ELEMENTS + 1);
    server.await_log("old values of changed keys wait for it in a file");
}

fn digest(server: &Server) -> Value {
    call(server, "DEBUG DIGEST-VALUE {b}list")
}

#[test]
fn a_replica_holds_up_no_write_and_the_value_does_not_count_for_its_limit() {
    let primary = node()
        .with("repl-backlog-size", "16kb")
        .with("client-output-buffer-limit", "replica 1mb 0 0")
        .start();
    let (replica, mut client) = (node().start(), prepare(&primary));
    follow(&mut replica.client(), primary.port());
    replica.await_log("Full resync from");
    write_beside_frozen(&replica, &primary, &mut client);
    // The primary looks at its replicas meanwhile.
    assert_eq!(client.call(&args("WAIT 1 300")), Value::Integer(0));
    process::thaw(replica.pid());
    wait_in_sync(&mut client, &mut replica.client());
    assert_eq!((digest(&replica), count(&mut client, "stats", "sync_full")), (digest(&primary), 1));
}

#[test]
fn the_target_of_a_move_holds_up_no_write() {
    let [source, target] = [(); 2].map(|()| node().cluster().with("cluster-node-timeout", "600000").start());
    join_halves(&source, &target);
    let mut client = prepare(&source);
    let await_state = |state: &str| {
        let has_it = || {
            call(&source, "CLUSTER GETSLOTMIGRATIONS").items()[0].items().contains(&Value::Bulk(state.into()))
        };
        wait::until(PATIENCE, || has_it().then_some(())).expect(state);
    };
    call(&source, &format!("CLUSTER MIGRATESLOTS SLOTSRANGE 3300 3300 NODE {}", my_id(&mut target.client())))
        .ok();
    await_state("snapshotting");
    write_beside_frozen(&target, &source, &mut client);
    let expected = digest(&source);
    process::thaw(target.pid());
    await_state("success");
    assert_eq!(digest(&target), expected);
}

#[test]
fn a_backup_that_reads_nothing_holds_up_no_script_that_needs_all_keys() {
    let server = node().start();
    let (mut client, mut backup) = (prepare(&server), server.client());
    call(&server, "CONFIG SET rdb-key-save-delay 0").ok();
    backup.call(&args("REPLCONF capa eof rdb-only 1")).ok();
    assert!(backup.call(&args("PSYNC ? -1")).text().starts_with("FULLRESYNC"));
    // The list is the only key, so it is being read when something of it is sent.
    let has_begun = || count(&mut server.client(), "stats", "total_net_repl_output_bytes") > 10_000;
    wait::until(PATIENCE, || has_begun().then_some(())).expect("the list is being sent");
    let script =
        "for i = 1, 20 do redis.call('incr', 'key' .. i) end return redis.call('rpush', '{b}list', 'job')";
    assert_eq!(client.call(&["EVAL", script, "0"]).integer() as usize, ELEMENTS + 1);
}

#[test]
fn a_save_that_gets_no_further_holds_up_no_write() {
    let server = node().start();
    let mut client = prepare(&server);
    let (expected, saves) = (digest(&server), || count(&mut server.client(), "persistence", "rdb_saves"));
    assert!(!call(&server, "BGSAVE").is_error());
    let has_begun = || count(&mut server.client(), "persistence", "current_save_keys_total") == 1;
    wait::until(PATIENCE, || has_begun().then_some(())).expect("the snapshot begins");
    assert_eq!(client.call(&args("RPUSH {b}list job")).integer() as usize, ELEMENTS + 1);
    call(&server, "CONFIG SET rdb-key-save-delay 0").ok();
    wait::until(PATIENCE, || (saves() == 1).then_some(())).expect("the snapshot ends");
    assert_eq!(digest(&server.crash().start_again()), expected);
}
