//! The subcommands of CLUSTER that bring slots to this node atomically: SYNCSLOTS, with which a source of Valkey's protocol opens
//! its link, and MIGRATION, with which operators of Redis 8.4 begin, show and cancel the same jobs.

use super::slot_removal::parse_ranges;
use crate::framework::exec::{ExportOrder, ImportOrder};
use crate::framework::{ClusterExec, ReplicationAction, ReplicationExec};
use migration::{Job, Operation, SlotRanges, State, Step};
use resp::{Args, Reply};
use state::error::CommandError;

type Result<T = ()> = std::result::Result<T, CommandError>;

const MIGRATION: CommandError = CommandError::WrongArity("cluster|migration");

/// CLUSTER SYNCSLOTS ESTABLISH SOURCE node-id NAME name SLOTSRANGE start end [start end ...]. The other steps come on the link
/// that this one opens. As in Valkey, CAPA gets no reply.
pub(super) fn syncslots(cx: &mut ReplicationExec<'_>, args: Args<'_>, _: &mut Reply) -> Result {
    if !cx.session.sees_cluster(cx.config) {
        return Err(CommandError::not_a_cluster());
    }
    if cx.session.in_exec || cx.session.is_inquiry {
        return Err(CommandError::not_in_transaction());
    }
    match Step::parse(args).map_err(CommandError::import)? {
        Step::Establish { source, name, ranges } => {
            cx.action = Some(ReplicationAction::Import { source, name, ranges })
        }
        Step::Capa(_) => {}
        step => return Err(CommandError::step_without_job(step.word())),
    }
    Ok(())
}

/// CLUSTER MIGRATION IMPORT start end [start end ...] | STATUS ID id | STATUS ALL | CANCEL ID id | CANCEL ALL
pub(super) fn migration(cx: &mut ClusterExec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    match &args.get(2).to_ascii_lowercase()[..] {
        b"import" => import(cx, args),
        b"status" => {
            let jobs = chosen_jobs(cx, chosen_name(args)?.as_deref());
            reply.array(jobs.len());
            jobs.iter().for_each(|job| write_job(job, reply));
            Ok(())
        }
        b"cancel" => {
            let name = chosen_name(args)?;
            let may_end = |job: &&Job| job.state < State::FailoverGranted;
            reply.integer(chosen_jobs(cx, name.as_deref()).iter().filter(may_end).count() as i64);
            cx.exports.push(ExportOrder::Cancel(name.clone()));
            cx.import = Some(ImportOrder::Cancel(name));
            Ok(())
        }
        _ => Err(CommandError::unknown_migration_argument()),
    }
}

/// Has the owner of the slots asked to migrate them here. The shell replies.
fn import(cx: &mut ClusterExec<'_>, args: Args<'_>) -> Result {
    if args.len().is_multiple_of(2) {
        return Err(MIGRATION);
    }
    let (slots, map) = (parse_ranges(args, 3)?, cx.cluster.routing_map());
    if map.is_replica {
        return Err(CommandError::import_on_replica());
    }
    let mut source = None;
    for slot in slots.iter() {
        let owner = map.owner(slot).ok_or_else(|| CommandError::import_of_unserved_slot(slot))?;
        if source.get_or_insert(owner).id != owner.id {
            return Err(CommandError::import_of_several_shards());
        }
    }
    let source = source.filter(|source| !source.is_myself).ok_or_else(CommandError::import_of_own_slots)?;
    if cx.node.migrations.open_slots(Operation::Import).intersects(&slots) {
        return Err(CommandError::imported_already());
    }
    let (ip, port) = cx.cluster.asking_address(&source.id).expect("the owner of a slot is in the table");
    cx.import = Some(ImportOrder::Fetch { ranges: SlotRanges::from_set(&slots), ip, port });
    Ok(())
}

/// Reads `ID id`, or `ALL` as `None`.
fn chosen_name(args: Args<'_>) -> Result<Option<String>> {
    match (&args.get(3).to_ascii_lowercase()[..], args.len()) {
        (b"all", 4) => Ok(None),
        (b"id", 5) => Ok(Some(String::from_utf8_lossy(args.get(4)).into_owned())),
        (b"all" | b"id", _) => Err(MIGRATION),
        _ => Err(CommandError::unknown_migration_argument()),
    }
}

/// Returns the jobs with this name, or all. As in Redis, a replica does not list those of its primary.
fn chosen_jobs(cx: &ClusterExec<'_>, name: Option<&str>) -> Vec<Job> {
    let mut jobs = cx.node.migrations.all();
    jobs.retain(|job| job.source.is_some() && name.is_none_or(|name| name == job.name));
    jobs
}

fn write_job(job: &Job, reply: &mut Reply) {
    let operation = match job.operation {
        Operation::Import => "import",
        Operation::Export => "migrate",
    };
    let state = match job.state {
        State::Success => "completed",
        State::Cancelled => "canceled",
        state => state.word(),
    };
    let texts = [
        ("id", job.name.as_str()),
        ("slots", &SlotRanges::from_set(&job.ranges.set()).to_string()),
        ("source", job.source.as_deref().unwrap_or_default()),
        ("dest", job.target.as_deref().unwrap_or_default()),
        ("operation", operation),
        ("state", state),
        ("last_error", &job.message),
    ];
    let numbers = [
        // No job is tried again.
        ("retries", 0),
        ("create_time", job.created_ms as i64),
        ("start_time", job.created_ms as i64),
        ("end_time", if job.state.is_final() { job.updated_ms as i64 } else { -1 }),
        ("write_pause_ms", job.write_pause_ms as i64),
    ];
    reply.map(texts.len() + numbers.len());
    for (name, text) in texts {
        reply.bulk(name.as_bytes());
        reply.bulk(text.as_bytes());
    }
    for (name, number) in numbers {
        reply.bulk(name.as_bytes());
        reply.integer(number);
    }
}
