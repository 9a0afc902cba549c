//! A hierarchical navigable small world (HNSW, by Malkov and Yashunin) from which nodes can be removed.
//!
//! ```text
//!     layer 2    a ----------------- f         A search begins at a node of the top layer, walks
//!     layer 1    a ------- d ------- f         towards the query, and goes down. One node in M of
//!     layer 0    a - b - c - d - e - f - g     each layer is also in the layer above.
//! ```
//!
//! 1. Every link goes both ways. So a removal knows all nodes that point to the node, and leaves no tombstone.
//! 2. Nodes have the positions from 0 to `len`. A removal moves the last node into the hole, so memory shrinks.
//! 3. What an operation does follows from the rows, the levels and the links in their order, and from nothing else.
//!    So a graph that was saved and loaded goes on as the original does.
//!
//! Not here: names of nodes. An owner keeps them in an array with the same positions.

mod journal;
mod link;
mod search;

pub(crate) use journal::Change;
pub(crate) use search::Near;

use crate::rows::{Rows, copy_with_capacity};
use datatypes::repack::Repacking;
use std::collections::BTreeSet;

/// The highest level of a node.
pub(crate) const LEVEL_MAX: usize = 16;

/// A greater M acts like this one, since choosing links takes time by the square of M.
const M_MAX: usize = 128;

/// The distance between rows.
pub(crate) trait Measure {
    /// Returns the bytes of a row.
    fn width(&self) -> usize;

    /// Returns the distance, which is not NaN and does not depend on the order of the two.
    fn measure(&self, a: &[u8], b: &[u8]) -> f32;
}

/// The links of a node.
struct Node {
    base: Vec<u32>,
    upper: Box<[Vec<u32>]>,
}

impl Clone for Node {
    /// Keeps the capacities, which are counted.
    fn clone(&self) -> Node {
        Node {
            base: copy_with_capacity(&self.base),
            upper: self.upper.iter().map(copy_with_capacity).collect(),
        }
    }
}

impl Node {
    fn memory(&self) -> usize {
        let links = self.base.capacity() + self.upper.iter().map(Vec::capacity).sum::<usize>();
        // A node above layer 0 also has an entry in `Graph::raised`.
        links * size_of::<u32>() + size_of_val(&*self.upper) + if self.upper.is_empty() { 0 } else { 16 }
    }
}

#[derive(Clone)]
pub(crate) struct Graph<D> {
    pub measure: D,
    /// The most links that a node gets in an upper layer. In layer 0 it gets twice as many.
    m: usize,
    rows: Rows<u8>,
    nodes: Rows<Node>,
    /// The level and the position of each node above layer 0. Searches begin at the last.
    raised: BTreeSet<(u8, u32)>,
    /// The sum of [`Node::memory`].
    link_bytes: usize,
    /// The changes that were made, while the owner wants to be able to undo them.
    pub journal: Option<Vec<Change>>,
}

impl<D: Measure> Graph<D> {
    pub fn new(measure: D, m: usize) -> Graph<D> {
        let (rows, m) = (Rows::new(measure.width()), m.clamp(2, M_MAX));
        Graph { measure, m, rows, nodes: Rows::new(1), raised: BTreeSet::new(), link_bytes: 0, journal: None }
    }

    pub fn len(&self) -> usize {
        self.nodes.len()
    }

    pub fn memory(&self) -> usize {
        self.rows.memory() + self.nodes.memory() + self.link_bytes
    }

    #[inline(always)]
    pub fn row(&self, at: u32) -> &[u8] {
        self.rows.row(at)
    }

    /// Returns the highest layer that has the node.
    pub fn level(&self, at: u32) -> usize {
        self.nodes[at].upper.len()
    }

    #[inline(always)]
    pub fn links(&self, at: u32, layer: usize) -> &[u32] {
        match layer {
            0 => &self.nodes[at].base,
            _ => &self.nodes[at].upper[layer - 1],
        }
    }

    /// Returns the distance between two nodes.
    #[inline]
    pub fn between(&self, a: u32, b: u32) -> f32 {
        self.measure.measure(self.row(a), self.row(b))
    }

