//! The parts that indexes give, how they are merged, and the reply.

use crate::error::Result;
use crate::limits::{RESULT_BYTES, ROWS};
use crate::pipeline::{Group, Groups, Row, Stage};
use crate::request::Request;
use crate::value::Value;
use resp::Reply;
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

/// What one index adds to an answer.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Part {
    /// The rows that came to the sink.
    pub(crate) total: u64,
    pub(crate) best_score: f64,
    pub(crate) rows: Vec<Row>,
    pub(crate) groups: Vec<Group>,
}

/// How rows are written.
#[derive(Debug)]
pub(crate) enum Layout {
    Hits(Hits),
    Rows(Vec<Property>),
}

/// What FT.SEARCH writes behind each key, with the columns that have it.
#[derive(Debug)]
pub(crate) struct Hits {
    pub score: Option<usize>,
    pub payload: Option<usize>,
    pub sort_key: Option<usize>,
    /// Redis marks a number as a string if it returns the whole hash.
    pub sort_key_is_text: bool,
    pub has_content: bool,
}

/// A column that FT.AGGREGATE writes.
#[derive(Debug)]
pub(crate) struct Property {
    pub name: Vec<u8>,
    pub column: usize,
    /// A field that a document lacks is left out, but a result that is null is written.
    pub shows_null: bool,
}

/// The answer to a request.
#[derive(Debug)]
pub struct Answer {
    layout: Arc<Layout>,
    total: u64,
    rows: VecDeque<Row>,
    bytes: usize,
}

impl Request {
    /// Makes the answer from the parts of all indexes. A key that two parts return is taken once. The work grows with the rows
    /// and groups in the parts.
    pub fn merge(&self, parts: Vec<Part>) -> Result<Answer> {
        let (mut total, mut rows) = match self.grouping() {
            Some(grouping) => {
                let mut groups = Groups::default();
                parts
                    .into_iter()
                    .flat_map(|part| part.groups)
                    .try_for_each(|group| groups.merge(grouping, group))?;
                let rows = groups.into_rows(grouping);
                (rows.len() as u64, rows)
            }
            None => self.merge_rows(parts)?,
        };
        for stage in &self.stages[self.plan.resume..] {
            rows = stage.run(rows)?;
            if matches!(stage, Stage::Filter(_) | Stage::Group(_)) {
                total = rows.len() as u64;
            }
        }
        let bytes = rows.iter().map(Row::memory).sum();
        RESULT_BYTES.check(bytes)?;
        Ok(Answer { layout: self.layout.clone(), total, rows: rows.into(), bytes })
    }

    fn merge_rows(&self, parts: Vec<Part>) -> Result<(u64, Vec<Row>)> {
        let mut total = parts.iter().fold(0, |total: u64, part| total.saturating_add(part.total));
        let mut best_score = parts.iter().map(|part| part.best_score).fold(0.0, f64::max);
        let mut rows: Vec<Row> = parts.into_iter().flat_map(|part| part.rows).collect();
        rows.sort_by(|a, b| a.rank.cmp(&b.rank));
        let mut keys = BTreeSet::new();
        let mut is_first = rows.iter().map(|row| keys.insert(&row.key[..])).collect::<Vec<_>>().into_iter();
        total = total.saturating_sub((rows.len() - keys.len()) as u64);
        rows.retain(|_| is_first.next() == Some(true));
        rows.truncate(self.plan.keep);
        ROWS.check(rows.len())?;
        if let Some(nearest) = &self.query.nearest {
            total = total.min(nearest.k as u64);
        }
        if let Some(column) = self.score_column().filter(|_| self.normalizes()) {
            if self.query.nearest.is_some() {
                best_score = rows.iter().filter_map(|row| row.value(column).number()).fold(0.0, f64::max);
            }
            for row in rows.iter_mut().filter(|_| best_score > 0.0) {
                if let Some(Value::Number(score)) = row.values.get_mut(column) {
                    *score /= best_score;
                }
            }
        }
        Ok((total, rows))
    }
}

impl Answer {
    /// Returns how many rows no batch has taken.
    pub fn rows_left(&self) -> usize {
        self.rows.len()
    }

    /// Returns the bytes that these rows take.
    pub fn memory(&self) -> usize {
        self.bytes + (self.rows.capacity() - self.rows.len()) * size_of::<Row>()
    }

