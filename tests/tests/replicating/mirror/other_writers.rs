//! Applications switch to the target, although the tool has not finished. Their data must outlast it, and its next run.

use ringslot_tests::mirror::{MARKER, Mirror};
use ringslot_tests::process::{freeze, hang_up, interrupt, kill, terminate, thaw};
use ringslot_tests::program::Program;

use super::clusters::cluster_of;
use super::data::{await_equal, finish_equal};
use super::{by_psync_and_scan, pair, run, setup};

by_psync_and_scan!(
    a_second_run_keeps_what_was_written_after_the_switch,
    a_forgotten_run_deletes_no_new_key,
    a_key_that_is_newer_than_the_last_survey_is_kept
);

/// Ends the tool by a signal, at a time when it has been idle.
fn abort(mut mirror: Mirror, signal: fn(u32)) {
    mirror.await_state("following");
    signal(mirror.pid());
}

fn a_second_run_keeps_what_was_written_after_the_switch(flags: &[&str]) {
    let (source, target) = pair();
    run(&source, "DEBUG POPULATE 20");
    for (signal, standby, write) in [
        (hang_up as fn(u32), &[][..], "SET new 1"),
        (kill, &[], "SET key:1 newer"),
        (terminate, &["--standby"], "SELECT 3; EVAL redis.call('incr','new') 0"),
    ] {
        let start = |more: &[&str]| Mirror::between(&source, &target, &[flags, standby, more].concat());
        let mut mirror = start(&["--replace"]).following();
        await_equal(&mut mirror, &[&source], &[&target]);
        abort(mirror, signal);
        let digest = run(&target, &format!("{write}; DEBUG DIGEST"));
        start(&[]).fails_with(&["Other clients have written", "--replace", MARKER]);
        assert_eq!(run(&target, "DEBUG DIGEST"), digest, "{write}");
    }
}

#[test]
fn a_restart_of_the_target_does_not_hide_the_switch() {
    let (source, target) = pair();
    run(&source, "DEBUG POPULATE 20");
    abort(Mirror::between(&source, &target, &[]).following(), hang_up);
    run(&target, "MSET a 1 b 2 c 3; SAVE");
    let target = target.crash().start_again();
    for flags in [&[][..], &["--standby"]] {
        Mirror::between(&source, &target, flags).fails_with(&["Other clients have written"]);
    }
    run(&target, "DEL key:1 key:2 key:3; SAVE");
    let target = target.crash().start_again();
    Mirror::between(&source, &target, &[]).fails_with(&["cannot tell", "--replace"]);
    assert_eq!(run(&target, "EXISTS a b c").integer(), 3);
}

#[test]
fn a_write_to_any_shard_counts_and_a_read_does_not() {
    let (source, cluster) = (setup().start(), cluster_of(&Program::subject(), 2));
    let shards = cluster.primaries();
    let start = || Mirror::between(&source, shards[0], &[]);
    run(&source, "DEBUG POPULATE 20");
    for (shard, key) in [(shards[0], "b"), (shards[1], "a")] {
        abort(start().following(), kill);
        run(shard, &format!("GET {key}; KEYS *"));
        abort(start().following(), kill);
        run(shard, &format!("SET {key} 1"));
        start().fails_with(&["Other clients have written"]);
        finish_equal(Mirror::between(&source, shards[0], &["--replace"]).following(), &[&source], &shards);
        shards.iter().for_each(|shard| run(shard, "FLUSHALL").ok());
    }
}

fn a_forgotten_run_deletes_no_new_key(flags: &[&str]) {
    for deletion in ["FLUSHALL", "DEL key:1"] {
        forgotten_run(flags, deletion);
    }
}

fn forgotten_run(flags: &[&str], deletion: &str) {
    let (source, target) = pair();
    run(&source, "DEBUG POPULATE 20");
    let mut mirror = Mirror::between(&source, &target, flags).following();
    mirror.await_state("following");
    run(&target, "SET new 1");
    mirror.until("a warning", |mirror| {
        mirror.notes().contains("has not sent").then_some(()).ok_or(mirror.notes())
    });
    run(&source, deletion);
    interrupt(mirror.pid());
    mirror.fails_with(&["Other clients have written"]);
    Mirror::between(&source, &target, flags).fails_with(&["Other clients have written"]);
    assert_eq!(run(&target, "EXISTS new key:1").integer(), 2);
}

fn a_key_that_is_newer_than_the_last_survey_is_kept(flags: &[&str]) {
    for hides_the_write in [false, true] {
        let (source, target) = pair();
        run(&source, "DEBUG POPULATE 20");
        let mut mirror = Mirror::between(&source, &target, flags).following();
        mirror.await_state("following");
        if hides_the_write {
            freeze(mirror.pid());
            // More keys than the mirror can have written since its last survey.
            run(&target, "DEBUG POPULATE 1000 other");
        }
        run(&target, "SET new 1");
        if hides_the_write {
            run(&target, "CONFIG RESETSTAT");
            thaw(mirror.pid());
        }
        run(&source, "FLUSHALL");
        interrupt(mirror.pid());
        mirror.fails_with(&["Other clients have written"]);
        assert_eq!(run(&target, "EXISTS new").integer(), 1);
    }
}
