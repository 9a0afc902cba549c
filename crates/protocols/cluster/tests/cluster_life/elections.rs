//! Replicas that replace failed primaries.

use crate::world::{NODE_TIMEOUT, World};
use cluster::{FailoverKind, Settings};

/// The time from a crash to a successor that serves: the node timeout, and a little for votes and ticks.
const FAILOVER: u64 = NODE_TIMEOUT + 500;

fn successor(world: &World, of: usize, candidates: &[usize]) -> Option<usize> {
    candidates.iter().copied().find(|&index| index != of && world.leads(index))
}

/// Kills a member of a cluster of three primaries. Returns which of the candidates takes its place, and when.
#[track_caller]
fn replaced(world: &mut World, victim: usize, candidates: &[usize]) -> (usize, u64) {
    world.kill(victim);
    let others: Vec<usize> = (0..world.members.len()).filter(|&index| world.is_up(index)).collect();
    let took = world.run_until(4 * NODE_TIMEOUT, "it is replaced", |world| {
        successor(world, victim, candidates).is_some() && world.all_ok(&others)
    });
    (successor(world, victim, candidates).unwrap(), took)
}

#[test]
fn a_crashed_primary_is_replaced_within_the_node_timeout_and_half_a_second() {
    let mut world = World::with_replicas(3, 1);
    let (id, slots) = (world.id(0), world.slots_of(1, &world.id(0)));
    let (successor, took) = replaced(&mut world, 0, &[3]);
    assert!(took <= FAILOVER, "after {took} ms");
    let new = world.id(successor);
    world.run_until(1000, "all know", |world| (1..6).all(|index| world.slots_of(index, &new) == slots));
    assert_eq!(world.referee.elections(), 1);
    assert_eq!(world.node(3).my_config_epoch(), world.node(3).current_epoch());
    assert_eq!(world.flags(1, &id), "master,fail");
}

#[test]
fn a_primary_that_refuses_the_bus_is_replaced_at_once_unless_it_still_feeds_its_replica() {
    for still_feeds in [false, true] {
        let mut world = World::with_replicas_seeded(1, 3, 1, |_| Settings {
            notices_crashes: true,
            ..Settings::default()
        });
        world.members[3].data.stays_linked = still_feeds;
        let (_, took) = replaced(&mut world, 0, &[3]);
        assert_eq!(took > NODE_TIMEOUT, still_feeds, "after {took} ms");
    }
}

#[test]
fn the_old_primary_follows_its_successor_when_it_returns() {
    let mut world = World::with_replicas(3, 1);
    world.members[0].data.is_persistent = true;
    let shard = world.node(0).my_shard_id();
    replaced(&mut world, 0, &[3]);
    world.start(0);
    let all = [0, 1, 2, 3, 4, 5];
    world.run_until(5000, "all is well", |world| world.agree(&all) && world.all_ok(&all));
    assert_eq!((world.primary_of(0), world.leads(3)), (Some(3), true));
    assert!((0..6).all(|index| (world.node(index).my_shard_id() == shard) == (index % 3 == 0)));
    // Then the successor fails, and the former primary takes over again.
    let (successor, _) = replaced(&mut world, 3, &[0]);
    assert_eq!(successor, 0);
}

#[test]
fn the_replica_with_the_most_data_wins_and_the_others_follow_it() {
    for best in [3, 6, 9] {
        let mut world = World::with_replicas(3, 3);
        let behind: Vec<usize> = [3, 6, 9].into_iter().filter(|&index| index != best).collect();
        world.cut(&behind, &[0]);
        world.run_for(300);
        world.kill(0);
        world.heal();
        let (successor, took) = replaced(&mut world, 0, &[3, 6, 9]);
        assert_eq!(successor, best);
        assert!(took <= FAILOVER, "after {took} ms");
        world.run_until(5000, "its siblings follow", |world| {
            behind.iter().all(|&index| world.primary_of(index) == Some(best))
        });
        assert_eq!(world.referee.elections(), 1);
    }
}

