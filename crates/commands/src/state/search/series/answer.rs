//! The reply of a query, which is made in steps on the client's core.

use super::{write_labels, Finds, Found, Round, RowWriter, Selection, Shown, Wanted};
use crate::error::CommandError;
use crate::state::budget::Budget;
use crate::state::key_reading::Reading;
use crate::state::search::{Held, Next, Task};
use acl::UserId;
use config::Config;
use resp::{Protocol, Reply};
use std::collections::BTreeMap;
use std::sync::Arc;
use timeseries::{Aggregator, Sample, Summary};

/// What a series costs to sort or to write, and each of its values, in units of [`search::STEP`].
const SERIES_COST: usize = 10;
const VALUE_COST: usize = 3;

/// The client of a query, who has to be allowed to read each key that it finds.
pub(crate) struct Reader {
    pub config: Arc<Config>,
    pub user: UserId,
    /// The index of the command in the table.
    pub command: usize,
}

/// The item that is being written.
struct Begun {
    members: Vec<Found>,
    /// How many members of a group are joined, and how many rows of the next member are done.
    joined: usize,
    row: usize,
    summaries: BTreeMap<u64, Summary>,
    /// How many rows of a group are left to write, once its members are joined.
    left: Option<usize>,
}

/// A reply that is being made.
pub(crate) struct Answer {
    selection: Arc<Selection>,
    reader: Reader,
    /// Whether this node has all slots, so that a source may be in any.
    is_alone: bool,
    round: Arc<Round>,
    unsorted: Vec<Finds>,
    /// The elements of the reply: names alone, keys with their series, or values of a label with their groups.
    items: BTreeMap<Vec<u8>, Vec<Found>>,
    begun: Option<Begun>,
    written: Reply,
    count: usize,
    /// The memory of the series that are sorted and not written.
    bytes: usize,
    held: Held,
}

impl std::fmt::Debug for Answer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "the answer to {:?}", self.selection)
    }
}

impl Answer {
    pub fn new(selection: Selection, reader: Reader, protocol: Protocol, is_alone: bool) -> Answer {
        let (selection, round, written) = (Arc::new(selection), Arc::new(Round::First), Reply::new(protocol));
        let (unsorted, items, held) = Default::default();
        Answer {
            selection,
            reader,
            is_alone,
            round,
            unsorted,
            items,
            begun: None,
            written,
            count: 0,
            bytes: 0,
            held,
        }
    }

    /// Returns the task for the round that the answer needs.
    pub fn task(&self) -> Task {
        Task::Series(Arc::clone(&self.selection), Arc::clone(&self.round))
    }

    /// Takes the results of a round. Returns whether another round is needed.
    pub fn handle_round(&mut self, mut finds: Vec<Finds>) -> bool {
        let lacks = self.is_alone && finds.iter().any(|finds| !finds.lacking.is_empty());
        self.round = Arc::new(match *self.round {
            Round::First if lacks => {
                Round::Open(finds.iter_mut().flat_map(|finds| finds.lacking.drain(..)).collect())
            }
            Round::Open(_) => Round::Again(finds.into_iter().flat_map(|finds| finds.open).collect()),
            _ => {
                self.unsorted = finds;
                return false;
            }
        });
        true
    }

    /// Does a step of about this budget.
    pub fn step(&mut self, buffers: &Arc<Budget>, mut budget: usize) -> Result<Next, CommandError> {
        while budget > 0 {
            let cost = match self.unsorted.last_mut().map(|finds| finds.found.pop()) {
                Some(Some(found)) => self.sort(found)?,
                Some(None) => self.unsorted.pop().map_or(0, |_| 1),
                None if self.begun.is_some() => self.write_rows(budget),
                None => match self.items.pop_first() {
                    Some((name, item)) => self.begin(&name, item),
                    None => break,
                },
            };
            budget = budget.saturating_sub(cost);
        }
        // The claims of the jobs cover what is not sorted yet.
        let summaries =
            self.begun.as_ref().map_or(0, |begun| begun.summaries.len() * 2 * size_of::<Summary>());
        let sorted = if self.unsorted.is_empty() { self.bytes } else { 0 };
        self.held.fit(buffers, sorted + summaries + self.written.memory())?;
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
        let Reader { config, user, command } = &self.reader;
        let reading = Reading { command: *command, db: self.selection.db, key: &found.key };
        let is_permitted =
            config.users().get(*user).map_or(*user == UserId::NODE, |user| user.check(&reading).is_ok());
        if !is_permitted {
            return Err(CommandError::series_not_permitted());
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
            Wanted::Rows { excludes_empty: true, .. } if found.rows.len() == 0 => None,
            Wanted::Groups { .. } => found.labels.first().map(|(_, value)| value.to_vec()),
            Wanted::Last | Wanted::Rows { .. } => Some(found.key.clone()),
        };
        if let Some(name) = name {
            self.bytes += found.memory();
            self.items.entry(name).or_default().push(found);
        }
        Ok(SERIES_COST)
    }

