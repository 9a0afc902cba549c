//! Slot moves that a crash or a claim interrupts, and keys in slots of other nodes.

use crate::world::{NODE_TIMEOUT, World, share};
use slot::{Slot, SlotSet};

/// A slot of member 0. In a world with replicas, member 3 is the replica of 0, 4 that of 1, and 5 that of 2.
const MOVED: Slot = Slot::new(100).unwrap();
const ALL: [usize; 6] = [0, 1, 2, 3, 4, 5];

fn only(slot: Slot) -> SlotSet {
    [slot].into_iter().collect()
}

/// Opens a slot from member 0 to `target`. Its keys are with the target and its replica then.
fn open(world: &mut World, slot: Slot, target: usize) {
    let (from, to) = (world.id(0), world.id(target));
    world.with_node(target, |cluster, now| cluster.set_slot_importing(now, slot, from.as_bytes()).unwrap());
    world.with_node(0, |cluster, now| cluster.set_slot_migrating(now, slot, to.as_bytes()).unwrap());
    world.members.iter_mut().skip(target).step_by(3).for_each(|member| _ = member.with_keys.insert(slot));
    world.run_for(10);
}

/// Sends SETSLOT NODE to a member.
fn assign(world: &mut World, index: usize, slot: Slot, owner: usize) {
    let id = world.id(owner);
    world.with_node(index, |cluster, now| cluster.set_slot_owner(now, slot, id.as_bytes(), 0).unwrap());
}

fn is_answered(world: &World, index: usize) -> bool {
    world.node(index).confirmed_claim_version() == world.node(index).claim_version()
}

fn owns(world: &World, index: usize) -> bool {
    world.node(index).routing_map().mine.contains(MOVED)
}

fn imports(world: &World, index: usize, from: usize) -> bool {
    world
        .node(index)
        .routing_map()
        .importing_from(MOVED)
        .is_some_and(|node| node.id == world.node(from).my_id())
}

fn migrates(world: &World, index: usize, to: usize) -> bool {
    world.node(index).routing_map().migrating_to(MOVED).is_some_and(|node| node.id == world.node(to).my_id())
}

fn replace(world: &mut World, primary: usize) {
    world.kill(primary);
    world.run_until(20_000, "the replica takes over", |world| world.leads(primary + 3));
}

#[test]
fn the_operator_is_answered_when_the_replica_knows_the_slot() {
    let mut world = World::with_replicas(3, 1);
    open(&mut world, MOVED, 1);
    assign(&mut world, 1, MOVED, 1);
    while !is_answered(&world, 1) {
        world.run_for(1);
    }
    assert_eq!(world.slots_of(4, &world.id(1)), "100 5461-10921");
}

#[test]
fn a_replica_that_is_silent_delays_the_answer_for_a_while_only() {
    let mut world = World::with_replicas(3, 1);
    open(&mut world, MOVED, 1);
    world.freeze(4);
    assign(&mut world, 1, MOVED, 1);
    world.run_while(1_000, "the answer waits", |world| !is_answered(world, 1));
    world.run_until(1_200, "the answer leaves", |world| is_answered(world, 1));
}

#[test]
fn voters_tell_a_candidate_of_an_empty_slot_that_it_has_missed() {
    let mut world = World::with_replicas(3, 1);
    // Member 2 has the greatest epoch, and draws no new one.
    world.cut(&[2], &[5]);
    open(&mut world, MOVED, 2);
    world.members[5].with_keys.clear();
    assign(&mut world, 2, MOVED, 2);
    world.run_for(100);
    replace(&mut world, 2);
    assert!(owns(&world, 5));
}

#[test]
fn a_successor_takes_the_slot_that_the_source_has_given_to_its_predecessor() {
    let mut world = World::with_replicas(3, 1);
    open(&mut world, MOVED, 1);
    assign(&mut world, 0, MOVED, 1);
    replace(&mut world, 1);
    world.run_while(10_000, "the source does not take the slot back", |world| !owns(world, 0));
    assert!(owns(&world, 4) && world.members[4].dropped.is_empty());
}

#[test]
fn a_target_that_comes_back_with_a_claim_that_nobody_has_heard_leaves_the_slot_to_its_successor() {
    let mut world = World::with_replicas(3, 1);
    open(&mut world, MOVED, 1);
    world.cut(&[1], &[0, 2, 3, 4, 5]);
    assign(&mut world, 1, MOVED, 1);
    replace(&mut world, 1);
    world.run_until(5_000, "the move goes on", |world| migrates(world, 0, 4) && imports(world, 4, 0));
    world.heal();
    world.start(1);
    world.run_until(20_000, "the shard has one primary", |world| {
        world.agree(&ALL) && owns(world, 4) && world.primary_of(1) == Some(4)
    });
    assert!(world.members[4].dropped.is_empty());
}

#[test]
fn a_slot_that_no_node_claims_comes_back_as_migrating() {
    for restarts in [false, true] {
        let mut world = World::formed(3);
        open(&mut world, MOVED, 1);
        assign(&mut world, 0, MOVED, 1);
        if restarts {
            world.run_for(500);
            world.kill(0);
            world.start(0);
        }
        world.run_until(20_000, "the source has the slot again", |world| owns(world, 0));
        assert!(migrates(&world, 0, 1) && imports(&world, 1, 0));
    }
}

