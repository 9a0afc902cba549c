//! The slots of a job, as ranges in the order in which the operator has typed them.

use resp::{Args, parse_integer};
use slot::{Slot, SlotRange, SlotSet};
use std::fmt;

/// Ranges of slots that do not overlap.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SlotRanges(Vec<SlotRange>);

/// Why arguments are no ranges of slots. The texts are those of Valkey.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RangesError {
    /// No number stands where the ranges begin.
    #[error("No slot ranges specified")]
    Missing,
    /// The arguments end after the first slot of a range.
    #[error("No end slot for final slot range")]
    NoEnd,
    /// An argument is not a slot.
    #[error("Invalid or out of range slot")]
    BadSlot,
    /// The first slot of a range is above its last one.
    #[error("Start slot number {0} is greater than end slot number {1}.")]
    Reversed(Slot, Slot),
    /// A range has a slot of an earlier one.
    #[error("Slot range {}-{} overlaps with previous range {}-{}.", .0.first, .0.last, .1.first, .1.last)]
    Overlap(SlotRange, SlotRange),
}

impl SlotRanges {
    /// Reads pairs of slots from the argument `at` on, up to the first argument that is no number, and moves `at` there.
    pub fn parse(args: Args<'_>, at: &mut usize) -> Result<SlotRanges, RangesError> {
        let slot = |arg: &[u8]| {
            let number = parse_integer(arg).and_then(|number| u16::try_from(number).ok());
            number.and_then(Slot::new).ok_or(RangesError::BadSlot)
        };
        let (mut ranges, mut seen) = (Vec::<SlotRange>::new(), SlotSet::new());
        while let Some(first) = args.try_get(*at).filter(|arg| parse_integer(arg).is_some()) {
            let first = slot(first)?;
            let last = slot(args.try_get(*at + 1).ok_or(RangesError::NoEnd)?)?;
            let range = SlotRange::new(first, last).ok_or(RangesError::Reversed(first, last))?;
            if !range.slots().all(|slot| seen.insert(slot)) {
                let earlier = ranges.iter().find(|earlier| earlier.first <= last && first <= earlier.last);
                return Err(RangesError::Overlap(range, *earlier.expect("it has the slot that was seen")));
            }
            ranges.push(range);
            *at += 2;
        }
        match ranges.is_empty() {
            true => Err(RangesError::Missing),
            false => Ok(SlotRanges(ranges)),
        }
    }

    /// Returns the ranges of a set, in ascending order.
    pub fn from_set(slots: &SlotSet) -> SlotRanges {
        SlotRanges(slots.ranges().map(|(first, last)| SlotRange { first, last }).collect())
    }

    /// Returns the ranges, in their order.
    pub fn iter(&self) -> impl Iterator<Item = SlotRange> + '_ {
        self.0.iter().copied()
    }

    /// Returns all slots of the ranges.
    pub fn set(&self) -> SlotSet {
        let mut slots = SlotSet::new();
        self.iter().for_each(|range| slots.insert_range(range));
        slots
    }

    /// Returns the arguments that [`SlotRanges::parse`] reads.
    pub fn arguments(&self) -> impl Iterator<Item = String> + '_ {
        self.iter().flat_map(|range| [range.first.to_string(), range.last.to_string()])
    }
}

/// As in Valkey, a range of one slot has both ends, too: `3300-3301 10-10`.
impl fmt::Display for SlotRanges {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let texts: Vec<String> = self.iter().map(|range| format!("{}-{}", range.first, range.last)).collect();
        f.write_str(&texts.join(" "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use resp::OwnedBatch;

    fn parse(text: &str) -> Result<(String, usize), String> {
        let (command, mut at) = (OwnedBatch::of(&text.split(' ').collect::<Vec<_>>()), 0);
        let ranges = SlotRanges::parse(command.args(0), &mut at).map_err(|error| error.to_string())?;
        Ok((ranges.to_string(), at))
    }

    #[test]
    fn ranges_keep_their_order_and_end_at_a_word() {
        assert_eq!(parse("3300 3301 10 10 NODE 5"), Ok(("3300-3301 10-10".into(), 4)));
    }

    #[test]
    fn wrong_ranges_get_the_errors_of_valkey() {
        for (text, error) in [
            ("NODE", "No slot ranges specified"),
            ("1 2 3", "No end slot for final slot range"),
            ("1 NODE", "Invalid or out of range slot"),
            ("1 16384", "Invalid or out of range slot"),
            ("5 2", "Start slot number 5 is greater than end slot number 2."),
            ("9 9 1 5 3 7", "Slot range 3-7 overlaps with previous range 1-5."),
        ] {
            assert_eq!(parse(text), Err(error.into()));
        }
    }
}
