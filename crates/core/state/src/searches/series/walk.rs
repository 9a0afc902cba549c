//! The work of a job: a walk over the labels of its slices, in steps.

use super::{BYTES_A_UNIT, Finds, Found, Groups, Link, Round, Rows, Selection, Wanted, fit, series_of};
use crate::error::CommandError;
use crate::searches::Step;
use crate::searches::scope::Sight;
use datatypes::extension::{Label, Value};
use keyspace::{Entry, LabelWalk, Walked};
use slot::{Slot, home_of};
use std::collections::BTreeSet;
use std::sync::Arc;
use timeseries::{Sample, Series};

/// What a look at a key costs, and at a slice, in units of [`search::STEP`]. A label costs one unit, and a sample half a unit.
const KEY_COST: usize = 10;
const SLICE_COST: usize = 200;

/// How far a job is.
pub(in crate::searches) struct Walk {
    selection: Arc<Selection>,
    round: Arc<Round>,
    finds: Finds,
    /// What [`Selection::count`] has counted for this job.
    counted: usize,
    /// How many series the finished slices have given.
    finished: usize,
    /// The groups of the current slice. They join the others at its end, because it may have to begin again.
    groups: Groups,
    /// The names or values of labels that the job need not tell again, and their memory.
    told: (BTreeSet<Box<[u8]>>, usize),
    /// Where the current slice goes on, once the job has begun.
    place: Option<LabelWalk>,
    /// How many rules of a [`Round::Open`] the current slice has passed.
    passed: usize,
}

fn living<'a>(entry: Entry<'a>, step: &Step<'_>) -> Option<&'a Series> {
    entry.expiry().is_none_or(|at| at >= step.now_ms).then(|| series_of(entry))?
}

fn find<'a>(step: &'a Step<'_>, db: u16, key: &[u8]) -> Option<&'a Series> {
    living(step.keyspace.find(db, step.keyspace.locate(key), key)?, step)
}

impl Walk {
    pub fn new(selection: Arc<Selection>, round: Arc<Round>) -> Walk {
        let (finds, groups, told) = Default::default();
        Walk { selection, round, finds, counted: 0, finished: 0, groups, told, place: None, passed: 0 }
    }

    /// Forgets what the current slice has given.
    pub fn restart_slice(&mut self) {
        let Finds { found, bytes, .. } = &mut self.finds;
        *bytes -= found.drain(self.finished..).map(|found| found.memory()).sum::<usize>();
        (self.groups, self.told) = Default::default();
        self.place.iter_mut().for_each(LabelWalk::restart);
    }

    pub fn into_finds(self) -> Finds {
        self.finds
    }

    /// Works on a slice, and takes that off the budget. Returns whether the slice is finished.
    pub fn step(
        &mut self,
        slice: u8,
        step: &Step<'_>,
        sight: Option<&Sight>,
        budget: &mut usize,
    ) -> Result<bool, CommandError> {
        let is_finished = match &*Arc::clone(&self.round) {
            Round::Open(links) => self.tell_open(links, slice, step, budget),
            Round::First | Round::Again(_) => self.find_some(slice, step, sight, budget)?,
        };
        *budget = budget.saturating_sub(SLICE_COST);
        if is_finished {
            (self.finished, self.passed) = (self.finds.found.len(), 0);
            self.finds.groups.add_all(std::mem::take(&mut self.groups));
            self.place.iter_mut().for_each(LabelWalk::restart);
        }
        self.claim(step, 0).map(|()| is_finished)
    }

    /// Claims the job's memory, and so many bytes `more`.
    fn claim(&mut self, step: &Step<'_>, more: usize) -> Result<(), CommandError> {
        let bytes = self.finds.memory() + self.groups.memory() + self.told.1 + more;
        self.selection.count(&mut self.counted, bytes)?;
        fit(&mut self.finds.held, step.budget, bytes)
    }

    fn tell_open(&mut self, links: &[Link], slice: u8, step: &Step<'_>, budget: &mut usize) -> bool {
        while let Some(Link { source, destination }) = links.get(self.passed).filter(|_| *budget > 0) {
            self.passed += 1;
            *budget -= 1;
            if home_of(slot::slot_of(source), step.keyspace.setup().cores) == slice {
                *budget = budget.saturating_sub(KEY_COST);
                let latest =
                    find(step, self.selection.db, source).and_then(|source| source.latest_for(destination));
                self.finds.open.extend(latest.map(|latest| (destination.clone(), latest)));
            }
        }
        self.passed == links.len()
    }

