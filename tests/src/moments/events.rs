//! The events of the table: what each does to the node, and to the data.

use std::collections::BTreeSet;

use super::PATIENCE;
use super::data::{self, BULK, Data, Key, NUMBERS, OTHER, Tag, ask, has_tag, key};
use super::jobs::{Part, migrate, migrations};
use super::pace::{LOADING, SAVING};
use super::stage::{Info, Stage, text};
use crate::{process, wait};

use Flush::{All, Database};
use Form::{InMulti, InScript, Plain};
use Layout::{Any, Cluster, ClusterWithReplica, Replica, Standalone};

/// All events.
pub const EVENTS: &[Event] = &[
    Event::new("FLUSHDB", Any, |stage| flush(stage, Database, Plain)).deleting(),
    Event::new("FLUSHDB in a script", Any, |stage| flush(stage, Database, InScript)).deleting(),
    Event::new("FLUSHDB in MULTI", Any, |stage| flush(stage, Database, InMulti)).deleting(),
    Event::new("FLUSHDB from a primary", Replica, |stage| flush(stage, Database, Plain)).deleting(),
    Event::new("FLUSHALL", Any, |stage| flush(stage, All, Plain)).deleting(),
    Event::new("FLUSHALL in a script", Any, |stage| flush(stage, All, InScript)).deleting(),
    Event::new("FLUSHALL in MULTI", Any, |stage| flush(stage, All, InMulti)).deleting(),
    Event::new("FLUSHALL from a primary", Replica, |stage| flush(stage, All, Plain)).deleting(),
    Event::new("FLUSHALL with save points", Any, |stage| flush(stage, All, Plain)).deleting().saving(),
    Event::new("FLUSHSLOT", Cluster, flush_slot).deleting(),
    Event::new("SWAPDB", Standalone, swap).deleting(),
    Event::new("SWAPDB from a primary", Replica, swap).deleting(),
    Event::new("eviction", Any, evict).deleting(),
    Event::new("mass expiry", Any, expire).after(add_expired_keys),
    Event::new("a slot leaves", Cluster, |stage| move_atomically(stage, 0)),
    Event::new("a slot arrives", Cluster, |stage| move_atomically(stage, 1)),
    Event::new("a slot leaves by MIGRATE", Cluster, |stage| move_by_hand(stage, 0)).by_hand(),
    Event::new("a slot arrives by MIGRATE", Cluster, |stage| move_by_hand(stage, 1)).by_hand(),
    Event::new("REPLICAOF another node", Standalone, demote).disrupting(),
    Event::new("REPLICAOF NO ONE", Replica, promote).disrupting().once(),
    Event::new("CLUSTER FAILOVER", ClusterWithReplica, fail_over).disrupting().once(),
    Event::new("CONFIG SET of formats", Any, change_formats),
    Event::new("CONFIG SET appendonly", Any, restart_aof).disrupting(),
    Event::new("CONFIG SET dir", Any, change_directory).disrupting(),
    Event::new("SIGTERM", Any, stop_and_start).disrupting().saving().once(),
    Event::new("a full disk", Any, fill_disk).disrupting().on_small_disk(),
];

/// The nodes that an event needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Layout {
    /// A standalone node, unless the job needs a cluster.
    Any,
    Standalone,
    /// A replica of a standalone node. Writes go to that one.
    Replica,
    /// A primary of a cluster with two shards.
    Cluster,
    ClusterWithReplica,
}

/// Something that happens to a whole node.
#[derive(Debug)]
pub struct Event {
    /// The name of its row.
    pub name: &'static str,
    pub(super) layout: Layout,
    /// Runs before the job is ordered.
    pub(super) prepare: fn(&mut Stage),
    pub(super) happen: fn(&mut Stage),
    /// Whether it takes keys out of a database.
    pub(super) deletes: bool,
    /// Whether it may end a job, or make it begin anew.
    pub disrupts: bool,
    /// Whether the node has save points, so that the event causes a snapshot of its own.
    pub saves: bool,
    /// Whether it cannot be repeated.
    pub(super) is_final: bool,
    /// Whether it needs CLUSTER SETSLOT.
    pub(super) is_by_hand: bool,
    pub(super) needs_disk: bool,
}