    /// Writes an item up to its rows.
    fn begin(&mut self, name: &[u8], mut members: Vec<Found>) -> usize {
        let (selection, reply) = (&*self.selection, &mut self.written);
        self.count += 1;
        // A series may have a label twice, and so be found twice.
        members.sort_unstable_by(|one, other| one.key.cmp(&other.key));
        members.dedup_by(|one, other| one.key == other.key);
        let cost = SERIES_COST * (1 + members.len());
        let Some(found) = members.first() else {
            reply.bulk(name);
            return cost;
        };
        let labels = found.labels.iter().map(|(name, value)| (&name[..], &value[..]));
        match &selection.wanted {
            Wanted::Groups { label, reducer, .. } => {
                begin_group((label, name), *reducer, &members, &selection.shown, reply)
            }
            Wanted::Rows { range, .. } => {
                begin_series(name, labels.collect(), 3, &selection.shown, reply);
                let aggregators = range.aggregation.iter().flat_map(|aggregation| &aggregation.aggregators);
                write_note("aggregators", aggregators.map(|one| one.name().as_bytes()).collect(), reply);
                reply.array(found.rows.len());
            }
            _ => {
                begin_series(name, labels.collect(), 2, &selection.shown, reply);
                if found.rows.len() == 0 {
                    reply.array(0);
                }
            }
        }
        self.begun = Some(Begun { members, joined: 0, row: 0, summaries: BTreeMap::new(), left: None });
        cost
    }

    /// Writes or joins some rows of the item that is begun.
    fn write_rows(&mut self, budget: usize) -> usize {
        let (begun, reply) = (self.begun.as_mut().expect("it is begun"), &mut self.written);
        let (mut writer, mut cost) = (RowWriter::default(), 1);
        let group = match &self.selection.wanted {
            Wanted::Groups { range, reducer, .. } => Some((range, *reducer)),
            _ => None,
        };
        while let Some(member) = begun.members.get_mut(begun.joined) {
            while let Some((time, values)) = member.rows.get(begun.row) {
                if cost > budget {
                    return cost;
                }
                match group {
                    Some(_) => {
                        begun.summaries.entry(time).or_default().add(Sample { time, value: values[0] })
                    }
                    None => writer.write(time, values, reply),
                }
                (begun.row, cost) = (begun.row + 1, cost + VALUE_COST * values.len());
            }
            self.bytes -= member.memory();
            (begun.joined, begun.row, member.rows) = (begun.joined + 1, 0, Default::default());
        }
        if let Some((range, reducer)) = group {
            let left = begun.left.get_or_insert_with(|| {
                let rows = begun.summaries.len().min(range.count);
                reply.array(rows);
                rows
            });
            while *left > 0 {
                if cost > budget {
                    return cost;
                }
                let next =
                    if range.is_reverse { begun.summaries.pop_last() } else { begun.summaries.pop_first() };
                let (time, summary) = next.expect("they were counted");
                writer.write(time, &[summary.reduced(reducer)], reply);
                (*left, cost) = (*left - 1, cost + VALUE_COST);
            }
        }
        self.begun = None;
        cost
    }
}

/// Writes the name and the labels of a series, which has so many elements in RESP3.
fn begin_series(name: &[u8], labels: Vec<(&[u8], &[u8])>, elements: usize, shown: &Shown, reply: &mut Reply) {
    if reply.is_resp3() {
        reply.bulk(name);
        reply.array(elements);
    } else {
        reply.array(3);
        reply.bulk(name);
    }
    let value_of = |name: &[u8]| labels.iter().find(|label| label.0 == name).map(|label| label.1);
    match shown {
        Shown::None => write_labels(std::iter::empty(), reply),
        Shown::All => write_labels(labels.iter().map(|&(name, value)| (name, Some(value))), reply),
        Shown::Selected(names) => write_labels(names.iter().map(|name| (&name[..], value_of(name))), reply),
    }
}

/// Writes a group up to its rows. RESP2 has the reducer and the keys among the labels.
fn begin_group(
    (label, value): (&[u8], &[u8]),
    reducer: Aggregator,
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
    begin_series(&[label, value].join(&b'='), labels, 4, shown, reply);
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
