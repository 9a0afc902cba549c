//! Atomic migrations without sync commit, whose target takes the slot although its replica has replaced it.

use crate::world::{NODE_TIMEOUT, World};
use cluster::{ClusterError, Handover, ImportError, Settings, Takeover};
use slot::{Slot, SlotSet};

const JOB: &str = "0123456789abcdef0123456789abcdef01234567";
const MOVED: Slot = Slot::new(7).unwrap();

/// Returns a cluster in which member 0 has granted a slot to member 1.
fn granted(seed: u64) -> World {
    let mut world = World::with_replicas_seeded(seed, 3, 1, |_| Settings::default());
    grant(&mut world, 0, (1, JOB), MOVED);
    world
}

/// Lets a member grant a slot to member 1, for the import with this number and name.
fn grant(world: &mut World, giver: usize, (number, job): (u64, &str), slot: Slot) {
    let (slots, source, target): (SlotSet, _, _) =
        ([slot].into_iter().collect(), world.id(giver), world.node(1).my_id());
    assert!(world.with_node(giver, |cluster, now| cluster.offer_slots(now, job, &slots, target)));
    world.with_node(1, |cluster, now| cluster.begin_import(now, number, job, &slots, source.as_bytes()));
    world.with_node(giver, |cluster, now| cluster.grant_slots(now, &slots));
    world.run_until(1000, "it is granted", |world| {
        matches!(world.members[giver].handover, Some(Handover::Granted { .. }))
    });
}

#[test]
fn a_grant_that_is_older_than_the_node_timeout_is_not_used() {
    let mut world = granted(0);
    let settings = Settings { node_timeout_ms: 700, ..world.members[1].settings.clone() };
    world.with_node(1, |cluster, now| {
        cluster.set_settings(settings, now);
        cluster.take_slots(now, 1, 0, 800, 1);
    });
    assert_eq!(world.members[1].takeover, Some(Takeover::Failed(ImportError::TooLate)));
}

#[test]
fn a_replaced_target_that_has_taken_the_slot_follows_its_successor() {
    // The names of the nodes decide which of two with the same epoch takes a new one.
    for (seed, first) in (0..3).flat_map(|seed| [(seed, 0), (seed, 4)]) {
        let mut world = granted(seed);
        world.cut(&[1], &[0, 2, 3, 4, 5]);
        world.with_node(4, |cluster, now| cluster.failover(now, cluster::FailoverKind::Force)).unwrap();
        world.run_until(1000, "the replica leads", |world| world.leads(4));
        world.with_node(1, |cluster, now| cluster.take_slots(now, 1, 0, 0, 1));
        assert_eq!(world.members[1].takeover, Some(Takeover::Taken));
        world.run_for(100);
        // The target meets the source first, or its successor.
        world.heal();
        world.cut(&[1], &[2, 3, 5, 4 - first]);
        world.run_for(NODE_TIMEOUT * 3 / 4);
        world.heal();
        world.run_until(10 * NODE_TIMEOUT, "the shard has one primary", |world| {
            world.agree(&[0, 1, 2, 3, 4, 5]) && world.primary_of(1) == Some(4)
        });
        assert!(
            world.node(0).routing_map().served().contains(MOVED) && !world.members[0].dropped.contains(MOVED)
        );
    }
}

#[test]
fn a_replaced_target_that_has_drawn_several_epochs_follows_its_successor() {
    let orders = [None, Some(cluster::FailoverKind::Force), Some(cluster::FailoverKind::TakeOver)];
    for (seed, order) in (0..3).flat_map(|seed| orders.map(|order| (seed, order))) {
        let mut world = granted(seed);
        grant(&mut world, 2, (2, &JOB.replace('0', "f")), Slot::new(16_000).unwrap());
        // The replica hears of the imports while it gets their keys.
        world.run_for(100);
        world.cut(&[1], &[0, 2, 3, 4, 5]);
        for number in [1, 2] {
            world.with_node(1, |cluster, now| cluster.take_slots(now, number, 0, 0, 1));
            assert_eq!(world.members[1].takeover.take(), Some(Takeover::Taken));
        }
        if let Some(kind) = order {
            world.with_node(4, |cluster, now| cluster.failover(now, kind)).unwrap();
        }
        world.run_until(10 * NODE_TIMEOUT, "the replica leads", |world| world.leads(4));
        world.heal();
        world.run_until(10 * NODE_TIMEOUT, "the successor keeps its slots", |world| {
            world.agree(&[0, 1, 2, 3, 4, 5]) && world.primary_of(1) == Some(4)
        });
    }
}

#[test]
fn a_slot_cannot_be_added_until_its_import_has_deleted_the_keys() {
    let mut world = granted(0);
    let source = world.id(0);
    world.with_node(1, |cluster, now| {
        cluster.forget(now, source.as_bytes()).unwrap();
        assert_eq!(cluster.add_slots(now, &[MOVED]), Err(ClusterError::SlotBusy(MOVED.get())));
        cluster.end_import(1);
        cluster.add_slots(now, &[MOVED]).unwrap();
    });
}
