//! The reducers of GROUPBY. Each core reduces its own rows, and the states of a group are merged. All results are exact.

use super::{Row, SortKey, write_rank};
use crate::value::Value;
use std::collections::BTreeMap;
use xxhash_rust::xxh3::xxh3_64;

/// A reducer, with the column that it reads.
#[derive(Debug)]
pub enum Reducer {
    Count,
    /// SUM, AVG, MIN, MAX or STDDEV.
    Numeric(usize, fn(&Moments) -> Option<f64>),
    Quantile(usize, f64),
    CountDistinct(usize),
    ToList(usize),
    FirstValue(usize, Vec<SortKey>),
    /// The rows are chosen by a hash, so the same documents give the same sample.
    RandomSample(usize, usize),
    /// `with_fields` adds what `LOAD *` has loaded.
    Collect {
        columns: Vec<(Vec<u8>, usize)>,
        with_fields: bool,
        order: Vec<SortKey>,
        offset: usize,
        count: usize,
    },
}

/// What a reducer knows of a group. Each uses one of the parts.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct State {
    pub moments: Moments,
    pub numbers: Vec<f64>,
    /// Values by their ranks.
    pub ranked: BTreeMap<Vec<u8>, Value>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Moments {
    pub count: f64,
    pub sum: f64,
    /// What rounding has taken from the sum. With it, the order of the rows hardly ever shows in the result.
    pub lost: f64,
    /// The sum of the squared distances from the mean.
    pub squares: f64,
    pub min: f64,
    pub max: f64,
}

impl Moments {
    fn of(number: f64) -> Moments {
        Moments { count: 1.0, sum: number, lost: 0.0, squares: 0.0, min: number, max: number }
    }

    fn total(&self) -> f64 {
        if self.sum.is_finite() { self.sum + self.lost } else { self.sum }
    }

    fn add(&mut self, other: Moments) {
        if self.count == 0.0 || other.count == 0.0 {
            *self = if self.count == 0.0 { other } else { *self };
            return;
        }
        let (count, sum) = (self.count + other.count, self.sum + other.sum);
        let between = other.total() / other.count - self.total() / self.count;
        let taken = sum - self.sum;
        *self = Moments {
            count,
            sum,
            lost: self.lost + other.lost + ((self.sum - (sum - taken)) + (other.sum - taken)),
            squares: self.squares + other.squares + between * between * self.count * other.count / count,
            min: self.min.min(other.min),
            max: self.max.max(other.max),
        };
    }
}

/// What the first entry of a map takes, since that makes a node.
const NODE_BYTES: isize = 640;

fn entry_bytes(rank_bytes: usize, value: &Value) -> isize {
    (rank_bytes + value.memory() + 64) as isize
}

impl Reducer {
    /// Returns the reducer with this name that computes a number from one column.
    pub fn numeric(name: &str, column: usize) -> Option<Reducer> {
        let result: fn(&Moments) -> Option<f64> = match name {
            "SUM" => |all| Some(all.total()),
            "AVG" => |all| (all.count > 0.0).then(|| all.total() / all.count),
            "MIN" => |all| (all.count > 0.0).then_some(all.min),
            "MAX" => |all| (all.count > 0.0).then_some(all.max),
            "STDDEV" => |all| Some((all.squares / (all.count - 1.0).max(1.0)).sqrt()),
            _ => return None,
        };
        Some(Reducer::Numeric(column, result))
    }

    /// Returns how many ranked values are kept.
    fn kept(&self) -> usize {
        match self {
            Reducer::FirstValue(..) => 1,
            Reducer::RandomSample(_, size) => *size,
            Reducer::Collect { offset, count, .. } => offset.saturating_add(*count),
            _ => usize::MAX,
        }
    }

