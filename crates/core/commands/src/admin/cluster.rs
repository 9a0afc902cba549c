//! CLUSTER: commands of operators and clients about the cluster.
//!
//! The cluster's state is on the control plane, so most subcommands run there ([`Run::Cluster`]). Subcommands
//! about the keys of a slot run on the core that has the slot. The `cluster` crate decides and describes; this
//! file reads the arguments and writes the replies.
//!
//! 1. Without `cluster-enabled` every subcommand is refused with the same error, after its arity is checked.
//!    As there is no cluster to run on, `node` itself refuses subcommands with [`Run::Cluster`]; the others
//!    refuse in their handlers.
//! 2. The reply to a subcommand that changes something leaves when the change is in nodes.conf, and when every
//!    core routes by it (rule R3).

use super::slot_export::{cancelslotmigrations, check_no_job, getslotmigrations, migrateslots};
use super::slot_import::{migration, syncslots};
use crate::framework::blocking::until_of_milliseconds;
use crate::framework::control::parse_slot;
use crate::framework::table::{Command, Flags, Run, Trait};
use crate::framework::{ClusterExec, Exec, ToCount};
use cluster::{ClusterError, FailoverKind, NodeView, ShardNodeView};
use resp::{Args, Reply, parse_integer};
use slot::{Slot, SlotRange, SlotSet};
use state::clients::core_ports::{divide_shards, divide_slots};
use state::error::CommandError;

type Result<T = ()> = std::result::Result<T, CommandError>;

const ASKS: &[Flags] = &[Flags::STALE];
const QUIET: &[Flags] = &[Flags::LOADING, Flags::STALE];
const ADMIN: &[Flags] = &[Flags::ADMIN, Flags::STALE];
const CHANGES: &[Flags] = &[Flags::NO_ASYNC_LOADING, Flags::ADMIN, Flags::STALE];
const RESETS: &[Flags] = &[Flags::ADMIN, Flags::STALE, Flags::NOSCRIPT];
const VARIES: &[&str] = &["nondeterministic_output"];

type ClusterHandler = fn(&mut ClusterExec<'_>, Args<'_>, &mut Reply) -> Result;

const fn on_cluster(name: &'static str, run: ClusterHandler) -> Command {
    Command::running(name, Run::Cluster(run))
}

const fn here(name: &'static str, run: crate::framework::table::Handler) -> Command {
    Command::running(name, Run::Here(run))
}

const fn in_slot(name: &'static str, run: crate::framework::table::Handler) -> Command {
    Command::running(name, Run::Slot(slot_argument, run))
}

/// CLUSTER.
pub const TABLE: &[Command] = &[Command::container(
    "cluster",
    &[
        on_cluster("cluster|addslots", addslots).arity(-3).flags(CHANGES),
        on_cluster("cluster|addslotsrange", addslotsrange).arity(-4).flags(CHANGES),
        on_cluster("cluster|bumpepoch", bumpepoch).arity(2).flags(CHANGES).tips(VARIES),
        on_cluster("cluster|cancelslotmigrations", cancelslotmigrations).arity(2).flags(CHANGES),
        on_cluster("cluster|count-failure-reports", count_failure_reports).arity(3).flags(ADMIN).tips(VARIES),
        in_slot("cluster|countkeysinslot", countkeysinslot).arity(3).flags(ASKS),
        on_cluster("cluster|delslots", delslots).arity(-3).flags(CHANGES),
        on_cluster("cluster|delslotsrange", delslotsrange).arity(-4).flags(CHANGES),
        on_cluster("cluster|failover", failover).arity(-2).flags(CHANGES),
        crate::admin::slot_removal::FLUSH_SLOT,
        on_cluster("cluster|flushslots", flushslots).arity(2).flags(CHANGES),
        on_cluster("cluster|forget", forget).arity(3).flags(CHANGES),
        in_slot("cluster|getkeysinslot", getkeysinslot).arity(4).flags(ASKS).tips(VARIES),
        on_cluster("cluster|getslotmigrations", getslotmigrations).arity(2).flags(CHANGES),
        here("cluster|help", help).arity(2).flags(QUIET),
        on_cluster("cluster|info", info).arity(2).flags(ASKS).tips(VARIES),
        here("cluster|keyslot", keyslot).arity(3).flags(ASKS),
        on_cluster("cluster|links", links).arity(2).flags(ASKS).tips(VARIES),
        on_cluster("cluster|meet", meet).arity(-4).flags(CHANGES),
        on_cluster("cluster|migrateslots", migrateslots).arity(-4).flags(CHANGES),
        on_cluster("cluster|migration", migration).arity(-4).flags(CHANGES),
        on_cluster("cluster|myid", myid).arity(2).flags(ASKS),
        on_cluster("cluster|myshardid", myshardid).arity(2).flags(ASKS).tips(VARIES),
        on_cluster("cluster|nodes", nodes).arity(2).flags(ASKS).tips(VARIES).with_trait(Trait::ListsNodes),
        on_cluster("cluster|replicas", replicas).arity(3).flags(ADMIN).tips(VARIES),
        on_cluster("cluster|replicate", replicate).arity(-3).flags(CHANGES),
        on_cluster("cluster|reset", reset).arity(-2).flags(RESETS),
        on_cluster("cluster|saveconfig", saveconfig).arity(2).flags(CHANGES),
        on_cluster("cluster|set-config-epoch", set_config_epoch).arity(3).flags(CHANGES),
        on_cluster("cluster|setslot", setslot).arity(-4).flags(CHANGES).with_trait(Trait::SetsSlot),
        on_cluster("cluster|shards", shards).arity(2).flags(QUIET).tips(VARIES).with_trait(Trait::ListsSlots),
        on_cluster("cluster|slaves", replicas).arity(3).flags(ADMIN).tips(VARIES),
        Command::running("cluster|slot-stats", Run::EveryCore(crate::admin::slot_stats::SLOT_STATS))
            .with_trait(Trait::LooksAtAllKeys)
            .with_trait(Trait::CountsBySlot)
            .arity(-4)
            .flags(QUIET)
            .tips(&["nondeterministic_output", "request_policy:all_shards"]),
        on_cluster("cluster|slots", slots).arity(2).flags(QUIET).tips(VARIES).with_trait(Trait::ListsSlots),
        on_cluster("cluster|sync", sync).arity(-3).flags(CHANGES),
        Command::running("cluster|syncslots", Run::Replication(syncslots)).arity(-3).flags(CHANGES),
    ],
)];

