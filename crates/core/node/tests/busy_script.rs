//! What needs all cores, while a script has one of them.

use crate::harness::{self, Node};

/// A node with a script that does not end never settles.
fn take_steps(node: &mut Node, steps: usize) {
    for _ in 0..steps {
        node.step();
    }
}

/// A key of core 1.
const KEY: &[u8] = b"a";

/// Lets the script of client 1, on core 1, take so long that others are answered with BUSY.
fn make_busy(node: &mut Node) {
    node.pass_ms(6000);
    take_steps(node, 3);
    assert_busy(node);
}

fn assert_busy(node: &mut Node) {
    node.send(2, &[&[b"GET", KEY]]);
    take_steps(node, 4);
    assert!(node.replies(2).starts_with(b"-BUSY"));
}

/// Asserts that the script is killed as this client wants, and that both cores work.
fn see_end_of_script(node: &mut Node, killer: u8) {
    node.settle();
    assert_eq!(node.replies(killer), b"+OK\r\n");
    assert!(node.replies(1).starts_with(b"-ERR"), "it is killed");
    // What was called off is tried again.
    for _ in 0..3 {
        (0..2).for_each(|core| node.tick(core));
        node.settle();
    }
    for client in [1, 2] {
        assert_eq!(node.say(client, &[b"MSET", b"a", b"1", b"b", b"2", b"c", b"3"]), "+OK");
    }
}

#[test]
fn what_needs_the_core_of_a_script_is_refused_and_does_not_wait() {
    let commands: [&[&[u8]]; 5] = [
        &[b"DBSIZE"],
        &[b"KEYS", b"*"],
        &[b"FLUSHALL"],
        &[b"RENAME", KEY, b"b"],
        &[b"EVAL", b"return redis.call('get', 'a') or redis.call('get', 'b')", b"0"],
    ];
    for (cores, client) in [(1, 1), (2, 2), (2, 3)] {
        let mut node = Node::new(cores);
        // The script has the core of `KEY`.
        node.send(cores - 1, &[&[b"EVAL", b"while true do end", b"1", KEY]]);
        node.pass_ms(6000);
        take_steps(&mut node, 3);
        for command in commands {
            node.send(client, &[command]);
            take_steps(&mut node, 12);
            let reply = node.replies(client);
            assert!(reply.starts_with(b"-BUSY"), "{cores} cores: {command:?} {}", harness::brief(&reply));
        }
        node.send(client, &[&[b"MULTI"], &[b"DBSIZE"], &[b"EXEC"]]);
        take_steps(&mut node, 12);
        let replies = node.replies(client);
        let refused = replies.windows(10).any(|text| text == b"-EXECABORT");
        assert!(refused, "{cores} cores: {}", harness::brief(&replies));
    }
}

#[test]
fn nobody_is_refused_after_the_reply_of_a_script_that_had_all_keys() {
    let key = harness::key_of(0, "k");
    let script = format!("redis.call('GET', 'a') redis.call('GET', '{key}') while true do end");
    for (command, reply) in [
        ("DBSIZE", ":0\r\n"),
        (&format!("GET {key}"), "$-1\r\n"),
        (&format!("EXISTS {key}"), ":0\r\n"),
        (&format!("DEL a {key}"), ":0\r\n"),
        (&format!("COPY a {key}"), ":0\r\n"),
    ] {
        for client in [0, 1] {
            let mut node = Node::new(2);
            node.send(1, &[&[b"EVAL", script.as_bytes(), b"1", KEY]]);
            take_steps(&mut node, 12);
            make_busy(&mut node);
            node.send(3, &[&[b"SCRIPT", b"KILL"]]);
            let has_ended = (0..20).any(|_| node.step() && !node.replies(1).is_empty());
            assert!(has_ended);
            // Core 0 gets the command, or its share of it, before its keys.
            node.receive(client, format!("{command}\r\n").as_bytes());
            node.turn(0, |_| ());
            node.settle();
            assert_eq!(node.text(client), reply, "client {client}: {command}");
        }
    }
}

