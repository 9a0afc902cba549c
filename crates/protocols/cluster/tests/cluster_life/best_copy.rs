//! Which copy leads after crashes and restarts. In each test member 0 is the primary, and 3 and 6 are its replicas.

use crate::world::{NODE_TIMEOUT, World};
use cluster::{FailoverKind, Files, LinkEnd, Settings};

/// Returns a cluster with fast failover, whose members keep their data.
fn world(replicas: usize) -> World {
    let settings =
        |_| Settings { notices_crashes: true, allow_replica_migration: false, ..Settings::default() };
    let mut world = World::with_replicas_seeded(0, 3, replicas, settings);
    world.members.iter_mut().for_each(|member| member.data.is_persistent = true);
    world.run_for(500);
    world
}

fn writes(world: &World, index: usize) -> Vec<u64> {
    world.members[index].data.writes().to_vec()
}

fn restart(world: &mut World, members: &[usize]) {
    members.iter().for_each(|&index| world.kill(index));
    members.iter().for_each(|&index| world.start(index));
}

#[track_caller]
fn serves(world: &mut World, index: usize, kept: &[u64]) {
    world.run_until(3 * NODE_TIMEOUT, "it serves", |world| world.leads(index) && world.is_ok(index));
    assert!(!kept.is_empty() && writes(world, index).starts_with(kept), "{}", world.describe());
}

/// Restarts the primary from an old snapshot while its replica is down. The replica's offset is then the higher one.
fn with_dead_history() -> World {
    let mut world = world(1);
    world.run_for(2000);
    world.kill(3);
    world.members[0].data.truncate(1);
    restart(&mut world, &[0]);
    world.run_until(3 * NODE_TIMEOUT, "it takes writes", |world| world.members[0].data.offset() > 5);
    world
}

#[test]
fn a_replica_with_the_keys_of_another_shard_does_not_lead_after_a_restart() {
    let mut world = world(1);
    world.kill(3);
    world.members[0].data.truncate(5);
    world.members[4].data.is_stopped = true;
    world.replicate(4, 0);
    world.run_for(100);
    let kept = writes(&world, 0);
    assert!(world.members[4].data.offset() > world.members[0].data.offset());
    restart(&mut world, &[0, 4]);
    serves(&mut world, 0, &kept);
}

#[test]
fn a_replica_with_a_dead_history_does_not_lead() {
    let mut world = with_dead_history();
    let kept = writes(&world, 0);
    restart(&mut world, &[0, 3]);
    serves(&mut world, 0, &kept);
}

#[test]
fn nor_does_it_take_over_by_its_offset_in_a_manual_failover() {
    let mut world = with_dead_history();
    world.start(3);
    world.members[3].data.is_stopped = true;
    world.run_for(300);
    world.with_node(3, |cluster, now| cluster.failover(now, FailoverKind::Coordinated).unwrap());
    world.run_while(1000, "it has reached nothing", |world| {
        !world.members[3].log.contains("manual failover can start")
    });
}

#[test]
fn a_primary_that_restarts_twice_with_old_data_still_makes_way() {
    let mut world = world(1);
    let kept = writes(&world, 3);
    world.kill(3);
    world.members[0].data.truncate(1);
    restart(&mut world, &[0]);
    world.run_for(500);
    restart(&mut world, &[0, 3]);
    serves(&mut world, 3, &kept);
}

#[test]
fn a_primary_that_came_back_waits_for_the_replica_with_the_best_copy() {
    let mut world = world(2);
    world.members[3].data.lags = true;
    world.run_for(500);
    let kept = writes(&world, 6);
    world.kill(6);
    world.members[0].data.is_persistent = false;
    restart(&mut world, &[0]);
    world.run_for(NODE_TIMEOUT / 2);
    world.start(6);
    serves(&mut world, 6, &kept);
}

