//! GROUPBY. A row whose property is a list belongs to the group of each item.

use super::{Reducer, Row, State};
use crate::BYTES_A_UNIT;
use crate::error::Result;
use crate::limits::{GROUPS_OF_A_ROW, RESULT_BYTES, ROWS};
use crate::value::Value;
use std::collections::BTreeMap;

/// A group is merged, sent and finished in pieces with so many ranked values of a reducer, or so many numbers.
const PIECE_VALUES: usize = 256;
const PIECE_NUMBERS: usize = 8192;
/// The work of finding a group, or a ranked value.
const LOOKUP_COST: usize = 8;

#[derive(Debug)]
pub struct Grouping {
    pub columns: Vec<usize>,
    pub reducers: Vec<Reducer>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Group {
    pub values: Vec<Value>,
    /// One for each reducer.
    pub states: Vec<State>,
}

impl Group {
    /// Returns the work of merging the group.
    pub fn cost(&self) -> usize {
        let of_state = |state: &State| {
            let bytes = state.ranked.iter().map(|(rank, value)| rank.len() + value.memory()).sum::<usize>();
            2 + LOOKUP_COST * state.ranked.len() + (bytes + 8 * state.numbers.len()) / BYTES_A_UNIT
        };
        let bytes = self.values.iter().map(Value::memory).sum::<usize>();
        2 * LOOKUP_COST + bytes / BYTES_A_UNIT + self.states.iter().map(of_state).sum::<usize>()
    }
}

#[derive(Debug, Default)]
pub struct Groups {
    by_rank: BTreeMap<Vec<u8>, Group>,
    bytes: isize,
    rank: Vec<u8>,
    /// The ranked values that [`Groups::pop_row`] has taken out of each state of the first group.
    taken: Vec<Vec<Value>>,
}

impl Groups {
    pub fn len(&self) -> usize {
        self.by_rank.len()
    }

    pub fn is_empty(&self) -> bool {
        self.by_rank.is_empty()
    }

    pub fn memory(&self) -> usize {
        self.bytes.unsigned_abs()
    }

    /// Adds a row to its groups. Returns the work.
    pub fn add(&mut self, grouping: &Grouping, row: &Row) -> Result<usize> {
        let before = self.memory();
        let lists = || grouping.columns.iter().map(|&column| row.value(column).items());
        let count = lists().fold(1, |count: usize, items| count.saturating_mul(items.len().max(1)));
        GROUPS_OF_A_ROW.check(count)?;
        for combination in 0..count {
            let values = lists().scan(combination, |rest, items| {
                let at = *rest % items.len().max(1);
                *rest /= items.len().max(1);
                Some(items.get(at).unwrap_or(&Value::Null))
            });
            let states = self.group(grouping, values).states.iter_mut();
            let grown =
                grouping.reducers.iter().zip(states).map(|(reducer, state)| reducer.add(state, row)).sum();
            self.grow(grown)?;
        }
        let grown = self.memory().saturating_sub(before);
        Ok(count.saturating_sub(1) * (LOOKUP_COST + grouping.reducers.len()) + grown / (BYTES_A_UNIT / 4))
    }

    /// Adds a group of another index, or a piece of one.
    pub fn merge(&mut self, grouping: &Grouping, other: Group) -> Result<()> {
        let states = self.group(grouping, other.values.iter()).states.iter_mut().zip(other.states);
        let grown = grouping
            .reducers
            .iter()
            .zip(states)
            .map(|(reducer, (state, other))| reducer.merge(state, other))
            .sum();
        self.grow(grown)
    }

    fn group<'a>(
        &mut self,
        grouping: &Grouping,
        values: impl Iterator<Item = &'a Value> + Clone,
    ) -> &mut Group {
        self.rank.clear();
        values.clone().for_each(|value| value.rank(false, &mut self.rank));
        if !self.by_rank.contains_key(&self.rank) {
            let group = Group {
                values: values.cloned().collect(),
                states: vec![State::default(); grouping.reducers.len()],
            };
            let values: usize = group.values.iter().map(Value::memory).sum();
            self.bytes += (160 + self.rank.len() + values + size_of_val(&group.states[..])) as isize;
            self.by_rank.insert(self.rank.clone(), group);
        }
        self.by_rank.get_mut(&self.rank).expect("the group was added")
    }

    fn grow(&mut self, bytes: isize) -> Result<()> {
        self.bytes += bytes;
        ROWS.check(self.by_rank.len())?;
        RESULT_BYTES.check(self.bytes.unsigned_abs())
    }

    /// Takes out the first group, or a piece of it if it is large. Merging all pieces gives the group.
    pub fn pop_piece(&mut self) -> Option<Group> {
        let group = self.by_rank.first_entry()?.into_mut();
        let is_large = |it: &State| it.ranked.len() > PIECE_VALUES || it.numbers.len() > PIECE_NUMBERS;
        if !group.states.iter().any(is_large) {
            return self.pop_first().map(|(_, group)| group);
        }
        let piece = |state: &mut State| State {
            numbers: state.numbers.drain(state.numbers.len().saturating_sub(PIECE_NUMBERS)..).collect(),
            ranked: std::iter::from_fn(|| state.ranked.pop_first()).take(PIECE_VALUES).collect(),
            ..State::default()
        };
        Some(Group { values: group.values.clone(), states: group.states.iter_mut().map(piece).collect() })
    }

    /// Takes out the first group as a row. Returns `None` if there is no group, or if it is large and needs further calls.
    pub fn pop_row(&mut self, grouping: &Grouping, work: &mut usize) -> Option<Row> {
        let states = &mut self.by_rank.first_entry()?.into_mut().states;
        self.taken.resize(states.len(), Vec::new());
        for (state, taken) in states.iter_mut().zip(&mut self.taken) {
            *work += 1 + 2 * state.ranked.len().min(PIECE_VALUES);
            if state.ranked.len() > PIECE_VALUES {
                let first = std::iter::from_fn(|| state.ranked.pop_first()).take(PIECE_VALUES);
                taken.extend(first.map(|(_, value)| value));
                return None;
            }
        }
        let (rank, Group { mut values, states }) = self.pop_first()?;
        values.reserve_exact(states.len());
        for ((reducer, state), taken) in grouping.reducers.iter().zip(states).zip(&mut self.taken) {
            *work += state.numbers.len() / 8;
            values.push(reducer.finish(state, std::mem::take(taken)));
        }
        *work += LOOKUP_COST;
        Some(Row { rank, values, ..Row::default() })
    }

    /// A group is taken to have the average size, since measuring it would be a walk of its values.
    fn pop_first(&mut self) -> Option<(Vec<u8>, Group)> {
        self.bytes -= self.bytes / self.len().max(1) as isize;
        self.by_rank.pop_first()
    }
}
