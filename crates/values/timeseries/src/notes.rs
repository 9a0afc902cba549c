//! The stored form of what a rule knows beside its open bucket: the figures of expired samples, and which buckets it can compute.
//!
//! Each rule has two notes, which have the fields of a chunk without samples. Every reader of the format passes over such chunks, so a
//! node that does not know notes can load the series and be a replica.
//!
//! ```text
//!     note     a number, 0, eight numbers, the tag with the version
//!     numbers  is written, whole from, expired until, their bucket, has a number before, that sample, the summary
//! ```
//!
//! A series has notes for all its rules or for none. Without them, the loader finds out which buckets are whole.

use crate::aggregate::Summary;
use crate::fields::OF_CHUNK;
use crate::load::demand;
use crate::rule::{Expired, Figures, Open, Rule};
use crate::{LATEST_TIME, Sample, Series};
use datatypes::extension::{Field, Invalid};

const TAG: &[u8] = b"rule note 1";
/// How many numbers a note has, and how many notes a rule.
const OF_NOTE: usize = OF_CHUNK - 2;
const OF_RULE: usize = 2;

type Numbers = [u64; OF_NOTE * OF_RULE];

fn numbers(rule: &Rule) -> Numbers {
    let Expired { until, start, figures: Figures { summary, before } } = rule.expired;
    let Summary { count, nans, sum, min, max, squares, area, first, last } = summary;
    [
        matches!(rule.open, Open::Written).into(),
        rule.whole_from,
        until,
        start,
        before.is_some().into(),
        before.unwrap_or_default().time,
        before.unwrap_or_default().value.to_bits(),
        count,
        nans,
        sum.to_bits(),
        min.to_bits(),
        max.to_bits(),
        squares.to_bits(),
        area.to_bits(),
        first.time,
        first.value.to_bits(),
        last.time,
        last.value.to_bits(),
    ]
}

fn apply(numbers: Numbers, rule: &mut Rule) -> Result<(), Invalid> {
    let [is_written, whole_from, until, start, has_before, time, value, count, nans, rest @ ..] = numbers;
    let [sum, min, max, squares, area, _, first, _, last] = rest.map(f64::from_bits);
    let (first, last) = (Sample { time: rest[5], value: first }, Sample { time: rest[7], value: last });
    let largest = [until, start, time, count, nans, first.time, last.time].into_iter().fold(0, u64::max);
    demand(largest <= LATEST_TIME && is_written.max(has_before) <= 1, "a note of a rule is out of range")?;
    let summary = Summary { count, nans, sum, min, max, squares, area, first, last };
    let before = (has_before == 1).then_some(Sample { time, value: f64::from_bits(value) });
    (rule.whole_from, rule.expired) =
        (whole_from, Expired { until, start, figures: Figures { summary, before } });
    if is_written == 1 {
        rule.open = Open::Written;
    }
    Ok(())
}

/// Returns how many notes a series has. It needs none while it has all its samples, and no bucket is open again.
pub(crate) fn count(series: &Series) -> usize {
    let is_uncompressed = |rule: &Rule| rule.known_from() == 0 && !matches!(rule.open, Open::Written);
    match series.oldest() == 0 && series.rules().iter().all(is_uncompressed) {
        true => 0,
        false => OF_RULE * series.rules().len(),
    }
}

/// Returns a field of a note.
pub(crate) fn field(rules: &[Rule], note: usize, at: usize) -> Field<'static> {
    let numbers = numbers(&rules[note / OF_RULE]);
    let own = &numbers[note % OF_RULE * OF_NOTE..][..OF_NOTE];
    own[..1].iter().chain(&[0]).chain(&own[1..]).nth(at).map_or(Field::Bytes(TAG), |&it| Field::Integer(it))
}

/// The notes of a series that is being loaded.
#[derive(Default)]
pub(crate) struct Notes {
    taken: usize,
    /// The numbers of the rule whose notes are coming.
    numbers: Numbers,
}

impl Notes {
    /// Takes the fields of a chunk without samples, and gives a rule what its notes say.
    pub fn take(
        &mut self,
        fields: [u64; OF_CHUNK - 1],
        tag: &[u8],
        rules: &mut [Rule],
    ) -> Result<(), Invalid> {
        if tag != TAG {
            return Ok(());
        }
        let rule = rules.get_mut(self.taken / OF_RULE).ok_or(Invalid::Broken("a note has no rule"))?;
        let own = &mut self.numbers[self.taken % OF_RULE * OF_NOTE..][..OF_NOTE];
        own.copy_from_slice(&fields[1..]);
        own[0] = fields[0];
        self.taken += 1;
        match self.taken % OF_RULE {
            0 => apply(self.numbers, rule),
            _ => Ok(()),
        }
    }

    /// Returns whether the rules have had notes. Fails if some are missing.
    pub fn finish(&self, rules: &[Rule]) -> Result<bool, Invalid> {
        demand(self.taken == 0 || self.taken == OF_RULE * rules.len(), "notes of a rule are missing")?;
        Ok(self.taken > 0)
    }
}
