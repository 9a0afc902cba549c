//! The one order that all cores of a node follow.
//!
//! Work that concerns several cores is an *entry*. The core that creates it, its owner, gives each of these cores a
//! *share* of it. All entries have one order, and each core does its shares in that order. So the result is one that a
//! single thread could have produced.
//!
//! ```text
//!     owner:   push the shares --> publish them --> enter: draw a number --> write it into the entry's stamp
//!     others:  now = last number --> take all published shares --> do those up to `now`, the oldest first
//! ```
//!
//! 1. Shares are published before the number is drawn. So a core that reads a number, and then looks at its rings,
//!    finds its share of every entry up to that number.
//! 2. A core may find a share whose entry has no place yet, because the owner was interrupted between the two steps.
//!    The core does not wait: [`Stamp::place`] refuses the entry. The owner then draws again, and gets a higher number
//!    than any that the other core had seen.
//! 3. An entry that writes has a number of its own. An entry that only reads gets the place behind the last number and
//!    draws none, so the log expects no batch from it.
//! 4. The changes that a core makes by itself are numbered by the same counter (rule R1), so they are in one order with
//!    the entries.
//!
//! `tests/model` checks all this with a model checker.
//!
//! Not here: the rings, and what a core does with its share.

#[cfg(loom)]
use loom::sync::atomic::{AtomicU64, Ordering};
#[cfg(not(loom))]
use std::sync::atomic::{AtomicU64, Ordering};

/// A place in the order: that of a number, or the one behind it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Place(u64);

impl Place {
    /// Returns the place of a number, for an entry or change that writes.
    pub fn of(number: u64) -> Place {
        Place(2 * number)
    }

    /// Returns the place behind this number and before the next.
    pub fn behind(number: u64) -> Place {
        Place(2 * number + 1)
    }

    /// Returns the number of this place, or the number that it is behind.
    pub fn number(self) -> u64 {
        self.0 / 2
    }
}

/// The counter of a node's numbers. It has its cache lines to itself.
#[repr(align(128))]
#[derive(Debug)]
pub struct Order(AtomicU64);

impl Order {
    /// Returns an order whose first number is `last + 1`.
    pub fn new(last: u64) -> Order {
        Order(AtomicU64::new(last))
    }

    /// Returns the last number that was drawn.
    pub fn now(&self) -> u64 {
        self.0.load(Ordering::Acquire)
    }

    /// Draws the next number.
    pub fn draw(&self) -> u64 {
        self.0.fetch_add(1, Ordering::AcqRel) + 1
    }

    /// Returns the last number. Unlike `now`, this is a write: a core that draws a number later sees everything that
    /// was published before.
    fn stand_behind(&self) -> u64 {
        self.0.fetch_add(0, Ordering::AcqRel)
    }
}

/// The place of an entry, once it has one. All shares of the entry have the same stamp.
///
/// Without a place, the value is odd and counts the refusals. With a place, it is twice the place.
///
/// - A place is stored with Release and loaded with Acquire. So when a core has done its share and tells another core,
///   that core finds its own share. For an entry that only reads, no number shows that the shares are published.
/// - An owner that finds a refusal knows all numbers that the refusing core knew, and so draws a higher one.
#[derive(Debug)]
pub struct Stamp(AtomicU64);

impl Default for Stamp {
    fn default() -> Stamp {
        Stamp(AtomicU64::new(1))
    }
}

impl Stamp {
    /// Returns the stamp of an entry whose place is known.
    pub fn at(place: Place) -> Stamp {
        Stamp(AtomicU64::new(2 * place.0))
    }

    /// Gives the entry its place, and returns it. All shares must have been published before. `refused` is called with
    /// each number that was drawn and could not be used.
    pub fn enter(&self, order: &Order, writes: bool, mut refused: impl FnMut(u64)) -> Place {
        let mut open = self.0.load(Ordering::Acquire);
        loop {
            debug_assert!(open % 2 == 1, "an entry is entered once");
            let place = match writes {
                true => Place::of(order.draw()),
                false => Place::behind(order.stand_behind()),
            };
            match self.0.compare_exchange(open, 2 * place.0, Ordering::AcqRel, Ordering::Acquire) {
                Ok(_) => return place,
                Err(now) => open = now,
            }
            if writes {
                refused(place.number());
            }
        }
    }

    /// Returns the place of the entry. If it has none yet, returns `None`; the entry will then get a place behind every
    /// number that the caller has seen.
    pub fn place(&self) -> Option<Place> {
        let mut found = self.0.load(Ordering::Acquire);
        while found % 2 == 1 {
            match self.0.compare_exchange(found, found + 2, Ordering::AcqRel, Ordering::Acquire) {
                Ok(_) => return None,
                Err(now) => found = now,
            }
        }
        Some(Place(found / 2))
    }
}

#[cfg(all(test, not(loom)))]
mod tests {
    use super::*;

    #[test]
    fn a_refused_entry_comes_later() {
        let (order, stamp) = (Order::new(4), Stamp::default());
        assert_eq!(stamp.place(), None);
        assert_eq!(order.draw(), 5);
        assert_eq!(stamp.enter(&order, true, |_| panic!("nobody refuses meanwhile")), Place::of(6));
        assert_eq!((stamp.place(), order.now()), (Some(Place::of(6)), 6));
    }

    #[test]
    fn reading_entries_stand_between_numbers() {
        let (order, stamp) = (Order::new(7), Stamp::default());
        let place = stamp.enter(&order, false, |_| panic!("nothing is drawn"));
        assert_eq!((place, order.now()), (Place::behind(7), 7));
        assert!(Place::of(7) < place && place < Place::of(8));
        assert_eq!(place.number(), 7);
    }
}
