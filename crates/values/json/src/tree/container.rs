//! A large array or object: a row of pieces, and the rank at which each begins.
//!
//! 1. No piece is empty.
//! 2. A change rewrites one piece. If it adds or removes an item, it also corrects the ranks of the later pieces: four bytes for
//!    each 2 KB of text.

use super::names::Names;
use super::piece::{Piece, RUN_MAX};
use super::{ITEM_MAX, Node, Part};
use crate::edit::Change;
use crate::text::{name_of, split_item};
use crate::{Child, Json};
use datatypes::footprint::{allocated, of_vector};
use datatypes::repack::Repacking;
use std::ops::Range;

/// An object gets an index of its names above so many members.
const SEARCHED_MAX: usize = 64;
/// A large item goes back into a run below so many bytes.
const LARGE_MIN: usize = ITEM_MAX / 4;

pub struct Container {
    is_object: bool,
    pieces: Vec<Piece>,
    /// The rank of the first item of each piece.
    firsts: Vec<u32>,
    len: usize,
    /// The sums over the pieces.
    pieces_text: usize,
    pieces_memory: usize,
    names: Option<Box<Names>>,
}

impl Clone for Container {
    fn clone(&self) -> Container {
        // A copy has no spare capacity, so its memory is another.
        let pieces = self.pieces.clone();
        let pieces_memory = pieces.iter().map(Piece::memory).sum();
        Container { pieces, pieces_memory, firsts: self.firsts.clone(), names: self.names.clone(), ..*self }
    }
}

impl Container {
    pub fn new(is_object: bool) -> Container {
        let (pieces, firsts) = Default::default();
        Container { is_object, pieces, firsts, len: 0, pieces_text: 0, pieces_memory: 0, names: None }
    }

    pub fn is_object(&self) -> bool {
        self.is_object
    }

