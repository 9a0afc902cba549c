use crate::puppet::{Puppet, TIMEOUT, TestMachine, closed, header, id, log, sent, slots};
use cluster::codec::{
    Body, ClaimedRole, Extension, GossipEntry, HEADER_LEN, Heartbeat, Message, Packet, Publication,
    Recipients,
};
use cluster::{ClientKind, LinkEnd, LinkId, MessageFlags, NodeFlags, NodeId, Output};

fn ping() -> Body {
    Body::Ping(Heartbeat::default())
}

fn gossip(id: NodeId, flags: NodeFlags) -> GossipEntry {
    GossipEntry {
        node: id,
        ping_sent_s: 0,
        pong_received_s: 0,
        ip: b"10.0.0.77".to_vec(),
        port: 7777,
        bus_port: 17777,
        flags,
        other_port: 0,
    }
}

fn ping_about(entries: Vec<GossipEntry>) -> Body {
    Body::Ping(Heartbeat { gossip: entries, ..Heartbeat::default() })
}

fn is_pong(outputs: &[Output], link: cluster::LinkId) -> bool {
    sent(outputs).iter().any(|(to, message)| *to == link && matches!(message.body, Body::Pong(_)))
}

#[test]
fn every_ping_and_meet_is_answered_on_its_own_socket() {
    let mut machine = TestMachine::new();
    let puppet = machine.join('a', |_| {});
    assert!(is_pong(&machine.say(&puppet, puppet.from, ping()), puppet.from));
    let link = machine.stranger();
    let outputs = machine.say_as(header(id('b'), 7050), link, ping());
    assert!(is_pong(&outputs, link), "a stranger's too");
    assert!(!machine.knows(&id('b')));
    let outputs = machine.say_as(header(id('b'), 7050), link, Body::Meet(Heartbeat::default()));
    assert!(is_pong(&outputs, link));
    assert!(machine.cluster.nodes_text().contains("10.0.0.9:7050@17050 handshake - 0 0 0 disconnected\n"));
}

#[test]
fn an_overtaken_heartbeat_does_not_take_back_the_report_of_a_crash() {
    let mut machine = TestMachine::new();
    let voter = machine.join('a', |header| (header.slots, header.config_epoch) = (slots(100..200), 2));
    let crashed = machine.join('b', |_| {});
    machine.cluster.handle_link_closed(machine.now, crashed.to, LinkEnd::InOrder);
    let tell = |machine: &mut TestMachine, flags| {
        log(&machine.say(&voter, voter.from, ping_about(vec![gossip(crashed.id, flags)])))
    };
    assert!(tell(&mut machine, NodeFlags::MASTER.with(NodeFlags::PFAIL)).contains("as not reachable"));
    assert!(!tell(&mut machine, NodeFlags::MASTER).contains("is back online"));
    machine.tick(300);
    assert!(tell(&mut machine, NodeFlags::MASTER).contains("is back online"));
}

#[test]
fn slots_keep_an_owner_in_each_order_of_the_messages_about_a_failover() {
    let follows = |digit| ClaimedRole::Replica { of: Some(id(digit)) };
    for order in [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]] {
        let mut machine = TestMachine::new();
        let old = machine.join('a', |header| (header.slots, header.config_epoch) = (slots(100..200), 2));
        let new = machine.join('b', |header| header.role = follows('a'));
        let messages = [(&new, follows('a'), 2), (&new, ClaimedRole::Primary, 3), (&old, follows('b'), 3)];
        let owns = |machine: &TestMachine, id| machine.line(id).contains(&"100-199".to_owned());
        for (sender, role, epoch) in order.map(|at| messages[at]) {
            let mut header = sender.header.clone();
            (header.role, header.config_epoch, header.slots) = (role, epoch, slots(100..200));
            machine.say_as(header, sender.from, ping());
            assert!(owns(&machine, &old.id) || owns(&machine, &new.id), "{order:?}");
        }
        assert!(owns(&machine, &new.id), "{order:?}");
    }
}

