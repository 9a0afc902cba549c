//! The chunks of an array, in the order of their indexes.
//!
//! ```text
//!     One(chunk)            Many:  group | group | ..          a group: up to 128 chunks
//! ```
//!
//! 1. No group is empty. So the first chunk of each group tells where the group begins.
//! 2. A chunk has a [`Place`] of two small numbers, which is valid until a chunk is added or removed.
//! 3. The directory counts the memory of all blocks, so every change of a chunk goes through [`Directory::change`].

use crate::chunk::Chunk;
use datatypes::footprint::of_vector;
use datatypes::repack::Repacking;

/// Adding or removing a chunk moves at most so many others.
pub(crate) const GROUP_MAX: usize = 128;

/// Where a chunk is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Place {
    pub group: usize,
    pub chunk: usize,
}

#[derive(Clone)]
enum Chunks {
    /// A small array needs no further blocks.
    One(Chunk),
    Many(Vec<Vec<Chunk>>),
}

impl Chunks {
    /// Counts the bytes of the groups and of the chunks' blocks.
    fn memory(&self) -> usize {
        match self {
            Chunks::One(chunk) => chunk.memory(),
            Chunks::Many(groups) => groups.iter().map(memory_of).sum(),
        }
    }
}

pub(crate) struct Directory {
    chunks: Chunks,
    /// The bytes of the groups and of the chunks' blocks.
    memory: usize,
}

impl Default for Directory {
    fn default() -> Directory {
        Directory { chunks: Chunks::Many(Vec::new()), memory: 0 }
    }
}

impl Clone for Directory {
    fn clone(&self) -> Directory {
        // The blocks of a copy have no spare room.
        let chunks = self.chunks.clone();
        Directory { memory: chunks.memory(), chunks }
    }
}

fn memory_of(group: &Vec<Chunk>) -> usize {
    of_vector(group) + group.iter().map(Chunk::memory).sum::<usize>()
}

fn shrink<T>(items: &mut Vec<T>) {
    if items.len() <= items.capacity() / 4 {
        items.shrink_to(2 * items.len());
    }
}

impl Directory {
    pub fn memory(&self) -> usize {
        self.memory + if let Chunks::Many(groups) = &self.chunks { of_vector(groups) } else { 0 }
    }

    /// Returns the chunks of a group, or none if there is no such group.
    fn group(&self, group: usize) -> &[Chunk] {
        match &self.chunks {
            Chunks::One(chunk) if group == 0 => std::slice::from_ref(chunk),
            Chunks::One(_) => &[],
            Chunks::Many(groups) => groups.get(group).map_or(&[], Vec::as_slice),
        }
    }

    pub fn get(&self, place: Place) -> Option<&Chunk> {
        self.group(place.group).get(place.chunk)
    }

    /// Returns the last chunk that begins at this index or before it, or else the first chunk.
    pub fn find(&self, index: u64) -> Option<(Place, &Chunk)> {
        let group = match &self.chunks {
            Chunks::One(_) => 0,
            Chunks::Many(groups) => groups.partition_point(|group| group[0].first <= index).saturating_sub(1),
        };
        let chunk = self.group(group).partition_point(|chunk| chunk.first <= index).saturating_sub(1);
        self.at(Place { group, chunk })
    }

    pub fn last(&self) -> Option<&Chunk> {
        match &self.chunks {
            Chunks::One(chunk) => Some(chunk),
            Chunks::Many(groups) => groups.last()?.last(),
        }
    }

    fn at(&self, place: Place) -> Option<(Place, &Chunk)> {
        Some((place, self.get(place)?))
    }

    pub fn next(&self, Place { group, chunk }: Place) -> Option<(Place, &Chunk)> {
        self.at(Place { group, chunk: chunk + 1 }).or_else(|| self.at(Place { group: group + 1, chunk: 0 }))
    }

    pub fn previous(&self, Place { group, chunk }: Place) -> Option<(Place, &Chunk)> {
        self.at(match chunk.checked_sub(1) {
            Some(chunk) => Place { group, chunk },
            None => Place { group: group.checked_sub(1)?, chunk: self.group(group - 1).len() - 1 },
        })
    }

