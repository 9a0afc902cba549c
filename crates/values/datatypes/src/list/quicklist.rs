//! The large form of a list: listpacks of a few KB each, in a counted tree.
//!
//! ```text
//!     tree --> node --> node --> node ..        node: a listpack up to the limit, or one huge element
//! ```
//!
//! Pushing, popping, finding an index and changing one place work on one node and one path of the tree, so they take
//! some microseconds even in the largest list. Walking borrows the elements.
//!
//! The same rules as in Redis's `quicklist.c` decide to which node an element goes, when a full node is split, and
//! when neighbours are joined: the payload of DUMP shows the nodes, and `list.rs` asks whether there is only one.
//!
//! 1. No node is empty.
//! 2. Only an insertion into a full node joins neighbours; removals leave small nodes.
//! 3. A replacement stays in its node and may make it larger than the limit, up to [`MOST_REPLACED`]. Beyond that, the
//!    new element gets a node of its own.

use super::node::Node;
use super::tree::Tree;
use super::{End, Limits, equal_places};
use crate::footprint::{SPARE_PART, allocated};
use crate::listpack::{Item, Listpack, Pos};
use crate::repack::Repacking;
use crate::stored::{NodeBytes, Nodes, Recoding, Storage};
use compression::{Compressor, Savings};

/// The bytes to which replacements may let a node grow: twice the highest limit. Each change of a node moves its bytes.
const MOST_REPLACED: usize = 128 << 10;

/// The contents of a node, for code that writes them out.
#[derive(Clone, Copy, Debug)]
pub enum NodeRef<'a> {
    /// The node is a listpack with elements.
    Packed(Listpack<'a>),
    /// The node is one element.
    Unpacked(&'a [u8]),
}

/// A node to be read.
#[derive(Clone, Debug)]
pub struct Contents<'a> {
    pub(super) bytes: NodeBytes<'a>,
    pub(super) is_unpacked: bool,
}

impl Contents<'_> {
    /// Returns the listpack, or the single element.
    #[inline]
    pub fn get(&self) -> NodeRef<'_> {
        match self.is_unpacked {
            true => NodeRef::Unpacked(&self.bytes),
            false => NodeRef::Packed(Listpack::new(&self.bytes)),
        }
    }

    /// Returns the place of an element.
    pub(super) fn place(&self, offset: usize) -> Pos {
        match self.get() {
            NodeRef::Unpacked(_) => Pos::FIRST,
            NodeRef::Packed(listpack) => listpack.at(offset as isize).expect("an element of this node"),
        }
    }

    /// Returns the place next to one, unless that is the outermost of the node on this side.
    pub(super) fn next(&self, pos: Pos, toward: End) -> Option<Pos> {
        match (self.get(), toward) {
            (NodeRef::Unpacked(_), _) => None,
            (NodeRef::Packed(listpack), End::Back) => listpack.next(pos),
            (NodeRef::Packed(listpack), End::Front) => listpack.prev(pos),
        }
    }

    /// Returns the place of the first element that equals `value`.
    fn find(&self, value: &[u8]) -> Option<Pos> {
        match self.get() {
            NodeRef::Unpacked(element) => (element == value).then_some(Pos::FIRST),
            NodeRef::Packed(listpack) => listpack.find(value, Pos::FIRST, 1),
        }
    }
}

/// A list of many elements.
#[derive(Clone, Debug)]
pub struct Quicklist {
    tree: Tree,
}

impl Default for Quicklist {
    fn default() -> Quicklist {
        Quicklist::new()
    }
}

impl Quicklist {
    /// Makes a list without elements.
    pub fn new() -> Quicklist {
        Quicklist { tree: Tree::new() }
    }

    /// Returns the number of elements.
    #[inline]
    pub fn len(&self) -> usize {
        self.tree.elements()
    }

    /// Returns whether there are no elements.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the bytes of heap that the list takes, itself included.
    pub fn memory(&self) -> usize {
        allocated(size_of::<Quicklist>()) + self.tree.heap()
    }

    /// Returns the number of nodes.
    pub fn node_count(&self) -> usize {
        self.tree.nodes()
    }

