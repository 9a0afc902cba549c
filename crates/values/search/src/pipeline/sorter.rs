//! Sorts rows by their ranks with bounded work for each call: short runs are sorted as they fill, and merged as rows are taken.

use super::Packed;
use std::cmp::Ordering;
use std::collections::binary_heap::{BinaryHeap, PeekMut};

/// The rows of a run.
const RUN: usize = 1024;

#[derive(Debug)]
pub struct Sorter {
    /// Only so many rows are needed. More may be given.
    keep: usize,
    unsorted: Vec<Packed>,
    runs: BinaryHeap<Run>,
    len: usize,
    bytes: usize,
}

/// Sorted rows, the first at the end. There is at least one.
#[derive(Debug)]
struct Run(Vec<Packed>);

impl Run {
    fn first(&self) -> Option<&[u8]> {
        self.0.last().map(Packed::rank)
    }
}

impl Ord for Run {
    fn cmp(&self, other: &Run) -> Ordering {
        other.first().cmp(&self.first())
    }
}

impl PartialOrd for Run {
    fn partial_cmp(&self, other: &Run) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Run {
    fn eq(&self, other: &Run) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Run {}

impl Sorter {
    pub fn new(keep: usize) -> Sorter {
        Sorter { keep, unsorted: Vec::new(), runs: BinaryHeap::new(), len: 0, bytes: 0 }
    }

    pub fn len(&self) -> usize {
        self.len
    }

    pub fn memory(&self) -> usize {
        self.bytes
    }

    pub fn push(&mut self, row: Packed) {
        (self.len, self.bytes) = (self.len + 1, self.bytes + row.memory());
        self.unsorted.push(row);
        if self.unsorted.len() == RUN {
            self.end_run();
        }
    }

    /// Returns the rank of the first row.
    pub fn first_rank(&mut self) -> Option<&[u8]> {
        self.end_run();
        self.runs.peek()?.first()
    }

    /// Takes out the first row.
    pub fn pop(&mut self) -> Option<Packed> {
        if !self.unsorted.is_empty() {
            self.end_run();
        }
        let mut run = self.runs.peek_mut()?;
        let row = run.0.pop()?;
        match run.0.len() {
            0 => drop(PeekMut::pop(run)),
            left if left % (RUN / 4) == 0 => run.0.shrink_to_fit(),
            _ => {}
        }
        (self.len, self.bytes) = (self.len - 1, self.bytes - row.memory());
        Some(row)
    }

    /// Returns the rows in no order.
    pub fn into_runs(self) -> impl Iterator<Item = Vec<Packed>> {
        self.runs.into_iter().map(|run| run.0).chain([self.unsorted])
    }

    fn end_run(&mut self) {
        let mut rows = std::mem::take(&mut self.unsorted);
        rows.sort_unstable_by(|a, b| b.cmp(a));
        if rows.len() > self.keep {
            for row in rows.drain(..rows.len() - self.keep) {
                (self.len, self.bytes) = (self.len - 1, self.bytes - row.memory());
            }
            rows.shrink_to_fit();
        }
        self.runs.extend((!rows.is_empty()).then_some(Run(rows)));
    }
}
