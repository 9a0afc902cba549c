//! A Redis or Valkey replica is stopped before a write that it does not know, and then counts for nothing.
//!
//! `propagation.rs` tries every command with such replicas.

use ringslot_tests::client::Client;
use ringslot_tests::nodes::{add_replica, await_cluster, create, is_primary};
use ringslot_tests::program::Program;
use ringslot_tests::replicas::{count, follow, info, server, wait_in_sync};
use ringslot_tests::reply::Value;
use ringslot_tests::server::{Server, Setup};
use ringslot_tests::values::args;
use ringslot_tests::{tools, wait, with_peers};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(90);
const ORDER: &str = "MULTI; SET {a}order paid; JSON.SET {a}cart $ {}; EXEC";

/// Sends commands that are separated by `; `, and returns the last reply.
fn run(client: &mut Client, commands: &str) -> Value {
    client.pipeline(&Vec::from_iter(commands.split("; ").map(args))).pop().expect("a reply")
}

fn ours(directives: &[(&str, &str)]) -> Server {
    server(Program::subject(), 2, directives)
}

fn replica_of(primary: &Server, program: &Program, directives: &[(&str, &str)]) -> Server {
    let replica = server(program.clone(), 1, directives);
    follow(&mut replica.client(), primary.port());
    wait_in_sync(&mut primary.client(), &mut replica.client());
    replica
}

/// Waits until a primary shows a stopped replica that lacks one of these.
#[track_caller]
fn await_stop(primary: &mut Client, lacks: &[&str]) {
    wait::until_ok("the replica is stopped", PATIENCE, || {
        let row = info(primary, "replication", "stopped_replica0");
        lacks.iter().any(|lack| row.ends_with(lack)).then_some(()).ok_or(row)
    });
}

/// Checks that a replica has neither got the order nor dropped it, and has kept its older key.
#[track_caller]
fn assert_stands_still(primary: &Server, replica: &Server) {
    let (mut primary, mut replica) = (primary.client(), replica.client());
    await_stop(&mut primary, &["the command JSON.SET", "the type ReJSON-RL"]);
    assert_eq!(run(&mut primary, "SET {a}later 1; WAIT 1 200"), Value::Integer(0));
    assert_eq!(count(&mut replica, "stats", "unexpected_error_replies"), 0);
    assert_eq!(run(&mut replica, "KEYS *").items(), [Value::Bulk(b"{a}old".to_vec())]);
}

/// This needs no other server, so that it runs in every suite.
#[test]
fn a_replica_that_cannot_be_asked_gets_only_the_commands_of_redis_7() {
    let primary = ours(&[]);
    let ask = || {
        let mut socket = TcpStream::connect(("127.0.0.1", primary.port())).expect("it listens");
        socket.set_read_timeout(Some(PATIENCE)).expect("a deadline");
        // The port is that of the link itself, where nobody listens.
        let port = socket.local_addr().expect("an address").port();
        write!(socket, "REPLCONF listening-port {port} capa psync2\r\n").expect("it reads");
        socket.read_exact(&mut [0; 5]).expect("it answers");
        socket.write_all(b"PSYNC ? -1\r\n").expect("it reads");
        BufReader::new(socket)
    };
    let mut link = ask();
    primary.await_log("Synchronization with replica");
    run(&mut primary.client(), &format!("SET {{a}}old 1; {ORDER}; SET {{a}}later 1"));
    let mut sent = Vec::new();
    link.read_to_end(&mut sent).expect("the link is closed");
    assert!(sent.ends_with(b"paid\r\n"), "{}", sent.escape_ascii());
    await_stop(&mut primary.client(), &["the command JSON.SET"]);
    let lines = ask().split(b'\n').map(|line| line.expect("the link is closed"));
    assert!(!lines.into_iter().any(|line| line.ends_with(b"{}\r")));
    primary.await_log("it lacks the type ReJSON-RL");
}

