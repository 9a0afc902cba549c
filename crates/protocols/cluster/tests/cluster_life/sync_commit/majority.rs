//! A majority of the voters with a member serves: beside sick and slow disks, and when a second fault meets a failover.

use super::{LEASE, in_sync, settings};
use crate::world::{NODE_TIMEOUT, World, share};
use cluster::Settings;

/// Returns a shard of three voters whose data survives restarts. Member 0 is the primary.
fn three(seed: u64, sync_commit: bool, min_sync_replicas: usize) -> World {
    let settings = Settings { replicas_vote: Some(true), min_sync_replicas, ..settings(sync_commit) };
    let mut world = World::with_replicas_seeded(seed, 1, 2, |_| settings.clone());
    world.run_for(4 * NODE_TIMEOUT);
    assert!(!sync_commit || (world.status(0).members.len(), world.status(0).voters.len()) == (3, 3));
    keep_data(world)
}

fn keep_data(mut world: World) -> World {
    world.members.iter_mut().for_each(|member| member.data.is_persistent = true);
    world
}

fn fill_disk(world: &mut World, index: usize) {
    (world.members[index].disk.is_full, world.members[index].data.is_sick) = (true, true);
}

fn freeze_disk(world: &mut World, index: usize) {
    (world.members[index].disk.hangs_at, world.members[index].data.is_sick) = (Some("vars"), true);
}

fn elections(world: &World) -> usize {
    world.members.iter().map(|member| member.log.matches("Starting a failover election").count()).sum()
}

/// Lets the replicas get a write that is never committed, because this one lacks it.
fn hold_back(world: &mut World, lacking: usize) {
    world.members[lacking].data.is_stopped = true;
    world.run_for(100);
}

#[test]
fn a_restarted_primary_does_not_wait_for_ever_for_a_member_with_uncommitted_writes() {
    let obstacles: [fn(&mut World); 3] = [
        |world| freeze_disk(world, 3),
        |world| world.members[3].disk.hangs_at = Some("vars"),
        |world| world.configure(3, |settings| settings.no_failover = true),
    ];
    for obstacle in obstacles {
        let mut world = keep_data(in_sync(2));
        hold_back(&mut world, 6);
        obstacle(&mut world);
        world.kill(0);
        let committed = world.members[6].data.writes().len();
        world.members[0].data.truncate(committed);
        world.members[6].data.is_stopped = false;
        world.start(0);
        world.run_until(7 * NODE_TIMEOUT, "the shard serves", |world| world.serves(0) || world.serves(6));
    }
}

#[test]
fn a_sound_member_goes_before_a_full_one_that_has_more() {
    for (full, sound, min) in [(1, 2, 0), (2, 1, 1)] {
        let mut world = three(0, true, min);
        fill_disk(&mut world, full);
        hold_back(&mut world, sound);
        world.kill(0);
        world.run_until(3 * NODE_TIMEOUT, "the sound one serves", |world| world.serves(sound));
        assert_eq!(elections(&world), 1);
    }
}

#[test]
fn a_full_primary_hands_over_with_the_vote_of_a_full_replica() {
    let mut world = three(0, true, 1);
    fill_disk(&mut world, 1);
    world.run_for(200);
    fill_disk(&mut world, 0);
    world.run_until(3 * NODE_TIMEOUT, "the sound one serves", |world| world.serves(2));
}

#[test]
fn the_old_primary_serves_again_if_its_successor_dies_before_it_leads() {
    for is_frozen in [false, true] {
        let mut world = keep_data(in_sync(1));
        world.configure(3, |settings| settings.sync_commit_lease_ms = 4 * LEASE);
        world.run_for(200);
        match is_frozen {
            true => world.freeze(0),
            false => world.kill(0),
        }
        let has_won = |world: &World| world.status(3).waits_for.is_some_and(|why| why.contains("the lease"));
        world.run_until(3 * NODE_TIMEOUT, "it waits for the lease", has_won);
        world.kill(3);
        match is_frozen {
            true => world.thaw(0),
            false => world.start(0),
        }
        world.await_set(0, 1);
        world.start(3);
        world.await_set(0, 2);
    }
}

#[test]
fn a_successor_drops_the_old_primary_as_soon_as_it_leads() {
    let mut world = in_sync(1);
    world.kill(0);
    world.run_until(3 * NODE_TIMEOUT, "it leads", |world| world.status(3).leads);
    world.run_until(100, "it is alone", |world| world.status(3).members.len() == 1);
}

#[test]
fn a_primary_that_is_back_does_not_overtake_its_successor() {
    let mut world = keep_data(in_sync(1));
    world.members.iter_mut().for_each(|member| member.settings.sync_commit_lease_ms = 10 * LEASE);
    world.configure(3, |_| {});
    world.run_for(200);
    world.kill(0);
    world.run_until(3 * NODE_TIMEOUT, "it has won", |world| world.members[3].log.contains("election won"));
    world.run_for(100);
    world.start(0);
    world.run_until(12 * LEASE, "the successor serves", |world| world.serves(3));
}