#[test]
fn what_we_send_is_what_the_reference_wants() {
    let mut machine = TestMachine::new();
    let puppet = machine.join('a', |_| {});
    let outputs = machine.say(&puppet, puppet.from, ping());
    let (_, pong) = &sent(&outputs)[0];
    let header = &pong.header;
    assert_eq!(header.sender, Some(machine.cluster.my_id()));
    assert_eq!(
        header.flags,
        NodeFlags::MYSELF.with(NodeFlags::MASTER).with(NodeFlags::LIGHT),
        "no bit that we do not implement"
    );
    assert_eq!((header.port, header.bus_port, header.other_port), (7000, 17000, 0));
    assert_eq!((header.current_epoch, header.config_epoch), (1, 1));
    assert_eq!(header.slots, slots(0..100));
    assert_eq!(header.message_flags, MessageFlags::EXT_DATA);
    assert!(header.ip.is_empty() && header.role == ClaimedRole::Primary && header.state_is_fail);
    let Body::Pong(beat) = &pong.body else { panic!() };
    assert_eq!(beat.extensions, [Extension::ShardId(machine.cluster.my_shard_id())]);
    assert!(beat.gossip.len() <= 1);
}

#[test]
fn the_zone_is_not_sent_to_redis() {
    let mut machine = TestMachine::new();
    let settings = cluster::Settings { zone: "eu-1a".to_owned(), ..machine.cluster.settings().clone() };
    machine.cluster.set_settings(settings, machine.now);
    for (digit, is_valkey) in [('a', false), ('b', true)] {
        let puppet =
            machine.join(digit, |header| header.flags = header.flags.with_if(is_valkey, NodeFlags::LIGHT));
        let (_, pong) = &sent(&machine.say(&puppet, puppet.from, ping()))[0];
        let Body::Pong(beat) = &pong.body else { panic!("{pong:?}") };
        assert_eq!(beat.extensions.contains(&Extension::Zone(b"eu-1a".to_vec())), is_valkey);
    }
}

#[test]
fn a_bus_over_tls_has_the_tls_port_first() {
    let mut machine = TestMachine::new();
    let settings =
        cluster::Settings { tls_port: 7443, tls_cluster: true, ..machine.cluster.settings().clone() };
    machine.cluster.set_settings(settings, machine.now);
    let puppet = machine.join('a', |header| header.other_port = 6000);
    let outputs = machine.say(&puppet, puppet.from, ping_about(vec![gossip(id('c'), NodeFlags::MASTER)]));
    let header = &sent(&outputs)[0].1.header;
    assert_eq!((header.port, header.other_port), (7443, 7000));
    assert_eq!(machine.line(&id('a'))[1], "10.0.0.9:6000@17010");
    assert!(machine.cluster.nodes_text().contains("10.0.0.77:0@17777"), "gossip names the TLS port, too");
}

#[test]
fn nodes_are_added_by_gossip_of_members_only() {
    let mut machine = TestMachine::new();
    let link = machine.stranger();
    machine.say_as(header(id('b'), 7050), link, ping_about(vec![gossip(id('c'), NodeFlags::MASTER)]));
    let meet =
        Body::Meet(Heartbeat { gossip: vec![gossip(id('c'), NodeFlags::MASTER)], ..Heartbeat::default() });
    machine.say_as(header(id('b'), 7050), link, meet);
    assert!(!machine.knows(&id('c')));

    let puppet = machine.join('a', |_| {});
    let entries = vec![
        gossip(
            id('c'),
            NodeFlags::SLAVE.with(NodeFlags(0xfc00)).with(NodeFlags::MYSELF).with(NodeFlags::NOFAILOVER),
        ),
        gossip(id('d'), NodeFlags::MASTER.with(NodeFlags::NOADDR)),
        gossip(id('e'), NodeFlags::MASTER.with(NodeFlags::FAIL)),
    ];
    machine.say(&puppet, puppet.from, ping_about(entries));
    assert_eq!(machine.line(&id('c'))[1..4], ["10.0.0.77:7777@17777", "slave,nofailover", "-"]);
    assert!(!machine.knows(&id('d')), "a node without address helps nobody");
    assert_eq!(machine.line(&id('e'))[2], "master,fail");
}

#[test]
fn a_text_that_would_break_nodes_conf_is_not_taken() {
    let mut machine = TestMachine::new();
    let puppet = machine.join('a', |_| {});
    let mut entry = gossip(id('c'), NodeFlags::MASTER);
    entry.ip = b"1.2.3.4 x\n".to_vec();
    let mut header = puppet.header.clone();
    header.message_flags = MessageFlags::EXT_DATA;
    header.ip = b"1.2.3.4,".to_vec();
    let body = Body::Ping(Heartbeat {
        gossip: vec![entry],
        gossip_dropped: 0,
        extensions: vec![
            Extension::Hostname(b"good.example".to_vec()),
            Extension::HumanNodename(b"a b\nvars currentEpoch 99".to_vec()),
        ],
    });
    machine.say_as(header, puppet.from, body);
    assert!(!machine.knows(&id('c')));
    assert_eq!(
        machine.line(&puppet.id)[1],
        format!("10.0.0.9:{0}@{1},good.example", puppet.port, puppet.port + 10_000)
    );
}

