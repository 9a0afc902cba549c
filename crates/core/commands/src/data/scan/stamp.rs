//! The numbers that clients get as cursors. They have 31 bits, because programs keep them in an `int` or print them with Lua.
//!
//! ```text
//!     SCAN                    | slot 14 | hash prefix 16 | stamp 1 |
//!     SCAN at a plain port    | slot 14 | hash prefix 12 | stamp 5 |
//!     HSCAN, SSCAN, ZSCAN     | hash prefix 20           | stamp 11 |
//! ```
//!
//! A number with another stamp, or with more bits, begins the iteration anew. That may repeat keys, and misses none. Such a number comes
//! from Ringslot 0.8, or from another primary behind a plain port, whose keys have another order. So at a plain port the stamp
//! tells the primary's epoch. Elsewhere all its bits are set.

use cluster::PlainRoute;
use datatypes::SCAN_GRAIN_BITS;
use keyspace::Cursor;
use state::clients::Session;
use state::facts::CoreFacts;

const NUMBER_BITS: u32 = 31;
const COLLECTION_STAMP_BITS: u32 = SCAN_GRAIN_BITS - 1;
/// No version has given a client a number with more bits.
const OLD_NUMBER_BITS: u32 = 53;

/// Makes and reads the cursors of one client. It has the epoch of the primary, if the client is at a plain port.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Stamp(Option<u64>);

impl Stamp {
    pub fn of(session: &Session, facts: &CoreFacts) -> Stamp {
        Stamp(session.is_plain.then(|| match facts.plain_route() {
            Some(PlainRoute::Here(primary)) => primary.epoch,
            _ => 0,
        }))
    }

    /// Returns how many low bits of a [`Cursor`] have no room in the number. A step of SCAN has to end where they are 0.
    pub fn lost_bits(self) -> u32 {
        Cursor::BITS - NUMBER_BITS + self.bits_in_scan()
    }

    /// Returns the number with which a client goes on at a cursor. It is never 0.
    pub fn write_scan(self, cursor: Cursor) -> u64 {
        self.put(cursor.get() >> self.lost_bits(), self.bits_in_scan())
    }

    /// Returns the cursor at which a client of SCAN goes on.
    pub fn read_scan(self, number: u64) -> Cursor {
        match number >> OLD_NUMBER_BITS {
            0 => Cursor::new(self.take(number, self.bits_in_scan()) << self.lost_bits()),
            _ => Cursor::new(number),
        }
    }

    /// Returns the number for the cursor of a collection. The end is 0 in both.
    pub fn write_collection(self, cursor: u64) -> u64 {
        match cursor {
            0 => 0,
            _ => self.put(cursor >> SCAN_GRAIN_BITS, COLLECTION_STAMP_BITS),
        }
    }

    /// Returns the cursor of a collection at which a client goes on.
    pub fn read_collection(self, number: u64) -> u64 {
        match number >> OLD_NUMBER_BITS {
            0 => self.take(number, COLLECTION_STAMP_BITS) << SCAN_GRAIN_BITS,
            _ => number,
        }
    }

    fn bits_in_scan(self) -> u32 {
        self.0.map_or(1, |_| 5)
    }

    fn put(self, place: u64, bits: u32) -> u64 {
        let all = (1 << bits) - 1;
        place << bits | self.0.map_or(all, |epoch| epoch % (all - 1) + 1)
    }

    fn take(self, number: u64, bits: u32) -> u64 {
        let place = number >> bits;
        let is_own = number >> NUMBER_BITS == 0 && self.put(place, bits) == number;
        place * u64::from(is_own)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_places_have_31_bits_and_come_back() {
        for stamp in [Stamp(None), Stamp(Some(0)), Stamp(Some(u64::MAX))] {
            let last = Cursor::new((1 << Cursor::BITS) - (1 << stamp.lost_bits()));
            assert!(i32::try_from(stamp.write_scan(last)).is_ok());
            assert_eq!(stamp.read_scan(stamp.write_scan(last)), last);
            assert_ne!(stamp.write_scan(Cursor::START), 0);
            let last = (1 << 32) - (1 << SCAN_GRAIN_BITS);
            assert!(i32::try_from(stamp.write_collection(last)).is_ok());
            assert_eq!(stamp.read_collection(stamp.write_collection(last)), last);
        }
    }

    #[test]
    fn numbers_of_another_primary_or_of_release_0_8_begin_anew() {
        let (old, new) = (Stamp(Some(7)), Stamp(Some(8)));
        assert_eq!(new.read_scan(old.write_scan(Cursor::at_slot(900))), Cursor::START);
        assert_eq!(new.read_collection(old.write_collection(1 << 30)), 0);
        for number in [900 << 38, 900 << 38 | 9, 77 << 22, 1 << 52] {
            assert_eq!(Stamp(None).read_scan(number), Cursor::START, "{number}");
            assert_eq!(new.read_scan(number), Cursor::START, "{number}");
        }
        for number in [1 << 30, 3 << 30, 0x1234_5679, 1 << 40 | 9] {
            assert_eq!(Stamp(None).read_collection(number), 0, "{number}");
            assert_eq!(new.read_collection(number), 0, "{number}");
        }
    }
}
