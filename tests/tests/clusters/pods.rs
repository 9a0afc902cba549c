//! Tests what a cluster that has formed itself does for its pods: it spreads its roles, and keeps the last copy of each shard.

use std::time::Duration;

use crate::access::acl::say;
use ringslot_tests::nodes::is_primary;
use ringslot_tests::server::{Server, Setup, free_port};
use ringslot_tests::{nodes, process, replicas, wait};

const PATIENCE: Duration = Duration::from_secs(90);

/// Starts a node in each of these zones, and waits for their cluster.
fn pods(zones: &str, shards: usize, directives: &[(&str, &str)]) -> Vec<Server> {
    let ports: Vec<u16> = zones.chars().map(|_| free_port()).collect();
    let places: Vec<String> = ports.iter().map(|port| format!("127.0.0.1:{port}")).collect();
    let setup = Setup::subject(2)
        .cluster()
        .with("appendonly", "yes")
        .with("repl-diskless-sync-delay", "0")
        .with("cluster-node-timeout", "2000")
        .with("cluster-replica-validity-factor", "0")
        .with("cluster-join", &places.join(" "))
        .with("cluster-shards", &shards.to_string())
        .with("cluster-replicas", &(ports.len() / shards - 1).to_string());
    let setup = directives.iter().fold(setup, |setup, (name, value)| setup.with(name, value));
    let start =
        |(zone, port): (char, u16)| setup.clone().with("availability-zone", &zone.to_string()).start_at(port);
    let servers: Vec<Server> = zones.chars().zip(ports).map(start).collect();
    await_whole(&servers, shards);
    servers
}

#[track_caller]
fn await_whole(servers: &[Server], shards: usize) {
    wait::until_ok("a whole cluster", PATIENCE, || {
        nodes::agree(&servers.iter().collect::<Vec<_>>())?;
        let follows = |server: &&Server| {
            say(&mut server.client(), "INFO replication").text().contains("link_status:up")
        };
        let replicas = servers.iter().filter(follows).count();
        (replicas + shards == servers.len()).then_some(()).ok_or(format!("{replicas} replicas follow"))
    });
}

#[track_caller]
fn await_info(server: &Server, line: &str) {
    wait::until_ok(line, PATIENCE, || {
        let info = say(&mut server.client(), "CLUSTER INFO").text();
        info.contains(line).then_some(()).ok_or(info)
    });
}

/// Takes a primary and its replica out of the servers, and returns them with a key that the primary serves.
fn take_shard(servers: &mut Vec<Server>) -> (Server, Server, String) {
    let replica = servers.remove(servers.iter().position(|server| !is_primary(server)).expect("a replica"));
    let port = say(&mut replica.client(), "ROLE").items()[2].integer();
    let primary =
        servers.remove(servers.iter().position(|it| i64::from(it.port()) == port).expect("its primary"));
    let mut client = primary.client();
    let key = (0..1000)
        .map(|number| format!("key:{number}"))
        .find(|key| !client.call(&["SET", key, "old"]).is_error());
    assert_eq!(say(&mut client, "WAIT 1 30000").integer(), 1);
    (primary, replica, key.expect("it serves some slot"))
}

#[test]
fn roles_move_back_after_a_restart_and_not_after_a_failover_of_an_operator() {
    let mut servers = pods("aabbcc", 3, &[("cluster-spread", "no")]);
    let (primary, replica, key) = take_shard(&mut servers);
    let primary = primary.stop().start_again();
    await_info(
        &replica,
        "has 2 of 3 voters\r\ncluster_spread_waits_for:all nodes to have cluster-spread yes",
    );
    for server in servers.iter().chain([&primary, &replica]) {
        say(&mut server.client(), "CONFIG SET cluster-spread yes").ok();
    }
    wait::until(PATIENCE, || is_primary(&primary).then_some(())).expect("the role moves back");
    primary.await_log("This replica takes its primary's place, to spread the cluster: zone");
    await_info(&primary, "cluster_state:ok");
    assert_eq!(primary.client().call(&["GET", &key]).text(), "old");
    wait::until(PATIENCE, || (!is_primary(&replica)).then_some(())).expect("the other node hears of it");

    wait::until_ok("the failover of an operator", PATIENCE, || {
        let answer = say(&mut replica.client(), "CLUSTER FAILOVER").text();
        is_primary(&replica).then_some(()).ok_or(answer)
    });
    await_info(&primary, "cluster_spread_waits_for:ten minutes to pass after an operator has changed a role");
}