#[test]
fn a_primary_with_a_sick_disk_takes_its_restarted_replica_in_and_hands_over() {
    for (sicken, keeps_data) in [fill_disk, freeze_disk].into_iter().flat_map(|it| [(it, true), (it, false)])
    {
        let mut world = in_sync(1);
        world.members[3].data.is_persistent = keeps_data;
        world.kill(3);
        world.await_set(0, 1);
        sicken(&mut world, 0);
        world.run_for(200);
        world.start(3);
        world.run_until(3 * NODE_TIMEOUT, "the replica serves", |world| world.serves(3));
    }
}

#[test]
fn a_ballot_that_a_sick_leader_has_not_saved_is_not_drawn_again() {
    let mut world = in_sync(1);
    world.kill(3);
    world.await_set(0, 1);
    // The last number that a restart would find, and the number of the record's ballot.
    let numbers = |text: &[u8]| {
        let shard = String::from_utf8_lossy(text).split(" syncShard1 ").nth(1).map(str::to_owned).unwrap();
        let ballot = shard.split(':').nth(2).and_then(|ballot| ballot.split('.').next());
        [shard.split(';').nth(1), ballot].map(|number| number.unwrap().parse::<u64>().unwrap())
    };
    let [saved, before] = numbers(world.members[0].disk.text());
    freeze_disk(&mut world, 0);
    world.members[3].settings.no_failover = true;
    world.start(3);
    world.await_set(0, 2);
    let [_, drawn] = numbers(world.members[0].disk.text());
    assert!(before < drawn && drawn <= saved, "{before}, {drawn}, {saved}");
}

#[test]
fn a_leader_that_refuses_writes_keeps_its_last_replica_in_the_set() {
    let mut world = keep_data(in_sync(1));
    fill_disk(&mut world, 0);
    world.kill(3);
    world.run_for(2 * NODE_TIMEOUT);
    world.kill(0);
    world.start(3);
    world.await_set(3, 1);
}

#[test]
fn a_primary_that_freezes_before_its_replica_knows_its_slots_is_replaced() {
    for (sync_commit, has_new_epoch) in [(false, false), (false, true), (true, false), (true, true)] {
        let mut world = World::with(4, |_| settings(sync_commit));
        for index in 0..3 {
            let slots = share(index, 3);
            world.with_node(index, |cluster, now| {
                cluster.set_config_epoch(now, index as i64 + 1).unwrap();
                (index > 0).then(|| cluster.add_slots(now, &slots).unwrap());
            });
        }
        (1..4).for_each(|index| world.meet(index, 0));
        world.run_until(NODE_TIMEOUT * 5, "they have met", |world| world.agree(&[0, 1, 2, 3]));
        world.replicate(3, 0);
        world.run_for(NODE_TIMEOUT);
        world.cut_one_way(&[0], &[3]);
        world.with_node(0, |cluster, now| {
            cluster.add_slots(now, &share(0, 3)).unwrap();
            has_new_epoch.then(|| cluster.bump_epoch(now));
        });
        world.run_until(NODE_TIMEOUT, "a voter knows", |world| !world.slots_of(1, &world.id(0)).is_empty());
        world.freeze(0);
        world.heal();
        assert_eq!(world.slots_of(3, &world.id(0)), "");
        world.run_until(4 * NODE_TIMEOUT, "the replica has the slots", |world| world.leads(3));
        assert_eq!(world.slots_of(3, &world.id(3)), "0-5460");
    }
}

#[test]
fn a_primary_that_freezes_before_the_others_know_its_replica_is_replaced() {
    for seed in 0..3 {
        let mut world = World::seeded(seed, 3, |_| Settings::default());
        world.form(3);
        world.add(Settings::default());
        world.meet(3, 0);
        let primary = world.id(0);
        while world.line(3, &primary).is_none() {
            world.run_for(1);
        }
        world.replicate(3, 0);
        while world.members[3].data.offset() == 0 {
            world.run_for(1);
        }
        world.freeze(0);
        world.run_until(4 * NODE_TIMEOUT, "the replica serves", |world| world.leads(3) && world.is_ok(3));
    }
}

#[test]
fn two_replicas_with_slow_disks_need_one_election() {
    for (seed, sync_commit, is_small) in (0..6).map(|seed| (seed, seed % 2 == 0, seed > 0)) {
        let mut world = match is_small {
            true => three(seed, sync_commit, usize::from(seed % 4 == 0)),
            false => World::with_replicas_seeded(seed, 3, 2, |_| settings(sync_commit)),
        };
        for index in 0..world.members.len() {
            world.configure(index, |settings| settings.node_timeout_ms = 5_000);
        }
        world.run_for(3_000);
        // A save has two fsyncs.
        world.members.iter_mut().for_each(|member| member.disk.save_ms = 3_000);
        world.kill(0);
        let replicas = if is_small { [1, 2] } else { [3, 6] };
        world.run_until(40_000, "one follows the other", |world| {
            replicas.iter().any(|&it| world.leads(it) && world.is_ok(it) && world.replicas_of(it) == 1)
        });
        assert_eq!(elections(&world), 1, "seed {seed}\n{}", world.describe());
    }
}

#[test]
fn a_candidate_whose_disk_hangs_holds_its_sibling_up_for_a_node_timeout_at_most() {
    for (hanging, sound) in [(3, 6), (6, 3)] {
        let mut world = in_sync(2);
        world.members[hanging].disk.hangs_at = Some("vars");
        world.kill(0);
        world.run_until(3 * NODE_TIMEOUT, "the other one serves", |world| world.serves(sound));
    }
}
