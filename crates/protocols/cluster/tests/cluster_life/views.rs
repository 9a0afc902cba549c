use crate::puppet::{TestMachine, id, slots};
use crate::world::World;
use cluster::codec::{Body, ClaimedRole, Heartbeat};
use cluster::{
    ClientAddresses, Direction, EndpointType, Family, NodeFlags, NodeHealth, NodeId, Replication, Settings,
};

fn machine() -> TestMachine {
    let mut machine = TestMachine::new();
    machine.join('a', |header| {
        header.slots = slots(100..16384);
        header.config_epoch = 5;
        header.current_epoch = 5;
        header.offset = 3;
    });
    for (digit, offset) in [('b', 9), ('c', 0)] {
        machine.join(digit, |header| {
            header.role = ClaimedRole::Replica { of: Some(id('a')) };
            header.flags = NodeFlags::MYSELF.with(NodeFlags::SLAVE);
            header.slots = slots(100..16384);
            header.config_epoch = 5;
            header.offset = offset;
        });
    }
    machine
}

#[test]
fn nodes_are_described_as_redis_describes_them() {
    let machine = machine();
    let (me, a, b) = (machine.cluster.my_id(), id('a'), id('b'));
    let text = machine.cluster.nodes_text();
    let lines: Vec<&str> = text.lines().collect();
    // The time at which each pong came.
    let pong = |line: &str| line.split(' ').nth(5).unwrap().to_owned();
    assert_eq!(lines[0], format!("{me} 10.0.0.1:7000@17000 myself,master - 0 0 1 connected 0-99"));
    assert_eq!(
        lines[1],
        format!("{a} 10.0.0.9:7010@17010 master - 0 {} 5 connected 100-16383", pong(lines[1]))
    );
    assert_eq!(lines[2], format!("{b} 10.0.0.9:7011@17011 slave {a} 0 {} 5 connected", pong(lines[2])));
    assert_eq!(lines.len(), 4);
    assert!(text.ends_with("connected\n"));
}

#[test]
fn info_has_the_lines_of_redis_in_their_order() {
    let mut machine = machine();
    let text = machine.cluster.info_text();
    let expected = "cluster_state:fail\r\ncluster_slots_assigned:16384\r\ncluster_slots_ok:16384\r\n\
        cluster_slots_pfail:0\r\ncluster_slots_fail:0\r\ncluster_known_nodes:4\r\ncluster_size:2\r\n\
        cluster_current_epoch:5\r\ncluster_my_epoch:1\r\ncluster_stats_messages_pong_sent:3\r\n\
        cluster_stats_messages_meet_sent:3\r\ncluster_stats_messages_sent:6\r\ncluster_stats_messages_ping_received:3\r\n\
        cluster_stats_messages_pong_received:6\r\ncluster_stats_messages_received:9\r\n\
        total_cluster_links_buffer_limit_exceeded:0\r\n";
    assert_eq!(text, expected);
    machine.tick(2100);
    assert!(machine.cluster.info_text().starts_with("cluster_state:ok\r\n"));
}

#[test]
fn slots_have_their_owner_and_the_replicas_that_can_serve() {
    let mut machine = machine();
    let views = machine.cluster.slots(Family::Ipv4);
    let text: Vec<String> = views
        .iter()
        .map(|view| {
            let nodes: Vec<String> = view
                .nodes
                .iter()
                .map(|node| format!("{}:{}", node.endpoint.as_deref().unwrap(), node.port))
                .collect();
            format!("{} {}", view.range, nodes.join(" "))
        })
        .collect();
    assert_eq!(text, ["0-99 10.0.0.1:7000", "100-16383 10.0.0.9:7010 10.0.0.9:7011"]);
    assert!(views.iter().all(|view| view.nodes.iter().all(|node| node.metadata.is_empty())));

    let preferring = |preferred_endpoint_type| Settings {
        preferred_endpoint_type,
        announce_hostname: Some("me.example".to_owned()),
        ..Settings { node_timeout_ms: 2000, client_port: 7000, ..Settings::default() }
    };
    machine.cluster.set_settings(preferring(EndpointType::Hostname), machine.now);
    let [mine, other] = &machine.cluster.slots(Family::Ipv4)[..] else { panic!() };
    assert_eq!(mine.nodes[0].endpoint.as_deref(), Some("me.example"));
    assert_eq!(mine.nodes[0].metadata, [("ip", "10.0.0.1".to_owned())]);
    assert_eq!(other.nodes[0].endpoint.as_deref(), Some("?"));
    machine.cluster.set_settings(preferring(EndpointType::UnknownEndpoint), machine.now);
    let mine = &machine.cluster.slots(Family::Ipv4)[0].nodes[0];
    assert_eq!((mine.endpoint.clone(), mine.metadata.len()), (None, 2));
    assert_eq!(machine.cluster.routing_map().nodes[0].endpoint, "");
}