#[test]
fn a_primary_that_came_back_waits_longer_for_a_replica_that_others_reach() {
    for heals in [true, false] {
        let mut world = world(1);
        let kept = writes(&world, 3);
        world.cut(&[0], &[3]);
        world.members[0].data.truncate(1);
        restart(&mut world, &[0]);
        world.run_while(2 * NODE_TIMEOUT, "it waits", |world| !world.is_ok(0));
        if heals {
            world.heal();
            serves(&mut world, 3, &kept);
        } else {
            serves(&mut world, 0, &kept[..1]);
        }
    }
}

#[test]
fn all_nodes_know_the_replicas_of_a_successor_at_once() {
    let mut world = world(2);
    world.with_node(3, |cluster, now| cluster.failover(now, FailoverKind::Coordinated).unwrap());
    world.run_until(1000, "it takes over", |world| world.leads(3));
    world.run_for(100);
    for (node, replica) in (0..9).flat_map(|node| [(node, 0), (node, 6)]) {
        assert_eq!(world.line(node, &world.id(replica)).unwrap()[3], world.id(3), "{}", world.describe());
    }
}

#[test]
fn a_primary_whose_files_may_have_more_than_its_replica_gets_the_node_timeout() {
    for (has_aof, comes_back) in [(true, true), (true, false), (false, true), (false, false)] {
        let mut world = world(1);
        world.members[3].data.lags = true;
        // An AOF is turned on, or a snapshot begins, just before the crash.
        world.members[0].data.files = Files { has_aof, snapshots: u64::from(!has_aof) };
        world.stream(0);
        world.run_for(10);
        let (all, copied) = (writes(&world, 0), writes(&world, 3));
        world.kill(0);
        world.run_while(NODE_TIMEOUT - 300, "the other shards serve", |world| {
            !world.leads(3) && world.all_ok(&[1, 2])
        });
        if comes_back {
            world.start(0);
            serves(&mut world, 0, &all);
        } else {
            serves(&mut world, 3, &copied);
        }
    }
}

#[test]
fn a_primary_is_replaced_at_once_if_its_replica_has_what_it_has_stored() {
    let mut world = world(1);
    for files in [Files { has_aof: true, snapshots: 1 }, Files { has_aof: false, snapshots: 2 }] {
        world.members[0].data.files = files;
        world.run_for(2000);
    }
    world.run_for(1000);
    world.members[3].data.lags = true;
    world.run_for(500);
    world.kill(0);
    world.run_until(500, "it is replaced", |world| world.leads(3));
}

#[test]
fn a_silent_sibling_that_may_have_one_more_write_prevents_a_fast_failover() {
    let mut world = world(2);
    world.members[3].data.lags = true;
    [0, 6].into_iter().for_each(|index| world.stream(index));
    let kept = writes(&world, 6);
    world.freeze(6);
    world.kill(0);
    world.run_while(NODE_TIMEOUT - 300, "the other shards serve", |world| {
        !world.leads(3) && world.all_ok(&[1, 2])
    });
    world.thaw(6);
    serves(&mut world, 6, &kept);
}

#[test]
fn a_replica_that_has_heard_nothing_before_the_crash_does_not_take_over_at_once() {
    let mut world = world(1);
    world.cut(&[0], &[3]);
    world.run_for(1500);
    world.heal();
    world.kill(0);
    world.run_while(400, "it waits", |world| !world.leads(3));
}

#[test]
fn a_better_copy_wins_although_its_node_has_restarted() {
    let mut world = world(2);
    world.members[3].data.lags = true;
    world.run_for(500);
    let kept = writes(&world, 6);
    world.kill(0);
    restart(&mut world, &[6]);
    serves(&mut world, 6, &kept);
}

#[test]
fn a_primary_that_came_back_does_not_wait_for_ever_for_a_sick_replica() {
    let mut world = world(2);
    world.members[3].data.lags = true;
    (world.members[6].data.is_sick, world.members[6].disk.hangs_at) = (true, Some("vars"));
    world.run_for(500);
    let kept = writes(&world, 3);
    world.members[0].data.is_persistent = false;
    restart(&mut world, &[0]);
    world.run_for(3 * NODE_TIMEOUT);
    serves(&mut world, 3, &kept);
}

