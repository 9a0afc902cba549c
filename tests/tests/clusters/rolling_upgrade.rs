//! Upgrades a cluster of the last release node by node, as docs/manual/upgrading.md says, and goes back the same way.
//!
//! Meanwhile clients send random commands that the last release knows, and keep account of further writes. No acknowledged write
//! may be lost, and each replica has to equal its primary, also while the two have different versions. `RINGSLOT_OLD_BINARY` is
//! the program of the last release.

use std::path::Path;
use std::sync::mpsc::{self, Receiver, TryRecvError};
use std::time::Duration;

use ringslot_tests::client::Client;
use ringslot_tests::cluster::Cluster;
use ringslot_tests::generator::{Family, Generator, Group, Step};
use ringslot_tests::history::History;
use ringslot_tests::mirror::Mirror;
use ringslot_tests::nodes::{await_in_sync_set, is_primary, promote};
use ringslot_tests::program::Program;
use ringslot_tests::random::Random;
use ringslot_tests::replicas::{differences, info, is_forgotten};
use ringslot_tests::reply::Value;
use ringslot_tests::router::{Request, Router};
use ringslot_tests::server::{Server, Setup};
use ringslot_tests::values::args;
use ringslot_tests::wait;

use super::mixed_failovers::{Keeping, fail_over_both_ways};
use crate::access::acl::say;