#[test]
fn a_script_may_end_while_a_refused_tour_is_on_its_way() {
    for (killer, kills_first, steps) in
        (0..32).map(|case| (2 + case % 2, case / 2 % 2 == 0, usize::from(case) / 4))
    {
        let mut node = Node::new(2);
        node.send(1, &[&[b"EVAL", b"while true do end", b"0"]]);
        make_busy(&mut node);
        let mut commands: [(u8, &[&[u8]]); 2] = [(killer, &[b"SCRIPT", b"KILL"]), (0, &[b"FLUSHALL"])];
        if !kills_first {
            commands.reverse();
        }
        for (client, words) in commands {
            node.send(client, &[words]);
            take_steps(&mut node, steps);
        }
        see_end_of_script(&mut node, killer);
        let reply = node.replies(0);
        assert!(reply == b"+OK\r\n" || reply.starts_with(b"-BUSY"), "{killer} {kills_first} {steps}");
    }
}

#[test]
fn a_script_keeps_its_core_when_a_transaction_of_the_same_core_wants_all_keys() {
    for steps in 0..12 {
        let mut node = Node::new(2);
        node.send(3, &[&[b"MULTI"], &[b"SET", KEY, b"1"], &[b"DBSIZE"]]);
        node.settle();
        node.replies(3);
        node.send_together(1, &[(3, &[b"EXEC"]), (1, &[b"EVAL", b"while true do end", b"0"])]);
        make_busy(&mut node);
        take_steps(&mut node, steps);
        assert_busy(&mut node);
        node.send(2, &[&[b"SCRIPT", b"KILL"]]);
        see_end_of_script(&mut node, 2);
        assert!(node.replies(3).starts_with(b"-EXECABORT"), "after {steps} steps");
    }
}

/// Takes more than one turn.
const LONG: &str = "for i = 1, 2e6 do end";

/// Lets time pass and cores tick while a script runs, until it has ended.
fn run_slowly(node: &mut Node, cores: u8) {
    for _ in 0..8 {
        take_steps(node, 1);
        node.pass_ms(100);
        (0..cores).for_each(|core| node.tick(core));
    }
    node.settle();
}

#[test]
fn time_stands_still_in_a_script() {
    // The last script has all keys of the node.
    for (cores, begin) in [(1, ""), (2, ""), (2, "redis.call('dbsize')")] {
        let mut node = Node::new(cores);
        let script = format!(
            "{begin} local time = redis.call('time') redis.call('set', KEYS[1], 5, 'px', 5) {LONG}
             local is_same = table.concat(time) == table.concat(redis.call('time'))
             return {{redis.call('incr', KEYS[1]), redis.call('pttl', KEYS[1]), is_same}}"
        );
        node.send(1, &[&[b"EVAL", script.as_bytes(), b"1", KEY]]);
        run_slowly(&mut node, cores);
        assert_eq!(node.replies(1), b"*3\r\n:6\r\n:5\r\n:1\r\n", "{cores} cores");
        assert_eq!(node.say(1, &[b"EXISTS", KEY]), ":0", "the key expires after the script");
    }
}

#[test]
fn time_stands_still_in_a_transaction_with_a_long_script() {
    for cores in [1, 2] {
        let mut node = Node::new(cores);
        let set: &[&[u8]] = &[b"SET", KEY, b"5", b"PX", b"5"];
        node.send(1, &[&[b"MULTI"], set, &[b"EVAL", LONG.as_bytes(), b"0"], &[b"INCR", KEY], &[b"EXEC"]]);
        run_slowly(&mut node, cores);
        let replies = node.replies(1);
        assert!(replies.ends_with(b"$-1\r\n:6\r\n"), "{cores} cores: {}", harness::brief(&replies));
    }
}

