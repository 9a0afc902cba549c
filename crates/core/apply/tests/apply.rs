//! A replica applies a stream: in order where order can be seen, whole where it must be, and to the byte.

use crate::harness::{Node, key_of};
use apply::applier::{Applier, Rules, Step};
use fastrand::Rng;
use node::{FromControl, Ran, ToControl, ToReplication};
use slot::Homes;
use state::facts::ActiveCores;
use std::sync::Arc;

pub fn rules(cores: u8) -> Rules {
    Rules { cores, databases: 16, skips: false }
}

fn skipping(cores: u8) -> Rules {
    Rules { skips: true, ..rules(cores) }
}

/// Does what the applier asks, some of it later. Returns how many errands that were.
pub fn work(node: &mut Node, applier: &mut Applier, acknowledged: &mut Vec<u64>) -> usize {
    let mut errands = 0;
    while let Some(step) = applier.poll_step() {
        match step {
            Step::Run(core, errand) => {
                errands += 1;
                node.control(core, FromControl::Run(Box::new(errand)));
            }
            Step::Acknowledge(offset) => acknowledged.push(offset),
            Step::Import(_) | Step::SetSlot(_) => {}
        }
        for (_, told) in std::mem::take(&mut node.told) {
            if let ToControl::Replication(ToReplication::Ran(ran)) = told {
                applier.handle_ran(ran).expect("the stream is well formed");
            }
        }
    }
    errands
}

pub fn write(stream: &mut Vec<u8>, words: &[&str]) {
    commands::write_command(stream, words);
}

/// A random stream. Without its transactions, a client can send it, too.
fn random_stream(random: &mut Rng, commands: usize, with_transactions: bool) -> Vec<u8> {
    let mut stream = Vec::new();
    let key = |random: &mut Rng| format!("key:{}", random.u64(..20));
    for number in 0..commands {
        let (a, b, value) = (key(random), key(random), number.to_string());
        match random.u64(..12) {
            0 => write(&mut stream, &["SELECT", &random.u64(..3).to_string()]),
            1 => write(&mut stream, &["MSET", &a, &value, &b, &value]),
            2 => write(&mut stream, &["RENAME", &a, &b]),
            3 => {
                if with_transactions {
                    write(&mut stream, &["MULTI"]);
                }
                write(&mut stream, &["SET", &a, &value]);
                write(&mut stream, &["SELECT", "1"]);
                write(&mut stream, &["APPEND", &b, &value]);
                if with_transactions {
                    write(&mut stream, &["EXEC"]);
                }
            }
            4 => write(&mut stream, &["SET", &a, &"x".repeat(40_000)]),
            5 if random.u64(..20) == 0 => write(&mut stream, &["FLUSHDB"]),
            6 => write(&mut stream, &["ping"]),
            7 => write(&mut stream, &["DEL", &a, &b]),
            _ => write(&mut stream, &["APPEND", &a, &value]),
        }
    }
    stream
}

#[test]
fn any_split_any_cores_and_any_hint_give_the_same_keys() {
    for seed in 0..50 {
        let is_stored = seed % 2 == 0;
        let mut random = Rng::with_seed(seed);
        let stream = random_stream(&mut random, 400, true);
        let commands = random_stream(&mut Rng::with_seed(seed), 400, false);
        let mut expected = Node::new(1);
        expected.play(0, |core| core.handle_received(node::ConnId(0), &commands));

        let cores = 1 + random.u64(..4) as u8;
        let mut node = Node::new(cores);
        let applier = match is_stored {
            true => Applier::of_stored(skipping(cores)),
            false => Applier::new(skipping(cores), 0, 0),
        };
        let hint = Arc::new(ActiveCores::default());
        let mut applier = applier.with_active_cores(&hint);
        let mut rest = &stream[..];
        while !rest.is_empty() {
            if seed % 3 > 0 {
                let holders = [1, cores, cores, cores].map(|cores| random.u64(..u64::from(cores)) as u8);
                hint.set(Homes::from_fn(cores, |slice| holders[usize::from(slice)]));
            }
            let most = if random.u64(..2) == 0 { 50 } else { 200_000 };
            let (now, later) = rest.split_at((1 + random.u64(..most) as usize).min(rest.len()));
            applier.handle_bytes(now).expect("well formed");
            if random.u64(..3) > 0 {
                work(&mut node, &mut applier, &mut Vec::new());
            }
            rest = later;
        }
        work(&mut node, &mut applier, &mut Vec::new());
        assert!(applier.is_idle());
        assert_eq!(applier.processed(), stream.len() as u64, "seed {seed}, {cores} cores");
        let rename_without_key = "fails with 'ERR no such key'";
        let first = applier.problems().first.as_ref().map(|problem| &problem.reason);
        assert!(first.is_none_or(|error| error.starts_with(rename_without_key)), "seed {seed}: {first:?}");
        assert_eq!(node.contents(), expected.contents(), "seed {seed}, {cores} cores");
    }
}

