//! What a job has found, and its form for another node.
//!
//! ```text
//!     T  series ...                    series:  key  count  name  value ...  times  values
//!     G  count  run ...  series ...    run:     group  times  values
//! ```
//!
//! A count has four bytes, and so has the length before each of the others. Numbers are little-endian. Only a node that has asked to
//! reduce gets a `G`. Its series have no rows, and its runs have one value or a tally for each time.

use super::{Groups, Link, Rows, Selection, Wanted, fit};
use crate::error::CommandError;
use crate::flow::budget::Budget;
use crate::searches::{Held, Next};
use datatypes::extension::Label;
use std::sync::Arc;
use timeseries::Sample;

/// What a reply needs of a series.
#[derive(Debug, PartialEq)]
pub(super) struct Found {
    pub key: Vec<u8>,
    pub labels: Vec<Label>,
    pub rows: Rows,
}

impl Found {
    /// Returns the bytes of the key and the labels.
    pub fn text_len(&self) -> usize {
        self.key.len() + self.labels.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>()
    }

    pub fn memory(&self) -> usize {
        size_of::<Found>() + self.labels.len() * size_of::<Label>() + self.text_len() + self.rows.memory()
    }
}

/// The result of a job.
#[derive(Debug, Default)]
pub struct Finds {
    pub(super) found: Vec<Found>,
    /// The rows of GROUPBY that are not with their series.
    pub(super) groups: Groups,
    /// The rules whose keys are in two slices, and whether the job has lacked one of their sources.
    pub(super) apart: Vec<Link>,
    pub(super) lacks_source: bool,
    /// The open buckets that were asked for, by their destinations.
    pub(super) open: Vec<(Vec<u8>, Sample)>,
    /// The memory of the series and the rules.
    pub(super) bytes: usize,
    pub(super) held: Held,
}

fn put_count(count: usize, into: &mut Vec<u8>) {
    into.extend((count as u32).to_le_bytes());
}

fn put_text(text: &[u8], into: &mut Vec<u8>) {
    put_count(text.len(), into);
    into.extend(text);
}

fn take_count(bytes: &mut &[u8]) -> Option<usize> {
    Some(u32::from_le_bytes(*bytes.split_off(..4)?.first_chunk()?) as usize)
}

fn take_text<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = take_count(bytes)?;
    bytes.split_off(..length)
}

impl Finds {
    pub(super) fn push(&mut self, found: Found) {
        self.bytes += found.memory();
        self.found.push(found);
    }

    pub(super) fn memory(&self) -> usize {
        self.bytes + self.groups.memory()
    }

    /// Claims the memory. Fails if there is no room for it.
    pub(in crate::searches) fn claim(&mut self, buffers: &Arc<Budget>) -> Result<(), CommandError> {
        let bytes = self.memory();
        fit(&mut self.held, buffers, bytes)
    }

