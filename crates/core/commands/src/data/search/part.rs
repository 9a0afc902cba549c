//! FT._PART and FT._PURGE, by which another node asks for this node's part of a query, or of FT.DROPINDEX DD.

use super::{Outcome, ask, permit};
use crate::framework::Exec;
use crate::framework::table::EveryCore;
use resp::Args;
use state::error::CommandError;
use state::searches::part::{read_order, write_reply};
use state::searches::{Query, Task};
use std::sync::Arc;

/// Only a transaction or a script would make a tour.
pub(crate) const PART: EveryCore = EveryCore {
    locked: false,
    check: |_, _| Err(CommandError::query_needs_other_shards()),
    visit: |_, _, _| {},
    finish: |_, _, gathered, reply| {
        let query = gathered.query.expect("the cores have answered")?;
        write_reply(&query.told, query.encoding.done, &query.gaps, reply);
        Ok(())
    },
};

/// Returns the round that is asked for. The user needs the rights that the client's user needs.
pub(super) fn query(cx: &Exec<'_>, args: Args<'_>) -> Outcome<Option<Query>> {
    if cx.facts.routing.is_none() {
        return Err(CommandError::not_a_cluster());
    }
    let order = read_order(args).ok_or_else(CommandError::unknown_order)?;
    let command = args.from(order.command_at);
    let (catalog, deletes) =
        (cx.facts.node.definitions.catalog(), args.get(0).eq_ignore_ascii_case(b"ft._purge"));
    let index = catalog
        .named(command.get(1))
        .filter(|it| it.fingerprint() == order.fingerprint && cx.session.db == 0);
    let index = index.ok_or_else(CommandError::other_definition)?;
    permit(cx, args, index.definition.prefixes(), deletes)?;
    let now_ms = cx.now.unix_ms();
    let mut query = match deletes {
        true => Query::new(index, Task::Delete, u64::MAX),
        // The command names its dialect if that is not the default of Redis.
        false => {
            ask::plan(index, (command, search::Family::Redis), &cx.facts.node, cx.config, cx.session, now_ms)?
        }
    };
    // The node that has asked makes the answer.
    if let Some(reading) = query.reading.take()
        && (!order.counts || !matches!(query.ask.task, Task::Statistics(_)))
    {
        let request = Arc::clone(reading.answer.request());
        query.ask.task = Task::Run(request, order.statistics.map(Arc::new), Arc::new(order.round));
    }
    query.ask.until_ms =
        if order.timeout_ms == 0 { u64::MAX } else { now_ms.saturating_add(order.timeout_ms) };
    query.ask.scope = Some(Arc::new(order.scope));
    Ok(Some(query))
}
