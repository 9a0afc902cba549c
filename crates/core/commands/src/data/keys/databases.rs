//! Commands on whole databases: DBSIZE, RANDOMKEY, FLUSHALL, FLUSHDB and SWAPDB.
//!
//! Databases are emptied and exchanged core by core while all cores are locked (rule R4):
//!
//! ```text
//!     FLUSHALL    check -> visit core 0: empty, log "FLUSHALL" -> visit core 1: empty -> ... -> +OK
//! ```
//!
//! 1. Only the first visit logs the command, while all other cores are still locked. So the command has one
//!    place in the log, before anything that a core does later.
//! 2. Tables are always detached at once and freed in steps later, so clients see no difference between
//!    SYNC and ASYNC.

use super::Outcome;
use crate::framework::{Exec, Gathered, Visit};
use cluster::RoutingMap;
use keyspace::Expired;
use resp::{Args, Reply, parse_integer};
use slot::Slot;
use state::error::CommandError;

pub(super) fn no_check(_: &Exec, _: Args) -> Outcome {
    Ok(())
}

pub(super) fn ok(_: &mut Exec, _: Args, _: Gathered, reply: &mut Reply) -> Outcome {
    reply.ok();
    Ok(())
}

pub(super) fn flushed(cx: &mut Exec, _: Args, _: Gathered, reply: &mut Reply) -> Outcome {
    crate::data::search::confirm(cx, reply)
}

/// DBSIZE on one core. Adds the number of its keys.
pub(super) fn count_here(visit: &mut Visit, _: Args, gathered: &mut Gathered) {
    let (db, hiding) = (visit.session.db, visit.hiding());
    gathered.count += match visit.only_slots() {
        None => count_shown(visit, hiding.as_deref()),
        Some(slots) => {
            let shown =
                slots.iter().filter(|&slot| hiding.as_ref().is_none_or(|routing| !routing.hides(slot)));
            shown.map(|slot| visit.keyspace.slot_len(db, slot) as u64).sum()
        }
    };
}

/// Returns how many keys of this core clients see. `hiding` is the result of [`Visit::hiding`].
fn count_shown(visit: &Visit, hiding: Option<&RoutingMap>) -> u64 {
    let db = visit.session.db;
    let Some(routing) = hiding else { return visit.keyspace.len(db) as u64 };
    Slot::all()
        .filter(|&slot| !routing.hides(slot))
        .map(|slot| visit.keyspace.slot_len(db, slot) as u64)
        .sum()
}

/// RANDOMKEY on a core that hides keys: adds the first key of the slot in which a random one of the others is.
fn random_shown(visit: &mut Visit, routing: &RoutingMap, gathered: &mut Gathered) {
    let (db, shown) = (visit.session.db, count_shown(visit, Some(routing)));
    let Some(nth) = (visit.random)().checked_rem(shown) else { return };
    let mut passed = 0;
    let slot = Slot::all().filter(|&slot| !routing.hides(slot)).find(|&slot| {
        passed += visit.keyspace.slot_len(db, slot) as u64;
        passed > nth
    });
    let key = slot.and_then(|slot| visit.keyspace.keys_in_slot(db, slot, 1).pop());
    gathered.numbered.extend(key.map(|key| (shown, key)));
}

pub(super) fn sum(_: &mut Exec, _: Args, gathered: Gathered, reply: &mut Reply) -> Outcome {
    reply.integer(gathered.count as i64);
    Ok(())
}

/// RANDOMKEY on one core. Adds one of its keys, together with the number of its keys.
pub(super) fn random_here(visit: &mut Visit, _: Args, gathered: &mut Gathered) {
    if let Some(routing) = visit.hiding() {
        return random_shown(visit, &routing, gathered);
    }
    let (db, now_ms) = (visit.session.db, visit.now.unix_ms());
    // Each try that finds an expired key removes it. Where expired keys may not be removed, the search
    // ends after 100 tries, as in Redis.
    let removes = visit.access.expired == Expired::Remove;
    for tries in 1.. {
        let Some(entry) = visit.keyspace.random(db, visit.random) else { return };
        let name = entry.key().to_vec();
        let is_shown = visit.access.expired == Expired::Show || entry.expiry().is_none_or(|at| at >= now_ms);
        if is_shown || (!removes && tries == 100) {
            gathered.numbered.push((visit.keyspace.len(db) as u64, name));
            return;
        }
        let mut keys = visit.keys();
        let key = keys.locate(&name);
        keys.remove(&key);
    }
}