/// Each time that cores wait for each other takes longer than many commands.
#[test]
fn cores_seldom_wait_for_each_other() {
    const COMMANDS: usize = 1000;
    let queue = |stream: &mut Vec<u8>| {
        write(stream, &["RPUSH", "key:1", "x"]);
        write(stream, &["LMOVE", "key:1", "key:2", "LEFT", "RIGHT"]);
    };
    let transaction = |stream: &mut Vec<u8>| {
        write(stream, &["MULTI"]);
        write(stream, &["INCR", "key:3"]);
        write(stream, &["EXEC"]);
    };
    for add in [&queue as &dyn Fn(&mut Vec<u8>), &transaction] {
        let (mut node, mut applier, mut stream) = (Node::new(2), Applier::new(rules(2), 0, 0), Vec::new());
        (0..COMMANDS).for_each(|_| add(&mut stream));
        applier.handle_bytes(&stream).expect("well formed");
        let errands = work(&mut node, &mut applier, &mut Vec::new());
        assert_eq!(applier.processed(), stream.len() as u64);
        assert!(errands <= COMMANDS / 100, "{errands} errands");
    }
}

/// Answers all errands that are due without running them. Returns the core of each, or the slice of each of its lanes, and how many commands that has.
fn pass_errands(applier: &mut Applier) -> Vec<(u8, usize)> {
    let steps: Vec<Step> = std::iter::from_fn(|| applier.poll_step()).collect();
    let pass = |step| {
        let Step::Run(core, errand) = step else { panic!("{step:?}") };
        assert!(!errand.alone);
        applier.handle_ran(Ran { ticket: errand.ticket, ..Ran::default() }).expect("well formed");
        match errand.lanes.is_empty() {
            true => vec![(core, errand.commands.len())],
            false => errand.lanes.iter().map(|lane| (lane.slice, lane.picks.len())).collect(),
        }
    };
    steps.into_iter().flat_map(pass).collect()
}

#[test]
fn a_node_with_one_active_core_gets_one_errand() {
    let hint = Arc::new(ActiveCores::default());
    hint.set(Homes::with_active(64, 1));
    let mut applier = Applier::new(rules(64), 0, 0).with_active_cores(&hint);
    let stream =
        "SET a 1\r\nMULTI\r\nINCR b\r\nINCR c\r\nEXEC\r\nPUBLISH news x\r\nRENAME a d\r\n".repeat(100);
    applier.handle_bytes(stream.as_bytes()).expect("well formed");
    assert_eq!((pass_errands(&mut applier), applier.is_idle()), (vec![(0, 500)], true));
}

#[test]
fn messages_between_writes_run_together_behind_them() {
    let mut applier = Applier::new(rules(2), 0, 0);
    let stream =
        format!("INCR {}\r\nINCR {}\r\nPUBLISH news x\r\n", key_of(0, "a"), key_of(1, "b")).repeat(500);
    applier.handle_bytes(stream.as_bytes()).expect("well formed");
    assert_eq!((pass_errands(&mut applier), applier.processed()), (vec![(0, 500), (1, 500)], 0));
    assert_eq!((pass_errands(&mut applier), applier.processed()), (vec![(0, 500)], stream.len() as u64));
}

