//! Clusters with fewer than three shards, in which replicas and witnesses vote.

use crate::chaos::{Random, disturb, end_faults, is_well, seeds};
use crate::forming::{joining, lose_disk};
use crate::puppet::header;
use crate::world::{NODE_TIMEOUT, World};
use canary::{Bug, with_bug};
use cluster::codec::{Body, ClaimedRole, Header, Message};
use cluster::{ClusterError, FailoverKind, Settings};
use slot::Slot;

const SOON: u64 = 5 * NODE_TIMEOUT;

/// Returns the members that one of them lists as voters. Other nodes count as `usize::MAX`.
fn voters(world: &World, index: usize) -> Vec<usize> {
    let info = world.node(index).info_text();
    let ids = info.lines().filter_map(|line| line.split_once(":id=")).map(|(_, rest)| &rest[..40]);
    let member = |id| (0..world.members.len()).find(|&it| world.is_up(it) && world.id(it) == id);
    let mut voters: Vec<usize> = ids.map(|id| member(id).unwrap_or(usize::MAX)).collect();
    voters.sort_unstable();
    voters
}

#[track_caller]
fn await_voters(world: &mut World, wanted: &[usize]) {
    let are_listed = |world: &World| wanted.iter().all(|&index| voters(world, index) == wanted);
    world.run_until(4 * SOON, "the voters are listed", |world| are_listed(world) && world.all_ok(wanted));
    world.run_for(500);
}

/// Runs until the very millisecond in which something holds.
#[track_caller]
fn await_moment(world: &mut World, what: &str, holds: impl Fn(&World) -> bool) {
    let end = world.now + SOON;
    while !holds(world) {
        assert!(world.now < end, "{what}: not in time\n{}", world.describe());
        world.run_for(1);
    }
}

fn voting(replicas_vote: Option<bool>) -> Settings {
    Settings { replicas_vote, replica_validity_factor: 0, ..Settings::default() }
}

/// Returns a cluster that was made by hand, with `cluster-replicas-vote yes`.
fn small(seed: u64, primaries: usize, each: usize) -> World {
    let mut world = World::with_replicas_seeded(seed, primaries, each, |_| voting(Some(true)));
    world.members.iter_mut().for_each(|member| member.data.is_persistent = true);
    await_voters(&mut world, &Vec::from_iter(0..primaries * (1 + each)));
    world
}

fn set_vote(world: &mut World, replicas_vote: Option<bool>) {
    for index in 0..world.members.len() {
        world.members[index].settings.replicas_vote = replicas_vote;
        let settings = world.members[index].settings.clone();
        world.with_node(index, |cluster, now| cluster.set_settings(settings, now));
    }
}

fn serves(world: &World, index: usize) -> bool {
    world.is_up(index) && world.leads(index) && world.is_ok(index)
}

fn primary(world: &World) -> usize {
    (0..world.members.len()).find(|&index| serves(world, index)).expect("a primary serves")
}

#[test]
fn a_cluster_that_forms_itself_replaces_its_only_primary_also_with_a_witness() {
    for witnesses in [0, 1] {
        let mut world = World::with(3, |index| Settings {
            is_witness: index < witnesses,
            ..joining(1, 2 - witnesses as u16)
        });
        await_voters(&mut world, &[0, 1, 2]);
        let dead = primary(&world);
        world.kill(dead);
        world.run_until(SOON, "a replica serves", |world| (witnesses..3).any(|index| serves(world, index)));
    }
}

#[test]
fn a_cluster_made_by_hand_keeps_its_rules_until_it_is_told_and_gets_them_back() {
    let mut world = World::with_replicas(1, 2);
    world.run_while(SOON, "the primary votes alone", |world| voters(world, 0).is_empty());
    assert_eq!(world.referee.sent(0, cluster::Protocol::Voters), None);
    set_vote(&mut world, Some(true));
    await_voters(&mut world, &[0, 1, 2]);
    set_vote(&mut world, None);
    world.run_while(SOON, "the list stays", |world| voters(world, 0).len() == 3);
    set_vote(&mut world, Some(false));
    world.run_until(SOON, "the list ends", |world| (0..3).all(|index| voters(world, index).is_empty()));
    [1, 2].into_iter().for_each(|index| world.kill(index));
    world.run_while(SOON, "the primary serves alone", |world| serves(world, 0));
}

#[test]
fn replicas_vote_if_an_operator_gives_the_first_slots_to_nodes_that_would_form_a_cluster() {
    let mut world = World::with(1, |_| joining(1, 2));
    world.run_for(1000);
    world
        .with_node(0, |cluster, now| cluster.add_slots(now, &Vec::from_iter(Slot::all())))
        .expect("they are free");
    (1..3).for_each(|_| world.add(joining(1, 2)));
    await_voters(&mut world, &[0, 1, 2]);
}

