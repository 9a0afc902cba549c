//! Tests who gets published messages, and in which order: on a node with several cores, and in clusters and chains with Redis nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{Read, Write};
use std::net::TcpStream;

use ringslot_tests::client::Client;
use ringslot_tests::nodes::{self, AGREE, add_replica, agree, create, my_id, redis_cli_ok};
use ringslot_tests::process;
use ringslot_tests::program::Program;
use ringslot_tests::proxy::Proxy;
use ringslot_tests::replicas;
use ringslot_tests::reply::Value;
use ringslot_tests::server::{Server, Setup};
use ringslot_tests::wait;
use ringslot_tests::with_reference_and_peers;

const CHANNELS: [&str; 4] = ["a", "b", "c", "d"];

/// A client that subscribes to all channels: to two by their names, and to the others by a pattern.
fn subscriber(server: &Server) -> Client {
    let mut client = server.client();
    client.send(&["SUBSCRIBE", "a", "b"]).expect("the server listens");
    client.send(&["PSUBSCRIBE", "[cd]"]).expect("the server listens");
    (0..3).for_each(|_| drop(client.try_read().expect("a confirmation")));
    client
}

/// Returns the next message, whichever subscription has brought it.
fn next(client: &mut Client) -> String {
    let message = client.try_read().expect("a message");
    message.items().last().expect("a text").text()
}

/// Publishes numbered messages on all channels in turn, each when the one before is answered, and the last one as `end`.
fn publish(client: &mut Client, name: usize, numbers: std::ops::Range<usize>) {
    for number in numbers {
        client.call(&["PUBLISH", CHANNELS[number % CHANNELS.len()], &format!("{name}:{number}")]);
    }
}

/// Reads until each publisher has ended. Returns the numbers of each publisher in their order.
fn read_all(client: &mut Client, publishers: usize) -> BTreeMap<usize, Vec<usize>> {
    let (mut heard, mut ends) = (BTreeMap::<usize, Vec<usize>>::new(), 0);
    while ends < publishers {
        let text = next(client);
        match text.split_once(':') {
            None => ends += 1,
            Some((name, number)) => {
                let name = name.parse().expect("a number");
                heard.entry(name).or_default().push(number.parse().expect("a number"));
            }
        }
    }
    heard
}

