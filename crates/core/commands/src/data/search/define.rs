//! FT.CREATE, FT.ALTER, FT.SYNUPDATE, FT.DROPINDEX and the aliases.
//!
//! 1. Each is a tour that closes all cores. The visit that logs changes the catalog, and every visit follows it.
//! 2. A snapshot reads the catalog a moment after its cut, so the stream behind it may repeat what it has. So in a stream these
//!    commands state a result, whatever is there: FT.CREATE replaces, and what is missing is not missed. FT.ALTER is logged as
//!    FT.CREATE.
//! 3. FT.DROPINDEX DD first has the cores delete the keys in steps. The tour deletes those that have come meanwhile.
//! 4. In a cluster, the change of a client is noted for the ledger, and its reply waits until the other nodes have it.

use super::{Outcome, denial, family, index_of, permit, unknown_index};
use crate::framework::table::EveryCore;
use crate::framework::{Exec, Gathered, Visit};
use cluster::{ClusterState, RoutingMap};
use resp::{Args, Reply};
use search::{Definition, Family};
use slot::SlotSet;
use state::error::CommandError;
use state::searches::{Catalog, Defined, Query, Room, Step, Task, Told, check_alone, has_all_slots};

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
pub(super) const SYNONYMS: EveryCore = tour(
    |cx, args| check_index(cx, args, 1),
    |visit, args, gathered| change(visit, args, gathered, add_synonyms),
);
pub(super) const ALIAS: EveryCore =
    tour(check_alias, |visit, args, gathered| change(visit, args, gathered, alias));
pub(super) const UNALIAS: EveryCore =
    tour(check_unalias, |visit, args, gathered| change(visit, args, gathered, unalias));
pub(super) const DROP: EveryCore = tour(|cx, args| deletion(cx, args).map(drop), drop_here);

/// A change of the catalog, which returns the command that is logged.
type Change = fn(&Visit<'_>, &mut Catalog, Args<'_>) -> Outcome<Vec<Vec<u8>>>;

