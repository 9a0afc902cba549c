//! The chunks of a series, in the order of their times.

use crate::chunk::{Chunk, End};
use crate::{Sample, LATEST_TIME};
use datatypes::footprint::allocated;
use datatypes::gather::Gathering;
use std::collections::VecDeque;

/// No new chunk has more bytes, because a sample that comes late has its chunk written anew.
const LARGEST_CHUNK: usize = 4096;

/// How new chunks are made.
#[derive(Clone, Copy)]
pub(crate) struct Layout {
    pub size: usize,
    pub is_plain: bool,
}

impl Layout {
    fn fits(self, chunk: &Chunk) -> bool {
        chunk.has_room(self.size.min(LARGEST_CHUNK))
    }
}

/// Samples with different times.
#[derive(Debug, Default)]
pub(crate) struct Samples {
    chunks: VecDeque<Chunk>,
    len: u64,
    /// The memory of the chunks' bits.
    bytes: usize,
    /// How the last chunk has ended before its last sample, if that is known. A counter changes that sample many times.
    before_last: Option<End>,
}

impl Clone for Samples {
    fn clone(&self) -> Samples {
        let mut copy = Samples::default();
        copy.chunks.reserve_exact(self.chunks.len());
        self.chunks.iter().for_each(|chunk| copy.push_chunk(chunk.clone()));
        copy
    }
}

impl Samples {
    pub fn chunks(&self) -> &VecDeque<Chunk> {
        &self.chunks
    }

    pub fn len(&self) -> u64 {
        self.len
    }

    pub fn memory(&self) -> usize {
        self.bytes + allocated(self.chunks.capacity() * size_of::<Chunk>())
    }

    pub fn last(&self) -> Option<Sample> {
        self.chunks.back().map(Chunk::last)
    }

