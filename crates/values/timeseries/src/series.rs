//! A series: its samples, its options, its labels and its links to other series.
//!
//! Samples that are older than the retention are hidden at once, and freed with their chunk. The rules keep their figures (`rule.rs`).

mod samples;
mod tree;

use crate::rule::{Arrival, Change, Compacted, Rule, summarize_sealed};
use crate::{LATEST_TIME, Sample};
use datatypes::extension::{Label, Undo, Value};
use datatypes::footprint::{allocated, of_vector};
use samples::Layout;
pub(crate) use samples::Samples;

/// What becomes of a sample whose time another one has. Its number is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Policy {
    /// The new sample is refused.
    Block = 1,
    /// The old value stays.
    First,
    /// The new value counts.
    Last,
    /// The lower value counts.
    Min,
    /// The higher value counts.
    Max,
    /// The values are added.
    Sum,
}

impl Policy {
    /// All policies with their names, in the order of their numbers.
    pub(crate) const ALL: [(Policy, &str); 6] = [
        (Policy::Block, "block"),
        (Policy::First, "first"),
        (Policy::Last, "last"),
        (Policy::Min, "min"),
        (Policy::Max, "max"),
        (Policy::Sum, "sum"),
    ];

    /// Returns the policy of a name in any case.
    pub fn named(name: &[u8]) -> Option<Policy> {
        Policy::ALL.iter().find(|(_, own)| name.eq_ignore_ascii_case(own.as_bytes())).map(|(one, _)| *one)
    }

    /// Returns the name in lower case.
    pub fn name(self) -> &'static str {
        Policy::ALL[self as usize - 1].1
    }

    fn join(self, old: f64, new: f64) -> Result<f64, Refused> {
        Ok(match self {
            Policy::Block => return Err(Refused::Duplicate),
            Policy::First => old,
            Policy::Last => new,
            _ if old.is_nan() != new.is_nan() => return Err(Refused::Nan),
            Policy::Min => old.min(new),
            Policy::Max => old.max(new),
            Policy::Sum => old + new,
        })
    }
}

/// The options of a series.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Options {
    /// How much older than the last sample another one may be, in milliseconds. 0 keeps all.
    pub retention: u64,
    /// The most bytes of a chunk, from 48 to 1 MB.
    pub chunk_size: u32,
    /// Whether samples are stored without compression.
    pub is_uncompressed: bool,
    /// The policy for duplicates. A series from an old Redis may have none.
    pub policy: Option<Policy>,
    /// With [`Policy::Last`], a sample is ignored if it is at most so many milliseconds behind the last one,
    pub ignored_time: u64,
    /// and its value differs by at most so much.
    pub ignored_value: f64,
}

impl Options {
    /// Returns whether a number can be a chunk's size.
    pub fn is_chunk_size(size: u64) -> bool {
        (48..=1 << 20).contains(&size) && size.is_multiple_of(8)
    }
}

/// What has become of a sample.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Added {
    /// The sample is behind all others.
    Last,
    /// The sample is before the last one, or has met another one at its time.
    Late,
    /// The sample is too near to the last one, which has this time.
    Ignored(u64),
}

/// Why a series stays as it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refused {
    /// The sample is older than the retention.
    TooOld,
    /// Another sample has the time, and the policy is [`Policy::Block`].
    Duplicate,
    /// The policy cannot join a number with NaN.
    Nan,
    /// A deletion reaches a bucket of a rule that begins beyond the retention.
    BucketTooOld,
    /// A rule cannot compute a bucket, because samples are gone that it would need.
    BucketLost,
}

/// What becomes of a change that a rule cannot follow ([`Refused::BucketLost`]).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IfLost {
    /// The change is refused.
    Refuse,
    /// The change is made, and the buckets that cannot be computed stay as they are.
    Skip,
}

/// The figures of a chunk.
#[derive(Clone, Copy, Debug)]
pub struct ChunkFigures {
    /// The times of its first and its last sample.
    pub times: (u64, u64),
    /// The number of its samples.
    pub samples: u32,
    /// Its bytes.
    pub size: usize,
}

/// The other series that a series has to do with. A link holds only if both name each other.
#[derive(Clone, Debug, Default)]
pub(crate) struct Links {
    pub source: Option<Box<[u8]>>,
    pub rules: Vec<Rule>,
}

/// A time series.
#[derive(Clone, Debug)]
pub struct Series {
    /// The key under which the series is stored. Redis takes it from the stored value.
    pub(crate) name: Box<[u8]>,
    pub(crate) options: Options,
    pub(crate) labels: Box<[Label]>,
    pub(crate) links: Option<Box<Links>>,
    pub(crate) samples: Samples,
    /// The memory of the name, the labels and the links.
    described: usize,
}

