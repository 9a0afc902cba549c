//! The order of a quicklist's nodes: a tree that counts them and their elements.
//!
//! ```text
//!     root    | branch | branch |        each with the sums of what is below
//!     block      | branch | branch | branch |
//!     block         | node | node | node | ..     all nodes at the same depth
//! ```
//!
//! Nodes are identified by their ordinal: the number of nodes before them. Finding the node of an element's index,
//! reaching a node, and inserting or removing one touch one block of at most [`FANOUT`] entries on each level. A list
//! of ten million small elements has 22,000 nodes and three levels.
//!
//! 1. Every branch has the number of nodes and elements below it, and the bytes that these and the blocks have
//!    allocated, and the savings of compressed nodes. A node changes only within [`Tree::alter`] or [`Tree::update_end`].
//!    No block is empty, except that of an empty tree's root.
//! 2. A block that has grown beyond [`FANOUT`] is split: in the middle, but at the ends of the list unevenly, so that
//!    blocks that are only pushed to are full. A block that shrinks to a quarter is joined to its neighbour if both fit
//!    into one.
//! 3. A tree is cut in two along one path ([`Tree::split_off`]), whatever the size of the parts.

use super::End;
use super::node::Node;
use crate::repack::Repacking;
use crate::stored::{Recoding, Storage};
use compression::{Compressor, Effort, Savings};

/// The greatest number of entries in a block: 1.3 KB, within which an insertion moves entries. A block has one entry
/// more until it is split, and with that one the allocation has an even size.
const FANOUT: usize = 31;
const ROOM: usize = FANOUT + 1;
/// A block with at most so many entries is joined to a neighbour if possible.
const SMALL: usize = FANOUT / 4;
/// The reason why a block has a first and a last entry (invariant 1).
const NOT_EMPTY: &str = "no block is empty";

/// The nodes of a quicklist in order.
#[derive(Debug)]
pub(super) struct Tree {
    root: Branch,
}

/// A part of the tree, with its sums.
#[derive(Debug)]
struct Branch {
    nodes: usize,
    elements: usize,
    heap: usize,
    savings: Savings,
    block: Block,
}

#[derive(Debug)]
enum Block {
    Nodes(Vec<Node>),
    Branches(Vec<Branch>),
}

impl Block {
    /// Moves the blocks that lie in sparse pages.
    fn repack(&mut self, repacking: &mut Repacking) {
        match self {
            Block::Nodes(nodes) => {
                repacking.block(nodes);
                repacking.each(nodes, Node::repack);
            }
            Block::Branches(branches) => {
                repacking.block(branches);
                repacking.each(branches, |branch, repacking| branch.block.repack(repacking));
            }
        }
    }
}

impl Tree {
    pub fn new() -> Tree {
        Tree { root: Branch::of(Block::Nodes(Vec::new())) }
    }

    pub fn nodes(&self) -> usize {
        self.root.nodes
    }

    pub fn elements(&self) -> usize {
        self.root.elements
    }

    pub fn heap(&self) -> usize {
        self.root.heap
    }

    /// Moves the blocks that lie in sparse pages.
    pub fn repack(&mut self, repacking: &mut Repacking) {
        self.root.block.repack(repacking)
    }

    /// Returns the node that has the element at an index, and the element's offset in it. There must be such an
    /// element.
    pub fn locate(&self, index: usize) -> (usize, usize) {
        assert!(index < self.elements(), "element {index} of {}", self.elements());
        let (mut block, mut ordinal, mut offset) = (&self.root.block, 0, index);
        while let Block::Branches(branches) = block {
            let mut at = 0;
            while offset >= branches[at].elements {
                offset -= branches[at].elements;
                ordinal += branches[at].nodes;
                at += 1;
            }
            block = &branches[at].block;
        }
        let Block::Nodes(nodes) = block else { unreachable!("branches were passed") };
        let mut at = 0;
        while offset >= nodes[at].count() {
            offset -= nodes[at].count();
            at += 1;
        }
        (ordinal + at, offset)
    }

    /// Returns the node with this ordinal, if there is one.
    pub fn get(&self, ordinal: usize) -> Option<&Node> {
        if ordinal >= self.nodes() {
            return None;
        }
        let (mut block, mut ordinal) = (&self.root.block, ordinal);
        loop {
            match block {
                Block::Branches(branches) => {
                    let at;
                    (at, ordinal) = child_of(branches, ordinal)?;
                    block = &branches[at].block;
                }
                Block::Nodes(nodes) => return nodes.get(ordinal),
            }
        }
    }

