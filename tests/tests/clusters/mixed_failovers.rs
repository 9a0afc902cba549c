//! A cluster of two different programs fails over in both directions, and keeps its data.
//!
//! A replica needs the votes of both other primaries. A mixed shard has one voter of each program, and a shard of one program has two
//! voters of the other.

use std::fs;
use std::time::Duration;

use ringslot_tests::cluster::Cluster;
use ringslot_tests::history::History;
use ringslot_tests::nodes::{await_in_sync_set, is_primary, promote};
use ringslot_tests::process::{freeze, thaw};
use ringslot_tests::program::{Kind, Program};
use ringslot_tests::replicas::wait_in_sync;
use ringslot_tests::server::{Server, Setup, Stopped};
use ringslot_tests::{wait, with_peers};

const NODE_TIMEOUT_MS: &str = "2000";
const PATIENCE: Duration = Duration::from_secs(120);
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
    let mut run = Run::start(programs, keeping);
    run.crash("a crash", |_, replica| await_takeover(replica));
    run.switch_back();
    run.freeze();
    if keeping != Keeping::InMemory {
        run.switch_back();
        run.crash("a restart from the AOF", |_, _| {});
    }
    // A primary of Valkey that comes back empty erases the data of its replica.
    if programs[PRIMARY].kind == Kind::Ringslot {
        run.switch_back();
        run.crash("a restart without data", |primary, _| {
            let has_removed = fs::remove_dir_all(primary.dir().join("appendonlydir")).is_ok();
            assert_eq!(has_removed, keeping != Keeping::InMemory);
        });
    }
}

fn await_takeover(replica: &Server) {
    wait::until(PATIENCE, || is_primary(replica).then_some(())).expect("the replica takes over");
}

/// A cluster, and the writes that it has to keep.
struct Run {
    cluster: Cluster,
    history: History,
    keeping: Keeping,
}

impl Run {
    fn start(programs: [&Program; 4], keeping: Keeping) -> Run {
        let [voter, other_voter, primary, replica] = programs.map(|program| {
            let has_aof = if keeping == Keeping::InMemory { "no" } else { "yes" };
            let setup = Setup::of(program).cores(2).with("appendonly", has_aof).with("appendfsync", "always");
            let setup = setup.with("repl-diskless-sync-delay", "0");
            if keeping == Keeping::SyncCommit { setup.with("sync-commit", "yes") } else { setup }
        });
        let cluster = Cluster::create([voter, other_voter, primary]).with_replicas(&replica, &[PRIMARY]);
        let run = Run { history: History::of(&cluster.servers), cluster, keeping };
        run.check_after("the start");
        // A handshake has one node timeout, and a busy machine can miss a short one.
        for node in &run.cluster.servers {
            node.client().call(&["CONFIG", "SET", "cluster-node-timeout", NODE_TIMEOUT_MS]).ok();
        }
        run
    }

    /// Waits until the replica has some new writes.
    fn write(&self) {
        self.history.write_during(|| {});
        wait_in_sync(
            &mut self.cluster.servers[PRIMARY].client(),
            &mut self.cluster.servers[REPLICA].client(),
        );
    }

    /// Freezes the primary until its replica has taken over.
    fn freeze(&self) {
        self.write();
        freeze(self.cluster.servers[PRIMARY].pid());
        await_takeover(&self.cluster.servers[REPLICA]);
        thaw(self.cluster.servers[PRIMARY].pid());
        self.check_after("a freeze");
    }

    /// Kills the primary, and starts it again after `meanwhile`.
    fn crash(&mut self, what: &str, meanwhile: impl FnOnce(&Stopped, &Server)) {
        self.write();
        self.cluster.restart(PRIMARY, |primary, others| {
            let stopped = primary.crash();
            meanwhile(&stopped, others.servers.last().expect("the replica is the last node"));
            stopped.with("cluster-node-timeout", NODE_TIMEOUT_MS)
        });
        self.check_after(what);
    }

    /// Gives the first primary its role back while clients write.
    fn switch_back(&self) {
        self.history.write_during(|| promote(&self.cluster.servers[PRIMARY], &[]));
        self.check_after("a manual failover");
    }

    fn check_after(&self, what: &str) {
        println!("{what} of {}", self.cluster.servers[PRIMARY].program());
        self.cluster.await_whole();
        if self.keeping == Keeping::SyncCommit {
            self.cluster.servers[PRIMARY..].iter().for_each(|node| await_in_sync_set(node, 2));
        }
        self.history.assert_holds();
    }
}