#[test]
fn messages_that_are_wrong_are_dropped_and_their_link_kept() {
    let mut machine = TestMachine::new();
    let puppet = machine.join('a', |_| {});
    let mut wrong_version = Message { header: puppet.header.clone(), body: ping() }.encode();
    wrong_version[9] = 2;
    let mut wrong_length = Message { header: puppet.header.clone(), body: ping() }.encode();
    wrong_length.push(0);
    wrong_length[4..8].copy_from_slice(&2257u32.to_be_bytes());
    for bytes in [wrong_version, wrong_length] {
        let outputs = machine.bytes(puppet.from, &bytes);
        assert!(sent(&outputs).is_empty() && !closed(&outputs, puppet.from), "{}", log(&outputs));
        assert!(is_pong(&machine.say(&puppet, puppet.from, ping()), puppet.from), "the next is understood");
    }
}

#[test]
fn a_stream_that_is_none_ends_its_link() {
    for bytes in [&b"GET / HTTP/1.1\r\n"[..], b"RCmb\0\0\x08\xcf\0\x01\0\0\0\0\0\0", b"RCmb\xff\xff\xff\xff"]
    {
        let mut machine = TestMachine::new();
        let puppet = machine.join('a', |_| {});
        let outputs = machine.bytes(puppet.from, bytes);
        assert!(closed(&outputs, puppet.from), "{}", log(&outputs));
        let again = machine.say(&puppet, puppet.from, ping());
        assert!(again.is_empty(), "a closed link is forgotten");
    }
}

#[test]
fn unknown_types_count_as_a_sign_of_life_and_teach_epochs() {
    let mut machine = TestMachine::new();
    let mut puppet = machine.join('a', |_| {});
    puppet.header.current_epoch = 42;
    let outputs = machine.say(&puppet, puppet.from, Body::Unknown { kind: 77, body: b"future".to_vec() });
    assert!(log(&outputs).contains("unknown packet type: 77") && !closed(&outputs, puppet.from));
    assert_eq!(machine.cluster.current_epoch(), 42);
}

#[test]
fn publications_of_members_reach_our_subscribers_and_strangers_do_not() {
    let mut machine = TestMachine::new();
    let puppet = machine.join('a', |_| {});
    let body = |recipients| {
        Body::Publish(Publication { channel: b"c".to_vec(), message: b"m".to_vec() }, recipients)
    };
    let published = |outputs: &[Output]| {
        outputs
            .iter()
            .filter_map(|o| if let Output::Publish { shard, .. } = o { Some(*shard) } else { None })
            .collect::<Vec<_>>()
    };
    assert_eq!(published(&machine.say(&puppet, puppet.from, body(Recipients::Cluster))), [false]);
    assert_eq!(published(&machine.say(&puppet, puppet.from, body(Recipients::Shard))), [true]);
    let light =
        Packet::Light(Publication { channel: b"c".to_vec(), message: b"m".to_vec() }, Recipients::Cluster)
            .encode();
    assert_eq!(published(&machine.bytes(puppet.from, &light)), [false]);
    let link = machine.stranger();
    assert_eq!(published(&machine.say_as(header(id('b'), 7050), link, body(Recipients::Cluster))), []);
    let outputs = machine.bytes(link, &light);
    assert!(published(&outputs).is_empty() && closed(&outputs, link));

    machine.cluster.publish(machine.now, false, b"news".to_vec(), b"text".to_vec());
    machine.cluster.publish(machine.now, true, b"news".to_vec(), b"text".to_vec());
    let outputs = machine.outputs();
    let messages = sent(&outputs);
    assert_eq!(messages.len(), 1, "nobody else is of our shard");
    assert_eq!(messages[0].0, puppet.to);

    let reader = machine.join('c', |header| header.flags = header.flags.with(NodeFlags::LIGHT));
    let now = machine.now;
    let mut lengths = |now_ms: u64| {
        machine.cluster.publish(now_ms, false, b"news".to_vec(), b"text".to_vec());
        let sends = machine.outputs().into_iter().filter_map(|output| match output {
            Output::Send { link, bytes } => Some((link, bytes.len())),
            _ => None,
        });
        sends.collect::<std::collections::BTreeMap<LinkId, usize>>()
    };
    let full = 2256 + 16;
    assert_eq!(lengths(now), [(puppet.to, full), (reader.to, full)].into(), "a new node may not know us yet");
    assert_eq!(lengths(now + 60_000), [(puppet.to, full), (reader.to, 16 + 16)].into());
}