/// Returns whether a command only shows the state of the cluster. Its reply waits for no core, so a script may call it.
pub fn only_shows_cluster(row: &Command) -> bool {
    // Each subcommand that changes something has one of these flags.
    matches!(row.run, Run::Cluster(_)) && !row.flags.has(Flags::NO_ASYNC_LOADING.or(Flags::NOSCRIPT))
}

/// Returns whether a subcommand may have to know which slots have keys.
pub(crate) fn may_count_keys(row: &Command) -> bool {
    matches!(row.name, "cluster|flushslots" | "cluster|replicate" | "cluster|reset" | "cluster|setslot")
}

// Subcommands that add and remove slots.

fn parse_slots(args: Args<'_>) -> Result<Vec<Slot>> {
    args.from(2).iter().map(parse_slot).collect()
}

/// Reads the ranges in the arguments. As in Redis, ranges are checked one by one, so an error in an earlier
/// range is reported before a later argument that is not a slot.
fn parse_ranges(
    cx: &ClusterExec<'_>,
    args: Args<'_>,
    name: &'static str,
    adding: bool,
) -> Result<Vec<(Slot, Slot)>> {
    if !args.len().is_multiple_of(2) {
        return Err(CommandError::WrongArity(name));
    }
    let mut ranges = Vec::with_capacity(args.len() / 2 - 1);
    for at in (2..args.len()).step_by(2) {
        match (parse_slot(args.get(at)), parse_slot(args.get(at + 1))) {
            (Ok(first), Ok(last)) => ranges.push((first, last)),
            (Err(error), _) | (_, Err(error)) => {
                let earlier = first_conflict(cx, &ranges, adding);
                return Err(earlier.map_or(error, |earlier| CommandError::cluster(&earlier)));
            }
        }
    }
    Ok(ranges)
}

/// Returns the first reason why these ranges cannot be added or deleted, if there is one. It is the error that
/// the subcommand itself would give.
fn first_conflict(cx: &ClusterExec<'_>, ranges: &[(Slot, Slot)], adding: bool) -> Option<ClusterError> {
    let map = cx.cluster.routing_map();
    let mut named = SlotSet::new();
    for &(first, last) in ranges {
        let Some(range) = SlotRange::new(first, last) else {
            return Some(ClusterError::RangeReversed { first: first.get(), last: last.get() });
        };
        for slot in range.slots() {
            match (map.owner(slot).is_some(), adding) {
                (true, true) => return Some(ClusterError::SlotBusy(slot.get())),
                (false, false) => return Some(ClusterError::SlotUnassigned(slot.get())),
                _ if !named.insert(slot) => return Some(ClusterError::SlotRepeated(slot.get())),
                _ => {}
            }
        }
    }
    None
}

/// Replies `+OK`, which leaves when the change is saved and all cores route by it.
fn changed(
    cx: &mut ClusterExec<'_>,
    routing: std::result::Result<u64, ClusterError>,
    reply: &mut Reply,
) -> Result {
    let version = routing.map_err(|error| CommandError::cluster(&error))?;
    cx.after_routing = Some(version);
    cx.after_save = true;
    reply.ok();
    Ok(())
}

