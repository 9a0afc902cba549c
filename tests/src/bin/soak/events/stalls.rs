//! A disk, a replica, a subscriber or a core stands still, while clients send more than a node may hold.
//!
//! What waits for the stalled part has to be bounded. So the peak of each node's memory has to keep the promise, as after each event,
//! and the cache has to keep most of its keys. The loads check all other keys.

use std::fs;
use std::thread;
use std::time::{Duration, Instant};

use ringslot_tests::process;
use ringslot_tests::random::Random;
use ringslot_tests::reply::encode;

use super::any_shard;
use crate::checks::{REPLICA_BYTES, most_resident};
use crate::fleet::Shard;
use crate::loads::cache;
use crate::node::Node;
use crate::soak::{Harm, Outcome, Soak};

const WRITERS: usize = 8;
const SUBSCRIBERS: usize = 8;
const VALUE_BYTES: usize = 128 << 10;
/// The writers give up when their sockets have taken nothing for so long.
const BLOCKED: Duration = Duration::from_secs(1);
/// On a slow machine, a stall ends before all is sent. A longer one would outlast the locks of the applications' jobs.
const LONGEST: Duration = Duration::from_secs(15);
/// The writers pause for each INFO, so it is sent only so often.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// For about so long a script holds its core.
const SCRIPT: Duration = Duration::from_secs(3);

/// Holds the writes and fsyncs of a primary. In a cluster, it may hand over.
pub fn primary_disk(soak: &Soak, random: &mut Random) -> Outcome {
    stall(soak, random, |shard, key| {
        with_frozen_disk(shard.primary, || flood(soak, shard.primary, &writes(key), || false))
    })
}

/// Holds the writes and fsyncs of a replica.
pub fn replica_disk(soak: &Soak, random: &mut Random) -> Outcome {
    let mut choice = Random::new(random.next_u64());
    stall(soak, random, |shard, key| {
        // Without WAIT, the primary would drop a replica that takes all it can, before that has grown.
        let paced = [writes(key), encode(&["WAIT", &shard.replicas.len().to_string(), "200"])].concat();
        let replica = *choice.pick(&shard.replicas);
        with_short_link(shard, || with_frozen_disk(replica, || flood_link(soak, shard, &paced)))
    })
}

/// Stops the process of a replica.
pub fn replica(soak: &Soak, random: &mut Random) -> Outcome {
    let mut choice = Random::new(random.next_u64());
    stall(soak, random, |shard, key| {
        let pid = choice.pick(&shard.replicas).pid();
        with_short_link(shard, || {
            process::freeze(pid);
            let outcome = flood_link(soak, shard, &writes(key));
            process::thaw(pid);
            outcome
        })
    })
}

/// Publishes to subscribers that do not read. The node has to close them, and the publisher must not wait for them.
pub fn subscribers(soak: &Soak, random: &mut Random) -> Outcome {
    stall(soak, random, |Shard { primary, .. }, channel| {
        let subscribe = |_| {
            let mut client = primary.operator()?;
            primary.ask(&mut client, &["SSUBSCRIBE", channel]).map(|_| client)
        };
        let _subscribers = (0..SUBSCRIBERS).map(subscribe).collect::<Outcome<Vec<_>>>()?;
        let (mut publisher, message) = (primary.operator()?, "m".repeat(VALUE_BYTES));
        for _ in 0..flood_bytes(soak) / VALUE_BYTES {
            let reply = publisher.try_call(&["SPUBLISH", channel, &message]);
            match reply.map_err(|error| format!("{primary} does not answer a publisher: {error}"))? {
                reply if reply.is_error() => {
                    return Err(format!("{primary} answers SPUBLISH with {}", reply.text()));
                }
                reply if reply.integer() == 0 => return Ok(()),
                _ => {}
            }
        }
        Err(format!("{primary} keeps subscribers that have left {} MB unread", flood_bytes(soak) >> 20))
    })
}

/// Lets a script hold the core of the key to which the writers send.
pub fn core(soak: &Soak, random: &mut Random) -> Outcome {
    const TRIAL_STEPS: f64 = 1e7;
    stall(soak, random, |shard @ Shard { primary, .. }, key| {
        // The clock stands still in a script, so it counts.
        let spin = |steps: f64| {
            primary.call(&["EVAL", "for _ = 1, tonumber(ARGV[1]) do end", "1", key, &steps.to_string()])
        };
        let hold = || {
            let start = Instant::now();
            spin(TRIAL_STEPS)?;
            let steps = TRIAL_STEPS * SCRIPT.div_duration_f64(start.elapsed());
            thread::scope(|scope| {
                let script = scope.spawn(|| spin(steps));
                flood(soak, primary, &writes(key), || script.is_finished())?;
                script.join().expect("a call does not panic").map(drop)
            })
        };
        with_short_link(shard, || {
            // The loads have to wait, and not to get BUSY.
            with_directive(primary, "busy-reply-threshold", "0", hold)?;
            // The writes that have waited come faster than the replicas can take them.
            shard.await_replicas(soak)
        })
    })
}

