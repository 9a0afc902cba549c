//! Background jobs end while scripts and transactions keep the cores closed, and a job that does not is reported.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread;
use std::time::Duration;

use ringslot_tests::client::Client;
use ringslot_tests::replicas::{count, follow, info};
use ringslot_tests::server::{Server, Setup};
use ringslot_tests::{http, wait};

const DEADLINE: Duration = Duration::from_secs(120);
/// Uses keys of all cores, and names none.
const UNDECLARED: &str = "for i = 1, 8 do redis.call('INCR', 'counter' .. i) end";
/// Takes several turns of a core.
const LONG: &str = "for i = 1, 1000000 do end";

fn setup(cores: usize) -> Setup {
    Setup::subject(cores).with("rdbcompression", "no").with("repl-diskless-sync-delay", "0")
}

/// Writes so many thousand strings of 2,000 bytes.
fn fill(client: &mut Client, thousands: usize) {
    for thousand in 0..thousands {
        let set = |number| vec!["SET".to_owned(), format!("key:{thousand}:{number}"), "v".repeat(2_000)];
        client.pipeline(&(0..1_000).map(set).collect::<Vec<_>>());
    }
}

/// Runs a test while three clients call a script without a pause.
fn beside(server: &Server, script: &str, test: impl FnOnce()) {
    struct Stop<'a>(&'a AtomicBool);
    impl Drop for Stop<'_> {
        fn drop(&mut self) {
            self.0.store(true, Relaxed);
        }
    }
    let is_over = &AtomicBool::new(false);
    thread::scope(|scope| {
        let _stop = Stop(is_over);
        for mut client in [(); 3].map(|()| server.client()) {
            scope.spawn(move || {
                while !is_over.load(Relaxed) {
                    client.call(&["EVAL", script, "0"]);
                }
            });
        }
        test();
    });
}

#[track_caller]
fn await_field(client: &mut Client, section: &str, field: &str, wanted: &str) {
    wait::until_ok(field, DEADLINE, || match info(client, section, field) {
        value if value == wanted => Ok(()),
        value => Err(value),
    });
}

fn save(client: &mut Client) {
    client.call(&["BGSAVE"]);
    await_field(client, "persistence", "rdb_saves", "1");
}

#[test]
fn snapshots_end_beside_scripts_that_need_all_keys() {
    let (primary, replica) = (setup(2).start(), setup(2).start());
    let (mut client, mut of_replica) = (primary.client(), replica.client());
    fill(&mut client, 20);
    beside(&primary, UNDECLARED, || {
        save(&mut client);
        follow(&mut of_replica, primary.port());
        await_field(&mut of_replica, "replication", "master_link_status", "up");
        save(&mut of_replica);
    });
}

#[test]
fn one_core_saves_and_expires_between_long_scripts() {
    let server = setup(1).start();
    let mut client = server.client();
    fill(&mut client, 1);
    beside(&server, LONG, || {
        client.call(&["SET", "brief", "v", "PX", "1"]).ok();
        await_field(&mut client, "stats", "expired_keys", "1");
        save(&mut client);
    });
}

#[test]
fn a_job_without_progress_shows_in_the_log_in_info_and_in_the_metrics() {
    let (server, admin_port) = http::start(setup(2).with("rdb-key-save-delay", "1000000000"));
    let mut client = server.client();
    fill(&mut client, 1);
    assert_eq!(count(&mut client, "persistence", "stalled_jobs"), 0);
    client.call(&["BGSAVE"]);
    await_field(&mut client, "persistence", "stalled_jobs", "1");
    assert!(info(&mut client, "persistence", "stalled_job0").starts_with("kind=save,seconds="));
    server.await_log("The background job 'save' has made no progress for 10 seconds");
    let metrics = http::get(admin_port, "/metrics", &[]).body;
    assert!(metrics.contains("\nringslot_stalled_jobs 1\n"), "{metrics}");
    assert!(metrics.contains("\nringslot_stalled_job_seconds{kind=\"save\"} "), "{metrics}");

    client.call(&["CONFIG", "SET", "rdb-key-save-delay", "0"]).ok();
    await_field(&mut client, "persistence", "rdb_saves", "1");
    await_field(&mut client, "persistence", "stalled_jobs", "0");
    server.await_log("The background job 'save' is not stalled any more");
}