impl Event {
    const fn new(name: &'static str, layout: Layout, happen: fn(&mut Stage)) -> Event {
        let (deletes, disrupts, saves, is_final, is_by_hand, needs_disk) =
            (false, false, false, false, false, false);
        Event {
            name,
            layout,
            prepare: |_| {},
            happen,
            deletes,
            disrupts,
            saves,
            is_final,
            is_by_hand,
            needs_disk,
        }
    }

    const fn after(self, prepare: fn(&mut Stage)) -> Event {
        Event { prepare, ..self }
    }

    const fn deleting(self) -> Event {
        Event { deletes: true, ..self }
    }

    const fn disrupting(self) -> Event {
        Event { disrupts: true, ..self }
    }

    const fn saving(self) -> Event {
        Event { saves: true, ..self }
    }

    const fn once(self) -> Event {
        Event { is_final: true, ..self }
    }

    const fn by_hand(self) -> Event {
        Event { is_by_hand: true, ..self }
    }

    const fn on_small_disk(self) -> Event {
        Event { needs_disk: true, ..self }
    }
}

/// Sends commands to a node, and returns whether it has run them. Only a node that loads may refuse them.
fn order(stage: &Stage, port: u16, commands: &[Vec<&str>]) -> bool {
    match ask(port, commands) {
        Ok(_) => true,
        Err(why) if stage.is_busy() && (why.starts_with("LOADING") || why.contains("still loading")) => false,
        Err(why) => panic!("{commands:?}: {why}"),
    }
}

