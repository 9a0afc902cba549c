//! Tests nodes that end, alone or together, and are started again at once, as service managers do it.

use ringslot_tests::nodes::{
    AGREE, add_replica, agree, await_cluster, await_synchronization, create, own_all_slots,
};
use ringslot_tests::process;
use ringslot_tests::program::Program;
use ringslot_tests::replicas::{count, info, wait_in_sync};
use ringslot_tests::server::{STOP_DEADLINE, Server, Setup};
use ringslot_tests::wait;
use std::fs;
use std::net::{TcpListener, TcpStream};
use std::thread;

/// The kernel closes the sockets of a process that used io_uring some time after its end.
#[test]
fn a_node_waits_for_a_bus_port_that_its_last_process_still_holds() {
    let server = Setup::of(&Program::subject()).cluster().start();
    let bus_port = server.port() + 10_000;
    let stopped = server.crash();
    let holder =
        wait::until(AGREE, || TcpListener::bind(("127.0.0.1", bus_port)).ok()).expect("it gets free");
    let log = stopped.dir().join("server.log");
    let holding = thread::spawn(move || {
        wait::until_ok("the node has met the taken port", AGREE, || {
            let log = fs::read_to_string(&log).unwrap_or_default();
            log.contains("is still taken").then_some(()).ok_or(log)
        });
        drop(holder);
    });
    let mut server = stopped.start_again();
    holding.join().expect("the node has waited");
    wait::until(AGREE, || TcpStream::connect(("127.0.0.1", bus_port)).ok()).expect("the bus accepts links");
    assert!(server.is_alive());
}

/// Keys that expire while the node is down are no reason for a full sync, and the stream goes on in its database.
#[test]
fn a_primary_that_was_replaced_while_it_was_down_continues_by_a_partial_sync() {
    let setup =
        || Setup::of(&Program::subject()).cluster().with("appendonly", "yes").with("cluster-databases", "4");
    // A ping that the replica gets too late would be a part of the history that only the primary has.
    let node = || setup().with("repl-ping-replica-period", "3600").start();
    let (primary, replica) = (node(), node());
    own_all_slots(&primary);
    add_replica(&replica, &primary);
    await_synchronization(&replica);
    let mut writer = primary.client();
    writer.call(&["SELECT", "3"]).ok();
    writer.call(&["SET", "brief", "1", "PX", "1500"]).ok();
    writer.call(&["SET", "early", "1"]).ok();
    wait_in_sync(&mut primary.client(), &mut replica.client());
    let stopped = primary.crash();
    let mut client = replica.client();
    client.call(&["CLUSTER", "FAILOVER", "TAKEOVER"]).ok();
    client.call(&["SELECT", "3"]).ok();
    wait::until(AGREE, || (!client.call(&["SET", "late", "2"]).is_error()).then_some(())).expect("it serves");
    wait::until(AGREE, || (client.call(&["EXISTS", "brief"]).integer() == 0).then_some(()))
        .expect("it expires");
    let former = stopped.start_again();
    await_synchronization(&former);
    wait_in_sync(&mut client, &mut former.client());
    let syncs = ["sync_partial_ok", "sync_full"].map(|field| count(&mut client, "stats", field));
    assert_eq!((syncs, count(&mut former.client(), "persistence", "aside_sets")), ([1, 0], 0));
    assert!(info(&mut former.client(), "keyspace", "db3").starts_with("keys=2,"));
}

#[test]
fn a_crashed_primary_comes_back_with_the_writes_that_only_its_aof_has() {
    keeps_what_it_has_stored(&[("appendonly", "yes"), ("appendfsync", "always")], &["PING"]);
}

#[test]
fn a_crashed_primary_comes_back_with_the_writes_that_only_its_snapshot_has() {
    keeps_what_it_has_stored(&[], &["SAVE"]);
}

/// Kills a primary right after a write and the command `store`, while its replica stands still. The node timeout never ends.
fn keeps_what_it_has_stored(directives: &[(&str, &str)], store: &[&str]) {
    let setup = Setup::subject(1).cluster().with("cluster-node-timeout", "600000");
    let setup = setup.with("cluster-ping-interval", "1000").with("repl-diskless-sync-delay", "0");
    let setup = directives.iter().fold(setup, |setup, (name, value)| setup.with(name, value));
    let mut servers = Vec::from_iter((0..4).map(|_| setup.clone().start()));
    for (server, slots) in servers.iter().zip([["0", "5460"], ["5461", "10922"], ["10923", "16383"]]) {
        server.client().call(&["CLUSTER", "ADDSLOTSRANGE", slots[0], slots[1]]).ok();
        server.client().call(&["CLUSTER", "MEET", "127.0.0.1", &servers[3].port().to_string()]).ok();
    }
    add_replica(&servers[3], &servers[0]);
    await_cluster(&servers);
    let mut client = servers[0].client();
    client.call(&["SET", "b", "early"]).ok();
    wait_in_sync(&mut client, &mut servers[3].client());
    // The buffers of the replica's connection cannot take the value.
    process::freeze(servers[3].pid());
    client.call(&["MSET", "{b}large", &"x".repeat(16 << 20), "b", "last"]).ok();
    assert!(!client.call(store).is_error());
    let stopped = servers.remove(0).crash();
    process::thaw(servers[2].pid());
    let is_unlinked = || info(&mut servers[2].client(), "replication", "master_link_status") == "down";
    wait::until(AGREE, || is_unlinked().then_some(())).expect("the replica has the rest of the stream");
    servers.insert(0, stopped.start_again());
    await_cluster(&servers);
    assert_eq!(servers[0].client().call(&["GET", "b"]).text(), "last");
}

/// A start script waits for this answer before it starts the next node.
#[test]
fn a_replica_with_a_strict_journal_answers_before_its_primary_is_back() {
    let setup = || Setup::of(&Program::subject()).cluster().with("appendonly", "yes");
    let node = || setup().with("appendfsync", "always").start();
    let (primary, replica) = (node(), node());
    primary.client().call(&["CLUSTER", "ADDSLOTSRANGE", "0", "16383"]).ok();
    add_replica(&replica, &primary);
    await_synchronization(&replica);
    primary.client().call(&["SET", "a", "1"]).ok();
    let (replica, _primary) = (replica.stop(), primary.crash());
    let replica = replica.start_again();
    let mut client = replica.client();
    assert_eq!(client.call(&["ROLE"]).items()[0].text(), "slave");
    assert_eq!(client.call(&["PING"]).text(), "PONG");
}

/// A primary lets a replica take over before it ends, but not if that replica ends as well.
#[test]
#[ignore = "needs Redis: make test-all"]
fn a_cluster_that_is_told_to_stop_does_not_wait_for_itself() {
    // The test would fail if any node waited that long.
    let node = || Setup::of(&Program::subject()).cluster().with("shutdown-timeout", "600").start();
    let mut servers: Vec<Server> = (0..6).map(|_| node()).collect();
    create(&servers[..3].iter().collect::<Vec<_>>());
    for replica in 3..6 {
        add_replica(&servers[replica], &servers[replica - 3]);
    }
    servers[3..].iter().for_each(await_synchronization);
    wait::until_ok("all agree", AGREE, || agree(&servers.iter().collect::<Vec<_>>()));
    servers.iter().for_each(|server| process::terminate(server.pid()));
    for server in &mut servers {
        let ended = server.wait_end(STOP_DEADLINE);
        assert!(ended.is_some_and(|status| status.success()), "{ended:?}\n{}", server.log_tail());
    }
}
