//! VSIM: the elements of a set that are most like a vector.

use super::{Item, VectorSet};
use crate::filter::Filter;
use crate::graph::{Measure, Near};
use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// The distances that one unit of FILTER-EF pays for: about the new neighbours of a node that is expanded.
const DISTANCES_PER_EFFORT: usize = 16;

/// The most distances of a search in the graph.
const DISTANCES_MAX: usize = 1_000_000;

/// Returns how many matches a search with a filter has to pass. The last ones that it meets are the least certain, so it takes some
/// more than the `count` of results, and more with a greater `ef`.
fn matches_to_pass(count: usize, ef: usize) -> usize {
    ef.min(count + (count / 4).max(ef / 20))
}

/// The options of a search.
pub struct Query<'a> {
    /// The most results.
    pub count: usize,
    /// The candidates that the search keeps. It keeps at least `count`.
    pub ef: usize,
    /// Results have a score of at least one minus this.
    pub epsilon: Option<f64>,
    /// What the attributes of a result must satisfy.
    pub filter: Option<&'a Filter<'a>>,
    /// About how many nodes a search with a filter may visit.
    pub filter_effort: usize,
    /// Whether every element is compared.
    pub is_exact: bool,
}

/// An element, and how much it is like a vector.
#[derive(Clone, Copy)]
pub struct Similar<'a> {
    /// The element.
    pub item: Item<'a>,
    /// 1 for the same direction, and 0 for the opposite one.
    pub score: f64,
}

impl<'a> Similar<'a> {
    pub(super) fn new(set: &'a VectorSet, at: u32, distance: f32) -> Similar<'a> {
        Similar { item: Item { set, at }, score: 1.0 - f64::from(distance) / 2.0 }
    }
}

impl VectorSet {
    /// Returns the elements that are most like finite values, the best first. The values have the dimensions of the input, or
    /// those of the stored vectors.
    pub fn similar_to_values(&self, values: &[f32], query: &Query<'_>) -> Vec<Similar<'_>> {
        self.similar(&self.row_of(values), query)
    }

    /// Returns the elements that are most like an element of this set.
    pub fn similar_to(&self, item: Item<'_>, query: &Query<'_>) -> Vec<Similar<'_>> {
        self.similar(self.graph.row(item.at), query)
    }

    fn similar(&self, row: &[u8], query: &Query<'_>) -> Vec<Similar<'_>> {
        let mut stack = Vec::new();
        let mut passes = |at: u32| match query.filter {
            Some(filter) => {
                self.members[at].attributes.as_ref().is_some_and(|json| filter.holds(json, &mut stack))
            }
            None => true,
        };
        let ef = query.ef.max(query.count);
        // The first unit of effort goes to the node at which the search begins.
        let effort = query.filter.map_or(usize::MAX, |_| query.filter_effort.saturating_sub(1));
        let most = effort.saturating_mul(DISTANCES_PER_EFFORT).min(DISTANCES_MAX);
        // A search would visit all of a small set.
        let is_exact = query.is_exact || self.len() <= ef.saturating_mul(4).min(most);
        let mut found = match query.filter {
            _ if is_exact => Vec::new(),
            Some(_) => self.graph.search_filtered(
                row,
                ef,
                matches_to_pass(query.count, ef),
                &mut { most },
                &mut passes,
            ),
            None => self.graph.search(row, ef, &mut { most }, |_| true),
        };
        if is_exact || (found.len() < query.count && self.len() <= most) {
            found = self.scan(row, query.count, passes);
        }
        found.sort_unstable_by_key(|near| (Near::new(near.distance(), 0), Reverse(near.at())));
        let is_near =
            |near: &&Near| query.epsilon.is_none_or(|most| f64::from(near.distance()) / 2.0 <= most);
        let found = found.iter().take(query.count).take_while(is_near);
        found.map(|near| Similar::new(self, near.at(), near.distance())).collect()
    }

    fn scan(&self, row: &[u8], count: usize, mut passes: impl FnMut(u32) -> bool) -> Vec<Near> {
        let mut best = BinaryHeap::<Near>::new();
        for at in (0..self.len() as u32).rev() {
            let distance = self.graph.measure.measure(row, self.graph.row(at));
            if (best.len() < count || best.peek().is_some_and(|worst| distance < worst.distance()))
                && passes(at)
            {
                best.push(Near::new(distance, at));
                if best.len() > count {
                    best.pop();
                }
            }
        }
        best.into_vec()
    }
}
