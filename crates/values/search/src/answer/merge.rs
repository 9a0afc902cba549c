//! Merges the parts of a round, and runs the stages behind the merge, row by row so that the work can pause.
//!
//! ```text
//!     parts --> sorted rows, or groups --APPLY, FILTER, LIMIT--> the next SORTBY or GROUPBY --...--> the rows of the answer
//! ```
//!
//! A pass takes all rows out of its source, also those that a limit drops, so that they are freed in steps, too.

use super::{Rows, stamp_of};
use crate::error::Result;
use crate::limits::ROWS;
use crate::part::{Part, Round, Window};
use crate::pipeline::{Grouping, Groups, Packed, Presence, Row, Sorter, Stage, write_rank};
use crate::request::{Deferred, Request};
use crate::run::ALLOWANCE;
use crate::value::Value;
use crate::{BYTES_A_UNIT, STEP};
use std::collections::HashSet;
use xxhash_rust::xxh3::xxh3_128;

/// The work of putting a row into a sorter, or of taking it out.
const SORT_COST: usize = 8;
/// A cursor keeps the documents of later batches only if all its rows have at most so many bytes.
const SMALL_RESULT: usize = ALLOWANCE * STEP;

/// Where rows wait between two passes.
#[derive(Debug)]
enum Store {
    Sorted(Sorter),
    /// The groups of the stage with this number.
    Grouped(Groups, usize),
}

#[derive(Debug)]
pub struct Merge {
    /// What is not yet in the source.
    parts: Vec<Part>,
    part_bytes: usize,
    source: Store,
    /// `None` in the last pass.
    target: Option<Store>,
    /// The stages of this pass, which look at one row at a time.
    stages: std::ops::Range<usize>,
    /// How many rows have come to each stage.
    counts: Vec<usize>,
    /// In the first pass over rows.
    first: Option<First>,
    /// What the scores of this pass are divided by.
    divisor: Option<f64>,
    /// Whether the limits apply. The later pages of a cursor have none.
    limits: bool,
    /// The first number of the reply.
    pub total: u64,
    /// How many rows the first pass has kept, and the key of the last if they are all that were asked for.
    pub kept: usize,
    pub last_key: Option<Vec<u8>>,
    /// The ranks of the rows that the first pass has met at the `edges`, and how many rows it has met.
    pub window: Window,
    edges: Option<(usize, usize)>,
    met: usize,
    /// The rows of the answer behind so many lose what can be loaded later, unless the result is small and has no unread row.
    most_read: usize,
    is_small: bool,
}

#[derive(Debug)]
struct First {
    keep: usize,
    /// The hashes of the keys that are kept. The first rows, which a limit `skips`, are compared only with the `last` one.
    keys: HashSet<u128>,
    skips: usize,
    last: Option<u128>,
    /// With KNN, the best score is that of the rows which are kept. So the pass only finds it.
    best_score: Option<f64>,
}

impl Store {
    fn len(&self) -> usize {
        match self {
            Store::Sorted(rows) => rows.len(),
            Store::Grouped(groups, _) => groups.len(),
        }
    }

    fn memory(&self) -> usize {
        match self {
            Store::Sorted(rows) => rows.memory(),
            Store::Grouped(groups, _) => groups.memory(),
        }
    }
}

fn grouping_at(request: &Request, stage: usize) -> &Grouping {
    let Stage::Group(grouping) = &request.stages[stage] else {
        unreachable!("the stage has made the groups")
    };
    grouping
}

/// Returns a row of a cursor without what can be loaded later.
fn unread(request: &Request, Row { key, values, .. }: Row) -> Packed {
    let values = if request.plan.deferred == Deferred::Row { Vec::new() } else { values };
    Packed::new(Row { key, values, presence: Presence::Unread(0), ..Row::default() })
}

