//! Checks what clients that listen are told of pipelines over several cores (rule R14).
//!
//! Each writer has keys of its own, on all cores. One listener is there before them, and these must be true:
//!
//! 1. A subscriber gets the events of a writer in the order of its commands, whichever of its keys it subscribes to. The messages
//!    that the writer publishes have their places among them.
//! 2. A monitor sees all commands of a writer, once and in their order.
//! 3. A cache that sees a value has been told before of all of its keys that the writer changed earlier.
//! 4. A second subscriber gets the events of all writers in the same order as the first, also while both move between cores.

use crate::model::{Key, Op, text};
use crate::random::Random;
use crate::world::{Failure, World, catch_panic, new_core_of};
use state::facts::NodeFacts;
use std::collections::VecDeque;
use std::sync::Arc;

/// The keys of each writer.
const KEYS: [[Key; 6]; 2] = [["xa", "xb", "xc", "xd", "xe", "xf"], ["ya", "yb", "yc", "yd", "ye", "yf"]];
/// How many of the first writer's keys a cache reads before they change. The cache goes on reading the others.
const CACHED: usize = 3;
/// The channel with the keys that are set. Writers publish names of keys there, too.
const SET_EVENTS: &str = "__keyevent@0__:set";
const PIPELINES: usize = 4;
/// The listener is the first client, and the writers are the last.
const LISTENER: usize = 0;

/// What the listener does.
#[derive(Clone, Copy, Debug)]
enum Listener {
    /// The listener subscribes to this pattern, which matches the keys that end with one of these letters.
    Subscriber(&'static str, &'static str),
    Monitor,
    Cache,
}

/// Runs a seed, and fails if a rule is broken.
pub fn run(seed: u64) -> Result<(), Failure> {
    let listener = match seed % 6 {
        0 => Listener::Subscriber(SET_EVENTS, "abcdef"),
        1 => Listener::Subscriber("__keyspace@0__:?[abc]", "abc"),
        2 => Listener::Monitor,
        _ => Listener::Cache,
    };
    let checked = catch_panic(|| {
        let mut world = new_world(seed, "KEA");
        let checked = play(&mut world, listener).and_then(|()| check(&world, listener));
        checked.map_err(|what| {
            format!("{listener:?}: {what}\n{:?}\n{}", heard(&world, LISTENER), world.described())
        })
    });
    checked.flatten().map_err(|what| Failure { seed, what })
}

/// Makes cores that publish these classes of events, and share one audience.
pub(crate) fn new_world(seed: u64, events: &str) -> World {
    let mut random = Random::new(seed);
    let cores = 2 + random.below(3) as u8;
    let mut world = World::of(cores.into(), random);
    world.park_by(seed);
    // Pushes for a core whose ring is full wait at their sender, and those of other cores may pass them.
    world.shares_room = usize::MAX;
    let mut config = config::Config::default();
    config
        .set(&[("notify-keyspace-events", events)], config::SetContext::default())
        .expect("it is a directive");
    let (config, node) = (Arc::new(config), Arc::new(NodeFacts { cores, ..NodeFacts::default() }));
    world.cores = (0..cores).map(|core| new_core_of(&node, core, seed, &config)).collect();
    world
}

/// Lets the listener begin, and then the writers send all their pipelines.
fn play(world: &mut World, listener: Listener) -> Result<(), String> {
    let cores = world.cores.len() as u64;
    let reads = |keys: &[Key]| keys.iter().map(|key| format!("GET {key}\r\n")).collect::<String>();
    let first = match listener {
        Listener::Subscriber(pattern, _) => format!("PSUBSCRIBE {pattern}\r\n"),
        Listener::Monitor => "MONITOR\r\n".into(),
        Listener::Cache => format!("HELLO 3\r\nCLIENT TRACKING ON\r\n{}", reads(&KEYS[0][..CACHED])),
    };
    for client in LISTENER..=LISTENER + usize::from(matches!(listener, Listener::Subscriber(..))) {
        let core = world.random.below(cores) as usize;
        world.connect_raw(core);
        world.clients[client].outbox.extend(first.bytes().chain(*b"PING\r\n"));
        while !world.clients[client].gone && !heard(world, client).to_lowercase().contains("pong") {
            world.count_step()?;
            world.one_step();
        }
    }
    for keys in KEYS {
        let (core, plan) = (world.random.below(cores) as usize, plan(&mut world.random, keys));
        world.connect(core, plan);
    }
    while !world.clients.iter().all(|client| client.has_all_answers()) {
        let polls = matches!(listener, Listener::Cache) && world.random.below(4) == 0;
        let (from, client) = (CACHED + world.random.below(3) as usize, &mut world.clients[LISTENER]);
        if polls && !client.gone && client.outbox.is_empty() {
            client.outbox.extend(reads(&KEYS[0][from..]).bytes());
        }
        world.count_step()?;
        world.one_step();
    }
    world.run_to_rest()
}

