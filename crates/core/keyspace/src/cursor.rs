//! The cursor of SCAN: the place at which an iteration goes on.
//!
//! ```text
//!     slot (14 bits) << 38 | next hash prefix (38 bits)       0 is the start and the end
//! ```
//!
//! The keys of a slot are visited in the order of the top 38 bits of their hash, and all keys with
//! the same 38 bits (a hash prefix) are visited together. Growth, shrinkage, splits and
//! defragmentation keep that order, so a key that is there during the whole iteration is visited
//! exactly once.

use crate::place::Place;
use slot::{SLOTS, Slot};

pub(crate) const PREFIX_BITS: u32 = 38;

/// A place in the iteration over a database.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Cursor(u64);

impl Cursor {
    /// The start of an iteration. As a result, it means the end.
    pub const START: Cursor = Cursor(0);

    /// How many bits a cursor has.
    pub const BITS: u32 = SLOTS.ilog2() + PREFIX_BITS;

    /// Makes a cursor from its number. Every number is valid: past the last slot
    /// there are no keys.
    pub const fn new(number: u64) -> Cursor {
        Cursor(number)
    }

    /// Returns the number of the cursor.
    pub const fn get(self) -> u64 {
        self.0
    }

    /// Returns the start of a slot, or the end if the number is past the last slot.
    pub const fn at_slot(number: u16) -> Cursor {
        if number >= SLOTS { Cursor(0) } else { Cursor((number as u64) << PREFIX_BITS) }
    }

    /// Returns the cursor at which the iteration visits a key.
    pub const fn of(place: Place) -> Cursor {
        Cursor((place.slot.get() as u64) << PREFIX_BITS | place.hash >> (64 - PREFIX_BITS))
    }

    /// Returns the slot in which the iteration goes on, if there is one.
    pub fn slot(self) -> Option<Slot> {
        u16::try_from(self.0 >> PREFIX_BITS).ok().and_then(Slot::new)
    }

    /// Returns the first hash prefix that has not been visited.
    pub(crate) const fn prefix(self) -> u64 {
        self.0 & ((1 << PREFIX_BITS) - 1)
    }

    /// Returns the cursor after all keys of a slot below `prefix` were visited. The prefix may be one
    /// past the last.
    pub(crate) fn within(slot: Slot, prefix: u64) -> Cursor {
        if prefix >> PREFIX_BITS != 0 {
            Cursor::at_slot(slot.get() + 1)
        } else {
            Cursor(u64::from(slot.get()) << PREFIX_BITS | prefix)
        }
    }
}
