//! Nodes tell each other the ports of their cores.

use crate::puppet::{TestMachine, sent};
use crate::world::{NODE_TIMEOUT, World};
use cluster::codec::{Body, Heartbeat};
use cluster::{CorePorts, Family, LinkEnd, Protocol, Settings};

/// Returns a cluster of three primaries with a replica each. Member `n` has ports for `n` cores, so member 0 has none.
fn world() -> World {
    let settings = |index| Settings { core_ports: CorePorts::new(18000, index as u8), ..Settings::default() };
    World::with_replicas_seeded(0, 3, 1, settings)
}

/// Returns the ports that one member names for the node with this id.
fn named(world: &World, teller: usize, id: &str) -> Option<CorePorts> {
    let mut nodes = world.node(teller).shards(Family::Ipv4).into_iter().flat_map(|shard| shard.nodes);
    nodes.find(|node| node.id.as_str() == id).map(|node| node.core_ports)
}

/// Returns whether each member names each member with the ports that this one has.
fn all_know(world: &World) -> bool {
    let is_known = |teller: usize, about: usize| {
        named(world, teller, &world.id(about)) == Some(world.members[about].settings.core_ports)
    };
    (0..6).all(|teller| (0..6).all(|about| is_known(teller, about)))
}

#[test]
fn all_nodes_know_all_ports_and_need_no_more_messages_for_that() {
    let mut world = world();
    assert!(all_know(&world), "{}", world.describe());
    let counts = |world: &World, index: usize| world.referee.sent(index, Protocol::CorePorts);
    world.run_for(NODE_TIMEOUT);
    let before = counts(&world, 2);
    world.run_while(2 * NODE_TIMEOUT, "all know", all_know);
    assert!(before.is_some() && counts(&world, 2) == before);
    assert_eq!(counts(&world, 0), None, "a node without ports sends nothing");
    let map = world.node(0).routing_map();
    let owner = map.nodes.iter().find(|node| node.id.as_str() == world.id(2)).expect("it has slots");
    assert_eq!(owner.core_ports, CorePorts::new(18000, 2), "the cores know them for redirections");
}

#[test]
fn a_change_is_told_at_once() {
    let mut world = world();
    for (index, core_ports) in [(0, CorePorts::new(7100, 4).with_tls(true)), (2, CorePorts::default())] {
        world.members[index].settings.core_ports = core_ports;
        let settings = world.members[index].settings.clone();
        world.with_node(index, |cluster, now| cluster.set_settings(settings, now));
        world.run_for(2);
        world.run_while(NODE_TIMEOUT, "all know", all_know);
    }
}

#[test]
fn a_node_that_restarts_is_named_with_the_ports_that_it_has_then() {
    let mut world = world();
    // After a power cut, the links of the old process stay open at the other ends.
    for is_power_cut in [true, false] {
        for core_ports in [CorePorts::default(), CorePorts::new(19000, 2), CorePorts::new(20000, 8)] {
            match is_power_cut {
                true => world.cut_power(4, false),
                false => world.kill(4),
            }
            world.members[4].settings.core_ports = core_ports;
            world.start(4);
            world.run_until(300, "all know", all_know);
            world.run_while(NODE_TIMEOUT, "all know", all_know);
        }
    }
}

#[test]
fn a_node_that_is_gone_keeps_its_ports() {
    let mut world = world();
    let is_kept = |world: &World, id: &str, cores| {
        [0, 2, 3, 4].into_iter().all(|teller| named(world, teller, id) == Some(CorePorts::new(18000, cores)))
    };
    let (killed, silent) = (world.id(1), world.id(5));
    world.kill(1);
    world.cut_power(5, false);
    world.run_while(4 * NODE_TIMEOUT, "all know", |world| {
        is_kept(world, &killed, 1) && is_kept(world, &silent, 5)
    });
    assert!(world.leads(4) && world.flags(0, &silent).contains("fail"), "{}", world.describe());
}

#[test]
fn the_ports_outlast_one_link_and_not_a_message_of_another_version() {
    let mut machine = TestMachine::new();
    let peer = machine.join('a', |_| {});
    let named = |machine: &TestMachine| {
        let mut nodes = machine.cluster.shards(Family::Ipv4).into_iter().flat_map(|shard| shard.nodes);
        nodes.find(|node| node.id == peer.id).expect("it is a member").core_ports
    };
    let message = |payload: &[u8]| Body::Module { id: *b"RINGPORT", kind: 0, payload: payload.to_vec() };
    for link in [peer.to, peer.from] {
        assert_eq!(sent(&machine.say(&peer, link, message(b"\x01\x46\x50\x02\x00"))), []);
    }
    machine.cluster.handle_link_closed(machine.now, peer.to, LinkEnd::InOrder);
    machine.say(&peer, peer.from, Body::Ping(Heartbeat::default()));
    assert_eq!(named(&machine), CorePorts::new(18000, 2));
    machine.say(&peer, peer.from, message(b"\x02\x46\x50\x02\x00"));
    assert_eq!(named(&machine), CorePorts::default());
}
