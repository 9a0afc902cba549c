//! The order of the elements of a large sorted set: a B+-tree with counts above the leaves.
//!
//! ```text
//!     inner node    child | separator | child | separator | child ...      and for each child its elements
//!     separator     score, bytes: above every element on its left, not above any on its right
//!     child         an inner node, or in the lowest inner nodes the number of a leaf (`leaves.rs`)
//! ```
//!
//! The rank of an element is the sum of the counts to the left of its path. So one descent finds an element by its rank,
//! and the rank of an element or of any boundary between elements. Every range is a range of ranks.
//!
//! 1. All leaves are at the same depth. No node is empty, except the root of an empty tree.
//! 2. An inner node has at most [`MOST_CHILDREN`], and one with less than a quarter of them is joined to a neighbour if both
//!    fit into one. So an operation changes one node on each level and its neighbours: nothing that grows with the set.
//! 3. A separator has only as much of a member as is needed to tell the two sides apart, and nothing if the scores differ.
//!    Because no node is empty, separators between elements of one score have that score. So a search by members alone works
//!    in a set of one score.
//! 4. Leaves are three quarters full on average. A full leaf first gives elements to a neighbour, and two full leaves become
//!    three. Two leaves become one when that is not too full, and three become two.
//! 5. Every function that changes a vector or a separator also updates `memory`. The leaves count their own.

use super::elements::{Elements, New};
use super::index::Address;
use super::leaf::{Leaf, ROOM, compare};
use super::leaves::LeafId;
use crate::repack::Repacking;
use std::ops::Range;

/// The greatest number of children of an inner node. With 60 elements in a leaf, three levels of inner nodes hold ten
/// million.
const MOST_CHILDREN: usize = 64;
const FEW_CHILDREN: usize = MOST_CHILDREN / 4;
/// A leaf takes elements from a full neighbour if it has so many free bytes.
const WORTH_MOVING: usize = ROOM / 5;
/// The bytes that a leaf may have when elements of removed leaves have come to it.
const JOINED: usize = ROOM * 15 / 16;
/// A leaf is fetched as a whole to read more elements than this.
const MANY: usize = 8;

pub(super) struct Tree {
    root: Inner,
    len: usize,
    memory: usize,
    elements: Elements,
}

#[derive(Clone)]
struct Inner {
    /// The separators. There is one fewer than there are children.
    scores: Vec<f64>,
    members: Vec<Box<[u8]>>,
    /// The number of elements below each child.
    counts: Vec<u64>,
    children: Children,
}

#[derive(Clone)]
enum Children {
    Leaves(Vec<LeafId>),
    Inners(Vec<Inner>),
}

/// A new right neighbour, and the separator between the two.
struct Sibling {
    score: f64,
    member: Box<[u8]>,
    node: Inner,
}

/// The elements that a removal looks for.
#[derive(Clone, Copy)]
enum Target<'a> {
    /// So many elements from a rank on, as far as they are in one leaf.
    Ranks(usize, usize),
    /// The element with this score and member, which is at this address.
    Element(f64, &'a [u8], Address),
}

/// The place of an element, from which its neighbours are found.
#[derive(Clone, Copy)]
pub(super) struct Cursor<'a> {
    elements: &'a Elements,
    /// The leaves of the lowest inner node, and which of them has the element.
    leaves: &'a [LeafId],
    at: usize,
    leaf: &'a Leaf,
    index: usize,
}

impl<'a> Cursor<'a> {
    /// Returns the element.
    #[inline]
    pub fn get(&self) -> (f64, &'a [u8]) {
        self.elements.get(self.leaf, self.index)
    }

    /// Fetches the whole leaf, if so many elements are wanted that this is worth it.
    fn prepare(&self, wanted: usize) {
        if wanted > MANY {
            self.leaf.touch();
        }
    }

    /// Goes to the next element. Returns whether it is below the same inner node. `wanted` tells how many elements are going to be
    /// read from there on.
    #[inline]
    pub fn advance(&mut self, wanted: usize) -> bool {
        self.index += 1;
        self.index < self.leaf.len() || self.enter(self.at + 1, wanted)
    }

