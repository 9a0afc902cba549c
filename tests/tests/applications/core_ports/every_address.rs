//! Tests what a program sees that sends a command to every address of CLUSTER SLOTS, or subscribes at each of them.

use std::collections::BTreeSet;

use ringslot_tests::client::Client;
use ringslot_tests::launcher::free_row;
use ringslot_tests::nodes::{
    AGREE, add_replica, await_synchronization, join_halves, my_id, own_all_slots, redis_cli_ok, slots,
};
use ringslot_tests::replicas::{count, info};
use ringslot_tests::reply::Value;
use ringslot_tests::server::{Server, TempDir};
use ringslot_tests::{tools, wait};

use super::{await_ports, setup};

const LIBRARY: &str = "#!lua name=shop\nredis.register_function('one', function() return 1 end)";
/// A key of the first core, and one of the second.
const KEYS: [&str; 2] = ["d", "a"];

/// Starts a node with all slots. Returns it with the ports of its cores.
fn node() -> (Server, [u16; 2]) {
    let base = free_row(2);
    let server = setup(base).start();
    own_all_slots(&server);
    (server, [base, base + 1])
}

fn named(port: u16, library: &str) -> Client {
    let mut client = Client::to_port(port);
    client.call(&["CLIENT", "SETINFO", "lib-name", library]).ok();
    client
}

fn at_each(ports: [u16; 2], command: &[&str]) -> [Value; 2] {
    ports.map(|port| Client::to_port(port).call(command))
}

/// Returns the port and the flags of each line of CLUSTER NODES.
fn lines(client: &mut Client) -> BTreeSet<(u16, String)> {
    let brief = |line: &str| {
        let words: Vec<&str> = line.split([' ', ':', '@']).collect();
        (words[2].parse().expect("a port"), words[4].to_owned())
    };
    client.call(&["CLUSTER", "NODES"]).text().lines().map(brief).collect()
}

