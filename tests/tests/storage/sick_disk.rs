//! Tests nodes whose disks hang or are full for long: what they report, and how a primary hands over.

use ringslot_tests::client::Client;
use ringslot_tests::cluster::Cluster;
use ringslot_tests::nodes::{self, is_primary};
use ringslot_tests::replicas::{follow, info, wait_in_sync};
use ringslot_tests::reply::Value;
use ringslot_tests::server::{Server, Setup, TempDir};
use ringslot_tests::{preload, tools, wait};
use std::fs;
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(60);

/// Returns the setup of a node whose disk can be spoiled, and the directory of its library.
fn setup() -> (Setup, TempDir) {
    let dir = TempDir::new("sick");
    let setup = Setup::subject(2).env("LD_PRELOAD", &preload::compile(preload::SICK_DISK, dir.path()));
    (
        setup
            .with("appendonly", "yes")
            .with("cluster-node-timeout", "2000")
            .with("repl-diskless-sync-delay", "0"),
        dir,
    )
}

fn spoil(server: &Server, how: &str) {
    fs::write(server.dir().join(how), "").expect("our own directory");
}

fn mend(server: &Server, how: &str) {
    fs::remove_file(server.dir().join(how)).expect("it is there");
}

/// Waits until INFO has this state, and checks that the probe agrees.
#[track_caller]
fn await_health(server: &Server, state: &str, is_ready: bool) {
    wait::until_ok(state, PATIENCE, || {
        let told = ["health", "ready"].map(|field| info(&mut server.client(), "server", field));
        (told == [state, if is_ready { "1" } else { "0" }]).then_some(()).ok_or(format!("{told:?}"))
    });
    let probe = tools::run(&["health", "--ready", "--timeout", "60", "--port", &server.port().to_string()]);
    assert_eq!(probe.code == 0, is_ready, "{probe:?}");
}

#[test]
fn an_fsync_that_hangs_is_reported_while_writes_go_on() {
    let (setup, _library) = setup();
    let server = setup.start();
    let mut client = server.client();
    client.pipeline(&[vec!["INCR", "n"], vec!["WAITAOF", "1", "0", "0"]]);
    spoil(&server, "slow-fsync");
    assert_eq!(client.call(&["INCR", "n"]).integer(), 2);
    await_health(&server, "fsync_stalls", true);
    server.await_log("The disk is sick: an fsync of the AOF does not return");
    assert_eq!(info(&mut client, "persistence", "disk_status"), "fsync_stalls");
    assert_eq!(client.call(&["INCR", "n"]).integer(), 3);
    mend(&server, "slow-fsync");
    await_health(&server, "serves", true);
}

#[test]
fn a_frozen_disk_keeps_no_reader_out_and_shows_in_the_ping_of_sentinel() {
    let (setup, _library) = setup();
    let (server, replica) = (setup.with("maxclients", "20").start(), Setup::subject(1).start());
    let mut writer = server.client();
    writer.pipeline(&[vec!["SET", "quiet", "1"], vec!["WAITAOF", "1", "0", "0"]]);
    follow(&mut replica.client(), server.port());
    wait_in_sync(&mut writer, &mut replica.client());
    spoil(&server, "frozen");
    writer.send(&["SET", "patient", "1"]).expect("it is taken");
    await_health(&server, "aof_stalls", false);
    assert_eq!(info(&mut server.client(), "clients", "write_obstacle"), "aof");
    wait::until(PATIENCE, || server.client().call(&["PING"]).is_error().then_some(())).expect("MISCONF");
    for _ in 0..40 {
        let mut client = wait::until_ok("there is a place", PATIENCE, || {
            let mut client = server.client();
            match client.try_call(&["EXISTS", "quiet"]) {
                Ok(Value::Integer(1)) => Ok(client),
                other => Err(format!("{other:?}")),
            }
        });
        client.send(&["INCR", "busy"]).expect("it is taken");
    }
    mend(&server, "frozen");
    writer.try_read().expect("a reply").ok();
    wait::until(PATIENCE, || (!writer.call(&["PING"]).is_error()).then_some(())).expect("PONG");
}