/// CLUSTER ADDSLOTS slot [slot ...]
fn addslots(cx: &mut ClusterExec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    let slots = parse_slots(args)?;
    let routing = cx.cluster.add_slots(cx.cluster_ms, &slots);
    changed(cx, routing, reply)
}

/// CLUSTER ADDSLOTSRANGE start end [start end ...]
fn addslotsrange(cx: &mut ClusterExec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    let ranges = parse_ranges(cx, args, "cluster|addslotsrange", true)?;
    let routing = cx.cluster.add_slots_ranges(cx.cluster_ms, &ranges);
    changed(cx, routing, reply)
}

/// CLUSTER DELSLOTS slot [slot ...]
fn delslots(cx: &mut ClusterExec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    let slots = parse_slots(args)?;
    let routing = cx.cluster.del_slots(cx.cluster_ms, &slots);
    changed(cx, routing, reply)
}

/// CLUSTER DELSLOTSRANGE start end [start end ...]
fn delslotsrange(cx: &mut ClusterExec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    let ranges = parse_ranges(cx, args, "cluster|delslotsrange", false)?;
    let routing = cx.cluster.del_slots_ranges(cx.cluster_ms, &ranges);
    changed(cx, routing, reply)
}

/// CLUSTER FLUSHSLOTS
fn flushslots(cx: &mut ClusterExec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    let Some(has_keys) = cx.has_keys(ToCount::All) else { return Ok(()) };
    let routing = cx.cluster.flush_slots(cx.cluster_ms, has_keys);
    changed(cx, routing, reply)
}

/// CLUSTER SETSLOT slot MIGRATING node-id | IMPORTING node-id | NODE node-id | STABLE, and TIMEOUT milliseconds
fn setslot(cx: &mut ClusterExec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    let now_ms = cx.cluster_ms;
    cx.cluster.may_set_slots().map_err(|error| CommandError::cluster(&error))?;
    check_no_job(cx)?;
    let slot = parse_slot(args.get(2))?;
    let action = args.get(3).to_ascii_lowercase();
    let id = args.try_get(4).filter(|_| action != b"stable");
    let rest = args.from(if id.is_some() { 5 } else { 4 });
    match (rest.len(), rest.try_get(0)) {
        (0, _) => {}
        // Valkey 8 waits this long until its replicas know of the slot. Here no replica is asked.
        (2, Some(option)) if option.eq_ignore_ascii_case(b"timeout") => {
            until_of_milliseconds(rest.get(1), now_ms)?;
        }
        _ => return Err(CommandError::bad_setslot()),
    }
    let routing = match (&action[..], id) {
        (b"migrating", Some(id)) => cx.cluster.set_slot_migrating(now_ms, slot, id),
        (b"importing", Some(id)) => cx.cluster.set_slot_importing(now_ms, slot, id),
        (b"stable", None) => {
            // redis-cli sees only database 0, and would close the slot over the only copy of other keys.
            let must_count = cx.config.usable_databases() > 1 && cx.cluster.is_open_and_foreign(slot);
            match if must_count { cx.has_keys(ToCount::Slot(slot)) } else { Some(false) } {
                None => return Ok(()),
                Some(true) => Err(ClusterError::OpenSlotHasKeys(slot.get())),
                Some(false) => Ok(cx.cluster.set_slot_stable(now_ms, slot)),
            }
        }
        (b"node", Some(id)) => {
            let keys = match cx.cluster.must_count_keys(slot, id) {
                true => cx.has_keys(ToCount::Slot(slot)).map(u64::from),
                false => Some(0),
            };
            let Some(keys) = keys else { return Ok(()) };
            cx.cluster.set_slot_owner(now_ms, slot, id, keys)
        }
        _ => return Err(CommandError::bad_setslot()),
    };
    changed(cx, routing, reply)
}

// Subcommands about the members of the cluster.

/// CLUSTER MEET host port [cluster-bus-port]
fn meet(cx: &mut ClusterExec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    if args.len() > 5 {
        return Err(CommandError::unknown_or_arity("CLUSTER", args.get(1)));
    }
    let (ip, port) = (args.get(2), args.get(3));
    let port = parse_integer(port).ok_or_else(|| CommandError::bad_base_port(port))?;
    let bus_port = match args.try_get(4) {
        Some(port) => Some(parse_integer(port).ok_or_else(|| CommandError::bad_bus_port(port))?),
        None => None,
    };
    let met = cx.cluster.meet(cx.cluster_ms, ip, port, bus_port);
    met.map_err(|error| CommandError::cluster(&error))?;
    let host = String::from_utf8_lossy(ip).into_owned();
    if host.parse::<std::net::IpAddr>().is_err() {
        let invalid = ClusterError::InvalidAddress { ip: host.clone(), port: port.to_string() };
        cx.after_lookup = Some((host, CommandError::cluster(&invalid)));
    }
    reply.ok();
    Ok(())
}

