//! Takes the documents that match, and keeps the best rows or the groups.
//!
//! The rows are read as long as they are small together, which spares most queries a second round. Beyond that allowance, a row has
//! only its rank and its key, and what the stages behind the merge need. In a round with a window, the rows within it are read.

use super::matcher::{Matcher, Subject};
use crate::error::Result;
use crate::limits::{RESULT_BYTES, ROWS};
use crate::part::Part;
use crate::pipeline::{Groups, Packed, Pairs, Presence, Row, Stage};
use crate::request::{Deferred, Request};
use std::collections::BinaryHeap;

/// If no more rows are kept, they are read at the end of a step. Most that were among the best for a while are never read then.
const READ_LATE_MAX: usize = 32;
/// The work of keeping a row.
const KEEP_COST: usize = 8;

#[derive(Default)]
pub struct Sink {
    total: u64,
    best_score: f64,
    /// The worst is on top.
    kept: BinaryHeap<Kept>,
    bytes: usize,
    /// Whether the allowance is used up, or the present row is outside of the window.
    defers: bool,
    /// The bytes of the rows that were read in the window.
    read_bytes: usize,
    groups: Groups,
    /// The row of the present document.
    row: Row,
    /// The work of the stages for one row.
    stage_cost: usize,
    /// The column of scores that the merge divides by the best.
    normalized: Option<usize>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Kept {
    row: Packed,
    unread: Option<Unread>,
}

/// The document of a row, until what is returned of it has been read.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub struct Unread {
    pub slice: u8,
    pub number: u32,
}

impl Sink {
    pub fn new(request: &Request) -> Sink {
        let stage_cost = request.stages[..request.plan.resume].iter().map(Stage::cost).sum();
        let normalized = request.score_column().filter(|_| request.normalizes());
        Sink { stage_cost, normalized, ..Sink::default() }
    }