    /// Returns the samples from one time to another, both included.
    pub fn between(&self, from: u64, to: u64, is_reverse: bool) -> Box<dyn Iterator<Item = Sample> + '_> {
        let chunks = self.chunks.range(self.chunks_of(from, to));
        if is_reverse {
            let backwards = chunks.rev().flat_map(|chunk| Vec::from_iter(chunk.samples()).into_iter().rev());
            return Box::new(
                backwards.skip_while(move |it| it.time > to).take_while(move |it| it.time >= from),
            );
        }
        let forwards = chunks.flat_map(Chunk::samples);
        Box::new(forwards.skip_while(move |it| it.time < from).take_while(move |it| it.time <= to))
    }

    /// Returns the last sample before a time whose value is not NaN.
    pub fn number_before(&self, time: u64) -> Option<Sample> {
        self.between(0, time.checked_sub(1)?, true).find(|sample| !sample.value.is_nan())
    }

    /// Returns the first sample after a time whose value is not NaN.
    pub fn number_after(&self, time: u64) -> Option<Sample> {
        self.between(time.checked_add(1)?, LATEST_TIME, false).find(|sample| !sample.value.is_nan())
    }

    /// Appends a chunk whose samples are later than all others.
    pub fn push_chunk(&mut self, chunk: Chunk) {
        if self.chunks.is_empty() {
            self.chunks.reserve_exact(1);
        }
        self.insert_chunk(self.chunks.len(), chunk);
    }

    /// Appends a sample that is later than all others.
    pub fn append(&mut self, sample: Sample, layout: Layout) {
        let Some(chunk) = self.chunks.back_mut() else {
            return self.push_chunk(Chunk::new(sample, layout.is_plain));
        };
        let (before, fits) = (chunk.memory(), layout.fits(chunk));
        if fits {
            self.before_last = Some(chunk.end);
            chunk.push(sample);
            self.len += 1;
        } else {
            chunk.bytes.shrink_to_fit();
        }
        self.bytes = self.bytes - before + chunk.memory();
        if !fits {
            self.push_chunk(Chunk::new(sample, layout.is_plain));
        }
    }

    /// Stores a sample that is not behind the last one, in place of any other at its time.
    pub fn put(&mut self, sample: Sample, layout: Layout) {
        let at = self.chunks.partition_point(|chunk| chunk.end.time < sample.time);
        let is_last = at + 1 == self.chunks.len() && self.chunks[at].end.time == sample.time;
        let chunk = &mut self.chunks[at];
        if let Some(end) = is_last.then(|| self.before_last.or_else(|| chunk.end_before_last())).flatten() {
            self.bytes -= chunk.memory();
            chunk.pop(end);
            chunk.push(sample);
            self.bytes += chunk.memory();
            self.before_last = Some(end);
            return;
        }
        let mut samples: Vec<Sample> = self.remove_chunk(at).samples().collect();
        match samples.binary_search_by_key(&sample.time, |it| it.time) {
            Ok(place) => samples[place] = sample,
            Err(place) => samples.insert(place, sample),
        }
        self.insert_samples(at, &samples, layout);
    }

    /// Removes the samples from one time to another, both included. Returns how many they were.
    pub fn remove(&mut self, from: u64, to: u64, layout: Layout) -> u64 {
        let (concerned, before) = (self.chunks_of(from, to), self.len);
        let (at, mut kept) = (concerned.start, Vec::new());
        for chunk in self.chunks.drain(concerned) {
            self.len -= u64::from(chunk.len);
            self.bytes -= chunk.memory();
            if chunk.first.time < from || chunk.end.time > to {
                kept.extend(chunk.samples().filter(|sample| !(from..=to).contains(&sample.time)));
            }
        }
        self.before_last = None;
        self.insert_samples(at, &kept, layout);
        if self.chunks.len() < self.chunks.capacity() / 4 {
            self.chunks.shrink_to(2 * self.chunks.len());
        }
        before - self.len
    }

    /// Removes the chunks that end before a time.
    pub fn drop_chunks_before(&mut self, time: u64) {
        while self.chunks.front().is_some_and(|chunk| chunk.end.time < time) {
            self.remove_chunk(0);
        }
    }

    /// Keeps so many chunks, and appends one more if it is given.
    pub fn cut(&mut self, chunks: usize, last: Option<Chunk>) {
        while self.chunks.len() > chunks {
            self.remove_chunk(self.chunks.len() - 1);
        }
        last.into_iter().for_each(|chunk| self.push_chunk(chunk));
    }

    pub fn gather(&mut self, gathering: &mut Gathering) {
        let Samples { chunks, bytes, .. } = self;
        gathering.parts(chunks.len(), |at, gathering| {
            let before = chunks[at].memory();
            gathering.block(&mut chunks[at].bytes);
            *bytes = *bytes - before + chunks[at].memory();
        });
    }

    /// Returns the indexes of the chunks that overlap a span of time.
    pub fn chunks_of(&self, from: u64, to: u64) -> std::ops::Range<usize> {
        let first = self.chunks.partition_point(|chunk| chunk.end.time < from);
        first..self.chunks.partition_point(|chunk| chunk.first.time <= to && from <= to).max(first)
    }

    fn insert_chunk(&mut self, at: usize, chunk: Chunk) {
        self.len += u64::from(chunk.len);
        self.bytes += chunk.memory();
        self.before_last = None;
        self.chunks.insert(at, chunk);
    }

    fn remove_chunk(&mut self, at: usize) -> Chunk {
        let chunk = self.chunks.remove(at).expect("it is there");
        self.len -= u64::from(chunk.len);
        self.bytes -= chunk.memory();
        self.before_last = None;
        chunk
    }

    /// Inserts samples as one chunk, or as several of equal length if they are too many. So each has room for more late ones.
    fn insert_samples(&mut self, at: usize, samples: &[Sample], layout: Layout) {
        if samples.is_empty() {
            return;
        }
        let whole = Chunk::of(samples, layout.is_plain);
        let parts = whole.bytes.len().div_ceil(layout.size.min(LARGEST_CHUNK));
        if parts == 1 {
            return self.insert_chunk(at, whole);
        }
        for (at, part) in (at..).zip(samples.chunks(samples.len().div_ceil(parts))) {
            self.insert_chunk(at, Chunk::of(part, layout.is_plain));
        }
    }
}
