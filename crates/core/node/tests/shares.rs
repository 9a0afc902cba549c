//! What one connection may do in a turn, however much of it the turn has received.

use crate::harness::{Node, key_among, key_of};
use node::{ConnId, Output};

const GREEDY: ConnId = ConnId(0);
const OTHER: ConnId = ConnId(1);

/// A turn that has received this of the two clients. Whether there is more to do.
fn turn(node: &mut Node, greedy: &[u8], other: &[u8]) -> bool {
    node.turn(0, |core| {
        greedy.chunks(16 << 10).for_each(|bytes| core.handle_received(GREEDY, bytes));
        core.handle_received(OTHER, other);
    })
}

/// How many replies each of the two has got.
fn answered(node: &Node) -> [usize; 2] {
    let sent_to = |conn| node.sends.iter().filter(move |send| send.conn == conn).flat_map(|send| &send.bytes);
    [GREEDY, OTHER].map(|conn| sent_to(conn).filter(|byte| **byte == b'\n').count())
}

/// Whether the core receives nothing of the greedy client. It must have asked the shell for nothing else.
fn is_paused(node: &Node) -> bool {
    node.outputs.iter().fold(false, |_, output| match output {
        Output::PauseReceive(GREEDY) => true,
        Output::ResumeReceive(GREEDY) => false,
        other => panic!("{other:?}"),
    })
}

fn command(words: &[String]) -> Vec<u8> {
    let words = words.iter().map(|word| format!("${}\r\n{word}\r\n", word.len()));
    format!("*{}\r\n{}", words.len(), words.collect::<String>()).into_bytes()
}

#[test]
fn a_flood_of_commands_is_served_in_shares() {
    const COMMANDS: usize = 500;
    let flood: Vec<u8> = (0..COMMANDS)
        .flat_map(|n| {
            let members = (0..100).map(|i| format!("member:{}", n * 100 + i));
            command(&["SADD".into(), "s".into()].into_iter().chain(members).collect::<Vec<_>>())
        })
        .collect();
    let mut node = Node::new(1);
    let mut more = turn(&mut node, &flood, b"PING\r\n");
    // Five hundred words, and the command that went beyond.
    assert_eq!(answered(&node), [6, 1]);
    assert!(more && is_paused(&node), "what it sends next waits in the kernel");
    let mut turns = 1;
    while more {
        more = turn(&mut node, b"", b"PING\r\n");
        turns += 1;
        assert!(answered(&node)[0] <= 6 * turns && answered(&node)[1] == turns);
    }
    assert_eq!((answered(&node)[0], is_paused(&node)), (COMMANDS, false));
}

#[test]
fn short_commands_are_counted_themselves() {
    let mut node = Node::new(1);
    let mut more = turn(&mut node, &b"PING\r\n".repeat(10_000), b"");
    assert_eq!(answered(&node)[0], 256);
    while more {
        more = turn(&mut node, b"", b"");
    }
    assert_eq!((answered(&node)[0], is_paused(&node)), (10_000, false));
}

/// As `Node::settle`, with the turns that a core asks for after a full one.
fn play_due_turns(node: &mut Node) {
    while node.step()
        || node.cores.iter().any(|core| core.next_wait_ms().is_some_and(|ms| ms <= node.now_us / 1000))
    {}
}

/// Returns how many bytes each turn has logged.
fn logged(node: &Node) -> impl Iterator<Item = usize> + '_ {
    node.log.iter().map(|sealed| sealed.bytes.len())
}

#[track_caller]
fn assert_logged_in_parts(node: &Node) {
    let lengths: Vec<usize> = logged(node).collect();
    assert!(lengths.iter().all(|&length| length < 10 << 20), "{lengths:?}");
}

#[test]
fn writes_that_have_piled_up_reach_the_log_in_parts() {
    for (clients, each, size) in [(1, 40, 1 << 20), (3, 100, 128 << 10), (3, 1, 9 << 20)] {
        let mut node = Node::new(2);
        node.cores.iter_mut().for_each(|core| core.want_log(true));
        node.ask(3, &["CLIENT", "PAUSE", "99999", "WRITE"]);
        let writes = command(&["SET".into(), "key".into(), "x".repeat(size)]).repeat(each);
        (0..clients).for_each(|client| node.send_bytes(client, &writes));
        node.ask(3, &["CLIENT", "UNPAUSE"]);
        play_due_turns(&mut node);
        (0..clients).for_each(|client| assert_eq!(node.text(client), "+OK\r\n".repeat(each)));
        assert_logged_in_parts(&node);
        assert_eq!(logged(&node).sum::<usize>(), usize::from(clients) * writes.len());
    }
}