    pub fn savings(&self) -> Savings {
        self.root.savings
    }

    /// Changes a node, which must exist, as it is stored.
    pub fn alter<R>(&mut self, ordinal: usize, change: impl FnOnce(&mut Node) -> R) -> R {
        let node = self.root.node(At::Ordinal(ordinal));
        let (count, heap, savings) = (node.count(), node.heap(), node.savings());
        let result = change(node);
        let (more, saved) =
            ((node.count().wrapping_sub(count), node.heap().wrapping_sub(heap)), node.savings() - savings);
        self.root.add_down_to(At::Ordinal(ordinal), more, |branch| branch.savings = branch.savings + saved);
        result
    }

    /// Changes the elements of a node, which must exist. An inner node that was compressed is compressed again.
    pub fn update<R>(&mut self, ordinal: usize, change: impl FnOnce(&mut Node) -> R) -> R {
        let is_inner = ordinal > 0 && ordinal + 1 < self.nodes();
        self.alter(ordinal, |node| {
            let is_compressed = node.storage() == Storage::Compressed;
            node.open();
            let result = change(node);
            if is_compressed && is_inner {
                node.recode(&Recoding::new(0, false, Effort::Quick), &mut Compressor::default());
            }
            result
        })
    }

    /// Changes the elements of the outermost node on one side, which must exist. It goes down to the node and changes it, then goes
    /// the same way again to update the sums. In this way the differences stay in registers.
    #[inline(always)]
    pub fn update_end<R>(&mut self, end: End, change: impl FnOnce(&mut Node) -> R) -> R {
        let at = if end == End::Front { At::First } else { At::Last };
        let mut node = self.root.node(at);
        if node.storage() != Storage::Uncompressed {
            self.open_end(end);
            node = self.root.node(at);
        }
        let (count, heap) = (node.count(), node.heap());
        let result = change(node);
        let more = (node.count().wrapping_sub(count), node.heap().wrapping_sub(heap));
        self.root.add_down_to(at, more, |_| ());
        result
    }

    #[cold]
    fn open_end(&mut self, end: End) {
        self.alter(if end == End::Front { 0 } else { self.nodes() - 1 }, Node::open);
    }

    /// Inserts a node so that it has this ordinal.
    pub fn insert(&mut self, ordinal: usize, node: Node) {
        assert!(ordinal <= self.nodes(), "node {ordinal} of {}", self.nodes());
        if let Some(right) = self.root.insert(ordinal, node) {
            let left = std::mem::replace(&mut self.root, Branch::of(Block::Nodes(Vec::new())));
            let mut branches = Vec::with_capacity(ROOM);
            branches.extend([left, right]);
            self.root = Branch::of(Block::Branches(branches));
        }
    }

    /// Removes a node, which must exist, and returns it.
    pub fn remove(&mut self, ordinal: usize) -> Node {
        let node = self.root.remove(ordinal);
        self.lower();
        node
    }

    /// Removes the nodes from this ordinal on, and returns them as a tree.
    pub fn split_off(&mut self, ordinal: usize) -> Tree {
        if ordinal == 0 {
            return std::mem::replace(self, Tree::new());
        }
        if ordinal >= self.nodes() {
            return Tree::new();
        }
        let mut right = Tree { root: self.root.split_off(ordinal) };
        self.lower();
        right.lower();
        right
    }

    /// Returns all nodes in order.
    pub fn iter(&self) -> impl Iterator<Item = &Node> {
        (0..self.nodes()).map(|ordinal| self.get(ordinal).expect("as many as there are"))
    }

    /// Panics unless all sums are right, no block is empty or too large, and all nodes are intact and at one depth.
    pub fn check_invariants(&self) {
        self.root.check_invariants();
        assert!(!matches!(&self.root.block, Block::Branches(branches) if branches.len() < 2));
    }

    /// Removes levels that have only one branch.
    fn lower(&mut self) {
        while let Block::Branches(branches) = &mut self.root.block {
            if branches.len() > 1 {
                break;
            }
            self.root = branches.pop().expect("a branch");
        }
    }
}

