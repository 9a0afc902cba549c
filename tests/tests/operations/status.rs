//! `ringslot status`. The crate `console` has the tests of the judgement.

use ringslot_tests::client::Client;
use ringslot_tests::cluster::Cluster;
use ringslot_tests::nodes::{self, AGREE};
use ringslot_tests::program::Program;
use ringslot_tests::replicas::{self, count};
use ringslot_tests::server::{Setup, free_port};
use ringslot_tests::tools::{self, Answer};
use ringslot_tests::{process, wait, with_peers};
use serde_json::{Value, json};

use crate::access::acl::say;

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
    let Cluster { mut servers, plain_ports: plain } =
        Cluster::one_address(&Setup::subject(1).with("cluster-node-timeout", "2000"), 3);
    let ports: Vec<u16> = servers.iter().rev().map(|server| server.port()).collect();
    servers[0].client().call(&["SET", "key", "value"]).ok();
    let found = await_status(&ports, 0, "\"lag_bytes\": 0");
    assert_eq!((&found["state"], &found["slots_served"]), (&json!("ok"), &json!(16384)));
    let column = |name: &str| json!([0, 1, 2].map(|row| &found["nodes"][row][name]));
    assert_eq!(column("role"), json!(["primary", "replica", "replica"]));
    assert_eq!((column("shard"), &column("keys")[0]), (json!([1, 1, 1]), &json!(1)));
    let page = include_str!("../../../docs/reference/metrics.md");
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
fn a_script_or_function_that_does_not_end_is_named_with_the_price_of_a_stop() {
    let library = "#!lua name=l\nredis.register_function('spin', function() while true do end end)";
    let setup = Setup::subject(2).with("busy-reply-threshold", "10");
    let (alone, shard) = (setup.clone().start(), Cluster::one_address(&setup, 2));
    let ports = [0, 1].map(|node| shard.servers[node].port());
    for (server, seeds) in [(&alone, &[alone.port()][..]), (&shard.servers[0], &ports[..])] {
        let (mut operator, mut caller) = (server.client(), server.client());
        assert_eq!(operator.call(&["FUNCTION", "LOAD", library]).text(), "l");
        for (call, kind) in [(["EVAL", "while true do end"], "SCRIPT"), (["FCALL", "spin"], "FUNCTION")] {
            caller.send(&[call[0], call[1], "1", "key"]).expect("sent");
            let found = await_status(seeds, 2, &format!("only call {kind} KILL"));
            assert!(found["problems"][0]["advice"].to_string().contains("loses all writes"), "{found}");
            operator.call(&[kind, "KILL"]).ok();
            assert!(caller.try_read().expect("a reply").is_error());
            await_status(seeds, 0, "ok");
        }
    }
}

#[test]
fn a_primary_that_refuses_new_clients_is_critical() {
    let shard = Cluster::one_address(&Setup::subject(1), 2);
    let (mut operator, ports) = (shard.servers[0].client(), [0, 1].map(|node| shard.servers[node].port()));
    operator.call(&["CONFIG", "SET", "maxclients", "32"]).ok();
    let mut clients: Vec<Client> = (0..32).map(|_| shard.plain_client(0)).collect();
    let is_refused = |client: &mut Client| client.try_call(&["PING"]).map_or(true, |reply| reply.is_error());
    assert!(clients.iter_mut().any(is_refused));
    await_status(&ports, 2, "at its plain port");
    operator.call(&["CONFIG", "SET", "maxclients", "1"]).ok();
    for seeds in [&ports[..], &ports[..1]] {
        await_status(seeds, 2, "ERR max number of clients");
    }
}

#[test]
fn a_node_that_holds_all_commands_is_critical() {
    let server = Setup::subject(1).start();
    server.client().call(&["CLIENT", "PAUSE", "600000", "ALL"]).ok();
    await_status(&[server.port()], 2, "CLIENT PAUSE ALL");
}