    /// Returns the nodes from the one with this number to the last.
    pub fn nodes_from(&self, first: usize) -> impl Iterator<Item = Contents<'_>> {
        (first..self.node_count()).map(|ordinal| self.node(ordinal).contents())
    }

    /// Returns the bytes of all nodes, without compression.
    pub fn node_bytes(&self) -> usize {
        self.tree.iter().map(Node::len).sum()
    }

    /// Returns the number of the node that has the element at an index, and the element's offset in it. There must be such an
    /// element.
    pub(super) fn locate(&self, index: usize) -> (usize, usize) {
        self.tree.locate(index)
    }

    /// Adds a node of these elements at the end, unless the listpack is empty.
    pub fn push_packed_node(&mut self, listpack: Vec<u8>) {
        if let Some(node) = Node::packed(listpack) {
            self.tree.insert(self.tree.nodes(), node);
        }
    }

    /// Adds an unpacked node with this element at the end.
    pub fn push_unpacked_node(&mut self, element: Vec<u8>) {
        self.tree.insert(self.tree.nodes(), Node::unpacked(element));
    }

    /// Adds an element at an end.
    #[inline]
    pub fn push(&mut self, value: &[u8], at: End, limits: &Limits) {
        let spare = self.tree.heap() / SPARE_PART;
        let pushed = self.tree.nodes() > 0
            && self.tree.update_end(at, |node| {
                let allowed = node.allows(value, limits);
                if allowed {
                    node.push(value, at, spare);
                } else {
                    node.seal();
                }
                allowed
            });
        if !pushed {
            let ordinal = if at == End::Back { self.tree.nodes() } else { 0 };
            self.tree.insert(ordinal, Node::of(value, limits));
        }
    }

    /// Removes the outermost element and returns what `read` makes of it. Returns `None` if there are no elements.
    pub fn pop<R>(&mut self, from: End, read: impl FnOnce(Item<'_>) -> R) -> Option<R> {
        if self.is_empty() {
            return None;
        }
        let spare = self.tree.heap() / SPARE_PART;
        let (result, was_last) = self.tree.update_end(from, |node| {
            let result = read(node.end(from));
            let is_last = node.count() == 1;
            if !is_last {
                node.pop(from, spare);
            }
            (result, is_last)
        });
        if was_last {
            self.tree.remove(if from == End::Back { self.tree.nodes() - 1 } else { 0 });
        }
        Some(result)
    }

    /// Replaces the element at an index. Returns false if there is no such index.
    pub fn replace(&mut self, index: usize, value: &[u8], limits: &Limits) -> bool {
        if index >= self.len() {
            return false;
        }
        let (ordinal, offset) = self.tree.locate(index);
        let (is_unpacked, pos) =
            (self.node(ordinal).is_unpacked(), self.node(ordinal).contents().place(offset));
        if is_unpacked {
            self.insert(ordinal, pos, value, End::Back, limits);
            self.tree.remove(ordinal);
        } else if limits.is_unpacked(value) || self.node(ordinal).len() + value.len() > MOST_REPLACED {
            if let Some(next) = self.node(ordinal).contents().next(pos, End::Back) {
                self.split(ordinal, next);
            }
            self.tree.insert(ordinal + 1, Node::of(value, limits));
            self.remove_from_node(ordinal, offset, 1);
        } else {
            self.tree.update(ordinal, |node| node.replace(pos, value));
        }
        true
    }

    /// Inserts an element next to the first one that equals `pivot`: behind it if `toward` is the back, else before
    /// it. Returns false if there is no such element.
    pub fn insert_at(&mut self, pivot: &[u8], value: &[u8], toward: End, limits: &Limits) -> bool {
        let found = self
            .tree
            .iter()
            .enumerate()
            .find_map(|(ordinal, node)| Some((ordinal, node.contents().find(pivot)?)));
        let Some((ordinal, pos)) = found else { return false };
        self.insert(ordinal, pos, value, toward, limits);
        true
    }

    /// Removes `count` elements, or as many as there are, from an index on.
    pub fn remove_range(&mut self, from: usize, count: usize) {
        if from >= self.len() {
            return;
        }
        let (mut ordinal, mut offset) = self.tree.locate(from);
        let mut left = count.min(self.len() - from);
        while left > 0 {
            let here = (self.node(ordinal).count() - offset).min(left);
            if !self.remove_from_node(ordinal, offset, here) {
                ordinal += 1;
            }
            offset = 0;
            left -= here;
        }
    }

    /// Removes the elements from an index on, and returns them as a list. This takes some microseconds, however many
    /// elements they are.
    pub fn split_off(&mut self, index: usize) -> Quicklist {
        if index >= self.len() {
            return Quicklist::new();
        }
        let (ordinal, offset) = self.tree.locate(index);
        if offset == 0 {
            return Quicklist { tree: self.tree.split_off(ordinal) };
        }
        // The index lies within a node, so the node is not an unpacked one.
        let part = self.tree.update(ordinal, |node| node.split_off(node.contents().place(offset)));
        let mut tree = self.tree.split_off(ordinal + 1);
        tree.insert(0, part);
        Quicklist { tree }
    }

    /// Removes the first `most` elements that equal `value` on the way towards an end. Returns how many they were.
    pub fn remove_equal(&mut self, value: &[u8], toward: End, most: usize) -> usize {
        let (mut removed, mut places) = (0, Vec::new());
        let mut next = if toward == End::Back { Some(0) } else { self.tree.nodes().checked_sub(1) };
        while let Some(ordinal) = next.filter(|_| removed < most) {
            let Some(node) = self.tree.get(ordinal) else { break };
            places.clear();
            match node.contents().get() {
                NodeRef::Unpacked(element) if element == value => places.push(Pos::FIRST),
                NodeRef::Unpacked(_) => (),
                NodeRef::Packed(listpack) => {
                    equal_places(listpack, value, toward, most - removed, &mut places)
                }
            }
            removed += places.len();
            let is_gone = places.len() == node.count();
            if is_gone {
                self.tree.remove(ordinal);
            } else if !places.is_empty() {
                self.tree.update(ordinal, |node| node.remove_all(&places));
            }
            next = match toward {
                // The node is gone, so the next one has its number.
                End::Back if is_gone => Some(ordinal),
                toward => next_ordinal(ordinal, toward),
            };
        }
        removed
    }

    /// Takes the listpack of the only node out, if there is exactly one node and it is packed.
    pub(super) fn take_listpack(&mut self) -> Option<Vec<u8>> {
        let is_listpack = self.tree.nodes() == 1 && !self.node(0).is_unpacked();
        is_listpack.then(|| self.tree.remove(0).into_listpack())
    }

    /// Returns the bytes of the only node, if there is exactly one node and it is packed.
    pub(super) fn only_listpack(&self) -> Option<usize> {
        let is_listpack = self.tree.nodes() == 1 && !self.node(0).is_unpacked();
        is_listpack.then(|| self.node(0).len())
    }

    /// Moves the blocks that lie in sparse pages.
    pub fn repack(&mut self, repacking: &mut Repacking) {
        self.tree.repack(repacking)
    }

    /// Frees up to `steps` nodes. Returns whether nothing is left.
    pub fn dismantle(&mut self, steps: usize) -> bool {
        for _ in 0..steps {
            let Some(last) = self.tree.nodes().checked_sub(1) else { return true };
            self.tree.remove(last);
        }
        self.tree.nodes() == 0
    }

    /// Panics unless the tree and all its nodes are intact.
    pub fn check_invariants(&self) {
        self.tree.check_invariants();
    }

    fn node(&self, ordinal: usize) -> &Node {
        self.tree.get(ordinal).expect("a node of the list")
    }

    /// Returns whether this node exists and one more element may be added to it.
    fn allows(&self, ordinal: usize, value: &[u8], limits: &Limits) -> bool {
        self.tree.get(ordinal).is_some_and(|node| node.allows(value, limits))
    }

    /// Inserts an element next to the one at `pos` of a node.
    fn insert(&mut self, ordinal: usize, pos: Pos, value: &[u8], toward: End, limits: &Limits) {
        let node = self.node(ordinal);
        // These are the neighbour on the side of the new element, and the number of a new node between the two.
        let (neighbour, between) = match toward {
            End::Back => (Some(ordinal + 1), ordinal + 1),
            End::Front => (ordinal.checked_sub(1), ordinal),
        };
        if node.allows(value, limits) {
            self.tree.update(ordinal, |node| node.insert(pos, value, toward));
        } else if node.contents().next(pos, toward).is_none() {
            match neighbour {
                Some(neighbour) if self.allows(neighbour, value, limits) => {
                    self.tree.update(neighbour, |node| node.push(value, toward.opposite(), 0));
                }
                _ => self.tree.insert(between, Node::of(value, limits)),
            }
        } else {
            self.split_around(ordinal, pos, value, toward, limits);
        }
    }

    /// Splits a full node next to the element at `pos`, and inserts another element there.
    fn split_around(&mut self, ordinal: usize, pos: Pos, value: &[u8], toward: End, limits: &Limits) {
        let from = match toward {
            End::Front => pos,
            End::Back => self.node(ordinal).contents().next(pos, toward).expect("it is not the last"),
        };
        self.split(ordinal, from);
        if limits.is_unpacked(value) {
            self.tree.insert(ordinal + 1, Node::of(value, limits));
            return;
        }
        // The new element goes to the part without the pivot, even if that part is full already: joining starts from
        // the part with the pivot.
        let (pivot, other) = match toward {
            End::Back => (ordinal, ordinal + 1),
            End::Front => (ordinal + 1, ordinal),
        };
        self.tree.update(other, |node| node.push(value, toward.opposite(), 0));
        self.join_around(pivot, limits);
    }

    /// Moves the elements of a node from a place on to a new node behind it.
    fn split(&mut self, ordinal: usize, from: Pos) {
        let tail = self.tree.update(ordinal, |node| node.split_off(from));
        self.tree.insert(ordinal + 1, tail);
    }

    /// Joins small nodes: the two before `center`, the two behind it, and then `center` with its neighbours.
    fn join_around(&mut self, center: usize, limits: &Limits) {
        let mut center = center;
        if center >= 2 && self.join(center - 2, limits) {
            center -= 1;
        }
        self.join(center + 1, limits);
        if center >= 1 && self.join(center - 1, limits) {
            center -= 1;
        }
        self.join(center, limits);
    }

    /// Joins a node and the next one, if both exist and are small enough.
    fn join(&mut self, left: usize, limits: &Limits) -> bool {
        let (Some(node), Some(next)) = (self.tree.get(left), self.tree.get(left + 1)) else { return false };
        if !node.allows_merge(next, limits) {
            return false;
        }
        let next = self.tree.remove(left + 1);
        self.tree.update(left, |node| node.append(next));
        true
    }

    /// Removes elements of a node. Returns true if these were all, so that the node is gone.
    fn remove_from_node(&mut self, ordinal: usize, offset: usize, count: usize) -> bool {
        let is_gone = self.node(ordinal).count() == count;
        if is_gone {
            self.tree.remove(ordinal);
        } else {
            self.tree.update(ordinal, |node| node.remove_range(offset, count));
        }
        is_gone
    }
}