#[test]
fn a_script_that_exchanges_or_empties_databases_wakes_clients() {
    for (cores, end) in [(1, ""), (1, LONG), (2, ""), (2, LONG)] {
        let mut node = Node::new(cores);
        let eval = |node: &mut Node, call: &str| {
            node.run(0, &[b"EVAL", format!("redis.call({call}) {end}").as_bytes(), b"0"]);
        };
        node.say(0, &[b"SELECT", b"1"]);
        node.say(0, &[b"RPUSH", KEY, b"job"]);
        assert_eq!(node.run(1, &[b"BLPOP", KEY, b"0"]), b"");
        eval(&mut node, "'swapdb', 0, 1");
        assert_eq!(node.replies(1), b"*2\r\n$1\r\na\r\n$3\r\njob\r\n", "{cores} cores");

        node.say(1, &[b"XGROUP", b"CREATE", KEY, b"g", b"$", b"MKSTREAM"]);
        assert_eq!(
            node.run(1, &[b"XREADGROUP", b"GROUP", b"g", b"c", b"BLOCK", b"0", b"STREAMS", KEY, b">"]),
            b""
        );
        eval(&mut node, "'flushall'");
        assert!(node.replies(1).starts_with(b"-"), "{cores} cores: the group is gone");
    }
}

#[test]
fn clients_on_the_core_of_a_script_get_their_pushes_in_order() {
    let (mut node, key) = (Node::new(2), harness::key_of(0, "k"));
    node.exchange(3, &format!("HELLO 3\r\nCLIENT TRACKING ON\r\nGET {key}\r\nSUBSCRIBE c\r\n"));
    node.send(2, &[&[b"EVAL", b"while true do end", b"1", KEY]]);
    let (set, get) = (format!("SET {key} new"), format!("GET {key}"));
    for (client, line) in [(0, "PING"), (0, "PUBLISH c one"), (0, &set), (3, &get)] {
        node.send_bytes(client, format!("{line}\r\n").as_bytes());
        take_steps(&mut node, 8);
    }
    let (heard, expected) = (node.text(3), ["one", "invalidate", "new"]);
    assert_eq!(Vec::from_iter(heard.lines().filter(|line| expected.contains(line))), expected);
}

#[test]
fn a_message_outlasts_the_rollback_of_another_client_s_script() {
    let script = format!("for _ = 1, 3e6 do end return redis.call('GET', '{}')", harness::key_of(0, "k"));
    for request in ["PUBLISH c x\r\n", "SPUBLISH c x\r\n", "MULTI\r\nPUBLISH c x\r\nEXEC\r\n"] {
        let mut node = Node::new(2);
        node.exchange(0, "SUBSCRIBE c\r\nSSUBSCRIBE c\r\n");
        node.send(1, &[&[b"EVAL", script.as_bytes(), b"1", KEY]]);
        assert_eq!(node.text(1), "", "the script is running");
        node.receive(3, request.as_bytes());
        node.settle();
        let reply = node.text(3);
        assert!(reply.ends_with(":1\r\n"), "{request}: {reply}");
        assert_eq!(node.text(0).matches("message").count(), 1, "{request}");
    }
}

#[test]
fn a_script_may_be_killed_while_it_waits_for_info() {
    for steps in 0..12 {
        let mut node = Node::new(2);
        node.send(1, &[&[b"EVAL", b"while true do redis.call('info', 'stats') end", b"0"]]);
        take_steps(&mut node, 20 + steps);
        node.send(2, &[&[b"SCRIPT", b"KILL"]]);
        see_end_of_script(&mut node, 2);
    }
}

/// A node with two cores, and a list of more than 64 KB in `KEY`.
fn node_with_large_list() -> Node {
    let mut node = Node::new(2);
    (0..200).for_each(|_| drop(node.run(1, &[b"RPUSH", KEY, &[b'x'; 1000]])));
    node
}

#[test]
fn a_long_script_on_a_large_value_does_not_stop_other_cores() {
    let mut node = node_with_large_list();
    // LINSERT needs a copy of the list.
    let script =
        b"redis.call('linsert', KEYS[1], 'before', ('x'):rep(1000), 1) for i = 1, tonumber(ARGV[1]) do end";
    // After a short call, one long call has all keys.
    for (rounds, serves_others) in [("1e7", true), ("1e7", true), ("1", true), ("1e7", false), ("1e7", true)]
    {
        node.send(1, &[&[b"EVAL", script, b"1", KEY, rounds.as_bytes()]]);
        take_steps(&mut node, 8);
        node.send(0, &[&[b"GET", harness::key_of(0, "other").as_bytes()]]);
        take_steps(&mut node, 2);
        assert_eq!(node.replies(0) == b"$-1\r\n", serves_others);
        node.settle();
        node.replies(0);
    }
    assert_eq!(node.say(0, &[b"LLEN", KEY]), ":205");
}

