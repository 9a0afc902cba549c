//! Clients that read late, slowly or never: how much the core runs for them, and when it ends them.

use crate::harness::Node;
use node::{BusLoad, ConnId, Core, Output};

const CLIENT: ConnId = ConnId(0);
const OTHER: ConnId = ConnId(1);
/// Sent by reference, so that gigabytes of replies take no memory.
const VALUE: usize = 1 << 20;
/// Commands that run together, however long their replies are.
const CHUNK: usize = 32;
const MS: u64 = 1_000;

/// A node whose clients read nothing.
fn with_timeout(timeout: &str) -> Node {
    let mut node = Node::started_with(1, None, &["--timeout", timeout]);
    node.reads = false;
    node
}

/// The same, with a client that has sent so many GETs of a large value.
fn with_gets(timeout: &str, gets: usize) -> Node {
    let (mut node, mut commands) = (with_timeout(timeout), Vec::new());
    commands::write_command(&mut commands, [&b"SET"[..], b"page", &vec![b'x'; VALUE]]);
    (0..gets).for_each(|_| commands::write_command(&mut commands, ["GET", "page"]));
    node.play(0, |core| core.handle_received(CLIENT, &commands));
    node
}

/// How many GETs have run.
fn served(node: &Node) -> usize {
    node.cores[0].keyspace().stats().hits as usize
}

fn is_open(node: &Node) -> bool {
    !node.outputs.iter().any(|output| matches!(output, Output::Close(CLIENT)))
}

/// The lines of the server's log.
fn log(node: &Node) -> Vec<&str> {
    let lines = node.outputs.iter().filter_map(|output| match output {
        Output::Log(_, text) => Some(&text[..]),
        _ => None,
    });
    lines.collect()
}

/// Lets so much time pass, with turns only when the core asks for them.
fn pass(node: &mut Node, us: u64) {
    let end = node.now_us + us;
    while let Some(next_ms) = node.cores[0].next_wait_ms().filter(|ms| *ms * MS <= end) {
        node.now_us = node.now_us.max(next_ms * MS);
        node.play(0, |_| {});
    }
    node.now_us = node.now_us.max(end);
}

/// Lets seconds pass, each with a tick.
fn tick(node: &mut Node, seconds: usize) {
    for _ in 0..seconds {
        pass(node, 1_000 * MS);
        node.play(0, Core::handle_timer);
    }
}

#[test]
fn a_client_that_takes_nothing_gets_a_gigabyte_of_room_and_is_closed_then() {
    let mut node = with_gets("0", 2_000);
    assert!(served(&node) <= CHUNK, "the first replies fill the usual room");
    pass(&mut node, 1_000 * MS);
    let most = served(&node);
    assert!((1024..1024 + CHUNK).contains(&most) && is_open(&node), "{most} MB");
    pass(&mut node, 8_000 * MS);
    assert!(is_open(&node), "there is time to read");
    pass(&mut node, 2_000 * MS);
    assert_eq!((served(&node), is_open(&node)), (most, false));
    let [line] = log(&node)[..] else { panic!("{:?}", log(&node)) };
    assert!(line.starts_with("Closing client that sends commands and reads no replies: id=1 "), "{line}");
    assert_eq!(node.cores[0].connections(), 1, "the other client stays");
}

#[test]
fn a_client_that_takes_a_little_now_and_then_gets_no_more_room() {
    let mut node = with_gets("0", 2_000);
    for _ in 0..1_000 {
        pass(&mut node, 50 * MS);
        node.moved.1 += 1;
    }
    assert!(served(&node) <= CHUNK && is_open(&node), "{} MB", served(&node));
}

#[test]
fn timeout_spares_a_client_that_takes_its_reply_slowly() {
    let mut node = with_gets("3", 1);
    for _ in 0..10 {
        tick(&mut node, 2);
        node.moved.1 += 1;
    }
    assert!(is_open(&node), "{:?}", log(&node));
    // At the last look something had moved.
    tick(&mut node, 3 + 3 + 2);
    assert!(!is_open(&node), "it has taken nothing for too long");
    let told = log(&node).iter().any(|line| line.starts_with("Closing idle client: id=1 "));
    assert!(told, "{:?}", log(&node));
}