    /// Does a step in which the groups of a node's jobs become those of the first one, before another node gets them.
    pub(in crate::searches) fn join_groups<'a>(
        mut all: impl Iterator<Item = &'a mut Finds>,
        selection: &Selection,
        buffers: &Arc<Budget>,
        mut budget: usize,
    ) -> Result<Next, CommandError> {
        let Some((first, how)) = all.next().zip(selection.reduction()) else { return Ok(Next::Reply) };
        for other in all {
            first.groups.add_all(std::mem::take(&mut other.groups));
            other.claim(buffers)?;
        }
        let is_settled = first.groups.settle(how, &mut budget)?;
        first.claim(buffers).map(|()| if is_settled { Next::Reply } else { Next::Step })
    }

    /// Returns how many bytes [`Finds::encode`] appends at least.
    pub(in crate::searches) fn least_encoded(&self) -> usize {
        let of_series = self.found.iter().map(|found| found.text_len() + found.rows.encoded_len());
        of_series.chain(self.groups.iter().map(|(_, run)| run.encoded_len())).sum()
    }

    /// Appends the form for another node.
    pub(in crate::searches) fn encode(&self, into: &mut Vec<u8>) {
        match self.groups.iter().count() {
            0 => into.push(b'T'),
            runs => {
                into.push(b'G');
                put_count(runs, into);
            }
        }
        for (name, run) in self.groups.iter() {
            put_text(name, into);
            run.to_bytes().iter().for_each(|bytes| put_text(bytes, into));
        }
        for Found { key, labels, rows } in &self.found {
            put_text(key, into);
            put_count(labels.len(), into);
            labels.iter().flat_map(|(name, value)| [name, value]).for_each(|text| put_text(text, into));
            rows.to_bytes().iter().for_each(|bytes| put_text(bytes, into));
        }
    }

    /// Reads what [`Finds::encode`] has written for this selection. Returns `None` for anything else.
    pub(in crate::searches) fn decode(mut bytes: &[u8], selection: &Selection) -> Option<Finds> {
        let width = if let Wanted::Rows { range, .. } = &selection.wanted { range.width() } else { 1 };
        let (mut finds, bytes) = (Finds::default(), &mut bytes);
        let runs = match bytes.split_off_first()? {
            b'T' => 0,
            b'G' if selection.reduction().is_some() => take_count(bytes)?,
            _ => return None,
        };
        for _ in 0..runs {
            let (name, times, values) = (take_text(bytes)?, take_text(bytes)?, take_text(bytes)?);
            finds
                .groups
                .add(name, [1, 3].into_iter().find_map(|width| Rows::from_bytes(times, values, width))?);
        }
        while !bytes.is_empty() {
            let key = take_text(bytes)?.to_vec();
            let labels =
                (0..take_count(bytes)?).map(|_| Some((take_text(bytes)?.into(), take_text(bytes)?.into())));
            let labels = labels.collect::<Option<_>>()?;
            let rows = Rows::from_bytes(take_text(bytes)?, take_text(bytes)?, width)?;
            finds.push(Found { key, labels, rows });
        }
        Some(finds)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use timeseries::{Filter, Range, Reducer};

    const SERIES: &[u8] = b"\x01\0\0\0k\x01\0\0\0\x01\0\0\0a\x01\0\0\0b";
    const TIME: &[u8] = b"\x08\0\0\0\x07\0\0\0\0\0\0\0";

    fn decoded(sample: &[u8], wanted: Wanted) -> Finds {
        let (selection, mut bytes) = (Selection::new(0, Filter::default(), wanted), Vec::new());
        let finds = Finds::decode(sample, &selection).expect("it is read");
        finds.encode(&mut bytes);
        assert_eq!(bytes, sample);
        let is_refused = |cut| Finds::decode(&sample[..cut], &selection).is_none_or(|it| it.found.is_empty());
        assert!((0..sample.len()).all(is_refused));
        finds
    }

    /// Nodes of other releases send and expect these bytes.
    #[test]
    fn the_form_of_series_is_kept() {
        let finds = decoded(&[b"T", SERIES, TIME, b"\x08\0\0\0\0\0\0\0\0\0\xf8\x3f"].concat(), Wanted::Last);
        let (labels, rows) =
            (vec![(b"a"[..].into(), b"b"[..].into())], Rows::of_one(Some(Sample { time: 7, value: 1.5 })));
        assert_eq!(finds.found, [Found { key: b"k".into(), labels, rows }]);
    }

    #[test]
    fn the_form_of_groups_is_kept() {
        let tally = b"\x18\0\0\0\0\0\0\0\0\0\0\x40\0\0\0\0\0\0\xf8\x3f\0\0\0\0\0\0\0\0";
        let sample = [b"G\x01\0\0\0\x01\0\0\0b", TIME, tally, SERIES, &[0; 8]].concat();
        let reducer = Reducer::named(b"avg").expect("a reducer");
        let finds = decoded(&sample, Wanted::Groups { range: Range::ALL, label: b"a".into(), reducer });
        let runs = finds.groups.iter().map(|(name, run)| (name, Vec::from_iter(run.iter())));
        assert_eq!(Vec::from_iter(runs), [(&b"b"[..], vec![(7, &[2.0, 1.5, 0.0][..])])]);
        assert_eq!(reducer.value([2.0, 1.5, 0.0]), 0.75);
    }
}
