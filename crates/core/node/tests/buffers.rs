//! The buffer budget: who waits for memory, who is closed, and what it costs the keys.

use crate::harness::{Node, brief, key_of};
use node::{ConnId, Output};
use state::flow::budget::{Balance, Budget, Buffers, Claim, Holding, Overdrawn, Use};
use std::sync::Arc;

/// The bytes of each list, about, and of its reply.
const LIST: usize = 500_000;

/// Returns a node in a container that leaves it an overdraft of 64 MB.
fn small_node(cores: u8, directives: &[&str]) -> Node {
    let mut node = Node::started_with(cores, None, directives);
    let mut config = node.cores[0].config().clone();
    config.set_usable_memory(config.maxmemory() + (192 << 20));
    let config = Arc::new(config);
    (0..cores).for_each(|core| node.configure(core, &config));
    node.shares_memory = true;
    node
}

/// Returns a node with a limit of 16 MB, and with the list `a` on core 0 and the list `b` on its last core.
fn with_lists(cores: u8, directives: &[&str]) -> (Node, [String; 2]) {
    let limit = ["--maxmemory", "16mb", "--maxmemory-policy", "allkeys-lru"];
    let mut node = small_node(cores, &[&limit, directives].concat());
    let (lists, element) = ([key_of(0, "a"), key_of(1, "b")], "x".repeat(LIST / 50));
    for list in &lists {
        (0..50).for_each(|_| drop(node.ask(0, &["RPUSH", list, &element])));
    }
    (node, lists)
}

fn budget(node: &Node) -> Arc<Budget> {
    Arc::clone(&node.cores[0].facts().node.budget)
}

/// Takes so much that `room_of` is this `room`, as slow readers of 4 MB each would that cannot be closed.
fn leave_room(node: &Node, room_of: fn(&Balance) -> i64, room: i64) -> (Holding, Claim) {
    let (mut largest, mut others) = (Holding::default(), Claim::default());
    largest.hold(&budget(node), Buffers { replies: 4 << 20, ..Buffers::default() });
    others.hold(&budget(node), Use::Replies, (room_of(&budget(node).balance()) - room) as usize);
    (largest, others)
}

/// Leaves nothing to large replies. Far smaller ones still fit.
fn overdraw(node: &Node) -> (Holding, Claim) {
    leave_room(node, Balance::room_for_replies, -12 << 20)
}

/// Leaves nothing to any long reply.
fn take_all_room(node: &Node) -> (Holding, Claim) {
    leave_room(node, Balance::room_for_smaller, -1 << 20)
}

/// Plays so many ticks, each a tenth of a second after the last.
fn pass_ticks(node: &mut Node, ticks: usize) {
    for _ in 0..ticks {
        node.pass_ms(100);
        node.play_ticks(1);
    }
}