#[test]
fn what_is_parsed_while_a_window_runs_takes_effect_after_it() {
    let mut applier = Applier::new(rules(1), 0, 0);
    applier.handle_bytes(b"SET a 1\r\n").expect("well formed");
    applier.handle_bytes(b"REPLCONF GETACK *\r\nSELECT 1\r\nNOSUCH\r\n").expect("well formed");
    let Some(Step::Run(_, errand)) = applier.poll_step() else { panic!("the write is due") };
    assert!(applier.poll_step().is_none());
    assert_eq!((applier.problems().unknown, applier.stop(), applier.db()), (1, None, 0));
    applier.handle_ran(Ran { ticket: errand.ticket, ..Ran::default() }).expect("well formed");
    assert!(matches!(applier.poll_step(), Some(Step::Acknowledge(9))));
    assert_eq!((applier.stop().is_some(), applier.db()), (true, 1));
}

#[test]
fn transactions_stay_whole_while_slices_move() {
    let (a, b) = (key_of(0, "a"), key_of(1, "b"));
    let (mut node, mut random, hint) = (Node::new(4), Rng::with_seed(1), Arc::new(ActiveCores::default()));
    let mut applier = Applier::new(rules(4), 0, 0).with_active_cores(&hint);
    for round in 1..=100 {
        for part in [format!("MULTI\r\nINCR {a}\r\n"), format!("INCR {b}\r\nEXEC\r\n")] {
            hint.set(Homes::with_active(4, 1 + random.u64(..4) as u8));
            applier.handle_bytes(part.as_bytes()).expect("well formed");
        }
        node.turn(0, |core| core.set_wanted_cores(1 + random.u64(..4) as u8));
        (0..random.u64(..5)).for_each(|_| _ = node.step());
        let Some(Step::Run(core, errand)) = applier.poll_step() else { panic!("the transaction is due") };
        let ran = Ran { ticket: errand.ticket, ..Ran::default() };
        node.turn(core, |core| core.handle_control(FromControl::Run(Box::new(errand))));
        let seen = node.say(random.u64(..4) as u8, &[b"MGET", a.as_bytes(), b.as_bytes()]);
        let values: Vec<&str> = seen.split('$').skip(1).map(str::trim).collect();
        assert_eq!(values[0], values[1], "round {round}");
        node.tick_until_settled();
        assert_eq!(node.ask(0, &["INCRBY", &b, "0"]), format!(":{round}\r\n"));
        applier.handle_ran(ran).expect("well formed");
    }
}

#[test]
fn offsets_stop_before_what_is_not_whole() {
    let mut node = Node::new(2);
    let mut applier = Applier::new(rules(2), 0, 0);
    let mut acknowledged = Vec::new();
    let mut stream = Vec::new();
    write(&mut stream, &["SET", "a", "1"]);
    let first = stream.len() as u64;
    write(&mut stream, &["REPLCONF", "GETACK", "*"]);
    let asked = stream.len() as u64;
    write(&mut stream, &["MULTI"]);
    write(&mut stream, &["SET", "a", "2"]);
    write(&mut stream, &["SET", "b", "2"]);
    applier.handle_bytes(&stream).expect("well formed");
    work(&mut node, &mut applier, &mut acknowledged);
    assert_eq!(acknowledged, [first], "without the question itself");
    assert_eq!((applier.processed(), applier.is_idle()), (asked, true), "before MULTI");
    assert_eq!(node.ask(0, &["MGET", "a", "b"]), "*2\r\n$1\r\n1\r\n$-1\r\n");

    let mut end = Vec::new();
    write(&mut end, &["EXEC"]);
    applier.handle_bytes(&end).expect("well formed");
    work(&mut node, &mut applier, &mut acknowledged);
    assert_eq!(applier.processed(), (stream.len() + end.len()) as u64);
    assert_eq!(node.ask(1, &["MGET", "a", "b"]), "*2\r\n$1\r\n2\r\n$1\r\n2\r\n");
    assert!(applier.handle_bytes(b"*1\r\nx\r\n").is_err(), "what is no command ends the link");
}

#[test]
fn expired_keys_stay_until_the_primary_says_otherwise() {
    let mut node = Node::new(1);
    let mut applier = Applier::new(rules(1), 0, 0);
    let mut stream = Vec::new();
    write(&mut stream, &["SET", "a", "x", "PXAT", "1000"]);
    write(&mut stream, &["APPEND", "a", "y"]);
    write(&mut stream, &["BLPOP", "nothing", "0"]);
    applier.handle_bytes(&stream).expect("well formed");
    work(&mut node, &mut applier, &mut Vec::new());
    let contents = node.contents();
    assert_eq!(contents.len(), 1);
    assert_eq!(applier.processed(), stream.len() as u64, "nothing waits for a key");
}

