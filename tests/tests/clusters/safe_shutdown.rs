//! Tests SHUTDOWN SAFE and the option `safe` for signals: a primary does not take its slots with it.

use std::time::Duration;

use ringslot_tests::nodes::{add_replica, await_synchronization, own_all_slots};
use ringslot_tests::server::{Server, Setup};
use ringslot_tests::{process, wait};

const DEADLINE: Duration = Duration::from_secs(60);

fn assert_ends_by(mut server: Server, command: &[&str]) {
    // A primary refuses until it has a link to its replica on the bus.
    wait::until_ok("the node hangs up", DEADLINE, || match server.client().try_call(command) {
        Ok(reply) => Err(format!("{command:?}: {reply:?}")),
        Err(_) => Ok(()),
    });
    assert!(server.wait_end(DEADLINE).is_some_and(|status| status.success()));
}

#[test]
fn a_primary_with_slots_ends_only_after_a_failover_or_by_force() {
    let start = || {
        Setup::subject(1)
            .cluster()
            .with("repl-diskless-sync-delay", "0")
            .with("shutdown-on-sigint", "safe")
            .start()
    };
    let primary = start();
    own_all_slots(&primary);
    process::interrupt(primary.pid());
    primary.await_log("This primary still has slots");
    for command in [&["SHUTDOWN", "SAFE"][..], &["SHUTDOWN", "SAFE", "NOW"]] {
        assert_eq!(primary.client().call(command).text(), "ERR Errors trying to SHUTDOWN. Check logs.");
    }
    primary.client().call(&["SET", "key", "value"]).ok();

    let replica = start();
    add_replica(&replica, &primary);
    await_synchronization(&replica);
    assert_ends_by(primary, &["SHUTDOWN", "SAFE"]);
    assert_eq!(replica.client().call(&["ROLE"]).items()[0].text(), "master");
    assert_ends_by(replica, &["SHUTDOWN", "SAFE", "FORCE"]);
}

#[test]
fn a_node_without_slots_ends() {
    assert_ends_by(Setup::subject(1).start(), &["SHUTDOWN", "SAFE"]);
    assert_ends_by(Setup::subject(1).cluster().start(), &["SHUTDOWN", "SAFE", "NOW"]);
}
