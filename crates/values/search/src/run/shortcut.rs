//! Finds the few documents that can be in the result without a look at every match.
//!
//! If many documents match, the first by key or by a number are met soon when the index is read in that order, and the bitmap has
//! the count. The nearest are found in the graph. Each attempt has a bound, and the walk over all matches remains if it fails.

use super::Chosen;
use super::candidates::Found;
use super::matcher::Matcher;
use crate::index::{Entry, distance_cost};
use crate::pipeline::Stage;
use crate::query::Nearest;
use crate::request::Origin;
use crate::value::{Value, number_of_rank};
use roaring::RoaringBitmap;
use vectors::Hit;

/// So many entries can be tested against a bitmap in the time that the walk takes for one match.
const ENTRIES_FOR_A_MATCH: usize = 4;
/// The distances that a graph takes for each candidate of its search, about.
const DISTANCES_FOR_A_CANDIDATE: usize = 24;
/// One of many graphs is searched for so many candidates at least.
const FEWEST_CANDIDATES: usize = 3;
/// A search of a graph cannot pause. With more distances than this it is given up.
const GRAPH_DISTANCES_MAX: usize = 40_000;

pub fn choose(found: &mut Found, matcher: &Matcher<'_>, budget: usize) -> Option<Chosen> {
    let (numbers, total) = match &matcher.request.query.nearest {
        Some(nearest) => (in_graph(found, matcher, nearest)?, None),
        None => (in_order(found, matcher, budget)?, Some(found.numbers.len())),
    };
    Some(Chosen { numbers, total, version: matcher.index.table.version() })
}

/// Returns whether all documents are shown, and as they were when the run began.
fn is_current(matcher: &Matcher<'_>) -> bool {
    let table = &matcher.index.table;
    table.version() == matcher.began_at && table.hidden() == 0 && matcher.shows_all
}

/// Returns whether a row that is sorted by this number cannot be in the result. `rank` is a buffer.
fn is_beyond_bound(matcher: &Matcher<'_>, number: f64, descending: bool, rank: &mut Vec<u8>) -> bool {
    matcher.bound.is_some() && {
        rank.clear();
        Value::Number(number).rank(descending, rank);
        matcher.is_beyond_bound(rank)
    }
}

/// Each of many graphs has only a few of the nearest documents, so it is searched for fewer candidates than a single one. If all
/// that it gives are within the bound, it may have more, and is searched in full.
fn in_graph(found: &Found, matcher: &Matcher<'_>, nearest: &Nearest) -> Option<RoaringBitmap> {
    let (ef, mut rank) = (nearest.ef?.max(nearest.k), Vec::new());
    let mut within_bound = |k: usize, ef: usize| -> Option<RoaringBitmap> {
        let hits = search_graph(found, matcher, nearest, k, ef)?.into_iter();
        Some(
            hits.take_while(|hit| !is_beyond_bound(matcher, hit.distance, false, &mut rank))
                .map(|hit| hit.number)
                .collect(),
        )
    };
    let fewer = FEWEST_CANDIDATES.max(ef.div_ceil(matcher.indexes.isqrt()));
    if matcher.bound.is_some() && fewer < ef {
        let k = nearest.k.min(fewer);
        let numbers = within_bound(k, fewer)?;
        if numbers.len() < k as u64 {
            return Some(numbers);
        }
    }
    within_bound(nearest.k, ef)
}

/// Returns the nearest `k` of `ef` candidates, unless a walk over all matches costs less.
fn search_graph(
    found: &Found,
    matcher: &Matcher<'_>,
    nearest: &Nearest,
    k: usize,
    ef: usize,
) -> Option<Vec<Hit>> {
    let probe = &matcher.request.query.probes[nearest.probe];
    let (store, matches) = (matcher.index.store(probe.field), found.numbers.len() as usize);
    // The fewer documents pass the filter, the more of the graph is searched to find enough of them.
    let expected = ef.saturating_mul(DISTANCES_FOR_A_CANDIDATE).saturating_mul(store.rows()) / matches.max(1);
    let most = matches.min(GRAPH_DISTANCES_MAX);
    if expected + store.waiting() >= most {
        return None;
    }
    // A look at a document misses the cache, and costs about as much as its distance.
    let is_sure = found.is_exact
        && is_current(matcher)
        && matcher.index.table.due_ranges(matcher.now_ms).next().is_none();
    let is_accepted =
        |number| matcher.accept(number, found.is_exact).is_some_and(|it| it.has_not_lost(probe.field));
    let passes = |number| found.numbers.contains(number) && (is_sure || is_accepted(number));
    matcher.spend((expected + store.waiting()) * distance_cost(store));
    store.nearest(&probe.vector, k, ef, most, passes).filter(|hits| hits.len() == k)
}

