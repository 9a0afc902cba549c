//! JSON documents and sketches as types of the node: in files, on replicas, under `maxmemory`, and with the lines of their modules.

use ringslot_tests::client::Client;
use ringslot_tests::random::Random;
use ringslot_tests::replicas::{follow, wait_in_sync};
use ringslot_tests::reply::Value;
use ringslot_tests::server::Setup;
use ringslot_tests::values::args;
use std::collections::BTreeSet;

fn call(client: &mut Client, line: &str) -> Value {
    client.call(&args(line))
}

/// Runs random commands, and returns the names of those that have succeeded.
fn use_types(client: &mut Client, random: &mut Random, count: usize) -> BTreeSet<String> {
    let commands: Vec<Vec<String>> = (0..count)
        .map(|at| workloads::of_further_types(["a:", "b:"][at % 2], &mut |bound| random.next_u64() % bound))
        .collect();
    let replies = client.pipeline(&commands);
    commands
        .into_iter()
        .zip(replies)
        .filter(|(_, reply)| !reply.is_error())
        .map(|(command, _)| command[0].clone())
        .collect()
}

#[test]
fn every_copy_is_equal_and_goes_on_alike() {
    for format in ["rdb", "native"] {
        let setup = Setup::subject(4).with("repl-diskless-sync-delay", "0").with("snapshot-format", format);
        let primary = setup.with("appendonly", "yes").start();
        // What the replica would choose must not count.
        let replica = Setup::subject(3).with("bf-initial-size", "7").with("cf-bucket-size", "4").start();
        let (mut client, mut copy, mut random) = (primary.client(), replica.client(), Random::new(7));
        let used = use_types(&mut client, &mut random, 3000);
        assert!(used.len() > 50, "{used:?}");
        follow(&mut copy, primary.port());
        wait_in_sync(&mut client, &mut copy);
        call(&mut client, "BGREWRITEAOF");
        use_types(&mut client, &mut random, 3000);
        wait_in_sync(&mut client, &mut copy);
        let digest = call(&mut client, "DEBUG DIGEST");
        assert_eq!(call(&mut copy, "DEBUG DIGEST"), digest, "the replica");

        let primary = primary.crash().start_again();
        let mut client = primary.client();
        assert_eq!(call(&mut client, "DEBUG DIGEST"), digest, "the AOF");
        call(&mut client, "DEBUG RELOAD").ok();
        assert_eq!(call(&mut client, "DEBUG DIGEST"), digest, "{format}");
        for key in call(&mut client, "KEYS *").items() {
            let (payload, expiry) =
                (client.call(&[b"DUMP", key.bytes()]), client.call(&[b"PEXPIRETIME", key.bytes()]));
            let expiry = expiry.integer().max(0).to_string();
            client
                .call(&[b"RESTORE", key.bytes(), expiry.as_bytes(), payload.bytes(), b"ABSTTL", b"REPLACE"])
                .ok();
        }
        assert_eq!(call(&mut client, "DEBUG DIGEST"), digest, "DUMP and RESTORE");
    }
}

