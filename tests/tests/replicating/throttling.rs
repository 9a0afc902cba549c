//! Tests `repl-throttling-enabled`, with a replica behind a slow link.

use ringslot_tests::client::Client;
use ringslot_tests::process;
use ringslot_tests::program::Program;
use ringslot_tests::proxy::Proxy;
use ringslot_tests::replicas::{count, differences, follow, info, server, wait_in_sync};
use ringslot_tests::server::Server;
use std::time::{Duration, Instant};

const MB: u64 = 1 << 20;
const LIMIT: (&str, &str) = ("client-output-buffer-limit", "replica 8mb 0 0");
const ON: (&str, &str) = ("repl-throttling-enabled", "yes");
const WRITERS: usize = 4;
const DEADLINE: Duration = Duration::from_secs(120);

/// A primary and its replica, which are in sync.
struct Shard {
    primary: Server,
    replica: Server,
    link: Proxy,
    operator: Client,
}

impl Shard {
    fn new(cores: usize, directives: &[(&str, &str)]) -> Shard {
        let primary = server(Program::subject(), cores, &[&[LIMIT], directives].concat());
        let (replica, link) = (server(Program::subject(), 1, &[]), Proxy::to(primary.port()));
        let mut operator = primary.client();
        follow(&mut replica.client(), link.port());
        wait_in_sync(&mut operator, &mut replica.client());
        link.slow_down(4 * MB);
        Shard { primary, replica, link, operator }
    }

    /// Writes as fast as the primary allows, until it `is_done`.
    fn write_until(&mut self, mut is_done: impl FnMut(&mut Client) -> bool) {
        let mut writers = [(); WRITERS].map(|()| self.primary.client());
        let (start, value) = (Instant::now(), "x".repeat(100_000));
        for round in 0.. {
            for (number, writer) in writers.iter_mut().enumerate() {
                writer.send(&["SET", &format!("{number}:{}", round % 9), &value]).expect("it is connected");
            }
            writers.iter_mut().for_each(|writer| writer.try_read().expect("a reply").ok());
            if is_done(&mut self.operator) {
                return;
            }
            assert!(start.elapsed() < DEADLINE, "{}", self.operator.call(&["INFO", "all"]).text());
        }
    }

    /// Writes until the writes have waited for the replica.
    fn write_until_slowed(&mut self) {
        self.write_until(|it| !info(it, "waits", "wait_slow_replica").starts_with("usec=0,") && rate(it) > 0);
    }

    fn expect_one_full_sync_and_equal_data(&mut self) {
        self.link.slow_down(0);
        wait_in_sync(&mut self.operator, &mut self.replica.client());
        assert!(differences(&mut self.operator, &mut self.replica.client()).is_empty());
        assert!(!has_dropped(&mut self.operator) && count(&mut self.operator, "stats", "sync_full") == 1);
    }
}

fn has_dropped(primary: &mut Client) -> bool {
    count(primary, "stats", "client_output_buffer_limit_disconnections") > 0
}

fn rate(primary: &mut Client) -> u64 {
    count(primary, "throttling", "repl_throttle_bytes_per_second")
}

fn has_written(primary: &mut Client, bytes: u64) -> bool {
    count(primary, "replication", "master_repl_offset") > bytes
}

#[test]
fn a_slow_replica_stays() {
    let cache = [ON, ("appendonly", "yes"), ("maxmemory", "64mb"), ("maxmemory-policy", "allkeys-lru")];
    for (cores, directives) in [(1, &cache[..]), (16, &[ON])] {
        let mut shard = Shard::new(cores, directives);
        shard.write_until_slowed();
        shard.write_until(|primary| has_written(primary, 32 * MB));
        shard.expect_one_full_sync_and_equal_data();
        assert!(count(&mut shard.operator, "throttling", "repl_throttle_activation_events") > 0);
        shard.primary.await_log("Writes are slowed down, because replica");
        shard.write_until(|primary| rate(primary) == 0);
    }
}

#[test]
fn by_default_a_slow_replica_is_dropped() {
    let mut shard = Shard::new(2, &[]);
    shard.write_until(has_dropped);
    assert_eq!(info(&mut shard.operator, "waits", "wait_slow_replica"), "usec=0,last_minute_usec=0");
}

#[test]
fn a_replica_that_freezes_is_dropped() {
    let mut shard = Shard::new(2, &[ON]);
    shard.write_until_slowed();
    process::freeze(shard.replica.pid());
    shard.write_until(has_dropped);
    process::thaw(shard.replica.pid());
}

#[test]
fn a_replica_that_trickles_is_dropped() {
    let mut shard = Shard::new(2, &[ON]);
    shard.write_until_slowed();
    shard.link.slow_down(MB / 4);
    shard.write_until(has_dropped);
}

#[test]
fn throttling_ends_when_it_is_turned_off_or_the_replica_has_no_limit() {
    for (name, value) in [(ON.0, "no"), (LIMIT.0, "replica 0 0 0")] {
        let mut shard = Shard::new(2, &[ON]);
        shard.write_until_slowed();
        shard.operator.call(&["CONFIG", "SET", name, value]).ok();
        shard.write_until(|primary| rate(primary) == 0);
    }
}

#[test]
fn a_failover_to_the_slow_replica_loses_nothing() {
    let mut shard = Shard::new(2, &[ON]);
    shard.write_until_slowed();
    shard.operator.call(&["SET", "last", "1"]).ok();
    shard.operator.call(&["FAILOVER"]).ok();
    let mut successor = shard.replica.client();
    ringslot_tests::wait::until_ok("the replica takes over", DEADLINE, || {
        let role = info(&mut successor, "replication", "role");
        (role == "master").then_some(()).ok_or(role)
    });
    assert_eq!(successor.call(&["GET", "last"]).text(), "1");
}
