//! Tests that a target with sync commit saves an import before it deletes it: the source may have lost all its copies.

use std::fs;

use crate::replicating::sync_commit::{NEVER, await_info, served, setup};
use ringslot_tests::nodes::{AGREE, join_halves, my_id};
use ringslot_tests::replicas::stored_keys;
use ringslot_tests::server::Server;
use ringslot_tests::wait;

/// The type of the bus messages in which records change.
const MODULE: &str = "9";

fn await_state(server: &Server, state: &str) {
    let has_state = || {
        let jobs = server.client().call(&["CLUSTER", "GETSLOTMIGRATIONS"]);
        let words = jobs.items().first()?.items();
        let at = words.iter().position(|word| word.text() == "state")?;
        (words[at + 1].text() == state).then_some(())
    };
    wait::until(AGREE, has_state).expect(state);
}

/// Returns a source without files, and a target that has asked for its slot. The source cannot change its record.
fn asked() -> (Server, Server) {
    let source = setup(NEVER).with("save", "").start();
    let target = setup(NEVER).with("appendonly", "yes").with("sync-commit-lease", "100").start();
    join_halves(&source, &target);
    for server in [&source, &target] {
        await_info(server, &["sync_commit_leads:1", "sync_commit_voters:2"]);
    }
    served(&source, &["SET", "{b}key", "only-copy"]);
    let mut operator = target.client();
    let id = my_id(&mut operator);
    operator.call(&["CLIENT", "PAUSE", NEVER, "WRITE"]).ok();
    source.client().call(&["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", "3300", "3300", "NODE", &id]).ok();
    await_state(&source, "replicating");
    source.client().call(&["DEBUG", "DROP-CLUSTER-PACKET-FILTER", MODULE]).ok();
    operator.call(&["CLIENT", "UNPAUSE"]).ok();
    await_state(&target, "failover-requested");
    (source, target)
}

/// Checks that the key leaves the target, and is in a file then.
fn await_saved(target: &Server) {
    let is_empty = || (stored_keys(&mut target.client()) == 0).then_some(());
    wait::until(AGREE, is_empty).expect("the import is deleted");
    let paths = fs::read_dir(target.dir()).expect("it is there").map(|entry| entry.expect("an entry").path());
    let file = paths.filter(|path| path.to_string_lossy().contains("stray-keys-")).max().expect("a file");
    assert!(String::from_utf8_lossy(&fs::read(file).expect("it can be read")).contains("only-copy"));
}

#[test]
fn the_import_from_a_source_that_is_lost_before_its_gift_is_saved() {
    let (source, target) = asked();
    let _source = source.crash().start_again();
    await_saved(&target);
}

#[test]
fn a_target_that_starts_again_saves_the_import_that_its_record_lacks() {
    let (source, target) = asked();
    let target = target.crash();
    let _source = source.crash().start_again();
    let target = target.start_again();
    await_info(&target, &["sync_commit_leads:1"]);
    await_saved(&target);
}