    pub fn brackets(&self) -> &'static [u8; 2] {
        if self.is_object { b"{}" } else { b"[]" }
    }

    pub fn len(&self) -> usize {
        self.len
    }

    pub fn text_len(&self) -> usize {
        2 + self.pieces_text.saturating_sub(1)
    }

    pub fn memory(&self) -> usize {
        let lists = of_vector(&self.pieces) + of_vector(&self.firsts);
        allocated(size_of::<Container>())
            + lists
            + self.pieces_memory
            + self.names.as_ref().map_or(0, |names| names.memory())
    }

    pub fn items_from(&self, rank: usize) -> Items<'_> {
        let (piece, index) = self.locate(rank);
        Items { pieces: &self.pieces[piece..], index, are_members: self.is_object }
    }

    /// Returns the rank and the value of the member with this escaped name.
    pub fn member(&self, name: &[u8]) -> Option<(usize, Json<'_>)> {
        let find_in = |piece: usize| {
            let index = self.pieces[piece].find(name)?;
            Some((self.firsts[piece] as usize + index, self.pieces[piece].child(index, true).value))
        };
        match &self.names {
            Some(names) => names.pieces(name).find_map(find_in),
            None => (0..self.pieces.len()).find_map(find_in),
        }
    }

    /// Returns a part of the text: a bracket, or one of two for each piece.
    pub(super) fn part(&self, index: usize) -> Option<Part<'_>> {
        let Some(index) = index.checked_sub(1) else { return Some(Part::Bytes(&self.brackets()[..1])) };
        Some(match (self.pieces.get(index / 2), index % 2) {
            (Some(piece), 0) => Part::Bytes(&piece.head()[usize::from(index == 0)..]),
            (Some(Piece::Large(large)), _) => Part::Node(&large.node),
            (Some(Piece::Run(_)), _) => Part::Bytes(&[]),
            (None, _) if index == 2 * self.pieces.len() => Part::Bytes(&self.brackets()[1..]),
            (None, _) => return None,
        })
    }

    pub fn each_part<'a>(&'a self, take: &mut impl FnMut(&'a [u8])) {
        for part in (0..).map_while(|index| self.part(index)) {
            match part {
                Part::Bytes(bytes) => take(bytes),
                Part::Node(node) => node.json().each_part(take),
            }
        }
    }

    /// Appends an item, or replaces the member that has its name.
    pub fn put(&mut self, item: &[u8]) {
        let rank = self.vacate(split_item(item, self.is_object).0);
        self.insert(rank, item);
    }

    /// Does the same with a value that is a node already.
    pub fn put_node(&mut self, label: &[u8], node: Node) {
        let rank = self.vacate(label);
        self.insert_alone(rank, Piece::large(label, node));
    }

    /// Removes the member with this label. Returns its rank, or that of a new last item.
    fn vacate(&mut self, label: &[u8]) -> usize {
        let found = if self.is_object { self.member(name_of(label)) } else { None };
        let Some((rank, _)) = found else { return self.len };
        self.remove(rank..rank + 1);
        rank
    }

    /// Inserts an item, whose name no member has.
    pub fn insert(&mut self, rank: usize, item: &[u8]) {
        // Between two pieces, the item joins the earlier one if that is a run.
        let (piece, index) = match rank.checked_sub(1).map(|before| self.locate(before)) {
            Some((piece, index)) if matches!(self.pieces[piece], Piece::Run(_)) => (piece, index + 1),
            _ => self.locate(rank),
        };
        let is_last = rank == self.len;
        // Appending leaves full runs behind, where splitting would leave halves.
        let room = if is_last { RUN_MAX } else { usize::MAX };
        let fits = matches!(self.pieces.get(piece), Some(Piece::Run(run)) if run.bytes() + item.len() < room);
        if item.len() > ITEM_MAX || !fits {
            return self.insert_alone(rank, Piece::of(item, self.is_object));
        }
        self.change(piece, |piece| match piece {
            Piece::Run(run) if is_last => run.push(item),
            Piece::Run(run) => run.splice(index..index, Some(item)),
            Piece::Large(_) => unreachable!("the item fits into a run"),
        });
        self.note_new_item(piece, index);
        self.split_if_long(piece);
    }

    /// Inserts a piece of one item.
    fn insert_alone(&mut self, rank: usize, new: Piece) {
        let (mut piece, index) = self.locate(rank);
        if index > 0 {
            self.split(piece, index);
            piece += 1;
        } else if rank == self.len {
            self.shrink_last();
        }
        self.add_piece(piece, rank, new);
        self.note_new_item(piece, 0);
    }

    fn note_new_item(&mut self, piece: usize, index: usize) {
        self.len += 1;
        self.firsts[piece + 1..].iter_mut().for_each(|first| *first += 1);
        if let Some(names) = &mut self.names {
            names.add(self.pieces[piece].child(index, true).name, piece);
        } else if self.is_object && self.len > SEARCHED_MAX {
            let names = self.names.insert(Box::default());
            for (at, piece) in self.pieces.iter().enumerate() {
                names.insert_piece(at);
                piece.names(0..piece.len()).for_each(|name| names.add(name, at));
            }
        }
    }

    pub fn remove(&mut self, ranks: Range<usize>) {
        let (mut piece, mut index) = self.locate(ranks.start);
        let (mut left, mut emptied) = (ranks.len(), 0..0);
        while left > 0 {
            let indexes = index..self.pieces[piece].len().min(index + left);
            left -= indexes.len();
            if let Some(names) = &mut self.names {
                self.pieces[piece].names(indexes.clone()).for_each(|name| names.remove(name, piece));
            }
            if indexes.len() == self.pieces[piece].len() {
                emptied = if emptied.is_empty() { piece } else { emptied.start }..piece + 1;
            } else {
                self.firsts[piece] = self.firsts[piece].min(ranks.start as u32);
                self.change(piece, |piece| match piece {
                    Piece::Run(run) => run.splice(indexes, None),
                    Piece::Large(_) => unreachable!("one item is removed whole"),
                });
            }
            (piece, index) = (piece + 1, 0);
        }
        if !ranks.is_empty() {
            self.len -= ranks.len();
            self.firsts[piece..].iter_mut().for_each(|first| *first -= ranks.len() as u32);
        }
        if !emptied.is_empty() {
            self.remove_pieces(emptied);
        }
    }

    /// Changes a value in the item with this rank.
    pub fn edit(&mut self, rank: usize, place: &[u32], change: &Change<'_>) {
        let (piece, index) = self.locate(rank);
        let is_member = self.is_object;
        // An item that has become too large or too small for its piece is inserted anew.
        let misfit = self.change(piece, |piece| match piece {
            Piece::Run(run) => {
                let (label, value) = split_item(run.item(index), is_member);
                let edit = change.locate(value, Default::default(), place);
                let [first, second] = edit.parts;
                let item =
                    [label, &value[..edit.range.start], first, second, &value[edit.range.end..]].concat();
                if item.len() > ITEM_MAX {
                    return Some(item);
                }
                run.splice(index..index + 1, Some(&item));
                None
            }
            Piece::Large(large) => {
                large.node.edit(place, change);
                (large.head.len() + large.node.json().text_len() < LARGE_MIN).then(|| {
                    let mut item = large.head[1..].to_vec();
                    large.node.json().print(&mut item);
                    item
                })
            }
        });
        match misfit {
            Some(item) => {
                self.remove(rank..rank + 1);
                self.insert(rank, &item);
            }
            None => self.split_if_long(piece),
        }
    }

    /// Gives back the room that was reserved for further items.
    pub fn shrink(&mut self) {
        self.shrink_last();
        self.pieces.shrink_to_fit();
        self.firsts.shrink_to_fit();
    }

    pub fn repack(&mut self, repacking: &mut Repacking) {
        repacking.block(&mut self.pieces);
        repacking.block(&mut self.firsts);
        repacking.each(&mut self.pieces, Piece::repack);
    }

    /// See [`Node::dismantle`]. Afterwards the container can only be dropped.
    pub fn dismantle(&mut self, steps: &mut usize) -> bool {
        while *steps > 0 {
            if !self.names.as_mut().is_some_and(|names| names.dismantle()) {
                match self.pieces.last_mut() {
                    None => return true,
                    Some(Piece::Large(large)) => {
                        if !large.node.dismantle(steps) {
                            return false;
                        }
                    }
                    Some(Piece::Run(_)) => {}
                }
                self.pieces.pop();
            }
            *steps = steps.saturating_sub(1);
        }
        false
    }

    /// Panics unless the rules hold, and the ranks, sums and names agree with the pieces.
    pub fn check_invariants(&self) {
        assert_eq!(self.firsts.len(), self.pieces.len());
        let mut len = 0;
        for (piece, &first) in self.pieces.iter().zip(&self.firsts) {
            piece.check_invariants(self.is_object);
            assert_eq!(first as usize, len);
            len += piece.len();
        }
        let sum = |of: fn(&Piece) -> usize| self.pieces.iter().map(of).sum();
        assert_eq!(
            (self.len, self.pieces_text, self.pieces_memory),
            (len, sum(Piece::text_len), sum(Piece::memory))
        );
        match &self.names {
            Some(names) => names.check_invariants(&self.pieces),
            None => assert!(!self.is_object || len <= SEARCHED_MAX),
        }
    }

    /// Returns the piece of the item with this rank, and its index there. Behind the last item, that is a piece after the last.
    fn locate(&self, rank: usize) -> (usize, usize) {
        if rank >= self.len {
            return (self.pieces.len(), 0);
        }
        let piece = self.firsts.partition_point(|&first| first as usize <= rank) - 1;
        (piece, rank - self.firsts[piece] as usize)
    }

    /// Changes a piece, and corrects the sums.
    fn change<T>(&mut self, piece: usize, change: impl FnOnce(&mut Piece) -> T) -> T {
        let piece = &mut self.pieces[piece];
        self.pieces_text -= piece.text_len();
        self.pieces_memory -= piece.memory();
        let result = change(piece);
        self.pieces_text += piece.text_len();
        self.pieces_memory += piece.memory();
        result
    }

    fn shrink_last(&mut self) {
        if let Some(last) = self.pieces.len().checked_sub(1) {
            self.change(last, |piece| {
                if let Piece::Run(run) = piece {
                    run.shrink();
                }
            });
        }
    }

    fn split_if_long(&mut self, piece: usize) {
        if let Piece::Run(run) = &self.pieces[piece]
            && let Some(middle) = run.middle()
        {
            self.split(piece, middle);
        }
    }

    /// Moves the items of a run from this index on into a new run.
    fn split(&mut self, piece: usize, index: usize) {
        let rest = self.change(piece, |piece| match piece {
            Piece::Run(run) => Piece::Run(Box::new(run.split_off(index))),
            Piece::Large(_) => unreachable!("one item is not split"),
        });
        self.add_piece(piece + 1, self.firsts[piece] as usize + index, rest);
        if let (Some(names), rest) = (&mut self.names, &self.pieces[piece + 1]) {
            for name in rest.names(0..rest.len()) {
                names.remove(name, piece);
                names.add(name, piece + 1);
            }
        }
    }

    fn add_piece(&mut self, at: usize, first: usize, piece: Piece) {
        self.pieces_text += piece.text_len();
        self.pieces_memory += piece.memory();
        self.pieces.insert(at, piece);
        self.firsts.insert(at, first as u32);
        if let Some(names) = &mut self.names {
            names.insert_piece(at);
        }
    }

    fn remove_pieces(&mut self, pieces: Range<usize>) {
        for piece in self.pieces.drain(pieces.clone()) {
            self.pieces_text -= piece.text_len();
            self.pieces_memory -= piece.memory();
        }
        self.firsts.drain(pieces.clone());
        if let Some(names) = &mut self.names {
            names.remove_pieces(pieces);
        }
        if self.pieces.len() < self.pieces.capacity() / 4 {
            self.shrink();
        }
    }
}

/// The items of a container, in their order.
pub struct Items<'a> {
    pieces: &'a [Piece],
    index: usize,
    are_members: bool,
}

impl<'a> Iterator for Items<'a> {
    type Item = Child<'a>;

    fn next(&mut self) -> Option<Child<'a>> {
        let (piece, later) = self.pieces.split_first()?;
        let child = piece.child(self.index, self.are_members);
        self.index += 1;
        if self.index == piece.len() {
            (self.pieces, self.index) = (later, 0);
        }
        Some(child)
    }
}
