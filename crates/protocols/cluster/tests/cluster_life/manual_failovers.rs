//! CLUSTER FAILOVER in its three forms.

use crate::puppet::{Puppet, TestMachine, sent, slots};
use crate::world::{NODE_TIMEOUT, World};
use cluster::codec::{Body, ClaimedRole, Heartbeat};
use cluster::{
    ClusterError, FailoverKind, HistoryId, MessageFlags, NodeFlags, NodeId, Output, Position, Replication,
};

fn fail_over(world: &mut World, index: usize, kind: FailoverKind) -> Result<(), ClusterError> {
    world.with_node(index, |cluster, now| cluster.failover(now, kind))
}

/// Returns how many of the writes that members of the shard have acknowledged its primary does not have.
pub fn lost_writes(world: &World, primary: usize, shard: &[usize]) -> usize {
    let kept = world.members[primary].data.writes();
    let acknowledged = world.referee.acknowledged.iter().filter(|(_, by)| shard.contains(by));
    acknowledged.filter(|(write, _)| kept.binary_search(write).is_err()).count()
}

#[test]
fn a_coordinated_failover_loses_no_write_and_takes_no_time() {
    let mut world = World::with_replicas(3, 2);
    let all: Vec<usize> = (0..9).collect();
    for (from, to) in [(0, 3), (3, 6), (6, 0)] {
        fail_over(&mut world, to, FailoverKind::Coordinated).unwrap();
        let took = world.run_until(2000, "they change places", |world| {
            world.leads(to) && world.primary_of(from) == Some(to)
        });
        assert!(took <= 400, "after {took} ms");
        world.run_until(5000, "all know", |world| world.agree(&all) && world.all_ok(&all));
        assert_eq!(lost_writes(&world, to, &[0, 3, 6]), 0);
        let before = world.referee.acknowledged.len();
        world.run_for(200);
        assert!(world.referee.acknowledged.len() > before, "writes go on");
        assert!(!world.members[from].data.is_paused(), "nothing is held any more");
        // Voters wait before they vote for this shard again.
        world.run_for(2 * NODE_TIMEOUT);
    }
    assert_eq!(world.referee.elections(), 3);
}

/// Returns a replica at offset 10 that has asked to take over, and its primary, whose next message says that it has
/// paused at offset 20. The primary is the only voter.
fn replica_of_paused_primary() -> (TestMachine, Puppet) {
    let mut machine = TestMachine::new();
    machine.cluster.flush_slots(machine.now, false).expect("it has no keys");
    let mut primary = machine.join('a', |header| (header.slots, header.config_epoch) = (slots(0..100), 1));
    machine.cluster.replicate(machine.now, primary.id.as_bytes(), false).expect("it is empty");
    machine.tick(100);
    replicate_to(&mut machine, 10);
    machine.cluster.failover(machine.now, FailoverKind::Coordinated).expect("it has data");
    machine.outputs();
    (primary.header.message_flags, primary.header.offset) = (MessageFlags::PAUSED, 20);
    (machine, primary)
}

fn replicate_to(machine: &mut TestMachine, offset: u64) -> Vec<Output> {
    let (primary, position) =
        (NodeId::parse(&[b'a'; 40]), Some(Position { id: HistoryId(1), parent: None, offset }));
    let replication = Replication {
        offset,
        last_heard_ms: machine.now,
        is_linked: true,
        primary,
        position,
        ..Replication::default()
    };
    machine.cluster.set_replication(machine.now, replication);
    machine.outputs()
}

/// Returns the epoch of the request for votes among the outputs.
fn asked_epoch(outputs: &[Output]) -> Option<u64> {
    let request = sent(outputs).into_iter().find(|(_, message)| message.body == Body::AuthRequest);
    request.map(|(_, message)| message.header.current_epoch)
}

