//! What arrives at the target, also after gaps and restarts.

use ringslot_tests::mirror::{DEADLINE, Mirror, url};
use ringslot_tests::process::{freeze, peak_resident_bytes, thaw};
use ringslot_tests::program::Program;
use ringslot_tests::proxy::Proxy;
use ringslot_tests::random::Random;
use ringslot_tests::replicas::{Stream, count, follow, wait_in_sync};
use ringslot_tests::server::Server;
use ringslot_tests::{wait, with_reference_and_peers};

use super::clusters::{cluster_of, move_atomically, move_by_keys};
use super::data::{await_equal, finish_equal};
use super::writer::Writer;
use super::{by_psync_and_scan, load_library, pair, run, setup, setup_of};

by_psync_and_scan!(
    all_types_arrive_in_all_databases,
    a_restart_of_the_tool_carries_deletions,
    cut_connections_apply_no_write_twice,
    a_side_that_restarts_with_older_data_is_copied_again,
    a_renewed_ttl_outlasts_a_lag,
    commands_over_several_slots_reach_a_cluster,
    slots_move_at_a_source_that_is_merged_into_one_node,
    a_value_above_the_longest_argument_arrives,
);

fn all_types_arrive_in_all_databases(flags: &[&str]) {
    const CREATE: &str = r#"JSON.SET @json $ {"n":1,"a":[]}; CMS.INITBYDIM @cms 20 3; TOPK.RESERVE @top 3; TDIGEST.CREATE @digest; TS.CREATE @raw; TS.CREATE @sums; TS.CREATERULE @raw @sums AGGREGATION sum 10"#;
    const CHANGE: &str = "JSON.NUMINCRBY @json $.n 1; JSON.ARRAPPEND @json $.a 1; CMS.INCRBY @cms # 1; TOPK.ADD @top #; \
        TDIGEST.ADD @digest #; BF.ADD @bloom #; CF.ADD @cuckoo #; VADD @vectors VALUES 2 1 # e#; ARRING @ring 2 # e#; \
        GEOADD @geo # # p#; TS.ADD @raw #0 # LABELS a b; \
        SELECT 3; INCR @n; COPY @n @copy# DB 4; SET @moved# 1; MOVE @moved# 5; INCR @\r\n\0ü";
    let (source, target) = pair();
    let write =
        |commands: &str, prefix, number| run(&source, &commands.replace('@', prefix).replace('#', number));
    write(&format!("{CREATE}; {CHANGE}"), "old:", "1");
    ["kept", "changed", "deleted"].iter().for_each(|name| load_library(&source, name, 1));
    let mirror = Writer::fill(&[&source]).during(|| Mirror::between(&source, &target, flags).following());
    write(CHANGE, "old:", "2");
    write(&format!("{CREATE}; {CHANGE}"), "new:", "3");
    ["changed", "added"].iter().for_each(|name| load_library(&source, name, 2));
    run(&source, "FUNCTION DELETE deleted");
    finish_equal(mirror, &[&source], &[&target]);
}

with_reference_and_peers!(a_node_of_another_server_is_source_and_target);
fn a_node_of_another_server_is_source_and_target(theirs: &Program) {
    let (first, ours, last) = (setup_of(theirs).start(), setup().start(), setup_of(theirs).start());
    let mirror = Writer::fill(&[&first]).during(|| Mirror::between(&first, &ours, &[]).following());
    finish_equal(mirror, &[&first], &[&ours]);
    let mirror =
        Writer::fill(&[&ours]).within(&last).during(|| Mirror::between(&ours, &last, &[]).following());
    finish_equal(mirror, &[&ours], &[&last]);
}

fn a_restart_of_the_tool_carries_deletions(flags: &[&str]) {
    let (source, target) = pair();
    run(&source, "DEBUG POPULATE 20; RPUSH list a; SET lasting 1 EX 3600; SELECT 2; SET alone 1");
    load_library(&source, "deleted", 1);
    drop(Mirror::between(&source, &target, flags).following());
    run(
        &source,
        "DEL key:1 key:2; SADD key:2 a; RPUSH list b; PERSIST lasting; FUNCTION FLUSH; SELECT 2; DEL alone",
    );
    let mut mirror = Mirror::between(&source, &target, flags);
    await_equal(&mut mirror, &[&source], &[&target]);
}

fn cut_connections_apply_no_write_twice(flags: &[&str]) {
    let (source, target) = pair();
    let proxies = [&source, &target].map(|server| Proxy::to(server.port()));
    let [from, to] = proxies.each_ref().map(|proxy| format!("redis://127.0.0.1:{}", proxy.port()));
    let mut writer = Writer::fill(&[&source]);
    let mut mirror = Mirror::start(source.program(), &from, &to, flags).following();
    // The target has applied the writes whose replies are cut off.
    for proxy in &proxies {
        writer.during(|| {
            proxy.cut_after_each(&[101, 20_003]);
            mirror.until("the cuts", |_| (proxy.cuts_to_come() == 0).then_some(()).ok_or(String::new()));
        });
        if flags.is_empty() {
            await_equal(&mut mirror, &[&source], &[&target]);
        }
    }
    finish_equal(mirror, &[&source], &[&target]);
}

