//! The kinds of faults. Each is a row of [`KINDS`] and a function. Nodes that the function leaves dead are started after it.

use super::scene::{Scene, note, primary_among, replicate, tell};
use crate::failovers::hosts::RECOVERY;
use crate::process::{freeze, kill, terminate, thaw};
use std::time::Duration;

/// The primaries are the first nodes, and the replicas follow them. These numbers hold for three shards.
pub const PRIMARY: usize = 0;
const OTHER_PRIMARY: usize = 1;
const REPLICA: usize = 3;
const SECOND_REPLICA: usize = 4;

/// A fault that causes no failover is repaired after three node timeouts.
const REPAIR: Duration = Duration::from_secs(45);
/// After this time a manual failover is called off.
const MANUAL_FAILOVER: Duration = Duration::from_secs(6);
/// A failover after a crash loses the writes that were on their way to the replica. By chance, one server may have none of these.
const LAST_WRITES_MS: u64 = 100;
/// A node that is cut off takes writes for a node timeout after its next pings. Their moment varies by this much in both servers.
const NEXT_PINGS_MS: u64 = 5000;
const CRASHES_OF_LOOP: u64 = 6;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Storage {
    Snapshots,
    Aof,
    /// The disk of the first primary can fill and freeze.
    AofOnSickDisk,
}

/// A kind of fault, and the cluster that it needs.
pub struct Kind {
    /// The name for the command line and the report.
    pub name: &'static str,
    pub(super) play: fn(&mut Scene),
    pub(super) storage: Storage,
    /// Further directives of both servers.
    pub(super) directives: &'static [(&'static str, &'static str)],
    pub(super) shards: usize,
    /// The primary of each replica.
    pub(super) replicas: &'static [usize],
    /// So many of the first shards are hit, and have a writer.
    pub(super) victims: usize,
    /// How much more than Valkey Ringslot may lose. Where the nodes return in time with their AOF, that is nothing.
    pub(super) further_loss_ms: u64,
    /// By this much, both times of two runs of the same server can differ.
    pub(super) chance_ms: u64,
    /// Ringslot has to serve again within this time, whatever Valkey does.
    pub(super) down_limit_ms: Option<u64>,
}

/// All kinds.
pub const KINDS: &[Kind] = {
    use Storage::*;
    const TWO: &[usize] = &[PRIMARY, PRIMARY];
    const FOREIGN: &[usize] = &[OTHER_PRIMARY];
    const LOOP: Kind = kind("crash_loop", crash_loop, Aof);
    &[
        Kind { down_limit_ms: Some(300), ..kind("crash", crash, Snapshots) },
        Kind { further_loss_ms: LAST_WRITES_MS, ..kind("crash_with_aof", crash, Aof) },
        kind("restart", restart, Aof),
        kind("restart_without_aof", restart, Snapshots),
        Kind { replicas: TWO, ..LOOP },
        // The Helm chart and the compose file let a replica with data of any age stand for election.
        Kind { name: "crash_loop_any_age", directives: &[("cluster-replica-validity-factor", "0")], ..LOOP },
        kind("frozen_disk", frozen_disk, AofOnSickDisk),
        kind("full_disk", full_disk, AofOnSickDisk),
        kind("frozen_process", frozen_process, Snapshots),
        Kind { chance_ms: NEXT_PINGS_MS, ..kind("partition", partition, Snapshots) },
        Kind { further_loss_ms: 0, ..kind("sigterm", sigterm, Snapshots) },
        Kind { replicas: TWO, further_loss_ms: 0, ..kind("failover_twice", failover_twice, Snapshots) },
        Kind { replicas: TWO, ..kind("switch_back", switch_back, Snapshots) },
        Kind {
            shards: 7,
            replicas: &[0, 1, 2],
            victims: 3,
            ..kind("three_primaries", three_primaries, Snapshots)
        },
        kind("lagging_replica", lagging_replica, Aof),
        Kind {
            directives: &[("appendfsync", "always")],
            ..kind("replica_lags_briefly", replica_lags_briefly, Aof)
        },
        Kind { replicas: TWO, ..kind("one_of_two_lags", one_of_two_lags, Snapshots) },
        kind("cut_off_replica", cut_off_replica, Aof),
        kind("unlinked_replica", unlinked_replica, Aof),
        kind("replica_awaits_sync", replica_awaits_sync, Aof),
        kind("restarted_replica", restarted_replica, Aof),
        Kind { replicas: FOREIGN, ..kind("moved_replica", moved_replica, Aof) },
        Kind { replicas: FOREIGN, ..kind("all_crash_after_move", all_crash_after_move, Aof) },
        kind("replica_reboots", replica_reboots, Aof),
        kind("replica_crashes", replica_crashes, Aof),
        kind("replica_freezes", replica_freezes, Aof),
        kind("replica_crashes_later", replica_crashes_later, Aof),
        kind("successor_crashes", successor_crashes, Aof),
    ]
};

