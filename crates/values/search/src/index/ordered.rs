//! A sorted list in chunks: of numeric values, of keys, of terms and of stems.
//!
//! An entry has 64 bits to sort by, and the number of a document or a term. For a key or a term these bits are its first eight bytes,
//! and the caller breaks ties by the whole text, which lies elsewhere. A `BTreeSet` could neither do that nor tell its memory.

use datatypes::footprint::allocated;

/// The most entries of a chunk.
const CHUNK: usize = 256;
/// A chunk grows by so many entries.
const GROWTH: usize = 32;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(C, packed(4))]
pub struct Entry {
    pub rank: u64,
    pub number: u32,
}

/// The place before an entry, or the end. A change of the list makes it invalid.
#[derive(Clone, Copy)]
pub struct Place {
    chunk: usize,
    at: usize,
}

#[derive(Default)]
pub struct Ordered {
    /// No chunk is empty.
    chunks: Vec<Vec<Entry>>,
    /// The last entry of each chunk.
    lasts: Vec<Entry>,
    chunk_bytes: usize,
}

/// Returns the first eight bytes of a text, as a rank.
#[inline]
pub fn abbreviation(text: &[u8]) -> u64 {
    match text.first_chunk() {
        Some(first) => u64::from_be_bytes(*first),
        None => text.iter().enumerate().fold(0, |rank, (at, &byte)| rank | u64::from(byte) << (56 - 8 * at)),
    }
}

/// Returns how many entries of a chunk have a lower rank. A chunk is seldom in the cache. A binary search would wait for one cache
/// line after the other, but the loads of each of these two rounds overlap.
#[inline]
fn count_below(entries: &[Entry], rank: u64) -> usize {
    const STRIDE: usize = 16;
    let strides =
        entries.as_chunks::<STRIDE>().0.iter().filter(|stride| stride[STRIDE - 1].rank < rank).count();
    let rest = &entries[strides * STRIDE..];
    strides * STRIDE + rest[..rest.len().min(STRIDE)].iter().filter(|entry| entry.rank < rank).count()
}

fn bytes_of(chunk: &Vec<Entry>) -> usize {
    allocated(chunk.capacity() * size_of::<Entry>())
}

impl Ordered {
    pub fn memory(&self) -> usize {
        self.chunk_bytes + self.chunks.capacity() * (size_of::<Vec<Entry>>() + size_of::<Entry>())
    }

    /// Returns the place before the first entry that has at least this rank, and is not `before` among those of this rank.
    #[inline]
    pub fn seek(&self, rank: u64, before: impl Fn(u32) -> bool) -> Place {
        let among_ties = |entries: &[Entry], first: usize| {
            let is_before = |entry: &Entry| entry.rank == rank && before(entry.number);
            match entries.get(first).is_some_and(is_before) {
                true => first + 1 + entries[first + 1..].partition_point(is_before),
                false => first,
            }
        };
        let chunk = among_ties(&self.lasts, self.lasts.partition_point(|entry| entry.rank < rank));
        let at = self.chunks.get(chunk).map_or(0, |entries| among_ties(entries, count_below(entries, rank)));
        Place { chunk, at }
    }

    /// Returns the place of an entry in a list whose ties are sorted by number.
    pub fn place_of(&self, entry: Entry) -> Place {
        self.seek(entry.rank, |number| number < entry.number)
    }

    #[inline]
    pub fn get(&self, place: Place) -> Option<Entry> {
        self.chunks.get(place.chunk).map(|chunk| chunk[place.at])
    }

    pub fn from(&self, place: Place) -> impl Iterator<Item = Entry> + '_ {
        let first = self.chunks.get(place.chunk).map_or(&[][..], |chunk| &chunk[place.at..]);
        first.iter().chain(self.chunks.iter().skip(place.chunk + 1).flatten()).copied()
    }

    pub fn iter(&self) -> impl DoubleEndedIterator<Item = Entry> + '_ {
        self.chunks.iter().flatten().copied()
    }

    /// Returns about how many entries have a rank from `low` to `high`.
    pub fn estimate(&self, low: u64, high: u64) -> usize {
        let position = |place: Place| place.chunk * CHUNK * 3 / 4 + place.at;
        position(self.seek(high, |_| true)).saturating_sub(position(self.seek(low, |_| false)))
    }

    pub fn insert(&mut self, place: Place, entry: Entry) {
        if self.chunks.is_empty() {
            self.chunks.push(Vec::new());
            self.lasts.push(entry);
        }
        let index = place.chunk.min(self.chunks.len() - 1);
        let chunk = &mut self.chunks[index];
        let at = if index == place.chunk { place.at } else { chunk.len() };
        self.chunk_bytes -= bytes_of(chunk);
        if chunk.len() == chunk.capacity() {
            chunk.reserve_exact(GROWTH);
        }
        chunk.insert(at, entry);
        let upper = (chunk.len() >= CHUNK).then(|| {
            let upper = chunk.split_off(CHUNK / 2);
            *chunk = chunk.to_vec();
            upper
        });
        self.chunk_bytes += bytes_of(chunk);
        self.lasts[index] = chunk[chunk.len() - 1];
        if let Some(upper) = upper {
            self.chunk_bytes += bytes_of(&upper);
            self.lasts.insert(index + 1, upper[upper.len() - 1]);
            self.chunks.insert(index + 1, upper);
        }
    }

    /// Removes the entry behind a place.
    pub fn remove(&mut self, place: Place) {
        let index = place.chunk;
        self.chunk_bytes -= bytes_of(&self.chunks[index]);
        self.chunks[index].remove(place.at);
        if self.chunks.get(index + 1).is_some_and(|next| next.len() + self.chunks[index].len() <= CHUNK / 2) {
            let next = self.chunks.remove(index + 1);
            self.lasts.remove(index + 1);
            self.chunk_bytes -= bytes_of(&next);
            self.chunks[index].extend_from_slice(&next);
        }
        let chunk = &mut self.chunks[index];
        let Some(&last) = chunk.last() else {
            self.chunks.remove(index);
            self.lasts.remove(index);
            return;
        };
        if chunk.capacity() > chunk.len() + 2 * GROWTH {
            *chunk = chunk.to_vec();
        }
        self.chunk_bytes += bytes_of(chunk);
        self.lasts[index] = last;
    }

    /// Frees chunks, and takes one from `steps` for each. Returns whether nothing is left.
    pub fn dismantle(&mut self, steps: &mut usize) -> bool {
        let count = self.chunks.len().min(*steps);
        *steps -= count;
        self.chunks.truncate(self.chunks.len() - count);
        self.lasts.truncate(self.chunks.len());
        self.chunks.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn the_list_is_a_sorted_set_while_it_grows_and_shrinks() {
        let (mut list, mut model) = (Ordered::default(), BTreeSet::new());
        for round in 0..60_000u64 {
            let random = xxhash_rust::xxh3::xxh3_64(&round.to_le_bytes());
            let entry = Entry { rank: random % 7, number: (random >> 8) as u32 % 500 };
            if round / 15_000 % 2 == 0 {
                if model.insert(entry) {
                    list.insert(list.place_of(entry), entry);
                }
            } else if model.remove(&entry) {
                list.remove(list.place_of(entry));
            }
            if round % 500 == 0 {
                assert!(list.from(list.place_of(entry)).eq(model.range(entry..).copied()));
                assert_eq!(list.chunk_bytes, list.chunks.iter().map(bytes_of).sum::<usize>());
            }
        }
        assert!(list.iter().eq(model.iter().copied()));
    }
}