fn a_side_that_restarts_with_older_data_is_copied_again(flags: &[&str]) {
    let mut sides = Vec::from(<[Server; 2]>::from(pair()));
    run(&sides[0], "DEBUG POPULATE 20");
    let mut mirror = Mirror::between(&sides[0], &sides[1], flags).following();
    for side in [0, 1] {
        run(&sides[side], "SAVE");
        run(&sides[0], "INCR n; DEL key:1");
        await_equal(&mut mirror, &[&sides[0]], &[&sides[1]]);
        let stopped = sides.remove(side).crash();
        mirror.await_state("waiting");
        sides.insert(side, stopped.start_again());
        await_equal(&mut mirror, &[&sides[0]], &[&sides[1]]);
    }
    finish_equal(mirror, &[&sides[0]], &[&sides[1]]);
}

fn a_renewed_ttl_outlasts_a_lag(flags: &[&str]) {
    let (source, target) = pair();
    let mut mirror = Mirror::between(&source, &target, flags).following();
    run(
        &source,
        "SET session 5 PX 2000; HSET cart a 5 b 5; HPEXPIRE cart 2000 FIELDS 1 a; SET clock 1 PX 2100; SET sent 1",
    );
    await_key(&mut mirror, &target, "sent");
    freeze(mirror.pid());
    run(&source, "INCR session; EXPIRE session 3600; HINCRBY cart a 1; HPERSIST cart FIELDS 1 a");
    wait::until(DEADLINE, || (run(&source, "EXISTS clock").integer() == 0).then_some(()))
        .expect("the key expires");
    thaw(mirror.pid());
    finish_equal(mirror, &[&source], &[&target]);
}

fn await_key(mirror: &mut Mirror, target: &Server, key: &str) {
    let mut client = target.client();
    mirror
        .until(key, |_| (client.call(&["EXISTS", key]).integer() == 1).then_some(()).ok_or("missing".into()));
}

fn commands_over_several_slots_reach_a_cluster(flags: &[&str]) {
    let (source, target) = (setup().start(), cluster_of(&Program::subject(), 2));
    let mut mirror = Mirror::between(&source, target.primaries()[0], flags).following();
    for commands in [
        "MSET a 1 b 2 c 3 d 4; DEL c d; MSETNX e 5 f 6; UNLINK e nothing",
        "MULTI; INCR a; INCR b; EXEC; EVAL redis.call('incr','a')redis.call('incr','b') 0",
        "RENAME a c; INCR c; COPY b d; INCR d; BITOP OR bits c d",
        "RPUSH wait 1 2 3; RPOPLPUSH wait active; LMOVE wait active LEFT LEFT; RPUSH active 4",
        "SADD s 1 2 3; SMOVE s t 1; SUNIONSTORE u s t; ZUNIONSTORE z 2 s u; ZINCRBY z 1 2; SORT u STORE sorted",
    ] {
        run(&source, commands);
        await_equal(&mut mirror, &[&source], &target.primaries());
    }
    finish_equal(mirror, &[&source], &target.primaries());
}

fn slots_move_at_a_source_that_is_merged_into_one_node(flags: &[&str]) {
    let (source, target) = (cluster_of(&Program::subject(), 2), setup().start());
    let mut writer = Writer::fill(&source.primaries());
    let mut mirror = Mirror::between(source.primaries()[0], &target, flags).following();
    writer.during(|| {
        move_by_keys(&source, 0, 1, || mirror.await_state(""));
        move_atomically(&source, 1, 0);
    });
    finish_equal(mirror, &source.primaries(), &[&target]);
}

fn a_value_above_the_longest_argument_arrives(flags: &[&str]) {
    let (source, target) =
        (setup().with("rdbcompression", "no").start(), setup().with("proto-max-bulk-len", "1mb").start());
    let mut random = Random::new(1);
    for field in 0..24 {
        let value: String = (0..4096).map(|_| random.next_u64().to_string()).collect();
        run(&source, &format!("HSET large {field} {value}"));
    }
    run(&source, "EXPIRE large 7200; HEXPIRE large 3600 FIELDS 1 7");
    finish_equal(Mirror::between(&source, &target, flags).following(), &[&source], &[&target]);
}

#[test]
fn a_short_gap_needs_no_second_copy_and_a_long_one_gets_it() {
    let (source, target) = (setup().with("repl-backlog-size", "64kb").start(), setup().start());
    run(&source, "DEBUG POPULATE 20");
    let mut mirror = Mirror::between(&source, &target, &[]).following();
    let flood = format!("SET flood {}; ", "x".repeat(100_000)).repeat(30);
    for (writes, full_syncs) in [("", 1), (&flood[..], 2)] {
        freeze(mirror.pid());
        run(
            &source,
            &format!("INCR n; CLIENT KILL TYPE replica; INCR n; DEL key:{full_syncs}; {writes}INCR n"),
        );
        thaw(mirror.pid());
        await_equal(&mut mirror, &[&source], &[&target]);
        assert_eq!(count(&mut source.client(), "stats", "sync_full"), full_syncs);
    }
}

