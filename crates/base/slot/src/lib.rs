//! Hash slots: the slot of a key, and sets and ranges of slots.
//!
//! A node owns, locks, moves, counts and migrates whole slots, so nearly every crate uses this one. It has only
//! arithmetic: the owners of slots are in `cluster` and `node`.
//!
//! ```text
//!     key           foo{user:1}:cart
//!     hash tag          ^^^^^^           between the first `{` and the first `}` after it
//!     slot          crc16(b"user:1") % 16384
//! ```
//!
//! 1. An empty tag (`{}x`) or one that is not closed (`{a`) does not count: the whole key is hashed.
//! 2. Only the first `{` counts, and the first `}` after it: `foo{{bar}}zap` hashes `{bar`.
//! 3. The CRC is CRC16/XMODEM (polynomial 0x1021, start 0, nothing reflected), by specification.
//! 4. A `Slot` is always below 16384, so it can be the index of an array of that length without a check.
//!
//! Follows the Redis Cluster specification, "Key distribution model" and "Hash tags".

mod crc16;
mod homes;
mod range;
mod set;
mod tag;

pub use self::crc16::crc16;
pub use homes::{Homes, ones};
pub use range::{ParseRangeError, SlotRange};
pub use set::{Ranges, SlotSet, Slots};
pub use tag::tag_of;

use std::fmt;

/// The number of slots.
pub const SLOTS: u16 = 16384;

/// [`SLOTS`] as the length of an array.
pub const SLOT_COUNT: usize = SLOTS as usize;

/// A hash slot, always below [`SLOTS`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Slot(u16);

impl Slot {
    /// Slot 0.
    pub const MIN: Slot = Slot(0);
    /// Slot 16383.
    pub const MAX: Slot = Slot(SLOTS - 1);

    /// Returns the slot with this number, or `None` if there is none.
    #[inline]
    pub const fn new(number: u16) -> Option<Slot> {
        if number < SLOTS { Some(Slot(number)) } else { None }
    }

    /// Returns the slot's number.
    #[inline]
    pub const fn get(self) -> u16 {
        self.0
    }

    /// Returns the slot's number as an index of an array of [`SLOT_COUNT`]. The mask changes nothing: it tells the
    /// compiler of invariant 4, so that the access needs no bounds check.
    #[inline]
    pub const fn index(self) -> usize {
        self.0 as usize & (SLOT_COUNT - 1)
    }

    /// Returns every slot, in order.
    pub fn all() -> impl DoubleEndedIterator<Item = Slot> + ExactSizeIterator {
        (0..SLOTS).map(Slot)
    }

    /// Returns the slot after this one, or `None` after the last.
    #[inline]
    pub const fn next(self) -> Option<Slot> {
        Slot::new(self.0 + 1)
    }
}

impl fmt::Display for Slot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Debug for Slot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "slot {}", self.0)
    }
}

impl From<Slot> for u16 {
    fn from(slot: Slot) -> u16 {
        slot.0
    }
}

impl TryFrom<u16> for Slot {
    type Error = OutOfRange;

    fn try_from(number: u16) -> Result<Slot, OutOfRange> {
        Slot::new(number).ok_or(OutOfRange(number))
    }
}

/// The error for a number that is not a hash slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OutOfRange(pub u16);

impl fmt::Display for OutOfRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} is not a hash slot (0 to {})", self.0, SLOTS - 1)
    }
}

impl std::error::Error for OutOfRange {}

/// Returns the slot of a key.
#[inline]
pub fn slot_of(key: &[u8]) -> Slot {
    Slot(crc16(hashed_part(key)) & (SLOTS - 1))
}

/// How many neighbouring slots have the same home core. The number is small enough that the cores of a cluster node,
/// which has only a part of the slots, get about as many slots each. And it is large enough to keep the reply to
/// CLUSTER SLOTS short when it lists cores.
pub const SLOTS_IN_A_ROW: usize = 128;

/// Returns the slice of a slot: the number of the core that holds the slot while all cores are active. [`Homes`] tells where
/// a slice is at present. `cores` is the number of cores of the node.
#[inline]
pub fn home_of(slot: Slot, cores: u8) -> u8 {
    (slot.index() / SLOTS_IN_A_ROW % usize::from(cores)) as u8
}

/// Returns the first slot of each row of slots whose home is `core`. There is none if the node has no such core.
pub fn rows_of(core: u8, cores: u8) -> impl Iterator<Item = Slot> {
    let end = if core < cores { SLOT_COUNT / SLOTS_IN_A_ROW } else { 0 };
    (usize::from(core)..end).step_by(usize::from(cores)).map(|row| Slot((row * SLOTS_IN_A_ROW) as u16))
}