/// Returns the port of the node, or of the standalone primary that it follows.
fn writable(stage: &Stage) -> u16 {
    if stage.is_cluster { stage.port() } else { stage.entry }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Flush {
    Database,
    All,
}

#[derive(Clone, Copy)]
enum Form {
    Plain,
    InScript,
    InMulti,
}

fn flush(stage: &mut Stage, what: Flush, form: Form) {
    let db = [1, 3, 0, 2][stage.round % 4];
    let name = if what == All { "FLUSHALL" } else { "FLUSHDB" };
    let mut commands = vec![vec!["SELECT", NUMBERS[db]]];
    match form {
        Plain => commands.push(vec![name]),
        InScript => commands.push(vec!["EVAL", "return redis.call(ARGV[1])", "0", name]),
        InMulti => commands.extend([vec!["MULTI"], vec![name, "ASYNC"], vec!["EXEC"]]),
    }
    if order(stage, writable(stage), &commands) {
        let tags = stage.own_tags();
        stage.change(|now| now.retain(|key, _| !has_tag(key, tags) || what == Database && key.0 != db));
    }
}

fn flush_slot(stage: &mut Stage) {
    let tags = stage.own_tags();
    let tag = tags[(3 + 5 * stage.round) % tags.len()];
    order(stage, stage.port(), &[vec!["CLUSTER", "FLUSHSLOT", &tag.1.to_string()]]);
    stage.change(|now| now.retain(|key, _| !has_tag(key, &[tag])));
}

fn swap(stage: &mut Stage) {
    let (one, other) = [(0, 2), (1, 3), (2, 1)][stage.round % 3];
    if order(stage, stage.entry, &[vec!["SWAPDB", NUMBERS[one], NUMBERS[other]]]) {
        let swapped = |db| {
            if db == one {
                other
            } else if db == other {
                one
            } else {
                db
            }
        };
        stage.change(|now| {
            *now = std::mem::take(now)
                .into_iter()
                .map(|((db, name), value)| ((swapped(db), name), value))
                .collect();
        });
    }
}

/// Lowers `maxmemory` until the node has evicted keys.
fn evict(stage: &mut Stage) {
    let port = stage.port();
    let limit = |bytes: u64| {
        let bytes = bytes.to_string();
        order(
            stage,
            port,
            &[vec!["CONFIG", "SET", "maxmemory-policy", "allkeys-random", "maxmemory", &bytes]],
        );
    };
    let memory = ask(port, &[vec!["INFO", "memory"]]).expect("the node answers")[0].text();
    let used = memory.lines().find_map(|line| line.strip_prefix("used_memory:")?.parse::<u64>().ok());
    let (mut bytes, before) = (used.expect("a number"), Info::of(port).number("evicted_keys"));
    wait::until_ok("keys are evicted", PATIENCE, || {
        bytes = bytes.saturating_sub(bytes / 16).max(1);
        limit(bytes);
        // A node that loads evicts nothing.
        let has_none = data::keys(port).map_or(stage.is_busy(), |keys| keys.is_empty());
        (has_none || Info::of(port).number("evicted_keys") > before).then_some(()).ok_or(String::new())
    });
    limit(0);
    if let Ok(keys) = data::keys(port) {
        let (left, tags): (BTreeSet<Key>, _) = (keys.into_iter().collect(), stage.own_tags());
        stage.change(|now| now.retain(|key, _| !has_tag(key, tags) || left.contains(key)));
    }
}

fn expire_actively(stage: &Stage, is_on: &str) {
    for port in stage.nodes.iter().map(|node| node.port()) {
        order(stage, port, &[vec!["DEBUG", "SET-ACTIVE-EXPIRE", is_on]]);
    }
}

/// Adds keys whose time is over at the cut, and which stay in the tables until the event. No moment has them.
fn add_expired_keys(stage: &mut Stage) {
    expire_actively(stage, "0");
    let keys: Vec<Key> =
        (0..48).map(|number| key(number % 3, BULK[number % BULK.len()], format!("brief{number}"))).collect();
    let commands = keys
        .iter()
        .flat_map(|(db, name)| [vec!["SELECT", NUMBERS[*db]], vec!["SET", name, "brief", "PX", "1"]]);
    order(stage, stage.entry, &commands.collect::<Vec<_>>());
}

/// Lets those keys expire, and an eighth of the others.
fn expire(stage: &mut Stage) {
    let expired = |stage: &Stage| {
        stage.nodes.iter().map(|node| Info::of(node.port()).number("expired_keys")).sum::<f64>()
    };
    let before = expired(stage);
    let keys: Vec<Key> = stage.now().keys().skip(3).step_by(8).cloned().collect();
    let gone: BTreeSet<Key> = keys.into_iter().filter(|key| stage.write(key, "PEXPIRE", Some("1"))).collect();
    expire_actively(stage, "1");
    wait::until_ok("the keys expire", PATIENCE, || {
        let count = expired(stage) - before;
        (count >= gone.len() as f64).then_some(()).ok_or(format!("{count} of {}", gone.len()))
    });
    stage.change(|now| now.retain(|key, _| !gone.contains(key)));
}

/// Returns the ports between which a slot moves from this node of the cluster, and its tag. Returns `None` if no slot is left.
fn spare_slot(stage: &Stage, from: usize) -> Option<(u16, u16, Tag)> {
    let tags = match (from == usize::from(stage.part == Part::Imports), stage.part.moves_slots()) {
        (true, true) => &BULK[15..],
        (true, false) => &BULK[8..],
        (false, _) => &OTHER[..],
    };
    Some((stage.nodes[from].port(), stage.nodes[1 - from].port(), *tags.get(stage.round)?))
}

fn move_atomically(stage: &mut Stage, from: usize) {
    let Some((source, target, (_, slot))) = spare_slot(stage, from) else { return };
    migrate(source, target, slot, slot);
    // A node makes one snapshot at a time, so a move from the node that is held runs after the job. And a target
    // takes slots only when its replica has their keys.
    let has_replica = stage.nodes.len() > 2;
    if from != usize::from(stage.part == Part::Imports) && !has_replica {
        let job = wait::until_ok("the slot moves", PATIENCE, || {
            let job = migrations(source).swap_remove(0);
            if ["success", "failed"].contains(&&*job["state"]) { Ok(job) } else { Err(format!("{job:?}")) }
        });
        assert_eq!(job["state"], "success", "{job:?}");
    }
}

fn move_by_hand(stage: &mut Stage, from: usize) {
    let Some((source, target, tag)) = spare_slot(stage, from) else { return };
    let id = |port| ask(port, &[vec!["CLUSTER", "MYID"]]).expect("the node answers")[0].text();
    let (slot, port) = (tag.1.to_string(), target.to_string());
    let set =
        |port, state, other| order(stage, port, &[vec!["CLUSTER", "SETSLOT", &slot, state, &id(other)]]);
    set(target, "IMPORTING", source);
    set(source, "MIGRATING", target);
    for (db, number) in NUMBERS.into_iter().enumerate() {
        let keys = stage.now().keys().filter(|key| key.0 == db && has_tag(key, &[tag]));
        let mut command = vec!["MIGRATE", "127.0.0.1", &port, "", number, "60000", "KEYS"];
        command.extend(keys.map(|key| key.1.as_str()));
        if command.last() != Some(&"KEYS") {
            order(stage, source, &[vec!["SELECT", number], command]);
        }
    }
    set(target, "NODE", target);
    set(source, "NODE", target);
}

/// Makes the node a replica of a new node, whose keys replace its own.
fn demote(stage: &mut Stage) {
    let (primary, keys) = (stage.add_node(), data::few(&BULK, &format!("primary {}", stage.round)));
    let moments = stage.moments.len();
    stage.moments.push(Data::new());
    stage.fill(primary, keys);
    stage.moments.remove(moments);
    if order(stage, stage.port(), &[vec!["REPLICAOF", "127.0.0.1", &primary.to_string()]]) {
        stage.entry = primary;
        stage.catch_up();
    } else {
        stage.moments.truncate(moments);
    }
}

fn promote(stage: &mut Stage) {
    if order(stage, stage.port(), &[vec!["REPLICAOF", "NO", "ONE"]]) {
        (stage.entry, stage.is_uncertain) = (stage.port(), stage.is_busy());
    }
}

fn fail_over(stage: &mut Stage) {
    let (old, heir) = (stage.port(), stage.nodes[2].port());
    wait::until_ok("the replica takes over", PATIENCE, || {
        if Info::of(old).primary() == Some(heir) {
            return Ok(());
        }
        // An attempt fails as long as the other primary has not heard of the replica.
        if Info::of(heir).primary().is_some() {
            ask(heir, &[vec!["CLUSTER", "FAILOVER"]])?;
            wait::until(PATIENCE / 10, || Info::of(heir).primary().is_none().then_some(()));
        }
        Err(String::new())
    });
}

fn change_formats(stage: &mut Stage) {
    let format = ["native", "valkey", "rdb"][stage.round % 3];
    let fsync = ["always", "no", "everysec"][stage.round % 3];
    let (preamble, save) = [("no", "3600 1"), ("yes", "")][stage.round % 2];
    let settings =
        ["snapshot-format", format, "appendfsync", fsync, "aof-use-rdb-preamble", preamble, "save", save];
    order(stage, stage.port(), &[[&["CONFIG", "SET"], &settings[..]].concat()]);
}

fn restart_aof(stage: &mut Stage) {
    order(stage, stage.port(), &["no", "yes"].map(|is_on| vec!["CONFIG", "SET", "appendonly", is_on]));
}

fn change_directory(stage: &mut Stage) {
    let directory = stage.new_directory();
    if !order(stage, stage.port(), &[vec!["CONFIG", "SET", "dir", text(&directory)]]) {
        stage.directories.pop();
    }
}

/// Stops the node while the job is held, checks its snapshot, and starts it again.
fn stop_and_start(stage: &mut Stage) {
    let (mut node, saves) = (stage.nodes.remove(0), "Saving the final RDB snapshot");
    let (port, earlier) = (node.port(), node.log().matches(saves).count());
    process::terminate(node.pid());
    wait::until_ok("the node ends, or writes its last snapshot", PATIENCE, || {
        (!node.is_alive() || node.log().matches(saves).count() > earlier).then_some(()).ok_or(String::new())
    });
    // The last snapshot is held like any other. The node may have ended.
    let _ = ask(port, &[vec!["CONFIG", "SET", SAVING, "0"]]);
    let mut stopped = node.into_stopped().with(LOADING, "0");
    assert!(stopped.status.success(), "{}", stopped.status);
    let dump = stage.directory().join("dump.rdb");
    if !stage.is_cluster && dump.exists() {
        let found = stage.load(&dump);
        stage.assert_moment("the last snapshot", &found, 0..=stage.moments.len() - 1, true);
    }
    if !stage.is_cluster && stage.entry != port {
        stopped = stopped.with("replicaof", &format!("127.0.0.1 {}", stage.entry));
    }
    stage.nodes.insert(0, stopped.start_again());
}

fn fill_disk(stage: &mut Stage) {
    stage.disk.as_ref().expect("the event has one").fill();
}
