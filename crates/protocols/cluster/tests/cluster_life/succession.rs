//! Primaries that want to be replaced, because they are about to stop or came back without data.

use crate::world::{NODE_TIMEOUT, World};
use cluster::{ClusterError, FailoverKind, Settings};

/// Restarts a primary at once without its data, so that no node finds it failed.
fn comes_back_empty(world: &mut World, index: usize) {
    world.run_for(2000);
    world.kill(index);
    world.run_for(300);
    world.start(index);
}

#[test]
fn an_empty_primary_makes_way_for_a_replica_that_has_the_data() {
    // Each side alone is enough. The other may run Redis.
    for (primary_is_redis, replicas_are) in [(false, true), (true, false), (false, false)] {
        let mut world = World::with_replicas(3, 2);
        world.members[0].is_redis = primary_is_redis;
        for replica in [3, 6] {
            world.members[replica].data.is_trusting = replicas_are;
        }
        comes_back_empty(&mut world, 0);
        let written = world.referee.acknowledged.iter().filter(|&(_, &by)| by == 0).count();
        world.run_until(NODE_TIMEOUT, "a replica takes over", |world| world.leads(3) || world.leads(6));
        let successor = if world.leads(3) { 3 } else { 6 };
        world.run_until(2 * NODE_TIMEOUT, "the others follow", |world| {
            world.replicas_of(successor) == 2 && world.all_ok(&[0, 1, 2, 3, 6])
        });
        let kept = world.members[successor].data.writes();
        let lost = world.referee.acknowledged.iter().filter(|&(write, &by)| by == 0 && !kept.contains(write));
        assert!(lost.count() <= 1, "of {written} writes");
    }
}

#[test]
fn the_data_may_be_of_any_age_where_the_primary_has_none() {
    let mut world = World::with_replicas(3, 1);
    world.members[0].is_redis = true;
    world.run_for(2000);
    // For a long time there is no majority that could elect a replica.
    (0..3).for_each(|index| world.kill(index));
    world.run_for(100 * NODE_TIMEOUT);
    (0..3).for_each(|index| world.start(index));
    let copy = world.members[3].data.writes().to_vec();
    world.run_until(10 * NODE_TIMEOUT, "the replica takes over", |world| world.leads(3));
    assert!(!copy.is_empty() && world.members[3].data.writes().starts_with(&copy));
}

#[test]
fn an_empty_primary_whose_clock_is_set_makes_way_all_the_same() {
    for jump_ms in [-60_000, 60_000] {
        let mut world = World::with_replicas(3, 1);
        world.members[3].data.is_trusting = true;
        comes_back_empty(&mut world, 0);
        world.members[0].skew_ms = jump_ms;
        world.run_until(NODE_TIMEOUT, "the replica takes over", |world| world.leads(3));
    }
}

#[test]
fn an_empty_primary_makes_way_for_the_one_that_it_had_replaced() {
    // The nodes.conf of the primary names no replica, because the former primary was cut off until now.
    let mut world = World::with_replicas(3, 1);
    world.run_for(2000);
    world.cut(&[0], &[1, 2, 3, 4, 5]);
    world.run_until(20_000, "the replica is elected", |world| world.leads(3));
    world.kill(3);
    let copy = world.members[0].data.writes().to_vec();
    world.heal();
    world.start(3);
    world.run_until(20_000, "the former primary is back", |world| {
        world.leads(0) && world.all_ok(&[0, 1, 2, 3])
    });
    assert!(!copy.is_empty() && world.members[0].data.writes().starts_with(&copy));
}

#[test]
fn two_that_are_like_redis_lose_everything() {
    // Without the rules the data is lost. This shows that the simulation can find that.
    let mut world = World::with_replicas(3, 1);
    world.members[0].is_redis = true;
    world.members[3].data.is_trusting = true;
    comes_back_empty(&mut world, 0);
    world.run_for(5000);
    assert!(world.leads(0) && world.members[3].data.writes().iter().all(|&write| write > 100));
}

#[test]
fn an_empty_primary_serves_when_no_replica_has_anything_or_is_there() {
    for replica_lives in [true, false] {
        let mut world = World::with_replicas(3, 1);
        world.kill(3);
        if replica_lives {
            world.members[3].data.is_stopped = true;
            world.run_for(50);
            world.start(3);
        }
        world.kill(0);
        world.run_for(100);
        world.start(0);
        let took = world.run_until(3 * NODE_TIMEOUT, "it serves", |world| world.is_ok(0));
        assert!(world.leads(0), "after {took} ms");
    }
}

#[test]
fn an_operator_may_have_an_empty_primary_serve() {
    let mut world = World::with_replicas(3, 1);
    comes_back_empty(&mut world, 0);
    world.cut(&[3], &[1, 2]);
    world.with_node(0, |cluster, now| cluster.failover(now, FailoverKind::TakeOver).unwrap());
    world.run_until(2 * NODE_TIMEOUT, "it serves", |world| world.leads(0) && world.is_ok(0));
}