/// Returns all slots whose home is `core`.
pub fn slots_at(core: u8, cores: u8) -> impl Iterator<Item = Slot> {
    rows_of(core, cores).flat_map(|Slot(first)| (first..).take(SLOTS_IN_A_ROW).map(Slot))
}

/// Returns the part of a key that is hashed: its tag if it has one, and otherwise the whole key.
#[inline(always)]
pub fn hashed_part(key: &[u8]) -> &[u8] {
    if has_brace(key) { tag_or_key(key) } else { key }
}

/// Returns whether there is a `{`; most keys have none. It compares many bytes at a time, the last piece overlapping those before.
#[inline(always)]
fn has_brace(key: &[u8]) -> bool {
    fn is_in<const N: usize>(piece: &[u8; N]) -> bool {
        piece.iter().fold(false, |found, &byte| found | (byte == b'{'))
    }
    if let Some(last) = key.last_chunk::<16>() {
        is_in(last) || key.as_chunks::<16>().0.iter().any(is_in)
    } else if let Some((first, last)) = key.first_chunk::<8>().zip(key.last_chunk::<8>()) {
        is_in(first) | is_in(last)
    } else {
        key.contains(&b'{')
    }
}

#[inline(never)]
fn tag_or_key(key: &[u8]) -> &[u8] {
    let Some(open) = key.iter().position(|&byte| byte == b'{') else { return key };
    let rest = &key[open + 1..];
    match rest.iter().position(|&byte| byte == b'}') {
        Some(close) if close > 0 => &rest[..close],
        _ => key,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn the_rows_of_a_core_have_the_slots_whose_home_it_is() {
        for (core, cores) in [(0, 1), (1, 2), (2, 3), (3, 3), (63, 64)] {
            let at_home: SlotSet = Slot::all().filter(|&slot| home_of(slot, cores) == core).collect();
            assert_eq!(SlotSet::of_home(core, cores), at_home);
        }
    }

    #[test]
    fn known_keys_have_their_published_slots() {
        for (key, slot) in [("foo", 12182), ("bar", 5061), ("hello", 866), ("{tag}1", 8338), ("", 0)] {
            assert_eq!(slot_of(key.as_bytes()).get(), slot, "{key}");
        }
    }

    #[test]
    fn only_a_closed_and_filled_tag_is_hashed_alone() {
        for (key, part) in [
            ("{user1000}.following", "user1000"),
            ("a{b}c", "b"),
            ("{}x", "{}x"),
            ("foo{}{bar}", "foo{}{bar}"),
            ("{a", "{a"),
            ("a}b", "a}b"),
            ("}{a}", "a"),
            ("foo{{bar}}zap", "{bar"),
            ("foo{bar}{zap}", "bar"),
            ("{", "{"),
            ("{}", "{}"),
        ] {
            assert_eq!(hashed_part(key.as_bytes()), part.as_bytes(), "{key}");
        }
        assert_eq!(slot_of(b"{user1000}.following"), slot_of(b"{user1000}.followers"));
    }

    #[test]
    fn a_slot_is_below_16384() {
        assert_eq!(Slot::new(16383), Some(Slot::MAX));
        assert_eq!(Slot::new(16384), None);
        assert_eq!(Slot::MAX.next(), None);
        assert_eq!(Slot::try_from(20000), Err(OutOfRange(20000)));
        assert_eq!(Slot::all().len(), SLOT_COUNT);
        assert_eq!(Slot::MAX.to_string(), "16383");
    }

    #[test]
    fn a_brace_is_seen_wherever_it_stands() {
        for len in 0..40 {
            for filler in [0, b'a', b'z', b'|', 0xFB, 0xFF] {
                let mut key = vec![filler; len];
                assert!(!has_brace(&key));
                for at in 0..len {
                    key[at] = b'{';
                    assert!(has_brace(&key), "{len} bytes, at {at}");
                    key[at] = filler;
                }
            }
        }
    }

    proptest! {
        #[test]
        fn a_key_without_braces_is_hashed_whole(key in "[^{}]*") {
            let expected = ::crc16::State::<::crc16::XMODEM>::calculate(key.as_bytes()) % SLOTS;
            prop_assert_eq!(slot_of(key.as_bytes()).get(), expected);
        }

        #[test]
        fn keys_of_one_tag_share_a_slot(tag in "[^{}]+", before in "[^{}]*", after in "[{}a-z]*") {
            let key = format!("{before}{{{tag}}}{after}");
            prop_assert_eq!(slot_of(key.as_bytes()), slot_of(tag.as_bytes()));
        }
    }
}
