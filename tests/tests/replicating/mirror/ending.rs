//! How signals end the tool, for a switch and for a standby.

use ringslot_tests::mirror::{Mirror, MARKER};
use ringslot_tests::process::{freeze, interrupt, terminate, thaw};
use ringslot_tests::replicas::{follow, wait_in_sync};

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