#[test]
fn cluster_nodes_has_the_addresses_of_cluster_slots_for_clients_that_join_them() {
    let ((primary, ports), base) = (node(), free_row(2));
    let replica = setup(base).with("repl-diskless-sync-delay", "0").start();
    add_replica(&replica, &primary);
    await_synchronization(&replica);
    primary.client().call(&["SET", "d", "1"]).ok();
    await_ports(&[&primary], 0, &[ports[0], base]);
    let by_cores = |own: u16| {
        let primaries = ports.map(|port| (port, if port == own { "myself,master" } else { "master" }));
        let all = primaries.into_iter().chain([(base, "slave"), (base + 1, "slave")]);
        all.map(|(port, flags)| (port, flags.to_owned())).collect::<BTreeSet<_>>()
    };
    let by_nodes =
        BTreeSet::from([(primary.port(), "myself,master".to_owned()), (replica.port(), "slave".to_owned())]);

    let mut client = primary.client();
    assert_eq!(lines(&mut client), by_nodes);
    client.call(&["CLUSTER", "SLOTS"]);
    (0..2).for_each(|_| assert_eq!(lines(&mut client), by_cores(ports[0])));
    assert_eq!(lines(&mut named(ports[1], "jedis")), by_cores(ports[1]));
    assert_eq!(lines(&mut named(ports[1], "redis-py")), by_nodes);
    let id = my_id(&mut client);
    assert_eq!(client.call(&["CLUSTER", "REPLICAS", &id]).items().len(), 2);
    let text = client.call(&["CLUSTER", "NODES"]).text();
    assert!(
        text.contains(" connected 0-127 256-383 ") && text.contains(" connected 128-255 384-511 "),
        "{text}"
    );
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn tools_that_are_given_the_port_of_a_core_find_all_slots() {
    let (server, ports) = node();
    KEYS.iter().for_each(|key| server.client().call(&["SET", key, "1"]).ok());
    let address = format!("127.0.0.1:{}", ports[1]);
    let checked = redis_cli_ok(&["--cluster", "check", &address]);
    assert!(checked.contains("[OK] All 16384 slots covered."), "{checked}");

    server.client().call(&["CONFIG", "SET", "repl-diskless-sync-delay", "0"]).ok();
    let directory = TempDir::new("core-ports");
    tools::run_ok(&[
        "backup",
        "--from",
        &address,
        "--to",
        &directory.path().join("backup").to_string_lossy(),
    ]);
    assert_eq!(count(&mut server.client(), "stats", "sync_full"), 1, "the node is one shard");
}

#[test]
fn a_client_that_keeps_nodes_by_id_sees_no_cores() {
    let (server, ports) = node();
    KEYS.iter().for_each(|key| server.client().call(&["SET", key, "1"]).ok());
    for library in
        ["Lettuce", "Lettuce(spring-session_v3.3.0)", "jedis(spring-data-redis_v4.0.0)", "SE.Redis"]
    {
        for port in [server.port(), ports[1]] {
            let mut client = named(port, library);
            let id = my_id(&mut client);
            assert_eq!(slots(&mut client), Ok(vec![(0, 16383, server.port().into(), id)]), "{library}");
            assert_eq!(client.call(&["CLUSTER", "SHARDS"]).items().len(), 1, "{library}");
            assert_eq!(lines(&mut client), [(server.port(), "myself,master".to_owned())].into(), "{library}");
            assert_eq!(client.call(&["DBSIZE"]).integer(), 2, "{library}");
        }
    }
}

#[test]
fn a_change_of_libraries_succeeds_once_at_each_address() {
    let (server, ports) = node();
    let succeeds_once = |command: &[&[u8]], reply: &str| {
        let send = || ports.map(|port| Client::to_port(port).call(command));
        assert_eq!(send().map(|reply| reply.text()), [reply; 2]);
        assert!(send().iter().all(Value::is_error) && server.client().call(command).is_error());
    };
    succeeds_once(&[b"FUNCTION", b"LOAD", LIBRARY.as_bytes()], "shop");
    let payload = server.client().call(&["FUNCTION", "DUMP"]);
    succeeds_once(&[b"FUNCTION", b"DELETE", b"shop"], "OK");
    succeeds_once(&[b"FUNCTION", b"RESTORE", payload.bytes()], "OK");
    assert_eq!(server.client().call(&["FCALL", "one", "0"]).integer(), 1);

    // Another version of the library has come between two ports.
    server.client().call(&["FUNCTION", "FLUSH"]).ok();
    assert_eq!(Client::to_port(ports[0]).call(&["FUNCTION", "LOAD", LIBRARY]).text(), "shop");
    server.client().call(&["FUNCTION", "LOAD", "REPLACE", &LIBRARY.replace("return 1", "return 2")]);
    assert!(Client::to_port(ports[1]).call(&["FUNCTION", "LOAD", LIBRARY]).is_error());
    assert_eq!(server.client().call(&["FCALL", "one", "0"]).integer(), 2);
}

#[test]
fn a_save_begins_at_each_address() {
    let (server, ports) = node();
    let mut client = server.client();
    KEYS.iter().for_each(|key| client.call(&["SET", key, "1"]).ok());
    client.call(&["CONFIG", "SET", "rdb-key-save-delay", "1000000000"]).ok();
    assert_eq!(at_each(ports, &["BGSAVE"]).map(|reply| reply.text()), ["Background saving started"; 2]);
    assert!(at_each(ports, &["BGSAVE"]).iter().all(Value::is_error));
    client.call(&["CONFIG", "SET", "rdb-key-save-delay", "0"]).ok();
    wait::until(AGREE, || (count(&mut client, "persistence", "rdb_bgsave_in_progress") == 0).then_some(()))
        .expect("the saves end");
    assert_eq!(count(&mut client, "persistence", "rdb_changes_since_last_save"), 0);
}

#[test]
fn an_event_or_a_monitored_command_is_heard_at_one_address() {
    let (server, ports) = node();
    let mut writer = server.client();
    writer.call(&["CONFIG", "SET", "notify-keyspace-events", "E$"]).ok();
    let mut subscribers = [ports[0], ports[1], server.port()].map(Client::to_port);
    for subscriber in &mut subscribers {
        for channel in ["__keyevent@0__:set", "end"] {
            subscriber.call(&["SUBSCRIBE", channel]);
        }
    }
    let mut monitors = ports.map(Client::to_port);
    monitors.iter_mut().for_each(|monitor| monitor.call(&["MONITOR"]).ok());
    KEYS.iter().for_each(|key| writer.call(&["SET", key, "1"]).ok());
    at_each(ports, &["PUBLISH", "end", "end"]);

    let heard = |client: &mut Client, text: fn(Value) -> String| -> Vec<String> {
        let texts = std::iter::repeat_with(|| text(client.try_read().expect("a push")));
        texts.take_while(|text| !text.contains("end")).collect()
    };
    let keys = subscribers.each_mut().map(|client| heard(client, |push| push.items()[2].text()).join(" "));
    assert_eq!(keys, ["d", "a", "d a"]);
    let lines = monitors.each_mut().map(|client| heard(client, |line| line.text()).len());
    assert_eq!(lines[0] + lines[1], 2);
}

#[test]
fn the_answers_of_all_addresses_add_up_to_that_of_the_node() {
    let (server, ports) = node();
    let mut client = server.client();
    client.call(&["CONFIG", "SET", "commandlog-request-larger-than", "1000"]).ok();
    let mut subscribers = [ports[0], ports[1], server.port()].map(Client::to_port);
    for (subscriber, key) in subscribers.iter_mut().zip(["d", "a", "b"]) {
        subscriber.call(&["CLIENT", "SETNAME", "listed"]).ok();
        subscriber.call(&["SET", key, &"x".repeat(2000)]).ok();
        for subscribe in ["SUBSCRIBE", "PSUBSCRIBE", "SSUBSCRIBE"] {
            subscriber.call(&[subscribe, "news"]);
        }
    }
    let figures = |client: &mut Client| {
        let keys = info(client, "keyspace", "db0");
        [
            client.call(&["PUBSUB", "NUMSUB", "news"]).items()[1].integer(),
            client.call(&["PUBSUB", "SHARDNUMSUB", "news"]).items()[1].integer(),
            client.call(&["PUBSUB", "NUMPAT"]).integer(),
            client.call(&["PUBSUB", "SHARDCHANNELS"]).items().len() as i64,
            client.call(&["COMMANDLOG", "LEN", "large-request"]).integer(),
            client.call(&["COMMANDLOG", "GET", "-1", "large-request"]).items().len() as i64,
            client.call(&["CLIENT", "LIST"]).text().matches(" name=listed ").count() as i64,
            client.call(&["CLUSTER", "SLOT-STATS", "SLOTSRANGE", "0", "199"]).items().len() as i64,
            keys.split(['=', ',']).nth(1).and_then(|keys| keys.parse().ok()).expect("a number of keys"),
        ]
    };
    let whole = figures(&mut client);
    assert_eq!(whole, [3, 3, 1, 1, 3, 3, 3, 200, 3]);
    let [first, second] = ports.map(|port| figures(&mut Client::to_port(port)));
    assert_eq!(std::array::from_fn(|at| first[at] + second[at]), whole);
}

#[test]
fn a_notice_of_moved_slots_names_the_addresses_that_its_client_has() {
    let bases = [free_row(2), free_row(2)];
    let [source, target] = bases.map(|base| setup(base).start());
    join_halves(&source, &target);
    await_ports(&[&source, &target], 8192, &[bases[1]]);
    let mut hearers = [
        (Client::to_port(bases[0]), [bases[0] + 1, bases[1] + 1]),
        (source.client(), [source.port(), target.port()]),
    ];
    for (client, _) in &mut hearers {
        client.call(&["HELLO", "3"]);
        client.call(&["CLIENT", "MAINT_NOTIFICATIONS", "ON"]).ok();
    }
    let (source_id, target_id) = (my_id(&mut source.client()), my_id(&mut target.client()));
    target.client().call(&["CLUSTER", "SETSLOT", "128", "IMPORTING", &source_id]).ok();
    source.client().call(&["CLUSTER", "SETSLOT", "128", "MIGRATING", &target_id]).ok();
    for server in [&target, &source] {
        server.client().call(&["CLUSTER", "SETSLOT", "128", "NODE", &target_id]).ok();
    }
    for (client, [from, to]) in &mut hearers {
        let mut pushes = std::iter::repeat_with(|| client.try_read().expect("a push"));
        let push = pushes.find(|push| push.items()[0].text() == "SMIGRATED").expect("it comes");
        let row: Vec<String> = push.items()[2].items()[0].items().iter().map(Value::text).collect();
        assert_eq!(row, [format!("127.0.0.1:{from}"), format!("127.0.0.1:{to}"), "128".to_owned()]);
    }
}