    /// Writes the whole reply.
    pub fn write(&self, reply: &mut Reply) {
        self.write_first(self.rows.len(), reply);
    }

    /// Writes the next `count` rows as a reply of their own, and frees them. The caller writes the array of two around it, and the
    /// number of the cursor.
    pub fn write_batch(&mut self, count: usize, reply: &mut Reply) {
        let count = count.min(self.rows.len());
        self.write_first(count, reply);
        self.bytes -= self.rows.drain(..count).map(|row| row.memory()).sum::<usize>();
        if self.rows.is_empty() {
            // A batch behind the last row counts nothing.
            self.total = 0;
        }
    }

    fn write_first(&self, count: usize, reply: &mut Reply) {
        let total = self.total.min(i64::MAX as u64) as i64;
        if reply.is_resp3() {
            reply.map(5);
            reply.simple("attributes");
            reply.array(0);
            reply.simple("format");
            reply.simple("STRING");
            reply.simple("results");
            reply.array(count);
        } else {
            reply.array(1 + count * self.layout.elements());
            reply.integer(total);
        }
        for row in self.rows.iter().take(count) {
            self.layout.write(row, reply);
        }
        if reply.is_resp3() {
            reply.simple("total_results");
            reply.integer(total);
            reply.simple("warning");
            reply.array(0);
        }
    }
}

impl Layout {
    /// Returns how many elements a row has.
    fn elements(&self) -> usize {
        match self {
            Layout::Hits(hits) => {
                1 + [hits.score, hits.payload, hits.sort_key].iter().flatten().count()
                    + usize::from(hits.has_content)
            }
            Layout::Rows(_) => 1,
        }
    }

    /// Writes the elements of a row: for RESP3 as a map, and else one after the other.
    fn write(&self, row: &Row, reply: &mut Reply) {
        if reply.is_resp3() {
            reply.map(self.elements() + 1);
        }
        match self {
            Layout::Hits(hits) => hits.write(row, reply),
            Layout::Rows(properties) => write_content(properties, row, reply),
        }
        if reply.is_resp3() {
            reply.simple("values");
            reply.array(0);
        }
    }
}

impl Hits {
    fn write(&self, row: &Row, reply: &mut Reply) {
        label("id", reply);
        reply.bulk(&row.key);
        if let Some(column) = self.score {
            label("score", reply);
            reply
                .double_text(row.value(column).number().unwrap_or(0.0).to_string().to_lowercase().as_bytes());
        }
        if let Some(column) = self.payload {
            label("payload", reply);
            write_value(row.value(column), reply);
        }
        if let Some(column) = self.sort_key {
            label("sortkey", reply);
            let is_number = matches!(row.value(column), Value::Number(_)) && !self.sort_key_is_text;
            match row.value(column).text() {
                Some(text) => reply.bulk(&[if is_number { b"#" } else { b"$" }, &text[..]].concat()),
                None => reply.null(),
            }
        }
        if self.has_content {
            write_content(&[], row, reply);
        }
    }
}

fn label(name: &str, reply: &mut Reply) {
    if reply.is_resp3() {
        reply.simple(name);
    }
}

fn write_content(properties: &[Property], row: &Row, reply: &mut Reply) {
    let shown = properties
        .iter()
        .filter(|property| property.shows_null || *row.value(property.column) != Value::Null);
    let fields =
        row.fields.iter().filter(|(name, _)| !properties.iter().any(|property| property.name == *name));
    label("extra_attributes", reply);
    reply.map(shown.clone().count() + fields.clone().count());
    for property in shown {
        reply.bulk(&property.name);
        write_value(row.value(property.column), reply);
    }
    for (name, value) in fields {
        reply.bulk(name);
        reply.bulk(value);
    }
}

fn write_value(value: &Value, reply: &mut Reply) {
    match value {
        Value::List(items) => {
            reply.array(items.len());
            items.iter().for_each(|item| write_value(item, reply));
        }
        Value::Map(items) => {
            reply.map(items.len() / 2);
            items.chunks_exact(2).flatten().for_each(|item| write_value(item, reply));
        }
        _ => match value.text() {
            Some(text) => reply.bulk(&text),
            None => reply.null(),
        },
    }
}
