//! Chunks as the leaves of a binary tree, whose nodes keep the figures of their samples.
//!
//! So the figures of any span of time take one walk down the tree, and the reading of two chunks.
//!
//! 1. The chunks are in the order of their times, and do not overlap.
//! 2. A fork divides its chunks by the highest bit in which their first times differ. So the depth is at most 64, and equal chunks
//!    make an equal tree: a replica adds the same numbers in the same order, whenever it was loaded.
//! 3. A node has the [`Extent`] of its chunks. Its figures are computed on demand, and kept until a chunk below it changes.
//! 4. A copy of a tree shares the nodes. A change copies those on its path.

use crate::Sample;
use crate::aggregate::Summary;
use crate::chunk::Chunk;
use datatypes::footprint::{allocated, of_shared};
use datatypes::repack::Repacking;
use std::sync::Arc;

/// A node with fewer samples keeps no figures, because reading the samples is cheap.
const FEWEST_SUMMARIZED: u64 = 64;

/// At least one chunk.
#[derive(Clone, Debug)]
pub(super) struct Tree(Arc<Node>);

#[derive(Clone, Debug)]
struct Node {
    summary: Option<Box<Summary>>,
    part: Part,
}

#[derive(Clone, Debug)]
enum Part {
    Leaf(Chunk),
    Fork([Tree; 2], Extent),
}

/// What a row of chunks spans and takes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Extent {
    /// The time of the first sample.
    pub first: u64,
    /// The time at which the first chunk ends.
    pub first_end: u64,
    /// The time of the last sample.
    pub last: u64,
    pub chunks: usize,
    pub samples: u64,
    pub memory: usize,
}

impl Extent {
    fn of([early, late]: &[Tree; 2]) -> Extent {
        let (early, late) = (early.extent(), late.extent());
        Extent {
            last: late.last,
            chunks: early.chunks + late.chunks,
            samples: early.samples + late.samples,
            memory: early.memory + late.memory,
            ..early
        }
    }

    fn is_outside(self, from: u64, to: u64) -> bool {
        self.last < from || to < self.first
    }

    fn is_inside(self, from: u64, to: u64) -> bool {
        from <= self.first && self.last <= to
    }
}

/// Returns the bit by which a fork divides its chunks (rule 2).
fn dividing_bit([early, late]: &[Tree; 2]) -> u32 {
    (early.extent().first ^ late.extent().first).ilog2()
}

impl Tree {
    pub fn leaf(chunk: Chunk) -> Tree {
        Tree(Arc::new(Node { summary: None, part: Part::Leaf(chunk) }))
    }

    fn fork(halves: [Tree; 2]) -> Tree {
        let extent = Extent::of(&halves);
        Tree(Arc::new(Node { summary: None, part: Part::Fork(halves, extent) }))
    }

    pub fn extent(&self) -> Extent {
        #[cfg(test)]
        crate::tests::count_work();
        let below = match &self.0.part {
            Part::Fork(_, extent) => *extent,
            Part::Leaf(chunk) => Extent {
                first: chunk.first.time,
                first_end: chunk.end.time,
                last: chunk.end.time,
                chunks: 1,
                samples: chunk.len.into(),
                memory: chunk.memory(),
            },
        };
        let of_summary = if self.0.summary.is_some() { allocated(size_of::<Summary>()) } else { 0 };
        Extent { memory: below.memory + of_shared(size_of::<Node>()) + of_summary, ..below }
    }

    /// Returns the chunk with an index below the number of chunks.
    pub fn chunk(&self, at: usize) -> &Chunk {
        match &self.0.part {
            Part::Leaf(chunk) => chunk,
            Part::Fork([early, late], _) => match at.checked_sub(early.extent().chunks) {
                Some(at) => late.chunk(at),
                None => early.chunk(at),
            },
        }
    }

    /// Returns how many chunks end before a time, and how many samples these have.
    pub fn ending_before(&self, time: u64) -> (usize, u64) {
        let extent = self.extent();
        match &self.0.part {
            _ if extent.last < time => (extent.chunks, extent.samples),
            Part::Fork(halves, _) if extent.first_end < time => {
                let [early, late] = halves.each_ref().map(|half| half.ending_before(time));
                (early.0 + late.0, early.1 + late.1)
            }
            _ => (0, 0),
        }
    }

    /// Returns the tree with one more chunk, which overlaps no other.
    pub fn with(self, chunk: Chunk) -> Tree {
        let (time, first) = (chunk.first.time, self.extent().first);
        if let Part::Fork(halves, _) = &self.0.part {
            let differing = (time ^ first) >> dividing_bit(halves);
            if differing <= 1 {
                let [early, late] = halves.clone();
                let halves =
                    if differing == 0 { [early.with(chunk), late] } else { [early, late.with(chunk)] };
                return Tree::fork(halves);
            }
        }
        Tree::fork(if time < first { [Tree::leaf(chunk), self] } else { [self, Tree::leaf(chunk)] })
    }

