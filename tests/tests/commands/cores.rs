//! Tests what clients may rely on when keys are on different cores.
//!
//! The servers are standalone, with `--cores 2`. Each core has contiguous ranges of slots. The tests choose pairs of
//! keys whose slots are on different cores.
//!
//! 1. MGET and EXISTS see either all of an MSET, MSETNX or RENAME over both cores, or nothing.
//! 2. The commands of a connection take effect in the order in which they were sent: a client that sees the later write
//!    also sees the earlier one.
//! 3. Replies come in the order of the commands.
//! 4. Under random commands with many keys, no command hangs, even if clients disconnect before the replies come.
//!    Afterwards the numbers of clients and file descriptors and the memory are the same as before.
//!
//! `RINGSLOT_TIMES=100` makes the loads that much longer. A release needs such a run.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use ringslot_tests::client::{Client, ClientError};
use ringslot_tests::process;
use ringslot_tests::random::Random;
use ringslot_tests::reply::{Value, encode};
use ringslot_tests::server::{Server, Setup};
use ringslot_tests::together::{Worker, together};
use ringslot_tests::wait;

/// How many rounds each client does at least, where a round is a command or two.
const ROUNDS: u64 = 2_000;
/// A command without a reply after this time hangs. The slowest one here takes milliseconds.
const HANG: Duration = Duration::from_secs(30);

fn two_cores() -> Server {
    Setup::subject(2).start()
}

fn client(server: &Server) -> Client {
    server.client().with_deadline(HANG)
}

/// Returns `count` keys of each core.
fn keys_of_both_cores(count: usize) -> (Vec<String>, Vec<String>) {
    let of_core =
        |core| (0..).map(|i| format!("key:{i}")).filter(move |k| core_of(k) == core).take(count).collect();
    (of_core(0), of_core(1))
}

/// Returns the core of a key without a hash tag: 0 or 1. The slots (CRC16/XMODEM modulo 16384) go to the cores in rows
/// of 128.
fn core_of(key: &str) -> u16 {
    let mut crc = 0u16;
    for byte in key.bytes() {
        crc ^= u16::from(byte) << 8;
        for _ in 0..8 {
            crc = if crc & 0x8000 != 0 { crc << 1 ^ 0x1021 } else { crc << 1 };
        }
    }
    (crc & 0x3fff) / 128 % 2
}

#[test]
fn mset_over_both_cores_is_seen_whole() {
    let server = two_cores();
    let (low, high) = keys_of_both_cores(4);
    let keys: Vec<String> = low.iter().chain(&high).cloned().collect();
    let looks = AtomicU64::new(0);
    let mut workers: Vec<Worker<'_>> = Vec::new();
    for writer in 0..6 {
        let (keys, server) = (&keys, &server);
        workers.push(Box::new(move |rounds| {
            let mut client = client(server);
            for round in 0.. {
                if !rounds.goes_on() {
                    break;
                }
                let value = format!("{writer}-{round}");
                let mut command = vec!["MSET".to_string()];
                for key in keys {
                    command.extend([key.clone(), value.clone()]);
                }
                client.call(&command).ok();
            }
        }));
    }
    for _ in 0..6 {
        let (keys, server, looks) = (&keys, &server, &looks);
        workers.push(Box::new(move |rounds| {
            let mut client = client(server);
            let mut command = vec!["MGET".to_string()];
            command.extend(keys.iter().cloned());
            while rounds.goes_on() {
                let reply = client.call(&command);
                let values = reply.items();
                assert!(values.iter().all(|v| *v == values[0]), "a part of an MSET was seen: {values:?}");
                looks.fetch_add(1, Ordering::Relaxed);
            }
        }));
    }
    together(ROUNDS, workers);
    assert!(looks.load(Ordering::Relaxed) > 100, "too few looks to mean anything");
}

