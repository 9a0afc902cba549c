//! Replicas that have no whole data set, because they are still synchronising.

use crate::world::World;
use cluster::{ClusterError, FailoverKind, Settings};

/// Adds two shards beside the one that is tested, so that there is a majority without it. The replica of the tested
/// shard has no data yet.
fn with_an_empty_replica() -> World {
    // Replicas with data of any age may lead. Only having none keeps this one from it.
    let settings = |_| Settings { replica_validity_factor: 0, ..Settings::default() };
    let mut world = World::with_replicas_seeded(0, 3, 1, settings);
    world.kill(3);
    world.start(3);
    world.members[3].data.is_stopped = true;
    world.run_until(10_000, "the replica is back", |world| world.all_ok(&[0, 1, 2, 3]));
    assert_eq!(world.members[3].data.offset(), 0);
    world
}

fn fail_over(world: &mut World, index: usize, kind: FailoverKind) -> Result<(), ClusterError> {
    world.with_node(index, |cluster, now| cluster.failover(now, kind))
}

#[test]
fn a_replica_without_data_does_not_stand() {
    let mut world = with_an_empty_replica();
    world.kill(0);
    world.run_while(20_000, "it stays a replica", |world| !world.leads(3));
    assert!(world.members[3].log.contains("has no whole data set"), "{}", world.members[3].log);
}

#[test]
fn an_operator_cannot_make_a_replica_without_data_stand() {
    let mut world = with_an_empty_replica();
    for kind in [FailoverKind::Coordinated, FailoverKind::Force, FailoverKind::TakeOver] {
        assert_eq!(fail_over(&mut world, 3, kind), Err(ClusterError::FailoverWithoutData), "{kind:?}");
    }
    world.kill(0);
    world.run_for(5_000);
    assert_eq!(fail_over(&mut world, 3, FailoverKind::Force), Err(ClusterError::FailoverWithoutData));
    assert!(!world.leads(3));
    // The data is lost, and the operator wants the slots to be served.
    fail_over(&mut world, 3, FailoverKind::TakeOver).unwrap();
    world.run_until(100, "it leads", |world| world.leads(3));
    assert!(world.members[3].log.contains("without a complete copy"), "{}", world.members[3].log);
}

#[test]
fn what_a_replica_brings_from_another_shard_is_no_data_of_its_new_one() {
    let settings = |_| Settings { replica_validity_factor: 0, ..Settings::default() };
    let mut world = World::with_replicas_seeded(0, 3, 1, settings);
    assert!(world.members[4].data.offset() > 0);
    world.members[4].data.is_stopped = true;
    world.replicate(4, 0);
    world.run_for(1_000);
    assert_eq!(fail_over(&mut world, 4, FailoverKind::Force), Err(ClusterError::FailoverWithoutData));
    // The replica that has always followed takes over, and the other gets the data from it.
    world.kill(0);
    world.run_until(10_000, "the old replica leads", |world| world.leads(3));
    assert!(!world.leads(4));
    world.members[4].data.is_stopped = false;
    world.run_until(10_000, "the other has the data", |world| world.is_copied(3, 4));
}