/// Has a stall happen in a shard, and checks its cache. `act` gets the name of an unused cache key in that shard.
fn stall(soak: &Soak, random: &mut Random, act: impl FnOnce(&Shard, &str) -> Outcome) -> Outcome {
    let shard = any_shard(soak, random)?;
    let mut keys = (0..10_000).map(|number| format!("{}flood:{number}", cache::PREFIX));
    let key = keys.find(|key| shard.primary.call(&["EXISTS", key]).is_ok());
    let key = key.ok_or(format!("{} serves no key", shard.primary))?;
    let before = cached_keys(soak, &shard)?;
    soak.upset(Harm::Outage, || act(&shard, &key))?;
    // Keys expire meanwhile, and in a full cache some are evicted for what waits.
    match cached_keys(soak, &shard)? {
        after if after < before / 2 => {
            Err(format!("{after} of {before} keys are left in the cache of {}", shard.primary))
        }
        _ => Ok(()),
    }
}

/// Counts the keys of the cache on the node that leads a shard by now.
fn cached_keys(soak: &Soak, shard: &Shard) -> Outcome<usize> {
    soak.await_that("the count of the cache", || {
        let leads = |node: &&Node| node.info().is_ok_and(|info| info.text("role") == "master");
        let primary = shard.nodes().into_iter().find(leads).ok_or("no node leads")?;
        Ok(primary.call(&["KEYS", &format!("{}*", cache::PREFIX)])?.items().len())
    })
}

/// Returns how many bytes would break the promise of a node that kept them.
fn flood_bytes(soak: &Soak) -> usize {
    most_resident(soak) as usize
}

/// Returns some writes to one key, so that the data does not grow.
fn writes(key: &str) -> Vec<u8> {
    encode(&["SET", key, &"v".repeat(VALUE_BYTES), "PX", "10000"]).repeat(4)
}

/// Has several clients send these commands again and again, without reading, until the node takes no more or the stall `is_over`.
fn flood(soak: &Soak, node: &Node, commands: &[u8], mut is_over: impl FnMut() -> bool) -> Outcome {
    let mut writers = (0..WRITERS).map(|_| Ok((node.operator()?, 0))).collect::<Outcome<Vec<_>>>()?;
    let (start, mut last_taken, mut sent) = (Instant::now(), Instant::now(), 0);
    while sent < flood_bytes(soak)
        && last_taken.elapsed() < BLOCKED
        && start.elapsed() < LONGEST
        && !is_over()
    {
        // The node may close a writer, as it does when it hands over.
        writers.retain_mut(|(client, at)| {
            let Ok(taken) = client.send_some(&commands[*at..], Duration::from_millis(5)) else {
                return false;
            };
            if taken > 0 {
                (*at, sent, last_taken) = ((*at + taken) % commands.len(), sent + taken, Instant::now());
            }
            true
        });
        if writers.is_empty() {
            break;
        }
    }
    soak.say(&format!("{node} has taken {} of {} MB", sent >> 20, flood_bytes(soak) >> 20));
    Ok(())
}

/// Floods a primary until it has dropped a replica.
fn flood_link(soak: &Soak, shard: &Shard, commands: &[u8]) -> Outcome {
    let mut asked = Instant::now();
    let has_dropped = || {
        if asked.elapsed() < LOOK_EVERY {
            return false;
        }
        let info = shard.primary.info();
        asked = Instant::now();
        info.is_ok_and(|info| info.number("connected_slaves") < shard.replicas.len() as u64)
    };
    flood(soak, shard.primary, commands, has_dropped)
}

fn with_frozen_disk(node: &Node, act: impl FnOnce() -> Outcome) -> Outcome {
    let flag = node.dir.join("frozen");
    fs::write(&flag, "").map_err(|error| format!("{}: {error}", flag.display()))?;
    let outcome = act();
    fs::remove_file(&flag).map_err(|error| format!("{}: {error}", flag.display())).and(outcome)
}

/// Lowers the limit of the writes that wait for a replica, which `maxmemory` does not count.
fn with_short_link(shard: &Shard, act: impl FnOnce() -> Outcome) -> Outcome {
    with_directive(shard.primary, "client-output-buffer-limit", &format!("replica {REPLICA_BYTES} 0 0"), act)
}

fn with_directive(node: &Node, name: &str, value: &str, act: impl FnOnce() -> Outcome) -> Outcome {
    let usual = node.call(&["CONFIG", "GET", name])?.items()[1].text();
    node.call(&["CONFIG", "SET", name, value])?;
    act()?;
    node.call(&["CONFIG", "SET", name, &usual]).map(drop)
}
