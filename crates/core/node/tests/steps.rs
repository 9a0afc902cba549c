//! Huge values are written and read in steps: others are served meanwhile, and nobody writes into them.

use crate::harness::{Node, brief, key_of};
use node::{ConnId, FromControl, Shipped, ToAdmin, ToControl};

/// Fields of a hash whose payload takes dozens of steps.
const FIELDS: usize = 100_000;

/// A key that is at home on this core of two.
fn key(core: u8, name: &str) -> Vec<u8> {
    key_of(core, name).into_bytes()
}

fn fill(node: &mut Node, key: &[u8]) {
    let text: Vec<Vec<u8>> = (0..FIELDS).map(|field| format!("field:{field}").into_bytes()).collect();
    for fields in text.chunks(1000) {
        let mut words: Vec<&[u8]> = vec![b"HSET", key];
        fields.iter().for_each(|field| words.extend([&field[..], &field[..]]));
        node.run(0, &words);
    }
}

fn payload(reply: &[u8]) -> &[u8] {
    let start = reply.windows(2).position(|two| two == b"\r\n").expect("a bulk string has a header") + 2;
    &reply[start..reply.len() - 2]
}

#[test]
fn a_huge_value_is_dumped_and_restored_while_others_are_served() {
    let mut node = Node::new(2);
    let (huge, copy) = (key(1, "h"), key(0, "copy"));
    fill(&mut node, &huge);
    node.send(0, &[&[b"DUMP", &huge], &[b"PING"]]);
    let (mut served, mut dumped) = (0, Vec::new());
    while dumped.is_empty() {
        // Reads pass, of the key itself, too.
        node.send(1, &[&[b"HGET", &huge, b"field:7"]]);
        served += usize::from(brief(&node.replies(1)) == "$7 field:7");
        dumped = node.replies(0);
    }
    assert!(served > 10, "served {served} times");
    assert!(dumped.ends_with(b"+PONG\r\n"), "replies are in order");
    let payload = payload(&dumped[..dumped.len() - 7]);
    node.send(0, &[&[b"RESTORE", &copy, b"0", payload]]);
    let mut steps = 0;
    while node.step() {
        steps += 1;
    }
    assert!(steps > 10, "read in {steps} steps");
    assert_eq!(brief(&node.replies(0)), "+OK");
    assert_eq!(node.say(0, &[b"HLEN", &copy]), format!(":{FIELDS}"));
    let taken = node.say(0, &[b"RESTORE", &copy, b"0", payload]);
    assert_eq!(taken, "-BUSYKEY Target key name already exists.");
    let mut broken = payload.to_vec();
    broken[FIELDS] ^= 1;
    let refused = node.say(0, &[b"RESTORE", &copy, b"0", &broken, b"REPLACE"]);
    assert_eq!(refused, "-ERR DUMP payload version or checksum are wrong");
    assert_eq!(node.say(0, &[b"HLEN", &copy]), format!(":{FIELDS}"));
    assert!(node.cores.iter().all(|core| core.is_settled()));
}

#[test]
fn the_value_of_a_restore_that_is_refused_after_its_steps_is_not_given_to_the_next_one() {
    let mut node = Node::new(1);
    fill(&mut node, b"huge");
    node.run(0, &[b"SET", b"small", b"v"]);
    let (huge, small) = (node.run(0, &[b"DUMP", b"huge"]), node.run(0, &[b"DUMP", b"small"]));
    node.send(
        0,
        &[&[b"RESTORE", b"a", b"0", payload(&huge)], &[b"RESTORE-ASKING", b"b", b"0", payload(&small)]],
    );
    let refused = crate::admission::forbid(&mut node, Some("restore"));
    node.settle();
    crate::admission::forbid(&mut node, None);
    assert_eq!(brief(&node.replies(0)), format!("{refused} +OK"));
    assert_eq!(node.say(0, &[b"GET", b"b"]), "$1 v");
}

#[test]
fn the_restore_of_a_killed_client_does_not_replace_a_newer_write() {
    let mut node = Node::new(1);
    fill(&mut node, b"huge");
    let huge = node.run(0, &[b"DUMP", b"huge"]);
    node.send(0, &[&[b"RESTORE", b"a", b"0", payload(&huge), b"REPLACE"]]);
    node.send(1, &[&[b"CLIENT", b"KILL", b"TYPE", b"normal"], &[b"SET", b"a", b"new", b"NX"]]);
    node.settle();
    assert!(node.text(1).ends_with("+OK\r\n"));
    assert_eq!(node.say(1, &[b"GET", b"a"]), "$3 new");
    assert!(node.cores.iter().all(|core| core.is_settled()));
}

