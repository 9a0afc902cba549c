//! The sequence behind `math.random`, which is the same on every machine.
//!
//! These are the numbers of POSIX's `lrand48`: a linear congruence of 48 bits, of which the highest 31 are given out.

use std::cell::Cell;

const MULTIPLIER: u64 = 0x5_DEEC_E66D;
const INCREMENT: u64 = 0xB;
const MASK: u64 = (1 << 48) - 1;

/// The sequence from which a script draws.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Source {
    /// The generator's own.
    Own,
    /// The host may have a seeded one, and was not asked yet.
    Unasked,
    /// A seeded one, with its state.
    Seeded(u64),
}

/// A generator of pseudo-random numbers. Scripts share it, and each goes on where the one before has stopped.
#[derive(Debug)]
pub struct Random {
    own: Cell<u64>,
    source: Cell<Source>,
}

impl Default for Random {
    fn default() -> Random {
        Random { own: Cell::new(0x1234_ABCD_330E), source: Cell::new(Source::Own) }
    }
}

impl Random {
    /// Begins the sequence of a script's seed.
    pub fn seed(&self, seed: i32) {
        self.source.set(Source::Seeded((u64::from(seed as u32) << 16) | 0x330E));
    }

    /// Lets the generator's own sequence begin at any of its states. A script's seed reaches only 2^32 of them.
    pub fn seed_fully(&self, bits: u64) {
        self.own.set(bits & MASK);
    }

    /// Leaves a seeded sequence. If the host `has_sequence`, the next number asks for that.
    pub fn reset(&self, has_sequence: bool) {
        self.source.set(if has_sequence { Source::Unasked } else { Source::Own });
    }

    /// Returns the state of the seeded sequence, if one is in use.
    pub fn seeded(&self) -> Option<u64> {
        match self.source.get() {
            Source::Seeded(state) => Some(state),
            _ => None,
        }
    }

    /// Returns the next number, which is from 0 up to but not including 1. `ask` returns the state of the host's sequence.
    pub fn next(&self, ask: impl FnOnce() -> Option<u64>) -> f64 {
        if self.source.get() == Source::Unasked {
            self.source.set(ask().map_or(Source::Own, Source::Seeded));
        }
        let seeded = self.seeded();
        let state = seeded.unwrap_or(self.own.get()).wrapping_mul(MULTIPLIER).wrapping_add(INCREMENT) & MASK;
        match seeded {
            Some(_) => self.source.set(Source::Seeded(state)),
            None => self.own.set(state),
        }
        let highest = (state >> 17) as i32;
        f64::from(highest % i32::MAX) / f64::from(i32::MAX)
    }
}
