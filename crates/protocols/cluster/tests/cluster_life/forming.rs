//! Clusters that form themselves, take later nodes, and heal when addresses change.

use crate::chaos::{Random, end_faults, is_well, seeds};
use crate::shell::{Data, Disk};
use crate::world::{NAME, NODE_TIMEOUT, World};
use cluster::balance::Memory;
use cluster::{Seed, Settings};
use slot::{Slot, SlotSet};
use std::collections::BTreeSet;

pub fn joining(shards: u16, replicas: u16) -> Settings {
    let join = vec![Seed { host: NAME.to_owned(), bus_port: 17000 }];
    Settings { join, shards, replicas, ..Settings::default() }
}

/// Returns three shards with a replica each, whose data survives restarts.
fn formed() -> World {
    let mut world = World::with(6, |_| joining(3, 1));
    world.members.iter_mut().for_each(|member| member.data.is_persistent = true);
    settle(&mut world);
    world.run_for(1000);
    world
}

#[track_caller]
fn settle(world: &mut World) {
    world.run_until(20 * NODE_TIMEOUT, "all have a part and agree", is_well);
}

fn primaries(world: &World) -> Vec<usize> {
    (0..world.members.len()).filter(|&index| world.leads(index)).collect()
}

fn replica_counts(world: &World) -> Vec<usize> {
    let mut counts: Vec<usize> = primaries(world).into_iter().map(|index| world.replicas_of(index)).collect();
    counts.sort_unstable();
    counts
}

fn waits_for(world: &World, index: usize) -> &str {
    world.node(index).waits_for().unwrap_or_default()
}

pub fn lose_disk(world: &mut World, index: usize) {
    world.kill(index);
    (world.members[index].disk, world.members[index].data) = (Disk::default(), Data::default());
}

#[test]
fn nodes_wait_for_the_last_one_and_then_serve_at_once() {
    let mut world = World::with(5, |_| joining(3, 1));
    world.run_while(10_000, "no slot is served", |world| primaries(world).is_empty());
    let waiting = "more nodes, having found 5 of 6";
    assert!(world.node(0).info_text().contains(&format!("cluster_waits_for:{waiting}\r\n")));
    assert_eq!(world.members[0].log.matches(&format!("This node waits for {waiting}")).count(), 1);
    world.add(joining(3, 1));
    world.run_until(3_000, "all serve", |world| world.all_ok(&[0, 1, 2, 3, 4, 5]));
    settle(&mut world);
    assert_eq!(replica_counts(&world), [1, 1, 1]);
    assert!((0..6).all(|index| waits_for(&world, index).is_empty()));
}

#[test]
fn one_node_founds_a_cluster_alone() {
    let mut world = World::with(1, |_| Settings { shards: 1, replicas: 0, ..Settings::default() });
    settle(&mut world);
    assert_eq!(world.slots_of(0, &world.id(0)), "0-16383");
}

#[test]
fn the_address_of_one_node_is_enough_and_spare_nodes_become_replicas() {
    let join = vec![Seed { host: "10.0.0.3".to_owned(), bus_port: 17000 }];
    let mut world =
        World::with(9, |index| Settings { join: join.clone(), ..joining(if index == 4 { 0 } else { 3 }, 1) });
    settle(&mut world);
    assert_eq!(replica_counts(&world), [2, 2, 2]);
}

#[test]
fn a_replica_is_in_another_zone_than_its_primary() {
    for seed in 0..3 {
        let mut world =
            World::seeded(seed, 6, |index| Settings { zone: format!("zone {}", index % 3), ..joining(3, 1) });
        settle(&mut world);
        for index in 6..9 {
            world.add(Settings { zone: "zone 0".to_owned(), ..joining(3, 1) });
            settle(&mut world);
            let primary = world.primary_of(index).expect("it is a replica");
            assert_eq!(primary.is_multiple_of(3), index == 8, "only the last one has no choice");
        }
        assert!((0..6).all(|index| world.primary_of(index).is_none_or(|primary| primary % 3 != index % 3)));
    }
}