#[test]
fn writes_to_keys_of_two_cores_that_have_piled_up_reach_the_log_in_parts_and_in_order() {
    let (large, count) = (key_of(0, "large"), key_of(1, "count"));
    let set = command(&["SET".into(), large.clone(), "x".repeat(1 << 20)]);
    let transaction = [b"MULTI\r\n", &set[..], format!("INCR {count}\r\nEXEC\r\n").as_bytes()].concat();
    let body = "redis.call('set', KEYS[1], ARGV[1]) return redis.call('incr', KEYS[2])";
    let script = command(&["EVAL".into(), body.into(), "2".into(), large, count, "x".repeat(1 << 20)]);
    for request in [transaction, script] {
        let mut node = Node::new(2);
        node.cores.iter_mut().for_each(|core| core.want_log(true));
        node.ask(1, &["CLIENT", "PAUSE", "99999", "WRITE"]);
        let clients: Vec<u8> = (0..30).map(|_| node.connect(0)).collect();
        clients.iter().for_each(|&client| node.send_bytes(client, &request));
        node.ask(1, &["CLIENT", "UNPAUSE"]);
        node.settle();
        for (place, &client) in clients.iter().enumerate() {
            let replies = node.text(client);
            assert!(replies.ends_with(&format!(":{}\r\n", place + 1)), "client {client}: {replies}");
        }
        assert_logged_in_parts(&node);
        assert!(logged(&node).sum::<usize>() > clients.len() << 20);
    }
}

#[test]
fn scripts_on_two_cores_that_write_more_than_they_send_reach_the_log_in_parts() {
    let mut node = Node::new(2);
    node.cores.iter_mut().for_each(|core| core.want_log(true));
    let (here, there) = (key_of(0, "key"), key_of(1, "key"));
    node.send_bytes(0, &command(&["SET".into(), here.clone(), "x".repeat(1 << 20)]));
    let body = "redis.call('set', KEYS[2], redis.call('get', KEYS[1])) return 1";
    node.send_bytes(0, &command(&["EVAL".into(), body.into(), "2".into(), here, there]).repeat(30));
    play_due_turns(&mut node);
    assert_eq!(node.text(0), format!("+OK\r\n{}", ":1\r\n".repeat(30)));
    assert_logged_in_parts(&node);
}

#[test]
fn a_short_write_does_not_wait_for_all_large_writes_that_have_piled_up() {
    let (here, there) = (key_of(0, "key"), key_of(1, "key"));
    let body = "redis.call('set', KEYS[2], redis.call('get', KEYS[1])) return 1";
    for target in [&here, &there] {
        let mut node = Node::new(2);
        node.cores.iter_mut().for_each(|core| core.want_log(true));
        node.send_bytes(0, &command(&["SET".into(), here.clone(), "x".repeat(1 << 20)]));
        let scripts =
            command(&["EVAL".into(), body.into(), "2".into(), here.clone(), target.clone()]).repeat(8);
        let clients: Vec<u8> = (0..20).map(|_| node.connect(0)).collect();
        node.deliver_after(0, |core| {
            core.handle_received(GREEDY, &command(&["SET".into(), key_of(0, "large"), "x".repeat(9 << 20)]));
            clients.iter().for_each(|&client| core.handle_received(ConnId(client.into()), &scripts));
            core.handle_received(ConnId(2), format!("INCR {}\r\n", key_of(0, "plain")).as_bytes());
        });
        for _ in 0..2 {
            [1, 0].into_iter().for_each(|core| node.deliver_after(core, |_| {}));
        }
        assert_eq!(node.text(2), ":1\r\n");
        assert!(logged(&node).sum::<usize>() < 40 << 20, "most scripts still wait");
        play_due_turns(&mut node);
        clients.iter().for_each(|&client| assert_eq!(node.text(client), ":1\r\n".repeat(8)));
    }
}

#[test]
fn a_short_write_stays_behind_a_large_one_whose_client_has_closed() {
    let mut node = Node::new(1);
    node.cores[0].want_log(true);
    let (earlier, later) = (node.connect(0), node.connect(0));
    node.deliver_after(0, |core| {
        core.handle_received(GREEDY, &command(&["SET".into(), "large".into(), "x".repeat(9 << 20)]));
        core.handle_received(
            ConnId(earlier.into()),
            &command(&["SET".into(), "key".into(), "x".repeat(20_000)]),
        );
        core.handle_half_closed(ConnId(earlier.into()));
        core.handle_received(ConnId(later.into()), b"SET key new\r\n");
    });
    play_due_turns(&mut node);
    node.send_bytes(later, b"STRLEN key\r\n");
    assert_eq!(node.text(later), "+OK\r\n:3\r\n");
}