#[test]
fn each_type_has_its_name_its_memory_and_a_view() {
    let server = Setup::subject(2).start();
    let mut client = server.client();
    for (make, name) in [
        (r#"JSON.SET k $ {"a":1}"#, "ReJSON-RL"),
        ("ARSET k 7 a", "array"),
        ("BF.ADD k a", "MBbloom--"),
        ("CF.ADD k a", "MBbloomCF"),
        ("CMS.INITBYDIM k 10 2", "CMSk-TYPE"),
        ("TOPK.RESERVE k 3", "TopK-TYPE"),
        ("TDIGEST.CREATE k", "TDIS-TYPE"),
    ] {
        assert!(!call(&mut client, make).is_error());
        assert_eq!(call(&mut client, "TYPE k").text(), name);
        assert_eq!(
            call(&mut client, &format!("SCAN 0 COUNT 100000 TYPE {name}")).items()[1].items().len(),
            1
        );
        assert!(call(&mut client, "GET k").text().contains("WRONGTYPE"));
        assert!(call(&mut client, "MEMORY USAGE k").integer() > 16);
        assert!(
            !call(&mut client, "BROWSE VALUE 0 k").items()[1].items()[0].items()[0].bytes().is_empty(),
            "{name}"
        );
        assert_eq!(call(&mut client, "DEL k").integer(), 1);
    }
}

#[test]
fn a_reservation_beyond_maxmemory_is_refused_and_evicts_nothing() {
    let server = Setup::subject(2).with("maxmemory", "30mb").with("maxmemory-policy", "allkeys-lru").start();
    let mut client = server.client();
    call(&mut client, "SET stays 1").ok();
    for line in [
        "BF.RESERVE k 0.01 100000000",
        "CF.RESERVE k 100000000",
        "CMS.INITBYDIM k 5000000 5",
        "TOPK.RESERVE k 5 2000000 5 0.9",
    ] {
        assert!(call(&mut client, line).text().contains("OOM"), "{line}");
    }
    assert_eq!(call(&mut client, "DBSIZE").integer(), 1);
    // So is a value that a path multiplies.
    let (zeros, value) = (format!("[{}0]", "0,".repeat(300)), format!("\"{}\"", "v".repeat(200_000)));
    call(&mut client, &format!("JSON.SET d $ {zeros}")).ok();
    for line in [format!("JSON.SET d $[*] {value}"), format!("JSON.MSET d $[0] 1 d $[*] {value}")] {
        assert!(call(&mut client, &line).text().contains("OOM"));
        assert_eq!(call(&mut client, "JSON.GET d").text(), zeros);
    }
    // Smaller ones take the place of each other.
    for number in 0..40 {
        call(&mut client, &format!("BF.RESERVE k{number} 0.01 2000000")).ok();
    }
    assert!(call(&mut client, "DBSIZE").integer() < 20);
}

#[test]
fn the_lines_of_modules_are_taken_and_written_back() {
    let setup = Setup::subject(1)
        .with("loadmodule", "/usr/local/lib/redis/modules/rejson.so")
        .with("loadmodule", "/usr/local/lib/redis/modules/redisbloom.so")
        .with("bf-initial-size", "500")
        .with("json.max-path-limit", "128")
        .with("ts-num-threads", "3");
    let server = setup.in_config_file().start();
    server.await_log("'ts-num-threads' is a module's directive that has no effect here");
    let mut client = server.client();
    call(&mut client, "ACL SETUSER app on nopass ~* +@all -@bloom -@search -@timeseries -@array").ok();
    call(&mut client, "CONFIG REWRITE").ok();

    let server = server.stop().start_again();
    let mut client = server.client();
    assert_eq!(call(&mut client, "BF.ADD filter a").integer(), 1);
    assert_eq!(call(&mut client, "BF.INFO filter CAPACITY").items()[0].integer(), 500);
    call(&mut client, "AUTH app any").ok();
    call(&mut client, "JSON.SET document $ 1").ok();
    assert!(call(&mut client, "BF.ADD filter b").text().contains("NOPERM"));
}

/// Files like these are on the disks of users: version 3 of the native snapshot, and RDB with our own names and an index.
#[test]
fn stored_files_are_read_as_ever() {
    let files: [&[u8]; 2] = [
        include_bytes!("../../../crates/files/native-snapshot/tests/data/version_3.ringslot"),
        include_bytes!("../../../crates/files/rdb/tests/data/extensions.rdb"),
    ];
    for file in files {
        let stopped = Setup::subject(3).start().stop();
        std::fs::write(stopped.dir().join("dump.rdb"), file).expect("the folder is ours");
        let server = stopped.start_again();
        let mut client = server.client();
        for (line, expected) in [
            ("BF.EXISTS bloom ada", 1),
            ("BF.EXISTS bloom bob", 0),
            ("BF.EXISTS fixed ada", 1),
            ("CF.COUNT cuckoo ada", 2),
            ("VCARD vectors", 2),
        ] {
            assert_eq!(call(&mut client, line).integer(), expected, "{line}");
        }
        assert_eq!(call(&mut client, "JSON.GET doc:1").text(), r#"{"tag":"red","n":[1,2.5,null]}"#);
        assert_eq!(call(&mut client, "CMS.QUERY counts ada").items()[0].integer(), 7);
        assert_eq!(call(&mut client, "TOPK.LIST top").items()[0].text(), "bob");
        assert_eq!(call(&mut client, "TDIGEST.MAX digest").text(), "9");
        assert_eq!(call(&mut client, "VSIM vectors VALUES 2 0.1 1 COUNT 1").items()[0].text(), "north");
        assert_eq!(call(&mut client, "FT.SEARCH docs @tag:{red} NOCONTENT").items()[1].text(), "doc:1");
    }
}