impl Merge {
    pub fn new(request: &Request, round: &Round, mut parts: Vec<Part>) -> Merge {
        let total = parts.iter().fold(0, |total: u64, part| total.saturating_add(part.total));
        let best_score = parts.iter().map(|part| part.best_score).fold(0.0, f64::max);
        parts.retain(|part| !part.is_empty());
        let (source, first) = match request.grouping() {
            Some(_) => {
                let largest = parts.iter_mut().max_by_key(|part| part.groups.len());
                let groups = largest.map(|part| std::mem::take(&mut part.groups)).unwrap_or_default();
                (Store::Grouped(groups, request.plan.by_row), None)
            }
            None => {
                let keep = if let Round::Rank { keep, .. } = round { *keep } else { request.plan.keep };
                let count = parts.iter().map(Part::rows_left).sum::<usize>().min(keep).min(ROWS.most);
                let skips = match request.later_stages() {
                    [Stage::Limit { offset, .. }, ..] if round.after().is_none() => *offset,
                    _ => 0,
                };
                let keys = HashSet::with_capacity(count.saturating_sub(skips));
                let best_score = (request.normalizes() && request.query.nearest.is_some()).then_some(0.0);
                (
                    Store::Sorted(Sorter::new(usize::MAX)),
                    Some(First { keep, keys, skips, last: None, best_score }),
                )
            }
        };
        let mut merge = Merge {
            part_bytes: parts.iter().map(Part::memory).sum(),
            parts,
            source,
            target: None,
            stages: 0..0,
            counts: vec![0; request.stages.len() + 1],
            first,
            divisor: None,
            limits: round.after().is_none(),
            total,
            kept: 0,
            last_key: None,
            window: Window::default(),
            edges: None,
            met: 0,
            most_read: usize::MAX,
            is_small: false,
        };
        match merge.first {
            Some(First { best_score: Some(_), .. }) => {
                merge.target = Some(Store::Sorted(Sorter::new(usize::MAX)))
            }
            _ => merge.begin_pass(request, request.plan.resume, merge.first.as_ref().map(|_| best_score)),
        }
        merge
    }

    /// Has the merge find the window from the `first` row to the `last`, which count from 1.
    pub fn find_window(&mut self, first: usize, last: usize) {
        self.edges = Some((first, last));
    }

    /// Leaves all but the first `count` rows unread, unless the result is small. Each core and each shard has read some ahead.
    pub fn keep_read(&mut self, count: usize) {
        let rows = self.parts.iter().map(Part::rows_left).sum::<usize>();
        let kept = self.first.as_ref().map_or(0, |first| first.keep.min(rows));
        self.is_small = self.part_bytes / rows.max(1) * kept <= SMALL_RESULT;
        self.most_read = count;
    }

    pub fn memory(&self) -> usize {
        let keys = self.first.as_ref().map_or(0, |first| 20 * first.keys.capacity());
        self.part_bytes + keys + self.source.memory() + self.target.as_ref().map_or(0, Store::memory)
    }

    /// Goes on until `work` reaches the budget. Returns whether `rows` has all rows of the answer.
    pub fn step(
        &mut self,
        request: &Request,
        round: &Round,
        rows: &mut Rows,
        work: &mut usize,
        budget: usize,
    ) -> Result<bool> {
        while *work < budget {
            if !self.parts.is_empty() {
                self.gather(request, round, work)?;
                continue;
            }
            if self.source.len() == 0 {
                if self.end_pass(request) {
                    return Ok(true);
                }
                continue;
            }
            let row = match &mut self.source {
                Store::Sorted(rows) => rows.pop().map(Packed::unpack),
                Store::Grouped(groups, stage) => groups.pop_row(grouping_at(request, *stage), work),
            };
            *work += SORT_COST;
            if let Some(row) = row.and_then(|row| self.admit(request, row)) {
                self.pass(request, row, rows, work)?;
            }
        }
        Ok(false)
    }

    /// Returns all that the merge holds.
    pub fn abandon(mut self) -> Vec<Part> {
        for store in self.target.into_iter().chain([self.source]) {
            match store {
                Store::Sorted(rows) => {
                    self.parts.extend(rows.into_runs().map(|run| Part::litter(run, Groups::default())))
                }
                Store::Grouped(groups, _) => self.parts.push(Part::litter(Vec::new(), groups)),
            }
        }
        self.parts
    }

    /// Moves a row or a group of the last part into the source.
    fn gather(&mut self, request: &Request, round: &Round, work: &mut usize) -> Result<()> {
        let Some(part) = self.parts.last_mut() else { return Ok(()) };
        self.part_bytes -= part.memory();
        *work += SORT_COST;
        match (part.pop_row()?, &mut self.source) {
            (Some(row), Store::Sorted(rows)) => {
                *work += row.memory() / BYTES_A_UNIT;
                self.is_small &= row.presence() == Presence::Whole;
                // A node that knows no pages gives all its rows each time.
                if round.after().is_none_or(|after| row.key() > after) {
                    rows.push(row);
                }
            }
            (Some(_), Store::Grouped(..)) => {}
            (None, source) => {
                if let (Some(group), Store::Grouped(groups, stage)) = (part.pop_group()?, source) {
                    *work += group.cost();
                    groups.merge(grouping_at(request, *stage), group)?;
                }
            }
        }
        match part.is_empty() {
            true => drop(self.parts.pop()),
            false => self.part_bytes += part.memory(),
        }
        Ok(())
    }

