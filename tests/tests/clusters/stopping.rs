//! Tests the orderly stop of a node: the hand-over, the redirection of its clients, and what must not delay its last snapshot.
//!
//! A wait that must not happen is configured to be longer than the deadline of the test.

use std::fs;
use std::net::UdpSocket;
use std::path::Path;
use std::time::Duration;

use ringslot_tests::client::Client;
use ringslot_tests::namespaces::with_own_name_server;
use ringslot_tests::nodes::{
    add_replica, agree, await_synchronization, join_halves, moved_to, own_all_slots,
};
use ringslot_tests::replicas::{follow, info, wait_in_sync};
use ringslot_tests::server::{Server, Setup};
use ringslot_tests::{process, wait};

const DEADLINE: Duration = Duration::from_secs(60);

fn setup() -> Setup {
    let long = ["shutdown-timeout", "shutdown-redirect-time", "repl-ping-replica-period"];
    let setup = Setup::subject(2).with("repl-diskless-sync-delay", "0").with("save", "3600 1");
    long.into_iter().fold(setup, |setup, name| setup.with(name, "600"))
}

/// Starts the only primary of a cluster with a key, and its replica. The bus has not told the primary of that yet.
fn shard() -> (Server, Server) {
    let node = || setup().cluster().with("cluster-node-timeout", "600000").start();
    let (primary, replica) = (node(), node());
    own_all_slots(&primary);
    primary.client().call(&["SET", "key", "1"]).ok();
    add_replica(&replica, &primary);
    await_synchronization(&replica);
    (primary, replica)
}

fn await_role(server: &Server, role: &str) {
    wait::until_ok("the role has changed", DEADLINE, || {
        let nodes = server.client().call(&["CLUSTER", "NODES"]).text();
        nodes.contains(&format!("myself,{role}")).then_some(()).ok_or(nodes)
    });
}

fn await_field(client: &mut Client, section: &str, field: &str, value: &str) {
    wait::until(DEADLINE, || (info(client, section, field) == value).then_some(())).expect(field);
}

/// Makes snapshots take minutes.
fn slow_down_snapshots(client: &mut Client) {
    let writes: Vec<_> =
        (0..2000).map(|at| vec!["SET".to_owned(), format!("{{key}}{at}"), "v".repeat(500)]).collect();
    client.pipeline(&writes).iter().for_each(|reply| reply.ok());
    client.call(&["CONFIG", "SET", "rdb-key-save-delay", "100000"]).ok();
}

fn unfinished_files(directory: &Path) -> usize {
    let entries = fs::read_dir(directory).expect("it is there").map(|entry| entry.expect("it can be read"));
    let count = |entry: fs::DirEntry| match entry.path().is_dir() {
        true => unfinished_files(&entry.path()),
        false => entry.file_name().to_string_lossy().starts_with("temp-").into(),
    };
    entries.map(count).sum()
}

#[test]
fn a_primary_hands_over_to_a_fresh_replica_saves_and_redirects_until_a_second_signal() {
    let (primary, replica) = shard();
    let [mut client, mut blocked, mut subscriber] = [(); 3].map(|()| primary.client());
    subscriber.call(&["SSUBSCRIBE", "news"]);
    blocked.send(&["BLPOP", "queue", "0"]).expect("it is connected");
    await_field(&mut client, "clients", "blocked_clients", "1");

    process::terminate(primary.pid());
    primary.await_log("Redirecting");
    assert!(primary.dir().join("dump.rdb").exists(), "the snapshot comes first");
    let successor = Some(replica.port());
    assert_eq!(moved_to(&blocked.try_read().expect("a reply")), successor);
    assert_eq!(subscriber.try_read().expect("a push").items()[0].text(), "sunsubscribe");
    for command in [&["SET", "key", "2"][..], &["GET", "key"], &["SSUBSCRIBE", "news"]] {
        assert_eq!(moved_to(&client.call(command)), successor, "{command:?}");
        assert_eq!(moved_to(&primary.client().call(command)), successor, "{command:?} of a new client");
    }
    assert_eq!(replica.client().call(&["INCR", "key"]).integer(), 2);
    assert!(primary.stop().status.success());
}

#[test]
fn redirecting_ends_with_the_last_client_or_in_time() {
    let (primary, replica) = shard();
    let (mut client, mut operator) = (primary.client(), primary.client());
    client.call(&["PING"]);
    operator.send(&["SHUTDOWN"]).expect("it is connected");
    primary.await_log("Redirecting");
    drop(client);
    let primary = primary.into_stopped().start_again();
    await_synchronization(&primary);

    // The node has lost its slots just before it is told to stop.
    let mut client = replica.client();
    let is_accepted = || (!primary.client().call(&["CLUSTER", "FAILOVER"]).is_error()).then_some(());
    wait::until(DEADLINE, is_accepted).expect("the bus has a link");
    await_role(&replica, "slave");
    let mut other = replica.client();
    other.call(&["PING"]);
    client.send(&["SHUTDOWN"]).expect("it is connected");
    replica.await_log("Redirecting");
    other.call(&["SHUTDOWN", "ABORT"]).ok();
    other.call(&["CONFIG", "SET", "shutdown-redirect-time", "1"]).ok();
    assert!(replica.stop().status.success());
}

