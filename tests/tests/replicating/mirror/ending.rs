//! How signals end the tool, for a switch and for a standby.

use ringslot_tests::mirror::{MARKER, Mirror, url};
use ringslot_tests::process::{freeze, interrupt, terminate, thaw};
use ringslot_tests::replicas::{follow, wait_in_sync};
use ringslot_tests::values::args;
use std::time::{SystemTime, UNIX_EPOCH};

use super::data::await_equal;
use super::{pair, run, setup};

#[test]
fn a_signal_waits_for_the_last_write_and_a_second_one_does_not() {
    let (source, target) = pair();
    let mut mirror = Mirror::between(&source, &target, &[]).following();
    run(&source, "INCR n");
    await_equal(&mut mirror, &[&source], &[&target]);
    // The tool cannot catch up with a target that takes no writes.
    run(&target, "CLIENT PAUSE 600000 WRITE");
    run(&source, "INCR n");
    terminate(mirror.pid());
    (0..3).for_each(|_| mirror.await_state(""));
    interrupt(mirror.pid());
    assert_eq!(mirror.end().code, 1);
    assert_eq!(run(&target, &format!("CLIENT UNPAUSE; EXISTS {MARKER}")).integer(), 1);
}

#[test]
fn the_end_waits_for_writers_and_for_the_replicas_of_the_target() {
    let ((source, target), replica) = (pair(), setup().start());
    follow(&mut replica.client(), target.port());
    wait_in_sync(&mut target.client(), &mut replica.client());
    let mut mirror = Mirror::between(&source, &target, &[]).following();
    freeze(replica.pid());
    run(&source, "INCR busy");
    terminate(mirror.pid());
    for (command, reason) in [("INCR busy", "busy"), ("PING", "replica")] {
        mirror.until(reason, |mirror| {
            run(&source, command);
            mirror.progress().contains(reason).then_some(()).ok_or("other reasons".into())
        });
    }
    thaw(replica.pid());
    assert_eq!(mirror.end().code, 0);
    assert_eq!(run(&replica, "GET busy"), run(&source, "GET busy"));
}

#[test]
fn a_standby_belongs_to_its_source_until_the_marker_is_deleted() {
    let ((source, target), other) = (pair(), setup().start());
    run(&source, "INCR n");
    let start = |source| Mirror::between(source, &target, &["--standby"]);
    start(&source).following().finish();
    run(&other, "SET n other");
    start(&other).fails_with(&["--replace"]);
    run(&source, "INCR n");
    let mut mirror = start(&source).following();
    await_equal(&mut mirror, &[&source], &[&target]);
    run(&target, &format!("DEL {MARKER}; SET n own"));
    mirror.fails_with(&[MARKER]);
    start(&source).fails_with(&["--replace"]);
    assert_eq!(run(&target, "GET n").text(), "own");
}

#[test]
fn the_end_notices_a_write_that_causes_no_event() {
    let (source, target) = pair();
    run(&source, "CONFIG SET notify-keyspace-events El");
    let mirror = Mirror::between(&source, &target, &["--scan"]).following();
    run(&source, "RPUSH seen 1; INCR unseen");
    assert_eq!(mirror.finish().matches("The last comparison begins").count(), 2);
    assert_eq!(run(&target, "GET unseen").text(), "1");
}

#[test]
fn a_standby_waits_for_both_sides_after_a_reboot() {
    let (source, target) =
        (setup().start(), setup().with("appendonly", "yes").with("appendfsync", "always").start());
    let (program, from, to) = (source.program().clone(), url(&source), url(&target));
    let start = |flags| Mirror::start(&program, &from, &to, flags);
    run(&source, "DEBUG POPULATE 50");
    start(&["--standby"]).following().finish();
    run(&source, "DEL key:1; INCR n; SAVE");
    let (source, target) = (source.crash(), target.crash());
    // The kernel closes the sockets of an io_uring a moment after its process has ended, and resets what has connected meanwhile.
    start(&[]).fails_with(&["The source", "connect"]);
    let (mut mirror, mut stopped) = (start(&["--standby"]), start(&["--standby"]));
    stopped.await_state("waiting: The source");
    stopped.finish();
    let source = source.start_again();
    mirror.await_state("waiting: The target");
    let target = target.start_again();
    await_equal(&mut mirror, &[&source], &[&target]);
    Mirror::start(&program, &from.replace("//", "//managed:wrong@"), &to, &["--standby"])
        .fails_with(&["WRONGPASS"]);
}

#[test]
fn keys_that_expire_a_moment_apart_are_no_difference() {
    let (source, target) = pair();
    let now_ms = SystemTime::now().duration_since(UNIX_EPOCH).expect("a sane clock").as_millis();
    // In the next minute, some keys are always gone from the source, and about to go from the target.
    for (server, shift_ms) in [(&source, 0), (&target, 500)] {
        let set = |at: u128| args(&format!("SET page:{at} 1 PXAT {}", now_ms + at * 100 + shift_ms));
        server.client().pipeline(&(0..600).map(set).collect::<Vec<_>>());
    }
    let compare = || Mirror::between(&source, &target, &["--compare"]);
    let equal = compare().end();
    assert_eq!(equal.code, 0, "{}", equal.text);
    run(&target, "SET lasting 1 EX 3600");
    compare().fails_with(&["lasting"]);
}
