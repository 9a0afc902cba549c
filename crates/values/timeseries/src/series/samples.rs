//! The chunks of a series, in the order of their times.
//!
//! 1. The last chunk takes new samples. The others are sealed, and lie in a tree (`tree.rs`).
//! 2. A change within a chunk writes it anew, as parts of few samples. So the next late sample there is cheap.

use super::tree::{Extent, Tree};
use crate::aggregate::Summary;
use crate::chunk::{Chunk, End};
use crate::{LATEST_TIME, Sample};
use datatypes::repack::Repacking;
use std::ops::Range;

/// No new chunk has more bytes, because a sample that comes late has its chunk written anew.
const LARGEST_CHUNK: usize = 4096;
/// The most samples of a chunk that was written anew (rule 2). Each chunk takes about 200 bytes beside its bits.
const MOST_REWRITTEN: usize = 512;

/// How new chunks are made.
#[derive(Clone, Copy)]
pub(crate) struct Layout {
    pub size: usize,
    pub is_uncompressed: bool,
}

impl Layout {
    fn fits(self, chunk: &Chunk) -> bool {
        chunk.has_room(self.size.min(LARGEST_CHUNK))
    }

    /// Returns samples as one chunk, or as several of equal length if they are too many. So each has room for more late ones.
    /// At the end of a series, few late ones are to be expected, and the chunks are nearly full.
    fn chunks(self, samples: &[Sample], is_at_end: bool) -> Vec<Chunk> {
        let length = match samples.len().div_ceil(MOST_REWRITTEN) {
            0 | 1 => MOST_REWRITTEN,
            _ if is_at_end => MOST_REWRITTEN - MOST_REWRITTEN / 16,
            parts => samples.len().div_ceil(parts),
        };
        let mut chunks = Vec::new();
        for samples in samples.chunks(length) {
            let whole = Chunk::of(samples, self.is_uncompressed);
            match whole.bytes.len().div_ceil(self.size.min(LARGEST_CHUNK)) {
                1 => chunks.push(whole),
                parts => chunks.extend(
                    samples
                        .chunks(samples.len().div_ceil(parts))
                        .map(|part| Chunk::of(part, self.is_uncompressed)),
                ),
            }
        }
        chunks
    }
}

/// Samples with different times. A clone shares the sealed chunks.
#[derive(Clone, Debug, Default)]
pub(crate) struct Samples {
    sealed: Option<Tree>,
    /// The last chunk.
    tail: Option<Chunk>,
    /// How the last chunk has ended before its last sample, if that is known. A counter changes that sample many times.
    before_last: Option<End>,
}

impl Samples {
    pub fn len(&self) -> u64 {
        self.sealed_extent().samples + self.tail.as_ref().map_or(0, |tail| tail.len.into())
    }

    pub fn memory(&self) -> usize {
        self.sealed_extent().memory + self.memory_of_tail()
    }

    /// Returns the memory that a clone takes at first.
    pub fn memory_of_tail(&self) -> usize {
        self.tail.as_ref().map_or(0, Chunk::memory)
    }

    pub fn first(&self) -> Option<Sample> {
        self.tail.as_ref().map(|_| self.chunk(0).first)
    }

    pub fn last(&self) -> Option<Sample> {
        self.tail.as_ref().map(Chunk::last)
    }

    pub fn chunk_count(&self) -> usize {
        self.sealed_extent().chunks + usize::from(self.tail.is_some())
    }

    /// Returns the chunk with an index below [`Samples::chunk_count`].
    pub fn chunk(&self, at: usize) -> &Chunk {
        match &self.sealed {
            Some(tree) if at < tree.extent().chunks => tree.chunk(at),
            _ => self.tail.as_ref().expect("the index is that of a chunk"),
        }
    }

