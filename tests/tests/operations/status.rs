//! `ringslot status`. The crate `console` has the tests of the judgement.

use ringslot_tests::client::Client;
use ringslot_tests::nodes::AGREE;
use ringslot_tests::one_address::Shard;
use ringslot_tests::program::Program;
use ringslot_tests::replicas::{self, count};
use ringslot_tests::server::{free_port, Setup};
use ringslot_tests::tools::{self, Answer};
use ringslot_tests::{process, wait, with_peers};
use serde_json::{json, Value};

fn status(ports: &[u16], options: &[&str]) -> Answer {
    let seeds: Vec<String> = ports.iter().map(|port| format!("127.0.0.1:{port}")).collect();
    tools::run(&[&["status", "--cluster", &seeds.join(",")], options].concat())
}

/// Waits for this exit code with this text, and returns the JSON.
#[track_caller]
fn await_status(ports: &[u16], wanted: i32, part: &str) -> Value {
    wait::until_ok(part, 4 * AGREE, || {
        let Answer { code, text } = status(ports, &["--json", "--no-wait"]);
        (code == wanted && text.contains(part))
            .then(|| serde_json::from_str(&text).expect("JSON"))
            .ok_or(text)
    })
}

#[test]
fn the_exit_code_follows_a_cluster_down() {
    let Shard { mut servers, ports: plain } =
        Shard::start(&Setup::subject(1).with("cluster-node-timeout", "2000"), 3);
    let ports: Vec<u16> = servers.iter().rev().map(|server| server.port()).collect();
    servers[0].client().call(&["SET", "key", "value"]).ok();
    let found = await_status(&ports, 0, "\"lag_bytes\": 0");
    assert_eq!((&found["state"], &found["slots_served"]), (&json!("ok"), &json!(16384)));
    let column = |name: &str| json!([0, 1, 2].map(|row| &found["nodes"][row][name]));
    assert_eq!(column("role"), json!(["primary", "replica", "replica"]));
    assert_eq!((column("shard"), &column("keys")[0]), (json!([1, 1, 1]), &json!(1)));
    let page = include_str!("../../../docs/manual/status.md");
    for name in [&found, &found["nodes"][0]].iter().flat_map(|it| it.as_object().expect("an object").keys()) {
        assert!(page.contains(&format!("`{name}`")), "the manual lacks {name}");
    }
    await_status(&plain, 3, "hides the cluster");

    servers[1].client().call(&["CONFIG", "SET", "timeout", "777"]).ok();
    let Answer { code, text } = status(&ports, &[]);
    assert!(code == 1 && text.contains(&format!("\"777\" on 127.0.0.1:{}", ports[1])), "{text}");
    servers[1].client().call(&["CONFIG", "SET", "timeout", "0"]).ok();

    servers.remove(2).crash();
    let found = await_status(&ports, 1, "A node has failed");
    assert_eq!(found["problems"][0]["places"], json!([format!("127.0.0.1:{}", ports[0])]));
    servers.remove(1).crash();
    await_status(&ports, 2, "no majority");
    servers.remove(0).crash();
    assert_eq!(await_status(&ports, 3, "cannot connect")["state"], "unknown");
}

#[test]
fn a_state_that_may_pass_is_watched_until_it_is_a_problem() {
    let server = Setup::subject(1).start();
    let Answer { code, text } = status(&[server.port()], &[]);
    assert!(code == 0 && text.contains(&format!("127.0.0.1:{}  primary  online", server.port())), "{text}");
    server.client().call(&["REPLICAOF", "127.0.0.1", &free_port().to_string()]).ok();
    let Answer { code, text } = status(&[server.port()], &[]);
    assert!(code == 1 && text.contains("no link to its primary") && text.contains("masterauth"), "{text}");
}

#[test]
fn a_primary_that_takes_no_writes_is_critical() {
    let server = Setup::subject(1).start();
    for (cause, told, remedy) in [
        ("CONFIG SET min-replicas-to-write 5", "NOREPLICAS", "CONFIG SET min-replicas-to-write 0"),
        ("CLIENT PAUSE 600000 WRITE", "CLIENT UNPAUSE", "CLIENT UNPAUSE"),
        ("CONFIG SET maxmemory 1", "OOM", "CONFIG SET maxmemory 0"),
    ] {
        for (line, code, part) in [(cause, 2, told), (remedy, 0, "ok")] {
            server.client().call(&line.split(' ').collect::<Vec<_>>()).ok();
            await_status(&[server.port()], code, part);
        }
    }
}

#[test]
fn a_volatile_policy_is_critical_when_it_has_no_key_left_to_evict() {
    let server = Setup::subject(2).with("maxmemory", "4mb").with("maxmemory-policy", "allkeys-lru").start();
    let (mut client, mut random) = (server.client(), 1_u64);
    let mut write = |client: &mut Client| {
        let digits = (0..1000).map(|_| {
            random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            random.to_string()
        });
        let value: String = digits.collect();
        client.call(&["SET", &value[..30], &value])
    };
    (0..600).for_each(|_| write(&mut client).ok());
    await_status(&[server.port()], 0, "ok");
    for policy in ["volatile-lru", "volatile-lfu", "volatile-random", "volatile-ttl"] {
        client.call(&["CONFIG", "SET", "maxmemory-policy", policy]).ok();
        assert!((0..1000).any(|_| write(&mut client).is_error()), "{policy}");
        await_status(&[server.port()], 2, "only keys with a TTL");
    }
    client.call(&["CONFIG", "SET", "maxmemory-policy", "allkeys-lru"]).ok();
    await_status(&[server.port()], 0, "ok");
    client.call(&["CONFIG", "SET", "maxmemory", "1"]).ok();
    await_status(&[server.port()], 2, "OOM");
    client.call(&["CONFIG", "SET", "maxmemory-policy", "noeviction"]).ok();
    wait::until(AGREE, || (count(&mut client, "memory", "out_of_memory") == 1).then_some(()))
        .expect("INFO tells it");
}

