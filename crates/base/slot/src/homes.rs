//! Which core holds which slots.
//!
//! The slots of a node are divided into as many *slices* as the node has cores ([`home_of`]). While all cores are active, each holds
//! the slice with its own number. The slice of a parked core is held by an active one.

use crate::{SLOT_COUNT, SLOTS_IN_A_ROW, Slot, home_of};

/// Returns the numbers of the bits that are set, in ascending order. Sets of cores and sets of slices have one bit for each.
pub fn ones(mut set: u64) -> impl Iterator<Item = u8> + Clone {
    std::iter::from_fn(move || {
        let number = (set != 0).then(|| set.trailing_zeros() as u8)?;
        set &= set - 1;
        Some(number)
    })
}

/// The core that holds each slot when the slot is not lent. A look-up needs no division.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Homes {
    rows: [u8; SLOT_COUNT / SLOTS_IN_A_ROW],
    cores: u8,
    holders: u64,
}

impl Homes {
    /// Makes the table of a node whose cores are all active.
    pub fn new(cores: u8) -> Homes {
        Homes::with_active(cores, cores)
    }

    /// Makes the table of a node whose first `active` cores hold all slices.
    pub fn with_active(cores: u8, active: u8) -> Homes {
        Homes::from_fn(cores, |slice| slice % active)
    }

    /// Makes a table from the core that holds each slice.
    pub fn from_fn(cores: u8, holder_of: impl Fn(u8) -> u8) -> Homes {
        let rows = std::array::from_fn(|row| holder_of(home_of(Slot((row * SLOTS_IN_A_ROW) as u16), cores)));
        Homes { rows, cores, holders: rows.iter().fold(0, |holders, core| holders | 1 << core) }
    }

    /// Returns the home core of a slot.
    #[inline]
    pub fn of(&self, slot: Slot) -> u8 {
        self.rows[slot.index() / SLOTS_IN_A_ROW]
    }

    /// Returns the core that holds a slice.
    #[inline]
    pub fn of_slice(&self, slice: u8) -> u8 {
        self.rows[usize::from(slice)]
    }

    /// Returns all cores of the node, one bit each.
    pub fn all_cores(&self) -> u64 {
        u64::MAX >> (64 - self.cores)
    }

    /// Returns the cores that hold any slice, one bit each.
    #[inline]
    pub fn holders(&self) -> u64 {
        self.holders
    }

    /// Returns the slices that a core holds, one bit each.
    pub fn slices_of(&self, core: u8) -> u64 {
        (0..self.cores).fold(0, |slices, slice| slices | u64::from(self.of_slice(slice) == core) << slice)
    }

    /// Returns whether a core holds all slices.
    #[inline]
    pub fn are_all_at(&self, core: u8) -> bool {
        self.holders == 1 << core
    }

    /// Notes that a core holds these slices, one bit each.
    pub fn set(&mut self, slices: u64, core: u8) {
        let holder_of = |slice: u8| if slices & 1 << slice != 0 { core } else { self.of_slice(slice) };
        *self = Homes::from_fn(self.cores, holder_of);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_slots_of_a_slice_move_together() {
        let mut homes = Homes::with_active(5, 2);
        assert_eq!((homes.holders(), homes.slices_of(0), homes.slices_of(1)), (0b11, 0b10101, 0b01010));
        homes.set(0b01010, 0);
        assert!(homes.are_all_at(0));
        homes.set(1 << 3, 3);
        assert!(Slot::all().all(|slot| homes.of(slot) == if home_of(slot, 5) == 3 { 3 } else { 0 }));
        assert_eq!(ones(homes.holders()).collect::<Vec<_>>(), [0, 3]);
    }
}
