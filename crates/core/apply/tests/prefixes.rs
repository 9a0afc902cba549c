//! Readers of a replica see the stream up to the end of a command or transaction, whatever its cores wait for.

use crate::apply::rules;
use crate::harness::{Node, brief, key_among, key_of};
use apply::applier::{Applier, Step};
use node::{FromControl, ToControl, ToReplication};

/// Makes a hash whose DUMP takes dozens of turns.
fn fill(node: &mut Node, key: &str) {
    for first in (0..100_000).step_by(1000) {
        let fields: Vec<String> = (2 * first..2 * first + 2000).map(|word| format!("word:{word}")).collect();
        node.ask(0, &Vec::from_iter(["HSET", key].into_iter().chain(fields.iter().map(String::as_str))));
    }
}

/// Gives the first errand of a stream to its core, which has one turn.
fn begin(node: &mut Node, stream: &str) -> Applier {
    let mut applier = Applier::new(rules(node.cores.len() as u8), 0, 0);
    applier.handle_bytes(stream.as_bytes()).expect("well formed");
    let Some(Step::Run(core, errand)) = applier.poll_step() else { panic!("the window is due") };
    node.turn(core, |core| core.handle_control(FromControl::Run(Box::new(errand))));
    applier
}

/// Lets the node finish, and checks that this has applied so many bytes.
fn finish(node: &mut Node, mut applier: Applier, bytes: usize) {
    node.tick_until_settled();
    for (_, told) in std::mem::take(&mut node.told) {
        if let ToControl::Replication(ToReplication::Ran(ran)) = told {
            applier.handle_ran(ran).expect("well formed");
        }
    }
    assert_eq!((applier.processed(), &applier.problems().first), (bytes as u64, &None));
}

#[test]
fn a_window_with_a_busy_key_is_seen_whole_and_other_slots_are_served() {
    let (mut node, [huge, idle], version) =
        (Node::new(2), ["h", "i"].map(|it| key_of(1, it)), key_of(0, "v"));
    let (queue, reader, bystander) = (format!("{{{huge}}}q"), node.connect(1), node.connect(1));
    fill(&mut node, &huge);
    node.send(1, &[&[b"DUMP", huge.as_bytes()]]);
    let stream =
        format!("RENAME {huge} {queue}\r\nHSET {queue} new 1\r\nSET {idle} 1\r\nSET {version} 1\r\n");
    let applier = begin(&mut node, &stream);
    node.deliver_all();
    node.send(0, &[&[b"GET", version.as_bytes()]]);
    node.send(reader, &[&[b"HGET", queue.as_bytes(), b"new"]]);
    node.send(bystander, &[&[b"GET", idle.as_bytes()]]);
    let replies = [0, 1, reader, bystander].map(|client| brief(&node.replies(client)));
    assert_eq!(replies, ["$1 1", "", "", "$1 1"], "the DUMP is under way");
    finish(&mut node, applier, stream.len());
    assert_eq!(brief(&node.replies(reader)), "$1 1");
    assert_eq!(node.ask(0, &["HLEN", &queue]), ":100001\r\n");
}

#[test]
fn one_core_does_not_wait_in_the_middle_of_a_transaction() {
    let mut node = Node::new(1);
    let reader = node.connect(0);
    fill(&mut node, "huge");
    node.send(0, &[&[b"DUMP", b"huge"]]);
    let stream = "MULTI\r\nSET first 1\r\nHSET huge new 1\r\nEXEC\r\n";
    let applier = begin(&mut node, stream);
    node.send(reader, &[&[b"GET", b"first"], &[b"HGET", b"huge", b"new"]]);
    assert_eq!(node.text(reader), "$-1\r\n$-1\r\n");
    finish(&mut node, applier, stream.len());
}

#[test]
fn a_window_waits_for_a_migrate_of_a_replica_that_takes_writes() {
    let (mut node, [moved, other]) = (Node::new(2), [1, 0].map(|core| key_of(core, "k")));
    node.ask(0, &["SET", &moved, "own"]);
    node.ask(1, &["MIGRATE", "elsewhere", "1", &moved, "0", "1000"]);
    let shipment = node.take_shipment();
    let stream = format!("APPEND {moved} new\r\nSET {other} 1\r\n");
    let applier = begin(&mut node, &stream);
    node.deliver_all();
    node.arrive(shipment);
    finish(&mut node, applier, stream.len());
    assert_eq!([node.text(1), node.ask(0, &["GET", &moved])], ["+OK\r\n", "$3\r\nnew\r\n"]);
}

#[test]
fn a_blocked_reader_gets_all_of_a_transaction() {
    for cores in [1, 2] {
        let (mut node, [log, other]) =
            (Node::new(cores), [0, cores - 1].map(|core| key_among(cores, core, "k")));
        assert_eq!(node.ask(0, &["XREAD", "BLOCK", "0", "STREAMS", &log, "$"]), "");
        let stream = format!("MULTI\r\nXADD {log} 1-1 a 1\r\nDEL {other}x\r\nXADD {log} 2-1 a 2\r\nEXEC\r\n");
        let applier = begin(&mut node, &stream);
        finish(&mut node, applier, stream.len());
        assert!(node.text(0).contains("2-1"), "{cores} cores");
    }
}

#[test]
fn a_divided_command_counts_once() {
    let (mut node, [a, b]) = (Node::new(2), [0, 1].map(|core| key_of(core, "k")));
    let stream = format!("MSET {a} 1 {b} 2 {a} 3\r\nDEL {b} {a}x\r\n");
    let applier = begin(&mut node, &stream);
    finish(&mut node, applier, stream.len());
    let info = node.ask(0, &["INFO", "commandstats"]);
    assert!(info.contains("cmdstat_mset:calls=1,") && info.contains("cmdstat_del:calls=1,"), "{info}");
    assert_eq!(brief(node.ask(0, &["MGET", &a, &b]).as_bytes()), "*2 $1 3 $-1");
}