pub(super) fn pick_random(cx: &mut Exec, _: Args, gathered: Gathered, reply: &mut Reply) -> Outcome {
    let total: u64 = gathered.numbered.iter().map(|(keys, _)| keys).sum();
    if total == 0 {
        reply.null();
        return Ok(());
    }
    let mut nth = (cx.random)() % total;
    for (keys, name) in &gathered.numbered {
        if nth < *keys {
            reply.bulk(name);
            break;
        }
        nth -= keys;
    }
    Ok(())
}

/// FLUSHALL and FLUSHDB [ASYNC | SYNC]
pub(super) fn check_flush(_: &Exec, args: Args) -> Outcome {
    match args.try_get(1) {
        None => Ok(()),
        Some(option)
            if args.len() == 2
                && (option.eq_ignore_ascii_case(b"sync") || option.eq_ignore_ascii_case(b"async")) =>
        {
            Ok(())
        }
        Some(_) => Err(CommandError::Syntax),
    }
}

pub(super) fn flush_all_here(visit: &mut Visit, args: Args, _: &mut Gathered) {
    let removed = (0..visit.keyspace.setup().databases).map(|db| visit.keyspace.len(db) as u64).sum();
    visit.keyspace.flush_all();
    visit.facts.node.flushes.note_all();
    crate::data::search::drop_all(visit);
    visit.facts.hot_keys.reset(visit.now.unix_us);
    visit.emptied = Some(true);
    changed_here(visit, args, removed);
}

pub(super) fn flush_db_here(visit: &mut Visit, args: Args, _: &mut Gathered) {
    let removed = visit.keyspace.len(visit.session.db) as u64;
    visit.keyspace.flush_db(visit.session.db);
    visit.facts.node.flushes.note(visit.session.db);
    if visit.session.db == 0 {
        crate::data::search::drop_all(visit);
    }
    visit.facts.hot_keys.retain(|db, _| db != visit.session.db);
    visit.emptied = Some(false);
    changed_here(visit, args, removed);
}

/// SWAPDB index1 index2
pub(super) fn check_swap(cx: &Exec, args: Args) -> Outcome {
    if cx.session.sees_cluster(cx.config) && cx.session.stream.is_none() {
        return Err(CommandError::SwapdbInCluster);
    }
    let number = |at: usize, otherwise: CommandError| {
        let number = parse_integer(args.get(at)).and_then(|number| i32::try_from(number).ok());
        number.ok_or(otherwise)
    };
    // Both numbers are read before the databases are checked.
    let numbers = [number(1, CommandError::InvalidFirstDb)?, number(2, CommandError::InvalidSecondDb)?];
    let exists = |number: &i32| {
        u32::try_from(*number)
            .is_ok_and(|db| db < cx.config.databases().max(cx.config.usable_databases().into()))
    };
    if numbers.iter().all(exists) { Ok(()) } else { Err(CommandError::NoSuchDb) }
}

pub(super) fn swap_here(visit: &mut Visit, args: Args, _: &mut Gathered) {
    let number =
        |at: usize| parse_integer(args.get(at)).and_then(|n| u16::try_from(n).ok()).expect("checked");
    visit.keyspace.swap_db(number(1), number(2), visit.now.unix_ms());
    if number(1) != number(2) {
        (1..=2).for_each(|at| visit.facts.node.flushes.note(number(at)));
    }
    visit.exchanged = Some((number(1), number(2)));
    changed_here(visit, args, 0);
}

/// Counts what a visit removed. One visit also logs the command as it was sent, even if there was
/// nothing to remove, because a replica may have keys that this node does not have.
fn changed_here(visit: &mut Visit, args: Args, removed: u64) {
    if !visit.logs {
        visit.facts.totals.dirty += removed;
        return;
    }
    // Caches have keys of all databases under one name.
    visit.facts.node.audience.caches.flush(visit.session.id, &mut visit.effects.pushes);
    visit.effects.dirty += removed.max(1);
    visit.effects.log(&args.iter().collect::<Vec<_>>());
}
