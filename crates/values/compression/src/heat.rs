//! What a value has lately cost, or would have cost if it were compressed.
//!
//! Each use adds the time that it takes to decompress the value, and each round halves the sum. A value is *hot* at 60 µs, but not
//! before its second use in a round. So a single pass over all keys makes none hot. It stays *warm* down to 8 µs.

/// What a level stands for, nanoseconds.
const LEVEL_NS: u64 = 4_000;
const HOT: u8 = 15;
const WARM: u8 = 2;

/// The heat of a value, in five bits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Heat {
    /// The level, below 16.
    pub level: u8,
    /// Whether the value was used since the last round.
    pub is_used: bool,
}

impl Heat {
    /// The heat of a value that is hot.
    pub const HOT: Heat = Heat { level: HOT, is_used: true };

    /// Returns the heat after a use that costs so much. `random` is any number, all equally likely.
    #[inline]
    pub fn used(self, cost_ns: u64, random: u8) -> Heat {
        let rise = cost_ns.saturating_add(u64::from(random) * LEVEL_NS / 256) / LEVEL_NS;
        let most = if self.is_used { HOT } else { HOT - 1 };
        Heat { level: (u64::from(self.level) + rise).min(most.into()) as u8, is_used: true }
    }

    /// Returns a heat that is warm until the round after the next.
    #[inline]
    pub fn warmed(self) -> Heat {
        Heat { level: self.level.max(WARM), ..self }
    }

    /// Returns the heat after a round.
    pub fn cooled(self) -> Heat {
        Heat { level: self.level / 2, is_used: false }
    }

    /// Returns whether the value should become uncompressed.
    #[inline]
    pub fn is_hot(self) -> bool {
        self.level == HOT
    }

    /// Returns whether a value that was hot should stay uncompressed.
    pub fn is_warm(self) -> bool {
        self.level >= WARM
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decompression_ns;
    use crate::learner::mix;

    #[test]
    fn a_large_value_is_hot_after_few_uses_but_never_after_one() {
        let uses = [400, 8_000, 125_000].map(|len| {
            let mut heat = Heat::default();
            (1..).find(|&uses| {
                heat = heat.used(decompression_ns(len), mix(uses) as u8);
                heat.is_hot()
            })
        });
        assert!(matches!(uses, [Some(30..80), Some(4..=5), Some(2)]), "{uses:?}");
    }
}
