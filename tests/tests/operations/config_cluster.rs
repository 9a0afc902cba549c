//! Tests `config-cluster`: CONFIG SET and FUNCTION LOAD on any node reach all others.

use std::fs;
use std::time::Duration;

use crate::access::acl::say;
use crate::access::acl_cluster::join;
use ringslot_tests::nodes::{self, add_replica, await_synchronization, join_halves};
use ringslot_tests::reply::Value;
use ringslot_tests::server::{Server, Setup};
use ringslot_tests::wait;

const PATIENCE: Duration = Duration::from_secs(60);

fn node() -> Setup {
    let shared =
        Setup::subject(2).cluster().with("config-cluster", "yes").with("repl-diskless-sync-delay", "0");
    shared.with("cluster-secret", &"0123456789abcdef".repeat(4))
}

fn two_shards(setup: &Setup) -> [Server; 2] {
    let servers = [(); 2].map(|()| setup.clone().start());
    join_halves(&servers[0], &servers[1]);
    servers
}

fn get(server: &Server, name: &str) -> String {
    server.client().call(&["CONFIG", "GET", name]).items()[1].text()
}

#[track_caller]
fn await_value(servers: &[&Server], name: &str, value: &str) {
    wait::until_ok(name, PATIENCE, || {
        let values: Vec<String> = servers.iter().map(|server| get(server, name)).collect();
        values.iter().all(|found| found == value).then_some(()).ok_or(format!("{values:?}"))
    });
}

fn library(name: &str, version: i64) -> String {
    let function =
        format!("function_name='{name}', callback=function() return {version} end, flags={{'no-writes'}}");
    format!("#!lua name={name}\nredis.register_function{{{function}}}")
}

fn load(server: &Server, name: &str, version: i64) {
    assert_eq!(server.client().call(&["FUNCTION", "LOAD", "REPLACE", &library(name, version)]).text(), name);
}

/// Waits until all nodes run this version of a function, or have none of that name.
#[track_caller]
fn await_version(servers: &[&Server], name: &str, version: Option<i64>) {
    let has_it = |answer: &Value| match version {
        Some(version) => *answer == Value::Integer(version),
        None => answer.is_error() && answer.text().contains("not found"),
    };
    wait::until_ok(name, PATIENCE, || {
        let answers: Vec<Value> =
            servers.iter().map(|it| it.client().call(&["FCALL_RO", name, "0"])).collect();
        answers.iter().all(has_it).then_some(()).ok_or(format!("{answers:?}"))
    });
}

#[test]
fn a_directive_reaches_nodes_that_run_that_were_down_and_that_join_later() {
    let [a, b] = two_shards(&node().with("timeout", "500"));
    let b = b.crash();
    let limits = "normal 0 0 0 slave 1 2 3 pubsub 33554432 8388608 60";
    let set = ["CONFIG", "SET", "timeout", "700", "save", "", "client-output-buffer-limit", "replica 1 2 3"];
    a.client().call(&set).ok();
    say(&mut a.client(), "CONFIG SET masterauth pw availability-zone z replica-priority 7").ok();
    let (b, c) = (b.start_again(), node().with("save", "900 1").start());
    // What a node has set before it joins stays its own, or gives way.
    say(&mut c.client(), "CONFIG SET timeout 900 slowlog-max-len 5").ok();
    join(&c, &b);
    for (name, value) in [("timeout", "700"), ("save", ""), ("client-output-buffer-limit", limits)] {
        await_value(&[&a, &b, &c], name, value);
    }
    let own = ["masterauth", "availability-zone", "replica-priority", "slowlog-max-len"];
    assert_eq!(own.map(|name| get(&b, name)), ["", "", "100", "128"]);

    // A value that a node has already is shared, too.
    say(&mut c.client(), "CONFIG SET slowlog-max-len 5").ok();
    await_value(&[&a, &b], "slowlog-max-len", "5");

    // What a node has confirmed is on its disk, and wins against its configuration.
    say(&mut a.client(), "CONFIG SET timeout 800").ok();
    let [a, ..] = [a, b, c].map(Server::crash);
    let a = a.start_again();
    assert_eq!(get(&a, "timeout"), "800");
    a.await_log("'timeout' is '800', as CONFIG SET has given it to the cluster");
    let a = a.crash();
    fs::write(a.dir().join("nodes.conf.settings"), "ringslot-settings 1\n").expect("written");
    assert!(a.refusal().contains("The cluster's settings cannot be read from nodes.conf.settings"));
}