impl Series {
    /// Returns a series without samples.
    pub fn new(name: &[u8], options: Options, labels: Box<[Label]>) -> Series {
        let samples = Samples::default();
        let mut series = Series { name: name.into(), options, labels, links: None, samples, described: 0 };
        series.measure();
        series
    }

    /// Returns the options.
    pub fn options(&self) -> Options {
        self.options
    }

    /// Sets the options. Samples that are beyond the retention do not come back.
    pub fn set_options(&mut self, options: Options) {
        self.drop_hidden();
        self.options = options;
        self.drop_hidden_chunks();
    }

    /// Sets the labels. The series must not be under a key meanwhile: see [`Value::labels`].
    pub fn set_labels(&mut self, labels: Box<[Label]>) {
        self.labels = labels;
        self.measure();
    }

    /// Sets the key under which the series is stored. Rules name their keys, so under another key it has none.
    pub fn set_name(&mut self, name: &[u8]) {
        if *self.name != *name {
            self.links = None;
        }
        self.name = name.into();
        self.measure();
    }

    /// Returns the key of the series that this one is a compaction of.
    pub fn source(&self) -> Option<&[u8]> {
        self.links.as_ref()?.source.as_deref()
    }

    /// Returns the rules.
    pub fn rules(&self) -> &[Rule] {
        self.links.as_ref().map_or(&[], |links| &links.rules)
    }

    /// Sets the source and the rules.
    pub fn set_links(&mut self, source: Option<Box<[u8]>>, mut rules: Vec<Rule>) {
        rules.shrink_to_fit();
        self.links = (source.is_some() || !rules.is_empty()).then(|| Box::new(Links { source, rules }));
        self.measure();
    }

    /// Adds a rule. Samples that are beyond the retention by now never count for it, so it cannot compute their closed buckets. The
    /// destination may have these from an earlier rule.
    pub fn add_rule(&mut self, mut rule: Rule) {
        self.drop_hidden();
        if let (Some(expired), Some(last)) = (self.oldest().checked_sub(1), self.last()) {
            rule.whole_from = rule.buckets.of(expired).end.min(rule.buckets.of(last.time).start);
        }
        let Links { source, mut rules } = *self.links.take().unwrap_or_default();
        rules.push(rule);
        self.set_links(source, rules);
    }

    /// Returns the value of the open bucket of the rule for a destination.
    pub fn latest_for(&self, destination: &[u8]) -> Option<Sample> {
        self.rules().iter().find(|rule| *rule.destination == *destination)?.latest(self.last()?)
    }

    /// Returns the last sample.
    pub fn last(&self) -> Option<Sample> {
        self.samples.last()
    }

    /// Returns the last sample, or the open bucket of this compaction if that is later.
    pub fn last_with(&self, latest: Option<Sample>) -> Option<Sample> {
        latest.into_iter().chain(self.last()).max_by_key(|sample| sample.time)
    }

    /// Returns the first sample.
    pub fn first(&self) -> Option<Sample> {
        self.between(0, LATEST_TIME, false).next()
    }

    /// Returns the number of samples.
    pub fn count(&self) -> u64 {
        let hidden = self.oldest().checked_sub(1).map_or(0, |to| self.samples.between(0, to, false).count());
        self.samples.len() - hidden as u64
    }

