//! Slots that any core marks for a while, and at which all cores look.

use slot::{Slot, ones};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

/// Slots share so many counters. A slot that only seems marked makes a command slower, and no more.
const COUNTERS: usize = 1024;

/// The marks of a node.
#[derive(Debug)]
pub struct MarkedSlots {
    /// How many [`Marks`] there are, and how many of them stand for all slots.
    holders: AtomicU32,
    on_all: AtomicU32,
    by_slot: [AtomicU32; COUNTERS],
}

impl Default for MarkedSlots {
    fn default() -> MarkedSlots {
        MarkedSlots { holders: 0.into(), on_all: 0.into(), by_slot: [const { AtomicU32::new(0) }; COUNTERS] }
    }
}

impl MarkedSlots {
    /// Returns whether a slot is marked. `None` stands for any slot.
    #[inline]
    pub fn has(&self, slot: Option<Slot>) -> bool {
        let is_set = |count: &AtomicU32| count.load(Ordering::SeqCst) > 0;
        match slot {
            None => is_set(&self.holders),
            Some(slot) => is_set(&self.on_all) || is_set(&self.by_slot[slot.index() % COUNTERS]),
        }
    }
}

/// Keeps some slots marked until it is dropped.
#[derive(Debug)]
pub struct Marks {
    node: Arc<MarkedSlots>,
    is_on_all: bool,
    /// The counters that it has raised, one bit each.
    counters: [u64; COUNTERS / 64],
}

impl Marks {
    /// Returns the marks of no slot.
    pub fn new(node: &Arc<MarkedSlots>) -> Marks {
        node.holders.fetch_add(1, Ordering::SeqCst);
        Marks { node: Arc::clone(node), is_on_all: false, counters: Default::default() }
    }

    /// Marks a slot. `None` stands for all slots.
    pub fn add(&mut self, slot: Option<Slot>) {
        let (was_set, count) = match slot.map(|slot| slot.index() % COUNTERS) {
            None => (std::mem::replace(&mut self.is_on_all, true), &self.node.on_all),
            Some(at) => {
                let (word, bit) = (&mut self.counters[at / 64], 1 << (at % 64));
                (std::mem::replace(word, *word | bit) & bit != 0, &self.node.by_slot[at])
            }
        };
        if !was_set {
            count.fetch_add(1, Ordering::SeqCst);
        }
    }
}

impl Drop for Marks {
    fn drop(&mut self) {
        let MarkedSlots { holders, on_all, by_slot } = &*self.node;
        let words = self.counters.iter().zip(by_slot.chunks(64));
        let raised = words.flat_map(|(&word, counts)| ones(word).map(move |bit| &counts[usize::from(bit)]));
        for count in raised.chain(self.is_on_all.then_some(on_all)).chain([holders]) {
            count.fetch_sub(1, Ordering::SeqCst);
        }
    }
}
