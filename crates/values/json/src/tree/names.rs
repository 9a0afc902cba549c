//! Finds the piece that has a member, in an object with many.
//!
//! ```text
//!     name --hash--> entries --> the id of a piece --places--> its index in the container
//! ```
//!
//! A piece keeps its id while others come and go before it. The entries are in a B-tree, which grows without a pause.

use super::piece::Piece;
use crate::text::secret_hash;
use std::collections::BTreeMap;

/// What an entry takes in a B-tree whose nodes are two thirds full.
const ENTRY_BYTES: usize = 20;

#[derive(Clone, Default)]
pub struct Names {
    /// For a hash and an id, how many names in that piece have the hash.
    entries: BTreeMap<(u32, u32), u16>,
    members: usize,
    /// The id of each piece.
    ids: Vec<u32>,
    /// The index of the piece with each id.
    places: Vec<u32>,
    free_ids: Vec<u32>,
}

impl Names {
    pub fn memory(&self) -> usize {
        let numbers = self.ids.capacity() + self.places.capacity() + self.free_ids.capacity();
        size_of::<Names>() + self.members * ENTRY_BYTES + numbers * size_of::<u32>()
    }

    /// Returns the indexes of the pieces that may have this name.
    pub fn pieces(&self, name: &[u8]) -> impl Iterator<Item = usize> + use<'_> {
        let hash = secret_hash(name);
        let entries = self.entries.range((hash, 0)..).take_while(move |(key, _)| key.0 == hash);
        entries.map(|(&(_, id), _)| self.places[id as usize] as usize)
    }

    pub fn add(&mut self, name: &[u8], piece: usize) {
        *self.entries.entry((secret_hash(name), self.ids[piece])).or_default() += 1;
        self.members += 1;
    }

    pub fn remove(&mut self, name: &[u8], piece: usize) {
        let key = (secret_hash(name), self.ids[piece]);
        let count = self.entries.remove(&key).expect("every member has an entry");
        if count > 1 {
            self.entries.insert(key, count - 1);
        }
        self.members -= 1;
    }

    /// Notes a new piece, which has no names yet.
    pub fn insert_piece(&mut self, index: usize) {
        let id = self.free_ids.pop().unwrap_or_else(|| {
            self.places.push(0);
            self.places.len() as u32 - 1
        });
        self.ids.insert(index, id);
        self.renumber(index);
    }

    /// Notes that pieces are gone, whose names were removed before.
    pub fn remove_pieces(&mut self, indexes: std::ops::Range<usize>) {
        self.free_ids.extend(self.ids.drain(indexes.clone()));
        self.renumber(indexes.start);
    }

    fn renumber(&mut self, from: usize) {
        for (index, &id) in self.ids.iter().enumerate().skip(from) {
            self.places[id as usize] = index as u32;
        }
    }

    /// Panics unless the entries are those of the members of these pieces, and each id is that of one piece or free.
    pub fn check_invariants(&self, pieces: &[Piece]) {
        let mut ids = [&self.ids[..], &self.free_ids].concat();
        ids.sort_unstable();
        assert!(self.ids.len() == pieces.len() && ids.into_iter().eq(0..self.places.len() as u32));
        let mut expected = Names { ids: self.ids.clone(), ..Names::default() };
        for (index, piece) in pieces.iter().enumerate() {
            assert_eq!(self.places[self.ids[index] as usize] as usize, index);
            piece.names(0..piece.len()).for_each(|name| expected.add(name, index));
        }
        assert!(self.entries == expected.entries && self.members == expected.members);
    }

    /// Frees about 4 KB of entries. Returns whether there were any.
    pub fn dismantle(&mut self) -> bool {
        (0..4096 / ENTRY_BYTES).map_while(|_| self.entries.pop_last()).count() > 0
    }
}