#[test]
fn a_replica_that_writes_its_last_snapshot_does_not_take_over() {
    for how in ["failover", "default"] {
        let (primary, replica) = shard();
        let (mut client, mut operator) = (primary.client(), replica.client());
        slow_down_snapshots(&mut client);
        wait_in_sync(&mut client, &mut operator);
        client.call(&["CONFIG", "SET", "rdb-key-save-delay", "0"]).ok();
        operator.call(&["CONFIG", "SET", "rdb-key-save-delay", "100000", "shutdown-on-sigterm", how]).ok();
        process::terminate(replica.pid());
        await_field(&mut operator, "persistence", "rdb_bgsave_in_progress", "1");
        assert_eq!(operator.call(&["CLUSTER", "FAILOVER"]).text(), "ERR This replica is shutting down");
        assert_eq!(client.call(&["INCR", "key"]).integer(), 2);
        let primary = primary.stop();
        assert_eq!(info(&mut operator, "replication", "role"), "slave");
        let replica = replica.crash();
        for (node, is_first) in [(&replica, true), (&primary, false)] {
            let file = fs::read_to_string(node.dir().join("nodes.conf")).expect("it is there");
            assert_eq!(file.contains(" stoppedFirst 1"), is_first, "{file}");
        }
    }
}

#[test]
fn a_standalone_replica_that_writes_its_last_snapshot_is_not_promoted() {
    let (primary, replica) = (setup().start(), setup().start());
    let (mut client, mut operator) = (primary.client(), replica.client());
    follow(&mut operator, primary.port());
    wait_in_sync(&mut client, &mut operator);
    slow_down_snapshots(&mut client);
    wait_in_sync(&mut client, &mut operator);
    client.call(&["CONFIG", "SET", "rdb-key-save-delay", "0"]).ok();
    operator.call(&["CONFIG", "SET", "rdb-key-save-delay", "100000"]).ok();
    process::terminate(replica.pid());
    await_field(&mut operator, "persistence", "rdb_bgsave_in_progress", "1");
    assert_eq!(operator.call(&["REPLICAOF", "NO", "ONE"]).text(), "ERR This replica is shutting down");
    drop(replica.crash());
}

#[test]
fn a_primary_without_other_voters_asks_nobody() {
    let [primary, voter, replica] = [(); 3].map(|()| setup().cluster().start());
    join_halves(&primary, &voter);
    add_replica(&replica, &primary);
    await_synchronization(&replica);
    // A replica that has not heard of the second shard would win with the vote of its primary alone.
    wait::until_ok("the replica knows both shards", Duration::from_secs(60), || {
        agree(&[&primary, &voter, &replica])
    });
    let _voter = voter.stop();
    process::terminate(primary.pid());
    primary.await_log("Too few primaries are left");
    assert!(primary.into_stopped().status.success());
}

#[test]
fn the_last_snapshot_does_not_wait_for_a_stuck_replica() {
    let (primary, replica) = (setup().start(), setup().start());
    let mut client = primary.client();
    follow(&mut replica.client(), primary.port());
    wait_in_sync(&mut client, &mut replica.client());
    client.call(&["SET", "key", "0"]).ok();
    assert_eq!(client.call(&["WAIT", "1", "0"]).integer(), 1);
    process::freeze(replica.pid());
    client.call(&["SET", "key", "1"]).ok();
    process::terminate(primary.pid());
    primary.await_log("Background saving terminated with success");
    let primary = primary.crash().start_again();
    process::thaw(replica.pid());
    assert_eq!(primary.client().call(&["GET", "key"]).text(), "1");
}

#[test]
fn a_stop_leaves_no_unfinished_file() {
    for (job, appendonly) in [("BGSAVE", "no"), ("BGREWRITEAOF", "yes")] {
        let server = Setup::subject(2).with("appendonly", appendonly).start();
        let mut client = server.client();
        slow_down_snapshots(&mut client);
        await_field(&mut client, "persistence", "aof_rewrite_in_progress", "0");
        assert!(!client.call(&[job]).is_error());
        wait::until(DEADLINE, || (unfinished_files(server.dir()) > 0).then_some(())).expect("the job begins");
        assert_eq!(unfinished_files(server.stop().dir()), 0, "{job}");
    }
}

#[test]
#[ignore = "needs namespaces: make test-all"]
fn nothing_waits_for_a_name_server() {
    with_own_name_server(|| {
        let silent = UdpSocket::bind("127.0.0.1:53").expect("this network is ours");
        silent.set_read_timeout(Some(DEADLINE)).expect("it is a socket");
        for (host, command) in [
            ("primary", &["REPLICAOF", "primary.test", "6379"][..]),
            ("target", &["MIGRATE", "target.test", "6379", "key", "0", "600000"]),
            ("address", &["CONFIG", "SET", "bind", "127.0.0.1 address.test"]),
        ] {
            let server = setup().start();
            let mut client = server.client();
            client.call(&["SET", "key", "1"]).ok();
            client.send(command).expect("it is connected");
            let mut question = [0; 512];
            while !String::from_utf8_lossy(&question).contains(host) {
                silent.recv(&mut question).expect("the server asks");
            }
            let stopped = server.stop();
            assert!(stopped.status.success() && stopped.dir().join("dump.rdb").exists(), "{command:?}");
        }
    });
}