#[test]
fn who_writes_a_value_that_is_read_waits() {
    let mut node = Node::new(2);
    let (huge, here) = (key(1, "h"), key(0, "s"));
    fill(&mut node, &huge);
    node.send(0, &[&[b"DUMP", &huge]]);
    node.step();
    // It gets the slot of one key, and is refused the busy one: it gives back what it has.
    node.send(1, &[&[b"RENAME", &huge, &here], &[b"HLEN", &huge]]);
    for _ in 0..5 {
        node.step();
    }
    assert_eq!((brief(&node.replies(0)), brief(&node.replies(1))), (String::new(), String::new()));
    node.send(2, &[&[b"SET", &here, b"x"]]);
    assert_eq!(brief(&node.replies(2)), "+OK", "who waits has nothing locked");
    node.settle();
    let dumped = node.replies(0);
    assert_eq!(brief(&node.replies(1)), "+OK :0");
    assert_eq!(node.say(0, &[b"RESTORE", &huge, b"0", payload(&dumped)]), "+OK");
    assert_eq!(node.say(0, &[b"HLEN", &huge]), format!(":{FIELDS}"));
    assert!(node.cores.iter().all(|core| core.is_settled()));
}

#[test]
fn what_befalls_all_keys_does_not_wait_for_a_reader() {
    let mut node = Node::new(2);
    let huge = key(1, "h");
    for (command, reply, left) in [
        (&[&b"FLUSHALL"[..]][..], "+OK", 0),
        (&[b"SWAPDB", b"0", b"1"], "+OK", 0),
        (&[b"KEYS", b"nothing"], "*0", FIELDS),
    ] {
        fill(&mut node, &huge);
        node.send(0, &[&[b"DUMP", &huge]]);
        node.step();
        node.send(1, &[command]);
        for _ in 0..5 {
            node.step();
        }
        assert_eq!((brief(&node.replies(0)), &*brief(&node.replies(1))), (String::new(), reply));
        node.settle();
        let dumped = node.replies(0);
        assert_eq!(node.say(0, &[b"HLEN", &huge]), format!(":{left}"));
        assert_eq!(node.say(0, &[b"RESTORE", b"copy", b"0", payload(&dumped)]), "+OK");
        assert_eq!(node.say(0, &[b"HLEN", b"copy"]), format!(":{FIELDS}"));
        assert_eq!(node.say(0, &[b"FLUSHALL"]), "+OK");
    }
    assert!(node.cores.iter().all(|core| core.is_settled()));
}

/// Between two commands of the reader no key is busy, but the next one begins at once.
#[test]
fn a_script_with_all_keys_has_its_turn_between_two_reads() {
    let mut node = Node::new(2);
    let (huge, here) = (key(1, "h"), key(0, "s"));
    fill(&mut node, &huge);
    node.send(1, &[&[&b"DUMP"[..], &huge][..]; 20]);
    let script: &[u8] = b"return redis.call('HLEN', ARGV[1]) + redis.call('INCR', ARGV[2])";
    node.send(0, &[&[b"EVAL", script, b"0", &huge, &here]]);
    let mut answer = Vec::new();
    while answer.is_empty() {
        for _ in 0..20 {
            node.step();
        }
        node.pass_ms(100);
        (0..2).for_each(|core| node.tick(core));
        assert_eq!(brief(&node.replies(1)), "", "the reader has ended before the script");
        answer = node.replies(0);
    }
    assert_eq!(brief(&answer), format!(":{}", FIELDS + 1));
}

#[test]
fn held_keys_follow_exchanged_databases() {
    let mut node = Node::new(2);
    let huge = key(1, "h");
    fill(&mut node, &huge);
    node.send(0, &[&[b"DUMP", &huge]]);
    node.step();
    assert_eq!(node.cores.len(), 2);
    node.send(1, &[&[b"SWAPDB", b"0", b"1"], &[b"SET", &huge, b"new"], &[b"SELECT", b"1"], &[b"DEL", &huge]]);
    for _ in 0..10 {
        node.step();
    }
    assert_eq!(brief(&node.replies(1)), "", "the last of them waits, and the replies with it");
    node.settle();
    assert_eq!(brief(&node.replies(1)), "+OK +OK +OK :1");
    let dumped = node.replies(0);
    assert_eq!(node.say(0, &[b"RESTORE", b"copy", b"0", payload(&dumped)]), "+OK");
    assert_eq!(node.say(0, &[b"GET", &huge]), "$3 new");
}

