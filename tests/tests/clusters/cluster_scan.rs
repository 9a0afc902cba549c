//! Tests CLUSTERSCAN across nodes: with several cores and their ports, through a failover, and beside Valkey.

use std::collections::BTreeSet;

use ringslot_tests::client::Client;
use ringslot_tests::launcher::free_row;
use ringslot_tests::nodes::{
    AGREE, add_replica, agree, await_synchronization, join_halves, moved_to, own_all_slots,
};
use ringslot_tests::program::Program;
use ringslot_tests::random::Random;
use ringslot_tests::replicas::{info, wait_in_sync};
use ringslot_tests::reply::Value;
use ringslot_tests::server::{Server, Setup};
use ringslot_tests::{wait, with_peers};

fn node(program: &Program, cores: usize) -> Setup {
    Setup::of(program).cores(cores).cluster().with("repl-diskless-sync-delay", "0")
}

/// Sends a command, and follows MOVED.
fn call(client: &mut Client, command: &[&str]) -> Value {
    loop {
        let reply = client.call(command);
        match moved_to(&reply) {
            Some(port) => *client = Client::to_port(port),
            None => return reply,
        }
    }
}

/// Writes keys in many slots, and many keys in slot 3300. Returns their names.
fn fill(server: &Server) -> BTreeSet<String> {
    let keys: BTreeSet<String> = (0..150).flat_map(|n| [format!("key:{n}"), format!("{{b}}{n}")]).collect();
    let mut client = server.client();
    keys.iter().for_each(|key| call(&mut client, &["SET", key, "v"]).ok());
    keys
}

/// Scans from a cursor on until `is_enough` accepts the next one. Returns that, and the keys.
fn scan(server: &Server, cursor: &str, is_enough: impl Fn(&str) -> bool) -> (String, Vec<String>) {
    let (mut client, mut cursor, mut keys) = (server.client(), cursor.to_owned(), Vec::new());
    loop {
        let reply = call(&mut client, &["CLUSTERSCAN", &cursor]);
        cursor = reply.items()[0].text();
        keys.extend(reply.items()[1].items().iter().map(Value::text));
        if is_enough(&cursor) {
            return (cursor, keys);
        }
    }
}

/// Checks that a scan returns each key once, and all keys if a replica takes over in the middle of a slot.
fn scan_through_a_failover(first: Setup, second: Setup, replica: Setup) {
    let (first, second, replica) = (first.start(), second.start(), replica.start());
    join_halves(&first, &second);
    add_replica(&replica, &first);
    await_synchronization(&replica);
    wait::until_ok("all know the replica", AGREE, || agree(&[&first, &second, &replica]));
    let keys = fill(&first);
    let (_, mut found) = scan(&second, "0", |cursor| cursor == "0");
    found.sort();
    assert!(found.iter().eq(&keys), "{found:?}");

    let (cursor, before) = scan(&first, "0", |cursor| cursor.contains("{b}") && !cursor.starts_with("0-"));
    wait_in_sync(&mut first.client(), &mut replica.client());
    replica.client().call(&["CLUSTER", "FAILOVER", "TAKEOVER"]).ok();
    wait::until(AGREE, || (info(&mut first.client(), "replication", "role") == "slave").then_some(()))
        .expect("the replica takes over");
    wait::until_ok("all know the new primary", AGREE, || agree(&[&first, &second, &replica]));
    let (_, after) = scan(&first, &cursor, |cursor| cursor == "0");
    assert!(before.iter().any(|key| after.contains(key)), "the slot begins again");
    assert_eq!(before.into_iter().chain(after).collect::<BTreeSet<_>>(), keys);
}

#[test]
fn nodes_with_other_cores_and_their_ports_go_on_with_a_cursor() {
    let ours = Program::subject();
    let base = free_row(3).to_string();
    let with_ports = node(&ours, 3).with("cluster-core-ports", "yes").with("cluster-core-base-port", &base);
    scan_through_a_failover(with_ports, node(&ours, 1), node(&ours, 2));
}

with_peers!(cursors_pass_between_ringslot_and_valkey: valkey);
fn cursors_pass_between_ringslot_and_valkey(valkey: &Program) {
    let ours = Program::subject();
    scan_through_a_failover(node(&ours, 2), node(valkey, 1), node(valkey, 1));
    scan_through_a_failover(node(valkey, 1), node(&ours, 4), node(&ours, 2));
}

/// Returns the keys of a whole scan of one node with these options, or its error.
fn keys_with(client: &mut Client, options: &[&str]) -> Result<BTreeSet<String>, String> {
    let (mut cursor, mut keys) = ("0".to_owned(), BTreeSet::new());
    loop {
        let reply = client.call(&[&["CLUSTERSCAN", &cursor], options].concat());
        if reply.is_error() {
            return Err(reply.text());
        }
        cursor = reply.items()[0].text();
        keys.extend(reply.items()[1].items().iter().map(Value::text));
        if cursor == "0" {
            return Ok(keys);
        }
    }
}

with_peers!(random_options_find_the_same_keys: valkey);
fn random_options_find_the_same_keys(valkey: &Program) {
    const OPTIONS: [(&str, &[&str]); 4] = [
        ("MATCH", &["*", "key:1*", "{b}*", "{b}1?", "*{b}7", "{[ab]}*", "key:7", "\\{b}2*", "{b*", ""]),
        ("TYPE", &["string", "LIST", "hash", "string", "list", "x"]),
        ("SLOT", &["3300", "3300", "15495", "0", "16383", "16384"]),
        ("COUNT", &["3", "10", "50", "1000", "100000", "0"]),
    ];
    let servers =
        [node(valkey, 1), node(&Program::subject(), 1), node(&Program::subject(), 4)].map(Setup::start);
    let mut clients = servers.each_ref().map(|server| {
        own_all_slots(server);
        fill(server);
        let mut client = server.client();
        for key in ["{b}list", "{a}list", "key:1list"] {
            assert_eq!(client.call(&["RPUSH", key, "v"]), Value::Integer(1));
        }
        client
    });
    let mut random = Random::new(1);
    for _ in 0..20 {
        let mut options = Vec::new();
        for _ in 0..=random.below(3) {
            let (name, values) = random.pick(&OPTIONS);
            options.extend([*name, *random.pick(values)]);
        }
        let [theirs, ours @ ..] = clients.each_mut().map(|client| keys_with(client, &options));
        ours.iter().for_each(|ours| assert_eq!(ours, &theirs, "{options:?}"));
    }
}