fn in_order(found: &mut Found, matcher: &Matcher<'_>, budget: usize) -> Option<RoaringBitmap> {
    let (request, table) = (matcher.request, &matcher.index.table);
    let (plan, matches) = (&request.plan, found.numbers.len() as usize);
    let filters = request.stages[..plan.by_row].iter().any(|stage| matches!(stage, Stage::Filter(_)));
    // With a bound, the first match mostly ends the search.
    let wanted = if matcher.bound.is_some() { 1 } else { matcher.keep };
    if !found.is_exact || !is_current(matcher) || filters || request.normalizes() || wanted >= matches {
        return None;
    }
    let most = matches.min(budget).saturating_mul(ENTRIES_FOR_A_MATCH);
    if wanted.saturating_mul(table.shown()) / matches > most {
        return None;
    }
    drop_expired(found, matcher, budget)?;
    let matches = &found.numbers;
    match plan.order[..] {
        _ if matcher.keep == 0 => Some(RoaringBitmap::new()),
        [] => {
            let is_beyond =
                |number| table.get(number).is_some_and(|it| matcher.is_beyond_bound(it.record().key()));
            let mut first = RoaringBitmap::new();
            let is_new =
                |number| table.get(number).is_some_and(|it| Some(it.record().key()) != matcher.after);
            let entries = table.by_key_from(matcher.after).skip_while(|entry| !is_new(entry.number));
            for entry in entries.take(most).filter(|entry| matches.contains(entry.number)) {
                if is_beyond(entry.number) {
                    return Some(first);
                }
                first.insert(entry.number);
                if first.len() == matcher.keep as u64 {
                    return Some(first);
                }
            }
            None
        }
        [key] => {
            let Origin::Number(field) = request.origins[key.column] else { return None };
            if request.stages[..plan.by_row]
                .iter()
                .any(|stage| matches!(stage, Stage::Apply(_, at) if *at == key.column))
            {
                return None;
            }
            // A document with several numbers is sorted by its first.
            let counts = |entry: Entry| {
                let first = || table.get(entry.number)?.record().section(field)?.ranks().next();
                matches.contains(entry.number) && first() == Some(entry.rank)
            };
            let mut rank = Vec::new();
            let is_beyond = |entry: Entry| {
                is_beyond_bound(matcher, number_of_rank(entry.rank), key.descending, &mut rank)
            };
            let entries = matcher.index.ranks(field).iter();
            match key.descending {
                true => first_with_ties(entries.rev().take(most), matcher.keep, counts, is_beyond),
                false => first_with_ties(entries.take(most), matcher.keep, counts, is_beyond),
            }
        }
        _ => None,
    }
}

/// Returns the first `keep` documents that count, and all that have the same rank as the last, since their keys decide.
/// Returns fewer if an entry `is_beyond` the bound.
fn first_with_ties(
    entries: impl Iterator<Item = Entry>,
    keep: usize,
    counts: impl Fn(Entry) -> bool,
    mut is_beyond: impl FnMut(Entry) -> bool,
) -> Option<RoaringBitmap> {
    let (mut first, mut last_rank) = (Vec::new(), 0);
    for entry in entries {
        if first.len() >= keep && entry.rank != last_rank || is_beyond(entry) {
            first.sort_unstable();
            return Some(first.into_iter().collect());
        }
        if counts(entry) {
            first.push(entry.number);
            last_rank = entry.rank;
        }
    }
    None
}

/// Takes the documents whose keys have expired from the candidates. Returns `None` if that is not all that has happened.
fn drop_expired(found: &mut Found, matcher: &Matcher<'_>, budget: usize) -> Option<()> {
    let table = &matcher.index.table;
    let end = matcher.work.get() + budget / 2;
    for range in table.due_ranges(matcher.now_ms) {
        let due: Vec<_> =
            found.numbers.range(range).filter(|&number| table.is_due(number, matcher.now_ms)).collect();
        matcher.spend(4);
        for number in due {
            if matcher.note_expired(&mut matcher.subject(number)?).is_some() {
                return None;
            }
            found.numbers.remove(number);
        }
        if matcher.work.get() > end {
            return None;
        }
    }
    Some(())
}