#[test]
fn the_command_line_of_one_node_lets_an_operator_unlock_all() {
    const LIMIT: &str = "client-output-buffer-limit";
    let [a, b] = two_shards(&node());
    let usual = get(&a, LIMIT);
    let is_locked = |server: &Server| server.client().try_call(&["CONFIG", "GET", LIMIT]).is_err();
    // The limit may cut off this very reply.
    drop(a.client().try_call(&["CONFIG", "SET", LIMIT, "normal 1 1 0"]));
    wait::until(PATIENCE, || (is_locked(&a) && is_locked(&b)).then_some(())).expect("the limit spreads");

    // One node has the value in its file, and a new one gets it by the bus.
    let a = a.crash().with(LIMIT, "normal 0 0 0").start_again();
    let new = node().start().stop().with(LIMIT, "normal 1gb 0 0").start_again();
    join(&new, &a);
    for server in [&a, &new] {
        server.await_log("on this node, as the command line says");
        assert!(!is_locked(server));
    }
    assert!(is_locked(&b), "an option does not spread");
    a.client().call(&["CONFIG", "SET", LIMIT, "normal 0 0 0"]).ok();
    wait::until(PATIENCE, || (!is_locked(&b)).then_some(())).expect("the correction spreads");
    await_value(&[&a, &b, &new], LIMIT, &usual);
}

#[test]
fn only_a_changed_option_wins_against_config_set() {
    let mut server = node().with("timeout", "500").start();
    nodes::own_all_slots(&server);
    say(&mut server.client(), "CONFIG SET timeout 700").ok();
    let file = server.dir().join("nodes.conf.options");
    // Version 0.7 has no such file.
    for is_upgrade in [false, true, false] {
        let stopped = server.stop();
        if is_upgrade {
            fs::remove_file(&file).expect("it is there");
        }
        server = stopped.start_again();
        assert_eq!(get(&server, "timeout"), "700");
    }
    let stopped = server.stop();
    fs::write(&file, "ringslot-settings 1\ndirective 0 \"timeout\" \"400\"\nend\n").expect("written");
    let server = stopped.start_again().stop().start_again();
    assert_eq!(get(&server, "timeout"), "500");
    say(&mut server.client(), "CONFIG SET timeout 800").ok();
    assert_eq!(get(&server.crash().start_again(), "timeout"), "800");
}

#[test]
fn an_edited_line_holds_on_its_node_until_the_next_config_set() {
    let [a, b] = two_shards(&node().with("timeout", "500").with("slowlog-max-len", "5").in_config_file());
    let names = ["timeout", "slowlog-max-len", "maxmemory-samples", "lfu-log-factor"];
    let values = |server: &Server| names.map(|name| get(server, name));
    say(&mut a.client(), "CONFIG SET timeout 700 slowlog-max-len 7 maxmemory-samples 7 lfu-log-factor 7")
        .ok();
    await_value(&[&b], "timeout", "700");
    let file = a.dir().join("server.conf");
    let edit = |from: &str, to: &str| {
        fs::write(&file, fs::read_to_string(&file).expect("its file").replace(from, to)).expect("written");
    };
    // One line is changed, one is removed, and one is added with the default.
    edit("timeout 500\nslowlog-max-len 5\n", "timeout 600\nmaxmemory-samples 5\n");
    let a = a.stop().start_again();
    a.await_log("'timeout' is '600' on this node, as the edited file says");
    let a = a.stop().start_again();
    assert_eq!([values(&a), values(&b)], [["600", "128", "5", "7"], ["700", "7", "7", "7"]]);

    // What CONFIG REWRITE has written is no edit, also in a file that is newer than the next CONFIG SET.
    say(&mut a.client(), "CONFIG SET timeout 800").ok();
    say(&mut a.client(), "CONFIG REWRITE").ok();
    say(&mut a.client(), "CONFIG SET timeout 900 lfu-log-factor 9").ok();
    edit("timeout 800", "# A comment.\ntimeout 800");
    assert_eq!(values(&a.crash().start_again()), ["900", "128", "5", "9"]);
}

#[test]
fn a_line_that_repeats_an_earlier_config_set_does_not_undo_a_later_one() {
    let [a, b] = two_shards(&node().with("maxmemory", "100mb").in_config_file());
    let file = a.dir().join("server.conf");
    let edit = |from: &str, to: &str| {
        fs::write(&file, fs::read_to_string(&file).expect("its file").replace(from, to)).expect("written");
    };
    say(&mut a.client(), "CONFIG SET maxmemory 200mb").ok();
    edit("100mb", "200mb");
    await_value(&[&b], "maxmemory", "209715200");
    say(&mut b.client(), "CONFIG SET maxmemory 2gb").ok();
    await_value(&[&a], "maxmemory", "2147483648");
    edit("200mb", "200mb\ntimeout 300");
    let a = a.stop();
    assert!(a.refusal().contains("a CONFIG SET has given the cluster '2147483648', perhaps later"));
    edit("200mb", "2gb");
    let a = a.start_again();
    assert_eq!(get(&a, "maxmemory"), "2147483648");

    // What the node writes itself leaves no doubt.
    say(&mut a.client(), "CONFIG REWRITE").ok();
    say(&mut a.client(), "CONFIG SET timeout 400").ok();
    edit("timeout 300", "timeout 500");
    assert_eq!(get(&a.crash().start_again(), "timeout"), "500");
}