fn change(visit: &mut Visit<'_>, args: Args<'_>, gathered: &mut Gathered, change: Change) {
    if visit.logs {
        match visit.facts.node.definitions.change(shared(visit), |catalog| change(visit, catalog, args)) {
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

fn finish(cx: &mut Exec<'_>, _: Args<'_>, gathered: Gathered, reply: &mut Reply) -> Outcome {
    if let Some(Told::Failed(error)) = gathered.query.transpose()?.and_then(|mut query| query.told.pop()) {
        return Err(error);
    }
    confirm(cx, reply)
}

/// Answers a command that may have changed definitions (rule 4).
pub(crate) fn confirm(cx: &mut Exec<'_>, reply: &mut Reply) -> Outcome {
    if cx.config.cluster_enabled() && cx.session.stream.is_none() {
        cx.facts.has_changed_definitions = true;
        cx.session.awaited_definitions = cx.facts.node.definitions.version();
    }
    reply.ok();
    Ok(())
}

/// Drops all indexes with the database 0, as Redis does. In a cluster that needs the flush of all slots: the only shard logs each
/// removal for its replicas, and one of several tells the ledger of its flush.
pub(crate) fn drop_all(visit: &mut Visit<'_>) {
    let definitions = &visit.facts.node.definitions;
    let catalog = definitions.catalog();
    match shared(visit) {
        _ if !visit.logs || catalog.indexes().len() == 0 => {}
        None if visit.config.cluster_enabled() => {}
        None => definitions.change(None, Catalog::clear),
        Some(routing) if routing.mine == SlotSet::full() => {
            definitions.change(Some(routing), Catalog::clear);
            catalog
                .indexes()
                .for_each(|index| visit.effects.log(&[b"FT.DROPINDEX", index.definition.name()]));
        }
        Some(routing) => definitions.note_flush(routing),
    }
    follow(visit);
}

/// Returns the map of the cluster that has to get this change.
fn shared<'a>(visit: &'a Visit<'_>) -> Option<&'a RoutingMap> {
    visit.facts.routing.as_deref().filter(|_| !is_stream(visit))
}

/// Refuses a client's change while the cluster is down: it might override a later one.
fn check_cluster(cx: &Exec<'_>) -> Outcome {
    let is_down = cx.facts.routing.as_ref().is_some_and(|routing| routing.state != ClusterState::Ok);
    (!is_down || cx.session.stream.is_some()).then_some(()).ok_or(CommandError::ClusterDown)
}

fn is_stream(visit: &Visit<'_>) -> bool {
    visit.session.stream.is_some()
}

/// Returns the family whose defaults a definition has. A stream means the same on every node.
fn family_of_sender(visit: &Visit<'_>) -> Family {
    if is_stream(visit) { Family::Redis } else { family(visit.config) }
}

fn as_sent(args: Args<'_>) -> Vec<Vec<u8>> {
    args.iter().map(<[u8]>::to_vec).collect()
}

/// Checks the rights of a client to the index that an argument names.
fn check_index(cx: &Exec<'_>, args: Args<'_>, at: usize) -> Outcome {
    check_cluster(cx)?;
    cx.session.stream.as_ref().map_or_else(|| index_of(cx, args, at).map(drop), |_| Ok(()))
}

/// `FT.CREATE index [options] SCHEMA field ...`
fn check_create(cx: &Exec<'_>, args: Args<'_>) -> Outcome {
    check_cluster(cx)?;
    match cx.session.db {
        0 => permit(cx, args, Definition::parse(args.from(1).iter())?.prefixes(), false),
        _ => Err(CommandError::index_outside_of_first_database()),
    }
}

fn create(visit: &Visit<'_>, catalog: &mut Catalog, args: Args<'_>) -> Outcome<Vec<Vec<u8>>> {
    let definition = Definition::parse_for(family_of_sender(visit), args.from(1).iter())?;
    match catalog.find(definition.name()) {
        _ if is_stream(visit) => {}
        Some(_) => return Err(CommandError::index_exists(family(visit.config), definition.name())),
        None if catalog.indexes().len() >= MOST => return Err(CommandError::too_many_indexes()),
        None => {}
    }
    // A file does not tell which keys were there before the index, and FT.ALTER indexes all.
    let is_known = visit.facts.replication.loading || catalog.named(definition.name()).is_some();
    let scans = is_known || !definition.skips_initial_scan();
    let sent = as_sent(args);
    let logged = if definition.is_spelled_by(&sent[1..]) { sent } else { creation_of(&definition) };
    catalog.put(definition, scans);
    Ok(logged)
}

fn creation_of(definition: &Definition) -> Vec<Vec<u8>> {
    [vec![b"FT.CREATE".to_vec()], definition.arguments()].concat()
}

/// `FT.SYNUPDATE index group [SKIPINITIALSCAN] term [term ...]`
fn add_synonyms(visit: &Visit<'_>, catalog: &mut Catalog, args: Args<'_>) -> Outcome<Vec<Vec<u8>>> {
    let mut logged = as_sent(args);
    match catalog.find(args.get(1)) {
        Some(index) => {
            let definition = index.definition.with_synonyms(args.from(1).iter())?;
            // A replica may know the alias as that of a later index (rule 2).
            logged[1] = definition.name().to_vec();
            catalog.put(definition, true);
        }
        None if is_stream(visit) => {}
        None => return Err(unknown_index(visit.config, args.get(1))),
    }
    Ok(logged)
}

/// `FT.ALTER index [SKIPINITIALSCAN] SCHEMA ADD field ...`
fn alter(visit: &Visit<'_>, catalog: &mut Catalog, args: Args<'_>) -> Outcome<Vec<Vec<u8>>> {
    let index = catalog.find(args.get(1)).ok_or_else(|| unknown_index(visit.config, args.get(1)))?;
    let definition = index.definition.altered(family_of_sender(visit), args.from(1).iter())?;
    let logged = creation_of(&definition);
    catalog.put(definition, true);
    Ok(logged)
}

/// FT.ALIASADD and FT.ALIASUPDATE alias index. An alias that exists belongs to the users of its index.
fn check_alias(cx: &Exec<'_>, args: Args<'_>) -> Outcome {
    if cx.facts.node.definitions.catalog().aliases().contains_key(args.get(1)) {
        check_index(cx, args, 1)?;
    }
    check_index(cx, args, 2)
}

fn alias(visit: &Visit<'_>, catalog: &mut Catalog, args: Args<'_>) -> Outcome<Vec<Vec<u8>>> {
    let (alias, name) = (args.get(1), args.get(2));
    let (exists, is_known) = (catalog.named(name).is_some(), catalog.aliases().contains_key(alias));
    match () {
        () if is_stream(visit) => {}
        () if !exists => return Err(unknown_index(visit.config, name)),
        () if catalog.named(alias).is_some()
            || is_known && args.get(0).eq_ignore_ascii_case(b"ft.aliasadd") =>
        {
            return Err(CommandError::alias_exists());
        }
        () if alias.len() > MOST || !is_known && catalog.aliases().len() >= MOST => {
            return Err(CommandError::too_many_indexes());
        }
        () => {}
    }
    catalog.set_alias(alias, exists.then_some(name));
    Ok(as_sent(args))
}

/// FT.ALIASDEL alias
fn check_unalias(cx: &Exec<'_>, args: Args<'_>) -> Outcome {
    check_index(cx, args, 1).map_err(|error| {
        if error == unknown_index(cx.config, args.get(1)) { CommandError::unknown_alias() } else { error }
    })
}

fn unalias(visit: &Visit<'_>, catalog: &mut Catalog, args: Args<'_>) -> Outcome<Vec<Vec<u8>>> {
    if !catalog.aliases().contains_key(args.get(1)) && !is_stream(visit) {
        return Err(CommandError::unknown_alias());
    }
    catalog.set_alias(args.get(1), None);
    Ok(as_sent(args))
}

/// `FT.DROPINDEX index [DD]`. Returns the query that deletes the keys, if they are to go.
pub(super) fn deletion(cx: &Exec<'_>, args: Args<'_>) -> Outcome<Option<Query>> {
    if args.len() > 3 || args.try_get(2).is_some_and(|option| !option.eq_ignore_ascii_case(b"dd")) {
        return Err(CommandError::Syntax);
    }
    if cx.session.stream.is_some() {
        return Ok(None);
    }
    check_cluster(cx)?;
    let index = index_of(cx, args, 1)?;
    let deletes = args.len() == 3;
    if deletes && (cx.session.in_exec || cx.session.in_script) {
        check_alone(cx.facts, cx.session, cx.config)?;
    }
    permit(cx, args, index.definition.prefixes(), deletes)?;
    Ok(deletes.then(|| deletion_of(&index).of_all_shards(cx.facts.routing.as_deref())))
}

fn deletion_of(index: &Defined) -> Query {
    Query::new(index, Task::Delete, u64::MAX)
}

/// Whether the user has the rights to this index. Since the check, another one may have taken its name.
fn may_drop(visit: &Visit<'_>, args: Args<'_>, index: &Defined) -> bool {
    denial(visit.config, visit.session, args, index.definition.prefixes(), args.len() == 3).is_none()
}

fn drop_here(visit: &mut Visit<'_>, args: Args<'_>, gathered: &mut Gathered) {
    if visit.logs {
        let found = visit.facts.node.definitions.catalog().find(args.get(1)).cloned();
        gathered.query = match found {
            Some(index) if !may_drop(visit, args, &index) => {
                Some(Err(unknown_index(visit.config, args.get(1))))
            }
            Some(index) => {
                visit
                    .facts
                    .node
                    .definitions
                    .change(shared(visit), |catalog| catalog.remove(index.definition.name()));
                Some(Ok(deletion_of(&index)))
            }
            None if is_stream(visit) => None,
            None => Some(Err(unknown_index(visit.config, args.get(1)))),
        };
        let name = match &gathered.query {
            Some(Ok(query)) => query.index.as_ref().map(|index| index.definition.name()),
            Some(Err(_)) => None,
            None => Some(args.get(1)),
        };
        visit.effects.dirty += u64::from(name.is_some());
        name.into_iter().for_each(|name| visit.effects.log(&[b"FT.DROPINDEX", name]));
    }
    let deletes = args.len() == 3 && has_all_slots(visit.facts.routing.as_deref());
    if let (Some(Ok(query)), true) = (&mut gathered.query, deletes) {
        let Visit { facts, keyspace, effects, now, .. } = visit;
        // The definition is gone, so the keys have to go, too. The index is freed right afterwards.
        facts.indexes.set_room(Room::default(), false);
        let deleted = &mut |key: &[u8]| {
            effects.dirty += 1;
            effects.log(&[b"UNLINK", key]);
        };
        let (indexes, budget) = (&mut facts.indexes, &facts.node.budget);
        query.run_at_once(
            Step { indexes, keyspace, routing: None, budget, now_ms: now.unix_ms(), deleted },
            &|| 0,
        );
        visit.logs = true;
    }
    follow(visit);
}
