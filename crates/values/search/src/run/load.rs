//! Reads the rows of given keys, which an earlier round has ranked.
//!
//! A document is judged anew, so a row always shows one version of a document that matches. A key without a row is gone, or does not
//! match. A key whose row is unread did not fit into this round.

use super::matcher::Matcher;
use crate::error::Result;
use crate::part::Part;
use crate::pipeline::{Groups, Packed, Presence, Row, Stage};
use slot::Slot;

/// A run stops reading when it has so many bytes for each unit of its budget. So the rows of 64 cores fit into a reply to another node.
const MOST_BYTES: usize = 26;
/// The work of finding a key in an index.
const FIND_COST: usize = 8;

#[derive(Default)]
pub struct Load {
    rows: Vec<Packed>,
    bytes: usize,
    /// How many keys were looked for in the present index.
    done: usize,
}

impl Load {
    pub fn memory(&self) -> usize {
        self.bytes
    }

    /// The rows that were read stay, since a key may be answered twice.
    pub fn restart_index(&mut self) {
        self.done = 0;
    }

    /// Looks for the keys in the index of the matcher, and adds the work to `spent`. Returns whether that index is finished.
    pub fn step(
        &mut self,
        keys: &[(Slot, Vec<u8>)],
        matcher: &Matcher<'_>,
        spent: &mut usize,
        budget: usize,
    ) -> Result<bool> {
        let request = matcher.request;
        let stage_cost = request.stages[..request.plan.by_row].iter().map(Stage::cost).sum();
        for (slot, key) in &keys[self.done..] {
            if *spent >= budget {
                return Ok(false);
            }
            self.done += 1;
            if matcher.index.slots().contains(*slot) {
                if let Some(row) = self.read(key, matcher, stage_cost, budget)?.map(Packed::new) {
                    self.bytes += row.memory();
                    self.rows.push(row);
                }
                *spent += FIND_COST + matcher.work.take();
            }
        }
        self.done = 0;
        Ok(true)
    }

    fn read(
        &self,
        key: &[u8],
        matcher: &Matcher<'_>,
        stage_cost: usize,
        budget: usize,
    ) -> Result<Option<Row>> {
        let Ok(number) = matcher.index.table.find(key) else { return Ok(None) };
        let mut row = Row { key: key.to_vec(), ..Row::default() };
        if self.bytes >= MOST_BYTES.saturating_mul(budget) {
            return Ok(Some(Row { presence: Presence::Unread(0), ..row }));
        }
        let Some(subject) = matcher.accept(number, false) else { return Ok(None) };
        if !matcher.evaluate(&subject, &mut row.values, stage_cost)?
            || matcher.begin_rank(&subject, &row.values, &mut row.rank).is_none()
        {
            return Ok(None);
        }
        row.rank.extend_from_slice(key);
        row.fields = matcher.read_returned(&subject)?;
        Ok(Some(row))
    }

    pub fn into_part(self) -> Part {
        Part::new(0, 0.0, (self.rows, self.bytes), Groups::default())
    }
}