/// CLUSTER FORGET node-id
fn forget(cx: &mut ClusterExec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    cx.node.change_gate.check_forgetting(cx.session.user)?;
    let routing = cx.cluster.forget(cx.cluster_ms, args.get(2));
    changed(cx, routing, reply)
}

/// CLUSTER RESET [HARD | SOFT]
fn reset(cx: &mut ClusterExec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    let hard = match args.try_get(2) {
        _ if args.len() > 3 => return Err(CommandError::unknown_or_arity("CLUSTER", args.get(1))),
        None => false,
        Some(option) if option.eq_ignore_ascii_case(b"soft") => false,
        Some(option) if option.eq_ignore_ascii_case(b"hard") => true,
        Some(_) => return Err(CommandError::Syntax),
    };
    cx.node.change_gate.check_forgetting(cx.session.user)?;
    let Some(has_keys) = cx.has_keys(ToCount::All) else { return Ok(()) };
    let routing = cx.cluster.reset(cx.cluster_ms, hard, has_keys);
    if routing.is_ok() {
        // The keys of a replica are deleted. Later commands of a transaction find none.
        cx.counted = Some(SlotSet::new());
    }
    cx.after_promotion = true;
    changed(cx, routing, reply)
}

/// CLUSTER REPLICATE node-id | NO ONE
fn replicate(cx: &mut ClusterExec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    let is = |at: usize, word: &[u8]| args.get(at).eq_ignore_ascii_case(word);
    match args.len() {
        3 => {}
        4 if is(2, b"no") && is(3, b"one") => return replicate_no_one(cx, reply),
        _ => return Err(CommandError::WrongArity("cluster|replicate")),
    }
    let has_keys = match cx.cluster.is_replica() {
        true => false, // or it may have: they are its primary's
        false => {
            let Some(has_keys) = cx.has_keys(ToCount::All) else { return Ok(()) };
            has_keys
        }
    };
    let routing = cx.cluster.replicate(cx.cluster_ms, args.get(2), has_keys);
    changed(cx, routing, reply)
}

fn replicate_no_one(cx: &mut ClusterExec<'_>, reply: &mut Reply) -> Result {
    if cx.cluster.is_replica() {
        // Its keys are deleted. Later commands of a transaction find none.
        cx.counted = Some(SlotSet::new());
        cx.after_promotion = true;
    }
    let routing = cx.cluster.replicate_no_one(cx.cluster_ms);
    changed(cx, Ok(routing), reply)
}

/// CLUSTER FAILOVER [FORCE | TAKEOVER]
fn failover(cx: &mut ClusterExec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    let kind = match args.try_get(2) {
        _ if args.len() > 3 => return Err(CommandError::unknown_or_arity("CLUSTER", args.get(1))),
        None => FailoverKind::Coordinated,
        Some(option) if option.eq_ignore_ascii_case(b"force") => FailoverKind::Force,
        Some(option) if option.eq_ignore_ascii_case(b"takeover") => FailoverKind::TakeOver,
        Some(_) => return Err(CommandError::Syntax),
    };
    cx.cluster.failover(cx.cluster_ms, kind).map_err(|error| CommandError::cluster(&error))?;
    cx.after_promotion = true;
    cx.after_save = true;
    reply.ok();
    Ok(())
}

/// CLUSTER SYNC ACCEPT-LOSS | OFF \[FORCE\]
fn sync(cx: &mut ClusterExec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    let is = |at: usize, word: &[u8]| args.get(at).eq_ignore_ascii_case(word);
    let begun = match args.len() {
        3 if is(2, b"accept-loss") => cx.cluster.accept_loss(cx.cluster_ms),
        3 if is(2, b"off") => cx.cluster.end_sync(cx.cluster_ms, false),
        4 if is(2, b"off") && is(3, b"force") => cx.cluster.end_sync(cx.cluster_ms, true),
        _ => return Err(CommandError::Syntax),
    };
    let routing = begun.map(|()| cx.cluster.routing_version());
    changed(cx, routing, reply)
}

/// CLUSTER BUMPEPOCH
fn bumpepoch(cx: &mut ClusterExec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    let (bumped, epoch) = cx.cluster.bump_epoch(cx.cluster_ms);
    cx.after_save = true;
    reply.simple(&format!("{} {epoch}", if bumped { "BUMPED" } else { "STILL" }));
    Ok(())
}