impl Clone for Tree {
    fn clone(&self) -> Tree {
        let mut copy = Tree::new();
        for node in self.iter() {
            copy.insert(copy.nodes(), node.clone());
        }
        copy
    }
}

/// The node that is changed. The ends have variants of their own, so that this has two words, which stay in registers.
#[derive(Clone, Copy)]
enum At {
    Ordinal(usize),
    First,
    Last,
}

impl Branch {
    fn of(block: Block) -> Branch {
        let mut branch = Branch { nodes: 0, elements: 0, heap: 0, savings: Savings::default(), block };
        branch.recount();
        branch
    }

    /// Sums up the entries of the branch, which have their own sums.
    fn recount(&mut self) {
        (self.nodes, self.elements, self.heap, self.savings) = self.block.sums();
    }

    /// Checks the branch and all that is below it. Returns its depth.
    fn check_invariants(&self) -> usize {
        assert!(self.block.len() <= FANOUT);
        assert_eq!((self.nodes, self.elements, self.heap, self.savings), self.block.sums());
        match &self.block {
            Block::Nodes(nodes) => {
                assert!(nodes.capacity() <= ROOM);
                nodes.iter().for_each(Node::check_invariants);
                0
            }
            Block::Branches(branches) => {
                assert!(branches.capacity() <= ROOM && branches.iter().all(|branch| branch.block.len() > 0));
                let depth = branches[0].check_invariants();
                assert!(branches[1..].iter().all(|branch| branch.check_invariants() == depth));
                depth + 1
            }
        }
    }

    /// Returns a node below this branch. The node must exist.
    #[inline(always)]
    fn node(&mut self, mut at: At) -> &mut Node {
        let mut block = &mut self.block;
        loop {
            match block {
                Block::Nodes(nodes) => {
                    return match at {
                        At::Ordinal(ordinal) => &mut nodes[ordinal],
                        At::First => nodes.first_mut().expect(NOT_EMPTY),
                        At::Last => nodes.last_mut().expect(NOT_EMPTY),
                    };
                }
                Block::Branches(branches) => {
                    let branch;
                    (branch, at) = next_down(branches, at);
                    block = &mut branch.block;
                }
            }
        }
    }

    /// Adds these elements and bytes of heap to the sums of all branches on the way to a node. The numbers wrap if
    /// there are fewer than before. `also` sees each of these branches.
    #[inline(always)]
    fn add_down_to(&mut self, mut at: At, (elements, heap): (usize, usize), also: impl Fn(&mut Branch)) {
        let mut branch = self;
        loop {
            branch.elements = branch.elements.wrapping_add(elements);
            branch.heap = branch.heap.wrapping_add(heap);
            also(branch);
            let Block::Branches(branches) = &mut branch.block else { return };
            (branch, at) = next_down(branches, at);
        }
    }

    /// Inserts a node. If the block had to be split, returns the part behind.
    fn insert(&mut self, ordinal: usize, node: Node) -> Option<Branch> {
        let at = match &mut self.block {
            Block::Nodes(nodes) => {
                nodes.insert(ordinal, node);
                ordinal
            }
            Block::Branches(branches) => {
                // A node between two branches goes to the first one, and a node behind all branches to the last one.
                let (at, ordinal) = match child_of(branches, ordinal) {
                    Some((at, 0)) if at > 0 => (at - 1, branches[at - 1].nodes),
                    Some(found) => found,
                    None => (branches.len() - 1, branches[branches.len() - 1].nodes),
                };
                if let Some(right) = branches[at].insert(ordinal, node) {
                    branches.insert(at + 1, right);
                }
                at + 1
            }
        };
        let length = self.block.len();
        let right = (length > FANOUT).then(|| {
            // If the list grows at one end only, the blocks left behind stay full.
            let from = match at {
                0 | 1 => 2,
                last if last == length - 1 => FANOUT,
                _ => length / 2,
            };
            Branch::of(self.block.split_at(from))
        });
        self.recount();
        right
    }

    fn remove(&mut self, ordinal: usize) -> Node {
        let node = match &mut self.block {
            Block::Nodes(nodes) => nodes.remove(ordinal),
            Block::Branches(branches) => {
                let (at, ordinal) = child_of(branches, ordinal).expect("a node of the tree");
                let node = branches[at].remove(ordinal);
                match branches[at].block.len() {
                    0 => drop(branches.remove(at)),
                    1..=SMALL => join(branches, at),
                    _ => (),
                }
                node
            }
        };
        self.recount();
        node
    }

