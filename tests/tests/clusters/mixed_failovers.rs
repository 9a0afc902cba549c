//! A shard of two different programs fails over in both directions, and keeps its data.
//!
//! The other two primaries differ, too. So after a crash, a replica needs the votes of both programs.

use std::fs;
use std::time::Duration;

use ringslot_tests::nodes::{add_replica, await_cluster, await_in_sync_set, create, is_primary};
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

with_peers!(a_mixed_shard_fails_over_both_ways: valkey);
fn a_mixed_shard_fails_over_both_ways(valkey: &Program) {
    fail_over_both_ways(valkey, false);
}

/// Lets a primary of each program crash, restart, and hand over to a replica of the other program.
pub fn fail_over_both_ways(other: &Program, has_sync_commit: bool) {
    let ours = &Program::subject();
    std::thread::scope(|scope| {
        for (primary, replica) in [(ours, other), (other, ours)] {
            scope.spawn(move || fail_over(primary, replica, has_sync_commit));
        }
    });
}

fn fail_over(primary: &Program, replica: &Program, has_sync_commit: bool) {
    let mut cluster = Cluster::start(primary, replica, has_sync_commit);
    cluster.crash("a crash", |_, replica| {
        wait::until(PATIENCE, || is_primary(replica).then_some(())).expect("the replica takes over");
    });
    cluster.switch_back();
    cluster.crash("a restart from the AOF", |_, _| {});
    // A primary of Valkey that comes back empty erases the data of its replica.
    if primary.kind == Kind::Ringslot {
        cluster.switch_back();
        cluster.crash("a restart without data", |primary, _| {
            fs::remove_dir_all(primary.dir().join("appendonlydir")).expect("the node has an AOF");
        });
    }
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
    has_sync_commit: bool,
}

impl Cluster {
    fn start(primary: &Program, replica: &Program, has_sync_commit: bool) -> Cluster {
        let nodes = [primary, replica, primary, replica].map(|program| {
            let setup = Setup::of(program).cores(2).cluster();
            let setup = setup.with("appendonly", "yes").with("appendfsync", "always");
            let setup = setup.with("repl-diskless-sync-delay", "0");
            if has_sync_commit { setup.with("sync-commit", "yes") } else { setup }.start()
        });
        create(&nodes[..REPLICA].iter().collect::<Vec<_>>());
        add_replica(&nodes[REPLICA], &nodes[PRIMARY]);
        let cluster = Cluster { writes: Writes::to(&nodes), nodes: nodes.into(), has_sync_commit };
        cluster.check_after("the start");
        // A handshake has one node timeout, and a busy machine can miss a short one.
        for node in &cluster.nodes {
            node.client().call(&["CONFIG", "SET", "cluster-node-timeout", NODE_TIMEOUT_MS]).ok();
        }
        cluster
    }

    /// Kills the primary when its replica has some new writes, and starts it again after `meanwhile`.
    fn crash(&mut self, what: &str, meanwhile: impl FnOnce(&Stopped, &Server)) {
        self.writes.go_on_during(|| {});
        wait_in_sync(&mut self.nodes[PRIMARY].client(), &mut self.nodes[REPLICA].client());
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
        if self.has_sync_commit {
            self.nodes[PRIMARY..].iter().for_each(|node| await_in_sync_set(node, 2));
        }
        self.writes.assert_none_is_lost();
    }
}
