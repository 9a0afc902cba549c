//! Tests that the nodes of a cluster tell clients each other's `availability-zone`.

use ringslot_tests::nodes::{AGREE, agree, join_halves};
use ringslot_tests::program::Program;
use ringslot_tests::replicas::info;
use ringslot_tests::reply::Value;
use ringslot_tests::server::{Server, Setup};
use ringslot_tests::{wait, with_peers};

/// Returns the values of a field in a reply and in all its parts.
fn values_of(reply: &Value, field: &str) -> Vec<String> {
    let Value::Array(items) = reply else { return Vec::new() };
    let name = Value::Bulk(field.into());
    let own = items.windows(2).filter(|pair| pair[0] == name).map(|pair| pair[1].text());
    own.chain(items.iter().flat_map(|item| values_of(item, field))).collect()
}

/// Waits until CLUSTER SLOTS and SHARDS of a node have these zones.
#[track_caller]
fn await_zones(server: &Server, expected: &[&str]) {
    for view in ["SLOTS", "SHARDS"] {
        wait::until_ok("the zones are known", AGREE, || {
            let mut zones = values_of(&server.client().call(&["CLUSTER", view]), "availability-zone");
            zones.sort();
            (zones == expected).then_some(()).ok_or_else(|| format!("{view}: {zones:?}"))
        });
    }
}

#[test]
fn zones_are_told_between_our_nodes() {
    zones_are_told(&Program::subject());
}

with_peers!(zones_are_told: valkey);
fn zones_are_told(program: &Program) {
    let start = |program, zone| Setup::of(program).cluster().with("availability-zone", zone).start();
    let subject = Program::subject();
    let (ours, theirs) = (start(&subject, "eu-1a"), start(program, "eu-1b"));
    join_halves(&ours, &theirs);
    [&ours, &theirs].into_iter().for_each(|server| await_zones(server, &["eu-1a", "eu-1b"]));
    assert_eq!(values_of(&ours.client().call(&["HELLO"]), "availability_zone"), ["eu-1a"]);
    assert_eq!(info(&mut ours.client(), "server", "availability_zone"), "eu-1a");

    ours.client().call(&["CONFIG", "SET", "availability-zone", ""]).ok();
    [&ours, &theirs].into_iter().for_each(|server| await_zones(server, &["eu-1b"]));
    assert!(values_of(&ours.client().call(&["HELLO"]), "availability_zone").is_empty());

    // Valkey has written zones into its nodes.conf, which Redis would refuse.
    let theirs = theirs.stop().replaced_by(&subject).start_again();
    wait::until_ok("the node is back", AGREE, || agree(&[&ours, &theirs]));
    await_zones(&ours, &["eu-1b"]);
    theirs.client().call(&["CLUSTER", "SAVECONFIG"]).ok();
    assert!(!std::fs::read_to_string(theirs.dir().join("nodes.conf")).expect("its file").contains("zone"));
}