#[test]
fn a_primary_that_stops_is_replaced_first_and_no_write_is_lost() {
    let mut world = World::with_replicas(3, 2);
    world.run_for(1000);
    assert!(world.with_node(0, |cluster, now| cluster.hand_over(now)));
    let took = world.run_until(1000, "it has a successor", |world| !world.node(0).leads());
    assert!(took <= 400, "after {took} ms");
    world.run_for(20);
    let successor = if world.leads(3) { 3 } else { 6 };
    world.kill(0);
    world.run_until(1000, "the other replica follows", |world| world.replicas_of(successor) == 1);
    let kept = world.members[successor].data.writes();
    let of_shard = |by: usize| by == 0 || by == successor;
    assert!(world.referee.acknowledged.iter().all(|(write, &by)| !of_shard(by) || kept.contains(write)));

    assert!(!world.with_node(9 - successor, |cluster, now| cluster.hand_over(now)), "a replica just stops");
    world.kill(4);
    world.kill(7);
    world.run_for(2 * NODE_TIMEOUT);
    assert!(!world.with_node(1, |cluster, now| cluster.hand_over(now)), "nobody is there to follow");
}

/// Cuts off a primary. It draws an epoch for a slot that it takes over, and the voters give the same epoch to its
/// replica, which is member `primary + 3`. The cut stays. Returns the slot as well.
fn with_one_epoch_for_two(primary: usize) -> (World, slot::Slot) {
    let mut world = World::with_replicas(3, 1);
    let (giver, replica) = ((primary + 1) % 3, primary + 3);
    let moved = slot::Slot::new(5461 * giver as u16 + 1).unwrap();
    let (from, to) = (world.id(giver), world.id(primary));
    let others: Vec<usize> = (0..6).filter(|&index| index != primary).collect();
    world.cut(&[primary], &others);
    world.with_node(primary, |cluster, now| {
        cluster.set_slot_importing(now, moved, from.as_bytes()).unwrap();
        cluster.set_slot_owner(now, moved, to.as_bytes(), 0).unwrap();
    });
    world.run_until(20_000, "the replica is elected", |world| world.leads(replica));
    assert_eq!(world.node(primary).my_config_epoch(), world.node(replica).my_config_epoch());
    (world, moved)
}

#[test]
fn a_replaced_primary_takes_back_no_slot_while_it_is_cut_off() {
    let mut world = World::with_replicas(3, 1);
    let (given, to) = (slot::Slot::new(1).unwrap(), world.id(1));
    world.cut(&[0], &[1, 2, 3, 4, 5]);
    world.with_node(0, |cluster, now| cluster.set_slot_owner(now, given, to.as_bytes(), 0).unwrap());
    world.run_until(20_000, "the replica is elected", |world| world.leads(3));
    world.run_for(10_000);
    world.heal();
    world.run_until(20_000, "the successor keeps its slots", |world| {
        world.agree(&[0, 1, 2, 3, 4, 5]) && world.primary_of(0) == Some(3)
    });
}

#[test]
fn an_epoch_that_was_drawn_alone_does_not_win_against_the_same_one_by_votes() {
    for (primary, restarts) in (0..3).flat_map(|primary| [(primary, false), (primary, true)]) {
        let (mut world, moved) = with_one_epoch_for_two(primary);
        let replica = primary + 3;
        if restarts {
            world.kill(replica);
            world.start(replica);
        }
        world.heal();
        let of_all = [0, 1, 2, 3, 4, 5];
        world.run_until(20_000, "all agree", |world| world.agree(&of_all) && world.all_ok(&of_all));
        // The slot that was moved to the member stays there, as the operator wanted.
        assert!(world.leads(replica), "{}", world.describe());
        let mine = &world.node(primary).routing_map().mine;
        assert_eq!(mine.iter().collect::<Vec<_>>(), [moved], "{}", world.describe());
    }
}

#[test]
fn nor_while_the_elected_one_is_down() {
    for primary in 0..3 {
        let (mut world, moved) = with_one_epoch_for_two(primary);
        let replica = primary + 3;
        world.run_for(500);
        world.kill(replica);
        world.heal();
        world.run_for(3 * NODE_TIMEOUT);
        let mine = &world.node(primary).routing_map().mine;
        assert_eq!(mine.iter().collect::<Vec<_>>(), [moved], "{}", world.describe());
        world.start(replica);
        world
            .run_until(20_000, "all agree", |world| world.agree(&[0, 1, 2, 3, 4, 5]) && world.leads(replica));
    }
}

/// Tells every member to stop. Each does when it has a successor or need not wait for one.
fn stop_all(world: &mut World, members: &[usize]) {
    for &index in members {
        if !world.with_node(index, |cluster, now| cluster.hand_over(now)) {
            world.kill(index);
        }
    }
    world.run_until(1000, "nobody waits", |world| {
        members.iter().all(|&index| !world.is_up(index) || !world.node(index).awaits_successor())
    });
}