#[test]
fn fail_messages_are_obeyed_from_members_only_and_never_about_us() {
    let mut machine = TestMachine::new();
    let puppet = machine.join('a', |_| {});
    let other = machine.join('b', |_| {});
    let link = machine.stranger();
    machine.say_as(header(id('z'), 7050), link, Body::Fail(Some(other.id)));
    assert_eq!(machine.line(&other.id)[2], "master");
    machine.say(&puppet, puppet.from, Body::Fail(Some(machine.cluster.my_id())));
    machine.say(&puppet, puppet.from, Body::Fail(None));
    machine.say(&puppet, puppet.from, Body::Fail(Some(id('y'))));
    assert!(!machine.cluster.nodes_text().contains("fail"));
    machine.say(&puppet, puppet.from, Body::Fail(Some(other.id)));
    assert_eq!(machine.line(&other.id)[2], "master,fail");
    // The node has no slots, so its next pong is enough.
    machine.say(&other, other.to, Body::Pong(Heartbeat::default()));
    assert_eq!(machine.line(&other.id)[2], "master");
}

#[test]
fn roles_are_followed_and_a_primary_turned_replica_loses_its_slots() {
    let mut machine = TestMachine::new();
    let mut one = machine.join('a', |header| {
        header.slots = slots(100..200);
        header.config_epoch = 5;
    });
    let mut two = machine.join('b', |header| {
        header.role = ClaimedRole::Replica { of: Some(id('a')) };
        header.flags = NodeFlags::MYSELF.with(NodeFlags::SLAVE);
        header.slots = slots(100..200);
        header.config_epoch = 5;
        header.offset = 77;
    });
    assert_eq!(machine.line(&two.id)[2..7], ["slave", one.id.as_str(), "0", &machine.now.to_string(), "5"]);
    let replicas = machine.cluster.replicas(one.id.as_bytes(), ClientKind::default()).unwrap();
    assert!(replicas.len() == 1 && replicas[0].starts_with(two.id.as_str()));
    assert_eq!(
        machine.cluster.replicas(two.id.as_bytes(), ClientKind::default()).unwrap_err().to_string(),
        "The specified node is not a master"
    );

    // The replica is elected, and claims the slots under epoch 6.
    two.header.role = ClaimedRole::Primary;
    two.header.config_epoch = 6;
    two.header.current_epoch = 6;
    let outputs = machine.say(&two, two.from, ping());
    assert!(outputs.iter().any(|output| matches!(output, Output::Save { fsync: true, .. })));
    assert_eq!(machine.line(&two.id)[8..], ["100-199"]);
    assert_eq!(machine.line(&one.id).len(), 8, "nothing is left to the old primary");
    // An operator has moved one more slot there under the same epoch. That change does not wait for the disk.
    two.header.slots = slots(99..200);
    let outputs = machine.say(&two, two.from, ping());
    assert!(outputs.iter().any(|output| matches!(output, Output::Save { fsync: false, .. })));
    assert_eq!(machine.line(&two.id)[8..], ["99-199"]);

    // The old primary returns with its old claim, and is corrected.
    let outputs = machine.say(&one, one.from, ping());
    let update =
        sent(&outputs).into_iter().find(|(link, _)| *link == one.to).expect("an UPDATE on our link to it").1;
    let Body::Update { config_epoch, node, slots: claimed } = update.body else {
        panic!("{:?}", update.body)
    };
    assert_eq!((config_epoch, node, *claimed), (6, Some(two.id), slots(99..200)));

    // The old primary becomes a replica of the new one.
    one.header.role = ClaimedRole::Replica { of: Some(two.id) };
    one.header.config_epoch = 6;
    one.header.slots = slots(99..200);
    let outputs = machine.say(&one, one.from, ping());
    assert!(sent(&outputs).iter().all(|(_, message)| !matches!(message.body, Body::Update { .. })));
    assert_eq!(machine.line(&one.id)[2..4], ["slave".to_owned(), two.id.to_string()]);
}