#[test]
fn an_mset_that_meets_a_change_of_the_role_is_done_whole_or_refused_whole() {
    let server = &two_cores();
    let silent_primary = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
    let port = silent_primary.local_addr().expect("it is bound").port().to_string();
    let (low, high) = keys_of_both_cores(8);
    let (done, refused) = (&AtomicU64::new(0), &AtomicU64::new(0));
    let mut workers: Vec<Worker<'_>> = vec![Box::new(|rounds| {
        let mut operator = client(server);
        while rounds.goes_on() {
            operator.call(&["REPLICAOF", "127.0.0.1", &port]).ok();
            operator.call(&["REPLICAOF", "NO", "ONE"]).ok();
        }
    })];
    for (a, b) in low.iter().zip(&high) {
        client(server).call(&["MSET", a, "0", b, "0"]).ok();
        workers.push(Box::new(move |rounds| {
            let (mut client, mut written) = (client(server), "0".to_owned());
            for round in (1..).take_while(|_| rounds.goes_on()) {
                let value = round.to_string();
                let replies = client.pipeline(&[vec!["MSET", a, &value, b, &value], vec!["MGET", a, b]]);
                if replies[0].is_error() {
                    assert!(replies[0].text().starts_with("READONLY"), "{replies:?}");
                    refused.fetch_add(1, Ordering::Relaxed);
                } else {
                    written = value;
                    done.fetch_add(1, Ordering::Relaxed);
                }
                assert!(replies[1].items().iter().all(|seen| seen.text() == written), "{replies:?}");
            }
        }));
    }
    together(ROUNDS / 10, workers);
    assert!(done.load(Ordering::Relaxed) > 0 && refused.load(Ordering::Relaxed) > 0, "both roles were met");
}

#[test]
fn commands_for_all_cores_that_never_cease_let_other_clients_in() {
    let server = &two_cores();
    let tours = &AtomicU64::new(0);
    let mut workers: Vec<Worker<'_>> = vec![Box::new(|rounds| {
        let mut client = client(server);
        while tours.load(Ordering::Relaxed) < 100 && rounds.goes_on() {
            std::thread::yield_now();
        }
        (0..100).for_each(|number| client.call(&["SET", &format!("key:{number}"), "v"]).ok());
    })];
    for _ in 0..8 {
        workers.push(Box::new(|rounds| {
            let mut client = client(server);
            while rounds.goes_on() {
                client.pipeline(&vec![vec!["KEYS", "none"]; 10]);
                tours.fetch_add(10, Ordering::Relaxed);
            }
        }));
    }
    // The tours cease only when the writes are answered, or when one of these has waited in vain.
    together(u64::MAX, workers);
}

#[test]
fn sort_finds_the_keys_of_its_patterns_on_all_cores_at_one_moment() {
    let server = two_cores();
    let (low, high) = keys_of_both_cores(3);
    let keys: Vec<String> = low.iter().chain(&high).cloned().collect();
    let looks = AtomicU64::new(0);
    let mut workers: Vec<Worker<'_>> = Vec::new();
    for writer in 0..3 {
        let (keys, server) = (&keys, &server);
        workers.push(Box::new(move |rounds| {
            let mut client = client(server);
            let mut round = 0;
            while rounds.goes_on() {
                round += 1;
                let value = format!("{writer}-{round}");
                let mut command = vec!["MSET".to_string()];
                keys.iter().for_each(|key| command.extend([key.clone(), value.clone()]));
                client.call(&command).ok();
                // The sorted set changes, too, and so do the slots that SORT needs.
                client.call(&["DEL", "names"]).integer();
                let (some, _) = keys.split_at(1 + round % keys.len());
                client.call(&[&["RPUSH".to_string(), "names".to_string()], some].concat()).integer();
            }
        }));
    }
    for _ in 0..3 {
        let (server, looks) = (&server, &looks);
        workers.push(Box::new(move |rounds| {
            let mut client = client(server);
            while rounds.goes_on() {
                let reply = client.call(&["SORT", "names", "BY", "nosort", "GET", "*"]);
                let values = reply.items();
                assert!(values.iter().all(|v| *v == values[0]), "a part of an MSET was seen: {values:?}");
                looks.fetch_add(values.len() as u64, Ordering::Relaxed);
            }
        }));
    }
    together(ROUNDS, workers);
    assert!(looks.load(Ordering::Relaxed) > 100, "too few looks to mean anything");
}