/// CLUSTER SET-CONFIG-EPOCH config-epoch
fn set_config_epoch(cx: &mut ClusterExec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    let epoch = parse_integer(args.get(2)).ok_or(CommandError::NotInteger)?;
    let set = cx.cluster.set_config_epoch(cx.cluster_ms, epoch);
    set.map_err(|error| CommandError::cluster(&error))?;
    cx.after_save = true;
    reply.ok();
    Ok(())
}

/// CLUSTER SAVECONFIG. The only reply is `+OK`, because a save that fails ends the process.
fn saveconfig(cx: &mut ClusterExec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    cx.cluster.save_config(cx.cluster_ms);
    cx.after_save = true;
    reply.ok();
    Ok(())
}

// Subcommands that show the cluster.

/// CLUSTER INFO
fn info(cx: &mut ClusterExec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    reply.verbatim("txt", cx.cluster.info_text().as_bytes());
    Ok(())
}

/// CLUSTER NODES
fn nodes(cx: &mut ClusterExec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    reply.verbatim("txt", cx.cluster.nodes_text_in(cx.session.kind(), cx.session.node_lines()).as_bytes());
    Ok(())
}

/// CLUSTER REPLICAS node-id, or by its older name CLUSTER SLAVES
fn replicas(cx: &mut ClusterExec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    let lines = cx
        .cluster
        .replicas_in(args.get(2), cx.session.kind(), cx.session.node_lines())
        .map_err(|error| CommandError::cluster(&error))?;
    reply.array(lines.len());
    for line in lines {
        reply.bulk(line.as_bytes());
    }
    Ok(())
}

/// CLUSTER COUNT-FAILURE-REPORTS node-id
fn count_failure_reports(cx: &mut ClusterExec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    let count = cx.cluster.count_failure_reports(cx.cluster_ms, args.get(2));
    reply.integer(count.map_err(|error| CommandError::cluster(&error))? as i64);
    Ok(())
}

/// CLUSTER MYID
fn myid(cx: &mut ClusterExec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    reply.bulk(cx.cluster.my_id().as_bytes());
    Ok(())
}

/// CLUSTER MYSHARDID
fn myshardid(cx: &mut ClusterExec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    reply.bulk(cx.cluster.my_shard_id().as_bytes());
    Ok(())
}

/// CLUSTER SLOTS
fn slots(cx: &mut ClusterExec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    let ranges = cx.cluster.slots(cx.session.family());
    let ranges = if cx.session.may_see_cores() { divide_slots(ranges, cx.session.kind()) } else { ranges };
    reply.array(ranges.len());
    for view in ranges {
        reply.array(2 + view.nodes.len());
        reply.integer(view.range.first.get().into());
        reply.integer(view.range.last.get().into());
        view.nodes.iter().for_each(|node| write_node(reply, node, cx.session.kind()));
    }
    Ok(())
}

fn write_node(reply: &mut Reply, node: &NodeView, client: cluster::ClientKind) {
    reply.array(4);
    match &node.endpoint {
        Some(endpoint) => reply.bulk(endpoint.as_bytes()),
        None => reply.null(),
    }
    reply.integer(client.port(node.port, node.tls_port).into());
    reply.bulk(node.id.as_bytes());
    reply.map(node.metadata.len());
    for (name, value) in &node.metadata {
        text_pair(reply, name, value);
    }
}

/// CLUSTER SHARDS
fn shards(cx: &mut ClusterExec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    let shards = cx.cluster.shards(cx.session.family());
    let shards = if cx.session.may_see_cores() { divide_shards(shards, cx.session.kind()) } else { shards };
    reply.array(shards.len());
    for shard in shards {
        reply.map(2);
        reply.bulk(b"slots");
        reply.array(shard.slots.len() * 2);
        for range in &shard.slots {
            reply.integer(range.first.get().into());
            reply.integer(range.last.get().into());
        }
        reply.bulk(b"nodes");
        reply.array(shard.nodes.len());
        shard.nodes.iter().for_each(|node| write_shard_node(reply, node));
    }
    Ok(())
}

fn write_shard_node(reply: &mut Reply, node: &ShardNodeView) {
    let pairs = reply.begin_map();
    let mut count = 6;
    text_pair(reply, "id", node.id.as_str());
    for (name, port) in [("port", node.port), ("tls-port", node.tls_port)] {
        if port != 0 {
            integer_pair(reply, name, port.into());
            count += 1;
        }
    }
    text_pair(reply, "ip", &node.ip);
    text_pair(reply, "endpoint", &node.endpoint);
    if !node.hostname.is_empty() {
        text_pair(reply, "hostname", &node.hostname);
        count += 1;
    }
    text_pair(reply, "role", if node.is_replica { "replica" } else { "master" });
    integer_pair(reply, "replication-offset", node.offset as i64);
    text_pair(reply, "health", node.health.as_str());
    if !node.zone.is_empty() {
        text_pair(reply, "availability-zone", &node.zone);
        count += 1;
    }
    reply.end_map(pairs, count);
}

