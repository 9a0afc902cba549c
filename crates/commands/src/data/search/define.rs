//! FT.CREATE, FT.ALTER, FT.DROPINDEX and the aliases.
//!
//! 1. Each is a tour that closes all cores. The visit that logs changes the catalog, and every visit follows it.
//! 2. A snapshot reads the catalog a moment after its cut, so the stream behind it may repeat what it has. So in a stream these
//!    commands state a result, whatever is there: FT.CREATE replaces, and what is missing is not missed. FT.ALTER is logged as
//!    FT.CREATE.
//! 3. FT.DROPINDEX DD first has the cores delete the keys in steps. The tour deletes those that have come meanwhile.

use super::{denial, index_of, permit, Outcome};
use crate::error::CommandError;
use crate::framework::table::EveryCore;
use crate::framework::{Exec, Gathered, Visit};
use crate::state::search::{Ask, Catalog, Defined, Query, Task};
use resp::{Args, Reply};
use search::Definition;
use std::sync::Arc;

/// The most indexes of a node, the most aliases, and the most bytes of an alias.
const MOST: usize = 1024;

const fn tour(
    check: fn(&Exec<'_>, Args<'_>) -> Outcome,
    visit: fn(&mut Visit<'_>, Args<'_>, &mut Gathered),
) -> EveryCore {
    EveryCore { locked: true, check, visit, finish }
}

pub(super) const CREATE: EveryCore =
    tour(check_create, |visit, args, gathered| change(visit, args, gathered, create));
pub(super) const ALTER: EveryCore =
    tour(|cx, args| check_index(cx, args, 1), |visit, args, gathered| change(visit, args, gathered, alter));
pub(super) const ALIAS: EveryCore =
    tour(|cx, args| check_index(cx, args, 2), |visit, args, gathered| change(visit, args, gathered, alias));
pub(super) const UNALIAS: EveryCore =
    tour(check_unalias, |visit, args, gathered| change(visit, args, gathered, unalias));
pub(super) const DROP: EveryCore = tour(|cx, args| deletion(cx, args).map(drop), drop_here);

/// A change of the catalog, which returns the command that is logged.
type Change = fn(&Visit<'_>, &mut Catalog, Args<'_>) -> Outcome<Vec<Vec<u8>>>;

fn change(visit: &mut Visit<'_>, args: Args<'_>, gathered: &mut Gathered, change: Change) {
    if visit.logs {
        match visit.facts.node.definitions.change(|catalog| change(visit, catalog, args)) {
            Ok(command) => {
                visit.effects.dirty += 1;
                visit.effects.log(&command.iter().map(Vec::as_slice).collect::<Vec<_>>());
            }
            Err(error) => gathered.query = Some(Err(error)),
        }
    }
    follow(visit);
}

fn follow(visit: &mut Visit<'_>) {
    let catalog = visit.facts.node.definitions.catalog();
    visit.facts.indexes.follow(&catalog, visit.keyspace);
}

fn finish(_: &mut Exec<'_>, _: Args<'_>, gathered: Gathered, reply: &mut Reply) -> Outcome {
    gathered.query.transpose().map(|_| reply.ok())
}

/// Drops all indexes with the database 0, as Redis does.
pub(crate) fn drop_all(visit: &mut Visit<'_>) {
    if visit.logs {
        visit.facts.node.definitions.change(Catalog::clear);
    }
    follow(visit);
}

fn is_stream(visit: &Visit<'_>) -> bool {
    visit.session.stream.is_some()
}

fn as_sent(args: Args<'_>) -> Vec<Vec<u8>> {
    args.iter().map(<[u8]>::to_vec).collect()
}

/// Checks the rights of a client to the index that an argument names.
fn check_index(cx: &Exec<'_>, args: Args<'_>, at: usize) -> Outcome {
    cx.session.stream.as_ref().map_or_else(|| index_of(cx, args, at).map(drop), |_| Ok(()))
}

/// FT.CREATE index [options] SCHEMA field ...
fn check_create(cx: &Exec<'_>, args: Args<'_>) -> Outcome {
    match () {
        () if cx.config.cluster_enabled() => Err(CommandError::index_in_cluster()),
        () if cx.session.db != 0 => Err(CommandError::index_outside_of_first_database()),
        () => permit(cx, args, Definition::parse(args.from(1).iter())?.prefixes(), false),
    }
}

fn create(visit: &Visit<'_>, catalog: &mut Catalog, args: Args<'_>) -> Outcome<Vec<Vec<u8>>> {
    let definition = Definition::parse(args.from(1).iter())?;
    match catalog.find(definition.name()) {
        _ if is_stream(visit) => {}
        Some(_) => return Err(CommandError::index_exists()),
        None if catalog.indexes().len() >= MOST => return Err(CommandError::too_many_indexes()),
        None => {}
    }
    // A file does not tell which keys were there before the index, and FT.ALTER indexes all.
    let is_known = visit.facts.replication.loading || catalog.named(definition.name()).is_some();
    let scans = is_known || !definition.skips_initial_scan();
    catalog.put(definition, scans);
    Ok(as_sent(args))
}