#[test]
fn a_replica_asks_without_a_tick_or_its_disk_and_leads_only_with_the_epoch_on_disk() {
    let (mut machine, mut primary) = replica_of_paused_primary();
    machine.disk_hangs = true;
    let outputs = machine.say(&primary, primary.from, Body::Ping(Heartbeat::default()));
    assert!(outputs.iter().any(|output| matches!(output, Output::AwaitOffset(20))));
    assert_eq!(asked_epoch(&replicate_to(&mut machine, 19)), None);
    primary.header.current_epoch = asked_epoch(&replicate_to(&mut machine, 20)).expect("it asks");

    let leads = |outputs: Vec<Output>| outputs.iter().any(|output| matches!(output, Output::Lead { .. }));
    assert!(!leads(machine.say(&primary, primary.from, Body::AuthAck)));
    machine.cluster.handle_saved(machine.now, machine.cluster.save_version());
    assert!(leads(machine.outputs()));
}

#[test]
fn a_replica_whose_disk_is_too_slow_for_the_pause_of_its_primary_does_not_lead() {
    for (save_ms, leads) in [(2_000, true), (3_000, false), (6_000, false)] {
        let (mut machine, mut primary) = replica_of_paused_primary();
        machine.disk_hangs = true;
        machine.say(&primary, primary.from, Body::Ping(Heartbeat::default()));
        primary.header.current_epoch = asked_epoch(&replicate_to(&mut machine, 20)).expect("it asks");
        machine.say(&primary, primary.from, Body::AuthAck);
        machine.now += save_ms;
        machine.cluster.handle_saved(machine.now, machine.cluster.save_version());
        let has_led = machine.outputs().iter().any(|output| matches!(output, Output::Lead { .. }));
        assert_eq!(has_led, leads, "a save of {save_ms} ms");
    }
}

#[test]
fn a_request_waits_for_the_disk_if_more_than_its_epoch_is_not_there() {
    let (mut machine, mut primary) = replica_of_paused_primary();
    machine.disk_hangs = true;
    primary.header.current_epoch = 7;
    machine.say(&primary, primary.from, Body::Ping(Heartbeat::default()));
    assert_eq!(asked_epoch(&replicate_to(&mut machine, 20)), None);
    machine.cluster.handle_saved(machine.now, machine.cluster.save_version());
    assert_eq!(asked_epoch(&machine.outputs()), Some(8));
}

#[test]
fn shards_that_fail_over_at_the_same_moment_all_succeed() {
    for (primaries, together) in [(3, 2), (3, 3), (4, 2), (5, 5)] {
        let mut world = World::with_replicas(primaries, 1);
        let replicas = primaries..primaries + together;
        replicas.clone().for_each(|index| fail_over(&mut world, index, FailoverKind::Coordinated).unwrap());
        world.run_until(2000, "all lead", |world| replicas.clone().all(|index| world.leads(index)));
        assert_eq!(world.referee.elections(), together);
        replicas.for_each(|index| assert_eq!(lost_writes(&world, index, &[index - primaries, index]), 0));
    }
}

#[test]
fn a_replica_that_has_lost_its_epoch_to_a_rival_asks_again_at_once() {
    let (mut machine, primary) = replica_of_paused_primary();
    let mut rival = machine.join('b', |_| {});
    machine.say(&primary, primary.from, Body::Ping(Heartbeat::default()));
    let epoch = asked_epoch(&replicate_to(&mut machine, 20)).expect("it asks");
    rival.header.current_epoch = epoch;
    assert_eq!(asked_epoch(&machine.say(&rival, rival.from, Body::AuthRequest)), None);
    (rival.header.config_epoch, rival.header.slots) = (epoch, slots(100..200));
    assert_eq!(
        asked_epoch(&machine.say(&rival, rival.from, Body::Pong(Heartbeat::default()))),
        Some(epoch + 1)
    );
}

#[test]
fn a_replica_with_the_keys_of_another_shard_may_not_ask() {
    let mut world = World::with_replicas(3, 1);
    world.replicate(3, 1);
    assert!(fail_over(&mut world, 3, FailoverKind::Coordinated).is_err());
    world.run_until(100, "it has the data", |world| world.is_copied(1, 3));
    fail_over(&mut world, 3, FailoverKind::Coordinated).unwrap();
    world.run_until(2000, "they change places", |world| world.leads(3) && world.primary_of(1) == Some(3));
}

