//! Tests real cluster clients with a local cluster of three nodes.

use std::process::Command;

use ringslot_tests::launcher::Launcher;
use ringslot_tests::scripts::{ioredis, redis_py, run_checks};
use ringslot_tests::server::TempDir;

/// Runs a script on a new cluster. At least `least` checks have to pass, and none may fail.
#[track_caller]
fn run(cores: usize, least: u64, mut script: Command) {
    let dir = TempDir::new("clients");
    let cluster = Launcher::start(dir.path(), 3, cores);
    run_checks(least, script.arg(cluster.ports()[0].to_string()));
}

#[test]
#[ignore = "needs Python: make test-all"]
fn redis_py_writes_reads_and_expires_ten_thousand_keys() {
    run(1, 30_000, redis_py("redis_py_cluster.py"));
}

#[test]
#[ignore = "needs Node.js: make test-all"]
fn ioredis_writes_reads_and_expires_ten_thousand_keys() {
    run(2, 30_000, ioredis("ioredis_cluster.mjs"));
}
