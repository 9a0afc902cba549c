//! Runs every stored seed once, without a fuzzer.

// The checks of several targets show values by the same functions.
#![allow(clippy::duplicate_mod)]

#[path = "../checks/acl_rules.rs"]
mod acl_rules;
#[path = "../checks/array.rs"]
mod array;
#[path = "../checks/bus_node.rs"]
mod bus_node;
#[path = "../checks/bus_packet.rs"]
mod bus_packet;
#[path = "../checks/bus_secret.rs"]
mod bus_secret;
#[path = "../checks/config_file.rs"]
mod config_file;
#[path = "../checks/confined.rs"]
mod confined;
#[path = "../../../crates/files/rdb/tests/support/mod.rs"]
mod dump_payload;
#[path = "../checks/http_request.rs"]
mod http_request;
#[path = "../../../crates/files/aof/tests/support/mod.rs"]
mod journal;
#[path = "../checks/json.rs"]
mod json;
#[path = "../../../crates/files/native-snapshot/tests/support/mod.rs"]
mod native_snapshot;
#[path = "../checks/query.rs"]
mod query;
#[path = "../checks/relay.rs"]
mod relay;
#[path = "../../../crates/base/resp/tests/support/mod.rs"]
mod resp_request;
#[path = "../checks/script.rs"]
mod scripts;
#[path = "../checks/series.rs"]
mod series;
#[path = "../../../crates/values/sketches/tests/sketches/support.rs"]
mod sketch;
#[path = "../checks/vector_set.rs"]
mod vector_set;

fn replay(target: &str, check: fn(&[u8])) {
    let folder = format!("{}/seeds/{target}", env!("CARGO_MANIFEST_DIR"));
    let mut count = 0;
    for entry in std::fs::read_dir(&folder).expect("each target has seeds") {
        let path = entry.expect("the folder can be listed").path();
        println!("{}", path.display());
        check(&std::fs::read(&path).expect("a seed can be read"));
        count += 1;
    }
    assert!(count > 0, "{folder} holds seeds");
}

#[test]
fn resp_request() {
    replay("resp_request", resp_request::check_all_ways);
}

#[test]
fn http_request() {
    replay("http_request", http_request::check);
}

#[test]
fn query() {
    replay("query", query::check);
}

#[test]
fn relay() {
    replay("relay", relay::check);
}

#[test]
fn bus_packet() {
    replay("bus_packet", bus_packet::check);
}

#[test]
fn bus_secret() {
    replay("bus_secret", bus_secret::check);
}

#[test]
fn bus_node() {
    replay("bus_node", bus_node::check);
}

#[test]
fn acl_rules() {
    replay("acl_rules", acl_rules::check);
}

#[test]
fn config_file() {
    replay("config_file", config_file::check);
}

#[test]
fn dump_payload() {
    replay("dump_payload", dump_payload::check);
}

#[test]
fn rdb_file() {
    replay("rdb_file", dump_payload::file::check);
}

#[test]
fn native_snapshot() {
    replay("native_snapshot", |file| assert!(native_snapshot::sealed::check(file), "it is read"));
}

#[test]
fn journal() {
    replay("journal", journal::check);
}

#[test]
fn series() {
    replay("series", series::check);
}

#[test]
fn sketch() {
    replay("sketch", |input| _ = sketch::check(input));
}

#[test]
fn script() {
    replay("script", scripts::check);
}

#[test]
fn json() {
    replay("json", json::check);
}

#[test]
fn confined() {
    replay("confined", |text| _ = confined::check(text));
    assert_eq!(confined::check(include_bytes!("../seeds/confined/limiter")), Some(2), "it is run");
}

#[test]
fn array() {
    replay("array", array::check);
}

#[test]
fn vector_set() {
    replay("vector_set", vector_set::check);
}