#[test]
fn a_replica_with_a_frozen_disk_leaves_the_stream_at_its_primary() {
    let (setup, _library) = setup();
    let primary = Setup::subject(1).with("repl-diskless-sync-delay", "0").start();
    let replica = setup.with("maxmemory", "20mb").start();
    let (mut writer, mut reader) = (primary.client(), replica.client());
    follow(&mut reader, primary.port());
    wait_in_sync(&mut writer, &mut reader);
    wait::until_ok("the replica has its AOF", PATIENCE, || {
        let reply =
            writer.pipeline(&[vec!["SET", "first", "1"], vec!["WAITAOF", "0", "1", "2000"]]).remove(1);
        (reply == Value::Array(vec![Value::Integer(0), Value::Integer(1)]))
            .then_some(())
            .ok_or(format!("{reply:?}"))
    });
    spoil(&replica, "frozen");
    let value = "x".repeat(1 << 20);
    for _ in 0..100 {
        writer.pipeline(&[vec!["SET", "page", &value], vec!["WAIT", "1", "20"]]);
    }
    writer.call(&["SET", "last", "1"]).ok();
    assert_eq!(
        writer.call(&["WAIT", "1", "500"]),
        Value::Integer(0),
        "the replica has taken 100 MB into its memory"
    );
    mend(&replica, "frozen");
    wait_in_sync(&mut writer, &mut reader);
    assert_eq!(info(&mut writer, "stats", "sync_full"), "1");
}

#[test]
fn with_sync_commit_neither_fsync_waits_for_the_other_and_the_reply_waits_for_both() {
    let (setup, _library) = setup();
    let setup = setup.cluster().with("cluster-node-timeout", "600000").with("sync-commit", "yes");
    let [primary, replica] = [(); 2].map(|()| setup.clone().with("appendfsync", "always").start());
    nodes::own_all_slots(&primary);
    nodes::add_replica(&replica, &primary);
    nodes::await_in_sync_set(&primary, 2);
    primary.client().call(&["SET", "first", "1"]).ok();
    let number = |server: &Server, field| -> u64 {
        info(&mut server.client(), "everything", field).parse().expect("a number")
    };
    for (slow, quick, keys) in [(&primary, &replica, ["a", "b"]), (&replica, &primary, ["c", "d"])] {
        spoil(slow, "slow-fsync");
        // The second write comes while the fsync of the first one hangs.
        let writers = keys.map(|key| {
            let (mut writer, size) = (primary.client(), number(quick, "aof_current_size"));
            writer.send(&["SET", key, &"x".repeat(10_000)]).expect("it is taken");
            // The size of the AOF counts a batch after its fsync.
            let has_fsynced = || number(quick, "aof_current_size") >= size + 10_000;
            wait::until(PATIENCE, || has_fsynced().then_some(())).expect("the other node does not wait");
            let mut writer = writer.with_deadline(Duration::from_millis(50));
            assert!(writer.try_read().is_err(), "the reply has not waited for both disks");
            writer.with_deadline(PATIENCE)
        });
        mend(slow, "slow-fsync");
        writers.into_iter().for_each(|mut writer| writer.try_read().expect("a reply").ok());
    }
}

#[test]
fn a_rewrite_on_a_frozen_disk_holds_up_no_full_sync() {
    let (setup, _library) = setup();
    let (server, replica) = (setup.start(), Setup::subject(1).start());
    server.client().pipeline(&[vec!["SET", "key", "1"], vec!["WAITAOF", "1", "0", "0"]]);
    spoil(&server, "frozen");
    assert!(!server.client().call(&["BGREWRITEAOF"]).is_error());
    follow(&mut replica.client(), server.port());
    let has_key = || matches!(replica.client().call(&["EXISTS", "key"]), Value::Integer(1));
    wait::until(PATIENCE, || has_key().then_some(())).expect("a full sync");
    mend(&server, "frozen");
    server.await_log("Background AOF rewrite finished successfully");
    assert_eq!(server.crash().start_again().client().call(&["GET", "key"]).text(), "1");
}

