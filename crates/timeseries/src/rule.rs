//! Compaction: a rule gives another series one sample for each bucket of its own series.
//!
//! 1. The bucket of the last sample is open. Its value is written when a sample of a later bucket comes.
//! 2. A rule has the figures of the open bucket, because its samples may be beyond the retention by then. The last sample is not among
//!    them, so that it can change at no cost.
//! 3. After any other change, the buckets that it concerns are computed anew. A bucket that begins beyond the retention stays as it is.

use crate::aggregate::{Aggregator, Buckets, Frame, Summary};
use crate::series::Samples;
use crate::{Sample, LATEST_TIME};
use std::ops::Range;

/// A rule of compaction.
#[derive(Clone, Debug)]
pub struct Rule {
    /// The key of the series that gets the values.
    pub destination: Box<[u8]>,
    /// How a bucket gets its value.
    pub aggregator: Aggregator,
    /// The buckets.
    pub buckets: Buckets,
    /// `None` until the rule has seen a sample.
    pub(crate) open: Option<Open>,
}

/// The open bucket (rule 2), and the last sample before it.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Open {
    pub summary: Summary,
    pub before: Option<Sample>,
}

/// What a destination has to do.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Change {
    /// To store this sample, also in place of another one.
    Put(Sample),
    /// To remove the samples from the first of these times to the second.
    Remove(u64, u64),
}

/// A change for the destination of the rule with this index.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Compacted(pub usize, pub Change);

fn is_number(sample: &Sample) -> bool {
    !sample.value.is_nan()
}

impl Rule {
    /// Returns a rule that has seen no sample.
    pub fn new(destination: &[u8], aggregator: Aggregator, buckets: Buckets) -> Rule {
        Rule { destination: destination.into(), aggregator, buckets, open: None }
    }

    /// Returns the value of the open bucket so far. `last` is the last sample of the series.
    pub(crate) fn latest(&self, last: Sample) -> Option<Sample> {
        let mut open = self.open?;
        open.summary.add(last);
        self.sample_of(self.buckets.of(last.time), open, None)
    }

    /// Returns whether a sample at this time may change the destination. Unless it `is_alone`, others may come before it.
    pub(crate) fn may_write(&self, last: Option<Sample>, time: u64, is_alone: bool) -> bool {
        let Some(last) = last else { return !is_alone };
        !self.buckets.of(last.time).contains(&time) || self.looks_around() && (time <= last.time || !is_alone)
    }

    /// Takes a sample that follows the last one. Returns the value of a bucket that this closes.
    pub(crate) fn append(&mut self, last: Option<Sample>, new: Sample) -> Option<Sample> {
        let start = self.buckets.of(new.time).start;
        let (Some(open), Some(last)) = (&mut self.open, last) else {
            let before = last.filter(is_number).filter(|last| last.time < start);
            self.open = Some(Open { before, ..Open::default() });
            return None;
        };
        open.summary.add(last);
        if last.time >= start {
            return None;
        }
        let before = open.summary.ends().map(|(_, last)| last).or(open.before);
        let closed = std::mem::replace(open, Open { before, ..Open::default() });
        self.sample_of(self.buckets.of(last.time), closed, Some(new).filter(is_number))
    }

    /// Takes a sample that is not behind the last one, if that needs no look at the others. Returns whether it did.
    pub(crate) fn take_at_once(&mut self, last: Sample, sample: Sample, is_new: bool) -> bool {
        let (looks_around, is_open) =
            (self.looks_around(), self.buckets.of(last.time).contains(&sample.time));
        let Some(open) = &mut self.open else { return false };
        if sample.time == last.time {
            return !looks_around || open.summary.count > 0;
        }
        let fits = is_new && is_open && !looks_around;
        if fits {
            open.summary.add(sample);
        }
        fits
    }

    /// Follows a change of the samples from one time to another (rule 3). `old_last` is the time of the last sample before that change,
    /// and no sample before `oldest` is left.
    pub(crate) fn revise(
        &mut self,
        samples: &Samples,
        (from, to): (u64, u64),
        (oldest, old_last): (u64, u64),
        each: &mut dyn FnMut(Change),
    ) {
        let (buckets, last) = (self.buckets, samples.last());
        let start_of = |time| buckets.of(time).start;
        let open = last.map_or(start_of(from), |last| start_of(last.time));
        let has_moved = last.is_none() || open < start_of(old_last);
        if has_moved {
            each(Change::Remove(open.min(start_of(from)), old_last));
        } else if start_of(from) < start_of(to) {
            each(Change::Remove(start_of(from), start_of(to)));
        }
        let mut times = vec![from, to];
        if self.looks_around() {
            let around = [samples.number_before(from), samples.number_after(to)];
            times.extend(around.into_iter().flatten().map(|sample| sample.time));
        }
        let mut starts: Vec<u64> = times.into_iter().map(start_of).filter(|&start| start >= oldest).collect();
        starts.sort_unstable();
        starts.dedup();
        for bucket in starts.iter().filter(|&&start| start < open).map(|&start| buckets.of(start)) {
            let after = self.looks_around().then(|| samples.number_after(bucket.end - 1)).flatten();
            let value = self.sample_of(bucket.clone(), self.summarize(samples, bucket.clone()), after);
            each(value.map_or(Change::Remove(bucket.start, bucket.start), Change::Put));
        }
        if has_moved || starts.contains(&open) {
            self.open = last.map(|last| self.summarize(samples, open..last.time));
        }
    }

    /// Returns whether the value of a bucket depends on the samples beside it.
    fn looks_around(&self) -> bool {
        self.aggregator == Aggregator::Twa
    }

    fn summarize(&self, samples: &Samples, times: Range<u64>) -> Open {
        let mut summary = Summary::default();
        let inside = samples.between(times.start, LATEST_TIME, false).take_while(|it| it.time < times.end);
        inside.for_each(|sample| summary.add(sample));
        Open { summary, before: self.looks_around().then(|| samples.number_before(times.start)).flatten() }
    }

    fn sample_of(&self, bucket: Range<u64>, open: Open, after: Option<Sample>) -> Option<Sample> {
        let frame = Frame { from: bucket.start, to: bucket.end, before: open.before, after };
        let value = open.summary.value(self.aggregator, frame);
        open.summary.has_any(self.aggregator).then_some(Sample { time: bucket.start, value })
    }
}
