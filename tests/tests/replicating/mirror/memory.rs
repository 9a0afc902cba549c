//! Targets that have no more memory than the source needs, or less.

use ringslot_tests::mirror::{MARKER, Mirror};
use ringslot_tests::replicas::count;
use ringslot_tests::server::Server;
use ringslot_tests::values::args;

use super::data::finish_equal;
use super::{by_psync_and_scan, pair, run, setup};

by_psync_and_scan!(
    a_second_copy_makes_room_first,
    a_full_target_is_replaced,
    a_cache_may_evict_and_keeps_no_part_of_a_value,
);

/// Gives a server so many megabytes beyond what it uses.
fn limit(server: &Server, megabytes: i64) {
    let used = count(&mut server.client(), "memory", "used_memory");
    run(server, &format!("CONFIG SET maxmemory {}", used.saturating_add_signed(megabytes << 20)));
}

/// Runs a command for 600 keys. `#` stands for the number of a key, and `@` for 10 KB.
fn for_each_key(server: &Server, command: &str) {
    let command = |at: usize| args(&command.replace('#', &at.to_string()).replace('@', &"x".repeat(10_000)));
    let replies = server.client().pipeline(&(0..600).map(command).collect::<Vec<_>>());
    assert!(replies.iter().all(|reply| !reply.is_error()));
}

fn a_second_copy_makes_room_first(flags: &[&str]) {
    // Old keys give way to new ones. Then the values of one database shrink and those of the other grow, in either order.
    let (source, target) = (setup().start(), setup().start());
    let start = || Mirror::between(&source, &target, flags).following();
    for_each_key(&source, "SET old:# @");
    drop(start());
    limit(&target, 3);
    for_each_key(&source, "RENAME old:# new:#");
    for_each_key(&source, "COPY new:# new:# DB 1");
    for_each_key(&source, "SET new:# small");
    for _ in 0..2 {
        drop(start());
        run(&source, "SWAPDB 0 1");
    }
    finish_equal(start(), &[&source], &[&target]);
}

#[test]
fn a_sample_for_an_evicted_series_makes_no_further_keys() {
    let (source, target) = (setup().start(), setup().with("ts-compaction-policy", "max:1s:0s").start());
    run(&source, "TS.ADD load 1 1");
    let mut mirror = Mirror::between(&source, &target, &["--allow-evictions"]).following();
    run(&target, "DEL load");
    run(&source, "TS.ADD load 2 2");
    mirror.until("the series is back", |_| {
        let samples = target.client().call(&args("TS.RANGE load - +"));
        (samples == run(&source, "TS.RANGE load - +")).then_some(()).ok_or(format!("{samples:?}"))
    });
    assert_eq!(run(&target, "KEYS load*").items().len(), 1);
}

fn a_full_target_is_replaced(flags: &[&str]) {
    let (source, target) = pair();
    run(&source, "DEBUG POPULATE 400");
    for_each_key(&target, "SET old:# @");
    limit(&target, -2);
    assert!(target.client().call(&["SET", "more", "1"]).is_error());
    let start = || Mirror::between(&source, &target, &[flags, &["--replace"]].concat());
    finish_equal(start().following(), &[&source], &[&target]);
    // What cannot fit still ends the tool.
    run(&source, "DEBUG POPULATE 1200 large 10000");
    start().fails_with(&["OOM"]);
}

fn a_cache_may_evict_and_keeps_no_part_of_a_value(flags: &[&str]) {
    let (source, target) = (setup().start(), setup().with("maxmemory-policy", "allkeys-random").start());
    let start = |more: &[&str]| Mirror::between(&source, &target, &[flags, more].concat());
    for_each_key(&source, "HSET cart:# large @");
    limit(&target, 4);
    let mirror = start(&["--allow-evictions"]).following();
    for_each_key(&source, "HSET cart:# small 1");
    assert!(mirror.finish().contains("evicted"));
    let keys = run(&target, "KEYS *");
    assert!((1..600).contains(&keys.items().len()), "{} keys", keys.items().len());
    assert_eq!(run(&target, &format!("EXISTS {MARKER}")).integer(), 0);
    let lengths = target
        .client()
        .pipeline(&keys.items().iter().map(|key| args(&format!("HLEN {}", key.text()))).collect::<Vec<_>>());
    assert!(lengths.iter().all(|length| matches!(length.integer(), 0 | 2)), "{lengths:?}");
    let compare = |more: &[&str]| Mirror::between(&source, &target, &[&["--compare"], more].concat());
    compare(&[]).fails_with(&["is missing"]);
    let evicted = compare(&["--allow-evictions"]).end();
    assert!(evicted.code == 0 && evicted.text.contains("missing"), "{}", evicted.text);
}
