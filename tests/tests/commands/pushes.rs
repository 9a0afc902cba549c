//! Compares what clients are told without asking: keyspace events, and keys that caches have to drop.
//!
//! Random commands go to the subject and to the reference. After each of them, both servers must have published the same
//! events in the same order, and invalidated the same keys for two clients: one that has read the keys, and one that tracks
//! all keys.

use ringslot_tests::exceptions;
use ringslot_tests::generator::{Generator, Group, Step};
use ringslot_tests::pair::{Both, Pair, show_args};
use ringslot_tests::replicas::info;
use ringslot_tests::reply::Value;
use ringslot_tests::script::Script;
use ringslot_tests::server::Setup;
use ringslot_tests::wait;
use std::time::Duration;

/// Sequences of one run.
const SEQUENCES: u64 = 30;
/// Commands of one sequence.
const STEPS: usize = 200;
/// The channel on which the end of a command's events is published.
const END: &str = "__keyevent@0__:end";

/// Connections that listen on both servers.
struct Listeners {
    publisher: Both,
    events: Both,
    reader: Both,
    tracker: Both,
}

impl Listeners {
    fn new(pair: &Pair) -> Result<Listeners, String> {
        let (mut events, mut reader, mut tracker) = (pair.connect(2)?, pair.connect(3)?, pair.connect(3)?);
        events.call(&["PSUBSCRIBE", "__key*"])?;
        reader.call(&["CLIENT", "TRACKING", "ON"])?;
        tracker.call(&["CLIENT", "TRACKING", "ON", "BCAST"])?;
        Ok(Listeners { publisher: pair.connect(2)?, events, reader, tracker })
    }

    /// Lets the reader read all keys that a command may change.
    fn read_keys(&mut self, args: &[Vec<u8>]) -> Result<(), String> {
        let mut exists = vec![b"EXISTS".to_vec()];
        exists.extend(args.iter().skip(1).filter(|arg| arg.len() < 100).cloned());
        if exists.len() > 1 {
            self.reader.call(&exists)?;
        }
        // Reading may have removed keys that had expired.
        self.heard(false)
    }

    /// Reads the events since the last call, and the invalidated keys. Fails if they should be equal and are not.
    fn heard(&mut self, compares: bool) -> Result<(), String> {
        let heard = [self.events()?, invalidated(&mut self.reader)?, invalidated(&mut self.tracker)?];
        for (what, (subject, reference)) in ["events", "keys that were read", "keys"].iter().zip(&heard) {
            if compares && subject != reference {
                return Err(format!("{what} differ\n     subject {subject:?}\n   reference {reference:?}"));
            }
        }
        Ok(())
    }

    fn events(&mut self) -> Result<(Vec<String>, Vec<String>), String> {
        self.publisher.call(&["PUBLISH", END, ""])?;
        let read = |client: &mut ringslot_tests::client::Client| -> Result<Vec<String>, String> {
            let mut events = Vec::new();
            loop {
                let message = client.try_read().map_err(|error| error.to_string())?;
                let (channel, text) = (message.items()[2].text(), message.items()[3].text());
                if channel == END {
                    return Ok(events);
                }
                events.push(format!("{channel} {text}"));
            }
        };
        Ok((read(&mut self.events.subject)?, read(&mut self.events.reference)?))
    }
}

/// Returns the keys that both servers have invalidated for a client since the last call. The order of those that one command
/// has changed does not matter to a cache.
fn invalidated(both: &mut Both) -> Result<(Vec<String>, Vec<String>), String> {
    let read = |client: &mut ringslot_tests::client::Client| -> Result<Vec<String>, String> {
        let mut keys = Vec::new();
        client.send(&["PING"]).map_err(|error| error.to_string())?;
        while let Value::Array(push) = client.try_read().map_err(|error| error.to_string())? {
            match &push[1] {
                Value::Null => keys.push("all".to_string()),
                of_push => keys.extend(of_push.items().iter().map(|key| format!("{:?}", key.text()))),
            }
        }
        keys.sort();
        keys.dedup();
        Ok(keys)
    };
    Ok((read(&mut both.subject)?, read(&mut both.reference)?))
}