    /// Returns the node at which searches begin.
    pub fn entry(&self) -> Option<u32> {
        self.raised.last().map(|&(_, at)| at).or((self.len() > 0).then_some(0))
    }

    /// Returns the level for a new node, from random bits.
    pub fn level_for(&self, random: u64) -> usize {
        ((u64::MAX / random.max(1)).ilog(self.m.max(4) as u64) as usize).min(LEVEL_MAX)
    }

    /// Adds a node with these links for each of its layers. The caller sees to it that they go both ways.
    pub fn push(&mut self, row: &[u8], mut layers: Vec<Vec<u32>>) -> u32 {
        let at = self.len() as u32;
        let node = Node { base: layers.remove(0), upper: layers.into() };
        if !node.upper.is_empty() {
            self.raised.insert((node.upper.len() as u8, at));
        }
        self.link_bytes += node.memory();
        self.nodes.push(node);
        self.rows.push_row(row);
        self.note(|_| Change::Pushed);
        at
    }

    /// Removes a node and links its neighbours with each other. The last node gets its position.
    pub fn swap_remove(&mut self, at: u32) {
        for layer in 0..=self.level(at) {
            self.bypass(at, layer);
        }
        let last = self.len() as u32 - 1;
        self.raised.remove(&(self.level(at) as u8, at));
        if self.raised.remove(&(self.level(last) as u8, last)) {
            self.raised.insert((self.level(last) as u8, at));
        }
        for layer in 0..=self.level(last) {
            for index in 0..self.links(last, layer).len() {
                let links = self.links_mut(self.links(last, layer)[index], layer);
                *links.iter_mut().find(|link| **link == last).expect("links go both ways") = at;
            }
        }
        self.note(|graph| Change::Removed { at, level: graph.level(at), row: graph.row(at).to_vec() });
        self.link_bytes -= self.nodes.swap_remove(at).memory();
        self.rows.swap_remove_row(at);
    }

    /// Moves the blocks that lie in sparse pages.
    pub fn repack(&mut self, repacking: &mut Repacking) {
        repacking.parts(3, |part, repacking| match part {
            0 => {
                repacking.parts(self.len(), |at, repacking| repacking.block(&mut self.nodes[at as u32].base))
            }
            1 => self.rows.repack(repacking),
            _ => self.nodes.repack(repacking),
        });
    }

    /// Frees about `steps` pieces of 4 KB. Returns whether nothing is left. The graph can only be dropped afterwards.
    pub fn dismantle(&mut self, steps: usize) -> bool {
        for _ in 0..steps.max(1).saturating_mul(4) {
            let Some(node) = self.nodes.pop() else { return self.rows.dismantle(steps) };
            self.link_bytes -= node.memory();
            self.raised.pop_last();
        }
        false
    }

    /// Returns the links of a node. Only [`Graph::link`] may make them more, since it counts their memory.
    pub fn links_mut(&mut self, at: u32, layer: usize) -> &mut Vec<u32> {
        self.note(|graph| Change::Links { at, layer, old: graph.links(at, layer).to_vec() });
        match layer {
            0 => &mut self.nodes[at].base,
            _ => &mut self.nodes[at].upper[layer - 1],
        }
    }

    /// Returns how many links a node may get in this layer. A loaded node may have more.
    fn most_links(&self, layer: usize) -> usize {
        if layer == 0 { 2 * self.m } else { self.m }
    }

    fn has_room(&self, at: u32, layer: usize) -> bool {
        self.links(at, layer).len() < self.most_links(layer)
    }

    fn link(&mut self, a: u32, b: u32, layer: usize) {
        for (from, to) in [(a, b), (b, a)] {
            let links = self.links_mut(from, layer);
            let before = links.capacity();
            if links.len() == before {
                links.reserve_exact(8);
            }
            links.push(to);
            self.link_bytes += (links.capacity() - before) * size_of::<u32>();
        }
    }

    fn unlink(&mut self, a: u32, b: u32, layer: usize) {
        for (from, to) in [(a, b), (b, a)] {
            let links = self.links_mut(from, layer);
            links.remove(links.iter().position(|&link| link == to).expect("links go both ways"));
        }
    }
}
