//! What clients are told without asking, and when: published messages, and keys that their caches have to drop.

use crate::harness::{Node, brief, key_of};
use commands::Now;
use node::{ConnId, Core, Errand, FromControl, ToCluster, ToControl};
use resp::OwnedBatch;
use std::sync::Arc;

/// Sends a line as a command, and returns all that the client has got since the last look, in one line.
fn say(node: &mut Node, client: u8, line: &str) -> String {
    let words: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
    let replies = node.run(client, &words);
    String::from_utf8(replies).expect("words").replace("\r\n", " ").trim_end().to_string()
}

/// Clients 0 and 2 are on core 0, clients 1 and 3 on core 1.
#[test]
fn messages_reach_the_subscribers_of_all_cores() {
    let mut node = Node::new(2);
    for client in 0..3 {
        let confirmation = say(&mut node, client, "SUBSCRIBE news");
        assert_eq!(confirmation, "*3 $9 subscribe $4 news :1");
    }
    assert_eq!(say(&mut node, 3, "PUBLISH news x"), ":3");
    for client in 0..3 {
        assert_eq!(node.replies(client), b"*3\r\n$7\r\nmessage\r\n$4\r\nnews\r\n$1\r\nx\r\n");
    }
    assert_eq!(say(&mut node, 0, "UNSUBSCRIBE"), "*3 $11 unsubscribe $4 news :0");
    assert_eq!(say(&mut node, 3, "PUBLISH news y"), ":2");
    assert_eq!(node.replies(0), b"");
}

/// Lets core 0 take turns for a minute, while core 1 is busy and reads nothing.
fn pass_a_minute_on_core_0(node: &mut Node) {
    for _ in 0..6 {
        node.pass_ms(10_000);
        node.tick(0);
    }
}

/// Client 1 does not wait for the reply of SUBSCRIBE, and its core has not read it when client 0 publishes.
#[test]
fn a_message_waits_for_a_subscription_that_a_busy_core_has_not_read() {
    let key = key_of(0, "k");
    let code = "#!lua name=l\nredis.register_function('f', function() return redis.call('publish', 'news', 'x') end)";
    let script = "return(redis.call(ARGV[1],'news','x'))";
    for (events, subscription, lines, reply) in [
        ("", "SUBSCRIBE news", "PUBLISH news x", ":1"),
        ("", "PSUBSCRIBE n*", "SET KEY 1, PUBLISH news x", ":1"),
        ("", "SSUBSCRIBE news", "SPUBLISH news x", ":1"),
        ("", "SUBSCRIBE news", "MULTI, SET KEY 1, PUBLISH news x, EXEC", ":1"),
        ("", "SUBSCRIBE news", "EVAL SCRIPT 1 KEY publish", ":1"),
        ("", "SUBSCRIBE news", "EVALSHA SHA 0 publish", ":1"),
        ("", "SUBSCRIBE news", "MULTI; EVALSHA SHA 1 KEY publish; EXEC", ":1"),
        ("", "SUBSCRIBE news", "FCALL f 1 KEY", ":1"),
        ("K$", "SUBSCRIBE __keyspace@0__:KEY", "SET KEY 1", "+OK"),
        ("Ex", "SUBSCRIBE __keyevent@0__:expired", "SET KEY 1 PX 1", "+OK"),
    ] {
        let mut node = Node::started_with(2, None, &["--notify-keyspace-events", events]);
        assert_eq!(node.ask(0, &["FUNCTION", "LOAD", code]), "$1\r\nl\r\n");
        let sha = node.ask(0, &["SCRIPT", "LOAD", script])[5..45].to_owned();
        let bytes = |line: &str| {
            let line = line.replace("KEY", &key).replace("SCRIPT", &format!("\"{script}\""));
            format!("{}\r\n", line.replace(" SHA", &format!(" {sha}")).replace(", ", "\r\n")).into_bytes()
        };
        node.unread = 1 << 1;
        lines.split("; ").for_each(|line| node.receive(0, &bytes(line)));
        pass_a_minute_on_core_0(&mut node);
        node.receive(1, &bytes(subscription));
        node.unread = 0;
        node.settle();
        node.pass_ms(2);
        node.play_ticks(1);
        let (answer, heard) = (node.text(0), node.text(1));
        assert!(answer.ends_with(&format!("{reply}\r\n")), "{lines}: {answer}");
        assert_eq!(heard.matches("message\r\n").count(), 1, "{lines}: {heard}");
    }
}

