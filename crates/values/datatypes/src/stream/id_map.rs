//! A map ordered by id, for lists of pending entries and the expiries of a hash. It is compact if ids are added in order.
//!
//! ```text
//!     chunks   1-0 -> [(1-0, v) (1-1, v) .. 64 of them]   7-3 -> [(7-4, v) ..]   9-0 -> ...
//! ```
//!
//! 1. No chunk is empty, none has more than [`CHUNK`] pairs, and chunks stand in the order of their ids.
//! 2. The key of a chunk is not above its first id, and above all ids of the chunk before. So a chunk keeps
//!    its key when its first pair is removed.
//! 3. Ids that are added in order fill whole chunks. A chunk that has shrunk to a quarter is joined to a
//!    neighbour if both then have room left.
//! 4. Every operation on one id moves at most one chunk, a few KB.

use super::id::StreamId;
use crate::footprint::{of_tree, of_vector, with_same_capacity};
use crate::repack::Repacking;
use std::collections::btree_map::{self, BTreeMap};

/// The greatest number of pairs in a chunk: 2.5 KB of the group's pending entries.
const CHUNK: usize = 64;

type Chunk<V> = Vec<(StreamId, V)>;

/// A map from ids to values.
#[derive(Debug)]
pub struct IdMap<V> {
    chunks: BTreeMap<StreamId, Chunk<V>>,
    len: usize,
    /// The bytes of heap of the chunks.
    heap: usize,
}

impl<V> Default for IdMap<V> {
    fn default() -> IdMap<V> {
        IdMap { chunks: BTreeMap::new(), len: 0, heap: 0 }
    }
}

impl<V: Clone> Clone for IdMap<V> {
    fn clone(&self) -> IdMap<V> {
        IdMap {
            chunks: self.chunks.iter().map(|(&key, chunk)| (key, with_same_capacity(chunk))).collect(),
            ..*self
        }
    }
}

impl<V> IdMap<V> {
    /// Returns the number of ids.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Returns the bytes of heap in use.
    pub fn memory(&self) -> usize {
        self.heap + of_tree::<StreamId, Chunk<V>>(self.chunks.len())
    }

    /// Returns the value of an id.
    pub fn get(&self, id: StreamId) -> Option<&V> {
        let (_, chunk) = self.chunks.range(..=id).next_back()?;
        let at = find(chunk, id).ok()?;
        Some(&chunk[at].1)
    }

    /// Returns the lowest id.
    pub fn first(&self) -> Option<StreamId> {
        self.chunks.values().next()?.first().map(|pair| pair.0)
    }

    /// Returns the highest id.
    pub fn last(&self) -> Option<StreamId> {
        self.chunks.values().next_back()?.last().map(|pair| pair.0)
    }

    /// Returns the lowest id that is not below `from`, and its value.
    pub fn first_from(&self, from: StreamId) -> Option<(StreamId, &V)> {
        self.range(from).next()
    }