    /// Adds a row to a state. Returns by how many bytes that has grown.
    pub fn add(&self, state: &mut State, row: &Row) -> isize {
        let numbers = |column: &usize| row.value(*column).items().iter().filter_map(Value::number);
        let rank_by = |order: &[SortKey]| {
            let mut rank = Vec::new();
            write_rank(order, &row.values, &mut rank);
            rank.extend_from_slice(&row.rank);
            rank
        };
        match self {
            Reducer::Count => state.moments.add(Moments::of(0.0)),
            Reducer::Numeric(column, _) => {
                numbers(column).for_each(|number| state.moments.add(Moments::of(number)))
            }
            Reducer::Quantile(column, _) => {
                let before = state.numbers.capacity();
                state.numbers.extend(numbers(column));
                return 8 * (state.numbers.capacity() - before) as isize;
            }
            Reducer::CountDistinct(column) | Reducer::ToList(column) => {
                let values = row.value(*column).items().iter().filter(|value| **value != Value::Null);
                let add = |value: &Value| {
                    let mut rank = Vec::new();
                    value.rank(false, &mut rank);
                    self.offer(state, rank, || {
                        if matches!(self, Reducer::ToList(_)) { value.clone() } else { Value::Null }
                    })
                };
                return values.map(add).sum();
            }
            Reducer::FirstValue(column, order) => {
                return self.offer(state, rank_by(order), || row.value(*column).clone());
            }
            Reducer::RandomSample(column, _) if *row.value(*column) == Value::Null => {}
            Reducer::RandomSample(column, _) => {
                let rank = [&xxh3_64(&row.rank).to_be_bytes()[..], &row.rank].concat();
                return self.offer(state, rank, || row.value(*column).clone());
            }
            Reducer::Collect { columns, with_fields, order, .. } => {
                return self.offer(state, rank_by(order), || collect(row, columns, *with_fields));
            }
        }
        0
    }

    /// Keeps a value if its rank is new and among the best. Returns by how many bytes the state has grown.
    fn offer(&self, state: &mut State, rank: Vec<u8>, value: impl FnOnce() -> Value) -> isize {
        let is_full = state.ranked.len() >= self.kept();
        let is_too_late = is_full && state.ranked.last_key_value().is_none_or(|(last, _)| rank > *last);
        if is_too_late || state.ranked.contains_key(&rank) {
            return 0;
        }
        let node = if state.ranked.is_empty() { NODE_BYTES } else { 0 };
        let dropped = if is_full { state.ranked.pop_last() } else { None };
        let rank_bytes = rank.len();
        let grown = entry_bytes(rank_bytes, state.ranked.entry(rank).or_insert(value()));
        node + grown - dropped.map_or(0, |(rank, value)| entry_bytes(rank.len(), &value))
    }

    /// Adds the state that another index has of the same group. Returns by how many bytes the state has grown.
    pub fn merge(&self, state: &mut State, other: State) -> isize {
        state.moments.add(other.moments);
        state.numbers.extend(&other.numbers);
        let ranked: isize =
            other.ranked.into_iter().map(|(rank, value)| self.offer(state, rank, || value)).sum();
        ranked + 8 * other.numbers.len() as isize
    }

    /// Returns the result. `values` are the first of the ranked values, which were taken out of the state before.
    pub fn finish(&self, mut state: State, mut values: Vec<Value>) -> Value {
        values.extend(state.ranked.into_values());
        match self {
            Reducer::Count => Value::Number(state.moments.count),
            Reducer::Numeric(_, result) => result(&state.moments).map_or(Value::Null, Value::Number),
            Reducer::Quantile(..) if state.numbers.is_empty() => Value::Null,
            Reducer::Quantile(_, quantile) => {
                let count = state.numbers.len();
                let at = ((quantile * count as f64).ceil() as usize).clamp(1, count) - 1;
                Value::Number(*state.numbers.select_nth_unstable_by(at, f64::total_cmp).1)
            }
            Reducer::CountDistinct(_) => Value::Number(values.len() as f64),
            Reducer::FirstValue(..) => values.pop().unwrap_or_default(),
            Reducer::ToList(_) | Reducer::RandomSample(..) => Value::List(values),
            Reducer::Collect { offset, .. } => {
                values.drain(..values.len().min(*offset));
                Value::List(values)
            }
        }
    }
}

fn collect(row: &Row, columns: &[(Vec<u8>, usize)], with_fields: bool) -> Value {
    let mut pairs = Vec::new();
    for (name, column) in columns.iter().filter(|(_, column)| *row.value(*column) != Value::Null) {
        pairs.extend([Value::Text(name.clone()), row.value(*column).clone()]);
    }
    for (name, value) in row.fields.iter().take_while(|_| with_fields) {
        if !columns.iter().any(|(known, _)| known == name) {
            pairs.extend([Value::Text(name.to_vec()), Value::Text(value.to_vec())]);
        }
    }
    Value::Map(pairs)
}
