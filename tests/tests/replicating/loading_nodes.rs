//! Tests that no step of an operator gives up the data that a node is loading, and that a node becomes a member only with its AOF.

use std::net::TcpListener;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::sync_commit::{NEVER, await_info, await_members, served, setup, shard};
use crate::access::acl::say;
use ringslot_tests::nodes::{
    AGREE, add_replica, agree, await_synchronization, create, is_primary, my_id, own_all_slots,
};
use ringslot_tests::server::{Server, Setup, Stopped};
use ringslot_tests::{tools, wait};

/// With this delay for each key, a load or a rewrite does not end within a test.
const ENDLESS_US: &str = "2000000000";

#[track_caller]
fn assert_refused(server: &Server, lines: &[&str], words: &str) {
    for line in lines {
        let reply = say(&mut server.client(), line);
        assert!(reply.is_error() && reply.text().contains(words), "{line}: {reply:?}");
    }
}

/// Waits until a node knows that the one with this id loads.
#[track_caller]
fn await_news_of_load(server: &Server, id: &str) {
    wait::until_ok("the load is known", AGREE, || {
        let info = say(&mut server.client(), "CLUSTER INFO").text();
        info.contains(&format!("cluster_loading_node0:id={id}")).then_some(()).ok_or(info)
    });
}

/// Returns a primary that is the only member and has the key `k`, and its replica, which lacks that key and is down.
fn only_member() -> (Server, Stopped) {
    let (primary, replica) = shard(setup("2000").with("appendonly", "yes").with("sync-commit-lease", "100"));
    let replica = replica.crash();
    served(&primary, &["SET", "k", "v"]);
    await_members(&primary, 1);
    std::fs::remove_file(replica.dir().join("nodes.conf.copy")).expect("it was a member");
    (primary, replica)
}

#[test]
fn the_only_member_is_called_loading_and_nothing_gives_its_writes_up() {
    let (primary, replica) = only_member();
    let id = my_id(&mut primary.client());
    let primary = primary.crash().with("key-load-delay", ENDLESS_US).start_loading();
    let replica = replica.with("sync-commit", "no").start_again();
    await_news_of_load(&replica, &id);
    let steps = [
        "CLUSTER SYNC ACCEPT-LOSS",
        "CLUSTER SYNC OFF FORCE",
        "CLUSTER FAILOVER FORCE",
        "CLUSTER FAILOVER TAKEOVER",
        "CLUSTER DELSLOTS 0",
    ];
    await_info(&replica, &[&format!("sync_commit_waits_for:Node {id} is loading its data")]);
    assert_refused(&replica, &steps, &format!("Node {id} is loading its data"));
    wait::until_ok("status tells of the load", AGREE, || {
        let text =
            tools::run(&["status", "--no-wait", "--cluster", &format!("127.0.0.1:{}", replica.port())]).text;
        let is_told = text.contains("The cluster is down while a node is loading its data");
        (is_told && !text.contains("failed")).then_some(()).ok_or(text)
    });

    say(&mut primary.client(), "CONFIG SET key-load-delay 0").ok();
    assert_eq!(served(&primary, &["GET", "k"]).text(), "v");
}

#[test]
fn a_node_that_only_closes_its_links_may_be_loading_until_it_is_stopped() {
    let (primary, replica) = only_member();
    let bus = ("127.0.0.1", primary.port() + 10_000);
    let _down = primary.crash();
    let listener =
        wait::until_ok("the port is free", AGREE, || TcpListener::bind(bus).map_err(|it| it.to_string()));
    let replica = replica.with("sync-commit", "no").start_again();
    let is_stopped = Arc::new(AtomicBool::new(false));
    let stops = Arc::clone(&is_stopped);
    // This is all that version 0.9 does on the bus while it loads.
    let older = std::thread::spawn(move || listener.incoming().any(|_| stops.load(Ordering::Relaxed)));
    await_info(&replica, &["is loading its data, and may have writes"]);
    assert_refused(&replica, &["CLUSTER SYNC ACCEPT-LOSS", "CLUSTER SYNC OFF FORCE"], "closes its links");

    is_stopped.store(true, Ordering::Relaxed);
    assert!(older.join().expect("the thread ends"));
    served(&replica, &["CLUSTER", "SYNC", "OFF", "FORCE"]);
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn without_sync_commit_only_the_node_timeout_replaces_a_primary_that_loads_its_aof() {
    let setup = Setup::subject(1).cluster().with("cluster-node-timeout", NEVER).with("appendonly", "yes");
    let setup = setup.with("repl-diskless-sync-delay", "0");
    let [primary, voter, other, replica] = [(); 4].map(|()| setup.clone().start());
    create(&[&primary, &voter, &other]);
    add_replica(&replica, &primary);
    await_synchronization(&replica);
    wait::until_ok("all know the replica", AGREE, || agree(&[&primary, &voter, &other, &replica]));
    let ids = [&primary, &other].map(|server| my_id(&mut server.client()));

    let _primary = primary.crash().with("key-load-delay", ENDLESS_US).start_loading();
    [&voter, &replica].into_iter().for_each(|server| await_news_of_load(server, &ids[0]));
    let words = "is loading its data";
    assert_refused(&replica, &["CLUSTER FAILOVER FORCE", "CLUSTER FAILOVER TAKEOVER"], words);
    let (forget, give) = (format!("CLUSTER FORGET {}", ids[0]), format!("CLUSTER SETSLOT 0 NODE {}", ids[1]));
    assert_refused(&voter, &[&forget, &give, "CLUSTER DELSLOTS 0"], words);
    for server in [&voter, &other, &replica] {
        say(&mut server.client(), "CONFIG SET cluster-node-timeout 2000").ok();
    }
    wait::until(AGREE, || is_primary(&replica).then_some(())).expect("the replica takes over");
}

#[test]
fn a_node_becomes_a_member_only_when_its_aof_is_complete() {
    let primary = setup(NEVER).with("sync-commit", "no").with("rdb-key-save-delay", ENDLESS_US).start();
    own_all_slots(&primary);
    served(&primary, &["MSET", "{k}1", "v", "{k}2", "v"]);
    let assert_stays = |waiting: &Server, command: &str, field: &str| {
        await_info(waiting, &["aof_rewrite_in_progress:1"]);
        let mut client = primary.client();
        for _ in 0..200 {
            say(&mut client, "INCR n").integer();
            say(&mut client, command);
            let info = say(&mut client, "INFO replication").text();
            assert!(info.contains(field) && !info.contains("sync_commit_awaited0"), "{info}");
        }
        say(&mut waiting.client(), "CONFIG SET rdb-key-save-delay 0").ok();
    };
    say(&mut primary.client(), "CONFIG SET appendonly yes sync-commit yes").ok();
    await_info(&primary, &["sync_commit_enabled:"]);
    assert_stays(&primary, "PING", "sync_commit_enabled:0");
    await_members(&primary, 1);
    assert!(primary.dir().join("nodes.conf.copy").exists());

    let replica = setup(NEVER).with("appendonly", "yes").with("rdb-key-save-delay", ENDLESS_US).start();
    add_replica(&replica, &primary);
    await_synchronization(&replica);
    assert_stays(&replica, "WAIT 1 0", "sync_commit_members:1");
    await_members(&primary, 2);
    assert!(replica.dir().join("nodes.conf.copy").exists());
}
