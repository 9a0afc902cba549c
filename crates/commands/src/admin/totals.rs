//! The counters and sizes of one core, as INFO and MEMORY add them up.

use crate::framework::{Gathered, Visit};
use crate::statistics::{CoreRow, DatabaseRow};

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
    let databases = visit.keyspace.setup().databases;
    totals.databases = (0..databases).map(|db| database(visit, db, slice, &mut totals.stale)).collect();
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

/// Returns the figures of a database. Adds to `stale` how many keys with an expiry it has looked at, and how many of them
/// have expired.
fn database(visit: &Visit<'_>, db: u16, slice: Option<u8>, stale: &mut (u64, u64)) -> DatabaseRow {
    /// The average is that of a sample, as in Redis.
    const SAMPLE: usize = 64;
    let (keys, volatile) = match slice {
        Some(slice) => visit.keyspace.count_slice(db, slice),
        None => (visit.keyspace.len(db), visit.keyspace.volatile_len(db)),
    };
    let partly = visit.keyspace.count_partly_volatile(db, slice);
    let expires = volatile as u64 - u64::from(partly.lasting);
    let row =
        DatabaseRow { keys: keys as u64, expires, remaining_ms: 0, volatile_hashes: partly.hashes.into() };
    if expires == 0 {
        return row;
    }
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
    DatabaseRow { remaining_ms: remaining.checked_div(seen).unwrap_or(0).saturating_mul(expires), ..row }
}
