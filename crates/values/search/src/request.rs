//! A parsed FT.SEARCH or FT.AGGREGATE, and which part of it each index does.
//!
//! ```text
//!     each index:   query --> columns --> APPLY, FILTER --> sink: the best rows, or partial groups --> Part
//!     once:         parts --> merge --> the other stages --> load what the sinks have left unread --> the reply
//! ```
//!
//! With KNN the sink keeps the nearest documents, and all stages run once, since only the merge knows which k are nearest.

mod aggregate;
mod columns;
mod hybrid;
mod markup;
mod options;
mod reducers;
mod search;

pub use hybrid::Hybrid;
pub(crate) use hybrid::{HybridScore, Method, Search};
pub(crate) use markup::{Markup, Summary, Tags};

use crate::Family;
use crate::answer::Layout;
use crate::definition::Definition;
use crate::pipeline::{Grouping, SortKey, Stage};
use crate::query::Query;
use crate::run::Scorer;
use std::sync::Arc;

/// What WITHCURSOR says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CursorOptions {
    /// The rows of a batch.
    pub count: usize,
    /// MAXIDLE.
    pub max_idle_ms: Option<u64>,
}

/// A parsed FT.SEARCH or FT.AGGREGATE.
#[derive(Debug)]
pub struct Request {
    pub(crate) definition: Arc<Definition>,
    pub(crate) query: Query,
    pub(crate) scorer: Scorer,
    timeout_ms: Option<u64>,
    cursor: Option<CursorOptions>,
    /// Where each column of a document's row comes from.
    pub(crate) origins: Vec<Origin>,
    pub(crate) returned: Returned,
    pub(crate) stages: Vec<Stage>,
    pub(crate) plan: Plan,
    pub(crate) layout: Arc<Layout>,
    pub(crate) family: Family,
}

/// Where a value comes from.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Origin {
    /// APPLY fills the column.
    Computed,
    Key,
    Score,
    /// The distance from a probe of the query.
    Distance(usize),
    /// The fusion of FT.HYBRID fills the column.
    Hybrid(HybridScore),
    MatchedTerms,
    /// A NUMERIC field, which the index has.
    Number(usize),
    /// A field of the hash, or a path into the document.
    Stored(Vec<u8>),
}

/// What is read only for the documents that a sink keeps.
#[derive(Debug, Default)]
pub(crate) struct Returned {
    pub listed: Vec<(Vec<u8>, Origin)>,
    /// Whether all fields follow.
    pub all: bool,
    /// Dialect 3: a path gives a JSON array of all that it selects.
    pub as_arrays: bool,
    pub markup: Markup,
}

/// Which stages each index runs.
#[derive(Debug, Default)]
pub(crate) struct Plan {
    /// So many stages run on each row before the sink.
    pub by_row: usize,
    /// The sink keeps so many rows, the first in this order.
    pub keep: usize,
    pub order: Vec<SortKey>,
    /// The first stage that runs after the merge.
    pub resume: usize,
    pub deferred: Deferred,
    /// Whether a cursor gives its rows in the order of keys, and can so find them page by page.
    pub is_paged: bool,
}

/// What a sink may leave unread, until it is known which rows are returned.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Deferred {
    #[default]
    Nothing,
    /// The fields. Stages behind the merge need the columns of all rows.
    Fields,
    /// The fields and the columns.
    Row,
}

impl Request {
    /// Returns the request whose reply has the form of this family.
    pub fn answered_like(self, family: Family) -> Request {
        Request { family, ..self }
    }

    /// Returns TIMEOUT, where 0 means none. The caller has the clock, and ends a run that takes too long.
    pub fn timeout_ms(&self) -> Option<u64> {
        self.timeout_ms
    }

    /// Returns what WITHCURSOR says.
    pub fn cursor(&self) -> Option<CursorOptions> {
        self.cursor
    }

