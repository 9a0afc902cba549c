//! Entries too long for a bucket, or for a leaf of a sorted set. Each has a block of its own, and a number that never changes.
//!
//! ```text
//!     page   256 slots: a block, or the number of the next free slot
//!     block  | length of the key 2 | key | value |
//!            | 65535 | length of the key 8 | hash 8 | key | value |
//! ```
//!
//! 1. The hash stands beside a very long key, so that splitting a bucket need not read keys of megabytes.
//! 2. A value has a block apart if the key would push it into a much larger size of the allocator.
//! 3. Pages are not freed before the last entry is removed, because the numbers in buckets would have to change.

use super::keyed_hash;
use crate::footprint::{allocated, of_vector};
use crate::repack::Repacking;
use std::mem;
use std::ops::Range;

const PAGE: usize = 256;
/// Rule 1 holds for longer keys.
const MOST_REHASHED: usize = 1024;
const HAS_HASH: [u8; 2] = [255; 2];
/// Marks the end of the list of free slots.
const NONE: u32 = u32::MAX;

#[derive(Clone, Debug)]
enum Slot {
    Used(Box<[u8]>),
    /// A block without a value, and the value.
    Apart(Box<[Box<[u8]>; 2]>),
    Free(u32),
}

/// The long entries of a dict.
#[derive(Clone, Debug)]
pub(crate) struct Longs {
    pages: Vec<Vec<Slot>>,
    free: u32,
    used: usize,
    /// The bytes of all blocks.
    bytes: usize,
}

/// Returns the bytes before a key of this length.
fn front_of(key: usize) -> usize {
    if key > MOST_REHASHED { 18 } else { 2 }
}

fn pack(hash: u64, key: &[u8], value: &[u8]) -> Box<[u8]> {
    let mut block = Vec::with_capacity(front_of(key.len()) + key.len() + value.len());
    if key.len() > MOST_REHASHED {
        block.extend_from_slice(&HAS_HASH);
        block.extend_from_slice(&(key.len() as u64).to_le_bytes());
        block.extend_from_slice(&hash.to_le_bytes());
    } else {
        block.extend_from_slice(&(key.len() as u16).to_le_bytes());
    }
    block.extend_from_slice(key);
    block.extend_from_slice(value);
    block.into_boxed_slice()
}

fn number_at(block: &[u8], at: usize) -> u64 {
    u64::from_le_bytes(block[at..at + 8].try_into().expect("a slice of eight bytes"))
}

/// Returns where the key of a block lies.
#[inline]
fn key_in(block: &[u8]) -> Range<usize> {
    let len = match [block[0], block[1]] {
        HAS_HASH => number_at(block, 2) as usize,
        short => u16::from_le_bytes(short).into(),
    };
    front_of(len)..front_of(len) + len
}

impl Slot {
    fn of(hash: u64, key: &[u8], value: &[u8]) -> Slot {
        let of_key = front_of(key.len()) + key.len();
        match Slot::heap_apart(of_key, value.len()) < allocated(of_key + value.len()) {
            true => Slot::Apart(Box::new([pack(hash, key, &[]), value.into()])),
            false => Slot::Used(pack(hash, key, value)),
        }
    }

    fn heap_apart(of_key: usize, of_value: usize) -> usize {
        allocated(size_of::<[Box<[u8]>; 2]>()) + allocated(of_key) + allocated(of_value)
    }

    /// Returns the bytes of the slot's blocks.
    fn heap(&self) -> usize {
        match self {
            Slot::Used(block) => allocated(block.len()),
            Slot::Apart(blocks) => Slot::heap_apart(blocks[0].len(), blocks[1].len()),
            Slot::Free(_) => 0,
        }
    }

    /// Returns the block that has the key, and the value.
    #[inline]
    fn parts(&self) -> (&[u8], &[u8]) {
        match self {
            Slot::Used(block) => (block, &block[key_in(block).end..]),
            Slot::Apart(blocks) => (&blocks[0], &blocks[1]),
            Slot::Free(_) => panic!("bucket points at a free slot"),
        }
    }
}

impl Longs {
    pub(crate) fn new() -> Longs {
        Longs { pages: Vec::new(), free: NONE, used: 0, bytes: 0 }
    }

    /// Moves the blocks that lie in sparse pages.
    pub(crate) fn repack(&mut self, repacking: &mut Repacking) {
        repacking.each(&mut self.pages, |page, repacking| {
            repacking.block(page);
            repacking.each(page, |slot, repacking| match slot {
                Slot::Used(block) => repacking.slice(block),
                Slot::Apart(blocks) => blocks.iter_mut().for_each(|block| repacking.slice(block)),
                Slot::Free(_) => {}
            });
        });
    }

    fn slot(&self, number: u32) -> &Slot {
        &self.pages[number as usize / PAGE][number as usize % PAGE]
    }

    fn slot_mut(&mut self, number: u32) -> &mut Slot {
        &mut self.pages[number as usize / PAGE][number as usize % PAGE]
    }

    /// Returns the key and the value of an entry.
    pub(crate) fn get(&self, number: u32) -> (&[u8], &[u8]) {
        let (block, value) = self.slot(number).parts();
        (&block[key_in(block)], value)
    }

