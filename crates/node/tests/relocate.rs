//! Clients move to the core of their keys, and nobody notices.

use crate::harness::Node;

/// The first keys that are at home on a core of two.
fn keys(core: u8) -> Vec<String> {
    let is_there = |key: &String| slot::home_of(slot::slot_of(key.as_bytes()), 2) == core;
    (0..).map(|i| format!("key:{i}")).filter(is_there).take(8).collect()
}

/// Two cores, from which clients move after so many batches and milliseconds.
fn two_cores(batches: u32, ms: u64) -> Node {
    let mut node = Node::new(2);
    node.cores.iter_mut().for_each(|core| core.set_steady(batches, ms * 1_000));
    node
}

fn count(node: &mut Node, client: u8, key: &str, times: usize) {
    for _ in 0..times {
        assert!(node.say(client, &[b"INCR", key.as_bytes()]).starts_with(':'));
    }
}

#[test]
fn a_client_moves_with_everything_that_it_is() {
    let mut node = two_cores(5, 0);
    let key = &keys(1)[0];
    node.run(0, &[b"CLIENT", b"SETNAME", b"worker"]);
    node.run(0, &[b"SELECT", b"3"]);
    let id = node.say(0, &[b"CLIENT", b"ID"]);
    count(&mut node, 0, key, 5);
    assert_eq!(node.core_of(0), 0, "the next batch asks");
    // Pipelines that come while it moves are answered in their order.
    for round in 0..8 {
        node.send(0, &[&[b"INCR", key.as_bytes()], &[b"GET", key.as_bytes()]]);
        node.send(0, &[&[b"INCR", key.as_bytes()]]);
        node.settle();
        let first = 6 + 2 * round;
        let digits = first.to_string().len();
        let expected = format!(":{first}\r\n${digits}\r\n{first}\r\n:{}\r\n", first + 1);
        assert_eq!(String::from_utf8(node.replies(0)).unwrap(), expected);
    }
    assert_eq!(node.core_of(0), 1);
    assert_eq!(node.say(0, &[b"CLIENT", b"ID"]), id);
    let info = node.say(0, &[b"CLIENT", b"INFO"]);
    assert!(info.contains("name=worker"), "{info}");
    assert_eq!(node.say(0, &[b"EXISTS", key.as_bytes()]), ":1", "its database is the same");
    let cores = String::from_utf8(node.run(0, &[b"INFO", b"cores"])).unwrap();
    assert!(cores.contains("clients=1,") && cores.contains("clients=3,"), "{cores}");
    assert!(cores.contains("clients_from_cores=0,") && cores.contains("clients_from_cores=1,"), "{cores}");
}

#[test]
fn it_does_not_matter_in_how_many_parts_a_command_comes() {
    let mut node = two_cores(5, 0);
    let command = format!("INCR {}\r\n", keys(1)[0]);
    for _ in 0..6 {
        node.send_bytes(0, &command.as_bytes()[..7]);
        node.send_bytes(0, &command.as_bytes()[7..]);
        node.settle();
    }
    assert_eq!(node.core_of(0), 1);
}

#[test]
fn a_client_with_keys_on_both_cores_stays() {
    let mut node = two_cores(3, 0);
    let (here, there) = (keys(0), keys(1));
    for round in 0..20 {
        count(&mut node, 0, &there[round % 8], 3);
        match round % 3 {
            0 => count(&mut node, 0, &here[0], 1),
            1 => drop(node.run(0, &[b"MGET", here[0].as_bytes(), there[0].as_bytes()])),
            _ => drop(node.run(0, &[b"PING"])),
        }
    }
    assert_eq!(node.core_of(0), 0);
}

#[test]
fn a_client_does_not_move_back_and_forth() {
    let mut node = two_cores(3, 1_000);
    let (here, there) = (&keys(0)[0], &keys(1)[0]);
    let mut moves = 0;
    for round in 0..200 {
        let before = node.core_of(0);
        for _ in 0..12 {
            count(&mut node, 0, if round % 2 == 0 { there } else { here }, 1);
            node.pass_ms(200);
        }
        moves += usize::from(node.core_of(0) != before);
    }
    assert_eq!(moves, 1, "a second move takes four seconds of the same key");
}

