//! Queries that choose time series by their labels. They have the jobs, waves and limits of search, and the keyspace's index of labels.
//!
//! ```text
//!     each slice: a walk over its labels --Finds--> the client's core: sorts, groups and writes, in steps
//! ```
//!
//! LATEST needs the source of each compaction. If a job does not have one, a round asks the cores for those open buckets, and the first
//! round is done again with them.

mod answer;
mod rows;
mod walk;

pub(crate) use answer::{Answer, Reader};
pub(crate) use rows::{write_labels, RowWriter, Rows};
pub(super) use walk::Walk;

use super::Held;
use datatypes::extension::Label;
use keyspace::{Entry, ValueRef};
use std::collections::BTreeMap;
use timeseries::{Aggregator, Filter, Range, Sample, Series};

/// Returns the series that a key holds.
pub(crate) fn series_of(entry: Entry<'_>) -> Option<&Series> {
    match entry.value() {
        ValueRef::Extension(value) => value.downcast(),
        _ => None,
    }
}

/// A command that chooses series.
#[derive(Debug)]
pub struct Selection {
    pub(crate) db: u16,
    pub(crate) filter: Filter,
    pub(crate) wanted: Wanted,
    pub(crate) shown: Shown,
    pub(crate) wants_latest: bool,
}

/// What a command wants of the series.
#[derive(Debug)]
pub(crate) enum Wanted {
    Keys,
    /// The names of their labels.
    Names,
    /// The values of this label.
    Values(Vec<u8>),
    /// The last sample of each.
    Last,
    Rows {
        range: Range,
        excludes_empty: bool,
    },
    /// The rows of all series that have the same value of a label, joined by their times.
    Groups {
        range: Range,
        label: Vec<u8>,
        reducer: Aggregator,
    },
}

/// The labels that a reply has for each series.
#[derive(Debug)]
pub(crate) enum Shown {
    None,
    All,
    Selected(Vec<Vec<u8>>),
}

impl Selection {
    /// Returns whether the reply needs a label.
    fn needs(&self, name: &[u8]) -> bool {
        match (&self.wanted, &self.shown) {
            (Wanted::Values(label) | Wanted::Groups { label, .. }, _) => label == name,
            (Wanted::Names, _) | (_, Shown::All) => true,
            (_, Shown::Selected(names)) => names.iter().any(|selected| selected == name),
            (_, Shown::None) => false,
        }
    }
}

/// The keys of a rule.
#[derive(Debug)]
pub struct Link {
    source: Vec<u8>,
    destination: Vec<u8>,
}

/// What the jobs of a round do.
#[derive(Debug)]
pub enum Round {
    /// They find the series.
    First,
    /// They tell the open buckets of these rules.
    Open(Vec<Link>),
    /// They find the series again, and know those buckets by their destinations.
    Again(BTreeMap<Vec<u8>, Sample>),
}

/// What a reply needs of a series.
#[derive(Debug, PartialEq)]
struct Found {
    key: Vec<u8>,
    labels: Vec<Label>,
    rows: Rows,
}

impl Found {
    fn memory(&self) -> usize {
        let labels = self.labels.iter().map(|(name, value)| size_of::<Label>() + name.len() + value.len());
        size_of::<Found>() + self.key.len() + labels.sum::<usize>() + self.rows.memory()
    }
}

/// The result of a job.
#[derive(Debug, Default)]
pub struct Finds {
    found: Vec<Found>,
    /// The rules whose sources the job does not have.
    lacking: Vec<Link>,
    /// The open buckets that were asked for, by their destinations.
    open: Vec<(Vec<u8>, Sample)>,
    held: Held,
}

fn put_text(text: &[u8], into: &mut Vec<u8>) {
    into.extend((text.len() as u32).to_le_bytes());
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
    /// Appends the series for another node: for each its key, the count of its labels, their names and values, and its times and its
    /// values. A count has four bytes, and so has the length before each of the others. Numbers are little-endian.
    pub(super) fn encode(&self, into: &mut Vec<u8>) {
        for Found { key, labels, rows } in &self.found {
            put_text(key, into);
            into.extend((labels.len() as u32).to_le_bytes());
            labels.iter().flat_map(|(name, value)| [name, value]).for_each(|text| put_text(text, into));
            rows.to_bytes().iter().for_each(|bytes| put_text(bytes, into));
        }
    }

    /// Reads what [`Finds::encode`] has written for this selection. Returns `None` for anything else.
    pub(super) fn decode(mut bytes: &[u8], selection: &Selection) -> Option<Finds> {
        let width = if let Wanted::Rows { range, .. } = &selection.wanted { range.width() } else { 1 };
        let (mut found, bytes) = (Vec::new(), &mut bytes);
        while !bytes.is_empty() {
            let key = take_text(bytes)?.to_vec();
            let labels =
                (0..take_count(bytes)?).map(|_| Some((take_text(bytes)?.into(), take_text(bytes)?.into())));
            let labels = labels.collect::<Option<_>>()?;
            found.push(Found {
                key,
                labels,
                rows: Rows::from_bytes(take_text(bytes)?, take_text(bytes)?, width)?,
            });
        }
        Some(Finds { found, ..Finds::default() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Nodes of other releases send and expect these bytes.
    #[test]
    fn the_form_for_other_nodes_is_kept() {
        let sample = b"\x01\0\0\0k\x01\0\0\0\x01\0\0\0a\x01\0\0\0b\x08\0\0\0\x07\0\0\0\0\0\0\0\x08\0\0\0\0\0\0\0\0\0\xf8\x3f";
        let selection = Selection {
            db: 0,
            filter: Filter::default(),
            wanted: Wanted::Last,
            shown: Shown::All,
            wants_latest: false,
        };
        let finds = Finds::decode(sample, &selection).expect("it is read");
        let (labels, rows) =
            (vec![(b"a"[..].into(), b"b"[..].into())], Rows::of_one(Some(Sample { time: 7, value: 1.5 })));
        assert_eq!(finds.found, [Found { key: b"k".into(), labels, rows }]);
        let mut bytes = Vec::new();
        finds.encode(&mut bytes);
        assert_eq!(bytes, sample);
        assert!((1..sample.len()).all(|cut| Finds::decode(&sample[..cut], &selection).is_none()));
    }
}
