//! Streams that few primaries send: imports of slots, renamed commands, the commands of Valkey, and faults at awkward moments.

use crate::apply::{rules, work, write};
use crate::harness::{Node, key_of};
use apply::applier::{Applier, Step};
use commands::Product;
use node::{Errand, Ran};
use std::collections::VecDeque;
use std::sync::Arc;

fn stream(commands: &[&str]) -> Vec<u8> {
    let mut stream = Vec::new();
    commands.iter().for_each(|command| write(&mut stream, &command.split(' ').collect::<Vec<_>>()));
    stream
}

fn has_run(applier: &mut Applier, errand: &Errand) {
    applier.handle_ran(Ran { ticket: errand.ticket, ..Ran::default() }).expect("well formed");
}

/// Returns all steps for a stream. Its errands succeed without running.
fn steps(applier: &mut Applier, commands: &[&str]) -> Vec<Step> {
    applier.handle_bytes(&stream(commands)).expect("well formed");
    let next = || {
        let step = applier.poll_step()?;
        if let Step::Run(_, errand) = &step {
            has_run(applier, errand);
        }
        Some(step)
    };
    std::iter::from_fn(next).collect()
}

fn errands(applier: &mut Applier, commands: &[&str]) -> Vec<Errand> {
    let errand = |step| if let Step::Run(_, errand) = step { Some(errand) } else { None };
    steps(applier, commands).into_iter().filter_map(errand).collect()
}

fn names(errands: &[Errand]) -> Vec<String> {
    let commands =
        errands.iter().flat_map(|errand| (0..errand.commands.len()).map(|at| errand.commands.args(at)));
    commands.map(|args| String::from_utf8_lossy(args.get(0)).to_uppercase()).collect()
}

fn importer() -> Applier {
    Applier::of_import(rules(2), Arc::new([slot::slot_of(b"a")].into_iter().collect()), 100)
}

#[test]
fn an_import_takes_only_writes_to_its_slots_and_libraries() {
    let taken =
        ["PING", "SET a 1", "PUBLISH news x", "RENAME a {a}b", "FUNCTION LOAD x", "FUNCTION DELETE x"];
    let mut applier = importer();
    assert_eq!(names(&errands(&mut applier, &taken)), ["SET", "RENAME", "FUNCTION", "FUNCTION"]);
    assert_eq!(applier.stop(), None);
    for refused in
        ["SET b 1", "RENAME a b", "RENAME b a", "GET a", "FLUSHALL", "FUNCTION FLUSH", "EVAL x 1 a"]
    {
        let mut applier = importer();
        assert_eq!(names(&errands(&mut applier, &["INCR a", refused, "DECR a"])), ["INCR"], "{refused}");
        assert_eq!(
            applier.stop().map(|stop| stop.offset),
            Some(stream(&["INCR a"]).len() as u64),
            "{refused}"
        );
    }
}

#[test]
fn an_import_is_of_valkey_until_its_source_says_otherwise() {
    let commands =
        ["SET a 1", "CLUSTER SYNCSLOTS ACK", "SET a 2", "CLUSTER SYNCSLOTS CAPA ringslot", "SET a 3"];
    let products: Vec<_> = errands(&mut importer(), &commands).iter().map(|errand| errand.product).collect();
    assert_eq!(products, [Product::Valkey, Product::Valkey, Product::Ringslot]);
}

#[test]
fn an_import_runs_in_small_windows() {
    let command = format!("APPEND a {}", "x".repeat(10_000));
    let errands = errands(&mut importer(), &[command.as_str(); 100]);
    assert_eq!(names(&errands).len(), 100);
    assert!(errands.iter().all(|errand| errand.is_import && errand.commands.len() < 30));
}

