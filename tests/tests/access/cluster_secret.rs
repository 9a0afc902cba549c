//! Tests `cluster-secret`: who gets into a cluster, what a recording of the bus is good for, and how the secret changes.

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use ringslot_tests::nodes::{self, AGREE, agree, create};
use ringslot_tests::program::Program;
use ringslot_tests::proxy::Proxy;
use ringslot_tests::scripts::{Load, tell_all};
use ringslot_tests::server::{Server, Setup};
use ringslot_tests::{process, wait};

const OLD: &str = "2f1c8e0b7a6d4c35b9e1f0a8d7c6b5a4";
const NEW: &str = "9a8b7c6d5e4f30211203f4e5d6c7b8a9";
/// How long the clients may take for an order.
const CLIENTS: Duration = Duration::from_secs(120);

fn setup(secret: &str) -> Setup {
    Setup::subject(1).cluster().with("cluster-secret", secret)
}

fn bus_port(server: &Server) -> u16 {
    server.port() + 10_000
}

fn meet(from: &Server, to: &Server) {
    from.client().call(&["CLUSTER", "MEET", "127.0.0.1", &to.port().to_string()]).ok();
}

fn messages_received(server: &Server) -> String {
    nodes::info(&mut server.client(), "cluster_stats_messages_received").expect("it answers")
}

#[track_caller]
fn await_member(teller: &Server, member: &Server) {
    let id = nodes::my_id(&mut member.client());
    wait::until_ok("the node has joined", AGREE, || nodes::line_of(teller, &id));
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn nodes_without_the_secret_stay_outside_and_both_sides_log_why() {
    let (member, without, other) = (setup(OLD).start(), setup("").start(), setup(NEW).start());
    let redis = Setup::of(&Program::reference()).cluster().start();
    [&without, &other, &redis].into_iter().for_each(|stranger| meet(stranger, &member));
    member.await_log("it does not use cluster-secret, and this node does");
    member.await_log("it has another cluster-secret");
    without.await_log("it uses cluster-secret, and this node does not");
    other.await_log("it has another cluster-secret");
    meet(&member, &redis);
    // Further attempts are counted, and logged as one line.
    member.await_log("it may lack cluster-secret");
    let log = member.await_log("it has another cluster-secret (");
    assert!(!log.contains(OLD), "{log}");
    let counted =
        log.lines().find_map(|line| line.split_once("another cluster-secret (")?.1.split(' ').next());
    assert!(counted.is_some_and(|count| count.parse::<u32>().is_ok_and(|count| count > 1)), "{log}");
    for server in [&member, &without, &other] {
        assert_eq!(messages_received(server), "0");
    }
}

#[test]
fn a_short_secret_is_refused() {
    let node = setup("").start();
    for directive in ["cluster-secret", "cluster-secret-also"] {
        let reply = node.client().call(&["CONFIG", "SET", directive, &OLD[1..]]);
        assert!(reply.is_error() && format!("{reply:?}").contains("at least 32"), "{reply:?}");
    }
}

#[test]
fn a_recorded_connection_shows_nothing_and_cannot_be_replayed() {
    let (first, second, victim) = (setup(OLD).start(), setup(OLD).start(), setup(OLD).start());
    let proxy = Proxy::to(bus_port(&second));
    first
        .client()
        .call(&["CLUSTER", "MEET", "127.0.0.1", &second.port().to_string(), &proxy.port().to_string()])
        .ok();
    await_member(&second, &first);
    let recorded = proxy.asked().swap_remove(0);
    assert!(recorded.len() > 2256, "the recording has the MEET");
    let id = nodes::my_id(&mut first.client());
    assert!(!recorded.windows(id.len()).any(|bytes| bytes == id.as_bytes()));

    let mut replay = TcpStream::connect(("127.0.0.1", bus_port(&victim))).expect("it listens");
    replay.write_all(&recorded).expect("it reads");
    victim.await_log("its first message may be a replay");
    assert_eq!(messages_received(&victim), "0");
    assert_eq!(nodes::nodes(&mut victim.client()).map(|all| all.len()), Ok(1));
}

#[test]
#[ignore = "needs thousands of open files: make test-all"]
fn silent_connections_are_bounded_and_keep_no_node_out() {
    let _files = process::raise_open_files(4096).expect("the hard limit allows it");
    let (member, joining) = (setup(OLD).start(), setup(OLD).start());
    let connect = |_| TcpStream::connect(("127.0.0.1", bus_port(&member))).expect("it listens");
    let silent: Vec<TcpStream> = (0..1100).map(connect).collect();
    meet(&joining, &member);
    await_member(&member, &joining);
    member.await_log("too many handshakes are under way");
    member.await_log("it has not finished its handshake in time");
    for mut connection in silent {
        connection.set_read_timeout(Some(AGREE)).expect("a socket");
        assert_eq!(connection.read(&mut [0]).ok(), Some(0), "the node closes it");
    }
}

/// Waits until a message of each node has reached all nodes. The message is longer than a record.
#[track_caller]
fn await_messages(servers: &[&Server]) {
    let text = "x".repeat(70_000);
    let published = |server: &Server| -> u64 {
        let count = nodes::info(&mut server.client(), "cluster_stats_messages_publish_received");
        count.expect("it answers").parse().unwrap_or(0)
    };
    wait::until_ok("all links are up", AGREE, || agree(servers));
    let before: BTreeMap<u16, u64> =
        servers.iter().map(|server| (server.port(), published(server))).collect();
    servers.iter().for_each(|server| drop(server.client().call(&["PUBLISH", "channel", &text])));
    for server in servers {
        let expected = before[&server.port()] + servers.len() as u64 - 1;
        wait::until_ok("the messages have arrived", AGREE, || match published(server) {
            count if count == expected => Ok(()),
            count => Err(format!("{count} of {expected}")),
        });
    }
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn the_secret_is_turned_on_and_changed_under_load_and_no_node_is_suspected() {
    let start = |_| setup("").with("cluster-node-timeout", "5000").with("loglevel", "debug").start();
    let servers: Vec<Server> = (0..3).map(start).collect();
    let servers: Vec<&Server> = servers.iter().collect();
    create(&servers);
    let mut loads = Load::both(servers[0].port(), 500);
    tell_all(&mut loads, "fill", CLIENTS);
    tell_all(&mut loads, "run", CLIENTS);
    for (secret, also) in [(OLD, ""), (OLD, NEW), (NEW, OLD), (NEW, "")] {
        for server in &servers {
            server
                .client()
                .call(&["CONFIG", "SET", "cluster-secret", secret, "cluster-secret-also", also])
                .ok();
        }
        await_messages(&servers);
        for tally in tell_all(&mut loads, "steady", CLIENTS) {
            assert_eq!((tally.errors, tally.lost), (0, 0), "{tally:?}");
        }
    }
    // The first node closes its links when the secret comes, and again when the old one goes.
    let log = servers[0].log();
    assert_eq!(log.matches("4 cluster bus links are closed").count(), 2, "{log}");
    let late = setup(OLD).start();
    meet(&late, servers[0]);
    late.await_log("it has another cluster-secret");
    for log in servers.iter().map(|server| server.log()) {
        assert!(!log.contains("possibly failing") && !log.contains(OLD) && !log.contains(NEW), "{log}");
    }
}