#[test]
fn a_tiny_limit_for_all_clients_leaves_room_for_its_correction() {
    let server = node().start();
    for value in ["10", "10%"] {
        server.client().call(&["CONFIG", "SET", "maxmemory-clients", value]).ok();
        assert_eq!(get(&server, "maxmemory-clients"), value);
    }
}

#[test]
fn a_node_of_another_cluster_brings_no_settings() {
    let ([a, _b], [other, _partner]) = (two_shards(&node()), two_shards(&node()));
    say(&mut a.client(), "CONFIG SET timeout 700").ok();
    load(&a, "app", 2);
    say(&mut other.client(), "CONFIG SET timeout 900").ok();
    load(&other, "app", 1);
    say(&mut other.client(), "CLUSTER RESET HARD").ok();
    other.await_log("forgets the settings of its former one");
    join(&other, &a);
    await_value(&[&other, &a], "timeout", "700");
    await_version(&[&other, &a], "app", Some(2));
}

#[test]
fn a_node_that_cannot_follow_a_directive_says_so() {
    let [a, b] = two_shards(&node());
    let b = b.crash();
    let text = "ringslot-settings 1\ndirective 5 \"dir\" \"/\"\ndirective 5 \"timeout\" \"soon\"\ndirective 5 \"hz\" \"7\"\nend\n";
    fs::write(b.dir().join("nodes.conf.settings"), text).expect("written");
    let b = b.start_again();
    a.await_log("This node does NOT have the cluster's 'timeout soon'");
    await_value(&[&a, &b], "hz", "7");
    assert!([&a, &b].iter().all(|server| get(server, "dir") != "/"));
}

#[test]
fn libraries_reach_all_primaries_and_by_their_streams_all_replicas() {
    let [a, b] = two_shards(&node().with("appendonly", "yes"));
    let replica = node().start();
    add_replica(&replica, &b);
    await_synchronization(&replica);
    load(&a, "app", 1);
    load(&b, "old", 1);
    await_version(&[&a, &b, &replica], "app", Some(1));
    // Clients send such commands to all primaries.
    assert_eq!(b.client().call(&["FUNCTION", "LOAD", &library("app", 1)]).text(), "app");
    assert_eq!(
        b.client().call(&["FUNCTION", "LOAD", &library("app", 9)]).text(),
        "ERR Library 'app' already exists"
    );
    await_version(&[&a], "old", Some(1));

    // The AOF of this primary and the stream of its replica have the old code.
    let (replica, b) = (replica.stop(), b.crash());
    let changes =
        [vec!["MULTI"], vec!["FUNCTION", "DELETE", "old"], vec!["FUNCTION", "DELETE", "old"], vec!["EXEC"]];
    assert_eq!(
        a.client().pipeline(&changes)[3].items().iter().map(Value::text).collect::<Vec<_>>(),
        ["OK", "OK"]
    );
    load(&a, "app", 2);
    let (b, replica, new) = (b.start_again(), replica.start_again(), node().start());
    load(&new, "app", 3);
    join(&new, &a);
    await_version(&[&a, &b, &replica, &new], "app", Some(2));
    await_version(&[&a, &b, &replica, &new], "old", None);
    assert!(!replica.log().contains("does not have the cluster's libraries"));

    let dump = a.client().call(&["FUNCTION", "DUMP"]);
    say(&mut b.client(), "FUNCTION FLUSH").ok();
    let Value::Bulk(nothing) = b.client().call(&["FUNCTION", "DUMP"]) else { panic!("no dump") };
    b.client().call(&[b"FUNCTION", &b"RESTORE"[..], &nothing]).ok();
    await_version(&[&a, &b, &replica, &new], "app", None);
    let Value::Bulk(dump) = dump else { panic!("{dump:?}") };
    a.client().call(&[b"FUNCTION", &b"RESTORE"[..], &dump]).ok();
    await_version(&[&a, &b, &replica, &new], "app", Some(2));
}

#[test]
fn a_confirmed_library_outlasts_the_crash_of_its_node() {
    let mut server = node().start();
    nodes::own_all_slots(&server);
    for version in 1..4 {
        load(&server, "app", version);
        // This node has no other file.
        server = server.crash().start_again();
        await_version(&[&server], "app", Some(version));
    }
    let huge = format!("{}--{}", library("app", 9), "x".repeat(8 << 20));
    let refusal = server.client().call(&["FUNCTION", "LOAD", "REPLACE", &huge]);
    assert_eq!(refusal.text(), "ERR With config-cluster, a library has 8 MB at most");
}

#[test]
fn the_bus_cannot_be_opened_while_settings_travel_on_it() {
    let refusal = node().start().client().call(&["CONFIG", "SET", "cluster-secret", ""]).text();
    assert!(refusal.contains("config-cluster needs an authenticated cluster bus"), "{refusal}");
}
