use crate::world::World;
use cluster::{Cluster, ClusterError};
use slot::Slot;

fn slot(number: u16) -> Slot {
    Slot::new(number).unwrap()
}

fn moves(world: &World, slot: Slot, from: usize, to: usize) -> bool {
    let (source, target) = (world.node(from).routing_map(), world.node(to).routing_map());
    source.migrating_to(slot).is_some_and(|node| node.id == world.node(to).my_id())
        && target.importing_from(slot).is_some_and(|node| node.id == world.node(from).my_id())
}

#[test]
fn a_slot_moves_as_redis_cli_moves_it() {
    let mut world = World::formed(3);
    let (source, target) = (world.id(0), world.id(1));
    let moved = slot(100);
    world.with_node(1, |cluster, now| cluster.set_slot_importing(now, moved, source.as_bytes()).unwrap());
    world.with_node(0, |cluster, now| cluster.set_slot_migrating(now, moved, target.as_bytes()).unwrap());
    assert!(moves(&world, moved, 0, 1));
    world.run_while(5000, "it stays where it is", |world| {
        moves(world, moved, 0, 1) && world.slots_of(2, &source) == "0-5460" && world.all_ok(&[0, 1, 2])
    });
    let set = |cluster: &mut Cluster, now, keys| cluster.set_slot_owner(now, moved, target.as_bytes(), keys);
    assert_eq!(world.with_node(0, |cluster, now| set(cluster, now, 1)), Err(ClusterError::SlotHasKeys(100)));
    world.with_node(1, |cluster, now| set(cluster, now, 7).unwrap());
    // The new epoch and the claim are sent at once, and not with the next ping.
    let told = world.run_until(100, "all know", |world| {
        (0..3).all(|index| world.slots_of(index, &target).starts_with("100 5461-10921"))
    });
    assert!(told <= 20, "after {told} ms");
    assert_eq!(world.node(1).my_config_epoch(), 4);
    world.with_node(0, |cluster, now| set(cluster, now, 0).unwrap());
    world.run_until(5000, "nothing is open any more", |world| world.agree(&[0, 1, 2]));
    assert!(!world.node(0).nodes_text().contains('[') && !world.node(1).nodes_text().contains('['));
}

#[test]
fn open_slots_survive_a_restart_and_are_closed_by_hand() {
    let mut world = World::formed(3);
    let (source, target) = (world.id(0), world.id(1));
    let moved = slot(100);
    world.with_node(1, |cluster, now| cluster.set_slot_importing(now, moved, source.as_bytes()).unwrap());
    world.with_node(0, |cluster, now| cluster.set_slot_migrating(now, moved, target.as_bytes()).unwrap());
    for index in 0..2 {
        world.kill(index);
        world.start(index);
    }
    assert!(moves(&world, moved, 0, 1));
    // A claim under a greater epoch also takes a slot that is not being imported.
    world.run_until(10_000, "all are back", |world| world.all_ok(&[0, 1, 2]));
    for index in 0..2 {
        world.with_node(index, |cluster, now| cluster.set_slot_stable(now, moved));
        assert!(world.node(index).routing_map().migrating.is_empty());
        assert!(world.node(index).routing_map().importing.is_empty());
    }
    assert!(world.agree(&[0, 1, 2]));
}

#[test]
fn an_import_is_off_when_the_slot_goes_to_another() {
    let mut world = World::formed(3);
    let (source, third) = (world.id(0), world.id(2));
    let moved = slot(100);
    world.with_node(1, |cluster, now| cluster.set_slot_importing(now, moved, source.as_bytes()).unwrap());
    world.with_node(2, |cluster, now| {
        cluster.set_slot_importing(now, moved, source.as_bytes()).unwrap();
        cluster.set_slot_owner(now, moved, third.as_bytes(), 0).unwrap();
    });
    world.run_until(5000, "all learn", |world| {
        (0..3).all(|index| world.slots_of(index, &third).starts_with("100 "))
    });
    assert!(world.node(1).routing_map().importing.is_empty());
}

#[test]
fn an_import_goes_on_from_the_successor_of_its_source() {
    let mut world = World::with_replicas(3, 1);
    let moved = slot(100);
    let (source, successor) = (world.id(0), world.id(3));
    world.with_node(1, |cluster, now| cluster.set_slot_importing(now, moved, source.as_bytes()).unwrap());
    world.kill(0);
    world.run_until(20_000, "the replica takes over", |world| world.leads(3));
    world.run_until(5000, "the target knows", |world| world.slots_of(1, &successor) == "0-5460");
    let map = world.node(1).routing_map();
    assert_eq!(map.importing_from(moved).map(|node| node.id), Some(world.node(3).my_id()));
}

