//! The vectors of one field of a search index, by document number.
//!
//! ```text
//!     insert --> list --step--> graph --remove--> dead node --step--> gone        An exact store has only the list.
//! ```
//!
//! 1. A vector can be found as soon as it is inserted, since queries scan the list. Searches pass through a dead node, and never
//!    return it. So only steps change the graph, and an insertion or a removal costs no distance.
//! 2. An insertion into a list of [`Store::WAITING_MAX`] vectors leaves a debt, which steps pay. The owner bounds the list by
//!    holding writers back while the store [is behind](Store::is_behind).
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
use std::collections::{BTreeSet, BinaryHeap};

/// The most distances for linking one vector, whatever EF_CONSTRUCTION says.
const LINK_BUDGET: usize = 50_000;
/// The distances that it takes to remove a node and to link its neighbours, about; and as much time as it takes without linking.
const UNLINKING: usize = 512;
const CUTTING: usize = 32;
/// The links that writers may owe before they have to wait.
const OWED_MAX: usize = 16;
/// Stands for the number of a dead node.
const DEAD: u32 = u32::MAX;
/// The bytes of an entry in the set of dead nodes.
const DEAD_BYTES: usize = 10;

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
    /// The positions of the dead nodes.
    dead: BTreeSet<u32>,
    /// The links that writers owe (rule 2).
    owed: usize,
    /// EF_CONSTRUCTION, or `None` in an exact store.
    ef: Option<usize>,
    levels: Random,
}

