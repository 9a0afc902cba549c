//! Sync commit: the record of a shard through failovers, restarts and the requests of operators. `sync_shell.rs` checks all
//! the time that no committed write is lost.

mod majority;
mod moves;

use crate::world::{NODE_TIMEOUT, World};
use cluster::{Cluster, ClusterError, FailoverKind, Settings, SyncStatus};

const LEASE: u64 = NODE_TIMEOUT / 2;

fn settings(sync_commit: bool) -> Settings {
    Settings { sync_commit, sync_commit_lease_ms: LEASE, ..Settings::default() }
}

/// Returns three shards in the mode. Member 0 has the replicas 3, 6 and so on.
fn in_sync(each: usize) -> World {
    let mut world = World::with_replicas_seeded(0, 3, each, |_| settings(true));
    (0..3).for_each(|index| _ = world.await_set(index, 1 + each));
    world
}

impl World {
    fn status(&self, index: usize) -> SyncStatus {
        self.node(index).routing_map().sync.clone()
    }

    fn serves(&self, index: usize) -> bool {
        self.leads(index) && self.is_ok(index) && self.status(index).leads
    }

    /// Runs until a member leads so many copies, with the present primaries as its voters.
    #[track_caller]
    fn await_set(&mut self, leader: usize, copies: usize) -> u64 {
        self.run_until(10 * NODE_TIMEOUT, "the set is complete", |world| {
            let status = world.status(leader);
            let is_voter = |id| {
                (0..world.members.len()).any(|index| world.leads(index) && world.node(index).my_id() == id)
            };
            world.serves(leader)
                && status.members.len() == copies
                && status.voters.len() == 3
                && status.voters.into_iter().all(is_voter)
        })
    }

    fn configure(&mut self, index: usize, change: impl Fn(&mut Settings)) {
        change(&mut self.members[index].settings);
        let settings = self.members[index].settings.clone();
        self.with_node(index, |cluster, now| cluster.set_settings(settings, now));
    }

    /// Makes a request, and waits for its answer.
    fn request(
        &mut self,
        index: usize,
        ask: impl FnOnce(&mut Cluster, u64) -> Result<(), ClusterError>,
    ) -> Result<(), ClusterError> {
        self.with_node(index, ask)?;
        while self.node(index).has_sync_request() {
            self.run_for(20);
            if let Some(answer) = self.with_node(index, |cluster, _| cluster.take_sync_answer()) {
                return answer;
            }
        }
        Ok(())
    }

    #[track_caller]
    fn assert_waits(&self, index: usize, words: &str) {
        let why = self.status(index).waits_for.unwrap_or_default();
        assert!(why.contains(words), "{why:?}\n{}", self.describe());
    }
}

#[test]
fn without_the_directive_nothing_is_sent_or_stored() {
    let world = World::with_replicas(3, 1);
    for index in 0..6 {
        assert_eq!(world.status(index), SyncStatus::default());
        assert!(!String::from_utf8_lossy(world.members[index].disk.text()).contains(" sync"));
    }
}

#[test]
fn a_member_replaces_a_dead_primary_and_becomes_a_voter() {
    let mut world = in_sync(2);
    world.kill(0);
    world.run_until(2 * NODE_TIMEOUT, "a replica takes over", |world| world.serves(3) || world.serves(6));
    let successor = if world.serves(3) { 3 } else { 6 };
    world.await_set(successor, 2);
    // The next failover needs the new voter.
    world.await_set(1, 3);
    world.kill(1);
    world.run_until(2 * NODE_TIMEOUT, "a replica takes over", |world| world.serves(4) || world.serves(7));
    world.start(0);
    world.await_set(successor, 3);
}

#[test]
fn no_sibling_overtakes_a_successor_that_waits_for_the_lease() {
    for (shards, restart_ms) in [(1, 100), (1, 5_000), (3, 100), (3, 5_000), (3, 10_000)] {
        let long = Settings { sync_commit_lease_ms: 7_500, replicas_vote: Some(true), ..settings(true) };
        let mut world = World::with_replicas_seeded(0, shards, 2, |_| long.clone());
        world.run_until(10 * NODE_TIMEOUT, "three copies and voters", |world| {
            world.status(0).members.len() == 3 && world.status(0).voters.len() == 3
        });
        world.kill(0);
        world.run_for(restart_ms);
        world.start(0);
        world.run_for(16_000 - restart_ms);
        let won: usize = world.members.iter().map(|member| member.log.matches("election won").count()).sum();
        assert_eq!(won, 1, "{shards} shards, {restart_ms} ms\n{}", world.describe());
        assert!(world.serves(shards) || world.serves(2 * shards));
    }
}