#[test]
fn a_former_primary_gives_its_successor_ten_node_timeouts_to_come_back() {
    for (away_ms, returns, leads) in [(500, false, true), (500, true, false), (3_600_000, false, false)] {
        let mut world = world(1);
        world.kill(0);
        world.run_until(500, "it is replaced", |world| world.leads(3));
        world.run_for(300);
        let kept = writes(&world, 3);
        world.kill(3);
        world.start(0);
        world.with_node(0, |cluster, now| cluster.handle_stored_at(now - away_ms));
        world.run_for(NODE_TIMEOUT);
        // nodes.conf keeps what it knows.
        restart(&mut world, &[0]);
        world.run_while(9 * NODE_TIMEOUT, "it waits", |world| !world.leads(0));
        if returns {
            world.start(3);
            serves(&mut world, 3, &kept);
        }
        world.run_for(3 * NODE_TIMEOUT);
        assert_eq!(world.leads(0) && world.is_ok(0), leads, "{}", world.describe());
    }
}

#[test]
fn an_empty_successor_waits_for_its_former_primary_although_that_is_marked_as_failed() {
    // The former primary comes back at each phase of the ticks, when only the node timeout still holds the successor.
    for phase in (0..100).step_by(25) {
        let mut world = world(1);
        let kept = writes(&world, 0);
        world.kill(0);
        world.run_until(500, "it is replaced", |world| world.leads(3));
        world.run_for(100);
        (world.members[3].data.is_persistent, world.members[3].settings.node_timeout_ms) = (false, 15_000);
        restart(&mut world, &[3]);
        world.run_for(2500 + phase);
        world.start(0);
        world.run_for(1000);
        serves(&mut world, 0, &kept);
    }
}

#[test]
fn an_empty_primary_waits_longer_for_a_replica_that_loads() {
    let mut world = world(1);
    let kept = writes(&world, 3);
    (world.members[0].data.is_persistent, world.members[3].applies_routing) = (false, false);
    restart(&mut world, &[0, 3]);
    world.run_while(6 * NODE_TIMEOUT, "it serves nobody", |world| !world.is_ok(0));
    world.members[3].applies_routing = true;
    restart(&mut world, &[3]);
    serves(&mut world, 3, &kept);
}

#[test]
fn a_replica_that_reaches_too_few_voters_leaves_the_shard_to_its_sibling() {
    for (apart, sibling, comes_back) in [(3, 6, false), (6, 3, false), (3, 6, true), (6, 3, true)] {
        let mut world = world(2);
        world.cut(&[apart], if comes_back { &[1, 2] } else { &[1] });
        world.run_for(2 * NODE_TIMEOUT);
        [3, 6].into_iter().for_each(|index| world.stream(index));
        let kept = writes(&world, sibling);
        world.members[0].data.is_persistent = false;
        match comes_back {
            true => restart(&mut world, &[0]),
            false => world.kill(0),
        }
        serves(&mut world, sibling, &kept);
    }
}

#[test]
fn a_former_primary_that_waits_for_its_full_sync_replaces_a_successor_that_stays_away() {
    let mut world = world(1);
    world.kill(0);
    world.run_until(500, "it is replaced", |world| world.leads(3));
    world.start(0);
    world.members[0].data.is_stopped = true;
    world.with_node(0, |cluster, now| cluster.handle_stored_at(now - 500));
    world.run_for(1000);
    world.kill(3);
    world.run_while(9 * NODE_TIMEOUT, "it waits", |world| !world.leads(0));
    world.run_until(3 * NODE_TIMEOUT, "it takes over", |world| world.leads(0));
}

#[test]
fn a_sick_primary_whose_successor_finds_no_majority_lets_its_clients_go_on() {
    let mut world = world(1);
    [0, 1].into_iter().for_each(|voter| world.members[voter].disk.hangs_at = Some("vars"));
    world.members[0].data.is_sick = true;
    world.run_until(1000, "it holds its writes", |world| world.members[0].data.is_paused());
    world.run_until(30_000, "the pause ends", |world| !world.members[0].data.is_paused());
    assert!(world.leads(0));
}