#[test]
fn a_migration_goes_on_to_the_successor_of_its_target() {
    let mut world = World::with_replicas(3, 1);
    let moved = slot(100);
    let target = world.id(1);
    world.with_node(0, |cluster, now| cluster.set_slot_migrating(now, moved, target.as_bytes()).unwrap());
    world.kill(1);
    world.run_until(20_000, "the replica takes over", |world| world.leads(4));
    world.run_until(5000, "the source sends clients there", |world| {
        let map = world.node(0).routing_map();
        map.migrating_to(moved).map(|node| node.id) == Some(world.node(4).my_id())
    });
    // The primary that was replaced comes back as a replica, and changes nothing.
    world.start(1);
    world.run_until(10_000, "it follows", |world| world.all_ok(&[0, 1, 2, 3, 4, 5]));
    let map = world.node(0).routing_map();
    assert_eq!(map.migrating_to(moved).map(|node| node.id), Some(world.node(4).my_id()));
}

/// Moves two slots from member 0 to member 1. The second comes under an epoch that the target has already.
fn move_two_slots(world: &mut World) -> [String; 2] {
    let (source, target) = (world.id(0), world.id(1));
    for moved in [slot(100), slot(101)] {
        world.with_node(1, |cluster, now| cluster.set_slot_importing(now, moved, source.as_bytes()).unwrap());
        world.with_node(0, |cluster, now| cluster.set_slot_migrating(now, moved, target.as_bytes()).unwrap());
        for index in [1, 0] {
            world.with_node(index, |cluster, now| {
                cluster.set_slot_owner(now, moved, target.as_bytes(), 0).unwrap()
            });
        }
    }
    [source, target]
}

#[test]
fn slots_that_came_are_kept_when_the_power_fails_at_once() {
    let mut world = World::formed(3);
    let [_, target] = move_two_slots(&mut world);
    world.cut_power(1, true);
    world.start(1);
    world.run_until(10_000, "it has them still", |world| {
        world.all_ok(&[0, 1, 2])
            && world.agree(&[0, 1, 2])
            && world.slots_of(1, &target) == "100-101 5461-10921"
    });
}

#[test]
fn clients_of_all_nodes_hear_of_slots_that_move() {
    let mut world = World::formed(3);
    let (source, target) = (world.id(0), world.id(1));
    for moved in [slot(100), slot(101), slot(103)] {
        world.with_node(1, |cluster, now| cluster.set_slot_importing(now, moved, source.as_bytes()).unwrap());
        world.with_node(0, |cluster, now| cluster.set_slot_migrating(now, moved, target.as_bytes()).unwrap());
        world.run_while(50, "the keys are on their way", |_| true);
        for index in [1, 0] {
            let set = |cluster: &mut Cluster, now| cluster.set_slot_owner(now, moved, target.as_bytes(), 0);
            world.with_node(index, |cluster, now| set(cluster, now).unwrap());
        }
    }
    world.run_while(3000, "all have moved", |_| true);
    let notices = world.members[0].notices.clone();
    assert!((1..3).all(|index| world.members[index].notices.len() == notices.len()));
    assert!(
        (1..3).all(|index| world.members[index]
            .notices
            .iter()
            .zip(&notices)
            .all(|(a, b)| a.number == b.number))
    );
    let mut numbers: Vec<u64> = notices.iter().map(|notice| notice.number).collect();
    numbers.dedup();
    assert_eq!(numbers.len(), notices.len());
    let over: Vec<_> = notices.iter().filter(|notice| notice.is_over).collect();
    let [notice] = over[..] else { panic!("one notice for the slots of one second: {notices:?}") };
    assert_eq!(notice.moves.len(), 1);
    assert_eq!(
        (notice.moves[0].source.id, notice.moves[0].destination.id),
        (world.node(0).my_id(), world.node(1).my_id())
    );
    assert_eq!(notice.moves[0].slots.iter().map(Slot::get).collect::<Vec<_>>(), [100, 101, 103]);
    assert!(notices.iter().any(|notice| !notice.is_over), "they were told before, too");
}