#[test]
fn a_primary_that_is_cut_off_cannot_drop_its_replica() {
    let mut world = in_sync(1);
    world.cut(&[0], &[1, 2, 3, 4, 5]);
    world.await_set(3, 1);
    assert_eq!(world.status(0).members.len(), 2);
    world.assert_waits(0, "voters");
    world.heal();
    world.await_set(3, 2);
}

#[test]
fn a_dropped_replica_does_not_take_over_until_an_operator_accepts_the_loss() {
    let mut world = in_sync(1);
    world.cut(&[3], &[0, 1, 2, 4, 5]);
    assert!(world.await_set(0, 1) < NODE_TIMEOUT);
    world.run_for(200);
    world.kill(0);
    world.heal();
    world.run_while(5 * NODE_TIMEOUT, "the shard is down", |world| !world.leads(3));
    world.assert_waits(3, "ACCEPT-LOSS");
    for kind in [FailoverKind::Force, FailoverKind::TakeOver] {
        assert_eq!(
            world.request(3, |cluster, now| cluster.failover(now, kind)),
            Err(ClusterError::FailoverOfOutsider)
        );
    }
    world.referee.committed.clear();
    assert_eq!(world.request(3, Cluster::accept_loss), Ok(()));
    world.start(0);
    world.await_set(3, 2);
    for index in [0, 3] {
        assert!(matches!(world.request(index, Cluster::accept_loss), Err(ClusterError::NoLossToAccept(_))));
    }
}

#[test]
fn a_primary_that_restarts_leads_again_only_with_its_data() {
    for keeps_data in [true, false] {
        let mut world = in_sync(1);
        let term = world.status(0).term;
        world.members[0].data.is_persistent = keeps_data;
        world.cut_power(0, true);
        world.start(0);
        assert!(world.status(0).is_on && !world.status(0).leads);
        let leader = if keeps_data { 0 } else { 3 };
        world.await_set(leader, 2);
        assert!(world.status(leader).term > term);
    }
}

#[test]
fn when_all_copies_are_lost_the_primary_waits_for_an_operator() {
    let mut world = in_sync(1);
    [0, 3].into_iter().for_each(|index| world.kill(index));
    [0, 3].into_iter().for_each(|index| world.start(index));
    world.run_while(3 * NODE_TIMEOUT, "the shard is down", |world| !world.is_ok(0) && !world.leads(3));
    world.assert_waits(0, "ACCEPT-LOSS");
    world.referee.committed.clear();
    assert_eq!(world.request(0, Cluster::accept_loss), Ok(()));
    world.await_set(0, 2);
}

#[test]
fn a_manual_failover_keeps_both_members_and_waits_for_no_lease() {
    let mut world = in_sync(1);
    world.with_node(3, |cluster, now| cluster.failover(now, FailoverKind::Coordinated)).unwrap();
    world.run_until(LEASE / 2, "the replica takes over", |world| {
        assert!(world.is_ok(0) && world.is_ok(3), "clients are never refused");
        world.serves(3) && world.primary_of(0) == Some(3)
    });
    world.run_while(NODE_TIMEOUT, "both stay", |world| world.status(3).members.len() == 2);
}

#[test]
fn a_forced_failover_waits_for_the_lease_even_after_a_restart() {
    for (kind, restarts) in
        [(FailoverKind::Force, false), (FailoverKind::TakeOver, false), (FailoverKind::TakeOver, true)]
    {
        let mut world = in_sync(1);
        world.cut(&[0], &[1, 2, 3, 4, 5]);
        if restarts {
            world.members[3].data.is_persistent = true;
            world.members[3].settings.sync_commit_lease_ms = 0;
            world.kill(3);
            world.start(3);
            world.run_for(200);
        }
        world.with_node(3, |cluster, now| cluster.failover(now, kind)).unwrap();
        let took = world.run_until(NODE_TIMEOUT, "the replica takes over", |world| world.status(3).leads);
        assert!(took >= LEASE - 200, "{took}");
    }
}