#[test]
fn health_decides_between_equal_copies() {
    for (sick, sound, crashes) in [(3, 6, true), (6, 3, true), (3, 6, false), (6, 3, false)] {
        let mut world = world(2);
        world.members[sick].data.is_sick = true;
        world.run_for(100);
        [3, 6].into_iter().for_each(|index| world.stream(index));
        let kept = writes(&world, sound);
        match crashes {
            true => world.kill(0),
            false => assert!(world.with_node(0, |cluster, now| cluster.hand_over(now))),
        }
        serves(&mut world, sound, &kept);
    }
}

#[test]
fn a_hand_over_prefers_a_replica_with_its_indexes_and_waits_for_none() {
    for (lacking, successors) in [(&[3][..], &[6][..]), (&[6], &[3]), (&[3, 6], &[3, 6])] {
        let mut world = world(2);
        lacking.iter().for_each(|&index| world.members[index].data.lacks_indexes = true);
        world.run_for(100);
        [3, 6].into_iter().for_each(|index| world.stream(index));
        assert!(world.with_node(0, |cluster, now| cluster.hand_over(now)));
        world.run_until(2000, "it takes over", |world| successors.iter().any(|&index| world.leads(index)));
    }
}

#[test]
fn a_replica_that_has_just_lost_a_voter_keeps_no_vote_from_its_sibling() {
    for (apart, sibling) in [(3, 6), (6, 3)] {
        let mut world = world(2);
        world.cut(&[apart], &[1]);
        [3, 6].into_iter().for_each(|index| world.stream(index));
        let kept = writes(&world, sibling);
        world.kill(0);
        serves(&mut world, sibling, &kept);
        assert!(!world.members[apart].log.contains("Starting a failover election"), "{}", world.describe());
    }
}

#[test]
fn a_better_copy_that_is_cut_off_from_the_voters_costs_no_second_node_timeout() {
    let mut world = world(2);
    let patient = Settings { node_timeout_ms: 10 * NODE_TIMEOUT, ..world.node(6).settings().clone() };
    world.with_node(6, |cluster, now| cluster.set_settings(patient, now));
    world.members[6].data.lags = true;
    world.cut(&[3], &[1]);
    world.run_for(500);
    world.freeze(0);
    world.run_until(4 * NODE_TIMEOUT, "the sibling takes over", |world| world.leads(6));
}

#[test]
fn a_replica_that_never_stands_holds_up_only_an_empty_or_a_cautious_primary() {
    for (loaded, allows_stale_failover, waits) in [(1, true, false), (0, true, true), (1, false, true)] {
        let mut world = world(1);
        let settings = Settings { no_failover: true, ..world.node(3).settings().clone() };
        world.with_node(3, |cluster, now| cluster.set_settings(settings, now));
        world.members[0].settings.allows_stale_failover = allows_stale_failover;
        world.members[0].data.truncate(loaded);
        restart(&mut world, &[0]);
        world.run_for(2 * NODE_TIMEOUT);
        assert_eq!(world.is_ok(0), !waits, "{}", world.describe());
        assert_eq!(world.members[0].log.contains("serves older data than its replica"), !waits);
    }
}

#[test]
fn a_primary_that_came_back_waits_for_a_replica_that_is_being_restarted() {
    let mut world = world(1);
    let kept = writes(&world, 3);
    world.with_node(3, |cluster, now| cluster.handle_stopping(now));
    world.members[0].data.truncate(1);
    restart(&mut world, &[0]);
    world.run_while(2 * NODE_TIMEOUT, "it waits", |world| !world.is_ok(0));
    restart(&mut world, &[3]);
    serves(&mut world, 3, &kept);
}

