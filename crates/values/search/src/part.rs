//! What the indexes are asked for in a round, and the parts that they give.
//!
//! ```text
//!     a part as bytes:   version   total   best score   rows, each [with a byte: is it unread?]   groups
//! ```
//!
//! Version 1 answers [`Round::Whole`], and lacks that byte. A part is encoded and decoded row by row, so that the work can pause. A
//! large group is sent as several groups with the same values.

use crate::BYTES_A_UNIT;
use crate::error::{Error, Result};
use crate::pipeline::{Group, Groups, Packed, Presence, Row};
use crate::wire::Wire;
use slot::{Slot, SlotSet};

/// The work of encoding a row or a group, beside its bytes.
const ENCODE_COST: usize = 6;
/// Where the number of rows stands in the bytes of a part.
const ROWS_AT: usize = 17;

/// What each index is to do for a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Round {
    /// To give the best rows with all that is returned of them, or the groups.
    Whole,
    /// To give the best rows, which may be unread.
    Rank {
        /// Only the keys behind this one count.
        after: Option<Vec<u8>>,
        /// So many rows are needed.
        keep: usize,
    },
    /// To give the best rows, and to read those in a window.
    Around {
        /// Where an earlier attempt has found the page.
        window: Window,
        /// So many rows are needed. The last ones are behind the page, and serve to place the next window.
        keep: usize,
    },
    /// To give the rows of these keys.
    Load(Vec<(Slot, Vec<u8>)>),
}

/// A range of ranks, with both of its bounds. An empty bound is open.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Window {
    pub(crate) first: Vec<u8>,
    pub(crate) last: Vec<u8>,
}

impl Window {
    pub(crate) fn has(&self, rank: &[u8]) -> bool {
        *self.first <= *rank && (self.last.is_empty() || *rank <= *self.last)
    }
}

impl Round {
    /// The most keys that a round loads.
    pub(crate) const MOST_KEYS: usize = 1024;

    /// Returns the slots that the round concerns.
    pub fn slots(&self) -> SlotSet {
        match self {
            Round::Load(keys) => keys.iter().map(|(slot, _)| *slot).collect(),
            Round::Whole | Round::Rank { .. } | Round::Around { .. } => SlotSet::full(),
        }
    }

    pub(crate) fn after(&self) -> Option<&[u8]> {
        match self {
            Round::Rank { after, .. } => after.as_deref(),
            Round::Whole | Round::Around { .. } | Round::Load(_) => None,
        }
    }

    pub(crate) fn window(&self) -> Option<&Window> {
        match self {
            Round::Around { window, .. } => Some(window),
            Round::Whole | Round::Rank { .. } | Round::Load(_) => None,
        }
    }
}

/// What some indexes add to an answer.
#[derive(Debug, Default)]
pub struct Part {
    /// The rows that came to the sink.
    pub(crate) total: u64,
    pub(crate) best_score: f64,
    /// Whether it answers [`Round::Whole`].
    pub(crate) is_whole: bool,
    rows: Vec<Packed>,
    row_bytes: usize,
    pub(crate) groups: Groups,
    /// Of a part from another node: its bytes, how many of them are decoded, and how many rows or groups follow.
    encoded: Vec<u8>,
    decoded: usize,
    encoded_rows: u64,
    encoded_groups: u64,
}

impl Part {
    /// `rows` come with their bytes. There are rows or groups, never both.
    pub(crate) fn new(
        total: u64,
        best_score: f64,
        (rows, row_bytes): (Vec<Packed>, usize),
        groups: Groups,
    ) -> Part {
        Part { total, best_score, rows, row_bytes, groups, ..Part::default() }
    }

    pub(crate) fn of_round(self, round: &Round) -> Part {
        Part { is_whole: *round == Round::Whole, ..self }
    }

    /// Returns the bytes that the part takes.
    pub fn memory(&self) -> usize {
        self.row_bytes + self.groups.memory() + self.encoded.len()
    }

    /// Encodes the next piece of this part into `out` for another node, and frees that piece. `out` must be empty at the
    /// first call. Returns whether the whole part is encoded.
    pub fn encode_some(&mut self, out: &mut Vec<u8>, budget: usize) -> bool {
        if out.is_empty() {
            out.push(if self.is_whole { 1 } else { 2 });
            self.total.put(out);
            self.best_score.put(out);
            (self.rows.len() as u64).put(out);
            if self.rows.is_empty() {
                0_u64.put(out);
            }
        }
        let mut work = 0;
        while work < budget.max(1) {
            let before = out.len();
            if let Some(row) = self.pop_own_row().map(Packed::unpack) {
                row.put(out);
                out.extend((!self.is_whole).then_some(u8::from(row.presence != Presence::Whole)));
                if self.rows.is_empty() {
                    0_u64.put(out);
                }
            } else if let Some(group) = self.groups.pop_piece() {
                work += group.cost();
                group.put(out);
                // The number of pieces is not known before.
                let count = out[ROWS_AT + 8..].first_chunk_mut().expect("the number of groups is written");
                *count = (u64::from_le_bytes(*count) + 1).to_le_bytes();
            } else {
                return true;
            }
            work += ENCODE_COST + (out.len() - before) / BYTES_A_UNIT;
        }
        self.is_empty()
    }

