//! Turns the bytes of an input into choices: operations, numbers of repeats, and the shapes of elements.
//!
//! 1. The same input always makes the same choices. When its bytes are used up, each choice is the first one.
//! 2. An input has a budget of repeats, which its first byte chooses. So most inputs are quick, and some make large structures.

use arbitrary::Unstructured;
use fastrand::Rng;
use std::ops::RangeInclusive;

/// The choices of one input.
pub struct Draw<'a> {
    bytes: Unstructured<'a>,
    budget: usize,
}

impl<'a> Draw<'a> {
    pub fn new(input: &'a [u8]) -> Draw<'a> {
        let mut draw = Draw { bytes: Unstructured::new(input), budget: 0 };
        draw.budget = match draw.below(256) {
            0..64 => 1_000,
            64..224 => 10_000,
            224..254 => 40_000,
            _ => 250_000,
        };
        draw
    }

    /// Returns whether the bytes or the budget are used up.
    pub fn is_over(&self) -> bool {
        self.bytes.is_empty() || self.budget == 0
    }

    /// Takes work from the budget that is no repeat, such as a comparison of all elements.
    pub fn spend(&mut self, repeats: usize) {
        self.budget = self.budget.saturating_sub(repeats);
    }

    /// Returns a number below `bound`, or 0 if there is none.
    pub fn below(&mut self, bound: usize) -> usize {
        self.bytes.int_in_range(0..=bound.saturating_sub(1)).unwrap_or(0)
    }

    pub fn flag(&mut self) -> bool {
        self.below(2) == 1
    }

    pub fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())]
    }

    /// Returns a number up to `most`. Each order of magnitude is about as likely as the others.
    pub fn size(&mut self, most: usize) -> usize {
        let bits = self.below((usize::BITS - most.leading_zeros()) as usize + 1);
        let least = (1usize << bits.min(63)) / 2;
        (least + self.below(least)).min(most)
    }

    /// Returns how often an operation is repeated, at least once, and takes that from the budget.
    pub fn repeats(&mut self) -> usize {
        let most = self.budget / 2;
        let repeats = if self.flag() { self.size(most) } else { most * self.below(256) / 512 }.max(1);
        self.spend(repeats);
        repeats
    }

    /// Returns a generator for the choices within a repeated operation.
    pub fn rng(&mut self) -> Rng {
        Rng::with_seed(self.below(1 << 16) as u64)
    }

    /// Returns the numbers of the elements for a repeated operation, all below `pool`: a run upwards or downwards, every nth,
    /// random ones, or random ones of which the low come most often.
    pub fn numbers(&mut self, pool: usize) -> Vec<usize> {
        let (pool, order, step) = (pool.max(1), self.below(5), 2 + self.size(8));
        let (first, repeats, mut rng) = (self.below(pool), self.repeats(), self.rng());
        let number = |nth: usize| match order {
            0 => first + nth,
            1 => first + repeats - 1 - nth,
            2 => first + nth * step,
            3 => rng.usize(..pool),
            _ => rng.usize(..pool).min(rng.usize(..pool)).min(rng.usize(..pool)),
        };
        (0..repeats).map(number).map(|number| number % pool).collect()
    }

    /// Returns the elements for a repeated operation, at least one. Long ones take more of the budget, so they are fewer.
    pub fn batch(&mut self, elements: &Elements, pool: usize) -> Vec<Vec<u8>> {
        let (most, mut bytes) = (self.budget * 128, 0);
        let mut numbers = self.numbers(pool).into_iter();
        let next = || {
            let element = elements.get(numbers.next().filter(|_| bytes <= most)?);
            bytes += element.len();
            Some(element)
        };
        let batch = std::iter::from_fn(next).collect();
        self.spend(bytes / 256);
        batch
    }

    /// Returns a distribution of elements, whose lengths lie anywhere up to the last of `thresholds`, or closely around any of them.
    pub fn elements(&mut self, thresholds: &[usize]) -> Elements {
        let longest = thresholds.last().copied().unwrap_or(0);
        let class = |draw: &mut Draw| {
            let lengths = match (draw.below(3), draw.pick(thresholds)) {
                (0, threshold) => threshold.saturating_sub(draw.size(4))..=threshold + draw.size(4),
                (1, threshold) => draw.below(threshold + 1)..=threshold,
                _ => {
                    let least = draw.size(longest);
                    least..=least + draw.size(least)
                }
            };
            let texts = [Text::NumberFirst, Text::NumberLast, Text::Noise, Text::Integer];
            (lengths, draw.pick(&texts))
        };
        let classes: Vec<_> = (0..1 + self.below(4)).map(|_| class(self)).collect();
        // A class that stands here twice is twice as likely.
        let classes = classes.into_iter().flat_map(|class| vec![class; 1 + self.size(7)]).collect();
        Elements { classes, run: 1 + self.size(255), seed: self.below(256) as u64 }
    }
}

/// What the bytes of an element look like.
#[derive(Clone, Copy)]
enum Text {
    /// The element's number and dots, which compress well.
    NumberFirst,
    /// The same with the dots first, so that elements have a long prefix in common.
    NumberLast,
    /// Any bytes, which do not compress.
    Noise,
    /// An integer of any width and sign.
    Integer,
}

/// A distribution of elements. Each number always gives the same element, and short elements may belong to several numbers.
pub struct Elements {
    classes: Vec<(RangeInclusive<usize>, Text)>,
    /// So many numbers in a row have the same class.
    run: usize,
    seed: u64,
}

impl Elements {
    pub fn get(&self, number: usize) -> Vec<u8> {
        let class = Rng::with_seed(self.seed << 32 ^ (number / self.run) as u64).usize(..self.classes.len());
        let (lengths, text) = &self.classes[class];
        let mut rng = Rng::with_seed(!self.seed << 32 ^ number as u64);
        let mut element = vec![b'.'; rng.usize(lengths.clone())];
        let digits = number.to_string();
        let (len, shown) = (element.len(), digits.len().min(element.len()));
        let digits = &digits.as_bytes()[digits.len() - shown..];
        match text {
            Text::NumberFirst => element[..shown].copy_from_slice(digits),
            Text::NumberLast => element[len - shown..].copy_from_slice(digits),
            Text::Noise => rng.fill(&mut element),
            Text::Integer => element = (rng.i64(..) >> rng.u32(..64)).to_string().into_bytes(),
        }
        element
    }
}

/// Plays so many random inputs. `PROPTEST_RNG_SEED` chooses them, as it does for the other random tests.
#[cfg(test)]
pub fn play_seeded(inputs: u64, check: fn(&[u8])) {
    let seed: u64 = std::env::var("PROPTEST_RNG_SEED").map_or(1, |seed| seed.parse().expect("a number"));
    for nth in 0..inputs {
        let mut input = [0; 400];
        Rng::with_seed(seed << 32 ^ nth).fill(&mut input);
        let has_passed = std::panic::catch_unwind(|| check(&input)).is_ok();
        assert!(has_passed, "input {nth} of seed {seed} has failed");
    }
}
