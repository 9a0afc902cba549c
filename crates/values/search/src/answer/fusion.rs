//! Fuses the two searches of FT.HYBRID, row by row so that the work can pause.
//!
//! ```text
//!     the text search --> its rows by key --.
//!     then the vector search --> its rows by key --joined--> a part, ranked by the combined score --> the pipeline
//! ```
//!
//! 1. Each search is merged over all cores and shards first. So places and scores do not depend on where documents lie.
//! 2. A document that both searches find has the fields that the vector search has read, which are the newer ones.

use super::ROW_COST;
use crate::part::Part;
use crate::pipeline::{Groups, Packed, Row, Sorter};
use crate::request::{Hybrid, HybridScore, Method, Origin, Request, Search};
use crate::run::Scorer;
use crate::value::Value;
use std::cmp::Ordering;
use std::sync::Arc;
use vectors::Metric;

/// What follows when a search has given all its rows.
pub enum Then {
    /// The other search.
    Search(Arc<Request>),
    /// Another step of the fusion.
    Step,
    /// The pipeline, with all its rows.
    Pipeline(Arc<Request>, Box<Part>),
}

#[derive(Debug)]
pub struct Fusion {
    hybrid: Hybrid,
    is_text_done: bool,
    /// The rows of each search. The first column has the score, and the last one what the row adds to the combined score.
    of_text: Sorter,
    of_vector: Sorter,
    fused: Vec<Packed>,
    fused_bytes: usize,
    /// The bytes of the two commands and their requests.
    command_bytes: usize,
}

/// Returns a score that is 1 for the distance 0, and falls as the distance grows.
fn similarity(metric: Metric, distance: f64) -> f64 {
    match metric {
        Metric::L2 => 1.0 / (1.0 + distance),
        Metric::Ip | Metric::Cosine => 1.0 - distance / 2.0,
    }
}

impl Fusion {
    pub fn new(hybrid: Hybrid) -> Fusion {
        let words = hybrid.text.command.iter().chain(&hybrid.vector.command);
        Fusion {
            command_bytes: words.map(|word| 2 * (size_of_val(word) + word.len())).sum(),
            hybrid,
            is_text_done: false,
            of_text: Sorter::new(usize::MAX),
            of_vector: Sorter::new(usize::MAX),
            fused: Vec::new(),
            fused_bytes: 0,
        }
    }

    /// Returns the search that is under way.
    pub fn search(&self) -> &Search {
        if self.is_text_done { &self.hybrid.vector } else { &self.hybrid.text }
    }

    pub fn memory(&self) -> usize {
        self.command_bytes + self.of_text.memory() + self.of_vector.memory() + self.fused_bytes
    }

    /// Takes the next row of that search. The best row comes first.
    pub fn add(&mut self, mut row: Row) {
        let (text, found) = (&self.hybrid.text.request, row.value(0).number().unwrap_or(0.0));
        let score = match self.is_text_done {
            true => similarity(self.hybrid.metric, found),
            false if text.query.has_text() || text.scorer == Scorer::DocScore => found,
            // As in Redis, tags and ranges alone add nothing to a LINEAR score.
            false => 0.0,
        };
        let share = match self.hybrid.method {
            Method::Rrf { constant } => 1.0 / (constant + (self.rows().len() + 1) as f64),
            Method::Linear { beta, .. } if self.is_text_done => beta * score,
            Method::Linear { alpha, .. } => alpha * score,
        };
        let loaded = row.values.into_iter().skip(1);
        row.values = [Value::Number(score)].into_iter().chain(loaded).chain([Value::Number(share)]).collect();
        row.rank.clone_from(&row.key);
        self.rows().push(Packed::new(row));
    }

    /// Forgets the rows of that search, because it begins again.
    pub fn restart_search(&mut self) {
        *self.rows() = Sorter::new(usize::MAX);
    }

    /// Goes on after the last row of a search, for about this budget.
    pub fn step(&mut self, budget: usize) -> Then {
        if !std::mem::replace(&mut self.is_text_done, true) {
            return Then::Search(Arc::clone(&self.hybrid.vector.request));
        }
        let row_cost = 3 * ROW_COST + self.hybrid.pipeline.origins.len();
        for _ in 0..budget.div_ceil(row_cost) {
            let Some(row) = self.fuse_next().map(Packed::new) else {
                let rows = (std::mem::take(&mut self.fused), std::mem::take(&mut self.fused_bytes));
                let part = Part::new(rows.0.len() as u64, 0.0, rows, Groups::default());
                return Then::Pipeline(Arc::clone(&self.hybrid.pipeline), Box::new(part));
            };
            self.fused_bytes += row.memory();
            self.fused.push(row);
        }
        Then::Step
    }

    /// Returns all rows that the fusion holds.
    pub fn abandon(self) -> impl Iterator<Item = Part> {
        let runs = self.of_text.into_runs().chain(self.of_vector.into_runs()).chain([self.fused]);
        runs.map(|run| Part::litter(run, Groups::default()))
    }

    fn rows(&mut self) -> &mut Sorter {
        if self.is_text_done { &mut self.of_vector } else { &mut self.of_text }
    }

    /// Takes the lowest key out of both searches, and returns its row for the pipeline.
    fn fuse_next(&mut self) -> Option<Row> {
        let order = self.of_text.first_rank().zip(self.of_vector.first_rank()).map(|(a, b)| a.cmp(b));
        let (text, vector) = match order {
            Some(Ordering::Less) => (self.of_text.pop(), None),
            Some(Ordering::Greater) => (None, self.of_vector.pop()),
            Some(Ordering::Equal) | None => (self.of_text.pop(), self.of_vector.pop()),
        };
        let (text, vector) = (text.map(Packed::unpack), vector.map(Packed::unpack));
        let combined =
            Value::Number(text.iter().chain(&vector).filter_map(|row| row.values.last()?.number()).sum());
        let [text_score, vector_score] =
            [&text, &vector].map(|row| row.as_ref().map_or(Value::Null, |row| row.value(0).clone()));

        let Row { key, values, fields, .. } = vector.or(text)?;
        let mut loaded = values.into_iter().skip(1);
        let column = |origin: &Origin| match origin {
            Origin::Key => Value::Text(key.clone()),
            Origin::Hybrid(HybridScore::Text) => text_score.clone(),
            Origin::Hybrid(HybridScore::Vector) => vector_score.clone(),
            Origin::Hybrid(HybridScore::Combined) => combined.clone(),
            Origin::Number(_) | Origin::Stored(_) => loaded.next().unwrap_or_default(),
            _ => Value::Null,
        };
        let (values, mut rank) = (self.hybrid.pipeline.origins.iter().map(column).collect(), Vec::new());
        combined.rank(true, &mut rank);
        rank.extend_from_slice(&key);
        Some(Row { rank, key, values, fields, ..Row::default() })
    }
}