#[test]
fn a_refused_psync_leads_to_scan_and_the_last_comparison_mends_what_has_no_event() {
    let (source, target) = pair();
    run(
        &source,
        "DEBUG POPULATE 20; XADD jobs 1 a 1; XGROUP CREATE jobs g 0; XREADGROUP GROUP g c STREAMS jobs >; SELECT 1; SET a 1",
    );
    let from = url(&source).replace("//", "//managed:secret@");
    let mut mirror = Mirror::start(source.program(), &from, &url(&target), &[]).following();
    assert!(mirror.notes().contains("SCAN"));
    run(&source, "INCR n; DEL key:1; RENAME key:2 other; EXPIRE key:3 3600");
    await_equal(&mut mirror, &[&source], &[&target]);
    run(&source, "XACK jobs g 1; SWAPDB 1 2");
    finish_equal(mirror, &[&source], &[&target]);
}

#[test]
fn a_transaction_stays_atomic_and_flushes_are_carried() {
    let (source, target) = pair();
    let mut stream = Stream::attach(target.port());
    let mut mirror = Mirror::between(&source, &target, &[]).following();
    run(&source, "MULTI; DECR a; INCR b; EXEC");
    await_key(&mut mirror, &target, "b");
    run(&source, "SET end 1");
    let commands =
        std::iter::repeat_with(|| stream.next_command()).take_while(|command| !command.contains(" end "));
    let commands = commands.collect::<Vec<_>>().join("; ");
    assert!(commands.contains("MULTI; DECR a; INCR b; EXEC"), "{commands}");
    for commands in ["SWAPDB 0 1; INCR a", "SELECT 1; FLUSHDB; INCR b", "FLUSHALL"] {
        run(&source, commands);
        await_equal(&mut mirror, &[&source], &[&target]);
    }
    finish_equal(mirror, &[&source], &[&target]);
}

#[test]
fn wait_counts_the_tool_only_with_all_replicas() {
    let ((source, target), replica) = (pair(), setup().start());
    let mut client = source.client();
    follow(&mut replica.client(), source.port());
    wait_in_sync(&mut client, &mut replica.client());
    let mut mirror = Mirror::between(&source, &target, &[]).following();
    freeze(replica.pid());
    client.call(&["SET", "a", "1"]).ok();
    await_key(&mut mirror, &target, "a");
    assert_eq!(client.call(&["WAIT", "1", "500"]).integer(), 0);
    thaw(replica.pid());
    assert_eq!(client.call(&["WAIT", "2", "0"]).integer(), 2);
}

#[test]
fn what_a_stalled_target_has_not_taken_waits_on_disk() {
    const MEGABYTES: u64 = 64;
    let (source, target) = pair();
    let mut mirror = Mirror::between(&source, &target, &[]).following();
    let (before, mut client, value) =
        (peak_resident_bytes(mirror.pid()), source.client(), "x".repeat(1 << 18));
    run(&target, "CLIENT PAUSE 600000 WRITE");
    for _ in 0..4 * MEGABYTES {
        client.pipeline(&[vec!["SET", "flood", &value], vec!["INCR", "n"]]);
    }
    assert_eq!(client.call(&["WAIT", "1", "0"]).integer(), 1);
    run(&target, "CLIENT UNPAUSE");
    run(&source, "DEL flood; SET end 1");
    await_key(&mut mirror, &target, "end");
    let growth = peak_resident_bytes(mirror.pid()).saturating_sub(before) >> 20;
    assert!(growth < MEGABYTES * 3 / 4, "{growth} MB");
    await_equal(&mut mirror, &[&source], &[&target]);
    assert_eq!(count(&mut client, "stats", "sync_full"), 1);
}

#[test]
fn a_failover_of_the_source_does_not_choose_the_tool() {
    let ((source, target), replica) = (pair(), setup().start());
    let mut mirror = Mirror::between(&source, &target, &[]).following();
    follow(&mut replica.client(), source.port());
    assert_eq!(run(&source, "SET a 1; WAIT 2 0").integer(), 2);
    mirror.await_state("following");
    run(&source, "FAILOVER");
    mirror.until("the replica is promoted", |_| {
        (run(&replica, "ROLE").items()[0].text() == "master").then_some(()).ok_or("still a replica".into())
    });
}

#[test]
fn a_flush_of_one_database_needs_no_dump_of_the_others() {
    let (source, target) = pair();
    run(&source, "DEBUG POPULATE 50; SELECT 5; MSET gone 1 n 7; ACL SETUSER default -dump");
    let mut mirror = Mirror::between(&source, &target, &[]).following();
    run(&source, "SELECT 5; MULTI; INCR n; FLUSHDB; INCR n; EXEC");
    await_equal(&mut mirror, &[&source], &[&target]);
    mirror.finish();
}