    /// Returns whether scores of text decide or are shown, and depend on the other documents.
    pub fn needs_statistics(&self) -> bool {
        self.has_scores() && self.query.has_text() && self.scorer.needs_statistics()
    }

    pub(crate) fn has_scores(&self) -> bool {
        self.score_column().is_some()
    }

    pub(crate) fn score_column(&self) -> Option<usize> {
        self.origins.iter().position(|origin| *origin == Origin::Score)
    }

    /// Returns the grouping, if the sink is one.
    pub(crate) fn grouping(&self) -> Option<&Grouping> {
        match self.stages[self.plan.by_row..self.plan.resume].first() {
            Some(Stage::Group(grouping)) => Some(grouping),
            _ => None,
        }
    }

    /// Returns whether scores are divided by the best of all indexes.
    pub(crate) fn normalizes(&self) -> bool {
        self.scorer == Scorer::Bm25Norm && self.has_scores()
    }

    /// Decides which stages each index runs.
    fn planned(mut self) -> Request {
        let end_of = |stage: Option<&Stage>| match stage {
            Some(Stage::Limit { offset, count }) => offset.saturating_add(*count),
            _ => usize::MAX,
        };
        let by_row = self.stages.iter().take_while(|stage| stage.is_by_row()).count();
        let next = self.stages.get(by_row);
        self.plan = match (&self.query.nearest, next) {
            (Some(nearest), _) => {
                Plan { keep: nearest.k.min(end_of(self.stages.first())), ..Plan::default() }
            }
            // Dividing keeps the order of scores, but an expression or a reducer needs their values.
            _ if self.normalizes() && (by_row > 0 || matches!(next, Some(Stage::Group(_)))) => {
                Plan { keep: usize::MAX, ..Plan::default() }
            }
            (None, Some(Stage::Group(_))) => {
                Plan { by_row, keep: usize::MAX, resume: by_row + 1, ..Plan::default() }
            }
            (None, Some(Stage::Sort(order))) => Plan {
                by_row,
                keep: end_of(self.stages.get(by_row + 1)),
                order: order.clone(),
                resume: by_row + 1,
                ..Plan::default()
            },
            (None, _) => Plan { by_row, keep: end_of(next), resume: by_row, ..Plan::default() },
        };
        let only_cuts = !self.normalizes()
            && self.grouping().is_none()
            && self
                .later_stages()
                .iter()
                .all(|stage| matches!(stage, Stage::Limit { .. } | Stage::Apply(..)));
        let has_fields = self.returned.all || !self.returned.listed.is_empty();
        let has_texts = self.origins.iter().any(|it| matches!(it, Origin::Stored(_) | Origin::MatchedTerms));
        // Even a row without content takes several times the bytes of its rank. That counts if it is only skipped, or waits in a cursor.
        let is_many = self.page().0 > 0 || self.cursor.is_some();
        self.plan.deferred = match () {
            () if only_cuts && (has_fields || has_texts || self.plan.by_row > 0 || is_many) => Deferred::Row,
            () if has_fields && !self.stages.iter().any(|it| matches!(it, Stage::Group(_))) => {
                Deferred::Fields
            }
            () => Deferred::Nothing,
        };
        self.plan.is_paged =
            self.cursor.is_some() && only_cuts && self.query.nearest.is_none() && self.plan.order.is_empty();
        self
    }

    /// Returns the stages that run behind the merge.
    pub(crate) fn later_stages(&self) -> &[Stage] {
        &self.stages[self.plan.resume..]
    }

    /// Returns how many rows the limits behind the merge skip, and how many they let through at most.
    pub(crate) fn page(&self) -> (usize, usize) {
        self.later_stages().iter().fold((0, usize::MAX), |(skipped, most), stage| match stage {
            Stage::Limit { offset, count } => (skipped + offset, most.saturating_sub(*offset).min(*count)),
            _ => (skipped, most),
        })
    }
}
