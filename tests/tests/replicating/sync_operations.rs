//! Tests what operators do with sync commit: they start it, end it, restart nodes, and accept a loss.

use std::time::Duration;

use crate::access::acl::say;
use ringslot_tests::server::{Server, Setup};
use ringslot_tests::{nodes, wait};

const PATIENCE: Duration = Duration::from_secs(60);

fn node() -> Setup {
    Setup::subject(1).cluster().with("sync-commit-lease", "200").with("repl-diskless-sync-delay", "0")
}

fn info(server: &Server) -> String {
    say(&mut server.client(), "INFO replication").text()
}

fn has_mode(info: &str) -> bool {
    info.contains("sync_commit_enabled:1")
}

/// Waits until INFO has all these fields of sync commit, or their beginnings.
#[track_caller]
fn await_fields(server: &Server, fields: &[&str]) {
    wait::until_ok(&fields.join(" "), PATIENCE, || {
        let info = info(server);
        let has_all = fields.iter().all(|field| info.contains(&format!("sync_commit_{field}")));
        has_all.then_some(()).ok_or_else(|| format!("{info}\n{}", server.log_tail()))
    });
}

/// Waits until a command gets this reply.
#[track_caller]
fn await_reply(server: &Server, line: &str, expected: &str) {
    wait::until_ok(line, PATIENCE, || {
        let reply = say(&mut server.client(), line).text();
        (reply == expected).then_some(()).ok_or(reply)
    });
}

#[track_caller]
fn assert_refused(server: &Server, line: &str, words: &str) {
    let reply = say(&mut server.client(), line);
    assert!(reply.is_error() && reply.text().contains(words), "{line}: {reply:?}");
}

/// Returns a primary with all slots, and its replica.
fn shard(setup: impl Fn() -> Setup) -> (Server, Server) {
    let (primary, replica) = (setup().start(), setup().start());
    nodes::own_all_slots(&primary);
    nodes::add_replica(&replica, &primary);
    nodes::await_synchronization(&replica);
    (primary, replica)
}

#[test]
fn a_cluster_that_forms_itself_begins_in_the_mode_and_a_primary_that_stops_hands_over() {
    let node = || node().with("cluster-shards", "3").with("sync-commit", "yes");
    let mut servers = vec![node().start()];
    let seed = format!("localhost:{}", servers[0].port());
    servers.extend((1..6).map(|_| node().with("cluster-join", &seed).start()));
    servers.iter().for_each(|server| await_fields(server, &["is_member:1", "members:2", "voters:3"]));
    let writer = wait::until(PATIENCE, || {
        servers.iter().position(|server| say(&mut server.client(), "SET k v").text() == "OK")
    });
    let stopped = servers.remove(writer.expect("a node serves the key")).stop();
    let is_alone = |server: &&Server| {
        say(&mut server.client(), "SET other{k} v").text() == "OK"
            && info(server).contains("sync_commit_members:1\r\n")
    };
    let successor =
        wait::until(PATIENCE, || servers.iter().find(is_alone)).expect("the former primary is dropped");
    await_reply(successor, "GET k", "v");
    let back = stopped.start_again();
    await_fields(&back, &["is_member:1", "members:2", "leads:0"]);
}

#[test]
fn the_mode_is_turned_on_and_off_without_a_refused_write() {
    let (primary, replica) = shard(node);
    let (mut client, mut count) = (primary.client(), 0);
    let mut write_until = |holds: fn(&str) -> bool| {
        wait::until_ok("both nodes agree", PATIENCE, || {
            for _ in 0..20 {
                count += 1;
                assert_eq!(say(&mut client, "INCR n").integer(), count);
            }
            [&primary, &replica].iter().all(|server| holds(&info(server))).then_some(()).ok_or(String::new())
        })
    };
    assert_refused(&primary, "CLUSTER SYNC ACCEPT-LOSS", "off in this shard");
    assert_refused(&primary, "CLUSTER SYNC OFF NOW", "syntax error");
    for _ in 0..2 {
        say(&mut primary.client(), "CONFIG SET sync-commit yes").ok();
        write_until(|info| info.contains("sync_commit_members:2"));
        assert_refused(&primary, "CLUSTER SYNC OFF", "Set sync-commit to no");
        assert_refused(&replica, "CLUSTER SYNC OFF", "needs the primary");
        say(&mut primary.client(), "CONFIG SET sync-commit no").ok();
        write_until(has_mode);
        say(&mut primary.client(), "CLUSTER SYNC OFF").ok();
        assert!(!has_mode(&info(&primary)));
        write_until(|info| !has_mode(info));
    }
    let mut reader = replica.client();
    say(&mut reader, "READONLY").ok();
    wait::until(PATIENCE, || (say(&mut reader, "GET n").text() == count.to_string()).then_some(()))
        .expect("the replica serves reads again, and has all writes");
}

#[test]
fn an_empty_primary_is_replaced_and_only_an_operator_accepts_the_loss_of_all_copies() {
    let (first, second) = shard(|| node().with("sync-commit", "yes"));
    await_fields(&second, &["is_member:1"]);
    say(&mut first.client(), "SET k v").ok();
    let first = first.crash().start_again();
    await_reply(&second, "GET k", "v");
    await_fields(&first, &["is_member:1", "members:2"]);
    assert_refused(&first, "CLUSTER SYNC ACCEPT-LOSS", "no loss to accept");
    say(&mut first.client(), "CLUSTER FAILOVER TAKEOVER").ok();
    await_reply(&first, "GET k", "v");

    let stopped = [first.crash(), second.crash()];
    let [first, second] = stopped.map(|stopped| stopped.start_again());
    await_fields(&first, &["waits_for:No copy of the in-sync set is up"]);
    assert_refused(&first, "GET k", "CLUSTERDOWN");
    // The second node may have been killed before it had saved its role, and then starts as a primary.
    wait::until(PATIENCE, || info(&second).contains("role:slave").then_some(())).expect("it is a replica");
    assert_refused(&second, "CLUSTER FAILOVER FORCE", "not in the in-sync set");
    await_reply(&first, "CLUSTER SYNC ACCEPT-LOSS", "OK");
    await_reply(&first, "SET k w", "OK");
    await_fields(&second, &["is_member:1", "members:2"]);
}

#[test]
fn a_member_obeys_replicate_only_when_its_primary_has_dropped_it() {
    let (primary, replica) = shard(|| node().with("sync-commit", "yes").with("cluster-node-timeout", "1000"));
    let other = node().start();
    say(&mut other.client(), &format!("CLUSTER MEET 127.0.0.1 {}", primary.port())).ok();
    let id = nodes::my_id(&mut other.client());
    wait::until_ok("all know each other", PATIENCE, || nodes::agree(&[&primary, &replica, &other]));
    say(&mut primary.client(), "CONFIG SET min-sync-replicas 1").ok();
    await_fields(&replica, &["is_member:1"]);
    assert_refused(&replica, &format!("CLUSTER REPLICATE {id}"), "has not let it go");
    say(&mut primary.client(), "CONFIG SET min-sync-replicas 0").ok();
    await_reply(&replica, &format!("CLUSTER REPLICATE {id}"), "OK");
    await_fields(&primary, &["members:1"]);
    wait::until(PATIENCE, || (!has_mode(&info(&replica))).then_some(()))
        .expect("its new shard is not in the mode");
    nodes::await_synchronization(&replica);
}
