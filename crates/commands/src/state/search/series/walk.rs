//! The work of a job: a walk over the labels of its slices, in steps.

use super::{series_of, Finds, Found, Link, Round, Rows, Selection, Wanted};
use crate::error::CommandError;
use crate::state::search::scope::Sight;
use crate::state::search::Step;
use datatypes::extension::Value;
use keyspace::{Labelled, Term};
use slot::{home_of, Slot};
use std::sync::Arc;
use timeseries::{Sample, Series};

/// What a look at a key costs, and at a slice, in units of [`search::STEP`]. A sample costs half a unit.
const KEY_COST: usize = 10;
const SLICE_COST: usize = 200;

/// How far a job is.
pub(in crate::state::search) struct Walk {
    selection: Arc<Selection>,
    round: Arc<Round>,
    finds: Finds,
    bytes: usize,
    /// How many series the finished slices have given.
    finished: usize,
    /// Where the current slice goes on: a slot, and the last label that was seen in it.
    place: (u16, Option<Labelled>),
    /// How many rules of a [`Round::Open`] the current slice has passed.
    passed: usize,
}

fn find<'a>(step: &'a Step<'_>, db: u16, key: &[u8]) -> Option<&'a Series> {
    let entry = step.keyspace.find(db, step.keyspace.locate(key), key)?;
    entry.expiry().is_none_or(|at| at >= step.now_ms).then(|| series_of(entry))?
}

impl Walk {
    pub fn new(selection: Arc<Selection>, round: Arc<Round>) -> Walk {
        Walk { selection, round, finds: Finds::default(), bytes: 0, finished: 0, place: (0, None), passed: 0 }
    }

    /// Forgets what the current slice has given.
    pub fn restart_slice(&mut self) {
        self.bytes -= self.finds.found.drain(self.finished..).map(|found| found.memory()).sum::<usize>();
        self.place = (0, None);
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
            (self.finished, self.place, self.passed) = (self.finds.found.len(), (0, None), 0);
        }
        self.finds.held.fit(step.budget, self.bytes).map(|()| is_finished)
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
            let mut terms: Vec<Term> = values.iter().map(|value| keyspace.term(name, value)).collect();
            terms.sort_unstable();
            terms
        };
        let lists: Vec<Vec<Term>> = selection.filter.demands().map(terms_of).collect();
        let (db, terms) = (selection.db, lists.first().map_or(&[][..], Vec::as_slice));
        while let Some(slot) = keyspace.next_labelled_slot(db, slice, self.place.0, &lists) {
            if slot.get() != self.place.0 {
                self.place = (slot.get(), None);
            }
            while let Some(label) = keyspace.next_labelled(db, slot, terms, self.place.1) {
                if *budget == 0 {
                    return Ok(false);
                }
                self.place.1 = Some(label);
                let cost = self.look_at(slot, label, step, sight)?;
                *budget = budget.saturating_sub(KEY_COST + cost);
            }
            self.place = (slot.get() + 1, None);
        }
        Ok(true)
    }

    /// Takes the series that a label belongs to, if it is chosen. Returns what that has cost.
    fn look_at(
        &mut self,
        slot: Slot,
        label: Labelled,
        step: &Step<'_>,
        sight: Option<&Sight>,
    ) -> Result<usize, CommandError> {
        let selection = Arc::clone(&self.selection);
        let entry = step.keyspace.labelled_entry(selection.db, slot, label);
        let Some((key, series)) =
            entry.and_then(|entry| Some((entry.key(), find(step, selection.db, entry.key())?)))
        else {
            return Ok(0);
        };
        // Without a filter, the walk comes to each label of a series.
        let is_first =
            |(name, value): &datatypes::extension::Label| step.keyspace.term(name, value) == label.0;
        let is_chosen = match selection.filter.demands().next() {
            Some(_) => selection.filter.matches(series.labels()),
            None => series.labels().first().is_some_and(is_first),
        };
        if !is_chosen || sight.is_some_and(|sight| !sight.shows(slot, key)) {
            return Ok(0);
        }
        let latest = series
            .source()
            .filter(|_| selection.wants_latest)
            .and_then(|source| self.latest(source, key, step));
        let (rows, cost) = match &selection.wanted {
            Wanted::Keys | Wanted::Names | Wanted::Values(_) => (Rows::default(), 0),
            Wanted::Last => (Rows::of_one(series.last_with(latest)), 0),
            Wanted::Rows { range, .. } | Wanted::Groups { range, .. } => {
                let fit = &mut |more| self.finds.held.fit(step.budget, self.bytes + more);
                let rows = Rows::of(range, series, latest, fit)?;
                let cost = rows.len() + series.stored_between(range.from, range.to) / 2;
                (rows, cost)
            }
        };
        let labels = series.labels().iter().filter(|(name, _)| selection.needs(name)).cloned().collect();
        let found = Found { key: key.to_vec(), labels, rows };
        self.bytes += found.memory();
        self.finds.found.push(found);
        Ok(cost)
    }

    /// Returns the open bucket of a compaction. Notes the rule if its source is on another core.
    fn latest(&mut self, source: &[u8], destination: &[u8], step: &Step<'_>) -> Option<Sample> {
        match (find(step, self.selection.db, source), &*self.round) {
            (Some(source), _) => source.latest_for(destination),
            (None, Round::Again(open)) => open.get(destination).copied(),
            (None, _) if step.keyspace.holds(slot::slot_of(source)) => None,
            (None, _) => {
                self.finds.lacking.push(Link { source: source.to_vec(), destination: destination.to_vec() });
                self.bytes += size_of::<Link>() + source.len() + destination.len();
                None
            }
        }
    }
}
