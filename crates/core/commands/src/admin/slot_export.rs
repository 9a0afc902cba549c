//! The subcommands of CLUSTER that begin, show and cancel atomic slot migrations, as in Valkey 9.
//!
//! They check the arguments and keep the list of jobs. The jobs themselves run on the control plane.

use crate::framework::exec::ExportOrder;
use crate::framework::{ClusterExec, Now};
use cluster::{Cluster, NodeId, RoutingMap};
use config::{Config, Id};
use migration::{Job, Operation, SlotRanges, State};
use replication::ReplicationId;
use resp::{Args, Reply};
use slot::SlotSet;
use state::error::CommandError;
use state::facts::NodeFacts;

type Result<T = ()> = std::result::Result<T, CommandError>;

/// CLUSTER MIGRATESLOTS SLOTSRANGE start end [start end ...] NODE node-id [SLOTSRANGE ... NODE node-id ...]
pub(super) fn migrateslots(cx: &mut ClusterExec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    let map = cx.cluster.routing_map();
    match () {
        () if map.is_replica => return Err(CommandError::export_on_replica()),
        () if map.plain.is_some() => return Err(CommandError::cluster(&cluster::ClusterError::HasPlainPort)),
        () if !map.importing.is_empty() => return Err(CommandError::slots_move_by_hand(Operation::Import)),
        () if !map.migrating.is_empty() => return Err(CommandError::slots_move_by_hand(Operation::Export)),
        () => {}
    }
    let is = |at: usize, word: &[u8]| args.try_get(at).is_some_and(|arg| arg.eq_ignore_ascii_case(word));
    let (moving, mut named) = (cx.node.migrations.open_slots(Operation::Export), SlotSet::new());
    let (mut groups, mut at) = (Vec::new(), 2);
    while at < args.len() {
        // valkey-cli 9.1 sends this word with the zero byte that ends it in C.
        if !is(at, b"slotsrange") && !is(at, b"slotsrange\0") {
            return Err(CommandError::Syntax);
        }
        at += 1;
        let ranges =
            SlotRanges::parse(args, &mut at).map_err(|error| CommandError::bad_slot_ranges(&error))?;
        check_slots(&map, &ranges, &moving)?;
        if !ranges.set().iter().all(|slot| named.insert(slot)) {
            return Err(CommandError::exports_overlap());
        }
        let name = args.try_get(at + 1).filter(|_| is(at, b"node")).ok_or(CommandError::Syntax)?;
        groups.push((ranges, find_target(cx, name)?));
        at += 2;
    }
    for (ranges, target) in groups {
        cx.exports.extend(begin_export(
            cx.cluster,
            cx.node,
            cx.config,
            (cx.now, cx.cluster_ms),
            ranges,
            target,
        ));
    }
    reply.ok();
    Ok(())
}

/// Offers slots to a target, and adds the job to the node's list. Returns the order that runs it, or `None` if the target is
/// unknown or the job has failed at once.
pub fn begin_export(
    cluster: &mut Cluster,
    node: &NodeFacts,
    config: &Config,
    (now, cluster_ms): (Now, u64),
    ranges: SlotRanges,
    target: NodeId,
) -> Option<ExportOrder> {
    let (ip, port) = cluster.replication_address(target)?;
    let name = ReplicationId::random(|| (node.shell.secret_bits)().unwrap_or(now.unix_us)).to_string();
    let mut job = Job::new(name, Operation::Export, ranges, State::Connecting, now.unix_ms());
    (job.source, job.target) = (Some(cluster.my_id().to_string()), Some(target.to_string()));
    let is_offered = cluster.offer_slots(cluster_ms, &job.name, &job.ranges.set(), target);
    if !is_offered {
        (job.state, job.message) =
            (State::Failed, "An earlier migration of these slots has not been settled".into());
    }
    node.migrations.add(job.clone(), most_jobs(config));
    // A new shard has missed each FUNCTION LOAD. The libraries of any other one are its operator's business.
    let libraries = (!cluster.has_slots(target)).then(|| node.functions.all().0);
    is_offered.then(|| ExportOrder::Begin { job: Box::new(job), ip, port, libraries })
}