#[test]
fn primaries_that_fail_together_are_all_replaced() {
    for seed in 0..10 {
        let mut world = World::with_replicas_seeded(seed, 7, 1, |_| Settings::default());
        for victim in 0..3 {
            world.kill(victim);
        }
        let others: Vec<usize> = (3..14).collect();
        let took = world.run_until(3 * NODE_TIMEOUT, "all three are replaced", |world| {
            (7..10).all(|index| world.leads(index)) && world.all_ok(&others)
        });
        assert!(took <= NODE_TIMEOUT + 2000, "seed {seed}: after {took} ms");
    }
}

#[test]
fn the_candidates_of_many_shards_take_turns_and_all_win() {
    let mut world =
        World::with_replicas_seeded(0, 13, 1, |_| Settings { notices_crashes: true, ..Settings::default() });
    world.run_for(500);
    (0..6).for_each(|victim| world.kill(victim));
    world.run_until(1000, "all six are replaced", |world| (13..19).all(|index| world.leads(index)));
}

#[test]
fn a_vote_of_an_election_that_is_over_holds_up_no_sibling() {
    let mut world = World::with_replicas(3, 2);
    for leader in [3, 0, 6, 0, 3] {
        world.with_node(leader, |cluster, now| cluster.failover(now, FailoverKind::Coordinated).unwrap());
        world.run_until(500, "the others follow it", |world| world.replicas_of(leader) == 2);
        world.run_for(100);
    }
}

#[test]
fn the_winner_of_an_epoch_does_not_vote_in_it() {
    // Two replicas stand at the same moment. The first winner then is a voter, and the other asks it for a vote, which
    // it must not give. The referee checks that.
    for seed in 0..30 {
        let mut world = World::with_replicas_seeded(seed, 3, 1, |_| Settings::default());
        for candidate in [3, 4] {
            world.with_node(candidate, |cluster, now| cluster.failover(now, FailoverKind::Force).unwrap());
        }
        world.run_for(2 * NODE_TIMEOUT);
        assert!(world.leads(3) || world.leads(4));
    }
}

#[test]
fn nobody_wins_without_the_majority_of_primaries() {
    let mut world = World::with_replicas(3, 1);
    world.kill(0);
    world.kill(1);
    world.run_while(10 * NODE_TIMEOUT, "one of three primaries elects nobody", |world| {
        !world.leads(3) && !world.leads(4)
    });
    world.start(1);
    world.run_until(10 * NODE_TIMEOUT, "two of three do", |world| world.leads(3));
}

#[test]
fn a_replica_that_is_told_not_to_never_stands() {
    let settings = |index| Settings { no_failover: index == 3, ..Settings::default() };
    let mut world = World::with_replicas_seeded(0, 3, 2, settings);
    let (successor, _) = replaced(&mut world, 0, &[3, 6]);
    assert_eq!(successor, 6);
    world.run_until(5000, "it follows", |world| world.primary_of(3) == Some(6));
    world.kill(6);
    world.run_while(10 * NODE_TIMEOUT, "it does not stand alone either", |world| !world.leads(3));
}

#[test]
fn data_that_is_too_old_does_not_lead_unless_any_age_is_allowed() {
    for factor in [1, 0] {
        let settings = |_| Settings {
            replica_validity_factor: factor,
            ping_replica_period_ms: 1000,
            ..Settings::default()
        };
        let mut world = World::with_replicas_seeded(0, 3, 1, settings);
        // The replica loses its primary's stream, but hears the other nodes: nobody finds the primary failed.
        world.cut(&[0], &[3]);
        world.run_for(1000 + 2 * NODE_TIMEOUT + 500);
        world.heal();
        world.members[3].data.is_stopped = true;
        world.run_for(1000);
        world.kill(0);
        world.run_for(10 * NODE_TIMEOUT);
        assert_eq!(world.leads(3), factor == 0, "{}", world.members[3].log);
        assert_eq!(world.members[3].log.contains("Disconnected from master for longer"), factor != 0);
    }
}

