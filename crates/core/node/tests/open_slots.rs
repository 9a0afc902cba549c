//! Slots on their way between nodes: who is served here, who is sent on, and who must try again.

use crate::harness::{Node, brief, key_of};
use cluster::{ClusterState, NodeId, RoutingMap, RoutingNode};
use node::FromControl;
use slot::{SLOT_COUNT, Slot, SlotSet};
use state::replication::ReplicationFacts;
use std::sync::Arc;

/// The tag `a` has a slot of core 1 of two, the tag `b` one of core 0.
const A: usize = 15495;

fn other(port: u16) -> RoutingNode {
    let id = NodeId::parse(&[b'0' + (port % 10) as u8; 40]).expect("an id");
    RoutingNode {
        id,
        endpoint: "10.0.0.1".into(),
        endpoint_ipv6: "10.0.0.1".into(),
        port,
        tls_port: 0,
        core_ports: Default::default(),
        is_myself: port == 7000,
    }
}

/// All slots are this node's (7000); there are two others.
pub fn map(change: impl FnOnce(&mut RoutingMap)) -> Arc<RoutingMap> {
    let mut map = RoutingMap {
        version: 1,
        state: ClusterState::Ok,
        require_full_coverage: true,
        allow_reads_when_down: false,
        allow_pubsubshard_when_down: true,
        mine: SlotSet::new(),
        owners: Box::new([0; SLOT_COUNT]),
        migrating: Default::default(),
        importing: Default::default(),
        in_doubt: SlotSet::new(),
        hidden: SlotSet::new(),
        is_replica: false,
        primary: None,
        nodes: vec![other(7000), other(7001), other(7002)],
        sync: Default::default(),
        plain: None,
        holds_writes: false,
        came_back: false,
    };
    change(&mut map);
    map.mine = Slot::all().filter(|slot| map.owners[slot.index()] == 0).collect();
    Arc::new(map)
}

fn slot_of_a() -> Slot {
    assert_eq!(slot::slot_of(b"a").index(), A);
    slot::slot_of(b"a")
}

#[track_caller]
fn check(node: &mut Node, cases: &[(&str, &str)]) {
    // From both cores: the one that has the slot decides.
    for client in [0, 1] {
        for (line, expected) in cases {
            let words: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
            assert_eq!(&node.say(client, &words), expected, "{line}");
        }
    }
}

#[test]
fn a_migrating_slot_serves_the_keys_that_are_left() {
    let mut node = Node::in_cluster(2, map(|_| ()));
    node.say(0, &[b"MSET", b"{a}1", b"v", b"{a}2", b"w"]);
    node.say(0, &[b"SET", b"{a}gone", b"v", b"PX", b"1"]);
    let open = map(|map| assert!(map.migrating.insert(slot_of_a(), 1).is_none()));
    node.tell(|| FromControl::Routing(Arc::clone(&open)));
    const ASK: &str = "-ASK 15495 10.0.0.1:7001";
    const TRYAGAIN: &str = "-TRYAGAIN Multiple keys request during rehashing of slot";
    for _ in 0..2_000 {
        // Until its time has come.
        node.step();
    }
    check(
        &mut node,
        &[
            ("GET {a}1", "$1 v"),
            ("SET {a}1 v", "+OK"),
            ("GET {a}3", ASK),
            ("SET {a}3 v", ASK),
            ("GET {a}gone", ASK),
            ("MGET {a}1 {a}2", "*2 $1 v $1 w"),
            ("MGET {a}1 {a}3", TRYAGAIN),
            ("MGET {a}3 {a}4", ASK),
            ("BLPOP {a}3 0", ASK),
            ("GET b", "$-1"),
            ("MGET {a}1 b", "-CROSSSLOT Keys in request don't hash to the same slot"),
        ],
    );
}

