//! Commands that delete all keys of slots: CLUSTER FLUSHSLOT of Valkey, and TRIMSLOTS of Redis.
//!
//! 1. From a primary or a journal, they run without a look at who owns the slots: the bus may be behind the stream.
//! 2. For a client, each core logs DEL for each of its keys, because only one family of servers knows either command.

use crate::framework::control::parse_slot;
use crate::framework::table::{Categories, Command, EveryCore, Flags, Run};
use crate::framework::{Effects, Event, Exec, Gathered, Happened, Visit};
use cluster::ClusterError;
use resp::{Args, Reply, format_integer, parse_integer};
use slot::{Slot, SlotRange, SlotSet};
use state::error::CommandError;

type Result<T = ()> = std::result::Result<T, CommandError>;

/// TRIMSLOTS.
pub const TABLE: &[Command] = &[Command::running(
    "trimslots",
    Run::EveryCore(EveryCore { locked: true, check: check_trim, visit: trim_here, finish }),
)
.arity(-5)
.flags(&[Flags::WRITE])
.acl(Categories::KEYSPACE.or(Categories::DANGEROUS))];

/// CLUSTER FLUSHSLOT.
pub(crate) const FLUSH_SLOT: Command = Command::running(
    "cluster|flushslot",
    Run::EveryCore(EveryCore { locked: true, check: check_flush, visit: flush_here, finish }),
)
.arity(-3)
.flags(&[Flags::WRITE, Flags::ADMIN, Flags::NO_ASYNC_LOADING])
.acl(Categories::KEYSPACE);

/// Fails for a client of a node without a cluster. Such a node may follow a node of a cluster, or load its journal.
fn check_cluster(cx: &Exec<'_>) -> Result {
    match cx.session.sees_cluster(cx.config) || cx.session.stream.is_some() {
        true => Ok(()),
        false => Err(CommandError::not_a_cluster()),
    }
}

/// CLUSTER FLUSHSLOT slot [ASYNC | SYNC]
fn check_flush(cx: &Exec<'_>, args: Args<'_>) -> Result {
    check_cluster(cx)?;
    if args.len() > 4 {
        return Err(CommandError::unknown_or_arity("CLUSTER", args.get(1)));
    }
    parse_slot(args.get(2))?;
    match args.try_get(3) {
        Some(how) if !how.eq_ignore_ascii_case(b"sync") && !how.eq_ignore_ascii_case(b"async") => {
            Err(CommandError::Syntax)
        }
        _ => Ok(()),
    }
}

fn flush_here(visit: &mut Visit<'_>, args: Args<'_>, _: &mut Gathered) {
    let mut slots = SlotSet::new();
    slots.insert(parse_slot(args.get(2)).expect("the check has passed"));
    remove_here(visit, &slots, Some(Event::DEL));
}

/// TRIMSLOTS RANGES count first last [first last ...]
fn check_trim(cx: &Exec<'_>, args: Args<'_>) -> Result {
    check_cluster(cx)?;
    let slots = parse_counted(args)?;
    let routing = cx.facts.routing.as_deref().filter(|_| cx.session.stream.is_none());
    let is_served = |slot: &Slot| {
        routing.is_some_and(|routing| routing.mine.contains(*slot) || routing.importing.contains_key(slot))
    };
    let served = slots.iter().find(is_served);
    served.map_or(Ok(()), |slot| Err(CommandError::slot_is_served(slot)))
}

fn parse_counted(args: Args<'_>) -> Result<SlotSet> {
    if !args.get(1).eq_ignore_ascii_case(b"ranges") {
        return Err(CommandError::missing_ranges());
    }
    let count = parse_integer(args.get(2)).ok_or(CommandError::NotInteger)?;
    if count.checked_mul(2) != Some(args.len() as i64 - 3) {
        return Err(CommandError::bad_number_of_ranges());
    }
    parse_ranges(args, 3)
}

/// Reads the pairs of slots from this argument to the last one, with the errors of Redis.
pub(super) fn parse_ranges(args: Args<'_>, from: usize) -> Result<SlotSet> {
    let mut slots = SlotSet::new();
    for at in (from..args.len()).step_by(2) {
        let (first, last) = (parse_slot(args.get(at))?, parse_slot(args.get(at + 1))?);
        let reversed = ClusterError::RangeReversed { first: first.get(), last: last.get() };
        let range = SlotRange::new(first, last).ok_or_else(|| CommandError::cluster(&reversed))?;
        if let Some(repeated) = range.slots().find(|&slot| !slots.insert(slot)) {
            return Err(CommandError::cluster(&ClusterError::SlotRepeated(repeated.get())));
        }
    }
    Ok(slots)
}

fn trim_here(visit: &mut Visit<'_>, args: Args<'_>, _: &mut Gathered) {
    // The keys have moved, and are not deleted for those who listen.
    remove_here(visit, &parse_counted(args).expect("the check has passed"), None);
}

/// Deletes this core's keys of these slots, in all databases. Clients that listen get the `event` for each key.
fn remove_here(visit: &mut Visit<'_>, slots: &SlotSet, event: Option<Event>) {
    if visit.is_first() {
        visit.facts.node.audience.caches.invalidate_slots(slots, &mut visit.effects.pushes);
    }
    let event = event.filter(|event| visit.effects.listened & event.class() != 0);
    let (owns_slot, databases) = (visit.owns_slot, visit.keyspace.databases_with_keys());
    let has_keys = |slot: Slot| databases.iter().any(|&db| visit.keyspace.slot_len(db, slot) > 0);
    let filled: Vec<Slot> = slots.iter().filter(|&slot| owns_slot(slot) && has_keys(slot)).collect();
    // The logged commands begin and end in the client's database.
    let mut selected = visit.session.db;
    for db in databases {
        for &slot in &filled {
            visit.effects.dirty += visit.keyspace.slot_len(db, slot) as u64;
            if visit.effects.wanted || event.is_some() {
                for key in visit.keyspace.keys_in_slot(db, slot, usize::MAX) {
                    log_select(visit.effects, &mut selected, db);
                    visit.effects.log(&[b"DEL", &key]);
                    visit.effects.happened.extend(event.map(|event| Happened { event, db, key }));
                }
            }
        }
    }
    log_select(visit.effects, &mut selected, visit.session.db);
    visit.facts.node.flushes.note_all();
    for slot in filled {
        visit.keyspace.drop_slot(slot);
        (visit.logs, visit.emptied) = (true, Some(false));
    }
    visit.facts.hot_keys.retain(|_, name| !slots.contains(slot::slot_of(name)));
}

/// Logs SELECT, unless the database is the `selected` one.
fn log_select(effects: &mut Effects, selected: &mut u16, db: u16) {
    if std::mem::replace(selected, db) != db {
        effects.log(&[b"SELECT", &format_integer(db.into())]);
    }
}

fn finish(_: &mut Exec<'_>, _: Args<'_>, _: Gathered, reply: &mut Reply) -> Result {
    reply.ok();
    Ok(())
}