/// CLUSTER LINKS
fn links(cx: &mut ClusterExec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    let links = cx.cluster.links();
    reply.array(links.len());
    for link in links {
        reply.map(6);
        text_pair(reply, "direction", link.direction.as_str());
        text_pair(reply, "node", link.node.as_str());
        integer_pair(reply, "create-time", link.created_ms as i64);
        text_pair(reply, "events", link.events);
        // A link has no buffer besides its queue, so both numbers are equal.
        integer_pair(reply, "send-buffer-allocated", link.send_buffer_bytes as i64);
        integer_pair(reply, "send-buffer-used", link.send_buffer_bytes as i64);
    }
    Ok(())
}

fn text_pair(reply: &mut Reply, name: &str, value: &str) {
    reply.bulk(name.as_bytes());
    reply.bulk(value.as_bytes());
}

fn integer_pair(reply: &mut Reply, name: &str, value: i64) {
    reply.bulk(name.as_bytes());
    reply.integer(value);
}

// Subcommands about keys.

fn in_cluster(cx: &Exec<'_>) -> Result {
    if cx.session.sees_cluster(cx.config) { Ok(()) } else { Err(CommandError::not_a_cluster()) }
}

/// CLUSTER KEYSLOT key
fn keyslot(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    in_cluster(cx)?;
    reply.integer(slot::slot_of(args.get(2)).get().into());
    Ok(())
}

/// Returns the slot in the arguments of COUNTKEYSINSLOT and GETKEYSINSLOT, which decides the core.
fn slot_argument(args: Args<'_>) -> Option<Slot> {
    parse_slot(args.try_get(2)?).ok()
}

/// CLUSTER COUNTKEYSINSLOT slot
fn countkeysinslot(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    in_cluster(cx)?;
    parse_integer(args.get(2)).ok_or(CommandError::NotInteger)?;
    let slot = slot_argument(args).ok_or_else(CommandError::bad_slot_to_count)?;
    let keys = if is_hidden(cx, slot) { 0 } else { cx.keys.keyspace().slot_len(cx.session.db, slot) };
    reply.integer(keys as i64);
    Ok(())
}

fn is_hidden(cx: &Exec<'_>, slot: Slot) -> bool {
    cx.facts.hiding().is_some_and(|routing| routing.hides(slot))
}

/// CLUSTER GETKEYSINSLOT slot count
fn getkeysinslot(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    in_cluster(cx)?;
    parse_integer(args.get(2)).ok_or(CommandError::NotInteger)?;
    let max = parse_integer(args.get(3)).ok_or(CommandError::NotInteger)?;
    let (Some(slot), Ok(max)) = (slot_argument(args), usize::try_from(max)) else {
        return Err(CommandError::bad_slot_or_count());
    };
    let max = if is_hidden(cx, slot) { 0 } else { max };
    let keys = cx.keys.keyspace().keys_in_slot(cx.session.db, slot, max);
    reply.array(keys.len());
    for key in keys {
        reply.bulk(&key);
    }
    Ok(())
}

/// CLUSTER HELP
fn help(cx: &mut Exec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    in_cluster(cx)?;
    crate::spec::help::write(reply, "CLUSTER", HELP);
    Ok(())
}

