//! FT.SEARCH, FT.AGGREGATE with its cursors, FT.INFO and FT._LIST.
//!
//! `node` takes the [`Query`] of a command to the cores, and brings what they have told to [`finish`]. In a transaction or a script
//! one core has all keys and indexes, and does the same at once.

use super::{index_of, Outcome};
use crate::error::CommandError;
use crate::framework::table::EveryCore;
use crate::framework::{Exec, Gathered, Visit};
use crate::state::search::{has_all_slots, Cursor, Defined, Query, Step, Task, Told};
use resp::{parse_integer, Args, Reply};
use search::{Figures, Request};
use std::sync::Arc;

/// For how long a cursor waits for its next read at most.
const LONGEST_IDLE_MS: u64 = 300_000;

pub(super) const AT_ONCE: EveryCore = EveryCore {
    locked: false,
    check: |cx, args| index_of(cx, args, 1).and_then(|_| check_alone(cx)),
    visit: answer_here,
    finish,
};

/// Checks that a transaction or a script, which cannot wait for other nodes, needs none.
pub(super) fn check_alone(cx: &Exec<'_>) -> Outcome {
    has_all_slots(cx.facts.routing.as_deref())
        .then_some(())
        .ok_or_else(CommandError::query_needs_other_shards)
}

/// Returns the query of a command whose user may ask the index.
pub(super) fn query(cx: &Exec<'_>, args: Args<'_>) -> Outcome<Option<Query>> {
    let query = plan(&index_of(cx, args, 1)?, args, cx.config, cx.now.unix_ms())?;
    Ok(Some(query.of_all_shards(cx.facts.routing.as_deref())))
}

pub(super) fn plan(index: &Defined, args: Args<'_>, config: &config::Config, now_ms: u64) -> Outcome<Query> {
    let (is, definition) = (|name: &[u8]| args.get(0).eq_ignore_ascii_case(name), &index.definition);
    let request = match () {
        () if is(b"ft.search") => Some(Request::search(definition, args.from(1).iter())?),
        () if is(b"ft.aggregate") => Some(Request::aggregate(definition, args.from(1).iter())?),
        () => None,
    };
    let until_ms = match request.as_ref().and_then(Request::timeout_ms).unwrap_or(config.search_timeout()) {
        0 => u64::MAX,
        timeout_ms => now_ms.saturating_add(timeout_ms),
    };
    let task = match request.map(Arc::new) {
        Some(request) if request.needs_statistics() => Task::Statistics(request),
        Some(request) => Task::Run(request, None),
        None => Task::Figures,
    };
    Ok(Query::new(index, task, until_ms))
}

/// Answers the query on the core that has all keys.
fn answer_here(visit: &mut Visit<'_>, args: Args<'_>, gathered: &mut Gathered) {
    if !visit.logs {
        return;
    }
    let (catalog, now_ms) = (visit.facts.node.definitions.catalog(), visit.now.unix_ms());
    let index = catalog.find(args.get(1)).ok_or_else(CommandError::unknown_index);
    let mut query = index.and_then(|index| plan(index, args, visit.config, now_ms));
    if let Ok(query) = &mut query {
        let (indexes, keyspace) = (&mut visit.facts.indexes, &mut *visit.keyspace);
        query.run_at_once(Step { indexes, keyspace, routing: None, now_ms, deleted: &mut |_| () });
    }
    gathered.query = Some(query);
}

fn finish(cx: &mut Exec<'_>, _: Args<'_>, gathered: Gathered, reply: &mut Reply) -> Outcome {
    let Query { ask, index, told, .. } = gathered.query.expect("a core has answered")?;
    let (cores, mut scanned) = (told.len() as f64, None);
    let (mut parts, mut sum) = (Vec::new(), Figures::default());
    for told in told {
        match told {
            Told::Part(part) => parts.push(*part),
            Told::Figures(figures, progress) => {
                sum.add(&figures);
                scanned =
                    progress.map(|progress| scanned.unwrap_or(1.0) - (1.0 - progress) / cores).or(scanned);
            }
            Told::Failed(error) => return Err(error),
            Told::Statistics(_) | Told::Deleted | Told::Gone => unreachable!("the query goes on"),
        }
    }
    let Task::Run(request, _) = ask.task else {
        search::write_info(&index.definition, &sum, scanned, reply);
        return Ok(());
    };
    let answer = request.merge(parts)?;
    let Some(options) = request.cursor() else {
        answer.write(reply);
        return Ok(());
    };
    if answer.rows_left() >= options.count && !cx.facts.node.cursors.has_room_for(&answer) {
        return Err(CommandError::too_many_cursors());
    }
    let idle_ms = options.max_idle_ms.map_or(LONGEST_IDLE_MS, |asked| asked.min(LONGEST_IDLE_MS));
    // Clients whose numbers are floating point keep 53 bits.
    let id = ((cx.random)() >> 12) + 1;
    read_on(
        cx,
        id,
        Cursor { answer, index: ask.index, user: cx.session.user, count: options.count, idle_ms },
        reply,
    );
    Ok(())
}

/// Replies with the next rows and the id of the cursor, which is 0 after a batch that is not full. Clients expect a
/// further read after a full one, also if that has the last rows.
fn read_on(cx: &Exec<'_>, id: u64, mut cursor: Cursor, reply: &mut Reply) {
    reply.array(2);
    let is_last = cursor.answer.rows_left() < cursor.count;
    cursor.answer.write_batch(cursor.count, reply);
    if is_last {
        return reply.integer(0);
    }
    reply.integer(id as i64);
    cx.facts.node.cursors.keep(id, cursor, cx.now.unix_ms());
}

fn take_cursor(cx: &Exec<'_>, args: Args<'_>) -> Outcome<(u64, Cursor)> {
    let (index, id) =
        (index_of(cx, args, 2)?, parse_integer(args.get(3)).ok_or(CommandError::NotInteger)? as u64);
    let cursor = cx.facts.node.cursors.take(id, index.id, cx.session.user, cx.now.unix_ms());
    cursor.map(|cursor| (id, cursor)).ok_or_else(CommandError::unknown_cursor)
}

/// FT.CURSOR READ index cursor [COUNT count]
pub(super) fn read_cursor(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Outcome {
    let count = match args.len() {
        4 => None,
        6 if args.get(4).eq_ignore_ascii_case(b"count") => Some(
            parse_integer(args.get(5))
                .and_then(|count| usize::try_from(count).ok())
                .ok_or(CommandError::NotInteger)?,
        ),
        _ => return Err(CommandError::Syntax),
    };
    let (id, mut cursor) = take_cursor(cx, args)?;
    cursor.count = count.filter(|&count| count > 0).unwrap_or(cursor.count);
    read_on(cx, id, cursor, reply);
    Ok(())
}

/// FT.CURSOR DEL index cursor
pub(super) fn delete_cursor(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Outcome {
    take_cursor(cx, args).map(|_| reply.ok())
}

/// FT._LIST
pub(super) fn list(cx: &mut Exec<'_>, _: Args<'_>, reply: &mut Reply) -> Outcome {
    let catalog = cx.facts.node.definitions.catalog();
    let count = if cx.session.db == 0 { catalog.indexes().len() } else { 0 };
    reply.set(count);
    catalog.indexes().take(count).for_each(|index| reply.bulk(index.definition.name()));
    Ok(())
}
