//! Connections follow the active cores, and their clients notice nothing.

use std::time::Duration;

use ringslot_tests::active_cores::force;
use ringslot_tests::certificates::Authority;
use ringslot_tests::client::Client;
use ringslot_tests::cluster::Cluster;
use ringslot_tests::nodes::sum_of_cores;
use ringslot_tests::reply::{Value, encode};
use ringslot_tests::server::{Setup, TempDir, free_port};
use ringslot_tests::wait;

const PATIENCE: Duration = Duration::from_secs(60);

/// Returns a field of INFO for each core.
fn of_cores(admin: &mut Client, field: &str) -> Vec<u64> {
    let info = admin.call(&["INFO", "cores"]).text();
    info.lines().filter(|line| line.contains(field)).map(|line| sum_of_cores(line, field)).collect()
}

fn moved(admin: &mut Client) -> u64 {
    of_cores(admin, "clients_from_cores=").iter().sum()
}

/// Makes so many cores active, and repeats `work` until exactly these have clients.
fn follow(admin: &mut Client, cores: u64, mut work: impl FnMut()) {
    force(admin, cores);
    wait::until_ok("the clients are on the active cores", PATIENCE, || {
        work();
        let clients = of_cores(admin, "clients=");
        let have_followed = (0..).zip(&clients).all(|(core, &count)| (count > 0) == (core < cores));
        have_followed.then_some(()).ok_or(format!("{clients:?}"))
    });
}

/// Returns a round of work for eight clients, each of which sends the next pipeline before it reads the last one's replies.
fn pipelines(connect: impl Fn() -> Client) -> impl FnMut() {
    let mut clients: Vec<_> =
        (0..8).map(|key| (connect(), encode(&["INCR", &key.to_string()]).repeat(10))).collect();
    clients.iter_mut().for_each(|(client, pipeline)| client.send_raw(pipeline).expect("it is taken"));
    let mut count = 0;
    move || {
        for (client, pipeline) in &mut clients {
            client.send_raw(pipeline).expect("it is taken");
            (1..=10).for_each(|n| assert_eq!(client.try_read(), Ok(Value::Integer(count + n))));
        }
        count += 10;
    }
}

#[test]
fn pipelines_go_on_with_tls_and_with_an_aof() {
    let authority = Authority::new("ca");
    let with_aof = Setup::subject(4).with("appendonly", "yes").with("appendfsync", "always");
    for server in [Setup::subject(4).tls(&authority), with_aof].map(Setup::start) {
        let (mut admin, mut round) = (server.client(), pipelines(|| server.client()));
        [1, 4, 2, 1, 3].into_iter().for_each(|cores| follow(&mut admin, cores, &mut round));
    }
}

#[test]
fn clients_of_the_unix_socket_spread() {
    let dir = TempDir::new("unix");
    let path = dir.path().join("socket");
    let server = Setup::subject(4).with("unixsocket", &path.display().to_string()).start();
    let (mut admin, mut round) = (server.client(), pipelines(|| Client::to_unix(&path)));
    [4, 1].into_iter().for_each(|cores| follow(&mut admin, cores, &mut round));
}

#[test]
fn subscribers_and_workers_miss_nothing() {
    let server = Setup::subject(3).start();
    let (mut admin, mut producer, mut worker) = (server.client(), server.client(), server.client());
    let mut subscribers = [(); 6].map(|()| server.client());
    subscribers.iter_mut().for_each(|client| drop(client.call(&["SUBSCRIBE", "news"])));
    let mut numbers = (0..).map(|number| number.to_string());
    for cores in [1, 3, 2, 1] {
        follow(&mut admin, cores, || {
            let texts: Vec<String> = numbers.by_ref().take(10).collect();
            for text in &texts {
                worker.send(&["BLPOP", "jobs", "0"]).expect("it is taken");
                assert_eq!(producer.call(&["PUBLISH", "news", text]).integer(), 6);
                producer.call(&["RPUSH", "jobs", text]).integer();
            }
            for client in subscribers.iter_mut().chain([&mut worker]) {
                for text in &texts {
                    assert_eq!(client.try_read().expect("a message").items().last().unwrap().text(), *text);
                }
            }
        });
    }
}

#[test]
fn new_connections_arrive_at_active_cores_also_at_a_new_port() {
    let server = Setup::subject(4).start();
    let mut admin = server.client();
    follow(&mut admin, 1, || ());
    let before = moved(&mut admin);
    for port in [server.port(), free_port()] {
        admin.call(&["CONFIG", "SET", "port", &port.to_string()]).ok();
        let mut clients = [(); 20].map(|()| Client::to_port(port));
        clients.iter_mut().for_each(|client| assert_eq!(client.call(&["PING"]).text(), "PONG"));
        assert_eq!(of_cores(&mut admin, "clients=")[1..], [0; 3]);
        assert_eq!(moved(&mut admin), before);
    }
}

#[test]
fn a_client_of_the_port_of_a_core_follows_its_slice() {
    let server = Setup::subject(3).cluster().with("cluster-core-ports", "yes").start();
    let mut admin = server.client();
    admin.call(&["CLUSTER", "ADDSLOTSRANGE", "0", "16383"]).ok();
    let port = admin.call(&["CLUSTER", "SLOTS"]).items()[2].items()[2].items()[1].integer();
    force(&mut admin, 1);
    drop(admin);
    let mut client = Client::to_port(port as u16);
    for (cores, expected) in [(1, [1, 0, 0]), (3, [0, 0, 1]), (2, [1, 0, 0])] {
        force(&mut client, cores);
        wait::until_ok("the client has moved", PATIENCE, || {
            let clients = of_cores(&mut client, "clients=");
            (clients == expected).then_some(()).ok_or(format!("{clients:?}"))
        });
        assert!(client.call(&["CLIENT", "LIST"]).text().contains("cmd=client|list"));
    }
}

#[test]
fn relayed_clients_move_with_their_links() {
    let shard = Cluster::one_address(&Setup::subject(2), 2);
    let mut admin = shard.servers[1].client();
    follow(&mut admin, 1, || ());
    let mut round = pipelines(|| shard.plain_client(1));
    round();
    for cores in [2, 1] {
        let before = moved(&mut admin);
        force(&mut admin, cores);
        wait::until_ok("half of the clients have moved", PATIENCE, || {
            round();
            (moved(&mut admin) >= before + 4).then_some(()).ok_or("too few have".into())
        });
    }
    shard.hand_over(1);
    (0..2).for_each(|_| round());
}
