//! Time series where they need more than one key: labels and rules across cores and shards, and the values of Redis.

use ringslot_tests::client::Client;
use ringslot_tests::nodes::{self, join_halves};
use ringslot_tests::replicas::{follow, info, wait_in_sync};
use ringslot_tests::reply::Value;
use ringslot_tests::server::Setup;
use ringslot_tests::values::args;
use ringslot_tests::wait;
use std::time::Duration;

const PAIRS: usize = 12;

pub(super) fn call(client: &mut Client, line: &str) -> Value {
    client.call(&args(line))
}

/// Returns the texts and numbers of a reply, with brackets around each list.
pub(super) fn flat(value: &Value) -> String {
    match value {
        Value::Integer(number) => number.to_string(),
        Value::Array(items) => format!("[{}]", Vec::from_iter(items.iter().map(flat)).join(" ")),
        other => other.text(),
    }
}

#[track_caller]
pub(super) fn check(client: &mut Client, line: &str, expected: &str) {
    assert_eq!(flat(&call(client, line)), expected, "{line}");
}

fn on_all_cores() -> Setup {
    Setup::subject(4).with("min-active-cores", "all").with("repl-diskless-sync-delay", "0")
}

/// Makes sources with a rule each. Most destinations are on another core.
fn make_pairs(client: &mut Client) {
    for pair in 0..PAIRS {
        call(client, &format!("TS.CREATE raw:{pair} LABELS kind raw")).ok();
        call(client, &format!("TS.CREATE sum:{pair} LABELS kind sum")).ok();
        call(client, &format!("TS.CREATERULE raw:{pair} sum:{pair} AGGREGATION sum 10")).ok();
    }
}

#[test]
fn labels_follow_every_change_of_a_key() {
    let server = on_all_cores().start();
    let mut client = server.client();
    for (change, keys) in [
        ("TS.ADD a 1 1 LABELS room x floor 1", "[a]"),
        ("COPY a b", "[a b]"),
        ("EXPIRE a 1000", "[a b]"),
        ("RENAME a c", "[b c]"),
        ("TS.ALTER b LABELS room y", "[c]"),
        ("TS.ALTER b LABELS room x", "[b c]"),
        ("DEBUG RELOAD", "[b c]"),
        ("SET c text", "[b]"),
        ("MOVE b 1", "[]"),
        ("SWAPDB 0 1", "[b]"),
        ("PEXPIREAT b 1", "[]"),
        ("TS.CREATE b LABELS room x", "[b]"),
        ("FLUSHDB", "[]"),
    ] {
        assert!(!call(&mut client, change).is_error(), "{change}");
        check(&mut client, "TS.QUERYINDEX room=(x,z)", keys);
        let in_script = client.call(&["EVAL", "return redis.call('TS.QUERYINDEX', 'room=x')", "0"]);
        assert_eq!(flat(&in_script), keys, "{change}");
    }
}

/// A command that runs with borrowed slots has not all keys, even while another command has closed its core.
#[test]
fn clients_that_close_buckets_side_by_side_lose_none() {
    const ROUNDS: usize = 150;
    let server = on_all_cores().start();
    make_pairs(&mut server.client());
    std::thread::scope(|scope| {
        for pair in 0..PAIRS / 2 {
            let mut client = server.client();
            scope.spawn(move || {
                let other = PAIRS - 1 - pair;
                for time in (0..=ROUNDS).map(|round| 10 * round) {
                    let line = format!("TS.MADD raw:{pair} {time} 1 raw:{other} {time} 1");
                    check(&mut client, &line, &format!("[{time} {time}]"));
                }
            });
        }
    });
    let mut client = server.client();
    for pair in 0..PAIRS {
        assert_eq!(
            call(&mut client, &format!("TS.RANGE sum:{pair} - +")).items().len(),
            ROUNDS,
            "pair {pair}"
        );
    }
}

