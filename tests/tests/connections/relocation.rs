//! Clients whose keys are all on one core are served by that core after some seconds, and notice nothing.
//!
//! On which core a client begins is the kernel's choice, so these tests connect until they have the one they need.

use std::time::{Duration, Instant};

use ringslot_tests::client::Client;
use ringslot_tests::nodes::{commands_of_cores, sum_of_cores};
use ringslot_tests::random::Random;
use ringslot_tests::reply::{encode, Value};
use ringslot_tests::server::{Server, Setup};
use ringslot_tests::wait;

/// A client moves after two seconds, if the machine is not too busy.
const PATIENCE: Duration = Duration::from_secs(60);
/// Between two pipelines: a core that is busy takes no clients.
const PAUSE: Duration = Duration::from_millis(5);

/// How many clients have moved.
fn moved(server: &Server) -> u64 {
    sum_of_cores(&server.client().call(&["INFO", "cores"]).text(), "clients_from_cores=")
}

/// For each core a client that it has, and a key that the other one has.
fn strangers(server: &Server) -> Vec<(Client, &'static str)> {
    // The numbers of clients would not tell a client's core: a connection that has sent nothing may be accepted at any time.
    let stranger_to = |key| {
        wait::until_ok("a client of the other core", PATIENCE, || {
            let mut client = server.client();
            let (_, before) = commands_of_cores(&mut client);
            client.call(&["GET", key]);
            let (_, after) = commands_of_cores(&mut client);
            (after > before).then_some((client, key)).ok_or_else(|| format!("it is on the core of {key}"))
        })
    };
    // Their slots are 11298 and 15495.
    ["{d}", "{a}"].map(stranger_to).into()
}

/// What CLIENT INFO says of a client, without what changes by itself.
fn who(client: &mut Client) -> String {
    let info = client.call(&["CLIENT", "INFO"]);
    let text = String::from_utf8_lossy(info.bytes()).into_owned();
    let stays =
        |word: &&str| ["id=", "addr=", "laddr=", "name=", "db=", "resp="].iter().any(|w| word.starts_with(w));
    text.split_whitespace().filter(stays).collect::<Vec<_>>().join(" ")
}

/// Does something for two clients until both have moved.
fn until_both_move(server: &Server, mut something: impl FnMut()) {
    let until = Instant::now() + PATIENCE;
    while moved(server) < 2 {
        assert!(Instant::now() < until, "{} of two clients have moved", moved(server));
        (0..40).for_each(|_| something());
    }
}

#[test]
fn a_client_stays_who_it_is_while_it_pipelines() {
    let server = Setup::subject(2).start();
    let mut clients: Vec<(Client, &str, i64)> =
        strangers(&server).into_iter().map(|(client, key)| (client, key, 0)).collect();
    let names: Vec<String> = clients
        .iter_mut()
        .map(|(client, key, _)| {
            client.call(&["HELLO", "3", "SETNAME", key]);
            client.call(&["SELECT", "5"]).ok();
            who(client)
        })
        .collect();
    // Each has sent the next pipeline before it reads the replies of the last one.
    let increments = |key: &str| encode(&["INCR", key]).repeat(10);
    clients.iter_mut().for_each(|(client, key, _)| client.send_raw(&increments(key)).expect("it is taken"));
    until_both_move(&server, || {
        for (client, key, count) in &mut clients {
            client.send_raw(&increments(key)).expect("it is taken");
            for _ in 0..10 {
                *count += 1;
                assert_eq!(client.try_read().expect("a reply"), Value::Integer(*count));
            }
        }
        std::thread::sleep(PAUSE);
    });
    for ((client, key, count), name) in clients.iter_mut().zip(names) {
        (1..=10).for_each(|i| assert_eq!(client.try_read().expect("a reply"), Value::Integer(*count + i)));
        assert_eq!(who(client), name);
        assert_eq!(client.call(&["GET", *key]).text(), (*count + 10).to_string());
    }
    // A client that has moved can be found, closed, and is counted once.
    let list = server.client().call(&["CLIENT", "LIST", "TYPE", "normal"]);
    assert_eq!(String::from_utf8_lossy(list.bytes()).lines().filter(|line| line.contains("db=5")).count(), 2);
    for (client, ..) in &mut clients {
        let id = client.call(&["CLIENT", "ID"]).integer().to_string();
        assert_eq!(server.client().call(&["CLIENT", "KILL", "ID", &id]), Value::Integer(1));
        assert!(client.try_call(&["PING"]).is_err());
    }
}

#[test]
fn a_client_that_waits_for_jobs_in_a_loop_gets_each_of_them() {
    let server = Setup::subject(2).start();
    let mut producer = server.client();
    let mut workers = strangers(&server);
    let mut job = 0;
    until_both_move(&server, || {
        job += 1;
        for (worker, queue) in &mut workers {
            worker.send(&["BLPOP", *queue, "0"]).expect("it is taken");
            producer.call(&["RPUSH", *queue, &job.to_string()]).integer();
            let reply = worker.try_read().expect("a job");
            assert_eq!(reply.items()[1].text(), job.to_string());
        }
        std::thread::sleep(PAUSE);
    });
    assert_eq!(producer.call(&["EXISTS", "{a}", "{d}"]), Value::Integer(0));
}

#[test]
fn clients_with_keys_everywhere_stay() {
    let server = Setup::subject(2).start();
    let mut random = Random::new(1);
    let mut clients: Vec<Client> = (0..4).map(|_| server.client()).collect();
    // With its pauses this takes several seconds, in which clients with keys on one core would have moved.
    for _ in 0..4_000 {
        for client in &mut clients {
            let key = format!("key:{}", random.below(1000));
            client.call(&["SET", &key, "v"]).ok();
        }
        std::thread::sleep(PAUSE / 5);
    }
    assert_eq!(moved(&server), 0);
}
