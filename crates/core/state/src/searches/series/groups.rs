//! The rows of GROUPBY, which are reduced where they are found: on each core, then on each shard, then on the client's core.
//!
//! A group has *runs*: rows in the order of the reply. The rows of a series are a run with one value for each time. Two runs merge
//! into one with a [`Tally`] for each time.
//!
//! 1. Each run of a group is more than twice as long as the next. So series with the same times take the memory of one, and series
//!    with other times take no quadratic work.
//! 2. A merge takes steps, and changes its runs only at its end.

use super::Rows;
use crate::error::CommandError;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use timeseries::{Range, Reducer, Tally};

/// So many rows are merged for one unit of [`search::STEP`], and a run costs so many units.
const ROWS_A_UNIT: usize = 4;
const RUN_COST: usize = 5;

/// The runs of each value of the label.
type Runs = BTreeMap<Vec<u8>, Vec<Rows>>;

/// How the rows of a group are reduced.
pub(super) type Reduction<'a> = (&'a Range, Reducer);

/// Returns the tally of a row of a run.
pub(super) fn tally_of(values: &[f64], reducer: Reducer) -> Tally {
    values.try_into().unwrap_or_else(|_| reducer.tally(values[0]))
}

/// Returns the memory of a run, with that of its place in a group.
fn memory_of(name: &[u8], run: &Rows) -> usize {
    2 * size_of::<(Vec<u8>, Vec<Rows>)>() + size_of::<Rows>() + name.len() + run.memory()
}

/// The merge of the last two runs of a group.
#[derive(Debug)]
struct Merge {
    name: Vec<u8>,
    /// How many rows of each are done.
    done: [usize; 2],
    merged: Rows,
}

impl Merge {
    fn new(name: Vec<u8>) -> Merge {
        Merge { name, done: [0; 2], merged: Rows::default() }
    }

    /// Returns the merge that rule 1 demands.
    fn due(name: Vec<u8>, runs: &[Rows]) -> Option<Merge> {
        runs.last_chunk().filter(|[one, other]| one.len() <= 2 * other.len()).map(|_| Merge::new(name))
    }

    /// Merges up to so many rows. Returns whether that was all.
    fn go_on(
        &mut self,
        two: &[Rows; 2],
        (range, reducer): Reduction<'_>,
        most: usize,
    ) -> Result<bool, CommandError> {
        self.merged.reserve(two[0].len().max(two[1].len()), 3)?;
        let [mut one, mut other] = [0, 1].map(|at| two[at].iter_from(self.done[at]).peekable());
        for _ in 0..most.min(range.count - self.merged.len()) {
            let order = match (one.peek(), other.peek()) {
                (Some(one), Some(other)) if range.is_reverse => other.0.cmp(&one.0),
                (Some(one), Some(other)) => one.0.cmp(&other.0),
                (Some(_), None) => Ordering::Less,
                (None, _) => Ordering::Greater,
            };
            let (time, tally) = match (one.next_if(|_| order.is_le()), other.next_if(|_| order.is_ge())) {
                (Some((time, one)), Some((_, other))) => {
                    (time, reducer.join(tally_of(one, reducer), tally_of(other, reducer)))
                }
                (Some((time, values)), None) | (None, Some((time, values))) => {
                    (time, tally_of(values, reducer))
                }
                (None, None) => return Ok(true),
            };
            self.merged.push(time, &tally)?;
            self.done =
                [self.done[0] + usize::from(order.is_le()), self.done[1] + usize::from(order.is_ge())];
        }
        Ok(self.merged.len() == range.count)
    }
}

/// The groups of a query, or a part of them.
#[derive(Debug, Default)]
pub(super) struct Groups {
    runs: Runs,
    /// The runs that [`Groups::settle`] has yet to add.
    waiting: Vec<Runs>,
    merge: Option<Merge>,
    /// The memory of all runs.
    bytes: usize,
}

impl Groups {
    pub fn memory(&self) -> usize {
        self.bytes + self.merge.as_ref().map_or(0, |merge| merge.merged.memory())
    }

    /// Returns all runs, each with the name of its group.
    pub fn iter(&self) -> impl Iterator<Item = (&[u8], &Rows)> {
        let groups = self.waiting.iter().chain([&self.runs]).flatten();
        groups.flat_map(|(name, runs)| runs.iter().map(move |run| (&name[..], run)))
    }

    pub fn add(&mut self, name: &[u8], run: Rows) {
        if !run.is_empty() {
            self.bytes += memory_of(name, &run);
            if self.waiting.is_empty() {
                self.waiting.push(Runs::new());
            }
            self.waiting[0].entry(name.to_vec()).or_default().push(run);
        }
    }

    pub fn add_all(&mut self, other: Groups) {
        self.bytes += other.bytes;
        self.waiting.extend(other.waiting.into_iter().chain([other.runs]).filter(|runs| !runs.is_empty()));
    }

