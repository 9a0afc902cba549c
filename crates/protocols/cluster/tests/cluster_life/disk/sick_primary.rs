//! A primary with a sick disk, which hands over without a save of nodes.conf.

use crate::manual_failovers::lost_writes;
use crate::world::{NODE_TIMEOUT, World};
use cluster::FailoverKind;

fn freeze_disk(world: &mut World, index: usize) {
    (world.members[index].disk.hangs_at, world.members[index].data.is_sick) = (Some("vars"), true);
}

fn thaw_disk(world: &mut World, index: usize) {
    (world.members[index].disk.hangs_at, world.members[index].data.is_sick) = (None, false);
    world.with_node(index, |cluster, now| cluster.handle_saved(now, cluster.save_version()));
}

/// Checks that member 0 comes to follow a successor, and that this lasts when its disk works again.
#[track_caller]
fn assert_hands_over(world: &mut World, successor: usize) {
    world.run_until(30_000, "it follows, and holds no clients", |world| {
        world.primary_of(0) == Some(successor) && !world.members[0].data.is_paused()
    });
    let offset = world.members[0].data.offset();
    world.run_until(1_000, "it gets the stream", |world| world.members[0].data.offset() > offset);
    thaw_disk(world, 0);
    world.run_while(2 * NODE_TIMEOUT, "the successor stays", |world| world.leads(successor));
    assert_eq!(lost_writes(world, successor, &[0, successor]), 0);
}

#[test]
fn the_sound_replica_takes_over_even_if_it_refuses_the_command() {
    for (sick, sound, is_refused) in [(3, 6, false), (6, 3, true)] {
        let mut world = World::with_replicas(3, 2);
        world.members[0].data.is_refused = is_refused;
        freeze_disk(&mut world, sick);
        world.run_for(500);
        freeze_disk(&mut world, 0);
        assert_hands_over(&mut world, sound);
    }
}

#[test]
fn roles_stay_while_all_disks_are_sick() {
    let mut world = World::with_replicas(3, 1);
    world.members[3].data.is_sick = true;
    world.run_for(500);
    freeze_disk(&mut world, 0);
    world.run_while(3 * NODE_TIMEOUT, "nobody is asked", |world| {
        world.leads(0) && !world.members[0].data.is_paused()
    });
    world.members[3].data.is_sick = false;
    assert_hands_over(&mut world, 3);
}

#[test]
fn a_replica_whose_disk_hangs_unnoticed_does_not_keep_the_next_one_out() {
    for (hanging, sound) in [(3, 6), (6, 3)] {
        let mut world = World::with_replicas(3, 2);
        world.members[hanging].disk.hangs_at = Some("vars");
        freeze_disk(&mut world, 0);
        assert_hands_over(&mut world, sound);
    }
}

#[test]
fn an_epoch_that_is_not_saved_does_not_beat_the_successor() {
    let mut world = World::with_replicas(3, 1);
    world.with_node(1, |cluster, now| cluster.bump_epoch(now));
    world.run_for(NODE_TIMEOUT);
    freeze_disk(&mut world, 0);
    assert!(world.with_node(0, |cluster, now| cluster.bump_epoch(now)).0);
    assert_hands_over(&mut world, 3);
}

#[test]
fn a_primary_whose_vote_is_needed_hands_over_only_if_it_can_save_it() {
    let mut world = World::with_replicas(2, 1);
    freeze_disk(&mut world, 0);
    world.run_while(NODE_TIMEOUT, "no client is held in vain", |world| !world.members[0].data.is_paused());
    thaw_disk(&mut world, 0);
    world.members[0].data.is_sick = true;
    assert_hands_over(&mut world, 2);
}

#[test]
fn writes_that_no_replica_can_get_are_given_up_only_by_an_operator() {
    for is_forced in [false, true] {
        let mut world = World::with_replicas(3, 1);
        world.members[3].data.lags = true;
        world.run_for(100);
        freeze_disk(&mut world, 0);
        world.run_while(8_000, "the primary stays", |world| world.leads(0));
        assert!(world.members[0].log.contains("cannot hand over: no replica has caught up"));
        if is_forced {
            world.with_node(3, |cluster, now| cluster.failover(now, FailoverKind::Force).unwrap());
            world.run_until(1_000, "the primary follows", |world| world.primary_of(0) == Some(3));
        } else {
            world.members[3].data.lags = false;
            assert_hands_over(&mut world, 3);
        }
    }
}
