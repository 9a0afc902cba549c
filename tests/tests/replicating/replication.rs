//! Tests replication between Redis and Ringslot in both directions, under random writes and with connections that are
//! cut.
//!
//! ```text
//!     writes of all types ──► primary ◄── wire, cut at random ── replica      after each round: the same keys,
//!                                                                             values and expiry times
//! ```
//!
//! The test is short. With `RINGSLOT_REPLICATION_SECONDS=600`, each pair of servers runs for this time. `RINGSLOT_SEED=7`
//! draws other writes.

use std::time::{Duration, Instant};

use ringslot_tests::client::Client;
use ringslot_tests::generator::{Generator, Group, Step};
use ringslot_tests::pair::show_args;
use ringslot_tests::program::{Kind, Program};
use ringslot_tests::proxy::Proxy;
use ringslot_tests::random::Random;
use ringslot_tests::replicas::{
    Difference, Stream, count, differences, follow, info, is_forgotten, server, wait_in_sync,
};
use ringslot_tests::reply::quoted;
use ringslot_tests::server::Server;
use ringslot_tests::with_reference_and_peers;
use ringslot_tests::{process, values, wait};

/// The rounds of a pair, unless the environment sets a time.
const ROUNDS: u64 = 6;

/// The commands of a random sequence.
const STEPS: usize = 200;

/// How long a replica may take to connect and to receive something.
const LINK_DEADLINE: Duration = Duration::from_secs(60);

/// Returns how long a pair runs after its rounds.
fn long_run() -> Duration {
    let seconds = std::env::var("RINGSLOT_REPLICATION_SECONDS").ok();
    Duration::from_secs(seconds.map_or(0, |seconds| seconds.parse().expect("a number of seconds")))
}

/// Returns the seed in `RINGSLOT_SEED`, or else always the same.
fn seed() -> u64 {
    std::env::var("RINGSLOT_SEED").map_or(1, |seed| seed.parse().expect("a seed is a number"))
}

/// Makes writes of all types on a few keys, and larger values on other keys.
struct Writer {
    clients: Vec<Client>,
    random: Random,
    is_redis: bool,
    /// The commands since the data of both servers was equal the last time.
    sent: Vec<(usize, values::Args)>,
}

impl Writer {
    fn new(server: &Server, seed: u64) -> Writer {
        let is_redis = server.program().kind == Kind::Redis;
        let clients = (0..2).map(|_| server.client()).collect();
        Writer { clients, random: Random::new(seed), is_redis, sent: Vec::new() }
    }

    fn write_some(&mut self) {
        if self.random.one_in(2) {
            let groups: Vec<Group> = Group::ALL.iter().map(|(_, group)| *group).collect();
            let mut generator = Generator::new(self.random.next_u64(), false, &groups);
            for step in generator.sequence(STEPS).into_iter().flatten() {
                let Step::Command { connection, args, .. } = step else { continue };
                let name = args[0].to_ascii_uppercase();
                // FLUSHALL and FLUSHDB are rare, so that there is data. CONFIG is left out, so that both servers keep
                // their settings.
                let is_left_out = name == b"CONFIG" || name.starts_with(b"FLUSH") && !self.random.one_in(20);
                let is_forgotten = self.is_redis && is_forgotten(&args);
                if !is_left_out && !is_forgotten {
                    self.send(connection, args);
                }
            }
        }
        for _ in 0..20 {
            let key = format!("value:{}", self.random.below(500));
            let mut commands = vec![vec![b"DEL".to_vec(), key.clone().into_bytes()]];
            commands.extend(values::make(&mut self.random, &key));
            let client = self.random.below(2);
            commands.into_iter().for_each(|command| self.send(client, command));
        }
    }

    fn send(&mut self, client: usize, command: values::Args) {
        self.clients[client].call(&command);
        self.sent.push((client, command));
    }

