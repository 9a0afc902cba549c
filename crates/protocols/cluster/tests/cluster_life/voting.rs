use crate::puppet::{Puppet, TIMEOUT, TestMachine, id, log, sent, slots};
use cluster::codec::{Body, ClaimedRole, Header};
use cluster::{Cluster, MessageFlags, NodeFlags, Output};

/// Returns a primary with slots 100 to 199 and epoch 5, a replica of it, and a third node.
fn shard() -> (TestMachine, Puppet, Puppet, Puppet) {
    let mut machine = TestMachine::new();
    let primary = machine.join('a', |header| {
        header.slots = slots(100..200);
        header.config_epoch = 5;
        header.current_epoch = 5;
    });
    let replica = |header: &mut cluster::codec::Header| {
        header.role = ClaimedRole::Replica { of: Some(id('a')) };
        header.flags = NodeFlags::MYSELF.with(NodeFlags::SLAVE);
        header.slots = slots(100..200);
        header.config_epoch = 5;
        header.current_epoch = 6;
    };
    let one = machine.join('b', replica);
    let other = machine.join('c', replica);
    (machine, primary, one, other)
}

fn fail(machine: &mut TestMachine, witness: &Puppet, victim: &Puppet) {
    machine.say(witness, witness.from, Body::Fail(Some(victim.id)));
    assert_eq!(machine.line(&victim.id)[2], "master,fail");
}

fn is_granted(outputs: &[Output]) -> bool {
    sent(outputs).iter().any(|(_, message)| message.body == Body::AuthAck)
}

#[test]
fn a_vote_is_on_disk_before_it_leaves() {
    let (mut machine, primary, one, _) = shard();
    fail(&mut machine, &one, &primary);
    let outputs = machine.say(&one, one.from, Body::AuthRequest);
    let place =
        |wanted: &dyn Fn(&Output) -> bool| outputs.iter().position(wanted).expect("it is among the outputs");
    let saved = place(&|output| match output {
        Output::Save { fsync, text, .. } => {
            *fsync && text.ends_with(b"vars currentEpoch 6 lastVoteEpoch 6\n")
        }
        _ => false,
    });
    let acked = place(&|output| matches!(output, Output::Send { link, .. } if *link == one.to));
    assert!(saved < acked && is_granted(&outputs));
    let ack = &sent(&outputs)[0].1;
    assert_eq!((ack.header.current_epoch, ack.encode().len()), (6, 2256));
}

#[test]
fn a_node_that_has_just_become_a_replica_gets_a_vote() {
    let (mut machine, primary, _, _) = shard();
    let mut new = machine.join('d', |_| {});
    assert_eq!(machine.line(&new.id)[2], "master");
    new.header = Header { sender: Some(new.id), ..shard().2.header };
    new.header.message_flags = MessageFlags::FORCEACK;
    assert!(is_granted(&machine.say(&new, new.from, Body::AuthRequest)));
    assert_eq!(machine.line(&new.id)[2..4], ["slave", primary.id.as_str()]);
}

#[test]
fn one_vote_an_epoch_and_it_survives_a_restart() {
    let (mut machine, primary, one, other) = shard();
    fail(&mut machine, &one, &primary);
    assert!(is_granted(&machine.say(&one, one.from, Body::AuthRequest)));
    let outputs = machine.say(&one, one.from, Body::AuthRequest);
    let is_saved = outputs.iter().any(|output| matches!(output, Output::Save { .. }));
    assert!(is_granted(&outputs) && !is_saved && log(&outputs).is_empty(), "our vote may have been lost");
    let outputs = machine.say(&other, other.from, Body::AuthRequest);
    assert!(!is_granted(&outputs) && log(&outputs).contains("already voted for epoch 6"));
    let save = machine.cluster.save_config(machine.now);
    let text = machine.outputs().into_iter().find_map(|output| match output {
        Output::Save { version, text, .. } if version == save => Some(text),
        _ => None,
    });
    let again = Cluster::load(&text.unwrap(), machine.cluster.settings().clone(), 1, machine.now).unwrap();
    assert_eq!(again.current_epoch(), 6);
    machine.cluster = again;
    machine.cluster.handle_routing_applied(machine.now, 1);
    machine.outputs();
    machine.tick(200);
    let link = machine.stranger();
    let outputs = machine.say_as(other.header.clone(), link, Body::AuthRequest);
    assert!(log(&outputs).contains("already voted for epoch 6"), "{}", log(&outputs));
}

#[test]
fn a_primary_that_is_up_is_replaced_only_by_a_manual_failover() {
    let (mut machine, _, mut one, _) = shard();
    let outputs = machine.say(&one, one.from, Body::AuthRequest);
    assert!(!is_granted(&outputs) && log(&outputs).contains("its master is up"));
    one.header.message_flags = MessageFlags::FORCEACK;
    assert!(is_granted(&machine.say(&one, one.from, Body::AuthRequest)));
}

#[test]
fn one_vote_per_primary_and_two_timeouts() {
    let (mut machine, primary, one, mut other) = shard();
    fail(&mut machine, &one, &primary);
    assert!(is_granted(&machine.say(&one, one.from, Body::AuthRequest)));
    other.header.current_epoch = 7;
    let outputs = machine.say(&other, other.from, Body::AuthRequest);
    assert!(!is_granted(&outputs) && log(&outputs).contains("can't vote about this master before"));
    machine.now += 2 * TIMEOUT;
    let outputs = machine.say(&other, other.from, Body::AuthRequest);
    assert!(is_granted(&outputs), "{}", log(&outputs));
}

#[test]
fn old_epochs_primaries_and_outdated_claims_are_refused() {
    let (mut machine, primary, one, mut other) = shard();
    fail(&mut machine, &one, &primary);
    let mut ahead = one.clone();
    ahead.header.current_epoch = 9;
    machine.say(&ahead, ahead.from, Body::Fail(None));
    let outputs = machine.say(&one, one.from, Body::AuthRequest);
    assert!(!is_granted(&outputs) && log(&outputs).contains("reqEpoch (6) < curEpoch(9)"));

    let mut as_primary = primary.clone();
    as_primary.header.current_epoch = 9;
    let outputs = machine.say(&as_primary, as_primary.from, Body::AuthRequest);
    assert!(!is_granted(&outputs) && log(&outputs).contains("it is a master node"));

    other.header.current_epoch = 9;
    other.header.config_epoch = 4;
    let outputs = machine.say(&other, other.from, Body::AuthRequest);
    assert!(!is_granted(&outputs) && log(&outputs).contains("slot 100 epoch (5) > reqEpoch (4)"));
}

#[test]
fn a_primary_without_slots_has_no_vote() {
    let (mut machine, primary, one, _) = shard();
    fail(&mut machine, &one, &primary);
    machine.cluster.flush_slots(machine.now, false).unwrap();
    machine.outputs();
    let outputs = machine.say(&one, one.from, Body::AuthRequest);
    assert!(!is_granted(&outputs));
    assert!(!outputs.iter().any(|output| matches!(output, Output::Save { .. })));
}
