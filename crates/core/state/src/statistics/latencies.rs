//! How long the calls of each command took, for INFO latencystats and LATENCY HISTOGRAM.

use hdrhistogram::Histogram;

/// The longest time that is told apart from longer ones, in nanoseconds.
const LONGEST_NS: u64 = 1_000_000_000;
/// The first limit of LATENCY HISTOGRAM, in nanoseconds. Each further limit is twice the one before.
const FIRST_LIMIT_NS: u64 = 1024;

/// For each command, how many of its calls took how long. A command that was never called takes no memory, and one that was
/// takes 25 KB.
#[derive(Clone, Debug, Default)]
pub struct Latencies(Vec<Option<Box<Histogram<u64>>>>);

impl Latencies {
    /// Counts calls of the command with this row, each of which took so long.
    #[inline]
    pub fn record(&mut self, row: u16, ns: u64, calls: u64) {
        match self.0.get_mut(usize::from(row)) {
            Some(Some(histogram)) => histogram.saturating_record_n(ns, calls),
            _ => self.record_first(row, ns, calls),
        }
    }

    #[cold]
    fn record_first(&mut self, row: u16, ns: u64, calls: u64) {
        self.histogram(usize::from(row)).saturating_record_n(ns, calls);
    }

    fn histogram(&mut self, row: usize) -> &mut Histogram<u64> {
        if self.0.len() <= row {
            self.0.resize(row + 1, None);
        }
        self.0[row].get_or_insert_with(|| {
            Box::new(Histogram::new_with_bounds(1, LONGEST_NS, 2).expect("the bounds are good"))
        })
    }

    /// Adds the calls of another core.
    pub fn add(&mut self, other: &Latencies) {
        for (row, histogram) in other.0.iter().enumerate() {
            if let Some(histogram) = histogram {
                self.histogram(row).add(&**histogram).expect("all of them have the same bounds");
            }
        }
    }

    /// Returns the histogram of a command that was called.
    pub fn of(&self, row: u16) -> Option<&Histogram<u64>> {
        self.0.get(usize::from(row))?.as_deref()
    }

    /// Returns limits in microseconds, and how many calls of a command took no longer. A limit that no further call is
    /// within is left out.
    pub fn steps(&self, row: u16) -> Vec<(u64, u64)> {
        let Some(histogram) = self.of(row) else { return Vec::new() };
        // The last limit is above all values.
        let limits =
            std::iter::successors(Some(FIRST_LIMIT_NS), |limit| (*limit < LONGEST_NS).then_some(limit * 2));
        let (mut steps, mut calls, mut from) = (Vec::new(), 0, 0);
        for limit in limits {
            let more = histogram.count_between(from, limit);
            let is_last = limit > LONGEST_NS;
            let highest = if is_last { limit - 1 } else { histogram.highest_equivalent(limit) };
            if more > 0 {
                calls += more;
                steps.push((highest / 1000, calls));
            }
            from = highest + 1;
        }
        steps
    }
}
