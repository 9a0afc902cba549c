//! A cluster of Redis or Ringslot as one side of the tool, with its failovers and slot moves.

use ringslot_tests::cluster::Cluster;
use ringslot_tests::nodes::{self, AGREE, my_id, promote};
use ringslot_tests::program::Program;
use ringslot_tests::reply::Value;
use ringslot_tests::server::{Server, Setup};
use ringslot_tests::wait;

use super::writer::TAGS;
use super::{run, setup_of};

/// Starts so many primaries.
pub fn cluster_of(program: &Program, shards: usize) -> Cluster {
    Cluster::join(vec![node(program); shards])
}

/// Starts so many primaries, and a replica of the first one as the last node.
pub fn cluster_with_replica(program: &Program, shards: usize) -> Cluster {
    cluster_of(program, shards).with_replicas(&node(program), &[0])
}

fn node(program: &Program) -> Setup {
    setup_of(program).with("cluster-node-timeout", "5000")
}

/// Lets the first primary and its replica change roles and places, without a loss of writes.
pub fn hand_over(cluster: &mut Cluster) {
    swap_places(cluster);
    promote(&cluster.servers[0], &[]);
    cluster.await_whole();
}

/// Kills the first primary and promotes its replica. The killed node comes back empty, and becomes the replica.
pub fn crash_primary(cluster: &mut Cluster) {
    let last = swap_places(cluster);
    cluster.restart(last, |primary, others| {
        let stopped = primary.crash();
        promote(&others.servers[0], &["FORCE"]);
        stopped
    });
    cluster.await_whole();
}

/// Swaps the first node and the last one, and returns the last place.
fn swap_places(cluster: &mut Cluster) -> usize {
    let last = cluster.servers.len() - 1;
    cluster.servers.swap(0, last);
    last
}

/// Moves a slot of the writer from one shard to another, with an atomic migration.
pub fn move_atomically(cluster: &Cluster, from: usize, to: usize) {
    let (slot, to) = (busy_slot(&cluster.servers[from]), &cluster.servers[to]);
    run(to, &format!("CLUSTER MIGRATION IMPORT {slot} {slot}"));
    wait::until(AGREE, || owns(to, slot).then_some(())).expect("the slot moves");
    cluster.await_whole();
}

/// Moves such a slot with MIGRATE, and does a task while both shards have some of its keys.
pub fn move_by_keys<R>(cluster: &Cluster, from: usize, to: usize, halfway: impl FnOnce() -> R) -> R {
    let (slot, from, to) = (busy_slot(&cluster.servers[from]), &cluster.servers[from], &cluster.servers[to]);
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
    cluster.await_whole();
    result
}

fn busy_slot(node: &Server) -> i64 {
    let mut slots = (0..TAGS).map(|tag| run(node, &format!("CLUSTER KEYSLOT {tag}")).integer());
    slots.find(|&slot| owns(node, slot)).expect("each shard has tags of the writer")
}

fn owns(node: &Server, slot: i64) -> bool {
    let ranges = nodes::slots(&mut node.client()).expect("the node answers");
    ranges
        .iter()
        .any(|&(first, last, port, _)| (first..=last).contains(&slot) && port == i64::from(node.port()))
}
