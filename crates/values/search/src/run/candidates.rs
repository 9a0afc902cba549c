//! Finds the documents that may match, clause by clause, with a stack of its own so that it can pause.
//!
//! The parts of an AND are taken from the cheapest on. A part that would cost more than a look at each document that is left is
//! skipped, and the records decide. So a narrow tag with a wide range costs what the tag costs.

use super::leaves::{self, Known, Scan};
use crate::index::Index;
use crate::query::{Id, Node, Proximity};
use crate::request::Request;
use roaring::RoaringBitmap;

/// The most tags of a clause that [`may_match`] looks up, since it cannot pause.
const FEW_TAGS: usize = 4;

/// The candidates of a query.
pub struct Found {
    pub numbers: RoaringBitmap,
    /// Whether all of them match.
    pub is_exact: bool,
}

/// The candidates of a clause.
pub struct Set {
    /// `None` stands for all documents.
    pub numbers: Option<RoaringBitmap>,
    pub is_exact: bool,
}

impl Set {
    pub const ALL: Set = Set { numbers: None, is_exact: true };
    /// Any document may match.
    pub const UNKNOWN: Set = Set { numbers: None, is_exact: false };

    pub fn exactly(numbers: RoaringBitmap) -> Set {
        Set { numbers: Some(numbers), is_exact: true }
    }

    fn len(&self) -> usize {
        self.numbers.as_ref().map_or(usize::MAX, |numbers| numbers.len() as usize)
    }

    /// Returns the work of an operation with the set.
    fn cost(&self) -> usize {
        1 + self.numbers.as_ref().map_or(0, |numbers| numbers.len() as usize / 256)
    }
}

/// A clause that is being worked on.
struct Frame {
    id: Id,
    /// At most so many documents are left by the ANDs around it.
    within: usize,
    /// The children that are still to do, the next one last.
    children: Vec<Id>,
    /// What the children have given so far.
    set: Set,
    scan: Scan,
}

pub struct Candidates {
    /// The work that each clause is expected to take.
    costs: Vec<usize>,
    known: Vec<Option<Known>>,
    stack: Vec<Frame>,
}

impl Candidates {
    pub fn new(request: &Request, index: &Index) -> Candidates {
        let nodes = &request.query.nodes;
        let mut costs: Vec<usize> = Vec::with_capacity(nodes.len());
        for node in nodes {
            costs.push(
                children_of(node).iter().map(|&child| costs[child]).sum::<usize>()
                    + leaves::cost(node, request, index),
            );
        }
        let mut candidates =
            Candidates { costs, known: nodes.iter().map(|_| None).collect(), stack: Vec::new() };
        candidates.enter(request, request.query.root, usize::MAX);
        candidates
    }

    /// Returns the terms that each clause stands for, where they are known.
    pub fn known(&self) -> &[Option<Known>] {
        &self.known
    }

    fn enter(&mut self, request: &Request, id: Id, within: usize) {
        let node = &request.query.nodes[id];
        let mut children = children_of(node).to_vec();
        children.sort_by_key(|&child| std::cmp::Reverse(self.costs[child]));
        let set = match node {
            Node::Or(_) => Set::exactly(RoaringBitmap::new()),
            Node::And(_, proximity) if *proximity != Proximity::default() => Set::UNKNOWN,
            Node::Optional(_) if !request.has_scores() => {
                children.clear();
                Set::ALL
            }
            _ => Set::ALL,
        };
        self.stack.push(Frame { id, within, children, set, scan: Scan::default() });
    }

    /// Goes on until `work` reaches the budget. Returns the candidates when they are complete.
    pub fn step(
        &mut self,
        request: &Request,
        index: &Index,
        work: &mut usize,
        budget: usize,
    ) -> Option<Found> {
        let nodes = &request.query.nodes;
        while *work < budget {
            let frame = self.stack.last_mut().expect("the root is left last");
            let node = &nodes[frame.id];
            let left = if matches!(node, Node::And(..)) { frame.set.len() } else { usize::MAX };
            if let Some(child) = frame.children.pop().filter(|_| left > 0) {
                let within = frame.within.min(left);
                self.enter(request, child, within);
                continue;
            }
            let set = if !children_of(node).is_empty() {
                std::mem::replace(&mut frame.set, Set::ALL)
            } else if self.costs[frame.id] > frame.within.saturating_mul(leaves::check_cost(node)) {
                Set::UNKNOWN
            } else {
                let (set, known) = frame.scan.step(node, request, index, work, budget)?;
                self.known[frame.id] = known;
                set
            };
            self.stack.pop();
            let Some(parent) = self.stack.last_mut() else { return Some(finish(set, request, index)) };
            *work += set.cost() + parent.set.cost();
            combine(&nodes[parent.id], &mut parent.set, set, index);
        }
        None
    }
}

/// Returns false if an index lacks a word or a tag that a clause needs. This costs far less than to find no candidate.
pub fn may_match(request: &Request, id: Id, index: &Index) -> bool {
    match &request.query.nodes[id] {
        Node::Nothing => false,
        Node::Word { text, stem, stemmed, .. } => {
            index.words.exactly(text).next().is_some()
                || *stemmed != 0 && index.words.variants(text, *stem).next().is_some()
        }
        Node::Tags { field, tags } if tags.len() <= FEW_TAGS => {
            tags.iter().any(|tag| index.tags(*field).exactly(tag).next().is_some())
        }
        Node::And(children, _) => children.iter().all(|&child| may_match(request, child, index)),
        Node::Or(children) => children.iter().any(|&child| may_match(request, child, index)),
        Node::Weighted(child, _) => may_match(request, *child, index),
        _ => true,
    }
}

fn children_of(node: &Node) -> &[Id] {
    match node {
        Node::And(children, _) | Node::Or(children) => children,
        Node::Not(child) | Node::Optional(child) | Node::Weighted(child, _) => std::slice::from_ref(child),
        _ => &[],
    }
}

/// Adds the candidates of a child to those of its parent.
fn combine(parent: &Node, set: &mut Set, child: Set, index: &Index) {
    let is_exact = set.is_exact && child.is_exact;
    *set = match (parent, set.numbers.take(), child.numbers) {
        (Node::Optional(_), ..) => Set::ALL,
        (Node::Not(_), ..) if !is_exact => Set::UNKNOWN,
        (Node::Not(_), _, None) => Set::exactly(RoaringBitmap::new()),
        (Node::Not(_), _, Some(excluded)) => Set::exactly(index.table.all().to_bitmap() - excluded),
        (Node::Or(_), a, b) => Set { numbers: a.zip(b).map(|(a, b)| a | b), is_exact },
        (_, Some(a), Some(b)) => Set { numbers: Some(a & b), is_exact },
        (_, a, b) => Set { numbers: a.or(b), is_exact },
    };
}

fn finish(set: Set, request: &Request, index: &Index) -> Found {
    let mut found = Found {
        numbers: set.numbers.unwrap_or_else(|| index.table.all().to_bitmap()),
        is_exact: set.is_exact,
    };
    if request.query.has_negation() && index.with_expiring_fields.len() > 0 {
        found.numbers |= index.with_expiring_fields.to_bitmap();
        found.is_exact = false;
    }
    found
}
