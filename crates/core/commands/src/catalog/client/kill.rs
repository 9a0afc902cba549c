//! CLIENT KILL: closes the connections that match a filter.

use super::Result;
use super::filter::{Filter, Purpose};
use super::list::session_of;
use crate::framework::{Exec, Gathered, Visit};
use resp::{Args, Reply};
use state::error::CommandError;

/// CLIENT KILL address | filter value [filter value ...]
pub(super) fn check(cx: &Exec<'_>, args: Args<'_>) -> Result {
    Filter::read(args, Purpose::Kill, cx.config).map(|_| ())
}

pub(super) fn visit(visit: &mut Visit<'_>, args: Args<'_>, gathered: &mut Gathered) {
    // The user of a filter may have been deleted since the check.
    let Ok(filter) = Filter::read(args, Purpose::Kill, visit.config) else { return };
    let caller = visit.session.id;
    let mut killed = Vec::new();
    visit.clients.each(&mut |row| {
        if filter.matches(row, session_of(visit, row), caller) {
            killed.push(row.session.id);
        }
    });
    for id in killed {
        visit.clients.kill(id, id == caller);
        gathered.numbered.push((id, Vec::new()));
    }
    for row in super::links::rows(visit).iter().filter(|row| filter.matches(row, &row.session, caller)) {
        // A tour that is repeated meets the link again.
        if !gathered.killed_links.contains(&row.session.id) {
            gathered.killed_links.push(row.session.id);
            gathered.numbered.push((row.session.id, Vec::new()));
        }
    }
}

pub(super) fn finish(cx: &mut Exec<'_>, args: Args<'_>, gathered: Gathered, reply: &mut Reply) -> Result {
    let killed = gathered.numbered;
    if args.len() > 3 {
        reply.integer(killed.len() as i64);
    } else if killed.is_empty() {
        return Err(CommandError::no_such_client());
    } else {
        reply.ok();
    }
    if killed.iter().any(|(id, _)| *id == cx.session.id) {
        cx.session.close = true;
    }
    Ok(())
}