    /// Removes the nodes from this ordinal on, and returns them as a branch. There must be some, but not all.
    fn split_off(&mut self, ordinal: usize) -> Branch {
        let right = match &mut self.block {
            Block::Nodes(_) => self.block.split_at(ordinal),
            Block::Branches(branches) => {
                let (at, inner) = child_of(branches, ordinal).expect("a node of the tree");
                let part = (inner > 0).then(|| branches[at].split_off(inner));
                let mut right = split_at(branches, at + usize::from(inner > 0));
                part.into_iter().for_each(|part| right.insert(0, part));
                Block::Branches(right)
            }
        };
        self.recount();
        Branch::of(right)
    }
}

impl Block {
    fn len(&self) -> usize {
        match self {
            Block::Nodes(nodes) => nodes.len(),
            Block::Branches(branches) => branches.len(),
        }
    }

    /// Returns the nodes, the elements, the bytes of heap and the savings of the block's entries.
    fn sums(&self) -> (usize, usize, usize, Savings) {
        match self {
            Block::Nodes(nodes) => nodes.iter().fold(
                (nodes.len(), 0, nodes.capacity() * size_of::<Node>(), Savings::default()),
                |(count, elements, heap, savings), node| {
                    (count, elements + node.count(), heap + node.heap(), savings + node.savings())
                },
            ),
            Block::Branches(branches) => branches.iter().fold(
                (0, 0, branches.capacity() * size_of::<Branch>(), Savings::default()),
                |(nodes, elements, heap, savings), branch| {
                    (
                        nodes + branch.nodes,
                        elements + branch.elements,
                        heap + branch.heap,
                        savings + branch.savings,
                    )
                },
            ),
        }
    }

    fn split_at(&mut self, from: usize) -> Block {
        match self {
            Block::Nodes(nodes) => Block::Nodes(split_at(nodes, from)),
            Block::Branches(branches) => Block::Branches(split_at(branches, from)),
        }
    }
}

/// Returns the branch on the way to a node, and the node's place in it.
#[inline]
fn next_down(branches: &mut [Branch], at: At) -> (&mut Branch, At) {
    match at {
        At::Ordinal(ordinal) => {
            let (child, ordinal) = child_of(branches, ordinal).expect("a node of the tree");
            (&mut branches[child], At::Ordinal(ordinal))
        }
        At::First => (branches.first_mut().expect(NOT_EMPTY), at),
        At::Last => (branches.last_mut().expect(NOT_EMPTY), at),
    }
}

/// Returns the number of the branch with the node of this ordinal, and the node's ordinal in the branch.
fn child_of(branches: &[Branch], ordinal: usize) -> Option<(usize, usize)> {
    let mut ordinal = ordinal;
    for (at, branch) in branches.iter().enumerate() {
        if ordinal < branch.nodes {
            return Some((at, ordinal));
        }
        ordinal -= branch.nodes;
    }
    None
}

/// Joins a small block to a neighbour, if there is room.
fn join(branches: &mut Vec<Branch>, at: usize) {
    let fits = |left: usize| {
        left + 1 < branches.len()
            && branches[left].block.len() + branches[left + 1].block.len() <= FANOUT * 3 / 4
    };
    let left = match at.checked_sub(1) {
        Some(before) if fits(before) => before,
        _ if fits(at) => at,
        _ => return,
    };
    let right = branches.remove(left + 1);
    match (&mut branches[left].block, right.block) {
        (Block::Nodes(nodes), Block::Nodes(more)) => extend(nodes, more),
        (Block::Branches(branches), Block::Branches(more)) => extend(branches, more),
        _ => unreachable!("neighbours stand at the same depth"),
    }
    branches[left].recount();
}

/// Adds entries, and makes room for as many as a block can get.
fn extend<T>(entries: &mut Vec<T>, more: Vec<T>) {
    entries.reserve_exact(ROOM - entries.len());
    entries.extend(more);
}

/// Removes the entries from an index on and returns them, with room for as many as a block can get.
fn split_at<T>(entries: &mut Vec<T>, from: usize) -> Vec<T> {
    let mut right = Vec::with_capacity(ROOM);
    right.extend(entries.drain(from..));
    right
}