    /// Goes to the element before this one, as [`Cursor::advance`] does.
    #[inline]
    pub fn go_back(&mut self, wanted: usize) -> bool {
        if self.index == 0 && !self.enter(self.at.wrapping_sub(1), wanted) {
            return false;
        }
        self.index = self.index.checked_sub(1).unwrap_or(self.leaf.len() - 1);
        true
    }

    /// Goes to the beginning of another leaf, if it is there.
    fn enter(&mut self, at: usize, wanted: usize) -> bool {
        let Some(&id) = self.leaves.get(at) else { return false };
        (self.at, self.leaf, self.index) = (at, self.elements.leaf(id), 0);
        self.prepare(wanted);
        true
    }
}

impl Tree {
    pub fn new(seed: u64) -> Tree {
        let root = Inner::new(Children::Leaves(Vec::new()));
        Tree { root, len: 0, memory: 0, elements: Elements::new(seed) }
    }

    /// Returns the elements without their order.
    #[inline]
    pub fn elements(&self) -> &Elements {
        &self.elements
    }

    #[inline]
    pub fn len(&self) -> usize {
        self.len
    }

    /// Returns the bytes of heap in use.
    pub fn memory(&self) -> usize {
        self.memory + self.elements.memory()
    }

    /// Adds an element, whose member must not be there.
    pub fn insert(&mut self, new: New) {
        self.len += 1;
        let sibling = self.root.insert(new, &mut self.elements, &mut self.memory);
        let Some(sibling) = sibling else { return };
        let left = std::mem::replace(&mut self.root, Inner::new(Children::Inners(Vec::new())));
        let counts = vec![left.len() as u64, sibling.node.len() as u64];
        self.root = Inner {
            scores: vec![sibling.score],
            members: vec![sibling.member],
            counts,
            children: Children::Inners(vec![left, sibling.node]),
        };
        self.memory += self.root.vectors();
    }

    /// Gives the element at an address another score.
    pub fn change_score(&mut self, address: Address, new: New) {
        if !self.elements.change_score(address, new.score, new.member) {
            self.remove(address, new.member);
            self.insert(new);
        }
    }

    /// Removes the element at an address, which has this member.
    pub fn remove(&mut self, address: Address, member: &[u8]) {
        let score = self.elements.at(address).0;
        self.remove_target(Target::Element(score, member, address), &mut |_, _| ());
    }

    /// Removes the elements of these ranks, and passes them to `each` in order.
    pub fn remove_ranks(&mut self, ranks: Range<usize>, mut each: impl FnMut(f64, &[u8])) {
        let mut rest = ranks.len();
        while rest > 0 {
            rest -= self.remove_target(Target::Ranks(ranks.start, rest), &mut each);
        }
    }

    fn remove_target(&mut self, target: Target, each: &mut dyn FnMut(f64, &[u8])) -> usize {
        let removed = self.root.remove(target, each, &mut self.elements, &mut self.memory);
        self.len -= removed;
        let root = &mut self.root;
        self.elements.fill_free(|(score, member), id| root.renumber(score, member, id));
        // If the root has one child, and that is an inner node, there is one level too many.
        while let Children::Inners(inners) = &mut self.root.children {
            if inners.len() > 1 {
                break;
            }
            let child = inners.pop();
            self.memory -= self.root.vectors();
            self.root = child.unwrap_or_else(|| Inner::new(Children::Leaves(Vec::new())));
        }
        removed
    }

    /// Returns how many elements are before a boundary. `before` is true for all elements up to it, and false behind it.
    pub fn rank(&self, before: impl Fn(f64, &[u8]) -> bool) -> usize {
        let (rank, id) = self.descend(&before);
        rank + id.map_or(0, |id| self.elements.partition_point(id, &before))
    }

