//! The query language, parsed.
//!
//! A query is a list of nodes that name each other by their places, children first. A run keeps what it learns of each node in a
//! list of its own, and so a query can be shared by all cores.

mod clauses;
mod grammar;
mod scanner;
mod similarity;
mod terms;

pub use clauses::{circle, range};
pub use grammar::{Expansion, Settings, parse};

use crate::text::Pattern;
use datatypes::geo::Search;
use vectors::Vector;

/// The place of a node in its query.
pub type Id = usize;
/// TEXT fields: one bit for each, by its `nth`.
pub type Fields = u128;

#[derive(Debug, Default)]
pub struct Query {
    pub nodes: Vec<Node>,
    pub root: Id,
    pub probes: Vec<Probe>,
    pub nearest: Option<Nearest>,
}

#[derive(Debug)]
pub enum Node {
    All,
    Nothing,
    /// A word in `fields`, or one with the same stem in `stemmed`.
    Word {
        text: Vec<u8>,
        fields: Fields,
        stem: u64,
        stemmed: Fields,
    },
    Words {
        pattern: Pattern,
        fields: Fields,
    },
    /// Any of some tags, which are sorted.
    Tags {
        field: usize,
        tags: Vec<Vec<u8>>,
    },
    TagPattern {
        field: usize,
        pattern: Pattern,
    },
    /// The numbers with a rank from `low` to `high`.
    Range {
        field: usize,
        low: u64,
        high: u64,
    },
    Circle {
        field: usize,
        area: Search<'static>,
    },
    /// VECTOR_RANGE.
    Near {
        probe: usize,
        radius: f64,
    },
    Missing(usize),
    /// INKEYS, sorted.
    Keys(Vec<Vec<u8>>),
    And(Vec<Id>, Proximity),
    Or(Vec<Id>),
    Not(Id),
    /// Matches always, and adds to the score.
    Optional(Id),
    Weighted(Id, f64),
}

/// How the words of an AND have to stand. A phrase has no slop, and is in order.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Proximity {
    /// The most other words between them.
    pub slop: Option<usize>,
    pub in_order: bool,
}

/// A vector from which distances are measured.
#[derive(Debug)]
pub struct Probe {
    pub field: usize,
    pub vector: Vector,
    /// The name under which results have the distance.
    pub name: Option<Vec<u8>>,
    /// The EPSILON of a range, if it is not that of the field.
    pub epsilon: Option<f64>,
}

/// KNN.
#[derive(Debug)]
pub struct Nearest {
    pub probe: usize,
    pub k: usize,
    /// The candidates in a graph, or `None` if every match is to be compared.
    pub ef: Option<usize>,
}

impl Query {
    pub fn add(&mut self, node: Node) -> Id {
        self.nodes.push(node);
        self.nodes.len() - 1
    }

    /// Adds a condition to the whole query.
    pub fn restrict(&mut self, node: Node) {
        let children = vec![self.add(node), self.root];
        self.root = self.add(Node::And(children, Proximity::default()));
    }

    /// Returns the clauses for words that a document may have in order to match: those outside of negations.
    pub fn wanted_words(&self) -> Vec<Id> {
        let (mut open, mut words) = (vec![self.root], Vec::new());
        while let Some(id) = open.pop() {
            match &self.nodes[id] {
                Node::And(children, _) | Node::Or(children) => open.extend(children),
                Node::Optional(child) | Node::Weighted(child, _) => open.push(*child),
                Node::Word { .. } | Node::Words { .. } => words.push(id),
                _ => {}
            }
        }
        words
    }

    pub fn has_text(&self) -> bool {
        self.nodes.iter().any(|node| matches!(node, Node::Word { .. } | Node::Words { .. }))
    }

    /// Returns whether a document can begin to match by losing a field.
    pub fn has_negation(&self) -> bool {
        self.nodes.iter().any(|node| matches!(node, Node::Not(_) | Node::Missing(_)))
    }
}