/// The stream is run later than it was written. Meanwhile the time of a key may be over that was renewed or ended.
#[test]
fn a_key_whose_expiry_was_renewed_is_kept() {
    let mut stream = Vec::new();
    for key in ["a", "b", "c", "d", "e", "f"] {
        write(&mut stream, &["SET", key, "x"]);
    }
    write(&mut stream, &["PEXPIREAT", "a", "1000"]);
    write(&mut stream, &["PEXPIREAT", "a", "99999999999999"]);
    write(&mut stream, &["EXPIREAT", "b", "1"]);
    write(&mut stream, &["PERSIST", "b"]);
    write(&mut stream, &["GETEX", "c", "PXAT", "1000"]);
    write(&mut stream, &["PERSIST", "c"]);
    write(&mut stream, &["PEXPIREAT", "d", "1000"]);
    write(&mut stream, &["RENAME", "d", "g"]);
    write(&mut stream, &["PEXPIREAT", "e", "1000"]);
    write(&mut stream, &["DEL", "e"]);
    write(&mut stream, &["SETEX", "f", "1", "y"]);
    write(&mut stream, &["PEXPIREAT", "f", "-5"]);
    write(&mut stream, &["PERSIST", "f"]);
    for cores in 1..3 {
        let (mut node, mut applier) = (Node::new(cores), Applier::new(rules(cores), 0, 0));
        applier.handle_bytes(&stream).expect("well formed");
        work(&mut node, &mut applier, &mut Vec::new());
        assert_eq!(applier.problems().first, None);
        assert_eq!(node.contents().len(), 5, "with {cores} cores");
        for key in ["a", "b", "c", "f"] {
            assert_eq!(node.ask(0, &["EXISTS", key]), ":1\r\n", "{key} with {cores} cores");
        }
    }
}

/// The primary may have had another `proto-max-bulk-len`.
#[test]
fn long_strings_are_taken_from_a_primary() {
    let (mut node, mut applier, mut stream) = (Node::new(1), Applier::new(rules(1), 0, 0), Vec::new());
    assert_eq!(node.ask(0, &["CONFIG", "GET", "proto-max-bulk-len"]).matches("536870912").count(), 1);
    write(&mut stream, &["SETBIT", "bits", "5000000000", "1"]);
    write(&mut stream, &["HSET", "h", "f", "v"]);
    write(&mut stream, &["HPEXPIREAT", "h", "9000000000000000", "FIELDS", "1", "f"]);
    applier.handle_bytes(&stream).expect("well formed");
    work(&mut node, &mut applier, &mut Vec::new());
    assert_eq!(applier.problems().first, None);
    assert_eq!(node.ask(0, &["STRLEN", "bits"]), ":625000001\r\n");
    assert_eq!(node.ask(0, &["HPEXPIRETIME", "h", "FIELDS", "1", "f"]), "*1\r\n:281474976710654\r\n");
}

/// A Redis primary sends what it made exact with the LIMIT that only an approximate trimming may have.
#[test]
fn a_limit_that_a_primary_has_kept_to_is_no_error() {
    let (mut node, mut applier, mut stream) = (Node::new(1), Applier::new(rules(1), 0, 0), Vec::new());
    write(&mut stream, &["XADD", "s", "1-1", "a", "1"]);
    write(&mut stream, &["XADD", "s", "MAXLEN", "=", "2", "LIMIT", "1", "2-1", "a", "1"]);
    write(&mut stream, &["XADD", "s", "MAXLEN", "=", "2", "LIMIT", "1", "3-1", "a", "1"]);
    write(&mut stream, &["XTRIM", "s", "MAXLEN", "=", "1", "LIMIT", "0"]);
    applier.handle_bytes(&stream).expect("well formed");
    work(&mut node, &mut applier, &mut Vec::new());
    assert_eq!(applier.problems().first, None);
    assert_eq!(node.ask(0, &["XLEN", "s"]), ":1\r\n");
}