    /// Panics unless both servers have the same data. The message has the last commands on a key that differs.
    #[track_caller]
    fn compare(&mut self, one: &mut Client, other: &mut Client) {
        let found = differences(one, other);
        if let Some(Difference { key, what }) = found.first() {
            let concerns = |args: &values::Args| {
                let name = args[0].to_ascii_uppercase();
                args.contains(key) || name == b"SELECT" || name == b"SWAPDB" || name.starts_with(b"FLUSH")
            };
            let about: Vec<_> = self.sent.iter().filter(|(_, args)| concerns(args)).collect();
            let last = &about[about.len().saturating_sub(40)..];
            last.iter().for_each(|(client, args)| println!("client {client}: {}", show_args(args)));
            panic!("{} differences; {}: {what}", found.len(), quoted(key, 60));
        }
        self.sent.clear();
    }
}

/// Runs random writes on a primary, cuts its connection to the replica, and compares their data.
fn run(primary: &Server, replica: &Server, seed: u64) {
    let (mut random, mut writer) = (Random::new(seed), Writer::new(primary, seed));
    let (mut one, mut other) = (primary.client(), replica.client());
    let proxy = Proxy::to(primary.port());
    (0..20).for_each(|_| writer.write_some());
    follow(&mut other, proxy.port());
    wait_in_sync(&mut one, &mut other);
    writer.compare(&mut one, &mut other);

    let (start, mut rounds) = (Instant::now(), 0);
    while rounds < ROUNDS || start.elapsed() < long_run() {
        rounds += 1;
        for _ in 0..1 + random.below(10) {
            writer.write_some();
            match random.below(4) {
                0 => proxy.cut(),
                1 => proxy.cut_after(random.below(200_000) as u32),
                _ => (),
            }
        }
        proxy.cut_after(u32::MAX);
        wait_in_sync(&mut one, &mut other);
        writer.compare(&mut one, &mut other);
    }
    // The backlog holds everything, so no cut needs another full synchronisation.
    let [full, partial] = ["sync_full", "sync_partial_ok"].map(|field| count(&mut one, "stats", field));
    println!("{rounds} rounds, {full} full and {partial} partial synchronisations");
    assert!(full == 1 && partial > 0);
    assert_eq!(info(&mut other, "replication", "role"), "slave");
}

/// Cuts full synchronisations, and the connection to a primary with a small backlog. Each time, the replica needs all
/// data again.
fn run_without_backlog(primary: &Server, replica: &Server, seed: u64) {
    const CUTS: [u32; 3] = [1_000, 100_000, 1_000_000];
    let mut writer = Writer::new(primary, seed);
    let (mut one, mut other) = (primary.client(), replica.client());
    let proxy = Proxy::to(primary.port());
    (0..10).for_each(|_| writer.write_some());
    // The value has random bytes. Otherwise it would be compressed, and the transfer would end before the last cut.
    let mut random = Random::new(seed);
    let long: Vec<u8> = (0..3_000_000).map(|_| random.next_u64() as u8).collect();
    one.call(&[&b"SET"[..], b"long", &long]).ok();
    proxy.cut_after_each(&CUTS);
    follow(&mut other, proxy.port());
    let all_cut = wait::until(LINK_DEADLINE, || (proxy.cuts_to_come() == 0).then_some(()));
    assert!(all_cut.is_some(), "the replica gave up after {} bytes", proxy.passed());
    for _ in 0..2 {
        proxy.cut_after(u32::MAX);
        wait_in_sync(&mut one, &mut other);
        writer.compare(&mut one, &mut other);
        proxy.cut();
        // This value is larger than the backlog.
        one.call(&[&b"SET"[..], b"long", &long[1..]]).ok();
        one.call(&["DEL", "long"]);
        writer.write_some();
    }
    wait_in_sync(&mut one, &mut other);
    writer.compare(&mut one, &mut other);
    assert!(count(&mut one, "stats", "sync_full") > CUTS.len() as u64);
}

const BACKLOG: (&str, &str) = ("repl-backlog-size", "256mb");
const SMALL_BACKLOG: (&str, &str) = ("repl-backlog-size", "16kb");

#[test]
#[ignore = "needs Redis: make test-all"]
fn a_redis_server_follows_one_core_of_ours() {
    let primary = server(Program::subject(), 1, &[BACKLOG]);
    run(&primary, &server(Program::reference(), 1, &[]), seed() + 1);
}

with_reference_and_peers!(a_redis_server_follows_ours);
fn a_redis_server_follows_ours(peer: &Program) {
    let primary = server(Program::subject(), 2, &[BACKLOG]);
    run(&primary, &server(peer.clone(), 1, &[]), seed() + 2);
}