#[test]
fn commands_for_the_control_plane_come_behind_the_writes_before_them() {
    let commands = ["SET a 1", "CLUSTER SYNCSLOTS PAUSED", "REPLCONF other x", "CLUSTER SETSLOT 5 STABLE"];
    let steps = steps(&mut Applier::new(rules(2), 0, 0), &commands);
    assert!(
        matches!(steps[..], [Step::Run(..), Step::Import(Some(migration::Step::Paused)), Step::SetSlot(_)]),
        "{steps:?}"
    );
    let echoes = errands(&mut Applier::new(rules(2), 0, 0), &["ECHO other"]);
    assert!(echoes.is_empty());
    let mut applier = Applier::new(rules(2), 0, 0);
    let mut note = Vec::new();
    write(&mut note, &["ECHO", "ringslot-1 loaded return 1"]);
    applier.handle_bytes(&note).expect("well formed");
    assert_eq!(names(&errands(&mut applier, &[])), ["ECHO"]);
}

#[test]
fn a_renamed_command_is_applied_under_both_of_its_names() {
    let mut renames = acl::Renames::default();
    for (from, to) in [("incr", "plus"), ("decr", "incr")] {
        renames.rename(from.as_bytes(), to.as_bytes(), commands::acl_catalog()).expect("a command");
    }
    let mut applier = Applier::of_stored(rules(1)).with_renames(&Arc::new(renames));
    assert_eq!(names(&errands(&mut applier, &["PLUS a", "INCR a", "DECR a"])), ["INCR", "INCR", "DECR"]);
}

#[test]
fn only_the_deletions_of_valkey_are_marked() {
    let commands = ["SET json.del json.del", "JSON.DEL j $.a", "json.forget j $.b"];
    let marked = ["SET json.del json.del", "jSoN.DEL j $.a", "jSoN.forget j $.b"];
    for (product, expected) in [(Product::Valkey, marked), (Product::Ringslot, commands)] {
        let mut applier = Applier::new(rules(1), 1000, 0).with_product(product);
        errands(&mut applier, &commands);
        // A command without a frame cannot be marked.
        let inline = b"JSON.DEL j\r\n".repeat(2);
        applier.handle_bytes(&inline).expect("well formed");
        let mut received = VecDeque::from([&stream(&commands)[..], &inline].concat());
        applier.mark_deletions(&mut received, 1000);
        assert_eq!(received, [&stream(&expected)[..], &inline].concat());
    }
}

#[test]
fn commands_with_keys_that_they_do_not_name_see_the_writes_of_other_cores() {
    let (list, weight, raw, sums) =
        (key_of(0, "list"), key_of(1, "weight"), key_of(0, "raw"), key_of(1, "sums"));
    let commands = [
        format!("RPUSH {list} x y"),
        format!("MSET {weight}x 2 {weight}y 1"),
        format!("SORT {list} BY {weight}* STORE {list}"),
        format!("TS.CREATE {raw}"),
        format!("TS.CREATE {sums}"),
        format!("TS.CREATERULE {raw} {sums} AGGREGATION sum 10"),
        "MULTI".into(),
        format!("TS.ADD {raw} 1 5"),
        format!("TS.ADD {raw} 11 7"),
        "EXEC".into(),
    ];
    let (mut node, mut applier) = (Node::new(2), Applier::new(rules(2), 0, 0));
    applier.handle_bytes(&stream(&commands.each_ref().map(String::as_str))).expect("well formed");
    work(&mut node, &mut applier, &mut Vec::new());
    assert_eq!((applier.problems().failed, applier.is_idle()), (0, true));
    assert_eq!(node.ask(0, &["LINDEX", &list, "0"]), "$1\r\ny\r\n");
    assert_eq!(node.ask(0, &["TS.GET", &sums]), "*2\r\n:0\r\n+5\r\n");
}

