//! Buckets of time, and the figures of the samples in one.

use crate::Sample;

/// A way to make one value of several. Its number is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "each has the name that commands use")]
pub enum Aggregator {
    Avg,
    Sum,
    Min,
    Max,
    Range,
    Count,
    CountNan,
    CountAll,
    First,
    Last,
    StdP,
    StdS,
    VarP,
    VarS,
    /// The average over time, of straight lines between the samples.
    Twa,
}

impl Aggregator {
    /// All aggregators with their names, in the order of their numbers.
    pub(crate) const ALL: [(Aggregator, &str); 15] = [
        (Aggregator::Avg, "avg"),
        (Aggregator::Sum, "sum"),
        (Aggregator::Min, "min"),
        (Aggregator::Max, "max"),
        (Aggregator::Range, "range"),
        (Aggregator::Count, "count"),
        (Aggregator::CountNan, "countnan"),
        (Aggregator::CountAll, "countall"),
        (Aggregator::First, "first"),
        (Aggregator::Last, "last"),
        (Aggregator::StdP, "std.p"),
        (Aggregator::StdS, "std.s"),
        (Aggregator::VarP, "var.p"),
        (Aggregator::VarS, "var.s"),
        (Aggregator::Twa, "twa"),
    ];

    /// Returns the aggregator of a name in any case.
    pub fn named(name: &[u8]) -> Option<Aggregator> {
        Aggregator::ALL.iter().find(|(_, own)| name.eq_ignore_ascii_case(own.as_bytes())).map(|(one, _)| *one)
    }

    /// Returns the name in lower case.
    pub fn name(self) -> &'static str {
        Aggregator::ALL[self as usize].1
    }

    /// Returns whether the aggregator depends on the times of samples, and so cannot join the values of several series.
    pub fn needs_times(self) -> bool {
        matches!(self, Aggregator::First | Aggregator::Last | Aggregator::Twa)
    }
}

/// Buckets of equal length, of which one begins at `align`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Buckets {
    /// The length in milliseconds, from 1 to [`LATEST_TIME`](crate::LATEST_TIME).
    pub duration: u64,
    /// A time at which a bucket begins.
    pub align: u64,
}

impl Buckets {
    /// Returns the bucket of a time. The first one begins at 0, and may be shorter.
    pub fn of(self, time: u64) -> std::ops::Range<u64> {
        let passed = (time % self.duration + self.duration - self.align % self.duration) % self.duration;
        time.saturating_sub(passed)..time + (self.duration - passed)
    }
}

/// The figures of some samples. All but `nans` leave out the samples whose value is NaN.
#[derive(Clone, Copy, Debug, Default)]
pub struct Summary {
    pub(crate) count: u64,
    pub(crate) nans: u64,
    pub(crate) sum: f64,
    pub(crate) min: f64,
    pub(crate) max: f64,
    /// The sum of the squared distances from the mean.
    pub(crate) squares: f64,
    /// The area below the lines from `first` to `last`. It is right if each sample was added at one of these ends.
    pub(crate) area: f64,
    pub(crate) first: Sample,
    pub(crate) last: Sample,
}

/// The part of a bucket that counts, and the nearest samples outside whose values are numbers.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Frame {
    pub from: u64,
    pub to: u64,
    pub before: Option<Sample>,
    pub after: Option<Sample>,
}

/// Returns the point at a time on the line between two samples.
fn between(one: Sample, other: Sample, time: u64) -> Sample {
    let part = time.abs_diff(one.time) as f64 / other.time.abs_diff(one.time).max(1) as f64;
    Sample { time, value: one.value + (other.value - one.value) * part }
}

fn area(one: Sample, other: Sample) -> f64 {
    (one.value + other.value) * one.time.abs_diff(other.time) as f64 / 2.0
}

impl Summary {
    /// Adds a sample.
    pub fn add(&mut self, sample: Sample) {
        let value = sample.value;
        if value.is_nan() {
            self.nans += 1;
            return;
        }
        if self.count == 0 {
            (self.min, self.max, self.first, self.last) = (value, value, sample, sample);
        } else {
            let count = self.count as f64;
            let off = value - self.sum / count;
            self.squares += off * off * count / (count + 1.0);
            (self.min, self.max) = (self.min.min(value), self.max.max(value));
        }
        if sample.time > self.last.time {
            self.area += area(std::mem::replace(&mut self.last, sample), sample);
        } else if sample.time < self.first.time {
            self.area += area(std::mem::replace(&mut self.first, sample), sample);
        }
        self.sum += value;
        self.count += 1;
    }

    /// Returns the figures of these samples together with later ones.
    pub(crate) fn joined(self, later: Summary) -> Summary {
        let nans = self.nans + later.nans;
        if self.count == 0 || later.count == 0 {
            return Summary { nans, ..if later.count == 0 { self } else { later } };
        }
        let (own, other) = (self.count as f64, later.count as f64);
        let off = later.sum / other - self.sum / own;
        Summary {
            count: self.count + later.count,
            nans,
            sum: self.sum + later.sum,
            min: self.min.min(later.min),
            max: self.max.max(later.max),
            squares: self.squares + later.squares + off * off * (own * other / (own + other)),
            area: self.area + area(self.last, later.first) + later.area,
            first: self.first,
            last: later.last,
        }
    }

    /// Returns whether there is a sample that an aggregator looks at.
    pub(crate) fn has_any(&self, aggregator: Aggregator) -> bool {
        self.count > 0 || self.nans > 0 && matches!(aggregator, Aggregator::CountNan | Aggregator::CountAll)
    }

    /// Returns the first and the last sample.
    pub(crate) fn ends(&self) -> Option<(Sample, Sample)> {
        (self.count > 0).then_some((self.first, self.last))
    }

    /// Returns the value of a bucket, which may be empty.
    pub(crate) fn value(&self, aggregator: Aggregator, frame: Frame) -> f64 {
        let count = self.count as f64;
        match aggregator {
            Aggregator::Sum => self.sum,
            Aggregator::Count => count,
            Aggregator::CountNan => self.nans as f64,
            Aggregator::CountAll => count + self.nans as f64,
            Aggregator::Twa => self.average_over_time(frame),
            Aggregator::Last if self.count == 0 => frame.before.map_or(f64::NAN, |before| before.value),
            _ if self.count == 0 => f64::NAN,
            Aggregator::Avg => self.sum / count,
            Aggregator::Min => self.min,
            Aggregator::Max => self.max,
            Aggregator::Range => self.max - self.min,
            Aggregator::First => self.first.value,
            Aggregator::Last => self.last.value,
            Aggregator::VarP => self.squares / count,
            Aggregator::VarS => self.squares / (count - 1.0).max(1.0),
            Aggregator::StdP => self.value(Aggregator::VarP, frame).sqrt(),
            Aggregator::StdS => self.value(Aggregator::VarS, frame).sqrt(),
        }
    }

    fn average_over_time(&self, Frame { from, to, before, after }: Frame) -> f64 {
        let Some((first, last)) = self.ends() else {
            let ends =
                before.zip(after).map(|(one, other)| [from, to].map(|time| between(one, other, time).value));
            return ends.map_or(f64::NAN, |[one, other]| (one + other) / 2.0);
        };
        let start = before.map_or(first, |before| between(before, first, from));
        let end = after.map_or(last, |after| between(last, after, to));
        match end.time.abs_diff(start.time) {
            0 => last.value,
            span => (area(start, first) + self.area + area(last, end)) / span as f64,
        }
    }
}