#[test]
fn a_replica_applies_compactions_while_its_cores_park_and_wake() {
    let primary = Setup::subject(1).with("repl-diskless-sync-delay", "0").start();
    let replica = Setup::subject(4).with("min-active-cores", "1").with("random-active-cores", "yes").start();
    let (mut client, mut copy) = (primary.client(), replica.client());
    make_pairs(&mut client);
    follow(&mut copy, primary.port());
    wait_in_sync(&mut client, &mut copy);
    for time in 0..1000 {
        let adds = (0..=time % PAIRS).map(|pair| args(&format!("TS.ADD raw:{pair} {} 1", 3 * time)));
        client.pipeline(&Vec::from_iter([args("MULTI")].into_iter().chain(adds).chain([args("EXEC")])));
    }
    wait_in_sync(&mut client, &mut copy);
    assert_eq!(call(&mut copy, "DEBUG DIGEST"), call(&mut client, "DEBUG DIGEST"));
}

#[test]
fn a_closed_bucket_is_there_for_the_next_command_in_every_way_to_send_it() {
    let primary = on_all_cores().with("appendonly", "yes").start();
    let replica = on_all_cores().with("ts-compaction-policy", "max:1s:0s").start();
    let (mut client, mut copy) = (primary.client(), replica.client());
    make_pairs(&mut client);
    follow(&mut copy, primary.port());
    for round in 0..40 {
        for pair in 0..PAIRS {
            let (source, get) = (format!("raw:{pair}"), args(&format!("TS.GET sum:{pair}")));
            let (time, value) = ((10 * round).to_string(), round.to_string());
            let add = args(&format!("TS.ADD {source} {time} {value}"));
            let script =
                "redis.call('TS.ADD', KEYS[1], ARGV[1], ARGV[2]) return redis.call('TS.GET', ARGV[3])";
            let last = match (round + pair) % 4 {
                0 => client.pipeline(&[add, get])[1].clone(),
                1 => client.pipeline(&[args("MULTI"), add, get, args("EXEC")])[3].items()[1].clone(),
                2 => client.call(&["EVAL", script, "1", &source, &time, &value, &format!("sum:{pair}")]),
                _ => client.pipeline(&[args(&format!("TS.MADD none 1 1 {source} {time} {value}")), get])[1]
                    .clone(),
            };
            let expected =
                round.checked_sub(1).map_or("[]".into(), |before| format!("[{} {before}]", 10 * before));
            assert_eq!(flat(&last), expected, "round {round} of pair {pair}");
        }
        if round % 10 == 5 {
            call(&mut client, "BGREWRITEAOF");
        }
    }
    check(&mut client, "TS.GET sum:3 LATEST", "[390 39]");
    check(
        &mut client,
        "TS.MRANGE 380 + LATEST FILTER kind=sum GROUPBY kind REDUCE sum",
        "[[kind=sum [] [[380 456] [390 468]]]]",
    );
    call(&mut client, "TS.DELETERULE raw:0 sum:0").ok();
    call(&mut client, "TS.CREATERULE raw:0 sum:0 AGGREGATION twa 100").ok();
    call(
        &mut client,
        "TS.MADD raw:0 500 1e308 raw:0 510 1e308 raw:0 520 -1e308 raw:0 530 -1e308 raw:0 600 1",
    );
    check(&mut client, "TS.GET sum:0", "[500 NaN]");
    wait_in_sync(&mut client, &mut copy);
    let digest = call(&mut client, "DEBUG DIGEST");
    assert_eq!(call(&mut copy, "DEBUG DIGEST"), digest, "the replica");
    assert_eq!(call(&mut primary.crash().start_again().client(), "DEBUG DIGEST"), digest, "the AOF");
}