const PATIENCE: Duration = Duration::from_secs(120);
/// Commands that would remove the writes of the account, or change a connection or a node.
const LEFT_OUT: [&str; 8] = ["FLUSHALL", "FLUSHDB", "SWAPDB", "SELECT", "CONFIG", "CLIENT", "HELLO", "RESET"];
const LIBRARY: &str = "#!lua name=kept\nredis.register_function('one', function() return 1 end)";
const SECRET: (&str, &str) = ("cluster-secret", "a-secret-that-is-long-enough-for-the-bus");
/// What the last release is given to store, a question about that, and the first number of the answer.
const STORED: [(&str, &str, i64); 7] = [
    (r#"JSON.SET kept:{a} $ {"n":[1,2,3]}"#, "JSON.ARRLEN kept:{a} .n", 3),
    (r#"JSON.SET kept:{b} $ {"n":[4]}"#, "JSON.ARRLEN kept:{b} .n", 1),
    ("FT.CREATE kept ON JSON PREFIX 1 kept: SCHEMA $.n[0] AS n NUMERIC", "FT.SEARCH kept * NOCONTENT", 2),
    ("BF.ADD kept-bloom x", "BF.EXISTS kept-bloom x", 1),
    ("CF.INSERT kept-cuckoo ITEMS x x", "CF.COUNT kept-cuckoo x", 2),
    ("VADD kept-vectors VALUES 3 1 0 0 x", "VDIM kept-vectors", 3),
    ("HSETEX kept-hash EXAT 4000000000 FIELDS 1 f v", "HEXPIRETIME kept-hash FIELDS 1 f", 4_000_000_000),
];

#[test]
#[ignore = "needs the last release: make test-upgrade"]
fn with_rdb_files() {
    upgrade_and_go_back(&[("save", "3600 1")]);
}

#[test]
#[ignore = "needs the last release: make test-upgrade"]
fn with_an_aof_native_snapshots_a_secret_and_shared_users() {
    upgrade_and_go_back(&[
        ("appendonly", "yes"),
        ("snapshot-format", "native"),
        SECRET,
        ("acl-cluster", "yes"),
    ]);
}

#[test]
#[ignore = "needs the last release: make test-upgrade"]
fn with_sync_commit() {
    upgrade_and_go_back(&[("appendonly", "yes"), ("sync-commit", "yes")]);
}

#[test]
#[ignore = "needs the last release: make test-upgrade"]
fn a_half_upgraded_cluster_fails_over_both_ways() {
    fail_over_both_ways(&last_release(), Keeping::Aof);
}

#[test]
#[ignore = "needs the last release: make test-upgrade"]
fn a_half_upgraded_cluster_without_an_aof_fails_over_both_ways() {
    fail_over_both_ways(&last_release(), Keeping::InMemory);
}

#[test]
#[ignore = "needs the last release: make test-upgrade"]
fn a_half_upgraded_cluster_with_sync_commit_fails_over_both_ways() {
    fail_over_both_ways(&last_release(), Keeping::SyncCommit);
}

/// Each node is stopped in whatever role it has, so both versions relay clients to each other, and share their settings. A
/// standby follows all the time.
#[test]
#[ignore = "needs the last release: make test-upgrade"]
fn with_one_address_and_shared_settings() {
    let old = last_release();
    let setup = Setup::of(&old).cores(2).with("appendonly", "yes").with(SECRET.0, SECRET.1);
    let mut shard = Cluster::one_address(&setup.with("config-cluster", "yes"), 3);
    store(&shard.servers[0]);
    let standby = Setup::subject(1).start();
    let mut mirror = Mirror::between(&shard.servers[0], &standby, &["--standby"]).following();
    let mut count = 0;
    share_setting(&shard.servers, 0, count);
    for program in [Program::subject(), old] {
        for at in 0..3 {
            restart(&mut shard, at, &program);
            shard.await_whole();
            await_setting(&shard.servers, count);
            for primary in [(at + 1) % 3, at] {
                shard.hand_over(primary);
                for node in 0..3 {
                    count += 1;
                    assert_eq!(say(&mut shard.plain_client(node), "INCR count").integer(), count);
                }
                share_setting(&shard.servers, primary, count);
                assert_is_stored(&shard.servers[primary]);
                mirror.until("the standby has the count", |_| {
                    let found = say(&mut standby.client(), "GET count").text();
                    (found == count.to_string()).then_some(()).ok_or(found)
                });
            }
        }
    }
}

fn share_setting(nodes: &[Server], from: usize, value: i64) {
    say(&mut nodes[from].client(), &format!("CONFIG SET slowlog-max-len {value}")).ok();
    await_setting(nodes, value);
}

fn await_setting(nodes: &[Server], value: i64) {
    for node in nodes {
        wait::until_ok("the node has the shared setting", PATIENCE, || {
            let found = say(&mut node.client(), "CONFIG GET slowlog-max-len").items()[1].text();
            (found == value.to_string()).then_some(()).ok_or(found)
        });
    }
}

/// Sends a line to a node, and follows redirections. Fails if the reply is an error.
fn routed(node: &Server, line: &str) -> Result<Value, String> {
    Router::to(&[node.port()]).call(Request::of(args(line))).success()
}

fn store(primary: &Server) {
    for (line, ..) in STORED {
        routed(primary, line).unwrap_or_else(|error| panic!("{line}: {error}"));
    }
}

/// An index is built in the background after a start, so this waits for the answers.
fn assert_is_stored(primary: &Server) {
    for (_, question, expected) in STORED {
        wait::until_ok(question, PATIENCE, || match routed(primary, question)? {
            Value::Integer(found) if found == expected => Ok(()),
            Value::Array(items) if items.first() == Some(&Value::Integer(expected)) => Ok(()),
            other => Err(format!("{other:?}")),
        });
    }
}

fn restart(cluster: &mut Cluster, at: usize, program: &Program) {
    cluster.restart(at, |server, _| {
        let stopped = server.stop();
        assert!(stopped.status.success(), "{}", stopped.status);
        stopped.replaced_by(program)
    });
}

fn last_release() -> Program {
    let old = std::env::var_os("RINGSLOT_OLD_BINARY").expect("`make test-upgrade` sets RINGSLOT_OLD_BINARY");
    Program::at(Path::new(&old))
}

fn upgrade_and_go_back(directives: &[(&str, &str)]) {
    let old = last_release();
    let setup = Setup::of(&old).cores(2).with("repl-diskless-sync-delay", "0");
    let setup = directives.iter().fold(setup, |setup, (name, value)| setup.with(name, value));
    let mut upgrade = Upgrade::start(&setup, directives.contains(&("sync-commit", "yes")));
    let history = History::of(&upgrade.cluster.servers);
    for program in [Program::subject(), old] {
        let steps: [&dyn Fn(&mut Upgrade); 3] = [
            &|upgrade| upgrade.restart_replicas(&program),
            &|upgrade| upgrade.promote_replicas(),
            &|upgrade| upgrade.restart_replicas(&program),
        ];
        for step in steps {
            let seed = history.acknowledged() as u64;
            history.write_during(|| upgrade.under_random_commands(seed, step));
            history.assert_holds();
            upgrade.assert_copies_are_equal();
            upgrade.cluster.primaries().into_iter().for_each(assert_is_stored);
        }
        assert!(upgrade.cluster.servers.iter().all(|node| node.program().path == program.path));
        println!("all nodes run {program}, and have all {} writes", history.acknowledged());
    }
}

/// The steps of an upgrade of three shards with two nodes each.
struct Upgrade {
    cluster: Cluster,
    has_sync_commit: bool,
}

impl Upgrade {
    fn start(setup: &Setup, has_sync_commit: bool) -> Upgrade {
        let cluster = Cluster::create(vec![setup.clone(); 3]).with_replicas(setup, &[0, 1, 2]);
        let upgrade = Upgrade { cluster, has_sync_commit };
        upgrade.settle();
        for primary in &upgrade.cluster.servers[..3] {
            assert_eq!(primary.client().call(&["FUNCTION", "LOAD", LIBRARY]).text(), "kept");
        }
        store(&upgrade.cluster.servers[0]);
        upgrade
    }

    fn settle(&self) {
        self.cluster.await_whole();
        self.cluster
            .servers
            .iter()
            .filter(|_| self.has_sync_commit)
            .for_each(|node| await_in_sync_set(node, 2));
    }

    /// Returns the places of the replicas among the nodes.
    fn replicas(&self) -> Vec<usize> {
        let replicas: Vec<usize> =
            (0..self.cluster.servers.len()).filter(|&at| !is_primary(&self.cluster.servers[at])).collect();
        assert_eq!(replicas.len(), 3);
        replicas
    }

    fn restart_replicas(&mut self, program: &Program) {
        for at in self.replicas() {
            restart(&mut self.cluster, at, program);
            self.settle();
        }
    }

    fn promote_replicas(&self) {
        for at in self.replicas() {
            promote(&self.cluster.servers[at], &[]);
            self.settle();
        }
    }

    fn under_random_commands(&mut self, seed: u64, task: impl FnOnce(&mut Upgrade)) {
        let ports = self.cluster.ports();
        let (goes_on, end) = mpsc::channel();
        let sender = std::thread::spawn(move || send_random_commands(seed, &ports, &end));
        task(self);
        drop(goes_on);
        println!("seed {seed}: {} random commands have succeeded", sender.join().expect("it does not panic"));
    }

    /// With sync commit, replicas serve no keys. So they are compared by the digest of all their data.
    fn assert_copies_are_equal(&self) {
        for replica in self.replicas().into_iter().map(|at| &self.cluster.servers[at]) {
            let port = info(&mut replica.client(), "replication", "master_port").parse().expect("a port");
            let (mut primary, mut replica) = (Client::to_port(port), replica.client());
            if self.has_sync_commit {
                wait::until_ok("the digests are equal", PATIENCE, || {
                    let [one, other] =
                        [&mut primary, &mut replica].map(|node| node.call(&["DEBUG", "DIGEST"]));
                    (one == other && !one.is_error()).then_some(()).ok_or(format!("{one:?} and {other:?}"))
                });
            } else if let Some(first) = differences(&mut primary, &mut replica).first() {
                panic!("{}: {}", first.key.escape_ascii(), first.what);
            }
            assert_eq!(primary.call(&["FCALL", "one", "0"]).integer(), 1);
        }
    }
}

/// Sends commands until the sender of `end` is dropped, and at least one sequence. Returns how many had no error.
fn send_random_commands(seed: u64, ports: &[u16], end: &Receiver<()>) -> usize {
    use Group::*;
    let newer = [Family::Valkey, Family::Redis].into_iter().flat_map(Family::groups);
    let groups: Vec<Group> =
        [Generic, Bits, List, Hash, Set, SortedSet, Stream, Geo, Sort].into_iter().chain(newer).collect();
    let (mut generator, mut router, mut succeeded) =
        (Generator::new(seed, true, &groups), Router::to(ports), 0);
    let mut random = Random::new(seed);
    loop {
        let usual = generator.sequence(200).into_iter().flatten().filter_map(|step| match step {
            Step::Command { args, .. } => Some(args),
            _ => None,
        });
        let further =
            (0..50).map(|_| workloads::of_further_types("{further}", &mut |bound| random.next_u64() % bound));
        let further = further.map(|args| args.into_iter().map(String::into_bytes).collect());
        for (number, args) in usual.chain(further).enumerate() {
            // The last release has no arrays and no time series.
            if is_forgotten(&args)
                || [&b"AR"[..], b"TS."].iter().any(|start| args[0].to_ascii_uppercase().starts_with(start))
                || LEFT_OUT.iter().any(|name| args[0].eq_ignore_ascii_case(name.as_bytes()))
            {
                continue;
            }
            let answer = router.call_at(ports[number % ports.len()], Request::of(args));
            succeeded += usize::from(answer.success().is_ok());
        }
        if end.try_recv() == Err(TryRecvError::Disconnected) {
            return succeeded;
        }
    }
}
