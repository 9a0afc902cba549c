//! Compaction: a rule gives another series one sample for each bucket of its own series.
//!
//! ```text
//!     |  bucket  |  bucket         |  bucket  |  open bucket
//!      forgotten  expired | stored samples                   last
//! ```
//!
//! 1. The bucket of the last sample is open. Its value is written when a sample of a later bucket comes.
//! 2. A rule has the figures of the open bucket. The last sample is not among them, so that it can change at no cost.
//! 3. Before the series frees samples, each rule adds them to its [`Expired`] figures. Only the last bucket with such samples can still
//!    change, so these figures are those of one bucket.
//! 4. A change that rule 2 cannot follow has its buckets computed anew, from the expired figures and the stored samples. The series has
//!    the figures of these in a tree. With `twa`, the buckets of the nearest numbers on both sides are computed, too.
//! 5. A change at or before an expired sample cannot be computed, nor can a bucket that begins before [`Rule::whole_from`].
//!    With `twa`, that includes a correction of the first number behind such a bucket.
//! 6. A deletion takes no value away from a bucket whose samples stay. If such a bucket is open again, each change is written at once.

use crate::Sample;
use crate::aggregate::{Aggregator, Buckets, Frame, Summary};
use crate::series::Samples;
use std::cmp::Ordering;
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
    pub(crate) open: Open,
    pub(crate) expired: Expired,
    /// A bucket that begins before this time lacks samples of which the rule has no figures.
    pub(crate) whole_from: u64,
}

/// What a rule knows of the open bucket.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Open {
    /// The rule has seen no sample of it.
    Unseen,
    /// The destination does not have it yet (rule 2).
    Counting(Figures),
    /// The destination has it (rule 6).
    Written,
}

/// Samples of one bucket, and the last number before that bucket.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Figures {
    pub summary: Summary,
    pub before: Option<Sample>,
}