    /// Changes a chunk. The caller removes it if it becomes empty.
    pub fn change<T>(&mut self, place: Place, change: impl FnOnce(&mut Chunk) -> T) -> T {
        let chunk = match &mut self.chunks {
            Chunks::One(chunk) => chunk,
            Chunks::Many(groups) => &mut groups[place.group][place.chunk],
        };
        self.memory -= chunk.memory();
        let result = change(chunk);
        self.memory += chunk.memory();
        result
    }

    /// Puts a chunk at a place, which may be the one behind the last chunk of a group.
    pub fn insert(&mut self, place: Place, chunk: Chunk) {
        self.memory += chunk.memory();
        let mut groups = match std::mem::replace(&mut self.chunks, Chunks::Many(Vec::new())) {
            Chunks::Many(groups) if groups.is_empty() => {
                self.chunks = Chunks::One(chunk);
                return;
            }
            Chunks::Many(groups) => groups,
            Chunks::One(only) => {
                let mut group = Vec::with_capacity(2);
                group.push(only);
                self.memory += of_vector(&group);
                vec![group]
            }
        };
        let group = &mut groups[place.group];
        self.memory -= of_vector(group);
        let mut second = Vec::new();
        match (group.len(), place.chunk) {
            (..GROUP_MAX, at) => group.insert(at, chunk),
            // An array that grows at its end leaves full groups.
            (_, GROUP_MAX) => second.push(chunk),
            (_, at) => {
                second = group.split_off(GROUP_MAX / 2);
                match at.checked_sub(GROUP_MAX / 2) {
                    Some(at) => second.insert(at, chunk),
                    None => group.insert(at, chunk),
                }
            }
        }
        self.memory += of_vector(group) + of_vector(&second);
        if !second.is_empty() {
            groups.insert(place.group + 1, second);
        }
        self.chunks = Chunks::Many(groups);
    }

    /// Takes a chunk out. The places of the chunks before it stay valid.
    pub fn remove(&mut self, place: Place) -> Chunk {
        let chunk = match &mut self.chunks {
            Chunks::One(only) => {
                let only = std::mem::take(only);
                self.chunks = Chunks::Many(Vec::new());
                only
            }
            Chunks::Many(groups) => {
                let group = &mut groups[place.group];
                self.memory -= of_vector(group);
                let chunk = group.remove(place.chunk);
                if group.is_empty() {
                    groups.remove(place.group);
                    shrink(groups);
                } else {
                    shrink(group);
                    self.memory += of_vector(group);
                }
                chunk
            }
        };
        self.memory -= chunk.memory();
        chunk
    }

    /// Panics unless the rules of the directory and its chunks hold. Returns the number of elements.
    pub fn check_invariants(&self) -> u64 {
        if let Chunks::Many(groups) = &self.chunks {
            assert!(groups.iter().all(|group| (1..=GROUP_MAX).contains(&group.len())));
        }
        assert_eq!(self.memory, self.chunks.memory());
        let (mut count, mut least) = (0, 0);
        for (_, chunk) in std::iter::successors(self.at(Place::default()), |&(place, _)| self.next(place)) {
            chunk.check_invariants();
            assert!(chunk.first >= least, "the chunks are in order");
            (count, least) = (count + chunk.count as u64, chunk.last + 1);
        }
        count
    }

    /// Frees about so many chunks at the end. Returns whether at most one is left.
    pub fn dismantle(&mut self, mut steps: usize) -> bool {
        let Chunks::Many(groups) = &mut self.chunks else { return true };
        while let Some(group) = groups.pop() {
            self.memory -= memory_of(&group);
            steps = steps.saturating_sub(group.len());
            if steps == 0 {
                break;
            }
        }
        groups.is_empty()
    }

    pub fn repack(&mut self, repacking: &mut Repacking) {
        match &mut self.chunks {
            Chunks::One(chunk) => chunk.repack(repacking),
            Chunks::Many(groups) => {
                repacking.block(groups);
                repacking.each(groups, |group, repacking| {
                    repacking.block(group);
                    repacking.each(group, Chunk::repack);
                });
            }
        }
    }
}
