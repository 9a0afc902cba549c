//! The directives that give a new time series its options.

use crate::{Config, Id};

pub(crate) const DUPLICATE_POLICIES: &[(&str, i32)] =
    &[("block", 0), ("first", 1), ("last", 2), ("min", 3), ("max", 4), ("sum", 5)];

/// The names of the aggregators.
pub const AGGREGATORS: [&str; 15] = [
    "avg", "sum", "min", "max", "range", "count", "countnan", "countall", "first", "last", "std.p", "std.s",
    "var.p", "var.s", "twa",
];

/// The most rules of a series.
pub const MOST_RULES: usize = 64;

/// The options of a series for which no command names others. Times are in milliseconds.
#[derive(Clone, Copy, Debug)]
pub struct Defaults {
    /// `ts-retention-policy`
    pub retention: u64,
    /// `ts-duplicate-policy`
    pub policy: &'static str,
    /// `ts-chunk-size-bytes`, rounded down to a multiple of 8.
    pub chunk_size: u32,
    /// Whether `ts-encoding` is `uncompressed`.
    pub is_uncompressed: bool,
    /// `ts-ignore-max-time-diff`
    pub ignored_time: u64,
    /// `ts-ignore-max-val-diff`
    pub ignored_value: f64,
}

/// A rule of `ts-compaction-policy`. Times are in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Compaction {
    /// One of [`AGGREGATORS`].
    pub aggregator: &'static str,
    /// The length of a bucket.
    pub duration: u64,
    /// The retention of the destination.
    pub retention: u64,
    /// A time at which a bucket begins.
    pub align: u64,
}

pub(crate) fn difference(text: &[u8]) -> Option<f64> {
    std::str::from_utf8(text).ok()?.parse().ok().filter(|number: &f64| number.is_finite() && *number >= 0.0)
}

/// Reads a time such as `10s`.
fn milliseconds(text: &str) -> Option<u64> {
    let units = [('m', 1), ('s', 1_000), ('M', 60_000), ('h', 3_600_000), ('d', 86_400_000)];
    let (number, unit) =
        units.into_iter().find_map(|(letter, unit)| Some((text.strip_suffix(letter)?, unit)))?;
    number.parse::<i64>().ok()?.checked_mul(unit)?.try_into().ok()
}

/// Reads rules of the form `aggregator:duration:retention[:alignment]`.
pub(crate) fn compactions(text: &[u8]) -> Option<Vec<Compaction>> {
    let read = |rule: &str| {
        let (name, times) = rule.split_once(':')?;
        let aggregator = AGGREGATORS.into_iter().find(|own| own.eq_ignore_ascii_case(name))?;
        match times.split(':').map(milliseconds).collect::<Option<Vec<u64>>>()?[..] {
            [duration, retention] if duration > 0 => {
                Some(Compaction { aggregator, duration, retention, align: 0 })
            }
            [duration, retention, align] if duration > 0 => {
                Some(Compaction { aggregator, duration, retention, align })
            }
            _ => None,
        }
    };
    let rules: Vec<Compaction> =
        std::str::from_utf8(text).ok()?.split_terminator(';').map(read).collect::<Option<_>>()?;
    (rules.len() <= MOST_RULES).then_some(rules)
}

impl Config {
    /// Returns the options of a new time series.
    pub fn series_defaults(&self) -> Defaults {
        Defaults {
            retention: self.number(Id::TsRetentionPolicy) as u64,
            policy: DUPLICATE_POLICIES[self.choice(Id::TsDuplicatePolicy) as usize].0,
            chunk_size: self.number(Id::TsChunkSizeBytes) as u32 / 8 * 8,
            is_uncompressed: self.choice(Id::TsEncoding) == 1,
            ignored_time: self.number(Id::TsIgnoreMaxTimeDiff) as u64,
            ignored_value: self.text(Id::TsIgnoreMaxValDiff).and_then(difference).unwrap_or(0.0),
        }
    }

    /// Returns the rules that a series gets if its first sample creates it.
    pub fn series_compactions(&self) -> Vec<Compaction> {
        self.text(Id::TsCompactionPolicy).and_then(compactions).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_policy_has_rules_with_units() {
        let rules = [
            Compaction { aggregator: "max", duration: 60_000, retention: 3_600_000, align: 0 },
            Compaction { aggregator: "twa", duration: 86_400_000, retention: 0, align: 10_000 },
        ];
        assert_eq!(compactions(b"MAX:1M:1h;twa:1d:0m:10s"), Some(rules.to_vec()));
        assert_eq!(compactions(b""), Some(Vec::new()));
        for wrong in [
            "max",
            "max:1M",
            "max:0s:1h",
            "most:1s:1h",
            "max:1:1h",
            "max:-1s:1h",
            "max:1s:9223372036854775807d",
        ] {
            assert_eq!(compactions(wrong.as_bytes()), None, "{wrong}");
        }
    }
}
