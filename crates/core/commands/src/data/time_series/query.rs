//! The commands that choose series by their labels, and TS._PART, by which another node asks for its part of one.
//!
//! They go the way of [search queries](state::searches::series). In a transaction or a script one core has all keys, and answers at once.

use super::{Outcome, request};
use crate::framework::rights::Call;
use crate::framework::table::EveryCore;
use crate::framework::{Exec, Gathered, Visit};
use config::Config;
use resp::{Args, Reply};
use state::clients::Session;
use state::error::CommandError;
use state::facts::NodeFacts;
use state::searches::part::read_order;
use state::searches::series::{Answer, Round};
use state::searches::{Query, Step, Task, Told, check_alone, has_all_slots};
use std::sync::Arc;

pub(super) const AT_ONCE: EveryCore = EveryCore {
    locked: false,
    check: |cx, args| {
        request::selection(args, cx.session.db)?;
        check_alone(cx.facts, cx.session, cx.config)
    },
    visit: answer_here,
    finish,
};

fn deadline(timeout_ms: u64, now_ms: u64) -> u64 {
    Some(timeout_ms).filter(|&ms| ms > 0).map_or(u64::MAX, |ms| now_ms.saturating_add(ms))
}

fn plan(
    args: Args<'_>,
    (session, config): (&Session, &Arc<Config>),
    node: &NodeFacts,
    is_alone: bool,
    now_ms: u64,
) -> Outcome<Query> {
    let mut selection = request::selection(args, session.db)?;
    selection.set_reader(config, session.user, session.last_command.into());
    selection.most_bytes = node.scale.of(selection.most_bytes);
    let answer = Answer::new(selection, session.protocol, is_alone);
    Ok(Query::of_series(answer.task(), Some(answer), deadline(config.search_timeout(), now_ms)))
}

/// Returns the query of a client's command.
pub(super) fn of_client(cx: &Exec<'_>, args: Args<'_>) -> Outcome<Option<Query>> {
    let routing = cx.facts.routing.as_deref();
    let query =
        plan(args, (cx.session, cx.config), &cx.facts.node, has_all_slots(routing), cx.now.unix_ms())?;
    Ok(Some(query.of_all_shards(routing)))
}

/// Returns the query that another node asks for. The order has the database in place of the fingerprint of an index.
pub(super) fn of_node(cx: &Exec<'_>, args: Args<'_>) -> Outcome<Option<Query>> {
    cx.facts.routing.as_ref().ok_or_else(CommandError::not_a_cluster)?;
    let order = read_order(args).ok_or_else(CommandError::unknown_order)?;
    let db = u16::try_from(order.fingerprint).map_err(|_| CommandError::unknown_order())?;
    let row = super::TABLE.iter().find(|row| row.name == "ts._part").expect("the table has it");
    let call = Call::new((cx.session.last_command, row), args, cx.session, cx.config);
    let user = cx.config.users().get(cx.session.user);
    if user.is_some_and(|user| !user.reads_all_keys_in(&call) || !user.has_database(db.into())) {
        return Err(CommandError::series_not_permitted());
    }
    let mut selection = request::selection(args.from(order.command_at), db)?;
    selection.reduces = order.reduces;
    let task = Task::Series(Arc::new(selection), Arc::new(Round::First));
    let mut query = Query::of_series(task, None, deadline(order.timeout_ms, cx.now.unix_ms()));
    query.ask.scope = Some(Arc::new(order.scope));
    Ok(Some(query))
}

fn answer_here(visit: &mut Visit<'_>, args: Args<'_>, gathered: &mut Gathered) {
    if !visit.logs {
        return;
    }
    let now_ms = visit.now.unix_ms();
    let mut query = plan(args, (visit.session, visit.config), &visit.facts.node, true, now_ms);
    if let Ok(query) = &mut query {
        let (indexes, budget, keyspace) =
            (&mut visit.facts.indexes, &visit.facts.node.budget, &mut *visit.keyspace);
        query.run_at_once(
            Step { indexes, keyspace, routing: None, budget, now_ms, deleted: &mut |_| () },
            visit.passed_ms,
        );
    }
    gathered.query = Some(query);
}

fn finish(_: &mut Exec<'_>, _: Args<'_>, gathered: Gathered, reply: &mut Reply) -> Outcome {
    let Query { mut told, series, .. } = gathered.query.expect("a core has answered")?;
    if let Some(Told::Failed(error)) = told.pop() {
        return Err(error);
    }
    series.expect("a client has asked").write(reply);
    Ok(())
}

#[cfg(test)]
mod tests;