#[test]
fn only_commands_that_could_miss_a_subscriber_wait_for_a_busy_core() {
    let (result, other) = (key_of(0, "result"), key_of(0, "other"));
    let silent = format!("EVAL \"for i = 1, 2 do redis.call('incr', KEYS[1]) end\" 1 {other}");
    for (line, waits) in [
        (format!("GET {result}"), true),
        ("PUBSUB NUMSUB news".into(), true),
        (format!("GET {other}"), false),
        (silent, false),
        ("PING".into(), false),
    ] {
        let mut node = Node::new(2);
        node.unread = 1 << 1;
        node.receive(0, format!("MULTI\r\nSET {result} 1\r\nPUBLISH news x\r\nEXEC\r\n").as_bytes());
        assert_eq!(node.exchange(2, &format!("{line}\r\n")).is_empty(), waits, "{line}");
        node.settle();
        node.replies(2);
        assert_eq!(node.exchange(2, &format!("GET {result}\r\n")), "$1\r\n1\r\n", "the mark has ended");
    }
}

/// Core 1 has answered the publisher's question, and is busy again when the SUBSCRIBE comes.
#[test]
fn a_client_that_subscribes_while_a_publisher_waits_finds_the_result_or_gets_the_message() {
    let (mut node, key) = (Node::new(2), key_of(0, "k"));
    node.unread = 1 << 1;
    node.receive(0, format!("MULTI\r\nSET {key} 1\r\nPUBLISH news x\r\nEXEC\r\n").as_bytes());
    assert!(node.deliver(1));
    node.turn(1, |_| ());
    node.receive(2, format!("GET {key}\r\n").as_bytes());
    assert!(node.deliver(0));
    assert!(node.text(0).ends_with(":0\r\n"));
    node.receive(1, b"SUBSCRIBE news\r\n");
    node.settle();
    assert_eq!(node.text(2), "$1\r\n1\r\n");
}

/// The message comes at the end of a long turn of the subscriber's core, which is the only one.
#[test]
fn messages_of_a_primary_and_of_the_bus_wait_until_the_core_has_read() {
    let mut node = Node::new(1);
    node.unread = 1;
    let errand = Errand { commands: OwnedBatch::of(&["PUBLISH", "news", "x"]), ..Errand::default() };
    node.turn(0, |core| {
        core.handle_control(FromControl::Run(Box::new(errand)));
        core.handle_control(FromControl::AwaitSubscribers);
    });
    assert!(node.told.is_empty());
    assert!(node.exchange(0, "SUBSCRIBE news\r\n").ends_with("$1\r\nx\r\n"));
    assert!(
        node.told.iter().any(|(_, told)| matches!(told, ToControl::Cluster(ToCluster::SubscribersKnown)))
    );
}

#[test]
fn a_client_gets_its_own_message_behind_the_reply() {
    for cores in [1, 2] {
        let mut node = Node::new(cores);
        say(&mut node, 0, "HELLO 3");
        say(&mut node, 0, "SUBSCRIBE a");
        assert_eq!(say(&mut node, 0, "PUBLISH a x"), ":1 >3 $7 message $1 a $1 x", "{cores} cores");
        say(&mut node, 0, "MULTI");
        say(&mut node, 0, "PUBLISH a y");
        assert_eq!(say(&mut node, 0, "EXEC"), "*1 :1 >3 $7 message $1 a $1 y", "{cores} cores");
    }
}

/// Whichever cores have the two keys, the reader and the writer: when the reader sees the second write, it has been told of
/// the first.
#[test]
fn a_cache_is_told_before_its_client_can_see_a_later_change() {
    for case in 0..16 {
        let (mut node, bit) = (Node::new(2), |at: u8| case >> at & 1);
        let (first, second) = (key_of(bit(0), "k"), format!("{{{}}}2", key_of(bit(1), "k")));
        let (reader, writer) = (bit(2), 2 + bit(3));
        say(&mut node, reader, "HELLO 3");
        say(&mut node, reader, "CLIENT TRACKING ON");
        say(&mut node, writer, &format!("SET {first} 1"));
        assert_eq!(say(&mut node, reader, &format!("GET {first}")), "$1 1");
        // Everybody sends before anybody is answered.
        let (set, get) = ([b"SET", first.as_bytes(), b"2"], [b"GET", second.as_bytes()]);
        node.send(writer, &[&set, &[b"SET", second.as_bytes(), b"2"]]);
        for _ in 0..6 {
            node.send(reader, &[&get]);
        }
        node.settle();
        let heard = String::from_utf8(node.replies(reader)).expect("words");
        let told = heard.find("invalidate").expect("the reader is told");
        assert!(heard.find("$1\r\n2\r\n").is_none_or(|seen| told < seen), "case {case}: {heard}");
    }
}