#[test]
fn a_cluster_without_a_list_gets_one_with_the_directives_of_one_address() {
    let mut world = World::with_replicas(1, 2);
    for index in 0..3 {
        let settings = Settings {
            has_plain_port: true,
            shards: 1,
            replicas: 2,
            ..world.members[index].settings.clone()
        };
        world.with_node(index, |cluster, now| cluster.set_settings(settings, now));
    }
    await_voters(&mut world, &[0, 1, 2]);
}

#[test]
fn two_nodes_get_no_list() {
    let mut world = World::with_replicas_seeded(0, 1, 1, |_| voting(Some(true)));
    world.run_for(SOON);
    world.kill(1);
    world.run_while(SOON, "the primary serves alone", |world| serves(world, 0));
}

#[test]
fn no_timeout_shrinks_the_list_and_an_operator_does() {
    let mut world = World::with(5, |_| joining(1, 2));
    await_voters(&mut world, &[0, 1, 2, 3, 4]);
    let leader = primary(&world);
    let [first, second, third] = [1, 2, 3].map(|step| (leader + step) % 5);
    let ids = [first, second].map(|index| world.id(index));
    [first, second].into_iter().for_each(|index| world.kill(index));
    world.run_while(4 * SOON, "five are listed", |world| {
        voters(world, leader).len() == 5 && serves(world, leader)
    });
    for id in ids {
        world.with_node(leader, |cluster, now| cluster.forget(now, id.as_bytes())).expect("it is known");
    }
    world.run_until(SOON, "three are listed", |world| voters(world, third).len() == 3);
    world.kill(third);
    world.run_while(SOON, "two of three serve", |world| serves(world, leader));
}

#[test]
fn a_node_that_has_lost_its_disk_returns_as_a_new_voter() {
    let mut world = World::with(3, |_| joining(1, 2));
    for lost in [0, 1, 2] {
        await_voters(&mut world, &[0, 1, 2]);
        lose_disk(&mut world, lost);
        world.start(lost);
        world.run_until(4 * SOON, "the old name is forgotten", is_well);
    }
    await_voters(&mut world, &[0, 1, 2]);
}

#[test]
fn a_node_without_a_majority_serves_only_after_a_takeover() {
    for survivor in [0, 1] {
        let mut world = small(0, 1, 2);
        let lost: Vec<usize> = (0..3).filter(|&index| index != survivor).collect();
        lost.iter().for_each(|&index| world.kill(index));
        world.run_for(2 * NODE_TIMEOUT);
        world.run_while(SOON, "it does not serve", |world| !world.is_ok(survivor));
        world
            .with_node(survivor, |cluster, now| cluster.failover(now, FailoverKind::TakeOver))
            .expect("it may");
        world.run_until(SOON, "it serves", |world| serves(world, survivor));
        end_faults(&mut world);
        await_voters(&mut world, &[0, 1, 2]);
        assert!(serves(&world, survivor));
    }
}

#[test]
fn a_witness_gets_no_slots_and_no_primary() {
    let mut world = small(0, 1, 2);
    world.add(Settings { is_witness: true, ..Settings::default() });
    world.meet(3, 0);
    await_voters(&mut world, &[0, 1, 2, 3]);
    let (slot, witness, owner) = (Slot::new(0).expect("a slot"), world.id(3), world.id(0));
    let results = [
        world.with_node(3, |cluster, now| cluster.add_slots(now, &[slot])),
        world.with_node(3, |cluster, now| cluster.replicate(now, owner.as_bytes(), false)),
        world.with_node(3, |cluster, now| cluster.set_slot_importing(now, slot, owner.as_bytes())),
        world.with_node(1, |cluster, now| cluster.replicate(now, witness.as_bytes(), false)),
        world.with_node(0, |cluster, now| cluster.set_slot_migrating(now, slot, witness.as_bytes())),
        world.with_node(0, |cluster, now| cluster.set_slot_owner(now, slot, witness.as_bytes(), 0)),
    ];
    assert!(results.iter().all(|result| matches!(result, Err(ClusterError::Witness(_)))), "{results:?}");
}

#[test]
fn replicas_are_replaced_one_after_the_other_without_a_wait() {
    let mut world = World::with(3, |_| joining(1, 2));
    await_voters(&mut world, &[0, 1, 2]);
    let leader = primary(&world);
    for (old, new) in [((leader + 1) % 3, 3), ((leader + 2) % 3, 4)] {
        world.kill(old);
        world.add(joining(1, 2));
        world.run_until(SOON, "the new node is a replica", |world| world.primary_of(new).is_some());
        world.run_for(300);
    }
    world.run_while(SOON, "the primary serves", |world| serves(world, leader));
    await_voters(&mut world, &[leader, 3, 4]);
}