with_reference_and_peers!(a_redis_server_gets_all_of_ours_again);
fn a_redis_server_gets_all_of_ours_again(peer: &Program) {
    let primary = server(Program::subject(), 2, &[SMALL_BACKLOG]);
    let replica = server(peer.clone(), 1, &[]);
    run_without_backlog(&primary, &replica, seed());
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn one_core_of_ours_follows_a_redis_server() {
    let primary = server(Program::reference(), 1, &[BACKLOG]);
    run(&primary, &server(Program::subject(), 1, &[]), seed() + 1);
}

with_reference_and_peers!(ours_follows_a_redis_server);
fn ours_follows_a_redis_server(peer: &Program) {
    let primary = server(peer.clone(), 1, &[BACKLOG]);
    run(&primary, &server(Program::subject(), 2, &[]), seed() + 2);
}

with_reference_and_peers!(an_index_beyond_32_bits_sets_the_same_element_on_our_replica);
fn an_index_beyond_32_bits_sets_the_same_element_on_our_replica(peer: &Program) {
    let (one, other) = (server(peer.clone(), 1, &[]), server(Program::subject(), 2, &[]));
    let (mut primary, mut replica) = (one.client(), other.client());
    primary.call(&["RPUSH", "list", "a", "b", "c"]);
    follow(&mut replica, one.port());
    wait_in_sync(&mut primary, &mut replica);
    for index in ["4294967296", "9223372036854775807"] {
        primary.call(&["LSET", "list", index, index]);
    }
    wait_in_sync(&mut primary, &mut replica);
    let all = ["LRANGE", "list", "0", "-1"];
    assert_eq!(replica.call(&all), primary.call(&all));
}

with_reference_and_peers!(ours_gets_all_of_a_redis_server_again);
fn ours_gets_all_of_a_redis_server_again(peer: &Program) {
    let primary = server(peer.clone(), 1, &[SMALL_BACKLOG]);
    let replica = server(Program::subject(), 2, &[]);
    run_without_backlog(&primary, &replica, seed());
}

#[test]
fn ours_follows_ours() {
    let primary = server(Program::subject(), 2, &[BACKLOG]);
    let replica = server(Program::subject(), 2, &[]);
    run(&primary, &replica, seed());
}

#[test]
fn a_replica_is_pinged_only_when_the_period_is_over() {
    let primary = server(Program::subject(), 1, &[("repl-ping-replica-period", "3600")]);
    let mut client = primary.client();
    let mut stream = Stream::attach(primary.port());
    wait::until_ok("the primary has looked after its replica", LINK_DEADLINE, || {
        let replica = info(&mut client, "replication", "slave0");
        let lag = replica.rsplit_once("lag=").map_or("", |(_, lag)| lag);
        match lag.parse() {
            Ok(1..) => Ok(()),
            _ => Err(replica),
        }
    });
    client.call(&["SET", "k", "v"]).ok();
    assert_eq!([stream.next_command(), stream.next_command()], ["SELECT 0", "SET k v"]);
}

/// The memory that a primary keeps for missing or slow replicas has a limit.
#[test]
#[ignore = "needs Redis: make test-all"]
fn a_replica_that_takes_too_little_is_dropped_and_comes_again() {
    let limits = [SMALL_BACKLOG, ("client-output-buffer-limit", "replica 1mb 0 0")];
    for program in [Program::subject(), Program::reference()] {
        let (one, other) = (server(Program::subject(), 2, &limits), server(program, 1, &[]));
        let (mut primary, mut replica) = (one.client(), other.client());
        follow(&mut replica, one.port());
        wait_in_sync(&mut primary, &mut replica);
        process::freeze(other.pid());
        let value = "x".repeat(1 << 20);
        // These values are larger than the buffers of the sockets.
        (0..32).for_each(|key| primary.call(&["SET", &key.to_string(), &value]).ok());
        wait::until_ok("it is dropped", LINK_DEADLINE, || {
            match count(&mut primary, "replication", "connected_slaves") {
                0 => Ok(()),
                _ => Err(info(&mut primary, "replication", "slave0")),
            }
        });
        process::thaw(other.pid());
        wait_in_sync(&mut primary, &mut replica);
        assert!(differences(&mut primary, &mut replica).is_empty());
        assert_eq!(count(&mut primary, "stats", "sync_full"), 2);
        primary.call(&["CONFIG", "RESETSTAT"]).ok();
        assert_eq!(count(&mut primary, "stats", "sync_full"), 0);
    }
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn a_snapshot_gets_more_time_before_the_writes_behind_it_reach_the_limit() {
    let slow = ("rdb-key-save-delay", "100000000");
    let limits = [SMALL_BACKLOG, ("client-output-buffer-limit", "replica 4mb 0 0"), slow];
    let (one, other) = (server(Program::subject(), 2, &limits), server(Program::reference(), 1, &[]));
    let (mut primary, mut replica) = (one.client(), other.client());
    primary.call(&["SET", "old", "1"]).ok();
    follow(&mut replica, one.port());
    other.await_log("Full resync from");
    primary.call(&["SET", "new", &"x".repeat(1 << 20)]).ok();
    one.await_log("the snapshot gets more processor time");
    primary.call(&["CONFIG", "SET", slow.0, "0"]).ok();
    wait_in_sync(&mut primary, &mut replica);
    assert!(differences(&mut primary, &mut replica).is_empty());
    assert_eq!(count(&mut primary, "stats", "sync_full"), 1);
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn the_backlog_is_given_up_when_nobody_has_followed_for_its_time() {
    let one = server(Program::subject(), 2, &[("repl-backlog-ttl", "1")]);
    let other = server(Program::reference(), 1, &[]);
    let (mut primary, mut replica) = (one.client(), other.client());
    follow(&mut replica, one.port());
    let mut await_backlog = |is_active: u64| {
        wait::until_ok("the backlog", LINK_DEADLINE, || {
            match count(&mut primary, "replication", "repl_backlog_active") {
                now if now == is_active => Ok(()),
                now => Err(now.to_string()),
            }
        });
        info(&mut primary, "replication", "master_replid")
    };
    let id = await_backlog(1);
    replica.call(&["REPLICAOF", "NO", "ONE"]).ok();
    let later_id = await_backlog(0);
    assert_ne!(id, later_id, "its bytes are counted no more");
    // The replica must not get only this write: it lacks more.
    primary.call(&["SET", "unseen", "1"]).ok();
    follow(&mut replica, one.port());
    wait_in_sync(&mut primary, &mut replica);
    assert_eq!(replica.call(&["GET", "unseen"]).text(), "1");
}

#[test]
fn info_knows_of_all_that_was_written_before() {
    let primary = server(Program::subject(), 2, &[]);
    let (mut writer, mut reader) = (primary.client(), primary.client());
    let _stream = Stream::attach(primary.port());
    let mut before = count(&mut reader, "replication", "master_repl_offset");
    for i in 0..200 {
        writer.call(&["SET", &format!("key:{i}"), "v"]).ok();
        let now = count(&mut reader, "replication", "master_repl_offset");
        assert!(now > before, "write {i}: {now} bytes, and {before} before it");
        before = now;
    }
}

#[test]
fn what_clients_write_to_a_replica_expires_there() {
    let (primary, replica) = (server(Program::subject(), 2, &[]), server(Program::subject(), 2, &[]));
    let (mut above, mut client) = (primary.client(), replica.client());
    follow(&mut client, primary.port());
    wait_in_sync(&mut above, &mut client);
    client.call(&["CONFIG", "SET", "replica-read-only", "no"]).ok();
    client.call(&["SET", "original", "v", "PX", "300"]).ok();
    // Some copies go to the other core. A slow machine makes fewer.
    let copies = (0..20).map(|i| client.call(&["COPY", "original", &format!("copy:{i}")]).integer());
    let made = 1 + copies.sum::<i64>() as u64;
    wait::until_ok("they are gone", LINK_DEADLINE, || match count(&mut client, "stats", "expired_keys") {
        expired if expired == made => Ok(()),
        expired => Err(format!("{expired} of {made}")),
    });
    assert_eq!(client.call(&["DBSIZE"]).integer(), 0);
}
