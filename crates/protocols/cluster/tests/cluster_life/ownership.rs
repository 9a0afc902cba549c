use crate::world::{NODE_TIMEOUT, World, share};
use cluster::{FailoverKind, Settings, UNASSIGNED};
use slot::Slot;
use std::collections::BTreeSet;

#[test]
fn primaries_with_equal_epochs_end_with_different_ones() {
    let mut world = World::new(5);
    for index in 0..5 {
        world.with_node(index, |cluster, now| {
            cluster.set_config_epoch(now, 3).unwrap();
            cluster.add_slots(now, &share(index, 5)).unwrap();
        });
    }
    for index in 1..5 {
        world.meet(index, 0);
    }
    let epochs = |world: &World| -> BTreeSet<u64> {
        (0..5).map(|index| world.node(index).my_config_epoch()).collect()
    };
    world.run_until(30_000, "five epochs", |world| epochs(world).len() == 5 && world.agree(&[0, 1, 2, 3, 4]));
    let greatest = (0..5).max_by_key(|&index| world.id(index)).unwrap();
    assert_eq!(world.node(greatest).my_config_epoch(), 3, "the greatest name never moves");
    let settled = epochs(&world);
    world.run_for(10_000);
    assert_eq!(epochs(&world), settled);
    for index in 0..5 {
        let disk = String::from_utf8_lossy(world.members[index].disk.text()).into_owned();
        let epoch = format!(" {} connected", world.node(index).my_config_epoch());
        assert!(disk.contains(&epoch), "the new epoch is on disk: {disk}");
    }
}

#[test]
fn a_bumped_epoch_is_known_everywhere() {
    let mut world = World::formed(3);
    let id = world.id(0);
    assert_eq!(world.with_node(0, |cluster, now| cluster.bump_epoch(now)), (true, 4));
    assert_eq!(world.with_node(0, |cluster, now| cluster.bump_epoch(now)), (false, 4));
    world.run_until(5000, "all know", |world| {
        (0..3)
            .all(|index| world.line(index, &id).unwrap()[6] == "4" && world.node(index).current_epoch() == 4)
    });
}

#[test]
fn slots_are_claimed_only_when_the_cores_serve_them() {
    let mut world = World::new(2);
    world.meet(0, 1);
    world.run_until(2000, "they meet", |world| world.agree(&[0, 1]));
    world.members[0].applies_routing = false;
    let id = world.id(0);
    let version = world.with_node(0, |cluster, now| cluster.add_slots(now, &share(0, 2)).unwrap());
    world.run_while(5000, "nobody is told", |world| world.slots_of(1, &id).is_empty());
    assert_eq!(world.slots_of(0, &id), "0-8191");
    world.with_node(0, |cluster, now| cluster.handle_routing_applied(now, version));
    world.run_until(5000, "now they are", |world| world.slots_of(1, &id) == "0-8191");
}

/// Gives some slots of member 0 to member 1 under a newer epoch, while member 0 is away. Then member 0 returns.
fn returns_after_losing(slots: &[Slot]) -> World {
    let mut world = World::formed(3);
    let away = world.id(0);
    take_while_away(&mut world, slots);
    world.run_until(6 * NODE_TIMEOUT, "it gives way", |world| {
        world.agree(&[0, 1, 2]) && world.all_ok(&[0, 1, 2]) && world.slots_of(0, &away) != "0-5460"
    });
    world
}

fn take_while_away(world: &mut World, slots: &[Slot]) {
    let away = world.id(0);
    world.cut(&[0], &[1, 2]);
    world.run_for(4 * NODE_TIMEOUT);
    world.with_node(1, |cluster, now| {
        cluster.del_slots(now, slots).unwrap();
        cluster.add_slots(now, slots).unwrap();
        assert!(cluster.bump_epoch(now).0);
    });
    world.run_until(10_000, "the third knows", |world| world.slots_of(2, &away) != "0-5460");
    world.heal();
}