#[test]
fn the_successor_of_a_source_goes_on_with_a_move_that_the_target_has_not_ended() {
    let mut world = World::with_replicas(3, 1);
    open(&mut world, MOVED, 1);
    assign(&mut world, 0, MOVED, 1);
    world.run_for(10);
    replace(&mut world, 0);
    assert!(migrates(&world, 3, 1));
}

#[test]
fn a_move_goes_on_between_the_successors_of_both_ends() {
    let mut world = World::with_replicas(3, 1);
    open(&mut world, MOVED, 1);
    replace(&mut world, 0);
    world.run_for(NODE_TIMEOUT);
    replace(&mut world, 1);
    world.run_until(5_000, "the slot is open on both", |world| migrates(world, 3, 4) && imports(world, 4, 3));
    assert!(world.members[4].dropped.is_empty());
}

#[test]
fn a_replica_that_has_missed_the_end_of_a_move_learns_it_from_the_pings() {
    let mut world = World::with_replicas(3, 1);
    open(&mut world, MOVED, 1);
    world.cut_one_way(&[0], &[3]);
    world.with_node(0, |cluster, now| cluster.set_slot_stable(now, MOVED));
    world.run_for(10);
    world.heal();
    world.run_for(5 * NODE_TIMEOUT);
    replace(&mut world, 0);
    assert!(world.node(3).routing_map().migrating.is_empty());
}

#[test]
fn a_successor_deletes_keys_of_another_shard_only_if_the_owner_knows_that_none_have_moved() {
    for (is_migrating, is_owner_new) in [(false, false), (true, false), (false, true)] {
        let mut world = World::with_replicas(3, 1);
        if is_migrating {
            let target = world.id(1);
            world.with_node(0, |cluster, now| {
                cluster.set_slot_migrating(now, MOVED, target.as_bytes()).unwrap()
            });
        }
        if is_owner_new {
            replace(&mut world, 0);
            world.run_for(NODE_TIMEOUT);
        }
        world.members[4].with_keys = only(MOVED);
        replace(&mut world, 1);
        world.run_for(5_000);
        let is_kept = is_migrating || is_owner_new;
        assert_eq!(imports(&world, 4, if is_owner_new { 3 } else { 0 }), is_kept);
        assert_eq!(world.members[4].dropped, if is_kept { SlotSet::new() } else { only(MOVED) });
    }
}

#[test]
fn a_source_keeps_the_keys_of_a_migrating_slot_that_it_loses_even_if_it_is_its_last() {
    for has_keys in [true, false] {
        let mut world = World::formed(3);
        open(&mut world, MOVED, 1);
        if has_keys {
            world.members[0].with_keys = only(MOVED);
        }
        let target = world.id(1);
        world.with_node(1, |cluster, now| {
            cluster.del_slots(now, &share(0, 3)).unwrap();
            cluster.add_slots(now, &share(0, 3)).unwrap();
            cluster.bump_epoch(now);
        });
        world.run_until(5_000, "the source has lost all slots", |world| {
            world.slots_of(0, &target) == "0-10921"
        });
        assert_eq!((imports(&world, 0, 1), world.node(0).is_replica()), (has_keys, !has_keys));
        assert!(!world.members[0].dropped.contains(MOVED));
    }
}

#[test]
fn a_target_keeps_its_keys_when_a_third_node_gets_the_slot() {
    let mut world = World::formed(3);
    open(&mut world, MOVED, 1);
    open(&mut world, MOVED, 2);
    assign(&mut world, 2, MOVED, 2);
    world.run_until(5_000, "the import goes on from the third", |world| imports(world, 1, 2));
    world.run_while(1_000, "the slot stays open", |world| imports(world, 1, 2));
}

#[test]
fn a_node_that_loads_hears_nobody_and_then_deletes_stale_keys_only() {
    let mut world = World::formed(3);
    let [own, stale, unassigned] = [6_000, 101, 16_000].map(|number| Slot::new(number).unwrap());
    open(&mut world, MOVED, 1);
    world.with_node(2, |cluster, now| cluster.del_slots(now, &[unassigned]).unwrap());
    world.run_for(2 * NODE_TIMEOUT);
    world.with_node(1, |cluster, now| cluster.save_config(now));
    world.cut_power(1, true);
    world.start(1);
    world.with_node(1, |cluster, _| cluster.await_keys());
    world.run_while(1_000, "it has no links", |world| world.node(1).links().is_empty());
    let with_keys: SlotSet = [MOVED, own, stale, unassigned].into_iter().collect();
    world.with_node(1, |cluster, now| cluster.handle_keys_loaded(now, &with_keys));
    world.run_until(1_000, "it has links", |world| !world.node(1).links().is_empty());
    world.run_until(1_000, "the owner has answered", |world| !world.members[1].dropped.is_empty());
    assert_eq!((&world.members[1].saved, &world.members[1].dropped), (&only(stale), &only(stale)));
}
