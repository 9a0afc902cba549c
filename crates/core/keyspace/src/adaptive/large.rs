//! What the adaptive policy does for large keys, whose class tells too little of them.
//!
//! The model knows the hits of a class on average. Divided by many bytes, that makes any large key the best victim: one that every
//! request reads, and one that was written a moment ago and has had no chance of a hit.
//!
//! 1. A large key is *spared* for [`SPARED_TICKS`] after each use. Spared keys go only when there are no others.
//! 2. Time passes with the bytes that are written, too ([`Growth`]). So large keys that are never read take a bounded part of the memory.
//! 3. A boxed value counts its own hits, and is judged by them where they are better than those of its class.

use super::model::PARTS;
use super::uses::Uses;
use super::{FRACTION, TICKS};
use crate::record::Record;
use std::f32::consts::LN_2;

/// A key is large with so many times the bytes of the average key, but within these bounds.
const LARGE_TIMES: usize = 4;
const LARGE_BYTES: (usize, usize) = (1 << 10, 16 << 10);
/// In so many ticks, an eighth of the memory is written.
const SPARED_TICKS: u16 = TICKS / 8;
/// A key that was only written is not spared if it takes more than one of so many parts of the node's room.
const SPARED_PART: usize = 4;
/// The merit of a spared key is divided by this, so that spared keys keep their order behind all others.
const SPARED_DIVISOR: u64 = 1 << 24;
/// The hits of a value lose half of their weight in so many ticks.
const HALF_LIFE: f32 = 128.0;
/// So many hits of a value are left out, because they may be chance.
const DOUBTED_HITS: f32 = 3.0;
/// The most time that one growth lets pass, so that a value is still spared when room is made for it.
const LONGEST_STEP: u64 = (SPARED_TICKS as u64 / 2) << FRACTION;

/// Which keys of a core are spared.
pub(super) struct Large {
    /// The least bytes of a large key, and the most of one that is spared although it was only written.
    least: usize,
    most_new: usize,
}

impl Default for Large {
    fn default() -> Large {
        Large { least: LARGE_BYTES.1, most_new: 0 }
    }
}

impl Large {
    /// Takes the number of the core's keys, and their bytes.
    pub fn set_keys(&mut self, keys: usize, bytes: i64) {
        self.least = (LARGE_TIMES * bytes.max(0) as usize / keys.max(1)).clamp(LARGE_BYTES.0, LARGE_BYTES.1);
    }

    /// Takes the bytes that the keys of the node may have.
    pub fn set_room(&mut self, bytes: usize) {
        self.most_new = bytes / SPARED_PART;
    }

    /// Returns how good it is that a key of so many bytes goes, if its class gives it the merit `of_class`.
    #[inline]
    pub fn merit(&self, of_class: u64, record: Record, bytes: usize, now: u16) -> u64 {
        if bytes < self.least {
            return of_class;
        }
        let uses = Uses::of(record.clock());
        let age = uses.age(now);
        let merit = match record.hits().map_or(0.0, |hits| faded(hits, age)) - DOUBTED_HITS {
            // The hits are those of `HALF_LIFE / LN_2` ticks.
            hits if hits > 0.0 => of_class.min((PARTS * HALF_LIFE / LN_2 / hits * bytes as f32) as u64),
            _ => of_class,
        };
        match age < SPARED_TICKS && (uses.class > 0 || bytes <= self.most_new) {
            true => merit / SPARED_DIVISOR,
            false => merit,
        }
    }
}

/// Counts a hit of a key whose last use was `age` ticks ago.
#[inline]
pub(super) fn note_hit(record: Record, age: u16) {
    record.hits().into_iter().for_each(|hits| record.set_hits(faded(hits, age) + 1.0));
}

#[inline]
fn faded(hits: f32, age: u16) -> f32 {
    match age {
        0 => hits,
        _ => hits * (-f32::from(age) / HALF_LIFE).exp2(),
    }
}

/// The time that passes because the keys of a core grow faster than their number tells. It has the unit of the node's time.
#[derive(Default)]
pub(super) struct Growth {
    /// The bytes of the keys after the last eviction.
    used: i64,
    /// The time that has passed for inserted keys, and not yet for their bytes.
    ahead: u64,
    /// The time that has passed for bytes alone, and that the model has not been told.
    untold: u64,
}

impl Growth {
    /// Takes the bytes of the keys after an eviction.
    pub fn set_used(&mut self, used: i64) {
        self.used = used;
    }

    /// Notes time that has passed for inserted keys.
    pub fn note_passed(&mut self, passed: u64) {
        self.ahead = self.ahead.saturating_add(passed).min(LONGEST_STEP);
    }

    /// Returns the time that has yet to pass, if the keys have `used` bytes on each of so many cores.
    pub fn poll_passed(&mut self, used: i64, cores: u8) -> u64 {
        let grown = (used - std::mem::replace(&mut self.used, used)).max(0);
        let part = grown as f64 / (used.max(1) as f64 * f64::from(cores));
        let due = ((part * (u64::from(TICKS) << FRACTION) as f64) as u64).min(LONGEST_STEP);
        let passed = due.saturating_sub(self.ahead);
        self.ahead = self.ahead.saturating_sub(due);
        self.untold += passed;
        passed
    }

    /// Returns how many ticks have passed for bytes alone since the last call.
    pub fn poll_ticks(&mut self) -> f32 {
        std::mem::take(&mut self.untold) as f32 / (1_u64 << FRACTION) as f32
    }
}