    fn find_some(
        &mut self,
        slice: u8,
        step: &Step<'_>,
        sight: Option<&Sight>,
        budget: &mut usize,
    ) -> Result<bool, CommandError> {
        let (selection, keyspace) = (Arc::clone(&self.selection), &*step.keyspace);
        let terms_of = |(name, values): (&[u8], &[Vec<u8>])| {
            values.iter().map(|value| keyspace.term(name, value)).collect()
        };
        loop {
            if let Some(how) = selection.reduction()
                && !(self.finds.groups.settle(how, budget)? && self.groups.settle(how, budget)?)
            {
                return Ok(false);
            }
            let place =
                self.place.get_or_insert_with(|| LabelWalk::new(selection.filter.demands().map(terms_of)));
            let cost = match place.next(keyspace, selection.db, slice, budget) {
                Walked::Key(slot, entry) => self.look_at(&selection, (slot, entry), step, sight)?,
                Walked::Pause => return Ok(false),
                Walked::End => return Ok(true),
            };
            *budget = budget.saturating_sub(KEY_COST + cost);
        }
    }

    /// Takes the series under a key, if it is chosen. Returns what that has cost.
    fn look_at(
        &mut self,
        selection: &Selection,
        (slot, entry): (Slot, Entry<'_>),
        step: &Step<'_>,
        sight: Option<&Sight>,
    ) -> Result<usize, CommandError> {
        let Some(series) = living(entry, step) else { return Ok(0) };
        let (key, mut cost) = (entry.key(), series.labels().len() + selection.filter.expressions());
        if !selection.filter.matches(series.labels())
            || sight.is_some_and(|sight| !sight.shows(slot, key))
            || !selection.shows(key)?
        {
            return Ok(cost);
        }
        let is_needed = |label: &&Label| selection.needs(&label.0) && self.is_news(label);
        let labels: Vec<Label> = series.labels().iter().filter(is_needed).cloned().collect();
        let latest = series
            .source()
            .filter(|_| selection.wants_latest)
            .and_then(|source| self.latest(source, (slot, key), step));
        let mut rows = match &selection.wanted {
            Wanted::Names | Wanted::Values(_) if labels.is_empty() => return Ok(cost),
            Wanted::Groups { .. } if labels.is_empty() => Rows::default(),
            Wanted::Keys | Wanted::Names | Wanted::Values(_) => Rows::default(),
            Wanted::Last => Rows::of_one(series.last_with(latest)),
            Wanted::Rows { range, .. } | Wanted::Groups { range, .. } => {
                let rows = Rows::of(range, series, latest, &mut |more| self.claim(step, more))?;
                cost += rows.len() * range.width() + series.stored_between(range.from, range.to) / 2;
                rows
            }
        };
        if let (Wanted::Groups { .. }, Some((_, group)), true) =
            (&selection.wanted, labels.first(), selection.reduces)
        {
            self.groups.add(group, std::mem::take(&mut rows));
        }
        let found = Found { key: key.to_vec(), labels, rows };
        cost += found.text_len() / BYTES_A_UNIT;
        self.finds.push(found);
        Ok(cost)
    }

    /// Returns whether a label has to be told, and notes that it is.
    fn is_news(&mut self, (name, value): &Label) -> bool {
        let (told, bytes) = &mut self.told;
        let text = match self.selection.wanted {
            Wanted::Names if self.selection.reduces => name,
            Wanted::Values(_) if self.selection.reduces => value,
            _ => return true,
        };
        let is_new = !told.contains(text) && told.insert(text.clone());
        *bytes += usize::from(is_new) * (size_of::<Label>() + text.len());
        is_new
    }

    /// Returns the open bucket of a compaction. Notes the rule if its source is in another slice, which may be elsewhere next time.
    fn latest(
        &mut self,
        source: &[u8],
        (slot, destination): (Slot, &[u8]),
        step: &Step<'_>,
    ) -> Option<Sample> {
        let (of_source, cores) = (slot::slot_of(source), step.keyspace.setup().cores);
        if matches!(*self.round, Round::First) && home_of(of_source, cores) != home_of(slot, cores) {
            self.finds.apart.push(Link { source: source.to_vec(), destination: destination.to_vec() });
            self.finds.bytes += size_of::<Link>() + source.len() + destination.len();
            self.finds.lacks_source |= !step.keyspace.holds(of_source);
        }
        match (find(step, self.selection.db, source), &*self.round) {
            (Some(source), _) => source.latest_for(destination),
            (None, Round::Again(open)) => open.get(destination).copied(),
            (None, _) => None,
        }
    }
}