#[test]
fn the_last_copy_of_a_shard_outlasts_sigterm_until_a_replica_has_taken_over() {
    let mut servers = pods("aaaaaa", 3, &[("shutdown-keeps-last-copy", "yes")]);
    let (mut primary, replica, key) = take_shard(&mut servers);
    let replica = replica.crash();
    for _ in 0..2 {
        process::terminate(primary.pid());
        await_info(&primary, "cluster_stop_waits_for:a replica to take over");
    }
    primary.await_log("The cluster needs this node");
    primary.client().call(&["SET", &key, "new"]).ok();
    let replica = replica.start_again();
    assert!(primary.wait_end(PATIENCE).is_some_and(|status| status.success()), "{}", primary.log_tail());
    assert_eq!(replica.client().call(&["GET", &key]).text(), "new");

    process::terminate(replica.pid());
    await_info(&replica, "cluster_stop_waits_for");
    let mut replica = replica;
    replica.client().send(&["SHUTDOWN", "NOW"]).expect("it is sent");
    assert!(replica.wait_end(PATIENCE).is_some_and(|status| status.success()), "{}", replica.log_tail());
}

#[test]
fn a_replica_does_not_stop_while_its_primary_is_silent_and_not_yet_suspected() {
    let mut servers = pods("aaaaaa", 3, &[("shutdown-keeps-last-copy", "yes")]);
    let (primary, mut replica, _) = take_shard(&mut servers);
    for server in servers.iter().chain([&replica]) {
        say(&mut server.client(), "CONFIG SET cluster-node-timeout 600000").ok();
    }
    process::freeze(primary.pid());
    process::terminate(replica.pid());
    replica.await_log("The cluster needs this node, so it goes on and waits for its primary");
    process::thaw(primary.pid());
    assert!(replica.wait_end(PATIENCE).is_some_and(|status| status.success()), "{}", replica.log_tail());
}

#[test]
fn a_replica_that_has_missed_writes_leads_only_by_force() {
    let mut servers = pods("aaaaaa", 3, &[("cluster-stale-failover", "no")]);
    let (primary, replica, key) = take_shard(&mut servers);
    let (id, replica) = (nodes::my_id(&mut replica.client()), replica.crash());
    primary.client().call(&["SET", &key, &"new".repeat(100)]).ok();
    let written = replicas::count(&mut primary.client(), "replication", "master_repl_offset");
    // The first heartbeat after the crash may have an offset from before the write.
    let noted = |server: &Server| {
        let text = std::fs::read_to_string(server.dir().join("nodes.conf")).ok()?;
        text.split_once(&format!("missed1 {id}:"))?.1.split_whitespace().next()?.parse().ok()
    };
    let knows = |server: &Server| noted(server) >= Some(written);
    wait::until(PATIENCE, || servers.iter().all(knows).then_some(())).expect("all note the missed writes");
    let (_primary, replica) = (primary.crash(), replica.start_again());
    servers
        .iter()
        .find(|server| is_primary(server))
        .expect("a voter")
        .await_log("it has missed writes of its primary");
    await_info(&replica, "cluster_stale_replica:1");
    assert!(!is_primary(&replica));
    wait::until_ok("the forced failover", PATIENCE, || {
        let answer = say(&mut replica.client(), "CLUSTER FAILOVER FORCE").text();
        std::thread::sleep(Duration::from_secs(1));
        is_primary(&replica).then_some(()).ok_or(answer)
    });
}

#[test]
fn a_cache_without_replicas_serves_again_when_a_node_comes_back_empty() {
    let mut servers = pods("aaa", 3, &[("cluster-replace-lost-shards", "yes"), ("appendonly", "no")]);
    let lost = servers.remove(1).crash();
    std::fs::remove_file(lost.dir().join("nodes.conf")).expect("its file");
    servers.push(lost.start_again());
    servers[2].await_log("This node serves them empty");
    await_whole(&servers, 3);
}
