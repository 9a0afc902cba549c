//! Learns how likely a key is to be used, from its class and its age.
//!
//! ```text
//!     hits by class and age ------------------------.
//!                                                    +--> rate of hits --> the time for which a key has to stay for one hit
//!     samples of eviction: keys by class and age ---'
//! ```
//!
//! This is the hit density of LHD (Beckmann, Chen and Cidon, 2018), with two changes. The time that keys have spent at an age is
//! taken from samples, so deletions and expiry need no accounts. And a key is judged by the best time for which it could stay, so one
//! whose hits come late, as in a loop, is kept until then.
//!
//! Where there is little evidence, the rate is a guess that falls with age and grows with use. So ages that no key has reached are tried.

use super::uses::{CLASSES, Uses};

/// Ages are counted in so many ranges: two for each power of two.
const AGES: usize = 32;
/// After so many ticks, the model learns from what has been observed.
const ROUND: u16 = 8;
/// The hits of a round are dropped if it has had no sample after so many ticks.
const LONGEST_ROUND: u16 = 64;
/// Evidence loses half of its weight in so many ticks. In 256, as many keys are inserted as there are.
const HALF_LIFE: f32 = 300.0;
/// A tick that passes for the bytes of a few large values brings little new evidence. So it ages the old one only by this part.
const GROWN_WEIGHT: f32 = 1.0 / 16.0;
/// The guess weighs as much as so many hits.
const GUESSED_HITS: f32 = 3.0;
/// The guessed rate of hits in a tick is this number for the class, divided by the age and `GUESSED_AGE`.
const GUESSES: [f32; CLASSES] = [0.03, 0.06, 0.2, 0.32, 0.43, 0.53, 0.62, 0.7, 0.78, 0.2];
const GUESSED_AGE: f32 = 8.0;

/// A number for each class and range of ages.
type Cells<T> = [[T; AGES]; CLASSES];

#[inline]
fn cell(uses: Uses, now: u16) -> (usize, usize) {
    // This has no branch, because ages come in no order.
    let (age, least) = (u32::from(uses.age(now)), u32::from(uses.age(now)).max(2));
    let range = (2 * least.ilog2() + (least >> (least.ilog2() - 1) & 1)).min(age);
    (uses.class as usize, range as usize % AGES)
}

/// Returns the first age of a range.
fn start_of(range: usize) -> f32 {
    (if range < 4 { range } else { (2 + range % 2) << (range / 2 - 1) }) as f32
}

/// Costs are counted in so many parts of a tick.
pub(super) const PARTS: f32 = 64.0;

/// For how many 64ths of a tick a key has to stay for one hit, on average.
#[derive(Clone)]
pub(super) struct Costs(Cells<u32>);

impl Costs {
    /// Returns how good it is that a key of so many bytes goes.
    #[inline]
    pub fn merit(&self, uses: Uses, now: u16, bytes: usize) -> u64 {
        let (class, range) = cell(uses, now);
        // Within a range, older keys go first.
        (u64::from(self.0[class][range]) + u64::from(uses.age(now))) * (bytes as u64).min(1 << 30)
    }
}

/// What one core has observed in a round.
pub(super) struct Round {
    hits: Cells<u32>,
    sampled: Cells<u32>,
    has_samples: bool,
    began: u16,
}

impl Round {
    pub fn new(began: u16) -> Round {
        Round { hits: Cells::default(), sampled: Cells::default(), has_samples: false, began }
    }

    #[inline]
    pub fn note_hit(&mut self, uses: Uses, now: u16) {
        let (class, range) = cell(uses, now);
        self.hits[class][range] = self.hits[class][range].saturating_add(1);
    }

    /// Notes a key of a sample, in which all keys that may go are equally likely.
    #[inline]
    pub fn note_sampled(&mut self, uses: Uses, now: u16) {
        let (class, range) = cell(uses, now);
        (self.sampled[class][range], self.has_samples) = (self.sampled[class][range].saturating_add(1), true);
    }

