//! What the tool refuses, what stops it, and what `--compare` finds.

use ringslot_tests::mirror::{MARKER, Mirror};
use ringslot_tests::process::{freeze, thaw};
use ringslot_tests::program::Program;
use ringslot_tests::replicas::{count, follow, wait_in_sync};
use ringslot_tests::server::Server;

use super::clusters::cluster_of;
use super::data::finish_equal;
use super::writer::Writer;
use super::{by_psync_and_scan, load_library, pair, run, setup};

by_psync_and_scan!(
    other_keys_at_the_target_need_replace,
    a_source_that_comes_back_empty_needs_allow_empty,
    the_source_is_not_changed,
    a_full_target_stops_the_tool,
    a_key_that_the_target_refuses_is_named,
);

fn changes(server: &Server) -> u64 {
    count(&mut server.client(), "persistence", "rdb_changes_since_last_save")
}

fn other_keys_at_the_target_need_replace(flags: &[&str]) {
    let (source, target) = pair();
    run(&source, "DEBUG POPULATE 20");
    run(&target, "SELECT 7; SET other 1");
    Mirror::between(&source, &target, flags).fails_with(&["--replace"]);
    assert_eq!(changes(&target), 1);
    run(&target, "RPUSH key:1 other");
    let mirror = Mirror::between(&source, &target, &[flags, &["--replace"]].concat());
    finish_equal(mirror.following(), &[&source], &[&target]);
    // After the switch, the target has the writes of the applications.
    Mirror::between(&source, &target, flags).fails_with(&["--replace"]);
}

fn a_source_that_comes_back_empty_needs_allow_empty(flags: &[&str]) {
    let (source, target) = pair();
    run(&source, "DEBUG POPULATE 500; FT.CREATE books PREFIX 1 book: SCHEMA a TAG");
    load_library(&source, "shop", 1);
    let mirror = Mirror::between(&source, &target, flags).following();
    let source = source.crash().start_again();
    run(&source, "SET first 1");
    mirror.fails_with(&["--allow-empty"]);
    Mirror::between(&source, &target, flags).fails_with(&["--allow-empty"]);
    assert_eq!(run(&target, "FCALL shop 0; FT.INFO books; KEYS key:*").items().len(), 500);
    let mirror = Mirror::between(&source, &target, &[flags, &["--allow-empty"]].concat());
    finish_equal(mirror.following(), &[&source], &[&target]);
}

fn the_source_is_not_changed(flags: &[&str]) {
    let (source, target) = (setup().with("notify-keyspace-events", "").start(), setup().start());
    run(&source, "MSET a 1 b 2; PFADD visitors a");
    let state = || {
        (changes(&source), run(&source, "CONFIG GET notify-keyspace-events"), run(&source, "DEBUG DIGEST"))
    };
    let before = state();
    let mirror = Mirror::between(&source, &target, flags).following();
    assert_eq!(mirror.notes().contains("notify-keyspace-events"), !flags.is_empty());
    finish_equal(mirror, &[&source], &[&target]);
    assert_eq!(state(), before);
}

fn a_full_target_stops_the_tool(flags: &[&str]) {
    let source = setup().start();
    run(&source, "DEBUG POPULATE 800 key 10000");
    for (policy, reason) in [("allkeys-lru", "evict"), ("noeviction", "OOM")] {
        let target = setup().with("maxmemory-policy", policy).start();
        let limit = count(&mut target.client(), "memory", "used_memory") + (4 << 20);
        run(&target, &format!("CONFIG SET maxmemory {limit}"));
        Mirror::between(&source, &target, flags).fails_with(&[reason]);
    }
}

fn a_key_that_the_target_refuses_is_named(flags: &[&str]) {
    let (source, target) = pair();
    run(&target, &format!("ACL SETUSER default resetkeys ~{MARKER} ~open:*"));
    run(&source, "SET open:1 1");
    let mirror = Mirror::between(&source, &target, flags).following();
    run(&source, "SET closed:1 1");
    mirror.fails_with(&["closed:1", "NOPERM"]);
    Mirror::between(&source, &target, flags).fails_with(&["closed:1", "NOPERM"]);
}

#[test]
fn a_database_that_the_target_lacks_stops_the_tool() {
    let (source, target) = (setup().start(), setup().with("databases", "2").start());
    let mirror = Mirror::between(&source, &target, &[]).following();
    run(&source, "SELECT 9; SET stray 1");
    mirror.fails_with(&["database 9"]);
    Mirror::between(&source, &target, &["--scan"]).fails_with(&["database 9"]);
    assert_eq!(run(&target, "EXISTS stray").integer(), 0);
}

#[test]
fn a_side_is_not_mirrored_onto_itself() {
    let (node, cluster) = (setup().start(), cluster_of(&Program::subject(), 2));
    for sides in [vec![&node, &node], cluster.primaries()] {
        run(sides[0], "SET b 1");
        Mirror::between(sides[0], sides[1], &["--replace"]).fails_with(&["same"]);
        assert_eq!(run(sides[0], "GET b").text(), "1");
    }
}