#[test]
fn a_primary_trusts_its_aof_after_a_restart_only_if_its_disk_is_sound() {
    for (was_sick, is_sick) in [(false, false), (true, false), (false, true)] {
        let mut world = world(1);
        world.kill(3);
        world.members[0].settings.aof_outlasts = Some("boot-1".to_owned());
        world.members[0].settings.node_timeout_ms = 15_000;
        let settings = world.members[0].settings.clone();
        world.with_node(0, |cluster, now| cluster.set_settings(settings, now));
        world.members[0].data.is_sick = was_sick;
        world.run_for(100);
        restart(&mut world, &[0]);
        world.members[0].data.is_sick = is_sick;
        world.run_for(3000);
        assert_eq!(world.is_ok(0), !was_sick && !is_sick, "{}", world.describe());
    }
}

#[test]
fn a_replica_takes_over_at_once_although_the_crash_resets_one_of_its_links() {
    for maker in [0, 3] {
        let mut world = world(1);
        let is_reset = |&(wire, end): &(usize, usize)| {
            let ends = world.network.wires[wire].ends;
            ends[0].0 == maker && ends[1 - end].0 == 0
        };
        let link = *world.members[3].links.iter().find(|(_, place)| is_reset(place)).unwrap().0;
        world.kill(0);
        world.with_node(3, |cluster, now| cluster.handle_link_closed(now, link, LinkEnd::Broken));
        world.run_until(NODE_TIMEOUT / 2, "it takes over", |world| world.leads(3));
    }
}

#[test]
fn all_nodes_know_a_new_replica_as_soon_as_it_has_the_data() {
    let mut world = World::new(6);
    world.form(3);
    world.replicate(3, 0);
    world.run_for(50);
    (0..6).for_each(|node| assert_eq!(world.line(node, &world.id(3)).unwrap()[3], world.id(0)));
}

#[test]
fn an_open_link_that_brings_nothing_costs_no_second_node_timeout() {
    let mut world = world(1);
    (world.members[3].data.is_stopped, world.members[3].data.stays_linked) = (true, true);
    world.run_for(500);
    world.kill(0);
    world.run_until(NODE_TIMEOUT + 500, "it takes over", |world| world.leads(3));
}

fn break_link(world: &mut World, from: usize, to: usize) {
    let is_it = |&wire: &usize| world.network.wires[wire].ends.map(|(member, ..)| member) == [from, to];
    Vec::from_iter((0..world.network.wires.len()).filter(is_it))
        .into_iter()
        .for_each(|wire| world.break_wire(wire));
}

#[test]
fn a_vote_that_finds_no_link_to_the_candidate_is_sent_again() {
    let mut world = world(1);
    world.kill(0);
    // Each link of a voter to the candidate breaks until it has voted.
    while !world.members[1].log.contains("Failover auth granted") {
        break_link(&mut world, 1, 3);
        world.run_for(1);
    }
    world.run_until(1000, "it is elected", |world| world.leads(3));
    assert_eq!(world.members[3].log.matches("Starting a failover election").count(), 1);
}

#[test]
fn a_failure_from_nodes_conf_ends_with_the_first_answer() {
    let mut world = world(1);
    let primary = world.id(0);
    [0, 3].into_iter().for_each(|index| world.kill(index));
    world.run_until(3 * NODE_TIMEOUT, "it has failed", |world| world.flags(1, &primary) == "master,fail");
    world.run_for(100);
    restart(&mut world, &[1]);
    assert_eq!(world.flags(1, &primary), "master,fail");
    world.start(0);
    world.run_until(500, "it is up", |world| world.flags(1, &primary) == "master");
}

#[test]
fn a_replica_that_is_promoted_while_a_node_takes_it_for_failed_is_up_with_its_first_answer() {
    let mut world = world(2);
    let replica = world.id(3);
    world.freeze(3);
    world.run_until(3 * NODE_TIMEOUT, "it has failed", |world| world.flags(4, &replica) == "slave,fail");
    world.cut_one_way(&[4], &[3]);
    world.thaw(3);
    world.run_for(500);
    world.with_node(3, |cluster, now| cluster.failover(now, FailoverKind::Force)).expect("it has data");
    world.run_until(NODE_TIMEOUT, "that is known", |world| world.flags(4, &replica) == "master,fail");
    world.heal();
    world.run_until(NODE_TIMEOUT, "it is up", |world| world.flags(4, &replica) == "master");
}

