//! A slice on its way to the core that will hold it: its keys with their memory, and the background work on them.
//!
//! ```text
//!     give_slice --Slice--> take_slice            pointers only: no key is copied
//! ```
//!
//! Active expiry and defragmentation go on where they were, so they come to an end however often a slice moves.

use crate::biggest::Coverage;
use crate::defragment::Round;
use crate::expire::BegunTables;
use crate::keyspace::Keyspace;
use crate::lend::LentKeys;
use crate::memory::SliceMemory;
use crate::removed::RemovedTable;
use slot::Slot;

/// All that a keyspace has of one slice. A `Slice` that is dropped leaks its large values.
#[must_use]
pub struct Slice {
    number: u8,
    keys: LentKeys,
    memory: SliceMemory,
    unnamed: Vec<RemovedTable>,
    expiry: BegunTables,
    defragmentation: Round,
    biggest: Coverage,
}

impl Slice {
    /// Returns which slice it is.
    pub fn number(&self) -> u8 {
        self.number
    }
}

impl Keyspace {
    /// Returns the slices that the keyspace holds, one bit each. Loans do not change them.
    #[inline]
    pub fn slices(&self) -> u64 {
        self.memory.slices()
    }

    /// Returns whether a slot belongs to one of [`Keyspace::slices`].
    #[inline]
    pub fn holds(&self, slot: Slot) -> bool {
        self.memory.holds(slot)
    }

    /// Returns a test for the slots of some slices.
    pub(crate) fn slots_of(&self, slices: u64) -> impl Fn(Slot) -> bool + Copy + use<> {
        let cores = self.setup().cores;
        move |slot| slices >> slot::home_of(slot, cores) & 1 == 1
    }

    /// Returns whether a slice is here and can leave: none of its values is pinned, and no reader has yet to hear of a flush or of
    /// an expired key. The keyspace does not know what is lent, so the caller has to check that.
    pub fn may_give_slice(&self, slice: u8) -> bool {
        let is_inside = self.slots_of(1 << slice);
        self.slices() >> slice & 1 == 1
            && !self.pins.has_any_in(is_inside)
            && !self.expired.iter().any(|key| is_inside(key.slot))
            && !self.observer.has_change_of_all()
    }

    /// Takes out a slice for which [`Keyspace::may_give_slice`] holds. None of its slots may be lent.
    pub fn give_slice(&mut self, slice: u8) -> Slice {
        assert!(self.may_give_slice(slice), "slice {slice} cannot leave");
        let is_inside = self.slots_of(1 << slice);
        let given = Slice {
            number: slice,
            keys: self.split_off_keys(slice),
            memory: self.memory.give_slice(slice),
            unnamed: self.garbage.dropped.extract_if(.., |table| is_inside(table.slot)).collect(),
            expiry: self.expiry_walk.leave(is_inside),
            defragmentation: self.defragmenter.leave(slice),
            biggest: self.biggest.coverage(),
        };
        if self.slices() == 0 {
            self.biggest = Default::default();
        }
        self.adapt_to_slices();
        self.note_departure();
        given
    }

    /// Takes over a slice of another keyspace of the node.
    pub fn take_slice(&mut self, mut slice: Slice) {
        self.memory.take_slice(slice.memory);
        let hull = self.borrow_all(slice.keys);
        assert!(hull.is_empty(), "a slot is held by one core at a time");
        self.garbage.dropped.append(&mut slice.unnamed);
        self.expiry_walk.join(slice.expiry);
        self.defragmenter.join(slice.defragmentation);
        self.biggest.limit_coverage(slice.biggest);
        self.eviction_sample.search.note_victim();
        self.note_arrival(true);
        self.adapt_to_slices();
    }
}

#[cfg(test)]
mod tests;