    pub fn is_over(&self, now: u16) -> bool {
        now.wrapping_sub(self.began) >= if self.has_samples { ROUND } else { LONGEST_ROUND }
    }
}

/// What has been learned.
pub(super) struct Model {
    hits: Cells<f32>,
    /// How many ticks keys have spent in each cell, all together.
    stays: Cells<f32>,
    pub costs: Costs,
    learned: u16,
    /// The ticks since then that have passed for bytes alone.
    grown: f32,
}

impl Model {
    pub fn new(now: u16) -> Model {
        let mut model = Model {
            hits: Cells::default(),
            stays: Cells::default(),
            costs: Costs(Cells::default()),
            learned: now,
            grown: 0.0,
        };
        (0..CLASSES).for_each(|class| model.find_costs(class));
        model
    }

    /// Notes that so many ticks have passed for the growth of the keys, and not for their number.
    pub fn note_grown(&mut self, ticks: f32) {
        self.grown += ticks;
    }

    /// Ends a round in which so many `keys` could have gone, and begins the next one.
    pub fn learn(&mut self, round: &mut Round, keys: usize, now: u16) {
        let Round { hits, sampled, has_samples, began } = std::mem::replace(round, Round::new(now));
        if !has_samples {
            return;
        }
        let all: f32 = sampled.as_flattened().iter().map(|&count| count as f32).sum();
        let each = keys as f32 * f32::from(now.wrapping_sub(began).min(LONGEST_ROUND)) / all;
        add(&mut self.hits, &hits, 1.0);
        add(&mut self.stays, &sampled, each);
        if let passed @ ROUND.. = (Uses { class: 0, tick: self.learned }).age(now) {
            (0..CLASSES).for_each(|class| self.find_costs(class));
            let grown = self.grown.min(passed.into());
            self.grown = (self.grown - grown).min(LONGEST_ROUND.into());
            let weight = (-(f32::from(passed) - grown * (1.0 - GROWN_WEIGHT)) / HALF_LIFE).exp2();
            self.hits.iter_mut().chain(&mut self.stays).flatten().for_each(|evidence| *evidence *= weight);
            self.learned = now;
        }
    }

    fn find_costs(&mut self, class: usize) {
        // For each range: the ticks between two hits, and the chance of a hit in the whole range, and in its second half.
        let ranges: [(f32, f32, f32); AGES] = std::array::from_fn(|range| {
            let (start, end) = (start_of(range), start_of(range + 1));
            let guessed_stay = GUESSED_HITS * ((start + end) / 2.0 + GUESSED_AGE) / GUESSES[class];
            let rate = (self.hits[class][range] + GUESSED_HITS) / (self.stays[class][range] + guessed_stay);
            let in_half = -(-rate * (end - start) / 2.0).exp_m1();
            (1.0 / rate, in_half * (2.0 - in_half), in_half)
        });
        for (from, cost) in self.costs.0[class].iter_mut().enumerate() {
            // The hits and ticks that are expected if the key may stay to the end of each later range.
            let (mut unused, mut hits, mut ticks, mut best) = (1.0_f32, 0.0, 0.0, (0.0, 1.0));
            for (later, &(between_hits, in_whole, in_half)) in ranges[from..].iter().enumerate() {
                let hit = unused * if later == 0 { in_half } else { in_whole };
                (unused, hits, ticks) = (unused - hit, hits + hit, ticks + hit * between_hits);
                if hits * best.1 > best.0 * ticks {
                    best = (hits, ticks);
                }
            }
            *cost = (PARTS * best.1 / best.0) as u32;
        }
    }
}

fn add(sums: &mut Cells<f32>, counts: &Cells<u32>, each: f32) {
    sums.as_flattened_mut()
        .iter_mut()
        .zip(counts.as_flattened())
        .for_each(|(sum, &count)| *sum += count as f32 * each);
}