    /// Returns the samples from one time to another, both included.
    pub fn between(&self, from: u64, to: u64, is_reverse: bool) -> Box<dyn Iterator<Item = Sample> + '_> {
        self.samples.between(from.max(self.oldest()), to, is_reverse)
    }

    /// Returns how many samples are in the chunks that a query from one time to another may read.
    pub fn stored_between(&self, from: u64, to: u64) -> usize {
        self.samples.overlapping(from, to).1 as usize
    }

    /// Returns the figures of the chunks.
    pub fn chunks(&self) -> impl ExactSizeIterator<Item = ChunkFigures> + '_ {
        (0..self.samples.chunk_count()).map(|at| self.samples.chunk(at)).map(|chunk| ChunkFigures {
            times: (chunk.first.time, chunk.end.time),
            samples: chunk.len,
            size: chunk.bytes.len(),
        })
    }

    /// Returns whether a sample at this time may change a destination, or be refused for its sake. Unless it `is_alone`, others may
    /// come before it.
    #[inline]
    pub fn may_compact(&self, time: u64, is_alone: bool) -> bool {
        self.rules().iter().any(|rule| rule.may_write(self.last(), time, is_alone)) && time >= self.oldest()
    }

    /// Adds a sample, by this policy if its time is taken. `compacted` gets the changes for the destinations.
    pub fn add(
        &mut self,
        new: Sample,
        policy: Policy,
        compacted: &mut Vec<Compacted>,
    ) -> Result<Added, Refused> {
        self.add_or(IfLost::Refuse, new, policy, compacted)
    }

    /// Does the same, and is told what to do if a rule cannot compute the sample's bucket.
    pub fn add_or(
        &mut self,
        if_lost: IfLost,
        sample: Sample,
        policy: Policy,
        compacted: &mut Vec<Compacted>,
    ) -> Result<Added, Refused> {
        let (last, layout) = (self.last(), self.layout());
        let (arrival, added) = match last {
            Some(last) if self.ignores(last, sample, policy) => return Ok(Added::Ignored(last.time)),
            Some(last) if sample.time <= last.time => (self.late_arrival(last, sample, policy)?, Added::Late),
            _ => (Arrival { sample, last, is_new: true }, Added::Last),
        };
        let can_take = rules_of(&mut self.links).all(|(_, rule)| rule.can_take(&mut self.samples, arrival));
        if !can_take && if_lost == IfLost::Refuse {
            return Err(Refused::BucketLost);
        }
        if added == Added::Late {
            self.samples.put(arrival.sample, layout);
        } else if self.samples.append(sample, layout) {
            self.links.iter().for_each(|links| summarize_sealed(&links.rules, &mut self.samples));
        }
        for (at, rule) in rules_of(&mut self.links) {
            rule.take(&mut self.samples, arrival, &mut |change| compacted.push(Compacted(at, change)));
        }
        self.drop_hidden_chunks();
        Ok(added)
    }

    /// Removes the samples from one time to another, both included. Returns how many they were.
    pub fn delete(&mut self, from: u64, to: u64, compacted: &mut Vec<Compacted>) -> Result<u64, Refused> {
        self.delete_or(IfLost::Refuse, (from, to), compacted)
    }

    /// Does the same, and is told what to do if a rule cannot compute a bucket.
    pub fn delete_or(
        &mut self,
        if_lost: IfLost,
        (from, to): (u64, u64),
        compacted: &mut Vec<Compacted>,
    ) -> Result<u64, Refused> {
        let (oldest, last) = (self.oldest(), self.last());
        if self.rules().iter().any(|rule| rule.buckets.of(from).start < oldest) {
            return Err(Refused::BucketTooOld);
        }
        let can_revise = rules_of(&mut self.links).all(|(_, rule)| rule.can_revise(&mut self.samples, from));
        if !can_revise && if_lost == IfLost::Refuse {
            return Err(Refused::BucketLost);
        }
        let ends = self.between(from, to, false).next().zip(self.between(from, to, true).next());
        let Some((first, end)) = ends else { return Ok(0) };
        self.drop_hidden();
        let count = self.samples.remove(first.time, end.time, self.layout());
        for (at, rule) in rules_of(&mut self.links) {
            let each = &mut |change| compacted.push(Compacted(at, change));
            rule.revise(&mut self.samples, (first.time, end.time), last, each);
        }
        Ok(count)
    }

    /// Does what the rule of this series' source demands. Returns whether that has changed anything.
    pub fn follow(&mut self, change: Change) -> bool {
        match change {
            Change::Put(Sample { time, value }) => {
                // Replicas get the value as text, which has only one NaN.
                let value = if value.is_nan() { f64::NAN } else { value };
                self.add(Sample { time, value }, Policy::Last, &mut Vec::new()).is_ok()
            }
            Change::Remove(from, to) => self.delete(from, to, &mut Vec::new()).is_ok_and(|count| count > 0),
        }
    }

    /// Returns whether clients see the same in two series, however their samples lie in chunks.
    pub fn means_same_as(&self, other: &Series) -> bool {
        fn samples(series: &Series) -> impl Iterator<Item = (u64, u64)> + '_ {
            series.between(0, LATEST_TIME, false).map(|sample| (sample.time, sample.value.to_bits()))
        }
        fn rules(series: &Series) -> impl Iterator<Item = impl PartialEq + '_> {
            series.rules().iter().map(|rule| (&rule.destination, rule.aggregator, rule.buckets))
        }
        (self.options, &self.labels, self.source()) == (other.options, &other.labels, other.source())
            && rules(self).eq(rules(other))
            && samples(self).eq(samples(other))
    }

    /// Returns what undoes a sample at this time.
    pub fn undo_of_add(&self, time: u64) -> Box<dyn Undo> {
        // The series stops sharing the chunk that a late sample writes anew, and the nodes above it.
        const REWRITTEN: usize = 8 << 10;
        let is_late = self.last().is_some_and(|last| time < last.time);
        let copied = size_of::<Before>() + self.samples.memory_of_tail() + size_of_val(self.rules());
        let memory = copied + if is_late { REWRITTEN } else { 0 };
        Box::new(Before { samples: self.samples.clone(), links: self.links.clone(), memory })
    }

    /// Panics unless the chunks, the rules and the count of memory are in order.
    pub fn check_invariants(&self) {
        self.samples.check_invariants();
        assert!(self.links.is_none() || self.source().is_some() || !self.rules().is_empty());
        let mut copy = self.clone();
        self.rules().iter().for_each(|rule| rule.check_invariants(&mut copy.samples));
        copy.measure();
        assert_eq!(self.described, copy.described);
    }

    pub(crate) fn memory(&self) -> usize {
        allocated(size_of::<Series>()) + self.described + self.samples.memory()
    }

    /// Returns what is to be stored for a sample that is not behind the last one.
    fn late_arrival(&self, last: Sample, mut sample: Sample, policy: Policy) -> Result<Arrival, Refused> {
        if sample.time < self.oldest() {
            return Err(Refused::TooOld);
        }
        let old = Some(last).filter(|last| last.time == sample.time);
        let old = old.or_else(|| self.between(sample.time, sample.time, false).next());
        sample.value = old.map_or(Ok(sample.value), |old| policy.join(old.value, sample.value))?;
        Ok(Arrival { sample, last: Some(last), is_new: old.is_none() })
    }

    /// Returns whether a sample is too near to the last one. At the time of that one, a policy that the command names comes first.
    fn ignores(&self, last: Sample, new: Sample, on_duplicate: Policy) -> bool {
        let Options { policy, ignored_time, ignored_value, .. } = self.options;
        policy == Some(Policy::Last)
            && (new.time > last.time || on_duplicate == Policy::Last)
            && new.time.checked_sub(last.time).is_some_and(|passed| passed <= ignored_time)
            && (new.value - last.value).abs() <= ignored_value
            && self.source().is_none()
    }

    /// Returns the earliest time that the retention allows.
    pub(crate) fn oldest(&self) -> u64 {
        match self.options.retention {
            0 => 0,
            retention => self.last().map_or(0, |last| last.time.saturating_sub(retention)),
        }
    }

    fn drop_hidden(&mut self) {
        let last = self.oldest().checked_sub(1).and_then(|to| self.samples.between(0, to, true).next());
        if let Some(last) = last {
            self.drop_up_to(last.time);
        }
    }

    #[inline]
    fn drop_hidden_chunks(&mut self) {
        if let Some(end) = self.samples.end_of_chunks_before(self.oldest()) {
            self.drop_up_to(end);
        }
    }

    /// Frees the samples up to the one at this time.
    fn drop_up_to(&mut self, last: u64) {
        rules_of(&mut self.links).for_each(|(_, rule)| rule.expire(&mut self.samples, last));
        self.samples.remove(0, last, self.layout());
    }

    fn layout(&self) -> Layout {
        Layout { size: self.options.chunk_size as usize, is_uncompressed: self.options.is_uncompressed }
    }

    fn measure(&mut self) {
        // An entry in the keyspace's index of labels.
        const INDEXED: usize = 28;
        let of_label = |(name, value): &Label| allocated(name.len()) + allocated(value.len()) + INDEXED;
        let of_links = self.links.as_ref().map_or(0, |links| {
            let names = links.rules.iter().map(|rule| &rule.destination).chain(&links.source);
            allocated(size_of::<Links>())
                + of_vector(&links.rules)
                + names.map(|it| allocated(it.len())).sum::<usize>()
        });
        let of_labels =
            allocated(size_of_val(&*self.labels)) + self.labels.iter().map(of_label).sum::<usize>();
        self.described = allocated(self.name.len()) + of_labels + of_links;
    }
}

fn rules_of(links: &mut Option<Box<Links>>) -> impl Iterator<Item = (usize, &mut Rule)> {
    links.iter_mut().flat_map(|links| &mut links.rules).enumerate()
}

/// A series before a sample came. It shares its sealed chunks with the series.
#[derive(Debug)]
struct Before {
    samples: Samples,
    links: Option<Box<Links>>,
    memory: usize,
}

impl Undo for Before {
    fn memory(&self) -> usize {
        self.memory
    }

    fn apply(self: Box<Self>, value: &mut dyn Value) {
        let series: &mut Series = value.downcast_mut().expect("the command leaves the type as it is");
        (series.samples, series.links) = (self.samples, self.links);
    }
}
