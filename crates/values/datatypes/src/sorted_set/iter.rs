//! Iteration over elements by rank, from either end.

use super::SortedSetRef;
use super::small::score_of;
use super::tree::Cursor;
use crate::listpack::{Item, Listpack, Pos};
use std::iter::FusedIterator;
use std::ops::Range;

/// The elements of some ranks in their order, as member and score. A step costs the same wherever the ranks
/// begin. The beginning costs a descent of the tree, and so does every inner node.
#[derive(Clone)]
pub struct Iter<'a> {
    set: SortedSetRef<'a>,
    /// The ranks that are still to come.
    ranks: Range<usize>,
    front: Option<Place<'a>>,
    back: Option<Place<'a>>,
}

/// The place of the next element.
#[derive(Clone, Copy)]
enum Place<'a> {
    /// The place of the element's member for an iteration from the front, and of its score for one from the
    /// back.
    Listpack(Pos),
    Tree(Cursor<'a>),
}

impl<'a> Iter<'a> {
    pub(super) fn new(set: SortedSetRef<'a>, ranks: Range<usize>) -> Iter<'a> {
        let end = ranks.end.min(set.len());
        Iter { set, ranks: ranks.start.min(end)..end, front: None, back: None }
    }

    /// Returns the place of a rank. `back` tells that the iteration goes backwards from there.
    fn locate(&self, rank: usize, back: bool) -> Option<Place<'a>> {
        match self.set {
            SortedSetRef::Listpack(pack) | SortedSetRef::Flat(pack) => {
                let at = 2 * rank + usize::from(back);
                Listpack::new(pack).at(at as isize).map(Place::Listpack)
            }
            SortedSetRef::Large(large) => large.tree.at_rank(rank, self.ranks.len()).map(Place::Tree),
        }
    }
}

/// Returns the listpack of a small set.
fn bytes_of(set: SortedSetRef<'_>) -> &[u8] {
    match set {
        SortedSetRef::Listpack(pack) | SortedSetRef::Flat(pack) => pack,
        SortedSetRef::Large(_) => &[],
    }
}

impl<'a> Iterator for Iter<'a> {
    type Item = (Item<'a>, f64);

    #[inline]
    fn next(&mut self) -> Option<(Item<'a>, f64)> {
        if self.ranks.is_empty() {
            return None;
        }
        if self.front.is_none() {
            self.front = self.locate(self.ranks.start, false);
        }
        self.ranks.start += 1;
        let (element, next) = match self.front.as_mut()? {
            Place::Tree(cursor) => {
                let (score, member) = cursor.get();
                if !cursor.advance(self.ranks.len()) {
                    self.front = None;
                }
                return Some((Item::Str(member), score));
            }
            Place::Listpack(member) => {
                let pack = Listpack::new(bytes_of(self.set));
                let score = pack.next(*member).expect("every member has a score");
                ((pack.get(*member), score_of(pack.get(score))), pack.next(score))
            }
        };
        self.front = next.map(Place::Listpack);
        Some(element)
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.ranks.len(), Some(self.ranks.len()))
    }

    fn nth(&mut self, skipped: usize) -> Option<(Item<'a>, f64)> {
        if skipped > 0 {
            self.ranks.start = self.ranks.start.saturating_add(skipped).min(self.ranks.end);
            self.front = None;
        }
        self.next()
    }
}

impl DoubleEndedIterator for Iter<'_> {
    #[inline]
    fn next_back(&mut self) -> Option<Self::Item> {
        if self.ranks.is_empty() {
            return None;
        }
        if self.back.is_none() {
            self.back = self.locate(self.ranks.end - 1, true);
        }
        self.ranks.end -= 1;
        let (element, next) = match self.back.as_mut()? {
            Place::Tree(cursor) => {
                let (score, member) = cursor.get();
                if !cursor.go_back(self.ranks.len()) {
                    self.back = None;
                }
                return Some((Item::Str(member), score));
            }
            Place::Listpack(score) => {
                let pack = Listpack::new(bytes_of(self.set));
                let member = pack.prev(*score).expect("every score has a member");
                ((pack.get(member), score_of(pack.get(*score))), pack.prev(member))
            }
        };
        self.back = next.map(Place::Listpack);
        Some(element)
    }

    fn nth_back(&mut self, skipped: usize) -> Option<Self::Item> {
        if skipped > 0 {
            self.ranks.end = self.ranks.end.saturating_sub(skipped).max(self.ranks.start);
            self.back = None;
        }
        self.next_back()
    }
}

impl ExactSizeIterator for Iter<'_> {}
impl FusedIterator for Iter<'_> {}
