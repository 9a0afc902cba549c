//! Takes the documents that match, and keeps the best rows or the groups.

use super::matcher::{Matcher, Subject};
use crate::answer::Part;
use crate::error::Result;
use crate::limits::{RESULT_BYTES, ROWS};
use crate::pipeline::{write_rank, Groups, Pairs, Row, Stage};
use crate::request::Request;
use crate::value::Value;
use std::cmp::Ordering;
use std::collections::BinaryHeap;

/// If no more rows are kept, they are read at the end of a step. Most that were among the best for a while are never read then.
const READ_LATE_MAX: usize = 32;
/// The work of keeping a row.
const KEEP_COST: usize = 8;
/// The stages count once more for so many bytes of a row.
const STAGE_BYTES: usize = 1024;

#[derive(Default)]
pub struct Sink {
    total: u64,
    best_score: f64,
    /// The worst is on top.
    kept: BinaryHeap<Kept>,
    bytes: usize,
    groups: Groups,
    /// The row of the present document.
    row: Row,
    /// The work of the stages for one row.
    stage_cost: usize,
    /// The column of scores that the merge divides by the best.
    normalized: Option<usize>,
}

struct Kept {
    row: Row,
    unread: Option<Unread>,
}

/// The document of a row, until what is returned of it has been read.
pub struct Unread {
    pub slice: u8,
    pub number: u32,
}

impl Ord for Kept {
    fn cmp(&self, other: &Kept) -> Ordering {
        self.row.rank.cmp(&other.row.rank)
    }
}

impl PartialOrd for Kept {
    fn partial_cmp(&self, other: &Kept) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Kept {
    fn eq(&self, other: &Kept) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Kept {}

impl Sink {
    pub fn new(request: &Request) -> Sink {
        let stage_cost = request.stages[..request.plan.resume].iter().map(Stage::cost).sum();
        let normalized = request.score_column().filter(|_| request.normalizes());
        Sink { stage_cost, normalized, ..Sink::default() }
    }

    /// Takes a document that matches. Returns whether it counts: it may lack the vector, or fail a FILTER.
    pub fn offer<'a>(&mut self, matcher: &Matcher<'a>, subject: &Subject<'a>) -> Result<bool> {
        let (request, plan) = (matcher.request, &matcher.request.plan);
        let reads_first = plan.resume > 0 || self.normalized.is_some();
        matcher.spend(1);
        if reads_first {
            let bytes = matcher.read_columns(subject, &mut self.row.values)?;
            matcher.spend(self.stage_cost * (1 + bytes / STAGE_BYTES));
            for stage in &request.stages[..plan.by_row] {
                if !stage.run_on(&mut self.row.values)? {
                    return Ok(false);
                }
            }
            let score = self.normalized.and_then(|column| self.row.value(column).number());
            self.best_score = self.best_score.max(score.unwrap_or(0.0));
        }
        self.row.rank.clear();
        match &request.query.nearest {
            Some(nearest) => match matcher.distance(nearest.probe, subject) {
                Some(distance) => Value::Number(distance).rank(false, &mut self.row.rank),
                None => return Ok(false),
            },
            None => write_rank(&plan.order, &self.row.values, &mut self.row.rank),
        }
        self.total += 1;
        // The key is seldom in the cache, and is needed only to break a tie.
        if self.is_too_late(matcher) {
            return Ok(true);
        }
        self.row.rank.extend_from_slice(subject.record.key());
        if let Some(grouping) = request.grouping() {
            self.row.fields = matcher.read_returned(subject)?;
            self.groups.add(grouping, &self.row)?;
        } else if !self.is_too_late(matcher) {
            if !reads_first {
                matcher.read_columns(subject, &mut self.row.values)?;
            }
            self.keep(matcher, subject)?;
        }
        Ok(true)
    }

    /// Returns whether a row whose rank begins like that of the present one cannot be among the best.
    fn is_too_late(&self, matcher: &Matcher<'_>) -> bool {
        matcher.is_beyond_bound(&self.row.rank)
            || self.kept.len() >= matcher.request.plan.keep
                && self.kept.peek().is_none_or(|worst| self.row.rank > worst.row.rank)
    }

    fn keep<'a>(&mut self, matcher: &Matcher<'a>, subject: &Subject<'a>) -> Result<()> {
        let keep = matcher.request.plan.keep;
        matcher.spend(KEEP_COST);
        // The row that drops out gives its memory to the next document.
        let spare = if self.kept.len() >= keep { self.kept.pop().map(|worst| worst.row) } else { None };
        self.bytes -= spare.as_ref().map_or(0, Row::memory);
        let mut row = std::mem::replace(&mut self.row, spare.unwrap_or_default());
        subject.record.key().clone_into(&mut row.key);
        let unread =
            (keep <= READ_LATE_MAX).then_some(Unread { slice: matcher.slice, number: subject.number });
        if unread.is_none() {
            row.fields = matcher.read_returned(subject)?;
        }
        self.bytes += row.memory();
        self.kept.push(Kept { row, unread });
        ROWS.check(self.kept.len())?;
        RESULT_BYTES.check(self.bytes)
    }

    /// Reads what is returned of the rows that this step has kept, before their documents can change.
    pub fn end_step(
        &mut self,
        request: &Request,
        read: impl Fn(Unread) -> Result<Option<Pairs>>,
    ) -> Result<()> {
        if request.plan.keep > READ_LATE_MAX {
            return Ok(());
        }
        let mut all = std::mem::take(&mut self.kept).into_vec();
        for kept in &mut all {
            if let Some(fields) = kept.unread.take().map_or(Ok(None), &read)? {
                self.bytes -= kept.row.memory();
                kept.row.fields = fields;
                self.bytes += kept.row.memory();
                RESULT_BYTES.check(self.bytes)?;
            }
        }
        self.kept = all.into();
        Ok(())
    }

    /// Returns how many documents have counted.
    pub fn total(&self) -> u64 {
        self.total
    }

    /// Returns the rank of the worst row, if the sink has as many rows as the request keeps.
    pub fn bound(&self, request: &Request) -> Option<&[u8]> {
        self.kept.peek().filter(|_| self.kept.len() >= request.plan.keep).map(|worst| &worst.row.rank[..])
    }

    /// Adds the sink of another index. `total` is the number of matches if that sink has not seen all. Returns the work.
    pub fn add(&mut self, request: &Request, other: Sink, total: Option<u64>) -> Result<usize> {
        let (total, best_score) =
            (self.total + total.unwrap_or(other.total), self.best_score.max(other.best_score));
        if self.total == 0 {
            *self = Sink { total, best_score, ..other };
            return Ok(0);
        }
        (self.total, self.best_score, self.bytes) = (total, best_score, self.bytes + other.bytes);
        let groups = other.groups.into_groups();
        let work = other.kept.len() + KEEP_COST * groups.len();
        if let Some(grouping) = request.grouping() {
            groups.into_iter().try_for_each(|group| self.groups.merge(grouping, group))?;
        }
        self.kept.extend(other.kept);
        while self.kept.len() > request.plan.keep {
            self.bytes -= self.kept.pop().map_or(0, |worst| worst.row.memory());
        }
        ROWS.check(self.kept.len())?;
        RESULT_BYTES.check(self.bytes).map(|()| work)
    }

    pub fn into_part(self) -> Part {
        let rows = self.kept.into_iter().map(|kept| kept.row).collect();
        Part { total: self.total, best_score: self.best_score, rows, groups: self.groups.into_groups() }
    }
}
