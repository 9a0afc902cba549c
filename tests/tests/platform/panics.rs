//! Tests that a node ends when one of its threads panics. Otherwise it would answer PING and serve nothing.

use ringslot_tests::server::Setup;
use std::time::Duration;

/// How long the end may take. The machine may be busy.
const PATIENCE: Duration = Duration::from_secs(60);

#[test]
fn a_panic_on_the_last_core_ends_the_process() {
    let mut server = Setup::subject(2).with("enable-debug-command", "yes").start();
    let mut client = server.client();
    client.send(&["DEBUG", "PANIC"]).expect("the node reads");
    let status = server.wait_end(PATIENCE).expect("the process ends");
    assert!(!status.success(), "{status}");
    let log = server.log();
    assert!(log.contains("Thread core-") && log.contains("DEBUG PANIC called. This is a bug"), "{log}");
}
