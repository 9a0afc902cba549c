//! The pieces of a container: runs of small items, and single large ones.
//!
//! In a piece, a comma stands before every item. The container leaves out the first one when it is printed.

use super::{ITEM_MAX, Node};
use crate::text::{self, has_name, name_of, split_item};
use crate::{Child, Json};
use datatypes::footprint::{allocated, of_vector};
use datatypes::repack::Repacking;
use std::ops::Range;

/// A run is split above so many bytes. It may be up to three times as long, since it is split between items.
pub const RUN_MAX: usize = ITEM_MAX;

#[derive(Clone)]
pub enum Piece {
    Run(Box<Run>),
    Large(Box<Large>),
}

#[derive(Clone, Default)]
pub struct Run {
    text: Vec<u8>,
    /// The offset of the comma of each item.
    starts: Vec<u16>,
}

#[derive(Clone)]
pub struct Large {
    /// The comma, and the label of a member.
    pub head: Vec<u8>,
    pub node: Node,
}

impl Run {
    pub fn bytes(&self) -> usize {
        self.text.len()
    }

    fn start(&self, index: usize) -> usize {
        self.starts.get(index).map_or(self.text.len(), |&start| start.into())
    }

    pub fn item(&self, index: usize) -> &[u8] {
        &self.text[self.start(index) + 1..self.start(index + 1)]
    }

    /// Replaces some items by one or none.
    pub fn splice(&mut self, indexes: Range<usize>, item: Option<&[u8]>) {
        let range = self.start(indexes.start)..self.start(indexes.end);
        let added = item.map_or(0, |item| item.len() + 1);
        self.starts[indexes.end..]
            .iter_mut()
            .for_each(|start| *start = *start - range.len() as u16 + added as u16);
        self.starts.splice(indexes, item.map(|_| range.start as u16));
        match item {
            Some(item) => text::splice(&mut self.text, range, &[b",", item]),
            None => drop(self.text.drain(range)),
        }
        if self.text.len() < self.text.capacity() / 4 {
            self.shrink();
        }
    }

    pub fn push(&mut self, item: &[u8]) {
        self.starts.push(self.text.len() as u16);
        self.text.reserve(item.len() + 1);
        self.text.push(b',');
        self.text.extend_from_slice(item);
    }

    /// Returns the index at which a run that is too long should be split.
    pub fn middle(&self) -> Option<usize> {
        let middle = || self.starts.partition_point(|&start| usize::from(start) < self.text.len() / 2);
        (self.text.len() > RUN_MAX && self.starts.len() > 1).then(|| middle().min(self.starts.len() - 1))
    }

    /// Takes the items from this index on.
    pub fn split_off(&mut self, index: usize) -> Run {
        let offset = self.starts[index];
        let starts = self.starts.drain(index..).map(|start| start - offset).collect();
        let rest = Run { text: self.text.split_off(offset.into()), starts };
        self.shrink();
        rest
    }

    pub fn shrink(&mut self) {
        self.text.shrink_to_fit();
        self.starts.shrink_to_fit();
    }
}

impl Piece {
    /// Makes a piece of one item.
    pub fn of(item: &[u8], is_member: bool) -> Piece {
        if item.len() > ITEM_MAX {
            let (label, value) = split_item(item, is_member);
            return Piece::large(label, Node::of(value));
        }
        let mut run = Box::<Run>::default();
        run.push(item);
        Piece::Run(run)
    }

    pub fn large(label: &[u8], node: Node) -> Piece {
        Piece::Large(Box::new(Large { head: [b",", label].concat(), node }))
    }

    /// Returns the number of items.
    pub fn len(&self) -> usize {
        match self {
            Piece::Run(run) => run.starts.len(),
            Piece::Large(_) => 1,
        }
    }

    /// Returns the text of a run, or what stands before a large value.
    pub fn head(&self) -> &[u8] {
        match self {
            Piece::Run(run) => &run.text,
            Piece::Large(large) => &large.head,
        }
    }

    pub fn text_len(&self) -> usize {
        match self {
            Piece::Run(run) => run.text.len(),
            Piece::Large(large) => large.head.len() + large.node.json().text_len(),
        }
    }

    pub fn memory(&self) -> usize {
        match self {
            Piece::Run(run) => allocated(size_of::<Run>()) + of_vector(&run.text) + of_vector(&run.starts),
            Piece::Large(large) => {
                allocated(size_of::<Large>()) + of_vector(&large.head) + large.node.memory()
            }
        }
    }

    pub fn child(&self, index: usize, is_member: bool) -> Child<'_> {
        match self {
            Piece::Run(run) => {
                let (label, value) = split_item(run.item(index), is_member);
                Child { name: name_of(label), value: Json::of(value) }
            }
            Piece::Large(large) => Child { name: name_of(&large.head[1..]), value: large.node.json() },
        }
    }

    /// Returns the escaped names of some members.
    pub fn names(&self, indexes: Range<usize>) -> impl Iterator<Item = &[u8]> {
        indexes.map(|index| self.child(index, true).name)
    }

    /// Returns the index of the member with this escaped name.
    pub fn find(&self, name: &[u8]) -> Option<usize> {
        match self {
            Piece::Run(run) => {
                run.starts.iter().position(|&start| has_name(&run.text[usize::from(start) + 1..], name))
            }
            Piece::Large(large) => has_name(&large.head[1..], name).then_some(0),
        }
    }

    /// Panics unless the piece has items within the limits, and knows where they begin.
    pub fn check_invariants(&self, are_members: bool) {
        assert_eq!(self.head().first(), Some(&b','));
        match self {
            Piece::Run(run) => {
                assert!(run.text.len() <= 3 * (RUN_MAX + 1));
                assert!(run.starts.iter().all(|&start| run.text[usize::from(start)] == b','));
                let items = || (0..run.starts.len()).map(|index| run.item(index));
                assert!(text::items(&run.text[1..], are_members).eq(items()));
                assert!(items().all(|item| item.len() <= ITEM_MAX));
            }
            Piece::Large(large) => large.node.check_invariants(),
        }
    }

    pub fn repack(&mut self, repacking: &mut Repacking) {
        match self {
            Piece::Run(run) => {
                repacking.block(&mut run.text);
                repacking.block(&mut run.starts);
            }
            Piece::Large(large) => {
                repacking.block(&mut large.head);
                large.node.repack(repacking);
            }
        }
    }
}