/// Checks that all slots of a job are this node's, and not `moving`.
fn check_slots(map: &RoutingMap, ranges: &SlotRanges, moving: &SlotSet) -> Result {
    let (slots, mut first) = (|| ranges.iter().flat_map(|range| range.slots()), None);
    for slot in slots() {
        let owner = map.owner(slot).ok_or_else(|| CommandError::export_of_unserved_slot(slot))?;
        if first.get_or_insert(owner).id != owner.id {
            return Err(CommandError::export_of_several_shards());
        }
    }
    if first.is_some_and(|owner| !owner.is_myself) {
        return Err(CommandError::export_of_foreign_slots());
    }
    slots()
        .find(|&slot| moving.contains(slot))
        .map_or(Ok(()), |slot| Err(CommandError::exported_already(slot)))
}

/// Returns the id of the node with this name.
fn find_target(cx: &ClusterExec<'_>, name: &[u8]) -> Result<NodeId> {
    if name.len() != NodeId::LEN {
        return Err(CommandError::bad_target_name(name));
    }
    let known = NodeId::parse(name).filter(|&id| cx.cluster.replication_address(id).is_some());
    match known.ok_or_else(|| CommandError::unknown_target(name))? {
        id if id == cx.cluster.my_id() => Err(CommandError::export_to_myself()),
        id => Ok(id),
    }
}

fn most_jobs(config: &Config) -> usize {
    config.number(Id::ClusterSlotMigrationLogMaxLen) as usize
}

/// CLUSTER CANCELSLOTMIGRATIONS
pub(super) fn cancelslotmigrations(cx: &mut ClusterExec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    if !cx.node.migrations.is_open(Operation::Export) {
        return Err(CommandError::no_exports());
    }
    cx.exports.push(ExportOrder::Cancel(None));
    reply.ok();
    Ok(())
}

/// CLUSTER GETSLOTMIGRATIONS: the fields of Valkey, and then the progress.
pub(super) fn getslotmigrations(cx: &mut ClusterExec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    cx.node.migrations.trim(most_jobs(cx.config));
    let jobs = cx.node.migrations.all();
    reply.array(jobs.len());
    jobs.iter().for_each(|job| write_job(job, reply));
    Ok(())
}

fn write_job(job: &Job, reply: &mut Reply) {
    enum Field<'a> {
        Text(&'a str),
        Number(u64),
    }
    use Field::{Number, Text};
    let ranges = job.ranges.to_string();
    let fields = [
        ("name", Some(Text(&job.name))),
        ("operation", Some(Text(job.operation.word()))),
        ("slot_ranges", Some(Text(&ranges))),
        ("target_node", job.target.as_deref().map(Text)),
        ("source_node", job.source.as_deref().map(Text)),
        ("create_time", Some(Number(job.created_ms / 1000))),
        ("last_update_time", Some(Number(job.updated_ms / 1000))),
        ("last_ack_time", Some(Number(job.acked_ms / 1000))),
        ("state", Some(Text(job.state.word()))),
        ("message", Some(Text(&job.message))),
        // There is no fork.
        ("cow_size", Some(Number(0))),
        ("remaining_repl_size", Some(Number(job.remaining_bytes))),
        ("keys_done", Some(Number(job.progress.keys_done))),
        ("keys_expected", Some(Number(job.progress.keys_expected))),
        ("bytes_done", Some(Number(job.progress.bytes_done))),
        ("bytes_expected", Some(Number(job.progress.bytes_expected))),
        ("write_pause_ms", Some(Number(job.write_pause_ms))),
    ];
    reply.map(fields.iter().filter(|(_, value)| value.is_some()).count());
    for (name, value) in fields.into_iter().filter_map(|(name, value)| Some((name, value?))) {
        reply.bulk(name.as_bytes());
        match value {
            Text(text) => reply.bulk(text.as_bytes()),
            Number(number) => reply.integer(number as i64),
        }
    }
}

/// Fails while slots move atomically. CLUSTER SETSLOT is refused then, for any slot.
pub(super) fn check_no_job(cx: &ClusterExec<'_>) -> Result {
    let open = [Operation::Import, Operation::Export]
        .into_iter()
        .find(|&operation| cx.node.migrations.is_open(operation));
    open.map_or(Ok(()), |operation| Err(CommandError::slots_move_atomically(operation)))
}