    /// Returns the tree without the chunks that lie between two times.
    pub fn without(self, from: u64, to: u64) -> Option<Tree> {
        let extent = self.extent();
        match &self.0.part {
            _ if extent.is_inside(from, to) => None,
            Part::Fork(halves, _) if !extent.is_outside(from, to) => {
                match halves.clone().map(|half| half.without(from, to)) {
                    [Some(early), Some(late)] => Some(Tree::fork([early, late])),
                    [early, late] => early.or(late),
                }
            }
            _ => Some(self),
        }
    }

    /// Returns the figures of the samples from one time to another, both included.
    pub fn summary(&mut self, from: u64, to: u64) -> Summary {
        let extent = self.extent();
        let is_whole = extent.is_inside(from, to);
        let summary = match (&self.0.summary, &self.0.part) {
            _ if extent.is_outside(from, to) => return Summary::default(),
            (Some(summary), _) if is_whole => return **summary,
            (_, Part::Leaf(chunk)) => chunk.summary(from, to),
            _ => self.in_halves(|[early, late]| early.summary(from, to).joined(late.summary(from, to))),
        };
        if is_whole && extent.samples >= FEWEST_SUMMARIZED {
            Arc::make_mut(&mut self.0).summary = Some(Box::new(summary));
        }
        summary
    }

    /// Returns the first or the last sample from one time to another whose value is not NaN.
    pub fn number(&mut self, from: u64, to: u64, is_last: bool) -> Option<Sample> {
        let extent = self.extent();
        let is_whole = extent.is_inside(from, to);
        if extent.chunks > 1 && !extent.is_outside(from, to) && !(is_whole && self.is_summarized()) {
            let found = self.in_halves(|[early, late]| {
                let (near, far) = if is_last { (late, early) } else { (early, late) };
                near.number(from, to, is_last).or_else(|| far.number(from, to, is_last))
            });
            // A node that has only NaN gets its figures, so that the next search passes it at once.
            if found.is_some() || !is_whole {
                return found;
            }
        }
        self.summary(from, to).ends().map(|(first, last)| if is_last { last } else { first })
    }

    /// Computes the figures of the last chunk and of the forks above it that begin at a time or later, as far as that reads no other
    /// large chunk. Returns whether that has reached this node.
    pub fn summarize_end(&mut self, from: u64) -> bool {
        let extent = self.extent();
        let is_cheap = extent.chunks == 1
            || self.in_halves(|[early, late]| late.summarize_end(from) && early.is_summarized());
        let is_wanted = is_cheap && from <= extent.first;
        if is_wanted {
            self.summary(from, extent.last);
        }
        is_wanted
    }

    /// Shows the bits of the chunk with an index, unless a copy of the tree shares them.
    pub fn repack(&mut self, at: usize, repacking: &mut Repacking) {
        match Arc::get_mut(&mut self.0).map(|node| &mut node.part) {
            Some(Part::Leaf(chunk)) => repacking.block(&mut chunk.bytes),
            Some(Part::Fork([early, late], _)) => match at.checked_sub(early.extent().chunks) {
                Some(at) => late.repack(at, repacking),
                None => early.repack(at, repacking),
            },
            None => {}
        }
    }

    /// Panics unless the rules at the top hold. Returns the figures of all samples.
    pub fn check_invariants(&self) -> Summary {
        let summary = match &self.0.part {
            Part::Leaf(chunk) => {
                chunk.check_invariants();
                chunk.summary(0, u64::MAX)
            }
            Part::Fork(halves @ [early, late], extent) => {
                assert!(early.extent().last < late.extent().first, "the chunks are in order");
                assert_eq!(*extent, Extent::of(halves));
                for half in halves {
                    if let Part::Fork(quarters, _) = &half.0.part {
                        assert!(dividing_bit(quarters) < dividing_bit(halves), "the bits descend");
                    }
                }
                early.check_invariants().joined(late.check_invariants())
            }
        };
        if let Some(kept) = &self.0.summary {
            // As texts, NaN equals NaN.
            assert_eq!(format!("{kept:?}"), format!("{summary:?}"));
        }
        summary
    }

    /// Returns whether the figures of this node are there, or cheap to compute.
    fn is_summarized(&self) -> bool {
        self.0.summary.is_some() || self.extent().samples < FEWEST_SUMMARIZED
    }

    /// Lets `work` compute figures in the halves of a fork, which changes their memory.
    fn in_halves<T>(&mut self, work: impl FnOnce(&mut [Tree; 2]) -> T) -> T {
        let Part::Fork(halves, extent) = &mut Arc::make_mut(&mut self.0).part else {
            unreachable!("the caller has seen a fork")
        };
        let result = work(halves);
        *extent = Extent::of(halves);
        result
    }
}
