//! Queries of a span of time: the samples that pass some filters, or a row of values for each bucket.

use crate::aggregate::{Aggregator, Buckets, Frame, Summary};
use crate::{LATEST_TIME, Sample, Series};
use std::ops::RangeInclusive;

/// A query gives rows for so many empty buckets of a series at most.
pub const MOST_EMPTY: usize = 1_000_000;

/// A query has more than [`MOST_EMPTY`] empty buckets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TooManyEmpty;

/// Which time of its bucket a row has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stamp {
    /// The beginning.
    Start,
    /// The middle, rounded down.
    Middle,
    /// The beginning of the next bucket.
    End,
}

/// How samples become rows.
#[derive(Clone, Debug)]
pub struct Aggregation {
    /// What makes each value of a row.
    pub aggregators: Vec<Aggregator>,
    /// The buckets.
    pub buckets: Buckets,
    /// The time of a row.
    pub stamp: Stamp,
    /// Whether a bucket without samples has a row, too, if it lies between the first and the last sample of the series.
    pub shows_empty: bool,
}

/// A query.
#[derive(Clone, Debug)]
pub struct Range {
    /// The first time.
    pub from: u64,
    /// The last time.
    pub to: u64,
    /// Whether the latest row comes first.
    pub is_reverse: bool,
    /// The only times whose samples count, in ascending order.
    pub times: Option<Vec<u64>>,
    /// The lowest and the highest value that count.
    pub values: Option<(f64, f64)>,
    /// The most rows.
    pub count: usize,
    /// Without this, each sample is a row.
    pub aggregation: Option<Aggregation>,
}

/// Gets the time and the values of a row.
type Each<'a, R = ()> = dyn FnMut(u64, &[f64]) -> R + 'a;

impl Range {
    /// The query of all samples.
    pub const ALL: Range = Range {
        from: 0,
        to: LATEST_TIME,
        is_reverse: false,
        times: None,
        values: None,
        count: usize::MAX,
        aggregation: None,
    };

    /// Returns how many values a row has.
    pub fn width(&self) -> usize {
        self.aggregation.as_ref().map_or(1, |aggregation| aggregation.aggregators.len())
    }

    /// Passes the rows to `each`, and returns their number. `latest` counts as a sample if it is behind all others.
    pub fn run(
        &self,
        series: &Series,
        latest: Option<Sample>,
        each: &mut Each<'_>,
    ) -> Result<usize, TooManyEmpty> {
        self.run_while(series, latest, &mut |time, values| {
            each(time, values);
            true
        })
    }

    /// Does the same until `each` returns false. That row does not count.
    pub fn run_while(
        &self,
        series: &Series,
        latest: Option<Sample>,
        each: &mut Each<'_, bool>,
    ) -> Result<usize, TooManyEmpty> {
        let latest = latest.filter(|latest| series.last().is_none_or(|last| last.time < latest.time));
        let source = Source { series, latest, range: self };
        match &self.aggregation {
            Some(aggregation) => self.aggregate(source, aggregation, each),
            None => {
                let samples = source.between(self.from, self.to, self.is_reverse).take(self.count);
                Ok(samples.take_while(|sample| each(sample.time, &[sample.value])).count())
            }
        }
    }

    /// Returns whether a series has at least so many samples from the first time on. Two chunks at most are decoded for that.
    pub fn has_samples(&self, series: &Series, least: usize) -> bool {
        let Some(first) = series.between(self.from, LATEST_TIME, false).next() else { return least == 0 };
        let stored = |to| series.stored_between(first.time, to);
        // The first chunk may also have earlier samples.
        let edge = stored(first.time);
        let Some(last) = least.checked_sub(stored(LATEST_TIME) - edge + 1) else { return true };
        last < edge
            && series
                .between(first.time, LATEST_TIME, false)
                .nth(last)
                .is_some_and(|it| stored(it.time) == edge)
    }