const HELP: &[&str] = &[
    "ADDSLOTS <slot> [<slot> ...]",
    "    Takes slots that nobody owns.",
    "ADDSLOTSRANGE <start slot> <end slot> [<start slot> <end slot> ...]",
    "    Takes ranges of slots that nobody owns.",
    "BUMPEPOCH",
    "    Raises the configuration epoch of this node.",
    "CANCELSLOTMIGRATIONS",
    "    Ends all atomic migrations of which this node is the source.",
    "COUNT-FAILURE-REPORTS <node-id>",
    "    How many nodes report this one as failing.",
    "COUNTKEYSINSLOT <slot>",
    "    How many keys of the slot this node has in the selected database.",
    "DELSLOTS <slot> [<slot> ...]",
    "    Regards these slots as owned by nobody.",
    "DELSLOTSRANGE <start slot> <end slot> [<start slot> <end slot> ...]",
    "    Regards these ranges of slots as owned by nobody.",
    "FAILOVER [FORCE|TAKEOVER]",
    "    Has this replica take its primary's place.",
    "FLUSHSLOT <slot> [ASYNC|SYNC]",
    "    Deletes all keys of the slot, in all databases.",
    "FLUSHSLOTS",
    "    Gives up all slots of this node.",
    "FORGET <node-id>",
    "    Removes a node from this node's table.",
    "GETKEYSINSLOT <slot> <count>",
    "    So many keys of the slot in the selected database.",
    "GETSLOTMIGRATIONS",
    "    The atomic migrations of this node, newest first.",
    "INFO",
    "    The state of the cluster as this node sees it.",
    "KEYSLOT <key>",
    "    The slot of the key.",
    "LINKS",
    "    The bus links to and from other nodes.",
    "MEET <ip> <port> [<bus-port>]",
    "    Joins this node with another.",
    "MIGRATESLOTS SLOTSRANGE <start slot> <end slot> [<start slot> <end slot> ...] NODE <node-id> [SLOTSRANGE ...]",
    "    Moves slots of this node to other nodes, atomically.",
    "MIGRATION IMPORT <start slot> <end slot> [<start slot> <end slot> ...] | STATUS|CANCEL ID <id>|ALL",
    "    Brings slots to this node atomically, shows the jobs, or ends them.",
    "MYID",
    "    The id of this node.",
    "MYSHARDID",
    "    The id of the shard of this node.",
    "NODES",
    "    A line for each node:",
    "    <id> <ip:port@bus-port[,hostname]> <flags> <primary> <ping> <pong> <epoch> <link> <slot> ...",
    "REPLICAS <node-id>",
    "    The lines of a primary's replicas.",
    "REPLICATE (<node-id>|NO ONE)",
    "    Makes this node a replica of a primary, or a replica an empty primary.",
    "RESET [HARD|SOFT]",
    "    Forgets the cluster; HARD also takes a new id.",
    "SAVECONFIG",
    "    Writes the cluster configuration file.",
    "SET-CONFIG-EPOCH <epoch>",
    "    Gives a new node its first configuration epoch.",
    "SETSLOT <slot> (IMPORTING <node-id>|MIGRATING <node-id>|NODE <node-id>|STABLE) [TIMEOUT <ms>]",
    "    Begins or ends the move of a slot, or calls it off.",
    "SHARDS",
    "    The shards: their slots and nodes.",
    "SLOT-STATS SLOTSRANGE <start slot> <end slot>",
    "    What the keys and the commands of each slot use.",
    "SLOT-STATS ORDERBY <metric> [LIMIT <limit>] [ASC|DESC]",
    "    The same for the slots that use most, or least.",
    "SYNC (ACCEPT-LOSS|OFF [FORCE])",
    "    Lets a shard with sync commit go on without lost copies, or without that mode.",
    "SLOTS",
    "    The ranges of slots, each with the nodes that serve it.",
];

#[cfg(test)]
mod tests {
    use crate::scenario::MiniNode;

    #[test]
    fn a_reply_waits_for_the_changed_routing() {
        let mut node = MiniNode::new(&[("cluster-enabled", "yes")]);
        for line in
            ["CLUSTER ADDSLOTS 1 2", "CLUSTER DELSLOTSRANGE 1 1", "CLUSTER FLUSHSLOTS", "CLUSTER RESET"]
        {
            assert_eq!(node.run(line), "+OK");
            let version = node.cluster.as_ref().expect("a cluster").routing_version();
            assert_eq!(node.after_routing, Some(version), "{line}");
        }
        node.run("CLUSTER ADDSLOTS x");
        assert_eq!(node.after_routing, None);
        node.run("CLUSTER NODES");
        assert_eq!(node.after_routing, None);
    }