#[test]
fn a_ordinary_write_runs_while_loans_fill_every_turn() {
    let mut node = Node::new(2);
    node.cores.iter_mut().for_each(|core| core.want_log(true));
    // A read passes a full turn, and its loan covers the write behind it.
    let greedy = [0, 1, 2, 3].map(|number| {
        let [none, here, there] = [0, 0, 1].map(|core| key_of(core, &format!("{number}-")));
        let read = format!("SINTER {{{none}}}set {{{there}}}set\r\n");
        let body = "redis.call('set', KEYS[1], ARGV[1]) return 1";
        let write = command(&["EVAL".into(), body.into(), "2".into(), here, there, "x".repeat(9 << 20)]);
        (node.connect(0), [read.as_bytes(), &write].concat())
    });
    greedy.iter().for_each(|(client, request)| node.receive(*client, request));
    for round in 0..12 {
        let answered: Vec<_> =
            greedy.iter().filter(|(client, _)| node.text(*client).ends_with(":1\r\n")).collect();
        node.deliver_after(1, |_| {});
        node.deliver_after(0, |core| {
            answered
                .iter()
                .for_each(|(client, request)| core.handle_received(ConnId((*client).into()), request));
            if round == 4 {
                core.handle_received(ConnId(2), format!("INCR {}\r\n", key_of(0, "plain")).as_bytes());
            }
        });
    }
    assert_eq!(node.text(2), ":1\r\n");
}

#[test]
fn a_large_write_that_waits_for_a_busy_core_delays_no_transaction_on_other_cores() {
    let mut node = Node::new(4);
    node.cores.iter_mut().for_each(|core| core.want_log(true));
    let [here, first, second, busy] = [0, 1, 2, 3].map(|core| key_among(4, core, "key"));
    node.receive(0, &command(&["MSETNX".into(), busy, "x".repeat(9 << 20), here, "x".into()]));
    node.receive(4, format!("MULTI\r\nINCR {first}\r\nINCR {second}\r\nEXEC\r\n").as_bytes());
    for _ in 0..10 {
        (0..3).for_each(|core| node.deliver_after(core, |_| {}));
    }
    assert_eq!(node.text(0), "");
    assert!(node.text(4).ends_with("*2\r\n:1\r\n:1\r\n"));
    node.settle();
    assert_eq!(node.text(0), ":1\r\n");
}

/// Plays a turn in which the greedy client fills the log with one write, and sends another one, which has to wait.
fn full_turn(node: &mut Node, other: &[u8]) {
    let write = command(&["SET".into(), "large".into(), "x".repeat(9 << 20)]);
    node.turn(0, |core| {
        core.handle_received(GREEDY, &write);
        core.handle_received(GREEDY, &write);
        core.handle_received(OTHER, other);
    });
}

#[test]
fn keys_expire_and_are_flushed_while_every_turn_is_full() {
    let mut node = Node::new(1);
    node.cores[0].want_log(true);
    node.ask(1, &["SET", "brief", "x", "PX", "1"]);
    node.now_us += 2_000;
    full_turn(&mut node, b"GET brief\r\nFLUSHDB\r\n");
    assert_eq!((answered(&node)[0], node.cores[0].keys()), (1, 1));
    (0..4).for_each(|_| full_turn(&mut node, b""));
    assert_eq!(node.text(1), "$-1\r\n+OK\r\n");
}

#[test]
fn a_write_to_keys_of_two_cores_runs_while_every_turn_is_full() {
    let (here, there) = (key_of(0, "key"), key_of(1, "key"));
    let large = command(&["SET".into(), key_of(0, "large"), "x".repeat(9 << 20)]);
    for (request, reply) in [
        (format!("MSETNX {here} 1 {there} 1"), ":1\r\n"),
        (format!("MULTI\r\nINCR {here}\r\nINCR {there}\r\nEXEC"), "*2\r\n:1\r\n:1\r\n"),
        (format!("MULTI\r\nINCR {there}\r\nKEYS none\r\nEXEC"), "*2\r\n:1\r\n*0\r\n"),
        (format!("EVAL \"return redis.call('incr', KEYS[2])\" 2 {here} {there}"), ":1\r\n"),
        (format!("EVAL \"return redis.call('incr', '{there}')\" 1 {here}"), ":1\r\n"),
    ] {
        let mut node = Node::new(2);
        node.cores.iter_mut().for_each(|core| core.want_log(true));
        node.receive(2, format!("{request}\r\n").as_bytes());
        for _ in 0..10 {
            node.deliver_after(1, |_| {});
            node.deliver_after(0, |core| (0..2).for_each(|_| core.handle_received(GREEDY, &large)));
        }
        let replies = node.text(2);
        assert!(replies.ends_with(reply), "{request}: {replies}");
    }
}

#[test]
fn keys_are_evicted_in_a_full_turn() {
    let mut node =
        Node::started_with(1, None, &["--maxmemory", "100mb", "--maxmemory-policy", "allkeys-lru"]);
    node.cores[0].want_log(true);
    (0..95).for_each(|key| drop(node.ask(1, &["SET", &key.to_string(), &"x".repeat(1 << 20)])));
    let before = node.cores[0].keys();
    full_turn(&mut node, b"PING\r\n");
    assert_eq!(answered(&node)[0], 1);
    assert!(node.cores[0].keys() <= before);
}
