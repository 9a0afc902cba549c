//! The elements of a list on the way towards an end.
//!
//! An element of an uncompressed node is borrowed. One of a compressed node shares the buffer into which that node was decompressed. So a
//! walk over a long list holds one such buffer at a time.

use super::End;
use super::quicklist::{Contents, NodeRef, Quicklist, next_ordinal};
use crate::listpack::{self, Item, Listpack, Pos};
use crate::stored::NodeBytes;
use std::borrow::Cow;

/// An element of a list.
#[derive(Clone, Debug)]
pub struct Element<'a>(Source<'a>);

#[derive(Clone, Debug)]
enum Source<'a> {
    Borrowed(Item<'a>),
    In(Contents<'a>, Pos),
}

impl Element<'_> {
    /// Returns the element as a number or as bytes.
    #[inline]
    pub fn item(&self) -> Item<'_> {
        match &self.0 {
            Source::Borrowed(item) => *item,
            Source::In(node, pos) => match node.get() {
                NodeRef::Unpacked(element) => Item::Str(element),
                NodeRef::Packed(listpack) => listpack.get(*pos),
            },
        }
    }

    /// Passes the bytes of the element to `f`.
    #[inline]
    pub fn with_bytes<R>(&self, f: impl FnOnce(&[u8]) -> R) -> R {
        self.item().with_bytes(f)
    }

    /// Returns the bytes of the element.
    pub fn to_bytes(&self) -> Cow<'_, [u8]> {
        self.item().to_bytes()
    }
}

/// The elements of a list on the way towards an end.
#[derive(Clone, Debug)]
pub struct Iter<'a> {
    toward: End,
    /// The rest of the current node, if that is a borrowed listpack.
    elements: listpack::Iter<'a>,
    /// Any other current node, and the place of its next element.
    other: Option<(Contents<'a>, Pos)>,
    /// The quicklist and the number of the next node.
    beyond: Option<(&'a Quicklist, usize)>,
}

impl<'a> Iter<'a> {
    pub(super) fn empty(toward: End) -> Iter<'a> {
        Iter { toward, elements: listpack::Iter::default(), other: None, beyond: None }
    }

    /// Returns the elements of a listpack from a place on.
    pub(super) fn in_listpack(listpack: Listpack<'a>, pos: Pos, toward: End) -> Iter<'a> {
        let elements = match toward {
            End::Back => listpack.iter_from(pos),
            End::Front => listpack.iter_to(pos),
        };
        Iter { elements, ..Iter::empty(toward) }
    }

    /// Returns the elements of a quicklist from the one at an `offset` in a node on, or from that node's outermost.
    pub(super) fn in_quicklist(
        list: &'a Quicklist,
        ordinal: usize,
        offset: Option<usize>,
        toward: End,
    ) -> Iter<'a> {
        let Some(node) = list.nodes_from(ordinal).next() else { return Iter::empty(toward) };
        let pos = match (offset, toward, node.get()) {
            (Some(offset), ..) => node.place(offset),
            (None, End::Front, NodeRef::Packed(listpack)) => listpack.last().expect("no node is empty"),
            (None, ..) => Pos::FIRST,
        };
        let iter = match node {
            Contents { bytes: NodeBytes::Borrowed(bytes), is_unpacked: false } => {
                Iter::in_listpack(Listpack::new(bytes), pos, toward)
            }
            _ => Iter { other: Some((node, pos)), ..Iter::empty(toward) },
        };
        Iter { beyond: next_ordinal(ordinal, toward).map(|next| (list, next)), ..iter }
    }

    /// Returns the next element that is not of a borrowed listpack. This is a function of its own so that the way within such a node
    /// stays short.
    #[inline(never)]
    fn next_other(&mut self) -> Option<Element<'a>> {
        if let Some((node, pos)) = self.other.take() {
            self.other = node.next(pos, self.toward).map(|next| (node.clone(), next));
            return Some(Element(Source::In(node, pos)));
        }
        let (list, ordinal) = self.beyond.take()?;
        *self = Iter::in_quicklist(list, ordinal, None, self.toward);
        self.next()
    }
}

impl<'a> Iterator for Iter<'a> {
    type Item = Element<'a>;

    #[inline]
    fn next(&mut self) -> Option<Element<'a>> {
        let item = match self.toward {
            End::Back => self.elements.next(),
            End::Front => self.elements.next_back(),
        };
        match item {
            Some(item) => Some(Element(Source::Borrowed(item))),
            None => self.next_other(),
        }
    }
}

impl std::iter::FusedIterator for Iter<'_> {}