    /// Takes a document that matches. Returns whether it counts: it may lack the vector, or fail a FILTER.
    pub fn offer<'a>(&mut self, matcher: &Matcher<'a>, subject: &Subject<'a>) -> Result<bool> {
        let request = matcher.request;
        let reads_first = request.plan.resume > 0 || self.normalized.is_some();
        matcher.spend(1);
        // Only the first page of a cursor counts the matches.
        let key = || subject.record.key();
        if matcher.after.is_some_and(|after| key() <= after || self.is_too_late(matcher, key())) {
            return Ok(true);
        }
        if reads_first {
            if !matcher.evaluate(subject, &mut self.row.values, self.stage_cost)? {
                return Ok(false);
            }
            let score = self.normalized.and_then(|column| self.row.value(column).number());
            self.best_score = self.best_score.max(score.unwrap_or(0.0));
        }
        if matcher.begin_rank(subject, &self.row.values, &mut self.row.rank).is_none() {
            return Ok(false);
        }
        self.total += 1;
        // The key is seldom in the cache, and is needed only to break a tie.
        if self.is_too_late(matcher, &self.row.rank) {
            return Ok(true);
        }
        self.row.rank.extend_from_slice(subject.record.key());
        if let Some(grouping) = request.grouping() {
            self.row.fields = matcher.read_returned(subject)?;
            matcher.spend(self.groups.add(grouping, &self.row)?);
        } else if !self.is_too_late(matcher, &self.row.rank) {
            if let Some(window) = matcher.window {
                // A window only saves a round, so it leaves room for the ranks that are still to come.
                let of_node = 2 * self.read_bytes * usize::from(matcher.slices);
                self.defers = !(window.has(&self.row.rank) && (matcher.has_room)(of_node));
            }
            let defers_columns = self.defers && request.plan.deferred == Deferred::Row;
            if !reads_first && !defers_columns {
                matcher.read_columns(subject, &mut self.row.values)?;
            }
            self.keep(matcher, subject)?;
        }
        Ok(true)
    }

    /// Returns whether a row whose rank begins like this cannot be among the best.
    fn is_too_late(&self, matcher: &Matcher<'_>, rank: &[u8]) -> bool {
        matcher.is_beyond_bound(rank)
            || self.kept.len() >= matcher.keep && self.kept.peek().is_none_or(|worst| rank > worst.row.rank())
    }

    fn keep<'a>(&mut self, matcher: &Matcher<'a>, subject: &Subject<'a>) -> Result<()> {
        matcher.spend(KEEP_COST);
        let dropped =
            if self.kept.len() >= matcher.keep { self.kept.pop().map(|worst| worst.row) } else { None };
        self.bytes -= dropped.as_ref().map_or(0, Packed::memory);
        let (request, key) = (matcher.request, subject.record.key());
        let is_late = matcher.keep <= READ_LATE_MAX && matcher.window.is_none();
        let mut row = match dropped {
            _ if self.defers && request.plan.deferred == Deferred::Row => {
                Packed::thin(&self.row.rank, key.len())
            }
            // The row that drops out gives its memory to the next document.
            Some(full @ Packed::Full(_)) => full,
            _ => Packed::Full(Box::default()),
        };
        if let Packed::Full(row) = &mut row {
            std::mem::swap(&mut **row, &mut self.row);
            key.clone_into(&mut row.key);
            row.presence = Presence::Whole;
            row.fields =
                if is_late || self.defers { Pairs::default() } else { matcher.read_returned(subject)? };
        }
        self.count(&mut row, request, matcher.allowance)?;
        if matcher.window.is_some() && !self.defers {
            self.read_bytes += row.memory();
        }
        let unread =
            (is_late && !self.defers).then_some(Unread { slice: matcher.slice, number: subject.number });
        self.kept.push(Kept { row, unread });
        ROWS.check(self.kept.len())
    }

    /// Counts the bytes of a row. If they are beyond the allowance, the row loses what can be loaded later.
    fn count(&mut self, row: &mut Packed, request: &Request, allowance: usize) -> Result<()> {
        self.defers = self.defers || self.bytes + row.memory() > allowance;
        match row {
            Packed::Full(full) if self.defers && request.plan.deferred == Deferred::Row => {
                *row = Packed::thin(&full.rank, full.key.len());
            }
            Packed::Full(full) if self.defers => {
                (full.fields, full.presence) = (Pairs::default(), Presence::Unread(0))
            }
            _ => {}
        }
        self.bytes += row.memory();
        RESULT_BYTES.check(self.bytes)
    }

    /// Reads what is returned of the rows that this step has kept, before their documents can change.
    pub fn end_step(
        &mut self,
        request: &Request,
        allowance: usize,
        read: impl Fn(Unread) -> Result<Option<Pairs>>,
    ) -> Result<()> {
        if self.kept.len() > READ_LATE_MAX {
            return Ok(());
        }
        let mut all = std::mem::take(&mut self.kept).into_vec();
        for Kept { row, unread } in &mut all {
            let Some(unread) = unread.take() else { continue };
            self.bytes -= row.memory();
            if !self.defers {
                let fields = read(unread)?.unwrap_or_default();
                row.change(|row| row.fields = fields);
            }
            self.count(row, request, allowance)?;
        }
        self.kept = all.into();
        Ok(())
    }

    /// Returns the bytes of the rows and groups.
    pub fn memory(&self) -> usize {
        self.bytes + self.groups.memory()
    }

    /// Returns how many documents have counted.
    pub fn total(&self) -> u64 {
        self.total
    }

    /// Returns the rank of the worst row, if the sink has as many rows as it may keep.
    pub fn bound(&self, keep: usize) -> Option<&[u8]> {
        self.kept.peek().filter(|_| self.kept.len() >= keep).map(|worst| worst.row.rank())
    }

    /// Adds the sink of another index. `total` is the number of matches if that sink has not seen all. Returns the rows and groups
    /// that are left to [`Sink::take_some`].
    pub fn add(&mut self, keep: usize, mut other: Sink, total: Option<u64>) -> Part {
        let seen = std::mem::take(&mut other.total);
        let (total, best_score) = (self.total + total.unwrap_or(seen), self.best_score.max(other.best_score));
        if self.kept.is_empty() && self.groups.is_empty() {
            *self = Sink { total, best_score, ..other };
            return Part::default();
        }
        (self.total, self.best_score) = (total, best_score);
        if keep > READ_LATE_MAX {
            return other.into_part();
        }
        self.bytes += other.bytes;
        self.kept.extend(other.kept);
        self.cut(keep);
        Part::default()
    }

    /// Takes rows and groups out of a part until `work` reaches the budget.
    pub fn take_some(
        &mut self,
        request: &Request,
        keep: usize,
        part: &mut Part,
        work: &mut usize,
        budget: usize,
    ) -> Result<()> {
        while *work < budget && !part.is_empty() {
            if let Some(row) = part.pop_row()? {
                *work += KEEP_COST;
                self.bytes += row.memory();
                self.kept.push(Kept { row, unread: None });
                self.cut(keep);
            } else if let Some((group, grouping)) = part.pop_group()?.zip(request.grouping()) {
                *work += group.cost();
                self.groups.merge(grouping, group)?;
            }
        }
        ROWS.check(self.kept.len())?;
        RESULT_BYTES.check(self.bytes)
    }

    fn cut(&mut self, keep: usize) {
        while self.kept.len() > keep {
            self.bytes -= self.kept.pop().map_or(0, |worst| worst.row.memory());
        }
    }

    pub fn into_part(self) -> Part {
        let rows = self.kept.into_iter().map(|kept| kept.row).collect();
        Part::new(self.total, self.best_score, (rows, self.bytes), self.groups)
    }
}
