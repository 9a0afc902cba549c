//! The candidates of VECTOR_RANGE, from a graph.
//!
//! A search of a graph cannot pause, so it has a bound. Without a graph, in a small one and beyond the bound, any document is a
//! candidate, and the walk compares each vector.

use super::candidates::Set;
use crate::definition::Kind;
use crate::index::{Index, distance_cost};
use crate::query::Probe;

/// A range is searched for so many candidates at least. A cache that misses its only hit asks a slow model.
const FEWEST_CANDIDATES: usize = 48;
/// The distances that a graph takes for each candidate of its search, about.
const DISTANCES_FOR_A_CANDIDATE: usize = 24;
/// The most distances of a search.
const DISTANCES_MAX: usize = 40_000;

/// A search that is expected to cost less than a comparison with each vector.
struct Search {
    ef: usize,
    epsilon: f64,
    /// The distances that it takes if few vectors are within the range, and the most that it may take.
    expected: usize,
    most: usize,
}

fn plan(probe: &Probe, index: &Index) -> Option<Search> {
    let Kind::Vector { graph: Some(graph), .. } = index.definition().fields[probe.field].kind else {
        return None;
    };
    let (store, ef) = (index.store(probe.field), graph.ef_runtime.max(FEWEST_CANDIDATES));
    let expected = ef.saturating_mul(DISTANCES_FOR_A_CANDIDATE).saturating_add(store.waiting());
    // The walk takes about twice as long for a vector as the graph.
    let most = (2 * store.len()).min(DISTANCES_MAX);
    (expected < most / 2).then_some(Search {
        ef,
        epsilon: probe.epsilon.unwrap_or(graph.epsilon),
        expected,
        most,
    })
}

/// Returns how many distances it takes to find the candidates, about.
pub fn distances(probe: &Probe, index: &Index) -> usize {
    plan(probe, index).map_or(0, |search| search.expected)
}

/// Returns the candidates, and adds their cost to `work`. They never count as exact, since the negation of a range must not have
/// a vector that the graph has missed.
pub fn candidates(probe: &Probe, radius: f64, index: &Index, work: &mut usize) -> Set {
    let Some(Search { ef, epsilon, most, .. }) = plan(probe, index) else { return Set::UNKNOWN };
    let (store, mut left) = (index.store(probe.field), most);
    let numbers = store.within(&probe.vector, radius, epsilon, ef, &mut left);
    *work += (most - left) * distance_cost(store);
    Set { numbers: numbers.map(|numbers| numbers.into_iter().collect()), is_exact: false }
}
