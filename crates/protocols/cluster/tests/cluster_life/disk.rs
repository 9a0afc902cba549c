//! A slow disk: which messages wait for it, and which do not.

mod sick_primary;

use crate::puppet::{Puppet, TestMachine, sent, slots};
use cluster::codec::{Body, ClaimedRole, Extension, Heartbeat, Message};
use cluster::{MessageFlags, NodeFlags, Output};

/// The machine's answer to a ping.
fn pong(machine: &mut TestMachine, puppet: &Puppet) -> Message {
    let outputs = machine.say(puppet, puppet.from, Body::Ping(Heartbeat::default()));
    let answer = sent(&outputs)
        .into_iter()
        .find(|(link, message)| *link == puppet.from && matches!(message.body, Body::Pong(_)));
    answer.expect("every ping is answered at once").1
}

fn end_saves(machine: &mut TestMachine) -> Vec<Output> {
    machine.disk_hangs = false;
    let last = machine.cluster.save_version();
    machine.cluster.handle_saved(machine.now, last);
    machine.outputs()
}

#[test]
fn heartbeats_do_not_wait_for_the_disk_and_tell_only_what_is_there() {
    let mut machine = TestMachine::new();
    let mut peer = machine.join('a', |_| {});
    machine.disk_hangs = true;
    peer.header.current_epoch = 7;
    assert_eq!(pong(&mut machine, &peer).header.current_epoch, 1, "it has just learnt of epoch 7");
    assert_eq!(machine.cluster.bump_epoch(machine.now), (true, 8));
    let header = pong(&mut machine, &peer).header;
    assert_eq!((header.current_epoch, header.config_epoch), (1, 1));
    assert_eq!(header.slots, slots(0..100));

    end_saves(&mut machine);
    let header = pong(&mut machine, &peer).header;
    assert_eq!((header.current_epoch, header.config_epoch), (8, 8));
}

#[test]
fn a_new_replica_tells_its_new_shard_only_together_with_its_role() {
    let mut machine = TestMachine::new();
    let primary = machine.join('a', |_| {});
    machine.cluster.flush_slots(machine.now, false).expect("it has no keys");
    machine.outputs();
    let told = |machine: &mut TestMachine| match pong(machine, &primary) {
        Message { header, body: Body::Pong(beat) } => (header.role, beat.extensions),
        other => panic!("{other:?}"),
    };
    let old = machine.cluster.my_shard_id();
    machine.disk_hangs = true;
    machine.cluster.replicate(machine.now, primary.id.as_str().as_bytes(), false).expect("it is empty");
    assert_eq!(told(&mut machine), (ClaimedRole::Primary, vec![Extension::ShardId(old)]));

    end_saves(&mut machine);
    let (role, new) = (ClaimedRole::Replica { of: Some(primary.id) }, machine.cluster.my_shard_id());
    assert_ne!(old, new);
    assert_eq!(told(&mut machine), (role, vec![Extension::ShardId(new)]));
}

#[test]
fn a_slot_that_is_lost_is_not_claimed_any_more_whatever_the_disk_does() {
    let mut machine = TestMachine::new();
    let peer = machine.join('a', |_| {});
    machine.disk_hangs = true;
    machine.cluster.bump_epoch(machine.now);
    let lost: Vec<_> = slots(0..50).iter().collect();
    machine.cluster.del_slots(machine.now, &lost).expect("they are ours");
    assert_eq!(pong(&mut machine, &peer).header.slots, slots(50..100));
}

#[test]
fn a_vote_waits_for_the_disk() {
    let mut machine = TestMachine::new();
    let primary = machine.join('a', |header| {
        header.slots = slots(100..200);
        header.config_epoch = 1;
    });
    let replica = machine.join('b', |header| {
        header.role = ClaimedRole::Replica { of: Some(primary.id) };
        header.flags = NodeFlags::MYSELF.with(NodeFlags::SLAVE);
        header.message_flags = MessageFlags::FORCEACK;
        header.current_epoch = 6;
        header.config_epoch = 1;
    });
    let is_vote = |outputs: &[Output]| sent(outputs).iter().any(|(_, message)| message.body == Body::AuthAck);
    machine.disk_hangs = true;
    assert!(!is_vote(&machine.say(&replica, replica.from, Body::AuthRequest)));
    assert!(!is_vote(&machine.tick(1000)));
    assert!(is_vote(&end_saves(&mut machine)));
}