/// Redis 7.0 lets XSETID go below an entry that was deleted; later ones refuse that to clients.
#[test]
fn an_id_that_a_primary_has_set_back_is_taken() {
    let (mut node, mut applier, mut stream) = (Node::new(1), Applier::new(rules(1), 0, 0), Vec::new());
    write(&mut stream, &["XADD", "s", "9-1", "a", "1"]);
    write(&mut stream, &["XDEL", "s", "9-1"]);
    write(&mut stream, &["XSETID", "s", "3-0"]);
    write(&mut stream, &["XADD", "s", "3-1", "a", "1"]);
    applier.handle_bytes(&stream).expect("well formed");
    work(&mut node, &mut applier, &mut Vec::new());
    assert_eq!(applier.problems().first, None);
    assert_eq!(node.ask(0, &["XLEN", "s"]), ":1\r\n");
}

/// Whoever is told of a change by a message reads the changed keys next.
#[test]
fn a_message_comes_when_the_writes_before_it_are_made() {
    let (mut node, mut applier, mut stream) = (Node::new(2), Applier::new(rules(2), 0, 0), Vec::new());
    node.ask(0, &["SUBSCRIBE", "news"]);
    for core in 0..2 {
        let at_home = |key: &String| slot::home_of(slot::slot_of(key.as_bytes()), 2) == core;
        let key = (0..).map(|number: u32| number.to_string()).find(at_home).expect("there is one");
        write(&mut stream, &["SET", &key, "1"]);
    }
    write(&mut stream, &["PUBLISH", "news", "x"]);
    write(&mut stream, &["PUBLISH", "news", "y"]);
    write(&mut stream, &["MULTI"]);
    write(&mut stream, &["SET", "a", "2"]);
    write(&mut stream, &["SPUBLISH", "news", "z"]);
    write(&mut stream, &["PUBLISH", "news", "z"]);
    write(&mut stream, &["EXEC"]);
    applier.handle_bytes(&stream).expect("well formed");
    let Some(Step::Run(core, errand)) = applier.poll_step() else { panic!("the writes are due") };
    assert!(applier.poll_step().is_none() && errand.lanes.len() == 2, "one lane for each core: {errand:?}");
    assert!((0..errand.commands.len()).all(|at| errand.commands.args(at).get(0) == b"SET"), "{errand:?}");
    node.control(core, FromControl::Run(Box::new(errand)));
    for (_, told) in std::mem::take(&mut node.told) {
        if let ToControl::Replication(ToReplication::Ran(ran)) = told {
            applier.handle_ran(ran).expect("the stream is well formed");
        }
    }
    work(&mut node, &mut applier, &mut Vec::new());
    assert_eq!(applier.processed(), stream.len() as u64);
    let message = |text| format!("*3\r\n$7\r\nmessage\r\n$4\r\nnews\r\n$1\r\n{text}\r\n");
    assert_eq!(node.ask(0, &["UNSUBSCRIBE"]), message("x") + &message("y") + &message("z") + UNSUBSCRIBED);
}

#[test]
fn a_function_may_move_to_a_library_that_the_snapshot_has_already() {
    let code = |name: &str| {
        format!("#!lua name={name}\nredis.register_function('f', function() return '{name}' end)")
    };
    let (mut node, mut applier, mut stream) = (Node::new(2), Applier::new(rules(2), 0, 0), Vec::new());
    write(&mut stream, &["FUNCTION", "LOAD", &code("new")]);
    write(&mut stream, &["FUNCTION", "LOAD", &code("old")]);
    write(&mut stream, &["FUNCTION", "DELETE", "old"]);
    write(&mut stream, &["FUNCTION", "LOAD", &code("new")]);
    applier.handle_bytes(&stream).expect("well formed");
    work(&mut node, &mut applier, &mut Vec::new());
    assert_eq!(applier.processed(), stream.len() as u64);
    assert_eq!(node.ask(0, &["FCALL", "f", "0"]), "$3\r\nnew\r\n");
    assert_eq!(node.ask(0, &["FUNCTION", "LOAD", &code("old")]), "-ERR Function f already exists\r\n");
}

