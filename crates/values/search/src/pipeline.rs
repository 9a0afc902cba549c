//! Rows, and the stages through which they go. FT.SEARCH is a pipeline too: a sort and a limit.
//!
//! Properties are columns, which the parser has numbered. GROUPBY begins new columns: its properties, and then its reducers.

mod expression;
mod functions;
mod groups;
mod packed;
mod reducer;
mod sorter;

pub use expression::{Expression, Names};
pub use groups::{Group, Grouping, Groups};
pub use packed::Packed;
pub use reducer::{Moments, Reducer, State};
pub use sorter::Sorter;

use crate::error::Result;
use crate::limits::RESULT_BYTES;
use crate::text;
use crate::value::Value;

/// A row is measured while stages add to it only if they add a value of more bytes.
const LARGE_VALUE: usize = 4096;

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Row {
    /// The place of the row among the others.
    pub rank: Vec<u8>,
    pub key: Vec<u8>,
    pub values: Vec<Value>,
    /// What is only returned, and read by no stage.
    pub fields: Pairs,
    pub presence: Presence,
}

/// How much a row has of its document.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Presence {
    #[default]
    Whole,
    /// The row lacks what its request defers. The merge adds a hash of what has decided the place of the row.
    Unread(u64),
    /// The document has gone since it was ranked, or does not match any more.
    Gone,
}

impl Row {
    pub fn value(&self, column: usize) -> &Value {
        self.values.get(column).unwrap_or(&Value::Null)
    }

    pub fn memory(&self) -> usize {
        let spare = (self.values.capacity() - self.values.len()) * size_of::<Value>();
        let blocks = [self.rank.capacity(), self.key.capacity(), self.fields.0.capacity(), spare];
        size_of::<Row>()
            + blocks.map(|bytes| bytes.next_multiple_of(16)).iter().sum::<usize>()
            + self.values.iter().map(Value::memory).sum::<usize>()
    }
}

/// Names and values in one block, each behind its length.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Pairs(pub Vec<u8>);

impl Pairs {
    pub fn push(&mut self, name: &[u8], value: &[u8]) {
        self.0.reserve((name.len() + value.len() + 8).max(128usize.saturating_sub(self.0.len())));
        for text in [name, value] {
            self.0.extend_from_slice(&(text.len() as u32).to_le_bytes());
            self.0.extend_from_slice(text);
        }
    }

    pub fn iter(&self) -> impl Iterator<Item = (&[u8], &[u8])> + Clone {
        fn take<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
            let length = u32::from_le_bytes(*rest.split_off(..4)?.first_chunk()?);
            rest.split_off(..length as usize)
        }
        let mut rest = &self.0[..];
        std::iter::from_fn(move || Some((take(&mut rest)?, take(&mut rest)?)))
    }
}

#[derive(Clone, Copy, Debug)]
pub struct SortKey {
    pub column: usize,
    pub descending: bool,
    pub in_lower_case: bool,
}

/// Appends what a row is sorted by.
pub fn write_rank(order: &[SortKey], values: &[Value], rank: &mut Vec<u8>) {
    for key in order {
        match values.get(key.column).unwrap_or(&Value::Null) {
            Value::Text(text) if key.in_lower_case => {
                let mut text = text.clone();
                text::lower(&mut text);
                Value::Text(text).rank(key.descending, rank);
            }
            value => value.rank(key.descending, rank),
        }
    }
}

#[derive(Debug)]
pub enum Stage {
    /// APPLY, with the column of the result.
    Apply(Expression, usize),
    Filter(Expression),
    Group(Grouping),
    /// A stable sort.
    Sort(Vec<SortKey>),
    Limit {
        offset: usize,
        count: usize,
    },
}

impl Stage {
    /// Returns whether the stage looks at one row at a time.
    pub fn is_by_row(&self) -> bool {
        matches!(self, Stage::Apply(..) | Stage::Filter(_))
    }

    /// Runs such a stage. Returns whether the row stays.
    pub fn run_on(&self, values: &mut Vec<Value>) -> Result<bool> {
        match self {
            Stage::Apply(expression, column) => {
                let value = expression.evaluate(values)?;
                values.resize(values.len().max(column + 1), Value::Null);
                let is_large = value.memory() > LARGE_VALUE;
                values[*column] = value;
                if is_large {
                    RESULT_BYTES.check(values.iter().map(Value::memory).sum())?;
                }
                Ok(true)
            }
            Stage::Filter(expression) => Ok(expression.evaluate(values)?.is_true()),
            _ => Ok(true),
        }
    }

    /// Returns the work for one row.
    pub fn cost(&self) -> usize {
        match self {
            Stage::Apply(expression, _) | Stage::Filter(expression) => expression.cost(),
            Stage::Group(grouping) => 4 + 2 * grouping.reducers.len(),
            Stage::Sort(_) | Stage::Limit { .. } => 0,
        }
    }
}