#[test]
fn one_direction_runs_at_a_time_and_the_later_tool_takes_over() {
    let (source, target) = pair();
    let mut writer = Writer::fill(&[&source]);
    let first = Mirror::between(&source, &target, &[]).following();
    Mirror::between(&target, &source, &["--replace"]).fails_with(&[MARKER]);
    let second = writer.during(|| {
        let second = Mirror::between(&source, &target, &[]);
        first.fails_with(&["mirror"]);
        second.following()
    });
    finish_equal(second, &[&source], &[&target]);
}

#[test]
fn a_comparison_names_each_kind_of_difference_and_writes_nothing() {
    const DATA: &str = "FLUSHALL; MSET text a lasting 1; RPUSH list a b; HSET cart a 1 b 2; SADD set 3 1 2; ZADD scores 1 a; \
        XADD jobs 1 a 1; XGROUP CREATE jobs g 0; XREADGROUP GROUP g c STREAMS jobs >; JSON.SET note $ [1]; BF.ADD seen a";
    let source = setup().start();
    let target = setup().with("hash-max-listpack-entries", "0").with("set-max-intset-entries", "0").start();
    let compare = || Mirror::between(&source, &target, &["--compare"]);
    run(&source, DATA);
    for (change, name) in [
        ("SET text b", "text"),
        ("DEL lasting", "lasting"),
        ("SELECT 3; SET surplus 1", "surplus"),
        ("EXPIRE lasting 3600", "lasting"),
        ("LMOVE list list LEFT RIGHT", "list"),
        ("HEXPIRE cart 3600 FIELDS 1 a", "cart"),
        ("ZADD scores 2 a", "scores"),
        ("XACK jobs g 1", "jobs"),
        ("JSON.SET note $[0] 2", "note"),
        ("BF.ADD seen b", "seen"),
        ("FT.CREATE books SCHEMA a TAG", "books"),
    ] {
        run(&target, &format!("{DATA}; {change}"));
        let before = [&source, &target].map(changes);
        compare().fails_with(&[name]);
        assert_eq!([&source, &target].map(changes), before, "{change}");
    }
    run(&target, DATA);
    let equal = compare().end();
    assert_eq!(equal.code, 0, "{}", equal.text);
    load_library(&source, "shop", 1);
    compare().fails_with(&["shop"]);
}

#[test]
fn a_source_that_was_emptied_as_a_replica_needs_allow_empty() {
    let ((source, target), empty) = (pair(), setup().start());
    run(&source, "DEBUG POPULATE 50");
    let mirror = Mirror::between(&source, &target, &[]).following();
    follow(&mut source.client(), empty.port());
    wait_in_sync(&mut empty.client(), &mut source.client());
    run(&source, "REPLICAOF NO ONE");
    mirror.fails_with(&["--allow-empty"]);
    assert_eq!(run(&target, "KEYS key:*").items().len(), 50);
}

#[test]
fn a_target_that_comes_back_with_other_keys_is_left_alone() {
    let (source, target) = pair();
    let mirror = Mirror::between(&source, &target, &[]).following();
    freeze(mirror.pid());
    let target = target.crash().start_again();
    run(&target, "SET own 1");
    thaw(mirror.pid());
    mirror.fails_with(&[MARKER]);
    assert_eq!(run(&target, "GET own").text(), "1");
}

#[test]
fn queues_that_have_begun_anew_need_allow_empty() {
    for (appendonly, sign) in [("no", "without data"), ("yes", "smaller")] {
        let (source, target) = pair();
        run(&source, &format!("RPUSH jobs{}", " a-job-with-its-arguments".repeat(5000)));
        drop(Mirror::between(&source, &target, &[]).following());
        let source = source.crash().start_again();
        run(&source, &format!("CONFIG SET appendonly {appendonly}; RPUSH jobs first"));
        Mirror::between(&source, &target, &[]).fails_with(&[sign, "--allow-empty"]);
        assert_eq!(run(&target, "LLEN jobs").integer(), 5000);
    }
}

#[test]
fn what_a_lost_source_has_sent_still_reaches_the_target() {
    let (source, target) = pair();
    run(&source, "SET n 0");
    let mirror = Mirror::between(&source, &target, &[]).following();
    run(&target, "CLIENT PAUSE 600000 WRITE");
    run(&source, &(format!("SET long {}; INCR n; ", "x".repeat(100_000)).repeat(40) + "WAIT 1 0"));
    let _source = source.crash().start_again();
    run(&target, "CLIENT UNPAUSE");
    mirror.fails_with(&["--allow-empty"]);
    assert_eq!(run(&target, "GET n").text(), "40");
}
