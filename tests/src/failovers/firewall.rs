//! Tells a crash from a firewall, with real sockets and a node timeout that never passes.

use super::hosts::{Hosts, NODES, RECOVERY, Shard, call, connect, shows};
use crate::nodes::{NodeLine, nodes};
use crate::wait;
use std::time::Duration;

/// A key of slot 0.
const KEY: &str = "";
const WRITES: i64 = 100;

/// Returns a whole cluster without sync commit or an AOF, and the shard of [`KEY`].
fn patient_cluster() -> (Hosts, Shard) {
    let hosts = Hosts::create(false);
    for node in 0..NODES {
        call(node, &["CONFIG", "SET", "cluster-node-timeout", "600000", "appendonly", "no"])
            .expect("the node runs");
    }
    let shard = hosts.await_whole().into_iter().find(|shard| shard.slots[0].0 == 0);
    (hosts, shard.expect("slot 0 is served"))
}

/// Waits until all other nodes see the primary of a shard in this way.
fn await_view(what: &str, shard: &Shard, is_so: impl Fn(&NodeLine) -> bool) {
    for node in (0..NODES).filter(|&node| node != shard.primary) {
        wait::until_ok(what, RECOVERY, || {
            let line = &nodes(&mut connect(node)?)?[&shard.name];
            is_so(line).then_some(()).ok_or_else(|| format!("node {node} sees {line:?}"))
        });
    }
}

/// Writes to a primary behind a firewall that resets all links. It keeps its role and the writes.
pub fn reset_all_links() {
    let (hosts, shard) = patient_cluster();
    hosts.network.reset_packets_to(shard.primary, || {
        // A link is reset when a packet goes towards the primary: a message, or the acknowledgement of one.
        for node in 0..NODES {
            call(node, &["PUBLISH", "news", "1"]).expect("the node runs");
        }
        await_view("the links are reset", &shard, |line| !line.connected);
        for _ in 0..WRITES {
            call(shard.primary, &["INCR", KEY]).expect("the primary serves");
            std::thread::sleep(Duration::from_millis(20));
        }
        await_view("nobody suspects the primary", &shard, |line| line.flags == ["master"]);
    });
    await_view("the links are back", &shard, |line| line.connected);
    assert!(hosts.await_whole().contains(&shard));
    assert_eq!(call(shard.primary, &["INCR", KEY]).expect("the primary serves").integer(), WRITES + 1);
}

/// Kills a primary. Its replica takes over.
pub fn kill_the_primary() {
    let (mut hosts, shard) = patient_cluster();
    await_view("the links are up", &shard, |line| line.connected);
    hosts.kill(shard.primary);
    wait::until_ok("the replica takes over", RECOVERY, || shows(shard.replica, "role:master"));
}
