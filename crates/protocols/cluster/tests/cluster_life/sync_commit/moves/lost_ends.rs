//! Hand-overs in which one shard loses all its members.

use super::super::{in_sync, settings};
use super::slots;
use crate::world::{NODE_TIMEOUT, World, share};
use cluster::{Cluster, ClusterError, Takeover};
use slot::SlotSet;

const SOURCE: [usize; 2] = [0, 3];
const TARGET: [usize; 2] = [1, 4];

fn all_slots() -> SlotSet {
    share(0, 3).into_iter().collect()
}

/// Returns a cluster in which member 1 has asked for these slots of member 0.
fn asked(slots: &SlotSet) -> World {
    let mut world = in_sync(1);
    (0..6).for_each(|index| world.configure(index, |settings| settings.require_full_coverage = false));
    world.open_import(slots, 1);
    let offset = world.members[1].data.offset();
    world.with_node(1, |cluster, now| cluster.await_grant(now, 1, offset));
    world
}

/// Returns a cluster in which the target has taken the slots and has died. The source has only heard its claim.
fn lost_after_taking(slots: &SlotSet) -> World {
    let mut world = asked(slots);
    world.give(slots);
    world.cut_one_way(&[1], &[0]);
    world.take();
    world.run_until(1000, "the target serves", |world| world.serves_slot(1));
    // The source hears the claim from other nodes, and its cores stop holding clients.
    world.run_for(1100);
    TARGET.into_iter().for_each(|index| world.kill(index));
    world.heal();
    world.referee.committed.clear();
    world
}

/// Starts the target again, whose copies are no members. They keep their data if `has_keys` says so.
fn restart_target(world: &mut World, has_keys: bool) {
    for index in TARGET {
        world.members[index].data.is_persistent = has_keys;
        world.members[index].data.sync = Default::default();
        world.start(index);
    }
}

#[test]
fn the_source_serves_again_if_the_record_of_a_dead_target_has_no_receipt() {
    let mut world = asked(&slots());
    world.give(&slots());
    assert!(matches!(world.request(0, Cluster::accept_loss), Err(ClusterError::NoLossToAccept(_))));
    for index in TARGET {
        world.members[index].data.is_persistent = true;
        world.kill(index);
    }
    world.await_owner(0);
    TARGET.into_iter().for_each(|index| world.start(index));
    world.await_set(1, 2);
    world.await_owner(0);
}

#[test]
fn a_target_that_was_only_cut_off_cannot_use_its_grant_after_the_fence() {
    let mut world = asked(&slots());
    world.give(&slots());
    world.cut(&TARGET, &[0, 2, 3, 5]);
    world.take();
    world.run_for(NODE_TIMEOUT);
    world.run_until(5 * NODE_TIMEOUT, "the source serves", |world| world.serves_slot(0));
    world.heal();
    world.run_while(3 * NODE_TIMEOUT, "the target does not serve", |world| !world.serves_slot(1));
    world.await_owner(0);
}

#[test]
fn a_new_primary_that_restarts_empty_leads_again_and_the_source_serves() {
    let mut world = in_sync(1);
    world.add(settings(true));
    world.meet(6, 0);
    world.run_until(2 * NODE_TIMEOUT, "it is met", |world| world.agree(&[0, 1, 2, 3, 4, 5, 6]));
    world.run_for(NODE_TIMEOUT);
    world.open_import(&slots(), 6);
    world.give(&slots());
    world.kill(6);
    world.start(6);
    world.await_owner(0);
    world.run_until(5 * NODE_TIMEOUT, "the target leads", |world| world.status(6).leads);
}

#[test]
fn the_target_takes_the_gift_of_a_source_that_is_lost_before_the_grant_has_come() {
    for (slots, restarts) in [(slots(), false), (all_slots(), true)] {
        let mut world = asked(&slots);
        world.give(&slots);
        SOURCE.into_iter().for_each(|index| world.kill(index));
        if restarts {
            world.referee.committed.clear();
            SOURCE.into_iter().for_each(|index| world.start(index));
            world.with_node(1, |cluster, now| cluster.handle_grant_lost(now, 1));
        }
        world.await_owner(1);
        if restarts {
            world.run_until(5 * NODE_TIMEOUT, "the source waits for no operator", |world| {
                SOURCE.iter().all(|&index| world.status(index).waits_for.is_none() && world.is_ok(index))
            });
            assert!(world.serves_slot(1) && !world.leads(0));
        }
    }
}

#[test]
fn an_import_ends_if_the_source_has_made_no_gift() {
    for is_lost in [false, true] {
        let mut world = asked(&slots());
        SOURCE.into_iter().filter(|_| is_lost).for_each(|index| world.kill(index));
        world.with_node(1, |cluster, now| cluster.handle_grant_lost(now, 1));
        world.run_until(5 * NODE_TIMEOUT, "the import fails", |world| {
            matches!(world.members[1].takeover, Some(Takeover::Failed(_)))
        });
        assert!(!world.serves_slot(1));
    }
}

#[test]
fn slots_that_a_dead_target_has_taken_wait_for_an_operator_and_stay_with_the_source() {
    for slots in [slots(), all_slots()] {
        let mut world = lost_after_taking(&slots);
        world.run_while(4 * NODE_TIMEOUT, "the slot waits", |world| !world.serves_slot(0));
        world.assert_waits(0, "ACCEPT-LOSS");
        world.request(0, Cluster::accept_loss).expect("the target is lost");
        world.await_owner(0);
        // Its member comes back after all.
        world.members[1].data.is_persistent = true;
        world.start(1);
        world.run_until(10 * NODE_TIMEOUT, "the target leads", |world| world.serves(1));
        world.await_owner(0);
    }
}

#[test]
fn accepting_the_loss_at_either_end_keeps_the_better_copy() {
    for (end, has_keys) in [(0, false), (0, true), (1, false), (1, true)] {
        let mut world = lost_after_taking(&if has_keys { slots() } else { all_slots() });
        restart_target(&mut world, has_keys);
        world.run_while(2 * NODE_TIMEOUT, "the slot waits", |world| (0..6).all(|at| !world.serves_slot(at)));
        world.request(end, Cluster::accept_loss).expect("the target is lost");
        world.run_until(5 * NODE_TIMEOUT, "the slot is served", |world| {
            (0..6).any(|at| world.serves_slot(at))
        });
        let owner = (0..6).find(|&index| world.serves_slot(index)).expect("just awaited");
        assert_eq!(TARGET.contains(&owner), has_keys, "sent to {end}");
        world.await_owner(owner);
    }
}

#[test]
fn returned_slots_wait_for_a_source_that_is_down_until_its_loss_is_accepted_too() {
    for comes_back in [true, false] {
        let mut world = lost_after_taking(&slots());
        restart_target(&mut world, false);
        world.run_for(NODE_TIMEOUT);
        for index in SOURCE {
            world.members[index].data.is_persistent = true;
            world.kill(index);
        }
        world.request(1, Cluster::accept_loss).expect("its copies are lost");
        world.run_while(3 * NODE_TIMEOUT, "the slot waits", |world| !world.serves_slot(1));
        match comes_back {
            true => SOURCE.into_iter().for_each(|index| world.start(index)),
            false => world.request(1, Cluster::accept_loss).expect("the source is lost"),
        }
        world.await_owner(if comes_back { 0 } else { 1 });
    }
}
