//! Which scripts do without all keys of the node.

use crate::harness::{Node, key_of};

const COUNT: &[u8] = b"return redis.call('incr', KEYS[1])";
/// Counts all its keys, and then loops so many times.
const COUNT_ALL: &[u8] = b"local n for _, key in ipairs(KEYS) do n = redis.call('incr', key) end
    for _ = 1, tonumber(ARGV[1]) do end return n";

/// Returns keys of the cores 0 and 1 of three.
fn keys() -> [Vec<u8>; 2] {
    let names = || (0..).map(|number| format!("k{number}").into_bytes());
    [0, 1]
        .map(|core| names().find(|name| slot::home_of(slot::slot_of(name), 3) == core).expect("there is one"))
}

/// Sends commands of client 0. Returns the replies, and whether the last core was closed for them.
fn run(node: &mut Node, commands: &[&[&[u8]]]) -> (String, bool) {
    node.send(0, commands);
    let mut was_closed = false;
    loop {
        was_closed |= node.cores[2].under_way().contains(&"locks");
        if !node.step() {
            break;
        }
    }
    (String::from_utf8(node.replies(0)).expect("words").replace("\r\n", " "), was_closed)
}

#[test]
fn a_script_borrows_the_slots_of_its_keys_unless_it_takes_long() {
    let (mut node, [a, b]) = (Node::new(3), keys());
    // After a long call, one short call has all keys.
    let calls = [("1", false), ("1e6", true), ("1e6", true), ("1", true), ("1", false)];
    for (count, (rounds, closes)) in (1..).zip(calls) {
        let ran = run(&mut node, &[&[b"EVAL", COUNT_ALL, b"2", &a, &b, rounds.as_bytes()]]);
        assert_eq!(ran, (format!(":{count} "), closes));
    }
    assert_eq!(node.say(0, &[b"MGET", &a, &b]), "*2 $1 5 $1 5");
}

#[test]
fn a_script_with_borrowed_slots_begins_again_for_a_key_that_it_has_not_named() {
    let (mut node, [a, b]) = (Node::new(3), keys());
    let script = b"redis.call('incr', KEYS[2]) return redis.call('incr', '{' .. KEYS[2] .. '}x')";
    assert_eq!(run(&mut node, &[&[b"EVAL", script, b"2", &a, &b]]), (":1 ".into(), true));
    assert_eq!(node.say(0, &[b"GET", &b]), "$1 1");
}

#[test]
fn a_script_with_keys_of_two_cores_makes_both_busy_and_can_be_killed() {
    let (mut node, [a, b]) = (Node::new(3), keys());
    let take_steps = |node: &mut Node| (0..12).for_each(|_| _ = node.step());
    node.send(0, &[&[b"EVAL", b"while true do end", b"2", &a, &b]]);
    take_steps(&mut node);
    node.pass_ms(6000);
    for key in [&a, &b] {
        node.send(1, &[&[b"GET", key]]);
        take_steps(&mut node);
        assert!(node.replies(1).starts_with(b"-BUSY"));
    }
    assert_eq!(node.say(1, &[b"SCRIPT", b"KILL"]), "+OK");
    assert!(node.replies(0).starts_with(b"-ERR"));
}

#[test]
fn a_transaction_needs_only_the_slots_of_a_confined_script() {
    let (mut node, [a, b]) = (Node::new(3), keys());
    // The core learns of the script by its first call.
    for (count, closes) in [(1, true), (2, false)] {
        let ran = run(&mut node, &[&[b"MULTI"], &[b"INCR", &a], &[b"EVAL", COUNT, b"1", &b], &[b"EXEC"]]);
        assert_eq!(ran, (format!("+OK +QUEUED +QUEUED *2 :{count} :{count} "), closes));
    }
}

#[test]
fn a_pipeline_of_confined_scripts_is_divided_for_a_user_who_may_do_everything() {
    let keys = [key_of(1, "k"), key_of(0, "k")];
    let calls = keys.each_ref().map(|key| [b"EVAL", COUNT, b"1", key.as_bytes()]);
    let limited = ["--user", "default", "on", "nopass", "~k*", "+@all"];
    for (directives, entries) in [(&[][..], 1), (&limited, 0)] {
        let mut node = Node::started_with(2, None, directives);
        for _ in 0..2 {
            node.replies(0);
            node.send(0, &[&calls[0], &calls[1]]);
            node.settle();
        }
        assert_eq!(node.replies(0), b":2\r\n:2\r\n");
        assert_eq!(node.cores[0].facts().totals.entries, entries);
    }
}