#[test]
fn a_snapshot_has_the_destinations_as_they_were_when_it_began() {
    let server = on_all_cores().with("save", "").start();
    let mut client = server.client();
    make_pairs(&mut client);
    call(&mut client, "DEBUG POPULATE 20000").ok();
    let add = |time| Vec::from_iter((0..PAIRS).map(|pair| args(&format!("TS.ADD raw:{pair} {time} 1"))));
    client.pipeline(&add(0));
    client.pipeline(&[vec![args("BGSAVE")], add(10)].concat());
    wait::until_ok("the snapshot", Duration::from_secs(60), || {
        Some(())
            .filter(|()| info(&mut client, "persistence", "rdb_bgsave_in_progress") == "0")
            .ok_or("it runs".to_owned())
    });
    let server = server.crash().start_again();
    let mut client = server.client();
    for pair in 0..PAIRS {
        // The snapshot may begin a moment after its command is answered.
        let has_closed = flat(&call(&mut client, &format!("TS.GET raw:{pair}"))) == "[10 1]";
        check(&mut client, &format!("TS.GET sum:{pair}"), if has_closed { "[0 1]" } else { "[]" });
    }
}

#[test]
fn a_query_has_the_series_of_all_shards() {
    let servers = [(); 2].map(|()| Setup::subject(2).cluster().start());
    join_halves(&servers[0], &servers[1]);
    let mut clients = servers.each_ref().map(|server| server.client());
    for (key, labels) in
        [("{a}", "room x"), ("{a}sum", "room y"), ("{b}", "room x"), ("{b}2", "room z floor 1")]
    {
        let replies =
            clients.each_mut().map(|client| call(client, &format!("TS.ADD {key} 5 2 LABELS all 1 {labels}")));
        assert_eq!(replies.iter().filter(|reply| reply.is_error()).count(), 1);
    }
    assert!(call(&mut clients[1], "TS.CREATERULE {a} {b} AGGREGATION sum 10").text().contains("CROSSSLOT"));
    call(&mut clients[1], "TS.CREATERULE {a} {a}sum AGGREGATION sum 10").ok();
    call(&mut clients[1], "TS.ADD {a} 17 3");
    for client in &mut clients {
        check(client, "TS.QUERYINDEX all=1 floor=", "[{a} {a}sum {b}]");
        check(client, "TS.QUERYLABELS VALUES room", "[x y z]");
        check(
            client,
            "TS.MGET LATEST SELECTED_LABELS room FILTER room=(y,z)",
            "[[{a}sum [[room y]] [10 3]] [{b}2 [[room z]] [5 2]]]",
        );
        check(
            client,
            "TS.MREVRANGE - + AGGREGATION min,max 10 COUNT 1 FILTER room=x",
            "[[{a} [] [[10 3 3]]] [{b} [] [[0 2 2]]]]",
        );
        let group = "[[room=x [[room x] [__reducer__ sum] [__source__ {a},{b}]] [[5 4] [17 3]]]]";
        check(client, "TS.MRANGE - + WITHLABELS FILTER room=x GROUPBY room REDUCE sum", group);
    }
    call(&mut clients[0], "ACL SETUSER one on nopass -@all (+ts.mget ~*) (+ts.mrange ~{b}*)").ok();
    call(&mut clients[0], "ACL SETUSER app on nopass ~{b}* +@all").ok();
    call(&mut clients[0], "AUTH one any").ok();
    let replies = clients[0].pipeline(&[args("TS.MGET FILTER room=x"), args("TS.MRANGE - + FILTER room=x")]);
    assert!(matches!(replies[0], Value::Array(_)) && replies[1].text().starts_with("NOPERM"), "{replies:?}");
    call(&mut clients[0], "AUTH app any").ok();
    check(&mut clients[0], "TS.QUERYINDEX room=z", "[{b}2]");
    assert!(call(&mut clients[0], "TS.MGET FILTER room=x").text().starts_with("NOPERM"));
}