/// Commands that cannot be applied, each with the name and the reason that the operator is told.
const IMPOSSIBLE: [(&[&str], &str, &str); 7] = [
    (&["NOSUCH\r\nname", "a"], "NOSUCH??NAME", "is unknown to this version"),
    (&["xgroup", "nosuch", "a"], "XGROUP NOSUCH", "is unknown to this version"),
    (&["SET", "a"], "SET", "has a number of arguments that this version does not take"),
    (&["set", "a", "new", "NOSUCH", "old"], "SET", "fails with 'ERR syntax error' for the key 'a'"),
    (&["RENAME", "{a}1", "{a}2"], "RENAME", "fails with 'ERR no such key' for the key '{a}1'"),
    (&["FLUSHALL", "LATER"], "FLUSHALL", "fails with 'ERR syntax error'"),
    (&["FUNCTION", "LOAD", "none"], "FUNCTION LOAD", "fails with 'ERR Missing library metadata'"),
];

#[test]
fn the_stream_ends_at_a_command_that_cannot_be_applied() {
    let cases = IMPOSSIBLE.into_iter().flat_map(|case| [1, 2, 3].map(|cores| (case, cores)));
    for (((command, name, reason), cores), is_queued) in cases.flat_map(|case| [(case, false), (case, true)])
    {
        let (mut node, mut applier, mut stream) =
            (Node::new(cores), Applier::new(rules(cores), 0, 0), Vec::new());
        write(&mut stream, &["SET", "a", &"old".repeat(20_000)]);
        write(&mut stream, &["SET", "a", "old"]);
        let before = stream.len() as u64;
        if is_queued {
            write(&mut stream, &["MULTI"]);
            write(&mut stream, &["MSET", "key:3", "1", "key:4", "1"]);
        }
        let offset = stream.len() as u64;
        write(&mut stream, command);
        write(&mut stream, &["APPEND", "a", "later"]);
        if is_queued {
            write(&mut stream, &["EXEC"]);
        }
        write(&mut stream, &["REPLCONF", "GETACK", "*"]);
        let mut acknowledged = Vec::new();
        for piece in stream.chunks(50_000).chain([&stream[..]]) {
            applier.handle_bytes(piece).expect("well formed");
            work(&mut node, &mut applier, &mut acknowledged);
        }
        let what = format!("{command:?}, {cores} cores, in a transaction: {is_queued}");
        let stop = applier.stop().unwrap_or_else(|| panic!("{what}"));
        assert_eq!((stop.offset, &*stop.command, &*stop.reason), (offset, name, reason), "{what}");
        assert!(applier.processed() <= before && applier.is_idle() && acknowledged.is_empty(), "{what}");
        assert_eq!(node.ask(0, &["GET", "a"]), "$3\r\nold\r\n", "{what}");
    }
}

#[test]
fn commands_that_cannot_be_applied_are_counted_where_they_may_be_skipped() {
    let (mut node, mut applier, mut stream) = (Node::new(2), Applier::new(skipping(2), 0, 0), Vec::new());
    IMPOSSIBLE.iter().for_each(|(command, ..)| write(&mut stream, command));
    write(&mut stream, &["SET", "a", "1"]);
    applier.handle_bytes(&stream).expect("well formed");
    work(&mut node, &mut applier, &mut Vec::new());
    assert_eq!((applier.processed(), applier.stop()), (stream.len() as u64, None));
    assert_eq!((applier.problems().unknown, applier.problems().failed), (3, 4));
    assert_eq!(node.ask(0, &["GET", "a"]), "$1\r\n1\r\n");
}

#[test]
fn no_key_of_a_database_that_is_not_here_lands_in_another() {
    for (db, rules) in
        ["16", "70000", "-1", "x"].into_iter().flat_map(|db| [(db, rules(2)), (db, skipping(2))])
    {
        let (mut node, mut applier, mut stream) = (Node::new(2), Applier::new(rules, 0, 0), Vec::new());
        write(&mut stream, &["SELECT", db]);
        write(&mut stream, &["PUBLISH", "news", "needs no database"]);
        let offset = stream.len() as u64;
        write(&mut stream, &["SET", "a", "1"]);
        applier.handle_bytes(&stream).expect("well formed");
        work(&mut node, &mut applier, &mut Vec::new());
        assert_eq!(applier.problems().first.as_ref().map(|problem| problem.offset), Some(offset), "{db}");
        assert_eq!((applier.stop().is_none(), node.contents().len()), (rules.skips, 0), "{db}");
    }
}

const UNSUBSCRIBED: &str = "*3\r\n$11\r\nunsubscribe\r\n$4\r\nnews\r\n:0\r\n";
