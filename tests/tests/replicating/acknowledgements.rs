//! Tests how soon a primary knows what its replicas have, and acts on it.

use std::time::Duration;

use ringslot_tests::process::{freeze, thaw};
use ringslot_tests::replicas::{follow, wait_in_sync};
use ringslot_tests::server::{Server, Setup};
use ringslot_tests::wait;

const PATIENCE: Duration = Duration::from_secs(60);

fn primary_of(replica: &Server) -> Server {
    let primary = Setup::subject(2).with("repl-diskless-sync-delay", "0").start();
    follow(&mut replica.client(), primary.port());
    wait_in_sync(&mut primary.client(), &mut replica.client());
    primary
}

#[test]
fn a_replica_acknowledges_each_fsync_without_waiting_for_its_second() {
    let replica = Setup::subject(1).with("appendonly", "yes").with("appendfsync", "always").start();
    let primary = primary_of(&replica);
    let (mut client, mut rounds) = (primary.client(), 0);
    wait::until(PATIENCE, || {
        for _ in 0..10 {
            client.call(&["SET", "lock", "1"]).ok();
            assert_eq!(client.call(&["WAITAOF", "0", "1", "0"]).items()[1].integer(), 1);
            rounds += 1;
        }
        (rounds >= 2 * PATIENCE.as_secs()).then_some(())
    })
    .expect("each round waits for an fsync alone");
}

#[test]
fn a_new_limit_for_the_lag_counts_for_the_next_write() {
    let replica = Setup::subject(1).start();
    let primary = primary_of(&replica);
    let mut client = primary.client();
    freeze(replica.pid());
    client.call(&["CONFIG", "SET", "min-replicas-to-write", "1", "min-replicas-max-lag", "1"]).ok();
    wait::until(PATIENCE, || client.call(&["SET", "k", "1"]).is_error().then_some(()))
        .expect("the replica lags");
    for (lag, reply) in [("1000", "OK"), ("1", "NOREPLICAS")].repeat(10) {
        client.call(&["CONFIG", "SET", "min-replicas-max-lag", lag]).ok();
        assert!(client.call(&["SET", "k", "2"]).text().starts_with(reply), "with a limit of {lag}");
    }
    thaw(replica.pid());
}