#[test]
fn new_nodes_found_no_cluster_while_they_reach_one() {
    let mut world = formed();
    let first = primaries(&world);
    (0..6).for_each(|_| world.add(joining(3, 1)));
    world.run_until(20 * NODE_TIMEOUT, "all have joined", |world| {
        assert_eq!(primaries(world), first);
        is_well(world)
    });
    assert_eq!(replica_counts(&world), [3, 3, 3]);
}

#[test]
fn a_node_that_does_not_tell_who_it_is_stops_the_founding() {
    let mut world = World::with(3, |_| joining(2, 0));
    world.freeze(2);
    world.run_while(20_000, "no slot is served", |world| primaries(world).is_empty());
    assert_eq!(waits_for(&world, 0), "an answer from 10.0.0.3 port 17000");
}

#[test]
fn a_node_whose_own_answer_is_late_stays_ready_to_found() {
    const PONG: u16 = 1;
    let mut world = World::with(1, |_| joining(2, 0));
    let is_ready = |world: &World| waits_for(world, 0) == "more nodes, having found 1 of 2";
    world.run_until(2_000, "it is ready", is_ready);
    world.with_node(0, |cluster, _| cluster.ignore_messages(Some(PONG)));
    world.run_while(3_000, "it stays ready", is_ready);
    world.run_until(5_000, "the address counts as a stranger's", |world| !is_ready(world));
}

#[test]
fn no_value_of_cluster_info_has_a_colon() {
    let mut world = World::with(2, |_| joining(2, 0));
    world.members[1].ip = "fd00::2".to_owned();
    world.freeze(1);
    world.run_for(1_000);
    assert!(world.node(0).info_text().ends_with("cluster_waits_for:an answer from fd00--2 port 17000\r\n"));
}

#[test]
fn nodes_with_other_numbers_found_nothing_and_say_so() {
    let mut world = World::with(3, |index| joining(if index == 2 { 2 } else { 3 }, 0));
    world.run_while(5_000, "no slot is served", |world| primaries(world).is_empty());
    assert!(
        waits_for(&world, 0).ends_with("at 10.0.0.3 to get the same cluster-shards and cluster-replicas")
    );
}

#[test]
fn a_node_with_keys_is_left_to_the_operator() {
    let mut world = formed();
    world.add(joining(3, 1));
    world.members[6].with_keys = [Slot::MIN].into_iter().collect();
    world.run_while(10_000, "it stays alone", |world| world.node(6).nodes_text().lines().count() == 1);
    assert_eq!(waits_for(&world, 6), "an operator, because this node has keys and no slots");
    world.members[6].with_keys = SlotSet::new();
    settle(&mut world);
}

/// Returns the size and the target of each migration that the nodes have asked for.
fn exports(world: &World) -> Vec<(usize, String)> {
    let all = world.members.iter().flat_map(|member| &member.exports);
    all.map(|(slots, target)| (slots.len(), target.to_string())).collect()
}

#[test]
fn one_later_node_asks_for_a_slot_and_failures_are_tried_again_ever_more_slowly() {
    let mut world = formed();
    (0..2).for_each(|_| world.add(joining(4, 1)));
    world.run_while(20_000, "they are no replicas", |world| {
        (6..8).all(|index| !world.node(index).is_replica())
    });
    let first = (6..8).min_by_key(|&index| world.id(index)).expect("two nodes");
    assert_eq!(exports(&world), vec![(1, world.id(first)); 5]);
    assert!(waits_for(&world, first).ends_with("whose last migration has failed"));
}