#[test]
fn a_replica_of_another_server_gets_no_vote() {
    let mut world = small(0, 1, 2);
    world.add(voting(None));
    world.with_node(3, |cluster, _| cluster.ignore_messages(Some(cluster::codec::kind::MODULE)));
    world.meet(3, 0);
    world.run_until(SOON, "all agree", |world| world.agree(&[0, 1, 2, 3]));
    world.replicate(3, 0);
    world.run_for(NODE_TIMEOUT);
    [1, 2].into_iter().for_each(|index| world.members[index].data.is_stopped = true);
    world.run_for(NODE_TIMEOUT);
    let (primary, id) = (world.node(0).my_id(), world.node(3).my_id());
    world.kill(0);
    world.run_until(SOON, "the primary has failed", |world| {
        world.flags(1, &primary.to_string()).ends_with("fail")
    });
    // Another server asks although it has no hope: for it, the dead primary is the only voter.
    let role = ClaimedRole::Replica { of: Some(primary) };
    let header =
        Header { current_epoch: 100, offset: world.members[3].data.offset(), role, ..header(id, 7000) };
    let request = Message { header, body: Body::AuthRequest }.encode();
    let mut links = world.members[1].links.iter();
    let link = *links.find(|(_, (wire, _))| world.network.wires[*wire].ends[0].0 == 3).unwrap().0;
    world.with_node(1, |cluster, now| cluster.handle_bytes(now, link, &request));
    world.run_until(SOON, "a voter serves", |world| serves(world, 1) || serves(world, 2));
    assert!(world.members[1].log.contains("it does not know the list of voters"));
}

/// Cuts a primary off from its two replicas while it gives the vote of one to a witness. Returns whether both sides serve.
fn splits_during_a_change() -> bool {
    let mut world = small(0, 1, 2);
    world.kill(2);
    world.add(Settings { is_witness: true, ..Settings::default() });
    world.meet(3, 0);
    await_moment(&mut world, "the change is proposed", |world| voters(world, 0).contains(&3));
    world.cut(&[0, 3], &[1, 2]);
    world.start(2);
    world.run_for(SOON);
    assert!(serves(&world, 1) || serves(&world, 2), "{}", world.describe());
    serves(&world, 0)
}

#[test]
fn a_new_list_needs_a_majority_of_the_old_one() {
    assert!(!splits_during_a_change());
    assert!(with_bug(Bug::ListChangesAtOnce, splits_during_a_change));
}

/// Ends a primary while the replica with more data is slow to stand. Returns the winner.
fn winner_beside_a_slow_replica() -> usize {
    let mut world = small(0, 1, 2);
    world.members[2].data.is_stopped = true;
    world.run_for(500);
    // Replica 2 does not wait for a sibling that is said not to stand.
    let quiet = Settings { no_failover: true, ..world.members[1].settings.clone() };
    world.with_node(1, |cluster, now| cluster.set_settings(quiet, now));
    world.run_for(NODE_TIMEOUT);
    world.kill(0);
    await_moment(&mut world, "replica 2 stands", |world| {
        world.members[2].log.contains("Starting a failover election")
    });
    let willing = world.members[1].settings.clone();
    world.with_node(1, |cluster, now| cluster.set_settings(willing, now));
    world.run_until(SOON, "one serves", |world| serves(world, 1) || serves(world, 2));
    primary(&world)
}

#[test]
fn a_replica_does_not_vote_for_a_sibling_with_less_data() {
    assert_eq!(winner_beside_a_slow_replica(), 1);
    assert_eq!(with_bug(Bug::VotesForLessData, winner_beside_a_slow_replica), 2);
}

/// Lets a replica get the request of its sibling ahead of a vote for itself. Returns how many of the two are elected.
fn winners_of_two_epochs() -> usize {
    let mut world = small(0, 1, 2);
    let force = |world: &mut World, index| {
        world.with_node(index, |cluster, now| cluster.failover(now, FailoverKind::Force))
    };
    // Replica 1 asks in the next epoch, and replica 2 in the one after. Only the first request reaches the primary.
    world.cut_one_way(&[2], &[0]);
    [1, 2, 2].into_iter().for_each(|index| force(&mut world, index).expect("it may"));
    world.run_for(100);
    [1, 2].into_iter().filter(|&index| world.members[index].log.contains("Failover election won")).count()
}

#[test]
fn a_replica_that_votes_for_its_sibling_does_not_win_itself() {
    assert_eq!(winners_of_two_epochs(), 1);
    assert_eq!(with_bug(Bug::VoterGoesOnStanding, winners_of_two_epochs), 2);
}

#[test]
fn a_small_cluster_survives_chaos() {
    for seed in seeds(24) {
        let mut random = Random::of(seed);
        let (primaries, each) = [(1, 2), (2, 1), (1, 4)][seed as usize % 3];
        let mut world = small(seed, primaries, each);
        for _ in 0..40 {
            disturb(&mut world, &mut random);
            world.run_for(50 + random.below(2 * NODE_TIMEOUT as usize) as u64);
        }
        end_faults(&mut world);
        world.run_until(40 * NODE_TIMEOUT, &format!("seed {seed}: all is well in the end"), is_well);
        await_voters(&mut world, &Vec::from_iter(0..primaries * (1 + each)));
    }
}