#[test]
fn an_update_binds_slots_to_a_known_node_with_a_newer_epoch() {
    let mut machine = TestMachine::new();
    let one = machine.join('a', |header| {
        header.slots = slots(100..200);
        header.config_epoch = 5;
    });
    let two = machine.join('b', |_| {});
    let update =
        |epoch, node| Body::Update { config_epoch: epoch, node: Some(node), slots: Box::new(slots(1..150)) };
    machine.say(&one, one.from, update(9, id('f')));
    machine.say(&one, one.from, update(0, two.id));
    assert_eq!(machine.line(&two.id).len(), 8);
    let outputs = machine.say(&one, one.from, update(4, two.id));
    assert_eq!(machine.line(&two.id)[8..], ["1-99"], "ours had epoch 1, the other's has 5");
    let order: Vec<&str> = outputs
        .iter()
        .filter_map(|output| match output {
            Output::Save { fsync: true, .. } => Some("save"),
            Output::Routing(map) => Some(if map.mine == slots(0..1) { "routing" } else { "wrong" }),
            Output::FindKeys(lost) => Some(if **lost == slots(1..100) { "find" } else { "wrong" }),
            _ => None,
        })
        .collect();
    assert_eq!(order, ["save", "routing", "find"]);
}

#[test]
fn a_node_that_sends_anything_is_alive_even_if_its_pongs_are_late() {
    let mut machine = TestMachine::new();
    let puppet = machine.join('a', |_| {});
    for _ in 0..40 {
        machine.tick(TIMEOUT / 10);
        machine.say(&puppet, puppet.from, Body::Fail(None));
    }
    assert_eq!(machine.line(&puppet.id)[2], "master");
    assert_ne!(machine.line(&puppet.id)[4], "0", "a ping has been unanswered all the time");
    machine.tick(TIMEOUT + 200);
    assert_eq!(machine.line(&puppet.id)[2], "master,fail", "alone with slots, we need nobody's word");
}

fn dialed(outputs: &[Output], puppet: &Puppet) -> Option<cluster::LinkId> {
    outputs.iter().find_map(|output| match output {
        Output::Connect { link, port, .. } if *port == puppet.port + 10_000 => Some(*link),
        _ => None,
    })
}

#[test]
fn the_silence_of_a_node_that_refuses_connections_counts_from_the_first_refusal() {
    let mut machine = TestMachine::new();
    let puppet = machine.join('a', |_| {});
    machine.cluster.handle_link_closed(machine.now, puppet.to, LinkEnd::InOrder);
    let link = dialed(&machine.tick(100), &puppet).expect("it is dialed again at once");
    assert_eq!(machine.line(&puppet.id)[4], "0");
    machine.cluster.handle_connect_failed(machine.now, link);
    assert_eq!(machine.line(&puppet.id)[4], machine.now.to_string());
}

#[test]
fn a_silent_link_is_renewed_and_one_over_its_limit_closed() {
    let mut machine = TestMachine::new();
    let puppet = machine.join('a', |_| {});
    let outputs = machine.tick(TIMEOUT + TIMEOUT / 2 + 500);
    assert!(closed(&outputs, puppet.to), "no answer for half the timeout, on a link older than the timeout");
    let renewed = dialed(&outputs, &puppet).expect("a new link to it");
    let asked_at = machine.line(&puppet.id)[4].clone();
    machine.cluster.handle_connected(machine.now, renewed, "10.0.0.1");
    let outputs = machine.outputs();
    assert!(matches!(&sent(&outputs)[..], [(link, message)] if *link == renewed && message.body.kind() == 0));
    assert_eq!(machine.line(&puppet.id)[4], asked_at, "a new link is no new patience");

    let mut machine = TestMachine::new();
    let puppet = machine.join('a', |_| {});
    let settings = cluster::Settings { link_sendbuf_limit: 1000, ..machine.cluster.settings().clone() };
    machine.cluster.set_settings(settings, machine.now);
    machine.cluster.handle_link_writable_info(puppet.to, 1000);
    assert!(!closed(&machine.tick(100), puppet.to));
    machine.cluster.handle_link_writable_info(puppet.to, 1001);
    assert!(closed(&machine.tick(100), puppet.to));
    assert!(machine.cluster.info_text().ends_with("total_cluster_links_buffer_limit_exceeded:1\r\n"));
}

