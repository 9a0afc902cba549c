//! Runs small programs that live on messages from the server: workers of RQ and Celery, chats of Socket.IO, and readers
//! with a cache.
//!
//! The programs are in `clients/`. The server sends messages by publish and subscribe, and tells readers which of their
//! keys have changed (CLIENT TRACKING), and clients of a cluster which slots have moved (CLIENT MAINT_NOTIFICATIONS).

use std::process::Command;

use ringslot_tests::launcher::Launcher;
use ringslot_tests::scripts::{ioredis, redis_py, run_checks};
use ringslot_tests::server::{Setup, TempDir};

/// Runs a program on a single node.
#[track_caller]
fn on_a_node(least: u64, mut program: Command) {
    let node = Setup::subject(2).start();
    run_checks(least, program.args(["node", &node.port().to_string()]));
}

/// Runs a program on a local cluster.
#[track_caller]
fn on_a_cluster(least: u64, mut program: Command) {
    let dir = TempDir::new("messages");
    let cluster = Launcher::start(dir.path(), 3, 2);
    run_checks(least, program.args(["cluster", &cluster.ports()[0].to_string()]));
}

#[test]
#[ignore = "needs Python: make test-all"]
fn a_worker_of_rq_runs_jobs_and_obeys_commands() {
    on_a_node(45, redis_py("rq_worker.py"));
}

#[test]
#[ignore = "needs Python: make test-all"]
fn a_worker_of_celery_runs_chords_and_sends_events() {
    on_a_node(90, redis_py("celery_chord.py"));
}

#[test]
#[ignore = "needs Node.js: make test-all"]
fn servers_of_socket_io_share_rooms_on_a_node() {
    on_a_node(34, ioredis("socketio_adapter.mjs"));
}

#[test]
#[ignore = "needs Node.js: make test-all"]
fn servers_of_socket_io_share_rooms_on_a_cluster() {
    on_a_cluster(34, ioredis("socketio_adapter.mjs"));
}

#[test]
#[ignore = "needs Python: make test-all"]
fn redis_py_is_told_of_slots_that_move_before_it_is_redirected() {
    let mut script = redis_py("redis_py_moves.py");
    script.env("PATH", ringslot_tests::needs::path_with_redis_tools());
    on_a_cluster(500, script);
}

#[test]
#[ignore = "needs Python: make test-all"]
fn a_cache_of_redis_py_never_returns_old_values() {
    on_a_node(400, redis_py("redis_py_cache.py"));
}
