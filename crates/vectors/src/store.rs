//! The vectors of one field of a search index, by document number.
//!
//! ```text
//!     insert --> list --step--> graph        An exact store has only the list.
//! ```
//!
//! 1. A vector can be found as soon as it is inserted, since queries scan the list.
//! 2. Beside a graph, the list has at most [`Store::WAITING_MAX`] vectors. An insertion into a full list links one at once.
//! 3. Budgets count distances. What one costs depends on [`Space::blob_len`].
//! 4. A distance is the same wherever the vector lies. Ties are broken by the number.

mod places;
#[cfg(test)]
pub(crate) mod tests;

use crate::graph::{Graph, Measure};
use crate::random::Random;
use crate::rows::Rows;
use crate::{Space, Vector};
use places::{Place, Places};
use std::cmp::Ordering;
use std::collections::BinaryHeap;

/// The most distances for linking one vector, whatever EF_CONSTRUCTION says.
const LINK_BUDGET: usize = 50_000;

/// The settings of a graph.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Hnsw {
    /// The links of a node in upper layers. Layer 0 has twice as many. Values below 2 and above 128 act like these.
    pub m: usize,
    /// The candidates for the links of a new node.
    pub ef_construction: usize,
    /// The levels of the nodes follow from this.
    pub seed: u64,
}

/// A document and its distance from a query. Hits are ordered by distance, and then by number.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Hit {
    /// The number of the document.
    pub number: u32,
    /// The distance, which is not NaN.
    pub distance: f64,
}

impl Eq for Hit {}

impl Ord for Hit {
    fn cmp(&self, other: &Hit) -> Ordering {
        self.distance.total_cmp(&other.distance).then(self.number.cmp(&other.number))
    }
}

impl PartialOrd for Hit {
    fn partial_cmp(&self, other: &Hit) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// The nearest `k` of the hits that it is offered.
#[derive(Debug)]
pub struct Best {
    k: usize,
    hits: BinaryHeap<Hit>,
}

impl Best {
    /// Begins without hits, and reserves no memory.
    pub fn new(k: usize) -> Best {
        Best { k, hits: BinaryHeap::new() }
    }

    /// Keeps the hit if it is among the best.
    pub fn offer(&mut self, hit: Hit) {
        if self.hits.len() < self.k {
            self.hits.push(hit);
        } else if let Some(mut worst) = self.hits.peek_mut().filter(|worst| hit < **worst) {
            *worst = hit;
        }
    }

    /// Returns the hits, the nearest first.
    pub fn into_sorted(self) -> Vec<Hit> {
        self.hits.into_sorted_vec()
    }
}

/// Vectors by document number. Numbers should be dense: the highest one costs a byte for every 32 below it.
pub struct Store {
    space: Space,
    places: Places,
    list: Rows<u8>,
    listed: Rows<u32>,
    /// The graph, which stays empty in an exact store.
    graph: Graph<Space>,
    linked: Rows<u32>,
    /// EF_CONSTRUCTION, or `None` in an exact store.
    ef: Option<usize>,
    levels: Random,
}

impl Store {
    /// The most vectors that wait to be linked. Each query scans them.
    pub const WAITING_MAX: usize = 1024;

    /// Makes a store that compares a query with every vector.
    pub fn exact(space: Space) -> Store {
        Store { ef: None, ..Store::hnsw(space, Hnsw { m: 0, ef_construction: 0, seed: 0 }) }
    }

    /// Makes a store with a graph.
    pub fn hnsw(space: Space, settings: Hnsw) -> Store {
        Store {
            space,
            places: Places::default(),
            list: Rows::new(space.width()),
            listed: Rows::new(1),
            graph: Graph::new(space, settings.m),
            linked: Rows::new(1),
            ef: Some(settings.ef_construction),
            levels: Random(settings.seed),
        }
    }

    /// Returns the space, which makes the vectors for this store.
    pub fn space(&self) -> Space {
        self.space
    }

    /// Returns how many vectors there are.
    pub fn len(&self) -> usize {
        self.listed.len() + self.linked.len()
    }

    /// Returns whether there is no vector.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the bytes on the heap, in constant time.
    pub fn memory(&self) -> usize {
        let numbers = self.places.memory() + self.listed.memory() + self.linked.memory();
        numbers + self.list.memory() + self.graph.memory()
    }

    /// Returns whether the number has a vector.
    pub fn contains(&self, number: u32) -> bool {
        self.places.get(number).is_some()
    }

    /// Returns whether this is the vector that the number has.
    pub fn holds(&self, number: u32, vector: &Vector) -> bool {
        self.row(number) == Some(&vector.row)
    }

    /// Returns the distance of the query from the vector of a number.
    pub fn distance(&self, query: &Vector, number: u32) -> Option<f64> {
        Some(self.space.between(&query.row, self.row(number)?))
    }

    /// Looks at up to `budget` numbers from `from` on, in rising order, and hands those that pass the filter to `found`. Returns the
    /// number with which to go on, or `None` at the end. The store may change between two calls: no number comes twice.
    pub fn scan(
        &self,
        query: &Vector,
        from: u32,
        budget: usize,
        mut filter: impl FnMut(u32) -> bool,
        mut found: impl FnMut(Hit),
    ) -> Option<u32> {
        let mut number = from;
        for _ in 0..budget.max(1) {
            if let Some(row) = self.row(number).filter(|_| filter(number)) {
                found(Hit { number, distance: self.space.between(&query.row, row) });
            }
            number = self.places.after(number)?;
        }
        Some(number)
    }