#[test]
fn strangers_are_bounded() {
    let mut machine = TestMachine::new();
    let first = machine.stranger();
    let mut last = first;
    for _ in 0..1100 {
        last = machine.stranger();
    }
    assert!(machine.say_as(header(id('b'), 7050), first, ping()).is_empty(), "the oldest had to go");
    assert!(is_pong(&machine.say_as(header(id('b'), 7050), last, ping()), last));
    // Each MEET names another port. The node table must not grow without end.
    for port in 1..3000 {
        machine.say_as(header(id('b'), port), last, Body::Meet(Heartbeat::default()));
    }
    assert!(machine.cluster.nodes_text().lines().count() < 600);
    // An unknown node may not announce a message that is longer than unknown nodes may send.
    let mut bytes = b"RCmb".to_vec();
    bytes.extend((64u32 << 20).to_be_bytes());
    assert!(closed(&machine.bytes(last, &bytes), last));
}

#[test]
fn an_epoch_at_the_end_of_numbers_does_no_harm() {
    let mut machine = TestMachine::new();
    let mut puppet = machine.join('f', |_| {});
    puppet.header.current_epoch = u64::MAX;
    puppet.header.config_epoch = 1;
    let outputs = machine.say(&puppet, puppet.from, ping());
    assert!(log(&outputs).contains("run out of epochs") || machine.cluster.my_config_epoch() == 1);
    assert_eq!(machine.cluster.bump_epoch(machine.now), (false, 1));
}

/// A member sends nonsense. Whatever it sends, the machine goes on, keeps its name, and can read its own file.
#[test]
fn random_messages_of_a_member_never_panic() {
    for seed in 0..20u64 {
        let mut machine = TestMachine::new();
        let puppets: Vec<Puppet> =
            ['a', 'b', 'c'].into_iter().map(|digit| machine.join(digit, |_| {})).collect();
        let my_id = machine.cluster.my_id();
        let mut state = seed.wrapping_mul(0x9E37_79B9_7F4A_7C15) | 1;
        let mut random = move |bound: u64| {
            state ^= state << 13;
            state ^= state >> 7;
            state ^= state << 17;
            state % bound
        };
        let mut disk = Vec::new();
        for _ in 0..300 {
            let puppet = &puppets[random(3) as usize];
            let mut names = vec![my_id, id('z')];
            names.extend(puppets.iter().map(|puppet| puppet.id));
            let mut name = || names[random(names.len() as u64) as usize];
            let (one, other, third) = (name(), name(), name());
            let mut header = puppet.header.clone();
            header.sender = Some(one);
            header.current_epoch = random(50);
            header.config_epoch = random(50);
            header.flags = NodeFlags(random(1 << 16) as u16);
            header.message_flags = MessageFlags(random(8) as u8 | 4);
            let start = random(300) as u16;
            header.slots = slots(start..start + random(300) as u16);
            if random(3) == 0 {
                header.role = ClaimedRole::Replica { of: Some(other) };
            }
            let beat = Heartbeat {
                gossip: vec![
                    gossip(other, NodeFlags(random(1 << 16) as u16)),
                    gossip(third, NodeFlags(random(1 << 16) as u16)),
                ],
                gossip_dropped: 0,
                extensions: vec![if random(20) == 0 {
                    Extension::ForgottenNode { node: third, ttl_s: random(u64::MAX) }
                } else {
                    Extension::Hostname(b"h.example".to_vec())
                }],
            };
            let body = match random(9) {
                0 => Body::Fail(Some(other)),
                1 => Body::Update {
                    config_epoch: random(60),
                    node: Some(other),
                    slots: Box::new(slots(start..start + 200)),
                },
                2 => Body::AuthRequest,
                3 => Body::AuthAck,
                4 => Body::ManualFailoverStart,
                5 => Body::Meet(beat),
                6 => Body::Pong(beat),
                _ => Body::Ping(beat),
            };
            let mut bytes = Message { header, body }.encode();
            for _ in 0..random(3) {
                let place = 8 + random((bytes.len() - 8) as u64) as usize;
                bytes[place] = random(256) as u8;
            }
            let link = if random(3) == 0 { puppet.to } else { puppet.from };
            let mut outputs = machine.bytes(link, &bytes);
            outputs.extend(machine.tick(random(3) * 100));
            for output in &outputs {
                match output {
                    Output::Save { text, .. } => disk = text.clone(),
                    Output::Send { bytes, .. } => {
                        assert!(Packet::decode(bytes).is_ok() && bytes.len() >= HEADER_LEN)
                    }
                    _ => {}
                }
            }
        }
        assert_eq!(machine.cluster.my_id(), my_id);
        let again = cluster::Cluster::load(&disk, machine.cluster.settings().clone(), 1, machine.now)
            .expect("its own file");
        assert_eq!(again.my_id(), my_id);
    }
}