#[test]
fn a_cluster_that_stops_as_a_whole_waits_for_nobody() {
    for order in [[0, 1, 2, 3, 4, 5], [3, 0, 4, 1, 5, 2], [5, 4, 3, 2, 1, 0]] {
        stop_all(&mut World::with_replicas(3, 1), &order);
    }
}

#[test]
fn a_replica_that_refuses_is_not_waited_for_and_another_is_asked() {
    let mut world = World::with_replicas(3, 2);
    let refuse = |world: &mut World, index: usize| {
        let (ip, port) = (world.members[index].ip.clone(), world.members[index].settings.client_port);
        world.with_node(0, |cluster, now| cluster.handle_failover_refused(now, &ip, port));
    };
    // No request reaches these replicas, so the refusals come from the test.
    world.cut_one_way(&[0], &[3, 6]);
    assert!(world.with_node(0, |cluster, now| cluster.hand_over(now)));
    refuse(&mut world, 3);
    assert!(world.node(0).awaits_successor(), "there is another");
    refuse(&mut world, 6);
    world.run_until(1000, "nobody is left", |world| !world.node(0).awaits_successor());
    assert!(world.leads(0));
}

#[test]
fn a_primary_that_is_told_not_to_fail_over_asks_nobody() {
    let mut world = World::with_replicas(3, 1);
    let settings = Settings { no_failover: true, ..world.node(0).settings().clone() };
    world.with_node(0, |cluster, now| cluster.set_settings(settings, now));
    assert!(!world.with_node(0, |cluster, now| cluster.hand_over(now)));
}

#[test]
fn a_replica_that_stops_is_never_promoted_unless_it_stays() {
    let mut world = World::with_replicas(3, 1);
    world.with_node(3, |cluster, now| cluster.failover(now, FailoverKind::Coordinated).unwrap());
    world.with_node(3, |cluster, now| cluster.handle_stopping(now));
    for kind in [FailoverKind::Coordinated, FailoverKind::Force, FailoverKind::TakeOver] {
        let answer = world.with_node(3, |cluster, now| cluster.failover(now, kind));
        assert_eq!(answer, Err(ClusterError::FailoverWhileStopping));
    }
    world.run_while(100, "it follows", |world| !world.leads(3));
    assert!(!world.with_node(0, |cluster, now| cluster.hand_over(now)), "the primary knows");
    world.kill(0);
    world.run_while(4 * NODE_TIMEOUT, "it is not elected", |world| !world.leads(3));
    world.with_node(3, |cluster, now| cluster.stay(now));
    world.run_until(12 * NODE_TIMEOUT, "it is elected", |world| world.leads(3));
}

#[test]
fn a_primary_does_not_wait_for_an_election_without_voters() {
    for is_frozen in [false, true] {
        let mut world = World::with_replicas(3, 1);
        world.run_for(NODE_TIMEOUT);
        for voter in [1, 2] {
            match is_frozen {
                true => world.freeze(voter),
                false => world.kill(voter),
            }
        }
        world.with_node(0, |cluster, now| cluster.hand_over(now));
        let within_ms = if is_frozen { 2600 } else { 600 };
        world.run_until(within_ms, "it gives up", |world| !world.node(0).awaits_successor());
        assert!(world.leads(0));
    }
}

#[test]
fn no_attempt_begins_in_the_second_half_of_the_timeout() {
    let settings = |_| Settings { node_timeout_ms: 15_000, ..Settings::default() };
    let mut world = World::with_replicas_seeded(0, 3, 1, settings);
    world.run_for(15_000);
    // The primary cannot see that its replica gets no votes.
    world.cut(&[3], &[1, 2]);
    assert!(world.with_node(0, |cluster, now| cluster.hand_over(now)));
    let took = world.run_until(5200, "it gives up", |world| !world.node(0).awaits_successor());
    assert!(took >= 4800 && world.leads(0), "after {took} ms");
}

#[test]
fn a_replica_that_has_stopped_first_leaves_its_primary_time_to_start() {
    let settings = |_| Settings { replica_validity_factor: 0, ..Settings::default() };
    for comes_back in [true, false] {
        let mut world = World::with_replicas_seeded(0, 3, 1, settings);
        world.run_for(1000);
        for index in [3, 0] {
            world.members[index].data.is_persistent = true;
            world.with_node(index, |cluster, now| cluster.hand_over(now));
            world.run_for(500);
            world.kill(index);
        }
        let acknowledged = world.members[0].data.writes().to_vec();
        assert!(acknowledged.len() > world.members[3].data.writes().len());
        world.start(3);
        world.run_while(9 * NODE_TIMEOUT, "the replica waits", |world| !world.leads(3));
        if comes_back {
            world.start(0);
            world.run_until(4 * NODE_TIMEOUT, "it is copied", |world| world.is_copied(0, 3));
            assert!(world.members[3].data.writes().starts_with(&acknowledged));
        } else {
            world.run_until(3 * NODE_TIMEOUT, "the replica gives up", |world| world.leads(3));
        }
    }
}