#[test]
fn rename_between_cores_never_shows_both_or_neither() {
    let server = two_cores();
    let (low, high) = keys_of_both_cores(1);
    let (a, b) = (low[0].as_str(), high[0].as_str());
    client(&server).call(&["SET", a, "moving"]).ok();
    let looks = AtomicU64::new(0);
    let mut workers: Vec<Worker<'_>> = Vec::new();
    let mover = &server;
    workers.push(Box::new(move |rounds| {
        let mut client = client(mover);
        while rounds.goes_on() {
            client.call(&["RENAME", a, b]).ok();
            client.call(&["RENAME", b, a]).ok();
        }
    }));
    for _ in 0..6 {
        let (server, looks) = (&server, &looks);
        workers.push(Box::new(move |rounds| {
            let mut client = client(server);
            while rounds.goes_on() {
                assert_eq!(client.call(&["EXISTS", a, b]), Value::Integer(1));
                let reply = client.call(&["MGET", a, b]);
                let there = reply.items().iter().filter(|v| **v != Value::Null).count();
                assert_eq!(there, 1, "{reply:?}");
                looks.fetch_add(1, Ordering::Relaxed);
            }
        }));
    }
    together(ROUNDS, workers);
    assert!(looks.load(Ordering::Relaxed) > 100, "too few looks to mean anything");
}

#[test]
fn msetnx_over_both_cores_has_one_winner_a_round() {
    let server = two_cores();
    let (low, high) = keys_of_both_cores(2);
    let keys = [low[0].as_str(), high[0].as_str(), low[1].as_str(), high[1].as_str()];
    let wins = AtomicU64::new(0);
    let tries = AtomicU64::new(0);
    let mut workers: Vec<Worker<'_>> = Vec::new();
    for id in 0..8usize {
        let (server, wins, tries) = (&server, &wins, &tries);
        workers.push(Box::new(move |rounds| {
            let mut client = client(server);
            let name = id.to_string();
            while rounds.goes_on() {
                // Each client has the keys in another order.
                let mut order = keys;
                order.rotate_left(id % keys.len());
                let mut command = vec!["MSETNX"];
                for key in order {
                    command.extend([key, name.as_str()]);
                }
                if client.call(&command) == Value::Integer(1) {
                    // The client that wins has all keys until it deletes them.
                    let mut look = vec!["MGET"];
                    look.extend(keys);
                    let reply = client.call(&look);
                    let mine = Value::Bulk(name.clone().into_bytes());
                    assert!(reply.items().iter().all(|v| *v == mine), "{name} won but finds {reply:?}");
                    let mut delete = vec!["DEL"];
                    delete.extend(keys);
                    assert_eq!(client.call(&delete), Value::Integer(keys.len() as i64));
                    wins.fetch_add(1, Ordering::Relaxed);
                }
                tries.fetch_add(1, Ordering::Relaxed);
            }
        }));
    }
    together(ROUNDS, workers);
    assert!(wins.load(Ordering::Relaxed) > 10, "of {tries:?} tries");
}

#[test]
fn who_sees_the_later_write_sees_the_earlier_one() {
    let server = two_cores();
    let (low, high) = keys_of_both_cores(3);
    // There is a chain in each direction, and one over several keys.
    let chains: Vec<Vec<&str>> =
        vec![vec![&low[0], &high[0]], vec![&high[1], &low[1]], vec![&low[2], &high[2], &low[1], &high[0]]];
    for chain in &chains {
        client(&server).call(&["FLUSHALL"]).ok();
        let looks = AtomicU64::new(0);
        let mut workers: Vec<Worker<'_>> = Vec::new();
        let target = &server;
        workers.push(Box::new(move |rounds| {
            let mut client = client(target);
            for round in 1.. {
                if !rounds.goes_on() {
                    break;
                }
                let value = round.to_string();
                let commands: Vec<Vec<String>> =
                    chain.iter().map(|key| vec!["SET".to_string(), key.to_string(), value.clone()]).collect();
                for reply in client.pipeline(&commands) {
                    reply.ok();
                }
            }
        }));
        for together in [false, true] {
            let (server, looks) = (&server, &looks);
            workers.push(Box::new(move |rounds| {
                let mut client = client(server);
                while rounds.goes_on() {
                    // The key that was written last is read first. All others must have the same value or a later one.
                    let keys: Vec<&str> = chain.iter().rev().copied().collect();
                    let replies = if together {
                        let commands: Vec<Vec<String>> =
                            keys.iter().map(|k| vec!["GET".to_string(), k.to_string()]).collect();
                        client.pipeline(&commands)
                    } else {
                        keys.iter().map(|k| client.call(&["GET", k])).collect()
                    };
                    let numbers: Vec<u64> = replies.iter().map(|r| r.text().parse().unwrap_or(0)).collect();
                    assert!(
                        numbers.windows(2).all(|w| w[0] <= w[1]),
                        "reading {keys:?} gave {numbers:?}: a later write was seen before an earlier one"
                    );
                    looks.fetch_add(1, Ordering::Relaxed);
                }
            }));
        }
        together(ROUNDS / 2, workers);
        assert!(looks.load(Ordering::Relaxed) > 100, "too few looks to mean anything");
    }
}