#[test]
fn a_cache_hears_of_its_own_change_behind_the_reply() {
    for core in [0, 1] {
        let (mut node, key) = (Node::new(2), key_of(core, "k"));
        say(&mut node, 0, "HELLO 3");
        say(&mut node, 0, "CLIENT TRACKING ON");
        say(&mut node, 0, &format!("GET {key}"));
        let expected = format!("+OK >2 $10 invalidate *1 $2 {key}");
        node.send(0, &[&[b"SET", key.as_bytes(), b"1"]]);
        node.settle();
        assert_eq!(node.sends.len(), 1, "one piece, or the client may look at its cache in between");
        assert_eq!(brief(&node.replies(0)), expected);
        assert_eq!(say(&mut node, 0, &format!("SET {key} 1")), "+OK", "the key was not read again");
    }
}

/// No other command and no tick follows the one that waits.
#[test]
fn the_events_of_a_command_are_published_before_it_waits() {
    let cases = [
        ("keymiss", "DEL KEY", "XREAD BLOCK 0 STREAMS KEY 0"),
        ("expired", "SET KEY x PX 1", "BLPOP KEY 0"),
        (
            "xgroup-createconsumer",
            "XGROUP CREATE KEY g $ MKSTREAM",
            "XREADGROUP GROUP g c BLOCK 0 STREAMS KEY >",
        ),
    ];
    for (event, before, waits) in cases {
        for (cores, home) in [(1, 0), (2, 0), (2, 1)] {
            let mut node = Node::started_with(cores, None, &["--notify-keyspace-events", "KAm"]);
            let key = key_of(home, "k");
            say(&mut node, 0, &before.replace("KEY", &key));
            say(&mut node, 1, &format!("SUBSCRIBE __keyspace@0__:{key}"));
            node.pass_ms(2);
            assert_eq!(say(&mut node, 0, &waits.replace("KEY", &key)), "", "{waits} waits");
            let heard = String::from_utf8(node.replies(1)).expect("words");
            assert!(heard.contains(event), "{heard:?} for {waits}, on core {home} of {cores}");
        }
    }
}

#[test]
fn a_monitor_sees_commands_of_all_cores_in_their_order() {
    let mut node = Node::new(2);
    assert_eq!(say(&mut node, 0, "MONITOR"), "+OK");
    let keys = [key_of(0, "k"), key_of(1, "k")];
    let commands: Vec<[&[u8]; 3]> = (0..8).map(|at| [&b"SET"[..], keys[at % 2].as_bytes(), b"x"]).collect();
    let commands: Vec<&[&[u8]]> = commands.iter().map(|words| &words[..]).collect();
    node.send(1, &commands);
    node.settle();
    let lines = String::from_utf8(node.replies(0)).expect("ASCII");
    let seen: Vec<&str> = lines.lines().filter_map(|line| line.split('"').nth(3)).collect();
    assert_eq!(seen, (0..8).map(|at| &keys[at % 2][..]).collect::<Vec<_>>());
}

/// One turn of a lone core. The sends of the turn before end in it, after the new input was read, as in the event loop.
/// Returns the connections to which something is sent.
fn turn(core: &mut Core, sent: Vec<ConnId>, client: ConnId, input: &[u8]) -> Vec<ConnId> {
    core.begin_turn(Now { unix_us: 1_700_000_000_000_000 });
    if !input.is_empty() {
        core.handle_received(client, input);
    }
    sent.into_iter().for_each(|conn| core.handle_sent(conn, None));
    core.run_runnable();
    core.seal_as(None);
    std::iter::from_fn(|| core.poll_send()).map(|(conn, ..)| conn).collect()
}

/// The kernel needs some microseconds for each send, so thousands of them take long.
#[test]
fn a_publisher_is_answered_before_all_subscribers_have_the_message() {
    const SUBSCRIBERS: u64 = 1000;
    let mut node = Node::new(1);
    let (core, publisher, mut sent) = (&mut node.cores[0], ConnId(0), Vec::new());
    for conn in (10..10 + SUBSCRIBERS).map(ConnId) {
        let address: Arc<str> = Arc::from("test:1");
        core.handle_accepted(conn, Arc::clone(&address), address, true, None);
        sent = turn(core, sent, conn, b"SUBSCRIBE a\r\n");
    }
    let mut sends = 0;
    for _ in 0..3 {
        sent = turn(core, sent, publisher, b"PUBLISH a x\r\n");
        assert!(sent.contains(&publisher));
        assert!(sent.len() < 100, "{} sends in one turn", sent.len());
        sends += sent.len() as u64;
    }
    while !sent.is_empty() {
        sent = turn(core, sent, publisher, b"");
        sends += sent.len() as u64;
    }
    // The messages that a subscriber has not got leave together.
    assert!((SUBSCRIBERS..SUBSCRIBERS + 300).contains(&sends), "{sends} sends for three messages");
}