/// The target may have newer values by then.
#[test]
fn with_sync_commit_no_script_reads_a_held_slot() {
    let mut node = leader();
    let read: &[&[u8]] = &[b"EVAL", b"return redis.call('GET', 'a')", b"0"];
    assert_eq!(node.say(0, read), "$3 old");
    node.tell(|| FromControl::HoldSlots(7, Arc::new([slot_of_a()].into_iter().collect())));
    node.settle();
    for client in [0, 1] {
        let reply = node.say(client, read);
        assert!(reply.starts_with("-ERR Script attempted to access a non local key"), "{reply}");
    }
}

/// Returns a leader of sync commit with the key `a`.
fn leader() -> Node {
    let mut node = Node::in_cluster(2, leading(|_| ()));
    let mut facts = ReplicationFacts::default();
    facts.sync.periods.serve();
    node.tell(|| FromControl::Role(1, Arc::new(facts.clone())));
    node.settle();
    node.say(0, &[b"SET", b"a", b"old"]);
    node
}

fn leading(change: impl FnOnce(&mut RoutingMap)) -> Arc<RoutingMap> {
    map(|map| {
        (map.sync.is_on, map.sync.leads) = (true, true);
        change(map);
    })
}

/// Commands that show the key `a` without naming it.
const UNNAMED: [&str; 7] = [
    "KEYS *",
    "SCAN 0",
    "DBSIZE",
    "RANDOMKEY",
    "CLUSTERSCAN 0",
    "CLUSTER COUNTKEYSINSLOT 15495",
    "CLUSTER GETKEYSINSLOT 15495 1",
];

#[test]
fn with_sync_commit_commands_for_all_keys_wait_for_a_hand_over() {
    for (line, is_held) in UNNAMED.into_iter().flat_map(|line| [(line, true), (line, false)]) {
        let (mut node, slots) = (leader(), [slot_of_a()].into_iter().collect::<SlotSet>());
        match is_held {
            true => node.tell(|| FromControl::HoldSlots(7, Arc::new(slots.clone()))),
            false => node.tell(|| FromControl::Routing(leading(|map| map.in_doubt = slots.clone()))),
        }
        node.settle();
        let script = node.say(1, &[b"EVAL", b"return redis.call('DBSIZE')", b"0"]);
        assert!(script.starts_with("-ERR Script attempted to access a non local key"), "{script}");
        check(&mut node, &[("GET b", "$-1"), ("CLUSTER COUNTKEYSINSLOT 1", ":0")]);
        node.send(0, &[&line.split(' ').map(str::as_bytes).collect::<Vec<_>>()]);
        node.settle();
        assert_eq!(brief(&node.replies(0)), "", "{line}");
        node.tell(|| FromControl::HoldSlots(8, Arc::default()));
        node.tell(|| FromControl::Routing(leading(|_| ())));
        node.settle();
        let reply = brief(&node.replies(0));
        assert!(reply.starts_with(['*', ':', '$']), "{line}: {reply}");
    }
}

#[test]
fn with_sync_commit_commands_for_all_keys_are_refused_while_a_hand_over_is_stuck() {
    let mut node = leader();
    assert_eq!(node.say(0, &[b"WATCH", b"a"]), "+OK");
    assert_eq!(node.say(0, &[b"MULTI"]), "+OK");
    let stuck = leading(|map| {
        map.in_doubt.insert(slot_of_a());
        map.sync.waits_for = Some("the target".to_owned());
    });
    node.tell(|| FromControl::Routing(Arc::clone(&stuck)));
    node.settle();
    let exec = node.say(0, &[b"EXEC"]);
    assert!(exec.starts_with('-') && exec.contains("TRYAGAIN"), "{exec}");
    check(&mut node, &UNNAMED.map(|line| (line, "-TRYAGAIN Multiple keys request during rehashing of slot")));
}

/// Its successor may have given the key more time.
#[test]
fn with_sync_commit_a_primary_that_does_not_lead_lets_no_key_expire() {
    let mut node = leader();
    node.say(0, &[b"PEXPIRE", b"a", b"1000"]);
    let mut facts = ReplicationFacts::default();
    facts.sync.periods.wait();
    for (version, keys) in [(2, 1), (3, 0)] {
        node.tell(|| FromControl::Role(version, Arc::new(facts.clone())));
        for _ in 0..30 {
            node.pass_ms(100);
            (0..2).for_each(|core| node.tick(core));
            node.settle();
        }
        assert_eq!(node.cores.iter().map(node::Core::keys).sum::<usize>(), keys);
        facts.sync.periods.serve();
    }
}

