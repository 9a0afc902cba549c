//! A cluster of two different programs fails over in both directions, and keeps its data.
//!
//! A replica needs the votes of both other primaries. A mixed shard has one voter of each program, and a shard of one program has two
//! voters of the other.

use std::fs;
use std::time::Duration;

use ringslot_tests::nodes::{add_replica, await_cluster, await_in_sync_set, create, is_primary};
use ringslot_tests::process::{freeze, thaw};
use ringslot_tests::program::{Kind, Program};
use ringslot_tests::replicas::wait_in_sync;
use ringslot_tests::server::{Server, Setup, Stopped};
use ringslot_tests::writes::Writes;
use ringslot_tests::{wait, with_peers};

const NODE_TIMEOUT_MS: &str = "2000";
const PATIENCE: Duration = Duration::from_secs(120);
/// After this time a manual failover is called off.
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(6);
/// The places of the shard's primary and replica among the nodes.
const PRIMARY: usize = 2;
const REPLICA: usize = 3;

/// How the nodes keep their data.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Keeping {
    InMemory,
    Aof,
    /// With an AOF, too.
    SyncCommit,
}

with_peers!(a_mixed_cluster_fails_over_both_ways: valkey);
fn a_mixed_cluster_fails_over_both_ways(valkey: &Program) {
    fail_over_both_ways(valkey, Keeping::Aof);
}

with_peers!(a_mixed_cluster_without_an_aof_fails_over_both_ways: valkey);
fn a_mixed_cluster_without_an_aof_fails_over_both_ways(valkey: &Program) {
    fail_over_both_ways(valkey, Keeping::InMemory);
}

/// Lets a primary of each program crash, freeze, restart, and hand over to a replica of each program.
pub fn fail_over_both_ways(other: &Program, keeping: Keeping) {
    let ours = &Program::subject();
    std::thread::scope(|scope| {
        for (one, two) in [(ours, other), (other, ours)] {
            scope.spawn(move || fail_over([one, two, one, two], keeping));
            scope.spawn(move || fail_over([two, two, one, one], keeping));
        }
    });
}

/// The programs are those of two voters, the primary and its replica.
fn fail_over(programs: [&Program; 4], keeping: Keeping) {
    let mut cluster = Cluster::start(programs, keeping);
    cluster.crash("a crash", |_, replica| await_takeover(replica));
    cluster.switch_back();
    cluster.freeze();
    if keeping != Keeping::InMemory {
        cluster.switch_back();
        cluster.crash("a restart from the AOF", |_, _| {});
    }
    // A primary of Valkey that comes back empty erases the data of its replica.
    if programs[PRIMARY].kind == Kind::Ringslot {
        cluster.switch_back();
        cluster.crash("a restart without data", |primary, _| {
            let has_removed = fs::remove_dir_all(primary.dir().join("appendonlydir")).is_ok();
            assert_eq!(has_removed, keeping != Keeping::InMemory);
        });
    }
}

fn await_takeover(replica: &Server) {
    wait::until(PATIENCE, || is_primary(replica).then_some(())).expect("the replica takes over");
}

/// Repeats CLUSTER FAILOVER until a node is a primary.
pub fn promote(node: &Server) {
    wait::until_ok("the replica is promoted", PATIENCE, || {
        let reply = node.client().call(&["CLUSTER", "FAILOVER"]);
        wait::until(FAILOVER_TIMEOUT, || is_primary(node).then_some(())).ok_or(reply.text())
    });
}

struct Cluster {
    nodes: Vec<Server>,
    writes: Writes,
    keeping: Keeping,
}

impl Cluster {
    fn start(programs: [&Program; 4], keeping: Keeping) -> Cluster {
        let nodes = programs.map(|program| {
            let setup = Setup::of(program).cores(2).cluster();
            let has_aof = if keeping == Keeping::InMemory { "no" } else { "yes" };
            let setup = setup.with("appendonly", has_aof).with("appendfsync", "always");
            let setup = setup.with("repl-diskless-sync-delay", "0");
            if keeping == Keeping::SyncCommit { setup.with("sync-commit", "yes") } else { setup }.start()
        });
        create(&nodes[..REPLICA].iter().collect::<Vec<_>>());
        add_replica(&nodes[REPLICA], &nodes[PRIMARY]);
        let cluster = Cluster { writes: Writes::to(&nodes), nodes: nodes.into(), keeping };
        cluster.check_after("the start");
        // A handshake has one node timeout, and a busy machine can miss a short one.
        for node in &cluster.nodes {
            node.client().call(&["CONFIG", "SET", "cluster-node-timeout", NODE_TIMEOUT_MS]).ok();
        }
        cluster
    }

    /// Waits until the replica has some new writes.
    fn write(&mut self) {
        self.writes.go_on_during(|| {});
        wait_in_sync(&mut self.nodes[PRIMARY].client(), &mut self.nodes[REPLICA].client());
    }

    /// Freezes the primary until its replica has taken over.
    fn freeze(&mut self) {
        self.write();
        freeze(self.nodes[PRIMARY].pid());
        await_takeover(&self.nodes[REPLICA]);
        thaw(self.nodes[PRIMARY].pid());
        self.check_after("a freeze");
    }

    /// Kills the primary, and starts it again after `meanwhile`.
    fn crash(&mut self, what: &str, meanwhile: impl FnOnce(&Stopped, &Server)) {
        self.write();
        let stopped = self.nodes.remove(PRIMARY).crash();
        meanwhile(&stopped, self.nodes.last().expect("the replica is the last node"));
        self.nodes.insert(PRIMARY, stopped.with("cluster-node-timeout", NODE_TIMEOUT_MS).start_again());
        self.check_after(what);
    }

    /// Gives the first primary its role back while clients write.
    fn switch_back(&mut self) {
        self.writes.go_on_during(|| promote(&self.nodes[PRIMARY]));
        self.check_after("a manual failover");
    }

    fn check_after(&self, what: &str) {
        println!("{what} of {}", self.nodes[PRIMARY].program());
        await_cluster(&self.nodes);
        if self.keeping == Keeping::SyncCommit {
            self.nodes[PRIMARY..].iter().for_each(|node| await_in_sync_set(node, 2));
        }
        self.writes.assert_none_is_lost();
    }
}
