//! Replicas that come, go and move.

use crate::world::{NODE_TIMEOUT, World};
use cluster::{ClusterError, Family, Settings};

#[test]
fn a_replica_is_one_everywhere_and_after_a_restart() {
    let mut world = World::with_replicas(3, 1);
    let (primary, replica) = (world.id(0), world.id(3));
    for index in 0..6 {
        let line = world.line(index, &replica).unwrap();
        assert_eq!(
            (line[2].replace("myself,", ""), &line[3], &line[6]),
            ("slave".into(), &primary, &"1".into())
        );
    }
    let slots = world.node(1).slots(Family::Ipv4);
    assert_eq!(slots.iter().map(|range| range.nodes.len()).collect::<Vec<_>>(), [2, 2, 2]);
    let map = world.node(3).routing_map();
    assert!(map.is_replica && map.mine.is_empty());
    assert!(crate::world::share(0, 3).iter().all(|&slot| map.replicates(slot)));
    assert!(!map.replicates(slot::Slot::MAX));

    world.kill(3);
    world.start(3);
    let all = [0, 1, 2, 3, 4, 5];
    world.run_until(2000, "it is back", |world| {
        world.agree(&all) && world.all_ok(&all) && world.primary_of(3) == Some(0)
    });
}

#[test]
fn what_cannot_be_replicated_is_refused() {
    let mut world = World::with_replicas(3, 1);
    let ids: Vec<String> = (0..6).map(|index| world.id(index)).collect();
    let mut ask = |index: usize, id: &str, has_keys| {
        world.with_node(index, |cluster, now| cluster.replicate(now, id.as_bytes(), has_keys)).map(|_| ())
    };
    assert_eq!(ask(3, "x", false).unwrap_err().to_string(), "Unknown node x");
    assert_eq!(ask(3, &ids[3], false), Err(ClusterError::ReplicateMyself));
    assert_eq!(ask(3, &ids[4], false), Err(ClusterError::ReplicateReplica));
    assert_eq!(ask(1, &ids[0], false), Err(ClusterError::ReplicateNeedsEmptyNode));
    assert_eq!(ask(3, &ids[1], true), Ok(()), "a replica changes its primary whatever it has");
    let forgotten = world.with_node(3, |cluster, now| cluster.forget(now, ids[1].as_bytes()));
    assert_eq!(forgotten, Err(ClusterError::ForgetPrimary));
    assert_eq!(world.primary_of(3), Some(1));
}

#[test]
fn a_reset_replica_is_an_empty_primary() {
    let mut world = World::with_replicas(3, 1);
    world.with_node(3, |cluster, now| cluster.reset(now, false, true).unwrap());
    assert!(world.node(3).is_being_promoted(), "its keys are not gone yet");
    world.run_for(20);
    assert!(!world.node(3).is_being_promoted() && !world.node(3).is_replica());
    assert_eq!(world.members[3].data.offset(), 0);
}

#[test]
fn a_replica_of_no_one_is_an_empty_primary_in_a_shard_of_its_own() {
    let mut world = World::with_replicas(3, 1);
    let (all, shard) = ([0, 1, 2, 3, 4, 5], world.node(0).my_shard_id());
    for index in [0, 3] {
        world.with_node(index, |cluster, now| cluster.replicate_no_one(now));
    }
    assert!(world.node(3).is_being_promoted() && !world.node(0).is_being_promoted());
    world.run_until(5000, "all know the new shard", |world| {
        world.agree(&all) && all.iter().all(|&index| world.node(index).shards(Family::Ipv4).len() == 4)
    });
    assert_eq!((world.members[3].data.offset(), world.node(0).my_shard_id()), (0, shard));
    world.kill(3);
    world.start(3);
    world.run_while(2 * NODE_TIMEOUT, "it follows nobody, and has no slots", |world| {
        world.leads(0) && !world.node(3).is_replica() && world.node(3).routing_map().mine.is_empty()
    });
    world.replicate(3, 1);
    world.run_until(5000, "it follows another primary", |world| world.is_copied(1, 3));
}

#[test]
fn a_primary_that_moves_is_followed() {
    let mut world = World::with_replicas(3, 1);
    world.kill(0);
    world.members[0].ip = "10.0.1.77".to_owned();
    world.members[0].data.is_persistent = true;
    world.start(0);
    world.run_until(5000, "the replica copies from the new address", |world| {
        world.all_ok(&[0, 1, 2, 3, 4, 5]) && world.is_copied(0, 3)
    });
    assert_eq!(world.referee.elections(), 0);
}

#[test]
fn an_orphaned_primary_is_given_a_replica_by_the_one_that_has_most() {
    let settings = |_| Settings { migration_barrier: 2, ..Settings::default() };
    let mut world = World::with_replicas_seeded(0, 3, 1, settings);
    // Member 1 gets two more replicas, from new nodes that are met now.
    for _ in 0..2 {
        world.join_replica(1);
    }
    let all: Vec<usize> = (0..8).collect();
    world.run_until(5000, "all know", |world| world.agree(&all));
    world.kill(3);
    let alive: Vec<usize> = (0..8).filter(|&index| index != 3).collect();
    world.run_while(NODE_TIMEOUT + 4000, "a moment is given to others", |world| world.replicas_of(0) == 0);
    world.run_until(4 * NODE_TIMEOUT, "one of three moves", |world| world.replicas_of(0) == 1);
    assert_eq!((world.replicas_of(1), world.replicas_of(2)), (2, 1));
    world.kill(5);
    world.run_while(8 * NODE_TIMEOUT, "the barrier keeps two", |world| world.replicas_of(1) == 2);
    assert!(world.all_ok(&alive.into_iter().filter(|&index| index != 5).collect::<Vec<_>>()));
}

#[test]
fn all_nodes_hear_at_once_that_a_replica_has_another_primary() {
    let mut world = World::with_replicas(3, 2);
    let all: Vec<usize> = (0..9).collect();
    world.replicate(3, 1);
    world.run_until(100, "nobody counts it as a replica of the first primary", |world| world.agree(&all));
}

#[test]
fn the_only_replica_with_data_stays() {
    // One of the two replicas has not synchronised yet; or neither hears from the primary, which may be gone for good.
    for silent in [&[6][..], &[3, 6]] {
        let mut world = World::with_replicas(3, 2);
        if silent.len() == 1 {
            world.kill(6);
            world.start(6);
        }
        for &replica in silent {
            world.members[replica].data.is_stopped = true;
        }
        // The third primary has no replica left, and the second has one.
        [5, 7, 8].into_iter().for_each(|replica| world.kill(replica));
        world.run_while(10 * NODE_TIMEOUT, "nobody leaves it", |world| {
            world.primary_of(3) == Some(0) && world.primary_of(6) == Some(0)
        });
    }
}

#[test]
fn nobody_moves_where_that_is_forbidden_or_there_never_were_replicas() {
    let settings = |_| Settings { allow_replica_migration: false, ..Settings::default() };
    let mut world = World::with_replicas_seeded(0, 3, 2, settings);
    world.kill(3);
    world.kill(6);
    world.run_while(10 * NODE_TIMEOUT, "all stay", |world| world.replicas_of(0) == 0);

    let mut world = World::new(6);
    world.form(3);
    for index in 3..6 {
        world.replicate(index, 1);
    }
    world.run_while(10 * NODE_TIMEOUT, "two primaries are alone, as they always were", |world| {
        world.replicas_of(1) == 3
    });
}