#[test]
fn replies_come_in_the_order_of_the_commands() {
    let server = two_cores();
    let mut workers: Vec<Worker<'_>> = Vec::new();
    for id in 0..6u64 {
        let server = &server;
        workers.push(Box::new(move |rounds| {
            let mut client = client(server);
            let mut random = Random::new(id);
            let mut model = std::collections::HashMap::new();
            while rounds.goes_on() {
                let mut bytes = Vec::new();
                let mut expected = Vec::new();
                for _ in 0..1 + random.below(500) {
                    let key = format!("{id}:{}", random.below(200));
                    match random.below(4) {
                        0 => {
                            let value = random.next_u64().to_string();
                            bytes.extend(encode(&["SET", &key, &value]));
                            expected.push(b"+OK\r\n".to_vec());
                            model.insert(key, value);
                        }
                        1 => {
                            let mark = random.next_u64().to_string();
                            bytes.extend(encode(&["ECHO", &mark]));
                            expected.push(format!("${}\r\n{mark}\r\n", mark.len()).into_bytes());
                        }
                        2 => {
                            let other = format!("{id}:{}", random.below(200));
                            bytes.extend(encode(&["MGET", &key, &other]));
                            let bulk = |k: &String| match model.get(k) {
                                Some(v) => format!("${}\r\n{v}\r\n", v.len()),
                                None => "$-1\r\n".to_string(),
                            };
                            expected.push(format!("*2\r\n{}{}", bulk(&key), bulk(&other)).into_bytes());
                        }
                        _ => {
                            bytes.extend(encode(&["GET", &key]));
                            expected.push(match model.get(&key) {
                                Some(v) => format!("${}\r\n{v}\r\n", v.len()).into_bytes(),
                                None => b"$-1\r\n".to_vec(),
                            });
                        }
                    }
                }
                client.send_raw(&bytes).expect("the server takes a pipeline");
                for (index, expected) in expected.iter().enumerate() {
                    let reply = client.read_bytes().unwrap_or_else(|e| panic!("reply {index}: {e}"));
                    assert_eq!(
                        String::from_utf8_lossy(&reply),
                        String::from_utf8_lossy(expected),
                        "client {id}, reply {index} of a pipeline of {}",
                        expected.len()
                    );
                }
            }
        }));
    }
    together(100, workers);
}

#[test]
fn info_tells_what_each_core_does() {
    let server = two_cores();
    let mut client = client(&server);
    let (low, high) = keys_of_both_cores(5);
    for key in low.iter().chain(&high) {
        client.call(&["SET", key, "v"]);
    }
    let text = client.call(&["INFO", "cores"]).text();
    let commands = |line: &str| -> Option<u64> {
        let fields = line.strip_prefix("core")?.split_once(':')?.1;
        fields.split(',').find_map(|field| field.strip_prefix("commands="))?.parse().ok()
    };
    let by_core: Vec<u64> = text.lines().filter_map(commands).collect();
    assert!(by_core.len() >= 2 && by_core.iter().all(|&commands| commands > 0), "{text}");
    assert!(by_core.iter().sum::<u64>() >= 10, "{text}");
}

/// A transaction with DBSIZE has the keys of all cores for a moment.
#[test]
fn no_key_is_missing_while_a_transaction_has_all_of_them() {
    const KEYS: usize = 200;
    let server = two_cores();
    let mut looker = client(&server);
    (0..KEYS).for_each(|key| looker.call(&["SET", &format!("key:{key}"), "v"]).ok());
    let over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let mut client = client(&server);
            while !over.load(Ordering::Relaxed) {
                for command in [&["MULTI"][..], &["GET", "key:1"], &["DBSIZE"], &["EXEC"]] {
                    client.call(command);
                }
            }
        });
        let keyspace = format!("db0:keys={KEYS},");
        for round in 0..300 {
            let info = looker.call(&["INFO", "keyspace"]).text();
            let scanned = looker.call(&["SCAN", "0", "COUNT", "1000"]);
            let (cursor, found) = (scanned.items()[0].text(), scanned.items()[1].items().len());
            let stats = looker.call(&["MEMORY", "STATS"]);
            let at = stats.items().iter().position(|item| item.text() == "keys.count").expect("it is there");
            let count = stats.items()[at + 1].integer();
            if !info.contains(&keyspace) || cursor == "0" && found != KEYS || count != KEYS as i64 {
                over.store(true, Ordering::Relaxed);
                panic!("round {round}: {found} keys up to {cursor}, {count} in MEMORY STATS, {info}");
            }
        }
        over.store(true, Ordering::Relaxed);
    });
}

