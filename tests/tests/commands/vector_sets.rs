//! Vector sets in files, on replicas and in scripts, and between Ringslot and Redis. Replies are compared in
//! `cases/redis_8/vector_sets.txt`.

use ringslot_tests::client::Client;
use ringslot_tests::program::Program;
use ringslot_tests::random::Random;
use ringslot_tests::replicas::{follow, wait_in_sync};
use ringslot_tests::reply::Value;
use ringslot_tests::server::Setup;
use ringslot_tests::values::args;
use ringslot_tests::with_peers;

/// The keys, and the options before and after their vectors.
const SETS: [(&str, &str, &str); 4] = [
    ("q8", "", "M 4"),
    ("f32", "", "NOQUANT EF 20"),
    ("bin", "", "BIN M 4096"),
    ("reduced", "REDUCE 5 ", "CAS"),
];

fn call(client: &mut Client, line: &str) -> Value {
    client.call(&args(line))
}

/// Returns a random write to one of the sets.
fn write(random: &mut Random) -> String {
    let ((key, before, after), name) = (*random.pick(&SETS), random.below(200));
    let values: Vec<String> = (0..9).map(|_| (random.below(2001) as i64 - 1000).to_string()).collect();
    match random.below(8) {
        0 => format!("VREM {key} {name}"),
        1 => format!("VSETATTR {key} {name} {}", values[0]),
        _ => format!("VADD {key} {before}VALUES 9 {} {name} {after}", values.join(" ")),
    }
}

fn change(client: &mut Client, random: &mut Random, count: usize) {
    let commands: Vec<_> = (0..count).map(|_| args(&write(random))).collect();
    assert_eq!(client.pipeline(&commands).into_iter().find(Value::is_error), None);
}

/// Returns the names, vectors and attributes of all sets, and their links. Redis changes the order of links when it loads them.
fn contents(client: &mut Client) -> Vec<Value> {
    let (mut questions, mut links) = (Vec::new(), Vec::new());
    for (key, ..) in SETS {
        questions.push(args(&format!("VRANGE {key} - +")));
        for name in 0..200 {
            questions.extend(
                [format!("VEMB {key} {name} RAW"), format!("VGETATTR {key} {name}")].map(|line| args(&line)),
            );
            links.push(args(&format!("VLINKS {key} {name}")));
        }
    }
    let mut all = client.pipeline(&questions);
    for reply in client.pipeline(&links) {
        let Value::Array(layers) = reply else { continue };
        for layer in layers {
            let mut names = layer.items().to_vec();
            names.sort_by_key(Value::text);
            all.push(Value::Array(names));
        }
    }
    all
}

fn copy_sets(from: &mut Client, to: &mut Client) {
    for (key, ..) in SETS {
        let payload = from.call(&["DUMP", key]);
        to.call(&[b"RESTORE", key.as_bytes(), b"0", payload.bytes(), b"REPLACE"]).ok();
    }
}

#[test]
fn every_copy_of_a_set_is_equal_and_goes_on_alike() {
    for format in ["rdb", "native"] {
        let setup = Setup::subject(4).with("repl-diskless-sync-delay", "0").with("snapshot-format", format);
        let (primary, replica) = (setup.with("appendonly", "yes").start(), Setup::subject(3).start());
        let (mut client, mut copy, mut random) = (primary.client(), replica.client(), Random::new(1));
        change(&mut client, &mut random, 1000);
        follow(&mut copy, primary.port());
        wait_in_sync(&mut client, &mut copy);
        call(&mut client, "BGREWRITEAOF");
        change(&mut client, &mut random, 1000);
        wait_in_sync(&mut client, &mut copy);
        let digest = call(&mut client, "DEBUG DIGEST");
        assert_eq!(call(&mut copy, "DEBUG DIGEST"), digest, "the replica");
        let primary = primary.crash().start_again();
        let mut client = primary.client();
        assert_eq!(call(&mut client, "DEBUG DIGEST"), digest, "the AOF");
        call(&mut client, "DEBUG RELOAD").ok();
        assert_eq!(call(&mut client, "DEBUG DIGEST"), digest, "{format}");
    }
}

#[test]
fn a_script_that_starts_again_changes_a_set_once() {
    let (server, twin) = (Setup::subject(4).start(), Setup::subject(1).start());
    let (mut client, mut plain, mut random) = (server.client(), twin.client(), Random::new(2));
    change(&mut client, &mut random, 3000);
    copy_sets(&mut client, &mut plain);
    // DBSIZE needs all keys, so the script is undone and begins again.
    let script = "for _, line in ipairs(ARGV) do
            local words = {}
            for word in line:gmatch('%S+') do table.insert(words, word) end
            redis.call(unpack(words))
        end
        return redis.call('DBSIZE')";
    for round in 0..50 {
        // A core remembers which scripts need all keys, so each round has a new one.
        let script = format!("{script} -- {round}");
        let lines = [(); 6].map(|()| write(&mut random));
        let mut command = vec!["EVAL", &script, "4"];
        command.extend(SETS.map(|(key, ..)| key).into_iter().chain(lines.iter().map(String::as_str)));
        assert_eq!(client.call(&command), Value::Integer(4));
        lines.iter().for_each(|line| _ = call(&mut plain, line));
    }
    assert_eq!(call(&mut client, "DEBUG DIGEST"), call(&mut plain, "DEBUG DIGEST"));
}

with_peers!(sets_go_to_redis_and_come_from_it_with_their_graphs: redis_8);
fn sets_go_to_redis_and_come_from_it_with_their_graphs(theirs: &Program) {
    let servers = [Setup::of(theirs).start(), Setup::subject(2).start()];
    let (mut clients, mut random) = ([0, 1].map(|at| servers[at].client()), Random::new(3));
    for _ in 0..4 {
        let [from, to] = &mut clients;
        change(from, &mut random, 1000);
        copy_sets(from, to);
        assert!(contents(from) == contents(to));
        clients.reverse();
    }
}

with_peers!(a_replica_has_the_sets_of_redis: redis_8);
fn a_replica_has_the_sets_of_redis(theirs: &Program) {
    let primary = Setup::of(theirs).with("repl-diskless-sync-delay", "0").start();
    let replica = Setup::subject(2).start();
    let (mut client, mut copy, mut random) = (primary.client(), replica.client(), Random::new(4));
    change(&mut client, &mut random, 1000);
    follow(&mut copy, primary.port());
    wait_in_sync(&mut client, &mut copy);
    assert!(contents(&mut client) == contents(&mut copy));
    for line in (0..500).map(|_| write(&mut random)) {
        // Redis 8.8 does not send its replicas a VADD of an element that is there.
        if let Some((command, vector)) = line.split_once("VALUES") {
            client.call(&["VREM", command.split(' ').nth(1).unwrap(), vector.split(' ').nth(11).unwrap()]);
        }
        assert!(!call(&mut client, &line).is_error());
    }
    wait_in_sync(&mut client, &mut copy);
    // The last bits of a new vector depend on how Redis was compiled.
    for question in [
        "VRANGE q8 - +",
        "VRANGE bin - +",
        "VRANGE reduced - +",
        "VSIM f32 VALUES 9 1 2 3 4 5 6 7 8 9 TRUTH WITHATTRIBS",
    ] {
        assert_eq!(call(&mut copy, question), call(&mut client, question), "{question}");
    }
}