#[test]
fn a_change_of_a_large_value_is_undone_when_the_script_begins_again() {
    let mut node = node_with_large_list();
    let script = b"redis.call('lpop', KEYS[1], 50) redis.call('dbsize') return redis.call('llen', KEYS[1])";
    assert_eq!(node.say(1, &[b"EVAL", script, b"1", KEY]), ":150");
}

/// The count is a change that the log loses with the first run. So the second run has to make it again.
#[test]
fn the_count_that_pfcount_caches_is_undone_when_the_script_begins_again() {
    let script = b"local old = redis.call('get', KEYS[1]) redis.call('pfcount', KEYS[1]) redis.call('dbsize') return old";
    let alone: &[&[&[u8]]] = &[&[b"EVAL", script, b"1", KEY]];
    let trial: &[&[&[u8]]] = &[
        &[b"MULTI"],
        &[b"GET", KEY],
        &[b"PFCOUNT", KEY],
        &[b"EVAL", b"return redis.call('dbsize')", b"1", KEY],
        &[b"EXEC"],
    ];
    for commands in [alone, trial] {
        let mut node = Node::new(2);
        node.run(1, &[b"PFADD", KEY, b"x"]);
        let old = node.run(1, &[b"GET", KEY]);
        node.send(1, commands);
        node.settle();
        assert!(node.replies(1).windows(old.len()).any(|reply| reply == old), "{} commands", commands.len());
        assert_ne!(node.run(1, &[b"GET", KEY]), old);
    }
}

#[test]
fn commands_without_keys_are_refused_on_every_core() {
    let mut node = Node::new(2);
    let ask = |node: &mut Node, line: &str| {
        node.send(0, &[&line.split(' ').map(str::as_bytes).collect::<Vec<_>>()]);
        take_steps(node, 6);
        harness::brief(&node.replies(0))
    };
    node.send(1, &[&[b"EVAL", b"while true do end", b"1", KEY]]);
    assert_eq!(ask(&mut node, "PING"), "+PONG", "the script is not stuck yet");
    make_busy(&mut node);
    for line in ["PING", "ECHO x", "INFO", "PUBLISH c m", "EVAL return 0", "SCAN 0", "CONFIG GET port"] {
        assert!(ask(&mut node, line).starts_with("-BUSY"), "{line}");
    }
    let key = harness::key_of(0, "other");
    for (line, reply) in [
        (&*format!("SET {key} 1"), "+OK"),
        (&format!("EVAL return 1 {key}"), "$-1"),
        ("MULTI", "+OK"),
        (&format!("INCR {key}"), "+QUEUED"),
        ("EXEC", "*1"),
        ("MULTI", "+OK"),
        ("PING", "-BUSY"),
        ("EXEC", "-EXECABORT"),
    ] {
        assert!(ask(&mut node, line).starts_with(reply), "{line}");
    }
    node.send(0, &[&[b"SCRIPT", b"KILL"]]);
    see_end_of_script(&mut node, 0);
    assert_eq!(node.say(0, &[b"PING"]), "+PONG");
}

/// Sends a pipeline while a script runs, and returns the replies with blanks for the ends of lines.
fn pipe(node: &mut Node, client: u8, lines: &[&str]) -> String {
    let commands: Vec<Vec<&[u8]>> =
        lines.iter().map(|line| line.split(' ').map(str::as_bytes).collect()).collect();
    node.send(client, &commands.iter().map(Vec::as_slice).collect::<Vec<_>>());
    take_steps(node, 30);
    String::from_utf8_lossy(&node.replies(client)).replace("\r\n", " ")
}

/// Returns a node whose core 1 is busy with the script of client 1.
fn busy_node() -> Node {
    let mut node = Node::new(2);
    node.send(1, &[&[b"EVAL", b"while true do end", b"1", KEY]]);
    make_busy(&mut node);
    node
}

