//! Runs an instrumented Ringslot through a broad mix of loads, for the profile-guided build of deploy/pgo.sh.
//!
//! The compiler treats code that has not run here as cold, and makes it small instead of fast. So every path that is hot for
//! some user belongs here. The loads are counted in operations, so a busy machine gives much the same profile as an idle one.
//! Each server is shut down in order, because a process writes its profile when it exits.

use crate::clients::loads::{LOADS, Load, named};
use crate::clients::redis_benchmark::Target;
use crate::machine::Placement;
use crate::servers::{ask, connect, replica, send_all, setup, wait_for, with_aof};
use crate::{Outcome, programs};
use ringslot_tests::nodes::own_all_slots;
use ringslot_tests::server::{Server, Setup, Stopped};
use ringslot_tests::values::args;
use std::path::PathBuf;
use std::time::Instant;

/// The part of the operations and of the keys of each load.
const PART: f64 = 0.03;
/// Commands that the loads lack. Each finds the keys that those before it have left.
const COMMANDS: &[&str] = &[
    "-t ping,incr,lpush,rpush,lpop,rpop,sadd,hset,spop,zadd,zpopmin,mset",
    "lpush list:# one two three four five",
    "lrange list:# 0 99",
    "lmove list:# list:# left right",
    "hincrby hash:# field:# 1",
    "hget hash:# field:#",
    "hmget myhash element:# element:#",
    "sadd set:# member:#",
    "sismember set:# member:#",
    "smembers set:#",
    "zadd ranks # player:#",
    "zrank ranks player:#",
    "zrange ranks 100 109 withscores",
    "zrangebyscore ranks # +inf limit 0 10",
    "zrem ranks player:#",
    "xadd jobs * name send-mail",
    "xreadgroup group workers one count 1 streams jobs >",
    "xrange jobs - + count 10",
    "set lock:# owner nx px 20",
    "expire hash:# 600",
    "ttl hash:#",
    "exists hash:#",
    "scan 0 count 20",
    "del hash:#",
];
const STRINGS: [&str; 4] = ["get-p1", "set-p1", "get-p16", "set-p16"];
const WRITES: [&str; 7] = ["set-p1", "set-p16", "set-1k", "setex", "zincrby", "xadd", "eval-limiter-p16"];
const MGET_WITH_TAGS: &str =
    "mget {tag}:# {tag}:# {tag}:# {tag}:# {tag}:# {tag}:# {tag}:# {tag}:# {tag}:# {tag}:#";

/// Runs a broad mix of loads, as the training of `make pgo`
#[derive(clap::Args)]
pub struct Options {
    /// The instrumented server
    program: PathBuf,
}

/// Returns a load with a part of the operations. If it has many keys, it gets a part of them.
fn smaller(load: Load) -> Load {
    Load { keys: load.keys.min(10).max((load.keys as f64 * PART).round() as usize), ..load.scaled(PART) }
}

fn send(target: &Target, loads: impl IntoIterator<Item = Load>) {
    for load in loads.into_iter().map(smaller) {
        target.fill(&Load { prepare: None, ..load });
        if let Some(&prepare) = load.prepare {
            target.run(&smaller(prepare));
        }
        target.run(&load);
    }
}

fn send_other_commands(target: &Target) {
    ask(&target.server, "XGROUP CREATE jobs workers 0 MKSTREAM").ok();
    for command in COMMANDS {
        target.run(&Load::new(8_000, 16, 1_000, 0, command).clients(10));
    }
    let transaction = |n| ["MULTI", &format!("SET a:{n} 1"), &format!("INCR b:{n}"), "EXEC"].map(args);
    send_all(&mut connect(&target.server), 4, (0..2_000).flat_map(transaction));
    let mut subscribers = [(); 10].map(|()| target.server.client());
    subscribers.iter_mut().for_each(|client| drop(client.call(&["SUBSCRIBE", "news"])));
    target.run(&Load::new(2_000, 4, 300_000, 0, "publish news hello").clients(10));
}

fn shut_down(server: Server) -> Stopped {
    let stopped = server.stop();
    assert!(stopped.status.success(), "the server has ended with {}", stopped.status);
    stopped
}

/// Starts a server, puts load on it, and shuts it down.
fn with_node(setup: Setup, by_tls: bool, work: impl FnOnce(&Target)) -> Stopped {
    let target = Target::start(setup, &Placement::default(), by_tls);
    work(&target);
    shut_down(target.server)
}

/// Writes an AOF, and a snapshot under load, and starts from each of them.
fn train_persistence(setup: Setup) {
    let setup = with_aof(setup, Some("everysec")).with("auto-aof-rewrite-percentage", "0");
    let stopped = with_node(setup, false, |target| {
        send(target, WRITES.into_iter().chain(["hgetall"]).map(named));
        ask(&target.server, "CONFIG SET appendfsync always").ok();
        ask(&target.server, "BGSAVE");
        send(target, [named("set-always-p1")]);
        wait_for(&target.server, "INFO persistence", "rdb_bgsave_in_progress:0");
    });
    shut_down(shut_down(stopped.start_again()).with("appendonly", "no").start_again());
}

fn train(setup: Setup, snapshot_format: &str) {
    with_node(setup.clone(), false, |target| {
        send(target, LOADS.into_iter().filter(|load| load.appendfsync.is_none() && !load.has_replica));
        send_other_commands(target);
    });
    with_node(setup.clone().cluster(), false, |target| {
        own_all_slots(&target.server);
        send(target, STRINGS.into_iter().chain(["set-1k", "eval-limiter-p16"]).map(named));
        send(target, [Load { command: MGET_WITH_TAGS, ..named("mget10") }]);
    });
    with_node(setup.clone(), false, |target| {
        send(target, [named("set-1k")]);
        let replica = replica(&target.server, setup.clone(), &[]);
        send(target, WRITES.map(named));
        shut_down(replica);
    });
    train_persistence(setup.clone().with("snapshot-format", snapshot_format));
    let cache = setup.clone().with("maxmemory", "16mb").with("maxmemory-policy", "allkeys-lru");
    with_node(cache.with("io-engine", "epoll"), false, |target| {
        send(target, STRINGS.map(named));
        target.run(&Load::new(40_000, 16, 1_000_000, 1024, "-t set"));
    });
    with_node(setup, true, |target| {
        for name in STRINGS {
            target.run(&smaller(named(name)).clients(10));
        }
    });
}

pub fn run(options: Options) -> Outcome {
    let program = programs::ringslot_at(Some(&options.program))?;
    for (cores, least, snapshot_format) in [(1, "1", "rdb"), (4, "1", "rdb"), (2, "all", "native")] {
        let start = Instant::now();
        train(setup(&program, cores).with("min-active-cores", least), snapshot_format);
        println!("==> trained with `cores {cores}` in {} seconds", start.elapsed().as_secs());
    }
    Ok(())
}
