//! FT.SEARCH, FT.AGGREGATE with its cursors, FT.HYBRID, FT.INFO, FT.SYNDUMP and FT._LIST.
//!
//! `node` takes the [`Query`] of a command to the cores, and brings what they have told to [`finish`]. In a transaction or a script
//! one core has all keys and indexes, and does the same at once.

use super::{Outcome, family, index_of, unknown_index};
use crate::framework::table::EveryCore;
use crate::framework::{Exec, Gathered, Visit};
use config::Config;
use resp::{Args, Reply, parse_integer};
use search::{Answer, Family, Figures, Hybrid, InfoOptions, Request, Status};
use state::clients::Session;
use state::error::CommandError;
use state::facts::NodeFacts;
use state::searches::{Cursor, Defined, Query, Reading, Step, Task, Told, check_alone};
use std::sync::Arc;

/// For how long a cursor waits for its next read at most.
const LONGEST_IDLE_MS: u64 = 300_000;

pub(super) const AT_ONCE: EveryCore = EveryCore {
    locked: false,
    check: |cx, args| asked_index(cx, args).and_then(|_| check_alone(cx.facts, cx.session, cx.config)),
    visit: answer_here,
    finish,
};

pub(super) const READ_AT_ONCE: EveryCore = EveryCore {
    locked: false,
    check: |cx, args| count_of(args).and_then(|_| index_of(cx, args, 2)).map(drop),
    visit: read_here,
    finish,
};

/// Returns the query of a command whose user may ask the index.
pub(super) fn query(cx: &Exec<'_>, args: Args<'_>) -> Outcome<Option<Query>> {
    let (index, asked) = (asked_index(cx, args)?, (args, family(cx.config)));
    let query = plan(&index, asked, &cx.facts.node, cx.config, cx.session, cx.now.unix_ms())?;
    Ok(Some(query.of_all_shards(cx.facts.routing.as_deref())))
}

/// Returns the index of a query. Fails also if FT.INFO has wrong options, which matter only for its reply.
fn asked_index(cx: &Exec<'_>, args: Args<'_>) -> Outcome<Defined> {
    let index = index_of(cx, args, 1)?;
    if args.get(0).eq_ignore_ascii_case(b"ft.info") {
        info_options(cx, args)?;
    }
    Ok(index)
}

fn info_options(cx: &Exec<'_>, args: Args<'_>) -> Outcome<InfoOptions> {
    Ok(InfoOptions::parse(args.from(2).iter(), cx.config.cluster_enabled())?)
}