/// FT.ALTER index [SKIPINITIALSCAN] SCHEMA ADD field ...
fn alter(_: &Visit<'_>, catalog: &mut Catalog, args: Args<'_>) -> Outcome<Vec<Vec<u8>>> {
    let index = catalog.find(args.get(1)).ok_or_else(CommandError::unknown_index)?;
    let definition = index.definition.altered(args.from(1).iter())?;
    let logged = [vec![b"FT.CREATE".to_vec()], definition.arguments()].concat();
    catalog.put(definition, true);
    Ok(logged)
}

/// FT.ALIASADD and FT.ALIASUPDATE alias index
fn alias(visit: &Visit<'_>, catalog: &mut Catalog, args: Args<'_>) -> Outcome<Vec<Vec<u8>>> {
    let (alias, name) = (args.get(1), args.get(2));
    let (exists, is_known) = (catalog.named(name).is_some(), catalog.aliases().contains_key(alias));
    match () {
        () if is_stream(visit) => {}
        () if !exists => return Err(CommandError::unknown_index()),
        () if catalog.named(alias).is_some()
            || is_known && args.get(0).eq_ignore_ascii_case(b"ft.aliasadd") =>
        {
            return Err(CommandError::alias_exists())
        }
        () if alias.len() > MOST || !is_known && catalog.aliases().len() >= MOST => {
            return Err(CommandError::too_many_indexes())
        }
        () => {}
    }
    catalog.set_alias(alias, exists.then_some(name));
    Ok(as_sent(args))
}

/// FT.ALIASDEL alias
fn check_unalias(cx: &Exec<'_>, args: Args<'_>) -> Outcome {
    check_index(cx, args, 1).map_err(|error| {
        if error == CommandError::unknown_index() {
            CommandError::unknown_alias()
        } else {
            error
        }
    })
}

fn unalias(visit: &Visit<'_>, catalog: &mut Catalog, args: Args<'_>) -> Outcome<Vec<Vec<u8>>> {
    if !catalog.aliases().contains_key(args.get(1)) && !is_stream(visit) {
        return Err(CommandError::unknown_alias());
    }
    catalog.set_alias(args.get(1), None);
    Ok(as_sent(args))
}

/// FT.DROPINDEX index [DD]. Returns the query that deletes the keys, if they are to go.
pub(super) fn deletion(cx: &Exec<'_>, args: Args<'_>) -> Outcome<Option<Query>> {
    if args.len() > 3 || args.try_get(2).is_some_and(|option| !option.eq_ignore_ascii_case(b"dd")) {
        return Err(CommandError::Syntax);
    }
    if cx.session.stream.is_some() {
        return Ok(None);
    }
    let index = index_of(cx, args, 1)?;
    let deletes = args.len() == 3;
    permit(cx, args, index.definition.prefixes(), deletes).map(|()| deletes.then(|| deletion_of(&index)))
}

fn deletion_of(index: &Defined) -> Query {
    let ask = Ask { index: index.id, task: Task::Delete, until_ms: u64::MAX };
    Query { ask, definition: Arc::clone(&index.definition), told: Vec::new() }
}

/// Whether the user has the rights to this index. Since the check, another one may have taken its name.
fn may_drop(visit: &Visit<'_>, args: Args<'_>, index: &Defined) -> bool {
    denial(visit.config, visit.session, args, index.definition.prefixes(), args.len() == 3).is_none()
}

fn drop_here(visit: &mut Visit<'_>, args: Args<'_>, gathered: &mut Gathered) {
    if visit.logs {
        let found = visit.facts.node.definitions.catalog().find(args.get(1)).cloned();
        gathered.query = match found {
            Some(index) if !may_drop(visit, args, &index) => Some(Err(CommandError::unknown_index())),
            Some(index) => {
                visit.facts.node.definitions.change(|catalog| catalog.remove(index.definition.name()));
                Some(Ok(deletion_of(&index)))
            }
            None if is_stream(visit) => None,
            None => Some(Err(CommandError::unknown_index())),
        };
        let name = match &gathered.query {
            Some(Ok(query)) => Some(query.definition.name()),
            Some(Err(_)) => None,
            None => Some(args.get(1)),
        };
        visit.effects.dirty += u64::from(name.is_some());
        name.into_iter().for_each(|name| visit.effects.log(&[b"FT.DROPINDEX", name]));
    }
    if let (Some(Ok(query)), 3) = (&mut gathered.query, args.len()) {
        let Visit { facts, keyspace, effects, now, .. } = visit;
        query.run_at_once(&mut facts.indexes, keyspace, now.unix_ms(), &mut |key| {
            effects.dirty += 1;
            effects.log(&[b"UNLINK", key]);
        });
        visit.logs = true;
    }
    follow(visit);
}