#[test]
fn a_replica_may_ask_before_its_primary_has_heard_of_it() {
    let mut world = World::new(4);
    world.form(3);
    world.with_node(1, |cluster, _| cluster.ignore_messages(Some(cluster::codec::kind::PONG)));
    world.replicate(3, 1);
    world.run_until(100, "it has the data", |world| world.is_copied(1, 3));
    assert_eq!(world.line(1, &world.id(3)).expect("it is known")[3], "-");
    world.with_node(1, |cluster, _| cluster.ignore_messages(None));
    fail_over(&mut world, 3, FailoverKind::Coordinated).unwrap();
    world.run_until(2000, "they change places", |world| world.leads(3) && world.primary_of(1) == Some(3));
}

#[test]
fn a_primary_learns_from_the_request_that_its_replica_is_one() {
    let mut machine = TestMachine::new();
    let mut redis = machine.join('b', |_| {});
    redis.header.role = ClaimedRole::Replica { of: Some(machine.cluster.my_id()) };
    redis.header.flags = NodeFlags::MYSELF.with(NodeFlags::SLAVE);
    let outputs = machine.say(&redis, redis.from, Body::ManualFailoverStart);
    assert!(outputs.iter().any(|output| matches!(output, Output::PauseWrites)));
}

#[test]
fn one_that_cannot_be_finished_is_called_off_and_writes_go_on() {
    let mut world = World::with_replicas(3, 1);
    world.members[3].data.is_stopped = true;
    world.run_for(300);
    fail_over(&mut world, 3, FailoverKind::Coordinated).unwrap();
    world.run_for(500);
    let before = world.referee.acknowledged.values().filter(|&&by| by == 0).count();
    world.run_for(2000);
    assert_eq!(world.referee.acknowledged.values().filter(|&&by| by == 0).count(), before, "writes are held");
    world.run_until(5000, "writes go on", |world| {
        world.referee.acknowledged.values().filter(|&&by| by == 0).count() > before
    });
    assert!(world.members[0].log.contains("Manual failover timed out."));
    assert!(world.leads(0) && !world.leads(3));
}

#[test]
fn a_forced_one_needs_no_primary_and_a_takeover_no_votes() {
    let mut world = World::with_replicas(3, 1);
    world.kill(0);
    world.run_for(100);
    assert_eq!(fail_over(&mut world, 3, FailoverKind::Coordinated), Err(ClusterError::FailoverNeedsForce));
    fail_over(&mut world, 3, FailoverKind::Force).unwrap();
    let took = world.run_until(1000, "it leads", |world| world.leads(3));
    assert!(took <= 100, "after {took} ms");

    world.kill(1);
    world.kill(2);
    world.run_for(100);
    fail_over(&mut world, 4, FailoverKind::Force).unwrap();
    world.run_while(6000, "one of three primaries is no majority", |world| !world.leads(4));
    fail_over(&mut world, 4, FailoverKind::TakeOver).unwrap();
    world.run_until(100, "it leads", |world| world.leads(4));
    world.run_until(10_000, "all three serve", |world| world.all_ok(&[3, 4, 5]));
    for index in 0..3 {
        world.start(index);
    }
    let all = [0, 1, 2, 3, 4, 5];
    world.run_until(10_000, "all is well", |world| world.agree(&all) && world.all_ok(&all));
    assert!((0..3).all(|index| world.primary_of(index) == Some(index + 3)));
}

#[test]
fn only_replicas_are_asked() {
    let mut world = World::with_replicas(3, 1);
    for kind in [FailoverKind::Coordinated, FailoverKind::Force, FailoverKind::TakeOver] {
        assert_eq!(fail_over(&mut world, 0, kind), Err(ClusterError::FailoverOnPrimary));
    }
}