    /// Returns all pairs from an id on, in order.
    pub fn range(&self, from: StreamId) -> Pairs<'_, V> {
        match self.chunks.range(..=from).next_back() {
            Some((&key, chunk)) => {
                let start = find(chunk, from).unwrap_or_else(|at| at);
                let mut rest = self.chunks.range(key..);
                rest.next();
                Pairs { chunk: chunk[start..].iter(), rest }
            }
            None => Pairs { chunk: [].iter(), rest: self.chunks.range(from..) },
        }
    }

    /// Sets the value of an id. Returns the value that it had.
    pub fn insert(&mut self, id: StreamId, value: V) -> Option<V> {
        if let Some((_, chunk)) = self.chunks.range_mut(..=id).next_back() {
            return match find(chunk, id) {
                Ok(at) => Some(std::mem::replace(&mut chunk[at].1, value)),
                Err(at) => {
                    self.insert_new(at, id, value);
                    None
                }
            };
        }
        // The id is below all others, so the first chunk takes it and gets a lower key.
        match self.chunks.pop_first() {
            Some((_, chunk)) => {
                self.chunks.insert(id, chunk);
                self.insert_new(0, id, value);
            }
            None => self.add_chunk(id, vec![(id, value)]),
        }
        None
    }

    /// Inserts a new id at its place in the chunk that takes it.
    fn insert_new(&mut self, at: usize, id: StreamId, value: V) {
        let (_, chunk) = self.chunks.range_mut(..=id).next_back().expect("the caller found the chunk");
        if at == CHUNK {
            return self.add_chunk(id, vec![(id, value)]);
        }
        self.heap -= of_vector(chunk);
        let mut upper = chunk.split_off(if chunk.len() < CHUNK { chunk.len() } else { CHUNK / 2 });
        let (part, at) = match at.checked_sub(chunk.len()) {
            Some(at @ 1..) => (&mut upper, at),
            _ => (&mut *chunk, at),
        };
        if part.len() == part.capacity() {
            // Ids in order will fill the chunk, but others may not.
            let more = if at == part.len() { part.len() } else { part.len() / 4 };
            part.reserve_exact(more.clamp(1, CHUNK - part.len()));
        }
        part.insert(at, (id, value));
        if !upper.is_empty() {
            chunk.shrink_to_fit();
        }
        self.heap += of_vector(chunk) + of_vector(&upper);
        self.len += 1;
        if let Some(&(key, _)) = upper.first() {
            self.chunks.insert(key, upper);
        }
    }

    /// Adds a chunk of new pairs.
    fn add_chunk(&mut self, key: StreamId, chunk: Chunk<V>) {
        self.heap += of_vector(&chunk);
        self.len += chunk.len();
        self.chunks.insert(key, chunk);
    }

    /// Removes an id. Returns its value.
    pub fn remove(&mut self, id: StreamId) -> Option<V> {
        let (&key, chunk) = self.chunks.range_mut(..=id).next_back()?;
        let at = find(chunk, id).ok()?;
        let (_, value) = chunk.remove(at);
        self.len -= 1;
        if chunk.is_empty() {
            self.drop_chunk(key);
        } else if chunk.len() < CHUNK / 4 {
            self.join(key);
        }
        Some(value)
    }

    /// Removes all pairs that `keep` refuses, in one pass.
    pub fn retain(&mut self, mut keep: impl FnMut(StreamId, &V) -> bool) {
        let mut len = 0;
        let mut heap = 0;
        self.chunks.retain(|_, chunk| {
            chunk.retain(|(id, value)| keep(*id, value));
            if chunk.len() < CHUNK / 4 {
                chunk.shrink_to_fit();
            }
            len += chunk.len();
            heap += of_vector(chunk);
            !chunk.is_empty()
        });
        self.len = len;
        self.heap = heap;
        self.free_empty_tree();
    }

    /// Moves the chunks that lie in sparse pages.
    pub fn repack(&mut self, repacking: &mut Repacking) {
        let chunks = &mut self.chunks;
        repacking.numbered(
            move |from| {
                chunks.range_mut(StreamId::from_number(from)..).map(|(id, chunk)| (id.to_number(), chunk))
            },
            |chunk, repacking| repacking.block(chunk),
        );
    }

    /// Frees about `steps` chunks. Returns whether nothing is left.
    pub fn dismantle(&mut self, steps: usize) -> bool {
        for _ in 0..steps {
            let Some((&key, chunk)) = self.chunks.first_key_value() else { break };
            self.len -= chunk.len();
            self.drop_chunk(key);
        }
        self.chunks.is_empty()
    }

    /// Returns the number of chunks, which is the number of steps that dismantling takes.
    pub fn chunks(&self) -> usize {
        self.chunks.len()
    }

    /// Panics unless invariants 1 and 2 and the sums hold.
    pub fn check_invariants(&self) {
        let (mut len, mut heap, mut below) = (0, 0, None);
        for (&key, chunk) in &self.chunks {
            assert!((1..=CHUNK).contains(&chunk.len()) && chunk.is_sorted_by(|this, next| this.0 < next.0));
            assert!(below < Some(key) && key <= chunk[0].0, "chunk {key:?} has a wrong key");
            (len, heap, below) =
                (len + chunk.len(), heap + of_vector(chunk), chunk.last().map(|pair| pair.0));
        }
        assert_eq!((self.len, self.heap), (len, heap));
    }

    fn drop_chunk(&mut self, key: StreamId) {
        let chunk = self.chunks.remove(&key).expect("the caller found the chunk");
        self.heap -= of_vector(&chunk);
        self.free_empty_tree();
    }

    /// Frees the node that an empty tree would keep.
    fn free_empty_tree(&mut self) {
        if self.chunks.is_empty() {
            self.chunks = BTreeMap::new();
        }
    }

    /// Joins a small chunk to a neighbour if both fit into one with room left.
    fn join(&mut self, key: StreamId) {
        let len = self.chunks[&key].len();
        let roomy = |other: &Chunk<V>| len + other.len() <= CHUNK / 2;
        let next = self.chunks.range(key..).nth(1).filter(|(_, other)| roomy(other)).map(|(&key, _)| key);
        let previous =
            || self.chunks.range(..key).next_back().filter(|(_, other)| roomy(other)).map(|(&key, _)| key);
        let (into, from) = match next {
            Some(next) => (key, next),
            None => match previous() {
                Some(previous) => (previous, key),
                None => return,
            },
        };
        let moved = self.chunks.remove(&from).expect("just found");
        self.heap -= of_vector(&moved);
        let chunk = self.chunks.get_mut(&into).expect("just found");
        let before = of_vector(chunk);
        chunk.extend(moved);
        self.heap += of_vector(chunk) - before;
    }
}

fn find<V>(chunk: &Chunk<V>, id: StreamId) -> Result<usize, usize> {
    // Most ids are added behind all others and removed from the front.
    match chunk.last() {
        Some((last, _)) if *last < id => Err(chunk.len()),
        _ => chunk.binary_search_by_key(&id, |pair| pair.0),
    }
}

/// Pairs in the order of their ids.
#[derive(Clone, Debug)]
pub struct Pairs<'a, V> {
    chunk: std::slice::Iter<'a, (StreamId, V)>,
    rest: btree_map::Range<'a, StreamId, Chunk<V>>,
}

impl<'a, V> Iterator for Pairs<'a, V> {
    type Item = (StreamId, &'a V);

    fn next(&mut self) -> Option<(StreamId, &'a V)> {
        loop {
            if let Some((id, value)) = self.chunk.next() {
                return Some((*id, value));
            }
            self.chunk = self.rest.next()?.1.iter();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_in_order_leave_no_holes_and_drain_to_nothing() {
        let mut map = IdMap::default();
        for number in 0..10_000 {
            map.insert(StreamId::new(number, 0), number);
        }
        assert_eq!(map.chunks(), 10_000usize.div_ceil(CHUNK));
        assert!(map.memory() < 10_000 * 26);
        // Nine of ten ids are removed. Those that are left lie close together again.
        for number in (0..10_000).filter(|number| number % 10 != 0) {
            map.remove(StreamId::new(number, 0));
        }
        assert_eq!(map.len(), 1000);
        assert!(map.chunks() < 1000 / 8, "{} chunks", map.chunks());
        for number in (0..10_000).step_by(10) {
            assert_eq!(map.remove(StreamId::new(number, 0)), Some(number));
        }
        assert_eq!((map.memory(), map.first()), (0, None));
    }
}
