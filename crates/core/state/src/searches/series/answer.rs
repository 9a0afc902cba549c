//! The reply of a query, which is made in steps on the client's core.

use super::groups::tally_of;
use super::{
    BYTES_A_UNIT, Finds, Found, Groups, Round, RowWriter, Rows, Selection, Shown, Wanted, fit, write_labels,
};
use crate::error::CommandError;
use crate::flow::budget::Budget;
use crate::searches::{Held, Next, Task};
use resp::{Protocol, Reply};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use timeseries::{ByName, Reducer};

/// What a series costs to sort or to write, and each of its values, in units of [`search::STEP`].
const SERIES_COST: usize = 10;
const VALUE_COST: usize = 3;

/// The item that is being written.
enum Begun {
    /// The group of this name, whose rows are being merged.
    Group(Vec<u8>),
    /// Its rows, and how many of them are written.
    Rows(Rows, usize),
}

/// A reply that is being made.
pub struct Answer {
    selection: Arc<Selection>,
    /// Whether this node has all slots, so that a source may be in any.
    is_alone: bool,
    round: Arc<Round>,
    unsorted: Vec<Finds>,
    /// The elements of the reply: names alone, keys with their series, or values of a label with their groups.
    items: BTreeMap<Vec<u8>, Vec<Found>>,
    groups: Groups,
    begun: Option<Begun>,
    written: Reply,
    count: usize,
    /// The memory of the series that are sorted and not written.
    bytes: usize,
    /// The bytes that their rows take in the reply at least.
    least_written: usize,
    held: Held,
}

impl std::fmt::Debug for Answer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "the answer to {:?}", self.selection)
    }
}

impl Answer {
    /// Begins the answer to a selection.
    pub fn new(selection: Selection, protocol: Protocol, is_alone: bool) -> Answer {
        let mut written = Reply::new(protocol);
        written.cut_after(selection.most_bytes);
        Answer {
            selection: Arc::new(selection),
            is_alone,
            round: Arc::new(Round::First),
            unsorted: Vec::new(),
            items: BTreeMap::new(),
            groups: Groups::default(),
            begun: None,
            written,
            count: 0,
            bytes: 0,
            least_written: 0,
            held: Held::default(),
        }
    }

    /// Returns the task for the round that the answer needs.
    pub fn task(&self) -> Task {
        Task::Series(Arc::clone(&self.selection), Arc::clone(&self.round))
    }

    /// Takes the results of a round. Returns whether another round is needed.
    pub fn handle_round(&mut self, mut finds: Vec<Finds>) -> bool {
        let lacks = self.is_alone && finds.iter().any(|finds| finds.lacks_source);
        self.round = Arc::new(match *self.round {
            Round::First if lacks => {
                Round::Open(finds.iter_mut().flat_map(|finds| finds.apart.drain(..)).collect())
            }
            Round::Open(_) => Round::Again(finds.into_iter().flat_map(|finds| finds.open).collect()),
            _ => {
                self.unsorted = finds;
                return false;
            }
        });
        self.selection.taken.store(0, Ordering::Relaxed);
        true
    }

    /// Does a step of about this budget.
    pub fn step(&mut self, buffers: &Arc<Budget>, mut budget: usize) -> Result<Next, CommandError> {
        if !RowWriter::make_room(2 * budget, &mut self.written) {
            return Err(CommandError::series_result_too_large());
        }
        while budget > 0 {
            let cost = match self.unsorted.last_mut().map(|finds| finds.found.pop()) {
                Some(Some(found)) => self.sort(found)?,
                Some(None) => {
                    self.groups.add_all(self.unsorted.pop().expect("it is the last").groups);
                    1
                }
                None => match self.begun.take() {
                    Some(Begun::Group(name)) => self.merge_group(name, budget)?,
                    Some(Begun::Rows(rows, done)) => self.write_rows(rows, done, budget),
                    None => match self.items.pop_first() {
                        Some((name, item)) => self.begin(name, item),
                        None => break,
                    },
                },
            };
            budget = budget.saturating_sub(cost);
        }
        let sorted = self.bytes + self.groups.memory();
        self.selection.check_size(sorted.max(self.least_written).max(self.written.len()))?;
        // The claims of the jobs cover what is not sorted yet.
        let sorted = if self.unsorted.is_empty() { sorted } else { 0 };
        fit(&mut self.held, buffers, sorted + self.written.memory())?;
        Ok(if budget > 0 { Next::Reply } else { Next::Step })
    }

    /// Writes the reply, when all steps are done.
    pub fn write(mut self, reply: &mut Reply) {
        match self.selection.wanted {
            Wanted::Keys | Wanted::Names | Wanted::Values(_) => reply.set(self.count),
            _ if reply.is_resp3() => reply.map(self.count),
            _ => reply.array(self.count),
        }
        reply.append(self.written.take_segments());
    }

    fn sort(&mut self, found: Found) -> Result<usize, CommandError> {
        if !self.selection.shows(&found.key)? {
            return Ok(SERIES_COST);
        }
        let mut add_name = |name: &[u8]| {
            self.bytes += name.len() * usize::from(self.items.insert(name.to_vec(), Vec::new()).is_none());
        };
        let name = match &self.selection.wanted {
            Wanted::Keys => {
                add_name(&found.key);
                return Ok(SERIES_COST);
            }
            Wanted::Names | Wanted::Values(_) => {
                let wants_names = matches!(self.selection.wanted, Wanted::Names);
                found
                    .labels
                    .iter()
                    .for_each(|(name, value)| add_name(if wants_names { name } else { value }));
                return Ok(SERIES_COST * (1 + found.labels.len()));
            }
            Wanted::Rows { excludes_empty: true, .. } if found.rows.is_empty() => None,
            Wanted::Groups { .. } => found.labels.first().map(|(_, value)| value.to_vec()),
            Wanted::Last | Wanted::Rows { .. } => {
                self.least_written += found.rows.least_written();
                Some(found.key.clone())
            }
        };
        if let Some(name) = name {
            self.bytes += found.memory();
            self.items.entry(name).or_default().push(found);
        }
        Ok(SERIES_COST)
    }