#[test]
fn a_stale_owner_is_corrected_and_drops_the_keys() {
    let slots = &share(0, 3)[100..];
    let world = returns_after_losing(slots);
    let (away, taker) = (world.id(0), world.id(1));
    assert_eq!((world.slots_of(0, &away), world.slots_of(0, &taker)), ("0-99".into(), "100-10921".into()));
    assert_eq!(world.members[0].dropped.len(), slots.len(), "keys that are another's are dropped");
    assert_eq!(world.flags(0, &away), "myself,master");
}

#[test]
fn keys_of_lost_slots_stay_until_they_are_in_a_file() {
    for first in [100, 0] {
        let (mut world, slots) = (World::formed(3), &share(0, 3)[first..]);
        world.members[0].with_keys.insert(slots[7]);
        world.members[0].can_save = false;
        take_while_away(&mut world, slots);
        world.run_for(25_000);
        assert!(!world.members[0].dropped.contains(slots[7]) && world.primary_of(0).is_none());
        world.members[0].can_save = true;
        world.run_until(11_000, "they are deleted", |world| world.members[0].dropped.contains(slots[7]));
        assert_eq!(world.members[0].saved, world.members[0].with_keys);
        world.run_for(1_000);
        assert_eq!(world.primary_of(0), (first == 0).then_some(1));
    }
}

#[test]
fn a_primary_that_lost_its_last_slot_follows_the_one_that_took_it() {
    let mut world = returns_after_losing(&share(0, 3));
    assert_eq!(world.primary_of(0), Some(1));
    assert_eq!(world.members[0].dropped.len(), 0, "what it has in common with its primary is not sent again");
    assert_eq!(world.node(0).my_shard_id(), world.node(1).my_shard_id());
    world.run_until(1000, "it copies", |world| world.is_copied(1, 0));
}

#[test]
fn a_replaced_primary_follows_its_successor_even_if_its_last_slot_went_elsewhere() {
    // The seed decides in which order the member hears of the two.
    for seed in 0..20 {
        let settings = |_| Settings { allow_replica_migration: seed < 10, ..Settings::default() };
        let mut world = World::with_replicas_seeded(seed, 3, 1, settings);
        let moved = share(0, 3)[7];
        world.cut(&[0], &[1, 2, 3, 4, 5]);
        world.with_node(1, |cluster, now| {
            cluster.del_slots(now, &[moved]).unwrap();
            cluster.add_slots(now, &[moved]).unwrap();
            assert!(cluster.bump_epoch(now).0);
        });
        world.run_until(20_000, "the replica is elected", |world| world.leads(3));
        world.heal();
        world.run_until(10_000, "it follows", |world| world.primary_of(0).is_some());
        assert_eq!(world.primary_of(0), Some(3), "seed {seed}");
    }
}

#[test]
fn a_slot_given_up_stays_with_its_owner_until_another_claims_it() {
    let mut world = World::formed(3);
    let (giver, taker) = (world.id(0), world.id(1));
    let slot = [Slot::new(100).unwrap()];
    world.with_node(0, |cluster, now| cluster.del_slots(now, &slot).unwrap());
    world.run_for(3000);
    assert_eq!(world.slots_of(0, &giver), "0-99 101-5460");
    assert_eq!(world.slots_of(1, &giver), "0-5460", "others redirect to the old owner still");
    world.with_node(1, |cluster, now| {
        cluster.del_slots(now, &slot).unwrap();
        cluster.add_slots(now, &slot).unwrap();
    });
    world.run_until(5000, "all agree on the new owner", |world| {
        world.agree(&[0, 1, 2]) && world.slots_of(2, &taker) == "100 5461-10921"
    });
}

#[test]
fn a_slot_given_up_is_not_claimed_for_its_former_owner_after_a_restart() {
    let mut world = World::formed(3);
    let (taker, giver) = (world.id(1), world.id(0));
    let moved = share(0, 3)[7];
    // The third member never hears of the new owner. It hears that the old owner has a newer epoch and does not claim
    // the slot, and then restarts.
    world.cut(&[1], &[2]);
    for index in [1, 0] {
        world.with_node(index, |cluster, now| {
            cluster.set_slot_owner(now, moved, taker.as_bytes(), 0).unwrap()
        });
    }
    world.run_for(100);
    world.kill(1);
    world.with_node(0, |cluster, now| assert!(cluster.bump_epoch(now).0));
    world.run_for(1000);
    [0, 2].into_iter().for_each(|index| world.kill(index));
    world.heal();
    [1, 2].into_iter().for_each(|index| world.start(index));
    world.run_for(1000);
    world.start(0);
    world.run_until(5000, "all agree", |world| world.agree(&[0, 1, 2]));
    let slots = world.slots_of(2, &taker);
    assert!(
        slots.split(' ').any(|range| range == moved.to_string()),
        "{slots}, and {}",
        world.slots_of(2, &giver)
    );
}