#[test]
fn a_primary_outbids_a_silent_winner_also_after_its_second_start() {
    let mut world = world(1);
    world.members[3].disk.hangs_at = Some("myself,master");
    world.kill(0);
    world.run_until(500, "it is elected", |world| world.leads(3));
    world.freeze(3);
    let won = world.node(3).my_config_epoch();
    world.start(0);
    world.run_for(1000);
    restart(&mut world, &[0]);
    world.run_until(6 * NODE_TIMEOUT, "it takes writes", |world| takes_writes(world, 0));
    assert!(world.node(0).my_config_epoch() > won);
}

fn takes_writes(world: &World, index: usize) -> bool {
    world.leads(index) && world.is_ok(index) && !world.node(index).routing_map().holds_writes
}

#[test]
fn a_primary_that_was_cut_off_waits_for_a_slow_winner_and_outbids_a_silent_one() {
    let mut world = world(1);
    world.members[3].disk.hangs_at = Some("myself,master");
    world.cut(&[0], &[1, 2, 3, 4, 5]);
    world.run_until(3 * NODE_TIMEOUT, "it is elected", |world| world.leads(3) && !world.is_ok(0));
    world.heal();
    world.run_while(5 * NODE_TIMEOUT, "writes wait", |world| !takes_writes(world, 0));
    world.freeze(3);
    world.run_until(3 * NODE_TIMEOUT, "it takes writes", |world| takes_writes(world, 0));
    assert!(world.node(0).my_config_epoch() > world.node(3).my_config_epoch());
}

#[test]
fn a_restarted_primary_serves_only_when_a_majority_has_answered() {
    let mut world = world(1);
    (0..6).for_each(|index| world.kill(index));
    world.start(0);
    world.run_while(3 * NODE_TIMEOUT, "it waits", |world| !world.is_ok(0));
    (1..3).for_each(|index| world.start(index));
    world.run_until(6 * NODE_TIMEOUT, "it takes writes", |world| takes_writes(world, 0));
}

#[test]
fn a_winner_holds_writes_until_its_role_is_on_disk() {
    for hangs in [true, false] {
        let mut world = world(1);
        world.members[3].disk.hangs_at = hangs.then_some("myself,master");
        world.kill(0);
        world.run_until(500, "it is elected", |world| world.leads(3));
        world.run_for(100);
        assert_eq!(world.node(3).routing_map().holds_writes, hangs);
    }
}

#[test]
fn a_replica_that_has_missed_the_failover_waits_for_the_new_primary_too() {
    let mut world = world(2);
    world.freeze(6);
    world.kill(0);
    world.run_until(2 * NODE_TIMEOUT, "it is replaced", |world| world.leads(3));
    world.run_for(300);
    let kept = writes(&world, 3);
    world.kill(3);
    world.members[6].settings.replica_validity_factor = 0;
    restart(&mut world, &[6]);
    world.run_while(9 * NODE_TIMEOUT, "it waits", |world| !world.leads(6));
    world.start(3);
    serves(&mut world, 3, &kept);
}

#[test]
fn a_failed_primary_is_up_again_only_if_it_keeps_answering() {
    let mut world = world(1);
    let primary = world.id(0);
    world.kill(3);
    world.freeze(0);
    world.run_until(3 * NODE_TIMEOUT, "it has failed", |world| world.flags(1, &primary) == "master,fail");
    world.run_for(2100);
    world.thaw(0);
    break_link(&mut world, 1, 0);
    world.run_while(800, "it may flap", |world| world.flags(1, &primary) == "master,fail");
    world.run_until(500, "it is up", |world| world.flags(1, &primary) == "master");
}