    /// Writes an item up to its rows.
    fn begin(&mut self, name: Vec<u8>, mut members: Vec<Found>) -> usize {
        let (selection, reply) = (&*self.selection, &mut self.written);
        let (before, cost) = (reply.len(), SERIES_COST * (1 + members.len()));
        self.count += 1;
        self.bytes -= members.iter().map(Found::memory).sum::<usize>();
        // A series is found twice if a node of another version looks for two of its labels.
        members.sort_unstable_by(|one, other| one.key.cmp(&other.key));
        members.dedup_by(|one, other| one.key == other.key);
        if let Wanted::Groups { label, reducer, .. } = &selection.wanted {
            begin_group((label, &name), *reducer, &members, &selection.shown, reply);
            members.into_iter().for_each(|member| self.groups.add(&name, member.rows));
            self.begun = Some(Begun::Group(name));
        } else if let Some(Found { labels, rows, .. }) = members.pop() {
            if let Wanted::Rows { range, .. } = &selection.wanted {
                begin_series(&name, &labels, 3, &selection.shown, reply);
                let aggregators = range.aggregation.iter().flat_map(|aggregation| &aggregation.aggregators);
                write_note("aggregators", aggregators.map(|one| one.name().as_bytes()).collect(), reply);
                reply.array(rows.len());
            } else {
                begin_series(&name, &labels, 2, &selection.shown, reply);
                if rows.is_empty() {
                    reply.array(0);
                }
            }
            self.bytes += rows.memory();
            self.begun = Some(Begun::Rows(rows, 0));
        } else {
            reply.bulk(&name);
        }
        cost + (reply.len() - before) / BYTES_A_UNIT
    }

    /// Merges some rows of the group that is begun.
    fn merge_group(&mut self, name: Vec<u8>, budget: usize) -> Result<usize, CommandError> {
        let (how, mut left) = (self.selection.reduction().expect("it has groups"), budget);
        self.begun = Some(match self.groups.take(&name, how, &mut left)? {
            Some(rows) => {
                self.written.array(rows.len());
                self.bytes += rows.memory();
                Begun::Rows(rows, 0)
            }
            None => Begun::Group(name),
        });
        Ok(budget - left)
    }

    /// Writes some rows of the item that is begun.
    fn write_rows(&mut self, rows: Rows, mut done: usize, budget: usize) -> usize {
        let (reply, reduction) = (&mut self.written, self.selection.reduction());
        let (mut writer, mut cost) = (RowWriter::default(), 1);
        for (time, values) in rows.iter_from(done) {
            if cost > budget {
                break;
            }
            match reduction {
                Some((_, reducer)) => writer.write(time, &[reducer.value(tally_of(values, reducer))], reply),
                None => writer.write(time, values, reply),
            }
            (done, cost) = (done + 1, cost + VALUE_COST * values.len());
        }
        match done < rows.len() {
            true => self.begun = Some(Begun::Rows(rows, done)),
            false => self.bytes -= rows.memory(),
        }
        cost
    }
}

/// Writes the name and the labels of a series, which has so many elements in RESP3.
fn begin_series<T: AsRef<[u8]>>(
    name: &[u8],
    labels: &[(T, T)],
    elements: usize,
    shown: &Shown,
    reply: &mut Reply,
) {
    if reply.is_resp3() {
        reply.bulk(name);
        reply.array(elements);
    } else {
        reply.array(3);
        reply.bulk(name);
    }
    match shown {
        Shown::None => write_labels(std::iter::empty(), reply),
        Shown::All => {
            write_labels(labels.iter().map(|(name, value)| (name.as_ref(), Some(value.as_ref()))), reply)
        }
        Shown::Selected(names, _) => {
            let labels = ByName::new(labels, names.len());
            write_labels(names.iter().map(|name| (&name[..], labels.get(name))), reply)
        }
    }
}

/// Writes a group up to its rows. RESP2 has the reducer and the keys among the labels.
fn begin_group(
    (label, value): (&[u8], &[u8]),
    reducer: Reducer,
    members: &[Found],
    shown: &Shown,
    reply: &mut Reply,
) {
    let (reducer, keys) =
        (reducer.name().as_bytes(), Vec::from_iter(members.iter().map(|member| &member.key[..])));
    let (mut labels, sources) = (vec![(label, value)], keys.join(&b','));
    if !reply.is_resp3() {
        labels.extend([(&b"__reducer__"[..], reducer), (b"__source__", &sources)]);
    }
    begin_series(&[label, value].join(&b'='), &labels, 4, shown, reply);
    write_note("reducers", vec![reducer], reply);
    write_note("sources", keys, reply);
}

/// Writes a map of one list, which only RESP3 has.
fn write_note(name: &str, list: Vec<&[u8]>, reply: &mut Reply) {
    if reply.is_resp3() {
        reply.map(1);
        reply.bulk(name.as_bytes());
        reply.array(list.len());
        list.into_iter().for_each(|text| reply.bulk(text));
    }
}
