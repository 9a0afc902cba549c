//! Manual failovers in which the claim of the elected replica comes late, or never.

use crate::manual_failovers::lost_writes;
use crate::world::{NODE_TIMEOUT, World};
use cluster::FailoverKind;

const ALL: [usize; 6] = [0, 1, 2, 3, 4, 5];

/// Returns a cluster in which member 3 has won the place of member 0, and is saving its role.
fn saving_role() -> World {
    let mut world = World::with_replicas(3, 1);
    world.members[3].disk.hangs_at = Some("myself,master");
    world.with_node(3, |cluster, now| cluster.failover(now, FailoverKind::Coordinated)).unwrap();
    world.run_until(1000, "it has won", |world| !world.node(3).is_replica());
    world
}

fn end_saves(world: &mut World) {
    world.members[3].disk.hangs_at = None;
    world.with_node(3, |cluster, now| cluster.handle_saved(now, cluster.save_version()));
}

#[track_caller]
fn assert_whole(world: &mut World, primary: usize) {
    world.run_until(10 * NODE_TIMEOUT, "the shard has one primary", |world| {
        world.agree(&ALL) && world.all_ok(&ALL) && world.primary_of(3 - primary) == Some(primary)
    });
    world.run_for(200);
    assert!([0, 3].iter().all(|&index| !world.members[index].data.is_paused()));
    assert_eq!(lost_writes(world, primary, &[0, 3]), 0);
}

#[test]
fn no_write_is_lost_however_long_the_replica_saves_its_role() {
    for (ms, primary) in [(3_000, 3), (4_900, 0), (5_100, 0), (7_000, 0)] {
        let mut world = saving_role();
        world.run_for(ms);
        assert_eq!(world.members[0].data.is_paused(), ms < 7_000);
        end_saves(&mut world);
        assert_whole(&mut world, primary);
    }
}

#[test]
fn a_replica_that_starts_again_with_its_new_role_does_not_beat_later_writes() {
    let mut world = saving_role();
    world.members[3].data.is_persistent = true;
    world.kill(3);
    world.run_until(8_000, "writes go on", |world| !world.members[0].data.is_paused());
    world.run_for(500);
    world.members[3].disk.hangs_at = None;
    world.start(3);
    assert_whole(&mut world, 0);
}

#[test]
fn a_primary_that_does_not_hear_its_successor_takes_no_more_writes() {
    let mut world = saving_role();
    world.run_for(4_000);
    world.cut(&[3], &[0]);
    end_saves(&mut world);
    world.run_for(3_000);
    world.heal();
    assert_whole(&mut world, 3);
}

#[test]
fn a_late_replica_claims_the_slots_of_a_primary_that_has_died() {
    let mut world = saving_role();
    world.run_for(4_000);
    world.kill(0);
    world.run_for(1_000);
    end_saves(&mut world);
    world.run_until(3 * NODE_TIMEOUT, "it serves", |world| !world.members[3].data.is_paused());
    world.start(0);
    assert_whole(&mut world, 3);
}

#[test]
fn a_primary_that_was_cut_off_does_not_beat_a_successor_of_which_it_hears_late() {
    const UPDATE: u16 = 7;
    for cut_ms in [5_000, 5_500, 8_000] {
        let mut world = saving_role();
        world.cut(&[0], &[1, 2, 3, 4, 5]);
        end_saves(&mut world);
        world.run_for(cut_ms);
        world.with_node(0, |cluster, _| cluster.ignore_messages(Some(UPDATE)));
        world.heal();
        world.cut(&[0], &[3]);
        world.run_for(NODE_TIMEOUT);
        world.with_node(0, |cluster, _| cluster.ignore_messages(None));
        world.heal();
        assert_whole(&mut world, 3);
    }
}