/// Returns pipelines of a writer. Each value has the number of its command.
fn plan(random: &mut Random, keys: [Key; 6]) -> VecDeque<Vec<Op>> {
    let mut number = 0;
    let mut op = |random: &mut Random| {
        let (value, mut key) = (format!("<{number}>"), || keys[random.below(6) as usize]);
        let (one, other) = (key(), key());
        number += 1;
        match random.below(9) {
            0..=1 => Op::Get(one),
            2 => Op::MSet(vec![(one, value.clone()), (other, value)]),
            3 => Op::Publish(SET_EVENTS, one),
            _ => Op::Set(one, value),
        }
    };
    (0..PIPELINES).map(|_| (0..2 + random.below(10)).map(|_| op(random)).collect()).collect()
}

pub(crate) fn heard(world: &World, client: usize) -> String {
    text(&world.clients[client].inbox)
}

/// Returns the keys that a command sets.
fn written(op: &Op) -> Vec<Key> {
    match op {
        Op::Set(key, _) => vec![key],
        Op::MSet(pairs) => pairs.iter().map(|(key, _)| *key).collect(),
        _ => Vec::new(),
    }
}

fn check(world: &World, listener: Listener) -> Result<(), String> {
    let (second, heard) = (heard(world, LISTENER + 1), heard(world, LISTENER));
    // A subscriber that has hung up before its PING was read may have subscribed at any time.
    if matches!(listener, Listener::Subscriber(..))
        && heard.contains("pong")
        && second.contains("pong")
        && !heard.starts_with(&second)
        && !second.starts_with(&heard)
    {
        return Err(format!("the second subscriber is told {second:?}"));
    }
    for (writer, keys) in (world.clients.len() - KEYS.len()..).zip(KEYS) {
        let ops: Vec<&Op> = world.clients[writer].events.iter().map(|event| &event.op).collect();
        let (told, expected): (Vec<String>, Vec<String>) = match listener {
            Listener::Cache => return check_cache(&heard, &ops),
            Listener::Subscriber(pattern, letters) => {
                let named = |op: &&Op| match **op {
                    Op::Publish(channel, key) if channel == pattern => vec![key],
                    _ => written(op),
                };
                let told = heard.lines().map(|line| line.trim_start_matches("__keyspace@0__:"));
                let expected = ops.iter().flat_map(named).filter(|key| letters.contains(&key[1..]));
                (
                    told.filter(|key| keys.contains(key)).map(String::from).collect(),
                    expected.map(String::from).collect(),
                )
            }
            Listener::Monitor => {
                let address = format!(" sim:{writer}] ");
                let told =
                    heard.lines().filter_map(|line| Some(line.split_once(&address)?.1.replace('"', "")));
                (told.collect(), ops.iter().map(|op| op.arguments().join(" ")).collect())
            }
        };
        let is_cut = world.clients[LISTENER].gone || world.clients[writer].gone;
        if told != expected && !(is_cut && expected.starts_with(&told)) {
            return Err(format!("of client {writer}, the listener is told {told:?}"));
        }
    }
    Ok(())
}

/// Fails if a cache has seen a value of these commands before it was told of a key that an earlier one has changed.
fn check_cache(heard: &str, ops: &[&Op]) -> Result<(), String> {
    for number in 0..ops.len() {
        let Some(seen) = heard.find(&format!("<{number}>")) else { continue };
        let mut changed = ops[..number].iter().flat_map(|op| written(op));
        if let Some(key) = changed.find(|key| KEYS[0][..CACHED].contains(key) && !heard[..seen].contains(key))
        {
            return Err(format!("the cache sees <{number}> before it is told of {key}"));
        }
    }
    Ok(())
}