    /// Returns the rank of the element at an address.
    pub fn rank_of(&self, address: Address) -> usize {
        let element = self.elements.at(address);
        // A separator that equals the element stands before it.
        let (rank, id) = self.descend(|score, member| compare((score, member), element).is_le());
        debug_assert_eq!(id, Some(address.leaf()));
        rank + self.elements.leaf(address.leaf()).index_of(address.place())
    }

    /// Returns the leaf in which a boundary lies, and how many elements are before that leaf.
    #[inline]
    fn descend(&self, before: impl Fn(f64, &[u8]) -> bool) -> (usize, Option<LeafId>) {
        let mut node = &self.root;
        let mut rank = 0;
        loop {
            let at = node.partition_point(&before);
            rank += node.counts[..at.min(node.counts.len())].iter().sum::<u64>() as usize;
            match &node.children {
                Children::Inners(inners) => node = &inners[at],
                Children::Leaves(leaves) => return (rank, leaves.get(at).copied()),
            }
        }
    }

    /// Returns the place of the element that has a rank. `wanted` tells how many elements are going to be read from there on.
    pub fn at_rank(&self, mut rank: usize, wanted: usize) -> Option<Cursor<'_>> {
        if rank >= self.len() {
            return None;
        }
        let mut node = &self.root;
        loop {
            let at = node.child_of_rank(&mut rank);
            match &node.children {
                Children::Inners(inners) => node = &inners[at],
                Children::Leaves(leaves) => {
                    let leaf = self.elements.leaf(leaves[at]);
                    let cursor = Cursor { elements: &self.elements, leaves, at, leaf, index: rank };
                    cursor.prepare(wanted);
                    return Some(cursor);
                }
            }
        }
    }

    /// Moves the blocks that lie in sparse pages.
    pub fn repack(&mut self, repacking: &mut Repacking) {
        self.elements.repack(repacking)
    }

    /// Frees about `steps` pieces of memory. Returns whether nothing is left. After the first call the tree can be used for
    /// nothing else.
    pub fn dismantle(&mut self, steps: usize) -> bool {
        self.len = 0;
        for _ in 0..steps.max(1) {
            if self.root.counts.is_empty() {
                self.memory -= self.root.vectors();
                self.root = Inner::new(Children::Leaves(Vec::new()));
                return self.elements.dismantle(steps);
            }
            self.root.drop_last(&mut self.memory);
        }
        false
    }

    /// Checks all invariants.
    pub fn check(&self) {
        let mut memory = 0;
        if self.len() > 0 {
            self.root.check(&self.elements, None, None, &mut memory);
        } else {
            memory = self.root.vectors();
        }
        assert_eq!(memory, self.memory, "rule 5");
        assert!(
            !matches!(&self.root.children, Children::Inners(inners) if inners.len() < 2),
            "a needless level"
        );
        assert_eq!(self.root.len(), self.len);
        self.elements.check(self.len);
    }
}

impl Clone for Tree {
    fn clone(&self) -> Tree {
        let root = self.root.clone();
        let memory = root.total_memory();
        Tree { root, len: self.len, memory, elements: self.elements.clone() }
    }
}

impl Inner {
    fn new(children: Children) -> Inner {
        Inner { scores: Vec::new(), members: Vec::new(), counts: Vec::new(), children }
    }

    fn len(&self) -> usize {
        self.counts.iter().sum::<u64>() as usize
    }

    /// Returns the bytes of the vectors, without those of separators and inner nodes below.
    fn vectors(&self) -> usize {
        let children = match &self.children {
            Children::Leaves(leaves) => leaves.capacity() * size_of::<LeafId>(),
            Children::Inners(inners) => inners.capacity() * size_of::<Inner>(),
        };
        (self.scores.capacity() + self.counts.capacity()) * 8
            + self.members.capacity() * size_of::<Box<[u8]>>()
            + children
    }

    fn total_memory(&self) -> usize {
        let separators: usize = self.members.iter().map(|member| member.len()).sum();
        let children: usize = match &self.children {
            Children::Leaves(_) => 0,
            Children::Inners(inners) => inners.iter().map(Inner::total_memory).sum(),
        };
        self.vectors() + separators + children
    }