#[test]
fn a_candidate_that_is_not_heard_at_first_asks_again() {
    let mut world = World::with_replicas(5, 1);
    world.kill(0);
    world.run_for(NODE_TIMEOUT - 100);
    // Too few votes get through, in both directions.
    world.cut(&[5], &[1, 2, 3]);
    world.run_for(1200);
    assert!(!world.leads(5));
    world.heal();
    let took = world.run_until(2 * NODE_TIMEOUT, "it wins in the same epoch", |world| world.leads(5));
    assert!(took <= 2000, "after {took} ms: it did not wait for the next election");
    assert_eq!(world.referee.elections(), 1);
}

#[test]
fn a_partitioned_primary_stops_serving_before_it_is_replaced_and_then_follows() {
    let mut world = World::with_replicas(3, 1);
    world.cut(&[0], &[1, 2, 3, 4, 5]);
    world.run_until(3 * NODE_TIMEOUT, "the majority replaces it", |world| world.leads(3));
    assert!(world.leads(0), "nobody can tell it");
    world.run_until(NODE_TIMEOUT, "it does not serve", |world| !world.is_ok(0));
    world.heal();
    let all = [0, 1, 2, 3, 4, 5];
    world.run_until(10_000, "all is well", |world| world.agree(&all) && world.all_ok(&all));
    assert_eq!(world.primary_of(0), Some(3));
}

#[test]
fn an_epoch_that_was_asked_for_is_not_asked_for_again_after_a_power_cut() {
    // After a restart a replica does not know how old its data is.
    let settings = |_| Settings { replica_validity_factor: 0, ..Settings::default() };
    let mut world = World::with_replicas_seeded(0, 3, 1, settings);
    world.members[3].data.is_persistent = true;
    world.kill(0);
    // The replica can ask for votes, but none arrives.
    world.run_for(NODE_TIMEOUT - 100);
    world.cut_one_way(&[1, 2], &[3]);
    world.run_for(1000);
    let asked = world.node(3).current_epoch();
    assert!(asked > 3, "{}", world.members[3].log);
    // Nodes that have only heard of the epoch keep it, too. Otherwise they would draw it a second time.
    let heard = world.node(4).current_epoch();
    assert!(heard > 3);
    for (index, epoch) in [(3, asked), (4, heard)] {
        world.cut_power(index, true);
        world.start(index);
        assert!(world.node(index).current_epoch() >= epoch, "{index}");
    }
    world.heal();
    world.run_until(20 * NODE_TIMEOUT, "it wins a later one", |world| world.leads(3));
    assert!(world.node(3).my_config_epoch() > asked);
}

#[test]
fn a_replica_of_a_replica_moves_up() {
    let mut world = World::with_replicas(3, 2);
    let all: Vec<usize> = (0..9).collect();
    // An operator moves away the last slots of the primary, and its replicas follow the slots.
    let (giver, taker) = (world.id(0), world.id(1));
    let slots = crate::world::share(0, 3);
    for (at, &slot) in slots.iter().enumerate() {
        world.with_node(1, |cluster, now| {
            cluster.set_slot_importing(now, slot, giver.as_bytes()).unwrap();
            cluster.set_slot_owner(now, slot, taker.as_bytes(), 0).unwrap();
        });
        if at == 100 {
            world.run_for(1000);
            assert_eq!(world.primary_of(3), Some(0), "it has slots left");
        }
    }
    world.run_until(10_000, "all follow the new owner", |world| {
        [0, 3, 6].iter().all(|&index| world.primary_of(index) == Some(1)) && world.agree(&all)
    });
    assert!(world.all_ok(&all));
}
