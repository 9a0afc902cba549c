//! Tests the way from Redis Stack. The peers have no modules, so DEBUG REPLICATE sends what RedisJSON 2.8.3 sends, and the files
//! have values as RedisBloom 2.8.2 stores them.

use ringslot_tests::client::Client;
use ringslot_tests::program::Program;
use ringslot_tests::replicas::{count, follow, server, wait_in_sync};
use ringslot_tests::reply::encode;
use ringslot_tests::server::Setup;
use ringslot_tests::{wait, with_peers};
use std::fs;
use std::time::Duration;

const CART: [&str; 5] = [
    r#"JSON.SET cart $ {"tea":1}"#,
    "PEXPIREAT cart 4102444800000",
    "JSON.DEL cart $.tea",
    "JSON.SET cart $.milk 2",
    "json.forget cart .milk",
];

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

fn replicate(primary: &mut Client, line: &str) {
    primary.call(&words(&format!("DEBUG REPLICATE {line}"))).ok();
}

#[track_caller]
fn check_cart(client: &mut Client) {
    assert_eq!(client.call(&["JSON.GET", "cart"]).text(), "{}");
    assert_eq!(client.call(&["EXPIRETIME", "cart"]).integer(), 4_102_444_800);
}

/// Returns a snapshot of Redis 7.2 that has these entries and no checksum.
fn snapshot(entries: &[u8]) -> Vec<u8> {
    [b"REDIS0011\xfa\x09redis-ver\x067.2.11", entries, b"\xff", &[0; 8]].concat()
}

with_peers!(an_emptied_document_stays_in_the_replica_its_aof_and_its_replicas: redis_7, valkey);
fn an_emptied_document_stays_in_the_replica_its_aof_and_its_replicas(theirs: &Program) {
    let (primary, last) = (server(theirs.clone(), 1, &[]), server(Program::subject(), 1, &[]));
    let replica = server(Program::subject(), 2, &[("appendonly", "yes")]);
    let (mut writer, mut client) = (primary.client(), replica.client());
    follow(&mut client, primary.port());
    wait_in_sync(&mut writer, &mut client);
    follow(&mut last.client(), replica.port());
    wait_in_sync(&mut client, &mut last.client());
    let is_rewritten = || (count(&mut client, "persistence", "aof_rewrite_in_progress") == 0).then_some(());
    wait::until(Duration::from_secs(60), is_rewritten).expect("the AOF is written");
    CART.iter().for_each(|line| replicate(&mut writer, line));
    for node in [&replica, &last] {
        wait_in_sync(&mut writer, &mut node.client());
        check_cart(&mut node.client());
    }
    check_cart(&mut replica.stop().start_again().client());
}

with_peers!(a_path_that_redis_reads_otherwise_stops_the_replica: redis_7, redis_8);
fn a_path_that_redis_reads_otherwise_stops_the_replica(theirs: &Program) {
    let telling = [("hide-user-data-from-log", "no")];
    let (primary, replica) = (server(theirs.clone(), 1, &[]), server(Program::subject(), 1, &telling));
    follow(&mut replica.client(), primary.port());
    wait_in_sync(&mut primary.client(), &mut replica.client());
    for line in ["JSON.SET list $ [1,2]", "JSON.SET list $[-3] 0"] {
        replicate(&mut primary.client(), line);
    }
    replica.await_log("another effect in RedisJSON, so it is not applied' for the key 'list'");
}

#[test]
fn an_emptied_document_stays_in_the_aof_of_redis_stack() {
    let stopped = Setup::subject(1).start().crash().with("appendonly", "yes");
    let directory = stopped.dir().join("appendonlydir");
    fs::create_dir(&directory).expect("our own directory");
    let (base, increment) = ("appendonly.aof.1.base.rdb", "appendonly.aof.1.incr.aof");
    let manifest = format!("file {base} seq 1 type b\nfile {increment} seq 1 type i\n").into_bytes();
    let commands = CART.map(|line| encode(&words(line))).concat();
    for (name, bytes) in [(base, snapshot(b"")), (increment, commands), ("appendonly.aof.manifest", manifest)]
    {
        fs::write(directory.join(name), bytes).expect("our own file");
    }
    check_cart(&mut stopped.start_again().client());
}

#[test]
fn a_refused_sketch_is_named_and_a_cuckoo_filter_can_be_left_out() {
    let bloom = &b"\x81\x30\x16\xe5\xa2\x89\xbe\xf8\x04"[..];
    let cuckoo = b"\x81\x30\x16\xe5\xa2\x89\x82\x14\x04";
    let stopped = Setup::subject(2).start().crash();
    for (id, fields, what) in [
        (bloom, &b"\x02\x00\x02\x01\x02\x01\x02\x02"[..], "is a Bloom filter that has unknown options"),
        (bloom, b"\x02\x00", "is damaged"),
        (cuckoo, b"\x02\x01", "is a Cuckoo filter that Redis wrote"),
    ] {
        let entries = [b"\x00\x01a\x01v\xfe\x03\x07\x04seen", id, fields, b"\x00"].concat();
        fs::write(stopped.dir().join("dump.rdb"), snapshot(&entries)).expect("our own file");
        let refusal = stopped.refusal();
        assert!(refusal.contains(&format!("the key '*redacted*' in database 3 {what}")), "{refusal}");
    }
    let node = stopped.with("rdb-unknown-types", "skip").start_again();
    assert_eq!(node.client().call(&["GET", "a"]).text(), "v");
}