/// The script needs keys that it does not name, and so those of all cores.
#[test]
fn a_long_script_is_told_of_by_every_core() {
    let server = Setup::subject(2).with("busy-reply-threshold", "100").start();
    let (low, high) = keys_of_both_cores(1);
    let script =
        format!("redis.call('GET', '{}') redis.call('GET', '{}') while true do end", low[0], high[0]);
    std::thread::scope(|scope| {
        let caller = scope.spawn(|| client(&server).call(&["EVAL", &script, "0"]));
        // The connections are on both cores.
        let mut clients: Vec<Client> = (0..6).map(|_| client(&server)).collect();
        for key in [&low[0], &high[0]] {
            for client in &mut clients {
                wait::until_ok("the core tells of the script", HANG, || {
                    let reply = client.call(&["GET", key]);
                    reply.is_error().then_some(()).ok_or(reply.text())
                });
                assert!(client.call(&["GET", key]).text().starts_with("BUSY"));
            }
        }
        assert!(clients[0].call(&["INFO"]).text().starts_with("BUSY"));
        clients[0].call(&["SCRIPT", "KILL"]).ok();
        assert!(caller.join().expect("it is answered").is_error());
        assert_eq!(clients[0].call(&["DBSIZE"]), Value::Integer(0));
    });
}

/// One core refuses commands because of the script, and the other does not.
#[test]
fn a_script_does_not_make_an_mset_half_done() {
    let server =
        Setup::subject(2).with("busy-reply-threshold", "100").with("min-active-cores", "all").start();
    let (low, high) = keys_of_both_cores(1);
    std::thread::scope(|scope| {
        let caller = scope.spawn(|| client(&server).call(&["EVAL", "while true do end", "1", &low[0]]));
        let mut killer = client(&server);
        wait::until_ok("the core tells of the script", HANG, || {
            let reply = killer.call(&["GET", &low[0]]);
            reply.is_error().then_some(()).ok_or(reply.text())
        });
        // The connections are on both cores. A command that has begun on the other core waits for the end of the script.
        let writer = || {
            let mut client = client(&server);
            client.call(&["MSET", &low[0], "1", &high[0], "1"]).is_error()
        };
        let writers: Vec<_> = (0..4).map(|_| scope.spawn(writer)).collect();
        std::thread::sleep(Duration::from_millis(300));
        killer.call(&["SCRIPT", "KILL"]).ok();
        let refused: Vec<bool> =
            writers.into_iter().map(|writer| writer.join().expect("it is answered")).collect();
        let are_all_refused = refused.iter().all(|refused| *refused);
        let expected = if are_all_refused { 0 } else { 2 };
        assert_eq!(killer.call(&["EXISTS", &low[0], &high[0]]), Value::Integer(expected));
        assert!(caller.join().expect("it is answered").is_error());
    });
}

/// Clients read a large list in steps, one after the other, so that it is busy all the time.
#[test]
fn a_write_gets_its_turn_between_readers() {
    let server = two_cores();
    let elements = vec!["an element".to_owned(); 20_000];
    let mut writer = client(&server);
    for key in ["{a}big", "b"] {
        let push = [vec!["RPUSH".to_owned(), key.to_owned()], elements.clone()].concat();
        (0..20).for_each(|_| drop(writer.pipeline(std::slice::from_ref(&push))));
    }
    let over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        for reader in 0..4 {
            let (server, over, key) = (&server, &over, ["{a}big", "b"][reader % 2]);
            scope.spawn(move || {
                let mut client = client(server);
                while !over.load(Ordering::Relaxed) {
                    client.call(&["DUMP", key]);
                }
            });
        }
        let replies = [
            writer.call(&["RPUSH", "{a}big", "x"]),
            writer.call(&["EVAL", "return redis.call('INCR', 'c') + redis.call('INCR', 'd')", "0"]),
        ];
        over.store(true, Ordering::Relaxed);
        assert_eq!(replies, [Value::Integer(400_001), Value::Integer(2)]);
    });
}