#[test]
fn a_later_node_gets_no_slot_for_which_it_has_no_room() {
    let mut world = formed();
    world.add(joining(4, 1));
    for index in 0..7 {
        let limit = if index == 6 { 10_000_000 } else { 0 };
        world.with_node(index, |node, _| node.set_memory(Memory { used: 8_999_000, limit }));
    }
    world.run_while(10_000, "nothing moves", |world| exports(world).is_empty());
    assert_eq!(waits_for(&world, 6), "a higher maxmemory, to take more slots");
    world.with_node(6, |node, _| node.set_memory(Memory { used: 8_999_000, limit: 20_000_000 }));
    world.run_until(1_000, "a slot moves", |world| !exports(world).is_empty());
}

#[test]
fn a_node_that_has_had_a_part_founds_no_shard() {
    let mut world = World::with(4, |_| Settings { allow_replica_migration: false, ..joining(4, 0) });
    settle(&mut world);
    let (heir, map) = (world.id(0), world.node(3).routing_map());
    let ranges: Vec<(Slot, Slot)> = map.mine.ranges().collect();
    for index in 0..4 {
        world.with_node(index, |node, now| node.del_slots_ranges(now, &ranges)).expect("they are served");
    }
    world.with_node(0, |node, now| node.add_slots_ranges(now, &ranges)).expect("they are free");
    world.run_until(10_000, "the heir has all", |world| world.slots_of(3, &heir) == world.slots_of(0, &heir));
    world.kill(3);
    world.start(3);
    world.run_while(10_000, "nothing moves", |world| exports(world).is_empty());
    assert_eq!(waits_for(&world, 3), "slots, as the cluster has 3 of 4 shards");
}

#[test]
fn a_node_that_lost_its_disk_joins_as_new_and_its_old_name_is_forgotten() {
    let mut world = formed();
    for index in 0..6 {
        let shard = world.primary_of(index).unwrap_or(index);
        let had = world.members[shard].data.writes()[..10].to_vec();
        lose_disk(&mut world, index);
        if index % 2 == 0 {
            world.members[index].ip = format!("10.0.1.{index}");
        }
        world.start(index);
        settle(&mut world);
        world.run_for(500);
        assert_eq!(replica_counts(&world), [1, 1, 1]);
        assert!(world.members[index].data.writes().starts_with(&had), "it has the data of its old shard");
    }
}

#[test]
fn a_node_that_was_forgotten_while_it_was_down_comes_back() {
    let mut world = formed();
    let (index, all) = ((0..6).find(|&index| !world.leads(index)).expect("a replica"), 0..7);
    let id = world.id(index);
    world.kill(index);
    world.run_for(5 * NODE_TIMEOUT);
    assert!(world.line((index + 1) % 6, &id).is_some(), "it is kept until it is replaced");
    world.add(joining(3, 1));
    world.run_until(10 * NODE_TIMEOUT, "it is forgotten", |world| {
        all.clone().all(|other| other == index || world.line(other, &id).is_none())
    });
    world.start(index);
    settle(&mut world);
    assert_eq!(replica_counts(&world), [1, 1, 2]);
}

#[test]
fn a_cluster_heals_when_all_nodes_come_back_at_new_addresses_or_at_each_others() {
    let mut world = formed();
    for shift in [100, 101, 103] {
        let had: Vec<Vec<u64>> =
            world.members.iter().map(|member| member.data.writes()[..10].to_vec()).collect();
        (0..6).for_each(|index| world.cut_power(index, false));
        for index in 0..6 {
            world.members[index].ip = format!("10.0.2.{}", (index + shift) % 6);
            world.start(index);
        }
        settle(&mut world);
        world.run_for(500);
        for (index, member) in world.members.iter().enumerate() {
            assert!(member.data.writes().starts_with(&had[index]));
            assert!(world.line(index, &world.id(index)).expect("its own line")[1].starts_with(&member.ip));
        }
    }
}

#[test]
fn a_member_does_not_meet_the_nodes_of_another_cluster() {
    let mut world = formed();
    world.add(Settings { shards: 1, replicas: 0, ..Settings::default() });
    world.kill(0);
    world.run_while(10_000, "they stay apart", |world| {
        world.node(6).nodes_text().lines().count() == 1 && world.line(1, &world.id(6)).is_none()
    });
}