with_peers!(nothing_counts_a_stopped_replica_until_the_keys_that_it_lacks_are_gone);
fn nothing_counts_a_stopped_replica_until_the_keys_that_it_lacks_are_gone(theirs: &Program) {
    let primary = ours(&[]);
    let replica = replica_of(&primary, theirs, &[("appendonly", "yes"), ("appendfsync", "always")]);
    let mut client = primary.client();
    assert_eq!(run(&mut client, "SET {a}old 1; WAIT 1 60000"), Value::Integer(1));
    assert_eq!(run(&mut client, &format!("{ORDER}; WAIT 1 200")), Value::Integer(0));
    assert_eq!(run(&mut client, "WAITAOF 0 1 200").items()[1], Value::Integer(0));
    await_stop(&mut client, &["the type ReJSON-RL"]);
    assert_stands_still(&primary, &replica);
    replica.await_log("Can't SYNC with a replica that lacks");

    let status = tools::run(&["status", "--cluster", &format!("127.0.0.1:{}", primary.port())]);
    assert!(status.code == 2 && status.text.contains("lacks the type ReJSON-RL"), "{}", status.text);
    let failover = format!("FAILOVER TO 127.0.0.1 {} TIMEOUT 60000", replica.port());
    assert!(run(&mut client, &failover).is_error());
    assert!(run(&mut client, "CONFIG SET min-replicas-to-write 1; DEL none").text().contains("NOREPLICAS"));

    run(&mut client, "CONFIG SET min-replicas-to-write 0; DEL {a}cart");
    assert_eq!(run(&mut client, "WAIT 1 80000"), Value::Integer(1));
    wait::until(PATIENCE, || (!run(&mut client, &failover).is_error()).then_some(())).expect("it is online");
    wait::until(PATIENCE, || is_primary(&replica).then_some(())).expect("the old server is back");
    assert_eq!(run(&mut replica.client(), "GET {a}order").text(), "paid");
    assert_eq!(info(&mut client, "replication", "stopped_replica0"), "");
}

with_peers!(a_stop_outlasts_gaps_restarts_and_failovers: valkey, redis_7);
fn a_stop_outlasts_gaps_restarts_and_failovers(theirs: &Program) {
    let primary = ours(&[("appendonly", "yes")]);
    let (sibling, replica) =
        (replica_of(&primary, &Program::subject(), &[]), replica_of(&primary, theirs, &[]));
    let mut client = primary.client();
    assert_eq!(run(&mut client, "SET {a}old 1; WAIT 2 60000"), Value::Integer(2));
    // The order is written while the replica is away, so that a partial sync would bring it.
    run(&mut replica.client(), "CONFIG SET masterauth wrong masteruser nobody; CLIENT KILL TYPE master");
    assert_eq!(run(&mut client, &format!("{ORDER}; WAIT 1 60000")), Value::Integer(1));
    run(&mut sibling.client(), "REPLICAOF NO ONE").ok();
    replica.client().call(&["CONFIG", "SET", "masterauth", "", "masteruser", ""]).ok();
    assert_stands_still(&primary, &replica);
    let primary = primary.stop().start_again();
    assert_stands_still(&primary, &replica);
    follow(&mut replica.client(), sibling.port());
    assert_stands_still(&sibling, &replica);
}

