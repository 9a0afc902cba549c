//! The counters and sizes of one core, as INFO and MEMORY add them up.
//!
//! The counts of keys are the node's tally, which has each key once however slots are lent meanwhile. Where some slots are left out
//! ([`leaves_out_slots`]), they are the sum of the visits, each of which waits for the slots that its core has lent.

use crate::framework::{Gathered, Visit};
use keyspace::KeyCounts;
use slot::Slot;
use state::facts::CoreFacts;
use state::statistics::{CoreRow, DatabaseRow};

/// Returns whether the keys of some slots may not count: a client asks for one `slice`, or the node hides keys.
pub(crate) fn leaves_out_slots(facts: &CoreFacts, slice: Option<u8>) -> bool {
    slice.is_some() || facts.hiding().is_some()
}

/// Returns a test for the slots whose keys count, as for DBSIZE.
pub(crate) fn counted_slots(facts: &CoreFacts, slice: Option<u8>) -> impl Fn(Slot) -> bool + Copy + '_ {
    let (hiding, cores) = (facts.hiding(), facts.node.cores);
    move |slot| {
        slice.is_none_or(|slice| slot::home_of(slot, cores) == slice)
            && hiding.is_none_or(|it| !it.hides(slot))
    }
}

/// Adds the counters of one core. Keys are counted only in `slice`, if there is one, as DBSIZE does at the port of a core.
pub(crate) fn add_core(visit: &mut Visit<'_>, slice: Option<u8>, gathered: &mut Gathered) {
    let mut totals = visit.facts.totals.clone();
    let stats = visit.keyspace.stats();
    totals.hits = stats.hits;
    totals.misses = stats.misses;
    totals.expected_misses = visit.keyspace.misses();
    totals.expired = stats.expired;
    totals.lazily_freed = stats.lazily_freed;
    totals.moves = stats.moves;
    totals.compressed = visit.keyspace.compressed();
    totals.dictionaries = if visit.core == 0 { visit.keyspace.dictionaries() as u64 } else { 0 };
    totals.to_be_freed = visit.keyspace.waiting_to_be_freed() as u64;
    totals.defragmenting = visit.keyspace.is_defragmenting().into();
    let memory = visit.keyspace.memory();
    totals.table_memory = memory.tables;
    totals.mapped_memory = memory.mapped;
    totals.unused_memory = memory.unused;
    if let Some(routing) = visit.facts.hiding() {
        let hidden = |db| visit.keyspace.count_keys_in(db, |slot| routing.hides(slot)).keys;
        totals.hidden_keys = (0..visit.keyspace.setup().databases).map(hidden).sum();
    }
    gathered.totals.databases = add_keys(visit, slice, &mut gathered.seen_keys, &mut totals.stale);
    totals.by_core = vec![CoreRow {
        core: visit.core,
        busy: visit.facts.busy,
        on_cpu: visit.facts.on_cpu,
        clients: totals.clients,
        commands: totals.commands,
        ops_per_second: totals.ops_per_second,
        entries: totals.entries,
        commands_from_cores: totals.commands_from_cores,
        clients_from_cores: totals.clients_from_cores,
        awake_us: totals.awake_us,
        cpu_us: totals.user_us + totals.system_us,
    }];
    if visit.facts.is_at_rest {
        visit.facts.node.active_cores.parked_counters.add(visit.core, &totals, &visit.facts.latencies);
    }
    gathered.totals.add(&totals);
    gathered.totals.by_core.sort_by_key(|row| row.core);
}

/// Adds the keys of one core to those that the visits have `seen`. Returns the figures of the node, if this visit is the last.
fn add_keys(
    visit: &mut Visit<'_>,
    slice: Option<u8>,
    seen: &mut Vec<DatabaseRow>,
    stale: &mut (u64, u64),
) -> Vec<DatabaseRow> {
    let leaves_out = leaves_out_slots(visit.facts, slice);
    seen.resize(visit.keyspace.setup().databases.into(), DatabaseRow::default());
    for (db, row) in (0..).zip(seen.iter_mut()) {
        let counts = match leaves_out {
            true => visit.keyspace.count_keys_in(db, counted_slots(visit.facts, slice)),
            false => visit.keyspace.count_keys(db),
        };
        row.counts = row.counts + counts;
        if counts.expires > 0 {
            let remaining_ms = average_ttl_ms(visit, db, stale).saturating_mul(counts.expires);
            row.remaining_ms = row.remaining_ms.saturating_add(remaining_ms);
        }
    }
    let tally = visit.keyspace.count_keys_of_node();
    let row = |(seen, counts): (&DatabaseRow, KeyCounts)| match leaves_out {
        true => *seen,
        false => DatabaseRow { counts, remaining_ms: seen.average_ttl_ms().saturating_mul(counts.expires) },
    };
    seen.iter().zip(tally).map(row).collect()
}

/// Returns the average time that the keys of a database with an expiry have left. Adds to `stale` how many of them it has looked at,
/// and how many of those have expired.
fn average_ttl_ms(visit: &Visit<'_>, db: u16, stale: &mut (u64, u64)) -> u64 {
    /// The average is that of a sample, as in Redis.
    const SAMPLE: usize = 64;
    let now_ms = visit.now.unix_ms();
    let (mut seen, mut remaining) = (0_u64, 0_u64);
    visit.keyspace.scan(db, keyspace::Cursor::START, 0..slot::SLOT_COUNT as u16, SAMPLE, |entry| {
        if let Some(expiry) = entry.expiry() {
            seen += 1;
            remaining = remaining.saturating_add(expiry.saturating_sub(now_ms));
            stale.1 += u64::from(expiry < now_ms);
        }
    });
    stale.0 += seen;
    remaining.checked_div(seen).unwrap_or(0)
}