#[test]
fn a_takeover_needs_the_voters() {
    let mut world = in_sync(1);
    world.cut(&[3], &[0, 1, 2]);
    let answer = world.request(3, |cluster, now| cluster.failover(now, FailoverKind::TakeOver));
    assert_eq!(answer, Err(ClusterError::RecordNotChanged));
    world.heal();
    world.await_set(0, 2);
}

#[test]
fn the_minimum_keeps_a_dead_replica_in_the_set() {
    let mut world = in_sync(1);
    world.configure(0, |settings| settings.min_sync_replicas = 1);
    assert!(!world.status(0).lacks_replicas);
    let other = world.id(1);
    let answer = world.request(3, |cluster, now| cluster.replicate(now, other.as_bytes(), false).map(drop));
    assert_eq!(answer, Err(ClusterError::MemberNotDropped));
    world.kill(3);
    world.run_for(2 * NODE_TIMEOUT);
    assert!(world.status(0).lacks_replicas && world.status(0).members.len() == 2);
    world.assert_waits(0, "min-sync-replicas is 1");
    world.start(3);
    world.run_until(2 * NODE_TIMEOUT, "the new copy is in", |world| {
        !world.status(0).lacks_replicas && world.status(3).is_member
    });
    assert_eq!(world.status(0).members.len(), 2);
}

#[test]
fn a_member_is_dropped_before_it_stops_or_goes_to_another_shard() {
    let mut world = in_sync(2);
    let other = world.id(1);
    assert_eq!(
        world.request(3, |cluster, now| cluster.replicate(now, other.as_bytes(), false).map(drop)),
        Ok(())
    );
    assert_eq!((world.status(0).members.len(), world.primary_of(3)), (2, Some(1)));
    world.await_set(1, 4);
    world.with_node(6, |cluster, now| cluster.hand_over(now));
    assert!(world.node(6).awaits_drop());
    world.run_until(LEASE / 2, "it may stop", |world| !world.node(6).awaits_drop());
    assert_eq!(world.status(0).members.len(), 1);
}

#[test]
fn a_member_that_stops_stays_in_the_set_until_a_client_needs_it() {
    let mut world = in_sync(1);
    world.members[0].data.sync.is_idle = true;
    world.with_node(3, |cluster, now| cluster.hand_over(now));
    world.run_until(LEASE, "it may stop", |world| !world.node(3).awaits_drop());
    world.kill(3);
    world.run_for(100);
    assert_eq!(world.status(0).members.len(), 2);
    world.members[0].data.sync.is_idle = false;
    world.run_until(200, "it is dropped", |world| world.status(0).members.len() == 1);
}

#[test]
fn a_member_that_has_crashed_leaves_the_set_as_soon_as_a_client_needs_it() {
    // The clients, the minimum, whether the links are closed, and how many copies are left.
    for (is_idle, min_sync_replicas, crashes, left) in
        [(false, 0, true, 1), (true, 0, true, 2), (false, 1, true, 2), (false, 0, false, 2)]
    {
        let noticing = Settings { notices_crashes: true, min_sync_replicas, ..settings(true) };
        let mut world = World::with_replicas_seeded(0, 3, 1, |_| noticing.clone());
        world.await_set(0, 2);
        world.members[0].data.sync.is_idle = is_idle;
        world.run_for(100);
        match crashes {
            true => world.kill(3),
            false => world.freeze(3),
        }
        world.run_for(LEASE / 2);
        assert_eq!(world.status(0).members.len(), left, "{is_idle}, {min_sync_replicas}, {crashes}");
        if left == 1 {
            world.start(3);
            world.await_set(0, 2);
        }
    }
}

#[test]
fn a_member_that_has_stopped_holds_up_neither_a_hand_over_nor_the_clients_of_a_successor() {
    for crashes in [false, true] {
        let mut world = in_sync(2);
        world.members[0].data.sync.is_idle = true;
        let stopped = world.node(6).my_id();
        world.with_node(6, |cluster, now| cluster.hand_over(now));
        world.run_for(100);
        world.kill(6);
        match crashes {
            true => world.kill(0),
            false => assert!(world.with_node(0, |cluster, now| cluster.hand_over(now))),
        }
        world.run_until(if crashes { 4 * NODE_TIMEOUT } else { LEASE / 2 }, "it leads", |world| {
            world.serves(3)
        });
        world.run_for(200);
        assert!(world.status(3).members.iter().all(|member| member.node != stopped));
    }
}