    /// Returns the nearest `k` vectors that pass the filter, the nearest first. A graph is searched for `ef` candidates, and at
    /// least `k`. Returns `None` if that takes more than about `budget` distances: the caller then uses [`Store::scan`].
    pub fn nearest(
        &self,
        query: &Vector,
        k: usize,
        ef: usize,
        budget: usize,
        mut filter: impl FnMut(u32) -> bool,
    ) -> Option<Vec<Hit>> {
        let mut budget = budget.checked_sub(self.listed.len())?;
        let (mut best, ef) = (Best::new(k), ef.max(k));
        let mut offer =
            |number, row| best.offer(Hit { number, distance: self.space.between(&query.row, row) });
        if self.linked.len() <= ef.saturating_mul(4).min(budget) {
            // A search would visit all of so small a graph.
            let all = (0..self.linked.len() as u32).filter(|&at| filter(self.linked[at]));
            all.for_each(|at| offer(self.linked[at], self.graph.row(at)));
        } else {
            let found = self.graph.search(&query.row, ef, &mut budget, |at| filter(self.linked[at]));
            if budget == 0 {
                return None;
            }
            // Those that tie with the last one are offered too, since the graph has another order of ties.
            let last = found.get(k.saturating_sub(1)).map_or(f32::INFINITY, |near| near.distance());
            let near = found.iter().take_while(|near| near.distance() <= last);
            near.for_each(|near| offer(self.linked[near.at()], self.graph.row(near.at())));
        }
        let waiting = (0..self.listed.len() as u32).filter(|&at| filter(self.listed[at]));
        waiting.for_each(|at| offer(self.listed[at], self.list.row(at)));
        Some(best.into_sorted())
    }

    /// Gives the number a vector, in place of the one that it has. An equal vector keeps its place in the graph.
    pub fn insert(&mut self, number: u32, vector: &Vector) {
        if self.holds(number, vector) {
            return;
        }
        self.remove(number);
        if self.listed.len() >= Store::WAITING_MAX {
            self.step(1);
        }
        self.places.set(number, Place::Listed(self.listed.len() as u32));
        self.list.push_row(&vector.row);
        self.listed.push(number);
    }

    /// Removes the vector of a number, and returns whether there was one. In a graph this takes about `M * M` distances.
    pub fn remove(&mut self, number: u32) -> bool {
        let Some(place) = self.places.take(number) else { return false };
        let (numbers, at) = match place {
            Place::Listed(at) => {
                self.list.swap_remove_row(at);
                (&mut self.listed, at)
            }
            Place::Linked(at) => {
                self.graph.swap_remove(at);
                (&mut self.linked, at)
            }
        };
        numbers.swap_remove(at);
        if (at as usize) < numbers.len() {
            self.places.set(numbers[at], place);
        }
        true
    }

    /// Moves the vector of `from` to `to`, which loses its own. Returns false, and changes nothing, if `from` has none.
    pub fn renumber(&mut self, from: u32, to: u32) -> bool {
        if from != to && self.contains(from) {
            self.remove(to);
        }
        let Some(place) = self.places.take(from) else { return false };
        match place {
            Place::Listed(at) => self.listed[at] = to,
            Place::Linked(at) => self.linked[at] = to,
        }
        self.places.set(to, place);
        true
    }

    /// Returns how many vectors wait to be linked.
    pub fn waiting(&self) -> usize {
        self.ef.map_or(0, |_| self.listed.len())
    }

    /// Returns whether [`Store::step`] has something to do.
    pub fn has_work(&self) -> bool {
        self.waiting() > 0
    }

    /// Links waiting vectors until `budget` distances are computed, and at least one vector, which takes a few thousand.
    /// Returns how many it has computed.
    pub fn step(&mut self, budget: usize) -> usize {
        let mut spent = 0;
        while let Some(ef) = self.ef.filter(|_| self.has_work() && spent < budget.max(1)) {
            let last = self.listed.len() as u32 - 1;
            let (level, mut left) = (self.graph.level_for(self.levels.next()), LINK_BUDGET);
            let at = self.graph.insert(self.list.row(last), level, ef, &mut left);
            self.list.swap_remove_row(last);
            let number = self.listed.swap_remove(last);
            self.linked.push(number);
            self.places.set(number, Place::Linked(at));
            spent += LINK_BUDGET - left + 1;
        }
        spent
    }

    /// Frees about `steps` pieces of 4 KB. Returns whether nothing is left. Once this was called, the store may only be asked for
    /// its memory, dismantled further, or dropped.
    pub fn dismantle(&mut self, steps: usize) -> bool {
        let steps = steps.min(1 << 32);
        self.graph.dismantle(steps)
            && self.list.dismantle(steps)
            && self.listed.dismantle(steps)
            && self.linked.dismantle(steps)
            && self.places.dismantle(steps)
    }

    #[inline]
    fn row(&self, number: u32) -> Option<&[u8]> {
        Some(match self.places.get(number)? {
            Place::Listed(at) => self.list.row(at),
            Place::Linked(at) => self.graph.row(at),
        })
    }
}