/// The script changes a key, then needs one of the other core, and begins again with all keys.
#[test]
fn a_cache_is_told_of_a_script_that_began_again() {
    for core in 0..2 {
        let mut node = Node::new(2);
        let (key, other) = (key_of(core, "k"), key_of(1 - core, "k"));
        say(&mut node, 0, "HELLO 3");
        say(&mut node, 0, "CLIENT TRACKING ON");
        say(&mut node, 1, &format!("SET {key} old"));
        assert_eq!(say(&mut node, 0, &format!("GET {key}")), "$3 old");
        let script = b"redis.call('SET',KEYS[1],'new') return redis.call('EXISTS',ARGV[1])";
        assert_eq!(node.run(1, &[b"EVAL", script, b"1", key.as_bytes(), other.as_bytes()]), b":0\r\n");
        node.settle();
        let told = String::from_utf8(node.replies(0)).expect("words");
        assert!(told.contains("invalidate") && told.contains(&key), "{told:?} of a key of core {core}");
    }
}

/// Its client is closed when the transaction has ended.
#[test]
fn a_transaction_that_kills_its_client_runs_to_its_end() {
    for cores in 1..3 {
        let mut node = Node::new(cores);
        let id = say(&mut node, 0, "CLIENT ID").replace(':', "");
        for line in ["MULTI", "INCR a", &format!("CLIENT KILL ID {id} SKIPME no"), "INCR b", "EXEC"] {
            say(&mut node, 0, line);
        }
        assert_eq!(say(&mut node, 1, "MGET a b"), "*2 $1 1 $1 1", "{cores} cores");
    }
}

#[test]
fn a_monitor_is_not_closed_for_being_idle() {
    let mut node = Node::started_with(1, None, &["--timeout", "1"]);
    assert_eq!(node.say(0, &[b"MONITOR"]), "+OK");
    node.pass_ms(5000);
    node.tick(0);
    assert_eq!(node.cores[0].connections(), 1, "the other client is closed");
    assert!(node.say(0, &[b"PING"]).starts_with("+PONG"));
}

/// Whichever cores have the client, the large value and the only key that may be evicted.
#[test]
fn a_cache_hears_of_what_its_write_has_evicted_between_that_reply_and_the_next() {
    for case in 0..8 {
        let bit = |at: u8| case >> at & 1;
        let limit =
            ["--cluster-enabled", "no", "--maxmemory", "2mb", "--maxmemory-policy", "volatile-random"];
        let mut node = Node::started_with(2, None, &limit);
        node.shares_memory = true;
        let (client, large, volatile) = (bit(0), key_of(bit(1), "large"), key_of(bit(2), "v"));
        for line in
            ["HELLO 3", "CLIENT TRACKING ON", &format!("SETEX {volatile} 100 x"), &format!("GET {volatile}")]
        {
            say(&mut node, client, line);
        }
        node.receive(client, format!("SETBIT {large} 16000000 0\r\n").as_bytes());
        let mut heard = node.text(client);
        while heard.is_empty() && node.step() {
            heard = node.text(client);
        }
        heard += &say(&mut node, client, &format!("GETBIT {large} 0"));
        let invalidation = format!(">2 $10 invalidate *1 ${} {volatile}", volatile.len());
        assert_eq!(brief(heard.as_bytes()), format!(":0 {invalidation} :0"), "case {case}");
    }
}

#[test]
fn a_cache_that_has_sent_half_a_command_waits_for_no_eviction() {
    let limit = ["--cluster-enabled", "no", "--maxmemory", "1mb", "--maxmemory-policy", "allkeys-random"];
    let mut node = Node::started_with(2, None, &limit);
    node.cores[0].set_elsewhere(node::Elsewhere { used: 10 << 20, has_victims: true, merit: 0 });
    say(&mut node, 0, "CLIENT TRACKING ON");
    assert!(node.exchange(0, "*1\r\nXX\r\n").starts_with("-ERR Protocol error"));
}