#[test]
fn a_replica_that_is_reset_and_joins_another_cluster_does_not_merge_the_two() {
    let mut world = formed();
    world.add(Settings { shards: 1, replicas: 0, ..Settings::default() });
    let moved = (0..6).find(|&index| !world.leads(index)).expect("a replica");
    let join = vec![Seed { host: world.members[6].ip.clone(), bus_port: 17000 }];
    let settings = Settings { join, shards: 1, ..world.members[moved].settings.clone() };
    world.with_node(moved, |cluster, now| {
        cluster.set_settings(settings, now);
        cluster.reset(now, false, true).unwrap();
    });
    world.run_for(10 * NODE_TIMEOUT);
    assert!(world.agree(&[moved, 6]) && world.primary_of(moved) == Some(6), "{}", world.describe());
    assert!(world.agree(&(0..6).filter(|&index| index != moved).collect::<Vec<_>>()), "{}", world.describe());
}

#[test]
fn a_cluster_heals_when_all_restart_and_a_primary_has_lost_its_disk() {
    let mut world = formed();
    let lost = primaries(&world)[0];
    let had = world.members[lost].data.writes()[..10].to_vec();
    (0..6).for_each(|index| world.kill(index));
    lose_disk(&mut world, lost);
    for index in 0..6 {
        world.members[index].ip = format!("10.0.2.{index}");
        world.members[index].settings.replica_validity_factor = 0;
        world.start(index);
    }
    settle(&mut world);
    world.run_for(500);
    assert!(world.members[lost].data.writes().starts_with(&had));
}

#[test]
fn meet_takes_a_name() {
    let mut world = World::new(3);
    world.with_node(0, |cluster, now| cluster.meet(now, NAME.as_bytes(), 7000, None).unwrap());
    world.run_until(10_000, "all know each other", |world| world.agree(&[0, 1, 2]));
}

/// `RINGSLOT_SEEDS` runs more seeds, as in `chaos.rs`.
#[test]
fn nodes_that_start_in_any_order_among_faults_found_one_cluster() {
    for seed in seeds(25) {
        let mut random = Random::of(seed);
        let (shards, replicas) = [(3, 1), (3, 0), (1, 1), (2, 2)][random.below(4)];
        let wanted = usize::from(shards * (1 + replicas));
        // With twice as many as are wanted, both sides of a partition could found a cluster.
        let count = wanted + random.below(wanted.min(3));
        let mut world = World::seeded(seed, count, |_| joining(shards, replicas));
        (0..count).for_each(|index| world.kill(index));
        let mut ballots = BTreeSet::new();
        for _ in 0..60 {
            let (victim, other) = (random.below(count), random.below(count));
            match random.below(14) {
                _ if !world.is_up(victim) => world.start(victim),
                0 => world.kill(victim),
                1 => world.cut_power(victim, true),
                2 if victim != other => world.cut(&[victim], &[other]),
                3 if victim != other => world.cut_one_way(&[victim], &[other]),
                4 => {
                    let (these, those): (Vec<_>, Vec<_>) = (0..count).partition(|_| random.below(2) == 0);
                    world.cut(&these, &those);
                }
                5..=8 => world.heal(),
                _ => (0..count)
                    .filter(|&index| !world.is_up(index))
                    .collect::<Vec<_>>()
                    .into_iter()
                    .for_each(|index| world.start(index)),
            }
            world.run_for(random.below(500) as u64);
        }
        end_faults(&mut world);
        world.run_until(40 * NODE_TIMEOUT, &format!("seed {seed}: all is well in the end"), is_well);
        for member in &world.members {
            let text = String::from_utf8_lossy(member.disk.text());
            ballots.extend(
                text.split_whitespace().skip_while(|word| *word != "founded").nth(1).map(str::to_owned),
            );
        }
        assert_eq!(
            (primaries(&world).len(), ballots.len()),
            (usize::from(shards), 1),
            "seed {seed}: {}",
            world.describe()
        );
    }
}