#[test]
fn sync_commit_that_holds_or_refuses_writes_is_critical() {
    let setup = Setup::subject(1).with("appendonly", "yes").with("sync-commit", "yes");
    let shard = Cluster::one_address(&setup.with("cluster-node-timeout", "600000"), 3);
    let (mut operator, ports) = (shard.servers[0].client(), [shard.servers[0].port()]);
    nodes::await_in_sync_set(&shard.servers[0], 3);
    operator.call(&["CONFIG", "SET", "min-sync-replicas", "3"]).ok();
    await_status(&ports, 2, "fewer in-sync replicas than min-sync-replicas");
    assert!(operator.call(&["INFO", "clients"]).text().contains("write_obstacle:NOREPLICAS"));
    operator.call(&["CONFIG", "SET", "min-sync-replicas", "0"]).ok();

    process::freeze(shard.servers[2].pid());
    let mut writer = shard.servers[0].client();
    wait::until(AGREE, || {
        operator.call(&["INFO", "clients"]).text().contains("write_obstacle:none").then_some(())
    });
    writer.send(&["SET", "key", "value"]).expect("sent");
    await_status(&ports, 2, "a replica that does not confirm them");
    process::thaw(shard.servers[2].pid());
    writer.try_read().expect("a reply").ok();
    await_status(&ports, 0, "ok");
}

#[test]
fn rules_between_slots_are_found_before_the_plain_port_goes() {
    let Cluster { mut servers, plain_ports: plain } =
        Cluster::one_address(&Setup::subject(2).with("appendonly", "yes"), 2);
    let (mut client, ports) = (Client::to_port(plain[0]), [0, 1].map(|node| servers[node].port()));
    for line in ["TS.CREATE load", "TS.CREATE load:avg", "TS.CREATERULE load load:avg AGGREGATION avg 10"] {
        say(&mut client, line).ok();
    }
    await_status(&ports, 0, "(1 series)");
    let _replica =
        servers.remove(1).stop().with("plain-port", "0").with("cluster-databases", "16").start_again();
    await_status(&ports, 1, "which this node does not allow");
    for line in [
        "TS.DELETERULE load load:avg",
        "RENAME load:avg {load}:avg",
        "TS.CREATERULE load {load}:avg AGGREGATION avg 10",
    ] {
        say(&mut client, line).ok();
    }
    wait::until_ok("no rule is left", AGREE, || {
        let Answer { text, .. } = status(&ports, &["--no-wait"]);
        (text.contains("16384 of 16384") && !text.contains("Compaction")).then_some(()).ok_or(text)
    });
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
        let line = format!(
            "last minute, clients have waited in sum:\n  - 127.0.0.1:{}: client_pause ",
            server.port()
        );
        text.contains(&line).then_some(()).ok_or(text)
    });
    operator.call(&["CLIENT", "UNPAUSE"]).ok();
    writer.try_read().expect("a reply").ok();
    let found = await_status(&[server.port()], 0, "client_pause");
    assert_eq!(found["nodes"][0]["waits"][0]["reason"], "client_pause");

    let (page, info) =
        (include_str!("../../../docs/reference/metrics.md"), operator.call(&["INFO", "waits"]).text());
    let reasons: Vec<&str> =
        info.lines().filter_map(|line| line.strip_prefix("wait_")?.split(':').next()).collect();
    assert!(!reasons.is_empty() && reasons.iter().all(|it| page.contains(&format!("| `{it}` |"))), "{info}");
    operator.call(&["CONFIG", "RESETSTAT"]).ok();
    assert!(
        operator.call(&["INFO", "waits"]).text().contains("wait_client_pause:usec=0,last_minute_usec=0\r\n")
    );
}

#[test]
fn nodes_that_disagree_on_the_shards_and_a_new_primary_without_slots_are_named() {
    let shard = Cluster::one_address(&Setup::subject(1).with("cluster-shards", "1"), 2);
    let ports = shard.ports();
    await_status(&ports, 0, "ok");
    assert!(say(&mut shard.servers[0].client(), "CONFIG SET cluster-shards 2").is_error());
    let new = Setup::subject(1).cluster().with("cluster-join", &format!("127.0.0.1:{}", ports[0]));
    let new = new.with("cluster-shards", "2").with("cluster-replicas", "1").start();
    let found = await_status(&ports, 1, "whose last migration has failed").to_string();
    for part in [
        "The nodes disagree on cluster-shards".into(),
        format!("127.0.0.1:{} with a plain port", ports[0]),
        format!("cluster-shards 2 (127.0.0.1:{})", new.port()),
        format!("127.0.0.1:{} (waits for slots from node", new.port()),
    ] {
        assert!(found.contains(&part), "{part}: {found}");
    }
}