    /// Takes what [`Part::encode_some`] wrote. Damage behind the beginning shows when the part is merged.
    pub fn decode(bytes: &[u8]) -> Option<Part> {
        let (version @ (1 | 2), mut input) = bytes.split_first()? else { return None };
        let (total, best_score, rows) =
            (u64::take(&mut input)?, f64::take(&mut input)?, u64::take(&mut input)?);
        let mut part = Part { total, best_score, is_whole: *version == 1, ..Part::default() };
        (part.encoded, part.encoded_rows) = (input.to_vec(), rows);
        part.pass_end_of_rows()?;
        (rows.max(part.encoded_groups) <= input.len() as u64).then_some(part)
    }

    /// Frees rows and groups until `work` reaches the budget. Returns whether none are left.
    pub fn free_some(&mut self, work: &mut usize, budget: usize) -> bool {
        while *work < budget {
            *work += match (self.rows.pop(), self.groups.pop_piece()) {
                (None, None) => return true,
                (row, group) => {
                    2 + row.map_or(0, |it| it.memory() / BYTES_A_UNIT) + group.map_or(0, |it| it.cost() / 4)
                }
            };
        }
        false
    }

    /// Returns a part that is only to be freed.
    pub(crate) fn litter(rows: Vec<Packed>, groups: Groups) -> Part {
        Part { rows, groups, ..Part::default() }
    }

    /// Returns whether all rows and groups are taken.
    pub(crate) fn is_empty(&self) -> bool {
        self.rows.is_empty() && self.groups.is_empty() && self.encoded_rows == 0 && self.encoded_groups == 0
    }

    /// Returns how many rows are left.
    pub(crate) fn rows_left(&self) -> usize {
        self.rows.len() + self.encoded_rows as usize
    }

    /// Takes out any row.
    pub(crate) fn pop_row(&mut self) -> Result<Option<Packed>> {
        match self.encoded_rows {
            0 => Ok(self.pop_own_row()),
            _ => self.decode_row().map(|row| Some(Packed::new(row))).ok_or_else(Error::damaged_part),
        }
    }

    /// Takes out a group, or a piece of one. The rows have to be taken before.
    pub(crate) fn pop_group(&mut self) -> Result<Option<Group>> {
        if self.encoded_groups == 0 {
            return Ok(self.groups.pop_piece());
        }
        self.encoded_groups -= 1;
        self.decode_next(Group::take).map(Some).ok_or_else(Error::damaged_part)
    }

    fn pop_own_row(&mut self) -> Option<Packed> {
        let row = self.rows.pop()?;
        self.row_bytes -= row.memory();
        if self.rows.len() > Round::MOST_KEYS && self.rows.len() < self.rows.capacity() / 2 {
            self.rows.shrink_to_fit();
        }
        Some(row)
    }

    fn decode_row(&mut self) -> Option<Row> {
        let mut row = self.decode_next(Row::take)?;
        if !self.is_whole && self.decode_next(|input| input.split_off_first().copied())? != 0 {
            row.presence = Presence::Unread(0);
        }
        self.encoded_rows -= 1;
        self.pass_end_of_rows().map(|()| row)
    }

    fn pass_end_of_rows(&mut self) -> Option<()> {
        if self.encoded_rows == 0 {
            self.encoded_groups = self.decode_next(u64::take)?;
        }
        Some(())
    }

    fn decode_next<T>(&mut self, take: impl FnOnce(&mut &[u8]) -> Option<T>) -> Option<T> {
        let mut input = &self.encoded[self.decoded..];
        let taken = take(&mut input)?;
        self.decoded = self.encoded.len() - input.len();
        Some(taken)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn number(value: u8) -> [u8; 8] {
        u64::from(value).to_le_bytes()
    }

    /// Nodes of other releases send and expect these bytes.
    #[test]
    fn both_versions_are_kept() {
        let row = [&number(1)[..], b"r", &number(1), b"k", &number(0), &number(0)].concat();
        let (rank, load) =
            (Round::Rank { after: Some(b"k".into()), keep: 3 }, vec![(slot::slot_of(b"k"), b"k".into())]);
        for (round, version, mark, presence) in
            [(&Round::Whole, 1, &[][..], Presence::Whole), (&rank, 2, &[1], Presence::Unread(0))]
        {
            let sample =
                [&[version][..], &number(7), &number(0), &number(1), &row, mark, &number(0)].concat();
            let row = Row { rank: b"r".into(), key: b"k".into(), presence, ..Row::default() };
            let (rows, mut bytes) = ((vec![Packed::new(row.clone())], 1000), Vec::new());
            assert!(Part::new(7, 0.0, rows, Groups::default()).of_round(round).encode_some(&mut bytes, 100));
            assert_eq!(bytes, sample);
            assert_eq!(
                Part::decode(&sample).expect("a part").pop_row().map(|it| it.map(Packed::unpack)),
                Ok(Some(row))
            );
            assert!(Part::decode(&sample[..sample.len() - 1]).expect("a beginning").pop_row().is_err());
        }
        for (round, sample) in [
            (rank, [&b"\x01R"[..], &number(3), &number(1), &number(1), b"k"].concat()),
            (
                Round::Around { window: Window { first: b"a".into(), last: Vec::new() }, keep: 3 },
                [&b"\x01A"[..], &number(3), &number(1), b"a", &number(0)].concat(),
            ),
            (Round::Load(load), [&b"\x01L"[..], &number(1), &number(1), b"k"].concat()),
        ] {
            let mut bytes = Vec::new();
            round.encode(|_| true, &mut bytes);
            assert_eq!((Round::decode(&sample), &bytes), (Some(round), &sample));
        }
    }
}