impl Store {
    /// So many vectors may wait to be linked without a debt. Each query scans them.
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
            dead: BTreeSet::new(),
            owed: 0,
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
        self.rows() - self.dead.len()
    }

    /// Returns how many vectors a search may meet, with the dead nodes.
    pub fn rows(&self) -> usize {
        self.listed.len() + self.linked.len()
    }

    /// Returns whether there is no vector.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the bytes on the heap, in constant time.
    pub fn memory(&self) -> usize {
        let numbers = self.places.memory() + self.listed.memory() + self.linked.memory();
        numbers + self.list.memory() + self.graph.memory() + self.dead.len() * DEAD_BYTES
    }

    /// Returns about how much of [`Store::memory`] belongs to dead nodes.
    pub fn memory_to_be_freed(&self) -> usize {
        match self.dead.len() {
            0 => 0,
            dead => ((self.graph.memory() + self.linked.memory()) / self.linked.len() + DEAD_BYTES) * dead,
        }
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
        let mut filter = |number| number != DEAD && filter(number);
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

    /// Returns the numbers of the vectors within `radius`, in any order. The graph is searched for `ef` candidates, and again for
    /// more until half of them lie beyond the radius, which counts as greater by the part `epsilon` for that. Each distance takes one
    /// from `budget`. Returns `None` if that is not enough: the caller then compares every vector.
    pub fn within(
        &self,
        query: &Vector,
        radius: f64,
        epsilon: f64,
        mut ef: usize,
        budget: &mut usize,
    ) -> Option<Vec<u32>> {
        *budget = budget.checked_sub(self.listed.len())?;
        let reach = radius * (1.0 + epsilon);
        let candidates = loop {
            let found = self.graph.search(&query.row, ef, budget, |_| true);
            if *budget == 0 {
                return None;
            }
            // The graph rounds distances, and must not lose a vector at the edge by that.
            let near = found.partition_point(|near| near.distance() <= reach as f32);
            if found.len() < ef || near <= ef / 2 {
                break found.into_iter().take(near);
            }
            ef = near * if near == ef { 4 } else { 3 };
        };
        let linked = candidates.map(|near| (self.linked[near.at()], self.graph.row(near.at())));
        let waiting = (0..self.listed.len() as u32).map(|at| (self.listed[at], self.list.row(at)));
        let is_within =
            |&(number, row): &(u32, &[u8])| number != DEAD && self.space.between(&query.row, row) <= radius;
        Some(linked.chain(waiting).filter(is_within).map(|(number, _)| number).collect())
    }

    /// Gives the number a vector, in place of the one that it has. An equal vector keeps its place in the graph.
    pub fn insert(&mut self, number: u32, vector: &Vector) {
        if self.holds(number, vector) {
            return;
        }
        self.remove(number);
        if self.waiting() >= Store::WAITING_MAX {
            // The second link shortens a list that a build has left, also under constant writes.
            self.owed = (self.owed + 2).min(self.waiting() + 1 - Store::WAITING_MAX);
        }
        self.places.set(number, Place::Listed(self.listed.len() as u32));
        self.list.push_row(&vector.row);
        self.listed.push(number);
    }

    /// Removes the vector of a number, and returns whether there was one.
    pub fn remove(&mut self, number: u32) -> bool {
        match self.places.take(number) {
            None => return false,
            Some(Place::Listed(at)) => {
                self.list.swap_remove_row(at);
                self.listed.swap_remove(at);
                if (at as usize) < self.listed.len() {
                    self.places.set(self.listed[at], Place::Listed(at));
                }
                self.owed = self.owed.min(self.listed.len().saturating_sub(Store::WAITING_MAX));
            }
            Some(Place::Linked(at)) => {
                self.linked[at] = DEAD;
                self.dead.insert(at);
            }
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

    /// Returns whether writers have to wait for steps (rule 2).
    pub fn is_behind(&self) -> bool {
        self.owed > OWED_MAX
    }

    /// Cancels the debt: the waiting vectors are those of a build, or cannot be linked at present.
    pub fn forgive(&mut self) {
        self.owed = 0;
    }

    /// Returns whether [`Store::sweep`] has something to do.
    pub fn has_dead(&self) -> bool {
        !self.dead.is_empty()
    }

    /// Returns whether [`Store::step`] has something to do.
    pub fn has_work(&self) -> bool {
        self.waiting() > 0 || self.has_dead()
    }

    /// Removes dead nodes for about `budget` distances, and at least one. Returns how many it has computed.
    pub fn sweep(&mut self, budget: usize) -> usize {
        let mut spent = 0;
        while spent < budget.max(1) {
            let is_deserted = self.is_deserted();
            let Some(at) = self.dead.pop_last() else { break };
            if is_deserted {
                self.graph.cut(at);
            }
            self.graph.swap_remove(at);
            self.linked.swap_remove(at);
            // The node that has moved lay behind the last dead one, so it is alive.
            if (at as usize) < self.linked.len() {
                self.places.set(self.linked[at], Place::Linked(at));
            }
            spent += if is_deserted { CUTTING } else { UNLINKING };
        }
        spent
    }

    /// Returns whether the graph has nodes, and all are dead. It falls apart while they go, so it takes no new one.
    fn is_deserted(&self) -> bool {
        self.has_dead() && self.dead.len() == self.linked.len()
    }

    /// Removes dead nodes, and then links waiting vectors, until `budget` distances are computed. One link takes a few thousand.
    /// A debt does not wait for the last dead node. Returns how many distances it has computed.
    pub fn step(&mut self, budget: usize) -> usize {
        let swept = self.sweep(budget);
        let Some(ef) = self.ef.filter(|_| !self.has_dead() || self.owed > 0 && !self.is_deserted()) else {
            return swept;
        };
        let mut spent = 0;
        while self.listed.len() > 0 && spent < budget.saturating_sub(swept).max(1) {
            let last = self.listed.len() as u32 - 1;
            let (level, mut left) = (self.graph.level_for(self.levels.next()), LINK_BUDGET);
            let at = self.graph.insert(self.list.row(last), level, ef, &mut left);
            self.list.swap_remove_row(last);
            let number = self.listed.swap_remove(last);
            self.linked.push(number);
            self.places.set(number, Place::Linked(at));
            self.owed = self.owed.saturating_sub(1);
            spent += LINK_BUDGET - left + 1;
        }
        swept + spent
    }

    /// Frees about `steps` pieces of 4 KB. Returns whether nothing is left. Once this was called, the store may only be asked for
    /// its memory, dismantled further, or dropped.
    pub fn dismantle(&mut self, steps: usize) -> bool {
        let steps = steps.min(1 << 32);
        (0..steps.max(1) * 64).map_while(|_| self.dead.pop_last()).for_each(drop);
        self.dead.is_empty()
            && self.graph.dismantle(steps)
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