impl Nodes for Quicklist {
    fn savings(&self) -> Savings {
        self.tree.savings()
    }

    fn recode(&mut self, recoding: &mut Recoding, compressor: &mut Compressor, until_ns: u64) -> bool {
        let nodes = self.tree.nodes();
        for ordinal in recoding.next.1..nodes {
            if recoding.concerns(self.node(ordinal).storage(), ordinal, nodes, compressor) {
                self.tree.alter(ordinal, |node| node.recode(recoding, compressor));
            }
            if compressor.cost_ns >= until_ns {
                recoding.next.1 = ordinal + 1;
                return ordinal + 1 == nodes;
            }
        }
        true
    }

    fn compress_ends(&mut self, recoding: &Recoding, compressor: &mut Compressor, until_ns: u64) -> bool {
        let inner = recoding.kept..self.tree.nodes().saturating_sub(recoding.kept);
        for is_back in [true, false] {
            for step in 0..inner.len() {
                let ordinal = if is_back { inner.end - 1 - step } else { inner.start + step };
                if self.node(ordinal).storage() != Storage::Uncompressed {
                    break;
                }
                if compressor.cost_ns >= until_ns {
                    return false;
                }
                self.tree.alter(ordinal, |node| node.recode(recoding, compressor));
            }
        }
        true
    }
}

pub(super) fn next_ordinal(ordinal: usize, toward: End) -> Option<usize> {
    match toward {
        End::Back => Some(ordinal + 1),
        End::Front => ordinal.checked_sub(1),
    }
}