/// Numbers that should be the same before and after a load.
#[derive(Clone, Debug)]
struct Level {
    clients: usize,
    open_files: usize,
    used_memory: u64,
}

fn level(server: &Server) -> Level {
    let mut client = client(server);
    let list = client.call(&["CLIENT", "LIST"]).text();
    let memory = client.call(&["INFO", "memory"]).text();
    let used = memory.lines().find_map(|l| l.strip_prefix("used_memory:")).expect("INFO tells used_memory");
    Level {
        clients: list.lines().filter(|l| !l.is_empty()).count(),
        open_files: process::open_files(server.pid()),
        used_memory: used.trim().parse().expect("a number of bytes"),
    }
}

/// Returns a random command on keys of both cores. Such commands may be sent at any time.
fn multi_key_command(random: &mut Random, keys: &[String]) -> Vec<String> {
    let mut pick = |n: usize| -> Vec<String> { (0..n).map(|_| random.pick(keys).clone()).collect() };
    let some = pick(6);
    let with_values =
        |keys: &[String]| keys.iter().flat_map(|k| [k.clone(), "v".repeat(20)]).collect::<Vec<_>>();
    let (name, args): (&str, Vec<String>) = match random.below(14) {
        0 | 1 => ("MSET", with_values(&some)),
        2 => ("MSETNX", with_values(&some[..3])),
        3 | 4 => ("MGET", some),
        5 => ("DEL", some[..4].to_vec()),
        6 => ("RENAME", some[..2].to_vec()),
        7 => ("RENAMENX", some[..2].to_vec()),
        8 => ("COPY", vec![some[0].clone(), some[1].clone(), "REPLACE".into()]),
        9 => ("EXISTS", some),
        10 => ("SET", vec![some[0].clone(), "w".repeat(30)]),
        11 => ("GET", vec![some[0].clone()]),
        12 => ("UNLINK", some[..2].to_vec()),
        _ => ("TOUCH", some),
    };
    std::iter::once(name.to_string()).chain(args).collect()
}

#[test]
fn random_multi_key_load_neither_hangs_nor_leaks() {
    let server = two_cores();
    let (low, high) = keys_of_both_cores(20);
    let keys: Vec<String> = low.into_iter().chain(high).collect();

    // The first run allocates buffers and tables that stay, so the numbers are taken after it.
    load(&server, &keys, 100, 1);
    let all_gone = || Some(settled(&server)).filter(|level| level.clients == 1);
    let before = wait::until(Duration::from_secs(60), all_gone).expect("clients that are gone are forgotten");
    load(&server, &keys, 300, 2);

    let after = wait::until(Duration::from_secs(60), || {
        let now = settled(&server);
        let near = now.used_memory <= before.used_memory + (1 << 20);
        (now.clients == before.clients && now.open_files <= before.open_files && near).then_some(now)
    });
    match after {
        Some(after) => println!("before {before:?}\nafter  {after:?}"),
        None => panic!("something is kept after the load\nbefore {before:?}\nafter  {:?}", settled(&server)),
    }
    // This write uses all keys, so it is answered only if no key is still locked.
    let mut client = client(&server);
    let mut all = vec!["MSET".to_string()];
    all.extend(keys.iter().flat_map(|k| [k.clone(), "end".to_string()]));
    client.call(&all).ok();
}

/// Empties the keyspace, and returns the numbers.
fn settled(server: &Server) -> Level {
    client(server).call(&["FLUSHALL"]).ok();
    level(server)
}

/// The number of replies to other clients while one client waits for [`HANG`]. With more than this, the machine was not
/// too slow, and the server was unfair.
const STARVED: u64 = 20_000;

/// Only the first hang is described, because the others follow from it.
static HUNG: std::sync::Once = std::sync::Once::new();

