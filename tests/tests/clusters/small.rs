//! Tests clusters with fewer than three shards, in which replicas and witnesses vote.

use crate::access::acl::say;
use ringslot_tests::cluster::Cluster;
use ringslot_tests::nodes::is_primary;
use ringslot_tests::reply::Value;
use ringslot_tests::server::{Server, Setup, TempDir};
use ringslot_tests::{nodes, preload, process, wait};
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(60);

/// While the file `back` is there, the wall clock is an hour behind.
const CLOCK: &str = r#"
#define _GNU_SOURCE
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
int clock_gettime(clockid_t clock, struct timespec *time) {
    int result = syscall(SYS_clock_gettime, clock, time);
    if (clock == CLOCK_REALTIME && access(FOLDER "/back", F_OK) == 0) time->tv_sec -= 3600;
    return result;
}
"#;

/// Waits until one of the nodes runs a command, and returns the reply.
#[track_caller]
fn served(servers: &[Server], line: &str) -> Value {
    wait::until_ok(line, PATIENCE, || {
        let replies: Vec<Value> = servers.iter().map(|server| say(&mut server.client(), line)).collect();
        replies.iter().find(|reply| !reply.is_error()).cloned().ok_or(format!("{replies:?}"))
    })
}

#[track_caller]
fn await_field(server: &Server, command: &str, field: &str) {
    wait::until_ok(field, PATIENCE, || {
        let text = say(&mut server.client(), command).text();
        text.contains(field).then_some(()).ok_or(text)
    });
}

#[test]
fn a_primary_a_replica_and_a_witness_fail_over_with_sync_commit() {
    let node = || {
        Setup::subject(2)
            .cluster()
            .with("cluster-node-timeout", "2000")
            .with("cluster-shards", "1")
            .with("sync-commit", "yes")
    };
    let mut servers = vec![node().start()];
    let seed = format!("localhost:{}", servers[0].port());
    let witness = node().with("cluster-join", &seed).with("cluster-witness", "yes").start();
    servers.push(node().with("cluster-join", &seed).start());
    await_field(&witness, "CLUSTER INFO", "cluster_voters:3");
    await_field(&witness, "CLUSTER INFO", "role=witness,state=up");
    served(&servers, "SET key 1");
    await_field(&witness, "CLUSTER INFO", "cluster_state:ok");
    assert!(nodes::moved_to(&say(&mut witness.client(), "GET key")).is_some());
    let run = |args: &[&str]| {
        let output =
            std::process::Command::new(&witness.program().path).args(args).output().expect("it runs");
        assert!(output.status.success(), "{output:?}");
    };
    run(&["health", "--ready", "--port", &witness.port().to_string()]);
    for round in 2..4 {
        let primary = servers.remove(servers.iter().position(is_primary).expect("one serves"));
        nodes::await_in_sync_set(&primary, 2);
        await_field(&primary, "INFO replication", "sync_commit_voters:3");
        await_field(&servers[0], "INFO replication", "sync_commit_is_member:1");
        let stopped = primary.crash();
        assert_eq!(served(&servers, "INCR key").integer(), round);
        servers.push(stopped.start_again());
    }
    run(&["rebalance", "--cluster", &format!("127.0.0.1:{}", witness.port())]);
    await_field(&witness, "CLUSTER INFO", "cluster_size:1");
}

#[test]
fn the_last_of_two_voters_of_sync_commit_goes_on_when_the_other_is_forgotten() {
    let node = || {
        Setup::subject(1)
            .cluster()
            .with("cluster-node-timeout", "2000")
            .with("sync-commit", "yes")
            .with("cluster-require-full-coverage", "no")
            .start()
    };
    let (kept, lost, replica) = (node(), node(), node());
    nodes::join_halves(&kept, &lost);
    nodes::add_replica(&replica, &kept);
    nodes::await_in_sync_set(&kept, 2);
    await_field(&kept, "INFO replication", "sync_commit_voters:2");
    let id = nodes::my_id(&mut lost.client());
    drop((lost.crash(), replica.crash()));
    await_field(&kept, "INFO replication", "cannot change until more voters answer");
    kept.client().call(&["CLUSTER", "FORGET", &id]).ok();
    await_field(&kept, "INFO replication", "sync_commit_voters:1");
    served(&[kept], "SET b 1").ok();
}

#[test]
fn a_silent_primary_is_replaced_after_the_clocks_were_set_back() {
    let dir = TempDir::new("clock");
    let library = preload::compile(&format!("#define FOLDER {:?}{CLOCK}", dir.path()), dir.path());
    let shard = Cluster::one_address(
        &Setup::subject(1).with("cluster-node-timeout", "2000").env("LD_PRELOAD", &library),
        3,
    );
    let mut client = shard.plain_client(0);
    std::fs::write(dir.path().join("back"), "").expect("our own directory");
    say(&mut client, "SET key 1").ok();
    assert_eq!(say(&mut client, "WAIT 2 0").integer(), 2);
    process::freeze(shard.servers[0].pid());
    assert_eq!(served(&shard.servers[1..], "INCR key").integer(), 2);
    process::thaw(shard.servers[0].pid());
}
