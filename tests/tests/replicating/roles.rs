//! Tests changes of roles between Redis and Ringslot: promotions, failovers, and nodes that end.
//!
//! A node that has followed the same history continues where it was. The tests check that by counting full
//! synchronisations.

use std::time::Duration;

use ringslot_tests::client::Client;
use ringslot_tests::program::Program;
use ringslot_tests::replicas::{count, differences, follow, info, server, wait_in_sync};
use ringslot_tests::server::Server;
use ringslot_tests::with_reference_and_peers;
use ringslot_tests::{process, wait};

const DEADLINE: Duration = Duration::from_secs(60);

fn write(client: &mut Client, name: &str, keys: usize) {
    let commands = (0..keys).map(|key| vec!["SET".to_string(), format!("{name}:{key}"), "x".repeat(100)]);
    let replies = client.pipeline(&commands.collect::<Vec<_>>());
    assert!(replies.iter().all(|reply| !reply.is_error()), "{:?}", replies.first());
}

#[track_caller]
fn assert_same(one: &mut Client, other: &mut Client) {
    wait_in_sync(one, other);
    let found = differences(one, other);
    assert!(found.is_empty(), "{} differ, first {:?}", found.len(), found.first());
}

fn wait_role(client: &mut Client, role: &str) {
    wait::until_ok(role, DEADLINE, || match info(client, "replication", "role") {
        now if now == role => Ok(()),
        now => Err(now),
    });
}

with_reference_and_peers!(a_promoted_replica_is_followed_by_all_others);
/// In the chain redis -> ringslot -> ringslot and redis, the middle node is promoted. All others follow it without a
/// full synchronisation.
fn a_promoted_replica_is_followed_by_all_others(peer: &Program) {
    let top = server(peer.clone(), 1, &[]);
    let middle = server(Program::subject(), 2, &[]);
    let ours = server(Program::subject(), 1, &[]);
    let redis = server(peer.clone(), 1, &[]);
    let [mut top_client, mut middle_client, mut ours_client, mut redis_client] =
        [&top, &middle, &ours, &redis].map(Server::client);
    write(&mut top_client, "first", 2000);
    follow(&mut middle_client, top.port());
    wait_in_sync(&mut top_client, &mut middle_client);
    follow(&mut ours_client, middle.port());
    follow(&mut redis_client, middle.port());
    write(&mut top_client, "second", 2000);
    assert_same(&mut top_client, &mut middle_client);
    assert_same(&mut top_client, &mut ours_client);
    assert_same(&mut top_client, &mut redis_client);

    let before = count(&mut middle_client, "stats", "sync_full");
    // This client writes as soon as that is possible.
    let mut eager = middle.client();
    let eager = std::thread::spawn(move || while eager.call(&["SET", "eager", "1"]).is_error() {});
    middle_client.call(&["REPLICAOF", "NO", "ONE"]).ok();
    eager.join().expect("it only writes");
    write(&mut middle_client, "third", 10);
    follow(&mut top_client, middle.port());
    for client in [&mut top_client, &mut ours_client, &mut redis_client] {
        assert_same(&mut middle_client, client);
        assert_eq!(client.call(&["EXISTS", "third:9"]).integer(), 1);
    }
    assert_eq!(count(&mut middle_client, "stats", "sync_full"), before);
}

with_reference_and_peers!(a_failover_exchanges_two_nodes_without_a_full_synchronisation);
fn a_failover_exchanges_two_nodes_without_a_full_synchronisation(peer: &Program) {
    let pairs = [
        (Program::subject(), peer.clone()),
        (peer.clone(), Program::subject()),
        (Program::subject(), Program::subject()),
    ];
    for (primary, replica) in pairs {
        let (one, other) = (server(primary, 2, &[]), server(replica, 2, &[]));
        let (mut old, mut new) = (one.client(), other.client());
        write(&mut old, "first", 500);
        follow(&mut new, one.port());
        wait_in_sync(&mut old, &mut new);
        // Redis shows a replica as online some time after it has all data.
        wait::until_ok("FAILOVER", DEADLINE, || {
            match old.call(&["FAILOVER", "TO", "127.0.0.1", &other.port().to_string()]) {
                reply if reply.is_error() => Err(reply.text()),
                _ => Ok(()),
            }
        });
        wait_role(&mut new, "master");
        wait_role(&mut old, "slave");
        write(&mut new, "second", 10);
        assert_same(&mut new, &mut old);
        assert_eq!(info(&mut old, "replication", "master_failover_state"), "no-failover");
        assert_eq!(count(&mut new, "stats", "sync_full"), 0);
        assert!(old.call(&["SET", "a", "1"]).is_error(), "it is a replica");
    }
}

