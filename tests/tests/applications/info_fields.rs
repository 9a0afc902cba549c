//! Compares the fields of INFO about the TTLs of hash fields, and about pauses, with those of Valkey.

use crate::access::acl::say;
use ringslot_tests::client::Client;
use ringslot_tests::program::Program;
use ringslot_tests::replicas::{count, follow, info, server, wait_in_sync};
use ringslot_tests::{process, wait, with_peers};
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(60);

const STEPS: &str = "HSET h a 1 b 1 c 1 d 1 e 1 f 1 g 1 h 1 i 1 j 1 k 1; HEXPIRE h 9000 FIELDS 1 a; EXPIRE h 9000; \
    EXPIRE h 8000; COPY h copy; PERSIST h; RENAME copy other; COPY h h DB 1; SWAPDB 0 1; FLUSHDB; SWAPDB 0 1; \
    SET other v KEEPTTL; COPY h copy; HPERSIST copy FIELDS 1 a; HSETEX new EX 9000 FIELDS 1 a 1; HDEL new a; \
    HEXPIRE h 0 FIELDS 1 b; HGETEX h PXAT 1 FIELDS 1 c; HSETEX h PXAT 1 FIELDS 2 d 1 z 1; DEBUG RELOAD; \
    DEBUG SET-ACTIVE-EXPIRE 0; HPEXPIRE h 5 FIELDS 7 e f g h i j k; DEBUG SLEEP 0.02; HSET h e 1 y 1; HINCRBY h f 1; \
    HSETNX h g 1; HSETEX h KEEPTTL FIELDS 1 h 1; HSETEX h EX 9000 FIELDS 1 i 1";

fn counts_after(client: &mut Client, line: &str) -> (Vec<String>, u64) {
    assert!(!say(client, line).is_error(), "{line}");
    let row = info(client, "keyspace", "db0");
    let columns = row.split(',').filter(|column| !column.starts_with("avg_ttl")).map(String::from);
    (columns.collect(), count(client, "stats", "expired_fields"))
}

with_peers!(fields_with_a_ttl_are_counted: valkey);
fn fields_with_a_ttl_are_counted(peer: &Program) {
    for entries in ["512", "0"] {
        let servers = [Program::subject(), peer.clone()]
            .map(|it| server(it, 2, &[("hash-max-listpack-entries", entries)]));
        let [mut ours, mut theirs] = servers.each_ref().map(|it| it.client());
        for line in STEPS.split("; ") {
            assert_eq!(counts_after(&mut ours, line), counts_after(&mut theirs, line), "{line}");
        }
        for client in [&mut ours, &mut theirs] {
            assert_eq!(counts_after(client, "CONFIG RESETSTAT").1, 0);
            say(client, "DEBUG SET-ACTIVE-EXPIRE 1").ok();
            wait::until(PATIENCE, || (count(client, "stats", "expired_fields") == 2).then_some(()))
                .expect("two fields expire");
        }
    }
}

#[track_caller]
fn await_pause(client: &mut Client, expected: [&str; 2]) {
    wait::until_ok(expected[0], PATIENCE, || {
        let found = ["paused_reason", "paused_actions"].map(|field| info(client, "clients", field));
        (found == expected).then_some(()).ok_or(format!("{found:?}"))
    });
}

with_peers!(a_pause_has_its_reason: valkey);
fn a_pause_has_its_reason(peer: &Program) {
    for program in [Program::subject(), peer.clone()] {
        let [primary, replica] = [(); 2].map(|()| server(program.clone(), 2, &[("shutdown-timeout", "900")]));
        let mut client = primary.client();
        follow(&mut replica.client(), primary.port());
        wait_in_sync(&mut client, &mut replica.client());
        say(&mut client, "SET k 1").ok();
        assert_eq!(say(&mut client, "WAIT 1 0").integer(), 1);
        process::freeze(replica.pid());
        say(&mut client, "SET k 2").ok();
        for (begin, reason, end) in [
            (&["CLIENT", "PAUSE", "900000", "WRITE"][..], "client_pause", "CLIENT UNPAUSE"),
            (&["FAILOVER"], "failover_in_progress", "FAILOVER ABORT"),
            (&["SHUTDOWN"], "shutdown_in_progress", "SHUTDOWN ABORT"),
        ] {
            let mut operator = primary.client();
            operator.send(begin).expect("sent");
            await_pause(&mut client, [reason, "write"]);
            say(&mut client, end).ok();
            await_pause(&mut client, ["none", "none"]);
        }
    }
}