    #[test]
    fn a_slot_with_keys_is_not_given_away() {
        let mut node = MiniNode::new(&[("cluster-enabled", "yes")]);
        let mine = node.run("CLUSTER MYID").trim_matches('"').to_owned();
        node.run("CLUSTER ADDSLOTS 9 15495");
        node.run("SET {a}1 v");
        assert_eq!(node.run("CLUSTER MEET 127.0.0.1 7001"), "+OK");
        let nodes = node.run("CLUSTER NODES");
        let at = nodes.find(" 127.0.0.1:7001@").expect("it is there");
        let other = nodes[at - 40..at].to_owned();
        assert_eq!(node.run(&format!("CLUSTER SETSLOT 15495 MIGRATING {other}")), "+OK");
        assert!(node.run("CLUSTER NODES").contains(&format!(" 9 15495 [15495->-{other}]")));
        assert_eq!(
            node.run(&format!("CLUSTER SETSLOT 15495 NODE {other}")),
            "-ERR Can't assign hashslot 15495 to a different node while I still hold keys for this hash slot."
        );
        assert_eq!(node.run("DEL {a}1"), ":1");
        assert_eq!(node.run(&format!("CLUSTER SETSLOT 15495 NODE {other}")), "+OK");
        assert_eq!(node.run(&format!("CLUSTER SETSLOT 15495 IMPORTING {other}")), "+OK");
        assert!(node.run("CLUSTER NODES").contains(&format!(" [15495-<-{other}]")));
        assert_eq!(node.run("CLUSTER SETSLOT 15495 STABLE"), "+OK");
        assert_eq!(node.run(&format!("CLUSTER SETSLOT 15495 NODE {mine}")), "+OK");
        for (line, reply) in [
            (
                "CLUSTER SETSLOT 1 2",
                "-ERR Invalid CLUSTER SETSLOT action or number of arguments. Try CLUSTER HELP",
            ),
            (
                "CLUSTER SETSLOT 1 NODE",
                "-ERR Invalid CLUSTER SETSLOT action or number of arguments. Try CLUSTER HELP",
            ),
            (
                "CLUSTER SETSLOT 1 STABLE x",
                "-ERR Invalid CLUSTER SETSLOT action or number of arguments. Try CLUSTER HELP",
            ),
            (
                "CLUSTER SETSLOT 1 STABLE TIMEOUT",
                "-ERR Invalid CLUSTER SETSLOT action or number of arguments. Try CLUSTER HELP",
            ),
            ("CLUSTER SETSLOT 1 STABLE TIMEOUT 100", "+OK"),
            ("CLUSTER SETSLOT 1 STABLE TIMEOUT -1", "-ERR timeout is negative"),
            ("CLUSTER SETSLOT 1 STABLE TIMEOUT y", "-ERR timeout is not an integer or out of range"),
            ("CLUSTER SETSLOT 1 NODE x timeout 0", "-ERR Unknown node x"),
            ("CLUSTER SETSLOT x STABLE", "-ERR Invalid or out of range slot"),
            ("CLUSTER SETSLOT 1 NODE x", "-ERR Unknown node x"),
            ("CLUSTER SETSLOT 1 MIGRATING x", "-ERR I'm not the owner of hash slot 1"),
            ("CLUSTER SETSLOT 15495 MIGRATING x", "-ERR I don't know about node x"),
            ("CLUSTER SETSLOT 15495 IMPORTING x", "-ERR I'm already the owner of hash slot 15495"),
            ("CLUSTER SETSLOT 1 IMPORTING x", "-ERR I don't know about node x"),
        ] {
            assert_eq!(node.run(line), reply, "{line}");
        }
    }

    #[test]
    fn keys_of_a_slot_are_counted_and_listed_where_they_are() {
        let mut node = MiniNode::new(&[("cluster-enabled", "yes")]);
        for key in ["{a}1", "{a}2", "{a}3", "{b}1"] {
            node.run(&format!("SET {key} v"));
        }
        let slot_of_a = node.run("CLUSTER KEYSLOT a");
        assert_eq!(slot_of_a, ":15495");
        assert_eq!(node.run("CLUSTER COUNTKEYSINSLOT 15495"), ":3");
        assert_eq!(node.run("CLUSTER GETKEYSINSLOT 15495 2").matches("{a}").count(), 2);
        assert_eq!(node.run("CLUSTER GETKEYSINSLOT 15495 9223372036854775807").matches("{a}").count(), 3);
        assert_eq!(node.run("CLUSTER COUNTKEYSINSLOT 3300"), ":1");
        assert_eq!(node.run("CLUSTER FLUSHSLOTS"), "-ERR DB must be empty to perform CLUSTER FLUSHSLOTS.");
        assert_eq!(
            node.run("CLUSTER RESET"),
            "-ERR CLUSTER RESET can't be called with master nodes containing keys"
        );
    }

    #[test]
    fn a_node_is_known_after_meet() {
        let mut node = MiniNode::new(&[("cluster-enabled", "yes")]);
        assert_eq!(node.run("CLUSTER MEET 127.0.0.1 7001"), "+OK");
        assert!(node.run("CLUSTER INFO").contains("cluster_known_nodes:2"));
        let nodes = node.run("CLUSTER NODES");
        assert!(nodes.contains(" 127.0.0.1:7001@17001 handshake - "), "{nodes}");
        let mine = node.run("CLUSTER MYID");
        let mine = mine.trim_matches('"');
        assert_eq!(
            node.run(&format!("CLUSTER FORGET {mine}")),
            "-ERR I tried hard but I can't forget myself..."
        );
        assert_eq!(node.run(&format!("CLUSTER REPLICAS {mine}")), "[]");
        assert_eq!(node.run(&format!("CLUSTER COUNT-FAILURE-REPORTS {mine}")), ":0");
        assert_eq!(
            node.run("CLUSTER SET-CONFIG-EPOCH 1"),
            "-ERR The user can assign a config epoch only when the node does not know any other node."
        );
        assert_eq!(node.run("CLUSTER RESET"), "+OK");
        assert!(node.run("CLUSTER INFO").contains("cluster_known_nodes:1"));
    }
}

#[cfg(test)]
mod core_ports_tests;
