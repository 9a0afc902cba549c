//! A cluster of Redis or Ringslot as one side of the tool, with its failovers and slot moves.

use ringslot_tests::nodes::{self, AGREE, add_replica, await_cluster, is_primary, my_id};
use ringslot_tests::program::Program;
use ringslot_tests::reply::Value;
use ringslot_tests::server::Server;
use ringslot_tests::wait;

use super::writer::TAGS;
use super::{run, setup_of};

const SLOTS: usize = 16384;

pub struct Cluster {
    /// The primaries, and then the replica of the first one, if it has one.
    nodes: Vec<Server>,
    shards: usize,
}

impl Cluster {
    /// Starts so many primaries, with equal shares of the slots.
    pub fn start(program: &Program, shards: usize) -> Cluster {
        let nodes: Vec<Server> = (0..shards).map(|_| node(program)).collect();
        for (at, node) in nodes.iter().enumerate() {
            let (first, last) = (at * SLOTS / shards, (at + 1) * SLOTS / shards - 1);
            run(node, &format!("CLUSTER ADDSLOTSRANGE {first} {last}; CLUSTER SET-CONFIG-EPOCH {}", at + 1));
            meet(node, &nodes[..at]);
        }
        await_cluster(&nodes);
        Cluster { nodes, shards }
    }

    /// Gives the first shard a replica.
    pub fn with_replica(mut self) -> Cluster {
        let replica = node(self.nodes[0].program());
        meet(&replica, &self.nodes[1..]);
        add_replica(&replica, &self.nodes[0]);
        self.nodes.push(replica);
        await_cluster(&self.nodes);
        self
    }

    pub fn primaries(&self) -> Vec<&Server> {
        self.nodes[..self.shards].iter().collect()
    }

    /// Lets the first primary and its replica change roles, without a loss of writes.
    pub fn hand_over(&mut self) {
        self.nodes.swap(0, self.shards);
        promote(&self.nodes[0], "CLUSTER FAILOVER");
        await_cluster(&self.nodes);
    }

    /// Kills the first primary and promotes its replica. The killed node comes back empty, and becomes the replica.
    pub fn crash_primary(&mut self) {
        let stopped = self.nodes.swap_remove(0).crash();
        promote(&self.nodes[0], "CLUSTER FAILOVER FORCE");
        self.nodes.push(stopped.start_again());
        await_cluster(&self.nodes);
    }

    /// Moves a slot of the writer from one shard to another, with an atomic migration.
    pub fn move_atomically(&self, from: usize, to: usize) {
        let (slot, to) = (self.busy_slot(from), &self.nodes[to]);
        run(to, &format!("CLUSTER MIGRATION IMPORT {slot} {slot}"));
        wait::until(AGREE, || owns(to, slot).then_some(())).expect("the slot moves");
        await_cluster(&self.nodes);
    }

    /// Moves such a slot with MIGRATE, and does a task while both shards have some of its keys.
    pub fn move_by_keys<R>(&self, from: usize, to: usize, halfway: impl FnOnce() -> R) -> R {
        let (slot, from, to) = (self.busy_slot(from), &self.nodes[from], &self.nodes[to]);
        let [from_id, to_id] = [from, to].map(|node| my_id(&mut node.client()));
        run(to, &format!("CLUSTER SETSLOT {slot} IMPORTING {from_id}"));
        run(from, &format!("CLUSTER SETSLOT {slot} MIGRATING {to_id}"));
        let move_some = || {
            let keys = run(from, &format!("CLUSTER GETKEYSINSLOT {slot} 8"));
            for key in keys.items().iter().map(Value::text) {
                run(from, &format!("MIGRATE 127.0.0.1 {} {key} 0 20000 REPLACE", to.port()));
            }
            keys.items().len()
        };
        assert!(move_some() > 0);
        let result = halfway();
        while move_some() > 0 {}
        for node in [to, from] {
            run(node, &format!("CLUSTER SETSLOT {slot} NODE {to_id}"));
        }
        await_cluster(&self.nodes);
        result
    }

    fn busy_slot(&self, shard: usize) -> i64 {
        let node = &self.nodes[shard];
        let mut slots = (0..TAGS).map(|tag| run(node, &format!("CLUSTER KEYSLOT {tag}")).integer());
        slots.find(|&slot| owns(node, slot)).expect("each shard has tags of the writer")
    }
}

fn node(program: &Program) -> Server {
    setup_of(program).cluster().with("cluster-node-timeout", "5000").start()
}

fn meet(node: &Server, others: &[Server]) {
    others.iter().for_each(|other| run(node, &format!("CLUSTER MEET 127.0.0.1 {}", other.port())).ok());
}

fn owns(node: &Server, slot: i64) -> bool {
    let ranges = nodes::slots(&mut node.client()).expect("the node answers");
    ranges
        .iter()
        .any(|&(first, last, port, _)| (first..=last).contains(&slot) && port == i64::from(node.port()))
}

/// Repeats the command until the replica is a primary, since an election can time out on a busy machine.
fn promote(replica: &Server, command: &str) {
    wait::until_ok("the replica is promoted", 4 * AGREE, || {
        let reply = replica.client().call(&command.split(' ').collect::<Vec<_>>());
        wait::until(AGREE / 5, || is_primary(replica).then_some(())).ok_or(reply.text())
    });
}
