//! What of a key will expire, and the counts of keys whose parts do.

use std::ops::{Add, Sub};

/// As what a table counts a key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Volatility {
    /// Whether the key has an expiry.
    pub key: bool,
    /// Whether fields of its hash have one, or messages that its stream remembers.
    pub parts: bool,
    pub is_hash: bool,
}

impl Volatility {
    /// Returns whether the key will expire, whole or in part.
    #[inline]
    pub fn is_volatile(self) -> bool {
        self.key || self.parts
    }

    /// Returns what the key adds to the counts.
    pub fn counts(self) -> PartlyVolatile {
        PartlyVolatile {
            hashes: (self.parts && self.is_hash).into(),
            lasting: (self.parts && !self.key).into(),
        }
    }
}

/// Counts of the keys that have parts with an expiry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PartlyVolatile {
    /// How many of these keys are hashes.
    pub hashes: u32,
    /// How many of these keys have no expiry of their own.
    pub lasting: u32,
}

impl PartlyVolatile {
    pub(crate) const NONE: PartlyVolatile = PartlyVolatile { hashes: 0, lasting: 0 };
}

impl Add for PartlyVolatile {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self { hashes: self.hashes + other.hashes, lasting: self.lasting + other.lasting }
    }
}

impl Sub for PartlyVolatile {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        Self { hashes: self.hashes - other.hashes, lasting: self.lasting - other.lasting }
    }
}
