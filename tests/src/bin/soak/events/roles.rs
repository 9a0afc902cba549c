//! Failovers, orderly restarts and crashes.
//!
//! Only the crash of a primary without sync commit may lose acknowledged writes, and only if a replica takes over. Even
//! then, all that the replicas had when the event began has to stay.

use std::time::{Duration, Instant};

use ringslot_tests::random::Random;
use rustix::process::{Pid, Resource, Rlimit, getrlimit, prlimit};

use super::any_shard;
use super::jobs::begin_any;
use crate::fleet::Shard;
use crate::node::Node;
use crate::options::Setting;
use crate::soak::{Harm, Outcome, Soak};

/// A manual failover is called off after five seconds, and the manual says to ask again.
const ASK_AGAIN: Duration = Duration::from_secs(12);

/// Has a replica and its primary change roles.
pub fn failover(soak: &Soak, random: &mut Random) -> Outcome {
    let shard = any_shard(soak, random)?;
    let (primary, successor) = (shard.primary, *random.pick(&shard.replicas));
    let busy = if random.one_in(2) { primary } else { successor };
    begin_any(busy, random);
    soak.upset(Harm::Outage, || {
        if !soak.setting.is_cluster() {
            primary.call(&["FAILOVER", "TO", "127.0.0.1", &successor.port.to_string()])?;
            await_promotion(soak, successor, || ())?;
            return lead_to(soak, &shard, successor);
        }
        let mut asked: Option<Instant> = None;
        await_promotion(soak, successor, || {
            if asked.is_none_or(|time| time.elapsed() > ASK_AGAIN) {
                asked = successor.call(&["CLUSTER", "FAILOVER"]).ok().map(|_| Instant::now());
            }
        })
    })
}

/// Stops a primary with SIGTERM, and starts it again. In a cluster it hands over first.
pub fn restart_primary(soak: &Soak, random: &mut Random) -> Outcome {
    restart(soak, any_shard(soak, random)?.primary, random)
}

pub fn restart_replica(soak: &Soak, random: &mut Random) -> Outcome {
    let shard = any_shard(soak, random)?;
    let replica = *random.pick(&shard.replicas);
    restart(soak, replica, random)
}

fn restart(soak: &Soak, node: &Node, random: &mut Random) -> Outcome {
    begin_any(node, random);
    soak.upset(Harm::Outage, || {
        node.stop(soak)?;
        soak.fleet.start(soak, node)
    })
}

/// Kills a primary, and starts it again at once. In a cluster, its replica may take over meanwhile.
pub fn crash_primary(soak: &Soak, random: &mut Random) -> Outcome {
    let shard = any_shard(soak, random)?;
    let harm = if soak.setting == Setting::Cluster { Harm::Loss } else { Harm::Outage };
    soak.upset(harm, || {
        crash(soak, &shard, shard.primary, random)?;
        soak.fleet.start(soak, shard.primary)
    })
}

pub fn crash_replica(soak: &Soak, random: &mut Random) -> Outcome {
    let shard = any_shard(soak, random)?;
    let replica = *random.pick(&shard.replicas);
    soak.upset(Harm::Outage, || {
        crash(soak, &shard, replica, random)?;
        soak.fleet.start(soak, replica)
    })
}

/// Kills a primary, and starts it again when a replica has taken over.
pub fn replace_primary(soak: &Soak, random: &mut Random) -> Outcome {
    let shard = any_shard(soak, random)?;
    let successor = *random.pick(&shard.replicas);
    let harm = if soak.setting.has_sync_commit() { Harm::Outage } else { Harm::Loss };
    soak.upset(harm, || {
        crash(soak, &shard, shard.primary, random)?;
        if soak.setting.is_cluster() {
            await_election(soak, &shard)?;
        } else {
            successor.call(&["REPLICAOF", "NO", "ONE"])?;
            lead_to(soak, &shard, successor)?;
        }
        soak.fleet.start(soak, shard.primary)
    })
}

/// Lets a primary write to no file until it has handed over.
pub fn fill_disk(soak: &Soak, random: &mut Random) -> Outcome {
    let (shard, usual) = (any_shard(soak, random)?, getrlimit(Resource::Fsize));
    let pid = Pid::from_raw(shard.primary.pid() as i32).ok_or("the primary does not run")?;
    let limit = |limit| prlimit(Some(pid), Resource::Fsize, limit).map_err(|error| error.to_string());
    soak.upset(Harm::Outage, || {
        limit(Rlimit { current: Some(0), ..usual })?;
        await_election(soak, &shard)?;
        limit(usual)?;
        soak.await_that("the recovery of the disk", || match shard.primary.info()?.text("disk_status") {
            "ok" => Ok(()),
            status => Err(status.to_owned()),
        })
    })
}

fn await_election(soak: &Soak, shard: &Shard) -> Outcome {
    let leads = |node: &&Node| node.info().is_ok_and(|info| info.text("role") == "master");
    soak.await_that("an election", || {
        shard.replicas.iter().any(leads).then_some(()).ok_or("no replica leads".to_owned())
    })
}

fn crash(soak: &Soak, shard: &Shard, node: &Node, random: &mut Random) -> Outcome {
    shard.await_replicas(soak)?;
    begin_any(node, random);
    std::thread::sleep(Duration::from_millis(random.below(500) as u64));
    node.check_alive()?;
    node.kill();
    Ok(())
}

/// Waits until a replica is a primary, and calls `urge` meanwhile.
fn await_promotion(soak: &Soak, successor: &Node, mut urge: impl FnMut()) -> Outcome {
    soak.await_that(&format!("the promotion of {successor}"), || match successor.info()?.text("role") {
        "master" => Ok(()),
        _ => {
            urge();
            Err("it is still a replica".into())
        }
    })
}

/// Outside of a cluster, points the applications and the other replicas to a new primary.
fn lead_to(soak: &Soak, shard: &Shard, successor: &Node) -> Outcome {
    soak.fleet.gateway.switch(successor.port);
    let mut others = shard.replicas.iter().filter(|replica| replica.port != successor.port);
    others.try_for_each(|node| node.call(&["REPLICAOF", "127.0.0.1", &successor.port.to_string()]).map(drop))
}