#[test]
fn a_replica_that_has_missed_the_deletion_of_all_keys_follows() {
    let one = server(Program::subject(), 2, &[("repl-backlog-size", "16384")]);
    let other = server(Program::subject(), 2, &[]);
    let (mut primary, mut replica) = (one.client(), other.client());
    primary.call(&["SET", "job", "1"]).ok();
    follow(&mut replica, one.port());
    assert_same(&mut primary, &mut replica);

    primary.call(&["ACL", "SETUSER", "default", "-psync", "-sync"]).ok();
    wait::until(DEADLINE, || (count(&mut primary, "replication", "connected_slaves") == 0).then_some(()))
        .expect("the link ends");
    let offset = count(&mut primary, "replication", "master_repl_offset");
    while count(&mut primary, "replication", "repl_backlog_first_byte_offset") <= offset + 1 {
        primary.call(&["SET", "job", &"x".repeat(50_000)]).ok();
    }
    assert_eq!(primary.call(&["DEL", "job"]).integer(), 1);
    primary.call(&["ACL", "SETUSER", "default", "+@all"]).ok();
    assert_same(&mut primary, &mut replica);
    assert_eq!(count(&mut primary, "stats", "sync_full"), 2);
}

/// That leaves time for SENTINEL FAILOVER.
#[test]
fn a_replica_keeps_its_keys_while_a_restarted_primary_has_none() {
    let (one, other) = (server(Program::subject(), 2, &[]), server(Program::subject(), 2, &[]));
    let (mut primary, mut replica) = (one.client(), other.client());
    primary.call(&["SET", "old", "1"]).ok();
    follow(&mut replica, one.port());
    assert_same(&mut primary, &mut replica);

    let again = one.crash().start_again();
    wait::until(DEADLINE, || other.log().contains("it has no keys, and we have some").then_some(()))
        .expect("a refused full sync");
    assert_eq!(other.client().call(&["GET", "old"]).text(), "1");
    let mut primary = again.client();
    write(&mut primary, "new", 10);
    assert_same(&mut primary, &mut replica);
}

#[test]
fn a_failover_that_no_replica_can_take_is_over_in_time() {
    let (one, other) = (server(Program::subject(), 1, &[]), server(Program::subject(), 1, &[]));
    let (mut primary, mut replica) = (one.client(), other.client());
    follow(&mut replica, one.port());
    wait_in_sync(&mut primary, &mut replica);
    // A frozen replica cannot acknowledge that it has everything.
    process::freeze(other.pid());
    write(&mut primary, "unknown to it", 1);
    primary.call(&["FAILOVER", "TIMEOUT", "300"]).ok();
    // The write waits until the failover is over, and then runs.
    write(&mut primary, "after", 1);
    assert_eq!(info(&mut primary, "replication", "role"), "master");
    process::thaw(other.pid());
    assert_same(&mut primary, &mut replica);
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn clients_wait_for_replicas_and_writes_need_some() {
    let (one, other) = (server(Program::subject(), 2, &[]), server(Program::reference(), 1, &[]));
    let (mut primary, mut replica) = (one.client(), other.client());
    assert_eq!(primary.call(&["WAIT", "0", "0"]).integer(), 0);
    primary.call(&["CONFIG", "SET", "min-replicas-to-write", "1"]).ok();
    assert!(primary.call(&["SET", "a", "1"]).text().contains("NOREPLICAS"));
    follow(&mut replica, one.port());
    wait::until_ok("a write", DEADLINE, || match primary.call(&["SET", "a", "1"]) {
        reply if reply.is_error() => Err(reply.text()),
        _ => Ok(()),
    });
    assert_eq!(primary.call(&["WAIT", "1", "0"]).integer(), 1);
    assert_eq!(replica.call(&["GET", "a"]).text(), "1");
    assert_eq!(primary.call(&["WAIT", "2", "50"]).integer(), 1);
}

with_reference_and_peers!(a_snapshot_of_known_length);
/// The snapshot goes through a file on the primary's disk, for all replicas that ask for that.
fn a_snapshot_of_known_length(peer: &Program) {
    let one = server(Program::subject(), 2, &[("repl-diskless-sync", "no")]);
    let (redis, ours) = (server(peer.clone(), 1, &[]), server(Program::subject(), 2, &[]));
    let mut primary = one.client();
    write(&mut primary, "key", 20_000);
    for replica in [&redis, &ours] {
        let mut client = replica.client();
        follow(&mut client, one.port());
        write(&mut primary, "meanwhile", 1000);
        assert_same(&mut primary, &mut client);
    }
    let left = std::fs::read_dir(one.dir()).expect("its directory").filter_map(Result::ok);
    let left: Vec<_> = left.filter(|entry| entry.file_name().to_string_lossy().ends_with(".rdb")).collect();
    assert!(left.is_empty(), "{left:?}");
}

#[test]
fn what_was_written_last_reaches_the_replicas_before_the_end() {
    /// Each key has a megabyte, so together they are larger than the buffers of the sockets.
    const KEYS: usize = 32;
    let (mut one, other) = (server(Program::subject(), 2, &[]), server(Program::subject(), 2, &[]));
    let (mut primary, mut replica) = (one.client(), other.client());
    follow(&mut replica, one.port());
    wait_in_sync(&mut primary, &mut replica);
    process::freeze(other.pid());
    let value = "x".repeat(1 << 20);
    (0..KEYS).for_each(|key| primary.call(&["SET", &format!("last:{key}"), &value]).ok());
    primary.send(&["SHUTDOWN"]).expect("it is sent");
    assert!(one.wait_end(Duration::from_secs(1)).is_none(), "it waits for its replica");
    process::thaw(other.pid());
    assert!(one.wait_end(DEADLINE).is_some());
    assert_eq!(replica.call(&["DBSIZE"]).integer(), KEYS as i64);
}
