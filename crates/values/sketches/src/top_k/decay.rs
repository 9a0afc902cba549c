//! How an item wears down the count of another item in a bucket.
//!
//! Each time the item is counted, the count falls by one with the probability `decay ^ count`. When it reaches 0, the item
//! takes the bucket. A large increment does not throw the dice for each unit: one throw tells how many units pass until the
//! count falls. If it could fall more than [`MOST_THROWS`] times, one throw stands for several falls.

use crate::{math, murmur};

/// The most throws for one bucket and one increment.
const MOST_THROWS: u32 = 32;

/// Pseudo-random numbers, whose state is a part of the value. The state is never 0, which a reader may take for an empty entry.
#[derive(Clone, Copy, Debug)]
pub(super) struct Dice(u64);

/// What has become of a bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Worn {
    /// Its item keeps it, with this count.
    Kept(u32),
    /// The new item has it, with this count.
    Taken(u32),
}

impl Dice {
    pub fn new(state: u64) -> Dice {
        Dice(state.max(1))
    }

    pub fn state(self) -> u64 {
        self.0
    }

    /// Returns a number above 0 and at most 1.
    fn throw(&mut self) -> f64 {
        *self = Dice::new(self.0.wrapping_add(1));
        ((murmur::hash64(&self.0.to_le_bytes(), 0) >> 11) + 1) as f64 / (1u64 << 53) as f64
    }

    /// Returns after how many tries, at least 1, an event of this probability happens. If that is more than `most`, any higher
    /// number is returned.
    fn tries(&mut self, probability: f64, most: u32) -> u32 {
        let (thrown, miss) = (self.throw(), 1.0 - probability);
        if thrown <= probability {
            1
        } else if most == 1 || miss == 1.0 {
            u32::MAX
        } else {
            // The first try has missed. Where the throw lies among those that miss serves as a new throw.
            let rest = (thrown - probability) / miss;
            ((math::ln(rest) / math::ln(miss)) as u32).saturating_add(2)
        }
    }

    /// Counts another item `times` times in a bucket whose count is at least 1.
    pub fn wear(&mut self, mut count: u32, mut times: u32, decay: f64) -> Worn {
        let stride = count.min(times).div_ceil(MOST_THROWS);
        while times > 0 {
            let tries = self.tries(math::power(decay, count), times);
            let wanted = stride.min(count);
            let falls = wanted.min(times / tries);
            count -= falls;
            times -= falls * tries;
            if count == 0 {
                return Worn::Taken(times + 1);
            }
            if falls < wanted {
                break;
            }
        }
        Worn::Kept(count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the count of the new item, or that of the old one as a negative number.
    fn balance(worn: Worn) -> i64 {
        match worn {
            Worn::Kept(count) => -i64::from(count),
            Worn::Taken(count) => count.into(),
        }
    }

    #[test]
    fn one_increment_does_about_as_much_as_its_units() {
        let dice = &mut Dice::new(0);
        for (count, times, decay) in
            [(5, 4, 0.9), (20, 100, 0.9), (50, 900, 0.9), (300, 400, 0.999), (70, 99, 1.0)]
        {
            let (mut at_once, mut singly) = (0, 0);
            for _ in 0..1000 {
                at_once += balance(dice.wear(count, times, decay));
                singly += balance((0..times).fold(Worn::Kept(count), |worn, _| match worn {
                    Worn::Kept(count) => dice.wear(count, 1, decay),
                    Worn::Taken(count) => Worn::Taken(count + 1),
                }));
            }
            assert!((at_once - singly).abs() < 25 * i64::from(times), "{count} {times}: {at_once} {singly}");
        }
    }

    #[test]
    fn an_increment_takes_few_throws() {
        for decay in [0.5, 0.9, 0.9999, 0.999_999, 1.0] {
            for count in [1, 33, 1000, 99_999, u32::MAX] {
                let mut dice = Dice::new(1);
                dice.wear(count, 100_000, decay);
                assert!(dice.state() <= 2 + u64::from(MOST_THROWS), "{decay} {count}");
            }
        }
    }
}
