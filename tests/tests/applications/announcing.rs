//! Tests `announce-server`: what clients and scripts are told, and what stays as it is.

use ringslot_tests::client::Client;
use ringslot_tests::program::Program;
use ringslot_tests::replicas::{info, server};
use ringslot_tests::reply::Value;
use ringslot_tests::with_peers;

const FIELDS: [&str; 5] =
    ["redis_version", "server_name", "valkey_version", "valkey_release_stage", "server_mode"];
const CONSTANTS: &str =
    "return {redis.REDIS_VERSION, redis.REDIS_VERSION_NUM, redis.SERVER_NAME, redis.VALKEY_VERSION}";

fn texts(values: &[Value]) -> String {
    values.iter().map(Value::text).collect::<Vec<_>>().join(" ")
}

/// Returns what HELLO, INFO and a script tell.
fn told(client: &mut Client) -> [String; 3] {
    let fields = FIELDS.map(|field| info(client, "server", field)).join(" ");
    [
        texts(&client.call(&["HELLO"]).items()[..4]),
        fields.trim().to_owned(),
        texts(client.call(&["EVAL", CONSTANTS, "0"]).items()),
    ]
}

#[test]
fn clients_scripts_and_functions_hear_of_a_change_and_files_do_not() {
    let server = server(Program::subject(), 2, &[]);
    let mut client = server.client();
    let library = format!("#!lua name=lib\nredis.register_function('f', function() {CONSTANTS} end)");
    client.call(&["FUNCTION", "LOAD", &library]);
    let sha = client.call(&["SCRIPT", "LOAD", CONSTANTS]).text();
    for (announced, expected) in [
        ("default", ["server redis version 8.8.0", "8.8.0", "8.8.0 526336 redis 7.2.4"]),
        (
            "valkey 9.1.0",
            ["server valkey version 9.1.0", "7.2.4 valkey 9.1.0 ga standalone", "7.2.4 459268 valkey 9.1.0"],
        ),
        ("redis 7.4.0", ["server redis version 7.4.0", "7.4.0", "7.4.0 459776 redis 7.2.4"]),
    ] {
        client.call(&["CONFIG", "SET", "announce-server", announced]).ok();
        for call in [["EVALSHA", &sha, "0"], ["FCALL", "f", "0"]] {
            assert_eq!(texts(client.call(&call).items()), expected[2]);
        }
        assert_eq!(told(&mut client), expected);
        assert_ne!(info(&mut client, "server", "ringslot_version"), "");
    }
    client.call(&["SAVE"]).ok();
    let file = std::fs::read(server.dir().join("dump.rdb")).expect("a snapshot");
    assert!(String::from_utf8_lossy(&file).contains("redis-ver\x057.2.4"));
}

with_peers!(a_node_tells_what_the_announced_server_does: valkey, redis_8);
fn a_node_tells_what_the_announced_server_does(theirs: &Program) {
    let peer = server(theirs.clone(), 1, &[]);
    let expected = told(&mut peer.client());
    let ours = server(Program::subject(), 1, &[]);
    let announced = expected[0].replace("server ", "").replace("version ", "");
    ours.client().call(&["CONFIG", "SET", "announce-server", &announced]).ok();
    for (found, expected) in told(&mut ours.client()).iter().zip(expected) {
        // The scripts of Redis lack the last two constants.
        assert!(found.starts_with(&expected), "{found} for {expected}");
    }
}