const fn kind(name: &'static str, play: fn(&mut Scene), storage: Storage) -> Kind {
    Kind {
        name,
        play,
        storage,
        directives: &[],
        shards: 3,
        replicas: &[PRIMARY],
        victims: 1,
        further_loss_ms: if matches!(storage, Storage::Snapshots) { LAST_WRITES_MS } else { 0 },
        chance_ms: 0,
        down_limit_ms: None,
    }
}

impl Kind {
    /// Returns the kind with this name. The error lists all names.
    pub fn named(name: &str) -> Result<&'static Kind, String> {
        KINDS.iter().find(|kind| kind.name == name).ok_or_else(|| {
            let names: Vec<&str> = KINDS.iter().map(|kind| kind.name).collect();
            format!("{name} is none of the kinds: {}", names.join(" "))
        })
    }

    pub(super) fn nodes(&self) -> usize {
        self.shards + self.replicas.len()
    }
}

/// The primary crashes, and stays away until its replica has taken over.
fn crash(scene: &mut Scene) {
    scene.kill(PRIMARY);
    await_successor(&[REPLICA]);
}

/// The primary crashes, and is back within seconds.
fn restart(scene: &mut Scene) {
    restart_after(scene, |_| {});
}

/// Whichever node is the primary crashes, about every five seconds.
fn crash_loop(scene: &mut Scene) {
    let shard: Vec<usize> = [PRIMARY].into_iter().chain(REPLICA..scene.nodes().end).collect();
    for _ in 0..CRASHES_OF_LOOP {
        scene.kill(primary_among(&shard, RECOVERY).expect("the shard has a primary"));
        scene.pause(0..1000);
        scene.start_all();
        scene.pause(3500..5500);
    }
}

fn frozen_disk(scene: &mut Scene) {
    note("the disk freezes");
    scene.freeze_disk(|| await_successor(&[REPLICA]));
}

fn full_disk(scene: &mut Scene) {
    note("the disk is full");
    scene.disk.fill();
    await_successor(&[REPLICA]);
    scene.disk.free();
}

fn frozen_process(scene: &mut Scene) {
    scene.signal(PRIMARY, freeze);
    await_successor(&[REPLICA]);
    scene.signal(PRIMARY, thaw);
}

/// The primary is cut off from all nodes, but not from its client.
fn partition(scene: &mut Scene) {
    scene.cut(PRIMARY, &scene.nodes().filter(|&node| node != PRIMARY).collect::<Vec<_>>());
    await_successor(&[REPLICA]);
    scene.hosts.network.mend();
}

/// The primary is restarted in order.
fn sigterm(scene: &mut Scene) {
    scene.signal(PRIMARY, terminate);
    assert!(scene.hosts.await_end(PRIMARY, RECOVERY), "the node ends after SIGTERM");
    scene.pause(100..3000);
}

/// Each of two replicas is promoted by hand, with a switch back in between.
fn failover_twice(scene: &mut Scene) {
    [REPLICA, PRIMARY, SECOND_REPLICA].into_iter().for_each(|node| promote(scene, node));
}

/// The primary gets its role back from one replica, and then both crash.
fn switch_back(scene: &mut Scene) {
    [REPLICA, PRIMARY].into_iter().for_each(|node| promote(scene, node));
    [REPLICA, PRIMARY].into_iter().for_each(|node| scene.kill(node));
    await_successor(&[SECOND_REPLICA]);
}

/// Three of seven primaries crash at once, so each replica needs all votes.
fn three_primaries(scene: &mut Scene) {
    (0..3).for_each(|primary| scene.signal(primary, kill));
    (0..3).for_each(|primary| scene.kill(primary));
    (7..10).for_each(|replica| await_successor(&[replica]));
}

/// The primary restarts while its replica has an open link, but is seconds behind.
fn lagging_replica(scene: &mut Scene) {
    let_replica_lag(scene);
    restart_after(scene, |scene| scene.signal(REPLICA, thaw));
}

/// The primary restarts while its replica lacks only the writes of the last moment.
fn replica_lags_briefly(scene: &mut Scene) {
    scene.signal(REPLICA, freeze);
    scene.burst(PRIMARY);
    scene.pause(20..50);
    restart_after(scene, |scene| scene.signal(REPLICA, thaw));
}

/// The primary crashes while one replica is behind, and the current one is silent for some seconds.
fn one_of_two_lags(scene: &mut Scene) {
    let_replica_lag(scene);
    scene.signal(SECOND_REPLICA, freeze);
    scene.kill(PRIMARY);
    scene.signal(REPLICA, thaw);
    scene.pause(2000..5000);
    scene.signal(SECOND_REPLICA, thaw);
    await_successor(&[REPLICA, SECOND_REPLICA]);
}

