use super::*;
use crate::{Operation, SlotRanges};

const LIMITS: Limits = Limits {
    silence_ms: 60_000,
    pause_ms: 10_000,
    unsent_at_pause: 0,
    hard_bytes: 1 << 20,
    soft_bytes: 1 << 19,
    soft_ms: 500,
    uncompressed_bytes: None,
};
const WRITE: &[u8] = b"*2\r\n$4\r\nINCR\r\n$1\r\nk\r\n";

/// Carries out all outputs. Returns them, with the word of each step and the name of each other command.
fn outputs(export: &mut Export) -> String {
    let mut words = Vec::new();
    while let Some(output) = export.poll_output() {
        let Output::Send(bytes) = output else {
            words.push(format!("{output:?}"));
            continue;
        };
        let word = |args: resp::Args<'_>| {
            String::from_utf8_lossy(args.get(2 * usize::from(Step::is_one(args)))).into_owned()
        };
        for_each_command(&bytes, |args, _| words.push(word(args))).unwrap();
        export.handle_written(0, bytes.len());
    }
    words.join(" ")
}

/// Gives the export a step of the target, byte by byte.
fn hear(export: &mut Export, step: Step) {
    let mut bytes = Vec::new();
    step.write(&mut bytes);
    bytes.chunks(1).for_each(|byte| export.handle_bytes(0, byte));
}

/// What happens to an export that succeeds, and what it does then.
type Event = (fn(&mut Export), &'static str);
const COURSE: [Event; 12] = [
    (|export| export.handle_connected(0, Some(&Login::new(None, b"secret"))), "AUTH"),
    (|export| export.handle_bytes(0, b"+OK\r\n"), "ESTABLISH"),
    (|export| export.handle_bytes(0, b"+OK\r\n"), "ACK CAPA Snapshot"),
    (|export| export.handle_cut(0), ""),
    (|export| export.handle_writes(0, WRITE), ""),
    (|export| export.handle_snapshot_end(0), "SNAPSHOT-EOF INCR"),
    (|export| hear(export, Step::RequestPause), "StopMigrate"),
    (|export| export.handle_migrate_stopped(0), "Hold"),
    (|export| export.handle_writes(0, WRITE), "INCR"),
    (|export| export.handle_held(0), "PAUSED"),
    (|export| hear(export, Step::RequestFailover), "AskCluster"),
    (|export| export.handle_granted(0, 7), "CAPA FAILOVER-GRANTED"),
];
/// After so many events the cluster has been asked.
const ASKED: usize = 11;

fn after(events: usize) -> Export {
    let job = Job::new("a".repeat(40), Operation::Export, SlotRanges::default(), State::Connecting, 0);
    let mut export = Export::new(job, LIMITS);
    for (event, expected) in &COURSE[..events] {
        event(&mut export);
        assert_eq!(outputs(&mut export), *expected);
    }
    export
}

#[test]
fn a_job_holds_writes_until_the_cluster_has_decided() {
    let mut export = after(COURSE.len());
    export.handle_writes(0, WRITE);
    assert!(export.holds_writes() && outputs(&mut export).is_empty());
    export.handle_decision(3, Ok(()));
    assert!(!export.holds_writes() && outputs(&mut export) == "End");
    assert_eq!((export.job().state, export.job().write_pause_ms), (State::Success, 3));
}

#[test]
fn a_failure_ends_a_job_only_before_the_cluster_is_asked() {
    let failures: [fn(&mut Export); 4] = [
        |export| export.handle_closed(0),
        |export| export.cancel(0),
        |export| export.handle_tick(60_001, LIMITS),
        |export| export.handle_bytes(0, &[b'-'; LONGEST_MESSAGE + 1]),
    ];
    for (events, failure) in (0..=COURSE.len()).flat_map(|events| failures.map(|failure| (events, failure))) {
        let mut export = after(events);
        failure(&mut export);
        assert_eq!(outputs(&mut export) == "End", events < ASKED, "after {events} events");
        assert_eq!(export.holds_writes(), events >= ASKED);
    }
}

#[test]
fn a_job_tells_why_it_has_failed() {
    let cases: [(usize, Event); 5] = [
        (
            1,
            (
                |export| export.handle_bytes(0, b"-WRONGPASS no\r\n"),
                "Failed to AUTH to target node: -WRONGPASS",
            ),
        ),
        (
            2,
            (
                |export| export.handle_bytes(0, b"-ERR no\r\n"),
                "Received error during handshake to target: -ERR no",
            ),
        ),
        (4, (|export| export.handle_bytes(0, b"-ERR no\r\n"), "Unexpected message from target: -ERR no")),
        (6, (|export| hear(export, Step::RequestFailover), "Unexpected state machine transition")),
        (10, (|export| export.handle_tick(10_001, LIMITS), "Timed out before streaming completed")),
    ];
    for (events, (event, message)) in cases {
        let mut export = after(events);
        event(&mut export);
        assert_eq!((export.job().state, &*export.job().message), (State::Failed, message));
    }
}

#[test]
fn each_end_tells_the_other_why_it_gives_up() {
    let (mut export, mut told) = (after(4), Vec::new());
    export.cancel(0);
    Step::failure(CANCELLED).write(&mut told);
    assert_eq!(export.last_words(), told);

    let mut export = after(4);
    hear(&mut export, Step::failure("no room"));
    assert_eq!(export.job().message, "The target has ended the job: no room");
    assert!(export.last_words().is_empty());

    let mut export = after(ASKED);
    hear(&mut export, Step::failure("no room"));
    assert!(export.holds_writes());
    export.handle_decision(0, Err("Kept"));
    assert_eq!(export.job().message, "Kept: no room");
}

#[test]
fn unsent_writes_are_bounded_and_put_the_pause_off() {
    let writes = |bytes: usize| WRITE.repeat(bytes.div_ceil(WRITE.len()));
    let mut export = after(4);
    export.handle_writes(0, &writes(1 << 19));
    export.handle_tick(500, LIMITS);
    assert_eq!(export.job().state, State::Snapshotting);
    export.handle_tick(501, LIMITS);
    assert_eq!(export.job().state, State::Failed);

    let mut export = after(4);
    export.handle_writes(0, &writes(1 << 20));
    assert_eq!(export.job().state, State::Failed);

    let mut export = after(6);
    export.handle_writes(0, &writes(1 << 18));
    hear(&mut export, Step::RequestPause);
    export.handle_migrate_stopped(0);
    assert!(!export.holds_writes());
    assert!(outputs(&mut export).ends_with("INCR Hold"));
}