/// Returns the query of a command, whose reply has the form of the family.
pub(super) fn plan(
    index: &Defined,
    (args, family): (Args<'_>, Family),
    node: &NodeFacts,
    config: &Config,
    session: &Session,
    now_ms: u64,
) -> Outcome<Query> {
    let (is, definition) = (|name: &[u8]| args.get(0).eq_ignore_ascii_case(name), &index.definition);
    let answer_to = |request: Request| {
        Answer::new(
            Arc::new(request.answered_like(family)),
            session.protocol,
            node.scale.of(search::PAGE_ROWS),
        )
    };
    // Valkey has only dialect 2. The command says so, since other shards may announce another server. A client's DIALECT comes later and wins.
    let implied: &[&[u8]] =
        if family == Family::Valkey && !is(b"ft.hybrid") { &[b"DIALECT", b"2"] } else { &[] };
    let command = || args.iter().take(3).chain(implied.iter().copied()).chain(args.iter().skip(3));
    let answer = match () {
        () if is(b"ft.search") => answer_to(Request::search(definition, command().skip(1))?),
        () if is(b"ft.aggregate") => answer_to(Request::aggregate(definition, command().skip(1))?),
        () if is(b"ft.hybrid") => {
            Answer::hybrid(Hybrid::parse(definition, args.from(1).iter())?, session.protocol)
        }
        () => return Ok(Query::new(index, Task::Figures, deadline(None, config, now_ms))),
    };
    let request = Arc::clone(answer.request());
    let until_ms = deadline(Some(&request), config, now_ms);
    let keeps_command = request.cursor().is_some() || !implied.is_empty() && config.cluster_enabled();
    let kept = if keeps_command { command().map(<[u8]>::to_vec).collect() } else { Vec::new() };
    let reading = Box::new(Reading::new(answer, kept));
    let task = if request.needs_statistics() { Task::Statistics(request) } else { reading.task() };
    let mut query = Query::new(index, task, until_ms);
    query.reading = Some(reading);
    Ok(query)
}

fn deadline(request: Option<&Request>, config: &Config, now_ms: u64) -> u64 {
    match request.and_then(Request::timeout_ms).unwrap_or(config.search_timeout()) {
        0 => u64::MAX,
        timeout_ms => now_ms.saturating_add(timeout_ms),
    }
}

/// Answers the query on the core that has all keys.
fn answer_here(visit: &mut Visit<'_>, args: Args<'_>, gathered: &mut Gathered) {
    run_here(visit, args.get(1), gathered, |visit, index| {
        plan(
            index,
            (args, family(visit.config)),
            &visit.facts.node,
            visit.config,
            visit.session,
            visit.now.unix_ms(),
        )
    });
}

/// Reads a cursor on the core that has all keys. Without all slots, that works only with rows that the cursor has loaded.
fn read_here(visit: &mut Visit<'_>, args: Args<'_>, gathered: &mut Gathered) {
    run_here(visit, args.get(2), gathered, |visit, index| {
        let (node, now_ms, count) = (&visit.facts.node, visit.now.unix_ms(), count_of(args)?);
        let (id, cursor) = take_cursor(node, visit.session, index, args, now_ms)?;
        let refusal = check_alone(visit.facts, visit.session, visit.config).err();
        if let Some(error) = refusal.filter(|_| !cursor.reading.answer.has_at_hand(count)) {
            node.cursors.keep((id, false), cursor, &node.budget, now_ms)?;
            return Err(error);
        }
        Ok(next_batch((id, cursor), count, index, visit.config, visit.session, now_ms))
    });
}

fn run_here(
    visit: &mut Visit<'_>,
    name: &[u8],
    gathered: &mut Gathered,
    make: impl FnOnce(&Visit<'_>, &Defined) -> Outcome<Query>,
) {
    if !visit.logs {
        return;
    }
    let (catalog, now_ms) = (visit.facts.node.definitions.catalog(), visit.now.unix_ms());
    let mut query = catalog
        .find(name)
        .ok_or_else(|| unknown_index(visit.config, name))
        .and_then(|index| make(visit, index));
    if let Ok(query) = &mut query {
        let (indexes, budget, keyspace) =
            (&mut visit.facts.indexes, &visit.facts.node.budget, &mut *visit.keyspace);
        let step = Step { indexes, keyspace, routing: None, budget, now_ms, deleted: &mut |_| () };
        query.run_at_once(step, visit.passed_ms);
    }
    gathered.query = Some(query);
}

fn finish(cx: &mut Exec<'_>, args: Args<'_>, gathered: Gathered, reply: &mut Reply) -> Outcome {
    let Query { index, told, reading, cursor, .. } = gathered.query.expect("a core has answered")?;
    let index = index.expect("it asks an index");
    let (cores, mut scanned, mut sum) = (told.len() as f64, None, Figures::default());
    for told in told {
        match told {
            Told::Figures(figures, progress) => {
                sum.add(&figures);
                scanned =
                    progress.map(|progress| scanned.unwrap_or(1.0) - (1.0 - progress) / cores).or(scanned);
            }
            Told::Failed(error) => return Err(error),
            Told::Statistics(_) | Told::Parts(..) | Told::Series(_) | Told::Deleted | Told::Gone => {
                unreachable!("the query goes on")
            }
        }
    }
    let Some(mut reading) = reading else {
        let status =
            Status { figures: sum, progress: scanned, cursors: cx.facts.node.cursors.counts(index.id) };
        search::write_info(&index.definition, &status, info_options(cx, args)?, family(cx.config), reply);
        return Ok(());
    };
    let Some(options) = reading.answer.request().cursor() else {
        reading.answer.write(cx.session.spent_ns, reply);
        return Ok(());
    };
    let (before, node) = (reply.mark(), &cx.facts.node);
    if !reading.answer.write(cx.session.spent_ns, reply) {
        reply.integer(0);
        return Ok(());
    }
    let idle_ms = options.max_idle_ms.map_or(LONGEST_IDLE_MS, |asked| asked.min(LONGEST_IDLE_MS));
    let id = cursor.unwrap_or_else(|| node.cursors.new_id((cx.random)()));
    reply.integer(id as i64);
    let kept = Cursor { reading, index: index.id, user: cx.session.user, idle_ms };
    let kept = node.cursors.keep((id, cursor.is_none()), kept, &node.budget, cx.now.unix_ms());
    kept.inspect_err(|_| reply.truncate(before))
}

fn take_cursor(
    node: &NodeFacts,
    session: &Session,
    index: &Defined,
    args: Args<'_>,
    now_ms: u64,
) -> Outcome<(u64, Cursor)> {
    let id = parse_integer(args.get(3)).ok_or(CommandError::NotInteger)? as u64;
    let cursor = node.cursors.take(id, index.id, session.user, now_ms);
    cursor.map(|cursor| (id, cursor)).ok_or_else(CommandError::unknown_cursor)
}

/// Returns the COUNT of FT.CURSOR READ, unless it is missing or 0.
fn count_of(args: Args<'_>) -> Outcome<Option<usize>> {
    match args.len() {
        4 => Ok(None),
        6 if args.get(4).eq_ignore_ascii_case(b"count") => {
            let count = parse_integer(args.get(5)).and_then(|count| usize::try_from(count).ok());
            Ok(Some(count.ok_or(CommandError::NotInteger)?).filter(|&count| count > 0))
        }
        _ => Err(CommandError::Syntax),
    }
}

/// FT.CURSOR READ index cursor [COUNT count]. The query has the cursor until its reply, so a read that fails ends the cursor.
pub(super) fn read_cursor(cx: &Exec<'_>, args: Args<'_>) -> Outcome<Option<Query>> {
    let (count, index, now_ms) = (count_of(args)?, index_of(cx, args, 2)?, cx.now.unix_ms());
    let cursor = take_cursor(&cx.facts.node, cx.session, &index, args, now_ms)?;
    let query = next_batch(cursor, count, &index, cx.config, cx.session, now_ms);
    Ok(Some(query.of_all_shards(cx.facts.routing.as_deref())))
}

fn next_batch(
    (id, Cursor { mut reading, .. }): (u64, Cursor),
    count: Option<usize>,
    index: &Defined,
    config: &Config,
    session: &Session,
    now_ms: u64,
) -> Query {
    reading.answer.begin_batch(count, session.protocol);
    let mut query =
        Query::new(index, reading.task(), deadline(Some(reading.answer.request()), config, now_ms));
    (query.reading, query.cursor) = (Some(reading), Some(id));
    query
}

/// FT.CURSOR DEL index cursor
pub(super) fn delete_cursor(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Outcome {
    let index = index_of(cx, args, 2)?;
    take_cursor(&cx.facts.node, cx.session, &index, args, cx.now.unix_ms()).map(|_| reply.ok())
}

/// FT._LIST
pub(super) fn list(cx: &mut Exec<'_>, _: Args<'_>, reply: &mut Reply) -> Outcome {
    let catalog = cx.facts.node.definitions.catalog();
    let count = if cx.session.db == 0 { catalog.indexes().len() } else { 0 };
    match family(cx.config) {
        Family::Redis => reply.set(count),
        Family::Valkey => reply.array(count),
    }
    catalog.indexes().take(count).for_each(|index| reply.bulk(index.definition.name()));
    Ok(())
}

/// FT.SYNDUMP index
pub(super) fn list_synonyms(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Outcome {
    index_of(cx, args, 1).map(|index| index.definition.write_synonyms(reply))
}

/// FT.ALIASLIST index. As in Redis, an alias does not stand for its index here.
pub(super) fn list_aliases(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Outcome {
    let name = args.get(1);
    if index_of(cx, args, 1)?.definition.name() != name {
        return Err(unknown_index(cx.config, name));
    }
    let catalog = cx.facts.node.definitions.catalog();
    let aliases = catalog.aliases().iter().filter(|(_, index)| *index == name);
    reply.set(aliases.clone().count());
    aliases.for_each(|(alias, _)| reply.bulk(alias));
    Ok(())
}
