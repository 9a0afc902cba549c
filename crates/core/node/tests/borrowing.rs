//! What needs keys of several cores shares the time for which the cores wait for each other.

use crate::harness::{self, Node, key_of};

/// Returns in how many turns of all cores clients 0 and 2 of core 0 are answered, who send these lines together.
fn turns(lines: &[&[String]]) -> usize {
    let mut node = Node::new(2);
    for name in ["a", "b"] {
        node.run(0, &[b"RPUSH", key_of(0, name).as_bytes(), b"x", b"y", b"z"]);
    }
    let words = |line: &String| line.split(' ').map(|word| word.as_bytes().to_vec()).collect::<Vec<_>>();
    let requests: Vec<Vec<u8>> = lines
        .iter()
        .map(|lines| {
            let mut request = Vec::new();
            lines.iter().for_each(|line| commands::write_command(&mut request, words(line)));
            request
        })
        .collect();
    // A script that uses keys of other cores is known after its first call.
    node.send_bytes(0, &requests[0]);
    node.settle();
    node.replies(0);
    node.send_bytes_together(0, &[0, 2].into_iter().zip(&requests).collect::<Vec<_>>());
    let turns = (0..).take_while(|_| node.step()).count();
    for client in [0, 2].into_iter().take(lines.len()) {
        let reply = node.replies(client);
        assert!(!reply.is_empty() && !reply.contains(&b'-'), "{}", harness::brief(&reply));
    }
    turns
}

#[test]
fn clients_of_a_core_wait_together_for_keys_of_others() {
    let (a, b, there) = (key_of(0, "a"), key_of(0, "b"), key_of(1, "c"));
    let moves = |key: &str| vec![format!("LMOVE {key} {there} LEFT RIGHT")];
    let script =
        vec![format!("EVAL return(redis.call('LLEN',KEYS[1])+redis.call('LLEN',ARGV[1])) 1 {a} {there}")];
    assert_eq!(turns(&[&moves(&a), &moves(&a)]), turns(&[&moves(&a)]), "the same keys");
    assert_eq!(turns(&[&moves(&a), &moves(&b)]), turns(&[&moves(&a)]), "other keys");
    assert_eq!(turns(&[&script, &script]), turns(&[&script]), "a script");
}

#[test]
fn transactions_of_a_pipeline_wait_once() {
    let (a, there) = (key_of(0, "a"), key_of(1, "c"));
    let one = ["MULTI".into(), format!("LPUSH {a} x"), format!("INCR {there}"), "EXEC".into()];
    let ten: Vec<String> = (0..10).flat_map(|_| one.clone()).collect();
    assert_eq!(turns(&[&ten]), turns(&[&one]));
}

#[test]
fn a_client_that_begins_to_wait_gets_what_the_next_one_pushes_with_the_same_slots() {
    let (here, empty, there) = (key_of(0, "a"), key_of(0, "b"), key_of(1, "c"));
    let [here, empty, there] = [&here, &empty, &there].map(|key| key.as_bytes());
    let mut node = Node::new(2);
    node.run(0, &[b"RPUSH", here, b"job"]);
    let waits: &[&[u8]] = &[b"BLMOVE", there, empty, b"LEFT", b"RIGHT", b"0"];
    node.send_together(0, &[(0, waits), (2, &[b"LMOVE", here, there, b"LEFT", b"RIGHT"])]);
    node.settle();
    assert_eq!([0, 2].map(|client| harness::brief(&node.replies(client))), ["$3 job", "$3 job"]);
}

#[test]
fn a_message_or_a_script_between_writes_adds_no_trip() {
    let (here, there) = (key_of(0, "n"), key_of(1, "n"));
    let unconfined = format!("EVAL repeat(redis.call)('INCR',KEYS[1])until(true)return(1) 1 {there}");
    for between in ["PUBLISH news x".into(), unconfined] {
        let group = [format!("INCR {there}"), format!("INCR {here}"), between];
        let repeated = |times| (0..times).flat_map(|_| group.clone()).collect::<Vec<String>>();
        assert_eq!(turns(&[&repeated(40)]), turns(&[&repeated(5)]), "{group:?}");
    }
}

#[test]
fn a_script_between_writes_that_needs_more_than_its_slot_runs_once() {
    let (here, there, unnamed) = (key_of(0, "n"), key_of(1, "n"), key_of(1, "m"));
    let script = "redis.call('INCR',KEYS[1])return(redis.call('INCR',ARGV[1]))";
    let pipeline =
        format!("INCR {there}\r\nINCR {here}\r\nEVAL \"{script}\" 1 {there} {unnamed}\r\n").repeat(10);
    let [one, two] = [1, 2].map(|cores| {
        let mut node = Node::new(cores);
        node.send_bytes(0, pipeline.as_bytes());
        node.settle();
        node.text(0)
    });
    assert!(one.ends_with(":19\r\n:10\r\n:10\r\n"), "{one}");
    assert_eq!(two, one);
}