/// A write that came between MIGRATE's copy of a key and its removal would be lost.
#[test]
fn a_write_waits_for_a_key_on_its_way() {
    const SCRIPT: &[u8] = b"return redis.call('INCR',KEYS[1])";
    let writes: [&[&[&[u8]]]; 6] = [
        &[&[b"INCR", b"{a}k"]],
        &[&[b"MSET", b"{a}k", b"2", b"{a}l", b"2"]],
        &[&[b"EVAL", SCRIPT, b"1", b"{a}k"]],
        &[&[b"MULTI"], &[b"INCR", b"{a}k"], &[b"EXEC"]],
        &[&[b"MULTI"], &[b"INCR", b"{a}k"], &[b"GET", b"{a}k"], &[b"EXEC"]],
        &[&[b"WATCH", b"{a}k"], &[b"MULTI"], &[b"INCR", b"{a}k"], &[b"EXEC"]],
    ];
    for (cores, write) in (1..3).flat_map(|cores| writes.map(|write| (cores, write))) {
        let open = map(|map| assert!(map.migrating.insert(slot_of_a(), 1).is_none()));
        let mut node = Node::in_cluster(cores, map(|_| ()));
        assert_eq!(node.say(0, &[b"MSET", b"{a}k", b"1", b"{a}l", b"1"]), "+OK");
        node.tell(|| FromControl::Routing(Arc::clone(&open)));
        node.send(0, &[&[b"MIGRATE", b"host", b"1", b"{a}k", b"0", b"1000"]]);
        node.settle();
        let shipment = node.take_shipment();
        node.send(1, write);
        node.settle();
        let early = brief(&node.replies(1));
        let last = write.len() - 1;
        assert_eq!(early.matches(['+', ':']).count(), last, "{early} from {cores} cores to {write:?}");
        node.arrive(shipment);
        assert_eq!(brief(&node.replies(0)), "+OK");
        let late = brief(&node.replies(1));
        let expected = if write[0][0] == b"MSET" { "-TRYAGAIN" } else { "-ASK 15495 10.0.0.1:7001" };
        assert!(late.starts_with(expected), "{late} from {cores} cores to {write:?}");
    }
}

#[test]
fn a_pipelined_mset_that_is_refused_for_a_key_on_its_way_changes_no_other() {
    let mut node = Node::in_cluster(2, map(|_| ()));
    assert_eq!(node.say(0, &[b"MSET", b"{a}k", b"1", b"{a}l", b"1"]), "+OK");
    let open = map(|map| assert!(map.migrating.insert(slot_of_a(), 1).is_none()));
    node.tell(|| FromControl::Routing(Arc::clone(&open)));
    node.send(1, &[&[b"MIGRATE", b"host", b"1", b"{a}k", b"0", b"1000"]]);
    node.settle();
    let shipment = node.take_shipment();
    let (here, there) = (key_of(0, "other"), key_of(1, "other"));
    for client in [0, 3] {
        let write: &[&[u8]] = &[b"MSET", b"{a}k", b"2", b"{a}l", b"2"];
        node.send(client, &[&[b"GET", there.as_bytes()], &[b"GET", here.as_bytes()], write]);
        node.settle();
    }
    node.arrive(shipment);
    assert_eq!(node.say(2, &[b"GET", b"{a}l"]), "$1 1");
    for client in [0, 3] {
        assert_eq!(
            brief(&node.replies(client)),
            "$-1 $-1 -TRYAGAIN Multiple keys request during rehashing of slot"
        );
    }
}