/// What is left of the samples that the series has freed (rule 3).
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Expired {
    /// The time that follows the last of them, or 0.
    pub until: u64,
    /// The beginning of the last bucket that has some of them. With `twa`, only numbers count.
    pub start: u64,
    pub figures: Figures,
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

/// A sample that a series takes.
#[derive(Clone, Copy)]
pub(crate) struct Arrival {
    pub sample: Sample,
    /// The last sample before that.
    pub last: Option<Sample>,
    /// Whether no sample had its time.
    pub is_new: bool,
}

fn is_number(sample: &Sample) -> bool {
    !sample.value.is_nan()
}

/// Computes figures of a chunk that was just sealed, if it lies within one bucket. So no late sample has to read a long bucket.
pub(crate) fn summarize_sealed(rules: &[Rule], samples: &mut Samples) {
    samples.summarize_end(|end| rules.iter().map(|rule| rule.start_of(end)).min());
}

impl Rule {
    /// Returns a rule that has seen no sample.
    pub fn new(destination: &[u8], aggregator: Aggregator, buckets: Buckets) -> Rule {
        let (open, expired) = (Open::Unseen, Expired::default());
        Rule { destination: destination.into(), aggregator, buckets, open, expired, whole_from: 0 }
    }

    /// Returns the value of the open bucket so far, unless the destination has it. `last` is the last sample of the series.
    pub(crate) fn latest(&self, last: Sample) -> Option<Sample> {
        let Open::Counting(mut open) = self.open else { return None };
        open.summary.add(last);
        self.sample_of(self.buckets.of(last.time), open, None)
    }

    /// Returns whether a sample at this time may change the destination, or be refused for its sake. Unless it `is_alone`, others
    /// may come before it.
    pub(crate) fn may_write(&self, last: Option<Sample>, time: u64, is_alone: bool) -> bool {
        let is_written = matches!(self.open, Open::Written);
        let Some(last) = last else { return is_written || !is_alone };
        let is_counting = matches!(self.open, Open::Counting(_));
        let may_be_late = time <= last.time || !is_alone;
        is_written
            || !self.buckets.of(last.time).contains(&time)
            || self.looks_around() && (may_be_late || !is_number(&last))
            || time < self.known_from() && (may_be_late || !is_counting)
    }

    /// Returns the time from which on any change can be computed (rule 5).
    pub(crate) fn known_from(&self) -> u64 {
        self.expired.until.max(self.whole_from)
    }

    /// Returns whether the bucket of a sample can be computed (rule 5).
    #[inline]
    pub(crate) fn can_take(&self, samples: &mut Samples, arrival: Arrival) -> bool {
        let time = arrival.sample.time;
        let is_late = || arrival.last.is_some_and(|last| time <= last.time);
        time >= self.expired.until
            && (self.whole_from == 0
                || self.counts_at_once(arrival)
                || if is_late() { self.can_revise(samples, time) } else { time >= self.whole_from })
    }

    /// Returns whether all buckets can be computed that a correction from this time on changes (rule 5).
    pub(crate) fn can_revise(&self, samples: &mut Samples, from: u64) -> bool {
        from >= self.known_from()
            && self.number_before(samples, from).is_none_or(|before| before.time >= self.whole_from)
    }

    /// Follows a sample that `samples` has got. A bucket that cannot be computed stays as it is.
    #[inline]
    pub(crate) fn take(&mut self, samples: &mut Samples, arrival: Arrival, each: &mut dyn FnMut(Change)) {
        let Arrival { sample, last, .. } = arrival;
        if sample.time < self.expired.until {
            self.whole_from = self.whole_from.max(self.buckets.of(self.expired.until - 1).end);
        }
        let (start, is_at_once) = (self.start_of(sample.time), self.counts_at_once(arrival));
        match (&mut self.open, last) {
            (Open::Counting(open), Some(last)) if is_at_once => match sample.time.cmp(&last.time) {
                Ordering::Less => open.summary.add(sample),
                Ordering::Equal => {}
                Ordering::Greater => {
                    open.summary.add(last);
                    if last.time < start {
                        let before = open.summary.ends().map(|(_, last)| last).or(open.before);
                        let closed = std::mem::replace(open, Figures { before, ..Figures::default() });
                        let after = Some(sample).filter(is_number);
                        if let Some(value) = self.sample_of(self.buckets.of(last.time), closed, after) {
                            each(Change::Put(value));
                        }
                    }
                }
            },
            (Open::Unseen, _) if last.is_none_or(|last| last.time < sample.time) => {
                let before = last.filter(|last| last.time < start).and_then(|last| {
                    Some(last).filter(is_number).or_else(|| self.number_before(samples, start))
                });
                self.open = Open::Counting(Figures { before, ..Figures::default() });
            }
            _ => self.revise(samples, (sample.time, sample.time), last, each),
        }
    }

    /// Follows a change of the samples from one time to another (rule 4). `old_last` is the last sample before that change.
    pub(crate) fn revise(
        &mut self,
        samples: &mut Samples,
        (from, to): (u64, u64),
        old_last: Option<Sample>,
        each: &mut dyn FnMut(Change),
    ) {
        let (buckets, last) = (self.buckets, samples.last().map(|last| last.time));
        let start_of = |time| buckets.of(time).start;
        let old_last = old_last.map(|last| last.time).or(self.expired.until.checked_sub(1));
        let written = old_last.filter(|_| matches!(self.open, Open::Written)).map(start_of);
        let is_written = match last.map(start_of).cmp(&old_last.map(start_of)) {
            Ordering::Less => true,
            Ordering::Equal => written.is_some(),
            Ordering::Greater => false,
        };
        if is_written {
            self.open = Open::Written;
        }
        if buckets.of(from).end < start_of(to) {
            each(Change::Remove(buckets.of(from).end, start_of(to) - 1));
        }
        let closed = written.filter(|_| !is_written);
        let before = self.number_before(samples, from).map(|before| before.time);
        let after = self.looks_around().then(|| samples.number_after(to).map(|after| after.time).or(last));
        let mut starts = Vec::from_iter(
            [closed, before, Some(from), Some(to), after.flatten()].into_iter().flatten().map(start_of),
        );
        starts.retain(|&start| start >= self.whole_from);
        starts.sort_unstable();
        starts.dedup();
        for bucket in starts.into_iter().map(|start| buckets.of(start)) {
            if let Some(last) = last {
                [bucket.start, bucket.end].into_iter().for_each(|edge| samples.divide_at(edge.min(last)));
                if bucket.contains(&last) && !is_written {
                    self.open = Open::Counting(self.figures(samples, bucket.start..last));
                    continue;
                }
            }
            let after = self.looks_around().then(|| samples.number_after(bucket.end - 1)).flatten();
            let value = self.sample_of(bucket.clone(), self.figures(samples, bucket.clone()), after);
            each(value.map_or(Change::Remove(bucket.start, bucket.start), Change::Put));
        }
    }

    /// Keeps what is needed of the samples up to the one at this time, which the series is about to free (rule 3).
    pub(crate) fn expire(&mut self, samples: &mut Samples, last: u64) {
        let counted = match self.looks_around() {
            true => samples.number_before(last + 1).map(|number| number.time),
            false => Some(last),
        };
        if let Some(time) = counted {
            let start = self.start_of(time);
            self.expired = Expired { start, figures: self.figures(samples, start..time + 1), ..self.expired };
        }
        self.expired.until = self.expired.until.max(last + 1);
    }

    /// Finds out which buckets have all their samples, for a rule that was stored without its expired figures. The series has every
    /// sample from `oldest` on.
    pub(crate) fn find_whole_buckets(&mut self, samples: &Samples, oldest: u64) {
        let (Open::Counting(open), Some(first), Some(last)) = (self.open, samples.first(), samples.last())
        else {
            return;
        };
        let (mut complete_from, bucket) = (oldest.min(first.time), self.buckets.of(last.time));
        if let Some(before) = open.before.filter(|before| self.looks_around() && before.time < first.time) {
            self.expired.figures.before = Some(before);
            complete_from = complete_from.max(before.time + 1);
        }
        let has_lost = first.time > bucket.start && open.summary.count + open.summary.nans >= samples.len();
        self.expired.until = complete_from;
        self.whole_from = match complete_from.checked_sub(1) {
            _ if has_lost => bucket.end,
            Some(incomplete) => self.buckets.of(incomplete).end.min(bucket.start),
            None => 0,
        };
    }

    /// Panics unless the rule fits the samples of its series.
    pub(crate) fn check_invariants(&self, samples: &mut Samples) {
        let Expired { until, start, figures } = self.expired;
        assert!(figures.summary.ends().is_none_or(|(first, last)| start <= first.time && last.time < until));
        assert!(samples.first().is_none_or(|first| first.time >= until || first.time < self.whole_from));
        let Open::Counting(open) = self.open else { return };
        let last = samples.last().expect("an open bucket has a sample");
        let start = self.start_of(last.time);
        // A bucket that cannot be computed does not follow a deletion that a primary sends.
        if start >= self.whole_from {
            assert!(
                open.summary.ends().is_none_or(|(first, end)| start <= first.time && end.time < last.time)
            );
            assert!(open.summary.count <= self.figures(samples, start..last.time).summary.count);
        }
    }

    fn start_of(&self, time: u64) -> u64 {
        self.buckets.of(time).start
    }

    /// Returns whether the value of a bucket depends on the samples beside it.
    fn looks_around(&self) -> bool {
        self.aggregator == Aggregator::Twa
    }

    /// Returns whether the figures of the open bucket can follow a sample without a look at the others (rule 2).
    #[inline]
    fn counts_at_once(&self, Arrival { sample, last, is_new }: Arrival) -> bool {
        let (Open::Counting(open), Some(last)) = (&self.open, last) else { return false };
        // With `twa`, the first number of the open bucket belongs to the value of an earlier bucket.
        let is_settled = !self.looks_around() || open.summary.count > 0;
        let is_in_open = || self.start_of(sample.time) == self.start_of(last.time);
        match sample.time.cmp(&last.time) {
            Ordering::Less => is_new && !self.looks_around() && is_in_open(),
            Ordering::Equal => is_settled,
            Ordering::Greater => is_settled || is_number(&last) || !is_number(&sample) && is_in_open(),
        }
    }

    /// Returns the figures of a bucket from its beginning up to a time, with the samples that have expired.
    fn figures(&self, samples: &mut Samples, times: Range<u64>) -> Figures {
        let expired = (self.expired.start == times.start).then_some(self.expired.figures.summary);
        let before = self.number_before(samples, times.start);
        Figures { summary: expired.unwrap_or_default().joined(samples.summary(times)), before }
    }

    /// Returns the last number before a time, also one that has expired, if the aggregator depends on it.
    fn number_before(&self, samples: &mut Samples, time: u64) -> Option<Sample> {
        let Figures { summary, before } = self.expired.figures;
        let expired = summary.ends().map(|(_, last)| last).filter(|last| last.time < time).or(before);
        self.looks_around().then(|| samples.number_before(time).or(expired)).flatten()
    }

    fn sample_of(&self, bucket: Range<u64>, figures: Figures, after: Option<Sample>) -> Option<Sample> {
        let frame = Frame { from: bucket.start, to: bucket.end, before: figures.before, after };
        let value = figures.summary.value(self.aggregator, frame);
        figures.summary.has_any(self.aggregator).then_some(Sample { time: bucket.start, value })
    }
}