#[test]
fn an_idle_leader_that_hands_over_stays_in_the_set_however_slowly_it_saves_its_role() {
    let mut world = in_sync(1);
    [0, 3].into_iter().for_each(|index| world.members[index].data.sync.is_idle = true);
    world.members[0].disk.hangs_at = Some("myself,slave");
    assert!(world.with_node(0, |cluster, now| cluster.hand_over(now)));
    world.run_until(LEASE, "it leads", |world| world.serves(3));
    world.run_for(200);
    world.members[0].disk.hangs_at = None;
    world.with_node(0, |cluster, now| cluster.handle_saved(now, cluster.save_version()));
    world.run_while(400, "it is a member", |world| world.status(3).members.len() == 2);
}

#[test]
fn a_leader_that_stops_keeps_its_last_replica_in_the_set() {
    let mut world = in_sync(1);
    world.freeze(3);
    world.with_node(0, |cluster, now| cluster.hand_over(now));
    world.run_while(2 * NODE_TIMEOUT, "it is a member", |world| world.status(0).members.len() == 2);
    world.with_node(0, |cluster, now| cluster.stay(now));
    world.await_set(0, 1);
}

#[test]
fn the_only_primary_stops_when_its_successor_no_longer_needs_its_vote() {
    let mut world = World::with_replicas_seeded(0, 1, 1, |_| settings(true));
    world.run_until(NODE_TIMEOUT, "the replica joins", |world| world.status(0).members.len() == 2);
    assert!(world.with_node(0, |cluster, now| cluster.hand_over(now)));
    world.run_until(LEASE, "it may stop", |world| !world.leads(0) && !world.node(0).awaits_drop());
    assert_eq!(world.status(1).voters, [world.node(1).my_id()]);
    assert_eq!(world.status(1).members.len(), 1);
}

#[test]
fn a_member_migrates_to_a_primary_without_replicas() {
    let mut world = in_sync(2);
    [4, 7].into_iter().for_each(|index| world.kill(index));
    world.await_set(1, 1);
    world.await_set(1, 2);
    assert_eq!(world.status(0).members.len() + world.status(2).members.len(), 5);
}

#[test]
fn the_mode_is_turned_on_and_off_while_the_shard_serves() {
    let mut world = World::with_replicas_seeded(0, 3, 1, |_| settings(false));
    for _ in 0..2 {
        world.configure(0, |settings| settings.sync_commit = true);
        world.run_while(NODE_TIMEOUT, "the shard serves", |world| world.is_ok(0));
        assert!(world.status(3).is_member && !world.status(1).is_on);
        assert_eq!(
            world.request(0, |cluster, now| cluster.end_sync(now, false)),
            Err(ClusterError::SyncIsWanted)
        );
        world.configure(0, |settings| settings.sync_commit = false);
        assert_eq!(
            world.request(3, |cluster, now| cluster.end_sync(now, false)),
            Err(ClusterError::SyncOffWithoutLeading)
        );
        assert!(world.status(0).is_on);
        assert_eq!(world.request(0, |cluster, now| cluster.end_sync(now, false)), Ok(()));
        world.run_while(200, "the shard serves", |world| world.is_ok(0));
        assert!(
            [0, 3].iter().all(|&index| world.status(index) == SyncStatus::default()) && world.is_copied(0, 3)
        );
    }
    world.kill(0);
    world.run_until(2 * NODE_TIMEOUT, "a replica takes over as in Redis", |world| world.leads(3));
}

#[test]
fn a_replica_that_has_missed_the_end_hears_of_it() {
    let mut world = in_sync(1);
    world.kill(3);
    world.configure(0, |settings| settings.sync_commit = false);
    assert_eq!(world.request(0, |cluster, now| cluster.end_sync(now, false)), Ok(()));
    world.start(3);
    world.run_until(NODE_TIMEOUT, "it follows", |world| !world.status(3).is_on && world.is_copied(0, 3));
}

#[test]
fn force_ends_the_mode_when_the_voters_are_lost() {
    let mut world = in_sync(1);
    [0, 1, 2].into_iter().for_each(|index| world.kill(index));
    world.configure(3, |settings| settings.sync_commit = false);
    world.run_for(NODE_TIMEOUT);
    assert_eq!(world.request(3, |cluster, now| cluster.end_sync(now, true)), Ok(()));
    assert_eq!(world.request(3, |cluster, now| cluster.failover(now, FailoverKind::TakeOver)), Ok(()));
    world.run_until(100, "it takes over as in Redis", |world| world.leads(3));
}