with_peers!(databases_payloads_and_libraries_stop_a_replica_too: redis_7);
fn databases_payloads_and_libraries_stop_a_replica_too(theirs: &Program) {
    let library = "#!lua name=l\nserver.register_function('f', function() end)";
    let restore = |client: &mut Client, write: &str| {
        let source = ours(&[]);
        let payload = run(&mut source.client(), &format!("{write}; DUMP k"));
        client.call(&[&b"RESTORE"[..], b"k", b"0", payload.bytes()])
    };
    type Step<'a> = &'a (dyn Fn(&mut Client) -> Value + Sync);
    let cases: [(Step, &str); 5] = [
        (&|client| run(client, "SELECT 4; SET k v"), "database 4"),
        (&|client| restore(client, "BF.ADD k a"), "the type MBbloom--"),
        (&|client| restore(client, "ARSET k 0 a"), "the type RSlot-arr"),
        (&|client| restore(client, "HSETEX k EX 1000 FIELDS 1 f v"), "the expiry of hash fields"),
        (&|client| client.call(&["FUNCTION", "LOAD", library]), "the global server in libraries"),
    ];
    std::thread::scope(|scope| {
        for (write, lack) in cases {
            scope.spawn(move || {
                let primary = ours(&[]);
                let (replica, mut client) = (replica_of(&primary, theirs, &[("databases", "4")]), primary.client());
                assert_eq!(run(&mut client, "SELECT 3; SET old 1; WAIT 1 60000"), Value::Integer(1));
                assert!(!write(&mut client).is_error());
                // The second stop is that of a snapshot.
                primary.await_log(&format!("lacks {lack}. It gets no writes, and counts for neither WAIT nor a failover. A full sync is tried in 2 s"));
                assert_eq!(count(&mut replica.client(), "stats", "unexpected_error_replies"), 0);
                assert_eq!(run(&mut replica.client(), "SELECT 3; GET old").text(), "1");
            });
        }
    });
}

with_peers!(a_replica_with_a_password_is_asked_if_it_has_logged_in_as_masteruser: redis_8);
fn a_replica_with_a_password_is_asked_if_it_has_logged_in_as_masteruser(theirs: &Program) {
    for (user, replicas) in [("default", 1), ("other", 0)] {
        let [primary, replica] = [Program::subject(), theirs.clone()].map(|it| server(it, 1, &[]));
        let [mut client, mut other] = [&primary, &replica].map(Server::client);
        for client in [&mut client, &mut other] {
            run(
                client,
                "ACL SETUSER other on >secret +@all; CONFIG SET requirepass secret masterauth secret",
            )
            .ok();
        }
        run(&mut other, &format!("CONFIG SET masteruser {user}")).ok();
        follow(&mut other, primary.port());
        wait_in_sync(&mut client, &mut other);
        let timeout_ms = if replicas == 1 { 60_000 } else { 200 };
        let write = format!("ARSET seats 0 a; VADD vectors VALUES 2 1 0 a; WAIT 1 {timeout_ms}");
        assert_eq!(run(&mut client, &write), Value::Integer(replicas), "{user}");
    }
}

with_peers!(a_stopped_replica_gets_neither_a_hand_over_nor_votes: valkey);
fn a_stopped_replica_gets_neither_a_hand_over_nor_votes(theirs: &Program) {
    let ours = Program::subject();
    let start = |program| {
        Setup::of(program).cluster().with("appendonly", "yes").with("repl-diskless-sync-delay", "0")
    };
    let mut nodes = Vec::from([&ours, &ours, theirs, &ours].map(|program| start(program).start()));
    // The last shard has the slot of `{a}`.
    create(&[&nodes[0], &nodes[1], &nodes[3]]);
    add_replica(&nodes[2], &nodes[3]);
    await_cluster(&nodes);
    nodes.iter().for_each(|node| run(&mut node.client(), "CONFIG SET cluster-node-timeout 2000").ok());
    let (primary, replica) = (nodes.remove(3), nodes.remove(2));
    assert_eq!(run(&mut primary.client(), "SET {a}old 1; WAIT 1 60000"), Value::Integer(1));
    run(&mut primary.client(), ORDER);
    assert_stands_still(&primary, &replica);
    run(&mut replica.client(), "CLUSTER FAILOVER").ok();
    primary.await_log("Manual failover denied");
    let stopped = primary.stop();
    nodes.iter().for_each(|voter| drop(voter.await_log("its primary has stopped it")));
    assert!(!is_primary(&replica));
    let primary = stopped.start_again();
    wait::until_ok("the primary serves", PATIENCE, || {
        match run(&mut primary.client(), "GET {a}order").text() {
            order if order == "paid" => Ok(()),
            other => Err(other),
        }
    });
    assert!(!primary.log().contains("to take over before this node stops"));
}