#[test]
fn a_busy_core_takes_no_clients() {
    let mut node = two_cores(3, 0);
    let key = &keys(1)[0];
    let tick = |node: &mut Node, awake_us: u64| {
        node.pass_ms(1_000);
        node.cores[1].set_awake(awake_us, 0);
        node.settle();
        node.tick(1);
    };
    (1..=2).for_each(|second| tick(&mut node, second * 800_000));
    count(&mut node, 0, key, 20);
    assert_eq!(node.core_of(0), 0);
    tick(&mut node, 2 * 800_000 + 100_000);
    count(&mut node, 0, key, 20);
    assert_eq!(node.core_of(0), 1);
}

#[test]
fn clients_stay_spread() {
    let mut node = Node::new(2);
    node.cores.iter_mut().for_each(|core| core.set_steady(3, 0));
    let address: std::sync::Arc<str> = std::sync::Arc::from("test:1");
    // Others that do nothing: so the second core has more clients than the first, and takes no more.
    for other in 100..104 {
        let address = std::sync::Arc::clone(&address);
        node.cores[1].handle_accepted(
            node::ConnId(other),
            std::sync::Arc::clone(&address),
            address,
            true,
            None,
        );
    }
    count(&mut node, 0, &keys(1)[0], 20);
    assert_eq!(node.core_of(0), 0);
}

#[test]
fn a_quiet_core_takes_guests_and_sends_them_back_when_it_is_busy() {
    let mut node = Node::new(2);
    for other in 100..104 {
        node.cores[1].handle_accepted(node::ConnId(other), "test:1".into(), "test:1".into(), true, None);
    }
    let key = &keys(1)[0];
    count(&mut node, 0, key, 290);
    node.pass_ms(2);
    count(&mut node, 0, key, 10);
    let cores = [0, 20_000, 115_000].map(|awake_us| {
        node.pass_ms(100);
        node.play(1, |core| {
            core.set_awake(awake_us, 0);
            core.handle_timer();
        });
        node.settle();
        node.core_of(0)
    });
    assert_eq!(cores, [1, 1, 0]);
    count(&mut node, 0, key, 300);
    assert_eq!((node.core_of(0), node.say(0, &[b"INCR", key.as_bytes()]).as_str()), (0, ":601"));
}

/// At whatever moment of a move they come: CLIENT LIST shows each client once, and CLIENT KILL finds it.
#[test]
fn a_client_that_moves_is_listed_once_and_can_be_killed() {
    for (mover, asker) in [(0, 1), (0, 2), (1, 0), (1, 3)] {
        let key = &keys(1 - mover)[0];
        for delay in 0..12 {
            for kills in [false, true] {
                let mut node = two_cores(3, 0);
                let id = node.say(mover, &[b"CLIENT", b"ID"]);
                count(&mut node, mover, key, 4);
                node.send(mover, &[&[b"INCR", key.as_bytes()]]);
                for _ in 0..delay {
                    node.step();
                }
                if kills {
                    let answer = node.say(asker, &[b"CLIENT", b"KILL", b"ID", &id.as_bytes()[1..]]);
                    let left: usize = node.cores.iter().map(|core| core.connections()).sum();
                    assert_eq!((&answer[..], left), (":1", 3), "{mover} {asker} {delay}");
                } else {
                    let list = String::from_utf8(node.run(asker, &[b"CLIENT", b"LIST"])).unwrap();
                    let mut ids: Vec<&str> = list.lines().filter_map(|line| line.split(' ').next()).collect();
                    ids.retain(|word| word.starts_with("id="));
                    assert_eq!(ids, ["id=1", "id=2", "id=3", "id=4"], "{mover} {asker} {delay}");
                    assert_eq!(node.core_of(mover), 1 - mover);
                }
            }
        }
    }
}
