//! Random numbers from a seed (splitmix64).

use std::cell::Cell;

pub(crate) struct Dice(Cell<u64>);

impl Dice {
    pub fn new(seed: u64) -> Dice {
        Dice(Cell::new(seed))
    }

    pub fn number(&self) -> u64 {
        let state = self.0.get().wrapping_add(0x9e37_79b9_7f4a_7c15);
        self.0.set(state);
        let mixed = (state ^ state >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ mixed >> 31
    }

    /// Returns a number below `bound`, or 0 if there is none.
    pub fn below(&self, bound: u64) -> u64 {
        self.number() % bound.max(1)
    }

    pub fn one_in(&self, times: u64) -> bool {
        self.below(times) == 0
    }
}