#[test]
fn a_rule_shows_no_series_to_a_user_that_may_only_write_it() {
    let server = Setup::subject(2).start();
    let mut client = server.client();
    for line in ["TS.CREATE secret", "TS.CREATE mine", "ACL SETUSER app on nopass %W~secret ~mine +@all"] {
        call(&mut client, line).ok();
    }
    call(&mut client, "AUTH app any").ok();
    let refusal = call(&mut client, "TS.CREATERULE secret mine AGGREGATION max 10").text();
    assert!(refusal.starts_with("NOPERM"), "{refusal}");
    call(&mut client, "TS.CREATERULE mine secret AGGREGATION max 10").ok();
    let Value::Bulk(payload) = call(&mut client, "DUMP mine") else { panic!("no payload") };
    let restore = [&b"RESTORE"[..], b"mine", b"0", &payload, b"REPLACE"];
    client.call(&restore).ok();
    call(&mut client, "ACL SETUSER app resetkeys %W~*").ok();
    assert!(client.call(&restore).text().starts_with("NOPERM A series with compaction rules"));
    call(&mut client, "TS.DELETERULE mine secret").ok();
}

#[test]
fn info_counts_the_series_with_a_rule_into_another_slot() {
    let server = Setup::subject(2).with("enable-debug-command", "yes").start();
    let mut client = server.client();
    for key in ["a", "{a}:sum", "b", "c", "d", "e"] {
        call(&mut client, &format!("TS.CREATE {key}")).ok();
    }
    for (line, count) in [
        ("TS.CREATERULE a {a}:sum AGGREGATION sum 10", 0),
        ("TS.CREATERULE a b AGGREGATION sum 10", 1),
        ("TS.CREATERULE a c AGGREGATION sum 10", 1),
        ("TS.CREATERULE d e AGGREGATION sum 10", 2),
        ("TS.ALTER a LABELS some label", 2),
        ("TS.ALTER a LABELS other label", 2),
        ("COPY a copy", 2),
        ("DEBUG RELOAD", 2),
        ("TS.DELETERULE a b", 2),
        ("TS.DELETERULE a c", 1),
        ("SET d text", 0),
        ("TS.CREATERULE a b AGGREGATION sum 10", 1),
        ("SWAPDB 0 1", 1),
        ("FLUSHALL", 0),
    ] {
        assert!(!call(&mut client, line).is_error(), "{line}");
        let info = call(&mut client, "INFO sharding").text();
        assert!(info.contains(&format!("cross_slot_series:{count}\r\n")), "{line}: {info}");
    }
}

#[test]
fn a_destination_that_moves_to_another_shard_has_all_buckets() {
    let [first, second] =
        [(); 2].map(|()| Setup::subject(2).cluster().with("cluster-allow-cross-slot", "yes").start());
    nodes::own_all_slots(&first);
    let (mut client, mut other) = (first.client(), second.client());
    call(&mut client, &format!("CLUSTER MEET 127.0.0.1 {}", second.port())).ok();
    wait::until_ok("the meeting", Duration::from_secs(60), || nodes::agree(&[&first, &second]));
    make_pairs(&mut client);
    let (slot, id) = (call(&mut client, "CLUSTER KEYSLOT sum:0").integer(), nodes::my_id(&mut other));
    call(&mut client, "TS.ADD raw:0 0 1");
    call(&mut client, &format!("CLUSTER MIGRATESLOTS SLOTSRANGE {slot} {slot} NODE {id}")).ok();
    let closed = (1..).take_while(|n| !call(&mut client, &format!("TS.ADD raw:0 {n}0 1")).is_error()).count();
    assert_eq!(call(&mut other, "TS.RANGE sum:0 - +").items().len(), closed);
    let line = format!("TS.ADD raw:0 {}0 1", closed + 1);
    assert!(call(&mut client, &line).text().contains("same hash tag"));
    call(&mut client, "TS.DELETERULE raw:0 raw:0").ok();
    check(&mut client, &line, &format!("{}0", closed + 1));
}