    fn aggregate(
        &self,
        source: Source<'_>,
        how: &Aggregation,
        each: &mut Each<'_, bool>,
    ) -> Result<usize, TooManyEmpty> {
        let Aggregation { aggregators, buckets, stamp, shows_empty } = how;
        let (Some(first), Some(last)) =
            (source.series.first().or(source.latest), source.latest.or(source.series.last()))
        else {
            return Ok(0);
        };
        let span = self.from.max(first.time)..=self.to.min(last.time);
        let spanned = (span.end().saturating_sub(*span.start()) / buckets.duration).min(self.count as u64);
        let excess = spanned.saturating_sub(MOST_EMPTY as u64 + 1);
        if *shows_empty && excess > 0 && excess > source.series.stored_between(self.from, self.to) as u64 {
            return Err(TooManyEmpty);
        }
        let mut samples = source.between(self.from, self.to, self.is_reverse).peekable();
        let looks_around =
            aggregators.iter().any(|&it| it == Aggregator::Twa || it == Aggregator::Last && *shows_empty);
        let mut around = looks_around.then(|| Around::new(source));
        let mut next = Some(if self.is_reverse { *span.end() } else { *span.start() });
        let (mut rows, mut empty, mut values) = (0, 0, Vec::with_capacity(aggregators.len()));
        while rows < self.count {
            let time = if *shows_empty { next } else { samples.peek().map(|sample| sample.time) };
            let Some(bucket) = time.filter(|time| span.contains(time)).map(|time| buckets.of(time)) else {
                break;
            };
            next = if self.is_reverse { bucket.start.checked_sub(1) } else { Some(bucket.end) };
            let mut summary = Summary::default();
            while let Some(sample) = samples.next_if(|sample| bucket.contains(&sample.time)) {
                summary.add(sample);
            }
            let mut frame =
                Frame { from: bucket.start.max(self.from), to: bucket.end.min(self.to), ..Frame::default() };
            if let Some(around) = &mut around {
                (frame.before, frame.after) = around.pass(frame.from, (bucket.end - 1).min(self.to));
            }
            if !aggregators.iter().any(|&aggregator| summary.has_any(aggregator)) {
                if !shows_empty {
                    continue;
                }
                empty += 1;
                if empty > MOST_EMPTY {
                    return Err(TooManyEmpty);
                }
            }
            values.clear();
            values.extend(aggregators.iter().map(|&aggregator| summary.value(aggregator, frame)));
            let time = match stamp {
                Stamp::Start => bucket.start,
                Stamp::Middle => bucket.end.saturating_sub(buckets.duration.div_ceil(2)),
                Stamp::End => bucket.end,
            };
            if !each(time.min(LATEST_TIME), &values) {
                break;
            }
            rows += 1;
        }
        Ok(rows)
    }
}

/// The samples that pass the filters of a query.
#[derive(Clone, Copy)]
struct Source<'a> {
    series: &'a Series,
    latest: Option<Sample>,
    range: &'a Range,
}

impl<'a> Source<'a> {
    fn between(self, from: u64, to: u64, is_reverse: bool) -> impl Iterator<Item = Sample> + 'a {
        let Range { times, values, .. } = self.range;
        let stored = match times {
            Some(times) => self.near(times, from..=to, is_reverse),
            None => self.series.between(from, to, is_reverse),
        };
        let latest = self.latest.filter(|latest| (from..=to).contains(&latest.time));
        let (ahead, behind) = if is_reverse { (latest, None) } else { (None, latest) };
        ahead.into_iter().chain(stored).chain(behind).filter(move |sample| {
            times.as_ref().is_none_or(|times| times.binary_search(&sample.time).is_ok())
                && values.is_none_or(|(least, most)| (least..=most).contains(&sample.value))
        })
    }

    /// Returns samples of a span, among which are all at these times. The chunks between the times are not decoded.
    fn near(
        self,
        times: &'a [u64],
        span: RangeInclusive<u64>,
        is_reverse: bool,
    ) -> Box<dyn Iterator<Item = Sample> + 'a> {
        let times = &times[times.partition_point(|time| time < span.start())..];
        let times = &times[..times.partition_point(|time| time <= span.end())];
        let series = self.series;
        let runs = times
            .chunk_by(move |&one, &next| series.stored_between(one, next) == series.stored_between(one, one));
        let samples = move |run: &[u64]| series.between(run[0], run[run.len() - 1], is_reverse);
        match is_reverse {
            true => Box::new(runs.rev().flat_map(samples)),
            false => Box::new(runs.flat_map(samples)),
        }
    }
}

/// Finds the samples beside each bucket whose values are numbers, also outside of the query's span.
struct Around<'a> {
    is_reverse: bool,
    passed: Option<Sample>,
    coming: std::iter::Peekable<Box<dyn Iterator<Item = Sample> + 'a>>,
}

impl<'a> Around<'a> {
    fn new(source: Source<'a>) -> Around<'a> {
        let Range { from, to, is_reverse, .. } = *source.range;
        let is_number = |sample: &Sample| !sample.value.is_nan();
        let (passed, (first, last)) = match is_reverse {
            true => (source.between(to + 1, LATEST_TIME, false).find(is_number), (0, to)),
            false => {
                let passed = from.checked_sub(1).and_then(|to| source.between(0, to, true).find(is_number));
                (passed, (from, LATEST_TIME))
            }
        };
        let coming: Box<dyn Iterator<Item = Sample>> =
            Box::new(source.between(first, last, is_reverse).filter(is_number));
        Around { is_reverse, passed, coming: coming.peekable() }
    }

    /// Returns the samples before and after the next bucket, whose samples count from one time to another.
    fn pass(&mut self, from: u64, to: u64) -> (Option<Sample>, Option<Sample>) {
        let near = self.passed;
        while let Some(sample) = self.coming.next_if(|sample| (from..=to).contains(&sample.time)) {
            self.passed = Some(sample);
        }
        let far = self.coming.peek().copied();
        if self.is_reverse { (far, near) } else { (near, far) }
    }
}
