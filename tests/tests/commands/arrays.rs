//! Arrays against Redis 8.8, and in files, on replicas and in scripts. Further replies are compared in `cases/redis_8/arrays.txt`.

use ringslot_tests::client::Client;
use ringslot_tests::compare::Mask;
use ringslot_tests::generator::{Generator, Group, Step};
use ringslot_tests::pair::show_args;
use ringslot_tests::program::Program;
use ringslot_tests::replicas::{follow, wait_in_sync};
use ringslot_tests::reply::Value;
use ringslot_tests::server::Setup;
use ringslot_tests::values::{Args, args};
use ringslot_tests::with_peers;

/// The keys of the generator.
const KEYS: [&str; 4] = ["r1", "r2", "{t}r1", "{t}r2"];
const LAST: &str = "18446744073709551614";

fn call(client: &mut Client, line: &str) -> Value {
    client.call(&args(line))
}

/// Returns random commands whose replies have to be those of Redis.
fn commands(seed: u64, count: usize) -> Vec<Args> {
    let steps = Generator::new(seed, false, &[Group::SparseArrays]).sequence(count).into_iter().flatten();
    let exact = steps.filter_map(|step| match step {
        Step::Command { args, mask: Mask::Exact, .. } => Some(args),
        _ => None,
    });
    exact
        .filter(|args| {
            args[0].to_ascii_uppercase().starts_with(b"AR") && !args[0].eq_ignore_ascii_case(b"ARINFO")
        })
        .collect()
}

/// Makes the array `large`, which takes many steps to write, and has an element that does so, too.
fn add_large(client: &mut Client) {
    let mut command = args("ARSET large 4000000000");
    command.extend(
        (0..40_000).map(|at| if at % 2 == 0 { at.to_string() } else { format!("value {at}") }.into_bytes()),
    );
    command.push((0..300_000u32).map(|at| (at * 31 + at / 251) as u8).collect());
    assert_eq!(client.call(&command), Value::Integer(40_001));
}

fn contents(client: &mut Client) -> Vec<Value> {
    let questions = KEYS
        .iter()
        .chain(&["large"])
        .flat_map(|key| [format!("ARSCAN {key} 0 {LAST}"), format!("ARNEXT {key}")]);
    client.pipeline(&questions.map(|line| args(&line)).collect::<Vec<_>>())
}

fn copy_arrays(from: &mut Client, to: &mut Client) {
    for key in KEYS.iter().chain(&["large"]) {
        to.call(&["DEL", key]);
        if from.call(&["EXISTS", key]).integer() == 1 {
            to.call(&[b"RESTORE", key.as_bytes(), b"0", from.call(&["DUMP", key]).bytes()]).ok();
        }
    }
}

with_peers!(random_commands_get_the_replies_of_redis_and_dumps_go_both_ways: redis_8);
fn random_commands_get_the_replies_of_redis_and_dumps_go_both_ways(theirs: &Program) {
    let servers = [Setup::of(theirs).start(), Setup::subject(2).start()];
    let [mut redis, mut ours] = [0, 1].map(|at| servers[at].client());
    let first: u64 = std::env::var("RINGSLOT_SEED").map_or(1, |seed| seed.parse().expect("a number"));
    for round in 0..10 {
        let protocol = ["2", "3"][round as usize / 5];
        _ = [&mut redis, &mut ours].map(|client| client.call(&["HELLO", protocol]));
        for some in commands(first * 100 + round, 1500).chunks(50) {
            for ((command, expected), got) in some.iter().zip(redis.pipeline(some)).zip(ours.pipeline(some)) {
                assert_eq!(got, expected, "round {round}: {}", show_args(command));
            }
        }
        let (from, to) = if round % 2 == 0 { (&mut redis, &mut ours) } else { (&mut ours, &mut redis) };
        if round == 8 {
            add_large(from);
        }
        copy_arrays(from, to);
        assert!(contents(from) == contents(to), "round {round}");
    }
}

with_peers!(writes_have_the_events_of_redis: redis_8);
fn writes_have_the_events_of_redis(theirs: &Program) {
    let events = [Setup::of(theirs), Setup::subject(1)].map(|setup| {
        let server = setup.with("notify-keyspace-events", "Eagn").start();
        let (mut client, mut listener) = (server.client(), server.client());
        call(&mut listener, "PSUBSCRIBE *");
        client.pipeline(&commands(1, 500));
        for line in
            ["ARSET k 0 a b", "ARDEL k 0 1", "ARSET k 0 a b", "ARDELRANGE k 0 0 1 9 5 6", "PUBLISH end now"]
        {
            call(&mut client, line);
        }
        let messages = std::iter::repeat_with(|| listener.try_read().expect("a message"));
        messages.take_while(|message| message.items()[2].text() != "end").collect::<Vec<_>>()
    });
    assert!(events[0].len() > 100);
    assert_eq!(events[1], events[0]);
}