#[test]
fn a_first_sample_counts_once_while_the_slots_of_its_policy_move() {
    let setup =
        || Setup::subject(2).cluster().with("cluster-allow-cross-slot", "yes").with("appendonly", "yes");
    let (source, target) = (setup().with("ts-compaction-policy", "avg:1M:0m").start(), setup().start());
    nodes::own_all_slots(&source);
    let (mut client, mut other) = (source.client(), target.client());
    call(&mut client, &format!("CLUSTER MEET 127.0.0.1 {}", target.port())).ok();
    wait::until_ok("the meeting", Duration::from_secs(60), || nodes::agree(&[&source, &target]));
    call(&mut client, "DEBUG POPULATE 200000").ok();
    call(&mut client, &format!("CLUSTER MIGRATESLOTS SLOTSRANGE 0 8191 NODE {}", nodes::my_id(&mut other)))
        .ok();
    let is_made = |n: &usize| !call(&mut client, &format!("TS.INCRBY k{n} 5 TIMESTAMP 1")).is_error();
    let made = (0..).take_while(is_made).count();
    wait::until_ok("the move", Duration::from_secs(60), || nodes::agree(&[&source, &target]));
    let source = source.stop().start_again();
    wait::until_ok("the restart", Duration::from_secs(60), || nodes::agree(&[&source, &target]));
    let mut clients = [source.client(), other];
    for n in 0..made {
        let replies = clients.each_mut().map(|client| call(client, &format!("TS.GET k{n}")));
        assert_eq!(
            replies.iter().find(|reply| !reply.is_error()).map(flat).as_deref(),
            Some("[1 5]"),
            "k{n}"
        );
    }
}

#[test]
fn a_read_waits_for_enough_samples_or_for_its_timeout() {
    let server = on_all_cores().start();
    let (mut reader, mut writer) = (server.client(), server.client());
    call(&mut writer, "TS.ADD k 1 1");
    let block = |reader: &mut Client, writer: &mut Client, line: &str| {
        reader.send(&args(line)).expect("the server listens");
        wait::until_ok("the wait", Duration::from_secs(60), || {
            Some(())
                .filter(|()| info(writer, "clients", "blocked_clients") == "1")
                .ok_or("nobody waits".to_owned())
        });
    };
    block(&mut reader, &mut writer, "TS.READ k $ BLOCK 0 2");
    writer.pipeline(&[args("TS.ADD k 2 5"), args("TS.ADD k 3 6")]);
    assert_eq!(flat(&reader.try_read().expect("a reply")), "[[2 5] [3 6]]");
    check(&mut reader, "TS.READ k + BLOCK 20 5", "[[3 6]]");
    block(&mut reader, &mut writer, "TS.READ k 4 BLOCK 0 1");
    call(&mut writer, "DEL k");
    assert_eq!(flat(&reader.try_read().expect("a reply")), "[]");
}

#[test]
fn latest_has_every_open_bucket_while_cores_park_and_wake() {
    const RULES: usize = 200;
    let server = Setup::subject(8).start();
    let (mut client, mut operator) = (server.client(), server.client());
    for rule in 0..RULES {
        call(&mut client, &format!("TS.CREATE s{rule}")).ok();
        call(&mut client, &format!("TS.CREATE d{rule} LABELS kind sum")).ok();
        call(&mut client, &format!("TS.CREATERULE s{rule} d{rule} AGGREGATION count 2")).ok();
        call(&mut client, &format!("TS.ADD s{rule} 0 1"));
    }
    std::thread::scope(|threads| {
        let changes = threads.spawn(|| {
            for cores in (0..150).map(|round| 1 + round * 5 % 8) {
                call(&mut operator, &format!("DEBUG ACTIVE-CORES {cores}")).ok();
                std::thread::sleep(Duration::from_millis(15));
            }
        });
        while !changes.is_finished() {
            let found = call(&mut client, "TS.MGET LATEST FILTER kind=sum");
            assert_eq!(found.items().iter().filter(|row| flat(&row.items()[2]) == "[0 1]").count(), RULES);
        }
    });
}