/// Lets a new client of a core send so many megabytes of a value that has 400.
fn upload(node: &mut Node, core: u8, megabytes: usize) -> u64 {
    let client = node.connect(core);
    node.receive(client, b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$419430400\r\n");
    let is_asked = |output: &mut Output| matches!(output, Output::ReceiveBig { conn, whole, .. } if conn.0 == u64::from(client) && *whole <= megabytes << 20);
    while let Some(Output::ReceiveBig { conn, mut received, whole }) = {
        let mut asked = node.outputs.extract_if(.., is_asked);
        asked.next()
    } {
        received.resize(whole, b'x');
        node.play(core, |core| core.handle_big_received(conn, received));
    }
    client.into()
}

fn send(node: &mut Node, client: u8, text: &str) {
    node.receive(client, text.as_bytes());
    run(node);
}

/// Gives the cores enough turns for all that can go on.
fn run(node: &mut Node) {
    (0..300).for_each(|_| _ = node.step());
}

fn is_closed(node: &Node, client: u64) -> bool {
    node.outputs.iter().any(|output| matches!(output, Output::Close(conn) if *conn == ConnId(client)))
}

#[test]
fn a_command_that_replaces_a_value_frees_as_much_as_it_takes() {
    let mut node = Node::new(1);
    let members: Vec<String> = (0..8_000).map(|number| format!("{number:064}")).collect();
    node.ask(0, &["SADD", "all"].into_iter().chain(members.iter().map(String::as_str)).collect::<Vec<_>>());
    node.receive(0, "SUNIONSTORE copy all\r\n".repeat(60).as_bytes());
    assert!(node.cores[0].keyspace().garbage_memory() < 5 << 20, "30 MB were replaced");

    node.receive(0, (0..30).map(|copy| format!("COPY all {copy}\r\n")).collect::<String>().as_bytes());
    node.receive(0, (0..30).map(|copy| format!("DEL {copy}\r\n")).collect::<String>().as_bytes());
    assert!(node.cores[0].keyspace().garbage_memory() > 10 << 20, "to delete stays quick");
    node.settle();
    assert_eq!(node.cores[0].keyspace().garbage_memory(), 0);

    let flushes = "COPY all copy DB 1\r\nSELECT 1\r\nFLUSHDB\r\nSELECT 0\r\n".repeat(60);
    node.receive(0, format!("MULTI\r\n{flushes}EXEC\r\n").as_bytes());
    while !node.text(0).contains("*240") {
        node.step();
    }
    let keyspace = node.cores[0].keyspace();
    assert!(keyspace.used_memory() + (keyspace.garbage_memory() as i64) < 10 << 20, "30 MB were flushed");
}

#[test]
fn a_long_read_waits_for_room_and_short_commands_do_not() {
    for (cores, in_transaction) in [(1, false), (1, true), (2, false), (2, true)] {
        let (mut node, [a, b]) = with_lists(cores, &[]);
        let reads = format!("LRANGE {a} 0 -1\r\nLRANGE {b} 0 -1\r\n");
        let reads = if in_transaction { format!("MULTI\r\n{reads}EXEC\r\n") } else { reads };
        let request = format!("{reads}LPOP {a}\r\nLPUSH {a} {}\r\n", "x".repeat(LIST / 50));
        send(&mut node, 0, &request);
        let expected = node.replies(0);
        let others = take_all_room(&node);
        send(&mut node, 0, &request);
        let mut replies = node.replies(0);
        assert!(replies.len() < 100, "{}", brief(&replies));
        assert_eq!(node.ask(1, &["LLEN", &a]), ":50\r\n");
        drop(others);
        run(&mut node);
        replies.extend(node.replies(0));
        assert!(replies == expected && expected.len() > 2 * LIST, "{cores} cores: {}", brief(&replies));
        assert_eq!((budget(&node).total(), budget(&node).line.first()), (0, u64::MAX));
    }
}

#[test]
fn a_pipeline_stops_while_its_replies_are_unread() {
    for (cores, between) in [(1, ""), (2, ""), (2, "INCR n\r\n")] {
        let (mut node, [a, b]) = with_lists(cores, &[]);
        node.reads = false;
        send(&mut node, 0, &format!("LRANGE {a} 0 -1\r\n{between}LRANGE {b} 0 -1\r\n").repeat(20));
        assert!((1 << 20..6 << 20).contains(&budget(&node).total()), "{}", budget(&node).total());
        node.reads = true;
        node.play(0, |core| core.handle_sent(ConnId(0), None));
        run(&mut node);
        assert_eq!(budget(&node).total(), 0);
        assert!(node.replies(0).len() > 30 * LIST);
        assert_eq!(node.ask(0, &["INCR", "n"]), if between.is_empty() { ":1\r\n" } else { ":21\r\n" });
    }
}

#[test]
fn a_reply_that_repeats_values_beyond_all_room_is_an_error() {
    for cores in [1, 2] {
        let (mut node, [a, b]) = with_lists(cores, &[]);
        let texts = [key_of(0, "c"), key_of(1, "d")];
        texts.iter().for_each(|key| drop(node.ask(0, &["SET", key, &"x".repeat(16_000)])));
        let keys: Vec<&str> = texts.iter().map(String::as_str).cycle().take(5_000).collect();
        send(&mut node, 0, &format!("MGET {}\r\n", keys.join(" ")));
        assert!(node.text(0).starts_with("-OOM the reply would take more"));
        let reads = format!("LRANGE {a} 0 -1\r\nLRANGE {b} 0 -1\r\n").repeat(100);
        send(&mut node, 0, &format!("MULTI\r\n{reads}EXEC\r\n"));
        assert!(node.text(0).ends_with(
            "because of: OOM the reply would take more memory than 'maxmemory' leaves for replies\r\n"
        ));
        node.ask(0, &["SADD", "set", "member"]);
        assert!(node.ask(0, &["SRANDMEMBER", "set", "-9000000000000"]).starts_with("-OOM the reply"));
    }
}

#[test]
fn a_transaction_that_outgrows_the_output_limit_is_done_and_its_client_closed() {
    for cores in [1, 2] {
        let (mut node, [a, _]) = with_lists(cores, &["--client-output-buffer-limit", "normal 2mb 0 0"]);
        send(
            &mut node,
            0,
            &format!(
                "MULTI\r\nINCR n\r\n{}INCR n\r\nEXEC\r\nINCR n\r\n",
                format!("LRANGE {a} 0 -1\r\n").repeat(9)
            ),
        );
        assert!(is_closed(&node, 0) && node.replies(0).len() < 200);
        assert_eq!(node.ask(1, &["GET", "n"]), "$1\r\n2\r\n");
    }
}

#[test]
fn input_does_not_wait_for_other_clients() {
    let (mut node, _) = with_lists(1, &["--maxmemory", "256mb"]);
    let _others = leave_room(&node, Balance::room_for_replies, -1 << 20);
    (0..10).for_each(|_| _ = upload(&mut node, 0, 1));
    assert_eq!(node.ask(0, &["SET", "page", &"x".repeat(200_000)]), "+OK\r\n");
    assert!(!node.outputs.iter().any(|output| matches!(output, Output::PauseReceive(_) | Output::Close(_))));
}

/// Returns a cache of 64 MB that is full of keys of 10 KB, and how many these are.
fn full_cache(cores: u8) -> (Node, usize) {
    let mut node = small_node(cores, &["--maxmemory", "64mb", "--maxmemory-policy", "allkeys-lru"]);
    (0..8_000).for_each(|at| drop(node.ask(0, &["SET", &at.to_string(), &"x".repeat(10_000)])));
    let keys = keys(&node);
    (node, keys)
}

fn keys(node: &Node) -> usize {
    node.cores.iter().map(|core| core.keys()).sum()
}

#[test]
fn a_value_costs_keys_as_far_as_it_has_come_and_a_quarter_at_most() {
    let (mut node, before) = full_cache(1);
    let announced = upload(&mut node, 0, 0);
    pass_ticks(&mut node, 700);
    assert!(keys(&node) >= before - 2 && !is_closed(&node, announced));
    let huge = upload(&mut node, 0, 64);
    pass_ticks(&mut node, 500);
    assert!((before * 70 / 100..before * 80 / 100).contains(&keys(&node)) && !is_closed(&node, huge));
    pass_ticks(&mut node, 110);
    assert!(is_closed(&node, huge), "it has stood still above the hard limit for a minute");
}

#[test]
fn the_hard_limit_closes_the_largest_upload_but_one_on_any_core() {
    let (mut node, _) = full_cache(2);
    let uploads = [(0, 64), (1, 16), (0, 8), (0, 8), (0, 8), (0, 1), (0, 1), (0, 1)]
        .map(|(core, mb)| upload(&mut node, core, mb));
    run(&mut node);
    assert_eq!(
        uploads.map(|it| is_closed(&node, it)),
        [false, true, false, false, false, false, false, false]
    );
}

#[test]
fn a_full_cache_takes_a_transaction_that_an_empty_one_takes() {
    let (mut node, _) = full_cache(2);
    let sets: String = (0..5_000).map(|at| format!("SET row{at} {}\r\n", "v".repeat(10_000))).collect();
    send(&mut node, 0, &format!("MULTI\r\n{sets}EXEC\r\n"));
    node.settle();
    assert!(node.text(0).ends_with(&format!("*5000\r\n{}", "+OK\r\n".repeat(5_000))));
}

/// Has slow readers fill a cache's budget with replies of 10 MB, and one more wait. `read` is their command. Returns those that hold.
fn crowd(node: &mut Node, read: &[&str]) -> Vec<u64> {
    node.reads = false;
    let mut clients = Vec::new();
    loop {
        let (client, before) = (node.connect(0), budget(node).total());
        node.ask(client, read);
        if budget(node).total() == before {
            return clients;
        }
        clients.push(client.into());
    }
}

/// Does the same until one waits although the wait has stood still for long.
fn full_crowd(node: &mut Node, read: &[&str]) -> Vec<u64> {
    let mut clients = Vec::new();
    loop {
        clients.extend(crowd(node, read));
        let before = budget(node).total();
        for _ in 0..80 {
            node.moved.1 += 1;
            pass_ticks(node, 1);
        }
        if budget(node).total() == before {
            return clients;
        }
    }
}

#[test]
fn a_client_that_stands_still_is_closed_only_when_nothing_else_ends_a_wait() {
    let (mut node, _) = with_lists(1, &[]);
    node.ask(0, &["RPUSH", "long", &"x".repeat(10 << 20)]);
    node.reads = false;
    node.ask(1, &["HSET", "h", "f", &"x".repeat(200_000)]);
    node.ask(1, &["HGET", "h", "f"]);
    let holders = full_crowd(&mut node, &["LRANGE", "long", "0", "-1"]);
    for _ in 0..20 {
        node.moved.1 += 1;
        pass_ticks(&mut node, 90);
    }
    assert!(!holders.iter().any(|it| is_closed(&node, *it)), "they read, however slowly");
    pass_ticks(&mut node, 20);
    assert!(holders.iter().any(|it| is_closed(&node, *it)) && budget(&node).line.first() == u64::MAX);
    pass_ticks(&mut node, 1_000);
    let waiter = u64::from(node.connect(0)) - 1;
    assert!(!is_closed(&node, waiter) && !is_closed(&node, 1), "nobody waits for their memory");
}

/// Returns a full cache of 256 MB. Its keys with a TTL may be evicted, and a list of 10 MB has none.
fn cache_with_list() -> Node {
    let mut node = small_node(1, &["--maxmemory", "256mb", "--maxmemory-policy", "volatile-lru"]);
    (0..10).for_each(|_| drop(node.ask(0, &["RPUSH", "long", &"x".repeat(1 << 20)])));
    for key in 0..300 {
        node.ask(0, &["SET", &key.to_string(), &"x".repeat(1 << 20), "EX", "9999"]);
    }
    node
}

#[test]
fn slow_readers_cost_a_cache_its_share_and_more_only_when_the_wait_stands_still() {
    let mut node = cache_with_list();
    let (before, holders) = (keys(&node), crowd(&mut node, &["LRANGE", "long", "0", "-1"]));
    let waiters: Vec<u8> = (0..3).map(|_| node.connect(0)).collect();
    waiters.iter().for_each(|&client| drop(node.ask(client, &["LRANGE", "long", "0", "-1"])));
    let held = budget(&node).total();
    node.ask(1, &["LRANGE", "long", "0", "1"]);
    assert!(budget(&node).total() > held + (2 << 20), "a far smaller read does not wait");
    pass_ticks(&mut node, 60);
    assert!(before - keys(&node) < 20 && budget(&node).line.first() != u64::MAX);
    pass_ticks(&mut node, 1_000);
    assert!((20..=66).contains(&(before - keys(&node))) && budget(&node).line.first() == u64::MAX);
    assert!(!holders.iter().any(|it| is_closed(&node, *it)));
}

#[test]
fn a_write_that_only_shows_a_value_costs_a_cache_about_its_share() {
    let mut node = cache_with_list();
    let script = "redis.call('INCR', 'reads') return redis.call('LRANGE', 'long', 0, -1)";
    let before = keys(&node);
    node.reads = false;
    for _ in 0..30 {
        let client = node.connect(0);
        node.ask(client, &["EVAL", script, "0"]);
        pass_ticks(&mut node, 1);
    }
    assert!(before - keys(&node) <= 20, "{} of {before} keys are left", keys(&node));
}

#[test]
fn subscribers_that_pause_cost_a_cache_keys_before_they_are_closed() {
    let (mut node, message) = (cache_with_list(), "m".repeat(1 << 20));
    let subscribers: Vec<u8> = (0..5).map(|_| node.connect(0)).collect();
    subscribers.iter().for_each(|&client| drop(node.ask(client, &["SUBSCRIBE", &client.to_string()])));
    node.reads = false;
    for channel in subscribers.iter().cycle().take(5 * 24) {
        node.ask(0, &["PUBLISH", &channel.to_string(), &message]);
        node.play(0, |core| core.handle_sent(ConnId(0), None));
    }
    pass_ticks(&mut node, 50);
    assert!(!subscribers.iter().any(|it| is_closed(&node, (*it).into())));
}

#[test]
fn clients_that_give_up_their_wait_for_memory_keep_no_new_ones_out() {
    let (mut node, [a, _]) = with_lists(1, &[]);
    let (_others, before) = (take_all_room(&node), node.cores[0].connections());
    node.turn(0, |core| {
        for conn in (1_000..1_300).map(ConnId) {
            core.handle_accepted(conn, "test:1".into(), "test:1".into(), true, None);
            core.handle_received(conn, format!("LRANGE {a} 0 -1\r\n").as_bytes());
        }
    });
    run(&mut node);
    node.turn(0, |core| {
        (1_000..1_150).for_each(|conn| core.handle_closed(ConnId(conn)));
        (1_150..1_300).for_each(|conn| core.handle_half_closed(ConnId(conn)));
    });
    pass_ticks(&mut node, 12);
    assert!(node.outputs.iter().any(|output| matches!(output, Output::ResumeAccept)));
    assert_eq!((node.cores[0].connections(), budget(&node).line.first()), (before, u64::MAX));
}

#[test]
fn popped_data_has_a_minute() {
    let (mut node, [a, _]) = with_lists(1, &[]);
    node.ask(0, &["RPUSH", "jobs", &"x".repeat(5 << 20)]);
    node.reads = false;
    node.ask(0, &["LPOP", "jobs"]);
    let _others = take_all_room(&node);
    node.ask(1, &["LRANGE", &a, "0", "-1"]);
    pass_ticks(&mut node, 590);
    assert!(!is_closed(&node, 0));
    pass_ticks(&mut node, 20);
    assert!(is_closed(&node, 0));
}

#[test]
fn small_jobs_pass_large_replies_and_no_job_is_popped_for_a_worker_that_has_given_up() {
    let pops: [&[&str]; 2] =
        [&["LPOP", "jobs"], &["EVAL", "return redis.call('LPOP', KEYS[1])", "1", "jobs"]];
    for (cores, pop) in [1, 2].into_iter().flat_map(|cores| pops.map(|pop| (cores, pop))) {
        let (mut node, [a, _]) = with_lists(cores, &["--maxmemory", "32mb"]);
        (0..100).for_each(|_| drop(node.ask(0, &["RPUSH", "jobs", &"j".repeat(50_000)])));
        let large_replies = overdraw(&node);
        assert!((0..3).all(|_| node.ask(0, pop).len() > 50_000));
        drop(large_replies);
        let (others, workers) = (take_all_room(&node), [0; 3].map(|core| node.connect(core)));
        assert_eq!(node.ask(workers[0], pop), "");
        send(&mut node, workers[1], &format!("LRANGE {a} 0 -1\r\nSPOP none\r\nLPOP jobs\r\n"));
        send(&mut node, workers[2], &format!("LRANGE {a} 0 -1\r\n"));
        send(&mut node, workers[2], "BRPOP jobs 1\r\n");
        pass_ticks(&mut node, 11);
        for worker in workers {
            node.play(0, |core| core.handle_half_closed(ConnId(worker.into())));
        }
        drop(others);
        run(&mut node);
        assert_eq!(node.ask(1, &["LLEN", "jobs"]), ":97\r\n");
    }
}

#[test]
fn busy_workers_of_a_full_queue_keep_their_jobs_and_hold_producers_back() {
    let (mut node, job) = (small_node(1, &["--maxmemory", "100mb"]), "j".repeat(4 << 20));
    let fill = |node: &mut Node| {
        (0..).take_while(|_| node.ask(0, &["LPUSH", "jobs", &job]).starts_with(':')).count()
    };
    let jobs = fill(&mut node);
    node.reads = false;
    for _ in 0..jobs {
        let worker = node.connect(0);
        node.ask(worker, &["BRPOP", "jobs", "0"]);
    }
    node.reads = true;
    pass_ticks(&mut node, 1_000);
    assert!(jobs > 20 && keys(&node) == 0 && fill(&mut node) == 0);
    assert!(!node.outputs.iter().any(|output| matches!(output, Output::Close(_))));
}

#[test]
fn workers_drain_a_queue_that_has_filled_the_node() {
    for (cores, bytes, at_once) in [(1, 100, 50), (1, 20_000, 1), (2, 20_000, 50), (2, 210_000, 1)] {
        let (mut node, mut pushes) = (small_node(cores, &["--maxmemory", "8mb"]), Vec::new());
        (0..at_once)
            .for_each(|_| commands::write_command(&mut pushes, ["LPUSH", "waiting", &"j".repeat(bytes)]));
        let mut refusals = 0;
        while refusals < 5 {
            node.play(0, |core| core.handle_received(ConnId(0), &pushes));
            node.play_ticks(1);
            refusals += node.text(0).matches("-OOM").take(1).count();
        }
        assert!(
            node.ask(1, &["BLMOVE", "waiting", "active", "RIGHT", "LEFT", "1"]).starts_with('$'),
            "{bytes}"
        );
        if bytes > 100 {
            assert_eq!(node.ask(1, &["HSET", "job", "state", "active"]), ":1\r\n", "{bytes}");
        }
    }
}

#[test]
fn a_script_or_a_transaction_that_fills_the_node_leaves_room_for_a_worker() {
    let add = "local id = redis.call('INCR', 'id') return redis.call('HSET', 'job:' .. id, 'data', ARGV[1])";
    for bytes in [10_000, 40_000, 60_000, 100_000] {
        let (mut script, mut transaction, job) = (Vec::new(), Vec::new(), "j".repeat(bytes));
        commands::write_command(&mut script, ["EVAL", add, "0", &job]);
        let pushes = vec![vec!["RPUSH", "q", &job[..bytes / 10]]; 10];
        let commands = [vec![vec!["MULTI"]], pushes, vec![vec!["EXEC"]]].concat();
        commands.into_iter().for_each(|command| commands::write_command(&mut transaction, command));
        for request in [script, transaction] {
            let mut node = small_node(1, &["--maxmemory", "8mb"]);
            while !node.text(0).contains("OOM") {
                node.receive(0, &request);
                node.play_ticks(1);
            }
            assert_eq!(node.ask(1, &["SET", "lock", "worker"]), "+OK\r\n", "{bytes}");
        }
    }
}

#[test]
fn only_commands_like_those_with_huge_replies_wait_while_the_room_is_overdrawn() {
    let huge = "x".repeat(3 << 20);
    let [text, queue, other] = [key_of(1, "text"), key_of(1, "queue"), key_of(0, "other")];
    let requests = [
        format!("EVAL \"return redis.call('GET', KEYS[1])\" 1 {text}\r\n"),
        format!("GET {text}\r\n"),
        format!("MULTI\r\nCOPY {queue} t\r\nLINDEX t 0\r\nDEL t\r\nEXEC\r\n"),
        format!("MULTI\r\nSADD s {}\r\nSRANDMEMBER s -4000\r\nEXEC\r\n", "m".repeat(1000)),
        format!("MGET {other} {text}\r\n"),
        format!("BLPOP {other} {queue} 0\r\n"),
        format!("MULTI\r\nDEL {other}\r\nLINDEX {queue} 0\r\nEXEC\r\n"),
    ];
    for (cores, request) in [1, 2].into_iter().flat_map(|cores| requests.iter().map(move |it| (cores, it))) {
        let (mut node, [a, _]) = with_lists(cores, &["--maxmemory", "24mb"]);
        node.ask(0, &["SET", &text, &huge]);
        node.ask(0, &["RPUSH", &queue, &huge, &huge]);
        let mut replaced = Claim::default();
        replaced.hold(&budget(&node), Use::Shared, 9 << 20);
        budget(&node).handle_replaced(9 << 20);
        let others = overdraw(&node);
        assert_eq!(budget(&node).balance().overdrawn(), Overdrawn::Large);
        send(&mut node, 0, request);
        assert!(node.replies(0).len() > huge.len(), "nothing is known of {request}");
        send(&mut node, 0, request);
        assert!(node.replies(0).len() < 100, "{cores} cores: {request}");

        assert_eq!(node.ask(1, &["EVAL", "return 7", "0"]), ":7\r\n");
        send(&mut node, 1, "MULTI\r\nSET k v\r\nGET k\r\nEXEC\r\n");
        assert!(node.text(1).ends_with("+OK\r\n$1\r\nv\r\n"));
        send(&mut node, 1, &format!("LRANGE {a} 0 -1\r\n"));
        assert!(node.replies(1).len() > LIST, "a far smaller read waits beside {request}");
        send(&mut node, 1, &format!("BLPOP {other} {} 0.1\r\n", key_of(1, "none")));
        node.pass_ms(200);
        run(&mut node);
        assert_eq!(node.text(1), "*-1\r\n");

        drop(others);
        run(&mut node);
        assert!(node.replies(0).len() > huge.len(), "{cores} cores: {request}");
    }
}

#[test]
fn slow_readers_of_ever_new_scripts_are_closed_at_the_hard_limit() {
    let (mut node, _) = with_lists(2, &[]);
    node.reads = false;
    for script in 0..12 {
        let client = node.connect(script % 2);
        send(&mut node, client, &format!("EVAL \"return string.rep('x', 15000000 + {script})\" 0\r\n"));
        assert!(budget(&node).total() < 100 << 20);
    }
    node.reads = true;
    assert_eq!(node.ask(2, &["EVAL", "return 7", "0"]), ":7\r\n");
}

#[test]
fn a_transaction_with_a_write_repeats_no_short_reply_without_bound() {
    let (mut node, _) = with_lists(1, &[]);
    node.ask(0, &["SET", "page", &"x".repeat(15_000)]);
    send(&mut node, 0, &format!("MULTI\r\n{}INCR n\r\nEXEC\r\n", "GET page\r\n".repeat(10_000)));
    let replies = node.text(0);
    assert!(replies.len() < 60 << 20, "150 MB were asked for");
    assert!(replies.ends_with("'maxmemory' leaves for replies\r\n:1\r\n"));
}

#[test]
fn replies_keep_few_old_versions_of_a_string_alive() {
    let (mut node, [text, _]) = with_lists(2, &[]);
    let changes = format!("SETRANGE {text} 0 y\r\nGET {text}\r\n").repeat(30);
    node.ask(0, &["SET", &text, &"x".repeat(3 << 20)]);
    node.reads = false;
    send(&mut node, 0, &changes);
    assert!(budget(&node).total() < 8 << 20);
    send(&mut node, 1, &format!("MULTI\r\n{changes}EXEC\r\n"));
    assert!(is_closed(&node, 1));
    send(&mut node, 2, &format!("MULTI\r\nINCR n\r\n{}EXEC\r\n", format!("GET {text}\r\n").repeat(30)));
    assert!(!is_closed(&node, 2), "one version counts once");
}

#[test]
fn a_message_counts_once_and_stuck_subscribers_go_before_the_keys() {
    let (mut node, _) = with_lists(2, &["--client-output-buffer-limit", "pubsub 0 0 0"]);
    (1..4).for_each(|client| drop(node.ask(client, &["SUBSCRIBE", "news"])));
    node.reads = false;
    let message = "x".repeat(1 << 20);
    let publish = |node: &mut Node, times| {
        for _ in 0..times {
            node.ask(0, &["PUBLISH", "news", &message]);
            node.play(0, |core| core.handle_sent(ConnId(0), None));
        }
        node.play_ticks(1);
    };
    publish(&mut node, 10);
    assert!((8 << 20..11 << 20).contains(&budget(&node).held(Use::Replies)));
    publish(&mut node, 80);
    assert!((1..4).all(|client| is_closed(&node, client)) && !is_closed(&node, 0));
    assert_eq!((node.cores[0].keys() + node.cores[1].keys(), budget(&node).total()), (2, 0));
}

#[test]
fn a_slow_reader_gets_no_copy_of_its_backlog_when_a_send_ends_beside_a_new_push() {
    for (listen, verb) in [(&["MONITOR"][..], "SET"), (&["SUBSCRIBE", "news"], "PUBLISH")] {
        let (mut node, _) = with_lists(1, &[]);
        node.ask(1, listen);
        node.reads = false;
        let request = format!("{verb} news {}\r\n", "x".repeat(2_000));
        (0..1_000).for_each(|_| node.receive(0, request.as_bytes()));
        node.turn(0, |core| {
            core.handle_received(ConnId(0), request.as_bytes());
            core.handle_sent(ConnId(1), None);
        });
        assert!(budget(&node).held(Use::Replies) > 1 << 20, "{verb}");
    }
}

#[test]
fn a_client_that_writes_before_it_reads_gets_room_for_its_commands() {
    let (mut node, _) = with_lists(1, &[]);
    node.ask(0, &["SET", "page", &"x".repeat(10_000)]);
    let others = leave_room(&node, Balance::room_for_replies, 10 << 20);
    node.reads = false;
    let piece = "GET page\r\n".repeat(10_000);
    for _ in 0..20 {
        node.moved.0 += 1;
        node.receive(0, piece.as_bytes());
        for _ in 0..30 {
            node.pass_ms(10);
            node.step();
        }
        let pauses = node.outputs.iter().filter(|output| matches!(output, Output::PauseReceive(_))).count();
        let resumes = node.outputs.iter().filter(|output| matches!(output, Output::ResumeReceive(_))).count();
        assert_eq!(pauses, resumes, "it can write on");
    }
    drop(others);
    assert!(budget(&node).total() < 4 << 20, "the replies would take 2 GB");
}

#[test]
fn a_command_with_a_reservation_passes_the_gate_that_this_has_shut() {
    let (mut node, [a, _]) = with_lists(1, &[]);
    let _others = overdraw(&node);
    send(&mut node, 0, &format!("DUMP {a}\r\n"));
    assert!(node.text(0).starts_with('$'));
}

#[test]
fn a_transaction_shows_each_of_its_keys_and_all_that_it_removes() {
    const LISTS: usize = 30;
    for (cores, read) in
        [(1, "LRANGE q# 0 -1\r\n"), (2, "LRANGE q# 0 -1\r\nDEL q#\r\n"), (1, "LPOP q# 1\r\nLPOP q# 1\r\n")]
    {
        let mut node = small_node(cores, &["--maxmemory", "66mb"]);
        let element = "x".repeat(1_000_000);
        (0..2 * LISTS).for_each(|at| {
            assert!(node.ask(0, &["RPUSH", &format!("q{}", at / 2), &element]).starts_with(':'))
        });
        node.play_ticks(1);
        assert!(budget(&node).balance().most() < 50_000_000);
        let reads: String = (0..LISTS).map(|list| read.replace('#', &list.to_string())).collect();
        send(&mut node, 0, &format!("MULTI\r\n{reads}EXEC\r\n"));
        assert!(node.replies(0).len() > 2 * LISTS * element.len(), "{read}");
    }
}

#[test]
fn large_reads_of_all_cores_take_turns() {
    let (mut node, [a, _]) = with_lists(2, &[]);
    node.ask(0, &["RPUSH", &a, &"x".repeat(4 << 20)]);
    let mut little = Claim::default();
    little.hold(
        &budget(&node),
        Use::Replies,
        budget(&node).balance().room_for_replies() as usize + (20 << 20),
    );
    let read = format!("LRANGE {a} 0 -1\r\n");
    node.receive(0, read.repeat(30).as_bytes());
    node.receive(1, read.as_bytes());
    (0..20).for_each(|_| _ = node.step());
    assert!(node.replies(1).len() > 4 << 20 && node.replies(0).len() < 100 << 20);
}

#[test]
fn a_divided_pipeline_counts_its_big_values() {
    let (mut node, [a, b]) = with_lists(2, &[]);
    let mut request = Vec::new();
    for (key, bytes) in [(&a, 200_000), (&b, 1)] {
        commands::write_command(&mut request, ["SET", key, &"x".repeat(bytes)]);
    }
    node.play(0, |core| request.chunks(150_000).for_each(|piece| core.handle_received(ConnId(0), piece)));
    run(&mut node);
    assert_eq!((node.text(0).as_str(), budget(&node).total()), ("+OK\r\n+OK\r\n", 0));
}

#[test]
fn a_transaction_shows_a_large_key_in_parts_before_it_deletes_it() {
    const PARTS: usize = 60;
    let (mut node, element) = (small_node(1, &["--maxmemory", "66mb"]), "x".repeat(1_000_000));
    (0..PARTS).for_each(|_| assert!(node.ask(0, &["RPUSH", "q", &element]).starts_with(':')));
    let reads: String = (0..PARTS).map(|at| format!("LRANGE q {at} {at}\r\n")).collect();
    send(&mut node, 0, &format!("MULTI\r\n{reads}DEL q\r\nEXEC\r\n"));
    assert!(node.replies(0).len() > PARTS * element.len());
}

#[test]
fn a_transaction_shows_all_that_it_moves_and_a_sort_all_that_it_reaches() {
    const JOBS: usize = 4_000;
    let job = "x".repeat(15_000);
    let mut node = small_node(1, &["--maxmemory", "72mb"]);
    (0..JOBS).for_each(|_| assert!(node.ask(0, &["RPUSH", "q", &job]).starts_with(':')));
    assert!(budget(&node).balance().most() < 50_000_000);
    send(&mut node, 0, &format!("MULTI\r\n{}EXEC\r\nDEL r\r\n", "LMOVE q r LEFT RIGHT\r\n".repeat(JOBS)));
    assert!(node.replies(0).len() > JOBS * job.len());
    for id in (0..JOBS).map(|id| id.to_string()) {
        node.ask(0, &["SET", &id, &job]);
        node.ask(0, &["RPUSH", "ids", &id]);
    }
    let scripts: String =
        (0..JOBS).map(|id| format!("EVAL \"return redis.call('GET', ARGV[1])\" 0 {id}\r\n")).collect();
    for request in ["SORT_RO ids GET *\r\n".into(), format!("MULTI\r\n{scripts}EXEC\r\n")] {
        send(&mut node, 0, &request);
        assert!(node.replies(0).len() > JOBS * job.len());
    }
}

#[test]
fn watched_keys_cost_no_keys_and_are_bounded() {
    let (mut node, _) = with_lists(1, &[]);
    let watch = |node: &mut Node, prefix: &str| {
        let keys: Vec<String> = (0..2_000).map(|at| format!("{prefix}{at:08000}")).collect();
        node.ask(0, &["WATCH"].into_iter().chain(keys.iter().map(String::as_str)).collect::<Vec<_>>())
    };
    assert_eq!(watch(&mut node, "a"), "+OK\r\n");
    node.play_ticks(3);
    assert_eq!(node.cores[0].keys(), 2);
    assert_eq!(watch(&mut node, "b"), "-ERR the transaction is too long\r\n");
    send(&mut node, 0, "MULTI\r\nINCR n\r\nEXEC\r\n");
    assert_eq!((node.text(0).as_str(), budget(&node).total()), ("+OK\r\n+QUEUED\r\n*-1\r\n", 0));
}

#[test]
fn a_script_that_publishes_more_than_the_room_ends_well_and_closes_who_misses_a_message() {
    let (mut node, _) = with_lists(2, &["--client-output-buffer-limit", "pubsub 0 0 0"]);
    for (client, channel) in [(1, "flood"), (2, "late"), (3, "early")] {
        node.ask(client, &["SUBSCRIBE", channel]);
    }
    let script = "local text = string.rep('x', 1000000) redis.call('PUBLISH', 'early', 'hello') \
        for i = 1, 100 do redis.call('PUBLISH', 'flood', text) end return redis.call('PUBLISH', 'late', 'hello')";
    send(&mut node, 0, &format!("EVAL \"{script}\" 0\r\n"));
    assert_eq!(node.text(0), ":1\r\n");
    assert_eq!([1, 2, 3].map(|client| is_closed(&node, client)), [true, true, false]);
    assert!(node.text(3).ends_with("hello\r\n"));
}

#[test]
fn slow_readers_of_a_string_cost_nothing_until_it_is_replaced() {
    let (mut node, huge) = (with_lists(1, &[]).0, "x".repeat(8 << 20));
    node.ask(0, &["SET", "text", &huge]);
    let read = |node: &mut Node| {
        let client = node.connect(0);
        // The harness keeps no reply that is not read, so a second one waits behind the first.
        node.reads = false;
        node.ask(client, &["PING"]);
        node.ask(client, &["GET", "text"]);
        node.reads = true;
    };
    (0..50).for_each(|_| read(&mut node));
    assert_eq!(budget(&node).total(), 0);
    for _ in 0..50 {
        node.ask(0, &["SET", "text", &huge]);
        read(&mut node);
    }
    assert!((32 << 20..80 << 20).contains(&budget(&node).total()), "{}", budget(&node).total());
    assert!(!node.outputs.iter().any(|output| matches!(output, Output::Close(_))));
}

#[test]
fn a_wait_for_many_keys_is_counted_and_bounded() {
    let (mut node, _) = with_lists(2, &[]);
    let keys: Vec<String> = (0..30_000).map(|at| at.to_string()).collect();
    let pop: Vec<&str> = ["BLPOP"].into_iter().chain(keys.iter().map(String::as_str)).chain(["0"]).collect();
    assert_eq!(node.ask(0, &pop), "");
    assert!(budget(&node).balance().counted() > 6 << 20);
    assert!(node.ask(1, &pop).starts_with("-OOM"));
    send(&mut node, 1, "RPUSH 7 job\r\n");
    assert!(node.text(0).ends_with("job\r\n") && budget(&node).total() == 0);
}

#[test]
fn a_pipeline_that_is_never_read_ends_at_the_hard_limit() {
    let (mut node, _) = with_lists(1, &[]);
    node.reads = false;
    let piece = format!("ECHO {}\r\n", "x".repeat(10_000)).repeat(100);
    let pieces = (0..200).take_while(|_| {
        node.moved.0 += piece.len() as u64;
        node.receive(0, piece.as_bytes());
        pass_ticks(&mut node, 2);
        !is_closed(&node, 0)
    });
    assert!((60..100).contains(&pieces.count()));
}

#[test]
fn a_far_smaller_read_does_not_wait_behind_many_large_ones() {
    let (mut node, [a, b]) = with_lists(1, &[]);
    node.ask(0, &["RPUSH", &b, &"x".repeat(4 << 20)]);
    let others = take_all_room(&node);
    let large: Vec<u8> = (0..40).map(|_| node.connect(0)).collect();
    large.iter().for_each(|&client| drop(node.ask(client, &["LRANGE", &b, "0", "-1"])));
    send(&mut node, 0, &format!("LRANGE {a} 0 -1\r\n"));
    assert!(node.replies(0).is_empty());
    drop(others);
    let _others = overdraw(&node);
    run(&mut node);
    assert!(node.replies(0).len() > LIST && node.replies(large[0]).is_empty());
}

#[test]
fn tours_that_are_admitted_together_wait_for_room_one_by_one() {
    const CLIENTS: u64 = 30;
    for cores in [1, 2] {
        let (mut node, _) = with_lists(cores, &[]);
        (0..100).for_each(|at| drop(node.ask(0, &["SET", &format!("{at:010000}"), "v"])));
        let others = take_all_room(&node);
        node.turn(0, |core| {
            for conn in (4..CLIENTS).map(ConnId) {
                core.handle_accepted(conn, "test:1".into(), "test:1".into(), true, None);
                core.handle_received(conn, b"KEYS *\r\n");
            }
        });
        run(&mut node);
        assert!(node.sends.len() <= 3, "{} replies on {cores} cores", node.sends.len());
        drop(others);
        node.play_ticks(50);
        run(&mut node);
        assert!((4..CLIENTS).all(|client| node.replies(client as u8).len() > 1_000_000));
    }
}