#[test]
fn a_transaction_with_samples_runs_alone_also_on_one_active_core() {
    let hint = Arc::new(state::facts::ActiveCores::default());
    hint.set(slot::Homes::with_active(2, 1));
    let mut applier = Applier::new(rules(2), 0, 0).with_active_cores(&hint);
    for (command, is_alone) in [("TS.ADD a 1 1", true), ("INCR a", false)] {
        let errands = errands(&mut applier, &["MULTI", command, "EXEC"]);
        assert_eq!(
            errands.iter().map(|errand| (errand.alone, errand.atomic)).collect::<Vec<_>>(),
            [(is_alone, !is_alone)]
        );
    }
}

#[test]
fn a_transaction_of_messages_and_a_read_of_two_cores_are_applied_whole() {
    let messages = ["MULTI", "PUBLISH a 1", "PUBLISH b 2", "EXEC"];
    assert_eq!(names(&errands(&mut Applier::new(rules(2), 0, 0), &messages)), ["PUBLISH"; 2]);
    let read = format!("TOUCH {} {}", key_of(0, "a"), key_of(1, "b"));
    assert_eq!(names(&errands(&mut Applier::of_stored(rules(2)), &[&read])), ["TOUCH"]);
}

#[test]
fn the_earliest_of_two_failures_ends_the_stream() {
    for cores in [[0, 1], [1, 0]] {
        let [first, second] = cores.map(|core| key_of(core, "text"));
        let before = stream(&[&format!("SET {first} x"), &format!("SET {second} x")]);
        let failing = stream(&[&format!("INCR {first}"), &format!("INCR {second}")]);
        let (mut node, mut applier) = (Node::new(2), Applier::new(rules(2), 0, 0));
        applier.handle_bytes(&[&before[..], &failing].concat()).expect("well formed");
        work(&mut node, &mut applier, &mut Vec::new());
        assert_eq!(applier.stop().map(|stop| stop.offset), Some(before.len() as u64));
    }
}

#[test]
fn malformed_bytes_are_reported_when_the_commands_before_them_are_applied() {
    let (mut applier, good) = (Applier::new(rules(1), 0, 0), stream(&["SET a 1"]));
    applier.handle_bytes(&[&good[..], b"*1\r\nnonsense\r\n", &good].concat()).expect("a command comes first");
    let Some(Step::Run(_, errand)) = applier.poll_step() else { panic!("no errand") };
    applier.handle_ran(Ran { ticket: errand.ticket + 1, ..Ran::default() }).expect("it is another's");
    assert_eq!((applier.processed(), errand.commands.len()), (0, 1));
    assert!(applier.handle_ran(Ran { ticket: errand.ticket, ..Ran::default() }).is_err());
    assert_eq!(applier.processed(), good.len() as u64);
}

#[test]
fn what_is_skipped_can_change_while_the_stream_runs() {
    let mut applier = Applier::new(rules(1), 0, 0);
    applier.set_skips(true);
    assert_eq!(names(&errands(&mut applier, &["NONSENSE", "INCR a"])), ["INCR"]);
    applier.set_skips(false);
    assert!(errands(&mut applier, &["NONSENSE", "INCR a"]).is_empty() && applier.stop().is_some());
}

#[test]
fn a_window_that_is_begun_keeps_its_cores_when_slices_move() {
    let (hint, append) =
        (Arc::new(state::facts::ActiveCores::default()), format!("APPEND {} x", key_of(1, "a")));
    let mut applier = Applier::new(rules(2), 0, 0).with_active_cores(&hint);
    applier.handle_bytes(&stream(&[&append])).expect("well formed");
    let Some(Step::Run(1, running)) = applier.poll_step() else { panic!("no errand for the key's core") };
    for active in [2, 1] {
        hint.set(slot::Homes::with_active(2, active));
        applier.handle_bytes(&stream(&[&append])).expect("well formed");
        assert!(applier.poll_step().is_none() && !applier.is_idle());
    }
    has_run(&mut applier, &running);
    assert!(matches!(&steps(&mut applier, &[])[..], [Step::Run(1, errand)] if errand.commands.len() == 2));
}