/// The primary restarts after the packets between it and its replica have vanished for some seconds.
fn cut_off_replica(scene: &mut Scene) {
    scene.cut(PRIMARY, &[REPLICA]);
    scene.pause(1000..5000);
    restart_after(scene, |scene| scene.hosts.network.mend());
}

/// The primary restarts while its replica has no replication link, but is well on the bus.
fn unlinked_replica(scene: &mut Scene) {
    unlink_replica();
    scene.pause(1000..5000);
    restart_after(scene, |_| let_replica_link());
}

/// The primary restarts while its replica waits for a full sync, which begins after five seconds.
fn replica_awaits_sync(scene: &mut Scene) {
    unlink_replica();
    scene.burst(PRIMARY);
    let_replica_link();
    scene.pause(1500..4000);
    restart(scene);
}

/// The primary restarts just after its replica, which was away for some seconds.
fn restarted_replica(scene: &mut Scene) {
    scene.kill(REPLICA);
    scene.burst(PRIMARY);
    scene.pause(1000..4000);
    scene.start_all();
    scene.pause(0..2000);
    restart(scene);
}

/// The primary restarts while its only replica still has the keys and the higher offset of another shard.
fn moved_replica(scene: &mut Scene) {
    move_replica(scene);
    restart(scene);
}

/// All nodes restart at that moment.
fn all_crash_after_move(scene: &mut Scene) {
    move_replica(scene);
    scene.nodes().for_each(|node| scene.signal(node, freeze));
    scene.nodes().for_each(|node| scene.kill(node));
    scene.pause(100..3000);
}

/// The primary restarts. Just before it is back, the host of its replica reboots in order.
fn replica_reboots(scene: &mut Scene) {
    restart_without_replica(scene, |scene| {
        scene.signal(REPLICA, terminate);
        assert!(scene.hosts.await_end(REPLICA, RECOVERY), "the node ends after SIGTERM");
    });
}

fn replica_crashes(scene: &mut Scene) {
    restart_without_replica(scene, |scene| scene.kill(REPLICA));
}

fn replica_freezes(scene: &mut Scene) {
    restart_without_replica(scene, |scene| scene.signal(REPLICA, freeze));
    scene.signal(REPLICA, thaw);
}

/// The primary restarts, and its replica crashes a few seconds later.
fn replica_crashes_later(scene: &mut Scene) {
    restart(scene);
    scene.start_all();
    scene.pause(2500..4000);
    scene.kill(REPLICA);
    await_successor(&[PRIMARY]);
}

/// The primary is replaced while it is stopped. Its successor crashes, and stays away for more than a node timeout.
fn successor_crashes(scene: &mut Scene) {
    sigterm(scene);
    await_successor(&[REPLICA]);
    scene.pause(1000..4000);
    scene.kill(REPLICA);
    scene.start_again(PRIMARY);
    scene.pause(20_000..25_000);
}

/// Kills the primary, takes its replica away seconds later, and leaves the restarted primary alone for more than a node timeout.
fn restart_without_replica(scene: &mut Scene, fault: impl FnOnce(&mut Scene)) {
    scene.kill(PRIMARY);
    scene.pause(1000..4000);
    fault(scene);
    scene.start_again(PRIMARY);
    scene.pause(20_000..25_000);
}

/// Kills the primary, ends the fault of its replica, and waits for the moment of the restart.
fn restart_after(scene: &mut Scene, repair: impl FnOnce(&mut Scene)) {
    scene.kill(PRIMARY);
    repair(scene);
    scene.pause(100..3000);
}

fn await_successor(replicas: &[usize]) {
    note(&format!("the successor: {:?}", primary_among(replicas, REPAIR)));
}

/// Repeats CLUSTER FAILOVER until a node is the primary, as an operator does.
fn promote(scene: &mut Scene, node: usize) {
    let attempt = || {
        tell(node, "CLUSTER FAILOVER");
        primary_among(&[node], MANUAL_FAILOVER)
    };
    crate::wait::until(RECOVERY, attempt).expect("the node is promoted");
    scene.pause(500..2000);
}

/// Leaves the replica frozen. After the burst, later writes do not reach its kernel either.
fn let_replica_lag(scene: &mut Scene) {
    scene.signal(REPLICA, freeze);
    scene.burst(PRIMARY);
    scene.pause(1000..4000);
}

fn unlink_replica() {
    tell(REPLICA, "CONFIG SET masterauth wrong");
    tell(PRIMARY, "CLIENT KILL TYPE replica");
}

fn let_replica_link() {
    // The last argument is empty.
    tell(REPLICA, "CONFIG SET masterauth ");
}

fn move_replica(scene: &mut Scene) {
    scene.burst(OTHER_PRIMARY);
    scene.pause(1000..2000);
    replicate(REPLICA, PRIMARY);
    scene.pause(1000..4000);
}