    /// In the first pass, takes each key once, and only the best rows.
    fn admit(&mut self, request: &Request, mut row: Row) -> Option<Row> {
        let Some(first) = &mut self.first else { return Some(row) };
        let hash = xxh3_128(&row.key);
        if first.last.replace(hash) == Some(hash) || first.keys.contains(&hash) {
            self.total = self.total.saturating_sub(1);
            return None;
        }
        self.met += 1;
        match self.edges {
            Some((_, last)) if self.met == last => self.window.last.clone_from(&row.rank),
            Some((first, _)) if self.met == first => self.window.first.clone_from(&row.rank),
            _ => {}
        }
        if self.kept >= first.keep {
            return None;
        }
        if self.kept >= first.skips {
            first.keys.insert(hash);
        }
        self.kept += 1;
        if self.kept == first.keep && request.plan.is_paged {
            self.last_key = Some(row.key.clone());
        }
        if let Some((best, column)) = first.best_score.as_mut().zip(request.score_column()) {
            *best = best.max(row.value(column).number().unwrap_or(0.0));
        }
        if row.presence != Presence::Whole {
            row.presence = Presence::Unread(stamp_of(request, &row));
        }
        Some(row)
    }

    /// Runs the stages of the pass on a row, and gives it to the target.
    fn pass(&mut self, request: &Request, mut row: Row, rows: &mut Rows, work: &mut usize) -> Result<()> {
        if let Some((divisor, column)) = self.divisor.zip(request.score_column())
            && let Some(Value::Number(score)) = row.values.get_mut(column)
        {
            *score /= divisor;
        }
        let lacks_columns = row.presence != Presence::Whole && request.plan.deferred == Deferred::Row;
        let weight = 1 + row.memory() / (8 * BYTES_A_UNIT);
        for at in self.stages.clone() {
            let (stage, place) = (&request.stages[at], self.counts[at]);
            self.counts[at] += 1;
            *work += stage.cost() * weight;
            let stays = match stage {
                Stage::Limit { offset, count } => !self.limits || place >= *offset && place - offset < *count,
                _ => lacks_columns || stage.run_on(&mut row.values)?,
            };
            if !stays {
                return Ok(());
            }
        }
        let (stage, place) = (request.stages.get(self.stages.end), self.counts[self.stages.end]);
        *work += SORT_COST + weight;
        match (&mut self.target, stage) {
            (Some(Store::Sorted(sorter)), _)
                if self.first.as_ref().is_some_and(|it| it.best_score.is_some()) =>
            {
                sorter.push(Packed::new(row));
                return Ok(());
            }
            (Some(Store::Sorted(sorter)), Some(Stage::Sort(order))) => {
                row.rank.clear();
                write_rank(order, &row.values, &mut row.rank);
                row.rank.extend_from_slice(&(place as u32).to_be_bytes());
                sorter.push(Packed::new(row));
            }
            (Some(Store::Grouped(groups, _)), Some(stage @ Stage::Group(grouping))) => {
                *work += stage.cost() * weight + groups.add(grouping, &row)?;
            }
            _ if place < self.most_read || self.is_small => {
                rows.push(Packed::new(Row { rank: Vec::new(), ..row }))
            }
            _ => rows.push(unread(request, row)),
        }
        self.counts[self.stages.end] += 1;
        ROWS.check(self.kept)
    }

    /// Returns whether the pass was the last.
    fn end_pass(&mut self, request: &Request) -> bool {
        let first = self.first.take();
        if let Some(nearest) = request.query.nearest.as_ref().filter(|_| first.is_some()) {
            self.total = self.total.min(nearest.k as u64);
        }
        if let Store::Grouped(..) = self.source {
            self.total = self.counts[self.stages.start] as u64;
        }
        if let Some(at) = self.stages.clone().rfind(|&at| matches!(request.stages[at], Stage::Filter(_))) {
            self.total = self.counts[at + 1] as u64;
        }
        let Some(target) = self.target.take() else { return true };
        self.source = target;
        match first.and_then(|first| first.best_score) {
            Some(best_score) => self.begin_pass(request, request.plan.resume, Some(best_score)),
            None => self.begin_pass(request, self.stages.end + 1, None),
        }
        false
    }

    /// `best_score` is given if the scores of the rows are as the indexes have computed them.
    fn begin_pass(&mut self, request: &Request, start: usize, best_score: Option<f64>) {
        let needs_all = |at: &usize| matches!(request.stages[*at], Stage::Sort(_) | Stage::Group(_));
        let end = (start..request.stages.len()).find(needs_all).unwrap_or(request.stages.len());
        self.target = match request.stages[end..] {
            [] => None,
            [Stage::Group(_), ..] => Some(Store::Grouped(Groups::default(), end)),
            [_, Stage::Limit { offset, count }, ..] => {
                Some(Store::Sorted(Sorter::new(offset.saturating_add(count))))
            }
            _ => Some(Store::Sorted(Sorter::new(usize::MAX))),
        };
        self.stages = start..end;
        self.divisor = best_score.filter(|&best| best > 0.0 && request.normalizes());
    }
}