/// Payloads are kept until the target has confirmed them, so who has large ones waits for the others' to arrive.
#[test]
fn large_values_migrate_one_after_the_other() {
    let mut node = Node::new(1);
    for client in 0..2 {
        let key = [b"first", b"other"][usize::from(client)];
        assert_eq!(node.say(client, &[b"SETRANGE", key, b"40000000", b"x"]), ":40000001");
        node.send(client, &[&[b"MIGRATE", b"host", b"1", key, b"0", b"1000"]]);
    }
    for client in 0..2 {
        node.settle();
        let told = std::mem::take(&mut node.told);
        let [(0, ToControl::Admin(ToAdmin::Ship(shipment)))] = &told[..] else {
            panic!("one key is sent, and the other waits")
        };
        assert_eq!((shipment.conn, shipment.parcels.len()), (ConnId(client.into()), 1));
        let arrived = || Shipped { arrived: vec![true], error: None };
        node.tell(|| FromControl::Shipped(ConnId(client.into()), arrived()));
        assert_eq!(brief(&node.replies(client)), "+OK");
    }
    assert_eq!(node.say(0, &[b"DBSIZE"]), ":0");
    assert!(node.cores.iter().all(|core| core.is_settled()));
}

/// A write that came between MIGRATE's copy of a key and its removal would be lost.
#[test]
fn whoever_reaches_a_key_on_its_way_waits() {
    const UNNAMED: &[u8] = b"return redis.call('INCR',KEYS[1]..'k')";
    const SELECTS: &[u8] = b"redis.call('SELECT',1) return redis.call('INCR',KEYS[1])";
    let cases: [(&[u8], &[&[u8]]); 5] = [
        (b"0", &[b"EVAL", UNNAMED, b"1", b"{a}"]),
        (b"1", &[b"EVAL", SELECTS, b"1", b"{a}k"]),
        (b"1", &[b"EVAL", b"redis.call('SELECT',1) return redis.call('INCR','{a}k')", b"0"]),
        (b"1", &[b"COPY", b"{a}o", b"{a}k", b"DB", b"1", b"REPLACE"]),
        (b"1", &[b"MOVE", b"{a}k", b"1"]),
    ];
    for (cores, (db, write)) in (1..3).flat_map(|cores| cases.map(|case| (cores, case))) {
        let mut node = Node::new(cores);
        node.run(1, &[b"MSET", b"{a}k", b"7", b"{a}o", b"1"]);
        assert_eq!(node.say(0, &[b"SELECT", db]), "+OK");
        assert_eq!(node.say(0, &[b"SET", b"{a}k", b"7"]), "+OK");
        node.send(0, &[&[b"MIGRATE", b"host", b"1", b"{a}k", db, b"1000"]]);
        node.settle();
        let shipment = node.take_shipment();
        node.send(1, &[write]);
        for _ in 0..100 {
            node.step();
        }
        assert_eq!(brief(&node.replies(1)), "", "{write:?} with {cores} cores");
        node.arrive(shipment);
        // What needs all keys is tried again at a tick.
        for _ in 0..3 {
            (0..cores).for_each(|core| node.tick(core));
            node.settle();
        }
        assert_eq!(brief(&node.replies(0)), "+OK");
        assert_eq!(brief(&node.replies(1)), ":1", "{write:?} with {cores} cores");
        assert_eq!(node.say(0, &[b"EXISTS", b"{a}k"]), ":1");
    }
}

#[test]
fn migrate_follows_slices_that_move_between_its_steps() {
    let keys: Vec<String> = (0..12).map(|number| format!("key{number}")).collect();
    let migrate = format!("MIGRATE host 1 \"\" 0 1000 KEYS {}\r\n", keys.join(" "));
    for ((before, after), steps) in
        [(4, 1), (1, 4), (3, 2)].into_iter().flat_map(|it| (0..8).map(move |steps| (it, steps)))
    {
        let mut node = Node::new(4);
        node.turn(0, |core| core.set_wanted_cores(before));
        node.settle();
        keys.iter().for_each(|key| {
            assert_eq!(node.say(0, &[b"SETRANGE", key.as_bytes(), b"40000", b"x"]), ":40001")
        });
        node.receive(1, migrate.as_bytes());
        (0..steps).for_each(|_| _ = node.step());
        node.turn(0, |core| core.set_wanted_cores(after));
        node.settle();
        let (core, conn) = node.take_shipment();
        node.control(
            core,
            FromControl::Shipped(conn, Shipped { arrived: vec![true; keys.len()], error: None }),
        );
        node.settle();
        assert_eq!(node.text(1), "+OK\r\n", "from {before} to {after} cores, after {steps} steps");
        assert_eq!(node.say(0, &[b"DBSIZE"]), ":0");
        assert!(node.cores.iter().all(|core| core.is_settled()));
    }
}
