//! Which pipelines are divided while clients listen.

use crate::harness::{Node, key_of};

/// Returns a node with two cores that publishes all events. Client 1 has sent these lines.
fn node_after(lines: &str) -> Node {
    let mut node = Node::started_with(2, None, &["--notify-keyspace-events", "KEA"]);
    send(&mut node, 1, lines);
    node
}

/// Sends lines together, and returns all that the client has got since the last look.
fn send(node: &mut Node, client: u8, lines: &str) -> String {
    node.send_bytes(client, format!("{}\r\n", lines.replace(", ", "\r\n")).as_bytes());
    node.settle();
    String::from_utf8(node.replies(client)).expect("words").replace("\r\n", " ")
}

#[test]
fn a_pipeline_is_divided_unless_a_subscriber_could_tell() {
    for (listener, divides_writes) in [
        ("PING", true),
        ("SUBSCRIBE news, PSUBSCRIBE user.*", true),
        ("SUBSCRIBE __keyevent@0__:expired, PSUBSCRIBE __keyevent@*__:evicted", true),
        ("PSUBSCRIBE __keyspace@0__:other*", true),
        ("PSUBSCRIBE *, PUNSUBSCRIBE", true),
        ("MONITOR", true),
        ("HELLO 3, CLIENT TRACKING ON, GET other", true),
        ("SUBSCRIBE __keyevent@0__:set", false),
        ("PSUBSCRIBE __keyspace@0__:k*", false),
    ] {
        for (pipeline, is_divided) in [("GET FAR, GET HERE", true), ("SET FAR 1, SET HERE 1", divides_writes)]
        {
            let mut node = node_after(listener);
            let pipeline = pipeline.replace("FAR", &key_of(1, "k")).replace("HERE", &key_of(0, "k"));
            let before = node.cores[0].facts().totals.entries;
            send(&mut node, 0, &pipeline);
            let entries = node.cores[0].facts().totals.entries - before;
            assert_eq!(entries, u64::from(is_divided), "{pipeline} beside {listener}");
        }
    }
}

#[test]
fn a_key_that_expires_in_a_divided_pipeline_has_its_event() {
    let mut node = node_after("SUBSCRIBE __keyevent@0__:expired");
    let keys = [key_of(0, "k"), key_of(1, "k")];
    send(&mut node, 0, &format!("SET {} 1 PX 1, SET {} 1 PX 1", keys[0], keys[1]));
    node.pass_ms(2);
    assert_eq!(send(&mut node, 0, &format!("GET {}, GET {}", keys[0], keys[1])), "$-1 $-1 ");
    let heard = String::from_utf8(node.replies(1)).expect("words");
    assert!(keys.iter().all(|key| heard.matches(key).count() == 1), "{heard}");
}

#[test]
fn a_key_that_expires_in_a_script_which_begins_again_has_one_event() {
    let key = key_of(0, "k");
    for call in ["'get', KEYS[1]", "'append', KEYS[1], 'x'"] {
        for between in ["", "redis.call('publish', 'news', 'x')"] {
            let mut node = node_after("SUBSCRIBE __keyevent@0__:expired");
            node.ask(0, &["SET", &key, "1", "PX", "1"]);
            node.now_us += 2_000;
            let script = format!("redis.call({call}) {between} return redis.call('dbsize')");
            node.ask(0, &["EVAL", &script, "1", &key]);
            let heard = node.text(1);
            assert_eq!(heard.matches(&key).count(), 1, "{script}: {heard}");
        }
    }
}

#[test]
fn a_cache_hears_of_the_keys_of_its_divided_pipeline() {
    let keys = [key_of(0, "k"), key_of(1, "k")];
    for read in [format!("GET {}, GET {}", keys[0], keys[1]), format!("MGET {} {}", keys[0], keys[1])] {
        let mut node = node_after("HELLO 3, CLIENT TRACKING ON");
        send(&mut node, 1, &read);
        assert_eq!(node.cores[1].facts().totals.entries, 1, "{read} is divided");
        for key in &keys {
            send(&mut node, 0, &format!("SET {key} 1"));
            assert_eq!(
                node.replies(1),
                format!(">2\r\n$10\r\ninvalidate\r\n*1\r\n$2\r\n{key}\r\n").as_bytes()
            );
        }
    }
}