/// The successor would delete the keys of the slot if the giver took it back.
#[test]
fn a_moved_slot_is_not_taken_back_from_a_successor_that_the_giver_cannot_hear() {
    let (mut world, [giver, taker, successor]) = (World::with_replicas(3, 1), [0, 1, 4]);
    let (moved, taker_id, successor_id) = (share(giver, 3)[7], world.id(taker), world.id(successor));
    // Nobody replaces the giver, and the giver never hears the claim of the taker.
    world.kill(3);
    world.cut(&[giver], &[taker, 2, successor, 5]);
    for index in [taker, giver] {
        world.with_node(index, |cluster, now| {
            cluster.set_slot_owner(now, moved, taker_id.as_bytes(), 0).unwrap()
        });
    }
    world.with_node(taker, |cluster, now| cluster.bump_epoch(now));
    world.run_for(2000);
    world.with_node(successor, |cluster, now| cluster.failover(now, FailoverKind::TakeOver).unwrap());
    world.run_until(5000, "the taker is replaced", |world| world.primary_of(taker) == Some(successor));
    world.heal();
    world.cut(&[giver], &[successor]);
    world.run_while(4 * NODE_TIMEOUT + 4000, "the successor keeps the slot", |world| {
        world.slots_of(successor, &successor_id).starts_with(&format!("{moved} "))
    });
    world.heal();
    world.start(3);
    world.run_until(5000, "all agree", |world| world.agree(&[0, 1, 2, 3, 4, 5]));
    assert!(world.slots_of(giver, &successor_id).starts_with(&format!("{moved} ")));
}

#[test]
fn a_slot_claimed_again_is_no_longer_free_to_take() {
    let mut world = World::formed(3);
    let giver = world.id(2);
    let slot = [Slot::new(16000).unwrap()];
    world.with_node(2, |cluster, now| cluster.del_slots(now, &slot).unwrap());
    world.run_for(3000);
    world.with_node(2, |cluster, now| cluster.add_slots(now, &slot).unwrap());
    world.run_for(3000);
    // Another member, which does not hear the owner, now tries to take the slot under an older epoch.
    world.cut(&[0], &[2]);
    world.with_node(0, |cluster, now| {
        cluster.del_slots(now, &slot).unwrap();
        cluster.add_slots(now, &slot).unwrap();
    });
    let claimant = world.id(0);
    assert_eq!(world.slots_of(0, &claimant), "0-5460 16000");
    world.run_while(1800, "the third stays with the owner", |world| {
        world.slots_of(1, &giver) == "10922-16383"
    });
    world.heal();
    world.run_for(3000);
    assert!(world.agree(&[0, 1, 2]), "{}", world.describe());
}

#[test]
fn the_routing_map_says_what_the_table_says() {
    let world = World::formed(3);
    for index in 0..3 {
        let map = world.node(index).routing_map();
        assert_eq!(map.mine.iter().collect::<Vec<_>>(), share(index, 3));
        assert_eq!(map.nodes.len(), 3);
        for owner in 0..3 {
            for slot in share(owner, 3) {
                let node = map.owner(slot).unwrap();
                assert_eq!((node.id.to_string(), node.is_myself), (world.id(owner), owner == index));
                assert_eq!((node.endpoint.as_str(), node.port), (world.members[owner].ip.as_str(), 7000));
            }
        }
        assert!(map.owners.iter().all(|&owner| owner != UNASSIGNED));
        assert_eq!(world.node(index).applied_routing_version(), map.version);
    }
}