/// Describes a server that hangs: which keys are stuck, and what its threads do.
fn diagnosis(server: &Server, keys: &[String]) -> String {
    let ask = |command: &[&str]| -> bool {
        let connected = Client::connect(&server.address());
        connected.is_ok_and(|c| c.with_deadline(Duration::from_secs(1)).try_call(command).is_ok())
    };
    let first = process::threads(server.pid());
    let stuck: Vec<&String> = keys.iter().filter(|k| !ask(&["EXISTS", k])).collect();
    let pings = (0..10).filter(|_| ask(&["PING"])).count();
    let list = Client::connect(&server.address())
        .ok()
        .and_then(|c| c.with_deadline(Duration::from_secs(2)).try_call(&["CLIENT", "LIST"]).ok());
    format!(
        "--- hang\n{pings} of 10 new connections answer PING; {} of {} keys are stuck: {stuck:?}\nthreads at first\n  {}\nthreads now\n  {}\nclients\n{}",
        stuck.len(),
        keys.len(),
        first.join("\n  "),
        process::threads(server.pid()).join("\n  "),
        list.map_or("CLIENT LIST does not answer".into(), |l| l.text()),
    )
}

/// Runs clients with random commands. Half of them disconnect in the middle of a pipeline, again and again.
fn load(server: &Server, keys: &[String], pipelines: u64, seed: u64) {
    let (sent, answered, slowest) = (AtomicU64::new(0), AtomicU64::new(0), AtomicU64::new(0));
    let mut workers: Vec<Worker<'_>> = Vec::new();
    for id in 0..24u64 {
        let (sent, answered, slowest) = (&sent, &answered, &slowest);
        workers.push(Box::new(move |rounds| {
            let mut random = Random::new(seed * 1000 + id);
            let dies = id % 2 == 1;
            let mut client = client(server);
            while rounds.goes_on() {
                let count = 1 + random.below(40);
                let commands: Vec<Vec<String>> =
                    (0..count).map(|_| multi_key_command(&mut random, keys)).collect();
                if dies {
                    let mut bytes: Vec<u8> = commands.iter().flat_map(|c| encode(c)).collect();
                    // The cut may be in the middle of a command.
                    bytes.truncate(1 + random.below(bytes.len()));
                    match client.send_raw(&bytes) {
                        Ok(()) | Err(ClientError::Closed(_)) => {}
                        Err(e) => panic!("client {id}: {e}"),
                    }
                    client = self::client(server);
                } else {
                    let bytes: Vec<u8> = commands.iter().flat_map(|c| encode(c)).collect();
                    client.send_raw(&bytes).unwrap_or_else(|e| panic!("client {id}: {e}"));
                    for (index, command) in commands.iter().enumerate() {
                        let (begin, before) = (Instant::now(), answered.load(Ordering::Relaxed));
                        let late = |e: &ClientError| {
                            let others = answered.load(Ordering::Relaxed) - before;
                            format!(
                                "client {id}, reply {index} of {}, to {command:?}: {e}; others got {others} replies meanwhile",
                                commands.len()
                            )
                        };
                        let reply = client.try_read().or_else(|e| {
                            // The reason may be a deadlock, an unfair server, or a busy machine. The load ends now: a
                            // server that still works answers then, and one that is stuck does not.
                            if rounds.end_all() {
                                eprintln!("{}\n{}", late(&e), diagnosis(server, keys));
                            }
                            let others = answered.load(Ordering::Relaxed) - before;
                            let quiet = Instant::now();
                            let reply = client.try_read()?;
                            eprintln!("without load the reply came after {:?}", quiet.elapsed());
                            assert!(others < STARVED, "client {id} was starved: {}", late(&e));
                            Ok(reply)
                        });
                        let reply = reply.unwrap_or_else(|e: ClientError| {
                            HUNG.call_once(|| eprintln!("stuck without load\n{}", diagnosis(server, keys)));
                            panic!("{}", late(&e))
                        });
                        answered.fetch_add(1, Ordering::Relaxed);
                        slowest.fetch_max(begin.elapsed().as_millis() as u64, Ordering::Relaxed);
                        let text = reply.text();
                        let allowed = ["ERR no such key", "ERR source and destination objects are the same"];
                        assert!(
                            !reply.is_error() || allowed.contains(&text.as_str()),
                            "unexpected reply {reply:?}"
                        );
                    }
                }
                sent.fetch_add(count as u64, Ordering::Relaxed);
            }
        }));
    }
    together(pipelines, workers);
    println!("{sent:?} commands sent, {answered:?} replies read, the slowest after {slowest:?} ms");
}