#[test]
fn commands_for_the_session_pass_on_every_core() {
    for client in [2, 3] {
        let (mut node, key) = (busy_node(), harness::key_of(0, "other"));
        assert_eq!(pipe(&mut node, client, &["SELECT 3", &format!("SET {key} 1")]), "+OK +OK ");
        for line in ["TRACKING ON OPTIN", "CACHING YES", "NO-TOUCH ON", "NO-EVICT ON", "SETNAME n"] {
            assert_eq!(pipe(&mut node, client, &[&format!("CLIENT {line}")]), "+OK ", "{line}");
        }
        let incr = format!("INCR {key}");
        assert_eq!(pipe(&mut node, client, &["CLIENT REPLY SKIP", &incr, &incr]), ":3 ");
        assert!(pipe(&mut node, client, &["ASKING"]).contains("cluster support disabled"));
        assert_eq!(pipe(&mut node, client, &["READONLY", "READWRITE"]), "+OK +OK ");
        assert_eq!(pipe(&mut node, client, &["MULTI", "SELECT 4", "DISCARD"]), "+OK +QUEUED +OK ");
        node.send(0, &[&[b"SCRIPT", b"KILL"]]);
        see_end_of_script(&mut node, 0);
        assert_eq!(node.say(0, &[b"EXISTS", key.as_bytes()]), ":0");
        assert_eq!(node.say(client, &[b"INCR", key.as_bytes()]), ":4");
    }
}

#[test]
fn a_watch_of_keys_that_a_script_has_lets_exec_do_nothing() {
    let (mut node, key) = (busy_node(), harness::key_of(0, "other"));
    let (incr, both) = (format!("INCR {key}"), format!("WATCH {key} a"));
    for (client, watch) in [(2, "WATCH a"), (3, "WATCH a"), (2, &both), (3, &both)] {
        assert_eq!(pipe(&mut node, client, &[watch]), "+OK ", "{client} {watch}");
        let replies = pipe(&mut node, client, &["MULTI", &incr, "EXEC"]);
        // The script's core queues nothing.
        assert!(replies.ends_with("*-1 ") || replies.contains("-EXECABORT"), "{client} {watch}: {replies}");
    }
    assert_eq!(pipe(&mut node, 2, &["WATCH a", "UNWATCH"]), "+OK +OK ");
    assert_eq!(pipe(&mut node, 2, &["MULTI", &incr, "EXEC"]), "+OK +QUEUED *1 :1 ");
}

#[test]
fn time_goes_on_above_the_threshold_and_no_key_expires() {
    let script = b"redis.call('set', KEYS[1], 5, 'px', 5) local began = redis.call('time')[1]
        while redis.call('time')[1] == began do end return redis.call('pttl', KEYS[1])";
    let eval: &[&[u8]] = &[b"EVAL", script, b"1", KEY];
    for cores in [1, 2] {
        for commands in [&[eval][..], &[&[b"MULTI"], eval, &[b"EXEC"]]] {
            let mut node = Node::new(cores);
            node.send(1, commands);
            take_steps(&mut node, 12);
            node.pass_ms(6000);
            take_steps(&mut node, 12);
            let replies = node.replies(1);
            assert!(replies.ends_with(b":5\r\n"), "{cores} cores: {}", harness::brief(&replies));
        }
    }
}

#[test]
fn with_a_threshold_of_zero_commands_wait_for_the_script() {
    let mut node = Node::started_with(2, None, &["--busy-reply-threshold", "0"]);
    node.send(1, &[&[b"EVAL", b"for i = 1, 3000000 do end return redis.call('INCR', KEYS[1])", b"1", KEY]]);
    node.pass_ms(6000);
    node.send(2, &[&[b"GET", KEY]]);
    take_steps(&mut node, 4);
    assert_eq!([1, 2].map(|client| harness::brief(&node.replies(client))), ["", ""]);
    node.settle();
    assert_eq!([1, 2].map(|client| harness::brief(&node.replies(client))), [":1", "$1 1"]);
}
