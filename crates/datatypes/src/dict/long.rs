//! Entries too long for a bucket, or for a leaf of a sorted set. Each has a block of its own, and a number that never changes.
//!
//! ```text
//!     page   256 slots: a block, or the number of the next free slot
//!     block  | hash 8 | length of the key 8 | key | value |
//! ```
//!
//! The hash stands beside the key so that splitting a bucket need not read keys of megabytes. Pages are not
//! freed before the last entry is removed, because the numbers in buckets would have to change.

use crate::footprint::{allocated, of_vector};
use crate::gather::Gathering;
use std::mem;

const PAGE: usize = 256;
const FRONT: usize = 16;
/// Marks the end of the list of free slots.
const NONE: u32 = u32::MAX;

#[derive(Clone, Debug)]
enum Slot {
    Used(Box<[u8]>),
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

fn pack(hash: u64, key: &[u8], value: &[u8]) -> Box<[u8]> {
    let mut block = Vec::with_capacity(FRONT + key.len() + value.len());
    block.extend_from_slice(&hash.to_le_bytes());
    block.extend_from_slice(&(key.len() as u64).to_le_bytes());
    block.extend_from_slice(key);
    block.extend_from_slice(value);
    block.into_boxed_slice()
}

fn number_at(block: &[u8], at: usize) -> u64 {
    u64::from_le_bytes(block[at..at + 8].try_into().expect("a slice of eight bytes"))
}

impl Longs {
    pub(crate) fn new() -> Longs {
        Longs { pages: Vec::new(), free: NONE, used: 0, bytes: 0 }
    }

    /// Moves the blocks that lie in sparse pages.
    pub(crate) fn gather(&mut self, gathering: &mut Gathering) {
        gathering.each(&mut self.pages, |page, gathering| {
            gathering.block(page);
            gathering.each(page, |slot, gathering| {
                if let Slot::Used(block) = slot {
                    gathering.slice(block);
                }
            });
        });
    }

    fn block(&self, number: u32) -> &[u8] {
        match &self.pages[number as usize / PAGE][number as usize % PAGE] {
            Slot::Used(block) => block,
            Slot::Free(_) => panic!("bucket points at a free slot"),
        }
    }

    fn slot_mut(&mut self, number: u32) -> &mut Slot {
        &mut self.pages[number as usize / PAGE][number as usize % PAGE]
    }

    /// Returns the key and the value of an entry.
    pub(crate) fn get(&self, number: u32) -> (&[u8], &[u8]) {
        let block = self.block(number);
        block[FRONT..].split_at(number_at(block, 8) as usize)
    }

    /// Returns the hash of an entry's key.
    pub(crate) fn hash(&self, number: u32) -> u64 {
        number_at(self.block(number), 0)
    }

    pub(crate) fn value_mut(&mut self, number: u32) -> &mut [u8] {
        match self.slot_mut(number) {
            Slot::Used(block) => {
                let key = number_at(block, 8) as usize;
                &mut block[FRONT + key..]
            }
            Slot::Free(_) => panic!("bucket points at a free slot"),
        }
    }

    pub(crate) fn insert(&mut self, hash: u64, key: &[u8], value: &[u8]) -> u32 {
        let block = pack(hash, key, value);
        self.bytes += allocated(block.len());
        self.used += 1;
        if self.free != NONE {
            let number = self.free;
            let slot = self.slot_mut(number);
            let Slot::Free(next) = mem::replace(slot, Slot::Used(block)) else {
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
            // of 4 KB.
            page.reserve_exact(page.len().max(4).min(PAGE - page.len()));
        }
        page.push(Slot::Used(block));
        u32::try_from(last * PAGE + page.len() - 1).expect("a dict holds less than 2^32 long entries")
    }

    pub(crate) fn replace(&mut self, number: u32, hash: u64, key: &[u8], value: &[u8]) {
        let old = self.block(number).len();
        if old == FRONT + key.len() + value.len() {
            self.value_mut(number).copy_from_slice(value);
            return;
        }
        let block = pack(hash, key, value);
        self.bytes = self.bytes - allocated(old) + allocated(block.len());
        *self.slot_mut(number) = Slot::Used(block);
    }

    pub(crate) fn remove(&mut self, number: u32) {
        let next = self.free;
        let Slot::Used(block) = mem::replace(self.slot_mut(number), Slot::Free(next)) else {
            panic!("a long entry is removed once");
        };
        self.free = number;
        self.bytes -= allocated(block.len());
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
        let full = self.pages.len().saturating_sub(1) * PAGE * mem::size_of::<Slot>();
        self.bytes + full + self.pages.last().map_or(0, of_vector) + of_vector(&self.pages)
    }

    /// Frees up to `steps` entries. Returns how many steps are left over.
    pub(crate) fn dismantle(&mut self, mut steps: usize) -> usize {
        while steps > 0 {
            let Some(page) = self.pages.last_mut() else { break };
            match page.pop() {
                Some(Slot::Used(block)) => {
                    self.bytes -= allocated(block.len());
                    steps -= 1;
                }
                Some(Slot::Free(_)) => {}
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
}