/// Runs a sequence of commands, one by one.
fn run(pair: &Pair, seed: u64, compared: &mut usize) -> Result<(), String> {
    pair.empty()?;
    let mut listeners = Listeners::new(pair)?;
    let mut client = pair.connect(2)?;
    let groups: Vec<Group> = Group::ALL.iter().map(|(_, group)| *group).collect();
    let mut before = Vec::new();
    for step in Generator::new(seed, false, &groups).sequence(STEPS).into_iter().flatten() {
        let Step::Command { args, .. } = step else { continue };
        if exceptions::avoid(&args, false, pair.same_version()).is_some()
            || cannot_be_compared(&args, pair.same_version())
        {
            continue;
        }
        listeners.read_keys(&args)?;
        client.call(&args)?;
        let shown = show_args(&args);
        if let Err(why) = listeners.heard(true) {
            let last: Vec<String> = before.iter().rev().take(12).rev().cloned().collect();
            return Err(format!("seed {seed}: {shown}: {why}\nafter\n{}", last.join("\n")));
        }
        before.push(shown);
        *compared += 1;
    }
    Ok(())
}

/// Whether a command chooses members at random, so that the data of the servers would differ behind it, or reads keys in the
/// order of a hash table, or is for the developers of Redis.
fn cannot_be_compared(args: &[Vec<u8>], same_version: bool) -> bool {
    const NAMES: [&str; 4] = ["spop", "sort", "sort_ro", "pfdebug"];
    let is =
        |at: usize, name: &str| args.get(at).is_some_and(|arg| arg.eq_ignore_ascii_case(name.as_bytes()));
    // Redis 7.0 tells of fewer new consumers.
    if !same_version && (is(0, "xclaim") || is(0, "xautoclaim")) {
        return true;
    }
    // Caches have keys of all databases under one name, and Redis does not tell them that databases were exchanged.
    if is(0, "swapdb") {
        return true;
    }
    // Redis lets a string grow without a word to caches when all operations of a BITFIELD fail.
    let grows = is(0, "bitfield") && (2..args.len()).any(|at| is(at, "fail"));
    grows || NAMES.iter().any(|name| is(0, name))
}

#[track_caller]
fn compare(cores: usize) {
    let script =
        Script { directives: vec![("notify-keyspace-events".into(), "AKEmn".into())], ..Script::default() };
    let pair = Pair::start(&script, cores);
    for both in [&pair.subject, &pair.reference] {
        both.client().call(&["DEBUG", "SET-ACTIVE-EXPIRE", "0"]).ok();
    }
    let (mut compared, mut failures) = (0, Vec::new());
    let first = std::env::var("RINGSLOT_SEED").ok().and_then(|seed| seed.parse().ok()).unwrap_or(1);
    for seed in first..first + SEQUENCES {
        if failures.len() > 20 {
            break;
        }
        failures.extend(run(&pair, seed, &mut compared).err());
    }
    println!("events of {compared} commands compared");
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn random_commands_have_the_events_of_the_reference_on_one_core() {
    compare(1);
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn random_commands_have_the_events_of_the_reference_on_two_cores() {
    compare(2);
}

#[test]
fn a_cache_with_resp2_gets_no_invalidation_in_place_of_a_reply() {
    let server = Setup::subject(1).start();
    let (mut cache, mut writer) = (server.client(), server.client());
    let id = cache.call(&["CLIENT", "ID"]).integer().to_string();
    cache.call(&["CLIENT", "TRACKING", "ON"]).ok();
    cache.call(&["GET", "key"]);
    cache.send(&["WAIT", "1", "0"]).expect("it is connected");
    let is_blocked = || (info(&mut writer, "clients", "blocked_clients") == "1").then_some(());
    wait::until(Duration::from_secs(60), is_blocked).expect("the client waits");
    writer.call(&["SET", "key", "new"]).ok();
    assert_eq!(writer.call(&["CLIENT", "UNBLOCK", &id]).integer(), 1);
    assert_eq!(cache.try_read().expect("a reply").integer(), 0);
    assert_eq!(cache.call(&["GET", "key"]).text(), "new");
}