#[test]
fn timeout_spares_a_client_that_sends_a_large_value_slowly() {
    let mut node = with_timeout("3");
    node.play(0, |core| core.handle_received(CLIENT, b"*3\r\n$3\r\nSET\r\n$4\r\npage\r\n$1000000\r\nx"));
    for _ in 0..10 {
        tick(&mut node, 2);
        node.moved.0 += 1;
    }
    assert!(is_open(&node), "{:?}", log(&node));
    tick(&mut node, 3 + 3 + 2);
    assert!(!is_open(&node), "nothing has come for too long");
}

#[test]
fn timeout_begins_when_a_client_that_waited_for_a_key_is_answered() {
    let mut node = with_timeout("3");
    node.reads = true;
    node.ask(0, &["BLPOP", "queue", "0"]);
    tick(&mut node, 2);
    node.ask(1, &["PING"]);
    tick(&mut node, 2);
    node.ask(1, &["RPUSH", "queue", "job"]);
    tick(&mut node, 2);
    assert!(is_open(&node), "it was answered two seconds ago: {:?}", log(&node));
    tick(&mut node, 3);
    assert!(!is_open(&node));
}

#[test]
fn a_client_that_sends_nothing_more_is_closed_when_it_has_its_replies() {
    let mut node = with_gets("0", 100);
    node.play(0, |core| core.handle_half_closed(CLIENT));
    node.reads = true;
    // It begins to read: the send under way ends, and with it all others.
    node.play(0, |core| core.handle_sent(CLIENT, None));
    pass(&mut node, 10 * MS);
    assert_eq!((served(&node), is_open(&node)), (100, false));
    assert_eq!(node.cores[0].connections(), 1, "the other client stays");
    // One that has nothing to wait for is closed at once.
    node.play(0, |core| core.handle_half_closed(OTHER));
    assert_eq!((node.cores[0].connections(), node.cores[0].is_settled()), (0, true));
}

#[test]
fn a_client_that_sends_nothing_more_and_reads_nothing_has_ten_seconds() {
    let mut node = with_gets("0", 100);
    pass(&mut node, 60_000 * MS);
    node.play(0, |core| core.handle_half_closed(CLIENT));
    pass(&mut node, 9_900 * MS);
    assert_eq!((served(&node), is_open(&node)), (100, true), "{:?}", log(&node));
    node.moved.1 += 1;
    pass(&mut node, 9_900 * MS);
    assert!(is_open(&node), "it has read a little: {:?}", log(&node));
    pass(&mut node, 300 * MS);
    assert!(!is_open(&node));
    assert_eq!(node.cores[0].connections(), 1);
}

#[test]
fn nobody_waits_for_a_key_who_sends_nothing_more() {
    let mut node = with_timeout("0");
    node.reads = true;
    node.ask(0, &["BLPOP", "queue", "0"]);
    node.play(0, |core| core.handle_half_closed(CLIENT));
    assert_eq!((node.cores[0].connections(), is_open(&node)), (1, false));
    node.ask(1, &["RPUSH", "queue", "job"]);
    assert_eq!(node.cores[0].keys(), 1, "it is nobody's");
}

#[test]
fn a_publisher_that_waits_for_the_bus_gets_no_room_for_its_input() {
    let mut node = with_timeout("0");
    node.play(0, |core| core.set_bus_load(BusLoad::Behind));
    let publish = format!("PUBLISH news {}\r\n", "x".repeat(10_000));
    let is_paused =
        |node: &Node| node.outputs.iter().any(|output| matches!(output, Output::PauseReceive(CLIENT)));
    let is_paused = (0..1_000).any(|_| {
        node.play(0, |core| core.handle_received(CLIENT, publish.as_bytes()));
        is_paused(&node)
    });
    assert!(is_paused);
    pass(&mut node, 1_000 * MS);
    assert!(is_open(&node) && !node.outputs.iter().any(|output| matches!(output, Output::ResumeReceive(_))));
}