#[test]
fn an_importing_slot_serves_who_asks() {
    let open = map(|map| {
        map.owners[A] = 2;
        map.importing.insert(slot_of_a(), 2);
    });
    let mut node = Node::in_cluster(2, open);
    const MOVED: &str = "-MOVED 15495 10.0.0.1:7002";
    check(
        &mut node,
        &[
            ("GET {a}1", MOVED),
            ("ASKING", "+OK"),
            ("SET {a}1 v", "+OK"),
            ("GET {a}1", MOVED),
            ("ASKING", "+OK"),
            ("GET {a}3", "$-1"),
            ("ASKING", "+OK"),
            ("MGET {a}1 {a}3", "-TRYAGAIN Multiple keys request during rehashing of slot"),
            ("MGET {a}1 {a}1", MOVED),
            ("ASKING", "+OK"),
            ("MGET {a}1 {a}1", "*2 $1 v $1 v"),
            ("ASKING", "+OK"),
            ("MGET {a}3 {a}3", "*2 $-1 $-1"),
            ("ASKING", "+OK"),
            ("GET b", "$-1"),
            ("GET {a}1", MOVED),
            // A transaction and a script count as one command.
            ("ASKING", "+OK"),
            ("MULTI", "+OK"),
            ("SET {a}1 w", "+QUEUED"),
            ("GET {a}1", "+QUEUED"),
            ("EXEC", "*2 +OK $1 w"),
            ("GET {a}1", MOVED),
            ("ASKING", "+OK"),
            ("EVAL redis.call('SET',KEYS[1],'v');return{redis.call('GET',KEYS[1])} 1 {a}1", "*1 $1 v"),
            ("GET {a}1", MOVED),
            // It has ASKING built in.
            ("RESTORE-ASKING {a}1 0 x REPLACE", "-ERR DUMP payload version or checksum are wrong"),
        ],
    );
}

#[test]
fn a_replica_serves_reads_to_who_wants_them() {
    let replica = map(|map| {
        *map.owners = [1; SLOT_COUNT];
        map.owners[A] = 2;
        (map.is_replica, map.primary) = (true, Some(1));
    });
    let mut node = Node::in_cluster(2, replica);
    check(
        &mut node,
        &[
            ("READWRITE", "+OK"),
            ("GET b", "-MOVED 3300 10.0.0.1:7001"),
            ("READONLY", "+OK"),
            ("GET b", "$-1"),
            ("GET a", "-MOVED 15495 10.0.0.1:7002"),
            ("SET b x", "-MOVED 3300 10.0.0.1:7001"),
        ],
    );
}

#[test]
fn scripts_that_may_write_count_as_writes() {
    let mut node = Node::in_cluster(2, map(|_| ()));
    let library = "#!lua name=l\nredis.register_function('write', function() return 1 end) \
                   redis.register_function{function_name='read', flags={'no-writes'}, callback=function() return 1 end}";
    node.say(0, &[b"FUNCTION", b"LOAD", library.as_bytes()]);
    let writer = "#!lua\nreturn 1";
    let sha = node.run(0, &[b"SCRIPT", b"LOAD", writer.as_bytes()]);
    let sha = std::str::from_utf8(&sha[5..45]).expect("digits");
    let replica = map(|map| {
        *map.owners = [1; SLOT_COUNT];
        (map.is_replica, map.primary) = (true, Some(1));
    });
    let down = map(|map| (map.state, map.allow_reads_when_down) = (ClusterState::Fail, true));
    for (routing, refusal) in [(down, "-CLUSTERDOWN"), (replica, "-MOVED 3300 10.0.0.1:7001")] {
        node.say(1, &[b"READONLY"]);
        node.tell(|| FromControl::Routing(Arc::clone(&routing)));
        for (command, script, expected) in [
            ("EVAL", writer, refusal),
            ("EVAL_RO", writer, refusal),
            ("EVALSHA", sha, refusal),
            ("FCALL", "write", refusal),
            ("FCALL_RO", "write", refusal),
            ("FCALL", "read", ":1"),
            ("FCALL", "unknown", "-ERR Function not found"),
            ("EVAL", "#!lua flags=no-writes\nreturn 1", ":1"),
            // Without a header each command of the script is checked alone.
            ("EVAL", "return 1", ":1"),
        ] {
            let words = [command, script, "1", "b"].map(str::as_bytes);
            let reply = node.say(1, &words);
            assert!(reply.starts_with(expected), "{command} {script}: {reply}");
            node.say(1, &[b"MULTI"]);
            let queued = node.say(1, &words);
            assert!(
                queued.starts_with(if expected == refusal { refusal } else { "+QUEUED" }),
                "{script}: {queued}"
            );
            node.say(1, &[b"DISCARD"]);
        }
    }
}