#[test]
fn shards_gather_a_primary_and_its_replicas() {
    let mut machine = machine();
    machine.cluster.set_replication(machine.now, Replication { offset: 12, ..Replication::default() });
    let shards = machine.cluster.shards(Family::Ipv4);
    let text: Vec<String> = shards
        .iter()
        .map(|shard| {
            let nodes = shard.nodes.iter().map(|node| {
                let role = if node.is_replica { "replica" } else { "master" };
                format!("{} {role} {} {}", node.port, node.offset, node.health.as_str())
            });
            let ranges = shard.slots.iter().map(|range| range.to_string());
            format!("{} | {}", ranges.collect::<Vec<_>>().join(","), nodes.collect::<Vec<_>>().join(", "))
        })
        .collect();
    assert_eq!(
        text,
        [
            "0-99 | 7000 master 12 online",
            "100-16383 | 7010 master 3 online, 7011 replica 9 online, 7012 replica 0 loading"
        ]
    );
    let primary = machine.cluster.nodes_text().lines().nth(1).unwrap()[..40].to_owned();
    assert_eq!(primary, id('a').as_str());
    let witness = machine.join('d', |_| {});
    machine.say(&witness, witness.from, Body::Fail(Some(id('b'))));
    assert_eq!(machine.cluster.shards(Family::Ipv4)[1].nodes[1].health, NodeHealth::Fail);
    assert_eq!(machine.cluster.slots(Family::Ipv4)[1].nodes.len(), 1, "a failed replica is not offered");
}

#[test]
fn links_are_those_of_known_nodes() {
    let mut machine = machine();
    machine.stranger();
    let links = machine.cluster.links();
    assert_eq!(links.len(), 6);
    assert!(links.iter().all(|link| link.events == "r" && link.send_buffer_bytes == 0));
    assert_eq!(links.iter().filter(|link| link.direction == Direction::To).count(), 3);
    // A second link from a node replaces the first.
    let again = machine.stranger();
    machine.say_as(crate::puppet::header(id('a'), 7010), again, Body::Ping(Heartbeat::default()));
    assert_eq!(machine.cluster.links().len(), 6);
    machine.cluster.handle_link_writable_info(again, 5);
    assert_eq!(machine.cluster.links().iter().filter(|link| link.events == "rw").count(), 1);
}

#[test]
fn every_node_lists_the_same_shards_also_after_a_failover() {
    let mut world = World::with_replicas(3, 3);
    let listed = |world: &World, index: usize| -> Vec<(String, Vec<NodeId>)> {
        let shards = world.node(index).shards(Family::Ipv4).into_iter().map(|shard| {
            let ranges: Vec<String> = shard.slots.iter().map(|range| range.to_string()).collect();
            (ranges.join(" "), shard.nodes.iter().map(|node| node.id).collect())
        });
        shards.collect()
    };
    let all_alike = |world: &World, from: usize| (from..12).all(|i| listed(world, i) == listed(world, from));
    let ranges = |world: &World| listed(world, 1).into_iter().map(|(ranges, _)| ranges).collect::<Vec<_>>();
    let whole = ["0-5460", "5461-10921", "10922-16383"];
    world.run_until(5000, "all list the same", |world| all_alike(world, 0));
    assert_eq!(ranges(&world), whole);
    world.kill(0);
    world.run_until(20_000, "a replica leads", |world| (3..12).any(|index| world.leads(index)));
    // The failed primary is still in the shard, without slots.
    world.run_until(5000, "all list the same again", |world| all_alike(world, 1) && ranges(world) == whole);
    let replicas = |index: usize| {
        world.node(index).slots(Family::Ipv4)[1].nodes.iter().map(|node| node.id).collect::<Vec<_>>()
    };
    assert!((1..12).all(|index| replicas(index) == replicas(1)), "CLUSTER SLOTS has one order, too");
}

#[test]
fn clients_get_the_address_that_is_meant_for_them() {
    let announced = |ipv4: &str, ipv6: &str| Settings {
        announce_client_addresses: ClientAddresses { ipv4: ipv4.to_owned(), ipv6: ipv6.to_owned() },
        ..Settings::default()
    };
    let mut world = World::with(2, |index| match index {
        0 => announced("192.0.2.1", "2001:db8::1"),
        _ => announced("", ""),
    });
    world.form(2);
    let id = world.node(0).my_id();
    let seen = |world: &World, family| {
        let cluster = world.node(1);
        let map = cluster.routing_map();
        let node = map.nodes.iter().find(|node| node.id == id).unwrap();
        let shards = cluster.shards(family);
        let shown = shards.iter().flat_map(|shard| &shard.nodes).find(|node| node.id == id).unwrap();
        let line = cluster
            .nodes_text_for(cluster::ClientKind { family, is_tls: false })
            .lines()
            .find(|line| line.starts_with(id.as_str()))
            .unwrap()
            .to_owned();
        assert_eq!(shown.ip, shown.endpoint);
        assert!(line.contains(&format!(" {}:", shown.ip)), "{line}");
        assert_eq!(cluster.slots(family)[0].nodes[0].endpoint.as_deref(), Some(shown.ip.as_str()));
        assert_eq!(node.endpoint_for(family), shown.ip);
        shown.ip.clone()
    };
    let both = |world: &World| [seen(world, Family::Ipv4), seen(world, Family::Ipv6)];
    world.run_until(5000, "the other knows", |world| both(world) == ["192.0.2.1", "2001:db8::1"]);
    world.kill(1);
    world.start(1);
    assert_eq!(both(&world), ["192.0.2.1", "2001:db8::1"], "nodes.conf has them");
    world.with_node(0, |cluster, now| cluster.set_settings(announced("", ""), now));
    world.run_until(20_000, "the address of the bus is the one for all", |world| {
        let [ipv4, ipv6] = both(world);
        ipv4 == ipv6 && ipv4 != "192.0.2.1"
    });
}
