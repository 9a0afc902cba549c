//! The form of a large document: a tree whose small parts stay text.
//!
//! ```text
//!     Container --> Run    ,"id":7,"tags":["a","b"]       small items, side by side
//!               --> Large  ,"items": Container --> ..     one item above ITEM_MAX
//!               --> Large  ,"body":  Leaf                 a long string
//! ```
//!
//! 1. Every container knows the length of its text and its memory. A change corrects them on its way back to the root.
//! 2. The text of the tree is its parts in a row, so printing copies and never formats.

mod container;
mod names;
mod piece;

pub use container::{Container, Items};

use crate::edit::Change;
use crate::parse::{Parsed, Parser, Spelling};
use crate::view::Form;
use crate::{Json, text};
use datatypes::footprint::of_vector;
use datatypes::repack::Repacking;

/// The most bytes of an item that lies in a run. A change within such an item scans it.
pub const ITEM_MAX: usize = 2 << 10;

/// A value that has memory of its own.
#[derive(Clone)]
pub enum Node {
    Leaf(Leaf),
    Container(Box<Container>),
}

/// A value in one piece: a long string, or a short value that has a long name.
#[derive(Clone)]
pub struct Leaf {
    text: Vec<u8>,
    /// The length of a string without its escapes.
    string_len: usize,
}

impl Leaf {
    pub fn new(mut text: Vec<u8>) -> Leaf {
        text.shrink_to_fit();
        Leaf { string_len: Json::of(&text).string_len().unwrap_or(0), text }
    }

    pub fn text(&self) -> &[u8] {
        &self.text
    }

    pub fn string_len(&self) -> usize {
        self.string_len
    }
}

/// A part of the text of a node.
enum Part<'a> {
    Bytes(&'a [u8]),
    Node(&'a Node),
}

impl From<Parsed> for Node {
    fn from(parsed: Parsed) -> Node {
        match parsed {
            Parsed::Text(text) => Node::Leaf(Leaf::new(text)),
            Parsed::Container(container) => Node::Container(Box::new(container)),
        }
    }
}

impl Node {
    /// Makes a node of normalized text.
    pub fn of(text: &[u8]) -> Node {
        if text.len() <= ITEM_MAX || !text::is_container(text) {
            return Node::Leaf(Leaf::new(text.to_vec()));
        }
        let mut parser = Parser::new(Spelling::AsWritten, ITEM_MAX, Vec::new());
        parser.run(text, usize::MAX).expect("normalized text is within the limits");
        parser.finish().into()
    }

    pub fn json(&self) -> Json<'_> {
        Json(match self {
            Node::Leaf(leaf) => Form::Leaf(leaf),
            Node::Container(container) => Form::Container(container),
        })
    }

    /// Returns the bytes that the node has on the heap.
    pub fn memory(&self) -> usize {
        match self {
            Node::Leaf(leaf) => of_vector(&leaf.text),
            Node::Container(container) => container.memory(),
        }
    }

    /// Changes the value to which these ranks lead.
    pub fn edit(&mut self, place: &[u32], change: &Change<'_>) {
        match (&mut *self, place, change) {
            (_, [], Change::Replace(text)) => *self = Node::of(text),
            (Node::Container(container), [], Change::Splice { ranks, items }) => {
                container.remove(ranks.clone());
                for (rank, item) in (ranks.start..).zip(text::items(items, container.is_object())) {
                    container.insert(rank, item);
                }
            }
            (Node::Container(container), [rank, rest @ ..], _) => {
                container.edit(*rank as usize, rest, change)
            }
            (Node::Container(_), [], Change::StringEnd { .. }) => unreachable!("the value is a string"),
            (Node::Leaf(leaf), [], Change::StringEnd { cut, added }) => {
                let end = leaf.text.len() - 1;
                leaf.string_len -= text::unescaped_len(&leaf.text[end - cut..end]);
                leaf.string_len += text::unescaped_len(added);
                text::splice(&mut leaf.text, end - cut..end, &[added]);
            }
            (Node::Leaf(leaf), ..) => {
                change.apply_to_text(&mut leaf.text, place);
                if leaf.text.len() > ITEM_MAX {
                    *self = Node::of(&leaf.text);
                }
            }
        }
    }

    /// Panics unless the rules hold for the node and all nodes in it.
    pub fn check_invariants(&self) {
        match self {
            Node::Leaf(leaf) => assert_eq!(leaf.string_len, Json::of(&leaf.text).string_len().unwrap_or(0)),
            Node::Container(container) => container.check_invariants(),
        }
    }

    fn part(&self, index: usize) -> Option<Part<'_>> {
        match self {
            Node::Leaf(leaf) => (index == 0).then_some(Part::Bytes(&leaf.text)),
            Node::Container(container) => container.part(index),
        }
    }

    /// Appends up to `budget` more bytes of the text. `place` has the index of a part for each level, and then an offset.
    pub fn print(&self, place: &mut Vec<usize>, mut budget: usize, into: &mut Vec<u8>) {
        let mut offset = place.pop().unwrap_or(0);
        if place.is_empty() {
            place.push(0);
        }
        let mut nodes = vec![self];
        while budget > 0 {
            let level = nodes.len() - 1;
            match nodes[level].part(place[level]) {
                Some(Part::Node(node)) => {
                    nodes.push(node);
                    place.resize(place.len().max(nodes.len()), 0);
                }
                Some(Part::Bytes(bytes)) => {
                    let len = budget.min(bytes.len() - offset);
                    into.extend_from_slice(&bytes[offset..offset + len]);
                    (budget, offset) = (budget - len, offset + len);
                    if offset == bytes.len() {
                        (place[level], offset) = (place[level] + 1, 0);
                    }
                }
                None if level == 0 => break,
                None => {
                    nodes.pop();
                    place.pop();
                    place[level - 1] += 1;
                }
            }
        }
        place.push(offset);
    }

    /// Moves the blocks that lie in sparse pages.
    pub fn repack(&mut self, repacking: &mut Repacking) {
        match self {
            Node::Leaf(leaf) => repacking.block(&mut leaf.text),
            Node::Container(container) => container.repack(repacking),
        }
    }

    /// Frees a piece for each of the `steps`, and counts them down. Returns whether nothing large is left.
    pub fn dismantle(&mut self, steps: &mut usize) -> bool {
        match self {
            Node::Leaf(_) => true,
            Node::Container(container) => container.dismantle(steps),
        }
    }
}