    /// Returns the hash of an entry's key, which was made with this seed.
    pub(crate) fn hash(&self, number: u32, seed: u64) -> u64 {
        let (block, _) = self.slot(number).parts();
        match block.starts_with(&HAS_HASH) {
            true => number_at(block, 10),
            false => keyed_hash(seed, &block[key_in(block)]),
        }
    }

    pub(crate) fn value_mut(&mut self, number: u32) -> &mut [u8] {
        match self.slot_mut(number) {
            Slot::Used(block) => {
                let at = key_in(block).end;
                &mut block[at..]
            }
            Slot::Apart(blocks) => &mut blocks[1],
            Slot::Free(_) => panic!("bucket points at a free slot"),
        }
    }

    pub(crate) fn insert(&mut self, hash: u64, key: &[u8], value: &[u8]) -> u32 {
        let new = Slot::of(hash, key, value);
        self.bytes += new.heap();
        self.used += 1;
        if self.free != NONE {
            let number = self.free;
            let slot = self.slot_mut(number);
            let Slot::Free(next) = mem::replace(slot, new) else {
                panic!("the list of free slots holds a used one");
            };
            self.free = next;
            return number;
        }
        if self.pages.last().is_none_or(|page| page.len() == PAGE) {
            self.pages.push(Vec::new());
        }
        let last = self.pages.len() - 1;
        let page = &mut self.pages[last];
        if page.len() == page.capacity() {
            // The page grows by 4, 8, .. up to 256 slots, so that a dict of a few long entries has no page
            // of 6 KB.
            page.reserve_exact(page.len().max(4).min(PAGE - page.len()));
        }
        page.push(new);
        u32::try_from(last * PAGE + page.len() - 1).expect("a dict holds less than 2^32 long entries")
    }

    pub(crate) fn replace(&mut self, number: u32, hash: u64, key: &[u8], value: &[u8]) {
        if self.get(number).1.len() == value.len() {
            return self.value_mut(number).copy_from_slice(value);
        }
        let new = Slot::of(hash, key, value);
        self.bytes += new.heap();
        self.bytes -= mem::replace(self.slot_mut(number), new).heap();
    }

    pub(crate) fn remove(&mut self, number: u32) {
        let next = mem::replace(&mut self.free, number);
        let old = mem::replace(self.slot_mut(number), Slot::Free(next));
        assert!(!matches!(old, Slot::Free(_)), "a long entry is removed once");
        self.bytes -= old.heap();
        self.used -= 1;
        if self.used == 0 {
            *self = Longs::new();
        }
    }

    /// Returns the bytes of the entries' blocks.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the bytes of heap in use.
    pub(crate) fn memory(&self) -> usize {
        let full = self.pages.len().saturating_sub(1) * allocated(PAGE * size_of::<Slot>());
        self.bytes + full + self.pages.last().map_or(0, of_vector) + of_vector(&self.pages)
    }

    /// Frees up to `steps` entries. Returns how many steps are left over.
    pub(crate) fn dismantle(&mut self, mut steps: usize) -> usize {
        while steps > 0 {
            let Some(page) = self.pages.last_mut() else { break };
            match page.pop() {
                Some(Slot::Free(_)) => {}
                Some(slot) => {
                    self.bytes -= slot.heap();
                    steps -= 1;
                }
                None => {
                    self.pages.pop();
                    steps -= 1;
                }
            }
        }
        steps
    }

    /// Returns whether no page is left.
    pub(crate) fn is_dismantled(&self) -> bool {
        self.pages.is_empty()
    }

    /// Panics unless exactly the slots with these numbers are used, all others are listed as free, and the sums are right.
    pub(crate) fn check_invariants(&self, mut numbers: Vec<u32>) {
        let slots = || self.pages.iter().flatten();
        assert!(self.pages.iter().rev().skip(1).all(|page| page.len() == PAGE));
        assert!(self.pages.iter().all(|page| (1..=PAGE).contains(&page.capacity())));
        assert_eq!(self.pages.is_empty(), numbers.is_empty());
        numbers.sort_unstable();
        let used = (0..).zip(slots()).filter(|(_, slot)| !matches!(slot, Slot::Free(_)));
        assert!(used.map(|(number, _)| number).eq(numbers.iter().copied()), "each long entry has one owner");
        assert_eq!((self.used, self.bytes), (numbers.len(), slots().map(Slot::heap).sum()));
        let mut free = self.free;
        for _ in self.used..slots().count() {
            assert_ne!(free, NONE, "a free slot is lost");
            let Slot::Free(next) = self.slot(free) else { panic!("slot {free} is listed as free") };
            free = *next;
        }
        assert_eq!(free, NONE);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_takes_little_more_than_the_blocks_of_its_key_and_value_would() {
        let mut longs = Longs::new();
        for (key, value) in [(36, 300), (36, 1000), (36, 4096), (500, 0), (1025, 0), (5000, 2048)] {
            let (key, value) = (vec![255; key], vec![7; value]);
            let number = longs.insert(keyed_hash(1, &key), &key, &value);
            assert_eq!(
                (longs.get(number), longs.hash(number, 1)),
                ((&key[..], &value[..]), keyed_hash(1, &key))
            );
            assert!(longs.bytes() <= allocated(key.len()) + allocated(value.len()) + 32);
            longs.replace(number, keyed_hash(1, &key), &key, &[8; 2040]);
            assert_eq!(longs.get(number), (&key[..], &[8; 2040][..]));
            longs.remove(number);
        }
    }
}
