//! GROUPBY. A row whose property is a list belongs to the group of each item.

use super::{Reducer, Row, State};
use crate::error::Result;
use crate::limits::{GROUPS_OF_A_ROW, RESULT_BYTES, ROWS};
use crate::value::Value;
use std::collections::BTreeMap;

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

#[derive(Default)]
pub struct Groups {
    by_rank: BTreeMap<Vec<u8>, Group>,
    bytes: isize,
    rank: Vec<u8>,
}

impl Groups {
    pub fn add(&mut self, grouping: &Grouping, row: &Row) -> Result<()> {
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
        Ok(())
    }

    /// Adds a group of another index.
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
            self.bytes += (128 + self.rank.len() + values + size_of_val(&group.states[..])) as isize;
            self.by_rank.insert(self.rank.clone(), group);
        }
        self.by_rank.get_mut(&self.rank).expect("the group was added")
    }

    fn grow(&mut self, bytes: isize) -> Result<()> {
        self.bytes += bytes;
        ROWS.check(self.by_rank.len())?;
        RESULT_BYTES.check(self.bytes.unsigned_abs())
    }

    pub fn into_groups(self) -> Vec<Group> {
        self.by_rank.into_values().collect()
    }

    /// Returns a row for each group, in the order of their values.
    pub fn into_rows(self, grouping: &Grouping) -> Vec<Row> {
        let row = |(rank, Group { mut values, states })| {
            values.extend(grouping.reducers.iter().zip(states).map(|(reducer, state)| reducer.finish(state)));
            Row { rank, values, ..Row::default() }
        };
        self.by_rank.into_iter().map(row).collect()
    }
}
