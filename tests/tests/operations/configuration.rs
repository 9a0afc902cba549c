//! Tests that a node starts from the configuration files of Redis and Valkey, and that they can take the files back.

use std::fs;

use ringslot_tests::client::Client;
use ringslot_tests::program::Program;
use ringslot_tests::server::{Server, Setup, Stopped};
use ringslot_tests::{with_peers, with_reference_and_peers};

const FILE: &str = "server.conf";

/// Values of each format, as CONFIG GET shows them.
const SETTINGS: [(&str, &str); 9] = [
    ("maxmemory", "1073741824"),
    ("maxmemory-policy", "allkeys-lfu"),
    ("maxmemory-clients", "5%"),
    ("save", "900 1 300 10"),
    ("notify-keyspace-events", "xE"),
    ("replica-read-only", "no"),
    ("masterauth", "two \"words\""),
    ("latency-tracking-info-percentiles", "50 99.5"),
    ("client-output-buffer-limit", "normal 1048576 0 0 slave 0 0 0 pubsub 4096 2048 5"),
];

fn get(client: &mut Client, name: &str) -> String {
    client.call(&["CONFIG", "GET", name]).items()[1].text()
}

/// Puts lines before those of a stopped server's file. So its port, address and directory stay in force.
fn prepend(stopped: &Stopped, lines: &str) {
    let file = stopped.dir().join(FILE);
    let own = fs::read_to_string(&file).expect("the server's file");
    fs::write(&file, format!("{lines}\n{own}")).expect("our own file");
}

/// Returns the names and values of all directives of a server.
fn directives(server: &Server) -> Vec<(String, String)> {
    let all = server.client().call(&["CONFIG", "GET", "*"]);
    all.items().chunks(2).map(|pair| (pair[0].text(), pair[1].text())).collect()
}

with_reference_and_peers!(a_rewritten_file_goes_there_and_back);
fn a_rewritten_file_goes_there_and_back(peer: &Program) {
    let mut server = Setup::of(peer).in_config_file().start();
    let mut client = server.client();
    for (name, value) in SETTINGS.into_iter().chain([("requirepass", "secret")]) {
        client.call(&["CONFIG", "SET", name, value]).ok();
    }
    for (timeout, next) in [("100", &Program::subject()), ("200", peer)] {
        client.call(&["CONFIG", "SET", "timeout", timeout]).ok();
        client.call(&["CONFIG", "REWRITE"]).ok();
        server = server.crash().replaced_by(next).start_again();
        client = server.client();
        assert!(client.call(&["PING"]).text().starts_with("NOAUTH"), "{next}");
        client.call(&["AUTH", "secret"]).ok();
        for (name, value) in SETTINGS.into_iter().chain([("timeout", timeout)]) {
            assert_eq!(get(&mut client, name), value, "{name} of {next}");
        }
    }
}

// The package of Valkey has no such file.
with_peers!(the_stock_file_starts_a_node: redis_8, redis_7);
fn the_stock_file_starts_a_node(peer: &Program) {
    let stock = fs::read_to_string(peer.path.with_file_name("../etc/redis.conf")).expect("the stock file");
    let stopped = Setup::subject(1).with("pidfile", "server.pid").in_config_file().start().stop();
    prepend(&stopped, &stock);
    let log = stopped.start_again().await_log("Ready to accept");
    assert!(!log.contains("NOT in force"), "{log}");
}

with_reference_and_peers!(every_directive_is_known_with_its_default);
fn every_directive_is_known_with_its_default(peer: &Program) {
    let theirs = Setup::of(peer).in_config_file().start();
    let all = directives(&theirs);
    assert!(all.len() > 150, "{all:?}");
    // No line can say that a server is no replica.
    let lines = all.iter().filter(|(name, _)| name != "replicaof" && name != "slaveof");
    let lines: Vec<String> = lines.map(|(name, value)| format!("{name} {value:?}")).collect();
    let stopped = theirs.crash();
    prepend(&stopped, &lines.join("\n"));
    let log = stopped.replaced_by(&Program::subject()).start_again().await_log("Ready to accept");
    assert!(!log.contains("NOT in force"), "{log}");
}

with_reference_and_peers!(every_choice_of_a_directive_is_known);
fn every_choice_of_a_directive_is_known(peer: &Program) {
    let theirs = Setup::of(peer).in_config_file().start();
    let (mut client, mut lines) = (theirs.client(), Vec::new());
    // The error for a wrong value lists the right ones. These two would take any text, and act on it.
    for (name, default) in
        directives(&theirs).iter().filter(|(name, _)| name != "requirepass" && name != "bind")
    {
        let error = client.call(&["CONFIG", "SET", name, "?"]).text();
        if let Some((_, choices)) = error.split_once("must be one of the following: ") {
            lines.extend(choices.split(", ").map(|choice| format!("{name} {choice}")));
        } else if let Some((_, classes)) = error.split_once("class character. Use ") {
            lines.push(format!("{name} {}", classes.trim_end_matches('.')));
        } else {
            continue;
        }
        lines.push(format!("{name} {default:?}"));
    }
    assert!(lines.len() > 40, "{lines:?}");
    let stopped = theirs.crash();
    prepend(&stopped, &lines.join("\n"));
    stopped.replaced_by(&Program::subject()).start_again();
}