    /// Merges what was added, and takes that work from the budget. Returns whether rule 1 holds.
    pub fn settle(&mut self, how: Reduction<'_>, budget: &mut usize) -> Result<bool, CommandError> {
        while *budget > 0 {
            if let Some(merge) = self.merge.take() {
                self.merge_some(merge, how, budget)?;
                continue;
            }
            let Some(waiting) = self.waiting.last_mut() else { return Ok(true) };
            let Some(mut group) = waiting.first_entry() else {
                self.waiting.pop();
                continue;
            };
            let (name, run) = (group.key().clone(), group.get_mut().pop().expect("a group has a run"));
            if group.get().is_empty() {
                group.remove();
            }
            let runs = self.runs.entry(name.clone()).or_insert_with(|| Vec::with_capacity(1));
            runs.push(run);
            self.merge = Merge::due(name, runs);
            *budget = budget.saturating_sub(RUN_COST);
        }
        Ok(false)
    }

    /// Takes out all rows of a group as one run. Returns `None` if the budget ends before they are merged.
    pub fn take(
        &mut self,
        name: &[u8],
        how: Reduction<'_>,
        budget: &mut usize,
    ) -> Result<Option<Rows>, CommandError> {
        while self.settle(how, budget)? {
            if self.runs.get(name).is_none_or(|runs| runs.len() == 1) {
                let run = self.runs.remove(name).and_then(|mut runs| runs.pop());
                return Ok(Some(run.inspect(|run| self.bytes -= memory_of(name, run)).unwrap_or_default()));
            }
            self.merge = Some(Merge::new(name.to_vec()));
        }
        Ok(None)
    }

    fn merge_some(
        &mut self,
        mut merge: Merge,
        how: Reduction<'_>,
        budget: &mut usize,
    ) -> Result<(), CommandError> {
        let (runs, before) = (self.runs.get_mut(&merge.name).expect("it has two runs"), merge.merged.len());
        let two = runs.last_chunk().expect("it has two runs");
        let has_ended = merge.go_on(two, how, budget.saturating_mul(ROWS_A_UNIT))?;
        *budget = budget.saturating_sub(1 + (merge.merged.len() - before) / ROWS_A_UNIT);
        if !has_ended {
            self.merge = Some(merge);
            return Ok(());
        }
        let Merge { name, merged, .. } = merge;
        self.bytes += memory_of(&name, &merged);
        self.bytes -= runs.drain(runs.len() - 2..).map(|run| memory_of(&name, &run)).sum::<usize>();
        runs.push(merged);
        self.merge = Merge::due(name, runs);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sums series of 100 rows with the value 1, in parts and in small steps. Returns the rows, the work and the peak of memory.
    fn sum(range: &Range, series: u64, time: impl Fn(u64, u64) -> u64) -> (Vec<(u64, f64)>, usize, usize) {
        let how @ (_, reducer) = (range, Reducer::named(b"sum").expect("a reducer"));
        let (mut parts, mut work, mut peak) = (<[Groups; 3]>::default(), 0, 0);
        for one in 0..series {
            let (part, mut run) = (&mut parts[one as usize % 3], Rows::default());
            let rows = (0..100).map(|row| if range.is_reverse { 99 - row } else { row });
            rows.take(range.count).for_each(|row| run.push(time(one, row), &[1.0]).expect("it fits"));
            part.add(b"g", run);
            // Some parts are handed on in the middle of a merge.
            while part.settle(how, &mut 16) == Ok(false) && one + 2 < series {
                work += 1;
            }
            peak = peak.max(parts.iter().map(Groups::memory).sum());
        }
        let mut all = Groups::default();
        parts.into_iter().for_each(|part| all.add_all(part));
        let run = std::iter::repeat_with(|| all.take(b"g", how, &mut 16).expect("it fits"))
            .flatten()
            .next()
            .expect("it ends");
        assert_eq!(all.memory(), 0);
        (
            run.iter().map(|(time, values)| (time, reducer.value(tally_of(values, reducer)))).collect(),
            work,
            peak,
        )
    }

    #[test]
    fn series_with_the_same_times_take_the_memory_of_a_few() {
        let [few, many] = [10, 1000].map(|series| sum(&Range::ALL, series, |_, row| row));
        assert_eq!(many.0, Vec::from_iter((0..100).map(|time| (time, 1000.0))));
        assert!(many.2 <= few.2 * 2, "{} bytes, and {} for a hundredth", many.2, few.2);
    }

    #[test]
    fn series_with_other_times_take_no_quadratic_work() {
        let [few, many] = [50, 500].map(|series| sum(&Range::ALL, series, |one, row| row * series + one));
        assert!(many.0.into_iter().eq((0..50_000).map(|time| (time, 1.0))));
        assert!(many.1 < 25 * few.1, "{} steps, and {} for a tenth", many.1, few.1);
    }

    #[test]
    fn a_count_keeps_the_first_rows_of_the_reply() {
        let first =
            |is_reverse| sum(&Range { is_reverse, count: 3, ..Range::ALL }, 7, |one, row| row + one).0;
        assert_eq!(first(false), [(0, 1.0), (1, 2.0), (2, 3.0)]);
        assert_eq!(first(true), [(105, 1.0), (104, 2.0), (103, 3.0)]);
    }
}