/// Redis's `clusterRedirectBlockedClientIfNeeded`.
#[test]
fn who_waits_for_a_key_that_left_is_told() {
    type Change = fn(&mut RoutingMap);
    let cases: [(Change, &str); 5] = [
        (|map| map.owners[A] = 1, "-MOVED 15495 10.0.0.1:7001"),
        (|map| map.owners[A] = cluster::UNASSIGNED, "-CLUSTERDOWN Hash slot not served"),
        (|map| map.state = ClusterState::Fail, "-CLUSTERDOWN The cluster is down"),
        (|map| assert!(map.migrating.insert(slot_of_a(), 1).is_none()), ""),
        (
            |map| {
                map.owners[A] = 1;
                map.importing.insert(slot_of_a(), 1);
            },
            "",
        ),
    ];
    for (change, expected) in cases {
        let mut node = Node::in_cluster(2, map(|_| ()));
        for client in [0, 1] {
            assert_eq!(node.say(client, &[b"BLPOP", b"a", b"0"]), "");
        }
        let next = map(change);
        node.tell(|| FromControl::Routing(Arc::clone(&next)));
        assert_eq!((&*brief(&node.replies(0)), &*brief(&node.replies(1))), (expected, expected));
        assert!(node.cores.iter().all(|core| core.is_settled()));
    }
}

#[test]
fn a_key_that_has_left_is_redirected_before_writes_are_refused() {
    let open = map(|map| assert!(map.migrating.insert(slot_of_a(), 1).is_none()));
    let directives = ["--cluster-enabled", "yes", "--min-replicas-to-write", "1"];
    let mut node = Node::started_with(2, Some(open), &directives);
    const ASK: &str = "-ASK 15495 10.0.0.1:7001";
    check(&mut node, &[("SET {a}1 v", ASK), ("MULTI", "+OK"), ("SET {a}1 v", ASK), ("DISCARD", "+OK")]);
    check(&mut node, &[("SET b v", "-NOREPLICAS Not enough good replicas to write.")]);
}

#[test]
fn sort_with_patterns_tries_again_while_their_keys_may_have_left() {
    let mut node = Node::started_with(2, Some(map(|_| ())), &["--cluster-enabled", "yes"]);
    const SORT: &str = "SORT {a}l GET {a}* STORE {a}l";
    node.say(0, &[b"RPUSH", b"{a}l", b"1"]);
    check(&mut node, &[("SET {a}1 1", "+OK"), (SORT, ":1")]);
    let open = map(|map| assert!(map.migrating.insert(slot_of_a(), 1).is_none()));
    node.tell(|| FromControl::Routing(Arc::clone(&open)));
    check(&mut node, &[(SORT, "-TRYAGAIN Multiple keys request during rehashing of slot")]);
    check(&mut node, &[("SORT {a}l GET # STORE {a}l", ":1")]);
    // Clients must not repeat what has run in part.
    let script = b"redis.call('incr', '{a}1') return redis.call('sort', KEYS[1], 'get', '{a}*')";
    let of_script = node.run(0, &[b"EVAL", script, b"2", b"{a}l", b"{a}1"]);
    check(&mut node, &[("MULTI", "+OK"), (SORT, "+QUEUED")]);
    for reply in [of_script, node.run(0, &[b"EXEC"])] {
        let reply = String::from_utf8_lossy(&reply);
        assert!(reply.contains("-ERR BY and GET patterns of SORT denied"), "{reply}");
    }
}