with_peers!(full_syncs_and_files_go_both_ways: redis_8);
fn full_syncs_and_files_go_both_ways(theirs: &Program) {
    for mut setups in
        [[Setup::of(theirs), Setup::subject(3)], [Setup::subject(3), Setup::of(theirs)]].map(Vec::from)
    {
        let (second, first) = (setups.remove(1), setups.remove(0));
        let (primary, replica) = (first.with("repl-diskless-sync-delay", "0").start(), second.start());
        let (mut client, mut copy) = (primary.client(), replica.client());
        client.pipeline(&commands(2, 1000));
        add_large(&mut client);
        follow(&mut copy, primary.port());
        wait_in_sync(&mut client, &mut copy);
        client.pipeline(&commands(3, 1000));
        wait_in_sync(&mut client, &mut copy);
        let expected = contents(&mut client);
        assert!(contents(&mut copy) == expected, "the replica");

        call(&mut client, "SAVE").ok();
        call(&mut copy, "REPLICAOF NO ONE").ok();
        call(&mut copy, "FLUSHALL").ok();
        std::fs::copy(primary.dir().join("dump.rdb"), replica.dir().join("dump.rdb"))
            .expect("the file is there");
        assert!(contents(&mut replica.crash().start_again().client()) == expected, "the file");
    }
}

#[test]
fn every_copy_of_an_array_is_equal_and_goes_on_alike() {
    for format in ["rdb", "native", "valkey"] {
        let setup = Setup::subject(4).with("repl-diskless-sync-delay", "0").with("snapshot-format", format);
        let (primary, replica) = (setup.with("appendonly", "yes").start(), Setup::subject(3).start());
        let (mut client, mut copy) = (primary.client(), replica.client());
        client.pipeline(&commands(4, 500));
        add_large(&mut client);
        follow(&mut copy, primary.port());
        wait_in_sync(&mut client, &mut copy);
        call(&mut client, "BGREWRITEAOF");
        client.pipeline(&commands(5, 500));
        wait_in_sync(&mut client, &mut copy);
        let expected = contents(&mut client);
        assert!(contents(&mut copy) == expected, "the replica");
        let primary = primary.crash().start_again();
        let mut client = primary.client();
        assert!(contents(&mut client) == expected, "the AOF");
        call(&mut client, "DEBUG RELOAD").ok();
        assert!(contents(&mut client) == expected, "{format}");
    }
}

#[test]
fn a_script_that_starts_again_changes_an_array_once() {
    let (server, twin) = (Setup::subject(4).start(), Setup::subject(1).start());
    let (mut client, mut plain) = (server.client(), twin.client());
    // DBSIZE needs all keys, so the script is undone and begins again. Each command stands behind its number of arguments.
    let script = "local at = 1
        while ARGV[at] do
            redis.pcall(unpack(ARGV, at + 1, at + ARGV[at]))
            at = at + 1 + ARGV[at]
        end
        return redis.call('DBSIZE')";
    let fill = |key| [args(&format!("ARSET {key} 20000")), vec![vec![b'v'; 50]; 2000]].concat();
    for (round, some) in commands(6, 600).chunks(12).enumerate() {
        // Only a large array is undone without a copy.
        _ = [&mut client, &mut plain].map(|client| client.pipeline(&KEYS.map(fill)));
        // A core remembers which scripts need all keys, so each round has a new one.
        let mut command = vec![b"EVAL".to_vec(), format!("{script} -- {round}").into_bytes(), b"4".to_vec()];
        command.extend(KEYS.map(Vec::from));
        command.extend(
            some.iter().flat_map(|one| [vec![one.len().to_string().into_bytes()], one.clone()].concat()),
        );
        assert!(!client.call(&command).is_error());
        plain.pipeline(some);
        for key in KEYS {
            assert!(client.call(&["DUMP", key]) == plain.call(&["DUMP", key]), "{key} in round {round}");
        }
    }
}

#[test]
fn replies_without_strings_obey_the_limit_of_buffers() {
    let server = Setup::subject(1).with("maxmemory", "4mb").start();
    let mut client = server.client();
    let mut transaction = vec![args("MULTI")];
    transaction.extend(vec![args("ARGETRANGE none 0 999999"); 20]);
    transaction.push(args("EXEC"));
    let reply = client.pipeline(&transaction).pop().expect("EXEC has a reply");
    assert!(reply.is_error() || reply.items().iter().any(Value::is_error), "100 MB of nulls do not fit");
    assert_eq!(call(&mut client, "ARGETRANGE none 0 999").items().len(), 1000);
}

#[test]
fn stored_files_in_our_own_formats_are_read_as_ever() {
    let files: [&[u8]; 2] = [
        include_bytes!("../../../crates/files/native-snapshot/tests/data/array.ringslot"),
        include_bytes!("../../../crates/files/rdb/tests/data/array_for_valkey.rdb"),
    ];
    for file in files {
        let stopped = Setup::subject(1).start().stop();
        std::fs::write(stopped.dir().join("dump.rdb"), file).expect("the folder is ours");
        let server = stopped.start_again();
        let mut client = server.client();
        let elements = call(&mut client, &format!("ARMGET seats 10 11 12 13 {LAST}"));
        assert_eq!(
            Vec::from_iter(elements.items().iter().map(Value::text)),
            ["ann", "12", "1.5", "a-longer-string", "last"]
        );
        assert_eq!(["ARCOUNT seats", "ARNEXT seats"].map(|line| call(&mut client, line).integer()), [5, 11]);
    }
}