#[test]
fn a_failed_snapshot_and_a_failover_that_waits_are_critical() {
    let [primary, replica] = [(); 2].map(|()| replicas::server(Program::subject(), 1, &[("save", "3600 1")]));
    let mut client = primary.client();
    let in_the_way = primary.dir().join("dump.rdb");
    std::fs::create_dir(&in_the_way).expect("our own directory");
    client.call(&["BGSAVE"]);
    await_status(&[primary.port()], 2, "The last snapshot has failed");
    assert!(client.call(&["SET", "k", "1"]).text().starts_with("MISCONF"));
    assert!(count(&mut client, "persistence", "rdb_saves_consecutive_failures") > 0);
    std::fs::remove_dir(&in_the_way).expect("our own directory");
    await_status(&[primary.port()], 0, "ok");
    assert_eq!(count(&mut client, "persistence", "rdb_saves_consecutive_failures"), 0);

    replicas::follow(&mut replica.client(), primary.port());
    replicas::wait_in_sync(&mut client, &mut replica.client());
    process::freeze(replica.pid());
    client.call(&["SET", "k", "1"]).ok();
    client.call(&["FAILOVER"]).ok();
    await_status(&[primary.port()], 2, "failover_in_progress");
    client.call(&["FAILOVER", "ABORT"]).ok();
    await_status(&[primary.port()], 0, "ok");
}

with_peers!(refusals_that_info_does_not_explain_are_critical: valkey, redis_8);
fn refusals_that_info_does_not_explain_are_critical(peer: &Program) {
    let [primary, replica] = [(); 2].map(|()| replicas::server(peer.clone(), 1, &[]));
    let (mut client, port) = (primary.client(), primary.port());
    replicas::follow(&mut replica.client(), port);
    replicas::wait_in_sync(&mut client, &mut replica.client());
    client.call(&["CONFIG", "SET", "min-replicas-to-write", "2"]).ok();
    assert!(client.call(&["SET", "k", "1"]).is_error());
    let asking = std::thread::spawn(move || status(&[port], &[]));
    wait::until(4 * AGREE, || {
        (client.call(&["SET", "k", "1"]).is_error() && asking.is_finished()).then_some(())
    });
    let Answer { code, text } = asking.join().expect("it has run");
    assert!(code == 2 && text.contains("NOREPLICAS"), "{text}");
    client.call(&["CONFIG", "SET", "min-replicas-to-write", "0"]).ok();
    assert_eq!(status(&[port], &[]).code, 0, "old errors do not count");
}

#[test]
fn a_node_that_refuses_or_is_frozen_has_an_unknown_state() {
    let server = Setup::subject(1).start();
    server.client().call(&["CONFIG", "SET", "requirepass", "secret"]).ok();
    await_status(&[server.port()], 3, "NOAUTH");
    process::freeze(server.pid());
    let Answer { code, text } = status(&[server.port()], &[]);
    process::thaw(server.pid());
    assert!(code == 3 && text.contains("has not answered"), "{text}");
}

#[test]
fn the_time_of_a_wait_is_shown_under_its_reason() {
    let server = Setup::subject(2).start();
    let (mut operator, mut writer) = (server.client(), server.client());
    operator.call(&["CLIENT", "PAUSE", "600000", "WRITE"]).ok();
    writer.send(&["SET", "key", "value"]).expect("the command is sent");
    // A wait counts while it lasts.
    wait::until_ok("the wait is shown", AGREE, || {
        let Answer { text, .. } = status(&[server.port()], &["--no-wait"]);
        text.contains(&format!("  - 127.0.0.1:{}: client_pause ", server.port())).then_some(()).ok_or(text)
    });
    operator.call(&["CLIENT", "UNPAUSE"]).ok();
    writer.try_read().expect("a reply").ok();
    let found = await_status(&[server.port()], 0, "client_pause");
    assert_eq!(found["nodes"][0]["waits"][0]["reason"], "client_pause");

    let (page, info) =
        (include_str!("../../../docs/manual/monitoring.md"), operator.call(&["INFO", "waits"]).text());
    let reasons: Vec<&str> =
        info.lines().filter_map(|line| line.strip_prefix("wait_")?.split(':').next()).collect();
    assert!(!reasons.is_empty() && reasons.iter().all(|it| page.contains(&format!("| `{it}` |"))), "{info}");
    operator.call(&["CONFIG", "RESETSTAT"]).ok();
    assert!(operator.call(&["INFO", "waits"]).text().contains("wait_client_pause:usec=0\r\n"));
}