    /// Returns the samples from one time to another, both included.
    pub fn between(&self, from: u64, to: u64, is_reverse: bool) -> Box<dyn Iterator<Item = Sample> + '_> {
        let chunks = self.overlapping(from, to).0.map(|at| self.chunk(at));
        if is_reverse {
            let backwards = chunks.rev().flat_map(|chunk| Vec::from_iter(chunk.samples()).into_iter().rev());
            return Box::new(
                backwards.skip_while(move |it| it.time > to).take_while(move |it| it.time >= from),
            );
        }
        let forwards = chunks.flat_map(Chunk::samples);
        Box::new(forwards.skip_while(move |it| it.time < from).take_while(move |it| it.time <= to))
    }

    /// Returns the indexes of the chunks that overlap a span of time, and the number of their samples.
    pub fn overlapping(&self, from: u64, to: u64) -> (Range<usize>, u64) {
        if to < from {
            return (0..0, 0);
        }
        let ((start, before), (end, up_to)) = (self.ending_before(from), self.ending_before(to));
        match (end < self.chunk_count()).then(|| self.chunk(end)).filter(|chunk| chunk.first.time <= to) {
            Some(chunk) => (start..end + 1, up_to - before + u64::from(chunk.len)),
            None => (start..end, up_to - before),
        }
    }

    /// Returns the time at which the last of the chunks ends that end before a time, which is not behind the last sample.
    #[inline]
    pub fn end_of_chunks_before(&self, time: u64) -> Option<u64> {
        let tree = self.sealed.as_ref().filter(|tree| time > 0 && tree.extent().first_end < time)?;
        Some(tree.chunk(tree.ending_before(time).0 - 1).end.time)
    }

    /// Returns the figures of the samples in a span of time.
    pub fn summary(&mut self, times: Range<u64>) -> Summary {
        let Some((from, to)) = (!times.is_empty()).then(|| (times.start, times.end - 1)) else {
            return Summary::default();
        };
        let sealed = self.sealed.as_mut().map(|tree| tree.summary(from, to));
        sealed.unwrap_or_default().joined(self.summary_of_tail(from, to))
    }

    /// Returns the last sample before a time whose value is not NaN.
    pub fn number_before(&mut self, time: u64) -> Option<Sample> {
        let to = time.checked_sub(1)?;
        let in_tail = self.summary_of_tail(0, to).ends().map(|(_, last)| last);
        in_tail.or_else(|| self.sealed.as_mut()?.number(0, to, true))
    }

    /// Returns the first sample after a time whose value is not NaN.
    pub fn number_after(&mut self, time: u64) -> Option<Sample> {
        let sealed = self.sealed.as_mut().and_then(|tree| tree.number(time + 1, LATEST_TIME, false));
        sealed.or_else(|| self.tail.as_ref()?.samples().find(|it| it.time > time && !it.value.is_nan()))
    }

    /// Appends a chunk whose samples are later than all others.
    pub fn push_chunk(&mut self, chunk: Chunk) {
        self.before_last = None;
        if let Some(mut full) = self.tail.replace(chunk) {
            full.bytes.shrink_to_fit();
            self.seal(full);
        }
    }

    /// Appends a sample that is later than all others. Returns whether it has begun a chunk.
    #[inline]
    pub fn append(&mut self, sample: Sample, layout: Layout) -> bool {
        let Some(chunk) = self.tail.as_mut().filter(|chunk| layout.fits(chunk)) else {
            self.push_chunk(Chunk::new(sample, layout.is_uncompressed));
            return true;
        };
        self.before_last = Some(chunk.end);
        chunk.push(sample);
        false
    }

    /// Stores a sample that is not behind the last one, in place of any other at its time.
    pub fn put(&mut self, sample: Sample, layout: Layout) {
        if let Some(chunk) = self.tail.as_mut().filter(|chunk| chunk.end.time == sample.time) {
            self.before_last = self.before_last.or_else(|| chunk.end_before_last());
            if let Some(end) = self.before_last {
                chunk.pop(end);
                return chunk.push(sample);
            }
        }
        let at = self.ending_before(sample.time).0;
        let mut samples = Vec::with_capacity(self.chunk(at).len as usize + 1);
        samples.extend(self.chunk(at).samples());
        match samples.binary_search_by_key(&sample.time, |it| it.time) {
            Ok(place) => samples[place] = sample,
            Err(place) => samples.insert(place, sample),
        }
        self.replace(at..at + 1, layout.chunks(&samples, at + 1 == self.chunk_count()));
    }

    /// Removes the samples from one time to another, both included. Returns how many they were.
    pub fn remove(&mut self, from: u64, to: u64, layout: Layout) -> u64 {
        let (concerned, count) = self.overlapping(from, to);
        let mut ends = concerned.clone().map(|at| self.chunk(at));
        let ends = ends.next().into_iter().chain(ends.next_back());
        let cut = ends.filter(|chunk| chunk.first.time < from || chunk.end.time > to);
        let kept = Vec::from_iter(cut.flat_map(Chunk::samples).filter(|it| !(from..=to).contains(&it.time)));
        let chunks = layout.chunks(&kept, concerned.end == self.chunk_count());
        self.replace(concerned, chunks);
        count - kept.len() as u64
    }

    /// Divides a large chunk that has samples both before a time and from then on, so that figures up to there need not read it.
    /// The time is not behind the last sample.
    pub fn divide_at(&mut self, time: u64) {
        let at = self.ending_before(time).0;
        let chunk = self.chunk(at);
        if chunk.first.time < time && chunk.len as usize > MOST_REWRITTEN {
            let samples = Vec::from_iter(chunk.samples());
            let (early, late) = samples.split_at(samples.partition_point(|it| it.time < time));
            let chunks = Vec::from([early, late].map(|part| Chunk::of(part, chunk.is_uncompressed)));
            self.replace(at..at + 1, chunks);
        }
    }

    /// Computes the figures that the last sealed chunk completes. `from` gets the time at which that ends, and returns the time from
    /// which on figures are wanted.
    pub fn summarize_end(&mut self, from: impl FnOnce(u64) -> Option<u64>) {
        let Some(tree) = &mut self.sealed else { return };
        if let Some(from) = from(tree.extent().last) {
            tree.summarize_end(from);
        }
    }

    /// Keeps so many chunks.
    pub fn truncate(&mut self, chunks: usize) {
        self.replace(chunks..self.chunk_count(), Vec::new());
    }

    pub fn repack(&mut self, repacking: &mut Repacking) {
        let sealed = self.sealed_extent().chunks;
        repacking.parts(self.chunk_count(), |at, repacking| match &mut self.sealed {
            Some(tree) if at < sealed => tree.repack(at, repacking),
            _ => self.tail.iter_mut().for_each(|tail| repacking.block(&mut tail.bytes)),
        });
    }

    pub fn check_invariants(&self) {
        self.tail.iter().for_each(Chunk::check_invariants);
        if let Some(tree) = &self.sealed {
            tree.check_invariants();
            assert!(self.tail.as_ref().is_some_and(|tail| tree.extent().last < tail.first.time));
        }
        assert!(
            self.before_last.is_none()
                || self.before_last == self.tail.as_ref().and_then(Chunk::end_before_last)
        );
    }

    fn sealed_extent(&self) -> Extent {
        self.sealed.as_ref().map(Tree::extent).unwrap_or_default()
    }

    fn summary_of_tail(&self, from: u64, to: u64) -> Summary {
        self.tail.as_ref().map(|tail| tail.summary(from, to)).unwrap_or_default()
    }

    /// Returns how many chunks end before a time, and how many samples these have.
    fn ending_before(&self, time: u64) -> (usize, u64) {
        match self.last().is_some_and(|last| last.time < time) {
            true => (self.chunk_count(), self.len()),
            false => self.sealed.as_ref().map_or((0, 0), |tree| tree.ending_before(time)),
        }
    }

    fn seal(&mut self, chunk: Chunk) {
        self.sealed = Some(match self.sealed.take() {
            Some(tree) => tree.with(chunk),
            None => Tree::leaf(chunk),
        });
    }

    /// Puts chunks in the place of those with some indexes.
    fn replace(&mut self, old: Range<usize>, new: Vec<Chunk>) {
        let Some(last) = old.clone().next_back() else { return };
        let (from, to) = (self.chunk(old.start).first.time, self.chunk(last).end.time);
        self.sealed = self.sealed.take().and_then(|tree| tree.without(from, to));
        if self.tail.take_if(|tail| tail.end.time == to).is_none() {
            return new.into_iter().for_each(|chunk| self.seal(chunk));
        }
        self.before_last = None;
        new.into_iter().for_each(|chunk| self.push_chunk(chunk));
        if let Some(tree) = self.sealed.take_if(|_| self.tail.is_none()) {
            let tail = self.tail.insert(tree.chunk(tree.extent().chunks - 1).clone());
            self.sealed = tree.without(tail.first.time, LATEST_TIME);
        }
    }
}