with_reference_and_peers!(each_message_reaches_each_node_of_a_mixed_cluster_once_and_in_order);
fn each_message_reaches_each_node_of_a_mixed_cluster_once_and_in_order(peer: &Program) {
    const MESSAGES: usize = 400;
    let node = |program: &Program| Setup::of(program).cores(2).cluster().start();
    let (ours, theirs) = (Program::subject(), peer.clone());
    let servers = [node(&ours), node(&theirs), node(&ours)];
    create(&servers.each_ref());
    let replicas = [node(&ours), node(&theirs)];
    add_replica(&replicas[0], &servers[1]);
    add_replica(&replicas[1], &servers[0]);
    let all: Vec<&Server> = servers.iter().chain(&replicas).collect();
    wait::until_ok("the replicas are known", AGREE, || agree(&all));
    // Valkey drops messages that come on a link before the first ping. CLUSTER LINKS shows such a link only after it.
    for server in &all {
        wait::until_ok("the node has two links with each other one", AGREE, || {
            match server.client().call(&["CLUSTER", "LINKS"]).items().len() {
                links if links == 2 * (all.len() - 1) => Ok(()),
                links => Err(format!("port {} has {links} links", server.port())),
            }
        });
    }
    let mut subscribers: Vec<Client> =
        all.iter().flat_map(|server| [subscriber(server), subscriber(server)]).collect();
    std::thread::scope(|threads| {
        for (name, server) in all.iter().enumerate() {
            threads.spawn(move || {
                let mut client = server.client();
                publish(&mut client, name, 0..MESSAGES);
                client.call(&["PUBLISH", "a", "end"]);
            });
        }
    });
    let expected: Vec<usize> = (0..MESSAGES).collect();
    for (number, client) in subscribers.iter_mut().enumerate() {
        let heard = read_all(client, all.len());
        assert_eq!(heard.len(), all.len());
        for (name, numbers) in heard {
            assert_eq!(numbers, expected, "subscriber {number}, publisher {name}");
        }
    }
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn only_messages_that_were_sent_while_a_link_was_cut_are_lost() {
    const MESSAGES: usize = 3000;
    let near = Setup::subject(2).cluster().start();
    // The other nodes reach the bus of this one through the proxy.
    let proxy = Proxy::to(near.port() + 10_000);
    near.client().call(&["CONFIG", "SET", "cluster-announce-bus-port", &proxy.port().to_string()]).ok();
    let far = [Setup::of(&Program::reference()).cluster().start(), Setup::subject(1).cluster().start()];
    create(&[&near, &far[0], &far[1]]);
    let mut subscribers = [subscriber(&near), subscriber(&near)];
    let mut publishers = [far[0].client(), far[1].client()];
    for (name, client) in publishers.iter_mut().enumerate() {
        publish(client, name, 0..MESSAGES / 3);
    }
    // What is on its way when a link breaks is lost, too.
    for client in &mut subscribers {
        (0..2 * MESSAGES / 3).for_each(|_| drop(next(client)));
    }
    proxy.cut();
    for (name, client) in publishers.iter_mut().enumerate() {
        publish(client, name, MESSAGES / 3..2 * MESSAGES / 3);
    }
    wait::until_ok("the links are back", AGREE, || {
        for (name, client) in publishers.iter_mut().enumerate() {
            client.call(&["PUBLISH", "a", &format!("{name}:{MESSAGES}")]);
        }
        let alive = |server: &Server| {
            let lines = nodes::nodes(&mut server.client())?;
            let line = lines.get(&my_id(&mut near.client())).ok_or("unknown")?;
            if line.connected { Ok(()) } else { Err("not connected".to_string()) }
        };
        far.iter().try_for_each(alive)
    });
    for (name, client) in publishers.iter_mut().enumerate() {
        publish(client, name, 2 * MESSAGES / 3..MESSAGES);
        client.call(&["PUBLISH", "a", "end"]);
    }
    for client in &mut subscribers {
        for (name, numbers) in read_all(client, 2) {
            let numbers: Vec<usize> = numbers.into_iter().filter(|number| *number != MESSAGES).collect();
            assert!(numbers.is_sorted_by(|a, b| a < b), "publisher {name}: in order and none twice");
            let after = 2 * MESSAGES / 3..MESSAGES;
            let missing: Vec<usize> = after.filter(|number| numbers.binary_search(number).is_err()).collect();
            assert!(missing.is_empty(), "publisher {name}: {missing:?} are lost");
        }
    }
}

/// Outside of a cluster, a message goes down a chain of replicas, whichever of them are Redis.
#[test]
#[ignore = "needs Redis: make test-all"]
fn a_message_reaches_the_replicas_below() {
    for kinds in [[true, true, true], [false, true, false]] {
        let chain = kinds.map(|is_ours| {
            let program = if is_ours { Program::subject() } else { Program::reference() };
            replicas::server(program, 2, &[])
        });
        let mut clients = chain.each_ref().map(Server::client);
        for i in 1..chain.len() {
            replicas::follow(&mut clients[i], chain[i - 1].port());
            let (above, below) = clients.split_at_mut(i);
            replicas::wait_in_sync(&mut above[i - 1], &mut below[0]);
        }
        let mut subscribers = chain.each_ref().map(subscriber);
        for (from, client) in clients.iter_mut().enumerate() {
            assert_eq!(client.call(&["PUBLISH", "a", &format!("from {from}")]), Value::Integer(1));
        }
        clients[0].call(&["PUBLISH", "c", "last"]);
        for (i, subscriber) in subscribers.iter_mut().enumerate() {
            let messages = std::iter::from_fn(|| Some(next(subscriber)));
            let heard: BTreeSet<String> = messages.take_while(|text| text != "last").collect();
            let expected = BTreeSet::from([0, i].map(|from| format!("from {from}")));
            assert_eq!(heard, expected, "node {i} of {kinds:?}");
        }
    }
}

with_reference_and_peers!(shard_channels_end_where_their_slot_leaves_the_shard);
fn shard_channels_end_where_their_slot_leaves_the_shard(peer: &Program) {
    let node = |program: &Program| Setup::of(program).cores(2).cluster().start();
    let (ours, theirs) = (Program::subject(), peer.clone());
    let (servers, replica) = ([node(&ours), node(&theirs), node(&ours)], node(&ours));
    create(&servers.each_ref());
    add_replica(&replica, &servers[0]);
    wait::until_ok("the replica is known", AGREE, || {
        agree(&[&servers[0], &servers[1], &servers[2], &replica])
    });
    // The first node has slot 0, in which this channel is.
    let channel = "06S";
    let mut subscribers = [servers[0].client(), replica.client()];
    for client in &mut subscribers {
        assert_eq!(client.call(&["SSUBSCRIBE", channel]).items()[0].text(), "ssubscribe");
    }
    let moved = servers[1].client().call(&["SSUBSCRIBE", channel]).text();
    assert!(moved.starts_with("MOVED 0 "), "{moved}");
    assert_eq!(servers[0].client().call(&["SPUBLISH", channel, "x"]), Value::Integer(1));
    subscribers.iter_mut().for_each(|client| assert_eq!(next(client), "x"));
    let address = |server: &Server| format!("127.0.0.1:{}", server.port());
    let (from, to) = (my_id(&mut servers[0].client()), my_id(&mut servers[1].client()));
    redis_cli_ok(&[
        "--cluster",
        "reshard",
        &address(&servers[0]),
        "--cluster-from",
        &from,
        "--cluster-to",
        &to,
        "--cluster-slots",
        "1",
        "--cluster-yes",
    ]);
    for client in &mut subscribers {
        let told: Vec<String> = client.try_read().expect("the end").items().iter().map(Value::text).collect();
        assert_eq!(told, ["sunsubscribe", channel, "0"]);
        assert_eq!(client.call(&["PING"]), Value::Simple("PONG".into()), "it subscribes to nothing any more");
    }
}

#[test]
fn subscribers_on_all_cores_get_messages_in_one_order() {
    const MESSAGES: usize = 3000;
    let server = Setup::subject(2).start();
    let mut subscribers: Vec<Client> = (0..8).map(|_| subscriber(&server)).collect();
    std::thread::scope(|threads| {
        for name in 0..4 {
            let server = &server;
            threads.spawn(move || {
                let mut client = server.client();
                for number in 0..MESSAGES {
                    // A pipeline of keys of both cores, so that PUBLISH runs on either.
                    let key = format!("key:{number}");
                    let text = format!("{name}:{number}");
                    let commands = [vec!["SET", &key, "x"], vec!["PUBLISH", CHANNELS[number % 4], &text]];
                    assert_eq!(client.pipeline(&commands)[1], Value::Integer(8));
                }
                client.call(&["PUBLISH", "a", "end"]);
            });
        }
    });
    let mut first: Option<Vec<String>> = None;
    for client in &mut subscribers {
        let heard: Vec<String> = (0..4 * MESSAGES + 4).map(|_| next(client)).collect();
        let different = first.as_ref().and_then(|first| first.iter().zip(&heard).position(|(a, b)| a != b));
        assert_eq!(different, None, "the order of the first subscriber");
        first.get_or_insert(heard);
    }
}

/// The node of the subscriber is busy from before the SUBSCRIBE until after the message has come, by the bus or from its primary.
#[test]
fn a_message_of_another_node_reaches_a_subscription_that_was_not_read() {
    let assert_is_heard = |publisher: &Server, busy: &Server| {
        let (mut sleeper, mut subscriber, mut publisher) = (busy.client(), busy.client(), publisher.client());
        // Nodes drop messages while their links are being made.
        subscriber.call(&["SUBSCRIBE", "first"]);
        wait::until(AGREE, || {
            publisher.call(&["PUBLISH", "first", "first"]);
            subscriber.has_reply().then_some(())
        })
        .expect("messages come");
        sleeper.send(&["DEBUG", "SLEEP", "0.3"]).expect("the server listens");
        // If the node is not asleep by then, the message has to come all the more.
        std::thread::sleep(std::time::Duration::from_millis(100));
        subscriber.send(&["SUBSCRIBE", "result"]).expect("the server listens");
        publisher.call(&["PUBLISH", "result", "done"]);
        while next(&mut subscriber) != "done" {}
    };
    let [first, second] = [1, 2].map(|cores| Setup::subject(cores).cluster().start());
    nodes::join_halves(&first, &second);
    assert_is_heard(&first, &second);
    assert_is_heard(&second, &first);
    let [primary, replica] = [1, 1].map(|cores| Setup::subject(cores).start());
    replica.client().call(&["REPLICAOF", "127.0.0.1", &primary.port().to_string()]).ok();
    replicas::wait_in_sync(&mut primary.client(), &mut replica.client());
    assert_is_heard(&primary, &replica);
}

/// Many clients send SUBSCRIBE and go on with another connection, which may belong to another core.
#[test]
fn a_client_need_not_wait_for_the_confirmation() {
    let server = Setup::subject(2).start();
    let mut subscribers: Vec<Client> = (0..8).map(|_| server.client()).collect();
    let mut publishers: Vec<Client> = (0..4).map(|_| server.client()).collect();
    // `connect` returns before a core has accepted the connection, and no core can read it until then.
    subscribers.iter_mut().for_each(|subscriber| assert_eq!(subscriber.call(&["PING"]).text(), "PONG"));
    for round in 0..10_000 {
        let (subscriber, channel) = (&mut subscribers[round % 8], format!("job:{round}"));
        subscriber.send(&["SUBSCRIBE", &channel]).expect("the server listens");
        let publisher = &mut publishers[round / 8 % 4];
        let receivers = match round % 2 {
            0 => publisher.call(&["PUBLISH", &channel, "done"]),
            _ => publisher.pipeline(&[vec!["MULTI"], vec!["PUBLISH", &channel, "done"], vec!["EXEC"]])[2]
                .items()[0]
                .clone(),
        };
        assert_eq!(receivers, Value::Integer(1), "{channel}");
        let expected = ["subscribe", "message", "unsubscribe"];
        subscriber.send(&["UNSUBSCRIBE"]).expect("the server listens");
        let words = expected.iter().map(|_| subscriber.try_read().expect("a reply").items()[0].text());
        assert_eq!(words.collect::<Vec<_>>(), expected);
    }
}

#[test]
fn nothing_comes_after_unsubscribing() {
    let server = Setup::subject(2).start();
    let over = std::sync::atomic::AtomicBool::new(false);
    std::thread::scope(|threads| {
        for _ in 0..2 {
            threads.spawn(|| {
                let mut client = server.client();
                while !over.load(std::sync::atomic::Ordering::Relaxed) {
                    client.pipeline(&[
                        vec!["SET", "a", "1"],
                        vec!["PUBLISH", "a", "x"],
                        vec!["PUBLISH", "b", "x"],
                    ]);
                }
            });
        }
        let mut clients: Vec<Client> = (0..4).map(|_| server.client()).collect();
        let mut messages = 0;
        for round in 0..2000 {
            let client = &mut clients[round % 4];
            client.send(&["SUBSCRIBE", "a", "b"]).expect("the server listens");
            client.send(&["UNSUBSCRIBE"]).expect("the server listens");
            client.send(&["GET", "none"]).expect("the server listens");
            let mut confirmed = Vec::new();
            loop {
                let reply = client.try_read().expect("a reply");
                if reply == Value::Null {
                    break;
                }
                match reply.items()[0].text().as_str() {
                    "message" => {
                        let confirmations = |of: &str| confirmed.iter().filter(|word| *word == of).count();
                        assert!(confirmations("subscribe") > 0, "a message before the confirmation");
                        assert!(confirmations("unsubscribe") < 2, "a message after the confirmation");
                        messages += 1;
                    }
                    word => confirmed.push(word.to_string()),
                }
            }
            assert_eq!(confirmed, ["subscribe", "subscribe", "unsubscribe", "unsubscribe"]);
        }
        over.store(true, std::sync::atomic::Ordering::Relaxed);
        println!("{messages} messages came in between");
    });
}

#[test]
#[ignore = "needs thousands of open files: make test-all"]
fn a_message_for_clients_that_do_not_read_is_in_memory_once() {
    const SUBSCRIBERS: usize = 10_000;
    const TEXT: usize = 1_000;
    const MESSAGES: usize = 300;
    let _files = process::raise_open_files(SUBSCRIBERS as u64 + 500).unwrap_or_else(|why| panic!("{why}"));
    let server = Setup::subject(2).with("maxclients", "10100").start();
    let subscribe = |_| {
        let mut stream = TcpStream::connect(("127.0.0.1", server.port())).expect("the server accepts");
        stream.write_all(b"SUBSCRIBE a\r\n").expect("the server listens");
        let mut confirmation = [0; b"*3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:1\r\n".len()];
        stream.read_exact(&mut confirmation).expect("a confirmation");
        stream
    };
    let mut subscribers: Vec<TcpStream> = (0..SUBSCRIBERS).map(subscribe).collect();
    let before = process::resident_bytes(server.pid());
    // Each tenth does not read.
    let readers = subscribers.split_off(SUBSCRIBERS / 10);
    let length = b"*3\r\n$7\r\nmessage\r\n$1\r\na\r\n$1000\r\n\r\n".len() + TEXT;
    std::thread::scope(|threads| {
        for readers in readers.chunks(readers.len() / 2) {
            threads.spawn(move || {
                let mut buffer = vec![0; 10 * length];
                for _ in 0..MESSAGES / 10 {
                    readers.iter().for_each(|mut reader| reader.read_exact(&mut buffer).expect("messages"));
                }
            });
        }
        let (mut client, text) = (server.client(), "x".repeat(TEXT));
        for _ in 0..MESSAGES {
            assert_eq!(client.call(&["PUBLISH", "a", &text]), Value::Integer(SUBSCRIBERS as i64));
        }
    });
    let each = process::resident_bytes(server.pid()).saturating_sub(before) / (SUBSCRIBERS as u64 / 10);
    println!("{each} bytes for each client that does not read {} bytes", MESSAGES * length);
    assert!(each < 150_000, "{each} bytes for each client that does not read");
    assert_eq!(server.client().call(&["PING"]), Value::Simple("PONG".into()));
    drop((readers, subscribers));
}
