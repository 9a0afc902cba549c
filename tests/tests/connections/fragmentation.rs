//! Tests that memory which nobody uses goes back to the system: the holes between values, and buffers that have grown.

use ringslot_tests::client::Client;
use ringslot_tests::process::{peak_resident_bytes, resident_bytes};
use ringslot_tests::replicas::{count, follow, wait_in_sync};
use ringslot_tests::server::{Server, Setup};
use ringslot_tests::{active_cores, wait};
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(120);
const MIB: u64 = 1 << 20;
const LIMIT: u64 = 300 * MIB;
const VALUE: usize = 2000;
/// So many values fill the limit.
const KEYS: usize = LIMIT as usize / VALUE;

/// Sends commands in pipelines. None may fail.
fn send(client: &mut Client, commands: impl Iterator<Item = Vec<String>>) {
    let mut commands = commands.peekable();
    while commands.peek().is_some() {
        for reply in client.pipeline(&commands.by_ref().take(100).collect::<Vec<_>>()) {
            assert!(!reply.is_error(), "{reply:?}");
        }
    }
}

fn set(name: &str, number: usize, size: usize) -> Vec<String> {
    vec!["SET".into(), format!("{name}:{number}"), "x".repeat(size)]
}

fn delete(name: &str, number: usize) -> Vec<String> {
    vec!["DEL".into(), format!("{name}:{number}")]
}

#[track_caller]
fn assert_usual_size(server: &Server) {
    let peak = peak_resident_bytes(server.pid());
    assert!(peak < LIMIT * 115 / 100 + 100 * MIB, "{} MiB", peak / MIB);
}

#[track_caller]
fn await_resident_below(what: &str, server: &Server, most: u64) {
    wait::until_ok(what, PATIENCE, || {
        let resident = resident_bytes(server.pid());
        (resident < most).then_some(()).ok_or(format!("{} MiB", resident / MIB))
    });
}

fn cache() -> Setup {
    Setup::subject(2).with("maxmemory", &LIMIT.to_string()).with("maxmemory-policy", "allkeys-random")
}

/// The blocks of evicted keys are of no use for the new values, so they have to go back to the system as fast as these come.
#[test]
fn a_cache_stays_within_its_memory_when_values_change_their_size() {
    let server = cache().start();
    let mut client = server.client().with_deadline(PATIENCE);
    client.call(&["DEBUG", "POPULATE", "1300000", "small", "200"]).ok();
    send(&mut client, (0..KEYS).map(|number| set("large", number, VALUE)));
    assert!(count(&mut client, "stats", "evicted_keys") > 500_000);
    assert_usual_size(&server);
}

#[test]
fn a_cache_and_its_replica_stay_within_their_memory_when_values_change_their_size() {
    let (primary, replica) = (cache().with("repl-diskless-sync-delay", "0").start(), cache().start());
    let [mut client, mut of_replica] =
        [&primary, &replica].map(|server| server.client().with_deadline(PATIENCE));
    client.call(&["DEBUG", "POPULATE", "1300000", "small", "200"]).ok();
    follow(&mut of_replica, primary.port());
    wait_in_sync(&mut client, &mut of_replica);
    // Writes that wait for the replica would come on top of the limit.
    for first in (0..KEYS).step_by(2000) {
        send(&mut client, (first..first + 2000).map(|number| set("large", number, VALUE)));
        client.call(&["WAIT", "1", "0"]);
    }
    assert!(count(&mut client, "stats", "evicted_keys") > 500_000);
    assert_usual_size(&primary);
    assert_usual_size(&replica);
}

#[test]
fn a_node_stays_within_its_memory_when_a_client_replaces_small_values_with_large_ones() {
    let server = Setup::subject(2).with("maxmemory", &LIMIT.to_string()).start();
    let mut client = server.client().with_deadline(PATIENCE);
    client.call(&["DEBUG", "POPULATE", "660000", "small", "400"]).ok();
    // Each pass leaves holes in all pages.
    for pass in 0..10 {
        send(&mut client, (pass..660_000).step_by(11).map(|number| delete("small", number)));
        send(&mut client, (0..12_000).map(|number| set(&format!("large{pass}"), number, VALUE)));
    }
    assert_usual_size(&server);
}

/// The allocator ties a page to the thread that has filled it, and more tightly once that thread has freed a block of it.
#[test]
fn memory_goes_back_when_another_core_deletes_what_a_core_has_written() {
    for (writers, deleters, deleted_by_writers) in [(4, 1, 0), (4, 1, 1), (1, 4, 1)] {
        let server = Setup::subject(4).with("min-active-cores", "1").start();
        let mut client = server.client().with_deadline(PATIENCE);
        active_cores::force(&mut client, writers);
        client.call(&["DEBUG", "POPULATE", &KEYS.to_string(), "key", &VALUE.to_string()]).ok();
        for fifth in 0..4 {
            if fifth == deleted_by_writers {
                active_cores::force(&mut client, deleters);
            }
            send(&mut client, (fifth..KEYS).step_by(5).map(|number| delete("key", number)));
        }
        let what = format!("memory goes back after {writers} cores have written and {deleters} have deleted");
        await_resident_below(&what, &server, LIMIT / 5 + 100 * MIB);
    }
}

#[test]
fn memory_goes_back_between_long_strings() {
    let server = Setup::subject(2).start();
    let mut client = server.client().with_deadline(PATIENCE);
    client.call(&["DEBUG", "POPULATE", "2400", "key", "100000"]).ok();
    send(&mut client, (0..2400).filter(|number| number % 8 != 0).map(|number| delete("key", number)));
    await_resident_below("the node shrinks", &server, 130 * MIB);
}

#[test]
fn a_primary_and_its_replica_keep_no_buffers_of_large_commands() {
    let setup = || Setup::subject(1).with("appendonly", "yes").with("repl-diskless-sync-delay", "0");
    let (primary, replica) = (setup().start(), setup().start());
    let [mut client, mut of_replica] =
        [&primary, &replica].map(|server| server.client().with_deadline(PATIENCE));
    follow(&mut of_replica, primary.port());
    wait_in_sync(&mut client, &mut of_replica);
    let push = [vec!["RPUSH".into(), "key:0".into()], vec!["x".repeat(VALUE); 50_000]].concat();
    for command in [set("key", 0, 100 << 20), push] {
        send(&mut client, [command, delete("key", 0)].into_iter());
        wait_in_sync(&mut client, &mut of_replica);
        await_resident_below("the primary shrinks", &primary, 100 * MIB);
        await_resident_below("the replica shrinks", &replica, 100 * MIB);
    }
}

#[test]
fn memory_goes_back_between_the_fields_of_large_hashes() {
    let server = Setup::subject(2).start();
    let mut client = server.client().with_deadline(PATIENCE);
    let on_field =
        |name: &str, number: usize| vec![name.into(), format!("hash:{}", number % 7), number.to_string()];
    send(&mut client, (0..KEYS).map(|number| [on_field("HSET", number), vec!["x".repeat(VALUE)]].concat()));
    send(&mut client, (0..KEYS).filter(|number| number % 5 != 0).map(|number| on_field("HDEL", number)));
    await_resident_below("the node shrinks", &server, LIMIT / 5 + 100 * MIB);
}