#[test]
fn the_first_record_waits_for_every_primary_and_replica() {
    for absent in [1, 3] {
        let mut world = World::with_replicas_seeded(0, 3, 1, |_| settings(false));
        let id = world.id(absent);
        world.freeze(absent);
        world.configure(0, |settings| settings.sync_commit = true);
        world.run_while(NODE_TIMEOUT / 2, "the shard serves as before", |world| {
            world.is_ok(0) && !world.status(0).is_on
        });
        world.assert_waits(0, &id);
        world.thaw(absent);
        world.await_set(0, 2);
    }
}

#[test]
fn a_primary_that_dies_while_it_turns_the_mode_on_is_replaced_or_awaited() {
    let mut outcomes = std::collections::BTreeSet::new();
    for ms in [0, 3, 6, 12, 24, 500] {
        let mut world = World::with_replicas_seeded(0, 3, 1, |_| settings(false));
        world.members[0].data.is_persistent = true;
        world.configure(0, |settings| settings.sync_commit = true);
        while !String::from_utf8_lossy(world.members[0].disk.text()).contains(":draft:") {
            world.run_for(1);
        }
        world.run_for(ms);
        world.kill(0);
        world.run_for(3 * NODE_TIMEOUT);
        outcomes.insert((world.leads(3), world.status(3).is_on));
        world.start(0);
        world.run_until(5 * NODE_TIMEOUT, "the shard serves", |world| {
            world.all_ok(&[0, 3]) && world.agree(&[0, 1, 2, 3, 4, 5])
        });
    }
    assert_eq!(outcomes, [(false, true), (true, false), (true, true)].into());
}

#[test]
fn a_node_that_starts_with_the_directive_serves_nothing_without_the_mode() {
    let mut world = World::with_replicas_seeded(0, 3, 1, |_| settings(false));
    world.members[0].data.is_persistent = true;
    world.members[0].settings.sync_commit = true;
    [0, 3].into_iter().for_each(|index| world.kill(index));
    world.start(0);
    world.run_while(3 * NODE_TIMEOUT, "the replica has not agreed", |world| !world.is_ok(0));
    world.start(3);
    world.await_set(0, 2);
}

#[test]
fn every_primary_of_a_large_cluster_knows_the_record_and_nine_are_voters() {
    let mut world = World::with(11, |index| settings(index == 0));
    world.form(11);
    let keeps_it = |world: &World, index: usize| {
        String::from_utf8_lossy(world.members[index].disk.text()).contains(" syncVote1 ")
    };
    world.run_until(NODE_TIMEOUT, "all have it", |world| {
        world.status(0).voters.len() == 9 && (1..11).all(|index| keeps_it(world, index))
    });
}

#[test]
fn random_cuts_and_restarts_lose_nothing_and_every_shard_comes_back() {
    for seed in 0..2 {
        let mut world = World::with_replicas_seeded(seed, 3, 1 + seed as usize % 2, |_| settings(true));
        let count = world.members.len();
        world.members.iter_mut().for_each(|member| member.data.is_persistent = true);
        let mut state = seed + 1;
        let mut below = |bound: usize| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            (state >> 33) as usize % bound
        };
        for _ in 0..40 {
            let (one, other) = (below(count), below(count));
            match below(7) {
                _ if !world.is_up(one) => world.start(one),
                0 => world.cut_power(one, true),
                1 => world.cut(&[one], &(0..count).filter(|&index| index != one).collect::<Vec<_>>()),
                2 => world.cut_one_way(&[one], &[other, below(count)]),
                3 | 4 => {
                    let kind =
                        [FailoverKind::Coordinated, FailoverKind::Force, FailoverKind::TakeOver][below(3)];
                    let _ = world.with_node(one, |cluster, now| {
                        (cluster.take_sync_answer(), cluster.failover(now, kind))
                    });
                }
                _ => world.heal(),
            }
            world.run_for([3, 8, 100, 1200, 3000][below(5)]);
        }
        world.heal();
        for index in 0..count {
            if !world.is_up(index) {
                world.start(index);
            }
        }
        world.run_until(30 * NODE_TIMEOUT, "all are members again", |world| {
            (0..count).all(|index| {
                world.status(index).is_member && world.status(index).waits_for.is_none() && world.is_ok(index)
            }) && (0..count).filter(|&index| world.serves(index)).count() == 3
        });
    }
}