    /// Returns the child in which a boundary lies.
    #[inline]
    fn partition_point(&self, before: impl Fn(f64, &[u8]) -> bool) -> usize {
        let (mut low, mut high) = (0, self.scores.len());
        while low < high {
            let middle = (low + high) / 2;
            if before(self.scores[middle], &self.members[middle]) {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        low
    }

    /// Returns the child to which an element belongs: the last one that does not have a separator above the
    /// element on its left.
    fn child_of(&self, score: f64, member: &[u8]) -> usize {
        self.partition_point(|other, bytes| compare((other, bytes), (score, member)).is_le())
    }

    /// Returns the child that has a rank. `rank` becomes the rank within the child.
    fn child_of_rank(&self, rank: &mut usize) -> usize {
        for (at, &count) in self.counts.iter().enumerate() {
            if *rank < count as usize {
                return at;
            }
            *rank -= count as usize;
        }
        unreachable!("a rank below the number of elements")
    }

    fn insert(&mut self, new: New, elements: &mut Elements, memory: &mut usize) -> Option<Sibling> {
        let mut at = self.child_of(new.score, new.member);
        match &mut self.children {
            Children::Leaves(leaves) => {
                if leaves.is_empty() {
                    self.add_leaf(0, elements, memory);
                } else if !elements.has_room(leaves[at], new.size()) {
                    at = self.make_room(at, new, elements, memory);
                }
                elements.insert(self.leaf(at), new);
                self.counts[at] += 1;
            }
            Children::Inners(inners) => {
                let sibling = inners[at].insert(new, elements, memory);
                let Some(Sibling { score, member, node }) = sibling else {
                    self.counts[at] += 1;
                    return None;
                };
                self.counts[at] = inners[at].len() as u64;
                let old = self.vectors();
                self.scores.insert(at, score);
                self.members.insert(at, member);
                self.counts.insert(at + 1, node.len() as u64);
                if let Children::Inners(inners) = &mut self.children {
                    inners.insert(at + 1, node);
                }
                *memory = *memory + self.vectors() - old;
            }
        }
        (self.counts.len() > MOST_CHILDREN).then(|| self.split(memory))
    }

    fn leaf(&self, at: usize) -> LeafId {
        match &self.children {
            Children::Leaves(leaves) => leaves[at],
            Children::Inners(_) => unreachable!("a node above leaves"),
        }
    }

    /// Adds an empty leaf as child `at`. The separator before it, or behind it if it is the first child, has no meaning yet.
    fn add_leaf(&mut self, at: usize, elements: &mut Elements, memory: &mut usize) {
        let old = self.vectors();
        if !self.counts.is_empty() {
            self.scores.insert(at.saturating_sub(1), 0.0);
            self.members.insert(at.saturating_sub(1), Box::default());
        }
        self.counts.insert(at, 0);
        if let Children::Leaves(leaves) = &mut self.children {
            leaves.insert(at, elements.add_leaf());
        }
        *memory = *memory + self.vectors() - old;
    }

    /// Makes room for an element that belongs to a full leaf. Returns the child to which it belongs then.
    fn make_room(&mut self, at: usize, new: New, elements: &mut Elements, memory: &mut usize) -> usize {
        let element = (new.score, new.member);
        let leaf = elements.leaf(self.leaf(at));
        let (first, last) = (elements.get(leaf, 0), elements.get(leaf, leaf.len() - 1));
        // Elements that come in order leave full leaves behind.
        if at + 1 == self.counts.len() && compare(last, element).is_lt() {
            let between = separator(last, element);
            self.add_leaf(at + 1, elements, memory);
            self.set_separator(at, between, memory);
            return at + 1;
        }
        if at == 0 && compare(element, first).is_lt() {
            let between = separator(element, first);
            self.add_leaf(0, elements, memory);
            self.set_separator(0, between, memory);
            return 0;
        }
        // A neighbour takes some elements. If elements are large, that may not be enough.
        let pairs = self.counts.len() - 1;
        let mut neighbours = [at, at.wrapping_sub(1)].into_iter().filter(|&left| left < pairs);
        for left in neighbours.clone() {
            let other = if left == at { at + 1 } else { left };
            if elements.has_room(self.leaf(other), WORTH_MOVING) {
                let bytes = self.bytes(left, elements) + self.bytes(left + 1, elements);
                self.balance(left, bytes / 2, elements, memory);
                let at = self.child_of(new.score, new.member);
                if !elements.has_room(self.leaf(at), new.size()) {
                    self.halve(at, elements, memory);
                }
                return self.child_of(new.score, new.member);
            }
        }
        // Two leaves, which are both nearly full, become three. A single one becomes two.
        if let Some(left) = neighbours.next_back() {
            let bytes = self.bytes(left, elements) + self.bytes(left + 1, elements);
            self.add_leaf(left + 1, elements, memory);
            self.balance(left, bytes / 3, elements, memory);
            self.balance(left + 1, bytes / 3, elements, memory);
        } else {
            self.halve(at, elements, memory);
        }
        self.child_of(new.score, new.member)
    }

    /// Divides a leaf that is nearly full in two.
    fn halve(&mut self, at: usize, elements: &mut Elements, memory: &mut usize) {
        let bytes = self.bytes(at, elements);
        self.add_leaf(at + 1, elements, memory);
        self.balance(at, bytes / 2, elements, memory);
    }

    /// Returns the bytes that the elements of a leaf take.
    fn bytes(&self, at: usize, elements: &Elements) -> usize {
        elements.leaf(self.leaf(at)).bytes()
    }

    /// Moves elements between a leaf and the next one so that the first one has about so many bytes. If the next one is empty
    /// afterwards, the separator between them is wrong, and the caller must drop that leaf.
    fn balance(&mut self, at: usize, bytes: usize, elements: &mut Elements, memory: &mut usize) {
        let (left, right) = (self.leaf(at), self.leaf(at + 1));
        elements.balance(left, right, bytes);
        let (left, right) = (elements.leaf(left), elements.leaf(right));
        self.counts[at] = left.len() as u64;
        self.counts[at + 1] = right.len() as u64;
        if right.len() > 0 {
            let between = separator(elements.get(left, left.len() - 1), elements.get(right, 0));
            self.set_separator(at, between, memory);
        }
    }

    fn set_separator(&mut self, at: usize, (score, member): (f64, Box<[u8]>), memory: &mut usize) {
        *memory = *memory + member.len() - self.members[at].len();
        self.scores[at] = score;
        self.members[at] = member;
    }

    /// Gives the leaf that has this element another number.
    fn renumber(&mut self, score: f64, member: &[u8], id: LeafId) {
        let at = self.child_of(score, member);
        match &mut self.children {
            Children::Leaves(leaves) => leaves[at] = id,
            Children::Inners(inners) => inners[at].renumber(score, member, id),
        }
    }

    /// Moves the right half to a new node, and returns that.
    fn split(&mut self, memory: &mut usize) -> Sibling {
        let old = self.vectors();
        let half = self.counts.len() / 2;
        let children = match &mut self.children {
            Children::Leaves(leaves) => Children::Leaves(leaves.split_off(half)),
            Children::Inners(inners) => Children::Inners(inners.split_off(half)),
        };
        let node = Inner {
            scores: self.scores.split_off(half),
            members: self.members.split_off(half),
            counts: self.counts.split_off(half),
            children,
        };
        let score = self.scores.pop().expect("a separator between the halves");
        let member = self.members.pop().expect("a separator between the halves");
        *memory = *memory + self.vectors() + node.vectors() - old;
        Sibling { score, member, node }
    }

    /// Removes the elements of a target, which are in one leaf, after it has passed them to `each`. Returns how many there
    /// were.
    fn remove(
        &mut self,
        target: Target,
        each: &mut dyn FnMut(f64, &[u8]),
        elements: &mut Elements,
        memory: &mut usize,
    ) -> usize {
        let (at, target) = match target {
            Target::Ranks(mut rank, most) => (self.child_of_rank(&mut rank), Target::Ranks(rank, most)),
            Target::Element(score, member, _) => (self.child_of(score, member), target),
        };
        let removed = match &mut self.children {
            Children::Inners(inners) => inners[at].remove(target, each, elements, memory),
            Children::Leaves(leaves) => {
                let leaf = elements.leaf(leaves[at]);
                let range = match target {
                    Target::Ranks(rank, most) => rank..leaf.len().min(rank + most),
                    Target::Element(_, _, address) => {
                        let index = leaf.index_of(address.place());
                        index..index + 1
                    }
                };
                for index in range.clone() {
                    let (score, member) = elements.get(leaf, index);
                    each(score, member);
                }
                elements.remove(leaves[at], range.clone());
                range.len()
            }
        };
        self.counts[at] -= removed as u64;
        self.mend(at, elements, memory);
        removed
    }

    /// Restores rules 1, 2 and 4 after a removal below a child.
    fn mend(&mut self, at: usize, elements: &mut Elements, memory: &mut usize) {
        if self.counts[at] == 0 {
            if let Children::Leaves(leaves) = &self.children {
                elements.free_leaf(leaves[at]);
            }
            return self.drop_child(at, memory);
        }
        match &self.children {
            Children::Leaves(_) => self.mend_leaf(at, elements, memory),
            Children::Inners(inners) => {
                let len = |at: usize| inners.get(at).map_or(MOST_CHILDREN, |inner| inner.counts.len());
                if len(at) >= FEW_CHILDREN {
                    return;
                }
                let left = [at, at.wrapping_sub(1)]
                    .into_iter()
                    .find(|&left| len(left) + len(left.wrapping_add(1)) <= MOST_CHILDREN * 3 / 4);
                if let Some(left) = left {
                    self.join(left, memory);
                }
            }
        }
    }

    /// Makes two leaves one, or three leaves two, if that fits.
    fn mend_leaf(&mut self, at: usize, elements: &mut Elements, memory: &mut usize) {
        let (own, count) = (self.bytes(at, elements), self.counts[at] as usize);
        if own > JOINED * 2 / 3 {
            return;
        }
        // The neighbours are only looked at if their numbers of elements say that it is worth it.
        let fits = |node: &Inner, leaves: Range<usize>, most: usize| {
            leaves.end <= node.counts.len()
                && node.counts[leaves.clone()].iter().sum::<u64>() as usize * own / count <= most
                && leaves.map(|at| node.bytes(at, elements)).sum::<usize>() <= most
        };
        let empty = if fits(self, at..at + 2, JOINED) {
            self.balance(at, JOINED, elements, memory);
            at + 1
        } else if at > 0 && fits(self, at - 1..at + 1, JOINED) {
            self.balance(at - 1, JOINED, elements, memory);
            at
        } else if at > 0 && fits(self, at - 1..at + 2, 2 * JOINED) {
            let bytes: usize = (at - 1..at + 2).map(|at| self.bytes(at, elements)).sum();
            self.balance(at - 1, bytes / 2, elements, memory);
            if self.counts[at] == 0 {
                // The left leaf has taken all of the middle one, so the separator between the two must go.
                at
            } else if elements.has_room(self.leaf(at), self.bytes(at + 1, elements)) {
                self.balance(at, ROOM, elements, memory);
                at + 1
            } else {
                // Large elements could not be divided evenly.
                return;
            }
        } else {
            return;
        };
        elements.free_leaf(self.leaf(empty));
        self.drop_child(empty, memory);
    }

    /// Joins an inner node and the next one.
    fn join(&mut self, at: usize, memory: &mut usize) {
        let Children::Inners(inners) = &mut self.children else { unreachable!("leaves are balanced") };
        let mut next = inners.remove(at + 1);
        let node = &mut inners[at];
        let old = node.vectors() + next.vectors();
        node.scores.push(self.scores.remove(at));
        node.scores.append(&mut next.scores);
        node.members.push(self.members.remove(at));
        node.members.append(&mut next.members);
        node.counts.append(&mut next.counts);
        match (&mut node.children, &mut next.children) {
            (Children::Leaves(left), Children::Leaves(right)) => left.append(right),
            (Children::Inners(left), Children::Inners(right)) => left.append(right),
            _ => unreachable!("rule 1: leaves are at one depth"),
        }
        *memory = *memory + node.vectors() - old;
        self.counts[at] += self.counts.remove(at + 1);
    }

    /// Removes a child without elements.
    fn drop_child(&mut self, at: usize, memory: &mut usize) {
        self.counts.remove(at);
        match &mut self.children {
            Children::Leaves(leaves) => drop(leaves.remove(at)),
            Children::Inners(inners) => *memory -= inners.remove(at).total_memory(),
        }
        if !self.scores.is_empty() {
            // The separator on the child's left goes with it. The one on its right then stands between its
            // two neighbours. The first child has only one on its right, and that goes.
            let separator = at.saturating_sub(1);
            self.scores.remove(separator);
            *memory -= self.members.remove(separator).len();
        }
    }

    /// Forgets the last leaf, and frees the inner nodes that have no others.
    fn drop_last(&mut self, memory: &mut usize) {
        let Some(at) = self.counts.len().checked_sub(1) else { return };
        if let Children::Inners(inners) = &mut self.children {
            inners[at].drop_last(memory);
            self.counts[at] = inners[at].len() as u64;
            if self.counts[at] > 0 {
                return;
            }
        }
        self.drop_child(at, memory);
    }

    /// Checks the nodes below, whose elements lie between two separators. Returns the depth, and adds the memory.
    fn check(
        &self,
        elements: &Elements,
        low: Option<(f64, &[u8])>,
        high: Option<(f64, &[u8])>,
        memory: &mut usize,
    ) -> usize {
        *memory += self.vectors() + self.members.iter().map(|member| member.len()).sum::<usize>();
        let children = self.counts.len();
        assert!((1..=MOST_CHILDREN).contains(&children), "rules 1 and 2");
        assert!(self.scores.len() == children - 1 && self.members.len() == children - 1);
        let separator = |at: usize| (self.scores[at], &*self.members[at]);
        let mut depths = Vec::new();
        for at in 0..children {
            let low = if at > 0 { Some(separator(at - 1)) } else { low };
            let high = if at + 1 < children { Some(separator(at)) } else { high };
            match &self.children {
                Children::Inners(inners) => {
                    assert_eq!(self.counts[at], inners[at].len() as u64);
                    depths.push(inners[at].check(elements, low, high, memory) + 1);
                }
                Children::Leaves(leaves) => {
                    let leaf = elements.leaf(leaves[at]);
                    assert!(leaf.len() > 0 && self.counts[at] == leaf.len() as u64);
                    for index in 1..leaf.len() {
                        assert!(compare(elements.get(leaf, index - 1), elements.get(leaf, index)).is_lt());
                    }
                    assert!(low.is_none_or(|low| compare(low, elements.get(leaf, 0)).is_le()));
                    assert!(
                        high.is_none_or(|high| compare(elements.get(leaf, leaf.len() - 1), high).is_lt())
                    );
                    depths.push(1);
                }
            }
        }
        assert!(depths.windows(2).all(|pair| pair[0] == pair[1]), "rule 1");
        depths[0]
    }
}

/// Returns the shortest separator between two elements.
fn separator((below, low): (f64, &[u8]), (score, high): (f64, &[u8])) -> (f64, Box<[u8]>) {
    if below < score {
        return (score, Box::default());
    }
    let common = low.iter().zip(high).take_while(|(one, other)| one == other).count();
    (score, high[..(common + 1).min(high.len())].into())
}