#[test]
fn a_node_outlives_a_nodes_conf_that_cannot_be_written() {
    let (setup, _library) = setup();
    let server = setup.with("appendonly", "no").cluster().start();
    nodes::own_all_slots(&server);
    spoil(&server, "full");
    let reply = server.client().call(&["CLUSTER", "SAVECONFIG"]);
    assert!(format!("{reply:?}").contains("error saving the cluster node config"), "{reply:?}");
    await_health(&server, "nodes_conf_fails", false);
    mend(&server, "full");
    await_health(&server, "serves_slots", true);
}

#[test]
fn a_node_that_cannot_relay_is_not_ready_until_it_can() {
    let shard = Cluster::one_address(&Setup::subject(1), 2);
    let set_right = |right| shard.servers[0].client().call(&["ACL", "SETUSER", "default", right]).ok();
    set_right("-relay");
    assert!(shard.plain_client(1).try_call(&["PING"]).ok().is_none_or(|reply| reply.is_error()));
    await_health(&shard.servers[1], "cannot_relay", false);
    set_right("+@all");
    await_health(&shard.servers[1], "follows", true);
}

/// Counts up at a port, on a new connection each time, until `is_over`. Checks that no acknowledged count comes twice.
#[track_caller]
fn count_until(port: u16, last: &mut i64, is_over: impl Fn() -> bool) {
    wait::until_ok("writes are acknowledged", PATIENCE, || {
        let was_over = is_over();
        match Client::to_port(port).with_deadline(Duration::from_millis(500)).try_call(&["INCR", "b"]) {
            Ok(Value::Integer(count)) => {
                assert!(count > std::mem::replace(last, count), "{count} comes again")
            }
            other => return Err(format!("{other:?}")),
        }
        was_over.then_some(()).ok_or("the roles are as before".to_owned())
    });
}

/// Spoils the disk of the primary of three voters. When it has handed over, it starts again from its outdated nodes.conf.
fn hands_over(how: &str, directives: &[(&str, &str)]) {
    let (setup, _library) = setup();
    let setup = directives.iter().fold(setup, |setup, (name, value)| setup.with(name, value));
    let Cluster { mut servers, plain_ports: ports } = Cluster::one_address(&setup, 3);
    let (sick, mut count) = (servers.remove(0), 0);
    if directives.contains(&("sync-commit", "yes")) {
        nodes::await_in_sync_set(&sick, 3);
        let has_voters = || info(&mut sick.client(), "replication", "sync_commit_voters") == "3";
        wait::until(PATIENCE, || has_voters().then_some(())).expect("all nodes vote");
    }
    count_until(ports[1], &mut count, || true);
    spoil(&sick, how);
    let mut patient = sick.client();
    patient.send(&["SET", "other", "1"]).expect("it is taken");
    count_until(ports[1], &mut count, || servers.iter().any(is_primary));
    count_until(ports[0], &mut count, || !is_primary(&sick));
    if how == "frozen" {
        assert_eq!(patient.read_to_close().expect("the end"), b"", "the outcome is unknown");
    }
    assert!(nodes::moved_to(&sick.client().call(&["INCR", "b"])).is_some());
    assert_eq!(info(&mut sick.client(), "server", "ready"), "0");

    let stopped = sick.crash();
    assert!(fs::read_to_string(stopped.dir().join("nodes.conf")).expect("a file").contains("myself,master"));
    fs::remove_file(stopped.dir().join(how)).expect("it is there");
    let back = stopped.start_again();
    count_until(ports[0], &mut count, || !is_primary(&back));
    await_health(&back, "follows", true);
}

#[test]
fn a_primary_with_a_frozen_disk_hands_over() {
    hands_over("frozen", &[]);
}

#[test]
fn a_leader_of_sync_commit_with_a_frozen_disk_hands_over() {
    hands_over("frozen", &[("sync-commit", "yes"), ("appendfsync", "always")]);
}

#[test]
fn a_primary_whose_snapshots_fail_hands_over() {
    hands_over("full", &[("appendonly", "no"), ("save", "1 1")]);
}
